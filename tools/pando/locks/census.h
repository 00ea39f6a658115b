/* Finding the locks of all protocols in a subtree. */
#ifndef PANDO_TOOL_CENSUS_H
#define PANDO_TOOL_CENSUS_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/keyspace/leases.h"

/* The name to show for a contender: its data, unless a request to release has overwritten that. */
const char *contender_name(const char *data);

/* Sums up the lock_view of a path. OK, or a status after a message. */
int census_read_queue(struct app *a, const char *path, struct lock_summary *ret);

/* The command locks. */
int census_run(struct app *a, const struct call *c);

#endif
