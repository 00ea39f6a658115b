/* Chunks, and in each of them changes from the front, and from the back the entries of the lists that say who may read,
 * where not everybody may. A list that stands in the chunk's newest two places is not written again, and neither is the
 * beginning of a path that the last one written in full has as well. So a change takes some ten bytes, whose form
 * put_record says; hashes are made again when it is read, which few are.
 *
 * An inverted index says which chunks concern a path, so that a client does not pay for everybody else's changes. It is
 * a hash table whose chains run through the chunks, newest first. An entry is stored at the back of the chunk that it
 * stands for and goes with it, so nothing is ever unlinked: a chain ends where it leaves the ring.
 *
 * R1  chunks [first, first + count) are there, oldest first, none of them empty
 * R2  everything above `floor` is in them
 * R3  whoever has read a chunk to its end knows the same last_zxid, last_number and whole as the chunk, so that it can
 *     go on
 * R4  for each of its changes, a chunk has index entries for the node, for the parent's children if they changed, and
 *     for the descendants of the first INDEXED_LEVELS ancestors */
#include "daemon/core/recent/srv_ring.h"

#include "daemon/core/recent/ended_acls.h"
#include "daemon/core/state/view.h"
#include "schema/runtime/rt_mem.h"

#define ENDED_ACLS_SHARE 4u /* they take at most this fraction of max_bytes */
#define CHUNK_BYTES (8u << 10)
#define COUNTED_BYTES 40u /* besides its path: see srv_ring_new */
#define INDEXED_LEVELS 12u
#define BYTES_PER_BUCKET 2048u /* of max_bytes */
#define BUCKETS_MAX (1u << 20)
/* An index entry's address is its chunk's number and its distance from that chunk's end; 0 is none. The entry holds
 * some bits of its key, and how far below its own address the next one of the chain is. */
#define OFFSET_BITS 14
#define DISTANCE_BITS 40
#define ENTRIES_MAX_BYTES ((INDEXED_LEVELS + 2) * sizeof(uint64_t))
/* A filter that has read so many entries for each chunk gives up, since reading the chunks costs little more. */
#define FILTER_ENTRIES_PER_CHUNK 512u

struct chunk {
	int64_t last_zxid; /* 0 in an empty one: the first is told in full */
	uint32_t last_number;
	size_t cap;
	size_t counted;
	size_t used;
	size_t whole; /* where the last path stands that was written in full, and its length */
	uint32_t whole_len;
	size_t lists_from; /* they fill the room from here to the end */
	size_t lists[2];   /* the newest of a node and of a parent; 0 for none */
	uint64_t indexed_parent; /* the hash of the last path whose ancestors were indexed here */
	uint8_t bytes[];
};

struct srv_ring_filter {
	uint64_t first_chunk;
	struct srv_ring_cursor end;
	uint64_t entries_left; /* at 0, everything counts as selected */
	uint8_t selected[];    /* a bit for each chunk from the first to that of `end` */
};

/* The first byte of a record: the kind, and what else there is. */
#define KIND_BITS 7
#define HAS_PARENT 8
#define HAS_READERS 16
#define HAS_PARENT_READERS 32
#define IS_NEXT 64 /* zxid and number are one more than the last ones, and left out */
/* That byte and six numbers. */
#define HEAD_MAX_BYTES (1 + 6 * 10)

struct record {
	enum change_kind kind;
	bool has_parent;
	int64_t zxid;
	uint32_t number;
	size_t readers; /* places in the chunk, 0 for none: a change is there before them */
	size_t parent_readers;
	uint32_t kept; /* so much of the path is that of the last whole one; 0 when this is one */
	struct rt_slice rest;
};

struct srv_ring {
	uint64_t max_bytes;
	uint64_t hash_seed;
	uint64_t bytes;
	uint64_t counted; /* at least as many */
	int64_t floor;
	bool replays;
	uint64_t first;
	uint64_t count;
	uint64_t cap; /* of chunks, a power of two */
	struct chunk **chunks;
	uint64_t *buckets;     /* the address of each chain's newest entry */
	uint32_t bucket_count; /* a power of two */
	int64_t roles_zxid;
	struct ended_acls ended;
};

static struct chunk **slot(const struct srv_ring *r, uint64_t number)
{
	return &r->chunks[number & (r->cap - 1)];
}

