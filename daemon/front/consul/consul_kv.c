/* /v1/kv: reads, listings and single writes. */
#include "daemon/front/consul/consul_int.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

#define PLAIN_IN_URL "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~/"

/* ---- Reads ---- */

/* With a separator, each key is cut after the first one that follows the prefix. */
static struct keys_lending lending_of(const struct consul_call *call)
{
	const char *separator = consul_has(call, "separator") ? http_query(call->req, "separator")
							      : http_query(call->req, "seperator");
	return (struct keys_lending){
		rt_slice_str(separator != NULL && consul_has(call, "keys") ? separator : ""),
		call->op.key.len
	};
}

static void format_key(void *arg, const struct key_item *item, struct port_body *out)
{
	const struct consul_call *call = arg;
	struct rt_slice key = item->pair.key;
	size_t len = key_group_bytes(&call->lending, key);
	consul_format_string(len > 0 ? rt_slice_of(key.p, len) : key, &out->text);
}

static void format_entry(void *arg, const struct key_item *item, struct port_body *out)
{
	consul_format_entry(&item->pair, out);
}

static void format_raw(void *arg, const struct key_item *item, struct port_body *out)
{
	port_body_add_value(out, item->pair.value, PORT_RAW);
}

void consul_answer_read(struct consul_call *call, int64_t index, struct key_loan *found)
{
	consul_set_index(call, index);
	bool lists_keys = consul_has(call, "keys");
	if (found->count == 0 && !(lists_keys && call->op.key.len == 0)) {
		consul_reply_body(call, 404, NULL);
	} else if (call->op.verb == CONSUL_GET && consul_has(call, "raw")) {
		port_body_add_loan(&call->out, found, format_raw, "");
		consul_reply_body(call, 200, "text/plain");
	} else {
		rt_buf_char(&call->out.text, '[');
		port_body_add_loan(&call->out, found, lists_keys ? format_key : format_entry, ",");
		rt_buf_char(&call->out.text, ']');
		consul_reply_body(call, 200, CONSUL_JSON);
	}
}

static void send_read(struct consul_call *call);

static void on_read(struct consul_call *call, struct port_reply *reply)
{
	struct rt_reader results = consul_results(reply);
	struct keys_op_result op;
	struct keys_range_result range;
	PORT_DECODE(&results, keys_op_result, &op);
	struct rt_reader body = rt_reader_of(op.body.p, op.body.len);
	PORT_DECODE(&body, keys_range_result, &range);
	struct rt_list *loans = port_loans(call->consul->port);
	ASSERT(!rt_list_empty(loans));
	struct key_loan *found = rt_list_entry(loans->next, struct key_loan, link);
	struct consul_found facts = { reply->header.revision, range.last_change, 0 };
	if (call->op.verb == CONSUL_GET && found->count > 0)
		facts.modify_index = key_loan_at(found, 0).pair.mod_revision;
	int64_t index = 0;
	enum consul_step step = consul_query_step(&call->query, facts, &index);
	if (step == CONSUL_READ_AGAIN) {
		send_read(call);
	} else if (step == CONSUL_WAIT) {
		consul_wait(call, facts.revision, send_read);
	} else {
		consul_answer_read(call, index, found);
	}
}

static void send_read(struct consul_call *call)
{
	struct port_frame frame = port_frame_new(CONSUL_RECORD_BYTES + call->op.value.len);
	consul_encode_read(consul_space(call), &call->op,
		consul_has(call, "keys") ? KEYS_RANGE_FLAG_KEYS_ONLY : 0, &frame.bytes);
	call->lending = lending_of(call);
	RT_PUT(&frame.bytes, keys_lending, call->lending.separator, call->lending.prefix_bytes);
	consul_prepare_wait(call);
	consul_send_frame(call, WIRE_OP_PANDO_KEYS_READ, frame, KEYS_STATUS_OK, on_read);
}

/* ---- Writes ---- */

static void on_written(struct consul_call *call, struct port_reply *reply)
{
	struct rt_reader results = consul_results(reply);
	struct consul_result result = consul_next_result(&results, NULL, call->op.verb);
	if (!consul_is_invalid_session(&call->op, &result)) {
		consul_reply_bool(call, result.failure == KEYS_FAILURE_NONE);
		return;
	}
	struct rt_buf text;
	consul_body_init(call, &text);
	consul_format_failure(&call->op, &result, &text);
	consul_reply(call, 500, "text/plain; charset=utf-8", &text);
}

