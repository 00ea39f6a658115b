/* Chooses whom to disconnect when waiting is not enough: a client that is too slow, that holds most, or that came last.
 * pool.c explains the terms, and has the rules M1 to M7.
 *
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
#include "daemon/base/pool_int.h"
#include "schema/runtime/rt_assert.h"

#define CHECK_MS 250
/* A longer gap between two checks is the server's own delay, and is not held against its clients. */
#define CHECK_GAP_MS 600
/* How often M8 measures the process. */
#define MEASURE_MS 10
/* Clients that send together fill sockets and buffers faster than that, so it also measures when those have grown. */
#define MEASURE_HELD_BYTES (1u << 20)
#define TRIM_MS 1000
/* What a surplus socket adds to the margin: the more there are, the more can arrive before anybody looks. */
#define SURPLUS_MARGIN_BYTES 1024u
#define SURGE_MS 15000 /* until the history and the state file have taken a mass deletion */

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
