/* When an entry has several lines, the logins are cut after 256 bytes in all but the first, and the ACLs share 256
 * KiB equally, with at least 256 bytes each. The directories and lock delays of a large write of keys get no lines. */
#include "daemon/audit/audit_entry.h"

#include "common/policy/policy_change.h"
#include "common/secrets/cipher_text.h"
#include "daemon/core/state/view.h"
#include "schema/disk_gen.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "schema/wire_gen.h"

/* The limit on a path, on all identities, and on an ACL. Even escaped, the three together fit AUDIT_LINE_BYTES. */
#define TEXT_BYTES LIMIT_IDENTITY_BYTES

/* A request carries its logins once, and the scheme `auth` copies them into any number of ACLs. Repeated in
 * full, they would turn one multi into a gigabyte, which fills the memory and rotates every file away. */
#define REPEATED_TEXT_BYTES 256u
#define ENTRY_ACL_BYTES (32 * TEXT_BYTES)

static size_t acl_limit(const struct feed_entry *entry)
{
	size_t share = ENTRY_ACL_BYTES / entry->change_count;
	return share > TEXT_BYTES            ? TEXT_BYTES
	       : share < REPEATED_TEXT_BYTES ? REPEATED_TEXT_BYTES
					     : share;
}

static bool has_raised(const struct feed_entry *entry)
{
	return entry->err == ZK_OK && entry->raise.path.p != NULL;
}

static bool terminates(const struct change *change)
{
	return change->kind == CHANGE_SESSION_ATTACHED &&
	       change->session.generation == DISK_TERMINATED_GENERATION;
}

static void put_changed_accounts(struct rt_buf *out, const struct change_node *node)
{
	struct accounts *before = node->past != NULL ? accounts_parse(node->past->data, NULL)
						     : NULL;
	struct accounts *after = accounts_parse(rt_blob_slice(node->data), NULL);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	accounts_describe_change(before, after, &text);
	if (text.len > 0)
		audit_put_text(out, "detail", rt_slice_of(text.p, text.len), TEXT_BYTES);
	accounts_free(before);
	accounts_free(after);
}

/* The policy's own text is not logged, because it binds roles to digest hashes. */
static void put_changed_roles(struct rt_buf *out, const struct change *change)
{
	const struct change_node *node = &change->node;
	struct rt_slice before = { 0 }, after = { 0 };
	*(change->kind == CHANGE_DELETED ? &before : &after) = rt_blob_slice(node->data);
	if (change->kind == CHANGE_DATA && node->past != NULL)
		before = node->past->data;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	policy_describe_change(before, after, "; ", &text);
	if (text.len > 0)
		audit_put_text(out, "detail", rt_buf_view(&text), TEXT_BYTES);
}

/* NULL for a change that makes no line. */
static const char *operation_of(const struct feed_entry *entry, const struct change *change)
{
	/* The configuration's node changes once, when a change of members is complete. */
	if (entry->cause == WIRE_CAUSE_MEMBERSHIP)
		return change->kind == CHANGE_DATA ? "changeMembers" : NULL;
	if (change->kind == CHANGE_ACL && has_raised(entry) &&
		change->node.past == entry->raise.past)
		return NULL;
	if (change_is_node(change) && change->node.is_summarised)
		return NULL;
	if (terminates(change))
		return "terminateSession";
	return change->kind == CHANGE_CREATED            ? "create"
	       : change->kind == CHANGE_DELETED          ? "delete"
	       : change->kind == CHANGE_DATA             ? "setData"
	       : change->kind == CHANGE_ACL              ? "setAcl"
	       : change->kind == CHANGE_SESSION_OPENED   ? "createSession"
	       : change->kind == CHANGE_SESSION_ATTACHED ? "resumeSession"
	       : change->kind == CHANGE_SESSION_CLOSED   ? "closeSession"
							 : NULL;
}

uint32_t audit_entry_lines(const struct feed_batch *batch, const struct feed_entry *entry)
{
	uint32_t lines = has_raised(entry);
	for (uint32_t i = 0; i < entry->change_count; i++)
		lines += operation_of(entry, &batch->changes[entry->first_change + i]) != NULL;
	return lines;
}

