/* How much space the state file takes: staged rows, shrinking, repacking and the conversion of an
 * old file, each with failures throughout. */
#include <errno.h>

#include "daemon/disk/store/db/store_convert.h"
#include "daemon/disk/store/db/store_copy.h"
#include "daemon/disk/store/db/store_db_int.h"
#include "tests/unit/store/db.h"

#define NODES 4000
#define NODE_BYTES 900u
#define WAL_BYTES (64u << 10)

struct rig {
	struct sim_disk disk;
	struct sim_vfs vfs;
	struct store_fs fs;
	struct store_db_options options;
	struct store_db *db;
	struct db_model model;
	uint64_t written_index; /* of the last write that succeeded */
};

static void reopen(struct rig *r)
{
	struct store_db_meta meta;
	store_db_close(r->db);
	r->db = must_open(PATH, &r->options, &meta);
}

static void rig_init(struct rig *r)
{
	memset(r, 0, sizeof *r);
	sim_disk_init(&r->disk);
	sim_vfs_init(&r->vfs, &r->disk);
	r->fs = sim_disk_fs(&r->disk);
	r->options = options_of(r->vfs.name);
	r->options.slice_bytes = 0;
	r->options.cache_kib = 64;
	db_model_init(&r->model, 1, 6000);
	reopen(r);
}

static void rig_done(struct rig *r)
{
	store_db_close(r->db);
	db_model_done(&r->model);
	sim_vfs_done(&r->vfs);
	sim_disk_done(&r->disk);
}

static struct store_db_status status_of(const struct rig *r)
{
	struct store_db_status st;
	store_db_status(r->db, &st);
	return st;
}

/* ---- sizes ---- */

/* Changes the nodes with odd and with even ids, and returns the digest of those that are left. */
static uint64_t change_all(struct rig *r, enum change_kind odd, enum change_kind even, bool null)
{
	struct feed_batch b;
	uint64_t digest = 0;
	feed_init(&b);
	b.last_zxid = ++r->model.mark.zxid;
	for (int64_t id = 1; id <= NODES; id++) {
		enum change_kind kind = id % 2 != 0 ? odd : even;
		struct disk_nodes n = { .id = id, .name = rt_slice_str("n"), .pzxid = b.last_zxid };
		if (!null)
			n.data = rt_slice_of(r->model.bytes + id, NODE_BYTES);
		db_model_tell_node(&b, kind, &n);
		if (kind != CHANGE_DELETED)
			ck_assert_int_eq(db_model_sum.node(&digest, &n), 0);
	}
	b.mark = r->model.mark;
	store_fold_add(r->model.fold, &b);
	feed_done(&b);
	struct store_cut *cut = store_fold_cut(r->model.fold);
	OK(store_db_write_within(r->db, cut, WAL_BYTES, &err));
	store_cut_free(cut);
	return digest;
}

static void fill(struct rig *r)
{
	rig_init(r);
	(void)change_all(r, CHANGE_CREATED, CHANGE_CREATED, false);
	ck_assert(!store_db_is_staged(r->db));
	OK(store_db_checkpoint(r->db, true, &err));
}

static uint64_t digest_of(const struct rig *r)
{
	struct store_db_counts counts;
	uint64_t digest = 0;
	OK(store_db_load(r->db, &db_model_sum, &digest, &counts, &err));
	return digest;
}

struct peak {
	const struct sim_disk *disk;
	uint64_t bytes;
};

static void note_peak(void *arg)
{
	struct peak *p = arg;
	uint64_t bytes = sim_disk_size(p->disk);
	p->bytes = bytes > p->bytes ? bytes : p->bytes;
}

static void repack_all(struct rig *r)
{
	for (int64_t id = INT64_MIN; id != 0;)
		OK(store_db_repack(r->db, &id, &err));
	OK(store_db_checkpoint(r->db, true, &err));
}

