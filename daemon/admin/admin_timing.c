#include "daemon/admin/admin_timing.h"

#include <stdlib.h>

#include "daemon/os/os_say.h"

#define CHECK_EVERY_MS 250
#define SKEW_WARN_MS 1000
#define SKEW_REPEAT_MS 600000
#define LOG_AHEAD_WARN_MS 60000

/* The member whose clock is furthest from this server's; NULL if none is measured. */
static const struct node_member *most_skewed(const struct node_status *st)
{
	const struct node_member *most = NULL;
	for (uint32_t i = 0; i < st->member_count; i++) {
		const struct node_member *m = &st->members[i];
		if (m->measured && (most == NULL || llabs(m->skew_ms) > llabs(most->skew_ms)))
			most = m;
	}
	return most;
}

int64_t timing_skew_ms(const struct node_status *st)
{
	const struct node_member *most = most_skewed(st);
	return most != NULL ? llabs(most->skew_ms) : 0;
}

static long long seconds(int64_t ms) { return (llabs(ms) + 500) / 1000; }

static void log_skew(struct timing_logger *t, const struct node_status *st, int64_t now_ms)
{
	const struct node_member *m = most_skewed(st);
	if (m == NULL)
		return;
	if (llabs(m->skew_ms) >= SKEW_WARN_MS &&
		(t->skew_logged_ms == 0 || now_ms - t->skew_logged_ms >= SKEW_REPEAT_MS)) {
		t->skew_logged_ms = now_ms;
		say(RUN_CONF_WARN,
			"clock skew: server %u is %lld s %s this server; ctime and mtime come from the "
			"leader's clock, so check time synchronisation on both",
			m->server_id, seconds(m->skew_ms), m->skew_ms > 0 ? "ahead of" : "behind");
	} else if (llabs(m->skew_ms) < SKEW_WARN_MS / 2 && t->skew_logged_ms != 0) {
		t->skew_logged_ms = 0;
		say(RUN_CONF_INFO, "no more clock skew among the reachable members");
	}
}

static void log_own_clock(struct timing_logger *t, const struct node_status *st)
{
	int64_t step_ms = st->clock_stepped_ms - t->stepped_ms;
	t->stepped_ms = st->clock_stepped_ms;
	bool stepped = llabs(step_ms) >= SKEW_WARN_MS;
	if (stepped)
		say(RUN_CONF_WARN, "the system clock jumped %s by %lld s",
			step_ms > 0 ? "forward" : "back", seconds(step_ms));
	bool ahead = st->log_ahead_ms >= LOG_AHEAD_WARN_MS;
	if (ahead && !t->log_ahead && !stepped)
		say(RUN_CONF_WARN,
			"the latest log entry is dated %lld s in the future; either the system clock or "
			"the clock that dated it is wrong",
			seconds(st->log_ahead_ms));
	t->log_ahead = ahead;
}

/* Only changes by half or more, since measured round trips never stand still. */
static void log_election_timeout(struct timing_logger *t, const struct node_status *st)
{
	if (t->election_ms != 0 && 2 * st->election_ms < 3 * t->election_ms &&
		2 * t->election_ms < 3 * st->election_ms)
		return;
	if (t->election_ms != 0)
		say(RUN_CONF_INFO,
			"election timeout is now %lld ms (round trip to a quorum: %lld ms; "
			"large writes and failed elections lengthen it too)",
			(long long)st->election_ms, (long long)st->round_trip_ms);
	t->election_ms = st->election_ms;
}

static void log_handover(struct timing_logger *t, const struct node_handover *h)
{
	if (h->count == t->handovers)
		return;
	t->handovers = h->count;
	if (h->reason == NODE_STALLED_DISK)
		say(RUN_CONF_WARN,
			"trying to give up leadership: this server's disk has stalled, and the "
			"others commit without it");
	else if (h->reason == NODE_SLOW_DISK)
		say(RUN_CONF_WARN,
			"transferring leadership to server %u: this server's disk is slow; a write to its "
			"log takes %lld ms, and %lld ms on a majority",
			h->to, (long long)h->own_ms, (long long)h->majority_ms);
	else
		say(RUN_CONF_WARN,
			"transferring leadership to server %u: this server's network is slow; a round trip "
			"to a majority takes %lld ms, and would take %lld ms from there",
			h->to, (long long)h->own_ms, (long long)h->majority_ms);
}

void timing_log(struct timing_logger *t, const struct node_status *st, int64_t now_ms)
{
	log_handover(t, &st->handover);
	log_own_clock(t, st);
	log_election_timeout(t, st);
	if (now_ms < t->next_ms)
		return;
	t->next_ms = now_ms + CHECK_EVERY_MS;
	log_skew(t, st, now_ms);
}
