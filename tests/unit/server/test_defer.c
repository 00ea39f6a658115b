/* Reads between the writes of one connection, which the later writes pass (srv_defer.c). */
#include <stdcountof.h>

#include "tests/unit/server/one_server.h"

#include "daemon/core/state/state_capture.h"

static struct zk_client *a, *b;

static void begin_with_node(void)
{
	begin();
	a = zk_session(p, 0);
	b = zk_session(p, 1);
	zk_create(b, "/n", "0", 0);
	inproc_settle(p);
}

static void finish(void)
{
	zk_free(a);
	zk_free(b);
	end();
}

static void run_without_sync(void)
{
	while (inproc_io(p, 0) || inproc_core(p))
		continue;
}

static void sync_once(void)
{
	ck_assert(inproc_sync(p));
	run_without_sync();
}

static uint64_t writes_in_flight(void)
{
	struct srv_stats stats;
	run_without_sync();
	srv_stats(p->shards[0], &stats);
	return stats.outstanding;
}

TEST(test_a_read_shows_the_writes_before_it_and_watches_those_behind_it)
{
	begin_with_node();
	zk_set(a, "/n", "1");
	zk_get(a, "/n", true);
	zk_sync(a, "/");
	zk_set(a, "/n", "2");
	zk_get(a, "/n", false);
	zk_create(a, "/n", "fails", 0);
	zk_get(a, "/n", false);
	zk_delete(a, "/n");
	zk_get(a, "/n", false);
	ck_assert_uint_eq(writes_in_flight(), 4);
	ck_told(a, "");
	inproc_settle(p);
	ck_told(a, "1 OK\n2 OK \"1\"\n3 OK \"/\"\nEVENT DATA_CHANGED \"/n\"\n4 OK\n5 OK \"2\"\n"
		   "6 NODE_EXISTS\n7 OK \"2\"\n8 OK\n9 NO_NODE\n");
	finish();
}

TEST(test_a_read_does_not_wait_for_the_write_that_has_passed_it)
{
	begin_with_node();
	zk_set(a, "/n", "1");
	zk_get(a, "/n", false);
	run_without_sync();
	zk_set(a, "/n", "2");
	ck_assert(inproc_io(p, 0)); /* which proposes it, too late for the first sync */
	sync_once();
	ck_told(a, "1 OK\n2 OK \"1\"\n");
	sync_once();
	ck_told(a, "3 OK\n");
	finish();
}

TEST(test_neither_a_refusal_nor_a_close_overtakes_a_read)
{
	begin_with_node();
	zk_sync(a, "/");
	zk_send(a, WIRE_OP_SET_DATA, rt_slice_str(""));
	zk_create(a, "/e", "e", 1);
	zk_get(a, "/e", false);
	zk_close(a);
	inproc_settle(p);
	ck_told(a, "1 OK \"/\"\n2 MARSHALLING_ERROR\n3 OK \"/e\"\n4 OK \"e\"\n5 OK\nCLOSED\n");
	finish();
}

TEST(test_a_session_that_has_moved_gets_no_reply)
{
	begin_with_node();
	struct zk_client *again = zk_new(p, 1);
	zk_attach(again, a);
	inproc_io(p, 1);
	zk_set(a, "/n", "1");
	zk_get(a, "/n", true);
	zk_set(a, "/n", "2");
	ck_assert_uint_eq(writes_in_flight(), 2);
	inproc_settle(p);
	ck_told(a, "CLOSED\n");
	ck_assert(!srv_has_watches(p->shards[0]));
	zk_free(again);
	finish();
}

/* Too many reads, too large replies, a long listing, and replies that its own write makes too large. */
TEST(test_huge_reads_hold_up_the_writes_behind_them, .to = 4)
{
	begin_with_node();
	zk_set(b, "/n", big(_i == 1 ? 1000000 : 1));
	for (uint32_t i = 0; _i == 2 && i <= LIMIT_SLICE_CHILDREN; i++)
		zk_create(b, "/n/", "", 2);
	inproc_settle(p);

	const uint32_t counts[] = { LIMIT_DEFERRED_NODES + 1, 5, 1, 500 };
	zk_set(a, _i == 3 ? "/n" : "/", big(_i == 3 ? 15000 : 1));
	for (uint32_t i = 0; i < counts[_i]; i++)
		(_i == 2 ? zk_children : zk_get)(a, "/n", false);
	int32_t last = zk_set(a, "/", ""), xid = 0;
	ck_assert_uint_eq(writes_in_flight(), 1);
	inproc_settle(p);
	for (struct zk_reply reply; zk_next(a, &reply);)
		ck_assert(reply.xid == ++xid && reply.err == ZK_OK);
	ck_assert_int_eq(xid, last);
	finish();
}

