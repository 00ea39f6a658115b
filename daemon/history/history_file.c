/* The history's SQLite file. Every table has the same three columns: an id, a small head that begins with two
 * checksums, and a body. SQLite itself has none, and a row that is silently wrong would become a wrong answer.
 *
 * The first CRC-32C covers the table's number, the id and the rest of the head, and the second the body. SQLite's
 * user_version is the format. The records are those of schema/disk.def and schema/wire.def:
 *
 *     table       id                           head               body
 *     meta        1                            history_meta       the gaps
 *     meta        2                                               history_steps
 *     meta        3                                               history_subtree_gaps
 *     meta        4                            history_purged
 *     meta        8                            history_access
 *     meta        9                                               gaps that hide ACLs
 *     blocks      consecutive                  history_block      32 KiB of changes
 *     segments    first block, of up to 8192   history_segment
 *     postings    first block * 1024 + bucket                     history_postings
 *     policies    zxid                         1 if there is one  the access policy
 *     tombstones  first block * 2^24 + bucket                     history_tombstones
 *
 * The first large value adds three tables, with the value's id, and the values file (history_blobs.h):
 *
 *     large_values                             history_value
 *     extents                                                     history_extents
 *     tails                                                       what is not in those
 *
 * The change of a session has the root's ACL as its old one. The postings of the newest blocks are rebuilt at a start.
 *
 * Commits are synced only at checkpoints. The state file waits up to a second for a commit, unless writes are throttled
 * or somebody needs the flush, so that replaying the log regenerates what a crash of the process has lost. */
#include "daemon/history/history_int.h"

#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

#define PAGE_BYTES 4096u
#define FRAME_BYTES (PAGE_BYTES + 24u)
#define SUMS_BYTES 8u
#define HEAD_BYTES_MAX 256u
#define COPY_SUFFIX "-copy"
/* A VFS transfers less than 128 KiB in one call. */
#define TRANSFER_BYTES (124u << 10)

enum { PUT = SEEKS, DELETE, STATEMENTS };

static const char *const table_names[TABLES] = { "meta", "blocks", "segments", "postings",
	"policies", "tombstones", "large_values", "extents", "tails" };

/* What comes before and after the table's name. */
static const char *const statement_texts[STATEMENTS][2] = {
	[SEEK_EXACT] = { "SELECT id, head, body FROM", "WHERE id = ?1" },
	[SEEK_HEAD_ONLY] = { "SELECT id, head FROM", "WHERE id = ?1" },
	[SEEK_AT_OR_BEFORE] = { "SELECT id, head, body FROM",
		"WHERE id <= ?1 ORDER BY id DESC LIMIT 1" },
	[SEEK_AT_OR_AFTER] = { "SELECT id, head, body FROM", "WHERE id >= ?1 ORDER BY id LIMIT 1" },
	[PUT] = { "INSERT OR REPLACE INTO", "VALUES (?1, ?2, ?3)" },
	[DELETE] = { "DELETE FROM", "WHERE id >= ?1 AND id < ?2" },
};

struct history_file {
	const struct history_options *options;
	sqlite3 *sql;
	sqlite3_stmt *statements[TABLES][STATEMENTS];
	sqlite3_stmt *reading; /* whose row the caller has */
	char *wal_path;
	int wal_fd;
	uint64_t wal_frames;
	uint32_t format;
	char *values_path;
	/* NULL while there is no such file. */
	sqlite3_file *values;
	bool has_unsynced_values, has_value_tables;
	struct rt_err failure;
};

const struct rt_err *file_failure(const struct history_file *f) { return &f->failure; }

