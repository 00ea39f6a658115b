/* GET /v1/history and its routes that answer with one page: changes, sessions and nodes. */
#include "daemon/front/v1/api_history_int.h"

#include <stdlib.h>

#include "daemon/front/v1/api_keyspaces.h"

/* In the order of enum wire_history_scope. */
static const char *const path_scopes[] = { "node", "children", "tree", NULL };
static const char *const session_scopes[] = { "session", "all", NULL };

struct page_call {
	struct history_call history;
	int scope;
	int newest_first;
	int64_t session_id, limit;
	bool with_data;
	struct wire_history_position after; /* of changes; zxid 0 on the first page */
	struct rt_buf cursor;               /* of nodes */
	const struct pando_history *found;
};

static struct page_call *page_of(struct call *call) { return (struct page_call *)call; }

static void clean_page(struct call *call)
{
	rt_buf_done(&page_of(call)->cursor);
	history_clean(call);
}

/* NULL if the request has been refused. */
static struct page_call *page_new(struct http_request *req, void *arg, const char *const *known)
{
	struct page_call *page = history_new(arg, req, sizeof *page, known);
	if (page == NULL)
		return NULL;
	struct call *call = &page->history.call;
	rt_buf_init(&page->cursor, SIZE_MAX);
	call->clean = clean_page;
	page->limit = WIRE_HISTORY_PAGE_MAX;
	page->with_data = true;
	bool good = call_take_consistency(call) && call_flag(call, "data", &page->with_data) &&
		    call_number(call, "limit", 1, WIRE_HISTORY_PAGE_MAX, &page->limit);
	return good ? page : NULL;
}

static uint8_t flags_of(const struct page_call *page)
{
	return (uint8_t)(WIRE_HISTORY_FLAG_ACL | WIRE_HISTORY_FLAG_COMMANDS |
			 (page->with_data ? WIRE_HISTORY_FLAG_DATA : 0) |
			 (page->newest_first
					 ? WIRE_HISTORY_FLAG_BACKWARDS | WIRE_HISTORY_FLAG_PARTIAL
					 : 0));
}

/* ---- What is kept ---- */

static json_t *gaps_json(const struct pando_gap *const *gaps, size_t count)
{
	json_t *list = json_array();
	for (size_t i = 0; i < count; i++)
		os_json_append(list, history_json_gap(gaps[i]));
	return list;
}

static void answer_status(struct call *call)
{
	const struct history_call *h = history_of(call);
	const struct pando_history *status = h->status;
	json_t *object = json_object();
	os_json_set(object, "member", json_integer(status->member));
	os_json_set(object, "oldestZxid", json_integer(status->oldest_zxid));
	os_json_set(object, "oldestTime", json_integer(status->oldest_time_ms));
	os_json_set(object, "newestZxid", json_integer(status->newest_zxid));
	os_json_set(object, "newestTime", json_integer(status->newest_time_ms));
	os_json_set(object, "bytes", json_integer(status->bytes));
	os_json_set(object, "maxBytes", json_integer(status->max_bytes));
	os_json_set(object, "maxUndoBytes", json_integer((json_int_t)history_undo_bytes(call)));
	os_json_set(object, "maxAgeMs", json_integer(status->max_age_ms));
	os_json_set(object, "gaps", gaps_json(status->gaps, status->gap_count));
	os_json_set(
		object, "subtreeGaps", gaps_json(status->subtree_gaps, status->subtree_gap_count));
	if (h->from.given)
		os_json_set(object, "at", json_integer(h->from.zxid));
	call_answer(call, 200, object);
}

void api_get_history(struct http_request *req, void *arg)
{
	static const char *const known[] = { "at", NULL };
	struct history_call *h = history_new(arg, req, sizeof *h, known);
	if (h != NULL && history_take_point(&h->call, "at", false, &h->from))
		history_resolve(&h->call, answer_status);
}

/* ---- Changes ---- */

static json_t *change_json(struct call *call, size_t index)
{
	return history_json_change(page_of(call)->found->changes[index], page_of(call)->with_data);
}

