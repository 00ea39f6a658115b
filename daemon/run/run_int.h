/* Inside of daemon/run: the threads and what they share. The only place in pandod with locks.
 *
 * Threads: I/O 1..N (run_io.c), core (run_core.c), log (data_log.c), store (data_store.c), and the main one,
 * which waits for signals; a start has another one for a moment (data_load.c), and I/O threads have a helper
 * (run_helper.h). The first four have mailboxes; what travels:
 *
 *   I/O  -> core   proposals, touches          bounded by the writes in flight and the connections
 *   core -> log    entries to persist          bounded by the entries in memory
 *   log  -> core   durable up to a write       one a sync
 *   I/O  -> core   a barrier for syncs              one a turn; and back when it is passed
 *   I/O  -> core   wishes for other members         one a connection; and what came of them
 *   core -> store  a cut of the fold           one at a time
 *   store -> core  the same, written           likewise
 *   core -> log    let go of old segments      one for each cut
 *   core -> log    entries wanted, by a range  one at a time for each other server
 *   log  -> core   these entries               likewise
 *   core -> store  a piece of the state wanted one at a time for each other server
 *   store -> core  this piece                  likewise; or that there is none yet
 *   core -> store  a piece of another's state  one at a time
 *   store -> core  it is kept; or, after the last one, all of it: a new state in memory, and in the state file
 *   store -> log   begin anew behind that      one for each such state; comes back when it is done
 *   core -> store  that the state is wrong          once
 *   log  -> store  a spare segment is wanted   one for each change of segment
 *   core -> I/O    the feed (a ring, not letters), questions about sessions, whether to hold writes
 *   I/O  -> I/O    accepted sockets, parts of four-letter answers
 *
 * While there is little to do, an I/O thread or the log thread stands in for a core that sleeps (core_hand), and the
 * core for a shard (io_announce): see os_mail.h. "The core's" and "the shard's" means whoever has that part now.
 *
 * The tree's lock: core writes, I/O threads read. A batch is put into the feed's ring under the write lock,
 * so that who holds the read lock and has drained the ring has seen everything that the tree shows. The ring of what
 * happened lately (server/srv_ring.h) is another thing: it is filled under the same hold. */
#ifndef PANDO_RUN_INT_H
#define PANDO_RUN_INT_H

#include <pthread.h>
#include <stdatomic.h>

#include "daemon/conf/conf.h"
#include "daemon/node/node.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_heap.h"
#include "daemon/os/os_mail.h"
#include "daemon/os/os_say.h"
#include "daemon/run/run_helper.h"
#include "daemon/server/srv.h"
#include "daemon/server/srv_ring.h"
#include "daemon/store/db/store_db.h"
#include "daemon/store/db/store_fold.h"
#include "daemon/store/log/store_log.h"
#include "daemon/transport/pr.h"
#include "daemon/transport/tr.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_set.h"

enum core_letter_kind {
	CORE_PROPOSALS = 1,
	CORE_DURABLE,
	CORE_TOUCHES,
	CORE_BARRIER,
	CORE_RECONFIG,
	CORE_HAND_OVER,
	CORE_STORED,
	CORE_FETCHED,
	CORE_PIECE,
	CORE_TAKEN,
	CORE_INSTALLED,
	CORE_STOP
};
enum log_letter_kind { LOG_PERSIST = 1, LOG_RECYCLE, LOG_FETCH, LOG_RESET, LOG_STOP };
enum store_letter_kind {
	STORE_WRITE = 1,
	STORE_SPARE,
	STORE_WANT,
	STORE_TAKE,
	STORE_RESET,
	STORE_DIFFERS,
	STORE_STOP
};
enum io_letter_kind {
	IO_SOCKET = 1,
	IO_ASK,
	IO_GATHER,
	IO_GATHERED,
	IO_PASSED,
	IO_RECONFIGURED,
	IO_STOP
};

/* A turn's proposals of one shard: letter, and the memory in which their entries live until applied. */
struct run_proposals {
	struct run_letter letter;
	struct raft_chunk chunk;
	uint32_t shard;
	struct rt_buf buf;
};

struct core_durable {
	struct run_letter letter;
	uint64_t write;
};

struct core_touches {
	struct run_letter letter;
	uint32_t shard;
	size_t count;
	struct node_touch touches[];
};

