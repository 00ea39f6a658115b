/* The write window of a shard: how much its flooding clients may have in flight while there are quiet clients. Pure
 * arithmetic.
 *
 * The log is one queue for the whole ensemble, so a write waits for all that was admitted before
 * it, at any member. As in delay-based congestion control, each shard keeps in flight only what it
 * gets through in a target time, which is a little above the latency of an empty queue. All shards
 * see the same delay, so their windows add up to that time without any of them knowing the others.
 *
 * To measure the empty queue, they all drain it whenever the time in the log enters a new period.
 *
 * Sizes are costs: see write_cost. */
#ifndef PANDO_SRV_WINDOW_H
#define PANDO_SRV_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

#include "daemon/base/limits.h"

struct window {
	bool enforced;
	uint64_t size;
	uint64_t in_flight;
	uint64_t credit;       /* that a burst may still bring in, whatever the size */
	int64_t idle_since_ms; /* when in_flight last fell to 0 */

	/* The size is adjusted once a round. */
	int64_t round_start_ms;
	uint64_t round_completed;

	int64_t period;        /* of the log's time */
	int64_t least_ms[2];   /* latency in this period and the one before; INT64_MAX for none */
	uint32_t probe_writes; /* that still have to go one at a time */
};

/* What a write of this size takes of the log, of apply and of the feed, in bytes. */
static inline uint64_t write_cost(uint64_t bytes) { return bytes + LIMIT_WRITE_OVERHEAD_BYTES; }

void window_init(struct window *w);
/* A window that is not enforced admits everything, and only measures latency. */
void window_enforce(struct window *w, bool enforced);

/* Whether a write fits, or has credit. Any write fits into an empty window. */
bool window_admits(const struct window *w, uint64_t cost);
/* A write enters the window, and leaves it with its result or its connection. */
void window_enter(struct window *w, uint64_t cost, int64_t now_ms);
void window_leave(struct window *w, uint64_t cost, int64_t now_ms);

/* Records the latency of any write of the shard, whether or not it was in the window. */
void window_note_latency(struct window *w, uint64_t cost, int64_t latency_ms);
/* An entry with this timestamp has been applied. */
void window_note_log_time(struct window *w, int64_t time_ms);
/* Ends the round if it is long enough. Call it after all results that arrived together. */
void window_adjust(struct window *w, int64_t now_ms);

#endif
