/* A world of whole servers and their clients, in virtual time: one process, one thread, one seed.
 *
 *     sim.c          the queue of what happens when; a run: faults, then healing
 *     sim_progress.c what the ensemble must do after that, and how soon
 *     sim_faults.c   what goes wrong, and how much of it in this run
 *     sim_scenarios.c scripts to run instead; sim_takeovers.c has those about dead clients
 *     sim_operator.c what people do to servers, and that there is one tree all the same
 *     sim_edits.c    an operator who edits server lines
 *     sim_reconfig.c one who sends reconfigs
 *     sim_backup.c   one who takes backups
 *     sim_memory.c   memory budgets
 *     sim_server.c   servers (tests/lib/c/inproc.h): when each of their threads has its turn
 *     sim_data.c     their data folders
 *     sim_net.c      what lies between servers, and between them and the clients
 *     sim_transfer.c the snapshot chunks on those links
 *     sim_speed.c    leaders that are slower than the others
 *     sim_readiness.c who serves while disks are slow or stall
 *     sim_client.c   clients, as ZooKeeper's are
 *     sim_user.c     clients that use libpando's machine
 *     sim_holder.c   programs that share a lock, by libpando and its recipes; sim_loop.c is under them
 *     sim_recipes.c  the other recipes, which those programs use as well; see sim_recipes.h
 *     sim_promises.c that no session could end too early, and none ends too late
 *     sim_grace.c    sessions with a grace period
 *     sim_terminate.c sessions that the super user ends
 *     sim_keys.c     clients of a keyspace, and a model of etcd; see sim_keys.h
 *     sim_consul.c   the same for Consul's sessions and locks; see sim_consul.h
 *     sim_shrink.c   makes a run that fails smaller
 *     sim_check.c    what all of them say, held against each other
 *     sim_time.c     wall clocks that jump, and expiry in spite of them
 *     sim_recorder.c the servers' histories; sim_past.c holds their answers against the model
 *     sim_audit.c    their audit logs
 *     sim_load.c     the requests that clients draw
 *     sim_model.c    what the committed log must do, by ZooKeeper's rules; sim_tree.c is its tree
 *     sim_tap.c      every reply to a client, held against the model
 *
 * Time stands in the world, in microseconds; every server has a clock of its own. There is one source of random
 * numbers for each purpose, so that a draw more in one does not change all others. */
#ifndef PANDO_SIM_H
#define PANDO_SIM_H

#include "daemon/core/node/members/node_admit.h"
#include "libclient/core/cl.h"
#include "schema/runtime/rt_heap.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_set.h"
#include "tests/lib/c/inproc.h"
#include "tests/lib/c/safety.h"
#include "tests/sim/sim_model.h"
#include "tests/sim/sim_tap.h"

#define SIM_SERVERS 7u /* numbered from 1 on */
#define SIM_REPLACED 0u /* see server_replace */
#define SIM_CLIENTS 50u
#define SIM_PATHS 8u         /* registers that clients share: /k0 ... */
#define SIM_FENCED "/fenced" /* only the lock's holder writes there: its fencing number */
#define SIM_FOLDER "/none/data"
#define SIM_SHARDS 2u
#define SIM_WALL_MS INT64_C(1700000000000) /* the true time of day when the world begins */
#define SIM_NEVER_USED_MS 4000             /* age at which an unused container expires */
#define MS INT64_C(1000)
#define SECOND (1000 * MS)

struct sim;

/* ---- sim.c ---- */

struct sim_event {
	struct rt_heap_item due;
	void (*run)(struct sim *sim, struct sim_event *event);
	void (*drop)(struct sim_event *event); /* of one that is still set at the end; or NULL */
	struct sim_event *next;                /* while it waits for a server that stands still */
	bool waits;
	bool of_clients; /* it comes from one */
};

/* Events of the same moment happen in the order in which they were set; one that is set again moves. */
void sim_at(struct sim *sim, struct sim_event *event, int64_t at_us);
void sim_after(struct sim *sim, struct sim_event *event, int64_t delay_us);
/* Runs all events up to that time. Not from within an event. */
void sim_run_until(struct sim *sim, int64_t end_us);
void sim_cancel(struct sim *sim, struct sim_event *event);
static inline bool sim_is_set(const struct sim_event *event)
{
	return event->due.at != 0 || event->waits;
}
#define SIM_ORDER_BITS 27 /* of an event's key, below its time */
static inline int64_t sim_time_of(const struct sim_event *event)
{
	return event->due.key >> SIM_ORDER_BITS;
}

/* What happened is part of the run's hash; the same seed has the same one everywhere. */
void sim_trace(struct sim *sim, uint64_t a, uint64_t b);
/* With --verbose: a line with the time. */
__attribute__((format(printf, 2, 3))) void sim_say(struct sim *sim, const char *fmt, ...);
/* Something is wrong with what is tested: says what, and how to see it again. */
__attribute__((format(printf, 2, 3))) _Noreturn void sim_fail(
	struct sim *sim, const char *fmt, ...);
