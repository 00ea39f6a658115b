/* Where a client that roles confine may look. */
#ifndef PANDO_TOOL_SUBTREES_H
#define PANDO_TOOL_SUBTREES_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/tree/path_set.h"

/* The existing subtrees below the path that the caller's roles may read, for path_list_done. There are none if it may
 * read the path itself, has a chroot, or the server does not tell. */
struct path_list subtrees_below(struct app *a, const char *path);
/* The same for the root, with those that do not exist now. */
struct path_list subtrees_of_history(struct app *a);
/* After access to the path has been refused, names the subtrees that the caller may read. */
void subtrees_suggest(struct app *a, const char *path);
/* After a refusal at a customary path, suggests the same path below the caller's subtree. `option` precedes it. */
void subtrees_suggest_instead(struct app *a, const char *path, const char *option);

#endif
