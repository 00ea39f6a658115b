/* The fold and its cuts. See store_fold.h.
 *
 * Rows never move, and are found through a set keyed by table and id. The set is split in parts, so that no single
 * growth of one holds up the core thread: a million rows are 16 thousand a part, and the parts fill up at different
 * times.
 *
 * New nodes come with ids that follow each other, and to most of them nothing else happens before the cut. They need
 * neither the set nor a row: each id has a birth, of a sixth of a row's size, and gets a row only when that cannot say
 * it all. A deleted node that has neither needs only its id, and is never looked up, since ids are not used again.
 *
 * Invariants:
 *  I1  A row is in the set once, or has one birth, or is free; then it is deleted. Rows that are not deleted, and
 *      births that have a name, hold one reference to their data.
 *  I2  A row that is fresh is not deleted: a delete of it frees it instead.
 *  I3  rows and bytes count deleted ids, and births that have a name, as the rows that they stand for. */
#include "daemon/disk/store/db/store_fold.h"

#include "daemon/disk/store/db/store_pile.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_set.h"

#define PARTS 64u
#define ROW_BYTES 152u /* that a row takes in the file, and some more, besides its name and data */
#define AHEAD 8u       /* what is needed so many steps later is on its way from memory */

struct birth {
	union {
		struct rt_blob *data;
		struct store_row *row; /* without a name. NULL: the node is gone again */
	};
	uint32_t parent_before;  /* its own id */
	uint32_t czxid_after;    /* that of the first birth */
	uint32_t ctime_after_ms; /* likewise */
	uint16_t acl;
	uint8_t name_after; /* the data's end */
	uint8_t name_len;
};

/* What the fold fills and a cut takes away. */
struct row_pool {
	struct store_pile all; /* of struct store_row */
	struct store_row *free;
	struct rt_set parts[PARTS]; /* of the fold only */
	struct store_pile births;   /* by id */
	struct store_pile deleted;  /* of int64_t: nodes */
	struct {
		int64_t id, czxid, ctime_ms;
	} first;     /* of them */
	size_t born; /* of them, whose nodes are still there */
	size_t rows;
	uint64_t bytes;
	uint64_t changes; /* that it was made of */
};

static const struct row_pool empty_pool = {
	.all = { .item_bytes = sizeof(struct store_row), .at_random = true },
	.births = { .item_bytes = sizeof(struct birth) },
	.deleted = { .item_bytes = sizeof(int64_t) },
};

struct store_fold {
	struct row_pool pool;
	struct feed_mark mark;
	uint64_t seed;
	bool moved; /* a batch came since the last cut */
};

struct store_cut {
	struct row_pool pool;
	struct feed_mark mark;
};

static uint64_t row_bytes(const struct store_row *r)
{
	uint64_t n = ROW_BYTES;
	if (r->deleted)
		return n;
	if (r->table == STORE_TABLE_LISTS)
		return n + r->list.entries_len;
	if (r->table == STORE_TABLE_RESULTS)
		return n + r->results.used;
	if (r->table == STORE_TABLE_MEMBERS)
		return n + r->members.encoded_len;
	if (r->table == STORE_TABLE_CLOCK)
		return n + r->epochs->len;
	if (r->table != STORE_TABLE_NODES)
		return r->table == STORE_TABLE_SESSIONS ? n + rt_blob_slice(r->session.logins).len
							: n;
	return n + r->node.name_len + (r->node.data != NULL ? r->node.data->len : 0);
}

/* What the row holds besides memory of the pool's. */
static void row_drop(struct store_row *r)
{
	if (r->deleted)
		return;
	if (r->table == STORE_TABLE_LISTS) {
		rt_free(r->list.entries);
	} else if (r->table == STORE_TABLE_RESULTS) {
		rt_blob_unref(r->results.bytes);
	} else if (r->table == STORE_TABLE_MEMBERS) {
		rt_free(r->members.encoded);
	} else if (r->table == STORE_TABLE_CLOCK) {
		rt_blob_unref(r->epochs);
	} else if (r->table == STORE_TABLE_NODES) {
		rt_blob_unref(r->node.data);
		if (r->own_name)
			rt_free((void *)(uintptr_t)r->node.name);
	} else if (r->table == STORE_TABLE_SESSIONS) {
		rt_blob_unref(r->session.logins);
	}
}

