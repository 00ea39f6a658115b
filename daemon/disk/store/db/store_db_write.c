/* Transactions and checkpoints of the state file. */
#include "daemon/disk/store/db/store_db_int.h"

/* New nodes go in so many at once: SQLite then stays at the end of the table, and does not look for it anew each time.
 * Such a statement takes as long to prepare as some hundred rows save. */
#define TOGETHER_ROWS 32u
#define TOGETHER_FROM_ROWS 1000u
#define CHECK_SLICE_STEPS 50000 /* of SQLite's machine: about a millisecond */

static int step_once(sqlite3_stmt *s)
{
	int rc = sqlite3_step(s);
	int again = sqlite3_reset(s);
	return rc == SQLITE_DONE ? SQLITE_OK : again != SQLITE_OK ? again : rc;
}

static int step_for_id(sqlite3_stmt *s, int64_t id)
{
	(void)sqlite3_bind_int64(s, 1, id);
	return step_once(s);
}

int store_db_step_with(sqlite3_stmt *s, sqlite3_value **values, int count)
{
	int rc = SQLITE_OK;
	for (int i = 0; rc == SQLITE_OK && i < count; i++)
		rc = sqlite3_bind_value(s, i + 1, values[i]);
	return rc == SQLITE_OK ? step_once(s) : rc;
}

uint64_t store_db_spilled_bytes(const struct store_db *db)
{
	return db->vfs->wal_written_bytes - db->wal_written_at_begin;
}

/* It is in the first page, which a transaction keeps in memory. */
uint64_t store_db_free_pages(struct store_db *db)
{
	sqlite3_stmt *s = db->count_free_pages;
	int64_t pages = sqlite3_step(s) == SQLITE_ROW ? sqlite3_column_int64(s, 0) : 0;
	(void)sqlite3_reset(s);
	return (uint64_t)pages;
}

/* For each page that moves, itself and the page that points to it. No more can move than are in use. */
uint64_t store_db_vacuum_bytes(struct store_db *db)
{
	uint64_t freed = db->status.shrinks ? store_db_free_pages(db) : 0;
	uint64_t pages = db->status.file_bytes / STORE_DB_PAGE_BYTES;
	uint64_t moved = freed < pages && pages - freed < freed ? pages - freed : freed;
	return 2 * moved * STORE_DB_FRAME_BYTES;
}

static struct disk_nodes node_row(const struct store_row *r)
{
	const struct base_stat *st = &r->node.stat;
	return (struct disk_nodes){
		.id = r->id,
		.parent = r->node.parent,
		.name = store_row_name(r),
		.data = rt_blob_slice(r->node.data),
		.acl = r->node.acl,
		.czxid = st->czxid,
		.mzxid = st->mzxid,
		.pzxid = st->pzxid,
		.ctime = st->ctime_ms,
		.mtime = st->mtime_ms,
		.version = st->version,
		.cversion = st->cversion,
		.aversion = st->aversion,
		.owner = st->owner,
		.created = r->node.created,
		.ttl_ms = r->node.ttl_ms,
	};
}

