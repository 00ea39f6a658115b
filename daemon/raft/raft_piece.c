/* The state, for who is behind the log: a stream of bytes from one server's file to another's, a piece at a time, each
 * asked for by offset, so that it goes on where it was after whatever has broken. Entries go on to everybody else
 * meanwhile, and to this server from the log again as soon as it has the state.
 *
 * P1  a state never takes the place of a log that has its last entry: what stands behind it was acknowledged
 * P2  from the last piece until the driver has installed it, nothing is taken into the log, and no vote given */
#include "daemon/raft/raft_int.h"

#include "schema/runtime/rt_mem.h"

/* ---- the leader ---- */

void piece_begin(struct raft *r, struct peer *p)
{
	p->progress = RAFT_NEEDS_STATE;
	p->paused = false;
	p->flight_count = 0;
	p->flight_bytes = 0;
	p->transfer = 0;
	p->offset = 0;
	p->want = true;
}

uint64_t piece_floor(const struct raft *r, const struct peer *p)
{
	return p->unreadable > r->log.runs[0].first ? p->unreadable : r->log.runs[0].first;
}

void piece_effects(struct raft *r, struct peer *p)
{
	/* Nothing moves: a message may be lost. If it was only slow, the same piece comes twice. */
	bool there = r->now_ms - p->heard_ms < r->timing.election_ms;
	if (!there || p->wanted ||
		(!p->want && r->now_ms - p->piece_ms < 2 * r->timing.election_ms))
		return;
	r->wants[r->want_count++] = (struct raft_want){ .peer = p->id,
		.index = piece_floor(r, p),
		.transfer = p->transfer,
		.offset = p->offset };
	p->want = false;
	p->wanted = true;
	p->piece_ms = r->now_ms;
}

void raft_piece(struct raft *r, const struct raft_piece *piece)
{
	ASSERT(piece->index <= r->committed);
	struct peer *p = peer_of(r, piece->peer);
	if (p == NULL)
		return;
	p->wanted = false;
	if (r->role != RAFT_LEADER || p->progress != RAFT_NEEDS_STATE || piece->transfer == 0)
		return;
	if (piece->transfer != p->transfer && piece->offset != 0)
		return;
	p->transfer = piece->transfer;
	p->state_index = piece->index;
	p->piece_ms = r->now_ms;
	struct peer_state m = { .transfer = piece->transfer,
		.index = piece->index,
		.entry_term = piece->term,
		.offset = piece->offset,
		.last = piece->last,
		.members = piece->members,
		.bytes = piece->bytes };
	struct rt_writer w = message_begin(r, p->id, PEER_MESSAGE_STATE, peer_state_size(&m));
	peer_state_encode(&w, &m);
	message_end(r);
}

void receive_state_taken(
	struct raft *r, const struct peer_header *h, const struct peer_state_taken *m)
{
	struct peer *p = peer_of(r, h->from);
	if (r->role != RAFT_LEADER || p == NULL || p->progress != RAFT_NEEDS_STATE ||
		m->transfer != p->transfer)
		return;
	p->heard_ms = r->now_ms;
	p->offset = m->offset;
	p->want = true;
}

uint64_t raft_pin(const struct raft *r)
{
	uint64_t pin = UINT64_MAX;
	for (uint32_t i = 0; r->role == RAFT_LEADER && i < r->peer_count; i++) {
		const struct peer *p = r->peers[i];
		uint64_t next = p->match + 1;
		if (p->progress == RAFT_NEEDS_STATE)
			next = p->transfer != 0 ? p->state_index + 1 : UINT64_MAX;
		pin = next < pin ? next : pin;
	}
	return pin;
}

/* ---- who receives it ---- */

void receive_state(struct raft *r, const struct peer_header *h, const struct peer_state *m)
{
	struct members members;
	if (m->transfer == 0 || m->entry_term > h->term || m->index > TERM_MAX ||
		!members_decode(&members, m->index, m->members)) {
		strange(r, "invalid snapshot chunk");
		return;
	}
	rt_blob_unref(members.encoded);
	if (!follow(r, h->from) || r->taking)
		return; /* a piece that came twice */
	if (m->index <= r->committed || log_term(&r->log, m->index) == m->entry_term) { /* P1 */
		r->matched = m->index > r->matched ? m->index : r->matched;
		if (m->index > r->committed) {
			r->committed = m->index;
			mend_check(r);
		}
		r->ack = true;
		return;
	}
	rt_blob_unref(r->piece_members);
	rt_blob_unref(r->piece_bytes);
	r->piece_members = rt_blob_new(m->members);
	r->piece_bytes = rt_blob_new(m->bytes);
	r->piece = (struct raft_piece){ .peer = h->from,
		.transfer = m->transfer,
		.index = m->index,
		.term = m->entry_term,
		.offset = m->offset,
		.last = m->last,
		.members = rt_blob_slice(r->piece_members),
		.bytes = rt_blob_slice(r->piece_bytes) };
	r->take = r->taking = true;
	r->installing = m->last; /* P2 */
}

static void say_taken(struct raft *r, uint64_t transfer, uint64_t offset)
{
	r->taking = r->installing = false;
	if (!r->has_leader || r->role != RAFT_FOLLOWER)
		return;
	struct rt_writer w =
		message_begin(r, r->leader - 1, PEER_MESSAGE_STATE_TAKEN, PEER_STATE_TAKEN_BYTES);
	peer_state_taken_encode(&w, &(struct peer_state_taken){ transfer, offset });
	message_end(r);
}

void raft_taken(struct raft *r, uint64_t transfer, uint64_t offset)
{
	ASSERT(r->taking);
	say_taken(r, transfer, offset);
}

void raft_installed(struct raft *r, bool ok)
{
	ASSERT(r->installing);
	if (!ok) {
		say_taken(r, r->piece.transfer, 0);
		return;
	}
	const struct raft_piece *p = &r->piece;
	ASSERT(p->index > r->committed); /* nothing was taken into the log since it was looked at */
	log_reset(&r->log, p->index, p->term);
	members_reset(r, p->index, p->members);
	r->committed = p->index;
	r->matched = p->index;
	r->taking = r->installing = false;
	r->ack = true;
	mend_check(r);
}
