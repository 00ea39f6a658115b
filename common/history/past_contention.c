#include "common/history/past_contention.h"

#include <stdlib.h>
#include <string.h>

#include "common/history/past.h"
#include "common/locks/lock_guess.h"
#include "common/locks/lock_queue.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_set.h"

enum { NOT_ENDED = -1, NO_QUEUE = -1 };

struct contender {
	struct rt_list link;
	struct rc_place place; /* without its name */
	int64_t czxid, joined_ms, ended_ms;
	bool holds;
	bool is_new; /* put back since its lock was last settled */
};

struct lock {
	struct past_lock_use use; /* first, for past_contention_rank */
	struct rt_list queue;     /* as it was at the point that the scan has reached */
	size_t unsettled;         /* contenders that hold or are new */
	struct lock *next_touched;
	bool is_touched;
	bool is_lock; /* else it is only a directory whose changes were folded */
	bool is_key;  /* of Consul's */
	char path[];
};

struct past_contention {
	struct rt_set locks;
	struct lock *touched;  /* by the transaction that is being undone */
	int64_t zxid, time_ms; /* of that */
	int64_t now_ms;
	struct past_lock_use **ranked;
};

static struct contender *contender_of(struct rt_list *link)
{
	return rt_list_entry(link, struct contender, link);
}

static struct lock *find(const struct past_contention *all, const char *path, size_t len)
{
	uint32_t hash = (uint32_t)rt_hash(path, len, 0), at;
	struct lock *lock = rt_set_first(&all->locks, hash, &at);
	while (lock != NULL && (strncmp(lock->path, path, len) != 0 || lock->path[len] != '\0'))
		lock = rt_set_next(&all->locks, hash, &at);
	return lock;
}

static struct lock *find_or_add(struct past_contention *all, const char *path, size_t len)
{
	struct lock *lock = find(all, path, len);
	if (lock == NULL) {
		lock = rt_calloc(1, sizeof *lock + len + 1);
		lock->use.path = memcpy(lock->path, path, len);
		rt_list_init(&lock->queue);
		rt_set_add(&all->locks, (uint32_t)rt_hash(path, len, 0), lock);
	}
	return lock;
}

static size_t parent_len(const char *path) { return (size_t)(strrchr(path, '/') - path) ?: 1; }

/* ---- Queues ---- */

static void count_acquisition(struct past_contention *all, struct lock *lock, struct contender *c)
{
	if (c->joined_ms != NO_QUEUE)
		durations_add(&lock->use.waits, all->time_ms - c->joined_ms);
	durations_add(&lock->use.holds,
		(c->ended_ms != NOT_ENDED ? c->ended_ms : all->now_ms) - all->time_ms);
}

static void drop(struct lock *lock, struct contender *c)
{
	lock->unsettled -= c->holds || c->is_new;
	rt_list_remove(&c->link);
	rt_free(c);
}

/* Finds out who held before the transaction that has been undone. Holders stay so, and a waiter that gets the lock has
 * been counted, so only the new ones and the holders can change. */
static void settle(struct past_contention *all, struct lock *lock)
{
	struct lock_holders holders = { 0 };
	bool is_blocked = false;
	size_t left = lock->unsettled;
	for (struct rt_list *at = lock->queue.next; left > 0; at = at->next) {
		struct contender *c = contender_of(at);
		enum lock_standing standing = is_blocked ? LOCK_BLOCKED
							 : lock_holders_add(&holders, c->place);
		is_blocked = standing == LOCK_BLOCKED;
		if (!c->holds && !c->is_new)
			continue;
		if (standing != LOCK_HOLDS && c->holds) {
			count_acquisition(all, lock, c);
		} else if (standing != LOCK_HOLDS && c->ended_ms != NOT_ENDED) {
			lock->use.gave_up++;
			lock->use.gave_up_ms += c->ended_ms - c->joined_ms;
		} else if (standing != LOCK_HOLDS) {
			durations_add(&lock->use.waits, all->now_ms - c->joined_ms);
		}
		c->holds = standing == LOCK_HOLDS;
		c->is_new = false;
		lock->unsettled -= !c->holds;
		left--;
	}
}

static void settle_touched(struct past_contention *all)
{
	for (; all->touched != NULL; all->touched = all->touched->next_touched) {
		settle(all, all->touched);
		all->touched->is_touched = false;
	}
}

static bool is_behind(const struct contender *a, const struct contender *b)
{
	if (a->place.number != b->place.number)
		return a->place.number > b->place.number;
	return a->czxid > b->czxid;
}