/* Never two as operands, arguments or members of one thing: compilers differ in which comes first. */
int64_t sim_draw(struct rt_rand *r, int64_t below);

/* ---- sim_progress.c ---- */

struct sim_client;

/* Repairs all faults, and fails unless the ensemble recovers. */
void progress_demand(struct sim *sim);
/* What this run's slow links and disks add to one commit; 0 if it has none. */
int64_t progress_round_us(const struct sim *sim);
/* A deadline for something that takes `us` and so many commits, after a member has caught up. */
int64_t progress_allow_us(const struct sim *sim, int64_t us, int64_t rounds);
/* Whether the client may send a request now. After the repair, the load stays within the ensemble's capacity. */
bool progress_admits_request(struct sim_client *c);

/* ---- sim_server.c ---- */

#define SIM_READS 32

/* The latest ReadIndex requests since a server's start. */
struct sim_reads {
	uint64_t newest;
	struct sim_read {
		uint64_t number;
		uint64_t applied; /* by anybody, when it was made */
	} recent[SIM_READS];
};

enum sim_directory { SIM_LOG_DIR, SIM_DATA_DIR, SIM_DIRECTORIES };

struct sim_pace {
	int64_t turn_us;            /* that is added to each turn of the directory's worker */
	int64_t until_us;           /* of its latest stall */
};

/* What sim_readiness.c saw at a server's last turn. The times say when something was last so. */
struct sim_readiness {
	bool serves, leads, is_settled, has_slow_log;
	uint32_t members, voters; /* masks */
	uint64_t term, applied, committed, slices;
	int64_t applied_us;   /* it applied an entry */
	int64_t slice_us;     /* its store thread did a slice of work */
	int64_t caught_up_us; /* it had applied all that it knew to be committed */
	int64_t applying_us;  /* it applied an entry, or had none waiting */
	int64_t commit_us;    /* likewise, of commits */
	int64_t admitting_us; /* it took its clients' writes */
	int64_t flushing_us;  /* its state file did not stop them */
	int64_t fast_us;      /* its syncs were not those of a saturated disk */
	int64_t unfit_us;     /* it could not have taken over */
	int64_t excused_us[SIM_DIRECTORIES]; /* that directory gave it no reason to leave */
};

struct sim_server {
	struct sim *sim;
	uint32_t id;
	struct inproc *p;                   /* NULL before its first start */
	bool runs;                          /* its process does, */
	bool up;                            /* and has an ensemble, a node and shards */
	uint8_t ensemble_id[MEET_ID_BYTES]; /* of its data, as of its last start; zeros: none */
	bool has_history;                   /* and they have held an entry */
	bool has_term;                      /* or at least a term, in this process */
	uint64_t starts;                    /* of processes with this id */
	int64_t unable_ms; /* by its clock: when it last could not have proposed an expiry */
	int64_t calm_us; /* since when it has run without a pause */
	struct admit admit;
	struct rt_buf hello; /* that it says */
	int64_t paused_until_us;
	int64_t slow_output_ms; /* see next_output_ms in inproc.h */
	struct sim_event *missed; /* meanwhile, oldest first */
	struct sim_event awake;
	int64_t clock_ms; /* what its clock was at the world's beginning */
	int64_t ppm;      /* that it is faster than the world's */
	int64_t wall_ms;  /* likewise, of the time of day */
	struct sim_event io[SIM_SHARDS], core, disk, log, store, store_due, meet, restart, start,
		stop, stun, relapse;
	struct sim_data *data;
	struct sim_recorder *recorder; /* NULL in a run without histories */
	struct sim_audit *audit;       /* likewise, without audit logs */
	struct sim_reconfig *reconfig; /* a client's that is under way; or NULL */
	struct sim_backup *backup;     /* likewise */
	int64_t backup_due_us;
	struct sim_archive *archive;
	int64_t snapshot_zxid; /* of the latest that it has received */
	int64_t overflow_revision; /* up to which its stalled archive has dropped changes */
	struct sim_reads reads;
	struct {
		bool tight;
		uint64_t limit_bytes; /* of its tree, by its own budget; 0 for none */
		uint32_t peers;       /* that it takes for members: a mask */
		int64_t unheeded_us;  /* since when it ignores another's limit; 0: it does not */
	} memory;
	bool broken;            /* an error of the disk ends the process */
	struct sim_pace paces[SIM_DIRECTORIES];
	struct sim_readiness readiness;
	uint64_t leads;         /* term in which it does; 0 when it does not */
	struct rt_list conns;   /* of clients */
	uint64_t handovers;     /* for being slow, by this process */
	uint64_t snapshots_ended; /* installed or rejected, in all its lives */
	uint32_t bad_loads;       /* so many of its next snapshots pass verification, and then fail to load */
	uint32_t reloads;         /* of its old tree, after that */
};

void server_init(struct sim *sim, uint32_t id);
void server_done(struct sim_server *s);
void server_start(struct sim_server *s);
/* Its process ends. What its log was not done with is done in order, or some of it; or the machine is gone, with what
 * it had not synced. */
