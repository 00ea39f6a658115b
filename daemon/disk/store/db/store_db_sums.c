/* What stands in the state file and in its WAL, by checksums. See store_db_int.h. */
#include "daemon/disk/store/db/store_db_int.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

/* What SQLite reads at once: a page; in the WAL also its header and those of the frames. */
struct block {
	size_t index;
	uint64_t begin;
	uint64_t end;
};

static struct block block_at(const struct store_db_sums *s, uint64_t offset)
{
	if (!s->wal) {
		uint64_t page = offset / STORE_DB_PAGE_BYTES;
		return (struct block){ (size_t)page, page * STORE_DB_PAGE_BYTES,
			(page + 1) * STORE_DB_PAGE_BYTES };
	}
	if (offset < STORE_DB_WAL_HEADER_BYTES)
		return (struct block){ 0, 0, STORE_DB_WAL_HEADER_BYTES };
	uint64_t frame = (offset - STORE_DB_WAL_HEADER_BYTES) / STORE_DB_FRAME_BYTES;
	uint64_t begin = STORE_DB_WAL_HEADER_BYTES + frame * STORE_DB_FRAME_BYTES;
	uint64_t page = begin + STORE_DB_FRAME_BYTES - STORE_DB_PAGE_BYTES;
	if (offset < page)
		return (struct block){ (size_t)(2 * frame + 1), begin, page };
	return (struct block){ (size_t)(2 * frame + 2), page, page + STORE_DB_PAGE_BYTES };
}

/* 0 says that a block is not known. */
static uint32_t kept(uint32_t crc) { return crc != 0 ? crc : 1; }

static void keep(struct store_db_sums *s, size_t index, uint32_t sum)
{
	if (index >= s->count) {
		if (sum == 0)
			return;
		size_t count = (index + 1) * 5 / 4 + 64;
		s->of = rt_realloc(s->of, count * sizeof *s->of);
		memset(s->of + s->count, 0, (count - s->count) * sizeof *s->of);
		s->count = count;
	}
	s->of[index] = sum;
}

bool store_db_sums_read(struct store_db_sums *s, const uint8_t *bytes, size_t n, uint64_t offset,
	bool whole, uint64_t *ret_changed)
{
	struct block b;
	for (uint64_t at = offset; at < offset + n; at = b.end) {
		b = block_at(s, at);
		/* only the header of the file is ever read without the rest of its page */
		if (at != b.begin || b.end > offset + n)
			continue;
		uint32_t sum = kept(rt_crc32c(0, bytes + (at - offset), (size_t)(b.end - at)));
		uint32_t known = b.index < s->count ? s->of[b.index] : 0;
		if (known == 0 && whole)
			keep(s, b.index, sum);
		if (known != 0 && known != sum) {
			*ret_changed = at;
			return false;
		}
	}
	return true;
}

void store_db_sums_wrote(struct store_db_sums *s, const uint8_t *bytes, size_t n, uint64_t offset)
{
	struct block b;
	for (uint64_t at = offset; at < offset + n; at = b.end) {
		b = block_at(s, at);
		uint64_t end = b.end < offset + n ? b.end : offset + n;
		/* SQLite writes a page of the WAL in two parts where it syncs between them */
		bool known = at == b.begin || at == s->part_end;
		uint32_t crc = rt_crc32c(
			at == b.begin ? 0 : s->part_crc, bytes + (at - offset), (size_t)(end - at));
		keep(s, b.index, known && end == b.end ? kept(crc) : 0);
		s->part_end = known && end != b.end ? end : 0;
		s->part_crc = crc;
	}
}

void store_db_sums_forget(struct store_db_sums *s, uint64_t offset, uint64_t end)
{
	for (size_t i = block_at(s, offset).index; i < s->count && offset < end; i++) {
		s->of[i] = 0;
		offset = block_at(s, offset).end;
	}
	s->part_end = 0;
}

void store_db_sums_done(struct store_db_sums *s)
{
	rt_free(s->of);
	*s = (struct store_db_sums){ .wal = s->wal };
}
