/* Inside of daemon/disk/data. */
#ifndef PANDO_DATA_INT_H
#define PANDO_DATA_INT_H

#include "daemon/disk/data/data.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_heap.h"
#include "daemon/os/os_say.h"

/* The message is that queue's reader's from now on. */
static inline void data_post(struct data *r, enum data_queue to, struct run_letter *letter)
{
	r->hooks.post(r->hooks.arg, to, letter);
}

/* Messages that a worker has been given and has not dealt with, oldest first. Zeroed when empty. */
struct data_backlog {
	struct run_letter *first;
	struct run_letter *last;
};
/* Adds one at the end. */
void backlog_add(struct data_backlog *b, struct run_letter *letter);
/* Takes the oldest out; there has to be one. */
struct run_letter *backlog_take(struct data_backlog *b);

/* ---- data_store.c ---- */

#define WAL_KEEP_BYTES (16u << 20) /* of the WAL's file, while little is written */

/* A store_db_pace_fn; arg is the data directory. */
uint32_t store_pace(void *arg, uint64_t bytes);

/* ---- data_space.c, which has the rules D1 to D6; from any thread ---- */

/* The free bytes of that directory's disk; UINT64_MAX if they are not known. */
uint64_t space_free(const struct data *r, const char *dir);
/* flow_least_free, now. */
uint64_t space_least_free(const struct data *r);
/* Looks at both directories. */
struct space_usage space_measure(const struct data *r);
/* For the log's thread, which must not wait for dataDir's disk: only the log's shares are valid. */
struct space_shares space_log_shares(const struct data *r);
/* Looks at the disk out of turn: whether it has less room than what has been accepted may need. */
bool space_check(struct data *r);
/* The size at which a flush batch ends on a full disk. */
uint64_t space_batch_bytes(const struct data *r);
/* How much of the WAL a batch may take without being staged; for the store thread. */
uint64_t space_wal_bytes(const struct data *r);
/* How much of it a batch may take that is staged on top of others. */
uint64_t space_restage_bytes(const struct data *r);
/* How much of it one step of a merge or a compaction may take. */
uint64_t space_step_bytes(const struct data *r);
/* How much an operator has to free when the state file cannot be written. */
uint64_t space_missing_bytes(const struct data *r);
/* The most that this member's clients may have in flight. */
uint64_t space_in_flight_bytes(const struct data *r);
/* Whether a new log segment leaves the state file's writer its share. */
bool space_log_may_grow(const struct data *r);
/* Whether a file of so many bytes may be made beside the state file; for the store thread. */
bool store_has_room(struct data *r, uint64_t bytes);
/* After it has said no: for a while the shares leave room for the file, if the reclaimable bytes are enough. */
void store_ask_for_room(struct data *r, uint64_t bytes);

/* ---- data_compact.c, on the store thread ---- */

struct data_compactor;
struct data_compactor *compactor_new(struct data *r);
void compactor_free(struct data_compactor *c);
/* After every batch that was written to the state file. */
void compactor_flushed(struct data_compactor *c, const struct store_write *w);
/* Takes a step if one is due, unless paused; returns as a worker's turn. It may replace r->db, which fails its copies.
 * It must be paused while a snapshot is received. */
int compactor_turn(struct data_compactor *c, bool paused, struct rt_err *ret_err);
/* Whether it wants its next turn at once. */
bool compactor_is_busy(const struct data_compactor *c);
/* Deletes the copy that a conversion is making, and pauses for a while. */
void compactor_release_disk(struct data_compactor *c);

/* ---- data_backup.c, on the store thread ---- */

struct data_backups;
struct data_backups *backups_new(struct data *r);
void backups_free(struct data_backups *b);
/* Takes the message over. It is answered here or in a later backups_tick. */
void backups_request(struct data_backups *b, struct backup_message *m);
/* Serves what is due; returns as a worker's turn. Call it after every flush, and at backups_wake_at_ms.
 * polled_ms: when the thread last took its messages. */