enum sim_end { SIM_STOPPED = 1, SIM_KILLED, SIM_POWER };
void server_crash(struct sim_server *s, enum sim_end how);
/* An empty machine, not yet started, takes the id of a server that is up. The old process reaches no member any more,
 * and goes on serving the clients that it has, as servers[SIM_REPLACED]. */
void server_replace(struct sim_server *s);
/* The newest members that the leader has: a mask; 0 without a leader. */
uint32_t server_members(struct sim *sim);
/* Its configuration names every server that there has been so far. */
void server_name_all(struct sim_server *s);
void server_pause(struct sim_server *s, int64_t for_us);
/* It is about to stop. */
void server_hand_over(struct sim_server *s);
/* Its shards do what they do last before an orderly stop. */
void server_stop_shards(struct sim_server *s);
/* To be called after anything was done with s->p: plans its next turns. */
void server_look(struct sim_server *s);
/* True when the server stands still: the event comes again when it goes on, in the order of all others. */
bool server_sleeps(struct sim_server *s, struct sim_event *event);
/* What its monotonic clock shows at that time of the world. */
int64_t server_clock_ms(const struct sim_server *s, int64_t at_us);
/* Sets its clock for what is done with it now. */
struct inproc *server_now(struct sim_server *s);
/* The one of the newest term; NULL for none. */
struct sim_server *server_leader(struct sim *sim);
/* Whether nothing is, or lately was, between it and the leader: what it hears of clients then counts. */
bool server_in_contact(const struct sim_server *s);
/* One with a session. */
bool server_has_client(const struct sim_server *s);

/* ---- sim_reads.c ---- */

/* Called after each step of the server's node. */
void reads_check(struct sim_server *s);

/* ---- sim_data.c ---- */

void data_new(struct sim_server *s);
void data_free(struct sim_server *s);
/* The server lines of its configuration, as masks; while its process does not run. */
void data_configure(struct sim_server *s, uint32_t servers, uint32_t observers);

/* A process's life. data_open reads log and state file back and sets s->admit up; false: not now. data_meet until it
 * has an ensemble; data_start hands the node to s->p, for inproc_start. data_end is the last that a server does which
 * is up, before inproc_kill; data_close is the end of every process. */
bool data_open(struct sim_server *s, const struct admit_hooks *hooks);
enum data_met { DATA_WAITS, DATA_MET, DATA_FAILED } data_meet(struct sim_server *s);
void data_start(struct sim_server *s);
void data_end(struct sim_server *s, enum sim_end how);
void data_close(struct sim_server *s);
void data_power_fails(struct sim_server *s);
/* s->data has come from another struct. Its disk does nothing any more. */
void data_adopt(struct sim_server *s);

/* For other parts of the process, before they call daemon/disk/data. */
struct data *data_enter(struct sim_server *s);

/* The core's part, as in daemon/disk/data/data.h. */
struct run_letter;
void data_tell_core(struct sim_server *s, struct run_letter *letter);
void data_read_letters(struct sim_server *s);
bool data_begin_turn(void *server);
void data_effects(struct sim_server *s, const struct node_effects *fx);
void data_install(void *server, struct feed_batch *fb);
void data_applied(struct sim_server *s, const struct feed_batch *fb);
bool data_end_turn(void *server, const struct node_status *st);

/* When each part wants its next turn, by the server's clock, and whether messages wait for the workers. */
struct data_due {
	int64_t core_ms, log_ms, store_ms;
	bool log_letters, store_letters;
} data_due(struct sim_server *s);
/* The log worker's next turn is for the messages that there are now. A turn may leave the server broken. */
void data_sync_begins(struct sim_server *s);
void data_log_turn(struct sim_server *s);
void data_store_turn(struct sim_server *s);

/* What happens to disks: all is lost; bytes change; it fails; it is full. */
void data_lose(struct sim_server *s);
void data_spoil(struct sim_server *s);
bool data_is_spoilt(const struct sim_server *s); /* and nobody has looked at it since */
bool data_is_troubled(const struct sim_server *s); /* it is short of space, or fails */
bool data_was_troubled(const struct sim_server *s); /* at any time since its start */
void data_fail(struct sim_server *s);
enum sim_room { SIM_ROOMY, SIM_LOW, SIM_FULL };
void data_fill(struct sim_server *s, enum sim_room room);
void data_mend(struct sim_server *s);

/* ---- sim_memory.c ---- */

/* The key memoryBudgetBytes for this start. */
int64_t memory_draw_budget(struct sim_server *s);
/* Stops the server if it has too little, and gives it enough from its next start on. */
void memory_heal(struct sim_server *s);
/* After each turn of the core. limit_bytes: of its tree, by its own budget. */
void memory_check(struct sim_server *s, const struct node_status *st, uint64_t limit_bytes);

/* ---- sim_net.c ---- */

/* The latest snapshot that was sent on a link. */
struct sim_transfer {
	uint64_t number;
	uint64_t sent; /* bytes, by then: */
	int64_t sent_us;
	uint64_t disturbances; /* at its start */
	bool disturbed, idle_at_start;
};

