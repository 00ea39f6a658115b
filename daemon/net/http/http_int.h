/* Inside of daemon/net/http.
 *
 * http_server.c    servers and routes, and connections on their way between them
 * http_port.c      listening and admission
 * http_conn.c      connections: deadlines and closing
 * http_memory.c    what they hold of the pool
 * http_tls.c       their handshakes
 * http_io.c        their bytes
 * http_takeover.c  those that speak HTTP/2
 * http_dispatch.c  what a request must pass before its handler sees it
 * http_request.c   the calls of handlers
 *
 * Handlers may end a connection in the middle of its own input, and the pool may end any. So a connection is
 * only marked, and is closed later, from the event loop. */
#ifndef PANDO_HTTP_INT_H
#define PANDO_HTTP_INT_H

#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <pthread.h>

#include "daemon/base/limits.h"
#include "daemon/base/srv_gate.h"
#include "daemon/net/http/http_message.h"
#include "daemon/net/http/http_parse.h"
#include "daemon/net/http/http_server.h"
#include "daemon/net/http/http_service.h"
#include "daemon/net/socket/receive_buffer.h"
#include "daemon/net/tls/tls_handshaker.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_list.h"

/* How much is read, or added to an evbuffer, at a time. An evbuffer rounds a block up to a power of two, and frees it
 * only as a whole. */
#define HTTP_FRAGMENT_BYTES 32000u

/* The measured state of an idle connection: its own, OpenSSL's after and during the handshake, that for
 * each of the client's certificates beside its bytes, and nghttp2's. */
#define HTTP_CONN_BYTES (2u << 10)
#define HTTP_TLS_BYTES (20u << 10)
#define HTTP_HANDSHAKE_BYTES (56u << 10)
#define HTTP_CERTIFICATE_BYTES (4u << 10)
#define HTTP_H2_BYTES (26u << 10)

/* What an acceptor and its workers have together. */
struct http_shared {
	struct http_server *acceptor, *workers[LIMIT_IO_THREADS];
	unsigned worker_count;
	pthread_mutex_t mutex;             /* guards the ports' gates and the servers' arrivals */
	_Atomic uint64_t sockets;          /* of all connections */
	_Atomic uint64_t reserved_bytes;   /* by http_reserve */
	_Atomic uint64_t unadmitted_bytes; /* of its requests */
	/* The counters for http_stats. */
	_Atomic uint64_t connections, replies[5], connections_refused, timeouts, shed,
		foreign_refused;
};

struct http_server {
	struct event_base *base;
	struct http_options options;
	struct http_shared *shared;
	struct pool_branch *branch;
	uint64_t state_bytes;     /* of its connections */
	struct event check, poll; /* for evictions, and for the waiters of its branch */
	bool checks;              /* the first of these is pending */
	const struct http_service *services[HTTP_SERVICES_MAX];
	struct http_route *routes;
	size_t route_count;
	bool started, draining, closed;
	struct rt_list conns; /* the longest inactive first */
	struct rt_list arrivals;
	struct rt_list due; /* connections that `work` is to flush or close */
	struct event work;
	struct event wake; /* an eventfd, for arrivals and finished handshakes */
	int wake_fd;
	size_t orphans;        /* unfinished requests whose connection is gone */
	size_t lingering;      /* connections */
	struct rt_buf scratch; /* for the framing of replies */
	char date[48];         /* the header, as of date_s */
	time_t date_s;
	struct say_limiter refused, trouble;

	/* Only the acceptor uses these. */
	struct rt_list ports;
	struct tls_handshaker *handshaker; /* NULL without TLS */
	unsigned next_worker;
};

/* A port belongs to the acceptor. Workers only read its settings, and release their connections from its gate. */
struct http_port {
	struct rt_list link;
	struct http_server *server;
	unsigned flags; /* enum http_port_flags */
	unsigned service;
	enum tls_client_auth client_auth;
	int fd; /* -1 once it is closed */
	struct event readable, resume;
	struct run_gate gate;
	struct rt_list extras; /* connections that the gate has not admitted, oldest first */
};

