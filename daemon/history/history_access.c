/* What the history does not know about who could read: the ACLs that gaps hide, and what release 0.2.0 did not check.
 *
 * A gap can hide that a node was closed and then deleted. So for a change before a gap, each node on its path has to be
 * accounted for: either its deletion is recorded, with its last ACL, or it is still there. The recorder looks for the
 * deletions, from the change's node upwards, and leaves the first node without one for the shard to find alive.
 *
 * After a gap, only the super user reads the earlier changes of a node that was deleted in it, or whose ancestor
 * was, and the earlier names below a node whose ACL has ever changed. An overload counts only if it dropped the
 * start or the end of an ACL that keeps somebody out. */
#include "daemon/history/history_int.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"

enum { ACCESS_ID = 8, ACL_GAPS_ID }; /* rows of the table meta */
#define SEARCH_SHARE 32              /* of a request's work, for one search */
#define PAGE_SEARCHES_SHARE 4        /* times a request's work, for all of a page */

/* ---- the file ---- */

void history_access_read(struct history *h)
{
	struct file_row row;
	struct disk_history_access access = { .zxid = -1, .acl_block = 1 };
	if (file_get(h->file, TABLE_META, SEEK_EXACT, ACCESS_ID, &row) &&
		disk_history_access_decode(&row.head, &access) != 0)
		file_corrupt(h->file, TABLE_META, ACCESS_ID);
	h->acl_block = access.acl_block;
	h->unchecked_names_zxid = access.zxid == h->meta.zxid ? access.unchecked_names_zxid
							      : h->meta.zxid;
	if (file_get(h->file, TABLE_META, SEEK_EXACT, ACL_GAPS_ID, &row) &&
		!subtree_gaps_decode(&h->acl_gaps, row.body))
		file_corrupt(h->file, TABLE_META, ACL_GAPS_ID);
}

void history_access_write(struct history *h)
{
	uint8_t head[DISK_HISTORY_ACCESS_BYTES];
	disk_history_access_store(
		head, &(struct disk_history_access){ h->meta.zxid,
			      h->acl_block != 0 ? h->acl_block : h->meta.next_block,
			      h->unchecked_names_zxid });
	file_put(h->file, TABLE_META, ACCESS_ID, rt_slice_of(head, sizeof head), rt_slice_str(""));
	if (!h->has_new_lists)
		return;
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	subtree_gaps_encode(&h->acl_gaps, &body);
	file_put(h->file, TABLE_META, ACL_GAPS_ID, rt_slice_str(""), rt_buf_view(&body));
}

void history_access_migrate(struct history *h)
{
	if (h->acl_block == 0)
		return;
	struct rt_reader r;
	for (int64_t block = h->acl_block > h->meta.first_block ? h->acl_block
								: h->meta.first_block;
		block < h->meta.next_block && block_read(h, block, &r);
		block = index_next_block(h, block))
		for (struct record record; record_decode(&r, &record);)
			if (record.change.kind == WIRE_HISTORY_KIND_ACL)
				tombstones_add(h, index_segment_of(h, block), &record.change);
	h->acl_block = 0;
}

/* ---- gaps ---- */

static int64_t earlier_gap(int64_t found, const struct wire_history_gap *gap, int64_t zxid)
{
	return gap->last_zxid > zxid && gap->after_zxid < found ? gap->after_zxid : found;
}

int64_t acl_gap_after(const struct history *h, struct rt_slice path, int64_t zxid)
{
	int64_t found = zxid < h->meta.oldest_zxid ? zxid : INT64_MAX;
	for (uint32_t i = 0; i < h->gap_count; i++)
		found = earlier_gap(found, &h->gaps[i], zxid);
	for (size_t i = 0; i < h->acl_gaps.count; i++)
		if (path_is_within(path, subtree_gap_path(&h->acl_gaps.v[i])))
			found = earlier_gap(found, &h->acl_gaps.v[i].gap, zxid);
	return found;
}

/* ---- changes before a gap ---- */

