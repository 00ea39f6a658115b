/* The index: which blocks have changes of a path, or of a session.
 *
 * A B-tree on paths would dirty a page for every change. Instead the keys of a segment of blocks are collected in
 * memory, and written once, as a hash table with a row for each bucket. A lookup reads one row for each segment. Keys
 * are hashes, so a lookup may name a block too many, but never one too few. */
#include "daemon/history/history_int.h"

#include <stdcountof.h>

#include "daemon/base/minmax.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define INDEXED_DEPTH 8u /* deeper subtrees share the key of their ancestor at this depth */
#define POSTINGS_STEP (32u << 10)
#define BUCKET_POSTINGS 576u /* which fit a page */
#define BUCKET_BITS_MAX 10u
/* Of the open segment, looked up at a time. It has no table, and a page of changes should not pay for all of it. */
#define OPEN_BLOCKS 8u
#define SEGMENTS_MIN 16u /* in a full file */

/* ---- keys ---- */

static uint32_t path_key(const struct history *h, enum key_kind kind, struct rt_slice path)
{
	return (uint32_t)rt_hash(path.p, path.len, h->meta.hash_seed + kind) | 1;
}

static uint32_t session_key(const struct history *h, enum key_kind kind, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, h->meta.hash_seed + kind) | 1;
}

void keys_add_path(
	const struct history *h, struct keys *keys, enum key_kind kind, struct rt_slice path)
{
	ASSERT(keys->count < countof(keys->v));
	keys->v[keys->count++] = path_key(h, kind, path);
}

void keys_add_session(const struct history *h, struct keys *keys, enum key_kind kind, int64_t id)
{
	ASSERT(keys->count < countof(keys->v));
	keys->v[keys->count++] = session_key(h, kind, id);
}

struct keys keys_of_subtree(const struct history *h, struct rt_slice path)
{
	struct keys keys = { 0 };
	if (path.len == 1)
		return keys;
	keys_add_path(h, &keys, KEY_NODE, path);
	uint32_t end = 1;
	for (uint32_t depth = 0; end < path.len; end++)
		if (path.p[end] == '/' && ++depth == INDEXED_DEPTH)
			break;
	keys_add_path(h, &keys, KEY_BELOW, rt_slice_of(path.p, end));
	return keys;
}

struct keys keys_of_folds(const struct history *h)
{
	return (struct keys){ .v = { session_key(h, KEY_FOLD, 0) }, .count = 1 };
}

/* ---- the open segment ---- */

static void post(struct postings *p, uint32_t key)
{
	uint32_t *seen = &p->seen[(key >> 1) % SEEN_KEYS];
	if (*seen == key)
		return;
	*seen = key;
	if (p->count == p->cap) {
		p->cap += POSTINGS_STEP;
		p->v = rt_realloc(p->v, p->cap * sizeof *p->v);
	}
	p->v[p->count++] = (struct posting){ key, p->block };
}

void postings_add(const struct history *h, struct postings *p, const struct record *record)
{
	const struct wire_history_change *c = &record->change;
	int64_t command;
	if (command_of_change(c, &command))
		post(p, session_key(h, KEY_COMMAND, command));
	if (!change_is_of_node(c)) {
		post(p, session_key(h, KEY_SESSION, c->session_id));
		return;
	}
	int64_t owner = (c->after.exists ? &c->after : &c->before)->stat.ephemeral_owner;
	if (c->session_id != 0)
		post(p, session_key(h, KEY_ACTOR, c->session_id));
	if (owner != 0)
		post(p, session_key(h, KEY_ACTOR, owner));
	struct rt_slice parent = path_parent(c->path);
	bool folds_siblings = record->fold.count > 0 && record->fold.of_siblings;
	post(p, path_key(h, KEY_NODE, c->path));
	post(p, path_key(h, KEY_CHILD, parent));
	if (record->fold.count > 0)
		post(p, keys_of_folds(h).v[0]);
	if (folds_siblings)
		post(p, path_key(h, KEY_CHILD_FOLD, parent));
	if (change_is_structural(c)) {
		post(p, path_key(h, KEY_CHILD_SET, parent));
		post(p, path_key(h, KEY_CHILD_SET_UP, path_parent(parent)));
	}
	for (uint32_t end = 1, depth = 0; end < c->path.len && depth < INDEXED_DEPTH; end++) {
		if (c->path.p[end] != '/')
			continue;
		post(p, path_key(h, KEY_BELOW, rt_slice_of(c->path.p, end)));
		depth++;
	}
}

