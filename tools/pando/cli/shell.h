/* pando shell: commands typed at a prompt, with one session for all of them. */
#ifndef PANDO_SHELL_H
#define PANDO_SHELL_H

#include "tools/pando/cli/app.h"

/* Around something that is printed while the prompt may be there: it goes above the line that is being typed.
 * Both do nothing outside of the shell. */
void shell_above(struct app *a);
void shell_below(struct app *a);

/* Splits a line that a command reads from standard input the way the shell splits its own; outside the shell, as
 * script_split does. */
void shell_split(const struct app *a, struct words *ret, const char *line, size_t len);

/* Where to print watch events and changes of the connection, which do not belong in a pipe of the prompt. */
struct out *shell_news(struct app *a);

/* Whether a value ends with a newline also in a pipe: in a script that was written for zkCli, or with wildcards. */
bool shell_ends_values(const struct app *a);

/* Whether the shell stands in for zkCli. */
bool shell_is_zkcli(const struct app *a);

/* Prints the lines that were typed at the prompt. Returns OK. */
int shell_show_history(struct app *a);

/* The connection has changed. */
void shell_state(struct app *a, enum pando_state state);

#endif
