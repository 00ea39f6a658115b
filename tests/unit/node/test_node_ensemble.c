/* A node among others: what it says to them, and does on what they say. */
#include "tests/unit/node/node_ensemble.h"

static struct node_member first_member(void)
{
	struct node_status st;
	node_status(n, &st);
	ck_assert_int_eq(st.role, NODE_LEADER);
	ck_assert_uint_eq(st.members[0].server_id, 1);
	return st.members[0];
}

TEST_CASE("node_ensemble", .setup = begin, .teardown = end);

/* The checksums were right: whatever this is, nobody may be served from it. */
TEST(test_log_whose_entries_cannot_follow_each_other_is_damage)
{
	static const struct {
		bool whole;
		struct {
			uint64_t index, term;
		} entries[4];
	} cases[] = {
		{ true, { { 1, 1 }, { 2, 1 }, { 3, 4 } } },
		{ true, { { 1, 1 }, { 2, 1 }, { 3, 1 }, { 2, 4 } } }, /* a leader took two back */
		{ false, { { 1, 1 }, { 2, 4 }, { 3, 1 } } },
		{ false, { { 1, 1 }, { 3, 1 } } },
		{ false, { { 2, 1 }, { 3, 1 } } },
		{ false, { { 1, 1 }, { 2, UINT64_MAX } } },
	};
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	make_noop(&b, 0);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		node_free(n);
		n = node_new(
			&(struct node_config){
				.server_id = 2, .tick_ms = TICK, .members = three() },
			state_new(5));
		for (size_t k = 0; k < 4 && cases[i].entries[k].index != 0; k++)
			ck_assert_int_eq(
				node_recover(n, cases[i].entries[k].index, cases[i].entries[k].term,
					make_slice(&b), &fb, &err),
				0);
		step((struct node_event){ .kind = NODE_START, .ensemble_id = ensemble_id });
		ck_assert_msg((node_ready(n) > 0) != cases[i].whole, "case %zu", i);
		feed_clear(&fb);
		ck_assert_int_eq(
			node_apply(n, &fb, 1000, &err), cases[i].whole ? 0 : PANDO_ECORRUPT);
	}
	rt_buf_done(&b);
}

/* Who restarts one server after the other goes by that. */
TEST(test_leader_calls_a_member_synced_only_when_it_has_heard_so)
{
	join_three();
	lead();
	ck_assert(first_member().behind); /* it may be empty */
	say_appended(1);
	ck_assert(!first_member().behind);
	step((struct node_event){ .kind = NODE_LOST, .peer = 1 });
	ck_assert(first_member().behind); /* it may have lost its disk */
	say_appended(1);
	ck_assert(!first_member().behind);
}

/* --- what servers send for their clients */

/* Server 1 begins a stream with that entry. */
static void say_forward(uint64_t term, const struct rt_buf *payload)
{
	uint8_t bytes[1000];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_forward_encode(&w, &(struct peer_forward){ .stream = 1, .number = 1 });
	rt_put_slice(&w, make_slice(payload));
	ck_assert(!w.full);
	say(PEER_MESSAGE_FORWARD, term, bytes, &w);
}

/* Server 1 leads in that term, and has nothing but the beginning of it. */
static void say_append(uint64_t term)
{
	uint8_t bytes[300];
	struct rt_buf noop;
	rt_buf_init(&noop, 1000);
	make_noop(&noop, 0);
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_append_encode(&w, &(struct peer_append){ .committed = 0 });
	peer_entry_encode(&w, &(struct peer_entry){ .term = term, .payload = make_slice(&noop) });
	ck_assert(!w.full);
	say(PEER_MESSAGE_APPEND, term, bytes, &w);
	rt_buf_done(&noop);
}

/* It has met nobody, and has applied nothing: only its log tells it that the level was raised. */
TEST(test_a_new_leader_keeps_the_level_of_its_unapplied_entries)
{
	struct node_status st;
	join_three();
	say_append(1);
	node_status(n, &st);
	ck_assert_uint_lt(st.level, DISK_OLDEST_LEVEL); /* a follower reports what is in use */

	lead();
	node_status(n, &st);
	ck_assert_uint_eq(st.applied, 0);
	ck_assert_uint_eq(st.level, DISK_LEVEL);
}

