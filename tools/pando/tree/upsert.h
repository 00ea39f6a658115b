/* The command put, which creates or overwrites as etcdctl's does. */
#ifndef PANDO_TOOL_UPSERT_H
#define PANDO_TOOL_UPSERT_H

#include "tools/pando/cli/app.h"

extern const struct opt upsert_opts[];
[[nodiscard]] int upsert_run(struct app *a, const struct call *c);

#endif
