/* The one pool of memory for the clients of all ports: what may begin, what waits, and who is disconnected.
 *
 * Each event loop has a branch, and each of its connections a claim. A branch and its claims belong to one thread at a
 * time. Functions that take the pool may be called on any. pool.c says why waiting cannot deadlock. */
#ifndef PANDO_BASE_POOL_H
#define PANDO_BASE_POOL_H

#include <stdbool.h>
#include <stdint.h>

#include "daemon/base/limits.h"
#include "schema/runtime/rt_list.h"

/* A request or reply up to this size needs no admission. */
#define POOL_SMALL_BYTES (16u << 10)
/* One up to this size is modest, and never waits behind a larger one. It is 64 KiB, and space for a path and
 * headers. */
#define POOL_MODEST_BYTES (68u << 10)
/* The minimum rate: while others wait, a client must send or take so many bytes within that time. */
#define POOL_STEP_BYTES (32u << 10)
#define POOL_STEP_MS 4000
/* Branches do not wake each other. One that has waiters calls pool_resume at this interval. */
#define POOL_POLL_MS 2
/* What a loop reads in one turn while the pool is full. Evictions free memory only between turns, so the process can
 * overshoot its ceiling by a few times this much. */
#define POOL_TURN_BYTES (512u << 10)
/* The receive window of a socket that carries large requests. */
#define POOL_WINDOW_BYTES (1u << 20)
#define POOL_SURGE_PERIODS 4
#define POOL_BRANCHES (2 * LIMIT_IO_THREADS + 1)

enum pool_use {
	POOL_WATCHES,
	/* What grows without admission: unread events, and old values that only a reply keeps alive. */
	POOL_BACKLOG,
	/* What will be freed without any further admission, unless its client stalls. */
	POOL_ACTIVE,
	/* Requests that an HTTP port has passed on to a shard. */
	POOL_FORWARDED,
	/* What the server itself holds back. Nobody is disconnected for it, except to save the process. */
	POOL_HELD,
	POOL_USES
};

enum pool_class { POOL_LARGE, POOL_MODEST, POOL_CLASSES };

struct pool_usage {
	uint64_t bytes[POOL_USES];
	uint64_t socket_bytes; /* the part of those that the kernel holds */
	bool has_socket;
	/* Only the client can move things on, so the minimum rate applies. */
	bool awaits_client;
};

/* Part of a connection. Calls on a zeroed or closed claim do nothing, and admit nothing. */
struct pool_claim {
	struct pool_branch *branch;
	struct rt_list link, waiting;
	struct pool_usage usage;
	enum pool_class class; /* of the work that it holds memory for */
	/* While it waits: its queue, its place there, lowest first, and what it has asked for. */
	enum pool_class wanted_class;
	int64_t rank;
	uint64_t wanted_bytes;
	/* Reserved by pool_resume for its next pool_try, and included in POOL_ACTIVE. */
	uint64_t granted_bytes;
	/* Since it last moved POOL_STEP_BYTES. stalled_ms is the part of slow_ms in which others waited for it. */
	uint32_t moved_bytes, slow_ms, stalled_ms;
	bool is_latecomer; /* M9: it came during a surplus of sockets */
};

/* The last three save the process (M8, M9), and the others keep the pool within its limit. */
enum pool_reason {
	POOL_TOO_SLOW,
	POOL_MOST_WATCHES,
	POOL_MOST_BACKLOG,
	POOL_MOST_BUFFERS,
	POOL_WATCHES_IN_SURGE,
	POOL_NEWEST
};

struct pool_hooks {
	/* The claim's next pool_try will succeed. */
	void (*resume)(void *arg, struct pool_claim *claim);
	/* Must have the connection closed. It may close this claim, which is closed afterwards, but no other. */
	void (*evict)(void *arg, struct pool_claim *claim, enum pool_reason reason);
	/* Whether what the branch admits becomes POOL_FORWARDED. */
	bool forwards;
};

