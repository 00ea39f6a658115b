/* Blocks: runs of records, compressed together. Neighbouring records repeat most of each other, and a change's old data
 * is often the new data of one shortly before it. */
#include "daemon/history/history_int.h"

#include <zstd.h>

#define COMPRESSION_LEVEL 1
#define KEEP_BUFFER_BYTES (8 * BLOCK_BYTES)

void blocks_init(struct history *h)
{
	rt_buf_init(&h->block, SIZE_MAX);
	rt_buf_init(&h->packed, SIZE_MAX);
	rt_buf_init(&h->unpacked, SIZE_MAX);
	h->compressor = ZSTD_createCCtx();
	h->decompressor = ZSTD_createDCtx();
	if (h->compressor == NULL || h->decompressor == NULL)
		rt_panic(__FILE__, __LINE__, "out of memory");
}

void blocks_done(struct history *h)
{
	rt_buf_done(&h->block);
	rt_buf_done(&h->packed);
	rt_buf_done(&h->unpacked);
	(void)ZSTD_freeCCtx(h->compressor);
	(void)ZSTD_freeDCtx(h->decompressor);
}

/* Empties a buffer, and does not keep what one large block has made of it. */
static void recycle(struct rt_buf *b)
{
	if (b->cap > KEEP_BUFFER_BYTES) {
		rt_buf_done(b);
		rt_buf_init(b, SIZE_MAX);
	}
	rt_buf_clear(b);
}

bool record_decode(struct rt_reader *r, struct record *ret)
{
	return rt_left(r) > 0 && disk_history_record_decode(r, &ret->parent) == 0 &&
	       wire_history_change_decode(r, &ret->change) == 0;
}

void block_write(struct history *h)
{
	if (h->block.len == 0)
		return;
	size_t room = ZSTD_compressBound(h->block.len);
	size_t bytes = ZSTD_compressCCtx(h->compressor, rt_buf_grow(&h->packed, room), room,
		h->block.p, h->block.len, COMPRESSION_LEVEL);
	if (ZSTD_isError(bytes))
		rt_panic(__FILE__, __LINE__, "out of memory");
	uint8_t head[DISK_HISTORY_BLOCK_BYTES];
	h->tail.record_bytes = (uint32_t)h->block.len;
	h->tail.stored_bytes = (uint32_t)bytes;
	disk_history_block_store(head, &h->tail);
	file_put(h->file, TABLE_BLOCKS, h->meta.next_block++, rt_slice_of(head, sizeof head),
		rt_slice_of(h->packed.p, bytes));
	h->uncommitted_bytes += bytes;
	recycle(&h->block);
	recycle(&h->packed);
	index_end_block(h, bytes);
}

static bool get(struct history *h, int64_t id, enum file_seek seek,
	struct disk_history_block *ret_head, struct rt_slice *ret_body)
{
	struct file_row row;
	if (!file_get(h->file, TABLE_BLOCKS, seek, id, &row) ||
		disk_history_block_decode(&row.head, ret_head) != 0) {
		file_corrupt(h->file, TABLE_BLOCKS, id); /* H2 */
		return false;
	}
	*ret_body = row.body;
	return true;
}

bool block_head(struct history *h, int64_t id, struct disk_history_block *ret)
{
	struct rt_slice none;
	return get(h, id, SEEK_HEAD_ONLY, ret, &none);
}

static bool unpack(struct history *h, int64_t id)
{
	struct disk_history_block head;
	struct rt_slice body;
	h->unpacked_block = 0;
	recycle(&h->unpacked);
	if (!get(h, id, SEEK_EXACT, &head, &body))
		return false;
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
