/* The calls of handlers: reading a request, and finishing it. */
#include "daemon/net/http/http_int.h"

#include <event2/http_struct.h>

#include "daemon/os/os_json.h"
#include "schema/runtime/rt_mem.h"

struct http_request *http_request_new(struct http_conn *conn, struct evhttp_request *ev)
{
	struct http_request *req = rt_calloc(1, sizeof *req);
	req->server = conn->port->server;
	req->conn = conn;
	req->ev = ev;
	req->caller = conn->caller;
	http_identities_init(&req->identities);
	rt_buf_init(&req->basic, req->server->options.max_header_bytes);
	evhttp_request_own(ev); /* or evhttp would free it with the connection */
	conn->request = req;
	req->server->requests++;
	return req;
}

static void release(struct http_request *req)
{
	http_identities_done(&req->identities);
	if (req->basic.p != NULL)
		explicit_bzero(req->basic.p, req->basic.len);
	rt_buf_done(&req->basic);
	http_target_done(&req->target);
	(void)http_reserve(req, 0);
	http_hold(req, 0);
	req->server->requests--;
	req->server->orphans -= req->conn == NULL;
	rt_free((void *)(uintptr_t)req->body.p);
	rt_free(req);
}

const struct http_caller *http_caller(const struct http_request *req) { return &req->caller; }

enum http_method http_method(const struct http_request *req)
{
	enum evhttp_cmd_type type = evhttp_request_get_command(req->ev);
	return type == EVHTTP_REQ_GET || type == EVHTTP_REQ_HEAD ? HTTP_GET
	       : type == EVHTTP_REQ_POST                         ? HTTP_POST
	       : type == EVHTTP_REQ_PUT                          ? HTTP_PUT
	       : type == EVHTTP_REQ_DELETE                       ? HTTP_DELETE
								 : 0; /* reaches no handler */
}

const char *http_path(const struct http_request *req) { return req->target.path; }

const char *http_subpath(const struct http_request *req)
{
	return req->target.path + req->prefix_len;
}

const char *http_header(const struct http_request *req, const char *name)
{
	return evhttp_find_header(evhttp_request_get_input_headers(req->ev), name);
}

const char *http_query(const struct http_request *req, const char *name)
{
	for (size_t i = 0; i < req->target.query_count; i++)
		if (strcmp(req->target.query[i].name, name) == 0)
			return req->target.query[i].value;
	return NULL;
}

const char *http_query_text(const struct http_request *req)
{
	return strchrnul(evhttp_request_get_uri(req->ev), '?');
}

const char *http_unknown_query(const struct http_request *req, const char *const *known)
{
	for (size_t i = 0; i < req->target.query_count; i++) {
		const char *const *name = known;
		while (*name != NULL && strcmp(*name, req->target.query[i].name) != 0)
			name++;
		if (*name == NULL)
			return req->target.query[i].name;
	}
	return NULL;
}

struct rt_slice http_body(struct http_request *req)
{
	if (req->body.p != NULL)
		return req->body;
	/* evbuffer_pullup would round the size up to a power of two */
	struct evbuffer *pieces = evhttp_request_get_input_buffer(req->ev);
	size_t len = evbuffer_get_length(pieces);
	uint8_t *bytes = rt_alloc(len);
	MUST(evbuffer_remove(pieces, bytes, len) >= 0);
	req->body = rt_slice_of(bytes, len);
	return req->body;
}

bool http_closed(const struct http_request *req)
{
	return req->conn == NULL || req->conn->evcon == NULL || req->conn->doomed;
}

bool http_reserve(struct http_request *req, size_t bytes)
{
	struct http_server *server = req->server;
	if (!http_branch_reserve(server->branch, req->reserved, bytes, http_reserve_limit(server)))
		return false;
	req->reserved = bytes;
	return true;
}

void http_hold(struct http_request *req, size_t bytes)
{
	if (req->conn != NULL)
		http_conn_hold(req->conn, bytes);
}

