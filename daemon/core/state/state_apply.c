/* Apply: one entry in, changes and a result out. */
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_mem.h"

#include <stdlib.h>

/* all that are known */
#define ENTRY_FLAGS (DISK_ENTRY_FLAG_TTL | DISK_ENTRY_FLAG_QUOTA | DISK_ENTRY_FLAG_CLOCK_STEP)
#define SERVER_SHIFT 56
_Static_assert(STATE_SESSION_INDEX_MASK == (INT64_C(1) << SERVER_SHIFT) - 1, "the bits below it");

struct state *state_new_empty(uint64_t hash_seed)
{
	struct state *s = rt_alloc(sizeof *s);
	*s = (struct state){ .hash_seed = hash_seed };
	rt_set_init(&s->sessions);
	ledgers_init(s);
	acl_init(s);
	quota_init(s);
	tree_init(s);
	loading_begin(s);
	return s;
}

struct state *state_new(uint64_t hash_seed)
{
	struct state *s = state_new_empty(hash_seed);
	loading_done(s);
	acl_init_fixed(s);
	tree_init_fixed(s);
	return s;
}

void state_free(struct state *s)
{
	if (s == NULL)
		return;
	loading_done(s);
	keyspaces_free(s);
	tree_done(s);
	uint32_t at = 0;
	for (struct session *x = rt_set_each(&s->sessions, &at); x != NULL;
		x = rt_set_each(&s->sessions, &at)) {
		ledger_free(x->ledger);
		rt_blob_unref(x->logins);
		rt_free(x);
	}
	rt_set_done(&s->sessions);
	ledgers_done(s);
	acl_done(&s->acls);
	quota_done(s);
	rt_heap_done(&s->due);
	rt_blob_unref(s->members);
	policy_free(s->policy);
	accounts_free(s->accounts);
	touched_done(s);
	rt_free(s->undo);
	rt_free(s);
}

static void tell_session(const struct op_context *c, enum change_kind kind, const struct session *x,
	uint32_t server_id, struct feed_origin origin)
{
	struct change *ch = feed_change(c->fb);
	ch->kind = kind;
	ch->zxid = c->zxid;
	ch->session = (struct change_session){ .id = x->id,
		.generation = x->generation,
		.timeout_ms = x->timeout_ms,
		.number = x->number,
		.nonce = x->nonce,
		.server_id = server_id,
		.origin = origin,
		.logins = x->logins };
	if (x->logins != NULL)
		feed_hold(c->fb, x->logins);
	memcpy(ch->session.passwd, x->passwd, PASSWD_BYTES);
	provenance_session(c, x);
}

/* The answer to a handshake; x is NULL when the session is gone or the password wrong. */
static void session_result(
	const struct op_context *c, struct feed_origin origin, const struct session *x)
{
	if (origin.shard == FEED_NO_SHARD)
		return;
	struct result *r = feed_result(c->fb, origin, RESULT_SESSION, c->zxid);
	if (x == NULL) {
		r->err = ZK_SESSION_EXPIRED;
		return;
	}
	r->session = (struct change_session){
		.id = x->id,
		.generation = x->generation,
		.timeout_ms = x->timeout_ms,
		.last_number = x->ledger != NULL ? x->ledger->last : 0,
	};
	memcpy(r->session.passwd, x->passwd, PASSWD_BYTES);
}

static void apply_open(const struct op_context *c, const struct disk_entry_session_open *q,
	struct rt_reader *rest, struct feed_origin origin)
{
	/* Unique over the ensemble, since an index is used once; the server in the top byte is for people. */
	int64_t id = (int64_t)((uint64_t)(q->server_id & 0x7f) << SERVER_SHIFT) |
		     (c->zxid & STATE_SESSION_INDEX_MASK);
	struct session *x = session_add(c->s, id, q->timeout_ms, q->passwd);
	x->nonce = q->nonce;
	c->s->digest += digest_of_session(x);
	provenance_handshake(c, q->server_id, *rest);
	tell_session(c, CHANGE_SESSION_OPENED, x, q->server_id, origin);
	if (q->has_numbered && q->numbered)
		ledger_begin(c, x);
	session_result(c, origin, logins_of_handshake(c, x, *rest) ? x : NULL);
}

