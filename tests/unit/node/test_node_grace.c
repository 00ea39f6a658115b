/* Grace periods in an ensemble: what a follower reports, and how long a leader waits. */
#include "tests/unit/node/node_ensemble.h"

#define GRACE 800
#define WAIT (GRACE + GRACE / 16) /* with the margin for clock drift */

static int64_t session_id;
static uint32_t reports; /* of that session, to server 1 */

static struct node_status status(void)
{
	struct node_status st;
	node_status(n, &st);
	return st;
}

static void commit_all(void)
{
	commit();
	say_has(status().term, status().last_index);
	commit();
}

/* This server leads, and has a session of generation 1. */
static void begin_leading(void)
{
	struct rt_buf b;
	begin();
	join_three();
	lead();
	commit_all();
	step((struct node_event){ .kind = NODE_TICK }); /* logs the members */
	commit_all();
	rt_buf_init(&b, 1000);
	make_open(&b, 0,
		&(struct disk_entry_session_open){
			.server_id = 1, .timeout_ms = 60000, .nonce = 1 });
	propose(0, &b);
	rt_buf_done(&b);
	commit_all();
	ck_assert_uint_eq(fb.results[0].count, 1);
	session_id = fb.results[0].v[0].session.id;
	reports = 0;
}

static void propose_attach(void)
{
	static const uint8_t passwd[16];
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	make_attach(&b, 0,
		&(struct disk_entry_session_attach){ .session_id = session_id,
			.passwd = { passwd, sizeof passwd },
			.timeout_ms = 60000,
			.server_id = 3,
			.nonce = 2 });
	propose(0, &b);
	rt_buf_done(&b);
}

static void deliver_closed(uint32_t generation, int32_t grace_ms)
{
	uint8_t one[PEER_CLOSED_SESSION_BYTES], bytes[200];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_closed_session_store(
		one, &(struct peer_closed_session){ session_id, generation, grace_ms });
	peer_closed_encode(&w, &(struct peer_closed){ { one, sizeof one, 1 } });
	say(PEER_MESSAGE_CLOSED, status().term, bytes, &w);
}

static void deliver_heartbeat(uint64_t term)
{
	uint8_t bytes[200];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_append_encode(&w, &(struct peer_append){ .heard = now_ms });
	say(PEER_MESSAGE_APPEND, term, bytes, &w);
}

static void count_reports(void)
{
	for (size_t i = 0; i < fx.message_count; i++) {
		struct rt_slice m = fx.messages[i].bytes;
		struct peer_closed_session one;
		if (m.p[0] != PEER_MESSAGE_CLOSED)
			continue;
		ck_assert_uint_eq(m.len, PEER_HEADER_BYTES + 4 + PEER_CLOSED_SESSION_BYTES);
		peer_closed_session_load(m.p + PEER_HEADER_BYTES + 4, &one);
		ck_assert_uint_eq(fx.messages[i].to, 1);
		ck_assert(one.session_id == session_id && one.generation == 1 &&
			  one.grace_ms == GRACE);
		reports++;
	}
}

/* Time passes, with a tick only when the node asks for one. Server 1 keeps this one in its role. */
static void live(int64_t ms)
{
	for (; ms > 0; ms--) {
		if (++now_ms >= node_wake_at_ms(n)) {
			step((struct node_event){ .kind = NODE_TICK });
			count_reports();
		}
		if (status().role == NODE_LEADER)
			say_has(status().term, status().applied);
		else
			deliver_heartbeat(status().term);
	}
}

static bool session_is_alive(void)
{
	static const uint8_t passwd[16];
	return state_has_session(node_state(n), session_id, rt_slice_of(passwd, sizeof passwd));
}

static void expect_expiry_after(int64_t ms)
{
	live(ms);
	ck_assert_uint_eq(status().grace_expired_sessions, 0);
	live(1);
	ck_assert_uint_eq(status().grace_expired_sessions, 1);
}

TEST_CASE("grace", .setup = begin_leading, .teardown = end);

TEST(test_leader_counts_from_the_first_report_and_expires_once)
{
	deliver_closed(1, GRACE);
	live(300);
	deliver_closed(1, GRACE);
	expect_expiry_after(WAIT - 300);
	deliver_closed(1, GRACE);
	live(2 * WAIT);
	ck_assert_uint_eq(status().grace_expired_sessions, 1);
	commit_all();
	ck_assert(!session_is_alive());
}

TEST(test_reports_of_other_generations_or_without_a_period_are_ignored)
{
	deliver_closed(2, GRACE); /* not applied here yet: the member will repeat it */
	propose_attach();
	commit_all();
	deliver_closed(1, GRACE);
	deliver_closed(2, 0);
	deliver_closed(2, -5);
	live(2 * WAIT);
	ck_assert_uint_eq(status().grace_expired_sessions, 0);
}

TEST(test_attach_that_is_not_committed_yet_still_wins)
{
	deliver_closed(1, GRACE);
	propose_attach();
	expect_expiry_after(WAIT);
	commit_all();
	ck_assert(session_is_alive());
}

TEST(test_time_in_which_the_leader_was_paused_does_not_count)
{
	deliver_closed(1, GRACE);
	now_ms += 3 * TICK; /* it had asked for a tick after one */
	step((struct node_event){ .kind = NODE_TICK });
	expect_expiry_after(WAIT - TICK);
}

TEST(test_follower_repeats_its_report_and_as_leader_waits_again)
{
	deliver_heartbeat(status().term + 1);
	struct node_touch closed = { .session_id = session_id, .generation = 1, .grace_ms = GRACE };
	step((struct node_event){ .kind = NODE_TOUCHES, .touches = &closed, .touch_count = 1 });
	live(1);
	ck_assert_uint_eq(reports, 1);
	live(GRACE + GRACE / 8);
	ck_assert_uint_eq(reports, 5);
	lead();
	expect_expiry_after(WAIT);
}

TEST(test_deposed_leader_passes_on_what_it_knows)
{
	deliver_closed(1, GRACE);
	expect_expiry_after(WAIT); /* an entry that the next leader may not have */
	deliver_heartbeat(status().term + 1);
	live(1);
	ck_assert_uint_eq(reports, 1);
}
