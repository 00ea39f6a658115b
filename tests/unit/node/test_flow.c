/* Flow control: when to flush, when to throttle writes, and when a disk counts as full. */
#include "tests/unit/unit.h"

#include "daemon/base/limits.h"
#include "daemon/core/node/node_flow.h"

#define MIB (UINT64_C(1) << 20)

static const struct flow_limits limits = { .pending_bytes = 8 * MIB,
	.pending_rows = 1000,
	.pending_log_bytes = 64 * MIB,
	.segment_bytes = 4 * MIB,
	.interval_ms = 1000 };
static const struct flow_dirty clean = { 0 };
static const struct flow_dirty one_row = { .any = true, .rows = 1, .bytes = 100, .changes = 1 };

static struct flow flow;
static bool checkpoint; /* as of the last flush */

static void begin(void) { flow_init(&flow, &limits); }

static bool flushes(const struct flow_dirty *dirty, int64_t now_ms)
{
	flow_look(&flow, dirty, now_ms);
	return flow_cut(&flow, dirty, false, now_ms, &checkpoint);
}

static struct flow_verdict judge(
	const struct flow_dirty *dirty, uint64_t bytes_in_flight, int64_t now_ms)
{
	return flow_judge(
		&flow, dirty, &(struct node_status){ .bytes_in_flight = bytes_in_flight }, now_ms);
}

static struct flow_verdict with_changes(uint64_t changes, int64_t now_ms)
{
	struct flow_dirty dirty = one_row;
	dirty.changes = changes;
	return judge(&dirty, 0, now_ms);
}

TEST_CASE("flow", .setup = begin);

TEST(test_the_interval_starts_with_the_first_change)
{
	ck_assert(!flushes(&clean, 100));
	ck_assert_int_eq(flow_wake_at_ms(&flow, 100), INT64_MAX);
	ck_assert(!flushes(&one_row, 5000));
	ck_assert(!flushes(&one_row, 5999));
	ck_assert_int_eq(flow_wake_at_ms(&flow, 5999), 6000);
	ck_assert(flushes(&one_row, 6000));
	ck_assert(!checkpoint);
	ck_assert(!flushes(&one_row, 6001));
	ck_assert_int_eq(flow_wake_at_ms(&flow, 6001), 7001);
}

TEST(test_a_shutdown_or_a_waiting_member_flushes_at_once)
{
	ck_assert(!flow_cut(&flow, &clean, true, 1, &checkpoint));
	ck_assert(flow_cut(&flow, &one_row, true, 1, &checkpoint));
	flow_wanted(&flow);
	ck_assert(flushes(&one_row, 2));

	/* With nothing to flush, a deadline in the past would make the core spin. */
	flow_wanted(&flow);
	ck_assert(!flushes(&clean, 3));
	ck_assert_int_eq(flow_wake_at_ms(&flow, 3), INT64_MAX);
}

TEST(test_no_timer_runs_while_a_flush_is_in_flight)
{
	flow_write_begins(&flow, 1, 0);
	flow_look(&flow, &one_row, 10);
	ck_assert_int_eq(flow_wake_at_ms(&flow, 5000), INT64_MAX);
	flow_write_ends(&flow, false, 0, 5000);
	ck_assert_int_eq(flow_wake_at_ms(&flow, 5000), 1010);
}

TEST(test_many_rows_or_changes_flush_early)
{
	ck_assert(!flushes(&(struct flow_dirty){ .any = true, .rows = 249, .changes = 499 }, 0));
	ck_assert(flushes(&(struct flow_dirty){ .any = true, .rows = 250, .changes = 250 }, 0));
	ck_assert(flushes(&(struct flow_dirty){ .any = true, .rows = 1, .changes = 500 }, 0));

	/* A large state file raises the limit on changes. */
	struct flow_dirty dirty = {
		.any = true, .rows = 1, .changes = 4999, .stored_nodes = 10000
	};
	ck_assert(!flushes(&dirty, 0));
	dirty.changes++;
	ck_assert(flushes(&dirty, 0));
}

TEST(test_small_new_znodes_flush_sooner_than_other_rows)
{
	uint64_t rows = LIMIT_FOLD_ROWS / 4;
	struct flow_dirty dirty = { .any = true, .rows = rows, .bytes = rows * 100 };
	flow.limits.pending_rows = LIMIT_PENDING_ROWS;
	ck_assert(!flushes(&dirty, 0));
	dirty.new_nodes = rows;
	ck_assert(flushes(&dirty, 0));
	dirty.bytes = rows * 1024;
	ck_assert(!flushes(&dirty, 0));
}

/* What 500 random writes a second have changed in a large file by that time. */
static struct flow_dirty scattered(int64_t now_ms)
{
	uint64_t rows = 1 + (uint64_t)now_ms / 2;
	return (struct flow_dirty){ .any = true,
		.rows = rows,
		.bytes = rows * 200,
		.changes = rows,
		.stored_nodes = 1000000,
		.stored_bytes = 128 * MIB };
}

