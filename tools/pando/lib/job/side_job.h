/* One of several jobs that run on one session.
 *
 * A process can supervise only one job: it takes all its descendants for that job's (J1 in core/job_core.h). So each
 * job gets a child of pando, which has no connection and plays pando's part for it. pando publishes the deadline, which
 * the child passes on (J3). If pando hangs or is suspended, the deadline stops moving. If it dies, the child stops the
 * job. If the child is killed, its helpers stop the job, and pando adopts them and waits.
 *
 * Each child leads a process group, so that a script's `kill 0` reaches only its own job. */
#ifndef PANDO_SIDE_JOB_H
#define PANDO_SIDE_JOB_H

#include "tools/pando/lib/job/run.h"

struct side_job;

struct side_job_end {
	int status;
	bool is_unhealthy; /* its health check has stopped it */
	bool was_stopped;  /* by an order or by the deadline, and not by a fault of its own */
	bool was_overdue;  /* by the deadline alone */
	bool exec_failed;
};

/* Call it after job_signals_begin. `name` begins the job's messages, and the deadline is on job_now's clock. It makes
 * pando a subreaper. NULL with errno set. */
struct side_job *side_job_start(struct app *a, const char *name, const struct job_command *command,
	const struct run_guard *guard, int64_t deadline_ms);

void side_job_set_deadline(struct side_job *job, int64_t deadline_ms);
/* `passed_on`: the next holder may be running already. */
void side_job_stop(struct side_job *job, bool passed_on);
/* Passes on a signal that pando has got. */
void side_job_signal(struct side_job *job, int sig);

/* Takes a result of wait(2), for any child of pando. */
void side_job_reaped(struct side_job *job, pid_t pid, int wait_status);
/* If no process of the job is left, it frees the job and returns true. */
bool side_job_finish(struct side_job *job, struct side_job_end *ret_end);

#endif
