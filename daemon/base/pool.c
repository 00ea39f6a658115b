/* M1  Work is admitted, whatever its size, while less than three quarters of the limit is in use. So large work cannot
 *     starve, and the last quarter is left for what cannot wait.
 * M2  Work is also admitted while POOL_ACTIVE is below an eighth of the limit. Active memory is freed without any
 *     admission, or else its client is evicted as too slow. So the first waiter always gets its turn.
 * M3  Work that has invested memory goes first, the largest first. Otherwise M2 would begin ever more work that stops
 *     half way. Other work goes in the order of its arrival, which between branches is only approximate.
 * M4  For the same reason, no more is forwarded while POOL_FORWARDED takes half of the limit. Such a branch does not
 *     compete meanwhile, because the shards may need memory to answer.
 * M5  The pool's sums have each branch's bytes rounded down to GRAIN_BYTES. So small requests rarely write to shared
 *     memory, and an idle branch holds nobody up.
 * M6  A claim skips the queue as long as it stays within a fair share of the last quarter. That is at most a third of
 *     what the holders have on average, so a herd does not qualify, and its bystanders do. */
#include "daemon/base/pool.h"

#include "daemon/base/minmax.h"
#include "schema/runtime/rt_assert.h"

#define GRAIN_BYTES (64u << 10)
/* The buffers of a small request and its reply. */
#define LITTLE_BYTES (UINT64_C(2) * POOL_SMALL_BYTES)
/* A branch yields to another's waiter only if that is so much older. A strict order would cost a poll each time. */
#define RANK_SLACK 50
#define CHECK_MS 250
/* A longer gap between two checks is the server's own delay, and is not held against its clients. */
#define CHECK_GAP_MS 600

#define LOAD(place) __atomic_load_n(&(place), __ATOMIC_RELAXED)
#define STORE(place, value) __atomic_store_n(&(place), value, __ATOMIC_RELAXED)
#define ADD(place, value) __atomic_add_fetch(&(place), value, __ATOMIC_RELAXED)

static uint64_t less(uint64_t bytes, uint64_t taken) { return bytes - min_u64(bytes, taken); }

static uint64_t rounded(uint64_t bytes) { return bytes - bytes % GRAIN_BYTES; }

static uint64_t sum(const uint64_t bytes[POOL_USES])
{
	uint64_t all = 0;
	for (unsigned use = 0; use < POOL_USES; use++)
		all += LOAD(bytes[use]);
	return all;
}

/* ---- The pool ---- */

/* The size follows the tree, and is rounded so that it is seldom written. */
void pool_resize(struct pool *pool, struct pool_size size)
{
	if (LOAD(pool->size.capacity_bytes) != rounded(size.capacity_bytes))
		STORE(pool->size.capacity_bytes, rounded(size.capacity_bytes));
	if (LOAD(pool->size.min_bytes) != rounded(size.min_bytes))
		STORE(pool->size.min_bytes, rounded(size.min_bytes));
	if (LOAD(pool->size.max_bytes) != size.max_bytes)
		STORE(pool->size.max_bytes, size.max_bytes);
}

uint64_t pool_limit_bytes(const struct pool *pool)
{
	uint64_t left = less(LOAD(pool->size.capacity_bytes), LOAD(pool->state_bytes));
	return min_u64(max_u64(left, LOAD(pool->size.min_bytes)), LOAD(pool->size.max_bytes));
}

uint64_t pool_used_bytes(const struct pool *pool)
{
	uint64_t bytes = sum(pool->bytes);
	for (uint32_t i = 0; i < LOAD(pool->branch_count); i++)
		for (unsigned use = 0; use < POOL_USES; use++)
			bytes += LOAD(pool->branches[i].bytes[use]) % GRAIN_BYTES; /* M5 */
	return bytes;
}

uint64_t pool_watch_bytes(const struct pool *pool) { return LOAD(pool->bytes[POOL_WATCHES]); }

uint64_t pool_waits(const struct pool *pool) { return LOAD(pool->waits); }

void pool_add(struct pool *pool, enum pool_use use, uint64_t bytes)
{
	if (bytes != 0)
		ADD(pool->bytes[use], bytes);
}

enum pool_level pool_level(const struct pool *pool)
{
	uint64_t limit = pool_limit_bytes(pool), used = sum(pool->bytes);
	if (used <= limit)
		return used < limit / 4 * 3 ? POOL_AMPLE : POOL_SHORT;
	uint64_t held = LOAD(pool->bytes[POOL_HELD]) + LOAD(pool->bytes[POOL_FORWARDED]);
	return less(used, held) > limit ? POOL_OVERDRAWN : POOL_FULL;
}

