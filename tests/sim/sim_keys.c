/* Clients of a keyspace. Each has one internal connection with several requests on their way and at most one watch,
 * which it resumes at the next member as etcd's Go client does. The invariants are those of sim_keys.h. */
#include "tests/sim/sim_keys.h"

#include <stdio.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_consul.h"
#include "tests/sim/sim_scenarios.h"

#define FRAME_BYTES (1u << 20)
#define PIPELINE 8u

struct request {
	int32_t xid, op;
	int64_t sent_us;
	bool is_for_lock;
	int64_t floor;  /* the last zxid that anybody had applied when it was sent */
	uint64_t value; /* the number of the last value that it has */
	struct rt_buf body;
};

struct watch {
	enum { WATCH_NONE, WATCH_WANTED, WATCH_ASKED, WATCH_OPEN, WATCH_CLOSING } phase;
	struct keys_watch_request request;
	size_t next_event; /* of the model's: all before it have been delivered, or are not for it */
	int64_t position;  /* the revision up to which it has everything */
};

struct keys_client {
	struct request requests[PIPELINE];
	uint32_t first, count;
	int64_t revision; /* the newest that this connection has been told */
	struct watch watch;
	struct locker *locker;
};

/* By the seed and not by a draw, so that all other runs are what they would be without keyspaces. The model does not
 * know which writes roles would refuse. */
bool keys_are_used(const struct sim *sim)
{
	return (sim->seed % 5 == 0 && sim->seed % 8 != 2) || consul_is_on(sim) ||
	       scenario_has_keys(sim);
}

bool keys_are_used_by(const struct sim_client *c)
{
	return keys_are_used(c->sim) && c->id % 3 != 2;
}

static const struct kmodel *model_of(const struct sim_client *c)
{
	return &c->sim->check.model.keys;
}

static _Noreturn void wrong(
	const struct sim_client *c, const struct keys_header *h, const char *what)
{
	sim_fail(c->sim, "client %u at server %u: %s (status %u, revision %lld, compacted %lld)",
		c->id, c->conn->server->id, what, h->status, (long long)h->revision,
		(long long)h->compacted);
}

/* ---- sending ---- */

static void hang_up(struct sim_client *c)
{
	struct keys_client *k = c->keys;
	if (c->conn != NULL)
		net_client_close(c->conn);
	c->conn = NULL;
	c->phase = CLIENT_AWAY;
	rt_buf_clear(&c->in);
	k->count = 0;
	k->revision = 0;
	locker_hung_up(k->locker);
	if (c->consul != NULL)
		consul_hung_up(c);
	if (k->watch.phase != WATCH_NONE)
		k->watch.phase = k->watch.phase == WATCH_CLOSING ? WATCH_NONE : WATCH_WANTED;
}

struct inproc_client *keys_connect(const struct sim_client *c, struct inproc *p, uint32_t shard)
{
	char name[32];
	(void)snprintf(name, sizeof name, "127.0.0.1:%u", 50000 + c->id);
	return inproc_connect_caller(p, shard, name, rt_slice_str(""));
}

static void connect_somewhere(struct sim_client *c)
{
	struct sim *sim = c->sim;
	uint32_t server = c->only != 0 ? c->only
				       : 1 + (uint32_t)sim_draw(&sim->load, sim->plan.servers);
	c->conn = net_connect(c, server);
	if (c->conn == NULL)
		return;
	c->phase = CLIENT_OPEN;
	/* The last connection's writes may still be applied, after those of this one. */
	c->name = check_name(sim);
	c->writes = 0;
}

static int32_t draw_watch_request(struct sim_client *c, struct rt_buf *body)
{
	struct rt_rand *r = &c->sim->load;
	struct watch *w = &c->keys->watch;
	if (w->phase == WATCH_OPEN) {
		bool closes = sim_draw(r, 3) == 0;
		int64_t id = closes || sim_draw(r, 2) == 0 ? w->request.id : -1;
		w->phase = closes ? WATCH_CLOSING : WATCH_OPEN;
		MAKE(body, keys_watch_control, { keys_load_space(0), id });
		return closes ? WIRE_OP_PANDO_KEYS_UNWATCH : WIRE_OP_PANDO_KEYS_PROGRESS;
	}
	if (w->phase == WATCH_NONE) {
		w->request.span = keys_load_span(r);
		w->request.flags = (uint8_t)sim_draw(r, sim_draw(r, 2) == 0 ? 2 : 6);
		w->request.start_revision = sim_draw(r, 2) == 0 ? keys_load_revision(c->sim) : 0;
	}
	w->request.space = keys_load_space(sim_draw(r, 2) == 0 ? KEYS_SPACE_FLAG_STALE : 0);
	w->request.id++;
	w->phase = WATCH_ASKED;
	MAKE(body, keys_watch_request, w->request);
	return WIRE_OP_PANDO_KEYS_WATCH;
}

