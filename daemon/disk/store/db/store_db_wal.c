/* Where a recovered WAL ends, and whether it can be continued. SQLite tells neither, so this follows its documented
 * format: a frame counts if it has the header's salt and continues the checksum, and a commit follows it. */
#include "daemon/disk/store/db/store_db_int.h"

#define SALT_BYTES 8u

/* Offsets in the WAL's header, and in a frame's. Only a commit has a size. */
enum { WAL_BYTE_ORDER = 3, WAL_SALT = 16, WAL_SUM = 24 };
enum { FRAME_SIZE = 4, FRAME_SALT = 8, FRAME_SUM = 16 };

struct wal_sum {
	bool is_big_endian;
	uint32_t words[2];
};

static void add_to_sum(struct wal_sum *sum, const uint8_t *bytes, size_t len)
{
	uint32_t first = sum->words[0], second = sum->words[1];
	for (size_t at = 0; at < len; at += 8) {
		uint32_t x = rt_load32(bytes + at), y = rt_load32(bytes + at + 4);
		first += (sum->is_big_endian ? x : __builtin_bswap32(x)) + second;
		second += (sum->is_big_endian ? y : __builtin_bswap32(y)) + first;
	}
	sum->words[0] = first;
	sum->words[1] = second;
}

static bool sum_is(const struct wal_sum *sum, const uint8_t *stored)
{
	return sum->words[0] == rt_load32(stored) && sum->words[1] == rt_load32(stored + 4);
}

static bool continues(struct wal_sum *sum, const uint8_t *header, const uint8_t *frame)
{
	add_to_sum(sum, frame, FRAME_SALT);
	add_to_sum(sum, frame + STORE_DB_FRAME_HEADER_BYTES, STORE_DB_PAGE_BYTES);
	return memcmp(frame + FRAME_SALT, header + WAL_SALT, SALT_BYTES) == 0 &&
	       sum_is(sum, frame + FRAME_SUM);
}

/* SQLite pads a commit to the end of its sector by repeating its frame. */
static bool repeats(const uint8_t *frame, const uint8_t *previous)
{
	return memcmp(frame, previous, FRAME_SALT) == 0 &&
	       memcmp(frame + STORE_DB_FRAME_HEADER_BYTES, previous + STORE_DB_FRAME_HEADER_BYTES,
		       STORE_DB_PAGE_BYTES) == 0;
}

/* The end of the last commit with its padding. 0 if there is none, it lacks its padding, or a read fails. */
static uint64_t padded_end(sqlite3_file *wal, uint64_t bytes)
{
	uint8_t header[STORE_DB_WAL_HEADER_BYTES], frames[2][STORE_DB_FRAME_BYTES] = { 0 };
	if (wal->pMethods->xRead(wal, header, sizeof header, 0) != SQLITE_OK)
		return 0;
	struct wal_sum sum = { .is_big_endian = header[WAL_BYTE_ORDER] & 1 };
	add_to_sum(&sum, header, WAL_SUM);
	if (!sum_is(&sum, header + WAL_SUM))
		return 0;

	uint64_t end = 0, commit_end = 0;
	for (uint64_t at = sizeof header, i = 0; at + sizeof *frames <= bytes;
		at += sizeof *frames, i ^= 1) {
		if (wal->pMethods->xRead(wal, frames[i], sizeof *frames, (sqlite3_int64)at) !=
			SQLITE_OK)
			return 0;
		if (!continues(&sum, header, frames[i]))
			break;
		if (rt_load32(frames[i] + FRAME_SIZE) == 0)
			continue;
		end = at + sizeof *frames;
		commit_end = repeats(frames[i], frames[i ^ 1]) ? commit_end : end;
	}
	uint64_t sector = (uint64_t)wal->pMethods->xSectorSize(wal);
	return commit_end <= end - end % sector ? end : 0;
}

void store_db_continue_wal(struct store_db *db)
{
	if (!db->wal_recovered || db->err.code != 0)
		return;
	uint64_t end = padded_end(store_db_vfs_wal(db->vfs), db->wal_end);
	if (end == 0)
		return;
	db->wal_end = end;
	db->wal_frames = end / STORE_DB_FRAME_BYTES;
	db->wal_recovered = false;
	store_db_measure(db);
}
