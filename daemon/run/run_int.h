/* Inside of daemon/run: the threads and what they share. No other module takes the tree's lock.
 *
 * Threads: I/O 1..N (run_io.c), core (run_core.c, on the process's first thread), log and store (run_disk.c), and one
 * that waits for signals; I/O threads have a helper (run_helper.h), and run_dynamic.c may have a thread. The first four
 * have mailboxes. What travels between core, log and store is in data/data_messages.h; the rest:
 *
 *   I/O <-> core   srv_message.h                      bounded by the writes in flight and the connections
 *   I/O  -> login  credentials (auth_thread.h)         one a connection; and what they prove
 *   I/O  -> history  queries (history_thread.h)       one a connection; and their answers
 *   I/O  -> I/O    accepted sockets, parts of four-letter answers
 *
 * While there is little to do, an I/O thread or the log thread stands in for a core that sleeps (core_hand): see
 * os_mail.h. "The core's" means whoever has that part now. The core in turn stands in for an I/O thread that
 * sleeps, to send a few replies and events. */
#ifndef PANDO_RUN_INT_H
#define PANDO_RUN_INT_H

#include <pthread.h>
#include <stdatomic.h>

#include "daemon/archive/archive_thread.h"
#include "daemon/audit/audit_thread.h"
#include "daemon/backup/backup_thread.h"
#include "daemon/base/srv_gate.h"
#include "daemon/core/replica/replica.h"
#include "daemon/disk/data/data.h"
#include "daemon/front/port/channel/channel.h"
#include "daemon/history/history_thread.h"
#include "daemon/net/auth/auth_thread.h"
#include "daemon/net/transport/pr.h"
#include "daemon/net/transport/tr.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_heap.h"
#include "daemon/os/os_rwlock.h"
#include "daemon/os/os_say.h"
#include "daemon/os/os_thread.h"
#include "daemon/run/run_helper.h"
#include "daemon/run/run_http.h"
#include "daemon/run/run_keyspaces.h"
#include "daemon/run/run_messages.h"
#include "daemon/run/run_recent.h"
#include "daemon/run/run_stages.h"

/* What every reading thread writes in each turn has cache lines of its own. CPUs fetch them in pairs. */
#define OWN_CACHE_LINES _Alignas(128)

struct run_io {
	OWN_CACHE_LINES struct replica_shard shard; /* first */
	struct run *run;
	uint32_t number;
	pthread_t thread;
	struct run_mail mail;
	struct tr_loop *loop;
	struct login_shard *logins;
	struct channel *channel; /* from its HTTP worker, or NULL */
	bool stopping;
	atomic_bool idle; /* while stopping: everything it has read is answered */
	int64_t stop_by_ms;
	struct say_limiter slow_turn, slow_lock, refused, trouble;
};

/* How this server stood at the end of the core's last turn. */
struct run_standing {
	pthread_mutex_t mutex;
	pthread_cond_t changed; /* its role */
	struct node_status status;
	struct keyspace_health etcd, consul;
};

/* What the I/O threads have together. */
struct run_clients {
	struct tenants *tenants;
	pthread_mutex_t tenants_mutex;
	pthread_mutex_t gate_mutex; /* of the next two */
	struct run_gate gate;
	struct say_limiter gate_limiter;
	uint32_t next_io; /* of the next accepted socket */
	struct run_helper helper;
	pthread_t helper_thread;
};

/* For monitoring; the data directory has its own. */
struct run_counters {
	atomic_ullong http_access_refused,
		http_access_would_refuse; /* the shards count the others */
#define SERVER_COUNTER(field, ...) atomic_ullong field;
#include "daemon/base/counters.def"
};

/* A listening socket for clients. */
struct run_port {
	int fd;           /* -1: there is no such port */
	const char *host; /* as configured; NULL for all addresses */
	uint16_t number;
};

struct run_tls {
	struct tls_context
		*clients; /* NULL without a certificate; there may be one without a TLS port */
	struct tls_context *peers; /* NULL unless the peer port takes TLS */
	struct tls_context
		*admin; /* NULL unless admin.serverPort presents the peers' certificate */
	bool watching;  /* the rest is in use */
	pthread_t thread;
	struct run_mail mail; /* is only poked */
	atomic_bool reload_wanted, stopping;
	struct audit_recorder audit;
};

