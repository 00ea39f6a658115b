/* Seeing a release through before the command exits. */
#ifndef PANDO_RELEASE_H
#define PANDO_RELEASE_H

#include "tools/pando/cli/app.h"

/* How long to wait for a release. A waiter gets less time, because -w or a signal has told it to give up. */
enum { RELEASE_HOLDER_MS = 10000, RELEASE_WAITER_MS = 2000 };

/* A recipe deletes its nodes in the background when it is freed, and closing a client does not reconnect. This waits
 * until a server has applied those deletions, for at most limit_ms, --timeout and what is left of the session, and
 * warns about `path` if none has. A further Ctrl-C or SIGTERM ends the wait. */
void release_confirm(struct app *a, const char *path, int64_t limit_ms);

#endif