void keys_send(struct sim_client *c, int32_t op, struct rt_slice body)
{
	struct keys_client *k = c->keys;
	struct request *q = &k->requests[(k->first + k->count) % PIPELINE];
	if (k->count++ == 0)
		c->heard_us = c->sim->now_us;
	rt_buf_clear(&q->body);
	rt_buf_slice(&q->body, body);
	q->op = op;
	q->is_for_lock = false;
	q->sent_us = c->sim->now_us;
	q->xid = ++c->xid;
	q->floor = (int64_t)c->sim->check.applied;
	q->value = c->writes;
	struct rt_buf frame;
	rt_buf_init(&frame, FRAME_BYTES);
	make_frame(&frame, q->xid, op, body);
	net_client_send(c->conn, make_slice(&frame));
	rt_buf_done(&frame);
}

bool keys_is_idle(const struct sim_client *c) { return c->conn != NULL && c->keys->count == 0; }

static void send_some_request(struct sim_client *c)
{
	const struct watch *w = &c->keys->watch;
	bool for_watch = w->phase == WATCH_WANTED ||
			 (w->phase == WATCH_NONE && sim_draw(&c->sim->load, 2) == 0) ||
			 (w->phase == WATCH_OPEN && sim_draw(&c->sim->load, 12) == 0);
	struct rt_buf body;
	rt_buf_init(&body, FRAME_BYTES);
	int32_t op = for_watch ? draw_watch_request(c, &body) : keys_load_request(c, &body);
	keys_send(c, op, make_slice(&body));
	rt_buf_done(&body);
}

static void send_for_lock(struct sim_client *c)
{
	struct keys_client *k = c->keys;
	struct rt_buf body;
	rt_buf_init(&body, FRAME_BYTES);
	int32_t op = locker_request(c, k->locker, &body);
	if (op != 0) {
		keys_send(c, op, make_slice(&body));
		k->requests[(k->first + k->count - 1) % PIPELINE].is_for_lock = true;
	} else {
		send_some_request(c);
	}
	rt_buf_done(&body);
}

void keys_act(struct sim_client *c)
{
	if (c->conn == NULL)
		connect_somewhere(c);
	else if (c->keys->count > 0 && c->sim->now_us - c->heard_us > c->timeout_ms * MS)
		hang_up(c);
	else if (c->consul != NULL && c->keys->count == 0 && progress_admits_request(c))
		consul_act(c);
	else if (c->consul == NULL && c->keys->count < PIPELINE && progress_admits_request(c))
		(sim_draw(&c->sim->load, 3) == 0 ? send_for_lock : send_some_request)(c);
}

/* ---- replies ---- */

/* K1 */
static void check_write(struct sim_client *c, const struct request *q, int64_t zxid,
	const struct keys_header *h, struct rt_slice reply)
{
	const struct model_entry *e = model_entry(&c->sim->check.model, zxid);
	if (e == NULL || zxid <= q->floor || e->op != q->op || !e->has_reply ||
		!rt_slice_eq(e->request, make_slice(&q->body)))
		wrong(c, h, "the reply to a write names an entry that is not that write");
	if (!rt_slice_eq(reply, make_slice(&e->reply)))
		wrong(c, h, "the reply to a write is not the model's");
	check_answered(c->sim, c->name, q->value);
}

/* K2, for the header of a read. */
static void check_freshness(
	struct sim_client *c, const struct request *q, const struct keys_header *h)
{
	struct rt_reader r = rt_reader_of(q->body.p, q->body.len);
	struct keys_space space;
	int rc = keys_space_decode(&r, &space);
	ASSERT(rc == 0);
	if ((space.flags & KEYS_SPACE_FLAG_STALE) == 0 &&
		(h->revision < kmodel_revision(model_of(c), q->floor) ||
			h->compacted < kmodel_compacted(model_of(c), q->floor)))
		wrong(c, h, "a linearizable read misses what was committed before it began");
}

/* K4 */
static void check_compacted(struct sim_client *c, const struct keys_header *h)
{
	if (h->compacted > keys_oldest_allowed(c->conn->server))
		wrong(c, h, "a revision is called compacted without a reason");
	c->sim->check.key_compacted++;
}

