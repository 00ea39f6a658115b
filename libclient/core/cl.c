/* The machine's outside: bytes in and out, the queue of requests, times. Rules that the parts rely on:
 *
 * I1  A request stands in exactly one list: waiting -> sent -> answered, and back to waiting when its
 * connection breaks.
 * I2  `sent` is in the order in which the frames went out, so its first is whose answer comes next.
 * I3  A request is taken out of its list before its caller is told, so a callback finds everything in order.
 * I4  After any callback the machine may be over; then nothing is touched but what cl_close left for the last
 * words.
 * I5  A ZooKeeper that is asked for what it does not know says so ahead of all that it has not answered yet,
 * and closes the connection. So the first request of each newer kind goes out when `sent` is empty, and nothing
 * behind it until it is answered: nobody else's outcome is lost. What was refused is not asked again, until a
 * connection ends for another reason: then the servers may be newer ones. */
#include "libclient/core/cl.h"

#include <string.h>

#include "libclient/core/cl_int.h"

/* --- life */

static void lists_init(struct cl *cl)
{
	struct rt_list *lists[] = { &cl->first, &cl->waiting, &cl->sent, &cl->sent_auth,
		&cl->sent_watch, &cl->later, &cl->identities, &cl->waiters, &cl->completed,
		&cl->settle.requests, &cl->timers };
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
		rt_list_init(lists[i]);
	watches_init(cl);
}

struct cl *cl_new(const struct cl_config *config)
{
	ASSERT(config->servers > 0);
	struct cl *cl = cl_alloc0(sizeof *cl);
	if (cl == NULL)
		return NULL;
	cl->config = *config;
	lists_init(cl);
	rt_rand_seed(&cl->rand, config->seed);
	cl->state = PANDO_STATE_CONNECTING;
	cl->timeout_ms = config->session_timeout_ms;
	cl->session_id = config->session_id;
	cl->writable_once = cl->may_own_nodes = config->session_id != 0;
	memcpy(cl->passwd, config->passwd, sizeof cl->passwd);
	cl->order = cl_alloc(config->servers * sizeof *cl->order);
	cl->in.p = cl_alloc(IN_BYTES);
	cl->in.cap = IN_BYTES;
	cl->out.p = cl_alloc(OUT_BYTES);
	if (cl->order == NULL || cl->in.p == NULL || cl->out.p == NULL ||
		cl_make_end(config, &cl->farewell) != 0) {
		cl_free(cl);
		return NULL;
	}
	cl->dial.answer.server = CL_NO_SERVER;
	dial_shuffle(cl);
	return cl;
}

static void free_all(struct rt_list *list)
{
	rt_list_each (list, l, next)
		cl_request_free(rt_list_entry(l, struct cl_request, in));
	rt_list_init(list);
}

void cl_free(struct cl *cl)
{
	if (cl == NULL)
		return;
	struct rt_list *lists[] = { &cl->first, &cl->waiting, &cl->sent, &cl->sent_auth,
		&cl->sent_watch, &cl->later, &cl->identities, &cl->waiters, &cl->completed,
		&cl->settle.requests };
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
		free_all(lists[i]);
	rt_list_each (&cl->timers, l, next)
		cl_release(rt_list_entry(l, struct pando_timer, all));
	watches_done(cl);
	if (cl->farewell != NULL)
		cl_request_free(cl->farewell);
	if (cl->torn != NULL)
		cl_request_free(cl->torn);
	cl_release(cl->order);
	cl_release(cl->in.p);
	cl_release(cl->out.p);
	cl_release(cl->scratch);
	cl_release(cl);
}

const struct cl_config *cl_config(const struct cl *cl) { return &cl->config; }

void cl_start(struct cl *cl, int64_t now_ms)
{
	ASSERT(cl->phase == CL_IDLE);
	cl->now_ms = now_ms;
	dial_begin(cl);
	dial_tick(cl);
}

