#include "daemon/core/node/node_pace.h"

#include "daemon/base/disk_slice.h"
#include "daemon/base/minmax.h"
#include "daemon/core/node/node_flow.h"

#define PAGE_BYTES 4096u
/* Each page goes to the WAL, and then to the file. */
#define PAGE_COPIES 2u
/* The rate at which flushes may rewrite rows that have not changed. */
#define WASTE_BYTES_PER_MS 1000u
#define FLUSH_DELAY_MAX_MS 300000u
/* A stop, a backup or a snapshot waits for what was deferred, so that is bounded by what it takes on a reference
 * volume, the clouds' default one. The actual disk is not measured. Any flush of a file of 128 MiB just fits. */
#define DEFERRED_WORK_MAX_MS 3300u
#define VOLUME_REQUESTS_PER_S 3000u
#define VOLUME_BYTES_PER_S (125u << 20)
/* In a larger file, so few rows hardly share pages: deferring them would save under a fifth of the requests. */
#define DEFERRED_FILE_MAX_BYTES (256u << 20)
/* At this pace a flush takes a small part of any volume, and the store thread has other work too. */
#define SLICE_PERIOD_MAX_US 20000u

/* The share of the reference volume that a flush takes beside the log. */
#define SHARED_SEEKS_PER_S 1250u
#define SHARED_BYTES_PER_S (80u << 20)
#define SHARED_SEQUENTIAL_SLICES 4u
#define SHARED_SPEED_MAX 3
/* A backup waits for two transactions at most, and its client for 20 seconds. */
#define SHARED_WAL_MAX_BYTES (UINT64_C(6) * VOLUME_BYTES_PER_S)
/* Volumes allow short bursts, so a measurement takes several times as long as those. */
#define MEASURED_US 300000
#define MEASURED_SEEKS_MIN (UINT64_C(4) * DISK_SLICE_SEEKS)
/* A smaller file is flushed quickly, unless the disk has stalled. */
#define ABANDONED_FILE_MIN_BYTES (64u << 20)

/* A disk is at its limit if it stalls several times in a window, for an eighth of the time in all. */
#define WINDOW_US 500000
#define STALL_US 10000
#define STALLS_MIN 3u
#define STALLED_FRACTION 8
/* The most that pacing adds to a write. Stalls at a lower rate of syncs have some other cause. */
#define SYNC_PERIOD_MAX_US 2000
/* Without further stalls, pacing ends after this time. */
#define RECOVERY_MS 30000
/* A larger batch makes good use of its request, and may be slow because of its size. */
#define SMALL_BATCH_BYTES (64u << 10)
/* A limit is reached by many syncs. A stall that follows fewer has some other cause. */
#define QUICK_SYNCS_MIN 16u
/* Pacing may take one part in so many of the writers' time. */
#define WAIT_FRACTION 20

/* With x random rows for each page, a share of 1 - exp(-x) of the pages gets one; exp has its first three terms here.
 * Rows that are not random share more pages. */
static uint64_t pages_rewritten(const struct flush_size *size)
{
	uint64_t pages = max_u64(size->file_bytes / PAGE_BYTES, 1), rows = size->old_rows;
	return pages - pages * pages / (pages + rows + rows * rows / pages / 2);
}

/* The checkpoint seeks only where it has skipped a page. */
static uint64_t seeks(const struct flush_size *size)
{
	uint64_t pages = max_u64(size->file_bytes / PAGE_BYTES, 1), dirty = pages_rewritten(size);
	return dirty * (pages - dirty) / pages;
}

static uint64_t bytes_rewritten(const struct flush_size *size)
{
	return max_u64(pages_rewritten(size) * PAGE_BYTES, size->bytes);
}

/* On the reference volume, without pauses: first the WAL, and then the checkpoint. */
bool pace_flush_is_long(const struct flush_size *size)
{
	uint64_t copy_ms = bytes_rewritten(size) * 1000 / VOLUME_BYTES_PER_S;
	uint64_t seek_ms = seeks(size) * 1000 / VOLUME_REQUESTS_PER_S;
	return copy_ms + max_u64(copy_ms, seek_ms) > DEFERRED_WORK_MAX_MS;
}

int64_t pace_flush_delay_ms(const struct flush_size *size)
{
	if (size->file_bytes > DEFERRED_FILE_MAX_BYTES || pace_flush_is_long(size))
		return 0;
	uint64_t waste_bytes = PAGE_COPIES * (bytes_rewritten(size) - size->bytes);
	return (int64_t)min_u64(waste_bytes / WASTE_BYTES_PER_MS, FLUSH_DELAY_MAX_MS);
}