/* A client wants other members: to the core as CORE_RECONFIG, with the body of its request; and an answer back as
 * IO_RECONFIGURED, when what came of it is applied. */
struct core_reconfig {
	struct run_letter letter;
	uint32_t shard;
	uint64_t number; /* the shard's */
	int64_t session_id;
	int64_t write_number; /* 0: its client numbers none */
	int32_t err;          /* in the answer: code of the protocol */
	uint32_t bytes;
	uint8_t body[];
};

/* To the core as CORE_BARRIER, and back as IO_PASSED when all that anybody had been told of by then is applied. */
struct core_barrier {
	struct run_letter letter;
	uint32_t shard;
	uint64_t number; /* the shard's, see srv_wants_barrier */
};

struct log_persist {
	struct run_letter letter;
	uint64_t write; /* raft's number of it */
	bool hard_state_dirty;
	struct raft_hard_state hard_state;
	size_t count;
	struct store_log_record records[];
};

/* A raft_fetch. */
struct log_fetch {
	struct run_letter letter;
	uint32_t peer;
	uint64_t first;
	uint64_t last;
	uint32_t bytes;
};

/* The answer, for raft_fetched; count 0 when the log does not have them. fetched_free ends it. */
struct core_fetched {
	struct run_letter letter;
	uint32_t peer;
	uint32_t count;
	struct raft_entry *entries; /* without chunks; their payloads stand in `payloads` */
	struct rt_buf payloads;
};
void fetched_free(struct core_fetched *f);

struct store_want {
	struct run_letter letter;
	struct raft_want want;
};

/* The answer, for raft_piece, but for the members, which the core knows. */
struct core_piece {
	struct run_letter letter;
	struct raft_piece piece;
	uint8_t bytes[];
};

/* What raft wants taken, with this server's ids: see copy_arrival. Answered by CORE_TAKEN, or, when it was the
 * last and all is there, by CORE_INSTALLED. Until then the core changes nothing in the log but term and vote. */
struct store_arrival {
	struct run_letter letter;
	struct raft_piece piece;
	struct store_log_ids ids;
	uint8_t bytes[];
};

struct core_taken {
	struct run_letter letter;
	uint64_t transfer;
	uint64_t offset;
};

/* ok: state file and log are that state's, and nothing of before counts: not the fold either. Cuts that are on their
 * way are not written any more, but come back. */
struct core_installed {
	struct run_letter letter;
	bool ok;
	struct state *state; /* the core's from now on; NULL unless ok */
	struct disk_meta meta;
};
void installed_free(struct core_installed *i);

/* To the log thread, and back as STORE_RESET. */
struct log_reset {
	struct run_letter letter;
	uint64_t index;
	uint64_t term;
};

/* A cut of the fold: to the store thread, and back when it is in the state file. */
struct store_write {
	struct run_letter letter;
	struct store_cut *cut;
	uint64_t log_bytes;          /* written when it was cut, since the start */
	uint64_t nodes;              /* that there were then */
	bool checkpoint;             /* wanted at once: the log waits for it */
	uint64_t checkpointed_index; /* on the way back */
};

/* The state is not the majority's: the folder has to say so from now on. */
struct store_differs {
	struct run_letter letter;
	uint64_t index;
};

/* What a start has read back from the log, as cuts that follow each other: each that is written is so much less to read
 * back should the server be killed again. */
struct run_recovered {
	struct store_write *first;
	struct store_write *last;
	size_t rows;
	uint64_t bytes;
	uint64_t changes;
};

struct io_socket {
	struct run_letter letter;
	int fd;
	struct srv_peer peer;
};

struct io_ask {
	struct run_letter letter;
	int64_t session_id;
	uint32_t generation;
	bool waited; /* one round of reading has passed since it came */
};

/* A four-letter word that all shards have to say something about. */
struct io_gather {
	struct run_letter
		letters[LIMIT_IO_THREADS]; /* one for each shard, then the first for the way back */
	struct srv_word word;
	struct run_io *asker;
	atomic_uint left;
	struct srv_stats stats[LIMIT_IO_THREADS];
	struct rt_buf lines[LIMIT_IO_THREADS];
};

