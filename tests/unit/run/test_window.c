/* Sliding windows. */
#include "tests/unit/unit.h"

#include "daemon/base/window.h"

TEST_CASE("window");

TEST(test_a_window_forgets_within_a_minute)
{
	struct window_histogram w = { 0 };
	for (int64_t ms = 0; ms < 600000; ms += 1000)
		window_observe(&w, ms, ms < 540000 ? 9000 : 100);
	struct histogram h = window_durations(&w, 599000);
	ck_assert_uint_eq(histogram_count(&h), 55);
	ck_assert_uint_eq(h.sum_us, 5500);
	ck_assert_uint_eq(window_total(&w.us, 649000).max, 100);
	ck_assert_uint_eq(window_total(&w.us, 650000).sum, 0);
}
