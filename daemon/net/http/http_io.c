/* The bytes between a connection's socket and evhttp. evhttp's bufferevent has no socket: this file
 * fills its input and empties its output, and calls its callbacks. So evhttp runs only when we call it,
 * sees only what the framer lets through, and TLS is the same stream as on the client port. */
#include "daemon/net/http/http_int.h"

#include <errno.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>

#define RECORD_BYTES 16384u /* of TLS; smaller pieces of output are sent together */
#define STATUS_LINE "HTTP/1.1 400"

/* What a request's head takes beside its bytes: evhttp's list of headers, and the copies of the URL in
 * evhttp, the request and its handler. */
#define HEADER_BYTES 128u
#define HEAD_COPIES 4u

static void weigh_input(struct http_conn *conn)
{
	http_conn_account(conn,
		conn->request_bytes + HEAD_COPIES * conn->framer.head_bytes +
			(uint64_t)HEADER_BYTES * conn->framer.lines,
		conn->unsent);
}

static struct rt_slice unfed(const struct http_conn *conn)
{
	return conn->in.len > 0 ? rt_slice_of(conn->in.p + conn->in_at, conn->in.len - conn->in_at)
				: (struct rt_slice){ 0 };
}

static bool wants_input(const struct http_conn *conn)
{
	if (conn->state == CONN_TAKEN_OVER)
		return !http_conn_is_closing(conn);
	return !conn->doomed && (conn->state == CONN_IDLE || conn->state == CONN_READING ||
					(conn->state == CONN_SERVING && conn->watched));
}

void http_io_resume(struct http_conn *conn)
{
	MUST(event_add(conn->readable, NULL) == 0);
	/* by a timer, so that the other connections have a turn between pipelined requests */
	if ((conn->state != CONN_SERVING && unfed(conn).len > 0) || tls_stream_buffered(conn->tls))
		MUST(evtimer_add(conn->more, &(struct timeval){ 0 }) == 0);
}

void http_io_next_request(struct http_conn *conn)
{
	conn->framer = (struct http_framer){ .max_line_bytes =
						     conn->port->server->options.max_header_bytes };
	conn->request_bytes = unfed(conn).len;
	weigh_input(conn);
	http_io_resume(conn);
}

/* ---- Input ---- */

/* The status of the reply that begins at that offset of the output, or 0. */
static int status_at(struct evbuffer *output, size_t offset)
{
	char line[sizeof STATUS_LINE - 1];
	struct evbuffer_ptr at;
	if (evbuffer_ptr_set(output, &at, offset, EVBUFFER_PTR_SET) != 0 ||
		evbuffer_copyout_from(output, &at, line, sizeof line) != sizeof line)
		return 0;
	return (line[9] - '0') * 100 + (line[10] - '0') * 10 + (line[11] - '0');
}

static void reject_syntax(struct http_conn *conn, int status, const char *message)
{
	http_conn_reject(conn,
		&(struct http_error){ .status = status,
			.code = "bad_request",
			.message = message,
			.remedy =
				"send a well-formed request with shorter headers; for TLS, use the HTTPS port" });
}

/* evhttp answers what it cannot read with a page of HTML, which begins at that offset. */
static void replace_error_page(struct http_conn *conn, size_t offset)
{
	struct evbuffer *output = bufferevent_get_output(conn->bev);
	int status = status_at(output, offset);
	if (status < 400)
		return; /* 100 Continue */
	struct evbuffer *earlier = evbuffer_new();
	MUST(earlier != NULL && evbuffer_remove_buffer(output, earlier, offset) >= 0);
	MUST(evbuffer_drain(output, evbuffer_get_length(output)) == 0);
	MUST(evbuffer_add_buffer(output, earlier) == 0);
	evbuffer_free(earlier);
	if (status != 413) {
		reject_syntax(conn, status,
			"the request is not valid HTTP/1, or its headers exceed httpMaxHeaderBytes");
		return;
	}
	http_conn_reject(conn,
		&(struct http_error){ .status = 413,
			.code = "body_too_large",
			.message =
				"the body exceeds httpMaxBodyBytes, or its share of the memory budget",
			.remedy =
				"send a smaller body, or raise httpMaxBodyBytes or memoryBudgetBytes",
			.extra = json_pack("{sI}", "limit",
				(json_int_t)conn->port->server->options.max_body_bytes) });
}

/* If the request is then complete, evhttp calls http_dispatch from here. */
static void give_to_evhttp(struct http_conn *conn, struct rt_slice bytes)
{
	struct http_server *server = conn->port->server;
	struct evbuffer *output = bufferevent_get_output(conn->bev);
	size_t queued = evbuffer_get_length(output);
	http_buffer_add(bufferevent_get_input(conn->bev), bytes);
	server->feeding = conn;
	bufferevent_trigger(conn->bev, EV_READ, 0);
	server->feeding = NULL;
	if (conn->state == CONN_READING && evbuffer_get_length(output) > queued)
		replace_error_page(conn, queued);
}

void http_io_request_read(struct http_conn *conn)
{
	struct evbuffer *input = bufferevent_get_input(conn->bev);
	size_t extra = evbuffer_get_length(input);
	/* In another phase evhttp has not read chunks where the framer has, and http_dispatch ends the
	 * connection. */
	if (conn->framer.phase == HTTP_PHASE_REST && extra <= conn->in_at)
		conn->in_at -= extra;
	MUST(evbuffer_drain(input, extra) == 0);
}

