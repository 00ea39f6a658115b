/* When a leader asks about a session and ends it, to the millisecond, and what a follower answers. The simulator only
 * checks that no expiry is early or far too late. */
#include "daemon/core/node/node_int.h"
#include "schema/runtime/rt_rand.h"
#include "tests/unit/node/node_ensemble.h"

#define PROMISE (TIMEOUT / 3 + 1 + TIMEOUT) /* what a member may promise after its last contact */

static int64_t session_id;
static struct rt_buf bytes = { .max = SIZE_MAX };
/* How many sessions each member has been asked about. */
static int32_t asked[4];
static bool third_answers;
static int64_t third_lag_ms;

static struct node_status status(void)
{
	struct node_status st;
	node_status(n, &st);
	return st;
}

static void count_questions(void)
{
	for (size_t i = 0; i < fx.message_count; i++)
		if (fx.messages[i].bytes.p[0] == PEER_MESSAGE_ASK)
			asked[fx.messages[i].to] +=
				(int32_t)rt_load32(fx.messages[i].bytes.p + PEER_HEADER_BYTES);
}

/* Says what has been appended to `bytes`. */
static void deliver_bytes(uint32_t from, uint8_t kind, uint64_t term)
{
	struct rt_buf whole = { .max = SIZE_MAX };
	rt_buf_grow(&whole, PEER_HEADER_BYTES);
	rt_buf_slice(&whole, make_slice(&bytes));
	speaker = from;
	say(kind, term, whole.p, &(struct rt_writer){ .p = whole.p + whole.len });
	count_questions();
	rt_buf_done(&whole);
	rt_buf_done(&bytes);
}

static void acknowledge(uint32_t from, uint64_t index)
{
	MAKE(&bytes, peer_appended,
		{ .prev_index = index,
			.index = index,
			.heard = now_ms - (from == 3 ? third_lag_ms : 0) });
	deliver_bytes(from, PEER_MESSAGE_APPENDED, n->now.term);
}

static void commit_all(void)
{
	commit();
	acknowledge(1, status().last_index);
	commit();
}

/* It has a tick only when it has asked for one. */
static void live(int64_t ms)
{
	for (; ms > 0; ms--) {
		if (++now_ms >= node_wake_at_ms(n)) {
			step((struct node_event){ .kind = NODE_TICK });
			count_questions();
		}
		if (now_ms % TICK != 0 || !n->leads)
			continue;
		acknowledge(1, n->applied);
		if (third_answers)
			acknowledge(3, n->applied);
	}
}

static void propose_bytes(uint32_t shard)
{
	propose(shard, &bytes);
	rt_buf_done(&bytes);
}

static void open_at(uint32_t member)
{
	make_open(&bytes, 0,
		&(struct disk_entry_session_open){ .server_id = member, .timeout_ms = TIMEOUT });
	propose_bytes(member == 2 ? 0 : FEED_NO_SHARD);
	commit_all();
	uint32_t at = 0;
	session_id = ((struct clock_session *)rt_set_each(&n->clock.sessions, &at))->id;
}

static void move_to(uint32_t member)
{
	static const uint8_t passwd[16];
	make_attach(&bytes, 0,
		&(struct disk_entry_session_attach){ .session_id = session_id,
			.passwd = { passwd, sizeof passwd },
			.timeout_ms = TIMEOUT,
			.server_id = member });
	propose_bytes(member == 2 ? 0 : FEED_NO_SHARD);
	commit_all();
}

static void begin_leading(void)
{
	begin();
	join_three();
	lead();
	commit_all();
	step((struct node_event){ .kind = NODE_TICK }); /* logs the members */
	commit_all();
	third_answers = true;
	live(2 * TIMEOUT);
	commit_all();
}

static void put_count(uint32_t count) { rt_store32(rt_buf_grow(&bytes, 4), count); }

