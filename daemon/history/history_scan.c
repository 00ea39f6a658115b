/* A scan: the records of a range, in either direction, from the blocks that the index names. */
#include "daemon/history/history_int.h"

#include <stdcountof.h>

static bool ends_at_or_after(const struct disk_history_block *head, const void *arg)
{
	struct wire_history_position last = { head->last_zxid, head->last_index };
	return position_compare(last, *(const struct wire_history_position *)arg) >= 0;
}

static int64_t block_of(struct history *h, struct wire_history_position position)
{
	return block_search(
		h, h->meta.first_block, h->meta.next_block, ends_at_or_after, &position);
}

/* Offers a record to the visitor if it is in the range, and moves the range's end past it. */
static bool offer(struct scan *scan, const struct record *record)
{
	struct wire_history_position at = { record->change.zxid, record->change.index };
	if (position_compare(at, scan->from) < 0 || position_compare(at, scan->to) >= 0)
		return true;
	*(scan->backwards ? &scan->to : &scan->from) =
		(struct wire_history_position){ at.zxid, at.index + scan->backwards };
	if (!scan->visit(scan->arg, record))
		return false;
	if (scan->backwards)
		scan->to.index--;
	else
		scan->from.index++;
	return true;
}

static bool scan_block(struct history *h, struct scan *scan, int64_t block)
{
	/* A block ends with the record that fills it, and thinning joins two. */
	uint32_t offsets[2 * BLOCK_BYTES / RECORD_BYTES_MIN + 1];
	size_t count = 0;
	struct rt_reader r;
	if (!block_read(h, block, &r))
		return false;
	const uint8_t *start = r.p;
	struct record record = { .block = block };
	while (rt_left(&r) > 0) {
		record.offset = (uint32_t)(r.p - start);
		if (count == countof(offsets) || !record_decode(&r, &record)) {
			file_corrupt(h->file, TABLE_BLOCKS, block);
			return false;
		}
		offsets[count++] = record.offset;
		if (!scan->backwards && !offer(scan, &record))
			return false;
	}
	while (scan->backwards && count > 0) {
		record.offset = offsets[--count];
		if (!block_record_at(h, block, record.offset, &record) || !offer(scan, &record))
			return false;
	}
	return true;
}

/* The scan stops before this block. Its range must not include the blocks that it has passed over. */
static void suspend(struct history *h, struct scan *scan, int64_t block)
{
	struct disk_history_block head;
	if (!block_head(h, scan->backwards ? block : block - 1, &head))
		return;
	struct wire_history_position border = { head.last_zxid, head.last_index + 1 };
	if (scan->backwards && position_compare(border, scan->to) < 0)
		scan->to = border;
	else if (!scan->backwards && position_compare(border, scan->from) > 0)
		scan->from = border;
}

static bool scan_blocks(struct history *h, struct scan *scan)
{
	int64_t low = block_of(h, scan->from), high = block_of(h, scan->to);
	if (high == h->meta.next_block)
		high--;
	struct candidates c = { 0 };
	for (int64_t done = 0; done <= high - low && history_is_usable(h); done++) {
		int64_t block = scan->backwards ? high - done : low + done;
		/* Going backwards the first block may have nothing in the range, so progress takes two. */
		if (h->work_bytes <= 0 && done >= 2) {
			suspend(h, scan, block);
			return false;
		}
		if (block < c.first_block || block >= c.end_block)
			index_find(h, block, &scan->keys, &c);
		if (candidates_have(&c, block) && !scan_block(h, scan, block))
			return false;
	}
	return history_is_usable(h);
}

bool scan_run(struct history *h, struct scan *scan)
{
	if (position_compare(scan->from, scan->to) >= 0)
		return true;
	if (!history_is_usable(h) || !scan_blocks(h, scan))
		return false;
	if (scan->backwards)
		scan->to = scan->from;
	else
		scan->from = scan->to;
	return true;
}
