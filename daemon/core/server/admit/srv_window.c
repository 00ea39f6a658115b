#include "daemon/core/server/admit/srv_window.h"

#include "schema/runtime/rt_assert.h"

/* With group commit a write waits for the fsync under way and then for its own, however short the
 * queue is. The target has to be above that. */
#define TARGET_FACTOR 3
#define TARGET_EXTRA_MS 2

#define PERIOD_MS 4000
#define PROBE_WRITES 3u /* the first may still queue behind other members' windows */
#define IDLE_MS 1000    /* after which the size says nothing about the next flood */

/* Where latency has other causes than the queue, a smaller window would only cost throughput. */
#define LEAST_SIZE (128u << 10)
/* After idleness, so that a burst shares one commit. A lasting flood gets it only once. */
#define BURST_CREDIT (2u << 20)
/* Added in every round, which evens out the windows of different shards. */
#define INCREMENT (32u << 10)

/* A large write is slow even in an empty queue. This much cost is assumed to take a millisecond. */
#define COST_PER_MS (256u << 10)

void window_init(struct window *w)
{
	*w = (struct window){ .size = LEAST_SIZE, .least_ms = { INT64_MAX, INT64_MAX } };
}

static void start_round(struct window *w, int64_t now_ms)
{
	w->round_start_ms = now_ms;
	w->round_completed = 0;
}

static void start_probe(struct window *w)
{
	if (w->enforced && w->in_flight > 0)
		w->probe_writes = PROBE_WRITES;
}

void window_enforce(struct window *w, bool enforced)
{
	if (w->enforced == enforced)
		return;
	w->enforced = enforced;
	w->size = LEAST_SIZE;
	w->probe_writes = 0;
	start_probe(w); /* the latencies so far may all be those of a full queue */
}

bool window_admits(const struct window *w, uint64_t cost)
{
	return !w->enforced || w->in_flight == 0 || cost <= w->credit ||
	       (w->probe_writes == 0 && w->in_flight + cost <= w->size);
}

void window_enter(struct window *w, uint64_t cost, int64_t now_ms)
{
	ASSERT(cost > 0);
	ASSERT(w->enforced || w->probe_writes == 0);
	if (w->in_flight == 0 && now_ms - w->idle_since_ms >= IDLE_MS) {
		w->credit = BURST_CREDIT;
		w->size = LEAST_SIZE;
		w->probe_writes = 0;
		start_round(w, now_ms);
	}
	if (w->probe_writes > 0) {
		w->probe_writes--;
		start_round(w, now_ms);
	}
	w->credit = cost < w->credit ? w->credit - cost : 0;
	w->in_flight += cost;
}

void window_leave(struct window *w, uint64_t cost, int64_t now_ms)
{
	ASSERT(cost <= w->in_flight);
	w->in_flight -= cost;
	w->round_completed += cost;
	if (w->in_flight == 0)
		w->idle_since_ms = now_ms;
}

void window_note_latency(struct window *w, uint64_t cost, int64_t latency_ms)
{
	int64_t ms = latency_ms - (int64_t)(cost / COST_PER_MS);
	if (ms < w->least_ms[0])
		w->least_ms[0] = ms > 0 ? ms : 0;
}

void window_note_log_time(struct window *w, int64_t time_ms)
{
	int64_t period = time_ms / PERIOD_MS;
	if (period == w->period)
		return;
	w->least_ms[1] = period == w->period + 1 ? w->least_ms[0] : INT64_MAX;
	w->least_ms[0] = INT64_MAX;
	w->period = period;
	start_probe(w);
}

void window_adjust(struct window *w, int64_t now_ms)
{
	int64_t base_ms = w->least_ms[0] < w->least_ms[1] ? w->least_ms[0] : w->least_ms[1];
	if (w->round_completed == 0 || w->probe_writes > 0 || base_ms == INT64_MAX)
		return;
	ASSERT(base_ms >= 0);
	ASSERT(w->size >= LEAST_SIZE);
	int64_t target_ms = TARGET_FACTOR * base_ms + TARGET_EXTRA_MS;
	int64_t elapsed_ms = now_ms - w->round_start_ms;
	if (elapsed_ms < target_ms)
		return;
	uint64_t fitting = w->round_completed * (uint64_t)target_ms / (uint64_t)elapsed_ms;
	fitting = fitting + INCREMENT > LEAST_SIZE ? fitting + INCREMENT : LEAST_SIZE;
	/* One slow round is often noise, and shrinks the window only half of the way. */
	if (w->enforced)
		w->size = fitting > w->size ? fitting : (w->size + fitting) / 2;
	start_round(w, now_ms);
}