/* When those are first flushed, if the writes end at that time. */
static int64_t scattered_flush_ms(bool may_defer, int64_t end_ms)
{
	begin();
	flow.limits.pending_rows = LIMIT_PENDING_ROWS;
	flow.limits.may_defer = may_defer;
	for (int64_t now_ms = 0;; now_ms += 100) {
		struct flow_dirty dirty = scattered(now_ms < end_ms ? now_ms : end_ms);
		if (flushes(&dirty, now_ms))
			return now_ms;
	}
}

TEST(test_scattered_rows_wait_while_writes_go_on_unless_the_interval_is_set)
{
	ck_assert_int_gt(scattered_flush_ms(true, INT64_MAX), 60000);
	ck_assert_int_eq(scattered_flush_ms(true, 10000), 11000);
	ck_assert_int_eq(scattered_flush_ms(false, INT64_MAX), 1000);
}

TEST(test_a_waiting_member_ends_the_deferral)
{
	struct flow_dirty first = scattered(0), later = scattered(2000);
	flow.limits.pending_rows = LIMIT_PENDING_ROWS;
	flow.limits.may_defer = true;
	ck_assert(!flushes(&first, 0) && !flushes(&later, 2000));
	flow_wanted(&flow);
	later.changes++;
	ck_assert(flushes(&later, 2001));
	flow_write_begins(&flow, later.changes, 2001);
	ck_assert_int_eq(judge(&one_row, 0, 2002).slice_period_us, 0);
}

TEST(test_a_flush_is_spread_out_beside_writes_until_somebody_waits)
{
	flow_write_begins(&flow, 500, scattered_flush_ms(false, INT64_MAX));
	ck_assert_int_eq(judge(&clean, 0, 1001).slice_period_us, 0);
	flow_look(&flow, &one_row, 1002);
	ck_assert_int_gt(judge(&one_row, 0, 1002).slice_period_us, 0);
	ck_assert_int_eq(flow_wake_at_ms(&flow, 1002), 2002);
	ck_assert_int_eq(judge(&one_row, 0, 2002).slice_period_us, 0);
	flow_end_spreading(&flow);
	ck_assert_int_eq(judge(&one_row, 0, 1003).slice_period_us, 0);
}

TEST(test_an_awaited_flush_has_no_pauses_and_the_next_one_has)
{
	flow_write_begins(&flow, 100, scattered_flush_ms(false, INT64_MAX));
	flow_look(&flow, &one_row, 1002);
	flow_hurry(&flow);
	struct flow_verdict v = judge(&one_row, 0, 1002);
	ck_assert(v.slice_period_us == 0 && flow_rest(5000, v.behind).rest_us == 0);
	flow_write_ends(&flow, true, 0, 1003);
	flow_write_begins(&flow, 1, 1004);
	ck_assert_int_gt(flow_rest(5000, judge(&one_row, 0, 1004).behind).rest_us, 0);
}

TEST(test_no_more_is_deferred_than_a_cloud_volume_writes_in_three_seconds)
{
	flow.limits.pending_rows = LIMIT_PENDING_ROWS;
	flow.limits.may_defer = true;
	struct flow_dirty dirty;
	int64_t now_ms = 0;
	do {
		dirty = scattered(now_ms += 100);
		dirty.stored_bytes = 256 * MIB; /* most rows take a request each */
	} while (!flushes(&dirty, now_ms));
	ck_assert(dirty.rows > 9000 && dirty.rows < 12000);
}

TEST(test_a_flush_speeds_up_when_it_holds_up_the_next)
{
	struct flow_dirty few = scattered(1000), many = scattered(30000);
	few.stored_bytes = many.stored_bytes = 1024 * MIB;
	flow.limits.pending_rows = LIMIT_PENDING_ROWS;
	flow.limits.may_defer = true;
	flow_write_begins(&flow, 500, 0);
	flow_look(&flow, &one_row, 0);
	ck_assert_uint_eq(flow_rest(5000, judge(&many, 0, 999).behind).slices, 1);
	flow_look(&flow, &few, 1000);
	ck_assert_uint_gt(flow_rest(5000, judge(&few, 0, 1000).behind).slices, 1);
	ck_assert_uint_eq(judge(&many, 0, 1000).behind, BEHIND_FULL);
	ck_assert(!judge(&many, 0, 1000).nears_limits); /* so it still waits for the history */
}

TEST(test_low_space_ends_the_deferral_at_once)
{
	struct flow_dirty first = scattered(0), later = scattered(2000);
	flow.limits.pending_rows = LIMIT_PENDING_ROWS;
	flow.limits.may_defer = true;
	ck_assert(!flushes(&first, 0) && !flushes(&later, 2000));
	flow.limits.may_defer = false;
	ck_assert(flushes(&later, 2001));
}

