/* Requests over HTTP/2 that are not gRPC: the gateway, the probes and /metrics. Each is rewritten as HTTP/1.1 on an
 * inner connection of its own, so the checks, limits and threads are those of any other request.
 *
 * The stream's window bounds the request's bytes here, and READ_AHEAD_BYTES the reply's. The reply is the server's own,
 * and is trusted to be well-formed.
 *
 * A reply before the end of the request is a refusal. The rest of the body is then read and dropped, until the stream
 * times out. HTTP/2 allows a reset instead, but curl and Java report that in place of the reply. */
#include "daemon/front/etcd/etcd_grpc_int.h"

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <stdlib.h>

#include "schema/runtime/rt_array.h"

#define READ_AHEAD_BYTES (32u << 10)

struct bridge {
	struct stream *stream;
	struct bufferevent *socket;
	struct evbuffer *request, *reply; /* its buffers */
	bool is_head, request_ended, closed;
	bool chunked;  /* and the last chunk has not come */
	uint64_t left; /* of the reply's body, or of its chunk */
};

static bool is_hop_by_hop(struct rt_slice name)
{
	return rt_slice_is(name, "connection") || rt_slice_is(name, "transfer-encoding");
}

static void reset(const struct stream *stream, uint32_t code)
{
	MUST(nghttp2_submit_rst_stream(stream->session->h2, NGHTTP2_FLAG_NONE, stream->id, code) ==
		0);
}

/* ---- The reply ---- */

static void read_chunk_size(struct bridge *b)
{
	char *line;
	while (b->chunked && b->left == 0 &&
		(line = evbuffer_readln(b->reply, NULL, EVBUFFER_EOL_CRLF_STRICT)) != NULL) {
		b->left = strtoull(line, NULL, 16);
		b->chunked = b->left > 0 || *line == '\0'; /* an empty line ends a chunk */
		free(line);
	}
}

static ssize_t give_data(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
	nghttp2_data_source *source, void *arg)
{
	struct bridge *b = source->ptr;
	read_chunk_size(b);
	int len = evbuffer_remove(b->reply, to, room < b->left ? room : (size_t)b->left);
	ASSERT(len >= 0);
	b->left -= (uint64_t)len;
	if (b->left == 0 && !b->chunked)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	else if (len == 0)
		return b->closed ? NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE : NGHTTP2_ERR_DEFERRED;
	b->stream->writing_ticks = 0;
	b->stream->session->has_sent = true;
	grpc_stream_work(b->stream);
	return len;
}

/* head: its lines, which are cut up here. nghttp2 copies them, and puts the names in lower case. */
static void submit_head(struct bridge *b, char *head)
{
	char status[] = ":status";
	nghttp2_nv *all = rt_array_grow(NULL, 0, sizeof *all);
	all[0] = (nghttp2_nv){ (uint8_t *)status, (uint8_t *)strchr(head, ' ') + 1, strlen(status),
		3, 0 };
	size_t count = 1;
	for (char *end, *line = strchr(head, '\n') + 1; (end = strchr(line, '\r')) != line;
		line = end + 2) {
		*end = '\0';
		char *value = line + strcspn(line, ":") + 2;
		value[-2] = '\0';
		if (strcmp(line, "Content-Length") == 0 && !b->is_head)
			b->left = strtoull(value, NULL, 10);
		if (strcmp(line, "Transfer-Encoding") == 0) {
			b->chunked = true;
		} else if (strcmp(line, "Connection") != 0) {
			all = rt_array_grow(all, count, sizeof *all);
			all[count++] = (nghttp2_nv){ (uint8_t *)line, (uint8_t *)value,
				strlen(line), strlen(value), 0 };
		}
	}
	struct stream *stream = b->stream;
	nghttp2_data_provider provider = { .source.ptr = b, .read_callback = give_data };
	MUST(nghttp2_submit_response(stream->session->h2, stream->id, all, count,
		     b->chunked || b->left > 0 ? &provider : NULL) == 0);
	rt_free(all);
}

static void relay_continue(struct bridge *b)
{
	static const char interim[] = "HTTP/1.1 100 Continue\r\n\r\n";
	const uint8_t *head = evbuffer_pullup(b->reply, sizeof interim - 1);
	if (head == NULL || memcmp(head, interim, sizeof interim - 1) != 0)
		return;
	uint8_t name[] = ":status", value[] = "100";
	const nghttp2_nv status = { name, value, sizeof name - 1, sizeof value - 1, 0 };
	MUST(evbuffer_drain(b->reply, sizeof interim - 1) == 0);
	MUST(nghttp2_submit_headers(b->stream->session->h2, NGHTTP2_FLAG_NONE, b->stream->id, NULL,
		     &status, 1, NULL) == 0);
}

static void read_head(struct bridge *b)
{
	relay_continue(b);
	ev_ssize_t end = evbuffer_search(b->reply, "\r\n\r\n", 4, NULL).pos;
	b->stream->responding = end >= 0 || b->closed;
	if (end >= 0) {
		char *head = rt_calloc((size_t)end + 5, 1);
		MUST(evbuffer_remove(b->reply, head, (size_t)end + 4) == end + 4);
		submit_head(b, head);
		rt_free(head);
	} else if (b->closed) {
		reset(b->stream, NGHTTP2_INTERNAL_ERROR);
	}
}

