/* The log and store workers on a full disk, driven step by step with a simulated disk and clock. */
#include "tests/unit/unit.h"

#include <string.h>

#include "daemon/disk/data/data_int.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/db_model.h"
#include "tests/lib/c/sim_vfs.h"

#define SEGMENT_BYTES 16384
#define ENTRIES 40 /* more than a segment holds */
#define OK(call) ck_assert_int_eq((call), 0)

static struct sim_disk disk;
static struct sim_vfs vfs;
static struct store_fs fs;
static struct run_conf conf;
static struct data data;
static struct log_worker *log_worker;
static struct store_worker *store_worker;
static struct rt_err err;
static int64_t now_ms;

/* What the core has been told. */
static uint64_t durable_write;
static int full_at_first_reply; /* -1 before there is one */
static int pieces, chunks_before_flush_ended;

/* These replace os_clock.c. */
int64_t run_now_ms(void) { return now_ms; }
int64_t run_now_us(void) { return now_ms * 1000; }
int64_t run_wall_ms(void) { return now_ms; }

static void post(void *arg, enum data_queue to, struct run_letter *letter)
{
	if (to == DATA_TO_CORE && full_at_first_reply < 0)
		full_at_first_reply = atomic_load(&data.gauges.disk_full);
	if (to == DATA_TO_CORE && letter->kind == CORE_DURABLE)
		durable_write = ((struct core_durable *)letter)->write;
	if (to == DATA_TO_CORE && letter->kind == CORE_PIECE)
		pieces += ((struct core_piece *)letter)->piece.bytes.len > 0;
	if (to == DATA_TO_CORE && letter->kind == CORE_STORED)
		chunks_before_flush_ended = pieces;
	letter->next = NULL;
	data_letters_free(to, letter);
}

static void begin(void)
{
	now_ms = 1000000;
	durable_write = 0;
	full_at_first_reply = -1;
	sim_disk_init(&disk);
	sim_vfs_init(&vfs, &disk);
	fs = sim_disk_fs(&disk);
	run_conf_defaults(&conf);
	free(conf.data_dir);
	conf.data_dir = strdup("/none/data");
	conf.log_segment_bytes = SEGMENT_BYTES;
	data_init(&data, &conf, &fs, &(struct data_hooks){ .post = post });
	data.vfs = vfs.name;
	OK(start_recover(&data, &err));
	log_worker = log_worker_new(&data);
	store_worker = store_worker_new(&data);
}

static void end(void)
{
	log_worker_free(log_worker);
	store_worker_free(store_worker);
	data_done(&data);
	run_conf_done(&conf);
	sim_vfs_done(&vfs);
	sim_disk_done(&disk);
}

static struct run_letter *message(int kind)
{
	struct run_letter *letter = rt_calloc(1, sizeof *letter);
	letter->kind = kind;
	return letter;
}

/* Write number 1: entries 1 to ENTRIES. */
static struct run_letter *large_write(void)
{
	static const uint8_t payload[500];
	struct log_persist *job = rt_calloc(1, sizeof *job + ENTRIES * sizeof job->records[0]);
	job->letter.kind = LOG_PERSIST;
	job->write = 1;
	job->count = ENTRIES;
	for (uint64_t i = 0; i < ENTRIES; i++)
		job->records[i] = (struct store_log_record){ .kind = DISK_RECORD_KIND_ENTRY,
			.term = 1,
			.index = i + 1,
			.payload = rt_slice_of(payload, sizeof payload) };
	return &job->letter;
}

/* Runs the log worker whenever it asks to for so long, or until it stops or fails. */
static int run_log(int64_t ms)
{
	int64_t until_ms = now_ms + ms;
	for (int steps = 0; !log_worker_stopped(log_worker); steps++) {
		int64_t wake_ms = log_worker_wake_at_ms(log_worker);
		ck_assert_msg(steps < 1000, "the worker spins");
		if (wake_ms > until_ms)
			break;
		now_ms = wake_ms > now_ms ? wake_ms : now_ms;
		int rc = log_worker_turn(log_worker, NULL, &err);
		if (rc != 0)
			return rc;
	}
	now_ms = until_ms;
	return 0;
}

TEST_CASE("workers", .setup = begin, .teardown = end);

TEST(test_a_write_waits_for_space_and_is_logged_once)
{
	struct store_log_status status;
	disk.full = true;
	OK(log_worker_turn(log_worker, large_write(), &err));
	OK(run_log(7000));
	ck_assert_uint_eq(durable_write, 0);
	disk.full = false;
	OK(run_log(1000));
	ck_assert_uint_eq(durable_write, 1);
	store_log_status(data.log, &status);
	ck_assert_uint_eq(status.entries, ENTRIES);
}