struct cl_link cl_link(const struct cl *cl, uint32_t slot) { return cl->dial.attempts[slot].link; }
uint32_t cl_links_version(const struct cl *cl) { return cl->dial.version; }
uint32_t cl_slot(const struct cl *cl) { return cl->dial.slot; }
struct cl_probe cl_probe(const struct cl *cl) { return cl->probe; }
bool cl_over(const struct cl *cl) { return cl->over; }
bool cl_may_own_nodes(const struct cl *cl) { return cl->may_own_nodes; }

enum pando_state cl_state(const struct cl *cl)
{
	return __atomic_load_n(&cl->state, __ATOMIC_RELAXED);
}
int64_t cl_session_id(const struct cl *cl)
{
	return __atomic_load_n(&cl->session_id, __ATOMIC_RELAXED);
}
unsigned cl_features(const struct cl *cl)
{
	return __atomic_load_n(&cl->features, __ATOMIC_RELAXED);
}

int32_t cl_session_timeout_ms(const struct cl *cl)
{
	return __atomic_load_n(&cl->timeout_ms, __ATOMIC_RELAXED);
}

int64_t cl_session_until_ms(const struct cl *cl)
{
	return __atomic_load_n(&cl->until_ms, __ATOMIC_RELAXED);
}

void cl_session_passwd(const struct cl *cl, uint8_t *ret_passwd)
{
	memcpy(ret_passwd, cl->passwd, CL_PASSWD_BYTES);
}

/* --- requests come and go */

bool cl_admit(struct cl *cl, struct cl_request *r)
{
	size_t before = __atomic_fetch_add(&cl->queue_bytes, r->bytes, __ATOMIC_RELAXED);
	if (before != 0 && before + r->bytes > cl->config.queue_bytes) {
		__atomic_fetch_sub(&cl->queue_bytes, r->bytes, __ATOMIC_RELAXED);
		return false;
	}
	r->flags |= REQUEST_COUNTED;
	return true;
}

static void uncount(struct cl *cl, struct cl_request *r)
{
	if (r->flags & REQUEST_COUNTED)
		__atomic_fetch_sub(&cl->queue_bytes, r->bytes, __ATOMIC_RELAXED);
	r->flags &= (uint16_t)~REQUEST_COUNTED;
}

void request_drop(struct cl *cl, struct cl_request *r)
{
	rt_list_remove(&r->in);
	due_remove(&cl->due, &r->due);
	watch_end(cl, r, PANDO_CLOSED);
	if (cl->out.writing == r)
		cl->out.writing = NULL;
	uncount(cl, r);
	cl_request_free(r);
}

static bool is_fenced(const struct cl_request *r) { return r->parts != NULL && r->parts->holder != 0; }

/* Sent now, it would probably go into a dead connection, and nobody could say that it was not applied. */
static bool has_lost_its_lock(const struct cl *cl, const struct cl_request *r, int64_t now_ms)
{
	return is_fenced(r) && r->number == 0 && !(r->flags & REQUEST_SENT) &&
	       (r->parts->holder != cl->session_id || now_ms >= cl_session_safe_until_ms(cl));
}

/* The caller gets its result; the request stays. */
static void tell(struct cl *cl, struct cl_request *r, const struct pando_reply *reply)
{
	static const struct pando_reply not_held = { .result = PANDO_NOT_HELD };
	if (is_fenced(r) && reply->result == PANDO_SESSION_EXPIRED)
		reply = &not_held;
	pando_done_fn *done = r->done;
	r->done = NULL;
	r->flags |= REQUEST_ANSWERED;
	due_remove(&cl->due, &r->due);
	watch_end(cl, r, reply->result);
	if (done == NULL)
		return;
	void *arg = r->arg;
	bool gated = is_gated(cl, &r->post);
	if (gated)
		(void)cl->config.enter(cl->config.gate, NULL);
	done(cl->config.handle, reply, arg);
	if (gated)
		cl->config.leave(cl->config.gate, false);
}

