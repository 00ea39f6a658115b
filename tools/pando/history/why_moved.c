/* Where a recorded mv has put a node. The record has no paths, so they come from its changes. */
#include "schema/runtime/rt_mem.h"
#include "tools/pando/history/changesets.h"
#include "tools/pando/history/cmd_history.h"

/* A move keeps the shape of its subtree. So if it has created as many nodes as it has deleted, the common ancestors of
 * the two sets correspond to each other. */
char *move_destination(
	struct app *a, const struct pando_change *deleted, int64_t base, bool *ret_is_exact)
{
	if (deleted == NULL || deleted->command == NULL ||
		strcmp(deleted->command->verb, "mv") != 0)
		return NULL;
	struct past_extent e;
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	int r = changesets_resolve(a, past_id_of(deleted), base, NULL, &e);
	app_forget(a);
	const struct past_changeset *from = &e.deletions, *to = &e.creations;
	if (r == OK && from->top != NULL && to->top != NULL &&
		past_match_who(&e.changeset.who, deleted) == PAST_BY_AUTHOR) {
		*ret_is_exact =
			e.unseen_count == 0 && from->deleted == to->created &&
			path_is_within(rt_slice_str(deleted->path), rt_slice_str(from->top));
		rt_buf_fmt(&path, "%s%s%c", to->top,
			*ret_is_exact ? deleted->path + strlen(from->top) : "", 0);
	}
	past_extent_done(&e);
	return (char *)path.p;
}
