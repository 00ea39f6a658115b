/* A call's life cycle: its login and deadline, its requests to the shard, its replies and its end. */
#include "daemon/front/etcd/etcd_int.h"

#include <stdatomic.h>

#include "schema/runtime/rt_auto.h"

#define TIMEOUT_MAX_MS (INT64_C(365) * 24 * 3600 * 1000) /* a longer one stands for none */
#define TXN_BYTES 256u /* at first; a longer record is moved before its value is in it */

/* Shared by all threads, so that each can serve /metrics without asking the others. */
static atomic_ullong ended_calls[GRPC_CODES], failed_writes;

static void end_call(struct rpc *call, struct etcd_status status, struct rt_slice path);

static void on_deadline(evutil_socket_t fd, short what, void *call)
{
	rpc_finish(call, ETCD_STATUS(DEADLINE_EXCEEDED, "context deadline exceeded"));
}

static struct etcd_status set_deadline(struct rpc *call, struct rt_slice timeout)
{
	int64_t ms;
	if (timeout.p == NULL)
		return ETCD_OK;
	if (!etcd_parse_timeout(timeout, &ms))
		return ETCD_STATUS(INTERNAL, "malformed grpc-timeout");
	call->timeout_ms = ms;
	struct timeval after = http_timeval(ms);
	if (ms <= TIMEOUT_MAX_MS)
		MUST(evtimer_add(&call->deadline, &after) == 0);
	return ETCD_OK;
}

static bool read_token(
	const struct etcd_options *options, struct rt_slice token, struct rt_buf *out)
{
	struct accounts_key key;
	bool has_key = etcd_token_is_sealed(token) && options->token_key(options->arg, &key);
	bool valid = etcd_parse_token(token, has_key ? &key : NULL, out);
	explicit_bzero(&key, sizeof key);
	return valid;
}

/* A proxy may add an authorization that is meant for another service. Where the caller has to log in anyway, it is
 * more likely an old token of etcd's, and a refusal makes the client fetch a new one. */
static struct rt_slice token_of(
	const struct etcd_options *options, const struct rpc_metadata *metadata)
{
	uint64_t revision;
	if (metadata->token.len > 0 || metadata->authorization.len == 0)
		return metadata->token;
	bool counts = etcd_token_is_own(metadata->authorization) ||
		      options->is_closed(options->arg, &revision);
	return counts ? metadata->authorization : metadata->token;
}

static struct etcd_status log_in(
	struct rpc *call, struct rt_slice token, struct rt_slice credential)
{
	AUTO(rt_buf_done) struct rt_buf decoded = { 0 };
	rt_buf_init(&decoded, token.len);
	bool valid = token.len == 0 || read_token(&call->etcd->options, token, &decoded);
	if (decoded.len > 0)
		credential = rt_slice_of(decoded.p, decoded.len);
	call->has_credential = credential.len > 0;
	port_client_use_certificate(call->client);
	if (valid)
		call->login = port_login_get(call->client, credential);
	if (decoded.len > 0)
		explicit_bzero(decoded.p, decoded.len);
	return !valid ? ETCD_INVALID_TOKEN : call->login == NULL ? ETCD_TOO_MANY_REQUESTS : ETCD_OK;
}

static void clean_token(struct rpc *call)
{
	rt_blob_unref(call->state);
	call->state = NULL;
	call->clean = NULL;
}

static void log_in_again(struct rpc *call)
{
	struct etcd_status status =
		log_in(call, rt_blob_slice(call->state), (struct rt_slice){ 0 });
	clean_token(call);
	if (status.code == GRPC_OK)
		rpc_set_busy(call, false);
	else
		rpc_finish(call, status);
}

static struct etcd_status begin_login(struct rpc *call, const struct rpc_metadata *metadata)
{
	struct rt_slice token = token_of(&call->etcd->options, metadata), none = { 0 };
	/* Another member may have created the key a moment ago. */
	if (etcd_token_is_sealed(token) && !call->method->login_is_optional &&
		!token_key_is_known(call->etcd)) {
		call->state = rt_blob_new(token);
		call->clean = clean_token;
		call->kept_bytes += token.len;
		call->busy = true;
		token_key_await(call, false, log_in_again);
		return ETCD_OK;
	}
	struct etcd_status status = log_in(call, token, metadata->credential);
	if (status.code == GRPC_UNAUTHENTICATED && call->method->login_is_optional)
		return log_in(call, none, none);
	return status;
}