static void put_back(struct past_contention *all, struct lock *lock, struct contender contender)
{
	struct contender *c = rt_alloc(sizeof *c);
	*c = contender;
	c->is_new = true;
	struct rt_list *queue = &lock->queue, *next = queue;
	if (!rt_list_empty(queue) && is_behind(contender_of(queue->next), c))
		next = queue->next; /* as for every holder */
	while (next->prev != queue && is_behind(contender_of(next->prev), c))
		next = next->prev;
	rt_list_append(next, &c->link);
	lock->unsettled++;
	if (!lock->is_touched) {
		lock->is_touched = true;
		lock->next_touched = all->touched;
		all->touched = lock;
	}
}

/* It is missing if its deletion was folded. */
static void take_out(struct past_contention *all, struct lock *lock, struct contender joiner)
{
	for (struct rt_list *at = lock->queue.prev; at != &lock->queue; at = at->prev) {
		struct contender *c = contender_of(at);
		if (c->czxid == joiner.czxid && c->place.number == joiner.place.number) {
			if (c->holds)
				count_acquisition(all, lock, c);
			drop(lock, c);
			return;
		}
	}
}

/* Those whose creation was folded would otherwise stay. */
static void drop_unborn(struct past_contention *all, struct lock *lock)
{
	while (!rt_list_empty(&lock->queue) && contender_of(lock->queue.prev)->czxid > all->zxid)
		drop(lock, contender_of(lock->queue.prev));
}

/* ---- What a node is ---- */

/* The server can match a key's name with its lease only while that lasts. Afterwards the name must look like an id that
 * a server has chosen, as that of /members/1 does not. */
static bool is_etcds_contender(const struct pando_past_node *node)
{
	enum { DIGITS_MIN = 8 };
	return !node->is_consul &&
	       (node->is_contender || (past_is_key_contender(node->path, node->stat) &&
					      strlen(strrchr(node->path, '/') + 1) > DIGITS_MIN));
}

/* The lock for which the node contends, or NULL. */
static struct lock *lock_of(
	struct past_contention *all, const struct pando_past_node *node, struct contender *ret)
{
	if (node == NULL || node->stat == NULL)
		return NULL;
	const struct pando_stat *stat = node->stat;
	*ret = (struct contender){ .place = { .mark = RC_EXCLUSIVE, .number = stat->czxid },
		.czxid = stat->czxid,
		.joined_ms = stat->ctime };
	enum lock_guess guess = LOCK_CERTAIN;
	size_t len = parent_len(node->path);
	if (node->is_consul && node->key_role == PANDO_ROLE_KEY && stat->ephemeral_owner != 0) {
		len = strlen(node->path);
		ret->joined_ms = NO_QUEUE;
	} else if (node->key_role == PANDO_ROLE_NONE) {
		guess = past_classify(node);
		ret->place = rc_contender_of(node->path, LOCK_ANY_COUNTER);
		if (guess == LOCK_NONE || (guess != LOCK_CERTAIN && ret->place.mark == RC_LEASE))
			return NULL;
		ret->place.name = NULL;
		len = lock_path_len(node->path);
	} else if (!is_etcds_contender(node)) {
		return NULL;
	}
	struct lock *lock = find_or_add(all, node->path, len);
	lock->is_lock = true;
	lock->is_key = node->is_consul;
	lock->use.is_guess |= guess != LOCK_CERTAIN;
	if (ret->place.mark != RC_LEASE && ret->place.mark != RC_SHARD)
		return lock;
	lock->use.doubts |= PAST_NOT_REPLAYED;
	return NULL;
}

struct past_contention *past_contention_new(int64_t now_ms)
{
	struct past_contention *all = rt_calloc(1, sizeof *all);
	rt_set_init(&all->locks);
	all->now_ms = now_ms;
	return all;
}

void past_contention_take_node(struct past_contention *all, const struct pando_past_node *node)
{
	struct contender c;
	struct lock *lock;
	all->zxid = 0; /* so that the next change settles it, also after another subtree's scan */
	if (node->unreadable && past_is_contender(node->path)) {
		lock = find_or_add(all, node->path, parent_len(node->path));
		lock->is_lock = true;
		lock->use.doubts |= PAST_HIDDEN;
	} else if (!node->unreadable && (lock = lock_of(all, node, &c)) != NULL) {
		c.ended_ms = NOT_ENDED;
		put_back(all, lock, c);
	}
}

