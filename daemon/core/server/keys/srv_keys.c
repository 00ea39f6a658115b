/* Routes requests about keyspaces (docs/internals/keyspaces.md): to the log, or to this member's tree. A caller sends
 * them as they are, and its writes borrow the shard's own carrier, as many at a time as any client's. */
#include "daemon/core/server/keys/srv_keys_int.h"

/* A request, as far as its beginning shows. */
struct key_request {
	const struct wire_request_header *header;
	struct rt_slice body;
	struct keys_space space;
	uint8_t refusal; /* enum keys_status of a write that need not enter the log */
};

static void serve_control(struct key_pass *pass, const struct key_request *q, uint8_t status)
{
	struct rt_reader r = rt_reader_of(q->body.p, q->body.len);
	struct keys_watch_control control;
	if (keys_watch_control_decode(&r, &control) != 0) {
		refuse_malformed(pass->s, pass->c, q->header);
		return;
	}
	if (q->header->op == WIRE_OP_PANDO_KEYS_UNWATCH)
		key_watch_cancel(pass->s, pass->c, control.id);
	else if (status == KEYS_STATUS_OK)
		key_watch_ask_progress(pass, control.id);
	pass_reply(pass, q->header->xid, pass_header(pass, status), 0);
}

/* The index of the keyspace's root in config.closed_roots, or SRV_CLOSED_ROOTS if it is not there. */
static size_t closed_root_of(const struct srv *s, const struct keys_space *space)
{
	const struct srv_closed_root *roots = s->config.closed_roots;
	size_t i = 0;
	while (i < SRV_CLOSED_ROOTS &&
		(roots[i].path == NULL || !rt_slice_is(space->root, roots[i].path)))
		i++;
	return i;
}

static bool waits_for_barrier(const struct key_request *q)
{
	int32_t op = q->header->op;
	return (q->space.flags & KEYS_SPACE_FLAG_STALE) == 0 &&
	       (op == WIRE_OP_PANDO_KEYS_READ || op == WIRE_OP_PANDO_KEYS_LEASES ||
		       op == WIRE_OP_PANDO_KEYS_WATCH);
}

/* The leader vouches for a lease's remaining time, as for a renewal. So only a refusal has to follow a barrier. */
static bool defers_barrier(const struct key_request *q)
{
	return q->header->op == WIRE_OP_PANDO_KEYS_LEASES && q->refusal == KEYS_STATUS_OK &&
	       waits_for_barrier(q) && lease_read_is_of_time(q->body);
}

static enum served serve_in_pass(struct key_pass *pass, const struct key_request *q)
{
	const struct wire_request_header *h = q->header;
	uint8_t status = keyspace_find(pass->view, pass->space, &pass->ks);
	if (status != KEYS_STATUS_OK)
		pass->ks = NULL;
	pass->info = keyspace_info(pass->ks);
	size_t closed = closed_root_of(pass->s, pass->space);
	if (closed < SRV_CLOSED_ROOTS && pass->ks != NULL)
		shard_keys_of(pass->s)->root_exists[closed] = true;
	if (q->refusal != KEYS_STATUS_OK)
		status = q->refusal;
	if (defers_barrier(q) && !lease_read_would_succeed(pass, q->body) &&
		!barrier_has_passed(pass))
		return WAIT_BARRIER;

	if (h->op == WIRE_OP_PANDO_KEYS_UNWATCH || h->op == WIRE_OP_PANDO_KEYS_PROGRESS)
		serve_control(pass, q, status);
	else if (status != KEYS_STATUS_OK)
		pass_reply(pass, h->xid, pass_header(pass, status), 0);
	else if (h->op == WIRE_OP_PANDO_KEYS_READ)
		return key_read_serve(pass, h, q->body);
	else if (h->op == WIRE_OP_PANDO_KEYS_LEASES)
		return lease_read_serve(pass, h, q->body);
	else if (h->op == WIRE_OP_PANDO_KEYS_RENEW)
		return lease_renew_serve(pass, h, q->body);
	else
		key_watch_serve(pass, h, q->body);
	return SERVED;
}

