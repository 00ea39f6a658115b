/* restore: returns a subtree to an earlier state, by ordinary writes that the history records like any others. */
#include "tools/pando/history/restore.h"

#include "tools/pando/cli/confirm.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/history/authors.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/history/unrestored.h"
#include "tools/pando/lib/history/change.h"
#include "tools/pando/lib/history/record.h"

static void steps_json(struct out *o, const struct past_plan *plan)
{
	js_put_i64(o, "conflicts", (int64_t)plan->conflict_count);
	js_key(o, "steps");
	js_open(o, '[');
	for (size_t i = 0; i < plan->step_count && out_pace(o) == 0; i++) {
		js_open(o, '{');
		js_put_str(o, "action", past_action_name(plan->steps[i].action));
		js_put_str(o, "path", plan->steps[i].path);
		if (past_step_reason(&plan->steps[i]) != NULL)
			js_put_str(o, "reason", past_step_reason(&plan->steps[i]));
		js_close(o, '}');
	}
	js_close(o, ']');
}

/* Prints what the step changes, or what it would have changed. */
static void show_values(struct out *o, const struct past_step *step)
{
	const struct pando_past_node *from = step->action != PAST_CREATE ? step->now : NULL;
	const struct pando_past_node *to = step->action != PAST_DELETE ? step->then : NULL;
	bool is_conflict = step->action == PAST_SKIP_CHANGED || step->action >= PAST_SKIP_HELD;
	if ((step->action > PAST_SET_ACL && !is_conflict) || from == to ||
		(step->action == PAST_SET_ACL && past_compare(from, to) & PAST_DIFF_DATA))
		return;
	versions_show(o, from, to);
}

void restore_show_steps(struct out *o, const struct past_plan *plan, size_t limit, bool with_values)
{
	if (o->json) {
		steps_json(o, plan);
		return;
	}
	size_t counts[PAST_ACTIONS] = { 0 };
	int width = plan->step_count > plan->write_count ? 14 : 7; /* "skip-ephemeral", "set-acl" */
	for (size_t i = 0; i < plan->step_count && out_pace(o) == 0; i++) {
		const struct past_step *step = &plan->steps[i];
		if (counts[step->action]++ >= limit)
			continue;
		out_fmt(o, "%-*s  ", width, past_action_name(step->action));
		out_name(o, step->path);
		if (past_step_reason(step) != NULL)
			out_fmt(o, "  (%s)", past_step_reason(step));
		out_char(o, '\n');
		if (with_values)
			show_values(o, step);
	}
	for (enum past_action action = 0; action < PAST_ACTIONS; action++)
		if (counts[action] > limit)
			out_fmt(o, "%-*s  %zu more, which --dry-run lists\n", width,
				past_action_name(action), counts[action] - limit);
}

/* Where commands are not recorded, the id is the range of its transactions. */
static struct past_id_text id_of(struct app *a, const struct past_restore *x)
{
	struct past_id id = { .after_zxid = x->first_zxid - 1, .last_zxid = x->zxid };
	(void)record_find_id(a, x->options.paths[0], x->start_zxid, &id);
	return past_id_format(id);
}

static void report_json(
	struct app *a, const struct past_restore *x, bool dry_run, size_t transactions)
{
	struct out *o = &a->out;
	js_open(o, '{');
	js_put_str(o, "path", x->options.paths[0]);
	js_put_i64(o, "at", x->options.at);
	if (x->options.by != NULL)
		js_put_str(o, "by", x->options.by->text);
	js_put_i64(o, "base", x->start_zxid);
	js_put_bool(o, "dryRun", dry_run);
	js_put_bool(o, "needsForce", past_needs_force(&x->plan, x->options.paths[0]));
	js_put_i64(o, "writes", (int64_t)(x->earlier_writes + x->plan.write_count));
	js_put_bool(o, "atomic", transactions <= 1);
	js_put_i64(o, "transactions", (int64_t)transactions);
	if (x->transactions > 0) {
		js_put_i64(o, "zxid", x->zxid);
		js_put_str(o, "id", id_of(a, x).text);
	}
	restore_show_steps(o, &x->plan, SIZE_MAX, false);
	unrestored_show(a, o, x);
	if (dry_run)
		authors_show(o, &x->authors);
	js_close(o, '}');
	js_end(o);
}

