/* Large values in the history: what they cost, and that they come back exactly, or are gone without a trace. */
#include <errno.h>

#include "common/policy/policy.h"
#include "schema/runtime/rt_crc32c.h"
#include "tests/lib/c/sim_vfs.h"
#include "tests/unit/history/history_fixture.h"

#define VALUE_BYTES 40000
#define ZXIDS 2048

static struct rt_rand rnd;
static uint8_t value[5 * VALUE_BYTES];
/* Checksums of what each write found in the tree, and of what it left there. */
static uint32_t old_sums[ZXIDS], new_sums[ZXIDS];

static void start(void)
{
	rt_rand_seed(&rnd, 1);
	begin();
}

static void restart(bool killed)
{
	rig_stop(&rig, killed);
	rig_start(&rig, 0);
}

static uint32_t sum(struct rt_slice data)
{
	return data.len > 0 ? rt_crc32c(0, data.p, data.len) : 0;
}

static struct rt_slice live(const char *path)
{
	const struct znode *n = state_find(rig.state, S(path));
	return n != NULL ? state_node_data(n) : (struct rt_slice){ 0 };
}

/* Creates or sets the node; null data delete it. */
static int64_t put(const char *path, struct rt_slice data)
{
	int64_t zxid = rig_zxid(&rig) + 1;
	ASSERT(zxid < ZXIDS);
	old_sums[zxid] = sum(live(path));
	new_sums[zxid] = sum(data);
	if (data.p == NULL)
		return rig_delete(&rig, path);
	return live(path).p != NULL ? rig_set(&rig, path, data)
				    : rig_create(&rig, path, data, make_open_acl(), 0);
}

static struct rt_slice masked_noise(size_t bytes, uint64_t mask)
{
	for (size_t i = 0; i < bytes; i += 8)
		rt_store64(value + i, rt_rand_u64(&rnd) & mask);
	return rt_slice_of(value, bytes);
}

static struct rt_slice noise(size_t bytes) { return masked_noise(bytes, UINT64_MAX); }

/* The node's value, with a byte inserted or removed in so many places. */
static struct rt_slice edited(const char *path, int places)
{
	struct rt_slice old = live(path);
	ASSERT(old.p != NULL);
	size_t len = old.len;
	memcpy(value, old.p, len);
	while (places-- > 0) {
		size_t at = rt_rand_below(&rnd, len - 1), grows = rt_rand_below(&rnd, 2);
		memmove(value + at + 2 * grows, value + at + 1, len - at - 1);
		len = len - 1 + 2 * grows;
	}
	return rt_slice_of(value, len);
}

static void write_at_random(uint64_t nodes)
{
	const char *path = noisy_node((int64_t)rt_rand_below(&rnd, nodes));
	uint64_t what = rt_rand_below(&rnd, live(path).len > 100 ? 10 : 4);
	size_t bytes = 1 + rt_rand_below(&rnd, what == 0 ? 4 * VALUE_BYTES : VALUE_BYTES);
	if (what < 4)
		put(path, what == 1 ? masked_noise(bytes, 0x0f0f0f0f0f0f0f0f) : noise(bytes));
	else
		put(path, what == 4 ? (struct rt_slice){ 0 } : edited(path, (int)what - 5));
}

/* Compares the subtree's changes with what was written, back to the oldest or a gap. Returns how many have values. */
static int check_changes(const char *path)
{
	struct wire_history_changes_request q = { .scope = WIRE_HISTORY_SCOPE_SUBTREE,
		.flags = ALL | BACKWARDS | WIRE_HISTORY_FLAG_PARTIAL,
		.path = S(path) };
	int count = 0;
	do {
		ck_assert_int_eq(rig_changes(&rig, &q, &page), ZK_OK);
		ck_assert_uint_le(page.changes.bytes, WIRE_HISTORY_PAGE_BYTES);
		struct rt_reader r = rt_reader_of_vec(page.changes);
		for (struct wire_history_change c;
			rt_left(&r) > 0 && wire_history_change_decode(&r, &c) == 0;) {
			bool is_kept = (c.marks & WIRE_HISTORY_MARK_UNKNOWN) == 0;
			ck_assert_uint_eq(sum(c.before.data), is_kept ? old_sums[c.zxid] : 0);
			ck_assert_uint_eq(sum(c.after.data), is_kept ? new_sums[c.zxid] : 0);
			count += is_kept;
		}
		q.to = page.next;
	} while (page.stop == WIRE_HISTORY_STOP_MORE);
	return count;
}