/* Of the messages of the last step, from *inout_at on, the next of that kind: its body. False when there is none. */
static bool next_sent(uint8_t kind, size_t *inout_at, struct rt_reader *ret_body)
{
	while (*inout_at < fx.message_count) {
		struct rt_slice bytes = fx.messages[(*inout_at)++].bytes;
		struct peer_header h;
		*ret_body = rt_reader_of(bytes.p, bytes.len);
		ck_assert_int_eq(peer_header_decode(ret_body, &h), 0);
		if (h.kind == kind)
			return true;
	}
	return false;
}

/* The entries that the last step has sent to a leader. */
static uint32_t forwarded(void)
{
	uint32_t count = 0;
	struct rt_reader r;
	for (size_t at = 0; next_sent(PEER_MESSAGE_FORWARD, &at, &r);) {
		struct peer_forward m;
		ck_assert_int_eq(peer_forward_decode(&r, &m), 0);
		for (; rt_left(&r) > 0; count++)
			(void)rt_get_slice(&r);
	}
	return count;
}

/* Only that server knows what has to reach the log before it: a session's writes without the first ones would take
 * these for old. */
TEST(test_deposed_leader_sends_on_what_its_own_clients_wait_for_and_no_more)
{
	struct rt_buf theirs, own;
	rt_buf_init(&theirs, 1000);
	rt_buf_init(&own, 1000);
	struct disk_entry_request q = {
		.session_id = 77, .generation = 1, .number = 7, .op = WIRE_OP_DELETE
	};
	make_request(&theirs, 0, &q, rt_slice_str("x"));
	q.session_id = 78;
	make_request(&own, 0, &q, rt_slice_str("x"));
	join_three();
	lead();
	say_appended(1);
	step((struct node_event){ .kind = NODE_HAND_OVER });
	say_forward(1, &theirs);
	ck_assert_uint_eq(fx.persist_count, 0); /* it waits: this server may remain the leader */
	propose(0, &own);
	struct node_status st;
	node_status(n, &st);
	ck_assert_uint_eq(st.unanswered, 2);
	say_append(2);
	ck_assert_uint_eq(forwarded(), 1);
	node_status(n, &st);
	ck_assert_uint_eq(st.unanswered, 1);
	rt_buf_done(&theirs);
	rt_buf_done(&own);
}

TEST(test_leader_that_could_not_hand_over_takes_what_has_waited)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	make_open(&b, 0, &(struct disk_entry_session_open){ .server_id = 1, .nonce = 5 });
	join_three();
	lead();
	say_appended(1);
	step((struct node_event){ .kind = NODE_HAND_OVER });
	say_forward(1, &b);
	ck_assert_uint_eq(fx.persist_count, 0);
	uint64_t taken = 0;
	for (int i = 0; i < 20; i++) {
		now_ms += 50;
		say_appended(1); /* it is there */
		taken += fx.persist_count;
	}
	ck_assert_uint_eq(taken, 1);
	rt_buf_done(&b);
}

/* It would open a second session that nobody has, or take one back from where its client has gone since. */
TEST(test_handshake_that_comes_again_enters_the_log_once, .to = 2)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	if (_i == 0)
		make_open(&b, 0, &(struct disk_entry_session_open){ .server_id = 1, .nonce = 5 });
	else
		make_attach(
			&b, 0, &(struct disk_entry_session_attach){ .server_id = 1, .nonce = 5 });
	join_three();
	lead();
	say_forward(1, &b);
	ck_assert_uint_eq(fx.persist_count, 1);
	say_forward(1, &b);
	ck_assert_uint_eq(fx.persist_count, 0);
	say_append(2); /* whose log does not have it */
	lead();
	say_forward(3, &b);
	ck_assert_uint_eq(fx.persist_count, 1);
	say_forward(3, &b);
	ck_assert_uint_eq(fx.persist_count, 0);
	rt_buf_done(&b);
}

