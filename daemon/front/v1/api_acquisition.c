#include "daemon/front/v1/api_acquisition.h"

#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_crc32c.h"

#define RENEWALS_PER_TTL 3
/* A grant that comes within this part of the TTL after a renewal is not worth another write. */
#define FRESH_PARTS_PER_TTL 20

struct acquisition {
	int64_t asked_ttl_ms; /* 0 if the request has no ?ttl */
	int64_t arrived_ms;
	/* When the last handshake was begun. Once it has succeeded, the session lasts for a TTL from then. */
	int64_t renewed_ms;
	struct event renewal;
	call_step_fn *on_open;
	json_t *holder; /* the reply, from the grant on */
	uint32_t name_hash;
	struct http_error error; /* that waits for the session to be closed */
	char *message, *remedy;  /* its texts */
};

void acquisition_free(struct acquisition *acquisition)
{
	if (acquisition == NULL)
		return;
	evtimer_del(&acquisition->renewal);
	json_decref(acquisition->holder);
	json_decref(acquisition->error.extra);
	rt_free(acquisition->message);
	rt_free(acquisition->remedy);
	rt_free(acquisition);
}

/* Only guards against mistakes: the session's password is the secret. */
static uint32_t hash_of(struct rt_slice text) { return rt_crc32c(0, text.p, text.len); }

static void carry_on(struct call *call) {}

/* From here on the call ends by itself, and nothing else may start a step. */
static void stop_listening(struct call *call)
{
	call->on_event = NULL;
	call->on_stop = NULL;
	call_set_timer(call, 0, NULL);
	call_on_close(call, carry_on);
}

/* ---- Failing ---- */

static struct http_error as_lost_lock(struct http_error error)
{
	return error.status != 410
		       ? error
		       : (struct http_error){
				 .status = 410,
				 .code = "lock_lost",
				 .message =
					 "it has been released or taken away, or its TTL has run out",
				 .remedy =
					 "stop the work that relied on it, and acquire it again with ?ttl"
			 };
}

/* A session that could not be closed ends with its TTL, and the first error is the one that the caller needs. */
static void answer_failure(struct call *call)
{
	struct http_error error = call->acquisition->error;
	call->acquisition->error.extra = NULL;
	call->on_failure = NULL;
	call_fail(call, error);
}

static void on_closed_after_failure(struct call *call, struct reply *reply)
{
	answer_failure(call);
}

/* A create that is still on its way names the session, so it cannot outlast this either. */
static void close_and_fail(struct call *call, struct http_error error)
{
	struct acquisition *self = call->acquisition;
	self->error = as_lost_lock(error);
	self->error.message = self->message = rt_strdup(self->error.message);
	self->error.remedy = self->remedy = rt_strdup(self->error.remedy);
	call->on_failure = answer_failure;
	evtimer_del(&self->renewal);
	stop_listening(call);
	call_disconnect(call);
	call_body(call);
	call_write(call, WIRE_OP_CLOSE_SESSION, CALL_SESSION, on_closed_after_failure);
}

/* False, and the call has failed, if nobody would learn the token. */
static bool expect_client(struct call *call)
{
	if (!http_closed(call->req))
		return true;
	call_fail_with(call, ZK_CONNECTION_LOSS);
	return false;
}

/* ---- Acquiring ---- */

static void add_term(const struct call *call, json_t *holder)
{
	const struct acquisition *self = call->acquisition;
	os_json_set(holder, "ttlMs", json_integer(call->token.ttl_ms));
	os_json_set(holder, "safeMs",
		json_integer(self->renewed_ms - self->arrived_ms + call->token.ttl_ms));
}

static void answer_grant(struct call *call)
{
	struct acquisition *self = call->acquisition;
	if (!expect_client(call))
		return;
	const struct api_lock_token token = { .session = call->token,
		.path_hash = hash_of(rt_slice_str(call->path)),
		.name_hash = self->name_hash };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	api_format_lock_token(&text, &token);
	os_json_set(self->holder, "token", os_json_text(rt_buf_view(&text)));
	add_term(call, self->holder);
	call_answer(call, 200, json_incref(self->holder));
}

