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
 * - Waiting costs memory too: each waiting connection has a full socket buffer. M8 disconnects some, as a last resort.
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
 *     neither starves the other.
 * M8  A waiting connection holds memory that it never asked for, above all in its socket. If the pool is over its limit
 *     and the container is nearly out of memory, the waiting connections that hold most are evicted. Admitted work
 *     stays, since other work would only take its place. Before a "surge", the sudden growth that a mass deletion
 *     causes, they are evicted until the surge fits. If it needs half of the container and would probably get the
 *     process killed, so are clients with watches. If clients send faster than the loops read, requests pile up in
 *     sockets that no claim has counted yet. The waiters make way for those too. Nobody is evicted unread, since only
 *     its first bytes tell a modest request from a large one.
 * M9  Even an idle connection takes memory that no claim includes, most of it in the kernel. The budget allows for some
 *     thousands, and further ones are a "surplus". They may stay while the container has the memory. When it has not,
 *     and M8 finds nobody to blame, each branch evicts the newest of its "latecomers", which came during a surplus. So
 *     they never displace the first clients of any port. Unlike a refusal at the door, this also makes room if the tree
 *     or the watches grow later. */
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
/* How often M8 measures the process, and what that may grow by meanwhile. */
#define MEASURE_MS 10
#define MARGIN_BYTES (16u << 20)
/* Clients that send together fill sockets and buffers faster than that, so it also measures when those have grown. */
#define MEASURE_HELD_BYTES (1u << 20)
#define TRIM_MS 1000
/* The kernel's structures for one open socket, which the container pays for, but which no measurement includes. */
#define SOCKET_OVERHEAD_BYTES 4096u
/* What a surplus socket adds to the margin: the more there are, the more can arrive before anybody looks. */
#define SURPLUS_MARGIN_BYTES 1024u
#define SURGE_MS 15000 /* until the history and the state file have taken a mass deletion */
/* TCP backs off for many seconds on a congested path, which then looks like a broken one. After so long, only a buffer
 * up to that size gets the benefit of the doubt. */
#define DOUBT_MS 10000
#define DOUBT_BYTES (128u << 10)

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

