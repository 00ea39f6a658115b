/* When a service that has failed is started again, and when its host is to blame. It is pure. */
#ifndef PANDO_JOB_RESTART_H
#define PANDO_JOB_RESTART_H

#include <stdint.h>

/* The pause doubles from the first of these to the second. A run of the third length ends a series of failures. */
enum { JOB_BACKOFF_MIN_MS = 1000, JOB_BACKOFF_MAX_MS = 30000, JOB_STABLE_MS = 60000 };

/* Of one job. Start with all zeros. */
struct job_restart {
	int failures; /* in a row */
	bool is_running;
	int64_t began_ms;
	int64_t due_ms; /* it is not started before */
};

void job_restart_began(struct job_restart *r, int64_t now_ms);
/* Counts an end that nobody has asked for, and returns the pause. A health check takes long to fail, so the length of
 * such a run proves nothing. */
int64_t job_restart_failed(struct job_restart *r, bool is_unhealthy, int64_t now_ms);
bool job_restart_is_failing(const struct job_restart *r, int64_t now_ms);

/* Whether a worker should leave its jobs to the others. One job that fails everywhere must not drive out one worker
 * after the other, and with each of them its healthy jobs. */
bool job_restart_blames_host(int failing, int jobs);
/* How long it then stays away, given its last absence or 0, and for how long it has been back. Each return takes jobs
 * from healthy workers, so this is longer than a job's pause. */
int64_t job_restart_absence_ms(int64_t last_ms, int64_t present_ms);

#endif