static const char *cause_of(const struct feed_entry *entry)
{
	return entry->cause == WIRE_CAUSE_SESSION_CLOSED         ? "session_closed"
	       : entry->cause == WIRE_CAUSE_SESSION_EXPIRED      ? "session_expired"
	       : entry->cause == WIRE_CAUSE_SESSION_DISCONNECTED ? "session_disconnected"
	       : entry->cause == WIRE_CAUSE_SESSION_TERMINATED   ? "session_terminated"
	       : entry->cause == WIRE_CAUSE_LEASE_REVOKED        ? "lease_revoked"
	       : entry->cause == WIRE_CAUSE_LEASE_EXPIRED        ? "lease_expired"
	       : entry->cause == WIRE_CAUSE_TTL                  ? "ttl"
	       : entry->cause == WIRE_CAUSE_CONTAINER            ? "container"
								 : NULL;
}

static const char *type_of(const struct change_node *node)
{
	return node->ttl_ms < 0        ? "container"
	       : node->ttl_ms > 0      ? "ttl"
	       : node->key != NULL     ? "key"
	       : node->stat.owner != 0 ? "ephemeral"
				       : "persistent";
}

/* The path of the newest purge in the list. */
static struct rt_slice purged_path(const struct change_node *list)
{
	struct rt_slice data = rt_blob_slice(list->data);
	struct rt_reader r = rt_reader_of(data.p, data.len);
	struct disk_history_purge purge;
	return disk_history_purge_decode(&r, &purge) == 0 ? purge.path : list->path;
}

static bool can_hold_secrets(struct rt_slice path, struct rt_slice data)
{
	size_t root_len;
	return cipher_is_secret((const char *)data.p, data.len) ||
	       cipher_path_is_layer((const char *)path.p, path.len, &root_len);
}

/* Whether the change sets, replaces or removes an encrypted value. */
static bool changes_secret(const struct change *change)
{
	const struct change_node *node = &change->node;
	struct rt_slice before = { 0 }, after = { 0 };
	if (change->kind == CHANGE_DATA && node->past != NULL)
		before = node->past->data;
	if (change->kind != CHANGE_ACL)
		after = rt_blob_slice(node->data); /* of a deleted node, what it had */
	return (can_hold_secrets(node->path, before) || can_hold_secrets(node->path, after)) &&
	       !cipher_same_secrets(
		       (const char *)before.p, before.len, (const char *)after.p, after.len);
}

/* For a change whose line stands for the keys that follow it too. Returns whether any of those changes a secret. */
static bool put_summary(struct rt_buf *out, const struct change *change)
{
	uint32_t more = change->node.key != NULL ? change->node.key->more_keys : 0;
	if (more == 0)
		return false;
	bool has_secret = false;
	rt_buf_fmt(out, ",\"keys\":%u", more + 1);
	while (more > 0) {
		change++;
		more -= change->node.key != NULL;
		has_secret |= changes_secret(change);
	}
	audit_put_text(out, "last_znode", change->node.path, TEXT_BYTES);
	return has_secret;
}

static void put_change(struct audit_format *f, struct rt_buf *out, const struct feed_entry *entry,
	const struct change *change)
{
	const char *operation = operation_of(entry, change);
	const struct change_node *node = &change->node;
	if (entry->revokes)
		audit_put_session(out, terminates(change) ? change->session.id : entry->session_id);
	if (terminates(change)) {
		audit_put_what(out, "admin", operation, "success");
		audit_put_word(out, "detail",
			entry->cause == WIRE_CAUSE_WATCH_REFUSED ? "watch_refused"
			: entry->revokes                         ? "login_revoked"
			: entry->change_count > 1                ? "now"
								 : NULL);
	} else if (change_is_session(change)) {
		audit_put_what(out, "session", operation, "success");
	} else if (entry->cause == WIRE_CAUSE_MEMBERSHIP) {
		audit_put_what(out, "admin", operation, "success");
		audit_put_text(out, "detail", rt_blob_slice(node->data), TEXT_BYTES);
	} else if (entry->op == WIRE_OP_PANDO_HISTORY_PURGE) {
		audit_put_what(out, "admin", "purgeHistory", "success");
		audit_put_text(out, "znode", purged_path(node), TEXT_BYTES);
	} else if (state_change_is_accounts(change)) {
		audit_put_what(out, "admin", "setAccounts", "success");
		audit_put_text(out, "znode", node->path, TEXT_BYTES);
		put_changed_accounts(out, node);
	} else if (state_change_is_policy(change)) {
		audit_put_what(out, "admin",
			change->kind == CHANGE_DELETED ? "deleteRoles" : "setRoles", "success");
		audit_put_text(out, "znode", node->path, TEXT_BYTES);
		put_changed_roles(out, change);
	} else {
		audit_put_what(out, "write", operation, "success");
		audit_put_text(out, "znode", node->path, TEXT_BYTES);
		if (change->kind == CHANGE_CREATED ||
			(node->past != NULL && node->past->was_container))
			audit_put_word(out, "znode_type", type_of(node));
		if (node->past != NULL &&
			(change->kind == CHANGE_CREATED || change->kind == CHANGE_ACL))
			audit_put_acl(f, out, node->past->new_acl, acl_limit(entry));
		bool has_secret = put_summary(out, change) || changes_secret(change);
		audit_put_word(out, "detail", has_secret ? "secret" : NULL);
	}
	rt_buf_char(out, '\n');
}

