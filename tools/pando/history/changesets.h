/* Finding and showing the commands and other changesets at some paths, for `history`, `undo` and `why`. Each function
 * that returns a status has printed a message unless that is OK. */
#ifndef PANDO_TOOL_CHANGESETS_H
#define PANDO_TOOL_CHANGESETS_H

#include "common/history/past_extent.h"
#include "common/history/past_listing.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/patterns.h"

/* The part of the tree that a user has named. Starts zeroed. */
struct area {
	struct patterns patterns;
	struct patterns subtrees; /* the subtrees in which those can match */
	bool is_confined; /* roles gave the subtrees, and one that the caller may not read is no error */
};

/* Adds paths, which may have wildcards. */
[[nodiscard]] int area_add(struct app *a, struct area *area, char *const *paths, int count);
/* Adds the whole tree, or the subtrees to which roles confine the caller. */
[[nodiscard]] int area_add_all(struct app *a, struct area *area);
/* For the option `selects` of a restore or an extent. */
bool area_selects(const void *area, const char *path);
void area_done(struct area *area);

struct changeset_search {
	const struct area *area;
	const struct past_who *by;
	int64_t base;
	int64_t since; /* only changes after this zxid; 0 for no such bound */
	/* How far to look back from the newest changeset; 0 for as far as it takes to fill the listing. */
	int64_t reach_ms;
	bool only_last_own; /* the last command that was given in this terminal or script */
	bool only_system;   /* changes of accounts, roles and quotas */

	struct past_listing listing; /* the caller sets its options, and calls past_listing_done */
};
[[nodiscard]] int changesets_find(struct app *a, struct changeset_search *search);
/* Makes each line of the result say all that its id stands for, also outside the area. */
[[nodiscard]] int changesets_complete(struct app *a, struct changeset_search *search);
/* Makes the wanted lines that have changed the roles say how. */
[[nodiscard]] int changesets_explain(struct app *a, struct past_listing *listing);

/* What an id stands for, wherever the caller may look; with an area, only its changes there are selected, and a gap
 * outside it is no error. past_extent_done either way. */
[[nodiscard]] int changesets_resolve(struct app *a, struct past_id id, int64_t base,
	const struct area *area, struct past_extent *ret);

/* Prints the changeset's time, description and author, as the rest of a line. */
void changeset_show(struct out *o, const struct past_changeset *changeset);
void changeset_json(struct out *o, const struct past_changeset *changeset);
/* Adds "/" and the subtrees whose history the caller's roles may read, and sorts all by path_order. */
void changesets_add_roots(struct app *a, struct patterns *roots);

#endif
