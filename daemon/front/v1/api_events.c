/* GET /v1/events: a persistent watch as server-sent events.
 *
 * One zxid can have several events, so an id also counts them. A stream that resumes in the middle of
 * a zxid asks the server for all of that zxid again, and skips those that it has sent. The server
 * reports what its history no longer holds as events without a zxid; those become one `reset`. */
#include "daemon/front/v1/api_int.h"

#define HEARTBEAT_MS 15000
#define LAST_EVENTS_MS 500 /* that a stop waits for them */

struct stream_call {
	struct call call;
	bool recursive, resumes, begun, is_live, paused;
	bool awaits_ping, is_stopping;
	bool missed; /* a `reset` is still to be sent */
	struct api_event_id from, at;
	struct rt_buf text; /* not written yet */
};

static struct stream_call *stream_of(struct call *call) { return (struct stream_call *)call; }

static void clean_stream(struct call *call) { rt_buf_done(&stream_of(call)->text); }

static void set_paused(struct stream_call *stream, bool paused)
{
	if (stream->paused == paused)
		return;
	stream->paused = paused;
	port_conn_pause(&stream->call.conn, paused);
}

static void on_drained(struct http_request *req, void *arg) { set_paused(arg, false); }

/* The status waits for the first event, so that a watch that is refused gets an error. A connection
 * that has ended is reported from the event loop, which ends the call. */
static void flush_text(struct stream_call *stream)
{
	struct http_request *req = stream->call.req;
	if (!stream->begun)
		api_begin_events(&stream->call, on_drained);
	stream->begun = true;
	http_stream_write(req, rt_slice_of(stream->text.p, stream->text.len));
	rt_buf_done(&stream->text); /* a path can be long, and most streams are idle */
	if (http_stream_backlog(req) > API_STREAM_BACKLOG_BYTES)
		set_paused(stream, true);
}

json_t *api_json_event(struct rt_slice path, int64_t zxid)
{
	json_t *object = api_json_at(path);
	if (zxid >= 0)
		os_json_set(object, "zxid", json_integer(zxid));
	return object;
}

/* JSON has no raw line break, so no name in the tree can forge an event. */
void api_put_event(struct rt_buf *out, const char *name, json_t *details)
{
	json_t *object = json_object();
	os_json_set(object, "type", json_string(name));
	MUST(json_object_update_new(object, details) == 0);
	rt_buf_fmt(out, "event: %s\ndata: ", name);
	os_json_write(object, OS_JSON_UTF8, out);
	rt_buf_str(out, "\n\n");
}

static void put_event(
	struct stream_call *stream, const char *name, struct rt_slice path, int64_t zxid)
{
	api_put_event(&stream->text, name, api_json_event(path, zxid));
}

/* A `reset` has no id, because a client that is cut off now must hear of the gap again. */
static void put_reset(struct stream_call *stream)
{
	if (stream->missed)
		put_event(stream, "reset", rt_slice_str(stream->call.path), -1);
	stream->missed = false;
}

static const char *event_name(int32_t type)
{
	return type == WIRE_EVENT_CREATED        ? "created"
	       : type == WIRE_EVENT_DELETED      ? "deleted"
	       : type == WIRE_EVENT_DATA_CHANGED ? "changed"
						 : "children";
}

static call_step_fn send_heartbeat, end_stream;

/* A client that reconnects gets the error itself. */
static void end_refused(struct stream_call *stream)
{
	struct call *call = &stream->call;
	json_t *details = api_json_event(rt_slice_str(call->path), -1);
	os_json_set(details, "message", json_string("the caller may no longer read the node"));
	api_put_event(&stream->text, "refused", details);
	flush_text(stream);
	call->on_event = NULL;
	stream->is_stopping = true;
	call_set_timer(call, 0, end_stream);
}

/* A crowd of streams is sent the same events at about the same time, so each is encoded once. */
static void put_change(struct stream_call *stream, int32_t type, struct rt_slice path, int64_t zxid)
{
	if (path.len > API_SHARED_PATH_BYTES) {
		put_event(stream, event_name(type), path, zxid);
		return;
	}
	uint64_t number = (uint64_t)zxid * 7 + (uint64_t)stream->at.count;
	struct api_event *e = &stream->call.api->events[number % API_SHARED_EVENTS];
	if (e->zxid != zxid || e->type != type || e->path_len != path.len ||
		memcmp(e->bytes.p, path.p, path.len) != 0) {
		rt_buf_done(&e->bytes);
		*e = (struct api_event){ zxid, type, path.len, { .max = SIZE_MAX } };
		rt_buf_slice(&e->bytes, path);
		api_put_event(&e->bytes, event_name(type), api_json_event(path, zxid));
	}
	rt_buf_put(&stream->text, e->bytes.p + path.len, e->bytes.len - path.len);
}

