/* The record behind `lock --once-within`: one JSON object in the node PATH.last-run, written only by the lock's holder.
 * It lies beside the lock, whose own node is a container, and whose children Curator takes for contenders.
 *
 * A firing is identified by the host's own wall clock when pando was started. cron fires by that same clock, so all
 * hosts get nearly the same number, whatever their clocks' offsets and however long they take to connect or wait. */
#ifndef PANDO_LAST_RUN_H
#define PANDO_LAST_RUN_H

#include <limits.h>
#include <pando/grant.h>

#include "tools/pando/cli/app.h"

/* Times are in milliseconds since 1970. */
struct last_run {
	struct app *app;
	const char *lock_path;
	char *const *command;
	/* Firings that are closer than this are the same. 0 is a run by hand, which stands for no firing. */
	int64_t window_ms;
	/* Whether to repeat a run whose end was never recorded. */
	bool repeats;
	bool quiet; /* about a firing that another host has taken */

	/* Set by the functions below. */
	int64_t fired_ms, started_ms, succeeded_ms;
};

/* The stored object. All zeros if the job has never run. */
struct run_record {
	int64_t fired_ms, succeeded_ms;
	bool finished, failed, is_hidden;
	char host[HOST_NAME_MAX + 1];
	/* These tell two jobs apart. A run by hand leaves the checksum empty, since its host and command need not
	 * be those of the firing. */
	char program[NAME_MAX + 1], checksum[8];
};

/* Sends the request of a later last_run_read. */
struct ask *last_run_ask(struct app *a, const char *lock_path);
/* OK, also if there is no record, or a status after a message. With may_be_hidden, a record that the caller has no
 * permission to read gives OK too, and sets is_hidden. `k` is NULL or from last_run_ask, and is freed. */
[[nodiscard]] int last_run_read(struct app *a, const char *lock_path, struct ask *k,
	bool may_be_hidden, struct run_record *ret);

/* Notes the time of the firing. Call it before waiting for the lock. */
void last_run_fire(struct last_run *run);

/* With the lock held: records the job's start, or sets *ret_skipped if this firing has had its run. OK, or a status
 * after a message. */
[[nodiscard]] int last_run_begin(struct last_run *run, struct pando_grant *lock, bool *ret_skipped);

/* For a quiet firing that found the lock held: prints why it is lost, unless the holder runs this same firing. OK, or a
 * status after a message. */
[[nodiscard]] int last_run_explain_holder(const struct last_run *run);

/* Records the job's exit status, or warns that it could not. */
void last_run_end(struct last_run *run, struct pando_grant *lock, int status);

#endif
