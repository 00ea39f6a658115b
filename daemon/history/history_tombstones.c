/* Tombstones: ACLs that have ended, and go on protecting the past. A deleted node's last ACL stands in for its present
 * one. Replaced ACLs, which have their own keys, tell who could list a change's ancestors at its time, and which ACLs
 * a node had within one transaction, where no reader could see a value between two of them.
 *
 * Rows are grouped by the segment that has the deletion, so that writes stay within a small part of the file and rows
 * are pruned with their segment. Within it, a row has the tombstones of the paths whose keys begin with the same bits.
 * Paths with the same key would only hide too much.
 *
 * A deleted node gets a tombstone in two cases: its ACL was changed after its creation and denies somebody the read or
 * admin permission, or it has ever had children and its ACL denies somebody the read permission. A replaced ACL gets
 * one too, unless both it and the new one let everybody read; in a multi, so does the new one. Tombstones count towards
 * the history's size. */
#include "daemon/history/history_int.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"

#define BUCKET_BITS 24u
#define PATH_ACL_BYTES (64u << 10) /* of one path in one segment */
#define PATH_ACL_CHANGES 128u      /* likewise */
#define SEEK_WORK_BYTES 512u
#define RECHECK_PAGES ((size_t)4)
#define PAGE_BYTES 4096u

static bool next_tombstone(struct rt_reader *r, struct disk_history_tombstone *ret)
{
	return rt_left(r) > 0 && disk_history_tombstone_decode(r, ret) == 0;
}

/* Extends the key of the path's first *end bytes by the next name. Chaining keeps the keys of all ancestors linear. */
static uint64_t next_key(uint64_t key, struct rt_slice path, uint32_t *end)
{
	uint32_t start = (*end)++;
	while (*end < path.len && path.p[*end] != '/')
		(*end)++;
	return rt_hash(path.p + start, *end - start, key);
}

static uint64_t replaced_key(uint64_t path_key) { return rt_hash("acl", 3, path_key); }

static int64_t row_id(int64_t segment, uint64_t key)
{
	return segment << BUCKET_BITS | (int64_t)(key >> (64 - BUCKET_BITS));
}

/* ---- recording ---- */

/* Writes a row's new body. A last ACL supersedes the path's earlier one that is the same. If the path has too many
 * others, one that nobody passes replaces them all. */
static void merge(struct rt_buf *out, struct rt_slice old_body, struct disk_history_tombstone added,
	bool supersedes)
{
	struct disk_history_tombstone t;
	size_t bytes = added.entries.len, count = 0;
	struct rt_reader r = rt_reader_of(old_body.p, old_body.len);
	while (next_tombstone(&r, &t)) {
		if (t.path_key == added.path_key &&
			!(supersedes && rt_slice_eq(t.entries, added.entries))) {
			bytes += t.entries.len;
			count++;
		}
	}
	bool overflows = bytes > PATH_ACL_BYTES || (!supersedes && count >= PATH_ACL_CHANGES);
	if (overflows)
		added.entries = rt_slice_str("");
	r = rt_reader_of(old_body.p, old_body.len);
	while (next_tombstone(&r, &t))
		if (t.path_key != added.path_key ||
			(!overflows && !(supersedes && rt_slice_eq(t.entries, added.entries))))
			RT_APPEND(out, disk_history_tombstone, &t);
	RT_APPEND(out, disk_history_tombstone, &added);
}

static void add(
	struct history *h, int64_t segment, const struct wire_history_change *c, struct rt_vec acl)
{
	struct disk_history_tombstone added = { .path_key = h->meta.hash_seed,
		.zxid = c->zxid,
		.index = c->index,
		.entries = rt_slice_of(acl.p, acl.bytes) };
	for (uint32_t end = 0; end < c->path.len;)
		added.path_key = next_key(added.path_key, c->path, &end);
	bool is_last = c->kind == WIRE_HISTORY_KIND_DELETED;
	if (!is_last)
		added.path_key = replaced_key(added.path_key);
	int64_t id = row_id(segment, added.path_key);
	struct file_row row;
	bool exists = file_get(h->file, TABLE_TOMBSTONES, SEEK_EXACT, id, &row);
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	merge(&body, exists ? row.body : rt_slice_str(""), added, is_last);
	file_put(h->file, TABLE_TOMBSTONES, id, rt_slice_str(""), rt_buf_view(&body));
	/* A new row may dirty a page of its own. */
	h->uncommitted_bytes += body.len + (exists ? 0 : PAGE_BYTES);
	if (segment == h->index.open_block)
		h->index.open_bytes += exists ? added.entries.len : 2 * body.len;
}

void tombstones_add(struct history *h, int64_t segment, const struct wire_history_change *c)
{
	if (!fold_ends_protection(c))
		return;
	add(h, segment, c, c->before.acl);
	if (c->kind == WIRE_HISTORY_KIND_ACL && c->op == WIRE_OP_MULTI)
		add(h, segment, c, c->after.acl);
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
	*ret = (struct tombstone_search){ .history = h, .query = q };
	ret->has_any = h->file != NULL &&
		       file_get(h->file, TABLE_TOMBSTONES, SEEK_AT_OR_AFTER, 0, &row);
}

