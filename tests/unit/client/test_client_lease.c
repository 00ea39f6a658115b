/* What renews the client's lease on its session, and what makes it leave a server. */
#include "tests/unit/unit.h"

#include "tests/lib/c/client_peer.h"

#define TIMEOUT 9000 /* of client_peer */

static const struct rt_slice nothing;
static struct peer *p;

static void begin(void) { p = peer_new(NULL); }
static void end(void) { peer_free(p); }
static int64_t left_ms(void) { return cl_session_until_ms(p->cl) - p->now_ms; }

static void answer_a_read(int32_t err)
{
	struct cl_request *r;
	ck_assert_int_eq(cl_make_read(cl_config(p->cl), CL_EXISTS, "/a", NULL, &r), 0);
	cl_request_set(r, PANDO_FOREVER, NULL, NULL);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
	peer_reply(p, peer_expect(p, WIRE_OP_EXISTS).xid, err, nothing);
}

TEST_CASE("lease", .setup = begin, .teardown = end);

TEST(test_the_program_is_promised_less_than_the_timeout)
{
	peer_accept(p, 7, 0);
	ck_assert_int_eq(cl_session_safe_until_ms(p->cl) - p->now_ms, TIMEOUT - 90 - 100);
}

TEST(test_events_do_not_keep_the_client_at_a_server_that_cannot_hear_it)
{
	peer_accept(p, 7, 0);
	while (left_ms() > TIMEOUT / 3) {
		peer_event(p, p->zxid++, WIRE_EVENT_DATA_CHANGED, "/a");
		peer_advance(p, 100);
	}
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_SUSPENDED);
}

TEST(test_a_reply_that_denies_the_session_does_not_renew_it)
{
	peer_accept(p, 7, 0);
	peer_advance(p, 1000);
	answer_a_read(PANDO_SESSION_EXPIRED);
	answer_a_read(PANDO_SESSION_MOVED);
	ck_assert_int_eq(left_ms(), TIMEOUT - 1000);
	answer_a_read(PANDO_NO_NODE);
	ck_assert_int_eq(left_ms(), TIMEOUT);
}

static void answer_a_sync(int32_t err)
{
	peer_reply(p, peer_expect(p, WIRE_OP_SYNC).xid, err, nothing);
}

TEST(test_only_a_whole_round_of_syncs_renews_at_zookeeper)
{
	peer_accept(p, 7, -1);
	peer_advance(p, TIMEOUT / 4);
	answer_a_sync(0);
	answer_a_sync(0);
	for (int round = 0; round < 3; round++) {
		answer_a_read(PANDO_NO_NODE);
		ck_assert_int_eq(left_ms(), TIMEOUT * 3 / 4);
		peer_advance(p, TIMEOUT / 4);
		answer_a_sync(0);
		ck_assert_int_eq(left_ms(), TIMEOUT / 2);
		answer_a_sync(round < 2 ? 0 : PANDO_THROTTLED_OP);
	}
	ck_assert_int_eq(left_ms(), TIMEOUT / 2);
}

TEST(test_a_cut_off_zookeeper_is_left_in_time_and_a_handshake_renews_after_a_sync)
{
	peer_accept(p, 7, -1);
	peer_advance(p, TIMEOUT / 4);
	answer_a_sync(0);
	answer_a_sync(0);
	while (cl_state(p->cl) == PANDO_STATE_CONNECTED)
		peer_advance(p, 1);
	ck_assert_int_eq(left_ms(), TIMEOUT / 4);
	peer_answer_handshake(p, 7, -1);
	ck_assert_int_eq(left_ms(), TIMEOUT / 4);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_SUSPENDED);
	peer_advance(p, 10);
	answer_a_sync(0);
	ck_assert_int_eq(left_ms(), TIMEOUT - 10);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_RECONNECTED);
}

static void accept_read_only(struct cl_config *config) { config->read_only = true; }

TEST(test_a_read_only_server_does_not_renew_the_session_of_an_ensemble)
{
	peer_free(p);
	p = peer_new(accept_read_only);
	peer_accept(p, 7, -1);
	peer_advance(p, 1000);
	peer_drop(p);
	p->read_only = true;
	peer_accept(p, 7, -1);
	answer_a_read(PANDO_NO_NODE);
	ck_assert_int_eq(left_ms(), TIMEOUT - 1000);
}

TEST(test_one_address_is_drawn_many_times_before_a_job_has_to_stop)
{
	peer_accept(p, 7, 0);
	cl_set_servers(p->cl, 1, (uint32_t[CL_LINKS]){ 0 });
	while (cl_state(p->cl) == PANDO_STATE_CONNECTED)
		peer_advance(p, 10);
	unsigned attempts = 0;
	for (uint32_t last = 0; left_ms() > TIMEOUT / 6; peer_advance(p, 1)) {
		struct cl_link link = peer_link(p);
		attempts += link.wanted && link.id != last;
		last = link.id;
	}
	ck_assert_uint_ge(attempts, 6);
}

TEST(test_a_burst_of_reads_begins_with_a_few)
{
	peer_accept(p, 7, 0);
	for (int i = 0; i < 300; i++) {
		struct cl_request *r;
		ck_assert_int_eq(cl_make_read(cl_config(p->cl), CL_GET, "/a", NULL, &r), 0);
		cl_request_set(r, PANDO_FOREVER, NULL, NULL);
		ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
	}
	for (int i = 0; i < 10; i++)
		peer_expect(p, WIRE_OP_GET_DATA);
	peer_advance(p, TIMEOUT / 3);
	peer_expect(p, WIRE_OP_PING);
}

TEST(test_every_new_address_gets_its_turn_within_the_lease)
{
	enum { COUNT = 6, CURRENT = 2 };
	unsigned tried = 1U << CURRENT;
	peer_accept(p, 7, 0);
	cl_set_servers(p->cl, COUNT, (uint32_t[CL_LINKS]){ CURRENT });
	peer_drop(p);
	for (; left_ms() > 0 && peer_link(p).server != CURRENT; peer_advance(p, 10))
		tried |= 1U << peer_link(p).server;
	ck_assert_uint_eq(tried, (1U << COUNT) - 1);
}
