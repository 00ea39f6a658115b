/* What a job's supervisors decide. It is pure: signals, process tables and the time go in, and actions come out.
 *
 * A job is a command and its descendants, perhaps except daemons (job_members.c). Three processes supervise it:
 *
 *     pando                   holds the session, and decides when the job has to stop (job_holder.c)
 *       job-witness           stays in pando's process group, to tell which signals went to the whole group
 *         job-watchdog        has a Unix session of its own, so that nothing sent to the group or terminal hits it
 *           COMMAND           is in pando's process group, as under flock(1)
 *
 * The innermost one that lives is the keeper (job_keeper.c). It watches and signals the job, as only it sees all its
 * children. Since the command shares pando's group and pando does not catch the stop signals, the kernel and the
 * calling shell do all job control. The watchdog needs a session and not only a group: as the command's parent it would
 * otherwise keep the group from being orphaned, and Ctrl-Z would suspend a job that no shell can resume.
 *
 * J1  All three are subreapers, so the job lies among the keeper's descendants, and nothing else is signalled. Children
 *     that pando inherited through exec are taken for the job only if both helpers are killed.
 * J2  The job is over when a supervisor has no children left. That comes from wait(2), so a process that a walk of
 *     /proc misses, or that we may not signal, still holds up the release. D4 is the only other end.
 * J3  pando keeps publishing a deadline before which its session cannot expire. At the deadline the keeper sends
 *     SIGKILL without asking. It needs no network, and pando cannot block it: they share only atomics.
 * J4  What the keeper has suspended with pando runs again only after pando has seen that it still holds the lock.
 * J5  A stop gives a process one SIGTERM, counting one that its group has had. Only a new keeper repeats it.
 * J6  An item's job does not succeed if a request to stop has reached a process of it other than the command. A shell
 *     that traps the signal outlives its step, and may well exit with 0.
 *
 * A lock passes on by a release, which J2 covers, or by an expiry, which J3 covers:
 *
 *     The command is killed     The rest is stopped, and then pando releases.
 *     A helper is killed        The next supervisor outward adopts the job (J1). pando stops it, then releases.
 *     pando is killed           The keeper sees a pipe close and stops the job, by the deadline at the latest. The
 *     (or its whole group)      session outlives that, because it has no grace period and nobody closes it.
 *     A helper is suspended     Its parent resumes it. If that fails, pando sends the SIGKILL itself.
 *     pando is suspended        The keeper suspends whatever still runs, and kills the job at the deadline, so `fg`
 *     (Ctrl-Z, SIGSTOP)         cannot resume it after an expiry. Safety does not depend on noticing the suspension.
 *     pando hangs               The deadline stops moving.
 *
 * What remains needs fencing: all three are killed or paused together, the lock's node is deleted by force, or the
 * session expires while a process cannot be killed. The helpers change their names so that `pkill -9 pando` is not
 * such a case. */
#ifndef PANDO_JOB_CORE_H
#define PANDO_JOB_CORE_H

#include <signal.h>
#include <stdatomic.h>

#include "tools/pando/lib/job/core/procs.h"

#define JOB_NEVER INT64_MAX
#define JOB_SESSIONS_MAX 512
/* Sets of signals are words with these bits. */
#define JOB_SIGNAL_MAX 64
#define JOB_BIT(sig) (UINT64_C(1) << ((sig) - 1))
/* Tells the watchdog of a nested pando that every process of its job is getting SIGTERM. */
#define JOB_SWEEP_SIGNAL SIGURG

/* Each is the parent of the next. */
enum job_role { JOB_PANDO, JOB_WITNESS, JOB_WATCHDOG, JOB_COMMAND };

enum job_kind {
	/* No lock guards it. Only the command is signalled, and never killed or suspended. */
	JOB_UNGUARDED,
	/* It may be a daemon itself, so every descendant belongs to it. */
	JOB_SERVICE,
	/* Its daemons are outside it, and its rest gets the grace period to finish after a failure. */
	JOB_TASK,
	/* A task that works on a queue's item. A signal for pando becomes a SIGTERM for the command alone, and a second
	 * one stops the job. SIGKILL comes only after the item's loss or pando's death. */
	JOB_ITEM
};