struct srv_ring *srv_ring_new(uint64_t max_bytes, uint64_t hash_seed, int64_t zxid)
{
	struct srv_ring *r = rt_alloc(sizeof *r);
	*r = (struct srv_ring){ .max_bytes = max_bytes, .hash_seed = hash_seed, .floor = zxid };
	r->replays = max_bytes > 0;
	ended_acls_init(&r->ended);
	r->bucket_count = 64;
	while (r->bucket_count < BUCKETS_MAX && r->bucket_count < max_bytes / BYTES_PER_BUCKET)
		r->bucket_count *= 2;
	r->buckets = rt_calloc(r->bucket_count, sizeof *r->buckets);
	return r;
}

void srv_ring_free(struct srv_ring *r)
{
	if (r == NULL)
		return;
	for (uint64_t i = 0; i < r->count; i++)
		rt_free(*slot(r, r->first + i));
	ended_acls_done(&r->ended);
	rt_free(r->buckets);
	rt_free(r->chunks);
	rt_free(r);
}

void srv_ring_resize(struct srv_ring *r, uint64_t max_bytes) { r->max_bytes = max_bytes; }

int64_t srv_ring_floor(const struct srv_ring *r) { return r->floor; }
bool srv_ring_replays(const struct srv_ring *r) { return r->replays; }
uint64_t srv_ring_hash_seed(const struct srv_ring *r) { return r->hash_seed; }
uint64_t srv_ring_bytes(const struct srv_ring *r) { return r->bytes + r->ended.bytes; }

/* What it has taken of max_bytes: all of its memory, and more when that is well used. */
static size_t chunk_counts(const struct chunk *c)
{
	return c->counted > c->cap ? c->counted : c->cap;
}

static void trim_ended_acls(struct srv_ring *r)
{
	ended_acls_trim(&r->ended, r->floor, r->max_bytes / ENDED_ACLS_SHARE);
}

/* Takes the oldest chunk away; its memory, or NULL when it is none for everyday use. */
static struct chunk *drop_first(struct srv_ring *r)
{
	struct chunk *c = *slot(r, r->first);
	r->floor = c->last_zxid; /* R2 */
	trim_ended_acls(r);
	r->bytes -= c->cap;
	r->counted -= chunk_counts(c);
	r->first++;
	r->count--;
	if (c->cap == CHUNK_BYTES)
		return c;
	rt_free(c);
	return NULL;
}

static void grow_slots(struct srv_ring *r)
{
	uint64_t cap = r->cap ? r->cap * 2 : 16;
	struct chunk **chunks = rt_alloc(cap * sizeof *chunks);
	for (uint64_t i = 0; i < r->count; i++)
		chunks[(r->first + i) & (cap - 1)] = *slot(r, r->first + i);
	rt_free(r->chunks);
	r->chunks = chunks;
	r->cap = cap;
}

static struct chunk *chunk_new(struct srv_ring *r, size_t need)
{
	size_t cap = need > CHUNK_BYTES ? need : CHUNK_BYTES;
	struct chunk *c = NULL;
	while (r->count > 0 &&
		(r->counted + cap > r->max_bytes || srv_ring_bytes(r) + cap > r->max_bytes)) {
		rt_free(c);
		c = drop_first(r);
	}
	if (c != NULL && cap != CHUNK_BYTES) {
		rt_free(c);
		c = NULL;
	}
	if (c == NULL)
		c = rt_alloc(sizeof *c + cap);
	*c = (struct chunk){ .cap = cap, .lists_from = cap };
	if (r->count == r->cap)
		grow_slots(r);
	*slot(r, r->first + r->count++) = c;
	r->bytes += cap;
	r->counted += cap;
	ASSERT(r->count == 1 || r->bytes <= r->max_bytes);
	return c;
}

static struct rt_slice list_at(const struct chunk *c, size_t at)
{
	uint32_t len;
	if (at == 0)
		return (struct rt_slice){ 0 };
	memcpy(&len, c->bytes + at, sizeof len);
	return rt_slice_of(c->bytes + at + sizeof len, len);
}

static size_t list_room(struct rt_slice list)
{
	return list.p != NULL ? sizeof(uint32_t) + list.len : 0;
}

/* Writes a list unless it is one of the newest two; its place. */
static size_t put_list(struct chunk *c, struct rt_slice list, int which)
{
	if (list.p == NULL)
		return 0;
	for (int i = 0; i < 2; i++)
		if (rt_slice_eq(list_at(c, c->lists[i]), list))
			return c->lists[i];
	c->lists_from -= list_room(list);
	c->lists[which] = c->lists_from;
	memcpy(c->bytes + c->lists_from, &list.len, sizeof list.len);
	if (list.len != 0)
		memcpy(c->bytes + c->lists_from + sizeof list.len, list.p, list.len);
	return c->lists_from;
}

