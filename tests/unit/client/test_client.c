/* The client's machine against a server that is ZooKeeper, pandod or hostile, as each test wants it:
 * sessions, the queue, numbered writes, watches. No sockets, no threads, no real time. */
#include "tests/unit/unit.h"

#include <string.h>

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/client_peer.h"

/* What a request's callback was told. */
struct got {
	int calls;
	int order; /* among all callbacks of the test */
	int result, cause;
	int64_t zxid;
	char text[64]; /* path or data */
	size_t count;  /* names or parts */
};
static int calls;

static void got_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct got *g = arg;
	g->calls++;
	g->order = ++calls;
	g->result = reply->result;
	g->cause = reply->cause;
	g->zxid = reply->zxid;
	g->count = reply->names_count + reply->parts_count;
	const char *text = reply->path != NULL   ? reply->path
			   : reply->data != NULL ? reply->data
						 : "";
	ck_assert_uint_lt(strlen(text), sizeof g->text);
	memcpy(g->text, text, strlen(text) + 1);
}

/* States and events, as one line of text. */
static char told[4000];
static void tell(const char *word, const char *more)
{
	size_t at = strlen(told);
	ck_assert_uint_lt(at + strlen(word) + strlen(more) + 2, sizeof told);
	memcpy(told + at, word, strlen(word) + 1);
	memcpy(told + at + strlen(word), more, strlen(more) + 1);
	memcpy(told + at + strlen(word) + strlen(more), " ", 2);
}

static void on_state(struct pando *c, enum pando_state state, void *arg)
{
	static const char *const names[] = { "", "CONNECTING", "CONNECTED", "SUSPENDED",
		"RECONNECTED", "EXPIRED", "CLOSED" };
	tell(names[state], "");
}

static void on_event(struct pando *c, const struct pando_event *event, void *arg)
{
	static const char *const names[] = { "",
		"created:", "deleted:", "changed:", "children:", "missed:", "ended:" };
	tell(names[event->type], event->path);
}

static void with_states(struct cl_config *config) { config->state_fn = on_state; }

#define ck_told(text)                                                                              \
	do {                                                                                       \
		ck_assert_str_eq(told, text);                                                      \
		told[0] = '\0';                                                                    \
	} while (0)

/* --- requests of each kind */

static void submit(struct peer *p, struct cl_request *r, int timeout_ms, struct got *g)
{
	*g = (struct got){ 0 };
	cl_request_set(r, timeout_ms, got_reply, g);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
}

static void get(struct peer *p, const char *path, struct pando_watch *w, struct got *g)
{
	struct cl_request *r;
	ck_assert_int_eq(cl_make_read(cl_config(p->cl), CL_GET, path, w, &r), 0);
	submit(p, r, 0, g);
}

static void set(struct peer *p, const char *path, int timeout_ms, struct got *g)
{
	struct cl_request *r;
	ck_assert_int_eq(cl_make_set(cl_config(p->cl), path, "new", 3, -1, &r), 0);
	submit(p, r, timeout_ms, g);
}

static struct rt_slice data_answer(const char *data)
{
	return PEER_RECORD(get_data_response, .data = rt_slice_str(data));
}

static struct rt_slice stat_answer(void)
{
	return PEER_RECORD(stat_response, .stat = { .version = 1 });
}

static const struct rt_slice nothing = { (const uint8_t *)"", 0 };

static struct pando_watch *watch(struct peer *p)
{
	struct pando_watch *w = cl_watch_new(NULL, on_event, NULL);
	ck_assert_ptr_nonnull(w);
	cl_watch_join(p->cl, w);
	return w;
}

/* --- tests */

TEST(test_answers_in_order_however_cut, .to = 4)
{
	struct peer *p = peer_new(NULL);
	struct got g[3];
	p->piece = (size_t)_i; /* 0: whole */
	get(p, "/a", NULL, &g[0]);
	peer_accept(p, 7, -1);
	set(p, "/a", 0, &g[1]);
	get(p, "/b", NULL, &g[2]);
	peer_reply(p, peer_expect(p, WIRE_OP_GET_DATA).xid, 0, data_answer("one"));
	peer_reply(p, peer_expect(p, WIRE_OP_SET_DATA).xid, 0, stat_answer());
	peer_reply(p, peer_expect(p, WIRE_OP_GET_DATA).xid, ZK_NO_NODE, nothing);
	for (int i = 0; i < 3; i++) {
		ck_assert_int_eq(g[i].calls, 1);
		ck_assert_int_eq(g[i].order, i + 1);
		ck_assert_int_eq(g[i].zxid, 100 + i);
	}
	ck_assert_str_eq(g[0].text, "one");
	ck_assert_int_eq(g[2].result, PANDO_NO_NODE);
	peer_free(p);
}

TEST(test_lost_connection_with_zookeeper)
{
	struct peer *p = peer_new(with_states);
	struct got read, sent, unsent;
	peer_accept(p, 7, -1);
	get(p, "/a", NULL, &read);
	set(p, "/a", 0, &sent);
	peer_run(p);
	set(p, "/b", 0, &unsent); /* never left */
	peer_drop(p);
	ck_told("CONNECTED SUSPENDED ");
	ck_assert_int_eq(sent.result, PANDO_UNKNOWN);
	ck_assert_int_eq(sent.cause, PANDO_CONNECTION_LOST);
	ck_assert_int_eq(read.calls + unsent.calls, 0);
	ck_assert_int_eq(peer_handshake(p).session_id, 7);
	peer_accept(p, 7, -1);
	ck_told("RECONNECTED ");
	peer_reply(p, peer_expect(p, WIRE_OP_GET_DATA).xid, 0, data_answer("x"));
	peer_reply(p, peer_expect(p, WIRE_OP_SET_DATA).xid, 0, stat_answer());
	ck_assert_int_eq(read.result, PANDO_CONNECTION_LOST); /* it could show the sent write */
	ck_assert_int_eq(unsent.result, PANDO_OK);
	ck_assert_int_eq(read.calls + sent.calls + unsent.calls, 3);
	peer_free(p);
}

