/* History queries: their checks, and their way to the driver and back (base/history_query.h). The request stays at the
 * head of the connection's input until it is answered, and is served twice with a view: to ask, and to reply. A recheck
 * adds a third time. */
#include "daemon/core/server/history/srv_history_int.h"
#include "daemon/core/server/srv_past_policy.h"

#include "schema/runtime/rt_auto.h"

#define FLAGS                                                                                      \
	(WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL | WIRE_HISTORY_FLAG_PARTIAL |              \
		WIRE_HISTORY_FLAG_KEY_FLAGS | WIRE_HISTORY_FLAG_CONTENDERS |                       \
		WIRE_HISTORY_FLAG_COMMANDS)

/* ---- requests ---- */

static int32_t check_path(
	struct srv *s, struct srv_conn *c, const struct state *view, struct rt_slice path)
{
	if (!state_path_valid(path))
		return ZK_BAD_ARGUMENTS;
	if (!access_allows(s, c, WIRE_PERM_READ, path))
		return ZK_NO_AUTH;
	if (visibility_permits_now(s, c, view, WIRE_PERM_READ, path))
		return ZK_OK;
	conn_audit_denied(s, c, "acl", path, false);
	return ZK_NO_AUTH;
}

/* Only its history can say who owned a session that has ended. */
static int32_t check_session(
	struct srv *s, struct srv_conn *c, const struct state *view, int64_t id)
{
	if (id == 0)
		return ZK_BAD_ARGUMENTS;
	const struct access_caller *who = conn_caller(s, c);
	struct state_session_info live;
	bool may_own = state_session_info(view, id, &live) ? state_session_is_owned(view, id, who)
							   : who->is_named;
	bool allowed = id == c->session_id || may_own ||
		       access_allows(s, c, POLICY_MONITOR, rt_slice_str("/"));
	return allowed ? ZK_OK : ZK_NO_AUTH;
}

static bool position_valid(struct wire_history_position p)
{
	return p.zxid >= 0 && p.index >= 0 && (p.zxid > 0 || p.index == 0);
}

static int32_t prepare_changes(
	struct srv *s, struct srv_conn *c, const struct state *view, struct history_query *q)
{
	struct rt_reader r = rt_reader_of(q->request.p, q->request.len);
	struct wire_history_changes_request request;
	if (wire_history_changes_request_decode(&r, &request) != 0)
		return ZK_MARSHALLING_ERROR;
	if (request.scope > WIRE_HISTORY_SCOPE_WRITER ||
		((request.flags & WIRE_HISTORY_FLAG_SKIP_LOCKS) != 0 &&
			(request.scope != WIRE_HISTORY_SCOPE_SUBTREE ||
				(request.flags & WIRE_HISTORY_FLAG_BACKWARDS) == 0)) ||
		!position_valid(request.from) || !position_valid(request.to) || request.limit < 0 ||
		request.wait_ms < 0)
		return ZK_BAD_ARGUMENTS;
	/* Idle streams must leave space for an administrator's questions. */
	if (request.wait_ms > 0 && (s->history.count >= LIMIT_HISTORY_QUERIES / 4 * 3 ||
					   s->history.bytes + history_query_bytes(q) >
						   LIMIT_HISTORY_QUERY_BYTES / 4 * 3))
		return ZK_THROTTLED_OP;
	/* The client's pings wait behind the request, and it gives up after two thirds of its timeout. */
	int32_t most_ms = c->timeout_ms / 4;
	q->wait_until_ms = s->now_ms + (request.wait_ms < most_ms ? request.wait_ms : most_ms);
	if (request.scope == WIRE_HISTORY_SCOPE_SESSION ||
		request.scope == WIRE_HISTORY_SCOPE_SESSION_ALL) {
		if (request.session_id != c->session_id) /* a session knows its own paths */
			q->top_len = 1;
		q->needs_session_owner = !conn_caller(s, c)->is_super &&
					 conn_caller(s, c)->is_named;
		return check_session(s, c, view, request.session_id);
	}
	q->top_len = request.path.len;
	int32_t err = check_path(s, c, view, request.path);
	const struct znode *top = err == ZK_OK ? state_find(view, request.path) : NULL;
	struct base_stat stat = { 0 };
	if (top != NULL)
		state_node_stat(view, top, &stat);
	q->top_czxid = stat.czxid;
	return err;
}

