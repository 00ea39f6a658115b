#include "tools/pando/lib/job/side_job.h"

#include <errno.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/pando/lib/job/job_signals.h"

/* In memory that pando shares with the job's supervisors. */
struct side_job {
	struct job_shared shared;
	/* Written by pando: */
	pid_t pid; /* the child's; 0 once it is reaped */
	bool was_killed;
	_Atomic int64_t deadline_ms;
	atomic_bool over, passed_on;
	/* By the child, as it exits: */
	struct side_job_end end;
};

struct supervision {
	struct side_job *job;
	struct run_guard guard;
};

static int64_t time_left(void *arg)
{
	struct supervision *s = arg;
	s->guard.over |= s->job->over;
	s->guard.passed_on = s->job->passed_on;
	return s->job->deadline_ms - job_now();
}

_Noreturn static void supervise(
	struct app *a, struct supervision *s, const struct job_command *command)
{
	job_signals_end(); /* which also unblocks them */
	job_close_own_files();
	a->main = a->other = (struct link){};
	a->shell = NULL;
	s->guard.time_left = time_left;
	s->guard.arg = s;
	s->guard.shared = &s->job->shared;
	struct side_job_end end = {};
	if (!s->job->over)
		end.status =
			run_program(a, command->argv, command->env, command->env_count, &s->guard);
	end.is_unhealthy = s->guard.unhealthy;
	end.was_stopped = s->guard.overdue || (s->job->over && !end.is_unhealthy);
	end.was_overdue = s->guard.overdue && !s->job->over;
	end.exec_failed = s->job->shared.exec_failed;
	s->job->end = end;
	app_report(a);
	_exit(0);
}

struct side_job *side_job_start(struct app *a, const char *name, const struct job_command *command,
	const struct run_guard *guard, int64_t deadline_ms)
{
	struct side_job *job =
		mmap(NULL, sizeof *job, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (job == MAP_FAILED)
		return NULL;
	job->deadline_ms = deadline_ms;
	out_flush(&a->out);
	out_flush(&a->err);
	prctl(PR_SET_CHILD_SUBREAPER, 1UL);
	sigset_t all, old;
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &old);
	pid_t parent = getpid(), pid = fork();
	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, (unsigned long)SIGTERM);
		if (getppid() != parent)
			_exit(0);
		setpgid(0, 0);
		a->doing = name;
		supervise(a, &(struct supervision){ job, *guard }, command);
	}
	int error = errno;
	pthread_sigmask(SIG_SETMASK, &old, NULL);
	if (pid < 0) {
		munmap(job, sizeof *job);
		errno = error;
		return NULL;
	}
	job->pid = pid;
	/* Or each later job would map all earlier ones. */
	(void)madvise(job, sizeof *job, MADV_DONTFORK);
	return job;
}

void side_job_signal(struct side_job *job, int sig)
{
	if (job->pid != 0)
		kill(job->pid, sig);
}

/* The child looks at least once a second, which is soon enough for a later deadline. */
void side_job_set_deadline(struct side_job *job, int64_t deadline_ms)
{
	enum { JITTER_MS = 10 };
	if (atomic_exchange(&job->deadline_ms, deadline_ms) > deadline_ms + JITTER_MS)
		side_job_signal(job, SIGCHLD);
}

void side_job_stop(struct side_job *job, bool passed_on)
{
	if (job->over && job->passed_on >= passed_on)
		return;
	job->passed_on |= passed_on;
	job->over = true;
	side_job_signal(job, SIGCHLD);
}

void side_job_reaped(struct side_job *job, pid_t pid, int wait_status)
{
	for (int role = JOB_WITNESS; role <= JOB_COMMAND; role++)
		if (job->shared.pid[role] == pid)
			job->shared.pid[role] = 0;
	if (pid != job->pid)
		return;
	job->pid = 0;
	job->was_killed = WIFSIGNALED(wait_status);
	if (job->was_killed)
		job->end = (struct side_job_end){ .status = 128 + WTERMSIG(wait_status) };
}

static bool has_processes(const struct job_shared *s)
{
	return !s->empty && (s->pid[JOB_WITNESS] | s->pid[JOB_WATCHDOG] | s->pid[JOB_COMMAND]) != 0;
}

bool side_job_finish(struct side_job *job, struct side_job_end *ret_end)
{
	if (job->pid != 0 || (job->was_killed && has_processes(&job->shared)))
		return false;
	job->shared.deadline_ms = 0; /* for a helper that has yet to record its pid */
	*ret_end = job->end;
	munmap(job, sizeof *job);
	return true;
}