struct run_io {
	struct run *run;
	uint32_t number;
	pthread_t thread;
	struct run_mail mail;
	struct srv *srv;
	struct tr_loop *loop;
	atomic_ullong fed;    /* batches of the feed that this shard has seen */
	atomic_bool watching; /* it has watches: every batch concerns it */
	struct run_letter
		*asks; /* questions about sessions, to be answered after a round of reading */
	int64_t turn_began_us;
	size_t proposed_bytes; /* in the last turn that had writes */
	bool stopping;
	atomic_bool idle; /* while stopping: everything it has read is answered */
	int64_t stop_by_ms;
	atomic_ullong client_bytes; /* of its connections, as of its last turn */
	struct say_limiter slow_turn, slow_lock, refused, trouble;
};

struct run_gate_entry {
	uint32_t count;
	uint32_t hash;
	char address[48];
};

/* How many connections there are, in all and from each address. */
struct run_gate {
	pthread_mutex_t mutex;
	struct rt_set by_address;
	uint64_t total;
	uint64_t refused;
	int fd_end; /* descriptors from here on are not for clients */
	struct say_limiter limiter;
};

#define BEHIND_FULL 1000u /* of run.behind */

struct run {
	const struct run_conf *conf;
	struct node *node;
	struct store_log *log;
	const struct store_fs *fs;
	const char *vfs; /* SQLite's, for the state file; NULL: the system's */
	char *log_dir;
	struct store_db *db;
	struct store_fold *fold;        /* the core thread's */
	struct run_recovered recovered; /* of before the fold; the core thread's */
	uint64_t stored_nodes;          /* of the state file; the core thread's */
	uint64_t hash_seed;             /* random, of all tables in memory */
	struct srv_ring *ring;          /* what happened lately; under the tree's lock */
	char listen_text[300];

	pthread_rwlock_t tree;
	struct feed_batch feed[LIMIT_FEED_BATCHES];
	atomic_ullong feed_tail;         /* batches published */
	unsigned long long feed_cleared; /* batches that hold nothing any more (core thread) */
	struct feed_batch feed_spares[LIMIT_FEED_BATCHES]; /* their memory; likewise */
	uint32_t feed_spare_count;
	atomic_bool feed_full; /* the core waits for a shard to drain */
	atomic_bool hold_writes;
	atomic_bool stopping;
	atomic_bool disk_full;     /* this server's; when it is alone the tree may not grow then */
	atomic_bool refuse_growth; /* in an ensemble: what the leader says of all disks */
	atomic_bool sessions_full; /* nobody is given a new one */
	atomic_ullong cut_bytes;   /* of the cut that is being written */
	atomic_ullong wal_pending; /* written to the state file's WAL, not yet to the file */
	atomic_ullong free_pages;  /* bytes in the state file for new rows */

	/* The lowest index that somebody will want from the log, of the core's telling (raft_pin); 0 for none.
	 * It holds recycling up, but not for more than twice logRetainBytes, nor on a full disk. */
	atomic_ullong pin_index;
	atomic_ullong log_first; /* the log has all entries from this one on; 0: not known yet */
	/* The last segment was filled by few syncs of much each. Zeros ahead of these gain nothing, and would take half
	 * of the disk's time. */
	atomic_bool log_streams;

	int64_t store_rested_us; /* when the store thread last did; its alone */

	/* The other servers; NULL for one whose configuration names none. The core's thread. */
	struct pr *pr;
	struct store_log_ids ids; /* this and formed: as last said to others */
	bool formed;
	bool join;                   /* this log is not whole: others have to mend it */
	struct meet_server *meeting; /* while this server has no ensemble yet */
	uint32_t meeting_count;
	uint32_t dialled[NODE_MEMBERS_MAX];
	uint32_t dialled_count;
	/* The process that answered at a server's address, by its number: see run_peers.c. */
	struct reached {
		uint32_t server_id;
		uint64_t life;
		uint64_t
			other_life; /* that has connected while this one was believed to be there */
		int64_t other_ms;   /* since when */
	} reached[NODE_MEMBERS_MAX];
	uint32_t former
		[NODE_MEMBERS_MAX]; /* that are no members any more, but are heard until then */
	uint32_t former_count;
	int64_t former_until_ms;

	struct core *core; /* for who stands in for it; NULL when nobody may */
	struct run_mail core_mail;
	struct run_mail log_mail;
	struct run_mail store_mail;
	pthread_t signals_thread;
	pthread_t log_thread;
	pthread_t store_thread;
	pthread_t helper_thread;
	struct run_helper helper; /* of the I/O threads */
	struct run_io ios[LIMIT_IO_THREADS];
	uint32_t io_count;
	uint32_t next_io; /* of the next accepted socket */