TEST(test_one_hot_row_cannot_grow_the_log)
{
	flow_logged(&flow, 8 * MIB - 1);
	ck_assert(!flushes(&one_row, 0));
	flow_logged(&flow, 1);
	ck_assert(flushes(&one_row, 0));
	ck_assert(checkpoint);
	ck_assert(!flushes(&one_row, 0));

	/* With a low limit, a checkpoint is due long before writes are throttled. */
	flow.limits.pending_log_bytes = 4 * MIB;
	flow_logged(&flow, MIB);
	ck_assert(flushes(&one_row, 0));
	ck_assert(checkpoint);
}

TEST(test_small_flushes_add_up_to_a_checkpoint)
{
	for (int i = 1; i <= 16; i++) {
		flow_logged(&flow, MIB);
		ck_assert(flow_cut(&flow, &one_row, true, 0, &checkpoint));
		ck_assert_int_eq(checkpoint, i % 8 == 0);
	}
}

TEST(test_unapplied_entries_stall_writes)
{
	ck_assert(!judge(&clean, 8 * MIB, 0).hold);
	struct flow_verdict v = judge(&clean, 8 * MIB + 1, 0);
	ck_assert(v.hold && v.for_entries && v.news);
	ck_assert(!judge(&clean, 9 * MIB, 1).news);
	ck_assert_int_eq(flow_wake_at_ms(&flow, 1), 1 + BRAKE_STEP_MS);
	ck_assert(!judge(&clean, 0, 2).hold);
	ck_assert_int_eq(flow_wake_at_ms(&flow, 2), INT64_MAX);
	ck_assert(judge(&clean, 9 * MIB, 3).news);
}

/* Would catch: followers' floods keep the leader above its limit, and its own clients never write. */
TEST(test_other_members_entries_leave_a_share_for_this_ones)
{
	struct node_status st = {
		.member_count = 4, .bytes_in_flight = 100 * MIB, .foreign_bytes = 98 * MIB
	};
	ck_assert(!flow_judge(&flow, &clean, &st, 0).hold);
	st.foreign_bytes--;
	struct flow_verdict v = flow_judge(&flow, &clean, &st, 0);
	ck_assert(v.hold && !v.stop);
	st.foreign_bytes = 0;
	ck_assert(flow_judge(&flow, &clean, &st, 0).stop);
}

TEST(test_quiet_clients_stop_only_at_the_state_files_limit)
{
	flow_write_begins(&flow, 1, 0);
	flow_write_ends(&flow, false, 0, 1000);
	struct flow_verdict v = with_changes(999, 1000);
	ck_assert(v.hold && !v.stop);
	ck_assert(with_changes(1000, 1000).stop);
}

TEST(test_every_change_that_a_restart_would_replay_counts)
{
	struct flow_dirty dirty = { .any = true, .changes = 300, .recovered_changes = 300 };
	flow_write_begins(&flow, 400, 0);
	struct flow_verdict v = judge(&dirty, 0, 0);
	ck_assert(v.hold && !v.for_entries);
	ck_assert_uint_eq(v.changes, 1000);
	flow_write_ends(&flow, false, 0, 10);
	v = judge(&dirty, 0, 10);
	ck_assert(!v.hold);
	ck_assert_uint_eq(v.changes, 600);
}

TEST(test_a_backlog_beyond_the_memory_budget_stalls_writes)
{
	flow.limits.budget.work_bytes = 2 * MIB;
	flow_logged(&flow, 3 * MIB);
	ck_assert(!judge(&one_row, 0, 0).hold); /* no flush is under way that would end it */
	flow_write_begins(&flow, 1, 0);
	struct flow_verdict v = judge(&one_row, 0, 0);
	ck_assert(v.hold && v.backlogged);
	flow_write_ends(&flow, true, 3 * MIB, 1);
	ck_assert(!judge(&one_row, 0, 1).hold);

	struct node_status follower = { .memory.leader_backlogged = true };
	v = flow_judge(&flow, &clean, &follower, 2);
	ck_assert(v.hold && !v.backlogged);
}

TEST(test_a_stall_names_what_entries_wait_for)
{
	struct node_status st = { .role = NODE_ALONE, .last_index = 9, .committed = 5 };
	ck_assert_str_eq(flow_entries_wait_for(&st), "the log to be synced to disk");
	st.role = NODE_LEADER;
	ck_assert_str_eq(flow_entries_wait_for(&st), "a quorum to acknowledge them");
	st.committed = 9;
	ck_assert_str_eq(flow_entries_wait_for(&st), "this server to apply them");
	st.role = NODE_LOOKING;
	st.unanswered = 1;
	ck_assert_str_eq(flow_entries_wait_for(&st), "a leader to be elected");
}

