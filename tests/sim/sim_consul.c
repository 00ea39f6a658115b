/* Clients of Consul's sessions, locks and blocking queries. They peek at the model to choose their requests, but what
 * they believe follows only from their own requests and replies. The invariants are those of sim_consul.h.
 *
 * Clients destroy no session that another still uses, and delete no key that is held. They give up a session whose
 * release has no answer, since that may still be applied. */
#include <stdcountof.h>

#include "tests/sim/sim_consul.h"

#include "daemon/core/consul/consul_query.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_scenarios.h"

#define BODY_BYTES (1U << 16)
#define NO_CAS (-1)
#define WAKE_US (5 * SECOND) /* changes until so long after the repair are checked for C6 */

static const struct query {
	const char *key, *end; /* as in a span; NULL: to the end of the keyspace */
} queries[CONSUL_QUERIES] = { { "job/lock", "" }, { "svc/a/lock", "" }, { "svc/c/d/y", "" },
	{ "job/", "job0" }, { "svc/", "svc0" }, { "svc/a", "svc/b" }, { "svc/c/", "svc/c0" },
	{ "\x01", NULL } };

struct session {
	struct keys_lease granted; /* with the id 0 for none */
	int64_t renewed_us;        /* when its last acknowledged renewal was sent */
	uint32_t locks;            /* a mask: it has acquired them, and sent no release since */
	bool is_neglected;         /* it is never renewed */
	/* A release has no answer. It may yet be applied, after the next acquire, so the session is given up. */
	bool is_in_doubt;
};

struct request {
	int32_t op;
	int64_t sent_us;
	int64_t floor; /* the last zxid that anybody had applied by then */
	struct rt_buf body;
	struct keys_lease lease; /* that it creates */
	uint32_t key;            /* that it writes, */
	uint8_t put_flags;       /* and how */
	uint32_t query;          /* that it reads, */
	int64_t reported_index;  /* and its highest index by then */
	bool is_stale;
	bool is_for_wait;
};

struct wait {
	enum { WAIT_NONE, WAIT_READING, WAIT_WANTED, WAIT_OPEN } phase;
	uint32_t query;
	int64_t id;
	int64_t revision; /* of the read that it follows */
	struct consul_query rules;
};

struct consul_client {
	struct session session;
	struct request request;
	struct wait wait;
};

/* By the seed, like the runs with etcd's dialect in keys_are_used. */
bool consul_is_on(const struct sim *sim)
{
	return sim->seed % 5 == 3 && sim->seed % 8 != 2 && !scenario_has_keys(sim);
}

static int64_t draw(const struct sim_client *c, int64_t below)
{
	return sim_draw(&c->sim->load, below);
}

static const struct consul_state *newest(const struct sim *sim)
{
	return consul_state_at(sim->check.consul, INT64_MAX);
}

static struct keys_space space_of(bool is_stale)
{
	return (struct keys_space){ rt_slice_str(SIM_KEYS_ROOT), KEYS_DIALECT_CONSUL,
		is_stale ? KEYS_SPACE_FLAG_STALE : KEYS_SPACE_FLAG_SMALL };
}

static struct keys_span span_of_key(uint32_t k)
{
	return (struct keys_span){ rt_slice_str(consul_keys[k]), rt_slice_str("") };
}

static struct keys_span span_of_query(uint32_t query)
{
	const struct query *q = &queries[query];
	return (struct keys_span){ rt_slice_str(q->key),
		q->end != NULL ? rt_slice_str(q->end) : rt_slice_of("", 1) };
}

static bool covers(uint32_t query, uint32_t k)
{
	return kmodel_covers(span_of_query(query), rt_slice_str(consul_keys[k]));
}

/* The revision of the last change of the query's keys up to that zxid; 0 for none. */
static int64_t last_change(const struct sim *sim, uint32_t query, int64_t zxid)
{
	const struct consul_state *state = consul_state_at(sim->check.consul, zxid);
	int64_t last = 0;
	for (uint32_t k = 0; k < CONSUL_KEYS; k++)
		if (covers(query, k) && state->changed[k] > last)
			last = state->changed[k];
	return last;
}

