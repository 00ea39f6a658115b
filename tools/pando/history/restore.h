/* What undo shares with restore. Each function that returns a status has printed a message unless that is OK. */
#ifndef PANDO_TOOL_RESTORE_H
#define PANDO_TOOL_RESTORE_H

#include "tools/pando/history/restore_run.h"

/* Reads --by. Without it, *ret stays as it is. */
[[nodiscard]] int restore_read_author(struct app *a, const struct call *c, struct past_who *ret);
/* Refuses the servers' own nodes. */
[[nodiscard]] int restore_check_path(struct app *a, const char *path);
/* Fails if the history lacked something that the plan needed. */
[[nodiscard]] int restore_check_known(struct app *a, const struct past_plan *plan);

/* Prints the plan as the JSON keys "conflicts" and "steps", or as up to `limit` steps of each action. */
void restore_show_steps(
	struct out *o, const struct past_plan *plan, size_t limit, bool with_values);

#endif
