#include "tools/pando/history/changesets.h"

#include <stdlib.h>

#include "common/policy/policy.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/cli/origin.h"
#include "tools/pando/cli/progress.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/history/restore.h"
#include "tools/pando/history/reversal.h"
#include "tools/pando/lib/history/change.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/subtrees.h"
#include "tools/pando/lib/tree/tree.h"

enum { LISTING_BYTES_MAX = 256 << 20 };

/* ---- Areas ---- */

/* Sets *ret if the caller may not use a spelling, and means another: a team has /etcd/shop, but not /etcd/shop=. */
static int check_is_foreign(struct app *a, const struct spellings *s, size_t at, bool *ret)
{
	int result = PANDO_OK;
	int r = s->count > 1 ? tree_stat(a, &a->main, s->path[at], &result, NULL) : OK;
	*ret = false;
	for (size_t i = 0; r == OK && result == PANDO_NO_AUTH && !*ret && i < s->count; i++) {
		int other = PANDO_NO_AUTH;
		if (i != at && spelling_is_valid(&a->main, s->path[i]))
			r = tree_stat(a, &a->main, s->path[i], &other, NULL);
		*ret = other != PANDO_NO_AUTH;
	}
	return r;
}

/* A path that names a node, now or in the history, is no pattern. */
static int add_patterns(struct app *a, struct area *area, const char *path, bool is_alone)
{
	AUTO(spellings_done) struct spellings s = spellings_of(&a->main, path);
	bool is_plain = pattern_top(path) == strlen(path), is_known = is_plain && is_alone;
	int r = restore_check_path(a, s.path[0]);
	for (size_t i = 0; r == OK && !is_known && i < s.count; i++)
		r = spelling_is_known(a, s.path[i], true, &is_known);
	if (r == OK && is_plain && !is_known)
		app_warn(a, "%s matches no node, now or in the history", path);
	for (size_t i = 0; r == OK && i < s.count; i++) {
		size_t len = strlen(s.path[i]);
		if (!spelling_is_valid(&a->main, s.path[i]))
			continue;
		bool is_foreign;
		r = check_is_foreign(a, &s, i, &is_foreign);
		if (is_foreign)
			continue;
		if (is_known)
			patterns_add_literal(&area->patterns, s.path[i]);
		else
			patterns_add(&area->patterns, s.path[i], len);
		patterns_add_subtree(
			&area->subtrees, s.path[i], is_known ? len : pattern_top(s.path[i]));
	}
	return r;
}

int area_add(struct app *a, struct area *area, char *const *paths, int count)
{
	int r = keyspaces_load(a, &a->main);
	for (int i = 0; r == OK && i < count; i++)
		r = add_patterns(a, area, paths[i], count == 1);
	return r;
}

int area_add_all(struct app *a, struct area *area)
{
	static char root[] = "/";
	AUTO(path_list_done) struct path_list own = subtrees_of_history(a);
	for (size_t i = 0; i < own.count; i++) {
		patterns_add_literal(&area->patterns, own.paths[i]);
		patterns_add_subtree(&area->subtrees, own.paths[i], strlen(own.paths[i]));
	}
	area->is_confined = own.count > 0;
	return area->is_confined ? OK : area_add(a, area, (char *[]){ root }, 1);
}

bool area_selects(const void *area, const char *path)
{
	return patterns_match(&((const struct area *)area)->patterns, path) > 0;
}

void area_done(struct area *area)
{
	patterns_done(&area->patterns);
	patterns_done(&area->subtrees);
}

/* ---- The search ---- */

static bool is_wanted(
	struct app *a, const struct changeset_search *s, const struct pando_change *change)
{
	bool is_system = !s->listing.changesets.has_chroot && past_is_system_node(change->path);
	if ((s->only_system && !is_system) ||
		(s->by != NULL && past_match_who(s->by, change) == PAST_BY_OTHER) ||
		(s->only_last_own &&
			(change->command == NULL || !origin_is_own(a, change->command->origin))))
		return false;
	return area_selects(s->area, change->path) ||
	       (is_system && reversal_concerns(s->area, change));
}

