/* Inside of daemon/net/http.
 *
 * http_server.c    ports and routes
 * http_conn.c      connections: admission, deadlines, memory, closing
 * http_tls.c       their handshakes
 * http_io.c        their bytes, between the socket and evhttp
 * http_takeover.c  those that speak HTTP/2
 * http_dispatch.c  what a request must pass before its handler sees it
 * http_request.c   the calls of handlers
 *
 * evhttp frees a connection in the middle of its own calls. So everything that follows from the end
 * of a connection, and every close that we decide, runs later, from the connection's own event. */
#ifndef PANDO_HTTP_INT_H
#define PANDO_HTTP_INT_H

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>

#include "daemon/base/limits.h"
#include "daemon/base/srv_gate.h"
#include "daemon/net/http/http_frame.h"
#include "daemon/net/http/http_parse.h"
#include "daemon/net/http/http_server.h"
#include "daemon/net/http/http_service.h"
#include "daemon/net/tls/tls_handshaker.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_list.h"

/* Read at once, and added to an evbuffer at once: that rounds a block up to a power of two, and frees it
 * only as a whole. */
#define HTTP_PIECE_BYTES 32000u

/* The measured state of an idle connection: its own, OpenSSL's after and during the handshake, that for
 * each of the client's certificates beside its bytes, and nghttp2's. */
#define HTTP_CONN_BYTES (4u << 10)
#define HTTP_TLS_BYTES (20u << 10)
#define HTTP_HANDSHAKE_BYTES (56u << 10)
#define HTTP_CERTIFICATE_BYTES (4u << 10)
#define HTTP_H2_BYTES (26u << 10)

struct http_server {
	struct event_base *base;
	struct http_options options;
	struct http_branch *branch;
	struct http_route *routes;
	size_t route_count;
	bool started;
	struct rt_list ports, conns;
	struct http_conn *feeding;         /* whose input evhttp is reading */
	struct tls_handshaker *handshaker; /* NULL without TLS */
	struct event *handshakes;          /* some have finished */
	int handshakes_fd;
	size_t requests;  /* unfinished */
	size_t orphans;   /* those of them whose connection is gone */
	size_t lingering; /* connections */
	struct http_stats stats;
	struct say_limiter refused, trouble;
};

struct http_port {
	struct rt_list link;
	struct http_server *server;
	unsigned flags;                     /* enum http_port_flags */
	const struct http_service *service; /* NULL for pando's own */
	enum tls_client_auth client_auth;
	struct evhttp *evhttp;
	struct evconnlistener *listener;
	struct event *resume; /* enables the listener again */
	unsigned accepted;    /* since then */
	struct run_gate gate;
	struct rt_list extras; /* connections that the gate has not admitted, oldest first */
};

enum http_conn_state {
	CONN_ACCEPTED,   /* evhttp has not told us of its side yet */
	CONN_HANDSHAKE,  /* the handshaker has the socket */
	CONN_IDLE,       /* between requests */
	CONN_READING,    /* a request */
	CONN_REJECTED,   /* an error is queued, and there is no request */
	CONN_SERVING,    /* from the handler's call until the reply is out */
	CONN_TAKEN_OVER, /* by its service's HTTP/2 */
	CONN_CLOSED,     /* evhttp has dropped it */
	CONN_LINGERING,  /* discarding input, so that no reset destroys the last reply */
};

struct http_conn {
	struct rt_list link;
	struct http_port *port;
	enum http_conn_state state;
	int fd;
	struct tls_stream *tls; /* NULL without TLS */
	struct tls_handshake handshake;
	struct bufferevent *bev;         /* evhttp's buffers and callbacks; it has no socket */
	struct evhttp_connection *evcon; /* NULL in CONN_ACCEPTED and from CONN_CLOSED on */
	struct event *work, *deadline, *discard;
	struct event *readable, *more, *writable; /* `more`: input waits in `in` or in `tls` */
	struct rt_buf in;                         /* evhttp has got it up to in_at */
	size_t in_at;
	struct http_framer framer;
	uint64_t request_bytes;         /* read since the last reply */
	int kernel_bytes;               /* unsent in the socket, when last asked */
	struct rt_list extra;           /* in port.extras */
	struct http_caller caller;      /* without identities */
	struct http_request *request;   /* unfinished, or NULL */
	struct evhttp_request *sending; /* finished but not yet sent; ours to free if it never is */
	struct http_charge charge;
	uint64_t received, unsent, held; /* the work that it is charged for */
	bool admitted;                   /* by the port's gate */
	bool doomed;                     /* to be closed by `work` */
	bool watched;                    /* read even while it is served */
	void *session;                   /* of the protocol that has taken it over, or NULL */
	bool protocol_known;
	bool close_when_sent;
	bool linger;
};

struct http_identities {
	struct rt_buf list; /* of struct http_identity; each scheme owns its id's bytes too */
	uint64_t bytes_left;
};