/* Servers are replaced by others with new numbers, and the leader may be the same for years. */
TEST(test_leader_takes_writes_of_more_servers_than_there_can_be_at_once)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	join_three();
	lead();
	for (speaker = 3; speaker < 3 + 2 * NODE_MEMBERS_MAX; speaker++) {
		rt_buf_clear(&b);
		make_open(&b, 0, &(struct disk_entry_session_open){ .server_id = 1 });
		say_forward(1, &b);
		ck_assert_uint_eq(fx.persist_count, 1);
	}
	speaker = 1;
	rt_buf_done(&b);
}

/* In the log it would end every server, at each start. */
TEST(test_entry_of_another_server_that_apply_could_not_decode_is_not_taken)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	make_request(&b, 0,
		&(struct disk_entry_request){
			.session_id = 77, .generation = 1, .number = 1, .op = WIRE_OP_DELETE },
		rt_slice_str("short"));
	b.p[0] = DISK_ENTRY_KIND_NUMBERED_REQUEST;
	join_three();
	lead();
	say_forward(1, &b);
	ck_assert_uint_eq(fx.persist_count, 0);
	rt_buf_done(&b);
}

/* --- another server's state */

/* Ten entries, the third of which says who the members are. */
static struct state *state_with_members(void)
{
	struct state *s = state_new(9);
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	for (int64_t i = 1; i <= 10; i++) {
		rt_buf_clear(&b);
		make_noop(&b, 0);
		if (i == 3) {
			b.p[0] = DISK_ENTRY_KIND_MEMBERS;
			rt_buf_slice(&b, three());
		}
		struct state_entry e = {
			.index = i, .payload = make_slice(&b), .origin = { .shard = FEED_NO_SHARD }
		};
		ck_assert_int_eq(state_apply(s, &e, &fb), 0);
	}
	state_seal(s, &fb);
	feed_clear(&fb);
	rt_buf_done(&b);
	return s;
}

/* Server 1, which leads, sends it whole. */
static void say_state(bool last)
{
	uint8_t bytes[1000];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_state_encode(&w, &(struct peer_state){ .transfer = 9,
				      .index = 10,
				      .entry_term = 1,
				      .last = last,
				      .members = three(),
				      .bytes = rt_slice_str("all") });
	ck_assert(!w.full);
	say(PEER_MESSAGE_STATE, 1, bytes, &w);
	ck_assert_ptr_nonnull(fx.take);
}

static void take_state(void)
{
	say_state(true);
	struct feed_mark mark = { .zxid = 10, .term = 1, .level = DISK_LEVEL };
	feed_clear(&fb);
	state_free(node_install(n, state_with_members(), &mark, &fb));
	step((struct node_event){ .kind = NODE_TICK });
}

/* Server 1 confirms the contact, and answers the repeated request for a read index. */
static void say_read_index(uint64_t index)
{
	uint8_t bytes[200];
	struct rt_writer body =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES), w = body;
	struct rt_reader r;
	struct peer_read asked = { 0 };
	for (size_t at = 0, beats = 0; !next_sent(PEER_MESSAGE_READ, &at, &r); at = 0, w = body) {
		ck_assert_uint_lt(beats++, 10);
		now_ms += TICK;
		peer_append_encode(&w, &(struct peer_append){ .committed = 100, .heard = now_ms });
		say(PEER_MESSAGE_APPEND, 1, bytes, &w);
	}
	ck_assert_int_eq(peer_read_decode(&r, &asked), 0);
	peer_read_index_encode(&w, &(struct peer_read_index){ asked.life, asked.number, index });
	say(PEER_MESSAGE_READ_INDEX, 1, bytes, &w);
}

TEST(test_server_that_is_sent_the_state_says_so_from_the_first_piece_on)
{
	struct node_status st;
	join_three();
	node_status(n, &st);
	ck_assert_uint_eq(st.state_bytes, 0);
	say_state(false);
	node_status(n, &st);
	ck_assert_str_eq(st.not_serving, "this server is receiving a snapshot from the leader");
	ck_assert_uint_eq(st.state_bytes, 3);
	step((struct node_event){ .kind = NODE_TAKEN, .transfer = 9, .number = 3 });
	node_status(n, &st);
	ck_assert_ptr_nonnull(st.not_serving); /* the next one is on its way */
	take_state();
	say_read_index(10);
	node_status(n, &st);
	ck_assert_ptr_null(st.not_serving);
	ck_assert_uint_eq(st.state_bytes, 0);
}

