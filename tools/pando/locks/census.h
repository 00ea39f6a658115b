/* Finding the locks of all protocols in a subtree. */
#ifndef PANDO_TOOL_CENSUS_H
#define PANDO_TOOL_CENSUS_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/tree/path_set.h"

/* The name to show for a contender: its data, unless a request to release has overwritten that. */
const char *contender_name(const char *data);

/* Sums up the lock_view of a path. OK, or a status after a message. */
[[nodiscard]] int census_read_queue(struct app *a, const char *path, struct lock_summary *ret);

enum { CENSUS_WINDOW = 500 };

/* Reads locks of any protocol, up to CENSUS_WINDOW at once. Set `locks`, and zero the rest. */
struct census_reader {
	const struct path_list *locks;
	struct census_read *reads;
	size_t begun, done;
	struct leases leases[KEYS_SPACES];
};

/* Sums up the next lock, after keyspaces_load. OK, or a status after a message. */
[[nodiscard]] int census_next(struct app *a, struct census_reader *x, struct lock_summary *ret);
/* Passes over the next lock, which must be less than CENSUS_WINDOW after the last one that was read. */
void census_skip(struct census_reader *x);
void census_reader_done(struct census_reader *x);

/* The command locks. */
[[nodiscard]] int census_run(struct app *a, const struct call *c);

#endif
