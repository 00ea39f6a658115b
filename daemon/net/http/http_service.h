/* Ports that serve another API than pando's own. Such a port has only the routes that name its
 * service, and may speak HTTP/2 as well. Admission, TLS, the memory limit, the timeout for stalled
 * clients and, for HTTP/1, the rules for browsers are those of every port. Like the servers that they stand
 * in for, they answer OPTIONS, take repeated parameters, and let programs use any Host. */
#ifndef PANDO_HTTP_SERVICE_H
#define PANDO_HTTP_SERVICE_H

#include "daemon/net/http/http.h"

struct http_conn;

/* Takes over the connections that begin with HTTP/2's preface. All is called from the event loop. */
struct http_protocol {
	/* Returns the session that the other functions get. The caller is valid for the call. */
	void *(*open)(void *arg, struct http_conn *conn, const struct http_caller *caller);
	/* Returns how many bytes it has taken. The rest is offered again in a later iteration. */
	size_t (*input)(void *session, struct rt_slice bytes);
	/* The kernel has taken all that was written. */
	void (*drained)(void *session);
	/* The next http_conn_admit will succeed. Either that or http_conn_cancel_admission must follow soon. */
	void (*admitted)(void *session);
	/* The connection has ended, and must not be used any more. */
	void (*closed)(void *session);
	/* Whether `open` would keep a connection now. Asked on the acceptor's thread. */
	bool (*is_open)(void *arg);
};

/* A service must outlive the server's ports. */
struct http_service {
	const char *no_route_remedy;
	bool has_tokens;                   /* an Authorization other than Basic is the handler's */
	bool has_text_errors;              /* its clients can take a JSON body for a result */
	const struct http_protocol *http2; /* may be NULL */
	void *arg;                         /* for its `open` and `is_open` */
};

/* Queues bytes, which are sent in this iteration of the event loop if the socket takes them. */
void http_conn_write(struct http_conn *conn, struct rt_slice bytes);
/* Bytes that the kernel has not taken yet. */
size_t http_conn_backlog(const struct http_conn *conn);

/* What a session or a handler holds besides that backlog. */
struct http_kept {
	size_t call_bytes;    /* the state of calls and their watches */
	size_t unasked_bytes; /* input that has come without admission, and frames that answer it */
	size_t admitted_bytes;  /* large requests that are arriving */
	size_t forwarded_bytes; /* requests that the shard has */
	size_t reply_bytes;
	uint64_t unsent_bytes; /* of its replies, which need not be in memory yet */
	size_t pinned_bytes;   /* old values that only its replies keep alive */
	bool blocks_input;     /* its flow control keeps the client from sending */
};
/* The connection may be closed for it: see daemon/base/pool.h. */
void http_conn_set_kept(struct http_conn *conn, const struct http_kept *kept);
/* Whether there is memory for a request of that size. If not, the protocol's `admitted` follows. */
bool http_conn_admit(struct http_conn *conn, size_t bytes);
/* Says that no request waits for that any more. */
void http_conn_cancel_admission(struct http_conn *conn);
/* Whether the pool is overdrawn, so that no more replies should be made ahead of the client. */
bool http_conn_lacks_memory(const struct http_conn *conn);

/* Whether the connection is being closed, so that it is pointless to write more. */
bool http_conn_is_closing(const struct http_conn *conn);
/* Reads no more, and closes the connection from the event loop once its backlog is sent. */
void http_conn_finish(struct http_conn *conn);
/* A non-blocking socket, for the caller to close, on which the port serves HTTP/1.1 to this connection's client. It
 * counts as another connection. Above the port's limits the result is -1, or with may_be_extra one for a probe. */
int http_conn_open_inner(struct http_conn *outer, bool may_be_extra);

/* Whether a body that has grown from one length to the other has earned another timeout. So a slow link gets through,
 * and a client that drips bytes does not. */
static inline bool http_has_advanced(size_t before, size_t after)
{
	enum { STEP_BYTES = 16 << 10 };
	return after / STEP_BYTES > before / STEP_BYTES;
}

#endif