void postings_end_block(struct postings *p)
{
	memset(p->seen, 0, sizeof p->seen);
	p->block++;
}

void postings_done(struct postings *p) { rt_free(p->v); }

void index_add(struct history *h, const struct record *record)
{
	struct index *x = &h->index;
	postings_add(h, &x->postings, record);
	if (record->fold.count > 0 && record->fold.last_zxid > x->open_fold_zxid)
		x->open_fold_zxid = record->fold.last_zxid;
}

static uint32_t bucket_of(uint32_t key, uint32_t bits) { return bits > 0 ? key >> (32 - bits) : 0; }

static int64_t bucket_id(int64_t first_block, uint32_t bucket)
{
	return first_block << BUCKET_BITS_MAX | bucket;
}

static void add_sealed(struct index *x, struct segment segment)
{
	x->sealed = rt_array_grow(x->sealed, x->sealed_count, sizeof *x->sealed);
	x->sealed[x->sealed_count++] = segment;
	x->open_block = segment.end_block;
}

/* A counting sort puts the postings into their buckets. */
void index_write_postings(
	struct history *h, struct segment *s, const struct postings *all, uint64_t block_bytes)
{
	uint32_t bits = 0;
	while (bits < BUCKET_BITS_MAX && all->count >> bits > BUCKET_POSTINGS)
		bits++;
	size_t *ends = rt_calloc((1u << bits) + 1, sizeof *ends);
	uint8_t *bytes = rt_alloc(all->count * DISK_HISTORY_POSTING_BYTES + 1);
	for (size_t i = 0; i < all->count; i++)
		ends[bucket_of(all->v[i].key, bits) + 1] += DISK_HISTORY_POSTING_BYTES;
	for (uint32_t bucket = 1; bucket < 1u << bits; bucket++)
		ends[bucket] += ends[bucket - 1];
	for (size_t i = 0; i < all->count; i++) {
		const struct posting *p = &all->v[i];
		size_t *at = &ends[bucket_of(p->key, bits)];
		disk_history_posting_store(
			bytes + *at, &(struct disk_history_posting){ p->key, (uint16_t)p->block });
		*at += DISK_HISTORY_POSTING_BYTES;
	}
	file_delete_range(h->file, TABLE_POSTINGS, bucket_id(s->first_block, 0),
		bucket_id(s->first_block + 1, 0));
	for (uint32_t bucket = 0; bucket < 1u << bits; bucket++) {
		size_t from = bucket > 0 ? ends[bucket - 1] : 0;
		file_put(h->file, TABLE_POSTINGS, bucket_id(s->first_block, bucket),
			rt_slice_str(""), rt_slice_of(bytes + from, ends[bucket] - from));
	}
	s->bucket_bits = bits;
	s->bytes = block_bytes + (uint64_t)all->block * DISK_HISTORY_BLOCK_BYTES +
		   all->count * DISK_HISTORY_POSTING_BYTES;
	h->uncommitted_bytes += all->count * DISK_HISTORY_POSTING_BYTES;
	rt_free(bytes);
	rt_free(ends);
}

void index_write_segment(struct history *h, const struct segment *s)
{
	uint8_t head[DISK_HISTORY_SEGMENT_BYTES + DISK_HISTORY_SEGMENT_FOLDS_BYTES +
		     DISK_HISTORY_SEGMENT_SIZE_BYTES];
	disk_history_segment_store(
		head, &(struct disk_history_segment){ s->end_block, s->bucket_bits });
	disk_history_segment_folds_store(head + DISK_HISTORY_SEGMENT_BYTES,
		&(struct disk_history_segment_folds){
			s->used_end_block, s->fold_zxid, s->is_thinned });
	disk_history_segment_size_store(head + sizeof head - DISK_HISTORY_SEGMENT_SIZE_BYTES,
		&(struct disk_history_segment_size){ s->bytes });
	file_put(h->file, TABLE_SEGMENTS, s->first_block, rt_slice_of(head, sizeof head),
		rt_slice_str(""));
}

static void seal(struct history *h)
{
	struct index *x = &h->index;
	struct segment s = { .first_block = x->open_block,
		.used_end_block = h->meta.next_block,
		.end_block = h->meta.next_block,
		.fold_zxid = x->open_fold_zxid };
	index_write_postings(h, &s, &x->postings, x->open_bytes);
	index_write_segment(h, &s);
	add_sealed(x, s);
	h->meta.open_block = x->open_block;
	x->postings.count = x->postings.block = 0;
	x->open_bytes = 0;
	x->open_fold_zxid = 0;
}