/* Bound bytes are not copied: the row must live until it is in the file. */
static int put_row(struct store_db *db, sqlite3_stmt *s, const struct store_row *r)
{
	if (r->table == STORE_TABLE_LISTS) {
		struct disk_acls row = { .id = r->id,
			.entries = rt_slice_of(r->list.entries, r->list.entries_len) };
		store_db_bind_list(db, s, &row);
		return step_once(s);
	}
	if (r->table == STORE_TABLE_SESSIONS) {
		struct disk_sessions row = {
			.id = r->id,
			.timeout_ms = r->session.timeout_ms,
			.generation = r->session.generation,
			.number = r->session.number,
			.nonce = r->session.nonce,
		};
		memcpy(row.passwd, r->session.passwd, sizeof row.passwd);
		store_db_bind_session(db, s, &row, rt_blob_slice(r->session.logins));
		return step_once(s);
	}
	if (r->table == STORE_TABLE_ENDED) {
		struct disk_ended row = { .id = r->id,
			.session_id = r->ended.session_id,
			.keep_until_ms = r->ended.keep_until_ms };
		memcpy(row.passwd, r->ended.passwd, sizeof row.passwd);
		store_db_bind_ended(db, s, &row);
		return step_once(s);
	}
	if (r->table == STORE_TABLE_RESULTS) {
		const uint8_t *p = r->results.bytes != NULL ? r->results.bytes->bytes
							    : (const uint8_t *)"";
		struct disk_results row = { .id = r->id,
			.session_id = r->results.session_id,
			.results = { p, r->results.used } };
		store_db_bind_results(db, s, &row);
		return step_once(s);
	}
	if (r->table == STORE_TABLE_MEMBERS) {
		struct disk_members row = { .id = r->id,
			.zxid = r->members.zxid,
			.members = { r->members.encoded, r->members.encoded_len } };
		store_db_bind_members(db, s, &row);
		return step_once(s);
	}
	if (r->table == STORE_TABLE_CLOCK) {
		struct disk_clock row = { .id = r->id, .epochs = rt_blob_slice(r->epochs) };
		store_db_bind_clock(db, s, &row);
		return step_once(s);
	}
	struct disk_nodes row = node_row(r);
	store_db_bind_nodes(db, s, &row, 1);
	return step_once(s);
}

struct writing {
	struct store_db *db;
	const struct store_db_stage *stage; /* or NULL */
	sqlite3_stmt **put, **drop; /* by table, for all but new nodes */
	uint64_t wal_bytes;         /* that those have taken */
	uint64_t wal_bytes_max;
	size_t rows;
	sqlite3_stmt *together; /* or NULL */
	struct disk_nodes waiting[TOGETHER_ROWS];
	uint32_t waiting_count;
};

static int put_together(struct writing *w, const struct store_row *r)
{
	w->waiting[w->waiting_count++] = node_row(r);
	if (w->waiting_count < TOGETHER_ROWS)
		return SQLITE_OK;
	w->waiting_count = 0;
	store_db_bind_nodes(w->db, w->together, w->waiting, TOGETHER_ROWS);
	return step_once(w->together);
}

static int write_row(void *arg, const struct store_row *r)
{
	struct writing *w = arg;
	struct store_db *db = w->db;
	if (++w->rows % STORE_DB_SLICE_ROWS == 0 && !store_db_vfs_pace(db->vfs, 0))
		return SQLITE_INTERRUPT;
	if (r->table == STORE_TABLE_NODES && r->fresh) /* these fill pages at the end of the table */
		return w->together != NULL ? put_together(w, r) : put_row(db, db->put[r->table], r);
	int rc = r->deleted ? step_for_id(w->drop[r->table], r->id) : put_row(db, w->put[r->table], r);
	if (rc == SQLITE_OK && w->stage != NULL && store_db_is_staged(db))
		rc = step_for_id(
			(r->deleted ? w->stage->undo_put : w->stage->undo_drop)[r->table], r->id);
	w->wal_bytes = store_db_spilled_bytes(db);
	return rc == SQLITE_OK && w->wal_bytes >= w->wal_bytes_max ? SQLITE_FULL : rc;
}

/* stage may be NULL. SQLITE_FULL if they take too much of the WAL. */
static int write_rows(struct store_db *db, const struct store_cut *cut,
	struct store_db_stage *stage, uint64_t wal_bytes_max)
{
	struct writing w = { .db = db,
		.stage = stage,
		.put = stage != NULL ? stage->put : db->put,
		.drop = stage != NULL ? stage->drop : db->drop,
		.wal_bytes_max = wal_bytes_max };
	int rc = SQLITE_OK;
	if (store_cut_rows(cut) >= TOGETHER_FROM_ROWS)
		rc = store_db_prepare_put(db, STORE_TABLE_NODES, TOGETHER_ROWS, &w.together);
	if (rc == SQLITE_OK)
		rc = store_cut_each(cut, write_row, &w);
	for (uint32_t i = 0; rc == SQLITE_OK && i < w.waiting_count; i++) {
		store_db_bind_nodes(db, db->put[STORE_TABLE_NODES], &w.waiting[i], 1);
		rc = step_once(db->put[STORE_TABLE_NODES]);
	}
	(void)sqlite3_finalize(w.together);
	if (rc == SQLITE_OK && w.wal_bytes + store_db_vacuum_bytes(db) > wal_bytes_max)
		return SQLITE_FULL;
	return rc;
}