/* Election timeouts after which a silent connection to a peer is closed. */
#define PEER_PATIENCE_ELECTIONS 4

struct run {
	const struct run_conf *conf;
	bool stopped_early; /* by a signal, before it served */
	char **argv;        /* of the process */
	int64_t start_ms;   /* monotonic */
	struct data data;
	OWN_CACHE_LINES struct os_rwlock tree;
	OWN_CACHE_LINES struct replica replica;
	struct run_standing standing;
	struct run_counters counters;
	struct run_stages stages;
	struct run_recent recent;
	struct run_port plain_port, secure_port;
	struct run_tls tls;
	_Atomic uint64_t setup_revision; /* its digest, as of the start or the last SIGHUP */
	struct archive_thread *archive;  /* or NULL */
	struct history_thread *history;  /* NULL without a history */
	struct audit_thread *audit;      /* NULL without audit.enable */
	struct audit_recorder recorder;  /* its way in, from any thread */

	/* The core's. */
	struct core *core; /* for who stands in for it; NULL when nobody may */
	struct data_core *data_core;
	struct pr *pr; /* the other servers; NULL for one whose configuration names none */
	struct rt_err peer_fault; /* why no other host can call; constant once the flag is set */
	atomic_bool has_peer_fault;
	struct admit admit;
	struct run_dynamic *dynamic; /* NULL until dynamicConfigFile is first rewritten */

	struct backup_thread *backups; /* NULL without backupDir */

	struct run_mail core_mail;
	struct run_mail log_mail;
	struct run_mail store_mail;
	pthread_t signals_thread;
	pthread_t log_thread;
	pthread_t store_thread;
	struct run_io ios[LIMIT_IO_THREADS];
	uint32_t io_count;
	struct run_clients clients;
	struct run_logins *logins;
	struct run_http *http; /* NULL without an HTTP port */
};

/* A letter for the core; if that sleeps, the calling thread does the core's turn itself. It must not hold the tree's
 * lock. */
void core_hand(struct run *r, struct run_letter *letter);
/* Sets up r->replica, after the data is read; io_hooks adds the hooks that take a shard. */
void core_init(struct run *r);
void io_hooks(struct replica_hooks *inout);
int64_t core_now_us(void *arg);
/* Takes the tree's lock, and reports a long wait. */
void run_lock_tree(struct run *r, bool writes, struct say_limiter *slow);
/* One event, its time filled in; what follows from it is done at the end of the core's turn. arg is the run. */
void core_step(void *arg, const struct node_event *ev);
/* Before the threads: starts the node, and the first entries go to the log before anything else can. */
void core_start(struct run *r);

/* The threads; arg is the run, or for io_main its run_io. */
void *core_main(void *arg);
void *log_main(void *arg);
void *store_main(void *arg);
void *io_main(void *arg);

/* run_disk.c: r->data and the three mailboxes that connect its parts, for r->conf. */
void disk_init(struct run *r);
void disk_done(struct run *r);

/* Before the threads: 0 or PANDO_E... with text. */
int io_init(struct run *r, uint32_t number, struct rt_err *ret_err);
void io_done(struct run_io *io);

/* run_peers.c. Listens for the other servers that the configuration names, if any: 0 or PANDO_E... */
int peers_open(struct run *r, struct rt_err *ret_err);
/* After start_recover. A server that has no log, or an empty one, waits here until there is an ensemble to belong to.
 * PANDO_EAGAIN when it is told to stop. */
int peers_begin(struct run *r, struct rt_err *ret_err);
/* Says where the configuration and the ensemble, which counts, name different servers; at a start. */
void peers_compare(struct run *r);