static void schedule_renewal(struct call *call)
{
	struct acquisition *self = call->acquisition;
	int64_t ms = self->renewed_ms + call->token.ttl_ms / RENEWALS_PER_TTL - run_now_ms();
	struct timeval after = http_timeval(ms > 0 ? ms : 0);
	MUST(evtimer_add(&self->renewal, &after) == 0);
}

static void on_renewed(struct call *call)
{
	if (call->acquisition->holder != NULL)
		answer_grant(call);
	else
		schedule_renewal(call);
}

static void renew(struct call *call, call_step_fn *then)
{
	evtimer_del(&call->acquisition->renewal);
	call->acquisition->renewed_ms = run_now_ms();
	call_handshake(call, then);
}

static void on_renewal_due(evutil_socket_t fd, short what, void *call) { renew(call, on_renewed); }

static void begin(struct call *call, int64_t ttl_ms)
{
	struct acquisition *self = call->acquisition = rt_calloc(1, sizeof *self);
	self->arrived_ms = run_now_ms();
	self->asked_ttl_ms = ttl_ms;
	if (ttl_ms > 0)
		call->token.ttl_ms = ttl_ms < INT32_MAX ? (int32_t)ttl_ms : INT32_MAX;
	MUST(evtimer_assign(&self->renewal, call->api->base, on_renewal_due, call) == 0);
}

/* A client that got less than it has asked for would renew too late. */
static bool expect_whole_ttl(struct call *call)
{
	return call->token.ttl_ms >= call->acquisition->asked_ttl_ms ||
	       call_refuse(call,
		       "?ttl may be at most %dms, the server's maxSessionTimeout; to hold a lock for longer, renew it",
		       call->token.ttl_ms);
}

static void on_opened(struct call *call)
{
	call->before_failure = close_and_fail;
	if (expect_whole_ttl(call) && expect_client(call)) {
		schedule_renewal(call);
		call->acquisition->on_open(call);
	}
}

void acquisition_open(struct call *call, int64_t ttl_ms, call_step_fn *then)
{
	begin(call, ttl_ms);
	call->acquisition->on_open = then;
	call->outage_remedy =
		"repeat the request at any member; a place that this one has left in line ends with its TTL";
	stop_listening(call);
	renew(call, on_opened);
}

/* The node goes only with its session, or by force. So a renewal that succeeds after the look at it shows that it has
 * been there all along. */
void acquisition_grant(struct call *call, json_t *holder, struct rt_slice name)
{
	struct acquisition *self = call->acquisition;
	self->holder = holder;
	self->name_hash = hash_of(name);
	stop_listening(call);
	if (call_is_in_handshake(call))
		return;
	if (run_now_ms() - self->renewed_ms < call->token.ttl_ms / FRESH_PARTS_PER_TTL)
		answer_grant(call);
	else
		renew(call, on_renewed);
}

/* ---- Renewing and releasing ---- */

struct token_call {
	struct call call;
	struct api_lock_token token;
	char *node;
};

static struct token_call *token_call_of(struct call *call) { return (struct token_call *)call; }

static void clean_token_call(struct call *call) { rt_free(token_call_of(call)->node); }

static void fail_as_holder(struct call *call, struct http_error error)
{
	call_fail(call, as_lost_lock(error));
}

/* `revoke` writes over the holder's name, and puts that back after a few seconds, which may all lie between two
 * renewals. Nothing else writes the same name again, so the version keeps the request for as long as the node lives. */
static bool is_revoked(
	const struct api_lock_token *token, const struct wire_get_data_response *node)
{
	return node->stat.version != 0 &&
	       (rc_is_revoked((const char *)node->data.p, node->data.len) ||
		       hash_of(node->data) == token->name_hash);
}

