/* The steps that the history's routes share: points in time, and whole states. */
#include "daemon/front/v1/api_history_int.h"

#include "common/history/past_decode.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"

/* A page can be empty, so the number of nodes alone does not bound a call's work. */
#define STATE_PAGES_MAX 1000

void history_drop_pages(struct call *call)
{
	struct history_call *h = history_of(call);
	for (size_t i = 0; i < h->page_count; i++)
		rt_free(h->pages[i]);
	h->page_count = 0;
	h->status = NULL;
	call->collected = 0;
}

void history_clean(struct call *call)
{
	history_drop_pages(call);
	rt_free(history_of(call)->pages);
	history_pair_done(&history_of(call)->pair);
}

void *history_new(struct api *api, struct http_request *req, size_t size, const char *const *known)
{
	ASSERT(size >= sizeof(struct history_call));
	struct call *call = call_new(api, req, size, known);
	if (call != NULL)
		call->clean = history_clean;
	return call;
}

/* The server's time zone is not the caller's, so a time must name one. */
bool history_take_point(
	struct call *call, const char *name, bool required, struct history_point *ret)
{
	const char *value = http_query(call->req, name);
	ret->given = value != NULL;
	if (value == NULL && !required)
		return true;
	return (value != NULL && past_parse_point(value, &ret->as_given) &&
		       ret->as_given.kind != PAST_LOCAL && ret->as_given.kind != PAST_CLOCK) ||
	       call_refuse(call,
		       "?%s must be a zxid, a time with its zone such as 2026-12-26T14:30:00Z, or "
		       "an age such as 10m",
		       name);
}

bool history_take_choice(struct call *call, const char *name, const char *const *names, int *inout)
{
	const char *value = http_query(call->req, name);
	if (value == NULL)
		return true;
	AUTO(rt_buf_done) struct rt_buf choices = { .max = SIZE_MAX };
	int at = 0;
	for (; names[at] != NULL && strcmp(names[at], value) != 0; at++)
		rt_buf_fmt(&choices, "%s%s",
			at == 0                 ? ""
			: names[at + 1] != NULL ? ", "
						: " or ",
			names[at]);
	bool found = names[at] != NULL;
	if (found)
		*inout = at;
	else
		call_refuse(
			call, "?%s must be %.*s", name, (int)choices.len, (const char *)choices.p);
	return found;
}

struct pando_history *history_decode(const struct reply *reply)
{
	struct pando_history *page;
	int rc = past_decode(reply->op, rt_slice_of(reply->body.p, rt_left(&reply->body)),
		rt_slice_str(""), rt_alloc, &page);
	ASSERT(rc == PANDO_OK); /* this same program has encoded it */
	return page;
}

const struct pando_history *history_keep(struct call *call, const struct reply *reply)
{
	struct history_call *h = history_of(call);
	if (!call_expect_ok(call, reply))
		return NULL;
	call->collected += rt_left(&reply->body);
	h->pages = rt_array_grow(h->pages, h->page_count, sizeof(struct pando_history *));
	return h->pages[h->page_count++] = history_decode(reply);
}

/* ---- Points in time ---- */

static void on_status(struct call *call, struct reply *reply);

static void ask_status(struct call *call, int64_t time_ms)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_status_request, time_ms);
	call_read(call, WIRE_OP_PANDO_HISTORY_STATUS, 0, on_status);
}

/* False if the server has to be asked. */
static bool resolve_point(struct history_call *h, struct history_point *point)
{
	struct past_point as = point->given ? point->as_given : (struct past_point){ PAST_NOW, 0 };
	if (as.kind == PAST_NOW || as.kind == PAST_ZXID) {
		point->zxid = as.kind == PAST_NOW ? h->status->newest_zxid : as.value;
		return true;
	}
	int64_t time_ms = as.kind == PAST_AGO ? h->status->now_ms - as.value : as.value;
	h->resolving = point;
	ask_status(&h->call, time_ms > 0 ? time_ms : 0);
	return false;
}

static void on_status(struct call *call, struct reply *reply)
{
	struct history_call *h = history_of(call);
	const struct pando_history *status = history_keep(call, reply);
	if (status == NULL)
		return;
	if (h->status == NULL)
		h->status = status;
	else
		h->resolving->as_given = (struct past_point){ PAST_ZXID, status->zxid_at };
	if (!resolve_point(h, &h->from) || !resolve_point(h, &h->to))
		return;
	int64_t newest = status->newest_zxid;
	if (h->from.zxid > newest || h->to.zxid > newest)
		call_fail_with(call, ZK_HISTORY_AHEAD);
	else
		h->then(call);
}

