#include "tools/pando/lib/history/history_query.h"

#include <string.h>
#include <time.h>

#include "common/history/past_touched.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/history/change.h"

enum {
	OTHER_PATIENCE_MS = 3000, /* for a member that is only asked for a second opinion */
	RETRY_MS = 50,
	FOLLOW_WAIT_MS = 1000, /* later requests of the shell wait behind it */
	CLOCK_SKEW_MS = 60000,
	NODE_OVERHEAD = 400,
};
#define KEPT_BYTES_MAX ((size_t)1 << 30)
#define OTHER_MEMBERS                                                                              \
	"in an ensemble each member has its own, so another one that you name with -s may have it"

/* ---- One question ---- */

struct question {
	enum { ASK_STATUS, ASK_CHANGES, ASK_NODES } kind;
	int64_t time_ms;
	struct pando_history_query *query;
	int result;
	struct pando_history *history; /* the caller's, if the result is PANDO_OK */
};

struct pending {
	struct question *question; /* NULL once nobody waits */
	bool answered;
};

static void on_answer(struct pando *c, int result, struct pando_history *history, void *arg)
{
	struct pending *p = arg;
	p->answered = true;
	if (p->question != NULL) {
		p->question->result = result;
		p->question->history = history;
	} else {
		pando_history_free(history);
		rt_free(p);
	}
}

static struct pending *send_question(struct pando *client, struct question *q)
{
	struct pending *p = rt_calloc(1, sizeof *p);
	p->question = q;
	q->history = NULL;
	if (q->query != NULL)
		q->query->flags |= PANDO_WITH_KEYS | PANDO_WITH_CONTENDERS | PANDO_WITH_COMMANDS;
	if (q->kind == ASK_STATUS)
		q->result = pando_history_status_async(client, q->time_ms, 0, on_answer, p);
	else if (q->kind == ASK_CHANGES)
		q->result = pando_history_changes_async(client, q->query, 0, on_answer, p);
	else
		q->result = pando_history_nodes_async(client, q->query, 0, on_answer, p);
	p->answered = q->result != PANDO_OK;
	return p;
}

/* ---- Questions that were sent ahead ---- */

struct prefetch {
	struct prefetch *next;
	struct pando_history_query query;
	unsigned flags; /* of the query, as the caller gave them */
	struct question question;
	struct pending *pending;
	char path[];
};

void history_prefetch(struct app *a, struct pando_history_query query, bool is_state)
{
	struct prefetch **end = &a->prefetched;
	for (size_t count = 1; *end != NULL; end = &(*end)->next)
		if (++count > HISTORY_PREFETCH_MAX)
			return;
	size_t size = strlen(query.path) + 1;
	struct prefetch *f = *end = rt_calloc(1, sizeof *f + size);
	f->query = query;
	f->query.flags |= is_state ? PANDO_PARTIAL : 0U; /* as history_state does */
	f->query.size = sizeof query;
	f->query.path = memcpy(f->path, query.path, size);
	f->flags = f->query.flags;
	f->question = (struct question){ is_state ? ASK_NODES : ASK_CHANGES, .query = &f->query };
	f->pending = send_question(a->main.client, &f->question);
}

static bool is_prefetch_of(const struct prefetch *f, const struct question *q)
{
	const struct pando_history_query *x = &f->query, *y = q->query;
	return f->question.kind == q->kind && y != NULL && y->previous == NULL &&
	       x->scope == y->scope && f->flags == y->flags && x->zxid == y->zxid &&
	       x->session_id == y->session_id && x->from.zxid == y->from.zxid &&
	       x->from.index == y->from.index && x->to.zxid == y->to.zxid &&
	       x->to.index == y->to.index && strcmp(x->path, y->path) == 0;
}

