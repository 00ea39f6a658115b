/* Where the zxids of a new ensemble start. */
#include <stdcountof.h>

#include "daemon/base/zxid.h"
#include "tests/unit/unit.h"

#define NOON_MS INT64_C(1798286400000)
#define MINUTE_MS INT64_C(60000)
#define WRITES_A_MINUTE (UINT64_C(999999) * 60)

/* A young ensemble, ZooKeeper epochs below, near and above the clock, and the largest initialZxid. */
static const uint64_t starts[] = { 1, UINT64_C(500) << 32, (uint64_t)NOON_MS * 1000 - 7,
	UINT64_C(2000000) << 32, UINT64_C(0x3fffffffffffffff) };

TEST(test_no_restore_repeats_a_zxid, .to = countof(starts))
{
	/* Each ensemble writes for a minute as fast as it may. Then its own backup is restored, or the first again. */
	uint64_t issued = starts[_i], backup = issued;
	int64_t now_ms = NOON_MS, backup_ms = now_ms;
	for (int round = 0; round < 6; round++) {
		now_ms += MINUTE_MS;
		issued += WRITES_A_MINUTE;
		uint64_t start = round % 2 == 0
					 ? zxid_after_restore(backup, backup_ms, now_ms, 0)
					 : zxid_after_restore(starts[_i], NOON_MS, now_ms, 0);
		ck_assert_uint_ge(start, issued);
		issued = backup = start;
		backup_ms = now_ms;
	}
}

TEST(test_a_rollback_repeats_no_zxid, .to = countof(starts))
{
	/* A restore, perhaps a forced ensemble, and then a fresh backup of the original data is restored. */
	int64_t now_ms = NOON_MS + 60 * MINUTE_MS;
	uint64_t restored = zxid_after_restore(starts[_i], NOON_MS, now_ms, 0);
	uint64_t forced = zxid_after_new_ensemble(restored + 10, now_ms + MINUTE_MS);
	ck_assert_uint_ge(forced, restored + WRITES_A_MINUTE);
	now_ms += 2 * MINUTE_MS;
	ck_assert_uint_ge(
		zxid_after_restore(starts[_i] + 1000, now_ms, now_ms, 0), forced + WRITES_A_MINUTE);
}

TEST(test_bounds_of_a_restore)
{
	uint64_t high = UINT64_C(1) << 60, by_clock = (uint64_t)NOON_MS * 1000;
	uint64_t skewed = by_clock + 1000 * MINUTE_MS, last = INT64_MAX - (UINT64_C(1) << 40);
	ck_assert_uint_eq(zxid_after_restore(skewed, NOON_MS, NOON_MS, 0), skewed + 1);
	ck_assert_uint_eq(zxid_after_restore(last, NOON_MS, NOON_MS, 0), last + 1);
	ck_assert_uint_eq(zxid_after_restore(5, NOON_MS, NOON_MS, high), high);
	ck_assert_uint_eq(zxid_after_restore(5, NOON_MS, NOON_MS, 6), by_clock);
	ck_assert_uint_eq(zxid_after_restore(5, NOON_MS, 0, 0), by_clock);
	ck_assert_uint_gt(zxid_after_restore(high, NOON_MS, 0, 0), high);
	ck_assert_uint_lt(by_clock, UINT64_C(1) << 53);
}

TEST(test_a_forced_ensemble_stays_behind_the_clock)
{
	ck_assert_uint_eq(zxid_after_new_ensemble(5, NOON_MS), UINT64_C(1) << 32);
	ck_assert_uint_eq(zxid_after_new_ensemble(5, 1000), UINT64_C(1) << 32);
	uint64_t restored = zxid_after_restore(5, NOON_MS, NOON_MS, 0);
	uint64_t forced = zxid_after_new_ensemble(restored + 10, NOON_MS + MINUTE_MS);
	ck_assert_uint_ge(forced, restored + WRITES_A_MINUTE);
	ck_assert_uint_ge(zxid_after_restore(5, NOON_MS, NOON_MS + 2 * MINUTE_MS, 0),
		forced + WRITES_A_MINUTE);
	ck_assert_uint_eq(
		zxid_after_new_ensemble(restored, NOON_MS - MINUTE_MS) % (UINT64_C(1) << 32), 0);
}
