#include "daemon/core/node/node_flow.h"

#include "daemon/base/limits.h"
#include "daemon/base/minmax.h"
#include "daemon/core/node/node_pace.h"

#define ROOM_CHECK_BYTES (1u << 20)
#define SMALL_ROW_BYTES 512u /* as store_fold_bytes counts them */
#define NEW_NODE_WEIGHT 4u
#define STOP_FACTOR 4u /* of maxPendingBytes; floods reach twice that limit, and one write more */
#define LATE_SLICES 4u
#define REST_MIN_US 500
#define REST_MAX_US 10000

void flow_init(struct flow *c, const struct flow_limits *limits)
{
	*c = (struct flow){ .limits = *limits, .cut_due_ms = INT64_MAX };
}

/* ---- when to flush ---- */

uint64_t flow_changes_max(const struct flow_limits *limits, uint64_t stored_nodes)
{
	return max_u64(limits->pending_rows,
		min_u64(stored_nodes, budget_backlog_changes(&limits->budget)));
}

/* Scattered rows rewrite nearly all of a large file, however many they are. */
static uint64_t fold_rows(uint64_t stored_nodes)
{
	return min_u64(max_u64(LIMIT_FOLD_ROWS, stored_nodes / 4), LIMIT_PENDING_ROWS / 4);
}

size_t flow_cut_rows(const struct flow_limits *limits, uint64_t stored_nodes)
{
	return (size_t)min_u64(limits->pending_rows / 4, fold_rows(stored_nodes));
}

void flow_logged(struct flow *c, uint64_t bytes)
{
	c->log_bytes += bytes;
	c->cut_bytes += bytes;
	c->checkpoint_bytes += bytes;
	c->room_bytes += bytes;
}

void flow_wanted(struct flow *c) { c->cut_due_ms = 0; }

void flow_end_spreading(struct flow *c) { c->slice_period_us = 0; }

void flow_hurry(struct flow *c) { c->is_awaited = c->writing; }

static struct flush_size size_of(const struct flow_dirty *d)
{
	return (struct flush_size){ d->bytes, d->rows - d->new_nodes, d->stored_bytes };
}

static bool may_wait(const struct flow *c, const struct flow_dirty *d, int64_t now_ms)
{
	struct flush_size size = size_of(d);
	int64_t waited_ms = now_ms - c->dirty_since_ms;
	return waited_ms < c->limits.interval_ms ||
	       (c->limits.may_defer && waited_ms < pace_flush_delay_ms(&size));
}

void flow_look(struct flow *c, const struct flow_dirty *d, int64_t now_ms)
{
	if (!d->any) {
		c->cut_due_ms = INT64_MAX;
		return;
	}
	if (c->cut_due_ms == INT64_MAX) {
		c->dirty_since_ms = now_ms;
	} else if (c->cut_due_ms == 0 || !may_wait(c, d, now_ms)) {
		c->cut_due_ms = c->cut_due_ms < now_ms ? c->cut_due_ms : now_ms;
		return;
	} else if (now_ms < c->cut_due_ms || d->changes == c->looked_changes) {
		return; /* once the writes have stopped, waiting saves nothing */
	}
	c->cut_due_ms = now_ms + c->limits.interval_ms;
	c->looked_changes = d->changes;
}

/* The rows of the fold, weighed by how little their waiting is worth. Large ones wait in hardly more memory than their
 * nodes take anyway. New nodes stand at the end of the file, and share no more pages however long they wait. */
static uint64_t rows_pressing(const struct flow_dirty *d)
{
	if (d->bytes >= d->rows * SMALL_ROW_BYTES)
		return 0;
	return (d->rows - d->new_nodes) * LIMIT_FOLD_ROWS / fold_rows(d->stored_nodes) +
	       NEW_NODE_WEIGHT * d->new_nodes;
}

static uint64_t cut_log_bytes(const struct flow_limits *limits)
{
	return min_u64(LIMIT_CUT_SEGMENTS * limits->segment_bytes, limits->pending_log_bytes / 4);
}

/* Few rows that change all the time: neither the log nor a start may grow for it. */
static bool fold_is_full(const struct flow *c, const struct flow_dirty *d)
{
	return c->cut_bytes >= cut_log_bytes(&c->limits) ||
	       d->rows >= flow_cut_rows(&c->limits, d->stored_nodes) ||
	       rows_pressing(d) >= LIMIT_FOLD_ROWS ||
	       d->changes >= flow_changes_max(&c->limits, d->stored_nodes) / 2;
}