static struct store_row *row_take(struct row_pool *p)
{
	struct store_row *r = p->free;
	if (r == NULL)
		return store_pile_push(&p->all);
	p->free = r->next_free;
	return r;
}

/* NULL is fine. Inline, or gcc may take it for a function that does nothing. */
__attribute__((always_inline)) static inline void row_expect(const struct store_row *r)
{
	if (r == NULL)
		return;
	__builtin_prefetch(r);
	__builtin_prefetch(&r->node.stat.pzxid);
	__builtin_prefetch(&r->node.ttl_ms);
}

/* Likewise, of a row that is here already. */
__attribute__((always_inline)) static inline void data_expect(const struct store_row *r)
{
	if (r->table != STORE_TABLE_NODES || r->deleted)
		return;
	__builtin_prefetch(r->node.data);
	__builtin_prefetch(r->node.name);
}

/* ---- births ---- */

/* NULL for an id that has none. */
static struct birth *birth_of(const struct row_pool *p, int64_t id)
{
	uint64_t place = (uint64_t)id - (uint64_t)p->first.id;
	return place < p->births.count ? store_pile_at(&p->births, place) : NULL;
}

/* Of one that has a name. */
static struct store_row birth_row(const struct row_pool *p, const struct birth *b, int64_t id)
{
	int64_t czxid = p->first.czxid + b->czxid_after;
	int64_t ctime_ms = p->first.ctime_ms + b->ctime_after_ms;
	return (struct store_row){ .table = STORE_TABLE_NODES,
		.fresh = true,
		.id = id,
		.node = { .data = b->data,
			.name = b->data->bytes + b->data->len + b->name_after,
			.name_len = b->name_len,
			.acl = b->acl,
			.parent = id - b->parent_before,
			.stat = { .czxid = czxid,
				.mzxid = czxid,
				.pzxid = czxid,
				.ctime_ms = ctime_ms,
				.mtime_ms = ctime_ms } } };
}

/* The column ttl_ms. */
static int64_t ttl_column(const struct change_node *c)
{
	return c->key != NULL ? c->key->lock_index : c->ttl_ms;
}

static bool is_as_made(const struct change_node *c)
{
	const struct base_stat *s = &c->stat;
	return s->mzxid == s->czxid && s->pzxid == s->czxid && s->mtime_ms == s->ctime_ms &&
	       s->owner == 0 && s->version == 0 && s->cversion == 0 && s->aversion == 0 &&
	       c->created == 0 && ttl_column(c) == 0;
}

/* False when a birth cannot say all of that node. */
static bool birth_fill(const struct row_pool *p, const struct change_node *c, struct birth *b)
{
	return c->name_in_data && c->name.len > 0 && is_as_made(c) &&
	       !__builtin_sub_overflow(c->id, c->parent_id, &b->parent_before) &&
	       !__builtin_sub_overflow(c->stat.czxid, p->first.czxid, &b->czxid_after) &&
	       !__builtin_sub_overflow(c->stat.ctime_ms, p->first.ctime_ms, &b->ctime_after_ms) &&
	       !__builtin_sub_overflow(c->name.p - c->data->bytes, c->data->len, &b->name_after) &&
	       !__builtin_add_overflow(c->acl, 0, &b->acl) &&
	       !__builtin_add_overflow(c->name.len, 0, &b->name_len);
}

/* A node was made. False when it needs a row. */
static bool birth_add(struct row_pool *p, const struct change_node *c)
{
	if (p->born == 0) { /* nodes that come and go leave nothing behind */
		while (p->births.count > 0)
			store_pile_pop(&p->births);
		p->first.id = c->id;
		p->first.czxid = c->stat.czxid;
		p->first.ctime_ms = c->stat.ctime_ms;
	}
	if (c->id - p->first.id != (int64_t)p->births.count)
		return false;
	struct birth *b = store_pile_push(&p->births);
	p->born++;
	if (!birth_fill(p, c, b)) {
		*b = (struct birth){ .row = NULL };
		return false;
	}
	b->data = rt_blob_ref(c->data);
	p->rows++;
	p->bytes += ROW_BYTES + c->name.len + c->data->len; /* I3 */
	return true;
}

