/* One HTTP request: its login, its parameters, its reply and its errors.
 *
 * Errors are plain text with Consul's statuses. In particular a lost leader is 500, not 503: that is
 * the status after which the Go client's locks try again instead of giving up. */
#include "daemon/front/consul/consul_int.h"

#include <stdcountof.h>
#include <strings.h>

#include "daemon/front/port/port_log.h"
#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define DEFAULT_WAIT_MS 300000
#define MAX_WAIT_MS 600000
#define SLOW_MS 250
#define PRETTY_WIDTH 4
#define BEARER "Bearer "
#define TOKEN_USER "token:"
#define TEXT "text/plain; charset=utf-8"

/* The path up to its third segment. What follows may be a token or a session. */
static struct rt_slice route_of(const char *path)
{
	size_t len = 0;
	for (int i = 0; i < 3 && path[len] == '/'; i++)
		len += 1 + strcspn(path + len + 1, "/");
	return rt_slice_of(path, len);
}

void consul_reply_text(struct http_request *req, int status, const char *text)
{
	if (status >= 400 && status != 404 &&
		strncmp(text, CONSUL_NO_LEADER, strlen(CONSUL_NO_LEADER)) != 0)
		port_log_refusal(http_caller(req)->name, "Consul", route_of(http_path(req)), text);
	http_reply(req, status, TEXT, rt_slice_str(text));
}

static void stop_waiting(struct consul_call *call)
{
	port_wait_done(&call->wait);
	port_cancel(&call->request);
	port_watcher_free(call->watcher);
	call->watcher = NULL;
}

/* Frees the call, and returns its request, which is still to be finished. */
static struct http_request *call_end(struct consul_call *call)
{
	struct http_request *req = call->req;
	stop_waiting(call);
	port_body_done(&call->out);
	port_login_put(call->login);
	port_client_free(call->client);
	consul_txn_done(&call->txn);
	rt_list_remove(&call->link);
	rt_free(call);
	return req;
}

void consul_call_abort(struct consul_call *call) { http_abort(call_end(call)); }

void consul_reply_error(struct consul_call *call, const struct consul_error *error)
{
	consul_reply_text(call_end(call), error->status, error->text);
}

void consul_refuse(struct consul_call *call, int status, const char *format, ...)
{
	struct consul_error error;
	va_list arguments;
	va_start(arguments, format);
	consul_error_format(&error, status, format, arguments);
	va_end(arguments);
	consul_reply_error(call, &error);
}

void consul_body_init(const struct consul_call *call, struct rt_buf *ret)
{
	rt_buf_init(ret, http_buffer_limit(call->consul->server) / 4 * 3);
}

static void on_close(struct http_request *req, void *arg) { consul_call_abort(arg); }

static void weigh_body(void *arg)
{
	struct consul_call *call = arg;
	port_body_charge(&call->out, call->req);
}

static void on_drain(struct http_request *req, void *arg)
{
	struct consul_call *call = arg;
	if (http_closed(req) || port_body_stream(&call->out, req))
		http_stream_end(call_end(call));
	else
		weigh_body(call);
}

void consul_reply_body(struct consul_call *call, int status, const char *type)
{
	if (type != NULL && strcmp(type, CONSUL_JSON) == 0 && consul_has(call, "pretty"))
		call->out.indent.width = PRETTY_WIDTH;
	if (call->out.text.overflow) {
		consul_refuse(call, 500,
			"The reply is too large for httpMaxBufferBytes; ask for a longer prefix%s",
			call->writes ? ". The transaction has run" : "");
	} else if (port_body_reply(&call->out, call->req, status, type)) {
		call_end(call);
	} else {
		stop_waiting(call);
		port_wait_watch(&call->wait);
		http_on_drain(call->req, on_drain, call);
		on_drain(call->req, call);
	}
}

void consul_reply(struct consul_call *call, int status, const char *type, struct rt_buf *body)
{
	port_body_done(&call->out);
	call->out.text = *body;
	consul_reply_body(call, status, type);
}