void request_reply(struct cl *cl, struct cl_request *r, const struct pando_reply *reply)
{
	rt_list_remove(&r->in); /* I3 */
	bool keep = r->op == WIRE_OP_AUTH && reply->result == PANDO_OK;
	if (keep) {
		r->flags |= REQUEST_ACCEPTED;
		uncount(cl, r); /* or logins could fill the queue for good */
		rt_list_append(&cl->identities, &r->in);
	}
	tell(cl, r, reply);
	if (!keep)
		request_drop(cl, r);
}

void request_fail(struct cl *cl, struct cl_request *r, int why)
{
	rt_list_remove(&r->in);
	r->why = why;
	rt_list_append(&cl->completed, &r->in);
}

static struct pando_reply outcome(const struct cl_request *r)
{
	if (r->op == WIRE_OP_CLOSE_SESSION &&
		(r->why == PANDO_CLOSED || r->why == PANDO_SESSION_EXPIRED))
		return (struct pando_reply){ .result = PANDO_OK }; /* that is what it wanted */
	if (r->flags & REQUEST_WRITE && r->flags & (REQUEST_SENT | REQUEST_FLYING))
		return (struct pando_reply){ .result = PANDO_UNKNOWN, .cause = r->why };
	return (struct pando_reply){ .result = r->why };
}

void complete_run(struct cl *cl)
{
	while (!rt_list_empty(&cl->completed)) {
		struct cl_request *r = rt_list_entry(cl->completed.next, struct cl_request, in);
		rt_list_remove(&r->in);
		struct pando_reply reply = outcome(r);
		tell(cl, r, &reply);
		request_drop(cl, r);
	}
}

int cl_submit(struct cl *cl, struct cl_request *r, bool accepted, int64_t now_ms)
{
	int err = 0;
	if (cl->over || cl->ending)
		err = PANDO_CLOSED;
	else if (has_lost_its_lock(cl, r, now_ms))
		err = PANDO_NOT_HELD;
	else if (cl->stopped != 0)
		err = cl->stopped;
	else if (!accepted && !cl_admit(cl, r))
		err = PANDO_QUEUE_FULL;
	else if (!watch_begin(cl, r))
		err = PANDO_NO_MEMORY;
	if (err != 0 && accepted) {
		request_fail(cl, r, err);
		return 0;
	}
	if (err != 0) {
		request_drop(cl, r);
		return err;
	}
	r->serial = ++cl->submitted;
	if (r->op == WIRE_OP_PANDO_COMMAND) {
		command_begin(cl, r);
		request_drop(cl, r);
		return 0;
	}
	if (r->op == WIRE_OP_CLOSE_SESSION)
		cl->ending = true;
	if (r->op == WIRE_OP_AUTH)
		login_identity_added(cl);
	if (r->timeout_ms != PANDO_FOREVER)
		due_add(&cl->due, &r->due, now_ms + r->timeout_ms);
	if (r->op != CL_OP_WAIT)
		rt_list_append(&cl->waiting, &r->in);
	else if (cl->ready)
		request_fail(cl, r, PANDO_OK);
	else
		rt_list_append(&cl->waiters, &r->in);
	return 0;
}

/* A write that has a number stays, since numbers have no gaps. */
unsigned cl_withdraw(struct cl *cl, const void *arg, bool writes, unsigned limit)
{
	unsigned count = 0, flags = writes ? REQUEST_WRITE : 0;
	rt_list_each (&cl->waiting, l, next) {
		if (count == limit)
			break;
		struct cl_request *r = rt_list_entry(l, struct cl_request, in);
		if (r->arg == arg && r->post.guarded && r->number == 0 &&
			(r->flags & (REQUEST_WRITE | REQUEST_SENT)) == flags) {
			request_drop(cl, r);
			count++;
		}
	}
	return count;
}

