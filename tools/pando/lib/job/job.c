#include "tools/pando/lib/job/job.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/job/job_signals.h"

enum { WARNINGS_MAX = 10, NAMES_MAX = 5 };

void job_done(struct job *job)
{
	job_core_done(&job->core);
	proc_watches_done(&job->watches);
	procs_done(&job->seized);
	procs_done(&job->warned);
}

static int64_t clock_us(clockid_t clock)
{
	struct timespec t;
	clock_gettime(clock, &t);
	return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

int64_t job_now(void) { return clock_us(CLOCK_BOOTTIME) / 1000; }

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

/* ---- What the kernel knows ---- */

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
	struct job_shared *s = job->core.shared;
	for (;;) {
		siginfo_t child = { 0 };
		if (waitid(P_ALL, 0, &child, WEXITED | WSTOPPED | WNOHANG | WNOWAIT) != 0 &&
			errno == ECHILD)
			s->empty = true; /* J2: no children are left */
		pid_t pid = child.si_pid;
		if (pid == 0)
			return;
		bool stopped = child.si_code == CLD_STOPPED || child.si_code == CLD_TRAPPED;
		bool was_killed = child.si_code != CLD_EXITED;
		int status = child.si_status + (was_killed ? 128 : 0);
		if (!stopped) {
			struct proc proc = proc_read(pid);
			job_exited(&job->core, &proc, status, was_killed, job_now());
		}
		if (!stopped && pid == job->check_pid) {
			job->check_status = status;
			job_kill_check(job);
		}
		waitid(P_PID, (id_t)pid, &child, (stopped ? WSTOPPED : WEXITED) | WNOHANG);
		if (pid == s->pid[JOB_WITNESS] || pid == s->pid[JOB_WATCHDOG])
			kill(pid, SIGCONT);
	}
}

static struct procs look(const struct job *job)
{
	const struct job_shared *s = job->core.shared;
	struct procs table = { 0 };
	if (job->core.rules.kind != JOB_UNGUARDED && !s->empty)
		table = procs_below(s->pid[job_keeper(s)]);
	pid_t command = s->pid[JOB_COMMAND];
	if (command != 0 && procs_find(&table, command) == NULL)
		procs_add(&table, proc_read(command));
	return table;
}

/* The job's processes, or else its living daemons without their descendants, for procs_done. */
static struct procs select_from(const struct procs *sorted, bool members)
{
	struct procs list = { 0 };
	for (size_t i = 0; i < sorted->count; i++) {
		const struct proc *proc = &sorted->items[i];
		bool is_daemon = !proc->is_member && proc->tie != PROC_CHILD && proc->state != 'Z';
		if (members ? proc->is_member : is_daemon)
			procs_add(&list, *proc);
	}
	return list;
}

static struct procs look_for(const struct job *job, bool members)
{
	AUTO(procs_done) struct procs table = look(job);
	job_sort(&job->core, &table);
	return select_from(&table, members);
}

/* ---- Messages ---- */

static void name(struct job *job, const char *what, const struct procs *list, const char *remedy)
{
	char names[NAMES_MAX * (sizeof list->items->name + 16) + 8] = "";
	size_t len = 0;
	for (size_t i = 0; i < list->count && i < NAMES_MAX; i++)
		len += (size_t)snprintf(names + len, sizeof names - len, "%s%d (%s)",
			i > 0 ? ", " : ": ", (int)list->items[i].pid, list->items[i].name);
	job_note(job->app, "%s%s%s; %s", what, names, list->count > NAMES_MAX ? " and others" : "",
		remedy);
}

static bool any_is_awake(const struct procs *list)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->items[i].state == 'R' || list->items[i].state == 'D')
			return true;
	return false;
}

/* One that is awake may be on its way out, as sudo's monitor is just after sudo. */
void job_name_daemons(struct job *job)
{
	enum { SETTLE_MS = 500, LOOK_MS = 5 };
	AUTO(procs_done) struct procs list = look_for(job, false);
	for (int64_t end_ms = job_now() + SETTLE_MS; any_is_awake(&list) && job_now() < end_ms;) {
		procs_done(&list);
		(void)poll(NULL, 0, LOOK_MS);
		list = look_for(job, false);
	}
	if (list.count > 0)
		name(job, "the command has left daemons, which run on without the lock", &list,
			"to hold it for them too, use --wait-all");
}

static void name_rest(struct job *job, const struct procs *table)
{
	AUTO(procs_done) struct procs list = select_from(table, true);
	name(job,
		job->core.shared->status == 0
			? "the command has exited, and the lock is held for as long as its descendants run"
			: "the command has failed, so its descendants are stopped",
		&list,
		job->core.rules.kind == JOB_TASK
			? "to leave them running without the lock, start them with setsid -f, or use --no-wait-all"
			: "to leave them running without the lock, use --no-wait-all");
}