/* ---- requests ---- */

static struct rt_buf *begin_request(struct sim_client *c, int32_t op)
{
	struct request *q = &c->consul->request;
	q->op = op;
	q->sent_us = c->sim->now_us;
	q->floor = (int64_t)c->sim->check.applied;
	q->put_flags = 0;
	rt_buf_clear(&q->body);
	return &q->body;
}

static void create_session(struct sim_client *c, bool has_ttl)
{
	struct keys_lease *lease = &c->consul->request.lease;
	int64_t least_ms = 500 + 4 * progress_round_us(c->sim) / MS;
	*lease = (struct keys_lease){ .id = consul_new_session_id(c->sim->check.consul),
		.note = rt_slice_str("") };
	lease->ttl_ms = has_ttl ? least_ms + draw(c, 5000) : 0;
	lease->releases = draw(c, 2) == 0;
	if (draw(c, 3) != 0)
		lease->lock_delay_ms = 1 + draw(c, 3000);
	struct rt_buf *body = begin_request(c, WIRE_OP_PANDO_KEYS_GRANT);
	MAKE(body, keys_grant_request, { space_of(false), *lease });
}

static void ask_about_session(struct sim_client *c, int32_t op, int64_t id)
{
	struct rt_buf *body = begin_request(c, op);
	MAKE(body, keys_lease_request, { space_of(false), id });
	if (op == WIRE_OP_PANDO_KEYS_RENEW)
		c->sim->check.consul->sessions[id - 1].promise.asked_us = c->sim->now_us;
}

static void forget_session(struct sim_client *c)
{
	c->consul->session = (struct session){ .locks = 0 };
}

static void destroy_session(struct sim_client *c)
{
	ask_about_session(c, WIRE_OP_PANDO_KEYS_REVOKE, c->consul->session.granted.id);
	forget_session(c);
}

/* Makes a transaction of one operation, and frees its body. cas: the ModifyIndex that the key must have. */
static void wrap(struct sim_client *c, uint8_t kind, struct rt_buf *op_body, int64_t cas)
{
	struct request *q = &c->consul->request;
	struct make_list guards, ops, none;
	make_list_init(&guards);
	make_list_init(&ops);
	make_list_init(&none);
	if (cas != NO_CAS) {
		MAKE(&guards.bytes, keys_compare,
			{ span_of_key(q->key), KEYS_TARGET_MOD_REVISION,
				WIRE_COMPARE_RELATION_EQUAL, cas, rt_slice_str("") });
		guards.count++;
	}
	MAKE(&ops.bytes, keys_op, { kind, make_vec(&guards), make_slice(op_body) });
	ops.count++;
	MAKE(&q->body, keys_txn_request,
		{ space_of(kind == KEYS_OP_KIND_RANGE && q->is_stale),
			{ make_vec(&none), make_vec(&ops), make_vec(&none) } });
	rt_buf_done(&guards.bytes);
	rt_buf_done(&ops.bytes);
	rt_buf_done(op_body);
}

/* There are so few values that many writes change nothing. */
static void put(struct sim_client *c, uint32_t k, uint8_t flags, int64_t cas)
{
	static const char *const values[] = { "", "one", "two" };
	struct consul_client *me = c->consul;
	struct keys_put q = { .key = rt_slice_str(consul_keys[k]), .flags = flags };
	q.value = rt_slice_str(values[draw(c, countof(values))]);
	q.user_flags = draw(c, 4) == 0 ? UINT64_MAX : 0;
	q.lease = flags != 0 ? me->session.granted.id : 0;
	if (flags & KEYS_PUT_FLAG_RELEASE) {
		me->session.locks &= ~(1U << k);
		me->session.is_in_doubt = true;
	}
	(void)begin_request(c, WIRE_OP_PANDO_KEYS_WRITE);
	me->request.key = k;
	me->request.put_flags = flags;
	struct rt_buf body;
	rt_buf_init(&body, BODY_BYTES);
	MAKE(&body, keys_put, q);
	wrap(c, KEYS_OP_KIND_PUT, &body, cas);
}

