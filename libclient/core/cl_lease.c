/* The lease: until when the session is sure to live (until_ms), and the pings that renew it.
 *
 * An answer extends the lease from the moment when its request was sent: by the session timeout, or by the grace period
 * if the client has one and the server knows of grace periods. Such a server ends the session early once the connection
 * is closed, and a proxy can close it without this side ever noticing. daemon/core/node/node_grace.c has the server's
 * half of the argument.
 *
 * L1  the server is told of the grace period only when the lease ends within it. A longer lease, which a server without
 *     grace periods has given before a move, has to run down first: the program may be relying on it
 *
 * A ZooKeeper's answers prove nothing. Only its leader expires sessions, and a follower that is cut off goes on
 * answering. Nor does a request that reaches the leader renew the session there. Two things do: a handshake, and the
 * follower's reply to the leader's ping, which lists the sessions that it has heard from. The leader pings twice a
 * tick, and a timeout is two ticks or more, so there is a ping in every quarter of the timeout. Syncs travel to the
 * leader and back on the connection of those pings, in order with them. So instead of pinging, the client sends rounds
 * of two syncs:
 *
 * L2  the first goes out a quarter of the timeout after the previous round's first was answered. Its answer comes
 *     after a ping, to which the follower has replied with this session
 * L3  the second goes out after that answer, so it reaches the leader after that reply. When it is answered, the lease
 *     counts from the previous round
 * L4  a follower keeps one waiting connection for each session, and gives it the leader's next verdict on that session.
 *     That may be the verdict on an earlier handshake, held up on the way. So a handshake that resumes a session renews
 *     the lease only once a sync has followed it to the leader and back. The program hears of the connection then.
 *     A session that is new to the program needs no sync, since the write that takes a lock goes the same way */
#include "libclient/core/cl_int.h"

enum { DOUBLINGS_MAX = 16, BACKOFF_MIN_MS = 100, NOTICE_MAX_MS = 100 };
_Static_assert(CL_GRACE_MS_MIN == WIRE_GRACE_MS_MIN, "the client asks for what servers accept");

int32_t cl_session_grace_ms(const struct cl *cl)
{
	return __atomic_load_n(&cl->lease.grace_ms, __ATOMIC_RELAXED);
}

int32_t lease_length_ms(const struct cl *cl)
{
	return cl->lease.grace_ms != 0 ? cl->lease.grace_ms : cl->timeout_ms;
}

int64_t cl_session_safe_until_ms(const struct cl *cl)
{
	return __atomic_load_n(&cl->lease.safe_until_ms, __ATOMIC_RELAXED);
}

/* A holder must have heard of its loss by the time a server can act. So the program's lease ends early: by 1 % for
 * clocks that run at different rates, and by some time for its thread to be scheduled. */
static void set_lease(struct cl *cl, int64_t from_ms, int32_t length_ms)
{
	int32_t notice_ms = length_ms / 20 < NOTICE_MAX_MS ? length_ms / 20 : NOTICE_MAX_MS;
	atomic_set64(&cl->until_ms, from_ms + length_ms);
	atomic_set64(&cl->lease.safe_until_ms, cl->until_ms - length_ms / 100 - notice_ms);
}

void lease_end(struct cl *cl) { set_lease(cl, 0, 0); }

static void renew(struct cl *cl, int64_t from_ms)
{
	/* A read-only server has no leader to tell, and the others may expire the session. */
	if (cl->features & PANDO_READ_ONLY_SERVER && cl->writable_once)
		return;
	if (from_ms + lease_length_ms(cl) > cl->until_ms)
		set_lease(cl, from_ms, lease_length_ms(cl));
}

bool lease_needs_syncs(const struct cl *cl)
{
	return !cl->extended && !(cl->features & PANDO_READ_ONLY_SERVER);
}

void lease_extend(struct cl *cl, int64_t sent_ms)
{
	if (!lease_needs_syncs(cl))
		renew(cl, sent_ms);
}

/* L2 */
static void schedule_round(struct cl *cl, int64_t touched_ms)
{
	cl->lease.touched_ms = touched_ms;
	cl->lease.round_due_ms = cl->now_ms + cl->timeout_ms / 4;
}

void lease_sync_answered(struct cl *cl, int32_t err)
{
	struct cl_lease *lease = &cl->lease;
	int64_t sent_ms = cl->ping_ms, proved_ms = lease->proving_ms;
	lease_note_latency(cl, sent_ms);
	cl->ping_ms = lease->proving_ms = lease->sync_xid = 0;
	if (err != 0) {
		schedule_round(cl, lease->touched_ms);
	} else if (proved_ms != 0) {
		renew(cl, proved_ms); /* L3 */
	} else {
		lease->proving_ms = lease->touched_ms;
		schedule_round(cl, sent_ms);
	}
}

