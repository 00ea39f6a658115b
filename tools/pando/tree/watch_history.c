/* watch --from: changes out of the history, and then as they happen. The position in the history is the only state,
 * and means the same on every member, so a restart, a move and even a new session lose and repeat nothing. */
#include "tools/pando/tree/watch_history.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/history/change.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/watching.h"

enum { HINT_SIZE = 64 };

/* One query for all paths keeps their changes in order. The result is for rt_free. */
static char *common_ancestor(const struct call *c)
{
	char *root = rt_strdup(c->args[0]);
	for (int i = 1; i < c->n; i++)
		while (root[1] != 0 &&
			!path_is_within(rt_slice_str(c->args[i]), rt_slice_str(root)))
			path_up(root);
	return root;
}

static bool is_watched(const struct call *c, const struct pando_change *change)
{
	bool of_children = change->kind == PANDO_CHANGE_CREATED ||
			   change->kind == PANDO_CHANGE_DELETED;
	for (int i = 0; change->path != NULL && i < c->n; i++) {
		const char *root = c->args[i];
		if (strcmp(change->path, root) == 0)
			return true;
		if (path_is_below(change->path, root) &&
			(call_has(c, 'r') || (of_children && strchr(change->path + strlen(root) + 1,
								     '/') == NULL)))
			return true;
	}
	return false;
}

static int report(struct app *a, const struct call *c, const struct pando_change *change)
{
	if (c->rest_n > 0)
		return event_run(
			a, c->rest, past_kind_name(change->kind), change->path, change->zxid);
	if (a->out.json) {
		change_json(&a->out, change, CHANGE_VALUES);
		js_end(&a->out);
	} else {
		change_show(&a->out, change, CHANGE_PATH | CHANGE_VALUES);
	}
	return out_flush(&a->out) == 0 ? OK : FAILED;
}

static void set_hint(struct app *a, char *hint, int64_t complete_zxid)
{
	snprintf(
		hint, HINT_SIZE, "to resume, use --from 0x%llx", (unsigned long long)complete_zxid);
	a->hint = hint;
}

int watch_history(struct app *a, const struct call *c, int64_t count)
{
	int64_t from;
	int r = history_zxid(a, "--from", call_value(c, OPT_FROM), &from);
	if (r != OK)
		return r;
	AUTO(rt_freep) char *root = common_ancestor(c);
	struct history_scan scan = {
		.query = { .path = root,
			.scope = call_has(c, 'r') || c->n > 1 ? PANDO_SCOPE_SUBTREE
							      : PANDO_SCOPE_CHILDREN,
			.flags = c->rest_n > 0 ? 0 : PANDO_WITH_DATA | PANDO_WITH_ACL,
			.from = position_after(from) },
		.strict = true,
		.follow = true,
	};
	const struct pando_change *change, *due = NULL;
	char hint[HINT_SIZE];
	set_hint(a, hint, from);
	while (r == OK && count > 0 && (r = history_next(a, &scan, &change)) == OK) {
		if (app_told_to_end()) {
			r = app_stopped(a, INTERRUPTED);
			break;
		}
		bool page_done = scan.at == scan.page->change_count;
		due = is_watched(c, change) ? change : due;
		if (call_has(c, OPT_COALESCE) && !page_done)
			continue;
		if (due != NULL) {
			r = report(a, c, due);
			count--;
		}
		due = NULL;
		set_hint(a, hint, (page_done ? scan.page->next.zxid : change->zxid) - 1);
	}
	a->hint = NULL;
	history_scan_done(&scan);
	return r;
}
