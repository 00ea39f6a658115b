/* Quorum contact, on which a member's right to answer its clients rests (node_sessions.c).
 *
 * The leader ends sessions some time after it last heard from their member. A network may fail in one direction, so
 * what counts for the member is not when it heard the leader, but when the leader heard it. Each reply to an append
 * therefore carries a stamp, which is a reading of the member's clock, and a later append brings the stamp back.
 *
 * L1  the leader's contact is the time of a message of its own that a majority has answered
 * L2  a follower's is a stamp of its own that the leader accepted before the leader's own contact
 * L3  the leader may refuse any stamp. That only makes the member disconnect its clients sooner. Replication, elections
 *     and L1 do not depend on it */
#include "daemon/base/minmax.h"
#include "daemon/core/raft/raft_int.h"

int64_t raft_contact_ms(const struct raft *r) { return alone(r) ? INT64_MAX : r->contact_ms; }

static uint64_t proven_at(const struct raft *r, uint32_t id)
{
	const struct peer *p = id == r->config.server_id ? NULL : peer_of(r, id);
	return p == NULL ? (uint64_t)r->now_ms : p->mending == 0 ? (uint64_t)p->proof_ms : 0;
}

void contact_prove(struct raft *r)
{
	int64_t ms = alone(r) ? r->now_ms : (int64_t)members_reached(r, members_now(r), proven_at);
	r->contact_ms = max_i64(r->contact_ms, ms); /* L1 */
}

void contact_note_reply(struct raft *r, struct peer *p, const struct peer_appended *m)
{
	if (m->heard > p->proof_ms && m->heard <= r->now_ms)
		p->proof_ms = m->heard;
	bool is_late = p->proof_ms < p->required_ms && r->now_ms >= p->required_by_ms;
	if (!is_late && r->now_ms >= p->denied_until_ms) { /* L3 */
		p->clock = m->clock;
		p->granted_ms = r->now_ms;
	}
	contact_prove(r);
}

int64_t contact_confirm(struct raft *r, struct peer *p)
{
	if (p->held != 0 && p->held_ms <= r->contact_ms) { /* L2 */
		p->confirmed = p->held;
		p->held = 0;
	}
	if (p->held == 0) {
		p->held = p->clock;
		p->held_ms = p->granted_ms;
	}
	return p->confirmed;
}

/* Only the oldest open demand is kept. If each new one replaced it, a member that is steadily a little late would never
 * get contact, although it meets every demand in the end. */
void raft_require_reply(struct raft *r, uint32_t id, int64_t within_ms)
{
	struct peer *p = peer_of(r, id);
	if (p == NULL)
		return;
	if (p->proof_ms >= p->required_ms || within_ms == 0) {
		p->required_ms = r->now_ms + 1;
		p->required_by_ms = INT64_MAX;
	}
	p->required_by_ms = min_i64(p->required_by_ms, r->now_ms + within_ms);
}

void raft_deny_contact(struct raft *r, uint32_t id, int64_t for_ms)
{
	struct peer *p = peer_of(r, id);
	if (p != NULL)
		p->denied_until_ms = max_i64(p->denied_until_ms, r->now_ms + for_ms);
}

void raft_send_heartbeat(struct raft *r) { r->beat = r->role == RAFT_LEADER; }

bool raft_note_caller(struct raft *r, uint32_t id, uint64_t life)
{
	struct peer *p = peer_of(r, id);
	if (p == NULL || p->life == life)
		return false;
	p->life = life;
	p->replaced_ms = r->now_ms;
	p->predecessor_ms = p->granted_ms;
	/* The new process may have another clock, by which an old stamp could come to look recent. */
	p->clock = p->held = p->confirmed = 0;
	return true;
}
