/* Inside of daemon/history.
 *
 * H1  every change in (meta.oldest_zxid, meta.zxid] is in a gap, in a gap of a subtree, in a fold, or in the blocks
 * H2  blocks have the ids [meta.first_block, meta.next_block), and hold their records in order; in a thinned
 *     segment only the first have rows, and the others count as empty
 * H3  each of them is in a sealed segment, whose index is in the file, or in the open one, whose index is in memory
 * H4  the policies table has a row at or before every recorded zxid
 * H5  a transaction is committed only between two entries
 * H6  no fold of a block that has been pruned reaches beyond meta.oldest_zxid */
#ifndef PANDO_HISTORY_INT_H
#define PANDO_HISTORY_INT_H

#include "common/text/command_record.h"
#include "daemon/history/history.h"
#include "daemon/history/history_blobs.h"
#include "daemon/history/history_record.h"
#include "schema/errors_gen.h"

#define BLOCK_BYTES (32u << 10) /* of records; one large record makes a larger block */
/* The limit on the large values that a block refers to, since they are pruned together. */
#define BLOCK_VALUE_BYTES (256u << 10)
#define SEGMENT_BLOCKS 8192u
#define ROW_WORK_BYTES 4096 /* what it costs to fetch a row, in bytes of records */
#define SEEN_KEYS 1024u
#define OVERLAYS 4u

/* ---- history_file.c: rows with checksums, in SQLite ----
 *
 * The first failure sticks: every later call does nothing, and finds nothing. */

enum file_table {
	TABLE_META,
	TABLE_BLOCKS,
	TABLE_SEGMENTS,
	TABLE_POSTINGS,
	TABLE_POLICIES,
	TABLE_TOMBSTONES,
	/* These exist only after file_add_value_tables. */
	TABLE_VALUES,
	TABLE_EXTENTS,
	TABLE_TAILS,
	TABLES
};
enum file_seek { SEEK_EXACT, SEEK_HEAD_ONLY, SEEK_AT_OR_BEFORE, SEEK_AT_OR_AFTER, SEEKS };

/* Valid until the next call on its file. */
struct file_row {
	int64_t id;
	struct rt_reader head;
	struct rt_slice body; /* null after SEEK_HEAD_ONLY */
};

struct file_size {
	uint64_t bytes;      /* of the database, with what its write-ahead log adds to it */
	uint64_t free_bytes; /* of those */
	uint64_t wal_bytes;
};

struct history_file;

/* Never NULL; see file_failure. It is PANDO_ENOENT if there is no file, or an empty one, and create is false.
 * Only PANDO_ECORRUPT says that the file's content is at fault. */
struct history_file *file_open(const struct history_options *options, bool create);
void file_close(struct history_file *f); /* rolls back; NULL is fine */
void file_remove(const struct history_options *options);
/* Moves a closed file into a new directory aside-N beside it. False if that fails. */
bool file_quarantine(const char *path);
/* Replaces the file, which has no transaction, with a copy of nothing but its rows. Returns the file to go on with. */
struct history_file *file_rebuild(struct history_file *f);
const struct rt_err *file_failure(const struct history_file *f); /* code 0 for none */
void file_corrupt(struct history_file *f, enum file_table table, int64_t id);

/* False if there is no such row. */
bool file_get(struct history_file *f, enum file_table table, enum file_seek seek, int64_t id,
	struct file_row *ret);
/* These begin a transaction if there is none. */
void file_put(struct history_file *f, enum file_table table, int64_t id, struct rt_slice head,
	struct rt_slice body);
void file_delete_range(struct history_file *f, enum file_table table, int64_t first, int64_t end);
static inline void file_delete_before(struct history_file *f, enum file_table table, int64_t id)
{
	file_delete_range(f, table, INT64_MIN, id);
}
/* Raises the file's format, so that older releases leave it alone. */
void file_require_format(struct history_file *f, uint32_t format);
/* Moves this many bytes of free pages out of the file. */
void file_vacuum(struct history_file *f, uint64_t bytes);

