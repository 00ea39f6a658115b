/* Who belongs to the ensemble, and what a majority of them has reached.
 *
 * M1  a server follows the newest configuration in its log, committed or not (dissertation, 4.1)
 * M2  configs[] rises by index; the first is in force at the log's beginning, so that every later one can be
 *     taken back, and a state can be handed over with the members that belong to it
 * M3  voters change only from C through C joint with D to D, the next step only when the last is committed
 *     (4.3); so any two majorities that can decide at the same time share a voter */
#include "daemon/core/raft/raft_int.h"

#include "schema/disk_gen.h"
#include "schema/runtime/rt_mem.h"

#define STAYS 4u      /* beside RAFT_VOTER_OLD: as a learner */
#define LAG_MAX 1024u /* entries that a voter of a new configuration may be behind */

void raft_members_encode(
	struct rt_buf *out, const struct raft_member *members, uint32_t count, bool joint)
{
	size_t bytes = 1 + 4;
	for (uint32_t i = 0; i < count; i++)
		bytes += 4 + 1 + rt_slice_size(members[i].extra);
	uint8_t *p = rt_buf_grow(out, bytes);
	ASSERT(p != NULL);
	struct rt_writer w = rt_writer_of(p, bytes);
	/* the head of an entry_members; its vector is written in place */
	rt_put_bool(&w, joint);
	rt_put_i32(&w, (int32_t)count);
	for (uint32_t i = 0; i < count; i++)
		disk_member_encode(&w, &(struct disk_member){ .server_id = members[i].id,
					       .votes = members[i].votes,
					       .extra = members[i].extra });
	ASSERT(!w.full);
	ASSERT(w.p == w.end);
}

static bool votes_valid(uint8_t votes, bool joint)
{
	return votes <= RAFT_VOTER || (joint && (votes <= (RAFT_VOTER | RAFT_VOTER_OLD) ||
							votes == (RAFT_VOTER_OLD | STAYS)));
}

bool members_decode(struct members *ret, uint64_t index, struct rt_slice encoded)
{
	struct disk_entry_members m;
	struct rt_reader rd = rt_reader_of(encoded.p, encoded.len);
	if (disk_entry_members_decode(&rd, &m) != 0 || rt_left(&rd) != 0 || m.members.count < 0 ||
		m.members.count > (int32_t)MEMBERS_MAX)
		return false;
	*ret = (struct members){ .index = index, .joint = m.joint };
	struct rt_reader each = rt_reader_of_vec(m.members);
	uint8_t all = 0;
	for (int32_t i = 0; i < m.members.count; i++) {
		struct disk_member one;
		if (disk_member_decode(&each, &one) != 0)
			return false;
		bool rises = i == 0 || one.server_id > ret->id[i - 1];
		if (!rises || !votes_valid(one.votes, m.joint))
			return false;
		ret->id[ret->count] = one.server_id;
		ret->votes[ret->count++] = one.votes;
		all |= one.votes & (RAFT_VOTER | RAFT_VOTER_OLD);
	}
	/* nobody is only what an empty server knows before it was told */
	if (m.members.count > 0 && all != (m.joint ? RAFT_VOTER | RAFT_VOTER_OLD : RAFT_VOTER))
		return false;
	ret->encoded = rt_blob_new(encoded);
	return true;
}

int members_votes(const struct members *m, uint32_t id)
{
	for (uint32_t i = 0; i < m->count; i++)
		if (m->id[i] == id)
			return m->votes[i];
	return -1;
}

static uint64_t reached_by(
	const struct raft *r, const struct members *m, uint8_t half, members_value_fn *value)
{
	uint64_t v[MEMBERS_MAX];
	uint32_t n = 0;
	for (uint32_t i = 0; i < m->count; i++) {
		if (!(m->votes[i] & half))
			continue;
		uint64_t x = value(r, m->id[i]);
		uint32_t at = n++;
		for (; at > 0 && v[at - 1] < x; at--)
			v[at] = v[at - 1];
		v[at] = x;
	}
	return n > 0 ? v[n / 2] : 0; /* falling: v[0] to v[n / 2] are a majority */
}

uint64_t members_reached(const struct raft *r, const struct members *m, members_value_fn *value)
{
	uint64_t now = reached_by(r, m, RAFT_VOTER, value);
	uint64_t old = m->joint ? reached_by(r, m, RAFT_VOTER_OLD, value) : now;
	return now < old ? now : old;
}

