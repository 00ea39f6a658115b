/* The send window. A ping or a sync that renews the lease overtakes the requests that wait here, but not those that
 * have been sent. So no more are in flight than the connection has lately answered in a small part of the lease, plus
 * a minimum. The window grows with every answer while the connection is fast, and closes again when it is idle.
 *
 * Each direction has a window. That of the requests counts one unit for each, and more for a large one. A reply's size
 * is not known beforehand, so the other counts the reads whose reply can be large, and has a much smaller minimum. */
#include "libclient/core/cl_int.h"

enum {
	/* ZooKeeper's rounds (cl_lease.c) keep the lease as long as a sync takes less than an eighth of it. Half of
	 * that is for the measured part of the window, and half for the minimum on the slowest link. */
	SYNC_PARTS = 16,
	SLOWEST_REQUEST_MS = 10,
	/* Any answer of pandod's renews the lease. */
	PING_PARTS = 4,
	PING_MINIMUM = 1024,
	BYTES_PER_UNIT = 1024,
	/* 500 kB at 16 Mbit/s */
	SLOWEST_REPLY_MS = 250
};

void send_window_begin(struct cl *cl)
{
	for (int i = 0; i < WINDOWS; i++)
		cl->windows[i] = (struct cl_window){ .since_ms = cl->now_ms };
}

static bool may_have_large_reply(const struct cl *cl, const struct cl_request *r)
{
	if (r->flags & REQUEST_SMALL_PAGE && cl->features & PANDO_PAGES)
		return false;
	return r->op == WIRE_OP_GET_DATA || r->op == WIRE_OP_GET_CHILDREN2 ||
	       r->op == WIRE_OP_MULTI_READ || r->op == WIRE_OP_PANDO_HISTORY_CHANGES ||
	       r->op == WIRE_OP_PANDO_HISTORY_NODES || r->page_len != 0;
}

void send_window_enter(struct cl *cl, struct cl_request *r)
{
	for (int i = 0; i < WINDOWS; i++)
		r->window_at[i] = cl->windows[i].sent;
	cl->windows[WINDOW_REQUESTS].sent += 1 + r->body_len / BYTES_PER_UNIT;
	cl->windows[WINDOW_REPLIES].sent += may_have_large_reply(cl, r);
}

static bool has_room(struct cl *cl, enum window_kind kind, int64_t period_ms, int64_t minimum)
{
	struct cl_window *w = &cl->windows[kind];
	int64_t answered =
		rt_list_empty(&cl->sent)
			? w->sent
			: rt_list_entry(cl->sent.next, struct cl_request, in)->window_at[kind];
	int64_t elapsed_ms = cl->now_ms - w->since_ms;
	if (elapsed_ms > period_ms) {
		w->last_period = (answered - w->answered_then) * period_ms / elapsed_ms;
		w->answered_then = answered;
		w->since_ms = cl->now_ms;
	}
	int64_t this_period = answered - w->answered_then;
	int64_t measured = this_period > w->last_period ? this_period : w->last_period;
	return w->sent - answered <= measured + minimum;
}

bool send_window_is_open(struct cl *cl, const struct cl_request *r)
{
	bool syncs = lease_needs_syncs(cl);
	int64_t period_ms = lease_length_ms(cl) / (syncs ? SYNC_PARTS : PING_PARTS);
	return has_room(cl, WINDOW_REQUESTS, period_ms,
		       syncs ? period_ms / SLOWEST_REQUEST_MS : PING_MINIMUM) &&
	       (!may_have_large_reply(cl, r) ||
		       has_room(cl, WINDOW_REPLIES, period_ms, period_ms / SLOWEST_REPLY_MS));
}
