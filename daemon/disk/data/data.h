/* One server's data directory: its log and its state file, and the node that is read from them.
 *
 * Three parts work on it, and talk only by messages (data_messages.h) and the gauges below:
 *
 *     data_core      beside the node: what goes to the log, when the state file is written, when
 *                    writes are throttled (node/node_flow.h has the arithmetic)
 *     log_worker     appends, syncs, recycles segments, reads entries back for other members
 *     store_worker   writes the state file, watches free space, sends and receives snapshots, serves backups
 *
 * None of them waits or starts a thread: each has a turn, and a time at which it wants the next.
 * pandod gives each a thread (daemon/run); the simulator makes them events on a simulated disk, and
 * links its own os_clock.h and os_say.h.
 *
 *     data_init(&d, conf, fs, &hooks);
 *     start_recover(&d, &err);
 *     if (d.needs_ensemble)
 *             ... bootstrap (node/node_admit.h) ..., start_begin(&d, ensemble_id, join, &err);
 *     step the node with start_event(&d), then take turns
 *     data_done(&d);
 *
 * Only start_load borrows a second thread, for a large state file, and joins it before it returns. */
#ifndef PANDO_DATA_H
#define PANDO_DATA_H

#include <stdatomic.h>

#include "daemon/base/window.h"
#include "daemon/conf/conf.h"
#include "daemon/core/node/members/node_admit.h"
#include "daemon/core/node/node_flow.h"
#include "daemon/core/node/node_space.h"
#include "daemon/core/recent/srv_key_history.h"
#include "daemon/core/recent/srv_ring.h"
#include "daemon/disk/data/data_folder.h"
#include "daemon/disk/data/data_messages.h"
#include "daemon/disk/data/data_tap.h"
#include "schema/errors_gen.h"

/* All NULL for whoever only reads the directory back. */
struct data_hooks {
	void *arg;
	/* Queues a message; called from any of the three parts. */
	void (*post)(void *arg, enum data_queue to, struct run_letter *letter);
	/* Steps the node, with the time filled in; called from data_core only. */
	void (*step)(void *arg, const struct node_event *ev);
	/* Sleeps between two of the store worker's slices, or of the log's syncs; NULL: it never does. */
	void (*rest)(void *arg, int64_t us);
	/* The store worker's new messages, in the middle of its turn. Waits for one until that time; may be NULL. */
	struct run_letter *(*await_store_letters)(void *arg, int64_t until_ms);
	/* Takes the answer to a CORE_BACKUP, from the store worker; NULL where there are none. */
	void (*backup_reply)(void *arg, struct backup_message *m);
};

/* What a start has read back from the log, as cuts that follow each other: each that is written is so much less to read
 * back should the server be killed again. On a full disk, the cuts that the core ends early wait here too. */
struct run_recovered {
	struct store_write *first;
	struct store_write *last;
	size_t rows;
	uint64_t bytes;
	uint64_t changes;
};

/* What the parts tell each other without a message, and what monitoring reads. */
struct data_gauges {
	atomic_bool stopping; /* the driver's: from now on nothing waits long for free space */

	atomic_ullong archive_bytes, history_bytes; /* the driver's: what those could give up */

	/* Written by the core. */
	atomic_bool hold_writes, stop_writes; /* flow_verdict.hold and .stop */
	atomic_bool refuse_growth; /* in an ensemble: what the leader says of all disks */
	atomic_bool memory_full;   /* these three: see data_shard_conditions */
	atomic_ullong tree_bytes;  /* see budget_occupied_bytes */
	atomic_ullong request_bytes_max, in_flight_bytes_max;
	atomic_ullong cut_bytes;    /* of the cut that is being written */
	atomic_ullong store_slices; /* of work that the store thread has done */
	/* The lowest index that somebody will want from the log, of the core's telling (raft_pin); 0 for none.
	 * It holds recycling up, but not for more than twice logRetainBytes, nor on a full disk. */
	atomic_ullong pin_index;
	/* Likewise, of raft_catch_up_pin. It holds for as long as the disk has plenty of free space. */
	atomic_ullong catch_up_index;
	/* How far the state file is behind, up to BEHIND_FULL: then writes wait for it, or soon will. */
	atomic_uint behind;
	atomic_llong slice_period_us; /* flow_verdict has it */
	atomic_bool flush_is_urgent;  /* likewise */
	atomic_llong flush_awaited_ms; /* since when writes are held for a flush without progress, or 0 */
	struct window slow_slices_ms;  /* the long ones of those waits, once they have ended */
	atomic_ullong awaited_index;  /* that a backup or a snapshot needs in the state file */
	/* On a full disk: the state file will reach this entry even if the log takes no more. */
	atomic_ullong flushable_index;
	atomic_ullong fold_rows, fold_bytes;
	atomic_ullong entry_bytes, entry_bytes_min,
		entry_bytes_max; /* of entries; all 0 before the first */