static int32_t check_cursor(const struct wire_history_nodes_request *request)
{
	struct rt_slice path = history_cursor_decode(request->cursor).path;
	if (path.len == 0)
		return ZK_OK;
	if (!state_path_valid(path) || !path_is_within(path, request->path))
		return ZK_BAD_ARGUMENTS;
	uint64_t depth = 0;
	for (struct rt_slice up = path; up.len > request->path.len; up = path_parent(up))
		depth++;
	if (request->scope != WIRE_HISTORY_SCOPE_SUBTREE &&
		depth > (request->scope == WIRE_HISTORY_SCOPE_CHILDREN))
		return ZK_BAD_ARGUMENTS;
	return depth * path.len > LIMIT_HISTORY_ANCESTOR_BYTES ? ZK_OVER_LIMIT : ZK_OK;
}

static int32_t prepare_nodes(
	struct srv *s, struct srv_conn *c, const struct state *view, struct history_query *q)
{
	struct rt_reader r = rt_reader_of(q->request.p, q->request.len);
	struct wire_history_nodes_request request;
	if (wire_history_nodes_request_decode(&r, &request) != 0)
		return ZK_MARSHALLING_ERROR;
	if (request.scope > WIRE_HISTORY_SCOPE_SUBTREE || (request.flags & ~FLAGS) != 0 ||
		request.zxid < 0 || request.limit < 0)
		return ZK_BAD_ARGUMENTS;
	int32_t err = check_path(s, c, view, request.path);
	if (err == ZK_OK)
		err = request.zxid > q->zxid ? ZK_HISTORY_AHEAD : check_cursor(&request);
	if (err == ZK_OK)
		c->awaits_index = !history_add_live_nodes(s, c, view, &request, q);
	return err;
}

static int32_t prepare(
	struct srv *s, struct srv_conn *c, const struct state *view, struct history_query *q)
{
	if (!s->config.history)
		return ZK_HISTORY_OFF;
	if (s->history.count >= LIMIT_HISTORY_QUERIES ||
		s->history.bytes > LIMIT_HISTORY_QUERY_BYTES)
		return ZK_THROTTLED_OP;
	if (q->op == WIRE_OP_PANDO_HISTORY_CHANGES)
		return prepare_changes(s, c, view, q);
	if (q->op == WIRE_OP_PANDO_HISTORY_NODES)
		return prepare_nodes(s, c, view, q);
	return q->request.len >= WIRE_HISTORY_STATUS_REQUEST_BYTES ? ZK_OK : ZK_MARSHALLING_ERROR;
}

/* Memory for a page is reserved, unless the query may wait for a change: idle followers would fill the pool. */
static bool has_memory(struct srv *s, struct srv_conn *c, const struct history_query *q)
{
	c->history.is_poll = q->wait_until_ms > s->now_ms;
	if (c->history.is_poll || q->op == WIRE_OP_PANDO_HISTORY_STATUS)
		return conn_admit_unsized(s, c);
	return conn_admit(s, c, LIMIT_PAGE_BYTES);
}

static enum served submit(struct srv *s, struct srv_conn *c, struct history_query *q)
{
	ASSERT(!c->history.is_asked && c->history.answered == NULL);
	ASSERT(q->zxid == s->zxid); /* the recorder must have what the view has */
	q->shard = s->config.shard;
	q->conn = conn_token(c);
	q->charged_bytes = history_query_bytes(q);
	s->history.count++;
	s->history.bytes += q->charged_bytes;
	pool_add(s->config.pool, POOL_HELD, q->charged_bytes);
	message_add(s, SRV_HISTORY)->history = q;
	c->history.is_asked = true;
	return WAIT_ANSWER;
}

static enum served ask(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_slice body, const struct state *view)
{
	ASSERT(c->writes.count == 0);
	struct history_query *q = history_query_new(h->op, body, s->zxid);
	c->awaits_index = false;
	int32_t err = prepare(s, c, view, q);
	s->turn_bytes += q->live.len;
	if (err == ZK_OK && !c->awaits_index && has_memory(s, c, q))
		return submit(s, c, q);
	history_query_free(q);
	if (err == ZK_OK)
		return c->awaits_index ? WAIT_VIEW : WAIT_ANSWER;
	if (err == ZK_MARSHALLING_ERROR)
		request_note_undecodable(s, c, h->op);
	reply_error(s, c, h->xid, h->op, err);
	return SERVED;
}

