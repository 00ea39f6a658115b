/* What a shard has for the audit log: logins, refused requests and administrative ones. Writes, refused
 * or not, reach it through the feed. */
#include "daemon/core/server/srv_int.h"

#include "schema/keys_gen.h"

void conn_audit(const struct srv *s, const struct srv_conn *c, struct audit_event event)
{
	if (s->config.audit.record == NULL)
		return;
	event.session_id = c->session_id;
	event.identities = conn_identities(c);
	event.http = c->for_caller && c->caller.keys_api == NULL;
	event.keys_api = c->caller.keys_api;
	audit_record(&s->config.audit, &event);
}

void srv_audit(struct srv *s, uint64_t conn, const struct audit_event *event)
{
	const struct srv_conn *c = conn_by_token(s, conn);
	if (c != NULL)
		conn_audit(s, c, *event);
	else
		audit_record(&s->config.audit, event);
}

void srv_audit_certificate(const struct srv *s, const struct srv_conn *c)
{
	if (s->config.audit.record == NULL || !conn_has_scheme_among(c, "x509"))
		return;
	conn_audit(s, c,
		(struct audit_event){
			.kind = srv_conn_is_super(s, c) ? AUDIT_SUPER_LOGIN : AUDIT_LOGIN,
			.operation = "login",
			.scheme = "x509" });
}

/* The request that is being served: a deferred one, or that at the head of the input. False if there is none. */
static bool current_request(const struct srv_conn *c, int32_t *ret_op, struct rt_reader *ret_body)
{
	if (defer_current_request(c, ret_op, ret_body))
		return true;
	ASSERT(c->in_at <= c->in.len);
	size_t waiting = c->in.len - c->in_at;
	if (waiting < 4 || rt_load32(c->in.p + c->in_at) > waiting - 4)
		return false;
	struct rt_reader r = rt_reader_of(c->in.p + c->in_at + 4, rt_load32(c->in.p + c->in_at));
	struct wire_request_header header;
	struct wire_delegation delegation;
	if (wire_request_header_decode(&r, &header) != 0)
		return false;
	if (c->for_caller && header.op == WIRE_OP_PANDO_DELEGATED) {
		if (wire_delegation_decode(&r, &delegation) != 0)
			return false;
		header.op = delegation.op;
	}
	*ret_op = header.op;
	*ret_body = r;
	return true;
}

/* A missing login is refused before srv_keys_serve has seen which API the connection is for. */
static void note_keys_api(struct srv_conn *c, struct rt_reader body)
{
	struct keys_space space;
	if (c->for_caller && keys_space_decode(&body, &space) == 0)
		c->caller.keys_api = space.dialect == KEYS_DIALECT_ETCD ? "etcd" : "consul";
}

void conn_audit_denied(const struct srv *s, struct srv_conn *c, const char *reason,
	struct rt_slice path, bool dry_run)
{
	struct audit_event event = {
		.kind = dry_run ? AUDIT_DRY_RUN : AUDIT_DENIED, .reason = reason, .path = path
	};
	struct rt_reader body;
	if (s->config.audit.record == NULL)
		return;
	if (!current_request(c, &event.op, &body))
		event.operation = "unknown";
	else if (op_is_keys(event.op))
		note_keys_api(c, body);
	if (!dry_run)
		c->audited = c->stats.received + 1;
	conn_audit(s, c, event);
}

void conn_audit_no_auth(const struct srv *s, struct srv_conn *c, int32_t op)
{
	if (s->config.audit.record == NULL || c->audited == c->stats.received + 1)
		return;
	struct audit_event event = { .kind = AUDIT_DENIED, .op = op, .reason = "acl" };
	struct rt_reader body;
	int32_t current_op;
	bool has_path = op_def(op)->has_path || op_is_keys(op); /* which begin with their root */
	if (has_path && current_request(c, &current_op, &body) && current_op == op) {
		struct rt_slice first = rt_get_slice(&body);
		if (first.len > 0 && first.p[0] == '/')
			event.path = first;
	}
	conn_audit(s, c, event);
}