/* Its time is over. What is on its way stays to meet its answer. */
static void time_out(struct cl *cl, struct cl_request *r)
{
	due_remove(&cl->due, &r->due);
	r->why = PANDO_TIMED_OUT;
	struct pando_reply reply = outcome(r);
	if (r->op == WIRE_OP_AUTH || r->op == WIRE_OP_CLOSE_SESSION || r->flags & REQUEST_FLYING) {
		tell(cl, r, &reply);
	} else {
		rt_list_remove(&r->in);
		tell(cl, r, &reply);
		request_drop(cl, r);
	}
}

/* --- out */

/* I5: whether this server may not know the operation. */
static bool is_doubtful(const struct cl *cl, const struct cl_request *r)
{
	return !cl->extended && (newer_op(r->op) & ~cl->ops_known) != 0;
}

static struct cl_request *next_to_send(struct cl *cl)
{
	if (cl->phase != CL_LIVE)
		return NULL;
	if (cl->over) {
		struct cl_request *last = cl->farewell_due ? cl->farewell : NULL;
		cl->farewell_due = false;
		cl->farewell = last != NULL ? NULL : cl->farewell; /* it is in `sent` from now on */
		return last;
	}
	if (cl->trying)
		return NULL;
	if (!rt_list_empty(&cl->first))
		return rt_list_entry(cl->first.next, struct cl_request, in);
	/* writes that the server has put off go first, and when no others are on their way */
	if (!rt_list_empty(&cl->later) && cl->numbered == 0) {
		rt_list_move(&cl->later, &cl->waiting);
		rt_list_move(&cl->waiting, &cl->later);
		session_renumber(cl, cl->answered_number);
	}
	if (!cl->ready || cl->is_draining || !rt_list_empty(&cl->later) || rt_list_empty(&cl->waiting))
		return NULL;
	struct cl_request *r = rt_list_entry(cl->waiting.next, struct cl_request, in);
	bool full = cl->extended && r->flags & REQUEST_WRITE && cl->numbered >= WIRE_UNANSWERED_MAX;
	bool wait = is_doubtful(cl, r) && !rt_list_empty(&cl->sent);
	return full || wait || !send_window_is_open(cl, r) ? NULL : r;
}

static int32_t next_xid(struct cl *cl) { return cl->xid = cl->xid < INT32_MAX ? cl->xid + 1 : 1; }

/* Writes what stands before the body, and returns where in r->frame the frame begins. */
static size_t frame_begin(struct cl *cl, struct cl_request *r)
{
	bool numbered = cl->extended &&
			(r->flags & REQUEST_WRITE || r->op == WIRE_OP_CLOSE_SESSION);
	size_t at = numbered ? 0 : NUMBER_BYTES;
	if (r->op == WIRE_OP_AUTH)
		r->xid = WIRE_XID_AUTH;
	else if (r->op == WIRE_OP_SET_WATCHES || r->op == WIRE_OP_SET_WATCHES2)
		r->xid = WIRE_XID_SET_WATCHES;
	else
		r->xid = next_xid(cl);
	if (r->op == WIRE_OP_CREATE && cl->extended)
		r->op = WIRE_OP_CREATE2; /* the same request, and its answer has the Stat */
	struct wire_request_header h = { r->xid, r->op };
	struct rt_writer w = rt_writer_of(r->frame + at, FRAME_ROOM - at);
	rt_put_u32(&w, (uint32_t)(FRAME_ROOM - at - 4 + r->body_len));
	wire_request_header_encode(&w, &h);
	if (numbered) {
		if (r->number == 0 && r->op != WIRE_OP_CLOSE_SESSION)
			r->number = ++cl->last_number;
		struct wire_write_number n = { r->number, cl->answered_number + 1 };
		wire_write_number_encode(&w, &n);
		cl->numbered += r->number != 0;
	}
	/* its last byte is `watch` */
	if (r->watch != NULL && r->watch_kind < WATCH_STAY && r->page_len == 0)
		r->frame[FRAME_ROOM + r->body_len - 1] = !watch_is_covered(r);
	return at;
}

