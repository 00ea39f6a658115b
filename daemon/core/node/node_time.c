/* The timestamps that a leader puts into entries; state_clock.c turns them into elapsed time.
 *
 * Below level 3 timestamps never go back, since they also measure TTLs. From level 3 on they are the wall clock as it
 * is, and a leader flags the first entry after anything that breaks their continuity: its own election, or a wall clock
 * that moved against the monotonic one. */
#include "daemon/core/node/node_int.h"

#define JITTER_MS 1 /* between the two clocks, from truncating both to milliseconds */
/* A wall clock that drifts fast, or stands still, must not fill the log with steps: they wait until they add up to this
 * or the last one is this old. */
#define SMALL_STEP_MS 1000
/* Time elapses only as far as entries record it, so this is the most that a restart or an election loses on top of the
 * downtime. */
#define RECORD_EVERY_MS 10000

static bool has_elapsed_time(const struct node *n) { return n->level >= DISK_CLOCK_LEVEL; }

/* Whether the next entry's timestamp continues those in the log. */
static bool is_continuous(const struct node *n)
{
	return n->time.step_index != 0 && n->time.step_term == n->now.term;
}

static bool is_timing_nodes(const struct node *n)
{
	if (!n->leads || !has_elapsed_time(n) || !raft_accepts(n->raft))
		return false;
	/* Leases need only the step, from which all members count the time that a lease has left. */
	return (n->config.expire_every_ms != 0 && state_has_due(n->state)) ||
	       (!is_continuous(n) && state_lease_deadline_ms(n->state) != INT64_MAX);
}

static void record_time(struct node *n)
{
	ASSERT(is_timing_nodes(n));
	struct own_entry *x = own_new(DISK_ENTRY_HEADER_BYTES);
	struct rt_writer w = rt_writer_of(x->payload, x->bytes);
	disk_entry_header_encode(&w, &(struct disk_entry_header){ .kind = DISK_ENTRY_KIND_NOOP });
	node_propose(
		n, x->payload, x->bytes, &x->chunk, (struct feed_origin){ .shard = FEED_NO_SHARD });
	raft_chunk_unref(&x->chunk);
}

void time_read(struct node *n, int64_t wall_ms)
{
	struct node_time *t = &n->time;
	t->wall_ms = wall_ms;
	if (wall_ms > n->wall_ms)
		n->wall_ms = wall_ms;
	int64_t step_ms = wall_ms - n->now_ms - t->offset_ms;
	if (step_ms >= -JITTER_MS && step_ms <= JITTER_MS)
		return;
	if (n->raft != NULL && step_ms > -SMALL_STEP_MS && step_ms < SMALL_STEP_MS &&
		n->now_ms < t->small_step_ms) {
		t->wall_ms -= step_ms;
		return;
	}
	t->offset_ms += step_ms;
	if (n->raft == NULL)
		return;
	t->stepped_ms += step_ms;
	t->small_step_ms = n->now_ms + SMALL_STEP_MS;
	if (is_continuous(n) && t->unrecorded_ms == 0)
		t->unrecorded_ms = step_ms;
	else
		t->step_index = 0;
}

void time_settle(struct node *n)
{
	struct node_time *t = &n->time;
	int64_t drift_ms = t->wall_ms - n->now_ms - t->offset_ms;
	ASSERT(drift_ms >= -JITTER_MS && drift_ms <= JITTER_MS); /* anything more was a step */
	if (t->unrecorded_ms == 0)
		return;
	/* Records the time up to the step, on the clock as it was. */
	if (is_continuous(n) && is_timing_nodes(n)) {
		t->wall_ms -= t->unrecorded_ms;
		record_time(n);
		t->wall_ms += t->unrecorded_ms;
	}
	t->unrecorded_ms = 0;
	t->step_index = 0;
}

int64_t time_stamp_ms(const struct node *n)
{
	return has_elapsed_time(n) ? n->time.wall_ms : n->wall_ms;
}

uint16_t time_propose(struct node *n, uint64_t index)
{
	struct node_time *t = &n->time;
	ASSERT(!is_continuous(n) || t->step_index < index);
	t->recorded_ms = n->now_ms;
	if (!has_elapsed_time(n) || is_continuous(n))
		return 0;
	t->step_index = index;
	t->step_term = n->now.term;
	return DISK_ENTRY_FLAG_CLOCK_STEP;
}

bool time_for_expiry(const struct node *n, int64_t *ret_time_ms)
{
	if (has_elapsed_time(n) && !(is_continuous(n) && n->applied >= n->time.step_index))
		return state_clock_time(n->state, ret_time_ms);
	*ret_time_ms = time_stamp_ms(n);
	return true;
}

int64_t time_wake_at_ms(const struct node *n)
{
	if (!is_timing_nodes(n))
		return INT64_MAX;
	return is_continuous(n) ? n->time.recorded_ms + RECORD_EVERY_MS : n->now_ms;
}

void time_tick(struct node *n)
{
	ASSERT(n->time.unrecorded_ms == 0); /* time_settle has run */
	if (n->now_ms >= time_wake_at_ms(n))
		record_time(n);
}