bool flow_cut(
	struct flow *c, const struct flow_dirty *d, bool now, int64_t now_ms, bool *ret_checkpoint)
{
	if (!d->any || (!now && now_ms < c->cut_due_ms && !fold_is_full(c, d)))
		return false;
	struct flush_size size = size_of(d);
	bool is_awaited = now || c->cut_due_ms == 0;
	c->slice_period_us = is_awaited ? 0
					: pace_slice_period_us(&size, now_ms - c->dirty_since_ms);
	*ret_checkpoint = c->checkpoint_bytes >= cut_log_bytes(&c->limits);
	c->cut_bytes = 0;
	c->checkpoint_bytes = *ret_checkpoint ? 0 : c->checkpoint_bytes;
	c->cut_due_ms = INT64_MAX;
	return true;
}

void flow_write_begins(struct flow *c, uint64_t changes, int64_t now_ms)
{
	ASSERT(!c->writing);
	c->written_changes = changes;
	c->writing = true;
	c->writing_since_ms = now_ms;
}

void flow_write_ends(struct flow *c, bool checkpointed, uint64_t log_bytes, int64_t now_ms)
{
	ASSERT(c->writing);
	c->writing = c->is_awaited = false;
	c->last_write_ms = now_ms - c->writing_since_ms;
	c->written_changes = 0;
	c->slice_period_us = 0;
	if (checkpointed)
		c->let_go_bytes = log_bytes;
}

/* ---- when to throttle ---- */

static bool brakes(
	struct flow *c, const struct flow_verdict *v, uint64_t changes_max, int64_t now_ms)
{
	int64_t took_ms = c->writing ? now_ms - c->writing_since_ms : 0;
	took_ms = took_ms > c->last_write_ms ? took_ms : c->last_write_ms;
	bool for_changes = brake_holds(&c->changes_brake, v->changes, changes_max, took_ms, now_ms);
	bool for_log = brake_holds(
		&c->log_brake, v->log_bytes, c->limits.pending_log_bytes, took_ms, now_ms);
	c->hurry = c->writing && (c->hurry || for_changes || for_log);
	return for_changes || for_log;
}

/* How far it is from one value to the other, up to BEHIND_FULL. */
static uint32_t way(uint64_t now, uint64_t from, uint64_t to)
{
	return now >= to     ? BEHIND_FULL
	       : now <= from ? 0
			     : (uint32_t)((now - from) * BEHIND_FULL / (to - from));
}

/* While it writes a cut, the store thread rests the less the nearer those behind it come to what makes writes wait; or
 * the more rows press. */
static uint32_t behind_of(const struct flow *c, const struct flow_dirty *d,
	const struct flow_verdict *v, uint64_t changes_max)
{
	uint64_t log_bytes_max = c->limits.pending_log_bytes;
	uint32_t by_changes = way(v->changes, c->written_changes, changes_max / 4 * 3);
	uint32_t by_log = way(v->log_bytes, log_bytes_max / 2, log_bytes_max / 4 * 3);
	uint32_t by_rows = way(rows_pressing(d) + d->recovered_rows, 0, 2 * LIMIT_FOLD_ROWS);
	uint32_t by_limits = by_changes > by_log ? by_changes : by_log;
	if (c->hurry)
		by_limits = BEHIND_FULL;
	return by_limits > by_rows ? by_limits : by_rows;
}

/* A flush that holds up the next one speeds up. Otherwise each would be larger than the last, and its pauses would
 * defer more than pace_flush_delay_ms allows. */
static uint32_t lateness(const struct flow *c, const struct flow_dirty *d, int64_t now_ms)
{
	struct flush_size size = size_of(d);
	if (c->is_awaited)
		return BEHIND_FULL;
	if (!c->writing || now_ms < c->cut_due_ms)
		return 0;
	return pace_flush_is_long(&size) ? BEHIND_FULL : BEHIND_LATE;
}

/* A flush is spread out for the sake of new writes, and only until the next one is due. */
static bool spreads(const struct flow *c, const struct flow_dirty *d, int64_t now_ms)
{
	return d->any && !fold_is_full(c, d) && now_ms < c->cut_due_ms;
}

