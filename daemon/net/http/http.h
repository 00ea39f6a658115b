/* The HTTP server: routing, limits, origin checks and JSON errors. Each thread of daemon/run/run_http.c
 * has a server of its own, and every function here must be called on that server's thread.
 *
 * A handler owns its request until it finishes it, with exactly one of http_reply, http_reply_json,
 * http_reply_error, http_stream_end and http_abort. It may do so at once or from any later
 * callback. Until then the request and everything read from it stay valid, even if the client has
 * gone; a reply to such a request is dropped. */
#ifndef PANDO_HTTP_H
#define PANDO_HTTP_H

#include <errno.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/time.h>

#include "schema/runtime/rt_buf.h"

struct event_base;
struct http_server;
struct http_service;
struct http_request;

/* Ends the program if a library's call has failed. Unless malloc has left ENOMEM, that is a bug, and is named. */
#define MUST(condition)                                                                            \
	((condition) ? (void)0                                                                     \
		     : rt_panic(__FILE__, __LINE__,                                                \
			       errno == ENOMEM ? "out of memory" : #condition))

/* A time for libevent. */
static inline struct timeval http_timeval(int64_t ms)
{
	return (struct timeval){ .tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000 };
}

/* ---- Routes ---- */

enum http_method {
	HTTP_GET = 1, /* also HEAD, for which the server drops the body */
	HTTP_POST = 2,
	HTTP_PUT = 4,
	HTTP_DELETE = 8,
};

typedef void http_handler_fn(struct http_request *req, void *arg);

struct http_route {
	/* Static text. Matches that path and all below it: "/a" takes "/a", "/a/" and "/a/b", but not
	 * "/ab". The longest prefix wins. "/" matches only itself. */
	const char *prefix;
	unsigned methods; /* any other gets 405 */
	http_handler_fn *handler;
	void *arg;
	const struct http_service *service; /* on whose ports it is served; NULL for pando's own */
	bool exact;                         /* nothing below the prefix */
	/* Served by the acceptor (http_server.h), so it must be quick and can use no shard. It is also served above
	 * the limit of connections, and on the ports that are for monitoring only. */
	bool monitoring;
	/* For monitoring whose reply may depend on a password, which only a shard can check. Where there are workers,
	 * a request with one goes first to a worker's route of the same prefix, which ends with http_pass_on. */
	bool takes_login;
	bool any_host; /* reveals nothing, so probes may call it by any host name */
	bool scraped;  /* reveals only figures: any host name will do on the ports for monitoring */
};

/* Adds a copy of the route. */
void http_add_route(struct http_server *server, const struct http_route *route);

/* The server's event loop, for a handler's own timers and sockets. */
struct event_base *http_event_base(const struct http_server *server);

/* The most that one reply may take in memory. */
size_t http_buffer_limit(const struct http_server *server);
/* The most that one handler may hold by http_reserve. */
size_t http_reserve_limit(const struct http_server *server);

/* ---- Reading a request ---- */

struct http_identity {
	struct rt_slice scheme, id;
};

struct http_caller {
	char address[48]; /* in digits; an IPv4-mapped address as IPv4 */
	char name[64];    /* with the port, for logs */
	bool secure;      /* over TLS */
	/* Its Basic credentials as "user:password", which nobody has checked yet; null if none. */
	struct rt_slice basic;
	/* What its certificate proves; `ip` is not among them. */
	const struct http_identity *identities;
	size_t identity_count;
	struct rt_vec login; /* as given to http_pass_on; otherwise empty */
};

/* Who sent the request. */
const struct http_caller *http_caller(const struct http_request *req);
/* The method; HTTP_GET for HEAD. */
enum http_method http_method(const struct http_request *req);
/* The path, percent-decoded. Paths with a NUL, a bad escape or invalid UTF-8 reach no handler. */
const char *http_path(const struct http_request *req);
/* What follows the route's prefix in http_path: "" or "/...". */
const char *http_subpath(const struct http_request *req);
/* The first header of that name, in any case, or NULL. */
const char *http_header(const struct http_request *req, const char *name);
/* A query parameter, decoded and valid UTF-8; "" for one without a value; NULL if it is absent.
 * Only on a service's port may one be repeated, and then this is the first. */
const char *http_query(const struct http_request *req, const char *name);
/* Whether any parameter of that name has that value. */
bool http_query_has(const struct http_request *req, const char *name, const char *value);
/* The query as it was sent, from its "?" on; "" if there is none. */
const char *http_query_text(const struct http_request *req);
/* The name of a query parameter that is not in `known`, which ends with NULL; else NULL. */
const char *http_unknown_query(const struct http_request *req, const char *const *known);
/* The whole body. Neither this call nor its result is valid after http_park. */
struct rt_slice http_body(struct http_request *req);

/* Instead of finishing the request, gives it to the acceptor's route, with a copy of what its password has proved. */
void http_pass_on(struct http_request *req, struct rt_vec login);

/* ---- Replying ---- */

/* Handlers reserve memory for their copies of a longer body. Two paths from a URL of the default size fit. */
#define HTTP_SHORT_BODY_BYTES (32u << 10)
/* Says how much the handler now holds for the request, such as its parsed body or a reply that it
 * collects in steps. False, and no change, above http_reserve_limit or if handlers hold the whole pool. */
bool http_reserve(struct http_request *req, size_t bytes);
/* Says that the request may now last for any length of time, so that other requests must not wait for its memory.
 * Frees the body. */
void http_park(struct http_request *req);
/* See pool_is_contended. */
bool http_memory_is_contended(const struct http_server *server);
/* Says how much it holds of a reply that the client has not taken, and of old values that only this reply keeps alive.
 * That is charged to the connection, which may be closed for it. unsent_bytes is about the length of the rest. */
void http_set_kept_bytes(
	struct http_request *req, size_t reply_bytes, size_t pinned_bytes, uint64_t unsent_bytes);

/* Sets a header of the reply. The defaults, which this replaces, are Cache-Control: no-store and a
 * Content-Security-Policy that allows nothing. False, and no change, if the value has a control
 * character. */
bool http_set_header(struct http_request *req, const char *name, const char *value);

/* Finishes the request with a copy of the body. content_type may be NULL if that is empty. */
void http_reply(
	struct http_request *req, int status, const char *content_type, struct rt_slice body);
/* Finishes the request with the value, which it releases. */
void http_reply_json(struct http_request *req, int status, json_t *value);

struct http_error {
	int status;
	const char *code;    /* stable, in snake_case, for programs */
	const char *message; /* what is wrong */
	const char *remedy;  /* what to do about it */
	const char *path;    /* the znode; NULL for the request's path */
	json_t *extra;       /* more members of the error, released by the call; or NULL */
};

/* Finishes the request with {"error": {"code", "message", "path", "remedy", ...}}. Status 401 gets
 * WWW-Authenticate unless the request has X-Requested-With, and 429 and 503 get Retry-After. In
 * place of 503, an EventSource gets an empty stream, after which it connects again. */
void http_reply_error(struct http_request *req, const struct http_error *error);
/* Only that body, for a handler that streams it. A new reference. */
json_t *http_error_json(const struct http_request *req, const struct http_error *error);

/* Has fn called once, from the event loop, if the connection ends before the request is finished:
 * the client went away, stalled, or the server is stopping. fn, or a later callback, must still
 * finish the request. Replaces an earlier fn; NULL for none. */
void http_on_close(struct http_request *req, http_handler_fn *fn, void *arg);
/* For a request that is answered soon: it goes on if the client closes only its own side. */
void http_allow_half_close(struct http_request *req);
/* Whether the connection has ended. */
bool http_closed(const struct http_request *req);

/* Sends the headers of a reply whose body follows in parts. */
void http_stream_begin(struct http_request *req, int status, const char *content_type);
/* The same for a body that is known already, and only too long for one piece. It goes on if the client closes its own
 * side, and every client can tell if it is cut off. */
void http_stream_begin_finite(struct http_request *req, int status, const char *content_type);
/* Whether such a body would end only with the connection. A proxy may then take half of it for the whole, so it is
 * worth finding the length by encoding the body twice, if it is no longer than HTTP_MEASURED_BYTES. */
bool http_wants_length(const struct http_request *req);
#define HTTP_MEASURED_BYTES (8u << 20)
/* As http_stream_begin_finite, for a body of exactly that length. */
void http_stream_begin_sized(
	struct http_request *req, int status, const char *content_type, size_t length);
/* As http_stream_begin, for a handler that decides where chunks end, and so writes their framing itself, except for
 * the empty last chunk. False if the client knows no chunks, and must get no framing. */
bool http_stream_begin_framed(struct http_request *req, int status, const char *content_type);
/* Sends a chunk. False if the connection has ended, or is being ended because the client has left
 * too much unread. */
bool http_stream_write(struct http_request *req, struct rt_slice bytes);
/* Bytes of the stream that the kernel has not taken yet. */
size_t http_stream_backlog(const struct http_request *req);
/* Has fn called whenever the backlog has gone out; NULL for none. */
void http_on_drain(struct http_request *req, http_handler_fn *fn, void *arg);
/* Finishes the request with the end of the stream. */
void http_stream_end(struct http_request *req);
/* Finishes the request by closing its connection, so that the client sees an incomplete reply. */
void http_abort(struct http_request *req);

#endif
