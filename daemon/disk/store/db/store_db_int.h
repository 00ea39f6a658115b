/* What the files of the state file share; for this folder only. */
#ifndef PANDO_STORE_DB_INT_H
#define PANDO_STORE_DB_INT_H

#include "daemon/disk/store/db/store_db.h"
#include "schema/runtime/rt_buf.h"

#include <sqlite3.h>

#define STORE_DB_APPLICATION_ID 0x70616e64 /* "pand", in SQLite's header */

#define STORE_DB_PAGE_BYTES 4096
/* Of SQLite's format of the WAL, for pages of our size; with another, not of our making, only estimates. */
#define STORE_DB_WAL_HEADER_BYTES 32u
#define STORE_DB_FRAME_HEADER_BYTES 24u
#define STORE_DB_FRAME_BYTES (STORE_DB_FRAME_HEADER_BYTES + STORE_DB_PAGE_BYTES)

/* Tables, for places in arrays: those of the fold and meta. */
#define STORE_DB_META STORE_TABLES
#define STORE_DB_TABLES (STORE_TABLES + 1)
#define STORE_DB_COLUMNS_MAX 17

/* As `since`: a table that a file of any format may lack, and that programs which do not know it ignore. It has rows
 * only at an entry level that keeps those programs from opening the file. */
#define STORE_DB_OPTIONAL INT64_MAX

struct store_db_table {
	const char *name;
	const char *sql;
	const char *columns; /* "id, ... , crc" */
	const char *scan;    /* see store_db_scan */
	const char *put;     /* up to where the values begin; see store_db_prepare_put */
	const char *drop;
	int64_t since; /* format of the state file that it came with */
};
extern const struct store_db_table store_db_tables[STORE_DB_TABLES];

/* What stands in the state file, or in its WAL, as it was last written, or first read: a CRC-32C for each page, and for
 * each frame's header. So what SQLite reads again is what was there when the pages were checked, or what has been
 * written since. 4 bytes for 4 KiB of the file, 8 in the WAL. Zeroed but for wal at first. */
struct store_db_sums {
	bool wal;
	uint32_t *of; /* by block; 0: not known */
	size_t count;
	uint64_t part_end; /* of the last write, when it ended within a block; 0: it did not */
	uint32_t part_crc; /* of that block up to there */
};
/* Compares what was read, and keeps what was not known; not whole: the file has ended within it, the rest is zeros, and
 * nothing is kept. False: a block is another one than it was, with its offset. */
bool store_db_sums_read(struct store_db_sums *s, const uint8_t *bytes, size_t n, uint64_t offset,
	bool whole, uint64_t *ret_changed);
void store_db_sums_wrote(struct store_db_sums *s, const uint8_t *bytes, size_t n, uint64_t offset);
/* Nobody knows what stands there. */
void store_db_sums_forget(struct store_db_sums *s, uint64_t offset, uint64_t end);
void store_db_sums_done(struct store_db_sums *s);

/* SQLite writes and reads page by page, and a system call costs as much as a page's copy. So here what follows the last
 * write is gathered until something else comes, and what follows the last read is read ahead. Whatever was written is
 * read back; it reaches the file at the latest by a flush, and an error of it may come as late. Zeroed but for file. */
struct store_db_flow {
	sqlite3_file *file; /* the one below */
	uint8_t *piece;     /* of it; NULL: not needed yet */
	uint64_t at;        /* where the piece, or the last write, begins */
	size_t len;
	bool written;  /* the piece has yet to be written */
	uint64_t next; /* where the last read ended */
};
/* As xRead and xWrite do. */
int store_db_flow_read(struct store_db_flow *f, void *ret, size_t n, uint64_t offset);
int store_db_flow_write(struct store_db_flow *f, const void *bytes, size_t n, uint64_t offset);
/* Before anybody asks, cuts, syncs or closes the file. */
int store_db_flow_flush(struct store_db_flow *f);
/* Forgets what it holds beyond that size, so that a write which the disk refused cannot prevent a truncation. */
void store_db_flow_truncate(struct store_db_flow *f, uint64_t size);
void store_db_flow_done(struct store_db_flow *f);

