/* Connections and what they mean for the session:
 *
 *     IDLE --start--> DIALING --accepted--> LOGIN --> LIVE
 *                        ^____________________|________|   lost, refused, too slow
 *
 * When a session has ended, what it left goes to `settle`, and a new one is made. If numbered writes were
 * unanswered their results are asked for there, before anything else. Whatever is told between EXPIRED and
 * the next CONNECTED is of the old session. */
#include <string.h>

#include "libclient/core/cl_int.h"

void session_tell(struct cl *cl, enum pando_state state)
{
	if (cl->state == PANDO_STATE_CLOSED)
		return; /* a callback has closed the client on the way here */
	__atomic_store_n(&cl->state, state, __ATOMIC_RELAXED);
	if (cl->config.state_fn != NULL)
		cl->config.state_fn(cl->config.handle, state, cl->config.state_arg);
}

/* --- a connection that is gone */

/* What was sent and not answered: again, or unknown. */
static void sort_out(struct cl *cl, struct cl_request *r, uint64_t went, struct rt_list *again)
{
	bool whole = r->end_at <= went; /* else the server cannot have served it */
	rt_list_remove(&r->in);
	if (r->flags & REQUEST_ANSWERED || r->op == WIRE_OP_REMOVE_WATCHES ||
		r->op == WIRE_OP_PANDO_RESULTS) {
		request_drop(cl, r);
		return;
	}
	r->flags &= (uint16_t)~REQUEST_FLYING;
	r->sync_xid = 0;
	if (whole)
		r->flags |= REQUEST_SENT;
	bool breaks = whole && rt_list_empty(again) && ++r->tries >= TRIES_MAX;
	if (breaks || (whole && r->flags & REQUEST_WRITE && !cl->extended))
		request_fail(cl, r, PANDO_CONNECTION_LOST);
	else
		rt_list_append(again, &r->in);
}

/* They are sent again all the same, and fail when their turn has come, so that callbacks keep their order. */
static void mark_overtaken(struct cl *cl, uint64_t went)
{
	bool has_later_write = false;
	for (struct rt_list *l = cl->sent.prev; l != &cl->sent; l = l->prev) {
		struct cl_request *r = rt_list_entry(l, struct cl_request, in);
		if (has_later_write && r->flags & REQUEST_ORDERED)
			r->flags |= REQUEST_OVERTAKEN;
		has_later_write |= r->flags & REQUEST_WRITE && r->end_at <= went;
	}
}

static void drop_all(struct cl *cl, struct rt_list *list)
{
	rt_list_each (list, l, next)
		request_drop(cl, rt_list_entry(l, struct cl_request, in));
}

/* Identities are asked for again by the next connection, in the order in which they were added. */
static void keep_identities(struct cl *cl)
{
	rt_list_move(&cl->identities, &cl->sent_auth);
	rt_list_each (&cl->first, l, next) {
		if (rt_list_entry(l, struct cl_request, in)->op == WIRE_OP_AUTH) {
			rt_list_remove(l);
			rt_list_append(&cl->identities, l);
		}
	}
}

void session_lost(struct cl *cl, enum pando_reason reason, const char *why)
{
	bool live = cl->phase == CL_LIVE;
	dial_close(cl, &cl->dial.attempts[cl->dial.slot], reason, why);
	cl->probe.wanted = false;
	cl->in = (struct cl_in){ .p = cl->in.p, .cap = cl->in.cap };
	struct cl_out out = cl->out;
	cl->out = (struct cl_out){ .p = out.p };
	cl->ping_ms = 0;
	cl->want_ping = cl->ready = cl->is_draining = false;
	cl->numbered = 0;
	cl->synced = 0;
	cl->command.announced_serial = 0;
	cl->command.awaits_answer = false;
	cl->ops_known = 0;
	if (!cl->sent_away)
		cl->ops_unknown = 0;
	cl->trying = cl->sent_away = false;
	if (cl->phase == CL_IDLE)
		return;
	keep_identities(cl);
	drop_all(cl, &cl->first);
	drop_all(cl, &cl->sent_watch);
	if (live)
		watch_link_lost(cl);
	struct rt_list again;
	rt_list_init(&again);
	rt_list_move(&again, &cl->later);
	mark_overtaken(cl, out.went);
	rt_list_each (&cl->sent, l, next)
		sort_out(cl, rt_list_entry(l, struct cl_request, in), out.went, &again);
	rt_list_move(&again, &cl->waiting);
	rt_list_move(&cl->waiting, &again);
	dial_begin(cl);
	if (live && (cl->state == PANDO_STATE_CONNECTED || cl->state == PANDO_STATE_RECONNECTED))
		session_tell(cl, PANDO_STATE_SUSPENDED);
	complete_run(cl);
}