static void warn_of_survivor(struct job *job, int seconds)
{
	AUTO(procs_done) struct procs list = look_for(job, true);
	char who[80] = "a process of the command";
	if (list.count > 0)
		snprintf(who, sizeof who, "process %d (%s, state %c)", (int)list.items[0].pid,
			list.items[0].name, list.items[0].state);
	job_warn(job->app,
		"%s has not exited %d s after SIGKILL; %s; check for a hung disk or mount, or reboot this host",
		who, seconds,
		job->passed_on ? "the lock is lost, so another holder may be running"
			       : "the lock stays held until it does, so nobody can take over");
}

/* ---- Actions ---- */

static void send_signal(struct job *job, const struct proc *proc, int sig)
{
	ASSERT(proc->pid > 0);
	if (kill(proc->pid, sig) == 0 || errno == ESRCH || proc->state == 'Z' ||
		job_keeper(job->core.shared) != job->core.role ||
		job->warned.count == WARNINGS_MAX || procs_find(&job->warned, proc->pid) != NULL)
		return;
	job_warn(job->app,
		"cannot signal process %d (%s): %s; it has probably changed its user, "
		"so signal it as that user or as root",
		(int)proc->pid, proc->name, strerror(errno));
	procs_add(&job->warned, *proc);
}

/* A suspended thread that has a tracer does not run until the tracer detaches. */
static void seize(struct job *job, pid_t pid)
{
	AUTO(procs_done) struct procs threads = proc_threads(pid);
	for (size_t i = 0; i < threads.count; i++) {
		if (ptrace(PTRACE_SEIZE, threads.items[i].pid, NULL, NULL) != 0)
			continue;
		/* It may just have been resumed, and only a stopped thread can be detached. */
		ptrace(PTRACE_INTERRUPT, threads.items[i].pid, NULL, NULL);
		procs_add(&job->seized, threads.items[i]);
	}
}

/* False if the thread has yet to stop. */
static bool detach(pid_t thread)
{
	siginfo_t stop;
	if (ptrace(PTRACE_GETSIGINFO, thread, NULL, &stop) != 0)
		return strchr("?Z", proc_read(thread).state) != NULL;
	long intercepted = stop.si_code >> 8 == PTRACE_EVENT_STOP ? 0 : stop.si_signo;
	return ptrace(PTRACE_DETACH, thread, NULL, intercepted) == 0;
}

static void perform(struct job *job, const struct job_action *action, const struct procs *table)
{
	switch (action->verb) {
	case JOB_SEND:
		send_signal(job, &action->proc, action->value);
		break;
	case JOB_SEIZE:
		seize(job, action->proc.pid);
		break;
	case JOB_WATCH:
		proc_watch(&job->watches, action->proc.pid);
		break;
	case JOB_WAKE_PANDO:
		job_signals_wake();
		break;
	case JOB_WAKE_HELPERS:
		for (int role = JOB_WITNESS; role <= JOB_WATCHDOG; role++) {
			pid_t pid = job->core.shared->pid[role];
			if (pid != 0)
				kill(pid, SIGCHLD);
		}
		break;
	case JOB_NAME_REST:
		name_rest(job, table);
		break;
	case JOB_WARN_OF_HELPER:
		job_warn(job->app, "a helper process was killed; stopping the command");
		break;
	case JOB_WARN_OF_SURVIVOR:
		warn_of_survivor(job, action->value);
		break;
	}
}

int job_turn(struct job *job, struct job_news news)
{
	struct job_core *core = &job->core;
	AUTO(procs_done) struct procs table = { 0 };
	int64_t cost_us = 0;
	news.now_ms = job_now();
	if (job_wake(core, &news)) {
		int64_t began_us = clock_us(CLOCK_THREAD_CPUTIME_ID);
		table = look(job);
		proc_watches_poll(&job->watches, core);
		cost_us = clock_us(CLOCK_THREAD_CPUTIME_ID) - began_us;
	}
	int wait_ms = job_keep(core, &table, cost_us, job_now());
	for (size_t i = 0; i < core->action_count; i++)
		perform(job, &core->actions[i], &table);
	core->action_count = 0;
	for (size_t i = core->keeper.holds ? 0 : job->seized.count; i-- > 0;)
		if (detach(job->seized.items[i].pid))
			job->seized.items[i] = job->seized.items[--job->seized.count];
	return wait_ms;
}
