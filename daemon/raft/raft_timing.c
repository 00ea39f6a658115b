/* The election timeout in force: the configured one, or a longer one when the network calls for it.
 *
 * Two signs lengthen it: round trips that the driver measures, and terms that pass without a working leader, which
 * also covers peers that cannot be measured. Only terms count, and pre-votes start none, so the timeout does not grow
 * while a majority is merely down. The heartbeat interval stays as it is: latency does not widen the gaps between
 * heartbeats, and followers with a shorter timeout rely on them. */
#include "daemon/raft/raft_int.h"

#define ROUND_TRIPS 4    /* per timeout: a pre-vote, a vote and the first heartbeat take three */
#define FREE_FAILURES 2u /* split votes happen on any network */
#define HINT_ROOM_MS 150 /* the delay after a broken connection, which may exceed a short timeout */
#define DOUBLINGS_MAX 4u
#define STABLE_TIMEOUTS 2 /* with a working leader, before a doubling is undone */

static void update(struct raft *r)
{
	struct raft_timing *t = &r->timing;
	int64_t ms = r->config.election_ms << t->doublings;
	if (ms < ROUND_TRIPS * t->round_trip_ms)
		ms = ROUND_TRIPS * t->round_trip_ms;
	if (ms > LIMIT_ELECTION_MAX_MS)
		ms = LIMIT_ELECTION_MAX_MS;
	t->election_ms = ms > r->config.election_ms ? ms : r->config.election_ms;
	/* The timer may have been set under a much longer timeout. */
	if (r->election_ms > r->now_ms + 2 * t->election_ms + HINT_ROOM_MS)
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

void timing_tick(struct raft *r)
{
	struct raft_timing *t = &r->timing;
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
