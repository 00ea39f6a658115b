/* Finding the paths at which two states of a large subtree can differ, so that only those need to be read. There is no
 * I/O here:
 *
 *     if (past_touched_begin(&t, ...))
 *             while (past_touched_take(&t, ... the next page of changes between the states, oldest first ...))
 *                     continue;
 *     ... read t.paths if t.is_complete, and otherwise the whole subtree ...
 *     past_touched_done(&t);
 *
 * A comparison or a plan of such partial states equals that of the whole ones. But it does not notice a node that the
 * caller may not read, if nothing has changed at or below it. */
#ifndef PANDO_PAST_TOUCHED_H
#define PANDO_PAST_TOUCHED_H

#include "common/history/past_survey.h"

/* A smaller subtree is read whole, so that a restore's transaction can compare all of its nodes. */
#define PAST_TOUCHED_NODES_MIN 10000

struct past_touched {
	bool is_complete;
	/* The top, the changed nodes and their ancestors below the top, in no order. */
	char **paths;
	size_t count;

	/* Private. */
	struct past_places known;
	uint64_t paths_max, changes_left;
};

/* Initialises *t for a subtree that now has so many descendants, and for the changes after a zxid. `status` is the
 * member's. False if the changes are not worth reading, or would not tell all. */
bool past_touched_begin(struct past_touched *t, const char *top, uint64_t descendants,
	int64_t after_zxid, const struct pando_history *status);
/* Returns whether the next page is wanted. */
bool past_touched_take(struct past_touched *t, const struct pando_history *page);
/* Also accepts a zeroed struct, and leaves one. */
void past_touched_done(struct past_touched *t);

#endif
