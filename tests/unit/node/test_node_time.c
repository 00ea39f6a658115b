/* Elapsed time: what a node makes of a wall clock that jumps, and what the state makes of the timestamps. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "tests/lib/c/make.h"
#include "tests/lib/c/one_node.h"

#define HOUR_MS INT64_C(3600000)
#define YEAR_MS (HOUR_MS * 24 * 365)
#define CHECK_MS 100

static int64_t session_id;
static uint64_t number;

static void restart_with(struct state *state, uint32_t level_max)
{
	node_free(n);
	n = node_new(&(struct node_config){ .server_id = 2,
			     .tick_ms = TICK,
			     .level_max = level_max,
			     .entry_flags = DISK_ENTRY_FLAG_TTL,
			     .expire_every_ms = CHECK_MS,
			     .expire_per_minute = 1000,
			     .never_used_ms = 2000 },
		state);
	start((uint64_t)state_zxid(state));
	commit();
}

static void open_entry(struct rt_buf *b, int32_t timeout_ms, bool numbered)
{
	rt_buf_init(b, 4096);
	make_open(b, 0,
		&(struct disk_entry_session_open){
			.timeout_ms = timeout_ms, .has_numbered = numbered, .numbered = numbered });
}

static void create_entry(struct rt_buf *b, const char *path, int64_t ttl_ms)
{
	struct rt_buf body;
	rt_buf_init(&body, 4096);
	rt_buf_init(b, 4096);
	if (ttl_ms > 0)
		MAKE(&body, wire_create_ttl_request,
			{ rt_slice_str(path), { 0 }, make_open_acl(),
				WIRE_CREATE_MODE_PERSISTENT_WITH_TTL, ttl_ms });
	else
		MAKE(&body, wire_create_request,
			{ rt_slice_str(path), { 0 }, make_open_acl(), WIRE_CREATE_MODE_CONTAINER });
	make_request(b, 0,
		&(struct disk_entry_request){ .session_id = session_id,
			.generation = 1,
			.number = ++number,
			.op = ttl_ms > 0 ? WIRE_OP_CREATE_TTL : WIRE_OP_CREATE_CONTAINER },
		make_slice(&body));
	rt_buf_done(&body);
}

/* ---- through a node ---- */

static void submit(struct rt_buf *b)
{
	propose(0, b);
	commit();
	rt_buf_done(b);
}

static void begin_node(void)
{
	struct rt_buf b;
	begin();
	restart_with(state_new(5), 0);
	open_entry(&b, INT32_MAX, false);
	submit(&b);
	session_id = fb.results[0].v[0].session.id;
	number = 0;
}

/* ttl_ms 0: a container. Returns its ctime. */
static int64_t create(const char *path, int64_t ttl_ms)
{
	struct rt_buf b;
	create_entry(&b, path, ttl_ms);
	submit(&b);
	ck_assert_int_eq(fb.results[0].v[0].err, 0);
	return fb.results[0].v[0].stat.ctime_ms;
}

static bool exists(const char *path) { return state_find(node_state(n), rt_slice_str(path)); }

static void pass(int64_t ms)
{
	for (; ms > 0; ms -= 10) {
		now_ms += 10;
		step((struct node_event){ .kind = NODE_TICK });
		commit();
	}
}

static const int64_t jumps_ms[] = { YEAR_MS, -YEAR_MS, 1500, -1500 };

TEST_CASE("node", .setup = begin_node, .teardown = end);

TEST(test_nodes_expire_on_time_whatever_the_wall_clock_does, .to = countof(jumps_ms))
{
	create("/ttl", 2000);
	create("/unused", 0);
	pass(1000);
	wall_ms += jumps_ms[_i];
	pass(990);
	ck_assert(exists("/ttl") && exists("/unused"));
	pass(2 * CHECK_MS);
	ck_assert(!exists("/ttl") && !exists("/unused"));
}

TEST(test_stats_take_the_corrected_clock, .to = countof(jumps_ms))
{
	wall_ms += jumps_ms[_i];
	ck_assert_int_eq(create("/wrong", 500), wall_ms);
	wall_ms -= jumps_ms[_i];
	ck_assert_int_eq(create("/right", 500), wall_ms);
	pass(490);
	ck_assert(exists("/wrong") && exists("/right"));
	pass(2 * CHECK_MS);
	ck_assert(!exists("/wrong") && !exists("/right"));
}

