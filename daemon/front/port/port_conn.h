/* The client of a shard that all ports use. A connection logs its caller in, sends requests, sorts what comes back
 * into replies and notices, and gives up on a shard that stays silent. Those of one event loop share a hub, so what
 * they send in one iteration reaches the shard as one batch. */
#ifndef PANDO_PORT_CONN_H
#define PANDO_PORT_CONN_H

#include "daemon/front/port/channel/channel.h"
#include "daemon/net/http/http.h"
#include "schema/wire_gen.h"

#define PORT_PATIENCE_MS 30000 /* a connection whose shard answers nothing for so long is lost */

/* Decodes a generated record that this same program has encoded. */
#define PORT_DECODE(reader, record, ret)                                                           \
	(*(ret) = (struct record){ 0 },                                                            \
		record##_decode(reader, ret) == 0 ? (void)0 : UNREACHABLE(#record))

/* For a record that ends with a buffer, and was appended with an empty one: everything since then is that buffer. */
static inline void port_close_buffer(struct rt_buf *out, size_t record_end)
{
	rt_store32(out->p + record_end - 4, (uint32_t)(out->len - record_end));
}

/* Begins a vector whose elements are appended one by one. */
static inline void port_put_count(struct rt_buf *out, size_t count)
{
	rt_store32(rt_buf_grow(out, 4), (uint32_t)count);
}

struct port_hub;

/* The event loop and the channel must outlive the hub. */
struct port_hub *port_hub_new(struct event_base *base, struct channel *channel);
/* Leaves the channel, once no connection is open. NULL is fine. */
void port_hub_free(struct port_hub *hub);
/* The loop that it was given. */
struct event_base *port_hub_base(const struct port_hub *hub);
/* As channel_loans, during one of a connection's hooks. */
struct rt_list *port_hub_loans(const struct port_hub *hub);

/* Whether a request should wait for the member to be ready. `stale` is for a read that needs no leader. */
typedef bool port_defers_fn(void *arg, bool stale);
/* Sets that function. Without one, no request waits. */
void port_hub_set_defers(struct port_hub *hub, port_defers_fn *defers, void *arg);
/* Returns the answer of the hub's port_defers_fn. */
bool port_hub_defers(const struct port_hub *hub, bool stale);

/* A caller's address, and the identities that its certificate proves. */
struct port_caller {
	struct srv_peer peer;
	struct rt_buf identities; /* encoded */
};

/* Copies all but the Basic credentials. */
void port_caller_init(struct port_caller *caller, const struct http_caller *from);
void port_caller_done(struct port_caller *caller);

struct port_conn;
/* The body is valid for the call. */
typedef void port_message_fn(
	struct port_conn *conn, const struct wire_reply_header *header, struct rt_reader body);

/* Each hook may close and free the connection. */
struct port_conn_hooks {
	port_message_fn *on_reply;  /* in the order of the requests */
	port_message_fn *on_notice; /* of a watch */
	/* The connection has been closed. Any error but ZK_CONNECTION_LOSS means a failed or missing login. */
	void (*on_lost)(struct port_conn *conn, int32_t err);
	port_message_fn *on_token; /* the reply to a login that has one; may be NULL */
};

/* Part of its owner's struct. A zeroed one is closed, and a closed one can be opened again. */
struct port_conn {
	struct port_hub *hub;
	uint64_t number; /* 0 while it is closed */
	const struct port_conn_hooks *hooks;
	size_t unanswered;
	size_t caller_bytes;    /* as the shard was last told */
	struct rt_list waiting; /* in the hub's list while a request is unanswered */
	uint64_t heard_tick;
	bool paused, in_handshake;
	bool wrote_nothing; /* the shard has ended it before any of its writes was proposed */
};

/* Whether frames can be sent on it. */
static inline bool port_conn_is_open(const struct port_conn *conn) { return conn->number != 0; }

/* Opens a caller's connection. Unless the credential is null, it begins with a digest login with
 * that "user:password", which is checked, throttled and audited as on the client port. */
void port_conn_open(struct port_conn *conn, struct port_hub *hub, const struct port_caller *caller,
	struct rt_slice credential, const struct port_conn_hooks *hooks);
/* Sends a request as srv_input_frame takes it. Its xid must be positive. */
void port_conn_send_frame(struct port_conn *conn, struct rt_blob *frame);
/* Sends one frame, which is head and then body. */
void port_conn_send(struct port_conn *conn, struct rt_slice head, struct rt_slice body);
/* Sends a request_header and that body. */
void port_conn_request(struct port_conn *conn, int32_t xid, int32_t op, struct rt_slice body);
/* Sends a connect_request as the last request. The reply is a connect_response, and gets a header of zeros. */
void port_conn_handshake(struct port_conn *conn, struct rt_slice request);
/* Stops or resumes the delivery of its frames; some may be on their way. A closed one is fine. */
void port_conn_pause(struct port_conn *conn, bool paused);
/* As srv_set_caller_bytes. A closed one is fine. */
void port_conn_set_caller_bytes(struct port_conn *conn, size_t bytes);
/* As srv_withdraw. It must be open. */
void port_conn_withdraw(struct port_conn *conn, int32_t xid);
/* Closes the connection. The shard drops the requests that it has not begun. A closed one is fine. */
void port_conn_close(struct port_conn *conn);

/* Whether the shard gives this error in place of any reply, and then ends the connection: the login
 * has failed or been revoked, or a required one is missing. No unanswered request has been served. */
static inline bool port_refuses_caller(int32_t err)
{
	return err == ZK_AUTH_FAILED || err == ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH;
}

#endif
