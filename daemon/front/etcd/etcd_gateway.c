/* The JSON gateway: each call is a POST under /v3. The body of a stream's request holds all its
 * messages, and each reply is a line with a "result" or an "error". */
#include "daemon/front/etcd/etcd_int.h"

#include <stdcountof.h>

#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"

#define JSON_TYPE "application/json"
#define JSON_CONTAINERS_MAX (ETCD_FIELDS_MAX / 4)

struct gateway_call {
	struct rpc call;
	struct rt_list link;
	struct http_request *req; /* NULL once it is finished */
	struct port_client *client;
	struct rt_slice unread; /* of the body */
	bool streaming;         /* the headers of the reply are out */
	bool has_chunks;        /* whose framing is part of call.out */
	struct event work;
};

static struct gateway_call *gateway_of(const struct rpc *call)
{
	return rt_list_entry((uintptr_t)call, struct gateway_call, call);
}

static void gateway_free(struct gateway_call *g)
{
	ASSERT(g->req == NULL);
	rpc_cancel(&g->call);
	event_del(&g->work);
	rt_list_remove(&g->link);
	port_client_free(g->client);
	rt_free(g);
}

void gateway_stop(struct etcd *etcd)
{
	rt_list_each (&etcd->gateway_calls, link, next)
		gateway_free(rt_list_entry(link, struct gateway_call, link));
}

/* ---- Replies ---- */

static void wake(struct rpc *call) { event_active(&gateway_of(call)->work, 0, 0); }

/* etcd3gw takes each chunk for one reply, so a line is one chunk, in however many parts it is sent. */
static void begin_line(struct gateway_call *g, uint64_t bytes)
{
	if (g->has_chunks)
		rt_buf_fmt(&g->call.out.text, "%llx\r\n", (unsigned long long)bytes + strlen("\n"));
}

static void end_line(struct gateway_call *g)
{
	rt_buf_str(&g->call.out.text, g->has_chunks ? "\n\r\n" : "\n");
}

static bool send_reply(struct rpc *call, const ProtobufCMessage *message)
{
	struct gateway_call *g = gateway_of(call);
	if (call->method->kind == METHOD_UNARY) {
		etcd_json_encode(message, &call->out);
		return !call->out.text.overflow;
	}
	if (!g->streaming)
		g->has_chunks = http_stream_begin_framed(g->req, 200, JSON_TYPE);
	g->streaming = true;
	const char *before = "{\"result\":", *after = "}";
	begin_line(g, strlen(before) + etcd_json_encode(message, NULL) + strlen(after));
	rt_buf_str(&call->out.text, before);
	etcd_json_encode(message, &call->out);
	rt_buf_str(&call->out.text, after);
	end_line(g);
	wake(call);
	return true;
}

static void write_stream_error(struct gateway_call *g, struct etcd_status status)
{
	json_t *error = json_object(), *line = json_object();
	os_json_set(error, "grpc_code", json_integer(status.code));
	os_json_set(error, "http_code", json_integer(grpc_code_http_status(status.code)));
	os_json_set(error, "message", os_json_text(rt_slice_str(status.text)));
	os_json_set(error, "http_status", json_string(grpc_code_http_phrase(status.code)));
	os_json_set(line, "error", error);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	os_json_write(line, OS_JSON_UTF8, &text);
	begin_line(g, text.len);
	rt_buf_slice(&g->call.out.text, rt_buf_view(&text));
	end_line(g);
}

static void reply_error(struct http_request *req, struct etcd_status status)
{
	json_t *body = json_object();
	os_json_set(body, "error", os_json_text(rt_slice_str(status.text)));
	os_json_set(body, "message", os_json_text(rt_slice_str(status.text)));
	os_json_set(body, "code", json_integer(status.code));
	http_reply_json(req, grpc_code_http_status(status.code), body);
}

static void finish(struct rpc *call, struct etcd_status status)
{
	struct gateway_call *g = gateway_of(call);
	if (g->streaming) {
		if (status.code != GRPC_OK)
			write_stream_error(g, status);
	} else if (status.code != GRPC_OK) {
		reply_error(g->req, status);
	} else {
		const char *type = call->method->text_type != NULL ? call->method->text_type
								   : JSON_TYPE;
		g->streaming = !port_body_reply(&call->out, g->req, 200, type);
	}
	if (!g->streaming)
		g->req = NULL;
	wake(call);
}

/* ---- Requests ---- */

static void take_request(struct gateway_call *g)
{
	struct rpc *call = &g->call;
	const ProtobufCMessageDescriptor *type = call->method->request_type;
	struct arena arena;
	arena_init(&arena);
	ProtobufCMessage *request = g->unread.len == 0 ? arena_message(&arena, type) : NULL;
	struct etcd_status status =
		request != NULL ? ETCD_OK : etcd_json_decode(&arena, type, &g->unread, &request);
	if (status.code == GRPC_OK)
		rpc_take_request(call, &arena, request);
	else
		rpc_finish(call, status);
	arena_done(&arena);
}

static void on_closed(struct http_request *req, void *arg)
{
	struct gateway_call *g = arg;
	http_abort(req);
	g->req = NULL;
	gateway_free(g);
}

/* Whether the call has taken its whole body, and is a stream or waits for a lock rather than for a shard. */
static bool may_last(const struct rpc *call)
{
	return !call->ended && call->requests_ended &&
	       (call->method->kind != METHOD_UNARY || call->request.pending == NULL);
}