static int put_meta(struct store_db *db, const struct disk_meta *m)
{
	sqlite3_stmt *s = db->put[STORE_DB_META];
	store_db_bind_meta(db, s, m);
	return step_once(s);
}

static bool lacks_tables(const struct store_db *db)
{
	return !db->found || db->meta.format < DISK_STATE_FORMAT || db->lacks[STORE_TABLE_CLOCK];
}

static int make_tables(struct store_db *db)
{
	int rc = SQLITE_OK;
	for (size_t i = 0; rc == SQLITE_OK && i < STORE_DB_TABLES; i++)
		if (!db->found || db->lacks[i])
			rc = sqlite3_exec(db->sql, store_db_tables[i].sql, NULL, NULL, NULL);
	if (rc != SQLITE_OK)
		return rc;
	return store_db_execf(db, "PRAGMA application_id = %d; PRAGMA user_version = %d",
		STORE_DB_APPLICATION_ID, (int)DISK_STATE_FORMAT);
}

static int make_statements(struct store_db *db)
{
	int rc = SQLITE_OK;
	for (size_t i = 0; rc == SQLITE_OK && i < STORE_DB_TABLES; i++) {
		if (db->put[i] != NULL)
			continue;
		rc = store_db_prepare_put(db, (int)i, 1, &db->put[i]);
		if (rc == SQLITE_OK)
			rc = store_db_prepare(db, store_db_tables[i].drop, &db->drop[i]);
	}
	if (rc == SQLITE_OK && db->count_free_pages == NULL)
		rc = store_db_prepare(db, "PRAGMA freelist_count", &db->count_free_pages);
	return rc;
}

static struct disk_meta meta_of(const struct store_db *db, const struct feed_mark *mark)
{
	struct disk_meta m = db->meta;
	if (!db->found) {
		m = (struct disk_meta){ .id = 1, .format = DISK_STATE_FORMAT };
		memcpy(m.ensemble_id, db->options.ids.ensemble_id, sizeof m.ensemble_id);
		memcpy(m.folder_id, db->options.ids.folder_id, sizeof m.folder_id);
		m.server_id = db->options.ids.server_id;
	}
	m.level = mark->level;
	m.applied_index = (uint64_t)mark->zxid;
	m.applied_term = mark->term;
	m.time_ms = mark->time_ms;
	m.next_node_id = mark->next_node_id;
	m.digest = mark->digest;
	return m;
}

static int pace_check(void *arg) { return !store_db_vfs_pace(arg, 0); }

/* Loading goes from row to row, and sees neither the keys by which SQLite finds a page nor the free
 * pages. With a damaged key a row would be written where the next load does not expect it, and the log
 * would forget it. So a file that was there is looked at once, before anything is written to it. */
static int check_pages(struct store_db *db, struct rt_err *ret_err)
{
	sqlite3_stmt *s;
	struct rt_err *e = &db->err;
	int rc = store_db_prepare(db, "PRAGMA quick_check(1)", &s);
	sqlite3_progress_handler(db->sql, CHECK_SLICE_STEPS, pace_check, db->vfs);
	if (rc == SQLITE_OK)
		rc = sqlite3_step(s);
	sqlite3_progress_handler(db->sql, 0, NULL, NULL);
	const char *text = rc == SQLITE_ROW ? (const char *)sqlite3_column_text(s, 0) : NULL;
	if (db->vfs->failed_what != NULL) /* which it may have taken for damage */
		rc = SQLITE_IOERR_READ;
	else if (text != NULL && strcmp(text, "ok") == 0)
		db->pages_checked = true;
	else if (text != NULL) {
		const char *line = strrchr(text, '\n');
		(void)rt_err_set(e, PANDO_ECORRUPT,
			"%s: the rows are intact, but B-tree pages are corrupt (%s); nothing was "
			"written to the file and nothing is lost: copy the data directory, then repair "
			"it with 'sqlite3 %s VACUUM' or, in an ensemble, with --set-aside",
			db->path, line != NULL ? line + 1 : text, db->path);
		if (ret_err != NULL)
			*ret_err = *e;
	}
	(void)sqlite3_finalize(s);
	if (db->pages_checked || e->code != 0)
		return e->code;
	return store_db_fail(db, rc, "cannot check its pages", ret_err);
}

