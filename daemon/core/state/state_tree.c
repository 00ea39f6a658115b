/* The tree of nodes: slabs, the table of paths, the links between nodes.
 *
 * T1  every live node but the root is in the list of its parent's kids, and that list's length is kids->count
 * T2  every live node is in exactly one of the two tables of paths, under its hash
 * T3  an ephemeral node has no kids and is in its session's list of them; a key has no kids either
 * T4  kids->below and below_bytes sum up all live nodes under the node
 * T5  a handle is free (id 0), or live, or unlinked by an operation that is not finished */
#include "common/memory/node_cost.h"
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define MOVED UINT32_MAX /* in the old table: was here, is in the new one or deleted */
#define FIRST_SLOTS 1024u
#define MOVE_PER_INSERT 8u
#define LOAD_AHEAD 16u /* slots that are on their way from memory while the table is made */

uint32_t tree_hash(const struct state *s, struct rt_slice path)
{
	return (uint32_t)rt_hash(path.p, path.len, s->hash_seed);
}

static struct path_slots slots_new(uint64_t size)
{
	ASSERT(size <= UINT32_MAX);
	return (struct path_slots){ rt_calloc(size, sizeof(struct path_slot)), (uint32_t)size };
}

static uint32_t slot_home(const struct path_slots *t, uint32_t hash)
{
	return (uint32_t)((uint64_t)hash * t->size >> 32);
}

static uint32_t slot_next(const struct path_slots *t, uint32_t i)
{
	return i + 1 < t->size ? i + 1 : 0;
}

/* How many steps it is from one slot to another. */
static uint32_t slot_steps(const struct path_slots *t, uint32_t from, uint32_t to)
{
	return to >= from ? to - from : to + t->size - from;
}

static void slots_put(struct path_slots *t, uint32_t handle, uint32_t hash)
{
	uint32_t i = slot_home(t, hash);
	while (t->v[i].handle != 0)
		i = slot_next(t, i);
	t->v[i] = (struct path_slot){ handle, hash };
}

static void table_move_some(struct path_table *t, uint32_t n)
{
	for (; t->old.v != NULL && n > 0; n--) {
		struct path_slot *slot = &t->old.v[t->old_next];
		if (slot->handle != 0 && slot->handle != MOVED) {
			slots_put(&t->now, slot->handle, slot->hash);
			slot->handle = MOVED;
		}
		if (++t->old_next == t->old.size) {
			rt_free(t->old.v);
			t->old.v = NULL;
		}
	}
}

static void table_add(struct path_table *t, uint32_t handle, uint32_t hash)
{
	if ((uint64_t)(t->count + 1) * 4 > (uint64_t)t->now.size * 3) {
		/* 8 slots an insertion empty the old ones long before the new ones are full */
		ASSERT(t->old.v == NULL);
		t->old = t->now;
		t->old_next = 0;
		t->now = slots_new(t->old.size * UINT64_C(3) / 2);
	}
	table_move_some(t, MOVE_PER_INSERT);
	slots_put(&t->now, handle, hash);
	t->count++;
}

static bool old_remove(struct path_table *t, uint32_t handle, uint32_t hash)
{
	if (t->old.v == NULL)
		return false;
	for (uint32_t i = slot_home(&t->old, hash); t->old.v[i].handle != 0;
		i = slot_next(&t->old, i)) {
		if (t->old.v[i].handle == handle) {
			t->old.v[i].handle = MOVED;
			return true;
		}
	}
	return false;
}

static void table_remove(struct path_table *t, uint32_t handle, uint32_t hash)
{
	ASSERT(t->count > 0);
	t->count--;
	if (old_remove(t, handle, hash))
		return;
	const struct path_slots *now = &t->now;
	uint32_t i = slot_home(now, hash);
	while (now->v[i].handle != handle) {
		ASSERT(now->v[i].handle != 0); /* T2 */
		i = slot_next(now, i);
	}
	for (uint32_t j = slot_next(now, i); now->v[j].handle != 0; j = slot_next(now, j)) {
		uint32_t home = slot_home(now, now->v[j].hash);
		if (slot_steps(now, home, j) >= slot_steps(now, i, j)) {
			now->v[i] = now->v[j];
			i = j;
		}
	}
	now->v[i].handle = 0;
}