/* Hands a matching request over to *q, with its answer if that has come. NULL if there is none. */
static struct pending *take_prefetch(struct app *a, struct question *q)
{
	struct prefetch **at = &a->prefetched;
	while (*at != NULL && !is_prefetch_of(*at, q))
		at = &(*at)->next;
	struct prefetch *f = *at;
	if (f == NULL)
		return NULL;
	struct pending *p = f->pending;
	p->question = q;
	q->result = f->question.result;
	q->history = f->question.history;
	*at = f->next;
	rt_free(f);
	return p;
}

static void stop_waiting(struct pending *p)
{
	if (p->answered)
		rt_free(p);
	else
		p->question = NULL;
}

bool history_prefetch_is_answered(const struct app *a)
{
	const struct prefetch *f = a->prefetched;
	while (f != NULL && f->pending->answered)
		f = f->next;
	return f == NULL;
}

void history_prefetch_done(struct app *a)
{
	for (struct prefetch *f; (f = a->prefetched) != NULL; rt_free(f)) {
		a->prefetched = f->next;
		stop_waiting(f->pending);
		pando_history_free(f->question.history);
	}
}

/* ---- Asking the members ---- */

static int ask_once(struct app *a, struct pando *client, struct question *q)
{
	struct pending *p = client == a->main.client ? take_prefetch(a, q) : NULL;
	p = p ?: send_question(client, q);
	int r = OK;
	while (r == OK && !p->answered)
		r = app_turn(a, -1, -1);
	stop_waiting(p);
	return r;
}

/* Returns the status of the wait; the server's verdict is q->result. */
static int ask_member(struct app *a, struct pando *client, struct question *q)
{
	int64_t give_up_ms = app_now() + a->timeout_ms;
	int r;
	while ((r = ask_once(a, client, q)) == OK &&
		(q->result == PANDO_SESSION_EXPIRED ||
			(q->result == PANDO_THROTTLED_OP && app_now() < give_up_ms))) {
		/* The server has less space for queries that wait, so wait here instead. */
		int wait_ms = q->query != NULL ? q->query->wait_ms : 0;
		if (wait_ms > 0)
			q->query->wait_ms = 0;
		if ((r = app_turn(a, wait_ms + RETRY_MS, -1)) != OK)
			break;
	}
	return r == OK ? OK : app_stop_error(a, r);
}

/* A member without a quorum refuses the sync. Its state is stale, so its answers could be wrong. */
static int catch_up(struct app *a, struct link *l)
{
	int r, result;
	do {
		AUTO(ask_freep) struct ask *k = ask_new_quiet();
		r = ask_wait(a, k, pando_sync_async(l->client, "/", 0, ask_done, k), "/");
		result = k->result;
	} while (result == PANDO_SESSION_EXPIRED);
	return result == PANDO_OK ? r : app_refusal(a, result, NULL);
}

/* Opens a->other to one member, with the chroot, and says nothing if that fails. */
static bool open_other(struct app *a, const char *member, size_t len)
{
	AUTO(rt_buf_done) struct rt_buf servers = { .max = SIZE_MAX / 4 };
	rt_buf_fmt(&servers, "%.*s%s%c", (int)len, member, link_chroot(&a->main), 0);
	int64_t timeout_ms = a->timeout_ms;
	a->timeout_ms = timeout_ms < OTHER_PATIENCE_MS ? timeout_ms : OTHER_PATIENCE_MS;
	a->is_probing = true;
	bool open = app_open(a, &a->other, (const char *)servers.p) == OK &&
		    catch_up(a, &a->other) == OK;
	a->is_probing = false;
	app_forget(a);
	a->timeout_ms = timeout_ms;
	return open;
}

static bool is_stuck(const struct question *q)
{
	const struct pando_history *h = q->history;
	const struct pando_history *before = q->kind == ASK_CHANGES ? q->query->previous : NULL;
	return before != NULL && h->stop >= PANDO_STOP_OLDEST &&
	       h->next.zxid == before->next.zxid && h->next.index == before->next.index;
}

