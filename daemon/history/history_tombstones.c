/* Tombstones: the last ACLs of deleted nodes, which go on protecting their past.
 *
 * Rows are grouped by the segment that has the deletion, so that writes stay within a small part of the file and rows
 * are pruned with their segment. Within it, a row has the tombstones of the paths whose keys begin with the same bits.
 * Paths with the same key would only hide too much. */
#include "daemon/history/history_int.h"

#include "schema/runtime/rt_hash.h"

#define BUCKET_BITS 24u
#define PATH_ACL_BYTES (64u << 10) /* of one path in one segment */
#define SEEK_WORK_BYTES 512u
#define RECHECK_PAGES ((size_t)4)
#define PAGE_BYTES 4096u

struct tombstone {
	uint64_t key;
	struct wire_history_position deleted;
	struct rt_slice acl; /* its entries; with none, only the superuser passes */
};

static bool tombstone_decode(struct rt_reader *r, struct tombstone *ret)
{
	if (rt_left(r) == 0)
		return false;
	ret->key = (uint64_t)rt_get_i64(r);
	ret->deleted.zxid = rt_get_i64(r);
	ret->deleted.index = rt_get_i32(r);
	ret->acl = rt_get_slice(r);
	return !r->bad;
}

static void append_acl(struct rt_buf *out, struct rt_slice acl)
{
	rt_store32(rt_buf_grow(out, 4), acl.len);
	rt_buf_slice(out, acl);
}

static void tombstone_encode(struct rt_buf *out, const struct tombstone *t)
{
	rt_store64(rt_buf_grow(out, 8), t->key);
	rt_store64(rt_buf_grow(out, 8), (uint64_t)t->deleted.zxid);
	rt_store32(rt_buf_grow(out, 4), (uint32_t)t->deleted.index);
	append_acl(out, t->acl);
}

/* Extends the key of the path's first *end bytes by the next name. Chaining keeps the keys of all ancestors linear. */
static uint64_t next_key(uint64_t key, struct rt_slice path, uint32_t *end)
{
	uint32_t start = (*end)++;
	while (*end < path.len && path.p[*end] != '/')
		(*end)++;
	return rt_hash(path.p + start, *end - start, key);
}

static int64_t row_id(int64_t segment, uint64_t key)
{
	return segment << BUCKET_BITS | (int64_t)(key >> (64 - BUCKET_BITS));
}

/* ---- recording ---- */

/* Every change is checked against the ACL of its time anyway. So the last ACL adds something only if it was ever
 * changed, or if there were nodes below it. Most closed nodes, such as those of locks, need no tombstone. */
static bool needs_tombstone(const struct wire_history_version *last)
{
	const struct wire_stat *s = &last->stat;
	bool had_children = s->cversion != 0 || s->num_children != 0 || s->pzxid != s->czxid;
	uint32_t rights = (s->aversion != 0 ? WIRE_PERM_READ | WIRE_PERM_ADMIN : 0) |
			  (had_children ? WIRE_PERM_READ : 0);
	struct rt_reader r = rt_reader_of_vec(last->acl);
	struct wire_acl a;
	while (rights != 0 && rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0)
		if (rt_slice_is(a.id.scheme, "world") && rt_slice_is(a.id.id, "anyone"))
			rights &= ~(uint32_t)a.perms;
	return rights != 0;
}

/* Writes a row's new body. A tombstone supersedes the path's earlier one with the same ACL. If the path has too many
 * others, one that nobody passes replaces them all. */
static void merge(struct rt_buf *out, struct rt_slice old_body, struct tombstone added)
{
	struct tombstone t;
	size_t bytes = added.acl.len;
	struct rt_reader r = rt_reader_of(old_body.p, old_body.len);
	while (tombstone_decode(&r, &t))
		if (t.key == added.key && !rt_slice_eq(t.acl, added.acl))
			bytes += t.acl.len;
	bool overflows = bytes > PATH_ACL_BYTES;
	if (overflows)
		added.acl = rt_slice_str("");
	r = rt_reader_of(old_body.p, old_body.len);
	while (tombstone_decode(&r, &t))
		if (t.key != added.key || (!overflows && !rt_slice_eq(t.acl, added.acl)))
			tombstone_encode(out, &t);
	tombstone_encode(out, &added);
}

void tombstones_add(struct history *h, const struct wire_history_change *c)
{
	if (c->kind != WIRE_HISTORY_KIND_DELETED || !needs_tombstone(&c->before))
		return;
	struct tombstone added = { .key = h->meta.hash_seed,
		.deleted = { c->zxid, c->index },
		.acl = rt_slice_of(c->before.acl.p, c->before.acl.bytes) };
	for (uint32_t end = 0; end < c->path.len;)
		added.key = next_key(added.key, c->path, &end);
	int64_t id = row_id(h->index.open_block, added.key);
	struct file_row row;
	bool exists = file_get(h->file, TABLE_TOMBSTONES, SEEK_EXACT, id, &row);
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	merge(&body, exists ? row.body : rt_slice_str(""), added);
	file_put(h->file, TABLE_TOMBSTONES, id, rt_slice_str(""), history_slice(&body));
	/* A new row may dirty a page of its own. */
	h->uncommitted_bytes += body.len + (exists ? 0 : PAGE_BYTES);
	h->index.open_bytes += exists ? added.acl.len : 2 * body.len;
	rt_buf_done(&body);
}

