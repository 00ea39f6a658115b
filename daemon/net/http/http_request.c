/* The calls of handlers: reading a request, and finishing it. */
#include "daemon/net/http/http_int.h"

#include <stdcountof.h>
#include <strings.h>
#include <time.h>

#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

void http_request_begin(struct http_conn *conn)
{
	struct http_request *req = rt_calloc(1, sizeof *req);
	req->server = conn->server;
	req->conn = conn;
	http_message_init(&req->message, req->server->options.max_header_bytes,
		req->server->options.max_body_bytes);
	req->caller = conn->caller;
	http_identities_init(&req->identities);
	rt_buf_init(&req->basic, req->server->options.max_header_bytes);
	rt_buf_init(&req->login, SIZE_MAX);
	rt_buf_init(&req->headers, SIZE_MAX);
	conn->request = req;
	conn->state = CONN_HEAD;
}

static void release(struct http_request *req)
{
	http_identities_done(&req->identities);
	if (req->basic.p != NULL)
		explicit_bzero(req->basic.p, req->basic.len);
	rt_buf_done(&req->basic);
	rt_buf_done(&req->login);
	http_target_done(&req->target);
	http_message_done(&req->message);
	rt_buf_done(&req->headers);
	if (req->conn != NULL) {
		req->conn->request = NULL;
		req->conn->state = CONN_SENDING;
	}
	(void)http_reserve(req, 0);
	http_memory_end_serving(req);
	http_set_kept_bytes(req, 0, 0, 0);
	req->server->orphans -= req->conn == NULL;
	rt_free(req);
}

const struct http_caller *http_caller(const struct http_request *req) { return &req->caller; }

enum http_method http_method(const struct http_request *req) { return req->method; }

const char *http_path(const struct http_request *req)
{
	return req->target.path != NULL ? req->target.path : "";
}

const char *http_subpath(const struct http_request *req)
{
	return req->target.path + req->prefix_len;
}

const char *http_header(const struct http_request *req, const char *name)
{
	return http_message_header(&req->message, name);
}

const char *http_query(const struct http_request *req, const char *name)
{
	for (size_t i = 0; i < req->target.query_count; i++)
		if (strcmp(req->target.query[i].name, name) == 0)
			return req->target.query[i].value;
	return NULL;
}

bool http_query_has(const struct http_request *req, const char *name, const char *value)
{
	for (size_t i = 0; i < req->target.query_count; i++)
		if (strcmp(req->target.query[i].name, name) == 0 &&
			strcmp(req->target.query[i].value, value) == 0)
			return true;
	return false;
}

const char *http_query_text(const struct http_request *req)
{
	return strchrnul(req->message.target, '?');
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
	ASSERT(req->body_state != BODY_FREED);
	return rt_buf_view(&req->message.body);
}

bool http_closed(const struct http_request *req)
{
	return req->conn == NULL || req->conn->close_pending;
}

/* ---- Replies ---- */

/* The line of the reply with the header that `name` begins with; empty if there is none. */
static struct rt_slice find_line(const struct rt_buf *lines, const char *name)
{
	size_t name_len = (size_t)(strchrnul(name, ':') - name);
	for (size_t at = 0, len; at < lines->len; at += len) {
		const char *line = (const char *)lines->p + at;
		len = (size_t)((const char *)memchr(line, '\n', lines->len - at) + 1 - line);
		if (len > name_len && line[name_len] == ':' &&
			strncasecmp(line, name, name_len) == 0)
			return rt_slice_of(line, len);
	}
	return (struct rt_slice){ 0 };
}

static void put_header(struct rt_buf *out, const char *name, const char *value)
{
	rt_buf_str(out, name);
	rt_buf_str(out, ": ");
	rt_buf_str(out, value);
	rt_buf_str(out, "\r\n");
}

bool http_set_header(struct http_request *req, const char *name, const char *value)
{
	for (const char *c = value; *c != '\0'; c++)
		if ((uint8_t)*c < 0x20 || *c == 0x7f)
			return false;
	struct rt_buf *lines = &req->headers;
	struct rt_slice old = find_line(lines, name);
	if (old.len > 0) {
		size_t at = (size_t)(old.p - lines->p);
		lines->len -= old.len;
		memmove(lines->p + at, old.p + old.len, lines->len - at);
	}
	put_header(lines, name, value);
	return true;
}

