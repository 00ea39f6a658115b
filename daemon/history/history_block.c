/* Blocks: runs of records, compressed together. Neighbouring records repeat most of each other, and a change's old data
 * is often the new data of one shortly before it. */
#include "daemon/history/history_int.h"

#include <zstd.h>

#define COMPRESSION_LEVEL 1
#define KEEP_BUFFER_BYTES (8 * BLOCK_BYTES)

void blocks_init(struct history *h)
{
	rt_buf_init(&h->open.records, SIZE_MAX);
	rt_buf_init(&h->packed, SIZE_MAX);
	rt_buf_init(&h->unpacked, SIZE_MAX);
	h->compressor = ZSTD_createCCtx();
	h->decompressor = ZSTD_createDCtx();
	if (h->compressor == NULL || h->decompressor == NULL)
		rt_panic(__FILE__, __LINE__, "out of memory");
}

void blocks_done(struct history *h)
{
	rt_buf_done(&h->open.records);
	rt_buf_done(&h->packed);
	rt_buf_done(&h->unpacked);
	(void)ZSTD_freeCCtx(h->compressor);
	(void)ZSTD_freeDCtx(h->decompressor);
}

/* Empties a buffer, and frees its memory if one large block has made it grow. */
static void recycle(struct rt_buf *b)
{
	if (b->cap > KEEP_BUFFER_BYTES) {
		rt_buf_done(b);
		rt_buf_init(b, SIZE_MAX);
	}
	rt_buf_clear(b);
}

static void note_record(struct block_writer *w, const struct record *record)
{
	const struct wire_history_change *c = &record->change;
	const struct wire_history_fold *fold = &record->fold;
	ASSERT(((c->marks & WIRE_HISTORY_MARK_FOLDED) != 0) == (fold->count > 0));
	w->has_short_records |= record->is_short;
	w->value_bytes += record_value_bytes(record);
	w->added_bytes += record->values.added_bytes;
	if (fold->count > 0 && fold->last_zxid > w->folds.last_zxid)
		w->folds = (struct disk_history_block_folds){ fold->last_zxid, fold->last_time_ms };
	w->head.last_zxid = c->zxid;
	w->head.last_index = c->index;
	w->head.time_ms = c->time_ms;
}

void block_append(struct block_writer *w, const struct record *record)
{
	size_t room = record_max_bytes(record);
	size_t bytes = record_encode(record, rt_buf_grow(&w->records, room));
	w->records.len -= room - bytes;
	note_record(w, record);
}

void block_append_encoded(
	struct block_writer *w, const struct record *record, struct rt_slice bytes)
{
	rt_buf_slice(&w->records, bytes);
	note_record(w, record);
}

void block_clear(struct block_writer *w)
{
	w->folds = (struct disk_history_block_folds){ 0 };
	w->value_bytes = w->added_bytes = 0;
	recycle(&w->records);
}

size_t block_put(struct history *h, struct block_writer *w, int64_t id)
{
	ASSERT(w->records.len > 0);
	size_t room = ZSTD_compressBound(w->records.len);
	size_t bytes = ZSTD_compressCCtx(h->compressor, rt_buf_grow(&h->packed, room), room,
		w->records.p, w->records.len, COMPRESSION_LEVEL);
	if (ZSTD_isError(bytes))
		rt_panic(__FILE__, __LINE__, "out of memory");
	uint8_t head[DISK_HISTORY_BLOCK_BYTES + DISK_HISTORY_BLOCK_FOLDS_BYTES +
		     DISK_HISTORY_BLOCK_VALUES_BYTES];
	bool has_folds = w->folds.last_zxid != 0;
	w->head.record_bytes = (uint32_t)w->records.len;
	w->head.stored_bytes = (uint32_t)(bytes + w->added_bytes);
	disk_history_block_store(head, &w->head);
	disk_history_block_folds_store(head + DISK_HISTORY_BLOCK_BYTES, &w->folds);
	const size_t values_at = sizeof head - DISK_HISTORY_BLOCK_VALUES_BYTES;
	disk_history_block_values_store(
		head + values_at, &(struct disk_history_block_values){ w->value_bytes });
	size_t head_bytes = has_folds ? values_at : DISK_HISTORY_BLOCK_BYTES;
	if (w->has_short_records)
		file_require_format(h->file, DISK_HISTORY_SHORT_FORMAT);
	else if (has_folds)
		file_require_format(h->file, DISK_HISTORY_FOLDS_FORMAT);
	file_put(h->file, TABLE_BLOCKS, id,
		rt_slice_of(head, w->value_bytes > 0 ? sizeof head : head_bytes),
		rt_slice_of(h->packed.p, bytes));
	h->uncommitted_bytes += bytes;
	block_clear(w);
	recycle(&h->packed);
	return w->head.stored_bytes;
}

