/* A shard of the server: the order of replies, reads and events, sessions and their moves. One rule a test. */
#include "tests/unit/server/one_server.h"

/* --- handshake */

TEST_CASE("server", .setup = begin, .teardown = end);

TEST(test_handshake_answers_the_byte_only_when_it_came, .to = 2)
{
	struct zk_client *c = zk_new(p, 0);
	c->read_only_byte = _i == 1;
	zk_open(c);
	inproc_settle(p);
	ck_assert_uint_eq(c->link->received.len, _i == 1 ? 4 + 37 : 4 + 36);
	ck_told(c, "OPEN\n");
	ck_assert_int_ne(c->session_id, 0);
	zk_free(c);
}

TEST(test_handshake_clamps_the_timeout, .to = 7)
{
	static const int32_t asked[] = { 0, -1, 3999, 4000, 40000, 40001, INT32_MAX };
	static const int32_t given[] = { 4000, 4000, 4000, 4000, 40000, 40000, 40000 };
	struct zk_client *c = zk_new(p, 0);
	c->timeout_ms = asked[_i];
	zk_open(c);
	inproc_settle(p);
	ck_told(c, "OPEN\n");
	ck_assert_int_eq(c->timeout_ms, given[_i]);
	zk_free(c);
}

TEST(test_handshake_of_a_new_session_waits_for_the_log)
{
	struct zk_client *c = zk_new(p, 0);
	zk_open(c);
	inproc_io(p, 0);
	inproc_core(p);
	inproc_io(p, 0);
	ck_told(c, "");
	inproc_sync(p);
	inproc_io(p, 0);
	ck_told(c, "OPEN\n");
	zk_free(c);
}

