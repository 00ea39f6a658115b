/* What a create, setData, delete, setACL or raise may do in a keyspace. The puts of KEYS_WRITE come here too, with
 * op_context.key_put; any other write keeps a key's lease and flags, unless a KEYS_ATTRIBUTES follows it.
 *
 * Apply refuses KEYS_ATTRIBUTES outside a keyspace, so a shard can let the values that it follows exceed
 * jute.maxbuffer without looking at the tree. */
#include "daemon/core/state/keys/keyspace_int.h"

enum cost_limit key_limit(struct rt_slice key)
{
	if (key.len > KEYS_KEY_BYTES)
		return COST_KEY_BYTES;
	uint32_t slashes = 0;
	for (uint32_t i = 0; key.len > KEYS_KEY_DEPTH && i < key.len; i++)
		slashes += key.p[i] == '/';
	return slashes > KEYS_KEY_DEPTH ? COST_KEY_DEPTH : COST_WITHIN_LIMITS;
}

struct rt_blob *key_put_block(const struct op_context *c, const struct keyspace *ks,
	const struct key_put *put, const struct rt_blob *before, struct rt_slice name,
	struct rt_slice data, const struct written *written)
{
	int64_t revision = revision_at(ks, c->zxid);
	return key_block_new(name, data, written,
		&(struct key_fields){ .key = put->key,
			.create_revision = before != NULL ? key_block_fields(before).create_revision
							  : revision,
			.mod_revision = revision,
			.lease = put->lease != NULL ? put->lease->id : 0,
			.owner = put->lease != NULL ? put->lease->owner : 0,
			.user_flags = put->user_flags,
			.lock_index = put->lock_index });
}

/* Changes *put as a KEYS_ATTRIBUTES after this write asks. In Consul's dialect, attaching a key is an acquisition. */
static int take_attributes(const struct op_context *c, const struct keyspace *ks,
	uint32_t directory, struct key_put *put)
{
	const struct keys_attributes_request *q = c->key_attributes;
	bool is_consul = ks->stored.dialect == KEYS_DIALECT_CONSUL;
	if (q == NULL || q->owner == (int64_t)WIRE_OWNER_KEPT)
		return ZK_OK;
	if (q->user_flags != 0 && !is_consul)
		return cost_refuse(c, COST_KEY_ATTRIBUTES);
	put->user_flags = q->user_flags;
	struct lease *lease = lease_find_owner(ks, q->owner);
	if (q->owner != 0 && lease == NULL)
		return cost_refuse(c, COST_KEY_NO_LEASE);
	if (lease != NULL && lease != put->lease) {
		int err = lease_permit_attach(c, lease, q->path, state_find(c->s, q->path));
		if (err != ZK_OK)
			return err;
		if (is_consul && (put->lease != NULL || lock_is_delayed(c, ks, q->path)))
			return cost_refuse(c, COST_KEY_NO_LEASE);
		if (!lease_has_capacity(lease, directory, path_name(q->path).len))
			return cost_refuse(c, COST_KEY_LEASE_FULL);
		put->lock_index += is_consul;
	}
	put->lease = lease;
	return ZK_OK;
}

/* Why the path cannot be created in the keyspace, if it cannot. The key is valid until the next call. */
static enum cost_limit parse(const struct op_context *c, const struct keyspace *ks,
	struct rt_slice path, struct rt_slice *ret_key)
{
	struct rt_buf *key = &c->s->keyspaces->key;
	/* Bounds the buffer: no name takes more than three bytes for each of the key's. */
	if (path.len > KEYS_ROOT_BYTES + 4 * KEYS_KEY_BYTES)
		return COST_KEY_BYTES;
	rt_buf_clear(key);
	if (key_of_path(root_of(ks), path, key) == KEY_PATH_INVALID)
		return COST_KEY_NAME;
	*ret_key = rt_buf_view(key);
	return key_limit(*ret_key);
}