/* Seven bits a byte, the lowest first; all but the last have the eighth. */
static uint8_t *put_number(uint8_t *p, uint64_t v)
{
	for (; v > 127; v >>= 7)
		*p++ = (uint8_t)(v | 128);
	*p++ = (uint8_t)v;
	return p;
}

static uint64_t take_number(const uint8_t **p)
{
	uint64_t v = 0;
	unsigned shift = 0;
	for (; **p > 127; shift += 7)
		v |= (uint64_t)(*(*p)++ & 127) << shift;
	return v | (uint64_t) * (*p)++ << shift;
}

/* How much of a path the last whole one spares; 0 when it is better to write this one whole. */
static uint32_t path_kept(const struct chunk *c, struct rt_slice path)
{
	const uint8_t *whole = c->bytes + c->whole;
	uint32_t n = 0, most = path.len < c->whole_len ? path.len : c->whole_len;
	if (path.len > SRV_RING_ROOM_BYTES)
		return 0;
	while (n < most && whole[n] == path.p[n])
		n++;
	return n >= path.len / 2 ? n : 0;
}

static void put_record(struct chunk *c, const struct record *rec)
{
	uint8_t *p = c->bytes + c->used;
	bool next = rec->zxid - 1 == c->last_zxid && rec->number == c->last_number + 1;
	*p++ = (uint8_t)(rec->kind | (next ? IS_NEXT : 0) | (rec->has_parent ? HAS_PARENT : 0) |
			 (rec->readers != 0 ? HAS_READERS : 0) |
			 (rec->parent_readers != 0 ? HAS_PARENT_READERS : 0));
	if (!next) {
		p = put_number(p, (uint64_t)(rec->zxid - c->last_zxid));
		p = put_number(p, rec->number);
	}
	if (rec->readers != 0)
		p = put_number(p, rec->readers);
	if (rec->parent_readers != 0)
		p = put_number(p, rec->parent_readers);
	p = put_number(p, rec->kept);
	p = put_number(p, rec->rest.len);
	memcpy(p, rec->rest.p, rec->rest.len);
	if (rec->kept == 0) {
		c->whole = (size_t)(p - c->bytes);
		c->whole_len = rec->rest.len;
	}
	c->used = (size_t)(p - c->bytes) + rec->rest.len;
	c->last_zxid = rec->zxid;
	c->last_number = rec->number;
}

/* And moves on behind it. */
static struct record take_record(const struct chunk *c, struct srv_ring_cursor *at)
{
	const uint8_t *p = c->bytes + at->at;
	uint8_t head = *p++;
	struct record rec = { .kind = (enum change_kind)(head & KIND_BITS),
		.has_parent = (head & HAS_PARENT) != 0 };
	rec.zxid = at->zxid + (head & IS_NEXT ? 1 : (int64_t)take_number(&p));
	rec.number = head & IS_NEXT ? at->number + 1 : (uint32_t)take_number(&p);
	if (head & HAS_READERS)
		rec.readers = take_number(&p);
	if (head & HAS_PARENT_READERS)
		rec.parent_readers = take_number(&p);
	rec.kept = (uint32_t)take_number(&p);
	rec.rest.len = (uint32_t)take_number(&p);
	rec.rest.p = p;
	if (rec.kept == 0)
		at->whole = (size_t)(p - c->bytes);
	at->at = (size_t)(p - c->bytes) + rec.rest.len;
	at->zxid = rec.zxid;
	at->number = rec.number;
	return rec;
}

static bool for_watches(const struct change *ch)
{
	return ch->kind == CHANGE_CREATED || ch->kind == CHANGE_DELETED || ch->kind == CHANGE_DATA;
}

static bool changes_parent(const struct change *ch)
{
	return ch->node.parent_id != 0 && ch->kind != CHANGE_DATA;
}

/* A walk along the chain of one key, back to the chunk `oldest`. */
struct chain {
	uint64_t *bucket;
	uint64_t tag, address, oldest;
	uint64_t visited;
};