	/* Written by the log worker. */
	atomic_ullong log_first; /* the log has all entries from this one on; 0: not known yet */
	atomic_ullong log_oldest_end; /* store_log_status.oldest_end_index */
	atomic_ullong log_bytes, log_spares;
	atomic_ullong pending_log_bytes_max; /* that the disk has space for; 0: not known yet */
	atomic_ullong fsyncs, fsync_us, fsync_us_max;
	struct histogram fsync_durations;
	struct window_histogram recent_fsyncs;
	atomic_llong fsync_began_us; /* 0 unless the log is being synced */

	/* Written by the store worker; the first two by the core as well. */
	atomic_bool disk_full; /* this server's; when it is alone the tree may not grow then */
	atomic_ullong state_index;
	atomic_ullong wal_pending; /* written to the state file's WAL, not yet to the file */
	atomic_ullong free_pages;  /* bytes in the state file for new rows */
	atomic_ullong state_bytes, wal_bytes;
	atomic_bool began_with_logins; /* as the marker in the data directory says */
	atomic_llong backup_wall_ms; /* when the last completed backup began; 0: none is known */
	atomic_ullong disk_free_bytes, disk_reserve_bytes;
	atomic_ullong wanted_bytes; /* these two: see store_ask_for_room */
	atomic_llong wanted_until_ms;
	atomic_bool space_is_low;    /* space_shares.is_low */
	atomic_llong short_since_ms; /* when the reserve was touched; 0 while it is free */

#define DATA_COUNTER(field, ...) atomic_ullong field;
#include "daemon/base/counters.def"
};

struct data {
	/* Constant once the start is over. */
	const struct run_conf *conf;
	const struct store_fs *fs;
	const char *vfs; /* SQLite's, for the state file; NULL: the system's */
	char *log_dir;
	struct data_hooks hooks;
	struct data_tap taps[DATA_TAPS_MAX];
	uint32_t tap_count;
	struct budget budget;
	struct flow_limits limits;
	uint64_t hash_seed; /* random, of all tables in memory */

	/* What the start found. */
	struct store_log_tail tail;
	bool needs_ensemble; /* nothing was ever written here, and there are others to agree with */
	bool join;           /* this log is not whole: others have to mend it */

	/* The core's. Shards read the node's state, the ring and the key history under the tree's lock. */
	struct node *node;
	struct srv_ring *ring; /* what happened lately */
	struct key_history key_history;
	struct store_fold *fold;
	struct run_recovered recovered; /* of before the fold */
	uint64_t stored_nodes;          /* of the state file */

	struct store_log *log; /* the log worker's */

	/* The store worker's. */
	struct store_db *db;
	int64_t store_rested_us; /* when it last did */
	int64_t slice_began_us;  /* of the bytes that it is writing */
	struct store_worker *flusher; /* that worker, while it may read copies between slices */

	struct data_gauges gauges;
};

/* Touches no file. conf and fs must outlive it; hooks may be NULL. */
void data_init(struct data *r, const struct run_conf *conf, const struct store_fs *fs,
	const struct data_hooks *hooks);
/* Closes and frees whatever is open, after the workers are freed; writes nothing. */
void data_done(struct data *r);

/* The memory that the tree may have but does not use; UINT64_MAX without a budget. */
uint64_t data_spare_memory_bytes(const struct data *r, const struct state *view);
/* Posts a message that is no more than its kind. */
void data_order(struct data *r, enum data_queue to, int kind);
/* Whether shards have to refuse writes that make the tree grow; from any thread. */
bool data_refuses_growth(struct data *r);
/* Whether so many bytes can be written under dir without touching the reserve; from any thread. */
bool data_has_room(struct data *r, const char *dir, uint64_t bytes);
/* Whether dir's disk is down to the half of the reserve that only the log and the state file may use. The tree has
 * stopped growing by then. From any thread. */
bool data_reserve_is_low(struct data *r, const char *dir);
/* What the archive and the history may take of the disk now; from any thread. */
struct space_shares data_space_shares(const struct data *r);
/* For their threads, before they write, since a write that finds no space empties them. Waits while another program has
 * taken the last bytes and the log has yet to give way, for SPACE_PATIENCE_MS at most. */
