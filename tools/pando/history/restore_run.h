/* Runs a past_restore against the servers, for restore and undo. */
#ifndef PANDO_TOOL_RESTORE_RUN_H
#define PANDO_TOOL_RESTORE_RUN_H

#include "common/history/past_restore.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/bulk.h"
#include "tools/pando/lib/tree/patterns.h"

/* The caller sets the first three members, and zeroes the rest. */
struct restore_run {
	struct app *app;
	const char *name; /* stands for the paths in messages */
	/* Called for each plan, before an objection to it is reported. Any status but OK ends the run. */
	int (*review)(struct restore_run *run);
	const struct call *call;
	struct past_restore x;
	struct history_pages *pages; /* of each state */
	size_t state_count;
	bool has_warned;  /* that it is not atomic */
	struct bulk bulk; /* the caller calls bulk_end, with advice on how to continue */
	const struct patterns *named; /* set by an undo: the subtrees that the user has named */
	struct patterns roots;        /* of the options */
};

/* How many steps of each action are shown before the user is asked to confirm. */
enum { STEPS_ASKED = 20 };

/* Completes the options from the call and the connection. OK, or a status after a message; restore_run_done either
 * way. */
[[nodiscard]] int restore_run(
	struct restore_run *run, const struct call *c, struct past_restore_options options);
/* For a review: warns if the plan is not atomic or too large for the history,
 * and in a dry run of what would stop a real one. */
[[nodiscard]] int restore_run_warn(struct restore_run *run);
void restore_run_done(struct restore_run *run);

#endif
