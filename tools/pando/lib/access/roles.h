/* The servers' access policy as the `access` commands hold it: read, edited as a list of rules, and written back. */
#ifndef PANDO_TOOL_ROLES_H
#define PANDO_TOOL_ROLES_H

#include "common/policy/policy_draft.h"
#include "tools/pando/lib/access/super_node.h"

/* Reads the current policy. OK, or a status after a message; policy_draft_done either way. */
[[nodiscard]] int roles_read(struct app *a, struct policy_draft *ret);

/* Edits mode and rules. OK, or a status after a message, and nothing is written. */
typedef int roles_edit_fn(struct app *a, struct policy_draft *r, const void *arg);
/* Reads, edits and writes the policy, again if somebody else has changed it meanwhile. After OK, *ret (ret may be
 * NULL) is what was written, for policy_free. */
[[nodiscard]] int roles_change(
	struct app *a, roles_edit_fn *edit, const void *arg, struct policy **ret);

/* Warns of the lines that are probably mistakes, or with `only` of those about that rule. `file`, from which the policy
 * was read, may be NULL. */
void roles_warn(struct app *a, const struct policy *policy, const char *file,
	const struct policy_rule *only);

/* Checks an identity that is looked for among the bindings, where digest:USER and digest:USER:x stand for that user
 * with any hash. OK, or USAGE after a message, which never repeats the argument: it may be a password. */
[[nodiscard]] int roles_check_pattern(struct app *a, const char *pattern);
bool roles_binding_is(const struct policy_rule *rule, const char *pattern);

/* Prints a binding's identity without its hash, as text or as a JSON string. */
void roles_show_identity(struct out *o, const struct policy_rule *binding);

/* Prints what a grant is on, as text or as members of a JSON object. */
void roles_show_target(struct out *o, const struct policy_rule *grant);

/* access test; see cmd_access_test.c. */
[[nodiscard]] int access_test(struct app *a, const struct call *c);
/* access load; see cmd_access_load.c. */
[[nodiscard]] int access_load(struct app *a, const struct call *c);
/* access close; see cmd_access_close.c. */
[[nodiscard]] int access_close(struct app *a, const struct call *c);

#endif
