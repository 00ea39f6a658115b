/* Inside of daemon/front/v1.
 *
 * A call is one HTTP request on its way. Its handler makes it with call_new, as the first member of
 * a struct of its own, and goes from step to step: each sends one request of the client protocol
 * and names the function that takes the reply. A function that answers the caller also frees the
 * call, and so does one that reads a parameter and returns false. */
#ifndef PANDO_API_INT_H
#define PANDO_API_INT_H

#include <event2/event.h>
#include <event2/event_struct.h>

#include "daemon/front/port/port_body.h"
#include "daemon/front/port/port_wait.h"
#include "daemon/front/v1/api.h"
#include "daemon/front/v1/api_parse.h"
#include "daemon/front/v1/api_tree.h"
#include "daemon/os/os_json.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define API_WAIT_MAX_MS 600000    /* of ?wait */
#define API_PAGE_DEFAULT 1000     /* names or nodes */
#define API_PAGE_MAX 10000        /* also the nodes of one recursive delete */
#define API_PAGE_BYTES (4u << 20) /* a page ends once it has so much */
#define API_ATTEMPTS 16           /* of a write that keeps conflicting with other writers */
#define API_JSON_VALUES 65536     /* of a body */
#define API_JSON_CONTAINERS 8192  /* its objects and arrays */
#define API_PARENTS_MAX 256       /* that are created one by one */
#define API_SLOW_MS 1000          /* from then on a request ends if its client goes away */
#define API_HASH_BYTES 16
#define API_STREAM_BACKLOG_BYTES (64u << 10) /* above it, a stream waits for its client */

#define API_SHARED_EVENTS 512u
#define API_SHARED_PATH_BYTES 4096u

/* An event that was recently sent to a stream. */
struct api_event {
	int64_t zxid;
	int32_t type;
	uint32_t path_len;
	struct rt_buf bytes; /* the path, and then the text */
};

struct api {
	struct http_server *server;
	struct event_base *base;
	struct port_hub *hub;
	struct port_scale *scale;
	uint32_t frame_bytes;
	bool requires_login;
	struct api_level level;
	struct api_tree tree;
	struct api_secrets secrets;
	struct rt_list calls;
	bool caught_up; /* a sync has passed since this member last dropped a connection */
	int64_t zxid;   /* the newest that a reply has shown */
	struct api_event events[API_SHARED_EVENTS];
};

struct reply {
	int32_t err; /* a ZK_ code */
	int64_t zxid;
	int32_t op; /* whose answer it is: a replayed write may have been another */
	struct rt_reader body;
};

struct call;
typedef void call_step_fn(struct call *call);
typedef void call_reply_fn(struct call *call, struct reply *reply);
typedef void call_error_fn(struct call *call, struct http_error error);
typedef json_t *call_item_fn(struct call *call, size_t index);
typedef void call_event_fn(struct call *call, int32_t type, struct rt_slice path, int64_t zxid);

enum call_flag {
	CALL_SESSION = 1,   /* on behalf of call.token's session */
	CALL_FINAL = 2,     /* the write that the request stands for: its key and if_mzxid apply */
	CALL_BORROW = 4,    /* large data are lent, so the reply needs call_decode_node */
	CALL_NO_REPLAY = 8, /* a repeat gets already_applied, not the first reply */
};

struct call {
	struct api *api;
	struct http_request *req;
	struct rt_list link;
	struct port_conn conn; /* closed before the first request */
	char *path;            /* of the node; NULL for a route without one */
	bool sync;             /* whether to sync before the next request */
	bool tries_sync; /* the same, but a read-only member may answer without, and mark the reply */
	/* Bytes that its steps have piled up so far. The next request fails if there is no space. */
	size_t collected;
	size_t held; /* the same for what outlasts a walk */

