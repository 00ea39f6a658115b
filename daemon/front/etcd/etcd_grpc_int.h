/* gRPC on nghttp2: etcd_grpc.c has the connections, and etcd_grpc_stream.c their streams.
 *
 * Everything that a connection holds counts towards the pool. Flow control keeps a client that obeys it well below
 * the limit of one connection. With the session's `budget`:
 *
 * G1  a large request gets more than its stream's first window only if the pool admits it and it fits the budget,
 *     together with the others that do and the requests that the shard has not answered
 * G2  the connection's window is not renewed while the unanswered requests exceed the budget
 * G3  the shard's replies are held back while the memory of those that the client has not taken exceeds it. That
 *     leaves out the old values that they keep alive, which holding back would not bound
 *
 * nghttp2 closes streams only while it reads or writes. It does either only from the event loop, so
 * a stream outlives the handler that ends its call. */
#ifndef PANDO_ETCD_GRPC_INT_H
#define PANDO_ETCD_GRPC_INT_H

#include <nghttp2/nghttp2.h>

#include "daemon/front/etcd/etcd_int.h"

/* The memory of a stream, or of all of a session's. */
struct stream_weight {
	size_t call_bytes, unasked_bytes, reply_bytes, pinned_bytes; /* as in struct http_kept */
	uint64_t unsent_bytes;                                       /* likewise */
	size_t backlog;                                              /* for G3 */
};

struct session {
	struct etcd *etcd;
	struct rt_list link;
	struct http_conn *conn;
	nghttp2_session *h2; /* NULL once it has ended */
	struct port_client *client;
	size_t budget;
	struct rt_list streams;
	size_t stream_count, lasting_max; /* above lasting_max, only unary calls may begin */
	struct rt_list ready;             /* streams for grpc_stream_work */
	struct rt_list waiting;           /* streams with a large request, by G1 */
	size_t bridges;
	struct stream_weight weight;
	size_t large_bytes; /* of the requests that G1 has admitted */
	size_t unconsumed;  /* of the connection's window */
	size_t inflated;    /* bytes decompressed since the session last yielded */
	bool paused;        /* by G3 */
	bool has_sent;      /* any reply's bytes, since the last tick */
	int64_t idle_ms;
	enum { GOAWAY_NONE, GOAWAY_ANNOUNCED, GOAWAY_FINAL } goaway; /* see grpc_drain */
	bool work_due;
	struct event work, rest, tick;
};

enum kept_header {
	KEPT_TOKEN,
	KEPT_AUTHORIZATION,
	KEPT_TIMEOUT,
	KEPT_AUTHORITY,
	KEPT_PATH,
	KEPT_METHOD,
	KEPT_HEADERS
};

struct stream {
	struct rpc call;
	struct session *session;
	int32_t id;
	struct rt_list link, ready, waiting;
	struct stream_weight weight; /* as the session has counted it */

	/* The request's headers. */
	const struct method *method;
	nghttp2_rcbuf *kept[KEPT_HEADERS];
	size_t header_bytes;
	bool is_post, is_grpc, from_browser, needs_leader, gzip, other_encoding;

	struct rt_buf fields; /* as lines of HTTP/1.1, if the path is no method of gRPC's */
	bool has_bad_field;
	struct bridge *bridge; /* serves it instead of `call`; or NULL */

	struct rt_buf in;
	size_t in_at;
	size_t unconsumed;  /* of its window */
	size_t large_bytes; /* of the request at in_at, if that is large */
	bool admitted;      /* G1 has admitted that large request */
	int32_t window;
	bool in_ended;

	bool responding; /* the headers are submitted */
	bool deferred;   /* nghttp2 waits to be told of more */
	enum grpc_code code;
	struct rt_buf message; /* of the status, encoded */

	unsigned reading_ticks, writing_ticks; /* for which it has waited for the client */

	uint8_t request_storage[256], reply_storage[256]; /* for `in` and call.out, at first */
};

/* ---- etcd_grpc.c ---- */

/* Has the session's streams served and its output sent, in this iteration of the event loop. */
void grpc_session_schedule(struct session *session);
/* Logs what is refused before it has become a call. */
void grpc_session_log(const struct session *session, const char *why);
/* Whether the session has done so much work that it yields to other connections. */
bool grpc_session_rests(struct session *session);

/* ---- etcd_grpc_stream.c ---- */

struct stream *grpc_stream_new(struct session *session, int32_t id);
/* Cancels its call, if that has not ended. */
void grpc_stream_free(struct stream *stream);
/* Takes a header of the request. False if there are too many. */
bool grpc_stream_take_header(struct stream *stream, nghttp2_rcbuf *name, nghttp2_rcbuf *value);
/* Starts the call, once all headers have arrived. */
void grpc_stream_begin(struct stream *stream);
/* Takes bytes of the request's body. */
void grpc_stream_take_data(struct stream *stream, struct rt_slice bytes);
/* Gives the call the requests that it wants, and counts what the stream holds. */
void grpc_stream_work(struct stream *stream);
/* Admits the stream's waiting large request, unless G1 forbids it. */
bool grpc_stream_admit(struct stream *stream);
/* Resets the stream if its client has stalled. Call it once every timeout_ms. */
void grpc_stream_tick(struct stream *stream);

/* ---- etcd_bridge.c ---- */

/* Adds a header to the stream's `fields`. */
void bridge_take_header(struct stream *stream, struct rt_slice name, struct rt_slice value);
/* Serves a request that is not gRPC, or resets its stream and returns NULL. */
struct bridge *bridge_new(struct stream *stream, struct rt_slice method, struct rt_slice path,
	struct rt_slice authority);
/* NULL is fine for these two. */
void bridge_free(struct bridge *bridge);
size_t bridge_bytes(const struct bridge *bridge);
/* The counterparts of grpc_stream_take_data and grpc_stream_work. */
void bridge_take_data(struct bridge *bridge, struct rt_slice bytes);
void bridge_work(struct bridge *bridge);
/* Whether the client has part of the reply still to take. */
bool bridge_has_output(const struct bridge *bridge);

#endif
