/* The client's attempts to connect, what it makes of a handshake, and the end of a session. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "schema/errors_gen.h"
#include "tests/lib/c/client_peer.h"

#define TIMEOUT 9000 /* of client_peer */
#define PENDING 1

static struct peer *p;
static struct cl_config wanted;
static unsigned callbacks, close_at;

static void count_callback(void)
{
	if (++callbacks == close_at)
		cl_close(p->cl, false);
}

static void on_state(struct pando *c, enum pando_state state, void *arg)
{
	static bool is_closed;
	ck_assert(!is_closed);
	is_closed = state == PANDO_STATE_CLOSED;
	count_callback();
}

static void configure(struct cl_config *config)
{
	config->servers = wanted.servers ?: 3;
	config->session_timeout_ms = wanted.session_timeout_ms ?: TIMEOUT;
	config->connect_timeout_ms = wanted.connect_timeout_ms;
	config->read_only = wanted.read_only;
	config->seed = wanted.seed;
	config->state_fn = on_state;
}

static void end(void) { peer_free(p); }
static int64_t left_ms(void) { return cl_session_until_ms(p->cl) - p->now_ms; }

/* Until the client begins or gives up an attempt. The connection does not open by itself. */
static int64_t wait_for_link(void)
{
	int64_t from_ms = p->now_ms;
	for (uint32_t id = peer_link(p).id; peer_link(p).id == id; cl_tick(p->cl, p->now_ms))
		p->now_ms = cl_due_ms(p->cl) > p->now_ms ? cl_due_ms(p->cl) : p->now_ms;
	return p->now_ms - from_ms;
}

static int64_t pause_ms(void) { return peer_link(p).wanted ? 0 : wait_for_link(); }

static void on_done(struct pando *c, const struct pando_reply *reply, void *arg)
{
	ck_assert_int_eq(*(int *)arg, PENDING);
	*(int *)arg = reply->result;
	count_callback();
}

#define SUBMIT(result, what, ...)                                                                  \
	do {                                                                                       \
		struct cl_request *r_;                                                             \
		*(result) = PENDING;                                                               \
		ck_assert_int_eq(cl_make_##what(cl_config(p->cl), ##__VA_ARGS__, &r_), 0);         \
		cl_request_set(r_, PANDO_FOREVER, on_done, result);                                \
		ck_assert_int_eq(cl_submit(p->cl, r_, false, p->now_ms), 0);                       \
		peer_run(p);                                                                       \
	} while (0)

TEST_CASE("session", .teardown = end);

static const struct {
	uint32_t servers;
	int32_t timeout_ms, connect_ms;
	bool had_session;
	int64_t attempts_ms[4];
} patiences[] = {
	/* A quarter of the timeout, or a server's share of it. */
	{ 3, 9000, 0, false, { 2250, 2250, 2250, 2250 } },
	{ 6, 9000, 0, false, { 1500, 1500, 1500, 1500 } },
	/* One address gets another handshake after a third. */
	{ 1, 36000, 0, false, { 12000, 12000, 12000, 12000 } },
	{ 1, 9000, 600, false, { 3000, 3000, 3000, 3000 } },
	/* Several servers share the connect timeout. */
	{ 5, 9000, 600, false, { 120, 120, 120, 120 } },
	{ 3, 9000, 30, false, { 100, 100, 2800, 100 } },
	{ 5, 9000, 600, true, { 200, 200, 200, 200 } },
	/* A sixteenth of what is left of the lease. */
	{ 5, 40000, 0, true, { 2500, 2343, 2197, 2060 } },
};

TEST(test_silent_servers_leave_time_for_the_others, .to = countof(patiences))
{
	wanted.servers = patiences[_i].servers;
	wanted.session_timeout_ms = patiences[_i].timeout_ms;
	wanted.connect_timeout_ms = patiences[_i].connect_ms;
	p = peer_new(configure);
	if (patiences[_i].had_session) {
		peer_accept(p, 7, 0);
		peer_drop(p);
	}
	for (size_t i = 0; i < 4; i++) {
		pause_ms();
		cl_opened(p->cl, cl_slot(p->cl), p->now_ms);
		ck_assert_int_eq(wait_for_link(), patiences[_i].attempts_ms[i]);
	}
}

TEST(test_pauses_double_with_each_round_of_refusals, .to = 8)
{
	wanted.seed = (uint64_t)_i;
	p = peer_new(configure);
	for (int failures = 0; failures < 30; failures++) {
		cl_lost(p->cl, cl_slot(p->cl), p->now_ms);
		int64_t ms = pause_ms(), most_ms = failures <= 3   ? 0
						   : failures < 21 ? 50 << failures / 3
								   : 5000;
		ck_assert(ms >= most_ms / 2 && ms <= most_ms);
	}
}

TEST(test_pauses_double_from_the_third_session_that_ends_unused, .to = 4)
{
	wanted.seed = (uint64_t)_i;
	p = peer_new(configure);
	for (int ended = 1; ended < 7; ended++) {
		peer_accept(p, ended, 0);
		peer_drop(p);
		peer_accept(p, 0, 0);
		ck_assert_int_eq(cl_session_until_ms(p->cl), 0);
		ck_assert_str_eq(peer_link(p).why,
			ended < 3 ? "the session has ended" : "the server ends each new session");
		int64_t ms = pause_ms(), most_ms = ended < 3 ? 0 : 50 << (ended - 2);
		ck_assert(ms >= most_ms / 2 && ms <= most_ms);
	}
}

static unsigned count_links(void)
{
	unsigned count = 0;
	for (uint32_t slot = 0; slot < CL_LINKS; slot++)
		count += cl_link(p->cl, slot).wanted;
	return count;
}

/* Leaves a late handshake in slot 0, and a new one in slot 1. */
static void overlap_handshakes(bool has_session)
{
	p = peer_new(configure);
	if (has_session) {
		peer_accept(p, 7, 0);
		peer_drop(p);
	}
	wait_for_link();
	peer_run(p);
	ck_assert(count_links() == 2 && cl_link(p->cl, 0).is_late);
}

TEST(test_an_answer_with_a_rival_renews_the_lease_and_is_dialled_again)
{
	overlap_handshakes(true);
	uint32_t server = peer_link(p).server;
	peer_advance(p, 30);
	peer_accept(p, 7, 0);
	ck_assert(cl_state(p->cl) == PANDO_STATE_SUSPENDED && left_ms() == TIMEOUT - 30);
	ck_assert(count_links() == 1 && peer_link(p).server == server);
	peer_accept(p, 7, 0);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_RECONNECTED);
}

