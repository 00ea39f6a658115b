/* Operations that touch more nodes than their request names, and reads inside a multi.
 *
 * T1  nothing depends on the order of siblings, which differs between members
 * T2  whatever the size of the request does not bound is charged to the entry's budget */
#include "daemon/core/state/state_txn.h"

#include <stdlib.h>

#include "daemon/core/state/state_guard.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

bool txn_charge(const struct op_context *c, uint64_t nodes, uint64_t bytes)
{
	struct txn_budget *budget = c->budget;
	ASSERT(budget->nodes <= WIRE_TXN_NODES_MAX && budget->bytes <= WIRE_TXN_BYTES_MAX); /* T2 */
	bool too_many = nodes > WIRE_TXN_NODES_MAX - budget->nodes;
	if (too_many || bytes > WIRE_TXN_BYTES_MAX - budget->bytes) {
		*c->limit_note = too_many ? COST_TXN_NODES : COST_TXN_BYTES;
		return false;
	}
	budget->nodes += (uint32_t)nodes;
	budget->bytes += (uint32_t)bytes;
	/* The charge stays after a rollback, which restores neither the time nor the batch's memory. */
	c->fb->expanded_bytes += nodes * LIMIT_TXN_NODE_WEIGHT + bytes;
	return true;
}

/* --- checkNotExists */

int txn_check_not_exists(const struct op_context *c, struct write *w)
{
	struct write check = { .op = WIRE_OP_CHECK, .q.check = w->q.check };
	write_run(c, &check);
	if (check.err == ZK_NO_NODE || check.err == ZK_BAD_VERSION)
		return ZK_OK;
	return check.err == ZK_OK ? ZK_NODE_EXISTS : check.err;
}

/* --- removeRecursive */

static int delete_leaf(const struct op_context *c, struct rt_slice path)
{
	struct write w = { .op = WIRE_OP_DELETE, .q.delete = { path, -1 } };
	write_run(c, &w);
	return w.err;
}

struct subtree_node {
	const struct znode *node;
	bool has_children;
};

static int newest_first(const void *a, const void *b)
{
	const struct subtree_node *x = a, *y = b;
	return (x->node->id < y->node->id) - (x->node->id > y->node->id);
}

/* The `count` nodes of a subtree, for rt_free. A child is newer than its parent, so it comes first. */
static struct subtree_node *subtree_list(
	const struct state *s, const struct znode *root, uint32_t count)
{
	struct subtree_node *all = rt_alloc(count * sizeof *all);
	uint32_t found = 0;
	all[found++] = (struct subtree_node){ .node = root };
	for (uint32_t i = 0; i < found; i++)
		for (const struct znode *child = state_first_child(s, all[i].node); child != NULL;
			child = state_next_sibling(s, child)) {
			ASSERT(found < count);
			all[i].has_children = true;
			all[found++] = (struct subtree_node){ .node = child };
		}
	ASSERT(found == count);
	qsort(all, count, sizeof *all, newest_first); /* T1 */
	ASSERT(all[count - 1].node == root);
	return all;
}

static int delete_listed(
	const struct op_context *c, const struct subtree_node *one, struct rt_buf *scratch)
{
	size_t len = tree_path_len(c->s, one->node);
	if (!txn_charge(c, 0, len))
		return ZK_NOT_EMPTY;
	rt_buf_clear(scratch);
	tree_path(c->s, one->node, rt_buf_grow(scratch, len), len);
	struct rt_slice path = rt_slice_of(scratch->p, len);
	/* A client that deletes node by node has to list the children first. */
	const struct znode *listed;
	int err = one->has_children ? txn_find_readable(c, path, &listed) : ZK_OK;
	return err != ZK_OK ? err : delete_leaf(c, path);
}

