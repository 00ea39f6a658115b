/* undo: reverses the writes that an id stands for, or all since some point. Given only paths, it first finds the id,
 * and goes on by itself only where the mistake is plain. */
#include <stdcountof.h>

#include "tools/pando/cli/confirm.h"
#include "tools/pando/history/authors.h"
#include "tools/pando/history/changesets.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/history/heirs.h"
#include "tools/pando/history/restore.h"
#include "tools/pando/history/reversal.h"
#include "tools/pando/history/unrestored.h"
#include "tools/pando/lib/history/record.h"

enum {
	/* Each root costs queries. With more roots than this, it is quicker to read the subtrees whole. */
	ROOTS_MAX = 200,
	/* How long before the newest changeset another is still a candidate. */
	CANDIDATE_AGE_MS = 3600 * 1000,
	LISTED_MAX = 16, /* candidates */
};

struct undo {
	struct restore_run run; /* must be first: the review casts it to the undo */
	struct area area;
	struct past_who by;
	int64_t base;
	struct past_restore_options options;
	char rest[100];        /* the arguments that select the same changes in a later call */
	struct patterns roots; /* with --since: the matches that were changed */
	struct past_extent extent;
	bool leaves_system; /* with --since: changes of quotas or roles are skipped */
	/* The rest are used when there is neither an id nor --since. */
	struct changeset_search search;
	const struct past_changeset *listed[PAST_PARTS_MAX * LISTED_MAX], *chosen;
	size_t listed_count;
	bool has_listed;
};

static int fail_no_change(const struct undo *u)
{
	return app_fail(u->run.app, NO_NODE,
		"%s: no recorded change of data matches, as far as you may read; see `history` and `log -r`",
		u->run.name);
}

/* ---- Since a point ---- */

static int find_roots(struct undo *u, const char *top, int64_t at)
{
	struct app *a = u->run.app;
	struct history_scan scan = { .query = { .path = top,
					     .scope = PANDO_SCOPE_SUBTREE,
					     .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL,
					     .from = position_after(at),
					     .to = position_after(u->base) },
		.strict = true };
	const struct pando_change *change;
	int r = OK;
	while (u->roots.count <= ROOTS_MAX && (r = history_next(a, &scan, &change)) == OK &&
		change != NULL) {
		size_t len = patterns_match(&u->area.patterns, change->path);
		if (len > 0 &&
			(*link_chroot(&a->main) != 0 || !past_is_system_node(change->path)) &&
			past_match_who(&u->by, change) != PAST_BY_OTHER)
			patterns_add_subtree(&u->roots, change->path, len);
	}
	history_scan_warn(a, &scan, false);
	history_scan_done(&scan);
	return r;
}

/* A bare number is a zxid, but one from before the path existed was more likely meant as seconds. */
static int check_decimal(const struct undo *u, const char *top, int64_t at)
{
	const char *text = call_value(u->run.call, OPT_FROM);
	if (text[strspn(text, "0123456789")] != 0)
		return OK;
	struct history_state then;
	bool is_pattern = !area_selects(&u->area, top), existed = false;
	struct pando_history_query query = { .path = top,
		.zxid = at,
		.scope = is_pattern ? PANDO_SCOPE_SUBTREE : PANDO_SCOPE_NODE };
	int r = history_state(u->run.app, query, &then);
	for (size_t i = 0; i < then.state.count; i++) {
		const struct pando_past_node *node = then.state.nodes[i];
		/* The root has always existed, with /zookeeper. */
		bool is_given = node->path[1] == 0 ? node->stat->num_children <= 1
						   : past_is_system_node(node->path);
		existed |= area_selects(&u->area, node->path) &&
			   (!is_given || *link_chroot(&u->run.app->main) != 0);
	}
	history_state_done(&then);
	if (r != OK || existed)
		return r;
	return app_fail(u->run.app, USAGE,
		"--since %s is a zxid, and older than everything in %s, so nothing was changed; "
		"write %ss for that many seconds ago, or 0x%llx for the zxid",
		text, is_pattern ? u->run.name : top, text, (unsigned long long)at);
}