TEST(test_handshake_with_a_wrong_password_says_expired_and_leaves_the_session_alone)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 0), thief = *a;
	thief.passwd[3] ^= 1;
	zk_attach(b, &thief);
	inproc_settle(p);
	ck_told(b, "EXPIRED\nCLOSED\n");
	zk_create(a, "/a", "", 0);
	inproc_settle(p);
	ck_told(a, "1 OK \"/a\"\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_handshake_of_an_unknown_session_says_expired)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 1);
	a->session_id += 77;
	zk_attach(b, a);
	inproc_settle(p);
	ck_told(b, "EXPIRED\nCLOSED\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_handshake_that_has_seen_more_is_closed_without_an_answer)
{
	struct zk_client *c = zk_new(p, 0);
	struct wire_connect_request q = {
		.timeout_ms = 4000, .last_zxid_seen = 1000, .passwd = rt_slice_str("")
	};
	struct rt_buf b;
	rt_buf_init(&b, 100);
	make_connect(&b, &q, true);
	inproc_send(c->link, make_slice(&b));
	inproc_settle(p);
	ck_told(c, "CLOSED\n");
	struct state_counts n;
	state_counts(node_state(p->node), &n);
	ck_assert_uint_eq(n.sessions, 0); /* what was opened for it is closed again */
	rt_buf_done(&b);
	zk_free(c);
}

TEST(test_first_frame_that_is_no_handshake_is_closed_without_an_answer, .to = 7)
{
	static const struct {
		const char *bytes;
		size_t n;
	} frames[] = {
		{ "\0\0\0\x08\xff\xff\xff\xfe\0\0\0\x0b", 12 }, /* a ping */
		{ "\0\0\0\0", 4 },
		{ "\0\0\0\x01x", 5 },
		{ "\0\x0f\xff\xff\xff", 5 }, /* a long one, not all here yet: stays open */
		{ "\0\x10\0\0", 4 },
		{ "\xff\xff\xff\xff", 4 },
		{ "GET / HTTP/1.1\r\n\r\n", 18 },
	};
	struct zk_client *c = zk_new(p, 0);
	send_text(c, frames[_i].bytes, frames[_i].n);
	inproc_settle(p);
	ck_told(c, _i == 3 ? "" : "CLOSED\n");
	zk_free(c);
}

TEST(test_requests_may_follow_the_handshake_at_once)
{
	struct zk_client *c = zk_new(p, 0);
	zk_open(c);
	zk_auth(c, "digest", "al:x");
	zk_create(c, "/a", "data", 0);
	zk_get(c, "/a", false);
	inproc_settle(p);
	ck_told(c, "OPEN\n-4 OK\n1 OK \"/a\"\n2 OK \"data\"\n");
	zk_free(c);
}

/* --- order */

TEST(test_read_between_two_writes_sees_exactly_the_first)
{
	struct zk_client *c = zk_session(p, 0);
	zk_create(c, "/a", "0", 0);
	zk_get(c, "/a", false);
	zk_set(c, "/a", "1");
	zk_get(c, "/a", false);
	zk_get(c, "/a", false);
	zk_set(c, "/a", "2");
	zk_set(c, "/a", "3");
	zk_get(c, "/a", false);
	zk_delete(c, "/a");
	zk_get(c, "/a", false);
	inproc_settle(p);
	ck_told(c,
		"1 OK \"/a\"\n2 OK \"0\"\n3 OK\n4 OK \"1\"\n5 OK \"1\"\n6 OK\n7 OK\n8 OK \"3\"\n9 OK\n10 NO_NODE\n");
	zk_free(c);
}

TEST(test_everything_behind_a_write_waits_for_the_log)
{
	struct zk_client *c = zk_session(p, 0);
	zk_create(c, "/a", "0", 0);
	zk_ping(c);
	zk_get(c, "/a", false);
	for (int i = 0; i < 3; i++) {
		inproc_io(p, 0);
		inproc_core(p);
	}
	ck_told(c, "");
	inproc_sync(p);
	inproc_io(p, 0);
	ck_told(c, "1 OK \"/a\"\n-2 OK\n2 OK \"0\"\n");
	zk_free(c);
}

TEST(test_another_connections_write_is_no_reason_to_wait)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0);
	zk_create(a, "/a", "0", 0);
	zk_get(b, "/a", false);
	inproc_io(p, 0);
	inproc_core(p);
	inproc_io(p, 0);
	ck_told(b, "1 NO_NODE\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_undecodable_and_unknown_requests_have_their_place_in_the_order)
{
	struct zk_client *c = zk_session(p, 0);
	zk_create(c, "/a", "0", 0);
	zk_send(c, WIRE_OP_CREATE, rt_slice_str("short"));
	zk_send(c, WIRE_OP_GET_DATA, rt_slice_str("\xff\xff\xff\xff"));
	zk_send(c, 9999, rt_slice_str(""));
	zk_create(c, "/b", "0", 0);
	inproc_settle(p);
	ck_told(c,
		"1 OK \"/a\"\n2 MARSHALLING_ERROR\n3 MARSHALLING_ERROR\n4 UNIMPLEMENTED\n5 OK \"/b\"\n");
	zk_free(c);
}

TEST(test_bytes_may_come_one_at_a_time)
{
	struct zk_client *c = zk_new(p, 0);
	zk_open(c);
	zk_create(c, "/a", "data", 0);
	zk_get(c, "/a", false);
	struct rt_buf all = c->link->to_server;
	rt_buf_init(&c->link->to_server, 1 << 20);
	for (size_t i = 0; i < all.len; i++) {
		inproc_send(c->link, rt_slice_of(all.p + i, 1));
		inproc_settle(p);
	}
	ck_told(c, "OPEN\n1 OK \"/a\"\n2 OK \"data\"\n");
	rt_buf_done(&all);
	zk_free(c);
}

TEST(test_zxid_of_a_reply_is_its_own_or_the_last_drained)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 1);
	struct zk_reply m;
	zk_create(a, "/a", "0", 0);
	inproc_io(p, 0);
	inproc_core(p);
	inproc_sync(p);
	int64_t applied = state_zxid(node_state(p->node));
	inproc_io(p, 0);
	ck_assert(zk_next(a, &m));
	ck_assert_int_eq(m.zxid, applied);
	zk_ping(b);
	inproc_io(p, 1);
	ck_assert(zk_next(b, &m));
	ck_assert_int_eq(m.zxid, applied); /* drained before it is answered */
	zk_free(a);
	zk_free(b);
}