enum lookup {
	LAST_ACLS,   /* from the change on */
	ACLS_WITHIN, /* its transaction */
	ACL_THEN,    /* those, and the one that was replaced next */
};

/* Appends the tombstone's ACL if it protects the change. False if no later one does. */
static bool offer(struct tombstone_search *s, const struct disk_history_tombstone *t,
	enum lookup lookup, const struct wire_history_change *c, bool is_own)
{
	struct wire_history_position at = { t->zxid, t->index },
				     from = { c->zxid, lookup == LAST_ACLS ? c->index : 0 };
	if (position_compare(at, from) < 0)
		return true;
	bool goes_on = lookup == LAST_ACLS || t->zxid == c->zxid;
	/* An empty tombstone may stand for earlier ones. */
	if (goes_on || lookup == ACL_THEN || t->entries.len == 0)
		history_query_add_last_acl(s->query, s->item, is_own, t->entries);
	return goes_on;
}

/* Appends the ACLs that protect the change, of those that the path has from the segment on. */
static void find(struct tombstone_search *s, int64_t segment, uint64_t path_key, enum lookup lookup,
	const struct wire_history_change *c, bool is_own)
{
	uint64_t key = lookup == LAST_ACLS ? path_key : replaced_key(path_key);
	struct tombstone_miss *miss = &s->misses[key % TOMBSTONE_MISSES], missed = { key, segment };
	if (miss->segment != 0 && miss->segment <= segment && miss->key == key)
		return;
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
		for (struct disk_history_tombstone t; next_tombstone(&r, &t);) {
			found |= t.path_key == key;
			if (t.path_key == key && !offer(s, &t, lookup, c, is_own))
				return;
		}
		segment++;
	}
	if (!found)
		*miss = missed;
}

/* A transaction can span segments. */
static bool ends_in_or_after(const struct disk_history_block *head, const void *zxid)
{
	return head->last_zxid >= *(const int64_t *)zxid;
}

static int64_t first_segment(struct tombstone_search *s, const struct record *r)
{
	struct history *h = s->history;
	if (r->change.op != WIRE_OP_MULTI)
		return index_segment_of(h, r->block);
	if (s->multi_zxid != r->change.zxid) {
		s->multi_zxid = r->change.zxid;
		s->multi_block = block_search(
			h, h->meta.first_block, r->block, ends_in_or_after, &s->multi_zxid);
		s->work_bytes += ROW_WORK_BYTES;
	}
	return index_segment_of(h, s->multi_block);
}

/* For an item that would take too much to check. */
static void deny(struct tombstone_search *s)
{
	history_query_add_last_acl(s->query, s->item, true, rt_slice_str(""));
}

static void find_all(struct tombstone_search *s, const struct record *r)
{
	struct rt_slice path = r->change.path;
	int64_t segment = first_segment(s, r);
	uint64_t key = s->history->meta.hash_seed;
	size_t first = s->query->last_acl_count, start = history_query_last_acl_bytes(s->query);
	size_t most_work = s->work_bytes + LIMIT_HISTORY_WORK_BYTES;
	bool is_in_multi = s->query->op == WIRE_OP_PANDO_HISTORY_CHANGES &&
			   r->change.op == WIRE_OP_MULTI;
	if (path.len > 1 && s->query->top_len == 1)
		find(s, segment, rt_hash("/", 1, key), ACL_THEN, &r->change, false);
	for (uint32_t end = 0; end < path.len;) {
		key = next_key(key, path, &end);
		bool is_own = end == path.len;
		find(s, segment, key, LAST_ACLS, &r->change, is_own);
		if (is_own ? is_in_multi : end >= s->query->top_len)
			find(s, segment, key, is_own ? ACLS_WITHIN : ACL_THEN, &r->change, is_own);
		if (s->work_bytes > most_work ||
			history_query_last_acl_bytes(s->query) - start > WIRE_HISTORY_PAGE_BYTES) {
			history_query_cut_last_acls(s->query, first);
			deny(s);
			return;
		}
	}
}

void tombstones_attach(struct tombstone_search *s, const struct record *r)
{
	if (s->has_any && r != NULL)
		find_all(s, r);
	s->item++;
}

void tombstones_recheck(struct history *h, struct history_query *q)
{
	struct tombstone_search s;
	struct record since = { .block = q->recorded_block, .change.zxid = q->recorded_zxid + 1 };
	tombstones_begin(h, q, &s);
	for (size_t i = 0; i < q->verdict_count; i++) {
		since.change.path = q->verdicts[i].recheck_path;
		/* A page cannot be shortened any more, so past a generous bound the rest of it is hidden. */
		if (since.change.path.len > 0 &&
			(acl_gap_after(h, since.change.path, q->recorded_zxid) != INT64_MAX ||
				s.work_bytes > RECHECK_PAGES * LIMIT_HISTORY_WORK_BYTES ||
				history_query_last_acl_bytes(q) >
					RECHECK_PAGES * WIRE_HISTORY_PAGE_BYTES)) {
			deny(&s);
			since.change.path.len = 0;
		}
		tombstones_attach(&s, &since);
	}
}

bool tombstones_fill_page(const struct tombstone_search *s)
{
	return s->work_bytes >= LIMIT_HISTORY_WORK_BYTES ||
	       history_query_last_acl_bytes(s->query) >= WIRE_HISTORY_PAGE_BYTES;
}