int txn_remove_recursive(const struct op_context *c, struct write *w)
{
	const struct wire_remove_recursive_request *q = &w->q.remove;
	const struct znode *root = w->guard.is_set ? state_find(c->s, q->path) : NULL;
	bool is_spared = root != NULL && guard_spares(c, w, root);
	/* Only a client that may delete and list the root gets to learn how large the subtree is. */
	int err = delete_leaf(c, q->path);
	if (err == ZK_OK && (q->limit == 0 || is_spared))
		return is_spared ? ZK_NEW_OWNER : ZK_NOT_EMPTY;
	if (err != ZK_NOT_EMPTY)
		return err;
	err = txn_find_readable(c, q->path, &root);
	if (err != ZK_OK)
		return err;
	uint32_t count = state_descendants(root) + 1;
	if (count > q->limit || !txn_charge(c, count, 0))
		return ZK_NOT_EMPTY;

	struct subtree_node *all = subtree_list(c->s, root, count);
	AUTO(rt_buf_done) struct rt_buf scratch = { .max = SIZE_MAX };
	for (uint32_t i = 0; i < count && err == ZK_OK; i++) {
		is_spared = guard_spares(c, w, all[i].node);
		err = delete_listed(c, &all[i], &scratch) ?: is_spared ? ZK_NEW_OWNER : ZK_OK;
	}
	rt_free(all);
	ASSERT(err != ZK_OK || state_find(c->s, q->path) == NULL);
	/* Whichever limit it was, the remedy is to delete node by node. */
	return *c->limit_note != COST_WITHIN_LIMITS ? ZK_NOT_EMPTY : err;
}

/* --- createParents */

/* Creates what is missing of `path`, from the top. */
static int create_ancestors(const struct op_context *c, const struct wire_create_parents_request *q,
	struct rt_slice path)
{
	if (!state_path_valid(path))
		return ZK_BAD_ARGUMENTS;
	const struct znode *nearest = state_find_nearest(c->s, path);
	ASSERT(nearest != NULL); /* the root, at least */
	uint32_t end = nearest->parent != 0 ? (uint32_t)tree_path_len(c->s, nearest) : 0;
	while (end < path.len) {
		const uint8_t *slash = memchr(path.p + end + 1, '/', path.len - end - 1);
		end = slash != NULL ? (uint32_t)(slash - path.p) : path.len;
		if (end <= q->base_bytes)
			return ZK_NO_NODE;
		if (!txn_charge(c, 1, (uint64_t)end + q->parent_data.len + q->parent_acl.bytes))
			return ZK_OVER_LIMIT;
		struct write w = { .op = WIRE_OP_CREATE2,
			.q.create = { rt_slice_of(path.p, end), q->parent_data, q->parent_acl,
				q->parent_flags } };
		write_run(c, &w);
		if (w.err != ZK_OK)
			return w.err;
	}
	return ZK_OK;
}

/* As in a put, a key's directories take the ACL of the node above them, and so does a key that is given none. */
static void inherit_acls(const struct op_context *c, struct wire_create_parents_request *q)
{
	if (!state_path_valid(q->node.path))
		return;
	q->parent_acl = state_node_acl(c->s, state_find_nearest(c->s, q->node.path));
	if (q->node.acl.count == 0)
		q->node.acl = q->parent_acl;
}

int txn_create_parents(const struct op_context *c, struct write *w)
{
	struct wire_create_parents_request request = w->q.parents, *q = &request;
	if (c->key_attributes != NULL)
		inherit_acls(c, q);
	const struct wire_create_ttl_request *node = &q->node;
	if (q->parent_flags != WIRE_CREATE_MODE_PERSISTENT &&
		q->parent_flags != WIRE_CREATE_MODE_CONTAINER)
		return ZK_BAD_ARGUMENTS;
	struct write create = { .op = node->ttl_ms != 0 ? WIRE_OP_CREATE_TTL : WIRE_OP_CREATE2,
		.q.create = { node->path, node->data, node->acl, node->flags },
		.ttl_ms = node->ttl_ms };
	write_run(c, &create);
	if (create.err == ZK_NO_NODE) {
		int64_t slash = path_last_slash(node->path);
		ASSERT(slash > 0); /* the root is never missing */
		/* As in a put, a role that covers the key need not cover its directories. */
		struct op_context above = *c;
		struct access of_key =
			op_metered(c, access_begin(c->caller, WIRE_PERM_CREATE, node->path));
		if (c->level >= DISK_ANY_ROLE_LEVEL && c->key_attributes != NULL &&
			part_holds_keys(znode_part(state_find_nearest(c->s, node->path))))
			above.covering = &of_key;
		int err = create_ancestors(&above, q, rt_slice_of(node->path.p, (size_t)slash));
		if (err != ZK_OK)
			return err;
		write_run(c, &create);
	}
	w->path = create.path;
	w->stat = create.stat;
	return create.err;
}