/* The way from one server to another: who sends has made the connection. */
struct sim_link {
	uint32_t from, to;
	bool blocked;    /* nothing gets from here to there */
	int64_t calm_us; /* since when that is so */
	int64_t listed_us; /* since when `from` counts `to` as a member; it neither probes nor answers others */
	bool rejects;    /* a firewall says so, with resets */
	int64_t stalled_until_us; /* see net_stall */
	uint32_t max_bytes;       /* of a message that gets through; 0 for any */
	bool is_clogged;          /* by a larger one, until the connection ends */
	bool wanted;     /* by the server that sends */
	bool open;
	int64_t opened_us;
	uint64_t epoch;        /* of the connection */
	int64_t last_us;       /* when the newest message arrives */
	struct sim_event dial; /* or, when it is open, its end */
	struct rt_list stuck;  /* messages that wait until it is not blocked */
	struct sim_event flow; /* then */
	uint32_t tries;
	int64_t busy_until_us; /* with what is queued */
	struct sim_transfer transfer;
};

/* A client's connection. */
struct sim_conn {
	struct rt_list link; /* in its server */
	struct sim_server *server;
	struct sim_client *client;   /* NULL when it has closed its end */
	struct inproc_client *there; /* NULL when the server has, or is down */
	bool dead;                   /* a partition swallows everything; nobody is told */
	bool closing, one_sided;     /* see net_close_server_side: it will happen, or has */
	int64_t lag_us;              /* of the last replies then */
	int64_t session_id;          /* of a holder, once its handshake is answered, */
	int32_t grace_ms;            /* and the grace period that it uses here */
	size_t read;                 /* bytes that the server has taken */
	int64_t up_us, down_us;      /* when the newest bytes arrive */
	uint32_t refs;               /* both ends, and what is on its way */
	int64_t answer_us;           /* its handshake's answer arrives no earlier */
	struct sim_tap tap;
};

void net_init(struct sim *sim);
void net_done(struct sim *sim);
void net_send(struct sim_server *from, uint32_t to, struct rt_slice message);
/* For its admit. */
struct admit_hooks net_hooks(struct sim_server *s);
/* The process is gone. */
void net_server_down(struct sim_server *s);
/* Directed: a mask of receivers for each sender. Packets vanish, or are rejected. */
void net_cut(struct sim *sim, const uint32_t blocked[SIM_SERVERS + 1], bool rejects);
/* The present connection stays open and carries nothing until then, not even the news of its other end's death. With
 * INT64_MAX only its sender can end that, also after the repair. A new one works. */
void net_stall(struct sim *sim, uint32_t from, uint32_t to, int64_t until_us);
void net_break(struct sim *sim, uint32_t from, uint32_t to);
/* Larger messages no longer get to that server, or from it; 0 lifts the limit. */
void net_limit_messages(struct sim_server *s, bool is_incoming, uint32_t max_bytes);
#define SIM_HEARTBEAT_BYTES 90u /* enough for one, and for its reply */
/* How long the link is busy with so many bytes. */
int64_t net_carry_us(const struct sim *sim, const struct sim_link *l, int64_t bytes);
/* Whether a server that is up still uses a stalled connection. */
bool net_has_stall(const struct sim *sim);
/* A server without an ensemble sends nothing, so only TCP's keepalive ends its stalled connections. This does so. */
void net_keep_alive(struct sim *sim);
/* When all links will have sent what is queued now. */
int64_t net_drained_us(const struct sim *sim);

struct sim_conn *net_connect(struct sim_client *c, uint32_t server);
void net_client_send(struct sim_conn *conn, struct rt_slice bytes);
void net_client_close(struct sim_conn *conn);
/* As a proxy may do: behind the client's next bytes the server sees an end. The client sees none, and gets the last
 * replies so much later. */
void net_close_server_side(struct sim_conn *conn, int64_t lag_us);
/* What is sent from now on is held up for so long, in each direction. */
void net_stall_client(struct sim_conn *conn, int64_t requests_us, int64_t replies_us);
/* Nothing gets through any more. */
void net_silence(struct sim_conn *conn);
/* Takes what a server's clients are sent. */
void net_flush(struct sim_server *s);

/* ---- sim_transfer.c ---- */

/* For each message, before it is queued on the link. */
void transfer_watch(struct sim *sim, struct sim_link *l, struct rt_slice message);

/* ---- sim_speed.c ---- */

/* After each turn of a server. */
void speed_check(struct sim_server *s, const struct node_status *st);
/* Whether the leader is so much slower than a majority that it has to hand over. */
bool speed_leader_must_go(struct sim *sim);

/* ---- sim_client.c ---- */

enum client_phase { CLIENT_AWAY = 1, CLIENT_CONNECTING, CLIENT_OPEN, CLIENT_DEAD };

struct client_op {
	int32_t xid;
	int32_t op;
	uint32_t path;   /* number of the register */
	int64_t floor;   /* zxid: somebody was told of it before this was sent */
	uint64_t number; /* of the last value that it writes */
	bool is_read, watch;
};

#define CLIENT_OPS 32u

