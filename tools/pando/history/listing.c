/* history: lists what was done, with the ids that undo takes. */
#include "tools/pando/history/changesets.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/history/restore.h"

enum { LINES_DEFAULT = 20, LINES_MAX = 100000 };

static void show_lines(struct out *o, const struct past_changeset *lines, size_t count)
{
	size_t width = 0;
	for (size_t i = 0; i < count; i++) {
		size_t len = strlen(past_id_format(lines[i].who.id).text);
		width = len > width ? len : width;
	}
	for (size_t i = 0; i < count && out_pace(o) == 0; i++) {
		if (o->json) {
			changeset_json(o, &lines[i]);
			js_end(o);
		} else {
			out_fmt(o, "%-*s  ", (int)width, past_id_format(lines[i].who.id).text);
			changeset_show(o, &lines[i]);
		}
	}
}

static void show(struct app *a, const struct call *c, const struct changeset_search *search)
{
	const struct past_listing *l = &search->listing;
	bool is_full = l->is_ungrouped && l->count >= l->wanted;
	show_lines(&a->out, l->lines, is_full ? l->wanted : l->count);
	if (l->has_given_up && !is_full)
		app_warn(a,
			"there are too many changes to look further back; name a smaller subtree");
	else if (l->count == 0 && !a->out.json)
		app_warn(a, "%s: no recorded changes of data", call_arg(c, 0, "/"));
	else if (!l->is_ungrouped && l->count >= l->wanted && l->total > l->count &&
		 a->out.terminal && !a->out.json)
		out_in(&a->out, DIM,
			"this is a selection; --since lists all of a period, and -n the newest one by one\n");
}

int changesets_list(struct app *a, const struct call *c)
{
	int64_t count = call_has(c, OPT_FROM) ? LINES_MAX : LINES_DEFAULT;
	if (call_has(c, 'n') && !text_number(call_value(c, 'n'), 1, LINES_MAX, &count))
		return app_fail(a, USAGE, "-n %s: expected a number up to %d", call_value(c, 'n'),
			LINES_MAX);
	struct area area = { 0 };
	struct past_who by = { .kind = PAST_WHO_ANYBODY };
	struct history_clock clock = { 0 };
	int r = restore_read_author(a, c, &by) ?: history_clock(a, &clock);
	struct changeset_search search = { &area, &by, clock.zxid,
		.listing = { .is_thorough = !call_has(c, 'n'),
			.wanted = (size_t)count,
			.is_ungrouped = call_has(c, 'n') } };
	clock.accepts_older = true;
	if (r == OK && call_has(c, OPT_FROM))
		r = history_point(a, &clock, "--since", call_value(c, OPT_FROM), &search.since);
	if (r == OK)
		r = c->n > 0 ? area_add(a, &area, c->args, 1) : area_add_all(a, &area);
	r = r ?: changesets_find(a, &search) ?: changesets_complete(a, &search);
	r = r ?: changesets_explain(a, &search.listing);
	if (r == OK)
		show(a, c, &search);
	past_listing_done(&search.listing);
	area_done(&area);
	return r;
}
