#include "tools/pando/shell/pipeline.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/pando/cli/shell_state.h"
#include "tools/pando/lib/job/job_helpers.h"
#include "tools/pando/shell/operators.h"

enum { TURN_MS = 20 };

static bool is_complete_read(const struct call *globals, char *const *words, int n)
{
	struct call c = *globals;
	bool is_read = call_parse(&c, words, n) == 0 && c.rest == NULL &&
		       (c.cmd->flags & CMD_READS || c.global[CMD_GLOBAL_HELP] != NULL);
	call_done(&c);
	return is_read;
}

int pipeline_find(struct app *a, const struct call *globals, const struct words *w, int first)
{
	for (int i = first + 1; i < w->n; i++) {
		if ((*w->source[i] == '|' || *w->source[i] == '>') &&
			is_complete_read(globals, w->word + first, i - first) &&
			!operators_word_is_node(a, w->word[i]))
			return i;
	}
	return w->n;
}

void pipeline_suggest(struct app *a, const struct call *globals, const struct words *w, int first)
{
	for (int i = first + 1; i < w->n; i++) {
		const char *sign = strpbrk(w->word[i], "|>");
		if (sign != NULL && sign != w->word[i] && *w->source[i] == *w->word[i] &&
			is_complete_read(globals, w->word + first, i + 1 - first)) {
			app_warn(a, "to send the output to a %s, put a blank before the %c",
				*sign == '|' ? "program" : "file", *sign);
			return;
		}
	}
}

_Noreturn static void become_program(struct app *a, const char *text, int input)
{
	char shell[] = "/bin/sh", option[] = "-c", *script;
	/* The trap keeps the shell waiting for a pager that handles Ctrl-C. The parentheses keep `>my file` from
	 * copying "file" into "my". */
	bool is_pipe = *text == '|';
	if (asprintf(&script, "trap : INT QUIT; %s%s", is_pipe ? "" : "(cat) ", text + is_pipe) <
			0 ||
		dup2(input, STDIN_FILENO) < 0)
		_exit(126);
	job_exec(&(struct job){ .app = a },
		&(struct job_command){ .argv = (char *[]){ shell, option, script, NULL } });
}

int pipeline_start(struct app *a, struct pipeline *p, const char *text)
{
	int ends[2];
	if (text[1 + strspn(text + 1, " \t\r\n")] == '\0')
		return app_fail(a, USAGE, "expected a %s after %c",
			*text == '|' ? "program" : "file", *text);
	if (pipe2(ends, O_CLOEXEC) != 0)
		return app_fail(a, FAILED, "cannot create a pipe: %s", strerror(errno));
	out_flush(&a->out);
	p->pid = fork();
	if (p->pid == 0)
		become_program(a, text, ends[0]);
	int error = errno;
	close(ends[0]);
	if (p->pid < 0) {
		close(ends[1]);
		return app_fail(a, FAILED, "cannot start /bin/sh: %s", strerror(error));
	}
	sigaction(SIGPIPE, &(struct sigaction){ .sa_handler = SIG_IGN }, &p->sigpipe);
	p->terminal = a->out;
	out_init_pipe(&a->out, ends[1]);
	a->out.json = p->terminal.json;
	a->shell->is_piped = true;
	return OK;
}

static void deliver(struct app *a)
{
	struct pollfd pipe = { .fd = a->out.fd, .events = POLLOUT };
	while (out_flush(&a->out) == 0 && a->out.buf.len > 0 && app_turn(a, 0, -1) != INTERRUPTED)
		poll(&pipe, 1, TURN_MS);
}

/* Ctrl-C has reached the program too, which decides for itself. */
static int wait_for_program(struct app *a, pid_t pid)
{
	int status = 0;
	bool interrupted = false;
	while (waitpid(pid, &status, WNOHANG) == 0) {
		if (app_told_to_end()) {
			kill(pid, SIGTERM);
			return INTERRUPTED;
		}
		interrupted |= app_turn(a, TURN_MS, -1) == INTERRUPTED;
		app_calm();
	}
	return interrupted ? INTERRUPTED : WIFEXITED(status) ? WEXITSTATUS(status) : FAILED;
}

int pipeline_finish(struct app *a, struct pipeline *p, int status)
{
	a->idle = true; /* a pager needs no server */
	deliver(a);
	int fd = a->out.fd;
	out_done(&a->out);
	close(fd);
	a->out = p->terminal;
	a->shell->is_piped = false;
	sigaction(SIGPIPE, &p->sigpipe, NULL);
	int program_status = wait_for_program(a, p->pid);
	a->idle = false;
	return status != OK ? status : program_status;
}