/* Deleting a lock's key would take it from its holder, so that needs the index of a time at which it had none. */
static void write_with_cas(struct sim_client *c)
{
	uint32_t k = (uint32_t)draw(c, CONSUL_KEYS);
	int64_t zxid = (int64_t)c->sim->check.applied - (draw(c, 3) == 0 ? 50 : 0);
	const struct keys_pair *then = &consul_state_at(c->sim->check.consul, zxid)->pairs[k];
	if (then->version == 0 || then->lease != 0 || draw(c, 2) == 0) {
		put(c, k, 0, draw(c, 4) == 0 ? NO_CAS : then->mod_revision);
		return;
	}
	(void)begin_request(c, WIRE_OP_PANDO_KEYS_WRITE);
	c->consul->request.key = k;
	struct rt_buf body;
	rt_buf_init(&body, BODY_BYTES);
	MAKE(&body, keys_delete, { span_of_key(k), false });
	wrap(c, KEYS_OP_KIND_DELETE, &body, then->mod_revision);
}

static void read_keys(struct sim_client *c)
{
	struct request *q = &c->consul->request;
	(void)begin_request(c, WIRE_OP_PANDO_KEYS_READ);
	q->query = (uint32_t)draw(c, CONSUL_QUERIES);
	q->is_stale = draw(c, 3) == 0;
	struct wait *w = &c->consul->wait;
	if (w->phase == WAIT_NONE) {
		/* An index that a read has shown, or a write. */
		int64_t index = draw(c, 4) == 0 ? c->sim->check.consul->reported_index[q->query]
						: last_change(c->sim, q->query, q->floor);
		w->phase = WAIT_READING;
		w->query = q->query;
		w->rules = (struct consul_query){ .min_index = (uint64_t)index,
			.allows_stale = draw(c, 2) == 0 };
		if (draw(c, 2) == 0) /* it has hardly any time */
			consul_query_wake(&w->rules, NULL);
	}
	q->is_for_wait = w->phase == WAIT_READING;
	if (q->is_for_wait) {
		q->query = w->query;
		q->is_stale = consul_query_is_local(&w->rules);
	}
	q->reported_index = c->sim->check.consul->reported_index[q->query];
	struct rt_buf body;
	rt_buf_init(&body, BODY_BYTES);
	MAKE(&body, keys_range,
		{ .span = span_of_query(q->query), .flags = KEYS_RANGE_FLAG_LAST_CHANGE });
	wrap(c, KEYS_OP_KIND_RANGE, &body, NO_CAS);
}

/* A request for progress makes the member say that it has no reason to wake the query, which can be checked. */
static void read_or_wait(struct sim_client *c)
{
	struct wait *w = &c->consul->wait;
	if (w->phase == WAIT_WANTED) {
		struct keys_watch_request q = { space_of(consul_query_is_local(&w->rules)), ++w->id,
			span_of_query(w->query), w->revision + 1, KEYS_WATCH_FLAG_SIGNAL };
		struct rt_buf *body = begin_request(c, WIRE_OP_PANDO_KEYS_WATCH);
		MAKE(body, keys_watch_request, q);
	} else if (w->phase == WAIT_OPEN && draw(c, 2) == 0) {
		struct rt_buf *body = begin_request(c, WIRE_OP_PANDO_KEYS_PROGRESS);
		MAKE(body, keys_watch_control, { space_of(false), w->id });
	} else {
		read_keys(c);
	}
}

/* A session without a TTL outlives its client, until an operator destroys it. */
static bool needs_operator(const struct sim *sim, int64_t id)
{
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (sim->clients[i].consul != NULL &&
			sim->clients[i].consul->session.granted.id == id)
			return false;
	return id != 0 && sim->check.consul->sessions[id - 1].granted.ttl_ms == 0;
}

