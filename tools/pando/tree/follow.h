/* import --follow: keeps a mirror in step with its source, and reports the lag. */
#ifndef PANDO_FOLLOW_H
#define PANDO_FOLLOW_H

#include "tools/pando/cli/app.h"

/* Copies the subtree from the other link to the main one until a signal or an error that waiting cannot cure. The
 * last three are --delete, and the options' values or NULL. Returns the exit status, after a message. */
[[nodiscard]] int follow(struct app *a, const char *path, bool deletes_all, const char *interval,
	const char *rescan);

#endif