int store_db_begin(struct store_db *db, struct rt_err *ret_err)
{
	ASSERT(!db->vfs->read_only);
	if (db->err.code != 0) {
		if (ret_err != NULL)
			*ret_err = db->err;
		return db->err.code;
	}
	if (db->sql == NULL) {
		if (!db->options.create)
			return rt_err_set(ret_err, PANDO_ENOENT, "%s: does not exist", db->path);
		int rc = store_db_connect(db, true, ret_err);
		if (rc != 0)
			return rc;
	}
	/* From here on the connection stays: in the WAL there may be frames, up to a commit that
	 * failed at its sync, which this one takes for not written and a new one would take for a
	 * transaction. */
	db->vfs->failed_what = NULL;
	int rc = db->found && !db->pages_checked ? check_pages(db, ret_err) : 0;
	/* A frame behind a recovered WAL may share a block with its last commit, which may have been
	 * checkpointed. A torn write would then end the WAL earlier, and its old pages would hide the
	 * file's. After a checkpoint, SQLite begins a new WAL instead. */
	if (rc == 0 && db->wal_recovered)
		rc = store_db_checkpoint(db, false, ret_err);
	if (rc != 0)
		return rc;
	db->wal_written_at_begin = db->vfs->wal_written_bytes;
	rc = sqlite3_exec(db->sql, "BEGIN IMMEDIATE", NULL, NULL, NULL);
	if (rc == SQLITE_OK && lacks_tables(db))
		rc = make_tables(db);
	if (rc == SQLITE_OK)
		rc = make_statements(db);
	return rc == SQLITE_OK ? 0 : store_db_end(db, rc, &db->meta, ret_err);
}

int store_db_roll_back(struct store_db *db, struct rt_err *ret_err)
{
	int rc = 0;
	if (!sqlite3_get_autocommit(db->sql))
		rc = store_db_exec(db, "ROLLBACK", "rollback", ret_err);
	if (lacks_tables(db))
		store_db_drop_statements(db); /* their tables are gone again */
	return rc;
}

int store_db_end(struct store_db *db, int rc, const struct disk_meta *meta, struct rt_err *ret_err)
{
	struct disk_meta m = *meta;
	m.format = m.format < DISK_STATE_FORMAT ? DISK_STATE_FORMAT : m.format;
	if (rc == SQLITE_OK)
		rc = put_meta(db, &m);
	if (rc == SQLITE_OK)
		rc = sqlite3_exec(db->sql, "COMMIT", NULL, NULL, NULL);
	if (rc != SQLITE_OK) {
		rc = store_db_fail(db, rc, "transaction", ret_err);
		(void)store_db_roll_back(db, NULL);
		/* what did not fit is in the way of the checkpoint that makes room */
		if (rc == PANDO_ENOSPC)
			store_db_vfs_cut_wal(db->vfs, db->wal_end);
		return rc;
	}
	db->found = true;
	db->pages_checked = true;
	db->meta = m;
	db->staged = m.format == STORE_DB_FORMAT_STAGED;
	memset(db->lacks, 0, sizeof db->lacks);
	db->status.transactions++;
	store_db_measure(db);
	return 0;
}

static int write_in_place(struct store_db *db, const struct store_cut *cut, uint64_t wal_bytes,
	struct rt_err *ret_err)
{
	ASSERT(!db->found || (uint64_t)store_cut_mark(cut)->zxid >= db->meta.applied_index);
	int rc = store_db_merge_all(db, ret_err);
	if (rc == 0)
		rc = store_db_begin(db, ret_err);
	if (rc != 0)
		return rc;
	struct disk_meta m = meta_of(db, store_cut_mark(cut));
	return store_db_end(db, write_rows(db, cut, NULL, wal_bytes), &m, ret_err);
}