TEST(test_reconnect_does_not_shorten_the_session, .to = 2)
{
	struct peer *p = peer_new(NULL);
	p->extra_ms = _i == 0 ? 5000 : -5000;
	peer_accept(p, 7, 0);
	peer_drop(p);
	ck_assert_int_eq(peer_handshake(p).timeout_ms, _i == 0 ? 14000 : 9000);
	peer_free(p);
}

TEST(test_writes_are_numbered_and_sent_again)
{
	struct peer *p = peer_new(NULL);
	struct got g[4];
	struct peer_request r;
	/* taken up from somebody who had made 41 writes */
	peer_accept(p, 7, 41);
	for (int i = 0; i < 3; i++)
		set(p, "/a", 0, &g[i]);
	r = peer_expect(p, WIRE_OP_SET_DATA);
	ck_assert_int_eq(r.number, 42);
	ck_assert_int_eq(r.answered, 42);
	peer_reply(p, r.xid, 0, stat_answer());
	peer_drop(p);
	peer_accept(p, 7, 43);
	set(p, "/a", 0, &g[3]);
	for (int i = 1; i < 4; i++) {
		r = peer_expect(p, WIRE_OP_SET_DATA);
		ck_assert_int_eq(r.number, 42 + i);
		ck_assert_int_eq(r.answered, 43);
		peer_reply(p, r.xid, i == 2 ? ZK_BAD_VERSION : 0, i == 2 ? nothing : stat_answer());
	}
	for (int i = 0; i < 4; i++) {
		ck_assert_int_eq(g[i].calls, 1);
		ck_assert_int_eq(g[i].result, i == 2 ? PANDO_BAD_VERSION : 0);
	}
	peer_free(p);
}

TEST(test_at_most_a_thousand_unanswered)
{
	struct peer *p = peer_new(NULL);
	static struct got g[WIRE_UNANSWERED_MAX + 1], read;
	struct peer_request r, first = { 0 };
	peer_accept(p, 7, 0);
	for (size_t i = 0; i <= WIRE_UNANSWERED_MAX; i++)
		set(p, "/a", 0, &g[i]);
	get(p, "/a", NULL, &read); /* keeps its place behind them */
	int count = 0;
	while (peer_next(p, &r)) {
		first = count++ == 0 ? r : first;
		ck_assert_int_eq(r.op, WIRE_OP_SET_DATA);
	}
	ck_assert_int_eq(count, WIRE_UNANSWERED_MAX);
	peer_reply(p, first.xid, 0, stat_answer());
	ck_assert_int_eq(peer_expect(p, WIRE_OP_SET_DATA).number, WIRE_UNANSWERED_MAX + 1);
	(void)peer_expect(p, WIRE_OP_GET_DATA);
	peer_free(p);
}

TEST(test_later_is_sent_again_in_order)
{
	struct peer *p = peer_new(NULL);
	struct got g[3];
	int32_t xid[3];
	peer_accept(p, 7, 0);
	for (int i = 0; i < 3; i++)
		set(p, "/a", 0, &g[i]);
	for (int i = 0; i < 3; i++)
		xid[i] = peer_expect(p, WIRE_OP_SET_DATA).xid;
	peer_reply(p, xid[0], 0, stat_answer());
	peer_reply(p, xid[1], ZK_LATER, nothing);
	struct peer_request r;
	ck_assert(!peer_next(p, &r));
	peer_reply(p, xid[2], ZK_LATER, nothing);
	for (int i = 1; i < 3; i++) {
		r = peer_expect(p, WIRE_OP_SET_DATA);
		ck_assert_int_eq(r.number, 1 + i);
		ck_assert_int_eq(g[i].calls, 0);
		peer_reply(p, r.xid, 0, stat_answer());
	}
	ck_assert_int_eq(g[0].calls + g[1].calls + g[2].calls, 3);
	peer_free(p);
}

TEST(test_results_of_an_ended_session)
{
	struct peer *p = peer_new(with_states);
	struct got g[5], read, unsent, fresh;
	peer_accept(p, 7, 0);
	for (int i = 0; i < 5; i++)
		set(p, "/a", 0, &g[i]);
	get(p, "/a", NULL, &read);
	peer_run(p);
	set(p, "/b", 0, &unsent);
	peer_drop(p);
	peer_accept(p, 0, 0);
	ck_told("CONNECTED SUSPENDED EXPIRED ");
	get(p, "/new", NULL, &fresh); /* is the new session's */
	ck_assert_int_eq(peer_handshake(p).session_id, 0);
	peer_accept(p, 8, 0);
	ck_told("");
	for (int64_t from = 1; from <= 3;
		from += 2) { /* in parts: 1 and 2, then 3; 4 and 5 were never applied */
		struct peer_request r = peer_expect(p, WIRE_OP_PANDO_RESULTS);
		struct rt_reader reader = rt_reader_of(r.body.p, r.body.len);
		struct wire_results_request q;
		ck_assert_int_eq(wire_results_request_decode(&reader, &q), 0);
		ck_assert_int_eq(q.session_id, 7);
		ck_assert_int_eq(q.from, from);
		struct rt_slice one = PEER_RECORD(write_result, from, 50 + from, 0, stat_answer());
		struct rt_slice two =
			PEER_RECORD(write_result, from + 1, 51 + from, ZK_NO_NODE, { 0 });
		uint8_t list[300];
		memcpy(list, one.p, one.len);
		memcpy(list + one.len, two.p, two.len);
		struct rt_vec v = { list, from == 1 ? one.len + two.len : one.len,
			from == 1 ? 2 : 1 };
		peer_reply(p, r.xid, 0, PEER_RECORD(results_response, true, 3, v));
	}
	static const int want[] = { PANDO_OK, PANDO_NO_NODE, PANDO_OK, PANDO_SESSION_EXPIRED,
		PANDO_SESSION_EXPIRED };
	for (int i = 0; i < 5; i++) {
		ck_assert_int_eq(g[i].calls, 1);
		ck_assert_int_eq(g[i].order, i + 1);
		ck_assert_int_eq(g[i].result, want[i]);
	}
	ck_assert_int_eq(read.result, PANDO_SESSION_EXPIRED);
	ck_assert_int_eq(unsent.result, PANDO_SESSION_EXPIRED);
	ck_assert_int_eq(unsent.order, 7);
	ck_told("CONNECTED ");
	ck_assert_int_eq(fresh.calls, 0);
	(void)peer_expect(p, WIRE_OP_GET_DATA);
	peer_free(p);
}

