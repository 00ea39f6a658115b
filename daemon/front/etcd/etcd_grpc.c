/* Connections with HTTP/2. */
#include "daemon/front/etcd/etcd_grpc_int.h"

#include <stdcountof.h>

#define UNARY_STREAMS 4096u        /* that other calls leave free */
#define LASTING_STREAM_BYTES 4096u /* more than an idle watch stream takes */
#define BUDGET_FRACTION 8u         /* of the HTTP server's memory limit */
#define WINDOW_BYTES (2u << 20)    /* of a connection, unless its budget is less */
#define OUTPUT_BYTES (64u << 10)   /* that are made ahead of the socket */
#define QUEUED_FRAME_BYTES 256u
#define GATHER_BYTES 32000u /* small frames go to the connection together */
/* nghttp2's default of 33 a second is too few: each wait for a lock cancels a stream. */
#define RESETS_BURST 20000u
#define RESETS_PER_S 5000u
/* nghttp2 also limits frames for closed streams, and a refused request can have a window's worth on the way. */
#define GLITCHES_PER_RESET 8u

/* nghttp2 got each limit with its setter, in 1.57 and 1.67 or as a backport. In older versions these are NULL. */
typedef void rate_limit_fn(nghttp2_option *option, uint64_t burst, uint64_t rate);
static rate_limit_fn set_reset_limit
	__attribute__((weakref("nghttp2_option_set_stream_reset_rate_limit")));
static rate_limit_fn set_glitch_limit
	__attribute__((weakref("nghttp2_option_set_glitch_rate_limit")));

void grpc_session_log(const struct session *session, const char *why)
{
	port_log_refusal(port_client_name(session->client), "etcd", rt_slice_str("HTTP/2"), why);
}

static void count_protocol_error(struct session *session, const char *why)
{
	session->etcd->stats.protocol_errors++;
	grpc_session_log(session, why);
}

void grpc_session_schedule(struct session *session)
{
	if (!session->work_due)
		event_active(&session->work, 0, 0);
	session->work_due = true;
}

bool grpc_session_rests(struct session *session)
{
	if (session->inflated <= ETCD_MESSAGE_BYTES)
		return false;
	if (!evtimer_pending(&session->rest, NULL))
		MUST(evtimer_add(&session->rest, &(struct timeval){ 0 }) == 0);
	return true;
}

static void on_rested(evutil_socket_t fd, short what, void *arg)
{
	struct session *session = arg;
	session->inflated = 0;
	grpc_session_schedule(session);
}

static void drop_streams(struct session *session)
{
	rt_list_each (&session->streams, link, next)
		grpc_stream_free(rt_list_entry(link, struct stream, link));
	nghttp2_session_del(session->h2);
	session->h2 = NULL;
}

static void end_session(struct session *session)
{
	drop_streams(session);
	http_conn_cancel_admission(session->conn);
	http_conn_finish(session->conn);
}

static void send_final_goaway(struct session *session)
{
	if (session->goaway != GOAWAY_ANNOUNCED)
		return;
	session->goaway = GOAWAY_FINAL;
	MUST(nghttp2_submit_goaway(session->h2, NGHTTP2_FLAG_NONE,
		     nghttp2_session_get_last_proc_stream_id(session->h2), NGHTTP2_NO_ERROR, NULL,
		     0) == 0);
	grpc_session_schedule(session);
}

/* ---- nghttp2's callbacks ---- */

static struct stream *stream_of(const struct session *session, int32_t id)
{
	return nghttp2_session_get_stream_user_data(session->h2, id);
}

static bool is_request(const nghttp2_frame *frame)
{
	return frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST;
}