TEST(test_a_batch_that_touches_every_page_needs_little_space, .to = 2)
{
	struct rig r;
	fill(&r);
	uint64_t before = sim_disk_size(&r.disk);
	struct peak peak = { .disk = &r.disk };
	r.disk.before_op = note_peak;
	r.disk.before_arg = &peak;
	uint64_t digest = change_all(&r, CHANGE_DELETED, CHANGE_DATA, _i == 1);
	ck_assert(store_db_is_staged(r.db));
	while (store_db_is_staged(r.db)) {
		ck_assert_uint_eq(digest_of(&r), digest);
		OK(store_db_merge(r.db, WAL_BYTES, &err));
	}
	ck_assert_uint_lt(peak.bytes - before, before / 10);
	repack_all(&r);
	ck_assert_uint_lt(sim_disk_size(&r.disk), before * 55 / 100);
	ck_assert_uint_eq(digest_of(&r), digest);
	rig_done(&r);
}

TEST(test_repacking_full_pages_writes_nothing)
{
	struct rig r;
	fill(&r);
	r.options.cache_kib = 0;
	reopen(&r);
	repack_all(&r);
	ck_assert_uint_eq(status_of(&r).wal_written_bytes, 0);
	rig_done(&r);
}

TEST(test_a_snapshot_has_neither_staged_rows_nor_free_pages)
{
	struct rig r;
	struct store_copy *copy = NULL;
	struct store_copy_status st;
	uint8_t user_version[4];
	fill(&r);
	(void)change_all(&r, CHANGE_DELETED, CHANGE_DELETED, false);
	ck_assert(store_db_is_staged(r.db));
	OK(store_copy_new(r.db, &r.fs, "/data", &copy, &err));
	store_copy_status(copy, &st);
	ck_assert_uint_lt(st.bytes, 64u << 10);
	OK(store_copy_read(copy, 60, user_version, sizeof user_version, &err));
	ck_assert_uint_eq(rt_load32(user_version), DISK_STATE_FORMAT);
	store_copy_free(copy);
	rig_done(&r);
}

TEST(test_batches_are_staged_on_top_of_a_merge)
{
	struct rig r;
	rig_init(&r);
	for (int round = 0; round < 60; round++) {
		struct store_cut *cut = db_model_step(&r.model, 15);
		OK(store_db_write_staged(r.db, cut, UINT64_MAX, &err));
		store_cut_free(cut);
		ck_assert_uint_eq(digest_of(&r), r.model.mark.digest);
		OK(store_db_merge(r.db, round % 10 == 9 ? UINT64_MAX : 0, &err));
		ck_assert_uint_eq(digest_of(&r), r.model.mark.digest);
	}
	rig_done(&r);
}

/* ---- failures ---- */

/* convert may be NULL. */
static int write_some(struct rig *r, uint64_t wal_bytes, struct store_convert *convert)
{
	struct store_cut *cut = db_model_step(&r->model, 25);
	int rc = store_db_write_within(r->db, cut, wal_bytes, &err);
	if (rc == 0)
		r->written_index = (uint64_t)store_cut_mark(cut)->zxid;
	if (rc == 0 && convert != NULL)
		rc = store_convert_write(convert, cut, wal_bytes, &err);
	store_cut_free(cut);
	return rc;
}

static int stage_merge_and_repack(struct rig *r)
{
	int rc = write_some(r, 0, NULL);
	ck_assert(rc != 0 || store_db_is_staged(r->db));
	while (rc == 0 && store_db_is_staged(r->db))
		rc = store_db_merge(r->db, WAL_BYTES / 2, &err);
	for (int64_t id = INT64_MIN; rc == 0 && id != 0;)
		rc = store_db_repack(r->db, &id, &err);
	return rc != 0 ? rc : store_db_checkpoint(r->db, true, &err);
}

