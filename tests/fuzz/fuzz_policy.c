/* The text of an access policy. What parses is also checked: each binding's identity must have its role, and
 * the lookups in the sorted rules must find what a walk over all of them finds. */
#include "tests/fuzz/fuzz.h"

#include "common/policy/access.h"
#include "common/policy/policy_warn.h"
#include "common/text/key_path.h"
#include "tests/lib/c/make.h"

#define RULES_TRIED 16u

static void compare_lookups(
	const struct policy *p, const struct policy_subject *who, struct rt_slice path)
{
	uint32_t count;
	const struct policy_rule *rules = policy_rules(p, &count);
	bool writes = false, looks = false;
	for (const struct policy_rule *r = rules; r < rules + count; r++) {
		if ((r->rights & POLICY_NODE_RIGHTS) == 0 || !policy_has_role(who, r))
			continue;
		if (policy_is_range(r))
			return;
		writes |= (r->rights & WIRE_PERM_WRITE) != 0 && policy_covers(r->target, path);
		looks |= policy_covers(r->target, path) || policy_covers(path, r->target) ||
			 rt_slice_is(path, "/zookeeper/config");
	}
	ASSERT(writes == (policy_find_grant(p, who, WIRE_PERM_WRITE, path) != NULL));
	ASSERT(looks == (policy_find_grant(p, who, POLICY_LOOKUP, path) != NULL));
}

/* A grant covers its range, and the path of its first key. */
static void try_range(const struct access_caller *who, const struct policy_rule *r)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	key_path((struct key_root){ r->target, true }, r->keys.from, &path);
	ASSERT(access_begin(who, r->rights, rt_slice_of(path.p, path.len)).grant != NULL);
	ASSERT(access_begin_range(who, r->rights, r->target, r->target, r->keys).grant != NULL);
	rt_buf_done(&path);
}

static void try_binding(const struct policy *p, const struct policy_rule *binding)
{
	struct rt_slice scheme, id;
	struct make_list identities;
	uint32_t count;
	const struct policy_rule *rules = policy_rules(p, &count);
	bool split = policy_split_identity(binding->target, &scheme, &id);
	ASSERT(split);
	make_list_init(&identities);
	make_identity(&identities, scheme, id);
	struct access_caller who = caller_of(make_vec(&identities));
	caller_assign_roles(&who, p);
	bool has_right = false;
	for (const struct policy_rule *r = rules; r < rules + count; r++)
		has_right |= (r->rights & POLICY_ADMINISTRATOR) != 0 &&
			     policy_has_role(&who.roles, r);
	ASSERT(!who.is_super || has_right);
	ASSERT(policy_has_role(&who.roles, binding) || rt_slice_is(scheme, "ip"));
	for (uint32_t i = 0; i < count && i < RULES_TRIED && rules[i].rights != 0; i++) {
		compare_lookups(p, &who.roles, rules[i].target);
		if (policy_is_range(&rules[i]) && policy_has_role(&who.roles, &rules[i]))
			try_range(&who, &rules[i]);
	}
	rt_buf_done(&identities.bytes);
}

static void see_warning(void *last_line, const struct policy_warning *warning)
{
	ASSERT(warning->line > *(uint32_t *)last_line && warning->what != NULL);
	*(uint32_t *)last_line = warning->line;
}

/* Limits come in order, and have the number that their role has in the rules. */
static void check_limits(const struct policy *p)
{
	uint32_t count, rule_count;
	const struct policy_limits *limits = policy_limits(p, &count);
	const struct policy_rule *rules = policy_rules(p, &rule_count);
	for (uint32_t i = 0; i < count; i++) {
		uint32_t number = POLICY_NO_ROLE;
		for (uint32_t r = 0; r < rule_count; r++)
			if (rt_slice_eq(rules[r].role, limits[i].role))
				number = rules[r].role_number;
		ASSERT(limits[i].role_number == number);
		ASSERT(i == 0 || policy_order(limits[i - 1].role, limits[i].role) < 0);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct policy_error error = { 0 };
	struct policy *p = policy_parse(rt_slice_of(data, len), &error);
	ASSERT((p == NULL) == (error.what != NULL));
	if (p == NULL)
		return 0;
	uint32_t count, last_line = 0;
	policy_each_warning(p, see_warning, &last_line);
	const struct policy_rule *rules = policy_rules(p, &count);
	for (uint32_t i = count; i > 0 && count - i < RULES_TRIED && rules[i - 1].rights == 0; i--)
		try_binding(p, &rules[i - 1]);
	check_limits(p);
	policy_free(p);
	return 0;
}
