/* The history: a member's record of every change, with who made it and why, in HISTORY_FILE_NAME beside the state file.
 *
 *     apply --feed--> history_queue --loads--> history --> history.db
 *                                   shards --queries--^
 *
 * Records are appended in compressed blocks, and indexed a segment of blocks at a time, so that the file sees only
 * sequential writes. When space runs out, busy paths are thinned, and then the oldest blocks are pruned, as
 * they are by age. Large values are kept apart from the records (history_values.c). history_file.c has the format.
 *
 * The history is expendable: once its file is open, no failure is passed on. It is discarded, and a gap says why.
 *
 * Nothing here starts a thread or reads a clock. One thread at a time. */
#ifndef PANDO_HISTORY_HISTORY_H
#define PANDO_HISTORY_HISTORY_H

#include "daemon/base/history_query.h"
#include "daemon/history/history_queue.h"
#include "daemon/history/history_stats.h"
#include "schema/runtime/rt_err.h"

#define HISTORY_ID_BYTES 16u

struct history_options {
	const char *path;
	const char *vfs;     /* SQLite's, as for the state file; NULL: the system's */
	uint64_t max_bytes;  /* of all its files */
	const char *exclude; /* as history.exclude; may be NULL */
	int64_t max_age_ms;  /* 0 for no bound */
	size_t query_bytes;  /* memory for queries of past trees that take several requests */
	/* How many bytes of records one request may read; 0 for LIMIT_HISTORY_WORK_BYTES. */
	uint64_t work_bytes;
	uint64_t hash_seed; /* random; for a new file */
	uint32_t server_id;
	bool unsafe_no_sync;
	bool quarantines; /* a file of another ensemble or log is moved to aside-N, not deleted */
};

struct history;

/* Reads the file, if there is one; a new one is made with the first load. *ret_found is for history_queue_begin.
 * A corrupt file is discarded. Any other that cannot be opened is left alone, and the result is an error with text:
 * PANDO_EFORMAT for a file of a newer release. */
int history_open(const struct history_options *options, struct history **ret,
	struct history_found *ret_found, struct rt_err *ret_err);
/* Commits, marks the file as closed cleanly, and frees the queries that it still has. NULL is fine. */
void history_close(struct history *h);

/* The newest zxid of a history file, which is left as it is. An error with text if it cannot be read. */
int history_read_zxid(const char *path, int64_t *ret_zxid, struct rt_err *ret_err);

/* Says whose history this is, before the first load. False if the file is another ensemble's or another data
 * directory's: history_queue_restart has to follow. */
bool history_claim(struct history *h, const uint8_t ensemble_id[HISTORY_ID_BYTES],
	const uint8_t directory_id[HISTORY_ID_BYTES]);

/* Records a load, and carries out its purges. Queries see it at once. It survives a crash of the process after
 * history_commit. */
void history_record(struct history *h, const struct history_load *load);
void history_commit(struct history *h);

/* Prunes and returns space, a bounded step at a time; true while there is more to do. spare_bytes: how much more of
 * the disk the history may take, or if negative, how much it has to give up. */
bool history_maintain(struct history *h, int64_t wall_ms, int64_t spare_bytes);

/* Takes the query over, until history_serve returns it. */
void history_submit(struct history *h, struct history_query *q);
/* Works on the next query that is due, for a bounded time. Returns it if it is answered, else NULL. */
struct history_query *history_serve(struct history *h, int64_t now_ms, int64_t wall_ms);
/* When history_serve has work next, unless a load comes first (monotonic); INT64_MAX if there are no queries. */
int64_t history_serve_at_ms(const struct history *h);
bool history_has_queries(const struct history *h);

/* The figures of the file and the queries; those of the queue are zero. */
struct history_stats history_stats(const struct history *h);
/* A line for the log, about a gap or a failure, valid until the next call; NULL if there is none. */
const char *history_next_notice(struct history *h);

#endif
