/* Overlays: which nodes have changed since a zxid, and where their old versions are.
 *
 * A node as of zxid Z is the `before` of its first change after Z, or the live node if it has none. Nodes created after
 * Z take no memory here, however many come and go. If the others are too many, the overlay keeps the first paths, and
 * the later ones take another scan. */
#include "daemon/history/history_int.h"

#include <stdlib.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_set.h"

#define ABANDONED_MS 5000
#define NODE_OVERHEAD_BYTES 64u /* in the array, the set and the allocator */

struct overlay {
	struct history *history;
	uint8_t scope;
	int64_t zxid;
	struct rt_buf top, start, end; /* a path; an encoded cursor; a path, or empty for no end */
	struct wire_history_position scanned;
	struct wire_history_position folds_scanned, top_scanned; /* of the scans for folds */
	bool may_lack_top;                                       /* see overlay_view */
	bool is_current;             /* the last request's scan came to its end */
	bool found_own, found_child; /* of a single node: the two changes that say everything */
	int64_t used_ms;

	struct rt_set by_path;
	struct overlay_node **nodes;
	size_t count, bytes;
	bool is_sorted;
};

static struct overlay *overlay_new(struct history *h, const struct wire_history_nodes_request *q)
{
	struct overlay *w = rt_calloc(1, sizeof *w);
	w->history = h;
	w->scope = q->scope;
	w->zxid = q->zxid;
	w->scanned = position_after(q->zxid);
	w->folds_scanned = w->top_scanned = folds_start(h, q->zxid);
	rt_buf_init(&w->top, SIZE_MAX);
	rt_buf_init(&w->start, SIZE_MAX);
	rt_buf_init(&w->end, SIZE_MAX);
	rt_buf_slice(&w->top, q->path);
	rt_buf_slice(&w->start, q->cursor);
	rt_set_init(&w->by_path);
	return w;
}

static void overlay_free(struct overlay *w)
{
	if (w == NULL)
		return;
	for (size_t i = 0; i < w->count; i++)
		rt_free(w->nodes[i]);
	rt_free(w->nodes);
	rt_set_done(&w->by_path);
	rt_buf_done(&w->top);
	rt_buf_done(&w->start);
	rt_buf_done(&w->end);
	rt_free(w);
}

void overlays_drop(struct history *h)
{
	for (size_t i = 0; i <= OVERLAYS; i++) {
		overlay_free(h->overlays[i]);
		h->overlays[i] = NULL;
	}
}

/* ---- nodes ---- */

static struct history_cursor start_of(const struct overlay *w)
{
	return history_cursor_decode(rt_buf_view(&w->start));
}

static uint32_t hash_of(const struct overlay *w, struct rt_slice path)
{
	return (uint32_t)rt_hash(path.p, path.len, w->history->meta.hash_seed);
}

static size_t bytes_of(const struct overlay_node *n)
{
	return sizeof *n + n->path.len + NODE_OVERHEAD_BYTES;
}

static int by_path(const void *a, const void *b)
{
	const struct overlay_node *const *x = a, *const *y = b;
	return history_path_compare((*x)->path, (*y)->path);
}

static void sort(struct overlay *w)
{
	if (!w->is_sorted && w->count > 1)
		qsort(w->nodes, w->count, sizeof(struct overlay_node *), by_path);
	w->is_sorted = true;
}

/* Moves the end closer, but keeps a node after the start, so that every overlay is progress. */
static void shrink(struct overlay *w, size_t bytes)
{
	size_t before = w->count;
	sort(w);
	while (w->bytes > bytes && w->count > 1 &&
		history_cursor_precedes(start_of(w), w->nodes[w->count - 2]->path)) {
		struct overlay_node *n = w->nodes[--w->count];
		rt_set_remove(&w->by_path, hash_of(w, n->path), n);
		w->bytes -= bytes_of(n);
		rt_free(n);
	}
	if (w->count < before) {
		rt_buf_clear(&w->end);
		rt_buf_slice(&w->end, w->nodes[w->count - 1]->path);
	}
}

