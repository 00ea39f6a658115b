/* Keeps a keyspace's indexes and leases in step with its znodes (K1, K2), whoever changes them or rolls them back. */
#include "daemon/core/state/keys/keyspace_int.h"

#include "schema/runtime/rt_auto.h"

/* What a trailer has beside the key, which the memory budget counts as part of the path. */
#define TRAILER_BYTES 32u

uint8_t keyspace_number(const struct state *s, const struct znode *n)
{
	return znode_kids(znode_is_key(n) ? tree_at(s, n->parent) : n)->keyspace;
}

struct keyspace *keyspace_of(const struct state *s, const struct znode *n)
{
	uint8_t number = keyspace_number(s, n);
	ASSERT(number > 0 && number <= s->keyspaces->count);
	return s->keyspaces->v[number - 1];
}

void keyspace_set_part(
	struct state *s, uint32_t handle, enum znode_part part, const struct keyspace *ks)
{
	struct kids *k = tree_kids(s, handle);
	k->part = (uint8_t)part;
	k->keyspace = ks != NULL ? (uint8_t)(ks->id + 1) : 0;
}

bool keyspace_names_key(const struct znode *parent, struct rt_slice name)
{
	return part_holds_keys(znode_part(parent)) && name.len > 0 && name.p[name.len - 1] == '=';
}

enum znode_part keyspace_part_of(
	const struct state *s, const struct znode *parent, struct rt_slice name)
{
	enum znode_part above = znode_part(parent);
	if (!part_holds_keys(above))
		return above == PART_LIST     ? PART_LISTING
		       : above == PART_LEASES ? PART_LEASE
		       : above == PART_DELAYS ? PART_DELAY
					      : PART_NONE;
	if (keyspace_names_key(parent, name))
		return PART_KEY;
	if (above != PART_ROOT)
		return PART_DIRECTORY;
	bool is_slashed = root_of(keyspace_of(s, parent)).is_slashed;
	return rt_slice_is(name, KEY_LEASES_NAME)                    ? PART_LEASES
	       : rt_slice_is(name, KEY_DELAYS_NAME)                  ? PART_DELAYS
	       : is_slashed && rt_slice_is(name, KEY_UNSLASHED_NAME) ? PART_UNSLASHED
								     : PART_DIRECTORY;
}

void keyspace_assign_part(struct state *s, uint32_t handle)
{
	struct znode *n = tree_at(s, handle);
	const struct znode *parent = tree_at(s, n->parent);
	enum znode_part part = keyspace_part_of(s, parent, znode_name(n));
	ASSERT(part != PART_NONE);
	if (part == PART_KEY) {
		ASSERT(n->shape == ZNODE_PLAIN);
		n->shape = ZNODE_KEY;
	} else {
		keyspace_set_part(
			s, handle, part, part != PART_LISTING ? keyspace_of(s, parent) : NULL);
	}
}

static bool is_indexed(const struct znode *n)
{
	return znode_is_key(n) || znode_part(n) == PART_DIRECTORY;
}

static struct index_item item_of(const struct znode *n)
{
	return (struct index_item){ .block = znode_block(n),
		.change = znode_is_key(n) ? znode_written(n).mzxid : znode_kids(n)->pzxid,
		.acl = n->acl,
		.keys = znode_is_key(n) };
}

/* Counts the key in or out; sign is 1 or -1. */
static void count_in_lease(const struct keyspace *ks, const struct znode *n, int64_t id, int sign)
{
	struct lease *l = lease_find(ks, id);
	ASSERT(l != NULL); /* K2: a key's lease exists */
	l->keys += (uint32_t)sign;
	l->key_bytes += (uint64_t)sign * lease_key_bytes(l, n->parent, znode_name(n).len);
	struct lease_ref ref = { .keyspace = ks->id, .id = id };
	if (l->keys == 0)
		rt_buf_put(&ks->state->keyspaces->emptied, &ref, sizeof ref);
}

