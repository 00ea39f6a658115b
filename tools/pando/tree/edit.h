/* pando edit. */
#ifndef PANDO_TOOL_EDIT_H
#define PANDO_TOOL_EDIT_H

#include "tools/pando/cli/app.h"

[[nodiscard]] int edit_run(struct app *a, const struct call *c);

#endif