void consul_reply_json(struct http_request *req, json_t *value)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf pretty = { .max = SIZE_MAX };
	os_json_write(value, OS_JSON_UTF8, &text);
	struct rt_buf *out = http_query(req, "pretty") != NULL ? &pretty : &text;
	if (out == &pretty)
		json_indent(
			&(struct json_indent){ .width = PRETTY_WIDTH }, rt_buf_view(&text), out);
	rt_buf_char(out, '\n');
	http_reply(req, 200, CONSUL_JSON, rt_buf_view(out));
}

void consul_reply_bool(struct consul_call *call, bool value)
{
	http_reply(call_end(call), 200, CONSUL_JSON, rt_slice_str(value ? "true" : "false"));
}

static void set_number(struct consul_call *call, const char *header, int64_t number)
{
	char digits[24] = "";
	rt_buf_i64(&(struct rt_buf){ .p = (uint8_t *)digits,
			   .cap = sizeof digits - 1,
			   .max = sizeof digits - 1 },
		number);
	http_set_header(call->req, header, digits);
}

void consul_set_index(struct consul_call *call, int64_t index)
{
	const struct consul_options *options = &call->consul->options;
	if (index > 0)
		set_number(call, "X-Consul-Index", index);
	http_set_header(call->req, "X-Consul-KnownLeader",
		!call->query.allows_stale || options->has_leader(options->arg) ? "true" : "false");
	set_number(call, "X-Consul-LastContact",
		call->query.allows_stale ? options->since_contact_ms(options->arg) : 0);
	http_set_header(call->req, "X-Consul-Effective-Consistency",
		call->query.allows_stale ? "stale"
		: call->consistent       ? "consistent"
					 : "leader");
}

/* ---- Failures ---- */

struct refusal {
	int status;
	const char *text;
};

static struct refusal refusal_of_error(int32_t err, bool writes)
{
	switch (err) {
	case ZK_NO_AUTH:
		return (struct refusal){ 403, "Permission denied" };
	case ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH:
		return (struct refusal){ 403, "Permission denied: this server requires a token" };
	case ZK_AUTH_FAILED:
		return (struct refusal){ 403, "ACL not found" };
	case ZK_CONNECTION_LOSS:
		return (struct refusal){ 500, writes ? CONSUL_NO_LEADER
						      "; the write may or may not have been applied"
						     : CONSUL_NO_LEADER };
	case ZK_THROTTLED_OP:
		return (struct refusal){ 429, "Too many requests; try again later" };
	case ZK_SYSTEM_ERROR:
		return (struct refusal){ 507,
			"The server's disk or memory budget is full; delete keys, or make room" };
	case ZK_QUOTA_EXCEEDED:
		return (struct refusal){ 507, "The write would exceed a quota; see `pando quota`" };
	case ZK_OVER_LIMIT:
		return (struct refusal){ 413,
			"The request would cost too much, or its reply would exceed maxReplyBytes; ask "
			"for less at a time" };
	default:
		return (struct refusal){ 500, zk_err_text(err) };
	}
}

static struct refusal refusal_of_status(uint8_t status)
{
	static const struct refusal all[] = {
		[KEYS_STATUS_ROOT_TAKEN] = { 500,
			"consulRoot is an ordinary znode, is or overlaps an etcd keyspace, or has no "
			"parent; set another consulRoot, or move an ordinary znode away" },
		[KEYS_STATUS_COMPACTED] = { 500,
			"The keys changed faster than they could be listed; try again" },
		[KEYS_STATUS_TOO_MANY_OPS] = { 413,
			"Transaction contains too many operations: at most 128, with check-index and "
			"check-session counted twice" },
		[KEYS_STATUS_KEY_TOO_LARGE] = { 413,
			"A key may have at most 32768 bytes and 128 slashes" },
		[KEYS_STATUS_TOO_MANY_KEYS] = { 413,
			"One write may examine or delete at most 100000 keys and 32 MiB; use longer "
			"prefixes, or `pando delete -r`" },
		[KEYS_STATUS_ANSWER_TOO_LARGE] = { 413,
			"The transaction was not applied, because its reply is too large for the memory "
			"budget; ask for fewer values, or raise memoryBudgetBytes" },
		[KEYS_STATUS_LEASE_FULL] = { 413,
			"A session may hold at most 100000 keys with 32 MiB of paths, and 32 MiB of values "
			"that it would release; use more sessions" },
		[KEYS_STATUS_ROOT_OPEN] = { 500,
			"This port requires a login, but everybody may read consulRoot; restrict its ACL "
			"as pando-consul(7) describes" },
		[KEYS_STATUS_NO_OWNER] = { 500,
			"This port requires a login, so its keys need an owner; set consulOwner, or use "
			"`pando keyspace create --acl`" },
		[KEYS_STATUS_TOO_MANY_LEASES] = { 507,
			"There may be at most 500000 sessions; destroy some" },
	};
	if (status < countof(all) && all[status].text != NULL)
		return all[status];
	return (struct refusal){ 500, "The request has failed for an unexpected reason" };
}