static struct rt_slice file(const char *suffix)
{
	rt_buf_clear(&text);
	rig_read_file(&rig, suffix, &text);
	return rt_buf_view(&text);
}

TEST_CASE("values", .setup = setup, .teardown = teardown);

/* ---- cost ---- */

/* Time stands still, so this also exceeds every rate. */
TEST(test_a_value_is_stored_once_and_nothing_is_folded)
{
	start();
	for (int i = 0; i < 300; i++) {
		put(noisy_node(i % 20), i < 280 ? noise(VALUE_BYTES) : (struct rt_slice){ 0 });
		if (i == 20)
			restart(false);
		if (i % 50 == 0)
			rig_settle(&rig);
	}
	ck_assert_int_eq(check_changes("/"), 300);
	rig_stop(&rig, false);
	ck_assert_uint_lt(rig_disk_bytes(&rig), 300 * VALUE_BYTES);
	ck_assert_uint_lt(file("").len, 5 * VALUE_BYTES);
}

TEST(test_a_small_change_takes_little_space, .to = 4)
{
	start();
	put("/a", noise(VALUE_BYTES));
	for (int i = 0; i < 80; i++)
		put("/a", edited("/a", _i * _i));
	ck_assert_int_eq(check_changes("/"), 81);
	const char *past = tree("/a", 30);
	ck_assert_uint_eq(
		sum(rt_slice_of(past + strlen("/a="), text.len - sizeof "/a= ")), new_sums[30]);
	rig_stop(&rig, false);
	ck_assert_uint_lt(rig_disk_bytes(&rig), 8 * VALUE_BYTES);
}

TEST(test_a_recorder_that_falls_behind_folds_before_it_drops)
{
	rig.queue_bytes = MIB;
	start();
	for (int i = 0; i < 40; i++)
		put("/a", noise(VALUE_BYTES));
	ck_assert(rig.queue.folded_changes > 0 && rig.queue.dropped_changes == 0);
}

/* ---- bounds ---- */

TEST(test_values_survive_thinning_and_pruning_and_then_leave_nothing, .to = 2)
{
	rig.options.max_bytes = 4 * MIB;
	rig.options.max_age_ms = 60000;
	start();
	for (int i = 1; i <= 600; i++) {
		write_at_random(_i == 0 ? 2 : 40);
		if (i % 170 == 0)
			restart(true);
		if (i % 7 == 0)
			rig_settle(&rig);
		if (i % 196 == 0) {
			ck_assert_uint_le(rig_disk_bytes(&rig), 4 * MIB);
			ck_assert_int_gt(check_changes("/"), 60);
		}
	}
	ck_assert_int_gt(status().oldest_zxid, 0);
	rig.wall_ms += 70000;
	rig_settle(&rig);
	ck_assert_str_eq(gaps(), "");
	ck_assert_uint_le(file(HISTORY_VALUES_SUFFIX).len, 64 << 10);
}

TEST(test_a_busy_node_does_not_push_out_a_quiet_one)
{
	rig.options.max_bytes = 4 * MIB;
	start();
	put("/quiet", noise(VALUE_BYTES));
	for (int i = 0; i < 700; i++) {
		put("/busy", noise(12000));
		rig_settle(&rig);
	}
	ck_assert_int_eq(check_changes("/quiet"), 1);
}

TEST(test_large_and_small_values_share_the_bound)
{
	rig.options.max_bytes = 2 * MIB;
	start();
	for (int round = 0; round < 12; round++) {
		size_t bytes = round / 4 == 1 ? 8000 : VALUE_BYTES;
		for (size_t written = 0; written < MIB / 2; written += bytes)
			put(noisy_node(rig_zxid(&rig)), noise(bytes));
		rig_settle(&rig);
		ck_assert_uint_le(rig_disk_bytes(&rig), 2 * MIB);
		ck_assert_int_gt(check_changes("/"), round < 2 ? 13 : 30);
	}
}

/* ---- purges ---- */

static bool files_have(const uint8_t *secret, size_t bytes)
{
	file("");
	rig_read_file(&rig, "-wal", &text);
	rig_read_file(&rig, HISTORY_VALUES_SUFFIX, &text);
	return memmem(text.p, text.len, secret, bytes) != NULL;
}