static int check_system(struct undo *u, int64_t at)
{
	u->search = (struct changeset_search){ &u->area, &u->by, u->base, at, .only_system = true,
		.listing = { .wanted = 1, .is_ungrouped = true } };
	int r = changesets_find(u->run.app, &u->search);
	u->leaves_system = u->search.listing.count > 0;
	if (r != OK || !u->leaves_system || call_has(u->run.call, OPT_SKIP_CONFLICTS))
		return r;
	return app_fail(u->run.app, call_has(u->run.call, 'n') ? OK : BAD_VERSION,
		"%s: that includes a change in /zookeeper, such as of a quota or a role, so nothing is written; "
		"`pando undo %s` says how to reverse it, and --skip-conflicts writes the rest",
		u->run.name, past_id_format(u->search.listing.lines[0].who.id).text);
}

/* What was deleted last is restored first, such as a Kubernetes namespace before its contents. */
static int aim_since(struct undo *u, const struct history_clock *clock)
{
	const struct call *c = u->run.call;
	int64_t at = 0;
	int r = history_point(u->run.app, clock, "--since", call_value(c, OPT_FROM), &at);
	for (size_t i = 0; r == OK && i < u->area.subtrees.count; i++) {
		size_t known = u->roots.count;
		r = find_roots(u, u->area.subtrees.all[i], at);
		if (r == OK && u->roots.count > known)
			r = check_decimal(u, u->area.subtrees.all[i], at);
	}
	r = r ?: check_system(u, at);
	const struct patterns *roots = u->roots.count > ROOTS_MAX ? &u->area.subtrees : &u->roots;
	u->options = (struct past_restore_options){ .paths = roots->all,
		.path_count = roots->count,
		.at = at,
		.base = u->base,
		.unchanged_since = -1,
		.by = &u->by,
		.selects = area_selects,
		.selects_arg = &u->area,
		.is_undo = true,
		.force = true };
	(void)snprintf(u->rest, sizeof u->rest, "%s--since 0x%llx",
		call_has(c, OPT_BY) ? "the same --by and " : "", (unsigned long long)at);
	return r == OK && roots->count == 0 ? fail_no_change(u) : r;
}

/* ---- By id ---- */

/* With an area, only the changes in it are undone. */
static int aim_at_id(struct undo *u, struct past_id id, const struct area *area)
{
	struct app *a = u->run.app;
	struct past_extent *e = &u->extent;
	(void)snprintf(u->rest, sizeof u->rest, "%s", past_id_format(id).text);
	past_extent_done(e);
	int r = changesets_resolve(a, id, u->base, area, e);
	if (r != OK)
		return r;
	if (area == NULL && e->unseen_count > 0)
		return app_fail(a, NOT_ALLOWED,
			"%s: some of its changes are hidden from you or excluded from the history, "
			"so nothing was changed; to undo only a part, use `pando undo %s PATH`",
			u->rest, u->rest);
	e->is_part_on_request = area != NULL && u->chosen == NULL;
	if (e->system_count > 0 && (e->region_count == 0 || !e->is_part_on_request))
		return reversal_refuse(a, e);
	if (e->region_count == 0)
		return fail_no_change(u);
	past_restore_aim(&u->options, e);
	return OK;
}

/* ---- Finding the id ---- */

static int find_candidates(struct undo *u, bool is_thorough)
{
	past_listing_done(&u->search.listing);
	u->search = (struct changeset_search){ &u->area, &u->by, u->base,
		.reach_ms = is_thorough ? PAST_RECENT_MS : CANDIDATE_AGE_MS,
		.listing = { .is_thorough = is_thorough,
			.wanted = LISTED_MAX,
			.only_candidates = true } };
	int r = changesets_find(u->run.app, &u->search);
	return r == OK && u->search.listing.count == 0 ? fail_no_change(u) : r;
}

/* Recorded commands come first. */
static int list_candidates(struct undo *u)
{
	const struct past_listing *l = &u->search.listing;
	int r = l->count > 1 ? changesets_complete(u->run.app, &u->search) : OK;
	ASSERT(l->count <= countof(u->listed));
	for (int recorded = 1; recorded >= 0; recorded--)
		for (size_t i = 0; i < l->count; i++)
			if ((l->lines[i].verb != NULL) == recorded)
				u->listed[u->listed_count++] = &l->lines[i];
	return r;
}