static struct chain chain_of(const struct srv_ring *r, uint64_t path_hash, unsigned scope, uint64_t oldest)
{
	uint64_t key = rt_hash_u64(path_hash + scope, r->hash_seed);
	uint64_t *bucket = &r->buckets[key & (r->bucket_count - 1)];
	return (struct chain){ .bucket = bucket,
		.tag = key >> DISTANCE_BITS,
		.address = *bucket,
		.oldest = oldest > r->first ? oldest : r->first };
}

/* The next older chunk that has the key; false if there is none. */
static bool chain_next(const struct srv_ring *r, struct chain *chain, uint64_t *ret_chunk)
{
	while (chain->address != 0 && chain->address >> OFFSET_BITS >= chain->oldest) {
		uint64_t number = chain->address >> OFFSET_BITS, entry;
		const struct chunk *c = *slot(r, number);
		memcpy(&entry, c->bytes + c->cap - chain->address % (1u << OFFSET_BITS), sizeof entry);
		uint64_t distance = entry % (UINT64_C(1) << DISTANCE_BITS);
		chain->address = distance != 0 ? chain->address - distance : 0;
		chain->visited++;
		if (entry >> DISTANCE_BITS == chain->tag) {
			*ret_chunk = number;
			return true;
		}
	}
	return false;
}

/* Gives the newest chunk an entry, unless it has it. */
static void index_key(struct srv_ring *r, struct chunk *c, uint64_t path_hash, enum srv_ring_scope scope)
{
	uint64_t number = r->first + r->count - 1, found;
	struct chain chain = chain_of(r, path_hash, scope, number);
	if (chain_next(r, &chain, &found))
		return;
	c->lists_from -= sizeof(uint64_t);
	ASSERT(c->cap - c->lists_from < 1u << OFFSET_BITS);
	uint64_t address = number << OFFSET_BITS | (c->cap - c->lists_from);
	uint64_t distance = *chain.bucket >> OFFSET_BITS >= r->first ? address - *chain.bucket : 0;
	ASSERT(distance >> DISTANCE_BITS == 0);
	uint64_t entry = chain.tag << DISTANCE_BITS | distance;
	memcpy(c->bytes + c->lists_from, &entry, sizeof entry);
	*chain.bucket = address;
}

/* R4 */
static void index_change(struct srv_ring *r, struct chunk *c, const struct change *ch)
{
	uint64_t ancestors[INDEXED_LEVELS], parent = 0;
	unsigned levels = 0;
	struct srv_way way = { 0, r->hash_seed };
	while (srv_way_down(ch->node.path, &way) && way.len < ch->node.path.len) {
		parent = way.hash;
		if (levels < INDEXED_LEVELS)
			ancestors[levels++] = parent;
	}
	index_key(r, c, way.hash, SRV_RING_NODE);
	if (changes_parent(ch))
		index_key(r, c, parent, SRV_RING_CHILDREN);
	for (unsigned i = 0; i < levels && parent != c->indexed_parent; i++)
		index_key(r, c, ancestors[i], SRV_RING_DESCENDANTS);
	c->indexed_parent = parent;
}

static void add(struct srv_ring *r, const struct change *ch, uint32_t number)
{
	struct rt_slice path = ch->node.path, readers = rt_blob_slice(ch->node.readers),
			parent_readers = { 0 };
	if (changes_parent(ch))
		parent_readers = rt_blob_slice(ch->node.parent_readers);
	size_t need = HEAD_MAX_BYTES + ENTRIES_MAX_BYTES + path.len + list_room(readers) +
		      list_room(parent_readers);
	struct chunk *c = r->count > 0 ? *slot(r, r->first + r->count - 1) : NULL;
	if (c == NULL || need > c->lists_from - c->used || c->cap - c->lists_from > CHUNK_BYTES)
		c = chunk_new(r, need);
	index_change(r, c, ch);
	size_t counted = chunk_counts(c);
	uint32_t kept = path_kept(c, path);
	struct record rec = { .kind = ch->kind,
		.has_parent = changes_parent(ch),
		.zxid = ch->zxid,
		.number = number,
		.readers = put_list(c, readers, 0),
		.parent_readers = put_list(c, parent_readers, 1),
		.kept = kept,
		.rest = { path.p + kept, path.len - kept } };
	put_record(c, &rec);
	c->counted += COUNTED_BYTES + path.len;
	r->counted += chunk_counts(c) - counted;
}

