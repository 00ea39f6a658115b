/* The fast path: with two or three voters, the leader and one follower are a quorum, so that follower can commit an
 * entry, or have a read confirmed, without a second round trip. The safety argument is below.
 *
 * A1  the leader offers the fast path only while it and the follower are a quorum of a committed, non-joint
 *     configuration. The leader alone decides that, since a follower's configuration may be older or newer
 * A2  a follower commits only an entry of the current term that is durable on both, in that term
 * A3  a read index covers every announced entry, which a follower may have committed unknown to the leader
 * A4  a follower under repair may have forgotten a later term, so it is no part of a quorum. It checks that itself,
 *     since the leader may not have heard yet
 *
 * Both messages are hints. If one is lost, the ordinary path does the work.
 *
 * - A write. The leader sends entries before its own disk has them, and then announces its durable index (DURABLE).
 *   The follower commits the highest entry that is announced, durable locally, known to match the leader's log, and
 *   of the current term. It still acknowledges, and the leader commits half a round trip later.
 * - A sync. The follower sends FAST_READ before its READ. The leader answers with a read index at once, and skips
 *   the round.
 *
 * Where round trips take under a millisecond, only a follower whose clients are waiting gets announcements.
 *
 * It is safe for these reasons:
 *
 * 1. The commit is one that the leader could have made. The entry is of term T, and was durable on both members
 *    while each was in term T. That is Raft's commit rule, evaluated by the follower, so every later leader has the
 *    entry. A follower that has moved to a later term, as it does to vote, discards the announcements of T.
 * 2. The configuration is the right one. The follower's may be older or newer, so the leader alone decides. No
 *    announcement covers an uncommitted membership change. A later change follows the announced entries in the log,
 *    so whoever knows of it has them too.
 * 3. Reads cover what followers commit. The leader's commit index may now trail a follower's. Every read index, for
 *    its own clients too, is therefore the larger of its commit index and the highest index announced to anyone in
 *    this term. Earlier terms are covered once the leader has committed an entry of its own; it answers no read
 *    before that.
 * 4. A read index is committed before it is used. An announced entry may yet be lost with its leader, and a read
 *    that waited for its index could wait for ever. So the answer is held until the index is committed, and the read
 *    is asked again if the leader changes first. On the ordinary path it is the leader that holds the answer.
 * 5. A fast read has its quorum. The follower was in term T when it asked, and the leader when it answered, both
 *    after the read began. A later leader needs the vote of one of them, so none had been elected when the read
 *    began.
 * 6. Lost data does no new harm. A follower under repair may have forgotten a later term, and its old leader may not
 *    know, so the follower itself abstains. If one of the two loses an entry after the commit, the other has it, and
 *    no election or repair can finish without that other one. An announcement that outlives the leader's disk is
 *    like a delayed acknowledgement: the repair needs the follower in a later term, where it no longer accepts it.
 *
 * A follower can thus reply to a write before the leader has applied it. A client that then moves to the leader sees
 * the write, because its handshake is a later log entry. tests/sim/delays.c counts the message delays of each case. */
#include "daemon/core/raft/raft_int.h"

#include "daemon/base/minmax.h"

#define VOTERS_MAX 3u /* of which two are a majority */

/* ---- the leader ---- */

/* A1 */
static bool is_quorum_with(const struct raft *r, const struct peer *p)
{
	ASSERT(r->role == RAFT_LEADER); /* A1 */
	const struct members *m = members_now(r);
	if (m->joint || m->index > r->committed)
		return false;
	uint32_t voters = 0;
	for (uint32_t i = 0; i < m->count; i++)
		voters += m->votes[i] & RAFT_VOTER;
	bool leader_votes = members_votes(m, r->config.server_id) > 0;
	bool follower_votes = members_votes(m, p->id) > 0;
	return voters <= VOTERS_MAX && leader_votes && follower_votes && p->mending == 0;
}

void raft_forwarded(struct raft *r, uint32_t id)
{
	struct peer *p = peer_of(r, id);
	if (r->role == RAFT_LEADER && p != NULL)
		p->awaited = r->log.last;
}

void fast_announce(struct raft *r, struct peer *p)
{
	uint64_t index = r->log.durable;
	ASSERT(p->announced <= r->announced); /* A3 */
	ASSERT(r->announced <= index);        /* a leader's log only grows */
	uint64_t known = max_u64(r->committed, p->announced);
	/* A message costs a system call and a wake-up. For watches alone, that pays only on a slow network. */
	bool useful = p->awaited > known || r->timing.round_trip_ms > 0;
	if (index <= known || !useful || !is_quorum_with(r, p))
		return;
	struct rt_writer w = message_begin(r, p->id, PEER_MESSAGE_DURABLE, PEER_DURABLE_BYTES);
	peer_durable_encode(&w, &(struct peer_durable){ .index = index });
	message_end(r);
	p->announced = r->announced = index;
}

uint64_t fast_read_index(const struct raft *r)
{
	ASSERT(r->role == RAFT_LEADER);
	ASSERT(r->committed >= r->term_first); /* it has committed in its term: Q2 in raft_read.c */
	return max_u64(r->committed, r->announced); /* A3 */
}

/* The request's term is the follower's half of the quorum, and still leading in that term is the leader's. */
void receive_fast_read(struct raft *r, const struct peer_header *h, const struct peer_fast_read *m)
{
	struct peer *p = peer_of(r, h->from);
	if (r->role != RAFT_LEADER || p == NULL || !is_quorum_with(r, p))
		return;
	if (r->committed < r->term_first)
		return; /* it does not know yet what is committed: Q2 in raft_read.c */
	p->answered = (struct question){ .life = m->life, .number = m->number };
	p->answered.index = fast_read_index(r);
	p->awaited = max_u64(p->awaited, p->answered.index);
	read_reply(r, p->id, &p->answered);
}

/* ---- the follower ---- */

void fast_request_read(struct raft *r)
{
	ASSERT(r->role != RAFT_LEADER && r->has_leader);
	if (under_repair(r))
		return; /* A4 */
	struct rt_writer w =
		message_begin(r, r->leader - 1, PEER_MESSAGE_FAST_READ, PEER_FAST_READ_BYTES);
	peer_fast_read_encode(
		&w, &(struct peer_fast_read){ .life = r->life, .number = r->read_number });
	message_end(r);
}

void receive_durable(struct raft *r, const struct peer_header *h, const struct peer_durable *m)
{
	if (!follow(r, h->from))
		return;
	r->leader_durable = max_u64(r->leader_durable, m->index);
	fast_commit(r);
}

void fast_commit(struct raft *r)
{
	ASSERT(r->role != RAFT_LEADER);
	if (under_repair(r) || r->installing)
		return; /* A4; P2 in raft_snapshot_receive.c */
	uint64_t index = min_u64(r->leader_durable, min_u64(r->matched, r->log.durable));
	if (index > r->committed && log_term(&r->log, index) == r->hs.term) /* A2 */
		r->committed = index;
}
