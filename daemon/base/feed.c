#include "daemon/base/feed.h"

#include "schema/runtime/rt_mem.h"

#define CHUNK_BYTES (64u << 10)
#define KEEP_RECORDS 1024u /* of changes and of results, from one use to the next */
#define CHANGE_BYTES 512u  /* with its past, and the block of a small node that it keeps alive */

struct feed_chunk {
	struct feed_chunk *next;
	size_t used;
	size_t cap;
	uint8_t bytes[];
};

void feed_init(struct feed_batch *b) { *b = (struct feed_batch){ 0 }; }

static void drop_blobs(struct feed_batch *b, uint32_t from)
{
	for (uint32_t i = from; i < b->change_count; i++) {
		const struct change *c = &b->changes[i];
		if (change_is_node(c)) {
			rt_blob_unref(c->node.data);
			rt_blob_unref(c->node.readers);
			rt_blob_unref(c->node.parent_readers);
			rt_blob_unref(c->node.earlier_readers);
		} else if (c->kind == CHANGE_RESULTS) {
			rt_blob_unref(c->results.bytes);
		}
	}
}

void feed_clear(struct feed_batch *b)
{
	drop_blobs(b, 0);
	while (b->held_count > 0)
		rt_blob_unref(b->held[--b->held_count]);
	b->change_count = 0;
	b->provenance = b->spares_key_pasts = false;
	b->entry_count = b->max_pasts = b->max_changes = 0;
	b->captured_bytes = 0;
	b->last_zxid = 0;
	b->last_time_ms = 0;
	b->mark = (struct feed_mark){ 0 };
	b->quota = (struct feed_quota){ 0 };
	b->ephemerals_refused = b->lists_refused = 0;
	b->expanded_bytes = 0;
	for (size_t i = 0; i < LIMIT_IO_THREADS; i++) {
		b->results[i].count = 0;
		if (b->results[i].cap > KEEP_RECORDS) {
			rt_free(b->results[i].v);
			b->results[i] = (struct feed_results){ 0 };
		}
	}
	if (b->change_cap > KEEP_RECORDS) {
		rt_free(b->changes);
		b->changes = NULL;
		b->change_cap = 0;
	}
	/* one ordinary chunk stays for the next use */
	struct feed_chunk *keep = NULL;
	while (b->chunks != NULL) {
		struct feed_chunk *c = b->chunks;
		b->chunks = c->next;
		if (keep == NULL && c->cap == CHUNK_BYTES)
			keep = c;
		else
			rt_free(c);
	}
	if (keep != NULL) {
		keep->next = NULL;
		keep->used = 0;
		b->chunks = keep;
	}
}

bool feed_is_full(const struct feed_batch *b)
{
	return b->change_count > LIMIT_APPLY_CHANGES || b->expanded_bytes > LIMIT_APPLY_BYTES;
}

uint64_t feed_bytes(const struct feed_batch *b)
{
	return (uint64_t)b->change_count * CHANGE_BYTES + b->expanded_bytes;
}

void feed_done(struct feed_batch *b)
{
	feed_clear(b);
	rt_free(b->chunks);
	rt_free(b->changes);
	rt_free(b->entries);
	rt_free(b->held);
	for (size_t i = 0; i < LIMIT_IO_THREADS; i++)
		rt_free(b->results[i].v);
	feed_init(b);
}

struct change *feed_change(struct feed_batch *b)
{
	if (b->change_count == b->change_cap) {
		/* Doubling would waste tens of megabytes on the largest entries. */
		uint32_t more = b->change_cap < LIMIT_APPLY_CHANGES ? b->change_cap
								    : b->change_cap / 4;
		b->change_cap += more > 0 ? more : 64;
		b->changes = rt_realloc(b->changes, b->change_cap * sizeof *b->changes);
	}
	return &b->changes[b->change_count++];
}

void feed_truncate(struct feed_batch *b, uint32_t count)
{
	ASSERT(count <= b->change_count);
	drop_blobs(b, count);
	b->change_count = count;
}

struct result *feed_result(
	struct feed_batch *b, struct feed_origin to, enum result_kind kind, int64_t zxid)
{
	ASSERT(to.shard < LIMIT_IO_THREADS);
	struct feed_results *rs = &b->results[to.shard];
	RT_MAKE_ROOM(rs->v, rs->count, rs->cap, 64);
	struct result *r = &rs->v[rs->count++];
	memset(r, 0, sizeof *r);
	r->kind = kind;
	r->zxid = zxid;
	r->reply_zxid = zxid;
	r->conn = to.conn;
	return r;
}

struct feed_entry *feed_entry(struct feed_batch *b, int64_t zxid, int64_t time_ms)
{
	RT_MAKE_ROOM(b->entries, b->entry_count, b->entry_cap, 16);
	struct feed_entry *e = &b->entries[b->entry_count++];
	*e = (struct feed_entry){ .zxid = zxid,
		.time_ms = time_ms,
		.first_change = b->change_count,
		.member = -1,
		.silence_ms = -1 };
	return e;
}

void *feed_calloc(struct feed_batch *b, size_t bytes, size_t align)
{
	uint8_t *p = feed_alloc(b, bytes + align - 1);
	return memset(p + -(uintptr_t)p % align, 0, bytes);
}

struct change_past *feed_past(struct feed_batch *b)
{
	return feed_calloc(b, sizeof(struct change_past), _Alignof(struct change_past));
}

struct change_key *feed_key(struct feed_batch *b)
{
	return feed_calloc(b, sizeof(struct change_key), _Alignof(struct change_key));
}

uint8_t *feed_alloc(struct feed_batch *b, size_t n)
{
	struct feed_chunk *c = b->chunks;
	if (c == NULL || n > c->cap - c->used) {
		size_t cap = n > CHUNK_BYTES ? n : CHUNK_BYTES;
		c = rt_alloc(sizeof *c + cap);
		*c = (struct feed_chunk){ .next = b->chunks, .cap = cap };
		b->chunks = c;
	}
	uint8_t *p = c->bytes + c->used;
	c->used += n;
	return p;
}

void feed_hold(struct feed_batch *b, struct rt_blob *blob)
{
	RT_MAKE_ROOM(b->held, b->held_count, b->held_cap, 16);
	b->held[b->held_count++] = rt_blob_ref(blob);
}

struct rt_slice feed_copy(struct feed_batch *b, struct rt_slice s)
{
	if (s.p == NULL)
		return s;
	uint8_t *p = feed_alloc(b, s.len);
	if (s.len != 0)
		memcpy(p, s.p, s.len);
	return (struct rt_slice){ p, s.len };
}
