/* A key that returns to a keyspace must not give everybody more than the directory that it enters, as with load.
 * Otherwise a restore would put open keys into a keyspace that has been closed since. There is no I/O here:
 *
 *     while (past_ceiling_next(&c, plan))
 *             ... set c.perms to what everybody may do at c.path, or at its nearest ancestor that exists ...
 */
#ifndef PANDO_PAST_CEILING_H
#define PANDO_PAST_CEILING_H

#include "common/history/past_survey.h"

/* Starts zeroed. */
struct past_ceiling {
	char *path; /* of the directory that is asked for */
	int perms;
	/* Private. */
	char *asked; /* `path` as it was before the caller went up from it */
	size_t step;
	struct past_places created, given_acl; /* by the plan */
};

/* Calls past_step_close for the plan's steps, as far as it can. True if it needs an answer to go on. */
bool past_ceiling_next(struct past_ceiling *c, struct past_plan *plan);
/* Leaves it zeroed. */
void past_ceiling_done(struct past_ceiling *c);

#endif
