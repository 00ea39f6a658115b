/* The memory budget (key memoryBudgetBytes): its default, and how it is divided. Pure arithmetic.
 *
 * Queues, caches and client buffers each get a share, unless their own key asks for less. The tree and a working space
 * divide the rest, as node_budget.c explains. The working space holds old versions of nodes on their way to the state
 * file, the log that a restart replays, and the copies of a large write or reply. The clients' pool borrows what is
 * unused. A snapshot needs no share, since the old tree is freed before it is loaded. */
#ifndef PANDO_NODE_BUDGET_H
#define PANDO_NODE_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

#include "daemon/base/pool.h"
#include "daemon/core/state/view.h"

/* The budget for a process that may have this much resident memory (RAM, cgroup) and this much mapped memory (rlimits);
 * UINT64_MAX for no limit. */
uint64_t budget_default(uint64_t resident_bytes, uint64_t mapped_bytes);

struct budget {
	uint64_t total_bytes; /* 0: there is no budget */
	uint64_t tree_bytes;  /* the tree may grow to this; 0 without a budget */
	/* The working space beside a full tree; 0 without a budget. */
	uint64_t work_bytes;
	/* The part of tree_bytes that the caches and the pool use until the tree needs it. */
	uint64_t lent_bytes;
	/* These are named after their keys. */
	uint64_t pending_bytes, pending_log_bytes, pending_rows;
	uint64_t client_bytes, watch_history_bytes, sessions;
	uint64_t key_history_bytes; /* 0 without a port for keyspaces */
	uint64_t recorder_bytes;    /* of the history's queue and queries; 0 without a history */
	uint64_t audit_bytes;       /* audit.bufferBytes; 0 without an audit log */
	uint64_t http_bytes;        /* see run_conf_http_limits; 0 without an HTTP port */
	uint64_t cache_bytes;       /* of applied entries, kept for slow followers */
	/* Limits the entries that are in flight to one follower, or forwarded to the leader. */
	uint64_t window_bytes;
	uint64_t queue_bytes; /* of messages queued for one peer */
};

/* Divides wanted->total_bytes. Of `wanted`, the fields that have a key are upper bounds and the others are ignored. */
struct budget budget_divide(const struct budget *wanted);

/* The size of the watch history, the key history or the entry cache beside a tree of that size, given its share. */
uint64_t budget_cache_bytes(const struct budget *b, uint64_t share_bytes, uint64_t tree_bytes);
/* The working space beside such a tree; 0 without a budget. */
uint64_t budget_work_bytes(const struct budget *b, uint64_t tree_bytes);
/* What neither such a tree, nor the working space, nor the caches may use. */
uint64_t budget_unused_bytes(const struct budget *b, uint64_t tree_bytes);
/* About the most that one entry takes while it deletes so much. */
uint64_t budget_deletion_bytes(struct state_deletions deletions);
/* How many of a session's ephemeral nodes there is memory to record, beside such a tree. */
uint32_t budget_recorded_deletions(const struct budget *b, uint64_t tree_bytes);
/* For flow control only: the budget with that working space, and with the limits on the backlog that fit it. */
struct budget budget_beside(const struct budget *b, uint64_t tree_bytes);

/* How many TLS connections clients may have. Their state comes out of the pool. */
uint64_t budget_tls_connections(const struct budget *b);
/* The clients' pool beside such a tree and so many TLS connections. max_bytes is maxClientBytes as configured. */
struct pool_size budget_pool(
	const struct budget *b, uint64_t max_bytes, uint64_t tree_bytes, uint64_t tls_connections);

/* What the tree must leave to the pool, so that such watches fit. Those beyond the clients' share count for nothing,
 * or one leak would stop everybody's writes. */
uint64_t budget_withheld_bytes(
	const struct budget *b, uint64_t watch_bytes, uint64_t tls_connections);

/* The memory that a tree takes, with its sessions, ACLs and remembered results: an estimate that errs on the high
 * side, and is about the same on every member. */
uint64_t budget_tree_bytes(const struct state_counts *counts);
/* The same with the indexes that this member's readers have built. The working space, the caches and the pool yield
 * to this size. Writes are checked without the indexes, or a read could make the server full. */
uint64_t budget_occupied_bytes(const struct state_counts *counts);

/* Whether replaying this much log after a restart would take more memory than this server has for it. */
bool budget_backlog_too_large(const struct budget *b, uint64_t log_bytes, uint64_t changes);
/* Whether the backlog is so far above that limit that a follower must stop taking entries. */
bool budget_backlog_overruns(const struct budget *b, uint64_t log_bytes, uint64_t changes);
/* The changes that may wait for the state file; UINT64_MAX without a budget. */
uint64_t budget_backlog_changes(const struct budget *b);
/* Whether the flush batch that is being written may hold too many old versions, given the size of its rows and of those
 * that have changed since. The log does not show that, because a short setACL copies a node's whole value. */
bool budget_old_versions_overrun(
	const struct budget *b, uint64_t batch_bytes, uint64_t dirty_bytes);

/* The estimate of the tree cannot see a fragmented heap. So while the process is above a ceiling, the tree is capped at
 * the size that it had when the process last grew. Deleted nodes can be replaced as long as the new ones fit their
 * gaps. Starts as zeros. */
struct budget_cap {
	/* 0: there is no cap. */
	uint64_t tree_bytes;
	uint64_t resident_bytes;
};
/* Takes a new measurement. Returns whether cap->tree_bytes has changed. */
bool budget_cap_update(struct budget_cap *cap, uint64_t ceiling_bytes, uint64_t resident_bytes,
	uint64_t tree_bytes);

/* What may be admitted to a tree of a given size. */
struct budget_verdict {
	bool full;              /* no write may grow the tree */
	bool low;               /* the tree is nearly full */
	uint64_t request_bytes; /* a larger request may not grow it either */
	/* Limits one server's writes in flight, and so how far the tree can overshoot its limit. */
	uint64_t in_flight_bytes;
};
/* limit_bytes: 0 for none. Both flags clear a little below where they were set, going by `before`. */
struct budget_verdict budget_evaluate(
	uint64_t tree_bytes, uint64_t limit_bytes, const struct budget_verdict *before);

#endif
