/* Replies that may be long: nodes and lists. They go out as the client takes them, and a large value is encoded a
 * piece at a time from the node's own block. */
#include "daemon/front/v1/api_int.h"

#include "common/text/utf8.h"
#include "schema/runtime/rt_auto.h"

#define JSON_TYPE "application/json"
#define RAW_TYPE "application/octet-stream"

/* ---- Sending ---- */

void call_charge_reply(void *arg)
{
	struct call *call = arg;
	port_body_charge(&call->out.body, call->req);
}

static void on_drain(struct http_request *req, void *arg)
{
	struct call *call = arg;
	call_step_fn *then = call->out.on_sent;
	if (http_closed(req)) {
		call_abort(call);
		return;
	}
	if (then == NULL)
		return;
	bool is_sent = port_body_stream(&call->out.body, req);
	call_charge_reply(call);
	if (is_sent) {
		call->out.on_sent = NULL;
		then(call);
	}
}

static void stream_then(struct call *call, call_step_fn *then)
{
	call->out.is_streaming = true;
	call->out.on_sent = then;
	call_on_close(call, call_abort);
	http_on_drain(call->req, on_drain, call);
	on_drain(call->req, call);
}

static void end_stream(struct call *call)
{
	http_stream_end(call->req);
	call_free(call);
}

/* From here on the call depends on its client alone. */
static void stream_rest(struct call *call)
{
	call_release(call);
	(void)http_reserve(call->req, 0);
	stream_then(call, end_stream);
}

void call_answer_body(struct call *call, int status)
{
	struct port_body *body = &call->out.body;
	rt_buf_char(&body->text, '\n');
	if (!call->out.is_streaming && port_body_reply(body, call->req, status, JSON_TYPE))
		call_free(call);
	else
		stream_rest(call);
}

/* ---- Values ---- */

/* The first that the shard's reply has lent, and that has not been taken; or null. */
static struct rt_slice lent_value(const struct call *call)
{
	const struct rt_list *loans = port_hub_loans(call->api->hub);
	if (rt_list_empty(loans))
		return (struct rt_slice){ 0 };
	return key_loan_at(rt_list_entry(loans->next, struct key_loan, link), 0).pair.value;
}

static bool is_lent(const struct call *call, struct rt_slice data)
{
	struct rt_slice value = lent_value(call);
	return value.p != NULL && value.p == data.p && value.len == data.len;
}

static void put_loan(struct call *call, port_format_fn *format)
{
	port_body_add_loan(
		&call->out.body, key_loans_take(port_hub_loans(call->api->hub)), format, "");
}

struct wire_get_data_response call_decode_node(
	const struct call *call, struct reply *reply, int32_t op)
{
	struct wire_get_data_response node = { 0 };
	if (op != WIRE_OP_GET_DATA) {
		API_DECODE(reply, stat, &node.stat);
		return node;
	}
	API_DECODE(reply, get_data_response, &node);
	if (node.data.len == 0 && node.stat.data_length >= (int32_t)BLOCK_PINNABLE_BYTES)
		node.data = lent_value(call);
	return node;
}

static void format_raw(void *call, const struct key_item *item, struct port_body *out)
{
	port_body_add_value(out, item->pair.value, PORT_RAW);
}

static void format_last_member(void *call, const struct key_item *item, struct port_body *out)
{
	struct rt_slice value = item->pair.value;
	bool is_text = utf8_valid(value.p, value.len);
	rt_buf_str(&out->text, is_text ? ",\"data\":\"" : ",\"data64\":\"");
	port_body_add_value(out, value, is_text ? PORT_JSON : PORT_BASE64);
	rt_buf_str(&out->text, "\"}");
}

/* Appends the value without its last brackets. */
static void put_unclosed(struct call *call, json_t *value, const char *brackets)
{
	struct rt_buf *text = &call->out.body.text;
	os_json_write(value, OS_JSON_UTF8, text);
	text->len -= strlen(brackets);
}

static void put_node(struct call *call, struct rt_slice path, const struct rt_slice *data,
	const struct wire_stat *stat)
{
	json_t *object = api_json_node_at(path);
	bool has_loan = data != NULL && is_lent(call, *data);
	if (data != NULL && !has_loan)
		api_json_set_data(object, *data);
	os_json_set(object, "stat", api_json_stat(path, stat));
	put_unclosed(call, object, has_loan ? "}" : "");
	if (has_loan)
		put_loan(call, format_last_member);
}

