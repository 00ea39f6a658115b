/* A call's life cycle, and its connection: requests out, replies and events in. */
#include <openssl/rand.h>
#include <stdcountof.h>

#include "common/text/command_record.h"
#include "daemon/front/v1/api_acquisition.h"
#include "daemon/front/v1/api_use.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_auto.h"

#define WRITE_ATTEMPTS 3
#define ENVELOPE_BYTES 128 /* around a write's body, at most */

enum { XID_REQUEST = 1, XID_SYNC, XID_CATCH_UP, XID_COMMAND };

static void take_loss(struct port_conn *conn, int32_t err)
{
	struct call *call = rt_list_entry(conn, struct call, conn);
	if (err != ZK_CONNECTION_LOSS) {
		call_fail_with(call, err);
		return;
	}
	call->api->caught_up = false;
	if (call->write_attempts == 0 || call->conn.wrote_nothing)
		call_fail_with(call, ZK_CONNECTION_LOSS);
	else
		call_fail(call,
			(struct http_error){ .status = 504,
				.code = "outcome_unknown",
				.message =
					"the write was sent but not confirmed; it may still be applied",
				.remedy =
					"repeat it at any member with the same Idempotency-Key, or "
					"read the node first" });
}

static void on_closed(struct http_request *req, void *arg)
{
	struct call *call = arg;
	call->on_close(call);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct call *call = arg;
	call->on_timer(call);
}

/* A condition that is ignored would make the write unconditional. Only nodes have ETags. */
static bool has_idle_condition(const struct http_request *req)
{
	return http_method(req) != HTTP_GET && strncmp(http_path(req), "/v1/nodes", 9) != 0 &&
	       (http_header(req, "If-Match") != NULL || http_header(req, "If-None-Match") != NULL);
}

void *call_new(struct api *api, struct http_request *req, size_t size, const char *const *known)
{
	ASSERT(size >= sizeof(struct call));
	struct call *call = rt_calloc(1, size);
	call->api = api;
	call->req = req;
	call->if_mzxid = -1;
	call->verb = http_header(req, "Pando-Command");
	rt_list_append(&api->calls, &call->link);
	rt_buf_init(&call->body, SIZE_MAX);
	port_body_init(&call->out.body, api->scale, call_charge_reply, call);
	MUST(evtimer_assign(&call->timer, api->base, on_timer, call) == 0);
	call->on_close = call_abort;
	port_wait_init(&call->waiting, api->base, req, on_closed, call);
	const char *unknown = known != NULL ? http_unknown_query(req, known) : NULL;
	if (unknown != NULL)
		call_refuse(call, "unknown query parameter \"%s\"", unknown);
	else if (has_idle_condition(req))
		call_refuse(call, "If-Match and If-None-Match apply only to /v1/nodes");
	else if (call->verb != NULL &&
		 !command_is_valid(&(struct wire_command){ .verb = rt_slice_str(call->verb) }))
		call_refuse(call,
			"Pando-Command must be a verb of up to 24 lower-case letters, blanks and hyphens");
	else
		return call;
	return NULL;
}

void call_disconnect(struct call *call)
{
	port_conn_close(&call->conn);
	port_conn_close(&call->handshake.conn);
	call->next = NULL;
}

void call_release(struct call *call)
{
	call_disconnect(call);
	evtimer_del(&call->timer);
	port_wait_done(&call->waiting);
	rt_buf_done(&call->body);
	call->on_stop = NULL;
	if (call->out.item != NULL)
		return;

	if (call->clean != NULL)
		call->clean(call);
	walk_free(call->walk);
	api_keyspaces_free(call->keyspaces);
	api_use_free(call->use);
	acquisition_free(call->acquisition);
	call->acquisition = NULL;
	call->clean = NULL;
	call->walk = NULL;
	call->keyspaces = NULL;
	call->use = NULL;
}

void call_free(struct call *call)
{
	call->out.item = NULL;
	call_release(call);
	rt_list_remove(&call->link);
	port_body_done(&call->out.body);
	rt_free(call->path);
	rt_free(call);
}

void call_abort(struct call *call)
{
	http_abort(call->req);
	call_free(call);
}

void call_on_close(struct call *call, call_step_fn *fn)
{
	call->on_close = fn;
	http_park(call->req);
	port_wait_watch(&call->waiting);
}

