/* pando find. */
#ifndef PANDO_TOOL_FIND_H
#define PANDO_TOOL_FIND_H

#include "tools/pando/cli/app.h"

extern const struct opt find_opts[];

[[nodiscard]] int find_run(struct app *a, const struct call *c);

#endif