/* --- reads */

int txn_bytes_order(struct rt_slice a, struct rt_slice b)
{
	uint32_t common = a.len < b.len ? a.len : b.len;
	int order = common != 0 ? memcmp(a.p, b.p, common) : 0;
	return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static int by_bytes(const void *a, const void *b)
{
	return txn_bytes_order(*(const struct rt_slice *)a, *(const struct rt_slice *)b);
}

/* Space in the batch for w->answer. */
static struct rt_writer answer_begin(const struct op_context *c, struct write *w, size_t bytes)
{
	struct rt_writer out = rt_writer_of(feed_alloc(c->fb, bytes), bytes);
	w->answer = rt_slice_of(out.p, bytes);
	return out;
}

static int read_children(const struct op_context *c, const struct znode *n,
	const struct wire_stat *stat, struct write *w)
{
	uint32_t count = (uint32_t)stat->num_children, at = 0;
	bool with_stat = w->op == WIRE_OP_GET_CHILDREN2;
	if (!txn_charge(c, count, 0))
		return ZK_OVER_LIMIT;
	struct rt_slice *names = rt_alloc((count + (size_t)1) * sizeof *names);
	size_t bytes = 4 + (with_stat ? WIRE_STAT_BYTES : 0);
	for (const struct znode *child = state_first_child(c->s, n); child != NULL;
		child = state_next_sibling(c->s, child)) {
		ASSERT(at < count);
		names[at] = znode_name(child);
		bytes += rt_slice_size(names[at++]);
	}
	ASSERT(at == count);
	bool fits = txn_charge(c, 0, bytes);
	if (fits) {
		/* T1: the answer of a numbered write becomes part of the replicated state. */
		qsort(names, count, sizeof *names, by_bytes);
		struct rt_writer out = answer_begin(c, w, bytes);
		rt_put_i32(&out, stat->num_children);
		for (uint32_t i = 0; i < count; i++)
			rt_put_slice(&out, names[i]);
		if (with_stat)
			wire_stat_encode(&out, stat);
	}
	rt_free(names);
	return fits ? ZK_OK : ZK_OVER_LIMIT;
}

int txn_read(const struct op_context *c, struct write *w)
{
	const struct znode *n = NULL;
	int err = txn_find_readable(c, w->q.read.path, &n);
	if (err != ZK_OK)
		return err;
	ASSERT(n != NULL);
	struct wire_stat stat = state_marked_stat(c->s, n);
	if (op_def(w->op)->cost == OP_COST_CHILDREN)
		return read_children(c, n, &stat, w);
	bool with_data = w->op == WIRE_OP_GET_DATA;
	size_t bytes = (with_data ? rt_slice_size(znode_data(n)) : 0) + WIRE_STAT_BYTES;
	if (!txn_charge(c, 0, bytes))
		return ZK_OVER_LIMIT;
	struct rt_writer out = answer_begin(c, w, bytes);
	if (with_data)
		rt_put_slice(&out, znode_data(n));
	wire_stat_encode(&out, &stat);
	ASSERT(!out.full && out.p == out.end);
	return ZK_OK;
}

void txn_forget_failure(const struct op_context *c)
{
	provenance_failure(c, 0, (struct rt_slice){ 0 }, ZK_OK);
}

bool txn_failed(const struct write *w)
{
	return w->err != ZK_OK && !(w->err == ZK_NO_NODE && op_def(w->op)->apply == OP_APPLY_READ);
}
