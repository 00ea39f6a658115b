/* The VFS between SQLite and the one below it. One is registered for each db, under a name of its
 * own, and knows it through pAppData; files stand in SQLite's memory, ours in front of the one
 * below.
 *
 * Its files offer no shared memory: the db is opened in exclusive locking mode, where SQLite needs
 * none.
 *
 * A slice: after so many bytes to the WAL or the file they are synced, so that no sync has much to
 * do and the log's, on the same disk, never stand behind a long one. Then pace may sleep. SQLite
 * asks for its own syncs where it needs them, these are only more of them.
 *
 * What SQLite reads is compared with what was there before. SQLite would believe it: by a page that has changed on the
 * disk since the pages were checked it would put rows where the next start does not find them, and the log would forget
 * them.
 *
 * A disk that, losing power, may damage what stands beside the bytes it writes is taken for
 * granted: SQLite then ends each commit at the end of a sector. */
#include "daemon/disk/store/db/store_db_int.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"

/* SQLite's own files take no more than 128 KiB at once. */
#define PASS_BYTES (15u * STORE_DB_FRAME_BYTES)

struct vfs_file {
	sqlite3_file file; /* what SQLite sees; first */
	struct store_db_vfs *v;
	const char *end; /* of its name, for messages; NULL: a temporary file */
	bool wal;
	/* A WAL that is not there: empty. The first write makes it, so that a start needs no room. */
	bool absent;
	sqlite3_filename name; /* SQLite's, until the file is closed */
	int flags;
	struct store_db_sums sums; /* of the database and its WAL */
	struct store_db_flow flow;
	int hint_fd; /* the same file, only to tell the kernel things that SQLite has no word for; or -1 */
};

/* The file below stands right behind ours. */
static sqlite3_file *below(struct vfs_file *f) { return (sqlite3_file *)(void *)(f + 1); }
static struct vfs_file *above(sqlite3_file *file) { return (struct vfs_file *)(void *)file - 1; }
static struct vfs_file *file_of(sqlite3_file *file) { return (struct vfs_file *)(void *)file; }
static struct store_db_vfs *vfs_of(sqlite3_vfs *vfs) { return vfs->pAppData; }

static int note(struct vfs_file *f, int rc, const char *what, int64_t offset)
{
	struct store_db_vfs *v = f->v;
	if (rc == SQLITE_IOERR_FSYNC || rc == SQLITE_IOERR_DIR_FSYNC)
		v->failed_sync = true;
	if (rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ && v->failed_what == NULL) {
		v->failed_errno = v->below->xGetLastError != NULL
					  ? v->below->xGetLastError(v->below, 0, NULL)
					  : 0;
		if (rc == SQLITE_FULL)
			v->failed_errno = ENOSPC;
		v->failed_what = what;
		v->failed_file = f->end != NULL ? f->end : "";
		v->failed_offset = offset;
	}
	return rc;
}

static int flush(struct vfs_file *f)
{
	return note(f, store_db_flow_flush(&f->flow), "write", (int64_t)f->flow.at);
}

static bool has_sums(const struct vfs_file *f)
{
	return (f->flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL)) != 0;
}

static int file_close(sqlite3_file *file)
{
	struct vfs_file *f = file_of(file);
	store_db_sums_done(&f->sums);
	if (f->absent)
		return SQLITE_OK;
	int flushed = flush(f);
	store_db_flow_done(&f->flow);
	if (f->v->wal == below(f))
		f->v->wal = NULL;
	if (f->v->main == below(f))
		f->v->main = NULL;
	int rc = below(f)->pMethods->xClose(below(f));
	if (f->hint_fd >= 0)
		close(f->hint_fd); /* not sooner: that ends this process's locks on the file */
	return rc == SQLITE_OK ? flushed : rc;
}