/* The names are in the log, but not in the tree yet, when the listings are deferred. */
TEST(test_a_directory_that_grows_meanwhile_is_listed, .to = 3)
{
	enum { NAME_BYTES = 200000, LISTINGS = CAPTURE_BYTES_MAX / NAME_BYTES + 1 };
	static char path[NAME_BYTES + 4] = "/n/";
	memset(path + 3, 'x', NAME_BYTES);
	begin_with_node();
	struct zk_client *creator = _i == 2 ? a : b;
	zk_create(creator, path, "", 0);
	while (inproc_io(p, 1))
		continue;

	int listings = _i == 0 ? 2 : LISTINGS, listed = 0;
	zk_set(a, "/", "");
	for (int i = 0; i < listings; i++)
		zk_children(a, "/n", false);
	zk_delete(a, "/none");
	while (inproc_io(p, 0))
		continue;
	inproc_settle(p);
	for (struct zk_reply reply; zk_next(a, &reply);)
		listed += reply.op == WIRE_OP_GET_CHILDREN && reply.body.len > NAME_BYTES;
	ck_assert_int_eq(listed, listings);
	finish();
}

/* Has b's children of /n enter the log, but not the tree. */
static void grow(uint32_t count, size_t name_bytes)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	rt_buf_fmt(&path, "/n/%s", big(name_bytes));
	rt_buf_char(&path, '\0');
	for (uint32_t i = 0; i < count; i++)
		zk_create(b, (const char *)path.p, "", 2);
	rt_buf_done(&path);
	while (inproc_io(p, 1))
		continue;
}

static int count_listings(struct zk_client *c, uint32_t children)
{
	int count = 0;
	for (struct zk_reply reply; zk_next(c, &reply);)
		count += reply.op == WIRE_OP_GET_CHILDREN && rt_load32(reply.body.p) == children;
	return count;
}

/* Together they take many times the pool. In the second case they have also outgrown one slice. */
TEST(test_listings_that_have_grown_wait_for_memory, .to = 2)
{
	enum { CLIENTS = 60 };
	struct zk_client *listers[CLIENTS];
	const uint32_t old_children = _i ? LIMIT_SLICE_CHILDREN : 0;
	begin_with_node();
	grow(old_children, 1);
	for (int i = 0; i < CLIENTS; i++)
		listers[i] = zk_session(p, 0);
	p->budget.client_bytes = 8 << 20;
	grow(4, 100000);
	for (int i = 0; i < CLIENTS; i++) {
		listers[i]->link->reads = false;
		listers[i]->link->window_bytes = 1000;
		zk_set(listers[i], "/", "");
		zk_children(listers[i], "/n", false);
		zk_ping(listers[i]);
	}
	run_without_sync();
	inproc_settle(p);
	ck_assert_uint_le(srv_client_bytes(p->shards[0]), p->budget.client_bytes * 5 / 4);
	int pinged = 0;
	for (int i = 0; i < CLIENTS; i++)
		for (struct zk_reply reply; zk_next(listers[i], &reply);)
			pinged += reply.xid == WIRE_XID_PING;
	ck_assert_int_gt(pinged, 0);

	for (int i = 0; i < CLIENTS; i++)
		listers[i]->link->reads = true;
	inproc_live(p, 2000);
	for (int i = 0; i < CLIENTS; i++) {
		ck_assert_int_eq(count_listings(listers[i], old_children + 4), 1);
		zk_free(listers[i]);
	}
	finish();
}

static void ask_for_a_page(void)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, wire_children_page_request, { .path = rt_slice_str("/n"), .limit = 1 });
	zk_send(a, WIRE_OP_PANDO_CHILDREN_PAGE, make_slice(&body));
	rt_buf_done(&body);
}

/* A client with many waiters for one lock sends a page between any two of their creates. */
TEST(test_a_page_of_a_large_directory_holds_up_no_write)
{
	begin_with_node();
	grow(LIMIT_SLICE_CHILDREN + 1, 1);
	inproc_settle(p);
	ask_for_a_page(); /* builds the index */
	inproc_settle(p);
	zk_set(a, "/n", "1");
	ask_for_a_page();
	zk_set(a, "/n", "2");
	ck_assert_uint_eq(writes_in_flight(), 2);
	inproc_settle(p);
	finish();
}