static enum served serve_with_view(
	struct srv *s, struct srv_conn *c, const struct key_request *q, const struct state *view)
{
	struct key_pass pass = { .s = s, .c = c, .view = view, .space = &q->space };
	enum served served = serve_in_pass(&pass, q);
	if (s->keys != NULL)
		acl_memo_clear(&s->keys->verdicts);
	uint64_t steps = (uint64_t)pass_steps_taken(&pass);
	s->stats.key_steps += steps;
	s->turn_reads += 1 + (uint32_t)(steps * LIMIT_TURN_READS / LIMIT_KEY_STEPS);
	return served;
}

/* Pairs are lent, so a read takes little memory here unless it has many slices. */
static bool has_memory(struct srv *s, struct srv_conn *c, int32_t op)
{
	if (c->keys == NULL || (op != WIRE_OP_PANDO_KEYS_READ && op != WIRE_OP_PANDO_KEYS_LEASES))
		return true;
	return srv_keys_usage(c).read_bytes > POOL_SMALL_BYTES ? conn_admit_slices(s, c, 1)
							       : conn_admit_unsized(s, c);
}

/* Serves a request that does not enter the log. */
static enum served serve_locally(struct srv *s, struct srv_conn *c, const struct key_request *q,
	size_t frame_bytes, const struct state *view)
{
	const struct wire_request_header *h = q->header;
	bool syncs = waits_for_barrier(q);
	if (c->writes.count > 0)
		return WAIT_WRITES;
	if (c->caller.paused && h->op == WIRE_OP_PANDO_KEYS_READ && !srv_keys_is_reading(c))
		return WAIT_ANSWER;
	if (syncs && c->read_only) {
		reply_error(s, c, h->xid, h->op, ZK_NOT_READ_ONLY);
		return SERVED;
	}
	syncs = syncs && !defers_barrier(q);
	if (syncs && !sync_passed(s, c, frame_bytes))
		return WAIT_BARRIER;
	if (view != NULL && !has_memory(s, c, h->op))
		return WAIT_ANSWER;
	enum served served = WAIT_VIEW;
	if (view != NULL)
		served = serve_with_view(s, c, q, view);
	else if (c->keys != NULL && c->keys->read != NULL)
		served = key_read_go_on(s, c, h);
	if (served != SERVED)
		return served;
	if (c->keys != NULL)
		conn_keys_end_reads(c->keys);
	conn_note_latency(s, c, syncs ? c->waits_since_ms : s->now_ms);
	latency_note(&s->latency, h->op, c->input_us);
	return SERVED;
}

static enum served serve_write(struct srv *s, struct srv_conn *c, struct key_request *q,
	size_t frame_bytes, const struct state *view)
{
	struct write_request w = write_request_of(s, c, q->header, q->body);
	q->refusal = w.survey.keys_status;
	if (q->refusal != KEYS_STATUS_OK)
		return serve_locally(s, c, q, frame_bytes, view);
	size_t i = closed_root_of(s, &q->space);
	if (i < SRV_CLOSED_ROOTS &&
		(q->header->op == WIRE_OP_PANDO_KEYS_OPEN || !s->keys->root_exists[i]))
		w.new_root = &s->config.closed_roots[i];
	return write_admit(s, c, &w);
}

