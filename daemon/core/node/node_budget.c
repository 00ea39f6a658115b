/* Divides a member's memory between the tree and everything else.
 *
 * The tree lives in memory, so a member must refuse writes before the kernel kills it. But the tree is not alone.
 * Queues, caches and client buffers grow under load, and so does the "working space": the changes that have yet to
 * reach the tree's copy on disk, and the copies of a large write. Generous fixed shares would leave the tree a third of
 * the memory. Small fixed shares would slow down the usual server, whose tree is nearly empty.
 *
 * So the shares start generous, and shrink to a minimum as the tree grows. For example, a container of 1 GiB has a
 * budget of 896 MiB. The program, queues, caches and client buffers get 342 MiB, and the remaining 554 are the "rest".
 * - While the tree is below half of the rest, or 277 MiB, the working space has the other half.
 * - As the tree grows to 490 MiB, the working space shrinks to its minimum of 64 MiB. Bursts of writes wait sooner.
 * - The tree then takes 42 MiB from the caches, and after that 37 from the client buffers.
 * - At about 570 MiB nothing can shrink further. That is the tree's limit, where writes that grow it are refused.
 *
 * Every share is a function of the tree's size, and at every size they add up to at most the budget. So a growing tree
 * first costs speed, and then gets a refusal, but does not exhaust the memory. */
#include "daemon/core/node/node_budget.h"

#include "common/memory/node_cost.h"
#include "daemon/base/limits.h"
#include "daemon/base/minmax.h"

#define MIB (UINT64_C(1) << 20)
#define BASE_BYTES (24 * MIB)      /* code, SQLite, the log's buffers */
#define UNTOUCHED_BYTES (48 * MIB) /* mapped but hardly resident: stacks and libraries */
#define QUEUE_BYTES (64 * MIB)
#define QUEUE_MIN_BYTES (4 * MIB)
#define SESSIONS_MIN 1000u
#define CLIENT_FRACTION 6u
#define POOL_MIN_FRACTION 8u             /* beside a full tree */
#define TLS_FRACTION 8u                  /* three quarters of the clients' share */
#define TLS_CONNECTION_BYTES (32u << 10) /* OpenSSL's state, with the client's certificate */

/* The least working space is this fraction of the tree's share, within these bounds. The lower one holds the largest
 * reply, and the upper one the default backlog. */
#define WORK_FRACTION 12u
#define WORK_MIN_BYTES ((uint64_t)LIMIT_REPLY_BYTES)
#define WORK_MAX_BYTES (2 * (uint64_t)LIMIT_PENDING_LOG_BYTES)

/* These include the allocator's overhead. */
#define SESSION_BYTES 512u
#define ENTRY_BYTES 256u     /* of an entry that is replayed, beside its payload */
#define DELETION_BYTES 2048u /* of a deletion that the history records, in all its copies */

/* The copies of one write that exist at once: network buffers, entry, log batch, node, and SQLite's row. */
#define WRITE_COPIES 6u

uint64_t budget_default(uint64_t resident_bytes, uint64_t mapped_bytes)
{
	uint64_t usable =
		min_u64(resident_bytes, mapped_bytes - min_u64(mapped_bytes, UNTOUCHED_BYTES));
	/* An eighth is left for the kernel's socket buffers and page cache, and for heap fragmentation. */
	return max_u64(usable - usable / 8, LIMIT_BUDGET_MIN_BYTES);
}

/* The working space follows from the tree's limit alone, which is all that members tell each other. */
static uint64_t work_for(uint64_t limit_bytes)
{
	uint64_t wanted = max_u64(limit_bytes / WORK_FRACTION, WORK_MIN_BYTES);
	return min_u64(limit_bytes, min_u64(wanted, WORK_MAX_BYTES));
}

static uint64_t less(uint64_t bytes, uint64_t taken) { return bytes - min_u64(bytes, taken); }

static uint64_t caches_bytes(const struct budget *b)
{
	return b->watch_history_bytes + b->key_history_bytes + b->cache_bytes;
}

static uint64_t caches_spare_bytes(const struct budget *b) { return caches_bytes(b) / 4 * 3; }

static uint64_t pool_share_bytes(const struct budget *b) { return b->client_bytes + b->http_bytes; }

/* Divides what the buffers leave. The caches of a small budget give up nothing, since they are small already. */
static void divide_rest(struct budget *b, uint64_t rest)
{
	uint64_t most = rest + caches_spare_bytes(b) +
			less(pool_share_bytes(b), b->total_bytes / POOL_MIN_FRACTION);
	uint64_t work = max_u64(most / (WORK_FRACTION + 1) + 1, WORK_MIN_BYTES);
	b->tree_bytes = max_u64(max_u64(rest / 2, 1), less(most, min_u64(work, WORK_MAX_BYTES)));
	b->work_bytes = work_for(b->tree_bytes);
	b->lent_bytes = less(b->tree_bytes + b->work_bytes, rest);
}

