/* Sessions whose client has closed its connection, and had asked for a grace period on it (server/srv_grace.c). They
 * expire when that has passed, without the questions of node_sessions.c.
 *
 * The client trusts its session for one grace period from the sending of its last answered request. No member needs
 * contact with a leader to keep that promise:
 *
 * G1  only a request on the connection itself sets a grace period. So the client has read the answer to this
 *     handshake, has left all earlier connections, and relies on none of their promises for longer
 *     (libclient/core/cl_lease.c). A handshake that it abandoned, and that is applied late, never has one
 * G2  whatever was answered on the connection was sent before its end, and the leader counts the whole grace period
 *     from when it learns of that end, by its own clock
 * G3  the report and the expiry name the connection's generation, and apply ignores the expiry if a later handshake
 *     precedes it in the log. If the expiry comes first, that handshake is refused
 *
 * A report stays true for ever, so it may be late, repeated or passed on, in any term. If it is lost, or the leader is
 * too old to know it, the session timeout applies. */
#include "daemon/core/node/node_int.h"

#include "schema/runtime/rt_auto.h"

/* The leader waits this fraction longer, in case its clock is the faster one. */
#define DRIFT_SHARE 16
#define REPORTS_PER_GRACE 4
#define REPORT_INTERVAL_MIN_MS 100
#define REPORT_SESSIONS_MAX 4096 /* in one message */

/* A leader waits for the grace period; any other member reports at once. */
static void schedule(struct node *n, struct clock_session *s)
{
	ASSERT(s->grace_ms > 0);
	int64_t wait_ms = n->leads ? (int64_t)s->grace_ms + s->grace_ms / DRIFT_SHARE : -1; /* G2 */
	clock_grace_at(&n->clock, s, n->now_ms + wait_ms);
}

void grace_begin(struct node *n, int64_t session_id, uint32_t generation, int32_t grace_ms)
{
	struct clock_session *s = clock_find(&n->clock, session_id);
	if (grace_ms <= 0 || s == NULL || s->generation != generation) /* G3 */
		return;
	if (s->grace_ms != 0)
		return;               /* a repeated report must not postpone the expiry */
	ASSERT(s->grace_due.at == 0); /* an earlier generation's has been cancelled: G3 */
	s->grace_ms = grace_ms;
	schedule(n, s);
}

void grace_role_changed(struct node *n)
{
	uint32_t at = 0;
	for (struct clock_session *s; (s = rt_set_each(&n->clock.sessions, &at)) != NULL;)
		if (s->grace_ms != 0)
			schedule(n, s);
}

static void expire_due(struct node *n)
{
	ASSERT(n->leads && raft_accepts(n->raft));
	for (struct clock_session *s; (s = clock_pop_grace(&n->clock, n->now_ms)) != NULL;) {
		if (n->claims.unconfirmed) {
			schedule(n, s); /* no client can reconnect yet */
			continue;
		}
		ASSERT(s->grace_ms > 0); /* G1 */
		sessions_expire(n, s);
		n->grace_expired_sessions++;
	}
}

/* Nothing acknowledges a report but the session's end, so it is repeated until then. */
static void report_due(struct node *n)
{
	ASSERT(!n->leads && n->now.has_leader);
	AUTO(rt_buf_done)
	struct rt_buf sessions = { .max = (size_t)REPORT_SESSIONS_MAX * PEER_CLOSED_SESSION_BYTES };
	int32_t count = 0;
	for (struct clock_session *s;
		count < REPORT_SESSIONS_MAX && (s = clock_pop_grace(&n->clock, n->now_ms)) != NULL;
		count++) {
		ASSERT(s->grace_ms > 0); /* G1 */
		uint8_t *p = rt_buf_grow(&sessions, PEER_CLOSED_SESSION_BYTES);
		ASSERT(p != NULL);
		peer_closed_session_store(
			p, &(struct peer_closed_session){ s->id, s->generation, s->grace_ms });
		int64_t interval_ms = s->grace_ms / REPORTS_PER_GRACE;
		if (interval_ms < REPORT_INTERVAL_MIN_MS)
			interval_ms = REPORT_INTERVAL_MIN_MS;
		clock_grace_at(&n->clock, s, n->now_ms + interval_ms);
	}
	if (count > 0) {
		struct peer_closed m = { { sessions.p, (uint32_t)sessions.len, count } };
		struct rt_writer w =
			letter_begin(n, n->now.leader, PEER_MESSAGE_CLOSED, peer_closed_size(&m));
		peer_closed_encode(&w, &m);
	}
}

int64_t grace_wake_at_ms(const struct node *n)
{
	bool can_act = n->leads ? raft_accepts(n->raft) : n->now.has_leader;
	return can_act ? clock_next_grace_ms(&n->clock) : INT64_MAX;
}

void grace_tick(struct node *n)
{
	if (grace_wake_at_ms(n) > n->now_ms)
		return;
	if (n->leads)
		expire_due(n);
	else
		report_due(n);
}

void grace_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_closed m;
	/* Only a leader takes reports, so that two members never pass one back and forth. */
	if (peer_closed_decode(r, &m) != 0 || !n->leads ||
		members_place(n, h->from) == n->member_count)
		return;
	struct rt_reader each = rt_reader_of_vec(m.sessions);
	for (int32_t i = 0; i < m.sessions.count; i++) {
		struct peer_closed_session one;
		if (peer_closed_session_decode(&each, &one) != 0)
			return;
		grace_begin(n, one.session_id, one.generation, one.grace_ms);
	}
}
