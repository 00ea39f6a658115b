/* Large entries between two raft members: sent once, by reference, and without an election however long they take. */
#include "daemon/core/raft/raft.h"
#include "schema/runtime/rt_mem.h"
#include "tests/unit/unit.h"

#define LARGE_BYTES (64u << 20)
#define ELECTION_MS 500
#define STEP_MS 10

static struct raft *rafts[2];
static uint32_t leader, follower; /* places in `rafts`, and server ids */
static int64_t now_ms;
static uint8_t *payload;
static struct raft_chunk chunk;
static uint32_t large_sent;

static enum { OPEN, ARRIVING, LOST } link_state; /* from the leader to the follower */

static void keep(struct raft_chunk *c) {}

static struct raft_status status(uint32_t id)
{
	struct raft_status st;
	raft_status(rafts[id], &st);
	return st;
}

static void deliver(uint32_t from, const struct raft_message *m)
{
	struct rt_buf whole;
	large_sent += m->tail.len > 0;
	ck_assert_uint_lt(m->bytes.len, 1000);
	if (from == leader && link_state != OPEN)
		return;
	rt_buf_init(&whole, UINT32_MAX);
	rt_buf_slice(&whole, m->bytes);
	rt_buf_slice(&whole, m->tail);
	raft_tick(rafts[m->to], now_ms, 0);
	raft_receive(rafts[m->to], rt_slice_of(whole.p, whole.len));
	rt_buf_done(&whole);
}

static void turn(uint32_t id)
{
	struct raft_effects fx;
	raft_tick(rafts[id], now_ms, 0);
	if (id == follower && link_state == ARRIVING)
		raft_receiving(rafts[id], leader);
	raft_effects(rafts[id], &fx);
	for (uint32_t i = 0; i < fx.message_count; i++)
		deliver(id, &fx.messages[i]);
	raft_tick(rafts[id], now_ms, 0);
	if (fx.write != 0)
		raft_durable(rafts[id], fx.write);
}

static void run(int64_t for_ms)
{
	for (int64_t end_ms = now_ms + for_ms; now_ms < end_ms; now_ms += STEP_MS) {
		turn(0);
		turn(1);
	}
}

static void begin(void)
{
	const struct raft_member both[] = { { .id = 0, .votes = RAFT_VOTER },
		{ .id = 1, .votes = RAFT_VOTER } };
	struct rt_buf members;
	rt_buf_init(&members, 4096);
	raft_members_encode(&members, both, 2, false);
	now_ms = 1000;
	link_state = OPEN;
	large_sent = 0;
	for (uint32_t id = 0; id < 2; id++) {
		struct raft_config config = { .server_id = id,
			.seed = id + 1,
			.heartbeat_ms = 100,
			.election_ms = ELECTION_MS,
			.append_bytes = 256 << 10,
			.large_bytes = 2 << 20,
			.window_bytes = 4 << 20 };
		rafts[id] = raft_new(&config,
			&(struct raft_recovered){ .members = rt_slice_of(members.p, members.len) });
		raft_start(rafts[id], now_ms, 0);
	}
	rt_buf_done(&members);
	run(3000);
	leader = status(1).role == RAFT_LEADER;
	follower = 1 - leader;
	ck_assert(raft_accepts(rafts[leader]));
	payload = rt_calloc(1, LARGE_BYTES);
	chunk = (struct raft_chunk){ .refs = 1, .release = keep };
}

static void end(void)
{
	raft_free(rafts[0]);
	raft_free(rafts[1]);
	ck_assert_uint_eq(chunk.refs, 1);
	rt_free(payload);
}

static uint64_t propose(void)
{
	return raft_propose(rafts[leader], rt_slice_of(payload, LARGE_BYTES), &chunk,
		(struct feed_origin){ .shard = FEED_NO_SHARD });
}

TEST_CASE("large entries", .setup = begin, .teardown = end);

TEST(test_probes_leave_it_out)
{
	link_state = LOST;
	raft_disconnected(rafts[leader], follower);
	uint64_t index = propose();
	run(400);
	ck_assert_uint_eq(large_sent, 0);
	link_state = OPEN;
	run(400);
	ck_assert_uint_eq(large_sent, 1);
	ck_assert_uint_eq(raft_committed(rafts[follower]), index);
	ck_assert_uint_eq(raft_entry_at(rafts[follower], index)->payload.len, LARGE_BYTES);
}

