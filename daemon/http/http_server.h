/* Setting up and ending an HTTP server, for the owner of its thread. Handlers need only http.h. */
#ifndef PANDO_HTTP_SERVER_H
#define PANDO_HTTP_SERVER_H

#include "daemon/http/http.h"

struct ssl_st;

/* Takes one identity, whose slices live for the call. False if the caller has too many. */
typedef bool http_identity_fn(void *sink, struct rt_slice scheme, struct rt_slice id);

/* Needed only with a TLS port. */
struct http_hooks {
	void *arg;
	/* A server-side SSL object, or NULL. */
	struct ssl_st *(*new_tls)(void *arg);
	/* Calls add for each identity that the client's certificate proves. False refuses it. */
	bool (*check_certificate)(void *arg, struct ssl_st *ssl, http_identity_fn *add, void *sink);
};

/* The strings must outlive the server. */
struct http_options {
	uint64_t max_connections;             /* of each port */
	uint64_t max_connections_per_address; /* likewise; 0 for no limit */
	uint64_t max_files;                   /* the process's limit of descriptors */
	uint64_t max_header_bytes;            /* the request line and all headers */
	uint64_t max_body_bytes;
	uint64_t max_buffer_bytes; /* requests and unsent replies of all connections */
	uint64_t max_identity_bytes;
	int64_t timeout_ms; /* to send a request, and to take any part of a reply */
	int64_t idle_timeout_ms;
	const char *hosts;   /* see http_host_allowed */
	const char *origins; /* see http_origin_listed */
};

struct http_stats {
	uint64_t connections, buffer_bytes; /* now */
	uint64_t replies[5];                /* by the status's first digit, from 1 */
	uint64_t connections_refused, timeouts, shed, foreign_refused;
};

/* The server borrows the event loop. It has no port and no route yet. */
struct http_server *http_server_new(struct event_base *base, const struct http_options *options,
	const struct http_hooks *hooks);

enum http_port_flags {
	HTTP_PORT_TLS = 1,
	HTTP_PORT_MONITORING = 2, /* serves only the routes for monitoring */
};

/* Serves a listening, non-blocking socket, and takes it over. */
void http_server_listen(struct http_server *server, int fd, unsigned flags);

/* Says that all routes are there. Until then a path without one gets 503 instead of 404. */
void http_server_started(struct http_server *server);

/* The counters, which live as long as the server. */
const struct http_stats *http_server_stats(const struct http_server *server);

/* Closes the ports and all connections, and calls the unfinished requests' http_on_close. */
void http_server_close(struct http_server *server);

/* After http_server_close, once every request is finished. */
void http_server_free(struct http_server *server);

#endif