	/* How this server stood at the end of the core's last turn. */
	pthread_mutex_t standing_mutex;
	pthread_cond_t standing_changed; /* its role */
	struct node_status standing;
	atomic_llong contact_ms; /* of it */
	atomic_int serves;       /* likewise: enum srv_serving */

	struct run_gate gate;
	int64_t start_wall_ms;
	atomic_ullong fsyncs;
	atomic_ullong fsync_us;
	atomic_ullong fsync_us_max;
	atomic_ullong log_bytes;
	atomic_ullong late_handshakes, late_replies; /* connections closed for it */
	atomic_ullong writes_held; /* times that all writes had to wait for the disk */
	atomic_ullong fold_rows, fold_bytes, state_index, state_bytes, wal_bytes, log_spares,
		log_recycled;
	/* How far the state file is behind, up to BEHIND_FULL: then writes wait for it, or soon will. */
	atomic_uint behind;
	atomic_ullong quotas_passed, quotas_refused, ephemerals_refused, lists_refused;
	atomic_ullong entry_bytes, entry_bytes_min,
		entry_bytes_max; /* of entries; all 0 before the first */
	atomic_ullong slow_fsyncs, slow_turns, slow_applies, slow_locks;
};

/* A letter for the core; if that sleeps, the calling thread does the core's turn itself. It must not hold the tree's
 * lock. */
void core_hand(struct run *r, struct run_letter *letter);
/* For the core: there is a batch in the feed that concerns this shard. */
void io_announce(struct run_io *io);

void *core_main(void *arg);
void *log_main(void *arg);
void *store_main(void *arg);
void *io_main(void *arg);
void store_want_spare(struct run *r);
/* Whether the disk has less room than what has been accepted may need; from any thread. */
bool store_room_short(struct run *r);
/* A store_db_pace_fn; arg is the run. */
uint32_t store_pace(void *arg, uint64_t bytes);
/* Whether a file of so many bytes may be made beside the state file; for the store thread. */
bool store_has_room(struct run *r, uint64_t bytes);

/* data_copy.c, on the store thread. */
struct run_copy;
struct run_copy *copy_new(struct run *r);
void copy_free(struct run_copy *c);
void copy_want(struct run_copy *c, const struct raft_want *q);
void copy_take(struct run_copy *c, const struct store_arrival *a);
void copy_reset(struct run_copy *c); /* the log has begun anew */
void copy_tick(struct run_copy *c);  /* time has passed */
/* For the core: orders to the store thread. */
void copy_ask(struct run *r, const struct raft_want *want);
void copy_arrival(struct run *r, const struct raft_piece *piece, const struct store_log_ids *ids);
/* A start, before anything else is read: ends what a crash has interrupted. */
int copy_settle(struct run *r, struct rt_err *ret_err);

/* data_start.c: whether other servers have what this one's disk may have lost. */
bool start_has_others(const struct run_conf *conf);
/* data_start.c: gives a state file another name that is damaged, as the error says: others have the state. */
int start_set_aside(struct run *r, struct rt_err *inout_err);
/* data_start.c: opens the state file into r->db. ids: whose it is, and that it may be made; or NULL. */
int start_open_state(struct run *r, const struct store_log_ids *ids, struct store_db_meta *ret,
	struct rt_err *ret_err);
/* data_start.c: changes that may wait for the state file. As many as it has nodes, if that is more than what the key
 * maxPendingRows says: these take a start longer than the changes do, and in a large file a row costs nearly as much
 * as a page of it, unless many go together. */
uint64_t start_changes_max(const struct run *r);
uint64_t start_count_nodes(const struct state *state);
/* data_start.c: rows that are worth a transaction of the state file of their own. */
size_t start_cut_rows(const struct run_conf *conf);
/* data_start.c: what is in the fold, as a cut for the store thread; the caller's. */
struct store_write *start_cut(struct run *r);
/* data_start.c: the oldest cut of what was read back, the caller's; NULL when there is none left. */
struct store_write *start_next_cut(struct run *r);
/* data_start.c: the state file and the log read back into r->node. 0 or PANDO_E... with text. */
int start_recover(struct run *r, struct store_log_tail *ret_tail, struct rt_err *ret_err);
/* A line now and then while something long is read. */
void start_progress(int64_t *said_ms, const char *what, uint64_t n, uint64_t index);
/* data_load.c: the state as the state file has it. 0 or PANDO_E... with text. */
int start_load(struct run *r, struct store_db *db, const struct disk_meta *meta, struct state **ret,
	struct rt_err *ret_err);

