/* The client's SASL login, with the test as both the server and the mechanism. */
#include "tests/unit/unit.h"

#include "tests/lib/c/client_peer.h"

static const struct rt_slice nothing = { (const uint8_t *)"", 0 };
static int logins_begun, challenges, refusal;

static void on_login(void *arg, int result, const struct rt_slice *challenge)
{
	logins_begun += result == PANDO_OK && challenge == NULL;
	challenges += challenge != NULL;
	refusal = result;
}

static void with_sasl(struct cl_config *config)
{
	config->login_fn = on_login;
	config->renew = true;
}

static void got_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	*(int *)arg = reply->result;
}

static void ignore_event(struct pando *c, const struct pando_event *event, void *arg) {}

/* Its result goes to *got, which is 1 until then. */
static void exists(struct peer *p, struct pando_watch *watch, int *got)
{
	struct cl_request *r;
	ck_assert_int_eq(cl_make_read(cl_config(p->cl), CL_EXISTS, "/a", watch, &r), 0);
	*got = 1;
	cl_request_set(r, 0, got_reply, got);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
}

static void assert_silent(struct peer *p)
{
	struct peer_request r;
	ck_assert(!peer_next(p, &r));
}

/* Sends one token, and nothing else, and answers it. */
static void step(struct peer *p, bool complete, int32_t err, struct rt_slice reply)
{
	assert_silent(p);
	cl_login_step(p->cl, rt_slice_str("token"), complete, p->now_ms);
	int32_t xid = peer_expect(p, WIRE_OP_SASL).xid;
	assert_silent(p);
	peer_reply(p, xid, err, PEER_RECORD(sasl_response, .token = reply));
}

static void log_in(struct peer *p, int64_t session_id)
{
	peer_accept(p, session_id, 0);
	step(p, true, 0, (struct rt_slice){ 0 });
}

TEST(test_every_connection_logs_in_before_watches_and_requests)
{
	struct peer *p = peer_new(with_sasl);
	struct pando_watch *watch = cl_watch_new(NULL, ignore_event, NULL);
	int got;
	cl_watch_join(p->cl, watch);
	exists(p, watch, &got);
	peer_accept(p, 7, 0);
	step(p, false, 0, rt_slice_str("challenge"));
	ck_assert_int_eq(challenges, 1);
	peer_advance(p, cl_session_timeout_ms(p->cl) / 2); /* a ping would be due */
	assert_silent(p);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_CONNECTING);
	cl_login_step(p->cl, nothing, true, p->now_ms);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_CONNECTED);
	peer_expect(p, WIRE_OP_PING);
	peer_reply(p, peer_expect(p, WIRE_OP_EXISTS).xid, PANDO_NO_NODE, nothing);
	peer_drop(p);
	exists(p, NULL, &got);
	log_in(p, 7);
	ck_assert_int_eq(logins_begun, 2);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_RECONNECTED);
	struct peer_request first;
	ck_assert(peer_next(p, &first));
	ck_assert_int_eq(first.xid, WIRE_XID_SET_WATCHES);
	peer_expect(p, WIRE_OP_EXISTS);
	peer_free(p);
}

/* The server's error, and what the driver is told. Without an error there is no token either. */
static const int refusals[][2] = { { PANDO_AUTH_FAILED, PANDO_AUTH_FAILED },
	{ PANDO_UNIMPLEMENTED, PANDO_UNIMPLEMENTED }, { 0, PANDO_UNIMPLEMENTED } };

TEST(test_a_first_login_that_fails_stops_the_client, .to = 3)
{
	struct peer *p = peer_new(with_sasl);
	int got;
	exists(p, NULL, &got);
	peer_accept(p, 7, 0);
	step(p, false, refusals[_i][0], (struct rt_slice){ 0 });
	ck_assert_int_eq(refusal, refusals[_i][1]);
	ck_assert_int_eq(got, PANDO_AUTH_FAILED);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_CLOSED);
	ck_assert(!peer_link(p).wanted);
	peer_free(p);
}

