/* A plan's writes as transactions: where each ends, and the conditions that keep it from overwriting another writer. */
#ifndef PANDO_PAST_TXN_H
#define PANDO_PAST_TXN_H

#include "common/history/past.h"

struct past_txn {
	const struct past_step *steps;
	size_t step_count;
	size_t bytes;                       /* at most, unless it compares a subtree */
	const struct past_counter *counter; /* to raise after the steps, or NULL */
	/* If not NULL, it compares all of this state of the subtree at `path`, not only what it writes. */
	const struct past_state *subtree;
	const char *path;
	/* Ephemeral nodes change their parents' pzxid, so a busy lock defeats this. Without it, a new child of a node
	 * that stays is missed, which is then as if it had been created just afterwards. */
	bool compares_children;
	size_t chroot_len;
};

/* The writes from `first` on that fit into so many bytes; at least one, unless none is left. */
struct past_txn past_txn_at(
	const struct past_plan *plan, size_t first, size_t budget, size_t chroot_len);

/* What comparing this state would add to a transaction. */
size_t past_txn_subtree_bytes(const struct past_state *now, size_t chroot_len);

/* Takes one condition of a transaction: that this field of the node equals the value. */
typedef void past_guard_fn(void *arg, const char *path, enum pando_field field, int64_t value);
void past_txn_guards(const struct past_txn *txn, past_guard_fn *guard, void *arg);

#endif