void lease_begin(struct cl *cl, bool same_session)
{
	bool usable = (cl->features & PANDO_GRACE) != 0 && cl->config.grace_ms < cl->timeout_ms;
	__atomic_store_n(&cl->lease.grace_ms, usable ? cl->config.grace_ms : 0, __ATOMIC_RELAXED);
	cl->lease.announced = false;
	/* What is left of the lease stays, unless this server has granted a shorter timeout than the last. */
	int32_t most_ms = (same_session ? cl->timeout_ms : lease_length_ms(cl));
	if (cl->until_ms > cl->spoke_ms + most_ms)
		set_lease(cl, cl->spoke_ms, most_ms);
	cl->lease.proving_ms = cl->lease.sync_xid = 0;
	if (cl->told_session == cl->session_id && lease_needs_syncs(cl))
		cl->lease.proving_ms = cl->spoke_ms; /* L4 */
	else
		renew(cl, cl->spoke_ms);
	schedule_round(cl, cl->spoke_ms);
}

int64_t lease_ping_due_ms(const struct cl *cl)
{
	if (lease_needs_syncs(cl))
		return cl->lease.proving_ms != 0 ? cl->now_ms : cl->lease.round_due_ms;
	int64_t active_ms = cl->heard_ms < cl->spoke_ms ? cl->heard_ms : cl->spoke_ms;
	int64_t idle_ms = active_ms + cl->timeout_ms / 3;
	int32_t grace_ms = cl->lease.grace_ms;
	if (grace_ms == 0)
		return idle_ms;
	int64_t renewed_ms = cl->until_ms - grace_ms;
	int64_t due_ms = cl->lease.announced ? renewed_ms + grace_ms / 3 : renewed_ms;
	return due_ms < idle_ms ? due_ms : idle_ms;
}

/* How long to wait for an answer: with a grace period, a third of it, so that another member can renew the lease in
 * time. A slow link or request must get through in the end, so the time doubles with every abandoned connection. */
static int64_t patience_ms(const struct cl *cl)
{
	/* A round of syncs begins with only half of the lease left. */
	int parts = lease_needs_syncs(cl) ? 4 : 3;
	int64_t ms = (int64_t)(lease_length_ms(cl) / parts) << cl->lease.doublings;
	return ms < cl->timeout_ms / 3 ? ms : cl->timeout_ms / 3;
}

int64_t lease_give_up_ms(const struct cl *cl)
{
	ASSERT(cl->ping_ms != 0);
	return (cl->heard_ms > cl->ping_ms ? cl->heard_ms : cl->ping_ms) + patience_ms(cl);
}

void lease_gave_up(struct cl *cl)
{
	cl->lease.fell_silent = true;
	if (cl->lease.doublings < DOUBLINGS_MAX)
		cl->lease.doublings++;
}

void lease_note_latency(struct cl *cl, int64_t sent_ms)
{
	if (cl->now_ms - sent_ms < lease_length_ms(cl) / 3)
		cl->lease.doublings = 0;
}

void lease_ping_answered(struct cl *cl)
{
	lease_extend(cl, cl->ping_ms);
	if (rt_list_empty(&cl->sent)) /* otherwise a slow request may follow the ping */
		lease_note_latency(cl, cl->ping_ms);
}

/* Whether the loss of the last connection may have started the grace period. */
static bool grace_may_be_running(const struct cl *cl)
{
	return cl->lease.announced && cl->session_id != 0;
}

int64_t lease_limit_backoff_ms(const struct cl *cl, int64_t ms)
{
	int64_t most_ms = cl->lease.grace_ms / 2 / (int64_t)cl->config.servers;
	if (most_ms < BACKOFF_MIN_MS)
		most_ms = BACKOFF_MIN_MS;
	return grace_may_be_running(cl) && ms > most_ms ? most_ms : ms;
}

bool lease_ping_body(struct cl *cl, struct wire_ping_request *ret)
{
	int32_t grace_ms = cl->lease.grace_ms;
	if (grace_ms == 0 || cl->until_ms > cl->now_ms + grace_ms) /* L1 */
		return false;
	ASSERT(grace_ms == cl->config.grace_ms);
	cl->lease.announced = !cl->lease.leaving;
	*ret = (struct wire_ping_request){ .grace_ms = cl->lease.leaving ? 0 : grace_ms };
	return true;
}

void lease_leave(struct cl *cl)
{
	if (cl->phase == CL_LIVE && cl->lease.announced)
		cl->lease.leaving = cl->want_ping = true;
}