static void put_touch(struct peer_touch t)
{
	put_count(2);
	MAKE(&bytes, peer_touch, { .session_id = -1 });
	t.session_id = session_id;
	MAKE(&bytes, peer_touch, t);
}

static void deliver_touch(uint32_t from, struct peer_touch t)
{
	put_touch(t);
	deliver_bytes(from, PEER_MESSAGE_TOUCHED, n->now.term);
}

static int64_t time_until_question(uint32_t member)
{
	int64_t from_ms = now_ms;
	for (asked[member] = 0; asked[member] == 0 && now_ms < from_ms + 2 * TIMEOUT;)
		live(1);
	return now_ms - from_ms;
}

static int64_t time_until_expiry(void)
{
	int64_t from_ms = now_ms;
	while (n->expired_sessions == 0 && now_ms < from_ms + 2 * TIMEOUT)
		live(1);
	return now_ms - from_ms;
}

static void check_recorded_silence(int32_t member, int64_t ms, bool disconnected)
{
	struct rt_slice entry = node_entry(n, status().last_index)->payload;
	struct rt_reader r = rt_reader_of(
		entry.p + entry.len - DISK_ENTRY_SILENCE_BYTES, DISK_ENTRY_SILENCE_BYTES);
	struct disk_entry_silence silence;
	ck_assert(disk_entry_silence_decode(&r, &silence) == 0 && silence.member == member &&
		  silence.disconnected == disconnected);
	ck_assert_int_eq(silence.silence_ms, ms);
}

TEST_CASE("sessions", .setup = begin_leading, .teardown = end);

TEST(test_the_sessions_member_is_asked_again_four_times_in_a_timeout)
{
	open_at(3);
	for (int round = 0; round < 3; round++) {
		ck_assert_int_eq(time_until_question(3), TIMEOUT + 1);
		ck_assert_int_eq(time_until_question(3), TICK + 1 + 3 * (TIMEOUT / 16 + 1));
		ck_assert_int_eq(time_until_question(3), 4 * (TIMEOUT / 16 + 1));
		if (round == 0)
			move_to(3);
		else
			deliver_touch(3, (struct peer_touch){ .generation = 2, .here = true });
	}
	live(1000);
	deliver_touch(3, (struct peer_touch){
				 .generation = 2, .here = true, .silent = true, .ago_ms = 300 });
	ck_assert_int_eq(time_until_expiry(), TIMEOUT - 300 + 1);
	check_recorded_silence(3, TIMEOUT + 1, false);
	put_touch((struct peer_touch){ .generation = 2 });
	MAKE(&bytes, peer_touched_more, { 0 });
	deliver_bytes(3, PEER_MESSAGE_TOUCHED, n->now.term);
	ck_assert(clock_next_ms(&n->clock) == INT64_MAX && asked[1] == 0);
}

TEST(test_only_a_members_answer_about_this_term_and_generation_counts, .to = 4)
{
	open_at(3);
	live(1000);
	put_touch((struct peer_touch){ .generation = _i == 0 ? 2 : 1 });
	bytes.len -= _i == 1;
	deliver_bytes(_i == 2 ? 9 : 3, PEER_MESSAGE_TOUCHED, n->now.term - (_i == 3));
	ck_assert_int_eq(time_until_question(3), TIMEOUT - 1000 + 1);
}

TEST(test_the_promise_of_a_members_predecessor_is_kept, .to = 3)
{
	static const int64_t admitted_ago_ms[] = { 0, 500, -1 },
			     wait_ms[] = { PROMISE, PROMISE - 500, TIMEOUT };
	open_at(3);
	put_touch((struct peer_touch){ .generation = 1, .ago_ms = -1 });
	MAKE(&bytes, peer_touched_more, { admitted_ago_ms[_i] });
	deliver_bytes(3, PEER_MESSAGE_TOUCHED, n->now.term);
	ck_assert_int_eq(time_until_expiry(), wait_ms[_i] + 1);
}