static bool covers(const struct overlay *w, struct rt_slice path)
{
	struct rt_slice top = rt_buf_view(&w->top);
	bool in_scope = scope_has(w->scope, top, path);
	if (!in_scope || (w->end.len > 0 && history_path_compare(path, rt_buf_view(&w->end)) > 0))
		return false;
	struct history_cursor start = start_of(w);
	return history_cursor_precedes(start, path) || path_is_within(start.path, path);
}

/* Finds or adds the path's node; NULL if the path is outside the overlay. */
static struct overlay_node *node_of(struct overlay *w, struct rt_slice path)
{
	if (!covers(w, path))
		return NULL;
	uint32_t hash = hash_of(w, path), at;
	struct overlay_node *n = rt_set_first(&w->by_path, hash, &at);
	while (n != NULL && !rt_slice_eq(n->path, path))
		n = rt_set_next(&w->by_path, hash, &at);
	if (n != NULL)
		return n;
	n = rt_calloc(1, sizeof *n + path.len);
	memcpy(n->path_bytes, path.p, path.len);
	n->path = rt_slice_of(n->path_bytes, path.len);
	w->nodes = rt_array_grow(w->nodes, w->count, sizeof(struct overlay_node *));
	w->nodes[w->count++] = n;
	rt_set_add(&w->by_path, hash, n);
	w->bytes += bytes_of(n);
	w->is_sorted = false;
	return n;
}

/* ---- the scan ---- */

static void bound(struct overlay *w)
{
	/* One of the shares is for the index. */
	size_t most = w->history->options.query_bytes / (OVERLAYS + 2);
	if (w->bytes > most)
		shrink(w, most / 2);
}

static bool visit_fold(void *arg, const struct record *r)
{
	struct overlay *w = arg;
	if (!fold_covers(&r->fold, w->zxid))
		return true;
	bool of_siblings = r->fold.of_siblings;
	struct rt_slice path = of_siblings ? path_parent(r->change.path) : r->change.path;
	struct overlay_node *n = node_of(w, path);
	if (n != NULL)
		n->marks |= of_siblings ? WIRE_HISTORY_MARK_UNKNOWN_CHILDREN
					: WIRE_HISTORY_MARK_UNKNOWN;
	w->may_lack_top |= of_siblings && rt_slice_eq(path, path_parent(rt_buf_view(&w->top)));
	bound(w);
	return true;
}

/* Noting a record twice changes nothing. */
static void note(struct overlay *w, const struct record *r)
{
	const struct wire_history_change *c = &r->change;
	struct overlay_node *n = NULL;
	if (c->before.exists && c->before.stat.czxid <= w->zxid)
		n = node_of(w, c->path);
	if (n != NULL && n->block == 0) {
		n->block = r->block;
		n->offset = r->offset;
	}
	n = NULL;
	if (change_is_structural(c) && r->parent.parent_pzxid <= w->zxid)
		n = node_of(w, path_parent(c->path));
	if (n != NULL && !n->has_counters) {
		n->has_counters = true;
		n->counters = r->parent;
	}
	visit_fold(w, r);
	bound(w);
}

static bool visit(void *arg, const struct record *r)
{
	struct overlay *w = arg;
	const struct wire_history_change *c = &r->change;
	if (!change_is_of_node(c))
		return true;
	note(w, r);
	if (w->scope != WIRE_HISTORY_SCOPE_NODE)
		return true;
	struct rt_slice top = rt_buf_view(&w->top);
	bool own = !w->found_own && rt_slice_eq(c->path, top);
	bool child = !w->found_child && change_is_structural(c) &&
		     rt_slice_eq(path_parent(c->path), top);
	w->found_own |= own;
	w->found_child |= child;
	return !own && !child; /* go on with one key less */
}

static struct keys keys_of(const struct overlay *w)
{
	struct rt_slice top = rt_buf_view(&w->top);
	struct keys keys = { 0 };
	if (w->scope == WIRE_HISTORY_SCOPE_SUBTREE)
		return keys_of_subtree(w->history, top);
	if (!w->found_own)
		keys_add_path(w->history, &keys, KEY_NODE, top);
	if (w->scope == WIRE_HISTORY_SCOPE_CHILDREN) {
		keys_add_path(w->history, &keys, KEY_CHILD, top);
		keys_add_path(w->history, &keys, KEY_CHILD_SET_UP, top);
	} else if (!w->found_child) {
		keys_add_path(w->history, &keys, KEY_CHILD_SET, top);
	}
	return keys;
}