/* What becomes of the rest of the job when its command has exited by itself. */
enum job_rest { JOB_LEAVE, JOB_WAIT_AFTER_SUCCESS, JOB_WAIT_ALWAYS };

struct job_rules {
	enum job_kind kind;
	enum job_rest rest;
	int64_t grace_ms;     /* from SIGTERM to SIGKILL */
	uint64_t forwarded;   /* signals that go to the command instead of stopping it */
	bool ignores_ctrl_c;  /* as pando did when it was started */
	pid_t group, session; /* pando's */
};

/* In memory that the supervisors share. Any of them may be killed between two writes. */
struct job_shared {
	/* Set by whoever starts or reaps a process: */
	_Atomic pid_t pid[JOB_COMMAND + 1]; /* 0 once it has exited */
	atomic_int start_error;             /* an errno */
	atomic_int status;                  /* the command's, or 128 + N after signal N */
	atomic_bool command_killed, helper_killed, exec_failed;
	atomic_bool empty; /* J2 */

	/* Orders for the keeper: */
	_Atomic int64_t deadline_ms; /* J3 */
	atomic_bool overdue;         /* it has passed */
	_Atomic int64_t kill_at_ms;  /* the end of the grace period; 0 until a stop */
	atomic_uint stop;            /* the first stop's flags */
	_Atomic uint64_t forward[2]; /* signals, by whether pando's group has had them */
	atomic_bool names_rest;      /* asks for JOB_NAME_REST */
	atomic_bool dismissed;       /* the helpers are to exit and leave the survivors alone */
	atomic_bool frozen;          /* J4: set by the keeper, and cleared by pando */

	/* A helper copies `round` to `answered` when `received` and `step_ms` are up to date. */
	atomic_uint round, answered[JOB_COMMAND];
	_Atomic uint64_t received[JOB_COMMAND];
	/* J6: when the command last had company, in any process group and in pando's. */
	_Atomic int64_t step_ms[2];

	/* For job_members.c. The job's sessions, each with the time at which it was last seen: */
	_Atomic uint64_t sessions[JOB_SESSIONS_MAX];
	_Atomic int64_t bound_since_ms;  /* those seen since then are bound (D2); or 0 */
	atomic_bool sessions_overflow;   /* so all count as bound */
	atomic_bool only_daemons[2];     /* D4, before and after the binding */
	_Atomic int64_t survey_ms;       /* the pause after the last survey */
	_Atomic int64_t seen_running_ms; /* the last survey before the command's exit */
};

struct job_action {
	enum job_verb {
		JOB_SEND,  /* the signal `value` to `proc`; 0 only tests the permission */
		JOB_SEIZE, /* keep the suspended `proc` so, until `keeper.holds` is false */
		JOB_WATCH, /* call job_ended when `proc` has been reaped */
		JOB_WAKE_PANDO,
		JOB_WAKE_HELPERS,
		JOB_NAME_REST,       /* the table's members, which have outlasted the command */
		JOB_WARN_OF_HELPER,  /* which was killed */
		JOB_WARN_OF_SURVIVOR /* `value` seconds after SIGKILL */
	} verb;
	int value;
	struct proc proc;
};

/* One supervisor. Set `rules`, `shared` and `role`, and the rest to zero. */
struct job_core {
	struct job_rules rules;
	struct job_shared *shared;
	enum job_role role;
	/* The output. The caller performs these in order, and sets the count to 0. */
	struct job_action *actions;
	size_t action_count;