static int take_change(struct app *a, struct changeset_search *s, const struct pando_change *change)
{
	if (!is_wanted(a, s, change))
		return OK;
	struct history_scan scan = { .query = { .path = change->path,
					     .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL,
					     .to = { change->zxid, change->index },
					     .limit = 1 },
		.optional = true };
	const struct pando_change *earlier = NULL;
	int r = past_changesets_needs_parent_check(&s->listing.changesets, change)
			? history_next(a, &scan, &earlier)
			: OK;
	if (earlier == NULL || !past_recreates_parent(earlier, change))
		past_listing_add(&s->listing, change);
	history_scan_done(&scan);
	return r;
}

struct cursor {
	struct history_scan scan;
	const struct pando_change *change;
};

static struct cursor *newest_of(struct cursor *all, size_t count)
{
	struct cursor *newest = NULL;
	for (struct cursor *c = all; c < all + count; c++)
		if (c->change != NULL && (newest == NULL || c->change->zxid > newest->change->zxid))
			newest = c;
	return newest;
}

/* Hidden changes from before the changeset do not matter, such as creating a team's node before it had its role. */
static int warn_of_hidden(
	struct app *a, const struct changeset_search *s, const struct history_scan *whole)
{
	if (s->listing.changesets.count == 0 || whole->hidden == 0) {
		history_scan_warn(a, whole,
			s->listing.count == 0 ||
				(s->reach_ms == 0 && s->listing.count < s->listing.wanted));
		return OK;
	}
	struct history_scan scan = { .query = whole->query };
	scan.query.from = position_after(s->listing.changesets.all[0]->first_zxid - 1);
	const struct pando_change *change;
	int r;
	while ((r = history_next(a, &scan, &change)) == OK && change != NULL)
		continue;
	history_scan_warn(a, &scan, false);
	history_scan_done(&scan);
	return r;
}

/* Whether to read this change. `read` counts the changes so far. */
static bool goes_on(struct changeset_search *s, const struct pando_change *change, size_t read)
{
	const struct past_changeset *newest = past_changesets_newest(&s->listing.changesets);
	if (s->only_last_own)
		return newest == NULL && read < PAST_THOROUGH_MAX;
	if (s->listing.changesets.count > 0 && s->reach_ms > 0 &&
		change->time_ms < newest->first_ms - s->reach_ms)
		return false;
	return past_listing_wants(&s->listing, change, LISTING_BYTES_MAX);
}

static struct history_scan scan_of(const struct changeset_search *s, const char *path)
{
	return (struct history_scan){ .query = { .path = path,
					      .scope = PANDO_SCOPE_SUBTREE,
					      .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL |
						       PANDO_SKIP_LOCKS,
					      .from = position_after(s->since > 0 ? s->since : -1),
					      .to = position_after(s->base) },
		.may_be_denied = s->area->is_confined };
}

/* Adds the scans for the quotas and grants of the area, unless it includes them. Returns their number, up to 2. */
static size_t add_system_scans(const struct changeset_search *s, struct cursor *ret)
{
	bool has_root = s->area->subtrees.count > 0 && s->area->subtrees.all[0][1] == 0;
	if (s->listing.changesets.has_chroot || (has_root && !s->only_system))
		return 0;
	ret[0].scan = scan_of(s, has_root ? "/zookeeper" : PAST_QUOTA_ROOT);
	ret[1].scan = scan_of(s, POLICY_PATH);
	ret[1].scan.query.flags |= PANDO_WITH_DATA;
	ret[0].scan.optional = ret[1].scan.optional = true;
	return has_root ? 1 : 2;
}