static void apply_attach(const struct op_context *c, const struct disk_entry_session_attach *q,
	struct rt_reader *rest, struct feed_origin origin)
{
	struct session *x = session_find(c->s, q->session_id);
	/* A wrong password must not end the session, nor take it from who has it. */
	if (!state_has_session(c->s, q->session_id, q->passwd)) {
		session_result(c, origin, NULL);
		return;
	}
	/* the same attach, sent again after a change of leader: its first copy was answered with this generation */
	if (q->nonce == x->nonce) {
		session_result(c, origin, x);
		return;
	}
	c->s->digest -= digest_of_session(x);
	x->nonce = q->nonce;
	x->generation++;
	x->number = 0;
	x->timeout_ms = q->timeout_ms;
	c->s->digest += digest_of_session(x);
	provenance_handshake(c, q->server_id, *rest);
	tell_session(c, CHANGE_SESSION_ATTACHED, x, q->server_id, origin);
	if (q->has_numbered && q->numbered)
		ledger_begin(c, x);
	session_result(c, origin, logins_of_handshake(c, x, *rest) ? x : NULL);
}

/* An ephemeral node whose session ends. */
struct ending {
	int64_t id;
	uint32_t handle;
};

static int by_number(const void *a, const void *b)
{
	const struct ending *x = a, *y = b;
	return (x->id > y->id) - (x->id < y->id);
}

static void remove_ephemeral(const struct op_context *c, uint32_t handle)
{
	const struct znode *n = tree_at(c->s, handle);
	size_t len = tree_path_len(c->s, n);
	uint8_t *path = feed_alloc(c->fb, len);
	tree_path(c->s, n, path, len);
	c->fb->expanded_bytes += len;
	op_remove_node(c, handle, rt_slice_of(path, len));
}

/* Close and expiry: all ephemeral nodes go at this one zxid, in the order of their making, which is the same on every
 * server (that of the session's list is not: a state that was loaded has another). */
static void end_session(const struct op_context *c, struct session *x)
{
	struct state *s = c->s;
	struct ending *all = rt_alloc((x->ephemeral_count + (size_t)1) * sizeof *all);
	size_t count = 0;
	rt_list_each (&x->ephemerals, link, next) {
		uint32_t handle = rt_list_entry(link, struct ephemeral, link)->node;
		all[count++] = (struct ending){ tree_at(s, handle)->id, handle };
	}
	ASSERT(count == x->ephemeral_count);
	qsort(all, count, sizeof *all, by_number);
	for (size_t i = 0; i < count; i++)
		remove_ephemeral(c, all[i].handle);
	rt_free(all);
	s->digest -= digest_of_session(x);
	tell_session(
		c, CHANGE_SESSION_CLOSED, x, 0, (struct feed_origin){ .shard = FEED_NO_SHARD });
	ledger_end(c, x, c->answered);
	session_remove(s, x);
}

static void end_by_id(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms)
{
	const struct op_context *c = arg;
	end_session(c, session_find(c->s, id));
}

void sessions_end_all(const struct op_context *c)
{
	struct op_context without_results = *c;
	without_results.answered = INT64_MAX;
	state_each_session(c->s, end_by_id, &without_results);
}

/* Not by session: a loaded tree's handles follow the state file's rows, so that each of its pages is written once. */
bool state_drop_ephemerals(struct state *s, int64_t zxid, int64_t time_ms, uint32_t *inout_cursor,
	struct feed_batch *fb)
{
	struct op_context c = {
		.s = s, .fb = fb, .zxid = zxid, .time_ms = time_ms, .level = DISK_LEVEL
	};
	fb->last_zxid = zxid;
	while (!feed_is_full(fb) && ++*inout_cursor < s->next_unused) {
		const struct znode *n = tree_at(s, *inout_cursor);
		if (n->id != 0 && znode_is_ephemeral(n))
			remove_ephemeral(&c, *inout_cursor);
	}
	quota_settle(&c);
	return *inout_cursor < s->next_unused;
}

int op_close_session(const struct op_context *c, struct write *w)
{
	end_session(c, c->session);
	return ZK_OK;
}

/* To everything else this is an attach by nobody: the connection is closed, requests on their way are refused, and the
 * timeout starts again. No attach can follow, so the session expires. */
void session_terminate(const struct op_context *c, struct session *x)
{
	c->s->digest -= digest_of_session(x);
	x->generation = DISK_TERMINATED_GENERATION;
	x->number = 0;
	c->s->digest += digest_of_session(x);
	tell_session(
		c, CHANGE_SESSION_ATTACHED, x, 0, (struct feed_origin){ .shard = FEED_NO_SHARD });
}

