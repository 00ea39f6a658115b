/* Admission control for the memory that clients make the server hold.
 *
 * A tiny request can have a huge reply. If 400 clients each list a directory of 3 MB, and the server builds all the
 * replies at once, it needs 1.2 GB and is killed. So before a connection starts large work, which means reading a large
 * request or building a large reply, it asks the pool for the memory, and waits in a queue if there is too little.
 *
 * With a limit of 48 MB, the first 12 listings start at once and take 36 MB, which is three quarters (M1). The other
 * 388 wait, and each reply that has been sent lets the next one start. Everybody is served, and memory stays bounded.
 * The last 12 MB are for what cannot be postponed, such as watch events.
 *
 * A plain queue could still fail in three ways:
 * - Deadlock: the pool is full of work that needs still more memory to finish, such as a request that has been read and
 *   now needs its reply. M2 to M4 ensure that some work can always finish.
 * - Head-of-line blocking: a lock holder's read of 20 kB waits behind the 388 listings. M6 and M7 let it pass.
 * - Waiting costs memory too: each waiting connection has a full socket buffer. pool_evict.c disconnects some.
 *
 * A "claim" is one connection's account. A "branch" is the account of one event loop: either a shard, which serves
 * requests, or an HTTP port, which translates its requests and forwards them to a shard. Admitted work is "half done"
 * while it needs more memory to finish. Its memory is "active" once it needs no more, like a reply that is being sent.
 *
 * M1  Work is admitted, whatever its size, while less than three quarters of the limit is in use. So large work cannot
 *     starve, and the last quarter is left for what cannot wait.
 * M2  Watches or half-done work can keep the pool above that mark for good. So work is also admitted while active
 *     memory is below an eighth of the limit. Active memory always drains, or its client is evicted as too slow, so the
 *     first waiter always gets its turn.
 * M3  Half-done work goes first, beginning with the claim that holds most. Otherwise M2 would start ever more work that
 *     stops half way. Other work goes in the order of its arrival, which between branches is only approximate.
 * M4  A forwarded request is half done too: its memory is freed only once a shard has had the memory to answer. So
 *     while forwarded requests take half of the limit, HTTP ports admit no large work, and the shards go first.
 * M5  The pool's sums have each branch's bytes rounded down to GRAIN_BYTES. So small requests rarely write to shared
 *     memory, and the few bytes of an idle branch count as none.
 * M6  A claim skips the queue if it needs far less than the admitted claims hold: at most a third of their average, and
 *     at most an equal share of the last quarter. In the example that is 12 MB among 13 claims, so a read of 500 kB
 *     passes, and another listing does not. One step ("slice") of a very long listing never skips: many such listings
 *     would begin, outgrow their shares, and wait half done.
 * M7  The share of M6 shrinks as more claims are admitted, so it promises nothing. "Modest" work, up to about 64 KiB,
 *     gets a promise: it has its own queue, and may always hold a quarter of the limit, even if that overfills the
 *     pool. M2 does not count this memory. Beyond that quarter, modest work competes with large work under M3, so
 *     neither starves the other. */
#include "daemon/base/pool.h"

#include "daemon/base/pool_int.h"
#include "schema/runtime/rt_assert.h"

/* The buffers of a small request and its reply. */
#define LITTLE_BYTES (UINT64_C(2) * POOL_SMALL_BYTES)
/* A branch yields to another's waiter only if that is so much older. A strict order would cost a poll each time. */
#define RANK_SLACK 50
/* TCP backs off for many seconds on a congested path, which then looks like a broken one. After so long, only a buffer
 * up to that size gets the benefit of the doubt. */
#define DOUBT_MS 10000
#define DOUBT_BYTES (128u << 10)

static uint64_t rounded(uint64_t bytes) { return bytes - bytes % GRAIN_BYTES; }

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

void pool_protect(struct pool *pool, struct pool_process process) { pool->process = process; }