static void feed(struct http_conn *conn)
{
	if (!conn->protocol_known && !conn->doomed && unfed(conn).len > 0)
		conn->protocol_known = http_takeover_decide(conn, unfed(conn));
	if (!conn->protocol_known)
		return;
	if (conn->state == CONN_TAKEN_OVER && !http_conn_is_closing(conn) && unfed(conn).len > 0) {
		conn->in_at += http_takeover_input(conn, unfed(conn));
		if (unfed(conn).len > 0)
			http_io_resume(conn);
	}
	if (conn->state == CONN_IDLE && unfed(conn).len > 0)
		http_conn_begin_reading(conn);
	while (conn->state == CONN_READING && !conn->doomed && unfed(conn).len > 0) {
		struct http_piece piece = http_frame(&conn->framer, unfed(conn));
		if (piece.error != NULL)
			reject_syntax(conn, 400, piece.error);
		if (piece.consumed == 0)
			break;
		conn->in_at += piece.consumed;
		weigh_input(conn);
		if (piece.bytes.len > 0)
			give_to_evhttp(conn, piece.bytes);
		if (conn->state == CONN_READING && http_conn_is_extra(conn) &&
			conn->framer.phase != HTTP_PHASE_HEAD)
			http_conn_reject(
				conn, &http_too_many_connections); /* no probe has a body */
	}
	if (unfed(conn).len == 0) {
		rt_buf_done(&conn->in);
		conn->in_at = 0;
	}
}

static void receive(struct http_conn *conn)
{
	const struct http_options *options = &conn->port->server->options;
	uint8_t bytes[HTTP_PIECE_BYTES];
	ssize_t got = tls_recv(conn->tls, conn->fd, bytes, sizeof bytes);
	if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR))
		http_conn_doom(conn);
	if (got <= 0)
		return;
	http_charge_touch(&conn->charge);
	rt_buf_drop(&conn->in, conn->in_at);
	conn->in_at = 0;
	rt_buf_put(&conn->in, bytes, (size_t)got);
	if (conn->state != CONN_TAKEN_OVER) {
		conn->request_bytes += (size_t)got;
		weigh_input(conn);
	}
	/* This bounds the framing of chunks, and what is pipelined behind a request. */
	if (conn->request_bytes > 2 * (options->max_header_bytes + options->max_body_bytes) + 65536)
		http_conn_shed(conn, "it sent more than a request may hold");
	else if (tls_stream_buffered(conn->tls))
		http_io_resume(conn);
}

/* What is there is served first, so that a client may close its side after its last request. */
void http_io_on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct http_conn *conn = arg;
	feed(conn);
	if (!wants_input(conn)) {
		event_del(conn->readable);
		return;
	}
	if (conn->state == CONN_TAKEN_OVER && unfed(conn).len > 0)
		return; /* it has had its share of this iteration */
	receive(conn);
	feed(conn);
}

/* ---- Output ---- */

void http_buffer_add(struct evbuffer *buffer, struct rt_slice bytes)
{
	for (size_t at = 0; at < bytes.len; at += HTTP_PIECE_BYTES) {
		size_t len = bytes.len - at < HTTP_PIECE_BYTES ? bytes.len - at : HTTP_PIECE_BYTES;
		MUST(evbuffer_add(buffer, bytes.p + at, len) == 0);
	}
}

/* Whether the client has taken anything from the kernel since the last call. A socket is writable only
 * when a third of its buffer is free, and a slow client can need much longer for that. */
static bool has_progressed(struct http_conn *conn)
{
	int before = conn->kernel_bytes;
	return ioctl(conn->fd, SIOCOUTQ, &conn->kernel_bytes) == 0 && conn->kernel_bytes < before;
}

static void await_room(struct http_conn *conn)
{
	struct timeval stall = http_timeval(conn->port->server->options.timeout_ms);
	/* Timers count from libevent's cached time, and making the reply may have taken long since. */
	(void)event_base_update_cache_time(conn->port->server->base);
	MUST(event_add(conn->writable, &stall) == 0);
}

/* False if something is left. */
static bool send_all(struct http_conn *conn, struct evbuffer *output)
{
	for (size_t left; (left = evbuffer_get_length(output)) > 0;) {
		size_t len = evbuffer_get_contiguous_space(output);
		if (len < RECORD_BYTES)
			len = left < RECORD_BYTES ? left : RECORD_BYTES;
		const uint8_t *bytes = evbuffer_pullup(output, (ev_ssize_t)len);
		MUST(bytes != NULL);
		ssize_t sent = tls_send(conn->tls, conn->fd, bytes, len);
		if (sent < 0 && errno != EAGAIN && errno != EINTR) {
			http_conn_doom(conn);
			return false;
		}
		if (sent < 0) {
			(void)has_progressed(conn);
			await_room(conn);
			return false;
		}
		http_charge_touch(&conn->charge);
		MUST(evbuffer_drain(output, (size_t)sent) == 0);
	}
	return true;
}

void http_io_flush(struct http_conn *conn)
{
	struct evbuffer *output = bufferevent_get_output(conn->bev);
	if (conn->doomed || evbuffer_get_length(output) == 0 ||
		event_pending(conn->writable, EV_WRITE, NULL) || !send_all(conn, output))
		return;
	if (conn->close_when_sent) {
		http_conn_doom(conn);
		return;
	}
	if (conn->state == CONN_TAKEN_OVER) {
		http_takeover_drained(conn);
		return;
	}
	bufferevent_trigger(conn->bev, EV_WRITE, 0);
	struct http_request *req = conn->request;
	if (req != NULL && req->on_drain != NULL)
		req->on_drain(req, req->on_drain_arg);
}

void http_io_on_writable(evutil_socket_t fd, short what, void *arg)
{
	struct http_conn *conn = arg;
	if (what & EV_WRITE) {
		http_io_flush(conn);
	} else if (has_progressed(conn)) {
		await_room(conn);
	} else {
		conn->port->server->stats.timeouts++;
		http_conn_doom(conn);
	}
}
