/* The state file when the power fails during a start or the write after it, and garbles the blocks
 * being written. */
#include <errno.h>

#include "daemon/disk/store/db/store_copy.h"
#include "tests/unit/store/db.h"

/* The WAL keeps its commits after a checkpoint. If a start corrupted the later ones, the earlier ones
 * would hide the newer pages of the file, whose entries the log may no longer have. */
TEST(test_a_start_does_not_endanger_a_checkpoint)
{
	struct sim_disk before;
	struct sim_vfs vfs;
	struct store_db_meta meta;
	struct rt_rand rand;
	rt_rand_seed(&rand, 1);
	make_disk(&before, 1, 6, false);
	sim_vfs_init(&vfs, &before);
	struct store_db_options options = options_of(vfs.name);
	struct store_db *db = must_open(PATH, &options, &meta);
	OK(store_db_checkpoint(db, false, &err));
	store_db_close(db);
	sim_vfs_done(&vfs);
	uint64_t checkpointed = meta.meta.applied_index;

	bool interrupted = true;
	for (uint64_t step = 1; interrupted; step++) {
		struct sim_disk disk;
		sim_disk_copy(&disk, &before);
		sim_vfs_init(&vfs, &disk);
		options = options_of(vfs.name);
		disk.fail_at = disk.ops + step;
		disk.fail_rc = -EIO;
		disk.fail_all = disk.halts = true;
		if (store_db_open(PATH, &options, &db, &meta, &err) == 0) {
			interrupted = store_db_checkpoint(db, false, &err) != 0;
			store_db_close(db);
		}
		sim_disk_crash(
			&disk, &(struct sim_crash){ .keep = SIM_KEEP_GARBLED, .rand = &rand });
		uint64_t index = 0;
		OK(read_back(PATH, &options, &index));
		ck_assert_uint_eq(index, checkpointed);
		sim_vfs_done(&vfs);
		sim_disk_done(&disk);
	}
	sim_disk_done(&before);
}

/* Opens the file and writes the cut, until the disk stops at that step. False if it got through. */
static bool interrupt_write(struct sim_disk *disk, const struct store_db_options *options,
	const struct store_cut *cut, uint64_t step)
{
	struct store_db *db;
	struct store_db_meta meta;
	disk->fail_at = disk->ops + step;
	disk->fail_rc = -EIO;
	disk->fail_all = disk->halts = true;
	if (store_db_open(PATH, options, &db, &meta, &err) != 0)
		return true;
	store_db_continue_wal(db);
	bool interrupted = store_db_write(db, cut, &err) != 0;
	store_db_close(db);
	return interrupted;
}

/* A power failure takes the padding behind the WAL's last commit, and undoes a truncation. A frame
 * that is appended then shares its block with that commit. In the last case the padding is there. */
TEST(test_the_first_write_does_not_endanger_a_checkpoint, .to = 3)
{
	const struct sim_crash lose_unsynced = { .keep = SIM_KEEP_NONE };
	struct sim_disk before;
	struct sim_vfs vfs;
	struct store_db_meta meta;
	struct db_model model;
	struct rt_rand rand;
	rt_rand_seed(&rand, 1);
	make_disk(&before, 1, 6, false);
	db_model_init(&model, 1, DATA);
	for (int i = 0; i < 6; i++)
		store_cut_free(db_model_step(&model, 30));
	struct store_cut *cut = db_model_step(&model, 30);
	if (_i < 2)
		sim_disk_crash(&before, &lose_unsynced);
	sim_vfs_init(&vfs, &before);
	struct store_db_options options = options_of(vfs.name);
	struct store_db *db = must_open(PATH, &options, &meta);
	store_db_continue_wal(db);
	ck_assert(store_copy_is_instant(db) == (_i == 2));
	OK(store_db_checkpoint(db, _i == 1, &err));
	store_db_close(db);
	sim_vfs_done(&vfs);
	sim_disk_crash(&before, &lose_unsynced);

	bool interrupted = true;
	for (uint64_t step = 1; interrupted; step++) {
		struct sim_disk disk;
		sim_disk_copy(&disk, &before);
		sim_vfs_init(&vfs, &disk);
		options = options_of(vfs.name);
		interrupted = interrupt_write(&disk, &options, cut, step);
		sim_disk_crash(
			&disk, &(struct sim_crash){ .keep = SIM_KEEP_GARBLED, .rand = &rand });
		uint64_t index = 0;
		OK(read_back(PATH, &options, &index));
		ck_assert_uint_ge(index, interrupted ? meta.meta.applied_index
						     : (uint64_t)store_cut_mark(cut)->zxid);
		sim_vfs_done(&vfs);
		sim_disk_done(&disk);
	}
	store_cut_free(cut);
	db_model_done(&model);
	sim_disk_done(&before);
}

/* A file without tables is made again, which commits to its WAL. The rollback of a write that does not fit has to
 * leave that commit, and the WAL's header with it. */
TEST(test_a_file_that_is_made_again_keeps_its_wal)
{
	struct sim_disk disk;
	struct sim_vfs vfs;
	struct store_db_meta meta;
	struct db_model model;
	sim_disk_init(&disk);
	sim_vfs_init(&vfs, &disk);
	db_model_init(&model, 1, DATA);
	struct store_cut *cut = db_model_step(&model, 30);
	struct store_db_options options = options_of(vfs.name);
	struct store_fs fs = sim_disk_fs(&disk);
	fs.ops->close(fs.ctx, fs.ops->create(fs.ctx, SIM_FILES_MAX, "state.db"));
	sql_on(vfs.name, "PRAGMA auto_vacuum = FULL; PRAGMA journal_mode = WAL");

	struct store_db *db = must_open(PATH, &options, &meta);
	ck_assert(!meta.found);
	OK(store_db_write_within(db, cut, 0, &err));
	ck_assert(store_db_is_staged(db));
	store_db_close(db);
	sim_disk_crash(&disk, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	uint64_t index = 0;
	OK(read_back(PATH, &options, &index));
	ck_assert_uint_eq(index, (uint64_t)store_cut_mark(cut)->zxid);

	store_cut_free(cut);
	db_model_done(&model);
	sim_vfs_done(&vfs);
	sim_disk_done(&disk);
}
