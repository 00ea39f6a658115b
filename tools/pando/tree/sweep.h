/* find --delete: asks, and then deletes the matches that are still as they were read. */
#ifndef PANDO_TOOL_SWEEP_H
#define PANDO_TOOL_SWEEP_H

#include "tools/pando/cli/app.h"
#include "tools/pando/tree/found.h"

/* A busy node among the matches is part of a lock, and is skipped. With is_confirmed it does not ask. OK if all matches
 * are gone; else a status after a message. */
[[nodiscard]] int sweep_run(struct app *a, const struct found *found, bool is_confirmed);

#endif
