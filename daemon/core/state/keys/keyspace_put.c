/* Puts of KEYS_WRITE. They become creates and sets of znodes, through write_run.
 *
 * Directories are the server's own doing: roles check only the key, since a role on /etcd/a/b has to be able to put
 * the first key there. Their ACL is that of the nearest existing one, which is thereby checked for all. */
#include "daemon/core/state/keys/keyspace_int.h"

/* A put as it is worked out. */
struct putting {
	struct keys_call *call;
	const struct keys_put *request;
	struct rt_slice path;
	uint32_t handle;    /* of the key; 0 if it is new */
	uint32_t directory; /* the nearest existing one */
	bool has_parent;    /* `directory` is the key's own parent */
	struct keys_pair old;
	struct key_put put;
	struct rt_slice value;
};

static void locate(struct putting *p)
{
	struct state *s = p->call->context.s;
	struct rt_buf *path = &s->keyspaces->path;
	rt_buf_clear(path);
	key_path(root_of(p->call->keyspace), p->request->key, path);
	p->path = rt_buf_view(path);
	p->handle = tree_find(s, p->path);
	if (p->handle != 0) {
		p->directory = tree_at(s, p->handle)->parent;
		p->old = keyspace_pair(znode_block(tree_at(s, p->handle)));
	} else {
		p->directory = tree_find(s, path_parent(p->path));
	}
	p->has_parent = p->directory != 0;
	if (!p->has_parent) {
		const struct znode *nearest = state_find_nearest(s, p->path);
		p->directory = tree_find(s, rt_slice_of(p->path.p, tree_path_len(s, nearest)));
	}
}

/* etcd's Put looks for the lease first, and its Txn for the key. */
static int plan_etcd(struct putting *p, bool is_alone)
{
	const struct keys_put *q = p->request;
	const struct keyspace *ks = p->call->keyspace;
	int64_t lease = q->flags & KEYS_PUT_FLAG_SAME_LEASE ? p->old.lease : q->lease;
	p->put.lease = lease_find(ks, lease);
	bool lacks_lease = lease != 0 && p->put.lease == NULL;
	bool lacks_key = p->handle == 0 &&
			 (q->flags & (KEYS_PUT_FLAG_KEEP_VALUE | KEYS_PUT_FLAG_SAME_LEASE));
	if (lacks_lease && (is_alone || !lacks_key))
		return KEYS_STATUS_LEASE_NOT_FOUND;
	if (lacks_key)
		return KEYS_STATUS_KEY_NOT_FOUND;
	if (q->flags & KEYS_PUT_FLAG_KEEP_VALUE)
		p->value = p->old.value;
	return ZK_OK;
}

/* Returns enum keys_failure. */
static uint8_t plan_consul(struct putting *p)
{
	const struct keys_put *q = p->request;
	const struct keyspace *ks = p->call->keyspace;
	if (q->flags & KEYS_PUT_FLAG_RELEASE) {
		p->put.lock_index = p->old.lock_index;
		return q->lease != 0 && p->old.lease == q->lease ? KEYS_FAILURE_NONE
								 : KEYS_FAILURE_NOT_HELD;
	}
	if (!(q->flags & KEYS_PUT_FLAG_ACQUIRE)) {
		p->put.lease = lease_find(ks, p->old.lease);
		return KEYS_FAILURE_NONE;
	}
	p->put.lease = lease_find(ks, q->lease);
	p->put.lock_index = p->old.lock_index + (p->old.lease == 0);
	return lock_is_delayed(&p->call->context, ks, p->path) ? KEYS_FAILURE_DELAYED
	       : p->put.lease == NULL                          ? KEYS_FAILURE_NO_LEASE
	       : p->old.lease != 0 && p->old.lease != q->lease ? KEYS_FAILURE_HELD
							       : KEYS_FAILURE_NONE;
}

static int64_t lease_of(const struct key_put *put)
{
	return put->lease != NULL ? put->lease->id : 0;
}

static bool changes_nothing(const struct putting *p)
{
	return p->handle != 0 && lease_of(&p->put) == p->old.lease &&
	       p->put.user_flags == p->old.user_flags && p->put.lock_index == p->old.lock_index &&
	       rt_slice_eq(p->value, p->old.value);
}

/* Creates one directory: its keys begin with the first prefix_bytes of this one; 0 for that of unslashed keys. */
static int add_directory(struct putting *p, struct rt_slice path, uint32_t prefix_bytes)
{
	const struct op_context *c = &p->call->context;
	int outcome = call_charge(p->call, 1, path.len);
	if (outcome == ZK_OK)
		outcome = quota_judge_create(c, p->directory, path, 0);
	if (outcome != ZK_OK)
		return outcome;
	const struct znode *parent = tree_at(c->s, p->directory);
	struct rt_slice name = path_name(path), empty = rt_slice_str("");
	struct key_fields fields = { .key = { p->put.key.p, prefix_bytes }, .is_directory = true };
	acl_ref(&c->s->acls, parent->acl);
	p->directory = op_add_node(
		c, &(struct new_node){ .parent = p->directory,
			   .path = path,
			   .block = prefix_bytes > 0 ? key_block_new(name, empty, NULL, &fields)
						     : block_new(name, empty, NULL),
			   .acl = parent->acl });
	return ZK_OK;
}

/* The length of the key up to and including the first slash after its first `bytes` bytes. */
static uint32_t next_prefix(struct rt_slice key, uint32_t bytes)
{
	const uint8_t *slash = memchr(key.p + bytes, '/', key.len - bytes);
	ASSERT(slash != NULL);
	return (uint32_t)(slash - key.p) + 1;
}

