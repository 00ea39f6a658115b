/* GET /v1/nodes: a node's data, Stat, ACL, children or subtree. */
#include "daemon/front/v1/api_use.h"

#include "schema/runtime/rt_auto.h"

enum view {
	VIEW_JSON,
	VIEW_RAW,
	VIEW_STAT,
	VIEW_ACL,
	VIEW_LEASE,
	VIEW_COUNT,
	VIEW_USE,
	VIEW_CHILDREN,
	VIEW_TREE,
	VIEWS
};

struct read_call {
	struct call call;
	enum view view;
	int64_t limit, depth, data_bytes;
	bool with_data, searches_values;
	struct rt_slice after, prefix, contains; /* null for none */
	bool has_listing;
	struct rt_buf cursor; /* the name after which the server's next page begins */
	size_t count;         /* of the children */
	size_t bytes;         /* of their names, or of a subtree's paths and data */
};

static struct read_call *read_of(struct call *call) { return (struct read_call *)call; }

static json_t *node_json(struct call *call, const struct wire_stat *stat)
{
	json_t *object = api_json_at(rt_slice_str(call->path));
	os_json_set(object, "stat", api_json_stat(rt_slice_str(call->path), stat));
	return object;
}

/* ---- One node ---- */

/* Only raw data can be unchanged: the Stat in the other views moves without the ETag. */
static void answer_raw(struct call *call, const struct wire_get_data_response *node)
{
	const char *condition = http_header(call->req, "If-None-Match");
	int64_t tag;
	if (condition != NULL && api_parse_etag(condition, &tag) && tag == node->stat.mzxid) {
		call_answer(call, 304, NULL);
		return;
	}
	call_answer_raw(call, node->data);
}

static void on_node(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct wire_get_data_response node = call_decode_node(call, reply, reply->op);
	call_set_etag(call, node.stat.mzxid);
	call_set_index(call, node.stat.mzxid);
	if (read_of(call)->view == VIEW_RAW)
		answer_raw(call, &node);
	else
		call_answer_node(
			call, reply->op == WIRE_OP_GET_DATA ? &node.data : NULL, &node.stat);
}

static void read_node(struct call *call)
{
	call_borrow_node(call, read_of(call)->view == VIEW_STAT ? WIRE_OP_EXISTS : WIRE_OP_GET_DATA,
		rt_slice_str(call->path), on_node);
}

static void on_acl(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct wire_get_acl_response node;
	API_DECODE(reply, get_acl_response, &node);
	json_t *object = node_json(call, &node.stat), *list = json_array();
	struct rt_reader entries = rt_reader_of_vec(node.acl);
	struct wire_acl entry;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	while (rt_left(&entries) > 0 && wire_acl_decode(&entries, &entry) == 0) {
		rt_buf_clear(&text);
		api_format_acl(&text, &entry);
		os_json_append(list, os_json_text(rt_slice_of(text.p, text.len)));
	}
	os_json_set(object, "acl", list);
	call_set_acl_etag(call, &node.stat);
	call_answer(call, 200, object);
}

static void read_acl(struct call *call)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, get_acl_request, rt_slice_str(call->path));
	call_read(call, WIRE_OP_GET_ACL, 0, on_acl);
}

static void on_count(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	json_t *object = api_json_at(rt_slice_str(call->path));
	struct wire_get_all_children_number_response all;
	API_DECODE(reply, get_all_children_number_response, &all);
	os_json_set(object, "descendants", json_integer(all.total_number));
	call_answer(call, 200, object);
}

static void read_count(struct call *call)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, get_all_children_number_request, rt_slice_str(call->path));
	call_read(call, WIRE_OP_GET_ALL_CHILDREN_NUMBER, 0, on_count);
}

/* ---- Children ---- */

static void answer_page(struct call *call, struct rt_slice next)
{
	json_t *tail = json_object();
	if (next.p != NULL)
		os_json_set(tail, "next", os_json_text(next));
	call_list_answer(call, tail);
}

static call_reply_fn on_children;

static void read_page(struct read_call *read, struct rt_slice after)
{
	struct rt_buf *body = call_body(&read->call);
	API_PUT(body, children_page_request, .path = rt_slice_str(read->call.path),
		.limit = (int32_t)((size_t)read->limit - read->count), .after = after,
		.prefix = read->prefix, .contains = read->contains);
	call_read(&read->call, WIRE_OP_PANDO_CHILDREN_PAGE, 0, on_children);
}

