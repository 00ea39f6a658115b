/* The nodes of a subtree that have changed since a zxid, as they were then. It follows the history while a reader goes
 * through the live tree, so it needs only the newest changes. It fetches each old node once, and holds it until
 * the reader gets there. */
#ifndef PANDO_TOOL_REWIND_H
#define PANDO_TOOL_REWIND_H

#include "tools/pando/lib/tree/walk.h"

/* A copy of a node. One that did not exist has only its path. */
struct held_node {
	struct walk_node node;
	struct pando_stat stat;
	struct pando_acl *acl;
	bool is_needed; /* of one that is still to be fetched: the result is wrong without it */
	char bytes[];
};

struct held_nodes {
	struct held_node **all;
	size_t count, cap;
};

/* Appends a copy of the node. */
void held_nodes_add(struct held_nodes *list, const struct walk_node *n);
/* Frees the nodes and the array, and leaves the list empty. */
void held_nodes_done(struct held_nodes *list);

struct rewind;

/* Borrows the path. */
struct rewind *rewind_new(struct app *a, const char *path, int64_t zxid);
void rewind_free(struct rewind *r); /* NULL is fine */

/* Turns live nodes, which have all been read before this call, into those of the zxid. They are in the order of a
 * walk, and follow those of the last call; with is_last none follow them. A node about which the history knows nothing
 * stays as it is. OK, or a status after a message. */
[[nodiscard]] int rewind_apply(struct rewind *r, struct held_nodes *inout, bool is_last);
/* A node that has changed and could not be turned back, or NULL. */
const char *rewind_lost_path(const struct rewind *r);

#endif
