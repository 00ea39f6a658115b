/* The state file as it stood behind one transaction. Only checkpoints write to it, and as a rule to a small part. So it
 * is read where it is, and a page is put aside just before it is written over.
 *
 * A checkpoint may take a minute, so a copy waits for none, and reads the newer pages from the WAL. Committed frames do
 * not change until the WAL starts over. By then each of those pages is in the file, or has been put aside.
 *
 * The file is read through SQLite's own handle: closing another one of the same file would end the lock on it. */
#include "daemon/disk/store/db/store_copy.h"

#include <errno.h>

#include "daemon/disk/store/db/store_db_int.h"
#include "schema/runtime/rt_mem.h"

#define PAGE ((uint64_t)STORE_DB_PAGE_BYTES)
#define SYNC_PAGES (DISK_SLICE_BYTES / STORE_DB_PAGE_BYTES)

struct store_copy {
	struct store_db *db; /* NULL: the copy has failed */
	struct store_copy *next; /* of that db */
	struct store_fs fs;
	int file;         /* with the pages that were put aside, in that order */
	uint32_t aside;   /* how many */
	uint32_t *places; /* by page: which of them it is, from 1; 0: it stands in the state file */
	uint32_t *frames; /* by page: its frame in the WAL, from 1, or 0; NULL if the copy needs none */
	uint64_t transactions; /* of the db, when the copy began */
	struct store_copy_status status;
	struct rt_err err;
};

static void copy_end(struct store_copy *c)
{
	struct store_copy **link = &c->db->vfs->copies;
	while (*link != c)
		link = &(*link)->next;
	*link = c->next;
	c->db = NULL;
	c->fs.ops->close(c->fs.ctx, c->file);
	rt_free(c->places);
	rt_free(c->frames);
}

static int copy_file(struct store_copy *c, const char *folder)
{
	int dir = c->fs.ops->dir_open(c->fs.ctx, folder, false);
	if (dir < 0)
		return dir;
	int rc = c->fs.ops->remove(c->fs.ctx, dir, STORE_COPY_NAME); /* a crash came at once */
	c->file = rc != 0 && rc != -ENOENT ? rc
					   : c->fs.ops->create(c->fs.ctx, dir, STORE_COPY_NAME);
	if (c->file >= 0)
		(void)c->fs.ops->remove(
			c->fs.ctx, dir, STORE_COPY_NAME); /* its room is free when it is closed */
	c->fs.ops->close(c->fs.ctx, dir);
	return c->file < 0 ? c->file : 0;
}

static sqlite3_int64 frame_offset(uint32_t frame)
{
	return STORE_DB_WAL_HEADER_BYTES + (sqlite3_int64)(frame - 1) * STORE_DB_FRAME_BYTES;
}

/* A frame's header begins with the number of its page, from 1. Returns a code of SQLite's. */
static int map_frames(struct store_copy *c, const struct store_db *db)
{
	if (db->wal_frames == 0 || db->vfs->wal_has_restarted)
		return SQLITE_OK;
	sqlite3_file *wal = store_db_vfs_wal(db->vfs);
	c->frames = rt_calloc(c->status.bytes / PAGE + 1, sizeof *c->frames);
	for (uint32_t frame = 1; frame <= db->wal_frames; frame++) {
		uint8_t header[STORE_DB_FRAME_HEADER_BYTES];
		int rc = wal->pMethods->xRead(wal, header, sizeof header, frame_offset(frame));
		if (rc != SQLITE_OK)
			return rc;
		uint32_t page = rt_load32(header) - 1;
		if (page < c->status.bytes / PAGE) /* or a later transaction has cut it off */
			c->frames[page] = frame;
	}
	return SQLITE_OK;
}

void store_copy_forget_wal(struct store_copy *copies)
{
	for (struct store_copy *c = copies; c != NULL; c = c->next) {
		rt_free(c->frames);
		c->frames = NULL;
	}
}

/* Only SQLite knows where a recovered WAL ends. */
bool store_copy_is_instant(const struct store_db *db)
{
	return db->err.code == 0 && !db->staged && db->found && !db->wal_recovered;
}

int store_copy_new(struct store_db *db, const struct store_fs *fs, const char *folder,
	struct store_copy **ret, struct rt_err *ret_err)
{
	int rc = store_db_merge_all(db, ret_err);
	if (rc == 0 && !store_copy_is_instant(db))
		rc = store_db_checkpoint(db, false, ret_err);
	if (rc != 0)
		return rc;
	if (!db->found)
		return rt_err_set(
			ret_err, PANDO_ENOENT, "%s: there is no state file yet", db->path);
	struct store_copy *c = rt_calloc(1, sizeof *c);
	*c = (struct store_copy){ .fs = *fs,
		.transactions = db->status.transactions,
		.status = { db->meta.applied_index, db->meta.applied_term, db->status.file_bytes } };
	rc = copy_file(c, folder);
	if (rc != 0) {
		rt_free(c);
		return rt_err_set(ret_err, store_file_code(rc), "%s/%s: cannot create: %s", folder,
			STORE_COPY_NAME, store_file_text(rc));
	}
	c->places = rt_calloc(c->status.bytes / PAGE + 1, sizeof *c->places);
	c->db = db;
	c->next = db->vfs->copies;
	db->vfs->copies = c;
	rc = map_frames(c, db);
	if (rc != SQLITE_OK) {
		store_copy_free(c);
		return store_db_fail(db, rc, "copy", ret_err);
	}
	*ret = c;
	return 0;
}