int op_terminate_session(const struct op_context *c, struct write *w)
{
	const struct wire_terminate_request *q = &w->q.terminate;
	struct session *x = session_find(c->s, q->session_id);
	if (!c->caller->is_super && (c->level < DISK_SESSION_OWNER_LEVEL || x == NULL ||
					    !logins_are_owned_by(c->s, x, c->caller)))
		return ZK_NO_AUTH;
	if (x == NULL)
		return ZK_NO_NODE;
	if (x == c->session || x->id == (int64_t)DISK_RESTORE_SESSION)
		return ZK_BAD_ARGUMENTS;
	uint8_t *answer = feed_alloc(c->fb, WIRE_TERMINATE_RESPONSE_BYTES);
	wire_terminate_response_store(answer, &(struct wire_terminate_response){ x->timeout_ms });
	w->answer = rt_slice_of(answer, WIRE_TERMINATE_RESPONSE_BYTES);
	if (q->now || !session_is_terminated(x)) /* a repeat must not postpone the expiry */
		session_terminate(c, x);
	if (q->now) {
		struct op_context keeping_results = *c;
		keeping_results.answered = 0;
		end_session(&keeping_results, x);
	}
	return ZK_OK;
}

static void run_operation(
	const struct op_context *entry, int32_t op, struct rt_slice body, struct result *r)
{
	struct op_context context = *entry, *c = &context;
	c->access_note = &r->access;
	c->limit_note = &r->limit;
	if (op == WIRE_OP_PANDO_DELEGATED && c->level >= DISK_DELEGATION_LEVEL &&
		c->session->ledger == NULL) {
		apply_delegated(c, body, r);
		return;
	}
	struct write w = { .op = op };
	struct rt_reader reader = rt_reader_of(body.p, body.len);
	const struct op_def *def = op_def(op);
	if (def->route != OP_ROUTE_WRITE || c->level < def->level || !write_decode(&reader, &w)) {
		r->err = ZK_MARSHALLING_ERROR;
		return;
	}
	if (def->apply == OP_APPLY_STEPS)
		multi_run_one(c, &w);
	else
		write_run(c, &w);
	r->err = w.err;
	r->has_stat = w.err == ZK_OK && op_answers_stat(op);
	r->body = def->answer == OP_ANSWER_OWN ? w.answer : w.path;
	r->stat = w.stat;
}

void apply_operation(const struct op_context *c, int32_t op, struct rt_slice body, struct result *r)
{
	run_operation(c, op, body, r);
	provenance_result(c, op, r);
}

size_t state_answer_size(const struct result *r)
{
	bool path = !r->encoded && op_creates(r->op);
	return (path ? 4 : 0) + (size_t)r->body.len + (r->has_stat ? WIRE_STAT_BYTES : 0);
}

void state_answer_encode(struct rt_writer *w, const struct result *r)
{
	if (!r->encoded && op_creates(r->op))
		rt_put_slice(w, r->body);
	else
		rt_put_bytes(w, r->body.p, r->body.len);
	if (r->has_stat) {
		struct wire_stat st = state_wire_stat(&r->stat);
		wire_stat_encode(w, &st);
	}
}

/* What was remembered of a write that comes again. */
static void repeat_result(
	const struct op_context *c, const struct ledger *l, int64_t number, struct result *r)
{
	struct wire_write_result v;
	if (!ledger_find(c, l, number, &v)) {
		r->err = ZK_FORGOTTEN;
		return;
	}
	r->err = v.err;
	r->reply_zxid = v.zxid;
	r->encoded = true;
	r->body = v.answer;
}

/* A write that its client has numbered: applied once, answered each time that it comes. */
static void apply_numbered(const struct op_context *c, int32_t op,
	const struct wire_write_number *n, struct rt_slice body, struct result *r)
{
	struct ledger *l = c->session->ledger;
	int64_t answered = n->answered < n->number ? n->answered : n->number;
	ledger_answered(c, l, answered);
	if (n->number <= l->last) {
		repeat_result(c, l, n->number, r);
		return;
	}
	/* Without gaps, so that what comes behind a refused one is refused too, and order is kept. */
	if (n->number != l->last + 1 ||
		(uint64_t)n->number - (uint64_t)answered >= WIRE_UNANSWERED_MAX ||
		l->bytes > DISK_RESULTS_BYTES) {
		r->err = ZK_LATER;
		return;
	}
	struct wire_error_response refusal;
	struct rt_reader reader = rt_reader_of(body.p, body.len);
	if (op != WIRE_OP_ERROR) {
		apply_operation(c, op, body, r);
	} else {
		/* its server has answered it: a refusal, or OK and the answer's body */
		r->err = wire_error_response_decode(&reader, &refusal) == 0 ? refusal.err
									    : ZK_SYSTEM_ERROR;
		r->encoded = true;
		r->body = rt_slice_of(reader.p, rt_left(&reader));
	}
	struct wire_write_result v = { .number = n->number, .zxid = c->zxid, .err = r->err };
	if (r->err == ZK_OK) {
		size_t bytes = state_answer_size(r);
		struct rt_writer w = rt_writer_of(feed_alloc(c->fb, bytes), bytes);
		v.answer = rt_slice_of(w.p, bytes);
		state_answer_encode(&w, r);
		r->encoded = true;
		r->has_stat = false;
		r->body = v.answer;
	}
	ledger_add(c, l, &v);
}