/* As much of the frame that is being written as there is room for. */
static void write_some(struct cl *cl)
{
	struct cl_out *o = &cl->out;
	size_t left = FRAME_ROOM + o->writing->body_len - o->writing_at;
	size_t n = left < OUT_BYTES - o->len ? left : OUT_BYTES - o->len;
	memcpy(o->p + o->len, o->writing->frame + o->writing_at, n);
	o->len += n;
	o->put += n;
	o->writing_at += n;
	if (n == left)
		o->writing = NULL;
}

static int32_t send_sync(struct cl *cl)
{
	struct wire_request_header h = { next_xid(cl), WIRE_OP_SYNC };
	struct wire_sync_request b = { rt_slice_str("/") };
	size_t len = WIRE_REQUEST_HEADER_BYTES + wire_sync_request_size(&b);
	ASSERT(4 + len <= FRAME_ROOM); /* which there is room for */
	struct rt_writer w = rt_writer_of(cl->out.p + cl->out.len, 4 + len);
	rt_put_u32(&w, (uint32_t)len);
	wire_request_header_encode(&w, &h);
	wire_sync_request_encode(&w, &b);
	cl->out.len += 4 + len;
	cl->out.put += 4 + len;
	return h.xid;
}

static void send_one(struct cl *cl, struct cl_request *r)
{
	/* Linearizable reads behind this one that were made before now need no sync of their own. */
	if (r->flags & REQUEST_AFTER_SYNC && r->serial > cl->synced) {
		r->sync_xid = send_sync(cl);
		cl->synced = cl->submitted;
	}
	cl->out.writing = r;
	cl->out.writing_at = frame_begin(cl, r);
	r->end_at = cl->out.put + FRAME_ROOM + r->body_len - cl->out.writing_at;
	r->sent_ms = cl->spoke_ms = cl->now_ms;
	r->flags |= REQUEST_FLYING;
	cl->may_own_nodes |= (r->flags & REQUEST_EPHEMERAL) != 0;
	if (r->xid > 0)
		send_window_enter(cl, r);
	cl->trying = is_doubtful(cl, r);
	rt_list_remove(&r->in);
	rt_list_append(r->xid == WIRE_XID_AUTH          ? &cl->sent_auth
		       : r->xid == WIRE_XID_SET_WATCHES ? &cl->sent_watch
							: &cl->sent,
		&r->in);
	write_some(cl);
}

static void send_ping(struct cl *cl)
{
	struct wire_request_header h = { WIRE_XID_PING, WIRE_OP_PING };
	struct wire_ping_request b;
	bool has_body = lease_ping_body(cl, &b);
	uint32_t len = WIRE_REQUEST_HEADER_BYTES + (has_body ? WIRE_PING_REQUEST_BYTES : 0);
	struct rt_writer w = rt_writer_of(cl->out.p + cl->out.len, 4 + len);
	rt_put_u32(&w, len);
	wire_request_header_encode(&w, &h);
	if (has_body)
		wire_ping_request_encode(&w, &b);
	cl->out.len += 4 + len;
	cl->out.put += 4 + len;
	cl->spoke_ms = cl->now_ms;
	cl->ping_at = cl->out.put;
}

size_t cl_frame_bytes(const struct cl *cl) { return cl->frame_bytes; }

/* A request that this server would close the connection for. */
static bool too_long(const struct cl *cl, const struct cl_request *r)
{
	return cl->frame_bytes != 0 &&
	       !keys_frame_fits(r->body_len + FRAME_ROOM - 4, r->value_bytes, cl->frame_bytes);
}

/* A request that this server is known not to understand. */
static bool is_unsupported(const struct cl *cl, const struct cl_request *r)
{
	return (r->needs & ~cl->features) != 0 ||
	       (!cl->extended && (newer_op(r->op) & cl->ops_unknown) != 0);
}

