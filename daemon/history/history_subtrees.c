#include "daemon/history/history_subtrees.h"

#include "daemon/base/history_query.h"
#include "daemon/base/path_list.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

void subtree_gaps_done(struct subtree_gaps *gaps)
{
	rt_free(gaps->v);
	*gaps = (struct subtree_gaps){ 0 };
}

static void append(
	struct subtree_gaps *gaps, struct rt_slice path, const struct wire_history_gap *gap)
{
	ASSERT(path.len <= LIMIT_HISTORY_GAP_PATH_BYTES);
	gaps->v = rt_array_grow(gaps->v, gaps->count, sizeof *gaps->v);
	struct subtree_gap *added = &gaps->v[gaps->count++];
	*added = (struct subtree_gap){ .gap = *gap, .path_len = path.len };
	if (path.len > 0)
		memcpy(added->path, path.p, path.len);
}

static void widen(struct wire_history_gap *gap, const struct wire_history_gap *by)
{
	if (by->after_zxid < gap->after_zxid) {
		gap->after_zxid = by->after_zxid;
		gap->after_time_ms = by->after_time_ms;
	}
	if (by->last_zxid > gap->last_zxid) {
		gap->last_zxid = by->last_zxid;
		gap->last_time_ms = by->last_time_ms;
	}
}

static struct rt_slice common_ancestor(struct rt_slice a, struct rt_slice b)
{
	while (a.len > 0 && !path_is_within(b, a))
		a = path_parent(a);
	return a;
}

void subtree_gaps_add(struct subtree_gaps *gaps, struct rt_slice path,
	const struct wire_history_gap *gap, size_t most)
{
	while (path.len > LIMIT_HISTORY_GAP_PATH_BYTES)
		path = path_parent(path);
	struct subtree_gap *closest = NULL;
	uint32_t shared_len = 0;
	size_t count = 0;
	for (size_t i = 0; i < gaps->count; i++) {
		struct subtree_gap *g = &gaps->v[i];
		struct rt_slice its = subtree_gap_path(g);
		if (g->gap.reason != gap->reason)
			continue;
		bool is_overload = gap->reason == WIRE_GAP_REASON_OVERLOAD;
		/* A gap that has ended is not extended, for all of its subtree, because of one path within it. */
		bool is_current = is_overload && g->gap.last_zxid >= gap->after_zxid;
		if ((its.len == 0 && path.len == 0) || rt_slice_eq(its, path) ||
			(is_current && path_is_within(path, its))) {
			widen(&g->gap, gap);
			return;
		}
		count += gap->reason != WIRE_GAP_REASON_EXCLUDED;
		uint32_t len = common_ancestor(its, path).len;
		if (len > shared_len) {
			closest = g;
			shared_len = len;
		}
	}
	if (count < most || closest == NULL) {
		append(gaps, path, gap);
		return;
	}
	closest->path_len = shared_len;
	widen(&closest->gap, gap);
}

void subtree_gaps_exclude(struct subtree_gaps *gaps, const char *list)
{
	static const struct wire_history_gap open = { .last_zxid = SUBTREE_GAP_OPEN,
		.reason = WIRE_GAP_REASON_EXCLUDED };
	for (struct rt_slice path; path_list_next(&list, &path);)
		subtree_gaps_add(gaps, path, &open, SIZE_MAX);
}

const struct subtree_gap *subtree_gaps_find(
	const struct subtree_gaps *gaps, struct rt_slice path, int64_t zxid)
{
	const struct subtree_gap *found = NULL;
	for (size_t i = 0; i < gaps->count; i++) {
		const struct subtree_gap *g = &gaps->v[i];
		if (g->gap.last_zxid > zxid && path_is_within(path, subtree_gap_path(g))) {
			found = g;
			zxid = g->gap.last_zxid;
		}
	}
	return found;
}

void subtree_gaps_prune(struct subtree_gaps *gaps, int64_t zxid)
{
	size_t kept = 0;
	for (size_t i = 0; i < gaps->count; i++)
		if (gaps->v[i].gap.last_zxid > zxid)
			gaps->v[kept++] = gaps->v[i];
	gaps->count = kept;
}

void subtree_gaps_encode(const struct subtree_gaps *gaps, struct rt_buf *out)
{
	for (size_t i = 0; i < gaps->count; i++) {
		struct wire_history_subtree_gap g = { gaps->v[i].gap,
			subtree_gap_path(&gaps->v[i]) };
		RT_APPEND(out, wire_history_subtree_gap, &g);
	}
}

bool subtree_gaps_decode(struct subtree_gaps *gaps, struct rt_slice bytes)
{
	struct rt_reader r = rt_reader_of(bytes.p, bytes.len);
	while (rt_left(&r) > 0) {
		struct wire_history_subtree_gap g = { 0 };
		if (wire_history_subtree_gap_decode(&r, &g) != 0 ||
			g.path.len > LIMIT_HISTORY_GAP_PATH_BYTES)
			return false;
		append(gaps, g.path, &g.gap);
	}
	return true;
}