/* Its row, which it gets now if it has none; NULL when the node is gone. */
static struct store_row *birth_grow(struct row_pool *p, struct birth *b, int64_t id)
{
	if (b->name_len != 0) {
		struct store_row *r = row_take(p);
		*r = birth_row(p, b, id);
		*b = (struct birth){ .row = r };
	}
	return b->row;
}

/* ---- rows ---- */

/* Nodes made one after the other are told of one after the other: four of them share a cache line. */
static uint64_t row_hash(const struct store_fold *fold, enum store_table table, int64_t id)
{
	return rt_hash_u64((uint64_t)id / 4, fold->seed + table) + (uint64_t)id % 4;
}

/* The upper bits choose the part, the lower the place in it. */
static struct rt_set *row_part(struct row_pool *p, uint64_t hash) { return &p->parts[hash >> 58]; }

static struct store_row *row_find(struct store_fold *fold, enum store_table table, int64_t id)
{
	struct birth *b = table == STORE_TABLE_NODES ? birth_of(&fold->pool, id) : NULL;
	if (b != NULL)
		return birth_grow(&fold->pool, b, id);
	uint64_t hash = row_hash(fold, table, id);
	const struct rt_set *s = row_part(&fold->pool, hash);
	uint32_t at;
	for (struct store_row *r = rt_set_first(s, (uint32_t)hash, &at); r != NULL;
		r = rt_set_next(s, (uint32_t)hash, &at)) {
		if (r->id == id && r->table == table)
			return r;
	}
	return NULL;
}

static struct store_row *row_add(struct store_fold *fold, enum store_table table, int64_t id)
{
	uint64_t hash = row_hash(fold, table, id);
	struct birth *b = table == STORE_TABLE_NODES ? birth_of(&fold->pool, id) : NULL;
	struct store_row *r = row_take(&fold->pool);
	r->table = (uint8_t)table;
	r->in_set = b == NULL;
	r->deleted = true; /* holds nothing yet */
	r->fresh = false;
	r->id = id;
	if (r->in_set)
		rt_set_add(row_part(&fold->pool, hash), (uint32_t)hash, r);
	else
		b->row = r;
	fold->pool.rows++;
	return r;
}

static void row_vanish(struct store_fold *fold, struct store_row *r)
{
	if (r->in_set) {
		uint64_t hash = row_hash(fold, r->table, r->id);
		rt_set_remove(row_part(&fold->pool, hash), (uint32_t)hash, r);
	} else {
		birth_of(&fold->pool, r->id)->row = NULL;
		fold->pool.born--;
	}
	r->in_set = false;
	r->next_free = fold->pool.free;
	fold->pool.free = r;
	fold->pool.rows--;
}

static void fold_delete(struct store_fold *fold, enum store_table table, int64_t id)
{
	struct row_pool *p = &fold->pool;
	struct store_row *r = row_find(fold, table, id);
	if (r == NULL && table == STORE_TABLE_NODES) {
		*(int64_t *)store_pile_push(&p->deleted) = id;
		p->rows++;
		p->bytes += ROW_BYTES; /* I3 */
		return;
	}
	if (r == NULL) {
		r = row_add(fold, table, id);
		p->bytes += row_bytes(r);
		return;
	}
	p->bytes -= row_bytes(r);
	row_drop(r);
	r->deleted = true;
	if (r->fresh) { /* I2 */
		row_vanish(fold, r);
		return;
	}
	p->bytes += row_bytes(r);
}

/* The row to put, found or new (then it is marked deleted); the caller fills it and adds its
 * bytes. */