/* Path and kind are there; the rest follows from them. */
static void find_parent(struct srv_happened *h, bool changed, uint64_t hash_seed)
{
	struct srv_way way = { 0, hash_seed }, parent = way;
	for (struct srv_way last = way; srv_way_down(h->path, &way); last = way)
		parent = last;
	h->path_hash = (uint32_t)way.hash;
	if (!changed)
		return;
	h->parent = rt_slice_of(h->path.p, parent.len);
	h->parent_hash = (uint32_t)parent.hash;
}

bool srv_happened_of(const struct feed_batch *batch, uint32_t number, uint64_t hash_seed,
	struct srv_happened *ret)
{
	const struct change *ch = &batch->changes[number];
	if (!for_watches(ch))
		return false;
	*ret = (struct srv_happened){
		.kind = ch->kind,
		.zxid = ch->zxid,
		.number = number,
		.path = ch->node.path,
		.readers = rt_blob_slice(ch->node.readers),
	};
	find_parent(ret, changes_parent(ch), hash_seed);
	if (changes_parent(ch))
		ret->parent_readers = rt_blob_slice(ch->node.parent_readers);
	return true;
}

/* Each change with a long ACL takes a chunk and a copy of its own, and one entry can have tens of
 * thousands of them. Returns the newest zxid of the batch that later changes would push out of the
 * ring at once, or 0. */
static int64_t displaced_zxid(const struct srv_ring *r, const struct feed_batch *batch)
{
	uint64_t bytes = 0;
	for (uint32_t i = batch->change_count; i-- > 0;) {
		const struct change *ch = &batch->changes[i];
		if (!for_watches(ch))
			continue;
		if (bytes > r->max_bytes)
			return ch->zxid;
		size_t lists = rt_blob_slice(ch->node.readers).len;
		if (changes_parent(ch))
			lists += rt_blob_slice(ch->node.parent_readers).len;
		bytes += lists > CHUNK_BYTES / 2 ? lists : 0;
	}
	return 0;
}

/* The ACL of a deleted leaf that never had another is in each of its records anyway. */
static void note_access(struct srv_ring *r, const struct change *ch)
{
	if (!change_is_node(ch) || ch->node.path.p == NULL)
		return;
	const struct base_stat *st = &ch->node.stat;
	if (ch->kind != CHANGE_CREATED && state_change_is_policy(ch))
		r->roles_zxid = ch->zxid;
	bool protects = ch->kind == CHANGE_DELETED && ch->node.readers != NULL &&
			(st->aversion != 0 || st->pzxid != st->czxid || st->cversion != 0);
	if (ch->kind != CHANGE_ACL && !protects)
		return;
	ended_acls_add(&r->ended, srv_path_hash_64(ch->node.path, r->hash_seed), ch->zxid,
		protects ? ch->node.readers : NULL);
	trim_ended_acls(r);
}

struct rt_slice srv_ring_ended_acl(const struct srv_ring *r, uint64_t path_hash, int64_t zxid)
{
	return ended_acls_since(&r->ended, path_hash, zxid);
}

int64_t srv_ring_roles_zxid(const struct srv_ring *r) { return r->roles_zxid; }

void srv_ring_add(struct srv_ring *r, const struct feed_batch *batch)
{
	bool replaced = batch->change_count > 0 && batch->changes[0].kind == CHANGE_REPLACED;
	int64_t lost_zxid = replaced ? batch->last_zxid : displaced_zxid(r, batch);
	if (replaced || lost_zxid != 0) {
		while (r->count > 0)
			rt_free(drop_first(r));
		r->floor = lost_zxid;
	}
	for (uint32_t i = 0; i < batch->change_count; i++) {
		note_access(r, &batch->changes[i]);
		if (for_watches(&batch->changes[i]) && batch->changes[i].zxid > lost_zxid)
			add(r, &batch->changes[i], i);
	}
}

/* The first chunk with a change above the zxid, or the one that is to come. */
static uint64_t chunk_after(const struct srv_ring *r, int64_t zxid)
{
	ASSERT(zxid >= r->floor);
	uint64_t low = r->first, high = r->first + r->count;
	while (low < high) {
		uint64_t middle = low + (high - low) / 2;
		if ((*slot(r, middle))->last_zxid > zxid)
			high = middle;
		else
			low = middle + 1;
	}
	return low;
}

/* R3 */
static struct srv_ring_cursor chunk_end(const struct srv_ring *r, uint64_t number)
{
	const struct chunk *c = *slot(r, number);
	return (struct srv_ring_cursor){ number, c->used, c->last_zxid, c->last_number, c->whole };
}

