/* Keeps locks and elections alive on a full server, and lets its queues be drained.
 *
 * ZooKeeper exits instead of refusing a write, so its clients' recipes recover only from a lost connection. Curator's
 * LeaderLatch logs a refused create and waits for ever, and its PersistentNode repeats one without a pause. So their
 * nodes, which are ephemeral or containers, come out of a small reserve. If one of ZooKeeper's clients is refused
 * all the same, its connection is closed when there is space again, and its recipes then start over.
 *
 * A latch does not start over if its parent is missing, though, and unlike a lock it tells nobody of a refusal. So
 * other ephemeral nodes may use only a part of the reserve, and the rest is kept for latches and their parents.
 *
 * Deletes of those nodes do not refill the reserve, so it bounds the log's growth too. Only a queue's consumer is
 * repaid, since it makes space: for a claim that it has lost to another, and for an item that it has completed. */
#include "common/locks/rc_places.h"
#include "daemon/base/minmax.h"
#include "daemon/core/server/srv_int.h"

#define SHARD_BYTES (256u << 10)
#define CONNECTION_BYTES (16u << 10) /* one busy lock must not take it all */
#define ELECTION_FACTOR 4u
#define ITEM_BYTES (4u << 10) /* a claim, and the places in line that have led to it */

bool full_refuses_growth(const struct srv_conditions *given)
{
	return given->refuse_growth || given->memory.full ||
	       given->audit_pressure == AUDIT_UNAVAILABLE;
}

static bool needs_reserve(const struct srv *s, const struct write_request *w)
{
	return w->survey.creates_transient && full_refuses_growth(&s->given);
}

static uint64_t cost_of(const struct write_request *w)
{
	return w->survey.memory + LIMIT_TXN_NODE_WEIGHT;
}

static bool may_be_for_latch(const struct write_request *w)
{
	struct rt_reader r = rt_reader_of(w->body.p, w->body.len);
	struct wire_multi_header first;
	struct wire_create_request q; /* with which every kind of create begins */
	return (w->header->op != WIRE_OP_MULTI || wire_multi_header_decode(&r, &first) == 0) &&
	       wire_create_request_decode(&r, &q) == 0 &&
	       (q.flags == WIRE_CREATE_MODE_CONTAINER ||
		       rc_is_for_election((const char *)q.path.p, q.path.len));
}

bool full_reserve_covers(
	const struct srv *s, const struct srv_conn *c, const struct write_request *w)
{
	if (!needs_reserve(s, w) || s->given.audit_pressure == AUDIT_UNAVAILABLE)
		return false;
	uint64_t factor = may_be_for_latch(w) ? ELECTION_FACTOR : 1;
	return s->reserve_used + cost_of(w) <= factor * SHARD_BYTES &&
	       c->full.reserve_used + cost_of(w) <= factor * CONNECTION_BYTES;
}

void full_note_admitted(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	if (!needs_reserve(s, w))
		return;
	ASSERT(full_reserve_covers(s, c, w));
	s->reserve_used += (uint32_t)cost_of(w);
	c->full.reserve_used += (uint32_t)cost_of(w);
	c->full.last_cost = (uint32_t)cost_of(w);
	c->full.last_number = (uint32_t)c->writes.number + 1;
}

static void repay(struct srv *s, struct srv_conn *c, uint32_t most_bytes)
{
	uint32_t bytes = (uint32_t)min_u64(c->full.reserve_used, most_bytes);
	c->full.reserve_used -= bytes;
	s->reserve_used -= bytes;
}

void full_note_result(struct srv *s, struct srv_conn *c, const struct result *r)
{
	struct rt_reader answer = rt_reader_of(r->body.p, r->body.len);
	struct wire_multi_header first;
	if (c->full.reserve_used > 0 && r->op == WIRE_OP_MULTI &&
		(uint32_t)r->number == c->full.last_number &&
		wire_multi_header_decode(&answer, &first) == 0 && first.type == WIRE_OP_ERROR)
		repay(s, c, c->full.last_cost);
}

/* An item is completed by one transaction that deletes it and its consumer's ephemeral nodes. */
void full_note_deleted(struct srv *s, const struct change *ch)
{
	struct deleting *d = &s->deleting;
	if (s->reserve_used == 0)
		return;
	if (d->zxid != ch->zxid)
		*d = (struct deleting){ .zxid = ch->zxid };
	if (d->has_item && d->owner != 0)
		return;
	d->has_item |= ch->node.stat.owner == 0 && ch->node.ttl_ms == 0;
	d->owner = d->owner ?: ch->node.stat.owner;
	struct srv_conn *c = d->has_item && d->owner != 0 ? conn_by_session(s, d->owner) : NULL;
	if (c != NULL)
		repay(s, c, ITEM_BYTES);
}

void full_note_refused(const struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	c->full.was_refused |= needs_reserve(s, w) && conn_is_plain(c) &&
			       w->header->op != WIRE_OP_MULTI; /* no recipe of theirs sends one */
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