/* Server 1 leads, and sends the entry of that index: these members, or nothing at all when there are none. */
static void say_entry(uint64_t index, struct rt_slice members, uint64_t committed)
{
	uint8_t entry[400], bytes[1000];
	struct rt_writer w = rt_writer_of(entry, sizeof entry);
	uint8_t kind = members.len > 0 ? DISK_ENTRY_KIND_MEMBERS : DISK_ENTRY_KIND_NOOP;
	disk_entry_header_encode(&w, &(struct disk_entry_header){ .kind = kind, .level = 1 });
	memcpy(w.p, members.p, members.len);
	struct peer_entry e = { 1, rt_slice_of(entry, DISK_ENTRY_HEADER_BYTES + members.len) };
	struct peer_append m = {
		.prev_index = index - 1, .prev_term = index > 1, .committed = committed
	};
	w = rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_append_encode(&w, &m);
	peer_entry_encode(&w, &e);
	say(PEER_MESSAGE_APPEND, 1, bytes, &w);
}

static void expect_reason(const char *words, bool lets_clients_go)
{
	struct node_status st;
	node_status(n, &st);
	const char *why = st.not_serving != NULL ? st.not_serving : "it serves";
	ck_assert_msg(strstr(why, words) != NULL, "not \"%s\" but: %s", words, why);
	ck_assert_int_eq(st.contact_ms < 0, lets_clients_go);
}

/* It would take clients, drop them, and tell its administrator to stop it, on its way through the log. */
TEST(test_server_that_joins_is_not_taken_out_by_members_of_long_ago)
{
	const struct rt_slice none = rt_slice_str("");
	join_three();
	say_entry(1, none, 3);
	expect_reason("catching up", false);
	say_entry(2, voters(1), 3);
	expect_reason("catching up", false);
	say_entry(3, none, 3);
	expect_reason("catching up", false);
	say_entry(4, three(), 100); /* it need not win a race with a busy leader */
	say_read_index(4);
	commit();
	expect_reason("it serves", false);
	say_entry(5, voters(1), 100);
	expect_reason("was removed", true);
}

TEST(test_state_of_another_server_brings_the_level_that_it_needs)
{
	struct node_status st;
	join_three();
	take_state();
	node_status(n, &st);
	ck_assert_uint_eq(st.applied, 10);
	ck_assert_uint_eq(st.level, DISK_LEVEL);
}

static void commit_with_server_1(void)
{
	struct node_status st;
	node_status(n, &st);
	say_has(st.term, st.last_index);
	commit();
}

/* Another leader, who has not met everybody, would give a forwarded write the old level. */
TEST(test_shards_hear_of_a_raised_level_once_an_entry_has_it)
{
	join_three();
	lead();
	struct rt_buf session;
	rt_buf_init(&session, 4096);
	make_open(&session, 0,
		&(struct disk_entry_session_open){ .server_id = 2, .timeout_ms = TIMEOUT });
	propose(0, &session);
	rt_buf_done(&session);
	for (uint32_t peer = 1; peer <= 3; peer += 2)
		step((struct node_event){ .kind = NODE_MET,
			.peer = peer,
			.folder_id = (uint8_t[16]){ (uint8_t)peer },
			.number = DISK_LEVEL });
	for (int round = 0; round < 2; round++) {
		now_ms += 110;
		step((struct node_event){ .kind = NODE_TICK });
		commit_with_server_1();
		ck_assert_int_eq(fb.last_zxid, 2 + round); /* no client has made the second */
		ck_assert_uint_eq(fb.mark.level, round == 0 ? DISK_OLDEST_LEVEL : DISK_LEVEL);
	}
}

