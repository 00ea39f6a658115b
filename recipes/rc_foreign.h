/* Finds the contenders of a path that its queue does not show: for a lock, ephemeral sequential children with unknown
 * names, and the leases of a semaphore; for a semaphore, all ephemeral sequential children. Everybody waits only for
 * older nodes, so there is no deadlock, and once there are none, none can appear. */
#ifndef PANDO_RC_FOREIGN_H
#define PANDO_RC_FOREIGN_H

#include <pando/pando.h>

/* Must stay valid while the search runs. */
struct rc_foreign {
	const char *path;
	bool for_semaphore;
	/* Only nodes older than this count, or all if it is NULL. The value is first read after a reply. */
	const int64_t *czxid;
	/* Returns whether to wait until that contender has gone, and then go on. It may stop the search. */
	bool (*found)(const char *name, void *arg);
	/* PANDO_OK: none is left. PANDO_TIMED_OUT: `found` did not want to wait. Not called if the session ends. */
	void (*done)(int result, void *arg);
	void *arg;
	struct rc_op *running;
};

/* `done` may be called before this returns. */
void rc_foreign_start(struct pando *c, struct rc_foreign *foreign);
/* No callback follows. Does nothing if the search is not running. */
void rc_foreign_stop(struct rc_foreign *foreign);

#endif
