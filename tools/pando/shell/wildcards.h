/* At the prompt, the paths of a command that reads may have the shell's wildcards, each within one name. A name that
 * exists is literal, and so is a path that matches nothing. */
#ifndef PANDO_TOOL_WILDCARDS_H
#define PANDO_TOOL_WILDCARDS_H

#include "tools/pando/cli/app.h"

/* app_run, with the matches in place of each such path. A command that takes a single path runs once for each, and the
 * result is then the last status that is not OK. */
[[nodiscard]] int wildcards_run(
	struct app *a, const struct call *globals, char *const *words, int n);

#endif