/* offline_check.c: --check-data and --dump-data. Exit status. */
int check_data(const struct run_conf *conf);
int dump_data(const struct run_conf *conf);
/* offline_aside.c: --set-aside puts state file and log of a stopped server into a new folder aside-N beside them;
 * --new-ensemble makes a server alone of a member. Exit status. */
int set_data_aside(const struct run_conf *conf);
int begin_new_ensemble(const struct run_conf *conf);

/* Before the threads: 0 or PANDO_E... with text. */
int io_init(struct run *r, uint32_t number, struct rt_err *ret_err);
void io_done(struct run_io *io);

/* Hands to the log what a step of the node wants persisted; its bytes there. */
uint64_t core_persist(struct run *r, const struct node_effects *fx);
/* One event, its time filled in; what follows from it is done at the end of the core's turn. */
void core_step(struct run *r, const struct node_event *ev);

/* run_peers.c. Listens for the other servers that the configuration names, if any: 0 or PANDO_E... */
int peers_open(struct run *r, struct rt_err *ret_err);
/* What they are told first from now on; again: also those that know something else. formed: this server's ensemble
 * has committed something. */
void peers_hello(struct run *r, const struct store_log_ids *ids, bool formed, bool again);
/* The first entry was applied. */
void peers_formed(struct run *r);
/* This server has no log, or an empty one: waits until there is an ensemble to belong to, and fills in its id.
 * *ret_join: that has a history, which this server has to learn before it votes. PANDO_EAGAIN when it is told
 * to stop. */
int peers_meet(struct run *r, struct store_log_ids *ids, bool *ret_join, struct rt_err *ret_err);
/* The members have changed. */
void peers_update(struct run *r);
/* Now and then: ends the connections to those that are members no more. */
void peers_let_go(struct run *r);
/* Says where the configuration and the ensemble, which counts, name different servers; at a start. */
void peers_compare(struct run *r);

void gate_init(struct run_gate *g);
void gate_done(struct run_gate *g);
/* Whether one more connection from there, this descriptor, may be served; counts it if so. */
bool gate_enter(struct run *r, int fd, const char *address);
void gate_leave(struct run *r, const char *address);

/* run_words.c: called on the asker's thread, which holds the tree's lock for reading. */
void words_begin(struct run_io *io, const struct srv_word *word);
void words_part(struct run_io *io, struct io_gather *g);
void words_finish(struct run_io *io, struct io_gather *g);

/* How this server stood when the core last looked. */
void run_standing(struct run *r, struct node_status *ret);
/* Whom a server that stands so serves. */
enum srv_serving run_serves(const struct node_status *st);

/* run_auth.c */
void auth_answer(struct run_io *io, const struct srv_auth *auth);

/* data_folder.c: the data folder, and the log's if that is another, made if need be, and locked against a second
 * server for as long as the descriptors (-1 for none) are open. 0 or PANDO_E... */
int folder_open(const struct run_conf *conf, int ret_lock_fds[2], struct rt_err *ret_err);
/* For who only reads: a shared lock, which a server holds against. -1 and text when one serves the folder. */
int folder_look(const struct run_conf *conf, struct rt_err *ret_err);
/* The mark of a data folder whose state is not the majority's: the entry after which that was found; 0: there is no
 * mark, or no folder. A start on it serves nobody (node_config); --set-aside takes it away with the state. */
#define FOLDER_DIFFERS_NAME "state.differs"
uint64_t folder_differs(const struct store_fs *fs, const char *dir);
int folder_mark_differs(
	const struct store_fs *fs, const char *dir, uint64_t index, struct rt_err *ret_err);
/* The state file of an ensemble that is begun anew, until it is in its place: see offline_aside.c. */
#define FOLDER_ANEW_NAME "state.anew"
bool folder_is_anew(const char *dir);
/* dir/name; the caller frees it. */
char *folder_join(const char *dir, const char *name);

#endif