void call_answer_node(struct call *call, const struct rt_slice *data, const struct wire_stat *stat)
{
	put_node(call, rt_slice_str(call->path), data, stat);
	call_answer_body(call, 200);
}

void call_answer_raw(struct call *call, struct rt_slice data)
{
	if (!is_lent(call, data)) {
		http_reply(call->req, 200, RAW_TYPE, data);
		call_free(call);
		return;
	}
	put_loan(call, format_raw);
	http_stream_begin_sized(call->req, 200, RAW_TYPE, data.len);
	stream_rest(call);
}

/* ---- Lists ---- */

void call_list_begin(struct call *call, json_t *head, const char *key)
{
	os_json_set(head, key, json_array());
	put_unclosed(call, head, "]}");
}

void call_list_next(struct call *call, const char *key)
{
	rt_buf_fmt(&call->out.body.text, "],\"%s\":[", key);
	call->out.has_items = false;
}

static void put_comma(struct call *call)
{
	rt_buf_str(&call->out.body.text, call->out.has_items ? "," : "");
	call->out.has_items = true;
}

void call_list_add(struct call *call, json_t *item)
{
	put_comma(call);
	os_json_write(item, OS_JSON_UTF8, &call->out.body.text);
}

static void format_item(void *arg, struct rt_reader *indexes, struct port_body *out)
{
	struct call *call = arg;
	os_json_write(call->out.item(call, rt_get_u32(indexes)), OS_JSON_UTF8, &out->text);
}

void call_list_add_items(struct call *call, size_t first, size_t end, call_item_fn *item)
{
	ASSERT(call->out.item == NULL || call->out.item == item);
	if (first == end)
		return;
	AUTO(rt_buf_done) struct rt_buf indexes = { .max = SIZE_MAX };
	for (size_t i = first; i < end; i++)
		rt_store32(rt_buf_grow(&indexes, sizeof(uint32_t)), (uint32_t)i);

	call->out.item = item;
	call->out.body.owner_bytes = call->collected + call->held;
	put_comma(call);
	port_body_add_records(&call->out.body, rt_buf_view(&indexes), format_item, ",");
}

static void format_name(void *call, struct rt_reader *names, struct port_body *out)
{
	os_json_write(os_json_text(rt_get_slice(names)), OS_JSON_UTF8, &out->text);
}

void call_list_add_names(struct call *call, struct rt_slice names)
{
	if (names.len == 0)
		return;
	put_comma(call);
	port_body_add_records(&call->out.body, names, format_name, ",");
}

void call_list_add_node(struct call *call, struct rt_slice path, const struct rt_slice *data,
	const struct wire_stat *stat)
{
	put_comma(call);
	put_node(call, path, data, stat);
}

/* Only a page that is complete has a length. It stays well short of call_page_is_full. */
static bool keeps_whole(const struct call *call)
{
	const struct http_server *server = call->api->server;
	return !call->out.is_streaming && http_wants_length(call->req) &&
	       !http_memory_is_contended(server) &&
	       call_held_bytes(call) < http_buffer_limit(server) / 8;
}

bool call_list_flush(struct call *call, call_step_fn *end_page, call_step_fn *then)
{
	if (port_body_bytes(&call->out.body) <= POOL_SMALL_BYTES || keeps_whole(call))
		return false;
	if (!call->out.is_streaming)
		http_stream_begin_finite(call->req, 200, JSON_TYPE);
	call->on_failure = end_page;
	stream_then(call, then);
	return true;
}

void call_list_answer(struct call *call, json_t *tail)
{
	struct rt_buf *text = &call->out.body.text;
	bool has_tail = json_object_size(tail) > 0;
	rt_buf_char(text, ']');
	size_t brace = text->len;
	put_unclosed(call, tail, has_tail ? "" : "}");
	text->p[brace] = has_tail ? ',' : '}';
	call_answer_body(call, 200);
}

void call_fail_with_items(
	struct call *call, struct http_error error, size_t count, call_item_fn *item)
{
	static const char brackets[] = "]}}}";
	put_unclosed(call, http_error_json(call->req, &error), brackets);
	call_list_add_items(call, 0, count, item);
	rt_buf_str(&call->out.body.text, brackets);
	call_answer_body(call, error.status);
}
