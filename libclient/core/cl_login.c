/* The login, between the handshake and everything else on a connection: SASL, an addauth, or both. The driver
 * supplies the tokens and the identity; this file carries them, and decides what a failure means.
 *
 * A client that has never logged in stops at its first failure, which is most likely a wrong password.
 * One that has keeps trying, because a ticket can be renewed and a server's users corrected. Each try
 * attaches to the session and so keeps it alive, with its locks. After a session timeout of failures
 * the client therefore gives the session up. If servers go on refusing it, requests fail instead of waiting. */
#include <stdcountof.h>
#include <string.h>

#include "libclient/core/cl_int.h"

enum { REFUSED_PAUSE_MS = 2000 }; /* each try costs the ensemble a session and a slow hash */

bool cl_login_refused(const struct cl *cl)
{
	return __atomic_load_n(&cl->login.is_refused, __ATOMIC_RELAXED);
}

static void set_refused(struct cl *cl, bool is_refused)
{
	__atomic_store_n(&cl->login.is_refused, is_refused, __ATOMIC_RELAXED);
}

/* Writes a request's header, and sets *ret to the space for its body. False if the connection was given up instead. */
static bool step_begin(
	struct cl *cl, struct wire_request_header h, size_t body_bytes, struct rt_writer *ret)
{
	size_t len = WIRE_REQUEST_HEADER_BYTES + body_bytes;
	if (4 + len > OUT_BYTES - cl->out.len) {
		login_lost(cl, "the SASL token is too large");
		return false;
	}
	*ret = rt_writer_of(cl->out.p + cl->out.len, 4 + len);
	rt_put_u32(ret, (uint32_t)len);
	wire_request_header_encode(ret, &h);
	cl->out.len += 4 + len;
	cl->out.put += 4 + len;
	cl->spoke_ms = cl->now_ms;
	cl->login.awaits_reply = true;
	return true;
}

static void send_identity(struct cl *cl, const char *scheme)
{
	const char *colon = strchr(scheme, ':');
	ASSERT(colon != NULL);
	struct wire_request_header h = { WIRE_XID_AUTH, WIRE_OP_AUTH };
	struct wire_auth_packet b = { .scheme = rt_slice_of(scheme, (size_t)(colon - scheme)),
		.credential = rt_slice_str(colon + 1) };
	struct rt_writer w;
	cl->login.sent_identity = true;
	if (step_begin(cl, h, wire_auth_packet_size(&b), &w))
		wire_auth_packet_encode(&w, &b);
}

static void ask_for_identity(struct cl *cl)
{
	const char *identity = cl->config.identity_fn(cl->config.login_arg, PANDO_OK);
	cl->login.awaits_identity = identity == NULL;
	if (identity != NULL)
		send_identity(cl, identity);
}

void cl_login_identity(struct cl *cl, const char *identity, int64_t now_ms)
{
	cl->now_ms = now_ms;
	if (cl->phase != CL_LOGIN || !cl->login.awaits_identity)
		return;
	cl->login.awaits_identity = false;
	send_identity(cl, identity);
}

void login_begin(struct cl *cl)
{
	cl->phase = CL_LOGIN;
	cl->phase_until_ms = cl->now_ms + cl->timeout_ms - cl->timeout_ms / 3;
	cl->login.awaits_reply = cl->login.sent_last = cl->login.sent_identity = false;
	cl->login.awaits_identity = false;
	if (cl->config.login_fn != NULL)
		cl->config.login_fn(cl->config.login_arg, PANDO_OK, NULL);
	else
		ask_for_identity(cl);
}

static void succeed(struct cl *cl)
{
	ASSERT(cl->phase == CL_LOGIN && !cl->login.awaits_reply);
	if (cl->config.identity_fn != NULL && !cl->login.sent_identity) {
		ask_for_identity(cl);
		return;
	}
	cl->phase = CL_LIVE;
	cl->login.succeeded_once = true;
	cl->login.give_up_ms = cl->login.refusals = 0;
	set_refused(cl, false);
	session_resume(cl);
}

void login_lost(struct cl *cl, const char *why)
{
	if (cl->login.give_up_ms == 0)
		cl->login.give_up_ms = cl->now_ms + cl->timeout_ms;
	bool give_up = cl->now_ms >= cl->login.give_up_ms && cl->told_session == cl->session_id;
	session_lost(cl, PANDO_REASON_LOGIN, why);
	if (give_up && !cl->over)
		session_ended(cl);
}

static bool has_identity(const struct cl *cl)
{
	const struct rt_list *lists[] = { &cl->identities, &cl->sent_auth, &cl->first,
		&cl->waiting };
	for (size_t i = 0; i < countof(lists); i++)
		rt_list_each (lists[i], l, next)
			if (rt_list_entry(l, struct cl_request, in)->op == WIRE_OP_AUTH)
				return true;
	return false;
}

