/* A shard of the server at its bounds: what waits, what is refused, and who goes on. One rule a test. */
#include "common/locks/rc_places.h"
#include "tests/unit/server/one_server.h"

TEST_CASE("bounds", .setup = begin, .teardown = end);

TEST(test_frames_above_the_limit_end_the_connection, .to = 4)
{
	static const uint32_t lengths[] = { LIMIT_FRAME_BYTES, LIMIT_FRAME_BYTES + 1, 0x80000000u,
		0xffffffffu };
	struct zk_client *c = zk_session(p, 0);
	uint8_t head[4];
	rt_store32(head, lengths[_i]);
	inproc_send(c->link, rt_slice_of(head, 4));
	inproc_settle(p);
	ck_told(c, _i == 0 ? "" : "CLOSED\n");
	zk_free(c);
}

TEST(test_frame_of_exactly_the_limit_is_taken)
{
	struct zk_client *c = zk_session(p, 0);
	/* header 8, path 4 + 2, data 4, version 4 */
	zk_create(c, "/a", "", 0);
	zk_set(c, "/a", big(LIMIT_FRAME_BYTES - 22));
	zk_get(c, "/a", false);
	inproc_settle(p);
	ck_assert_str_eq(
		zk_told(c) + strlen("1 OK \"/a\"\n2 OK\n3 OK \"") + LIMIT_FRAME_BYTES - 22, "\"\n");
	zk_free(c);
}

TEST(test_frame_too_short_for_a_header_ends_the_connection, .to = 9)
{
	struct zk_client *c = zk_session(p, 0);
	uint8_t frame[12] = { 0, 0, 0, (uint8_t)_i };
	inproc_send(c->link, rt_slice_of(frame, 4 + (size_t)_i));
	inproc_settle(p);
	ck_told(c, _i == 8 ? "0 UNIMPLEMENTED\n" : "CLOSED\n");
	zk_free(c);
}

TEST(test_client_that_does_not_read_is_not_read_either)
{
	struct zk_client *c = zk_session(p, 0), *d = zk_session(p, 0);
	size_t one = 100000;
	zk_create(c, "/big", big(one), 0);
	inproc_settle(p);
	zk_told(c);
	c->link->reads = false;
	c->link->window_bytes = 1000;
	for (int i = 0; i < 1000; i++)
		zk_get(c, "/big", false);
	for (int i = 0; i < 10000; i++)
		zk_ping(c);
	inproc_settle(p);
	size_t waiting = inproc_unsent_bytes(c->link);
	ck_assert_uint_gt(waiting, LIMIT_UNREAD_BYTES);
	ck_assert_uint_le(waiting, LIMIT_UNREAD_BYTES + one + 1000);
	ck_assert(!srv_reading(c->link->conn));
	ck_assert_uint_lt(c->link->to_server_at, c->link->to_server.len);
	zk_get(d, "/", false); /* it slows down only itself */
	inproc_settle(p);
	ck_told(d, "1 OK \"\"\n");
	c->link->reads = true;
	inproc_settle(p);
	struct zk_reply m;
	int32_t gets = 0, pings = 0;
	while (zk_next(c, &m)) {
		if (m.xid == WIRE_XID_PING)
			pings++;
		else
			ck_assert_int_eq(m.xid, 2 + gets++);
	}
	ck_assert_int_eq(gets, 1000);
	ck_assert_int_eq(pings, 10000);
	zk_free(c);
	zk_free(d);
}

TEST(test_events_for_a_client_that_never_reads_end_its_connection_at_a_bound)
{
	config.reply_bytes = 1 << 20;
	begin_again();
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0);
	char path[2000];
	memset(path, 'p', sizeof path);
	path[0] = '/';
	for (int i = 0; i < 3000; i++) {
		snprintf(path + sizeof path - 16, 16, "%08d", i);
		zk_exists(b, path, true);
	}
	inproc_settle(p);
	b->link->reads = false;
	for (int i = 0; i < 3000; i++) {
		snprintf(path + sizeof path - 16, 16, "%08d", i);
		zk_create(a, path, "", 0);
	}
	inproc_settle(p);
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_ptr_null(b->link->conn);
	ck_assert_uint_gt(st.events, LIMIT_UNREAD_BYTES / sizeof path);
	ck_assert_uint_lt(st.events, 3000);
	ck_assert_uint_eq(st.watches, 0);
	zk_free(a);
	zk_free(b);
}