static void work(struct gateway_call *g)
{
	struct rpc *call = &g->call;
	if (g->req != NULL && g->streaming && port_body_stream(&call->out, g->req) && call->ended) {
		http_stream_end(g->req);
		g->req = NULL;
	}
	if (g->req == NULL) {
		gateway_free(g);
		return;
	}
	rpc_drained(call);
	while (rpc_wants_request(call)) {
		if (g->unread.len == 0 && call->method->kind == METHOD_BIDIRECTIONAL)
			rpc_end_requests(call);
		else
			take_request(g);
	}
	if (g->req != NULL)
		port_body_charge(&call->out, g->req);
	if (may_last(call))
		http_park(g->req);
	if (!call->ended && !http_reserve(g->req, call->kept_bytes + port_client_weight(g->client)))
		rpc_finish(call, call->writing ? ETCD_WRITE_LOST : ETCD_TOO_MANY_REQUESTS);
}

static void on_work(evutil_socket_t fd, short what, void *g) { work(g); }

static void on_drain(struct http_request *req, void *call) { wake(call); }

static struct rt_slice header_of(const struct http_request *req, const char *name)
{
	const char *value = http_header(req, name);
	return value != NULL ? rt_slice_str(value) : (struct rt_slice){ 0 };
}

static struct rpc_metadata metadata_of(const struct http_request *req, const struct method *method)
{
	struct rpc_metadata metadata = { .method = method,
		.path = rt_slice_str(http_path(req)),
		.credential = http_caller(req)->basic,
		.token = header_of(req, "Grpc-Metadata-Token"),
		.timeout = header_of(req, "Grpc-Timeout"),
		.authority = header_of(req, "Host"),
		.needs_leader = rt_slice_is(header_of(req, "Grpc-Metadata-Hasleader"), "true") };
	if (metadata.credential.p == NULL)
		metadata.authorization = header_of(req, "Authorization");
	return metadata;
}

/* The values are freed again before another request runs, and the translation takes less. */
static struct etcd_status admit_body(struct http_request *req)
{
	struct os_json_size size = os_json_measure(http_body(req));
	if (size.values > ETCD_FIELDS_MAX || size.containers > JSON_CONTAINERS_MAX)
		return ETCD_TOO_LARGE;
	return http_reserve(req, size.bytes) ? ETCD_OK : ETCD_TOO_MANY_REQUESTS;
}

static void serve_method(struct http_request *req, struct etcd *etcd, const struct method *method)
{
	static const struct transport transport = { send_reply, finish, wake,
		.is_half_duplex = true };
	struct etcd_status status =
		method != NULL ? admit_body(req)
			       : ETCD_STATUS(NOT_FOUND,
					 "pando: unknown path; pando-etcd(7) lists the calls");
	if (status.code != GRPC_OK) {
		port_log_refusal(
			http_caller(req)->name, "etcd", rt_slice_str(http_path(req)), status.text);
		reply_error(req, status);
		return;
	}
	struct gateway_call *g = rt_calloc(1, sizeof *g);
	g->req = req;
	g->unread = etcd_json_skip_blanks(http_body(req));
	if (etcd->port != NULL)
		g->client = port_client_new(etcd->port, http_caller(req), NULL, NULL);
	rt_list_append(&etcd->gateway_calls, &g->link);
	MUST(event_assign(&g->work, etcd->base, -1, 0, on_work, g) == 0);
	if (method->describes_member)
		http_allow_half_close(req);
	http_on_close(req, on_closed, g);
	http_on_drain(req, on_drain, &g->call);
	struct rpc_metadata metadata = metadata_of(req, method);
	rpc_begin(&g->call, etcd, &transport, g->client, &metadata);
	work(g);
}

static void serve_call(struct http_request *req, void *etcd)
{
	serve_method(req, etcd, method_for_gateway(http_subpath(req)));
}

/* /metrics is served as a call, so that its login is checked like any other. */
static void serve_metrics(struct http_request *req, void *etcd)
{
	static const struct method method = { .grpc_path = "/metrics",
		.request_type = &etcdserverpb__empty_request__descriptor,
		.handler = handle_metrics,
		.text_type = "text/plain; version=0.0.4; charset=utf-8",
		.describes_member = true };
	serve_method(req, etcd, &method);
}

void gateway_add_routes(struct etcd *etcd)
{
	static const struct http_route routes[] = {
		{ .prefix = "/v3", .methods = HTTP_POST, .handler = serve_call },
		{ .prefix = "/v3beta", .methods = HTTP_POST, .handler = serve_call },
		{ .prefix = "/metrics",
			.methods = HTTP_GET,
			.handler = serve_metrics,
			.exact = true },
		{ .prefix = "/livez",
			.methods = HTTP_GET,
			.handler = probe_serve_livez,
			.monitoring = true,
			.any_host = true },
		{ .prefix = "/readyz",
			.methods = HTTP_GET,
			.handler = probe_serve_readyz,
			.monitoring = true,
			.any_host = true },
		{ .prefix = "/version",
			.methods = HTTP_GET,
			.handler = probe_serve_version,
			.exact = true,
			.monitoring = true,
			.any_host = true },
		{ .prefix = "/health",
			.methods = HTTP_GET,
			.handler = probe_serve_health,
			.exact = true,
			.monitoring = true,
			.any_host = true },
	};
	for (size_t i = 0; i < countof(routes); i++) {
		struct http_route route = routes[i];
		route.arg = etcd;
		route.service = &etcd->service;
		http_add_route(etcd->server, &route);
	}
}