int store_db_write_staged(struct store_db *db, const struct store_cut *cut, uint64_t wal_bytes,
	struct rt_err *ret_err)
{
	struct store_db_stage stage;
	int rc = db->found ? store_db_checkpoint(db, true, ret_err) : 0;
	if (rc == 0)
		rc = store_db_begin(db, ret_err);
	if (rc != 0)
		return rc;
	struct disk_meta m = meta_of(db, store_cut_mark(cut));
	m.format = STORE_DB_FORMAT_STAGED;
	rc = store_db_stage_init(db, &stage);
	if (rc == SQLITE_OK)
		rc = write_rows(db, cut, &stage, wal_bytes);
	rc = store_db_end(db, rc, &m, ret_err);
	store_db_stage_done(&stage);
	return rc;
}

int store_db_write(struct store_db *db, const struct store_cut *cut, struct rt_err *ret_err)
{
	return write_in_place(db, cut, UINT64_MAX, ret_err);
}

int store_db_write_within(struct store_db *db, const struct store_cut *cut, uint64_t wal_bytes,
	struct rt_err *ret_err)
{
	int rc = write_in_place(db, cut, wal_bytes, ret_err);
	if (rc != PANDO_ENOSPC || store_db_is_staged(db))
		return rc;
	return store_db_write_staged(db, cut, UINT64_MAX, ret_err);
}

/* For the first checkpoint after an open: with an empty WAL, SQLite has nothing to sync, but the
 * file may just have been put there, out of a backup. */
static int sync_file(struct store_db *db)
{
	sqlite3_file *file = store_db_vfs_main(db->vfs);
	return file->pMethods->xSync(file, SQLITE_SYNC_NORMAL);
}

int store_db_checkpoint(struct store_db *db, bool truncate, struct rt_err *ret_err)
{
	ASSERT(!db->vfs->read_only);
	if (db->err.code != 0) {
		if (ret_err != NULL)
			*ret_err = db->err;
		return db->err.code;
	}
	if (db->sql == NULL)
		return 0;
	ASSERT(sqlite3_get_autocommit(db->sql));
	uint64_t wal = store_db_vfs_wal_bytes(db->vfs);
	if (db->status.checkpointed_index == db->meta.applied_index && db->wal_frames == 0 &&
		!(truncate && wal != 0))
		return 0;
	int mode = truncate ? SQLITE_CHECKPOINT_TRUNCATE : SQLITE_CHECKPOINT_PASSIVE;
	int in_wal = 0, copied = 0;
	db->vfs->failed_what = NULL;
	/* All is looked at before any of it goes to the file: a start takes a damaged WAL for one that
	 * ends there, and a file that has more of it than that would be a mixture. */
	int rc = store_db_vfs_compare_wal(db->vfs, db->wal_end);
	if (rc == SQLITE_OK)
		rc = sqlite3_wal_checkpoint_v2(db->sql, "main", mode, &in_wal, &copied);
	if (rc == SQLITE_OK && in_wal != copied)
		rc = SQLITE_BUSY; /* cannot be: nobody else reads */
	if (rc == SQLITE_OK && db->status.checkpointed_index == 0)
		rc = sync_file(db);
	if (rc != SQLITE_OK)
		return store_db_fail(db, rc, "checkpoint", ret_err);
	db->status.checkpointed_index = db->meta.applied_index;
	db->wal_frames = 0;
	db->wal_recovered = false;
	if (mode == SQLITE_CHECKPOINT_TRUNCATE)
		db->wal_end = 0;
	store_db_measure(db);
	return 0;
}

int store_db_adopt(struct store_db *db, const struct store_log_ids *ids, struct rt_err *ret_err)
{
	ASSERT(db->found);
	struct disk_meta m = db->meta;
	memcpy(m.ensemble_id, ids->ensemble_id, sizeof m.ensemble_id);
	memcpy(m.folder_id, ids->folder_id, sizeof m.folder_id);
	m.server_id = ids->server_id;
	int rc = store_db_begin(db, ret_err);
	if (rc == 0)
		rc = store_db_end(db, SQLITE_OK, &m, ret_err);
	return rc != 0 ? rc : store_db_checkpoint(db, true, ret_err);
}
