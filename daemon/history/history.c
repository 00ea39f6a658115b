/* The history's life cycle, and the recording of loads. The invariants are in history_int.h. */
#include "daemon/history/history_int.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

enum { META_ID = 1, STEPS_ID, SUBTREE_GAPS_ID, PURGED_ID }; /* the rows of the table meta */

/* ---- gaps ---- */

void history_raise_oldest(struct history *h, int64_t zxid, int64_t time_ms)
{
	if (zxid <= h->meta.oldest_zxid)
		return;
	h->meta.oldest_zxid = zxid;
	h->meta.oldest_time_ms = time_ms;
	uint32_t gone = 0;
	while (gone < h->gap_count && h->gaps[gone].last_zxid <= zxid)
		gone++;
	h->gap_count -= gone;
	memmove(h->gaps, h->gaps + gone, h->gap_count * sizeof *h->gaps);
	size_t subtree_count = h->subtree_gaps.count + h->acl_gaps.count;
	subtree_gaps_prune(&h->subtree_gaps, zxid);
	subtree_gaps_prune(&h->acl_gaps, zxid);
	h->has_new_lists |= h->subtree_gaps.count + h->acl_gaps.count != subtree_count;
	steps_prune(h);
}

static const char *explain(uint8_t reason)
{
	switch (reason) {
	case WIRE_GAP_REASON_OVERLOAD:
		return "changes came faster than they could be recorded, or memory was short";
	case WIRE_GAP_REASON_SNAPSHOT:
		return "this member caught up by a snapshot";
	case WIRE_GAP_REASON_OFF:
		return "the server has run without history";
	case WIRE_GAP_REASON_CRASH:
		return "the server stopped before the changes were recorded";
	default:
		return "the old history was of another ensemble or log, and has been quarantined";
	}
}

/* Records a gap from the head up to zxid, which becomes the new head. */
static void add_gap(struct history *h, uint8_t reason, int64_t zxid, int64_t time_ms)
{
	if (zxid <= h->meta.zxid)
		return;
	const struct wire_history_gap *last = h->gap_count > 0 ? &h->gaps[h->gap_count - 1] : NULL;
	if (last == NULL || last->last_zxid != h->meta.zxid || last->reason != reason) {
		if (h->gap_count == LIMIT_HISTORY_GAPS)
			history_raise_oldest(h, h->gaps[0].last_zxid, h->gaps[0].last_time_ms);
		h->gaps[h->gap_count++] = (struct wire_history_gap){ .after_zxid = h->meta.zxid,
			.after_time_ms = h->meta.time_ms,
			.reason = reason };
		/* Gaps for a full disk or a corrupt file are reported where they happen. */
		if (reason != WIRE_GAP_REASON_DISK_FULL && reason != WIRE_GAP_REASON_DAMAGED)
			rt_err_set(&h->notice, PANDO_ELIMIT,
				"the history has a gap after zxid 0x%llx: %s",
				(unsigned long long)h->meta.zxid, explain(reason));
	}
	h->gaps[h->gap_count - 1].last_zxid = h->meta.zxid = zxid;
	h->gaps[h->gap_count - 1].last_time_ms = h->meta.time_ms = time_ms;
}

/* ---- the file ---- */

static void forget_file(struct history *h)
{
	file_close(h->file);
	h->file = NULL;
	h->bytes = h->uncommitted_bytes = 0;
	h->meta.first_block = h->meta.open_block = h->meta.next_block = h->meta.step_block = 1;
	h->meta.step_time_ms = 0;
	h->gap_count = 0;
	h->unpacked_block = 0;
	h->step_count = 0;
	h->purged_zxid = 0;
	h->has_new_lists = true;
	subtree_gaps_prune(&h->subtree_gaps, SUBTREE_GAP_OPEN - 1);
	subtree_gaps_done(&h->acl_gaps);
	h->acl_block = h->unchecked_names_zxid = 0;
	h->open = (struct block_writer){ .records = h->open.records };
	rt_buf_clear(&h->open.records);
	index_reset(h);
	blobs_reset(&h->blobs);
	overlays_drop(h);
}