/* number is NULL for a client that does not number its writes. */
static void apply_request(struct op_context *c, const struct disk_entry_request *q,
	const struct wire_write_number *number, struct rt_slice body, struct feed_origin origin)
{
	struct result refused = { 0 };
	struct session *x = session_find(c->s, q->session_id);
	int err = x == NULL                        ? ZK_SESSION_EXPIRED
		  : x->generation != q->generation ? ZK_SESSION_MOVED
						   : ZK_OK;
	/* sent again after its first copy was applied: answered then; or one before it was lost on the way with the
	 * connection, and none behind that may count */
	if (err == ZK_OK && q->number != x->number + 1)
		return;
	struct result *r = &refused;
	if (origin.shard != FEED_NO_SHARD) {
		r = feed_result(c->fb, origin, RESULT_REQUEST, c->zxid);
		r->number = q->number;
	}
	r->op = q->op;
	if (err != ZK_OK) {
		r->err = err;
		return;
	}
	session_set_number(c->s, x, q->number);
	c->session = x;
	op_set_caller(c, q->identities);
	provenance_request(c);
	if (number != NULL && q->op != WIRE_OP_CLOSE_SESSION) {
		ledger_begin(c, x);
		apply_numbered(c, q->op, number, body, r);
		return;
	}
	c->answered = number != NULL ? number->answered : 0;
	apply_operation(c, q->op, body, r);
}

static void apply_expire(const struct op_context *c, const struct disk_entry_session_expire *q,
	struct rt_reader *rest)
{
	struct session *x = session_find(c->s, q->session_id);
	if (x == NULL || x->generation != q->generation)
		return;
	provenance_expiry(c, rest);
	if (session_is_terminated(x))
		provenance_cause(c, WIRE_CAUSE_SESSION_TERMINATED);
	end_session(c, x);
}

/* The node may have got a child, or been set, or made anew, since the leader looked. */
static void apply_node_expire(const struct op_context *c, const struct disk_entry_node_expire *q)
{
	uint32_t handle = tree_find(c->s, q->path);
	if (handle == 0)
		return;
	const struct znode *n = tree_at(c->s, handle);
	if (n->id != q->node_id || !ttl_over(c->s, n, c->elapsed_ms, q->never_used_ms))
		return;
	provenance_cause(c, ttl_of(n) == TTL_CONTAINER ? WIRE_CAUSE_CONTAINER : WIRE_CAUSE_TTL);
	op_remove_node(c, handle, feed_copy(c->fb, q->path));
}

struct rt_slice state_entry_path(struct rt_slice payload, struct path_scratch *scratch)
{
	struct rt_reader r = rt_reader_of(payload.p, payload.len);
	struct disk_entry_header h;
	struct disk_entry_request q;
	struct wire_write_number number;
	bool whole = disk_entry_header_decode(&r, &h) == 0;
	bool numbered = whole && h.kind == DISK_ENTRY_KIND_NUMBERED_REQUEST;
	whole = whole && (numbered || h.kind == DISK_ENTRY_KIND_REQUEST) &&
		disk_entry_request_decode(&r, &q) == 0 &&
		(!numbered || wire_write_number_decode(&r, &number) == 0);
	if (whole && q.op == WIRE_OP_PANDO_KEYS_WRITE)
		return keyspace_first_put_path(&r, scratch);
	return whole && op_def(q.op)->has_path ? rt_get_slice(&r) : (struct rt_slice){ 0 };
}

/* A small tree after each entry, a large one so much more seldom that an entry costs the same. */
static void check_now_and_then(const struct state *s)
{
	if (PANDO_CHECKS && s->zxid % (1 + s->next_unused / 256) == 0)
		state_check(s);
}

/* What follows an entry's header. */
struct entry_fields {
	union {
		struct disk_entry_session_open open;
		struct disk_entry_session_attach attach;
		struct disk_entry_session_expire expire;
		struct disk_entry_request request;
		struct disk_entry_node_expire node_expire;
		struct disk_entry_lease_expire lease_expire;
		struct disk_entry_members members;
	};
	struct wire_write_number number;
};