static void want(const struct wire_reconfig_request *q)
{
	static uint8_t bytes[10000];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	wire_reconfig_request_encode(&w, q);
	ck_assert(!w.full);
	step((struct node_event){ .kind = NODE_RECONFIG,
		.number = 1,
		.message = { bytes, (uint32_t)(w.p - bytes) } });
	step((struct node_event){ .kind = NODE_TICK });
}

static void want_members(int64_t version)
{
	want(&(struct wire_reconfig_request){
		.leaving_servers = rt_slice_str("3"), .config_version = version });
}

/* Who leads may have it from the log, or from another server's state. */
TEST(test_members_change_on_condition_of_the_version_that_clients_see)
{
	struct node_reconfigured answer;
	join_three();
	take_state();
	lead();
	say_has(2, 11);
	commit();
	want_members(10);
	ck_assert(node_next_reconfigured(n, &answer));
	ck_assert_int_eq(answer.err, ZK_BAD_VERSION);
	want_members(3);
	ck_assert(!node_next_reconfigured(n, &answer));
	ck_assert_uint_eq(fx.persist_count, 1);
}

static struct rt_slice text(const char *s)
{
	return s != NULL ? rt_slice_str(s) : (struct rt_slice){ 0 };
}

TEST(test_members_that_make_no_sense_are_refused_and_nothing_is_proposed)
{
	static char crowd[70 * 32];
	static const struct {
		const char *joining, *leaving, *all;
	} cases[] = {
		{ NULL, NULL, NULL },              /* nothing is wanted */
		{ NULL, "3", "server.1=a:1:2;3" }, /* both ways at once */
		{ NULL, "three", NULL },
		{ NULL, "-1", NULL },
		{ NULL, "3,,1", NULL },
		{ NULL, "99999999999", NULL },
		{ NULL, "1,2,3", NULL }, /* nobody is left */
		{ "4=a:1:2;3", NULL, NULL },
		{ "server.4", NULL, NULL },
		{ "server.=a:1:2;3", NULL, NULL },
		{ "server=a:1:2;3", NULL, NULL },
		{ "server.x=a:1:2;3", NULL, NULL },
		{ "server.4=a", NULL, NULL },
		{ "server.4=a:1:2;3,", "x", NULL },
		{ NULL, NULL, "server.1=a:1:2:observer;3" }, /* nobody votes */
		{ crowd, NULL, NULL },
	};
	struct rt_buf b;
	rt_buf_init(&b, sizeof crowd - 1);
	for (int i = 4; i < 4 + (int)NODE_MEMBERS_MAX; i++)
		rt_buf_fmt(&b, "%sserver.%d=a:1:2;3", i > 4 ? "," : "", i);
	ck_assert(!b.overflow);
	memcpy(crowd, b.p, b.len);
	rt_buf_done(&b);
	join_three();
	take_state();
	lead();
	say_has(2, 11);
	commit();
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct node_reconfigured answer;
		want(&(struct wire_reconfig_request){ .joining_servers = text(cases[i].joining),
			.leaving_servers = text(cases[i].leaving),
			.new_members = text(cases[i].all),
			.config_version = -1 });
		ck_assert_msg(node_next_reconfigured(n, &answer), "case %zu is taken", i);
		ck_assert_msg(answer.err == ZK_BAD_ARGUMENTS, "case %zu: %d", i, answer.err);
		ck_assert_uint_eq(fx.persist_count, 0);
	}
	/* blanks, and who is no member anyway, do not matter */
	want(&(struct wire_reconfig_request){
		.leaving_servers = rt_slice_str(" 3 , 99 "), .config_version = -1 });
	ck_assert_uint_eq(fx.persist_count, 1);
}

/* Server 3 asks for a client of session 70 to be without the server that it speaks of. */
static void say_reconfig(uint64_t term, int64_t version)
{
	uint8_t bytes[300];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_reconfig_encode(&w, &(struct peer_reconfig){ .asker = 70,
					 .number = 5,
					 .leaving_servers = rt_slice_str("3"),
					 .config_version = version });
	speaker = 3;
	say(PEER_MESSAGE_RECONFIG, term, bytes, &w);
	speaker = 1;
}