/* M9. The sockets that neither the kernel's sixteenth of the container nor half of the margin pays for. */
static uint64_t surplus_sockets(const struct pool *pool)
{
	uint64_t usual =
		(pool->process.limit_bytes / 16 + MARGIN_BYTES / 2) / SOCKET_OVERHEAD_BYTES;
	return pool->process.measure != NULL ? less(LOAD(pool->sockets), usual) : 0;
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

/* ---- Eviction ---- */

static void evict(struct pool_branch *branch, struct pool_claim *claim, enum pool_reason reason)
{
	/* A loop closes connections at the end of its turn, and a whole turn lies between two polls. */
	STORE(branch->closing_polls, 2);
	branch->hooks->evict(branch->arg, claim, reason);
	pool_close(claim);
}

/* A backlog that its client is taking will soon be free anyway, so a slow one's weighs more. */
static uint64_t weight_of(const struct pool_claim *claim, enum pool_reason reason)
{
	const uint64_t *bytes = claim->usage.bytes;
	if (reason == POOL_MOST_BACKLOG)
		return bytes[POOL_BACKLOG] * (CHECK_GAP_MS + claim->slow_ms);
	return bytes[reason == POOL_MOST_BUFFERS ? POOL_HELD : POOL_WATCHES];
}

static struct pool_claim *find_largest(struct pool_branch *branch, enum pool_reason reason)
{
	struct pool_claim *found = NULL;
	rt_list_each (&branch->claims, link, next) {
		struct pool_claim *claim = rt_list_entry(link, struct pool_claim, link);
		if (found == NULL || weight_of(claim, reason) > weight_of(found, reason))
			found = claim;
	}
	ASSERT(found != NULL);
	return found;
}

static void evict_largest(struct pool_branch *branch, enum pool_reason reason)
{
	evict(branch, find_largest(branch, reason), reason);
}

/* A thread can close only its own connections, so a branch that has nothing but bystanders must leave that to others.
 * Some branch always has more than half of the average. */
static bool has_large_part(const struct pool_branch *branch)
{
	const struct pool *pool = branch->pool;
	return branch->bytes[POOL_HELD] * 2 * LOAD(pool->branch_count) >
	       LOAD(pool->bytes[POOL_HELD]);
}

static uint64_t lasting_bytes(const struct pool_surge *surge, int64_t now_ms)
{
	return now_ms < LOAD(surge->until_ms) ? LOAD(surge->bytes) : 0;
}

uint64_t pool_surge_bytes(const struct pool *pool, int64_t now_ms)
{
	uint64_t bytes = 0;
	for (unsigned i = 0; i < POOL_SURGE_PERIODS; i++)
		bytes = max_u64(bytes, lasting_bytes(&pool->surges[i], now_ms));
	return bytes;
}

/* A sixteenth of the container is left to the kernel, or more if the sockets need it: 10,000 take 39 MiB. Unless a
 * surge needs all that is reserved, they may use half of the margin first. */
static uint64_t bytes_above_ceiling(
	const struct pool *pool, uint64_t reserved_bytes, int64_t now_ms)
{
	uint64_t overhead_bytes = less(LOAD(pool->sockets) * SOCKET_OVERHEAD_BYTES,
		pool_surge_bytes(pool, now_ms) == 0 ? MARGIN_BYTES / 2 : 0);
	uint64_t kernel_bytes = max_u64(pool->process.limit_bytes / 16, overhead_bytes) +
				surplus_sockets(pool) * SURPLUS_MARGIN_BYTES;
	uint64_t ceiling = less(pool->process.limit_bytes, kernel_bytes + reserved_bytes);
	return less(pool->process.measure() + LOAD(pool->socket_bytes), ceiling);
}

/* Whether a surge of over half of the container is about to begin, and would probably get the process killed. A quarter
 * of its forecast is a safety margin. */
static bool awaits_fatal_surge(const struct pool *pool, int64_t now_ms)
{
	uint64_t bytes = min_u64(LOAD(pool->imminent_bytes), pool_surge_bytes(pool, now_ms));
	return pool->process.measure != NULL && bytes > pool->process.limit_bytes / 2 &&
	       bytes_above_ceiling(pool, bytes / 4 * 3, now_ms) > 0;
}

/* What fits into the last quarter is not to blame. */
static bool has_many_waiters(const struct pool *pool)
{
	return pool->process.measure != NULL &&
	       LOAD(pool->bytes[POOL_HELD]) > pool_limit_bytes(pool) / 4;
}

/* Whether M8 applies, if sockets hold so much more than the claims say. A surge may need the pool's own memory too. */
static bool holds_back_much(const struct pool *pool, uint64_t unread_bytes, int64_t now_ms)
{
	return has_many_waiters(pool) &&
	       (sum(pool->bytes) + unread_bytes > pool_limit_bytes(pool) ||
		       pool_surge_bytes(pool, now_ms) > 0);
}

/* M8. Clients that are idle, or whose writes are in the log, hold nothing back. Thousands still take much memory. */
static bool has_too_many_watches(const struct pool *pool, int64_t now_ms)
{
	return pool_watch_bytes(pool) > pool_limit_bytes(pool) / 8 &&
	       awaits_fatal_surge(pool, now_ms);
}

/* Until a surge begins, it needs all of its size. Afterwards the measurement includes most of it, so only a part is
 * kept for later copies, and only from claims that overfill the pool. */
static uint64_t reserve_bytes(const struct pool *pool, int64_t now_ms)
{
	uint64_t later = pool_level(pool) >= POOL_FULL ? pool->process.limit_bytes / 4 : 0;
	uint64_t most = max_u64(LOAD(pool->imminent_bytes), later);
	return max_u64(MARGIN_BYTES, min_u64(pool_surge_bytes(pool, now_ms), most));
}

static uint64_t excess_bytes(const struct pool *pool, int64_t now_ms)
{
	return bytes_above_ceiling(pool, reserve_bytes(pool, now_ms), now_ms);
}

bool pool_fits_surge(const struct pool *pool, int64_t now_ms)
{
	return pool->process.measure == NULL || excess_bytes(pool, now_ms) == 0;
}

static bool is_closing(const struct pool *pool)
{
	for (uint32_t i = 0; i < LOAD(pool->branch_count); i++)
		if (LOAD(pool->branches[i].closing_polls) > 0)
			return true;
	return false;
}

bool pool_prepare_surge(struct pool *pool, uint64_t bytes, int64_t now_ms)
{
	const int64_t period_ms = SURGE_MS / (POOL_SURGE_PERIODS - 1), period = now_ms / period_ms;
	struct pool_surge *surge = &pool->surges[(uint64_t)period % POOL_SURGE_PERIODS];
	STORE(surge->bytes, max_u64(bytes, lasting_bytes(surge, now_ms)));
	STORE(surge->until_ms, (period + POOL_SURGE_PERIODS) * period_ms);
	STORE(pool->imminent_bytes, bytes);
	bool can_shrink = holds_back_much(pool, 0, now_ms) || has_too_many_watches(pool, now_ms) ||
			  surplus_sockets(pool) > 0 || is_closing(pool);
	return !can_shrink || pool_fits_surge(pool, now_ms);
}

/* Evicted clients leave small holes in the heap. They stay resident, and a surge's large arrays cannot use them. */
bool pool_begin_surge(struct pool *pool, int64_t now_ms)
{
	if (pool->process.trim != NULL && !pool_fits_surge(pool, now_ms))
		pool->process.trim();
	bool is_fatal = awaits_fatal_surge(pool, now_ms);
	STORE(pool->imminent_bytes, 0);
	return !is_fatal;
}

static bool holds_too_much(const struct pool_branch *branch, uint64_t kept_bytes,
	uint64_t unread_bytes, int64_t now_ms)
{
	return branch->bytes[POOL_HELD] > kept_bytes &&
	       holds_back_much(branch->pool, unread_bytes, now_ms) && has_large_part(branch);
}

/* M8. A search for each of thousands of claims would take so long that the sockets would fill the container meanwhile.
 * So those within an eighth of the largest count as equal, and go in one pass, the newest first. */
static void evict_held(
	struct pool_branch *branch, uint64_t bytes, uint64_t unread_bytes, int64_t now_ms)
{
	uint64_t kept = less(branch->bytes[POOL_HELD], bytes);
	while (holds_too_much(branch, kept, unread_bytes, now_ms)) {
		uint64_t most =
			weight_of(find_largest(branch, POOL_MOST_BUFFERS), POOL_MOST_BUFFERS);
		struct rt_list *link = branch->claims.prev;
		while (link != &branch->claims &&
			holds_too_much(branch, kept, unread_bytes, now_ms)) {
			struct pool_claim *claim = rt_list_entry(link, struct pool_claim, link);
			link = link->prev;
			if (weight_of(claim, POOL_MOST_BUFFERS) >= most - most / 8)
				evict(branch, claim, POOL_MOST_BUFFERS);
		}
	}
}

static bool has_surplus(const struct pool_branch *branch)
{
	return branch->latecomers > 0 && surplus_sockets(branch->pool) > 0;
}

/* M9. Claims are listed in the order of their arrival. */
static void evict_newest(struct pool_branch *branch, uint64_t bytes)
{
	struct rt_list *link = branch->claims.prev;
	while (bytes > 0 && has_surplus(branch)) {
		ASSERT(link != &branch->claims);
		struct pool_claim *claim = rt_list_entry(link, struct pool_claim, link);
		link = link->prev;
		if (claim->is_latecomer) {
			evict(branch, claim, POOL_NEWEST);
			bytes = less(bytes, SOCKET_OVERHEAD_BYTES + SURPLUS_MARGIN_BYTES);
		}
	}
}

/* M8. What the kernel charges for sockets beyond what the claims have counted. Reading that can be slow on a host with
 * many cgroups, so it is left out while there is nobody to evict for it. */
static uint64_t measure_unread(const struct pool *pool)
{
	if (pool->process.measure_sockets == NULL || !has_many_waiters(pool))
		return 0;
	return less(pool->process.measure_sockets(), LOAD(pool->socket_bytes));
}

/* Each branch frees half of the excess, since others may be at it too, and looks again soon. */
void pool_evict_for_process(struct pool_branch *branch, int64_t now_ms)
{
	const struct pool *pool = branch->pool;
	bool is_due = now_ms - branch->measured_ms >= MEASURE_MS ||
		      LOAD(pool->bytes[POOL_HELD]) >
			      branch->measured_held_bytes + MEASURE_HELD_BYTES;
	if (!is_due || !(has_many_waiters(pool) || has_surplus(branch)))
		return;
	branch->measured_ms = now_ms;

	uint64_t unread = measure_unread(pool);
	if (holds_back_much(pool, unread, now_ms)) {
		/* The more is unread, the more may arrive before the next look. */
		uint64_t coming = min_u64(unread, pool->process.limit_bytes / 16);
		uint64_t reserved = reserve_bytes(pool, now_ms) + unread + coming;
		evict_held(branch, (bytes_above_ceiling(pool, reserved, now_ms) + 1) / 2, unread,
			now_ms);
	} else if (has_surplus(branch) && excess_bytes(pool, now_ms) > 0) {
		/* The excess may be only the holes that an earlier crowd has left in the heap. */
		if (pool->process.trim != NULL && now_ms - branch->trimmed_ms >= TRIM_MS) {
			branch->trimmed_ms = now_ms;
			pool->process.trim();
		}
		evict_newest(branch, (excess_bytes(pool, now_ms) + 1) / 2);
	}
	branch->measured_held_bytes = LOAD(pool->bytes[POOL_HELD]);
}

static void evict_watchers(struct pool_branch *branch, int64_t now_ms)
{
	const struct pool *pool = branch->pool;
	if (has_too_many_watches(pool, now_ms))
		while (branch->bytes[POOL_WATCHES] > pool_limit_bytes(pool) / 32)
			evict_largest(branch, POOL_WATCHES_IN_SURGE);
}

void pool_evict_slow(struct pool_branch *branch, int64_t now_ms)
{
	const struct pool *pool = branch->pool;
	if (!pool_may_evict(branch))
		return;
	if (branch->closing_polls > 0)
		STORE(branch->closing_polls, branch->closing_polls - 1);
	pool_evict_for_process(branch, now_ms);
	evict_watchers(branch, now_ms);
	if (now_ms - branch->checked_ms < CHECK_MS)
		return;
	uint32_t elapsed_ms =
		(uint32_t)min_u64((uint64_t)(now_ms - branch->checked_ms), CHECK_GAP_MS);
	branch->checked_ms = now_ms;
	bool others_wait = (LOAD(pool->waiting[POOL_LARGE]) | LOAD(pool->waiting[POOL_MODEST])) !=
				   0 ||
			   pool_has_waiters(branch) || pool_level(pool) == POOL_OVERDRAWN;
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

/* Admitted work makes way only by and by, so it cannot push the backlogs below half of what the watches leave. */
static uint64_t backlog_limit_bytes(const struct pool *pool)
{
	uint64_t limit = pool_limit_bytes(pool);
	uint64_t left = max_u64(less(limit, LOAD(pool->bytes[POOL_WATCHES])), limit / 4);
	return max_u64(left / 2, less(left, LOAD(pool->bytes[POOL_ACTIVE])));
}

bool pool_may_evict(const struct pool_branch *branch)
{
	return pool_branch_bytes(branch) >= GRAIN_BYTES || branch->latecomers > 0 ||
	       branch->closing_polls > 0;
}

void pool_evict(struct pool_branch *branch)
{
	const struct pool *pool = branch->pool;
	if (!pool_may_evict(branch))
		return;
	while (must_evict(branch, POOL_WATCHES, pool_limit_bytes(pool)))
		evict_largest(branch, POOL_MOST_WATCHES);
	while (must_evict(branch, POOL_BACKLOG, backlog_limit_bytes(pool)))
		evict_largest(branch, POOL_MOST_BACKLOG);
}