TEST(test_frozen_wall_clock_neither_stops_expiry_nor_floods_the_log)
{
	create("/ttl", 5000);
	uint64_t before = node_applied_index(n);
	for (int ms = 10; ms <= 5000 + 2 * CHECK_MS; ms += 10) {
		wall_ms -= 10;
		pass(10);
		ck_assert(ms >= 5000 || exists("/ttl"));
	}
	ck_assert(!exists("/ttl"));
	ck_assert_uint_lt(node_applied_index(n), before + 20);
}

TEST(test_idle_leader_records_time_only_while_nodes_wait)
{
	uint64_t before = node_applied_index(n);
	pass(25000);
	ck_assert_uint_eq(node_applied_index(n), before);
	create("/ttl", HOUR_MS);
	pass(25000);
	ck_assert_uint_eq(node_applied_index(n), before + 1 + 2);
}

/* ---- the state alone ---- */

static struct state *state;

static void begin_state(void)
{
	feed_init(&fb);
	state = state_new(5);
	number = 0;
}

static void end_state(void)
{
	feed_done(&fb);
	state_free(state);
}

/* Applies the entry with that header, and frees it. */
static void apply(struct rt_buf *b, uint8_t level, bool step, int64_t time_ms)
{
	struct disk_entry_header h = { .kind = b->p[0],
		.level = level,
		.flags = DISK_ENTRY_FLAG_TTL | (step ? DISK_ENTRY_FLAG_CLOCK_STEP : 0),
		.time_ms = time_ms };
	struct rt_writer w = rt_writer_of(b->p, b->len);
	disk_entry_header_encode(&w, &h);
	struct state_entry e = { state_zxid(state) + 1, make_slice(b), { .shard = FEED_NO_SHARD } };
	feed_clear(&fb);
	ck_assert_int_eq(state_apply(state, &e, &fb), 0);
	state_seal(state, &fb);
	rt_buf_done(b);
}

static void apply_noop(uint8_t level, bool step, int64_t time_ms)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	make_noop(&b, 0);
	apply(&b, level, step, time_ms);
}

static void apply_open(uint8_t level, int64_t time_ms)
{
	struct rt_buf b;
	open_entry(&b, 4000, true);
	apply(&b, level, false, time_ms);
	session_id = state_zxid(state);
}

static void apply_create(uint8_t level, int64_t time_ms, int64_t ttl_ms)
{
	struct rt_buf b;
	create_entry(&b, "/ttl", ttl_ms);
	apply(&b, level, false, time_ms);
}

static bool is_due(int64_t time_ms)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	bool due = state_next_due(state, time_ms, 0, &path) != 0;
	rt_buf_done(&path);
	return due;
}

static bool keeps_results(void)
{
	struct state_counts counts;
	state_counts(state, &counts);
	return counts.ended > 0;
}

static void apply_expiry(uint8_t level, int64_t time_ms)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	make_expire(&b, 0, session_id, 1);
	apply(&b, level, false, time_ms);
	ck_assert(keeps_results());
}

TEST_CASE("state", .setup = begin_state, .teardown = end_state);

TEST(test_future_timestamps_of_the_old_level_count_from_the_upgrade)
{
	apply_open(2, 2 * YEAR_MS);
	apply_create(2, 2 * YEAR_MS, 5000);
	apply_expiry(2, 2 * YEAR_MS);
	ck_assert(!is_due(2 * YEAR_MS));
	apply_noop(3, true, YEAR_MS);
	ck_assert(!is_due(YEAR_MS + 4999));
	ck_assert(is_due(YEAR_MS + 5000));
	apply_noop(3, false, YEAR_MS + DISK_OLD_RESULTS_MS);
	ck_assert(keeps_results());
	apply_noop(3, false, YEAR_MS + DISK_OLD_RESULTS_MS + 1);
	ck_assert(!keeps_results());
}

TEST(test_correct_timestamps_of_the_old_level_keep_their_age)
{
	apply_open(2, YEAR_MS);
	apply_create(2, YEAR_MS, 5000);
	apply_noop(3, true, YEAR_MS + 3000);
	ck_assert(!is_due(YEAR_MS + 4999));
	ck_assert(is_due(YEAR_MS + 5000));
}

TEST(test_results_are_kept_for_a_timeout_of_elapsed_time, .to = countof(jumps_ms))
{
	int64_t after_ms = 2 * YEAR_MS + jumps_ms[_i];
	apply_noop(3, true, 2 * YEAR_MS);
	apply_open(3, 2 * YEAR_MS);
	apply_expiry(3, 2 * YEAR_MS);
	apply_noop(1, false, after_ms); /* a new leader's first entry */
	apply_noop(3, true, after_ms);
	apply_noop(3, false, after_ms + 4000);
	ck_assert(keeps_results());
	apply_noop(3, false, after_ms + 4001);
	ck_assert(!keeps_results());
}

