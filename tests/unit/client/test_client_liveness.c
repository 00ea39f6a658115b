/* The rule under "How long a reconnect takes" in docs/internals/design.md, for the client's state machine among
 * modelled servers: a holder keeps its lock if a member is ready for long enough before it must stop.
 * tests/client/test_reconnect.py compares the kinds of server with real ones. With PANDO_VERDICTS set, each seed's
 * outcome is printed, to compare two versions. */
#include "tests/unit/unit.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/client_peer.h"

enum { SEEDS = 20000, MEMBERS_MAX = 7, CONNS_MAX = 2048, SESSION = 7, HOLD_MS = 1000 };
enum { START_MS = 1000000, NEVER = 100 * START_MS };

enum kind {
	READY,
	REFUSES,
	UNRESOLVABLE,
	DEAD,        /* drops packets, which the kernel sends again after 1, 3, 7... seconds */
	FROZEN,      /* its kernel accepts connections */
	NO_QUORUM,   /* holds a handshake for HOLD_MS, and then declines it */
	NOT_SERVING, /* declines at once */
	KINDS
};

struct member {
	enum kind kind;
	int64_t trip_ms;
	int64_t outage_ms; /* from the fault until it is ready; 0 for never */
};

/* All is well and near until the fault. The client is then at member 0. */
struct situation {
	uint64_t seed;
	int32_t timeout_ms, grace_ms;
	uint32_t count;
	struct member members[MEMBERS_MAX];
	int64_t commit_ms;
	bool is_balanced, has_tls, is_zookeeper;
	bool is_proxied; /* TCP connects at once */
};

enum event { CONNECTED, OPENED, RECEIPT, APPLIED, ACCEPTED, DECLINED, PONG, CLOSED, EVENTS };

struct conn {
	uint32_t slot, id;
	const struct member *member;
	int64_t due_ms[EVENTS]; /* 0 for none */
	bool has_handshake;
	int32_t xid; /* of its ping or sync */
};

struct verdict {
	bool is_kept;
	bool had_time; /* by the rule */
	unsigned dials, thefts;
};

static struct world {
	struct situation s;
	struct rt_rand balancer;
	struct cl *cl;
	int64_t now_ms, fault_ms;
	uint32_t first_server, conn_count;
	struct conn *slots[CL_LINKS], *owner;
	struct verdict verdict;
} w;
static struct conn conns[CONNS_MAX];

static int64_t most(int64_t a, int64_t b) { return a > b ? a : b; }

/* --- the servers */

static int64_t ready_ms(const struct member *m)
{
	return m->kind == READY ? 0 : m->outage_ms != 0 ? w.fault_ms + m->outage_ms : NEVER;
}

static enum kind kind_at(const struct member *m, int64_t at_ms)
{
	return at_ms < ready_ms(m) ? m->kind : READY;
}

static struct conn *dial(uint32_t slot, struct cl_link link)
{
	static const struct member healthy = { READY, 2, 0 };
	ASSERT(w.conn_count < CONNS_MAX);
	w.first_server = w.conn_count == 0 ? link.server : w.first_server;
	uint64_t number = w.s.is_balanced ? rt_rand_below(&w.balancer, w.s.count)
					  : (link.server + w.s.count - w.first_server) % w.s.count;
	const struct member *m = w.conn_count == 0 ? &healthy : &w.s.members[number];
	struct conn *c = &conns[w.conn_count++];
	*c = (struct conn){ .slot = slot, .id = link.id, .member = m };
	int64_t at_ms = w.now_ms;
	for (int64_t pause_ms = 1000; kind_at(m, at_ms) == DEAD; pause_ms *= 2)
		at_ms += pause_ms;
	enum kind kind = kind_at(m, at_ms);
	at_ms += kind == UNRESOLVABLE || w.s.is_proxied ? 0 : m->trip_ms;
	if (kind == REFUSES || kind == UNRESOLVABLE) {
		c->due_ms[CLOSED] = at_ms;
	} else if (w.s.has_tls) {
		c->due_ms[CONNECTED] = at_ms;
		c->due_ms[OPENED] = most(at_ms, kind == FROZEN ? ready_ms(m) : 0) + m->trip_ms;
	} else {
		c->due_ms[OPENED] = at_ms;
	}
	return c;
}