/* Syncs the values file, but not the commit. Checkpoints, which does, once the write-ahead log has wal_bytes; with 0,
 * truncates it too. */
void file_commit(struct history_file *f, uint64_t wal_bytes);
/* Makes all commits so far durable. */
void file_sync_commits(struct history_file *f);
struct file_size file_size(struct history_file *f);

/* Adds the tables of large values if they are missing, which raises the format. */
void file_add_value_tables(struct history_file *f);
bool file_has_value_tables(const struct history_file *f);
/* The values file, which the first write creates. These calls leave a file_row valid. */
uint64_t file_values_size(struct history_file *f);
void file_values_read(struct history_file *f, uint64_t offset, uint8_t *out, size_t bytes);
void file_values_write(struct history_file *f, uint64_t offset, const uint8_t *p, size_t bytes);
void file_values_truncate(struct history_file *f, uint64_t bytes);
void file_corrupt_value(struct history_file *f, int64_t id);

/* ---- the history ---- */

struct segment {
	int64_t first_block;
	int64_t used_end_block; /* H2 */
	int64_t end_block;
	int64_t fold_zxid; /* how far its folds reach; 0 if it has none */
	uint32_t bucket_bits;
	bool is_thinned;
	uint64_t bytes; /* of its blocks and postings */
};

/* A key occurs in a block, which is counted from the segment's first. */
struct posting {
	uint32_t key;
	uint32_t block;
};

/* The postings of one segment, while it is written. */
struct postings {
	struct posting *v;
	size_t count, cap;
	uint32_t block;           /* the current one */
	uint32_t seen[SEEN_KEYS]; /* keys that it has a posting for */
};

/* Records that are not yet in a block. */
struct block_writer {
	struct rt_buf records;
	/* Holds the newest record's position and time, even after the block has been written. */
	struct disk_history_block head;
	struct disk_history_block_folds folds;
	bool has_short_records;
	/* The sums of record_value_bytes, and of the space that the records' new values took. */
	uint64_t value_bytes, added_bytes;
};

struct index {
	struct segment *sealed; /* oldest first */
	size_t sealed_count;
	int64_t open_block; /* the first of the open segment */
	struct postings postings;
	uint64_t open_bytes;
	int64_t open_fold_zxid;
	bool is_loaded;
};

struct overlay;

struct history {
	struct history_options options;
	struct history_file *file; /* NULL while nothing can be kept */
	struct disk_history_meta meta;
	struct wire_history_gap gaps[LIMIT_HISTORY_GAPS];
	uint32_t gap_count;
	struct subtree_gaps subtree_gaps;
	/* The parts of subtree_gaps in which ACLs that protect the past were lost. */
	struct subtree_gaps acl_gaps;
	int64_t acl_block; /* the first whose ACL changes are not among the tombstones yet; 0 for none */
	int64_t unchecked_names_zxid;
	struct disk_history_step steps[LIMIT_HISTORY_STEPS];
	size_t step_count;
	bool has_new_lists;   /* the gaps of subtrees or the steps need writing */
	struct rt_buf policy; /* the newest */
	bool has_policy;
	int64_t applied_zxid;
	struct rt_buf purges; /* as state_purges */
	int64_t purged_zxid;  /* the purges up to this zxid are done in this file */
	int64_t committed_zxid;
	uint64_t uncommitted_bytes;
	bool is_dirty;
	bool has_begun; /* meta says where the history stands: from the file, or from a RESTART */

	uint64_t allowed_bytes; /* max_bytes, or less on a full disk */
	uint64_t room_bytes;    /* the disk space available; 0 if not known yet */
	uint64_t bytes;
	uint8_t pause_reason; /* why there is no file */
	int64_t wall_ms;      /* of the last history_maintain */
	int64_t created_ms;   /* wall time at which this process made the file; 0 if it found it */
	int64_t retry_ms;     /* wall time at which to try for a file again */

