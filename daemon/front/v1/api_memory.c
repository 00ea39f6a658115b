/* The memory of calls: what they hold, and what their JSON would take. */
#include "daemon/front/v1/api_int.h"

bool call_reserve(struct call *call, size_t bytes)
{
	if (http_reserve(call->req, bytes))
		return true;
	bool alone = bytes > http_reserve_limit(call->api->server);
	call_fail(call,
		(struct http_error){ .status = alone ? 413 : 503,
			.code = alone ? "too_large" : "overloaded",
			.message =
				alone ? "the request needs more memory than httpMaxBufferBytes, or its "
					"share of the memory budget"
				      : "the requests in progress take all of maxClientBytes, or of "
					"its share of the memory budget",
			.remedy =
				alone ? "send or ask for less at a time, or raise httpMaxBufferBytes or "
					"memoryBudgetBytes"
				      : "try again, or raise maxClientBytes or memoryBudgetBytes" });
	return false;
}

size_t call_held_bytes(const struct call *call)
{
	return call->collected + call->held + call->out.body.text.len +
	       call->out.body.parts_memory.text_bytes;
}

bool call_page_is_full(const struct call *call)
{
	return call->collected + call->out.body.text.len >=
	       http_buffer_limit(call->api->server) / 4;
}

/* ---- Bodies ---- */

static void admit_body(struct call *call)
{
	struct rt_slice body = http_body(call->req);
	struct os_json_size size = os_json_measure(body);
	if (size.values > API_JSON_VALUES || size.containers > API_JSON_CONTAINERS) {
		call_fail(call,
			(struct http_error){ .status = 413,
				.code = "too_large",
				.message =
					"the body has more than 65,536 JSON values, or more than 8,192 "
					"objects and arrays",
				.remedy = "send less at a time" });
		return;
	}
	/* Only a check: the values are freed again before any other request runs. */
	if (call_reserve(call, size.bytes) && call_reserve(call, 0))
		call->parse(call);
}

static void on_login_checked(struct call *call, struct reply *reply)
{
	if (call_expect_ok(call, reply))
		admit_body(call);
}

void call_admit_json(struct call *call, call_step_fn *parse)
{
	call->parse = parse;
	rt_buf_clear(&call->body);
	if (call->api->requires_login)
		call_read(call, WIRE_OP_WHO_AM_I, 0, on_login_checked);
	else
		admit_body(call);
}
