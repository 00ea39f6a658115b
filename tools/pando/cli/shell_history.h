/* The lines that were typed at the shell's prompt, and the file that keeps them for later shells. */
#ifndef PANDO_SHELL_HISTORY_H
#define PANDO_SHELL_HISTORY_H

#include <histedit.h>

#include "tools/pando/cli/app.h"

struct shell_history {
	History *lines; /* the file's at the start, and then this shell's own */
	char *file;     /* NULL: none, or it cannot be used */
};

/* Loads the file that the environment names. */
void shell_history_init(struct shell_history *h);
void shell_history_done(struct shell_history *h);

/* Adds a line, unless it is blank or may hold a password. It goes to the file at once, beside those of other shells, so
 * that it outlives any end of this one. Warns once if that fails. */
void shell_history_add(struct shell_history *h, struct app *a, const char *line);

#endif
