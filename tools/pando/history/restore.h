/* What undo shares with restore. Each function that returns a status has printed a message unless that is OK. `name`
 * stands for the plan's paths in messages. */
#ifndef PANDO_TOOL_RESTORE_H
#define PANDO_TOOL_RESTORE_H

#include "common/past/past_undo.h"
#include "tools/pando/cli/app.h"

/* Reads --by. Without it, *ret stays as it is. */
int restore_read_author(struct app *a, const struct call *c, struct past_who *ret);
/* Refuses the servers' own nodes. */
int restore_check_path(struct app *a, const char *path);
/* Refuses a plan that depends on hidden nodes, or would create the root of its subtree without a parent. */
int restore_check_plan(
	struct app *a, const char *path, const struct past_plan *plan, bool creates_root);
/* Refuses what the options do not allow, and warns if the writes will not be atomic. */
int restore_check_writes(struct app *a, const struct call *c, const char *name,
	const struct past_plan *plan, size_t *ret_transactions);
/* Makes the writes, each only if its node is as the plan saw it. `resume` is the options that would finish
 * them. */
int restore_write(struct app *a, const struct call *c, const char *name,
	const struct past_plan *plan, const char *resume, size_t *ret_transactions);
/* Fails if the history lacked something that the plan needed. */
int restore_check_known(struct app *a, const struct past_plan *plan);

/* As the keys "conflicts" and "steps", or as up to `limit` lines for each action. */
void restore_show_steps(struct out *o, const struct past_plan *plan, size_t limit);

#endif
