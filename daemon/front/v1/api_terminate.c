/* DELETE /v1/sessions/ID: its owner or an administrator ends a client's session. */
#include "daemon/front/v1/api_int.h"

struct terminate_call {
	struct call call;
	struct wire_terminate_request request;
};

static struct http_error error_of(const struct call *call, int32_t err)
{
	if (err == ZK_NO_NODE)
		return (struct http_error){ .status = 404,
			.code = "no_session",
			.message = "there is no such session",
			.remedy = "check the id; if it has ended, /v1/history/sessions says how" };
	struct http_error error = call_error_of(call, err);
	if (err == ZK_NO_AUTH) {
		error.message = "only its owner and administrators may end a session";
		error.remedy = "log in with every account and certificate that its client has";
	} else if (err == ZK_BAD_ARGUMENTS) {
		error.message = "this member's HTTP writes travel in that session";
		error.remedy = "leave it alone: it owns nothing, and closes when it is idle";
	}
	return error;
}

static void on_terminated(struct call *call, struct reply *reply)
{
	const struct wire_terminate_request *request = &((struct terminate_call *)call)->request;
	if (reply->err != ZK_OK) {
		call_fail(call, error_of(call, reply->err));
		return;
	}
	struct wire_terminate_response session;
	API_DECODE(reply, terminate_response, &session);
	json_t *object = json_object();
	os_json_set(object, "id", api_json_session(request->session_id));
	os_json_set(object, "ttlMs", json_integer(session.timeout_ms));
	if (request->now)
		os_json_set(object, "warning",
			json_string(
				"its client may trust its locks for up to ttlMs more, so each of "
				"them can have two holders"));
	call_answer(call, request->now ? 200 : 202, object);
}

void api_terminate_session(struct http_request *req, void *arg)
{
	static const char *const known[] = { "now", NULL };
	struct terminate_call *t = call_new(arg, req, sizeof *t, known);
	if (t == NULL || !call_take_session_id(&t->call, &t->request.session_id) ||
		!call_flag(&t->call, "now", &t->request.now) || !call_take_key(&t->call, known))
		return;
	struct rt_buf *body = call_body(&t->call);
	API_PUT(body, terminate_request, t->request.session_id, t->request.now);
	call_write(&t->call, WIRE_OP_PANDO_TERMINATE_SESSION, CALL_FINAL, on_terminated);
}