void block_write(struct history *h)
{
	if (h->open.records.len > 0)
		index_end_block(h, block_put(h, &h->open, h->meta.next_block++));
}

static bool get(struct history *h, int64_t id, enum file_seek seek,
	struct disk_history_block *ret_head, struct file_row *ret_row)
{
	if (file_get(h->file, TABLE_BLOCKS, seek, id, ret_row) &&
		disk_history_block_decode(&ret_row->head, ret_head) == 0)
		return true;
	file_corrupt(h->file, TABLE_BLOCKS, id); /* H2: no block is missing */
	return false;
}

bool block_head(struct history *h, int64_t id, struct disk_history_block *ret)
{
	struct file_row row;
	return get(h, index_used_block(h, id), SEEK_HEAD_ONLY, ret, &row);
}

bool block_folds(struct history *h, int64_t id, struct disk_history_block_folds *ret)
{
	struct disk_history_block head;
	struct file_row row;
	*ret = (struct disk_history_block_folds){ 0 };
	return get(h, id, SEEK_HEAD_ONLY, &head, &row) &&
	       (rt_left(&row.head) == 0 || disk_history_block_folds_decode(&row.head, ret) == 0);
}

uint64_t block_value_bytes(struct history *h, int64_t id)
{
	struct disk_history_block head;
	struct disk_history_block_values values;
	struct file_row row;
	bool has_any = get(h, id, SEEK_HEAD_ONLY, &head, &row) &&
		       rt_take(&row.head, DISK_HISTORY_BLOCK_FOLDS_BYTES) != NULL &&
		       disk_history_block_values_decode(&row.head, &values) == 0;
	return has_any ? values.bytes : 0;
}

static bool unpack(struct history *h, int64_t id)
{
	struct disk_history_block head;
	struct file_row row;
	h->unpacked_block = 0;
	recycle(&h->unpacked);
	if (!get(h, id, SEEK_EXACT, &head, &row))
		return false;
	struct rt_slice body = row.body;
	size_t bytes = head.record_bytes;
	if (bytes == 0 || ZSTD_getFrameContentSize(body.p, body.len) != bytes ||
		ZSTD_decompressDCtx(h->decompressor, rt_buf_grow(&h->unpacked, bytes), bytes,
			body.p, body.len) != bytes) {
		file_corrupt(h->file, TABLE_BLOCKS, id);
		return false;
	}
	h->unpacked_block = id;
	return true;
}

bool block_read(struct history *h, int64_t id, struct rt_reader *ret)
{
	if (h->unpacked_block != id) {
		if (!unpack(h, id))
			return false;
		h->work_bytes -= (int64_t)h->unpacked.len + ROW_WORK_BYTES;
	}
	*ret = rt_reader_of(h->unpacked.p, h->unpacked.len);
	return true;
}

bool block_record_at(struct history *h, int64_t id, uint32_t offset, struct record *ret)
{
	struct rt_reader r;
	if (!block_read(h, id, &r))
		return false;
	if (rt_take(&r, offset) != NULL && record_decode(&r, ret))
		return true;
	file_corrupt(h->file, TABLE_BLOCKS, id);
	return false;
}

int64_t block_search(
	struct history *h, int64_t first, int64_t end, block_test_fn *test, const void *arg)
{
	/* Most questions are about the recent past, so the search gallops back from the end before it bisects. */
	for (int64_t stride = 1; first < end;) {
		int64_t middle = first + (end - first) / 2;
		int64_t probe = end - stride > middle ? end - stride : middle;
		struct disk_history_block head;
		if (!block_head(h, probe, &head))
			break;
		if (test(&head, arg))
			end = probe;
		else
			first = probe + 1;
		stride = stride < end ? stride * 8 : stride;
	}
	return end;
}
