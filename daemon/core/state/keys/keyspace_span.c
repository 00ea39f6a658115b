/* Spans of keys: counts, scans, the last change, and who may read them.
 *
 * A directory overlaps a span if it lies inside it, where the index has it, or if the span's first key begins with it.
 * Of the latter, those above the deepest one that holds the whole span say nothing about it. */
#include "daemon/core/state/keys/keyspace_int.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define USUAL_PATH_BYTES 256u

int keyspace_key_order(struct rt_slice a, struct rt_slice b) { return txn_bytes_order(a, b); }

static bool is_unbounded(struct keys_span span) { return span.end.len == 1 && span.end.p[0] == 0; }

bool keyspace_span_is_single(struct keys_span span)
{
	return span.end.len == 0 || (span.key.len > 0 && span.end.len == span.key.len + 1 &&
					    span.end.p[span.key.len] == 0 &&
					    memcmp(span.end.p, span.key.p, span.key.len) == 0);
}

bool keyspace_span_has(struct keys_span span, struct rt_slice key)
{
	int from_start = keyspace_key_order(key, span.key);
	if (span.end.len == 0)
		return from_start == 0;
	return from_start >= 0 && (is_unbounded(span) || keyspace_key_order(key, span.end) < 0);
}

/* --- in the index */

struct bounds {
	struct index_place from, to;
	bool has_end;
};

static struct bounds bounds_of(struct keys_span span)
{
	if (keyspace_span_is_single(span))
		return (struct bounds){ { 0, span.key, INDEX_KEY }, { 0, span.key, INDEX_AFTER },
			true };
	return (struct bounds){ { 0, span.key, INDEX_DIRECTORY }, { 0, span.end, INDEX_DIRECTORY },
		!is_unbounded(span) };
}

static const struct index_place *end_of(const struct bounds *b)
{
	return b->has_end ? &b->to : NULL;
}

struct index_summary span_summary(const struct keyspace *ks, struct keys_span span)
{
	struct bounds b = bounds_of(span);
	return key_index_summary(&ks->index, &b.from, end_of(&b));
}

uint32_t keyspace_count(const struct keyspace *ks, struct keys_span span)
{
	if (keyspace_span_is_single(span))
		return keyspace_get(ks, span.key) != NULL;
	return ks != NULL ? span_summary(ks, span).item.keys : 0;
}

/* The number of keys before a place; NULL stands for the end. */
static uint32_t rank_of(const struct key_index *index, const struct index_place *at)
{
	return key_index_summary(index, NULL, at).item.keys;
}

static void scan_ranks(const struct keyspace *ks, const struct key_index *index, uint32_t first,
	uint32_t end, bool descending, struct keyspace_scan *ret)
{
	*ret = (struct keyspace_scan){ .left = end > first ? end - first : 0,
		.keyspace = ks,
		.index = index,
		.rank = descending ? end - 1 : first,
		.descending = descending };
}

void keyspace_scan_span(const struct keyspace *ks, struct keys_span span, bool descending,
	const struct rt_slice *after, struct keyspace_scan *ret)
{
	*ret = (struct keyspace_scan){ 0 };
	if (ks == NULL)
		return;
	struct bounds b = bounds_of(span);
	uint32_t first = rank_of(&ks->index, &b.from), end = rank_of(&ks->index, end_of(&b));
	if (after != NULL) {
		uint32_t rank = rank_of(&ks->index,
			&(struct index_place){ 0, *after, descending ? INDEX_KEY : INDEX_AFTER });
		first = !descending && rank > first ? rank : first;
		end = descending && rank < end ? rank : end;
	}
	scan_ranks(ks, &ks->index, first, end, descending, ret);
}

void keyspace_scan_lease(const struct keyspace *ks, int64_t lease, const struct rt_slice *after,
	struct keyspace_scan *ret)
{
	const struct lease *l = ks != NULL ? lease_find(ks, lease) : NULL;
	*ret = (struct keyspace_scan){ 0 };
	if (l == NULL)
		return;
	struct index_place at = { lease, rt_slice_str(""), INDEX_AFTER };
	uint32_t first = rank_of(&ks->by_lease, &at), end = first + l->keys;
	if (after != NULL) {
		at.key = *after;
		first = rank_of(&ks->by_lease, &at);
	}
	scan_ranks(ks, &ks->by_lease, first, end, false, ret);
}

