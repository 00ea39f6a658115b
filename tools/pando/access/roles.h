/* The servers' access policy as the `access` commands hold it: read, edited as a list of rules, and written back. */
#ifndef PANDO_TOOL_ROLES_H
#define PANDO_TOOL_ROLES_H

#include "tools/pando/access/super_node.h"

struct roles {
	struct policy *policy; /* as it was read; an empty one where the servers have none */
	struct super_node node;

	/* What roles_change writes. Rules come by role, grants first, and there is room for one more. */
	enum policy_mode mode;
	struct policy_rule *rules;
	uint32_t count;
	struct policy_limits
		*limited; /* by role; room for one more, and some may have no limit left */
	uint32_t limited_count;
};

/* Reads the current policy. OK, or a status after a message; roles_done either way. */
int roles_read(struct app *a, struct roles *ret);
void roles_done(struct roles *r);

/* Edits mode and rules. OK, or a status after a message, and nothing is written. */
typedef int roles_edit_fn(struct app *a, struct roles *r, const void *arg);
/* Reads, edits and writes the policy, again if somebody else has changed it meanwhile. After OK, *ret (ret may be
 * NULL) is what was written, for policy_free. */
int roles_change(struct app *a, roles_edit_fn *edit, const void *arg, struct policy **ret);
void roles_remove(struct roles *r, uint32_t index);
/* The role's limits, or NULL. */
struct policy_limits *roles_limits_of(const struct roles *r, struct rt_slice role);
/* Takes the mode, rules and limits of another policy, which must live as long as they are used. */
void roles_replace(struct roles *r, const struct policy *from);

/* Checks an identity that is looked for among the bindings, where digest:USER and digest:USER:x stand for that user
 * with any hash. OK, or USAGE after a message, which never repeats the argument: it may be a password. */
int roles_check_pattern(struct app *a, const char *pattern);
bool roles_binding_is(const struct policy_rule *rule, const char *pattern);

/* Prints a binding's identity without its hash, as text or as a JSON string. */
void roles_show_identity(struct out *o, const struct policy_rule *binding);

/* access test; see cmd_access_test.c. */
int access_test(struct app *a, const struct call *c);

#endif
