#include "daemon/core/state/state_amend.h"

#include "daemon/core/state/state_txn.h"

/* 0 leaves a version alone, even one that has wrapped. */
static int32_t at_least(int32_t version, int32_t least)
{
	return least > 0 && least > version ? least : version;
}

struct rt_blob *amend_block(const struct op_context *c, struct rt_slice name, struct rt_slice data,
	struct written written)
{
	ASSERT(c->undo && c->level >= DISK_AMEND_LEVEL);
	written.version = at_least(written.version, c->amend->version);
	written.aversion = at_least(written.aversion, c->amend->aversion);
	return block_new(name, data, &written);
}

bool amend_type(const struct op_context *c, uint32_t handle)
{
	if (!c->amend->persists || ttl_of(tree_at(c->s, handle)) != TTL_CONTAINER)
		return false;
	struct kids *k = tree_kids(c->s, handle);
	ttl_free(c->s, k->ttl);
	k->ttl = NULL;
	return true;
}

int op_amend(const struct op_context *c, struct write *w)
{
	const struct znode *n = state_find(c->s, w->q.path);
	if (n == NULL || path_is_within(w->q.path, rt_slice_str("/zookeeper")))
		return ZK_BAD_ARGUMENTS;
	if (znode_part(n) != PART_NONE)
		return cost_refuse(c, COST_KEY_COUNTERS);
	/* A node's creator may choose its versions and type. Anybody else needs the rights for a raise. */
	struct write check = { .op = WIRE_OP_PANDO_RAISE, .q.raise = { .path = w->q.path } };
	if (n->czxid != c->zxid)
		write_run(c, &check);
	return check.err;
}