TEST(test_results_asked_too_late, .to = 2)
{
	struct peer *p = peer_new(NULL);
	struct got sent, unsent;
	peer_accept(p, 7, 0);
	set(p, "/a", 0, &sent);
	peer_run(p);
	set(p, "/a", 0, &unsent);
	peer_drop(p);
	peer_accept(p, 0, 0);
	peer_accept(p, 8, _i == 0 ? 0 : -1); /* pandod has forgotten; a ZooKeeper cannot know */
	if (_i == 0)
		peer_reply(
			p, peer_expect(p, WIRE_OP_PANDO_RESULTS).xid, ZK_SESSION_EXPIRED, nothing);
	ck_assert_int_eq(sent.result, PANDO_UNKNOWN);
	ck_assert_int_eq(sent.cause, PANDO_SESSION_EXPIRED);
	ck_assert_int_eq(unsent.result, PANDO_SESSION_EXPIRED);
	peer_free(p);
}

static void linearizable(struct cl_config *config) { config->linearizable = true; }

static void answer_sync(struct peer *p, int32_t err)
{
	int32_t xid = peer_expect(p, WIRE_OP_SYNC).xid;
	peer_reply(p, xid, err, err == 0 ? PEER_RECORD(sync_response, rt_slice_str("/")) : nothing);
}

static void answer_get(struct peer *p, const char *data)
{
	peer_reply(p, peer_expect(p, WIRE_OP_GET_DATA).xid, 0, data_answer(data));
}

TEST(test_linearizable_reads_have_a_sync_in_front)
{
	struct peer *p = peer_new(linearizable);
	struct got a, b, c, w;
	peer_accept(p, 7, -1);
	get(p, "/a", NULL, &a);
	get(p, "/b", NULL, &b); /* made before the sync went out */
	answer_sync(p, 0);
	answer_get(p, "1");
	answer_get(p, "2");
	ck_assert_str_eq(a.text, "1");
	ck_assert_str_eq(b.text, "2");
	set(p, "/a", 0, &w);
	peer_reply(p, peer_expect(p, WIRE_OP_SET_DATA).xid, 0, stat_answer());
	get(p, "/c", NULL, &c);
	answer_sync(p, 0);
	peer_expect(p, WIRE_OP_GET_DATA);
	peer_drop(p); /* what the next server shows may be older */
	peer_accept(p, 7, -1);
	answer_sync(p, 0);
	ck_assert_int_eq(c.calls, 0);
	answer_get(p, "3");
	ck_assert_str_eq(c.text, "3");
	peer_free(p);
}

TEST(test_a_read_whose_sync_is_refused_is_not_answered)
{
	struct peer *p = peer_new(linearizable);
	struct got a, b, c;
	peer_accept(p, 7, -1);
	get(p, "/a", NULL, &a);
	get(p, "/b", NULL, &b);
	answer_sync(p, ZK_NOT_READ_ONLY);
	answer_get(p, "old");
	answer_get(p, "old");
	ck_assert_int_eq(a.result, PANDO_NOT_READ_ONLY);
	ck_assert_str_eq(a.text, "");
	ck_assert_int_eq(b.result, PANDO_NOT_READ_ONLY);
	get(p, "/c", NULL, &c);
	answer_sync(p, 0);
	answer_get(p, "new");
	ck_assert_str_eq(c.text, "new");
	peer_free(p);
}

static void for_one_session(struct cl_config *config)
{
	config->renew = false;
	config->state_fn = on_state;
}

TEST(test_no_renewal)
{
	struct peer *p = peer_new(for_one_session);
	struct got g;
	peer_accept(p, 7, -1);
	get(p, "/a", NULL, &g);
	peer_run(p);
	peer_drop(p);
	peer_accept(p, 0, -1);
	ck_told("CONNECTED SUSPENDED EXPIRED ");
	ck_assert_int_eq(g.result, PANDO_SESSION_EXPIRED);
	peer_advance(p, 60000);
	ck_assert(!peer_link(p).wanted);
	struct cl_request *r;
	ck_assert_int_eq(cl_make_end(cl_config(p->cl), &r), 0);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), PANDO_SESSION_EXPIRED);
	peer_free(p);
}

TEST(test_time_is_up)
{
	struct peer *p = peer_new(NULL);
	struct got sent, read, unsent;
	peer_accept(p, 7, 0);
	set(p, "/a", 500, &sent);
	get(p, "/a", NULL, &read);
	peer_run(p);
	peer_advance(p, 600);
	ck_assert_int_eq(sent.result, PANDO_UNKNOWN);
	ck_assert_int_eq(sent.cause, PANDO_TIMED_OUT);
	/* its answer comes later, and is nobody's */
	peer_reply(p, peer_expect(p, WIRE_OP_SET_DATA).xid, 0, stat_answer());
	peer_reply(p, peer_expect(p, WIRE_OP_GET_DATA).xid, 0, data_answer("x"));
	ck_assert_int_eq(read.result, PANDO_OK);
	peer_drop(p);
	set(p, "/a", 500, &unsent);
	peer_advance(p, 600);
	ck_assert_int_eq(unsent.result, PANDO_TIMED_OUT); /* certain: it never left */
	ck_assert_int_eq(sent.calls + read.calls + unsent.calls, 3);
	peer_free(p);
}

