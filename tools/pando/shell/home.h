/* Where the prompt starts: at the root, or in a subtree of its own for a team that may not read the root. */
#ifndef PANDO_TOOL_HOME_H
#define PANDO_TOOL_HOME_H

#include "tools/pando/cli/app.h"

/* Makes that node the current one. Needs a session. */
void home_enter(struct app *a);

#endif
