/* The command shards: one job for each shard that this worker holds. */
#ifndef PANDO_TOOL_SHARDS_H
#define PANDO_TOOL_SHARDS_H

#include "tools/pando/cli/app.h"

[[nodiscard]] int shards_run(struct app *a, const struct call *c);

#endif