void data_await_space(const struct data *r);
/* Fills in what the disk and the memory budget allow each of so many shards now; from any thread. */
void data_shard_conditions(struct data *r, uint32_t shards, struct srv_conditions *inout);
/* Logs how the budget is divided; after the start, before the first turn. */
void data_log_budget(const struct data *r);

/* ---- the start ---- */

/* The state file and the log read back into r->node. 0 or PANDO_E... with text. With
 * r->needs_ensemble, r->tail.ids are those to bootstrap with, and start_begin has to follow. */
int start_recover(struct data *r, struct rt_err *ret_err);
/* Makes the directory one of that ensemble. join: it has a history, which this server has to learn
 * before it votes. 0 or PANDO_E... with text. */
int start_begin(struct data *r, const uint8_t ensemble_id[STORE_LOG_ID_BYTES], bool join,
	struct rt_err *ret_err);
/* Whether this server, while it needs an ensemble, may help to found one. Looks at the disk. */
bool start_may_found(const struct data *r);
/* NODE_START for what was found, without its time. It points into r. */
struct node_event start_event(const struct data *r);
/* Sets up peer admission for this server; r->conf has to outlive it. */
void start_admit(const struct data *r, const struct admit_hooks *hooks, struct admit *ret);

/* Fills the memory from the kernel's random source. 0 or PANDO_EIO with text. */
int start_random(void *p, size_t n, struct rt_err *ret_err);
/* Opens the state file into r->db. ids: whose it is, and that it may be made; or NULL. */
int start_open_state(struct data *r, const struct store_log_ids *ids, struct store_db_meta *ret,
	struct rt_err *ret_err);
/* The state as the state file has it. 0 or PANDO_E... with text. */
int start_load(struct data *r, struct store_db *db, const struct disk_meta *meta,
	struct state **ret, struct rt_err *ret_err);
/* A start, before anything else is read: ends what a crash has interrupted. */
int copy_settle(struct data *r, struct rt_err *ret_err);

/* ---- beside the node ---- */

struct data_core;
/* After the start. */
struct data_core *data_core_new(struct data *r);
void data_core_free(struct data_core *c);

/* Takes a message whose kind is below CORE_DATA_END, and steps the node with what it says. */
void data_core_read(struct data_core *c, struct run_letter *letter);
/* First in a turn: tells the node which entries the log no longer has. */
void data_core_begin_turn(struct data_core *c);
/* Passes on what the node wants from the log and the state file. */
void data_core_effects(struct data_core *c, const struct node_effects *fx);
/* Whether the state is to be replaced, for a snapshot: data_core_install comes before any apply. */
bool data_core_has_snapshot(const struct data_core *c);
/* Under the tree's lock: node_install or node_swap_state into fb, which is empty. The old state is the caller's. */
struct state *data_core_install(struct data_core *c, struct feed_batch *fb);
/* After every batch of node_apply or node_install, outside the lock. */
void data_core_applied(struct data_core *c, const struct feed_batch *fb);
/* Last in a turn: flushes to the state file when that is due, and sets the gauges. st: the node's
 * status now. True when writes were held until now and no longer are: shards have to be woken. */
bool data_core_end_turn(struct data_core *c, const struct node_status *st);
/* When the next turn is needed even if nothing comes (monotonic); INT64_MAX for never. */
int64_t data_core_wake_at_ms(const struct data_core *c);
/* At the end, in place of turns, between which messages are read: flushes all that was applied, so
 * that the next start reads little back. True when that is done. */
bool data_core_finish(struct data_core *c);

/* ---- the workers ----
 *
 * A turn takes a list of messages, which may be NULL, and keeps those that have to wait for free
 * space. It returns 0, or PANDO_E... with text: then the process has to end, and the worker may only
 * be freed. _wake_at_ms is as above; _stopped tells that LOG_STOP or STORE_STOP has been obeyed. */

struct log_worker;
struct log_worker *log_worker_new(struct data *r);
void log_worker_free(struct log_worker *t);
/* Everything that has arrived since the last sync is one write and one sync. */
int log_worker_turn(struct log_worker *t, struct run_letter *letters, struct rt_err *ret_err);
int64_t log_worker_wake_at_ms(const struct log_worker *t);
bool log_worker_stopped(const struct log_worker *t);

struct store_worker;
struct store_worker *store_worker_new(struct data *r);
void store_worker_free(struct store_worker *t);
/* Messages in their order, then whatever is due. */
int store_worker_turn(struct store_worker *t, struct run_letter *letters, struct rt_err *ret_err);
int64_t store_worker_wake_at_ms(const struct store_worker *t);
bool store_worker_stopped(const struct store_worker *t);

#endif