void history_pause(struct history *h, uint8_t reason)
{
	h->pause_reason = reason;
	if (h->file == NULL)
		return;
	int64_t zxid = h->meta.zxid, time_ms = h->meta.time_ms;
	forget_file(h);
	file_remove(&h->options);
	h->meta.zxid = h->meta.oldest_zxid;
	h->meta.time_ms = h->meta.oldest_time_ms;
	add_gap(h, reason, zxid, time_ms);
}

static void note_failure(struct history *h)
{
	const struct rt_err *failure = file_failure(h->file);
	rt_err_set(&h->notice, failure->code, "%s; the history has been deleted, and starts again",
		failure->text);
}

bool history_check(struct history *h)
{
	if (h->file == NULL || history_is_usable(h))
		return true;
	int code = file_failure(h->file)->code;
	note_failure(h);
	/* A file that failed soon after it was made would fail again. */
	bool repeats = code == PANDO_ENOSPC || h->wall_ms - h->created_ms < LIMIT_HISTORY_RETRY_MS;
	h->retry_ms = repeats ? h->wall_ms + LIMIT_HISTORY_RETRY_MS : 0;
	history_pause(
		h, code == PANDO_ENOSPC ? WIRE_GAP_REASON_DISK_FULL : WIRE_GAP_REASON_DAMAGED);
	return false;
}

static void write_policy(struct history *h, int64_t zxid)
{
	uint8_t exists = h->has_policy;
	file_put(h->file, TABLE_POLICIES, zxid, rt_slice_of(&exists, 1), rt_buf_view(&h->policy));
	h->uncommitted_bytes += h->policy.len;
}

void history_resume(struct history *h)
{
	h->pause_reason = 0;
	if (h->file != NULL || !h->has_begun)
		return;
	file_remove(&h->options);
	h->file = file_open(&h->options, true);
	h->created_ms = h->wall_ms;
	h->is_dirty = true;
	index_load(h);
	write_policy(h, h->meta.zxid); /* H4: every zxid has a policy */
	history_commit(h);
}

static void write_lists(struct history *h)
{
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	for (size_t i = 0; i < h->step_count; i++)
		RT_APPEND(&body, disk_history_step, &h->steps[i]);
	file_put(h->file, TABLE_META, STEPS_ID, rt_slice_str(""), rt_buf_view(&body));
	rt_buf_clear(&body);
	subtree_gaps_encode(&h->subtree_gaps, &body);
	if (body.len > 0)
		file_require_format(h->file, DISK_HISTORY_FOLDS_FORMAT);
	file_put(h->file, TABLE_META, SUBTREE_GAPS_ID, rt_slice_str(""), rt_buf_view(&body));
	uint8_t purged[DISK_HISTORY_PURGED_BYTES];
	disk_history_purged_store(purged, &(struct disk_history_purged){ h->purged_zxid });
	if (h->purged_zxid != 0)
		file_put(h->file, TABLE_META, PURGED_ID, rt_slice_of(purged, sizeof purged),
			rt_slice_str(""));
	h->has_new_lists = false;
}

static void write_meta(struct history *h)
{
	history_access_write(h);
	if (h->has_new_lists)
		write_lists(h);
	uint8_t head[DISK_HISTORY_META_BYTES];
	uint8_t gaps[LIMIT_HISTORY_GAPS * WIRE_HISTORY_GAP_BYTES];
	disk_history_meta_store(head, &h->meta);
	for (uint32_t i = 0; i < h->gap_count; i++)
		wire_history_gap_store(gaps + i * WIRE_HISTORY_GAP_BYTES, &h->gaps[i]);
	file_put(h->file, TABLE_META, META_ID, rt_slice_of(head, sizeof head),
		rt_slice_of(gaps, h->gap_count * WIRE_HISTORY_GAP_BYTES));
}