TEST(test_a_read_only_answer_with_a_rival_renews_nothing)
{
	wanted.read_only = true;
	overlap_handshakes(true);
	int64_t before_ms = left_ms();
	p->read_only = true;
	peer_accept(p, 7, -1);
	ck_assert_int_eq(left_ms(), before_ms);
}

TEST(test_a_new_session_or_an_expiry_closes_all_rivals, .to = 2)
{
	overlap_handshakes(_i);
	peer_accept(p, _i ? 0 : 7, 0);
	ck_assert_int_eq(cl_state(p->cl), _i ? PANDO_STATE_EXPIRED : PANDO_STATE_CONNECTED);
	ck_assert(count_links() == 1 && peer_handshake(p).session_id == 0);
}

TEST(test_a_busy_address_gets_one_tls_handshake)
{
	wanted.servers = 1;
	p = peer_new(configure);
	peer_accept(p, 7, 0);
	cl_lost(p->cl, 0, p->now_ms);
	pause_ms();
	ck_assert_int_eq(wait_for_link(), 200);
	cl_securing(p->cl, 0, p->now_ms);
	cl_securing(p->cl, 1, p->now_ms);
	ck_assert_uint_eq(count_links(), 1);
	ck_assert_int_ge(wait_for_link(), TIMEOUT / 3);
}

TEST(test_a_later_release_may_append_to_the_answer)
{
	uint8_t frame[1000] = { 0 };
	p = peer_new(configure);
	struct rt_slice known = PEER_RECORD(connect_response, .timeout_ms = TIMEOUT,
		.session_id = 7, .passwd = rt_slice_str("a password of 16"));
	memcpy(frame, known.p, known.len);
	peer_frame(p, rt_slice_of(frame, sizeof frame));
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_CONNECTED);
}

TEST(test_a_malformed_answer_to_a_handshake_ends_its_connection, .to = 4)
{
	const struct rt_slice password = rt_slice_str(_i == 2 ? "short" : "a password of 16");
	p = peer_new(configure);
	struct rt_slice answer = PEER_RECORD(connect_response, .timeout_ms = _i == 0 ? 0 : TIMEOUT,
		.session_id = _i == 1 ? 0 : 7, .passwd = password);
	answer.len -= _i == 3 ? 10 : 0;
	const uint32_t server = peer_link(p).server;
	peer_frame(p, answer);
	ck_assert(count_links() == 1 && peer_link(p).server != server);
	ck_assert_int_eq(cl_session_id(p->cl), 0);
}

TEST(test_a_declined_handshake_keeps_the_session_and_gives_the_reason)
{
	p = peer_new(configure);
	peer_accept(p, 7, 0);
	peer_drop(p);
	peer_frame(p, PEER_RECORD(connect_notice, WIRE_NOTICE_NO_LEADER));
	ck_assert(peer_link(p).declined && strstr(peer_link(p).why, "no quorum") != NULL);
	ck_assert_int_eq(cl_session_id(p->cl), 7);
}

