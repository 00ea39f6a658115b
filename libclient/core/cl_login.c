/* The SASL login, between the handshake and everything else on a connection. The driver computes the
 * tokens; this file carries them, and decides what a failure means.
 *
 * A client that has never logged in stops at its first failure, which is most likely a wrong password.
 * One that has keeps trying, because a ticket can be renewed and a server's users corrected. Each try
 * attaches to the session and so keeps it alive, with its locks. After a session timeout of failures
 * the client therefore gives the session up. */
#include "libclient/core/cl_int.h"

void login_begin(struct cl *cl)
{
	cl->phase = CL_LOGIN;
	cl->phase_until_ms = cl->now_ms + cl->timeout_ms - cl->timeout_ms / 3;
	cl->login.awaits_reply = cl->login.sent_last = false;
	cl->config.login_fn(cl->config.login_arg, PANDO_OK, NULL);
}

static void succeed(struct cl *cl)
{
	ASSERT(cl->phase == CL_LOGIN && !cl->login.awaits_reply);
	cl->phase = CL_LIVE;
	cl->login.succeeded_once = true;
	cl->login.give_up_ms = 0;
	session_resume(cl);
}

void login_lost(struct cl *cl, const char *why)
{
	if (cl->login.give_up_ms == 0)
		cl->login.give_up_ms = cl->now_ms + cl->timeout_ms;
	bool give_up = cl->now_ms >= cl->login.give_up_ms && cl->told_session == cl->session_id;
	session_lost(cl, why);
	if (give_up && !cl->over)
		session_ended(cl);
}

static bool has_identity(const struct cl *cl)
{
	const struct rt_list *lists[] = { &cl->identities, &cl->sent_auth, &cl->first,
		&cl->waiting };
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
		rt_list_each (lists[i], l, next)
			if (rt_list_entry(l, struct cl_request, in)->op == WIRE_OP_AUTH)
				return true;
	return false;
}

/* No call is waiting to hear that the login was revoked. If the session went on, it would keep its locks, and its
 * watches would fall silent, without the program ever learning why. */
void login_revoked(struct cl *cl)
{
	if (cl->config.login_fn != NULL || has_identity(cl) || cl->told_session != cl->session_id)
		return;
	session_lost(cl, "the server no longer accepts the login");
	if (!cl->over)
		session_ended(cl);
}

void cl_login_failed(struct cl *cl, int64_t now_ms)
{
	cl->now_ms = now_ms;
	if (cl->phase != CL_LOGIN)
		return;
	login_lost(cl, NULL);
	if (!cl->over && !cl->login.succeeded_once)
		session_closed(cl, PANDO_AUTH_FAILED);
}

void cl_login_step(struct cl *cl, struct rt_slice token, bool complete, int64_t now_ms)
{
	cl->now_ms = now_ms;
	if (cl->phase != CL_LOGIN)
		return;
	ASSERT(!cl->login.awaits_reply);
	if (complete && token.len == 0) {
		succeed(cl);
		return;
	}
	struct wire_request_header h = { ++cl->xid, WIRE_OP_SASL };
	struct wire_sasl_request b = { token.len > 0 ? token : rt_slice_str("") };
	size_t len = WIRE_REQUEST_HEADER_BYTES + wire_sasl_request_size(&b);
	if (4 + len > OUT_BYTES - cl->out.len) {
		login_lost(cl, "the SASL token is too large");
		return;
	}
	struct rt_writer w = rt_writer_of(cl->out.p + cl->out.len, 4 + len);
	rt_put_u32(&w, (uint32_t)len);
	wire_request_header_encode(&w, &h);
	wire_sasl_request_encode(&w, &b);
	cl->out.len += 4 + len;
	cl->out.put += 4 + len;
	cl->spoke_ms = now_ms;
	cl->login.awaits_reply = true;
	cl->login.sent_last = complete;
}

bool login_take(struct cl *cl, uint8_t *frame, size_t len)
{
	ASSERT(cl->phase == CL_LOGIN);
	struct rt_reader r = rt_reader_of(frame, len);
	struct wire_reply_header h;
	struct wire_sasl_response a = { 0 };
	if (wire_reply_header_decode(&r, &h) != 0 || !cl->login.awaits_reply || h.xid != cl->xid ||
		(h.err == 0 && wire_sasl_response_decode(&r, &a) != 0))
		return false;
	cl->login.awaits_reply = false;
	if (h.err == 0 && cl->login.sent_last) {
		succeed(cl);
	} else if (h.err == 0 && a.token.p != NULL) {
		cl->config.login_fn(cl->config.login_arg, PANDO_OK, &a.token);
	} else {
		/* No error and no token: a ZooKeeper without SASL, at the first step; at a later
		 * one, a refusal with allowSaslFailedClients. */
		int silent = cl->xid == 1 ? PANDO_UNIMPLEMENTED : PANDO_AUTH_FAILED;
		cl->config.login_fn(cl->config.login_arg, h.err != 0 ? h.err : silent, NULL);
		cl_login_failed(cl, cl->now_ms);
	}
	return true;
}
