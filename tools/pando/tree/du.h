/* pando du. */
#ifndef PANDO_TOOL_DU_H
#define PANDO_TOOL_DU_H

#include "tools/pando/cli/app.h"

extern const struct opt du_opts[];

/* The command. */
[[nodiscard]] int du_run(struct app *a, const struct call *c);

#endif
