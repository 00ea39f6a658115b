/* Each reply promises a client that its session lasts for a timeout from when it sent the request. A server that
 * forgets a promise does harm only if a deadline falls into the same short time, which random runs rarely bring about.
 * So these checks do not wait for an expiry. They look at what each server would do if the deadline were now. */
#include "tests/sim/sim_promises.h"

#include "daemon/base/minmax.h"
#include "daemon/core/node/node_int.h"

#define STALL_US (2 * SECOND) /* without a commit, after which the worst case counts from its end */

struct request {
	int32_t xid;
	int64_t sent_us;
};

void promises_note_request(struct sim_conn *conn, int32_t xid)
{
	struct request q = { xid, conn->server->sim->now_us };
	rt_buf_put(&conn->tap.pending, &q, sizeof q);
}

void promises_note_reply(struct sim_conn *conn, int32_t xid)
{
	struct sim_tap *tap = &conn->tap;
	struct request *pending = (void *)tap->pending.p;
	size_t count = tap->pending.len / sizeof *pending, i = 0;
	while (i < count && pending[i].xid != xid)
		i++;
	struct check_session *x = check_session(conn->server->sim, tap->session_id);
	if (i == count || x == NULL)
		return;

	struct check_promise *promise = &x->promises[tap->server_id];
	if (pending[i].sent_us > promise->sent_us)
		*promise = (struct check_promise){ pending[i].sent_us, tap->starts };
	memmove(&pending[i], &pending[i + 1], (count - i - 1) * sizeof *pending);
	tap->pending.len -= sizeof *pending;
}

/* A client takes any frame as such a promise. The member cannot have heard of a quorum since this turn began. */
void promises_check_write(const struct inproc_client *client, int64_t began_ms)
{
	struct sim_server *s = client->p->config.arg;
	if (s->p->replica.contact_ms == INT64_MAX || srv_finished(client->conn))
		return;
	int64_t silent_ms = began_ms - server_clock_ms(s, s->sim->now_us);
	rt_list_each (&s->conns, it, next) {
		const struct sim_conn *c = rt_list_entry(it, struct sim_conn, link);
		if (c->there != client || !c->tap.open || c->tap.is_read_only)
			continue;
		const struct check_session *x = check_session(s->sim, c->tap.session_id);
		if (x != NULL && silent_ms > x->timeout_ms / 3)
			sim_fail(s->sim,
				"server %u writes to session %llx after %lld ms without contact",
				s->id, (unsigned long long)c->tap.session_id, (long long)silent_ms);
	}
}

/* No report or batch is on its way between its threads. */
static bool is_at_rest(const struct inproc *p)
{
	for (uint32_t i = 0; i < SIM_SHARDS; i++)
		if (p->io[i].woken)
			return false;
	return p->core.inbox == NULL;
}

/* What the member would answer the leader must be true. */
static void check_member(
	struct sim_server *s, const struct clock_session *c, const struct check_session *x)
{
	for (uint32_t i = 0; i < SIM_SHARDS; i++) {
		if (srv_session_conn(s->p->shards[i], c->id) == NULL)
			continue;
		if (c->shard != i)
			sim_fail(s->sim,
				"server %u would deny session %llx, whose connection is open",
				s->id, (unsigned long long)c->id);
		return;
	}

	const struct check_promise *promise = &x->promises[s->id];
	int64_t known_ms = max_i64(max_i64(c->heard_ms, c->earlier_ms), s->p->node->knows_ms);
	if (promise->starts == s->starts && known_ms < server_clock_ms(s, promise->sent_us))
		sim_fail(s->sim, "server %u has forgotten its last reply to session %llx", s->id,
			(unsigned long long)c->id);
}

/* Each promise must end before the earliest expiry, or else before the wait for the member that made it. */
static void check_leader(
	struct sim_server *s, const struct clock_session *c, const struct check_session *x)
{
	const struct node *n = s->p->node;
	int64_t earliest_ms =
		max_i64(c->due.key + n->clock.stalled_ms, sessions_postponed_until_ms(n, c));
	for (uint32_t id = 1; id <= s->sim->plan.servers; id++) {
		int64_t sent_us = x->promises[id].sent_us;
		int64_t ends_ms = server_clock_ms(s, sent_us) + c->timeout_ms -
				  2 * check_clocks_ms(c->timeout_ms);
		if (sent_us == 0 || ends_ms <= max_i64(earliest_ms, n->now_ms))
			continue;
		uint32_t place = members_place(n, id);
		bool is_awaited = place < n->member_count
					  ? ends_ms <= sessions_awaited_until_ms(n, c, place)
					  : id == s->id && c->shard != FEED_NO_SHARD;
		if (!is_awaited)
			sim_fail(s->sim,
				"the leader could end session %llx %lld ms before server %u's promise",
				(unsigned long long)c->id, (long long)(ends_ms - earliest_ms), id);
	}
}

/* The worst case of guarantees.md. */
static void check_bound(struct sim_server *s, const struct clock_session *c)
{
	const struct node *n = s->p->node;
	int64_t timeout_ms = c->timeout_ms, lease_ms = timeout_ms / 3;
	int64_t bound_ms = 2 * timeout_ms + lease_ms + max_i64(lease_ms, 4000) + timeout_ms / 8;
	int64_t silent_ms = n->now_ms - max_i64(c->alive_ms, s->unable_ms);
	if (silent_ms > bound_ms + n->config.tick_ms)
		sim_fail(s->sim,
			"session %llx, with a timeout of %d ms, outlasts its client by %lld ms",
			(unsigned long long)c->id, c->timeout_ms, (long long)silent_ms);
}

void promises_check(struct sim_server *s)
{
	const struct node *n = s->p->node;
	if (server_is_foreign(s))
		return;
	bool is_stalled = s->sim->now_us - s->readiness.commit_us > STALL_US;
	if (!n->leads || !raft_accepts(n->raft) || n->claims.unconfirmed || is_stalled)
		s->unable_ms = n->now_ms;
	s->unable_ms = max_i64(s->unable_ms, server_clock_ms(s, s->calm_us));
	s->sim->check.newest_term = max_u64(s->sim->check.newest_term, s->leads);
	if (!is_at_rest(s->p))
		return;

	bool leads = n->leads && s->leads == s->sim->check.newest_term;
	uint32_t at = 0;
	for (const struct clock_session *c; (c = rt_set_each(&n->clock.sessions, &at)) != NULL;) {
		const struct check_session *x = check_session(s->sim, c->id);
		if (x == NULL || x->closed != 0)
			continue;
		check_member(s, c, x);
		if (leads && c->generation == x->generation)
			check_leader(s, c, x);
		if (leads && c->due.at != 0)
			check_bound(s, c);
	}
}
