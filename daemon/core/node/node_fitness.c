/* Every voter tells the others whether it could lead, how long its syncs take, and its round trip to a majority that
 * does not include the leader. A write behind more than 4 MiB counts with the time that 4 MiB take.
 *
 * A voter with a leaderPriority also keeps applying to the leader. So that leadership does not flap, it first follows
 * one leader for a delay, without a break and without a slow disk. The delay doubles whenever it campaigns after
 * applying, and soon follows another leader again. */
#include "daemon/base/minmax.h"
#include "daemon/core/node/node_int.h"

#define REPORT_STALE_MS 5000
#define SAMPLE_EVERY_MS 200
#define PAD_MAX_BYTES (256U << 10)
#define PAD_EVERY_MS 60000
#define STABLE_MS 600000 /* leading for this long resets the delay */

bool fitness_can_lead(const struct node *n)
{
	return n->now.has_leader && n->arrived && n->votes && !n->leaves && !n->now.mending &&
	       !n->now.installing && !digest_is_wrong(n) && !n->room.mine &&
	       !n->readiness.flush_stalled && !n->readiness.shard_hangs &&
	       !n->readiness.fell_behind && n->now.leader_committed <= n->applied + MEMBERS_LAG_MAX;
}

/* Places shift when the members change, so a record may be another server's. */
static bool is_known_voter(const struct node *n, uint32_t place)
{
	return n->fitness.members[place].server_id == n->members[place] && (n->voters >> place & 1);
}

static bool has_report(const struct node *n, uint32_t place)
{
	return is_known_voter(n, place) && n->now_ms < n->fitness.members[place].stale_ms;
}

bool fitness_is_fit(const struct node *n, uint32_t place, int64_t for_ms)
{
	const struct member_fitness *m = &n->fitness.members[place];
	return has_report(n, place) && m->speed.fit && n->now_ms - m->fit_since_ms >= for_ms;
}

bool fitness_is_applicant(const struct node *n, uint32_t place)
{
	const struct member_fitness *m = &n->fitness.members[place];
	return m->applied_term == n->now.term && is_known_voter(n, place) &&
	       n->now_ms - m->applied_ms < 2 * n->now.election_ms &&
	       members_has_caught_up(n, m->server_id);
}

static uint32_t majority(const struct node *n)
{
	return ((uint32_t)__builtin_popcountll(n->voters) + n->votes) / 2 + 1;
}

/* The least time within which so many of the values lie; -1 if there are too few. */
static int64_t nth_fastest_ms(const int64_t *ms, uint32_t count, uint32_t nth)
{
	for (uint32_t i = 0; i < count; i++) {
		uint32_t faster = 0, same = 0;
		for (uint32_t k = 0; k < count; k++) {
			faster += ms[k] < ms[i];
			same += ms[k] == ms[i];
		}
		if (faster < nth && nth <= faster + same)
			return ms[i];
	}
	return -1;
}

/* The sync time of the fastest majority without this server; -1 if there is none. */
static int64_t majority_sync_ms(const struct node *n)
{
	int64_t ms[NODE_MEMBERS_MAX];
	uint32_t count = 0;
	for (uint32_t i = 0; i < n->member_count; i++)
		if (fitness_is_fit(n, i, 0))
			ms[count++] = n->fitness.members[i].speed.sync_ms;
	return nth_fastest_ms(ms, count, majority(n));
}

int64_t fitness_others_sync_ms(const struct node *n)
{
	int64_t least_ms = -1; /* also of the unfit, since saturation can make all of them so */
	for (uint32_t i = 0; i < n->member_count; i++)
		if (has_report(n, i) &&
			(least_ms < 0 || n->fitness.members[i].speed.sync_ms < least_ms))
			least_ms = n->fitness.members[i].speed.sync_ms;
	int64_t ms = majority_sync_ms(n);
	return ms >= 0 ? ms : least_ms >= 0 ? least_ms : 0;
}

bool fitness_disk_is_slow(const struct node *n)
{
	if (n->now.sync_ms < FITNESS_MARGIN_MS)
		return false;
	int64_t others_ms = majority_sync_ms(n);
	return others_ms >= 0 && is_far_slower(n->now.sync_ms, others_ms);
}

/* ---- at a follower ---- */

static bool is_fit_follower(const struct node *n, uint32_t place)
{
	return fitness_is_fit(n, place, 0) && n->members[place] != n->now.leader;
}

/* The round trip to a majority without the leader, of plain or of padded probes; -1 if it is unknown. */
static int64_t followers_round_trip_ms(const struct node *n, bool padded)
{
	int64_t ms[NODE_MEMBERS_MAX];
	uint32_t count = 0;
	for (uint32_t i = 0; i < n->member_count; i++) {
		ms[count] = is_fit_follower(n, i) ? probe_round_trip_ms(n, i, padded) : -1;
		count += ms[count] >= 0;
	}
	return nth_fastest_ms(ms, count, majority(n) - 1);
}

static void pad_probes(struct node *n, uint32_t bytes)
{
	struct node_fitness *f = &n->fitness;
	if (n->now_ms < f->padded_until_ms)
		return;
	f->padded_until_ms = n->now_ms + PAD_EVERY_MS;
	f->padded_bytes = bytes < PAD_MAX_BYTES ? bytes : PAD_MAX_BYTES;
	for (uint32_t i = 0; i < n->member_count; i++)
		probe_pad(n, i, is_fit_follower(n, i) ? f->padded_bytes : 0);
}