/* Compares from the leaf upwards: the last part differs first, and the upper nodes are warm. */
static bool tree_is(const struct state *s, const struct znode *n, struct rt_slice path)
{
	uint32_t left = path.len;
	while (n->parent != 0) {
		struct rt_slice name = znode_name(n);
		if (left < name.len + 1 || path.p[left - name.len - 1] != '/' ||
			memcmp(path.p + left - name.len, name.p, name.len) != 0)
			return false;
		left -= name.len + 1;
		n = tree_at(s, n->parent);
	}
	return left == 0;
}

static uint32_t probe(
	const struct state *s, const struct path_slots *t, uint32_t hash, struct rt_slice path)
{
	for (uint32_t i = slot_home(t, hash); t->v[i].handle != 0; i = slot_next(t, i))
		if (t->v[i].hash == hash && t->v[i].handle != MOVED &&
			tree_is(s, tree_at(s, t->v[i].handle), path))
			return t->v[i].handle;
	return 0;
}

uint32_t tree_find(const struct state *s, struct rt_slice path)
{
	if (path.len == 0)
		return 0;
	if (path.len == 1)
		return path.p[0] == '/' ? ROOT : 0;
	uint32_t hash = tree_hash(s, path);
	uint32_t handle = probe(s, &s->paths.now, hash, path);
	if (handle == 0 && s->paths.old.v != NULL)
		handle = probe(s, &s->paths.old, hash, path);
	return handle;
}

/* With small data, more than the caches next to a core. Where odd input is tried every tree is large. */
#ifndef LARGE_NODES
#define LARGE_NODES 20000u
#endif

bool state_is_large(const struct state *s) { return s->paths.count + 1 > LARGE_NODES; }

/* The first node there with that hash, as a rule the right one. */
static uint32_t slots_guess(const struct path_slots *t, uint32_t hash)
{
	if (t->v == NULL)
		return 0;
	uint32_t i = slot_home(t, hash);
	while (t->v[i].handle != 0 && (t->v[i].hash != hash || t->v[i].handle == MOVED))
		i = slot_next(t, i);
	return t->v[i].handle;
}

/* The search for what is not there, as before a create, mostly goes on into the next line. Inline, or gcc takes
 * it for a function that does nothing. */
__attribute__((always_inline)) static inline void slots_expect(
	const struct path_slots *t, uint32_t hash)
{
	if (t->v == NULL)
		return;
	const char *home = (const char *)&t->v[slot_home(t, hash)];
	__builtin_prefetch(home);
	__builtin_prefetch(home + CACHE_LINE_BYTES);
}

void state_expect(const struct state *s, const struct rt_slice *paths, uint32_t count)
{
	const struct path_table *t = &s->paths;
	uint32_t hashes[STATE_EXPECT_MAX];
	const struct znode *nodes[STATE_EXPECT_MAX];
	ASSERT(count <= STATE_EXPECT_MAX);
	for (uint32_t i = 0; i < count; i++) {
		hashes[i] = tree_hash(s, paths[i]);
		slots_expect(&t->now, hashes[i]);
		slots_expect(&t->old, hashes[i]);
	}
	for (uint32_t i = 0; i < count; i++) {
		uint32_t handle = slots_guess(&t->now, hashes[i]);
		if (handle == 0)
			handle = slots_guess(&t->old, hashes[i]);
		nodes[i] = tree_at(s, handle != 0 ? handle : ROOT);
		__builtin_prefetch(nodes[i]);
		__builtin_prefetch(&nodes[i]->id); /* half of them lie in two lines */
	}
	for (uint32_t i = 0; i < count; i++) {
		/* the name, which is compared, stands behind the data */
		const char *block = (const char *)znode_block(nodes[i]);
		__builtin_prefetch(block);
		__builtin_prefetch(block + CACHE_LINE_BYTES);
		__builtin_prefetch(block + 2 * CACHE_LINE_BYTES);
		__builtin_prefetch(block + 3 * CACHE_LINE_BYTES);
	}
}