/* Asks a->other. Replaces *q and returns true if that member knows the answer. */
static bool other_answers(struct app *a, struct question *q, int *ret_status)
{
	struct question again = *q;
	*ret_status = ask_member(a, a->other.client, &again);
	if (*ret_status == OK &&
		(again.result == PANDO_OK ? !is_stuck(&again) : again.result == PANDO_NO_NODE)) {
		*q = again;
		return true;
	}
	pando_history_free(again.history);
	return false;
}

/* Leaves *q alone unless some member knows the answer. a->other then stays open for the next page. */
static int ask_others(struct app *a, struct question *q)
{
	const char *at = a->main.servers, *end = at + strcspn(at, "/");
	int r = OK;
	if (memchr(at, ',', (size_t)(end - at)) == NULL ||
		(a->other.client != NULL && other_answers(a, q, &r)))
		return OK;
	for (size_t len; r == OK && at < end; at += len + 1) {
		len = strcspn(at, ",/");
		app_close(&a->other);
		if (open_other(a, at, len) && other_answers(a, q, &r))
			return OK;
		if (r == OK && app_interrupted())
			r = app_stop_error(a, INTERRUPTED);
	}
	app_close(&a->other);
	return r;
}

static int ask_any(struct app *a, struct question *q)
{
	int r = ask_member(a, a->main.client, q);
	if (r == OK && (q->result == PANDO_HISTORY_GAP || q->result == PANDO_HISTORY_PRUNED ||
			       q->result == PANDO_HISTORY_OFF ||
			       (q->result == PANDO_UNIMPLEMENTED && link_is_pandod(&a->main))))
		return ask_others(a, q);
	app_close(&a->other);
	return r;
}

/* ---- Why there is no answer ---- */

static void describe_gap(char *ret, size_t size, const struct pando_gap *gap)
{
	char until[MOMENT_SIZE] = "an unknown time";
	if (gap->reason == PANDO_GAP_EXCLUDED) {
		snprintf(ret, size, "the history has nothing of that subtree%s because %s",
			gap->is_open ? "" : " from that time", past_gap_text(gap->reason));
		return;
	}
	if (gap->last_time_ms > 0)
		moment_text(until, gap->last_time_ms);
	if (gap->reason == PANDO_GAP_PURGED) {
		snprintf(ret, size,
			"the history has no state of that subtree before zxid 0x%llx (%s) because %s",
			(unsigned long long)gap->last_zxid, until, past_gap_text(gap->reason));
		return;
	}
	snprintf(ret, size,
		"the history has a gap from zxid 0x%llx to 0x%llx (until %s) because %s",
		(unsigned long long)gap->after_zxid + 1, (unsigned long long)gap->last_zxid, until,
		past_gap_text(gap->reason));
}

static int fail_gap(struct app *a, const struct pando_gap *gap)
{
	char text[300];
	describe_gap(text, sizeof text, gap);
	return app_error(a, NO_HISTORY, "%s%s", text,
		gap->reason == PANDO_GAP_PURGED ? "" : "; " OTHER_MEMBERS);
}

static int64_t first_zxid_needed(const struct question *q)
{
	const struct pando_history_query *query = q->query;
	bool backwards = query->flags & PANDO_NEWEST_FIRST;
	if (q->kind == ASK_NODES)
		return query->zxid + 1;
	if (query->previous != NULL)
		return query->previous->next.zxid - backwards;
	return backwards ? query->to.zxid - 1 : query->from.zxid;
}

/* The first gap that the question would have to cross. */
static const struct pando_gap *gap_for(const struct question *q, const struct pando_history *status)
{
	int64_t zxid = q->query != NULL ? first_zxid_needed(q) : 0;
	for (size_t i = 0; i < status->gap_count; i++) {
		const struct pando_gap *gap = status->gaps[i];
		if (q->kind == ASK_STATUS ? gap->last_time_ms >= q->time_ms
					  : gap->last_zxid >= zxid)
			return gap;
	}
	for (size_t i = 0; q->query != NULL && i < status->subtree_gap_count; i++) {
		const struct pando_gap *gap = status->subtree_gaps[i];
		const char *path = q->query->path != NULL ? q->query->path : "";
		if (gap->last_zxid >= zxid &&
			(gap->reason != PANDO_GAP_PURGED || q->kind == ASK_NODES) &&
			(strcmp(path, gap->path) == 0 || path_is_below(path, gap->path) ||
				(gap->reason != PANDO_GAP_EXCLUDED &&
					path_is_below(gap->path, path))))
			return gap;
	}
	return NULL;
}