TEST(test_only_a_checkpoint_frees_log)
{
	flow_logged(&flow, 64 * MIB);
	flow_write_begins(&flow, 1, 0);
	flow_write_ends(&flow, false, 60 * MIB, 0);
	ck_assert(with_changes(1, 0).hold);

	/* With nothing to flush no checkpoint would come, and the stall would never end. */
	ck_assert(!judge(&clean, 0, 0).hold);

	flow_write_begins(&flow, 1, 0);
	flow_write_ends(&flow, true, 60 * MIB, 0);
	struct flow_verdict v = with_changes(1, 0);
	ck_assert(!v.hold);
	ck_assert_uint_eq(v.log_bytes, 4 * MIB);
}

TEST(test_throttling_is_gradual_and_reported_once)
{
	flow_write_begins(&flow, 1, 0);
	flow_write_ends(&flow, false, 0, 1000);
	ck_assert(!with_changes(750, 1000).hold);

	/* A fifth of the remaining capacity costs a fifth of the last transaction's time. */
	ck_assert(with_changes(800, 1000).news);
	ck_assert(with_changes(800, 1190).hold);
	ck_assert(!with_changes(800, 1200).hold);
	struct flow_verdict v = with_changes(900, 1200);
	ck_assert(v.hold && !v.news);

	ck_assert(!with_changes(499, 1300).hold);
	ck_assert(with_changes(1000, 1300).news);
}

TEST(test_the_store_speeds_up_with_the_backlog)
{
	flow_write_begins(&flow, 250, 0);
	ck_assert_uint_eq(with_changes(0, 0).behind, 0);
	ck_assert_uint_eq(with_changes(250, 0).behind, BEHIND_FULL / 2);
	ck_assert_uint_eq(with_changes(500, 0).behind, BEHIND_FULL);

	ck_assert_uint_eq(flow_rest(2000, 0).rest_us, 3000);
	ck_assert_uint_eq(flow_rest(2000, 0).slices, 1);
	ck_assert_uint_eq(flow_rest(2000, BEHIND_FULL / 2).rest_us, 1500);
	ck_assert_uint_eq(flow_rest(2000, BEHIND_FULL).rest_us, 0);
	ck_assert_uint_eq(flow_rest(2000, BEHIND_FULL).slices, HURRIED_SLICES);
	ck_assert_uint_eq(flow_rest(60000000, 0).rest_us, 10000);
	ck_assert(flow_rest(2000, 0).due && !flow_rest(100, 0).due);
}

TEST(test_the_reserve_covers_accepted_writes)
{
	struct flow_limits configured = limits;
	configured.reserve_bytes = 100 * MIB;
	ck_assert_uint_eq(flow_least_free(&limits, 0, 0), 9 * MIB);
	/* Dirty rows are written twice: to the WAL, and from there to the file. */
	ck_assert_uint_eq(flow_least_free(&configured, 10 * MIB, 3 * MIB), 123 * MIB);
}

TEST(test_a_full_disk_does_not_flap)
{
	ck_assert(flow_room_short(799, 0, 800, false));
	ck_assert(!flow_room_short(800, 0, 800, false));
	ck_assert(flow_room_short(899, 0, 800, true));
	ck_assert(!flow_room_short(900, 0, 800, true));

	/* Free pages of the state file count for up to half of the reserve. */
	ck_assert(!flow_room_short(400, 400, 800, false));
	ck_assert(flow_room_short(400, 399, 800, false));
	ck_assert(flow_room_short(399, 100000, 800, false));

	/* UINT64_MAX stands for a filesystem that does not say. */
	ck_assert(!flow_room_short(UINT64_MAX, 1, 800, true));
}

TEST(test_free_space_is_checked_after_each_mebibyte)
{
	flow.limits.reserve_bytes = 4 * MIB; /* or sooner, if that is much of the reserve */
	flow_logged(&flow, MIB / 4);
	ck_assert(flow_room_due(&flow));

	flow.limits.reserve_bytes = 144 * MIB;
	flow_logged(&flow, MIB);
	ck_assert(!flow_room_due(&flow));
	flow_logged(&flow, 1);
	ck_assert(flow_room_due(&flow));
	ck_assert(!flow_room_due(&flow));
}

TEST(test_read_only_service_needs_sound_data_and_the_setting)
{
	struct node_status st = { 0 };
	ck_assert_int_eq(flow_serving(&st, false), SRV_ALL);
	st.not_serving = "no leader";
	ck_assert_int_eq(flow_serving(&st, true), SRV_NOBODY);
	st.may_read = true;
	ck_assert_int_eq(flow_serving(&st, true), SRV_READERS);
	ck_assert_int_eq(flow_serving(&st, false), SRV_NOBODY);
}