static void follow_key(struct keyspace *ks, const struct znode *n, const struct rt_blob *before,
	const struct rt_blob *after)
{
	struct key_fields old = before != NULL ? key_block_fields(before)
					       : (struct key_fields){ 0 };
	struct key_fields now = after != NULL ? key_block_fields(after) : (struct key_fields){ 0 };
	if (old.lease != 0)
		lease_find(ks, old.lease)->value_bytes -= before->len;
	if (old.lease != 0 && old.lease != now.lease) {
		key_index_remove(&ks->by_lease, before);
		count_in_lease(ks, n, old.lease, -1);
	}
	if (now.lease != 0 && old.lease != now.lease)
		count_in_lease(ks, n, now.lease, 1);
	if (now.lease != 0) {
		key_index_put(&ks->by_lease, item_of(n));
		lease_find(ks, now.lease)->value_bytes += after->len;
	}
	if (key_is_contender(&now))
		key_index_put(&ks->contenders, item_of(n));
	else if (key_is_contender(&old))
		key_index_remove(&ks->contenders, before);
}

static bool is_among_leftovers(const struct keyspace *ks, const struct znode *directory)
{
	if (ks->leftovers.root == NULL)
		return false;
	struct rt_slice prefix = keyspace_key(znode_block(directory));
	struct index_place from = { 0, prefix, INDEX_DIRECTORY }, to = { 0, prefix, INDEX_KEY };
	return key_index_summary(&ks->leftovers, &from, &to).directories > 0;
}

/* Updates the indexes and leases for a znode whose block changes. The old or the new block may be NULL. */
static void follow(struct state *s, const struct znode *n, const struct rt_blob *before,
	const struct rt_blob *after)
{
	if (!is_indexed(n))
		return;
	struct keyspace *ks = keyspace_of(s, n);
	if (after != NULL)
		key_index_replace(&ks->index, before, item_of(n));
	else
		key_index_remove(&ks->index, before);
	uint64_t more = (uint64_t)((after != NULL) - (before != NULL));
	s->counts.keyspace_bytes += more * TRAILER_BYTES;
	if (znode_is_key(n)) {
		s->counts.keyspace_keys += more;
		follow_key(ks, n, before, after);
	} else if (after != NULL && directory_is_leftover(n)) {
		key_index_put(&ks->leftovers, item_of(n));
	} else if (is_among_leftovers(ks, n)) {
		key_index_remove(&ks->leftovers, znode_block(n));
	}
}

void keyspace_link(struct state *s, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	follow(s, n, NULL, znode_block(n));
}

void keyspace_unlink(struct state *s, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	follow(s, n, znode_block(n), NULL);
}

void keyspace_update(struct state *s, uint32_t handle, const struct rt_blob *before)
{
	const struct znode *n = tree_at(s, handle);
	follow(s, n, before, znode_block(n));
}

void keyspace_enter(struct state *s, uint32_t handle)
{
	keyspace_assign_part(s, handle);
	keyspace_link(s, handle);
}

const struct change_key *keyspace_note_change(const struct op_context *c, enum change_kind kind,
	const struct znode *n, struct rt_blob *before)
{
	const struct keyspace *ks = keyspace_of(c->s, n);
	struct change_key *key = feed_key(c->fb);
	key->before = before;
	if (before != NULL)
		feed_hold(c->fb, before);
	if (kind != CHANGE_DELETED) {
		key->after = znode_block(n);
		key->lock_index = key_block_fields(key->after).lock_index;
		feed_hold(c->fb, key->after);
	}
	if (kind == CHANGE_ACL)
		return key;
	key->revision = revision_at(ks, c->zxid);
	if (revision_of(ks) != key->revision)
		op_set_counter(c, ks->listing, key->revision); /* K3: the counter is the revision */
	return key;
}

struct rt_slice path_of_key(
	const struct op_context *c, const struct keyspace *ks, const struct rt_blob *block)
{
	struct rt_buf *path = &c->s->keyspaces->path;
	rt_buf_clear(path);
	key_path(root_of(ks), keyspace_key(block), path);
	return rt_buf_view(path);
}

/* --- checks */