static struct store_row *fold_put(
	struct store_fold *fold, enum store_table table, int64_t id, bool made)
{
	struct store_row *r = row_find(fold, table, id);
	if (r == NULL) {
		r = row_add(fold, table, id);
		r->fresh = made;
		return r;
	}
	/* Ids of nodes and sessions are not used again, except that each recovery waits with the same session. */
	ASSERT(!r->deleted || table == STORE_TABLE_LISTS ||
		(table == STORE_TABLE_SESSIONS && id == (int64_t)DISK_RESTORE_SESSION));
	fold->pool.bytes -= row_bytes(r);
	return r;
}

/* The name is always the same, but where it stands may go with the data. */
static void node_name(struct store_row *r, const struct change_node *c)
{
	if (r->own_name)
		return;
	r->node.name = c->name.p;
	r->node.name_len = c->name.len;
	if (c->name_in_data)
		return;
	uint8_t *p = rt_alloc(c->name.len);
	if (c->name.len != 0)
		memcpy(p, c->name.p, c->name.len);
	r->node.name = p;
	r->own_name = true;
}

static void fold_node(struct store_fold *fold, enum change_kind kind, const struct change_node *c)
{
	if (kind == CHANGE_CREATED && birth_add(&fold->pool, c))
		return;
	struct store_row *r = fold_put(fold, STORE_TABLE_NODES, c->id, kind == CHANGE_CREATED);
	struct store_row_node *n = &r->node;
	if (r->deleted) {
		/* new here: a node's name and parent never change */
		r->deleted = false;
		n->parent = c->parent_id;
		n->data = NULL;
		r->own_name = false;
	}
	node_name(r, c);
	if (n->data != c->data) {
		rt_blob_unref(n->data);
		n->data = rt_blob_ref(c->data);
	}
	n->acl = c->acl;
	n->stat = c->stat;
	n->created = c->created;
	n->ttl_ms = ttl_column(c);
	fold->pool.bytes += row_bytes(r);
}

static void fold_session(
	struct store_fold *fold, enum change_kind kind, const struct change_session *c)
{
	struct store_row *r =
		fold_put(fold, STORE_TABLE_SESSIONS, c->id, kind == CHANGE_SESSION_OPENED);
	row_drop(r);
	r->deleted = false;
	struct store_row_session *s = &r->session;
	memcpy(s->passwd, c->passwd, sizeof s->passwd);
	s->timeout_ms = c->timeout_ms;
	s->generation = c->generation;
	s->number = c->number;
	s->nonce = c->nonce;
	s->logins = rt_blob_ref(c->logins);
	fold->pool.bytes += row_bytes(r);
}

static void fold_list(struct store_fold *fold, const struct change_list *c)
{
	/* Never fresh: the file may hold an earlier list under this number. */
	struct store_row *r = fold_put(fold, STORE_TABLE_LISTS, c->number, false);
	row_drop(r);
	r->deleted = false;
	struct store_row_list *l = &r->list;
	l->entries_len = c->entries.len;
	l->entries = rt_alloc(c->entries.len);
	if (c->entries.len != 0)
		memcpy(l->entries, c->entries.p, c->entries.len);
	fold->pool.bytes += row_bytes(r);
}

static void fold_results(struct store_fold *fold, const struct change_results *c)
{
	struct store_row *r = fold_put(fold, STORE_TABLE_RESULTS, c->id, c->fresh);
	row_drop(r);
	r->deleted = false;
	r->results = (struct store_row_results){
		.session_id = c->session_id, .bytes = rt_blob_ref(c->bytes), .used = c->used
	};
	fold->pool.bytes += row_bytes(r);
}

static void fold_ended(struct store_fold *fold, const struct change_ended *c)
{
	struct store_row *r = fold_put(fold, STORE_TABLE_ENDED, c->id, true);
	r->deleted = false;
	r->ended = (struct store_row_ended){ .session_id = c->session_id,
		.keep_until_ms = c->keep_until_ms };
	memcpy(r->ended.passwd, c->passwd, sizeof r->ended.passwd);
	fold->pool.bytes += row_bytes(r);
}

static void fold_members(struct store_fold *fold, int64_t zxid, const struct change_members *c)
{
	struct store_row *r = fold_put(fold, STORE_TABLE_MEMBERS, 1, false);
	row_drop(r);
	r->deleted = false;
	r->members = (struct store_row_members){
		.zxid = zxid, .encoded = rt_alloc(c->encoded.len), .encoded_len = c->encoded.len
	};
	memcpy(r->members.encoded, c->encoded.p, c->encoded.len);
	fold->pool.bytes += row_bytes(r);
}

