/* Requests: which of them enter the log, which are answered here, and in what order. */
#include "daemon/core/server/srv_int.h"

/* A write that every release knows. */
static bool write_op(int32_t op)
{
	return op_def(op)->route == OP_ROUTE_WRITE && op_def(op)->level == 0;
}

/* What a client of the extension numbers: whatever enters the log, served here or not. A closeSession may have a
 * number too, for what it says of answers. */
static bool numbered_op(int32_t op)
{
	return (write_op(op) && op != WIRE_OP_CLOSE_SESSION) || op == WIRE_OP_RECONFIG;
}

/* A connection that numbers its writes must put later ones inside a multi. Its session may move to
 * an older member, which would not know the opcode for a write and would leave a gap in the numbers.
 * One that no multi can hold is sent without a number. A caller has a carrier only for a delegated write. */
static bool write_is_served(const struct srv *s, const struct srv_conn *c, const struct op_def *def)
{
	return def->route == OP_ROUTE_WRITE && (!c->for_caller || c->caller.carrier != NULL) &&
	       (def->level == 0 ||
		       ((!c->extended || def->multi == OP_MULTI_NEVER) && s->level >= def->level));
}

int32_t request_refuse_costly(struct srv *s, const struct srv_conn *c, enum cost_limit limit)
{
	s->stats.cost_refused++;
	const struct cost_limit_def *def = cost_limit_def(limit);
	conn_notice(s, c, def->notice, def->value, def->value != 0 ? NOTICE_WARN : NOTICE_WARN_BARE);
	return cost_limit_error(limit, c->extended || c->internal);
}

void request_note_undecodable(struct srv *s, const struct srv_conn *c, int32_t op)
{
	s->stats.undecodable++;
	conn_notice(s, c,
		"request failed with MARSHALLING_ERROR: cannot decode it; opcode", op,
		NOTICE_WARN);
}

/* What needs neither the log nor the tree. */
static void serve_local(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body)
{
	enum op_route route = op_def(h->op)->route;
	if (h->op == WIRE_OP_PANDO_COMMAND) {
		command_serve(s, c, h, body);
	} else if (route == OP_ROUTE_PING) {
		ping_serve(s, c, h, body);
	} else if (h->op == WIRE_OP_PANDO_HANDSHAKE && c->for_caller) {
		internal_allow_handshake(s, c, h);
	} else if (route == OP_ROUTE_WATCH) {
		watch_serve(s, c, h, body);
	} else if (route == OP_ROUTE_RECONFIG) {
		reply_error(s, c, h->xid, h->op, reconfig_refusal(s, c, body));
	} else {
		conn_notice(s, c, "request failed with UNIMPLEMENTED; opcode", h->op, NOTICE_INFO);
		reply_error(s, c, h->xid, h->op, ZK_UNIMPLEMENTED);
	}
	conn_note_latency(s, c, s->now_ms);
	latency_note(&s->latency, h->op, c->input_us);
}

static void refuse_read_only(struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	if (h->op != WIRE_OP_CLOSE_SESSION || c->for_caller) {
		reply_error(s, c, h->xid, h->op, ZK_NOT_READ_ONLY);
		return;
	}
	reply_begin(s, c, h->xid, s->zxid, ZK_OK, 0);
	conn_finish(s, c);
}

/* What a server that is only inspected says to a request. Codes zk. */
static int32_t inspection_error(const struct srv_conn *c, int32_t op)
{
	enum op_route route = op_def(op)->route;
	if (route == OP_ROUTE_LOGIN || route == OP_ROUTE_PING || op == WIRE_OP_CLOSE_SESSION)
		return ZK_OK;
	if (!caller_of(conn_identities(c)).is_configured_super)
		return ZK_NO_AUTH;
	return route == OP_ROUTE_WRITE || route == OP_ROUTE_RECONFIG ? ZK_NOT_READ_ONLY : ZK_OK;
}

void request_count(struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	c->stats.received++;
	s->stats.received++;
	c->stats.last_op = h->op;
	c->stats.last_xid = h->xid;
}

static void refuse_short_frame(struct srv *s, struct srv_conn *c, uint32_t len)
{
	s->stats.frames_refused++;
	conn_notice(s, c, "connection closed: frame is too short for a request header; length", len,
		NOTICE_WARN);
	conn_cut(s, c);
}

/* Answers a request that this connection may not send. False for any other. */
static bool refuse_at_once(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct rt_reader *body)
{
	/* The write that follows it is to get the refusal, since that is what its caller waits for. */
	if (h->op == WIRE_OP_PANDO_COMMAND && !c->command.was_announced)
		return false;
	if (auth_is_missing(s, c, h->op) && !ping_may_precede_login(s, c, h, body))
		auth_refuse_request(s, c, h);
	else if (s->config.inspect && inspection_error(c, h->op) != ZK_OK)
		reply_error(s, c, h->xid, h->op, inspection_error(c, h->op));
	else if (c->read_only && op_def(h->op)->needs_leader)
		refuse_read_only(s, c, h);
	else
		return false;
	return true;
}