void pool_add_state(struct pool *pool, uint64_t bytes) { ADD(pool->state_bytes, bytes); }

uint64_t pool_state_bytes(const struct pool *pool) { return LOAD(pool->state_bytes); }

uint64_t pool_state_limit_bytes(const struct pool *pool, bool for_new)
{
	uint64_t capacity = LOAD(pool->size.capacity_bytes), least = LOAD(pool->size.min_bytes);
	/* Watches displace idle connections, but never all of them. */
	uint64_t limit = max_u64(less(capacity, least + LOAD(pool->bytes[POOL_WATCHES])), least);
	return for_new ? limit - least / 4 : limit;
}

bool pool_take_window(struct pool *pool)
{
	if (ADD(pool->windows, 1) * POOL_WINDOW_BYTES <= LOAD(pool->size.min_bytes))
		return true;
	pool_return_window(pool);
	return false;
}

void pool_return_window(struct pool *pool) { ADD(pool->windows, UINT64_MAX); }

/* ---- Counting ---- */

struct pool_branch *pool_join(struct pool *pool, const struct pool_hooks *hooks, void *arg)
{
	uint32_t count = ADD(pool->branch_count, 1);
	ASSERT(count <= POOL_BRANCHES);
	struct pool_branch *branch = &pool->branches[count - 1];
	branch->pool = pool;
	branch->hooks = hooks;
	branch->arg = arg;
	rt_list_init(&branch->claims);
	rt_list_init(&branch->queue);
	return branch;
}

uint64_t pool_branch_bytes(const struct pool_branch *branch) { return sum(branch->bytes); }

static bool is_holder(const struct pool_claim *claim)
{
	return claim->usage.bytes[POOL_ACTIVE] > LITTLE_BYTES;
}

/* The amount is modulo 2^64. */
static void charge(struct pool_claim *claim, enum pool_use use, uint64_t bytes)
{
	struct pool_branch *branch = claim->branch;
	uint64_t before = branch->bytes[use];
	bool was_holder = is_holder(claim);
	claim->usage.bytes[use] += bytes;
	if (is_holder(claim) != was_holder)
		ADD(branch->pool->holders, was_holder ? UINT64_MAX : 1);
	STORE(branch->bytes[use], before + bytes);
	pool_add(branch->pool, use, rounded(before + bytes) - rounded(before)); /* M5 */
}

void pool_open(struct pool_claim *claim, struct pool_branch *branch)
{
	*claim = (struct pool_claim){ .branch = branch };
	rt_list_init(&claim->waiting);
	rt_list_append(&branch->claims, &claim->link);
}

void pool_close(struct pool_claim *claim)
{
	if (claim->branch == NULL)
		return;
	pool_cancel(claim);
	pool_set(claim, &(struct pool_usage){ 0 });
	rt_list_remove(&claim->link);
	claim->branch = NULL;
}

void pool_set(struct pool_claim *claim, const struct pool_usage *usage)
{
	if (claim->branch == NULL)
		return;
	for (enum pool_use use = 0; use < POOL_USES; use++) {
		uint64_t bytes =
			usage->bytes[use] + (use == POOL_ACTIVE ? claim->granted_bytes : 0);
		if (bytes != claim->usage.bytes[use])
			charge(claim, use, bytes - claim->usage.bytes[use]);
	}
	claim->usage.awaits_client = usage->awaits_client;
	if (!usage->awaits_client)
		claim->moved_bytes = claim->slow_ms = claim->stalled_ms = 0;
}

void pool_progress(struct pool_claim *claim, uint64_t bytes)
{
	if (claim->moved_bytes + bytes >= POOL_STEP_BYTES)
		claim->moved_bytes = claim->slow_ms = claim->stalled_ms = 0;
	else
		claim->moved_bytes += (uint32_t)bytes;
}

/* ---- Admission ---- */

static struct pool_claim *waiter_of(const struct rt_list *link)
{
	return rt_list_entry((uintptr_t)link, struct pool_claim, waiting);
}

/* M3 */
static int64_t rank_of(struct pool_request request)
{
	return request.invested_bytes > 0 ? -(int64_t)request.invested_bytes : request.now_ms;
}

/* M4 */
static bool awaits_shards(const struct pool_branch *branch)
{
	return branch->hooks->forwards &&
	       LOAD(branch->pool->bytes[POOL_FORWARDED]) > pool_limit_bytes(branch->pool) / 2;
}

