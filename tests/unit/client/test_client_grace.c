/* The client's lease and pings when it has a grace period, against servers with and without the feature. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "libclient/core/cl_history.h"
#include "tests/lib/c/client_peer.h"

#define GRACE 900
#define TIMEOUT 9000 /* of client_peer */
#define NO_BODY (-1)

static const struct rt_slice nothing;
static struct peer *p;

static void with_grace(struct cl_config *config) { config->grace_ms = GRACE; }
static void begin(void) { p = peer_new(with_grace); }
static void end(void) { peer_free(p); }

static void accept_with(uint32_t features)
{
	p->features = features;
	peer_accept(p, 7, 0);
	peer_advance(p, 0);
}

static int64_t left_ms(void) { return cl_session_until_ms(p->cl) - p->now_ms; }
static void pong(void) { peer_reply(p, WIRE_XID_PING, 0, nothing); }

static int32_t next_ping(void)
{
	struct rt_slice body = peer_expect(p, WIRE_OP_PING).body;
	return body.len > 0 ? (int32_t)rt_load32(body.p) : NO_BODY;
}

static void expect_no_request(void)
{
	struct peer_request q;
	ck_assert(!peer_next(p, &q));
}

/* Milliseconds until the client gives up a server that does not answer. */
static int64_t wait_for_move(void)
{
	int64_t from_ms = p->now_ms;
	for (uint32_t link = peer_link(p).id; peer_link(p).id == link;)
		peer_advance(p, 1);
	return p->now_ms - from_ms;
}

TEST_CASE("grace", .setup = begin, .teardown = end);

TEST(test_lease_counts_from_the_sending_of_an_answered_ping)
{
	accept_with(WIRE_FEATURE_GRACE);
	ck_assert_int_eq(cl_session_grace_ms(p->cl), GRACE);
	ck_assert_int_eq(left_ms(), GRACE);
	ck_assert_int_eq(next_ping(), GRACE);
	pong();
	peer_advance(p, GRACE / 3 - 1);
	expect_no_request();
	peer_advance(p, 1);
	ck_assert_int_eq(next_ping(), GRACE);
	peer_advance(p, 100);
	ck_assert_int_eq(left_ms(), GRACE - GRACE / 3 - 100);
	pong();
	ck_assert_int_eq(left_ms(), GRACE - 100);
}

TEST(test_events_neither_renew_the_lease_nor_delay_the_ping)
{
	accept_with(WIRE_FEATURE_GRACE);
	(void)next_ping();
	pong();
	peer_advance(p, GRACE / 3 - 1);
	peer_event(p, 5, WIRE_EVENT_DATA_CHANGED, "/a");
	peer_advance(p, 1);
	ck_assert_int_eq(left_ms(), GRACE - GRACE / 3);
	ck_assert_int_eq(next_ping(), GRACE);
}

TEST(test_server_without_the_feature_gives_the_session_timeout, .to = 2)
{
	peer_accept(p, 7, _i == 0 ? -1 : 0); /* ZooKeeper, or an older pandod */
	ck_assert_int_eq(cl_session_grace_ms(p->cl), 0);
	ck_assert_int_eq(left_ms(), TIMEOUT);
	if (_i == 0)
		return; /* it gets syncs instead of pings: test_client_lease.c */
	peer_advance(p, TIMEOUT / 3 - 1);
	expect_no_request();
	peer_advance(p, 1);
	ck_assert_int_eq(next_ping(), NO_BODY);
}

TEST(test_grace_period_must_be_shorter_than_the_granted_timeout)
{
	p->extra_ms = GRACE - TIMEOUT;
	accept_with(WIRE_FEATURE_GRACE);
	ck_assert_int_eq(cl_session_grace_ms(p->cl), 0);
	expect_no_request();
}

TEST(test_longer_lease_of_an_older_server_runs_down_first)
{
	accept_with(0);
	int64_t promised_ms = cl_session_until_ms(p->cl);
	peer_drop(p);
	accept_with(WIRE_FEATURE_GRACE);
	for (int i = 0; i < 2; i++) {
		expect_no_request();
		peer_advance(p, TIMEOUT / 3);
		ck_assert_int_eq(next_ping(), NO_BODY);
		pong();
		ck_assert_int_eq(cl_session_until_ms(p->cl), promised_ms);
	}
	peer_advance(p, left_ms() - GRACE - 1);
	expect_no_request();
	peer_advance(p, 1);
	ck_assert_int_eq(next_ping(), GRACE);
}