/* The VFS between SQLite and the one below: counts, syncs and paces slices, keeps its hands off a
 * read-only folder, refuses what has changed on the disk, and remembers what failed. One for each db. */
struct store_db_vfs {
	sqlite3_vfs vfs;
	char name[40];
	sqlite3_vfs *below;
	sqlite3_file *main; /* the one that is open, below; NULL for none */
	sqlite3_file *wal;  /* likewise */
	bool real_files;    /* those below are the operating system's */
	bool is_copy_on_write; /* main is */
	bool read_only;
	bool no_sync;
	uint64_t slice_bytes;
	uint32_t slices; /* that go together */
	uint64_t since;  /* written since the last slice's end */
	uint64_t file_seeks, wal_write_end;
	bool wal_has_restarted; /* since the last commit */
	uint32_t seeks;  /* in the file proper, since then */
	uint64_t write_end; /* of the last write to it */
	store_db_pace_fn *pace;
	void *pace_arg;
	struct store_copy *copies; /* a list; they are told before the file changes */

	uint64_t wal_written_bytes;
	uint64_t file_written_bytes;
	uint64_t syncs;

	/* The first operation that failed since failed_what was reset. */
	const char *failed_what; /* NULL: none */
	const char *failed_file; /* the end of its name: "", "-wal" */
	int64_t failed_offset;
	int failed_errno;
	/* Whatever the reason: what was written before may be lost, and no retry writes all of it
	 * again (SQLite leaves a little behind a commit for the next sync). */
	bool failed_sync;
	/* The first read that gave something else than was there. From then on nothing is written,
	 * whatever SQLite makes of the error. */
	const char *changed_file; /* as failed_file; NULL: none */
	uint64_t changed_offset;
};

/* Registers it; NULL when there is no VFS of the options' name. */
struct store_db_vfs *store_db_vfs_new(const struct store_db_options *options);
/* No connection may use it any more. NULL is fine. */
void store_db_vfs_free(struct store_db_vfs *v);
/* The state file, which has to be open, as SQLite sees it. */
sqlite3_file *store_db_vfs_main(const struct store_db_vfs *v);
/* The same for the WAL, which must exist. */
sqlite3_file *store_db_vfs_wal(const struct store_db_vfs *v);
/* Size of the open WAL, 0 for none. */
uint64_t store_db_vfs_wal_bytes(const struct store_db_vfs *v);
/* The end of a slice; false: give up. */
bool store_db_vfs_pace(struct store_db_vfs *v, uint64_t bytes);
/* Reads the WAL up to there, and so compares it with what was written. Returns SQLite's code. */
int store_db_vfs_compare_wal(struct store_db_vfs *v, uint64_t bytes);
/* Makes the open WAL no longer than that. Only room is lost when that fails. */
void store_db_vfs_cut_wal(struct store_db_vfs *v, uint64_t bytes);

/* A row of a scan, its columns as the table's definition has them; valid during the call. Anything
 * but 0 ends the scan. */
typedef int store_db_row_fn(void *arg, sqlite3_value **columns, int count);

struct store_db {
	char *path;
	struct store_db_options options;
	struct store_db_vfs *vfs;
	sqlite3 *sql; /* NULL: there is no file yet */
	struct rt_err err;
	bool found;
	bool staged;           /* it has the tables of store_db_stage.c */
	bool pages_checked;    /* or made here */
	struct disk_meta meta; /* as committed; when found */
	bool lacks
		[STORE_DB_TABLES]; /* tables that the file is too old to have: the next write makes them */
	struct store_db_status status;
	uint64_t wal_frames; /* of the WAL, not checkpointed; after an open at most so many */
	uint64_t wal_end; /* bytes of the WAL that a commit has ended in; behind them is nothing */
	bool wal_recovered; /* the open found a WAL, which has been neither ended nor continued */

