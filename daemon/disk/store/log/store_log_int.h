/* What the files of the log share; for this folder only. */
#ifndef PANDO_STORE_LOG_INT_H
#define PANDO_STORE_LOG_INT_H

#include "daemon/disk/store/log/store_append.h"
#include "daemon/disk/store/log/store_log.h"

#define STORE_LOG_NAME_BYTES 23u /* "spare-", 16 digits, the end; "log-" likewise */
#define STORE_LOG_SPARE "spare.log"
#define STORE_LOG_SPARE_TMP "spare.tmp"
#define STORE_LOG_NEXT_TMP "next.tmp"

/* A batch is ended when it has reached this, flush or not, so that the buffer stays in the
 * processor's cache. One record may be larger: then it is a batch of its own. */
#define STORE_LOG_BATCH_BYTES (256u << 10)
/* A buffer that grew beyond this for one large entry is given back afterwards. */
#define STORE_LOG_BUFFER_KEPT_BYTES (4u << 20)

/* Where the log stands between two records: what the next segment's header repeats. */
struct store_log_position {
	uint64_t last_index;
	uint64_t last_term;
	uint32_t chain; /* CRC of the last record */
	struct disk_hard_state hard_state;
	uint64_t reset_index; /* of the last RESET; 0 for none */
};

/* A batch at which reading can begin. */
struct store_log_place {
	uint64_t index; /* of its first entry */
	uint32_t offset;
	uint32_t chain; /* CRC of the record before it */
};

/* A segment in the directory. */
struct store_log_file {
	uint64_t life;
	uint64_t prev_index; /* as in its header; these four */
	uint64_t reset_index;
	uint32_t chain;
	uint32_t salt;
	uint64_t bytes;
	uint32_t format;

	/* For reading back, see store_log_read.c. */
	uint64_t back_index; /* lowest that was taken back in it; 0 for none */
	struct store_log_place *places;
	uint32_t place_count;
	uint32_t place_cap;
	/* Of one that was neither written nor read since the open: how far it was looked through. UINT64_MAX: the
	 * places are all there. */
	uint64_t searched;
	uint64_t searched_index;
	uint32_t searched_chain;
};

/* Some bytes of a file, read at once for who wants them piece by piece. */
struct store_log_window {
	int file;
	uint64_t file_bytes;
	size_t ahead; /* how much at once */
	uint8_t *p;
	size_t cap;
	size_t len; /* 0: nothing is known of the file */
	uint64_t at;
};

/* What a recovery has stumbled over. */
struct store_log_damage {
	bool found;
	uint64_t life;   /* of the segment; 0: of the log as a whole */
	uint64_t offset; /* of the batch; 0: it is not there, or its header is damaged */
};

struct store_log {
	struct store_fs fs;
	int dir;
	char *path;             /* for messages */
	uint64_t segment_bytes; /* of new segments */
	uint32_t format;        /* likewise */
	bool no_sync;
	uint32_t seed;
	struct store_log_ids ids;
	struct rt_err err;  /* final */
	struct rt_err full; /* PANDO_ENOSPC that may pass */

	/* Oldest first; the last one is written to. */
	struct store_log_file *files;
	size_t file_count;
	size_t file_cap;

	/* Recycled spares, by the life that they had; all of segment_bytes. The oldest first. */
	uint64_t spares[STORE_LOG_SPARES_MAX];
	uint32_t spare_count;
	bool spare_seen; /* STORE_LOG_SPARE is there and has segment_bytes */
	store_log_may_grow_fn *may_grow; /* NULL: always */
	void *may_grow_arg;

	/* The segment that is written to. */
	int file;
	struct store_append append; /* begun by its first batch */
	bool is_reused; /* its file is known to be a recycled one, so its blocks have been written */
	uint64_t life;
	uint32_t salt;
	uint64_t file_bytes;
	bool closed;               /* nothing may be written to it: the next record begins another */
	bool mark_unsynced;
	uint64_t written;          /* where the next batch begins */
	uint64_t data_end;         /* end of the last batch with records */
	uint64_t durable_offset;   /* everything before it is synced */
	uint64_t confirmed_offset; /* greatest durable_offset that a header here states */
	uint64_t durable_index;

