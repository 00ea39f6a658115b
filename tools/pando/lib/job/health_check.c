#include "tools/pando/lib/job/health_check.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { FAILURES_MAX = 3 };

void health_check_init(struct health_check *h, const struct health_check_options *options,
	const struct job_command *command)
{
	int64_t now_ms = job_now();
	*h = (struct health_check){ .options = *options,
		.command = command,
		.next_ms = now_ms + options->interval_ms,
		.counts_from_ms = now_ms + options->start_ms };
}

/* In a session of its own, the check is out of the terminal's reach and can be killed as a group. */
_Noreturn static void become_check(const struct health_check *h, const struct job *job)
{
	setsid();
	prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL);
	int null = open("/dev/null", O_RDWR);
	if (null < 0 || dup2(null, STDIN_FILENO) < 0 || dup2(null, STDOUT_FILENO) < 0)
		_exit(126);
	if (null > STDERR_FILENO)
		close(null);
	char shell[] = "/bin/sh", option[] = "-c";
	char *argv[] = { shell, option, (char *)(uintptr_t)h->options.script, NULL };
	job_exec(job, &(struct job_command){ argv, h->command->env, h->command->env_count });
}

static void start_check(struct health_check *h, struct job *job)
{
	/* pando's handlers write to shared memory, so they must not run in the child. */
	sigset_t all, old;
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &old);
	pid_t pid = fork();
	if (pid == 0)
		become_check(h, job);
	if (pid < 0)
		job_warn(job->app, "cannot start the health check: %s", strerror(errno));
	pthread_sigmask(SIG_SETMASK, &old, NULL);
	job->check_pid = pid > 0 ? pid : 0;
	job->check_status = 126;
	h->pending = true;
	h->next_ms = job_now() + h->options.interval_ms;
}

static void evaluate_check(struct health_check *h, struct job *job)
{
	bool timed_out = job->check_pid != 0;
	job_kill_check(job);
	h->pending = false;
	if (!timed_out && job->check_status == 0) {
		if (h->failures > 0)
			job_warn(job->app, "the health check passes again");
		h->failures = 0;
		h->counts_from_ms = 0;
		return;
	}
	if (job_now() < h->counts_from_ms)
		return;
	char why[60];
	if (timed_out)
		snprintf(why, sizeof why, "timed out after %g s",
			(double)h->options.interval_ms / 1000);
	else
		snprintf(why, sizeof why, "failed with status %d", job->check_status);
	h->failures++;
	job_warn(job->app, "the health check %s (%d of %d)%s", why, h->failures, FAILURES_MAX,
		h->failures == FAILURES_MAX ? "; stopping the command" : "");
}

bool health_check_poll(struct health_check *h, struct job *job)
{
	bool due = job_now() >= h->next_ms;
	if (h->pending && (due || job->check_pid == 0))
		evaluate_check(h, job);
	if (h->failures >= FAILURES_MAX)
		return false;
	if (due)
		start_check(h, job);
	return true;
}
