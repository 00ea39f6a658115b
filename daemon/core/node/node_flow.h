/* Flow control between the node, its log and its state file: when to flush, when to throttle writes,
 * when a disk counts as full. Pure arithmetic; daemon/disk/data feeds it and obeys it. */
#ifndef PANDO_NODE_FLOW_H
#define PANDO_NODE_FLOW_H

#include "daemon/core/node/node.h"
#include "daemon/core/node/node_brake.h"
#include "daemon/core/server/srv.h"

#define BEHIND_FULL 1000u /* of flow_verdict.behind */
#define BEHIND_LATE 450u  /* other work of the store thread waits for this flush */

/* From the keys maxPendingBytes, maxPendingRows, maxPendingLogBytes, logSegmentBytes,
 * diskReserveBytes and stateIntervalMs. */
struct flow_limits {
	uint64_t pending_bytes;
	uint64_t pending_rows;
	uint64_t pending_log_bytes;
	uint64_t segment_bytes;
	uint64_t reserve_bytes; /* 0: follows from segment_bytes */
	int64_t interval_ms;
	bool may_defer; /* a wasteful flush beyond that interval, because the key is not set */
	struct budget budget; /* that has capped the first three */
};

/* What was applied and has not been handed to the state file yet. */
struct flow_dirty {
	bool any; /* in the fold, which the next four describe */
	uint64_t rows, bytes, changes, new_nodes;
	uint64_t recovered_rows, recovered_changes; /* that the start has read back */
	uint64_t stored_nodes, stored_bytes;        /* of the state file */
};

struct flow {
	struct flow_limits limits;
	bool writing;              /* a cut is with the store thread, or held */
	bool is_awaited;           /* that cut: flow_hurry */
	uint64_t room_bytes;       /* of log since the room on the disk was last looked at */
	uint64_t log_bytes;        /* of log since the start */
	uint64_t let_go_bytes;     /* of these the state file has for certain */
	uint64_t cut_bytes;        /* of log since the last cut */
	uint64_t written_changes;  /* of the cut that is being written */
	uint64_t checkpoint_bytes; /* of log since the last checkpoint that was asked for */
	bool holds;                /* the last verdict */
	bool slowed; /* writes are, for the state file; it is told and counted once, until half of it is done */
	bool hurry; /* they were since the store thread last had nothing to write: it does not rest */
	struct run_brake changes_brake, log_brake;
	int64_t writing_since_ms;
	int64_t last_write_ms;   /* that the cut before took */
	int64_t cut_due_ms;      /* when what has been folded must go; INT64_MAX for nothing */
	int64_t dirty_since_ms;  /* when the fold got its first change */
	uint64_t looked_changes; /* that it had when cut_due_ms was set */
	int64_t slice_period_us; /* of the last cut, until it is written; 0: it is not spread out */
};

void flow_init(struct flow *c, const struct flow_limits *limits);

/* ---- when to flush ---- */

/* Changes that may wait for the state file. As many as it has nodes, if that is more than what the key
 * maxPendingRows says: these take a start longer than the changes do, and in a large file a row costs nearly as much
 * as a page of it, unless many go together. But no more than the memory budget has room for. */
uint64_t flow_changes_max(const struct flow_limits *limits, uint64_t stored_nodes);
/* Rows that are worth a transaction of the state file of their own. */
size_t flow_cut_rows(const struct flow_limits *limits, uint64_t stored_nodes);

/* So many bytes were given to the log. */
void flow_logged(struct flow *c, uint64_t bytes);
/* Another member waits for the state file to have more: the next flush is due now. */
void flow_wanted(struct flow *c);
/* Somebody waits for the store thread: the flush that is under way is no longer spread out. */
void flow_end_spreading(struct flow *c);
/* Somebody waits for that flush itself: it goes on without pauses. */
void flow_hurry(struct flow *c);
/* Every turn: starts, extends or ends the flush interval. */
void flow_look(struct flow *c, const struct flow_dirty *d, int64_t now_ms);
/* Whether the fold is to be cut now; with `now`, whenever it has anything. If so it counts as cut,
 * and *ret_checkpoint says whether the log waits for a checkpoint after it. */
bool flow_cut(
	struct flow *c, const struct flow_dirty *d, bool now, int64_t now_ms, bool *ret_checkpoint);
/* A cut with so many changes is on its way; one at a time. */
void flow_write_begins(struct flow *c, uint64_t changes, int64_t now_ms);
/* It is written. checkpointed: durably too, and with it the first log_bytes of log. */
void flow_write_ends(struct flow *c, bool checkpointed, uint64_t log_bytes, int64_t now_ms);

/* ---- when to throttle ---- */

struct flow_verdict {
	bool hold;                   /* shards propose only a few writes of quiet clients */
	bool stop;                   /* and not even those */
	bool for_entries;            /* because of unapplied entries, not the state file */
	bool backlogged;             /* the state file is too far behind for the memory budget */
	bool flush_stalled;          /* `stop`, because of this server's own state file */
	bool nears_limits;           /* at which writes wait for the state file */
	bool is_urgent;              /* they do, or are about to */
	bool news;                   /* and that is worth a line in the log, and a count */
	uint32_t behind;             /* how far the state file is, up to BEHIND_FULL */
	uint64_t changes, log_bytes; /* that it does not have */
	int64_t slice_period_us;     /* the least time for a slice of the flush that is under way */
};
/* Every turn. */
struct flow_verdict flow_judge(
	struct flow *c, const struct flow_dirty *d, const struct node_status *st, int64_t now_ms);
/* What the unapplied entries of a server with this status are waiting for; static text. */
const char *flow_entries_wait_for(const struct node_status *st);
/* When to look again even if nothing happens; INT64_MAX for never. */
int64_t flow_wake_at_ms(const struct flow *c, int64_t now_ms);

/* Slices of the state file that go together up to a sync. */
#define HURRIED_SLICES 32u
struct flow_rest {
	uint32_t slices;
	bool due;        /* false: too little work was done to think of it */
	int64_t rest_us; /* may be 0 all the same */
};
/* For the store thread between two slices, after worked_us of work. */
struct flow_rest flow_rest(int64_t worked_us, uint32_t behind);

/* ---- free space ---- */

/* What must stay free: the reserve, and what was accepted already (dirty_bytes) and still has to get into the WAL,
 * and from there into the file. */
uint64_t flow_least_free(
	const struct flow_limits *limits, uint64_t dirty_bytes, uint64_t wal_bytes);
/* Whether the tree may not grow. was_short: it could not until now, and needs a margin so that this does not flap. */
bool flow_room_short(uint64_t free_bytes, uint64_t free_pages, uint64_t least, bool was_short);
/* Whether so much was logged that free space has to be looked at out of turn; true once for it. */
bool flow_room_due(struct flow *c);

/* ---- clients ---- */

/* Whom a server that stands so serves. read_only_mode: the key readonlymode.enabled. */
enum srv_serving flow_serving(const struct node_status *st, bool read_only_mode);

#endif
