/* What has to shrink when a disk fills up. */
#include "tests/unit/unit.h"

#include "daemon/core/node/node_space.h"

#define MIB (INT64_C(1) << 20)

/* With the default reserve, and a log that has nothing to give. */
static struct space_usage usage(uint64_t free_mib, uint64_t dirty_mib)
{
	return (struct space_usage){ .data_free = free_mib * MIB,
		.log_free = free_mib * MIB,
		.reserve = 144 * MIB,
		.least_free = (144 + 2 * dirty_mib) * MIB,
		.segment = 64 * MIB,
		.log = 192 * MIB,
		.history = 200 * MIB };
}

static struct space_shares divide(struct space_usage u) { return space_divide(&u); }

TEST(test_the_history_gives_nothing_for_space_that_a_flush_frees)
{
	struct space_usage dirty = usage(170, 70);
	ck_assert_int_eq(divide(usage(170, 0)).history_spare, -46 * MIB);
	ck_assert_int_eq(divide(dirty).history_spare, -46 * MIB);
	ck_assert_int_eq(divide(dirty).archive_spare, -46 * MIB);
	ck_assert(!divide(dirty).is_full);
	dirty.wal = 50 * MIB;
	ck_assert_int_gt(divide(dirty).history_spare, 0);
	dirty.short_ms = SPACE_PATIENCE_MS; /* the flush has not come */
	ck_assert_int_lt(divide(dirty).history_spare, -200 * MIB);
}

TEST(test_first_the_flush_then_the_history_then_the_tree)
{
	for (uint64_t free_mib = 0; free_mib < 1000; free_mib += 10) {
		for (uint64_t dirty_mib = 0; dirty_mib < 300; dirty_mib += 10) {
			struct space_shares s = divide(usage(free_mib, dirty_mib));
			ck_assert(!s.is_full || s.history_spare < 0);
			ck_assert(s.history_spare >= 0 || s.is_low);
		}
	}
	ck_assert(!divide(usage(1000, 70)).is_low);
}