static int file_read(sqlite3_file *file, void *ret, int n, sqlite3_int64 offset)
{
	struct vfs_file *f = file_of(file);
	if (f->absent) {
		memset(ret, 0, (size_t)n);
		return SQLITE_IOERR_SHORT_READ;
	}
	struct store_db_vfs *v = f->v;
	int rc = note(
		f, store_db_flow_read(&f->flow, ret, (size_t)n, (uint64_t)offset), "read", offset);
	uint64_t changed;
	if ((rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ) || !has_sums(f) ||
		store_db_sums_read(
			&f->sums, ret, (size_t)n, (uint64_t)offset, rc == SQLITE_OK, &changed))
		return rc;
	if (v->changed_file == NULL) {
		v->changed_file = f->end;
		v->changed_offset = changed;
	}
	return note(f, SQLITE_IOERR_DATA, "read", offset);
}

static int sync_now(struct vfs_file *f, int flags)
{
	int rc = flush(f);
	if (rc != SQLITE_OK || f->v->no_sync)
		return rc;
	f->v->syncs++;
	return note(f, below(f)->pMethods->xSync(below(f), flags), "sync", 0);
}

bool store_db_vfs_pace(struct store_db_vfs *v, uint64_t bytes)
{
	uint32_t slices = v->pace != NULL ? v->pace(v->pace_arg, bytes) : 1;
	if (slices != 0)
		v->slices = slices;
	return slices != 0;
}

static bool open_hint(struct vfs_file *f)
{
	if (f->hint_fd < 0 && f->v->real_files)
		f->hint_fd = open(f->name, O_RDONLY | O_CLOEXEC);
	return f->hint_fd >= 0;
}

/* Of slices that have one sync together, each goes to the disk while the next is made. Only speed depends on that: what
 * fails is told by the sync. */
static void begin_writing(struct vfs_file *f)
{
	if (!f->v->no_sync && open_hint(f))
		(void)sync_file_range(f->hint_fd, 0, 0, SYNC_FILE_RANGE_WRITE);
}

static int slice_end(struct vfs_file *f)
{
	struct store_db_vfs *v = f->v;
	int rc = sync_now(f, SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY);
	uint64_t bytes = v->since;
	v->since = v->seeks = 0;
	return rc != SQLITE_OK || store_db_vfs_pace(v, bytes) ? rc : SQLITE_INTERRUPT;
}

/* SQLite syncs the folder after it has made a WAL, but does not look whether that went well. Here a
 * file is made and removed only because a removal's sync is the one that a VFS reports on. */
static int sync_names(struct store_db_vfs *v, struct vfs_file *f, const char *wal)
{
	static const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE |
				 SQLITE_OPEN_MAIN_JOURNAL;
	size_t len = strlen(wal);
	char *name = rt_alloc(len + sizeof "-sync" + 2);
	memcpy(name, wal, len);
	memcpy(name + len, "-sync\0",
		sizeof "-sync\0"); /* names end twice: there could be parameters */
	sqlite3_file *other = rt_calloc(1, (size_t)v->below->szOsFile);
	int rc = v->below->xOpen(v->below, name, other, flags, NULL);
	if (other->pMethods != NULL)
		(void)other->pMethods->xClose(other);
	if (rc == SQLITE_OK)
		rc = v->below->xDelete(v->below, name, 1);
	rt_free(other);
	rt_free(name);
	return note(f, rc, "sync the directory entry", 0);
}

/* Makes the WAL that was absent. */
static int wal_make(struct vfs_file *f)
{
	struct store_db_vfs *v = f->v;
	int rc = note(f, v->below->xOpen(v->below, f->name, below(f), f->flags, NULL), "create", 0);
	if (rc == SQLITE_OK)
		rc = sync_names(v, f, f->name);
	if (rc == SQLITE_OK) {
		if (open_hint(f))
			store_file_disable_copy_on_write(f->hint_fd);
		f->absent = false;
		v->wal = below(f);
	} else if (below(f)->pMethods != NULL) {
		(void)below(f)->pMethods->xClose(below(f));
	}
	return rc;
}