static void fold_clock(struct store_fold *fold, struct rt_slice epochs)
{
	struct store_row *r = fold_put(fold, STORE_TABLE_CLOCK, 1, false);
	row_drop(r);
	r->deleted = false;
	r->epochs = rt_blob_new(epochs);
	fold->pool.bytes += row_bytes(r);
}

static void fold_change(struct store_fold *fold, const struct change *c)
{
	switch (c->kind) {
	case CHANGE_CREATED:
	case CHANGE_DATA:
	case CHANGE_ACL:
	case CHANGE_STAT:
		fold->pool.changes += c->kind != CHANGE_STAT;
		fold_node(fold, c->kind, &c->node);
		return;
	case CHANGE_DELETED:
		fold->pool.changes++;
		fold_delete(fold, STORE_TABLE_NODES, c->node.id);
		return;
	case CHANGE_SESSION_OPENED:
	case CHANGE_SESSION_ATTACHED:
	case CHANGE_SESSION_NUMBER:
		fold_session(fold, c->kind, &c->session);
		return;
	case CHANGE_SESSION_CLOSED:
		fold_delete(fold, STORE_TABLE_SESSIONS, c->session.id);
		return;
	case CHANGE_LIST_ADDED:
		fold_list(fold, &c->list);
		return;
	case CHANGE_LIST_DROPPED:
		fold_delete(fold, STORE_TABLE_LISTS, c->list.number);
		return;
	case CHANGE_RESULTS:
		fold_results(fold, &c->results);
		return;
	case CHANGE_RESULTS_DROPPED:
		fold_delete(fold, STORE_TABLE_RESULTS, c->results.id);
		return;
	case CHANGE_ENDED:
		fold_ended(fold, &c->ended);
		return;
	case CHANGE_ENDED_DROPPED:
		fold_delete(fold, STORE_TABLE_ENDED, c->ended.id);
		return;
	case CHANGE_MEMBERS:
		if (c->members.encoded.p == NULL)
			fold_delete(fold, STORE_TABLE_MEMBERS, 1);
		else
			fold_members(fold, c->zxid, &c->members);
		return;
	case CHANGE_CLOCK:
		fold_clock(fold, c->epochs);
		return;
	case CHANGE_KEYSPACE:
		return; /* its znodes have it all */
	case CHANGE_REPLACED:
		break; /* the file is replaced with it, and a new fold begins */
	}
	UNREACHABLE("no such change");
}

/* Of the writes behind that change, the farther one's place in the set, and the nearer one's row. */
static void expect_rows(struct store_fold *fold, const struct feed_batch *b, uint32_t i)
{
	uint32_t at;
	if (i + AHEAD >= b->change_count)
		return;
	const struct change *far = &b->changes[i + AHEAD], *near = &b->changes[i + AHEAD / 2];
	if (far->kind == CHANGE_DATA) {
		uint64_t hash = row_hash(fold, STORE_TABLE_NODES, far->node.id);
		rt_set_expect(row_part(&fold->pool, hash), (uint32_t)hash);
	}
	if (near->kind == CHANGE_DATA) {
		uint64_t hash = row_hash(fold, STORE_TABLE_NODES, near->node.id);
		row_expect(rt_set_first(row_part(&fold->pool, hash), (uint32_t)hash, &at));
	}
}

void store_fold_add(struct store_fold *fold, const struct feed_batch *b)
{
	if (b->last_zxid == 0) {
		ASSERT(b->change_count == 0);
		return;
	}
	ASSERT(b->mark.zxid >= fold->mark.zxid);
	uint64_t entries = fold->mark.zxid != 0 ? (uint64_t)(b->mark.zxid - fold->mark.zxid) : 0;
	uint64_t before = fold->pool.changes;
	bool large = fold->pool.all.count > STORE_PILE_CHUNK_ITEMS || b->change_count > 4 * AHEAD;
	for (uint32_t i = 0; i < b->change_count; i++) {
		if (large)
			expect_rows(fold, b, i);
		fold_change(fold, &b->changes[i]);
	}
	if (fold->pool.changes - before < entries)
		fold->pool.changes = before + entries;
	fold->mark = b->mark;
	fold->moved = true;
}

