/* Every reason for a transfer goes through try_transfer, which takes the best eligible member from the records of
 * node_fitness.h. An ensemble must neither lose its leader to a transfer, nor pass leadership round for ever:
 *
 * T1  A leader whose log hangs goes only at a moment when the others have just committed without it. They may have
 *     stalled soon after it. No election could end then, while a leader at least serves reads.
 * T2  A slow leader goes only after it has been far slower, without a break, for SLOW_FOR_MS, and only to a member
 *     whose disk and network together are faster.
 * T3  A leader's links carry the load and the others' are idle, so it would always look slower. The successor
 *     therefore times a padded probe first, and is judged as if it had the leader's queue.
 * T4  A member that has handed over for being slow does not replace a slow leader for a long time, which doubles. So
 *     even measurements that mislead move leadership only once to each member.
 * T5  Distance is the operator's choice, so the network never outranks leaderPriority. A slow disk does. Equal
 *     priorities never cause a transfer.
 * T6  Writes wait during an attempt, so failed attempts back off. Each reason has its own timer, or failures to
 *     honour a priority would keep a leader on a broken disk. */
#include "daemon/base/minmax.h"
#include "daemon/core/node/node_int.h"

#define LOG_PATIENCE 3 /* election timeouts, and usual syncs, without progress */
#define USUAL_SYNC_MAX_MS 4000
#define SLOW_FOR_MS 10000
#define SLOW_FOR_SYNCS 4U /* so that old measurements alone prove nothing */
#define UNWILLING_MS 600000

/* ---- the successor ---- */

/* Says in what respect this leader is far slower than that member would be with a round trip of trip_ms. */
static struct node_handover compare_speed(
	const struct node *n, const struct member_fitness *other, int64_t trip_ms)
{
	const struct peer_speed *m = &other->speed;
	struct node_handover h = { .reason = NODE_NOT_SLOW, .to = other->server_id };
	int64_t own_trip_ms = fitness_round_trip_ms(n);
	if (!m->willing || trip_ms < 0 ||
		m->sync_ms + trip_ms + FITNESS_MARGIN_MS / 2 > n->now.sync_ms + own_trip_ms)
		return h; /* T2, T4 */
	if (fitness_disk_is_slow(n) && is_far_slower(n->now.sync_ms, m->sync_ms)) {
		h.reason = NODE_SLOW_DISK;
		h.own_ms = n->now.sync_ms;
		h.majority_ms = fitness_others_sync_ms(n);
	} else if (is_far_slower(own_trip_ms, trip_ms) &&
		   m->priority >= n->config.leader_priority) { /* T5 */
		h.reason = NODE_SLOW_NETWORK;
		h.own_ms = own_trip_ms;
		h.majority_ms = trip_ms;
	}
	return h;
}

static bool is_eligible(const struct node *n, enum transfer_reason reason, uint32_t place)
{
	const struct member_fitness *m = &n->fitness.members[place];
	if (reason == TRANSFER_FLUSH_HANGS)
		return readiness_yields_to(n, place);
	if (reason == TRANSFER_SLOW)
		return fitness_is_fit(n, place, 0) &&
		       compare_speed(n, m, m->speed.round_trip_ms).reason != NODE_NOT_SLOW;
	return (reason == TRANSFER_STOPPING || m->speed.priority > n->config.leader_priority) &&
	       fitness_is_applicant(n, place);
}

static struct raft_peer_status progress_of(const struct node *n, uint32_t server_id)
{
	struct raft_peer_status p = { 0 };
	raft_peer_status(n->raft, server_id, &p);
	return p;
}

static bool is_better(const struct node *n, enum transfer_reason reason,
	const struct member_fitness *a, const struct member_fitness *b)
{
	/* Disks may fail together, and a member whose log hangs reports itself fit until it falls behind. */
	if (reason == TRANSFER_FLUSH_HANGS)
		return progress_of(n, a->server_id).match > progress_of(n, b->server_id).match;
	if (a->speed.priority != b->speed.priority)
		return a->speed.priority > b->speed.priority;
	/* With the margin, the choice stays on the member whose padded probe has been timed. */
	return (int64_t)a->speed.sync_ms + a->speed.round_trip_ms + FITNESS_MARGIN_MS / 2 <
	       (int64_t)b->speed.sync_ms + b->speed.round_trip_ms;
}