int64_t pace_slice_period_us(const struct flush_size *size, int64_t collected_ms)
{
	uint64_t wal_slices = bytes_rewritten(size) / DISK_SLICE_BYTES;
	uint64_t slices = wal_slices + max_u64(wal_slices, seeks(size) / DISK_SLICE_SEEKS);
	uint64_t spread_us = (uint64_t)collected_ms * 1000 / 4 * 3;
	return (int64_t)min_u64(spread_us / max_u64(slices, 1), SLICE_PERIOD_MAX_US);
}

/* A large file's flushes are frequent, and each is paced as if it ended with a checkpoint. One checkpoint for several
 * of them would overrun that plan, and be hurried. */
uint64_t pace_checkpoint_bytes(uint64_t file_bytes)
{
	return file_bytes > DEFERRED_FILE_MAX_BYTES ? 1u << 20 : 8u << 20;
}

static int64_t duration_us(
	const struct flush_slice *slice, uint64_t seeks_per_s, uint64_t bytes_per_s)
{
	return (int64_t)max_u64(
		slice->seeks * 1000000 / seeks_per_s, slice->bytes * 1000000 / bytes_per_s);
}

/* A small slice shows only the latency of a sync. A volume that was taken for slower than it is falls behind, is
 * hurried, and so is measured again. */
void pace_note_slice(struct flush_pacer *p, const struct flush_slice *slice)
{
	if (slice->seeks < MEASURED_SEEKS_MIN)
		return;
	p->reference_us += duration_us(slice, VOLUME_REQUESTS_PER_S, VOLUME_BYTES_PER_S);
	p->worked_us += slice->worked_us;
	if (p->reference_us < MEASURED_US)
		return;
	int64_t speed = max_i64(p->reference_us / max_i64(p->worked_us, 1), 1);
	*p = (struct flush_pacer){ .speed = speed <= SHARED_SPEED_MAX ? (uint32_t)speed : 0 };
}

/* More rows share more pages, so the next transaction grows at most in proportion. */
bool pace_shares_volume(const struct flush_pacer *p, const struct flush_backlog *backlog)
{
	uint64_t next_bytes = backlog->wal_bytes / max_u64(backlog->rows, 1) * backlog->dirty_rows;
	uint64_t bytes = min_u64(max_u64(backlog->wal_bytes, next_bytes), backlog->file_bytes);
	return p->speed != 0 && backlog->dirty_rows > 0 && bytes <= SHARED_WAL_MAX_BYTES;
}

int64_t pace_shared_period_us(const struct flush_pacer *p, const struct flush_slice *slice)
{
	return duration_us(slice, SHARED_SEEKS_PER_S, SHARED_BYTES_PER_S) / p->speed;
}

uint32_t pace_shared_slices(const struct flush_pacer *p, const struct flush_slice *slice)
{
	return p->speed * (slice->seeks < DISK_SLICE_SEEKS / 2 ? SHARED_SEQUENTIAL_SLICES : 1);
}

bool pace_stop_is_overdue(int64_t waited_ms, uint64_t file_bytes)
{
	return waited_ms > DEFERRED_WORK_MAX_MS && file_bytes >= ABANDONED_FILE_MIN_BYTES;
}

/* The log has all that a stop does not flush. Staged rows are always merged, since older releases cannot open them,
 * and a backup would have to wait for them. Only a leader can tell a member which entries of its log are committed, so
 * one that serves reads without a leader needs all that it has applied in the state file. */
static bool abandons_flush(const struct slice_facts *f)
{
	return f->is_abandoned ||
	       (f->is_stopping && !f->is_staged && !f->may_serve_alone &&
		       pace_stop_is_overdue(f->stopping_ms, f->backlog.file_bytes));
}

/* Whoever waits for the next transaction needs it only in the WAL, which takes no seeks. One checkpoint then covers
 * both. */
static bool postpones_checkpoint(const struct flush_pacer *p, const struct slice_facts *f)
{
	return f->may_postpone && p->speed != 0 && f->is_next_awaited && !f->is_urgent &&
	       f->ask(f->arg, SLICE_WAL_MAY_GROW);
}

static bool keeps_to_share(const struct flush_pacer *p, const struct slice_facts *f)
{
	return pace_shares_volume(p, &f->backlog) && !f->is_urgent && !f->is_next_awaited &&
	       !f->ask(f->arg, SLICE_SPACE_IS_LOW) && f->ask(f->arg, SLICE_WAL_MAY_DOUBLE);
}

/* The log and the state file often share a disk, and clients wait only for the log. So the store thread pauses after
 * each slice, for the longest of three times: one in proportion to its work, which shrinks as the file falls behind;
 * what is left of the period that spreads the flush out; and on a slow volume, what keeps the flush to its share. */