enum http_conn_state {
	CONN_HANDSHAKE,  /* the handshaker has the socket */
	CONN_NEW,        /* its protocol is not known yet */
	CONN_IDLE,       /* between requests */
	CONN_HEAD,       /* reading a request's head, or taking that to another server */
	CONN_BODY,       /* reading its body */
	CONN_SERVING,    /* the request is its handler's */
	CONN_SENDING,    /* the rest of the reply */
	CONN_TAKEN_OVER, /* by its service's HTTP/2 */
	CONN_LINGERING,  /* discarding input, so that no reset destroys the last reply */
};

struct http_conn {
	struct rt_list link; /* in its server's conns or arrivals */
	struct rt_list due;
	struct http_server *server;
	struct http_server *destination; /* to which it is about to move, or NULL */
	struct http_port *port;
	enum http_conn_state state;
	int fd;
	struct tls_stream *tls; /* NULL without TLS */
	struct tls_handshake handshake;
	struct http_identities *inherited; /* NULL unless it is from http_conn_open_inner */
	struct event deadline, readable, writable;
	struct event more; /* input waits in `in` or in `tls` */
	struct rt_buf in;  /* what could not be taken when it came, from in_at on */
	size_t in_at;
	struct evbuffer *out;
	uint64_t request_bytes;       /* read since the last reply */
	size_t burst_bytes;           /* sent since the loop last polled it */
	int kernel_bytes;             /* in the socket, while output waits for it */
	struct rt_list extra;         /* in port.extras */
	struct http_caller caller;    /* without identities */
	struct http_request *request; /* from CONN_HEAD to CONN_SERVING */
	void *session;                /* of the protocol that has taken it over, or NULL */
	struct receive_buffer receive_buffer;
	struct pool_claim claim;
	uint64_t state_bytes; /* see http_memory_set_state */
	struct http_kept kept;
	bool is_monitoring; /* its last request was */
	bool admitted;      /* by the port's gate */
	bool close_pending; /* to be closed by its server's `work` */
	bool close_when_sent;
	bool resets; /* see http_conn_set_reset */
	bool linger;
};

struct http_identities {
	struct rt_buf list; /* of struct http_identity; each scheme owns its id's bytes too */
	uint64_t bytes_left;
};

/* How a request's body is charged to the pool. Nothing follows BODY_FREED. */
enum http_body_state {
	BODY_UNCHARGED, /* tiny, still short, or waiting for admission */
	BODY_ADMITTED,  /* the pool has granted body_bytes for it */
	BODY_SHORT, /* served without admission; its copies are body_bytes of the shared unadmitted_bytes */
	BODY_FREED, /* by http_park; its handler may no longer read it */
};

struct http_request {
	struct http_server *server;
	struct http_conn *conn; /* NULL once that is gone */
	struct http_message message;
	enum http_method method; /* 0 for one that no route has */
	struct http_target target;
	size_t prefix_len;
	struct http_caller caller;
	struct http_identities identities;
	struct rt_buf basic, login;
	bool is_passed_on;
	struct rt_buf headers; /* lines of the reply */
	size_t reserved;
	enum http_body_state body_state;
	size_t body_bytes;
	bool streaming, is_finite, has_own_chunks, is_sized;
	http_handler_fn *on_close, *on_drain;
	void *on_close_arg, *on_drain_arg;
};

/* ---- http_server.c ---- */

/* That server's route for a path on the port, or NULL. */
const struct http_route *http_find_route(
	const struct http_server *server, const struct http_port *port, const char *path);
/* Whether that path, or HTTP/2 for NULL, is another server's to serve. If so, sets conn.destination. */
bool http_must_move(struct http_conn *conn, const char *path);
/* Gives the connection to that server's thread. The caller must not touch it again. */
void http_move(struct http_conn *conn);

/* ---- http_port.c ---- */

/* Accepts what has connected already, and stops listening. A closed one is fine. */
void http_port_close(struct http_port *port);
/* Gives up the connection's place, if it has one. */
void http_port_leave(struct http_conn *conn);
/* Whether the connection is above the port's limits. */
static inline bool http_conn_is_extra(const struct http_conn *conn) { return !conn->admitted; }
extern const struct http_error http_too_many_connections;

/* ---- http_conn.c ---- */

