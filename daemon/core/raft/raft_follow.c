/* The follower's side of replication.
 *
 * F1  what is committed is never taken back, whatever a message says
 * F2  matched: so far this log is that of the term's leader, who takes nothing back; what is beyond it may be anybody's
 * F3  an answer says what is durable. New entries are answered when they are, and that something is committed is not
 *     answered at all; but the leader hears often enough of who lives, and has a slow disk
 *
 * Mending. A log that has lost what was durable has broken promises: entries that it said it had, perhaps also a
 * vote. Whoever it belongs to takes entries as every follower does, but neither votes nor counts. It tells the leader
 * so, with a number that only this life can know; the leader then makes a new entry, and says when a majority has
 * that without counting this server. Then the log has everything that was ever committed with its help. And no
 * election that a forgotten vote was part of can still be won: its candidate would need a vote out of that
 * majority, which has a newer entry than the candidate.
 *
 * An old copy of a log looks whole, and does not know it. The leader finds out when it refuses what it had acknowledged
 * to that leader; a later one cannot. */
#include "daemon/core/raft/raft_int.h"

#include "schema/disk_gen.h"
#include "schema/runtime/rt_mem.h"

/* What is new in an APPEND. */
struct news {
	uint64_t last;  /* index of its last entry */
	uint64_t first; /* of the first that this log does not have */
	uint32_t count;
	size_t bytes;
	struct rt_reader from;
};

/* Looks at every entry before any is taken. NULL, or why it cannot be. */
static const char *look_at(const struct raft *r, const struct peer_header *h,
	const struct peer_append *m, struct rt_reader entries, struct news *ret)
{
	uint64_t index = m->prev_index, term = m->prev_term;
	*ret = (struct news){ .count = 0 };
	while (rt_left(&entries) > 0) {
		struct rt_reader from = entries;
		struct peer_entry e;
		struct members members;
		if (peer_entry_decode(&entries, &e) != 0 || e.payload.len < DISK_ENTRY_HEADER_BYTES)
			return "malformed entry";
		if (e.term < term || e.term > h->term || ++index > TERM_MAX)
			return "entries out of order";
		term = e.term;
		uint64_t had = log_term(&r->log, index);
		if (index <= r->matched && had != NO_TERM && had != e.term)
			return index <= r->committed
				       ? "append conflicts with a committed entry" /* F1 */
				       : "append conflicts with an entry from the same leader"; /* F2 */
		if (e.payload.p[0] == DISK_ENTRY_KIND_MEMBERS) {
			if (!members_decode(&members, index,
				    rt_slice_of(e.payload.p + DISK_ENTRY_HEADER_BYTES,
					    e.payload.len - DISK_ENTRY_HEADER_BYTES)))
				return "invalid member list";
			rt_blob_unref(members.encoded);
		}
		if (ret->count == 0 && (index <= r->committed || had == e.term))
			continue;
		if (ret->count++ == 0) {
			ret->first = index;
			ret->from = from;
		}
		ret->bytes += e.payload.len;
	}
	ret->last = index;
	return NULL;
}

struct taken_chunk {
	struct raft_chunk chunk;
	uint8_t bytes[];
};

static void taken_release(struct raft_chunk *chunk) { rt_free(chunk); }

static void take(struct raft *r, struct news *n)
{
	if (n->first <= r->log.last) {
		ASSERT(n->first > r->committed); /* F1 */
		log_truncate(&r->log, n->first);
		members_truncate(r, n->first);
	}
	ASSERT(n->first == r->log.last + 1);
	struct taken_chunk *c = rt_alloc(sizeof *c + n->bytes);
	c->chunk = (struct raft_chunk){ .refs = 1, .release = taken_release };
	uint8_t *to = c->bytes;
	for (uint32_t i = 0; i < n->count; i++) {
		struct peer_entry e;
		int rc = peer_entry_decode(&n->from, &e);
		ASSERT(rc == 0);
		memcpy(to, e.payload.p, e.payload.len);
		struct rt_slice payload = rt_slice_of(to, e.payload.len);
		log_append(&r->log, e.term, payload, &c->chunk,
			(struct feed_origin){ .shard = FEED_NO_SHARD });
		bool valid = members_take(r, r->log.last, payload);
		ASSERT(valid);
		timing_note_entry(r, payload.len);
		to += e.payload.len;
	}
	raft_chunk_unref(&c->chunk);
}

/* The leader must not count on this server while a restart would find it resyncing again: it might make it a voter that
 * no majority can do without, and that only a leader could repair. */
