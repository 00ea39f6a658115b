#include "common/lock_guard/lock_tally.h"

#include <stdcountof.h>

struct lock_tally lock_tally_at(int64_t now_ms)
{
	return (struct lock_tally){
		.now_ms = now_ms, .oldest_hold_ms = now_ms, .oldest_wait_ms = now_ms
	};
}

void lock_tally_add(
	struct lock_tally *tally, size_t holders, size_t waiters, int64_t waiting_since_ms)
{
	tally->held += holders > 0;
	tally->waiters += waiters;
	if (waiters > 0 && waiting_since_ms < tally->oldest_wait_ms)
		tally->oldest_wait_ms = waiting_since_ms;
}

bool lock_tally_is_oldest(const struct lock_tally *tally, int64_t since_ms)
{
	return since_ms < tally->oldest_hold_ms;
}

void lock_tally_add_hold(struct lock_tally *tally, int64_t since_ms)
{
	if (lock_tally_is_oldest(tally, since_ms))
		tally->oldest_hold_ms = since_ms;
}

void lock_put_series(struct rt_buf *out, const char *name, const char *path)
{
	rt_buf_fmt(out, "%s{path=\"", name);
	for (const char *at = path; *at != 0; at++) {
		if (strchr("\\\"\n", *at) != NULL)
			rt_buf_char(out, '\\');
		rt_buf_put(out, *at == '\n' ? "n" : at, 1);
	}
	rt_buf_str(out, "\"} ");
}

void lock_tally_print(const struct lock_tally *tally, const char *path, struct rt_buf *out)
{
	const struct {
		const char *name, *help;
		uint64_t value;
		bool is_ms;
	} all[] = {
		{ "pando_locks_held",
			"Locks and semaphores in the subtree that are held, without elections and slots.",
			tally->held, false },
		{ "pando_locks_waiters", "Contenders that wait for them.", tally->waiters, false },
		{ "pando_locks_oldest_hold_seconds",
			"How long the oldest holder has held its lock, or 0.",
			(uint64_t)tally->now_ms - (uint64_t)tally->oldest_hold_ms, true },
		{ "pando_locks_longest_wait_seconds",
			"How long the oldest waiter has waited, or 0.",
			(uint64_t)tally->now_ms - (uint64_t)tally->oldest_wait_ms, true },
		{ "pando_locks_incomplete",
			"1 if the search has left out part of the subtree; pando locks says why.",
			tally->is_incomplete, false },
		{ "pando_locks_read_timestamp_seconds", "When these values were read.",
			(uint64_t)tally->now_ms, true },
	};
	for (size_t i = 0; i < countof(all); i++) {
		rt_buf_fmt(out, "# HELP %s %s\n# TYPE %s gauge\n", all[i].name, all[i].help,
			all[i].name);
		lock_put_series(out, all[i].name, path);
		if (all[i].is_ms)
			rt_buf_fixed(out, all[i].value, 3);
		else
			rt_buf_u64(out, all[i].value);
		rt_buf_char(out, '\n');
	}
}
