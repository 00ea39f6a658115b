/* Pacing, against a model of a disk that grants so many syncs in each tenth of a second. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "daemon/core/node/node_pace.h"

#define SECOND_US INT64_C(1000000)
#define SLICE_US 100000
#define SYNC_US 200
#define STREAM 0 /* in place of a number of entries: all that have arrived, at 5,000 a second */
#define MIB (UINT64_C(1) << 20)

static struct sync_pacer pacer;
static int64_t now_us;

static void begin(void)
{
	pacer = (struct sync_pacer){ 0 };
	now_us = 1000 * SECOND_US;
}

struct outcome {
	int64_t stalled_us, waited_us, longest_wait_us;
};

/* Syncs such batches for that time, as often as the pacer and the disk allow. */
static struct outcome run(int seconds, int syncs_per_slice, uint64_t entries, uint64_t bytes)
{
	struct outcome o = { 0 };
	int64_t slice = 0, used = 0, last_began_us = now_us - SYNC_US;
	for (int64_t end_us = now_us + seconds * SECOND_US; now_us < end_us;) {
		int64_t began_us = now_us;
		uint64_t arrived = (uint64_t)(began_us - last_began_us) / 200;
		uint64_t batch = entries == STREAM ? arrived : entries;
		last_began_us = began_us;
		if (now_us / SLICE_US == slice && used == syncs_per_slice)
			now_us = (slice + 1) * SLICE_US;
		used = now_us / SLICE_US == slice ? used + 1 : 1;
		slice = now_us / SLICE_US;
		o.stalled_us += now_us - began_us;
		now_us += SYNC_US;
		int64_t wait_us =
			pace_sync(&pacer, &(struct sync_sample){ began_us, now_us, batch, bytes });
		o.waited_us += wait_us;
		o.longest_wait_us = wait_us > o.longest_wait_us ? wait_us : o.longest_wait_us;
		now_us += wait_us;
	}
	return o;
}

TEST_CASE("pace", .setup = begin);

TEST(test_syncs_on_a_limited_disk_hardly_stall)
{
	struct outcome o = run(100, 150, STREAM, 4096);
	ck_assert_int_lt(o.stalled_us, 3 * SECOND_US); /* 70 seconds without pacing */
	ck_assert_int_lt(o.longest_wait_us, 1000);
}

TEST(test_a_fast_disk_is_not_paced) { ck_assert_int_eq(run(10, INT32_MAX, 4, 4096).waited_us, 0); }

TEST(test_pacing_ends_with_the_limit)
{
	ck_assert_int_gt(run(2, 150, STREAM, 4096).waited_us, 0);
	run(30, INT32_MAX, 4, 4096);
	ck_assert_int_eq(run(1, INT32_MAX, STREAM, 4096).waited_us, 0);
}

TEST(test_a_lone_writer_and_large_batches_never_wait)
{
	ck_assert_int_eq(run(5, 150, 1, 4096).waited_us, 0);
	ck_assert_int_eq(run(5, 150, STREAM, MIB).waited_us, 0);
}

TEST(test_writers_that_await_their_replies_lose_under_a_tenth)
{
	for (uint64_t writers = 2; writers <= 256; writers *= 2)
		ck_assert_int_lt(run(10, 150, writers, 4096).waited_us, SECOND_US);
}

TEST(test_a_run_of_slow_syncs_is_not_a_limit)
{
	for (int round = 0; round < 5; round++) {
		for (int i = 0; i < 5; i++, now_us += 30000)
			pace_sync(
				&pacer, &(struct sync_sample){ now_us, now_us + 30000, 150, 4096 });
		ck_assert_int_eq(run(5, INT32_MAX, STREAM, 4096).waited_us, 0);
	}
}

TEST(test_only_scattered_rows_are_worth_a_delay)
{
	ck_assert_int_gt(
		pace_flush_delay_ms(&(struct flush_size){ 200000, 1000, 128 * MIB }), 5000);
	/* New rows, large rows, and a small file. */
	ck_assert_int_eq(pace_flush_delay_ms(&(struct flush_size){ 200000, 0, 128 * MIB }), 0);
	ck_assert_int_eq(pace_flush_delay_ms(&(struct flush_size){ 8 * MIB, 1000, 128 * MIB }), 0);
	ck_assert_int_eq(pace_flush_delay_ms(&(struct flush_size){ 200000, 1000, 150000 }), 0);
}

TEST(test_a_flush_ends_before_the_next_is_collected)
{
	/* All of the file twice is 1,024 slices. */
	int64_t us = 1024 * pace_slice_period_us(
				    &(struct flush_size){ 50 * MIB, 250000, 128 * MIB }, 8000);
	ck_assert(us > 4 * SECOND_US && us < 8 * SECOND_US);
}

/* ---- Flushes that saturate the volume ---- */

static void unthrottle_at(struct flush_pacer *p, int64_t seeks_per_s)
{
	for (int i = 0; i < 4; i++)
		pace_note_slice(
			p, &(struct flush_slice){ 2 * MIB, 512, 512 * SECOND_US / seeks_per_s });
}

TEST(test_a_flush_shares_only_a_volume_that_has_proved_slow)
{
	const struct flush_backlog backlog = { 1000, 4 * MIB, 1000, 500 * MIB };
	const struct flush_slice small = { .bytes = 65536, .seeks = 16, .worked_us = 50000 };
	struct flush_pacer p = { 0 };
	for (int i = 0; i < 100; i++)
		pace_note_slice(&p, &small);
	ck_assert(!pace_shares_volume(&p, &backlog));

	for (int64_t seeks_per_s = 3000; seeks_per_s <= 9000; seeks_per_s += 1500) {
		unthrottle_at(&p, seeks_per_s);
		ck_assert(pace_shares_volume(&p, &backlog));
		int64_t taken = 16 * SECOND_US / pace_shared_period_us(&p, &small);
		ck_assert(taken > seeks_per_s / 4 && taken < seeks_per_s * 2 / 3);
	}
	unthrottle_at(&p, 20000);
	ck_assert(!pace_shares_volume(&p, &backlog));
}