/* Merges the changes of all subtrees, newest first. */
int changesets_find(struct app *a, struct changeset_search *s)
{
	size_t subtrees = s->only_system ? 0 : s->area->subtrees.count, read = 0;
	struct cursor *all = rt_calloc(subtrees + 2, sizeof *all), *c;
	s->listing.has_start = s->since > 0;
	s->listing.changesets.has_chroot = *link_chroot(&a->main) != 0;
	for (size_t i = 0; i < subtrees; i++)
		all[i].scan = scan_of(s, s->area->subtrees.all[i]);
	size_t count = subtrees + add_system_scans(s, all + subtrees);
	int r = OK;
	for (size_t i = 0; r == OK && i < count; i++)
		r = history_next(a, &all[i].scan, &all[i].change);
	struct progress progress;
	progress_begin(&progress, a, "searched", 0);
	progress.unit = "changes";
	while (r == OK && (c = newest_of(all, count)) != NULL) {
		s->listing.skips_locks = (c->scan.query.flags & PANDO_SKIP_LOCKS) != 0;
		read += past_listing_weight(&s->listing, c->change);
		if (!goes_on(s, c->change, read))
			break;
		progress_show(&progress, read);
		r = take_change(a, s, c->change) ?: history_next(a, &c->scan, &c->change);
	}
	progress_end(&progress);
	past_listing_end(&s->listing);
	for (size_t i = 0; i < count; i++) {
		if (r == OK && i < subtrees && !s->only_last_own)
			r = warn_of_hidden(a, s, &all[i].scan);
		history_scan_done(&all[i].scan);
	}
	rt_free(all);
	return r;
}

/* ---- Ids ---- */

/* A server with a gap that may hide some of the writer's changes can only list everybody's. */
static enum pando_history_scope scope_of(const struct past_extent *e)
{
	if (e->has_gap_elsewhere)
		return PANDO_SCOPE_SUBTREE;
	return e->id.is_command ? PANDO_SCOPE_COMMAND : PANDO_SCOPE_WRITER;
}

static int answer_query(struct app *a, struct past_extent *e)
{
	struct history_scan scan = { .query = { .path = e->query.path,
					     .scope = scope_of(e),
					     .session_id = e->query.key,
					     .from = position_after(e->query.after_zxid),
					     .to = position_after(e->query.last_zxid) },
		.strict = true,
		.may_be_denied = true };
	const struct pando_change *change;
	int r;
	while ((r = history_next(a, &scan, &change)) == OK && change != NULL &&
		past_extent_take(e, change))
		continue;
	e->query.is_denied = scan.page == NULL;
	e->query.hidden_count = scan.hidden;
	history_scan_done(&scan);
	return r;
}

static int resolve_in(struct app *a, const struct patterns *subtrees, struct past_extent *e)
{
	int r = OK;
	qsort(subtrees->all, subtrees->count, sizeof *subtrees->all, path_order_of_pointers);
	e->subtrees = subtrees->all;
	e->subtree_count = subtrees->count;
	while (r == OK && past_extent_next(e))
		r = answer_query(a, e);
	return r;
}

static struct past_extent extent_of(
	struct app *a, struct past_id id, int64_t base, const struct area *area)
{
	return (struct past_extent){ .id = id,
		.base = base,
		.has_system_nodes = *link_chroot(&a->main) == 0,
		.selects = area != NULL ? area_selects : NULL,
		.selects_arg = area };
}

void changesets_add_roots(struct app *a, struct patterns *roots)
{
	AUTO(path_list_done) struct path_list own = subtrees_of_history(a);
	patterns_add(roots, "/", 1);
	for (size_t i = 0; i < own.count; i++)
		patterns_add(roots, own.paths[i], strlen(own.paths[i]));
	qsort(roots->all, roots->count, sizeof *roots->all, path_order_of_pointers);
}

static int resolve_whole(struct app *a, struct past_id id, int64_t base, const struct area *area,
	struct past_extent *ret)
{
	const struct past_extent wanted = extent_of(a, id, base, area);
	struct patterns subtrees = { 0 };
	changesets_add_roots(a, &subtrees);
	*ret = wanted;
	int r = resolve_in(a, &subtrees, ret);
	/* A path may be readable although its ancestors are not. */
	if (r == OK && area != NULL && area->subtrees.count > 0 &&
		(ret->unseen_count > 0 || ret->changeset.author == NULL)) {
		past_extent_done(ret);
		*ret = wanted;
		r = resolve_in(a, &area->subtrees, ret);
	}
	patterns_done(&subtrees);
	return r;
}

/* It fails only if the command has to stop, and any gap leaves the id unresolved. */
static int try_resolve(struct app *a, struct past_id id, int64_t base, const struct area *area,
	struct past_extent *ret, bool *ret_is_resolved)
{
	int r = resolve_whole(a, id, base, area, ret);
	*ret_is_resolved = r == OK;
	return app_optional(a, r);
}