static const struct past_changeset *newest_of(const struct undo *u)
{
	return past_changesets_newest(&u->search.listing.changesets);
}

static bool is_chosen(const struct undo *u, const struct past_changeset *line)
{
	return u->chosen != NULL && line->who.session_id == u->chosen->who.session_id &&
	       line->first_zxid <= u->chosen->last_zxid && line->last_zxid >= u->chosen->first_zxid;
}

/* Lists all but the chosen one. Each command has its own line, so that no text from the tree is pasted with it. */
static void show_candidates(const struct undo *u, struct out *o, bool numbered)
{
	for (size_t i = 0; i < u->listed_count; i++) {
		if (is_chosen(u, u->listed[i]))
			continue;
		if (numbered)
			out_fmt(o, "%2zu", i + 1);
		out_str(o, "  ");
		changeset_show(o, u->listed[i]);
		out_fmt(o, "      pando undo %s\n", past_id_format(u->listed[i]->who.id).text);
	}
}

static void candidates_json(const struct undo *u, struct out *o)
{
	js_key(o, "earlierActs");
	js_open(o, '[');
	for (size_t i = 0; i < u->listed_count; i++)
		if (!is_chosen(u, u->listed[i]))
			changeset_json(o, u->listed[i]);
	js_close(o, ']');
}

/* Sets u->chosen to the user's answer. A dry run goes on with the newest changeset. */
static int ask_which(struct undo *u)
{
	struct app *a = u->run.app;
	bool dry_run = call_has(u->run.call, 'n');
	bool asks = !dry_run && !call_has(u->run.call, 'y') && confirm_is_possible(a);
	struct out *o = asks ? &a->err : &a->out;
	u->has_listed = true;
	if (asks || !o->json) {
		out_in(o, BOLD, "the mistake may be any of these; `history` lists more:\n");
		show_candidates(u, o, asks);
	} else if (!dry_run) {
		js_open(o, '{');
		candidates_json(u, o);
		js_close(o, '}');
		js_end(o);
	}
	if (!asks && !dry_run)
		return app_fail(a, USAGE,
			"%s: it is not clear which change you mean, so nothing was changed; give its id",
			u->run.name);
	size_t choice = 0;
	int r = asks ? confirm_choice(a, "Which one?", u->listed_count, &choice) : OK;
	u->chosen = asks ? u->listed[choice] : newest_of(u);
	if (dry_run && !o->json)
		out_str(o,
			"with --yes, you must give one of those ids; this is the plan for the newest:\n");
	return r;
}

/* A changeset without a command's record may have begun before the history does, or in a gap. */
static int check_is_whole(const struct undo *u, const struct past_changeset *changeset)
{
	struct pando_history *h;
	int r = history_status(u->run.app, &h);
	if (r != OK)
		return r;
	bool is_cut = h->oldest_zxid > 0 && h->oldest_zxid == changeset->first_zxid - 1;
	for (size_t i = 0; i < h->gap_count; i++)
		is_cut |= h->gaps[i]->last_zxid == changeset->first_zxid - 1;
	pando_history_free(h);
	if (!is_cut)
		return OK;
	return app_fail(u->run.app, NO_HISTORY,
		"%s: the last command may have begun before the history does, so nothing was changed; "
		"to take back what is recorded, use `pando undo %s`",
		u->run.name, past_id_format(changeset->who.id).text);
}

/* Somebody who repeats an interrupted undo wants it finished, not reversed. Returns whether that may be so. */
static bool warn_of_split_undo(const struct undo *u)
{
	bool is_split = past_is_split_undo(newest_of(u)->verb);
	if (is_split && !u->run.app->out.json)
		app_warn(u->run.app,
			"the last change, %s, is itself an undo; if it was interrupted, "
			"finish it by giving the id of the original mistake",
			past_id_format(newest_of(u)->who.id).text);
	return is_split;
}