static bool ends_stream(const nghttp2_frame *frame)
{
	return (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
	       (frame->hd.flags & NGHTTP2_FLAG_END_STREAM);
}

static int on_begin_headers(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
	struct session *session = arg;
	int32_t id = frame->hd.stream_id;
	if (is_request(frame)) {
		session->idle_ms = 0;
		MUST(nghttp2_session_set_stream_user_data(h2, id, grpc_stream_new(session, id)) ==
			0);
	}
	return 0;
}

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, nghttp2_rcbuf *name,
	nghttp2_rcbuf *value, uint8_t flags, void *session)
{
	/* gRPC's requests have no trailers. */
	struct stream *stream = is_request(frame) ? stream_of(session, frame->hd.stream_id) : NULL;
	return stream != NULL && grpc_stream_take_header(stream, name, value)
		       ? 0
		       : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

static int on_data(
	nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *bytes, size_t len, void *arg)
{
	struct session *session = arg;
	struct stream *stream = stream_of(session, id);
	session->unconsumed += len;
	if (stream != NULL)
		grpc_stream_take_data(stream, rt_slice_of(bytes, len));
	return 0;
}

static int on_frame_received(nghttp2_session *h2, const nghttp2_frame *frame, void *session)
{
	if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK))
		send_final_goaway(session);
	if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)
		return 0;
	struct stream *stream = stream_of(session, frame->hd.stream_id);
	if (stream == NULL)
		return 0;
	stream->in_ended |= ends_stream(frame);
	if (is_request(frame))
		grpc_stream_begin(stream);
	grpc_stream_work(stream);
	return 0;
}

static int on_frame_sent(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
	struct session *session = arg;
	int32_t id = frame->hd.stream_id;
	if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR)
		count_protocol_error(session, nghttp2_http2_strerror(frame->goaway.error_code));
	/* The ping is submitted only once the GOAWAY is sent, since nghttp2 would let it overtake. */
	if (frame->hd.type == NGHTTP2_GOAWAY && session->goaway == GOAWAY_ANNOUNCED)
		MUST(nghttp2_submit_ping(h2, NGHTTP2_FLAG_NONE, NULL) == 0);
	/* The call has ended, so the client need not send the rest. A bridge drops it instead. */
	const struct stream *stream =
		ends_stream(frame) && nghttp2_session_get_stream_remote_close(h2, id) == 0
			? nghttp2_session_get_stream_user_data(h2, id)
			: NULL;
	if (stream != NULL && stream->bridge == NULL)
		MUST(nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR) == 0);
	return 0;
}

/* When Go's client closes a connection, its GOAWAY names a stream of its own, which nghttp2 takes for an error. Only
 * the first termination counts. */
static int on_invalid_frame(nghttp2_session *h2, const nghttp2_frame *frame, int error, void *arg)
{
	if (frame->hd.type == NGHTTP2_GOAWAY)
		MUST(nghttp2_session_terminate_session(h2, NGHTTP2_NO_ERROR) == 0);
	return 0;
}

static int on_stream_closed(nghttp2_session *h2, int32_t id, uint32_t error, void *session)
{
	struct stream *stream = stream_of(session, id);
	if (stream != NULL) {
		(void)nghttp2_session_set_stream_user_data(h2, id, NULL);
		grpc_stream_free(stream);
	}
	return 0;
}

/* ---- Work ---- */

static void serve_streams(struct session *session)
{
	struct rt_list ready;
	rt_list_init(&ready);
	rt_list_move(&ready, &session->ready);
	while (!rt_list_empty(&ready))
		grpc_stream_work(rt_list_entry(ready.next, struct stream, ready));
	while (!rt_list_empty(&session->waiting) &&
		grpc_stream_admit(rt_list_entry(session->waiting.next, struct stream, waiting)))
		continue;
	if (rt_list_empty(&session->waiting))
		http_conn_cancel_admission(session->conn);
	/* Invariant G2. */
	if (session->unconsumed > 0 && port_client_bytes(session->client) < session->budget) {
		MUST(nghttp2_session_consume_connection(session->h2, session->unconsumed) == 0);
		session->unconsumed = 0;
	}
}

/* False after an error that leaves the session unusable. */
static bool send_frames(struct session *session)
{
	uint8_t gathered[GATHER_BYTES];
	size_t len = 0;
	ssize_t got = 0;
	const uint8_t *frame;
	while (http_conn_backlog(session->conn) < OUTPUT_BYTES &&
		!http_conn_is_closing(session->conn) &&
		(got = nghttp2_session_mem_send(session->h2, &frame)) > 0) {
		if (len + (size_t)got > sizeof gathered) {
			http_conn_write(session->conn, rt_slice_of(gathered, len));
			len = 0;
		}
		ASSERT((size_t)got <= sizeof gathered); /* nghttp2 makes no frame above 16 KiB */
		memcpy(gathered + len, frame, (size_t)got);
		len += (size_t)got;
	}
	http_conn_write(session->conn, rt_slice_of(gathered, len));
	return got >= 0;
}