/* Its node does not exist yet, and a search of the whole line would be too costly to capture. */
TEST(test_a_contenders_search_for_its_node_is_short)
{
	begin_with_node();
	grow(LIMIT_SLICE_CHILDREN + 1, 600);
	inproc_settle(p);
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, wire_children_page_request,
		{ .path = rt_slice_str("/n"),
			.flags = WIRE_PAGE_FLAG_BY_SEQUENCE | WIRE_PAGE_FLAG_REVERSE |
				 WIRE_PAGE_FLAG_WATCH_FIRST,
			.limit = 1,
			.contains = rt_slice_str("own") });
	zk_send(a, WIRE_OP_PANDO_CHILDREN_PAGE, make_slice(&body)); /* builds the index */
	inproc_settle(p);
	zk_create(a, "/n/own", "", 2);
	zk_send(a, WIRE_OP_PANDO_CHILDREN_PAGE, make_slice(&body));
	zk_set(a, "/n", "1");
	ck_assert_uint_eq(writes_in_flight(), 2);
	rt_buf_done(&body);
	inproc_settle(p);
	finish();
}

/* Appends the body of the reply with that xid. */
static void take_reply(int32_t xid, struct rt_buf *out)
{
	inproc_settle(p);
	for (struct zk_reply reply; zk_next(a, &reply);)
		if (reply.xid == xid)
			rt_buf_slice(out, reply.body);
	ck_assert_uint_gt(out->len, 0);
}

static void expect_the_same_page_between_writes(struct wire_children_page_request request)
{
	struct rt_buf body = { .max = SIZE_MAX }, alone = { .max = SIZE_MAX },
		      between = { .max = SIZE_MAX };
	MAKE(&body, wire_children_page_request, request);
	take_reply(zk_send(a, WIRE_OP_PANDO_CHILDREN_PAGE, make_slice(&body)), &alone);
	zk_set(a, "/", "");
	int32_t xid = zk_send(a, WIRE_OP_PANDO_CHILDREN_PAGE, make_slice(&body));
	zk_set(a, "/", "");
	ck_assert_uint_eq(writes_in_flight(), 2);
	take_reply(xid, &between);
	ck_assert_msg(rt_slice_eq(make_slice(&alone), make_slice(&between)),
		"flags %u, limit %d, contains %.*s", request.flags, request.limit,
		(int)request.contains.len, (const char *)request.contains.p);
	rt_buf_done(&body);
	rt_buf_done(&alone);
	rt_buf_done(&between);
}

/* A capture that ends a name too soon would make a page look like the last. Without an index, and with one. */
TEST(test_a_captured_page_is_the_same_as_any_other, .to = 2)
{
	static const char *const parts[] = { "", "1", "02", "0000000005", "none" };
	begin_with_node();
	grow(_i == 0 ? STATE_SCAN_CHILDREN : STATE_SORT_CHILDREN + 1, 1);
	inproc_settle(p);
	for (uint32_t flags = 0; flags < 2 * WIRE_PAGE_FLAG_WATCH_FIRST; flags++)
		for (size_t i = 0; i < countof(parts); i++)
			for (int32_t limit = 1; limit <= 3; limit++)
				expect_the_same_page_between_writes(
					(struct wire_children_page_request){
						.path = rt_slice_str("/n"),
						.flags = flags,
						.limit = limit,
						.contains = rt_slice_str(parts[i]) });
	finish();
}

TEST(test_a_capture_answers_a_listing_that_is_half_done)
{
	begin_with_node();
	grow(LIMIT_SLICE_CHILDREN, 1);
	inproc_settle(p);
	grow(1, 1);
	zk_set(a, "/", "");
	zk_children(a, "/n", false);
	run_without_sync();
	zk_create(a, "/n/later", "", 0);
	ck_assert(inproc_io(p, 0));
	ck_assert(inproc_sync(p));
	inproc_io(p, 0);
	ck_assert_int_eq(count_listings(a, LIMIT_SLICE_CHILDREN + 1), 0);

	ck_assert(inproc_core(p) && inproc_sync(p));
	inproc_settle(p);
	ck_assert_int_eq(count_listings(a, LIMIT_SLICE_CHILDREN + 1), 1);
	ck_assert_uint_eq(srv_client_bytes(p->shards[0]), 0);
	finish();
}

