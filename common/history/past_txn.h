/* A plan's writes as transactions: where each ends, and the conditions that keep it from overwriting another writer. */
#ifndef PANDO_PAST_TXN_H
#define PANDO_PAST_TXN_H

#include "common/history/past_config.h"

struct past_txn {
	const struct past_step *steps;
	size_t step_count;
	size_t bytes; /* an upper bound, not counting the comparison of `subtree` */
	const struct past_record *records; /* to create after the steps */
	size_t record_count;
	const struct past_counter *counter; /* to raise after those, or NULL */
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

/* A transaction that tries some writes without their values, and ends in two steps of which one must fail. It changes
 * nothing, but shows whether the server would refuse one of the writes. Starts zeroed. */
struct past_trial {
	struct past_step *steps;
	struct pando_past_node *nodes;
	size_t first, count; /* of the plan's writes */
};

/* Goes on to the next writes that fit into `budget` bytes, of which there must be one. */
struct past_txn past_trial_next(
	struct past_trial *trial, const struct past_plan *plan, size_t budget, size_t chroot_len);
/* Leaves it zeroed. */
void past_trial_done(struct past_trial *trial);

/* What comparing this state would add to a transaction. */
size_t past_txn_subtree_bytes(const struct past_state *now, size_t chroot_len);

/* Takes one condition of a transaction: that this field of the node equals the value. */
typedef void past_guard_fn(void *arg, const char *path, enum pando_field field, int64_t value);
void past_txn_guards(const struct past_txn *txn, past_guard_fn *guard, void *arg);

#endif
