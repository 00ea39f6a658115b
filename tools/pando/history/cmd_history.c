/* log, diff and history status, and the table of the history's commands. */
#include "tools/pando/history/cmd_history.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/cli/shell.h"
#include "tools/pando/lib/history/change.h"

/* Without --from, *ret_from is -1. */
static int read_range(struct app *a, const struct call *c, int64_t *ret_from, int64_t *ret_to)
{
	const char *from = call_value(c, OPT_FROM);
	struct history_clock clock;
	*ret_from = -1;
	int r = history_clock(a, &clock);
	if (r == OK && from != NULL)
		r = history_point(a, &clock, "--from", from, ret_from);
	return r != OK ? r : history_point(a, &clock, "--to", call_value(c, OPT_TO), ret_to);
}

/* ---- log ---- */

static int log_command(struct app *a, const struct call *c)
{
	int64_t left = INT64_MAX, from, to;
	const char *count = call_value(c, 'n');
	if (count != NULL && !text_number(count, 1, INT64_MAX, &left))
		return app_fail(a, USAGE, "-n %s: expected a number of changes", count);
	int r = read_range(a, c, &from, &to);
	if (r != OK)
		return r;
	if (from > to)
		return app_fail(a, USAGE, "--from is later than --to; swap them");
	unsigned details = CHANGE_PATH | (call_has(c, 'v') ? CHANGE_VALUES : 0);
	struct history_scan scan = {
		.query = { .path = c->args[0],
			.scope = call_has(c, 'r') ? PANDO_SCOPE_SUBTREE : PANDO_SCOPE_NODE,
			.flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL |
				 (call_has(c, 'v') ? PANDO_WITH_DATA | PANDO_WITH_ACL : 0),
			.from = position_after(from),
			.to = position_after(to),
			.limit = left < INT32_MAX ? (int)left : 0 },
		.strict = from >= 0,
	};
	const struct pando_change *change;
	bool any = false;
	while (left-- > 0 && (r = history_next(a, &scan, &change)) == OK && change != NULL &&
		out_pace(&a->out) == 0) {
		any = true;
		if (a->out.json) {
			change_json(&a->out, change, details);
			js_end(&a->out);
		} else {
			change_show(&a->out, change, details);
		}
	}
	if (r == OK)
		history_scan_warn(a, &scan, left >= 0);
	if (r == OK && !any && scan.page != NULL && scan.page->stop == PANDO_STOP_GAP)
		r = NO_HISTORY;
	else if (r == OK && !any && !a->out.json)
		app_warn(a, "%s: no recorded changes%s", c->args[0],
			call_has(c, 'r') ? "" : "; use -r to include its descendants");
	history_scan_done(&scan);
	return r;
}

/* ---- diff ---- */

static void show_difference(struct out *o, const struct past_difference *d, bool brief)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", d->path);
		js_put_str(o, "change", past_difference_name(d->what));
		versions_json(o, d->from, d->to, brief ? 0 : CHANGE_VALUES);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_fmt(o, "%s  ", past_difference_name(d->what));
	out_colour(o, BOLD);
	out_name(o, d->path);
	out_colour(o, PLAIN);
	out_char(o, '\n');
	if (!brief && d->what != PAST_DIFF_HIDDEN && past_unknown(d) == 0 &&
		d->what != PAST_DIFF_UNKNOWN)
		versions_show(o, d->from, d->to);
}

static int show_differences(
	struct app *a, const struct past_state *from, const struct past_state *to, bool brief)
{
	size_t count;
	struct past_difference *all = past_diff(from, to, &count);
	const char *hidden = NULL, *unknown = NULL;
	for (size_t i = 0; i < count && out_pace(&a->out) == 0; i++) {
		const struct past_difference *d = &all[i];
		if (d->what != 0)
			show_difference(&a->out, d, brief);
		if (hidden == NULL &&
			(d->what & PAST_DIFF_HIDDEN || (d->from && d->from->unreadable) ||
				(d->to && d->to->unreadable)))
			hidden = d->path;
		if (unknown == NULL && past_unknown(d) != 0)
			unknown = d->path;
	}
	rt_free(all);
	if (hidden == NULL)
		return unknown == NULL ? OK
				       : history_fail_unknown(
						 a, unknown, ", so the comparison is incomplete");
	return app_fail(a, NOT_ALLOWED,
		"%s: permission denied by its ACL or by roles, then or now, so the comparison is incomplete",
		hidden);
}

static int diff_command(struct app *a, const struct call *c)
{
	int64_t from_zxid, to_zxid;
	if (!call_has(c, OPT_FROM))
		return app_fail(
			a, USAGE, "missing --from; say what to compare with, such as --from 10m");
	int r = read_range(a, c, &from_zxid, &to_zxid);
	if (r != OK)
		return r;
	struct history_pair pair;
	r = history_pair(a, c->args[0], from_zxid, to_zxid, &pair);
	if (r == OK && pair.from.state.count == 0 && pair.to.state.count == 0)
		r = app_fail(a, NO_NODE, "%s: no such node at zxid 0x%llx or at zxid 0x%llx",
			c->args[0], (unsigned long long)from_zxid, (unsigned long long)to_zxid);
	if (r == OK)
		r = show_differences(a, &pair.from.state, &pair.to.state, call_has(c, 'q'));
	history_state_done(&pair.from);
	history_state_done(&pair.to);
	return r;
}

