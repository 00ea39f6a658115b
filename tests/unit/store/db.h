/* What the tests of the state file share. */
#ifndef PANDO_TESTS_UNIT_DB_H
#define PANDO_TESTS_UNIT_DB_H

#include "daemon/disk/store/db/store_db.h"
#include "tests/lib/c/db_model.h"
#include "tests/lib/c/sim_vfs.h"
#include "tests/unit/unit.h"

#define PATH "/data/" STORE_DB_NAME
#define WAL STORE_DB_NAME "-wal"
#define DATA 200 /* bytes of a node, at most; names and lists take less */

#define OK(call) ok((call), &err, __LINE__)

static struct rt_err err; /* what OK calls fill */

static inline void ok(int rc, const struct rt_err *e, int line)
{
	if (rc != 0)
		ck_abort_msg("line %d: %d: %s", line, rc, e->text);
}

static inline struct store_db_options options_of(const char *vfs)
{
	struct store_db_options o = { .create = true, .vfs = vfs, .slice_bytes = 8192 };
	memset(o.ids.ensemble_id, 0xe1, sizeof o.ids.ensemble_id);
	memset(o.ids.folder_id, 0xf1, sizeof o.ids.folder_id);
	o.ids.server_id = 3;
	return o;
}

/* Opens and loads; *ret_index is 0 when nothing was found. PANDO_ECORRUPT also for a wrong digest.
 * */
static inline int read_back(const char *path, const struct store_db_options *o, uint64_t *ret_index)
{
	struct store_db *db;
	struct store_db_meta meta;
	struct store_db_counts counts;
	uint64_t digest = 0;
	int rc = store_db_open(path, o, &db, &meta, &err);
	if (rc != 0)
		return rc;
	rc = store_db_load(db, &db_model_sum, &digest, &counts, &err);
	store_db_close(db);
	*ret_index = meta.found ? meta.meta.applied_index : 0;
	if (rc == 0 && meta.found && digest != meta.meta.digest)
		return rt_err_set(&err, PANDO_ECORRUPT, "wrong digest at %llu",
			(unsigned long long)*ret_index);
	return rc;
}

static inline struct store_db *must_open(
	const char *path, const struct store_db_options *o, struct store_db_meta *ret_meta)
{
	struct store_db *db;
	OK(store_db_open(path, o, &db, ret_meta, &err));
	return db;
}

/* A disk with a file after so many transactions, the last of them only in the WAL when not
 * checkpointed. */
static inline void make_disk(
	struct sim_disk *d, uint64_t seed, size_t transactions, bool checkpoint)
{
	struct sim_vfs v;
	struct db_model m;
	struct store_db_meta meta;
	sim_disk_init(d);
	sim_vfs_init(&v, d);
	db_model_init(&m, seed, DATA);
	struct store_db_options o = options_of(v.name);
	struct store_db *db = must_open(PATH, &o, &meta);
	ck_assert(!meta.found);
	for (size_t i = 0; i < transactions; i++) {
		struct store_cut *cut = db_model_step(&m, 30);
		OK(store_db_write(db, cut, &err));
		store_cut_free(cut);
	}
	if (checkpoint)
		OK(store_db_checkpoint(db, true, &err));
	store_db_close(db);
	db_model_done(&m);
	sim_vfs_done(&v);
}

/* As another program would. */
static inline void sql_on(const char *vfs, const char *sql)
{
	sqlite3 *c;
	ck_assert_int_eq(sqlite3_open_v2(PATH, &c, SQLITE_OPEN_READWRITE, vfs), SQLITE_OK);
	char *text = NULL;
	int rc = sqlite3_exec(c, "PRAGMA locking_mode = EXCLUSIVE", NULL, NULL, &text);
	if (rc == SQLITE_OK)
		rc = sqlite3_exec(c, sql, NULL, NULL, &text);
	if (rc != SQLITE_OK)
		ck_abort_msg("%s: %s", sql, text);
	sqlite3_close(c);
}

#endif