static void use_lock(struct sim_client *c)
{
	uint32_t k = (uint32_t)draw(c, CONSUL_LOCKS);
	int64_t holder = newest(c->sim)->pairs[k].lease;
	bool holds = c->consul->session.locks >> k & 1;
	if (needs_operator(c->sim, holder))
		ask_about_session(c, WIRE_OP_PANDO_KEYS_REVOKE, holder);
	else if (holds && draw(c, 4) == 0)
		destroy_session(c);
	else if (draw(c, holds ? 2 : 10) == 0)
		put(c, k, KEYS_PUT_FLAG_RELEASE, NO_CAS);
	else
		put(c, k, KEYS_PUT_FLAG_ACQUIRE, NO_CAS);
}

/* C7: the first lock that has had no new holder since all is well; CONSUL_LOCKS for none. */
static uint32_t owed_lock(const struct sim *sim)
{
	const struct sim_check *check = &sim->check;
	if (check->healed_us == 0 || !check->consul->exists)
		return CONSUL_LOCKS;
	for (uint32_t k = 0; k < CONSUL_LOCKS; k++)
		if (check->entries[check->consul->locks[k].acquired_zxid].applied_us <=
			check->healed_us)
			return k;
	return CONSUL_LOCKS;
}

/* Without chance, so that a deadline can be set for it. */
static void pass_lock_on(struct sim_client *c, uint32_t k)
{
	int64_t holder = newest(c->sim)->pairs[k].lease, own = c->consul->session.granted.id;
	if (needs_operator(c->sim, holder))
		ask_about_session(c, WIRE_OP_PANDO_KEYS_REVOKE, holder);
	else if (own == 0)
		create_session(c, false);
	else if (own == holder)
		destroy_session(c);
	else
		put(c, k, KEYS_PUT_FLAG_ACQUIRE, NO_CAS);
}

static bool wants_renewal(const struct sim_client *c)
{
	const struct session *s = &c->consul->session;
	return s->granted.ttl_ms > 0 && !s->is_neglected &&
	       c->sim->now_us - s->renewed_us > s->granted.ttl_ms * MS / 3;
}

void consul_act(struct sim_client *c)
{
	const struct session *s = &c->consul->session;
	int64_t what = draw(c, 100);
	if (what < 5 && !c->sim->plan.healed) {
		keys_lost(c); /* it goes on at any member */
		return;
	}
	if (s->is_in_doubt)
		destroy_session(c);
	else if (owed_lock(c->sim) < CONSUL_LOCKS)
		pass_lock_on(c, owed_lock(c->sim));
	else if (s->granted.id == 0) /* also the first write, which sim_model.c relies on */
		create_session(c, draw(c, 4) != 0);
	else if (wants_renewal(c) && draw(c, 4) != 0)
		ask_about_session(c, WIRE_OP_PANDO_KEYS_RENEW, s->granted.id);
	else if (what < 45)
		use_lock(c);
	else if (what < 60)
		write_with_cas(c);
	else
		read_or_wait(c);
	keys_send(c, c->consul->request.op, make_slice(&c->consul->request.body));
}

/* ---- C1 ---- */

/* A mask. */
static uint32_t believed_locks(const struct sim_client *c)
{
	if (c->consul == NULL)
		return 0;
	const struct session *s = &c->consul->session;
	int64_t safe_ms = s->granted.ttl_ms - check_clocks_ms((int32_t)s->granted.ttl_ms);
	return s->granted.ttl_ms == 0 || c->sim->now_us < s->renewed_us + safe_ms * MS ? s->locks
										       : 0;
}

/* A belief begins only with a reply, so this is called after each. */
static void check_sole_holder(const struct sim_client *c)
{
	for (uint32_t i = 0; i < c->sim->plan.clients; i++) {
		uint32_t shared = believed_locks(c) & believed_locks(&c->sim->clients[i]);
		if (i != c->id && shared != 0)
			sim_fail(c->sim, "clients %u and %u both believe that they hold %s", c->id,
				i, consul_keys[__builtin_ctz(shared)]);
	}
}