void call_set_timer(struct call *call, int64_t ms, call_step_fn *fn)
{
	struct timeval after = http_timeval(ms);
	call->on_timer = fn;
	MUST((fn != NULL ? evtimer_add(&call->timer, &after) : evtimer_del(&call->timer)) == 0);
}

/* ---- Requests ---- */

static void send_frame(struct call *call, int32_t xid, int32_t op, const struct rt_buf *body)
{
	port_conn_request(&call->conn, xid, op, rt_slice_of(body->p, body->len));
}

static port_message_fn take_reply, take_event;

void call_connect(struct call *call, struct port_conn *conn, const struct port_conn_hooks *hooks)
{
	const struct http_caller *from = http_caller(call->req);
	struct port_caller caller;
	port_caller_init(&caller, from);
	port_conn_open(conn, call->api->hub, &caller, from->basic, hooks);
	port_caller_done(&caller);
}

/* A client's handshake goes through the log, so it never sees a member that is still catching up. A call has no
 * handshake, and gets that guarantee from one sync that all calls share. */
static void send_sync(struct call *call)
{
	if (!call->sync && !call->tries_sync && call->api->caught_up)
		return;
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	API_PUT(&body, sync_request, rt_slice_str(call->path != NULL ? call->path : "/"));
	send_frame(call, call->sync ? XID_SYNC : XID_CATCH_UP, WIRE_OP_SYNC, &body);
	call->sync = call->tries_sync = false;
}

static call_reply_fn hand_over, take_write_reply;

/* `take` gets the reply first, and passes it to `next` if the request is then complete. */
static void begin_request(
	struct call *call, int32_t op, unsigned flags, call_reply_fn *take, call_reply_fn *next)
{
	static const struct port_conn_hooks hooks = { take_reply, take_event, take_loss, NULL };
	ASSERT(!call_is_busy(call));
	port_wait_watch_after(&call->waiting, API_SLOW_MS);
	call->op = op;
	call->flags = flags;
	call->take = take;
	call->next = next;
	if (!port_conn_is_open(&call->conn))
		call_connect(call, &call->conn, &hooks);
	port_conn_set_caller_bytes(&call->conn, call_held_bytes(call));
}

static struct wire_delegation delegation_of(const struct call *call)
{
	struct wire_delegation d = { .op = call->op, .if_mzxid = -1 };
	if (call->flags & CALL_SESSION) {
		d.session_id = call->token.session_id;
		d.passwd = rt_slice_of(call->token.passwd, sizeof call->token.passwd);
	}
	if (call->flags & CALL_FINAL)
		d.if_mzxid = call->if_mzxid;
	if ((call->flags & CALL_FINAL) && call->has_key) {
		d.key = rt_slice_of(call->key, sizeof call->key);
		d.fingerprint = rt_slice_of(call->fingerprint, sizeof call->fingerprint);
	}
	return d;
}

static void send_delegated(struct call *call)
{
	uint8_t head[ENVELOPE_BYTES];
	struct rt_writer w = rt_writer_of(head, sizeof head);
	struct wire_delegation d = delegation_of(call);
	wire_request_header_encode(
		&w, &(struct wire_request_header){ XID_REQUEST, WIRE_OP_PANDO_DELEGATED });
	wire_delegation_encode(&w, &d);
	ASSERT(!w.full);
	port_conn_send(&call->conn, rt_slice_of(head, (size_t)(w.p - head)),
		rt_slice_of(call->body.p, call->body.len));
}

struct rt_buf *call_body(struct call *call)
{
	ASSERT(!call_is_busy(call));
	rt_buf_clear(&call->body);
	call->value_bytes = 0;
	return &call->body;
}

bool call_body_fits(const struct call *call)
{
	size_t bytes = call->body.len + ENVELOPE_BYTES, limit = call->api->frame_bytes;
	return bytes <= limit ||
	       (bytes - call->value_bytes <= limit && bytes <= KEYS_REQUEST_BYTES);
}

static bool check_size(struct call *call)
{
	if (call_body_fits(call))
		return true;
	call_fail(call,
		(struct http_error){ .status = 413,
			.code = "too_large",
			.message = "the request is larger than jute.maxbuffer allows",
			.remedy = "send less at a time, or raise jute.maxbuffer on all members" });
	return false;
}

