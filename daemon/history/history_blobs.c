/* The invariants are in history_blobs.h. */
#include "daemon/history/history_int.h"

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"

#define PAGE_BYTES ((uint64_t)DISK_HISTORY_PAGE_BYTES)
/* 128 GiB, for which the bitmap takes 4 MiB. Further blobs go into the database. */
#define PAGES_MAX (1u << 25)
/* A blob is padded to whole pages if that adds at most 1/PADDING_RATIO to its size. */
#define PADDING_RATIO 16

/* ---- pages ---- */

static bool is_taken(const struct blobs *b, uint32_t page)
{
	return page / 64 < b->words && (b->taken[page / 64] >> page % 64 & 1) != 0;
}

static void take(struct blobs *b, uint32_t page)
{
	ASSERT(page < PAGES_MAX && !is_taken(b, page)); /* B3: a page is one blob's alone */
	while (b->words <= page / 64) {
		b->taken = rt_array_grow(b->taken, b->words, sizeof *b->taken);
		b->taken[b->words++] = 0;
	}
	b->taken[page / 64] |= UINT64_C(1) << page % 64;
	b->used_pages++;
	if (page >= b->file_pages)
		b->file_pages = page + 1;
}

/* Allocates the first free page and the free ones directly after it, up to `pages` in all. */
static struct disk_history_extent allocate(struct blobs *b, uint64_t pages)
{
	while (is_taken(b, b->search_page))
		b->search_page +=
			b->taken[b->search_page / 64] == UINT64_MAX ? 64 - b->search_page % 64 : 1;
	struct disk_history_extent e = { .page = b->search_page };
	for (; e.count < pages && !is_taken(b, b->search_page); e.count++)
		take(b, b->search_page++);
	return e;
}

static void free_after_commit(struct blobs *b, struct disk_history_extent e)
{
	b->freed = rt_array_grow(b->freed, b->freed_count, sizeof *b->freed);
	b->freed[b->freed_count++] = e;
	b->used_pages -= e.count;
}

void blobs_committed(struct blobs *b, struct history_file *f)
{
	if (b->freed_count == 0)
		return;
	file_sync_commits(f); /* B2: a freed page is reused only after a sync */
	for (size_t i = 0; i < b->freed_count; i++) {
		struct disk_history_extent e = b->freed[i];
		for (uint32_t page = e.page; page < e.page + e.count; page++)
			b->taken[page / 64] &= ~(UINT64_C(1) << page % 64);
		if (e.page < b->search_page)
			b->search_page = e.page;
	}
	rt_free(b->freed);
	b->freed = NULL;
	b->freed_count = 0;
}

/* Takes the first extent off a row's body. */
static bool next_extent(struct file_row *row, struct disk_history_extent *ret)
{
	struct rt_reader r = rt_reader_of(row->body.p, row->body.len);
	if (rt_left(&r) == 0 || disk_history_extent_decode(&r, ret) != 0)
		return false;
	row->body = rt_slice_of(r.p, rt_left(&r));
	return true;
}

/* Whether all of the extent's pages are in the file, and are all taken or all free, as `taken` says. */
static bool is_all(const struct blobs *b, struct disk_history_extent e, bool taken)
{
	if ((uint64_t)e.page + e.count > b->file_pages)
		return false;
	for (uint32_t i = 0; i < e.count; i++)
		if (is_taken(b, e.page + i) != taken)
			return false;
	return true;
}

/* As next_extent, but fails the file unless is_all holds. */
static bool next_checked_extent(const struct blobs *b, struct history_file *f, struct file_row *row,
	bool taken, struct disk_history_extent *ret)
{
	if (!next_extent(row, ret))
		return false;
	if (is_all(b, *ret, taken))
		return true;
	file_corrupt_value(f, row->id);
	return false;
}

/* Moves on to the next row of the table extents. Start with an id of 0. */
static bool next_row(struct history_file *f, struct file_row *row)
{
	return file_has_value_tables(f) && row->id < INT64_MAX &&
	       file_get(f, TABLE_EXTENTS, SEEK_AT_OR_AFTER, row->id + 1, row);
}

void blobs_load(struct blobs *b, struct history_file *f)
{
	uint64_t pages = (file_values_size(f) + PAGE_BYTES - 1) / PAGE_BYTES;
	b->file_pages = pages < PAGES_MAX ? (uint32_t)pages : PAGES_MAX;
	/* B2: the last process may have been killed between a commit and its sync. */
	if (pages > 0)
		file_sync_commits(f);
	for (struct file_row row = { 0 }; next_row(f, &row);)
		for (struct disk_history_extent e; next_checked_extent(b, f, &row, false, &e);)
			for (uint32_t i = 0; i < e.count; i++)
				take(b, e.page + i);
}

void blobs_reset(struct blobs *b)
{
	rt_free(b->taken);
	rt_free(b->freed);
	*b = (struct blobs){ 0 };
}

uint64_t blobs_file_bytes(const struct blobs *b) { return b->file_pages * PAGE_BYTES; }

uint64_t blobs_free_bytes(const struct blobs *b)
{
	return (b->file_pages - b->used_pages) * PAGE_BYTES;
}

/* ---- blobs ---- */

