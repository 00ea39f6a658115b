/* Gaps that cover only a subtree: where even folded changes did not fit, where history.exclude leaves it out, and
 * where it is purged. Such a gap hides the subtree's states before its end, and nothing of the rest. */
#ifndef PANDO_HISTORY_SUBTREES_H
#define PANDO_HISTORY_SUBTREES_H

#include "daemon/base/limits.h"
#include "schema/runtime/rt_buf.h"
#include "schema/wire_gen.h"

#define SUBTREE_GAP_OPEN (INT64_MAX - 1) /* the last_zxid of a subtree that is still excluded */

struct subtree_gap {
	struct wire_history_gap gap;
	uint32_t path_len; /* 0: the gap is of sessions' events */
	uint8_t path[LIMIT_HISTORY_GAP_PATH_BYTES];
};

struct subtree_gaps {
	struct subtree_gap *v;
	size_t count;
};

static inline struct rt_slice subtree_gap_path(const struct subtree_gap *g)
{
	return rt_slice_of(g->path, g->path_len);
}

void subtree_gaps_done(struct subtree_gaps *gaps);

/* Adds a gap, or widens one with the same reason to cover it. A path that is too long stands for an ancestor. Once
 * there are `most` gaps of overload, or of purges, the closest one widens to a common ancestor. */
void subtree_gaps_add(struct subtree_gaps *gaps, struct rt_slice path,
	const struct wire_history_gap *gap, size_t most);

/* Adds an open gap for each path of a list as in history.exclude, which may be NULL. */
void subtree_gaps_exclude(struct subtree_gaps *gaps, const char *list);

/* The gap that ends last among those that have the path in their subtree; NULL if none ends after the zxid. */
const struct subtree_gap *subtree_gaps_find(
	const struct subtree_gaps *gaps, struct rt_slice path, int64_t zxid);

/* Drops the gaps that end at or before the zxid. */
void subtree_gaps_prune(struct subtree_gaps *gaps, int64_t zxid);

/* As a run of history_subtree_gap. Decoding adds to `gaps`, and is false if the bytes are malformed. */
void subtree_gaps_encode(const struct subtree_gaps *gaps, struct rt_buf *out);
bool subtree_gaps_decode(struct subtree_gaps *gaps, struct rt_slice bytes);

#endif
