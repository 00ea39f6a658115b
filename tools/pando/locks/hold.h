/* What lock, elect and semaphore share: acquire, run the command, release, and perhaps do so again. */
#ifndef PANDO_HOLD_H
#define PANDO_HOLD_H

#include <pando/grant.h>

#include "tools/pando/cli/app.h"

#define SLOT_VARIABLE "PANDO_SLOT"

/* A command that calls hold_run has these options, -w, -q, -v and -E. Only a lock has --once-within, and a semaphore
 * has --slot instead of --kazoo and --curator. */
enum {
	OPT_GRACE = OPT_OWN,
	OPT_ID,
	OPT_KAZOO,
	OPT_CURATOR,
	OPT_AGAIN,
	OPT_FORWARD,
	OPT_LOST_STATUS,
	OPT_WAIT_ALL,
	OPT_NO_WAIT_ALL,
	OPT_CHECK,
	OPT_CHECK_INTERVAL,
	OPT_CHECK_START,
	OPT_ONCE_WITHIN,
	OPT_HELD_LONGER,
	OPT_SINCE,
	OPT_SLOT
};

/* Creates the grant for the call's path; NULL if the path is invalid. */
typedef struct pando_grant *hold_grant_fn(
	struct app *a, const struct call *c, const struct pando_grant_options *options);

/* Returns the exit status. `is_election`: the command is a service, whatever the options. */
[[nodiscard]] int hold_run(
	struct app *a, const struct call *c, hold_grant_fn *new_grant, bool is_election);

#endif