const struct rt_blob *keyspace_scan_next(struct keyspace_scan *scan)
{
	if (scan->left == 0)
		return NULL;
	uint32_t step = scan->descending ? UINT32_MAX : 1;
	const struct index_item *item = NULL;
	if (scan->leaf != NULL) {
		do
			item = key_index_item(scan->leaf, scan->slot += step);
		while (item != NULL && item->keys == 0);
	}
	if (item == NULL) {
		scan->leaf = key_index_select(scan->index, scan->rank, &scan->slot);
		item = key_index_item(scan->leaf, scan->slot);
	}
	const struct index_item *ahead = key_index_item(scan->leaf, scan->slot + 2 * step);
	if (ahead != NULL)
		__builtin_prefetch(ahead->block);
	scan->left--;
	scan->rank += step;
	return item->block;
}

void scan_skip(struct keyspace_scan *scan, uint32_t keys)
{
	ASSERT(!scan->descending && keys <= scan->left);
	scan->left -= keys;
	scan->rank += keys;
	scan->leaf = NULL;
}

const struct rt_blob **scan_all(struct keyspace_scan *scan)
{
	const struct rt_blob **blocks =
		rt_alloc((scan->left + (size_t)1) * sizeof(struct rt_blob *));
	for (uint32_t i = 0; scan->left > 0; i++)
		blocks[i] = keyspace_scan_next(scan);
	return blocks;
}

struct rt_slice keyspace_scan_readers(const struct keyspace_scan *scan)
{
	const struct acl_list *l =
		scan->keyspace->state->acls.lists[key_index_item(scan->leaf, scan->slot)->acl];
	return rt_blob_slice(l->world_perms & WIRE_PERM_READ ? NULL : l->bytes);
}

/* --- in the tree */

/* The key's znode, or NULL. */
static const struct znode *find_key(const struct keyspace *ks, struct rt_slice key)
{
	if (key.len == 0 || key.len > KEYS_KEY_BYTES)
		return NULL;
	uint8_t storage[USUAL_PATH_BYTES];
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	rt_buf_borrow(&path, storage, sizeof storage);
	key_path(root_of(ks), key, &path);
	const struct znode *n = state_find(ks->state, rt_buf_view(&path));
	return n;
}

const struct rt_blob *keyspace_get(const struct keyspace *ks, struct rt_slice key)
{
	const struct znode *n = ks != NULL ? find_key(ks, key) : NULL;
	return n != NULL ? znode_block(n) : NULL;
}

/* The prefix that all keys of the span share. A span that ends before it begins counts as its first key. */
static struct rt_slice common_prefix(struct keys_span span)
{
	struct rt_slice key = span.key, end = span.end;
	if (keyspace_span_is_single(span) ||
		(!is_unbounded(span) && keyspace_key_order(end, key) <= 0))
		return key;
	uint32_t len = 0;
	while (!is_unbounded(span) && len < key.len && len < end.len && key.p[len] == end.p[len])
		len++;
	len += len < key.len && len + 1 == end.len && key.p[len] + 1 == end.p[len];
	return (struct rt_slice){ key.p, len };
}

/* Whether the span can hold both keys that begin with the usual slash and others. */
static bool is_mixed(struct key_root root, struct keys_span span)
{
	if (!root.is_slashed || common_prefix(span).len > 0)
		return false;
	return keyspace_key_order(span.key, rt_slice_str("0")) < 0 &&
	       (is_unbounded(span) || keyspace_key_order(span.end, rt_slice_str("/")) > 0);
}

static void put_holder_path(struct key_root root, struct keys_span span, struct rt_buf *out)
{
	if (is_mixed(root, span))
		rt_buf_slice(out, root.path);
	else
		key_directory_path(root, common_prefix(span), out);
}

