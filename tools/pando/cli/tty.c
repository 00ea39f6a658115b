#include "tools/pando/cli/tty.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdcountof.h>
#include <string.h>
#include <unistd.h>

#include "tools/pando/cli/app.h"

static const int signals[] = { SIGTSTP, SIGCONT, SIGWINCH, SIGQUIT };
enum { SIGNALS = countof(signals) };

static struct termios usual_modes, own_modes;
static const char *enter_sequence, *leave_sequence;
static struct sigaction dispositions[SIGNALS];
static volatile sig_atomic_t was_stopped, was_resized;

static void send_sequence(const char *text) { (void)!write(STDOUT_FILENO, text, strlen(text)); }

static bool is_in_background(void)
{
	pid_t foreground = tcgetpgrp(STDIN_FILENO);
	return foreground > 0 && foreground != getpgrp();
}

static void give_back(void)
{
	if (is_in_background())
		return;
	send_sequence(leave_sequence);
	(void)tcsetattr(STDIN_FILENO, TCSADRAIN, &usual_modes);
}

static void on_signal(int number)
{
	int error = errno;
	if (number == SIGTSTP) {
		struct sigaction caught;
		give_back();
		sigaction(SIGTSTP, &(struct sigaction){ .sa_handler = SIG_DFL }, &caught);
		(void)raise(SIGTSTP);
		sigaction(SIGTSTP, &caught, NULL);
	}
	/* In an orphaned process group SIGTSTP does not stop, so no SIGCONT follows. */
	if (number == SIGTSTP || number == SIGCONT)
		was_stopped = 1;
	else if (number == SIGWINCH)
		was_resized = 1;
	errno = error;
}

void tty_enter(const struct termios *usual, const char *enter, const char *leave)
{
	const struct sigaction caught = { .sa_handler = on_signal, .sa_flags = SA_NODEFER };
	usual_modes = own_modes = *usual;
	(void)tcgetattr(STDIN_FILENO, &own_modes);
	enter_sequence = enter;
	leave_sequence = leave;
	was_stopped = was_resized = 0;
	for (size_t i = 0; i < SIGNALS; i++) {
		sigaction(signals[i], NULL, &dispositions[i]);
		if (dispositions[i].sa_handler != SIG_IGN)
			sigaction(signals[i], &caught, NULL);
	}
	send_sequence(enter);
}

void tty_leave(void)
{
	give_back();
	for (size_t i = 0; i < SIGNALS; i++)
		sigaction(signals[i], &dispositions[i], NULL);
}

/* After `kill %1`, any change of the modes would stop the process again before it can exit, and libedit makes some. */
static void detach(void)
{
	int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
	if (null >= 0) {
		dup2(null, STDIN_FILENO);
		close(null);
	}
	leave_sequence = "";
}

bool tty_needs_redraw(void)
{
	bool must_enter = was_stopped, needs_redraw = must_enter || was_resized;
	was_resized = 0;
	while (was_stopped && !app_told_to_end()) {
		was_stopped = 0;
		(void)tcsetattr(STDIN_FILENO, TCSADRAIN, &own_modes);
	}
	if (app_told_to_end()) {
		if (is_in_background())
			detach();
		return false;
	}
	if (must_enter)
		send_sequence(enter_sequence);
	return needs_redraw;
}