TEST(test_an_entry_that_fills_a_message_is_not_copied)
{
	static const uint32_t sizes[] = { 100, 256 << 10, 900000, 100 };
	uint64_t indexes[4];
	raft_tick(rafts[leader], now_ms, 0);
	for (size_t i = 0; i < 4; i++) {
		payload[i] = (uint8_t)(i + 1);
		indexes[i] = raft_propose(rafts[leader], rt_slice_of(payload + i, sizes[i]), &chunk,
			(struct feed_origin){ .shard = FEED_NO_SHARD });
	}
	run(100);
	ck_assert_uint_eq(large_sent, 2);
	for (size_t i = 0; i < 4; i++)
		ck_assert(rt_slice_eq(raft_entry_at(rafts[follower], indexes[i])->payload,
			rt_slice_of(payload + i, sizes[i])));
}

TEST(test_a_message_that_is_arriving_counts_as_contact)
{
	link_state = ARRIVING;
	run(10000);
	ck_assert_int_eq(status(leader).role, RAFT_LEADER);
	ck_assert(status(follower).has_leader);
	link_state = LOST;
	run(2000);
	ck_assert_int_ne(status(leader).role, RAFT_LEADER);
	ck_assert(!status(follower).has_leader);
}

TEST(test_the_leader_has_time_to_apply_it)
{
	uint64_t index = propose();
	run(100);
	raft_applied(rafts[follower], index);
	for (int64_t end_ms = now_ms + 2000; now_ms < end_ms; now_ms += STEP_MS)
		turn(follower);
	ck_assert(status(follower).has_leader);
	raft_applied(rafts[leader], index);
	run(10000);
	ck_assert_int_eq(status(leader).role, RAFT_LEADER);
	ck_assert_int_eq(status(leader).election_ms, ELECTION_MS);
	ck_assert_int_eq(status(follower).election_ms, ELECTION_MS);
}

/* One of the two takes two seconds, and the other four. */
TEST(test_both_have_time_for_an_entry_with_many_changes, .to = 2)
{
	uint32_t quick = _i == 0 ? leader : follower;
	for (uint32_t id = 0; id < 2; id++)
		raft_applied(rafts[id], raft_committed(rafts[id]));
	now_ms += 2000;
	raft_applied_many(rafts[quick], now_ms);
	for (int64_t end_ms = now_ms + 2000; now_ms < end_ms; now_ms += STEP_MS)
		raft_tick(rafts[quick], now_ms, 0);
	raft_applied_many(rafts[1 - quick], now_ms);
	for (int64_t end_ms = now_ms + 20000; now_ms < end_ms; run(STEP_MS))
		ck_assert(status(leader).role == RAFT_LEADER && status(follower).has_leader);
	ck_assert_int_eq(status(leader).election_ms, ELECTION_MS);
	ck_assert_int_eq(status(follower).election_ms, ELECTION_MS);
}

TEST(test_many_changes_in_a_short_time_leave_the_timeout_alone)
{
	raft_applied_many(rafts[follower], now_ms + 50);
	ck_assert_int_eq(status(follower).election_ms, ELECTION_MS);
}

/* Its disk writes a MiB in a step, as the follower's might, but has that many MiB waiting. */
TEST(test_a_long_backlog_does_not_make_the_disk_look_slow, .to = 2)
{
	static const uint64_t backlogs_mib[] = { 4, 64 };
	struct raft *r = rafts[leader];
	for (uint64_t i = 0; i < 8 * backlogs_mib[_i]; i++) {
		struct raft_effects fx;
		raft_tick(r, now_ms, 0);
		raft_receiving(r, follower);
		raft_propose(r, rt_slice_of(payload, 1U << 20), &chunk,
			(struct feed_origin){ .shard = FEED_NO_SHARD });
		raft_effects(r, &fx);
		now_ms += STEP_MS;
		raft_tick(r, now_ms, 0);
		raft_receiving(r, follower);
		if (i + 1 >= backlogs_mib[_i])
			raft_durable(r, fx.write + 1 - backlogs_mib[_i]);
	}
	ck_assert_int_eq(status(leader).role, RAFT_LEADER);
	ck_assert_int_eq(status(leader).sync_ms, 4 * STEP_MS);
}
