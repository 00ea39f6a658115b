/* The administrator's keys and passwords stay on this machine, and TLS runs from end to end. Unlike ssh -L, this needs
 * no free port in advance, and no port forwarding on the host. */
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/pando/setup/script_commands.h"

/* sshd allows ten sessions on a connection by default. */
enum { TRANSPORTS_MAX = 8, CANNOT_RUN = 127 };

struct relay {
	int listener, exits;
	sigset_t usual_mask;
	pid_t command; /* 0 once it has ended */
	int status;
	/* A connection is closed only once its transport has been reaped, so the command cannot end on a failure that
	 * has not been counted. */
	struct {
		pid_t pid;
		int fd;
	} transports[TRANSPORTS_MAX];
	int running, started, failed;
};

/* `fd` becomes its input and output, unless it is -1. Returns what fork does. */
static pid_t spawn(const struct relay *r, char *const *argv, int fd)
{
	pid_t pid = fork();
	if (pid != 0)
		return pid;
	(void)sigprocmask(SIG_SETMASK, &r->usual_mask, NULL);
	(void)signal(SIGPIPE, SIG_DFL);
	if (fd < 0 || (dup2(fd, STDIN_FILENO) >= 0 && dup2(fd, STDOUT_FILENO) >= 0))
		execvp(argv[0], argv);
	perror(argv[0]);
	_exit(CANNOT_RUN);
}

static bool listen_on_loopback(struct relay *r)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof address;
	char servers[sizeof "127.0.0.1:65535"];
	r->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (r->listener < 0 || bind(r->listener, (struct sockaddr *)&address, len) != 0 ||
		listen(r->listener, TRANSPORTS_MAX) != 0 ||
		getsockname(r->listener, (struct sockaddr *)&address, &len) != 0)
		return false;
	(void)snprintf(servers, sizeof servers, "127.0.0.1:%u", ntohs(address.sin_port));
	return setenv("PANDO_SERVERS", servers, 1) == 0;
}

static bool watch_exits(struct relay *r)
{
	sigset_t child;
	(void)sigemptyset(&child);
	(void)sigaddset(&child, SIGCHLD);
	(void)signal(SIGCHLD, SIG_DFL);
	(void)sigprocmask(SIG_BLOCK, &child, &r->usual_mask);
	r->exits = signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK);
	return r->exits >= 0;
}

static void accept_one(struct relay *r, char *transport)
{
	char shell[] = "/bin/sh", option[] = "-c";
	int fd = accept4(r->listener, NULL, NULL, SOCK_CLOEXEC);
	if (fd < 0)
		return;
	pid_t pid = spawn(r, (char *[]){ shell, option, transport, NULL }, fd);
	r->started++;
	if (pid < 0) {
		r->failed++;
		close(fd);
		return;
	}
	r->transports[r->running].pid = pid;
	r->transports[r->running++].fd = fd;
}

static void reap(struct relay *r)
{
	struct signalfd_siginfo info;
	int status;
	(void)!read(r->exits, &info, sizeof info);
	for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
		if (pid == r->command) {
			r->command = 0;
			r->status = WIFEXITED(status) ? WEXITSTATUS(status) : FAILED;
		}
		for (int i = 0; i < r->running; i++)
			if (r->transports[i].pid == pid) {
				r->failed += status != 0;
				close(r->transports[i].fd);
				r->transports[i] = r->transports[--r->running];
			}
	}
}

int script_relay(struct app *a, const struct call *c)
{
	struct relay r = { .listener = -1, .exits = -1, .command = -1 };
	if (c->rest_n == 0)
		return app_fail(a, USAGE, "expected a command after --");
	if (listen_on_loopback(&r) && watch_exits(&r))
		r.command = spawn(&r, c->rest, -1);
	if (r.command < 0)
		r.status = app_fail(a, FAILED, "cannot relay from 127.0.0.1: %s", strerror(errno));
	while (r.command > 0) {
		struct pollfd fds[] = { { r.exits, POLLIN, 0 }, { r.listener, POLLIN, 0 } };
		if (poll(fds, r.running < TRANSPORTS_MAX ? 2 : 1, -1) > 0 && fds[1].revents != 0)
			accept_one(&r, c->args[0]);
		reap(&r);
	}
	for (int i = 0; i < r.running; i++) {
		close(r.transports[i].fd);
		(void)kill(r.transports[i].pid, SIGTERM);
		(void)waitpid(r.transports[i].pid, NULL, 0);
	}
	if (r.listener >= 0)
		close(r.listener);
	if (r.exits >= 0)
		close(r.exits);
	return r.status == OK && r.started > 0 && r.failed == r.started ? NO_SERVER : r.status;
}
