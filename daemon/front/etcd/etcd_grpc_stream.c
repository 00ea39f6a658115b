/* A stream of HTTP/2 as a call of gRPC: headers, messages with a prefix, and a status in trailers. */
#include "daemon/front/etcd/etcd_grpc_int.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_err.h"

#define PREFIX_BYTES 5u         /* whether a message is compressed, and its length */
#define LARGE_BYTES (32u << 10) /* a smaller request always finds space in its stream's window */
#define FRAME_BYTES (16u << 10)
#define STREAM_BYTES 1536u  /* this struct, and nghttp2's */
#define HEADER_OVERHEAD 32u /* as HTTP/2 counts it */
#define STALLED_TICKS 2u    /* so at least one whole timeout has passed */
#define LONG_RANGES 4u      /* fewer, of any length, hold up no other call by G3 */
#define PYTHON_AGENT "grpc-python/"
#define GRPC_TYPE "application/grpc"

static struct stream *stream_of(const struct rpc *call)
{
	return rt_list_entry((uintptr_t)call, struct stream, call);
}

static void set_weight(struct stream *stream, struct stream_weight weight)
{
	struct stream_weight *all = &stream->session->weight;
	all->call_bytes += weight.call_bytes - stream->weight.call_bytes;
	all->unasked_bytes += weight.unasked_bytes - stream->weight.unasked_bytes;
	all->reply_bytes += weight.reply_bytes - stream->weight.reply_bytes;
	all->pinned_bytes += weight.pinned_bytes - stream->weight.pinned_bytes;
	all->unsent_bytes += weight.unsent_bytes - stream->weight.unsent_bytes;
	all->backlog += weight.backlog - stream->weight.backlog;
	stream->weight = weight;
}

static void weigh(struct stream *stream)
{
	struct port_memory out = port_body_memory(&stream->call.out);
	size_t refs_max = stream->session->budget / LONG_RANGES;
	set_weight(stream,
		(struct stream_weight){
			.call_bytes = STREAM_BYTES + stream->call.kept_bytes + out.unready_bytes,
			.unasked_bytes = (stream->call.begun ? 0 : stream->header_bytes) +
					 (stream->admitted ? 0 : stream->in.len) +
					 bridge_bytes(stream->bridge),
			.reply_bytes = out.text_bytes + out.refs_bytes,
			.pinned_bytes = out.pinned_bytes,
			.unsent_bytes = port_body_bytes(&stream->call.out),
			.backlog = out.text_bytes +
				   (out.refs_bytes < refs_max ? out.refs_bytes : refs_max) });
}

/* Drops what has been taken of a buffer, once that is more than the rest that has to move. */
static void compact(struct rt_buf *buffer, size_t *inout_taken)
{
	if (*inout_taken <= buffer->len / 2)
		return;
	rt_buf_drop(buffer, *inout_taken);
	*inout_taken = 0;
}

static void wake(struct rpc *call)
{
	struct stream *stream = stream_of(call);
	if (rt_list_empty(&stream->ready))
		rt_list_append(&stream->session->ready, &stream->ready);
	grpc_session_schedule(stream->session);
}

struct stream *grpc_stream_new(struct session *session, int32_t id)
{
	struct stream *stream = rt_calloc(1, sizeof *stream);
	stream->session = session;
	stream->id = id;
	stream->window = NGHTTP2_INITIAL_WINDOW_SIZE;
	rt_list_append(&session->streams, &stream->link);
	session->stream_count++;
	rt_list_init(&stream->ready);
	rt_list_init(&stream->waiting);
	rt_buf_init(&stream->in, SIZE_MAX);
	rt_buf_init(&stream->fields, SIZE_MAX);
	rt_buf_init(&stream->message, SIZE_MAX);
	weigh(stream);
	return stream;
}

static void drop_headers(struct stream *stream)
{
	rt_buf_done(&stream->fields);
	for (size_t i = 0; i < KEPT_HEADERS; i++) {
		nghttp2_rcbuf_decref(stream->kept[i]);
		stream->kept[i] = NULL;
	}
}

static void end_large_request(struct stream *stream)
{
	if (stream->admitted)
		stream->session->large_bytes -= stream->large_bytes;
	stream->admitted = false;
	stream->large_bytes = 0;
	rt_list_remove(&stream->waiting);
}

void grpc_stream_free(struct stream *stream)
{
	rpc_cancel(&stream->call);
	bridge_free(stream->bridge);
	drop_headers(stream);
	end_large_request(stream);
	stream->session->stream_count--;
	set_weight(stream, (struct stream_weight){ 0 });
	rt_list_remove(&stream->link);
	rt_list_remove(&stream->ready);
	rt_buf_done(&stream->in);
	rt_buf_done(&stream->message);
	rt_free(stream);
}

