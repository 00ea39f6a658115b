/* locks --since: which locks of a subtree were waited for, according to the history. */
#ifndef PANDO_TOOL_CONTENTION_H
#define PANDO_TOOL_CONTENTION_H

#include "tools/pando/cli/app.h"

/* Prints the ranking from the point `since` on. NO_HISTORY, after the rows and a message, if it is incomplete. */
[[nodiscard]] int contention_run(struct app *a, const char *top, const char *since);

#endif