	call_event_fn *on_event; /* takes watch events; may be NULL */
	call_step_fn *on_timer, *on_close;
	call_step_fn *on_stop;    /* for api_drain; NULL if the call ends by itself */
	call_step_fn *on_failure; /* instead of an error, once the reply has begun; else NULL */
	/* Takes the first error, and must end with call_fail; or NULL. */
	call_error_fn *before_failure;
	call_step_fn *clean;       /* frees what the handler's struct owns; may be NULL */
	const char *outage_remedy; /* replaces that of a 503 or 504; may be NULL */
	struct event timer;
	struct port_wait waiting;

	struct api_token token;
	int64_t if_mzxid; /* for setACL the czxid; -1 for no such condition */
	/* The verb of the command under which the call's writes are recorded, or NULL. The first write clears it. */
	const char *verb;
	bool has_key;
	uint8_t key[2 * API_HASH_BYTES]; /* with and without the credential: see srv_internal.c */
	uint8_t fingerprint[API_HASH_BYTES];

	/* The request on its way. */
	struct rt_buf body;
	size_t value_bytes; /* of that, the values of keys, which jute.maxbuffer does not limit */
	int32_t op;
	unsigned flags;
	call_reply_fn *take, *next; /* of its reply: in api_call.c, and then in the handler */
	unsigned write_attempts;    /* 0 unless it is a write */

	/* The state of the helpers that take several steps. */
	struct {
		int64_t index;
		int kind;
		call_step_fn *then;
	} wait;
	struct {
		size_t len;
		bool containers;
		unsigned steps;
		call_step_fn *then;
	} parents;
	struct {
		int64_t owner, id, ttl_ms; /* the id is 0 until it is found */
		bool is_session;
	} lease;
	struct {
		struct port_conn conn;
		call_step_fn *then;
	} handshake;
	struct acquisition *acquisition;
	struct walk *walk;
	struct api_keyspaces *keyspaces;
	struct api_use *use;
	struct api_set *set;
	call_step_fn *parse, *refuse;
	struct {
		struct port_body body;
		bool has_items;     /* its list */
		call_item_fn *item; /* if it is set, the reply needs the handler's state */
		bool is_streaming;
		call_step_fn *on_sent;
	} out;
};

/* ---- api_call.c ---- */

/* Allocates a call in `size` zeroed bytes. Refuses the request and returns NULL if it has a query parameter that is not
 * in `known`, which ends with NULL, or a condition that its route cannot have. A NULL `known` leaves the query to
 * another handler. */
void *call_new(struct api *api, struct http_request *req, size_t size, const char *const *known);
/* Frees a call whose request is finished. */
void call_free(struct call *call);
/* Frees all that the call's reply does not need, and stops its timers. */
void call_release(struct call *call);
/* Aborts the request. */
void call_abort(struct call *call);
/* Has fn called when the client goes away. Frees the request's body, as http_park does. */
void call_on_close(struct call *call, call_step_fn *fn);
/* Has fn called after `ms`, instead of whatever was set before; NULL for nothing. */
void call_set_timer(struct call *call, int64_t ms, call_step_fn *fn);
/* Opens a connection with the caller's address and identities. */
void call_connect(struct call *call, struct port_conn *conn, const struct port_conn_hooks *hooks);
/* Forgets the call's watches and whatever is on its way. It can then send another request. */
void call_disconnect(struct call *call);
/* The emptied buffer for the body of the next request. */
struct rt_buf *call_body(struct call *call);
/* Whether the server takes a request with that body. */
bool call_body_fits(const struct call *call);
/* Sends that body as a request that does not enter the log. */
void call_read(struct call *call, int32_t op, unsigned flags, call_reply_fn *next);
/* The same for exists, getData or getChildren2. */
void call_read_node(
	struct call *call, int32_t op, struct rt_slice path, bool watch, call_reply_fn *next);