static void on_event(struct call *call, int32_t type, struct rt_slice path, int64_t zxid)
{
	struct stream_call *stream = stream_of(call);
	if (type == WIRE_EVENT_REFUSED) {
		end_refused(stream);
		return;
	}
	if (zxid < 0) {
		stream->missed = true;
		if (stream->is_live) {
			put_reset(stream);
			flush_text(stream);
		}
		return;
	}
	stream->at =
		(struct api_event_id){ zxid, zxid == stream->at.zxid ? stream->at.count + 1 : 1 };
	if (zxid == stream->from.zxid && stream->at.count <= stream->from.count)
		return;
	put_reset(stream);
	rt_buf_fmt(&stream->text, "id: %lld-%lld\n", (long long)zxid, (long long)stream->at.count);
	put_change(stream, type, path, zxid);
	flush_text(stream);
}

/* An id without data is no event, but moves a quiet client's Last-Event-ID along with the history. */
static void on_heartbeat(struct call *call, struct reply *reply)
{
	rt_buf_fmt(&stream_of(call)->text, "id: %lld\n\n", (long long)reply->zxid);
	flush_text(stream_of(call));
	stream_of(call)->awaits_ping = false;
	if (stream_of(call)->is_stopping)
		end_stream(call);
	else
		call_set_timer(call, HEARTBEAT_MS, send_heartbeat);
}

static void send_heartbeat(struct call *call)
{
	stream_of(call)->awaits_ping = true;
	call_body(call);
	call_read(call, WIRE_OP_PING, 0, on_heartbeat);
}

static void end_stream(struct call *call)
{
	http_stream_end(call->req);
	call_free(call);
}

/* Events may have gathered in the shard, and the reply to a ping comes after them. */
static void stop_stream(struct call *call)
{
	struct stream_call *stream = stream_of(call);
	stream->is_stopping = true;
	call_set_timer(call, LAST_EVENTS_MS, call_abort);
	if (!stream->awaits_ping)
		send_heartbeat(call);
}

void api_begin_events(struct call *call, http_handler_fn *on_drain)
{
	http_set_header(call->req, "X-Accel-Buffering", "no");
	http_stream_begin(call->req, 200, "text/event-stream");
	http_on_drain(call->req, on_drain, call);
	call->on_failure = end_stream;
}

static void on_live(struct call *call, struct reply *reply)
{
	struct stream_call *stream = stream_of(call);
	if (!call_expect_ok(call, reply))
		return;
	put_reset(stream);
	rt_buf_fmt(&stream->text, "id: %lld\n", (long long)reply->zxid);
	put_event(stream, "ready", rt_slice_str(call->path), reply->zxid);
	flush_text(stream);
	stream->is_live = true;
	call->on_stop = stop_stream;
	call_set_timer(call, HEARTBEAT_MS, send_heartbeat);
}

/* The node is read first so that a caller without access gets an error, and not a watch that stays silent. */
static void on_probed(struct call *call, struct reply *reply)
{
	struct stream_call *stream = stream_of(call);
	if (reply->err != ZK_NO_NODE && !call_expect_ok(call, reply))
		return;
	stream->missed = stream->from.zxid > reply->zxid; /* the id is from another tree */
	if (!stream->resumes || stream->missed)
		stream->from = (struct api_event_id){ reply->zxid, 0 };
	call->on_event = on_event;
	call_watch(call, stream->recursive, stream->from.zxid - (stream->from.count > 0), on_live);
}

/* The header wins: a browser adds it when it reconnects to the URL that it began with. */
bool call_take_event_id(struct call *call, bool *ret_resumes, struct api_event_id *ret_id)
{
	const char *id = http_header(call->req, "Last-Event-ID");
	if (id == NULL || *id == '\0')
		id = http_query(call->req, "index");
	*ret_resumes = id != NULL;
	if (id != NULL && !api_parse_event_id(id, ret_id))
		return call_refuse(
			call, "Last-Event-ID and ?index must be a zxid or an event's id");
	call->sync = id != NULL && ret_id->zxid > call->api->zxid;
	return true;
}

void api_get_events(struct http_request *req, void *arg)
{
	static const char *const known[] = { "recursive", "index", NULL };
	struct stream_call *stream = call_new(arg, req, sizeof *stream, known);
	if (stream == NULL)
		return;
	struct call *call = &stream->call;
	rt_buf_init(&stream->text, SIZE_MAX);
	call->clean = clean_stream;
	if (!call_take_path(call, false) || !call_flag(call, "recursive", &stream->recursive) ||
		!call_take_event_id(call, &stream->resumes, &stream->from))
		return;
	call_on_close(call, call_abort);
	call->on_stop = call_abort;
	struct rt_buf *body = call_body(call);
	API_PUT(body, check_version_request, rt_slice_str(call->path), -1);
	call_read(call, WIRE_OP_CHECK, 0, on_probed);
}