TEST(test_listing_above_the_reply_limit_is_refused_not_cut)
{
	config.reply_bytes = 1000;
	begin_again();
	struct zk_client *c = zk_session(p, 0);
	char path[64];
	for (int i = 0; i < 50; i++) {
		snprintf(path, sizeof path, "/a-name-of-some-length-%03d", i);
		zk_create(c, path, "", 0);
	}
	inproc_settle(p);
	zk_told(c);
	zk_children(c, "/", false);
	zk_get(c, "/", false);
	zk_children(c, "/", true);
	inproc_settle(p);
	ck_told(c, "51 SYSTEM_ERROR\n52 OK \"\"\n53 SYSTEM_ERROR\nCLOSED\n");
	zk_free(c);
}

TEST(test_writes_in_flight_of_a_connection_are_bounded)
{
	config.writes_in_flight = 3;
	begin_again();
	struct zk_client *c = zk_session(p, 0);
	for (int i = 0; i < 10; i++)
		zk_create(c, "/s-", "", 2);
	inproc_io(p, 0);
	inproc_io(p, 0);
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.outstanding, 3);
	inproc_settle(p);
	ck_assert_str_eq(
		zk_told(c) + 9 * strlen("1 OK \"/s-0000000000\"\n"), "10 OK \"/s-0000000009\"\n");
	zk_free(c);
}

TEST(test_writes_in_flight_of_all_are_bounded_and_everybody_gets_on)
{
	config.writes_in_flight_all = 4;
	begin_again();
	struct zk_client *c[5];
	for (int i = 0; i < 5; i++)
		c[i] = zk_session(p, 0);
	for (int n = 0; n < 20; n++)
		for (int i = 0; i < 5; i++)
			zk_set(c[i], "/", "x");
	inproc_io(p, 0);
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.outstanding, 4);
	inproc_settle(p);
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.outstanding, 0);
	for (int i = 0; i < 5; i++) {
		ck_assert_uint_eq(
			strlen(zk_told(c[i])), 9 * strlen("1 OK\n") + 11 * strlen("10 OK\n"));
		zk_free(c[i]);
	}
}

/* Would catch: whoever has an answer, or has connected first, takes the room again, and the others wait for ever. */
TEST(test_connections_take_turns_at_the_room_for_writes, .to = 2)
{
	config.writes_in_flight_all = 1;
	begin_again();
	struct zk_client *c[3];
	for (int i = 0; i < 3; i++)
		c[i] = zk_session(p, 0);
	for (int n = 0; n < 10; n++) {
		for (int i = 0; i < 2; i++) {
			zk_set(c[i], "/", "x");
			if (_i)
				zk_get(c[i], "/", false);
		}
	}
	inproc_io(p, 0);
	zk_create(c[2], "/late", "", 0);
	inproc_io(p, 0);
	int64_t before = state_zxid(node_state(p->node));
	while (strlen(zk_told(c[2])) == 0) {
		ck_assert_int_lt(state_zxid(node_state(p->node)), before + 5);
		inproc_core(p);
		inproc_sync(p);
		inproc_core(p);
		inproc_io(p, 0);
	}
	for (int i = 0; i < 3; i++)
		zk_free(c[i]);
}

TEST(test_the_outcome_of_a_reconfig_needs_no_room_among_the_writes)
{
	config.writes_in_flight_all = 1;
	config.reconfig_enabled = true;
	begin_again();
	struct zk_client *writer = zk_session(p, 0), *admin = zk_new(p, 0);
	admin->extended = true;
	zk_open(admin);
	inproc_settle(p);
	zk_set(writer, "/", "x");
	inproc_io(p, 0);
	zk_send(admin, WIRE_OP_RECONFIG, rt_slice_str(""));
	inproc_io(p, 0); /* checks the bounds */
	inproc_settle(p);
	struct zk_reply reply;
	ck_assert(zk_next(admin, &reply));
	ck_assert_int_eq(reply.err, ZK_MARSHALLING_ERROR);
	zk_free(writer);
	zk_free(admin);
}

