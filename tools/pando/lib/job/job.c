/* What any of a job's supervisors can do to it.
 *
 * While the servers are unreachable, SIGKILL comes a sixteenth of the session timeout, at most a second, before the
 * earliest possible expiry. SIGTERM comes one grace period before that, but not until half of the time that
 * remained at the disconnect has passed. Warnings are dropped while standard error is blocked, so that they cannot
 * delay this. */
#include "tools/pando/lib/job/job.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/job/job_members.h"

enum { KILL_AGAIN_MS = 10 };

int64_t job_now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_BOOTTIME, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

__attribute__((format(printf, 3, 0))) static void report(
	struct app *a, bool is_note, const char *fmt, va_list ap)
{
	struct pollfd err = { .fd = a->err.fd, .events = POLLOUT };
	if (poll(&err, 1, 0) <= 0)
		return;
	char text[1000];
	vsnprintf(text, sizeof text, fmt, ap);
	/* After `stty tostop`, a warning from the background would suspend us. */
	sigset_t output, old;
	sigemptyset(&output);
	sigaddset(&output, SIGTTOU);
	pthread_sigmask(SIG_BLOCK, &output, &old);
	(is_note ? app_note : app_warn)(a, "%s", text);
	pthread_sigmask(SIG_SETMASK, &old, NULL);
}

void job_warn(struct app *a, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	report(a, false, fmt, ap);
	va_end(ap);
}

void job_note(struct app *a, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	report(a, true, fmt, ap);
	va_end(ap);
}

static void record_exit(struct job_shared *s, const siginfo_t *child)
{
	for (int role = JOB_WITNESS; role <= JOB_COMMAND; role++) {
		if (s->pid[role] != child->si_pid)
			continue;
		if (role == JOB_COMMAND) {
			s->command_killed = child->si_code != CLD_EXITED;
			s->status = child->si_status + (s->command_killed ? 128 : 0);
		} else {
			s->helper_killed = true;
		}
		s->pid[role] = 0;
	}
}

void job_kill_check(struct job *job)
{
	if (job->check_pid == 0)
		return;
	/* The check may not have made its group yet. It has not been reaped, so its pid cannot have been reused. */
	kill(job->check_pid, SIGKILL);
	kill(-job->check_pid, SIGKILL);
	job->check_pid = 0;
}

void job_reap(struct job *job)
{
	struct job_shared *s = job->shared;
	for (;;) {
		/* Record a child before reaping it: if we are killed in between, the next supervisor sees it again. */
		siginfo_t child = { 0 };
		if (waitid(P_ALL, 0, &child, WEXITED | WSTOPPED | WNOHANG | WNOWAIT) != 0 &&
			errno == ECHILD)
			s->empty = true; /* J2: no children are left */
		pid_t pid = child.si_pid;
		if (pid == 0)
			return;
		bool stopped = child.si_code == CLD_STOPPED || child.si_code == CLD_TRAPPED;
		if (!stopped)
			record_exit(s, &child);
		if (!stopped && pid == job->check_pid) {
			job->check_status =
				child.si_status + (child.si_code != CLD_EXITED ? 128 : 0);
			job_kill_check(job);
		}
		waitid(P_PID, (id_t)pid, &child, (stopped ? WSTOPPED : WEXITED) | WNOHANG);
		if (pid == s->pid[JOB_WITNESS] || pid == s->pid[JOB_WATCHDOG])
			kill(pid, SIGCONT);
	}
}

bool job_is_nested_watchdog(const struct proc *proc)
{
	return strcmp(proc->name, JOB_WATCHDOG_NAME) == 0 && getsid(proc->pid) == proc->pid;
}

static bool first_warning(struct job_shared *s, pid_t pid)
{
	for (size_t i = 0; i < JOB_WARNINGS_MAX; i++) {
		pid_t found = 0;
		if (atomic_compare_exchange_strong(&s->warned[i], &found, pid) || found == pid)
			return found == 0;
	}
	return false;
}

bool job_signal(struct job *job, const struct proc *proc, int sig)
{
	ASSERT(proc->pid > 0);
	/* The watchdog of a nested pando has its own deadline to keep, and exits with its job. */
	if (sig != SIGKILL && job_is_nested_watchdog(proc))
		return false;
	if (kill(proc->pid, sig) == 0)
		return true;
	if (errno == ESRCH || proc->state == 'Z' || !first_warning(job->shared, proc->pid))
		return false;
	job_warn(job->app,
		"cannot signal process %d (%s): %s; it has probably changed its user, "
		"so signal it as that user or as root",
		(int)proc->pid, proc->name, strerror(errno));
	return false;
}

