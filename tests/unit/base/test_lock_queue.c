/* Who holds a lock, judged by the names of its contenders. */
#include "tests/unit/unit.h"

#include <stdcountof.h>
#include <string.h>

#include "common/locks/lock_queue.h"

#define UUID(digit) "_c_00000000-0000-4000-0000-00000000000" #digit "-"

static const struct {
	/* In the order of their creation. The first letter stands for the session. */
	const char *names[4];
	/* Positions in that list: the holders, a blank, and those who wait. */
	const char *expected;
} queues[] = {
	{ { "a lock-0000000009", "b lock-0000000010", "c latch-0000000008" }, "2 01" },
	{ { "a __READ__0000000000", "b __rlock__0000000001", "c __lock__0000000002",
		  "d __READ__0000000003" },
		"01 23" },
	{ { "a __WRIT__0000000001", "b __READ__0000000002", "a __READ__0000000001" }, "02 1" },
	{ { "a __WRIT__2147483647", "b __READ__2147483647", "c __WRIT__-2147483648" }, "0 12" },
	{ { "a __READ__-2147483000", "b lock-2147483647", "c lock-2147483646" }, "2 01" },
	{ { "a n90000000001", "b lock-0000000002" }, "0 1" },
	{ { "a leases/lease-0000000005", "b lock-0000000001", "c locks/lock-0000000000" }, "0 12" },
	{ { "a lock-0000000007", "b leases/lease-0000000001" }, "0 1" },
	{ { "a lock-0000000007", "a locks/lock-0000000001" }, "0 1" },
	/* A lease is not granted while its owner still stands at the gate. */
	{ { "a leases/lease-0000000000", "b locks/lock-0000000001", "b leases/lease-0000000001",
		  "c locks/lock-0000000002" },
		"0 13" },
	{ { "a leases/lease-0000000000", "a locks/lock-0000000001" }, "0 1" },
	{ { "a leases/" UUID(1) "lease-0000000000", "b locks/" UUID(1) "lock-0000000001" }, " 1" },
	{ { "a locks/" UUID(1) "lock-0000000000", "b leases/" UUID(2) "lease-0000000001" }, "1 0" },
};

TEST(test_the_order_does_not_depend_on_the_listing, .to = countof(queues))
{
	size_t count = 0;
	while (count < 4 && queues[_i].names[count] != NULL)
		count++;
	for (size_t shift = 0; shift < count; shift++) {
		struct rc_place places[4];
		for (size_t i = 0; i < count; i++) {
			struct rc_place *place = &places[(i + shift) % count];
			*place = rc_contender_of(queues[_i].names[i] + 2, -1);
			place->session = (unsigned char)queues[_i].names[i][0];
			place->czxid = (long long)i;
		}
		size_t left = count, held = lock_arrange(places, &left);
		char text[6] = "";
		text[held] = ' ';
		for (size_t i = 0; i < left; i++)
			text[i + (i >= held)] = (char)('0' + places[i].czxid);
		ck_assert_str_eq(text, queues[_i].expected);
	}
}

TEST(test_names_at_the_edges)
{
	ck_assert(rc_place_of("lock-123456789").mark == RC_OTHER &&
		  rc_place_of("0000000001").family == RC_NO_FAMILY);
	ck_assert(rc_contender_of("0000000004", 5).foreign &&
		  rc_contender_of("0000000005", 5).mark == RC_OTHER);
	ck_assert(rc_may_be_curators_latch(UUID(1) "latch-0000000001"));
	ck_assert(!rc_may_be_curators_latch(UUID(1) "lock-0000000001") &&
		  !rc_may_be_curators_latch("latch-0000000004"));
	ck_assert(!rc_may_be_curators_latch("_c_00000000-0000-8000-latch-0000000001"));
	ck_assert(rc_is_revoked("__REVOKE__", 10) && !rc_is_revoked("__REVOKE__", 9) &&
		  !rc_is_revoked("__revoke__", 10));
	ck_assert(!lock_may_leave_blocker("__WRIT__0000000001", RC_SHARED));
	for (long long past = -1; past <= 2; past++)
		ck_assert(rc_place_is_ordered((struct rc_place){
				  .number = RC_LAST_NUMBER + past }) == (past < 0 || past > 1));
}
