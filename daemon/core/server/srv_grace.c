/* The grace period of a connection: a client sets it with a ping, and it begins when the client closes the connection.
 * node/node_grace.c has the rest, and the reasons why it is safe. */
#include "daemon/core/server/srv_int.h"

static bool has_grace_field(const struct srv_conn *c, const struct rt_reader *body)
{
	return c->extended && rt_left(body) > 0;
}

static bool is_valid_grace(int32_t ms) { return ms == 0 || ms >= (int32_t)WIRE_GRACE_MS_MIN; }

bool ping_may_precede_login(const struct srv *s, const struct srv_conn *c,
	const struct wire_request_header *h, const struct rt_reader *body)
{
	struct rt_reader r = *body;
	struct wire_ping_request q;
	return h->op == WIRE_OP_PING && has_grace_field(c, body) &&
	       wire_ping_request_decode(&r, &q) == 0 && is_valid_grace(q.grace_ms) &&
	       s->now_ms - c->handshake.attach_ms <= c->timeout_ms / 3;
}

bool ping_ends_connection(const struct srv_conn *c, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct wire_ping_request q;
	return has_grace_field(c, &r) && wire_ping_request_decode(&r, &q) == 0 && q.grace_ms == 0;
}

void ping_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body)
{
	struct wire_ping_request q;
	if (!has_grace_field(c, body)) {
		reply_begin(s, c, h->xid, s->zxid, ZK_OK, 0);
		return;
	}
	if (wire_ping_request_decode(body, &q) != 0) {
		request_note_undecodable(s, c, h->op);
		reply_error(s, c, h->xid, h->op, ZK_MARSHALLING_ERROR);
		return;
	}
	if (!is_valid_grace(q.grace_ms)) {
		reply_error(s, c, h->xid, h->op, ZK_BAD_ARGUMENTS);
		return;
	}
	c->grace.ms = q.grace_ms < c->timeout_ms ? q.grace_ms : 0;
	reply_begin(s, c, h->xid, auth_is_missing(s, c, h->op) ? 0 : s->zxid, ZK_OK, 0);
	if (q.grace_ms == 0)
		conn_finish(s, c); /* which tells a client that leaves when it may close its end */
}

void srv_peer_closed(struct srv *s, struct srv_conn *c)
{
	/* If this server gave up the connection first, the client's close starts no grace period. */
	if (c->grace.ms == 0 || c->phase == CONN_FINISHED || c->phase == CONN_CLOSING)
		return;
	if (auth_is_missing(s, c, WIRE_OP_CLOSE_SESSION))
		return; /* ending a session early needs the required login, whichever way */
	ASSERT(c->extended);
	ASSERT(c->grace.ms >= (int32_t)WIRE_GRACE_MS_MIN && c->grace.ms < c->timeout_ms);
	c->grace.peer_closed = true;
	conn_notice(s, c,
		"connection closed by the client: it must reconnect within its grace period; session",
		c->session_id, NOTICE_INFO_HEX);
}