	struct block_writer open;
	struct rt_buf packed;
	struct rt_buf unpacked; /* the block that was read last */
	int64_t unpacked_block;
	void *compressor, *decompressor;
	struct index index;
	/* Loaded with the index. */
	struct blobs blobs;
	struct rt_buf value_scratch, old_value, new_value;

	struct rt_list ready, waiting;          /* of queries */
	int64_t wait_until_ms;                  /* the earliest of those waiting */
	int64_t work_bytes;                     /* that the current request may still read */
	struct overlay *overlays[OVERLAYS + 1]; /* the last serves only one request */
	uint64_t queries;
	struct rt_err notice;
};

static inline bool history_is_usable(const struct history *h)
{
	return h->file != NULL && file_failure(h->file)->code == 0;
}

static inline int position_compare(struct wire_history_position a, struct wire_history_position b)
{
	if (a.zxid != b.zxid)
		return a.zxid < b.zxid ? -1 : 1;
	return (a.index > b.index) - (a.index < b.index);
}

static inline struct wire_history_position position_after(int64_t zxid)
{
	return (struct wire_history_position){ zxid + 1, 0 };
}

static inline bool change_is_of_node(const struct wire_history_change *c)
{
	return c->kind <= WIRE_HISTORY_KIND_ACL;
}

/* Whether the change creates or deletes a child of its parent. */
static inline bool change_is_structural(const struct wire_history_change *c)
{
	return c->kind == WIRE_HISTORY_KIND_CREATED || c->kind == WIRE_HISTORY_KIND_DELETED;
}

/* Whether a query of that scope, which is of nodes, includes the path. */
static inline bool scope_has(uint8_t scope, struct rt_slice top, struct rt_slice path)
{
	if (scope == WIRE_HISTORY_SCOPE_SUBTREE)
		return path_is_within(path, top);
	return rt_slice_eq(path, top) ||
	       (scope == WIRE_HISTORY_SCOPE_CHILDREN && rt_slice_eq(path_parent(path), top));
}

/* ---- history.c ---- */

/* If the file has failed, discards it and records a gap. False in that case. */
bool history_check(struct history *h);
/* Discards the file, and keeps none until history_maintain sees fit. */
void history_pause(struct history *h, uint8_t reason);
/* Makes a file if there is none. */
void history_resume(struct history *h);
/* Forgets everything up to that entry. */
void history_raise_oldest(struct history *h, int64_t zxid, int64_t time_ms);

/* ---- history_prune.c ---- */

/* The size at which the write-ahead log is checkpointed. */
uint64_t prune_wal_bytes(const struct history *h);
/* Beyond a bound, thins a segment or drops some of the oldest blocks; true if it did. */
bool prune_step(struct history *h);

/* Commits, and takes up to this many bytes of free pages out of the values file. */
void prune_free_pages(struct history *h, uint64_t bytes);
/* Neither file can use the other's free pages, so this returns those while the two exceed the bound. May commit. */
void prune_rebalance(struct history *h);
/* Shrinks the file, if need be, until the disk has space for a copy of it. */
void prune_for_copy(struct history *h);

/* ---- history_purge.c ---- */

/* If a purge that is not done yet covers the change, removes its values and marks it. True if it was not yet marked. */
bool purge_change(const struct history *h, struct wire_history_change *c);
/* Whether the path is in the subtree of such a purge. */
bool purge_is_pending(const struct history *h, struct rt_slice path);
/* Adds the gaps of the purges that are not done yet. */
void purge_add_gaps(struct history *h);
/* Carries out the pending purges. Call it only between loads. */
void purge_run(struct history *h);

/* ---- history_values.c ---- */

/* Replaces the record's large values with references. The record has to go into a block. */
void values_store(struct history *h, struct record *record);
/* These drop the references of a record, or of a block that is about to be deleted. They return about how much space
 * that has freed. */