struct sim_client {
	struct sim *sim;
	uint32_t id;
	enum client_phase phase;
	struct sim_conn *conn; /* with libpando, that of cl_slot */
	struct sim_slot {
		uint32_t id;
		struct sim_conn *conn;
		struct rt_buf in;
		bool has_ended; /* after those bytes */
	} slots[CL_LINKS];
	uint32_t slots_version;
	struct rt_buf in;
	struct sim_event act;
	int64_t session_id;
	uint8_t passwd[16];
	int32_t timeout_ms;
	int64_t zxid;  /* newest seen */
	int64_t floor; /* reads must see this: there was a sync */
	int64_t heard_us, sent_us, since_us;
	int32_t xid;
	struct client_op ops[CLIENT_OPS];
	uint32_t op_first, op_count;
	uint32_t connections; /* that libpando has opened */
	int64_t armed[SIM_PATHS]; /* zxid as of which it watches; 0 when it does not */
	uint64_t writes;          /* made: each has a value of its own */
	uint32_t unreachable;     /* mask of servers */
	uint32_t only;            /* server that it uses; 0 for any */
	int64_t pause_us;         /* between what it does, at most */
	int64_t next_request_us;  /* see progress_admits_request */
	uint64_t answered;
	uint32_t name;
	enum client_kind { CLIENT_STOCK, CLIENT_USER, CLIENT_HOLDER, CLIENT_KEYS } kind;
	struct user *user;
	struct holder *holder;
	struct keys_client *keys;
	struct consul_client *consul; /* beside `keys` */
	struct program *programs; /* of a holder: see sim_recipes.h */
	int64_t asleep_us; /* the machine stands still until then */
	int64_t clock_ms, ppm;
	struct sim_event due;
};

void client_init(struct sim *sim, uint32_t id);
void client_done(struct sim_client *c);
void client_received(struct sim_conn *conn, struct rt_slice bytes);
void client_lost(struct sim_conn *conn);
/* Its machine stands still: it neither reads nor writes. */
void client_pause(struct sim_client *c, int64_t for_us);
/* It ends without a word, or begins anew. */
void client_die(struct sim_client *c);
void client_begin(struct sim_client *c);
/* 0 for none. */
int64_t client_session(const struct sim_client *c);

/* ---- sim_slots.c ---- */

/* Keep bytes, or the connection's end, until the client runs. */
void slots_arrived(struct sim_conn *conn, struct rt_slice bytes);
void slots_ended(struct sim_conn *conn);
bool slots_have_input(const struct sim_client *c);
/* Opens and closes connections until they are those that the state machine wants. */
void slots_follow(struct sim_client *c, struct cl *cl, int64_t now_ms);
bool slots_are_current(const struct sim_client *c, const struct cl *cl);
/* Pass all input to the state machine, and all its output to the network. */
void slots_receive(struct sim_client *c, struct cl *cl, int64_t now_ms);
void slots_send(struct sim_client *c, struct cl *cl, int64_t now_ms);
/* Closes all, and prepares for a new state machine. */
void slots_close(struct sim_client *c);

/* ---- sim_user.c ---- */

void user_begin(struct sim_client *c);
void user_end(struct sim_client *c);
void user_act(struct sim_client *c);
/* One of its slots has input. */
void user_wake(struct sim_client *c);
int64_t user_session(const struct sim_client *c);
/* When its oldest request that was not answered was made; INT64_MAX for none. */
int64_t user_waits_since_us(const struct sim_client *c);
/* By what the library says, at this moment, by the client's own clock. */
bool user_believes(const struct sim_client *c, int64_t session_id);

/* ---- sim_loop.c ---- */

/* Before any call of libpando for that client. */
void loop_enter(struct sim_client *c);
/* Where getrandom has its bytes from. */
void loop_random(struct rt_rand *r);

/* ---- sim_holder.c ---- */

void holder_begin(struct sim_client *c);
void holder_end(struct sim_client *c);
void holder_act(struct sim_client *c);
/* Sends a read, and keeps what it holds. */
void holder_read(struct sim_client *c);
/* Drops the lock, and asks for it at once. */
void holder_ask_again(struct sim_client *c);
/* One of its slots has input. */
void holder_wake(struct sim_client *c);
int64_t holder_session(const struct sim_client *c);
/* Of any kind of client: whether it was told that it has the lock, and how long it has been promised that session. */
bool holder_has_lock(const struct sim_client *c);
int64_t holder_session_left_ms(struct sim_client *c, int64_t session_id);
/* Whether a program must have been told by now of whatever it has lost with that session. */
bool holder_must_know(const struct sim_client *c, int64_t session_id);

/* ---- sim_check.c ---- */

struct check_entry {
	uint64_t digest; /* of the state after it; 0 while nobody has said */
	uint64_t members; /* check_value of /zookeeper/config, if it changes that */
	uint8_t kind, level;
	int64_t time_ms; /* that it says */
	/* Of a client's request. */
	int64_t session_id;
	uint32_t generation;
	uint64_t number;
	struct check_proposal *proposals; /* every entry that a log has had at this index */
	int64_t made_us;                  /* when a leader made the one that was applied */
	int64_t applied_us; /* by the first */
};

