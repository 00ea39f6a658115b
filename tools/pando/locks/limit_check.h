/* Warns a semaphore's user if others have been given another number of leases. Only the first waiter looks at the
 * leases, so one with a lower number holds up all behind it. */
#ifndef PANDO_LIMIT_CHECK_H
#define PANDO_LIMIT_CHECK_H

#include "tools/pando/cli/app.h"

struct limit_check;

/* Reads the semaphore during the next calls of app_turn, now and once more a little later, and warns at most once.
 * Failures are left for the semaphore itself to report. `path` must last until the check is stopped. */
struct limit_check *limit_check_start(struct app *a, const char *path, int limit);
/* Frees the check; no warning follows. */
void limit_check_stop(struct limit_check *check);

#endif
