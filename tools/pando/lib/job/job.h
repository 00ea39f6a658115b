/* A supervisor of a job: it tells its core what the kernel knows, and performs the core's actions. core/job_core.h has
 * the design. */
#ifndef PANDO_JOB_H
#define PANDO_JOB_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/job/proc_tree.h"

/* Each supervisor has its own copy. */
struct job {
	struct app *app;
	struct job_core core;
	int lifeline; /* a pipe whose only writing end is pando's */
	struct proc_watches watches;
	struct procs seized; /* threads */
	struct procs warned; /* of, since they could not be signalled */
	/* Only in pando: the running health check, or 0, and the status of the last one that exited. */
	pid_t check_pid;
	int check_status;
	bool passed_on; /* the lock, so the next holder may be running */
};

void job_done(struct job *job);

/* Milliseconds on a clock that goes on while the machine sleeps, as the session's time does. */
int64_t job_now(void);

/* app_warn, but dropped if nobody reads standard error: a blocked write would keep us from stopping the job. */
__attribute__((format(printf, 2, 3))) void job_warn(struct app *a, const char *fmt, ...);
/* Likewise for app_note. */
__attribute__((format(printf, 2, 3))) void job_note(struct app *a, const char *fmt, ...);

/* Reaps the caller's children and records what has become of them. Resumes a suspended helper. */
void job_reap(struct job *job);

/* Kills the running health check, if any, with its process group. Does not wait for it. */
void job_kill_check(struct job *job);

/* Runs job_wake and job_keep, and performs all actions. Returns the milliseconds until the next turn is due, or -1. */
int job_turn(struct job *job, struct job_news news);

/* For a job that is over: names the daemons that it has left, if any. */
void job_name_daemons(struct job *job);

#endif