void history_commit(struct history *h)
{
	if (h->file != NULL && h->is_dirty) {
		block_write(h);
		write_meta(h);
		file_commit(h->file, prune_wal_bytes(h));
		blobs_committed(&h->blobs, h->file);
		history_check(h);
	}
	h->is_dirty = false;
	h->uncommitted_bytes = 0;
	h->committed_zxid = h->meta.zxid;
}

/* Release 0.2.0 knew only the last step backwards, as the first block after it. */
static void migrate_step(struct history *h)
{
	int64_t block = h->meta.step_block;
	struct disk_history_block before;
	if (block > h->meta.first_block && block_head(h, block - 1, &before))
		steps_add(h, (struct disk_history_step){
				     before.last_zxid + 1, h->meta.step_time_ms, before.time_ms });
	h->meta.step_block = 1;
	h->meta.step_time_ms = 0;
}

static void read_lists(struct history *h)
{
	struct file_row row;
	if (file_get(h->file, TABLE_META, SEEK_EXACT, STEPS_ID, &row)) {
		struct rt_reader r = rt_reader_of(row.body.p, row.body.len);
		while (h->step_count < LIMIT_HISTORY_STEPS && rt_left(&r) > 0 &&
			disk_history_step_decode(&r, &h->steps[h->step_count]) == 0)
			h->step_count++;
	}
	steps_prune(h);
	migrate_step(h);
	struct disk_history_purged purged;
	if (file_get(h->file, TABLE_META, SEEK_EXACT, PURGED_ID, &row) &&
		disk_history_purged_decode(&row.head, &purged) == 0)
		h->purged_zxid = purged.zxid;
	if (file_get(h->file, TABLE_META, SEEK_EXACT, SUBTREE_GAPS_ID, &row) &&
		!subtree_gaps_decode(&h->subtree_gaps, row.body))
		file_corrupt(h->file, TABLE_META, SUBTREE_GAPS_ID);
	for (size_t i = 0; i < h->subtree_gaps.count; i++) {
		struct wire_history_gap *gap = &h->subtree_gaps.v[i].gap;
		/* history_open reopens the gaps of subtrees that are still excluded. */
		if (gap->last_zxid == SUBTREE_GAP_OPEN) {
			gap->last_zxid = h->meta.zxid;
			gap->last_time_ms = h->meta.time_ms;
		}
	}
}

static void read_file(struct history *h)
{
	struct file_row row;
	struct disk_history_meta meta;
	if (!file_get(h->file, TABLE_META, SEEK_EXACT, META_ID, &row) ||
		disk_history_meta_decode(&row.head, &meta) != 0 ||
		row.body.len > LIMIT_HISTORY_GAPS * WIRE_HISTORY_GAP_BYTES) {
		file_corrupt(h->file, TABLE_META, META_ID);
		return;
	}
	h->meta = meta;
	struct rt_reader gaps = rt_reader_of(row.body.p, row.body.len);
	while (rt_left(&gaps) > 0 && wire_history_gap_decode(&gaps, &h->gaps[h->gap_count]) == 0)
		h->gap_count++;
	if (file_get(h->file, TABLE_POLICIES, SEEK_AT_OR_BEFORE, INT64_MAX, &row)) {
		h->has_policy = rt_get_bool(&row.head);
		rt_buf_slice(&h->policy, row.body);
	}
	read_lists(h);
	history_access_read(h);
	struct file_size size = file_size(h->file);
	h->bytes = size.bytes + size.wal_bytes + file_values_size(h->file);
}

static void history_free(struct history *h)
{
	forget_file(h);
	rt_list_move(&h->ready, &h->waiting);
	rt_list_each (&h->ready, link, next)
		history_query_free(rt_list_entry(link, struct history_query, link));
	blocks_done(h);
	values_trim(h);
	subtree_gaps_done(&h->subtree_gaps);
	rt_buf_done(&h->policy);
	rt_buf_done(&h->purges);
	rt_free(h);
}

