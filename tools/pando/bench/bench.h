/* A load generator for anything that speaks the ZooKeeper client protocol, on raw sockets.
 *
 * It is built not to be the bottleneck. A worker is one thread with its own epoll, its own share of
 * the connections, one read buffer and one write buffer; a connection owns memory only for what a
 * read or a write left over. Requests are copied from a template in which three numbers are patched
 * (xid, parent, node), and the value; a turn on a connection is one read, the parse of all replies in it, and one
 * write of as many new requests. Nothing is allocated for a request and the clock is read once a
 * turn on a connection.
 *
 * Life cycle: bench_open (all sessions), any number of bench_run (one phase each), bench_close.
 * Whatever makes the measurement meaningless (a connection lost, a server that stands still, bytes
 * that cannot be a reply) ends the program with a message; a reply that is merely wrong is counted
 * as an error. Only bench_resume.h outlives a connection. */
#ifndef PANDO_BENCH_H
#define PANDO_BENCH_H

#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>

#include "libclient/tls/tls_connect.h"
#include "schema/runtime/rt_codec.h"
#include "tools/pando/cli/cmd.h"
#include "tools/pando/lib/wire/raw_login.h"

#define BENCH_DENIED "permission denied; log in, and name a node that you may write with --root"

enum {
	SERVERS_MAX = 16,
	PIDS_MAX = 16,
	THREADS_MAX = 64,
	PARENTS_MAX = 10000,   /* four digits in a path */
	NODES_MAX = 100000000, /* eight */
	HIST_SUB = 64,         /* buckets for one power of two: values are kept to 1.6 % */
	HIST_BUCKETS = 59 * HIST_SUB,
};

enum req_type {
	REQ_CREATE = 1,
	REQ_DELETE = 2,
	REQ_GET = 4,
	REQ_SET = 5,
	REQ_CLOSE = -11,
};

enum {
	ERR_NO_AUTH = -102,
	ERR_NODE_EXISTS = -110,
	ERR_NOT_EMPTY = -111,
	ERR_LOGIN_REQUIRED = -124,
	XID_EVENT = -1,
	XID_PING = -2,
	OP_PING = 11,
};

/* Nanoseconds in logarithmic buckets. */
struct hist {
	uint64_t n;
	uint64_t max;
	uint64_t bucket[HIST_BUCKETS];
};

/* A whole request; the offsets say where the digits of parent and node go (0: it has none). */
struct tmpl {
	uint8_t *p;
	uint32_t len;
	uint32_t parent_at;
	uint32_t node_at;
	uint32_t value_at, value_len;
	uint32_t reply_len; /* what a good reply's frame measures; 0: not checked */
};

/* What the workers send: a template, on which nodes, until when. */
struct phase {
	struct tmpl t[2];
	uint32_t share; /* per mille of requests that use t[0]; the rest t[1] */
	bool random;    /* nodes at random; otherwise each once, in order */
	bool own; /* as many as the worker issued in the phase before (to delete what it created) */
	uint64_t nodes;   /* random: how many there are */
	uint32_t parents; /* node i stands under parent i % parents */
	uint64_t count;   /* so many requests in all; 0: by time */
	uint64_t warm_ns; /* by time: replies before warm_ns are not counted, */
	uint64_t stop_ns; /* and none is sent after stop_ns (monotonic clock) */
	int32_t also_ok;  /* an error code that is as good as 0 */
};

struct server {
	union {
		struct sockaddr any;
		struct sockaddr_in v4; /* its port is also that of the next */
		struct sockaddr_in6 v6;
	} address;
	socklen_t address_len;
	char name[264]; /* HOST:PORT */
	char host[256]; /* as given, for TLS */
};

enum value_kind { VALUES_LETTERS, VALUES_RANDOM, VALUES_JSON };

/* Shorter values have no room for a document. */
#define JSON_BYTES_MIN 32

struct conf {
	struct raw_credentials credentials;
	struct tls_config *tls;            /* NULL: plain connections */
	struct server server[SERVERS_MAX]; /* connection i goes to i % servers */
	unsigned servers;
	unsigned threads;
	uint32_t connections;
	uint32_t in_flight;
	uint32_t size;
	enum value_kind values;
	int32_t timeout_ms;
	uint64_t rate; /* requests a second, of phases that end by time; 0: no bound */
};

/* A request that waits for its reply, found by xid. */
struct slot {
	uint64_t sent_ns;
	uint32_t reply_len;
};

struct conn {
	int fd;
	struct tls_stream *tls; /* of fd, or NULL */
	struct raw_login login;
	bool up; /* the handshake is answered, and the login accepted */
	bool closing;
	bool blocked; /* the kernel takes no more: `keep_out` or TLS's backlog waits for EPOLLOUT */
	uint32_t xid_sent;
	uint32_t xid_got;
	uint32_t xid_nudged; /* xid_sent when a ping was sent after it */
	uint32_t slot; /* where its ring of slots begins */
	int64_t zxid;  /* the greatest seen: replies never go back */
	int64_t session_id; /* 0 before the first handshake */
	uint8_t password[16];
	uint64_t opened_ns;
	uint64_t heard_ns; /* the last read */
	uint32_t hops;     /* how far down the list of servers it has moved */
	uint8_t *keep_in; /* the beginning of a frame, until its rest arrives */
	uint32_t keep_in_len, keep_in_cap;
	uint8_t *keep_out;
	uint32_t keep_out_len, keep_out_cap;
};