/* Consul's locks change hands by writes to one key. No other contender's data matter. */
static void note_fold(struct past_contention *all, const struct pando_change *change)
{
	const struct pando_past_node *node = change->after ?: change->before;
	if (change->fold->of_siblings)
		find_or_add(all, change->path, parent_len(change->path))->use.doubts |= PAST_FOLDED;
	else if (node != NULL && node->is_consul)
		find_or_add(all, change->path, strlen(change->path))->use.doubts |= PAST_FOLDED;
}

void past_contention_undo(struct past_contention *all, const struct pando_change *change)
{
	if (change->path == NULL)
		return;
	if (change->zxid != all->zxid) {
		settle_touched(all);
		all->zxid = change->zxid;
		all->time_ms = change->time_ms;
	}
	if (change->fold != NULL)
		note_fold(all, change);
	if (change->before != NULL && change->after != NULL &&
		change->before->stat->ephemeral_owner == change->after->stat->ephemeral_owner)
		return;
	struct contender c;
	struct lock *lock = lock_of(all, change->after, &c);
	if (lock != NULL)
		take_out(all, lock, c);
	if ((lock = lock_of(all, change->before, &c)) != NULL) {
		drop_unborn(all, lock);
		c.ended_ms = change->time_ms;
		put_back(all, lock, c);
	}
}

/* ---- The ranking ---- */

static int compare(int64_t a, int64_t b) { return (a > b) - (a < b); }

static int by_contention(const void *a, const void *b)
{
	const struct past_lock_use *x = *(struct past_lock_use *const *)a,
				   *y = *(struct past_lock_use *const *)b;
	return compare(y->waits.total_ms + y->gave_up_ms, x->waits.total_ms + x->gave_up_ms)
		       ?: compare(y->gave_up, x->gave_up)
			  ?: compare(y->holds.count, x->holds.count) ?: strcmp(x->path, y->path);
}

/* A semaphore's waiters queue at a lock, which says nothing by itself. Only kazoo's has a name that tells. */
static bool is_gate(const struct past_contention *all, const struct lock *lock)
{
	size_t len = lock_semaphore_len(lock->path);
	const struct lock *semaphore = len > 0 ? find(all, lock->path, len) : NULL;
	return semaphore != NULL && (semaphore->use.doubts & PAST_NOT_REPLAYED) != 0;
}

static struct lock **list_locks(const struct past_contention *all)
{
	struct lock **locks = rt_calloc((size_t)all->locks.count + 1, sizeof *locks);
	uint32_t at = 0;
	for (size_t i = 0; i < all->locks.count; i++)
		locks[i] = rt_set_each(&all->locks, &at);
	return locks;
}

static void add_kazoos_semaphores(struct past_contention *all)
{
	struct lock **locks = list_locks(all);
	for (struct lock **at = locks; *at != NULL; at++) {
		const char *path = (*at)->path;
		size_t len = lock_semaphore_len(path);
		if ((*at)->is_lock && len > 0 && strcmp(path + len, RC_KAZOO_GATE) == 0) {
			struct lock *semaphore = find_or_add(all, path, len);
			semaphore->is_lock = true;
			semaphore->use.doubts |= PAST_NOT_REPLAYED;
		}
	}
	rt_free((void *)locks);
}

struct past_lock_use **past_contention_rank(struct past_contention *all, size_t *ret_count)
{
	settle_touched(all);
	add_kazoos_semaphores(all);
	all->ranked = rt_calloc((size_t)all->locks.count + 1, sizeof *all->ranked);
	size_t count = 0;
	uint32_t at = 0;
	for (struct lock *lock; (lock = rt_set_each(&all->locks, &at)) != NULL;) {
		struct past_lock_use *use = &lock->use;
		const struct lock *directory =
			lock->is_key ? find(all, lock->path, parent_len(lock->path)) : NULL;
		use->doubts |= directory != NULL ? directory->use.doubts & PAST_FOLDED : 0;
		if (lock->is_lock && !is_gate(all, lock) &&
			(use->holds.count > 0 || use->waits.count > 0 || use->gave_up > 0 ||
				use->doubts != 0))
			all->ranked[count++] = use;
	}
	qsort((void *)all->ranked, count, sizeof *all->ranked, by_contention);
	*ret_count = count;
	return all->ranked;
}

void past_contention_free(struct past_contention *all)
{
	uint32_t at = 0;
	for (struct lock *lock; (lock = rt_set_each(&all->locks, &at)) != NULL; rt_free(lock)) {
		rt_list_each (&lock->queue, link, next)
			rt_free(contender_of(link));
		durations_done(&lock->use.waits);
		durations_done(&lock->use.holds);
	}
	rt_set_done(&all->locks);
	rt_free((void *)all->ranked);
	rt_free(all);
}