TEST(test_a_former_member_may_answer_before_the_leaders_own_shard)
{
	open_at(3);
	move_to(2);
	ck_assert_int_eq(time_until_question(3), TIMEOUT + 1);
	deliver_touch(3, (struct peer_touch){ .generation = 2, .ago_ms = 100 });
	third_answers = false;
	const struct node_touch gone = { .session_id = session_id, .generation = 2 };
	sessions_touched(n, &gone, 1);
	ck_assert_int_eq(time_until_expiry(), TIMEOUT - 100 + 1);
}

static void deliver_applied(uint32_t from, uint64_t index)
{
	MAKE(&bytes, peer_probed, { .clock = n->probes.peers[members_place(n, from)].sent_ms });
	MAKE(&bytes, peer_probed_more, { index });
	deliver_bytes(from, PEER_MESSAGE_PROBED, n->now.term);
}

TEST(test_a_silent_member_is_waited_for_as_long_as_its_promise)
{
	open_at(3);
	third_answers = false;
	int64_t ms = time_until_expiry();
	ck_assert(
		ms > PROMISE && ms <= PROMISE + TIMEOUT / 16 + 1 && asked[3] > 0 && asked[1] == 0);
	check_recorded_silence(3, TIMEOUT, false);
}

TEST(test_a_former_member_is_waited_for_as_long_as_its_promise)
{
	ck_assert(!state_has_client_sessions(n->state));
	open_at(9);
	ck_assert(state_has_client_sessions(n->state));
	n->left_ms = now_ms;
	deliver_touch(1, (struct peer_touch){ .generation = 1 });
	deliver_touch(3, (struct peer_touch){ .generation = 1 });
	ck_assert_int_eq(time_until_expiry(), PROMISE + 1);
}

static void touch(struct node_touch t)
{
	t.session_id = session_id;
	step((struct node_event){ .kind = NODE_TOUCHES, .touches = &t, .touch_count = 1 });
}

TEST(test_nothing_expires_while_no_client_can_connect, .to = 2)
{
	open_at(2);
	touch((struct node_touch){
		.generation = 1, .heard_ms = now_ms, .grace_ms = _i ? 1600 : 0 });
	bool *is_closed = _i ? &n->claims.unconfirmed : &n->config.never_expires;
	const int64_t wait_ms = _i ? 1701 : TIMEOUT + 1;
	live(wait_ms - 1);
	*is_closed = true;
	n->now_ms = ++now_ms;
	(_i ? grace_tick : sessions_tick)(n);
	*is_closed = false;
	ck_assert_int_eq(time_until_expiry(), wait_ms);
	check_recorded_silence(2, _i ? 1600 : wait_ms, _i);
	ck_assert_uint_eq(status().grace_expired_sessions, _i);
}

TEST(test_an_imported_tree_waits_for_a_majority_of_voters, .to = 2)
{
	open_at(2);
	const uint64_t voters = n->voters;
	n->config.configured_voters = _i ? 7 : 5;
	n->claims.unconfirmed = true;
	n->voters = _i ? 3 : 1;
	claims_confirm(n);
	ck_assert(n->claims.unconfirmed && !members_accept_clients(n));
	n->voters = _i ? 7 : 3;
	claims_confirm(n);
	ck_assert(!n->claims.unconfirmed && members_accept_clients(n));
	n->voters = voters;
}

static void follow_first(void)
{
	MAKE(&bytes, peer_append, { .heard = now_ms });
	deliver_bytes(1, PEER_MESSAGE_APPEND, n->now.term + 1);
}

static void deliver_ask(uint32_t generation, uint64_t term)
{
	put_count(1);
	MAKE(&bytes, peer_asked, { session_id, generation });
	deliver_bytes(1, PEER_MESSAGE_ASK, term);
}