/* The value without the secret is a delta of the one with it, and is also the old value of a change after the purge. */
TEST(test_a_purge_erases_the_base_of_a_later_value, .to = 2)
{
	uint8_t secret[16];
	start();
	be(POLICY_SUPER, "");
	put("/a", noise(VALUE_BYTES));
	put("/copy", rt_slice_of(value, VALUE_BYTES / 2));
	memcpy(secret, value + 30000, sizeof secret);
	memset(value + 30000, 0, sizeof secret);
	put("/a", rt_slice_of(value, VALUE_BYTES));
	rig_settle(&rig);
	ck_assert(files_have(secret, sizeof secret));

	rt_buf_clear(&text);
	MAKE(&text, wire_history_purge_request, { S("/a") });
	rig_write(&rig, WIRE_OP_PANDO_HISTORY_PURGE, make_slice(&text));
	if (_i == 1)
		rig_settle(&rig);
	put("/a", edited("/a", 1));
	rig_settle(&rig);
	ck_assert(!files_have(secret, sizeof secret));
	ck_assert_int_eq(check_changes("/a"), 1);
	ck_assert_int_eq(check_changes("/copy"), 1);
}

/* ---- formats and failures ---- */

TEST(test_the_format_rises_with_the_level_and_never_falls)
{
	enum { USER_VERSION_AT = 63 };
	for (int i = 0; i < 3; i++) {
		rig.level = DISK_HISTORY_VALUES_LEVEL - (i == 0);
		if (i == 0)
			start();
		put(i < 2 ? "/a" : "/small", noise(i < 2 ? VALUE_BYTES : 10));
		restart(false);
		ck_assert_int_eq(file("").p[USER_VERSION_AT],
			i == 0 ? DISK_HISTORY_SHORT_FORMAT : DISK_HISTORY_FORMAT);
		ck_assert_int_eq(file(HISTORY_VALUES_SUFFIX).len > 0, i > 0);
		ck_assert_int_eq(check_changes("/"), i + 1);
	}
}

TEST(test_a_corrupt_values_file_gives_a_gap_and_no_wrong_answer, .to = 3)
{
	start();
	put("/a", noise(VALUE_BYTES));
	rig_stop(&rig, false);
	size_t lengths[] = { file(HISTORY_VALUES_SUFFIX).len, VALUE_BYTES - 1, 0 };
	text.p[5000] ^= _i == 0;
	rig_write_file(&rig, HISTORY_VALUES_SUFFIX, rt_slice_of(text.p, lengths[_i]));
	rig_start(&rig, rig_zxid(&rig));
	ck_assert_int_eq(check_changes("/"), 0);
	ck_assert_int_eq(page.gap.reason, WIRE_GAP_REASON_DAMAGED);
	ck_assert_ptr_nonnull(strstr(history_next_notice(rig.history), "history.db-values: "));
}

/* The log replays what the history has lost, so there must be no gap. */
TEST(test_a_power_failure_at_any_moment_corrupts_nothing)
{
	static struct sim_disk disk;
	struct sim_vfs vfs;
	sim_disk_init(&disk);
	sim_vfs_init(&vfs, &disk);
	rig.options.vfs = vfs.name;
	rig.options.unsafe_no_sync = false;
	rig.options.max_bytes = 2 * MIB;
	start();
	restart(false);
	for (int round = 0; round < 40; round++) {
		disk.fail_at = disk.ops + 1 + rt_rand_below(&rnd, 400);
		disk.fail_rc = -EIO;
		disk.fail_all = disk.halts = true;
		while (disk.ops < disk.fail_at) {
			write_at_random(20);
			rig_settle(&rig);
		}
		rig_stop(&rig, false);
		sim_disk_crash(&disk,
			&(struct sim_crash){ .keep = round % 2 ? SIM_KEEP_RANDOM : SIM_KEEP_SECTORS,
				.mask = rt_rand_u64(&rnd),
				.rand = &rnd });
		disk.fail_at = 0;
		rig_start(&rig, 0);
		ck_assert_int_gt(check_changes("/"), 0);
		ck_assert_str_eq(gaps(), "");
	}
	ck_assert_int_gt(status().oldest_zxid, 0);
	rig_stop(&rig, false);
	sim_vfs_done(&vfs);
	sim_disk_done(&disk);
}