struct srv_ring_filter *srv_ring_filter_new(const struct srv_ring *r, int64_t zxid)
{
	struct srv_ring_cursor end = srv_ring_after(r, INT64_MAX);
	uint64_t first = chunk_after(r, zxid), chunks = end.chunk + 1 - first;
	struct srv_ring_filter *f = rt_calloc(1, sizeof *f + chunks / 8 + 1);
	f->first_chunk = first;
	f->end = end;
	f->entries_left = (chunks + 1) * FILTER_ENTRIES_PER_CHUNK;
	return f;
}

bool srv_ring_select(const struct srv_ring *r, struct srv_ring_filter *f, struct rt_slice path,
	unsigned scopes, size_t *work)
{
	struct srv_way way = { 0, r->hash_seed };
	uint64_t ancestor = 0; /* the deepest that R4 covers; it may be the path itself */
	for (unsigned level = 0; srv_way_down(path, &way); level++)
		ancestor = level < INDEXED_LEVELS ? way.hash : ancestor;
	bool found = false;
	for (unsigned scope = 1; scope <= scopes && f->entries_left > 0; scope *= 2) {
		if ((scopes & scope) == 0)
			continue;
		struct chain chain =
			chain_of(r, scope == SRV_RING_DESCENDANTS ? ancestor : way.hash, scope, f->first_chunk);
		for (uint64_t number; chain_next(r, &chain, &number);) {
			uint64_t bit = number - f->first_chunk;
			if (number <= f->end.chunk)
				f->selected[bit / 8] |= (uint8_t)(1u << bit % 8);
			found = true;
		}
		f->entries_left -= chain.visited < f->entries_left ? chain.visited : f->entries_left;
		*work += chain.visited;
	}
	return found || f->entries_left == 0;
}

static bool is_filtered_out(const struct srv_ring_filter *f, uint64_t number)
{
	uint64_t bit = number - f->first_chunk;
	return f->entries_left > 0 && number >= f->first_chunk && number <= f->end.chunk &&
	       (f->selected[bit / 8] & 1u << bit % 8) == 0;
}

void srv_ring_skip(const struct srv_ring *r, const struct srv_ring_filter *f, struct srv_ring_cursor *at)
{
	uint64_t number = at->chunk;
	if (number < r->first || !is_filtered_out(f, number))
		return;
	while (is_filtered_out(f, number + 1))
		number++;
	if (number < f->end.chunk)
		*at = chunk_end(r, number);
	else if (at->chunk < number || at->at < f->end.at)
		*at = f->end;
}

struct srv_ring_cursor srv_ring_after(const struct srv_ring *r, int64_t zxid)
{
	uint64_t number = chunk_after(r, zxid);
	if (number == r->first + r->count && r->count > 0)
		return chunk_end(r, number - 1);
	struct srv_ring_cursor at = { .chunk = number }; /* of what comes next, if nothing has */
	if (r->count == 0)
		return at;
	for (struct srv_ring_cursor next = at; next.zxid <= zxid;) {
		at = next;
		(void)take_record(*slot(r, number), &next);
	}
	return at;
}

enum srv_ring_next srv_ring_next(const struct srv_ring *r, struct srv_ring_cursor *at,
	struct srv_ring_room *room, struct srv_happened *ret)
{
	if (at->chunk < r->first)
		return SRV_RING_LOST;
	if (at->chunk >= r->first + r->count)
		return SRV_RING_END;
	const struct chunk *c = *slot(r, at->chunk);
	if (at->at == c->used) {
		if (at->chunk + 1 == r->first + r->count)
			return SRV_RING_END;
		*at = (struct srv_ring_cursor){ .chunk = at->chunk + 1 };
		c = *slot(r, at->chunk); /* R1 */
	}
	struct record rec = take_record(c, at);
	struct rt_slice path = rec.rest;
	if (rec.kept > 0) {
		memcpy(room->bytes, c->bytes + at->whole, rec.kept);
		memcpy(room->bytes + rec.kept, rec.rest.p, rec.rest.len);
		path = rt_slice_of(room->bytes, rec.kept + rec.rest.len);
	}
	*ret = (struct srv_happened){
		.kind = rec.kind,
		.zxid = rec.zxid,
		.number = rec.number,
		.path = path,
		.readers = list_at(c, rec.readers),
		.parent_readers = list_at(c, rec.parent_readers),
	};
	find_parent(ret, rec.has_parent, r->hash_seed);
	return SRV_RING_CHANGE;
}