struct check_session {
	int64_t id;
	uint32_t generation;
	int32_t timeout_ms;
	uint64_t number;       /* of its last write in this generation */
	int64_t touched_us;    /* last time that a server in contact heard the client */
	int64_t grace_over_us; /* the earliest end of a grace period since its last attach; or 0 */
	int64_t promised_us;   /* the latest time until which a holder could rely on it */
	int64_t closed;        /* zxid */
	struct check_promise { /* the newest request that each server has answered, handshakes excepted */
		int64_t sent_us;
		uint64_t starts; /* says which process did */
	} promises[SIM_SERVERS + 1];
};

/* A change of a node, as a watch of the whole tree is told it. */
struct check_event {
	int64_t zxid;
	int type;      /* as in pando.h */
	uint64_t path; /* check_value of it */
};

/* Whoever writes has a name, and values "name.number" with numbers that grow. */
struct check_name {
	uint64_t written;  /* the last */
	uint64_t answered; /* likewise: nothing up to it may be written any more */
	uint8_t *was;      /* written, by number */
	uint64_t was_cap;
};

struct sim_check {
	struct safety safety;
	struct check_entry *entries; /* by index */
	uint64_t entry_cap;
	uint64_t applied; /* by anybody */
	uint64_t newest_term; /* that has had a leader */
	int64_t told;     /* zxid: the newest that any client was told of */
	struct model model;
	size_t compared;   /* changes of the model's tree that the servers have made too */
	uint64_t modelled; /* replies held against the model */
	size_t keys_compared; /* as `compared`, of its keyspace's events */
	uint64_t key_replies, key_events, key_compacted, leases_expired;
	struct consul_model *consul; /* or NULL */
	uint64_t consul_locks, consul_delayed, consul_wakes;
	struct check_event *events;
	size_t event_count, event_cap;
	struct check_name *names;
	uint32_t name_count;
	struct rt_set sessions;
	uint8_t level;     /* of the newest write */
	int64_t time_ms;   /* the latest of all entries */
	int64_t fence;     /* of the lock's newest holder */
	int64_t healed_us; /* since when all is well; 0 in a bad time */
	uint64_t locks, fenced_off, refused;
	struct recipes_check *recipes;
	uint64_t grants, items, barriers, updates; /* of the other recipes */
	uint64_t policies, forbidden; /* changes of roles, and writes that they refused */
	uint64_t expired, reads, writes, told_events, syncs, installs, damages, changes;
	uint64_t unharmed, broken; /* disks */
	uint64_t nodes_expired, grace_expired, terminated;
	uint64_t stalls, joins, rollouts, second_trees, stranded, handovers;
	uint64_t crashes, cuts, strays, redials, replaced;
	uint64_t chunks, member_lists; /* of snapshots; that any server has taken up */
	uint64_t folded, dropped; /* changes, by the histories' queues */
	uint64_t audited, reconfigs, backups, key_pages;
	struct rt_buf audit_events; /* hashes of those that no client has accounted for */
	uint64_t thinned; /* segments */
	uint64_t past_trees, past_times, past_unknown, past_refused;
	uint64_t masks; /* a bit for each way in which the six links of three servers were cut */
};

void check_init(struct sim *sim);
void check_done(struct sim *sim);
/* Hooks of every server. */
void check_logs(struct sim_server *s, const struct raft_entry *e);
void check_applies(struct sim_server *s, const struct raft_entry *e);
void check_applied(struct sim_server *s, const struct feed_batch *fb);

struct check_session *check_session(struct sim *sim, int64_t id);
/* zxid of the register's first change after that one; INT64_MAX for none. */
int64_t check_changed(struct sim *sim, uint32_t path, int64_t after);
/* A server in contact with the leader has read bytes of that session's client. */
void check_touch(struct sim *sim, int64_t session_id);
uint64_t check_value(struct rt_slice data);
/* What clocks may differ in that time. */
int64_t check_clocks_ms(int32_t timeout_ms);
uint32_t check_name(struct sim *sim);
bool check_was_written(const struct sim *sim, uint32_t name, uint64_t number);
/* The client has the answer to that write: it will not be applied from now on. */
void check_answered(struct sim *sim, uint32_t name, uint64_t number);
/* Number i of all changes of nodes; NULL when it has not happened yet. */
const struct check_event *check_event(const struct sim *sim, size_t i);
/* Number of the first one after that zxid. */
size_t check_first_event(const struct sim *sim, int64_t zxid);
/* All sessions whose clients are gone have ended. */
bool check_sessions_over(struct sim *sim);

/* ---- sim_grace.c ---- */

/* The grace period of a new holder; 0 for none. */
int32_t grace_draw_ms(struct sim_client *c);
/* Kills the lock's holder, or has a proxy or the server close its connection; without a holder, that client. */
void grace_fault(struct sim *sim, struct sim_client *c);
/* A server that still has the connection is told that the other side has closed it. */
void grace_sees_close(struct sim *sim, const struct sim_conn *conn);
/* Whether the session's grace period was over when its expiry was proposed. */
bool grace_allows_expiry(struct sim *sim, const struct check_session *x, int64_t proposed_us);