int history_open(const struct history_options *options, struct history **ret,
	struct history_found *ret_found, struct rt_err *ret_err)
{
	struct history *h = rt_calloc(1, sizeof *h);
	h->options = *options;
	if (options->work_bytes == 0)
		h->options.work_bytes = LIMIT_HISTORY_WORK_BYTES;
	h->allowed_bytes = options->max_bytes;
	h->wait_until_ms = INT64_MAX;
	rt_list_init(&h->ready);
	rt_list_init(&h->waiting);
	rt_buf_init(&h->policy, SIZE_MAX);
	rt_buf_init(&h->purges, SIZE_MAX);
	blocks_init(h);
	values_trim(h);
	h->file = file_open(&h->options, false);
	read_file(h);
	struct rt_err failure = *file_failure(h->file);
	if (failure.code != 0 && failure.code != PANDO_ENOENT && failure.code != PANDO_ECORRUPT) {
		history_free(h);
		return rt_err_set(ret_err, failure.code, "%s", failure.text);
	}
	*ret_found = (struct history_found){ 0 };
	if (failure.code == 0) {
		*ret_found = (struct history_found){ .exists = true,
			.head = { h->meta.zxid, h->meta.time_ms, h->meta.latest_time_ms },
			.reason = h->meta.closed ? WIRE_GAP_REASON_OFF : WIRE_GAP_REASON_CRASH };
	} else {
		if (failure.code != PANDO_ENOENT) {
			note_failure(h);
			ret_found->reason = WIRE_GAP_REASON_DAMAGED;
		}
		h->meta = (struct disk_history_meta){ .hash_seed = options->hash_seed };
		forget_file(h);
	}
	subtree_gaps_exclude(&h->subtree_gaps, options->exclude);
	h->has_new_lists = true;
	h->has_begun = ret_found->exists;
	h->meta.closed = false;
	h->is_dirty = true;
	h->committed_zxid = h->meta.zxid;
	*ret = h;
	return 0;
}

int history_read_zxid(const char *path, int64_t *ret_zxid, struct rt_err *ret_err)
{
	const struct history_options options = { .path = path };
	struct history_file *f = file_open(&options, false);
	struct file_row row;
	struct disk_history_meta meta;
	if (file_get(f, TABLE_META, SEEK_EXACT, META_ID, &row) &&
		disk_history_meta_decode(&row.head, &meta) == 0)
		*ret_zxid = meta.zxid;
	else
		file_corrupt(f, TABLE_META, META_ID);
	struct rt_err failure = *file_failure(f);
	file_close(f);
	return failure.code == 0 ? 0 : rt_err_set(ret_err, failure.code, "%s", failure.text);
}

/* Replaces a file that is intact, but is not the history of this log. */
static void replace_file(struct history *h)
{
	bool is_kept = h->file != NULL && h->options.quarantines;
	forget_file(h);
	if (is_kept && !file_quarantine(h->options.path))
		rt_err_set(&h->notice, PANDO_EIO, "%s cannot be quarantined, and has been deleted",
			h->options.path);
	file_remove(&h->options);
}

void history_close(struct history *h)
{
	if (h == NULL)
		return;
	h->meta.closed = h->is_dirty = true;
	history_commit(h);
	if (h->file != NULL)
		file_commit(h->file, 0);
	history_free(h);
}

bool history_claim(struct history *h, const uint8_t ensemble_id[HISTORY_ID_BYTES],
	const uint8_t directory_id[HISTORY_ID_BYTES])
{
	bool ours = h->file == NULL ||
		    (memcmp(h->meta.ensemble_id, ensemble_id, HISTORY_ID_BYTES) == 0 &&
			    memcmp(h->meta.folder_id, directory_id, HISTORY_ID_BYTES) == 0);
	if (!ours) { /* at once, so that nothing of it is ever committed under the new ids */
		h->has_begun = false;
		replace_file(h);
	}
	memcpy(h->meta.ensemble_id, ensemble_id, HISTORY_ID_BYTES);
	memcpy(h->meta.folder_id, directory_id, HISTORY_ID_BYTES);
	return ours;
}