static void on_changes(struct call *call, struct reply *reply)
{
	const struct pando_history *found = history_keep(call, reply);
	if (found == NULL)
		return;
	bool is_short = http_query(call->req, "short") != NULL;
	call_list_begin(
		call, is_short ? api_json_at(rt_slice_str(call->path)) : json_object(), "changes");
	page_of(call)->found = found;
	call_list_add_items(call, 0, found->change_count, change_json);
	json_t *object = json_object();
	os_json_set(object, "hidden", json_integer((json_int_t)found->hidden_count));
	if (found->stop == PANDO_STOP_MORE) {
		struct rt_buf *next = &page_of(call)->cursor;
		history_put_position(next, found->next);
		os_json_set(object, "next", os_json_text(rt_slice_of(next->p, next->len)));
	} else if (found->stop == PANDO_STOP_GAP) {
		os_json_set(object, "gap", history_json_gap(found->gaps[0]));
	} else if (found->stop == PANDO_STOP_OLDEST) {
		os_json_set(object, "oldest", json_true());
	}
	call_list_answer(call, object);
}

static struct wire_history_position end_of(const struct history_point *point)
{
	return point->given ? history_position_of((struct api_event_id){ point->zxid, 0 })
			    : (struct wire_history_position){ 0 };
}

static void ask_changes(struct call *call)
{
	const struct page_call *page = page_of(call);
	struct wire_history_position from = end_of(&page->history.from),
				     to = end_of(&page->history.to);
	if (page->history.from.given && page->history.from.zxid > page->history.to.zxid) {
		call_refuse(call, "?from is later than ?to");
		return;
	}
	if (page->after.zxid != 0)
		*(page->newest_first ? &to : &from) = page->after;
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request, .scope = (uint8_t)page->scope,
		.flags = flags_of(page), .path = rt_slice_str(call->path != NULL ? call->path : ""),
		.session_id = page->session_id, .from = from, .to = to,
		.limit = (int32_t)page->limit);
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_changes);
}

#define CHANGE_PARAMETERS "scope", "from", "to", "order", "after", "limit", "data", "consistency"

static void get_changes(struct call *call)
{
	static const char *const orders[] = { "oldest", "newest", NULL };
	struct page_call *page = page_of(call);
	const char *after = http_query(call->req, "after");
	struct api_event_id id;
	if (!history_take_choice(call, "order", orders, &page->newest_first) ||
		!history_take_point(call, "from", false, &page->history.from) ||
		!history_take_point(call, "to", false, &page->history.to))
		return;
	if (after != NULL && *after != '\0') {
		if (!api_parse_event_id(after, &id)) {
			call_refuse(call, "?after must be the \"next\" of the previous page");
			return;
		}
		page->after = history_position_of(id);
		call->sync |= id.zxid > call->api->zxid;
		/* The cursor replaces this end, which may have been pruned since the first page. */
		(page->newest_first ? &page->history.to : &page->history.from)->given = false;
	}
	history_resolve(call, ask_changes);
}

void api_get_history_changes(struct http_request *req, void *arg)
{
	static const char *const known[] = { CHANGE_PARAMETERS, "short", NULL };
	struct page_call *page = page_new(req, arg, known);
	if (page != NULL && call_take_path(&page->history.call, false) &&
		history_take_choice(&page->history.call, "scope", path_scopes, &page->scope))
		call_respell(&page->history.call, http_subpath(req), SPELL_PAST, get_changes);
}

void api_get_history_session(struct http_request *req, void *arg)
{
	static const char *const known[] = { CHANGE_PARAMETERS, NULL };
	struct page_call *page = page_new(req, arg, known);
	if (page == NULL || !call_take_session_id(&page->history.call, &page->session_id) ||
		!history_take_choice(&page->history.call, "scope", session_scopes, &page->scope))
		return;
	page->scope += WIRE_HISTORY_SCOPE_SESSION;
	get_changes(&page->history.call);
}

/* ---- Nodes as they were ---- */