struct pool_branch {
	struct pool *pool;
	const struct pool_hooks *hooks;
	void *arg;
	struct rt_list claims, queues[POOL_CLASSES];
	int64_t checked_ms, trimmed_ms, measured_ms;
	uint64_t measured_held_bytes; /* the pool's, after that measurement and its evictions */
	uint64_t bytes[POOL_USES];
	uint64_t latecomers;    /* among its claims */
	uint32_t closing_polls; /* until what it has evicted is certain to have been freed */
	/* Keeps the branches on different cache lines. */
	char padding[64];
};

struct pool_size {
	/* For buffers and watches, and for the state of HTTP connections. */
	uint64_t capacity_bytes;
	/* Bounds on the part for buffers and watches. The upper one prevails. */
	uint64_t min_bytes, max_bytes;
};

/* The memory at which the kernel would kill this process, and how to find out what it takes, without its sockets. */
struct pool_process {
	uint64_t limit_bytes;
	uint64_t (*measure)(void);
	void (*trim)(void); /* returns the free parts of the heap to the kernel; may be NULL */
	uint64_t (*measure_sockets)(void); /* what all its socket buffers take; may be NULL */
};

/* Starts as zeros, needs pool_resize before any use, and has nothing to free. Its members are private. */
struct pool {
	struct pool_size size;
	uint64_t bytes[POOL_USES], state_bytes, windows, waits;
	uint64_t holders; /* claims whose work is not small */
	uint64_t modest_bytes[POOL_USES], sockets, socket_bytes, socket_growth_bytes;
	/* The largest surge in each of the last periods, so that small ones neither end nor prolong a large one. */
	struct pool_surge {
		uint64_t bytes;
		int64_t until_ms;
	} surges[POOL_SURGE_PERIODS];
	uint64_t imminent_bytes; /* of a surge that has yet to begin */
	struct pool_process process;
	/* A bit for each branch whose first waiter competes for memory, and that waiter's rank. */
	uint32_t waiting[POOL_CLASSES];
	int64_t ranks[POOL_CLASSES][POOL_BRANCHES];
	uint32_t branch_count;
	struct pool_branch branches[POOL_BRANCHES];
};

/* ---- The pool ---- */

/* Takes effect with the next admission or eviction. */
void pool_resize(struct pool *pool, struct pool_size size);
/* Has the pool keep the process alive. Call it before any other thread uses the pool. */
void pool_protect(struct pool *pool, struct pool_process process);
/* Has it leave space, for the next seconds, for the process to grow by so much. Returns false while the branches have
 * yet to evict or free claims for that; call it again until then. Only one thread may call it at a time. */
bool pool_prepare_surge(struct pool *pool, uint64_t bytes, int64_t now_ms);
/* Whether the process, as measured, has that space. */
bool pool_fits_surge(const struct pool *pool, int64_t now_ms);
/* Call it when the surge begins, whether or not the evictions are complete. Returns false if the surge is above half of
 * the container, and would probably get the process killed. */
bool pool_begin_surge(struct pool *pool, int64_t now_ms);
/* The largest surge that lasts at that time. */
uint64_t pool_surge_bytes(const struct pool *pool, int64_t now_ms);
/* What the kernel may keep in the receive buffers of sockets before new ones get smaller buffers. */
uint64_t pool_receive_buffer_bytes(const struct pool *pool);
/* What buffers and watches may take, and what they take. */
uint64_t pool_limit_bytes(const struct pool *pool);
uint64_t pool_used_bytes(const struct pool *pool);
/* About what the watches take of that. */
uint64_t pool_watch_bytes(const struct pool *pool);
/* How often work has had to wait. */
uint64_t pool_waits(const struct pool *pool);
/* Counts memory that belongs to no claim. Amounts are modulo 2^64, here and in pool_add_state. */
void pool_add(struct pool *pool, enum pool_use use, uint64_t bytes);

enum pool_level {
	POOL_AMPLE,
	/* Large work may have to wait, so no connection should run ahead of its client. */
	POOL_SHORT,
	/* No more input should be read than the next request needs. */
	POOL_FULL,
	/* Full even without what the server holds back. Work of unknown size needs admission too. */
	POOL_OVERDRAWN
};
enum pool_level pool_level(const struct pool *pool);
/* False if there is enough for everybody, so that any work is admitted at once. */
bool pool_is_contended(const struct pool *pool);