static void check_item(
	const struct key_index *index, const struct znode *n, const struct key_fields *f)
{
	int64_t number = index->order == INDEX_BY_LEASE ? f->lease : f->create_revision;
	struct index_place from = { number, f->key, f->is_directory ? INDEX_DIRECTORY : INDEX_KEY };
	struct index_place to = { number, f->key, f->is_directory ? INDEX_KEY : INDEX_AFTER };
	struct index_item found = key_index_summary(index, &from, &to).item, item = item_of(n);
	/* K1: the index has exactly the keys */
	ASSERT(found.block == item.block && found.change == item.change);
	ASSERT(found.acl == item.acl && found.keys == item.keys);
}

static void check_znode(const struct keyspace *ks, const struct znode *n, struct rt_buf *path)
{
	struct key_fields f = key_block_fields(znode_block(n));
	ASSERT(f.is_directory != znode_is_key(n));
	rt_buf_clear(path);
	(f.is_directory ? key_directory_path : key_path)(root_of(ks), f.key, path);
	ASSERT(state_find(ks->state, rt_buf_view(path)) == n);
	check_item(&ks->index, n, &f);
	if (f.is_directory) {
		ASSERT(directory_is_leftover(n) == is_among_leftovers(ks, n));
		return;
	}
	if (key_is_contender(&f))
		check_item(&ks->contenders, n, &f);
	ASSERT(f.create_revision == revision_at(ks, n->czxid));
	ASSERT(f.mod_revision == revision_at(ks, znode_written(n).mzxid));
	ASSERT(f.mod_revision <= revision_of(ks) && (f.lease == 0) == (f.owner == 0));
	if (f.lease == 0)
		return;
	/* Invariant K2. */
	ASSERT(lease_find(ks, f.lease) != NULL && lease_find(ks, f.lease)->owner == f.owner);
	check_item(&ks->by_lease, n, &f);
}

static void check_lease(const struct keyspace *ks, const struct lease *l, struct rt_buf *path)
{
	struct keyspace_scan scan;
	uint64_t bytes = 0, value_bytes = 0;
	ASSERT(tree_at(ks->state, l->node)->parent == ks->leases &&
		lease_find_owner(ks, l->owner) == l);
	keyspace_scan_lease(ks, l->id, NULL, &scan);
	ASSERT(scan.left == l->keys);
	for (const struct rt_blob *block; (block = keyspace_scan_next(&scan)) != NULL;) {
		rt_buf_clear(path);
		key_path(root_of(ks), keyspace_key(block), path);
		const struct znode *n = state_find(ks->state, rt_buf_view(path));
		bytes += lease_key_bytes(l, n->parent, znode_name(n).len);
		value_bytes += block->len;
	}
	ASSERT(bytes == l->key_bytes && value_bytes == l->value_bytes);
}

void keyspaces_check(const struct state *s)
{
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	uint64_t items = 0, leased = 0, keys = 0, leases = 0;
	for (uint32_t handle = ROOT; handle < s->next_unused; handle++) {
		const struct znode *n = tree_at(s, handle);
		if (n->id == 0 || !is_indexed(n))
			continue;
		check_znode(keyspace_of(s, n), n, &path);
		items++;
		leased += znode_owner(n) != 0;
	}
	const struct keyspace *ks;
	for (uint32_t id = 0; (ks = keyspace_at(s, id)) != NULL; id++) {
		key_index_check(&ks->index);
		key_index_check(&ks->by_lease);
		key_index_check(&ks->contenders);
		key_index_check(&ks->leftovers);
		struct index_summary all = key_index_summary(&ks->index, NULL, NULL);
		items -= (uint64_t)all.item.keys + all.directories;
		keys += all.item.keys;
		leased -= key_index_summary(&ks->by_lease, NULL, NULL).item.keys;
		leases += ks->leases_by_id.count;
		/* Invariant K2. */
		ASSERT(ks->leases_by_id.count == znode_kids(tree_at(s, ks->leases))->count);
		ASSERT(ks->stored.compacted <= revision_of(ks));
		/* K3: the counter is the revision */
		ASSERT(revision_of(ks) <= revision_at(ks, s->zxid));
		uint32_t at = 0;
		for (const struct lease *l; (l = rt_set_each(&ks->leases_by_id, &at)) != NULL;)
			check_lease(ks, l, &path);
	}
	ASSERT(items == 0 && leased == 0); /* K1: the index has exactly the keys */
	ASSERT(keys == s->counts.keyspace_keys && leases == s->counts.leases);
}