static int fail_out_of_bounds(struct app *a, const struct question *q)
{
	struct question bounds = { .kind = ASK_STATUS, .time_ms = -1 };
	int r = ask_member(a, a->main.client, &bounds);
	if (r != OK)
		return r;
	const struct pando_history *h = bounds.history;
	if (h != NULL && q->result == PANDO_HISTORY_PRUNED) {
		char oldest[MOMENT_SIZE] = "at an unknown time";
		if (h->oldest_time_ms > 0)
			moment_text(oldest, h->oldest_time_ms);
		r = app_error(a, NO_HISTORY,
			"too old: this server's history begins at zxid 0x%llx (%s); " OTHER_MEMBERS,
			(unsigned long long)h->oldest_zxid, oldest);
	} else if (h != NULL && q->result == PANDO_HISTORY_GAP && gap_for(q, h) != NULL) {
		r = fail_gap(a, gap_for(q, h));
	} else if (q->result == PANDO_HISTORY_GAP) {
		r = app_error(a, NO_HISTORY,
			"the history does not know: that point is among many similar changes, of which only the first "
			"was kept; choose one before or after them, which `log` shows");
	} else {
		r = app_error(a, NO_HISTORY, "%s", pando_text(q->result));
	}
	pando_history_free(bounds.history);
	return r;
}

static int fail_question(struct app *a, const struct question *q)
{
	const char *path = q->query != NULL ? q->query->path : NULL;
	if (q->result == PANDO_UNIMPLEMENTED &&
		pando_features(a->main.client) & PANDO_READ_ONLY_SERVER)
		return app_refusal(a, PANDO_NOT_READ_ONLY, NULL);
	if (q->result == PANDO_UNIMPLEMENTED)
		return app_error(a, NO_HISTORY,
			"the server is a ZooKeeper, which keeps no history; only pandod does");
	if (q->result == PANDO_HISTORY_OFF)
		return app_error(a, NO_HISTORY,
			"history is switched off on this server; see history.enable in pando.conf(5)");
	if (q->result == PANDO_HISTORY_PRUNED || q->result == PANDO_HISTORY_GAP ||
		q->result == PANDO_HISTORY_AHEAD)
		return fail_out_of_bounds(a, q);
	if (q->result == PANDO_HISTORY_AMBIGUOUS)
		return app_error(a, NO_HISTORY,
			"that time does not mean one state, because a leader's clock was wrong or was set; "
			"give a zxid instead, which `log` shows");
	if (q->result == PANDO_NO_AUTH && path != NULL)
		return app_error(a, NOT_ALLOWED,
			"%s: permission denied: its history needs the right to read it, both then and now",
			path);
	if (q->result == PANDO_NO_AUTH && q->query != NULL)
		return app_error(a, NOT_ALLOWED,
			"permission denied: another session's history needs a role with the right m");
	return app_refusal(a, q->result, path);
}

static int ask_or_fail(struct app *a, struct question *q)
{
	int r = ask_any(a, q);
	return r != OK || q->result == PANDO_OK ? r : fail_question(a, q);
}

int history_status(struct app *a, struct pando_history **ret)
{
	struct question q = { .kind = ASK_STATUS, .time_ms = -1 };
	int r = ask_member(a, a->main.client, &q);
	*ret = q.history;
	return r != OK || q.result == PANDO_OK ? r : fail_question(a, &q);
}

/* ---- Points in time ---- */