struct store_fold *store_fold_new(void)
{
	struct store_fold *fold = rt_calloc(1, sizeof *fold);
	fold->pool = empty_pool;
	fold->seed = (uintptr_t)fold; /* ids are not a client's to choose: any seed does */
	return fold;
}

size_t store_fold_rows(const struct store_fold *fold) { return fold->pool.rows; }
size_t store_fold_new_nodes(const struct store_fold *fold) { return fold->pool.born; }
uint64_t store_fold_bytes(const struct store_fold *fold) { return fold->pool.bytes; }
uint64_t store_fold_changes(const struct store_fold *fold) { return fold->pool.changes; }
int64_t store_fold_zxid(const struct store_fold *fold) { return fold->moved ? fold->mark.zxid : 0; }

struct store_cut *store_fold_cut(struct store_fold *fold)
{
	if (!fold->moved)
		return NULL;
	struct store_cut *cut = rt_alloc(sizeof *cut);
	cut->pool = fold->pool;
	cut->mark = fold->mark;
	for (size_t i = 0; i < PARTS; i++)
		rt_set_done(&cut->pool.parts[i]); /* nobody looks for a row of it */
	fold->pool = empty_pool;
	fold->moved = false;
	return cut;
}

const struct feed_mark *store_cut_mark(const struct store_cut *cut) { return &cut->mark; }
size_t store_cut_rows(const struct store_cut *cut) { return cut->pool.rows; }
uint64_t store_cut_changes(const struct store_cut *cut) { return cut->pool.changes; }
uint64_t store_cut_bytes(const struct store_cut *cut) { return cut->pool.bytes; }

/* ---- a cut's rows, in order ---- */

struct ref {
	int64_t id;
	uint32_t table;
	uint32_t place;
};
#define DELETED_PLACE UINT32_MAX /* of an id without a row */

#define DIGIT_BITS 8u
#define DIGITS (1u << DIGIT_BITS)
#define ID_BITS 64u

/* The table is the highest digit, above those of the id. */
static uint32_t digit_of(const struct ref *r, uint32_t shift)
{
	return shift == ID_BITS ? r->table : ((uint64_t)(r->id ^ INT64_MIN) >> shift) % DIGITS;
}

static void sort_by_digit(const struct ref *from, struct ref *to, size_t count, uint32_t shift)
{
	uint32_t next[DIGITS + 1] = { 0 };
	for (size_t i = 0; i < count; i++)
		next[digit_of(&from[i], shift) + 1]++;
	for (uint32_t d = 1; d < DIGITS; d++)
		next[d] += next[d - 1];
	for (size_t i = 0; i < count; i++)
		to[next[digit_of(&from[i], shift)]++] = from[i];
}

/* By table and id; takes the array and returns one. A radix sort, of the digits in which one table's ids differ: qsort
 * would be a tenth of the transaction. */
static struct ref *sorted(struct ref *refs, size_t count)
{
	const struct ref *last[STORE_TABLES] = { 0 };
	uint64_t differing = 0;
	for (const struct ref *r = refs; r < refs + count; r++) {
		if (last[r->table] != NULL)
			differing |= (uint64_t)(r->id ^ last[r->table]->id);
		last[r->table] = r;
	}
	struct ref *other = rt_alloc(count * sizeof *other);
	for (uint32_t shift = 0; shift <= ID_BITS; shift += DIGIT_BITS) {
		if (shift < ID_BITS && (differing >> shift) % DIGITS == 0)
			continue;
		struct ref *from = refs;
		sort_by_digit(from, other, count, shift);
		refs = other;
		other = from;
	}
	rt_free(other);
	return refs;
}

static const struct store_row *row_at(const struct row_pool *p, struct ref ref, const struct store_row *deleted)
{
	return ref.place != DELETED_PLACE ? store_pile_at(&p->all, ref.place) : deleted;
}

