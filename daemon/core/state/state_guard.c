#include "daemon/core/state/state_guard.h"

#include "daemon/core/state/state_txn.h"

/* Not CIPHER_PREFIX: a stored entry must always be applied by the same rule. */
#define SECRET_START "{cipher}pando:"

static bool is_secret(struct rt_slice data)
{
	return data.len >= strlen(SECRET_START) &&
	       memcmp(data.p, SECRET_START, strlen(SECRET_START)) == 0;
}

/* Only asks, so it leaves no trace of a refusal. */
static bool may_read(const struct op_context *c, struct rt_slice path)
{
	const struct feed_access note = *c->access_note;
	const struct znode *n;
	int err = txn_find_readable(c, path, &n);
	*c->access_note = note;
	txn_forget_failure(c);
	return err == ZK_OK;
}

/* The guards that concern this node. A refusal would tell about it, so there are none for who may not read it. */
static unsigned guards_of(const struct op_context *c, const struct write *w, const struct znode *n)
{
	unsigned concern = (is_secret(znode_data(n)) ? WIRE_GUARD_SECRET : 0u) |
			   (ttl_of(n) == TTL_CONTAINER ? WIRE_GUARD_CONTAINER : 0u);
	concern &= w->guard.bits;
	return concern != 0 && may_read(c, w->q.path) ? concern : 0;
}

static int persist(const struct op_context *c, const struct wire_amend_request *amend)
{
	struct write check = { .op = WIRE_OP_PANDO_AMEND, .q.amend = *amend };
	write_run(c, &check);
	return check.err == ZK_NO_AUTH ? ZK_IS_CONTAINER : check.err;
}

void guard_run_set(const struct op_context *outer, struct write *w)
{
	ASSERT(outer->undo && outer->level >= DISK_GUARD_LEVEL);
	struct op_context c = *outer;
	const struct znode *n = state_find(c.s, w->q.path);
	unsigned guards = n != NULL ? guards_of(&c, w, n) : 0;
	bool has_changed = n != NULL && w->guard.zxid >= 0 &&
			   znode_written(n).mzxid != w->guard.zxid;
	struct wire_amend_request amend =
		c.amend != NULL ? *c.amend : (struct wire_amend_request){ .path = w->q.path };
	if (guards & WIRE_GUARD_CONTAINER) {
		amend.persists = true;
		c.amend = &amend;
	}
	write_run(&c, w);
	if (w->err != ZK_OK)
		return;
	if (has_changed)
		w->err = ZK_BAD_VERSION;
	else if (guards & WIRE_GUARD_SECRET)
		w->err = ZK_IS_SECRET;
	else if (guards & WIRE_GUARD_CONTAINER)
		w->err = persist(&c, &amend);
	if (w->err != ZK_OK)
		provenance_failure(&c, w->op, w->q.path, w->err);
}

/* A key can change its owner, and an ephemeral node cannot. What this very multi has written is its caller's own. */
bool guard_spares(const struct op_context *c, const struct write *w, const struct znode *n)
{
	if (!w->guard.is_set || znode_owner(n) == 0)
		return false;
	int64_t since = znode_part(n) != PART_NONE ? znode_written(n).mzxid : n->czxid;
	return since > w->guard.zxid && since != c->zxid;
}
