/* Connections and what they mean for the session:
 *
 *     IDLE --start--> PAUSE --time--> OPENING --opened--> SHAKING --accepted--> LIVE
 *                       ^_________________________________|______________________|   lost, refused, too slow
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

/* --- which server, and when */

/* While the lease runs: the time for an address that refuses, and the most for one that is silent. */
enum { HURRIED_MS = 200, HURRIED_OPENING_MAX_MS = 800 };

/* 100 ms, doubled each round, up to 5 s; half of it by chance. */
static int64_t backoff_ms(struct cl *cl, uint32_t rounds)
{
	int64_t ms = lease_limit_backoff_ms(cl, rounds > 6 ? 5000 : 50 << rounds);
	return ms / 2 + (int64_t)rt_rand_below(&cl->rand, (uint64_t)ms / 2 + 1);
}

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }
static int64_t most(int64_t a, int64_t b) { return a > b ? a : b; }

/* Too few addresses for an ensemble. They may be a load balancer's, where each attempt draws a server. */
static bool may_be_balanced(const struct cl *cl) { return cl->config.servers < 3; }

/* The server that has fallen silent may be drawn again and again, so the rest of the lease must do for many draws. */
static bool must_redraw(const struct cl *cl)
{
	return may_be_balanced(cl) && cl->lease.fell_silent && cl->until_ms > cl->now_ms;
}

/* A holder must stop in the last third of its lease. So from well before that until the lease ends, attempts follow
 * each other closely. At other times a crowd of clients leaves the members in peace. */
static int64_t limit_pause_ms(struct cl *cl, int64_t pause_ms)
{
	int64_t left_ms = cl->until_ms - cl->now_ms;
	if (left_ms <= 0 || pause_ms == 0)
		return pause_ms;
	int64_t period_ms = HURRIED_MS - (int64_t)rt_rand_below(&cl->rand, HURRIED_MS / 4);
	int64_t hurry_ms = lease_length_ms(cl) / 3 + HURRIED_OPENING_MAX_MS * (int64_t)cl->config.servers;
	return least(pause_ms, most(cl->attempt_since_ms + period_ms - cl->now_ms, left_ms - hurry_ms));
}

static void attempt_next(struct cl *cl)
{
	bool all_failed = cl->failures > cl->config.servers;
	int64_t pause = all_failed ? backoff_ms(cl, cl->failures / cl->config.servers) : 0;
	if (must_redraw(cl))
		pause = least(pause, most(cl->phase_until_ms - cl->now_ms, 0));
	cl->failures++;
	cl->phase = CL_PAUSE;
	cl->pause_until_ms = cl->now_ms + most(limit_pause_ms(cl, pause), 0);
}

void session_shuffle(struct cl *cl)
{
	for (uint32_t i = 0; i < cl->config.servers; i++) {
		uint32_t at = (uint32_t)rt_rand_below(&cl->rand, i + 1);
		cl->order[i] = cl->order[at];
		cl->order[at] = i;
	}
}

/* The time for one attempt. The servers share each deadline, so that silent ones leave time for the
 * others. It grows with every round in which nobody was that quick. */
static int64_t attempt_ms(const struct cl *cl)
{
	enum { USUAL_MIN_MS = 1000, MIN_MS = 100, MAX_MS = 30000 };
	uint32_t servers = cl->config.servers;
	int64_t ms = least(lease_length_ms(cl) / 3, cl->timeout_ms / (int64_t)servers);
	if (cl->until_ms > cl->now_ms && servers > 1) /* one of them has just failed */
		ms = least(ms, (cl->until_ms - cl->now_ms) / (servers - 1));
	ms = ms < USUAL_MIN_MS ? USUAL_MIN_MS : ms;
	if (cl->config.connect_timeout_ms != 0 && servers > 1)
		ms = least(ms, cl->config.connect_timeout_ms / (int64_t)servers);
	int64_t min_ms = cl->told_session != 0 ? USUAL_MIN_MS : MIN_MS;
	ms = (ms < min_ms ? min_ms : ms) * (1 + cl->failures / servers);
	if (cl->until_ms > cl->now_ms && !may_be_balanced(cl)) /* quick refusals say nothing of slowness */
		ms = least(ms, most((cl->until_ms - cl->now_ms) / 2, USUAL_MIN_MS + 2 * cl->handshake_ms));
	return least(lease_limit_handshake_ms(cl, ms), MAX_MS);
}

/* Behind a balancer, attempts begin short and grow with the time that they have taken together. So there are many, and
 * a slow server still gets its time. A handshake is a write, so without receipts each must leave time for one. */
