#include "tools/pando/locks/contention.h"

#include <stdcountof.h>

#include "common/history/past_contention.h"
#include "common/text/path.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/history/change.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/subtrees.h"

static const struct {
	enum past_doubt bit;
	const char *name;
} doubts[] = {
	{ PAST_FOLDED, "folded" },
	{ PAST_HIDDEN, "hidden" },
	{ PAST_NOT_REPLAYED, "not replayed" },
};

struct survey {
	const char *top;            /* of the subtree that is being read */
	int64_t from_zxid, to_zxid; /* the changes after the first, up to the second */
	struct past_contention *locks;
	bool has_hidden, begins_in_fold;
	bool is_cut_short, has_exclusions;
	int64_t oldest_ms; /* of the changes that were read; 0 if there are none */
};

/* ---- Reading ---- */

static int read_nodes(struct app *a, struct survey *s)
{
	struct pando_history_query query = {
		.path = s->top, .scope = PANDO_SCOPE_SUBTREE, .zxid = s->to_zxid
	};
	struct pando_history *page = NULL;
	int r;
	do {
		struct pando_history *previous = page;
		query.previous = previous;
		r = history_nodes_page(a, query, &page);
		pando_history_free(previous);
		for (size_t i = 0; page != NULL && i < page->node_count; i++) {
			s->has_hidden |= page->nodes[i]->unreadable;
			past_contention_take_node(s->locks, page->nodes[i]);
		}
	} while (page != NULL && page->stop == PANDO_STOP_MORE);
	pando_history_free(page);
	return r;
}

/* Another member has folded other changes, so its pages cannot continue these. */
static struct history_scan scan_of(
	const char *path, enum pando_history_scope scope, int64_t from_zxid, int64_t to_zxid)
{
	return (struct history_scan){ .query = { .path = path,
					      .scope = scope,
					      .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL,
					      .from = position_after(from_zxid),
					      .to = position_after(to_zxid) },
		.optional = true,
		.is_local = true };
}

static bool has_ended_in_fold(const struct history_scan *scan)
{
	return scan->page != NULL && scan->page->stop == PANDO_STOP_GAP &&
	       scan->page->gaps[0]->reason == PANDO_GAP_FOLDED;
}

static int read_changes(struct app *a, struct survey *s)
{
	struct history_scan scan = scan_of(s->top, PANDO_SCOPE_SUBTREE, s->from_zxid, s->to_zxid);
	scan.reads_ahead = true;
	const struct pando_change *change;
	int r;
	while ((r = history_next(a, &scan, &change)) == OK && change != NULL) {
		past_contention_undo(s->locks, change);
		s->oldest_ms = change->time_ms;
	}
	s->has_hidden |= scan.hidden > 0 || scan.is_denied;
	s->begins_in_fold = has_ended_in_fold(&scan);
	s->is_cut_short |= !s->begins_in_fold && !scan.is_denied &&
			   (scan.page == NULL || scan.page->stop != PANDO_STOP_END);
	history_prefetch_done(a);
	history_scan_done(&scan);
	return r;
}

/* A scan of the subtree says neither whose changes it has hidden, nor whose fold began before it. */
static int find_doubts(struct app *a, const struct survey *s, struct past_lock_use *lock)
{
	struct history_scan scan = scan_of(lock->path, PANDO_SCOPE_CHILDREN, s->from_zxid,
		s->has_hidden ? s->to_zxid : s->from_zxid + 1);
	const struct pando_change *change;
	int r;
	do
		r = history_next(a, &scan, &change);
	while (r == OK && change != NULL);
	lock->doubts |= scan.hidden > 0 || scan.is_denied ? PAST_HIDDEN : 0;
	lock->doubts |= has_ended_in_fold(&scan) ? PAST_FOLDED : 0;
	history_scan_done(&scan);
	return r;
}

/* A subtree that is excluded has no changes, and no scan of its ancestors says so. */
static int warn_of_exclusions(struct app *a, struct survey *s)
{
	struct pando_history *status;
	int r = history_status(a, &status);
	for (size_t i = 0; r == OK && i < status->subtree_gap_count; i++) {
		const struct pando_gap *gap = status->subtree_gaps[i];
		if (gap->reason == PANDO_GAP_EXCLUDED &&
			(gap->is_open || gap->last_zxid > s->from_zxid) &&
			path_is_below(gap->path, s->top)) {
			app_warn(a,
				"%s is left out, since history.exclude has kept it from the history",
				gap->path);
			s->has_exclusions = true;
		}
	}
	pando_history_free(status);
	return r;
}

static int read_subtree(struct app *a, struct survey *s, const char *top)
{
	s->top = top;
	return read_nodes(a, s) ?: read_changes(a, s) ?: warn_of_exclusions(a, s);
}

/* A team is shown its own part of the subtree. */
static int read_visible(struct app *a, struct survey *s, const char *top)
{
	AUTO(path_list_done) struct path_list own = subtrees_below(a, top);
	int r = own.count == 0 ? read_subtree(a, s, top) : OK;
	for (size_t i = 0; r == OK && i < own.count; i++)
		r = read_subtree(a, s, own.paths[i]);
	s->top = NULL;
	return r;
}