/* The default budget leaves this eighth to the kernel. */
uint64_t pool_receive_buffer_bytes(const struct pool *pool)
{
	return pool->process.measure != NULL ? pool->process.limit_bytes / 8 : UINT64_MAX;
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

bool pool_is_contended(const struct pool *pool)
{
	return sum(pool->bytes) >= pool_limit_bytes(pool) / 2;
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

void pool_add_socket_growth(struct pool *pool, uint64_t bytes)
{
	if (bytes != 0)
		ADD(pool->socket_growth_bytes, bytes);
}

/* Also while the pool is idle: no buffer ever shrinks, and all of them may fill at once later. */
bool pool_lets_sockets_grow(const struct pool *pool)
{
	return LOAD(pool->socket_growth_bytes) < pool_receive_buffer_bytes(pool) / 2;
}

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
	rt_list_init(&branch->queues[POOL_LARGE]);
	rt_list_init(&branch->queues[POOL_MODEST]);
	return branch;
}

uint64_t pool_branch_bytes(const struct pool_branch *branch) { return sum(branch->bytes); }

static bool is_holder(const struct pool_claim *claim)
{
	return claim->usage.bytes[POOL_ACTIVE] > LITTLE_BYTES;
}

/* Small work does not count, for the same reason as in M5. */
static uint64_t modest_bytes(
	const struct pool_claim *claim, enum pool_class class, enum pool_use use)
{
	uint64_t bytes = claim->usage.bytes[use];
	bool is_work = use == POOL_ACTIVE || use == POOL_FORWARDED;
	return class == POOL_MODEST && is_work && bytes > POOL_SMALL_BYTES ? bytes : 0;
}

static void recount_modest(struct pool_claim *claim, enum pool_use use, uint64_t before_bytes)
{
	uint64_t bytes = modest_bytes(claim, claim->class, use);
	if (bytes != before_bytes)
		ADD(claim->branch->pool->modest_bytes[use], bytes - before_bytes);
}

void pool_classify(struct pool_claim *claim, enum pool_class class)
{
	enum pool_class before = claim->class;
	claim->class = class;
	for (enum pool_use use = 0; class != before && use < POOL_USES; use++)
		recount_modest(claim, use, modest_bytes(claim, before, use));
}

/* The amount is modulo 2^64. */
static void charge(struct pool_claim *claim, enum pool_use use, uint64_t bytes)
{
	struct pool_branch *branch = claim->branch;
	uint64_t before = branch->bytes[use];
	bool was_holder = is_holder(claim);
	uint64_t modest = modest_bytes(claim, claim->class, use);
	claim->usage.bytes[use] += bytes;
	recount_modest(claim, use, modest);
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

/* M9. The others came while there was no surplus, so the latecomers are at least as many as the surplus. */
static void count_socket(struct pool_claim *claim, bool has_socket)
{
	struct pool_branch *branch = claim->branch;
	ADD(branch->pool->sockets, has_socket ? 1 : UINT64_MAX);
	branch->latecomers -= claim->is_latecomer;
	claim->is_latecomer = has_socket && surplus_sockets(branch->pool) > 0;
	branch->latecomers += claim->is_latecomer;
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
	if (usage->socket_bytes != claim->usage.socket_bytes)
		ADD(claim->branch->pool->socket_bytes,
			usage->socket_bytes - claim->usage.socket_bytes);
	claim->usage.socket_bytes = usage->socket_bytes;
	if (usage->has_socket != claim->usage.has_socket)
		count_socket(claim, usage->has_socket);
	claim->usage.has_socket = usage->has_socket;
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

void pool_excuse(struct pool_claim *claim, uint64_t buffer_bytes, uint32_t silence_ms)
{
	if (silence_ms < DOUBT_MS || buffer_bytes <= DOUBT_BYTES)
		claim->stalled_ms = 0;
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

/* M7. As in M4, what was forwarded must not keep the shards from answering. */
static bool modest_has_capacity(const struct pool_branch *branch)
{
	const struct pool *pool = branch->pool;
	uint64_t forwarded = branch->hooks->forwards ? LOAD(pool->modest_bytes[POOL_FORWARDED]) : 0;
	return LOAD(pool->modest_bytes[POOL_ACTIVE]) + forwarded < pool_limit_bytes(pool) / 4;
}

/* Whether its waiters need a shard to finish some work first. */
static bool is_behind_shards(const struct pool_branch *branch, enum pool_class class)
{
	if (class == POOL_LARGE)
		return awaits_shards(branch);
	return branch->hooks->forwards && LOAD(branch->pool->modest_bytes[POOL_FORWARDED]) > 0;
}

static void publish_rank(struct pool_branch *branch, enum pool_class class)
{
	struct pool *pool = branch->pool;
	unsigned number = (unsigned)(branch - pool->branches);
	if (!rt_list_empty(&branch->queues[class]) && !is_behind_shards(branch, class)) {
		STORE(pool->ranks[class][number], waiter_of(branch->queues[class].next)->rank);
		__atomic_fetch_or(&pool->waiting[class], 1u << number, __ATOMIC_RELAXED);
	} else {
		__atomic_fetch_and(&pool->waiting[class], ~(1u << number), __ATOMIC_RELAXED);
	}
}

/* Whether no waiter of that class comes before that rank. */
static bool is_next(const struct pool_branch *branch, enum pool_class class, int64_t rank)
{
	const struct rt_list *queue = &branch->queues[class];
	if (!rt_list_empty(queue) && waiter_of(queue->next)->rank < rank)
		return false;
	uint32_t waiting = LOAD(branch->pool->waiting[class]);
	for (unsigned i = 0; waiting >> i != 0; i++)
		if ((waiting >> i & 1) && LOAD(branch->pool->ranks[class][i]) + RANK_SLACK < rank)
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
	uint64_t modest = min_u64(LOAD(pool->modest_bytes[POOL_ACTIVE]), limit / 4); /* M7 */
	uint64_t active =
		less(LOAD(pool->bytes[POOL_ACTIVE]), asked_bytes + invested_bytes + modest);
	return (used < limit / 4 * 3 || active <= limit / 8) && /* M1, M2 */
	       !awaits_shards(branch) && is_next(branch, POOL_LARGE, rank) &&
	       is_next(branch, POOL_MODEST, rank);
}

static bool take(struct pool_claim *claim, enum pool_class class, int64_t rank, uint64_t bytes,
	uint64_t invested_bytes)
{
	const struct pool_branch *branch = claim->branch;
	bool is_reserved = class == POOL_MODEST && modest_has_capacity(branch) &&
			   is_next(branch, class, rank);
	if (!is_reserved && !has_room(branch, rank, 0, invested_bytes))
		return false;

	/* Looks again after charging, so that two threads cannot both take the last of the space. */
	pool_classify(claim, class);
	charge(claim, POOL_ACTIVE, bytes);
	if (is_reserved || has_room(branch, rank, bytes + GRAIN_BYTES, invested_bytes))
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
	if (request.is_slice || held + request.bytes > share || active > limit ||
		awaits_shards(claim->branch))
		return false;
	pool_classify(claim, request.class);
	charge(claim, POOL_ACTIVE, request.bytes);
	return true;
}

bool pool_try(struct pool_claim *claim, struct pool_request request)
{
	if (claim->branch == NULL || pool_is_waiting(claim))
		return false;
	if (claim->granted_bytes == 0)
		return take(claim, request.class, rank_of(request), request.bytes,
			       request.invested_bytes) ||
		       take_share(claim, request);
	claim->granted_bytes = 0;
	pool_classify(claim, request.class);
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
	claim->wanted_class = request.class;
	struct rt_list *queue = &branch->queues[request.class];
	struct rt_list *before = request.invested_bytes > 0 ? queue->next : queue;
	while (before != queue && waiter_of(before)->rank < claim->rank)
		before = before->next;
	rt_list_append(before, &claim->waiting);
	ADD(branch->pool->waits, 1);
	publish_rank(branch, request.class);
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
	publish_rank(claim->branch, claim->wanted_class);
}

static bool resume_first(struct pool_branch *branch, enum pool_class class)
{
	if (rt_list_empty(&branch->queues[class]))
		return false;
	struct pool_claim *claim = waiter_of(branch->queues[class].next);
	uint64_t bytes = claim->wanted_bytes;
	if (!take(claim, class, claim->rank, bytes, 0)) {
		publish_rank(branch, class); /* M4 may have begun or ended */
		return false;
	}
	pool_cancel(claim);
	claim->granted_bytes = bytes;
	branch->hooks->resume(branch->arg, claim);
	return true;
}

void pool_resume(struct pool_branch *branch)
{
	while (resume_first(branch, POOL_MODEST) || resume_first(branch, POOL_LARGE))
		continue;
}