/* ---- sim_terminate.c ---- */

/* Whether this client logs in as the super user to end sessions. */
bool terminate_is_admin(const struct sim_client *c);
/* Now and then, for that client: appends the body of a request to end one. */
bool terminate_draw(struct sim_client *c, struct rt_buf *body);
/* Whether the session was ended without the wait, so that its client may rightly still believe in it. */
bool terminate_was_forced(const struct sim *sim, int64_t session_id);
/* When any session ends. A terminated one must have outlasted all promises, also if its client has heard since. */
void terminate_check_end(struct sim *sim, const struct check_session *x);
/* For each reply: a server that has applied a session's termination answers its client no more. */
void terminate_check_reply(struct sim_client *c, int64_t zxid);

/* ---- sim_time.c ---- */

/* Sets the server's wall clock up to a year wrong, or right again. */
void time_jump(struct sim_server *s);
/* A node is deleted: fails if it expires early. */
void time_check_expiry(struct sim *sim, const struct change *ch);
/* Whether a node that is bound to expire has been left unchanged since before that time. */
bool time_nodes_overdue(struct sim *sim, int64_t since_us);
/* Whether servers may have dropped the results of that ended session. */
bool time_results_expired(const struct sim *sim, const struct check_session *x);

/* ---- sim_shrink.c ---- */

#define SIM_FAULTS 4096u /* that can be left out one by one */

/* What is left of a run. The same faults come at the same times, whichever are left out. */
struct sim_part {
	const struct sim_scenario *scenario; /* or NULL */
	uint32_t clients; /* at most; 0: all */
	uint32_t faults;  /* the first so many, then all is mended; 0: all */
	uint32_t minutes; /* bad times follow each other for at least so long */
	bool without[SIM_FAULTS + 1];
};

/* "3-5,8"; false when it is none. */
bool part_read(struct sim_part *part, const char *list);
/* The options that make it. */
void part_print(const struct sim_part *part);
/* Leaves out of a run that fails what it also fails without, and shows the rest. 1; or 0 when it does not fail. */
int shrink(uint64_t seed, struct sim_part *part,
	void (*run)(uint64_t seed, const struct sim_part *part, bool verbose));
/* To be called before a run fails. */
void shrink_note(const struct sim *sim);

/* ---- sim_timeline.c ---- */

enum sim_shown { SIM_DOWN, SIM_LOOKING, SIM_FOLLOWING, SIM_LEADING, SIM_PAUSED };

struct sim_timeline;
/* Nothing is kept of a run that was not begun so. */
void timeline_begin(struct sim *sim);
void timeline_done(struct sim *sim);
/* From now on the lane (a server's number, or timeline_link) shows that; number: a term. */
void timeline_mark(struct sim *sim, uint32_t lane, uint32_t value, uint64_t number);
static inline uint32_t timeline_link(uint32_t from, uint32_t to) { return from * 16 + to; }
/* Something is done to that server, or with 0 to clients or all. Static text. */
void timeline_fault(struct sim *sim, uint32_t server, const char *what);
void timeline_end(struct sim *sim, const char *what);
/* False, with errno, when the file cannot be written. */
bool timeline_write(struct sim *sim, const char *path);

/* ---- sim_operator.c ---- */

struct sim_operator {
	bool careless;    /* starts servers late, and wiped ones with their old files */
	bool autocreate;  /* the key db.autocreate */
	int64_t wait_ms;  /* the key bootstrapWaitMs */
	bool false_start; /* a sole founder loses its first ensemble */
	uint32_t dropout; /* a founder that stops as soon as it has begun; 0: none */
	uint8_t ensemble_id[MEET_ID_BYTES]; /* the real one; zeros until it has had a leader */
	int64_t led_us;                     /* since when it has one, after healing */
	struct sim_event grow, strand;
};

/* After plan_draw, which it may overrule. */
void operator_begin(struct sim *sim);
/* When a founder is first started. */
int64_t operator_start_us(struct sim *sim);
/* Empties the disk of a server that is down. */
void operator_wipe(struct sim_server *s);
/* Wipes one, and starts all that are down, perhaps while those that ran are away. */
void operator_outage(struct sim *sim, struct sim_server *wiped);
/* After the first, the second is called until it is true: there is a leader, every server has
 * started, and second trees have been set aside. */
void operator_heal(struct sim *sim);
bool operator_settles(struct sim *sim);
/* A server makes up an ensemble id; starts its node with one; leads. */
void operator_sees_founding(struct sim_server *s);
void operator_sees_start(struct sim_server *s, const uint8_t ensemble_id[MEET_ID_BYTES]);
void operator_sees_leader(struct sim_server *s);
/* Whether its data are of another ensemble than the real one. */
bool server_is_foreign(const struct sim_server *s);

/* ---- sim_faults.c ---- */

