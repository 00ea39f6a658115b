/* A plan's writes as transactions: where each ends, and the conditions that keep it from overwriting another writer. */
#ifndef PANDO_PAST_TXN_H
#define PANDO_PAST_TXN_H

#include "common/history/past.h"

struct past_txn {
	const struct past_step *steps;
	size_t step_count;
	size_t bytes; /* an upper bound, not counting the comparison of `subtree` */
	const struct past_counter *counter; /* to raise after the steps, or NULL */
	/* If not NULL, the whole subtree at `path` must be in this state, not only the nodes that are written. */
	const struct past_state *subtree;
	const char *path;
	/* Also compares each pzxid. That fails under a busy lock, whose ephemeral nodes change it. Without it, a new
	 * child of a node that stays is missed, as if it had been created just after the transaction. */
	bool compares_children;
	size_t chroot_len;
};

/* The writes from `first` on that fit into `budget` bytes; at least one, unless none is left. */
struct past_txn past_txn_at(
	const struct past_plan *plan, size_t first, size_t budget, size_t chroot_len);

/* What comparing this state would add to a transaction. */
size_t past_txn_subtree_bytes(const struct past_state *now, size_t chroot_len);

/* Takes one condition of a transaction: that this field of the node equals the value. */
typedef void past_guard_fn(void *arg, const char *path, enum pando_field field, int64_t value);
void past_txn_guards(const struct past_txn *txn, past_guard_fn *guard, void *arg);

#endif