/* --- watches */

TEST(test_event_leaves_before_the_reply_of_its_write)
{
	struct zk_client *c = zk_session(p, 0);
	zk_create(c, "/a", "0", 0);
	zk_get(c, "/a", true);
	zk_children(c, "/", true);
	zk_set(c, "/a", "1");
	zk_get(c, "/a", true);
	zk_delete(c, "/a");
	inproc_settle(p);
	ck_told(c,
		"1 OK \"/a\"\n2 OK \"0\"\n3 OK 2 names\nEVENT DATA_CHANGED \"/a\"\n4 OK\n5 OK \"1\"\n"
		"EVENT DELETED \"/a\"\nEVENT CHILDREN_CHANGED \"/\"\n6 OK\n");
	zk_free(c);
}

TEST(test_event_leaves_before_a_reply_that_shows_the_new_state, .to = 2)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, (uint32_t)_i);
	zk_create(a, "/a", "0", 0);
	inproc_settle(p);
	zk_get(b, "/a", true);
	inproc_settle(p);
	zk_set(a, "/a", "1");
	inproc_io(p, 0);
	inproc_core(p);
	inproc_sync(p); /* applied, but b's shard has not looked yet */
	zk_get(b, "/a", false);
	zk_ping(b);
	inproc_settle(p);
	ck_told(b, "1 OK \"0\"\nEVENT DATA_CHANGED \"/a\"\n2 OK \"1\"\n-2 OK\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_watches_are_one_shot_and_kinds_do_not_mix)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 1);
	zk_exists(b, "/a", true);
	zk_get(b, "/a", true); /* refused: leaves no watch of its own */
	zk_children(b, "/a", true);
	inproc_settle(p);
	ck_told(b, "1 NO_NODE\n2 NO_NODE\n3 NO_NODE\n");
	zk_create(a, "/a", "", 0);
	zk_set(a, "/a", "x");
	inproc_settle(p);
	ck_told(b, "EVENT CREATED \"/a\"\n");
	zk_children(b, "/a", true);
	zk_get(b, "/a", true);
	inproc_settle(p);
	ck_told(b, "4 OK 0 names\n5 OK \"x\"\n");
	zk_create(a, "/a/b", "", 0);
	zk_set(a, "/a/b", "x");
	zk_create(a, "/a/c", "", 0);
	inproc_settle(p);
	ck_told(b, "EVENT CHILDREN_CHANGED \"/a\"\n");
	zk_set(a, "/a", "y");
	zk_set(a, "/a", "z");
	inproc_settle(p);
	ck_told(b, "EVENT DATA_CHANGED \"/a\"\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_deletion_is_told_once_to_who_watches_data_and_children)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0), *c = zk_session(p, 0);
	zk_create(a, "/a", "", 0);
	inproc_settle(p);
	zk_get(b, "/a", true);
	zk_children(b, "/a", true);
	zk_children(b, "/", true);
	zk_children(c, "/a", true);
	inproc_settle(p);
	zk_told(b);
	zk_told(c);
	zk_delete(a, "/a");
	inproc_settle(p);
	ck_told(b, "EVENT DELETED \"/a\"\nEVENT CHILDREN_CHANGED \"/\"\n");
	ck_told(c, "EVENT DELETED \"/a\"\n");
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.watches, 0);
	ck_assert_uint_eq(st.watch_paths, 0);
	zk_free(a);
	zk_free(b);
	zk_free(c);
}

TEST(test_sessions_end_fires_its_nodes_and_their_parent_once)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 1);
	zk_create(a, "/p", "", 0);
	zk_create(a, "/p/1", "", 1);
	zk_create(a, "/p/2", "", 1);
	inproc_settle(p);
	zk_exists(b, "/p/1", true);
	zk_exists(b, "/p/2", true);
	zk_children(b, "/p", true);
	inproc_settle(p);
	ck_told(b, "1 OK\n2 OK\n3 OK 2 names\n");
	zk_close(a);
	zk_get(a, "/p", false); /* behind it: not served */
	inproc_settle(p);
	ck_told(a, "1 OK \"/p\"\n2 OK \"/p/1\"\n3 OK \"/p/2\"\n4 OK\nCLOSED\n");
	ck_told(b,
		"EVENT DELETED \"/p/1\"\nEVENT CHILDREN_CHANGED \"/p\"\nEVENT DELETED \"/p/2\"\n");
	zk_free(a);
	zk_free(b);
}