/* The result's gap_zxid is INT64_MAX if no gap follows the change. */
static struct incarnation incarnation_of(
	const struct history *h, const struct wire_history_change *c)
{
	struct incarnation n = {
		.gap_zxid = change_is_of_node(c) ? acl_gap_after(h, c->path, c->zxid) : INT64_MAX
	};
	int64_t czxid = (c->before.exists ? &c->before : &c->after)->stat.czxid;
	if (n.gap_zxid != INT64_MAX)
		n.key = rt_hash(c->path.p, c->path.len, h->meta.hash_seed + (uint64_t)czxid);
	return n;
}

static struct incarnation *find(struct incarnations *nodes, struct incarnation n)
{
	for (size_t i = 0; i < nodes->count; i++)
		if (nodes->v[i].key == n.key && nodes->v[i].gap_zxid == n.gap_zxid)
			return &nodes->v[i];
	return NULL;
}

bool incarnations_add(
	const struct history *h, struct incarnations *nodes, const struct wire_history_change *c)
{
	struct incarnation n = incarnation_of(h, c);
	if (n.gap_zxid == INT64_MAX || find(nodes, n) != NULL)
		return true;
	if (nodes->count == PAGE_INCARNATIONS)
		return false;
	nodes->v[nodes->count++] = n;
	return true;
}

struct deletion {
	struct rt_slice path;
	int64_t zxid; /* 0 if none was found */
	struct wire_stat stat;
};

static bool visit(void *arg, const struct record *r)
{
	struct deletion *d = arg;
	if (r->change.kind != WIRE_HISTORY_KIND_DELETED || !rt_slice_eq(r->change.path, d->path))
		return true;
	d->zxid = r->change.zxid;
	d->stat = r->change.before.stat;
	return false;
}

/* The path's first deletion from a change on. Either index leads to it, and a busy node or a busy parent makes only one
 * of them slow. A search that still takes too long finds nothing, which errs towards hiding. */
static struct deletion find_deletion(struct history *h, struct rt_slice path,
	const struct wire_history_change *since, int64_t *inout_work_bytes)
{
	struct deletion d = { .path = path };
	struct scan scan = { .from = { since->zxid, since->index },
		.to = position_after(h->meta.zxid),
		.visit = visit,
		.arg = &d };
	bool is_done = false;
	for (int by_parent = 0; by_parent < 2 && !is_done && *inout_work_bytes > 0; by_parent++) {
		scan.keys.count = 0;
		keys_add_path(h, &scan.keys, by_parent ? KEY_CHILD_SET : KEY_NODE,
			by_parent ? path_parent(path) : path);
		int64_t given = h->work_bytes = (int64_t)h->options.work_bytes / SEARCH_SHARE;
		is_done = scan_run(h, &scan) || d.zxid != 0;
		*inout_work_bytes -= given - h->work_bytes + ROW_WORK_BYTES;
	}
	return d;
}

static uint32_t survivor_len(struct history *h, const struct wire_history_change *c,
	int64_t gap_zxid, uint32_t top_len, int64_t *inout_work_bytes)
{
	struct rt_slice path = c->path;
	for (; path.len > 1; path = path_parent(path)) {
		struct deletion d = find_deletion(h, path, c, inout_work_bytes);
		/* The gap may also hide which ACL an ancestor had at the time. */
		bool protects_name = path.len < c->path.len && path.len >= top_len;
		if (d.zxid == 0 || d.stat.czxid > c->zxid ||
			(protects_name && d.stat.aversion != 0 && d.zxid > gap_zxid))
			break;
	}
	return path.len;
}

void incarnations_trace(struct history *h, struct incarnations *nodes, struct rt_slice changes,
	struct history_query *q)
{
	int64_t work_bytes = PAGE_SEARCHES_SHARE * (int64_t)LIMIT_HISTORY_WORK_BYTES;
	struct rt_reader r = rt_reader_of(changes.p, changes.len);
	struct wire_history_change c;
	rt_buf_clear(&q->survivor_lens);
	while (nodes->count > 0 && rt_left(&r) > 0 && wire_history_change_decode(&r, &c) == 0) {
		struct incarnation *n = find(nodes, incarnation_of(h, &c));
		if (n != NULL && n->survivor_len == 0)
			n->survivor_len = survivor_len(h, &c, n->gap_zxid, q->top_len, &work_bytes);
		rt_store32(rt_buf_grow(&q->survivor_lens, 4), n != NULL ? n->survivor_len : 0);
	}
}
