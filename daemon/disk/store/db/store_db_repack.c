/* Repacks the table of nodes. SQLite merges a page with its neighbours only when it is two thirds
 * empty, and new nodes go to the end of the table, so deleting every second node frees nothing.
 * Deleting a run of rows and inserting them again in order fills their pages. */
#include "daemon/disk/store/db/store_db_int.h"
#include "schema/runtime/rt_mem.h"

/* At a third full, the pages of a run fit SQLite's cache: a run that is rolled back writes nothing. */
#define RUN_BYTES (STORE_DB_CACHE_KIB * 1024u / 4)
#define RUN_ROWS (RUN_BYTES / STORE_DB_ROW_BYTES)

struct run {
	uint64_t bytes;
	int64_t next_id; /* after the run; 0 at the end of the table */
	int column_count;
	uint32_t row_count;
	sqlite3_value *rows[RUN_ROWS][STORE_DB_COLUMNS_MAX];
};

static int gather(void *arg, sqlite3_value **columns, int count)
{
	struct run *run = arg;
	if (run->bytes >= RUN_BYTES) {
		run->next_id = sqlite3_value_int64(columns[0]);
		return 1;
	}
	uint64_t bytes = store_db_row_bytes(columns, count);
	run->bytes += bytes;
	if (bytes > RUN_BYTES / 8)
		return 0; /* nearly all of it is in pages of its own */
	ASSERT(run->row_count < RUN_ROWS && count <= STORE_DB_COLUMNS_MAX);
	sqlite3_value **row = run->rows[run->row_count++];
	run->column_count = count;
	for (int i = 0; i < count; i++) {
		row[i] = sqlite3_value_dup(columns[i]);
		if (row[i] == NULL)
			rt_panic(__FILE__, __LINE__, "out of memory");
	}
	return 0;
}

static int rewrite(struct store_db *db, int64_t from, struct run *run)
{
	int stopped = 0;
	int rc = store_db_scan(db, STORE_TABLE_NODES, from, gather, run, &stopped);
	if (stopped != 0)
		rc = SQLITE_OK;
	for (uint32_t i = 0; rc == SQLITE_OK && i < run->row_count; i++)
		rc = store_db_step_with(db->drop[STORE_TABLE_NODES], run->rows[i], 1);
	for (uint32_t i = 0; rc == SQLITE_OK && i < run->row_count; i++)
		rc = store_db_step_with(
			db->put[STORE_TABLE_NODES], run->rows[i], run->column_count);
	return rc;
}

int store_db_repack(struct store_db *db, int64_t *inout_id, struct rt_err *ret_err)
{
	ASSERT(db->found && !store_db_is_staged(db));
	int rc = store_db_begin(db, ret_err);
	if (rc != 0)
		return rc;
	struct run *run = rt_calloc(1, sizeof *run);
	uint64_t free_before = store_db_free_pages(db);
	rc = rewrite(db, *inout_id, run);
	if (rc == SQLITE_OK && store_db_free_pages(db) <= free_before)
		rc = store_db_roll_back(db, ret_err);
	else
		rc = store_db_end(db, rc, &db->meta, ret_err);
	if (rc == 0)
		*inout_id = run->next_id;
	for (uint32_t row = 0; row < run->row_count; row++)
		for (int i = 0; i < run->column_count; i++)
			sqlite3_value_free(run->rows[row][i]);
	rt_free(run);
	return rc;
}