bool http_set_header(struct http_request *req, const char *name, const char *value)
{
	for (const char *c = value; *c != '\0'; c++)
		if ((uint8_t)*c < 0x20 || *c == 0x7f)
			return false;
	struct evkeyvalq *headers = evhttp_request_get_output_headers(req->ev);
	evhttp_remove_header(headers, name);
	MUST(evhttp_add_header(headers, name, value) == 0);
	return true;
}

static const struct {
	const char *name, *value;
} default_headers[] = {
	{ "Cache-Control", "no-store" },
	{ "Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox" },
	{ "Cross-Origin-Resource-Policy", "same-origin" },
	{ "X-Content-Type-Options", "nosniff" },
};

/* Those that evhttp lacks; NULL for the others. */
static const char *reason_of(int status)
{
	return status == 422   ? "Unprocessable Content"
	       : status == 423 ? "Locked"
	       : status == 428 ? "Precondition Required"
	       : status == 429 ? "Too Many Requests"
	       : status == 507 ? "Insufficient Storage"
			       : NULL;
}

static void count_reply(struct http_server *server, int status)
{
	ASSERT(status >= 100 && status < 600);
	server->stats.replies[status / 100 - 1]++;
}

static void prepare_headers(struct http_request *req, int status, const char *content_type)
{
	ASSERT(!req->streaming);
	struct evkeyvalq *headers = evhttp_request_get_output_headers(req->ev);
	count_reply(req->server, status);
	if (content_type != NULL)
		http_set_header(req, "Content-Type", content_type);
	for (size_t i = 0; i < sizeof default_headers / sizeof default_headers[0]; i++)
		if (evhttp_find_header(headers, default_headers[i].name) == NULL)
			MUST(evhttp_add_header(headers, default_headers[i].name,
				     default_headers[i].value) == 0);
}

static bool is_head(const struct http_request *req)
{
	return evhttp_request_get_command(req->ev) == EVHTTP_REQ_HEAD;
}

void http_abort(struct http_request *req)
{
	if (req->conn != NULL) {
		req->conn->request = NULL;
		req->conn->sending = req->ev;
		http_conn_doom(req->conn);
	} else {
		evhttp_request_free(req->ev);
	}
	release(req);
}

void http_reply(
	struct http_request *req, int status, const char *content_type, struct rt_slice body)
{
	if (http_closed(req)) {
		http_abort(req);
		return;
	}
	prepare_headers(req, status, content_type);
	bool bodiless = status == 204 || status == 304;
	if (is_head(req) && !bodiless) {
		char length[24];
		evutil_snprintf(length, sizeof length, "%u", body.len);
		http_set_header(req, "Content-Length", length);
	} else if (body.len > 0 && !bodiless) {
		http_buffer_add(evhttp_request_get_output_buffer(req->ev), body);
	}
	http_conn_send(req->conn, req->ev, status, reason_of(status));
	release(req);
}

void http_reply_json(struct http_request *req, int status, json_t *value)
{
	if (http_closed(req)) {
		json_decref(value);
		http_abort(req);
		return;
	}
	struct rt_buf text;
	rt_buf_init(&text, req->server->options.max_buffer_bytes);
	os_json_write(value, OS_JSON_UTF8, &text);
	rt_buf_char(&text, '\n');
	if (text.overflow)
		http_reply_error(req,
			&(struct http_error){ .status = 500,
				.code = "reply_too_large",
				.message =
					"the reply exceeds httpMaxBufferBytes, or its share of the memory budget",
				.remedy =
					"ask for less, or raise httpMaxBufferBytes or memoryBudgetBytes" });
	else
		http_reply(req, status, "application/json", rt_slice_of(text.p, text.len));
	rt_buf_done(&text);
}

static json_t *error_json(const struct http_error *error, const char *request_path)
{
	json_t *members = json_object(), *body = json_object();
	os_json_set(members, "code", json_string(error->code));
	os_json_set(members, "message", os_json_text(rt_slice_str(error->message)));
	os_json_set(members, "path",
		os_json_text(rt_slice_str(error->path != NULL ? error->path : request_path)));
	os_json_set(members, "remedy", os_json_text(rt_slice_str(error->remedy)));
	if (error->extra != NULL)
		MUST(json_object_update(members, error->extra) == 0);
	json_decref(error->extra);
	os_json_set(body, "error", members);
	return body;
}

