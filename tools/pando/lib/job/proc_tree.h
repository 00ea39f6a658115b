/* Processes and their descendants, as /proc shows them. */
#ifndef PANDO_PROC_TREE_H
#define PANDO_PROC_TREE_H

#include "tools/pando/lib/job/core/job_core.h"

/* By these, a supervisor knows the watchdog of a nested pando: its name, and its command line if its job is a task. */
#define PROC_WATCHDOG_NAME "job-watchdog"
#define PROC_TASKS_WATCHDOG_TITLE PROC_WATCHDOG_NAME " -d"

/* False without /proc, or with that of another PID namespace, where the same numbers mean other processes. */
bool proc_is_ours(void);

/* What is known of a process. Only its ids are if /proc hides it, and its session is -1 if it has gone. */
struct proc proc_read(pid_t pid);

/* The descendants of root, parents first, for procs_done. This is no snapshot: a process that is forked or orphaned
 * meanwhile can be missing, and so is a hidden child of a hidden process. Empty without a usable /proc. */
struct procs procs_below(pid_t root);

/* A process's threads, for procs_done. Only their `pid` is set. */
struct procs proc_threads(pid_t pid);

/* Processes whose end is awaited. Start with all zeros. */
struct proc_watches {
	struct proc_watch {
		pid_t pid;
		int fd; /* a pidfd, or -1 */
	} *items;
	size_t count;
};

/* JOB_WATCH */
void proc_watch(struct proc_watches *watches, pid_t pid);

/* Calls job_ended for those that have been reaped or that the kernel does not tell of, and forgets them. */
void proc_watches_poll(struct proc_watches *watches, struct job_core *core);

void proc_watches_done(struct proc_watches *watches);

#endif