/* What the last step has answered to that; false when it has not. */
static bool reconfigured(int32_t *ret_err)
{
	struct rt_reader r;
	size_t at = 0;
	struct peer_reconfigured m;
	if (!next_sent(PEER_MESSAGE_RECONFIGURED, &at, &r))
		return false;
	ck_assert_int_eq(peer_reconfigured_decode(&r, &m), 0);
	ck_assert_uint_eq(m.asker, 70);
	ck_assert_uint_eq(m.number, 5);
	*ret_err = m.err;
	return true;
}

/* Server 1 has what this one has. */
static void has_all(void)
{
	struct node_status st;
	node_status(n, &st);
	say_has(st.term, st.last_index);
	commit();
}

/* The leader that made it may be gone before it could say so; then the next one is asked. */
TEST(test_change_of_members_that_was_made_is_no_stale_wish_when_it_comes_again)
{
	struct node_status st;
	int32_t code;
	join_three();
	take_state();
	lead();
	say_has(2, 11);
	commit();
	say_reconfig(2, 3);
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert(!reconfigured(&code));
	has_all();     /* members of both times */
	has_all();     /* and the new ones */
	say_append(3); /* another leader, for a moment */
	lead();
	has_all();
	node_status(n, &st);
	say_reconfig(st.term, 3);
	step((struct node_event){ .kind = NODE_TICK }); /* finds out */
	step((struct node_event){ .kind = NODE_TICK }); /* and tells */
	ck_assert(reconfigured(&code));
	ck_assert_int_eq(code, ZK_OK);
}

/* If the leader ends in the middle of a change, those whose votes are new cannot go on alone: who restarts the leader
 * because all members are synced would stop the whole ensemble. */
TEST(test_members_are_not_synced_before_their_votes_count_without_the_leader)
{
	join_three();
	take_state();
	lead();
	say_has(2, 11);
	commit();
	ck_assert(!first_member().behind);
	say_reconfig(2, 3);
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert(first_member().behind);
	has_all(); /* members of both times */
	ck_assert(first_member().behind);
	has_all(); /* and the new ones */
	ck_assert(!first_member().behind);
}

TEST(test_answer_to_a_change_of_members_that_was_lost_is_sent_again)
{
	int32_t code;
	join_three();
	take_state();
	lead();
	say_has(2, 11);
	commit();
	say_reconfig(2, 10);
	step((struct node_event){ .kind = NODE_TICK }); /* finds out */
	step((struct node_event){ .kind = NODE_TICK }); /* and tells */
	ck_assert(reconfigured(&code));
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert(!reconfigured(&code));
	say_reconfig(2, 10); /* which its server does until it hears */
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert(reconfigured(&code));
	ck_assert_int_eq(code, ZK_BAD_VERSION);
}

/* Whether this server, which hears the leader, tells it of that now. */
static bool asks(void)
{
	struct rt_reader r;
	size_t at = 0;
	say_append(3);
	step((struct node_event){ .kind = NODE_TICK });
	return next_sent(PEER_MESSAGE_RECONFIG, &at, &r);
}

/* Catches: a wish that was lost with a connection, while the same leader led on; its client waited for ever. */
TEST(test_change_of_members_that_was_lost_is_asked_for_again)
{
	join_three();
	say_append(3);
	want_members(-1); /* tells it at once */
	now_ms += 900;
	ck_assert(!asks());
	now_ms += 100;
	ck_assert(asks());
}

/* Catches: a wish that is carried out when its client has long gone, since its server was no member in between. */
TEST(test_change_of_members_is_no_stale_wish_when_a_leader_is_found_at_last)
{
	struct node_reconfigured answer;
	join_three();
	want_members(-1);
	now_ms += 2900;
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert(!node_next_reconfigured(n, &answer));
	now_ms += 100;
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert(node_next_reconfigured(n, &answer));
	ck_assert_int_eq(answer.err, ZK_CONNECTION_LOSS);
	ck_assert(!asks());
}