static bool is_ahead(const struct history_point *point, int64_t zxid)
{
	return point->given && point->as_given.kind == PAST_ZXID && point->as_given.value > zxid;
}

void history_resolve(struct call *call, call_step_fn *then)
{
	struct history_call *h = history_of(call);
	h->then = then;
	/* The caller may have the zxid from a member that is ahead of this one. */
	call->sync |= is_ahead(&h->from, call->api->zxid) || is_ahead(&h->to, call->api->zxid);
	ask_status(call, -1);
}

/* ---- States ---- */

size_t history_undo_bytes(const struct call *call)
{
	return http_reserve_limit(call->api->server) / 2;
}

void history_fail_too_large(struct call *call)
{
	call_fail(call, (struct http_error){ .status = 413,
				.code = "too_large",
				.message = "the subtree is too large for one request",
				.remedy = "ask for its parts, or use the pando command" });
}

void history_fail_never_existed(struct call *call)
{
	struct http_error error = call_error_of(call, ZK_NO_NODE);
	error.message = "the node existed at neither point";
	error.remedy = "check the path; /v1/history/changes shows the node's life";
	call_fail(call, error);
}

static void on_nodes(struct call *call, struct reply *reply);

static void ask_nodes(struct call *call)
{
	struct wire_history_nodes_request *q = &history_of(call)->nodes;
	RT_APPEND(call_body(call), wire_history_nodes_request, q);
	call_read(call, WIRE_OP_PANDO_HISTORY_NODES, 0, on_nodes);
}

static void on_nodes(struct call *call, struct reply *reply)
{
	struct history_call *h = history_of(call);
	struct past_state *state = h->state;
	if (reply->err == ZK_NO_NODE && state->count == 0) {
		h->then(call);
		return;
	}
	const struct pando_history *page = history_keep(call, reply);
	if (page == NULL)
		return;
	state->nodes = rt_realloc(state->nodes,
		(state->count + page->node_count + 1) * sizeof(const struct pando_past_node *));
	for (size_t i = 0; i < page->node_count; i++)
		state->nodes[state->count++] = page->nodes[i];
	if (state->count > API_PAGE_MAX ||
		call->collected > 2 * (size_t)API_PAGE_BYTES + h->extra_bytes ||
		h->page_count > STATE_PAGES_MAX) {
		history_fail_too_large(call);
	} else if (page->cursor_len > 0) {
		h->nodes.cursor = rt_slice_of(page->cursor, page->cursor_len);
		ask_nodes(call);
	} else {
		past_sort(state);
		h->then(call);
	}
}

void history_read_state(
	struct call *call, uint8_t scope, int64_t zxid, struct past_state *ret, call_step_fn *then)
{
	history_read_state_at(call, call->path, scope, zxid, ret, then);
}

void history_read_state_at(struct call *call, const char *path, uint8_t scope, int64_t zxid,
	struct past_state *ret, call_step_fn *then)
{
	struct history_call *h = history_of(call);
	ASSERT(ret->count == 0);
	h->then = then;
	h->state = ret;
	h->nodes = (struct wire_history_nodes_request){ .scope = scope,
		.flags = WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL |
			 WIRE_HISTORY_FLAG_KEY_FLAGS | WIRE_HISTORY_FLAG_CONTENDERS |
			 (scope == WIRE_HISTORY_SCOPE_SUBTREE ? WIRE_HISTORY_FLAG_PARTIAL : 0),
		.path = rt_slice_str(path),
		.zxid = zxid,
		.cursor = rt_slice_str("") };
	ask_nodes(call);
}

/* ---- Positions ---- */

struct wire_history_position history_position_of(struct api_event_id id)
{
	if (id.count == 0)
		return (struct wire_history_position){ id.zxid + (id.zxid < INT64_MAX), 0 };
	return (struct wire_history_position){ id.zxid,
		id.count < INT32_MAX ? (int32_t)id.count : INT32_MAX };
}

void history_put_position(struct rt_buf *out, struct pando_position position)
{
	if (position.index == 0)
		rt_buf_fmt(out, "%lld", (long long)position.zxid - 1);
	else
		rt_buf_fmt(out, "%lld-%d", (long long)position.zxid, position.index);
}