static void apply_for_leadership(struct node *n)
{
	struct application *a = &n->fitness.application;
	if (a->stage == APPLICATION_SENT && (n->leads || n->now.role == RAFT_CANDIDATE)) {
		a->stage = APPLICATION_CAMPAIGNED;
		a->campaigned_ms = n->now_ms;
	} else if (a->stage == APPLICATION_CAMPAIGNED && n->now.role == RAFT_FOLLOWER) {
		a->stage = APPLICATION_NONE;
		a->doublings = n->now_ms - a->campaigned_ms < STABLE_MS ? backoff_next(a->doublings)
									: 0;
	}
	if (n->leads || !fitness_can_lead(n) || fitness_disk_is_slow(n))
		a->fit_since_ms = n->now_ms;
	int64_t delay_ms = FITNESS_DELAY_TIMEOUTS * n->now.election_ms << a->doublings;
	if (n->now_ms - a->fit_since_ms < delay_ms || n->now_ms < a->send_ms)
		return;
	ASSERT(!n->leads && n->now.has_leader);
	a->stage = APPLICATION_SENT;
	a->send_ms = n->now_ms + n->now.election_ms;
	struct rt_writer w =
		letter_begin(n, n->now.leader, PEER_MESSAGE_PRIORITY, PEER_PRIORITY_BYTES);
	peer_priority_encode(&w, &(struct peer_priority){ n->config.leader_priority });
}

/* ---- at the leader ---- */

/* Probes are given up when a queue grows suddenly, and overlook one that comes in bursts. The age of the last quorum
 * contact shows both. */
static void sample_round_trip(struct node *n)
{
	struct node_fitness *f = &n->fitness;
	if (n->now_ms < f->sample_ms)
		return;
	f->sample_ms = n->now_ms + SAMPLE_EVERY_MS;
	int64_t age_ms = n->now_ms - raft_contact_ms(n->raft) - 2 * n->config.heartbeat_ms;
	f->trips_ms[f->trip_count++ % FITNESS_SAMPLES] =
		age_ms > n->probes.round_trip_ms ? age_ms : n->probes.round_trip_ms;
}

int64_t fitness_round_trip_ms(const struct node *n)
{
	return nth_fastest_ms(n->fitness.trips_ms, FITNESS_SAMPLES, FITNESS_SAMPLES / 2 + 1);
}

/* ---- reports ---- */

static void report(struct node *n)
{
	const struct node_fitness *f = &n->fitness;
	bool follows = !n->leads && n->now.has_leader;
	bool padded = follows && n->now_ms < f->padded_until_ms;
	struct peer_speed m = { .fit = fitness_can_lead(n),
		.willing = n->now_ms >= n->transfer.unwilling_until_ms,
		.priority = n->config.leader_priority,
		.sync_ms = (int32_t)n->now.sync_ms,
		.round_trip_ms = follows ? (int32_t)followers_round_trip_ms(n, false) : -1,
		.padded_bytes = padded ? f->padded_bytes : 0,
		.padded_ms = padded ? (int32_t)followers_round_trip_ms(n, true) : -1 };
	for (uint32_t i = 0; i < n->member_count; i++) {
		m.pad_bytes =
			(uint32_t)min_u64(transfer_pad_bytes(n, n->members[i]), PAD_MAX_BYTES);
		struct rt_writer w =
			letter_begin(n, n->members[i], PEER_MESSAGE_SPEED, PEER_SPEED_BYTES);
		peer_speed_encode(&w, &m);
	}
}

void fitness_tick(struct node *n)
{
	struct node_fitness *f = &n->fitness;
	if (f->term != n->now.term) {
		f->term = n->now.term;
		f->application.fit_since_ms = n->now_ms;
		memset(f->trips_ms, 0, sizeof f->trips_ms);
	}
	if (n->config.leader_priority > 0)
		apply_for_leadership(n);
	if (n->leads && n->member_count > 0)
		sample_round_trip(n);
	if (n->votes && n->now_ms >= f->report_ms) {
		f->report_ms = n->now_ms + FITNESS_REPORT_MS;
		report(n);
	}
}

void fitness_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	uint32_t place = members_place(n, h->from);
	if (place == n->member_count || h->term != n->now.term)
		return;
	struct member_fitness *m = &n->fitness.members[place];
	if (m->server_id != h->from)
		*m = (struct member_fitness){ .server_id = h->from };
	struct peer_priority application;
	struct peer_speed speed;
	if (h->kind == PEER_MESSAGE_PRIORITY && peer_priority_decode(r, &application) == 0) {
		m->speed.priority = application.priority;
		m->applied_term = h->term;
		m->applied_ms = n->now_ms;
	} else if (h->kind == PEER_MESSAGE_SPEED && peer_speed_decode(r, &speed) == 0 &&
		   speed.sync_ms >= 0) {
		if (!fitness_is_fit(n, place, 0))
			m->fit_since_ms = n->now_ms;
		m->speed = speed;
		m->stale_ms = n->now_ms + REPORT_STALE_MS;
		if (speed.pad_bytes > 0 && !n->leads && n->now.has_leader &&
			h->from == n->now.leader)
			pad_probes(n, speed.pad_bytes);
	}
}