uint64_t values_release(struct history *h, struct record *record);
uint64_t values_release_block(struct history *h, int64_t block);
/* If the record refers to its old or new value, these set *ret to it, valid until the same function is called again.
 * False if the file has failed. */
bool values_load_old(struct history *h, const struct record *record, struct rt_slice *ret);
bool values_load_new(struct history *h, const struct record *record, struct rt_slice *ret);
/* Makes the buffers for values empty, and frees their memory. */
void values_trim(struct history *h);

/* ---- history_thin.c ---- */

/* Thins the oldest sealed segment that is not thinned yet; false if the older half of the file has none. */
bool thin_step(struct history *h);

/* ---- history_time.c ---- */

/* Records a step of the clock, once. A full list forgets an older step, or the history before it. */
void steps_add(struct history *h, struct disk_history_step step);
/* Drops the steps that are older than the history. */
void steps_prune(struct history *h);
/* Finds a zxid at which the tree was as it was at that time. Returns a ZK_ code. */
int32_t time_resolve(struct history *h, int64_t time_ms, int64_t *ret_zxid);

/* ---- history_block.c ---- */

void blocks_init(struct history *h);
void blocks_done(struct history *h);
/* Encodes the record, in the form that it names. */
void block_append(struct block_writer *w, const struct record *record);
/* Likewise, given the bytes that it was decoded from. */
void block_append_encoded(
	struct block_writer *w, const struct record *record, struct rt_slice bytes);
static inline bool block_is_full(const struct block_writer *w)
{
	return w->records.len >= BLOCK_BYTES || w->value_bytes >= BLOCK_VALUE_BYTES;
}
/* Forgets the records. */
void block_clear(struct block_writer *w);
/* Writes the records, of which there must be at least one, as that block. Returns its stored_bytes. */
size_t block_put(struct history *h, struct block_writer *w, int64_t id);
/* Writes h->open, if it has records, as the next block. */
void block_write(struct history *h);
/* These fail the file if the block is missing or corrupt. Records are valid until the next block is read. */
bool block_head(struct history *h, int64_t id, struct disk_history_block *ret);
/* Zero if the block has no folds. */
bool block_folds(struct history *h, int64_t id, struct disk_history_block_folds *ret);
/* The sum of record_value_bytes. */
uint64_t block_value_bytes(struct history *h, int64_t id);
bool block_read(struct history *h, int64_t id, struct rt_reader *ret);
bool block_record_at(struct history *h, int64_t id, uint32_t offset, struct record *ret);
/* The first block in [first, end) whose head passes a test that all later ones pass too; end for none. */
typedef bool block_test_fn(const struct disk_history_block *head, const void *arg);
int64_t block_search(
	struct history *h, int64_t first, int64_t end, block_test_fn *test, const void *arg);

/* ---- history_index.c ---- */

enum key_kind {
	KEY_NODE,         /* a change of the path */
	KEY_CHILD,        /* of one of its children */
	KEY_CHILD_SET,    /* a child was created or deleted */
	KEY_CHILD_SET_UP, /* a grandchild was created or deleted */
	KEY_BELOW,        /* a change anywhere below it */
	KEY_SESSION,      /* an event of the session */
	KEY_ACTOR,        /* a change by the session, or of its ephemeral node */
	KEY_FOLD,         /* a fold; the same key for all paths */
	KEY_CHILD_FOLD,   /* a fold of the changes of its new children */
	KEY_COMMAND,      /* a change by the command with this command_key */
};

/* The blocks that have any of these keys; with none, all blocks. */
struct keys {
	uint32_t v[4];
	uint32_t count;
	bool needs_fold; /* a block must also have a fold */
};

/* These add one key; there has to be space. */
void keys_add_path(
	const struct history *h, struct keys *keys, enum key_kind kind, struct rt_slice path);
