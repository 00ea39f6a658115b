/* A job is a command and its descendants, perhaps except daemons (job_members.h). Three processes supervise it:
 *
 *     pando                   holds the session, and decides when the job has to stop
 *       job-witness           stays in pando's process group, to tell which signals went to the whole group
 *         job-watchdog        has a Unix session of its own, so that nothing sent to the group or terminal hits it
 *           COMMAND           is in pando's process group, as under flock(1)
 *
 * Since the command shares pando's group and pando does not catch the stop signals, the kernel and the calling shell
 * do all job control. The watchdog needs a session and not only a group: as the command's parent it would otherwise
 * keep the group from being orphaned, and Ctrl-Z would suspend a job that no shell can resume.
 *
 * J1  All three are subreapers, so the job lies among the descendants of the innermost living helper. Children that
 *     pando inherited through exec are outside it. They are taken for the job only if both helpers are killed.
 * J2  The job is over when a supervisor has no children left. That comes from wait(2), so a process that a walk of
 *     /proc misses, or that we may not signal, still holds up the release. D4 is the only other end.
 * J3  pando keeps publishing a deadline before which its session cannot expire. At the deadline the innermost helper
 *     sends SIGKILL without asking. It needs no network, and pando cannot block it: they share only atomics.
 *
 * A lock passes on by a release, which J2 covers, or by an expiry, which J3 covers:
 *
 *     The command is killed     pando stops the rest, then releases.
 *     A helper is killed        The next supervisor outward adopts the job (J1). pando stops it, then releases.
 *     pando is killed           The innermost helper sees a pipe close and stops the job, by the deadline at the
 *     (or its whole group)      latest. The session outlives that, because it has no grace period and nobody closes it.
 *     A helper is suspended     Its parent resumes it.
 *     pando is suspended        The watchdog suspends whatever still runs, and kills the job at the deadline, so `fg`
 *     (Ctrl-Z, SIGSTOP)         cannot resume it after an expiry. Safety does not depend on noticing the suspension.
 *                               It also holds the job with ptrace(2) until pando has seen that its node is still there.
 *     pando hangs               The deadline stops moving.
 *
 * What remains needs fencing: all three are killed or paused together, the lock's node is deleted by force, or the
 * session expires while a process cannot be killed. The helpers change their names so that `pkill -9 pando` is not
 * such a case. */
#ifndef PANDO_JOB_H
#define PANDO_JOB_H

#include <signal.h>
#include <stdatomic.h>

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/job/proc_tree.h"

#define JOB_WITNESS_NAME "job-witness"
#define JOB_WATCHDOG_NAME "job-watchdog"
/* The command line of a watchdog whose job may leave daemons. */
#define JOB_SPARING_TITLE JOB_WATCHDOG_NAME " -d"
#define JOB_NEVER INT64_MAX
#define JOB_WARNINGS_MAX 10
#define JOB_SESSIONS_MAX 512

/* Each is the parent of the next. */
enum job_role { JOB_PANDO, JOB_WITNESS, JOB_WATCHDOG, JOB_COMMAND };

/* In memory that the supervisors share. Times are those of job_now. */
struct job_shared {
	_Atomic pid_t pid[JOB_COMMAND + 1]; /* 0 once it has exited */
	atomic_int start_error;             /* an errno */
	atomic_int status;                  /* the command's, or 128 + N after signal N */
	atomic_bool command_killed;
	atomic_bool helper_killed;
	atomic_bool empty;           /* J2 */
	_Atomic int64_t deadline_ms; /* J3 */
	atomic_bool overdue;         /* the deadline has passed */
	_Atomic int64_t kill_at_ms;  /* the end of the grace period; 0 until job_stop */
	atomic_bool stop_delegated;  /* to the innermost helper, */
	atomic_uint stop_flags;      /* with these flags */
	atomic_bool frozen;    /* set by the watchdog; pando clears it after checking the lock */
	atomic_bool dismissed; /* the helpers are to exit and leave the job's survivors alone */
	_Atomic pid_t warned[JOB_WARNINGS_MAX]; /* processes that could not be signalled */
	atomic_bool received[JOB_COMMAND][NSIG];
	/* A helper copies `round` to `answered` when `received` has all that was sent to it before. */
	atomic_uint round, answered[JOB_COMMAND];

	/* For job_members.c. The job's sessions, each with the time at which it was last seen: */
	_Atomic uint64_t sessions[JOB_SESSIONS_MAX];
	_Atomic int64_t bound_since_ms;  /* those seen since then are bound (D2); or 0 */
	atomic_bool sessions_overflow;   /* so all count as bound */
	atomic_bool only_daemons[2];     /* D4, before and after the binding */
	_Atomic int64_t survey_ms;       /* the pause after the last survey */
	_Atomic int64_t seen_running_ms; /* the last survey before the command's exit */
};

/* Each supervisor has its own copy. */
struct job {
	struct app *app;
	struct job_shared *shared;
	bool guarded; /* by a lock; otherwise only the command is signalled, and never killed or suspended */
	bool spares_daemons;
	int64_t grace_ms;
	pid_t group, session;            /* pando's */
	int64_t survey_at_ms, exited_ms; /* of job_survey */
	int lifeline;                    /* a pipe whose only writing end is pando's */
	struct procs stopped;            /* by job_stop_for_pando */
	/* Only in pando: the running health check, or 0, and the status of the last one that exited. */
	pid_t check_pid;
	int check_status;
};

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

/* Whether the process is the watchdog of a pando that runs within the job. */
bool job_is_nested_watchdog(const struct proc *proc);

/* Signals one of the job's processes. False if it was not sent, after a warning if that is for lack of permission. */
bool job_signal(struct job *job, const struct proc *proc, int sig);

enum {
	JOB_GROUP_HAS_IT = 1,   /* pando's process group has had this signal already */
	JOB_LOCK_PASSED_ON = 2, /* so a suspended process is killed instead of resumed */
	JOB_WAS_HIT = 4,        /* processes may have died already of what stops the job */
	JOB_NO_DEADLINE = 8     /* the grace period begins only with a later stop */
};

/* Signals the command or, once that has exited, the orphans that it has left. */
void job_forward(struct job *job, int sig, unsigned flags);

/* Sends SIGTERM and begins the grace period, each unless a supervisor has done so. */
void job_stop(struct job *job, unsigned flags);

/* For the innermost helper, whenever it wakes. If /proc hides that helper, only it sees all its children, so it sends
 * the signals of job_stop; later also to hidden processes, as it adopts them. */
void job_stop_for_pando(struct job *job);

/* Sends SIGKILL if the grace period or the deadline has passed. Returns the milliseconds until the next call is due,
 * at most limit_ms. */
int job_enforce(struct job *job, int limit_ms);

/* Makes the helpers look at the shared memory. */
void job_wake_helpers(const struct job *job);

#endif