/* The same for exists or getData, with CALL_BORROW and no watch. */
void call_borrow_node(struct call *call, int32_t op, struct rt_slice path, call_reply_fn *next);
/* Sets a persistent watch on the call's path, which first reports what has happened after `since`. */
void call_watch(struct call *call, bool recursive, int64_t since, call_reply_fn *next);
/* Sends that body as a write. */
void call_write(struct call *call, int32_t op, unsigned flags, call_reply_fn *next);
/* For a write that a check has stopped: calls `refuse`, or answers that the Idempotency-Key has succeeded. */
void call_refuse_unless_applied(struct call *call, call_step_fn *refuse);
/* Whether a request is on its way. */
static inline bool call_is_busy(const struct call *call) { return call->next != NULL; }

/* ---- api_handshake.c ---- */

/* Opens a session as call.token, or renews that if it has an id, and calls `then`. The token's TTL becomes the one that
 * the server has granted. A request may be on its way meanwhile. */
void call_handshake(struct call *call, call_step_fn *then);
/* Whether a handshake is on its way. */
static inline bool call_is_in_handshake(const struct call *call)
{
	return port_conn_is_open(&call->handshake.conn);
}

/* ---- api_memory.c ---- */

/* As http_reserve, but fails the call if there is no space. */
bool call_reserve(struct call *call, size_t bytes);
/* What it holds between its steps, with the text of its reply. */
size_t call_held_bytes(const struct call *call);
/* Whether a page should end here, because of what the call has collected. */
bool call_page_is_full(const struct call *call);
/* Calls `parse` once the caller has any login that the server requires, and if there is space for the
 * values of the JSON body. No handler parses one otherwise. */
void call_admit_json(struct call *call, call_step_fn *parse);

/* ---- api_stream.c ---- */

/* Charges the call's connection for its unsent reply. */
void call_charge_reply(void *arg);
/* Decodes the next result: a getData's, or for another op a Stat. The data are valid as long as the reply. */
struct wire_get_data_response call_decode_node(
	const struct call *call, struct reply *reply, int32_t op);
/* Answer with the node at call.path, or with its bare data. `data` is NULL to leave them out. */
void call_answer_node(struct call *call, const struct rt_slice *data, const struct wire_stat *stat);
void call_answer_raw(struct call *call, struct rt_slice data);
/* Answers with the JSON that the handler has put into out.body. */
void call_answer_body(struct call *call, int status);
/* A reply with a list has the members of `head`, then the list under `key`, then the members of `tail`. Each function
 * releases its value, and the last answers with 200. */
void call_list_begin(struct call *call, json_t *head, const char *key);
void call_list_add(struct call *call, json_t *item);
void call_list_answer(struct call *call, json_t *tail);
/* Ends the list, and begins another. */
void call_list_next(struct call *call, const char *key);
/* Adds the items from `first` to before `end`, each of which is made when the client is about to take it. The handler's
 * state lasts until then. A call has only one such function. */
void call_list_add_items(struct call *call, size_t first, size_t end, call_item_fn *item);
/* Fails with such items. They go into an empty array, which ends the object that ends error.extra. */
void call_fail_with_items(
	struct call *call, struct http_error error, size_t count, call_item_fn *item);
/* Adds a string for each of the protocol's strings in `names`, which is copied. */
void call_list_add_names(struct call *call, struct rt_slice names);
/* Adds a node to the list, as call_answer_node would give it. */
void call_list_add_node(struct call *call, struct rt_slice path, const struct rt_slice *data,
	const struct wire_stat *stat);
/* Between the steps that fill a list: false if it is still short. Otherwise it is sent so far, and `then` goes on.
 * It is too late for an error after that, so a failure calls end_page, and the next page reports it. */
bool call_list_flush(struct call *call, call_step_fn *end_page, call_step_fn *then);

/* ---- api_params.c: each leaves its result alone if the parameter is absent ---- */

/* Sets call.path from the URL. A trailing slash counts only for a sequential node. With ?short, call_respell must
 * follow: a key may have any characters, so only that can tell whether the path is valid. */