static void signal_once(struct job *job, const struct proc *proc, int sig, unsigned flags)
{
	/* A signal to the group skips those that the sender may not signal; 0 finds and reports them. */
	bool has_it = (flags & JOB_GROUP_HAS_IT) && getpgid(proc->pid) == job->group;
	if (!has_it || sig == SIGTERM)
		job_signal(job, proc, has_it ? 0 : sig);
}

void job_forward(struct job *job, int sig, unsigned flags)
{
	pid_t command = job->shared->pid[JOB_COMMAND], root = job_innermost(job);
	AUTO(procs_done) struct procs list = job_processes(job);
	for (size_t i = 0; i < list.count; i++)
		if (command != 0 ? list.items[i].pid == command : list.items[i].parent == root)
			signal_once(job, &list.items[i], sig, flags);
}

/* Sends SIGTERM to the processes that are not in `stopped`, and adds them to it. */
static void terminate(struct job *job, unsigned flags, struct procs *stopped)
{
	const struct job_shared *s = job->shared;
	bool is_first = stopped->count == 0;
	/* The kernel sends the command SIGTERM when its parent dies. */
	pid_t has_it = s->pid[JOB_WATCHDOG] == 0 ? s->pid[JOB_COMMAND] : 0;
	if (is_first)
		job_bind_sessions(job, flags & JOB_WAS_HIT);
	/* Parents first: a script whose step is ended would otherwise begin the next one. */
	AUTO(procs_done) struct procs list = job_processes(job);
	for (size_t i = 0; i < list.count; i++) {
		const struct proc *proc = &list.items[i];
		if (!is_first && (proc->parent != getpid() || proc->state != '?' ||
					 procs_have(stopped, proc->pid)))
			continue;
		procs_add(stopped, *proc);
		if (proc->pid != has_it)
			signal_once(job, proc, SIGTERM, flags);
		if (proc->state == 'T')
			job_signal(job, proc, flags & JOB_LOCK_PASSED_ON ? SIGKILL : SIGCONT);
	}
}

void job_stop_for_pando(struct job *job)
{
	if (job->shared->stop_delegated)
		terminate(job, job->shared->stop_flags, &job->stopped);
}

void job_stop(struct job *job, unsigned flags)
{
	struct job_shared *s = job->shared;
	int64_t now_ms = job_now(), unset = 0, never = JOB_NEVER;
	bool has_deadline = !(flags & JOB_NO_DEADLINE) && job->grace_ms < JOB_NEVER - now_ms;
	int64_t kill_at_ms = has_deadline ? now_ms + job->grace_ms : JOB_NEVER;
	atomic_compare_exchange_strong(&s->kill_at_ms, &never, kill_at_ms);
	if (!atomic_compare_exchange_strong(&s->kill_at_ms, &unset, kill_at_ms) ||
		now_ms >= s->deadline_ms)
		return;
	if (job->guarded && proc_read(job_innermost(job)).state == '?') {
		job_bind_sessions(job, flags & JOB_WAS_HIT); /* or the job might seem to be over */
		s->stop_flags = flags;
		s->stop_delegated = true;
		job_wake_helpers(job);
	} else {
		AUTO(procs_done) struct procs stopped = { 0 };
		terminate(job, flags, &stopped);
	}
}

int job_enforce(struct job *job, int limit_ms)
{
	struct job_shared *s = job->shared;
	int64_t now_ms = job_now(), due_ms = s->deadline_ms;
	if (now_ms >= due_ms && !atomic_exchange(&s->overdue, true))
		s->kill_at_ms = now_ms; /* for good, even if the session turns out to be alive */
	int64_t kill_at_ms = s->kill_at_ms;
	if (kill_at_ms != 0 && kill_at_ms < due_ms)
		due_ms = kill_at_ms;
	int64_t wait_ms = due_ms - now_ms;
	if (wait_ms <= 0) {
		job_bind_sessions(job, false);
		AUTO(procs_done) struct procs list = job_processes(job);
		for (size_t i = 0; i < list.count; i++)
			job_signal(job, &list.items[i], SIGKILL);
		/* Repeat soon for processes that were being forked, then less often for unkillable ones. */
		wait_ms = KILL_AGAIN_MS + (now_ms > kill_at_ms ? (now_ms - kill_at_ms) / 8 : 0);
	}
	return wait_ms < limit_ms ? (int)wait_ms : limit_ms;
}

void job_wake_helpers(const struct job *job)
{
	for (int role = JOB_WITNESS; role <= JOB_WATCHDOG; role++) {
		pid_t pid = job->shared->pid[role];
		if (pid != 0)
			kill(pid, SIGCHLD);
	}
}
