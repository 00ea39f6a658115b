/* Percentiles of any number of durations, in memory that is bounded. Starts as zeros. */
#ifndef PANDO_DURATIONS_H
#define PANDO_DURATIONS_H

#include <stddef.h>
#include <stdint.h>

struct durations {
	int64_t count, total_ms, longest_ms;
	struct duration_bucket *buckets; /* those that are not empty, in order */
	size_t bucket_count;
};

/* A negative one, from a clock that was set back, counts as 0. */
void durations_add(struct durations *all, int64_t ms);
/* The shortest duration that so many percent do not exceed. It is exact up to 127 ms, and beyond that at most 1.6 % too
 * long. There must be one. */
int64_t durations_percentile(const struct durations *all, int percent);
void durations_done(struct durations *all);

#endif