/* Server 1 leads in term 1, and says behind that entry that server 3 has that folder. */
static void say_members(uint64_t prev_index, uint8_t folder, const char *address)
{
	uint8_t list[300], entry[400], bytes[600];
	struct rt_writer w = rt_writer_of(list, sizeof list);
	for (uint32_t id = 1; id <= 3; id++) {
		uint8_t extra[100];
		struct rt_writer x = rt_writer_of(extra, sizeof extra);
		struct disk_member_extra e = { .address = rt_slice_str(address) };
		memset(e.folder_id, id == 3 ? folder : 0, sizeof e.folder_id);
		disk_member_extra_encode(&x, &e);
		disk_member_encode(&w, &(struct disk_member){ .server_id = id,
					       .votes = 1,
					       .extra = { extra, (uint32_t)(x.p - extra) } });
	}
	struct disk_entry_members m = { .members = { list, (uint32_t)(w.p - list), 3 } };
	w = rt_writer_of(entry, sizeof entry);
	disk_entry_header_encode(
		&w, &(struct disk_entry_header){ .kind = DISK_ENTRY_KIND_MEMBERS, .level = 1 });
	disk_entry_members_encode(&w, &m);
	struct rt_slice payload = { entry, (uint32_t)(w.p - entry) };
	w = rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_append_encode(&w,
		&(struct peer_append){ .prev_index = prev_index, .prev_term = prev_index != 0 });
	peer_entry_encode(&w, &(struct peer_entry){ .term = 1, .payload = payload });
	ck_assert(!w.full);
	say(PEER_MESSAGE_APPEND, 1, bytes, &w);
}

static void say_folder(uint64_t prev_index, uint8_t folder)
{
	say_members(prev_index, folder, "host:2888:3888");
}

TEST(test_leader_corrects_lines_with_equal_ports_that_an_earlier_version_logged)
{
	uint32_t id;
	struct rt_slice line;
	join_three();
	say_members(0, 1, "host:2881:2881:participant");
	lead();
	has_all();
	now_ms += 100;
	has_all();
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert(node_member_at(n, 2, &id, &line));
	ck_assert(rt_slice_is(line, "host:2881:3881:participant"));
}

static uint32_t level_after_a_tick(void)
{
	struct node_status st;
	step((struct node_event){ .kind = NODE_TICK });
	node_status(n, &st);
	return st.level;
}

TEST(test_a_new_ensemble_does_not_wait_for_its_last_member)
{
	join_three();
	lead();
	ck_assert_uint_eq(level_after_a_tick(), DISK_LEVEL);
}

TEST(test_a_member_that_has_taken_part_counts_as_the_oldest_release_until_it_is_met)
{
	join_three();
	say_folder(0, 1);
	lead();
	ck_assert_uint_eq(level_after_a_tick(), DISK_OLDEST_LEVEL);
}

static void meet_folder(uint8_t folder)
{
	uint8_t id[16];
	memset(id, folder, sizeof id);
	now_ms += 100; /* the leader looks now and then */
	step((struct node_event){ .kind = NODE_MET, .peer = 3, .folder_id = id, .number = 1 });
	step((struct node_event){ .kind = NODE_TICK });
}

static uint8_t folder_of_3(void)
{
	uint8_t id[16];
	ck_assert(node_folder_of(n, 3, id));
	return id[0];
}

/* Cut off from it alone, it has not met it since. Its own word would have everybody refuse the server, and take in the
 * folder that was wiped, should that come back. */
TEST(test_leader_puts_back_no_folder_that_another_has_taken_the_place_of)
{
	join_three();
	say_folder(0, 1);
	meet_folder(1);
	say_folder(1, 2);
	lead();
	has_all();
	now_ms += 100;
	has_all();
	step((struct node_event){ .kind = NODE_TICK });
	ck_assert_uint_eq(folder_of_3(), 2);
	meet_folder(3); /* wiped once more */
	ck_assert_uint_eq(folder_of_3(), 3);
}

