/* The queue between apply and the recorder, the thread that writes the history to disk. It turns batches of the
 * change feed into encoded records, and accounts for every zxid. history_queue.c explains what it does under overload.
 *
 * It takes no lock; the driver serialises the calls. Those that say so must come from whoever runs the core, which
 * alone may count references to blocks. */
#ifndef PANDO_HISTORY_QUEUE_H
#define PANDO_HISTORY_QUEUE_H

#include "daemon/base/digest_names.h"
#include "daemon/base/feed.h"
#include "daemon/core/state/view.h"
#include "daemon/history/history_fold.h"
#include "daemon/history/history_subtrees.h"

/* How far a history reaches. */
struct history_head {
	int64_t zxid;
	int64_t time_ms;        /* of that entry */
	int64_t latest_time_ms; /* of all entries up to it; later than time_ms after a clock step */
};

enum history_item_kind {
	HISTORY_ITEM_RECORDS, /* bytes: one record after the other */
	HISTORY_ITEM_LARGE,   /* bytes: one record, whose old and new data are in `values` */
	HISTORY_ITEM_POLICY,  /* bytes: the access policy in force from zxid on, if has_policy */
	HISTORY_ITEM_STEP,    /* the time of zxid does not continue that of `before` */
	HISTORY_ITEM_GAP,     /* nothing is known after `before`, up to zxid */
	HISTORY_ITEM_RESTART, /* discard everything; with a reason, there is a gap up to zxid */
};

struct history_value {
	struct rt_slice data;
	struct rt_blob *block; /* has the data; a reference, or NULL */
};

struct history_item {
	struct history_item *next;
	enum history_item_kind kind;
	int64_t zxid;
	int64_t time_ms;
	struct history_head before; /* what the items before it account for */
	uint8_t reason;             /* enum wire_gap_reason */
	bool has_policy;
	/* The level allows its values to be stored outside its record. */
	bool stores_apart;
	bool is_borrowed; /* it and its values count as borrowed_bytes, and not as bytes or held_bytes */
	struct history_value values[2];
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
	struct subtree_gaps gaps;     /* of the changes that were dropped among them */
	struct subtree_gaps acl_gaps; /* of those that ended an ACL which protects the past */
	struct history_head head;     /* how far the history reaches with this load */
	uint8_t *purges;              /* a copy of state_purges; NULL if they have not changed */
	size_t purge_bytes;
	int64_t applied_zxid; /* below head.zxid while a start replays what is recorded already */
	size_t bytes;
	uint64_t held_bytes; /* of the values */
	uint64_t borrowed_bytes;
	uint64_t command_bytes; /* of the changes of recorded commands, with their values */
};

struct history_queue_options {
	size_t max_bytes;
	const char *exclude; /* as history.exclude; may be NULL */
	uint64_t hash_seed;
	digest_is_nameless_fn *is_nameless; /* may be NULL */
	/* the history's bound: holding more than the file can take would gain nothing */
	uint64_t file_bytes;
};

struct history_queue {
	struct history_queue_options options;
	struct subtree_gaps excluded;
	struct history_load load; /* what has not been taken yet */
	struct history_item *last;
	struct history_item *recorded; /* large items whose blocks are still held */
	size_t bytes;                  /* also of loads that were taken and not yet released */
	uint64_t held_bytes;           /* likewise */
	uint64_t command_bytes;        /* likewise */
	uint64_t borrowed_bytes;       /* likewise: of deletions beyond the queue's own memory */
	uint64_t freed_bytes; /* in the tree by those deletions, less what it has grown since */
	/* The driver may set it before a batch: memory that is really free, for deletions that can be undone. */
	uint64_t headroom_bytes;
	uint64_t max_held_bytes;
	bool is_backlogged;   /* before the current entry; if not, see LIMIT_HISTORY_ENTRY_BYTES */
	int64_t added_ms;     /* when the last batch came */
	int64_t credit_bytes; /* a token bucket: see LIMIT_HISTORY_BYTES_PER_MS */
	struct fold_table folds; /* has slots while the load has a flood in it */
	struct rt_buf policy;    /* the current one's text */
	bool has_policy;
	bool policy_is_queued; /* since the last gap */
	/* The last entry's identities, in the entry's own form and in the form in which they are recorded. */
	struct rt_buf proved, identities;
	int32_t identity_count;
	bool is_of_command; /* the last entry belongs to a recorded command */
	bool may_shorten;   /* the level allows the short form */
	bool may_store_apart;
	/* Who has ended the latest sessions that now wait for their expiry, which itself has no author. */
	struct terminator {
		int64_t session_id;
		struct rt_buf address, identities;
		int32_t identity_count;
	} terminators[64];
	size_t next_terminator;
	struct digest_names digest_names;
	int64_t purge_zxid; /* the newest that has been queued */
	uint64_t recorded_changes, folded_changes, dropped_changes;
};

void history_queue_init(struct history_queue *q, const struct history_queue_options *options);
/* On the core, or after it has ended. */
void history_queue_done(struct history_queue *q);

/* Call it once, with the state that the first batch will follow, and its time. */
void history_queue_begin(struct history_queue *q, const struct history_found *found,
	const struct state *view, int64_t time_ms);
/* Has everything before this state discarded, as belonging to another ensemble. */
void history_queue_restart(struct history_queue *q, const struct state *view, int64_t time_ms);

/* On the core: every batch in order, with provenance and the state after it. Entries that the history has already are
 * skipped. now_ms is monotonic. spare_bytes: the memory that the tree may have but does not use, which values may take
 * beyond the queue's own. */
void history_queue_add(struct history_queue *q, const struct feed_batch *fb,
	const struct state *view, int64_t now_ms, uint64_t spare_bytes);
/* On the core: drops the references of the loads that have been released. */
void history_queue_collect(struct history_queue *q);

/* Whether the recorder should take the load soon, and whether it should rather wait, since a flood folds better the
 * longer it stays in the queue. */
bool history_queue_is_filling(const struct history_queue *q);
bool history_queue_is_folding(const struct history_queue *q);
/* Whether recorded commands have used up their part of the queue. */
bool history_queue_delays_commands(const struct history_queue *q);

/* Everything queued. It counts against the bounds until history_queue_release, which frees what is left of it. */
struct history_load history_queue_take(struct history_queue *q);
void history_queue_release(struct history_queue *q, struct history_load *load);
/* Frees most of a recorded load, to shorten its release; needs no serialisation. */
void history_load_trim(struct history_load *load);

#endif
