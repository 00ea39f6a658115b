/* Terms, votes, roles.
 *
 *     FOLLOWER --- nothing heard of a leader ---> PRE_CANDIDATE --- a majority would vote ---> CANDIDATE
 *        ^                                              |                                          |
 *        +---- a newer term, or this term's leader -----+------------------------------------------+-- votes --> LEADER
 *
 * E1  one vote a term, durable before anybody hears of it, the candidate's own before it counts; only a vote that
 *     nobody has heard of may change
 * E2  a vote goes only to a log that is not behind (3.6.1), whoever the newest configuration says the voter or the
 *     candidate is: it may not be committed, and be needed for just that
 * E3  who hears from a leader helps nobody against it (4.2.3, 9.6), unless the leader wants it
 * E4  a disk may take longer than an election. So nobody begins one while its own disk has something to write; who is
 *     writing its vote would not vote in the next term; and a candidate stays one while it asks for that term. So the
 *     votes of a term are waited for as long as they are on their way to disks, and no longer */
#include "daemon/core/raft/raft_int.h"

#include "schema/disk_gen.h"

/* After a broken connection: both followers notice in the same millisecond. */
#define HINT_FIRST_MS 50u
#define HINT_NEXT_MS 50u
#define HINT_PAUSE_MS 1000

void election_later(struct raft *r)
{
	r->election_ms = r->now_ms + r->timing.election_ms +
			 (int64_t)rt_rand_below(&r->rand, (uint64_t)r->timing.election_ms);
	r->election_ms += timing_stagger_ms(r);
}

/* A random delay of up to that much, and more on a slow network, where candidates take longer to hear of each other. */
static int64_t jitter_ms(struct raft *r, uint64_t most_ms)
{
	return (int64_t)rt_rand_below(
		&r->rand, most_ms + 2 * (uint64_t)r->timing.round_trip_ms + 1);
}

/* After an attempt. */
static void election_again(struct raft *r)
{
	election_later(r);
	if (r->now_ms < r->hurry_ms)
		r->election_ms = r->now_ms + HINT_NEXT_MS + 2 * r->timing.round_trip_ms +
				 jitter_ms(r, 2 * HINT_NEXT_MS);
}

void become_follower(struct raft *r, uint64_t term)
{
	ASSERT(term >= r->hs.term);
	if (term > r->hs.term) {
		r->hs.term = term;
		timing_new_term(r);
		r->hs.vote = 0;
		r->hs_dirty = true;
		r->leader = 0;
		r->mend_known = false;
	}
	if (r->role != RAFT_FOLLOWER)
		election_later(r);
	r->role = RAFT_FOLLOWER;
	r->has_leader = false;
	r->transferring = false;
	r->matched = r->committed; /* what is committed, every later leader has */
	r->asks = r->vote_waits = false;
	r->ack = false;
	r->answered_ms = r->now_ms - r->config.heartbeat_ms;
	r->heard_round = 0;
	r->leader_clock = 0;
	r->leader_durable = 0;
	read_again(r);
}

bool follow(struct raft *r, uint32_t leader)
{
	if (r->role == RAFT_LEADER || (r->leader != 0 && r->leader != leader + 1)) {
		strange(r, "two leaders in one term");
		return false;
	}
	/* Nobody has heard of that vote (E1). In one batch with this leader's entry, it would pass for the log of a
	 * standalone server, which restarts as the sole voter (data_members.h). */
	if (r->role == RAFT_CANDIDATE && r->vote_waits) {
		r->hs.vote = leader + 1;
		r->hs_dirty = true;
	}
	if (r->role != RAFT_FOLLOWER)
		become_follower(r, r->hs.term);
	if (!r->has_leader)
		read_again(r);
	r->leader = leader + 1;
	r->has_leader = true;
	r->heard_ms = r->now_ms;
	r->hurry_ms = r->now_ms;
	r->spared = false;
	election_later(r);
	/* A server that does not know what it voted must not vote again in this term. */
	if (r->hs.mend_index != 0 && r->hs.vote == 0) {
		r->hs.vote = leader + 1;
		r->hs_dirty = true;
	}
	return true;
}

bool may_campaign(const struct raft *r)
{
	if (r->hs.mend_index != 0 || r->installing || r->abstains)
		return false;
	if (members_votes(members_now(r), r->config.server_id) > 0)
		return true;
	/* E2: it may be the only one that can bring its newest configuration to an end */
	return r->config_count > 1 && members_now(r)->index > r->committed &&
	       members_votes(&r->configs[r->config_count - 2], r->config.server_id) > 0;
}

static void ask_votes(struct raft *r, bool pre)
{
	struct peer_vote m = { .pre = pre,
		.handed_over = !pre && r->handed_over,
		.last_index = r->log.last,
		.last_term = log_term(&r->log, r->log.last) };
	for (uint32_t i = 0; i < r->peer_count; i++) {
		struct peer *p = r->peers[i];
		if (members_votes(members_now(r), p->id) <= 0)
			continue;
		struct rt_writer w = message_begin(r, p->id, PEER_MESSAGE_VOTE, PEER_VOTE_BYTES);
		peer_vote_encode(&w, &m);
		message_end(r);
	}
}

