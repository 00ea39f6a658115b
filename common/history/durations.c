#include "common/history/durations.h"

#include <string.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

enum { PRECISION_BITS = 7 };

struct duration_bucket {
	int64_t upper_ms; /* the longest that it takes */
	int64_t count;
};

static int64_t upper_of(int64_t ms)
{
	int width = 64 - __builtin_clzll((uint64_t)ms | 1);
	return width <= PRECISION_BITS ? ms : ms | ((INT64_C(1) << (width - PRECISION_BITS)) - 1);
}

void durations_add(struct durations *all, int64_t ms)
{
	ms = ms > 0 ? ms : 0;
	all->count++;
	all->total_ms += ms;
	all->longest_ms = ms > all->longest_ms ? ms : all->longest_ms;
	const int64_t upper_ms = upper_of(ms);
	size_t low = 0, high = all->bucket_count;
	while (low < high) {
		size_t middle = (low + high) / 2;
		if (all->buckets[middle].upper_ms < upper_ms)
			low = middle + 1;
		else
			high = middle;
	}
	if (low == all->bucket_count || all->buckets[low].upper_ms != upper_ms) {
		all->buckets = rt_array_grow(all->buckets, all->bucket_count, sizeof *all->buckets);
		memmove(all->buckets + low + 1, all->buckets + low,
			(all->bucket_count++ - low) * sizeof *all->buckets);
		all->buckets[low] = (struct duration_bucket){ .upper_ms = upper_ms };
	}
	all->buckets[low].count++;
}

int64_t durations_percentile(const struct durations *all, int percent)
{
	ASSERT(all->count > 0 && percent <= 100);
	const struct duration_bucket *at = all->buckets;
	for (int64_t seen = at->count; seen * 100 < all->count * percent; seen += at->count)
		at++;
	return at->upper_ms < all->longest_ms ? at->upper_ms : all->longest_ms;
}

void durations_done(struct durations *all)
{
	rt_free(all->buckets);
	*all = (struct durations){ 0 };
}