/* kazoo sends no ping while replies arrive. */
TEST(test_taking_deferred_replies_keeps_a_session)
{
	enum { GETS = 390 };
	begin_with_node();
	zk_set(b, "/n", big(10000));
	inproc_settle(p);
	a->link->reads = false;
	zk_create(a, "/e", "", 1);
	for (int i = 0; i < GETS; i++)
		zk_get(a, "/n", false);
	run_without_sync();
	for (int second = 0; second < 100; second++) {
		a->link->window_bytes = 20000;
		inproc_live(p, 1000);
		ck_assert_ptr_nonnull(a->link->conn);
	}
	finish();
}

TEST(test_many_heavy_readers_do_not_all_go_ahead_of_the_others)
{
	enum { CLIENTS = 10 };
	struct zk_client *readers[CLIENTS];
	begin_with_node();
	zk_set(b, "/n", big(10000));
	for (int i = 0; i < CLIENTS; i++)
		readers[i] = zk_session(p, 0);
	for (int i = 0; i <= CLIENTS; i++) {
		struct zk_client *c = i < CLIENTS ? readers[i] : a;
		zk_set(c, "/", "");
		for (int gets = 0; gets < (c == a ? 10 : 300); gets++)
			zk_get(c, "/n", false);
		zk_set(c, "/", "");
		run_without_sync();
	}
	/* The second writes are those of the first two readers, and of the light one. */
	ck_assert_uint_eq(writes_in_flight(), CLIENTS + 1 + 3);
	inproc_settle(p);
	for (int i = 0; i < CLIENTS; i++)
		zk_free(readers[i]);
	finish();
}

static uint64_t replies_sent(void)
{
	struct srv_stats stats;
	srv_stats(p->shards[0], &stats);
	return stats.sent;
}

/* The others list or get 20 kB. Their requests are still in the input, or have all been passed by their writes. */
TEST(test_a_small_read_waits_for_few_large_ones, .to = 4)
{
	enum { CLIENTS = 10, READS = 32, READ_BYTES = 20000 };
	struct zk_client *readers[CLIENTS];
	begin_with_node();
	zk_set(b, "/n", big(READ_BYTES));
	for (int i = 0; i < READ_BYTES / 14; i++)
		zk_create(b, "/n/", "", 2);
	for (int i = 0; i < CLIENTS; i++)
		readers[i] = zk_session(p, 0);
	bool has_writes = _i >= 2;
	for (int i = 0; i < CLIENTS * READS; i++) {
		if (has_writes && i % 4 == 0)
			zk_set(readers[i / READS], "/", "");
		(_i % 2 ? zk_get : zk_children)(readers[i / READS], "/n", false);
	}
	if (has_writes) {
		ck_assert_uint_eq(writes_in_flight(), CLIENTS * READS / 4); /* which share a sync */
		ck_assert(inproc_sync(p));
		inproc_core(p);
	}
	for (int i = 0; !has_writes && i < CLIENTS; i++)
		inproc_io(p, 0);

	uint64_t before = replies_sent();
	zk_get(a, "/", false);
	for (struct zk_reply reply; !zk_next(a, &reply); inproc_core(p))
		ck_assert(inproc_io(p, 0));
	ck_assert_uint_le(replies_sent() - before, 4 * LIMIT_TURN_REPLY_BYTES / READ_BYTES);
	inproc_settle(p);
	ck_assert_uint_eq(writes_in_flight(), 0);
	for (int i = 0; i < CLIENTS; i++)
		zk_free(readers[i]);
	finish();
}

TEST(test_no_more_is_deferred_while_apply_waits_for_a_shard)
{
	enum { ROUNDS = 10 };
	begin_with_node();
	zk_set(b, "/n", big(LIMIT_TURN_REPLY_BYTES));
	inproc_settle(p);
	atomic_store(&p->replica.is_full, true);
	for (int i = 0; i < ROUNDS; i++) {
		zk_set(a, "/", "");
		zk_get(a, "/n", false);
	}
	ck_assert_uint_eq(writes_in_flight(), 2);
	atomic_store(&p->replica.is_full, false);
	inproc_io(p, 0);
	ck_assert_uint_eq(writes_in_flight(), ROUNDS); /* without waiting for a sync */
	inproc_settle(p);
	finish();
}
