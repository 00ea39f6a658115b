/* Numbers of writes, where a client's machine could lose its count: see test_client.c for the rest of it. */
#include "tests/unit/unit.h"

#include "tests/lib/c/client_peer.h"

struct got {
	int calls;
	int result;
};

static void got_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct got *g = arg;
	g->calls++;
	g->result = reply->result;
}

static void set(struct peer *p, const char *path, int timeout_ms, struct got *g)
{
	struct cl_request *r;
	*g = (struct got){ 0 };
	ck_assert_int_eq(cl_make_set(cl_config(p->cl), path, "new", 3, -1, &r), 0);
	cl_request_set(r, timeout_ms, got_reply, g);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
}

static struct rt_slice stat_answer(void)
{
	return PEER_RECORD(stat_response, .stat = { .version = 1 });
}

static const struct rt_slice nothing = { (const uint8_t *)"", 0 };

/* The server takes no number before all smaller ones have come. */
TEST(test_a_write_that_was_given_up_leaves_no_gap)
{
	struct peer *p = peer_new(NULL);
	struct got g[3];
	struct peer_request r;
	peer_accept(p, 7, 0);
	set(p, "/a", 0, &g[0]);
	set(p, "/b", 100, &g[1]);
	set(p, "/c", 0, &g[2]);
	for (int i = 0; i < 3; i++)
		ck_assert_int_eq(peer_expect(p, WIRE_OP_SET_DATA).number, i + 1);
	peer_advance(p, 200);
	ck_assert_int_eq(g[1].result, PANDO_UNKNOWN);
	peer_drop(p);
	peer_accept(p, 7, 1); /* the first was applied, the second was not */
	ck_assert_int_eq(peer_expect(p, WIRE_OP_SET_DATA).number, 1);
	r = peer_expect(p, WIRE_OP_SET_DATA);
	ck_assert_int_eq(r.number, 2);
	ck_assert(!peer_next(p, &r));
	peer_free(p);
}

static void get(struct peer *p, struct got *g)
{
	struct cl_request *r;
	*g = (struct got){ 0 };
	ck_assert_int_eq(cl_make_read(cl_config(p->cl), CL_EXISTS, "/a", NULL, &r), 0);
	cl_request_set(r, 0, got_reply, g);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
}

TEST(test_a_repeated_read_never_shows_a_later_write)
{
	static const int32_t ops[] = { WIRE_OP_SET_DATA, WIRE_OP_EXISTS, WIRE_OP_SET_DATA,
		WIRE_OP_EXISTS };
	struct peer *p = peer_new(NULL);
	struct got g[4];
	peer_accept(p, 7, 0);
	for (int i = 0; i < 4; i += 2) {
		set(p, "/a", 0, &g[i]);
		get(p, &g[i + 1]);
	}
	for (int i = 0; i < 4; i++)
		(void)peer_expect(p, ops[i]);
	peer_drop(p);
	peer_accept(p, 7, 2);
	for (int i = 0; i < 4; i++) {
		ck_assert_int_eq(g[i].calls, 0);
		peer_reply(p, peer_expect(p, ops[i]).xid, ZK_OK, stat_answer());
		ck_assert_int_eq(g[i].calls, 1);
		ck_assert_int_eq(g[i].result, i == 1 ? PANDO_CONNECTION_LOST : PANDO_OK);
	}
	peer_free(p);
}

TEST(test_a_write_that_was_put_off_and_given_up_leaves_no_gap)
{
	struct peer *p = peer_new(NULL);
	struct got g[3];
	int32_t xid[3];
	struct peer_request r;
	peer_accept(p, 7, 0);
	set(p, "/a", 0, &g[0]);
	set(p, "/b", 100, &g[1]);
	set(p, "/c", 0, &g[2]);
	for (int i = 0; i < 3; i++)
		xid[i] = peer_expect(p, WIRE_OP_SET_DATA).xid;
	peer_advance(p, 200);
	ck_assert_int_eq(g[1].result, PANDO_UNKNOWN);
	peer_reply(p, xid[0], 0, stat_answer());
	peer_reply(p, xid[1], ZK_LATER, nothing);
	peer_reply(p, xid[2], ZK_LATER, nothing);
	r = peer_expect(p, WIRE_OP_SET_DATA);
	ck_assert_int_eq(r.number, 2);
	peer_reply(p, r.xid, 0, stat_answer());
	ck_assert_int_eq(g[2].result, PANDO_OK);
	ck_assert(!peer_next(p, &r));
	peer_free(p);
}

/* The session in which the results were to be asked for ends too: they are those of the first one all the same. */
TEST(test_results_of_a_session_before_the_last)
{
	struct peer *p = peer_new(NULL);
	struct got g;
	peer_accept(p, 7, 0);
	set(p, "/a", 0, &g);
	peer_run(p);
	peer_drop(p);
	for (int64_t id = 8; id < 10; id++) {
		peer_accept(p, 0, 0);
		peer_accept(p, id, 0);
		struct peer_request r = peer_expect(p, WIRE_OP_PANDO_RESULTS);
		struct rt_reader reader = rt_reader_of(r.body.p, r.body.len);
		struct wire_results_request q;
		ck_assert_int_eq(wire_results_request_decode(&reader, &q), 0);
		ck_assert_int_eq(q.session_id, 7);
		ck_assert_int_eq(g.calls, 0);
		if (id == 8) {
			peer_drop(p);
			continue;
		}
		struct rt_slice one = PEER_RECORD(write_result, 1, 50, 0, stat_answer());
		struct rt_vec v = { one.p, one.len, 1 };
		peer_reply(p, r.xid, 0, PEER_RECORD(results_response, true, 1, v));
	}
	ck_assert_int_eq(g.calls, 1);
	ck_assert_int_eq(g.result, PANDO_OK);
	peer_free(p);
}
