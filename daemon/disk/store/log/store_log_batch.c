/* Batches as they stand in a segment: their checksums, whether they stand up, and a window for who reads many of
 * them one after the other.
 *
 * A header without records is a durability marker. It is synced only at a clean shutdown, since losing it merely leaves
 * the previous batch unconfirmed. In format 2 it ends the segment, and the next batch overwrites it. In format 1,
 * markers stay between batches, and a clean shutdown writes them until one starts in a different 512-byte sector from
 * the end of the last records, if the segment has space. */
#include "daemon/disk/store/log/store_log_int.h"

#include <errno.h>

#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

uint32_t store_log_batch_crc(uint32_t salt, const uint8_t *header)
{
	return rt_crc32c(
		salt, header + 8, DISK_BATCH_HEADER_BYTES - 8); /* magic and crc stand in front */
}

uint32_t store_log_record_crc(uint32_t chain, const uint8_t *record, size_t payload_bytes)
{
	return rt_crc32c(chain, record + 4, DISK_RECORD_HEADER_BYTES - 4 + payload_bytes);
}

void store_log_batch_store(uint32_t salt, struct disk_batch_header *h, uint8_t *header)
{
	disk_batch_header_store(header, h);
	h->crc = store_log_batch_crc(salt, header);
	rt_store32(header + 4, h->crc);
}

bool store_log_batch_load(const struct store_log_file *f, uint64_t offset, const uint8_t *p,
	struct disk_batch_header *ret)
{
	disk_batch_header_load(p, ret);
	if (ret->magic != DISK_BATCH_MAGIC || ret->life != f->life)
		return false;
	if (ret->crc != store_log_batch_crc(f->salt, p))
		return false;
	if (ret->durable_offset < DISK_SEGMENT_HEADER_BYTES || ret->durable_offset > offset)
		return false;
	if (ret->bytes > f->bytes - offset - DISK_BATCH_HEADER_BYTES)
		return false;
	return (ret->count == 0) == (ret->bytes == 0);
}

bool store_log_records_valid(const struct disk_batch_header *h, const uint8_t *p, uint32_t *chain)
{
	uint32_t left = h->bytes;
	for (uint32_t i = 0; i < h->count; i++) {
		if (left < DISK_RECORD_HEADER_BYTES)
			return false;
		struct disk_record_header rec;
		disk_record_header_load(p, &rec);
		left -= DISK_RECORD_HEADER_BYTES;
		if (rec.bytes > left || rec.crc != store_log_record_crc(*chain, p, rec.bytes))
			return false;
		*chain = rec.crc;
		left -= rec.bytes;
		p += DISK_RECORD_HEADER_BYTES + rec.bytes;
	}
	return left == 0;
}

int store_log_window_read(struct store_log_window *w, const struct store_fs *fs, uint64_t offset,
	size_t len, const uint8_t **ret)
{
	if (offset >= w->at && offset + len <= w->at + w->len) {
		*ret = w->p + (offset - w->at);
		return 0;
	}
	size_t cap = w->file_bytes < w->ahead ? (size_t)w->file_bytes : w->ahead;
	if (cap < len)
		cap = len;
	if (cap > w->cap) {
		w->cap = cap;
		rt_free(w->p);
		w->p = rt_alloc(w->cap);
	}
	w->len = 0;
	size_t want = w->cap;
	if (want > w->file_bytes - offset)
		want = (size_t)(w->file_bytes - offset);
	int64_t got = fs->ops->pread(fs->ctx, w->file, w->p, want, offset);
	if (got < 0)
		return (int)got;
	if (got < (int64_t)want)
		return -EIO; /* the size said that it is there */
	w->at = offset;
	w->len = want;
	*ret = w->p;
	return 0;
}
