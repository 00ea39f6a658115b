#include "tools/pando/access/roles.h"

#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"

#define DIGEST "digest:"

static const struct super_node_kind kind = { POLICY_PATH, "roles", "pando-access(1)", POLICY_LEVEL,
	"mode off" };

static int by_role(const void *a, const void *b)
{
	const struct policy_rule *x = a, *y = b;
	if (x->role_number != y->role_number)
		return x->role_number < y->role_number ? -1 : 1;
	int order = (x->rights == 0) - (y->rights == 0);
	return order != 0 ? order : policy_order(x->target, y->target);
}

void roles_replace(struct roles *r, const struct policy *from)
{
	const struct policy_rule *rules = policy_rules(from, &r->count);
	r->mode = policy_mode(from);
	r->rules = rt_realloc(r->rules, (r->count + 1) * sizeof *rules);
	for (uint32_t i = 0; i < r->count; i++)
		r->rules[i] = rules[i];
	qsort(r->rules, r->count, sizeof *rules, by_role);
	const struct policy_limits *limited = policy_limits(from, &r->limited_count);
	r->limited = rt_realloc(r->limited, (r->limited_count + 1) * sizeof *limited);
	for (uint32_t i = 0; i < r->limited_count; i++)
		r->limited[i] = limited[i];
}

struct policy_limits *roles_limits_of(const struct roles *r, struct rt_slice role)
{
	for (uint32_t i = 0; i < r->limited_count; i++)
		if (rt_slice_eq(r->limited[i].role, role))
			return &r->limited[i];
	return NULL;
}

int roles_read(struct app *a, struct roles *ret)
{
	struct policy_error error;
	*ret = (struct roles){ 0 };
	int r = super_node_read(a, &kind, &ret->node);
	if (r != OK)
		return r;
	ret->policy = policy_parse(ret->node.text, &error);
	if (ret->policy == NULL)
		return super_node_unparsable(a, &ret->node, error);
	roles_replace(ret, ret->policy);
	return OK;
}

void roles_done(struct roles *r)
{
	super_node_done(&r->node);
	policy_free(r->policy);
	rt_free(r->rules);
	rt_free(r->limited);
}

void roles_remove(struct roles *r, uint32_t index)
{
	r->count--;
	memmove(r->rules + index, r->rules + index + 1, (r->count - index) * sizeof *r->rules);
}

static void print_policy(const struct roles *r, struct rt_buf *text)
{
	rt_buf_fmt(text, "mode %s\n", policy_mode_name(r->mode));
	for (const struct policy_rule *rule = r->rules; rule < r->rules + r->count; rule++) {
		char rights[POLICY_RIGHTS + 1];
		policy_show_rights(rule->rights, rights);
		rt_buf_str(text, rule->rights != 0 ? "grant " : "bind ");
		rt_buf_slice(text, rule->role);
		rt_buf_fmt(text, rule->rights != 0 ? " %s " : "%s ", rights);
		rt_buf_slice(text, rule->target);
		rt_buf_char(text, '\n');
	}
	for (const struct policy_limits *l = r->limited; l < r->limited + r->limited_count; l++)
		for (unsigned what = 0; what < POLICY_LIMITS; what++)
			if (l->most[what] != 0)
				rt_buf_fmt(text, "limit %.*s %s %llu\n", (int)l->role.len,
					(const char *)l->role.p, policy_limit_name(what),
					(unsigned long long)l->most[what]);
}

/* *ret_raced: somebody else was first, and nothing was written. */
static int write_text(struct app *a, const struct roles *old, struct rt_slice text, bool *ret_raced)
{
	struct policy_error error;
	struct policy *checked = policy_parse(text, &error);
	if (checked == NULL)
		return app_fail(a, REFUSED, "%s", error.what);
	uint32_t level = policy_level(checked);
	policy_free(checked);
	return super_node_write(a, &old->node, text, level, ret_raced);
}

int roles_change(struct app *a, roles_edit_fn *edit, const void *arg, struct policy **ret)
{
	for (int attempt = 0; attempt < SUPER_NODE_ATTEMPTS; attempt++) {
		struct roles roles;
		struct rt_buf text;
		bool raced = false;
		rt_buf_init(&text, SIZE_MAX);
		int r = roles_read(a, &roles);
		if (r == OK)
			r = edit(a, &roles, arg);
		if (r == OK) {
			print_policy(&roles, &text);
			r = write_text(a, &roles, rt_slice_of(text.p, text.len), &raced);
		}
		if (r == OK && !raced && ret != NULL)
			*ret = policy_parse(rt_slice_of(text.p, text.len), NULL);
		rt_buf_done(&text);
		roles_done(&roles);
		if (!raced)
			return r;
	}
	return app_fail(a, BAD_VERSION, "others keep changing the roles; try again");
}

/* The length of digest:USER, if the pattern stands for any hash; otherwise 0. */
static size_t without_hash(const char *pattern)
{
	if (strncmp(pattern, DIGEST, strlen(DIGEST)) != 0)
		return 0;
	size_t len = strlen(DIGEST) + strcspn(pattern + strlen(DIGEST), ":");
	return len > strlen(DIGEST) && (pattern[len] == '\0' || strcmp(pattern + len, ":x") == 0)
		       ? len
		       : 0;
}

int roles_check_pattern(struct app *a, const char *pattern)
{
	const char *wrong = policy_check_identity(rt_slice_str(pattern));
	return wrong == NULL || without_hash(pattern) > 0 ? OK : app_fail(a, USAGE, "%s", wrong);
}

bool roles_binding_is(const struct policy_rule *rule, const char *pattern)
{
	size_t len = without_hash(pattern);
	if (rule->rights != 0)
		return false;
	if (len == 0)
		return rt_slice_is(rule->target, pattern);
	return rule->target.len > len && memcmp(rule->target.p, pattern, len) == 0 &&
	       rule->target.p[len] == ':';
}

void roles_show_identity(struct out *o, const struct policy_rule *binding)
{
	struct rt_slice scheme, id;
	struct rt_buf shown;
	bool split = policy_split_identity(binding->target, &scheme, &id);
	ASSERT(split);
	rt_buf_init(&shown, SIZE_MAX);
	policy_show_identity(&shown, scheme, id);
	if (o->json)
		js_text(o, (const char *)shown.p, shown.len);
	else
		out_shown(o, (const char *)shown.p, shown.len);
	rt_buf_done(&shown);
}
