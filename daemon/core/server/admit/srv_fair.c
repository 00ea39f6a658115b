/* Fair admission of writes.
 *
 * Every connection has an allowance of a few small writes in flight, which wait for nobody. What
 * goes beyond it needs space in the shard's window (srv_window.h), and connections that wait for
 * that take turns by cost, in deficit round robin. A connection that has lately gone beyond its
 * allowance is flooding. The others are quiet, and while one of those writes anywhere in the
 * ensemble, the window is enforced.
 *
 * A client of a keyspace may write on several connections, which share one allowance and one turn.
 * Renewals of leases stand apart: a late one loses a lock, so they wait for no other connection.
 * The entry with a reconfig's outcome counts as one: the change is made, and it is its connection's only write.
 *
 * A heavy write of keys can keep apply busy for a good part of a second. Only one is in flight at
 * a time, whoever sends them, so that is the most that a quiet client finds ahead of it.
 *
 * Q1  window.in_flight is the cost of the writes in flight that are marked `windowed`
 * Q2  fair.quiet has the quiet connections that have written, the latest last */
#include "daemon/core/server/srv_int.h"

/* How long a connection counts as flooding, and as a quiet client that may write again. One that has only completed its
 * handshake may be about to flood, and one that has closed may not come back. */
#define FLOODING_MS 1000
#define QUIET_MS 30000
#define QUIET_BRIEFLY_MS 2000

void fair_init(struct srv *s)
{
	window_init(&s->fair.window);
	rt_list_init(&s->fair.want_room);
	rt_list_init(&s->fair.want_share);
	rt_list_init(&s->fair.want_heavy);
	rt_list_init(&s->fair.quiet);
	rt_list_init(&s->fair.greeted);
}

/* ---- who is quiet ---- */

/* What the connections of one client are doing. */
struct client_load {
	uint64_t writes, bytes; /* in flight */
	uint32_t floods;        /* connections that are flooding */
};

static void add_load(const struct srv *s, const struct srv_conn *c, struct client_load *load)
{
	load->writes += c->writes.count;
	load->bytes += c->writes.bytes;
	load->floods += s->now_ms < c->fair.flooding_until_ms;
}

static struct client_load load_of(const struct srv *s, const struct srv_conn *c)
{
	struct client_load load = { 0 };
	if (c->fair.siblings == NULL) {
		add_load(s, c, &load);
		return load;
	}
	rt_list_each (c->fair.siblings, link, next)
		add_load(s, rt_list_entry(link, struct srv_conn, fair.sibling), &load);
	return load;
}

void fair_join(struct srv_conn *c, struct rt_list *siblings)
{
	if (c->fair.siblings != NULL)
		return;
	c->fair.siblings = siblings;
	rt_list_append(siblings, &c->fair.sibling);
}

bool fair_is_exempt(const struct srv_conn *c, int32_t op)
{
	return op == WIRE_OP_PANDO_KEYS_RENEW || reconfig_is_answered(c);
}

static bool is_heavy(int32_t op, uint64_t bytes)
{
	return bytes >= WIRE_TXN_BYTES_MAX && op_is_keys(op);
}

static void leave_flight(struct srv *s, const struct inflight *w)
{
	if (is_heavy(w->op, w->bytes)) {
		s->fair.has_heavy = false;
		rt_list_move(&s->ready, &s->fair.want_heavy);
	}
	if (w->windowed) /* Q1 */
		window_leave(&s->fair.window, write_cost(w->bytes), s->now_ms);
	else if (w->exempt)
		s->fair.renewals--;
	else
		s->fair.allowance_writes--;
}

static void note_flooding(struct srv *s, struct srv_conn *c)
{
	c->fair.flooding_until_ms = s->now_ms + FLOODING_MS;
	rt_list_remove(&c->fair.quiet); /* Q2 */
}

static void note_quiet(struct srv_conn *c, struct rt_list *list, int64_t until_ms)
{
	c->fair.quiet_until_ms = until_ms;
	rt_list_remove(&c->fair.quiet);
	rt_list_append(list, &c->fair.quiet);
}

static int64_t latest_ms(const struct rt_list *list, int64_t otherwise_ms)
{
	if (rt_list_empty(list))
		return otherwise_ms;
	int64_t ms = rt_list_entry(list->prev, struct srv_conn, fair.quiet)->fair.quiet_until_ms;
	return ms > otherwise_ms ? ms : otherwise_ms;
}

int64_t srv_quiet_until_ms(const struct srv *s)
{
	return latest_ms(&s->fair.quiet, latest_ms(&s->fair.greeted, s->fair.closed_until_ms));
}