TEST(test_a_flush_hurries_before_the_next_outlasts_the_patience_of_a_backup)
{
	struct flush_pacer p = { 0 };
	unthrottle_at(&p, 3000);
	ck_assert(pace_shares_volume(
		&p, &(struct flush_backlog){ 1000, 4 * MIB, 100000, 10000 * MIB }));
	ck_assert(!pace_shares_volume(
		&p, &(struct flush_backlog){ 1000, 4 * MIB, 300000, 10000 * MIB }));
	ck_assert(pace_shares_volume(
		&p, &(struct flush_backlog){ 1000, 4 * MIB, 300000, 500 * MIB }));
}

enum {
	LOW = 1 << SLICE_SPACE_IS_LOW,
	GROW = 1 << SLICE_WAL_MAY_GROW,
	DOUBLE = 1 << SLICE_WAL_MAY_DOUBLE,
	READERS = 1 << SLICE_HAS_READERS,
	NO_FLUSH = 99, /* as a speed */
};
#define WORKED .slice = { .bytes = 1 << 16, .seeks = 25, .worked_us = 1000 }
#define LARGE                                                                                      \
	.backlog = { .rows = 1000, .wal_bytes = 1 << 20, .dirty_rows = 1000, .file_bytes = 1 << 30 }

static const struct slice_case {
	const char *name;
	uint32_t speed;
	struct slice_facts facts;
	unsigned yes, asked; /* questions */
	struct slice_plan plan;
} slice_cases[] = {
	{ "hardly any work", 0, { .slice.worked_us = 100 }, READERS, 0,
		{ SLICE_CONTINUE, 150, 1 } },
	{ "a pause in proportion", 0, { WORKED }, 0, READERS, { SLICE_PAUSE, 1500, 1 } },
	{ "far behind", 0, { WORKED, .behind = 900 }, 0, READERS, { SLICE_PAUSE, 150, 32 } },
	{ "a full disk", 1, { WORKED, LARGE, .is_disk_full = true }, READERS, 0,
		{ SLICE_PAUSE, 0, 32 } },
	{ "spread out", 0, { WORKED, .period_us = 9000, .elapsed_us = 1000 }, 0, LOW | READERS,
		{ SLICE_PAUSE, 8000, 1 } },
	{ "but not with little space", 0, { WORKED, .period_us = 9000 }, LOW, LOW | READERS,
		{ SLICE_PAUSE, 1500, 1 } },
	{ "a share of a slow volume", 1, { WORKED, LARGE, .behind = 900 }, DOUBLE,
		LOW | DOUBLE | READERS, { SLICE_PAUSE, 20000, 1 } },
	{ "but not without space", 1, { WORKED, LARGE }, 0, LOW | DOUBLE | READERS,
		{ SLICE_PAUSE, 1500, 1 } },
	{ "nor if writes stall", 1, { WORKED, LARGE, .is_urgent = true }, DOUBLE, READERS,
		{ SLICE_PAUSE, 1500, 1 } },
	{ "a backup reads", 0, { WORKED }, READERS, READERS, { SLICE_SERVE_READERS, 1500, 1 } },
	{ "but only within a flush", NO_FLUSH, { WORKED }, READERS, 0, { SLICE_PAUSE, 1500, 1 } },
	{ "a backup waits", 1, { WORKED, .may_postpone = true, .is_next_awaited = true }, GROW,
		GROW, { SLICE_POSTPONE, 0, 0 } },
	{ "but the WAL is full", 1, { WORKED, .may_postpone = true, .is_next_awaited = true }, 0,
		GROW | READERS, { SLICE_PAUSE, 1500, 1 } },
	{ "a stop begins", 1, { WORKED, LARGE, .is_stopping = true }, 0, 0,
		{ SLICE_PAUSE, 0, 32 } },
	{ "and is overdue", 1, { WORKED, LARGE, .is_stopping = true, .stopping_ms = 60000 }, 0, 0,
		{ SLICE_ABANDON, 0, 0 } },
	{ "but may serve reads alone", 1,
		{ WORKED, LARGE, .is_stopping = true, .stopping_ms = 60000,
			.may_serve_alone = true },
		0, 0, { SLICE_PAUSE, 0, 32 } },
	{ "but has staged rows", 1,
		{ WORKED, LARGE, .is_stopping = true, .stopping_ms = 60000, .is_staged = true }, 0,
		0, { SLICE_PAUSE, 0, 32 } },
};

static bool answer(void *arg, enum slice_question question)
{
	struct slice_case *c = arg;
	c->asked |= 1u << question;
	return c->yes >> question & 1;
}

TEST(test_what_follows_a_slice, .to = countof(slice_cases))
{
	struct slice_case c = slice_cases[_i];
	struct flush_pacer learnt = { .speed = c.speed };
	c.asked = 0;
	c.facts.ask = answer;
	c.facts.arg = &c;
	struct slice_plan plan = pace_plan_slice(c.speed != NO_FLUSH ? &learnt : NULL, &c.facts);
	ck_assert_msg(plan.action == c.plan.action && plan.pause_us == c.plan.pause_us &&
			      plan.slices == c.plan.slices && c.asked == slice_cases[_i].asked,
		"%s: action %d, %lld us, %u slices, questions %#x", c.name, plan.action,
		(long long)plan.pause_us, plan.slices, c.asked);
}