static void put_counter(struct rt_buf *out, const char *key, int32_t value)
{
	if (value != 0)
		rt_buf_fmt(out, ",\"%s\":%d", key, value);
}

static void put_raise(struct rt_buf *out, const struct feed_raise *raise)
{
	audit_put_what(out, "write", "raise", "success");
	audit_put_text(out, "znode", raise->path, TEXT_BYTES);
	put_counter(out, "data_version", raise->version);
	put_counter(out, "acl_version", raise->aversion);
	put_counter(out, "sequence", raise->sequence);
	rt_buf_char(out, '\n');
}

void audit_entry_put(struct audit_format *f, struct rt_buf *out, const struct feed_batch *batch,
	const struct feed_entry *entry, uint32_t first, uint32_t end)
{
	ASSERT(first > 0 || end == 1);
	audit_put_time(out, entry->time_ms);
	if (!entry->revokes) /* or each line has its own */
		audit_put_session(out, entry->session_id);
	if (entry->address.len > 0)
		audit_put_text(out, "ip", entry->address, 64);
	audit_put_users(f, out, entry->identities, first == 0 ? TEXT_BYTES : REPEATED_TEXT_BYTES);
	audit_put_word(out, "via", entry->http ? "http" : entry->keys_api);
	audit_put_word(out, "cause", cause_of(entry));
	rt_buf_char(out, '\n');
	uint32_t line = 0;
	for (uint32_t i = 0; line < end && i < entry->change_count; i++) {
		const struct change *change = &batch->changes[entry->first_change + i];
		if (operation_of(entry, change) != NULL && line++ >= first)
			put_change(f, out, entry, change);
	}
	if (line < end)
		put_raise(out, &entry->raise);
}

bool audit_entry_event(const struct feed_entry *entry, struct audit_event *ret)
{
	bool by_role = entry->access.right != 0, dry_run = by_role && !entry->access.refused;
	if (entry->cause == WIRE_CAUSE_NONE || (entry->err == ZK_OK && !dry_run))
		return false;
	bool is_named = entry->err != ZK_OK && entry->failed_op != 0;
	*ret = (struct audit_event){ .kind = AUDIT_WRITE_FAILED,
		.op = is_named ? entry->failed_op : entry->op,
		.path = is_named ? entry->failed_path : (struct rt_slice){ 0 },
		.err = entry->err,
		.session_id = entry->session_id,
		.identities = entry->identities,
		.http = entry->http,
		.keys_api = entry->keys_api };
	if (entry->err == ZK_NO_AUTH || entry->err == ZK_IS_CONTAINER) {
		ret->kind = AUDIT_DENIED;
		bool needs_super = entry->op == WIRE_OP_PANDO_TERMINATE_SESSION ||
				   entry->op == WIRE_OP_PANDO_HISTORY_PURGE;
		ret->reason = needs_super           ? "super_user_only"
			      : by_role && !dry_run ? "role"
						    : "acl";
	} else if (entry->err == ZK_OK) {
		ret->kind = AUDIT_DRY_RUN;
		ret->reason = "role";
		ret->path = entry->access.path;
	}
	return true;
}
