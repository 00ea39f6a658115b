#include "common/history/past_touched.h"

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

/* Asking for one node costs about as much as so many nodes of a page. */
enum { NODES_PER_PATH = 20, PATHS_MAX = 5000 };

static bool has_gap(const char *top, int64_t after_zxid, const struct pando_history *status)
{
	for (size_t i = 0; i < status->subtree_gap_count; i++) {
		const struct pando_gap *gap = status->subtree_gaps[i];
		struct rt_slice a = rt_slice_str(top), b = rt_slice_str(gap->path);
		if ((gap->is_open || gap->last_zxid >= after_zxid) &&
			(b.len == 0 || path_is_within(a, b) || path_is_within(b, a)))
			return true;
	}
	return false;
}

/* Adds the path and its ancestors, up to one that is known. False if there are too many. */
static bool add(struct past_touched *t, struct rt_slice path, bool with_ancestors)
{
	for (; !past_places_has(&t->known, 0, path); path = path_parent(path)) {
		if (t->count == t->paths_max || !past_places_add(&t->known, 0, path))
			return false;
		t->paths = rt_array_grow(t->paths, t->count, sizeof *t->paths);
		t->paths[t->count++] = rt_text_of(path.p, path.len);
		if (!with_ancestors)
			break;
	}
	return true;
}

bool past_touched_begin(struct past_touched *t, const char *top, uint64_t descendants,
	int64_t after_zxid, const struct pando_history *status)
{
	uint64_t worthwhile = descendants / NODES_PER_PATH;
	*t = (struct past_touched){ .paths_max = worthwhile < PATHS_MAX ? worthwhile : PATHS_MAX,
		.changes_left = 2 * descendants };
	return descendants >= PAST_TOUCHED_NODES_MIN && !has_gap(top, after_zxid, status) &&
	       add(t, rt_slice_str(top), false);
}

/* A plan may replace such a node, and with it descendants that have not changed. */
static bool changes_type(const struct pando_change *change)
{
	if (change->before == NULL || change->after == NULL)
		return false;
	const struct pando_stat *a = change->before->stat, *b = change->after->stat;
	return a->container != b->container || a->ttl_ms != b->ttl_ms;
}

bool past_touched_take(struct past_touched *t, const struct pando_history *page)
{
	if (page->hidden_count > 0 || page->change_count > t->changes_left)
		return false;
	t->changes_left -= page->change_count;
	for (size_t i = 0; i < page->change_count; i++) {
		const struct pando_change *change = page->changes[i];
		if (changes_type(change) || !add(t, rt_slice_str(change->path), true))
			return false;
	}
	t->is_complete = page->stop == PANDO_STOP_END;
	return page->stop == PANDO_STOP_MORE;
}

void past_touched_done(struct past_touched *t)
{
	for (size_t i = 0; i < t->count; i++)
		rt_free(t->paths[i]);
	rt_free(t->paths);
	past_places_done(&t->known);
	*t = (struct past_touched){ 0 };
}