/* Peers are the newest members; whoever stays keeps what is known of it. */
static void peers_update(struct raft *r)
{
	const struct members *m = members_now(r);
	struct peer **peers = rt_calloc(m->count + 1, sizeof *peers);
	uint32_t count = 0, at = 0;
	for (uint32_t i = 0; i < m->count; i++) {
		if (m->id[i] == r->config.server_id)
			continue;
		for (; at < r->peer_count && r->peers[at]->id < m->id[i]; at++)
			rt_free(r->peers[at]);
		if (at < r->peer_count && r->peers[at]->id == m->id[i]) {
			peers[count++] = r->peers[at++];
			continue;
		}
		struct peer *p = rt_calloc(1, sizeof *p);
		p->id = m->id[i];
		peer_reset(r, p);
		peers[count++] = p;
	}
	for (; at < r->peer_count; at++)
		rt_free(r->peers[at]);
	rt_free(r->peers);
	r->peers = peers;
	r->peer_count = count;
}

static void config_push(struct raft *r, const struct members *m)
{
	RT_MAKE_ROOM(r->configs, r->config_count, r->config_cap, 4);
	r->configs[r->config_count++] = *m;
}

/* Who only learnt goes with a single entry, and hears nothing more behind it: that one should say why. */
static void tell_leavers(struct raft *r, const struct members *next)
{
	for (uint32_t i = 0; r->role == RAFT_LEADER && i < r->peer_count; i++)
		if (members_votes(members_now(r), r->peers[i]->id) == 0 &&
			members_votes(next, r->peers[i]->id) < 0)
			send_last(r, r->peers[i]);
}

bool members_take(struct raft *r, uint64_t index, struct rt_slice payload)
{
	struct members m;
	if (payload.len < DISK_ENTRY_HEADER_BYTES)
		return false;
	if (payload.p[0] != DISK_ENTRY_KIND_MEMBERS)
		return true;
	if (!members_decode(&m, index,
		    rt_slice_of(payload.p + DISK_ENTRY_HEADER_BYTES,
			    payload.len - DISK_ENTRY_HEADER_BYTES)))
		return false;
	ASSERT(index > members_now(r)->index); /* M2 */
	tell_leavers(r, &m);
	config_push(r, &m);
	peers_update(r);
	return true;
}

void members_truncate(struct raft *r, uint64_t from)
{
	bool changed = false;
	for (; r->config_count > 1 && members_now(r)->index >= from; changed = true)
		rt_blob_unref(r->configs[--r->config_count].encoded);
	ASSERT(members_now(r)->index < from); /* M2 */
	if (changed)
		peers_update(r);
}

void members_reset(struct raft *r, uint64_t index, struct rt_slice encoded)
{
	struct members m;
	bool valid = members_decode(&m, index, encoded);
	ASSERT(valid); /* looked at when it came */
	while (r->config_count > 0)
		rt_blob_unref(r->configs[--r->config_count].encoded);
	config_push(r, &m);
	peers_update(r);
}

struct rt_slice raft_members_at(const struct raft *r, uint64_t index)
{
	ASSERT(index <= r->committed);
	uint32_t i = r->config_count - 1;
	while (i > 0 && r->configs[i].index > index)
		i--;
	return rt_blob_slice(r->configs[i].encoded);
}

struct rt_slice raft_members(const struct raft *r)
{
	return rt_blob_slice(members_now(r)->encoded);
}

/* ---- changes ---- */

static enum raft_answer change_members(
	struct raft *r, const struct raft_member *members, uint32_t count, bool joint)
{
	struct rt_buf b;
	rt_buf_init(&b, UINT32_MAX / 4);
	raft_members_encode(&b, members, count, joint);
	propose_own(r, DISK_ENTRY_KIND_MEMBERS, rt_slice_of(b.p, b.len));
	rt_buf_done(&b);
	return RAFT_DONE;
}

/* The members as the driver gave them, with their extras, which point into the encoded bytes. */
static uint32_t members_list(const struct members *m, struct raft_member ret[MEMBERS_MAX])
{
	struct disk_entry_members e;
	struct rt_reader rd = rt_reader_of(m->encoded->bytes, m->encoded->len);
	int rc = disk_entry_members_decode(&rd, &e);
	ASSERT(rc == 0);
	struct rt_reader each = rt_reader_of_vec(e.members);
	for (uint32_t i = 0; i < m->count; i++) {
		struct disk_member one;
		rc = disk_member_decode(&each, &one);
		ASSERT(rc == 0);
		ret[i] = (struct raft_member){ one.server_id, one.votes, one.extra };
	}
	return m->count;
}