TEST(test_silence)
{
	struct peer *p = peer_new(with_states);
	peer_accept(p, 7, 0);
	peer_advance(p, 3000);
	(void)peer_expect(p, WIRE_OP_PING);
	ck_assert_int_eq(cl_session_until_ms(p->cl), 1000000 + 9000);
	peer_reply(p, WIRE_XID_PING, 0, nothing);
	ck_assert_int_eq(cl_session_until_ms(p->cl), 1003000 + 9000);
	peer_advance(p, 3000);
	(void)peer_expect(p, WIRE_OP_PING);
	ck_told("CONNECTED ");
	peer_advance(p, 3000); /* nothing: another server, while a third of the time is left */
	ck_told("SUSPENDED ");
	ck_assert_int_eq(peer_handshake(p).session_id, 7);
	peer_free(p);
}

TEST(test_identities)
{
	struct peer *p = peer_new(NULL);
	struct got g[3];
	struct cl_request *r;
	peer_accept(p, 7, -1);
	for (int i = 0; i < 3; i++) {
		const char *scheme = i == 1 ? "nonsense" : "digest";
		ck_assert_int_eq(cl_make_auth(cl_config(p->cl), scheme, "a:b", 3, &r), 0);
		submit(p, r, 0, &g[i]);
	}
	for (int i = 0; i < 3; i++)
		ck_assert_int_eq(peer_expect(p, WIRE_OP_AUTH).xid, WIRE_XID_AUTH);
	peer_reply(p, WIRE_XID_AUTH, 0, nothing);
	peer_reply(p, WIRE_XID_AUTH, ZK_AUTH_FAILED, nothing);
	peer_drop(p); /* as servers do then; the third has no answer yet */
	ck_assert_int_eq(g[0].result, PANDO_OK);
	ck_assert_int_eq(g[1].result, PANDO_AUTH_FAILED);
	ck_assert_int_eq(g[2].calls, 0);
	peer_accept(p, 7, -1);
	for (int i = 0; i < 2; i++) {
		(void)peer_expect(p, WIRE_OP_AUTH);
		peer_reply(p, WIRE_XID_AUTH, 0, nothing);
	}
	peer_reply(p, peer_expect(p, WIRE_OP_SYNC).xid, 0, nothing);
	struct peer_request next;
	ck_assert(!peer_next(p, &next));
	ck_assert_int_eq(g[2].result, PANDO_OK);
	ck_assert_int_eq(g[0].calls + g[1].calls + g[2].calls, 3);
	/* One of two may be revoked, as in a rotation. The last takes the session with it. */
	for (int left = 2; left > 0; left--) {
		ck_assert_int_eq(cl_session_id(p->cl), 7);
		peer_drop(p);
		for (peer_run(p); !p->open;)
			peer_advance(p, 100);
		peer_accept(p, 7, -1);
		(void)peer_expect(p, WIRE_OP_AUTH);
		peer_reply(p, WIRE_XID_AUTH, ZK_AUTH_FAILED, nothing);
	}
	ck_assert_int_eq(cl_state(p->cl), PANDO_STATE_EXPIRED);
	peer_free(p);
}

/* --- watches */

TEST(test_watch_is_cancelled_while_its_answer_comes)
{
	struct peer *p = peer_new(NULL);
	struct got g;
	peer_accept(p, 7, -1);
	struct pando_watch *w = watch(p);
	get(p, "/a", w, &g);
	int32_t xid = peer_expect(p, WIRE_OP_GET_DATA).xid;
	cl_watch_free(p->cl, w);
	peer_reply(p, xid, 0, data_answer("x"));
	peer_event(p, -1, WIRE_EVENT_DATA_CHANGED, "/a");
	ck_assert_int_eq(g.calls, 1);
	ck_told("");
	peer_free(p);
}

/* Adds a watch that stays, and answers. */
static void stay(struct peer *p, struct pando_watch *w, const char *path, bool recursive)
{
	struct cl_request *r;
	struct got g;
	ck_assert_int_eq(cl_make_add_watch(cl_config(p->cl), path, recursive, w, &r), 0);
	submit(p, r, 0, &g);
	peer_reply(p, peer_expect(p, WIRE_OP_ADD_WATCH).xid, 0, PEER_RECORD(error_response, 0));
	ck_assert_int_eq(g.result, PANDO_OK);
}

static void once(struct peer *p, struct pando_watch *w, const char *path)
{
	struct got g;
	get(p, path, w, &g);
	peer_reply(p, peer_expect(p, WIRE_OP_GET_DATA).xid, 0, data_answer("x"));
}

static void below_app(struct cl_config *config)
{
	config->chroot = "/app";
	config->chroot_len = 4;
}

TEST(test_servers_in_turn_and_then_pauses)
{
	enum { ATTEMPTS = 60 };
	struct peer *p = peer_new(NULL);
	unsigned servers = 0;
	int64_t pauses[ATTEMPTS];
	for (int i = 0; i < ATTEMPTS; i++) {
		servers |= i < 3 ? 1U << peer_link(p).server : 0;
		int64_t since = p->now_ms;
		peer_drop(p);
		while (!p->open)
			peer_advance(p, 1);
		pauses[i] = p->now_ms - since;
		ck_assert_int_le(pauses[i], 5000);
	}
	ck_assert_uint_eq(servers, 7);
	ck_assert_int_eq(pauses[0] + pauses[1], 0);
	ck_assert_int_ge(pauses[ATTEMPTS - 1], 2500);
	ck_assert_int_ge(pauses[ATTEMPTS - 2], 2500);
	ck_assert_int_ne(pauses[ATTEMPTS - 1], pauses[ATTEMPTS - 2]);
	peer_free(p);
}

/* Lets the next session end, and returns how long the client waits before it asks for another. */
static int64_t pause_after_session(struct peer *p, int64_t id, bool served)
{
	struct got g;
	peer_accept(p, id, 0);
	peer_reply(p, peer_expect(p, WIRE_OP_AUTH).xid, 0, nothing);
	if (served) {
		get(p, "/a", NULL, &g);
		peer_reply(p, peer_expect(p, WIRE_OP_GET_DATA).xid, ZK_NO_NODE, nothing);
	}
	peer_drop(p);
	peer_accept(p, 0, 0);
	int64_t since = p->now_ms;
	for (peer_run(p); !p->open;)
		peer_advance(p, 1);
	return p->now_ms - since;
}