void cl_lost(struct cl *cl, uint32_t slot, int64_t now_ms)
{
	cl->now_ms = now_ms;
	if (cl->dial.attempts[slot].stage == ATTEMPT_SESSION)
		session_lost(cl, PANDO_REASON_NONE, NULL);
	else
		dial_close(cl, &cl->dial.attempts[slot], PANDO_REASON_NONE, NULL);
}

bool cl_drain(struct cl *cl)
{
	cl->is_draining = true;
	return rt_list_empty(&cl->sent);
}

void session_declined(struct cl *cl, enum pando_reason reason, const char *why)
{
	session_lost(cl, reason, why);
	cl->dial.attempts[cl->dial.slot].link.declined = true;
}

void session_sent_away(struct cl *cl, int32_t op)
{
	/* Watches that are to be set again have an end of their own: session_watches. */
	if (op != WIRE_OP_SET_WATCHES2)
		cl->ops_unknown |= newer_op(op);
	cl->sent_away = true;
	session_lost(cl, PANDO_REASON_CLOSED, "the server closed the connection on an unsupported operation");
}

/* --- the end of a session */

/* Ends what `settle` has left. known: the results that are to be had have been told; last_number is the last
 * write that was applied. */
static void settle_rest(struct cl *cl, int64_t last_number, bool known)
{
	rt_list_each (&cl->settle.requests, l, next) {
		struct cl_request *r = rt_list_entry(l, struct cl_request, in);
		if (r->number == 0 || (known && r->number > last_number))
			r->flags &= (uint16_t)~REQUEST_SENT; /* never applied, and never will be */
		request_fail(cl, r, PANDO_SESSION_EXPIRED);
	}
	complete_run(cl);
	if (!cl->over && cl->ending)
		session_closed(cl, PANDO_CLOSED);
	else if (!cl->over && !cl->config.renew)
		session_stop(cl, PANDO_SESSION_EXPIRED);
}

void session_fail_waiting(struct cl *cl, int why)
{
	rt_list_each (&cl->waiting, l, next) {
		struct cl_request *r = rt_list_entry(l, struct cl_request, in);
		if (r->op != WIRE_OP_AUTH)
			request_fail(cl, r, r->op == WIRE_OP_CLOSE_SESSION ? PANDO_CLOSED : why);
	}
	settle_rest(cl, 0, false);
}

void session_stop(struct cl *cl, int why)
{
	cl->phase = CL_IDLE;
	cl->stopped = why;
	dial_close_all(cl);
	cl->probe.wanted = false;
	lease_end(cl);
	struct rt_list *lists[] = { &cl->first, &cl->later, &cl->sent, &cl->waiting, &cl->waiters };
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
		rt_list_each (lists[i], l, next)
			request_fail(cl, rt_list_entry(l, struct cl_request, in), why);
	complete_run(cl);
}

void session_closed(struct cl *cl, int why)
{
	session_stop(cl, why);
	if (!cl->over)
		watch_end_all(cl);
	if (!cl->over)
		session_tell(cl, PANDO_STATE_CLOSED);
}

