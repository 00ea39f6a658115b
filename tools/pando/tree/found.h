/* The nodes that `find` has read, and the choice of subtrees among them. Nothing here does I/O. */
#ifndef PANDO_TOOL_FOUND_H
#define PANDO_TOOL_FOUND_H

#include <pando/types.h>

#include "schema/runtime/rt_buf.h"

struct found_node {
	struct pando_stat stat;
	size_t path_at;
	unsigned depth;
	bool is_wanted; /* it passes the tests, and so may be the top of a match */
	bool is_busy;   /* whatever its age, neither it nor an ancestor is idle */
};

/* The top of a match, and the nodes after it that are its descendants. */
struct found_match {
	size_t first, count;
};

/* Starts zeroed. */
struct found {
	struct found_node *nodes; /* in the order of a walk */
	size_t count, cap;
	struct rt_buf paths;
	struct found_match *matches;
	size_t match_count, match_cap;
};

/* Returns the new node, until the next call. */
struct found_node *found_add(
	struct found *f, const char *path, unsigned depth, const struct pando_stat *stat);
static inline const char *found_path(const struct found *f, size_t node)
{
	return (const char *)f->paths.p + f->nodes[node].path_at;
}

/* Makes a match of each wanted node by itself. */
void found_choose_each(struct found *f);

/* The instant after which a change makes a subtree busy. */
struct idle_since {
	int64_t time_ms;
	int64_t zxid; /* the changes up to this one are known to be no later; 0 for none */
};
/* Makes a match of each topmost wanted subtree that is idle. `f` must have all nodes of a walk. */
void found_choose_idle(struct found *f, struct idle_since since);

void found_done(struct found *f);

#endif
