/* The log: a directory of preallocated segments that hold batches of records; schema/disk.def
 * gives every byte.
 *
 * One thread uses a log (the log thread):
 *
 *     store_log_open(fs, path, &options, &log, &tail, &err)  all is read back through visit
 *     store_log_append(log, records, n)                      into the batch buffer, no sync
 *     store_log_hard_state(log, &hs)                         likewise; term and vote
 *     store_log_reset(log, index, term)                      goes on behind another server's state
 *     store_log_flush(log)                                   synced: now it may be acknowledged
 *     store_log_mark(log)                                    after some 10 ms without new records
 *     store_log_read(log, first, last, bytes, visit, arg)    entries, for another server
 *     store_log_recycle(log, upto, retain, pin, &more)       after a checkpoint of the state file
 *     store_log_stop(log); store_log_close(log)              the orderly end
 *
 * Another thread may call store_log_prepare_spare at any time; it shares nothing with the log
 * but the directory. Nobody else may use the directory: the caller holds a lock on the data
 * folder.
 *
 * A failed write or sync is final: the log keeps the error, every later call returns it and
 * writes nothing (after a failed sync nobody knows what the disk has). The process should end; a
 * new open reads what is there. One failure is not: PANDO_ENOSPC with store_log_failed false, see
 * store_log_append and store_log_flush.
 *
 * A power loss may garble a whole block that is being written. In format 2 every batch therefore
 * starts a new block, and no write touches a block that holds synced records.
 *
 * The folder's size: after a store_log_recycle that told of no more to do, the segments are less
 * than two beyond retain_bytes, or beyond what is not yet checkpointed or is pinned when that is
 * more; beside them are at most STORE_LOG_SPARES_MAX + 1 spares of a segment's size, the one in
 * the making included. The state file comes on top.
 *
 * Indexes: entries come with last index + 1 and no older a term, or with an index that the log has
 * already: that takes back everything from that index on (raft's truncation). The term may then be
 * an older one, when a leader was elected that had not heard of the newer; or the same, when entries
 * came back that had been taken back in memory only. Nothing is erased for it. */
#ifndef PANDO_STORE_LOG_H
#define PANDO_STORE_LOG_H

#include "daemon/disk/store/store_file.h"
#include "daemon/disk/store/store_ids.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_err.h"

/* Key logSegmentBytes. */
#define STORE_LOG_SEGMENT_BYTES (64u << 20)
/* The smallest segment that holds one record of a kilobyte, in format 1; for tests. Format 2 needs
 * one more block. */
#define STORE_LOG_SEGMENT_BYTES_MIN 8192u
#define STORE_LOG_SEGMENT_BYTES_MAX (1u << 30)
/* Recycling keeps so many files for the changes of segment to come; the rest is removed. */
#define STORE_LOG_SPARES_MAX 4u

#define STORE_LOG_FORMAT 2u /* of new segments */

struct store_log;

struct store_log_record {
	uint8_t kind; /* enum disk_record_kind; not RESET where one is appended */
	uint64_t term;
	uint64_t index;
	struct rt_slice payload;
};

/* Called by store_log_open for every record, in the order of writing, hard states included. An
 * ENTRY whose index is not above that of the last ENTRY takes that one back, and all from its
 * index on. This may go below the first index that was visited, to have_index + 1 or less (the
 * segments that held the entries taken back were recycled); so an entry up to have_index may come
 * late, and also then takes back all behind it. A RESET takes back everything, and the next entry
 * is the one behind it; it never goes beyond have_index, or next_index. The payload is valid during the call.
 * Nothing that it does may count before
 * store_log_open has returned 0: damage may be found later. Anything but 0 ends the recovery
 * with that code. */
typedef int store_log_visit_fn(void *arg, const struct store_log_record *record);

/* Payloads that visit is given next, one a call, unless something ends the recovery: so that what they need can be
 * fetched from memory together. Valid during the call. */
#define STORE_LOG_AHEAD 16u
typedef void store_log_ahead_fn(void *arg, const struct rt_slice *payloads, uint32_t count);

struct store_log_options {
	/* Of segments made from now on, rounded down to 4096; 0: STORE_LOG_SEGMENT_BYTES. */
	uint64_t segment_bytes;
	/* Likewise; 0: DISK_LOG_FORMAT. Nothing is added to a segment of an older format. */
	uint32_t format;
	bool create; /* begin a new log when there is none; otherwise that is PANDO_ENOENT */
	bool unsafe_no_sync; /* tests only: a crash of the machine loses what was acknowledged */
	uint32_t seed;       /* random, from the system; see salt in disk.def */