static void before_change(struct vfs_file *f, uint64_t offset, uint64_t end)
{
	if (f->v->copies != NULL && f->v->main == below(f))
		store_copy_keep(f->v->copies, offset, end);
	if (f->wal && offset < STORE_DB_WAL_HEADER_BYTES) {
		f->v->wal_has_restarted = true;
		store_copy_forget_wal(f->v->copies);
	}
}

static int file_write(sqlite3_file *file, const void *bytes, int n, sqlite3_int64 offset)
{
	struct vfs_file *f = file_of(file);
	struct store_db_vfs *v = f->v;
	if (v->read_only)
		return SQLITE_READONLY;
	before_change(f, (uint64_t)offset, (uint64_t)offset + (uint64_t)n);
	if (v->changed_file != NULL)
		return SQLITE_IOERR_DATA;
	int rc = f->absent ? wal_make(f) : SQLITE_OK;
	if (rc != SQLITE_OK)
		return rc;
	rc = store_db_flow_write(&f->flow, bytes, (size_t)n, (uint64_t)offset);
	(void)note(f, rc, "write", (int64_t)f->flow.at);
	if (rc != SQLITE_OK)
		store_db_sums_forget(&f->sums, (uint64_t)offset, (uint64_t)offset + (uint64_t)n);
	else if (has_sums(f))
		store_db_sums_wrote(&f->sums, bytes, (size_t)n, (uint64_t)offset);
	if (rc != SQLITE_OK || f->end == NULL)
		return rc;
	uint64_t dirtied = (uint64_t)n;
	if (f->wal) {
		/* At some commits SQLite rewrites the frames' checksums. Each of those few bytes dirties a page. */
		if ((uint64_t)offset != v->wal_write_end && offset != 0 && dirtied < STORE_DB_PAGE_BYTES)
			dirtied = STORE_DB_PAGE_BYTES;
		v->wal_write_end = (uint64_t)offset + (uint64_t)n;
		v->wal_written_bytes += (uint64_t)n;
	} else {
		v->file_written_bytes += (uint64_t)n;
		v->seeks += (uint64_t)offset != v->write_end;
		v->file_seeks += (uint64_t)offset != v->write_end;
		v->write_end = (uint64_t)offset + (uint64_t)n;
	}
	v->since += dirtied;
	if (v->since >= v->slice_bytes * v->slices || v->seeks >= DISK_SLICE_SEEKS * v->slices)
		return slice_end(f);
	if (v->since % v->slice_bytes < dirtied)
		begin_writing(f);
	return SQLITE_OK;
}

static int file_truncate(sqlite3_file *file, sqlite3_int64 size)
{
	struct vfs_file *f = file_of(file);
	if (f->v->read_only)
		return SQLITE_READONLY;
	if (f->absent)
		return SQLITE_OK;
	before_change(f, (uint64_t)size, UINT64_MAX);
	store_db_sums_forget(&f->sums, (uint64_t)size, UINT64_MAX);
	store_db_flow_truncate(&f->flow, (uint64_t)size);
	int rc = flush(f);
	if (rc != SQLITE_OK)
		return rc; /* what has yet to be written stays */
	f->flow.len = 0;
	return note(f, below(f)->pMethods->xTruncate(below(f), size), "truncate", size);
}

static int file_sync(sqlite3_file *file, int flags)
{
	struct vfs_file *f = file_of(file);
	f->v->since = f->v->seeks = 0;
	f->v->slices = 1; /* a hurry ends with its transaction or checkpoint */
	return f->absent ? SQLITE_OK : sync_now(f, flags);
}

static int file_size(sqlite3_file *file, sqlite3_int64 *ret)
{
	struct vfs_file *f = file_of(file);
	if (f->absent) {
		*ret = 0;
		return SQLITE_OK;
	}
	int rc = flush(f);
	return rc != SQLITE_OK ? rc
			       : note(f, below(f)->pMethods->xFileSize(below(f), ret), "get the file size", 0);
}