void session_ended(struct cl *cl)
{
	struct cl_settle *s = &cl->settle;
	/* Left by an earlier session still: then nothing was sent in the one that has ended now. */
	bool numbered = !rt_list_empty(&s->requests);
	if (!numbered) {
		s->session_id = cl->session_id;
		memcpy(s->passwd, cl->passwd, sizeof s->passwd);
		s->from = 1;
	}
	rt_list_each (&cl->waiting, l, next) {
		struct cl_request *r = rt_list_entry(l, struct cl_request, in);
		rt_list_remove(l);
		numbered = numbered || r->number != 0;
		/* an identity is the client's, not the session's */
		rt_list_append(r->op == WIRE_OP_AUTH ? &cl->identities : &s->requests, l);
	}
	dial_close_all(cl); /* their handshakes name this session */
	atomic_set64(&cl->session_id, 0);
	lease_end(cl);
	cl->writable_once = false;
	session_tell(cl, PANDO_STATE_EXPIRED);
	if (!cl->over)
		watch_end_all(cl);
	if (!cl->over && !numbered)
		settle_rest(cl, 0, true);
}

/* --- what became of the writes of a session that has ended */

static void ask_results(struct cl *cl)
{
	struct cl_settle *s = &cl->settle;
	struct wire_results_request b = { s->session_id, rt_slice_of(s->passwd, CL_PASSWD_BYTES),
		s->from };
	struct cl_request *r;
	struct rt_writer w;
	if (request_new(&cl->config, WIRE_OP_PANDO_RESULTS, wire_results_request_size(&b), &r,
		    &w) != 0) {
		session_lost(cl, PANDO_REASON_OTHER, "out of memory"); /* again later */
		return;
	}
	wire_results_request_encode(&w, &b);
	rt_list_append(&cl->first, &r->in);
}

static void take_result(struct cl *cl, const struct wire_write_result *one)
{
	while (!cl->over && !rt_list_empty(&cl->settle.requests)) {
		struct cl_request *r =
			rt_list_entry(cl->settle.requests.next, struct cl_request, in);
		if (r->number > one->number)
			return;
		if (r->number == one->number) {
			struct wire_reply_header h = { .zxid = one->zxid, .err = one->err };
			size_t at = one->answer.p != NULL ? (size_t)(one->answer.p - cl->in.p) : 0;
			reply_tell(cl, r, &h, cl->in.p + at, one->answer.len);
			return;
		}
		if (r->number == 0)
			r->flags &= (uint16_t)~REQUEST_SENT;
		request_fail(cl, r, PANDO_SESSION_EXPIRED);
		complete_run(cl);
	}
}

void session_results(struct cl *cl, const struct wire_reply_header *h, uint8_t *body, size_t len)
{
	struct rt_reader r = rt_reader_of(body, len);
	struct wire_results_response a;
	if (h->err != 0 || wire_results_response_decode(&r, &a) != 0) {
		settle_rest(cl, 0, false); /* asked too late, or a server that does not know */
	} else {
		struct rt_reader list = rt_reader_of_vec(a.results);
		int64_t last = 0;
		for (int32_t i = 0; i < a.results.count && !cl->over; i++) {
			struct wire_write_result one;
			(void)wire_write_result_decode(&list, &one);
			last = one.number;
			take_result(cl, &one);
		}
		if (cl->over)
			return;
		if (last >= cl->settle.from && last < a.last_number) {
			cl->settle.from = last + 1;
			ask_results(cl);
			return;
		}
		settle_rest(cl, a.last_number, a.ended);
	}
	if (!cl->over && cl->phase == CL_LIVE)
		session_begin(cl);
}

/* --- the beginning of one */

void session_begin(struct cl *cl)
{
	rt_list_move(&cl->first, &cl->identities);
	if (cl->lease.proving_ms == 0) /* no resumed session awaits its proof: L4 in cl_lease.c */
		session_ready(cl);
}