void keys_add_session(const struct history *h, struct keys *keys, enum key_kind kind, int64_t id);
/* The keys of a path and everything below it. */
struct keys keys_of_subtree(const struct history *h, struct rt_slice path);

/* The key of all folds. */
struct keys keys_of_folds(const struct history *h);
/* Returns a position before which no fold reaches beyond the zxid. It is after the zxid if no fold does. */
struct wire_history_position folds_start(struct history *h, int64_t zxid);

/* Adds the keys of a record in the current block. */
void postings_add(const struct history *h, struct postings *p, const struct record *record);
void postings_end_block(struct postings *p);
void postings_done(struct postings *p);
/* These write a sealed segment's postings, in place of any that it had, and its own row. The first also sets its size,
 * given that of its blocks' bodies. */
void index_write_postings(
	struct history *h, struct segment *s, const struct postings *p, uint64_t block_bytes);
void index_write_segment(struct history *h, const struct segment *s);
/* The last block with a row, at or before this one (H2). */
int64_t index_used_block(const struct history *h, int64_t block);
/* The first block with a row after this one; meta.next_block if there is none. */
int64_t index_next_block(const struct history *h, int64_t block);

/* Frees the index in memory. */
void index_reset(struct history *h);
/* Reads the list of segments and rebuilds the open one's index, unless that has been done. */
void index_load(struct history *h);
/* Indexes a record of the newest block. */
void index_add(struct history *h, const struct record *record);
/* Notes that the newest block is complete, and has that size. */
void index_end_block(struct history *h, uint64_t bytes);
/* The first block of the segment that has this one. */
int64_t index_segment_of(const struct history *h, int64_t block);
/* Drops the segments that have no block left. */
void index_prune(struct history *h);

/* Some consecutive blocks, and which of them may have one of the keys. */
struct candidates {
	int64_t first_block, used_end_block, end_block;
	uint64_t bits[SEGMENT_BLOCKS / 64];
};
static inline bool candidates_have(const struct candidates *c, int64_t block)
{
	uint64_t bit = (uint64_t)(block - c->first_block);
	return block < c->used_end_block && (c->bits[bit / 64] >> bit % 64 & 1) != 0;
}
/* Finds the candidates in the segment that has the block, or in a part of it that has the block. */
void index_find(struct history *h, int64_t block, const struct keys *keys, struct candidates *ret);

/* ---- history_tombstones.c ---- */

#define TOMBSTONE_MISSES 256u

/* The lookups for one page. */
struct tombstone_search {
	struct history *history;
	struct history_query *query; /* gets the last ACLs */
	uint32_t item;               /* the next of its page */
	bool has_any;
	/* The last transaction that was looked up, and its first block. */
	int64_t multi_zxid, multi_block;
	size_t work_bytes;
	struct tombstone_miss {
		uint64_t key;
		int64_t segment; /* from which on it has no tombstone; 0 if unused */
	} misses[TOMBSTONE_MISSES];
};

/* Keeps the ACL that the change ends, if it is needed. The change is in that segment. */
void tombstones_add(struct history *h, int64_t segment, const struct wire_history_change *change);
/* Drops the tombstones of the segments that have no block left. */
void tombstones_prune(struct history *h);
void tombstones_begin(struct history *h, struct history_query *q, struct tombstone_search *ret);
/* To be called for each item of the page: adds the last ACLs of the nodes that were deleted at or above the record's
 * path, by the record or later, and for a change, the other ACLs of its time.
 * NULL for an item that has not changed since. */
void tombstones_attach(struct tombstone_search *s, const struct record *r);
/* Answers a recheck (history_query.h). */
void tombstones_recheck(struct history *h, struct history_query *q);
/* Whether the lookups have taken all the work or space that a page has. */
bool tombstones_fill_page(const struct tombstone_search *s);

/* ---- history_access.c: what the history does not know about who could read ---- */

#define PAGE_INCARNATIONS 32u