/* How many instants a wall-clock time stands for: none or two where daylight saving time begins or ends. */
static int from_local(int64_t wall_ms, int64_t *ret_ms)
{
	int found = 0;
	time_t wall = (time_t)(wall_ms / 1000);
	for (int days = -1; days <= 1; days++) {
		struct tm near, there;
		time_t probe = wall + (time_t)days * 86400;
		localtime_r(&probe, &near);
		time_t instant = wall - near.tm_gmtoff;
		localtime_r(&instant, &there);
		int64_t ms = (int64_t)instant * 1000 + wall_ms % 1000;
		if (there.tm_gmtoff == near.tm_gmtoff && (found == 0 || ms != *ret_ms)) {
			*ret_ms = ms;
			found++;
		}
	}
	return found;
}

/* The latest such time of day that is not in the future, as a wall-clock time. */
static int64_t latest_clock(int64_t clock_ms, int64_t now_ms)
{
	const int64_t day_ms = 86400000;
	struct tm tm;
	time_t now = (time_t)(now_ms / 1000);
	localtime_r(&now, &tm);
	int64_t wall_ms = now_ms + tm.tm_gmtoff * 1000;
	int64_t today_ms = wall_ms - wall_ms % day_ms + clock_ms;
	/* Just after the clock was put back, a later time of today has been shown already. */
	time_t yesterday = now - 86400;
	int64_t instant_ms;
	localtime_r(&yesterday, &tm);
	if (from_local(today_ms, &instant_ms) > 1)
		wall_ms = now_ms + tm.tm_gmtoff * 1000;
	return today_ms <= wall_ms + CLOCK_SKEW_MS ? today_ms : today_ms - day_ms;
}

static int resolve_time(struct app *a, const char *option, const char *text,
	struct past_point point, const struct history_clock *clock, int64_t *ret_zxid)
{
	const int64_t now_ms = clock->time_ms;
	struct question q = { .kind = ASK_STATUS, .time_ms = point.value };
	int instants = 1;
	tzset();
	if (point.kind == PAST_AGO)
		q.time_ms = now_ms - point.value;
	else if (point.kind == PAST_LOCAL)
		instants = from_local(point.value, &q.time_ms);
	else if (point.kind == PAST_CLOCK)
		instants = from_local(latest_clock(point.value, now_ms), &q.time_ms);
	if (instants != 1)
		return app_error(a, USAGE,
			"%s %s: the local clock %s when it was changed; give the date and an offset, such as +01:00",
			option, text,
			instants == 0 ? "skipped that time" : "showed that time twice");
	if (q.time_ms > now_ms + CLOCK_SKEW_MS) {
		char now[MOMENT_SIZE];
		moment_text(now, now_ms);
		return app_error(a, USAGE,
			"%s %s: that is in the future; the server's clock says %s", option, text,
			now);
	}
	q.time_ms = q.time_ms > 0 ? q.time_ms : 0;
	int r = ask_any(a, &q);
	if (r == OK && q.result == PANDO_OK)
		*ret_zxid = q.history->zxid_at;
	else if (r == OK && q.result == PANDO_HISTORY_PRUNED && clock->accepts_older)
		*ret_zxid = 1;
	else if (r == OK)
		r = fail_question(a, &q);
	pando_history_free(q.history);
	return r;
}

int history_clock(struct app *a, struct history_clock *ret)
{
	struct question status = { .kind = ASK_STATUS, .time_ms = -1 };
	int r = catch_up(a, &a->main) ?: ask_or_fail(a, &status);
	if (r == OK)
		*ret = (struct history_clock){ status.history->newest_zxid,
			.time_ms = status.history->now_ms };
	pando_history_free(status.history);
	return r;
}

int history_point(struct app *a, const struct history_clock *clock, const char *option,
	const char *text, int64_t *ret)
{
	struct past_point point = { PAST_NOW, 0 };
	if (text != NULL && !past_parse_point(text, &point))
		return app_error(a, USAGE,
			"%s %s: expected a zxid, an age such as 10m, "
			"or a time such as 14:31:20 or 2026-12-26T14:31:20Z",
			option, text);
	if (point.kind != PAST_NOW && point.kind != PAST_ZXID)
		return resolve_time(a, option, text, point, clock, ret);
	if (point.value > clock->zxid)
		return app_error(a, USAGE,
			"%s %s: that is in the future; the newest zxid is 0x%llx", option, text,
			(unsigned long long)clock->zxid);
	*ret = point.kind == PAST_NOW ? clock->zxid : point.value;
	return OK;
}