static void publish_rank(struct pool_branch *branch)
{
	struct pool *pool = branch->pool;
	unsigned number = (unsigned)(branch - pool->branches);
	if (pool_has_waiters(branch) && !awaits_shards(branch)) {
		STORE(pool->ranks[number], waiter_of(branch->queue.next)->rank);
		__atomic_fetch_or(&pool->waiting, 1u << number, __ATOMIC_RELAXED);
	} else {
		__atomic_fetch_and(&pool->waiting, ~(1u << number), __ATOMIC_RELAXED);
	}
}

static bool is_next(const struct pool_branch *branch, int64_t rank)
{
	if (pool_has_waiters(branch) && waiter_of(branch->queue.next)->rank < rank)
		return false;
	uint32_t waiting = LOAD(branch->pool->waiting);
	for (unsigned i = 0; waiting >> i != 0; i++)
		if ((waiting >> i & 1) && LOAD(branch->pool->ranks[i]) + RANK_SLACK < rank)
			return false;
	return true;
}

/* Ignores asked_bytes, and for M2 also invested_bytes, both of which POOL_ACTIVE includes. */
static bool has_room(const struct pool_branch *branch, int64_t rank, uint64_t asked_bytes,
	uint64_t invested_bytes)
{
	const struct pool *pool = branch->pool;
	uint64_t limit = pool_limit_bytes(pool), used = less(sum(pool->bytes), asked_bytes);
	if (used < limit / 2) /* there is enough for the waiters too */
		return true;
	uint64_t active = less(LOAD(pool->bytes[POOL_ACTIVE]), asked_bytes + invested_bytes);
	return (used < limit / 4 * 3 || active <= limit / 8) && /* M1, M2 */
	       !awaits_shards(branch) && is_next(branch, rank);
}

/* Looks again after charging, so that two threads cannot both take the last of the room. */
static bool take(struct pool_claim *claim, int64_t rank, uint64_t bytes, uint64_t invested_bytes)
{
	if (!has_room(claim->branch, rank, 0, invested_bytes))
		return false;
	charge(claim, POOL_ACTIVE, bytes);
	if (has_room(claim->branch, rank, bytes + GRAIN_BYTES, invested_bytes))
		return true;
	charge(claim, POOL_ACTIVE, 0 - bytes);
	return false;
}

/* M6 */
static bool take_share(struct pool_claim *claim, struct pool_request request)
{
	const struct pool *pool = claim->branch->pool;
	uint64_t limit = pool_limit_bytes(pool), active = LOAD(pool->bytes[POOL_ACTIVE]);
	uint64_t share = min_u64(limit / 4, active / 3) / (LOAD(pool->holders) + 1);
	uint64_t held = max_u64(
		request.invested_bytes, less(claim->usage.bytes[POOL_ACTIVE], LITTLE_BYTES));
	if (held + request.bytes > share || active > limit || awaits_shards(claim->branch))
		return false;
	charge(claim, POOL_ACTIVE, request.bytes);
	return true;
}

bool pool_try(struct pool_claim *claim, struct pool_request request)
{
	if (claim->branch == NULL || pool_is_waiting(claim))
		return false;
	if (claim->granted_bytes == 0)
		return take(claim, rank_of(request), request.bytes, request.invested_bytes) ||
		       take_share(claim, request);
	claim->granted_bytes = 0;
	return true;
}

void pool_wait(struct pool_claim *claim, struct pool_request request)
{
	struct pool_branch *branch = claim->branch;
	if (branch == NULL || pool_is_waiting(claim))
		return;
	ASSERT(request.bytes > 0 && claim->granted_bytes == 0);
	claim->rank = rank_of(request);
	claim->wanted_bytes = request.bytes;
	struct rt_list *before = request.invested_bytes > 0 ? branch->queue.next : &branch->queue;
	while (before != &branch->queue && waiter_of(before)->rank < claim->rank)
		before = before->next;
	rt_list_append(before, &claim->waiting);
	ADD(branch->pool->waits, 1);
	publish_rank(branch);
}

void pool_cancel(struct pool_claim *claim)
{
	if (claim->granted_bytes != 0)
		charge(claim, POOL_ACTIVE, 0 - claim->granted_bytes);
	claim->granted_bytes = 0;
	if (!pool_is_waiting(claim))
		return;
	claim->wanted_bytes = 0;
	rt_list_remove(&claim->waiting);
	publish_rank(claim->branch);
}

