/* A whole server in one thread, without sockets, clocks, threads or a disk: the loops that ship
 * (daemon/core/replica), run one step at a time, when the test says so.
 *
 *     struct inproc *p = inproc_new(&(struct inproc_config){ .shards = 2 });
 *     struct inproc_client *c = inproc_connect(p, 0);
 *     inproc_send(c, bytes...);
 *     inproc_settle(p);                     until nothing is left to do; or step by step:
 *       inproc_io(p, 0)                     a loop turn of shard 0
 *       inproc_core(p)                      the node takes the letters that wait for it, and applies
 *       inproc_sync(p)                      the log has synced what it was given
 *     while (inproc_frame(c, &frame)) ...
 *
 * Time stands still but for inproc_advance. With `random`, turns read and write in pieces of random size, and
 * the order of connections is random; one seed, one run. What the log has synced survives inproc_restart.
 *
 * A member of an ensemble has `members`, and hooks; its driver carries the messages: inproc_peer. */
#ifndef PANDO_TESTS_INPROC_H
#define PANDO_TESTS_INPROC_H

#include "daemon/core/replica/replica.h"
#include "schema/runtime/rt_rand.h"

struct inproc_config {
	uint32_t shards; /* 0 is 1 */
	uint64_t seed;
	bool random;          /* fragments and order at random */
	bool stands_in;       /* a loop that sleeps is run inline, half of the time */
	bool preempts;        /* a loop that is awake may run in the middle of another's iteration */
	bool keep_asks;       /* auth, words and expiry questions are left to the test */
	uint32_t frame_bytes; /* 0: the ordinary limits */
	uint32_t reply_bytes;
	uint32_t writes_in_flight;
	uint32_t writes_in_flight_all;
	uint64_t history_bytes;
	uint64_t key_history_bytes;
	uint32_t key_steps;
	uint64_t client_bytes; /* of all shards; 0: no limit */
	uint32_t renew_steps;
	int32_t timeout_min_ms;
	int32_t timeout_max_ms;
	bool skip_acl;
	bool read_only_mode;
	bool provenance; /* see feed_batch */
	bool reconfig_enabled;
	const char *archived_root;            /* the caller then answers SRV_KEY_PAGE */
	enum srv_backup_access backup_access; /* the caller then answers SRV_BACKUP */
	struct audit_recorder audit;

	uint32_t server_id;      /* 0 is 1 */
	uint32_t level_max;      /* see node_config: may be changed before inproc_start */
	struct rt_slice members; /* entry_members, which lives as long; null: alone */
	bool stopped;            /* inproc_new only makes it: inproc_start is to follow */
	/* NULL when nobody cares. A message that may leave now; an entry that is given to the log, or that is applied
	 * next; what came of these. */
	void (*send)(void *arg, uint32_t to, struct rt_slice message);
	void (*logs)(void *arg, const struct raft_entry *entry);
	void (*applies)(void *arg, const struct raft_entry *entry);
	void (*applied)(void *arg, const struct feed_batch *batch);
	/* Not NULL: the server has a real data directory (daemon/disk/data) in place of the model in inproc_disk.c, and
	 * this is given the node's effects before its messages leave. Its driver then fills in node, ring,
	 * key_history and start before inproc_start, frees the first three after inproc_kill, and ends the writes
	 * (disk_write_done). */
	void (*effects)(void *arg, const struct node_effects *fx);
	/* With it: installs the snapshot; borrows a SRV_BACKUP or SRV_KEY_PAGE, or the answer to a SRV_RECONFIG. */
	void (*install)(void *arg, struct feed_batch *batch);
	void (*message)(void *arg, struct srv_message *m);
	/* With it too: as in replica_hooks. */
	bool (*begin_iteration)(void *arg);
	bool (*end_iteration)(void *arg, const struct node_status *st);
	void *arg;
};

#define INPROC_SHARDS 4u

struct inproc_client {
	struct inproc *p;
	uint32_t shard;
	struct srv_conn *conn;   /* NULL when closed, by either side */
	bool reads;              /* false: its socket fills up and the server has to wait */
	size_t window_bytes;     /* that its socket takes while it does not read */
	struct rt_buf to_server; /* sent, not yet read */
	size_t to_server_at;
	struct rt_buf received;
	size_t received_at; /* frames taken by inproc_frame */
	bool want_read;     /* the driver waits for input, as of its last look */
	bool want_write;    /* the driver waits for room */
	void *user;
	struct inproc_client *next;
};

struct inproc_entry {
	uint64_t term;
	uint64_t index;
	struct rt_slice payload; /* a copy */
	struct rt_slice
		source; /* where the node has it, which must not change before it is synced */
};

/* Given to the log, not synced. */
struct inproc_write {
	struct inproc_write *next;
	uint64_t number;
	bool hard_state_dirty;
	struct raft_hard_state hard_state;
	size_t count;
	struct inproc_entry entries[];
};