struct http_request {
	struct http_server *server;
	struct http_conn *conn;    /* NULL once that is gone */
	struct evhttp_request *ev; /* ours until it is finished */
	struct http_target target;
	size_t prefix_len;
	struct http_caller caller;
	struct http_identities identities;
	struct rt_buf basic;
	struct rt_slice body; /* null until http_body is called */
	size_t reserved;
	bool streaming;
	http_handler_fn *on_close, *on_drain;
	void *on_close_arg, *on_drain_arg;
};

/* ---- http_server.c ---- */

/* The route for a path on that port, or NULL. */
const struct http_route *http_find_route(const struct http_port *port, const char *path);

/* ---- http_conn.c ---- */

/* evhttp's bevcb, for each accepted socket; arg is the port. */
struct bufferevent *http_conn_accept(struct event_base *base, void *arg);
/* The connection of a request that evhttp has just read, now in CONN_SERVING. */
struct http_conn *http_conn_serve(struct http_port *port, struct evhttp_request *ev);
/* Keeps reading while a request is unfinished, so that the client's close is noticed. */
void http_conn_watch(struct http_conn *conn);
/* Takes over evhttp's side of a request and sends its reply; with status 0, the end of its stream. */
void http_conn_send(
	struct http_conn *conn, struct evhttp_request *ev, int status, const char *reason);
/* Begins to read requests, the first of which must be complete within that time. */
void http_conn_open(struct http_conn *conn, int64_t timeout_ms);
/* The first byte of a later request has come. */
void http_conn_begin_reading(struct http_conn *conn);
/* Sets what it holds, for which it or others may be shed. */
void http_conn_account(struct http_conn *conn, uint64_t received, uint64_t unsent);
/* Answers input that has not become a request, and then closes the connection. */
void http_conn_reject(struct http_conn *conn, const struct http_error *error);
/* Whether it is above the port's limits. */
static inline bool http_conn_is_extra(const struct http_conn *conn) { return !conn->admitted; }
extern const struct http_error http_too_many_connections;
/* Dooms it for the memory that it holds, and logs why. */
void http_conn_shed(struct http_conn *conn, const char *why);
http_evict_fn http_conn_evict;
/* Closes the connection from the event loop. */
void http_conn_doom(struct http_conn *conn);
/* Closes and frees it now; not from within evhttp. */
void http_conn_destroy(struct http_conn *conn);

/* ---- http_tls.c ---- */

/* Lends the socket to the handshaker. Afterwards the connection is opened or doomed. */
void http_tls_begin(struct http_conn *conn);
/* Ends the handshaker, if there is one, and takes all sockets back. */
void http_tls_stop(struct http_server *server);

/* ---- http_io.c ---- */

/* The callbacks of a connection's events; arg is the connection. */
void http_io_on_readable(evutil_socket_t fd, short what, void *arg);
void http_io_on_writable(evutil_socket_t fd, short what, void *arg);
/* Reads again, from the event loop. */
void http_io_resume(struct http_conn *conn);
/* The same for a new request, whose accounts begin with what has come already. */
void http_io_next_request(struct http_conn *conn);
/* Takes back what evhttp has got beyond the end of its request. */
void http_io_request_read(struct http_conn *conn);
/* Sends as much of the output as the socket takes; not from within evhttp. */
void http_io_flush(struct http_conn *conn);
/* evbuffer_add, in pieces of HTTP_PIECE_BYTES. */
void http_buffer_add(struct evbuffer *buffer, struct rt_slice bytes);

/* ---- http_takeover.c ---- */

/* Looks at a connection's first bytes, and may hand it over or doom it. False if it needs more. */
bool http_takeover_decide(struct http_conn *conn, struct rt_slice input);
/* The calls of struct http_protocol. */
size_t http_takeover_input(struct http_conn *conn, struct rt_slice bytes);
void http_takeover_drained(struct http_conn *conn);
/* Closes the session, if there is one. */
void http_takeover_end(struct http_conn *conn);

/* ---- http_identities.c ---- */

void http_identities_init(struct http_identities *identities);
void http_identities_done(struct http_identities *identities);
/* Gives the caller those of the connection's certificate, if it has one. False if they are unusable. */
bool http_identities_read(struct http_identities *identities, const struct http_conn *conn,
	struct http_caller *caller);

/* ---- http_dispatch.c ---- */

/* evhttp's gencb; arg is the port. */
void http_dispatch(struct evhttp_request *ev, void *arg);

/* ---- http_request.c ---- */

/* A request of the connection, without a target yet. */
struct http_request *http_request_new(struct http_conn *conn, struct evhttp_request *ev);
/* Appends a whole reply that ends the connection, for errors before there is a request. */
void http_raw_error(struct http_server *server, const struct http_error *error, struct rt_buf *out);

#endif