static void end_page(struct call *call) { answer_page(call, rt_buf_view(&read_of(call)->cursor)); }

static void read_next_page(struct call *call)
{
	read_page(read_of(call), rt_buf_view(&read_of(call)->cursor));
}

/* The server's pages can be shorter than ours. The Stat and the index are those of the first, so a caller who waits
 * with that index hears of any change during the others. */
static void on_children(struct call *call, struct reply *reply)
{
	struct read_call *read = read_of(call);
	if (!call_expect_ok(call, reply))
		return;
	struct wire_children_page_response page;
	API_DECODE(reply, children_page_response, &page);
	if (!read->has_listing) {
		read->has_listing = true;
		call_list_begin(call, node_json(call, &page.stat), "children");
		call_set_index(call, page.stat.pzxid);
	}
	call_list_add_names(call, rt_slice_of(page.children.p, page.children.bytes));
	read->count += (size_t)page.children.count;
	read->bytes += page.children.bytes;
	if (page.next.p == NULL || read->count >= (size_t)read->limit ||
		read->bytes >= API_PAGE_BYTES) {
		answer_page(call, page.next);
		return;
	}

	rt_buf_clear(&read->cursor);
	rt_buf_slice(&read->cursor, page.next);
	if (!call_list_flush(call, end_page, read_next_page))
		read_next_page(call);
}

static void clean_cursor(struct call *call) { rt_buf_done(&read_of(call)->cursor); }

static void read_children(struct call *call)
{
	rt_buf_init(&read_of(call)->cursor, SIZE_MAX);
	call->clean = clean_cursor;
	call_on_close(call, call_abort);
	read_page(read_of(call), read_of(call)->after);
}

/* ---- Subtrees ---- */

/* Never cuts within a character, so that the start of a text is text. */
static struct rt_slice start_of(struct rt_slice data, int64_t bytes)
{
	if (data.len <= bytes)
		return data;
	for (int i = 0; i < 3 && bytes > 0 && (data.p[bytes] & 0xc0) == 0x80; i++)
		bytes--;
	return rt_slice_of(data.p, (size_t)bytes);
}

static bool has_text(struct rt_slice all, struct rt_slice part)
{
	return part.len == 0 || (all.len > 0 && memmem(all.p, all.len, part.p, part.len) != NULL);
}

static void list_node(
	struct read_call *read, struct rt_slice path, const struct wire_get_data_response *node)
{
	if (node == NULL) {
		json_t *object = api_json_node_at(path);
		os_json_set(object, "error", json_string("forbidden"));
		call_list_add(&read->call, object);
		return;
	}
	struct rt_slice data = start_of(node->data, read->data_bytes);
	call_list_add_node(&read->call, path, read->with_data ? &data : NULL, &node->stat);
}

/* A node that the filter drops has been read all the same, and counts towards the page's end. */
static bool visit_node(
	struct call *call, struct rt_slice path, const struct wire_get_data_response *node)
{
	struct read_call *read = read_of(call);
	const uint8_t *name = (const uint8_t *)memrchr(path.p, '/', path.len) + 1;
	if (has_text(rt_slice_of(name, (size_t)(path.p + path.len - name)), read->contains) ||
		(read->searches_values && node != NULL && has_text(node->data, read->contains)))
		list_node(read, path, node);
	read->bytes += path.len + (node != NULL ? node->data.len : 0);
	return read->bytes < API_PAGE_BYTES && !call_page_is_full(call);
}

static void on_walked(struct call *call, int64_t zxid, struct rt_slice last)
{
	answer_page(call, last);
}

static void read_tree(struct call *call)
{
	struct read_call *read = read_of(call);
	call_list_begin(call, api_json_at(rt_slice_str(call->path)), "nodes");
	call_on_close(call, call_abort);
	call_walk(call, &(struct walk_options){ .after = read->after,
				.depth = read->depth,
				.limit = (size_t)read->limit,
				.with_data = read->with_data || read->searches_values,
				.streams = true,
				.visit = visit_node,
				.done = on_walked });
}

static void read_use(struct call *call)
{
	call_on_close(call, call_abort);
	call_read_use(call, read_of(call)->depth, call_answer_use);
}