static bool take_number(const struct consul_call *call, const char *parameter, uint64_t *ret,
	struct consul_error *ret_error)
{
	const char *text = http_query(call->req, parameter);
	return text == NULL || consul_parse_number(text, ret) ||
	       consul_fail(ret_error, 500, "Invalid %s: expected an integer from 0 to %llu",
		       parameter, (unsigned long long)UINT64_MAX);
}

static bool take_put(struct consul_call *call, struct consul_error *ret_error)
{
	struct consul_op *op = &call->op;
	const char *acquire = http_query(call->req, "acquire");
	const char *release = http_query(call->req, "release");
	if (consul_has(call, "cas") + (acquire != NULL) + (release != NULL) > 1)
		return consul_fail(ret_error, 400,
			"Conflicting flags: give only one of cas, acquire and release");
	op->verb = acquire != NULL           ? CONSUL_LOCK
		   : release != NULL         ? CONSUL_UNLOCK
		   : consul_has(call, "cas") ? CONSUL_CAS
					     : CONSUL_SET;
	op->session = acquire != NULL ? acquire : release != NULL ? release : "";
	op->value = http_body(call->req);
	return take_number(call, "flags", &op->flags, ret_error) &&
	       take_number(call, "cas", &op->index, ret_error);
}

static bool take_delete(struct consul_call *call, struct consul_error *ret_error)
{
	if (consul_has(call, "recurse") && consul_has(call, "cas"))
		return consul_fail(
			ret_error, 400, "Conflicting flags: give only one of recurse and cas");
	call->op.verb = consul_has(call, "recurse") ? CONSUL_DELETE_TREE
			: consul_has(call, "cas")   ? CONSUL_DELETE_CAS
						    : CONSUL_DELETE;
	return take_number(call, "cas", &call->op.index, ret_error);
}

static void send_write(struct consul_call *call)
{
	struct port_frame frame = port_frame_new(CONSUL_RECORD_BYTES + call->op.value.len);
	consul_encode_ops(port_space(call->consul->port, false), &call->op, 1, &frame.bytes);
	consul_send_frame(call, WIRE_OP_PANDO_KEYS_WRITE, frame, KEYS_STATUS_FAILED, on_written);
}

/* ---- The route ---- */

static void redirect(struct http_request *req, struct rt_slice path)
{
	ASSERT(path.p != NULL);
	AUTO(rt_buf_done) struct rt_buf location = { .max = SIZE_MAX };
	for (size_t i = 0; i < path.len; i++)
		rt_buf_fmt(&location, strchr(PLAIN_IN_URL, path.p[i]) != NULL ? "%c" : "%%%02x",
			path.p[i]);
	rt_buf_str(&location, http_query_text(req));
	if (http_set_header(req, "Location", rt_buf_text(&location)))
		http_reply(req, 301, NULL, rt_slice_str(""));
	else
		consul_reply_text(req, 400, "The URL contains a control character");
}

/* Redirects to the cleaned path as Consul does, so that a template with a doubled slash reads the key that it has
 * always read. False if the request has been answered. */
static bool check_path(struct http_request *req)
{
	const char *path = http_path(req);
	for (const char *c = path; *c != '\0'; c++) {
		if ((uint8_t)*c < ' ' || *c == 0x7f) {
			consul_reply_text(req, 400,
				"The key contains an unprintable character; /v1/txn takes such keys");
			return false;
		}
	}
	AUTO(rt_buf_done) struct rt_buf clean = { .max = SIZE_MAX };
	consul_clean_path(path, &clean);
	if (*http_subpath(req) == '\0')
		rt_buf_char(&clean, '/');
	bool is_clean = rt_slice_is(rt_buf_view(&clean), path);
	if (!is_clean)
		redirect(req, rt_buf_view(&clean));
	return is_clean;
}

void consul_serve_kv(struct http_request *req, void *arg)
{
	struct consul_call *call = check_path(req) ? consul_call_begin(arg, req) : NULL;
	if (call == NULL)
		return;
	struct consul_op *op = &call->op;
	struct consul_error error;
	bool is_prefix = consul_has(call, "recurse") || consul_has(call, "keys");
	*op = (struct consul_op){ .verb = is_prefix ? CONSUL_GET_TREE : CONSUL_GET,
		.key = rt_slice_str(http_subpath(req) + 1),
		.session = "" };
	enum http_method method = http_method(req);
	if ((method == HTTP_PUT && !take_put(call, &error)) ||
		(method == HTTP_DELETE && !take_delete(call, &error)))
		consul_reply_error(call, &error);
	else if (op->key.len == 0 && op->verb != CONSUL_GET_TREE && op->verb != CONSUL_DELETE_TREE)
		consul_refuse(call, 400, "Missing key name");
	else if (method == HTTP_GET)
		send_read(call);
	else
		send_write(call);
}
