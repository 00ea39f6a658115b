/* pando watchers. */
#ifndef PANDO_TOOL_WATCHERS_H
#define PANDO_TOOL_WATCHERS_H

#include "tools/pando/cli/app.h"

[[nodiscard]] int watchers_run(struct app *a, const struct call *c);

#endif
