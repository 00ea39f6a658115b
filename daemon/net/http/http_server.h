/* Setting up and ending an HTTP server, for the owner of its thread. Handlers need only http.h.
 *
 * One server, the acceptor, has the ports and does the TLS handshakes. It may have workers, which are servers on other
 * threads. It then serves only its routes for monitoring, so that no load delays a probe. For any other request, and
 * for HTTP/2, the connection moves to a worker, and it moves back for its next probe. */
#ifndef PANDO_HTTP_SERVER_H
#define PANDO_HTTP_SERVER_H

#include "daemon/base/audit_event.h"
#include "daemon/base/pool.h"
#include "daemon/net/http/http.h"
#include "daemon/net/http/http_stats.h"
#include "daemon/net/tls/tls_context.h"

/* Three quarters of the port's connections: a proxy gets most, but no address gets all. */
#define HTTP_PER_ADDRESS_AUTO UINT64_MAX

#define HTTP_SERVICES_MAX 3u

/* What it points to must outlive the server. */
struct http_options {
	uint64_t max_connections;             /* of each port */
	uint64_t max_connections_per_address; /* likewise; 0 for no limit */
	uint64_t max_files;                   /* the process's limit of descriptors */
	uint64_t max_header_bytes;            /* the request line and all headers */
	uint64_t max_body_bytes;
	uint64_t max_buffer_bytes; /* of one reply */
	uint64_t max_work_bytes;   /* of one connection, with that reply */
	struct pool *pool;
	uint64_t max_identity_bytes;
	int64_t timeout_ms; /* to send a request, and to take any part of a reply */
	int64_t idle_timeout_ms;
	const char *hosts;   /* see http_host_allowed */
	const char *origins; /* see http_is_listed */
	struct audit_recorder audit;
	/* Calls fn with each number below count before it returns, in any order, on any threads. May be NULL. */
	void (*share)(void *arg, void (*fn)(void *fn_arg, size_t i), void *fn_arg, size_t count);
	void *share_arg;
	/* For the ports with TLS. */
	struct tls_context *tls, *monitoring_tls;
	const char *x509_super_user; /* or NULL */
};

/* An acceptor, which borrows the event loop. It has no port and no route yet. */
struct http_server *http_server_new(struct event_base *base, const struct http_options *options);

/* A worker with the acceptor's options. Make all before any loop runs, and from then on add no route to the
 * acceptor. */
struct http_server *http_server_new_worker(struct event_base *base, struct http_server *acceptor);
/* Says what a number below HTTP_SERVICES_MAX stands for in this server. Until then it is pando's own API. */
void http_server_set_service(
	struct http_server *server, unsigned number, const struct http_service *service);

enum http_port_flags {
	HTTP_PORT_TLS = 1,
	HTTP_PORT_MONITORING = 2, /* serves only the routes for monitoring */
};

/* Starts the thread for handshakes, which a port with TLS needs, unless it runs. Returns 0, PANDO_EIO
 * or PANDO_ELIMIT. */
__attribute__((warn_unused_result)) int http_server_start_tls(
	struct http_server *server, struct rt_err *ret_err);

/* Has the acceptor take over a listening, non-blocking socket, for the service with that number. */
void http_server_listen(struct http_server *server, int fd, unsigned flags, unsigned service,
	enum tls_client_auth client_auth);

/* Says that all routes are there. Until then a path without one gets 503 instead of 404. */
void http_server_started(struct http_server *server);

/* Makes the server's event loop go round once; from any thread. */
void http_wake(void *server);

/* The counters of the acceptor and all its workers. */
struct http_stats http_server_stats(const struct http_server *server);

/* Begins a stop: closes the ports, and ends each HTTP/1 connection after its next reply, or soon if no request comes.
 * Call it until it returns true, when neither the acceptor nor any worker has a connection left. */
bool http_server_drain(struct http_server *server);

/* Closes the ports and all connections, and calls the unfinished requests' http_on_close. */
void http_server_close(struct http_server *server);

/* After http_server_close, once every request is finished and all the loops have ended. The acceptor is last. */
void http_server_free(struct http_server *server);

#endif