/* What the last step has told the leader; a generation of 0 for nothing. */
static struct peer_touch told(int64_t admitted_ago_ms)
{
	struct peer_touch t = { 0 };
	for (size_t i = 0; i < fx.message_count; i++) {
		struct rt_slice m = fx.messages[i].bytes;
		struct rt_reader r =
			rt_reader_of(m.p + PEER_HEADER_BYTES, m.len - PEER_HEADER_BYTES);
		if (m.p[0] != PEER_MESSAGE_TOUCHED)
			continue;
		ck_assert(rt_get_i32(&r) == 1 && peer_touch_decode(&r, &t) == 0 &&
			  t.session_id == session_id);
		ck_assert_int_eq(rt_left(&r) > 0 ? rt_get_i64(&r) : -1, admitted_ago_ms);
	}
	return t;
}

TEST(test_a_follower_asks_its_shard_or_reports_what_it_remembers)
{
	open_at(2);
	follow_first();
	const int64_t admitted_ms = n->admitted_ms;
	deliver_ask(1, n->now.term - 1);
	ck_assert(fx.ask_count == 0);
	deliver_ask(1, n->now.term);
	ck_assert(fx.ask_count == 1 && told(-1).generation == 0);
	touch((struct node_touch){ .generation = 1, .here = true });
	ck_assert(told(-1).here && told(-1).ago_ms == now_ms - n->knows_ms);
	touch((struct node_touch){ .generation = 1, .heard_ms = now_ms - 30 });
	ck_assert(!told(-1).here && told(-1).ago_ms == 30);
	live(20);
	deliver_ask(1, n->now.term);
	ck_assert(fx.ask_count == 0 && told(now_ms - admitted_ms).ago_ms == 50);
	deliver_ask(2, n->now.term);
	ck_assert_int_eq(told(now_ms - admitted_ms).ago_ms, 50);
}

/* A client that is still connected may have been answered until now. */
TEST(test_a_snapshot_is_no_contact_and_keeps_what_was_heard, .to = 2)
{
	open_at(2);
	follow_first();
	live(300);
	if (_i == 1)
		touch((struct node_touch){ .generation = 1, .heard_ms = now_ms - 30 });
	live(20);
	n->now_ms = now_ms;
	sessions_adopt(n);
	live(10);
	deliver_ask(1, n->now.term);
	ck_assert_int_eq(told(now_ms - n->admitted_ms).ago_ms, _i == 1 ? 60 : 10);
}

TEST(test_a_follower_reports_a_closed_connection_to_a_leader_that_it_no_longer_hears)
{
	open_at(2);
	follow_first();
	step((struct node_event){ .kind = NODE_LOST, .peer = 1 });
	ck_assert(!n->now.has_leader);
	touch((struct node_touch){ .generation = 1 });
	ck_assert_uint_eq(told(-1).generation, 1);
}

TEST(test_a_follower_claims_its_client_until_it_has_applied_the_move)
{
	open_at(2);
	follow_first();
	deliver_ask(2, n->now.term);
	struct peer_touch t = told(now_ms - n->admitted_ms);
	ck_assert(t.here && t.generation == 2 && t.ago_ms == 0 && fx.ask_count == 1);
}

/* With _i, it has claimed the client before. */
TEST(test_a_member_that_falls_silent_after_a_move_may_not_know_of_it, .to = 2)
{
	open_at(3);
	move_to(1);
	deliver_touch(1, (struct peer_touch){ .generation = 2 });
	if (_i) {
		live(TIMEOUT + 1);
		deliver_touch(3, (struct peer_touch){ .generation = 2, .here = true });
	}
	live(TIMEOUT * 3 / 4);
	third_answers = false;
	ck_assert_int_gt(time_until_expiry(), TIMEOUT * 5 / 4);
}

