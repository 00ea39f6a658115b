/* Inside of daemon/front/etcd.
 *
 * etcd_grpc*.c, etcd_gateway.c   the two transports, which turn bytes into calls with messages
 * etcd_methods.c                 which handler a path has
 * etcd_call.c                    a call's life cycle, between its transport, its handler and the shard
 * etcd_kv.c and the others       the handlers, which know no transport
 *
 * A call is part of its transport's struct. Once it has ended, its handler's state is freed and no
 * callback follows, but the call itself stays readable until control returns to the event loop. */
#ifndef PANDO_ETCD_INT_H
#define PANDO_ETCD_INT_H

#include <event2/event.h>
#include <event2/event_struct.h>

#include "daemon/front/etcd/etcd.h"
#include "daemon/front/etcd/etcd_auth_edit.h"
#include "daemon/front/etcd/etcd_codec.h"
#include "daemon/front/port/port_keys.h"
#include "daemon/front/port/port_log.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_set.h"

#define ETCD_BACKLOG_BYTES (256u << 10) /* above it, a stream waits for its client */

struct etcd {
	struct http_server *server;
	struct event_base *base;
	struct etcd_options options;
	struct http_service service;
	struct port *port; /* NULL unless it has started */
	struct rt_set methods;
	struct rt_list gateway_calls;
	struct rt_list calls, sessions; /* the calls in progress, and the gRPC connections */
	struct event check;             /* see etcd_keep_checking */
	uint64_t hash_seed;
	struct etcd_node node; /* see etcd_node */
	int64_t node_ms;
	int64_t drain_ms; /* when etcd_drain was first called; 0 before */
	int64_t revision; /* the last that a reply has shown */
	struct etcd_stats stats;
};

struct rpc;

/* Takes a request, of the method's type. */
typedef void method_fn(struct rpc *call, struct arena *arena, const void *request);

enum method_kind {
	METHOD_UNARY,
	METHOD_REPLY_STREAM, /* one request, and any number of replies */
	METHOD_BIDIRECTIONAL,
};

struct method {
	const char *grpc_path;    /* of a service, if it ends with a slash */
	const char *gateway_path; /* after /v3, likewise; NULL if the gateway lacks it */
	enum method_kind kind;
	const ProtobufCMessageDescriptor *request_type;
	method_fn *handler;
	auth_edit_fn *auth;    /* for handle_auth */
	const char *instead;   /* without a handler: the text of its error */
	const char *text_type; /* of a page of the gateway, whose handler writes to call.out */
	bool ignores_token, needs_authority;
	bool login_is_optional; /* so a bad token counts as none */
	bool describes_member;  /* so it does not wait for the member to be ready */
};

struct transport {
	/* Queues a reply. False if it is too large. */
	bool (*send)(struct rpc *call, const ProtobufCMessage *message);
	/* The call has ended. The status is valid for this call. */
	void (*finish)(struct rpc *call, struct etcd_status status);
	/* Says that rpc_wants_request or call.kept_bytes has changed. The transport reacts from the event loop. */
	void (*wake)(struct rpc *call);
	bool is_half_duplex; /* a client sends all its requests before it gets a reply */
};

typedef void rpc_step_fn(struct rpc *call);
/* Takes the shard's reply, whether it has succeeded or not. */
typedef void rpc_reply_fn(struct rpc *call, struct arena *arena, struct port_reply *reply);

struct rpc {
	struct etcd *etcd;
	const struct transport *transport;
	const struct method *method;
	struct port_client *client;
	struct port_login *login;
	struct token_key_wait *key_wait;
	char *authority; /* if the method needs it */
	struct rt_list link;
	struct event deadline;
	int64_t timeout_ms; /* as the client has set it; 0 for none */
	bool begun, ended;
	bool has_credential;
	bool needs_leader; /* the metadata `hasleader` */
	bool from_python;  /* by gRPC's user-agent */
	bool has_request, requests_ended;
	/* The replies that the client has not read yet. They are kept after the call has ended. */
	struct port_body out;
	bool congested; /* `out` has grown too long */