static const char *const default_headers[] = {
	"Cache-Control: no-store\r\n",
	"Content-Security-Policy: default-src 'none'; frame-ancestors 'none'; sandbox\r\n",
	"Cross-Origin-Resource-Policy: same-origin\r\n",
	"X-Content-Type-Options: nosniff\r\n",
};

/* The phrase is optional, and only for people. */
static const char *reason_of(int status)
{
	static const struct {
		int status;
		const char *text;
	} all[] = { { 200, "OK" }, { 201, "Created" }, { 202, "Accepted" }, { 204, "No Content" },
		{ 301, "Moved Permanently" }, { 304, "Not Modified" }, { 400, "Bad Request" },
		{ 401, "Unauthorized" }, { 403, "Forbidden" }, { 404, "Not Found" },
		{ 405, "Method Not Allowed" }, { 408, "Request Timeout" }, { 409, "Conflict" },
		{ 410, "Gone" }, { 412, "Precondition Failed" },
		{ 413, "Request Entity Too Large" }, { 417, "Expectation Failed" },
		{ 422, "Unprocessable Content" }, { 423, "Locked" },
		{ 428, "Precondition Required" }, { 429, "Too Many Requests" },
		{ 500, "Internal Server Error" }, { 501, "Not Implemented" },
		{ 503, "Service Unavailable" }, { 504, "Gateway Timeout" },
		{ 507, "Insufficient Storage" } };
	for (size_t i = 0; i < countof(all); i++)
		if (all[i].status == status)
			return all[i].text;
	return "";
}

static const char *date_now(struct http_server *server)
{
	time_t now_s = time(NULL);
	struct tm utc;
	if (now_s != server->date_s && gmtime_r(&now_s, &utc) != NULL)
		(void)evutil_date_rfc1123(server->date, sizeof server->date, &utc);
	server->date_s = now_s;
	return server->date;
}

static void send_scratch(struct http_request *req)
{
	struct rt_buf *text = &req->server->scratch;
	http_conn_write(req->conn, rt_slice_of(text->p, text->len));
	rt_buf_clear(text);
}

/* A negative length is not sent. */
static void send_head(
	struct http_request *req, int status, const char *content_type, int64_t length)
{
	ASSERT(status >= 200 && status < 600);
	struct http_message *message = &req->message;
	struct rt_buf *out = &req->server->scratch;
	req->server->shared->replies[status / 100 - 1]++;
	rt_buf_str(out, message->is_1_0 ? "HTTP/1.0 " : "HTTP/1.1 ");
	rt_buf_fmt(out, "%d %s\r\n", status, reason_of(status));
	rt_buf_put(out, req->headers.p, req->headers.len);
	if (content_type != NULL)
		put_header(out, "Content-Type", content_type);
	for (size_t i = 0; i < countof(default_headers); i++)
		if (find_line(&req->headers, default_headers[i]).len == 0)
			rt_buf_str(out, default_headers[i]);
	put_header(out, "Date", date_now(req->server));
	message->keeps_alive &= !req->server->draining;
	if (!message->keeps_alive || message->is_1_0)
		put_header(out, "Connection", message->keeps_alive ? "keep-alive" : "close");
	if (length >= 0) {
		rt_buf_str(out, "Content-Length: ");
		rt_buf_i64(out, length);
		rt_buf_str(out, "\r\n");
	}
	rt_buf_str(out, "\r\n");
	send_scratch(req);
}

static bool is_head(const struct http_request *req)
{
	return strcmp(req->message.method, "HEAD") == 0;
}

/* The whole reply is queued, or the connection has ended. */
static void finish(struct http_request *req)
{
	if (req->conn != NULL) {
		req->conn->close_when_sent = !req->message.keeps_alive;
		http_conn_schedule(req->conn);
	}
	release(req);
}

void http_abort(struct http_request *req)
{
	if (req->conn != NULL)
		http_conn_close_later(req->conn);
	release(req);
}

void http_reply(
	struct http_request *req, int status, const char *content_type, struct rt_slice body)
{
	ASSERT(!req->streaming);
	bool bodiless = status == 204 || status == 304;
	if (!http_closed(req))
		send_head(req, status, content_type, bodiless ? -1 : (int64_t)body.len);
	if (!http_closed(req) && !bodiless && !is_head(req))
		http_conn_write(req->conn, body);
	finish(req);
}