/* ---- Replies ---- */

static nghttp2_nv header_of(const char *name, struct rt_slice value, uint8_t flags)
{
	return (nghttp2_nv){ (uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value.p,
		strlen(name), value.len, (uint8_t)(flags | NGHTTP2_NV_FLAG_NO_COPY_NAME) };
}

static nghttp2_nv fixed_header(const char *name, const char *value)
{
	return header_of(name, rt_slice_str(value), NGHTTP2_NV_FLAG_NO_COPY_VALUE);
}

/* Fills in up to two headers, and returns how many. */
static size_t status_headers(const struct stream *stream, nghttp2_nv *ret)
{
	static const char *const digits[] = { "0", "1", "2", "3", "4", "5", "6", "7", "8", "9",
		"10", "11", "12", "13", "14", "15", "16" };
	ret[0] = fixed_header("grpc-status", digits[stream->code]);
	if (stream->message.len == 0)
		return 1;
	ret[1] = header_of("grpc-message", rt_slice_of(stream->message.p, stream->message.len),
		NGHTTP2_NV_FLAG_NONE);
	return 2;
}

static ssize_t give_data(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
	nghttp2_data_source *source, void *arg)
{
	struct stream *stream = source->ptr;
	size_t len = port_body_read(&stream->call.out, to, room);
	uint64_t left = port_body_bytes(&stream->call.out);
	if (len == 0 && !stream->call.ended) {
		stream->deferred = true;
		return NGHTTP2_ERR_DEFERRED;
	}
	stream->writing_ticks = 0;
	stream->session->has_sent = true;
	weigh(stream);
	if (left == 0 && stream->call.ended) {
		nghttp2_nv trailers[2];
		*flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
		MUST(nghttp2_submit_trailer(h2, id, trailers, status_headers(stream, trailers)) ==
			0);
	} else if (stream->call.congested && left <= ETCD_BACKLOG_BYTES / 2) {
		wake(&stream->call);
	}
	return (ssize_t)len;
}

/* A call that has ended without a reply has its status in these headers. */
static void respond(struct stream *stream, const char *http_status)
{
	nghttp2_nv headers[5] = { fixed_header(":status", http_status),
		fixed_header("content-type", GRPC_TYPE) };
	size_t count = 2;
	nghttp2_data_provider provider = { .source.ptr = stream, .read_callback = give_data };
	if (stream->other_encoding)
		headers[count++] = fixed_header("grpc-accept-encoding", "gzip");
	if (stream->call.ended)
		count += status_headers(stream, headers + count);
	stream->responding = true;
	MUST(nghttp2_submit_response(stream->session->h2, stream->id, headers, count,
		     stream->call.ended ? NULL : &provider) == 0);
}

static void output_changed(struct stream *stream)
{
	if (!stream->responding)
		respond(stream, stream->is_grpc ? "200" : "415");
	else if (stream->deferred)
		(void)nghttp2_session_resume_data(stream->session->h2, stream->id);
	stream->deferred = false;
	weigh(stream);
	grpc_session_schedule(stream->session);
}

static bool send_reply(struct rpc *call, const ProtobufCMessage *message)
{
	struct stream *stream = stream_of(call);
	uint64_t len = etcd_protobuf_encode(message, NULL);
	if (len > INT32_MAX)
		return false;
	/* Until the body is empty, one of its parts may be using the storage. */
	if (port_body_bytes(&call->out) == 0 && call->out.text.p == NULL)
		rt_buf_borrow(&call->out.text, stream->reply_storage, sizeof stream->reply_storage);
	uint8_t *prefix = rt_buf_grow(&call->out.text, PREFIX_BYTES);
	prefix[0] = 0;
	rt_store32(prefix + 1, (uint32_t)len);
	etcd_protobuf_encode(message, &call->out);
	if (call->out.text.overflow)
		return false;
	/* Otherwise this reply would be sent whole before any later stream's reply. */
	if (!stream->responding && (len > FRAME_BYTES || call->method->kind != METHOD_UNARY))
		(void)nghttp2_session_change_extpri_stream_priority(stream->session->h2, stream->id,
			&(nghttp2_extpri){ NGHTTP2_EXTPRI_DEFAULT_URGENCY, 1 }, 1);
	output_changed(stream);
	return true;
}

static void finish(struct rpc *call, struct etcd_status status)
{
	struct stream *stream = stream_of(call);
	stream->code = status.code;
	etcd_format_message(status.text, &stream->message);
	output_changed(stream);
	if (stream->in.len > 0)
		wake(call); /* to drop it, which its reader may not expect here */
}

/* ---- Headers ---- */

static struct rt_slice slice_of(nghttp2_rcbuf *buffer)
{
	if (buffer == NULL)
		return (struct rt_slice){ 0 };
	nghttp2_vec bytes = nghttp2_rcbuf_get_buf(buffer);
	return rt_slice_of(bytes.base, bytes.len);
}

static void keep(struct stream *stream, enum kept_header which, nghttp2_rcbuf *value)
{
	if (stream->kept[which] != NULL)
		return;
	nghttp2_rcbuf_incref(value);
	stream->kept[which] = value;
}

/* As in etcd, whatever follows the type is ignored. */
static bool is_grpc_type(struct rt_slice type)
{
	size_t len = strlen(GRPC_TYPE);
	return type.len >= len && memcmp(type.p, GRPC_TYPE, len) == 0 &&
	       (type.len == len || type.p[len] == '+' || type.p[len] == ';');
}

bool grpc_stream_take_header(
	struct stream *stream, nghttp2_rcbuf *name_buffer, nghttp2_rcbuf *buffer)
{
	struct etcd *etcd = stream->session->etcd;
	struct rt_slice name = slice_of(name_buffer), value = slice_of(buffer);
	stream->header_bytes += (size_t)name.len + value.len + HEADER_OVERHEAD;
	if (stream->header_bytes > etcd->options.max_header_bytes) {
		grpc_session_log(stream->session, "the headers exceed httpMaxHeaderBytes");
		return false;
	}
	if (stream->method == NULL)
		bridge_take_header(stream, name, value);
	if (rt_slice_is(name, ":path")) {
		stream->method = method_for_grpc(etcd, value);
		keep(stream, KEPT_PATH, buffer);
	} else if (rt_slice_is(name, ":method")) {
		stream->is_post = rt_slice_is(value, "POST");
		keep(stream, KEPT_METHOD, buffer);
	} else if (rt_slice_is(name, ":authority")) {
		keep(stream, KEPT_AUTHORITY, buffer);
	} else if (rt_slice_is(name, "content-type")) {
		stream->is_grpc = is_grpc_type(value);
	} else if (rt_slice_is(name, "grpc-timeout")) {
		keep(stream, KEPT_TIMEOUT, buffer);
	} else if (rt_slice_is(name, "authorization")) {
		keep(stream, KEPT_AUTHORIZATION, buffer);
	} else if (rt_slice_is(name, "token")) {
		keep(stream, KEPT_TOKEN, buffer);
	} else if (rt_slice_is(name, "hasleader")) {
		stream->needs_leader = rt_slice_is(value, "true");
	} else if (rt_slice_is(name, "grpc-encoding")) {
		stream->gzip = rt_slice_is(value, "gzip");
		stream->other_encoding = !stream->gzip && !rt_slice_is(value, "identity");
	} else if (rt_slice_is(name, "origin")) {
		stream->from_browser = true;
	} else if (rt_slice_is(name, "user-agent")) {
		stream->call.from_python =
			memmem(value.p, value.len, PYTHON_AGENT, strlen(PYTHON_AGENT)) != NULL;
	}
	return true;
}

static struct etcd_status check_headers(const struct stream *stream)
{
	if (!stream->is_grpc || !stream->is_post)
		return ETCD_STATUS(INVALID_ARGUMENT,
			"pando: gRPC needs POST and application/grpc; JSON is served under /v3");
	if (stream->from_browser)
		return ETCD_STATUS(PERMISSION_DENIED, "pando: web pages may not use gRPC");
	if (stream->other_encoding)
		return ETCD_STATUS(UNIMPLEMENTED, "pando: the only grpc-encoding is gzip");
	return ETCD_OK;
}

/* Watches and other lasting calls must leave streams and memory for the connection's short ones. */
static struct etcd_status check_free_space(const struct stream *stream)
{
	struct session *session = stream->session;
	if (stream->method == NULL || stream->method->kind == METHOD_UNARY ||
		session->stream_count <= session->lasting_max)
		return ETCD_OK;
	return ETCD_STATUS(RESOURCE_EXHAUSTED,
		"pando: this connection has too many streams; put several watches on a stream, or raise "
		"httpMaxBufferBytes or memoryBudgetBytes");
}

void grpc_stream_begin(struct stream *stream)
{
	static const struct transport transport = { send_reply, finish, wake,
		.is_half_duplex = false };
	struct session *session = stream->session;
	if (stream->method == NULL && !stream->is_grpc) {
		stream->bridge = bridge_new(stream, slice_of(stream->kept[KEPT_METHOD]),
			slice_of(stream->kept[KEPT_PATH]), slice_of(stream->kept[KEPT_AUTHORITY]));
		drop_headers(stream);
		return;
	}
	struct etcd_status refusal = check_headers(stream);
	rpc_begin(&stream->call, session->etcd, &transport, session->client,
		&(struct rpc_metadata){ .method = stream->method,
			.refusal = refusal.code != GRPC_OK ? refusal : check_free_space(stream),
			.path = slice_of(stream->kept[KEPT_PATH]),
			.token = slice_of(stream->kept[KEPT_TOKEN]),
			.authorization = slice_of(stream->kept[KEPT_AUTHORIZATION]),
			.timeout = slice_of(stream->kept[KEPT_TIMEOUT]),
			.authority = slice_of(stream->kept[KEPT_AUTHORITY]),
			.needs_leader = stream->needs_leader });
	drop_headers(stream);
}

/* ---- Requests ---- */

static bool takes_input(const struct stream *stream)
{
	return stream->call.begun && !stream->call.ended && !stream->call.requests_ended;
}

void grpc_stream_take_data(struct stream *stream, struct rt_slice bytes)
{
	if (stream->bridge != NULL)
		bridge_take_data(stream->bridge, bytes);
	if (!takes_input(stream))
		return;
	compact(&stream->in, &stream->in_at);
	if (stream->in.p == NULL)
		rt_buf_borrow(&stream->in, stream->request_storage, sizeof stream->request_storage);
	if (http_has_advanced(stream->in.len, stream->in.len + bytes.len))
		stream->reading_ticks = 0;
	rt_buf_slice(&stream->in, bytes);
	stream->unconsumed += bytes.len;
	weigh(stream);
}

static void take_message(struct stream *stream, uint8_t compressed, struct rt_slice bytes)
{
	struct rpc *call = &stream->call;
	struct etcd_status status = ETCD_OK;
	AUTO(rt_buf_done) struct rt_buf inflated = { .max = ETCD_MESSAGE_BYTES };
	if (compressed > 1 || (compressed && !stream->gzip)) {
		status = ETCD_STATUS(INTERNAL, "grpc: compressed flag set without a grpc-encoding");
	} else if (compressed) {
		status = etcd_gunzip(bytes, &inflated);
		bytes = rt_slice_of(inflated.p, inflated.len);
		/* zlib's own work for the smallest message is about that for a few kilobytes. */
		stream->session->inflated += inflated.len + STREAM_BYTES;
	}
	struct arena arena;
	ProtobufCMessage *request = NULL;
	arena_init(&arena);
	if (status.code == GRPC_OK)
		status = etcd_protobuf_decode(&arena, call->method->request_type, bytes, &request);
	if (status.code == GRPC_OK)
		rpc_take_request(call, &arena, request);
	else
		rpc_finish(call, status);
	arena_done(&arena);
}

static void refuse_length(struct stream *stream, uint32_t len)
{
	struct rt_err text;
	rt_err_set(&text, PANDO_ELIMIT, "grpc: received message larger than max (%u vs. %u)", len,
		ETCD_MESSAGE_BYTES);
	rpc_finish(&stream->call, ETCD_STATUS(RESOURCE_EXHAUSTED, text.text));
}

bool grpc_stream_admit(struct stream *stream)
{
	struct session *session = stream->session;
	size_t used = session->large_bytes + port_client_bytes(session->client);
	bool alone = session->large_bytes == 0 && used < session->budget;
	/* G1: the budget of large requests */
	if (!alone && used + stream->large_bytes > session->budget) {
		http_conn_cancel_admission(session->conn);
		return false;
	}
	if (!http_conn_admit(session->conn, stream->large_bytes))
		return false;
	stream->admitted = true;
	session->large_bytes += stream->large_bytes;
	rt_list_remove(&stream->waiting);
	/* Reserve all the space at once, so that the bytes received are not moved again and again. */
	size_t end = stream->in_at + PREFIX_BYTES + stream->large_bytes;
	(void)rt_buf_reserve(&stream->in, end > stream->in.len ? end - stream->in.len : 0);
	int32_t window = (int32_t)(stream->large_bytes + LARGE_BYTES);
	if (window > stream->window) {
		stream->window = window;
		MUST(nghttp2_session_set_local_window_size(
			     session->h2, NGHTTP2_FLAG_NONE, stream->id, window) == 0);
	}
	wake(&stream->call);
	return true;
}

/* The call wants a request, of which only `left` bytes have come. len is 0 if it is not known yet. */
static void await_rest(struct stream *stream, size_t left, size_t len)
{
	if (stream->in_ended && left > 0) {
		rpc_finish(&stream->call, ETCD_STATUS(INTERNAL, "grpc: the request is cut short"));
	} else if (stream->in_ended) {
		rpc_end_requests(&stream->call);
	} else if (len <= LARGE_BYTES || stream->admitted) {
		MUST(nghttp2_session_consume_stream(
			     stream->session->h2, stream->id, stream->unconsumed) == 0);
		stream->unconsumed = 0;
	} else if (stream->large_bytes == 0) {
		stream->large_bytes = len;
		rt_list_append(&stream->session->waiting, &stream->waiting);
		grpc_session_schedule(stream->session);
	}
}

/* Passes the next request to the call. False if none can be passed now. */
static bool take_next_message(struct stream *stream)
{
	size_t left = stream->in.len - stream->in_at;
	const uint8_t *prefix = left >= PREFIX_BYTES ? stream->in.p + stream->in_at : NULL;
	uint32_t len = prefix != NULL ? rt_load32(prefix + 1) : 0;
	if (len > ETCD_MESSAGE_BYTES) {
		refuse_length(stream, len);
		return false;
	}
	if (prefix == NULL || left - PREFIX_BYTES < len) {
		await_rest(stream, left, len);
		return false;
	}
	if (grpc_session_rests(stream->session)) {
		/* The stream is served when the session's pause is over. */
		rt_list_append(&stream->session->ready, &stream->ready);
		return false;
	}
	stream->in_at += PREFIX_BYTES + len;
	stream->reading_ticks = 0;
	end_large_request(stream);
	take_message(stream, prefix[0], rt_slice_of(prefix + PREFIX_BYTES, len));
	return true;
}

void grpc_stream_work(struct stream *stream)
{
	if (stream->bridge != NULL)
		bridge_work(stream->bridge);
	if (!stream->call.begun) {
		weigh(stream);
		return;
	}
	rpc_drained(&stream->call);
	do
		rt_list_remove(&stream->ready);
	while (rpc_wants_request(&stream->call) && take_next_message(stream));
	if (!takes_input(stream) || stream->in_at == stream->in.len) {
		end_large_request(stream);
		rt_buf_done(&stream->in);
		stream->in_at = 0;
	}
	weigh(stream);
}

/* ---- Timeouts ---- */

/* A stream of requests may be silent between two of them. */
static bool awaits_request(const struct stream *stream)
{
	const struct session *session = stream->session;
	/* Until it replies, a bridge's connection has its own timeout. */
	if (!stream->call.begun)
		return stream->bridge == NULL || (stream->responding && !stream->in_ended);
	if (!rpc_wants_request(&stream->call) || !rt_list_empty(&stream->waiting) ||
		session->unconsumed > 0)
		return false;
	return stream->in.len > 0 || stream->call.method->kind != METHOD_BIDIRECTIONAL;
}

/* A watch may stay unread, as long as that holds up no other call. */
static bool awaits_window(const struct stream *stream)
{
	const struct session *session = stream->session;
	if (stream->bridge != NULL
			? !bridge_has_output(stream->bridge)
			: !stream->call.ended && (stream->weight.backlog == 0 || !session->paused))
		return false;
	return nghttp2_session_get_stream_remote_window_size(session->h2, stream->id) <= 0 ||
	       (!session->has_sent && http_conn_backlog(session->conn) == 0);
}

void grpc_stream_tick(struct stream *stream)
{
	struct session *session = stream->session;
	stream->reading_ticks = awaits_request(stream) ? stream->reading_ticks + 1 : 0;
	stream->writing_ticks = awaits_window(stream) ? stream->writing_ticks + 1 : 0;
	if (stream->reading_ticks != STALLED_TICKS && stream->writing_ticks != STALLED_TICKS)
		return;
	session->etcd->stats.stalled++;
	grpc_session_log(session, "a stream has waited for its client for httpTimeoutMs");
	/* Nothing else can be read in the middle of a block of headers. */
	if (!stream->call.begun && stream->bridge == NULL)
		MUST(nghttp2_session_terminate_session(session->h2, NGHTTP2_ENHANCE_YOUR_CALM) ==
			0);
	else /* with the code after which clientv3 resumes a watch */
		MUST(nghttp2_submit_rst_stream(session->h2, NGHTTP2_FLAG_NONE, stream->id,
			     NGHTTP2_INTERNAL_ERROR) == 0);
}