/* Records SQLite's result and the system's errno as the failure. Returns false. */
static bool fail(struct history_file *f, const char *path, int rc, int system)
{
	bool full = rc == SQLITE_FULL || system == ENOSPC || system == EDQUOT;
	/* The statements are fixed, so a plain error means that the schema is not ours. */
	bool corrupt = rc == SQLITE_CORRUPT || rc == SQLITE_NOTADB || rc == SQLITE_ERROR ||
		       rc == SQLITE_TOOBIG;
	bool has_errno = system != 0 && (rc == SQLITE_CANTOPEN || rc == SQLITE_IOERR);
	int code = full ? PANDO_ENOSPC : PANDO_EIO;
	if (f->failure.code == 0)
		rt_err_set(&f->failure, corrupt ? PANDO_ECORRUPT : code, "%s: %s", path,
			has_errno ? strerror(system) : sqlite3_errstr(rc));
	return false;
}

static bool succeeded(struct history_file *f, int rc)
{
	return rc == SQLITE_OK || rc == SQLITE_ROW || rc == SQLITE_DONE ||
	       fail(f, f->options->path, rc, sqlite3_system_errno(f->sql));
}

/* For a call on the values file. The VFS returns extended result codes. */
static bool vfs_succeeded(struct history_file *f, int rc)
{
	if (rc == SQLITE_OK)
		return true;
	if (rc == SQLITE_IOERR_SHORT_READ)
		return fail(f, f->values_path, SQLITE_CORRUPT, 0);
	sqlite3_vfs *vfs = sqlite3_vfs_find(f->options->vfs);
	return fail(f, f->values_path, rc & 0xff, vfs->xGetLastError(vfs, 0, NULL));
}

void file_corrupt_value(struct history_file *f, int64_t id)
{
	if (f->failure.code == 0)
		rt_err_set(&f->failure, PANDO_ECORRUPT, "%s: value %lld is missing or corrupt",
			f->values_path, (long long)id);
}

void file_corrupt(struct history_file *f, enum file_table table, int64_t id)
{
	if (f->failure.code == 0)
		rt_err_set(&f->failure, PANDO_ECORRUPT,
			"%s: row %lld of table %s is missing or corrupt", f->options->path,
			(long long)id, table_names[table]);
}

/* Ends the last read. False after a failure. */
static bool is_ready(struct history_file *f)
{
	(void)sqlite3_reset(f->reading);
	f->reading = NULL;
	return f->failure.code == 0;
}

__attribute__((format(printf, 2, 3))) static void execute(
	struct history_file *f, const char *format, ...)
{
	char text[512];
	va_list arguments;
	va_start(arguments, format);
	(void)sqlite3_vsnprintf(sizeof text, text, format, arguments);
	va_end(arguments);
	if (is_ready(f))
		succeeded(f, sqlite3_exec(f->sql, text, NULL, NULL, NULL));
}

static int64_t number(struct history_file *f, const char *text)
{
	sqlite3_stmt *s = NULL;
	int64_t value = 0;
	if (is_ready(f) && succeeded(f, sqlite3_prepare_v2(f->sql, text, -1, &s, NULL)) &&
		succeeded(f, sqlite3_step(s)))
		value = sqlite3_column_int64(s, 0);
	(void)sqlite3_finalize(s);
	return value;
}

/* Returns a prepared statement with the id bound; NULL after a failure. */
static sqlite3_stmt *statement(struct history_file *f, enum file_table table, int which, int64_t id)
{
	sqlite3_stmt **s = &f->statements[table][which];
	if (!is_ready(f))
		return NULL;
	if (*s == NULL) {
		char text[128];
		(void)sqlite3_snprintf(sizeof text, text, "%s %s %s", statement_texts[which][0],
			table_names[table], statement_texts[which][1]);
		if (!succeeded(f, sqlite3_prepare_v2(f->sql, text, -1, s, NULL)))
			return NULL;
	}
	return succeeded(f, sqlite3_bind_int64(*s, 1, id)) ? *s : NULL;
}

static void begin(struct history_file *f)
{
	if (f->failure.code == 0 && sqlite3_get_autocommit(f->sql))
		execute(f, "BEGIN");
}

