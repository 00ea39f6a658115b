/* The election timeout in force: the configured one, or a longer one when the network calls for it.
 *
 * Two signs lengthen it: round trips that the driver measures, and terms that pass without a working leader, which
 * also covers peers that cannot be measured. Only terms count, and pre-votes start none, so the timeout does not grow
 * while a majority is merely down. The heartbeat interval stays as it is: latency does not widen the gaps between
 * heartbeats, and followers with a shorter timeout rely on them. */
#include "daemon/core/raft/raft_int.h"

#define ROUND_TRIPS 4    /* per timeout: a pre-vote, a vote and the first heartbeat take three */
#define FREE_FAILURES 2u /* split votes happen on any network */
#define HINT_WAIT_MS 150 /* the delay after a broken connection, which may exceed a short timeout */
#define LARGE_BYTES_PER_MS (32u << 10) /* that even a busy member copies, hashes and writes */
#define DOUBLINGS_MAX 4u
#define STABLE_TIMEOUTS 2 /* with a working leader, before a doubling is undone */
#define STAGGER_SYNCS_MAX 4u

/* A term takes two syncs. Where those outlast the timeout, its randomness is too small to keep two candidates from
 * overtaking each other in lockstep, so failed terms add some on the scale of the disk. */
static int64_t stagger_range_ms(const struct raft *r)
{
	const struct raft_timing *t = &r->timing;
	if (t->term_worked || r->has_leader || t->failures <= FREE_FAILURES ||
		r->config.unstaggered)
		return 0;
	uint32_t syncs = t->failures - FREE_FAILURES;
	int64_t ms = t->sync_ms * (syncs < STAGGER_SYNCS_MAX ? syncs : STAGGER_SYNCS_MAX);
	return ms < LIMIT_ELECTION_MAX_MS ? ms : LIMIT_ELECTION_MAX_MS;
}

int64_t timing_stagger_ms(struct raft *r)
{
	int64_t range_ms = stagger_range_ms(r);
	return range_ms > 0 ? (int64_t)rt_rand_below(&r->rand, (uint64_t)range_ms) : 0;
}

void timing_note_write(struct raft *r, uint64_t write)
{
	struct raft_timing *t = &r->timing;
	if (t->timed_write != 0 || r->peer_count == 0)
		return;
	t->timed_write = write;
	t->timed_ms = r->now_ms;
	t->timed_bytes = 0;
	for (uint64_t i = r->log.durable + 1; i <= r->log.last; i++)
		t->timed_bytes += log_at(&r->log, i)->payload.len;
}

void timing_note_durable(struct raft *r, uint64_t write)
{
	struct raft_timing *t = &r->timing;
	if (t->timed_write == 0 || write < t->timed_write)
		return;
	t->timed_write = 0;
	int64_t ms = r->now_ms - t->timed_ms;
	/* A follower has at most a window to write, and a leader whatever its clients send. So that equal disks compare
	 * as equal, a longer backlog counts with the time of one window. */
	if (t->timed_bytes > LIMIT_APPEND_WINDOW_BYTES)
		ms = ms * LIMIT_APPEND_WINDOW_BYTES / (int64_t)t->timed_bytes;
	t->syncs_ms[t->sync_count++ % SYNC_SAMPLES] = ms < INT32_MAX ? ms : INT32_MAX;
	int64_t sorted[SYNC_SAMPLES];
	for (uint32_t i = 0; i < SYNC_SAMPLES; i++) {
		uint32_t at = i;
		for (; at > 0 && sorted[at - 1] > t->syncs_ms[i]; at--)
			sorted[at] = sorted[at - 1];
		sorted[at] = t->syncs_ms[i];
	}
	t->sync_ms = sorted[SYNC_SAMPLES / 2];
}

static void update(struct raft *r)
{
	struct raft_timing *t = &r->timing;
	ASSERT(t->doublings <= DOUBLINGS_MAX);
	int64_t ms = r->config.election_ms << t->doublings;
	if (ms < ROUND_TRIPS * t->round_trip_ms)
		ms = ROUND_TRIPS * t->round_trip_ms;
	ms += t->allowance_ms;
	if (ms > LIMIT_ELECTION_MAX_MS)
		ms = LIMIT_ELECTION_MAX_MS;
	if (ms < r->config.election_ms || r->config.fixed_timeout)
		ms = r->config.election_ms;
	t->election_ms = ms;
	ASSERT(ms > r->config.heartbeat_ms); /* or followers would depose a healthy leader */
	/* The timer may have been set under a much longer timeout. */
	if (r->election_ms > r->now_ms + 2 * t->election_ms + HINT_WAIT_MS + stagger_range_ms(r))
		election_later(r);
}

void timing_init(struct raft *r)
{
	r->timing = (struct raft_timing){ .term_worked = true };
	update(r);
}

void raft_round_trip(struct raft *r, int64_t round_trip_ms)
{
	ASSERT(round_trip_ms >= 0 && round_trip_ms <= LIMIT_ELECTION_MAX_MS);
	r->timing.round_trip_ms = round_trip_ms;
	update(r);
}

void timing_new_term(struct raft *r)
{
	struct raft_timing *t = &r->timing;
	t->failures = t->term_worked ? 0 : t->failures + 1;
	t->term_worked = false;
	if (t->failures > FREE_FAILURES && t->doublings < DOUBLINGS_MAX)
		t->doublings++;
	update(r);
}

/* The leader sends no heartbeats while it applies a large entry, and its log is busy for long. Every member that has
 * the entry allows for that, until some time after it has applied the entry itself. */
static void allow(struct raft *r, int64_t ms)
{
	struct raft_timing *t = &r->timing;
	if (r->peer_count == 0)
		return;
	if (t->allowance_ms < ms)
		t->allowance_ms = ms;
	t->large_index = r->log.last;
	t->large_unapplied_ms = r->now_ms;
	update(r);
	if (r->role == RAFT_FOLLOWER)
		election_later(r);
}

void timing_note_entry(struct raft *r, uint32_t bytes)
{
	if (r->config.large_bytes != 0 && bytes >= r->config.large_bytes)
		allow(r, bytes / LARGE_BYTES_PER_MS);
}

/* The allowance runs from the last tick, so half of it has passed. The other half is for slower members. */
void raft_applied_many(struct raft *r, int64_t now_ms)
{
	if (now_ms - r->now_ms > r->config.heartbeat_ms)
		allow(r, 2 * (now_ms - r->now_ms));
}

void raft_forwarding(struct raft *r, uint32_t bytes) { timing_note_entry(r, bytes); }

static void expire_allowance(struct raft *r)
{
	struct raft_timing *t = &r->timing;
	if (t->allowance_ms == 0)
		return;
	if (r->log.applied < t->large_index && t->large_index <= r->log.last) {
		t->large_unapplied_ms = r->now_ms;
	} else if (r->now_ms - t->large_unapplied_ms >= 2 * t->election_ms) {
		t->allowance_ms = 0;
		update(r);
	}
}

void timing_tick(struct raft *r)
{
	struct raft_timing *t = &r->timing;
	expire_allowance(r);
	/* A leader works once a majority has answered it, which a follower learns from its quorum contact. */
	if (!r->has_leader) {
		t->leaderless_ms = t->stable_ms = r->now_ms;
		return;
	}
	if (r->contact_ms > t->leaderless_ms || alone(r))
		t->term_worked = true;
	if (t->doublings > 0 && r->now_ms - t->stable_ms >= STABLE_TIMEOUTS * t->election_ms) {
		t->doublings--;
		t->stable_ms = r->now_ms;
		update(r);
	}
}
