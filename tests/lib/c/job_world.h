/* A kernel's processes in memory, with the three supervisors of a job (job_core.h) among them.
 *
 * A supervisor's turn takes many steps, and anything can happen between two of them. Each lists one process's children,
 * or performs one action. Time passes only while all supervisors are idle. */
#ifndef PANDO_TESTS_JOB_WORLD_H
#define PANDO_TESTS_JOB_WORLD_H

#include "tools/pando/lib/job/core/job_core.h"

/* A pid is an index, and is never reused. Init leads pando's session, and pando its group. */
enum { PID_INIT = 1, PID_PANDO, PID_WITNESS, PID_WATCHDOG, PID_COMMAND, PID_MAX = 100 };
enum { WORLD_START_MS = 100000, WORLD_SESSION_MS = 4000 };

struct world_process {
	struct proc proc; /* its state is S, T or Z, or 0 once it is reaped */
	uint64_t catches; /* the signals that it survives */
	uint64_t pending;
	bool is_lazy;    /* it reaps no children by itself */
	bool is_foreign; /* the supervisors may not signal it */
	bool is_hidden;  /* by hidepid */
	bool is_seized, was_continued;
	int status, signal; /* of its end */
};

struct world_supervisor {
	struct job_core core;
	enum { WORLD_IDLE, WORLD_WALKING, WORLD_DECIDING, WORLD_ACTING } phase;
	struct procs table;
	size_t done; /* of the table's processes, or of the actions */
	bool is_woken;
	bool wakes_pando, is_alone, is_leaving; /* at the end of this turn */
	int64_t due_ms;
	enum { WORLD_UNWATCHED, WORLD_WATCHED, WORLD_MISSED } watches[PID_MAX];
};

struct job_world {
	struct world_process processes[PID_MAX];
	pid_t next_pid;
	struct job_shared shared;
	struct world_supervisor supervisors[JOB_COMMAND];
	int64_t now_ms;
	bool is_old_kernel; /* without PIDFD_INFO_EXIT */
	int64_t walk_cost_us;
	bool is_cut_off;         /* from the servers, so expiry_ms stands still */
	int64_t expiry_ms;       /* of the session */
	bool is_over, passed_on; /* as in job_lock */
	uint64_t ending;         /* what job_take_signals has returned */
	bool is_released;
	int status; /* pando's, once it has released the lock */
	/* Called before each action, and with NULL at the release. */
	void (*observe)(struct job_world *w, enum job_role role, const struct job_action *action);
};

/* Starts the supervisors and the command. Sets the rules' group and session. */
void job_world_init(struct job_world *w, struct job_rules rules);
void job_world_done(struct job_world *w);

/* Whether it runs or is suspended. */
bool job_world_is_alive(const struct job_world *w, pid_t pid);

/* The child has its parent's group and session, and none of its other traits. */
pid_t job_world_fork(struct job_world *w, pid_t parent);
void job_world_exit(struct job_world *w, pid_t pid, int status);
/* Reaps a process's zombies. */
void job_world_reap(struct job_world *w, pid_t parent);

/* Signals a process, pando's group, or, as systemd does, each process. */
void job_world_kill(struct job_world *w, pid_t pid, int sig);
void job_world_kill_group(struct job_world *w, int sig);
void job_world_kill_each(struct job_world *w, int sig);

/* The servers tell pando to stop the job. */
void job_world_end_lock(struct job_world *w, bool passed_on);

/* One step of a supervisor. False if it has nothing to do, or cannot run. */
bool job_world_step(struct job_world *w, enum job_role role);

/* Lets the supervisors work until they are idle, and so much time has passed. */
void job_world_pass(struct job_world *w, int64_t ms);

#endif
