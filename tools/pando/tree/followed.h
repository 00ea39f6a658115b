/* The record of which children of the root `import --follow` has copied from a source. It is kept at the destination,
 * so that a later run can tell those that the source has deleted since from other applications. */
#ifndef PANDO_TOOL_FOLLOWED_H
#define PANDO_TOOL_FOLLOWED_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/tree/path_set.h"

/* Adds their paths to the set. A record counts as empty, which deletes nothing, if it cannot be read, or if its ACL
 * gives more than that of the root. */
void followed_read(struct app *a, struct path_set *tops);
/* Sends the addition of a child of the root, which thus precedes later writes. It does not wait, and may fail. */
void followed_add(struct app *a, const char *top, bool is_first);
/* Takes a child of the root out of it. */
void followed_remove(struct app *a, const char *top);
/* Deletes the record, as far as it may. */
void followed_forget(struct app *a);

#endif