/* c sends an operation with a record of the schema as its body. */
#define SEND(c, op, record, ...)                                                                   \
	do {                                                                                       \
		struct rt_buf body_;                                                               \
		rt_buf_init(&body_, 1000);                                                         \
		MAKE(&body_, record, __VA_ARGS__);                                                 \
		zk_send(c, op, make_slice(&body_));                                                \
		rt_buf_done(&body_);                                                               \
	} while (0)

/* A multi that deletes /none, does what op says to /kept, and checks it. */
static void send_multi(struct zk_client *c, int32_t op)
{
	struct rt_slice path = rt_slice_str("/kept");
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	MAKE(&b, wire_multi_header, { .type = WIRE_OP_CHECK, .err = -1 });
	MAKE(&b, wire_check_version_request, { path, -1 });
	MAKE(&b, wire_multi_header, { .type = op, .err = -1 });
	if (op == WIRE_OP_SET_DATA)
		MAKE(&b, wire_set_data_request, { path, rt_slice_str("x"), -1 });
	else if (op == WIRE_OP_DELETE)
		MAKE(&b, wire_delete_request, { rt_slice_str("/kept/child"), -1 });
	else
		MAKE(&b, wire_create_request,
			{ .path = rt_slice_str("/new"), .acl = make_open_acl() });
	MAKE(&b, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	zk_send(c, WIRE_OP_MULTI, make_slice(&b));
	rt_buf_done(&b);
}

TEST(test_growth_is_refused_in_its_order_and_the_rest_goes_on)
{
	struct zk_client *c = zk_session(p, 0), *d = zk_session(p, 0);
	struct wire_create_request create = { .path = rt_slice_str("/new"),
		.acl = make_open_acl() };
	zk_create(c, "/kept", "data", 0);
	zk_create(c, "/kept/child", "", 0);
	zk_create(c, "/gone", "", 0);
	inproc_settle(p);
	zk_told(c);
	int64_t before = state_zxid(node_state(p->node));
	p->given.refuse_growth = true;
	zk_delete(c, "/gone");       /* 4 */
	zk_create(c, "/new", "", 0); /* 5 */
	SEND(c, WIRE_OP_CREATE2, wire_create_request, create);
	zk_set(c, "/kept", "");
	SEND(c, WIRE_OP_SET_ACL, wire_set_acl_request,
		{ rt_slice_str("/kept"), make_open_acl(), -1 });
	send_multi(c, WIRE_OP_CREATE); /* 9 */
	send_multi(c, WIRE_OP_CREATE2);
	send_multi(c, WIRE_OP_SET_DATA);
	zk_send(c, WIRE_OP_CREATE, rt_slice_str("?")); /* 12 */
	send_multi(c, WIRE_OP_DELETE);
	zk_get(c, "/kept", true);
	zk_delete(c, "/none"); /* 15 */
	zk_sync(c, "/");
	zk_ping(c);
	zk_close(c); /* 17 */
	inproc_settle(p);
	ck_told(c, "4 OK\n5 SYSTEM_ERROR\n6 SYSTEM_ERROR\n7 SYSTEM_ERROR\n8 SYSTEM_ERROR\n"
		   "9 SYSTEM_ERROR\n10 SYSTEM_ERROR\n11 SYSTEM_ERROR\n12 MARSHALLING_ERROR\n13 OK\n"
		   "14 OK \"data\"\n15 NO_NODE\n16 OK \"/\"\n-2 OK\n17 OK\nCLOSED\n");
	/* two deletes, a multi and the end: nothing of what was refused is in the log */
	ck_assert_int_eq(state_zxid(node_state(p->node)), before + 4);
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.growth_refused, 7);
	p->given.refuse_growth = false;
	zk_create(d, "/new", "", 0);
	inproc_settle(p);
	ck_told(d, "1 OK \"/new\"\n");
	zk_free(c);
	zk_free(d);
}