static struct etcd_status admit(struct rpc *call, const struct rpc_metadata *metadata)
{
	if (metadata->refusal.code != GRPC_OK)
		return metadata->refusal;
	if (call->method == NULL)
		return ETCD_STATUS(
			UNIMPLEMENTED, "pando: unknown method; pando-etcd(7) lists the calls");
	if (call->method->handler == NULL)
		return ETCD_STATUS(UNIMPLEMENTED, call->method->instead);
	if (call->client == NULL || (call->needs_leader && etcd_node(call->etcd)->cut_off))
		return ETCD_NO_LEADER;
	if (call->method->needs_authority) {
		call->authority = rt_calloc((size_t)metadata->authority.len + 1, 1);
		if (metadata->authority.len > 0)
			memcpy(call->authority, metadata->authority.p, metadata->authority.len);
		call->kept_bytes = metadata->authority.len;
	}
	struct etcd_status status = set_deadline(call, metadata->timeout);
	if (status.code == GRPC_OK && !call->method->ignores_token)
		status = begin_login(call, metadata);
	return status;
}

static void on_weighed(void *arg)
{
	struct rpc *call = arg;
	call->transport->wake(call);
}

void rpc_begin(struct rpc *call, struct etcd *etcd, const struct transport *transport,
	struct port_client *client, const struct rpc_metadata *metadata)
{
	ASSERT(!call->begun);
	call->begun = true;
	call->etcd = etcd;
	call->transport = transport;
	call->method = metadata->method;
	call->client = client;
	port_body_init(&call->out, port_scale_of(etcd->port), on_weighed, call);
	call->needs_leader = metadata->needs_leader;
	MUST(evtimer_assign(&call->deadline, etcd->base, on_deadline, call) == 0);
	etcd->stats.calls++;
	rt_list_append(&etcd->calls, &call->link);
	etcd_keep_checking(etcd);
	struct etcd_status status = admit(call, metadata);
	if (status.code != GRPC_OK)
		end_call(call, status, metadata->path);
}

bool rpc_wants_request(const struct rpc *call)
{
	return call->begun && !call->ended && !call->requests_ended && !call->busy &&
	       !call->congested;
}

void rpc_take_request(struct rpc *call, struct arena *arena, const ProtobufCMessage *request)
{
	ASSERT(rpc_wants_request(call) && request->descriptor == call->method->request_type);
	call->has_request = true;
	call->requests_ended = call->method->kind != METHOD_BIDIRECTIONAL;
	call->method->handler(call, arena, request);
}

void rpc_end_requests(struct rpc *call)
{
	ASSERT(rpc_wants_request(call));
	call->requests_ended = true;
	if (call->method->kind != METHOD_BIDIRECTIONAL)
		rpc_finish(call, ETCD_STATUS(INTERNAL, "pando: the call has no request"));
	else if (!call->has_request)
		rpc_finish(call, ETCD_OK);
	else if (call->on_requests_end != NULL)
		call->on_requests_end(call);
}

/* ---- The end ---- */

struct etcd_totals etcd_totals(void)
{
	struct etcd_totals totals = { .failed_writes = atomic_load(&failed_writes) };
	for (size_t code = 0; code < GRPC_CODES; code++)
		totals.ended[code] = atomic_load(&ended_calls[code]);
	return totals;
}

static void release(struct rpc *call, enum grpc_code code)
{
	ASSERT(call->begun && !call->ended);
	call->ended = true;
	rt_list_remove(&call->link);
	evtimer_del(&call->deadline);
	if (call->clean != NULL)
		call->clean(call);
	token_key_cancel(call);
	port_cancel(&call->request);
	port_watcher_free(call->watcher);
	port_login_put(call->login);
	rt_free(call->authority);
	call->watcher = NULL;
	call->login = NULL;
	call->state = NULL;
	call->authority = NULL;
	call->kept_bytes = 0;
	call->etcd->stats.calls--;
	atomic_fetch_add_explicit(&ended_calls[code], 1, memory_order_relaxed);
	if (call->writing && (code == GRPC_UNAVAILABLE || code == GRPC_DEADLINE_EXCEEDED))
		atomic_fetch_add(&failed_writes, 1);
}

void rpc_cancel(struct rpc *call)
{
	if (call->begun && !call->ended)
		release(call, GRPC_CANCELED);
	if (call->begun)
		port_body_done(&call->out);
}

/* Other codes are results that clients expect, such as a compacted revision, or follow from the member's state. */
static bool is_refusal(enum grpc_code code)
{
	return code != GRPC_OK && code != GRPC_UNKNOWN && code != GRPC_DEADLINE_EXCEEDED &&
	       code != GRPC_NOT_FOUND && code != GRPC_OUT_OF_RANGE && code != GRPC_UNAVAILABLE;
}

/* If the path is null, the method's path is logged. */
static void log_refusal(const struct rpc *call, struct rt_slice path, const char *why)
{
	if (path.p == NULL && call->method != NULL)
		path = rt_slice_str(call->method->grpc_path);
	if (call->client != NULL)
		port_log_refusal(port_client_name(call->client), "etcd", path, why);
}