static void on_node_read(struct call *call, struct reply *reply)
{
	struct token_call *self = token_call_of(call);
	struct wire_get_data_response node;
	if (reply->err == ZK_NO_NODE) {
		call_fail_with(call, ZK_SESSION_EXPIRED);
	} else if (call_expect_ok(call, reply)) {
		API_DECODE(reply, get_data_response, &node);
		enum rc_mark mark = rc_place_of(self->node).mark;
		json_t *holder = line_contender_json(rt_slice_str(self->node), mark, &node);
		add_term(call, holder);
		os_json_set(holder, "revoked", json_boolean(is_revoked(&self->token, &node)));
		call_answer(call, 200, holder);
	}
}

/* The listing has only what the caller may read, so it proves nothing that would justify closing the session. */
static void on_line_read(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_NO_NODE || call_expect_ok(call, reply))
		call_fail_with(call, ZK_SESSION_EXPIRED);
}

static void on_nodes_listed(struct call *call, struct reply *reply)
{
	struct wire_get_ephemerals_response own;
	if (!call_expect_ok(call, reply))
		return;
	API_DECODE(reply, get_ephemerals_response, &own);
	if (own.ephemerals.count == 0) {
		line_read_page(call, RC_EXCLUSIVE, (struct rt_slice){ 0 }, 1, on_line_read);
		return;
	}
	struct rt_reader paths = rt_reader_of_vec(own.ephemerals);
	char *node = token_call_of(call)->node = api_text_of(rt_get_slice(&paths));
	call_read_node(call, WIRE_OP_GET_DATA, rt_slice_str(node), false, on_node_read);
}

/* This member has applied the handshake, so it needs no sync. */
static void on_holder_renewed(struct call *call)
{
	if (!expect_whole_ttl(call))
		return;
	AUTO(rt_buf_done) struct rt_buf prefix = { .max = SIZE_MAX };
	struct rt_buf *body = call_body(call);
	API_PUT(body, get_ephemerals_request, line_path(call, "", &prefix));
	call_read(call, WIRE_OP_GET_EPHEMERALS, CALL_SESSION, on_nodes_listed);
}

static void on_released(struct call *call, struct reply *reply)
{
	if (call_expect_ok(call, reply))
		call_answer(call, 204, NULL);
}

static bool take_token(struct token_call *self)
{
	struct call *call = &self->call;
	const char *mistake = NULL;
	if (!api_parse_lock_token(http_header(call->req, ACQUISITION_HEADER), &self->token))
		mistake = "the header " ACQUISITION_HEADER " is not a lock's token";
	else if (self->token.path_hash != hash_of(rt_slice_str(call->path)))
		mistake = "the token in " ACQUISITION_HEADER " is for another path";
	call->token = self->token.session;
	if (mistake != NULL)
		call_fail(call,
			(struct http_error){ .status = 400,
				.code = "bad_token",
				.message = mistake,
				.remedy =
					"send the \"token\" that PUT with ?ttl has returned for this path" });
	return mistake == NULL;
}

void acquisition_serve(struct http_request *req, struct api *api, const char *const *known)
{
	struct token_call *self = call_new(api, req, sizeof *self, known);
	if (self == NULL)
		return;
	struct call *call = &self->call;
	call->clean = clean_token_call;
	int64_t ttl_ms = 0;
	if (!call_take_path(call, false) || !take_token(self) ||
		!call_duration(call, "ttl", 1, INT64_MAX, &ttl_ms))
		return;
	call->before_failure = fail_as_holder;
	call->outage_remedy = "repeat the request at any member";
	if (http_method(req) == HTTP_DELETE) {
		call_body(call);
		call_write(call, WIRE_OP_CLOSE_SESSION, CALL_SESSION, on_released);
	} else {
		begin(call, ttl_ms);
		renew(call, on_holder_renewed);
	}
}