static void fail_aside(struct store_copy *c, int rc, const char *what)
{
	(void)rt_err_set(&c->err, store_file_code(rc), "%s: cannot %s a snapshot: %s", c->db->path,
		what, store_file_text(rc));
	copy_end(c);
}

/* Always all of it, for only then is it compared with what was written. False: the copy has failed. */
static bool read_page(struct store_copy *c, uint64_t page, uint8_t *ret)
{
	if (c->places[page] != 0) {
		int64_t got = c->fs.ops->pread(
			c->fs.ctx, c->file, ret, PAGE, (c->places[page] - 1) * PAGE);
		if (got != (int64_t)PAGE)
			fail_aside(c, got < 0 ? (int)got : -EIO, "read");
		return c->db != NULL;
	}
	uint32_t frame = c->frames != NULL ? c->frames[page] : 0;
	sqlite3_file *file = frame != 0 ? store_db_vfs_wal(c->db->vfs) : store_db_vfs_main(c->db->vfs);
	int rc = file->pMethods->xRead(file, ret, (int)PAGE,
		frame != 0 ? frame_offset(frame) + STORE_DB_FRAME_HEADER_BYTES : (sqlite3_int64)(page * PAGE));
	/* SQLite never writes its lock page, or a new page that it frees at once, so the file may lack those. */
	if (rc == SQLITE_OK || (rc == SQLITE_IOERR_SHORT_READ && c->frames != NULL && frame == 0))
		return true;
	if (c->db->vfs->changed_file != NULL)
		(void)store_db_fail(c->db, rc, "copy", &c->err); /* for good */
	else
		(void)rt_err_set(&c->err, PANDO_EIO, "%s: cannot read at byte %llu", c->db->path,
			(unsigned long long)(page * PAGE));
	copy_end(c);
	return false;
}

static void put_aside(struct store_copy *c, uint64_t page)
{
	uint8_t bytes[PAGE];
	if (!read_page(c, page, bytes))
		return;
	int rc = c->fs.ops->pwrite(c->fs.ctx, c->file, bytes, PAGE, c->aside * PAGE);
	c->places[page] = ++c->aside;
	/* Nobody needs them after a crash. But left to itself the kernel writes all of them at once, and the log's next
	 * sync stands behind that. */
	if (rc == 0 && c->aside % SYNC_PAGES == 0 && !c->db->vfs->no_sync)
		rc = c->fs.ops->sync(c->fs.ctx, c->file);
	if (rc != 0)
		fail_aside(c, rc, "write");
}

void store_copy_keep(struct store_copy *copies, uint64_t offset, uint64_t end)
{
	/* one that fails leaves the list, but keeps its link */
	for (struct store_copy *c = copies; c != NULL; c = c->next) {
		if (c->transactions == c->db->status.transactions)
			continue; /* the checkpoint writes just what the copy has */
		uint64_t stop = end < c->status.bytes ? end : c->status.bytes;
		for (uint64_t page = offset / PAGE; c->db != NULL && page * PAGE < stop; page++)
			if (c->places[page] == 0)
				put_aside(c, page);
	}
}

void store_copy_give_up(struct store_copy *c)
{
	(void)rt_err_set(&c->err, PANDO_EAGAIN, "%s: closed while a snapshot was being sent", c->db->path);
	copy_end(c);
}

void store_copy_status(const struct store_copy *c, struct store_copy_status *ret)
{
	*ret = c->status;
}

int store_copy_read(
	struct store_copy *c, uint64_t offset, void *ret, size_t len, struct rt_err *ret_err)
{
	uint8_t page[PAGE], *to = ret;
	ASSERT(offset <= c->status.bytes && len <= c->status.bytes - offset);
	while (len > 0 && c->db != NULL && read_page(c, offset / PAGE, page)) {
		size_t at = offset % PAGE, n = len < PAGE - at ? len : PAGE - at;
		memcpy(to, page + at, n);
		to += n;
		offset += n;
		len -= n;
	}
	if (c->err.code != 0 && ret_err != NULL)
		*ret_err = c->err;
	return c->err.code;
}

void store_copy_free(struct store_copy *c)
{
	if (c != NULL && c->db != NULL)
		copy_end(c);
	rt_free(c);
}