TEST(test_refused_multi_has_no_body_for_clickhouse)
{
	struct zk_client *c = zk_session(p, 0);
	struct zk_reply m;
	p->given.refuse_growth = true;
	send_multi(c, WIRE_OP_CREATE);
	zk_get(c, "/keeper/feature_flags", false);
	send_multi(c, WIRE_OP_CREATE);
	inproc_settle(p);
	ck_assert(zk_next(c, &m) && m.err == ZK_SYSTEM_ERROR && m.body.len > 0);
	ck_assert(zk_next(c, &m) && m.err == ZK_NO_NODE);
	ck_assert(zk_next(c, &m) && m.err == ZK_SYSTEM_ERROR && m.body.len == 0);
	zk_free(c);
}

/* Returns how many of five ephemeral nodes of 4 kB a new connection can create. */
static int take_reserve(void)
{
	static char data[3950];
	struct zk_client *c = zk_session(p, 0);
	int created = 0;
	memset(data, 'x', sizeof data - 1);
	for (int i = 0; i < 5; i++)
		zk_create(c, "/e", data, WIRE_CREATE_MODE_EPHEMERAL_SEQUENTIAL);
	inproc_settle(p);
	for (struct zk_reply m; zk_next(c, &m);)
		created += m.err == ZK_OK;
	zk_free(c);
	return created;
}

TEST(test_full_server_has_a_bounded_reserve_for_ephemeral_nodes)
{
	for (int shortage = 0; shortage < 2; shortage++) {
		p->given.refuse_growth = true;
		for (int i = 0; i < 16; i++)
			ck_assert_int_eq(take_reserve(), 4);
		ck_assert_int_eq(take_reserve(), 0);
		p->given.refuse_growth = false;
		ck_assert_int_eq(take_reserve(), 5);
	}
}

TEST(test_an_election_has_a_reserve_that_a_lock_cannot_use)
{
	struct zk_client *c = zk_session(p, 0);
	struct zk_reply m;
	p->given.refuse_growth = true;
	while (take_reserve() > 0)
		continue;
	for (int is_election = 0; is_election < 2; is_election++) {
		const char *path = is_election ? "/" RC_ELECTION_INFIX "_w__lock__" : "/_w__lock__";
		zk_create(c, path, big(3950), WIRE_CREATE_MODE_EPHEMERAL_TEMPLATE);
		inproc_settle(p);
		ck_assert(zk_next(c, &m));
		ck_assert_int_eq(m.err, is_election ? ZK_OK : ZK_SYSTEM_ERROR);
	}
	zk_free(c);
}

TEST(test_client_without_its_ephemeral_node_is_disconnected_when_there_is_space)
{
	struct zk_client *latch = zk_session(p, 0), *writer = zk_session(p, 0);
	p->given.audit_pressure = AUDIT_UNAVAILABLE; /* for which there is no reserve */
	zk_create(latch, "/e", "", WIRE_CREATE_MODE_EPHEMERAL);
	zk_create(writer, "/p", "", 0);
	inproc_settle(p);
	ck_told(latch, "1 SYSTEM_ERROR\n");
	p->given.audit_pressure = SRV_UNRESTRICTED.audit_pressure;
	zk_ping(writer);
	inproc_settle(p);
	ck_told(latch, "CLOSED\n");
	ck_told(writer, "1 SYSTEM_ERROR\n-2 OK\n");
	zk_free(latch);
	zk_free(writer);
}

