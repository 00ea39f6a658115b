/* Who may read which keys now, by roles and ACLs. Each check is charged to the slice. */
#include "daemon/core/server/keys/srv_keys_int.h"

struct rt_slice pass_path(struct key_pass *pass, struct keys_span span)
{
	struct rt_buf *path = &pass->s->keys->path;
	rt_buf_clear(path);
	keyspace_span_path(pass->space, span, path);
	pass->steps -= 1 + (int64_t)(path->len / KEY_STEP_BYTES);
	return rt_slice_of(path->p, path->len);
}

bool pass_node_permits(
	struct key_pass *pass, struct access access, const struct znode *n, uint32_t right)
{
	uint64_t bytes = 0;
	access.work_bytes = &bytes;
	bool permits = access_decide(&access, right, state_acl(pass->view, n));
	pass->steps -= (int64_t)(bytes / KEY_STEP_BYTES);
	return permits;
}

static struct access begin_read(struct key_pass *pass, struct keys_span span)
{
	/* Only roles need the path. */
	struct rt_slice path = pass->s->policy != NULL ? pass_path(pass, span) : pass->space->root;
	return keyspace_access(
		conn_caller(pass->s, pass->c), WIRE_PERM_READ, pass->space, span, path);
}

static bool report_roles(struct key_pass *pass, struct keys_span span, enum policy_verdict verdict)
{
	return verdict == POLICY_ALLOWED ||
	       access_report(pass->s, pass->c, verdict, WIRE_PERM_READ, pass_path(pass, span));
}

bool pass_roles_allow(struct key_pass *pass, struct keys_span span)
{
	return pass->s->policy == NULL || report_roles(pass, span, begin_read(pass, span).roles);
}

void pass_audit_watch(struct key_pass *pass, struct keys_span span)
{
	if (!pass_roles_allow(pass, span) || pass->s->config.audit.record == NULL)
		return;
	conn_audit(pass->s, pass->c,
		(struct audit_event){ .kind = AUDIT_DENIED,
			.op = WIRE_OP_PANDO_KEYS_WATCH,
			.reason = "acl",
			.path = pass_path(pass, span) });
}

/* As keyspace_may_read. */
static int check_acls(struct key_pass *pass, struct access access, struct keys_span span)
{
	struct acl_memo memo = { 0 };
	access.memo = &memo;
	struct keyspace_reader reader = { .access = access };
	int err = keyspace_may_read(pass->view, pass->space, pass->ks, span, &reader);
	pass->steps -= 1 + (int64_t)(reader.examined + memo.checked_bytes / KEY_STEP_BYTES) +
		       (span.key.len + span.end.len) / KEY_STEP_BYTES;
	acl_memo_clear(&memo);
	return err;
}

enum key_outcome pass_check_span(struct key_pass *pass, struct keys_span span)
{
	struct access access = begin_read(pass, span);
	if (!report_roles(pass, span, access.roles))
		return KEY_DENIED;
	int err = check_acls(pass, access, span);
	if (err == ZK_OK)
		return KEY_FOUND;
	if (err == ZK_NO_AUTH)
		conn_audit_denied(pass->s, pass->c, "acl", pass_path(pass, span), false);
	return err == ZK_OVER_LIMIT ? KEY_TOO_COSTLY : KEY_DENIED;
}

bool pass_is_listing(const struct key_pass *pass, struct keys_span span)
{
	return pass->c->for_caller && pass->space->dialect == KEYS_DIALECT_CONSUL &&
	       !keyspace_span_is_single(span);
}

bool pass_lists_all(struct key_pass *pass, struct keys_span span)
{
	struct access access = begin_read(pass, span);
	return access.roles == POLICY_ALLOWED && check_acls(pass, access, span) == ZK_OK;
}

bool pass_lists_key(
	struct key_pass *pass, struct keys_span span, struct rt_slice key, bool *inout_reported)
{
	const struct keys_span single = { .key = key };
	struct access access = begin_read(pass, single);
	if (access.roles != POLICY_ALLOWED && !*inout_reported) {
		*inout_reported = true;
		(void)report_roles(pass, single, access.roles);
	}
	if (access.roles == POLICY_REFUSED)
		return false;
	struct acl_memo memo = { 0 };
	access.memo = &memo;
	struct keyspace_reader reader = { .access = access };
	bool permits = keyspace_may_list(pass->ks, span, key, &reader);
	pass->steps -= 2 + (int64_t)(2 * reader.examined +
				     (memo.checked_bytes + 2 * (uint64_t)key.len) / KEY_STEP_BYTES);
	acl_memo_clear(&memo);
	if (!permits && !*inout_reported) {
		*inout_reported = true;
		conn_audit_denied(pass->s, pass->c, "acl", pass_path(pass, single), false);
	}
	return permits;
}

bool pass_may_read(struct key_pass *pass, struct rt_slice key, struct rt_slice readers)
{
	if (readers.p == NULL)
		return true;
	struct acl_memo *memo = &pass->s->keys->verdicts;
	uint64_t checked_bytes = memo->checked_bytes;
	struct access access = begin_read(pass, (struct keys_span){ .key = key });
	access.memo = memo;
	bool permits = access_decide(&access, WIRE_PERM_READ, access_readers(readers));
	pass->steps -= (int64_t)((memo->checked_bytes - checked_bytes) / KEY_STEP_BYTES);
	return permits;
}