static void campaign(struct raft *r, bool handed_over)
{
	if (r->hs.term >= TERM_MAX) {
		strange(r, "term counter exhausted");
		return;
	}
	r->role = RAFT_CANDIDATE;
	r->asks = false;
	r->handed_over = handed_over;
	r->hs.term++;
	timing_new_term(r);
	r->hs.vote = r->config.server_id + 1;
	r->hs_dirty = true;
	r->leader = 0;
	r->has_leader = false;
	r->mend_known = false;
	r->vote_waits = true; /* E1 */
	for (uint32_t i = 0; i < r->peer_count; i++)
		r->peers[i]->grants = false;
	read_again(r);
	/* Nobody else can be elected: its entries stand behind its vote in the log, and that is all that E1 is
	 * for. Not so while the others' going is not committed: a crash may bring them back. */
	if (alone(r) && members_now(r)->index <= r->committed)
		lead(r);
}

static uint64_t grants(const struct raft *r, uint32_t id)
{
	return id == r->config.server_id ? !r->vote_waits : peer_of(r, id)->grants;
}

static uint64_t would(const struct raft *r, uint32_t id)
{
	return id == r->config.server_id || peer_of(r, id)->would;
}

static void count_votes(struct raft *r)
{
	if (r->role == RAFT_CANDIDATE && members_reached(r, members_now(r), grants) != 0)
		lead(r);
	else if (r->asks && members_reached(r, members_now(r), would) != 0)
		campaign(r, false);
}

void elect(struct raft *r)
{
	election_again(r);
	r->has_leader = false; /* also for who can do nothing about it */
	if (!may_campaign(r))
		return;
	if (r->role != RAFT_CANDIDATE) /* E4 */
		r->role = RAFT_PRE_CANDIDATE;
	r->asks = true;
	for (uint32_t i = 0; i < r->peer_count; i++)
		r->peers[i]->would = false;
	ask_votes(r, true);
	count_votes(r);
}

static bool hard_state_durable(const struct raft *r)
{
	return !r->hs_dirty && r->log.synced >= r->hs_write;
}

static bool hears_leader(const struct raft *r)
{
	return r->role == RAFT_LEADER ||
	       (r->has_leader && r->now_ms - r->heard_ms < r->timing.election_ms);
}

static void answer(struct raft *r, uint32_t to, bool pre, bool granted)
{
	struct rt_writer w = message_begin(r, to, PEER_MESSAGE_VOTED, PEER_VOTED_BYTES);
	peer_voted_encode(&w, &(struct peer_voted){ .pre = pre, .granted = granted });
	message_end(r);
}

void receive_vote(struct raft *r, const struct peer_header *h, const struct peer_vote *m)
{
	bool granted = false;
	if (!hears_leader(r) || m->handed_over) { /* E3 */
		if (h->term > r->hs.term)
			become_follower(r, h->term);
		uint64_t last_term = log_term(&r->log, r->log.last);
		bool behind = m->last_term != last_term ? m->last_term < last_term
							: m->last_index < r->log.last;
		granted = h->term == r->hs.term && !behind && r->hs.mend_index == 0 &&
			  !r->installing;
		if (granted && m->pre)
			granted = !r->vote_waits; /* E4 */
		else if (granted)
			granted = r->hs.vote == 0 || r->hs.vote == h->from + 1; /* E1 */
	}
	if (granted && !m->pre) {
		if (r->role != RAFT_FOLLOWER)
			become_follower(r, r->hs.term);
		r->hs_dirty = r->hs_dirty || r->hs.vote == 0;
		r->hs.vote = h->from + 1;
		r->vote_waits = !hard_state_durable(r);
		election_later(r);
		if (r->vote_waits)
			return; /* E1 */
	}
	answer(r, h->from, m->pre, granted);
}

void elect_durable(struct raft *r)
{
	if (r->vote_waits && hard_state_durable(r)) {
		r->vote_waits = false;
		if (r->role == RAFT_CANDIDATE) {
			r->campaign_ms = r->now_ms;
			election_again(r);
			ask_votes(r, false);
			count_votes(r);
		} else {
			election_later(r);
			answer(r, r->hs.vote - 1, false, true);
		}
	} else if (r->now_ms >= r->election_ms && log_idle(&r->log)) {
		/* the others may have waited for the same entries */
		r->election_ms = r->now_ms + jitter_ms(r, HINT_FIRST_MS);
		r->election_ms += timing_stagger_ms(r);
	}
}