/* They all go in one step, which takes memory for their paths. */
TEST(test_paths_of_a_sessions_ephemeral_nodes_are_bounded)
{
	enum { LENGTH = 1000000, FIT = (int)DISK_EPHEMERAL_BYTES / LENGTH };
	static char path[LENGTH + 1];
	struct zk_client *c = zk_session(p, 0);
	char want[64];
	memset(path, 'x', LENGTH);
	path[0] = '/';
	for (int i = 0; i < FIT; i++) {
		path[1] = (char)('0' + i);
		zk_create(c, path, "", 1);
		inproc_settle(p);
	}
	zk_told(c);
	path[1] = 'y';
	zk_create(c, path, "", 1);
	zk_create(c, "/short", "", 1);
	path[1] = '0';
	zk_delete(c, path);
	zk_create(c, "/z", path + 2, 1);
	inproc_settle(p);
	snprintf(want, sizeof want, "%d SYSTEM_ERROR\n%d OK \"/short\"\n%d OK\n%d OK \"/z\"\n",
		FIT + 1, FIT + 2, FIT + 3, FIT + 4);
	ck_told(c, want);
	zk_free(c);
}

TEST(test_sessions_open_and_move_while_growth_is_refused)
{
	p->given.refuse_growth = true;
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 0);
	zk_attach(b, a);
	inproc_settle(p);
	ck_told(b, "OPEN\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_bytes_of_a_connections_writes_in_flight_are_bounded)
{
	enum { ONE = 100000, COUNT = 100 };
	struct zk_client *c = zk_session(p, 0);
	inproc_live(p, 2100); /* until the core no longer takes it for a quiet client */
	for (int i = 0; i < COUNT; i++)
		zk_set(c, "/", big(ONE));
	for (int i = 0; i < 1000; i++)
		inproc_io(p, 0);
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_gt(st.outstanding * (ONE + 100), LIMIT_WRITE_BYTES_IN_FLIGHT);
	ck_assert_uint_le((st.outstanding - 1) * ONE, LIMIT_WRITE_BYTES_IN_FLIGHT);
	inproc_settle(p);
	struct zk_reply m;
	for (int i = 0; i < COUNT; i++) {
		ck_assert(zk_next(c, &m));
		ck_assert_int_eq(m.xid, i + 1);
		ck_assert_int_eq(m.err, 0);
	}
	ck_told(c, "");
	zk_free(c);
}

TEST(test_bytes_of_a_turns_proposals_are_bounded_and_the_next_goes_on)
{
	enum { CLIENTS = 20, ONE = 1000000 };
	struct zk_client *c[CLIENTS];
	struct srv *s = p->shards[0];
	struct srv_stats st;
	for (int i = 0; i < CLIENTS; i++)
		c[i] = zk_session(p, 0);
	/* each with a whole frame that waits */
	p->given.stop_writes = true;
	for (int i = 0; i < CLIENTS; i++)
		zk_set(c[i], "/", big(ONE));
	inproc_settle(p);
	p->given.stop_writes = false;
	for (uint64_t taken = 0; taken < CLIENTS;) {
		inproc_io(p, 0);
		ck_assert_ptr_null(srv_next_message(s)); /* taken, all of them */
		srv_stats(s, &st);
		uint64_t turn = st.outstanding - taken;
		ck_assert_uint_gt(turn, 0);
		ck_assert_uint_le((turn - 1) * ONE, LIMIT_TURN_PROPOSAL_BYTES);
		taken = st.outstanding;
		if (taken == CLIENTS)
			break;
		ck_assert_uint_ge(turn * (ONE + 200), LIMIT_TURN_PROPOSAL_BYTES);
		ck_assert(srv_has_work(s)); /* to take is to make room: who waited is ready */
	}
	inproc_settle(p);
	for (int i = 0; i < CLIENTS; i++) {
		ck_told(c[i], "1 OK\n");
		zk_free(c[i]);
	}
}

/* A path of a million bytes. */
static const char *watched(int number)
{
	static char path[1000001];
	memset(path, 'w', sizeof path - 1);
	path[0] = '/';
	snprintf(path + sizeof path - 5, 5, "%04d", number);
	return path;
}

TEST(test_bytes_of_a_connections_watches_are_bounded)
{
	enum { FIT = LIMIT_WATCH_BYTES / 1000000 };
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0);
	struct zk_reply m;
	struct srv_stats st;
	for (int i = 0; i < FIT; i++)
		zk_exists(b, watched(i), true);
	inproc_settle(p);
	for (int i = 0; i < FIT; i++) {
		ck_assert(zk_next(b, &m));
		ck_assert_int_eq(m.err, ZK_NO_NODE);
	}
	zk_create(a, watched(FIT), "data", 0);
	zk_create(a, "/small", "", 0);
	inproc_settle(p);
	zk_told(a);
	zk_exists(b, watched(0), true); /* it has that one already */
	zk_get(b, watched(FIT), false);
	zk_exists(b, "/small", true); /* for that there is room */
	inproc_settle(p);
	ck_told(b, "34 NO_NODE\n35 OK \"data\"\n36 OK\n");
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.watches, FIT + 1);
	ck_assert_uint_eq(st.watch_paths, FIT + 1);
	zk_exists(a, watched(FIT), true); /* others have their own */
	inproc_settle(p);
	ck_told(a, "3 OK\n");
	zk_create(a, watched(3), "", 0); /* one is gone: room again */
	inproc_settle(p);
	ck_assert(zk_next(b, &m));
	ck_assert(m.event);
	zk_get(b, watched(FIT), true);
	zk_children(b, watched(FIT), true);
	inproc_settle(p);
	ck_told(b, "37 OK \"data\"\n38 SYSTEM_ERROR\nCLOSED\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_set_watches_beyond_the_bound_ends_the_connection)
{
	struct zk_client *b = zk_session(p, 0);
	for (int i = 0; i < (int)(LIMIT_WATCH_BYTES / 1000000); i++)
		zk_exists(b, watched(i), true);
	inproc_settle(p);
	zk_told(b);
	struct rt_buf body;
	rt_buf_init(&body, 2 << 20);
	rt_buf_put(&body, "\0\0\0\0\0\0\0\0\0\0\0\0", 12); /* no data watches */
	put_paths(&body, watched(1000));
	rt_buf_put(&body, "\0\0\0\0", 4);
	zk_send(b, WIRE_OP_SET_WATCHES, make_slice(&body));
	zk_get(b, "/", false);
	inproc_settle(p);
	ck_told(b, "CLOSED\n");
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.watches, 0);
	ck_assert_uint_eq(st.watch_paths, 0);
	rt_buf_done(&body);
	zk_free(b);
}