/* ---- the values file ---- */

static void close_values(struct history_file *f)
{
	if (f->values != NULL && f->values->pMethods != NULL)
		(void)f->values->pMethods->xClose(f->values);
	rt_free(f->values);
	f->values = NULL;
}

/* Opens or creates the values file; false after a failure. As a journal, it gets the database's owner and mode, and its
 * first sync includes its directory. */
static bool open_values(struct history_file *f)
{
	if (f->failure.code == 0 && f->values == NULL) {
		sqlite3_vfs *vfs = sqlite3_vfs_find(f->options->vfs);
		int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_MAIN_JOURNAL;
		f->values = rt_calloc(1, (size_t)vfs->szOsFile);
		if (!vfs_succeeded(f, vfs->xOpen(vfs, f->values_path, f->values, flags, NULL)))
			close_values(f);
	}
	return f->failure.code == 0 && f->values != NULL;
}

uint64_t file_values_size(struct history_file *f)
{
	sqlite3_int64 bytes = 0;
	if (f->failure.code == 0 && f->values != NULL)
		vfs_succeeded(f, f->values->pMethods->xFileSize(f->values, &bytes));
	return (uint64_t)bytes;
}

static int transfer_bytes(size_t left)
{
	return (int)(left < TRANSFER_BYTES ? left : TRANSFER_BYTES);
}

void file_values_read(struct history_file *f, uint64_t offset, uint8_t *out, size_t bytes)
{
	for (size_t at = 0; at < bytes && open_values(f); at += TRANSFER_BYTES)
		vfs_succeeded(f, f->values->pMethods->xRead(f->values, out + at,
					 transfer_bytes(bytes - at), (int64_t)(offset + at)));
}

void file_values_write(struct history_file *f, uint64_t offset, const uint8_t *p, size_t bytes)
{
	f->has_unsynced_values = true;
	for (size_t at = 0; at < bytes && open_values(f); at += TRANSFER_BYTES)
		vfs_succeeded(f, f->values->pMethods->xWrite(f->values, p + at,
					 transfer_bytes(bytes - at), (int64_t)(offset + at)));
}

void file_values_truncate(struct history_file *f, uint64_t bytes)
{
	f->has_unsynced_values = true;
	if (open_values(f))
		vfs_succeeded(f, f->values->pMethods->xTruncate(f->values, (int64_t)bytes));
}

static void sync_values(struct history_file *f)
{
	if (f->has_unsynced_values && !f->options->unsafe_no_sync && open_values(f))
		vfs_succeeded(f, f->values->pMethods->xSync(f->values, SQLITE_SYNC_NORMAL));
	f->has_unsynced_values = false;
}

/* ---- opening ---- */

static int note_frames(void *arg, sqlite3 *sql, const char *name, int frames)
{
	((struct history_file *)arg)->wal_frames = (uint64_t)frames;
	return SQLITE_OK;
}

static void add_tables(struct history_file *f, enum file_table first, enum file_table end)
{
	for (size_t i = first; i < end; i++)
		execute(f, "CREATE TABLE %s (id INTEGER PRIMARY KEY, head BLOB, body BLOB) STRICT",
			table_names[i]);
}

bool file_has_value_tables(const struct history_file *f) { return f->has_value_tables; }

void file_add_value_tables(struct history_file *f)
{
	if (f->has_value_tables)
		return;
	begin(f);
	file_require_format(f, DISK_HISTORY_FORMAT);
	add_tables(f, TABLE_VALUES, TABLES);
	f->has_value_tables = true;
}

static void create_tables(struct history_file *f)
{
	execute(f,
		"PRAGMA page_size = %u; PRAGMA journal_mode = MEMORY; PRAGMA auto_vacuum = INCREMENTAL;"
		"PRAGMA journal_mode = WAL; BEGIN; PRAGMA application_id = %u; PRAGMA user_version = %u",
		PAGE_BYTES, (unsigned)DISK_HISTORY_APPLICATION_ID, 1u);
	add_tables(f, TABLE_META, TABLE_VALUES);
}