static struct znode *slab_new(void)
{
	return rt_alloc_aligned(CACHE_LINE_BYTES, SLAB_NODES * sizeof(struct znode));
}

static uint32_t handle_new(struct state *s)
{
	uint32_t handle = s->free_handle;
	if (handle != 0) {
		s->free_handle = tree_at(s, handle)->next;
		return handle;
	}
	handle = s->next_unused++;
	ASSERT(handle != MOVED);
	if (handle >> SLAB_BITS == s->slab_count) {
		s->slabs = rt_realloc(s->slabs, (s->slab_count + 1) * sizeof *s->slabs);
		s->slabs[s->slab_count++] = slab_new();
	}
	return handle;
}

struct kids *tree_kids(struct state *s, uint32_t handle)
{
	struct znode *n = tree_at(s, handle);
	ASSERT(!znode_is_ephemeral(n) && !znode_is_key(n)); /* T3 */
	if (n->shape == ZNODE_PLAIN) {
		struct kids *k = rt_alloc(sizeof *k);
		*k = (struct kids){ .block = n->u.block, .pzxid = n->czxid };
		n->shape = ZNODE_KIDS;
		n->u.kids = k;
		s->counts.directories++;
	}
	return n->u.kids;
}

/* Between n->prev and n->next: a new node comes first, and what was undone has its old place. */
static void sibling_link(struct state *s, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	struct kids *k = tree_kids(s, n->parent);
	if (n->prev != 0)
		tree_at(s, n->prev)->next = handle;
	else
		k->first = handle;
	if (n->next != 0)
		tree_at(s, n->next)->prev = handle;
	k->count++;
	if (k->indexes != NULL)
		indexes_add(s, k, handle);
}

static void sibling_unlink(struct state *s, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	struct kids *k = tree_kids(s, n->parent);
	ASSERT(k->count > 0); /* T1 */
	if (n->prev != 0)
		tree_at(s, n->prev)->next = n->next;
	else
		k->first = n->next;
	if (n->next != 0)
		tree_at(s, n->next)->prev = n->prev;
	k->count--;
	if (k->indexes != NULL)
		indexes_remove(s, k, handle);
}

/* Nodes and bytes of data came (or, negative, went) under this one: everything above it counts them. */
static void weigh(struct state *s, uint32_t handle, int32_t nodes, int64_t bytes)
{
	for (; handle != 0; handle = tree_at(s, handle)->parent) {
		struct kids *k = tree_at(s, handle)->u.kids;
		k->below += (uint32_t)nodes;
		k->below_bytes += (uint64_t)bytes;
	}
}

/* A new node has no part in a keyspace yet, so its parent decides. */
uint64_t tree_shared_bytes(const struct state *s, const struct znode *n, size_t path_bytes)
{
	if (n->parent == 0 || znode_is_ephemeral(n) || part_holds_keys(znode_part(tree_at(s, n->parent))))
		return 0;
	return node_shared_bytes(path_bytes, znode_name(n).len);
}

/* A node that is counted, and among nobody's children yet. */
static uint32_t node_new(struct state *s, uint32_t parent, struct rt_slice path, struct rt_blob *block)
{
	uint32_t handle = handle_new(s);
	*tree_at(s, handle) =
		(struct znode){ .u.block = block, .parent = parent, .id = s->next_node_id++ };
	if (parent != 0)
		(void)tree_kids(s, parent);
	s->counts.nodes++;
	s->counts.data_bytes += path.len + block->len;
	s->counts.shared_bytes += tree_shared_bytes(s, tree_at(s, handle), path.len);
	weigh(s, parent, 1, block->len);
	return handle;
}