/* ---- answers ---- */

/* ZK_LATER if the query has been made a recheck. */
static int32_t filter(struct srv *s, struct srv_conn *c, const struct state *view,
	struct history_query *q, struct rt_buf *out)
{
	if (q->op == WIRE_OP_PANDO_HISTORY_STATUS)
		return history_filter_status(s, c, view, q, out);
	const struct policy *then = q->has_policy ? past_policy_of(s, rt_buf_view(&q->policy), NULL)
						  : NULL;
	if (q->has_policy && then == NULL)
		return ZK_NO_AUTH;
	struct viewer v = { .s = s, .c = c, .view = view, .then = *conn_caller(s, c), .query = q };
	if (!q->is_recheck)
		q->verdict_count = 0;
	caller_assign_past_roles(&v.then, then);
	rt_buf_init(&v.masked[0], SIZE_MAX);
	rt_buf_init(&v.masked[1], SIZE_MAX);
	rt_buf_init(&v.identities, SIZE_MAX);
	int32_t err = q->op == WIRE_OP_PANDO_HISTORY_CHANGES ? viewer_filter_changes(&v, q, out)
							     : viewer_filter_nodes(&v, q, out);
	if (err == ZK_OK && v.needs_recheck) {
		ASSERT(!q->is_recheck); /* there is only one */
		q->is_recheck = true;
		q->zxid = s->zxid;
		err = ZK_LATER;
	}
	rt_buf_done(&v.masked[0]);
	rt_buf_done(&v.masked[1]);
	rt_buf_done(&v.identities);
	return err;
}

static enum served reply(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct state *view)
{
	struct history_query *q = c->history.answered;
	ASSERT(q->conn == conn_token(c));
	AUTO(rt_buf_done) struct rt_buf out = { .max = SIZE_MAX };
	c->history.answered = NULL;
	int32_t err = q->err != ZK_OK ? q->err : filter(s, c, view, q, &out);
	s->turn_bytes += q->answer.len;
	if (err == ZK_LATER)
		return submit(s, c, q);
	history_query_free(q);
	if (err != ZK_OK) {
		reply_error(s, c, h->xid, h->op, err);
	} else if (out.len > s->config.reply_bytes) {
		reply_too_long(s, c, h, out.len);
	} else {
		struct rt_writer w = reply_begin(s, c, h->xid, s->zxid, ZK_OK, out.len);
		rt_put_bytes(&w, out.p, out.len);
	}
	return SERVED;
}

enum served history_request_serve(struct srv *s, struct srv_conn *c,
	const struct wire_request_header *h, struct rt_reader *body, const struct state *view)
{
	if (c->history.is_asked)
		return WAIT_ANSWER;
	if (view == NULL)
		return WAIT_VIEW;
	s->turn_reads++;
	if (c->history.answered == NULL)
		return ask(s, c, h, rt_slice_of(body->p, rt_left(body)), view);
	return reply(s, c, h, view);
}

size_t history_conn_bytes(const struct srv_conn *c)
{
	return c->history.answered != NULL ? history_query_bytes(c->history.answered) : 0;
}

void history_conn_done(struct srv_conn *c) { history_query_free(c->history.answered); }

void srv_history_answer(struct srv *s, struct history_query *q)
{
	struct srv_conn *c = conn_by_token(s, q->conn);
	ASSERT(s->history.count > 0 && s->history.bytes >= q->charged_bytes);
	s->history.count--;
	s->history.bytes -= q->charged_bytes;
	pool_add(s->config.pool, POOL_HELD, 0 - (uint64_t)q->charged_bytes);
	if (c == NULL || c->phase != CONN_OPEN) {
		history_query_free(q);
		return;
	}
	ASSERT(c->history.is_asked);
	c->history = (struct conn_history){ .answered = q };
	conn_weigh(s, c);
	conn_mark_ready(s, c);
}
