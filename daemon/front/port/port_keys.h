/* What a port needs to ask a shard about a keyspace (docs/internals/keyspaces.md, schema/keys.def).
 *
 * A client is one connection to the port, or one HTTP request. It has a login for each credential
 * that it uses. A login's requests are pipelined on six internal connections, so that none waits
 * for what it does not need: linearizable reads, stale reads, writes, renewals, and reads of leases and of the
 * archive. They are opened when they are needed, and again after they are lost. A watcher is one
 * more, with its watches. The shard counts all of them as one client.
 *
 * Callbacks come from the event loop, never from a call to this module, and may call any of its
 * functions but port_free. */
#ifndef PANDO_PORT_KEYS_H
#define PANDO_PORT_KEYS_H

#include "daemon/front/port/port_body.h"
#include "daemon/front/port/port_conn.h"
#include "schema/keys_gen.h"

#define PORT_DEFER_MS 7000  /* as long as etcd and Consul let a request wait for a leader */
#define PORT_LOGINS_MAX 64u /* of one client, in use at a time */

struct port;
struct port_client;
struct port_login;
struct port_watcher;

/* The hub and the space's root must outlive the port. */
struct port *port_new(struct port_hub *hub, struct keys_space space);
/* Once all clients are freed and all logins are put back. NULL is fine. */
void port_free(struct port *port);
/* What a request's record begins with; `stale` adds the flag STALE. */
struct keys_space port_space(const struct port *port, bool stale);
/* The scale for the bodies of the port's calls. NULL gives NULL. */
struct port_scale *port_scale_of(const struct port *port);
/* During the callback for a reply or a notice, its loans. Those that are left in the list are freed afterwards. */
struct rt_list *port_loans(const struct port *port);

/* ---- Clients and logins ---- */

/* on_answered, which may be NULL, is called when port_client_bytes has fallen. As an exception it
 * may come from a call to this module, and must itself call none. */
struct port_client *port_client_new(struct port *port, const struct http_caller *caller,
	void (*on_answered)(void *arg), void *arg);
/* Lets the client's certificate name an account, as on etcd's port. Call it before the first request. */
void port_client_use_certificate(struct port_client *client);
/* Whether a certificate gives it an identity. */
bool port_client_has_certificate(const struct port_client *client);
/* Its logins stay usable until they are put back. NULL is fine. */
void port_client_free(struct port_client *client);
/* Its address and port, for the log. */
const char *port_client_name(const struct port_client *client);
/* The memory of its unanswered requests, cancelled ones included. The port has to bound it. */
size_t port_client_bytes(const struct port_client *client);
/* All memory that the client takes here and in the shard, with its logins and connections but not its watches. */
size_t port_client_weight(const struct port_client *client);
/* Holds back replies and notices, except those to renewals, while the client is not reading. */
void port_client_pause(struct port_client *client, bool paused);

/* Returns the client's login for that "user:password", or its anonymous one for null. NULL if it has PORT_LOGINS_MAX
 * others in use. A login that fails shows in the replies to its requests. */
struct port_login *port_login_get(struct port_client *client, struct rt_slice credential);
/* After a reply: the token that stands for its password, or "" if that is not an account's. */
const char *port_login_token(const struct port_login *login);
/* Releases a login, once its requests are answered or cancelled and its watchers are freed. NULL is fine. */
void port_login_put(struct port_login *login);

/* ---- Requests ---- */

struct port_reply {
	/* A ZK_ code. ZK_CONNECTION_LOSS stands for every way of losing the shard or the leader, and only then may a
	 * write have been applied nevertheless. */
	int32_t err;
	int64_t zxid;              /* that the member had applied; with ZK_OK */
	struct keys_header header; /* likewise */
	struct rt_reader body;     /* what follows it; valid for the callback */
};

/* Whether the request has succeeded. */
static inline bool port_reply_is_ok(const struct port_reply *reply)
{
	return reply->err == ZK_OK && reply->header.status == KEYS_STATUS_OK;
}

struct port_request;
typedef void port_reply_fn(struct port_request *request, struct port_reply *reply);

/* Part of its owner's struct, and zeroed at first. It can be used again from its callback on. */
struct port_request {
	struct port_pending *pending; /* NULL unless a reply is awaited */
	port_reply_fn *on_reply;
	/* Set by the owner: how long it may wait, unsent, for the member to be ready. It then fails with
	 * ZK_CONNECTION_LOSS. With 0 it goes to the shard in any case. */
	int64_t defer_ms;
};

/* Sends one of the operations PANDO_KEYS_..., other than those about watches. The body is its
 * record, of at most KEYS_REQUEST_BYTES. on_reply is called once, unless the request is cancelled.
 * The replies to operations on znodes have no header. */
void port_send(struct port_login *login, int32_t op, struct rt_slice body,
	struct port_request *request, port_reply_fn *on_reply);
/* A request whose record is encoded in the very memory from which the shard will serve it. */
struct port_frame {
	struct rt_buf bytes; /* append the record; rt_buf_done frees a frame that is not sent */
};
/* A frame with space for a record of that size. A longer one is fine, but may be moved. */
struct port_frame port_frame_new(size_t record_bytes);
/* A frame with a copy of a record. */
struct port_frame port_frame_of(struct rt_slice record);
/* The size of its record so far. */
size_t port_frame_bytes(const struct port_frame *frame);
/* As port_send, and takes the frame over. */
void port_send_frame(struct port_login *login, int32_t op, struct port_frame frame,
	struct port_request *request, port_reply_fn *on_reply);
/* Sends a small write that cleans up after a caller, and may outlive its login. It is dropped if
 * thousands of them are unanswered. */
void port_send_cleanup(struct port_login *login, int32_t op, struct rt_slice body);
/* Whether any write from port_send_cleanup is unanswered. */
bool port_has_cleanups(const struct port *port);
typedef void port_undo_fn(
	struct port_login *login, struct keys_space space, struct port_reply *reply);
/* Instead of port_cancel, for a write whose reply is awaited: if it succeeds, `undo` gets the reply and
 * may send a cleanup. It is limited like one. */
void port_abandon(struct port_login *login, struct port_request *request, port_undo_fn *undo);
/* Drops the reply, if one is awaited. The shard is told to skip the request, which may still take effect. */
void port_cancel(struct port_request *request);

/* ---- Watches ---- */

struct port_watcher_hooks {
	void (*on_notice)(
		void *arg, const struct keys_header *header, const struct keys_notice *notice);
	/* All its watches have ended. err is as in port_reply, and its requests then fail with the
	 * same. The watcher can be used again. */
	void (*on_lost)(void *arg, int32_t err);
};

/* The hooks must outlive the watcher. */
struct port_watcher *port_watcher_new(
	struct port_login *login, const struct port_watcher_hooks *hooks, void *arg);
/* Ends its watches, once its requests are answered or cancelled. NULL is fine. */
void port_watcher_free(struct port_watcher *watcher);
/* As port_send, for WATCH, UNWATCH and PROGRESS, or for PANDO_BACKUP, whose reply has no header.
 * With a NULL request the reply is dropped. */
void port_watcher_send(struct port_watcher *watcher, int32_t op, struct rt_slice body,
	struct port_request *request, port_reply_fn *on_reply);
/* As port_send_frame, for a READ. If it is cancelled, the shard serves it until the watcher is freed. */
void port_watcher_read(struct port_watcher *watcher, struct port_frame frame,
	struct port_request *request, port_reply_fn *on_reply);
/* Holds back its replies and notices; some may be on their way. */
void port_watcher_pause(struct port_watcher *watcher, bool paused);

#endif
