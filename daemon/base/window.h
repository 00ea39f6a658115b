/* Sliding windows over about the last minute, for metrics that must show an incident however long the healthy past.
 * One thread at a time adds; any other may read meanwhile. They start as zeros, and times are monotonic. */
#ifndef PANDO_BASE_WINDOW_H
#define PANDO_BASE_WINDOW_H

#include "daemon/base/histogram.h"

/* A value counts for 50 to 55 seconds, so a fault fills the window within a minute. */
#define WINDOW_SLOTS 11
#define WINDOW_SLOT_MS 5000

struct window_total {
	uint64_t sum, max;
};

struct window {
	struct window_slot {
		int64_t period; /* the time, in units of WINDOW_SLOT_MS */
		struct window_total total;
	} slots[WINDOW_SLOTS];
};

/* Records a value. */
void window_add(struct window *w, int64_t now_ms, uint64_t value);
/* The sum and the largest of the values that still count. */
struct window_total window_total(const struct window *w, int64_t now_ms);
/* About when the latest value was recorded. */
int64_t window_latest_ms(const struct window *w);

struct window_histogram {
	struct window buckets[HISTOGRAM_BOUNDS + 1], us;
};

/* Records a duration. */
void window_observe(struct window_histogram *w, int64_t now_ms, uint64_t us);
/* The durations that still count. */
struct histogram window_durations(const struct window_histogram *w, int64_t now_ms);

#endif