/* The nodes of one page that have changes before a gap. */
struct incarnations {
	struct incarnation {
		uint64_t key; /* of its path and czxid */
		int64_t gap_zxid;
		uint32_t survivor_len; /* 0 until it is known */
	} v[PAGE_INCARNATIONS];
	size_t count;
};

/* These read and write the rows about access in the table meta, when its other rows are read and written. */
void history_access_read(struct history *h);
void history_access_write(struct history *h);
/* Adds to the tombstones what release 0.2.0 has recorded without them. The index has to be loaded. */
void history_access_migrate(struct history *h);
/* Where the first gap begins that ends after `zxid` and may hide ACLs at or above the path, as the last zxid before
 * that gap. INT64_MAX if there is none. */
int64_t acl_gap_after(const struct history *h, struct rt_slice path, int64_t zxid);
/* For each change, before it is added to a page. False if the page has no space for it. */
bool incarnations_add(
	const struct history *h, struct incarnations *nodes, const struct wire_history_change *c);
/* Sets q->survivor_lens for the page's encoded changes. Reads blocks, so no scan may be running. */
void incarnations_trace(struct history *h, struct incarnations *nodes, struct rt_slice changes,
	struct history_query *q);

/* ---- history_scan.c ---- */

struct scan {
	struct keys keys;
	struct wire_history_position from, to; /* one of them moves as the scan goes */
	bool backwards;
	/* Sees at least the records with one of the keys. False stops the scan before the record. */
	bool (*visit)(void *arg, const struct record *r);
	void *arg;
};

/* True if the range is done. False if visit stopped it, h->work_bytes ran out, or the file failed. */
bool scan_run(struct history *h, struct scan *scan);

/* ---- history_locks.c ---- */

/* Like scan_run, backwards, but visits only folds, and the subtree's changes that SKIP_LOCKS leaves. */
bool scan_without_locks(struct history *h, struct scan *scan, struct rt_slice top);

/* ---- history_changes.c, history_nodes.c: each sets q->answer, and returns a ZK_ code ---- */

/* The newest zxid that a query may be told of. */
int64_t query_newest_zxid(const struct history *h, const struct history_query *q);
/* Sets q->policy to that of the zxid, and returns the zxid from which it was in force. */
int64_t query_set_policy(struct history *h, struct history_query *q, int64_t zxid);

/* wall_ms is reported to the client. */
int32_t answer_status(struct history *h, struct history_query *q, int64_t wall_ms);
/* ZK_LATER if the query has to wait for changes. */
int32_t answer_changes(struct history *h, struct history_query *q, int64_t now_ms);
int32_t answer_nodes(struct history *h, struct history_query *q, int64_t now_ms);

/* ---- history_overlay.c ---- */

/* What a node that has changed since the overlay's zxid was like then. */
struct overlay_node {
	int64_t block; /* of its first change since, whose `before` it was; 0 if only its children changed */
	uint32_t offset;
	bool has_counters;
	uint8_t marks; /* what folds make unknown of it */
	/* Taken from the first later creation or deletion of a child. */
	struct disk_history_record counters;
	struct rt_slice path;
	uint8_t path_bytes[];
};

/* The nodes of a range of paths that have changed since a zxid. Finding them can take many requests, and serves many
 * pages. An overlay is a cache, and the same for every caller. */
struct overlay_view {
	struct overlay_node *const *nodes; /* in path order; also the cursor's ancestors */
	size_t count;
	struct rt_slice end; /* the last path of the range; empty if it has no end */
	bool may_lack_top;   /* the request's node may have come and gone in a fold */
};

/* Brings an overlay that begins at or before the request's cursor up to date with newest_zxid. ZK_OK; ZK_LATER if that
 * takes more requests; ZK_THROTTLED_OP if too many others do already. The view is valid until the next call. */
int32_t overlay_open(struct history *h, const struct wire_history_nodes_request *request,
	int64_t newest_zxid, int64_t now_ms, struct overlay_view *ret);
void overlays_drop(struct history *h);

#endif
