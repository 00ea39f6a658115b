/* The record behind `lock --once-within`: one JSON object in the node PATH.last-run, written only by the lock's holder.
 * It lies beside the lock, whose own node is a container, and whose children Curator takes for contenders.
 *
 * A firing is identified by the host's own wall clock when pando was started. cron fires by that same clock, so all
 * hosts get nearly the same number, whatever their clocks' offsets and however long they take to connect or wait. */
#ifndef PANDO_LAST_RUN_H
#define PANDO_LAST_RUN_H

#include <pando/grant.h>

#include "tools/pando/cli/app.h"

/* Times are in milliseconds since 1970. */
struct last_run {
	struct app *app;
	const char *lock_path;
	/* Firings that are closer than this are the same. 0 is a run by hand, which stands for no firing. */
	int64_t window_ms;
	/* Whether to repeat a run whose end was never recorded. */
	bool repeats;
	bool quiet;

	/* Set by the functions below. */
	int64_t fired_ms, started_ms, succeeded_ms;
};

/* Notes the time of the firing. Call it before waiting for the lock. */
void last_run_fire(struct last_run *run);

/* With the lock held: OK if the job is due and its start is recorded, REFUSED if this firing has had its run, or
 * another status after a message. */
int last_run_begin(struct last_run *run, struct pando_grant *lock);

/* Records the job's exit status, or warns that it could not. */
void last_run_end(struct last_run *run, struct pando_grant *lock, int status);

#endif