static void set_attempt_deadline(struct cl *cl)
{
	enum { REDRAW_MIN_MS = 200, OPENING_MIN_MS = 1000 };
	int64_t ms = attempt_ms(cl), spent_ms = cl->attempt_since_ms - cl->unconnected_since_ms;
	int64_t write_ms = cl->gets_receipts ? 0 : 2 * cl->handshake_ms;
	if (must_redraw(cl))
		ms = least(ms, most(REDRAW_MIN_MS + 3 * cl->opening_ms + write_ms, spent_ms / 4));
	else if (may_be_balanced(cl) && cl->phase == CL_OPENING)
		ms = least(ms, most(OPENING_MIN_MS + cl->opening_ms, spent_ms));
	/* A host that is switched off must not use up the lease. A distant one gets its time in a later round. */
	int64_t round = least((most(cl->failures, 1) - 1) / cl->config.servers, 2);
	_Static_assert(HURRIED_MS << 2 == HURRIED_OPENING_MAX_MS, "the third round has the most");
	if (cl->phase == CL_OPENING && cl->until_ms > cl->now_ms)
		ms = least(ms, (HURRIED_MS << round) + 2 * cl->opening_ms);
	cl->phase_until_ms = cl->attempt_since_ms + ms;
}

void session_connect(struct cl *cl)
{
	cl->link.id++;
	cl->link.wanted = true;
	cl->link.probe = false;
	cl->link.server = cl->order[cl->order_at];
	cl->order_at = (cl->order_at + 1) % cl->config.servers;
	cl->phase = CL_OPENING;
	cl->attempt_since_ms = cl->now_ms;
	set_attempt_deadline(cl);
}

void cl_set_servers(struct cl *cl, uint32_t count, uint32_t current, int64_t now_ms)
{
	ASSERT(current < count);
	uint32_t *order = cl_resize(cl->order, count * sizeof *order);
	if (order == NULL)
		return;
	cl->now_ms = now_ms;
	cl->order = order;
	cl->config.servers = count;
	cl->link.server = current;
	session_shuffle(cl);
	for (uint32_t i = 0; i < count; i++)
		if (order[i] == current)
			cl->order_at = (i + 1) % count; /* all others come first */
	if (cl->phase == CL_OPENING) {
		cl->attempt_since_ms = now_ms;
		set_attempt_deadline(cl);
	}
}

