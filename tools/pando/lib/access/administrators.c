#include "tools/pando/lib/access/administrators.h"

#include <stdio.h>

bool administrators_may_include(struct rt_slice identity)
{
	struct rt_slice scheme, id;
	return policy_split_identity(identity, &scheme, &id) &&
	       policy_scheme_names_somebody(scheme);
}

static bool role_has(const struct policy_draft *roles, struct rt_slice role, uint32_t right)
{
	for (uint32_t i = 0; i < roles->count; i++)
		if ((roles->rules[i].rights & right) != 0 &&
			rt_slice_eq(roles->rules[i].role, role))
			return true;
	return false;
}

bool administrators_have_role(const struct policy_draft *roles, struct rt_slice role)
{
	return role_has(roles, role, POLICY_ADMINISTRATOR);
}

struct path_list administrators_with(const struct policy_draft *roles, uint32_t right)
{
	struct path_set all;
	rt_set_init(&all.set);
	for (uint32_t i = 0; i < roles->count; i++) {
		const struct policy_rule *rule = &roles->rules[i];
		if (rule->rights != 0 || rt_slice_is(rule->target, POLICY_NOBODY) ||
			!administrators_may_include(rule->target) ||
			!role_has(roles, rule->role, right))
			continue;
		char text[POLICY_TARGET_MAX + 1];
		(void)snprintf(text, sizeof text, "%.*s", (int)rule->target.len,
			(const char *)rule->target.p);
		path_set_add(&all, text);
	}
	return path_set_take(&all);
}
