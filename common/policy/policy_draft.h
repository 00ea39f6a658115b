/* A policy while it is edited, as a list of rules. */
#ifndef PANDO_POLICY_DRAFT_H
#define PANDO_POLICY_DRAFT_H

#include "common/policy/policy.h"

#define POLICY_EMPTY_TEXT "mode off"

struct policy_draft {
	struct policy *policy; /* before the edit */

	enum policy_mode mode;
	struct policy_rule *rules; /* in policy_rule_order; then those that were added */
	uint32_t count;
	/* By role. There is space for one more, and some may have no limit left. */
	struct policy_limits *limited;
	uint32_t limited_count;
};

/* Copies the text. False, with *ret_error (may be NULL) set, if it is not valid. */
bool policy_draft_init(
	struct policy_draft *r, struct rt_slice text, struct policy_error *ret_error);
void policy_draft_done(struct policy_draft *r); /* a zeroed one is fine */
/* Appends the new text, which may be over a limit. It sorts the draft, so texts differ only where rules do. */
void policy_draft_print(struct policy_draft *r, struct rt_buf *text);

/* Whether a rule or a limit names the role. */
bool policy_draft_has_role(const struct policy_draft *r, struct rt_slice role);
/* The role's limits, or NULL. */
struct policy_limits *policy_draft_limits_of(const struct policy_draft *r, struct rt_slice role);
/* Sorts by role, with its grants before its bindings, and then by target. */
int policy_rule_order(const struct policy_rule *x, const struct policy_rule *y);
/* Whether two rules differ at most in the rights that they grant. */
bool policy_rule_is_same(const struct policy_rule *x, const struct policy_rule *y);

/* Adds a rule, whose texts it borrows. If the draft has the same rule already, the rights are merged. */
void policy_draft_add(struct policy_draft *r, const struct policy_rule *rule);
void policy_draft_remove(struct policy_draft *r, uint32_t index);
void policy_draft_delete_role(struct policy_draft *r, struct rt_slice role);
/* Takes the mode, rules and limits of another policy, which must live as long as they are used. */
void policy_draft_replace(struct policy_draft *r, const struct policy *from);

#endif
