#include "tools/pando/locks/queue_work.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/policy/acl_list.h"
#include "common/settings/settings_acl.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/job/job.h"
#include "tools/pando/lib/job/run.h"

enum { GRACE_MS = 10000, PAUSE_MIN_MS = 10, PAUSE_MAX_MS = 5000 };

static int fail_lost(const struct queue_worker *w)
{
	return app_fail(w->app, NO_SERVER,
		"%s: the session expired, or the claim was deleted, before the item was completed, "
		"so it will be delivered again",
		w->path);
}

/* ---- The command ---- */

/* An item may run twice, so unlike under a lock the command goes on while the client is merely disconnected. */
struct claim {
	const struct queue_worker *worker;
	struct run_guard guard;
};

static void on_claim(struct pando *c, const struct pando_event *event, void *arg)
{
	struct claim *claim = arg;
	if (event->type != PANDO_EVENT_DELETED && event->type != PANDO_EVENT_ENDED)
		return;
	job_warn(claim->worker->app, "%s: the item is lost; stopping the command",
		claim->worker->path);
	claim->guard.over = claim->guard.passed_on = true;
}

/* The command reads the item from its standard input. */
static int run_on(
	const struct queue_worker *w, const struct pando_item *item, struct run_guard *guard)
{
	int in = memfd_create("item", MFD_CLOEXEC), own = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0),
	    r;
	if (in < 0 || write(in, item->data, item->data_len) != (ssize_t)item->data_len ||
		lseek(in, 0, SEEK_SET) != 0 || dup2(in, STDIN_FILENO) < 0) {
		r = app_fail(
			w->app, FAILED, "cannot pass the item to the command: %s", strerror(errno));
	} else {
		AUTO(rt_freep) char *node = rt_format("PANDO_NODE=%s", item->node);
		r = run_program(w->app, w->command, (const char *const[]){ node }, 1, guard);
	}
	if (own >= 0) {
		dup2(own, STDIN_FILENO);
		close(own);
	}
	if (in >= 0)
		close(in);
	return r;
}

/* The command's status. *ret_stops: the worker has to, whatever that is, and this has said why. */
static int run_claimed(const struct queue_worker *w, const struct pando_item *item, bool *ret_stops)
{
	struct app *a = w->app;
	struct pando *c = a->main.client;
	struct claim claim = { .worker = w,
		.guard.rules = { .kind = JOB_ITEM, .rest = JOB_LEAVE, .grace_ms = GRACE_MS } };
	AUTO(rt_freep) char *taken = rt_format("%s/taken%s", w->path, strrchr(item->node, '/'));
	struct pando_watch *watch = pando_watch_new(c, on_claim, &claim);
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_exists_async(c, taken, watch, 0, ask_done, k), taken);
	/* A role that may set no more watches can still do the work. */
	bool is_lost = k->result == PANDO_NO_NODE || k->result == PANDO_SESSION_EXPIRED ||
		       (r == OK && k->reply->stat->ephemeral_owner != pando_session_id(c));
	if (k->answered && !is_lost)
		r = run_on(w, item, &claim.guard);
	is_lost |= claim.guard.over;
	*ret_stops = !k->answered || is_lost || claim.guard.interrupted || app_told_to_end();
	pando_watch_free(watch);
	return is_lost ? fail_lost(w) : r;
}

/* ---- The item's end ---- */

static int await_end(const struct queue_worker *w, struct ask *k, int accepted)
{
	int r = ask_wait(w->app, k, accepted, w->path);
	if (k->result == PANDO_NO_NODE || k->result == PANDO_SESSION_EXPIRED)
		r = fail_lost(w);
	else if (k->result != PANDO_OK)
		r = app_refused(w->app, k->result, w->path);
	ask_free(k);
	return r;
}

/* The next priority after the item's that has items, or else its own. Among its own, it would starve the others. */
static int next_priority(const struct queue_worker *w, const struct pando_item *item, int *ret)
{
	char after[32];
	AUTO(rt_freep) char *entries = rt_format("%s/entries", w->path);
	(void)snprintf(after, sizeof after, "entry-%03d.", item->priority);
	const struct pando_page page = { .after = after, .prefix = "entry-", .limit = 1 };
	AUTO(ask_freep) struct ask *k = ask_new();
	int r = ask_wait(w->app, k,
		pando_children_page_async(
			w->app->main.client, entries, &page, NULL, 0, ask_done, k),
		entries);
	*ret = r == OK && k->reply->names_count > 0
		       ? (int)strtol(k->reply->names[0] + strlen(page.prefix), NULL, 10)
		       : item->priority;
	return r;
}