/* ---- recording ---- */

static void restart(struct history *h, const struct history_item *item)
{
	replace_file(h);
	h->has_begun = true;
	bool has_gap = item->reason != 0;
	h->meta.zxid = h->meta.oldest_zxid = has_gap ? 0 : item->zxid;
	h->meta.time_ms = h->meta.oldest_time_ms = has_gap ? 0 : item->time_ms;
	add_gap(h, item->reason, item->zxid, item->time_ms);
	if (h->pause_reason == 0)
		history_resume(h);
}

static void record_policy(struct history *h, const struct history_item *item)
{
	struct rt_slice text = rt_slice_of(item->bytes, item->len);
	if (item->has_policy == h->has_policy && rt_slice_eq(text, rt_buf_view(&h->policy)))
		return;
	h->has_policy = item->has_policy;
	rt_buf_clear(&h->policy);
	rt_buf_slice(&h->policy, text);
	if (h->file != NULL)
		write_policy(h, item->zxid);
}

/* The entry that the next records belong to. */
static void begin_entry(struct history *h, const struct wire_history_change *first)
{
	h->meta.zxid = first->zxid - 1;
	if (h->uncommitted_bytes >= prune_wal_bytes(h) / 2) { /* H5: commit only between entries */
		block_write(h);
		while (prune_step(h))
			continue;
		history_commit(h);
		prune_rebalance(h);
		h->is_dirty = true;
	}
	if (h->file == NULL)
		return;
	h->meta.zxid = first->zxid;
	h->meta.time_ms = first->time_ms;
}

static void record_changes(struct history *h, const struct history_item *item)
{
	struct rt_reader r = rt_reader_of(item->bytes, item->len);
	struct record record;
	for (const uint8_t *p = r.p; h->file != NULL && record_decode(&r, &record); p = r.p) {
		struct wire_history_change *c = &record.change;
		if (item->kind == HISTORY_ITEM_LARGE) {
			c->before.data = item->values[0].data;
			c->after.data = item->values[1].data;
		}
		if (c->zxid != h->open.head.last_zxid)
			begin_entry(h, c);
		if (h->file == NULL)
			return;
		if (item->stores_apart)
			values_store(h, &record);
		if (purge_change(h, c) || item->kind == HISTORY_ITEM_LARGE || record.has_empty_fold)
			block_append(&h->open, &record);
		else
			block_append_encoded(&h->open, &record, rt_slice_of(p, (size_t)(r.p - p)));
		index_add(h, &record);
		tombstones_add(h, h->index.open_block, c);
		if (block_is_full(&h->open))
			block_write(h);
	}
}

/* Everything up to this entry has been seen: recorded, or if there is no file, lost. */
static void reach(struct history *h, int64_t zxid, int64_t time_ms)
{
	if (h->file == NULL) {
		add_gap(h, h->pause_reason, zxid, time_ms);
	} else if (zxid > h->meta.zxid) {
		h->meta.zxid = zxid;
		h->meta.time_ms = time_ms;
	}
}

static void record_item(struct history *h, const struct history_item *item)
{
	h->is_dirty = true;
	if (!h->has_begun && item->kind != HISTORY_ITEM_RESTART &&
		item->kind != HISTORY_ITEM_POLICY)
		return; /* queued for a file that history_claim has discarded */
	switch (item->kind) {
	case HISTORY_ITEM_RECORDS:
	case HISTORY_ITEM_LARGE:
		record_changes(h, item);
		break;
	case HISTORY_ITEM_STEP:
		steps_add(h, (struct disk_history_step){
				     item->zxid, item->time_ms, item->before.time_ms });
		break;
	case HISTORY_ITEM_POLICY:
		record_policy(h, item);
		break;
	case HISTORY_ITEM_GAP:
		reach(h, item->before.zxid, item->before.time_ms);
		add_gap(h, item->reason, item->zxid, item->time_ms);
		break;
	case HISTORY_ITEM_RESTART:
		restart(h, item);
		break;
	}
	history_check(h);
}