void rpc_log_refusal(const struct rpc *call, const char *why)
{
	log_refusal(call, (struct rt_slice){ 0 }, why);
}

/* etcd's grpc-proxy renews without its client's token, and tells that client of success whatever the answer is. */
static const char *reason_of(const struct rpc *call, struct etcd_status status)
{
	bool is_about_access =
		status.code == GRPC_PERMISSION_DENIED ||
		strcmp(status.text,
			etcd_status_of_error(ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH).text) == 0;
	if (!is_about_access || call->has_credential || call->method == NULL ||
		(call->method->handler != handle_lease_keep_alive &&
			call->method->handler != handle_lease_time_to_live))
		return status.text;
	return "no token, so no lease is renewed; if this is etcd grpc-proxy, give it a certificate and a role "
	       "as the security guide shows";
}

static void end_call(struct rpc *call, struct etcd_status status, struct rt_slice path)
{
	if (is_refusal(status.code))
		log_refusal(call, path, reason_of(call, status));
	release(call, status.code);
	call->transport->finish(call, status);
}

void rpc_finish(struct rpc *call, struct etcd_status status)
{
	end_call(call, status, (struct rt_slice){ 0 });
}

/* The text is not etcd's, which clientv3 turns into an error of its own that some calls do not retry. */
void rpc_send_away(struct rpc *call)
{
	rpc_finish(call, ETCD_STATUS(UNAVAILABLE, "pando: this member is stopping"));
}

/* ---- Replies ---- */

static void set_congested(struct rpc *call, bool congested)
{
	call->congested = congested;
	if (call->watcher != NULL)
		port_watcher_pause(call->watcher, congested);
}

void rpc_drained(struct rpc *call)
{
	if (!call->congested || call->ended || port_body_bytes(&call->out) > ETCD_BACKLOG_BYTES / 2)
		return;
	set_congested(call, false);
	if (call->on_drained != NULL)
		call->on_drained(call);
}

bool rpc_send(struct rpc *call, const ProtobufCMessage *message)
{
	ASSERT(!call->ended);
	/* A stream's replies copy one value at most, and could not be taken back from behind the earlier ones. */
	bool is_unary = call->method->kind == METHOD_UNARY;
	if (is_unary)
		call->out.text.max = etcd_reply_limit(call->etcd);
	if (!call->transport->send(call, message)) {
		if (is_unary)
			port_body_done(&call->out);
		rpc_finish(call,
			ETCD_STATUS(RESOURCE_EXHAUSTED,
				"pando: the request was served, but its reply is too large for "
				"httpMaxBufferBytes or the memory budget; ask for less, or raise them"));
		return false;
	}
	if (!call->congested && port_body_bytes(&call->out) > ETCD_BACKLOG_BYTES)
		set_congested(call, true);
	return true;
}

void rpc_answer(struct rpc *call, const ProtobufCMessage *message)
{
	if (rpc_send(call, message))
		rpc_finish(call, ETCD_OK);
}

void rpc_answer_with_header(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!rpc_expect_ok(call, reply))
		return;
	Etcdserverpb__CompactionResponse *out = ARENA_NEW(arena, etcdserverpb__compaction_response);
	out->header = rpc_header(call, arena, reply->header.revision);
	rpc_answer(call, &out->base);
}

Etcdserverpb__ResponseHeader *rpc_header(struct rpc *call, struct arena *arena, int64_t revision)
{
	const struct etcd_node *node = etcd_node(call->etcd);
	Etcdserverpb__ResponseHeader *header = ARENA_NEW(arena, etcdserverpb__response_header);
	header->cluster_id = node->cluster_id;
	header->member_id = etcd_member_id(node->server_id);
	header->revision = revision;
	header->raft_term = node->term;
	return header;
}

void rpc_set_busy(struct rpc *call, bool busy)
{
	call->busy = busy;
	if (!busy)
		call->transport->wake(call);
}

void rpc_set_kept_bytes(struct rpc *call, size_t bytes)
{
	call->kept_bytes = bytes;
	call->transport->wake(call);
}

/* ---- The shard ---- */

struct keys_space rpc_space(const struct rpc *call, bool stale)
{
	return port_space(call->etcd->port, stale);
}

static void take_reply(struct port_request *request, struct port_reply *reply)
{
	struct rpc *call = rt_list_entry(request, struct rpc, request);
	struct arena arena;
	arena_init(&arena);
	if (port_reply_is_ok(reply))
		call->etcd->revision = reply->header.revision;
	call->on_reply(call, &arena, reply);
	arena_done(&arena);
}

/* clientv3 repeats a read a hundred times, at each member in turn. Instant refusals would use that up
 * in seconds, and waiting for the whole deadline would keep it from a member that has a leader. */
