#include "daemon/base/window.h"

#include "schema/runtime/rt_assert.h"

/* A slot is cleared before it gets its new period, so no reader takes old values for new ones. */
#define LOAD(field) __atomic_load_n(&(field), __ATOMIC_ACQUIRE)
#define STORE(field, value) __atomic_store_n(&(field), value, __ATOMIC_RELEASE)

void window_add(struct window *w, int64_t now_ms, uint64_t value)
{
	ASSERT(now_ms >= 0);
	int64_t period = now_ms / WINDOW_SLOT_MS;
	struct window_slot *slot = &w->slots[period % WINDOW_SLOTS];
	if (LOAD(slot->period) != period) {
		STORE(slot->total.sum, 0);
		STORE(slot->total.max, 0);
		STORE(slot->period, period);
	}
	STORE(slot->total.sum, LOAD(slot->total.sum) + value);
	if (value > LOAD(slot->total.max))
		STORE(slot->total.max, value);
}

struct window_total window_total(const struct window *w, int64_t now_ms)
{
	struct window_total total = { 0 };
	for (const struct window_slot *slot = w->slots; slot < w->slots + WINDOW_SLOTS; slot++) {
		if (LOAD(slot->period) <= now_ms / WINDOW_SLOT_MS - WINDOW_SLOTS)
			continue;
		uint64_t max = LOAD(slot->total.max);
		total.sum += LOAD(slot->total.sum);
		total.max = max > total.max ? max : total.max;
	}
	return total;
}

int64_t window_latest_ms(const struct window *w)
{
	int64_t latest = 0;
	for (const struct window_slot *slot = w->slots; slot < w->slots + WINDOW_SLOTS; slot++) {
		int64_t period = LOAD(slot->period);
		latest = period > latest ? period : latest;
	}
	return latest * WINDOW_SLOT_MS;
}

void window_observe(struct window_histogram *w, int64_t now_ms, uint64_t us)
{
	window_add(&w->buckets[histogram_bucket(us)], now_ms, 1);
	window_add(&w->us, now_ms, us);
}

struct histogram window_durations(const struct window_histogram *w, int64_t now_ms)
{
	struct histogram h = { .sum_us = window_total(&w->us, now_ms).sum };
	for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++)
		h.buckets[i] = window_total(&w->buckets[i], now_ms).sum;
	return h;
}