/* NULL if no member is eligible. */
static const struct member_fitness *successor(const struct node *n, enum transfer_reason reason)
{
	const struct member_fitness *best = NULL, *all = n->fitness.members;
	for (uint32_t i = 0; i < n->member_count; i++)
		if (is_eligible(n, reason, i) &&
			(best == NULL || is_better(n, reason, &all[i], best)))
			best = &all[i];
	return best;
}

/* ---- the decision ---- */

/* A leader that stops or cannot write has to go, so any voter will do. Otherwise it waits for an eligible one. */
static bool start(struct node *n, enum transfer_reason reason)
{
	if (reason == TRANSFER_LOG_HANGS)
		return raft_resign(n->raft, 2 * n->transfer.log.commit_took_ms) == RAFT_DONE;
	const struct member_fitness *to = successor(n, reason);
	if (reason == TRANSFER_STOPPING)
		return (to != NULL && raft_transfer(n->raft, to->server_id) == RAFT_DONE) ||
		       raft_transfer(n->raft, RAFT_ANY_VOTER) == RAFT_DONE;
	/* An attempt under way would hold up the resignation of a leader whose log hangs. */
	return to != NULL && !n->transfer.log.hangs && members_settled(n) &&
	       raft_accepts(n->raft) &&
	       raft_transfer_behind_backlog(n->raft, to->server_id) == RAFT_DONE;
}

static void record(struct node_transfer *t, struct node_handover h)
{
	h.count = t->last.count + 1;
	t->last = h;
}

static void try_transfer(struct node *n, enum transfer_reason reason)
{
	struct node_transfer *t = &n->transfer;
	struct transfer_retry *retry = &t->retries[reason];
	if (n->now_ms < retry->at_ms || n->claims.unconfirmed /* K4 */ || !start(n, reason))
		return;
	ASSERT(!raft_accepts(n->raft)); /* so a less urgent reason cannot replace this one */
	int64_t pause_ms = 0;
	if (reason == TRANSFER_LOG_HANGS && retry->attempts == 0) {
		record(t, (struct node_handover){ .reason = NODE_STALLED_DISK });
	} else if (reason == TRANSFER_FLUSH_HANGS) {
		n->readiness.flush_stall_ms = n->now_ms; /* the stall has to last as long again */
	} else if (reason == TRANSFER_PRIORITY) {
		pause_ms = FITNESS_DELAY_TIMEOUTS * n->now.election_ms;
	} else if (reason == TRANSFER_SLOW) {
		pause_ms = SLOW_FOR_MS;
		record(t, t->slow.finding);
		if (retry->attempts == 0) { /* T4 */
			t->unwilling_until_ms =
				n->now_ms + ((int64_t)UNWILLING_MS << t->unwilling_doublings);
			t->unwilling_doublings = backoff_next(t->unwilling_doublings);
		}
	}
	retry->at_ms = n->now_ms + (pause_ms << retry->attempts); /* T6 */
	retry->attempts = backoff_next(retry->attempts);
}

void transfer_before_stop(struct node *n) { try_transfer(n, TRANSFER_STOPPING); }

bool transfer_on_request(struct node *n, uint32_t server_id)
{
	return members_has_caught_up(n, server_id) &&
	       raft_transfer(n->raft, server_id) == RAFT_DONE;
}

/* ---- the leader's own condition ---- */