int keyspace_create_block(const struct op_context *c, uint32_t parent, struct rt_slice path,
	struct rt_slice data, bool is_plain, struct rt_blob **ret)
{
	const struct znode *p = tree_at(c->s, parent);
	struct rt_slice name = path_name(path);
	if (!part_holds_keys(znode_part(p)))
		return cost_refuse(c, znode_is_key(p) ? COST_KEY_CHILD : COST_KEY_RESERVED);
	if (!is_plain)
		return cost_refuse(c, COST_KEY_MODE);
	const struct keyspace *ks = keyspace_of(c->s, p);
	struct key_put put = c->key_put != NULL ? *c->key_put : (struct key_put){ 0 };
	enum cost_limit limit = c->key_put != NULL ? COST_WITHIN_LIMITS
						   : parse(c, ks, path, &put.key);
	if (limit != COST_WITHIN_LIMITS)
		return cost_refuse(c, limit);
	enum znode_part part = keyspace_part_of(c->s, p, name);
	if (part == PART_KEY) {
		int err = take_attributes(c, ks, parent, &put);
		if (err == ZK_OK && !lease_takes_value(c, put.lease, NULL, data.len))
			err = cost_refuse(c, COST_KEY_LEASE_FULL);
		if (err == ZK_OK)
			*ret = key_put_block(c, ks, &put, NULL, name, data, NULL);
		return err;
	}
	if (data.len > 0)
		return cost_refuse(c, COST_KEY_DIRECTORY_DATA);
	struct key_fields directory = { .key = put.key, .is_directory = true };
	*ret = part == PART_DIRECTORY ? key_block_new(name, data, NULL, &directory)
				      : block_new(name, data, NULL);
	return ZK_OK;
}

int keyspace_set_block(const struct op_context *c, uint32_t handle, struct rt_slice data,
	const struct written *written, struct rt_blob **ret)
{
	const struct znode *n = tree_at(c->s, handle);
	if (!znode_is_key(n))
		return cost_refuse(c, part_holds_keys(znode_part(n)) ? COST_KEY_DIRECTORY_DATA
								     : COST_KEY_RESERVED);
	const struct keyspace *ks = keyspace_of(c->s, n);
	struct key_put put;
	if (c->key_put != NULL) {
		put = *c->key_put;
	} else {
		struct key_fields f = key_block_fields(znode_block(n));
		put = (struct key_put){ f.key, lease_find(ks, f.lease), f.user_flags,
			f.lock_index };
	}
	int err = take_attributes(c, ks, n->parent, &put);
	if (err == ZK_OK && !lease_takes_value(c, put.lease, znode_block(n), data.len))
		err = cost_refuse(c, COST_KEY_LEASE_FULL);
	if (err == ZK_OK)
		*ret = key_put_block(c, ks, &put, znode_block(n), znode_name(n), data, written);
	return err;
}

struct rt_blob *keyspace_copy_block(const struct znode *n, const struct written *written)
{
	if (!znode_is_key(n) && znode_part(n) != PART_DIRECTORY)
		return block_new(znode_name(n), znode_data(n), written);
	struct key_fields f = key_block_fields(znode_block(n));
	return key_block_new(znode_name(n), znode_data(n), written, &f);
}

int keyspace_judge_op(const struct op_context *c, const struct znode *n, int32_t op)
{
	enum znode_part part = znode_part(n);
	if (part == PART_NONE)
		return ZK_OK;
	if (op == WIRE_OP_PANDO_RAISE)
		return cost_refuse(c, COST_KEY_COUNTERS);
	bool is_allowed = op == WIRE_OP_SET_ACL ? part != PART_LIST && part != PART_LISTING
						: part == PART_KEY || part == PART_DIRECTORY ||
							  part == PART_UNSLASHED;
	return is_allowed ? ZK_OK : cost_refuse(c, COST_KEY_RESERVED);
}

int op_keys_attributes(const struct op_context *c, struct write *w)
{
	const struct znode *n = state_find(c->s, w->q.path);
	bool keeps = w->q.keys_attributes.owner == (int64_t)WIRE_OWNER_KEPT;
	/* The root does not count: only a sequential create succeeds with its path, outside the keyspace. */
	enum znode_part part = n != NULL ? znode_part(n) : PART_NONE;
	bool fits = part == PART_KEY || (keeps && part != PART_ROOT && part_holds_keys(part));
	return fits ? ZK_OK : cost_refuse(c, COST_KEY_ATTRIBUTES);
}
