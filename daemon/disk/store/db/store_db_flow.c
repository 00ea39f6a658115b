/* Between our files and those of the VFS below: what SQLite writes and reads page by page goes in larger pieces. See
 * store_db_int.h. */
#include "daemon/disk/store/db/store_db_int.h"
#include "schema/runtime/rt_mem.h"

#define PIECE_BYTES                                                                                \
	(31u * STORE_DB_FRAME_BYTES) /* the files of SQLite take less than 128 KiB at once */

int store_db_flow_flush(struct store_db_flow *f)
{
	if (!f->written)
		return SQLITE_OK;
	int rc = f->file->pMethods->xWrite(f->file, f->piece, (int)f->len, (sqlite3_int64)f->at);
	/* who hears of a failure may not care, but the next sync has to: so it is kept, and tried again */
	if (rc == SQLITE_OK) {
		f->written = false;
		f->len = 0;
	}
	return rc;
}

void store_db_flow_truncate(struct store_db_flow *f, uint64_t size)
{
	if (f->at + f->len > size)
		f->len = f->at < size ? (size_t)(size - f->at) : 0;
	f->written = f->written && f->len > 0;
}

int store_db_flow_write(struct store_db_flow *f, const void *bytes, size_t n, uint64_t offset)
{
	bool follows = f->written && offset == f->at + f->len && f->len + n <= PIECE_BYTES;
	int rc = follows ? SQLITE_OK : store_db_flow_flush(f);
	if (rc != SQLITE_OK)
		return rc;
	if (!follows) {
		f->at = offset;
		f->len = 0;
		f->written = n <= PIECE_BYTES / 2;
	}
	if (!f->written)
		return f->file->pMethods->xWrite(f->file, bytes, (int)n, (sqlite3_int64)offset);
	if (f->piece == NULL)
		f->piece = rt_alloc(PIECE_BYTES);
	memcpy(f->piece + f->len, bytes, n);
	f->len += n;
	return SQLITE_OK;
}

/* Only when pages are read one behind the other, and to where the file ends at most. */
static bool read_ahead(struct store_db_flow *f, size_t n, uint64_t offset)
{
	bool follows = offset >= f->next && offset - f->next <= STORE_DB_FRAME_HEADER_BYTES;
	if (!follows || f->written || f->next == 0 || n < STORE_DB_PAGE_BYTES ||
		n > PIECE_BYTES / 2)
		return false;
	if (f->piece == NULL)
		f->piece = rt_alloc(PIECE_BYTES);
	int rc = f->file->pMethods->xRead(f->file, f->piece, PIECE_BYTES, (sqlite3_int64)offset);
	f->at = offset;
	f->len = rc == SQLITE_OK ? PIECE_BYTES : 0;
	return rc == SQLITE_OK;
}

int store_db_flow_read(struct store_db_flow *f, void *ret, size_t n, uint64_t offset)
{
	bool here = offset >= f->at && offset + n <= f->at + f->len;
	/* The end of a commit's padding waits here, and has to be readable on a full disk too. */
	if (f->written && offset < f->at && offset + n > f->at && offset + n <= f->at + f->len) {
		size_t stored = (size_t)(f->at - offset);
		memcpy((uint8_t *)ret + stored, f->piece, n - stored);
		return f->file->pMethods->xRead(f->file, ret, (int)stored, (sqlite3_int64)offset);
	}
	if (!here && offset < f->at + f->len && offset + n > f->at) {
		int rc = store_db_flow_flush(f);
		if (rc != SQLITE_OK)
			return rc;
	}
	here = here || read_ahead(f, n, offset);
	f->next = offset + n;
	if (!here)
		return f->file->pMethods->xRead(f->file, ret, (int)n, (sqlite3_int64)offset);
	memcpy(ret, f->piece + (offset - f->at), n);
	return SQLITE_OK;
}

void store_db_flow_done(struct store_db_flow *f)
{
	rt_free(f->piece);
	*f = (struct store_db_flow){ 0 };
}
