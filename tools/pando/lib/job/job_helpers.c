#include "tools/pando/lib/job/job_helpers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/pando/cli/tls_options.h"
#include "tools/pando/lib/job/job_signals.h"

static char *title;
static size_t title_size;

void job_helpers_init(char **argv)
{
	title = argv[0];
	for (; *argv != NULL && *argv == title + title_size; argv++)
		title_size += strlen(*argv) + 1;
}

/* Adds those that pando has to hear of to the set. False if none at all was pending. */
static bool read_signals(int signal_fd, _Atomic uint64_t *set)
{
	bool any = false;
	for (struct signalfd_siginfo info; read(signal_fd, &info, sizeof info) > 0; any = true)
		if (job_signals_recorded((int)info.ssi_signo) || info.ssi_signo == JOB_SWEEP_SIGNAL)
			*set |= JOB_BIT(info.ssi_signo);
	return any;
}

static void supervise(struct job *job, int signal_fd)
{
	struct job_shared *s = job->core.shared;
	struct pollfd fds[] = { { .fd = signal_fd, .events = POLLIN },
		{ .fd = job->lifeline, .events = POLLIN } };
	for (bool is_first = true;; is_first = false) {
		bool is_alone = fds[1].revents != 0, is_dismissed = s->dismissed;
		struct job_news news = { .round = s->round };
		news.was_woken = read_signals(signal_fd, &s->received[job->core.role]) || is_first;
		job_reap(job);
		news.pando = is_alone                                    ? JOB_PANDO_GONE
			     : proc_read(s->pid[JOB_PANDO]).state == 'T' ? JOB_PANDO_SUSPENDED
									 : JOB_PANDO_RUNS;
		int wait_ms = job_turn(job, news);
		if (is_dismissed || (is_alone && job_is_over(&job->core)))
			return;
		if (news.was_woken)
			job_signals_wake();
		(void)poll(fds, is_alone ? 1 : 2, wait_ms);
	}
}

static void set_name(const char *name, const char *command_line)
{
	prctl(PR_SET_NAME, name);
	memset(title, 0, title_size);
	snprintf(title, title_size, "%s", command_line);
}

static void close_files(bool (*is_needed)(int fd, const int *kept), const int *kept)
{
	DIR *fds = opendir("/proc/self/fd");
	if (fds == NULL) {
		for (int fd = 0; fd < FD_SETSIZE; fd++)
			if (!is_needed(fd, kept))
				close(fd);
		return;
	}
	for (const struct dirent *e; (e = readdir(fds)) != NULL;) {
		int fd = (int)strtol(e->d_name, NULL, 10);
		if (e->d_name[0] != '.' && fd != dirfd(fds) && !is_needed(fd, kept))
			close(fd);
	}
	closedir(fds);
}

/* A helper's copy of pando's socket, or of one of the job's pipes, would keep that open. */
static bool is_helpers(int fd, const int *kept)
{
	return fd == STDERR_FILENO || fd == kept[0] || fd == kept[1] || job_signals_uses(fd);
}

static bool is_inherited(int fd, const int *) { return !(fcntl(fd, F_GETFD) & FD_CLOEXEC); }

void job_close_own_files(void) { close_files(is_inherited, NULL); }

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
		job->core.shared->start_error = errno;
	else
		job->core.shared->pid[role] = pid != 0 ? pid : getpid();
	return pid == 0;
}

/* Each helper makes its own signalfd: under gVisor, an inherited one reads the signals of the process that made it. */
_Noreturn static void become_helper(struct job *job, enum job_role role, const int barrier[2])
{
	sigset_t all;
	sigfillset(&all);
	job->core.role = role;
	int signal_fd = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
	if (signal_fd < 0) {
		job->core.shared->start_error = errno;
		_exit(1);
	}
	if (role == JOB_WATCHDOG) {
		set_name(PROC_WATCHDOG_NAME, job_spares_daemons(&job->core)
						     ? PROC_TASKS_WATCHDOG_TITLE
						     : PROC_WATCHDOG_NAME);
		setsid();
	} else {
		set_name("job-witness", "job-witness");
		/* A signal from before the watchdog's fork would look like one that the command has had. */
		_Atomic uint64_t discarded = 0;
		read_signals(signal_fd, &discarded);
	}
	pass_barrier(barrier);
	close_files(is_helpers, (int[]){ signal_fd, job->lifeline });
	supervise(job, signal_fd);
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
	job->core.shared->exec_failed = true;
	dprintf(STDERR_FILENO, "pando: %s: %s\n", command->argv[0], strerror(error));
	_exit(error == ENOENT ? 127 : 126);
}

_Noreturn static void become_command(const struct job *job, const struct job_command *command)
{
	prctl(PR_SET_PDEATHSIG, (unsigned long)SIGTERM); /* in case no supervisor is left */
	if (job->core.shared->start_error != 0 ||
		getppid() != job->core.shared->pid[JOB_WATCHDOG] ||
		job_now() >= job->core.shared->deadline_ms)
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
	return job->core.shared->start_error;
}

static void end_helper(const struct job *job, enum job_role role, int sig)
{
	pid_t pid = job->core.shared->pid[role];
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
	job->core.shared->dismissed = true;
	if (job->lifeline >= 0)
		close(job->lifeline);
	end_helper(job, JOB_WATCHDOG, SIGCONT);
}