void receive_voted(struct raft *r, const struct peer_header *h, const struct peer_voted *m)
{
	struct peer *p = peer_of(r, h->from);
	if (p == NULL || !(m->pre ? r->asks : r->role == RAFT_CANDIDATE))
		return;
	if (m->pre)
		p->would = p->would || m->granted;
	else
		p->grants = p->grants || m->granted;
	count_votes(r);
}

void raft_disconnected(struct raft *r, uint32_t id)
{
	struct peer *p = peer_of(r, id);
	if (r->role == RAFT_LEADER && p != NULL) {
		/* what was on its way is lost */
		p->flight_count = 0;
		p->flight_bytes = 0;
		if (p->progress == RAFT_STREAMING) {
			p->progress = RAFT_PROBING;
			p->paused = p->probed = true; /* until the next heartbeat */
			p->next = p->match + 1;
		}
		return;
	}
	if (!r->has_leader || r->leader != id + 1)
		return;
	if (r->hint_leader == id + 1 && r->now_ms - r->hint_ms < HINT_PAUSE_MS)
		return;
	r->hint_leader = id + 1;
	r->hint_ms = r->now_ms;
	r->has_leader = false;
	r->hurry_ms = r->now_ms + r->timing.election_ms;
	r->election_ms = r->now_ms + jitter_ms(r, HINT_FIRST_MS);
}

/* ---- handing over (3.10) ---- */

enum raft_answer raft_transfer(struct raft *r, uint32_t to)
{
	if (r->role != RAFT_LEADER)
		return RAFT_NOT_LEADER;
	const struct peer *best = NULL;
	for (uint32_t i = 0; i < r->peer_count; i++) {
		const struct peer *p = r->peers[i];
		bool able = (members_votes(members_now(r), p->id) & RAFT_VOTER) &&
			    p->mending == 0 && p->progress == RAFT_STREAMING &&
			    r->now_ms - p->heard_ms < r->timing.election_ms;
		if (able && (to == RAFT_ANY_VOTER || to == p->id) && (best == NULL || p->match > best->match))
			best = p;
	}
	if (best == NULL)
		return RAFT_NO_QUORUM;
	r->transferring = true;
	r->transfer_told = r->resigns = false;
	r->transfer_to = best->id;
	r->transfer_ms = r->now_ms + r->timing.election_ms;
	r->transfer_renew_ms = 0;
	transfer_go_on(r);
	return RAFT_DONE;
}

enum raft_answer raft_resign(struct raft *r, int64_t extra_ms)
{
	enum raft_answer answer = r->transferring && r->transfer_told ? RAFT_BUSY : raft_transfer(r, RAFT_ANY_VOTER);
	if (answer != RAFT_DONE)
		return answer;
	r->resigns = true;
	if (!r->transfer_told)
		r->transfer_ms += extra_ms < LIMIT_ELECTION_MAX_MS ? extra_ms : LIMIT_ELECTION_MAX_MS;
	return RAFT_DONE;
}

void raft_cancel_resignation(struct raft *r)
{
	if (r->resigns && !r->transfer_told)
		r->transferring = false;
	r->resigns = false;
}

void raft_probe_disks(struct raft *r)
{
	if (r->role == RAFT_LEADER && r->committed == r->log.last)
		propose_own(r, DISK_ENTRY_KIND_NOOP, (struct rt_slice){ 0 });
}

enum raft_answer raft_transfer_behind_backlog(struct raft *r, uint32_t to)
{
	raft_probe_disks(r);
	enum raft_answer answer = raft_transfer(r, to);
	if (answer != RAFT_DONE)
		return answer;
	/* The age of the last contact is how long a message takes through the queue and back. */
	int64_t ms = r->timing.election_ms + 2 * (r->now_ms - r->contact_ms);
	r->transfer_renew_ms = ms < LIMIT_ELECTION_MAX_MS ? ms : LIMIT_ELECTION_MAX_MS;
	r->transfer_ms = r->now_ms + r->transfer_renew_ms;
	return RAFT_DONE;
}

void raft_abstain(struct raft *r)
{
	r->abstains = true;
	if (r->role != RAFT_LEADER && r->role != RAFT_FOLLOWER)
		become_follower(r, r->hs.term);
}

void transfer_go_on(struct raft *r)
{
	const struct peer *p = r->transferring ? peer_of(r, r->transfer_to) : NULL;
	if (p == NULL || r->transfer_told || p->match < r->log.last)
		return;
	if (r->committed < r->log.last)
		return; /* a majority that cannot write entries cannot write votes */
	r->transfer_told = true;
	struct rt_writer w =
		message_begin(r, r->transfer_to, PEER_MESSAGE_CAMPAIGN, PEER_CAMPAIGN_BYTES);
	peer_campaign_encode(&w, &(struct peer_campaign){ .last_index = r->log.last });
	message_end(r);
}

void receive_campaign(struct raft *r, const struct peer_header *h, const struct peer_campaign *m)
{
	if (!follow(r, h->from))
		return;
	if (m->last_index <= r->log.last && may_campaign(r))
		campaign(r, true);
}