/* ---- history status ---- */

/* A time of 0 is unknown, or the beginning of the ensemble. */
static void point_json(struct out *o, const char *prefix, int64_t zxid, int64_t time_ms)
{
	char when[MOMENT_SIZE], key[16];
	text_time(when, time_ms, true);
	snprintf(key, sizeof key, "%sZxid", prefix);
	js_put_i64(o, key, zxid);
	snprintf(key, sizeof key, "%sTime", prefix);
	js_put_str(o, key, time_ms > 0 ? when : NULL);
}

static void gaps_json(
	struct out *o, const char *key, const struct pando_gap *const *gaps, size_t count)
{
	js_key(o, key);
	js_open(o, '[');
	for (size_t i = 0; i < count; i++) {
		js_open(o, '{');
		if (gaps[i]->path != NULL)
			js_put_str(o, "path", gaps[i]->path[0] != 0 ? gaps[i]->path : NULL);
		point_json(o, "after", gaps[i]->after_zxid, gaps[i]->after_time_ms);
		if (!gaps[i]->is_open)
			point_json(o, "last", gaps[i]->last_zxid, gaps[i]->last_time_ms);
		js_put_str(o, "reason", past_gap_name(gaps[i]->reason));
		js_put_str(o, "text", past_gap_text(gaps[i]->reason));
		js_close(o, '}');
	}
	js_close(o, ']');
}

static void status_json(struct out *o, const struct pando_history *h)
{
	js_open(o, '{');
	js_put_i64(o, "member", h->member);
	point_json(o, "oldest", h->oldest_zxid, h->oldest_time_ms);
	point_json(o, "newest", h->newest_zxid, h->newest_time_ms);
	js_put_i64(o, "bytes", h->bytes);
	js_put_i64(o, "maxBytes", h->max_bytes);
	js_put_i64(o, "maxAgeMs", h->max_age_ms);
	gaps_json(o, "gaps", h->gaps, h->gap_count);
	gaps_json(o, "subtreeGaps", h->subtree_gaps, h->subtree_gap_count);
	js_close(o, '}');
	js_end(o);
}

static void show_point(struct out *o, const char *label, int64_t zxid, int64_t time_ms)
{
	char when[MOMENT_SIZE];
	moment_text(when, time_ms);
	out_fmt(o, "%szxid 0x%llx", label, (unsigned long long)zxid);
	if (time_ms > 0)
		out_fmt(o, " (%s)", when);
}

static void show_gap(struct out *o, const struct pando_gap *gap)
{
	out_str(o, "gap     ");
	if (gap->path != NULL) {
		out_str(o, "in ");
		out_name(o, gap->path[0] != 0 ? gap->path : "sessions' events");
	}
	if (gap->reason != PANDO_GAP_EXCLUDED && gap->reason != PANDO_GAP_PURGED)
		show_point(o, gap->path != NULL ? " after " : "after ", gap->after_zxid,
			gap->after_time_ms);
	if (!gap->is_open)
		show_point(o, " to ", gap->last_zxid, gap->last_time_ms);
	out_fmt(o, ": %s\n", past_gap_text(gap->reason));
	layout_wrap(o, LAYOUT_INDENT);
}

static void show_status(struct out *o, const struct pando_history *h)
{
	char bytes[32], max_bytes[32];
	text_bytes(bytes, (uint64_t)h->bytes);
	text_bytes(max_bytes, (uint64_t)h->max_bytes);
	out_fmt(o, "member  %d", h->member);
	show_point(o, "\noldest  ", h->oldest_zxid, h->oldest_time_ms);
	show_point(o, "\nnewest  ", h->newest_zxid, h->newest_time_ms);
	out_fmt(o, "\nsize    %s of %s", bytes, max_bytes);
	if (h->max_age_ms > 0) {
		out_str(o, ", kept for up to ");
		past_put_duration(&o->buf, h->max_age_ms);
	}
	out_char(o, '\n');
	for (size_t i = 0; i < h->gap_count; i++)
		show_gap(o, h->gaps[i]);
	for (size_t i = 0; i < h->subtree_gap_count; i++)
		show_gap(o, h->subtree_gaps[i]);
	out_str(o, h->gap_count + h->subtree_gap_count == 0 ? "gaps    none\n" : "");
}

static int status_command(struct app *a, const struct call *c)
{
	struct pando_history *status;
	int r = history_status(a, &status);
	if (r == OK && a->out.json)
		status_json(&a->out, status);
	else if (r == OK)
		show_status(&a->out, status);
	pando_history_free(status);
	return r;
}

/* ---- history ---- */

/* In the shell, the bare word lists the lines that were typed, as it does in zkCli. */
static int history_command(struct app *a, const struct call *c)
{
	if (a->shell != NULL && c->n == 0 && !call_has(c, 'n') && !call_has(c, OPT_BY) &&
		!call_has(c, OPT_FROM) && !c->is_pasted)
		return shell_show_history(a);
	return app_open(a, &a->main, a->servers) ?: changesets_list(a, c);
}

