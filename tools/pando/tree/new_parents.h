/* The missing ancestors of a subtree that load or import creates. */
#ifndef PANDO_TOOL_NEW_PARENTS_H
#define PANDO_TOOL_NEW_PARENTS_H

#include "tools/pando/lib/tree/transfer.h"

/* Starts zeroed. */
struct new_parents {
	char *deepest; /* NULL if none was missing */
	size_t count;
	struct item *top;
};

/* Creates the missing ancestors of the subtree's top node. OK, or a status after a message. */
[[nodiscard]] int new_parents_create(
	struct app *a, const struct item *top, struct new_parents *ret);
/* Call it after the subtree has been written, or has failed with `status`. Gives each the ACL that it has in `source`,
 * which may be NULL, or else warns if it is more open than the top node. Frees *parents. Returns `status`, or else its
 * own. */
[[nodiscard]] int new_parents_close(
	struct app *a, struct new_parents *parents, struct link *source, int status);

#endif
