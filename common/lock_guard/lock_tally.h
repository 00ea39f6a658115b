/* The locks of a subtree as a few numbers, for the command and the HTTP API alike. Times are in milliseconds since
 * 1970. */
#ifndef PANDO_LOCK_TALLY_H
#define PANDO_LOCK_TALLY_H

#include "schema/runtime/rt_buf.h"

/* Only the locks of lock_is_timed belong in it. */
struct lock_tally {
	int64_t now_ms, oldest_hold_ms, oldest_wait_ms;
	uint64_t held, waiters;
	bool is_incomplete;
};

/* An empty one, whose three times are the present. */
struct lock_tally lock_tally_at(int64_t now_ms);
/* Counts a lock. `waiting_since_ms` is when its first waiter joined, if it has one. */
void lock_tally_add(
	struct lock_tally *tally, size_t holders, size_t waiters, int64_t waiting_since_ms);
/* Whether a holder since this time would be the oldest. One that joined later needs no look at the history. */
bool lock_tally_is_oldest(const struct lock_tally *tally, int64_t since_ms);
void lock_tally_add_hold(struct lock_tally *tally, int64_t since_ms);

/* Appends it in Prometheus's text format. The path must be UTF-8. */
void lock_tally_print(const struct lock_tally *tally, const char *path, struct rt_buf *out);
/* Appends the start of a sample's line: NAME{path="PATH"} and a space. */
void lock_put_series(struct rt_buf *out, const char *name, const char *path);

#endif