static void take_handshake(struct conn *c, bool wants_receipt)
{
	const struct member *m = c->member;
	int64_t way_ms = m->trip_ms / 2, at_ms = most(w.now_ms, c->due_ms[OPENED]) + way_ms;
	enum kind kind = kind_at(m, at_ms);
	c->has_handshake = true;
	if (kind == NOT_SERVING || kind_at(m, at_ms + HOLD_MS) == NO_QUORUM) {
		c->due_ms[DECLINED] = at_ms + (kind == NO_QUORUM ? HOLD_MS : 0) + way_ms;
		return;
	}
	at_ms = most(at_ms, ready_ms(m));
	c->due_ms[RECEIPT] = wants_receipt && !w.s.is_zookeeper ? at_ms + way_ms : 0;
	c->due_ms[APPLIED] = at_ms + (c == conns ? 2 : w.s.commit_ms);
	c->due_ms[ACCEPTED] = c->due_ms[APPLIED] + way_ms;
}

/* ZooKeeper's sync goes to the leader and back, as a handshake does. */
static void take_ping(struct conn *c, const uint8_t *frame)
{
	c->xid = (int32_t)rt_load32(frame + 4);
	c->due_ms[PONG] = w.now_ms + c->member->trip_ms +
			  (w.s.is_zookeeper && c != conns ? w.s.commit_ms : 0);
}

static bool is_open(const struct conn *c) { return cl_link(w.cl, c->slot).id == c->id; }

static void send_bytes(const struct conn *c, struct rt_slice bytes)
{
	size_t room;
	for (uint32_t i = 0; i < bytes.len && is_open(c); i++) {
		*cl_room(w.cl, c->slot, &room) = bytes.p[i];
		cl_received(w.cl, c->slot, 1, w.now_ms);
	}
}

static void send_frame(const struct conn *c, struct rt_slice head, struct rt_slice tail)
{
	uint8_t length[4];
	rt_store32(length, head.len + tail.len);
	send_bytes(c, rt_slice_of(length, sizeof length));
	send_bytes(c, head);
	send_bytes(c, tail);
}

/* Closing a connection does not recall its handshake. */
static void move_session(struct conn *c)
{
	if (w.owner != NULL && w.owner != conns && is_open(w.owner)) {
		w.owner->due_ms[CLOSED] = w.now_ms + w.owner->member->trip_ms / 2;
		w.verdict.thefts += cl_state(w.cl) == PANDO_STATE_RECONNECTED;
	}
	w.owner = c;
}

static void happen(struct conn *c, enum event event)
{
	const struct rt_slice nothing = { 0 };
	if (event == APPLIED)
		move_session(c);
	else if (!is_open(c))
		return;
	else if (event == CONNECTED)
		cl_securing(w.cl, c->slot, w.now_ms);
	else if (event == OPENED)
		cl_opened(w.cl, c->slot, w.now_ms);
	else if (event == CLOSED)
		cl_lost(w.cl, c->slot, w.now_ms);
	else if (event == PONG)
		send_frame(c, PEER_RECORD(reply_header, .xid = c->xid), nothing);
	else if (event == ACCEPTED && w.s.is_zookeeper)
		send_frame(c,
			PEER_RECORD(connect_response, .timeout_ms = w.s.timeout_ms,
				.session_id = SESSION, .passwd = rt_slice_str("a password of 16"),
				.has_read_only = true),
			nothing);
	else if (event == ACCEPTED)
		send_frame(c,
			PEER_RECORD(connect_response, .protocol_version = WIRE_PANDO_PROTOCOL,
				.timeout_ms = w.s.timeout_ms, .session_id = SESSION,
				.passwd = rt_slice_str("a password of 16"), .has_read_only = true),
			PEER_RECORD(connect_extension, .has_features = true,
				.features = WIRE_FEATURE_GRACE | WIRE_FEATURE_NOTICES));
	else
		send_frame(c,
			PEER_RECORD(connect_notice,
				event == RECEIPT ? WIRE_NOTICE_PROPOSED : WIRE_NOTICE_NO_LEADER),
			nothing);
}

/* --- the holder */

