/* Taps: consumers of the change feed that keep a record of their own, such as the history and the audit log.
 *
 * A tap sees every batch, also those that a start replays from the log. Replay begins at the state file's zxid, so a
 * tap loses nothing in a crash as long as the state file does not overtake it. That is what allows_flush is for.
 *
 * All calls come from whoever runs the core, outside the tree's lock. Views and batches are valid for the call. */
#ifndef PANDO_DATA_TAP_H
#define PANDO_DATA_TAP_H

#include "daemon/base/feed.h"

#define DATA_TAPS_MAX 3u
#define DATA_TAP_POLL_MS 5 /* how often a tap that holds a flush back is asked again */

struct data;
struct state;

struct data_tap {
	void *arg;
	/* Once, before any batch, with the state file's state and its time. May be NULL. */
	void (*begin)(void *arg, const struct state *view, int64_t time_ms);
	/* Whether the next batch has to have provenance; view is the state before it. NULL: always. */
	bool (*wants_provenance)(void *arg, const struct state *view);
	/* A batch that has been applied, and the state after it. It may have no entry, or be a CHANGE_REPLACED. */
	void (*consume)(void *arg, const struct feed_batch *fb, const struct state *view);
	/* Whether the state file may advance to zxid. It must say yes in bounded time, since writes stall otherwise.
	 * urgent: writes are throttled, the disk is full, or a backup or another member waits for this flush. */
	bool (*allows_flush)(void *arg, int64_t zxid, bool urgent);
};

/* Adds a copy of the tap, between data_init and start_recover. */
void data_add_tap(struct data *r, const struct data_tap *tap);

/* Before entries are applied into fb, which is empty: asks the taps whether it needs provenance. */
void data_taps_prepare(struct data *r, struct feed_batch *fb);

#endif