/* A connection at that server, which takes over the socket. */
struct http_conn *http_conn_new(struct http_server *server, struct http_port *port, int fd);
/* NULL on pando's own ports. */
static inline const struct http_service *http_conn_service(const struct http_conn *conn)
{
	return conn->server->services[conn->port->service];
}
/* Put the connection into a server's list, loop and branch of the pool, and take it out of them. */
void http_conn_attach(struct http_conn *conn, struct http_server *server);
void http_conn_detach(struct http_conn *conn);
/* Closes the connection after that time, or sooner if it only delays a stop. */
void http_conn_set_deadline(struct http_conn *conn, int64_t ms);
/* Whether closing the socket, or the end of the process, resets the connection instead of ending it in order. */
void http_conn_set_reset(struct http_conn *conn, bool resets);
/* Has its output sent later in this iteration of the loop. */
void http_conn_schedule(struct http_conn *conn);
/* The callback of a server's `work`; arg is the server. */
void http_conn_on_due(evutil_socket_t fd, short what, void *arg);
/* Calls http_conn_close_later because of the memory that the connection holds, and logs why. */
void http_conn_shed(struct http_conn *conn, const char *why);
/* Closes the connection from the event loop. */
void http_conn_close_later(struct http_conn *conn);
/* Closes and frees it now. */
void http_conn_destroy(struct http_conn *conn);

/* ---- http_memory.c ---- */

void http_memory_init(struct http_server *server);
void http_memory_done(struct http_server *server);
/* Begin and end counting the connection at its server. The second may be repeated. */
void http_memory_open(struct http_conn *conn);
void http_memory_close(struct http_conn *conn);
/* Sets the memory that the connection takes even when it is idle. */
void http_memory_set_state(struct http_conn *conn, uint64_t bytes);
/* How many more connections with that much state there is space for. */
uint64_t http_memory_capacity(const struct http_server *server, uint64_t state_bytes);
/* Charges the pool for what the connection holds now, which may cause it or others to be closed. */
void http_conn_account(struct http_conn *conn);
/* Notes that the client has sent or taken so many bytes. */
void http_memory_progress(struct http_conn *conn, size_t bytes);
/* Count a request's copies of its body, from just before its handler is called until it is parked or freed. */
void http_memory_begin_serving(struct http_request *req);
void http_memory_end_serving(struct http_request *req);
/* How much may be read at a time: at most HTTP_FRAGMENT_BYTES. */
size_t http_memory_read_limit(const struct http_conn *conn);
/* Whether more input may be read. If not, http_io_resume follows when there is memory, or the reply is sent. */
bool http_memory_admit_input(struct http_conn *conn);

/* ---- http_tls.c ---- */

/* Lends the socket to the handshaker. Afterwards the connection is open, or about to be closed. */
void http_tls_begin(struct http_conn *conn);
/* Takes back the sockets whose handshakes are over. */
void http_tls_take_finished(struct http_server *server);
/* Ends the handshaker, if there is one, and takes all sockets back. */
void http_tls_stop(struct http_server *server);

/* ---- http_io.c ---- */

/* The callbacks of a connection's events; arg is the connection. */
void http_io_on_readable(evutil_socket_t fd, short what, void *arg);
void http_io_on_writable(evutil_socket_t fd, short what, void *arg);
/* Reads again, from the event loop. */
void http_io_resume(struct http_conn *conn);
/* Sends as much of the output as the socket takes; not from within a handler. */
void http_io_flush(struct http_conn *conn);
/* If many connections are due, sends the first chunk of each, with another thread's help. They stay due, and no handler
 * is called. */
void http_io_send_ahead(struct http_server *server);

/* ---- http_takeover.c ---- */

/* Looks at the first bytes in CONN_NEW. Unless it needs more, changes the state or moves or closes the connection. */
void http_takeover_decide(struct http_conn *conn, struct rt_slice input);
/* Closes the session, if there is one. */
void http_takeover_end(struct http_conn *conn);

/* ---- http_identities.c ---- */

void http_identities_init(struct http_identities *identities);
void http_identities_done(struct http_identities *identities);
/* Gives the caller the identities of the connection's certificate, if it has one. False if they are unusable. */
bool http_identities_read(struct http_identities *identities, const struct http_conn *conn,
	struct http_caller *caller);

/* ---- http_dispatch.c ---- */

/* Takes the next step with a request whose parser is past the head: refuses it, has it moved, waits for its body, or
 * calls its handler. */
void http_dispatch(struct http_request *req);

/* ---- http_request.c ---- */

/* Gives the connection a request that is still to be read. */
void http_request_begin(struct http_conn *conn);

#endif