static int aim_at_mistake(struct undo *u)
{
	int r = find_candidates(u, false);
	if (r != OK)
		return r;
	bool is_plain = call_has(u->run.call, OPT_BY) ||
			(u->search.listing.total == 1 && !u->search.listing.has_given_up) ||
			record_is_own(u->run.app, newest_of(u));
	if (!warn_of_split_undo(u) && is_plain) {
		u->chosen = newest_of(u);
		r = list_candidates(u);
	} else {
		r = find_candidates(u, true) ?: list_candidates(u) ?: ask_which(u);
	}
	if (r != OK)
		return r;
	if (u->chosen->verb == NULL)
		r = check_is_whole(u, u->chosen);
	r = r ?: aim_at_id(u, u->chosen->who.id, &u->area);
	/* Naming either the source or the destination of a move undoes the whole move. */
	if (r == OK && past_extent_is_move(&u->extent) &&
		u->extent.elsewhere_count + u->extent.unseen_count > 0)
		r = aim_at_id(u, u->chosen->who.id, NULL);
	return r;
}

static int aim_at_own(struct undo *u)
{
	struct app *a = u->run.app;
	u->search = (struct changeset_search){ &u->area, NULL, u->base, .only_last_own = true,
		.listing.wanted = 1 };
	int r = area_add_all(a, &u->area) ?: changesets_find(a, &u->search);
	if (r == OK && u->search.listing.count == 0)
		return app_fail(a, NO_NODE,
			"no recent command from this terminal is recorded; give a path, or an id from `pando history`");
	if (r == OK)
		(void)warn_of_split_undo(u);
	u->run.name = u->rest;
	return r ?: aim_at_id(u, newest_of(u)->who.id, NULL);
}

/* ---- Showing and running it ---- */

static void show_elsewhere(const struct undo *u, struct out *o)
{
	const struct past_extent *e = &u->extent;
	if (e->elsewhere_count > 0)
		out_fmt(o,
			"these were changed with it, and stay as they are; `pando undo %s` includes them:\n",
			u->rest);
	for (size_t i = 0; i < e->elsewhere_count && i < PAST_ELSEWHERE_NAMED; i++) {
		out_str(o, "  ");
		out_name(o, e->elsewhere[i]);
		out_char(o, '\n');
	}
	if (e->elsewhere_count > PAST_ELSEWHERE_NAMED)
		out_fmt(o, "  and %zu more\n", e->elsewhere_count - PAST_ELSEWHERE_NAMED);
	if (e->has_gap_elsewhere)
		out_str(o, "left as they are: any of its changes that you cannot see, "
			   "and any elsewhere, where the history has a gap\n");
	else if (e->unseen_count > 0)
		out_str(o,
			"left as they are: its changes elsewhere, some of which you cannot see\n");
	if (e->system_count > 0 || u->leaves_system)
		out_str(o, "left as they are: the changes in /zookeeper\n");
	if (e->is_part_of_command)
		out_fmt(o, "this is part of a command, all of which `pando undo %s` reverses\n",
			past_id_format(e->command).text);
}

static void show_plan(const struct undo *u, struct out *o, size_t limit, bool is_preview)
{
	if (u->options.extent != NULL) {
		out_fmt(o, "%s  ", u->rest);
		changeset_show(o, &u->extent.changeset);
	}
	restore_show_steps(o, &u->run.x.plan, limit, is_preview && o->terminal);
	unrestored_show(u->run.app, o, &u->run.x);
	if (u->options.extent != NULL)
		heirs_show(u->run.app, o, &u->run.x.plan, u->extent.changeset.last_zxid);
	show_elsewhere(u, o);
	if (is_preview && !u->has_listed && u->listed_count > 1) {
		out_in(o, BOLD, "if the mistake was earlier, use its id:\n");
		show_candidates(u, o, false);
	}
	if (is_preview && u->options.extent == NULL)
		authors_show(o, &u->run.x.authors);
}