/* Read-only: the shared lock shows that no server has the file; the exclusive one, which SQLite
 * wants in order to do without shared memory, cannot be had on a file that is not open for writing,
 * and need not. */
static int file_lock(sqlite3_file *file, int level)
{
	struct vfs_file *f = file_of(file);
	if (f->absent || (f->v->read_only && level > SQLITE_LOCK_SHARED))
		return SQLITE_OK;
	return below(f)->pMethods->xLock(below(f), level);
}

static int file_unlock(sqlite3_file *file, int level)
{
	struct vfs_file *f = file_of(file);
	return f->absent ? SQLITE_OK : below(f)->pMethods->xUnlock(below(f), level);
}

static int file_check_reserved(sqlite3_file *file, int *ret)
{
	struct vfs_file *f = file_of(file);
	*ret = 0;
	return f->absent ? SQLITE_OK : below(f)->pMethods->xCheckReservedLock(below(f), ret);
}

static int file_control(sqlite3_file *file, int op, void *arg)
{
	struct vfs_file *f = file_of(file);
	return f->absent ? SQLITE_NOTFOUND : below(f)->pMethods->xFileControl(below(f), op, arg);
}

static int file_sector(sqlite3_file *file)
{
	struct vfs_file *f = file_of(file);
	return f->absent ? 4096 : below(f)->pMethods->xSectorSize(below(f));
}

