/* Watching from a point in the past. */
#ifndef PANDO_TOOL_WATCH_HISTORY_H
#define PANDO_TOOL_WATCH_HISTORY_H

#include "tools/pando/lib/history/history_query.h"

enum { OPT_COALESCE = OPT_OWN };

/* watch --from; ends after `count` changes. */
[[nodiscard]] int watch_history(struct app *a, const struct call *c, int64_t count);

#endif
