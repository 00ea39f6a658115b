/* One of three members on fast and slow links: its election timeout, and whom it asks before a session expires. */
#include "tests/unit/unit.h"

#include "schema/peer_gen.h"
#include "tests/lib/c/make.h"
#include "tests/lib/c/one_node.h"

#define SELF 2u

static const uint8_t ensemble_id[16] = { 9 };

/* Delivers a message from that member. */
#define RECEIVE(from, kind, term, record, ...)                                                     \
	do {                                                                                       \
		struct rt_buf message_;                                                            \
		begin_message(&message_, from, kind, term);                                        \
		MAKE(&message_, record, __VA_ARGS__);                                              \
		deliver(&message_, from);                                                          \
	} while (0)

static void begin_message(struct rt_buf *b, uint32_t from, uint8_t kind, uint64_t term)
{
	struct peer_header h = { .kind = kind, .from = from, .to = SELF, .term = term };
	memcpy(h.ensemble_id, ensemble_id, sizeof h.ensemble_id);
	rt_buf_init(b, 4096);
	MAKE(b, peer_header, h);
}

static void deliver(struct rt_buf *b, uint32_t from)
{
	step((struct node_event){ .kind = NODE_RECEIVED, .peer = from, .message = make_slice(b) });
	rt_buf_done(b);
}

static struct node_status status(void)
{
	struct node_status st;
	node_status(n, &st);
	return st;
}

static void tick(void) { step((struct node_event){ .kind = NODE_TICK }); }

static void join(void)
{
	struct raft_member three[] = { { 1, RAFT_VOTER, { 0 } }, { SELF, RAFT_VOTER, { 0 } },
		{ 3, RAFT_VOTER, { 0 } } };
	struct rt_buf members;
	rt_buf_init(&members, 4096);
	raft_members_encode(&members, three, 3, false);
	begin();
	node_free(n);
	n = node_new(
		&(struct node_config){
			.server_id = SELF, .tick_ms = TICK, .members = make_slice(&members) },
		state_new(5));
	rt_buf_done(&members);
	step((struct node_event){ .kind = NODE_START, .ensemble_id = ensemble_id });
}

/* One round of probes, which members 1 and 3 answer after those times. The clock of 3 is skew_ms ahead. */
static void probe(int64_t near_ms, int64_t far_ms, int64_t skew_ms)
{
	now_ms += 1000;
	tick();
	int64_t sent_ms = now_ms, sent_wall_ms = wall_ms;
	now_ms += near_ms;
	RECEIVE(1, PEER_MESSAGE_PROBED, 0, peer_probed, { sent_ms, sent_wall_ms + near_ms / 2 });
	now_ms += far_ms - near_ms;
	RECEIVE(3, PEER_MESSAGE_PROBED, 0, peer_probed,
		{ sent_ms, sent_wall_ms + far_ms / 2 + skew_ms });
}

TEST_CASE("node_timing", .setup = join, .teardown = end);

TEST(test_election_timeout_follows_the_round_trip_to_a_majority)
{
	probe(700, 900, 0);
	ck_assert_int_eq(status().election_ms, 500);
	probe(700, 900, 0);
	ck_assert_int_eq(status().election_ms, 2800);
	ck_assert_int_gt(status().session_floor_ms, 0);
	probe(1, 900, 0);
	ck_assert_int_eq(status().election_ms, 500);
	ck_assert_int_eq(status().session_floor_ms, 0);
}

TEST(test_a_pause_is_not_a_slow_link)
{
	probe(1, 1, 0);
	probe(4000, 4000, 0);
	ck_assert_int_eq(status().election_ms, 500);
	probe(700, 700, 0);
	probe(700, 700, 0);
	ck_assert_int_eq(status().election_ms, 2800);
}

TEST(test_a_partition_is_not_a_slow_link)
{
	int64_t sent_ms[4];
	probe(1, 1, 0);
	probe(1, 1, 0);
	for (int i = 0; i < 4; i++) {
		now_ms += 6000;
		tick();
		sent_ms[i] = now_ms;
	}
	now_ms += 4000;
	for (int i = 0; i < 4; i++)
		RECEIVE(1, PEER_MESSAGE_PROBED, 0, peer_probed, { sent_ms[i], wall_ms });
	ck_assert_int_eq(status().election_ms, 500);
}

TEST(test_only_certain_skew_is_reported)
{
	probe(10, 3000, -60000);
	probe(10, 3000, -60000);
	struct node_status st = status();
	ck_assert(st.members[2].measured);
	ck_assert_int_eq(st.members[2].skew_ms, -60000 + 1500);
	ck_assert_int_eq(st.members[0].skew_ms, 0);
}