void pool_resume(struct pool_branch *branch)
{
	while (pool_has_waiters(branch)) {
		struct pool_claim *claim = waiter_of(branch->queue.next);
		uint64_t bytes = claim->wanted_bytes;
		if (!take(claim, claim->rank, bytes, 0)) {
			publish_rank(branch); /* M4 may have begun or ended */
			return;
		}
		pool_cancel(claim);
		claim->granted_bytes = bytes;
		branch->hooks->resume(branch->arg, claim);
	}
}

/* ---- Eviction ---- */

static void evict(struct pool_branch *branch, struct pool_claim *claim, enum pool_reason reason)
{
	branch->hooks->evict(branch->arg, claim, reason);
	pool_close(claim);
}

void pool_evict_slow(struct pool_branch *branch, int64_t now_ms)
{
	const struct pool *pool = branch->pool;
	if (!pool_may_evict(branch) || now_ms - branch->checked_ms < CHECK_MS)
		return;
	uint32_t elapsed_ms =
		(uint32_t)min_u64((uint64_t)(now_ms - branch->checked_ms), CHECK_GAP_MS);
	branch->checked_ms = now_ms;
	bool others_wait = LOAD(pool->waiting) != 0 || pool_has_waiters(branch) ||
			   pool_level(pool) == POOL_OVERDRAWN;
	if (!others_wait && branch->bytes[POOL_BACKLOG] < GRAIN_BYTES)
		return;
	rt_list_each (&branch->claims, link, next) {
		struct pool_claim *claim = rt_list_entry(link, struct pool_claim, link);
		if (!claim->usage.awaits_client)
			continue;
		claim->slow_ms = (uint32_t)min_u64(claim->slow_ms + elapsed_ms, POOL_STEP_MS);
		if (!others_wait)
			continue;
		/* The stall may have begun only just before its first check. */
		claim->stalled_ms += claim->stalled_ms > 0 ? elapsed_ms : 1;
		if (claim->stalled_ms > POOL_STEP_MS)
			evict(branch, claim, POOL_TOO_SLOW);
	}
}

/* A thread can close only its own connections. It does if it has more than an equal part, as some branch must. */
static bool must_evict(const struct pool_branch *branch, enum pool_use use, uint64_t limit_bytes)
{
	const struct pool *pool = branch->pool;
	uint64_t holders = 0;
	if (LOAD(pool->bytes[use]) <= limit_bytes)
		return false;
	for (uint32_t i = 0; i < LOAD(pool->branch_count); i++)
		holders += LOAD(pool->branches[i].bytes[use]) >= GRAIN_BYTES;
	return branch->bytes[use] * holders > limit_bytes;
}

/* A backlog that its client is taking will soon be free anyway, so a slow one's weighs more. */
static uint64_t weight_of(const struct pool_claim *claim, enum pool_use use)
{
	return claim->usage.bytes[use] * (use == POOL_BACKLOG ? CHECK_GAP_MS + claim->slow_ms : 1);
}

static struct pool_claim *largest(const struct pool_branch *branch, enum pool_use use)
{
	struct pool_claim *found = NULL;
	rt_list_each (&branch->claims, link, next) {
		struct pool_claim *claim = rt_list_entry(link, struct pool_claim, link);
		if (found == NULL || weight_of(claim, use) > weight_of(found, use))
			found = claim;
	}
	ASSERT(found != NULL);
	return found;
}

/* Admitted work makes way only by and by, so it cannot push the backlogs below half of what the watches leave. */
static uint64_t backlog_limit_bytes(const struct pool *pool)
{
	uint64_t limit = pool_limit_bytes(pool);
	uint64_t left = max_u64(less(limit, LOAD(pool->bytes[POOL_WATCHES])), limit / 4);
	return max_u64(left / 2, less(left, LOAD(pool->bytes[POOL_ACTIVE])));
}

bool pool_may_evict(const struct pool_branch *branch)
{
	const uint64_t *bytes = branch->bytes;
	return bytes[POOL_WATCHES] + bytes[POOL_BACKLOG] + bytes[POOL_ACTIVE] >= GRAIN_BYTES;
}

void pool_evict(struct pool_branch *branch)
{
	const struct pool *pool = branch->pool;
	if (!pool_may_evict(branch))
		return;
	while (must_evict(branch, POOL_WATCHES, pool_limit_bytes(pool)))
		evict(branch, largest(branch, POOL_WATCHES), POOL_MOST_WATCHES);
	while (must_evict(branch, POOL_BACKLOG, backlog_limit_bytes(pool)))
		evict(branch, largest(branch, POOL_BACKLOG), POOL_MOST_BACKLOG);
}
