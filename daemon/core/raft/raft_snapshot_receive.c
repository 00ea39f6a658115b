/* The receiver's side of a snapshot transfer. Chunks that arrive while the driver writes are joined, and become its
 * next chunk.
 *
 * P1  a snapshot never replaces a log that has its last entry: what follows that entry was acknowledged
 * P2  from the last chunk until the driver has installed it, nothing is taken into the log, and no vote is given
 * P3  what is queued ends at `offset`, and is at most one window or one chunk */
#include "daemon/core/raft/raft_int.h"

static void part_clear(struct snapshot_part *part)
{
	rt_blob_unref(part->members);
	rt_buf_done(&part->bytes);
	*part = (struct snapshot_part){ .members = NULL };
}

void snapshot_receiver_done(struct snapshot_receiver *in)
{
	part_clear(&in->queued);
	part_clear(&in->writing);
}

/* Drops what is queued, and expects the transfer to continue at `offset`. */
static void expect(struct snapshot_receiver *in, uint64_t transfer, uint64_t index, uint64_t offset)
{
	part_clear(&in->queued);
	in->transfer = transfer;
	in->index = index;
	in->offset = offset;
	in->has_last = false;
}

static uint32_t free_bytes(const struct raft *r)
{
	size_t queued = r->receiver.queued.bytes.len;
	return queued < r->config.window_bytes ? r->config.window_bytes - (uint32_t)queued : 0;
}

static void send_received(struct raft *r, uint64_t transfer)
{
	const struct snapshot_receiver *in = &r->receiver;
	struct peer_state_received m = { .transfer = transfer,
		.offset = transfer == in->transfer ? in->offset : 0,
		.window_bytes = transfer == in->transfer ? free_bytes(r) : r->config.window_bytes };
	struct rt_writer w = message_begin(
		r, r->leader - 1, PEER_MESSAGE_STATE_RECEIVED, PEER_STATE_RECEIVED_BYTES);
	peer_state_received_encode(&w, &m);
	message_end(r);
}

static void answer(struct raft *r, uint64_t transfer)
{
	if (r->has_leader && r->role == RAFT_FOLLOWER)
		send_received(r, transfer);
}

/* P1 */
static bool log_has(const struct raft *r, uint64_t index, uint64_t term)
{
	return index <= r->committed || log_term(&r->log, index) == term;
}

/* Hands what is queued to the driver, if that is free. */
static void write_queued(struct raft *r)
{
	struct snapshot_receiver *in = &r->receiver;
	const struct raft_piece *queued = &in->queued.piece;
	if (in->writing.piece.transfer != 0 || queued->transfer == 0 || r->role != RAFT_FOLLOWER)
		return;
	if (log_has(r, queued->index, queued->term)) {
		expect(in, 0, 0, 0);
		return;
	}
	in->writing = in->queued;
	in->queued = (struct snapshot_part){ .members = NULL };
	in->writing.piece.members = rt_blob_slice(in->writing.members);
	in->writing.piece.bytes = rt_slice_of(in->writing.bytes.p, in->writing.bytes.len);
	r->take = true;
	r->installing = in->writing.piece.last; /* P2 */
}

/* Keeps the part of the chunk that continues the transfer. */
static void enqueue(struct raft *r, uint32_t from, const struct peer_state *m)
{
	struct snapshot_receiver *in = &r->receiver;
	struct snapshot_part *q = &in->queued;
	uint64_t end = m->offset + m->bytes.len;
	if (in->has_last || m->offset > in->offset || end < in->offset)
		return;
	uint64_t bytes = end - in->offset;
	if ((bytes == 0 && !m->last) || (q->bytes.len > 0 && bytes > free_bytes(r))) /* P3 */
		return;
	if (q->piece.transfer == 0) {
		q->piece = (struct raft_piece){ .peer = from,
			.transfer = m->transfer,
			.index = m->index,
			.term = m->entry_term,
			.offset = in->offset };
		q->members = rt_blob_new(m->members);
		rt_buf_init(&q->bytes, UINT32_MAX);
	}
	if (bytes > 0)
		rt_buf_put(&q->bytes, m->bytes.p + (in->offset - m->offset), bytes);
	in->offset = end;
	in->has_last = q->piece.last = m->last;
	ASSERT(q->piece.offset + q->bytes.len == in->offset); /* P3 */
}

void receive_state(struct raft *r, const struct peer_header *h, const struct peer_state *m)
{
	struct snapshot_receiver *in = &r->receiver;
	struct members members;
	if (m->transfer == 0 || m->entry_term > h->term || m->index > TERM_MAX ||
		m->offset > SNAPSHOT_BYTES_MAX || !members_decode(&members, m->index, m->members)) {
		strange(r, "invalid snapshot chunk");
		return;
	}
	rt_blob_unref(members.encoded);
	if (!follow(r, h->from))
		return;
	if (r->installing) { /* P2 */
		if (m->transfer == in->transfer)
			answer(r, m->transfer);
		return;
	}
	if (log_has(r, m->index, m->entry_term)) {
		r->matched = m->index > r->matched ? m->index : r->matched;
		if (m->index > r->committed) {
			r->committed = m->index;
			mend_check(r);
		}
		r->ack = true;
		return;
	}
	if (m->transfer != in->transfer && m->offset == 0)
		expect(in, m->transfer, m->index, 0);
	if (m->transfer == in->transfer)
		enqueue(r, h->from, m);
	write_queued(r);
	answer(r, m->transfer);
}

/* The driver is done with its chunk, and has the transfer up to that offset. */
static void written(struct raft *r, uint64_t offset)
{
	struct snapshot_receiver *in = &r->receiver;
	const struct raft_piece piece = in->writing.piece;
	ASSERT(piece.transfer != 0);
	part_clear(&in->writing);
	r->take = r->installing = false;
	if (piece.transfer == in->transfer &&
		(piece.last || offset != piece.offset + piece.bytes.len))
		expect(in, piece.transfer, piece.index, offset);
	write_queued(r);
	answer(r, piece.transfer);
}

void raft_taken(struct raft *r, uint64_t transfer, uint64_t offset)
{
	ASSERT(transfer == r->receiver.writing.piece.transfer);
	written(r, offset);
}

void raft_installed(struct raft *r, bool ok)
{
	ASSERT(r->installing);
	if (!ok) {
		written(r, 0);
		return;
	}
	const struct raft_piece *p = &r->receiver.writing.piece;
	ASSERT(p->index > r->committed); /* P2 */
	log_reset(&r->log, p->index, p->term);
	members_reset(r, p->index, p->members);
	r->committed = r->matched = p->index;
	part_clear(&r->receiver.writing);
	expect(&r->receiver, 0, 0, 0);
	r->take = r->installing = false;
	r->ack = true;
	mend_check(r);
}
