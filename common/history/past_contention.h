/* How much each lock of a subtree was used and waited for, in memory that grows with the locks and not with their use.
 *
 * It starts from the tree at one zxid and undoes changes, because only a scan backwards passes folded ones. Whoever
 * holds after a transaction, and not before it, has acquired the lock with it. Whoever was deleted while it did not
 * hold has given up. */
#ifndef PANDO_PAST_CONTENTION_H
#define PANDO_PAST_CONTENTION_H

#include "common/history/durations.h"
#include "pando/history_types.h"

/* Why a lock's figures are too low, or missing. */
enum past_doubt {
	PAST_FOLDED = 1,
	PAST_HIDDEN = 2, /* the caller may not read all of its contenders */
	/* A semaphore: who held depends on a limit that the history does not have. */
	PAST_NOT_REPLAYED = 4,
};

struct past_lock_use {
	const char *path;
	/* One of each for an acquisition, but no waits for a lock of Consul's, which has no queue. A hold or a wait
	 * that has not ended counts up to the start of the scan. */
	struct durations waits, holds;
	/* How many left without the lock, and how long they had waited in all. */
	int64_t gave_up, gave_up_ms;
	unsigned doubts; /* bits of enum past_doubt */
	bool is_guess;   /* a contender is of no known recipe */
};

struct past_contention;

/* `now_ms` is the time at the start of the scan. The result is for past_contention_free. */
struct past_contention *past_contention_new(int64_t now_ms);
/* Takes each node of the subtree at the start, in any order. Another subtree may follow the changes. */
void past_contention_take_node(struct past_contention *all, const struct pando_past_node *node);
/* Then takes each change, newest first, as read with PANDO_PARTIAL, PANDO_WITH_KEYS and PANDO_WITH_CONTENDERS. */
void past_contention_undo(struct past_contention *all, const struct pando_change *change);
/* Ends the scan, and returns the locks that were acquired or waited for or have doubts, with the longest total wait
 * first. They belong to `all`. */
struct past_lock_use **past_contention_rank(struct past_contention *all, size_t *ret_count);
void past_contention_free(struct past_contention *all);

#endif
