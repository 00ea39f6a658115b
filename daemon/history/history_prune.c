/* The bounds: by bytes, by age, and by what the disk can spare. */
#include "daemon/history/history_int.h"

#define WAL_BYTES (2u << 20)
#define STEP_BLOCKS 256u
#define STEP_BYTES (1u << 20)
#define SLACK_BYTES (64u << 10) /* of free pages, that are not worth a vacuum */

uint64_t prune_wal_bytes(const struct history *h)
{
	return h->allowed_bytes / 16 < WAL_BYTES ? h->allowed_bytes / 16 : WAL_BYTES;
}

/* The rest is for the write-ahead log, and for what is added between two steps. */
static uint64_t target_bytes(const struct history *h)
{
	return h->allowed_bytes - 4 * prune_wal_bytes(h);
}

static bool is_expired(const struct history *h, const struct disk_history_block *head)
{
	return head->last_zxid <= h->meta.oldest_zxid ||
	       (h->options.max_age_ms > 0 && head->time_ms < h->wall_ms - h->options.max_age_ms);
}

static void drop_before(struct history *h, int64_t block)
{
	struct file_row policy;
	h->meta.first_block = block;
	file_delete_before(h->file, TABLE_BLOCKS, block);
	index_prune(h);
	tombstones_prune(h);
	if (file_get(h->file, TABLE_POLICIES, SEEK_AT_OR_BEFORE, h->meta.oldest_zxid, &policy))
		/* H4: every zxid keeps a policy */
		file_delete_before(h->file, TABLE_POLICIES, policy.id);
	h->is_dirty = true;
}

/* Updates h->bytes, and returns the size of the database alone. */
static struct file_size measure(struct history *h)
{
	struct file_size size = file_size(h->file);
	h->bytes = size.bytes + size.wal_bytes + blobs_file_bytes(&h->blobs);
	return size;
}

bool prune_step(struct history *h)
{
	struct file_size size = measure(h);
	uint64_t used = h->bytes - size.wal_bytes - size.free_bytes - blobs_free_bytes(&h->blobs);
	uint64_t dropped = 0;
	int64_t first = h->meta.first_block, block = first;
	struct disk_history_block head;
	struct disk_history_block_folds folds;
	bool has_expired = first < h->meta.next_block && block_head(h, first, &head) &&
			   is_expired(h, &head);
	if (used > target_bytes(h) && !has_expired && thin_step(h))
		return history_is_usable(h);
	for (size_t count = 0;
		block < h->meta.next_block && count < STEP_BLOCKS && dropped < STEP_BYTES &&
		block_head(h, block, &head) && block_folds(h, block, &folds) &&
		(is_expired(h, &head) || (!has_expired && used > target_bytes(h) + dropped));
		count++) {
		history_raise_oldest(h, head.last_zxid, head.time_ms);
		/* H6: no pruned fold is needed */
		history_raise_oldest(h, folds.last_zxid, folds.last_time_ms);
		/* Both are estimates. The larger one errs towards keeping, and the next step measures again. */
		uint64_t released = values_release_block(h, block);
		dropped += (released > head.stored_bytes ? released : head.stored_bytes) +
			   DISK_HISTORY_BLOCK_BYTES;
		block = index_next_block(h, block);
	}
	if (block > first)
		drop_before(h, block);
	return block > first;
}

void prune_free_pages(struct history *h, uint64_t bytes)
{
	history_commit(h);
	if (h->file == NULL || blobs_free_bytes(&h->blobs) == 0)
		return;
	blobs_compact(&h->blobs, h->file, bytes);
	h->is_dirty = true;
	history_commit(h);
	if (h->file == NULL)
		return;
	blobs_truncate(&h->blobs, h->file);
	measure(h);
}

/* Free pages are reused while the history is at its bound. They are returned when it has shrunk. */
static bool vacuum_step(struct history *h)
{
	struct file_size size = measure(h);
	bool too_large = h->bytes > h->allowed_bytes;
	uint64_t values_bytes = blobs_file_bytes(&h->blobs);
	if (blobs_free_bytes(&h->blobs) >
		(too_large ? size.free_bytes : values_bytes / 4 + SLACK_BYTES)) {
		/* Each step reads all extents, so it grows with the file. */
		prune_free_pages(h, STEP_BYTES + values_bytes / 128);
		return history_is_usable(h);
	}
	if (size.free_bytes <= (too_large ? 0 : size.bytes / 4 + SLACK_BYTES) &&
		size.wal_bytes <= 2 * prune_wal_bytes(h) + SLACK_BYTES)
		return false;
	file_vacuum(h->file, STEP_BYTES);
	h->is_dirty = true;
	history_commit(h);
	if (h->file == NULL)
		return false;
	file_commit(h->file, 0);
	return (measure(h).free_bytes > 0 || (too_large && size.free_bytes > 0)) &&
	       history_is_usable(h);
}

void prune_rebalance(struct history *h)
{
	while (blobs_file_bytes(&h->blobs) > 0 && h->bytes > h->allowed_bytes && vacuum_step(h))
		continue;
}

void prune_for_copy(struct history *h)
{
	if (h->file == NULL || h->room_bytes == 0 || h->bytes <= h->room_bytes / 2)
		return;
	uint64_t allowed_bytes = h->allowed_bytes;
	h->allowed_bytes = h->room_bytes / 2;
	while (h->file != NULL && prune_step(h))
		history_commit(h);
	while (h->file != NULL && vacuum_step(h))
		continue;
	h->allowed_bytes = allowed_bytes;
}

static void share_disk(struct history *h, int64_t spare_bytes)
{
	int64_t room = spare_bytes > INT64_MAX / 2 ? INT64_MAX : (int64_t)h->bytes + spare_bytes;
	/* Starting again takes more free space than going on, so that the file does not come and go. */
	if (room < (int64_t)LIMIT_HISTORY_MIN_BYTES * (h->file != NULL ? 1 : 2)) {
		if (h->pause_reason != WIRE_GAP_REASON_DISK_FULL)
			rt_err_set(&h->notice, PANDO_ENOSPC,
				"the disk is nearly full, so the history has been deleted; recording "
				"resumes when there is space");
		history_pause(h, WIRE_GAP_REASON_DISK_FULL);
		return;
	}
	h->room_bytes = (uint64_t)room;
	h->allowed_bytes = (uint64_t)room < h->options.max_bytes ? (uint64_t)room
								 : h->options.max_bytes;
	/* The second test is for a clock that was set back. */
	if (h->wall_ms >= h->retry_ms || h->retry_ms - h->wall_ms > LIMIT_HISTORY_RETRY_MS)
		history_resume(h);
}

bool history_maintain(struct history *h, int64_t wall_ms, int64_t spare_bytes)
{
	h->wall_ms = wall_ms;
	values_trim(h);
	share_disk(h, spare_bytes);
	if (h->file == NULL)
		return false;
	index_load(h);
	bool more = prune_step(h);
	if (more)
		history_commit(h);
	more = h->file != NULL && (vacuum_step(h) || more);
	return history_check(h) && more;
}