static int entry_decode(struct rt_reader *r, uint8_t kind, struct entry_fields *ret)
{
	switch (kind) {
	case DISK_ENTRY_KIND_NOOP:
	case DISK_ENTRY_KIND_PRUNE:
		return 0;
	case DISK_ENTRY_KIND_SESSION_OPEN:
		return disk_entry_session_open_decode(r, &ret->open);
	case DISK_ENTRY_KIND_SESSION_ATTACH:
		return disk_entry_session_attach_decode(r, &ret->attach);
	case DISK_ENTRY_KIND_SESSION_EXPIRE:
		return disk_entry_session_expire_decode(r, &ret->expire);
	case DISK_ENTRY_KIND_REQUEST:
		return disk_entry_request_decode(r, &ret->request);
	case DISK_ENTRY_KIND_NUMBERED_REQUEST:
		(void)disk_entry_request_decode(r, &ret->request);
		return wire_write_number_decode(r, &ret->number);
	case DISK_ENTRY_KIND_NODE_EXPIRE:
		return disk_entry_node_expire_decode(r, &ret->node_expire);
	case DISK_ENTRY_KIND_LEASE_EXPIRE:
		return disk_entry_lease_expire_decode(r, &ret->lease_expire);
	case DISK_ENTRY_KIND_MEMBERS:
		return disk_entry_members_decode(r, &ret->members);
	default:
		return PANDO_EFORMAT;
	}
}

int state_apply(struct state *s, const struct state_entry *e, struct feed_batch *fb)
{
	ASSERT(e->index > s->zxid);
	struct rt_reader r = rt_reader_of(e->payload.p, e->payload.len);
	struct disk_entry_header h;
	if (disk_entry_header_decode(&r, &h) != 0)
		return PANDO_EPROTO;
	if (h.level > DISK_LEVEL || (h.flags & ~ENTRY_FLAGS) != 0)
		return PANDO_EFORMAT;
	struct entry_fields q;
	struct rt_slice body = rt_slice_of(r.p, rt_left(&r));
	int rc = entry_decode(&r, h.kind, &q);
	if (rc != 0)
		return rc;
	s->zxid = fb->last_zxid = e->index;
	fb->last_time_ms = h.time_ms;
	struct access_caller caller = { 0 };
	struct op_context c = { .s = s,
		.caller = &caller,
		.fb = fb,
		.zxid = e->index,
		.time_ms = h.time_ms,
		/* Raft stamps a member list without regard to clock steps, so its level applies to the list alone. */
		.level = h.kind == DISK_ENTRY_KIND_MEMBERS ? 1 : h.level,
		.flags = h.flags };
	provenance_begin(&c);
	c.elapsed_ms = elapsed_advance(&c);
	ledgers_expire(&c);
	if (h.kind == DISK_ENTRY_KIND_SESSION_OPEN) {
		apply_open(&c, &q.open, &r, e->origin);
	} else if (h.kind == DISK_ENTRY_KIND_SESSION_ATTACH) {
		apply_attach(&c, &q.attach, &r, e->origin);
	} else if (h.kind == DISK_ENTRY_KIND_SESSION_EXPIRE) {
		apply_expire(&c, &q.expire, &r);
	} else if (h.kind == DISK_ENTRY_KIND_NODE_EXPIRE) {
		apply_node_expire(&c, &q.node_expire);
	} else if (h.kind == DISK_ENTRY_KIND_LEASE_EXPIRE) {
		keyspace_expire_lease(&c, &q.lease_expire);
	} else if (h.kind == DISK_ENTRY_KIND_PRUNE) {
		keyspaces_prune(&c);
	} else if (h.kind == DISK_ENTRY_KIND_MEMBERS) {
		provenance_cause(&c, WIRE_CAUSE_MEMBERSHIP);
		members_apply(&c, body, h.level);
	} else if (h.kind == DISK_ENTRY_KIND_REQUEST && q.request.op == WIRE_OP_AUTH &&
		   h.level >=
			   (s->accounts != NULL ? DISK_REVOCATION_LEVEL : DISK_WATCH_LIMIT_LEVEL)) {
		logins_apply(&c, &q.request, r);
	} else if (h.kind != DISK_ENTRY_KIND_NOOP) {
		apply_request(&c, &q.request,
			h.kind == DISK_ENTRY_KIND_NUMBERED_REQUEST ? &q.number : NULL,
			rt_slice_of(r.p, rt_left(&r)), e->origin);
	}
	keyspaces_hand_over_leases(&c);
	quota_settle(&c);
	provenance_end(&c);
	ASSERT(s->undo_count == 0);
	check_now_and_then(s);
	return 0;
}