/* ---- replies ---- */

static void require(const struct sim_client *c, bool holds, const char *otherwise)
{
	if (!holds)
		sim_fail(c->sim, "Consul's client %u at server %u: %s", c->id, c->conn->server->id,
			otherwise);
}

static struct keys_op_result only_result(const struct sim_client *c, struct rt_reader *r)
{
	struct keys_txn_result txn;
	struct keys_op_result result;
	require(c, keys_txn_result_decode(r, &txn) == 0 && txn.results.count == 1,
		"a transaction has no result");
	struct rt_reader results = rt_reader_of_vec(txn.results);
	require(c, keys_op_result_decode(&results, &result) == 0, "a malformed result");
	return result;
}

/* C4, for the next of the pairs in a reply. */
static void check_pair(const struct sim_client *c, struct rt_reader *pairs, struct keys_pair due)
{
	struct keys_pair told;
	require(c, keys_pair_decode(pairs, &told) == 0 && rt_slice_eq(told.key, due.key),
		"a reply lacks a key");
	require(c, told.lease == due.lease, "a key has another session than in the model");
	require(c, told.lock_index == due.lock_index, "LockIndex does not count the holders");
	require(c,
		rt_slice_eq(told.value, due.value) && told.user_flags == due.user_flags &&
			told.create_revision == due.create_revision &&
			told.mod_revision == due.mod_revision,
		"a key has another value, flags or index than in the model");
}

static void take_key_write(
	struct sim_client *c, const struct consul_outcome *due, uint8_t status, struct rt_reader *r)
{
	const struct request *q = &c->consul->request;
	struct session *s = &c->consul->session;
	struct keys_op_result result = only_result(c, r);
	bool succeeded = result.failure == KEYS_FAILURE_NONE;
	require(c,
		result.failure <= KEYS_FAILURE_NO_LEASE && (due->failures >> result.failure & 1) &&
			status == (succeeded ? KEYS_STATUS_OK : KEYS_STATUS_FAILED),
		"a write has another outcome than in the model");
	if (q->put_flags & KEYS_PUT_FLAG_RELEASE)
		s->is_in_doubt = false;
	if (succeeded && (q->put_flags & KEYS_PUT_FLAG_ACQUIRE))
		s->locks |= 1U << q->key;
	if (result.failure == KEYS_FAILURE_NO_LEASE)
		forget_session(c);
	if (!succeeded || result.kind != KEYS_OP_KIND_PUT)
		return;
	struct rt_reader body = rt_reader_of(result.body.p, result.body.len);
	struct keys_put_result written;
	require(c, keys_put_result_decode(&body, &written) == 0, "a malformed result");
	struct rt_reader current = rt_reader_of_vec(written.current);
	struct keys_pair pair = consul_state_at(c->sim->check.consul, due->zxid)->pairs[q->key];
	pair.value = rt_slice_str("");
	check_pair(c, &current, pair);
}

static void take_write(struct sim_client *c, int64_t zxid, uint8_t status, struct rt_reader *r)
{
	const struct request *q = &c->consul->request;
	struct session *s = &c->consul->session;
	const struct consul_outcome *due = consul_outcome_of(c->sim->check.consul, zxid);
	const struct model_entry *e = model_entry(&c->sim->check.model, zxid);
	require(c,
		due != NULL && zxid > q->floor && e->op == q->op &&
			rt_slice_eq(e->request, make_slice(&q->body)),
		"the reply to a write names an entry that is not that write");
	if (q->op == WIRE_OP_PANDO_KEYS_WRITE) {
		take_key_write(c, due, status, r);
		return;
	}
	require(c, status == due->status, "a session lives in the model or the reply, not in both");
	if (q->op == WIRE_OP_PANDO_KEYS_GRANT)
		*s = (struct session){ .granted = q->lease,
			.renewed_us = q->sent_us,
			.is_neglected = draw(c, 4) == 0 };
}