/* What the pando command needs: to open a keyspace, and to read its revision, a count, or one key's flags. */
static bool is_for_any_client(const struct key_request *q)
{
	struct rt_reader r = rt_reader_of(q->body.p, q->body.len);
	struct keys_txn_request request;
	struct keys_op op;
	struct keys_range range;
	if (q->header->op != WIRE_OP_PANDO_KEYS_READ)
		return q->header->op == WIRE_OP_PANDO_KEYS_OPEN;
	if (keys_txn_request_decode(&r, &request) != 0 || request.txn.compares.count > 0 ||
		request.txn.failure.count > 0 || request.txn.success.count > 1)
		return false;
	if (request.txn.success.count <= 0)
		return true;
	r = rt_reader_of_vec(request.txn.success);
	if (keys_op_decode(&r, &op) != 0 || op.kind != KEYS_OP_KIND_RANGE || op.guards.count > 0)
		return false;
	r = rt_reader_of(op.body.p, op.body.len);
	return keys_range_decode(&r, &range) == 0 && range.revision == 0 &&
	       (range.flags == KEYS_RANGE_FLAG_COUNT_ONLY ||
		       (range.flags == KEYS_RANGE_FLAG_KEYS_ONLY &&
			       keyspace_span_is_single(range.span)));
}

/* Sends a refusal and returns false if this connection may not send the request, or it names no keyspace. */
static bool admit(struct srv *s, struct srv_conn *c, struct key_request *q, enum served *ret_served)
{
	const struct wire_request_header *h = q->header;
	struct rt_reader r = rt_reader_of(q->body.p, q->body.len);
	/* A caller has a carrier at this point only if the request is delegated, which is not supported. */
	bool is_offered = c->for_caller ? c->caller.carrier == NULL : is_for_any_client(q);
	if (is_offered && keys_space_decode(&r, &q->space) == 0 && keyspace_is_valid(&q->space))
		return true;
	*ret_served = c->writes.count > 0 ? WAIT_WRITES : SERVED;
	if (c->writes.count > 0)
		return false;
	if (is_offered) {
		refuse_malformed(s, c, h);
	} else {
		conn_notice(s, c, "request failed with UNIMPLEMENTED; opcode", h->op, NOTICE_INFO);
		reply_error(s, c, h->xid, h->op, ZK_UNIMPLEMENTED);
	}
	return false;
}

void srv_withdraw(struct srv_conn *c, int32_t xid)
{
	ASSERT(c->for_caller && xid > 0);
	c->caller.withdrawn_xid = xid;
}

static bool is_withdrawn(struct srv_conn *c, int32_t xid)
{
	/* The withdrawal is forgotten at the first later request, long before the xids wrap around. */
	if ((((uint32_t)c->caller.withdrawn_xid - (uint32_t)xid) & INT32_MAX) > INT32_MAX / 2)
		c->caller.withdrawn_xid = 0;
	return c->caller.withdrawn_xid != 0;
}

static enum served drop_request(
	struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	if (c->writes.count > 0)
		return WAIT_WRITES;
	if (c->keys != NULL)
		conn_keys_end_reads(c->keys);
	reply_error(s, c, h->xid, h->op, ZK_CONNECTION_LOSS);
	return SERVED;
}

enum served srv_keys_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_slice body, size_t frame_bytes, const struct state *view)
{
	struct key_request q = { .header = h, .body = body };
	enum served served = SERVED;
	if (is_withdrawn(c, h->xid))
		return drop_request(s, c, h);
	if (!admit(s, c, &q, &served))
		return served;
	if (c->keys == NULL && (c->for_caller || h->op == WIRE_OP_PANDO_KEYS_READ))
		conn_keys_begin(s, c);
	if (c->for_caller)
		c->caller.keys_api = q.space.dialect == KEYS_DIALECT_ETCD ? "etcd" : "consul";
	if (op_def(h->op)->route != OP_ROUTE_WRITE || h->op == WIRE_OP_PANDO_KEYS_RENEW)
		return serve_locally(s, c, &q, frame_bytes, view);

	/* The carrier is found first, because a shard that has a carrier also knows the ensemble's level. */
	if (c->for_caller) {
		c->caller.delegation = (struct rt_slice){ 0 };
		c->caller.carrier = carrier_borrow(s, c);
		if (c->caller.carrier == NULL)
			return WAIT_ANSWER;
		if (h->op != WIRE_OP_PANDO_KEYS_RENEW)
			fair_join(c, &c->keys->client->writers);
	}
	return serve_write(s, c, &q, frame_bytes, view);
}
