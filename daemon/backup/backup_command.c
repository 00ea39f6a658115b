#include "daemon/backup/backup_command.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "daemon/os/os_clock.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_buf.h"

enum { POLL_MS = 100, PIPE_BYTES = 65536, TAIL_BYTES = 200 };

enum outcome { EXITED, TIMED_OUT, CANCELLED };

/* Returns 0 or an errno. Unlike fork, posix_spawn does not copy the page tables of a large tree. */
static int spawn(const char *script, const char *path, int output_fd, pid_t *ret_pid)
{
	const char *argv[] = { "sh", "-c", script, "backupCommand", path, NULL };
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attributes;
	const short flags = POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF;
	sigset_t none, all;
	sigemptyset(&none);
	sigfillset(&all);
	/* Had our parent left SIGCHLD ignored, the exit status would be lost. */
	(void)signal(SIGCHLD, SIG_DFL);
	int error = posix_spawn_file_actions_init(&files) ?: posix_spawnattr_init(&attributes);
	if (error != 0)
		return error;
	error = posix_spawn_file_actions_adddup2(&files, output_fd, STDOUT_FILENO);
	error = error ?: posix_spawn_file_actions_adddup2(&files, output_fd, STDERR_FILENO);
	error = error ?: posix_spawn_file_actions_addopen(&files, STDIN_FILENO, path, O_RDONLY, 0);
	/* pandod blocks and ignores signals that ordinary programs rely on. */
	error = error ?: posix_spawnattr_setsigmask(&attributes, &none);
	error = error ?: posix_spawnattr_setsigdefault(&attributes, &all);
	error = error ?: posix_spawnattr_setflags(&attributes, flags);
	if (error == 0)
		error = posix_spawn(
			ret_pid, "/bin/sh", &files, &attributes, (char **)(void *)argv, environ);
	posix_spawnattr_destroy(&attributes);
	posix_spawn_file_actions_destroy(&files);
	return error;
}

/* Waits a moment for output, and keeps its end. */
static void read_output(struct pollfd *output, struct rt_buf *tail)
{
	if (poll(output, 1, POLL_MS) <= 0)
		return;
	uint8_t bytes[PIPE_BYTES];
	ssize_t n = read(output->fd, bytes, sizeof bytes);
	if (n == 0)
		output->fd = -1; /* poll only sleeps from now on */
	rt_buf_put(tail, bytes, n > 0 ? (size_t)n : 0);
	if (tail->len > TAIL_BYTES)
		rt_buf_drop(tail, tail->len - TAIL_BYTES);
}

/* Leaves the child unreaped, so that no other process group can get its id. */
static enum outcome await_exit(
	const struct backup_command *command, pid_t pid, int output_fd, struct rt_buf *tail)
{
	struct pollfd output = { .fd = output_fd, .events = POLLIN };
	int64_t deadline_ms = run_now_ms() + command->timeout_ms;
	while (!command->cancelled(command->arg)) {
		siginfo_t info = { 0 };
		bool late = run_now_ms() >= deadline_ms;
		int rc = waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT);
		ASSERT(rc == 0); /* nothing else in pandod waits for children */
		read_output(&output, tail);
		if (info.si_pid != 0)
			return EXITED;
		if (late)
			return TIMED_OUT;
	}
	return CANCELLED;
}

/* Returns the child's wait status. As process 1 of a container, pandod inherits the rest of the group too. */
static int kill_and_reap(pid_t pid)
{
	int result = -1;
	(void)kill(-pid, SIGKILL);
	for (;;) {
		int status;
		pid_t reaped = waitpid(-pid, &status, 0);
		if (reaped == pid)
			result = status;
		if (reaped < 0 && errno != EINTR)
			return result;
	}
}

static int describe(enum outcome outcome, int status, struct rt_slice tail, struct rt_err *ret_err)
{
	if (outcome == CANCELLED)
		return rt_err_set(ret_err, PANDO_EAGAIN, "it was cancelled");
	if (status == 0)
		return 0;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (outcome == TIMED_OUT)
		rt_buf_str(&text, "it did not finish within backupIntervalMs");
	else if (WIFEXITED(status))
		rt_buf_fmt(&text, "it exited with status %d", WEXITSTATUS(status));
	else
		rt_buf_fmt(&text, "it was killed by signal %d", WTERMSIG(status));
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): a buffer's view is never NULL */
	while (tail.len > 0 && tail.p[tail.len - 1] <= ' ')
		tail.len--;
	if (tail.len > 0) {
		rt_buf_str(&text, ", after printing ");
		rt_buf_quoted(&text, tail);
	}
	return rt_err_set(ret_err, PANDO_EIO, "%.*s", (int)text.len, (const char *)text.p);
}

int backup_command_run(
	const struct backup_command *command, const char *path, struct rt_err *ret_err)
{
	int fds[2];
	pid_t pid;
	if (access(path, R_OK) != 0 || pipe2(fds, O_CLOEXEC) != 0)
		return rt_err_set(ret_err, PANDO_EIO, "%s", strerror(errno));
	int error = spawn(command->script, path, fds[1], &pid);
	close(fds[1]);
	if (error != 0) {
		close(fds[0]);
		return rt_err_set(ret_err, PANDO_EIO, "cannot run /bin/sh: %s", strerror(error));
	}
	AUTO(rt_buf_done) struct rt_buf tail = { .max = TAIL_BYTES + PIPE_BYTES };
	enum outcome outcome = await_exit(command, pid, fds[0], &tail);
	int rc = describe(outcome, kill_and_reap(pid), rt_buf_view(&tail), ret_err);
	close(fds[0]);
	return rc;
}