/* A lookup in a cold file waits for the disk once for each segment, so segments are as large as memory allows. */
static size_t most_postings(const struct history *h)
{
	return POSTINGS_STEP + h->options.query_bytes / 6 / sizeof(struct posting);
}

void index_end_block(struct history *h, uint64_t bytes)
{
	struct index *x = &h->index;
	postings_end_block(&x->postings);
	x->open_bytes += bytes;
	/* A segment's index goes only with its last block, so it has to be small beside the bound. */
	if (h->meta.next_block - x->open_block >= SEGMENT_BLOCKS ||
		x->postings.count >= most_postings(h) ||
		x->open_bytes + x->postings.count * DISK_HISTORY_POSTING_BYTES >=
			h->allowed_bytes / SEGMENTS_MIN)
		seal(h);
}

/* ---- all segments ---- */

void index_reset(struct history *h)
{
	rt_free(h->index.sealed);
	postings_done(&h->index.postings);
	h->index = (struct index){ 0 };
}

static void load_sealed(struct history *h)
{
	struct index *x = &h->index;
	struct file_row row;
	int64_t covered = h->meta.first_block;
	for (int64_t id = 0; file_get(h->file, TABLE_SEGMENTS, SEEK_AT_OR_AFTER, id, &row);) {
		struct disk_history_segment s;
		if (disk_history_segment_decode(&row.head, &s) != 0 || row.id > covered ||
			s.end_block <= covered || s.end_block - row.id > SEGMENT_BLOCKS ||
			s.bucket_bits > BUCKET_BITS_MAX)
			break;
		struct disk_history_segment_folds folds = { .used_end_block = s.end_block };
		if ((rt_left(&row.head) > 0 &&
			    disk_history_segment_folds_decode(&row.head, &folds) != 0) ||
			folds.used_end_block <= row.id || folds.used_end_block > s.end_block)
			break;
		struct disk_history_segment_size size;
		/* A segment without a recorded size is assumed to have been full. */
		if (disk_history_segment_size_decode(&row.head, &size) != 0)
			size.bytes = h->allowed_bytes / SEGMENTS_MIN /
				     (uint64_t)(s.end_block - row.id) *
				     (uint64_t)(folds.used_end_block - row.id);
		add_sealed(
			x, (struct segment){ row.id, folds.used_end_block, s.end_block,
				   folds.fold_zxid, s.bucket_bits, folds.is_thinned, size.bytes });
		id = covered = s.end_block;
	}
	x->open_block = h->meta.open_block;
	if (covered < x->open_block || h->meta.next_block - x->open_block >= SEGMENT_BLOCKS)
		file_corrupt(h->file, TABLE_SEGMENTS, covered); /* H3: a segment has every block */
}

void index_load(struct history *h)
{
	struct index *x = &h->index;
	if (x->is_loaded)
		return;
	x->is_loaded = true;
	blobs_load(&h->blobs, h->file);
	load_sealed(h);
	int64_t block = x->open_block > h->meta.first_block ? x->open_block : h->meta.first_block;
	x->postings.block = (uint32_t)(block - x->open_block);
	struct disk_history_block head;
	struct rt_reader r;
	for (; block < h->meta.next_block && block_head(h, block, &head) &&
		block_read(h, block, &r);
		block++) {
		for (struct record record; record_decode(&r, &record);)
			index_add(h, &record);
		postings_end_block(&x->postings);
		x->open_bytes += head.stored_bytes;
	}
	history_access_migrate(h);
}

void index_prune(struct history *h)
{
	struct index *x = &h->index;
	size_t gone = 0;
	while (gone < x->sealed_count && x->sealed[gone].end_block <= h->meta.first_block)
		gone++;
	if (gone == 0)
		return;
	int64_t kept = x->sealed[gone - 1].end_block;
	file_delete_before(h->file, TABLE_SEGMENTS, kept);
	file_delete_before(h->file, TABLE_POSTINGS, bucket_id(kept, 0));
	x->sealed_count -= gone;
	memmove(x->sealed, x->sealed + gone, x->sealed_count * sizeof *x->sealed);
}

/* ---- lookups ---- */

static void mark(struct candidates *c, uint32_t block)
{
	if (block < SEGMENT_BLOCKS)
		c->bits[block / 64] |= UINT64_C(1) << block % 64;
}

