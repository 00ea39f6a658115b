#include "tools/pando/lib/job/job_signals.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "schema/runtime/rt_assert.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/lib/job/core/job_core.h"

/* A pipe rather than a pidfd or signalfd: it works on every kernel, and whichever thread gets the signal. */
static int wake_pipe[2] = { -1, -1 };
static struct sigaction previous[NSIG];
static bool replaced[NSIG];
static sigset_t previous_mask;
static _Atomic uint64_t *received_signals;
static uint64_t forwarded_signals;

void job_signals_wake(void)
{
	int saved = errno;
	(void)!write(wake_pipe[1], "", 1); /* if the pipe is full, it is readable already */
	errno = saved;
}

bool job_signals_uses(int fd) { return fd == wake_pipe[0] || fd == wake_pipe[1]; }

/* A closed standard error is no reason to stop the job. */
bool job_signals_recorded(int sig) { return replaced[sig] && sig != SIGCHLD && sig != SIGPIPE; }

static bool is_forwarded(int sig) { return forwarded_signals & JOB_BIT(sig); }

static bool is_fault(int sig)
{
	return sig == SIGSEGV || sig == SIGBUS || sig == SIGFPE || sig == SIGILL ||
	       sig == SIGTRAP || sig == SIGSYS;
}

static void on_signal(int sig, siginfo_t *info, void *context)
{
	if (is_fault(sig) && info->si_code > 0) {
		/* A real fault, not kill(2): the instruction runs again and gets the previous action. */
		sigaction(sig, &previous[sig], NULL);
		return;
	}
	if (job_signals_recorded(sig))
		*received_signals |= JOB_BIT(sig);
	job_signals_wake();
}

static bool needs_handler(int sig)
{
	/* An ignored SIGCHLD would discard the job's exit status. */
	if (sig == SIGCHLD || is_forwarded(sig))
		return true;
	bool suspends = sig == SIGSTOP || sig == SIGTSTP || sig == SIGTTIN || sig == SIGTTOU;
	bool harmless = sig == SIGCONT || sig == SIGURG || sig == SIGWINCH;
	return !suspends && !harmless && sig != SIGKILL && previous[sig].sa_handler != SIG_IGN;
}

int job_signals_begin(_Atomic uint64_t *received, uint64_t forwarded)
{
	ASSERT(wake_pipe[0] < 0);
	if (pipe2(wake_pipe, O_CLOEXEC | O_NONBLOCK) != 0)
		return -1;
	received_signals = received;
	forwarded_signals = forwarded;
	const struct sigaction action = { .sa_sigaction = on_signal,
		.sa_flags = SA_RESTART | SA_SIGINFO };
	for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++) {
		replaced[sig] = sigaction(sig, NULL, &previous[sig]) == 0 && needs_handler(sig);
		if (replaced[sig])
			sigaction(sig, &action, NULL);
	}
	sigset_t child;
	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	pthread_sigmask(SIG_UNBLOCK, &child, &previous_mask);
	return wake_pipe[0];
}

void job_signals_reset(void)
{
	for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++) {
		/* A shell could not trap a forwarded signal that it found ignored. */
		bool ignored = app_ignored_at_start(sig) && sig != SIGCHLD && !is_forwarded(sig);
		(void)signal(sig, ignored ? SIG_IGN : SIG_DFL);
	}
	pthread_sigmask(SIG_SETMASK, &previous_mask, NULL);
}

void job_signals_drain(void)
{
	char bytes[64];
	while (read(wake_pipe[0], bytes, sizeof bytes) > 0)
		continue;
}

void job_signals_end(void)
{
	for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++) {
		if (replaced[sig])
			sigaction(sig, &previous[sig], NULL);
		if ((*received_signals & JOB_BIT(sig)) && !is_forwarded(sig))
			app_request_stop(sig != SIGINT ? sig : 0);
	}
	pthread_sigmask(SIG_SETMASK, &previous_mask, NULL);
	close(wake_pipe[0]);
	close(wake_pipe[1]);
	wake_pipe[0] = wake_pipe[1] = -1;
}
