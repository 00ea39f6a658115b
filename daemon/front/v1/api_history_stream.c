/* GET /v1/history/events: the history as server-sent events, with old and new values.
 *
 * An id is a position in the history, which is the same on every member and after a restart. Where this member cannot
 * go on from one, the stream sends `reset` and continues with the present, as the stream of a watch does. */
#include "daemon/front/v1/api_history_int.h"

#define POLL_MS 3000
#define RETRY_MS 250
#define THROTTLED_MS 1000

struct values_call {
	struct call call;
	bool recursive, resumes;
	bool begun, live; /* the headers, and `ready`, have been sent */
	bool missed;      /* a `reset` is still to be sent */
	bool throttled;   /* the server has no space for another waiting query */
	bool blocked;     /* by a client that reads too slowly */
	struct wire_history_position from;
	struct rt_buf text; /* not written yet */
};

static struct values_call *values_of(struct call *call) { return (struct values_call *)call; }

static void clean_values(struct call *call) { rt_buf_done(&values_of(call)->text); }

static void ask_changes(struct call *call);
static void ask_present(struct call *call);

static void put_id(struct values_call *v, struct pando_position position)
{
	rt_buf_str(&v->text, "id: ");
	history_put_position(&v->text, position);
	rt_buf_char(&v->text, '\n');
}

static void put_page(struct values_call *v, const struct pando_history *page)
{
	struct rt_slice path = rt_slice_str(v->call.path);
	if (v->missed)
		api_put_event(&v->text, "reset", api_json_event(path, -1));
	v->missed = false;
	for (size_t i = 0; i < page->change_count; i++) {
		const struct pando_change *change = page->changes[i];
		put_id(v, (struct pando_position){ change->zxid, change->index + 1 });
		api_put_event(
			&v->text, past_kind_name(change->kind), history_json_change(change, true));
	}
	put_id(v, page->next); /* also the heartbeat */
	if (!v->live && page->stop == PANDO_STOP_END)
		api_put_event(&v->text, "ready", api_json_event(path, page->next.zxid - 1));
	else
		rt_buf_char(&v->text, '\n');
	v->live |= page->stop == PANDO_STOP_END;
}

static void ask_next(struct call *call)
{
	if (values_of(call)->missed)
		ask_present(call);
	else
		ask_changes(call);
}

static void on_drained(struct http_request *req, void *arg)
{
	struct values_call *v = arg;
	if (v->blocked)
		call_set_timer(&v->call, 0, ask_next);
	v->blocked = false;
}

static void on_changes(struct call *call, struct reply *reply)
{
	struct values_call *v = values_of(call);
	v->throttled = reply->err == ZK_THROTTLED_OP;
	if (v->throttled && v->begun) {
		call_set_timer(call, THROTTLED_MS, ask_changes);
		return;
	}
	if (reply->err == ZK_HISTORY_PRUNED || reply->err == ZK_HISTORY_GAP ||
		reply->err == ZK_HISTORY_AHEAD) {
		v->missed = true;
		call_set_timer(call, v->begun ? RETRY_MS : 0, ask_present);
		return;
	}
	if (!call_expect_ok(call, reply))
		return;
	if (!v->begun)
		api_begin_events(call, on_drained);
	v->begun = true;
	struct pando_history *page = history_decode(reply);
	put_page(v, page);
	v->from = (struct wire_history_position){ page->next.zxid, page->next.index };
	v->missed = page->stop == PANDO_STOP_GAP;
	rt_free(page);
	http_stream_write(call->req, rt_slice_of(v->text.p, v->text.len));
	rt_buf_done(&v->text); /* a page can be large, and most streams are idle */
	rt_buf_init(&v->text, SIZE_MAX);
	v->blocked = http_stream_backlog(call->req) > API_STREAM_BACKLOG_BYTES;
	if (!v->blocked)
		ask_next(call);
}

static void ask_changes(struct call *call)
{
	const struct values_call *v = values_of(call);
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request,
		.scope = v->recursive ? WIRE_HISTORY_SCOPE_SUBTREE : WIRE_HISTORY_SCOPE_NODE,
		.flags = WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL,
		.path = rt_slice_str(call->path), .from = v->from,
		.wait_ms = v->live && !v->missed && !v->throttled ? POLL_MS : 0);
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_changes);
}

static void on_present(struct call *call, struct reply *reply)
{
	struct values_call *v = values_of(call);
	if (reply->err == ZK_THROTTLED_OP && v->begun) {
		call_set_timer(call, THROTTLED_MS, ask_present);
		return;
	}
	if (!call_expect_ok(call, reply))
		return;
	struct pando_history *status = history_decode(reply);
	struct wire_history_position present =
		history_position_of((struct api_event_id){ status->newest_zxid, 0 });
	rt_free(status);
	v->missed |= v->resumes && v->from.zxid > present.zxid; /* the id is from another tree */
	if (!v->resumes || v->missed)
		v->from = present;
	ask_changes(call);
}

static void ask_present(struct call *call)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_status_request, -1);
	call_read(call, WIRE_OP_PANDO_HISTORY_STATUS, 0, on_present);
}

void api_get_history_events(struct http_request *req, void *arg)
{
	static const char *const known[] = { "recursive", "index", NULL };
	struct values_call *v = call_new(arg, req, sizeof *v, known);
	if (v == NULL)
		return;
	struct call *call = &v->call;
	struct api_event_id from = { 0 };
	rt_buf_init(&v->text, SIZE_MAX);
	call->clean = clean_values;
	if (!call_take_path(call, false) || !call_flag(call, "recursive", &v->recursive) ||
		!call_take_event_id(call, &v->resumes, &from))
		return;
	v->from = history_position_of(from);
	call_on_close(call, call_abort);
	call->on_stop = call_abort;
	ask_present(call);
}