bool call_take_path(struct call *call, bool sequential);
void call_fail_bad_path(struct call *call);
/* A parameter without a value, or with true, false, 1 or 0. */
bool call_flag(struct call *call, const char *name, bool *inout);
/* A decimal number within bounds. */
bool call_number(struct call *call, const char *name, int64_t min, int64_t max, int64_t *inout);
/* A duration within bounds. */
bool call_duration(
	struct call *call, const char *name, int64_t min_ms, int64_t max_ms, int64_t *inout_ms);
/* Refuses each of these parameters, up to a NULL, as one that does not go with `what`. */
bool call_forbid(struct call *call, const char *const *names, const char *what);
/* Sets call.sync and call.tries_sync from ?consistency. */
bool call_take_consistency(struct call *call);
/* Sets call.token from the header Pando-Session, which must be there. */
bool call_take_session(struct call *call);
/* Reads a session's id from the URL's path, where it must be. */
bool call_take_session_id(struct call *call, int64_t *ret_id);
/* Sets call.key and call.fingerprint if there is an Idempotency-Key. `known` as for call_new. */
bool call_take_key(struct call *call, const char *const *known);
/* The first bytes of the SHA-256 of `input`, which is wiped and freed. */
bool call_hash(struct call *call, struct rt_buf *input, uint8_t ret[API_HASH_BYTES]);

/* ---- api_answer.c ---- */

/* Answers with an error. */
void call_fail(struct call *call, struct http_error error);
/* Answers 400 with a message in rt_buf_fmt's format. Returns false. */
__attribute__((format(printf, 2, 3))) bool call_refuse(struct call *call, const char *format, ...);
/* The error for a ZK_ code, or for ZK_CONNECTION_LOSS before a write was sent. */
struct http_error call_error_of(const struct call *call, int32_t err);
/* Answers with that error. */
void call_fail_with(struct call *call, int32_t err);
/* True for ZK_OK; otherwise answers with the reply's error. */
bool call_expect_ok(struct call *call, const struct reply *reply);
/* The same, but a node that is missing or closed to the caller is an answer too. */
static inline bool call_expect_answer(struct call *call, const struct reply *reply)
{
	return reply->err == ZK_NO_NODE || reply->err == ZK_NO_AUTH || call_expect_ok(call, reply);
}
/* Answers with a value, which it releases; with 204 and no body for NULL. */
void call_answer(struct call *call, int status, json_t *value);
/* Sets the header Pando-Index. */
void call_set_index(struct call *call, int64_t index);
/* Sets the header ETag. */
void call_set_etag(struct call *call, int64_t tag);
/* Sets the ETag for the ACL of that node. */
void call_set_acl_etag(struct call *call, const struct wire_stat *stat);
/* {"path": path} */
json_t *api_json_at(struct rt_slice path);
/* The same for a node that is read, with "own": true for one of the ensemble's own. */
json_t *api_json_node_at(struct rt_slice path);
/* A Stat; its owner may also say that the node is a container or has a TTL. */
json_t *api_json_stat(struct rt_slice path, const struct wire_stat *stat);
/* Adds "leased": true if the node's owner stands for the lease of a key, and not for a session. */
void api_json_mark_leased(json_t *object, struct rt_slice path, int64_t owner);
/* A session's id in hexadecimal. */
json_t *api_json_session(int64_t id);
/* {"scheme": scheme, "id": id} */
json_t *api_json_identity(struct rt_slice scheme, struct rt_slice id);
/* Adds "data" for text and null, or "data64" for other bytes. */
void api_json_set_data(json_t *object, struct rt_slice data);

/* A node's session or lease, or 0. Containers and TTL nodes have an owner too on a caller's connection. */
static inline int64_t api_owner_of(const struct wire_stat *stat)
{
	uint64_t owner = (uint64_t)stat->ephemeral_owner;
	return owner == WIRE_OWNER_CONTAINER || owner > WIRE_OWNER_TTL ? 0 : stat->ephemeral_owner;
}