/* The postings are in the order of their blocks. */
static void find_open(struct history *h, uint32_t key, struct candidates *c)
{
	const struct postings *p = &h->index.postings;
	uint32_t first = (uint32_t)(c->first_block - h->index.open_block);
	size_t low = 0;
	for (size_t high = p->count; low < high;) {
		size_t middle = low + (high - low) / 2;
		if (p->v[middle].block < first)
			low = middle + 1;
		else
			high = middle;
	}
	for (size_t i = low; i < p->count && p->v[i].block - first < OPEN_BLOCKS; i++)
		if (p->v[i].key == key)
			mark(c, p->v[i].block - first);
}

static void find_sealed(
	struct history *h, const struct segment *s, uint32_t key, struct candidates *c)
{
	int64_t id = bucket_id(s->first_block, bucket_of(key, s->bucket_bits));
	struct file_row row;
	if (!file_get(h->file, TABLE_POSTINGS, SEEK_EXACT, id, &row)) {
		file_corrupt(h->file, TABLE_POSTINGS, id);
		return;
	}
	h->work_bytes -= row.body.len + ROW_WORK_BYTES;
	struct rt_reader r = rt_reader_of(row.body.p, row.body.len);
	struct disk_history_posting p;
	while (rt_left(&r) > 0 && disk_history_posting_decode(&r, &p) == 0)
		if (p.key == key)
			mark(c, p.block);
}

static const struct segment *sealed_segment_of(const struct index *x, int64_t block)
{
	size_t low = 0;
	for (size_t high = x->sealed_count; low < high;) {
		size_t middle = low + (high - low) / 2;
		if (x->sealed[middle].end_block <= block)
			low = middle + 1;
		else
			high = middle;
	}
	return low < x->sealed_count ? &x->sealed[low] : NULL;
}

int64_t index_segment_of(const struct history *h, int64_t block)
{
	const struct segment *s = sealed_segment_of(&h->index, block);
	return s != NULL ? s->first_block : h->index.open_block;
}

int64_t index_used_block(const struct history *h, int64_t block)
{
	const struct segment *s = sealed_segment_of(&h->index, block);
	return s != NULL && block >= s->used_end_block ? s->used_end_block - 1 : block;
}

int64_t index_next_block(const struct history *h, int64_t block)
{
	const struct segment *s = sealed_segment_of(&h->index, block);
	return s != NULL && block + 1 >= s->used_end_block ? s->end_block : block + 1;
}

struct wire_history_position folds_start(struct history *h, int64_t zxid)
{
	const struct index *x = &h->index;
	size_t i = 0;
	while (i < x->sealed_count && x->sealed[i].fold_zxid <= zxid)
		i++;
	if (i == x->sealed_count && x->open_fold_zxid <= zxid)
		return position_after(h->meta.zxid);
	int64_t first = i < x->sealed_count ? x->sealed[i].first_block : x->open_block;
	struct disk_history_block head;
	/* H6. The first blocks may have folds that begin before meta.oldest_zxid and end after it. */
	if (first <= h->meta.first_block || !block_head(h, first - 1, &head))
		return position_after(0);
	return (struct wire_history_position){ head.last_zxid, head.last_index + 1 };
}

static void find_any(
	struct history *h, int64_t block, const struct keys *keys, struct candidates *ret)
{
	const struct segment *s = sealed_segment_of(&h->index, block);
	ret->first_block = s != NULL ? s->first_block
				     : block - (block - h->index.open_block) % OPEN_BLOCKS;
	ret->used_end_block = ret->end_block =
		s != NULL ? s->end_block
			  : min_i64(h->meta.next_block, ret->first_block + OPEN_BLOCKS);
	/* H3: a segment has every block */
	ASSERT(ret->first_block <= block && block < ret->end_block);
	memset(ret->bits, keys->count == 0 ? 0xff : 0, sizeof ret->bits);
	if (s != NULL)
		ret->used_end_block = s->used_end_block;
	for (uint32_t i = 0; i < keys->count; i++) {
		if (s != NULL)
			find_sealed(h, s, keys->v[i], ret);
		else
			find_open(h, keys->v[i], ret);
	}
}

void index_find(struct history *h, int64_t block, const struct keys *keys, struct candidates *ret)
{
	find_any(h, block, keys, ret);
	if (!keys->needs_fold)
		return;
	struct keys folds = keys_of_folds(h);
	struct candidates folded;
	find_any(h, block, &folds, &folded);
	for (size_t i = 0; i < countof(ret->bits); i++)
		ret->bits[i] &= folded.bits[i];
}