static void check_header(struct history_file *f)
{
	const char *path = f->options->path;
	int64_t application = number(f, "PRAGMA application_id");
	int64_t format = number(f, "PRAGMA user_version");
	if (f->failure.code != 0)
		return;
	if (application == 0 && format == 0 && number(f, "SELECT count(*) FROM sqlite_schema") == 0)
		rt_err_set(&f->failure, PANDO_ENOENT, "%s is empty", path);
	else if (application != DISK_HISTORY_APPLICATION_ID || format < 1)
		rt_err_set(&f->failure, PANDO_ECORRUPT, "%s is not a history file", path);
	else if (format > DISK_HISTORY_FORMAT)
		rt_err_set(&f->failure, PANDO_EFORMAT,
			"%s was written by a newer version of pandod (format %lld, this one supports %u)",
			path, (long long)format, (unsigned)DISK_HISTORY_FORMAT);
	f->format = (uint32_t)format;
	f->has_value_tables =
		number(f, "SELECT count(*) FROM sqlite_schema WHERE name = 'large_values'") > 0;
}

static bool is_missing(const struct history_file *f, const char *path)
{
	sqlite3_vfs *vfs = sqlite3_vfs_find(f->options->vfs);
	int exists = 0;
	return vfs->xAccess(vfs, path, SQLITE_ACCESS_EXISTS, &exists) == SQLITE_OK && !exists;
}

static bool exists_in_vfs(struct history_file *f, const char *path)
{
	if (is_missing(f, path))
		rt_err_set(&f->failure, PANDO_ENOENT, "%s: %s", path, strerror(ENOENT));
	return f->failure.code == 0;
}

/* SQLite would open a write-protected file read-only, and the first write would then have it discarded. */
static bool is_accessible(struct history_file *f, const char *path, bool may_be_missing)
{
	if (f->options->vfs != NULL)
		return may_be_missing || exists_in_vfs(f, path);
	struct stat st;
	if (lstat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
		rt_err_set(&f->failure, PANDO_EIO, "%s: is not a regular file", path);
		return false;
	}
	if (faccessat(AT_FDCWD, path, R_OK | W_OK, AT_EACCESS) == 0 ||
		(errno == ENOENT && may_be_missing))
		return true;
	rt_err_set(&f->failure, errno == ENOENT ? PANDO_ENOENT : PANDO_EIO, "%s: %s", path,
		strerror(errno));
	return false;
}

struct history_file *file_open(const struct history_options *options, bool create)
{
	struct history_file *f = rt_calloc(1, sizeof *f);
	f->options = options;
	f->wal_path = sqlite3_mprintf("%s-wal", options->path);
	f->wal_fd = -1;
	f->values_path = sqlite3_mprintf("%s" HISTORY_VALUES_SUFFIX, options->path);
	ASSERT(f->wal_path != NULL && f->values_path != NULL);
	if (!is_accessible(f, f->values_path, true) || !is_accessible(f, f->wal_path, true) ||
		!is_accessible(f, options->path, create))
		return f;
	int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | (create ? SQLITE_OPEN_CREATE : 0);
	if (!succeeded(f, sqlite3_open_v2(options->path, &f->sql, flags, options->vfs)))
		return f;
	(void)sqlite3_db_config(f->sql, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, (int *)NULL);
	(void)sqlite3_db_config(f->sql, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, (int *)NULL);
	(void)sqlite3_db_config(f->sql, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, (int *)NULL);
	(void)sqlite3_db_config(f->sql, SQLITE_DBCONFIG_ENABLE_VIEW, 0, (int *)NULL);
	/* NORMAL syncs only at checkpoints. A power failure may lose the newest transactions, but corrupts nothing. */
	execute(f,
		"PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = %s; PRAGMA cache_size = -2048;"
		"PRAGMA mmap_size = 0; PRAGMA temp_store = MEMORY; PRAGMA secure_delete = OFF;"
		"PRAGMA cell_size_check = ON",
		options->unsafe_no_sync ? "OFF" : "NORMAL");
	(void)sqlite3_wal_hook(f->sql, note_frames, f); /* also ends automatic checkpoints */
	if (create)
		create_tables(f);
	else
		check_header(f);
	if (!create) /* a rebuilt file starts without it */
		execute(f, "PRAGMA journal_mode = WAL");
	if (!is_missing(f, f->values_path))
		open_values(f);
	return f;
}