int64_t rpc_defer_ms(const struct rpc *call)
{
	if (call->method->describes_member && !call->needs_quorum)
		return 0;
	int64_t half_ms = (call->timeout_ms + 1) / 2;
	return call->writing || half_ms == 0 || half_ms > PORT_DEFER_MS ? PORT_DEFER_MS : half_ms;
}

static void expect_reply(struct rpc *call, bool writing, rpc_reply_fn *on_reply)
{
	call->on_reply = on_reply;
	call->writing = writing;
	call->request.defer_ms = rpc_defer_ms(call);
}

void rpc_ask(struct rpc *call, int32_t op, struct rt_slice body, rpc_reply_fn *on_reply)
{
	if (body.len > KEYS_REQUEST_BYTES) {
		rpc_finish(call, ETCD_TOO_LARGE);
		return;
	}
	bool about_watches = op == WIRE_OP_PANDO_KEYS_WATCH || op == WIRE_OP_PANDO_KEYS_UNWATCH ||
			     op == WIRE_OP_PANDO_KEYS_PROGRESS;
	expect_reply(call,
		!about_watches && op != WIRE_OP_PANDO_KEYS_READ && op != WIRE_OP_PANDO_KEYS_LEASES,
		on_reply);
	if (about_watches)
		port_watcher_send(call->watcher, op, body, &call->request, take_reply);
	else
		port_send(call->login, op, body, &call->request, take_reply);
}

void rpc_control_watch(struct rpc *call, struct arena *arena, int32_t op, int64_t id)
{
	port_watcher_send(call->watcher, op,
		ARENA_ENCODE(arena, keys_watch_control, rpc_space(call, true), id), NULL, NULL);
}

void rpc_ask_revision(struct rpc *call, struct arena *arena, rpc_reply_fn *on_reply)
{
	rpc_ask(call, WIRE_OP_PANDO_KEYS_READ,
		ARENA_ENCODE(
			arena, keys_txn_request, .space = rpc_space(call, !call->needs_quorum)),
		on_reply);
}

void rpc_ask_txn(struct rpc *call, struct arena *arena, const Etcdserverpb__TxnRequest *request,
	rpc_reply_fn *on_reply)
{
	struct port_frame frame = port_frame_new(TXN_BYTES);
	bool writes = false;
	struct etcd_status status =
		etcd_txn_translate(request, rpc_space(call, false), &frame.bytes, &writes);
	if (call->borrows && !writes)
		RT_PUT(&frame.bytes, keys_lending, .separator = rt_slice_str(""));
	if (status.code == GRPC_OK && port_frame_bytes(&frame) > KEYS_REQUEST_BYTES)
		status = ETCD_TOO_LARGE;
	if (status.code != GRPC_OK) {
		rt_buf_done(&frame.bytes);
		rpc_finish(call, status);
		return;
	}
	expect_reply(call, writes, on_reply);
	port_send_frame(call->login, writes ? WIRE_OP_PANDO_KEYS_WRITE : WIRE_OP_PANDO_KEYS_READ,
		frame, &call->request, take_reply);
}

/* clientv3 repeats a read after any Unavailable, and a write after none of these. "no leader" says
 * that nothing has happened, and ends a watch for good, so it is only for those who ask for it. */
static struct etcd_status status_of_loss(struct rpc *call)
{
	if (call->writing)
		return ETCD_WRITE_LOST;
	if (call->needs_leader && etcd_node_now(call->etcd)->cut_off)
		return ETCD_NO_LEADER;
	return ETCD_STATUS(UNAVAILABLE, "etcdserver: request timed out");
}

void rpc_check_member(struct rpc *call, const struct etcd_node *node)
{
	if (!call->method->describes_member &&
		(node->withdrawn || (call->needs_leader && node->cut_off)))
		rpc_finish(call, status_of_loss(call));
}

struct etcd_status rpc_status_of_denial(const struct rpc *call)
{
	const struct etcd_options *options = &call->etcd->options;
	uint64_t revision;
	bool lacks_login = !call->has_credential && !port_client_has_certificate(call->client) &&
			   options->is_closed(options->arg, &revision);
	return etcd_status_of_error(lacks_login ? ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH : ZK_NO_AUTH);
}

struct etcd_status rpc_status_of(struct rpc *call, const struct port_reply *reply)
{
	if (reply->err == ZK_CONNECTION_LOSS)
		return status_of_loss(call);
	if (reply->err == ZK_NO_AUTH)
		return rpc_status_of_denial(call);
	return reply->err != ZK_OK ? etcd_status_of_error(reply->err)
				   : etcd_status_of_keys(reply->header.status);
}

bool rpc_expect_ok(struct rpc *call, const struct port_reply *reply)
{
	if (!port_reply_is_ok(reply))
		rpc_finish(call, rpc_status_of(call, reply));
	return port_reply_is_ok(reply);
}