/* ---- Showing ---- */

static void durations_json(struct out *o, const char *key, const struct durations *all)
{
	if (all->count == 0) {
		js_put_str(o, key, NULL);
		return;
	}
	js_key(o, key);
	js_open(o, '{');
	js_put_i64(o, "median", durations_percentile(all, 50));
	js_put_i64(o, "p99", durations_percentile(all, 99));
	js_put_i64(o, "longest", all->longest_ms);
	js_close(o, '}');
}

static void lock_json(struct out *o, const struct past_lock_use *lock)
{
	js_open(o, '{');
	js_put_str(o, "path", lock->path);
	js_put_i64(o, "acquisitions", lock->holds.count);
	js_put_i64(o, "gaveUp", lock->gave_up);
	durations_json(o, "waitMs", &lock->waits);
	durations_json(o, "holdMs", &lock->holds);
	js_put_bool(o, "guess", lock->is_guess);
	js_key(o, "incomplete");
	js_open(o, '[');
	for (size_t i = 0; i < countof(doubts); i++)
		if (lock->doubts & doubts[i].bit)
			js_str(o, doubts[i].name);
	js_close(o, ']');
	js_close(o, '}');
	js_end(o);
}

static void show_durations(struct out *o, const struct durations *all)
{
	static const int percents[] = { 50, 99, 100 };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	for (size_t i = 0; i < countof(percents); i++) {
		rt_buf_clear(&text);
		if (all->count > 0)
			past_put_duration(&text, durations_percentile(all, percents[i]));
		out_fmt(o, "%10s\t ", all->count > 0 ? rt_buf_text(&text) : "-");
	}
}

static void show_lock(struct out *o, const struct past_lock_use *lock)
{
	out_fmt(o, "%8lld\t %7lld\t ", (long long)lock->holds.count, (long long)lock->gave_up);
	show_durations(o, &lock->waits);
	show_durations(o, &lock->holds);
	out_char(o, ' ');
	out_name(o, lock->path);
	for (size_t i = 0; i < countof(doubts); i++)
		if (lock->doubts & doubts[i].bit)
			out_fmt(o, " (%s)", doubts[i].name);
	out_str(o, lock->is_guess ? " (guess)\n" : "\n");
}

static void show_all(struct out *o, struct past_lock_use *const *locks, size_t count)
{
	for (size_t i = 0; o->json && i < count; i++)
		lock_json(o, locks[i]);
	if (o->json || count == 0)
		return;
	struct out table = layout_table_begin(o);
	out_fmt(&table, "%8s\t %7s\t %10s\t %10s\t %10s\t %10s\t %10s\t %10s\t  LOCK\n", "ACQUIRED",
		"GAVE UP", "WAIT P50", "WAIT P99", "WAIT MAX", "HOLD P50", "HOLD P99", "HOLD MAX");
	for (size_t i = 0; i < count; i++)
		show_lock(&table, locks[i]);
	layout_table_end(o, &table, "r0 r0 r3 r6 r5 r4 r1 r2 l0", true);
}

/* Returns whether there was anything to say. */
static bool explain_doubts(struct app *a, const struct survey *s, unsigned found)
{
	char oldest[MOMENT_SIZE] = "now";
	if (s->oldest_ms > 0)
		moment_text(oldest, s->oldest_ms);
	if (s->is_cut_short)
		app_warn(a,
			"this member's history does not cover that time, so nothing before %s is counted; "
			"see `history status`, or ask another member",
			oldest);
	if (s->begins_in_fold || (found & PAST_FOLDED))
		app_warn(a,
			"changes have been folded, so busy locks are counted too low or not at all; "
			"ask about a shorter time, or raise history.maxBytes");
	if (s->has_hidden || (found & PAST_HIDDEN))
		app_warn(a, "nodes that you may not read are left out");
	if (found & PAST_NOT_REPLAYED)
		app_warn(a,
			"the history cannot tell who held a semaphore, and shards are not ranked");
	return s->is_cut_short || s->begins_in_fold || s->has_hidden || found != 0;
}

int contention_run(struct app *a, const char *top, const char *since)
{
	struct survey s = { 0 };
	struct history_clock clock;
	int r = history_clock(a, &clock);
	clock.accepts_older = true;
	r = r ?: history_point(a, &clock, "--since", since, &s.from_zxid);
	if (r != OK)
		return r;
	s.to_zxid = clock.zxid;
	s.locks = past_contention_new(clock.time_ms);
	r = read_visible(a, &s, top);
	size_t count;
	struct past_lock_use **locks = past_contention_rank(s.locks, &count);
	unsigned found = 0;
	for (size_t i = 0; r == OK && i < count; i++) {
		if (locks[i]->doubts == 0 && (s.has_hidden || s.begins_in_fold))
			r = find_doubts(a, &s, locks[i]);
		found |= locks[i]->doubts;
	}
	if (r == OK) {
		show_all(&a->out, locks, count);
		r = explain_doubts(a, &s, found) || s.has_exclusions ? NO_HISTORY : OK;
	}
	if (r == OK && count == 0 && !a->out.json)
		out_str(&a->out, "no lock was acquired or waited for\n");
	past_contention_free(s.locks);
	return r;
}