void file_close(struct history_file *f)
{
	if (f == NULL)
		return;
	for (size_t table = 0; table < TABLES; table++)
		for (size_t which = 0; which < STATEMENTS; which++)
			(void)sqlite3_finalize(f->statements[table][which]);
	(void)sqlite3_close(f->sql);
	if (f->wal_fd >= 0)
		close(f->wal_fd);
	close_values(f);
	sqlite3_free(f->values_path);
	sqlite3_free(f->wal_path);
	rt_free(f);
}

void file_remove(const struct history_options *options)
{
	sqlite3_vfs *vfs = sqlite3_vfs_find(options->vfs);
	/* In this order a crash leaves no database that has lost its write-ahead log. SQLite ignores a stale one. */
	static const char *const suffixes[] = { "", "-wal", "-shm", "-journal", COPY_SUFFIX,
		HISTORY_VALUES_SUFFIX };
	for (size_t i = 0; i < countof(suffixes); i++) {
		char *name = sqlite3_mprintf("%s%s", options->path, suffixes[i]);
		ASSERT(name != NULL);
		(void)vfs->xDelete(vfs, name, 0);
		sqlite3_free(name);
	}
}

/* The length of the path's directory, with its slash. */
static int directory_len(const char *path)
{
	const char *slash = strrchr(path, '/');
	return slash != NULL ? (int)(slash - path) + 1 : 0;
}

static bool quarantine_file(const char *path, const char *suffix, const char *aside)
{
	char *from = sqlite3_mprintf("%s%s", path, suffix);
	char *to = sqlite3_mprintf("%s/%s%s", aside, path + directory_len(path), suffix);
	ASSERT(from != NULL && to != NULL);
	bool is_moved = rename(from, to) == 0 || errno == ENOENT;
	sqlite3_free(from);
	sqlite3_free(to);
	return is_moved;
}

bool file_quarantine(const char *path)
{
	for (int number = 1;; number++) {
		char *aside = sqlite3_mprintf("%.*saside-%d", directory_len(path), path, number);
		ASSERT(aside != NULL);
		bool is_made = mkdir(aside, 0700) == 0, is_taken = !is_made && errno == EEXIST;
		bool is_moved = is_made && quarantine_file(path, "", aside) &&
				quarantine_file(path, "-wal", aside) &&
				quarantine_file(path, HISTORY_VALUES_SUFFIX, aside);
		sqlite3_free(aside);
		if (!is_taken)
			return is_moved;
	}
}

static bool sync_path(const struct history_options *options, const char *path)
{
	if (options->unsafe_no_sync)
		return true;
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	bool is_synced = fd >= 0 && fsync(fd) == 0;
	int error = is_synced ? 0 : errno;
	if (fd >= 0)
		close(fd);
	errno = error;
	return is_synced;
}

static void note_errno(struct history_file *f, const char *path)
{
	if (f->failure.code == 0)
		rt_err_set(&f->failure, errno == ENOSPC ? PANDO_ENOSPC : PANDO_EIO, "%s: %s", path,
			strerror(errno));
}