void consul_reply_failure(struct consul_call *call, const struct port_reply *reply)
{
	ASSERT(!port_reply_is_ok(reply));
	struct refusal refusal = reply->err != ZK_OK ? refusal_of_error(reply->err, call->writes)
						     : refusal_of_status(reply->header.status);
	consul_reply_text(call_end(call), refusal.status, refusal.text);
}

/* ---- Requests to the shard ---- */

struct keys_space consul_space(const struct consul_call *call)
{
	return port_space(call->consul->port, consul_query_is_local(&call->query));
}

static bool reserve(struct consul_call *call, size_t bytes)
{
	if (http_reserve(call->req, bytes))
		return true;
	if (bytes > http_reserve_limit(call->consul->server))
		consul_refuse(call, 413, "Request body too large for the server's memory budget");
	else
		consul_refuse(call, 429, "The server is short of memory for requests; try again");
	return false;
}

bool consul_admit_json(struct consul_call *call)
{
	call->json_bytes = os_json_measure(http_body(call->req)).bytes;
	return reserve(call, call->json_bytes);
}

static void take_reply(struct port_request *request, struct port_reply *reply)
{
	struct consul_call *call = rt_list_entry(request, struct consul_call, request);
	if (port_reply_is_ok(reply) ||
		(reply->err == ZK_OK && reply->header.status == call->expected_status))
		call->on_reply(call, reply);
	else
		consul_reply_failure(call, reply);
}

void consul_send(struct consul_call *call, int32_t op, struct rt_buf *body, uint8_t expected_status,
	consul_reply_fn *on_reply)
{
	consul_send_frame(call, op, port_frame_of(rt_buf_view(body)), expected_status, on_reply);
	rt_buf_done(body);
}

void consul_send_frame(struct consul_call *call, int32_t op, struct port_frame frame,
	uint8_t expected_status, consul_reply_fn *on_reply)
{
	call->writes = op != WIRE_OP_PANDO_KEYS_READ && op != WIRE_OP_PANDO_KEYS_LEASES;
	/* A write runs to its end, so that what it holds in the shard stays counted. */
	if (!call->writes)
		port_wait_watch_after(&call->wait, SLOW_MS);
	else
		port_wait_done(&call->wait);
	/* As in Consul, a stale read waits for no leader. */
	call->request.defer_ms = call->query.allows_stale && !call->writes &&
						 !call->query.catches_up
					 ? 0
					 : PORT_DEFER_MS;
	call->expected_status = expected_status;
	call->on_reply = on_reply;
	if (port_frame_bytes(&frame) > KEYS_REQUEST_BYTES) {
		consul_refuse(call, 413,
			"Request body too large: keys, values and their framing take %zu bytes, of at most %u",
			port_frame_bytes(&frame), KEYS_REQUEST_BYTES);
	} else if (reserve(call, call->json_bytes + frame.bytes.len)) {
		/* After a stale read the watcher's connection may be read-only, and could not catch up. */
		if (call->watcher != NULL && !call->query.catches_up)
			port_watcher_read(call->watcher, frame, &call->request, take_reply);
		else
			port_send_frame(call->login, op, frame, &call->request, take_reply);
		return;
	}
	rt_buf_done(&frame.bytes);
}

/* ---- Beginning ---- */

bool consul_has(const struct consul_call *call, const char *parameter)
{
	return http_query(call->req, parameter) != NULL;
}

/* NULL if the parameter is absent or empty. */
static const char *value_of(const struct http_request *req, const char *parameter)
{
	const char *value = http_query(req, parameter);
	return value != NULL && *value != '\0' ? value : NULL;
}

