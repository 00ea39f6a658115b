/* At the prompt, the output of a command that reads can go to another program or to a file: `ls /a | grep x`,
 * `get /a >file`. From the | or > on, the line belongs to /bin/sh. */
#ifndef PANDO_TOOL_PIPELINE_H
#define PANDO_TOOL_PIPELINE_H

#include <signal.h>

#include "tools/pando/cli/app.h"

struct pipeline {
	pid_t pid;
	struct out terminal; /* what a->out was */
	struct sigaction sigpipe;
};

/* The index of the word at which the line passes to /bin/sh, or w->n if it does not. The command begins at word
 * `first`, after the global options that are in `globals`. A word counts if it is unquoted, begins with | or >, follows
 * a complete command that reads, and is not the name of a child of the current node. */
int pipeline_find(struct app *a, const struct call *globals, const struct words *w, int first);

/* After a command has failed on a line that had no such word: says why `ls /a|grep x` is no pipe. */
void pipeline_suggest(struct app *a, const struct call *globals, const struct words *w, int first);

/* Starts `text`, which begins with | or >, and sends a->out there. OK, or FAILED after a message. */
[[nodiscard]] int pipeline_start(struct app *a, struct pipeline *p, const char *text);

/* After a successful start: delivers the rest of the output, gives a->out back to the terminal, and waits for the
 * program. The session stays alive meanwhile. Returns the command's `status`, or else the program's. */
[[nodiscard]] int pipeline_finish(struct app *a, struct pipeline *p, int status);

#endif
