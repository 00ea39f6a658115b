/* Purges of the history, as replicated state.
 *
 * They are the data of the node PURGES_PATH, so they are hashed, stored and copied with the tree. Each member's
 * recorder carries out those that it has not seen. As with the policy, an ACL that no client can give tells that node
 * from one that somebody created under the same name (state_access.c). */
#include "daemon/core/state/state_int.h"

#include "schema/runtime/rt_auto.h"

static const struct znode *purges_node(const struct state *s)
{
	const struct znode *n = state_find(s, rt_slice_str(PURGES_PATH));
	return n != NULL && access_is_marked(s, n) ? n : NULL;
}

struct rt_slice state_purges(const struct state *s)
{
	const struct znode *n = purges_node(s);
	return n != NULL ? znode_data(n) : (struct rt_slice){ 0 };
}

bool purges_forbid(const struct op_context *c, const struct write *w)
{
	return path_is_within(w->q.path, rt_slice_str(PURGES_PATH)) &&
	       op_def(w->op)->right != OP_RIGHT_READ &&
	       (purges_node(c->s) != NULL || (c->level >= DISK_PURGE_LEVEL && op_creates(w->op)));
}

static void append(struct rt_buf *out, const struct disk_history_purge *purge)
{
	RT_APPEND(out, disk_history_purge, purge);
}

/* The new purge, and then the earlier ones that it does not cover. The last place of a full list goes to a purge of
 * everything, so that a member which has missed so many erases too much rather than too little. */
static void encode_list(struct rt_buf *out, struct disk_history_purge added, struct rt_slice old)
{
	append(out, &added);
	struct rt_reader r = rt_reader_of(old.p, old.len);
	struct disk_history_purge purge;
	for (uint32_t count = 1; count < DISK_PURGES && rt_left(&r) > 0 &&
				 disk_history_purge_decode(&r, &purge) == 0;) {
		if (path_is_within(purge.path, added.path))
			continue;
		if (++count == DISK_PURGES && rt_left(&r) > 0)
			purge.path = rt_slice_str("/");
		append(out, &purge);
	}
}

static int store_list(const struct op_context *c, struct rt_slice list, struct base_stat *ret_stat)
{
	struct op_context marking = *c;
	marking.marks_policy = true;
	struct rt_slice path = rt_slice_str(PURGES_PATH);
	struct write create = { .op = WIRE_OP_CREATE2, .q.create = { .path = path, .data = list } };
	struct write set = { .op = WIRE_OP_SET_DATA, .q.set = { path, list, -1 } };
	struct access access = op_access(c, WIRE_PERM_WRITE, path);
	create.access = set.access = &access;
	bool exists = purges_node(c->s) != NULL;
	int err = exists ? op_set(c, &set) : op_create(&marking, &create);
	ASSERT(err != ZK_OK || rt_slice_eq(state_purges(c->s), list));
	if (err == ZK_OK)
		*ret_stat = exists ? set.stat : create.stat;
	return err;
}

int op_purge_history(const struct op_context *c, struct write *w)
{
	ASSERT(!c->undo); /* a purge cannot be rolled back */
	struct rt_slice path = w->q.purge.path;
	if (!c->caller->is_super)
		return ZK_NO_AUTH;
	if (path.len == 0 || path.len > DISK_PURGE_PATH_BYTES || !state_path_valid(path))
		return ZK_BAD_ARGUMENTS;
	struct rt_slice old = state_purges(c->s);
	AUTO(rt_buf_done) struct rt_buf list = { .max = SIZE_MAX };
	encode_list(&list, (struct disk_history_purge){ c->zxid, c->time_ms, path },
		old.p != NULL ? old : rt_slice_str(""));
	return store_list(c, rt_slice_of(list.p, list.len), &w->stat);
}