TEST(test_new_addresses_keep_the_attempt_and_come_before_the_current_one, .to = 6)
{
	p = peer_new(configure);
	cl_lost(p->cl, cl_slot(p->cl), p->now_ms);
	pause_ms();
	cl_set_servers(p->cl, 6, (uint32_t[CL_LINKS]){ (uint32_t)_i });
	ck_assert(peer_link(p).server == (uint32_t)_i && wait_for_link() == 200);
	unsigned tried = 1u << _i;
	for (int i = 0; i < 5; i++, wait_for_link()) {
		pause_ms();
		tried |= 1u << peer_link(p).server;
	}
	ck_assert_uint_eq(tried, 63);
	peer_memory(1, false);
	cl_set_servers(p->cl, 9, (uint32_t[CL_LINKS]){ 0 });
	ck_assert_uint_eq(cl_config(p->cl)->servers, 6);
}

TEST(test_each_announced_feature_is_passed_on_alone)
{
#define FEATURE(name)                                                                              \
	{                                                                                          \
		WIRE_FEATURE_##name, PANDO_##name                                                  \
	}
	static const unsigned features[][2] = { FEATURE(PAGES), FEATURE(TRANSACTIONS),
		FEATURE(GRACE), FEATURE(HISTORY), FEATURE(AMEND), FEATURE(ROLE_RANGES),
		FEATURE(COMMANDS), FEATURE(KEYSPACES), FEATURE(MIXED_PIPELINES),
		FEATURE(ALL_EPHEMERALS), { 1u << 31, 0 }, { 0, 0 } };
	p = peer_new(configure);
	for (size_t i = 0; i < countof(features); i++) {
		p->features = features[i][0];
		peer_accept(p, 7, 0);
		ck_assert_uint_eq(
			cl_features(p->cl), features[i][1] | PANDO_EXACTLY_ONCE | PANDO_ALL_EVENTS);
		ck_assert(cl_frame_bytes(p->cl) == 1048575 && !cl_probe(p->cl).wanted);
		peer_drop(p);
		ck_assert(!cl_probe(p->cl).wanted);
		pause_ms();
	}
	peer_accept(p, 7, -1);
	ck_assert(cl_features(p->cl) == 0 && cl_frame_bytes(p->cl) == 0);
}

/* Either zero means that the session has expired. Any other flaw only ends the connection. */
TEST(test_a_flawed_handshake_gives_no_session, .to = 7)
{
	p = peer_new(configure);
	peer_accept(p, 7, -1);
	peer_drop(p);
	uint32_t link = peer_link(p).id;
	struct rt_slice frame = PEER_RECORD(connect_response, .timeout_ms = _i == 0 ? 0 : TIMEOUT,
		.session_id = _i == 1 ? 0 : 7,
		.protocol_version = _i == 2 ? WIRE_PANDO_PROTOCOL : 0,
		.passwd = rt_slice_of("a password of 17.", 16u + (_i == 3) - (_i == 4)),
		.has_read_only = true, .read_only = _i == 5);
	peer_frame(p, rt_slice_of(frame.p, _i == 6 ? 5 : frame.len));
	ck_assert_int_eq(cl_state(p->cl), _i < 2 ? PANDO_STATE_EXPIRED : PANDO_STATE_SUSPENDED);
	ck_assert_uint_ne(peer_link(p).id, link);
}

TEST(test_a_shorter_timeout_cuts_the_lease)
{
	p = peer_new(configure);
	peer_accept(p, 7, 0);
	peer_drop(p);
	p->extra_ms = 1000 - TIMEOUT;
	peer_accept(p, 7, 0);
	ck_assert(
		left_ms() == 1000 && cl_session_safe_until_ms(p->cl) == p->now_ms + 1000 - 10 - 50);
	peer_drop(p);
	ck_assert_int_eq(peer_handshake(p).timeout_ms, TIMEOUT);
}

TEST(test_a_read_only_session_after_an_expiry_is_not_resumed)
{
	wanted.read_only = true;
	p = peer_new(configure);
	peer_accept(p, 7, -1);
	peer_drop(p);
	peer_accept(p, 0, -1);
	p->read_only = true;
	peer_accept(p, 8, -1);
	ck_assert_int_eq(left_ms(), TIMEOUT);
	peer_advance(p, 999);
	ck_assert(!cl_probe(p->cl).wanted);
	peer_advance(p, 1);
	ck_assert(cl_probe(p->cl).wanted);
	peer_drop(p);
	ck_assert(peer_handshake(p).session_id == 0 && !cl_probe(p->cl).wanted);
}