static void set_watches(
	struct zk_client *c, int64_t since, const char *data, const char *exist, const char *child)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	struct rt_writer w = rt_writer_of(rt_buf_grow(&b, 8), 8);
	rt_put_i64(&w, since);
	put_paths(&b, data);
	put_paths(&b, exist);
	put_paths(&b, child);
	zk_send(c, WIRE_OP_SET_WATCHES, make_slice(&b));
	rt_buf_done(&b);
}

TEST(test_set_watches_tells_what_happened_and_arms_the_rest)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 1);
	zk_create(a, "/old", "", 0);
	zk_create(a, "/new", "", 0);
	inproc_settle(p);
	int64_t since = state_zxid(node_state(p->node));
	zk_set(a, "/new", "x");
	zk_create(a, "/new/child", "", 0);
	inproc_settle(p);
	set_watches(b, since, "/new", "/old", "/new");
	set_watches(b, since, "/gone", "/none", "/gone");
	set_watches(b, since, "/old", "/none", "/old");
	inproc_settle(p);
	/* first what was not as the client believed, then what happened, in order */
	ck_told(b,
		"EVENT CREATED \"/old\"\nEVENT DATA_CHANGED \"/new\"\nEVENT CHILDREN_CHANGED \"/new\"\n1 OK\n"
		"EVENT DELETED \"/gone\"\nEVENT DELETED \"/gone\"\n2 OK\n3 OK\n");
	zk_set(a, "/new", "y");
	zk_create(a, "/none", "", 0);
	zk_set(a, "/old", "y");
	zk_create(a, "/old/child", "", 0);
	inproc_settle(p);
	ck_told(b,
		"EVENT CREATED \"/none\"\nEVENT DATA_CHANGED \"/old\"\nEVENT CHILDREN_CHANGED \"/old\"\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_watches_go_with_the_connection)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 1);
	zk_exists(b, "/a", true);
	inproc_settle(p);
	zk_told(b);
	inproc_hang_up(b->link);
	zk_reconnect(b, p, 1);
	zk_attach(b, b);
	inproc_settle(p);
	zk_create(a, "/a", "", 0);
	inproc_settle(p);
	ck_told(b, "OPEN\n");
	struct srv_stats st;
	srv_stats(p->shards[1], &st);
	ck_assert_uint_eq(st.watches, 0);
	zk_free(a);
	zk_free(b);
}

/* --- sessions */