void fair_note_handshake(struct srv *s, struct srv_conn *c)
{
	if (!c->internal || c->for_caller)
		note_quiet(c, &s->fair.greeted, s->now_ms + QUIET_BRIEFLY_MS);
}

void fair_conn_done(struct srv *s, struct srv_conn *c)
{
	for (uint32_t i = 0; i < c->writes.count; i++)
		leave_flight(s, &c->writes.ring[(c->writes.first + i) & (c->writes.cap - 1)]);
	rt_list_remove(&c->fair.sibling);
	if (!rt_list_empty(&c->fair.quiet) && c->fair.quiet_until_ms > s->now_ms)
		s->fair.closed_until_ms = s->now_ms + QUIET_BRIEFLY_MS;
	rt_list_remove(&c->fair.quiet);
}

/* ---- admission ---- */

static uint64_t writes_without_renewals(const struct srv *s)
{
	return s->in_flight - s->fair.renewals;
}

/* Whether there is space under the limits that hold for every write except a renewal. */
static bool has_room(const struct srv *s)
{
	return !s->given.stop_writes &&
	       writes_without_renewals(s) < s->config.writes_in_flight_all &&
	       s->proposals.len < LIMIT_TURN_PROPOSAL_BYTES;
}

/* A flood keeps memory at its limit and the throttle on, so a few writes within allowances may bypass both. */
static bool allowance_has_capacity(const struct srv *s)
{
	return has_room(s) &&
	       (s->fair.allowance_writes < LIMIT_EXPRESS_WRITES ||
		       (!s->given.throttle_writes &&
			       s->in_flight_bytes <= s->given.memory.in_flight_bytes));
}

static bool share_has_capacity(const struct srv *s)
{
	return has_room(s) && !s->given.throttle_writes &&
	       s->in_flight_bytes <= s->given.memory.in_flight_bytes;
}

static bool within_allowance(const struct srv *s, const struct srv_conn *c, uint64_t bytes)
{
	struct client_load load = load_of(s, c);
	if (s->given.throttle_writes && load.floods > 0)
		return false;
	return load.writes < LIMIT_ALLOWANCE_WRITES && load.bytes + bytes <= LIMIT_ALLOWANCE_BYTES;
}

static enum served wait_for(struct srv *s, struct srv_conn *c, enum served what)
{
	if (writes_without_renewals(s) >= s->config.writes_in_flight_all ||
		s->in_flight_bytes > s->given.memory.in_flight_bytes)
		conn_note_wait(c, &s->stats.writes_waited_all);
	return what;
}

enum served fair_admit(struct srv *s, struct srv_conn *c, int32_t op, uint64_t bytes)
{
	struct fair *f = &s->fair;
	if (within_allowance(s, c, bytes))
		return allowance_has_capacity(s) ? SERVED : wait_for(s, c, WAIT_ROOM);
	note_flooding(s, c);
	if (f->has_heavy && is_heavy(op, bytes)) {
		conn_note_wait(c, &s->stats.writes_paced);
		rt_list_append(&f->want_heavy, &c->ready);
		return WAIT_ANSWER;
	}
	c->fair.next_cost = write_cost(bytes);
	if (!share_has_capacity(s))
		return wait_for(s, c, WAIT_SHARE);
	if (!window_admits(&f->window, c->fair.next_cost)) {
		conn_note_wait(c, &s->stats.writes_paced);
		return WAIT_SHARE;
	}
	return rt_list_empty(&f->want_share) || (f->served == c && c->fair.deficit > 0)
		       ? SERVED
		       : WAIT_SHARE;
}

enum served fair_admit_renewal(const struct srv *s, const struct srv_conn *c)
{
	bool pipelines = !s->given.stop_writes && c->writes.count < LIMIT_LEASE_RENEWALS &&
			 s->fair.renewals < LIMIT_LEASE_RENEWALS_ALL;
	return c->writes.count == 0 || pipelines ? SERVED : WAIT_WRITES;
}

void fair_wait(struct srv *s, struct srv_conn *c, enum served what)
{
	ASSERT(what == WAIT_ROOM || what == WAIT_SHARE);
	ASSERT(rt_list_empty(&c->ready)); /* one list at most: S1 in srv_conn.c */
	struct fair *f = &s->fair;
	if (what == WAIT_ROOM)
		rt_list_append(&f->want_room, &c->ready);
	else if (f->served == c && c->fair.deficit > 0)
		rt_list_append(f->want_share.next, &c->ready); /* at the front: its turn goes on */
	else
		rt_list_append(&f->want_share, &c->ready);
}

void fair_release_all(struct srv *s)
{
	rt_list_move(&s->ready, &s->fair.want_room);
	rt_list_move(&s->ready, &s->fair.want_share);
}