size_t cl_output(struct cl *cl, uint32_t slot, const uint8_t **ret_bytes, int64_t now_ms)
{
	struct cl_out *o = &cl->out;
	cl->now_ms = now_ms;
	struct cl_attempt *a = &cl->dial.attempts[slot];
	if (a->stage != ATTEMPT_SESSION) {
		*ret_bytes = a->handshake.out + a->handshake.sent;
		return a->stage == ATTEMPT_SHAKING ? a->handshake.out_len - a->handshake.sent : 0;
	}
	if (o->at == o->len)
		o->at = o->len = 0;
	while (OUT_BYTES - o->len > FRAME_ROOM) {
		if (o->writing != NULL) {
			write_some(cl);
			continue;
		}
		/* A ZooKeeper that requires a login ends the session of whoever syncs before it. */
		if (cl->want_ping && (cl->ready || cl->extended || rt_list_empty(&cl->first))) {
			cl->want_ping = false;
			if (lease_needs_syncs(cl))
				cl->lease.sync_xid = send_sync(cl);
			else
				send_ping(cl);
			continue;
		}
		struct cl_request *r = next_to_send(cl);
		if (r == NULL || command_holds_back(cl, r))
			break;
		if (r->page_len != 0)
			page_prepare(cl, r);
		if (too_long(cl, r)) {
			request_fail(cl, r, PANDO_TOO_LARGE);
			continue;
		}
		if (has_lost_its_lock(cl, r, now_ms)) {
			request_fail(cl, r, PANDO_NOT_HELD);
			continue;
		}
		if (is_unsupported(cl, r)) {
			request_fail(cl, r, PANDO_UNIMPLEMENTED);
			continue;
		}
		send_one(cl, r);
	}
	*ret_bytes = o->p + o->at;
	return o->len - o->at;
}

void cl_sent(struct cl *cl, uint32_t slot, size_t bytes)
{
	struct cl_attempt *a = &cl->dial.attempts[slot];
	if (a->stage != ATTEMPT_SESSION) {
		ASSERT(bytes <= a->handshake.out_len - a->handshake.sent);
		a->handshake.sent += bytes;
		return;
	}
	ASSERT(bytes <= cl->out.len - cl->out.at);
	cl->out.at += bytes;
	cl->out.went += bytes;
}

/* --- in */

uint8_t *cl_room(struct cl *cl, uint32_t slot, size_t *ret_room)
{
	struct cl_in *in = &cl->in;
	struct cl_attempt *a = &cl->dial.attempts[slot];
	if (a->stage != ATTEMPT_SESSION)
		return handshake_room(&a->handshake, ret_room);
	/* one byte stays free: for the zero behind the last text */
	*ret_room = in->cap - 1 - in->len;
	return in->p + in->len;
}

/* An answer that is larger than the buffer: makes that larger, by no more than has arrived already. */
static bool in_grow(struct cl *cl, size_t need)
{
	struct cl_in *in = &cl->in;
	size_t cap = in->cap * 2 < need + 1 ? in->cap * 2 : need + 1;
	uint8_t *p = cl_resize(in->p, cap);
	if (p == NULL)
		return false;
	in->p = p;
	in->cap = cap;
	return true;
}

/* A frame that cannot be kept. Its header tells whose it was: that request ends without its answer, the rest
 * of the frame is passed over, and the connection goes on. */
static bool pass_over(struct cl *cl, uint8_t *frame, size_t len, int why)
{
	struct wire_reply_header h;
	wire_reply_header_load(frame, &h);
	if (h.xid == WIRE_XID_NOTIFICATION || cl->phase != CL_LIVE)
		return false;
	cl->in.skip = len;
	return reply_lost(cl, &h, why);
}

