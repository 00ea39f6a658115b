/* /v1/session. An HTTP session is an ordinary one without a connection: a handshake opens it, and each
 * renewal is a handshake that takes it up and hangs up. Nothing else counts as a sign of life, and no
 * member keeps anything about it, so the caller may use any of them. */
#include "daemon/front/v1/api_int.h"

#include <stdlib.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_names.h"

#define TTL_DEFAULT_MS 10000

static json_t *session_json(const struct api_token *token)
{
	json_t *object = json_object();
	os_json_set(object, "id", api_json_session(token->session_id));
	os_json_set(object, "ttlMs", json_integer(token->ttl_ms));
	return object;
}

static void on_opened(struct call *call)
{
	json_t *object = session_json(&call->token);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	api_format_token(&text, &call->token);
	os_json_set(object, "token", os_json_text(rt_buf_view(&text)));
	call_answer(call, 201, object);
}

static void on_renewed(struct call *call) { call_answer(call, 200, session_json(&call->token)); }

static void open_session(struct call *call)
{
	int64_t ttl_ms = TTL_DEFAULT_MS;
	struct rt_err err;
	if (!api_parse_session(http_body(call->req), &ttl_ms, &err)) {
		call_refuse(call, "%s", err.text);
		return;
	}
	call->token.ttl_ms = ttl_ms < INT32_MAX ? (int32_t)ttl_ms : INT32_MAX;
	call_handshake(call, on_opened);
}

static int compare_paths(const void *a, const void *b) { return rt_name_key_compare(a, b); }

static void on_ephemerals(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct wire_get_ephemerals_response own;
	API_DECODE(reply, get_ephemerals_response, &own);
	size_t count = (size_t)own.ephemerals.count;
	struct rt_name_key *sorted = rt_calloc(count + 1, sizeof *sorted);
	struct rt_reader listing = rt_reader_of_vec(own.ephemerals);
	for (size_t i = 0; i < count; i++)
		sorted[i] = rt_name_key_of(rt_get_slice(&listing), false);
	qsort(sorted, count, sizeof *sorted, compare_paths);

	AUTO(rt_buf_done) struct rt_buf paths = { .max = SIZE_MAX };
	for (size_t i = 0, bytes = 0; i < count && i < API_PAGE_MAX && bytes < API_PAGE_BYTES;
		i++) {
		struct rt_writer w = rt_buf_writer(&paths, sizeof(int32_t) + sorted[i].name.len);
		rt_put_slice(&w, sorted[i].name);
		bytes += sorted[i].name.len;
	}
	rt_free(sorted);

	json_t *head = session_json(&call->token);
	os_json_set(head, "numEphemerals", json_integer(own.ephemerals.count));
	call_list_begin(call, head, "ephemerals");
	call_list_add_names(call, rt_buf_view(&paths));
	call_list_answer(call, json_object());
}

static void on_closed(struct call *call, struct reply *reply)
{
	if (call_expect_ok(call, reply))
		call_answer(call, 204, NULL);
}

void api_session(struct http_request *req, void *arg)
{
	static const char *const known[] = { NULL };
	enum http_method method = http_method(req);
	struct call *call = call_new(arg, req, sizeof *call, known);
	if (call == NULL || (method != HTTP_POST && !call_take_session(call)))
		return;
	struct rt_buf *body = call_body(call);
	switch (method) {
	case HTTP_POST:
		call_admit_json(call, open_session);
		break;
	case HTTP_PUT:
		call_handshake(call, on_renewed);
		break;
	case HTTP_GET:
		call->sync = true; /* it may be newer than what this member has applied */
		API_PUT(body, get_ephemerals_request, rt_slice_str("/"));
		call_read(call, WIRE_OP_GET_EPHEMERALS, CALL_SESSION, on_ephemerals);
		break;
	case HTTP_DELETE:
		call_write(call, WIRE_OP_CLOSE_SESSION, CALL_SESSION, on_closed);
		break;
	}
}