TEST(test_session_moves_and_its_former_connection_is_closed, .to = 2)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, (uint32_t)_i);
	zk_create(a, "/e", "", 1);
	inproc_settle(p);
	ck_told(a, "1 OK \"/e\"\n");
	zk_attach(b, a);
	inproc_settle(p);
	ck_told(a, "CLOSED\n");
	zk_get(b, "/e", false);
	inproc_settle(p);
	ck_told(b, "OPEN\n1 OK \"\"\n");
	ck_assert_int_eq(a->session_id, b->session_id);
	inproc_live(p, 3 * b->timeout_ms / 4); /* the clock heard of the move */
	zk_ping(b);
	inproc_live(p, 3 * b->timeout_ms / 4);
	ck_told(b, "-2 OK\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_write_in_flight_when_the_session_moves_is_not_applied)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 1);
	zk_attach(b, a);
	inproc_io(p, 1);
	inproc_core(p); /* the attach is on its way ... */
	zk_create(a, "/late", "", 0);
	inproc_io(p, 0); /* ... and the old connection writes behind it */
	inproc_settle(p);
	ck_told(a, "CLOSED\n");
	zk_exists(b, "/late", false);
	inproc_settle(p);
	ck_told(b, "OPEN\n1 NO_NODE\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_session_lives_while_its_client_pings_and_expires_when_not)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 1);
	zk_create(a, "/e", "", 1);
	inproc_settle(p);
	ck_told(a, "1 OK \"/e\"\n");
	for (int i = 0; i < 20; i++) {
		inproc_live(p, a->timeout_ms / 2);
		zk_ping(a);
		zk_ping(b);
		inproc_settle(p);
		ck_told(a, "-2 OK\n");
	}
	zk_told(b);
	int64_t since_ms = p->now_ms;
	while (a->link->conn != NULL) {
		inproc_live(p, 100);
		zk_ping(b);
		inproc_settle(p);
	}
	ck_assert_int_gt(p->now_ms - since_ms, a->timeout_ms);
	ck_assert_int_le(p->now_ms - since_ms, a->timeout_ms + 1000);
	zk_told(b);
	zk_exists(b, "/e", false);
	inproc_settle(p);
	ck_told(a, "CLOSED\n");
	ck_told(b, "1 NO_NODE\n");
	zk_free(a);
	zk_free(b);
}

/* Empties the shard's outbox, and returns the first of its `count` touches. */
static struct node_touch take_touches(uint32_t shard, size_t count)
{
	struct node_touch first = { 0 };
	size_t found = 0;
	for (struct srv_message *m; (m = srv_next_message(p->shards[shard])) != NULL;) {
		if (m->kind == SRV_TOUCH && found++ == 0)
			first = m->touch;
		srv_message_free(m);
	}
	ck_assert_uint_eq(found, count);
	return first;
}

/* The clock's question about a session, as the driver hands it on. */
static struct node_touch ask(uint32_t shard, int64_t session_id, uint32_t generation)
{
	inproc_begin(p, shard);
	srv_asked(p->shards[shard], session_id, generation);
	return take_touches(shard, 1);
}

static void begin_without_asks(void)
{
	config.keep_asks = true;
	begin_again();
}

TEST(test_client_that_was_silent_for_more_than_its_timeout_is_cut_when_asked_about)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	zk_exists(a, "/x", true);
	inproc_settle(p);
	zk_told(a);
	inproc_advance(p, a->timeout_ms + 1);
	struct node_touch t = ask(0, a->session_id, 1);
	ck_assert(t.here && t.silent);
	ck_assert_int_eq(t.session_id, a->session_id);
	ck_assert_uint_eq(t.generation, 1);
	ck_assert_int_eq(p->now_ms - t.heard_ms, a->timeout_ms + 1);
	zk_ping(a); /* too late: no answer, or it would believe in its session */
	zk_create(a, "/late", "", 0);
	inproc_settle(p);
	ck_told(a, "CLOSED\n");
	take_touches(0, 0); /* that end was told already */
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.watches, 0);
	zk_free(a);
}

TEST(test_silent_client_that_was_cut_may_come_back_before_its_session_ends)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 0);
	inproc_advance(p, a->timeout_ms + 1);
	ck_assert(ask(0, a->session_id, 1).silent);
	zk_attach(b, a); /* while the verdict is on its way */
	inproc_settle(p);
	ck_told(a, "CLOSED\n");
	ck_told(b, "OPEN\n");
	ck_assert_int_eq(b->session_id, a->session_id);
	ck_assert(ask(0, a->session_id, 2).here);
	zk_free(a);
	zk_free(b);
}

TEST(test_client_that_was_silent_for_its_timeout_only_just_is_kept)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	inproc_advance(p, a->timeout_ms);
	struct node_touch t = ask(0, a->session_id, 1);
	ck_assert(t.here && !t.silent);
	ck_assert_int_eq(p->now_ms - t.heard_ms, a->timeout_ms);
	zk_ping(a);
	inproc_settle(p);
	ck_told(a, "-2 OK\n");
	zk_free(a);
}

TEST(test_a_shard_that_loses_its_tree_reports_when_each_client_was_heard)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	inproc_advance(p, 10);
	zk_ping(a);
	inproc_settle(p);
	struct feed_batch fb;
	feed_init(&fb);
	*feed_change(&fb) = (struct change){ .kind = CHANGE_REPLACED };
	ck_assert(srv_feed(p->shards[0], &fb));
	feed_done(&fb);
	struct node_touch t = take_touches(0, 1);
	ck_assert(!t.here && t.session_id == a->session_id && t.generation == 1);
	ck_assert_int_eq(t.heard_ms, p->now_ms);
	zk_free(a);
}