void session_ready(struct cl *cl)
{
	if (watch_resume(cl, &cl->first) != 0) {
		session_lost(cl, PANDO_REASON_OTHER, "out of memory"); /* again later */
		return;
	}
	cl->ready = true;
	bool again = cl->told_session == cl->session_id;
	cl->told_session = cl->session_id;
	session_tell(cl, again ? PANDO_STATE_RECONNECTED : PANDO_STATE_CONNECTED);
	rt_list_each (&cl->waiters, l, next)
		request_fail(cl, rt_list_entry(l, struct cl_request, in), PANDO_OK);
	complete_run(cl);
}

void session_watches(struct cl *cl, int err)
{
	if (err == PANDO_UNIMPLEMENTED) { /* before 3.6; the next connection sets the others */
		watch_end_lasting(cl);
		return;
	}
	if (err != 0) {
		watch_end_all(cl); /* there is no way to set them here */
		return;
	}
	if (!rt_list_empty(&cl->first) || !rt_list_empty(&cl->sent_watch))
		return;
	watch_replayed(cl);
	if (!cl->extended)
		watch_missed(cl);
}

void session_renumber(struct cl *cl, int64_t applied)
{
	rt_list_each (&cl->waiting, l, next) {
		struct cl_request *r = rt_list_entry(l, struct cl_request, in);
		if (r->number <= applied)
			continue;
		r->number = 0;
		r->flags &= (uint16_t)~REQUEST_SENT;
	}
	cl->last_number = applied;
}

/* The server's announcement as bits of enum pando_feature. Bits from later releases are ignored. */
static unsigned announced_features(const struct wire_connect_extension *e)
{
	uint32_t bits = e->has_features ? e->features : 0;
	return (bits & WIRE_FEATURE_PAGES ? PANDO_PAGES : 0u) |
	       (bits & WIRE_FEATURE_TRANSACTIONS ? PANDO_TRANSACTIONS : 0u) |
	       (bits & WIRE_FEATURE_GRACE ? PANDO_GRACE : 0u) |
	       (bits & WIRE_FEATURE_HISTORY ? PANDO_HISTORY : 0u) |
	       (bits & WIRE_FEATURE_AMEND ? PANDO_AMEND : 0u) |
	       (bits & WIRE_FEATURE_MIXED_PIPELINES ? PANDO_MIXED_PIPELINES : 0u) |
	       (bits & WIRE_FEATURE_GUARDS ? PANDO_GUARDS : 0u) |
	       (bits & WIRE_FEATURE_TEMPLATES ? PANDO_TEMPLATES : 0u) |
	       (bits & WIRE_FEATURE_ALL_EPHEMERALS ? PANDO_ALL_EPHEMERALS : 0u) |
	       (bits & WIRE_FEATURE_ROLE_RANGES ? PANDO_ROLE_RANGES : 0u) |
	       (bits & WIRE_FEATURE_COMMANDS ? PANDO_COMMANDS : 0u) |
	       (bits & WIRE_FEATURE_KEYSPACES ? PANDO_KEYSPACES : 0u);
}

/* What any accepted handshake proves, whether or not its connection is used. */
static void take_lease(struct cl *cl, const struct wire_connect_response *a,
	const struct wire_connect_extension *e)
{
	bool same_session = a->session_id == cl->session_id;
	memcpy(cl->passwd, a->passwd.p, CL_PASSWD_BYTES);
	atomic_set64(&cl->session_id, a->session_id);
	__atomic_store_n(&cl->timeout_ms, a->timeout_ms, __ATOMIC_RELAXED);
	cl->writable_once = cl->writable_once || !a->read_only;
	unsigned features = (cl->extended ? PANDO_EXACTLY_ONCE | PANDO_ALL_EVENTS : 0) |
			    (a->read_only ? PANDO_READ_ONLY_SERVER : 0) | announced_features(e);
	__atomic_store_n(&cl->features, features, __ATOMIC_RELAXED);
	lease_begin(cl, same_session);
}