/* Writes the bytes to free pages, and appends their extents. */
static void write_pages(struct blobs *b, struct history_file *f, const uint8_t *p, size_t bytes,
	struct rt_buf *extents)
{
	while (bytes > 0) {
		struct disk_history_extent e = allocate(b, (bytes + PAGE_BYTES - 1) / PAGE_BYTES);
		size_t part = bytes < e.count * PAGE_BYTES ? bytes : e.count * PAGE_BYTES;
		size_t whole = part - part % PAGE_BYTES;
		file_values_write(f, e.page * PAGE_BYTES, p, whole);
		if (whole < part) {
			uint8_t last[PAGE_BYTES] = { 0 }; /* B3: a page is one blob's alone */
			memcpy(last, p + whole, part - whole);
			file_values_write(f, e.page * PAGE_BYTES + whole, last, sizeof last);
		}
		RT_APPEND(extents, disk_history_extent, &e);
		p += part;
		bytes -= part;
	}
}

size_t blobs_put(struct blobs *b, struct history_file *f, int64_t id, struct rt_slice data)
{
	size_t tail = data.len % PAGE_BYTES;
	if (PAGE_BYTES - tail <= data.len / PADDING_RATIO)
		tail = 0;
	if (b->file_pages + data.len / PAGE_BYTES >= PAGES_MAX)
		tail = data.len;
	AUTO(rt_buf_done) struct rt_buf extents = { .max = SIZE_MAX };
	write_pages(b, f, data.p, data.len - tail, &extents);
	if (extents.len > 0)
		file_put(f, TABLE_EXTENTS, id, rt_slice_str(""), rt_buf_view(&extents));
	if (tail > 0)
		file_put(f, TABLE_TAILS, id, rt_slice_str(""),
			rt_slice_of(data.p + data.len - tail, tail));
	return tail;
}

bool blobs_get(struct history_file *f, int64_t id, uint32_t bytes, uint8_t *out)
{
	struct file_row row;
	size_t left = bytes;
	if (file_get(f, TABLE_EXTENTS, SEEK_EXACT, id, &row))
		for (struct disk_history_extent e; left > 0 && next_extent(&row, &e);) {
			size_t part = left < e.count * PAGE_BYTES ? left : e.count * PAGE_BYTES;
			file_values_read(f, e.page * PAGE_BYTES, out + bytes - left, part);
			left -= part;
		}
	if (left > 0 && file_get(f, TABLE_TAILS, SEEK_EXACT, id, &row) && row.body.len == left)
		memcpy(out + bytes - left, row.body.p, left);
	else if (left > 0)
		file_corrupt(f, TABLE_TAILS, id);
	return file_failure(f)->code == 0;
}

void blobs_delete(struct blobs *b, struct history_file *f, int64_t id)
{
	struct file_row row;
	if (file_get(f, TABLE_EXTENTS, SEEK_EXACT, id, &row)) {
		for (struct disk_history_extent e; next_checked_extent(b, f, &row, true, &e);)
			free_after_commit(b, e);
		file_delete_range(f, TABLE_EXTENTS, id, id + 1);
	}
	file_delete_range(f, TABLE_TAILS, id, id + 1);
}

/* ---- returning space ---- */

/* Copies the extent's pages from `end` on to free ones, and appends the extents that take its place. */
static void move_extent(struct blobs *b, struct history_file *f, struct disk_history_extent e,
	uint32_t end, struct rt_buf *extents)
{
	struct disk_history_extent kept = { e.page, e.page < end ? end - e.page : 0 };
	if (kept.count > e.count)
		kept.count = e.count;
	if (kept.count > 0)
		RT_APPEND(extents, disk_history_extent, &kept);
	struct disk_history_extent moved = { e.page + kept.count, e.count - kept.count };
	if (moved.count == 0)
		return;
	uint8_t *pages = rt_calloc(moved.count, PAGE_BYTES);
	file_values_read(f, moved.page * PAGE_BYTES, pages, moved.count * PAGE_BYTES);
	write_pages(b, f, pages, moved.count * PAGE_BYTES, extents);
	rt_free(pages);
	free_after_commit(b, moved);
}

/* All used pages fit before `end`, and the first free page is always the one allocated, so every copy lands there. */
void blobs_compact(struct blobs *b, struct history_file *f, uint64_t bytes)
{
	ASSERT(b->freed_count == 0);
	uint32_t end = bytes < blobs_free_bytes(b)
			       ? b->file_pages - (uint32_t)(bytes / PAGE_BYTES) - 1
			       : b->used_pages;
	AUTO(rt_buf_done) struct rt_buf extents = { .max = SIZE_MAX };
	for (struct file_row row = { 0 }; next_row(f, &row);) {
		size_t freed_count = b->freed_count;
		rt_buf_clear(&extents);
		for (struct disk_history_extent e; next_checked_extent(b, f, &row, true, &e);)
			move_extent(b, f, e, end, &extents);
		if (b->freed_count > freed_count)
			file_put(f, TABLE_EXTENTS, row.id, rt_slice_str(""), rt_buf_view(&extents));
	}
}

void blobs_truncate(struct blobs *b, struct history_file *f)
{
	while (b->file_pages > 0 && !is_taken(b, b->file_pages - 1))
		b->file_pages--;
	file_values_truncate(f, blobs_file_bytes(b));
}