/* A copy of bytes that are not null, with a NUL behind them; for rt_free. */
static inline char *api_text_of(struct rt_slice bytes)
{
	ASSERT(bytes.p != NULL);
	return rt_text_of(bytes.p, bytes.len);
}

/* Decodes the body of a reply with ZK_OK, which this same program has encoded. */
#define API_DECODE(reply, record, ret) PORT_DECODE(&(reply)->body, wire_##record, ret)

/* ---- api_wait.c ---- */

enum wait_kind { WAIT_DATA, WAIT_CHILDREN, WAIT_TREE };
/* Calls `then` once that aspect of call.path has changed after ?index, or ?wait is over; at once
 * without ?index. */
void call_wait_for_change(struct call *call, enum wait_kind kind, call_step_fn *then);

/* ---- api_events.c: also for the history's stream ---- */

/* Reads where a stream is to resume, from Last-Event-ID or ?index, and sets call.sync if that may be ahead of this
 * member. */
bool call_take_event_id(struct call *call, bool *ret_resumes, struct api_event_id *ret_id);
/* Sends the headers of a stream. on_drain gets the call. From now on a failure ends the stream. */
void api_begin_events(struct call *call, http_handler_fn *on_drain);
/* {"path": path, "zxid": zxid}, without a negative zxid. */
json_t *api_json_event(struct rt_slice path, int64_t zxid);
/* Appends an event, whose data are "type" and the members of `details`, which it releases. */
void api_put_event(struct rt_buf *out, const char *name, json_t *details);

/* ---- api_walk.c ---- */

struct walk_options {
	struct rt_slice after; /* the path at which an earlier walk stopped; null to begin */
	int64_t depth;         /* levels below the root */
	size_t limit;          /* nodes */
	bool with_data;
	bool streams;  /* the visitor fills the call's list, which is sent meanwhile */
	bool may_miss; /* the root is like any other node if it cannot be read */
	/* Takes a node, or NULL for one that the caller may not read. False: enough for now. */
	bool (*visit)(
		struct call *call, struct rt_slice path, const struct wire_get_data_response *node);
	/* zxid is that of the first read. last is null if the walk is complete. */
	void (*done)(struct call *call, int64_t zxid, struct rt_slice last);
};
/* Visits call.path and what is below it: parents first, siblings in byte order. Each node is read
 * on its own. Fails the call if the root cannot be read. */
void call_walk(struct call *call, const struct walk_options *options);
/* The same for only these subtrees below call.path, none of which is within another. It takes them in the order of
 * `tops`, which it does not keep. Each counts as one level below call.path. */
void call_walk_parts(
	struct call *call, const struct walk_options *options, char **tops, size_t count);
/* NULL is fine. */
void walk_free(struct walk *walk);

/* ---- api_lease.c ---- */

/* Answers with the lease of the key at call.path. */
void call_answer_lease(struct call *call);

/* ---- api_write.c ---- */

/* Creates the node at the first `len` bytes of call.path and those above it, empty and with their parent's ACL,
 * as far as they are missing. */
void call_make_path(struct call *call, size_t len, bool containers, call_step_fn *then);
/* The error of the operation that failed in a multi's reply, and its place; ZK_OK if none did. */
int32_t api_multi_error(struct rt_reader body, size_t *ret_index);

/* ---- Handlers; arg is the api ---- */

http_handler_fn api_get_node, api_put_node, api_delete_node;
http_handler_fn api_post_txn, api_get_events, api_session, api_lock, api_election, api_get_config;
http_handler_fn api_terminate_session;
http_handler_fn api_locks; /* passes on to api_lock what is about a single one */
http_handler_fn api_get_history, api_get_history_changes, api_get_history_session,
	api_get_history_nodes;
http_handler_fn api_get_history_diff, api_get_history_locks, api_get_history_events,
	api_get_history_commands, api_post_history_restore, api_post_history_undo;

#endif