bool fair_write_begins(struct srv *s, struct srv_conn *c, int32_t op, uint64_t bytes)
{
	struct fair *f = &s->fair;
	if (fair_is_exempt(c, op)) {
		f->renewals++;
		return false;
	}
	if (within_allowance(s, c, bytes)) {
		f->allowance_writes++;
		if (load_of(s, c).floods == 0)
			note_quiet(c, &f->quiet, s->now_ms + QUIET_MS);
		return false;
	}
	f->has_heavy |= is_heavy(op, bytes);
	window_enter(&f->window, write_cost(bytes), s->now_ms);
	if (f->served == c)
		c->fair.deficit -= (int64_t)write_cost(bytes);
	return true;
}

void fair_write_ends(struct srv *s, const struct inflight *w)
{
	ASSERT(w->windowed || (w->exempt ? s->fair.renewals : s->fair.allowance_writes) > 0);
	window_note_latency(&s->fair.window, write_cost(w->bytes), s->now_ms - w->since_ms);
	leave_flight(s, w);
}

/* ---- turns ---- */

static struct srv_conn *first_of(const struct rt_list *list)
{
	return rt_list_entry(list->next, struct srv_conn, ready);
}

static bool allowance_is_due(const struct srv *s)
{
	return !rt_list_empty(&s->fair.want_room) && allowance_has_capacity(s);
}

static bool share_is_due(const struct srv *s)
{
	const struct fair *f = &s->fair;
	return !rt_list_empty(&f->want_share) && share_has_capacity(s) &&
	       window_admits(&f->window, first_of(&f->want_share)->fair.next_cost);
}

bool fair_has_work(const struct srv *s) { return allowance_is_due(s) || share_is_due(s); }

static int64_t quantum_of(const struct srv *s, const struct srv_conn *c)
{
	uint32_t floods = load_of(s, c).floods;
	return floods > 1 ? LIMIT_FAIR_QUANTUM_BYTES / floods + 1 : LIMIT_FAIR_QUANTUM_BYTES;
}

/* Serves the first connection that waits for its share, or passes it over while it is in debt. */
static void serve_share(struct srv *s, const struct state *view)
{
	struct fair *f = &s->fair;
	struct srv_conn *c = first_of(&f->want_share);
	bool alone = c->ready.next == &f->want_share;
	ASSERT(f->served == NULL);
	ASSERT(c->fair.deficit <= LIMIT_FAIR_QUANTUM_BYTES); /* nobody saves up for a longer turn */
	if (c->fair.deficit <= 0)
		c->fair.deficit = (alone ? 0 : c->fair.deficit) + quantum_of(s, c);
	if (c->fair.deficit <= 0) {
		rt_list_remove(&c->ready);
		rt_list_append(&f->want_share, &c->ready);
		return;
	}
	note_flooding(s, c);
	f->served = c;
	conn_run_first(s, &f->want_share, view);
	f->served = NULL;
	if (alone && c->fair.deficit < 0)
		c->fair.deficit = 0; /* it has taken nothing from others */
}

void fair_work(struct srv *s, const struct state *view)
{
	struct fair *f = &s->fair;
	ASSERT(f->allowance_writes <= writes_without_renewals(s));
	/* Invariant Q1. */
	ASSERT((f->window.in_flight == 0) == (f->allowance_writes == writes_without_renewals(s)));
	window_adjust(&f->window, s->now_ms);
	if (f->wants_view && view != NULL) {
		f->wants_view = false;
		if (!rt_list_empty(&f->want_share))
			serve_share(s, view); /* its read needs no space */
	}
	/* Where a limit on all writes is reached, the two kinds alternate, so that neither starves. */
	for (;;) {
		bool room = allowance_is_due(s), share = !f->wants_view && share_is_due(s);
		if (!room && !share)
			return;
		f->share_was_last = share && (!room || !f->share_was_last);
		if (f->share_was_last)
			serve_share(s, view);
		else
			conn_run_first(s, &f->want_room, NULL);
	}
}

void fair_check(const struct srv *s)
{
	uint64_t cost = 0, others = 0;
	for (uint32_t slot = 0; slot < s->conn_cap; slot++) {
		const struct srv_conn *c = s->conns[slot];
		for (uint32_t i = 0; c != NULL && i < c->writes.count; i++) {
			const struct inflight *w =
				&c->writes.ring[(c->writes.first + i) & (c->writes.cap - 1)];
			cost += w->windowed ? write_cost(w->bytes) : 0;
			others += !w->windowed;
		}
	}
	ASSERT(cost == s->fair.window.in_flight); /* Q1 */
	ASSERT(others == s->fair.allowance_writes + s->fair.renewals);
}
