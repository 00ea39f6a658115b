/* PANDO_HISTORY_NODES: a page of the tree as of a zxid. It merges the live nodes that the shard has sent with the old
 * versions of those that have changed since. */
#include "daemon/history/history_int.h"
#include "schema/runtime/rt_acl.h"
#include "schema/runtime/rt_auto.h"

#define UNKNOWN_MARKS                                                                              \
	(WIRE_HISTORY_MARK_UNKNOWN | WIRE_HISTORY_MARK_UNKNOWN_CHILDREN |                          \
		WIRE_HISTORY_MARK_UNKNOWN_SUBTREE)

struct merge {
	struct history *history;
	const struct wire_history_nodes_request *request;
	struct history_cursor cursor;
	struct rt_slice end; /* the last path that both inputs cover; empty if neither ends */

	struct rt_reader live_reader;
	struct wire_history_node live; /* the next; its path is null at the end */
	struct overlay_view overlay;   /* what is left of it */
	const struct subtree_gap *gap; /* the next that hides part of the scope; NULL for none */
	int64_t live_zxid;
	int32_t err;

	struct rt_buf nodes;
	int32_t count;
	int32_t new_count; /* without the cursor and its ancestors */
	struct rt_slice last;
	bool last_is_gap;
	struct tombstone_search tombstones;
};

static void next_live(struct merge *m)
{
	if (rt_left(&m->live_reader) == 0 ||
		wire_history_node_decode(&m->live_reader, &m->live) != 0)
		m->live.path = (struct rt_slice){ 0 };
}

static bool hides_state(const struct merge *m, const struct subtree_gap *g)
{
	return g->path_len > 0 && g->gap.last_zxid > m->request->zxid &&
	       (g->gap.after_zxid < m->live_zxid) &&
	       (m->request->zxid < m->live_zxid ||
		       (m->request->flags & WIRE_HISTORY_FLAG_PARTIAL) != 0);
}

/* Moves on to the first such gap whose path comes after this one. */
static void next_gap(struct merge *m, struct rt_slice after)
{
	const struct subtree_gaps *gaps = &m->history->subtree_gaps;
	m->gap = NULL;
	for (size_t i = 0; i < gaps->count; i++) {
		struct rt_slice path = subtree_gap_path(&gaps->v[i]);
		if (hides_state(m, &gaps->v[i]) &&
			scope_has(m->request->scope, m->request->path, path) &&
			history_path_compare(path, after) > 0 &&
			(m->gap == NULL ||
				history_path_compare(path, subtree_gap_path(m->gap)) < 0))
			m->gap = &gaps->v[i];
	}
}

/* What gaps of subtrees make unknown of a node. One whose root came or went unrecorded hides the parent's counts. */
static uint8_t gap_marks(const struct merge *m, struct rt_slice path)
{
	const struct subtree_gaps *gaps = &m->history->subtree_gaps;
	uint8_t marks = 0;
	for (size_t i = 0; i < gaps->count; i++) {
		const struct subtree_gap *g = &gaps->v[i];
		if (!hides_state(m, g))
			continue;
		if (path_is_within(path, subtree_gap_path(g)))
			return WIRE_HISTORY_MARK_UNKNOWN_SUBTREE;
		if (g->gap.reason == WIRE_GAP_REASON_OVERLOAD &&
			rt_slice_eq(path, path_parent(subtree_gap_path(g))))
			marks = WIRE_HISTORY_MARK_UNKNOWN_CHILDREN;
	}
	return marks;
}

static struct rt_slice first_of(struct rt_slice a, struct rt_slice b)
{
	return a.len == 0 || (b.len > 0 && history_path_compare(b, a) < 0) ? b : a;
}

/* Takes the first path of all inputs; an empty one at the end. *ret_live has a null path, or *ret_old is NULL, if that
 * input lacks it. */
