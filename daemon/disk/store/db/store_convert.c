/* Copies a state file's rows to a new file. See store_convert.h. */
#include "daemon/disk/store/db/store_convert.h"

#include "daemon/disk/store/db/store_copy.h"
#include "daemon/disk/store/db/store_db_int.h"
#include "schema/runtime/rt_mem.h"

struct store_convert {
	struct store_db *from;
	struct store_db *to;
	struct store_take *files;
	int table; /* with next_id, the first row that has not been copied */
	int64_t next_id;
};

int store_convert_new(struct store_db *db, const struct store_fs *fs, const char *dir,
	struct store_convert **ret, struct rt_err *ret_err)
{
	ASSERT(db->found && !store_db_is_staged(db));
	struct store_convert *c = rt_alloc(sizeof *c);
	*c = (struct store_convert){ .from = db, .next_id = INT64_MIN };
	int rc = store_take_new(fs, dir, &c->files, ret_err);
	if (rc == 0)
		rc = store_take_create(c->files, &db->options, &c->to, ret_err);
	if (rc == 0)
		rc = store_db_begin(c->to, ret_err);
	if (rc == 0)
		rc = store_db_end(c->to, SQLITE_OK, &db->meta, ret_err);
	if (rc == 0)
		*ret = c;
	else
		store_convert_free(c);
	return rc;
}

void store_convert_free(struct store_convert *c)
{
	if (c == NULL)
		return;
	store_db_close(c->to);
	store_take_free(c->files);
	rt_free(c);
}

struct step {
	struct store_convert *convert;
	uint64_t bytes, bytes_max;
	int put_rc;
};

static int copy_row(void *arg, sqlite3_value **columns, int count)
{
	struct step *s = arg;
	struct store_convert *c = s->convert;
	c->next_id = sqlite3_value_int64(columns[0]);
	if (s->bytes > s->bytes_max)
		return 1;
	s->bytes += store_db_row_bytes(columns, count);
	s->put_rc = store_db_step_with(c->to->put[c->table], columns, count);
	return s->put_rc != SQLITE_OK;
}

int store_convert_step(struct store_convert *c, uint64_t bytes, struct rt_err *ret_err)
{
	ASSERT(c->to->meta.applied_index == c->from->meta.applied_index);
	struct step s = { .convert = c, .bytes_max = bytes };
	int rc = store_db_begin(c->to, ret_err);
	if (rc != 0)
		return rc;
	c->from->vfs->failed_what = NULL;
	for (; c->table < STORE_TABLES; c->table++, c->next_id = INT64_MIN) {
		int stopped = 0;
		rc = store_db_scan(c->from, c->table, c->next_id, copy_row, &s, &stopped);
		if (stopped != 0)
			break;
		if (rc != SQLITE_OK)
			return store_db_fail(c->from, rc, "cannot read its rows", ret_err);
	}
	rc = store_db_end(c->to, s.put_rc, &c->to->meta, ret_err);
	return rc != 0 ? rc : store_db_checkpoint(c->to, false, ret_err);
}

int store_convert_write(struct store_convert *c, const struct store_cut *cut, uint64_t wal_bytes,
	struct rt_err *ret_err)
{
	int rc = store_db_write_within(c->to, cut, wal_bytes, ret_err);
	if (rc == 0)
		rc = store_db_merge_all(c->to, ret_err);
	return rc != 0 ? rc : store_db_checkpoint(c->to, true, ret_err);
}

uint64_t store_convert_bytes(const struct store_convert *c) { return c->to->status.file_bytes; }

bool store_convert_is_complete(const struct store_convert *c) { return c->table == STORE_TABLES; }

int store_convert_finish(struct store_convert *c, struct rt_err *ret_err)
{
	ASSERT(store_convert_is_complete(c));
	ASSERT(c->to->meta.applied_index == c->from->meta.applied_index);
	int rc = store_db_checkpoint(c->to, true, ret_err);
	return rc != 0 ? rc : store_db_checkpoint(c->from, true, ret_err);
}

int store_convert_install(struct store_convert *c, struct rt_err *ret_err)
{
	store_db_close(c->to);
	c->to = c->from = NULL;
	return store_take_replace(c->files, ret_err);
}
