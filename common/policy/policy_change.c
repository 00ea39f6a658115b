/* A draft has its rules in policy_rule_order, so two of them are compared in one pass. */
#include "common/policy/policy_change.h"

#include "common/policy/policy_draft.h"
#include "schema/runtime/rt_assert.h"

enum { LISTED_MAX = 8 }; /* of a role's grants or holders */

struct rules {
	const struct policy_rule *at, *end;
};

struct role {
	struct rules grants, bindings;
};

struct phrases {
	struct rt_buf *out;
	const char *separator;
	bool has_any;
};

static struct rt_buf *begin_phrase(struct phrases *p)
{
	rt_buf_str(p->out, p->has_any ? p->separator : "");
	p->has_any = true;
	return p->out;
}

/* The first rule of either list, or NULL if both are empty. */
static const struct policy_rule *first_of(struct rules a, struct rules b)
{
	if (a.at == a.end)
		return b.at != b.end ? b.at : NULL;
	return b.at == b.end || policy_rule_order(a.at, b.at) <= 0 ? a.at : b.at;
}

/* Takes the rules that are the same as this one from the front, and returns whether there were any. */
static bool take_rule(struct rules *list, const struct policy_rule *rule, uint32_t *ret_rights)
{
	const struct policy_rule *first = list->at;
	for (*ret_rights = 0; list->at < list->end && policy_rule_is_same(list->at, rule);
		list->at++)
		*ret_rights |= list->at->rights;
	return list->at != first;
}

static struct rules take_part(struct rules *all, struct rt_slice role, bool are_grants)
{
	const struct policy_rule *first = all->at;
	while (all->at < all->end && rt_slice_eq(all->at->role, role) &&
		(all->at->rights != 0) == are_grants)
		all->at++;
	return (struct rules){ first, all->at };
}

static struct role take_role(struct rules *all, struct rt_slice name)
{
	struct rules grants = take_part(all, name, true);
	return (struct role){ grants, take_part(all, name, false) };
}

static bool is_nobody(const struct policy_rule *rule)
{
	return rule->rights == 0 && rt_slice_is(rule->target, POLICY_NOBODY);
}

/* A grant with these rights, or the identity of a binding. */
static void put_rule(struct rt_buf *out, const struct policy_rule *rule, uint32_t rights)
{
	char letters[POLICY_RIGHTS + 1];
	struct rt_slice scheme, id;
	if (rights != 0) {
		policy_show_rights(rights, letters);
		rt_buf_fmt(out, "%s on ", letters);
		policy_show_target(out, rule);
	} else if (policy_split_identity(rule->target, &scheme, &id)) {
		policy_show_identity(out, scheme, id);
	}
}

/* Lists in brackets the rules that `also` has too. */
static void put_shared(struct rt_buf *out, struct rules list, struct rules also)
{
	uint32_t count = 0, rights;
	for (const struct policy_rule *rule;
		count <= LISTED_MAX && (rule = first_of(list, also));) {
		bool is_in_both = take_rule(&also, rule, &rights);
		is_in_both &= take_rule(&list, rule, &rights);
		if (!is_in_both || is_nobody(rule))
			continue;
		rt_buf_str(out, count == 0 ? " (" : ", ");
		if (count++ < LISTED_MAX)
			put_rule(out, rule, rights);
		else
			rt_buf_str(out, "and more");
	}
	rt_buf_str(out, count > 0 ? ")" : "");
}

/* A grant's phrase names those who keep the role. Whoever gets or loses the role has a phrase of their own. */
static void describe_grants(struct phrases *p, struct role before, struct role after)
{
	for (const struct policy_rule *rule; (rule = first_of(before.grants, after.grants));) {
		uint32_t old, new;
		take_rule(&before.grants, rule, &old);
		take_rule(&after.grants, rule, &new);
		for (int is_loss = 0; is_loss < 2; is_loss++) {
			uint32_t rights = is_loss ? old & ~new : new & ~old;
			if (rights == 0)
				continue;
			rt_buf_fmt(begin_phrase(p), "role %.*s", (int)rule->role.len,
				(const char *)rule->role.p);
			put_shared(p->out, before.bindings, after.bindings);
			rt_buf_str(p->out, is_loss ? " lost " : " got ");
			put_rule(p->out, rule, rights);
		}
	}
}

static void describe_bindings(struct phrases *p, struct role before, struct role after)
{
	for (const struct policy_rule *rule; (rule = first_of(before.bindings, after.bindings));) {
		uint32_t none;
		bool had = take_rule(&before.bindings, rule, &none);
		if (had == take_rule(&after.bindings, rule, &none) || is_nobody(rule))
			continue;
		struct rules grants = had ? before.grants : after.grants;
		put_rule(begin_phrase(p), rule, 0);
		rt_buf_fmt(p->out, " %s the role %.*s", had ? "lost" : "got", (int)rule->role.len,
			(const char *)rule->role.p);
		put_shared(p->out, grants, grants);
	}
}

/* The limits that `from` has, and `other` lacks or, for new ones, has with another number. */
static void describe_limits(struct phrases *p, const struct policy_draft *from,
	const struct policy_draft *other, bool are_new)
{
	for (const struct policy_limits *l = from->limited; l < from->limited + from->limited_count;
		l++) {
		const struct policy_limits *same = policy_draft_limits_of(other, l->role);
		for (unsigned what = 0; what < POLICY_LIMITS; what++) {
			uint64_t others = same != NULL ? same->most[what] : 0;
			if (l->most[what] != 0 && (are_new ? others != l->most[what] : others == 0))
				rt_buf_fmt(begin_phrase(p), "role %.*s %s the limit %s %llu",
					(int)l->role.len, (const char *)l->role.p,
					are_new ? "got" : "lost", policy_limit_name(what),
					(unsigned long long)l->most[what]);
		}
	}
}

static struct policy_draft draft_of(struct rt_slice text)
{
	struct policy_draft draft;
	bool is_valid = policy_draft_init(&draft, text, NULL) ||
			policy_draft_init(&draft, rt_slice_str(POLICY_EMPTY_TEXT), NULL);
	ASSERT(is_valid);
	return draft;
}

void policy_describe_change(
	struct rt_slice before, struct rt_slice after, const char *separator, struct rt_buf *out)
{
	struct policy_draft old = draft_of(before), new = draft_of(after);
	struct rules olds = { old.rules, old.rules + old.count },
		     news = { new.rules, new.rules + new.count };
	struct phrases p = { .out = out, .separator = separator };
	if (old.mode != new.mode)
		rt_buf_fmt(begin_phrase(&p), "mode %s", policy_mode_name(new.mode));
	/* Bindings come first, since they name people, and a long text may be cut. */
	for (int of_grants = 0; of_grants < 2; of_grants++) {
		struct rules a = olds, b = news;
		for (const struct policy_rule *rule; (rule = first_of(a, b));) {
			struct role was = take_role(&a, rule->role), is = take_role(&b, rule->role);
			(of_grants ? describe_grants : describe_bindings)(&p, was, is);
		}
	}
	describe_limits(&p, &new, &old, true);
	describe_limits(&p, &old, &new, false);
	policy_draft_done(&old);
	policy_draft_done(&new);
}