void keyspace_span_path(const struct keys_space *space, struct keys_span span, struct rt_buf *out)
{
	struct key_root root = keyspace_key_root(space->root, space->dialect);
	if (keyspace_span_is_single(span))
		key_path(root, span.key, out);
	else
		put_holder_path(root, span, out);
}

/* The overlapping directories that the index does not find. */
struct outer_directories {
	uint32_t count;
	/* The three extra slots are for the root and, twice, the directory of unslashed keys. */
	const struct znode *v[KEYS_KEY_DEPTH + 3];
};

static const struct znode *nearest(const struct keyspace *ks, struct rt_buf *path)
{
	const struct znode *n = state_find(ks->state, rt_buf_view(path));
	n = n != NULL ? n : state_find_nearest(ks->state, rt_buf_view(path));
	rt_buf_clear(path);
	return n;
}

static void find_outer(
	const struct keyspace *ks, struct keys_span span, struct outer_directories *ret)
{
	struct key_root root = root_of(ks);
	uint8_t storage[USUAL_PATH_BYTES];
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	rt_buf_borrow(&path, storage, sizeof storage);
	put_holder_path(root, span, &path);
	const struct znode *holder = nearest(ks, &path);
	ret->count = 0;
	ret->v[ret->count++] = holder;
	key_directory_path(root, span.key, &path);
	for (const struct znode *n = nearest(ks, &path); n != holder;
		n = tree_at(ks->state, n->parent)) {
		ASSERT(ret->count <= KEYS_KEY_DEPTH + 1);
		ret->v[ret->count++] = n;
	}
	if (is_mixed(root, span)) {
		key_directory_path(root, rt_slice_str(""), &path);
		ret->v[ret->count++] = nearest(ks, &path);
	}
}

/* Returns a zxid after which no child of the directory has been deleted. It never decreases. */
static int64_t last_deletion(const struct znode *directory)
{
	const struct kids *k = znode_kids(directory);
	return k->created < 0 ? -k->created : k->pzxid;
}

/* Consul's clients reload when an index rises, so a new key must not raise its siblings', as pzxid would. A directory
 * needs no count of created children, and keeps its last deletion there instead, negated to tell the two apart. */
int64_t keyspace_next_counter(const struct op_context *c, const struct znode *n, bool came)
{
	if (c->level < DISK_PRICE_LEVEL ||
		(znode_part(n) != PART_DIRECTORY && znode_part(n) != PART_ROOT) ||
		keyspace_of(c->s, n)->stored.dialect != KEYS_DIALECT_CONSUL)
		return znode_created(n) + came;
	return came ? -last_deletion(n) : -c->zxid;
}

static int64_t last_zxid(const struct keyspace *ks, struct keys_span span)
{
	bool is_single = keyspace_span_is_single(span);
	const struct znode *key = is_single ? find_key(ks, span.key) : NULL;
	if (key != NULL)
		return znode_written(key).mzxid;
	struct outer_directories outer;
	find_outer(ks, span, &outer);
	int64_t zxid = is_single ? 0 : span_summary(ks, span).item.change;
	for (uint32_t i = 0; i < outer.count; i++)
		if (last_deletion(outer.v[i]) > zxid)
			zxid = last_deletion(outer.v[i]);
	return zxid;
}

int64_t keyspace_last_change(const struct keyspace *ks, struct keys_span span)
{
	if (ks == NULL)
		return keyspace_info(ks).revision;
	int64_t revision = revision_at(ks, last_zxid(ks, span));
	if (revision < ks->stored.base_revision)
		return ks->stored.base_revision;
	/* A directory can change without a key. */
	return revision < revision_of(ks) ? revision : revision_of(ks);
}

/* --- access */

struct access keyspace_access(const struct access_caller *who, uint32_t rights,
	const struct keys_space *space, struct keys_span span, struct rt_slice path)
{
	if (space->dialect != KEYS_DIALECT_ETCD || keyspace_span_is_single(span))
		return access_begin(who, rights, path);
	return access_begin_range(
		who, rights, path, space->root, (struct policy_range){ span.key, span.end });
}