TEST(test_a_new_leader_waits_for_a_former_server_unless_it_had_applied_the_move, .to = 2)
{
	open_at(3);
	move_to(1);
	live(TIMEOUT / 2);
	follow_first();
	deliver_applied(3, n->applied - (uint64_t)_i);
	speaker = 1;
	lead();
	commit_all();
	deliver_applied(3, n->applied); /* it may have answered the client until now */
	third_answers = false;
	deliver_touch(1, (struct peer_touch){ .generation = 2 });
	int64_t ms = time_until_expiry();
	ck_assert(_i ? ms > PROMISE && ms < 2 * TIMEOUT : ms == TIMEOUT + 1);
}

TEST(test_a_handshake_that_hangs_at_a_former_server_keeps_no_session)
{
	open_at(3);
	move_to(1);
	deliver_touch(1, (struct peer_touch){ .generation = 2 });
	ck_assert_int_eq(time_until_expiry(), 2 * TIMEOUT);
	deliver_touch(
		3, (struct peer_touch){ .generation = 2, .here = true, .ago_ms = TIMEOUT + 1 });
	ck_assert_int_le(time_until_expiry(), TIMEOUT / 16 + 1);
}

/* Its link is congested, so it acknowledges old entries and answers no question. Its word may come before the move, or
 * after it. The word is void once the session has been back there. */
TEST(test_a_former_server_that_has_let_its_client_go_is_not_waited_for, .to = 8)
{
	bool is_late = _i & 1, returns = _i & 2;
	uint32_t to = _i & 4 ? n->config.server_id : 1, generation = returns ? 4 : 2;
	open_at(3);
	if (!is_late)
		deliver_touch(3, (struct peer_touch){ .generation = 1 });
	move_to(to);
	if (returns) {
		move_to(3);
		move_to(to);
	}
	if (is_late)
		deliver_touch(3, (struct peer_touch){ .generation = 1 });
	live(TIMEOUT / 2);
	if (to == 1)
		deliver_touch(1, (struct peer_touch){ .generation = generation });
	else
		touch((struct node_touch){ .generation = generation, .heard_ms = now_ms });
	ck_assert_int_eq(time_until_expiry(), returns ? 2 * TIMEOUT : TIMEOUT + 1);
}

static int64_t granted_ago_ms(void)
{
	struct raft_peer_status p;
	ck_assert(raft_peer_status(n->raft, 3, &p));
	return now_ms - p.granted_ms;
}

/* With _i, heartbeats are stuck behind the question. Without, only the answer never comes. */
TEST(test_a_member_that_sends_only_heartbeats_is_not_waited_for_without_end, .to = 2)
{
	const int64_t patience_ms = TIMEOUT / 3 > 4000 ? TIMEOUT / 3 : 4000;
	open_at(3);
	third_lag_ms = _i ? 10 * TIMEOUT : 0;
	live(TIMEOUT + patience_ms);
	ck_assert_int_le(granted_ago_ms(), TICK);
	int64_t ms = time_until_expiry();
	ck_assert(ms >= PROMISE - TICK && ms <= PROMISE + (_i ? TICK : TIMEOUT / 8));
	third_lag_ms = 0;
	live(1000 + TICK);
	ck_assert_int_le(granted_ago_ms(), TICK);
}

/* No session could end meanwhile, and the member's other clients could go nowhere. */
TEST(test_a_member_keeps_its_contact_while_the_leader_cannot_commit)
{
	open_at(3);
	make_open(&bytes, 0,
		&(struct disk_entry_session_open){ .server_id = 2, .timeout_ms = 100 * TIMEOUT });
	propose_bytes(0);
	for (int64_t ms = 0; ms < 4 * TIMEOUT; ms += TICK) {
		live(TICK);
		ck_assert_int_le(granted_ago_ms(), TICK);
	}
	commit_all();
	ck_assert_int_le(time_until_expiry(), PROMISE + TIMEOUT / 4);
}