/* Serves whole frames. False when the connection is to be dropped. */
static bool serve(struct cl *cl)
{
	struct cl_in *in = &cl->in;
	uint32_t link = cl->dial.version;
	while (!cl->over && cl->dial.version == link) {
		size_t have = in->len - in->at;
		if (in->skip > 0) {
			size_t n = have < in->skip ? have : (size_t)in->skip;
			in->at += n;
			in->skip -= n;
			if (in->skip > 0)
				return true;
			continue;
		}
		if (have < 4)
			return true;
		uint32_t len = rt_load32(in->p + in->at);
		if (len > INT32_MAX)
			return false;
		if (have - 4 >= len) {
			uint8_t *frame = in->p + in->at + 4;
			in->at += 4 + (size_t)len;
			if (!(cl->phase == CL_LOGIN ? login_take(cl, frame, len) : reply_take(cl, frame, len)))
				return false;
			continue;
		}
		if (have < 4 + WIRE_REPLY_HEADER_BYTES || 4 + (size_t)len < in->cap)
			return true; /* there is room for the rest, once what was served is gone */
		int why = len > cl->config.reply_bytes ? PANDO_TOO_LARGE : 0;
		if (why == 0 && in->at == 0 && in->len + 1 == in->cap &&
			!in_grow(cl, 4 + (size_t)len))
			why = PANDO_NO_MEMORY;
		if (why == 0)
			return true;
		in->at += 4;
		if (!pass_over(cl, in->p + in->at, len, why))
			return false;
	}
	return true;
}

void cl_received(struct cl *cl, uint32_t slot, size_t bytes, int64_t now_ms)
{
	struct cl_in *in = &cl->in;
	cl->now_ms = now_ms;
	struct cl_attempt *a = &cl->dial.attempts[slot];
	if (a->stage != ATTEMPT_SESSION) {
		handshake_received(cl, a, bytes);
		return;
	}
	in->len += bytes;
	ASSERT(in->len < in->cap);
	uint32_t link = cl->dial.version;
	bool was_live = cl->phase == CL_LIVE;
	bool good = serve(cl);
	if (cl->over || cl->dial.version != link)
		return;
	if (!good) {
		session_lost(cl, PANDO_REASON_CLOSED, "malformed reply");
		return;
	}
	/* Events do not show that the server hears us. But bytes that end within a frame are a
	 * backlog, and the answer may be waiting behind it. */
	if (in->at < in->len || in->skip > 0 || !was_live)
		cl->heard_ms = now_ms;
	if (in->at > 0) {
		memmove(in->p, in->p + in->at, in->len - in->at);
		in->len -= in->at;
		in->at = 0;
	}
	if (in->len == 0 &&
		in->cap > 16 * IN_BYTES) { /* one large answer is no reason to keep so much */
		uint8_t *p = cl_resize(in->p, IN_BYTES);
		in->cap = p != NULL ? IN_BYTES : in->cap;
		in->p = p != NULL ? p : in->p;
	}
}

/* --- time */

static int64_t sooner(int64_t a, int64_t b) { return a < b ? a : b; }

int64_t cl_due_ms(const struct cl *cl)
{
	if (!rt_list_empty(&cl->completed))
		return 0;
	int64_t due = cl->due != NULL ? cl->due->at_ms : INT64_MAX;
	switch (cl->phase) {
	case CL_IDLE:
		return due;
	case CL_DIALING:
		return sooner(due, cl->dial.due_ms);
	case CL_LOGIN:
		return sooner(due, cl->phase_until_ms);
	case CL_LIVE:
		break;
	}
	if (cl->features & PANDO_READ_ONLY_SERVER && !cl->probe.wanted)
		due = sooner(due, cl->probe_due_ms);
	return sooner(due, cl->ping_ms != 0 ? lease_give_up_ms(cl) : lease_ping_due_ms(cl));
}

/* A server is silent for a third of the lease: a ping. Nothing for one more: another server, while there is
 * time. */
