/* Keeps the elections of ZooKeeper's clients alive on a full server.
 *
 * ZooKeeper exits instead of refusing a write, so its clients' recipes recover only from a lost connection. Curator's
 * LeaderLatch logs a refused create and waits for ever, and its PersistentNode repeats one without a pause. So their
 * nodes, which are ephemeral or containers, come out of a small reserve. A connection that is refused one all the same
 * is closed when there is space again, and its recipes then start over.
 *
 * A latch does not start over if its parent is missing, though, and unlike a lock it tells nobody of a refusal. So
 * other ephemeral nodes may use only a part of the reserve, and the rest is kept for latches and their parents.
 *
 * Deletes do not refill the reserve: only the end of the shortage does. So it bounds the log's growth too. */
#include "common/locks/rc_places.h"
#include "daemon/core/server/srv_int.h"

#define SHARD_BYTES (256u << 10)
#define CONNECTION_BYTES (16u << 10) /* one busy lock must not take it all */
#define ELECTION_FACTOR 4u

bool full_refuses_growth(const struct srv_conditions *given)
{
	return given->refuse_growth || given->memory.full ||
	       given->audit_pressure == AUDIT_UNAVAILABLE;
}

static bool needs_reserve(
	const struct srv *s, const struct srv_conn *c, const struct write_request *w)
{
	return w->survey.creates_transient && conn_is_plain(c) && full_refuses_growth(&s->given);
}

static uint64_t cost_of(const struct write_request *w)
{
	return w->survey.memory + LIMIT_TXN_NODE_WEIGHT;
}

static bool may_be_for_latch(const struct write_request *w)
{
	struct rt_reader r = rt_reader_of(w->body.p, w->body.len);
	struct wire_create_request q;
	return wire_create_request_decode(&r, &q) == 0 &&
	       (q.flags == WIRE_CREATE_MODE_CONTAINER ||
		       rc_is_for_election((const char *)q.path.p, q.path.len));
}

bool full_reserve_covers(
	const struct srv *s, const struct srv_conn *c, const struct write_request *w)
{
	if (!needs_reserve(s, c, w) || s->given.audit_pressure == AUDIT_UNAVAILABLE)
		return false;
	uint64_t factor = may_be_for_latch(w) ? ELECTION_FACTOR : 1;
	return s->reserve_used + cost_of(w) <= factor * SHARD_BYTES &&
	       c->full.reserve_used + cost_of(w) <= factor * CONNECTION_BYTES;
}

void full_note_admitted(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	if (!needs_reserve(s, c, w))
		return;
	ASSERT(full_reserve_covers(s, c, w));
	s->reserve_used += (uint32_t)cost_of(w);
	c->full.reserve_used += (uint32_t)cost_of(w);
}

void full_note_refused(const struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	c->full.was_refused |= needs_reserve(s, c, w);
}

void full_turn(struct srv *s, const struct srv_conditions *before)
{
	if (!full_refuses_growth(before) || full_refuses_growth(&s->given))
		return;
	s->reserve_used = 0;
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		if (c == NULL)
			continue;
		c->full.reserve_used = 0;
		if (c->full.was_refused && c->phase == CONN_OPEN) {
			conn_notice(s, c,
				"connection closed: there is space again for the node that it was refused; session",
				c->session_id, NOTICE_INFO_HEX);
			conn_finish(s, c);
		}
	}
}