/* Holds the shards' writes back while more waits in memory than there should be. */
struct flow_verdict flow_judge(
	struct flow *c, const struct flow_dirty *d, const struct node_status *st, int64_t now_ms)
{
	struct flow_verdict v = {
		/* writes that wait for the state file must not be what it waits for */
		.log_bytes = c->writing || d->any ? c->log_bytes - c->let_go_bytes : 0,
		/* a start would apply them again */
		.changes = c->written_changes + d->recovered_changes + d->changes,
	};
	uint64_t changes_max = flow_changes_max(&c->limits, d->stored_nodes);
	v.behind = behind_of(c, d, &v, changes_max);
	v.nears_limits = v.behind > BEHIND_FULL / 2;
	v.behind = (uint32_t)max_u64(v.behind, lateness(c, d, now_ms));
	/* Other members' clients can fill the limit alone, and must leave this one's their part. */
	uint64_t own_bytes = st->bytes_in_flight - st->foreign_bytes;
	v.for_entries = st->bytes_in_flight > c->limits.pending_bytes &&
			own_bytes * (st->member_count > 1 ? st->member_count : 1) >
				c->limits.pending_bytes;
	/* only while a flush is under way, which will end it */
	v.backlogged = c->writing &&
		       budget_backlog_too_large(&c->limits.budget, v.log_bytes, v.changes);
	v.hold = brakes(c, &v, changes_max, now_ms) || v.for_entries || v.backlogged ||
		 st->memory.leader_backlogged;
	v.flush_stalled = v.changes >= changes_max || v.log_bytes >= c->limits.pending_log_bytes ||
			  v.backlogged;
	v.stop = v.flush_stalled || own_bytes > STOP_FACTOR * c->limits.pending_bytes ||
		 st->memory.leader_backlogged;
	ASSERT(v.hold || !v.stop);
	v.is_urgent = c->hurry || v.flush_stalled || v.changes >= changes_max / 4 * 3 ||
 v.log_bytes >= c->limits.pending_log_bytes / 4 * 3;
	if (!v.hold && v.behind <= BEHIND_FULL / 2 && spreads(c, d, now_ms))
		v.slice_period_us = c->slice_period_us;
	bool much = v.changes >= changes_max / 2 || v.log_bytes >= c->limits.pending_log_bytes / 2;
	if (!much)
		c->slowed = false;
	v.news = v.hold && !c->holds && !c->slowed;
	if (v.news)
		c->slowed = much;
	c->holds = v.hold;
	return v;
}

const char *flow_entries_wait_for(const struct node_status *st)
{
	bool forwarded = st->role != NODE_LEADER && st->role != NODE_ALONE && st->unanswered > 0;
	if (st->committed >= st->last_index && !forwarded)
		return "this server to apply them";
	if (st->role == NODE_ALONE)
		return "the log to be synced to disk";
	return st->role == NODE_LOOKING ? "a leader to be elected" : "a quorum to acknowledge them";
}

int64_t flow_wake_at_ms(const struct flow *c, int64_t now_ms)
{
	bool ends_spreading = c->slice_period_us != 0 && now_ms < c->cut_due_ms;
	int64_t ms = c->writing && !ends_spreading ? INT64_MAX : c->cut_due_ms;
	return c->holds && now_ms + BRAKE_STEP_MS < ms ? now_ms + BRAKE_STEP_MS : ms;
}

/* Clients' threads go first, and so do the log's syncs: between two slices this thread rests, for as long as it has
 * worked and half of that again, and less the more waits for it. Time that it has waited for the disk or a processor
 * counts as work: then others want these. But no rest is longer than REST_MAX_US. */
struct flow_rest flow_rest(int64_t worked_us, uint32_t behind)
{
	int64_t rest_us = worked_us * 3 / 2;
	if (rest_us > REST_MAX_US)
		rest_us = REST_MAX_US;
	uint32_t slices = behind >= BEHIND_LATE ? LATE_SLICES : 1;
	return (struct flow_rest){ .slices = behind > BEHIND_FULL / 2 ? HURRIED_SLICES : slices,
		.due = rest_us >= REST_MIN_US,
		.rest_us = rest_us * (BEHIND_FULL - behind) / BEHIND_FULL };
}

/* ---- free space ---- */

uint64_t flow_least_free(const struct flow_limits *limits, uint64_t dirty_bytes, uint64_t wal_bytes)
{
	uint64_t reserve = limits->reserve_bytes > 0
				   ? limits->reserve_bytes
				   : limits->segment_bytes * 2 + limits->segment_bytes / 4;
	return reserve + 2 * dirty_bytes + wal_bytes;
}

/* Deletes leave pages in the state file, not room on the disk: half of what must be free may be such. */
bool flow_room_short(uint64_t free_bytes, uint64_t free_pages, uint64_t least, bool was_short)
{
	least += was_short ? least / 8 : 0;
	return free_bytes < least / 2 || (free_bytes < least && free_bytes + free_pages < least);
}

/* The store thread looks now and then; a fast disk is full before that. What is admitted between two looks is written
 * three times, out of the reserve, so a small reserve needs more looks (D2 of data_space.c). */
bool flow_room_due(struct flow *c)
{
	bool due = c->room_bytes > ROOM_CHECK_BYTES ||
		   c->room_bytes > flow_least_free(&c->limits, 0, 0) / 32;
	c->room_bytes = due ? 0 : c->room_bytes;
	return due;
}

/* ---- clients ---- */

enum srv_serving flow_serving(const struct node_status *st, bool read_only_mode)
{
	return st->not_serving == NULL          ? SRV_ALL
	       : st->may_read && read_only_mode ? SRV_READERS
						: SRV_NOBODY;
}