void members_committed(struct raft *r)
{
	const struct members *m = members_now(r);
	if (r->role != RAFT_LEADER || m->index > r->committed)
		return;
	if (m->joint) {
		struct raft_member list[MEMBERS_MAX];
		uint32_t all = members_list(m, list), count = 0;
		for (uint32_t i = 0; i < all; i++) {
			if (list[i].votes == RAFT_VOTER_OLD)
				continue; /* it left */
			list[i].votes &= RAFT_VOTER;
			list[count++] = list[i];
		}
		change_members(r, list, count, false);
	} else if (!(members_votes(m, r->config.server_id) > 0) && !r->transferring) {
		/* 4.2.2: a leader that is no voter leads until that is committed */
		raft_transfer(r, RAFT_ANY_VOTER);
	}
}

/* Whether a majority of these voters is there and has nearly everything. */
static uint64_t is_able(const struct raft *r, uint32_t id)
{
	if (id == r->config.server_id)
		return 1;
	const struct peer *p = peer_of(r, id);
	return p != NULL && p->mending == 0 && p->progress == RAFT_STREAMING &&
	       p->match + LAG_MAX >= r->committed &&
	       r->now_ms - p->heard_ms < r->timing.election_ms;
}

static int by_id(const struct raft_member *a, const struct raft_member *b)
{
	return a->id < b->id ? -1 : a->id > b->id;
}

/* The old voters beside the new ones; ids rise. The number of members, or MEMBERS_MAX + 1. */
static uint32_t join_members(const struct members *old, const struct raft_member *members,
	uint32_t count, struct raft_member ret[MEMBERS_MAX], bool *ret_voters_change)
{
	struct raft_member before[MEMBERS_MAX];
	uint32_t n = 0, had = members_list(old, before), i = 0, k = 0;
	*ret_voters_change = false;
	while (i < had || k < count) {
		if (n == MEMBERS_MAX)
			return MEMBERS_MAX + 1;
		int order = i == had ? 1 : k == count ? -1 : by_id(&before[i], &members[k]);
		bool was = order <= 0 && before[i].votes, stays = order >= 0;
		bool will = stays && members[k].votes;
		*ret_voters_change = *ret_voters_change || was != will;
		if (stays || was) {
			ret[n] = stays ? members[k] : before[i];
			ret[n++].votes =
				(uint8_t)((was ? RAFT_VOTER_OLD : 0) | (will ? RAFT_VOTER : 0) |
					  (was && stays && !will ? STAYS : 0));
		}
		i += order <= 0;
		k += order >= 0;
	}
	return n;
}

enum raft_answer raft_check_change(
	const struct raft *r, const struct raft_member *members, uint32_t count)
{
	const struct members *m = members_now(r);
	if (r->role != RAFT_LEADER)
		return RAFT_NOT_LEADER;
	/* not before an entry of its own term is committed: two changes of two leaders could cross otherwise */
	if (r->transferring || m->joint || m->index > r->committed || r->committed < r->term_first)
		return RAFT_BUSY;
	struct members new = { .count = 0 };
	bool voters = false;
	for (uint32_t i = 0; i < count; i++) {
		if (count > MEMBERS_MAX || (i > 0 && members[i].id <= members[i - 1].id) ||
			members[i].votes > RAFT_VOTER)
			return RAFT_BAD;
		new.id[new.count] = members[i].id;
		new.votes[new.count++] = members[i].votes;
		voters = voters || members[i].votes;
	}
	if (!voters)
		return RAFT_BAD;
	if (members_reached(r, &new, is_able) == 0)
		return RAFT_NO_QUORUM;
	struct raft_member both[MEMBERS_MAX];
	bool joint;
	return join_members(m, members, count, both, &joint) > MEMBERS_MAX ? RAFT_BAD : RAFT_DONE;
}

enum raft_answer raft_change(struct raft *r, const struct raft_member *members, uint32_t count)
{
	enum raft_answer answer = raft_check_change(r, members, count);
	if (answer != RAFT_DONE)
		return answer;
	struct raft_member both[MEMBERS_MAX];
	bool joint;
	uint32_t n = join_members(members_now(r), members, count, both, &joint);
	/* learners come and go at once: no majority changes */
	return joint ? change_members(r, both, n, true) : change_members(r, members, count, false);
}