TEST(test_failed_elections_lengthen_the_timeout_until_a_leader_lasts)
{
	uint64_t term = 0;
	for (int i = 0; i < 100; i++) { /* nobody answers: a longer timeout would not help */
		now_ms += 500;
		tick();
	}
	while (term < 3)
		RECEIVE(1, PEER_MESSAGE_VOTE, ++term, peer_vote, { 0 });
	ck_assert_int_eq(status().election_ms, 500);
	while (term < 5)
		RECEIVE(1, PEER_MESSAGE_VOTE, ++term, peer_vote, { 0 });
	ck_assert_int_eq(status().election_ms, 2000);
	for (int i = 0; i < 70; i++) {
		now_ms += 100;
		RECEIVE(1, PEER_MESSAGE_APPEND, term, peer_append, { .heard = now_ms });
	}
	ck_assert_int_eq(status().election_ms, 500);
}

/* Member 1 has everything; member 3 is never heard of. */
static void replicate(void)
{
	struct node_status st = status();
	RECEIVE(1, PEER_MESSAGE_APPENDED, st.term, peer_appended,
		{ .prev_index = st.last_index, .index = st.last_index, .heard = now_ms });
	commit();
}

/* Wins an election, and opens a session at that server. Returns its id. */
static int64_t open_after_election(uint32_t server_id)
{
	for (int i = 0; i < 25; i++) {
		now_ms += 50;
		tick();
	}
	RECEIVE(1, PEER_MESSAGE_VOTED, 0, peer_voted, { .pre = true, .granted = true });
	commit();
	RECEIVE(1, PEER_MESSAGE_VOTED, 1, peer_voted, { .granted = true });
	ck_assert_int_eq(status().role, NODE_LEADER);
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	make_open(&b, 0,
		&(struct disk_entry_session_open){ .server_id = server_id, .timeout_ms = TIMEOUT });
	propose(FEED_NO_SHARD, &b);
	rt_buf_done(&b);
	replicate();
	return (int64_t)server_id << 56 | (int64_t)status().applied;
}

static void attach(int64_t session_id, uint32_t server_id)
{
	static const uint8_t passwd[16];
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	make_attach(&b, 0,
		&(struct disk_entry_session_attach){ .session_id = session_id,
			.passwd = { passwd, sizeof passwd },
			.timeout_ms = TIMEOUT,
			.server_id = server_id,
			.nonce = 1 });
	propose(FEED_NO_SHARD, &b);
	rt_buf_done(&b);
	replicate();
}

/* How long the session lasts from now on, if its client is silent. */
static int64_t session_lifetime_ms(void)
{
	int64_t opened_ms = now_ms;
	while (status().expired_sessions == 0 && now_ms < opened_ms + 2 * (int64_t)TIMEOUT) {
		now_ms += 10;
		tick();
		replicate();
	}
	return now_ms - opened_ms;
}

TEST(test_silent_member_does_not_prolong_sessions_of_others, .to = 2)
{
	int64_t session_id = open_after_election(SELF);
	if (_i == 1)
		attach(session_id, SELF);
	/* its connection ends here, so it is no client of an earlier process */
	struct node_touch last = {
		.session_id = session_id, .generation = 1 + (uint32_t)_i, .heard_ms = now_ms
	};
	step((struct node_event){ .kind = NODE_TOUCHES, .touches = &last, .touch_count = 1 });
	ck_assert_int_eq(session_lifetime_ms(), TIMEOUT + 10);
}

TEST(test_silent_member_may_still_be_serving_its_own_sessions, .to = 2)
{
	int64_t session_id = open_after_election(3);
	if (_i == 1) /* a handshake that the client gave up before it went to member 3 */
		attach(session_id, SELF);
	int64_t lifetime_ms = session_lifetime_ms();
	ck_assert_int_gt(lifetime_ms, TIMEOUT * 4 / 3);
	ck_assert_int_lt(lifetime_ms, TIMEOUT * 3 / 2);
}

static enum node_link_state link_after_probe(int64_t ms, bool deaf)
{
	struct rt_buf message;
	now_ms += ms;
	begin_message(&message, 1, PEER_MESSAGE_PROBE, 0);
	MAKE(&message, peer_probe, { now_ms });
	MAKE(&message, peer_probe_more, { deaf });
	deliver(&message, 1);
	return status().members[0].link;
}

TEST(test_a_link_is_down_after_silence_in_either_direction)
{
	probe(1, 1, 0);
	ck_assert_int_eq(link_after_probe(5000, false), NODE_LINK_UP);
	ck_assert_int_eq(status().members[2].link, NODE_LINK_UP);
	ck_assert_int_eq(link_after_probe(5000, true), NODE_LINK_UP);
	ck_assert_int_eq(status().members[2].link, NODE_LINK_DOWN);
	ck_assert_int_eq(link_after_probe(7000, true), NODE_LINK_DOWN);
	ck_assert_int_eq(link_after_probe(1, false), NODE_LINK_UP);
}
