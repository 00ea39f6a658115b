#include "common/policy/policy_draft.h"

#include <stdlib.h>

#include "schema/runtime/rt_mem.h"

int policy_rule_order(const struct policy_rule *x, const struct policy_rule *y)
{
	int order = policy_order(x->role, y->role);
	if (order == 0)
		order = (x->rights == 0) - (y->rights == 0);
	if (order == 0)
		order = policy_order(x->target, y->target);
	if (order == 0)
		order = policy_order(x->keys.from, y->keys.from);
	return order != 0 ? order : policy_order(x->keys.to, y->keys.to);
}

static int by_role(const void *a, const void *b) { return policy_rule_order(a, b); }

static int by_limited_role(const void *a, const void *b)
{
	return policy_order(
		((const struct policy_limits *)a)->role, ((const struct policy_limits *)b)->role);
}

void policy_draft_replace(struct policy_draft *r, const struct policy *from)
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

struct policy_limits *policy_draft_limits_of(const struct policy_draft *r, struct rt_slice role)
{
	for (uint32_t i = 0; i < r->limited_count; i++)
		if (rt_slice_eq(r->limited[i].role, role))
			return &r->limited[i];
	return NULL;
}

bool policy_draft_init(struct policy_draft *r, struct rt_slice text, struct policy_error *ret_error)
{
	*r = (struct policy_draft){ .policy = policy_parse(text, ret_error) };
	if (r->policy != NULL)
		policy_draft_replace(r, r->policy);
	return r->policy != NULL;
}

bool policy_draft_has_role(const struct policy_draft *r, struct rt_slice role)
{
	for (uint32_t i = 0; i < r->count; i++)
		if (rt_slice_eq(r->rules[i].role, role))
			return true;
	return policy_draft_limits_of(r, role) != NULL;
}

bool policy_rule_is_same(const struct policy_rule *x, const struct policy_rule *y)
{
	return (x->rights == 0) == (y->rights == 0) && rt_slice_eq(x->role, y->role) &&
	       rt_slice_eq(x->target, y->target) && rt_slice_eq(x->keys.from, y->keys.from) &&
	       rt_slice_eq(x->keys.to, y->keys.to);
}

void policy_draft_add(struct policy_draft *r, const struct policy_rule *rule)
{
	for (uint32_t i = 0; i < r->count; i++) {
		if (policy_rule_is_same(&r->rules[i], rule)) {
			r->rules[i].rights |= rule->rights;
			return;
		}
	}
	r->rules = rt_realloc(r->rules, (r->count + 1) * sizeof *rule);
	r->rules[r->count++] = *rule;
}

void policy_draft_delete_role(struct policy_draft *r, struct rt_slice role)
{
	for (uint32_t i = r->count; i-- > 0;)
		if (rt_slice_eq(r->rules[i].role, role))
			policy_draft_remove(r, i);
	struct policy_limits *limits = policy_draft_limits_of(r, role);
	if (limits != NULL)
		memset(limits->most, 0, sizeof limits->most);
}

void policy_draft_done(struct policy_draft *r)
{
	policy_free(r->policy);
	rt_free(r->rules);
	rt_free(r->limited);
}

void policy_draft_remove(struct policy_draft *r, uint32_t index)
{
	r->count--;
	memmove(r->rules + index, r->rules + index + 1, (r->count - index) * sizeof *r->rules);
}

void policy_draft_print(struct policy_draft *r, struct rt_buf *text)
{
	qsort(r->rules, r->count, sizeof *r->rules, by_role);
	qsort(r->limited, r->limited_count, sizeof *r->limited, by_limited_role);
	rt_buf_fmt(text, "mode %s\n", policy_mode_name(r->mode));
	for (const struct policy_rule *rule = r->rules; rule < r->rules + r->count; rule++) {
		char rights[POLICY_RIGHTS + 1];
		policy_show_rights(rule->rights, rights);
		rt_buf_str(text, policy_is_range(rule) ? "range "
				 : rule->rights != 0   ? "grant "
						       : "bind ");
		rt_buf_slice(text, rule->role);
		rt_buf_fmt(text, rule->rights != 0 ? " %s " : "%s ", rights);
		if (policy_is_range(rule)) {
			policy_show_key(text, rule->keys.from);
			rt_buf_char(text, ' ');
			policy_show_key(text, rule->keys.to);
			rt_buf_char(text, ' ');
		}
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