/* No call is waiting to hear that the login was revoked. If the session went on, it would keep its locks, and its
 * watches would fall silent, without the program ever learning why. */
void login_revoked(struct cl *cl)
{
	if (login_is_set(cl) || has_identity(cl) || cl->told_session != cl->session_id)
		return;
	set_refused(cl, true);
	session_declined(cl, PANDO_REASON_LOGIN, "the server no longer accepts the login");
	if (!cl->over)
		session_ended(cl);
}

void login_identity_added(struct cl *cl)
{
	if (!login_is_set(cl))
		set_refused(cl, false);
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
	struct rt_writer w;
	cl->login.sent_last = complete;
	if (step_begin(cl, h, wire_sasl_request_size(&b), &w))
		wire_sasl_request_encode(&w, &b);
}

/* Members can have different JAAS files, so each gets its chance. One without a quorum may have outdated accounts. */
static bool count_refusal(struct cl *cl)
{
	if (cl->features & PANDO_READ_ONLY_SERVER)
		return false;
	if (cl->login.refusals++ == 0)
		cl->login.refused_since_ms = cl->now_ms;
	return cl->login.refusals >= cl->config.servers &&
	       cl->now_ms - cl->login.refused_since_ms >= CL_REFUSAL_MS;
}

static void take_refusal(struct cl *cl)
{
	bool lasts = count_refusal(cl);
	if (!cl->login.succeeded_once)
		set_refused(cl, true);
	cl_login_failed(cl, cl->now_ms);
	if (cl->over || cl->phase == CL_IDLE || cl->told_session == cl->session_id)
		return;
	/* pandod would end a resumed session without a word, and the program has never heard of this one. */
	if (cl->login.sent_identity) {
		atomic_set64(&cl->session_id, 0);
		lease_end(cl);
		cl->writable_once = false;
	}
	if (cl->pause_until_ms < cl->now_ms + REFUSED_PAUSE_MS)
		cl->pause_until_ms = cl->now_ms + REFUSED_PAUSE_MS;
	if (lasts) {
		set_refused(cl, true);
		session_fail_waiting(cl, PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH);
	}
}

/* No server can tell such a client that its session has expired, so a recipe would wait for ever. */
void cl_certificate_refused(struct cl *cl, int64_t now_ms)
{
	cl->now_ms = now_ms;
	if (cl->over || cl->phase == CL_IDLE || now_ms < cl_session_safe_until_ms(cl))
		return;
	if (cl->session_id != 0 && cl->told_session == cl->session_id)
		session_ended(cl);
	if (!cl->over && cl->phase != CL_IDLE)
		session_fail_waiting(cl, PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH);
}

static void take_identity_reply(struct cl *cl, int32_t err)
{
	if (err == 0) {
		lease_extend(cl, cl->spoke_ms);
		cl->failures = 0;
		succeed(cl);
	} else if (err == PANDO_AUTH_FAILED) {
		(void)cl->config.identity_fn(cl->config.login_arg, err);
		take_refusal(cl);
	} else {
		login_lost(cl, "the server could not check the login");
	}
}

bool login_take(struct cl *cl, uint8_t *frame, size_t len)
{
	ASSERT(cl->phase == CL_LOGIN);
	struct rt_reader r = rt_reader_of(frame, len);
	struct wire_reply_header h;
	struct wire_sasl_response a = { 0 };
	if (wire_reply_header_decode(&r, &h) != 0 || !cl->login.awaits_reply ||
		h.xid != (cl->login.sent_identity ? WIRE_XID_AUTH : cl->xid) ||
		(h.err == 0 && !cl->login.sent_identity && wire_sasl_response_decode(&r, &a) != 0))
		return false;
	cl->login.awaits_reply = false;
	if (cl->login.sent_identity) {
		take_identity_reply(cl, h.err);
	} else if (h.err == 0 && cl->login.sent_last) {
		succeed(cl);
	} else if (h.err == 0 && a.token.p != NULL) {
		cl->config.login_fn(cl->config.login_arg, PANDO_OK, &a.token);
	} else {
		/* No error and no token: a ZooKeeper without SASL, at the first step; at a later
		 * one, a refusal with allowSaslFailedClients. */
		int silent = cl->xid == 1 ? PANDO_UNIMPLEMENTED : PANDO_AUTH_FAILED;
		cl->config.login_fn(cl->config.login_arg, h.err != 0 ? h.err : silent, NULL);
		take_refusal(cl);
	}
	return true;
}