static void on_progress(struct bufferevent *socket, void *arg)
{
	struct bridge *b = arg;
	struct stream *stream = b->stream;
	if (stream->responding)
		(void)nghttp2_session_resume_data(stream->session->h2, stream->id);
	else
		read_head(b);
	grpc_stream_work(stream);
	grpc_session_schedule(stream->session);
}

/* After an error in writing there may still be a refusal to read. */
static void on_end(struct bufferevent *socket, short what, void *arg)
{
	((struct bridge *)arg)->closed |= (what & BEV_EVENT_READING) != 0;
	on_progress(socket, arg);
}

bool bridge_has_output(const struct bridge *bridge)
{
	return bridge->closed || evbuffer_get_length(bridge->reply) > 0;
}

/* ---- The request ---- */

static void put(struct bridge *b, struct rt_slice bytes, const char *end)
{
	MUST(bytes.len == 0 || evbuffer_add(b->request, bytes.p, bytes.len) == 0);
	MUST(evbuffer_add(b->request, end, strlen(end)) == 0);
}

void bridge_take_header(struct stream *stream, struct rt_slice name, struct rt_slice value)
{
	/* The bridge frames the request itself, so it drops the client's headers for that. */
	if ((name.len > 0 && name.p[0] == ':') || is_hop_by_hop(name) ||
		rt_slice_is(name, "content-length") ||
		(rt_slice_is(name, "host") && stream->kept[KEPT_AUTHORITY] != NULL))
		return;
	stream->has_bad_field |= !nghttp2_check_header_name(name.p, name.len) ||
				 !nghttp2_check_header_value(value.p, value.len);
	rt_buf_slice(&stream->fields, name);
	rt_buf_str(&stream->fields, ": ");
	rt_buf_slice(&stream->fields, value);
	rt_buf_str(&stream->fields, "\r\n");
}

static void put_head(
	struct bridge *b, struct rt_slice method, struct rt_slice path, struct rt_slice authority)
{
	put(b, method, " ");
	put(b, path, " HTTP/1.1\r\nConnection: close\r\n");
	if (authority.len > 0) {
		put(b, rt_slice_str("Host"), ": ");
		put(b, authority, "\r\n");
	}
	put(b, rt_slice_of(b->stream->fields.p, b->stream->fields.len),
		b->request_ended ? "\r\n" : "Transfer-Encoding: chunked\r\n\r\n");
}

struct bridge *bridge_new(struct stream *stream, struct rt_slice method, struct rt_slice path,
	struct rt_slice authority)
{
	struct session *session = stream->session;
	if (stream->has_bad_field || !nghttp2_check_method(method.p, method.len) || path.len == 0 ||
		!nghttp2_check_path(path.p, path.len) ||
		(authority.len > 0 && !nghttp2_check_header_value(authority.p, authority.len))) {
		grpc_session_log(session, "a request has a malformed header");
		reset(stream, NGHTTP2_PROTOCOL_ERROR);
		return NULL;
	}
	int fd = http_conn_open_inner(session->conn, session->bridges == 0);
	if (fd < 0) {
		grpc_session_log(session,
			"too many requests that are not gRPC; each counts towards httpMaxConnections");
		reset(stream, NGHTTP2_REFUSED_STREAM);
		return NULL;
	}
	struct bufferevent *socket =
		bufferevent_socket_new(session->etcd->base, fd, BEV_OPT_CLOSE_ON_FREE);
	MUST(socket != NULL);
	struct bridge *b = rt_alloc(sizeof *b);
	*b = (struct bridge){ .stream = stream,
		.socket = socket,
		.request = bufferevent_get_output(socket),
		.reply = bufferevent_get_input(socket),
		.is_head = rt_slice_is(method, "HEAD"),
		.request_ended = stream->in_ended };
	session->bridges++;
	bufferevent_setcb(socket, on_progress, on_progress, on_end, b);
	put_head(b, method, path, authority);
	return b;
}

void bridge_take_data(struct bridge *bridge, struct rt_slice bytes)
{
	bridge->stream->unconsumed += bytes.len;
	if (bytes.len == 0 || bridge->stream->responding)
		return;
	MUST(evbuffer_add_printf(bridge->request, "%x\r\n", bytes.len) > 0);
	put(bridge, bytes, "\r\n");
}

void bridge_work(struct bridge *bridge)
{
	struct stream *stream = bridge->stream;
	if (stream->in_ended && !bridge->request_ended) {
		bridge->request_ended = true;
		put(bridge, rt_slice_str("0"), "\r\n\r\n");
	} else if (stream->unconsumed > 0 &&
		   (stream->responding || evbuffer_get_length(bridge->request) == 0)) {
		MUST(nghttp2_session_consume_stream(
			     stream->session->h2, stream->id, stream->unconsumed) == 0);
		stream->unconsumed = 0;
	}
	/* A read watermark would not do: libevent would call back for as long as the buffer is full. */
	bool is_full = stream->responding && evbuffer_get_length(bridge->reply) >= READ_AHEAD_BYTES;
	MUST((is_full || bridge->closed ? bufferevent_disable : bufferevent_enable)(
		     bridge->socket, EV_READ) == 0);
}

size_t bridge_bytes(const struct bridge *bridge)
{
	return bridge != NULL
		       ? evbuffer_get_length(bridge->request) + evbuffer_get_length(bridge->reply)
		       : 0;
}

void bridge_free(struct bridge *bridge)
{
	if (bridge == NULL)
		return;
	bridge->stream->session->bridges--;
	bufferevent_free(bridge->socket);
	rt_free(bridge);
}