TEST(test_question_right_after_the_end_of_a_connection_knows_when_it_was_heard)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	inproc_advance(p, 10);
	zk_ping(a);
	inproc_settle(p);
	int64_t heard_ms = p->now_ms;
	inproc_advance(p, 10);
	inproc_hang_up(a->link);
	srv_asked(p->shards[0], a->session_id, 1);
	struct node_touch t = take_touches(0, 2);
	ck_assert(!t.here && !t.silent);
	ck_assert_int_eq(t.heard_ms, heard_ms);
	zk_free(a);
}

TEST(test_question_about_another_attach_or_session_is_answered_with_not_here)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	inproc_advance(p, 10 * a->timeout_ms);
	struct node_touch t = ask(0, a->session_id, 2);
	ck_assert(!t.here && !t.silent);
	ck_assert_uint_eq(t.generation, 2);
	ck_assert_int_eq(t.heard_ms, 0);
	t = ask(0, a->session_id + 1, 1);
	ck_assert(!t.here && !t.silent);
	t = ask(1, a->session_id, 1);
	ck_assert(!t.here && !t.silent);
	zk_ping(a); /* nobody was cut for that */
	inproc_settle(p);
	ck_told(a, "-2 OK\n");
	zk_free(a);
}

TEST(test_whole_frame_that_was_not_served_counts_as_heard)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	p->given.stop_writes = true;
	zk_create(a, "/a", "", 0);
	inproc_settle(p);
	inproc_advance(p, 5 * a->timeout_ms);
	struct node_touch t = ask(0, a->session_id, 1);
	ck_assert(t.here && !t.silent);
	ck_assert_int_eq(t.heard_ms, p->now_ms);
	p->given.stop_writes = false;
	inproc_settle(p);
	ck_told(a, "1 OK \"/a\"\n");
	/* a part of one does not: its client may be long gone */
	send_text(a, "\0\0\0\x08\xff", 5);
	inproc_settle(p);
	int64_t heard_ms = p->now_ms;
	inproc_advance(p, a->timeout_ms + 1);
	t = ask(0, a->session_id, 1);
	ck_assert(t.here && t.silent);
	ck_assert_int_eq(t.heard_ms, heard_ms);
	zk_free(a);
}

TEST(test_input_that_was_not_read_yet_counts_as_heard)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	inproc_advance(p, 5 * a->timeout_ms);
	inproc_begin(p, 0);
	ck_assert_ptr_eq(srv_session_conn(p->shards[0], a->session_id), a->link->conn);
	srv_heard(p->shards[0], a->link->conn);
	struct node_touch t = ask(0, a->session_id, 1);
	ck_assert(t.here && !t.silent);
	ck_assert_int_eq(t.heard_ms, p->now_ms);
	ck_assert_ptr_null(srv_session_conn(p->shards[0], a->session_id + 1));
	ck_assert_ptr_null(srv_session_conn(p->shards[1], a->session_id));
	zk_free(a);
}

TEST(test_client_that_does_not_read_its_replies_is_not_heard)
{
	begin_without_asks();
	struct zk_client *a = zk_session(p, 0);
	zk_create(a, "/big", big(1000000), 0);
	inproc_settle(p);
	a->link->reads = false;
	for (int i = 0; i < 5; i++)
		zk_get(a, "/big", false);
	inproc_settle(p);
	ck_assert_uint_gt(inproc_unsent_bytes(a->link), LIMIT_UNREAD_BYTES);
	inproc_advance(p, a->timeout_ms + 1);
	inproc_begin(p, 0);
	srv_heard(p->shards[0], a->link->conn); /* the socket is full of what it said before */
	struct node_touch t = ask(0, a->session_id, 1); /* and a whole frame waits */
	ck_assert(t.here && t.silent);
	inproc_settle(p);
	ck_assert_ptr_null(a->link->conn);
	zk_free(a);
}