	struct job_keeper {
		/* What job_wake has found due. It reads the orders before the table is made. */
		struct job_duties {
			unsigned round, stop;
			uint64_t forward[2];
			bool looks, is_bound, has_exited, surveys, names, kills, freezes, thaws;
		} due;
		int64_t survey_at_ms, exited_ms;
		int64_t suspended_ms; /* when pando was first seen suspended; 0 while it runs */
		bool holds, has_bound, has_terminated;
		uint64_t reaped;        /* the command's, as last seen */
		struct procs known;     /* D6: each with the parent that it last had in the job */
		struct procs paused;    /* by us, unlike those that were suspended already */
		struct procs signalled; /* J5 */
	} keeper;

	struct job_holder {
		/* Of finding out who else got a signal: */
		enum { JOB_QUIET, JOB_GATHERING, JOB_ASKING } phase;
		int64_t ask_at_ms;
		uint64_t asked;
		unsigned stop;          /* the flags of a stop that a signal calls for */
		bool ctrl_c;            /* the job got a SIGINT, and decides for itself */
		bool interrupted;       /* only pando got a SIGINT */
		int64_t requested_ms;   /* when an item's command was first asked to stop, or 0 */
		bool group_has_sigterm; /* so its steps need no other */
		bool was_cut_short;     /* J6 */
		int64_t exited_ms;      /* when the command's exit was noticed, or 0 */
		bool has_named_rest;
		int64_t killed_ms;   /* when SIGKILL was first due, or 0 */
		int64_t survived_ms; /* since then, as last reported */
	} holder;
};

void job_core_done(struct job_core *j);

/* ---- Any supervisor ---- */

/* Whether the job is a task of either kind. */
static inline bool job_spares_daemons(const struct job_core *j)
{
	return j->rules.kind == JOB_TASK || j->rules.kind == JOB_ITEM;
}

/* Records that a child has exited. Call it before reaping the child, so that the next supervisor would see it again.
 * `status` is 128 + N if it `was_killed` by signal N. */
void job_exited(
	struct job_core *j, const struct proc *child, int status, bool was_killed, int64_t now_ms);

/* Answers JOB_WATCH with the signal that ended the process, 0 if it exited, or -1 if the kernel does not tell.
 * `has_failed` says that it exited with a status other than 0. */
void job_ended(struct job_core *j, pid_t pid, int sig, bool has_failed);

/* Whose descendants a table lists, parents first. It also has the command; without a guard, nothing else. */
enum job_role job_keeper(const struct job_shared *s);

/* Whether nothing is left that a stop would wait for. */
bool job_is_over(const struct job_core *j);

/* Sets each process's `is_member` and `tie`, and returns the number of members. Only the keeper knows of D6. */
size_t job_sort(const struct job_core *j, struct procs *table);

struct job_news {
	int64_t now_ms;
	bool was_woken; /* by more than a timer, so a child may have exited */
	unsigned round; /* as it was before a helper read its signals */
	enum { JOB_PANDO_RUNS, JOB_PANDO_SUSPENDED, JOB_PANDO_GONE } pando;
};

/* Begins a turn, after the children were reaped. True if job_keep needs a table. */
bool job_wake(struct job_core *j, const struct job_news *news);

/* Ends the turn. The table was made since job_wake in `cost_us` of CPU time, and is sorted afterwards. Returns the
 * milliseconds until the next turn is due, or -1. */
int job_keep(struct job_core *j, struct procs *table, int64_t cost_us, int64_t now_ms);

/* ---- Only pando, before its own turn ---- */

/* Returns the signals that ask pando itself to end. The stop that they call for waits for job_hold. */
uint64_t job_take_signals(struct job_core *j, int64_t now_ms);

struct job_lock {
	/* Of `shared`, read before the servers' last news: */
	bool has_exited, was_frozen;
	int64_t left_ms; /* from now_ms until the job must be dead, whatever the grace period */
	bool is_over;    /* the job has to stop, */
	bool passed_on;  /* and the next holder may be running already */
};

/* Returns the milliseconds until the next call is due, or -1 once the lock may be released. */
int job_hold(struct job_core *j, const struct job_lock *lock, int64_t now_ms);

/* Then the status for pando to exit with. */
int job_status(const struct job_core *j);

#endif