static void write_copy(struct history_file *f, const char *copy)
{
	sqlite3_stmt *s = NULL;
	(void)unlink(copy);
	if (is_ready(f) &&
		succeeded(f, sqlite3_prepare_v2(f->sql, "VACUUM INTO ?1", -1, &s, NULL)) &&
		succeeded(f, sqlite3_bind_text(s, 1, copy, -1, SQLITE_STATIC)))
		succeeded(f, sqlite3_step(s));
	(void)sqlite3_finalize(s);
	if (f->failure.code == 0 && !sync_path(f->options, copy))
		note_errno(f, copy);
}

struct history_file *file_rebuild(struct history_file *f)
{
	const struct history_options *options = f->options;
	char *copy = sqlite3_mprintf("%s" COPY_SUFFIX, options->path);
	char *directory = sqlite3_mprintf("%.*s.", directory_len(options->path), options->path);
	ASSERT(copy != NULL && directory != NULL);
	file_commit(f, 0);
	write_copy(f, copy);
	/* The write-ahead log is empty, and has to be so on disk before it can meet another database. */
	if (f->failure.code == 0 &&
		(!sync_path(options, f->wal_path) || rename(copy, options->path) != 0 ||
			!sync_path(options, directory)))
		note_errno(f, options->path);
	sqlite3_free(copy);
	sqlite3_free(directory);
	if (f->failure.code != 0)
		return f;
	file_close(f);
	return file_open(options, false);
}

/* ---- rows ---- */

/* Covers the row's place, and through the body's checksum, its body. */
static uint32_t head_sum(enum file_table table, int64_t id, const uint8_t *head, size_t bytes)
{
	uint8_t place[9] = { (uint8_t)table };
	rt_store64(place + 1, (uint64_t)id);
	return rt_crc32c(rt_crc32c(0, place, sizeof place), head + 4, bytes - 4);
}

static struct rt_slice column(sqlite3_stmt *s, int number)
{
	const void *p = sqlite3_column_blob(s, number);
	return rt_slice_of(
		p != NULL ? p : "", p != NULL ? (size_t)sqlite3_column_bytes(s, number) : 0);
}

bool file_get(struct history_file *f, enum file_table table, enum file_seek seek, int64_t id,
	struct file_row *ret)
{
	sqlite3_stmt *s = statement(f, table, (int)seek, id);
	if (s == NULL)
		return false;
	f->reading = s;
	int rc = sqlite3_step(s);
	if (!succeeded(f, rc) || rc != SQLITE_ROW)
		return false;
	struct file_row row = { .id = sqlite3_column_int64(s, 0) };
	struct rt_slice head = column(s, 1);
	bool intact = head.len >= SUMS_BYTES &&
		      rt_load32(head.p) == head_sum(table, row.id, head.p, head.len) &&
		      (seek == SEEK_AT_OR_BEFORE ? row.id <= id : row.id >= id);
	if (intact && seek != SEEK_HEAD_ONLY) {
		row.body = column(s, 2);
		intact = rt_load32(head.p + 4) == rt_crc32c(0, row.body.p, row.body.len);
	}
	if (!intact) {
		file_corrupt(f, table, row.id);
		return false;
	}
	row.head = rt_reader_of(head.p + SUMS_BYTES, head.len - SUMS_BYTES);
	*ret = row;
	return true;
}

static void run(struct history_file *f, sqlite3_stmt *s)
{
	succeeded(f, sqlite3_step(s));
	(void)sqlite3_reset(s);
}

void file_put(struct history_file *f, enum file_table table, int64_t id, struct rt_slice head,
	struct rt_slice body)
{
	uint8_t summed[SUMS_BYTES + HEAD_BYTES_MAX];
	size_t bytes = SUMS_BYTES + head.len;
	ASSERT(head.p != NULL && body.p != NULL && bytes <= sizeof summed);
	rt_store32(summed + 4, rt_crc32c(0, body.p, body.len));
	memcpy(summed + SUMS_BYTES, head.p, head.len);
	rt_store32(summed, head_sum(table, id, summed, bytes));
	begin(f);
	sqlite3_stmt *s = statement(f, table, PUT, id);
	if (s != NULL && succeeded(f, sqlite3_bind_blob64(s, 2, summed, bytes, SQLITE_STATIC)) &&
		succeeded(f, sqlite3_bind_blob64(s, 3, body.p, body.len, SQLITE_STATIC)))
		run(f, s);
}