static void report(struct app *a, const struct past_restore *x, bool dry_run)
{
	struct out *o = &a->out;
	size_t writes = x->earlier_writes + x->plan.write_count;
	size_t transactions = past_restore_transactions(x);
	if (o->json) {
		report_json(a, x, dry_run, transactions);
		return;
	}
	restore_show_steps(o, &x->plan, SIZE_MAX, dry_run && o->terminal);
	unrestored_show(a, o, x);
	if (writes == 0) {
		bool leaves = x->options.by != NULL ? x->plan.step_count > 0
						    : x->plan.unknown_count > 0;
		for (size_t i = 0; i < x->plan.step_count; i++)
			leaves |= past_step_reason(&x->plan.steps[i]) != NULL;
		out_str(o, leaves ? "nothing else to restore\n" : "nothing to restore\n");
		return;
	}
	if (dry_run)
		authors_show(o, &x->authors);
	/* First, since asking a server flushes the output, and only a whole line can be wrapped. */
	struct past_id_text id = dry_run ? (struct past_id_text){ 0 } : id_of(a, x);
	if (x->options.by != NULL) {
		out_str(o, dry_run ? "would undo " : "undid ");
		out_name(o, x->options.by->text);
		out_str(o, " since");
	} else {
		out_str(o, dry_run ? "would restore" : "restored");
	}
	out_fmt(o, " zxid 0x%llx with %zu write%s in %zu transaction%s; ",
		(unsigned long long)x->options.at, writes, writes == 1 ? "" : "s", transactions,
		transactions == 1 ? "" : "s");
	if (dry_run)
		out_fmt(o, "to do exactly this, use --if-unchanged-since 0x%llx\n",
			(unsigned long long)x->start_zxid);
	else
		out_fmt(o, "to undo it, use `pando undo %s`\n", id.text);
	layout_wrap(o, 2);
}

int restore_check_known(struct app *a, const struct past_plan *plan)
{
	for (size_t i = plan->write_count; i < plan->step_count; i++)
		if (plan->steps[i].action == PAST_SKIP_UNKNOWN)
			return history_fail_unknown(a, plan->steps[i].path,
				", so the paths marked skip-unknown are not fully restored");
	return OK;
}

int restore_check_path(struct app *a, const char *path)
{
	const char *chroot = link_chroot(&a->main);
	if (!past_is_system_node(*chroot != 0 ? chroot : path))
		return OK;
	return app_fail(a, USAGE,
		"/zookeeper cannot be restored; "
		"read it with `get --at`, and use `quota`, `access` or `reconfig`");
}

int restore_read_author(struct app *a, const struct call *c, struct past_who *ret)
{
	const char *by = call_value(c, OPT_BY);
	if (by == NULL || past_parse_who(by, ret))
		return OK;
	return app_fail(a, USAGE,
		"--by %s: expected a session id such as 0x1f, or an identity such as digest:ann, "
		"as `log` shows them",
		by);
}

static int read_points(struct app *a, const struct call *c, struct past_restore_options *options)
{
	const char *since = call_value(c, OPT_UNCHANGED_SINCE);
	struct history_clock clock = { 0 };
	int r = history_clock(a, &clock)
			?: history_point(a, &clock, "--at", call_value(c, OPT_AT), &options->at);
	options->base = clock.zxid;
	options->unchanged_since = -1;
	if (r == OK && since != NULL)
		r = history_point(
			a, &clock, "--if-unchanged-since", since, &options->unchanged_since);
	return r;
}

/* A bare number is a zxid, although the user may have meant seconds, so a person is asked before nodes are deleted. */
static int review(struct restore_run *run)
{
	struct app *a = run->app;
	const struct past_restore *x = &run->x;
	size_t count = past_plan_deletes(&x->plan);
	int r = restore_run_warn(run);
	if (r != OK || count == 0 || x->attempt > 0 || x->outcome != PAST_RESTORED ||
		x->options.dry_run || x->options.force || x->options.unchanged_since >= 0 ||
		!confirm_is_possible(a))
		return r;
	const char *at = call_value(run->call, OPT_AT);
	restore_show_steps(&a->err, &x->plan, STEPS_ASKED, true);
	if (at[strspn(at, "0123456789")] == 0)
		app_warn(a, "--at %s is a zxid; for that many seconds ago, use --at %ss", at, at);
	out_fmt(&a->err, "returning to zxid 0x%llx deletes %zu node%s\n",
		(unsigned long long)x->options.at, count, count == 1 ? "" : "s");
	return confirm(a, "Restore it?");
}

int restore_command(struct app *a, const struct call *c)
{
	if (!call_has(c, OPT_AT))
		return app_fail(a, USAGE,
			"missing --at; say which state to restore, such as --at 10m; " RESTORE_FILE_ADVICE);
	struct past_who by = { 0 };
	struct past_restore_options options = { .paths = c->args,
		.path_count = 1,
		.by = call_has(c, OPT_BY) ? &by : NULL,
		.force = call_has(c, 'f') };
	struct restore_run run = { a, c->args[0], .review = review };
	const struct past_restore *x = &run.x;
	int r = restore_check_path(a, run.name) ?: restore_read_author(a, c, &by);
	r = r ?: read_points(a, c, &options);
	r = r ?: restore_run(&run, c, options);
	bulk_end(&run.bulk, r,
		"run it again to go on, or `undo` them with the id that `history` lists");
	if (r == OK && options.by != NULL && x->change_count == 0)
		app_warn(a,
			"%s: no change by %s since zxid 0x%llx is recorded; `log -r` shows the authors",
			run.name, by.text, (unsigned long long)options.at);
	if (r == OK)
		report(a, x, call_has(c, 'n'));
	r = r ?: restore_check_known(a, &x->plan);
	restore_run_done(&run);
	return r;
}
