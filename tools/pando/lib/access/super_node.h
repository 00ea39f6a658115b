/* The nodes that only the super user reads and writes: those of the roles and the accounts. Functions return OK, or a
 * status after a message. */
#ifndef PANDO_TOOL_SUPER_NODE_H
#define PANDO_TOOL_SUPER_NODE_H

#include "common/policy/policy.h"
#include "tools/pando/cli/app.h"

#define SUPER_NODE_ATTEMPTS 100 /* to read, edit and write one */

struct super_node_kind {
	const char *path;
	const char *what, *page; /* for messages: a plural, and its manual page */
	const char *empty_text;  /* stands for a missing node */
};

struct super_node {
	const struct super_node_kind *kind;
	bool exists;
	int version;
	struct rt_slice text; /* until super_node_done */
	struct ask *data;
};

/* Reads the node's current state. *ret needs super_node_done either way. */
[[nodiscard]] int super_node_read(
	struct app *a, const struct super_node_kind *kind, struct super_node *ret);
void super_node_done(struct super_node *node);
/* Says that this program cannot parse the node's text. */
[[nodiscard]] int super_node_unparsable(
	struct app *a, const struct super_node *node, struct policy_error error);
/* Writes the text, unless the node has it already. *ret_raced: somebody else was first, and nothing was written. */
[[nodiscard]] int super_node_write(
	struct app *a, const struct super_node *old, struct rt_slice text, bool *ret_raced);

/* Whether this command is logged in as the super user; unless `name` is NULL, with a password for that name. */
bool super_user_is_caller(struct app *a, const char *name);

#endif