static void extent_json(const struct undo *u, struct out *o)
{
	const struct past_extent *e = &u->extent;
	js_put_str(o, "id", u->options.extent != NULL ? u->rest : NULL);
	js_put_bool(o, "ambiguous", u->has_listed);
	js_put_i64(o, "changesElsewhere",
		(int64_t)(e->elsewhere_count + e->unseen_count + e->system_count));
	js_key(o, "elsewhere");
	js_open(o, '[');
	for (size_t i = 0; i < e->elsewhere_count && i < PAST_ELSEWHERE_NAMED; i++)
		js_str(o, e->elsewhere[i]);
	js_close(o, ']');
}

static void report(const struct undo *u, bool dry_run, size_t transactions)
{
	struct out *o = &u->run.app->out;
	size_t writes = u->run.x.earlier_writes + u->run.x.plan.write_count;
	bool is_complete = past_restore_is_complete(&u->run.x) && !u->leaves_system;
	if (o->json) {
		js_open(o, '{');
		js_put_i64(o, "at", u->options.at);
		js_put_i64(o, "base", u->base);
		js_put_bool(o, "dryRun", dry_run);
		js_put_bool(o, "complete", is_complete);
		js_put_i64(o, "writes", (int64_t)writes);
		js_put_bool(o, "atomic", transactions <= 1);
		js_put_i64(o, "transactions", (int64_t)transactions);
		restore_show_steps(o, &u->run.x.plan, SIZE_MAX, false);
		unrestored_show(u->run.app, o, &u->run.x);
		authors_show(o, &u->run.x.authors);
		extent_json(u, o);
		candidates_json(u, o);
		js_close(o, '}');
		js_end(o);
	} else if (writes == 0 && u->run.x.plan.conflict_count > 0) {
		out_str(o, "nothing is reversed, because all that is left is in conflict\n");
	} else if (writes == 0 && u->run.x.plan.counter_count > u->run.x.lost_counters) {
		out_str(o, "only sequence counters were left to restore\n");
	} else if (writes == 0) {
		out_str(o,
			u->run.x.plan.step_count > 0
				? "nothing else to undo\n"
				: "nothing to undo; for a node that expired, see `why` and `get --at`\n");
	} else {
		out_fmt(o, "%s%s with %zu write%s in %zu transaction%s\n",
			dry_run ? "would be " : "",
			is_complete ? "undone" : "reversed only in part,", writes,
			writes == 1 ? "" : "s", transactions, transactions == 1 ? "" : "s");
	}
}

static int review_again(struct restore_run *run)
{
	struct out *o = &run->app->out;
	if (o->json || run->x.outcome != PAST_RESTORED)
		return OK;
	progress_end(&run->bulk.progress);
	out_str(o, "the tree has changed meanwhile, so the remaining steps are:\n");
	restore_show_steps(
		o, &run->x.plan, call_has(run->call, 'y') ? SIZE_MAX : STEPS_ASKED, false);
	return OK;
}

/* Why paths alone are not enough to confirm the plan's deletions; NULL if they are. */
static const char *why_id_is_needed(const struct undo *u)
{
	if (u->chosen == NULL || call_has(u->run.call, OPT_BY) ||
		past_plan_deletes(&u->run.x.plan) == 0 ||
		(u->run.x.outcome == PAST_LOSES_MOVED_NODES && u->run.x.verdict.has_gap))
		return NULL;
	if (u->extent.changeset.verb == NULL)
		return "no command is recorded for them";
	if (u->extent.deletes_elsewhere && u->run.x.verdict.risk == PAST_NO_RISK)
		return "the command may have moved them here";
	return u->run.x.verdict.risk == PAST_UNFINISHED ? "the rest of their move is not recorded"
							: NULL;
}

