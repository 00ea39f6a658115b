/* The decisions of a lock, an election and a semaphore: who holds, and what a contender does next. The recipes, the
 * HTTP API and the history read a queue in their own ways, and all decide here. */
#ifndef PANDO_LOCK_QUEUE_H
#define PANDO_LOCK_QUEUE_H

#include "common/locks/rc_places.h"
#include "common/locks/shard_names.h"

/* The holders that a walk from the front of a queue has passed. Start with all zeros. */
struct lock_holders {
	size_t count;
	struct rc_place first;
	bool has_seeming_writer;
	uint8_t shards[SHARD_COUNT_MAX / 8]; /* a bit for each that is held */
};

enum lock_standing {
	LOCK_HOLDS,
	LOCK_OVERTAKEN, /* a reader or a shard's claim that waits for its like, while later ones may hold */
	LOCK_BLOCKED /* it waits, and so do all after it */
};
/* Takes the next contender of the walk, and counts it if it holds. */
enum lock_standing lock_holders_add(struct lock_holders *holders, struct rc_place next);
/* Moves the holders of a queue that rc_places has sorted to its front, and returns their number. Holders and waiters
 * each keep their order. */
size_t lock_count_holders(struct rc_place *queue, size_t count);

/* Orders all contenders at one path, and returns how many hold, at the front. They are its children, and a semaphore's
 * in RC_LEASES and RC_GATE; their names are relative to the path. If there are leases, all need their czxid and
 * session. A lease that is not yet granted is removed. Those at RC_KAZOO_GATE count as in RC_GATE. The holders of
 * shards are in the order of those. */
size_t lock_arrange(struct rc_place *all, size_t *inout_count);

/* What a contender knows of those ahead of it that block it (rc_blocking_infixes). */
struct lock_blockers {
	size_t found;   /* blockers that were seen and are not known to have left */
	bool unread;    /* there may be others */
	size_t watched; /* how many of the nearest it wants to watch; at least 1 */
	size_t leases;  /* of a semaphore; 0 for a lock */
};

enum lock_step {
	LOCK_HOLD,
	LOCK_WAIT, /* until a blocker leaves */
	LOCK_READ  /* read the queue for more blockers */
};

/* To be asked after each page of the queue, and whenever a blocker has left. */
enum lock_step lock_next_step(struct lock_blockers blockers);

/* The lowest slot that none of the children of RC_LEASES has, provided that fewer than `limit` are leases. */
enum { LOCK_NO_SLOT = -1, LOCK_NO_MEMORY = -2 };
int lock_free_slot(const char *const *leases, size_t count, size_t limit);

/* A limit other than this one that a semaphore's leases or waiters have in their names, or 0. */
int lock_other_limit(const char *const *names, size_t count, int limit);

/* Whether the contender with this name may, as it leaves, have put another blocker in its place, so that the waiter's
 * queue is unread again. Curator downgrades by creating a read node with its write node's number, and then deleting
 * the write node. In no other way does anybody enter a queue except at its end. */
bool lock_may_leave_blocker(const char *name, enum rc_mark waiter);

#endif