	store_db_row_fn *row; /* of the scan that goes on */
	void *row_arg;
	int row_rc; /* what it ended the scan with */

	sqlite3_stmt *put[STORE_DB_TABLES];
	sqlite3_stmt *drop[STORE_DB_TABLES];
	sqlite3_stmt *count_free_pages;
	uint64_t wal_written_at_begin; /* the VFS's count when the transaction began */
	uint32_t crc_of_name[STORE_DB_TABLES];

	struct rt_buf scratch; /* a row's encoding, of which the CRC is made */
};

/* Fills *ret_err with what SQLite says and keeps it in the db when it is final; returns the
 * PANDO_E... code. */
int store_db_fail(struct store_db *db, int rc, const char *what, struct rt_err *ret_err);
/* PANDO_ECORRUPT at a row, with what to do; id 0: of the table. Final. */
int store_db_damaged(struct store_db *db, const char *table, int64_t id, const char *what,
	struct rt_err *ret_err);
/* What to do about a damaged file, as the end of a message. */
extern const char store_db_remedy[];

/* Gives the state other ids, in one transaction, and checkpoints all of it: the WAL is empty then. */
int store_db_adopt(struct store_db *db, const struct store_log_ids *ids, struct rt_err *ret_err);

/* Begins a transaction, in which all tables and their statements exist. 0 or PANDO_E..., as the next two. */
int store_db_begin(struct store_db *db, struct rt_err *ret_err);
/* Commits it with that meta row if SQLite's code rc is SQLITE_OK, and otherwise rolls it back and reports rc. */
int store_db_end(struct store_db *db, int rc, const struct disk_meta *meta, struct rt_err *ret_err);
int store_db_roll_back(struct store_db *db, struct rt_err *ret_err);
/* Within a transaction: what it has written to the WAL so far, which is all but SQLite's cache; */
uint64_t store_db_spilled_bytes(const struct store_db *db);
/* the file's free pages; */
uint64_t store_db_free_pages(struct store_db *db);
/* and what the commit will write to fill those with pages from the end of the file. */
uint64_t store_db_vacuum_bytes(struct store_db *db);
/* Runs a statement with copies of these values as its parameters; returns SQLite's code. */
int store_db_step_with(sqlite3_stmt *s, sqlite3_value **values, int count);
/* About what a row takes in the file. */
uint64_t store_db_row_bytes(sqlite3_value **columns, int count);

/* store_db_stage.c: statements that stand in for those of the db, and stage the rows. */
struct store_db_stage {
	sqlite3_stmt *put[STORE_TABLES];
	sqlite3_stmt *drop[STORE_TABLES];
	sqlite3_stmt *undo_put[STORE_TABLES], *undo_drop[STORE_TABLES]; /* of an earlier batch, by id */
};
/* Within a transaction that will end with STORE_DB_FORMAT_STAGED. Returns SQLite's code; _done follows in any case. */
int store_db_stage_init(struct store_db *db, struct store_db_stage *stage);
void store_db_stage_done(struct store_db_stage *stage);
/* store_db_scan, for a file with staged rows. */
int store_db_scan_staged(struct store_db *db, int table, int64_t from, store_db_row_fn *fn,
	void *arg, int *ret_stop);
/* store_db_merge in small steps, until no rows are staged. */
int store_db_merge_all(struct store_db *db, struct rt_err *ret_err);

/* store_copy.c: before these bytes of the file change, and before the db is closed. */
void store_copy_keep(struct store_copy *copies, uint64_t offset, uint64_t end);
void store_copy_give_up(struct store_copy *copy);
/* Before the WAL starts over. */
void store_copy_forget_wal(struct store_copy *copies);

/* A connection with its settings; checks nothing but that it is a database. create: makes the file,
 * in WAL mode. */