static void keep_alive(struct cl *cl)
{
	if (cl->ping_ms != 0) {
		if (cl->now_ms >= lease_give_up_ms(cl)) {
			lease_gave_up(cl);
			session_lost(cl, PANDO_REASON_UNREACHABLE, "the server stopped responding");
		}
	} else if (cl->now_ms >= lease_ping_due_ms(cl)) {
		cl->want_ping = true;
		cl->ping_ms =
			cl->now_ms; /* the wait begins, also when there is no room to send it */
	}
}

static void look_for_writable(struct cl *cl)
{
	if (!(cl->features & PANDO_READ_ONLY_SERVER) || cl->probe.wanted ||
		cl->now_ms < cl->probe_due_ms)
		return;
	cl->probe.wanted = true;
	cl->probe.server = cl->order[cl->order_at];
	cl->order_at = (cl->order_at + 1) % cl->config.servers;
}

void cl_probed(struct cl *cl, bool can_write, int64_t now_ms)
{
	cl->now_ms = now_ms;
	if (!cl->probe.wanted)
		return;
	cl->probe.wanted = false;
	cl->probe_pause_ms = cl->probe_pause_ms < 30000 ? cl->probe_pause_ms * 2 : 60000;
	cl->probe_due_ms = now_ms + cl->probe_pause_ms;
	if (can_write) { /* that one next */
		cl->order_at = (cl->order_at + cl->config.servers - 1) % cl->config.servers;
		cl->failures = 0;
		session_lost(cl, PANDO_REASON_OTHER, "the server is read-only and another one is writable");
	}
}

void cl_tick(struct cl *cl, int64_t now_ms)
{
	cl->now_ms = now_ms;
	complete_run(cl);
	while (!cl->over && cl->due != NULL && cl->due->at_ms <= now_ms) {
		struct cl_due *due = cl->due;
		if (due->kind == DUE_TIMER)
			timer_fire(cl, rt_list_entry(due, struct pando_timer, due));
		else
			time_out(cl, rt_list_entry(due, struct cl_request, due));
	}
	if (cl->over)
		return;
	if (cl->phase == CL_DIALING)
		dial_tick(cl);
	else if (cl->phase == CL_LOGIN && now_ms >= cl->phase_until_ms)
		login_lost(cl, cl->login.sent_identity ? "the login timed out" : "the SASL login timed out");
	else if (cl->phase == CL_LIVE)
		keep_alive(cl);
	if (cl->phase == CL_LIVE && !cl->over)
		look_for_writable(cl);
}

/* --- the end */

static void close_list(struct cl *cl, struct rt_list *list)
{
	while (!rt_list_empty(list)) {
		struct cl_request *r = rt_list_entry(list->next, struct cl_request, in);
		if (r != cl->out.writing) {
			request_fail(cl, r, PANDO_CLOSED);
			continue;
		}
		/* half of it is with the server: the rest has to follow before the last words can */
		rt_list_remove(&r->in);
		r->why = PANDO_CLOSED;
		struct pando_reply reply = outcome(r);
		cl->torn = r;
		tell(cl, r, &reply);
	}
}

void cl_close(struct cl *cl, bool end_session)
{
	if (cl->over)
		return;
	cl->over = true;
	struct rt_list *lists[] = { &cl->settle.requests, &cl->sent_auth, &cl->later, &cl->sent,
		&cl->first, &cl->waiting, &cl->waiters, &cl->identities, &cl->sent_watch };
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
		close_list(cl, lists[i]);
	complete_run(cl);
	watch_end_all(cl);
	session_tell(cl, PANDO_STATE_CLOSED);
	cl->farewell_due = end_session && cl->phase == CL_LIVE;
	if (!end_session)
		lease_leave(cl);
}

bool cl_last_words(const struct cl *cl)
{
	return cl->phase == CL_LIVE &&
	       (cl->farewell_due || (cl->lease.leaving && cl->want_ping) ||
		       cl->out.writing != NULL || cl->out.at < cl->out.len);
}