static int copy_to_end(
	const struct queue_worker *w, const struct pando_item *item, const struct pando_acl *acl)
{
	int priority, r = next_priority(w, item, &priority);
	if (r != OK)
		return r;
	AUTO(rt_freep) char *path = rt_format("%s/entries/entry-%03d-", w->path, priority);
	struct pando_multi *m = pando_multi_new(w->app->main.client);
	pando_item_done_in(m, item);
	pando_multi_create(m, path,
		&(struct pando_node){
			item->data, item->data_len, .acl = acl, .flags = PANDO_SEQUENTIAL });
	struct ask *k = ask_new_quiet();
	int accepted = pando_multi_run_async(w->app->main.client, m, 0, ask_done, k);
	pando_multi_free(m);
	return await_end(w, k, accepted);
}

/* The copy keeps the item's ACL. If the server masks that, only the queue's own can be had, by inheritance. */
static int requeue(const struct queue_worker *w, const struct pando_item *item)
{
	struct app *a = w->app;
	AUTO(rt_freep) char *entries = rt_format("%s/entries", w->path);
	AUTO(ask_freep) struct ask *own = ask_new();
	AUTO(ask_freep) struct ask *queue = NULL;
	int r = ask_acl(a, own, &a->main, item->node);
	bool inherits = r == OK && acl_is_masked(own->reply->acl);
	if (inherits) {
		queue = ask_new();
		r = ask_acl(a, queue, &a->main, entries);
	}
	if (r == OK && inherits &&
		!(link_is_pandod(&a->main) &&
			acl_equal(own->reply->acl, queue->reply->acl, ACL_EXACT)))
		r = app_fail(a, NOT_ALLOWED,
			"%s: requeuing it with its ACL needs the admin permission on it",
			item->node);
	if (r == OK)
		r = copy_to_end(w, item, inherits ? NULL : own->reply->acl);
	return r;
}

/* An item that always fails must not keep a worker busy. */
static int pause_after_failure(struct queue_worker *w)
{
	w->pause_ms = w->pause_ms == 0 ? PAUSE_MIN_MS : 2 * w->pause_ms;
	w->pause_ms = w->pause_ms < PAUSE_MAX_MS ? w->pause_ms : PAUSE_MAX_MS;
	int r = OK;
	for (int64_t until_ms = app_now() + w->pause_ms, left_ms;
		r == OK && (left_ms = until_ms - app_now()) > 0;)
		r = app_turn(w->app, (int)left_ms, -1);
	return r == OK ? OK : app_stopped(w->app, r);
}

static int after_failure(struct queue_worker *w, struct pando_item *item, int status)
{
	if (!w->requeues) {
		app_warn(w->app,
			"%s: the command exited with status %d, so the item keeps its place and is delivered "
			"again; if it always fails, delete it, or add --requeue to go on with the others",
			item->node, status);
		pando_item_back(item);
		return status;
	}
	int r = requeue(w, item);
	if (r != OK) {
		pando_item_back(item);
		return r;
	}
	app_warn(w->app, "%s: the command exited with status %d; the item was requeued", item->node,
		status);
	pando_item_free(item);
	w->failure = w->failure ?: status;
	return pause_after_failure(w);
}

static void show_item(struct out *o, const struct pando_item *item)
{
	if (!o->json && !o->terminal && !text_printable(item->data, item->data_len)) {
		out_bytes(o, item->data, item->data_len); /* for a program, as `get` prints it */
		return;
	}
	if (!o->json) {
		out_data(o, item->data, item->data_len);
		return;
	}
	js_open(o, '{');
	js_put_i64(o, "priority", item->priority);
	js_put_str(o, "node", item->node);
	js_data(o, "data", item->data, item->data_len);
	js_close(o, '}');
	js_end(o);
}

int queue_work(struct queue_worker *w, struct pando_item *item)
{
	struct app *a = w->app;
	bool stops = false;
	int r = w->command != NULL ? run_claimed(w, item, &stops) : OK;
	if (r != OK && !stops)
		return after_failure(w, item, r);
	if (w->command == NULL)
		show_item(&a->out, item);
	if (r == OK && out_flush(&a->out) != 0) /* nobody has got it */
		r = app_fail(a, FAILED,
			"cannot write the output: %s; the item was returned to the queue",
			strerror(a->out.error));
	if (r != OK) {
		pando_item_back(item);
		return r;
	}
	w->pause_ms = 0;
	struct ask *k = ask_new_quiet();
	return await_end(w, k, pando_item_done_async(item, ask_done, k));
}