struct slice_plan pace_plan_slice(struct flush_pacer *p, const struct slice_facts *f)
{
	/* On a full disk, refused writes are waiting for this work. */
	bool is_awaited = f->is_disk_full || f->is_stopping, has_written = f->slice.bytes > 0;
	if (p != NULL && abandons_flush(f))
		return (struct slice_plan){ .action = SLICE_ABANDON };
	if (p != NULL && !is_awaited && postpones_checkpoint(p, f))
		return (struct slice_plan){ .action = SLICE_POSTPONE };

	struct flow_rest rest = flow_rest(f->slice.worked_us, is_awaited ? BEHIND_FULL : f->behind);
	struct slice_plan plan = { rest.due ? SLICE_PAUSE : SLICE_CONTINUE, rest.rest_us,
		rest.slices };
	int64_t period_us = f->period_us;
	if (p != NULL && !is_awaited && keeps_to_share(p, f)) {
		period_us = max_i64(period_us, pace_shared_period_us(p, &f->slice));
		plan.slices = (uint32_t)min_u64(plan.slices, pace_shared_slices(p, &f->slice));
	} else if (p != NULL && has_written) {
		pace_note_slice(p, &f->slice);
	}

	/* The store thread would not look at the free space again until the flush has ended. */
	if (has_written && period_us - f->elapsed_us > plan.pause_us &&
		!f->ask(f->arg, SLICE_SPACE_IS_LOW)) {
		plan.action = SLICE_PAUSE;
		plan.pause_us = period_us - f->elapsed_us;
	}
	if (p != NULL && !is_awaited && (has_written || rest.due) &&
		f->ask(f->arg, SLICE_HAS_READERS))
		plan.action = SLICE_SERVE_READERS;
	return plan;
}

static void end_window(struct sync_pacer *p, int64_t now_us)
{
	int64_t window_us = now_us - p->window_began_us, granted_us = window_us / p->syncs;
	if (p->stalls >= STALLS_MIN && p->stalled_us >= window_us / STALLED_FRACTION &&
		granted_us < SYNC_PERIOD_MAX_US) {
		/* This leaves a third of the requests to the other files. */
		p->period_us = (int64_t)min_u64((uint64_t)granted_us * 3 / 2, SYNC_PERIOD_MAX_US);
		p->limited_at_us = now_us;
		p->writers = p->largest_batch;
	}
	p->window_began_us = now_us;
	p->stalled_us = 0;
	p->largest_batch = 0;
	p->syncs = p->stalls = 0;
}

/* It falls slowly at first, to stay near a limit that is real, and then quickly, to forget one that was not. */
static int64_t current_period_us(const struct sync_pacer *p, int64_t now_us)
{
	int64_t calm_ms = (now_us - p->limited_at_us) / 1000;
	if (calm_ms >= RECOVERY_MS)
		return 0;
	return p->period_us - p->period_us * calm_ms * calm_ms / RECOVERY_MS / RECOVERY_MS;
}

static void observe(struct sync_pacer *p, const struct sync_sample *sync)
{
	int64_t took_us = sync->ended_us - sync->began_us;
	p->syncs++;
	p->largest_batch = max_u64(p->largest_batch, sync->entries);
	if (took_us >= STALL_US && sync->bytes <= SMALL_BATCH_BYTES &&
		p->quick_syncs >= QUICK_SYNCS_MIN) {
		p->stalls++;
		p->stalled_us += took_us;
	}
	p->quick_syncs = took_us >= STALL_US ? 0 : p->quick_syncs + 1;
	if (sync->ended_us - p->window_began_us >= WINDOW_US)
		end_window(p, sync->ended_us);
}

/* The last wait has delayed at most the entries of this sync. Writers that await their replies lose the same share of
 * their rate as of their time (Little's law), so the next wait may come only once that share is small again. */
static bool can_afford_wait(struct sync_pacer *p, const struct sync_sample *sync)
{
	if (p->writers < WAIT_FRACTION)
		return false;
	if (p->paid_at_us < sync->ended_us - STALL_US)
		p->paid_at_us = sync->ended_us - STALL_US;
	p->paid_at_us += p->wait_us * WAIT_FRACTION * (int64_t)sync->entries / (int64_t)p->writers;
	return p->paid_at_us <= sync->ended_us;
}

int64_t pace_sync(struct sync_pacer *p, const struct sync_sample *sync)
{
	observe(p, sync);
	int64_t wait_us = sync->began_us + current_period_us(p, sync->ended_us) - sync->ended_us;
	bool waits = can_afford_wait(p, sync) && sync->bytes <= SMALL_BATCH_BYTES && wait_us > 0;
	p->wait_us = waits ? wait_us : 0;
	return p->wait_us;
}