/* How many frames have come that were not taken yet, and they are taken. */
static size_t take_frames(struct zk_client *c)
{
	struct rt_slice frame;
	size_t n = 0;
	while (inproc_frame(c->link, &frame))
		n++;
	return n;
}

TEST(test_pipeline_of_reads_lets_the_tree_go_after_a_turns_worth)
{
	struct zk_client *d = zk_session(p, 0), *c = zk_session(p, 0);
	/* all of them wait in its buffer behind a write */
	p->given.stop_writes = true;
	zk_create(c, "/a", "", 0);
	for (int i = 0; i < 5000; i++)
		zk_exists(c, "/", false);
	inproc_settle(p);
	p->given.stop_writes = false;
	inproc_io(p, 0);
	inproc_core(p);
	inproc_sync(p);
	ck_assert_uint_eq(take_frames(c), 0);
	inproc_io(p, 0);
	ck_assert_uint_eq(take_frames(c), 1 + 2 * LIMIT_TURN_READS); /* deferred ones, and others */
	zk_exists(d, "/", false); /* waits for its turn, not for all of them */
	inproc_io(p, 0);
	inproc_io(p, 0);
	ck_assert_uint_eq(take_frames(d), 1);
	inproc_settle(p);
	ck_assert_uint_eq(take_frames(c), 5000 - 2 * LIMIT_TURN_READS);
	zk_free(c);
	zk_free(d);
}