static void come_first(struct state *s, uint32_t handle)
{
	struct znode *n = tree_at(s, handle);
	n->prev = 0;
	if (n->parent == 0)
		return;
	n->next = tree_kids(s, n->parent)->first;
	sibling_link(s, handle);
}

uint32_t tree_load(struct state *s, uint32_t parent, struct rt_slice path, struct rt_blob *block)
{
	uint32_t handle = node_new(s, parent, path, block);
	tree_at(s, handle)->hash = tree_hash(s, path);
	return handle;
}

/* Whether both would have the same path. */
static bool same_place(const struct znode *a, const struct znode *b)
{
	return a->parent == b->parent && rt_slice_eq(znode_name(a), znode_name(b));
}

bool tree_loaded(struct state *s)
{
	struct path_table *t = &s->paths;
	ASSERT(t->count == 0 && t->old.v == NULL && s->free_handle == 0);
	uint64_t size = s->next_unused * UINT64_C(3) / 2;
	if (size > t->now.size) {
		rt_free(t->now.v);
		t->now = slots_new(size);
	}
	struct path_slot *v = t->now.v;
	for (uint32_t handle = ROOT; handle < s->next_unused; handle++) {
		const struct znode *n = tree_at(s, handle);
		if (handle + LOAD_AHEAD < s->next_unused)
			__builtin_prefetch(
				&v[slot_home(&t->now, tree_at(s, handle + LOAD_AHEAD)->hash)], 1);
		uint32_t i = slot_home(&t->now, n->hash);
		for (; v[i].handle != 0; i = slot_next(&t->now, i))
			if (v[i].hash == n->hash && same_place(tree_at(s, v[i].handle), n))
				return false;
		v[i] = (struct path_slot){ handle, n->hash };
		t->count++;
		come_first(s, handle);
	}
	return true;
}

uint32_t tree_insert(struct state *s, uint32_t parent, struct rt_slice path, uint32_t name_at,
	struct rt_slice data)
{
	ASSERT(name_at <= path.len);
	struct rt_slice name = { path.p + name_at, path.len - name_at };
	return tree_insert_block(s, parent, path, block_new(name, data, NULL));
}

uint32_t tree_insert_block(struct state *s, uint32_t parent, struct rt_slice path, struct rt_blob *block)
{
	uint32_t handle = node_new(s, parent, path, block);
	come_first(s, handle);
	table_add(&s->paths, handle, tree_hash(s, path));
	quota_came(s, handle, path);
	return handle;
}

struct rt_blob *tree_set_block(struct state *s, uint32_t handle, struct rt_blob *block)
{
	struct znode *n = tree_at(s, handle);
	struct rt_blob *before = znode_block(n);
	int64_t more = (int64_t)block->len - before->len;
	znode_set_block(n, block);
	s->counts.data_bytes += (uint64_t)more;
	if (more != 0)
		weigh(s, n->parent, 0, more);
	quota_set(s, handle);
	if (znode_part(n) != PART_NONE)
		keyspace_update(s, handle, before);
	return before;
}

struct rt_blob *tree_write(
	struct state *s, uint32_t handle, struct rt_slice data, const struct written *written)
{
	return tree_set_block(s, handle, block_new(znode_name(tree_at(s, handle)), data, written));
}

/* The feed lets go of hundreds at once. The allocator would merge and sort them, and hand out cold memory from all over
 * a large heap. One that is freed just before the next is made, it hands straight back. */