/* A read can lose a revision while it runs. It has then chosen its branches at an earlier revision than it names. */
static bool may_be_compacted(const struct kmodel *m, const struct keys_txn *txn, int64_t oldest,
	const struct keys_header *h)
{
	struct rt_buf ignored;
	rt_buf_init(&ignored, FRAME_BYTES);
	bool may = false;
	for (int64_t began = h->revision; !may && began >= oldest; began--)
		may = began < h->compacted ||
		      kmodel_read(m, txn, began, h->compacted, &ignored) == KEYS_STATUS_COMPACTED;
	rt_buf_done(&ignored);
	return may;
}

static void check_read(struct sim_client *c, const struct request *q, const struct keys_header *h,
	struct rt_slice answer)
{
	const struct kmodel *m = model_of(c);
	struct rt_reader r = rt_reader_of(q->body.p, q->body.len);
	struct keys_txn_request request;
	int rc = keys_txn_request_decode(&r, &request);
	ASSERT(rc == 0);
	if (h->status == KEYS_STATUS_COMPACTED) {
		bool is_stale = request.space.flags & KEYS_SPACE_FLAG_STALE;
		if (!may_be_compacted(
			    m, &request.txn, kmodel_revision(m, is_stale ? 0 : q->floor), h))
			wrong(c, h, "a read is refused although it needs no compacted revision");
		check_compacted(c, h);
		return;
	}
	struct rt_buf due;
	rt_buf_init(&due, FRAME_BYTES);
	if (kmodel_read(m, &request.txn, h->revision, h->compacted, &due) != h->status ||
		!rt_slice_eq(answer, make_slice(&due)))
		wrong(c, h, "the reply to a read is not the model's");
	rt_buf_done(&due);
}

static void check_lease(struct sim_client *c, const struct request *q, int64_t zxid,
	const struct keys_header *h, struct rt_reader *answer)
{
	struct rt_reader r = rt_reader_of(q->body.p, q->body.len);
	struct keys_leases_request request;
	int rc = keys_leases_request_decode(&r, &request);
	ASSERT(rc == 0);
	const struct kmodel_lease *due = kmodel_lease(model_of(c), request.id, zxid);
	if (zxid < q->floor ||
		h->status != (due != NULL ? KEYS_STATUS_OK : KEYS_STATUS_LEASE_NOT_FOUND))
		wrong(c, h, "a lease exists in the model or in the reply, but not in both");
	if (due == NULL)
		return;
	struct keys_lease_state told;
	int64_t first = kmodel_revision(model_of(c), q->floor);
	if (rt_get_i32(answer) != 1 || keys_lease_state_decode(answer, &told) != 0 ||
		told.lease.ttl_ms != due->granted.ttl_ms || told.revision != due->granted_zxid ||
		told.remaining_ms > told.lease.ttl_ms ||
		!kmodel_lease_lists(model_of(c), request.id, first, h->revision, told.keys))
		wrong(c, h, "a lease is not as in the model");
}

/* K5. The member may lag, so a success is about the lease as it has it, which must have lived until the request. */
static void check_renewal(struct sim_client *c, const struct request *q, int64_t zxid,
	const struct keys_header *h, struct rt_reader *answer)
{
	struct rt_reader r = rt_reader_of(q->body.p, q->body.len);
	struct keys_lease_request request;
	int rc = keys_lease_request_decode(&r, &request);
	ASSERT(rc == 0);
	struct kmodel_lease *due = kmodel_lease(model_of(c), request.id, zxid);
	if (due == NULL && zxid >= q->floor && h->status == KEYS_STATUS_LEASE_NOT_FOUND)
		return;
	struct keys_lease_state told;
	if (due == NULL || h->status != KEYS_STATUS_OK ||
		keys_lease_state_decode(answer, &told) != 0 || told.revision != due->granted_zxid ||
		told.lease.ttl_ms != due->granted.ttl_ms || told.remaining_ms != told.lease.ttl_ms)
		wrong(c, h, "the reply to a renewal is not the model's");
	keys_check_renewal(c->sim, &due->granted, &due->promise, q->sent_us);
	if (due->ended_zxid != 0 && due->ended_zxid <= q->floor)
		wrong(c, h, "a lease is renewed after its end");
}

static void watch_opened(struct sim_client *c, const struct keys_header *h)
{
	struct watch *w = &c->keys->watch;
	if (w->request.start_revision == 0)
		w->request.start_revision = h->revision + 1;
	w->phase = WATCH_OPEN;
	w->position = w->request.start_revision - 1;
	w->next_event = kmodel_first_event(model_of(c), w->request.start_revision);
}