TEST(test_pipeline_of_large_reads_lets_the_tree_go_after_a_turns_bytes)
{
	enum { ONE = 100000, COUNT = 50 };
	struct zk_client *c = zk_session(p, 0);
	zk_create(c, "/big", big(ONE), 0);
	inproc_settle(p);
	take_frames(c);
	for (int i = 0; i < COUNT; i++)
		zk_get(c, "/big", false);
	size_t all = 0;
	while (all < COUNT) {
		inproc_io(p, 0);
		size_t turn = take_frames(c);
		ck_assert_uint_gt(turn, 0);
		ck_assert_uint_le((turn - 1) * ONE, LIMIT_TURN_REPLY_BYTES);
		all += turn;
	}
	ck_assert_uint_eq(all, COUNT);
	zk_free(c);
}

TEST(test_held_writes_wait_and_reads_in_front_of_them_do_not)
{
	struct zk_client *c = zk_session(p, 0), *d = zk_session(p, 0);
	p->given.stop_writes = true;
	zk_get(c, "/", false);
	zk_create(c, "/a", "", 0);
	zk_get(c, "/a", false);
	zk_get(d, "/", false);
	inproc_settle(p);
	ck_told(c, "1 OK \"\"\n");
	ck_told(d, "1 OK \"\"\n");
	p->given.stop_writes = false;
	inproc_settle(p);
	ck_told(c, "2 OK \"/a\"\n3 OK \"\"\n");
	zk_free(c);
	zk_free(d);
}

TEST(test_hanging_up_with_writes_in_flight_gives_their_room_back)
{
	struct zk_client *c = zk_session(p, 0);
	for (int i = 0; i < 10; i++)
		zk_create(c, "/s-", "", 2);
	inproc_io(p, 0);
	inproc_hang_up(c->link);
	struct zk_client *d = zk_session(p, 0); /* in the same slot */
	zk_children(d, "/", false);
	inproc_settle(p);
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.outstanding, 0);
	ck_told(d, "1 OK 11 names\n");
	zk_free(c);
	zk_free(d);
}

/* Clients that each do what one may, and together too much. */
TEST(test_stalled_senders_are_shed_and_the_others_served)
{
	enum { MANY = 20 };
	struct zk_client *c = zk_session(p, 0), *heavy[MANY];
	struct srv_stats st;
	static uint8_t half[600000];
	rt_store32(half, 1000000);
	p->budget.client_bytes = 10 * 1100000u;
	for (int i = 0; i < MANY; i++) {
		heavy[i] = zk_session(p, 0);
		inproc_send(heavy[i]->link,
			rt_slice_of(half, (uint32_t)sizeof half - (uint32_t)i * 1000));
	}
	inproc_settle(p);
	/* Iterations that do not look at the sockets show nothing about the clients. */
	for (int ms = 0; ms < 2 * POOL_STEP_MS; ms += 250) {
		p->now_ms += 250;
		inproc_begin(p, 0);
	}
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.shed, 0);
	for (int ms = 0; ms < POOL_STEP_MS + 1000; ms += 250) {
		ck_assert_uint_le(srv_client_bytes(p->shards[0]), p->budget.client_bytes);
		p->now_ms += 250;
		inproc_io(p, 0);
	}
	inproc_settle(p);
	srv_stats(p->shards[0], &st);
	ck_assert_uint_gt(st.shed, 0);
	ck_assert_uint_lt(st.shed, MANY);
	ck_assert_uint_eq(st.connections, MANY + 1 - st.shed);
	zk_sync(c, "/here");
	inproc_settle(p);
	ck_assert_str_eq(zk_told(c), "1 OK \"/here\"\n");
	for (int i = 0; i < MANY; i++) {
		if (heavy[i]->link->conn != NULL)
			inproc_hang_up(heavy[i]->link);
		zk_free(heavy[i]);
	}
	inproc_settle(p);
	ck_assert_uint_lt(srv_client_bytes(p->shards[0]), 100000);
	zk_free(c);
}

TEST(test_idle_says_when_nothing_is_lost_by_closing)
{
	struct zk_client *c = zk_session(p, 0);
	ck_assert(srv_idle(p->shards[0]));
	zk_create(c, "/a", "", 0);
	inproc_io(p, 0);
	ck_assert(!srv_idle(p->shards[0]));
	inproc_settle(p);
	ck_assert(srv_idle(p->shards[0]));
	zk_free(c);
}