void http_reply_json(struct http_request *req, int status, json_t *value)
{
	if (http_closed(req)) {
		json_decref(value);
		http_abort(req);
		return;
	}
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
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
}

json_t *http_error_json(const struct http_request *req, const struct http_error *error)
{
	json_t *members = json_object(), *body = json_object();
	os_json_set(members, "code", json_string(error->code));
	os_json_set(members, "message", os_json_text(rt_slice_str(error->message)));
	os_json_set(members, "path",
		os_json_text(rt_slice_str(error->path != NULL ? error->path : http_path(req))));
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
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_str(&text, ": ");
	os_json_write(http_error_json(req, error), OS_JSON_UTF8, &text);
	rt_buf_str(&text, "\nretry: 1000\n");
	http_reply(req, 200, "text/event-stream", rt_slice_of(text.p, text.len));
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
	http_reply_json(req, error->status, http_error_json(req, error));
}

void http_on_close(struct http_request *req, http_handler_fn *fn, void *arg)
{
	req->on_close = fn;
	req->on_close_arg = arg;
	if (fn != NULL && !http_closed(req))
		http_io_resume(req->conn);
}

void http_allow_half_close(struct http_request *req) { req->is_finite = true; }

void http_on_drain(struct http_request *req, http_handler_fn *fn, void *arg)
{
	req->on_drain = fn;
	req->on_drain_arg = arg;
}

/* HTTP/1.0 has no chunks, so its stream ends with the connection. For HEAD, that tells the handler to stop. */
void http_stream_begin(struct http_request *req, int status, const char *content_type)
{
	ASSERT(!req->streaming);
	req->streaming = true;
	if (http_closed(req))
		return;
	if (req->message.is_1_0 || is_head(req))
		req->message.keeps_alive = false;
	else
		http_set_header(req, "Transfer-Encoding", "chunked");
	send_head(req, status, content_type, -1);
	req->conn->close_when_sent = is_head(req);
	http_io_resume(req->conn);
}

void http_stream_begin_finite(struct http_request *req, int status, const char *content_type)
{
	http_allow_half_close(req);
	http_stream_begin(req, status, content_type);
	if (!http_closed(req))
		http_conn_set_reset(req->conn, req->message.is_1_0); /* until all is sent */
}

bool http_wants_length(const struct http_request *req)
{
	return req->message.is_1_0 && !http_closed(req);
}

void http_stream_begin_sized(
	struct http_request *req, int status, const char *content_type, size_t length)
{
	ASSERT(!req->streaming);
	req->streaming = req->is_sized = true;
	http_allow_half_close(req);
	if (http_closed(req))
		return;
	req->message.keeps_alive &= !is_head(req);
	send_head(req, status, content_type, (int64_t)length);
	req->conn->close_when_sent = is_head(req);
}

bool http_stream_begin_framed(struct http_request *req, int status, const char *content_type)
{
	req->has_own_chunks = true;
	http_stream_begin(req, status, content_type);
	return !req->message.is_1_0;
}

static void send_chunk(struct http_request *req, struct rt_slice bytes)
{
	if (req->message.is_1_0 || req->is_sized || (req->has_own_chunks && bytes.len > 0)) {
		http_conn_write(req->conn, bytes);
		return;
	}
	rt_buf_fmt(&req->server->scratch, "%x\r\n", bytes.len);
	send_scratch(req);
	http_conn_write(req->conn, bytes);
	http_conn_write(req->conn, rt_slice_str("\r\n"));
}

bool http_stream_write(struct http_request *req, struct rt_slice bytes)
{
	ASSERT(req->streaming);
	if (!http_closed(req) && bytes.len > 0)
		send_chunk(req, bytes);
	return !http_closed(req);
}

size_t http_stream_backlog(const struct http_request *req)
{
	return req->conn != NULL ? http_conn_backlog(req->conn) : 0;
}

void http_stream_end(struct http_request *req)
{
	ASSERT(req->streaming);
	if (!http_closed(req))
		send_chunk(req, (struct rt_slice){ 0 });
	finish(req);
}
