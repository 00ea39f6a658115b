/* A connection's bytes. Input is parsed where it was received, and only what has to wait is kept. */
#include "daemon/net/http/http_int.h"

#include <linux/sockios.h>
#include <sys/ioctl.h>

#include "daemon/base/minmax.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_socket.h"

#define RECORD_BYTES 16384u       /* of TLS; smaller parts of output are sent together */
#define BURST_BYTES (512u << 10)  /* after which a fast reader lets the others have a turn */
#define SHARED_FRAGMENTS_MIN 128u /* for fewer it does not pay to wake another thread */
#define SHARED_FRAGMENTS_MAX 1024u

/* ---- Input ---- */

static size_t waiting_bytes(const struct http_conn *conn) { return conn->in.len - conn->in_at; }

static bool is_reading(const struct http_conn *conn)
{
	return (conn->state == CONN_HEAD || conn->state == CONN_BODY) && !conn->close_pending &&
	       conn->destination == NULL;
}

/* A request is watched, so that the client's close is noticed, only if its handler cares. Otherwise a client that has
 * closed only its own side would lose the reply. */
static bool wants_input(const struct http_conn *conn)
{
	const struct http_request *req = conn->request;
	if (conn->state == CONN_SERVING &&
		(req->is_finite || (!req->streaming && req->on_close == NULL)))
		return false;
	return conn->state != CONN_SENDING && !http_conn_is_closing(conn);
}

void http_io_resume(struct http_conn *conn)
{
	MUST(event_add(&conn->readable, NULL) == 0);
	/* Resume by a timer, so that the other connections have a turn between pipelined requests */
	if ((conn->state > CONN_NEW && conn->state != CONN_SERVING && waiting_bytes(conn) > 0) ||
		tls_stream_buffered(conn->tls))
		MUST(evtimer_add(&conn->more, &(struct timeval){ 0 }) == 0);
}

/* Takes at most one request. One that has come from another server goes on here even without input. */
static size_t read_request(struct http_conn *conn, struct rt_slice input)
{
	size_t at = 0, body_bytes = conn->request->message.body.len;
	do {
		struct http_message *message = &conn->request->message;
		if (conn->state == CONN_BODY || message->phase == HTTP_PHASE_HEAD)
			at += http_message_parse(
				message, rt_slice_of(input.p + at, input.len - at));
		if (message->phase != HTTP_PHASE_HEAD)
			http_dispatch(conn->request);
	} while (at < input.len && is_reading(conn));
	if (is_reading(conn) &&
		(!evtimer_pending(&conn->deadline, NULL) ||
			http_has_advanced(body_bytes, conn->request->message.body.len)))
		http_conn_set_deadline(conn, conn->server->options.timeout_ms);
	return at;
}

/* Returns how much it has taken. */
static size_t take(struct http_conn *conn, struct rt_slice input)
{
	if (conn->state == CONN_NEW && input.len > 0)
		http_takeover_decide(conn, input);
	if (conn->state == CONN_TAKEN_OVER && !http_conn_is_closing(conn))
		return http_conn_service(conn)->http2->input(conn->session, input);
	if (conn->state == CONN_IDLE) {
		evtimer_del(&conn->deadline);
		http_request_begin(conn);
	}
	return is_reading(conn) ? read_request(conn, input) : 0;
}

static void take_waiting(struct http_conn *conn)
{
	if (waiting_bytes(conn) > 0)
		conn->in_at +=
			take(conn, rt_slice_of(conn->in.p + conn->in_at, waiting_bytes(conn)));
	else if (conn->state == CONN_HEAD)
		(void)read_request(conn, rt_slice_str(""));
	if (conn->in_at > 0 && waiting_bytes(conn) == 0) {
		rt_buf_done(&conn->in);
		conn->in_at = 0;
	}
}

