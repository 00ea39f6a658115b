/* Finds the parents in an imported tree that are closed to somebody who may read a child. Before 3.9, ZooKeeper let
 * anybody call exists on them, and Curator does so on its way to the child. */
#ifndef PANDO_TOOL_CLOSED_PARENTS_H
#define PANDO_TOOL_CLOSED_PARENTS_H

#include "tools/pando/lib/tree/transfer.h"

/* Starts zeroed. */
struct closed_parents {
	struct closed_parent {
		char *path;
		struct item *item; /* for its ACL; NULL once it has been reported */
	} *above;                  /* of the latest node */
	size_t depth, cap, count;
};

/* Takes the source's nodes in the order of a walk, with their ACLs, and warns of the first few such parents. */
void closed_parents_see(struct closed_parents *p, struct app *a, const struct walk_node *n);
/* Leaves it zeroed. */
void closed_parents_done(struct closed_parents *p);

#endif