/* The state of HTTP connections (TLS, HTTP/2): counts it, returns it, and says how much there may be. The limit for
 * new connections is a little lower than that at which old ones must go. */
void pool_add_state(struct pool *pool, uint64_t bytes);
uint64_t pool_state_bytes(const struct pool *pool);
uint64_t pool_state_limit_bytes(const struct pool *pool, bool for_new);

/* Whether one more socket may have a window of POOL_WINDOW_BYTES. TCP cannot withdraw a window, so it is returned only
 * when the socket is closed. */
bool pool_take_window(struct pool *pool);
void pool_return_window(struct pool *pool);
/* Counts what the kernel has added to the receive buffers of distant clients, and says whether it may add more. */
void pool_add_socket_growth(struct pool *pool, uint64_t bytes);
bool pool_lets_sockets_grow(const struct pool *pool);

/* ---- Branches ---- */

/* A new branch, which lives as long as the pool. The hooks are borrowed. */
struct pool_branch *pool_join(struct pool *pool, const struct pool_hooks *hooks, void *arg);
/* The sum of its claims; on any thread. */
uint64_t pool_branch_bytes(const struct pool_branch *branch);
static inline bool pool_has_waiters(const struct pool_branch *branch)
{
	return !rt_list_empty(&branch->queues[POOL_LARGE]) ||
	       !rt_list_empty(&branch->queues[POOL_MODEST]);
}
/* Resumes its waiters in order, as far as there is memory. */
void pool_resume(struct pool_branch *branch);
/* Evicts claims until watches and backlogs fit. Call it after they have grown, and regularly while pool_may_evict. */
void pool_evict(struct pool_branch *branch);
/* Evicts claims if the process is about to run out of memory. One poll of the sockets can bring more requests than the
 * container holds, so call it between reads. It is cheap unless memory is short. */
void pool_evict_for_process(struct pool_branch *branch, int64_t now_ms);
/* Does that too, and evicts those below the minimum rate. Call it twice a second or more while pool_may_evict, but only
 * once for each poll of the sockets: then a client has had several chances to move, however slow the server is. */
void pool_evict_slow(struct pool_branch *branch, int64_t now_ms);
bool pool_may_evict(const struct pool_branch *branch);

/* ---- Claims ---- */

/* Begins a claim of nothing. It must stay at its address until it is closed. */
void pool_open(struct pool_claim *claim, struct pool_branch *branch);
/* Gives back all that it holds, and its place in the queue. */
void pool_close(struct pool_claim *claim);
/* Says what the connection holds now. */
void pool_set(struct pool_claim *claim, const struct pool_usage *usage);
/* Notes that the client has sent or taken so many bytes. */
void pool_progress(struct pool_claim *claim, uint64_t bytes);
/* Notes that the network holds up a buffer of that size, and has carried no acknowledgement for so long. */
void pool_excuse(struct pool_claim *claim, uint64_t buffer_bytes, uint32_t silence_ms);
/* Says what it holds memory for, where another claim has had that work admitted. */
void pool_classify(struct pool_claim *claim, enum pool_class class);
static inline enum pool_class pool_class_of(uint64_t bytes)
{
	return bytes <= POOL_MODEST_BYTES ? POOL_MODEST : POOL_LARGE;
}

struct pool_request {
	uint64_t bytes;
	/* The part of the claim that is freed only if this request is admitted. It must count as POOL_ACTIVE, but as
	 * POOL_HELD while the claim waits. */
	uint64_t invested_bytes;
	int64_t now_ms;
	enum pool_class class;
	bool is_slice; /* of work that will ask for more */
};
/* Whether the work may begin. If so, its bytes count as POOL_ACTIVE until the next pool_set. */
bool pool_try(struct pool_claim *claim, struct pool_request request);
/* Queues the claim for the `resume` hook. One that waits already keeps its place. */
void pool_wait(struct pool_claim *claim, struct pool_request request);
static inline bool pool_is_waiting(const struct pool_claim *claim)
{
	return claim->wanted_bytes != 0;
}
/* Gives up its place in the queue, or what was reserved for it. */
void pool_cancel(struct pool_claim *claim);

#endif