struct worker {
	const struct conf *conf;
	const struct phase *phase; /* NULL: nothing is sent by itself */
	unsigned index;
	int epfd;
	pthread_t thread;
	struct conn *conns;
	uint32_t conns_n;
	uint32_t ups;
	struct slot *slots;
	uint32_t slot_mask;
	uint8_t *in;
	size_t in_cap;
	uint8_t *out;
	size_t out_cap, out_len;
	uint64_t rng;
	uint64_t now;    /* as of the last turn on a connection */
	uint64_t due_ns; /* from when the next request is timed */
	uint64_t quiet_since;
	uint64_t quota; /* still to send in a phase with a count */
	uint64_t next;  /* next node in order */
	uint64_t issued;
	uint64_t began; /* the phase */
	double rate;    /* requests a nanosecond of this thread; 0: no bound */
	uint32_t turn;
	uint64_t outstanding;
	uint64_t done; /* good replies within the measured time */
	uint64_t errors;
	uint64_t exists; /* replies with also_ok */
	uint64_t events; /* notifications */
	int32_t granted_ms; /* the session timeout, which a server may have shortened */
	bool resumes;    /* a lost connection does not end the program */
	uint64_t disconnections, sessions_lost;
	struct hist hist;
};

struct bench {
	struct conf conf;
	struct worker *workers;
	atomic_bool end; /* bench_hold returns */
};

/* The sum over all workers of one phase. */
struct result {
	uint64_t done;
	uint64_t errors;
	uint64_t exists;
	uint64_t disconnections, sessions_lost;
	double seconds;
	double own_cpu;    /* seconds of this process */
	double server_cpu; /* and of the servers named by pid */
	struct hist hist;
};

/* ---- bench_io.c ---- */

__attribute__((noreturn, format(printf, 2, 3))) void die_with(
	enum status status, const char *fmt, ...);
#define die(...) die_with(FAILED, __VA_ARGS__)
uint64_t now_ns(void);

/* Builds a request whose path is `pattern`; "####" in it is the parent, "########" the node. The
 * template owns its memory; tmpl_done frees it. */
void tmpl_make(struct tmpl *t, enum req_type type, const char *pattern, uint32_t size, bool watch);
/* A create or setData with the configured values. */
void tmpl_make_write(struct tmpl *t, enum req_type type, const char *pattern, const struct conf *conf);
void tmpl_done(struct tmpl *t);

/* Makes the workers and opens every session, at most `window` handshakes at once; extra connections
 * are given to the first worker. The handshakes' latencies are in the result. */
void bench_open(struct bench *b, uint32_t extra, uint32_t window, struct result *ret);

/* Waits until the server of the first connection has gone, but no longer than that. */
void bench_await_loss(struct bench *b, int timeout_ms);
/* Cuts all connections, and takes their sessions up again at the servers that b->conf names now; else as bench_open. */
void bench_move(struct bench *b, uint32_t window, struct result *ret);

/* Runs one phase on all workers; the calling thread measures. `pids` may be empty. */
void bench_run(struct bench *b, const struct phase *ph, const int *pids, unsigned pids_n,
	struct result *ret);

/* Holds all sessions with pings until b->end is set, checked ten times a second. */
void bench_hold(struct bench *b);

/* Adds the workers' counts to *ret, and clears them. */
void bench_collect(struct bench *b, struct result *ret);

/* Ends every session in order and frees the workers. */
void bench_close(struct bench *b);

/* Single steps, for modes that direct their connections themselves (on the caller's thread). */
void worker_turn(struct worker *w, int timeout_ms);
/* Sends that on the last connection, and waits until something has come on all of them. Reads none of it: that takes
 * longer than a server needs to send it, and would be counted as the server's. Returns the nanoseconds until then;
 * w->hist gets those of each of the others. */
uint64_t worker_await_all(struct worker *w, const struct tmpl *t);
void conn_send(struct worker *w, struct conn *c, const struct tmpl *t);
void conn_ping(struct worker *w, struct conn *c);
/* Closes the connection, forgets its requests, and chooses another server for conn_reopen. */
void conn_drop(struct worker *w, struct conn *c);
void conn_reopen(struct worker *w, struct conn *c);

/* ---- bench_report.c ---- */

void hist_merge(struct hist *into, const struct hist *from);
/* The value that `share` (0..1) of the values do not exceed, to the bucket's upper edge. */
uint64_t hist_at(const struct hist *h, double share);
double own_cpu_seconds(void);
double pids_cpu_seconds(const int *pids, unsigned n);
/* Resident bytes of all pids. */
uint64_t pids_rss(const int *pids, unsigned n);

struct report {
	const char *mode;
	const struct conf *conf;
	uint64_t nodes; /* 0: not said */
	bool json;
	const int *pids;
	unsigned pids_n;
	uint64_t rss_before, rss_after;
	const char *unit; /* what is counted */
	uint32_t contenders;           /* of a lock; 0: another load */
	double lone_writes_per_second; /* 0: not measured */
	const struct hist *events;     /* from a write to each notification; NULL: another load */
	bool resumes;                  /* disconnections and lost sessions were counted */
};

void report_print(const struct report *r, const struct result *res);

/* Here because it is on the path of every reply. */
static inline void hist_add(struct hist *h, uint64_t v)
{
	unsigned at = (unsigned)v;
	if (v >= HIST_SUB) {
		/* 6 bits behind the leading one choose the bucket within its power of two. */
		unsigned shift = 63u - 6u - (unsigned)__builtin_clzll(v);
		at = (shift + 1) * HIST_SUB + (unsigned)(v >> shift) - HIST_SUB;
	}
	h->bucket[at]++;
	h->n++;
	if (v > h->max)
		h->max = v;
}

#endif