TEST(test_merged_epochs_never_expire_a_node_early, .to = 2)
{
	const int64_t steps = 3 * (int64_t)DISK_CLOCK_EPOCHS, ttl_ms = 1000 * steps + 5000;
	int64_t time_ms = YEAR_MS;
	apply_noop(3, true, time_ms);
	apply_open(3, time_ms);
	apply_noop(3, true, time_ms += _i == 0 ? 7 : -7); /* the smallest step, so it is merged */
	apply_create(3, time_ms, ttl_ms);
	for (int64_t i = 0; i < steps; i++) {
		apply_noop(3, false, time_ms += 1000);
		apply_noop(3, true, time_ms += (i % 2 ? -1 : 1) * (HOUR_MS + i));
	}
	ck_assert(!is_due(time_ms + 4999));
	ck_assert(is_due(time_ms + 5000 + 1000 * steps));
}

TEST(test_nodes_outlast_the_wait_after_a_restore_until_clients_can_be_back)
{
	enum { WAIT_MS = 5000 };
	struct rt_buf b;
	feed_done(&fb);
	begin();
	apply_open(3, wall_ms);
	create_entry(&b, "/container", 0);
	apply(&b, 3, false, wall_ms);
	create_entry(&b, "/ttl", 1000);
	apply(&b, 3, false, wall_ms);
	feed_clear(&fb);
	state_leave_ensemble(state, state_zxid(state) + 1, wall_ms, &fb);
	state_begin_restore_wait(state, WAIT_MS);
	state_seal(state, &fb);
	restart_with(state, 0);
	state = state_new(5);
	pass(WAIT_MS + 2 * TICK);
	ck_assert(!state_in_restore_wait(node_state(n)));
	pass(WAIT_MS - 4 * TICK);
	ck_assert(exists("/container") && exists("/ttl"));
	pass(4 * TICK + 2 * CHECK_MS);
	ck_assert(!exists("/container") && !exists("/ttl"));
	node_free(n);
}

TEST(test_new_ensemble_ends_every_session)
{
	struct state_counts counts;
	for (int i = 0; i < 3; i++)
		apply_open(3, YEAR_MS);
	feed_clear(&fb);
	state_leave_ensemble(state, INT64_C(1) << 32, YEAR_MS, &fb);
	state_seal(state, &fb);
	state_check(state);
	state_counts(state, &counts);
	ck_assert_uint_eq(counts.sessions + counts.ended, 0);
}

static void apply_create_plain(const char *path, const char *data, int32_t mode)
{
	struct rt_buf body, b;
	rt_buf_init(&body, 4096);
	rt_buf_init(&b, 4096);
	MAKE(&body, wire_create_request,
		{ rt_slice_str(path), rt_slice_str(data), make_open_acl(), mode });
	make_request(&b, 0,
		&(struct disk_entry_request){ .session_id = session_id,
			.generation = 1,
			.number = ++number,
			.op = WIRE_OP_CREATE },
		make_slice(&body));
	rt_buf_done(&body);
	apply(&b, 3, false, YEAR_MS);
}

static bool batch_has_data(const char *data)
{
	for (uint32_t i = 0; i < fb.change_count; i++)
		if (fb.changes[i].kind == CHANGE_STAT &&
			rt_slice_eq(rt_blob_slice(fb.changes[i].node.data), rt_slice_str(data)))
			return true;
	return false;
}

TEST(test_new_ensemble_updates_quota_statistics)
{
	apply_open(3, YEAR_MS);
	apply_create_plain("/q", "", WIRE_CREATE_MODE_PERSISTENT);
	apply_create_plain("/zookeeper/quota/q", "", WIRE_CREATE_MODE_PERSISTENT);
	apply_create_plain("/zookeeper/quota/q/zookeeper_limits", "count=9,bytes=-1",
		WIRE_CREATE_MODE_PERSISTENT);
	apply_create_plain("/zookeeper/quota/q/zookeeper_stats", "", WIRE_CREATE_MODE_PERSISTENT);
	apply_create_plain("/q/lock", "", WIRE_CREATE_MODE_EPHEMERAL);
	ck_assert(batch_has_data("count=2,bytes=0"));
	feed_clear(&fb);
	state_leave_ensemble(state, INT64_C(1) << 32, YEAR_MS, &fb);
	state_seal(state, &fb);
	ck_assert(batch_has_data("count=1,bytes=0"));
}