	/* Of a log that is begun, and what an existing one must have, field by field unless all
	 * zero. */
	struct store_log_ids ids;
	/* Of a log that is begun: its first entry has begin_index + 1 (initialZxid). */
	uint64_t begin_index;
	/* What the caller has without the log (the state file), and that entry's term (0: not
	 * compared). The log must begin at or before the entry behind it and may not end before
	 * it: so the state file may only have what store_log_flush has made durable. An entry up
	 * to have_index that does not stand up is rot, whatever the log itself confirms. 0: the
	 * log must reach back to its beginning, and may be begun. */
	uint64_t have_index;
	uint64_t have_term;
	/* Likewise of a state file from another server that is whole, but did not take the place of
	 * the old one before the end: see store_log_reset. 0: none. */
	uint64_t next_index;
	uint64_t next_term;

	/* A log that is damaged (PANDO_ECORRUPT, but not by the word of visit) is no reason to refuse: others can
	 * give back what is missing. It ends before the damage, or begins anew behind have_index when that is nearer;
	 * what was damaged is kept under other names (damaged-N), and the tail says so. visit then gets a RESET (up to
	 * have_index), which takes back all that it was given, and the entries that are left. */
	bool mend;
	/* Called before anything is taken away: from then on the log may lack what is up to
	 * have_index, so that this has to be durable elsewhere. Anything but 0 ends the opening.
	 * NULL: it is. */
	int (*before_mending)(void *arg, struct rt_err *ret_err);

	/* Also what is up to have_index. Otherwise the files that are needed for nothing else are not
	 * read, but for their headers, and not visited; damage in them is then not found. */
	bool read_all;
	store_log_visit_fn *visit; /* may be NULL */
	store_log_ahead_fn *ahead; /* likewise */
	void *arg;                 /* for all of them */
};

/* How the log stands after store_log_open. */
struct store_log_tail {
	struct store_log_ids ids; /* as on disk */
	bool created;             /* there was none */
	/* The log was reset to next_index. That file counts, and nothing that was visited does: it
	 * must take the old one's place before anything is appended. */
	bool next_counts;
	/* See `mend`: something durable may be missing. *ret_err has what was found. The hard state says so too, as
	 * mend_index: at every start until another one is written. */
	bool damaged;
	uint64_t first_index;              /* of the oldest entry that is kept, or would be */
	uint64_t last_index;               /* begin_index when there are no entries */
	uint64_t last_term;                /* of that entry; 0 when there are none */
	struct disk_hard_state hard_state; /* term 0 when there is none */
	uint32_t segments;
	uint64_t records;
	uint64_t bytes;       /* of batches read */
	uint64_t torn_bytes;  /* written but not synced when the server last ended, now cut off */
	uint64_t torn_offset; /* in the last segment */
};

/* Opens the directory (made when options->create is set and have_index is 0), reads the log back
 * and leaves it ready to append. What it found is durable when it returns: the last segment is
 * synced first, and then read from the disk instead of the cache. Only the beginning of a new log
 * needs room on the disk.
 *   PANDO_ENOENT   no log here, and options->create is not set; never with a have_index
 *   PANDO_ECORRUPT damaged, missing or contradictory files, or a gap to the state file: file,
 *                  offset and index in the text
 *   PANDO_EFORMAT  a newer format
 *   PANDO_EINVAL   another ensemble's, server's or folder's log
 *   PANDO_EIO, PANDO_ENOSPC, PANDO_EACCES  of the system
 *   else           what visit returned; *ret_err is then untouched
 * *ret_log is the caller's, for store_log_close. fs must outlive it. Nothing on disk is changed
 * on failure, but for left-over temporary files and, when repairing the tail failed, that. Spares
 * of another size than options->segment_bytes are removed. */
__attribute__((warn_unused_result)) int store_log_open(const struct store_fs *fs, const char *path,
	const struct store_log_options *options, struct store_log **ret_log,
	struct store_log_tail *ret_tail, struct rt_err *ret_err);

/* Frees it; writes nothing. NULL is fine. */
void store_log_close(struct store_log *log);

/* Takes n records in order: payloads are copied, nothing is durable before store_log_flush
 * (though some may be written, and at a change of segment also synced). Asserts the order of
 * indexes and terms. A record that is too large for a segment gets a larger one to itself.
 *   PANDO_ELIMIT   a payload that STORE_LOG_SEGMENT_BYTES_MAX cannot hold: none of the n was taken
 *   PANDO_ENOSPC   and store_log_failed is false: the segment is full, there is no spare, and no
 *                  room for a new segment; or the flush before that was refused. Some of the n
 *                  may have been taken (store_log_status: entries); the record that did not
 *                  fit, and those behind it, were not taken. The log goes on working: recycle
 *                  with a smaller retain_bytes, or make room, and append the rest again. Growth
 *                  should have been refused before, see store_log_room.
 *   else           the log has failed */