void cl_opened(struct cl *cl, int64_t now_ms)
{
	cl->now_ms = now_ms;
	if (cl->phase != CL_OPENING)
		return;
	cl->phase = CL_SHAKING;
	cl->opening_ms = now_ms - cl->attempt_since_ms;
	set_attempt_deadline(cl);
	cl->spoke_ms = cl->heard_ms = now_ms;
	/* a session that only a read-only server has seen means nothing to others */
	bool attach = cl->session_id != 0 && cl->writable_once;
	/* until_ms rests on the timeout that was granted. The reply may be lost, so this must not shorten it. */
	bool raised = attach && cl->timeout_ms > cl->config.session_timeout_ms;
	struct wire_connect_request b = {
		.protocol_version = WIRE_PANDO_PROTOCOL,
		.last_zxid_seen = cl->last_zxid,
		.timeout_ms = raised ? cl->timeout_ms : cl->config.session_timeout_ms,
		.session_id = attach ? cl->session_id : 0,
		.passwd = rt_slice_of(cl->passwd, CL_PASSWD_BYTES),
		.has_read_only = true,
		.read_only = cl->config.read_only,
	};
	struct rt_writer w = rt_writer_of(cl->out.p, OUT_BYTES);
	rt_put_u32(&w, (uint32_t)wire_connect_request_size(&b) + WIRE_CONNECT_OPTIONS_BYTES);
	wire_connect_request_encode(&w, &b);
	wire_connect_options_encode(&w, &(struct wire_connect_options){ must_redraw(cl) });
	cl->out.at = 0;
	cl->out.len = (size_t)(w.p - cl->out.p);
	cl->out.put = cl->out.len;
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

void session_lost(struct cl *cl, const char *why)
{
	bool live = cl->phase == CL_LIVE;
	cl->link.id++;
	cl->link.why = why;
	cl->link.declined = false;
	cl->link.wanted = cl->link.probe = false;
	cl->in = (struct cl_in){ .p = cl->in.p, .cap = cl->in.cap };
	struct cl_out out = cl->out;
	cl->out = (struct cl_out){ .p = out.p };
	cl->ping_ms = 0;
	cl->want_ping = cl->ready = false;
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
	if (live) {
		watch_link_lost(cl);
		cl->unconnected_since_ms = cl->now_ms;
	}
	struct rt_list again;
	rt_list_init(&again);
	rt_list_move(&again, &cl->later);
	rt_list_each (&cl->sent, l, next)
		sort_out(cl, rt_list_entry(l, struct cl_request, in), out.went, &again);
	rt_list_move(&again, &cl->waiting);
	rt_list_move(&cl->waiting, &again);
	attempt_next(cl);
	if (live && (cl->state == PANDO_STATE_CONNECTED || cl->state == PANDO_STATE_RECONNECTED))
		session_tell(cl, PANDO_STATE_SUSPENDED);
	complete_run(cl);
}

void cl_lost(struct cl *cl, int64_t now_ms)
{
	cl->now_ms = now_ms;
	session_lost(cl, NULL);
}

void session_declined(struct cl *cl, const char *why)
{
	session_lost(cl, why);
	cl->link.declined = true;
}

void session_sent_away(struct cl *cl, int32_t op)
{
	/* Watches that are to be set again have an end of their own: session_watches. */
	if (op != WIRE_OP_SET_WATCHES2)
		cl->ops_unknown |= newer_op(op);
	cl->sent_away = true;
	session_lost(cl, "the server closed the connection on an unsupported operation");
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
	cl->link.id++;
	cl->link.wanted = cl->link.probe = false;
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
		session_lost(cl, "out of memory"); /* again later */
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
	if (watch_resume(cl, &cl->first) != 0) {
		session_lost(cl, "out of memory"); /* again later */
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
	       (bits & WIRE_FEATURE_ROLE_RANGES ? PANDO_ROLE_RANGES : 0u) |
	       (bits & WIRE_FEATURE_COMMANDS ? PANDO_COMMANDS : 0u) |
	       (bits & WIRE_FEATURE_KEYSPACES ? PANDO_KEYSPACES : 0u);
}

static void take_session(struct cl *cl, const struct wire_connect_response *a,
	const struct wire_connect_extension *e)
{
	bool same_session = a->session_id == cl->session_id;
	memcpy(cl->passwd, a->passwd.p, CL_PASSWD_BYTES);
	atomic_set64(&cl->session_id, a->session_id);
	__atomic_store_n(&cl->timeout_ms, a->timeout_ms, __ATOMIC_RELAXED);
	if (a->session_id != cl->told_session)
		cl->answered_number = e->last_number; /* somebody else's, so far */
	if (cl->extended)
		session_renumber(cl, e->last_number);
	cl->frame_bytes = e->frame_bytes > 0 ? (uint32_t)e->frame_bytes : 0;
	cl->writable_once = cl->writable_once || !a->read_only;
	unsigned features = (cl->extended ? PANDO_EXACTLY_ONCE | PANDO_ALL_EVENTS : 0) |
			    (a->read_only ? PANDO_READ_ONLY_SERVER : 0) | announced_features(e);
	__atomic_store_n(&cl->features, features, __ATOMIC_RELAXED);
	cl->gets_receipts = e->has_features && (e->features & WIRE_FEATURE_NOTICES) != 0;
	cl->handshake_ms = cl->now_ms - cl->spoke_ms;
	lease_begin(cl, same_session);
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
	session_lost(cl, refused ? "the server ends each new session" : "the session has ended");
	cl->failures = 0;
	cl->pause_until_ms =
		cl->now_ms + (refused ? backoff_ms(cl, cl->sessions_ended - PROMPT_RENEWALS) : 0);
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

/* After a receipt, another attempt would only queue a second write behind this one. But the member may yet turn out to
 * be cut off, so it does not get the whole lease. */
static void take_notice(struct cl *cl, int32_t notice)
{
	int64_t ms = most((cl->until_ms - cl->attempt_since_ms) / 2, 2 * cl->handshake_ms);
	if (notice == WIRE_NOTICE_PROPOSED)
		cl->phase_until_ms =
			most(cl->phase_until_ms, cl->attempt_since_ms + least(ms, attempt_ms(cl)));
	else
		session_declined(cl, refusal_text(notice));
}

bool session_shaken(struct cl *cl, uint8_t *frame, size_t len)
{
	struct rt_reader r = rt_reader_of(frame, len);
	struct wire_connect_response a;
	struct wire_connect_extension e = { 0 };
	struct wire_connect_notice n;
	if (len == WIRE_CONNECT_NOTICE_BYTES && wire_connect_notice_decode(&r, &n) == 0) {
		take_notice(cl, n.notice);
		return true;
	}
	if (wire_connect_response_decode(&r, &a) != 0)
		return false;
	cl->extended = a.protocol_version == WIRE_PANDO_PROTOCOL;
	if (cl->extended && wire_connect_extension_decode(&r, &e) != 0)
		return false;
	bool attach = cl->session_id != 0 && cl->writable_once;
	if (a.timeout_ms <= 0 || a.session_id == 0) {
		if (!attach)
			return false;
		take_expiry(cl);
		return true;
	}
	if (a.passwd.p == NULL || a.passwd.len != CL_PASSWD_BYTES ||
		(a.read_only && !cl->config.read_only))
		return false;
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