	/* The rest is for the handler. */
	struct port_request request;
	rpc_reply_fn *on_reply;
	bool borrows;                 /* its reads get their pairs as loans */
	bool needs_quorum;            /* although its method describes the member */
	bool writing;                 /* the last request was a write */
	struct port_watcher *watcher; /* paused while the call is congested, and freed with it */
	bool busy;                    /* it takes no further request now */
	size_t kept_bytes;            /* bytes of its state */
	int64_t number;
	void *state;
	rpc_step_fn *clean;           /* frees the state when the call ends; may be NULL */
	rpc_step_fn *on_requests_end; /* may be NULL */
	rpc_step_fn *on_drained;      /* when the call is no longer congested; may be NULL */
	rpc_step_fn *on_stop;         /* for each etcd_drain; NULL if the call ends by itself */
};

/* What a request's headers say. Slices are null where they say nothing. */
struct rpc_metadata {
	const struct method *method; /* NULL for an unknown one */
	struct etcd_status refusal;  /* by the transport, unless it is GRPC_OK */
	struct rt_slice path;        /* at least of a method that is not served */
	struct rt_slice token, authorization, credential, timeout, authority;
	bool needs_leader;
};

/* ---- etcd.c ---- */

/* This member's status. It may be a few milliseconds old, if the member had a leader then. */
const struct etcd_node *etcd_node(struct etcd *etcd);
/* The same, but never cached. */
const struct etcd_node *etcd_node_now(struct etcd *etcd);
/* Call it when a call or connection begins. A timer then ends them all if the member can no longer serve them. */
void etcd_keep_checking(struct etcd *etcd);
/* etcd's id for a server, which cannot be 0. */
uint64_t etcd_member_id(uint32_t server_id);
/* The version with the patch level 0. */
char *etcd_cluster_version(const struct etcd *etcd, struct arena *arena);
/* The most that a reply may copy, which must leave space for others. */
size_t etcd_reply_limit(const struct etcd *etcd);

/* ---- etcd_methods.c ---- */

/* Fills etcd.methods. */
void methods_index(struct etcd *etcd);
/* The method with that gRPC path, or NULL. */
const struct method *method_for_grpc(const struct etcd *etcd, struct rt_slice path);
/* The method with that path after /v3, or NULL. */
const struct method *method_for_gateway(const char *path);

/* ---- etcd_call.c, for transports ---- */

/* Begins a zeroed call, which may end at once. The transport frees it with rpc_cancel.
 * The client is NULL before etcd_start. */
void rpc_begin(struct rpc *call, struct etcd *etcd, const struct transport *transport,
	struct port_client *client, const struct rpc_metadata *metadata);
/* Whether rpc_take_request or rpc_end_requests may be called now. */
bool rpc_wants_request(const struct rpc *call);
/* Gives the handler a request. */
void rpc_take_request(struct rpc *call, struct arena *arena, const ProtobufCMessage *request);
/* Tells the call that the client will send no more requests. */
void rpc_end_requests(struct rpc *call);
/* Tells the call that its backlog of replies may have shrunk. It may send more, or end. */
void rpc_drained(struct rpc *call);
/* Ends a call without telling the transport, and drops its replies. Any zeroed or ended call is fine. */
void rpc_cancel(struct rpc *call);

/* Ends the call if the member has withdrawn, or lacks the leader that the call requires. */
void rpc_check_member(struct rpc *call, const struct etcd_node *node);

/* ---- etcd_call.c, for handlers ---- */

/* Ends the call. */
void rpc_finish(struct rpc *call, struct etcd_status status);
/* Ends the call because the server is stopping, so that its client tries another member. */
rpc_step_fn rpc_send_away;
/* Sends a reply. False if that has ended the call. */
bool rpc_send(struct rpc *call, const ProtobufCMessage *message);
/* Sends the last reply, and ends the call. */
void rpc_answer(struct rpc *call, const ProtobufCMessage *message);
/* Ends the call with the error of the shard's reply, or else with a reply that has only a header. */
rpc_reply_fn rpc_answer_with_header;
/* A reply's header. */
Etcdserverpb__ResponseHeader *rpc_header(struct rpc *call, struct arena *arena, int64_t revision);
/* Logs that the call, or one request of its stream, is refused. */
void rpc_log_refusal(const struct rpc *call, const char *why);
/* Sets call.busy. */
void rpc_set_busy(struct rpc *call, bool busy);
/* Sets call.kept_bytes. */
void rpc_set_kept_bytes(struct rpc *call, size_t bytes);

/* What a request's record begins with. */
struct keys_space rpc_space(const struct rpc *call, bool stale);
/* How long its next request may wait for the member to be ready. */
int64_t rpc_defer_ms(const struct rpc *call);
/* Sends a request to the shard, on the call's watcher if it is about watches. One at a time. It ends
 * the call if the body is too large. */