static void await_connection(struct peer *p)
{
	for (peer_run(p); !p->open;)
		peer_advance(p, 100);
}

TEST(test_later_failures_are_retried_and_then_cost_the_session, .to = 2)
{
	struct peer *p = peer_new(with_sasl);
	log_in(p, 7);
	peer_drop(p);
	int64_t first_failure_ms = p->now_ms;
	while (cl_state(p->cl) == PANDO_STATE_SUSPENDED) {
		ck_assert_int_lt(p->now_ms - first_failure_ms, 3 * cl_session_timeout_ms(p->cl));
		await_connection(p);
		peer_accept(p, 7, 0);
		if (_i == 0)
			cl_login_failed(p->cl, p->now_ms);
		else /* a KDC that does not answer */
			peer_advance(p, cl_due_ms(p->cl) - p->now_ms);
	}
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_EXPIRED);
	ck_assert_int_ge(p->now_ms - first_failure_ms, cl_session_timeout_ms(p->cl));
	await_connection(p);
	ck_assert_int_eq(peer_handshake(p).session_id, 0);
	log_in(p, 8);
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_CONNECTED);
	peer_free(p);
}

TEST(test_a_write_refused_for_want_of_a_login_leaves_its_number_free)
{
	struct peer *p = peer_new(NULL);
	for (int i = 0; i < 2; i++) {
		struct cl_request *r;
		int got = 1;
		peer_accept(p, 7, 0);
		ck_assert_int_eq(cl_make_delete(cl_config(p->cl), "/a", -1, &r), 0);
		cl_request_set(r, 0, got_reply, &got);
		ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
		struct peer_request write = peer_expect(p, WIRE_OP_DELETE);
		ck_assert_int_eq(write.number, 1);
		ck_assert_int_eq(write.answered, 1);
		peer_reply(p, write.xid, PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH, nothing);
		ck_assert_int_eq(got, PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH);
		peer_drop(p);
	}
	peer_free(p);
}

static const char *identity = "digest:ann:one";

static const char *on_identity(void *arg, int result) { return identity; }

static void with_identity(struct cl_config *config)
{
	config->identity_fn = on_identity;
	config->renew = config->read_only = true;
}

static void answer_identity(struct peer *p, int64_t session_id, int32_t err)
{
	await_connection(p);
	peer_accept(p, session_id, 0);
	struct rt_slice expected = PEER_RECORD(auth_packet, .scheme = rt_slice_str("digest"),
		.credential = rt_slice_str(identity + strlen("digest:")));
	ck_assert(rt_slice_eq(peer_expect(p, WIRE_OP_AUTH).body, expected));
	assert_silent(p);
	peer_reply(p, WIRE_XID_AUTH, err, nothing);
}

/* With _i, the refusals come from a server without a quorum. */
TEST(test_lasting_refusals_fail_requests_until_a_new_identity_works, .to = 2)
{
	struct peer *p = peer_new(with_identity);
	int got;
	answer_identity(p, 7, 0);
	for (int i = 0; i < 50; i++) {
		peer_drop(p);
		await_connection(p);
	}
	peer_accept(p, 0, 0);
	exists(p, NULL, &got);
	p->read_only = _i;
	int64_t id = 8;
	for (int64_t since_ms = p->now_ms; p->now_ms - since_ms < CL_REFUSAL_MS; id++) {
		ck_assert(got == 1 && !cl_login_refused(p->cl));
		answer_identity(p, id, PANDO_AUTH_FAILED);
		ck_assert(cl_session_id(p->cl) == 0 && cl_state(p->cl) == PANDO_STATE_EXPIRED);
	}
	ck_assert_int_eq(got, _i ? 1 : PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH);
	ck_assert(cl_login_refused(p->cl) == !_i && id < 20);
	identity = "digest:ann:two";
	answer_identity(p, id, 0);
	ck_assert(cl_state(p->cl) == PANDO_STATE_CONNECTED && !cl_login_refused(p->cl));
	peer_free(p);
}
