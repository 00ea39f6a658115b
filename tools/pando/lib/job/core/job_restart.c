#include "tools/pando/lib/job/core/job_restart.h"

#include "tools/pando/lib/job/core/job_core_int.h"

enum { FAILURES_MAX = 3, ABSENCE_MIN_MS = 5000, ABSENCE_MAX_MS = 120000, SETTLED_MS = 600000 };

static bool is_stable(const struct job_restart *r, int64_t now_ms)
{
	return r->is_running && now_ms - r->began_ms >= JOB_STABLE_MS;
}

void job_restart_began(struct job_restart *r, int64_t now_ms)
{
	r->is_running = true;
	r->began_ms = now_ms;
}

int64_t job_restart_failed(struct job_restart *r, bool is_unhealthy, int64_t now_ms)
{
	bool is_first = is_unhealthy ? now_ms - r->began_ms >= SETTLED_MS : is_stable(r, now_ms);
	r->failures = is_first ? 1 : r->failures + 1;
	r->is_running = false;
	int64_t pause_ms = JOB_BACKOFF_MIN_MS;
	for (int i = 1; i < r->failures && pause_ms < JOB_BACKOFF_MAX_MS; i++)
		pause_ms = job_least(2 * pause_ms, JOB_BACKOFF_MAX_MS);
	r->due_ms = now_ms + pause_ms;
	return pause_ms;
}

bool job_restart_is_failing(const struct job_restart *r, int64_t now_ms)
{
	return r->failures >= FAILURES_MAX && !is_stable(r, now_ms);
}

bool job_restart_blames_host(int failing, int jobs) { return 2 * failing > jobs; }

int64_t job_restart_absence_ms(int64_t last_ms, int64_t present_ms)
{
	return last_ms == 0 || present_ms >= SETTLED_MS ? ABSENCE_MIN_MS
							: job_least(2 * last_ms, ABSENCE_MAX_MS);
}
