#include "recipes/grant_mixed.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The pause between two reads. Without it, every holder would read a busy queue after every change. */
#define PAUSE_MS 1000

struct mixed_watch {
	struct rc_op op;
	struct pando_grant *grant;
	struct pando_timer *pause;
	int64_t next_read_ms;
	struct rc_foreign foreign;
};

/* Once for each grant, since a busy lock would fill the log. The log's callback may drop or free the grant. */
static void log_contender(struct pando_grant *g, const char *name)
{
	if (g->mixed.is_logged)
		return;
	g->mixed.is_logged = true;
	char text[600];
	(void)snprintf(text, sizeof text,
		"%.200s: the contender %.100s uses another recipe and may not wait for this one, so both may hold "
		"the lock at once; %s",
		g->path, name,
		rc_place_of(name).family == RC_KAZOO
			? "beside kazoo, call pando_grant_use_kazoo_names"
			: "use one recipe on this path");
	rc_ref(&g->refs);
	pando_guard_log(g->client, PANDO_LOG_WARNING, text);
	rc_unref(&g->refs);
}

static void on_done(struct pando *c, int result, void *arg) {}

/* Each of kazoo's recipes creates its path only once, and fails for good when an empty container is removed. */
static void keep_for_kazoo(struct pando_grant *g, const char *name, bool in_container)
{
	if (!in_container || g->mixed.keeps_path || rc_place_of(name).family != RC_KAZOO)
		return;
	g->mixed.keeps_path = true;
	(void)rc_keep_async(g->client, g->path, PANDO_FOREVER, on_done, NULL);
}

static void report(struct pando_grant *g, const char *name)
{
	if (g->mixed.reported || !rc_may_ignore(rc_place_of(name).family, g->mixed.family))
		return;
	g->mixed.reported = true;
	if (g->mixed.fn == NULL) {
		log_contender(g, name);
		return;
	}
	/* L4: a drop would free the name. */
	char *copy = strdup(name);
	pando_mixed_fn *fn = g->mixed.fn;
	void *arg = g->mixed.arg;
	if (copy == NULL)
		return;
	grant_callback_begins(g);
	RC_CALLBACK(g->client, fn(copy, arg));
	grant_callback_ended(g);
	free(copy);
}

void grant_mixed_check(struct pando_grant *g, const struct rc_claim *own, const char *name)
{
	if (name == NULL)
		return;
	g->mixed.family = rc_place_of(rc_claim_name(own)).family;
	keep_for_kazoo(g, name, own->in_container);
	report(g, name);
}

static bool on_foreign(const char *name, void *arg)
{
	struct mixed_watch *watcher = arg;
	struct pando_grant *g = watcher->grant;
	rc_op_finish(&watcher->op, PANDO_OK);
	report(g, name);
	return false;
}

static void on_no_foreign(int result, void *arg) {}

static void on_page(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct mixed_watch *watcher = (struct mixed_watch *)rc_op_answered(arg, reply);
	if (watcher == NULL)
		return;
	struct pando_grant *g = watcher->grant;
	const char *name = reply->names_count > 0 ? reply->names[0] : NULL;
	if (name != NULL)
		keep_for_kazoo(g, name, reply->stat->container);
	if (reply->result != PANDO_OK) {
		rc_op_finish(&watcher->op, reply->result);
	} else if (name != NULL && rc_may_ignore(rc_place_of(name).family, g->mixed.family)) {
		rc_op_finish(&watcher->op, PANDO_OK);
		report(g, name);
	} else if (reply->stat->num_children > 1 && watcher->foreign.running == NULL) {
		rc_foreign_start(c, &watcher->foreign);
	}
}

static void read_page(struct rc_op *op)
{
	struct mixed_watch *watcher = (struct mixed_watch *)op;
	const struct pando_page page = { .marks = rc_foreign_infixes(watcher->grant->mixed.family),
		.limit = 1,
		.flags = PANDO_PAGE_BY_SEQUENCE };
	rc_op_sent(op, pando_children_page_async(op->client, watcher->grant->path, &page, op->watch,
			       PANDO_FOREVER, on_page, op));
}

static void on_pause_over(struct pando *c, void *arg)
{
	struct mixed_watch *watcher = arg;
	watcher->next_read_ms = pando_now(c) + PAUSE_MS;
	read_page(&watcher->op);
}

static void on_change(struct rc_op *op, const struct pando_event *event)
{
	struct mixed_watch *watcher = (struct mixed_watch *)op;
	int64_t wait_ms = watcher->next_read_ms - pando_now(op->client);
	if (event->type == PANDO_EVENT_ENDED)
		rc_op_finish(op, PANDO_CLOSED);
	else
		pando_timer_start(watcher->pause, wait_ms > 0 ? wait_ms : 0);
}

static void on_ending(struct rc_op *op, int result)
{
	(void)result;
	struct mixed_watch *watcher = (struct mixed_watch *)op;
	pando_timer_free(watcher->pause);
	rc_foreign_stop(&watcher->foreign);
	watcher->grant->mixed.lookout = NULL;
}

void grant_mixed_start(struct pando_grant *g, const struct rc_claim *own)
{
	g->mixed.family = rc_place_of(rc_claim_name(own)).family;
	if (g->mixed.fn == NULL || g->mixed.reported || g->mixed.lookout != NULL)
		return;
	struct mixed_watch *watcher = calloc(1, sizeof *watcher);
	struct pando_timer *pause =
		watcher != NULL ? pando_timer_new(g->client, on_pause_over, watcher) : NULL;
	if (pause == NULL) {
		free(watcher);
		return;
	}
	watcher->pause = pause;
	watcher->grant = g;
	watcher->foreign = (struct rc_foreign){
		.path = g->path, .found = on_foreign, .done = on_no_foreign, .arg = watcher
	};
	watcher->op = (struct rc_op){ .client = g->client,
		.look = read_page,
		.told = on_change,
		.ending = on_ending,
		.of_session = true,
		.internal = true,
		.done = on_done };
	g->mixed.lookout = &watcher->op;
	/* If the client is closed, the watcher is freed without a call of on_ending. */
	if (rc_op_start(&watcher->op, PANDO_FOREVER) != PANDO_OK && g->mixed.lookout != NULL) {
		pando_timer_free(pause);
		g->mixed.lookout = NULL;
	}
}

void grant_mixed_stop(struct pando_grant *g)
{
	if (g->mixed.lookout != NULL)
		rc_op_finish(g->mixed.lookout, PANDO_OK);
}