static void follow_client(void)
{
	const uint8_t *bytes;
	cl_tick(w.cl, w.now_ms);
	for (uint32_t slot = 0; slot < CL_LINKS; slot++) {
		struct cl_link link = cl_link(w.cl, slot);
		if (!link.wanted)
			continue;
		if (w.slots[slot] == NULL || w.slots[slot]->id != link.id)
			w.slots[slot] = dial(slot, link);
		struct conn *c = w.slots[slot];
		size_t len = cl_output(w.cl, slot, &bytes, w.now_ms);
		if (len > 0 && !c->has_handshake)
			take_handshake(c, bytes[len - 1] != 0);
		else if (len > 0 && (c != conns || w.now_ms < w.fault_ms))
			take_ping(c, bytes);
		cl_sent(w.cl, slot, len);
	}
}

/* Goes on to the next event. False if that is after the limit. */
static bool step(int64_t limit_ms)
{
	int64_t next_ms = most(cl_due_ms(w.cl), w.now_ms + 1);
	struct conn *next = NULL;
	enum event event = EVENTS;
	for (struct conn *c = conns; c < conns + w.conn_count; c++)
		for (enum event e = 0; e < EVENTS; e++)
			if (c->due_ms[e] != 0 && c->due_ms[e] < next_ms) {
				next_ms = c->due_ms[e];
				next = c;
				event = e;
			}
	if (next_ms > limit_ms)
		return false;
	w.now_ms = next_ms;
	if (next != NULL) {
		next->due_ms[event] = 0;
		happen(next, event);
	}
	follow_client();
	return true;
}

static int64_t handshake_ms(const struct member *m)
{
	return (2 + w.s.has_tls) * m->trip_ms + w.s.commit_ms;
}

static bool rule_applies(int64_t stop_ms)
{
	int64_t round_ms = 0, late_ms = most(200, (cl_session_until_ms(w.cl) - w.now_ms) / 16);
	const struct member *end = w.s.members + w.s.count;
	for (const struct member *m = w.s.members; m < end; m++)
		round_ms +=
			200 +
			(m->kind >= FROZEN || m->kind == READY || m->outage_ms != 0 ? late_ms : 0);
	/* At ZooKeeper, an answer with a rival renews nothing. A wait, another handshake and a sync follow there. */
	int64_t again_ms = 0;
	for (const struct member *m = w.s.members; w.s.is_zookeeper && m < end; m++)
		again_ms = most(again_ms, 3 * handshake_ms(m));
	for (const struct member *m = w.s.members; m < end; m++)
		if (most(ready_ms(m), w.now_ms) + round_ms + handshake_ms(m) + again_ms < stop_ms)
			return true;
	return false;
}

static struct cl *new_client(const struct situation *s)
{
	return cl_new(&(struct cl_config){ .servers = s->is_balanced ? 1 : s->count,
		.seed = s->seed,
		.session_timeout_ms = s->timeout_ms,
		.grace_ms = s->grace_ms,
		.request_bytes = 1024,
		.reply_bytes = 1024,
		.chroot = "" });
}

/* Runs until the client has noticed the fault. */
static void begin(const struct situation *s)
{
	w = (struct world){ .s = *s, .now_ms = START_MS };
	rt_rand_seed(&w.balancer, ~s->seed);
	w.fault_ms =
		START_MS + 50 + (int64_t)rt_rand_below(&w.balancer, (uint64_t)s->timeout_ms / 3);
	w.cl = new_client(s);
	cl_start(w.cl, w.now_ms);
	follow_client();
	if (s->members[0].kind != DEAD && s->members[0].kind != FROZEN)
		conns[0].due_ms[CLOSED] = w.fault_ms;
	while (cl_state(w.cl) != PANDO_STATE_SUSPENDED)
		(void)step(NEVER);
}

/* Like pando elect, the holder stops when half of the time that was left at the disconnect has passed. It must also get
 * a connection that it can use. */
