/* What other commands need to know of quotas. */
#ifndef PANDO_TOOL_QUOTA_H
#define PANDO_TOOL_QUOTA_H

#include "tools/pando/cli/app.h"

/* Sets *ret to a node at or below the path that has a quota, for rt_free; or to NULL if the caller can see none. OK, or
 * a status after a message. */
[[nodiscard]] int quota_find_within(struct app *a, const char *path, char **ret);

#endif