/* Must come before the load's records, any of which may be followed by a commit. */
static void add_subtree_gaps(struct history *h, const struct history_load *load)
{
	const struct subtree_gaps *gaps = &load->gaps, *acl_gaps = &load->acl_gaps;
	for (size_t i = 0; i < acl_gaps->count; i++)
		subtree_gaps_add(&h->acl_gaps, subtree_gap_path(&acl_gaps->v[i]),
			&acl_gaps->v[i].gap, LIMIT_HISTORY_SUBTREE_GAPS);
	for (size_t i = 0; i < gaps->count; i++)
		subtree_gaps_add(&h->subtree_gaps, subtree_gap_path(&gaps->v[i]), &gaps->v[i].gap,
			LIMIT_HISTORY_SUBTREE_GAPS);
	if (gaps->count == 0)
		return;
	h->has_new_lists = h->is_dirty = true;
	rt_err_set(&h->notice, PANDO_ELIMIT,
		"the history has a gap after zxid 0x%llx in the subtrees that `pando history status` names: %s",
		(unsigned long long)gaps->v[0].gap.after_zxid, explain(WIRE_GAP_REASON_OVERLOAD));
}

void history_record(struct history *h, const struct history_load *load)
{
	/* This comes first, since a commit in mid-load also covers entries that have no record. */
	h->meta.latest_time_ms = load->head.latest_time_ms;
	if (h->file != NULL)
		index_load(h);
	add_subtree_gaps(h, load);
	if (load->purges != NULL) {
		rt_buf_clear(&h->purges);
		rt_buf_put(&h->purges, load->purges, load->purge_bytes);
		purge_add_gaps(h);
	}
	for (const struct history_item *item = load->items; item != NULL; item = item->next) {
		record_item(h, item);
		if (item->kind == HISTORY_ITEM_RESTART) /* a restart has discarded the gaps */
			add_subtree_gaps(h, load);
	}
	if (h->file != NULL)
		block_write(h);
	history_check(h);
	h->is_dirty |= load->items != NULL || load->head.zxid != h->meta.zxid;
	reach(h, load->head.zxid, load->head.time_ms);
	h->applied_zxid = load->applied_zxid;
	purge_run(h);
	rt_list_move(&h->ready, &h->waiting);
	h->wait_until_ms = INT64_MAX;
}

struct history_stats history_stats(const struct history *h)
{
	uint64_t gaps = h->gap_count;
	int64_t last_ms = h->gap_count > 0 ? h->gaps[h->gap_count - 1].last_time_ms : 0;
	for (size_t i = 0; i < h->subtree_gaps.count; i++) {
		const struct wire_history_gap *gap = &h->subtree_gaps.v[i].gap;
		if (gap->reason != WIRE_GAP_REASON_OVERLOAD)
			continue;
		gaps++;
		last_ms = gap->last_time_ms > last_ms ? gap->last_time_ms : last_ms;
	}
	return (struct history_stats){ .bytes = h->bytes,
		.recording = h->file != NULL,
		.last_gap_ms = (uint64_t)last_ms,
		.gaps = gaps,
		.queries = h->queries,
		.oldest_zxid = (uint64_t)h->meta.oldest_zxid,
		.committed_zxid = (uint64_t)h->committed_zxid };
}

const char *history_next_notice(struct history *h)
{
	bool any = h->notice.code != 0;
	h->notice.code = 0;
	return any ? h->notice.text : NULL;
}