static struct verdict judge(const struct situation *s)
{
	begin(s);
	int64_t margin_ms = (cl_session_safe_until_ms(w.cl) - w.now_ms) / 2;
	int64_t end_ms = w.now_ms + 2 * (int64_t)s->timeout_ms;
	w.verdict.had_time = rule_applies(w.now_ms + margin_ms);
	bool was_back = false;
	while (w.now_ms < end_ms && step(cl_session_safe_until_ms(w.cl) - margin_ms)) {
		if (cl_state(w.cl) == PANDO_STATE_RECONNECTED) {
			was_back = true;
			margin_ms = 0;
		} else if (margin_ms == 0) {
			margin_ms = (cl_session_safe_until_ms(w.cl) - w.now_ms) / 2;
		}
	}
	w.verdict.is_kept = w.now_ms >= end_ms && was_back && w.verdict.thefts <= s->count + 1;
	w.verdict.dials = w.conn_count - 1;
	cl_free(w.cl);
	return w.verdict;
}

#define ONE_OF(r, ...)                                                                             \
	((const int32_t[]){ __VA_ARGS__ })[rt_rand_below(                                          \
		r, sizeof(const int32_t[]){ __VA_ARGS__ } / sizeof(int32_t))]

static struct situation draw(uint64_t seed, bool is_balanced)
{
	struct rt_rand r;
	rt_rand_seed(&r, seed);
	struct situation s = { .seed = seed, .is_balanced = is_balanced };
	s.timeout_ms = ONE_OF(&r, 4000, 6000, 10000, 30000, 40000);
	s.grace_ms = ONE_OF(&r, 0, 0, 0, 0, 1000, 3000);
	s.count = (uint32_t)ONE_OF(&r, 1, 2, 3, 3, 3, 5, 5, MEMBERS_MAX);
	s.has_tls = rt_rand_below(&r, 3) == 0;
	s.commit_ms = ONE_OF(&r, 2, 2, 20, 150, 600, 1500);
	int64_t lease_ms = s.grace_ms ?: s.timeout_ms, far_ms = ONE_OF(&r, 2, 40, 220, 600, 1000);
	for (struct member *m = s.members; m < s.members + s.count; m++) {
		m->kind = m != s.members && rt_rand_below(&r, 2)
				  ? READY
				  : (enum kind)rt_rand_below(&r, KINDS);
		/* A connection that is slower than this cannot keep the lease anyway. */
		m->trip_ms = rt_rand_below(&r, 3) == 0 || far_ms > lease_ms / 4 ? 2 : far_ms;
		m->outage_ms = rt_rand_below(&r, 2) ? (int64_t)rt_rand_below(&r, (uint64_t)lease_ms)
						    : 0;
	}
	return s;
}

/* libpando(3) asks for a timeout of ten times a request's latency there. */
static struct situation draw_zookeepers(uint64_t seed, bool is_balanced)
{
	struct situation s = draw(seed, is_balanced);
	s.is_zookeeper = true;
	s.commit_ms = s.commit_ms < s.timeout_ms / 10 - 2 ? s.commit_ms : 2;
	for (struct member *m = s.members; m < s.members + s.count; m++)
		if (m->trip_ms + s.commit_ms > s.timeout_ms / 10)
			m->trip_ms = 2;
	return s;
}

TEST_CASE("reconnects");

/* A balancer may draw a bad member any number of times, so there the rule holds only mostly. */
TEST(test_a_holder_keeps_its_lock_if_a_member_is_ready_for_long_enough, .to = 4)
{
	bool is_balanced = _i & 1, is_zookeeper = _i & 2;
	unsigned had_time = 0, lost = 0, last_lost = 0;
	for (unsigned seed = 1; seed <= SEEDS; seed++) {
		struct situation s = (is_zookeeper ? draw_zookeepers : draw)(seed, is_balanced);
		struct verdict v = judge(&s);
		if (getenv("PANDO_VERDICTS") != NULL)
			(void)fprintf(stderr,
				"kind %d seed %u had_time %d kept %d thefts %u dials %u\n", _i,
				seed, v.had_time, v.is_kept, v.thefts, v.dials);
		had_time += v.had_time;
		lost += v.had_time && !v.is_kept;
		last_lost = v.had_time && !v.is_kept ? seed : last_lost;
	}
	ck_assert_uint_gt(had_time, SEEDS / 5);
	ck_assert_msg(lost <= (is_balanced ? had_time / 25 : 0), "%u of %u lost, such as seed %u",
		lost, had_time, last_lost);
}