TEST(test_patience_with_a_silent_server_doubles_until_one_is_prompt)
{
	static const int64_t waits_ms[] = { 300, 600, 1200, 2400, TIMEOUT / 3, TIMEOUT / 3 };
	for (size_t i = 0; i < countof(waits_ms); i++) {
		accept_with(WIRE_FEATURE_GRACE);
		ck_assert_int_eq(next_ping(), GRACE); /* on every connection */
		ck_assert_int_eq(wait_for_move(), waits_ms[i]);
		while (!peer_link(p).wanted)
			peer_advance(p, 1);
	}
	accept_with(WIRE_FEATURE_GRACE);
	(void)next_ping();
	pong();
	ck_assert_int_eq(wait_for_move(), 2 * GRACE / 3);
}

TEST(test_prompt_reply_restores_the_patience_of_a_client_too_busy_to_ping)
{
	struct cl_request *r;
	accept_with(WIRE_FEATURE_GRACE);
	(void)wait_for_move();
	ck_assert_int_eq(cl_make_path(cl_config(p->cl), CL_SYNC, "/", &r), 0);
	cl_request_set(r, PANDO_FOREVER, NULL, NULL);
	accept_with(WIRE_FEATURE_GRACE);
	(void)next_ping();
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
	int32_t xid = peer_expect(p, WIRE_OP_SYNC).xid;
	pong(); /* proves nothing, since the request behind it may be the slow one */
	peer_reply(p, xid, PANDO_NO_NODE, nothing);
	ck_assert_int_eq(wait_for_move(), 2 * GRACE / 3);
}

static void with_three_servers(struct cl_config *config)
{
	with_grace(config);
	config->servers = 3;
}

static void lose_one_of_three_servers(void)
{
	peer_free(p);
	p = peer_new(with_three_servers);
	accept_with(WIRE_FEATURE_GRACE);
	(void)next_ping();
	pong();
	peer_drop(p);
	peer_advance(p, 0);
}

TEST(test_one_silent_handshake_does_not_use_up_the_grace_period)
{
	lose_one_of_three_servers();
	ck_assert_int_eq(wait_for_move(), 200);
	ck_assert_int_eq(wait_for_move(), 200);
	ck_assert(cl_link(p->cl, 0).wanted); /* perhaps they are all slow */
}

TEST(test_every_server_is_tried_within_the_grace_period_however_long_the_outage)
{
	lose_one_of_three_servers();
	for (int round = 0; round < 20; round++) {
		int64_t from_ms = p->now_ms;
		for (int server = 0; server < 3; server++) {
			peer_drop(p);
			while (!peer_link(p).wanted)
				peer_advance(p, 1);
		}
		ck_assert_int_le(p->now_ms - from_ms, GRACE / 2);
	}
}

TEST(test_long_poll_ends_before_a_ping_is_due)
{
	struct pando_history_query query = { .size = sizeof query, .path = "/", .wait_ms = 5000 };
	struct wire_history_changes_request sent;
	struct cl_request *r;
	accept_with(WIRE_FEATURE_GRACE | WIRE_FEATURE_HISTORY);
	(void)next_ping();
	ck_assert_int_eq(cl_make_history_changes(cl_config(p->cl), &query, &r), 0);
	cl_request_set(r, PANDO_FOREVER, NULL, NULL);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
	struct rt_slice body = peer_expect(p, WIRE_OP_PANDO_HISTORY_CHANGES).body;
	struct rt_reader reader = rt_reader_of(body.p, body.len);
	ck_assert_int_eq(wire_history_changes_request_decode(&reader, &sent), 0);
	ck_assert_int_eq(sent.wait_ms, GRACE / 4);
}

TEST(test_leaving_cancels_the_grace_period_and_closing_does_not, .to = 2)
{
	bool end_session = _i == 1;
	accept_with(WIRE_FEATURE_GRACE);
	(void)next_ping();
	pong();
	cl_close(p->cl, end_session);
	ck_assert(cl_last_words(p->cl));
	const uint8_t *bytes;
	size_t len = cl_output(p->cl, cl_slot(p->cl), &bytes, p->now_ms);
	ck_assert_uint_eq(len, 4 + rt_load32(bytes));
	ck_assert_int_eq(
		(int32_t)rt_load32(bytes + 8), end_session ? WIRE_OP_CLOSE_SESSION : WIRE_OP_PING);
	if (!end_session) {
		ck_assert_uint_eq(len, 16);
		ck_assert_uint_eq(rt_load32(bytes + 12), 0);
	}
	cl_sent(p->cl, cl_slot(p->cl), len);
	ck_assert(!cl_last_words(p->cl));
}