TEST(test_pauses_while_sessions_are_refused)
{
	struct peer *p = peer_new(NULL);
	struct got login;
	struct cl_request *r;
	ck_assert_int_eq(cl_make_auth(cl_config(p->cl), "digest", "a:b", 3, &r), 0);
	submit(p, r, 0, &login);
	ck_assert_int_eq(pause_after_session(p, 1, false), 0);
	for (int64_t id = 2; id < 10; id++)
		ck_assert_int_le(pause_after_session(p, id, false), 5000);
	ck_assert_int_ge(pause_after_session(p, 10, false), 2500);
	ck_assert_int_eq(pause_after_session(p, 11, true), 0);
	peer_free(p);
}

TEST(test_an_answer_that_never_comes)
{
	struct peer *p = peer_new(with_states);
	struct got g;
	peer_accept(p, 7, 0);
	set(p, "/a", 0, &g);
	(void)peer_expect(p, WIRE_OP_SET_DATA); /* and its answer is lost */
	peer_advance(p, 3000);
	(void)peer_expect(p, WIRE_OP_PING);
	peer_reply(p, WIRE_XID_PING, 0, nothing);
	ck_told("CONNECTED SUSPENDED ");
	peer_accept(p, 7, 1);
	peer_reply(p, peer_expect(p, WIRE_OP_SET_DATA).xid, 0, stat_answer());
	ck_assert_int_eq(g.result, PANDO_OK);
	peer_free(p);
}

static void reads_will_do(struct cl_config *config)
{
	config->read_only = true;
	config->state_fn = on_state;
}

TEST(test_read_only_server)
{
	struct peer *p = peer_new(reads_will_do);
	p->read_only = true;
	peer_accept(p, 7, -1);
	ck_assert_uint_eq(cl_features(p->cl), PANDO_READ_ONLY_SERVER);
	once(p, watch(p), "/a");
	ck_assert(!cl_probe(p->cl).wanted);
	for (int answer = 0; answer < 2; answer++) {
		while (!cl_probe(p->cl).wanted) {
			peer_advance(p, 1000);
			peer_reply(p, WIRE_XID_PING, 0, nothing);
		}
		cl_probed(p->cl, answer != 0, p->now_ms);
	}
	uint32_t better = cl_probe(p->cl).server;
	peer_run(p);
	ck_assert_int_eq(peer_link(p).server, better);
	ck_assert_int_eq(
		peer_handshake(p).session_id, 0); /* only the other kind knows that session */
	p->read_only = false;
	peer_accept(p, 8, -1);
	ck_told("CONNECTED SUSPENDED CONNECTED ");
	ck_assert_uint_eq(cl_features(p->cl), 0);
	(void)peer_expect(p, WIRE_OP_SET_WATCHES);
	peer_free(p);
}

TEST(test_what_the_server_has_forgotten_a_recursive_watch_has_missed)
{
	struct peer *p = peer_new(NULL);
	peer_accept(p, 7, 0);
	stay(p, watch(p), "/a", false);
	stay(p, watch(p), "/a", true);
	stay(p, watch(p), "/", true);
	peer_event(p, 5, WIRE_EVENT_DATA_CHANGED, "/a");
	ck_told("changed:/a changed:/a changed:/a ");
	peer_event(p, -1, WIRE_EVENT_DATA_CHANGED, "/a");
	ck_told("changed:/a missed:/a ");
	peer_event(p, -1, WIRE_EVENT_DATA_CHANGED, "/");
	ck_told("missed:/ ");
	peer_free(p);
}

TEST(test_whom_an_event_concerns)
{
	struct peer *p = peer_new(below_app);
	peer_accept(p, 7, -1);
	struct pando_watch *w = watch(p);
	once(p, w, "/a");
	stay(p, watch(p), "/a", false);
	stay(p, watch(p), "/", true);
	peer_event(p, -1, WIRE_EVENT_DATA_CHANGED, "/app/a");
	ck_told("changed:/a changed:/a changed:/a ");
	peer_event(p, -1, WIRE_EVENT_DATA_CHANGED, "/app/a");
	ck_told("changed:/a changed:/a ");
	peer_event(p, -1, WIRE_EVENT_CHILDREN_CHANGED, "/app/a");
	ck_told("children:/a ");
	peer_event(p, -1, WIRE_EVENT_CREATED, "/app/b/c");
	ck_told("created:/b/c ");
	peer_event(p, -1, WIRE_EVENT_DELETED, "/app");
	ck_told("deleted:/ ");
	peer_event(p, -1, WIRE_EVENT_DELETED, "/apple");
	ck_told("");
	peer_free(p);
}

TEST(test_watches_are_set_again)
{
	struct peer *p = peer_new(NULL);
	peer_accept(p, 7, -1);
	once(p, watch(p), "/a");
	int64_t since = p->zxid - 1;
	peer_drop(p);
	peer_accept(p, 7, -1);
	struct peer_request r = peer_expect(p, WIRE_OP_SET_WATCHES);
	struct rt_reader reader = rt_reader_of(r.body.p, r.body.len);
	struct wire_set_watches one;
	ck_assert_int_eq(wire_set_watches_decode(&reader, &one), 0);
	ck_assert_int_eq(one.relative_zxid, since);
	ck_assert_int_eq(one.data_watches.count, 1);
	peer_event(p, -1, WIRE_EVENT_DATA_CHANGED, "/a");
	peer_reply(p, WIRE_XID_SET_WATCHES, 0, nothing);
	ck_told("changed:/a ");
	stay(p, watch(p), "/s", true);
	peer_drop(p);
	peer_accept(p, 7, -1);
	(void)peer_expect(p, WIRE_OP_SET_WATCHES2);
	peer_reply(p, WIRE_XID_SET_WATCHES, 0, nothing);
	ck_told("missed:/s "); /* a ZooKeeper cannot say what happened */
	peer_free(p);
}