static void charge(struct session *session)
{
	const struct stream_weight *streams = &session->weight;
	size_t forwarded = port_client_bytes(session->client);
	/* A client that does not read can have nghttp2 queue any number of resets. */
	size_t queued = nghttp2_session_get_outbound_queue_size(session->h2) * QUEUED_FRAME_BYTES;
	http_conn_set_kept(session->conn,
		&(struct http_kept){ .call_bytes = streams->call_bytes +
						   port_client_weight(session->client) - forwarded,
			.unasked_bytes = streams->unasked_bytes + queued,
			.admitted_bytes = session->large_bytes,
			.forwarded_bytes = forwarded,
			.reply_bytes = streams->reply_bytes,
			.unsent_bytes = streams->unsent_bytes,
			.pinned_bytes = streams->pinned_bytes,
			.blocks_input = session->unconsumed > 0 });
}

static void on_work(evutil_socket_t fd, short what, void *arg)
{
	struct session *session = arg;
	session->work_due = false;
	if (session->h2 == NULL)
		return;
	serve_streams(session);
	if (!send_frames(session) || (!nghttp2_session_want_read(session->h2) &&
					     !nghttp2_session_want_write(session->h2))) {
		end_session(session);
		return;
	}
	size_t backlog = session->weight.backlog;
	/* G3: untaken replies */
	session->paused = backlog > session->budget / (session->paused ? 2 : 1) ||
			  (backlog > OUTPUT_BYTES && http_conn_lacks_memory(session->conn));
	port_client_pause(session->client, session->paused);
	charge(session);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct session *session = arg;
	const struct etcd_options *options = &session->etcd->options;
	if (session->h2 == NULL)
		return;
	rt_list_each (&session->streams, link, next)
		grpc_stream_tick(rt_list_entry(link, struct stream, link));
	session->has_sent = false;
	if (!rt_list_empty(&session->streams))
		session->idle_ms = 0;
	else if (session->idle_ms < options->idle_timeout_ms)
		session->idle_ms += options->timeout_ms;
	else
		MUST(nghttp2_session_terminate_session(session->h2, NGHTTP2_NO_ERROR) == 0);
	grpc_session_schedule(session);
}

void grpc_close_all(struct etcd *etcd)
{
	rt_list_each (&etcd->sessions, link, next) {
		struct session *session = rt_list_entry(link, struct session, link);
		if (session->h2 == NULL)
			continue;
		MUST(nghttp2_session_terminate_session(session->h2, NGHTTP2_NO_ERROR) == 0);
		grpc_session_schedule(session);
	}
}

/* RFC 9113, 6.8: the first GOAWAY refuses no stream. The reply to the ping after it follows all streams that the client
 * had begun, so the second refuses none either. */
void grpc_drain(struct etcd *etcd, bool is_late)
{
	rt_list_each (&etcd->sessions, link, next) {
		struct session *session = rt_list_entry(link, struct session, link);
		if (session->h2 != NULL && session->goaway == GOAWAY_NONE) {
			session->goaway = GOAWAY_ANNOUNCED;
			MUST(nghttp2_submit_shutdown_notice(session->h2) == 0);
			grpc_session_schedule(session);
		} else if (session->h2 != NULL && is_late) {
			send_final_goaway(session);
		}
	}
}

/* ---- The calls of daemon/net/http ---- */

static nghttp2_session *new_h2(struct session *session)
{
	nghttp2_session_callbacks *callbacks;
	nghttp2_option *option;
	nghttp2_session *h2;
	MUST(nghttp2_session_callbacks_new(&callbacks) == 0);
	MUST(nghttp2_option_new(&option) == 0);
	nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback2(callbacks, on_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
	nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame_received);
	nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(callbacks, on_invalid_frame);
	nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed);
	nghttp2_option_set_no_auto_window_update(option, 1);
	nghttp2_option_set_no_closed_streams(option, 1);
	/* etcd's clients put URLs and lists into :authority. Streams check what they use. */
	nghttp2_option_set_no_http_messaging(option, 1);
	if (set_reset_limit != NULL)
		set_reset_limit(option, RESETS_BURST, RESETS_PER_S);
	if (set_glitch_limit != NULL)
		set_glitch_limit(option, (uint64_t)GLITCHES_PER_RESET * RESETS_BURST,
			(uint64_t)GLITCHES_PER_RESET * RESETS_PER_S);
	MUST(nghttp2_session_server_new2(&h2, callbacks, session, option) == 0);
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(callbacks);
	return h2;
}

