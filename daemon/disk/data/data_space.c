/* How the log, the state file, the history and the audit log share a disk that fills up.
 *
 * The tree stops growing when less is free than the reserve, twice the dirty set and the WAL
 * (flow_least_free). Deletes then free space only by way of the log and the state file, and both
 * need space first. They cannot all wait for each other, because the state file's writer waits for
 * nothing that waits for space, and half of the reserve is its own:
 *
 * D1  The writer needs no more than that half. A batch whose pages exceed space_wal_bytes is staged
 *     (store/db/store_db_stage.c), which takes its bytes once in the WAL and once in the file, and
 *     is then merged in steps of space_step_bytes. On a full disk the core ends a batch at a
 *     quarter of the reserve. One entry can exceed that, but at about 20 bytes for each node that
 *     it deletes and 100 for each parent, wherever those are and whatever they hold.
 * D2  Writes that were admitted before the disk was full fit into the other half, with all their
 *     copies: space_in_flight_bytes.
 * D3  The log does not take a segment out of the writer's half while a batch is on its way that
 *     lets it reuse one. On a full disk the core ends a batch after each segment, so there is such
 *     a batch unless a whole segment is unapplied, as after a start. Only then does the log grow,
 *     since it may take another entry to commit those. The default reserve has a segment for that.
 * D4  A batch waits until the log has its entries, but D3 counts only those that do not wait.
 * D5  The retained log, the archive and the history shrink before the reserve is reached
 *     (node_space.h), and the audit log stops at half of it. On a full disk the history holds no
 *     batch back, nor does an audit log that cannot be written. The archive waits a while
 *     for the retained log to go, and then empties itself.
 * D6  Snapshots, backups and the conversion of an old file end when the writer runs out of space.
 *
 * So every batch is written, which frees the log's segments and shrinks the file. Two things break
 * the premise: another program takes the reserve, or a majority with larger disks goes on writing.
 * The writer then logs how much space it needs. */
#include "daemon/disk/data/data_int.h"

#include "daemon/base/minmax.h"

#define SPACE_WANTED_MS 60000
#define AWAIT_STEP_US 20000
#define STEP_BYTES_MIN (64u << 10)
#define STEP_BYTES_MAX (4u << 20)
#define COPIES_OF_A_WRITE 3u /* in the log, the WAL and the file */

static uint64_t excess(uint64_t a, uint64_t b) { return a > b ? a - b : 0; }

static uint64_t reserve_of(const struct data *r) { return flow_least_free(&r->limits, 0, 0); }

uint64_t space_free(const struct data *r, const char *dir)
{
	int64_t bytes = r->fs->ops->free_bytes(r->fs->ctx, dir);
	return bytes < 0 ? UINT64_MAX /* nothing known: do not refuse service for that */
			 : (uint64_t)bytes;
}

uint64_t space_least_free(const struct data *r)
{
	return flow_least_free(&r->limits,
		atomic_load(&r->gauges.fold_bytes) + atomic_load(&r->gauges.cut_bytes),
		atomic_load(&r->gauges.wal_pending));
}

/* Fills in all but the free space. That is read later, so a file being deleted counts twice rather than not at all. */
static struct space_usage usage_of(const struct data *r)
{
	const struct data_gauges *g = &r->gauges;
	int64_t now_ms = run_now_ms(), short_since_ms = atomic_load(&g->short_since_ms);
	return (struct space_usage){ .least_free = space_least_free(r),
		.reserve = reserve_of(r),
		.wal = excess(atomic_load(&g->wal_bytes), WAL_KEEP_BYTES),
		.wanted = now_ms < atomic_load(&g->wanted_until_ms) ? atomic_load(&g->wanted_bytes)
								    : 0,
		.free_pages = atomic_load(&g->free_pages),
		.segment = r->limits.segment_bytes,
		.log = atomic_load(&g->log_bytes),
		.archive = atomic_load(&g->archive_bytes),
		.history = atomic_load(&g->history_bytes),
		.short_ms = short_since_ms != 0 ? now_ms - short_since_ms : 0,
		.was_full = atomic_load(&g->disk_full) };
}

struct space_usage space_measure(const struct data *r)
{
	struct space_usage u = usage_of(r);
	u.data_free = space_free(r, r->conf->data_dir);
	u.log_free = space_free(r, r->log_dir);
	return u;
}