TEST(test_many_watches_take_several_packets)
{
	enum { WATCHES = 5000 };
	struct peer *p = peer_new(NULL);
	peer_accept(p, 7, -1);
	char path[100];
	memset(path, 'x', sizeof path);
	path[0] = '/';
	path[99] = '\0';
	for (int i = 0; i < WATCHES; i++) {
		for (int at = 98, n = i; at > 94; at--, n /= 10)
			path[at] = (char)('0' + n % 10);
		once(p, watch(p), path);
	}
	peer_drop(p);
	peer_accept(p, 7, -1);
	int packets = 0, count = 0;
	for (struct peer_request r; peer_next(p, &r); packets++) {
		struct rt_reader reader = rt_reader_of(r.body.p, r.body.len);
		struct wire_set_watches one;
		ck_assert_uint_le(r.body.len, (128 << 10) + 100);
		ck_assert_int_eq(wire_set_watches_decode(&reader, &one), 0);
		count += one.data_watches.count;
	}
	ck_assert_int_eq(count, WATCHES);
	ck_assert_int_eq(packets, 4);
	peer_free(p);
}

TEST(test_each_event_once)
{
	struct peer *p = peer_new(NULL);
	peer_accept(p, 7, 0);
	stay(p, watch(p), "/s", true); /* answered with zxid 100 */
	peer_event(p, 200, WIRE_EVENT_CREATED, "/s/a");
	peer_event(p, 201, WIRE_EVENT_DATA_CHANGED, "/s/a");
	peer_event(p, 201, WIRE_EVENT_DATA_CHANGED,
		"/s/a"); /* a multi that set it twice, and once more */
	ck_told("created:/s/a changed:/s/a changed:/s/a ");
	for (int i = 0; i < 2; i++) { /* the second time in the middle of the replay */
		peer_drop(p);
		peer_accept(p, 7, 0);
		struct peer_request r = peer_expect(p, WIRE_OP_SET_WATCHES2);
		ck_assert_int_eq((int64_t)rt_load64(r.body.p), 200);
		peer_event(p, 201, WIRE_EVENT_DATA_CHANGED, "/s/a");
		peer_event(p, 201, WIRE_EVENT_DATA_CHANGED, "/s/a");
		ck_told("");
		peer_event(p, 201, WIRE_EVENT_DATA_CHANGED, "/s/a");
		peer_event(p, 202, WIRE_EVENT_DELETED, "/s/a");
		ck_told(i == 0 ? "changed:/s/a deleted:/s/a " : "");
	}
	peer_reply(p, WIRE_XID_SET_WATCHES, 0, nothing);
	peer_event(p, 202, WIRE_EVENT_DELETED, "/s/a"); /* live: this is another one */
	ck_told("deleted:/s/a ");
	peer_free(p);
}

/* Of a server whose history does not reach back to when the client left. */
TEST(test_event_that_stands_for_several_is_never_a_repeat)
{
	struct peer *p = peer_new(NULL);
	peer_accept(p, 7, 0);
	stay(p, watch(p), "/s", true);
	for (int i = 0; i < 3; i++) {
		peer_drop(p);
		peer_accept(p, 7, 0);
		peer_expect(p, WIRE_OP_SET_WATCHES2);
		peer_event(p, -1, WIRE_EVENT_DATA_CHANGED, "/s");
		ck_told("missed:/s ");
	}
	peer_free(p);
}

/* --- servers that mean no good */

TEST(test_multi_answers_what_was_not_asked)
{
	struct peer *p = peer_new(NULL);
	struct pando_multi *m = cl_multi_new(cl_config(p->cl));
	struct cl_request *r;
	struct got g;
	pando_multi_delete(m, "/a", -1);
	pando_multi_check(m, "/b", -1);
	ck_assert_int_eq(cl_make_multi(cl_config(p->cl), m, &r), 0);
	submit(p, r, 0, &g);
	peer_accept(p, 7, -1);
	uint8_t body[500];
	struct rt_writer w = rt_writer_of(body, sizeof body);
	for (int i = 0; i < 5; i++) { /* five, with Stats, for two that have none */
		wire_multi_header_encode(
			&w, &(struct wire_multi_header){ WIRE_OP_SET_DATA, false, 0 });
		rt_put_bytes(&w, stat_answer().p, WIRE_STAT_BYTES);
	}
	peer_reply(
		p, peer_expect(p, WIRE_OP_MULTI).xid, 0, rt_slice_of(body, (size_t)(w.p - body)));
	ck_assert_int_eq(g.calls, 1);
	ck_assert_int_eq(g.result, PANDO_UNKNOWN);
	ck_assert_int_eq(g.cause, PANDO_BAD_ANSWER);
	pando_multi_free(m);
	peer_free(p);
}

static void small(struct cl_config *config)
{
	config->reply_bytes = 1024;
	config->request_bytes = 1024;
}

TEST(test_small_limits, .to = 3)
{
	struct peer *p = peer_new(small);
	struct got g[2];
	static char data[300000];
	memset(data, 'd', sizeof data - 1);
	struct cl_request *r;
	ck_assert_int_eq(cl_make_set(cl_config(p->cl), "/a", data, 1024, -1, &r), PANDO_TOO_LARGE);
	peer_accept(p, 7, -1);
	get(p, "/a", NULL, &g[0]);
	get(p, "/a", NULL, &g[1]);
	int32_t first = peer_expect(p, WIRE_OP_GET_DATA).xid;
	p->piece = (size_t)_i;
	peer_reply(p, first, 0, data_answer(data));
	ck_assert_int_eq(g[0].result, PANDO_TOO_LARGE);
	peer_reply(
		p, peer_expect(p, WIRE_OP_GET_DATA).xid, 0, data_answer("small")); /* it goes on */
	ck_assert_str_eq(g[1].text, "small");
	peer_free(p);
}

