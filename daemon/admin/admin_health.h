/* /livez and /readyz. A server is live unless only a restart can help it, and ready as node_readiness.c
 * says. Disks that are all full or stalled, or a full memory budget, fail neither, since reads go on and
 * no other member would do better. An audit log that cannot be written is this member's own trouble. */
#ifndef PANDO_ADMIN_HEALTH_H
#define PANDO_ADMIN_HEALTH_H

#include <jansson.h>

#include "daemon/core/node/node.h"

#define HEALTH_STUCK_MS 60000

/* The times say how long something has been in progress, and are 0 while it is not. */
struct health {
	const struct node_status *status;
	bool started;
	bool audit_unavailable;
	int64_t core_iteration_ms; /* an iteration of the core's loop */
	int64_t io_wait_ms; /* since every I/O thread has run, which an idle one does twice a second */
};

/* {"status", "checks"} as a new reference; *ret_ok is whether all checks passed. */
json_t *health_live(const struct health *health, bool *ret_ok);
/* The same with the further checks of readiness. */
json_t *health_ready(const struct health *health, bool *ret_ok);

#endif