int history_zxid(struct app *a, const char *option, const char *text, int64_t *ret)
{
	struct history_clock clock = { 0 };
	return history_clock(a, &clock) ?: history_point(a, &clock, option, text, ret);
}

/* ---- Pages ---- */

static size_t node_bytes(const struct pando_past_node *node)
{
	return node != NULL ? NODE_OVERHEAD + strlen(node->path) + node->data_len : 0;
}

static void keep_page(struct history_pages *pages, struct pando_history *page)
{
	pages->page = rt_array_grow(pages->page, pages->count, sizeof(struct pando_history *));
	pages->page[pages->count++] = page;
	for (size_t i = 0; i < page->node_count; i++)
		pages->bytes += node_bytes(page->nodes[i]);
	for (size_t i = 0; i < page->change_count; i++)
		pages->bytes +=
			node_bytes(page->changes[i]->before) + node_bytes(page->changes[i]->after);
}

static int check_size(struct app *a, const struct history_pages *pages)
{
	if (pages == NULL || pages->bytes <= KEPT_BYTES_MAX)
		return OK;
	return app_error(a, REFUSED,
		"the answer needs more than 1 GiB of memory; ask about a smaller subtree");
}

void history_pages_done(struct history_pages *pages)
{
	for (size_t i = 0; i < pages->count; i++)
		pando_history_free(pages->page[i]);
	rt_free(pages->page);
	*pages = (struct history_pages){ 0 };
}

/* The page has stopped short of the range's end. Sets q->history if another member can go on. */
static int cross(struct app *a, const struct history_scan *scan, struct question *q)
{
	bool gap = scan->page->stop == PANDO_STOP_GAP;
	q->result = PANDO_HISTORY_PRUNED;
	int r = gap || scan->strict ? ask_others(a, q) : OK;
	if (r != OK || q->history != NULL || !scan->strict)
		return r;
	return gap ? fail_gap(a, scan->page->gaps[0]) : fail_question(a, q);
}

/* A query that can be sent ahead, since it needs no previous page. */
static struct pando_history_query older_than_page(const struct history_scan *scan)
{
	struct pando_history_query query = scan->query;
	query.to = scan->page->next;
	return query;
}

/* Fetches the next page, or sets *ret_ended if there is none. */
static int next_page(struct app *a, struct history_scan *scan, bool *ret_ended)
{
	bool is_ahead = scan->reads_ahead && scan->page != NULL;
	struct pando_history_query query = is_ahead ? older_than_page(scan) : scan->query;
	struct question q = { .kind = ASK_CHANGES, .query = &query };
	enum pando_history_stop stop = scan->page != NULL ? scan->page->stop : PANDO_STOP_MORE;
	query.size = sizeof query;
	query.previous = is_ahead ? NULL : scan->page;
	query.wait_ms = scan->follow && stop == PANDO_STOP_END ? FOLLOW_WAIT_MS : 0;
	int r = OK;
	if (scan->is_local)
		r = stop == PANDO_STOP_MORE ? ask_member(a, a->main.client, &q) : OK;
	else if (scan->page == NULL && scan->optional)
		r = ask_any(a, &q);
	else if (scan->page == NULL && scan->may_be_denied)
		r = ask_any(a, &q)
			    ?: q.result == PANDO_OK || q.result == PANDO_NO_AUTH
			       ? OK
			       : fail_question(a, &q);
	else if (stop == PANDO_STOP_MORE || (stop == PANDO_STOP_END && scan->follow))
		r = ask_or_fail(a, &q);
	else if (stop != PANDO_STOP_END)
		r = cross(a, scan, &q);
	scan->query.flags &= query.flags | ~(unsigned)PANDO_SKIP_LOCKS;
	scan->is_denied = q.result == PANDO_NO_AUTH;
	*ret_ended = q.history == NULL;
	if (q.history == NULL)
		return r;
	if (scan->keep != NULL)
		keep_page(scan->keep, q.history);
	else
		pando_history_free(scan->page);
	scan->page = q.history;
	scan->hidden += q.history->hidden_count;
	scan->at = 0;
	if (scan->reads_ahead && scan->page->stop == PANDO_STOP_MORE) {
		history_prefetch(a, older_than_page(scan), false);
		r = app_turn(a, 0, -1); /* sends it */
		if (r != OK)
			return app_stop_error(a, r);
	}
	return check_size(a, scan->keep);
}

