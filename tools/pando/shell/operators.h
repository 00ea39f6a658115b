/* The prompt looks like a Unix shell, but has none of its syntax for a command that writes. Taken as arguments,
 * the end of `rm -r old && ls /app` would delete /app. */
#ifndef PANDO_TOOL_OPERATORS_H
#define PANDO_TOOL_OPERATORS_H

#include "tools/pando/cli/app.h"

/* Refuses a line that writes and has such syntax outside quotes. The command begins at word `first`, after the global
 * options that are in `globals`. OK, or USAGE after a message. */
[[nodiscard]] int operators_check(
	struct app *a, const struct call *globals, const struct words *w, int first);

/* Whether a word that looks like syntax is the path of an existing node. False without a connection. */
bool operators_word_is_node(struct app *a, const char *word);

#endif
