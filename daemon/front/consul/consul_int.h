/* Inside of daemon/front/consul.
 *
 * consul.c           the port, and the routes that need no keyspace
 * consul_call.c      one HTTP request: its login, its parameters, its reply and its errors
 * consul_parse.c     bodies, ids and paths
 * consul_ops.c       Consul's verbs as a transaction on a keyspace, and its entries as JSON
 * consul_kv.c        /v1/kv
 * consul_watch.c     blocking queries
 * consul_txn.c       /v1/txn
 * consul_session.c   /v1/session */
#ifndef PANDO_CONSUL_INT_H
#define PANDO_CONSUL_INT_H

#include "daemon/core/consul/consul_query.h"
#include "daemon/front/consul/consul.h"
#include "daemon/front/consul/consul_parse.h"
#include "daemon/front/port/port_keys.h"
#include "daemon/front/port/port_wait.h"
#include "schema/runtime/rt_list.h"

struct consul {
	struct http_server *server;
	struct consul_options options;
	struct http_service service;
	struct port *port; /* NULL until consul_start */
	struct rt_list calls;
};

struct consul_call;
typedef void consul_step_fn(struct consul_call *call);
/* Takes a reply that has succeeded, or whose status the step has asked to see. */
typedef void consul_reply_fn(struct consul_call *call, struct port_reply *reply);

/* One request, from its handler until one of the consul_reply functions frees it. */
struct consul_call {
	struct consul *consul;
	struct rt_list link;
	struct http_request *req;
	struct port_client *client;
	struct port_login *login;
	struct port_request request;
	consul_reply_fn *on_reply;
	uint8_t expected_status; /* a status besides OK that on_reply handles */
	bool writes;
	size_t json_bytes;    /* reserved for its parsed body */
	struct port_body out; /* the body of its reply */

	struct consul_query query;
	bool consistent;
	/* Of a blocking query. */
	int64_t wait_ms;
	struct port_wait wait;
	struct port_watcher *watcher; /* NULL unless it may wait for keys */
	consul_step_fn *read_again;

	struct consul_op op;         /* of /v1/kv */
	struct keys_lending lending; /* likewise */
	struct consul_txn txn;       /* of /v1/txn */
	int64_t lease;               /* of /v1/session; 0 for all */
	const char *node;            /* whose sessions are listed; NULL for all */
};

/* ---- consul_call.c ---- */

/* A call with the caller's login and the common parameters; NULL if the request has been refused. */
struct consul_call *consul_call_begin(struct consul *consul, struct http_request *req);
/* Ends a call whose client is gone. */
void consul_call_abort(struct consul_call *call);
/* Whether the query has that parameter, with any value. */
bool consul_has(const struct consul_call *call, const char *parameter);
/* Reserves the memory for parsing the body. False if the call has been refused. */
bool consul_admit_json(struct consul_call *call);
/* What the call's requests begin with. */
struct keys_space consul_space(const struct consul_call *call);
/* Sends the body, which it frees, to the shard. A failure finishes the call, unless it has that status. */
void consul_send(struct consul_call *call, int32_t op, struct rt_buf *body, uint8_t expected_status,
	consul_reply_fn *on_reply);
/* The same without a copy. */
void consul_send_frame(struct consul_call *call, int32_t op, struct port_frame frame,
	uint8_t expected_status, consul_reply_fn *on_reply);
/* Finishes the call with the error that a failed reply stands for. */
void consul_reply_failure(struct consul_call *call, const struct port_reply *reply);

/* Starts the body of a reply. */
void consul_body_init(const struct consul_call *call, struct rt_buf *ret);
/* Sets the headers that say how fresh a read is. */
void consul_set_index(struct consul_call *call, int64_t index);
/* These finish the call. The first frees the body. */
void consul_reply(struct consul_call *call, int status, const char *type, struct rt_buf *body);
/* Replies with call->out. If that is long, the call lasts until it has been sent. */
void consul_reply_body(struct consul_call *call, int status, const char *type);
/* Finishes a request that has no call. It takes over the value. */
void consul_reply_json(struct http_request *req, json_t *value);
void consul_reply_bool(struct consul_call *call, bool value);
void consul_reply_error(struct consul_call *call, const struct consul_error *error);
__attribute__((format(printf, 3, 4))) void consul_refuse(
	struct consul_call *call, int status, const char *format, ...);
/* Finishes a request that has no call, with plain text. */
void consul_reply_text(struct http_request *req, int status, const char *text);

#define CONSUL_RECORD_BYTES 256u /* of a usual request to the shard, without values */
#define CONSUL_JSON "application/json"
#define CONSUL_NO_LEADER "No cluster leader"

/* ---- consul_ops.c ---- */

/* The span of a key or of a prefix. It may point into `end`, which is emptied first. */
struct keys_span consul_span(struct rt_slice key, bool is_prefix, struct rt_buf *end);
/* Appends a txn_request with one range, which has last_change. */
void consul_encode_read(struct keys_space space, const struct consul_op *op, uint8_t range_flags,
	struct rt_buf *out);
/* Appends the txn_request that runs these operations. */
void consul_encode_ops(
	struct keys_space space, const struct consul_op *ops, size_t count, struct rt_buf *out);

struct consul_result {
	uint8_t failure;       /* enum keys_failure */
	struct rt_vec pairs;   /* that it returns; after a failed check, the key as it is */
	struct key_loan *loan; /* if not NULL, holds the pairs instead; the caller owns it */
};
/* Positions a reader at the first result of a reply. */
struct rt_reader consul_results(struct port_reply *reply);
/* Reads the result of the next operation, which has that verb. loans: the reply's, or NULL. */
struct consul_result consul_next_result(
	struct rt_reader *results, struct rt_list *loans, enum consul_verb verb);
/* Appends why an operation has failed, in Consul's words. */
void consul_format_failure(
	const struct consul_op *op, const struct consul_result *result, struct rt_buf *out);
/* Whether the session was invalid. That is an error even outside a transaction, where other failures answer false. */
bool consul_is_invalid_session(const struct consul_op *op, const struct consul_result *result);

/* Appends a JSON string. */
void consul_format_string(struct rt_slice text, struct rt_buf *out);
/* Appends a key's entry as a JSON object. */
void consul_format_entry(const struct keys_pair *pair, struct port_body *body);

/* ---- consul_kv.c ---- */

/* Finishes a read of /v1/kv with those pairs, which must be in port_loans. */
void consul_answer_read(struct consul_call *call, int64_t index, struct key_loan *found);

/* ---- consul_watch.c ---- */

/* Before a read that consul_wait may follow. A query with an index gets its watcher now and reads through it, so that
 * it costs one internal connection and one login. */
void consul_prepare_wait(struct consul_call *call);
/* Waits until the key or prefix of call->op changes after that revision, or the time is up, and then
 * calls read_again, unless the change itself is the answer. */
void consul_wait(struct consul_call *call, int64_t revision, consul_step_fn *read_again);
/* Calls read_again after that time, or the query's own if that is shorter. */
void consul_pause(struct consul_call *call, int64_t ms, consul_step_fn *read_again);

/* ---- The handlers; arg is the port. ---- */

http_handler_fn consul_serve_kv, consul_serve_txn;
http_handler_fn consul_create_session, consul_renew_session, consul_destroy_session;
http_handler_fn consul_get_session, consul_list_sessions, consul_list_node_sessions;

/* The name of the caller's node, for rt_free: this member's for a local caller, and else one for each address. */
char *consul_node_of(const struct consul *consul, const struct http_request *req);

#endif
