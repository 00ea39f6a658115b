/* A histogram of durations with fixed buckets, from 25 us to 10 s. One thread at a time observes;
 * any other may take a copy meanwhile. Starts as zeros. */
#ifndef PANDO_BASE_HISTOGRAM_H
#define PANDO_BASE_HISTOGRAM_H

#include <stdint.h>

#define HISTOGRAM_BOUNDS 18u

/* The buckets' upper bounds, inclusive. */
extern const uint32_t histogram_bounds_us[HISTOGRAM_BOUNDS];

struct histogram {
	uint64_t buckets[HISTOGRAM_BOUNDS + 1]; /* not cumulative; the last has no bound */
	uint64_t sum_us;
};

/* The index of the bucket for that duration. */
static inline unsigned histogram_bucket(uint64_t us)
{
	unsigned i = 0;
	while (i < HISTOGRAM_BOUNDS && us > histogram_bounds_us[i])
		i++;
	return i;
}

/* Records `count` durations of that length. */
void histogram_observe(struct histogram *h, uint64_t us, uint64_t count);
/* Adds `one`, which may be being observed, to `sum`, which is the caller's own. */
void histogram_add(struct histogram *sum, const struct histogram *one);
/* How many durations it has. */
uint64_t histogram_count(const struct histogram *h);
/* The upper bound of the bucket with that percentile, or the highest bound; 0 if it is empty. */
uint64_t histogram_percentile_us(const struct histogram *h, unsigned percent);

#endif