int history_next(struct app *a, struct history_scan *scan, const struct pando_change **ret)
{
	*ret = NULL;
	while (scan->page == NULL || scan->at == scan->page->change_count) {
		bool ended;
		int r = next_page(a, scan, &ended);
		if (r != OK || ended)
			return r;
	}
	*ret = scan->page->changes[scan->at++];
	return OK;
}

void history_scan_warn(struct app *a, const struct history_scan *scan, bool older_matter)
{
	const struct pando_history *page = scan->page;
	if (older_matter && page != NULL && page->stop == PANDO_STOP_GAP &&
		scan->at == page->change_count) {
		char text[300];
		describe_gap(text, sizeof text, page->gaps[0]);
		app_warn(a, "nothing older is shown: %s; " OTHER_MEMBERS, text);
	}
	if (scan->hidden > 0)
		app_warn(a, "%zu change%s left out, which you may not read", scan->hidden,
			scan->hidden == 1 ? " is" : "s are");
}

void history_scan_done(struct history_scan *scan)
{
	if (scan->keep == NULL)
		pando_history_free(scan->page);
	scan->page = NULL;
}

int history_nodes_page(struct app *a, struct pando_history_query query, struct pando_history **ret)
{
	struct question q = { .kind = ASK_NODES, .query = &query };
	query.size = sizeof query;
	query.flags |= PANDO_PARTIAL;
	int r = ask_any(a, &q);
	*ret = r == OK && q.result == PANDO_OK ? q.history : NULL;
	return r != OK || *ret != NULL || q.result == PANDO_NO_NODE ? r : fail_question(a, &q);
}

/* Makes the state from its pages. */
static void list_nodes(struct history_state *s)
{
	size_t count = 0;
	for (size_t i = 0; i < s->pages.count; i++)
		count += s->pages.page[i]->node_count;
	s->state.nodes = rt_calloc(count + 1, sizeof(const struct pando_past_node *));
	for (size_t i = 0; i < s->pages.count; i++)
		for (size_t k = 0; k < s->pages.page[i]->node_count; k++)
			s->state.nodes[s->state.count++] = s->pages.page[i]->nodes[k];
	past_sort(&s->state);
}

int history_state(struct app *a, struct pando_history_query query, struct history_state *ret)
{
	struct pando_history *page;
	size_t count = 0;
	*ret = (struct history_state){ 0 };
	do {
		int r = history_nodes_page(a, query, &page);
		if (r != OK || page == NULL)
			return r != OK || count == 0 ? r
						     : app_refusal(a, PANDO_NO_NODE, query.path);
		keep_page(&ret->pages, page);
		if (check_size(a, &ret->pages) != OK)
			return REFUSED;
		count += page->node_count;
		query.previous = page;
	} while (page->stop == PANDO_STOP_MORE);
	list_nodes(ret);
	return OK;
}

/* Fails only if it is stopped. Whatever else goes wrong, reading the whole subtree reports or overcomes. */
static int find_touched(struct app *a, const char *path, int64_t from_zxid, int64_t to_zxid,
	struct past_touched *ret)
{
	struct ask *size = ask_new_quiet();
	int r = ask_wait(a, size, pando_count_async(a->main.client, path, 0, ask_done, size), path);
	uint64_t descendants = r == OK && size->result == PANDO_OK ? (uint64_t)size->reply->number
								   : 0;
	r = size->result == PANDO_OK || app_interrupted() ? r : OK;
	ask_free(size);
	if (descendants < PAST_TOUCHED_NODES_MIN || from_zxid > to_zxid)
		return r;