int backups_tick(struct data_backups *b, int64_t polled_ms, struct rt_err *ret_err);
/* Serves only what needs no checkpoint, which is safe in the middle of a flush. False if none had a request. */
bool backups_continue(struct data_backups *b);
/* Whether any has been asked for, and is not over. */
bool backups_are_wanted(const struct data_backups *b);
int64_t backups_wake_at_ms(const struct data_backups *b);
/* How many are reading the state file. */
uint32_t backups_reading(const struct data_backups *b);
/* Fails all that take disk space, or are about to. */
void backups_release_disk(struct data_backups *b);

/* ---- data_copy.c, on the store thread. Those that return an int: as a worker's turn. ---- */

struct run_copy;
struct run_copy *copy_new(struct data *r, struct data_backups *backups);
void copy_free(struct run_copy *c);
/* Answers with CORE_PIECE. */
int copy_want(struct run_copy *c, const struct raft_want *q, struct rt_err *ret_err);
bool copy_is_open(const struct run_copy *c);
/* Whether copy_want would only read the state file, which is safe in the middle of a flush. */
bool copy_can_serve(const struct run_copy *c, const struct raft_want *q);
/* PANDO_ENOSPC is no failure: the piece will come again, and should not at once. */
int copy_take(struct run_copy *c, const struct store_arrival *a, struct rt_err *ret_err);
int copy_load(struct run_copy *c, const struct store_load *order, struct rt_err *ret_err);
int copy_reset(struct run_copy *c, struct rt_err *ret_err); /* the log has begun anew */
void copy_tick(struct run_copy *c);                         /* time has passed */
/* Ends the snapshot that is being sent; its receivers start over. */
void copy_release_disk(struct run_copy *c);
bool copy_is_receiving(const struct run_copy *c);
/* For the core: orders to the store thread. */
void copy_ask(struct data *r, const struct raft_want *want);
void copy_arrival(struct data *r, const struct raft_piece *piece, const struct store_log_ids *ids);

/* ---- data_tap.c: each calls all taps (data_tap.h) ---- */

/* time_ms: of the state file's state. */
void taps_begin(struct data *r, int64_t time_ms);
/* After a batch is sealed, and before it is cleared. */
void taps_consume(struct data *r, const struct feed_batch *fb);
/* True if all of them do. */
bool taps_allow_flush(struct data *r, int64_t zxid, bool urgent);

/* ---- data_memory.c ---- */

/* Sets the gauges, and logs what has changed since *inout, which becomes the new verdict. */
void memory_publish(struct data *r, const struct memory_status *now, struct budget_verdict *inout);

/* ---- data_start.c ---- */

/* How this configuration opens its log. */
struct store_log_options start_log_options(const struct run_conf *conf);
/* data_bootstrap.c: the end of start_recover. Decides whether the directory has an ensemble. */
int start_settle(struct data *r, bool has_state_file, struct rt_err *ret_err);
/* Whether other servers have what this one's disk may have lost. */
bool start_has_others(const struct run_conf *conf);
/* Gives a state file another name that is damaged, as the error says: others have the state. */
int start_set_aside(struct data *r, struct rt_err *inout_err);
/* The nodes of a state. */
uint64_t start_count_nodes(const struct state *state);
/* What is in the fold, as a cut for the store thread; the caller's. */
struct store_write *start_cut(struct data *r);
/* Takes a cut over, and adds it to r->recovered. */
void start_queue_cut(struct data *r, struct store_write *w);
/* The oldest of those, the caller's; NULL when there is none left. */
struct store_write *start_next_cut(struct data *r);
/* A line now and then while something long is read. */
void start_progress(int64_t *said_ms, const char *what, uint64_t n, uint64_t index);

/* Whether the directory holds an imported tree that must wait for other members. */
bool start_is_unconfirmed(const struct data *r);

#endif
