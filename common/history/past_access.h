/* A node that returns loses the permissions that its nearest surviving ancestor has lost since. Otherwise a restore
 * would put open nodes below a parent that has been closed, or readmit somebody who has been removed. No I/O is here:
 *
 *     while (past_access_next(&a, plan))
 *             ... tell past_access_take or past_access_assume about a.path, or its nearest ancestor that exists ...
 */
#ifndef PANDO_PAST_ACCESS_H
#define PANDO_PAST_ACCESS_H

#include "common/history/past_survey.h"

/* Starts zeroed, but for `since_zxid`. */
struct past_access {
	int64_t since_zxid;
	char *path; /* of the ancestor that is asked for */
	/* Private. */
	char *asked;                  /* `path` as it was before the caller went up from it */
	struct pando_acl *then, *now; /* NULL while it is not known to have lost anything */
	size_t step;
	struct past_step orphan;      /* a note on the first node that has lost all its owners */
	const struct past_step *top;  /* the highest returning node of the current branch */
	struct past_places given_acl; /* by the plan */
};

/* Narrows the ACLs of the plan's creates, as far as it can. True if it needs to know about `path` to go on. At the end
 * it adds a conflict if that leaves a node without an owner, which may move the steps. */
bool past_access_next(struct past_access *a, struct past_plan *plan);
/* Takes each change of that node after since_zxid, newest first and with ACLs. */
void past_access_take(struct past_access *a, const struct pando_change *change);
/* For a node whose past is unknown: it counts as having been open to all, who now have these permissions. */
void past_access_assume(struct past_access *a, int world_perms);
/* Leaves it zeroed. */
void past_access_done(struct past_access *a);

#endif
