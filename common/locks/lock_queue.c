#include "common/locks/lock_queue.h"

bool lock_holders_add(struct lock_holders *holders, struct rc_place next)
{
	const struct rc_place *first = &holders->first;
	if (holders->count == 0)
		holders->first = next;
	bool downgrading = next.mark == RC_SHARED && next.number == first->number &&
			   next.number != RC_LAST_NUMBER;
	bool holds = holders->count == 0 ||
		     (first->mark == RC_EXCLUSIVE ? downgrading : next.mark == first->mark);
	holders->count += holds;
	return holds;
}

size_t lock_count_holders(const struct rc_place *queue, size_t count)
{
	struct lock_holders holders = { 0 };
	while (holders.count < count && lock_holders_add(&holders, queue[holders.count]))
		;
	return holders.count;
}

enum lock_step lock_next_step(struct lock_blockers blockers)
{
	bool semaphore = blockers.leases > 0;
	if (blockers.unread && blockers.found < (semaphore ? blockers.leases : blockers.watched))
		return LOCK_READ;
	return blockers.found < (semaphore ? blockers.leases : 1) ? LOCK_HOLD : LOCK_WAIT;
}

bool lock_may_leave_blocker(const char *name, enum rc_mark waiter)
{
	return waiter == RC_EXCLUSIVE && rc_place_of(name).may_downgrade;
}