static void take_session(struct cl *cl, const struct wire_connect_response *a,
	const struct wire_connect_extension *e)
{
	if (a->session_id != cl->told_session)
		cl->answered_number = e->last_number; /* somebody else's, so far */
	if (cl->extended)
		session_renumber(cl, e->last_number);
	cl->frame_bytes = e->frame_bytes > 0 ? (uint32_t)e->frame_bytes : 0;
	cl->heard_ms = cl->now_ms;
	send_window_begin(cl);
	cl->probe_pause_ms = 1000;
	cl->probe_due_ms = cl->now_ms + cl->probe_pause_ms;
	cl->phase = CL_LIVE;
	cl->xid = 0;
}

/* The server closes this connection, and the next one makes a session. A server at a role's limit ends
 * each new one unserved, and every attempt costs it three entries of its log. */
static void take_expiry(struct cl *cl)
{
	enum { PROMPT_RENEWALS = 2 };
	bool refused = ++cl->sessions_ended > PROMPT_RENEWALS;
	session_lost(cl, refused ? PANDO_REASON_SESSIONS : PANDO_REASON_OTHER,
		refused ? "the server ends each new session" : "the session has ended");
	cl->failures = 0;
	cl->pause_until_ms =
		cl->now_ms + (refused ? dial_backoff_ms(cl, cl->sessions_ended - PROMPT_RENEWALS) : 0);
	session_ended(cl);
}

static const char *refusal_text(int32_t notice)
{
	switch (notice) {
	case WIRE_NOTICE_NO_LEADER:
		return "the server is not serving: it has no quorum";
	case WIRE_NOTICE_CLIENT_AHEAD:
		return "the server has older data than this client has seen";
	case WIRE_NOTICE_MAX_SESSIONS:
		return "the server is not serving new sessions: it has reached maxSessions";
	default:
		return "the server is not serving";
	}
}

bool session_shaken(struct cl *cl, struct cl_attempt *attempt, uint8_t *frame, size_t len)
{
	struct rt_reader r = rt_reader_of(frame, len);
	struct wire_connect_response a;
	struct wire_connect_extension e = { 0 };
	struct wire_connect_notice n;
	if (len == WIRE_CONNECT_NOTICE_BYTES && wire_connect_notice_decode(&r, &n) == 0) {
		if (n.notice == WIRE_NOTICE_PROPOSED) {
			dial_take_receipt(cl, attempt);
			return true;
		}
		dial_close(cl, attempt, PANDO_REASON_NOT_SERVING, refusal_text(n.notice));
		attempt->link.declined = true;
		return true;
	}
	if (wire_connect_response_decode(&r, &a) != 0)
		return false;
	cl->extended = a.protocol_version == WIRE_PANDO_PROTOCOL;
	if (cl->extended && wire_connect_extension_decode(&r, &e) != 0)
		return false;
	bool attach = session_is_resumable(cl);
	if (a.timeout_ms <= 0 || a.session_id == 0) {
		if (!attach)
			return false;
		dial_choose(cl, attempt);
		take_expiry(cl);
		return true;
	}
	if (a.passwd.p == NULL || a.passwd.len != CL_PASSWD_BYTES ||
		(a.read_only && !cl->config.read_only))
		return false;
	bool is_resumed = attach && a.session_id == cl->session_id;
	cl->spoke_ms = attempt->since_ms;
	take_lease(cl, &a, &e);
	if (is_resumed && dial_yields(cl, attempt))
		return true;
	dial_choose(cl, attempt);
	take_session(cl, &a, &e);
	if (login_is_set(cl))
		login_begin(cl);
	else
		session_resume(cl);
	return true;
}

void session_resume(struct cl *cl)
{
	if (!rt_list_empty(&cl->settle.requests)) {
		if (cl->extended) {
			/* a server that requires a login answers nothing before it */
			rt_list_move(&cl->first, &cl->identities);
			ask_results(cl);
			return;
		}
		settle_rest(cl, 0, false);
		if (cl->over || cl->phase != CL_LIVE)
			return;
	}
	session_begin(cl);
}
