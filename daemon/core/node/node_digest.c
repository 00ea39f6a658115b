/* Whether all servers have the same state. Everybody tells everybody what its state came to after the same entries; who
 * finds itself in the minority tells its clients nothing any more, and never leads.
 *
 * D1  digests are compared at the same entry only, and judged only when a majority of the voters has one value, or all
 *     of them have told theirs
 * D2  a state that was found in the minority stays wrong, also after a start on the same folder: see node_config
 * D3  beside every DIGEST_EVERY entries, the leader asks for a comparison every few seconds and whenever a member
 *     connects, by telling its own digest after its newest applied entry; a member answers when it has applied that */
#include "daemon/core/node/node_int.h"

#define PROBE_MS 3000

static bool is_regular(uint64_t index) { return index % PEER_DIGEST_EVERY == 0; }

static struct digest_point *point_of(struct node *n, uint64_t index)
{
	struct digest_point *p =
		is_regular(index) ? &n->digests.points[index / PEER_DIGEST_EVERY % DIGEST_POINTS]
				  : &n->digests.probe;
	if (p->index > index)
		return NULL; /* long ago */
	if (p->index < index)
		*p = (struct digest_point){ .index = index };
	return p;
}

static bool votes_at(const struct node *n, uint32_t server_id)
{
	for (uint32_t i = 0; i < n->member_count; i++)
		if (n->members[i] == server_id)
			return n->voters >> i & 1;
	return false;
}

static uint32_t voters_with(const struct node *n, const struct digest_point *p, uint64_t digest)
{
	uint32_t with = n->votes && p->known && p->mine == digest;
	for (uint32_t i = 0; i < p->count; i++)
		with += votes_at(n, p->others[i].server_id) && p->others[i].digest == digest;
	return with;
}

/* Looks for a value that a majority of the voters has. */
static bool majority_of(
	const struct node *n, const struct digest_point *p, uint32_t voters, uint64_t *ret)
{
	*ret = p->mine;
	if (voters_with(n, p, *ret) * 2 > voters)
		return true;
	for (uint32_t i = 0; i < p->count; i++) {
		*ret = p->others[i].digest;
		if (voters_with(n, p, *ret) * 2 > voters)
			return true;
	}
	return false;
}

static void judge(struct node *n, const struct digest_point *p)
{
	struct node_digests *d = &n->digests;
	uint32_t voters = n->votes, told = n->votes;
	for (uint32_t i = 0; i < n->member_count; i++)
		voters += n->voters >> i & 1;
	for (uint32_t i = 0; i < p->count; i++)
		told += votes_at(n, p->others[i].server_id);
	uint64_t right;
	if (!p->known)
		return;
	if (!majority_of(n, p, voters, &right)) {
		if (told == voters && voters > 0)
			d->split_index = p->index; /* D1 */
		return;
	}
	if (p->index > d->compared)
		d->compared = p->index;
	for (uint32_t i = 0; i < p->count; i++)
		if (p->others[i].digest != right) {
			d->other = p->others[i].server_id;
			d->has_other = true;
		}
	if (p->mine == right || d->differs_index != 0)
		return;
	d->differs_index = p->index; /* D2 */
	raft_abstain(n->raft);
}

/* False when that entry is not applied yet, or was long ago. */
static bool own_digest(const struct node *n, uint64_t index, uint64_t *ret)
{
	const struct digest_recent *r = &n->digests.recent[index % DIGEST_RECENT];
	*ret = index == n->applied ? state_digest(n->state) : r->digest;
	return index == n->applied || r->index == index;
}

static void tell(struct node *n, uint64_t index)
{
	uint64_t mine;
	struct digest_point *p = point_of(n, index);
	if (n->member_count == 0 || p == NULL || !own_digest(n, index, &mine))
		return;
	p->known = true;
	p->mine = mine;
	struct peer_digest m = { p->index, p->mine };
	for (uint32_t i = 0; i < n->member_count; i++) {
		struct rt_writer w =
			letter_begin(n, n->members[i], PEER_MESSAGE_DIGEST, peer_digest_size(&m));
		peer_digest_encode(&w, &m);
	}
	judge(n, p);
}

void digest_note(struct node *n)
{
	n->digests.recent[n->applied % DIGEST_RECENT] =
		(struct digest_recent){ n->applied, state_digest(n->state) };
	if (is_regular(n->applied) || n->applied == n->digests.probe.index)
		tell(n, n->applied);
}

void digest_soon(struct node *n) { n->digests.probe_ms = 0; }

void digest_tick(struct node *n)
{
	if (!n->leads || n->applied == 0 || n->now_ms < n->digests.probe_ms)
		return;
	n->digests.probe_ms = n->now_ms + PROBE_MS;
	tell(n, n->applied); /* D3 */
}

void digest_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_digest m;
	if (peer_digest_decode(r, &m) != 0 || m.index == 0 ||
		m.index > n->now.last_index + DIGEST_POINTS * PEER_DIGEST_EVERY)
		return;
	struct digest_point *p = point_of(n, m.index);
	uint32_t i = 0;
	if (p == NULL)
		return;
	while (i < p->count && p->others[i].server_id != h->from)
		i++;
	if (i == NODE_MEMBERS_MAX)
		return;
	p->others[i] = (struct digest_report){ h->from, m.digest };
	p->count += i == p->count;
	if (n->now.has_leader && h->from == n->now.leader &&
		(!is_regular(m.index) || m.index == n->applied))
		tell(n, m.index); /* D3 */
	judge(n, p);
}