int store_db_connect(struct store_db *db, bool create, struct rt_err *ret_err);
void store_db_disconnect(struct store_db *db);
void store_db_drop_statements(struct store_db *db);
/* what is being tried, for the message. */
int store_db_exec(struct store_db *db, const char *sql, const char *what, struct rt_err *ret_err);
/* Runs formatted statements; returns SQLite's code. */
__attribute__((format(printf, 2, 3))) int store_db_execf(struct store_db *db, const char *fmt, ...);
/* The one number that a query gives; *ret untouched on failure. Returns SQLite's code. */
int store_db_number(struct store_db *db, const char *sql, int64_t *ret);
/* Prepares; returns SQLite's code. */
int store_db_prepare(struct store_db *db, const char *sql, sqlite3_stmt **ret);
/* Brings sizes up to date. If they cannot be read, the db has failed for good; what it has committed stands. */
void store_db_measure(struct store_db *db);

/* Calls fn with every row of the table from id `from` on, in the order of ids. The rows go through
 * a function of SQL's rather than out of sqlite3_step, which takes two thirds of the time for wide
 * rows. Returns SQLITE_OK at the table's end, another code of SQLite's when it could not go on, or
 * SQLITE_ABORT with what fn returned in *ret_stop. */
int store_db_scan(struct store_db *db, int table, int64_t from, store_db_row_fn *fn, void *arg,
	int *ret_stop);

/* A table's statement to put so many rows; returns SQLite's code. */
int store_db_prepare_put(struct store_db *db, int table, uint32_t rows, sqlite3_stmt **ret);

/* Rows: to a put statement with their CRC, and from a scan. Reading returns NULL, or what is wrong
 * with the row, whose id is then in *ret all the same. */
void store_db_bind_meta(struct store_db *db, sqlite3_stmt *s, const struct disk_meta *row);
void store_db_bind_list(struct store_db *db, sqlite3_stmt *s, const struct disk_acls *row);
void store_db_bind_session(
	struct store_db *db, sqlite3_stmt *s, const struct disk_sessions *row, struct rt_slice logins);
void store_db_bind_ended(struct store_db *db, sqlite3_stmt *s, const struct disk_ended *row);
void store_db_bind_results(struct store_db *db, sqlite3_stmt *s, const struct disk_results *row);
void store_db_bind_members(struct store_db *db, sqlite3_stmt *s, const struct disk_members *row);
void store_db_bind_clock(struct store_db *db, sqlite3_stmt *s, const struct disk_clock *row);
void store_db_bind_nodes(
	struct store_db *db, sqlite3_stmt *s, const struct disk_nodes *rows, uint32_t count);
const char *store_db_read_meta(struct store_db *db, sqlite3_value **v, struct disk_meta *ret);
const char *store_db_read_list(struct store_db *db, sqlite3_value **v, struct disk_acls *ret);
const char *store_db_read_session(
	struct store_db *db, sqlite3_value **v, struct disk_sessions *ret, struct rt_slice *ret_logins);
const char *store_db_read_ended(struct store_db *db, sqlite3_value **v, struct disk_ended *ret);
const char *store_db_read_results(struct store_db *db, sqlite3_value **v, struct disk_results *ret);
const char *store_db_read_members(struct store_db *db, sqlite3_value **v, struct disk_members *ret);
const char *store_db_read_clock(struct store_db *db, sqlite3_value **v, struct disk_clock *ret);
const char *store_db_read_node(struct store_db *db, sqlite3_value **v, struct disk_nodes *ret);
/* Any table's row, only to know what is wrong with it. */
const char *store_db_read_any(struct store_db *db, int table, sqlite3_value **v);
/* A column's bytes, text and binary alike. */
struct rt_slice store_db_slice(sqlite3_value *v);

/* The function of SQL's that scans use; returns SQLite's code. */
int store_db_add_function(struct store_db *db);

#endif