static uint64_t mending_to_report(const struct raft *r)
{
	return under_repair(r) ? r->life : 0;
}

/* The answer to an APPEND whose entries cannot be connected. */
static void refuse(struct raft *r, uint32_t to, const struct peer_append *m)
{
	uint64_t index = log_last_not_newer(&r->log, m->prev_index, m->prev_term);
	if (index < r->committed)
		index = r->committed; /* that much is common */
	struct peer_appended a = { .refused = true,
		.prev_index = m->prev_index,
		.index = index,
		.term = log_term(&r->log, index),
		.round = m->round,
		.clock = r->now_ms,
		.heard = m->clock,
		.mending = mending_to_report(r) };
	struct rt_writer w = message_begin(r, to, PEER_MESSAGE_APPENDED, PEER_APPENDED_BYTES);
	peer_appended_encode(&w, &a);
	message_end(r);
}

static void commit(struct raft *r, uint64_t index)
{
	if (index > r->matched)
		index = r->matched; /* F2: told to commit what is not there, or not known to be the leader's */
	if (index <= r->committed)
		return;
	r->committed = index;
	mend_check(r);
}

void receive_append(struct raft *r, const struct peer_header *h, const struct peer_append *m,
	struct rt_reader *entries)
{
	if (m->prev_term > h->term) {
		strange(r, "entry is from a later term");
		return;
	}
	if (!follow(r, h->from))
		return;
	r->ack = r->ack || m->round > r->heard_round || r->hs.mend_index != 0 ||
		 r->now_ms - r->answered_ms >= r->config.heartbeat_ms / 2; /* F3 */
	r->heard_round = m->round > r->heard_round ? m->round : r->heard_round;
	r->leader_committed = m->committed;
	r->leader_clock = m->clock;
	if (m->heard > r->contact_ms && m->heard <= r->now_ms)
		r->contact_ms = m->heard;
	if (r->installing)
		return; /* what is taken now would be gone with the log */
	uint64_t had = log_term(&r->log, m->prev_index);
	if (m->prev_index > r->committed && had != m->prev_term) {
		r->ack = false; /* this is the answer */
		refuse(r, h->from, m);
		return;
	}
	struct news n;
	const char *why = look_at(r, h, m, *entries, &n);
	if (m->prev_index != 0 && had != NO_TERM && had != m->prev_term)
		why = "append conflicts with a committed entry"; /* F1 */
	if (why != NULL) {
		r->ack = false;
		strange(r, why);
		return;
	}
	if (n.count > 0)
		take(r, &n);
	else if (n.last > m->prev_index || n.last > r->matched)
		r->ack = true; /* the disk will not bring the answer: it has all of it */
	if (n.last > r->matched)
		r->matched = n.last;
	commit(r, m->committed);
	fast_commit(r);
}

void follow_effects(struct raft *r)
{
	bool due = r->ack && r->has_leader;
	r->ack = false;
	if (!due)
		return;
	r->answered_ms = r->now_ms;
	struct peer_appended a = { .prev_index = r->matched,
		.index = r->matched < r->log.durable ? r->matched : r->log.durable, /* F3 */
		.round = r->heard_round,
		.clock = r->now_ms,
		.heard = r->leader_clock,
		.mending = mending_to_report(r) };
	struct rt_writer w =
		message_begin(r, r->leader - 1, PEER_MESSAGE_APPENDED, PEER_APPENDED_BYTES);
	peer_appended_encode(&w, &a);
	message_end(r);
}

void receive_mend(struct raft *r, const struct peer_header *h, const struct peer_mend *m)
{
	if (!follow(r, h->from))
		return;
	if (m->life == 0 && r->hs.mend_index == 0) {
		r->hs.mend_index = UINT64_MAX;
		r->hs.mend_term = 0;
		r->hs_dirty = true;
		r->mend_known = false;
	}
	if (m->life != r->life || r->hs.mend_index == 0)
		return; /* what an earlier life was told may lack what that life took later */
	if (!r->mend_known || m->index != r->hs.mend_index) {
		r->hs.mend_index = m->index;
		r->hs.mend_term = r->hs.term;
		r->hs_dirty = true;
		r->mend_known = true;
	}
	mend_check(r);
}

void mend_check(struct raft *r)
{
	if (!r->mend_known || r->hs.mend_index == 0 || r->committed < r->hs.mend_index ||
		r->log.durable < r->hs.mend_index)
		return;
	r->hs.mend_index = 0;
	r->mended_write = r->log.issued + 1;
	r->hs.mend_term = 0;
	r->hs_dirty = true;
	r->mend_known = false;
}