static const char *token_of(const struct http_request *req)
{
	const char *header = http_header(req, "X-Consul-Token");
	const char *authorization = http_header(req, "Authorization");
	if (value_of(req, "token") != NULL)
		return value_of(req, "token");
	if (header != NULL && *header != '\0')
		return header;
	if (authorization != NULL && strncasecmp(authorization, BEARER, strlen(BEARER)) == 0)
		return authorization + strlen(BEARER);
	return NULL;
}

/* A token without a colon is given a user name, or the whole token would appear as the name in ACLs and logs. */
static void log_in(struct consul_call *call)
{
	const struct http_caller *caller = http_caller(call->req);
	const char *token = token_of(call->req);
	AUTO(rt_buf_done) struct rt_buf credential = { .max = SIZE_MAX };
	if (token != NULL)
		rt_buf_fmt(
			&credential, "%s%s", strchr(token, ':') == NULL ? TOKEN_USER : "", token);
	call->client = port_client_new(call->consul->port, caller, NULL, NULL);
	call->login = port_login_get(
		call->client, token != NULL ? rt_buf_view(&credential) : caller->basic);
	ASSERT(call->login != NULL);
	if (token != NULL)
		explicit_bzero(credential.p, credential.len);
}

static bool take_blocking(struct consul_call *call, struct consul_error *ret_error)
{
	const char *wait = value_of(call->req, "wait"), *index = value_of(call->req, "index");
	if (wait != NULL && !consul_parse_duration(wait, &call->wait_ms))
		return consul_fail(ret_error, 400, "Invalid wait time");
	if (index != NULL && !consul_parse_number(index, &call->query.min_index))
		return consul_fail(ret_error, 400, "Invalid index");
	call->wait_ms = call->wait_ms == 0            ? DEFAULT_WAIT_MS
			: call->wait_ms > MAX_WAIT_MS ? MAX_WAIT_MS
						      : call->wait_ms;
	return true;
}

/* A request for another datacenter or namespace must not be served from this one's keys. */
static bool take_parameters(struct consul_call *call, struct consul_error *ret_error)
{
	static const struct {
		const char *parameter, *header;
	} scopes[] = { { "ns", "X-Consul-Namespace" }, { "partition", "X-Consul-Partition" } };
	const char *datacenter = value_of(call->req, "dc");
	call->query.allows_stale = consul_has(call, "stale");
	call->consistent = consul_has(call, "consistent");
	if (call->query.allows_stale && call->consistent)
		return consul_fail(ret_error, 400,
			"Cannot specify ?stale with ?consistent, conflicting semantics.");
	if (datacenter != NULL && strcmp(datacenter, call->consul->options.datacenter) != 0)
		return consul_fail(ret_error, 500,
			"No path to datacenter; this one is %s, by consulDatacenter",
			call->consul->options.datacenter);
	for (size_t i = 0; i < countof(scopes); i++) {
		if (!consul_is_default_scope(http_header(call->req, scopes[i].header)))
			return consul_fail(ret_error, 400,
				"Invalid header: \"%s\" - pando has no namespaces or partitions",
				scopes[i].header);
		if (!consul_is_default_scope(http_query(call->req, scopes[i].parameter)))
			return consul_fail(ret_error, 400,
				"Invalid query parameter: \"%s\" - pando has no namespaces or partitions",
				scopes[i].parameter);
	}
	return take_blocking(call, ret_error);
}

struct consul_call *consul_call_begin(struct consul *consul, struct http_request *req)
{
	if (consul->port == NULL) {
		consul_reply_text(req, 500, CONSUL_NO_LEADER);
		return NULL;
	}
	struct consul_call *call = rt_calloc(1, sizeof *call);
	struct consul_error error;
	call->consul = consul;
	call->req = req;
	port_wait_init(&call->wait, http_event_base(consul->server), req, on_close, call);
	port_body_init(&call->out, port_scale_of(consul->port), weigh_body, call);
	consul_body_init(call, &call->out.text);
	rt_list_append(&consul->calls, &call->link);
	if (!take_parameters(call, &error)) {
		consul_reply_error(call, &error);
		return NULL;
	}
	log_in(call);
	return call;
}
