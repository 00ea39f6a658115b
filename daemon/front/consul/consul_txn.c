/* /v1/txn: several operations on keys, all or none. */
#include "daemon/front/consul/consul_int.h"

static bool writes(const struct consul_txn *txn)
{
	for (size_t i = 0; i < txn->count; i++)
		if (txn->ops[i].verb < CONSUL_GET)
			return true;
	return false;
}

/* Collects the elements of Results or of Errors. */
struct answer {
	struct port_body *body;
	struct rt_buf what;
	bool has_failed;
	size_t count;
};

static void answer_init(struct answer *a, struct consul_call *call, bool has_failed)
{
	*a = (struct answer){ .body = &call->out, .has_failed = has_failed };
	rt_buf_init(&a->what, SIZE_MAX);
	rt_buf_str(
		&a->body->text, has_failed ? "{\"Results\":null,\"Errors\":[" : "{\"Results\":[");
}

/* Adds the text in a->what as an operation's error. */
static void add_error(struct answer *a, size_t op_index)
{
	rt_buf_fmt(&a->body->text, "%s{\"OpIndex\":%zu,\"What\":", a->count++ > 0 ? "," : "",
		op_index);
	consul_format_string(rt_buf_view(&a->what), &a->body->text);
	rt_buf_char(&a->body->text, '}');
	rt_buf_clear(&a->what);
}

static void format_result(void *arg, const struct key_item *item, struct port_body *out)
{
	rt_buf_str(&out->text, "{\"KV\":");
	consul_format_entry(&item->pair, out);
	rt_buf_char(&out->text, '}');
}

static void add_entries(struct answer *a, struct consul_result *result)
{
	struct rt_buf *text = &a->body->text;
	for (struct rt_reader pairs = rt_reader_of_vec(result->pairs);
		rt_left(&pairs) > 0 && !text->overflow;) {
		struct key_item item;
		PORT_DECODE(&pairs, keys_pair, &item.pair);
		rt_buf_str(text, a->count++ > 0 ? "," : "");
		format_result(NULL, &item, a->body);
	}
	if (result->loan != NULL && result->loan->count > 0) {
		rt_buf_str(text, a->count++ > 0 ? "," : "");
		port_body_add_loan(a->body, result->loan, format_result, ",");
		result->loan = NULL;
	}
}

static bool is_empty(const struct consul_result *result)
{
	return result->pairs.count <= 0 && (result->loan == NULL || result->loan->count == 0);
}

static void add_missing_key(struct answer *a, const struct consul_op *op)
{
	rt_buf_str(&a->body->text, a->count++ > 0 ? "," : "");
	format_result(NULL,
		&(struct key_item){ .pair = { .key = op->key, .user_flags = op->flags } }, a->body);
}

static void answer_send(struct answer *a, struct consul_call *call)
{
	rt_buf_str(&a->body->text, a->has_failed ? "]}" : "],\"Errors\":null}");
	rt_buf_done(&a->what);
	if (!writes(&call->txn))
		consul_set_index(call, 0);
	consul_reply_body(call, a->has_failed ? 409 : 200, CONSUL_JSON);
}

static void on_done(struct consul_call *call, struct port_reply *reply)
{
	struct rt_reader results = consul_results(reply);
	struct answer a;
	answer_init(&a, call, reply->header.status == KEYS_STATUS_FAILED);
	for (size_t i = 0; i < call->txn.count; i++) {
		const struct consul_op *op = &call->txn.ops[i];
		struct consul_result result =
			consul_next_result(&results, port_loans(call->consul->port), op->verb);
		ASSERT(a.has_failed || result.failure == KEYS_FAILURE_NONE);
		if (result.failure != KEYS_FAILURE_NONE) {
			consul_format_failure(op, &result, &a.what);
			add_error(&a, i);
		} else if (!a.has_failed && op->verb == CONSUL_GET_OR_EMPTY && is_empty(&result)) {
			add_missing_key(&a, op);
		} else if (!a.has_failed) {
			add_entries(&a, &result);
		}
		key_loan_free(result.loan);
	}
	answer_send(&a, call);
}

static bool lacks_key(const struct consul_op *op)
{
	return op->key.len == 0 && op->verb != CONSUL_DELETE_TREE;
}

/* Operations that no state could make valid are reported alone. False if there is none. */
static bool refuse_invalid(struct consul_call *call)
{
	struct answer a;
	answer_init(&a, call, true);
	for (size_t i = 0; i < call->txn.count; i++) {
		const struct consul_op *op = &call->txn.ops[i];
		if (lacks_key(op)) {
			rt_buf_str(&a.what, "Must provide key");
		} else if (op->verb == CONSUL_UNKNOWN_VERB) {
			rt_buf_str(&a.what, "unknown KV verb ");
			consul_format_string(rt_slice_str(op->verb_text), &a.what);
		}
		if (a.what.len > 0)
			add_error(&a, i);
	}
	if (a.count == 0) {
		port_body_done(a.body);
		return false;
	}
	answer_send(&a, call);
	return true;
}

void consul_serve_txn(struct http_request *req, void *arg)
{
	struct consul_call *call = consul_call_begin(arg, req);
	struct consul_error error;
	if (call == NULL || !consul_admit_json(call))
		return;
	if (!consul_txn_parse(http_body(req), &call->txn, &error)) {
		consul_reply_error(call, &error);
		return;
	}
	if (refuse_invalid(call))
		return;
	struct port_frame frame = port_frame_new(CONSUL_RECORD_BYTES);
	call->query.allows_stale &= !writes(&call->txn);
	consul_encode_ops(consul_space(call), call->txn.ops, call->txn.count, &frame.bytes);
	if (!writes(&call->txn))
		RT_PUT(&frame.bytes, keys_lending, .separator = rt_slice_str(""));
	consul_send_frame(call,
		writes(&call->txn) ? WIRE_OP_PANDO_KEYS_WRITE : WIRE_OP_PANDO_KEYS_READ, frame,
		KEYS_STATUS_FAILED, on_done);
}