static int each_in_set(const struct row_pool *p, store_row_fn *fn, void *arg)
{
	struct ref *refs = rt_alloc((p->all.count + p->deleted.count) * sizeof *refs);
	struct store_row deleted = { .table = STORE_TABLE_NODES, .deleted = true };
	size_t count = 0;
	int rc = 0;
	ASSERT(p->all.count <= UINT32_MAX);
	for (uint32_t i = 0; i < p->all.count; i++) {
		const struct store_row *r = store_pile_at(&p->all, i);
		if (i + 2 * AHEAD < p->all.count)
			__builtin_prefetch(store_pile_at(&p->all, i + 2 * AHEAD));
		if (r->in_set)
			refs[count++] = (struct ref){ r->id, r->table, i };
	}
	for (size_t i = 0; i < p->deleted.count; i++)
		refs[count++] = (struct ref){ *(const int64_t *)store_pile_at(&p->deleted, i), STORE_TABLE_NODES,
			DELETED_PLACE };
	refs = sorted(refs, count);
	for (size_t i = 0; rc == 0 && i < count; i++) {
		if (i + AHEAD < count) {
			row_expect(row_at(p, refs[i + AHEAD], &deleted));
			data_expect(row_at(p, refs[i + AHEAD / 2], &deleted));
		}
		deleted.id = refs[i].id;
		rc = fn(arg, row_at(p, refs[i], &deleted));
	}
	rt_free(refs);
	return rc;
}

_Static_assert(STORE_TABLE_NODES == STORE_TABLES - 1, "births have the highest ids, and come last");

int store_cut_each(const struct store_cut *cut, store_row_fn *fn, void *arg)
{
	const struct row_pool *p = &cut->pool;
	int rc = each_in_set(p, fn, arg);
	for (size_t i = 0; rc == 0 && i < p->births.count; i++) {
		const struct birth *b = store_pile_at(&p->births, i);
		if (b->name_len != 0) {
			struct store_row r = birth_row(p, b, p->first.id + (int64_t)i);
			rc = fn(arg, &r);
		} else if (b->row != NULL) {
			rc = fn(arg, b->row);
		}
	}
	return rc;
}

/* So many rows with what they hold, and their memory; true when that was all. */
static bool pool_drop(struct row_pool *p, size_t rows)
{
	for (; rows > 0 && p->births.count > 0; rows--) {
		const struct birth *b = store_pile_at(&p->births, p->births.count - 1);
		if (p->births.count > AHEAD) {
			const struct birth *next =
				store_pile_at(&p->births, p->births.count - AHEAD);
			__builtin_prefetch(next->data);
		}
		if (b->name_len != 0)
			rt_blob_unref(b->data);
		store_pile_pop(&p->births);
	}
	for (; rows > 0 && p->all.count > 0; rows--) {
		if (p->all.count > 2 * AHEAD) {
			row_expect(store_pile_at(&p->all, p->all.count - 2 * AHEAD));
			data_expect(store_pile_at(&p->all, p->all.count - AHEAD));
		}
		row_drop(store_pile_at(&p->all, p->all.count - 1));
		store_pile_pop(&p->all);
	}
	for (; rows > 0 && p->deleted.count > 0; rows--)
		store_pile_pop(&p->deleted);
	if (p->births.count > 0 || p->all.count > 0 || p->deleted.count > 0)
		return false;
	store_pile_done(&p->deleted);
	store_pile_done(&p->births);
	store_pile_done(&p->all);
	for (size_t i = 0; i < PARTS; i++)
		rt_set_done(&p->parts[i]);
	return true;
}

bool store_cut_release(struct store_cut *cut, size_t rows)
{
	ASSERT(rows > 0);
	if (!pool_drop(&cut->pool, rows))
		return false;
	rt_free(cut);
	return true;
}

void store_cut_free(struct store_cut *cut)
{
	if (cut != NULL)
		(void)store_cut_release(cut, SIZE_MAX);
}

void store_fold_free(struct store_fold *fold)
{
	if (fold == NULL)
		return;
	(void)pool_drop(&fold->pool, SIZE_MAX);
	rt_free(fold);
}