__attribute__((warn_unused_result)) int store_log_append(
	struct store_log *log, const struct store_log_record *records, size_t n);

/* Raft's term and vote, as a record; not durable before store_log_flush. The term may not go
 * back. PANDO_ENOSPC as with store_log_append. */
__attribute__((warn_unused_result)) int store_log_hard_state(
	struct store_log *log, const struct disk_hard_state *hs);

/* The log goes on behind the entry `index` of `term`, which another server's state file brought: what
 * the log had is void, before that entry and behind it. Synced when it returns, as is all that was
 * appended before. So that a crash at any point leaves one of the two states with its log:
 *   1. the new state file is complete and synced, under a name of its own
 *   2. store_log_reset
 *   3. the file takes the old one's place, synced; only then is anything else appended
 * A start that finds a file of 1. gives its index as next_index, and learns whether 2. was done.
 * After PANDO_ENOSPC (as with store_log_append) it may have been taken, and the same call has to be
 * repeated before anything else is appended. */
__attribute__((warn_unused_result)) int store_log_reset(
	struct store_log *log, uint64_t index, uint64_t term);

/* Writes what was appended and syncs it. No work when there is nothing new.
 *   PANDO_ENOSPC   and store_log_failed is false: the filesystem needs free space even to overwrite
 *                  (copy-on-write). The records are kept, and are not durable; call again later.
 *   else           the log has failed */
__attribute__((warn_unused_result)) int store_log_flush(struct store_log *log);

/* Writes a bare batch header that says that the last batch is durable, so that later damage to
 * it is known to be rot. Not synced: a mark that is lost only leaves that batch unconfirmed, as
 * it was. Nothing to do, and nothing done, when the last batch is confirmed already or newer
 * records wait for their flush. A full disk is no error. */
__attribute__((warn_unused_result)) int store_log_mark(struct store_log *log);

/* Flush, marks, and a sync of them: for the orderly end. From then on a sector that is lost is known to be rot, but at
 * the end of a segment of format 1. */
__attribute__((warn_unused_result)) int store_log_stop(struct store_log *log);

/* An entry that was read back; the payload is valid during the call. */
typedef void store_log_entry_fn(void *arg, const struct store_log_record *record);

/* Calls visit for the entries that count, from first to last in order, synced or not: at least one, and as many as
 * max_bytes of payload and one segment have. Whoever reads on from there finds the place at once. So it reads little
 * more than it hands over, and can be done between two flushes.
 *   PANDO_ENOENT   the log does not have `first`, any more or yet
 *   PANDO_EAGAIN   nothing was visited: a segment that was there before the open has to be looked through, of which
 *                  this was a part. Call again
 *   PANDO_ECORRUPT, PANDO_EIO, PANDO_EACCES  nothing was visited: it cannot be read. The log goes on working
 *   PANDO_ENOSPC   likewise: `first` has yet to be written, see store_log_flush
 *   else           the log has failed */
__attribute__((warn_unused_result)) int store_log_read(struct store_log *log, uint64_t first,
	uint64_t last, uint64_t max_bytes, store_log_entry_fn *visit, void *arg,
	struct rt_err *ret_err);

/* Lets go of the oldest segment: it becomes a spare, or is removed when there are enough. Only
 * when each of its entries is up to upto_index (what the state file has for certain: checkpointed
 * and synced), below pin_index (what a transfer still needs; 0: nothing), and there are
 * retain_bytes of newer log; and never the segment that is written to. One file and one sync of
 * the directory at a time, so that it can be done between two flushes; *ret_more (may be NULL):
 * call again. After a crash at any point the log begins at that segment or at the next.
 *   PANDO_ENOSPC   and store_log_failed is false: the filesystem is too full even for this;
 *                  nothing was done
 *   else           the log has failed */
__attribute__((warn_unused_result)) int store_log_recycle(struct store_log *log,
	uint64_t upto_index, uint64_t retain_bytes, uint64_t pin_index, bool *ret_more);

/* Deletes all spares but one, to free disk space. */
void store_log_drop_spares(struct store_log *log);

/* Asked before the log creates a segment for want of a spare, with oldest_end_index as in store_log_status. If it says
 * no, the call fails as on a full disk. */