static struct rt_slice take(
	struct merge *m, struct wire_history_node *ret_live, const struct overlay_node **ret_old)
{
	const struct overlay_node *old = m->overlay.count > 0 ? m->overlay.nodes[0] : NULL;
	struct rt_slice path =
		first_of(m->live.path, old != NULL ? old->path : (struct rt_slice){ 0 });
	if (m->gap != NULL)
		path = first_of(path, subtree_gap_path(m->gap));
	*ret_live = (struct wire_history_node){ 0 };
	*ret_old = NULL;
	if (path.len > 0 && rt_slice_eq(m->live.path, path)) {
		*ret_live = m->live;
		next_live(m);
	}
	if (old != NULL && rt_slice_eq(old->path, path)) {
		*ret_old = old;
		m->overlay.nodes++;
		m->overlay.count--;
	}
	if (m->gap != NULL && rt_slice_eq(subtree_gap_path(m->gap), path))
		next_gap(m, path);
	return path;
}

/* Sets *ret_change to the node's first change since, if it has one. */
static bool undo(struct merge *m, const struct overlay_node *old, struct wire_history_version *v,
	struct record *ret_change)
{
	if (old->block != 0) {
		if (!block_record_at(m->history, old->block, old->offset, ret_change))
			return false;
		ret_change->block = old->block;
		*v = ret_change->change.before;
	}
	if (old->has_counters) {
		v->stat.pzxid = old->counters.parent_pzxid;
		v->stat.cversion = old->counters.parent_cversion;
		v->stat.num_children = old->counters.parent_children;
	}
	return true;
}

/* Marks the node, and removes what would be of another time. False if it is not to be listed. */
static bool mark_unknown(
	const struct merge *m, const struct overlay_node *old, struct wire_history_node *node)
{
	struct wire_history_version *v = &node->version;
	uint8_t marks = gap_marks(m, node->path);
	if (marks == WIRE_HISTORY_MARK_UNKNOWN_SUBTREE) {
		/* Only the gap's root is named, under a parent that existed. The shard decides who sees that, and
		 * learns from the parent's mark whether the name is one that was dropped. */
		struct rt_slice parent = path_parent(node->path);
		node->marks |= marks | gap_marks(m, parent);
		*v = (struct wire_history_version){ true, .acl = rt_open_acl() };
		return gap_marks(m, parent) != marks && path_is_within(m->last, parent);
	}
	node->marks |= marks | (old != NULL ? old->marks : 0);
	if ((node->marks & WIRE_HISTORY_MARK_UNKNOWN) != 0) {
		v->data = (struct rt_slice){ 0 };
		v->stat.mzxid = v->stat.mtime = v->stat.version = v->stat.data_length = 0;
	}
	/* Else it is live and unchanged, below a node that the caller may not read. */
	return v->exists;
}

static bool is_full(const struct merge *m, size_t more_bytes)
{
	if (m->new_count == history_page_limit(m->request->limit))
		return true;
	/* If the shard leaves out the name of a gap's root, the page cannot end with it. */
	return m->new_count > 0 && !m->last_is_gap &&
	       (m->history->work_bytes <= 0 || tombstones_fill_page(&m->tombstones) ||
		       m->nodes.len + more_bytes > WIRE_HISTORY_PAGE_BYTES);
}

/* Returns the last path that the page covers; empty if it covers the rest. The cursor and its ancestors come first on
 * every page, because the shard has to check that the caller may be where the cursor says. */
static struct rt_slice fill(struct merge *m)
{
	for (;;) {
		struct wire_history_node node;
		const struct overlay_node *old;
		struct rt_slice path = take(m, &node, &old);
		if (path.len == 0 || (m->end.len > 0 && history_path_compare(path, m->end) > 0))
			return m->end;
		bool is_new = history_cursor_precedes(m->cursor, path);
		if (!is_new && !path_is_within(m->cursor.path, path))
			continue;
		struct record change = { 0 };
		if (old != NULL && !undo(m, old, &node.version, &change))
			return m->end;
		node.path = path;
		if (!mark_unknown(m, old, &node))
			continue;
		if ((node.marks & UNKNOWN_MARKS) != 0 &&
			(m->request->flags & WIRE_HISTORY_FLAG_PARTIAL) == 0) {
			m->err = ZK_HISTORY_GAP;
			return m->end;
		}
		if (!is_new || (m->request->flags & WIRE_HISTORY_FLAG_DATA) == 0 ||
			(node.marks & (WIRE_HISTORY_MARK_UNKNOWN |
					      WIRE_HISTORY_MARK_UNKNOWN_SUBTREE)) != 0) {
			node.version.data = (struct rt_slice){ 0 };
			change.values.before = (struct disk_history_reference){ 0 };
		}
		if (is_full(m, wire_history_node_size(&node) + change.values.before.bytes))
			return m->last;
		if (!values_load_old(m->history, &change, &node.version.data))
			return m->end;
		RT_APPEND(&m->nodes, wire_history_node, &node);
		tombstones_attach(&m->tombstones, change.block != 0 ? &change : NULL);
		m->count++;
		m->new_count += is_new;
		m->last = path;
		m->last_is_gap = (node.marks & WIRE_HISTORY_MARK_UNKNOWN_SUBTREE) != 0;
	}
}