/* C2 */
static void take_renewal(struct sim_client *c, uint8_t status)
{
	const struct request *q = &c->consul->request;
	struct session *s = &c->consul->session;
	struct consul_session *due = &c->sim->check.consul->sessions[s->granted.id - 1];
	if (status != KEYS_STATUS_OK) {
		require(c, status == KEYS_STATUS_LEASE_NOT_FOUND && due->ended_zxid != 0,
			"a session that lives is not renewed");
		forget_session(c);
		return;
	}
	keys_check_renewal(c->sim, &due->granted, &due->promise, q->sent_us);
	require(c, due->ended_zxid == 0 || due->ended_zxid > q->floor,
		"a session is renewed after its end");
	s->renewed_us = q->sent_us;
}

/* C5 */
static void check_index(const struct sim_client *c, int64_t index, int64_t revision)
{
	const struct request *q = &c->consul->request;
	int64_t *told = &c->sim->check.consul->reported_index[q->query];
	require(c, index >= last_change(c->sim, q->query, revision),
		"a query's index is older than a change of its keys");
	require(c, index >= 1 && index <= revision, "a query's index is out of range");
	require(c, q->is_stale || index >= q->reported_index, "a query's index has gone back");
	if (index > *told)
		*told = index;
}

/* C5, C6 */
static void take_blocking_read(struct sim_client *c, struct consul_found found)
{
	struct wait *w = &c->consul->wait;
	const struct consul_state *state = consul_state_at(c->sim->check.consul, found.revision);
	for (uint32_t k = 0; k < CONSUL_KEYS; k++)
		if (span_of_query(w->query).end.len == 0 && covers(w->query, k))
			found.modify_index = state->pairs[k].mod_revision;
	int64_t index = 0, given = (int64_t)w->rules.min_index;
	enum consul_step step = consul_query_step(&w->rules, found, &index);
	if (step == CONSUL_WAIT) {
		require(c, last_change(c->sim, w->query, found.revision) <= given,
			"a query waits although its keys have changed");
		w->phase = WAIT_WANTED;
		w->revision = found.revision;
	} else if (step == CONSUL_ANSWER) {
		require(c, index >= given, "a query's answer is older than the index that it gave");
		check_index(c, index, found.revision);
		w->phase = WAIT_NONE;
	}
}

static void take_read(struct sim_client *c, int64_t revision, struct rt_reader *r)
{
	const struct request *q = &c->consul->request;
	const struct consul_model *m = c->sim->check.consul;
	const struct consul_state *state = consul_state_at(m, revision);
	require(c, q->is_stale || revision >= consul_state_at(m, q->floor)->revision,
		"a consistent read misses what was committed before it began");
	struct keys_op_result result = only_result(c, r);
	struct rt_reader body = rt_reader_of(result.body.p, result.body.len);
	struct keys_range_result range;
	require(c, keys_range_result_decode(&body, &range) == 0, "a malformed result");
	struct rt_reader pairs = rt_reader_of_vec(range.pairs);
	for (uint32_t k = 0; k < CONSUL_KEYS; k++)
		if (covers(q->query, k) && state->pairs[k].version > 0)
			check_pair(c, &pairs, state->pairs[k]);
	require(c, rt_left(&pairs) == 0, "a reply has a key too many");
	check_index(c, range.last_change, revision);
	if (q->is_for_wait)
		take_blocking_read(c, (struct consul_found){ revision, range.last_change, 0 });
}