/* A fold or a subtree's gap does not stop the query for a command, so only a range needs the second attempt. Any other
 * cause of the first failure recurs in the area, and is reported there. */
int changesets_resolve(struct app *a, struct past_id id, int64_t base, const struct area *area,
	struct past_extent *ret)
{
	if (id.is_command || area == NULL || area->subtrees.count == 0)
		return resolve_whole(a, id, base, area, ret);
	bool is_resolved;
	int r = try_resolve(a, id, base, area, ret, &is_resolved);
	if (r != OK || is_resolved)
		return r;

	past_extent_done(ret);
	*ret = extent_of(a, id, base, area);
	ret->has_gap_elsewhere = true;
	r = resolve_in(a, &area->subtrees, ret);
	if (r != OK || ret->changeset.author != NULL)
		return r;

	/* A range that begins outside the area has no author there, so the gap has to be reported after all. */
	past_extent_done(ret);
	return resolve_whole(a, id, base, area, ret);
}

/* An id that cannot be resolved, as before a gap, cannot be undone as a whole either, so its line stays. */
int changesets_complete(struct app *a, struct changeset_search *s)
{
	int r = OK;
	if (area_selects(s->area, "/") && !s->listing.has_given_up && s->since == 0)
		return OK;
	for (size_t i = s->listing.count; r == OK && i-- > 0;) {
		struct past_extent e;
		bool is_resolved;
		r = try_resolve(a, s->listing.lines[i].who.id, s->base, s->area, &e, &is_resolved);
		if (is_resolved)
			past_listing_correct(&s->listing, i, &e.parts);
		past_extent_done(&e);
	}
	past_listing_sort(&s->listing);
	return r;
}

/* ---- Showing them ---- */

int changesets_explain(struct app *a, struct past_listing *listing)
{
	int r = OK;
	for (size_t i = 0; r == OK && i < listing->count && i < listing->wanted; i++) {
		struct past_changeset *line = &listing->lines[i];
		struct history_scan scan = { .query = { .path = POLICY_PATH,
						     .flags = PANDO_WITH_DATA,
						     .from = position_after(line->first_zxid - 1),
						     .to = position_after(line->last_zxid) },
			.optional = true };
		const struct pando_change *change;
		while (line->system & PAST_ROLES && (r = history_next(a, &scan, &change)) == OK &&
			change != NULL)
			past_changeset_explain_roles(line, change);
		history_scan_done(&scan);
	}
	return r;
}

static void put_description(struct out *o, const struct past_changeset *changeset,
	void (*put)(struct out *o, const char *text, size_t len))
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	past_changeset_describe(&text, changeset);
	put(o, (const char *)text.p, text.len);
}

void changeset_show(struct out *o, const struct past_changeset *changeset)
{
	char when[MOMENT_SIZE];
	moment_text(when, changeset->last_ms);
	out_in(o, DIM, when);
	out_str(o, "  ");
	put_description(o, changeset, out_shown);
	out_str(o, " by ");
	out_name(o, changeset->author);
	if (changeset->repeat_count > 0) {
		moment_text(when, changeset->repeated_since_ms);
		out_fmt(o, "; %zu more like it since %.19s", changeset->repeat_count, when);
	}
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
}

void changeset_json(struct out *o, const struct past_changeset *changeset)
{
	struct past_id_text id = past_id_format(changeset->who.id);
	char when[MOMENT_SIZE], command[sizeof "pando undo " + sizeof id.text];
	text_time(when, changeset->last_ms, true);
	(void)snprintf(command, sizeof command, "pando undo %s", id.text);
	js_open(o, '{');
	js_put_str(o, "id", id.text);
	js_put_str(o, "verb", changeset->verb);
	js_put_str(o, "time", when);
	js_put_str(o, "path", changeset->top);
	js_put_i64(o, "created", (int64_t)changeset->created);
	js_put_i64(o, "changed", (int64_t)changeset->changed);
	js_put_i64(o, "deleted", (int64_t)changeset->deleted);
	js_put_str(o, "author", changeset->author);
	js_put_i64(o, "repeats", (int64_t)changeset->repeat_count);
	js_key(o, "text");
	put_description(o, changeset, js_text);
	js_put_str(o, "command", command);
	js_close(o, '}');
}
