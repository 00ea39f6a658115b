/* Backups: who may have one, and the way of each request to the driver and back. The request stays at the head of the
 * connection's input until it is answered. */
#include "daemon/core/server/srv_int.h"

/* It is asked for each part, and again when that is ready, so a backup ends as soon as the right is taken away. */
static bool may_back_up(const struct srv *s, struct srv_conn *c)
{
	if (s->config.backup_access == SRV_BACKUP_LOOPBACK && c->peer.loopback)
		return true;
	const struct access_caller *who = conn_caller(s, c);
	return who->is_super || (who->named_rights & POLICY_BACKUP) != 0;
}

static void ask(struct srv *s, const struct srv_conn *c, int64_t part)
{
	struct srv_message *m = message_add(s, SRV_BACKUP);
	m->conn = conn_token(c);
	m->number = part;
	memcpy(m->peer, c->peer.name, sizeof m->peer);
}

enum served backup_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, size_t frame_bytes)
{
	struct wire_backup_request q;
	int32_t err;
	if (c->backup.waits)
		return WAIT_ANSWER;
	if (!s->policy_known)
		return WAIT_VIEW;
	if (!may_back_up(s, c)) {
		backup_conn_closed(s, c);
		c->backup.used = false;
		conn_notice(s, c,
			"backup refused: it takes an administrator, the right b or, if no super user is "
			"configured, a loopback connection and backupFromLoopback=true",
			0, NOTICE_WARN_BARE);
		conn_audit_denied(s, c, "super_user_only", (struct rt_slice){ 0 }, false);
		err = ZK_NO_AUTH;
	} else if (wire_backup_request_decode(body, &q) != 0) {
		request_note_undecodable(s, c, h->op);
		err = ZK_MARSHALLING_ERROR;
	} else if (q.part < 0) {
		err = ZK_BAD_ARGUMENTS;
	} else if (q.part == 0 && !sync_passed(s, c, frame_bytes)) {
		/* The backup has to hold every write that any member has acknowledged by now. */
		return WAIT_BARRIER;
	} else {
		ASSERT(c->writes.count == 0); /* the backup has the connection's own writes */
		c->backup = (struct conn_backup){ .used = true, .waits = true, .xid = h->xid };
		if (q.part == 0)
			conn_audit(s, c,
				(struct audit_event){
					.kind = AUDIT_ADMIN, .op = h->op, .result = "invoked" });
		ask(s, c, q.part);
		return WAIT_ANSWER;
	}
	reply_error(s, c, h->xid, h->op, err);
	return SERVED;
}

void backup_conn_closed(struct srv *s, const struct srv_conn *c)
{
	if (c->backup.used)
		ask(s, c, SRV_BACKUP_CLOSED);
}

void srv_backup_answer(struct srv *s, uint64_t conn, int32_t err, struct rt_slice part)
{
	struct srv_conn *c = conn_by_token(s, conn);
	if (c == NULL || !c->backup.waits || c->phase != CONN_OPEN)
		return;
	if (!may_back_up(s, c)) {
		backup_conn_closed(s, c);
		c->backup.used = false;
		err = ZK_NO_AUTH;
	}
	struct wire_request_header h = { .xid = c->backup.xid, .op = WIRE_OP_PANDO_BACKUP };
	struct wire_backup_response a = { part.len > 0 ? part : rt_slice_str("") }; /* never null */
	struct rt_writer w = reply_begin(
		s, c, h.xid, s->zxid, err, err == ZK_OK ? wire_backup_response_size(&a) : 0);
	if (c->phase == CONN_FINISHED)
		return;
	if (err == ZK_OK)
		wire_backup_response_encode(&w, &a);
	c->backup.waits = false;
	conn_served(s, c, &h);
	conn_mark_dirty(s, c); /* the driver may have stopped reading it */
}