struct space_shares space_log_shares(const struct data *r)
{
	struct space_usage u = usage_of(r);
	u.log_free = space_free(r, r->log_dir);
	return space_divide(&u);
}

struct space_shares data_space_shares(const struct data *r)
{
	struct space_usage u = space_measure(r);
	if (u.log == 0) /* a start has yet to measure it, and what is deleted does not come back */
		u.log = (uint64_t)r->conf->log_retain_bytes;
	return space_divide(&u);
}

void data_await_space(const struct data *r)
{
	int64_t until_ms = run_now_ms() + SPACE_PATIENCE_MS;
	while (data_space_shares(r).awaits_log && run_now_ms() < until_ms)
		r->hooks.rest(r->hooks.arg, AWAIT_STEP_US);
}

void store_ask_for_room(struct data *r, uint64_t bytes)
{
	struct space_usage u = space_measure(r);
	uint64_t most = u.data_free + space_divide(&u).reclaimable;
	if (flow_room_short(most, 0, space_least_free(r) + bytes, true))
		return;
	atomic_store(&r->gauges.wanted_bytes, bytes + bytes / 8); /* the margin of that test */
	atomic_store(&r->gauges.wanted_until_ms, run_now_ms() + SPACE_WANTED_MS);
}

bool data_has_room(struct data *r, const char *dir, uint64_t bytes)
{
	return !flow_room_short(space_free(r, dir), 0, space_least_free(r) + bytes, true);
}

bool data_reserve_is_low(struct data *r, const char *dir)
{
	return space_free(r, dir) < space_least_free(r) / 2;
}

bool store_has_room(struct data *r, uint64_t bytes)
{
	return data_has_room(r, r->conf->data_dir, bytes);
}

bool space_check(struct data *r)
{
	struct space_usage u = space_measure(r);
	u.was_full = false; /* or this could undo the store worker's verdict that it is over */
	atomic_store(&r->gauges.disk_free_bytes,
		min_u64(u.data_free, atomic_load(&r->gauges.disk_free_bytes)));
	return space_divide(&u).is_full;
}

uint64_t space_batch_bytes(const struct data *r) { return reserve_of(r) / 4; }

/* Half of what is to spare, since the checkpoint may add as much to the file or to a snapshot. */
uint64_t space_wal_bytes(const struct data *r)
{
	struct store_db_status st;
	store_db_status(r->db, &st);
	uint64_t bytes = space_free(r, r->conf->data_dir);
	uint64_t allocated = excess(st.wal_bytes, st.wal_pending_bytes);
	return max_u64(excess(bytes, space_least_free(r)) / 2 + allocated / 2,
		min_u64(reserve_of(r) / 8, bytes / 4));
}

/* The file grows by no more than the WAL does, so the merge still has its half afterwards. */
uint64_t space_restage_bytes(const struct data *r)
{
	uint64_t bytes = space_free(r, r->conf->data_dir);
	return min_u64(excess(bytes, reserve_of(r) / 2), bytes / 2);
}

uint64_t space_step_bytes(const struct data *r)
{
	uint64_t bytes = min_u64(reserve_of(r) / 8, space_free(r, r->conf->data_dir) / 4);
	return max_u64(min_u64(bytes, STEP_BYTES_MAX), STEP_BYTES_MIN);
}

uint64_t space_missing_bytes(const struct data *r)
{
	uint64_t half = reserve_of(r) / 2;
	uint64_t work = 2 * atomic_load(&r->gauges.cut_bytes) + atomic_load(&r->gauges.wal_pending);
	return half + excess(work, space_free(r, r->conf->data_dir));
}

/* Every member admits as much, and may do so once more before it hears that the disks are full. */
uint64_t space_in_flight_bytes(const struct data *r)
{
	uint64_t spare = excess(atomic_load(&r->gauges.disk_free_bytes), space_least_free(r));
	return (spare / 2 + reserve_of(r) / 4) / COPIES_OF_A_WRITE /
	       max_u64(r->conf->member_count, 1);
}

/* Besides its half of the reserve, the writer keeps all that the unwritten changes will take. */
bool space_log_may_grow(const struct data *r)
{
	uint64_t segments = atomic_load(&r->gauges.disk_full) ? 2 : 1; /* D3 */
	return space_free(r, r->log_dir) >=
	       space_least_free(r) - reserve_of(r) / 2 + segments * r->limits.segment_bytes;
}
