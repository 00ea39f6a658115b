#include "common/locks/lock_queue.h"

#include <stdlib.h>
#include <string.h>

enum lock_standing lock_holders_add(struct lock_holders *holders, struct rc_place next)
{
	const struct rc_place *first = &holders->first;
	if (holders->count == 0)
		holders->first = next;
	bool downgrading = next.mark == RC_SHARED && next.number == first->number &&
			   next.number != RC_LAST_NUMBER;
	bool holds = holders->count == 0 ||
		     (first->mark == RC_EXCLUSIVE ? downgrading : next.mark == first->mark);
	if (!holds)
		return LOCK_BLOCKED;
	if (next.trusts_seeming && holders->has_seeming_writer)
		return LOCK_OVERTAKEN;
	if (next.mark == RC_SHARD) {
		uint8_t *byte = &holders->shards[next.shard / 8],
			bit = (uint8_t)(1U << next.shard % 8);
		if (*byte & bit)
			return LOCK_OVERTAKEN;
		*byte |= bit;
	}
	holders->has_seeming_writer |= next.seems_writer;
	holders->count++;
	return LOCK_HOLDS;
}

size_t lock_count_holders(struct rc_place *queue, size_t count)
{
	struct lock_holders holders = { 0 };
	for (size_t i = 0; i < count; i++) {
		struct rc_place next = queue[i];
		size_t at = holders.count;
		enum lock_standing standing = lock_holders_add(&holders, next);
		if (standing == LOCK_BLOCKED)
			break;
		if (standing == LOCK_HOLDS) {
			memmove(&queue[at + 1], &queue[at], (i - at) * sizeof *queue);
			queue[at] = next;
		}
	}
	return holders.count;
}

enum directory { IN_PATH, IN_LEASES, IN_GATE };

static enum directory directory_of(const struct rc_place *place)
{
	return strchr(place->name, '/') == NULL ? IN_PATH
	       : place->mark == RC_LEASE        ? IN_LEASES
						: IN_GATE;
}

static int by_directory(const void *a, const void *b)
{
	return (int)directory_of(a) - (int)directory_of(b) ?: rc_place_compare(a, b);
}

static int by_creation(const void *a, const void *b)
{
	const struct rc_place *x = a, *y = b;
	return (x->czxid > y->czxid) - (x->czxid < y->czxid);
}

static int by_shard(const void *a, const void *b)
{
	return ((const struct rc_place *)a)->shard - ((const struct rc_place *)b)->shard;
}

/* A semaphore's next contender has both a waiter's node and a lease that is not yet granted. Our recipes give both
 * nodes one UUID; Curator's have only the session in common. One that waits for a slot has no lease yet. */
static bool is_next(const struct rc_place *lease, const struct rc_place *waiter)
{
	const size_t len = sizeof "/_c_00000000-0000-0000-0000-000000000000" - 1;
	const char *a = strrchr(waiter->name, '/'), *b = strrchr(lease->name, '/');
	return (strlen(a) > len && strncmp(a, b, len) == 0) ||
	       (!rc_has_uuid(a + 1, RC_UUID_OURS) && waiter->session == lease->session &&
		       waiter->czxid < lease->czxid);
}

size_t lock_arrange(struct rc_place *all, size_t *inout_count)
{
	size_t count = *inout_count, children = 0, end = 0;
	if (count == 0)
		return 0;
	qsort(all, count, sizeof *all, by_directory);
	for (; end < count && directory_of(&all[end]) != IN_GATE; end++)
		children += directory_of(&all[end]) == IN_PATH;
	if (children < end && end < count && is_next(&all[end - 1], &all[end])) {
		memmove(&all[end - 1], &all[end], (count - end) * sizeof *all);
		end--;
		--*inout_count;
	}
	if (0 < children && children < end)
		qsort(all, end, sizeof *all, by_creation);
	size_t held = lock_count_holders(all, end);
	if (all[0].mark == RC_SHARD)
		qsort(all, held, sizeof *all, by_shard);
	return held;
}

enum lock_step lock_next_step(struct lock_blockers blockers)
{
	bool semaphore = blockers.leases > 0;
	if (blockers.unread && blockers.found < (semaphore ? blockers.leases : blockers.watched))
		return LOCK_READ;
	return blockers.found < (semaphore ? blockers.leases : 1) ? LOCK_HOLD : LOCK_WAIT;
}

int lock_free_slot(const char *const *leases, size_t count, size_t limit)
{
	bool *taken = calloc(count + 1, sizeof *taken);
	if (taken == NULL)
		return LOCK_NO_MEMORY;
	size_t holders = 0;
	for (size_t i = 0; i < count; i++) {
		if (rc_place_of(leases[i]).mark != RC_LEASE)
			continue;
		holders++;
		int slot = rc_slot_of(leases[i]);
		if (slot >= 0 && (size_t)slot < count)
			taken[slot] = true;
	}
	int lowest = 0;
	while (taken[lowest])
		lowest++;
	free(taken);
	return holders < limit ? lowest : LOCK_NO_SLOT;
}

int lock_other_limit(const char *const *names, size_t count, int limit)
{
	for (size_t i = 0; i < count; i++) {
		int other = rc_limit_of(names[i]);
		if (other != 0 && other != limit)
			return other;
	}
	return 0;
}

bool lock_may_leave_blocker(const char *name, enum rc_mark waiter)
{
	return waiter == RC_EXCLUSIVE && rc_place_of(name).may_downgrade;
}