static int convert_while_writing(struct rig *r)
{
	struct store_convert *c = NULL;
	struct store_db_meta meta;
	ck_assert(!status_of(r).shrinks);
	int rc = store_convert_new(r->db, &r->fs, "/data", &c, &err);
	while (rc == 0 && !store_convert_is_complete(c)) {
		rc = store_convert_step(c, 40000, &err);
		if (rc == 0)
			rc = write_some(r, UINT64_MAX, c);
	}
	if (rc == 0)
		rc = store_convert_finish(c, &err);
	if (rc == 0) {
		store_db_close(r->db);
		r->db = NULL;
		rc = store_convert_install(c, &err);
	}
	store_convert_free(c);
	if (rc == 0)
		rc = store_db_open(PATH, &r->options, &r->db, &meta, &err);
	ck_assert(rc != 0 || status_of(r).shrinks);
	return rc != 0 ? rc : write_some(r, UINT64_MAX, NULL);
}

/* False if the work was over before that operation. */
static bool fail_at(uint64_t op, bool converts, bool crashes)
{
	struct rig r;
	struct rt_rand rand;
	rt_rand_seed(&rand, op);
	rig_init(&r);
	OK(write_some(&r, UINT64_MAX, NULL));
	OK(write_some(&r, UINT64_MAX, NULL));
	if (converts) {
		store_db_close(r.db);
		r.db = NULL;
		sql_on(r.vfs.name, "PRAGMA temp_store = MEMORY; PRAGMA auto_vacuum = NONE; VACUUM");
		reopen(&r);
	}
	r.disk.fail_at = r.disk.ops + op;
	r.disk.fail_rc = crashes ? -EIO : -ENOSPC;
	r.disk.fail_all = r.disk.halts = crashes;
	int rc = converts ? convert_while_writing(&r) : stage_merge_and_repack(&r);
	bool failed = r.disk.ops >= r.disk.fail_at;
	ck_assert_msg(failed || rc == 0, "%s", err.text);
	while (rc == PANDO_ENOSPC && r.db != NULL && store_db_is_staged(r.db))
		OK(store_db_merge(r.db, WAL_BYTES, &err));
	store_db_close(r.db);
	r.db = NULL;
	sim_disk_crash(&r.disk, &(struct sim_crash){ .keep = SIM_KEEP_RANDOM, .rand = &rand });
	uint64_t index = 0;
	OK(read_back(PATH, &r.options, &index));
	ck_assert_uint_ge(index, r.written_index);
	rig_done(&r);
	return failed;
}

TEST(test_no_failure_loses_anything, .to = 4)
{
	uint64_t op = 1, stride = (_i & 1) != 0 ? 1 : 7; /* the steps of a merge are much alike */
	while (fail_at(op, (_i & 1) != 0, (_i & 2) != 0))
		op += stride;
	ck_assert_uint_gt(op, 50);
}

/* Small writes are gathered, so SQLite takes them for done before the disk has seen them. */
TEST(test_a_write_that_a_full_disk_holds_up_outlives_a_truncation)
{
	struct sim_disk disk;
	struct sim_vfs vfs;
	struct store_db_meta meta;
	make_disk(&disk, 1, 2, false);
	sim_vfs_init(&vfs, &disk);
	struct store_db_options options = options_of(vfs.name);
	struct store_db *db = must_open(PATH, &options, &meta);
	sqlite3_file *wal = store_db_vfs_wal(db->vfs);
	sqlite3_int64 end = (sqlite3_int64)store_db_vfs_wal_bytes(db->vfs);
	char kept[5] = "";

	disk.full = true;
	OK(wal->pMethods->xWrite(wal, "kept, cut", 9, end));
	ck_assert_int_eq(wal->pMethods->xTruncate(wal, end + 4), SQLITE_FULL);
	disk.full = false;
	OK(wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL));
	OK(wal->pMethods->xRead(wal, kept, 4, end));
	ck_assert_str_eq(kept, "kept");

	store_db_close(db);
	sim_vfs_done(&vfs);
	sim_disk_done(&disk);
}