/* ---- The table ---- */

static const struct opt history_opts[] = {
	{ OPT_BY, "by", "AUTHOR", "only what this session or SCHEME:ID did" },
	{ 'n', "count", "N", "list the newest N one by one, without grouping repeats" },
	{ OPT_FROM, "since", POINT, "list all that was done after this point" },
	{ 0 },
};
static const struct opt why_opts[] = {
	{ 'n', "count", "N", "show up to N tenures of a lock, or nodes of a session (20)" },
	{ OPT_SESSION, "session", "ID", "explain a session instead of a node" },
	{ 0 },
};
static const struct opt log_opts[] = {
	{ OPT_FROM, "from", POINT, "only changes after this point" },
	{ OPT_TO, "to", POINT, "only changes up to this point" },
	{ 'n', "count", "N", "only the newest N changes" },
	{ 'r', "recursive", NULL, "include all descendants" },
	{ 'v', "values", NULL, "show old and new data and ACLs" },
	{ 0 },
};
static const struct opt diff_opts[] = {
	{ OPT_FROM, "from", POINT, "the first state; required" },
	{ OPT_TO, "to", POINT, "the second state (now)" },
	{ 'q', "brief", NULL, "only name the nodes that differ" },
	{ 0 },
};
static const struct opt restore_opts[] = {
	{ OPT_AT, "at", POINT, "the state to return to; required" },
	{ OPT_ATOMIC, "atomic", NULL, "refuse if it needs more than one transaction" },
	{ OPT_BY, "by", "AUTHOR", "only undo what this session or SCHEME:ID did since then" },
	{ 'f', "force", NULL, "do not ask, even if PATH is / or would itself be deleted" },
	{ 'n', "dry-run", NULL, "only print what would be done" },
	{ OPT_UNCHANGED_SINCE, "if-unchanged-since", POINT,
		"refuse if the subtree was written after this point" },
	{ OPT_REOPEN, "reopen", NULL, "also restore ACLs that give somebody more than now" },
	{ OPT_SKIP_CONFLICTS, "skip-conflicts", NULL,
		"leave the nodes that conflict, and write the rest" },
	{ 0 },
};
static const struct opt undo_opts[] = {
	{ OPT_ATOMIC, "atomic", NULL, "refuse if it needs more than one transaction" },
	{ OPT_BY, "by", "AUTHOR", "only what this session or SCHEME:ID did" },
	{ 'n', "dry-run", NULL, "only print what would be done" },
	{ OPT_REOPEN, "reopen", NULL, "also restore ACLs that give somebody more than now" },
	{ OPT_FROM, "since", POINT, "take back all changes after this point, not only the latest" },
	{ OPT_SKIP_CONFLICTS, "skip-conflicts", NULL,
		"leave the nodes that conflict, and write the rest" },
	{ 'y', "yes", NULL, "do not ask" },
	{ 0 },
};
static const struct opt purge_opts[] = {
	{ 'y', "yes", NULL, "do not ask before purging /" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "why", "[PATH]", "explain who changed a node, who held a lock, or how a session ended",
		why_opts, why_command, CMD_SUBTREE | CMD_PAST | CMD_READS,
		.example = "pando why /demo/db" },
	{ "log", "PATH", "list a node's changes, newest first", log_opts, log_command,
		CMD_SUBTREE | CMD_PAST | CMD_READS, .example = "pando log /demo/db" },
	{ "diff", "PATH", "compare a subtree at two points in time", diff_opts, diff_command,
		CMD_SUBTREE | CMD_READS, .example = "pando diff --from $START /demo/db",
		.surplus_advice =
			"it compares one path at two times: `diff --from POINT PATH`; for two nodes, "
			"run in bash: diff <(pando get A) <(pando get B)" },
	{ "undo", "[ID|PATH...]",
		"reverse a command, by default your last, or a change at some paths", undo_opts,
		undo_command, CMD_SLASH | CMD_ID | CMD_OFFLINE | CMD_WRITES,
		.example = "pando put /demo/undone v; pando undo -y /demo/undone" },
	{ "restore", "PATH", "return a subtree to an earlier state", restore_opts, restore_command,
		CMD_SUBTREE | CMD_WRITES,
		.example = "pando put /demo/later v; pando restore --force --at $START /demo/later",
		.path_advice = RESTORE_FILE_ADVICE },
	{ "history status", "", "show how far back the server's history reaches, and its gaps",
		NULL, status_command, CMD_READS, .example = "pando history status" },
	{ "history purge", "PATH", "erase a subtree's past values from every member's history",
		purge_opts, purge_command, CMD_WRITES,
		.example = "pando put /demo/leak v; pando history purge /demo/leak" },
	{ "history", "[PATH]",
		"list recent commands and other writes, with the ids that undo takes", history_opts,
		history_command, CMD_SLASH | CMD_OFFLINE | CMD_READS,
		.example = "pando history /demo" },
	{ 0 },
};

const struct group group_history = { "History", "pando-history", cmds, NULL };