static int add_directories(struct putting *p)
{
	const struct op_context *c = &p->call->context;
	const struct znode *nearest = tree_at(c->s, p->directory);
	struct rt_slice key = p->put.key, all = feed_copy(c->fb, path_parent(p->path));
	bool is_top = znode_part(nearest) == PART_ROOT && root_of(p->call->keyspace).is_slashed;
	bool needs_unslashed = is_top && key.p[0] != '/';
	uint32_t prefix_bytes = znode_part(nearest) == PART_DIRECTORY
					? keyspace_key(znode_block(nearest)).len
					: is_top && !needs_unslashed;
	int outcome = ZK_OK;
	for (uint32_t end = (uint32_t)tree_path_len(c->s, nearest);
		outcome == ZK_OK && end < all.len;) {
		const uint8_t *slash = memchr(all.p + end + 1, '/', all.len - end - 1);
		end = slash != NULL ? (uint32_t)(slash - all.p) : all.len;
		prefix_bytes = needs_unslashed ? 0 : next_prefix(key, prefix_bytes);
		needs_unslashed = false;
		outcome = add_directory(p, rt_slice_of(all.p, end), prefix_bytes);
	}
	return outcome;
}

static int write_key(struct putting *p)
{
	struct op_context c = p->call->context;
	const struct lease *lease = p->put.lease;
	bool attaches = lease != NULL && lease->id != p->old.lease;
	const struct znode *key = p->handle != 0 ? tree_at(c.s, p->handle) : NULL;
	int outcome = attaches ? lease_permit_attach(&c, lease, p->path, key) : ZK_OK;
	if (outcome == ZK_OK && !p->has_parent)
		outcome = add_directories(p);
	if (outcome == ZK_OK && attaches &&
		!lease_has_capacity(lease, p->directory, path_name(p->path).len))
		outcome = KEYS_STATUS_LEASE_FULL;
	if (outcome == ZK_OK &&
		!lease_takes_value(&c, lease, key != NULL ? znode_block(key) : NULL, p->value.len))
		outcome = KEYS_STATUS_LEASE_FULL;
	if (outcome == ZK_OK)
		outcome = call_charge(p->call, 0, p->path.len);
	/* A value that is kept is copied, which the request's size does not show. */
	if (outcome == ZK_OK && (p->request->flags & KEYS_PUT_FLAG_KEEP_VALUE))
		outcome = call_charge_answer(p->call, p->value.len);
	if (outcome != ZK_OK)
		return outcome;
	c.key_put = &p->put;
	c.key_handle = p->handle;
	c.inherited_acl = tree_at(c.s, p->directory)->acl;
	struct write w;
	if (p->handle != 0)
		w = (struct write){ .op = WIRE_OP_SET_DATA, .q.set = { p->path, p->value, -1 } };
	else
		w = (struct write){ .op = WIRE_OP_CREATE,
			.q.create = { .path = p->path, .data = p->value } };
	write_run(&c, &w);
	return w.err;
}

/* Appends a vector of that pair, or of none. */
static int answer_pair(struct keys_call *call, const struct keys_pair *pair)
{
	int outcome = pair != NULL ? call_charge_answer(call, keys_pair_size(pair)) : ZK_OK;
	rt_store32(rt_buf_grow(call->answer, sizeof(int32_t)), pair != NULL);
	if (outcome == ZK_OK && pair != NULL)
		RT_APPEND(call->answer, keys_pair, pair);
	return outcome;
}

static void answer_number(struct keys_call *call, int64_t number)
{
	rt_store64(rt_buf_grow(call->answer, sizeof number), (uint64_t)number);
}

/* The old block is still there, for the rollback. */
static int answer_put(const struct putting *p, bool is_consul)
{
	struct keys_call *call = p->call;
	bool has_previous = p->handle != 0 && (p->request->flags & KEYS_PUT_FLAG_PREVIOUS);
	answer_number(call, revision_of(call->keyspace));
	int outcome = answer_pair(call, has_previous ? &p->old : NULL);
	if (outcome != ZK_OK || !is_consul)
		return outcome != ZK_OK ? outcome : answer_pair(call, NULL);
	struct keys_pair current = keyspace_pair(znode_block(state_find(call->context.s, p->path)));
	current.value.len = 0;
	return answer_pair(call, &current);
}

int run_put(struct keys_call *call, const struct keys_put *q, bool is_alone, uint8_t *ret_failure)
{
	const struct op_context *c = &call->context;
	bool is_consul = call->space.dialect == KEYS_DIALECT_CONSUL;
	struct putting p = { .call = call,
		.request = q,
		.put = { .key = q->key, .user_flags = q->user_flags },
		.value = q->value.p != NULL ? q->value : rt_slice_str("") };
	locate(&p);
	/* Access is checked before anything that could reveal something about the key. */
	int outcome = p.handle != 0
			      ? call_permit(c, WIRE_OP_SET_DATA, p.path, tree_at(c->s, p.handle))
			      : call_permit(c, WIRE_OP_CREATE, p.path, tree_at(c->s, p.directory));
	if (outcome == ZK_OK && (q->flags & KEYS_PUT_FLAG_PREVIOUS))
		outcome = call_may_read(call, (struct keys_span){ .key = q->key }, false);
	if (outcome == ZK_OK && !is_consul)
		outcome = plan_etcd(&p, is_alone);
	if (outcome == ZK_OK && is_consul)
		*ret_failure = plan_consul(&p);
	if (outcome != ZK_OK || *ret_failure != KEYS_FAILURE_NONE)
		return outcome;
	if (!call->terms.may_grow && p.value.len > p.old.value.len)
		return ZK_SYSTEM_ERROR;
	if (!is_consul || !changes_nothing(&p))
		outcome = write_key(&p);
	return outcome != ZK_OK ? outcome : answer_put(&p, is_consul);
}
