/* Keyspaces as a state file has them. Rows come from a disk: they are checked like any input.
 *
 * They come in the order of their creation. So a keyspace's znode in the list comes before its root, but a key can come
 * before its lease, and is linked at the end. */
#include "daemon/core/state/keys/keyspace_int.h"

static bool has_plain_row(const struct disk_nodes *row, enum znode_part part)
{
	return row->owner == 0 && row->created != INT64_MIN &&
	       (part == PART_DELAY ? row->ttl_ms > 0 : row->ttl_ms == 0);
}

struct rt_blob *keyspace_load_block(struct state *s, uint32_t parent, struct rt_slice path,
	const struct disk_nodes *row, const struct written *written)
{
	const struct znode *p = tree_at(s, parent);
	enum znode_part part = keyspace_part_of(s, p, row->name);
	if (part == PART_NONE || (part != PART_KEY && !has_plain_row(row, part)))
		return NULL;
	if (part != PART_KEY && part != PART_DIRECTORY)
		return block_new(row->name, row->data, written);
	const struct keyspace *ks = keyspace_of(s, p);
	struct rt_buf *key = &s->keyspaces->key;
	rt_buf_clear(key);
	if (key_of_path(root_of(ks), path, key) == KEY_PATH_INVALID ||
		key_limit(rt_buf_view(key)) != COST_WITHIN_LIMITS)
		return NULL;
	struct key_fields fields = { .key = rt_buf_view(key),
		.is_directory = part == PART_DIRECTORY };
	if (part == PART_KEY) {
		fields.create_revision = revision_at(ks, row->czxid);
		fields.mod_revision = revision_at(ks, row->mzxid);
		fields.owner = row->owner;
		fields.user_flags = (uint64_t)row->created;
		fields.lock_index = row->ttl_ms;
	}
	return key_block_new(row->name, row->data, written, &fields);
}

static bool load_listing(struct state *s, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	struct rt_reader r = rt_reader_of(znode_data(n).p, znode_data(n).len);
	struct keys_stored_space stored;
	if (keys_stored_space_decode(&r, &stored) != 0 || keyspace_at(s, KEYS_SPACES - 1) != NULL ||
		!keyspace_is_valid(&(struct keys_space){ stored.root, stored.dialect, 0 }) ||
		stored.offset < 0 || znode_created(n) < 1 || stored.compacted > znode_created(n))
		return false;
	(void)keyspace_add(s, &stored, handle);
	return true;
}

static bool load_lease(struct state *s, struct keyspace *ks, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	struct lease *l = lease_add(s, ks, handle);
	if (l == NULL)
		return false;
	/* The time of a renewal is not stored, so assume the latest possible one, that of the state file. */
	bool was_renewed = znode_created(n) != n->czxid;
	deadline_renew(s, l,
		was_renewed ? state_elapsed_ms(s, s->clock.time_ms)
			    : elapsed_at(s, n->czxid, n->ctime_ms));
	return true;
}

static bool load_part(struct state *s, uint32_t handle)
{
	keyspace_assign_part(s, handle);
	const struct znode *n = tree_at(s, handle);
	enum znode_part part = znode_part(n);
	if (part == PART_LISTING)
		return load_listing(s, handle);
	struct keyspace *ks = keyspace_of(s, n);
	if (part == PART_LEASES)
		ks->leases = handle;
	if (part == PART_DELAYS)
		ks->delays = handle;
	return part != PART_LEASE || load_lease(s, ks, handle);
}

static bool make_top(
	struct state *s, uint32_t handle, enum znode_part part, const struct keyspace *ks)
{
	const struct znode *n = tree_at(s, handle);
	if (znode_is_ephemeral(n) || ttl_of(n) != 0 || znode_created(n) == INT64_MIN)
		return false;
	keyspace_set_part(s, handle, part, ks);
	return true;
}

bool keyspace_load_node(struct state *s, uint32_t handle, struct rt_slice path)
{
	const struct znode *n = tree_at(s, handle);
	if (n->parent != 0 && znode_part(tree_at(s, n->parent)) != PART_NONE)
		return load_part(s, handle);
	if (rt_slice_is(path, KEYSPACES_PATH))
		return !keyspace_is_marked(s, n) || make_top(s, handle, PART_LIST, NULL);
	/* A root follows its znode in the list at once. */
	struct keyspace *ks = s->keyspaces != NULL ? s->keyspaces->v[s->keyspaces->count - 1]
						   : NULL;
	if (ks == NULL || ks->root != 0)
		return true;
	ks->root = handle;
	return rt_slice_eq(path, ks->stored.root) && make_top(s, handle, PART_ROOT, ks);
}

bool keyspaces_loaded(struct state *s)
{
	const struct keyspace *ks;
	for (uint32_t id = 0; (ks = keyspace_at(s, id)) != NULL; id++)
		if (ks->leases == 0 ||
			(ks->delays != 0) != (ks->stored.dialect == KEYS_DIALECT_CONSUL))
			return false;
	for (uint32_t handle = ROOT; s->keyspaces != NULL && handle < s->next_unused; handle++) {
		const struct znode *n = tree_at(s, handle);
		if (znode_is_key(n) && znode_owner(n) != 0) {
			const struct lease *l = lease_find_owner(keyspace_of(s, n), znode_owner(n));
			if (l == NULL)
				return false;
			key_block_set_lease(znode_block(n), l->id);
		}
		keyspace_link(s, handle);
	}
	return true;
}