static enum served serve_read(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, size_t frame_bytes, const struct state *view)
{
	bool sync = h->op == WIRE_OP_SYNC;
	if (sync && !sync_passed(s, c, frame_bytes))
		return WAIT_BARRIER;
	if (view == NULL)
		return WAIT_VIEW;
	c->awaits_index = false;
	read_serve(s, c, h, body, &(struct read_source){ .view = view });
	if (conn_awaits_memory(c))
		return WAIT_ANSWER;
	if (c->awaits_index)
		return WAIT_VIEW;
	if (c->listing != NULL)
		return listing_is_complete(c) ? WAIT_ANSWER : WAIT_VIEW;
	s->turn_reads++;
	conn_note_latency(s, c, sync ? c->waits_since_ms : s->now_ms);
	latency_note(&s->latency, h->op, c->input_us);
	return SERVED;
}

/* What this server answers itself. The cases exclude each other. */
static enum served serve_here(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, size_t frame_bytes, const struct state *view)
{
	enum op_route route = op_def(h->op)->route;
	if (route == OP_ROUTE_READ)
		return serve_read(s, c, h, body, frame_bytes, view);
	if (route == OP_ROUTE_LOGIN)
		return auth_serve(s, c, h, body);
	if (route == OP_ROUTE_BACKUP && s->config.backup_access != SRV_BACKUP_UNIMPLEMENTED)
		return backup_serve(s, c, h, body, frame_bytes);
	if (route == OP_ROUTE_WORD && !c->internal)
		return word_serve(s, c, h, body);
	if (route == OP_ROUTE_HISTORY)
		return history_request_serve(s, c, h, body, view);
	if (route == OP_ROUTE_RENEW)
		return renew_serve(s, c, h, body, view);
	if (h->op == WIRE_OP_ADD_WATCH && !s->policy_known)
		return WAIT_VIEW;
	serve_local(s, c, h, body);
	return SERVED;
}

/* What may enter the log, from the special to the general. */
static enum served serve_allowed(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *r, size_t frame_bytes, const struct state *view)
{
	struct rt_slice body = rt_slice_of(r->p, rt_left(r));
	if (conn_has_deferred(c) && /* D2 in srv_defer.c: these writes do more than enter the log */
		(h->op == WIRE_OP_RECONFIG || h->op == WIRE_OP_CLOSE_SESSION || op_is_keys(h->op)))
		return WAIT_WRITES;
	if (h->op == WIRE_OP_RECONFIG && s->config.reconfig_enabled && s->config.members_change)
		return reconfig_serve(s, c, h, r, view);
	if (op_is_keys(h->op))
		return srv_keys_serve(s, c, h, body, frame_bytes, view);
	bool is_numbered = c->extended && numbered_op(h->op);
	if (is_numbered || write_is_served(s, c, op_def(h->op)))
		return write_serve(s, c, h, r, is_numbered);
	/* Everything else waits for the writes before it: a read must see them and nothing behind it. */
	if (conn_owes_replies(c))
		return defer_request(s, c, h, body, view);
	if (h->op == WIRE_OP_SYNC && frame_bytes > c->sync.bytes && defer_request(s, c, h, body, view) == SERVED)
		return SERVED;
	return serve_here(s, c, h, r, frame_bytes, view);
}

enum served request_serve(
	struct srv *s, struct srv_conn *c, struct rt_slice frame, const struct state *view)
{
	struct rt_reader r = rt_reader_of(frame.p, frame.len);
	struct wire_request_header h;
	if (wire_request_header_decode(&r, &h) != 0) {
		refuse_short_frame(s, c, frame.len);
		return SERVED;
	}
	enum served served = SERVED;
	if (c->for_caller && !internal_unwrap(s, c, &h, &r, view, &served))
		return served;
	if (has_limits(c) && limits_delay_request(s, c, h.op, rt_left(&r)))
		return WAIT_ANSWER;
	const struct op_def *def = op_def(h.op);
	if (def->route != OP_ROUTE_RENEW && def->route != OP_ROUTE_PING &&
		def->route != OP_ROUTE_LOGIN) {
		c->renew.asked = true;
		renew_done(c);
	}
	if (!refuse_at_once(s, c, &h, &r))
		served = serve_allowed(s, c, &h, &r, 4 + (size_t)frame.len, view);
	if (served == SERVED)
		request_count(s, c, &h);
	return served;
}