/* ---- The request ---- */

static const struct {
	const char *flag, *name;
	call_step_fn *read;
	enum wait_kind wait;
	const char *foreign[11]; /* parameters that it does not take */
} views[VIEWS] = {
#define NO_VALUES "data", "truncate", "in-data"
#define NOT_PAGED "after", "limit", "prefix", "contains", "depth", NO_VALUES
	[VIEW_JSON] = { NULL, "one node; add ?children or ?tree", read_node, WAIT_DATA,
		{ NOT_PAGED } },
	[VIEW_RAW] = { "raw", "?raw", read_node, WAIT_DATA, { NOT_PAGED } },
	[VIEW_STAT] = { "stat", "?stat", read_node, WAIT_DATA, { NOT_PAGED } },
	[VIEW_ACL] = { "acl", "?acl", read_acl, WAIT_DATA, { NOT_PAGED, "index", "wait" } },
	[VIEW_LEASE] = { "lease", "?lease", call_answer_lease, WAIT_DATA,
		{ NOT_PAGED, "index", "wait" } },
	[VIEW_COUNT] = { "count", "?count", read_count, WAIT_DATA, { NOT_PAGED, "index", "wait" } },
	[VIEW_USE] = { "use", "?use", read_use, WAIT_DATA,
		{ "after", "limit", "prefix", "contains", NO_VALUES, "index", "wait" } },
	[VIEW_CHILDREN] = { "children", "?children", read_children, WAIT_CHILDREN,
		{ "depth", NO_VALUES } },
	[VIEW_TREE] = { "tree", "?tree", read_tree, WAIT_TREE, { "prefix" } },
};

static bool take_view(struct read_call *read)
{
	for (enum view view = VIEW_RAW; view < VIEWS; view++) {
		bool wanted = false;
		if (!call_flag(&read->call, views[view].flag, &wanted))
			return false;
		if (wanted && read->view != VIEW_JSON)
			return call_refuse(&read->call, "%s does not go with %s", views[view].name,
				views[read->view].name);
		read->view = wanted ? view : read->view;
	}
	return call_forbid(&read->call, views[read->view].foreign, views[read->view].name);
}

/* An empty value counts as absent, so that a client's loop over pages can begin with one. */
static struct rt_slice text_parameter(struct call *call, const char *name)
{
	const char *value = http_query(call->req, name);
	return value != NULL && *value != '\0' ? rt_slice_str(value) : (struct rt_slice){ 0 };
}

static void read_view(struct call *call)
{
	const struct read_call *read = read_of(call);
	if (read->view == VIEW_TREE && read->after.p != NULL &&
		!(api_path_is_valid(read->after, false) &&
			path_is_within(read->after, rt_slice_str(call->path))))
		call_refuse(call, "?after must be a path in this subtree, as \"next\" is");
	else
		call_wait_for_change(call, views[read->view].wait, views[read->view].read);
}

void api_get_node(struct http_request *req, void *arg)
{
	static const char *const known[] = { "raw", "stat", "acl", "count", "children", "tree",
		"after", "limit", "prefix", "contains", "depth", "data", "consistency", "index",
		"wait", "use", "short", "truncate", "in-data", "lease", NULL };
	struct read_call *read = call_new(arg, req, sizeof *read, known);
	if (read == NULL)
		return;
	struct call *call = &read->call;
	read->limit = API_PAGE_DEFAULT;
	read->depth = read->data_bytes = INT32_MAX;
	read->with_data = true;
	read->after = text_parameter(call, "after");
	read->prefix = text_parameter(call, "prefix");
	read->contains = text_parameter(call, "contains");
	if (!call_take_path(call, false) || !take_view(read) || !call_take_consistency(call) ||
		!call_number(call, "limit", 1, API_PAGE_MAX, &read->limit) ||
		!call_number(call, "depth", 0, INT32_MAX, &read->depth) ||
		!call_number(call, "truncate", 0, INT32_MAX, &read->data_bytes) ||
		!call_flag(call, "in-data", &read->searches_values) ||
		!call_flag(call, "data", &read->with_data))
		return;
	call_respell(call, http_subpath(call->req),
		read->view < VIEW_COUNT ? SPELL_NODE : SPELL_SUBTREE, read_view);
}