static const struct situation known[] = {
	{ .timeout_ms = 30000,
		.count = 3,
		.members = { { REFUSES, 1000, 0 }, { READY, 1000, 0 }, { READY, 1000, 0 } } },
	{ .timeout_ms = 4000,
		.count = 3,
		.members = { { FROZEN, 2, 0 }, { READY, 220, 0 }, { READY, 220, 0 } } },
	{ .timeout_ms = 4000,
		.count = 5,
		.members = { { FROZEN, 2, 0 }, { NO_QUORUM, 2, 0 }, { READY, 2, 0 },
			{ READY, 2, 0 }, { READY, 2, 0 } } },
};

TEST(test_slow_links_and_members_without_a_quorum_cost_no_lock, .to = countof(known))
{
	struct situation s = known[_i];
	unsigned lost = 0;
	s.commit_ms = 10;
	for (s.seed = 1; s.seed <= 100; s.seed++)
		lost += !judge(&s).is_kept;
	ck_assert_uint_eq(lost, 0);
}

/* The rule promises nothing here, but a client that sent one handshake at a time would keep its lock. */
static const struct situation tight[] = {
	{ .timeout_ms = 4000, .count = 1, .members = { { READY, 2, 0 } }, .commit_ms = 1450 },
	{ .timeout_ms = 6000,
		.count = 2,
		.members = { { READY, 220, 0 }, { READY, 220, 0 } },
		.commit_ms = 1500 },
	{ .timeout_ms = 10000,
		.grace_ms = 3000,
		.count = 5,
		.members = { { READY, 600, 0 }, { READY, 2, 0 }, { READY, 600, 0 },
			{ READY, 600, 0 }, { READY, 600, 0 } },
		.commit_ms = 2 },
	{ .timeout_ms = 10000, .count = 1, .members = { { READY, 2800, 0 } }, .is_proxied = true },
};

TEST(test_a_client_does_not_keep_stealing_its_own_session, .to = countof(tight))
{
	struct situation s = tight[_i];
	/* Only a distant member's earlier handshake cannot be foreseen. */
	for (s.seed = 1; s.seed <= 100; s.seed++)
		ck_assert_uint_le(judge(&s).thefts, s.grace_ms != 0 ? s.count : 0);
}

/* There, the writes in flight fail when a connection loses its session. */
TEST(test_a_client_of_slow_zookeepers_does_not_steal_its_own_session)
{
	struct situation s = { .timeout_ms = 10000,
		.count = 3,
		.members = { { REFUSES, 2, 0 }, { READY, 2, 0 }, { READY, 2, 0 } },
		.commit_ms = 1000,
		.is_zookeeper = true };
	for (s.seed = 1; s.seed <= 100; s.seed++) {
		struct verdict v = judge(&s);
		ck_assert_uint_eq(v.thefts, 0);
		ck_assert(v.is_kept);
	}
}

/* The clock counts from the boot. */
TEST(test_clients_spread_over_the_servers_right_after_a_boot)
{
	unsigned chosen = 0;
	for (uint64_t seed = 1; seed <= 30; seed++) {
		struct cl *cl = new_client(
			&(struct situation){ .seed = seed, .timeout_ms = 4000, .count = 3 });
		cl_start(cl, 5000);
		cl_tick(cl, 5000);
		chosen |= 1u << cl_link(cl, cl_slot(cl)).server;
		cl_free(cl);
	}
	ck_assert_uint_eq(chosen, 7);
}

static unsigned dials_until(int64_t limit_ms)
{
	unsigned before = w.conn_count;
	while (step(limit_ms))
		continue;
	return w.conn_count - before;
}

TEST(test_a_client_hurries_only_while_that_can_save_its_lease)
{
	begin(&(struct situation){ .timeout_ms = 30000,
		.count = 3,
		.members = { { REFUSES, 2, 0 }, { NOT_SERVING, 2, 0 }, { REFUSES, 2, 0 } } });
	int64_t until_ms = cl_session_until_ms(w.cl);
	ck_assert_uint_lt(dials_until(until_ms - 20000), 25);
	ck_assert_uint_gt(dials_until(until_ms), 50);
	ck_assert_uint_lt(dials_until(until_ms + 60000), 25);
	cl_free(w.cl);
}