void consul_take_answer(struct sim_client *c, int64_t zxid, struct rt_reader *r)
{
	int32_t op = c->consul->request.op;
	struct keys_header h = { 0 };
	require(c, keys_header_decode(r, &h) == 0, "an answer has no header");
	c->answered++;
	/* A read gives up if the member keeps forgetting the revision at which it began. */
	if (!kmodel_is_write(op) && h.status == KEYS_STATUS_COMPACTED)
		return;
	c->sim->check.key_replies++;
	require(c, h.revision == consul_state_at(c->sim->check.consul, h.revision)->revision,
		"the keyspace has never had the answer's revision");
	require(c, kmodel_is_write(op) || h.status == KEYS_STATUS_OK, "a query is refused");
	if (op == WIRE_OP_PANDO_KEYS_RENEW)
		take_renewal(c, h.status);
	else if (kmodel_is_write(op))
		take_write(c, zxid, h.status, r);
	else if (op == WIRE_OP_PANDO_KEYS_READ)
		take_read(c, h.revision, r);
	else if (op == WIRE_OP_PANDO_KEYS_WATCH)
		c->consul->wait.phase = WAIT_OPEN;
	check_sole_holder(c);
}

/* C6. A member that cannot tell wakes the query with COMPACTED. */
void consul_take_notice(struct sim_client *c, struct rt_reader *r)
{
	struct wait *w = &c->consul->wait;
	struct keys_header h = { 0 };
	struct keys_notice notice = { 0 };
	require(c, keys_header_decode(r, &h) == 0 && keys_notice_decode(r, &notice) == 0,
		"a malformed notice");
	require(c, w->phase == WAIT_OPEN && notice.id == w->id, "a notice, but no query waits");
	bool has_changed = last_change(c->sim, w->query, h.revision) > w->revision;
	if (notice.kind == KEYS_NOTICE_KIND_PROGRESS) {
		require(c, !has_changed, "a query sleeps through a change of its keys");
		return;
	}
	require(c,
		notice.kind == KEYS_NOTICE_KIND_COMPACTED ||
			(notice.kind == KEYS_NOTICE_KIND_EVENTS && has_changed),
		"a query is woken without a change of its keys");
	consul_query_wake(&w->rules, &notice);
	w->phase = WAIT_READING;
	c->sim->check.consul_wakes++;
}

/* ---- progress ---- */

static bool oversleeps(const struct sim_client *c)
{
	const struct sim_check *check = &c->sim->check;
	const struct wait *w = &c->consul->wait;
	int64_t zxid = (int64_t)check->applied;
	while (zxid > 0 && check->entries[zxid].applied_us > check->healed_us + WAKE_US)
		zxid--;
	return w->phase == WAIT_OPEN && last_change(c->sim, w->query, zxid) > w->revision;
}

const char *consul_debt(const struct sim *sim, uint32_t members)
{
	const struct consul_model *m = sim->check.consul;
	if (m == NULL)
		return NULL;
	for (size_t i = 0; i < m->session_count; i++) {
		const struct consul_session *s = &m->sessions[i];
		if (s->renewed_zxid != 0 && s->granted.ttl_ms > 0 &&
			s->promise.asked_us < sim->check.healed_us &&
			sim->check.entries[s->renewed_zxid].applied_us < sim->check.healed_us)
			return "a session of Consul's does not expire";
	}
	bool has_clients = false;
	for (uint32_t i = 0; i < sim->plan.clients; i++) {
		const struct sim_client *c = &sim->clients[i];
		if (c->consul == NULL)
			continue;
		if ((members >> c->only & 1) == 0)
			return NULL; /* its server has left, so it cannot release a lock */
		if (oversleeps(c))
			return "a blocking query is not woken";
		has_clients = true;
	}
	return has_clients && owed_lock(sim) < CONSUL_LOCKS ? "nobody acquires a lock of Consul's"
							    : NULL;
}

/* ---- life cycle ---- */

void consul_hung_up(struct sim_client *c) { c->consul->wait.phase = WAIT_NONE; }

void consul_begin(struct sim_client *c)
{
	c->consul = rt_calloc(1, sizeof *c->consul);
	rt_buf_init(&c->consul->request.body, BODY_BYTES);
}

void consul_end(struct sim_client *c)
{
	if (c->consul != NULL)
		rt_buf_done(&c->consul->request.body);
	rt_free(c->consul);
	c->consul = NULL;
}