struct inproc_loop {
	struct replica_shard shard; /* first; unused for the core */
	struct run_letter *inbox;   /* oldest first */
	bool woken, runs;
	int64_t paused_ms; /* if not 0, the next iteration has read the clock then, and paused before its sockets */
};

struct inproc {
	struct inproc_config config;
	struct rt_rand rand;
	int64_t now_ms;
	int64_t wall_ms;
	size_t bytes_per_ms, bytes_in_ms; /* unless the first is 0, sending moves the clock */
	int64_t next_output_ms;            /* how long the next drain of the feed, or write, takes */
	/* Is told of each client that a flush writes to, and when that flush began. It may be NULL. */
	void (*on_write)(const struct inproc_client *c, int64_t began_ms);
	int64_t contact_ms; /* see srv_conditions; of a server alone, what the test says; else INT64_MAX */
	bool leaderless; /* likewise */
	bool may_read;   /* readers are served then; config.read_only_mode at first */
	struct srv_conditions given; /* the driver's part, for all shards */
	struct budget budget;
	bool did; /* a hook has done something in this turn */
	uint32_t readers;     /* shards that hold the tree's lock */
	uint64_t preemptions; /* so far */
	struct replica replica;
	struct inproc_loop core, io[INPROC_SHARDS];
	struct run_letter *kept; /* see inproc_take */
	struct node *node;
	struct srv *shards[INPROC_SHARDS];
	struct srv_ring *ring;
	struct key_history *key_history;
	struct tenants *tenants;
	uint64_t client_bytes_peak; /* the most that a shard's clients held while it was fed */
	uint64_t feed_parts; /* how often they had to be written to before a batch was done with */
	struct inproc_client *clients;
	struct inproc_entry *log; /* synced: from the first entry on */
	size_t log_count;
	size_t log_cap;
	struct raft_hard_state hard_state; /* synced */
	bool damaged;                      /* see node_event */
	uint8_t folder_id[16];
	struct inproc_job *jobs;          /* for the log thread, oldest first */
	struct inproc_write *writes;      /* not yet; oldest first */
	uint64_t barriers[INPROC_SHARDS]; /* the last that each shard has asked for */
	uint64_t lives;                   /* of the process */
	struct node_event start;          /* with a data directory: what that has found */
	struct rt_err err; /* of the node, when it had to stop */
};

struct inproc *inproc_new(const struct inproc_config *config);
void inproc_free(struct inproc *p);
/* The process is killed and started again: connections and what was not synced are gone. */
void inproc_restart(struct inproc *p);
/* The same in two steps; between them there is no process: node and shards are NULL. Of what the log was given and
 * did not sync, the first `whole` writes survive, and `part` entries of the next one. */
void inproc_kill(struct inproc *p, uint32_t whole, uint32_t part);
void inproc_start(struct inproc *p);

struct inproc_client *inproc_connect(struct inproc *p, uint32_t shard);
/* A caller's internal connection (srv_accept_caller). Those with one name are one client. */
struct inproc_client *inproc_connect_caller(
	struct inproc *p, uint32_t shard, const char *name, struct rt_slice identities);
/* Closes its end; what the server has not read is lost. */
void inproc_hang_up(struct inproc_client *c);
/* Likewise, and frees it. */
void inproc_forget(struct inproc_client *c);
void inproc_send(struct inproc_client *c, struct rt_slice bytes);
/* What the server has for it, and its socket has not taken. */
size_t inproc_unsent_bytes(const struct inproc_client *c);
/* The next whole frame without its length; the slice lives until more is received. */
bool inproc_frame(struct inproc_client *c, struct rt_slice *ret);

/* True when that did something. */
bool inproc_io(struct inproc *p, uint32_t shard);
bool inproc_core(struct inproc *p);
bool inproc_sync(struct inproc *p);
/* Only the beginning of a shard's turn. */
void inproc_begin(struct inproc *p, uint32_t shard);
/* Gives a shard an answer. */
void inproc_answer(struct inproc *p, struct srv_message *m);
/* The shard's oldest line for the log, or with keep_asks its login or word, for srv_message_free; or NULL. */
struct srv_message *inproc_take(struct inproc *p, uint32_t shard, enum srv_message_kind kind);
/* The last batch, while some shard has not seen it. */
const struct feed_batch *inproc_last_batch(const struct inproc *p);
/* What the connections to other servers tell: kind is NODE_RECEIVED, with a message, NODE_CONNECTED or NODE_LOST.
 * Or what else there is to say with no more than that: NODE_HAND_OVER. */
void inproc_peer(
	struct inproc *p, enum node_event_kind kind, uint32_t peer, struct rt_slice message);
/* In order (or, with random, in any) until there is nothing left to do. */
void inproc_settle(struct inproc *p);

/* Time goes by at once; the node is told when it is its turn. */
void inproc_advance(struct inproc *p, int64_t ms);
/* The same in steps of a tick, everything settled after each: as time passes for a server that is well. */
void inproc_live(struct inproc *p, int64_t ms);

#endif