struct budget budget_divide(const struct budget *wanted)
{
	uint64_t total = wanted->total_bytes;
	struct budget b = *wanted;
	b.tree_bytes = b.work_bytes = b.lent_bytes = 0;
	b.cache_bytes = LIMIT_ENTRY_CACHE_BYTES;
	b.window_bytes = LIMIT_APPEND_WINDOW_BYTES;
	b.queue_bytes = QUEUE_BYTES;
	if (total == 0)
		return b;
	b.pending_bytes = min_u64(b.pending_bytes, total / 32);
	b.client_bytes = min_u64(b.client_bytes, total / CLIENT_FRACTION);
	b.watch_history_bytes = min_u64(b.watch_history_bytes, total / 32);
	b.key_history_bytes = min_u64(b.key_history_bytes, total / 32);
	b.audit_bytes = min_u64(b.audit_bytes, total / 16);
	b.recorder_bytes = min_u64(b.recorder_bytes, total / 32);
	b.http_bytes = min_u64(b.http_bytes, total / LIMIT_HTTP_BUDGET_FRACTION);
	b.cache_bytes = min_u64(b.cache_bytes, total / 32);
	b.queue_bytes = min_u64(b.queue_bytes, total / 64);
	b.window_bytes = min_u64(b.window_bytes, max_u64(b.queue_bytes / 4, LIMIT_APPEND_BYTES));
	/* The window keeps a peer's queue far below its limit. Allow for four queues, each twice its contents. */
	uint64_t queues = min_u64(4 * b.queue_bytes, 8 * b.window_bytes);
	/* Shards admit twice pending_bytes. */
	uint64_t buffers = min_u64(BASE_BYTES, total / 4) + 2 * b.pending_bytes + b.client_bytes +
			   b.audit_bytes + b.recorder_bytes + b.http_bytes + caches_bytes(&b) +
			   queues;
	ASSERT(buffers <= total); /* the shares add up to less than the whole */
	divide_rest(&b, total - buffers);

	b.queue_bytes = max_u64(b.queue_bytes, QUEUE_MIN_BYTES);
	struct budget empty = budget_beside(&b, 0);
	b.pending_log_bytes = empty.pending_log_bytes;
	b.pending_rows = empty.pending_rows;
	b.sessions = min_u64(b.sessions, max_u64(b.tree_bytes / 4 / SESSION_BYTES, SESSIONS_MIN));
	return b;
}

/* What such a tree has taken back from the caches and the pool. */
static uint64_t reclaimed_bytes(const struct budget *b, uint64_t tree_bytes)
{
	return less(b->lent_bytes, less(b->tree_bytes, tree_bytes));
}

uint64_t budget_cache_bytes(const struct budget *b, uint64_t share_bytes, uint64_t tree_bytes)
{
	uint64_t taken = min_u64(reclaimed_bytes(b, tree_bytes), caches_spare_bytes(b));
	if (taken == 0)
		return share_bytes;
	uint64_t kept_percent = less(caches_bytes(b), taken) * 100 / caches_bytes(b);
	return share_bytes * kept_percent / 100;
}

/* What divide_rest has divided. */
static uint64_t rest_bytes(const struct budget *b)
{
	return b->tree_bytes + b->work_bytes - b->lent_bytes;
}

uint64_t budget_work_bytes(const struct budget *b, uint64_t tree_bytes)
{
	return max_u64(b->work_bytes, min_u64(rest_bytes(b) / 2, less(rest_bytes(b), tree_bytes)));
}

uint64_t budget_unused_bytes(const struct budget *b, uint64_t tree_bytes)
{
	return less(rest_bytes(b), tree_bytes + budget_work_bytes(b, tree_bytes));
}

/* A deleted key takes about 800 bytes, and its path is copied for the feed and for the history; the rest is a safety
 * margin. The history gives up on ephemeral nodes where memory is short, so they have fewer copies. */
uint64_t budget_deletion_bytes(struct state_deletions deletions)
{
	return deletions.keys * (DELETION_BYTES / 2) + 3 * deletions.key_bytes +
	       deletions.ephemerals * (DELETION_BYTES / 4);
}

uint32_t budget_recorded_deletions(const struct budget *b, uint64_t tree_bytes)
{
	uint64_t bytes = budget_work_bytes(b, tree_bytes) + budget_unused_bytes(b, tree_bytes);
	if (b->total_bytes == 0)
		return UINT32_MAX;
	return (uint32_t)min_u64(max_u64(bytes, WORK_MIN_BYTES) / DELETION_BYTES, UINT32_MAX);
}

struct budget budget_beside(const struct budget *b, uint64_t tree_bytes)
{
	struct budget now = *b;
	if (b->total_bytes == 0)
		return now;
	now.work_bytes = budget_work_bytes(b, tree_bytes);
	now.pending_log_bytes = min_u64(b->pending_log_bytes, max_u64(now.work_bytes / 2, MIB));
	now.pending_rows = min_u64(b->pending_rows, budget_backlog_changes(&now));
	return now;
}