TEST(test_leader_notes_the_folder_of_a_member_after_having_met_many_others)
{
	uint8_t id[16] = { 7 };
	node_free(n);
	n = node_new(&(struct node_config){ .server_id = 2, .tick_ms = TICK, .members = three() },
		state_new(5));
	step((struct node_event){
		.kind = NODE_START, .ensemble_id = ensemble_id, .folder_id = id });
	for (uint32_t i = 0; i < 2 * NODE_MEMBERS_MAX; i++)
		step((struct node_event){ .kind = NODE_MET, .peer = 10 + i, .folder_id = id });
	say_folder(0, 1);
	lead();
	has_all();
	now_ms += 100;
	has_all();
	meet_folder(2);
	ck_assert_uint_eq(folder_of_3(), 2);
}

/* The others are empty, and vote for nobody: without a word nobody would find out. */
TEST(test_server_that_has_run_alone_tells_how_to_get_company)
{
	struct node_status st;
	struct rt_buf b;
	struct state *s = state_new(9);
	rt_buf_init(&b, 1000);
	make_noop(&b, 0);
	struct state_entry e = {
		.index = 1, .payload = make_slice(&b), .origin = { .shard = FEED_NO_SHARD }
	};
	ck_assert_int_eq(state_apply(s, &e, &fb), 0);
	feed_clear(&fb);
	rt_buf_done(&b);
	node_free(n);
	n = node_new(
		&(struct node_config){
			.server_id = 2, .tick_ms = TICK, .members = three(), .applied_term = 1 },
		s);
	step((struct node_event){ .kind = NODE_START, .ensemble_id = ensemble_id });
	node_status(n, &st);
	ck_assert_ptr_nonnull(strstr(st.not_serving, "if it used to be standalone"));
	join_three();
	node_status(n, &st);
	ck_assert_ptr_null(strstr(st.not_serving, "if it used to be standalone"));
}

/* Shards hold back what would be too much. */
TEST(test_what_waits_for_a_leader_counts_as_memory)
{
	struct node_status st;
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	make_open(&b, 0, &(struct disk_entry_session_open){ .server_id = 2 });
	join_three();
	propose(0, &b);
	node_status(n, &st);
	ck_assert_uint_eq(st.unanswered, 1);
	ck_assert_uint_eq(st.bytes_in_flight, b.len);
	rt_buf_done(&b);
}

/* Otherwise its resync could be committed without that entry, and a crash would lock it out. */
TEST(test_wiped_member_resyncs_only_after_its_new_directory_is_logged)
{
	const uint8_t old_id[16] = { 1 }, new_id[16] = { 2 };
	struct disk_member_extra extra = { .address = rt_slice_str("a:1:2") };
	memcpy(extra.folder_id, old_id, sizeof old_id);
	uint8_t encoded[100];
	struct rt_writer writer = rt_writer_of(encoded, sizeof encoded);
	disk_member_extra_encode(&writer, &extra);
	struct rt_buf members;
	rt_buf_init(&members, 1000);
	struct raft_member list[3];
	for (uint32_t i = 0; i < 3; i++)
		list[i] = (struct raft_member){ i + 1, RAFT_VOTER,
			rt_slice_of(encoded, (size_t)(writer.p - encoded)) };
	raft_members_encode(&members, list, 3, false);
	node_free(n);
	n = node_new(&(struct node_config){ .server_id = 2,
			     .tick_ms = TICK,
			     .members = make_slice(&members) },
		state_new(5));
	rt_buf_done(&members);
	step((struct node_event){ .kind = NODE_START, .ensemble_id = ensemble_id });
	lead();
	step((struct node_event){ .kind = NODE_MET, .peer = 3, .folder_id = new_id });

	struct node_status st;
	for (int logged = 0; logged < 2; logged++) {
		node_status(n, &st);
		uint64_t last_index = st.last_index;
		uint8_t bytes[200];
		struct rt_writer w =
			rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
		peer_appended_encode(&w, &(struct peer_appended){ .mending = 7 });
		speaker = 3;
		say(PEER_MESSAGE_APPENDED, 1, bytes, &w);
		speaker = 1;
		node_status(n, &st);
		ck_assert_uint_eq(st.last_index - last_index, logged); /* the entry that ends it */
		say_has(1, 1);
		commit();
		step((struct node_event){ .kind = NODE_TICK });
	}
}