void file_require_format(struct history_file *f, uint32_t format)
{
	if (f->format >= format)
		return;
	begin(f);
	execute(f, "PRAGMA user_version = %u", (unsigned)format);
	f->format = format;
}

void file_delete_range(struct history_file *f, enum file_table table, int64_t first, int64_t end)
{
	begin(f);
	sqlite3_stmt *s = statement(f, table, DELETE, first);
	if (s != NULL && succeeded(f, sqlite3_bind_int64(s, 2, end)))
		run(f, s);
}

/* ---- space ---- */

void file_vacuum(struct history_file *f, uint64_t bytes)
{
	begin(f);
	execute(f, "PRAGMA incremental_vacuum(%u)", (unsigned)(bytes / PAGE_BYTES + 1));
}

/* Starts the write-out of what was just committed. Otherwise a checkpoint's sync would have megabytes to write at once,
 * and the log's syncs would queue behind them. */
static void start_writeback(struct history_file *f)
{
	if (f->options->unsafe_no_sync || f->options->vfs != NULL)
		return;
	if (f->wal_fd < 0) /* SQLite takes no lock on this file that a close would drop */
		f->wal_fd = open(f->wal_path, O_RDONLY | O_CLOEXEC);
	if (f->wal_fd >= 0)
		(void)sync_file_range(f->wal_fd, 0, 0, SYNC_FILE_RANGE_WRITE);
}

void file_commit(struct history_file *f, uint64_t wal_bytes)
{
	sync_values(f);
	if (f->failure.code == 0 && !sqlite3_get_autocommit(f->sql))
		execute(f, "COMMIT");
	if (!is_ready(f))
		return;
	if (f->wal_frames * FRAME_BYTES < wal_bytes) {
		start_writeback(f);
		return;
	}
	/* A log that one large transaction has blown up is not kept. */
	bool truncate = f->wal_frames * FRAME_BYTES >= 2 * wal_bytes;
	succeeded(f, sqlite3_wal_checkpoint_v2(f->sql, NULL,
			     truncate ? SQLITE_CHECKPOINT_TRUNCATE : SQLITE_CHECKPOINT_PASSIVE,
			     NULL, NULL));
	f->wal_frames = 0;
}

/* Syncing the write-ahead log would not do: a torn append could destroy the block that the last commit ends in. */
void file_sync_commits(struct history_file *f)
{
	if (is_ready(f))
		succeeded(f, sqlite3_wal_checkpoint_v2(
				     f->sql, NULL, SQLITE_CHECKPOINT_PASSIVE, NULL, NULL));
	f->wal_frames = 0;
}

static uint64_t wal_size(struct history_file *f)
{
	sqlite3_file *wal = NULL;
	sqlite3_int64 bytes = 0;
	if (f->failure.code == 0 &&
		sqlite3_file_control(f->sql, NULL, SQLITE_FCNTL_JOURNAL_POINTER, &wal) ==
			SQLITE_OK &&
		wal != NULL && wal->pMethods != NULL)
		succeeded(f, wal->pMethods->xFileSize(wal, &bytes));
	return (uint64_t)bytes;
}

struct file_size file_size(struct history_file *f)
{
	return (struct file_size){
		.bytes = (uint64_t)number(f, "PRAGMA page_count") * PAGE_BYTES,
		.free_bytes = (uint64_t)number(f, "PRAGMA freelist_count") * PAGE_BYTES,
		.wal_bytes = wal_size(f),
	};
}
