#include "daemon/base/histogram.h"

const uint32_t histogram_bounds_us[HISTOGRAM_BOUNDS] = { 25, 50, 100, 250, 500, 1000, 2500, 5000,
	10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000, 5000000, 10000000 };

/* With a single writer, relaxed loads and stores suffice, and cost what plain ones do. */
#define LOAD(field) __atomic_load_n(&(field), __ATOMIC_RELAXED)
#define INCREASE(field, by) __atomic_store_n(&(field), LOAD(field) + (by), __ATOMIC_RELAXED)

void histogram_observe(struct histogram *h, uint64_t us, uint64_t count)
{
	unsigned i = histogram_bucket(us);
	INCREASE(h->buckets[i], count);
	INCREASE(h->sum_us, us * count);
}

void histogram_add(struct histogram *sum, const struct histogram *one)
{
	for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++)
		sum->buckets[i] += LOAD(one->buckets[i]);
	sum->sum_us += LOAD(one->sum_us);
}

uint64_t histogram_count(const struct histogram *h)
{
	uint64_t count = 0;
	for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++)
		count += h->buckets[i];
	return count;
}

uint64_t histogram_percentile_us(const struct histogram *h, unsigned percent)
{
	uint64_t count = histogram_count(h), below = 0;
	if (count == 0)
		return 0;
	unsigned i = 0;
	for (; i < HISTOGRAM_BOUNDS - 1; i++) {
		below += h->buckets[i];
		if (below * 100 >= count * percent)
			break;
	}
	return histogram_bounds_us[i];
}
