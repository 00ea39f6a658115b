/* The commands cp and mv. */
#ifndef PANDO_TOOL_COPY_H
#define PANDO_TOOL_COPY_H

#include "tools/pando/cli/app.h"

extern const struct opt cp_opts[], mv_opts[];
[[nodiscard]] int cp_run(struct app *a, const struct call *c);
[[nodiscard]] int mv_run(struct app *a, const struct call *c);

#endif
