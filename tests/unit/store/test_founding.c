/* The data directory of a founder with db.autocreate=false. */
#include <errno.h>

#include "daemon/disk/data/data_int.h"
#include "tests/lib/c/sim_vfs.h"
#include "tests/unit/unit.h"

#define FOLDER "/none/data"

static struct rt_err err;

static void configure(struct run_conf *conf)
{
	run_conf_defaults(conf);
	free(conf->data_dir);
	conf->data_dir = strdup(FOLDER);
	conf->log_segment_bytes = 32768;
	conf->peer_port = 1;
	conf->db_autocreate = false;
	conf->member_count = 3;
	conf->members = calloc(3, sizeof *conf->members);
	for (uint32_t i = 0; i < 3; i++)
		conf->members[i] = (struct run_conf_member){ .id = i + 1, .text = strdup("a:1:1") };
}

/* Starts, and founds that ensemble on a disk that fails from that operation on; 0 for never. */
static int found_ensemble(struct sim_disk *d, uint8_t ensemble, uint64_t failing_op)
{
	static struct data data;
	struct run_conf conf;
	struct sim_vfs vfs;
	struct store_fs fs = sim_disk_fs(d);
	configure(&conf);
	sim_vfs_init(&vfs, d);
	data_init(&data, &conf, &fs, NULL);
	data.vfs = vfs.name;
	ck_assert_int_eq(start_recover(&data, &err), 0);
	ck_assert(data.needs_ensemble);
	ck_assert(start_may_found(&data));
	d->fail_at = failing_op != 0 ? d->ops + failing_op : 0;
	d->fail_rc = -ENOSPC;
	d->fail_all = true;
	int rc = start_begin(&data, (uint8_t[STORE_LOG_ID_BYTES]){ ensemble }, false, &err);
	data_done(&data);
	sim_vfs_done(&vfs);
	run_conf_done(&conf);
	d->fail_at = 0;
	return rc;
}

TEST(test_an_empty_directory_may_found_only_with_its_initialize_file)
{
	static struct data data;
	struct run_conf conf;
	struct sim_disk d;
	configure(&conf);
	sim_disk_init(&d);
	struct store_fs fs = sim_disk_fs(&d);
	data_init(&data, &conf, &fs, NULL);

	ck_assert(!start_may_found(&data));
	ck_assert_int_eq(folder_mark(&fs, FOLDER, FOLDER_INITIALIZE_NAME, 0, &err), 0);
	ck_assert(start_may_found(&data));

	data_done(&data);
	sim_disk_done(&d);
	run_conf_done(&conf);
}

/* The first founding uses up the initialize file and comes to nothing. The second has to replace its log. */
TEST(test_a_founder_that_cannot_replace_its_log_may_still_found)
{
	uint64_t op = 0;
	for (int rc = -1; rc != 0;) {
		struct sim_disk d;
		sim_disk_init(&d);
		struct store_fs fs = sim_disk_fs(&d);
		ck_assert_int_eq(folder_mark(&fs, FOLDER, FOLDER_INITIALIZE_NAME, 0, &err), 0);
		ck_assert_int_eq(found_ensemble(&d, 1, 0), 0);
		ck_assert(!sim_disk_has(&d, FOLDER_INITIALIZE_NAME));
		rc = found_ensemble(&d, 2, ++op);
		ck_assert_int_eq(found_ensemble(&d, 3, 0), 0);
		sim_disk_done(&d);
	}
	ck_assert_uint_gt(op, 5);
}