static void take_answer(
	struct sim_client *c, const struct request *q, int64_t zxid, struct rt_reader *r)
{
	struct rt_slice whole = rt_slice_of(r->p, rt_left(r));
	struct keys_header h = { 0 };
	if (keys_header_decode(r, &h) != 0)
		wrong(c, &h, "an answer has no header");
	c->answered++;
	if (h.revision != kmodel_revision(model_of(c), h.revision))
		wrong(c, &h, "the keyspace has never had that revision");
	if (h.revision < c->keys->revision)
		wrong(c, &h, "the revision has gone back on one connection");
	c->keys->revision = h.revision;
	c->sim->check.key_replies++;
	if (q->op == WIRE_OP_PANDO_KEYS_RENEW)
		check_renewal(c, q, zxid, &h, r);
	else if (kmodel_is_write(q->op))
		check_write(c, q, zxid, &h, whole);
	else if (q->op != WIRE_OP_PANDO_KEYS_UNWATCH && q->op != WIRE_OP_PANDO_KEYS_PROGRESS)
		check_freshness(c, q, &h);
	if (q->is_for_lock)
		return; /* the model does not sort */
	if (q->op == WIRE_OP_PANDO_KEYS_READ)
		check_read(c, q, &h, rt_slice_of(r->p, rt_left(r)));
	else if (q->op == WIRE_OP_PANDO_KEYS_LEASES)
		check_lease(c, q, zxid, &h, r);
	else if (q->op == WIRE_OP_PANDO_KEYS_WATCH)
		watch_opened(c, &h);
	else if (q->op == WIRE_OP_PANDO_KEYS_UNWATCH)
		c->keys->watch.phase = WATCH_NONE;
}

static void take_reply(struct sim_client *c, const struct wire_reply_header *h, struct rt_reader *r)
{
	struct keys_client *k = c->keys;
	const struct request *q = &k->requests[k->first];
	if (k->count == 0 || h->xid != q->xid)
		sim_fail(c->sim, "client %u: the reply to request %d is out of order", c->id,
			h->xid);
	k->first = (k->first + 1) % PIPELINE;
	k->count--;
	c->heard_us = c->sim->now_us;
	if (q->is_for_lock)
		locker_take_answer(c, k->locker, *r);
	if (h->err == ZK_OK && c->consul != NULL)
		consul_take_answer(c, h->zxid, r);
	else if (h->err == ZK_OK)
		take_answer(c, q, h->zxid, r);
	else if (h->err == ZK_SYSTEM_ERROR && kmodel_is_write(q->op))
		c->sim->check.refused++;
	else if (h->err == ZK_SESSION_EXPIRED || h->err == ZK_SESSION_MOVED ||
		 h->err == ZK_CONNECTION_LOSS || h->err == ZK_THROTTLED_OP)
		hang_up(c);
	else
		sim_fail(c->sim, "client %u: operation %d fails with %d", c->id, q->op, h->err);
}

/* ---- K3 ---- */

/* The index of the next event that the watch is due; the model's event_count if there is none yet. */
static size_t next_due(const struct kmodel *m, const struct watch *w)
{
	size_t i = w->next_event;
	for (; i < m->event_count; i++) {
		const struct kmodel_event *e = &m->events[i];
		uint8_t filter = e->deleted ? KEYS_WATCH_FLAG_NO_DELETES : KEYS_WATCH_FLAG_NO_PUTS;
		if (e->pair.mod_revision > w->position && (w->request.flags & filter) == 0 &&
			kmodel_covers(w->request.span, e->pair.key))
			break;
	}
	return i;
}

static bool pairs_equal(const struct keys_pair *a, const struct keys_pair *b)
{
	return rt_slice_eq(a->key, b->key) && a->value.len == b->value.len &&
	       (a->value.len == 0 || rt_slice_eq(a->value, b->value)) &&
	       a->create_revision == b->create_revision && a->mod_revision == b->mod_revision &&
	       a->version == b->version && a->lease == b->lease;
}

static void check_event_delivered(
	struct sim_client *c, const struct keys_header *h, const struct keys_event *told)
{
	const struct kmodel *m = model_of(c);
	struct watch *w = &c->keys->watch;
	size_t i = next_due(m, w);
	if (i == m->event_count || told->deleted != m->events[i].deleted ||
		!pairs_equal(&told->pair, &m->events[i].pair))
		wrong(c, h, "a watch gets another event than the next one");
	const struct keys_pair *due = w->request.flags & KEYS_WATCH_FLAG_PREVIOUS
					      ? kmodel_previous(m, &m->events[i])
					      : NULL;
	struct rt_reader r = rt_reader_of_vec(told->previous);
	struct keys_pair previous;
	if (told->previous.count != (due != NULL) ||
		(due != NULL &&
			(keys_pair_decode(&r, &previous) != 0 || !pairs_equal(&previous, due))))
		wrong(c, h, "an event has another previous pair than in the model");
	w->next_event = i + 1;
	c->sim->check.key_events++;
}

