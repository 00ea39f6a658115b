#include "daemon/run/run_stages.h"

void stages_begin_turn(struct run_stages *stages, int64_t now_us)
{
	atomic_store_explicit(&stages->iteration_began_us, now_us, memory_order_relaxed);
}

static uint32_t place(const struct run_stages *stages, uint32_t i)
{
	return (stages->first + i) % STAGE_MARKS;
}

static uint64_t newest_index(const struct run_stages *stages)
{
	return stages->count > 0 ? stages->marks[place(stages, stages->count - 1)].index : 0;
}

void stages_end_turn(struct run_stages *stages, const struct node_status *st)
{
	int64_t now_us = atomic_load_explicit(&stages->iteration_began_us, memory_order_relaxed);
	while (newest_index(stages) > st->last_index) /* a new leader has truncated the log */
		stages->count--;
	while (stages->count > 0 && stages->marks[stages->first].index <= st->committed) {
		histogram_observe(&stages->quorum,
			(uint64_t)(now_us - stages->marks[stages->first].appended_us), 1);
		stages->first = place(stages, 1);
		stages->count--;
	}
	if (st->last_index > st->committed && st->last_index > newest_index(stages) &&
		stages->count < STAGE_MARKS) {
		uint32_t at = place(stages, stages->count++);
		stages->marks[at].index = st->last_index;
		stages->marks[at].appended_us = now_us;
	}
	atomic_store_explicit(&stages->iteration_began_us, 0, memory_order_relaxed);
}
