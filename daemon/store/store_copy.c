/* The state file copied aside. Between two checkpoints SQLite does not write to it: what is committed goes to the WAL.
 * So a copy that was begun behind a checkpoint, and is whole before the next, is that checkpoint's state.
 *
 * The file is read through SQLite's own handle: closing another one of the same file would end the lock on it. */
#include "daemon/store/store_copy.h"

#include <errno.h>

#include "daemon/store/store_db_int.h"
#include "schema/runtime/rt_mem.h"

struct store_copy {
	struct store_db *db; /* NULL: the copy is whole, or has failed */
	struct store_fs fs;
	int file;
	struct store_copy_status status;
	struct rt_err err;
	uint8_t *slice;
};

static int copy_end(struct store_copy *c)
{
	c->db->copy = NULL;
	c->db = NULL;
	rt_free(c->slice);
	c->slice = NULL;
	return c->err.code;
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

static sqlite3_file *file_of(const struct store_db *db)
{
	sqlite3_file *file = NULL;
	int rc = sqlite3_file_control(db->sql, "main", SQLITE_FCNTL_FILE_POINTER, &file);
	ASSERT(rc == SQLITE_OK);
	return file;
}

int store_copy_new(struct store_db *db, const struct store_fs *fs, const char *folder,
	struct store_copy **ret, struct rt_err *ret_err)
{
	if (db->copy != NULL)
		store_copy_finish(db->copy);
	int rc = store_db_checkpoint(db, false, ret_err);
	if (rc != 0)
		return rc;
	if (!db->found)
		return rt_err_set(
			ret_err, PANDO_ENOENT, "%s: there is no state file yet", db->path);
	struct store_copy *c = rt_calloc(1, sizeof *c);
	*c = (struct store_copy){ .fs = *fs,
		.status = { .index = db->meta.applied_index, .term = db->meta.applied_term } };
	sqlite3_file *file = file_of(db);
	sqlite3_int64 bytes = 0;
	rc = file->pMethods->xFileSize(file, &bytes);
	if (rc != SQLITE_OK) {
		rt_free(c);
		return store_db_fail(db, rc, "copy", ret_err);
	}
	c->status.bytes = (uint64_t)bytes;
	rc = copy_file(c, folder);
	if (rc != 0) {
		rt_free(c);
		return rt_err_set(ret_err, store_file_code(rc), "%s/%s: cannot make it: %s", folder,
			STORE_COPY_NAME, store_file_text(rc));
	}
	c->slice = rt_alloc(STORE_COPY_SLICE_BYTES);
	c->db = db;
	db->copy = c;
	*ret = c;
	return 0;
}

/* Nobody needs the copy after a crash. But left to itself the kernel writes all of it at once, and the log's next sync
 * stands behind that. */
static int write_slice(struct store_copy *c, size_t bytes)
{
	int rc = c->fs.ops->pwrite(c->fs.ctx, c->file, c->slice, bytes, c->status.there);
	return rc != 0 || c->db->vfs->no_sync ? rc : c->fs.ops->sync(c->fs.ctx, c->file);
}

int store_copy_step(struct store_copy *c, struct rt_err *ret_err)
{
	struct store_copy_status *st = &c->status;
	if (c->db != NULL) {
		struct store_db *db = c->db;
		sqlite3_file *file = file_of(db);
		uint64_t left = st->bytes - st->there;
		int n = (int)(left < STORE_COPY_SLICE_BYTES ? left : STORE_COPY_SLICE_BYTES);
		int rc = file->pMethods->xRead(file, c->slice, n, (sqlite3_int64)st->there);
		if (rc != SQLITE_OK && db->vfs->changed_file != NULL)
			(void)store_db_fail(db, rc, "copy", &c->err); /* for good */
		else if (rc != SQLITE_OK)
			(void)rt_err_set(&c->err, PANDO_EIO, "%s: cannot read at byte %llu",
				db->path, (unsigned long long)st->there);
		else
			rc = write_slice(c, (size_t)n);
		if (rc < 0)
			(void)rt_err_set(&c->err, store_file_code(rc),
				"%s: cannot copy it for another server: %s", db->path,
				store_file_text(rc));
		if (rc == 0)
			st->there += (uint64_t)n;
		if (rc != 0 || st->there == st->bytes)
			(void)copy_end(c);
		(void)store_db_vfs_pace(db->vfs, (uint64_t)n);
	}
	if (c->err.code != 0 && ret_err != NULL)
		*ret_err = c->err;
	return c->err.code;
}

void store_copy_finish(struct store_copy *c)
{
	while (c->db != NULL)
		(void)!store_copy_step(c, NULL);
}

void store_copy_give_up(struct store_copy *c)
{
	(void)rt_err_set(&c->err, PANDO_EAGAIN, "%s: was closed while it was copied", c->db->path);
	(void)copy_end(c);
}

void store_copy_status(const struct store_copy *c, struct store_copy_status *ret)
{
	*ret = c->status;
}

int store_copy_read(
	const struct store_copy *c, uint64_t offset, void *ret, size_t len, struct rt_err *ret_err)
{
	ASSERT(offset <= c->status.there);
	ASSERT(len <= c->status.there - offset);
	int64_t got = c->fs.ops->pread(c->fs.ctx, c->file, ret, len, offset);
	if (got == (int64_t)len)
		return 0;
	int rc = got < 0 ? (int)got : -EIO;
	return rt_err_set(ret_err, store_file_code(rc), "%s: cannot read it: %s", STORE_COPY_NAME,
		store_file_text(rc));
}

void store_copy_free(struct store_copy *c)
{
	if (c == NULL)
		return;
	if (c->db != NULL)
		(void)copy_end(c);
	c->fs.ops->close(c->fs.ctx, c->file);
	rt_free(c);
}