static void receive(struct http_conn *conn)
{
	const struct http_options *options = &conn->server->options;
	uint8_t bytes[HTTP_FRAGMENT_BYTES];
	receive_buffer_before_read(&conn->receive_buffer, options->pool, conn->fd);
	ssize_t got = tls_recv(conn->tls, conn->fd, bytes, http_memory_read_limit(conn));
	if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR))
		http_conn_close_later(conn);
	if (got <= 0)
		return;
	size_t len = (size_t)got;
	receive_buffer_after_read(&conn->receive_buffer, options->pool, conn->fd, len);
	http_memory_progress(conn, len);
	if (conn->state != CONN_TAKEN_OVER)
		conn->request_bytes += len;
	/* This bounds the framing of chunks, and what is pipelined behind a request. */
	if (conn->request_bytes >
		2 * (options->max_header_bytes + options->max_body_bytes) + 65536) {
		http_conn_shed(conn, "it sent more than a request may hold");
	} else if (waiting_bytes(conn) == 0) {
		size_t taken = take(conn, rt_slice_of(bytes, len));
		rt_buf_put(&conn->in, bytes + taken, len - taken);
	} else {
		rt_buf_drop(&conn->in, conn->in_at);
		conn->in_at = 0;
		rt_buf_put(&conn->in, bytes, len);
		take_waiting(conn);
	}
	/* No timer runs until all ready sockets are read, and thousands can bring more than the container holds. */
	pool_evict_for_process(conn->server->branch, run_now_ms());
}

/* HTTP/2 leaves input when it has had its share of this iteration. */
static bool has_yielded(const struct http_conn *conn)
{
	return conn->state == CONN_TAKEN_OVER && waiting_bytes(conn) > 0;
}

/* What is there is served first, so that a client may close its side after its last request. */
void http_io_on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct http_conn *conn = arg;
	conn->burst_bytes = 0;
	if (!http_conn_is_closing(conn))
		take_waiting(conn);
	bool is_readable = (what & EV_READ) || tls_stream_buffered(conn->tls);
	bool is_paused = is_readable && !(wants_input(conn) && http_memory_admit_input(conn));
	if (is_paused)
		event_del(&conn->readable);
	else if (is_readable && conn->destination == NULL && !has_yielded(conn))
		receive(conn);
	http_conn_account(conn);
	if (conn->destination != NULL && !conn->close_pending)
		http_move(conn);
	else if (!is_paused && wants_input(conn) &&
		 (has_yielded(conn) || tls_stream_buffered(conn->tls)))
		http_io_resume(conn);
}

/* ---- Output ---- */

void http_conn_write(struct http_conn *conn, struct rt_slice bytes)
{
	if (http_conn_is_closing(conn) || bytes.len == 0)
		return;
	if (http_conn_backlog(conn) == 0)
		http_conn_schedule(conn);
	for (size_t at = 0; at < bytes.len; at += HTTP_FRAGMENT_BYTES)
		MUST(evbuffer_add(conn->out, bytes.p + at,
			     min_u64(bytes.len - at, HTTP_FRAGMENT_BYTES)) == 0);
	http_conn_account(conn);
}

size_t http_conn_backlog(const struct http_conn *conn) { return evbuffer_get_length(conn->out); }

/* Whether the client has taken anything from the kernel since the last call. A socket is writable only
 * when most of its output has left, and a slow client can need much longer for that. */
static bool has_progressed(struct http_conn *conn)
{
	int before = conn->kernel_bytes;
	return ioctl(conn->fd, SIOCOUTQ, &conn->kernel_bytes) == 0 && conn->kernel_bytes < before;
}

static void await_writable(struct http_conn *conn)
{
	const struct http_options *options = &conn->server->options;
	/* A person may be paging through the reply to a command. */
	bool may_pause = conn->is_monitoring && !http_conn_is_extra(conn) &&
			 options->idle_timeout_ms > options->timeout_ms;
	struct timeval stall =
		http_timeval(may_pause ? options->idle_timeout_ms : options->timeout_ms);
	(void)has_progressed(conn);
	conn->burst_bytes = 0;
	/* Timers count from libevent's cached time, and making the reply may have taken long. */
	(void)event_base_update_cache_time(conn->server->base);
	MUST(event_add(&conn->writable, &stall) == 0);
}

struct piece {
	struct http_conn *conn;
	ssize_t sent; /* or -errno */
};