static void send_settings(struct session *session)
{
	/* The priority tree of RFC 7540 lets a client make each small frame costly. */
	const nghttp2_settings_entry settings[] = {
		{ NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
			(uint32_t)session->lasting_max + UNARY_STREAMS },
		{ NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE,
			(uint32_t)session->etcd->options.max_header_bytes },
		{ NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1 },
	};
	size_t window = session->budget < WINDOW_BYTES ? session->budget : WINDOW_BYTES;
	MUST(nghttp2_submit_settings(session->h2, NGHTTP2_FLAG_NONE, settings, countof(settings)) ==
		0);
	MUST(nghttp2_session_set_local_window_size(
		     session->h2, NGHTTP2_FLAG_NONE, 0, (int32_t)window) == 0);
}

static void on_writable(void *session) { grpc_session_schedule(session); }

/* gRPC's clients leave out a member to which they cannot connect, but not one that gives errors. */
static bool is_open(void *arg)
{
	const struct etcd_node *node = etcd_node_now(arg);
	return !node->joining && !node->withdrawn;
}

static void *open_session(void *arg, struct http_conn *conn, const struct http_caller *caller)
{
	struct etcd *etcd = arg;
	if (etcd->port == NULL || etcd->drain_ms != 0 || !is_open(etcd)) {
		http_conn_finish(conn);
		return NULL;
	}
	struct session *session = rt_calloc(1, sizeof *session);
	session->etcd = etcd;
	session->conn = conn;
	session->budget = http_buffer_limit(etcd->server) / BUDGET_FRACTION;
	session->lasting_max = http_buffer_limit(etcd->server) / LASTING_STREAM_BYTES;
	session->client = port_client_new(etcd->port, caller, on_writable, session);
	session->h2 = new_h2(session);
	rt_list_init(&session->streams);
	rt_list_init(&session->ready);
	rt_list_init(&session->waiting);
	struct timeval every = http_timeval(etcd->options.timeout_ms);
	MUST(event_assign(&session->work, etcd->base, -1, 0, on_work, session) == 0);
	MUST(evtimer_assign(&session->rest, etcd->base, on_rested, session) == 0);
	MUST(event_assign(&session->tick, etcd->base, -1, EV_PERSIST, on_tick, session) == 0);
	MUST(event_add(&session->tick, &every) == 0);
	send_settings(session);
	etcd->stats.connections++;
	rt_list_append(&etcd->sessions, &session->link);
	etcd_keep_checking(etcd);
	return session;
}

static size_t take_input(void *arg, struct rt_slice bytes)
{
	struct session *session = arg;
	if (grpc_session_rests(session))
		return 0;
	ssize_t taken = nghttp2_session_mem_recv(session->h2, bytes.p, bytes.len);
	if (taken < 0) {
		count_protocol_error(session, nghttp2_strerror((int)taken));
		end_session(session);
	} else {
		grpc_session_schedule(session);
	}
	return bytes.len;
}

/* Sending may have stopped at OUTPUT_BYTES, or have closed a stream that others waited for by G1. */
static void on_drained(void *arg)
{
	struct session *session = arg;
	if (!rt_list_empty(&session->waiting) ||
		(session->h2 != NULL && nghttp2_session_want_write(session->h2)))
		grpc_session_schedule(session);
}

static void close_session(void *arg)
{
	struct session *session = arg;
	drop_streams(session);
	port_client_free(session->client);
	event_del(&session->work);
	event_del(&session->rest);
	event_del(&session->tick);
	session->etcd->stats.connections--;
	rt_list_remove(&session->link);
	rt_free(session);
}

const struct http_protocol grpc_protocol = { open_session, take_input, on_drained, on_writable,
	close_session, is_open };