static void take_notice(struct sim_client *c, struct rt_reader *r)
{
	const struct kmodel *m = model_of(c);
	struct watch *w = &c->keys->watch;
	struct keys_header h = { 0 };
	struct keys_notice notice;
	if (keys_header_decode(r, &h) != 0 || keys_notice_decode(r, &notice) != 0 || notice.more)
		wrong(c, &h, "a malformed notice");
	if (notice.id > LOCKER_WATCHES) {
		locker_take_notice(c->keys->locker, notice.id);
		return;
	}
	if (notice.id == -1)
		locker_check_progress(c, c->keys->locker, h.revision);
	bool is_open = w->phase == WATCH_OPEN || w->phase == WATCH_CLOSING;
	if (notice.id == -1 && !is_open)
		return;
	if (!is_open || (notice.id != w->request.id && notice.id != -1))
		wrong(c, &h, "a notice for a watch that is not open");
	if (notice.kind == KEYS_NOTICE_KIND_ELSEWHERE)
		h.compacted = w->position + 2; /* it needs the same excuse */
	if (notice.kind == KEYS_NOTICE_KIND_COMPACTED ||
		notice.kind == KEYS_NOTICE_KIND_ELSEWHERE) {
		check_compacted(c, &h);
		if (w->position + 1 >= h.compacted)
			wrong(c, &h,
				"a watch is ended although its next revision is not compacted");
		w->phase = w->phase == WATCH_OPEN ? WATCH_NONE : WATCH_CLOSING;
		w->position = INT64_MAX - 1;
		return;
	}
	struct rt_reader events = rt_reader_of_vec(notice.events);
	for (struct keys_event e; rt_left(&events) > 0 && keys_event_decode(&events, &e) == 0;)
		check_event_delivered(c, &h, &e);
	w->next_event = next_due(m, w);
	if (h.revision > kmodel_revision(m, KMODEL_NOW) ||
		(w->next_event < m->event_count &&
			m->events[w->next_event].pair.mod_revision <= h.revision))
		wrong(c, &h, "a watch is told of a revision, but lacks events up to it");
	if (h.revision > w->position)
		w->position = h.revision;
	w->request.start_revision = w->position + 1;
}

bool keys_watch_is_behind(const struct sim_client *c, int64_t since_us)
{
	if (c->keys == NULL || c->keys->watch.phase != WATCH_OPEN)
		return false;
	const struct kmodel *m = model_of(c);
	size_t i = next_due(m, &c->keys->watch);
	return i < m->event_count &&
	       c->sim->check.entries[m->events[i].pair.mod_revision].applied_us < since_us;
}

/* ---- life cycle ---- */

void keys_received(struct sim_client *c, struct rt_slice bytes)
{
	rt_buf_slice(&c->in, bytes);
	size_t at = 0;
	while (c->conn != NULL && c->in.len - at >= 4 &&
		c->in.len - at - 4 >= rt_load32(c->in.p + at)) {
		struct rt_reader r = rt_reader_of(c->in.p + at + 4, rt_load32(c->in.p + at));
		struct wire_reply_header h;
		at += 4 + rt_left(&r);
		if (wire_reply_header_decode(&r, &h) != 0)
			sim_fail(c->sim, "client %u: a reply without a header", c->id);
		if (h.xid == WIRE_XID_KEYS_NOTICE && c->consul != NULL)
			consul_take_notice(c, &r);
		else if (h.xid == WIRE_XID_KEYS_NOTICE)
			take_notice(c, &r);
		else
			take_reply(c, &h, &r);
	}
	if (c->conn != NULL)
		rt_buf_drop(&c->in, at);
}

void keys_lost(struct sim_client *c) { hang_up(c); }

void keys_begin(struct sim_client *c)
{
	keys_end(c);
	c->keys = rt_calloc(1, sizeof *c->keys);
	c->keys->locker = locker_new(c);
	for (uint32_t i = 0; i < PIPELINE; i++)
		rt_buf_init(&c->keys->requests[i].body, FRAME_BYTES);
	if (consul_is_on(c->sim))
		consul_begin(c);
}

void keys_end(struct sim_client *c)
{
	for (uint32_t i = 0; c->keys != NULL && i < PIPELINE; i++)
		rt_buf_done(&c->keys->requests[i].body);
	if (c->keys != NULL)
		locker_free(c->keys->locker);
	rt_free(c->keys);
	c->keys = NULL;
	consul_end(c);
}