static int review(struct restore_run *run)
{
	const struct undo *u = (const struct undo *)run;
	const struct call *c = run->call;
	struct app *a = run->app;
	bool needs_answer = !call_has(c, 'n') && !call_has(c, 'y') &&
			    u->run.x.plan.write_count + u->run.x.plan.counter_count > 0;
	bool asks = needs_answer && confirm_is_possible(a);
	if (run->x.attempt > 0)
		return review_again(run);
	if (asks)
		show_plan(u, &a->err, STEPS_ASKED, true);
	else if (!a->out.json)
		show_plan(u, &a->out, SIZE_MAX, !call_has(c, 'y'));
	const char *risk = why_id_is_needed(u);
	if (risk != NULL && !asks && !call_has(c, 'n'))
		return app_fail(a, USAGE,
			"%s: this would delete nodes, and %s, so nothing was changed; "
			"if you mean it, use `pando undo %s`%s",
			run->name, risk, u->rest,
			u->extent.has_gap_elsewhere ? " with the same paths" : "");
	if (risk != NULL && !a->out.json)
		app_warn(a, "this deletes nodes, and %s%s", risk,
			asks ? "" : ", so --yes needs the id");
	int r = restore_run_warn(run);
	if (r != OK || !needs_answer || run->x.outcome != PAST_RESTORED)
		return r;
	if (!asks && c->n == 0)
		return app_fail(
			a, USAGE, "nothing was changed; confirm with `undo --yes %s`", u->rest);
	return asks ? confirm(a, "Undo it?")
		    : app_fail(a, USAGE, "nothing was changed; confirm with --yes");
}

static int aim(struct undo *u, const struct call *c)
{
	struct app *a = u->run.app;
	struct history_clock clock = { 0 };
	struct past_id id;
	/* In a script, the argument may be an empty variable. */
	if (c->n == 0 && (call_has(c, 'y') || call_has(c, OPT_BY) || call_has(c, OPT_FROM) ||
				 (a->shell == NULL && !confirm_is_possible(a))))
		return app_fail(
			a, USAGE, "missing argument; give a path, or an id from `pando history`");
	bool has_id = c->n > 0 && past_id_parse(c->args[0], &id);
	if (has_id && (call_has(c, OPT_BY) || call_has(c, OPT_FROM)))
		return app_fail(a, USAGE, "an id cannot be combined with --by or --since");
	int r = restore_read_author(a, c, &u->by) ?: app_open(a, &a->main, a->servers) ?: history_clock(a, &clock);
	r = r ?: area_add(a, &u->area, c->args + has_id, c->n - has_id);
	u->base = clock.zxid;
	u->run.name = has_id || c->n == 1 ? c->args[0] : "these paths";
	if (r != OK)
		return r;
	if (c->n == 0)
		return aim_at_own(u);
	if (has_id)
		return aim_at_id(u, id, c->n > 1 ? &u->area : NULL);
	return call_has(c, OPT_FROM) ? aim_since(u, &clock) : aim_at_mistake(u);
}

int undo_command(struct app *a, const struct call *c)
{
	struct undo u = { .run = { a, .review = review, .call = c, .named = &u.area.subtrees },
		.by.kind = PAST_WHO_ANYBODY };
	int r = aim(&u, c) ?: restore_run(&u.run, c, u.options);
	if (u.run.x.outcome == PAST_REFUSED && u.run.x.transactions == 0 &&
		u.options.extent != NULL && !a->out.json)
		app_warn(a, "nothing was changed; when that is resolved, use `pando undo %s`",
			u.rest);
	if (u.run.x.outcome == PAST_HAS_CONFLICTS && past_is_consumed(u.run.x.failed_step) &&
		u.options.extent != NULL && !a->out.json)
		app_warn(a,
			"to bring back what it deleted all the same, use `pando undo --skip-conflicts %s SOURCE`",
			u.rest);
	if (u.run.x.config.is_concerned && u.run.x.plan.conflict_count > 0 && !a->out.json)
		app_warn(a, "a layer is reversed only as a whole; to change single keys back, "
			    "see `config history` and `config diff`, and use `config set`");
	if (u.options.extent != NULL)
		bulk_end(&u.run.bulk, r, "for the rest, use `pando undo %s`%s", u.rest,
			u.extent.elsewhere_count + u.extent.unseen_count + u.extent.system_count > 0
				? " with the same paths"
				: "");
	else
		bulk_end(&u.run.bulk, r, "for the rest, use %s", u.rest);
	if (r == OK)
		report(&u, call_has(c, 'n'), past_restore_transactions(&u.run.x));
	r = r ?: restore_check_known(a, &u.run.x.plan);
	restore_run_done(&u.run);
	past_extent_done(&u.extent);
	past_listing_done(&u.search.listing);
	patterns_done(&u.roots);
	area_done(&u.area);
	return r;
}