static int32_t check_coverage(const struct history *h, int64_t zxid, int64_t live_zxid)
{
	if (zxid < h->meta.oldest_zxid && zxid < live_zxid)
		return ZK_HISTORY_PRUNED;
	for (uint32_t i = 0; i < h->gap_count && zxid < live_zxid; i++)
		if (h->gaps[i].last_zxid > zxid && h->gaps[i].after_zxid < live_zxid)
			return ZK_HISTORY_GAP;
	return ZK_OK;
}

int32_t answer_nodes(struct history *h, struct history_query *q, int64_t now_ms)
{
	struct rt_reader r = rt_reader_of(q->request.p, q->request.len);
	struct wire_history_nodes_request request;
	if (wire_history_nodes_request_decode(&r, &request) != 0)
		return ZK_MARSHALLING_ERROR;
	struct merge m = { .history = h,
		.request = &request,
		.cursor = history_cursor_decode(request.cursor),
		.live_zxid = q->zxid,
		.live_reader = rt_reader_of(q->live.p, q->live.len) };
	int32_t err = check_coverage(h, request.zxid, q->zxid);
	if (request.zxid == q->zxid &&
		gap_marks(&m, request.path) == WIRE_HISTORY_MARK_UNKNOWN_SUBTREE)
		m.live_zxid = 0; /* the present of an excluded subtree itself is known */
	if (err == ZK_OK && gap_marks(&m, request.path) == WIRE_HISTORY_MARK_UNKNOWN_SUBTREE)
		err = ZK_HISTORY_GAP;
	/* A query of the present is answered from the live nodes and policy alone. */
	if (err == ZK_OK && request.zxid < q->zxid) {
		ASSERT(h->file != NULL); /* H1: no change is missing */
		query_set_policy(h, q, request.zxid);
		err = overlay_open(h, &request, q->zxid, now_ms, &m.overlay);
	}
	if (err != ZK_OK && err != ZK_LATER)
		return err;
	AUTO(rt_buf_done) struct rt_buf cursor = { .max = SIZE_MAX };
	rt_buf_init(&m.nodes, SIZE_MAX);
	if (err == ZK_LATER) {
		history_cursor_encode(&cursor, m.cursor);
	} else {
		m.end = first_of(rt_buf_view(&q->live_end), m.overlay.end);
		h->work_bytes = (int64_t)h->options.work_bytes; /* the scan may have used it up */
		tombstones_begin(h, q, &m.tombstones);
		next_live(&m);
		next_gap(&m, request.path);
		struct rt_slice last = fill(&m);
		if (last.len > 0)
			history_cursor_encode(&cursor, (struct history_cursor){ .path = last });
	}
	struct wire_history_nodes_response a = { .nodes = { m.nodes.p, (uint32_t)m.nodes.len,
							 m.count },
		.cursor = rt_buf_view(&cursor) };
	RT_APPEND(&q->answer, wire_history_nodes_response, &a);
	rt_buf_done(&m.nodes);
	/* Whatever existed below the path had the path above it. */
	if (err == ZK_OK && m.err == ZK_OK && m.count == 0)
		return m.overlay.may_lack_top ? ZK_HISTORY_GAP : ZK_NO_NODE;
	return m.err;
}
