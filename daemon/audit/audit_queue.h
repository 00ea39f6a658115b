/* The audit log's memory: takes the feed and other events, decides which lines they make, and keeps those
 * until the writer takes them. It uses no clock, file or thread; its owner serialises the calls.
 *
 *     audit_queue_new; audit_queue_begin; audit_queue_feed for what is replayed; audit_queue_identify
 *     then any of audit_queue_feed and audit_queue_event, and for the writer:
 *     audit_queue_take, write the batch, audit_queue_written; now and then sync, audit_queue_synced
 *
 * The first eighth of the memory is for any write. Beyond it, audit_queue_is_backlogged asks for writes
 * that grow the tree to wait, and the rest is the reserve for everything else. When that is used up too,
 * lines are counted instead of kept, and a gap line reports them. */
#ifndef PANDO_AUDIT_QUEUE_H
#define PANDO_AUDIT_QUEUE_H

#include "daemon/audit/audit_batch.h"
#include "daemon/audit/audit_stats.h"
#include "daemon/base/audit_event.h"
#include "daemon/base/feed.h"

struct audit_queue_options {
	size_t max_bytes;  /* one entry may exceed it */
	int64_t period_ms; /* of aggregation */
	uint64_t hash_seed;
	struct audit_progress recovered; /* entries up to here have their lines already */
};

struct audit_time {
	int64_t now_ms; /* monotonic */
	int64_t wall_ms;
};

struct audit_queue;
struct audit_queue *audit_queue_new(const struct audit_queue_options *options);
void audit_queue_free(struct audit_queue *q);

/* The feed will begin after this zxid. What the log lacks up to there is a gap. */
void audit_queue_begin(struct audit_queue *q, int64_t zxid, struct audit_time time);

/* What a start has found in the data directory. */
struct audit_history {
	const uint8_t *ensemble_id;
	bool standalone;
	int64_t applied_zxid;
	int64_t last_zxid; /* in the Raft log */
};
/* Checks that this is the history which the audit log has followed. If not, the same zxids now mean other writes, so
 * none of them counts as recorded already. */
void audit_queue_identify(
	struct audit_queue *q, const struct audit_history *history, struct audit_time time);

/* Takes a batch of the feed, which has provenance unless it comes from a snapshot. */
void audit_queue_feed(
	struct audit_queue *q, const struct feed_batch *batch, struct audit_time time);
/* Takes an event that is not in the feed. It may be counted instead of getting a line (audit_aggregate.h). */
void audit_queue_event(
	struct audit_queue *q, const struct audit_event *event, struct audit_time time);
/* A line about the server itself, which is never dropped. fields: from audit_format.h, or empty. */
void audit_queue_server(struct audit_queue *q, const char *operation, struct rt_slice fields,
	struct audit_time time);

/* When the counts of events are due (monotonic); INT64_MAX if there are none. */
int64_t audit_queue_due_ms(const struct audit_queue *q);
/* Turns the counts into lines, due or not. */
void audit_queue_flush_counts(struct audit_queue *q, struct audit_time time);

/* Whether audit_queue_take has anything, if only progress. */
bool audit_queue_has_work(const struct audit_queue *q);
/* Hands over all lines. They count against the limit until audit_queue_written, which comes before the
 * next take and frees them. */
struct audit_batch audit_queue_take(struct audit_queue *q, struct audit_time time);
void audit_queue_written(struct audit_queue *q, struct audit_batch *batch);
/* Notes that all batches written so far are durable. */
void audit_queue_synced(struct audit_queue *q);

/* Every entry up to this one has its lines, or its gap, on the disk. */
int64_t audit_queue_synced_zxid(const struct audit_queue *q);
/* Whether writes that grow the tree have to wait. */
bool audit_queue_is_backlogged(const struct audit_queue *q);
/* Sets the figures that the queue knows. */
void audit_queue_stats(const struct audit_queue *q, struct audit_stats *inout);

#endif