void rpc_ask(struct rpc *call, int32_t op, struct rt_slice body, rpc_reply_fn *on_reply);
/* Sends UNWATCH or PROGRESS for a watch of the call's watcher, and drops the reply. */
void rpc_control_watch(struct rpc *call, struct arena *arena, int32_t op, int64_t id);
/* Asks only for the revision at this member. */
void rpc_ask_revision(struct rpc *call, struct arena *arena, rpc_reply_fn *on_reply);
/* The same as rpc_ask for a transaction, which is checked first. */
void rpc_ask_txn(struct rpc *call, struct arena *arena, const Etcdserverpb__TxnRequest *request,
	rpc_reply_fn *on_reply);
/* How the call ends if its caller lacks a permission. */
struct etcd_status rpc_status_of_denial(const struct rpc *call);
/* How the call would end for a reply; ETCD_OK if that has succeeded. */
struct etcd_status rpc_status_of(struct rpc *call, const struct port_reply *reply);
/* True if the reply has succeeded; otherwise ends the call with its error. */
bool rpc_expect_ok(struct rpc *call, const struct port_reply *reply);

/* ---- etcd_kv.c: transactions of the port's own making. They borrow their arguments. ---- */

/* A new transaction with space for one comparison and one operation. */
Etcdserverpb__TxnRequest *kv_txn_new(struct arena *arena);
/* Adds the comparison that the key was created at that revision; 0 for a missing key. */
void kv_txn_require_created(
	struct arena *arena, Etcdserverpb__TxnRequest *txn, struct rt_slice key, int64_t revision);
/* Adds a RangeRequest, PutRequest, DeleteRangeRequest or TxnRequest to the first branch. */
void kv_txn_then(struct arena *arena, Etcdserverpb__TxnRequest *txn, const void *request);
/* A deletion of one key. */
Etcdserverpb__DeleteRangeRequest *kv_txn_delete(struct arena *arena, struct rt_slice key);

/* ---- etcd_auth.c ---- */

/* A PANDO_DELEGATED request that replaces the accounts or the policy, provided that they are still `old`. */
struct port_frame auth_write_frame(
	const char *path, const struct etcd_super_node *old, struct rt_slice text);

/* ---- etcd_token_key.c ---- */

/* Whether this member has the key that encrypts tokens. */
bool token_key_is_known(const struct etcd *etcd);
/* Waits until this member has the key, if the ensemble has one. With `creates`, the ensemble gets one.
 * Then it calls `next`, or ends the call with an error. */
void token_key_await(struct rpc *call, bool creates, rpc_step_fn *next);
/* Stops waiting, if the call does. */
void token_key_cancel(struct rpc *call);

/* ---- etcd_lock.c ---- */

/* As rpc_expect_ok, with the codes that etcd's Lock and Election services give. */
bool contender_expect_ok(struct rpc *call, const struct port_reply *reply);

/* ---- Handlers ---- */

method_fn handle_kv_single, handle_kv_txn, handle_kv_compact, handle_range_stream;
method_fn handle_watch, handle_auth;
method_fn handle_lease_grant, handle_lease_revoke, handle_lease_keep_alive,
	handle_lease_time_to_live, handle_lease_leases;
method_fn handle_lock, handle_unlock;
method_fn handle_election_campaign, handle_election_proclaim, handle_election_resign,
	handle_election_leader, handle_election_observe;
method_fn handle_cluster_member_list, handle_cluster_status, handle_cluster_alarm,
	handle_auth_status, handle_cluster_authenticate;
method_fn handle_defragment, handle_hash_kv, handle_snapshot, handle_metrics;
method_fn handle_health_check, handle_health_watch;
/* Their arg is the port. */
http_handler_fn probe_serve_version, probe_serve_health, probe_serve_livez, probe_serve_readyz;

/* ---- Transports ---- */

extern const struct http_protocol grpc_protocol;
/* Closes all gRPC connections. */
void grpc_close_all(struct etcd *etcd);
/* Has all gRPC connections end with their last call. is_late: without waiting for calls that may be on their way. */
void grpc_drain(struct etcd *etcd, bool is_late);
/* Adds /v3, /metrics and the probes. */
void gateway_add_routes(struct etcd *etcd);
/* Frees the gateway's calls, which must all have ended. */
void gateway_stop(struct etcd *etcd);

#endif