/* The handler and the channel each have a copy of the body. A short one is part of what a connection
 * costs, so that a call can always clean up after itself. */
static bool check_memory(struct call *call)
{
	size_t copies = call->body.len > HTTP_SHORT_BODY_BYTES ? 2 * call->body.len : 0;
	return call_reserve(call, call_held_bytes(call) + copies);
}

static void send_read(
	struct call *call, int32_t op, unsigned flags, call_reply_fn *take, call_reply_fn *next)
{
	if (!check_size(call) || !check_memory(call))
		return;
	begin_request(call, op, flags, take, next);
	send_sync(call);
	if (flags & CALL_SESSION)
		send_delegated(call);
	else
		send_frame(
			call, flags & CALL_BORROW ? SRV_XID_BORROW : XID_REQUEST, op, &call->body);
}

void call_read(struct call *call, int32_t op, unsigned flags, call_reply_fn *next)
{
	send_read(call, op, flags, hand_over, next);
}

void call_read_node(
	struct call *call, int32_t op, struct rt_slice path, bool watch, call_reply_fn *next)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, path_watch_request, path, watch);
	call_read(call, op, 0, next);
}

void call_borrow_node(struct call *call, int32_t op, struct rt_slice path, call_reply_fn *next)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, path_watch_request, .path = path);
	call_read(call, op, CALL_BORROW, next);
}

static void take_watch_reply(struct call *call, struct reply *reply)
{
	static const struct http_error refused = { .status = 503,
		.code = "overloaded",
		.message = "a role of the caller has reached its limit of watches at this member, "
			   "or the path exceeds maxWatchBytesPerConnection",
		.remedy = "end other waits and streams, or try another member; pando top shows "
			  "the roles" };
	if (reply->err == ZK_SYSTEM_ERROR)
		call_fail(call, refused);
	else
		hand_over(call, reply);
}

void call_watch(struct call *call, bool recursive, int64_t since, call_reply_fn *next)
{
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	struct rt_buf *body = call_body(call);
	api_put_slice(&path, rt_slice_str(call->path));
	struct rt_vec one = { path.p, (uint32_t)path.len, 1 }, none = { 0 };
	API_PUT(body, set_watches2, .relative_zxid = since,
		.persistent_watches = recursive ? none : one,
		.persistent_recursive_watches = recursive ? one : none);
	send_read(call, WIRE_OP_SET_WATCHES2, 0, take_watch_reply, next);
}

/* The reply does not matter: without a record, the write still has the id of its transaction. */
static void send_command(struct call *call)
{
	uint32_t nonce;
	if (call->verb == NULL || RAND_bytes((uint8_t *)&nonce, sizeof nonce) != 1)
		return;
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	API_PUT(&body, command, .after_zxid = -1, .nonce = nonce & COMMAND_NONCE_MASK,
		.verb = rt_slice_str(call->verb));
	send_frame(call, XID_COMMAND, WIRE_OP_PANDO_COMMAND, &body);
	call->verb = NULL;
}

void call_write(struct call *call, int32_t op, unsigned flags, call_reply_fn *next)
{
	if (!check_size(call) || !check_memory(call))
		return;
	begin_request(call, op, flags, take_write_reply, next);
	call->write_attempts = 1;
	send_command(call);
	send_delegated(call);
}

/* ---- Replies ---- */

static void hand_over(struct call *call, struct reply *reply)
{
	call_reply_fn *next = call->next;
	ASSERT(next != NULL);
	call->next = NULL;
	port_conn_set_caller_bytes(&call->conn, 0);
	next(call, reply);
}

/* By enum wire_outcome. */
static const struct http_error key_errors[] = {
	[WIRE_OUTCOME_REPLAYED] = { .status = 409,
		.code = "already_applied",
		.message = "the request with this Idempotency-Key has succeeded before",
		.remedy = "do not repeat it; read the nodes to see its result" },
	[WIRE_OUTCOME_KEY_REUSED] = { .status = 422,
		.code = "key_reused",
		.message = "this Idempotency-Key was used for a different request",
		.remedy = "give each request a key of its own" },
	[WIRE_OUTCOME_NO_ROOM_FOR_KEY] = { .status = 429,
		.code = "too_many_keys",
		.message =
			"the write was not applied: the idempotency keys of the last minute fill "
			"their table of 16 MiB, or the 12 MiB that one address may take",
		.remedy =
			"repeat it later with the same key, or put several writes into one transaction" },
	[WIRE_OUTCOME_ANSWER_NOT_KEPT] = { .status = 409,
		.code = "already_applied",
		.message =
			"the request with this Idempotency-Key has succeeded before, but its reply "
			"was too long to keep",
		.remedy = "do not repeat it; read the nodes to see its result" },
};