/* It never applies the handshake, so each of its answers is a claim. With _i, the client has moved away from it. */
TEST(test_a_member_that_only_claims_a_client_is_not_waited_for_without_end, .to = 2)
{
	open_at(_i ? 3 : 1);
	move_to(_i ? 1 : 3);
	deliver_touch(1, (struct peer_touch){ .generation = 2 });
	const int64_t worst_ms = now_ms + TIMEOUT + 4000 + PROMISE + TIMEOUT / 2;
	while (n->expired_sessions == 0 && now_ms < worst_ms) {
		asked[3] = 0;
		live(1);
		if (asked[3] == 0)
			continue;
		put_touch((struct peer_touch){ .generation = 2, .here = true });
		MAKE(&bytes, peer_touched_more, { .admitted_ago_ms = 10 * TIMEOUT });
		deliver_bytes(3, PEER_MESSAGE_TOUCHED, n->now.term);
	}
	ck_assert_uint_eq(n->expired_sessions, 1);
	ck_assert_int_ge(granted_ago_ms(), PROMISE);
}

/* Its clients with longer timeouts depend on that. */
TEST(test_a_member_that_is_a_little_late_loses_only_a_little_contact)
{
	open_at(3);
	third_lag_ms = 5000;
	time_until_question(3);
	live(third_lag_ms);
	deliver_touch(3, (struct peer_touch){ .generation = 1, .here = true });
	ck_assert_int_le(granted_ago_ms(), 1000 + TICK);
	live(1000);
	ck_assert_int_le(granted_ago_ms(), TICK);
}

static void connect_third(uint64_t life)
{
	static const uint8_t folder_id[16];
	asked[3] = 0;
	step((struct node_event){
		.kind = NODE_MET, .peer = 3, .folder_id = folder_id, .caller_life = life });
	step((struct node_event){ .kind = NODE_TICK });
	count_questions();
}

TEST(test_a_new_connection_repeats_only_unanswered_questions)
{
	connect_third(1);
	open_at(3);
	connect_third(1);
	ck_assert_int_eq(asked[3], 0);
	time_until_question(3);
	connect_third(1);
	ck_assert_int_eq(asked[3], 1);
	deliver_touch(3, (struct peer_touch){ .generation = 1, .here = true });
	connect_third(1);
	ck_assert_int_eq(asked[3], 0);
}

/* With _i, the first process answers. Without, that is lost. */
TEST(test_a_copy_of_a_member_does_not_speak_for_the_process_that_returns, .to = 2)
{
	connect_third(1);
	open_at(3);
	connect_third(2);
	put_touch((struct peer_touch){ .generation = 1, .ago_ms = 10 });
	MAKE(&bytes, peer_touched_more, { 5 });
	deliver_bytes(3, PEER_MESSAGE_TOUCHED, n->now.term);
	connect_third(1);
	ck_assert_int_eq(asked[3], 1);
	if (_i)
		deliver_touch(3, (struct peer_touch){ .generation = 1, .here = true });
	ck_assert_int_eq(time_until_expiry(), 2 * TIMEOUT);
}

TEST(test_a_former_server_is_waited_for_after_its_removal)
{
	open_at(9);
	move_to(1);
	live(TIMEOUT / 2);
	n->left_ms = now_ms;
	deliver_touch(1, (struct peer_touch){ .generation = 2 });
	ck_assert_int_eq(time_until_expiry(), PROMISE + 1);
}

TEST(test_a_follower_does_not_deny_a_client_while_it_has_an_unapplied_handshake)
{
	open_at(3);
	follow_first();
	make_attach(&bytes, 0,
		&(struct disk_entry_session_attach){ .session_id = session_id, .server_id = 2 });
	propose_bytes(0);
	deliver_ask(2, n->now.term);
	ck_assert(told(now_ms - n->admitted_ms).here && !told(now_ms - n->admitted_ms).silent);
	deliver_ask(1, n->now.term);
	ck_assert_uint_eq(told(now_ms - n->admitted_ms).generation, 1);
}

