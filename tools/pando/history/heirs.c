#include "tools/pando/history/heirs.h"

#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/tree.h"

enum { NAMED_MAX = 5, CHANGES_MAX = 10000 };

static bool still_exists(struct app *a, const struct pando_change *creation)
{
	struct pando_stat stat;
	int result;
	return tree_stat(a, &a->main, creation->path, &result, &stat) == OK && result == PANDO_OK &&
	       stat.czxid == creation->zxid;
}

/* Returns how many have been named in all. */
static size_t show_children(
	struct app *a, struct out *o, const struct past_step *step, int64_t zxid, size_t named)
{
	struct history_scan scan = { .query = { .path = step->path,
					     .scope = PANDO_SCOPE_CHILDREN,
					     .flags = PANDO_WITH_ACL,
					     .from = position_after(zxid) },
		.optional = true,
		.may_be_denied = true,
		.is_local = true };
	const struct pando_change *change;
	for (int i = 0; i < CHANGES_MAX && named <= NAMED_MAX &&
			history_next(a, &scan, &change) == OK && change != NULL;
		i++) {
		if (change->kind != PANDO_CHANGE_CREATED ||
			change->after->stat->ephemeral_owner != 0 ||
			past_compare(step->now, change->after) & PAST_DIFF_ACL ||
			!still_exists(a, change))
			continue;
		if (named == 0)
			out_str(o,
				"these were created since, and keep the ACL that they inherited; "
				"see `acl set -R`:\n");
		out_str(o, "  ");
		out_name(o, named++ < NAMED_MAX ? change->path : "and more");
		out_char(o, '\n');
	}
	history_scan_done(&scan);
	return named;
}

void heirs_show(struct app *a, struct out *o, const struct past_plan *plan, int64_t zxid)
{
	size_t named = 0;
	for (size_t i = 0; i < plan->write_count && named <= NAMED_MAX; i++) {
		const struct past_step *step = &plan->steps[i];
		if (step->action == PAST_SET_ACL && step->now != NULL &&
			step->now->key_role == PANDO_ROLE_NONE && step->now->stat->pzxid > zxid)
			named = show_children(a, o, step, zxid, named);
	}
}