TEST(test_request_that_breaks_connections)
{
	struct peer *p = peer_new(NULL);
	struct got g;
	get(p, "/a", NULL, &g);
	int drops = 0;
	for (; g.calls == 0; drops++) {
		ck_assert_int_lt(drops, 100);
		while (!p->open)
			peer_advance(p, 10);
		peer_accept(p, 7, -1);
		peer_run(p);
		peer_drop(p);
	}
	ck_assert_int_eq(g.result, PANDO_CONNECTION_LOST);
	ck_assert_int_gt(drops, 10);
	peer_free(p);
}

/* Whatever is answered, each request ends once, and nothing is read or written where it should not be. */
TEST(test_rubbish, .to = 10)
{
	struct rt_rand rnd;
	rt_rand_seed(&rnd, (uint64_t)_i);
	struct peer *p = peer_new(NULL);
	static struct got g[2000 + 20];
	int made = 0, done = 0;
	while (made < 2000) {
		while (!p->open)
			peer_advance(p, 1000);
		peer_accept(p, 7, rt_rand_below(&rnd, 2) == 0 ? 0 : -1);
		for (int i = 0; i < 20 && p->open; i++) {
			struct pando_multi *m = cl_multi_new(cl_config(p->cl));
			pando_multi_create(m, "/m", NULL);
			pando_multi_set(m, "/m", "x", 1, -1);
			const struct cl_config *c = cl_config(p->cl);
			struct cl_request *r = NULL;
			switch (rt_rand_below(&rnd, 7)) {
			case 0:
				(void)cl_make_read(c, CL_CHILDREN, "/a", watch(p), &r);
				break;
			case 1:
				(void)cl_make_path(c, CL_GET_ACL, "/a", &r);
				break;
			case 2:
				(void)cl_make_who_am_i(c, &r);
				break;
			case 3:
				(void)cl_make_path(c, CL_EPHEMERALS, "/a", &r);
				break;
			case 4:
				(void)cl_make_multi(c, m, &r);
				break;
			case 5:
				(void)cl_make_create(c, "/a", NULL, &r);
				break;
			default:
				(void)cl_make_read(c, CL_GET, "/a", NULL, &r);
				break;
			}
			pando_multi_free(m);
			submit(p, r, 0, &g[made++]);
			uint8_t body[200];
			for (size_t at = 0; at < sizeof body;
				at++) /* small numbers: lengths that may be right */
				body[at] = at % 4 == 3 ? (uint8_t)rt_rand_below(&rnd, 20)
					   : rt_rand_below(&rnd, 40) == 0 ? 255
									  : 0;
			struct peer_request q;
			if (!peer_next(p, &q))
				continue;
			int32_t xid = rt_rand_below(&rnd, 30) == 0 ? WIRE_XID_NOTIFICATION : q.xid;
			peer_reply(p, xid, 0, rt_slice_of(body, rt_rand_below(&rnd, sizeof body)));
			p->open = p->open && peer_link(p).id == p->link_id;
		}
		if (p->open)
			peer_drop(p);
	}
	cl_close(p->cl, true);
	for (int i = 0; i < made; i++)
		done += g[i].calls == 1;
	ck_assert_int_eq(done, made);
	peer_free(p);
}

/* --- the end */

static struct cl *closing;
static int closed_by;
static void close_in_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	got_reply(c, reply, arg);
	closed_by++;
	cl_close(closing, true);
}
static void close_in_event(struct pando *c, const struct pando_event *event, void *arg)
{
	on_event(c, event, arg);
	cl_close(closing, true);
}
static void close_in_state(struct pando *c, enum pando_state state, void *arg)
{
	on_state(c, state, arg);
	if (state == PANDO_STATE_SUSPENDED)
		cl_close(closing, true);
}
static void close_in_timer(struct pando *c, void *arg) { cl_close(closing, true); }
static void closes_when_suspended(struct cl_config *config) { config->state_fn = close_in_state; }

TEST(test_close_in_each_callback, .to = 4)
{
	struct peer *p = peer_new(_i == 2 ? closes_when_suspended : with_states);
	struct got sent, last;
	struct cl_request *r;
	closing = p->cl;
	peer_accept(p, 7, -1);
	stay(p, watch(p), "/s", false);
	struct pando_watch *w = cl_watch_new(NULL, close_in_event, NULL);
	cl_watch_join(p->cl, w);
	stay(p, w, "/w", false);
	stay(p, watch(p), "/w", false);
	set(p, "/a", 0, &sent);
	ck_assert_int_eq(cl_make_path(cl_config(p->cl), CL_SYNC, "/", &r), 0);
	cl_request_set(r, 0, _i == 0 ? close_in_reply : got_reply, &last);
	last = (struct got){ 0 };
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
	int32_t set_xid = peer_expect(p, WIRE_OP_SET_DATA).xid;
	int32_t sync_xid = peer_expect(p, WIRE_OP_SYNC).xid;
	struct got waiting;
	get(p, "/z", NULL, &waiting);
	if (_i == 0) {
		peer_reply(p, set_xid, 0, stat_answer());
		peer_reply(p, sync_xid, 0, PEER_RECORD(sync_response, rt_slice_str("/")));
	} else if (_i == 1) {
		peer_event(p, -1, WIRE_EVENT_CREATED, "/w");
	} else if (_i == 2) {
		peer_drop(p);
	} else {
		struct pando_timer *t = cl_timer_new(NULL, close_in_timer, NULL);
		cl_timer_join(p->cl, t);
		cl_timer_set(p->cl, t, 10, p->now_ms);
		peer_advance(p, 20);
	}
	ck_assert(cl_over(p->cl));
	ck_assert_int_eq(sent.calls, 1);
	ck_assert_int_eq(last.calls, 1);
	ck_assert_int_eq(waiting.result, PANDO_CLOSED);
	ck_assert_int_eq(sent.result, _i == 0 ? PANDO_OK : PANDO_UNKNOWN);
	ck_assert_ptr_nonnull(strstr(told, "ended:/s "));
	ck_assert_str_eq(told + strlen(told) - 7, "CLOSED ");
	peer_free(p);
}