static bool is_event_source(const struct http_request *req)
{
	const char *accept = http_header(req, "Accept");
	return http_method(req) == HTTP_GET && accept != NULL &&
	       strcmp(accept, "text/event-stream") == 0;
}

/* An EventSource gives up for good at any status but 200. The error goes into a comment, and there is no
 * empty line, which would be an event and could reset the client's last id. */
static void ask_to_reconnect(struct http_request *req, const struct http_error *error)
{
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	rt_buf_str(&text, ": ");
	os_json_write(error_json(error, req->target.path), OS_JSON_UTF8, &text);
	rt_buf_str(&text, "\nretry: 1000\n");
	http_reply(req, 200, "text/event-stream", rt_slice_of(text.p, text.len));
	rt_buf_done(&text);
}

void http_reply_error(struct http_request *req, const struct http_error *error)
{
	if (error->status == 503 && is_event_source(req)) {
		ask_to_reconnect(req, error);
		return;
	}
	/* A challenge would make the browser open its own dialog over a page that has one. */
	if (error->status == 401 && http_header(req, "X-Requested-With") == NULL)
		http_set_header(
			req, "WWW-Authenticate", "Basic realm=\"pando\", charset=\"UTF-8\"");
	if (error->status == 429 || error->status == 503)
		http_set_header(req, "Retry-After", "1");
	http_reply_json(req, error->status, error_json(error, req->target.path));
}

void http_raw_error(struct http_server *server, const struct http_error *error, struct rt_buf *out)
{
	struct rt_buf body;
	rt_buf_init(&body, out->max);
	os_json_write(error_json(error, ""), OS_JSON_UTF8, &body);
	count_reply(server, error->status);
	rt_buf_fmt(out,
		"HTTP/1.1 %d %s\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n"
		"Connection: close\r\n%s\r\n%.*s\n",
		error->status, error->status == 503 ? "Service Unavailable" : "Request Refused",
		body.len + 1, error->status == 503 ? "Retry-After: 1\r\n" : "", (int)body.len,
		(const char *)body.p);
	rt_buf_done(&body);
}

void http_on_close(struct http_request *req, http_handler_fn *fn, void *arg)
{
	req->on_close = fn;
	req->on_close_arg = arg;
	if (fn != NULL && !http_closed(req))
		http_conn_watch(req->conn);
}

void http_on_drain(struct http_request *req, http_handler_fn *fn, void *arg)
{
	req->on_drain = fn;
	req->on_drain_arg = arg;
}

void http_stream_begin(struct http_request *req, int status, const char *content_type)
{
	prepare_headers(req, status, content_type);
	req->streaming = true;
	if (http_closed(req))
		return;
	/* HTTP/1.0 has no chunks, and with keep-alive evhttp would announce an empty body */
	bool unframed = req->ev->major < 1 || req->ev->minor < 1;
	while (unframed &&
		evhttp_remove_header(evhttp_request_get_input_headers(req->ev), "Connection") == 0)
		continue;
	if (is_head(req)) {
		http_set_header(req, "Connection", "close");
		req->conn->close_when_sent = true;
	}
	evhttp_send_reply_start(req->ev, status, reason_of(status));
	http_conn_watch(req->conn);
}

bool http_stream_write(struct http_request *req, struct rt_slice bytes)
{
	ASSERT(req->streaming);
	if (http_closed(req))
		return false;
	if (bytes.len > 0 && !is_head(req)) {
		struct evbuffer *piece = evhttp_request_get_output_buffer(req->ev);
		http_buffer_add(piece, bytes);
		evhttp_send_reply_chunk(req->ev, piece);
	}
	return !http_closed(req);
}

size_t http_stream_backlog(const struct http_request *req)
{
	return req->conn != NULL ? req->conn->unsent : 0;
}

void http_stream_end(struct http_request *req)
{
	ASSERT(req->streaming);
	if (http_closed(req)) {
		http_abort(req);
		return;
	}
	http_conn_send(req->conn, req->ev, 0, NULL);
	release(req);
}