static bool scan_folds(struct overlay *w, struct keys keys,
	struct wire_history_position *inout_from, int64_t last_zxid)
{
	struct scan scan = { .keys = keys,
		.from = *inout_from,
		.to = position_after(last_zxid),
		.visit = visit_fold,
		.arg = w };
	bool done = scan_run(w->history, &scan);
	*inout_from = scan.from;
	return done;
}

static bool catch_up(struct overlay *w, int64_t newest_zxid)
{
	/* A fold that hides the state may begin before its zxid, or be of the top's siblings, outside the scope. */
	struct keys siblings = { 0 };
	keys_add_path(w->history, &siblings, KEY_CHILD_FOLD, path_parent(rt_buf_view(&w->top)));
	if (!scan_folds(w, keys_of_folds(w->history), &w->folds_scanned, w->zxid) ||
		!(w->may_lack_top || scan_folds(w, siblings, &w->top_scanned, newest_zxid)))
		return false;
	while (!w->found_own || !w->found_child) {
		int found = w->found_own + w->found_child;
		struct scan scan = { .keys = keys_of(w),
			.from = w->scanned,
			.to = position_after(newest_zxid),
			.visit = visit,
			.arg = w };
		bool done = scan_run(w->history, &scan);
		w->scanned = scan.from;
		if (done || w->found_own + w->found_child == found)
			return done;
	}
	return true;
}

/* ---- the cache ---- */

static bool serves(const struct overlay *w, const struct wire_history_nodes_request *q)
{
	struct history_cursor cursor = history_cursor_decode(q->cursor);
	return w != NULL && w->scope == q->scope && w->zxid == q->zxid &&
	       rt_slice_eq(rt_buf_view(&w->top), q->path) &&
	       history_cursor_compare(start_of(w), cursor) <= 0 &&
	       (w->end.len == 0 || history_cursor_precedes(cursor, rt_buf_view(&w->end)));
}

/* The slot that a new overlay may take; OVERLAYS for none. A scan in progress is never displaced, or several could keep
 * each other from ever finishing. */
static size_t free_slot(const struct history *h, int64_t now_ms)
{
	size_t best = OVERLAYS;
	for (size_t i = 0; i < OVERLAYS; i++) {
		const struct overlay *w = h->overlays[i];
		if (w == NULL)
			return i;
		if ((w->is_current || now_ms - w->used_ms > ABANDONED_MS) &&
			(best == OVERLAYS || w->used_ms < h->overlays[best]->used_ms))
			best = i;
	}
	return best;
}

int32_t overlay_open(struct history *h, const struct wire_history_nodes_request *request,
	int64_t newest_zxid, int64_t now_ms, struct overlay_view *ret)
{
	size_t slot = 0;
	while (slot < OVERLAYS && !serves(h->overlays[slot], request))
		slot++;
	if (slot == OVERLAYS) {
		overlay_free(h->overlays[slot]);
		h->overlays[slot] = overlay_new(h, request);
	}
	struct overlay *w = h->overlays[slot];
	w->used_ms = now_ms;
	w->is_current = catch_up(w, newest_zxid);
	/* An overlay that one request can rebuild does not displace another. Only an unfinished one gets a slot. */
	if (slot == OVERLAYS && !w->is_current) {
		slot = free_slot(h, now_ms);
		if (slot == OVERLAYS)
			return ZK_THROTTLED_OP;
		overlay_free(h->overlays[slot]);
		h->overlays[slot] = w;
		h->overlays[OVERLAYS] = NULL;
	}
	if (!w->is_current || !serves(w, request)) /* it may have shrunk */
		return ZK_LATER;
	sort(w);
	*ret = (struct overlay_view){ w->nodes, w->count, rt_buf_view(&w->end), w->may_lack_top };
	return ZK_OK;
}