void transfer_look(struct node *n, const struct raft_status *before)
{
	struct node_transfer *t = &n->transfer;
	struct log_progress *log = &t->log;
	const struct raft_status *now = &n->now;
	if (!n->leads)
		return;
	if (before->role != RAFT_LEADER) {
		memset(t->retries, 0, sizeof t->retries);
		t->slow = (struct slowness){ 0 };
		log->synced_ms = log->complete_ms = log->committed_ms = n->now_ms;
	}
	if (before->durable == before->last_index || now->durable > before->durable)
		log->synced_ms = n->now_ms;
	if (before->committed <= before->durable)
		log->complete_ms = n->now_ms;
	int64_t usual_ms = now->sync_ms < USUAL_SYNC_MAX_MS ? now->sync_ms : USUAL_SYNC_MAX_MS;
	int64_t behind_ms = n->now_ms - log->complete_ms;
	log->hangs = behind_ms >= now->election_ms &&
		     n->now_ms - log->synced_ms >= LOG_PATIENCE * (now->election_ms + usual_ms);
	if (!log->hangs)
		raft_cancel_resignation(n->raft);
	if (now->committed == before->committed)
		return; /* T1 */
	log->commit_took_ms = n->now_ms - log->committed_ms;
	log->committed_ms = n->now_ms;
	/* Among equally saturated disks, one is always a sync behind. */
	if (log->hangs && behind_ms >= 2 * log->commit_took_ms)
		try_transfer(n, TRANSFER_LOG_HANGS);
}

/* T3: the member's round trip behind the leader's queue, in both directions; -1 if that has not been measured. */
static int64_t loaded_round_trip_ms(const struct peer_speed *m, uint64_t load_bytes)
{
	if (m->padded_bytes < FITNESS_PAD_MIN_BYTES || m->padded_ms < 0)
		return -1;
	int64_t queue_ms =
		1 + (m->padded_ms > m->round_trip_ms ? m->padded_ms - m->round_trip_ms : 0);
	if (load_bytes > m->padded_bytes)
		queue_ms = queue_ms * (int64_t)load_bytes / m->padded_bytes;
	return m->round_trip_ms + 2 * queue_ms;
}

uint64_t transfer_pad_bytes(const struct node *n, uint32_t server_id)
{
	const struct slowness *s = &n->transfer.slow;
	bool asks = n->leads && s->reason == NODE_SLOW_NETWORK && s->finding.to == server_id &&
		    n->now_ms - s->since_ms >= SLOW_FOR_MS;
	return asks ? max_u64(s->load_bytes, FITNESS_PAD_MIN_BYTES) : 0;
}

/* Compares this leader with its best successor as often as reports come. True when T2 and T3 let it go. */
static bool review_speed(struct node *n)
{
	struct slowness *s = &n->transfer.slow;
	for (uint32_t i = 0; s->reason == NODE_SLOW_NETWORK && i < n->member_count; i++)
		s->load_bytes = max_u64(s->load_bytes, progress_of(n, n->members[i]).flight_bytes);
	if (n->now_ms < s->review_ms)
		return false;
	const struct member_fitness *m = successor(n, TRANSFER_SLOW);
	struct node_handover h = { .reason = NODE_NOT_SLOW };
	if (m != NULL)
		h = compare_speed(n, m, m->speed.round_trip_ms);
	if (h.reason != s->reason)
		*s = (struct slowness){
			.reason = h.reason, .since_ms = n->now_ms, .since_syncs = n->now.sync_count
		};
	s->review_ms = n->now_ms + FITNESS_REPORT_MS;
	s->finding = h;
	if (m == NULL || n->now_ms - s->since_ms < SLOW_FOR_MS)
		return false;
	if (h.reason == NODE_SLOW_DISK)
		return n->now.sync_count - s->since_syncs >= SLOW_FOR_SYNCS;
	s->finding = compare_speed(n, m, loaded_round_trip_ms(&m->speed, s->load_bytes));
	return s->finding.reason == NODE_SLOW_NETWORK;
}

void transfer_tick(struct node *n)
{
	if (!n->leads)
		return;
	if (n->transfer.log.hangs && raft_accepts(n->raft))
		raft_probe_disks(n->raft); /* T1 needs a commit, even if no client writes */
	try_transfer(n, TRANSFER_FLUSH_HANGS);
	if (review_speed(n))
		try_transfer(n, TRANSFER_SLOW);
	try_transfer(n, TRANSFER_PRIORITY);
}
