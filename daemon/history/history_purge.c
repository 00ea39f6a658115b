/* Purges: the values of a subtree's changes up to a zxid are erased, and the changes themselves stay.
 *
 * The replicated state lists the purges, and the file says up to which it has carried them out. That is committed only
 * once the file has been rebuilt, so a crash makes the purge start again. No query is served meanwhile. */
#include "daemon/history/history_int.h"

static bool next_purge(const struct history *h, struct rt_reader *r, struct disk_history_purge *ret)
{
	return rt_left(r) > 0 && disk_history_purge_decode(r, ret) == 0 &&
	       ret->zxid > h->purged_zxid;
}

static struct rt_reader purges_of(const struct history *h)
{
	struct rt_slice list = rt_buf_view(&h->purges);
	return rt_reader_of(list.p, list.len);
}

bool purge_change(const struct history *h, struct wire_history_change *c)
{
	struct rt_reader r = purges_of(h);
	for (struct disk_history_purge purge; next_purge(h, &r, &purge);) {
		if (c->zxid >= purge.zxid || !path_is_within(c->path, purge.path))
			continue;
		bool is_new = (c->marks & WIRE_HISTORY_MARK_UNKNOWN) == 0;
		c->marks |= WIRE_HISTORY_MARK_UNKNOWN;
		c->before.data = c->after.data = (struct rt_slice){ 0 };
		return is_new;
	}
	return false;
}

bool purge_is_pending(const struct history *h, struct rt_slice path)
{
	struct rt_reader r = purges_of(h);
	for (struct disk_history_purge purge; next_purge(h, &r, &purge);)
		if (path_is_within(path, purge.path))
			return true;
	return false;
}

void purge_add_gaps(struct history *h)
{
	struct rt_reader r = purges_of(h);
	for (struct disk_history_purge purge; next_purge(h, &r, &purge);) {
		const struct wire_history_gap gap = { .last_zxid = purge.zxid,
			.last_time_ms = purge.time_ms,
			.reason = WIRE_GAP_REASON_PURGED };
		if (purge.zxid > h->meta.oldest_zxid)
			subtree_gaps_add(&h->subtree_gaps, purge.path, &gap, DISK_PURGES);
		h->has_new_lists = h->is_dirty = true;
	}
}

/* Every record stays in its block, so the index and the tombstones remain right. */
static void purge_block(struct history *h, int64_t block, struct block_writer *out)
{
	struct rt_reader r;
	bool has_changed = false;
	if (!block_read(h, block, &r))
		return;
	for (struct record record; record_decode(&r, &record);) {
		if (purge_change(h, &record.change)) {
			values_release(h, &record);
			has_changed = true;
		}
		block_append(out, &record);
	}
	if (r.bad)
		file_corrupt(h->file, TABLE_BLOCKS, block);
	else if (has_changed)
		block_put(h, out, block);
	block_clear(out);
	h->unpacked_block = 0;
}

static void purge_subtree(struct history *h, struct rt_slice path)
{
	struct keys keys = keys_of_subtree(h, path);
	struct candidates c = { 0 };
	struct block_writer out = { 0 };
	rt_buf_init(&out.records, SIZE_MAX);
	for (int64_t block = h->meta.first_block;
		block < h->meta.next_block && history_is_usable(h);
		block = index_next_block(h, block)) {
		if (block >= c.end_block)
			index_find(h, block, &keys, &c);
		if (candidates_have(&c, block))
			purge_block(h, block, &out);
		if (h->uncommitted_bytes >= prune_wal_bytes(h) / 2) {
			h->is_dirty = true;
			history_commit(h);
		}
	}
	rt_buf_done(&out.records);
}

void purge_run(struct history *h)
{
	struct rt_reader r = purges_of(h);
	struct disk_history_purge newest;
	if (h->file == NULL || !next_purge(h, &r, &newest))
		return;
	purge_add_gaps(h);
	overlays_drop(h);
	purge_subtree(h, newest.path);
	for (struct disk_history_purge purge; next_purge(h, &r, &purge);)
		purge_subtree(h, purge.path);
	h->is_dirty = true;
	history_commit(h);
	prune_for_copy(h);
	/* Free pages, and the unused parts of others, can have any value that was ever in the files. */
	prune_free_pages(h, UINT64_MAX);
	if (h->file != NULL)
		h->file = file_rebuild(h->file);
	if (!history_check(h) || h->file == NULL)
		return;
	h->purged_zxid = newest.zxid;
	h->has_new_lists = h->is_dirty = true;
	history_commit(h);
}
