/* Measures the round-trip time to every other member, and how far its wall clock is from this one.
 *
 * A pause or a partition delays replies too, but must not slow down elections. So only the reply to the latest probe
 * counts, which makes any stall one sample, and the round trip is the shortest of the last few, two at least. Members
 * of the first release ignore probes, and stay unmeasured. */
#include "daemon/core/node/node_int.h"

#define PROBE_EVERY_MS 1000
#define DEAF_MS 3000 /* without a byte from a member */
/* A member does not count if it has not answered for this long plus two round trips. */
#define STALE_MS 3000
/* A member that waits for a reply may send nothing for PROBE_LOST_MS. */
#define LINK_DOWN_MS (PROBE_LOST_MS + PROBE_EVERY_MS)
#define WALL_LIMIT_MS (INT64_C(1) << 60)

/* A member's last quorum contact is this many round trips and heartbeats old at worst: see raft_contact.c. */
#define CONTACT_ROUND_TRIPS 4
#define CONTACT_HEARTBEATS 3

static struct probe_peer *find(struct node_probes *p, uint32_t server_id)
{
	for (uint32_t i = 0; i < p->count; i++)
		if (p->peers[i].server_id == server_id)
			return &p->peers[i];
	return NULL;
}

static bool is_fresh(const struct node *n, const struct probe_peer *p)
{
	return p->samples > 1 && n->now_ms - p->answered_ms <= STALE_MS + 2 * p->round_trip_ms;
}

/* Keeps one record for each other member, at its place among them. */
static void follow_members(struct node *n)
{
	struct node_probes *now = &n->probes;
	bool same = now->count == n->member_count;
	for (uint32_t i = 0; same && i < now->count; i++)
		same = now->peers[i].server_id == n->members[i];
	if (same)
		return;
	struct node_probes before = *now;
	now->count = n->member_count;
	for (uint32_t i = 0; i < now->count; i++) {
		const struct probe_peer *known = find(&before, n->members[i]);
		now->peers[i] = known != NULL ? *known
					      : (struct probe_peer){ .server_id = n->members[i],
							.heard_ms = n->now_ms,
							.worked_ms = n->now_ms,
							.known_ms = n->now_ms };
	}
}

/* The time to hear from a majority, or from as many voters as answer, and from the leader. */
static int64_t quorum_round_trip_ms(const struct node *n)
{
	ASSERT(n->probes.count == n->member_count); /* n->voters goes by the same places */
	int64_t sorted[NODE_MEMBERS_MAX], leader_ms = 0;
	uint32_t count = 0, voters = n->votes;
	for (uint32_t i = 0; i < n->probes.count; i++) {
		const struct probe_peer *p = &n->probes.peers[i];
		bool votes = n->voters >> i & 1;
		voters += votes;
		if (n->now.has_leader && p->server_id == n->now.leader && p->samples > 1)
			leader_ms = p->round_trip_ms;
		if (!votes || !is_fresh(n, p))
			continue;
		uint32_t at = count++;
		for (; at > 0 && sorted[at - 1] > p->round_trip_ms; at--)
			sorted[at] = sorted[at - 1];
		sorted[at] = p->round_trip_ms;
	}
	uint32_t needed = voters / 2 + 1 - n->votes;
	needed = needed < count ? needed : count;
	return needed > 0 && sorted[needed - 1] > leader_ms ? sorted[needed - 1] : leader_ms;
}

static void update_raft(struct node *n)
{
	n->probes.round_trip_ms = quorum_round_trip_ms(n);
	raft_round_trip(n->raft, n->probes.round_trip_ms);
}

static void send_probe(struct node *n, struct probe_peer *p)
{
	ASSERT(p->server_id != n->config.server_id);
	struct rt_writer w = letter_begin(
		n, p->server_id, PEER_MESSAGE_PROBE, PEER_PROBE_BYTES + PEER_PROBE_MORE_BYTES);
	peer_probe_encode(&w, &(struct peer_probe){ .clock = n->now_ms });
	peer_probe_more_encode(
		&w, &(struct peer_probe_more){ .deaf = n->now_ms - p->heard_ms >= DEAF_MS });
	p->padded = p->pad_bytes > 0;
	if (p->padded)
		memset(letter_more(n, p->pad_bytes).p, 0, p->pad_bytes);
	p->pad_bytes = 0;
	p->sent_ms = n->now_ms;
	p->due_ms =
		n->now_ms + (p->samples > 0 ? PROBE_LOST_MS + p->round_trip_ms : PROBE_EVERY_MS);
}

void probe_tick(struct node *n)
{
	follow_members(n);
	for (uint32_t i = 0; i < n->probes.count; i++)
		if (n->now_ms >= n->probes.peers[i].due_ms)
			send_probe(n, &n->probes.peers[i]);
	update_raft(n);
}

void probe_connected(struct node *n, uint32_t server_id)
{
	struct probe_peer *p = find(&n->probes, server_id);
	if (p != NULL)
		p->due_ms = n->now_ms;
}

void probe_heard(struct node *n, uint32_t server_id)
{
	struct probe_peer *p = find(&n->probes, server_id);
	if (p == NULL)
		return;
	p->heard_ms = n->now_ms;
	if (!p->is_deaf)
		p->worked_ms = n->now_ms;
}