struct sim_plan {
	uint32_t servers, clients;
	bool old;           /* some run the version before this one, until they are started again */
	uint32_t founders;  /* of the servers: members from the beginning */
	int32_t timeout_ms; /* of sessions, at least */
	/* Limits of the servers, as in inproc_config; low enough to be met, or 0. */
	uint32_t writes_in_flight, writes_in_flight_all, history_bytes, renew_steps;
	bool throttles; /* and so are those at which writes wait for the disk */
	/* For the whole run, links to and from the servers in the mask `far` take this much longer each way. */
	int64_t latency_us;
	uint32_t far;
	/* Likewise, those of `narrow` carry only so much, and the disks of `slow` take this much longer. */
	int64_t bytes_per_s, sync_us;
	uint32_t narrow, slow;
	/* Handshakes and their answers are late or lost, each server has its own limits of session timeouts,
	 * and servers without a quorum are read-only. */
	bool has_bad_handshakes;
	/* Of the bad time that is: */
	bool healed;       /* it is over */
	int64_t faults_us; /* how long things go wrong */
	int64_t pause_us;  /* between two faults, at most */
	uint32_t weights[32];
	uint32_t weight_all;
	int64_t delay_us; /* between servers, at most, mostly */
	int64_t disk_us;  /* of a sync, at most, mostly */
	bool slow_store;  /* now and then the store worker takes seconds */
	uint32_t hiccup;  /* one message in so many is much later; 0 for none */
	uint32_t stray;   /* likewise, of raft's: it is lost, overtaken, or comes twice */
};

void plan_draw(struct sim *sim);
/* With --verbose: what is slow in this run. */
void plan_say(struct sim *sim);
/* The next bad time, of an ensemble that is well: other faults, and clients. */
void plan_next(struct sim *sim);
/* One fault, if it is not left out. Microseconds until the next. */
int64_t plan_act(struct sim *sim);
/* As a configuration names a member; in line, which is returned. */
struct rt_slice plan_member(char line[64], uint32_t id, bool observes);
/* Asks that server for a change of members, as a client does, and starts the one that it concerns. */
enum plan_role { PLAN_LEAVES, PLAN_OBSERVES, PLAN_VOTES };
void plan_ask(struct sim *sim, struct sim_server *asked, uint32_t id, enum plan_role role);
/* An entry has just been committed. */
void plan_committed(struct sim *sim);
/* Everything is mended. */
void plan_heal(struct sim *sim);

/* ---- sim_edits.c ---- */

struct sim_roster {
	uint32_t members, observers; /* masks; observers are members too */
};

struct sim_edits {
	struct rt_rand rand;
	bool enabled;    /* in this run, instead of reconfig */
	bool priorities; /* servers have a leaderPriority */
	bool bootstrapped, rolling, abandons;
	struct sim_roster now, next;
	uint32_t edited; /* servers whose file says `next`, or that have been stopped for it */
	struct sim_event step;
};

/* After plan_draw. */
void edits_init(struct sim *sim);
/* Gives a server that does not run the lines that the operator has written for it. */
void edits_configure(struct sim_server *s);
/* Whether the operator keeps it stopped. */
bool edits_is_retired(const struct sim_server *s);
/* Begins a rollout, unless one is under way. */
void edits_begin(struct sim *sim);
/* For each committed entry_members. */
void edits_check(struct sim *sim, struct rt_slice members);
/* When all is mended: completes or reverts the rollout, and waits until the members match. */
void edits_finish(struct sim *sim);

struct sim {
	uint64_t seed;
	const struct sim_part *part;
	bool verbose;
	struct sim_timeline *timeline; /* or NULL */
	const char *timeline_path;
	int64_t now_us;
	int64_t order; /* of the newest event that was set */
	struct rt_heap queue;
	uint64_t hash;
	uint64_t steps;
	struct rt_rand faults, net, disk, turns, load;
	struct sim_plan plan;
	struct sim_edits edits;
	struct sim_operator ops;
	struct sim_server servers[SIM_SERVERS + 1];
	struct sim_link links[SIM_SERVERS + 1][SIM_SERVERS + 1];
	struct sim_client clients[SIM_CLIENTS];
	struct sim_check check;
	struct {                /* see sim_readiness.c */
		uint32_t leader;  /* the latest; 0 for none */
		int64_t from_us;  /* the ensemble is calm from then on, unless something happens */
		int64_t pace_us;  /* when a log last became slow or fast */
		uint64_t departures; /* of members that stopped serving or leading in a calm */
	} calm;
	int64_t trouble_us;     /* when something between servers last changed */
	uint32_t voters_min;    /* of all configurations that were asked for */
	struct sim_event power; /* fails everywhere */
	bool power_waits;       /* until something is committed: then it matters what is durable */
	uint64_t faults_done;
	uint64_t bad_times;
};

/* A clock's rate. Two differ by up to the 1 % that guarantees.md allows, and half are at an end of that range. */
#define SIM_PPM_MAX 4975
static inline int64_t sim_draw_ppm(struct rt_rand *r)
{
	int64_t ppm = sim_draw(r, 4 * SIM_PPM_MAX + 1) - 2 * SIM_PPM_MAX;
	return ppm < -SIM_PPM_MAX ? -SIM_PPM_MAX : ppm > SIM_PPM_MAX ? SIM_PPM_MAX : ppm;
}

#endif
