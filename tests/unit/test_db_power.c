/* The state file when the power fails during a start, and garbles the blocks being written. */
#include <errno.h>

#include "tests/unit/db.h"

/* The WAL keeps its commits after a checkpoint. If a start damaged the later ones, the earlier ones
 * would hide the newer pages of the file, whose entries the log may no longer have. */
START_TEST(test_a_start_does_not_endanger_a_checkpoint)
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
END_TEST

int main(void)
{
	Suite *suite = suite_create("db_power");
	TCase *tc = tcase_create("db_power");
	tcase_set_timeout(tc, 0);
	tcase_add_test(tc, test_a_start_does_not_endanger_a_checkpoint);
	suite_add_tcase(suite, tc);
	return unit_run(suite);
}