	struct question q = { .kind = ASK_STATUS, .time_ms = -1 };
	r = ask_member(a, a->main.client, &q);
	bool wants_more = q.history != NULL &&
			  past_touched_begin(ret, path, descendants, from_zxid, q.history);
	struct pando_history *last = q.history;
	struct pando_history_query query = { sizeof query, PANDO_SCOPE_SUBTREE, .path = path,
		.from = position_after(from_zxid), .to = position_after(to_zxid) };
	while (r == OK && wants_more) {
		q = (struct question){ .kind = ASK_CHANGES, .query = &query };
		r = ask_member(a, a->main.client, &q);
		pando_history_free(last);
		query.previous = last = q.history;
		wants_more = last != NULL && past_touched_take(ret, last);
	}
	pando_history_free(last);
	return r;
}

/* Clears t->is_complete if this member cannot tell one of the nodes. */
static int read_touched(
	struct app *a, struct past_touched *t, int64_t zxid, struct history_state *ret)
{
	enum { WINDOW = 128 };
	struct pando_history_query query = { sizeof query, PANDO_SCOPE_NODE,
		PANDO_WITH_DATA | PANDO_WITH_ACL | PANDO_PARTIAL, .zxid = zxid };
	int r = OK;
	for (size_t i = 0, asked = 0; r == OK && t->is_complete && i < t->count; i++) {
		for (; asked < t->count && asked < i + WINDOW; asked++) {
			query.path = t->paths[asked];
			history_prefetch(a, query, true);
		}
		struct pando_history_query one = query;
		one.path = t->paths[i];
		struct question q = { .kind = ASK_NODES, .query = &one };
		while ((r = ask_member(a, a->main.client, &q)) == OK && q.history != NULL) {
			keep_page(&ret->pages, q.history);
			one.previous = q.history;
			if (q.history->stop != PANDO_STOP_MORE)
				break;
		}
		t->is_complete = q.result == PANDO_OK || q.result == PANDO_NO_NODE;
		r = r ?: check_size(a, &ret->pages);
	}
	history_prefetch_done(a);
	list_nodes(ret);
	return r;
}

int history_pair(struct app *a, const char *path, int64_t from_zxid, int64_t to_zxid,
	struct history_pair *ret)
{
	struct past_touched touched = { 0 };
	*ret = (struct history_pair){ 0 };
	int r = find_touched(a, path, from_zxid, to_zxid, &touched);
	if (r == OK && touched.is_complete)
		r = read_touched(a, &touched, from_zxid, &ret->from)
			    ?: read_touched(a, &touched, to_zxid, &ret->to);
	ret->is_partial = touched.is_complete;
	past_touched_done(&touched);
	if (r != OK || ret->is_partial)
		return r;

	history_state_done(&ret->from);
	history_state_done(&ret->to);
	*ret = (struct history_pair){ 0 };
	struct pando_history_query query = { .path = path,
		.scope = PANDO_SCOPE_SUBTREE,
		.flags = PANDO_WITH_DATA | PANDO_WITH_ACL,
		.zxid = from_zxid };
	r = history_state(a, query, &ret->from);
	query.zxid = to_zxid;
	return r ?: history_state(a, query, &ret->to);
}

int history_fail_unknown(struct app *a, const char *path, const char *consequence)
{
	return app_error(a, NO_HISTORY,
		"%s: the history does not know all of its state at that point%s; `log` shows changes that were folded, "
		"and `history status` the subtrees that have gaps, or are excluded or purged; "
		"earlier clear values of a secret are only for the super user",
		path, consequence);
}

void history_state_done(struct history_state *s)
{
	rt_free(s->state.nodes);
	history_pages_done(&s->pages);
}