/* The old connection ends after the session has moved: its shard's word must not end the session. */
TEST(test_end_of_the_former_connection_does_not_end_a_session_that_moved, .to = 2)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, (uint32_t)_i);
	inproc_live(p, 100);
	zk_attach(b, a);
	inproc_io(p, (uint32_t)_i);
	inproc_core(p);
	inproc_sync(p); /* applied; neither shard has seen it */
	inproc_hang_up(a->link);
	inproc_settle(p);
	ck_told(b, "OPEN\n");
	for (int i = 0; i < 10; i++) {
		inproc_live(p, b->timeout_ms / 2);
		zk_ping(b);
		inproc_settle(p);
		ck_told(b, "-2 OK\n");
	}
	zk_free(a);
	zk_free(b);
}

TEST(test_connections_end_tells_when_it_was_heard_last)
{
	struct zk_client *a = zk_session(p, 0);
	int64_t heard_ms = p->now_ms;
	inproc_advance(p, 700);
	inproc_hang_up(a->link);
	struct node_touch t = take_touches(0, 1);
	ck_assert_int_eq(t.session_id, a->session_id);
	ck_assert_uint_eq(t.generation, 1);
	ck_assert(!t.here && !t.silent);
	ck_assert_int_eq(t.heard_ms, heard_ms);
	zk_free(a);
}

TEST(test_sessions_and_acknowledged_writes_survive_a_restart)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 1);
	zk_create(a, "/a", "kept", 0);
	zk_create(a, "/e", "kept", 1);
	inproc_settle(p);
	ck_told(a, "1 OK \"/a\"\n2 OK \"/e\"\n");
	zk_set(a, "/a", "lost");
	inproc_io(p, 0);
	inproc_core(p); /* not synced */
	inproc_restart(p);
	ck_told(a, "CLOSED\n");
	zk_reconnect(b, p, 1);
	zk_attach(b, a);
	zk_get(b, "/a", false);
	zk_get(b, "/e", false);
	zk_set(b, "/a", "new");
	inproc_settle(p);
	ck_told(b, "OPEN\n1 OK \"kept\"\n2 OK \"kept\"\n3 OK\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_client_that_nobody_has_after_a_restart_gets_its_full_timeout)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 1);
	zk_create(a, "/e", "", 1);
	inproc_settle(p);
	inproc_advance(p, a->timeout_ms - 1);
	inproc_restart(p);
	inproc_live(p, a->timeout_ms - 100);
	zk_reconnect(b, p, 1);
	zk_attach(b, a);
	inproc_settle(p);
	ck_told(b, "OPEN\n");
	zk_free(a);
	zk_free(b);
}

/* --- words and auth */

TEST(test_word_is_answered_and_the_connection_closed)
{
	struct zk_client *c = zk_new(p, 0);
	send_text(c, "ru", 2);
	inproc_settle(p);
	ck_assert_ptr_nonnull(c->link->conn);
	send_text(c, "ok\r\n", 4);
	inproc_settle(p);
	ck_assert_ptr_null(c->link->conn);
	ck_assert_uint_eq(c->link->received.len, 4);
	ck_assert_mem_eq(c->link->received.p, "ruok", 4);
	zk_free(c);
}

TEST(test_word_behind_a_handshake_is_a_frame_like_any_other)
{
	struct zk_client *c = zk_session(p, 0);
	send_text(c, "ruok", 4);
	inproc_settle(p);
	ck_told(c, "CLOSED\n");
	zk_free(c);
}

TEST(test_what_is_behind_auth_waits_for_it)
{
	config.keep_asks = true;
	begin_again();
	struct zk_client *c = zk_session(p, 0);
	zk_auth(c, "digest", "al:x");
	zk_get(c, "/", false);
	inproc_settle(p);
	ck_told(c, "");
	struct srv_message *m = inproc_take(p, 0, SRV_LOGIN);
	struct srv_auth ask = m->auth;
	srv_message_free(m);
	ck_assert(rt_slice_is(ask.scheme, "digest") && rt_slice_is(ask.credential, "al:x"));
	srv_auth_add(p->shards[0], ask.conn, rt_slice_str("digest"), rt_slice_str("al:hash"));
	srv_auth_answer(p->shards[0], ask.conn, true);
	ck_assert_ptr_null(inproc_take(p, 0, SRV_LOGIN));
	inproc_settle(p);
	ck_told(c, "-4 OK\n1 OK \"\"\n");
	zk_free(c);
}

