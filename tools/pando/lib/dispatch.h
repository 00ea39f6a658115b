/* Running one command: its options, its connection, and the nodes that its paths mean. */
#ifndef PANDO_TOOL_DISPATCH_H
#define PANDO_TOOL_DISPATCH_H

#include "tools/pando/cli/app.h"

/* Reads one command line (c: zeros, or what call_globals left there) and runs it; an exit status. */
[[nodiscard]] int app_run(struct app *a, struct call *c, char *const *words, int n);

#endif
