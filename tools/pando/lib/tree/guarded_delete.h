/* Deleting a subtree under the rules of write_guard.h.
 *
 * Functions that return a status have printed a message unless that is OK. */
#ifndef PANDO_TOOL_GUARDED_DELETE_H
#define PANDO_TOOL_GUARDED_DELETE_H

#include "common/write_guard/write_guard.h"
#include "tools/pando/cli/app.h"

/* Adds a recursive delete of at most `limit` nodes, or 0 for any number, with the verdict's condition. Returns whether
 * PANDO_NOT_EMPTY then means a lost race. */
bool subtree_add_delete(
	struct pando_multi *m, const char *path, unsigned limit, struct delete_verdict verdict);

/* In one request. Says nothing of a refusal, but sets *ret_result, which is PANDO_NEW_OWNER after any lost race. */
[[nodiscard]] int subtree_delete_at_once(struct app *a, const char *path, unsigned limit,
	struct subtree_check check, int *ret_result);

/* The nodes of a subtree, parents first. Starts zeroed. */
struct subtree_nodes {
	struct rt_buf paths; /* each with its NUL */
	int64_t *owners; /* of each, if it is a key that must keep its owner; else PUT_ANY_OWNER */
	size_t count, cap;
};

/* With spares_locks, it fails at a node that is part of a lock. */
[[nodiscard]] int subtree_collect(struct app *a, const char *path, bool may_miss, bool spares_locks,
	struct subtree_nodes *ret);
void subtree_nodes_done(struct subtree_nodes *nodes);

/* Deletes only nodes that it has seen, and looks again for those that others have added or taken over meanwhile. */
[[nodiscard]] int subtree_delete_stepwise(
	struct app *a, const char *path, bool may_miss, bool spares_locks);

#endif