typedef bool store_log_may_grow_fn(void *arg, uint64_t oldest_end_index);
void store_log_limit_growth(struct store_log *log, store_log_may_grow_fn *may_grow, void *arg);

/* Bytes, records' headers included, that can be appended without new room on the disk: the rest
 * of the segment and the spares, of which *ret_spares (may be NULL) tells the number. A record
 * that does not fit into a segment's rest leaves that unused. Below one spare the caller should
 * have store_log_prepare_spare make one, and while that is refused for want of room
 * (PANDO_ENOSPC) let nothing grow: that spare is the reserve in which deletes and sessions go
 * on. */
uint64_t store_log_room(struct store_log *log, uint32_t *ret_spares);

/* What the last call that failed had to say; code 0 when none has. Once the log has failed, that
 * which made it. Lives as long as the log. */
const struct rt_err *store_log_error(const struct store_log *log);
/* True: only store_log_close is left. */
bool store_log_failed(const struct store_log *log);

/* The largest payload of a record in segments of this size, in any format. */
uint64_t store_log_payload_max_of(uint64_t segment_bytes);

struct store_log_status {
	uint64_t last_index;    /* appended */
	uint64_t durable_index; /* synced (with unsafe_no_sync: written) */
	uint64_t life; /* of the segment that is written to; when it grows, a spare was used up */
	uint64_t entries;     /* appended since the open */
	uint64_t segments;    /* in the directory, spares not counted */
	uint64_t first_index; /* the log has all entries from this one on */
	uint64_t oldest_end_index; /* the oldest segment's last entry; UINT64_MAX while that is written to */
	uint64_t bytes;       /* of the segments' files and of the recycled spares */
	uint64_t recycled;    /* segments let go of since the open */
	uint64_t batches;     /* written since the open, marks not counted */
	uint64_t syncs;
	uint64_t written_bytes;
	uint64_t padding_bytes; /* of these, what fills up the last block of each batch */
	uint64_t spares_taken; /* changes of segment that found one ready */
};
void store_log_status(const struct store_log *log, struct store_log_status *ret);

/* Makes a synced segment ready for the next change of segment, unless there is one
 * of that size, made here or recycled. For a thread that nobody waits for, one at a time, in a directory that
 * store_log_open has opened already. segment_bytes as in the options. A failure harms nothing, and leaves
 * nothing on the disk: segments are then made when needed. After PANDO_ENOSPC try again later. */
__attribute__((warn_unused_result)) int store_log_prepare_spare(const struct store_fs *fs,
	const char *path, uint64_t segment_bytes, struct rt_err *ret_err);

/* ---- verification ---- */

enum store_log_report_kind {
	STORE_LOG_REPORT_SEGMENT, /* a segment was read; damage found in it is told on its own */
	STORE_LOG_REPORT_SPARE,   /* a spare, or a file in the making: its contents mean nothing */
	STORE_LOG_REPORT_TORN,    /* a torn tail, which a start cuts off: harmless */
	STORE_LOG_REPORT_DAMAGE   /* a start is refused */
};

struct store_log_report {
	enum store_log_report_kind kind;
	const char *file;    /* name in the folder */
	uint64_t file_bytes; /* SEGMENT, SPARE: its size */

	/* SEGMENT: what stands up in it */
	uint64_t life;
	uint64_t first_index; /* lowest index of its entries; 0 for none */
	uint64_t last_index;  /* of the last entry in it, or before it */
	uint64_t records;
	uint64_t bytes; /* of batches */

	/* TORN, DAMAGE */
	int code;        /* what store_log_open returns for it; 0 for TORN */
	uint64_t offset; /* in the file */
	uint64_t index;  /* of the first entry that it concerns; 0 when that is not known */
	uint64_t torn_bytes;
	const char *text; /* as in store_log_open's error */
};

/* Called in the order of lives; the text is valid during the call. */
typedef void store_log_report_fn(void *arg, const struct store_log_report *report);

/* Reads a log as store_log_open does, by the same code, but changes nothing, opens no file for
 * writing, and goes on behind damage with the next segment: visit may see gaps. Of options it
 * takes ids, have_index, have_term, visit and arg. report must not be NULL.
 *   0              store_log_open would take it
 *   PANDO_...      what store_log_open would return, with the same text: for the first of the
 *                  damages. What visit returned, when that ended it.
 * ret_tail is as far as it was found. No server may be writing to the folder. */
__attribute__((warn_unused_result)) int store_log_verify(const struct store_fs *fs,
	const char *path, const struct store_log_options *options, store_log_report_fn *report,
	void *report_arg, struct store_log_tail *ret_tail, struct rt_err *ret_err);

#endif
