/* The `if` lines of a multi. */
#ifndef PANDO_TOOL_CONDITION_H
#define PANDO_TOOL_CONDITION_H

#include "tools/pando/cli/app.h"

/* Adds the comparison of a line whose first word is `if`, and sets *ret_path to its node, for rt_free
 * also after a failure. OK, or a status after a message. */
int condition_add(
	struct app *a, struct pando_multi *multi, const struct words *w, int line, char **ret_path);

#endif