void tree_retire(struct state *s, struct rt_blob *block, size_t path_bytes)
{
	if (rt_blob_refs(block) == 1 || block->len + path_bytes > RETIRED_BYTES) {
		rt_blob_unref(block);
		return;
	}
	rt_blob_unref(s->retired[s->retired_next]);
	s->retired[s->retired_next] = block;
	s->retired_next = (s->retired_next + 1) % RETIRED_BLOCKS;
	__builtin_prefetch(s->retired[s->retired_next]);
}

void tree_set_owner(struct state *s, uint32_t handle, struct session *owner)
{
	struct znode *n = tree_at(s, handle);
	ASSERT(n->shape == ZNODE_PLAIN); /* T3 */
	struct ephemeral *e = rt_alloc(sizeof *e);
	*e = (struct ephemeral){ .block = n->u.block, .session = owner, .node = handle };
	rt_list_append(&owner->ephemerals, &e->link);
	owner->ephemeral_count++;
	size_t path_bytes = tree_path_len(s, n);
	owner->ephemeral_bytes += path_bytes;
	s->counts.shared_bytes -= tree_shared_bytes(s, n, path_bytes);
	s->counts.ephemerals++;
	n->shape = ZNODE_EPHEMERAL;
	n->u.owned = e;
}

/* Valid until the next call. */
static struct rt_slice path_of(struct state *s, const struct znode *n)
{
	size_t len = tree_path_len(s, n);
	rt_buf_clear(&s->path);
	tree_path(s, n, rt_buf_grow(&s->path, len), len);
	return rt_slice_of(s->path.p, len);
}

void tree_unlink(struct state *s, uint32_t handle)
{
	struct znode *n = tree_at(s, handle);
	ASSERT(handle != ROOT);
	ASSERT(znode_kids(n) == NULL || znode_kids(n)->count == 0);
	quota_goes(s, handle);
	if (znode_part(n) != PART_NONE)
		keyspace_unlink(s, handle);
	struct rt_slice path = path_of(s, n);
	s->counts.data_bytes -= path.len + znode_block(n)->len;
	s->counts.shared_bytes -= tree_shared_bytes(s, n, path.len);
	table_remove(&s->paths, handle, tree_hash(s, path));
	sibling_unlink(s, handle);
	weigh(s, n->parent, -1, -(int64_t)znode_block(n)->len);
	s->counts.nodes--;
	if (znode_is_ephemeral(n)) {
		rt_list_remove(&n->u.owned->link);
		n->u.owned->session->ephemeral_count--;
		n->u.owned->session->ephemeral_bytes -= path.len;
		s->counts.ephemerals--;
	}
}

void tree_relink(struct state *s, uint32_t handle)
{
	struct znode *n = tree_at(s, handle);
	struct rt_slice path = path_of(s, n);
	table_add(&s->paths, handle, tree_hash(s, path));
	sibling_link(s, handle);
	weigh(s, n->parent, 1, znode_block(n)->len);
	quota_came(s, handle, path);
	if (znode_part(n) != PART_NONE)
		keyspace_link(s, handle);
	s->counts.nodes++;
	s->counts.data_bytes += path.len + znode_block(n)->len;
	s->counts.shared_bytes += tree_shared_bytes(s, n, path.len);
	if (znode_is_ephemeral(n)) {
		rt_list_append(&n->u.owned->session->ephemerals, &n->u.owned->link);
		n->u.owned->session->ephemeral_count++;
		n->u.owned->session->ephemeral_bytes += path.len;
		s->counts.ephemerals++;
	}
}

void tree_free(struct state *s, uint32_t handle)
{
	struct znode *n = tree_at(s, handle);
	ASSERT(n->id != 0); /* T5 */
	untouch_node(s, n);
	acl_unref(s, n->acl);
	rt_blob_unref(znode_block(n));
	if (znode_is_ephemeral(n)) {
		rt_free(n->u.owned);
	} else if (n->shape == ZNODE_KIDS) {
		ttl_free(s, n->u.kids->ttl);
		indexes_drop(s, n->u.kids);
		rt_free(n->u.kids);
		s->counts.directories--;
	}
	*n = (struct znode){ .next = s->free_handle };
	s->free_handle = handle;
}