TEST(test_end_in_order)
{
	struct peer *p = peer_new(with_states);
	struct got before, end, after;
	struct cl_request *r;
	peer_accept(p, 7, 0);
	set(p, "/a", 0, &before);
	ck_assert_int_eq(cl_make_end(cl_config(p->cl), &r), 0);
	submit(p, r, 0, &end);
	ck_assert_int_eq(cl_make_read(cl_config(p->cl), CL_GET, "/a", NULL, &r), 0);
	cl_request_set(r, 0, got_reply, &after);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), PANDO_CLOSED);
	peer_reply(p, peer_expect(p, WIRE_OP_SET_DATA).xid, 0, stat_answer());
	peer_reply(p, peer_expect(p, WIRE_OP_CLOSE_SESSION).xid, 0, nothing);
	ck_assert_int_eq(before.result, PANDO_OK);
	ck_assert_int_eq(end.result, PANDO_OK);
	ck_told("CONNECTED CLOSED ");
	cl_close(p->cl, true);
	ck_told("");
	peer_free(p);
}

TEST(test_timers_in_order)
{
	enum { TIMERS = 500 };
	static struct {
		struct pando_timer *t;
		int64_t at;
	} timers[TIMERS];
	struct peer *p = peer_new(NULL);
	struct rt_rand rnd;
	rt_rand_seed(&rnd, 5);
	int64_t soonest = INT64_MAX;
	for (int round = 0; round < 20000; round++) {
		int i = (int)rt_rand_below(&rnd, TIMERS);
		if (timers[i].t == NULL) {
			timers[i].t = cl_timer_new(NULL, NULL, NULL);
			cl_timer_join(p->cl, timers[i].t);
		}
		int64_t after = (int64_t)rt_rand_below(&rnd, 1000) - 200;
		timers[i].at = after < 0 ? 0 : p->now_ms + after;
		cl_timer_set(p->cl, timers[i].t, after, p->now_ms);
		soonest = peer_link(p).wanted ? INT64_MAX : soonest;
		for (int k = 0; k < TIMERS; k++)
			if (timers[k].at != 0 && timers[k].at < soonest)
				soonest = timers[k].at;
		if (soonest < p->now_ms + 2250) /* before the handshake is late */
			ck_assert_int_eq(cl_due_ms(p->cl), soonest);
	}
	peer_free(p);
}

/* --- memory runs out */

static void scenario(void)
{
	struct peer *p = peer_new(with_states);
	if (p == NULL)
		return;
	const struct cl_config *c = cl_config(p->cl);
	static struct got g[40];
	memset(g, 0, sizeof g);
	int accepted = 0;
	int64_t number = 0;
	for (int round = 0; round < 4; round++) {
		for (int tries = 0; !p->open && tries < 100; tries++)
			peer_advance(p, 1000);
		peer_accept(p, round == 2 ? 0 : 7, number);
		if (round == 2)
			continue;
		for (int i = 0; i < 6; i++) {
			struct cl_request *r = NULL;
			struct pando_watch *w = cl_watch_new(NULL, on_event, NULL);
			if (w != NULL)
				cl_watch_join(p->cl, w);
			struct pando_multi *m = cl_multi_new(c);
			pando_multi_create(m, "/m", NULL);
			int err = i == 0   ? cl_make_read(c, CL_GET, "/a", w, &r)
				  : i == 1 ? cl_make_read(c, CL_CHILDREN, "/a", NULL, &r)
				  : i == 2 ? cl_make_set(c, "/a", "x", 1, -1, &r)
				  : i == 3 ? cl_make_multi(c, m, &r)
				  : i == 4 ? cl_make_add_watch(c, "/w", true, w, &r)
					   : cl_make_auth(c, "digest", "a:b", 3, &r);
			pando_multi_free(m);
			if (err != 0) {
				ck_assert_int_eq(err, PANDO_NO_MEMORY);
				continue;
			}
			cl_request_set(r, 0, got_reply, &g[accepted]);
			accepted += cl_submit(p->cl, r, false, p->now_ms) == 0;
		}
		struct peer_request q;
		for (int answers = 0; answers < 5 && peer_next(p, &q); answers++) {
			struct rt_slice answer = nothing;
			if (q.op == WIRE_OP_GET_DATA)
				answer = data_answer("x");
			else if (q.op == WIRE_OP_GET_CHILDREN2)
				answer = PEER_RECORD(
					get_children2_response, .children = { q.body.p, 0, 0 });
			else if (q.op == WIRE_OP_SET_DATA)
				answer = stat_answer();
			number = q.number > number ? q.number : number;
			bool refused = q.op == WIRE_OP_PANDO_RESULTS || q.op == WIRE_OP_MULTI;
			peer_reply(p, q.xid, refused ? ZK_SYSTEM_ERROR : 0, answer);
		}
		peer_event(p, p->zxid, WIRE_EVENT_DATA_CHANGED, "/w/x");
		if (p->open && peer_link(p).id == p->link_id)
			peer_drop(p);
	}
	cl_close(p->cl, true);
	for (int i = 0; i < accepted; i++)
		ck_assert_int_eq(g[i].calls, 1);
	peer_free(p);
	told[0] = '\0';
}

TEST(test_memory_runs_out)
{
	(void)peer_memory(0, false);
	scenario();
	ck_assert_int_eq(peer_memory(0, false), 0);
	for (int all = 0; all < 2; all++) {
		long n = 1;
		do {
			(void)peer_memory(n++, all != 0);
			scenario();
			bool failed = peer_memory_failed();
			ck_assert_int_eq(peer_memory(0, false), 0);
			if (!failed)
				break;
		} while (n < 10000);
		ck_assert_int_gt(n, 50);
		ck_assert_int_lt(n, 10000);
	}
}
