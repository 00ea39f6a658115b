/* Provenance: who asked for an entry and why, and what its changes replaced. It is computed only for a batch that
 * asks for it, and nothing in the state depends on it.
 *
 * The entry of a write through the HTTP API has an empty identity of the scheme "http" first. */
#include "daemon/core/state/state_int.h"

static struct rt_vec hold_acl(const struct op_context *c, uint32_t number)
{
	const struct acl_list *l = c->s->acls.lists[number];
	feed_hold(c->fb, l->bytes);
	return l->entries;
}

void provenance_begin(struct op_context *c)
{
	ASSERT(c->entry == NULL);
	if (c->fb->provenance)
		c->entry = feed_entry(c->fb, c->zxid, c->time_ms);
}

void provenance_end(const struct op_context *c)
{
	ASSERT(c->entry == NULL ||
		(c->entry->zxid == c->zxid && c->entry->first_change <= c->fb->change_count));
	if (c->entry != NULL)
		c->entry->change_count = c->fb->change_count - c->entry->first_change;
}

void provenance_cause(const struct op_context *c, enum wire_cause cause)
{
	if (c->entry != NULL)
		c->entry->cause = (uint8_t)cause;
}

void provenance_session(const struct op_context *c, const struct session *x)
{
	if (c->entry == NULL)
		return;
	c->entry->session_id = x->id;
	c->entry->timeout_ms = x->timeout_ms;
	c->entry->root_acl = hold_acl(c, tree_at(c->s, ROOT)->acl);
}

void provenance_handshake(const struct op_context *c, uint32_t server_id, struct rt_reader rest)
{
	struct disk_entry_client client;
	if (c->entry == NULL)
		return;
	c->entry->cause = WIRE_CAUSE_REQUEST;
	c->entry->op = WIRE_OP_CREATE_SESSION;
	c->entry->member = (int32_t)server_id;
	if (disk_entry_client_decode(&rest, &client) == 0)
		c->entry->address = feed_copy(c->fb, client.address);
}

void provenance_expiry(const struct op_context *c, struct rt_reader *rest)
{
	struct disk_entry_silence silence;
	if (c->entry == NULL)
		return;
	c->entry->cause = WIRE_CAUSE_SESSION_EXPIRED;
	if (disk_entry_silence_decode(rest, &silence) != 0)
		return; /* an older leader's */
	if (silence.disconnected)
		c->entry->cause = WIRE_CAUSE_SESSION_DISCONNECTED;
	c->entry->member = silence.member;
	c->entry->silence_ms = silence.silence_ms;
}

void provenance_request(const struct op_context *c)
{
	struct feed_entry *e = c->entry;
	if (e == NULL)
		return;
	const struct access_caller *who = c->caller;
	e->identities = who->identities;
	e->identities.p = feed_copy(c->fb, rt_slice_of(who->identities.p, who->identities.bytes)).p;
	e->http = who->is_http;
	/* The session of an HTTP request is only its carrier. */
	e->session_id = e->http ? 0 : c->session->id;
	if (e->address.p == NULL && who->address.p != NULL)
		e->address = rt_slice_of(
			e->identities.p + (who->address.p - who->identities.p), who->address.len);
}

void provenance_failure(const struct op_context *c, int32_t op, struct rt_slice path, int32_t err)
{
	if (c->entry == NULL)
		return;
	c->entry->failed_op = op;
	c->entry->failed_path = feed_copy(c->fb, path);
	c->entry->err = err;
}

void provenance_result(const struct op_context *c, int32_t op, const struct result *r)
{
	struct feed_entry *e = c->entry;
	if (e == NULL || op == WIRE_OP_PANDO_DELEGATED) /* the operation inside it has been here */
		return;
	e->cause = op == WIRE_OP_CLOSE_SESSION ? WIRE_CAUSE_SESSION_CLOSED : WIRE_CAUSE_REQUEST;
	if (op == WIRE_OP_PANDO_TERMINATE_SESSION)
		e->cause = WIRE_CAUSE_SESSION_TERMINATED;
	if (op == WIRE_OP_PANDO_KEYS_REVOKE)
		e->cause = WIRE_CAUSE_LEASE_REVOKED;
	if (e->op == 0) /* a multi may have named its only operation */
		e->op = op;
	e->access = r->access;
	if (r->err != ZK_OK) /* a multi that was rolled back is answered with OK */
		e->err = r->err;
}

static struct change_past *past_of(const struct op_context *c, uint32_t handle)
{
	const struct znode *n = tree_at(c->s, handle);
	struct change_past *past = feed_past(c->fb);
	state_stat_of(c->s, n, &past->stat);
	past->block = znode_block(n);
	feed_hold(c->fb, past->block);
	past->data = znode_data(n);
	past->acl = past->new_acl = hold_acl(c, n->acl);
	return past;
}

struct change_past *provenance_past(const struct op_context *c, uint32_t handle)
{
	return c->entry != NULL ? past_of(c, handle) : NULL;
}

struct change_past *provenance_past_acl(const struct op_context *c, uint32_t handle)
{
	return c->entry != NULL || znode_part(tree_at(c->s, handle)) != PART_NONE
		       ? past_of(c, handle)
		       : NULL;
}

struct change_past *provenance_parent(
	const struct op_context *c, uint32_t parent, struct change_past *past)
{
	if (c->entry == NULL)
		return NULL;
	struct base_stat stat;
	state_stat_of(c->s, tree_at(c->s, parent), &stat);
	past = past != NULL ? past : feed_past(c->fb);
	past->parent_pzxid = stat.pzxid;
	past->parent_cversion = stat.cversion;
	past->parent_children = stat.children;
	return past;
}

void provenance_new_acl(const struct op_context *c, struct change_past *past, uint32_t number)
{
	if (past != NULL)
		past->new_acl = hold_acl(c, number);
}