/* A list of names does not depend on data, nor a node's data on its children. */
static bool lacks_what_was_asked(const struct page_call *page, const struct pando_past_node *node)
{
	bool is_top = strcmp(node->path, page->history.call.path) == 0;
	bool lists_children = page->scope >
			      (is_top ? WIRE_HISTORY_SCOPE_NODE : WIRE_HISTORY_SCOPE_CHILDREN);
	return node->unknown & (PANDO_UNKNOWN_SUBTREE | (page->with_data ? PANDO_UNKNOWN_DATA : 0) |
				       (lists_children ? PANDO_UNKNOWN_CHILDREN : 0));
}

static json_t *node_json(struct call *call, size_t index)
{
	const struct pando_past_node *node = page_of(call)->found->nodes[index];
	json_t *object = api_json_at(rt_slice_str(node->path));
	history_json_set_node(object, node, page_of(call)->with_data);
	return object;
}

static void on_nodes(struct call *call, struct reply *reply)
{
	struct page_call *page = page_of(call);
	if (reply->err == ZK_NO_NODE || reply->err == ZK_BAD_ARGUMENTS) {
		struct http_error error = call_error_of(call, reply->err);
		error.message = reply->err == ZK_NO_NODE ? "the node did not exist then"
							 : "?after is not a cursor of this query";
		error.remedy =
			"check the path and the parameters; /v1/history/changes shows the node's life";
		call_fail(call, error);
		return;
	}
	const struct pando_history *found = history_keep(call, reply);
	if (found == NULL)
		return;
	bool incomplete = false;
	for (size_t i = 0; i < found->node_count; i++)
		incomplete |= lacks_what_was_asked(page, found->nodes[i]);
	if (incomplete && page->scope == WIRE_HISTORY_SCOPE_NODE) {
		struct http_error error = call_error_of(call, ZK_HISTORY_GAP);
		error.message = "the history does not know the node's data at that point";
		error.remedy =
			"choose another point; /v1/history/changes?order=newest shows what was folded";
		call_fail(call, error);
		return;
	}
	json_t *head = api_json_at(rt_slice_str(call->path)), *object = json_object();
	os_json_set(head, "at", json_integer(page->history.from.zxid));
	call_list_begin(call, head, "nodes");
	page->found = found;
	call_list_add_items(call, 0, found->node_count, node_json);
	if (incomplete)
		os_json_set(object, "incomplete", json_true());
	if (found->cursor_len > 0) {
		rt_buf_clear(&page->cursor);
		api_format_cursor(&page->cursor, page->history.from.zxid,
			rt_slice_of(found->cursor, found->cursor_len));
		os_json_set(object, "next",
			os_json_text(rt_slice_of(page->cursor.p, page->cursor.len)));
	}
	call_list_answer(call, object);
}

static void ask_nodes(struct call *call)
{
	const struct page_call *page = page_of(call);
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_nodes_request, (uint8_t)page->scope,
		flags_of(page) | WIRE_HISTORY_FLAG_PARTIAL, rt_slice_str(call->path),
		page->history.from.zxid,
		page->cursor.len > 0 ? rt_slice_of(page->cursor.p, page->cursor.len)
				     : rt_slice_str(""),
		(int32_t)page->limit);
	call_read(call, WIRE_OP_PANDO_HISTORY_NODES, 0, on_nodes);
}

/* A cursor has the first page's zxid, so that all pages of ?at=10m show one state. */
void api_get_history_nodes(struct http_request *req, void *arg)
{
	static const char *const known[] = { "at", "scope", "after", "limit", "data", "consistency",
		NULL };
	struct page_call *page = page_new(req, arg, known);
	if (page == NULL)
		return;
	struct call *call = &page->history.call;
	struct past_point *at = &page->history.from.as_given;
	const char *after = http_query(req, "after");
	if (!call_take_path(call, false) ||
		!history_take_choice(call, "scope", path_scopes, &page->scope) ||
		!history_take_point(call, "at", true, &page->history.from))
		return;
	if (after != NULL && *after != '\0') {
		at->kind = PAST_ZXID;
		if (!api_parse_cursor(after, &at->value, &page->cursor)) {
			call_refuse(call, "?after must be the \"next\" of the previous page");
			return;
		}
	}
	history_resolve(call, ask_nodes);
}