/* Touches only its connection's socket and output, so any thread may call it while the server's waits. */
static void send_piece(void *pieces, size_t i)
{
	struct piece *piece = (struct piece *)pieces + i;
	struct http_conn *conn = piece->conn;
	size_t len = evbuffer_get_contiguous_space(conn->out);
	if (len < RECORD_BYTES)
		len = min_u64(http_conn_backlog(conn), RECORD_BYTES);
	const uint8_t *bytes = evbuffer_pullup(conn->out, (ev_ssize_t)len);
	MUST(bytes != NULL);
	ssize_t sent = tls_send(conn->tls, conn->fd, bytes, len);
	piece->sent = sent >= 0 ? sent : -errno;
}

/* False if the socket takes no more. */
static bool finish_fragment(const struct piece *piece)
{
	struct http_conn *conn = piece->conn;
	if (piece->sent >= 0) {
		conn->burst_bytes += (size_t)piece->sent;
		http_memory_progress(conn, (size_t)piece->sent);
		MUST(evbuffer_drain(conn->out, (size_t)piece->sent) == 0);
	} else if (piece->sent == -EAGAIN || piece->sent == -EINTR) {
		await_writable(conn);
	} else {
		http_conn_close_later(conn);
	}
	return piece->sent >= 0;
}

/* False if something is left. */
static bool send_all(struct http_conn *conn)
{
	for (struct piece piece = { .conn = conn }; http_conn_backlog(conn) > 0;) {
		send_piece(&piece, 0);
		if (!finish_fragment(&piece))
			return false;
	}
	return true;
}

static bool may_send(const struct http_conn *conn)
{
	return !conn->close_pending && !event_pending(&conn->writable, EV_WRITE, NULL);
}

void http_io_send_ahead(struct http_server *server)
{
	const struct http_options *options = &server->options;
	struct piece pieces[SHARED_FRAGMENTS_MAX];
	for (struct rt_list *link = server->due.next; link != &server->due;) {
		size_t count = 0;
		for (; link != &server->due && count < SHARED_FRAGMENTS_MAX; link = link->next) {
			struct http_conn *conn = rt_list_entry(link, struct http_conn, due);
			if (may_send(conn) && conn->burst_bytes < BURST_BYTES &&
				http_conn_backlog(conn) > 0)
				pieces[count++].conn = conn;
		}
		if (count < SHARED_FRAGMENTS_MIN || options->share == NULL)
			return;
		options->share(options->share_arg, send_piece, pieces, count);
		for (size_t i = 0; i < count; i++)
			(void)finish_fragment(&pieces[i]);
	}
}

static void on_sent(struct http_conn *conn)
{
	struct http_request *req = conn->request;
	if (conn->close_when_sent && conn->state == CONN_IDLE && !tls_stream_shutdown(conn->tls)) {
		await_writable(conn); /* without close_notify, the reply would look cut off */
	} else if (conn->close_when_sent) {
		http_conn_set_reset(conn, false);
		conn->linger |= waiting_bytes(conn) > 0;
		http_conn_close_later(conn);
	} else if (conn->state == CONN_IDLE) {
		http_conn_set_deadline(conn, conn->server->options.idle_timeout_ms);
		http_io_resume(conn);
	} else if (conn->state == CONN_TAKEN_OVER) {
		http_conn_service(conn)->http2->drained(conn->session);
	} else if (req != NULL && req->streaming && req->on_drain != NULL) {
		req->on_drain(req, req->on_drain_arg);
	}
}

void http_io_flush(struct http_conn *conn)
{
	if (!may_send(conn))
		return;
	if (conn->burst_bytes >= BURST_BYTES) {
		await_writable(conn);
		return;
	}
	bool is_sent = send_all(conn);
	if (is_sent)
		conn->kernel_bytes = 0;
	if (is_sent && conn->state == CONN_SENDING) {
		conn->state = CONN_IDLE;
		conn->request_bytes = waiting_bytes(conn);
	}
	http_conn_account(conn);
	if (is_sent && !conn->close_pending)
		on_sent(conn);
}

void http_io_on_writable(evutil_socket_t fd, short what, void *arg)
{
	struct http_conn *conn = arg;
	if (what & EV_WRITE) {
		http_io_flush(conn);
	} else if (has_progressed(conn) || os_socket_peer(conn->fd).is_congested) {
		await_writable(conn);
	} else {
		conn->server->shared->timeouts++;
		http_conn_set_reset(conn, true);
		http_conn_close_later(conn);
	}
}