	struct store_log_position at; /* records in the batch buffer included */

	/* The batch that is being filled; room for its header at the front. len 0: none. */
	uint8_t *batch;
	size_t batch_len;
	size_t batch_cap;
	uint32_t batch_count;
	struct store_log_place batch_place; /* index 0: no entry is in it */
	uint64_t batch_before;              /* last index before that entry */
	bool reset_unsynced;                /* store_log_reset has taken its record, and is to be repeated */

	struct store_log_window window; /* of reading back */

	/* Of the last recovery. */
	struct store_log_damage damage;
	uint64_t read_index; /* of the entry before the first segment that was read */

	uint64_t entries;
	uint64_t batches;
	uint64_t syncs;
	uint64_t written_bytes;
	uint64_t padding_bytes;
	uint64_t spares_taken;
	uint64_t recycled;
};

/* Whether batches start on block boundaries. A mark is then the end of the segment, and the next
 * batch overwrites it. */
static inline bool store_log_in_blocks(uint32_t format) { return format >= 2; }

/* Rounds up to where a batch may begin. */
static inline uint64_t store_log_align(uint32_t format, uint64_t n)
{
	uint64_t unit = store_log_in_blocks(format) ? STORE_FILE_BLOCK_BYTES : DISK_BATCH_ALIGN;
	return (n + unit - 1) & ~(unit - 1);
}

/* Of the segment that is written to. */
static inline uint32_t store_log_current_format(const struct store_log *log)
{
	return log->files[log->file_count - 1].format;
}

/* Of options: the default for 0, and whole blocks. */
static inline uint64_t store_log_segment_size(uint64_t segment_bytes)
{
	return segment_bytes == 0 ? STORE_LOG_SEGMENT_BYTES : segment_bytes / 4096 * 4096;
}

static inline bool store_log_hard_state_eq(
	const struct disk_hard_state *a, const struct disk_hard_state *b)
{
	return a->term == b->term && a->vote == b->vote && a->mend_index == b->mend_index &&
	       a->mend_term == b->mend_term;
}

/* Whether an entry may come there: behind the last one, or in the place of one that is taken back. */
bool store_log_in_order(const struct store_log_position *at, uint64_t index, uint64_t term);

bool store_log_id_zero(const uint8_t *id);

/* The batch header's CRC, over its encoded bytes; salted so that it cannot be forged from
 * outside. */
uint32_t store_log_batch_crc(uint32_t salt, const uint8_t *header);
/* The record's, over its encoded header and payload, which stand one behind the other. */
uint32_t store_log_record_crc(uint32_t chain, const uint8_t *record, size_t payload_bytes);

/* Encodes a header with its CRC to header[DISK_BATCH_HEADER_BYTES]. */
void store_log_batch_store(uint32_t salt, struct disk_batch_header *h, uint8_t *header);
/* Whether the bytes at this offset of the segment are a header that stands up. */
bool store_log_batch_load(const struct store_log_file *f, uint64_t offset, const uint8_t *p,
	struct disk_batch_header *ret);
/* Walks the batch's records by length and CRC: true when they fill it exactly. *chain is the CRC of the record before,
 * and then of the last one. */
bool store_log_records_valid(const struct disk_batch_header *h, const uint8_t *p, uint32_t *chain);

/* `len` bytes at `offset`, which the file has; valid until the next call. 0 or a negative errno. */
int store_log_window_read(struct store_log_window *w, const struct store_fs *fs, uint64_t offset,
	size_t len, const uint8_t **ret);

/* "log-%016x" to ret[STORE_LOG_NAME_BYTES]. */
void store_log_name(uint64_t life, char *ret);
/* False when name is not exactly such a name. */
bool store_log_name_parse(const char *name, uint64_t *ret_life);
/* Likewise "spare-%016x", a recycled spare's, with the life that the file had. */
void store_log_spare_name(uint64_t life, char *ret);
bool store_log_spare_name_parse(const char *name, uint64_t *ret_life);

