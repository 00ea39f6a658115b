/* When a failed service is started again, and when its worker leaves. */
#include "tests/unit/unit.h"

#include <stdcountof.h>

#include "tools/pando/lib/job/core/job_restart.h"

static int64_t run(struct job_restart *r, int64_t length_ms, bool is_unhealthy)
{
	job_restart_began(r, r->due_ms);
	return job_restart_failed(r, is_unhealthy, r->due_ms + length_ms);
}

TEST(the_pause_doubles_until_a_run_is_stable)
{
	static const int64_t pauses_s[] = { 1, 2, 4, 8, 16, 30, 30 };
	struct job_restart r = {};
	for (size_t i = 0; i < countof(pauses_s); i++) {
		ck_assert_int_eq(run(&r, 10, false), 1000 * pauses_s[i]);
		ck_assert(job_restart_is_failing(&r, r.due_ms) == (i >= 2));
	}
	job_restart_began(&r, r.due_ms);
	ck_assert(!job_restart_is_failing(&r, r.due_ms + JOB_STABLE_MS));
	ck_assert_int_eq(run(&r, JOB_STABLE_MS, false), 1000);
}

TEST(a_job_that_never_gets_healthy_is_failing_however_slow_its_check)
{
	struct job_restart r = {};
	for (int i = 0; i < 3; i++)
		run(&r, 90000, true);
	ck_assert(job_restart_is_failing(&r, r.due_ms));
}

TEST(a_worker_that_keeps_leaving_stays_away_longer)
{
	ck_assert_int_eq(job_restart_absence_ms(0, 3000), 5000);
	ck_assert_int_eq(job_restart_absence_ms(5000, 3000), 10000);
	ck_assert_int_eq(job_restart_absence_ms(120000, 3000), 120000);
	ck_assert_int_eq(job_restart_absence_ms(120000, 3600000), 5000);
}