uint64_t budget_tls_connections(const struct budget *b)
{
	return b->total_bytes != 0 ? b->total_bytes / TLS_FRACTION / TLS_CONNECTION_BYTES
				   : UINT64_MAX;
}

struct pool_size budget_pool(
	const struct budget *b, uint64_t max_bytes, uint64_t tree_bytes, uint64_t tls_connections)
{
	if (b->total_bytes == 0)
		return (struct pool_size){ UINT64_MAX, b->client_bytes / 4, b->client_bytes };
	uint64_t share =
		pool_share_bytes(b) - less(reclaimed_bytes(b, tree_bytes), caches_spare_bytes(b));
	uint64_t capacity = share + budget_unused_bytes(b, tree_bytes);
	return (struct pool_size){ .capacity_bytes =
					   less(capacity, tls_connections * TLS_CONNECTION_BYTES),
		.min_bytes = share / 4,
		.max_bytes = max_u64(max_bytes, b->client_bytes) };
}

uint64_t budget_withheld_bytes(
	const struct budget *b, uint64_t watch_bytes, uint64_t tls_connections)
{
	if (watch_bytes == 0)
		return 0;
	uint64_t reclaimable = less(b->lent_bytes, caches_spare_bytes(b));
	uint64_t kept =
		min_u64(watch_bytes + tls_connections * TLS_CONNECTION_BYTES, b->client_bytes);
	uint64_t overshoot = b->tree_bytes / 32; /* see budget_evaluate */
	return min_u64(reclaimable, less(kept + overshoot + reclaimable, pool_share_bytes(b)));
}

uint64_t budget_tree_bytes(const struct state_counts *counts)
{
	struct node_sums sums = { .nodes = counts->nodes,
		.ephemerals = counts->ephemerals,
		.directories = counts->directories,
		.bytes = counts->data_bytes,
		.shared_bytes = counts->shared_bytes };
	return node_cost_bytes(sums) + counts->acl_bytes + counts->result_bytes +
	       counts->keyspace_bytes +
	       (counts->sessions + counts->ended + counts->keys) * SESSION_BYTES;
}

uint64_t budget_occupied_bytes(const struct state_counts *counts)
{
	return budget_tree_bytes(counts) + counts->index_bytes;
}

bool budget_backlog_too_large(const struct budget *b, uint64_t log_bytes, uint64_t changes)
{
	return b->work_bytes != 0 && log_bytes + changes * ENTRY_BYTES > b->work_bytes;
}

/* The excess comes out of the share of unapplied writes, which are stalled by then. */
static bool overruns(const struct budget *b, uint64_t bytes)
{
	return b->work_bytes != 0 &&
	       bytes > b->work_bytes + max_u64(b->pending_bytes, QUEUE_MIN_BYTES);
}

bool budget_backlog_overruns(const struct budget *b, uint64_t log_bytes, uint64_t changes)
{
	return overruns(b, log_bytes + changes * ENTRY_BYTES);
}

uint64_t budget_backlog_changes(const struct budget *b)
{
	return b->work_bytes != 0 ? max_u64(b->work_bytes / 2 / ENTRY_BYTES, 1000) : UINT64_MAX;
}

bool budget_old_versions_overrun(const struct budget *b, uint64_t batch_bytes, uint64_t dirty_bytes)
{
	return overruns(b, min_u64(batch_bytes, dirty_bytes));
}

bool budget_cap_update(struct budget_cap *cap, uint64_t ceiling_bytes, uint64_t resident_bytes,
	uint64_t tree_bytes)
{
	uint64_t before = cap->tree_bytes, margin = ceiling_bytes / 256;
	if (resident_bytes + 4 * margin < ceiling_bytes)
		*cap = (struct budget_cap){ 0 };
	else if (resident_bytes > max_u64(ceiling_bytes, cap->resident_bytes + margin))
		*cap = (struct budget_cap){ before != 0 ? min_u64(before, tree_bytes) : tree_bytes,
			resident_bytes };
	return cap->tree_bytes != before;
}

struct budget_verdict budget_evaluate(
	uint64_t tree_bytes, uint64_t limit_bytes, const struct budget_verdict *before)
{
	if (limit_bytes == 0)
		return (struct budget_verdict){ .request_bytes = UINT64_MAX,
			.in_flight_bytes = UINT64_MAX };
	uint64_t margin = limit_bytes / 64, warning = limit_bytes / 5 * 4;
	uint64_t left = limit_bytes - min_u64(tree_bytes, limit_bytes);
	return (struct budget_verdict){
		.full = left <= (before->full ? margin : 0),
		.low = tree_bytes >= (before->low ? warning - margin : warning),
		.request_bytes =
			min_u64(left + margin, (work_for(limit_bytes) + left) / WRITE_COPIES),
		/* Several members admit writes at once, and a small node takes more than its request. What a slow
		 * member admitted may arrive when the others have filled the tree, so that is at most the margin. */
		.in_flight_bytes = min_u64(left / 8 + margin / 8, margin),
	};
}