/* Likewise "damaged-%016x", to ret[STORE_LOG_ASIDE_BYTES]: a segment that was put aside. */
#define STORE_LOG_ASIDE_BYTES 25u
void store_log_aside_name(uint64_t life, char *ret);

/* store_log_mend.c: whether a mending was interrupted. */
bool store_log_is_marked(const struct store_log *log);
/* Mends a log of which log->damage tells, or one that is marked; see `mend` of the options. *ret_err is what was wrong
 * with it, also after 0. */
__attribute__((warn_unused_result)) int store_log_mend(struct store_log *log,
	const struct store_log_options *options, struct store_log_tail *tail,
	struct rt_err *ret_err);
/* What a recovery has found, so that there can be another one. */
void store_log_forget_files(struct store_log *log);

/* A segment's first block: PANDO_ECORRUPT, PANDO_EFORMAT, or 0 with the header in *ret. */
int store_log_header_decode(const uint8_t *block, struct disk_segment_header *ret);

/* Begins the segment `life` at log->at: from the spare when there is one, else a new file. Its
 * header and its name are durable when it returns, so a file named like a segment always has a
 * header. Closes the file before, of which everything must be synced. On failure log->err says
 * why: the log has failed; or, PANDO_ENOSPC only, log->full: nothing has changed. */
__attribute__((warn_unused_result)) int store_log_segment_begin(
	struct store_log *log, uint64_t life);
/* The same for a segment of `bytes`, a multiple of 4096. Only one of log->segment_bytes is made from a spare. */
__attribute__((warn_unused_result)) int store_log_segment_begin_sized(
	struct store_log *log, uint64_t life, uint64_t bytes);

/* Fails the log for good; returns the code. rc is a negative errno. */
int store_log_fail(struct store_log *log, int rc, const char *what, const char *name);
/* The same, but for lack of room: that is noted in log->full, and the log goes on. For operations
 * that may be tried again and have changed nothing. */
int store_log_fail_or_full(struct store_log *log, int rc, const char *what, const char *name);

/* Writes all records that were taken, without a sync. PANDO_ENOSPC as with store_log_flush. */
int store_log_write_out(struct store_log *log);

/* The log has all entries from this one on. */
uint64_t store_log_first_index(const struct store_log *log);

/* store_log_read.c: a batch with entries was written, or read back, in this segment; the last entry before it had the
 * index last_before. */
void store_log_places_note(
	struct store_log_file *f, const struct store_log_place *place, uint64_t last_before);
/* Likewise a reset. */
void store_log_places_reset(struct store_log_file *f);

/* One more segment in the list of those there are, newest last. */
void store_log_add_file(struct store_log *log, const struct store_log_file *file);

/* A spare's handle, and its name in ret_name[STORE_LOG_NAME_BYTES]; -ENOENT when there is none,
 * or another negative errno. It stays a spare until store_log_spare_used, after its rename. */
int store_log_spare_open(struct store_log *log, char *ret_name);
void store_log_spare_used(struct store_log *log, const char *name);
/* Spares ready, of both kinds. */
uint32_t store_log_spares(struct store_log *log);
/* oldest_end_index of store_log_status. */
uint64_t store_log_oldest_end(const struct store_log *log);
/* What a recovery found: recycled spares of these lives. Keeps those that can be used and removes
 * the others, and a STORE_LOG_SPARE that has another size; what cannot be removed stays. */
void store_log_spares_found(struct store_log *log, const uint64_t *lives, size_t n);

/* Whom a recovery tells what it finds, instead of ending at the first damage. */
struct store_log_inspector {
	store_log_report_fn *report;
	void *arg;
};

/* Reads all segments and opens the last one at its end. log has fs, dir, path, ids (as
 * expected), segment_bytes and seed; fills the rest. life stays 0 when there are no segments at
 * all. With an inspector (NULL: none) nothing on disk is changed, the log cannot be written to,
 * and the outcome is that of store_log_verify. */
__attribute__((warn_unused_result)) int store_log_recover(struct store_log *log,
	const struct store_log_options *options, const struct store_log_inspector *inspector,
	struct store_log_tail *tail, struct rt_err *ret_err);

#endif