static void note_deafness(struct node *n, uint32_t server_id, bool is_deaf)
{
	struct probe_peer *p = find(&n->probes, server_id);
	if (p != NULL)
		p->is_deaf = is_deaf;
	probe_heard(n, server_id);
}

void probe_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_probe m;
	if (peer_probe_decode(r, &m) != 0 || members_place(n, h->from) == n->member_count)
		return;
	struct peer_probe_more more;
	note_deafness(n, h->from, peer_probe_more_decode(r, &more) == 0 && more.deaf);
	struct rt_writer w = letter_begin(
		n, h->from, PEER_MESSAGE_PROBED, PEER_PROBED_BYTES + PEER_PROBED_MORE_BYTES);
	peer_probed_encode(&w, &(struct peer_probed){ m.clock, n->time.wall_ms });
	peer_probed_more_encode(&w, &(struct peer_probed_more){ n->applied });
}

void probe_receive_reply(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_probed m;
	follow_members(n);
	struct probe_peer *p = find(&n->probes, h->from);
	if (peer_probed_decode(r, &m) != 0 || p == NULL || m.clock > p->sent_ms ||
		m.clock < n->now_ms - LIMIT_ELECTION_MAX_MS || m.wall_ms < 0 ||
		m.wall_ms > WALL_LIMIT_MS)
		return;
	note_deafness(n, h->from, false);
	struct peer_probed_more more;
	if (peer_probed_more_decode(r, &more) == 0 && !n->leads)
		p->applied = more.applied;
	if (p->samples > 0 && m.clock != p->sent_ms)
		return;
	int64_t sample_ms = n->now_ms - m.clock;
	if (p->padded) {
		p->padded_ms = sample_ms + 1;
		p->answered_ms = p->due_ms = n->now_ms;
		return;
	}
	p->recent_ms[p->samples++ % PROBE_SAMPLES] = p->round_trip_ms = sample_ms;
	for (uint32_t i = 0; i < PROBE_SAMPLES && i < p->samples; i++)
		if (p->recent_ms[i] < p->round_trip_ms)
			p->round_trip_ms = p->recent_ms[i];
	/* The member read its clock at some moment of the round trip. Only the skew that is certain counts. */
	int64_t least_ms = m.wall_ms - n->time.wall_ms, most_ms = least_ms + sample_ms;
	p->skew_ms = least_ms > 0 ? least_ms : most_ms < 0 ? most_ms : 0;
	p->answered_ms = n->now_ms;
	p->due_ms = p->samples > 1 ? p->sent_ms + PROBE_EVERY_MS : n->now_ms;
	update_raft(n);
}

static bool has_record(const struct node *n, uint32_t place)
{
	return place < n->probes.count && n->probes.peers[place].server_id == n->members[place];
}

bool probe_may_have_lagged(const struct node *n, uint32_t place, uint64_t index)
{
	return !has_record(n, place) || n->probes.peers[place].applied < index;
}

void probe_pad(struct node *n, uint32_t place, uint32_t bytes)
{
	if (!has_record(n, place))
		return;
	n->probes.peers[place].pad_bytes = bytes;
	n->probes.peers[place].padded_ms = 0;
}

int64_t probe_round_trip_ms(const struct node *n, uint32_t place, bool padded)
{
	const struct probe_peer *p = &n->probes.peers[place];
	if (!has_record(n, place) || !is_fresh(n, p))
		return -1;
	return padded ? p->padded_ms - 1 : p->round_trip_ms;
}

/* Any bytes count, since a reply may wait behind minutes of backlog on a link that works. */
static enum node_link_state link_state(const struct node *n, const struct probe_peer *p, bool votes)
{
	if (!votes && !n->votes)
		return NODE_LINK_UNKNOWN;
	if (p->samples == 0 && n->now_ms - p->known_ms < 2 * LINK_DOWN_MS)
		return NODE_LINK_CONNECTING;
	return n->now_ms - p->worked_ms < LINK_DOWN_MS + 2 * p->round_trip_ms ? NODE_LINK_UP
									      : NODE_LINK_DOWN;
}

void probe_status(const struct node *n, struct node_member *ret)
{
	uint32_t i = members_place(n, ret->server_id);
	ret->link = NODE_LINK_UNKNOWN;
	if (i >= n->probes.count || n->probes.peers[i].server_id != ret->server_id)
		return;
	ret->link = link_state(n, &n->probes.peers[i], ret->votes);
	ret->measured = is_fresh(n, &n->probes.peers[i]);
	ret->round_trip_ms = n->probes.peers[i].round_trip_ms;
	ret->skew_ms = n->probes.peers[i].skew_ms;
}

/* Clients are disconnected when the last quorum contact is a third of their timeout old. */
int64_t probe_session_floor_ms(const struct node *n)
{
	int64_t lag_ms = CONTACT_ROUND_TRIPS * n->probes.round_trip_ms +
			 CONTACT_HEARTBEATS * n->config.heartbeat_ms;
	bool slow = lag_ms > LIMIT_ELECTION_MS + CONTACT_HEARTBEATS * LIMIT_HEARTBEAT_MS;
	return slow && n->member_count > 0 ? 3 * lag_ms : 0;
}