void tombstones_prune(struct history *h)
{
	int64_t kept = h->meta.first_block < h->meta.next_block
			       ? index_segment_of(h, h->meta.first_block)
			       : h->meta.next_block + 1;
	file_delete_before(h->file, TABLE_TOMBSTONES, row_id(kept, 0));
}

/* ---- lookups ---- */

void tombstones_begin(struct history *h, struct history_query *q, struct tombstone_search *ret)
{
	struct file_row row;
	*ret = (struct tombstone_search){ .history = h, .out = &q->last_acls };
	ret->has_any = h->file != NULL &&
		       file_get(h->file, TABLE_TOMBSTONES, SEEK_AT_OR_AFTER, 0, &row);
}

/* Appends the ACLs of the key's tombstones from the record on. False if the key has none from the segment on. */
static bool find(struct tombstone_search *s, int64_t segment, uint64_t key,
	const struct wire_history_change *c, enum history_last_acl whose)
{
	struct wire_history_position from = { c->zxid, c->index };
	struct file_row row;
	bool found = false;
	s->work_bytes += SEEK_WORK_BYTES;
	while (file_get(
		s->history->file, TABLE_TOMBSTONES, SEEK_AT_OR_AFTER, row_id(segment, key), &row)) {
		s->work_bytes += SEEK_WORK_BYTES + row.body.len;
		segment = row.id >> BUCKET_BITS;
		if (row.id < row_id(segment, key))
			continue; /* the seek has skipped to a later segment */
		struct rt_reader r = rt_reader_of(row.body.p, row.body.len);
		for (struct tombstone t; tombstone_decode(&r, &t);) {
			found |= t.key == key;
			if (t.key == key && position_compare(t.deleted, from) >= 0) {
				rt_buf_char(s->out, (char)whose);
				append_acl(s->out, t.acl);
			}
		}
		segment++;
	}
	return found;
}

/* For an item that would take too much to check. */
static void append_denial(struct rt_buf *out)
{
	rt_buf_char(out, HISTORY_LAST_ACL_OWN);
	append_acl(out, rt_slice_str(""));
}

static void find_all(struct tombstone_search *s, const struct record *r)
{
	struct rt_slice path = r->change.path;
	int64_t segment = index_segment_of(s->history, r->block);
	uint64_t key = s->history->meta.hash_seed;
	size_t start = s->out->len, most_work = s->work_bytes + LIMIT_HISTORY_WORK_BYTES;
	for (uint32_t end = 0; end < path.len;) {
		key = next_key(key, path, &end);
		struct tombstone_miss *miss = &s->misses[key % TOMBSTONE_MISSES];
		if (miss->segment != 0 && miss->segment <= segment && miss->key == key)
			continue;
		if (!find(s, segment, key, &r->change,
			    end == path.len ? HISTORY_LAST_ACL_OWN : HISTORY_LAST_ACL_ANCESTOR))
			*miss = (struct tombstone_miss){ key, segment };
		if (s->work_bytes > most_work || s->out->len - start > WIRE_HISTORY_PAGE_BYTES) {
			s->out->len = start;
			append_denial(s->out);
			return;
		}
	}
}

void tombstones_attach(struct tombstone_search *s, const struct record *r)
{
	if (!s->has_any)
		return;
	if (r != NULL)
		find_all(s, r);
	rt_buf_char(s->out, HISTORY_LAST_ACL_END);
}

void tombstones_recheck(struct history *h, struct history_query *q)
{
	struct tombstone_search s;
	struct record since = { .block = q->recorded_block, .change.zxid = q->recorded_zxid + 1 };
	struct rt_reader r = rt_reader_of(q->verdicts.p, q->verdicts.len);
	tombstones_begin(h, q, &s);
	while (s.has_any && rt_left(&r) > 0) {
		(void)rt_get_u8(&r);
		since.change.path = rt_get_slice(&r);
		/* A page cannot be shortened any more, so past a generous bound the rest of it is hidden. */
		if (since.change.path.len > 0 &&
			(s.work_bytes > RECHECK_PAGES * LIMIT_HISTORY_WORK_BYTES ||
				s.out->len > RECHECK_PAGES * WIRE_HISTORY_PAGE_BYTES)) {
			append_denial(s.out);
			since.change.path.len = 0;
		}
		tombstones_attach(&s, &since);
	}
}

bool tombstones_fill_page(const struct tombstone_search *s)
{
	return s->work_bytes >= LIMIT_HISTORY_WORK_BYTES || s->out->len >= WIRE_HISTORY_PAGE_BYTES;
}