/* The server remembers only the second of three writes. With _i, the program closes the client in that callback. */
TEST(test_every_request_of_an_ended_session_is_answered_once, .to = 7)
{
	static const int expected[] = { PANDO_SESSION_EXPIRED, PANDO_UNKNOWN, PANDO_NO_NODE,
		PANDO_SESSION_EXPIRED, PANDO_OK };
	int results[5];
	p = peer_new(configure);
	peer_accept(p, 7, 0);
	SUBMIT(&results[0], read, CL_GET, "/a", NULL);
	for (int i = 1; i <= 3; i++)
		SUBMIT(&results[i], delete, "/a", -1);
	peer_drop(p);
	peer_accept(p, 0, 0);
	SUBMIT(&results[4], wait);
	peer_accept(p, 8, 0);
	peer_drop(p);
	peer_accept(p, 8, 0);
	callbacks = 0;
	close_at = (unsigned)_i;
	struct rt_slice one = PEER_RECORD(write_result, 2, 50, PANDO_NO_NODE, { 0 });
	peer_reply(p, peer_expect(p, WIRE_OP_PANDO_RESULTS).xid, 0,
		PEER_RECORD(results_response, true, 2, { one.p, one.len, 1 }));
	for (int i = 0; i < 5; i++)
		ck_assert(cl_over(p->cl) ? results[i] != PENDING : results[i] == expected[i]);
	close_at = 0;
}

/* Each part has one result, so a write that has none in a part may still have been applied. */
TEST(test_the_results_of_an_ended_session_are_read_to_the_last_part)
{
	int results[3];
	p = peer_new(configure);
	peer_accept(p, 7, 0);
	for (int i = 0; i < 3; i++)
		SUBMIT(&results[i], delete, "/a", -1);
	peer_drop(p);
	peer_accept(p, 0, 0);
	peer_accept(p, 8, 0);
	for (int64_t number = 1; number <= 3; number++) {
		ck_assert_int_eq(results[number - 1], PENDING);
		struct rt_slice one = PEER_RECORD(write_result, number, 50, PANDO_NO_NODE, { 0 });
		peer_reply(p, peer_expect(p, WIRE_OP_PANDO_RESULTS).xid, 0,
			PEER_RECORD(results_response, true, 3, { one.p, one.len, 1 }));
		ck_assert_int_eq(results[number - 1], PANDO_NO_NODE);
	}
}

TEST(test_a_write_that_was_deferred_goes_first_on_the_next_connection)
{
	static int results[2];
	p = peer_new(configure);
	peer_accept(p, 7, 0);
	SUBMIT(&results[0], delete, "/a", -1);
	SUBMIT(&results[1], set, "/a", "", 0, -1);
	peer_reply(p, peer_expect(p, WIRE_OP_DELETE).xid, ZK_LATER, rt_slice_str(""));
	peer_drop(p);
	peer_accept(p, 7, 0);
	peer_advance(p, 1000);
	ck_assert(peer_expect(p, WIRE_OP_DELETE).number == 1 &&
		  peer_expect(p, WIRE_OP_SET_DATA).number == 2);
}

TEST(test_a_session_that_expires_while_it_is_ended_gets_no_successor)
{
	int result;
	p = peer_new(configure);
	peer_accept(p, 7, -1);
	peer_drop(p);
	SUBMIT(&result, end);
	peer_accept(p, 0, -1);
	cl_lost(p->cl, cl_slot(p->cl), p->now_ms);
	peer_advance(p, TIMEOUT);
	ck_assert(
		result != PENDING && cl_state(p->cl) == PANDO_STATE_CLOSED && !peer_link(p).wanted);
}

static void on_watch(struct pando *c, const struct pando_event *event, void *arg)
{
	*(int *)arg = event->type;
}

TEST(test_watches_end_with_a_refusal_to_renew_them_or_with_the_session, .to = 2)
{
	int result, event = 0;
	p = peer_new(configure);
	peer_accept(p, 7, -1);
	struct pando_watch *watch = cl_watch_new(NULL, on_watch, &event);
	cl_watch_join(p->cl, watch);
	SUBMIT(&result, read, CL_EXISTS, "/a", watch);
	peer_reply(p, peer_expect(p, WIRE_OP_EXISTS).xid, PANDO_NO_NODE, rt_slice_str(""));
	if (_i) {
		SUBMIT(&result, end);
		peer_reply(p, peer_expect(p, WIRE_OP_CLOSE_SESSION).xid, 0, rt_slice_str(""));
		ck_assert(!p->open && !cl_probe(p->cl).wanted && cl_session_until_ms(p->cl) == 0);
	} else {
		peer_drop(p);
		peer_accept(p, 7, -1);
		peer_reply(p, peer_expect(p, WIRE_OP_SET_WATCHES).xid, PANDO_NO_AUTH,
			rt_slice_str(""));
	}
	ck_assert_int_eq(event, PANDO_EVENT_ENDED);
	cl_watch_free(p->cl, watch);
}
