/* The queue between apply and the recorder. It turns batches of the change feed into encoded records, and accounts for
 * every zxid: what does not fit is dropped and becomes a gap, so apply never waits.
 *
 * Recording costs about half as much as applying. So a flood of changes is dropped too, even if the recorder could keep
 * up: for as long as it lasts, as one gap, and at next to no cost.
 *
 * It takes no lock; the driver serialises the calls. */
#ifndef PANDO_HISTORY_QUEUE_H
#define PANDO_HISTORY_QUEUE_H

#include "daemon/base/feed.h"
#include "daemon/state/view.h"

/* How far a history reaches. */
struct history_head {
	int64_t zxid;
	int64_t time_ms;        /* of that entry */
	int64_t latest_time_ms; /* of all entries up to it; later than time_ms after a clock step */
};

enum history_item_kind {
	HISTORY_ITEM_RECORDS, /* bytes: one disk_history_record after the other */
	HISTORY_ITEM_POLICY,  /* bytes: the access policy in force from zxid on, if has_policy */
	HISTORY_ITEM_GAP,     /* nothing is known after `before`, up to zxid */
	HISTORY_ITEM_RESTART, /* discard everything; with a reason, there is a gap up to zxid */
};

struct history_item {
	struct history_item *next;
	enum history_item_kind kind;
	int64_t zxid;
	int64_t time_ms;
	struct history_head before; /* what the items before it account for */
	uint8_t reason;             /* enum wire_gap_reason */
	bool has_policy;
	size_t len;
	size_t cap;
	uint8_t bytes[];
};

/* What a start found in the data directory. */
struct history_found {
	bool exists;
	struct history_head head;
	uint8_t reason; /* for a gap at the start; 0 if there was no file at all */
};

/* Whole entries, taken from the queue. */
struct history_load {
	struct history_item *items;
	struct history_head head; /* with them */
	int64_t applied_zxid; /* below head.zxid while a start replays what is recorded already */
	size_t bytes;
};

struct history_queue {
	struct history_load load; /* what has not been taken yet */
	struct history_item *last;
	size_t bytes; /* also of loads that were taken and not yet released */
	size_t max_bytes;
	bool dropping;
	int64_t added_ms;     /* when the last batch came */
	int64_t credit_bytes; /* a token bucket: see LIMIT_HISTORY_BYTES_PER_MS */
	int64_t sample_ms; /* while dropping: the start of a sample of the rate, and what has come since */
	int64_t sample_bytes;
	struct rt_buf policy; /* the current one's text */
	bool has_policy;
	bool policy_is_queued; /* since the last gap */
	struct rt_buf identities;
	uint64_t recorded_changes, dropped_changes;
};

void history_queue_init(struct history_queue *q, size_t max_bytes);
void history_queue_done(struct history_queue *q);

/* Once, with the state that the first batch will follow, and its time. */
void history_queue_begin(struct history_queue *q, const struct history_found *found,
	const struct state *view, int64_t time_ms);
/* Has everything before this state discarded, as belonging to another ensemble. */
void history_queue_restart(struct history_queue *q, const struct state *view, int64_t time_ms);

/* Whether the next batch would be recorded, and so needs provenance. now_ms is monotonic. */
bool history_queue_accepts(struct history_queue *q, int64_t now_ms);
/* Every batch in order, with the state after it. Entries that the history has already are skipped. */
void history_queue_add(struct history_queue *q, const struct feed_batch *fb,
	const struct state *view, int64_t now_ms);

/* Everything queued. It counts against the bound until history_queue_release. */
struct history_load history_queue_take(struct history_queue *q);
void history_queue_release(struct history_queue *q, size_t bytes);
/* Frees the items; needs no serialisation. */
void history_load_free(struct history_load *load);

#endif