/* run_early.c: answers four-letter words on the client ports until early_stop. */
struct run_early;
int early_start(struct run *r, struct run_early **ret, struct rt_err *ret_err);
void early_stop(struct run_early *e);
/* Before core_start: why this server does not serve yet. Static text. */
void run_starting(struct run *r, const char *why, bool is_empty);
/* Answers a word from that alone. */
void words_answer_early(struct run *r, struct srv *shard, const struct srv_word *asked,
	struct say_limiter *refused);

/* run_words.c: words_part is called on every I/O thread, the others on the asker's; words_finish under the tree's lock
 * for reading. */
void words_begin(struct run_io *io, const struct srv_word *word, struct rt_slice path);
void words_part(struct run_io *io, struct io_gather *g);
void words_finish(struct run_io *io, struct io_gather *g);
/* Sends g, whose part and way back are set, to every shard; each may add line_bytes. It is freed when it is back. */
void gather_begin(struct run *r, struct io_gather *g, size_t line_bytes);
void gather_free(const struct run *r, struct io_gather *g);
/* A report with what g has gathered, under the tree's read lock; or, at any time, without g. */
struct admin_report;
void run_report(struct run *r, const struct io_gather *g, struct admin_report *ret);

/* How this server stood when the core last looked. */
void run_standing(struct run *r, struct node_status *ret);

/* run_dynamic.c, for the core. Has a thread of its own write the current members to
 * dynamicConfigFile, if there is one; dynamic_stop waits for that thread. */
void dynamic_save(struct run *r);
void dynamic_stop(struct run *r);

/* ---- run_ports.c ---- */

/* Binds r->plain_port and r->secure_port. 0 or PANDO_E... with text. */
int ports_bind(struct run *r, struct rt_err *ret_err);
/* Gives a loop the sockets, or duplicates of them. */
void ports_listen(const struct run *r, struct tr_loop *loop, bool duplicate);
/* For a loop that serves them. */
struct tr_options ports_options(const struct run *r);
/* Appends their addresses, for the log. */
void ports_describe(const struct run *r, struct rt_buf *out);

/* ---- run_tls.c ---- */

/* Reads the TLS files that conf names. 0 or PANDO_E... with text; run_tls_close is owed either way. */
int run_tls_open(const struct run_conf *conf, struct run_tls *tls, struct rt_err *ret_err);
/* From now on the files are reloaded when they change. */
void run_tls_watch(struct run_tls *tls, struct audit_recorder audit);
/* Has them reloaded soon, changed or not. */
void run_tls_reload(struct run_tls *tls);
/* After everything that uses the contexts. */
void run_tls_close(struct run_tls *tls);
/* Only stops the thread that run_tls_watch may have started, which reads the configuration. */
void run_tls_unwatch(struct run_tls *tls);

/* ---- run_relay.c ---- */

/* Who may take backups under this configuration. */
enum srv_backup_access backup_access(const struct run_conf *conf);
/* The to_driver and to_shard of replica_hooks. */
void relay_question(struct replica_shard *shard, struct srv_message *m);
void relay_answer(void *arg, struct srv_message *m);
/* For the threads that answer; arg is the run. */
void backup_reply(void *arg, struct backup_message *answer);
history_answer_fn history_reply;
archive_answer_fn archive_reply;
/* Its messages go to the core, which sends them, and which picks out those of other members' archives. */
archive_tell_fn archive_tell;
void sketch_send(struct run *r, struct core_sketch *letter);
void sketch_receive(struct run *r, uint32_t from, struct rt_slice message);

/* ---- run_names.c ---- */

/* Waits until a member's own name, *inout_host, resolves to an address of this host; *inout_host then points to that,
 * in `address`. NULL, an address in digits and a standalone server's name are left as they are. purpose: whom it will
 * listen for. 0, or PANDO_E... with text, also when the server is told to stop. */
int names_await(struct run *r, const char *purpose, const char **inout_host,
	char address[TR_ADDRESS_BYTES], struct rt_err *ret_err);

/* During the start: whether SIGTERM or SIGINT has come. Sets r->stopped_early. */
bool run_told_to_stop(struct run *r);

/* ---- run_memory.c ---- */

/* Fills in the default of memoryBudgetBytes and tunes the allocator for it; before heap_init. */
void memory_settle(struct run_conf *conf);

#endif