size_t tree_path_len(const struct state *s, const struct znode *n)
{
	if (n->parent == 0)
		return 1;
	size_t len = 0;
	for (; n->parent != 0; n = tree_at(s, n->parent))
		len += 1 + (size_t)znode_name(n).len;
	return len;
}

void tree_path(const struct state *s, const struct znode *n, uint8_t *buf, size_t len)
{
	if (n->parent == 0)
		buf[0] = '/';
	for (; n->parent != 0; n = tree_at(s, n->parent)) {
		struct rt_slice name = znode_name(n);
		ASSERT(len >= name.len + 1);
		len -= name.len;
		memcpy(buf + len, name.p, name.len);
		buf[--len] = '/';
	}
}

/* The nodes that are there from the start, with zxid and time 0. */
static void insert_fixed(struct state *s, const char *path, const char *name, uint32_t acl)
{
	struct rt_slice p = rt_slice_str(path);
	uint32_t name_at = p.len - (uint32_t)strlen(name);
	uint32_t parent = name_at <= 1 ? ROOT : tree_find(s, (struct rt_slice){ p.p, name_at - 1 });
	if (*name == '\0')
		parent = 0;
	uint32_t handle = tree_insert(s, parent, p, name_at, rt_slice_str(""));
	ASSERT(parent != 0 || handle == ROOT);
	znode_set_acl(tree_at(s, handle), acl);
	acl_ref(&s->acls, acl);
}

void tree_init(struct state *s)
{
	s->next_node_id = 1;
	s->next_unused = ROOT;
	s->paths.now = slots_new(FIRST_SLOTS);
	s->slabs = rt_alloc(sizeof *s->slabs);
	s->slabs[0] = slab_new();
	s->slab_count = 1;
	s->indexes = rt_calloc(1, sizeof *s->indexes);
	rt_buf_init(&s->path, SIZE_MAX);
}

/* What every new tree has. */
void tree_init_fixed(struct state *s)
{
	insert_fixed(s, "/", "", ACL_OPEN);
	insert_fixed(s, "/zookeeper", "zookeeper", ACL_OPEN);
	insert_fixed(s, "/zookeeper/config", "config", ACL_READ_ONLY);
	insert_fixed(s, "/zookeeper/quota", "quota", ACL_OPEN);
	/* As the reference shows them: these children were never counted as creates. */
	tree_kids(s, ROOT)->cversion = -1;
	tree_kids(s, tree_find(s, rt_slice_str("/zookeeper")))->cversion = -2;
	rt_blob_unref(tree_write(s, tree_find(s, rt_slice_str("/zookeeper/config")),
		rt_slice_str(""), &(struct written){ .aversion = -1 }));
	static const char *const all[] = { "/", "/zookeeper", "/zookeeper/config",
		"/zookeeper/quota" };
	for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
		uint32_t handle = tree_find(s, rt_slice_str(all[i]));
		s->digest +=
			digest_of_stat(s, tree_at(s, handle)) + digest_of_data(tree_at(s, handle));
		touch_node(s, handle); /* a state file begins with them */
	}
}

void tree_done(struct state *s)
{
	for (uint32_t handle = ROOT; handle < s->next_unused; handle++) {
		struct znode *n = tree_at(s, handle);
		if (n->id != 0)
			tree_free(s, handle);
	}
	for (uint32_t i = 0; i < s->slab_count; i++)
		rt_free(s->slabs[i]);
	rt_free(s->slabs);
	rt_free(s->indexes);
	for (uint32_t i = 0; i < RETIRED_BLOCKS; i++)
		rt_blob_unref(s->retired[i]);
	rt_buf_done(&s->path);
	rt_free(s->paths.now.v);
	rt_free(s->paths.old.v);
}
