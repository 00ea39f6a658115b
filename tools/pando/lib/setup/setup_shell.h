/* Runs the scripts by which pando setup reaches the hosts. */
#ifndef PANDO_SETUP_SHELL_H
#define PANDO_SETUP_SHELL_H

#include "tools/pando/cli/app.h"

/* Runs sh with these arguments, which end with NULL, at the caller's terminal, where sudo may ask for a password.
 * Returns OK if it exits with 0, INTERRUPTED after Ctrl-C, and otherwise FAILED, for which the script has its own
 * message. */
[[nodiscard]] int setup_shell(struct app *a, const char *const *arguments);

#endif