TEST(test_word_that_waits_for_its_answer_is_not_read_any_more)
{
	begin_without_asks();
	struct zk_client *c = zk_new(p, 0);
	send_text(c, "ruok", 4);
	inproc_settle(p);
	ck_assert(!srv_reading(c->link->conn));
	ck_assert(!srv_idle(p->shards[0]));
	for (int i = 0; i < 100; i++)
		send_text(c, big(10000), 10000);
	inproc_settle(p);
	ck_assert_uint_eq(c->link->to_server_at, 4);
	struct srv_message *m = inproc_take(p, 0, SRV_WORD);
	struct srv_word word = m->word;
	srv_message_free(m);
	ck_assert_str_eq(word.word, "ruok");
	ck_assert_ptr_null(inproc_take(p, 0, SRV_WORD));
	srv_word_answer(p->shards[0], word.conn, rt_slice_str("imok"));
	inproc_settle(p);
	ck_assert_ptr_null(c->link->conn);
	ck_assert_uint_eq(c->link->received.len, 4);
	zk_free(c);
}

TEST(test_identities_of_a_connection_are_bounded)
{
	struct zk_client *c = zk_session(p, 0);
	char id[1020];
	int told = 0;
	memset(id, 'x', sizeof id);
	id[sizeof id - 1] = '\0';
	for (int i = 0; i < 20; i++) {
		snprintf(id, 10, "user%03d", i / 2); /* each twice: counted once */
		id[7] = ':';
		id[8] = 'h';
		id[9] = 'x';
		zk_auth(c, "digest", id);
	}
	zk_create(c, "/never", "", 0);
	inproc_settle(p);
	const char *text = zk_told(c);
	for (; strncmp(text, "-4 OK\n", 6) == 0; text += 6)
		told++;
	ck_assert_str_eq(text, "-4 AUTH_FAILED\nCLOSED\n");
	ck_assert_int_le((told / 2 + 1) * 1020, (int)LIMIT_IDENTITY_BYTES);
	ck_assert_int_gt((told / 2 + 2) * 1020, (int)LIMIT_IDENTITY_BYTES);
	zk_free(c);
}

TEST(test_writes_with_all_identities_and_the_largest_frame_fit_an_entry)
{
	struct zk_client *c = zk_session(p, 0);
	zk_auth(c, "digest", big(LIMIT_IDENTITY_BYTES - 100));
	zk_create(c, "/a", "", 0);
	zk_set(c, "/a", big(LIMIT_FRAME_BYTES - 22));
	inproc_settle(p);
	ck_told(c, "-4 OK\n1 OK \"/a\"\n2 OK\n");
	zk_free(c);
}

TEST(test_refused_auth_is_answered_and_closes_the_connection_not_the_session)
{
	struct zk_client *c = zk_session(p, 0), *d = zk_new(p, 0);
	zk_auth(c, "nonsense", "x");
	zk_get(c, "/", false);
	inproc_settle(p);
	ck_told(c, "-4 AUTH_FAILED\nCLOSED\n");
	zk_attach(d, c);
	inproc_settle(p);
	ck_told(d, "OPEN\n");
	zk_free(c);
	zk_free(d);
}

TEST(test_auth_of_several_connections_at_once)
{
	struct zk_client *c[8];
	for (int i = 0; i < 8; i++) {
		c[i] = zk_session(p, 0);
		zk_auth(c[i], i % 2 ? "digest" : "nonsense",
			i % 4 == 1 ? "short:x" : big(1000 + 500 * (size_t)i));
	}
	inproc_settle(p);
	for (int i = 0; i < 8; i++) {
		ck_told(c[i], i % 2 ? "-4 OK\n" : "-4 AUTH_FAILED\nCLOSED\n");
		zk_free(c[i]);
	}
}