/* False when it has answered the caller. */
static bool take_outcome(struct call *call, struct reply *reply)
{
	struct wire_delegated_response response;
	API_DECODE(reply, delegated_response, &response);
	reply->op = response.op;
	switch (response.outcome) {
	case WIRE_OUTCOME_APPLIED:
		return true;
	case WIRE_OUTCOME_REPLAYED:
		if (call->flags & CALL_NO_REPLAY) {
			call_fail(call, key_errors[WIRE_OUTCOME_REPLAYED]);
			return false;
		}
		http_set_header(call->req, "Idempotency-Replayed", "true");
		return true;
	case WIRE_OUTCOME_NO_SESSION:
		call_fail_with(call, ZK_SESSION_EXPIRED);
		return false;
	default:
		ASSERT(response.outcome < countof(key_errors));
		call_fail(call, key_errors[response.outcome]);
		return false;
	}
}

static void on_key_tried(struct call *call, struct reply *reply)
{
	call_step_fn *refuse = call->refuse;
	call->refuse = NULL;
	call->if_mzxid = -1;
	refuse(call);
}

/* Only a write looks up an idempotency key. This one is bound to fail, so it can only find the earlier request. */
void call_refuse_unless_applied(struct call *call, call_step_fn *refuse)
{
	if (!call->has_key) {
		refuse(call);
		return;
	}
	call->refuse = refuse;
	call->if_mzxid = INT64_MAX;
	struct rt_buf *body = call_body(call);
	API_PUT(body, set_data_request, rt_slice_str(call->path), rt_slice_str(""),
		(int32_t)WIRE_VERSION_BY_MZXID);
	call_write(call, WIRE_OP_SET_DATA, CALL_FINAL | CALL_NO_REPLAY, on_key_tried);
}

static void take_write_reply(struct call *call, struct reply *reply)
{
	/* The shard's carrier has ended, so the write was not applied. */
	if (reply->err == ZK_SESSION_EXPIRED || reply->err == ZK_SESSION_MOVED) {
		if (call->write_attempts++ < WRITE_ATTEMPTS)
			send_delegated(call);
		else
			call_fail_with(call, ZK_CONNECTION_LOSS);
		return;
	}
	call->write_attempts = 0;
	struct wire_delegation d = delegation_of(call);
	bool has_outcome = d.session_id != 0 || d.if_mzxid >= 0 || d.key.len > 0;
	if (reply->err != ZK_OK || !has_outcome || take_outcome(call, reply))
		hand_over(call, reply);
}

static struct call *call_of(struct port_conn *conn, const struct wire_reply_header *header)
{
	struct call *call = rt_list_entry(conn, struct call, conn);
	if (header->zxid > call->api->zxid)
		call->api->zxid = header->zxid;
	return call;
}

static void take_event(
	struct port_conn *conn, const struct wire_reply_header *header, struct rt_reader body)
{
	struct call *call = call_of(conn, header);
	struct wire_watcher_event event;
	PORT_DECODE(&body, wire_watcher_event, &event);
	if (call->on_event != NULL)
		call->on_event(call, event.type, event.path, header->zxid);
}

/* The caller has not insisted on this sync, so a read-only member that refuses it still serves the request. */
static void take_catch_up(struct call *call, const struct reply *reply)
{
	call->api->caught_up = reply->err == ZK_OK;
	if (reply->err != ZK_OK)
		http_set_header(call->req, "Pando-Stale", "true");
}

static void take_reply(
	struct port_conn *conn, const struct wire_reply_header *header, struct rt_reader body)
{
	struct call *call = call_of(conn, header);
	struct reply reply = { header->err, header->zxid, call->op, body };
	if (header->xid == XID_COMMAND)
		return;
	if (header->xid == XID_CATCH_UP)
		take_catch_up(call, &reply);
	else if (header->xid != XID_SYNC)
		call->take(call, &reply);
	else if (call_expect_ok(call, &reply))
		call->api->caught_up = true;
}