/* Whether the last step's messages of that kind, to member 1, name the sessions from 1 to count once each. */
static bool names_all(uint8_t kind, size_t record_bytes, int64_t count)
{
	int64_t sum = 0;
	for (size_t i = 0; i < fx.message_count; i++) {
		const uint8_t *m = fx.messages[i].bytes.p, *list = m + PEER_HEADER_BYTES;
		for (uint32_t k = 0; m[0] == kind && fx.messages[i].to == 1 && k < rt_load32(list);
			k++)
			sum += (int64_t)rt_load64(list + 4 + k * record_bytes);
	}
	return sum == count * (count + 1) / 2;
}

TEST(test_many_sessions_take_several_messages)
{
	enum { MANY = 8193 };
	for (int64_t id = 1; id <= MANY; id++)
		clock_set(&n->clock, id, 1, TIMEOUT, FEED_NO_SHARD, now_ms);
	time_until_question(1);
	ck_assert(names_all(PEER_MESSAGE_ASK, PEER_ASKED_BYTES, MANY));
	follow_first();
	put_count(MANY);
	for (int64_t id = 1; id <= MANY; id++)
		MAKE(&bytes, peer_asked, { id, 1 });
	deliver_bytes(1, PEER_MESSAGE_ASK, n->now.term);
	ck_assert(names_all(PEER_MESSAGE_TOUCHED, PEER_TOUCH_BYTES, MANY));
}

TEST(test_the_reports_of_one_iteration_share_messages)
{
	enum { MANY = 8193 };
	follow_first();
	for (int64_t id = 1; id <= MANY; id++) {
		clock_set(&n->clock, id, 1, TIMEOUT, 0, now_ms);
		struct node_touch t = { .session_id = id, .generation = 1 };
		node_step(n, &(struct node_event){ .kind = NODE_TOUCHES,
				     .now_ms = now_ms,
				     .touches = &t,
				     .touch_count = 1 });
	}
	node_effects(n, &fx);
	ck_assert(fx.message_count == 2 && names_all(PEER_MESSAGE_TOUCHED, PEER_TOUCH_BYTES, MANY));
}

TEST_CASE("clock");

/* The model keeps plain deadlines, and moves each of them at a stall. */
TEST(test_stalls_move_every_kind_of_deadline)
{
	struct node_clock c;
	struct rt_rand dice;
	int64_t now = 1000, due = now + 100, grace = INT64_MAX - 1;
	rt_rand_seed(&dice, 1);
	clock_init(&c, 1);
	struct clock_session *s = clock_set(&c, 7, 1, 100, 0, now);
	for (int i = 0; i < 5000; i++) {
		int64_t ms = 1 + (int64_t)rt_rand_below(&dice, 50);
		uint64_t roll = rt_rand_below(&dice, 8);
		now += ms;
		s->silent = s->asked = 1;
		if (roll == 0) {
			clock_stalled(&c, now, ms);
			due += ms;
			grace += grace < INT64_MAX - 1 ? ms : 0;
		} else if (roll <= 2) {
			clock_ask_later(&c, s, due = now + ms);
		} else if (roll == 3) {
			clock_grace_at(&c, s, grace = now + ms);
		} else if (roll == 4) {
			ASSERT(!clock_heard(&c, s, now - ms / 2, now) && s->asked == 0 &&
				s->alive_ms == now - ms / 2);
			due = now - ms / 2 + 100;
		} else {
			if (roll == 5)
				clock_remove(&c, 7);
			if (roll == 7)
				clock_begin(&c, now);
			else
				s = clock_set(&c, 7, 1, 100, 0, now);
			ASSERT(s->silent == 0 && s->asked == 0 && s->alive_ms == now &&
				s->heard_ms == 0);
			due = now + 100;
			grace = roll == 7 ? grace : INT64_MAX - 1;
		}
		ASSERT(clock_next_ms(&c) == due + 1 && clock_next_grace_ms(&c) == grace + 1);
		ASSERT(!clock_due(&c, s, due) && clock_due(&c, s, due + 1) &&
			clock_pop_grace(&c, grace) == NULL);
	}
	clock_done(&c);
}