bool span_directories_permit(const struct keyspace *ks, struct keys_span span, uint32_t perms,
	struct keyspace_reader *reader)
{
	struct outer_directories outer;
	find_outer(ks, span, &outer);
	for (uint32_t i = 0; i < outer.count; i++)
		if (!access_decide(&reader->access, perms, state_acl(ks->state, outer.v[i])))
			return false;
	return true;
}

bool keyspace_may_list(const struct keyspace *ks, struct keys_span span, struct rt_slice key,
	struct keyspace_reader *reader)
{
	ASSERT(keyspace_span_has(span, key));
	uint8_t storage[USUAL_PATH_BYTES];
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	rt_buf_borrow(&path, storage, sizeof storage);
	put_holder_path(root_of(ks), span, &path);
	const struct znode *holder = nearest(ks, &path);
	key_path(root_of(ks), key, &path);
	const struct znode *n = nearest(ks, &path);
	rt_buf_done(&path);
	for (; n != holder; n = tree_at(ks->state, n->parent)) {
		reader->examined++;
		if (!access_decide(&reader->access, WIRE_PERM_READ, state_acl(ks->state, n)))
			return false;
	}
	uint32_t given = common_prefix(span).len;
	return given == key.len || key.p[given] == '/' ||
	       access_decide(&reader->access, WIRE_PERM_READ, state_acl(ks->state, holder));
}

struct read_check {
	const struct state *state;
	struct keyspace_reader *reader;
	uint32_t last_acl; /* the last ACL that was found to permit */
	int err;
};

static enum index_step check_part(void *arg, const struct index_summary *part)
{
	struct read_check *check = arg;
	struct keyspace_reader *reader = check->reader;
	if (part->item.acl == INDEX_MIXED_ACLS)
		return INDEX_SPLIT;
	reader->examined++;
	if (part->item.acl == check->last_acl)
		return INDEX_NEXT;
	check->last_acl = part->item.acl;
	if (!access_decide(&reader->access, WIRE_PERM_READ, acl_at(check->state, part->item.acl)))
		check->err = ZK_NO_AUTH;
	else if (reader->access.memo->checked_bytes > WIRE_CHECKED_BYTES_MAX)
		check->err = ZK_OVER_LIMIT;
	return check->err == ZK_OK ? INDEX_NEXT : INDEX_STOP;
}

static int may_read_znode(
	const struct state *s, const struct znode *n, struct keyspace_reader *reader)
{
	if (!access_decide(&reader->access, WIRE_PERM_READ, state_acl(s, n)))
		return ZK_NO_AUTH;
	return reader->access.memo->checked_bytes > WIRE_CHECKED_BYTES_MAX ? ZK_OVER_LIMIT : ZK_OK;
}

int keyspace_may_read(const struct state *s, const struct keys_space *space,
	const struct keyspace *ks, struct keys_span span, struct keyspace_reader *reader)
{
	if (reader->access.roles == POLICY_REFUSED)
		return ZK_NO_AUTH;
	if (ks == NULL) /* as if this request had created it */
		return space->flags & KEYS_SPACE_FLAG_CLOSED
			       ? ZK_OK
			       : may_read_znode(s, state_find_nearest(s, space->root), reader);
	bool is_single = keyspace_span_is_single(span);
	const struct znode *key = is_single ? find_key(ks, span.key) : NULL;
	if (key != NULL)
		return may_read_znode(s, key, reader);
	if (!span_directories_permit(ks, span, WIRE_PERM_READ, reader))
		return ZK_NO_AUTH;
	if (reader->access.memo->checked_bytes > WIRE_CHECKED_BYTES_MAX)
		return ZK_OVER_LIMIT;
	struct read_check check = { .state = s, .reader = reader };
	struct bounds b = bounds_of(span);
	if (!is_single)
		(void)key_index_visit(&ks->index, &b.from, end_of(&b), check_part, &check);
	return check.err;
}
