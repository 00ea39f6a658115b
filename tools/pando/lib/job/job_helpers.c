#include "tools/pando/lib/job/job_helpers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/tls_options.h"
#include "tools/pando/lib/job/job_members.h"
#include "tools/pando/lib/job/job_signals.h"

/* Only a parent is told that a process is suspended, so the watchdog looks this often. It then waits as long again,
 * since a program that handles Ctrl-Z has to restore the terminal first. */
enum { WATCH_MS = 250 };

struct helper {
	struct job *job;
	enum job_role role;
	int signal_fd;
	int64_t suspended_ms; /* when pando was first seen suspended; 0 while it runs */
	/* The processes that this helper has stopped. It must not resume those that were suspended already. */
	struct procs frozen;
	struct procs seized; /* threads */
};

static char *title;
static size_t title_size;

void job_helpers_init(char **argv)
{
	title = argv[0];
	for (; *argv != NULL && *argv == title + title_size; argv++)
		title_size += strlen(*argv) + 1;
}

/* ---- supervising ---- */

/* `fg` sends SIGCONT to the whole group, before pando can have looked at the lock. A suspended thread that has a tracer
 * does not run until the tracer detaches. */
static void seize(struct helper *h, pid_t pid)
{
	AUTO(procs_done) struct procs threads = proc_threads(pid);
	for (size_t i = 0; i < threads.count; i++) {
		if (ptrace(PTRACE_SEIZE, threads.items[i].pid, NULL, NULL) != 0)
			continue;
		/* It may just have been resumed, and only a stopped thread can be detached. */
		ptrace(PTRACE_INTERRUPT, threads.items[i].pid, NULL, NULL);
		procs_add(&h->seized, threads.items[i]);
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

static void detach_all(struct helper *h)
{
	for (size_t i = h->seized.count; i-- > 0;)
		if (detach(h->seized.items[i].pid))
			h->seized.items[i] = h->seized.items[--h->seized.count];
}

static void freeze(struct helper *h)
{
	h->job->shared->frozen = true;
	job_signals_wake();
	AUTO(procs_done) struct procs list = job_processes(h->job);
	for (size_t i = 0; i < list.count; i++) {
		const struct proc *proc = &list.items[i];
		if (proc->state == 'T')
			seize(h, proc->pid);
		else if (job_signal(h->job, proc, SIGSTOP) && !procs_have(&h->frozen, proc->pid))
			procs_add(&h->frozen, *proc);
	}
}

/* Resumes children first, so that a shell within the job does not find them suspended. */
static void thaw(struct helper *h)
{
	if (h->frozen.count + h->seized.count == 0 || h->job->shared->overdue)
		return;
	AUTO(procs_done) struct procs list = job_processes(h->job);
	for (size_t i = list.count; i-- > 0;)
		if (procs_have(&h->frozen, list.items[i].pid))
			job_signal(h->job, &list.items[i], SIGCONT);
	procs_done(&h->frozen);
	detach_all(h);
}

static void follow_suspension(struct helper *h)
{
	if (proc_read(h->job->shared->pid[JOB_PANDO]).state != 'T') {
		h->suspended_ms = 0;
		if (!h->job->shared->frozen)
			thaw(h);
	} else if (h->suspended_ms == 0) {
		h->suspended_ms = job_now();
	} else if (job_now() - h->suspended_ms >= WATCH_MS) {
		freeze(h);
	}
}

/* 0 if none is pending. */
static int next_signal(const struct helper *h)
{
	struct signalfd_siginfo info;
	return read(h->signal_fd, &info, sizeof info) > 0 ? (int)info.ssi_signo : 0;
}

static void report(struct helper *h)
{
	struct job_shared *s = h->job->shared;
	unsigned round = s->round;
	for (int sig; (sig = next_signal(h)) != 0;)
		if (job_signals_recorded(sig))
			s->received[h->role][sig] = true;
	s->answered[h->role] = round;
	job_reap(h->job);
	job_signals_wake();
}

static void supervise(struct helper *h)
{
	struct job *job = h->job;
	struct pollfd fds[] = { { .fd = h->signal_fd, .events = POLLIN },
		{ .fd = job->lifeline, .events = POLLIN } };
	for (bool news = true, orphaned = false;;) {
		if (news)
			report(h);
		if (job->shared->dismissed)
			break;
		int wait_ms = -1;
		if (h->role == JOB_WATCHDOG || job->shared->pid[JOB_WATCHDOG] == 0) {
			if (orphaned) /* pando's whole group may have been killed */
				job_stop(job, JOB_WAS_HIT);
			job_stop_for_pando(job);
			if (job->guarded && !job_is_over(job))
				/* J3: SIGKILL at the deadline */
				wait_ms = job_survey(job, news, job_enforce(job, WATCH_MS));
			if (orphaned)
				thaw(h);
			else if (job->guarded)
				follow_suspension(h);
		}
		if (orphaned && job_is_over(job))
			break;
		news = poll(fds, orphaned ? 1 : 2, wait_ms) != 0;
		orphaned = fds[1].revents != 0;
	}
	thaw(h);
}

/* ---- starting ---- */

static void set_name(const char *name, const char *command_line)
{
	prctl(PR_SET_NAME, name);
	memset(title, 0, title_size);
	snprintf(title, title_size, "%s", command_line);
}

static void close_unless_needed(const struct helper *h, int fd)
{
	if (fd != STDERR_FILENO && fd != h->signal_fd && fd != h->job->lifeline &&
		!job_signals_uses(fd))
		close(fd);
}

/* A helper's copy of pando's socket, or of one of the job's pipes, would keep that open. */
static void close_inherited(const struct helper *h)
{
	DIR *fds = opendir("/proc/self/fd");
	if (fds == NULL) {
		for (int fd = 0; fd < FD_SETSIZE; fd++)
			close_unless_needed(h, fd);
		return;
	}
	for (const struct dirent *e; (e = readdir(fds)) != NULL;) {
		int fd = (int)strtol(e->d_name, NULL, 10);
		if (e->d_name[0] != '.' && fd != dirfd(fds))
			close_unless_needed(h, fd);
	}
	closedir(fds);
}

/* Returns when every process that has this pipe has called it, or died. */
static void pass_barrier(const int barrier[2])
{
	char byte;
	close(barrier[1]);
	while (read(barrier[0], &byte, 1) < 0 && errno == EINTR)
		continue;
	close(barrier[0]);
}

/* True in the child. */
static bool fork_role(struct job *job, enum job_role role)
{
	prctl(PR_SET_CHILD_SUBREAPER, 1UL); /* J1: orphans stay within the job */
	pid_t pid = fork();
	/* Both parent and child record the pid, in case one of them is killed. */
	if (pid < 0)
		job->shared->start_error = errno;
	else
		job->shared->pid[role] = pid != 0 ? pid : getpid();
	return pid == 0;
}

/* Each helper makes its own signalfd: under gVisor, an inherited one reads the signals of the process that made it. */
_Noreturn static void become_helper(struct job *job, enum job_role role, const int barrier[2])
{
	sigset_t all;
	sigfillset(&all);
	struct helper *h = &(struct helper){ .job = job,
		.role = role,
		.signal_fd = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK) };
	if (h->signal_fd < 0) {
		job->shared->start_error = errno;
		_exit(1);
	}
	const char *name = role == JOB_WATCHDOG ? JOB_WATCHDOG_NAME : JOB_WITNESS_NAME;
	set_name(name, role == JOB_WATCHDOG && job->spares_daemons ? JOB_SPARING_TITLE : name);
	if (role == JOB_WATCHDOG)
		setsid();
	/* A signal from before the watchdog's fork would look like one that the command has had. */
	while (role == JOB_WITNESS && next_signal(h) != 0)
		continue;
	pass_barrier(barrier);
	close_inherited(h);
	supervise(h);
	_exit(0);
}

_Noreturn void job_exec(const struct job *job, const struct job_command *command)
{
	setenv("PANDO_SERVERS", job->app->servers, 1);
	tls_options_make_absolute();
	for (size_t i = 0; i < command->env_count; i++)
		putenv((char *)(uintptr_t)command->env[i]);
	job_signals_reset();
	execvp(command->argv[0], command->argv);
	int error = errno;
	dprintf(STDERR_FILENO, "pando: %s: %s\n", command->argv[0], strerror(error));
	_exit(error == ENOENT ? 127 : 126);
}

_Noreturn static void become_command(const struct job *job, const struct job_command *command)
{
	prctl(PR_SET_PDEATHSIG, (unsigned long)SIGTERM); /* in case no supervisor is left */
	if (job->shared->start_error != 0 || getppid() != job->shared->pid[JOB_WATCHDOG] ||
		job_now() >= job->shared->deadline_ms)
		(void)raise(SIGKILL);
	job_exec(job, command);
}

/* The barrier holds the command back until the watchdog has left the group, and pando until all pids are known. */
_Noreturn static void spawn(
	struct job *job, const struct job_command *command, const int barrier[2])
{
	if (!fork_role(job, JOB_WATCHDOG))
		become_helper(job, JOB_WITNESS, barrier);
	if (!fork_role(job, JOB_COMMAND))
		become_helper(job, JOB_WATCHDOG, barrier);
	pass_barrier(barrier);
	become_command(job, command);
}

int job_helpers_start(struct job *job, const struct job_command *command)
{
	int lifeline[2], barrier[2];
	job->lifeline = -1;
	if (pipe2(lifeline, O_CLOEXEC) != 0)
		return errno;
	job->lifeline = lifeline[1];
	if (pipe2(barrier, O_CLOEXEC) != 0) {
		int error = errno;
		close(lifeline[0]);
		return error;
	}
	sigset_t all, old;
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &old); /* the helpers never unblock them */
	if (fork_role(job, JOB_WITNESS)) {
		close(lifeline[1]);
		job->lifeline = lifeline[0];
		spawn(job, command, barrier);
	}
	pthread_sigmask(SIG_SETMASK, &old, NULL);
	close(lifeline[0]);
	pass_barrier(barrier);
	return job->shared->start_error;
}

static void end_helper(const struct job *job, enum job_role role, int sig)
{
	pid_t pid = job->shared->pid[role];
	if (pid == 0)
		return;
	kill(pid, sig);
	while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
		continue;
}

void job_helpers_dismiss(struct job *job)
{
	/* In this order we adopt the watchdog, and with it the job's CPU time, but not the job's survivors. */
	end_helper(job, JOB_WITNESS, SIGKILL);
	prctl(PR_SET_CHILD_SUBREAPER, 0UL);
	job->shared->dismissed = true;
	if (job->lifeline >= 0)
		close(job->lifeline);
	end_helper(job, JOB_WATCHDOG, SIGCONT);
}