static int file_device(sqlite3_file *file)
{
	struct vfs_file *f = file_of(file);
	if (f->absent)
		return 0;
	return below(f)->pMethods->xDeviceCharacteristics(below(f)) &
	       ~SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

static const sqlite3_io_methods file_methods = {
	.iVersion = 1,
	.xClose = file_close,
	.xRead = file_read,
	.xWrite = file_write,
	.xTruncate = file_truncate,
	.xSync = file_sync,
	.xFileSize = file_size,
	.xLock = file_lock,
	.xUnlock = file_unlock,
	.xCheckReservedLock = file_check_reserved,
	.xFileControl = file_control,
	.xSectorSize = file_sector,
	.xDeviceCharacteristics = file_device,
};

static const char *name_end(int flags)
{
	if (flags & SQLITE_OPEN_MAIN_DB)
		return "";
	if (flags & SQLITE_OPEN_WAL)
		return "-wal";
	return flags & SQLITE_OPEN_MAIN_JOURNAL ? "-journal" : NULL;
}

/* A sync that failed in an earlier process has left bytes that can be read, but that no sync would bring to the disk.
 * Writing them again could garble commits that were checkpointed, and the earlier ones would then hide newer pages of
 * the file. So SQLite gets to read what the disk has. */
static int wal_reload(struct vfs_file *f)
{
	int rc = sync_now(f, SQLITE_SYNC_NORMAL);
	if (rc != SQLITE_OK || f->v->no_sync)
		return rc;
	if (!f->v->real_files) {
		rc = below(f)->pMethods->xFileControl(below(f), STORE_DB_FCNTL_DROP_CACHE, NULL);
		return note(f, rc == SQLITE_NOTFOUND ? SQLITE_OK : rc, "sync", 0);
	}
	bool dropped = open_hint(f) && store_fs_posix.ops->drop_cache(NULL, f->hint_fd) == 0;
	return note(f, dropped ? SQLITE_OK : SQLITE_IOERR_FSYNC, "sync", 0);
}

static int vfs_open(
	sqlite3_vfs *vfs, sqlite3_filename name, sqlite3_file *file, int flags, int *ret_flags)
{
	struct store_db_vfs *v = vfs_of(vfs);
	struct vfs_file *f = file_of(file);
	if (v->read_only) {
		flags &= ~(SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
		flags |= SQLITE_OPEN_READONLY;
	}
	*f = (struct vfs_file){ .v = v,
		.end = name_end(flags),
		.wal = (flags & SQLITE_OPEN_WAL) != 0,
		.name = name,
		.flags = flags,
		.hint_fd = -1,
		.sums.wal = (flags & SQLITE_OPEN_WAL) != 0,
		.flow.file = below(f) };
	int there = 1;
	if (f->wal)
		(void)v->below->xAccess(v->below, name, SQLITE_ACCESS_EXISTS, &there);
	if (!there) {
		f->absent = true;
		f->file.pMethods = &file_methods;
		if (ret_flags != NULL)
			*ret_flags = flags;
		return SQLITE_OK;
	}
	int rc = note(f, v->below->xOpen(v->below, name, below(f), flags, ret_flags), "open", 0);
	/* set by a failed open as well when the file must be closed all the same */
	if (below(f)->pMethods != NULL)
		f->file.pMethods = &file_methods;
	if (rc == SQLITE_OK && has_sums(f) && (flags & SQLITE_OPEN_CREATE) != 0 && open_hint(f))
		store_file_disable_copy_on_write(f->hint_fd);
	if (rc == SQLITE_OK && f->wal)
		v->wal = below(f);
	if (rc == SQLITE_OK && f->wal && !v->read_only)
		rc = wal_reload(f);
	if (rc == SQLITE_OK && (flags & SQLITE_OPEN_MAIN_DB) != 0) {
		v->main = below(f);
		v->is_copy_on_write = open_hint(f) && store_file_is_copy_on_write(f->hint_fd);
	}
	return rc;
}

static int vfs_delete(sqlite3_vfs *vfs, const char *name, int sync)
{
	struct store_db_vfs *v = vfs_of(vfs);
	if (v->read_only)
		return SQLITE_READONLY;
	struct vfs_file f = { .v = v, .end = "-journal" };
	int rc = v->below->xDelete(v->below, name, sync);
	return rc == SQLITE_IOERR_DELETE_NOENT ? rc : note(&f, rc, "remove", 0);
}

/* Only the making of a file has a journal, and a file in the making has one page. What lies beside a larger one was
 * left by a kill before this file got its name, and would take everything back. */
static int drop_stray_journal(struct store_db_vfs *v, const char *name, int *inout_there)
{
	sqlite3_int64 bytes = 0;
	if (*inout_there == 0 || v->main == NULL)
		return SQLITE_OK;
	int rc = v->main->pMethods->xFileSize(v->main, &bytes);
	if (rc != SQLITE_OK || bytes <= STORE_DB_PAGE_BYTES)
		return rc;
	*inout_there = 0;
	return vfs_delete(&v->vfs, name, 1);
}

static int vfs_access(sqlite3_vfs *vfs, const char *name, int flags, int *ret)
{
	struct store_db_vfs *v = vfs_of(vfs);
	size_t len = strlen(name), end = sizeof "-journal" - 1;
	bool journal = len > end && strcmp(name + len - end, "-journal") == 0;
	if (v->read_only && journal) {
		*ret = 0; /* of a making that was cut short; to play it back would be to write */
		return SQLITE_OK;
	}
	int rc = v->below->xAccess(v->below, name, flags, ret);
	return rc == SQLITE_OK && journal ? drop_stray_journal(v, name, ret) : rc;
}

static int vfs_full(sqlite3_vfs *vfs, const char *name, int n, char *ret)
{
	struct store_db_vfs *v = vfs_of(vfs);
	return v->below->xFullPathname(v->below, name, n, ret);
}

static int vfs_random(sqlite3_vfs *vfs, int n, char *ret)
{
	struct store_db_vfs *v = vfs_of(vfs);
	return v->below->xRandomness(v->below, n, ret);
}

static int vfs_sleep(sqlite3_vfs *vfs, int us)
{
	struct store_db_vfs *v = vfs_of(vfs);
	return v->below->xSleep(v->below, us);
}

static int vfs_time(sqlite3_vfs *vfs, double *ret)
{
	struct store_db_vfs *v = vfs_of(vfs);
	return v->below->xCurrentTime(v->below, ret);
}

static int vfs_error(sqlite3_vfs *vfs, int n, char *ret)
{
	struct store_db_vfs *v = vfs_of(vfs);
	return v->below->xGetLastError != NULL ? v->below->xGetLastError(v->below, n, ret) : 0;
}

struct store_db_vfs *store_db_vfs_new(const struct store_db_options *options)
{
	sqlite3_vfs *to = sqlite3_vfs_find(options->vfs);
	if (to == NULL)
		return NULL;
	struct store_db_vfs *v = rt_calloc(1, sizeof *v);
	v->below = to;
	v->real_files = options->vfs == NULL;
	v->read_only = options->read_only || options->inspect;
	v->no_sync = options->unsafe_no_sync;
	v->slice_bytes = options->slice_bytes != 0 ? options->slice_bytes : DISK_SLICE_BYTES;
	v->slices = 1;
	v->pace = options->pace;
	v->pace_arg = options->pace_arg;
	(void)sqlite3_snprintf((int)sizeof v->name, v->name, "pando-%p", (void *)v);
	v->vfs = (sqlite3_vfs){
		.iVersion = 1,
		.szOsFile = (int)sizeof(struct vfs_file) + to->szOsFile,
		.mxPathname = to->mxPathname,
		.zName = v->name,
		.pAppData = v,
		.xOpen = vfs_open,
		.xDelete = vfs_delete,
		.xAccess = vfs_access,
		.xFullPathname = vfs_full,
		.xRandomness = vfs_random,
		.xSleep = vfs_sleep,
		.xCurrentTime = vfs_time,
		.xGetLastError = vfs_error,
	};
	if (sqlite3_vfs_register(&v->vfs, 0) != SQLITE_OK) {
		rt_free(v);
		return NULL;
	}
	return v;
}

void store_db_vfs_free(struct store_db_vfs *v)
{
	if (v == NULL)
		return;
	(void)sqlite3_vfs_unregister(&v->vfs);
	rt_free(v);
}

uint64_t store_db_vfs_wal_bytes(const struct store_db_vfs *v)
{
	sqlite3_int64 size = 0;
	if (v->wal == NULL || v->wal->pMethods->xFileSize(v->wal, &size) != SQLITE_OK)
		return 0;
	return (uint64_t)size;
}

sqlite3_file *store_db_vfs_main(const struct store_db_vfs *v)
{
	ASSERT(v->main != NULL);
	return &above(v->main)->file;
}

sqlite3_file *store_db_vfs_wal(const struct store_db_vfs *v)
{
	ASSERT(v->wal != NULL);
	return &above(v->wal)->file;
}

/* Frame by frame, as SQLite does. */
int store_db_vfs_compare_wal(struct store_db_vfs *v, uint64_t bytes)
{
	uint64_t size = store_db_vfs_wal_bytes(v);
	size = bytes < size ? bytes : size;
	if (size == 0)
		return SQLITE_OK;
	sqlite3_file *file = store_db_vfs_wal(v);
	uint8_t *piece = rt_alloc(PASS_BYTES);
	int rc = SQLITE_OK;
	for (uint64_t at = 0, end; rc == SQLITE_OK && at < size; at = end) {
		end = at == 0 ? STORE_DB_WAL_HEADER_BYTES : at + PASS_BYTES;
		end = end < size ? end : size;
		rc = file->pMethods->xRead(file, piece, (int)(end - at), (sqlite3_int64)at);
		if (rc == SQLITE_OK && !store_db_vfs_pace(v, 0))
			rc = SQLITE_INTERRUPT;
	}
	rt_free(piece);
	return rc;
}

void store_db_vfs_cut_wal(struct store_db_vfs *v, uint64_t bytes)
{
	if (v->wal == NULL)
		return;
	store_db_sums_forget(&above(v->wal)->sums, bytes, UINT64_MAX);
	store_db_flow_truncate(&above(v->wal)->flow, bytes);
	if (store_db_vfs_wal_bytes(v) > bytes)
		(void)file_truncate(&above(v->wal)->file, (sqlite3_int64)bytes);
}