/* The disk fills during the shutdown. */
static void stop_on_a_full_disk(void)
{
	struct run_letter *write = large_write();
	write->next = message(LOG_STOP);
	disk.full = true;
	atomic_store(&data.gauges.stopping, true);
	OK(log_worker_turn(log_worker, write, &err));
	OK(run_log(4000));
	ck_assert(!log_worker_stopped(log_worker));
}

TEST(test_a_shutdown_waits_a_while_for_space)
{
	stop_on_a_full_disk();
	disk.full = false;
	OK(run_log(1000));
	ck_assert(log_worker_stopped(log_worker));
	ck_assert_uint_eq(durable_write, 1);
}

TEST(test_a_shutdown_gives_up_without_acknowledging)
{
	stop_on_a_full_disk();
	ck_assert_int_eq(run_log(2000), PANDO_ENOSPC);
	ck_assert_uint_eq(durable_write, 0);
}

/* A job can take seconds, during which the tree would be allowed to grow. */
TEST(test_the_store_checks_free_space_before_its_first_job)
{
	struct store_want *want = rt_calloc(1, sizeof *want);
	*want = (struct store_want){ .letter.kind = STORE_WANT, .want = { .peer = 2, .index = 1 } };
	disk.low = true;
	OK(store_worker_turn(store_worker, &want->letter, &err));
	ck_assert_int_eq(full_at_first_reply, 1);
}

/* A batch with one change of each of the first nodes. */
static struct store_cut *batch_of(int64_t zxid, enum change_kind kind, int64_t nodes)
{
	static const uint8_t value[900];
	struct feed_batch b;
	feed_init(&b);
	b.last_zxid = b.mark.zxid = zxid;
	for (int64_t id = 1; id <= nodes; id++)
		db_model_tell_node(&b, kind,
			&(struct disk_nodes){ .id = id,
				.name = rt_slice_str("n"),
				.data = rt_slice_of(value, sizeof value) });
	store_fold_add(data.fold, &b);
	feed_done(&b);
	return store_fold_cut(data.fold);
}

static void flush(struct store_cut *cut)
{
	struct store_write *w = rt_calloc(1, sizeof *w);
	*w = (struct store_write){ .letter.kind = STORE_WRITE, .cut = cut, .live_bytes = 1 };
	OK(store_worker_turn(store_worker, &w->letter, &err));
}

TEST(test_a_flush_waits_only_for_its_share_of_a_merge)
{
	struct store_db_status st;
	flush(batch_of(1, CHANGE_CREATED, 8000));
	struct store_cut *deletes = batch_of(2, CHANGE_DELETED, 8000);
	OK(store_db_write_staged(data.db, deletes, UINT64_MAX, &err));
	store_cut_free(deletes);
	struct store_want *want = rt_calloc(1, sizeof *want);
	*want = (struct store_want){ .letter.kind = STORE_WANT, .want = { .peer = 2, .index = 1 } };
	OK(store_worker_turn(store_worker, &want->letter, &err));
	flush(batch_of(3, CHANGE_DATA, 1000));
	store_db_status(data.db, &st);
	ck_assert_uint_eq(st.written_index, 3);
	ck_assert(store_db_is_staged(data.db));
	ck_assert_uint_ge(st.rows_merged, 2000);
}

static struct run_letter *request_for_a_chunk(void)
{
	struct store_want *want = rt_calloc(1, sizeof *want);
	*want = (struct store_want){ .letter.kind = STORE_WANT,
		.want = { .peer = 2, .index = 1, .bytes = 4096 } };
	return &want->letter;
}

TEST(test_an_open_snapshot_is_read_in_the_middle_of_a_flush)
{
	pieces = 0;
	flush(batch_of(1, CHANGE_CREATED, 2000));
	OK(store_worker_turn(store_worker, request_for_a_chunk(), &err));
	struct store_write *w = rt_calloc(1, sizeof *w);
	*w = (struct store_write){ .letter = { .kind = STORE_WRITE, .next = request_for_a_chunk() },
		.cut = batch_of(2, CHANGE_DELETED, 2000),
		.live_bytes = 1 };
	OK(store_worker_turn(store_worker, &w->letter, &err));
	ck_assert_int_eq(chunks_before_flush_ended, 2);
}
