#include "tools/pando/locks/holders.h"

#include <semaphore.h>
#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/cli/threaded.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/history/tenure.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/locks/census.h"
#include "tools/pando/locks/lock_metrics.h"
#include "tools/pando/locks/lock_view.h"

/* Sets *ret to whether the path, which has no queue of ZooKeeper's kind, is in a keyspace. */
static int check_keyspace(struct app *a, const char *path, bool *ret)
{
	int r = keyspaces_load(a, &a->main);
	if (r == OK && keyspaces_are_hidden(&a->main) && names_a_key(path))
		app_warn(a, "%s may be a locked key; to see that, you need to read %s", path,
			KEYSPACES_PATH);
	*ret = r == OK && keyspace_of(&a->main, path) != NULL;
	return r;
}

static int read_lock(struct app *a, const char *path, struct lock_view *ret, bool *ret_has_keys)
{
	int r = lock_view_read(a, path, ret);
	*ret_has_keys = false;
	return r == OK && ret->queue->count == 0 ? check_keyspace(a, path, ret_has_keys) : r;
}

/* Warns of a guess, or that nobody holds it. The status stays 0, because a free lock often has no node. */
static void explain(struct app *a, const char *path, const struct lock_view *view)
{
	const char *guess = lock_guess_text(view->guess);
	ASSERT(view->guess != LOCK_GUESS_CONTENT || view->stat != NULL);
	if (view->guess == LOCK_GUESS_OWNER)
		app_warn(a, "%s: %s; `why %s` says whose session 0x%llx is", path, guess, path,
			(unsigned long long)view->owner.session);
	else if (view->guess == LOCK_GUESS_CONTENT && rc_place_of(path).mark != RC_OTHER)
		app_warn(a, "%s is a contender's node; give the path of its lock", path);
	else if (view->guess == LOCK_GUESS_CONTENT)
		app_warn(a, "%s: %s; see `%s %s`", path, guess,
			view->stat->num_children > 0 ? "ls -l" : "get", path);
	else if (guess != NULL)
		app_warn(a, "%s: %s; see pando-lock(1)", path, guess);
	else if (view->who.count > 0 || a->out.json)
		return;
	else if (view->stat == NULL)
		app_warn(
			a, "%s matches no node, so nobody holds it; `locks` lists all locks", path);
	else if (a->err.terminal)
		app_warn(a, "%s: nobody holds it; `locks` lists all locks", path);
}

static void warn_of_unowned(struct app *a, const struct pando_holders *who)
{
	const char *first = NULL;
	size_t count = 0;
	for (size_t i = 0; i < who->count; i++)
		if (who->holders[i].session == 0 && count++ == 0)
			first = who->holders[i].node;
	if (count > 0 && !a->out.json)
		app_warn(a, "%s: " LOCK_UNOWNED_TEXT, first);
	if (count > 1 && !a->out.json)
		app_warn(a, "the same goes for %zu more; `-o json` marks them", count - 1);
}

/* ---- Listing ---- */

/* Each question reads the history of the whole queue, which thousands of readers would make quadratic. */
enum { TENURES_MAX = 20 };

static struct tenure tenure_of(const struct pando_holder *h)
{
	return (struct tenure){ h->node, h->fence, h->since, h->session, 0 };
}

static void show_holder(
	struct app *a, const struct pando_holders *who, size_t at, enum lock_guess guess)
{
	const struct pando_holder *h = &who->holders[at];
	bool held = at < who->held;
	struct out *o = &a->out;
	char since[32], name[100];
	int slot = held ? pando_holder_slot(h) : -1;
	const struct rc_place place = rc_place_of(h->node);
	int64_t began_ms = held && at < TENURES_MAX ? tenure_began_ms(a, tenure_of(h)) : 0;
	text_time(since, began_ms != 0 && !o->json ? began_ms : h->since, o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_bool(o, "held", held);
		js_put_str(o, "id", h->id);
		js_put_i64(o, "fence", h->fence);
		js_put_str(o, "since", since);
		tenure_json(o, began_ms);
		js_put_str(o, "node", h->node);
		lock_owner_json(o, h->session);
		if (slot >= 0)
			js_put_i64(o, "slot", slot);
		if (place.mark == RC_SHARD)
			js_put_i64(o, "shard", place.shard);
		lock_guess_json(o, guess);
		js_close(o, '}');
		js_end(o);
		return;
	}
	if (h->id[0] == 0)
		tenure_name(a, tenure_of(h), name, sizeof name);
	out_in(o, held ? GREEN : DIM, held ? "holds  " : "waits  ");
	out_fmt(o, "%s  %lld  ", since, (long long)h->fence);
	out_name(o, h->id[0] != 0 ? contender_name(h->id) : name);
	if (slot >= 0)
		out_fmt(o, "  slot %d", slot);
	if (place.mark == RC_SHARD)
		out_fmt(o, "  shard %d", place.shard);
	if (h->id[0] != 0)
		lock_owner_show(o, h->session);
	out_fmt(o, "  %s\n", h->node);
	layout_wrap(o, 2);
}

static void show_queue(struct app *a, const struct lock_view *view)
{
	const struct pando_holders *who = &view->who;
	for (size_t first = 0; first < who->count; first += CENSUS_WINDOW) {
		size_t end = who->count - first < CENSUS_WINDOW ? who->count
								: first + CENSUS_WINDOW;
		for (size_t i = first; i < end; i++) {
			if (i < who->held && i < TENURES_MAX)
				tenure_prefetch_began(a, tenure_of(&who->holders[i]));
			if (who->holders[i].id[0] == 0 && !a->out.json)
				tenure_prefetch_name(a, tenure_of(&who->holders[i]));
		}
		for (size_t i = first; i < end; i++)
			show_holder(a, who, i, view->guess);
	}
	history_prefetch_done(a);
}

int holders_run(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	if (call_has(c, 'm'))
		return lock_metrics_run(a, c);
	if (c->n > 1)
		return app_fail(
			a, USAGE, "%s: only --metrics takes more than one path", c->args[1]);
	struct lock_view view = { 0 };
	bool has_keys = false;
	int r = app_open(a, &a->main, a->servers) ?: read_lock(a, path, &view, &has_keys);
	if (has_keys) {
		r = key_holders(a, path);
	} else if (r == OK) {
		show_queue(a, &view);
		explain(a, path, &view);
		warn_of_unowned(a, &view.who);
	}
	lock_view_done(&view);
	return r;
}

/* ---- Revoking ---- */

struct revocation {
	sem_t *ended;
	int result;
};

static void on_revoked(struct pando *c, int result, void *arg)
{
	struct revocation *one = arg;
	one->result = result;
	sem_post(one->ended);
}

static bool is_revocable(const char *node) { return rc_place_of(node).mark != RC_OTHER; }

static void on_change(struct pando *, const struct pando_event *, void *has_changed)
{
	*(bool *)has_changed = true;
}

/* OK once the node is gone, or a status after a message. */
static int await_release(struct app *a, const char *node, int64_t deadline_ms)
{
	for (;;) {
		bool has_changed = false;
		struct pando_watch *watch =
			pando_watch_new(a->main.client, on_change, &has_changed);
		if (watch == NULL)
			return app_refused(a, PANDO_NO_MEMORY, NULL);
		AUTO(ask_freep) struct ask *k = ask_new_quiet();
		int r = ask_wait(a, k,
			pando_exists_async(a->main.client, node, watch, 0, ask_done, k), node);
		int stop = OK;
		for (int64_t left_ms; r == OK && stop == OK && !has_changed &&
				      (left_ms = deadline_ms - app_now()) > 0;)
			stop = app_turn(a, (int)left_ms, -1);
		pando_watch_free(watch);
		if (k->result == PANDO_NO_NODE)
			return OK;
		if (r != OK)
			return k->result != PANDO_OK ? app_refused(a, k->result, node) : r;
		if (stop != OK)
			return app_stopped(a, stop);
		if (!has_changed)
			return app_fail(a, FAILED,
				"%s has not been released: its program is still stopping, or ignores the request, "
				"as kazoo and Curator's elections do; stop such a program, or raise --timeout",
				node);
	}
}

static int report_revocation(
	struct app *a, const struct pando_holder *h, int result, int64_t deadline_ms)
{
	const char *node = h->node;
	if (h->session == 0 && !is_revocable(node))
		return app_fail(a, FAILED, "%s cannot be revoked: " LOCK_UNOWNED_TEXT, node);
	if (!is_revocable(node))
		return app_fail(a, FAILED,
			"%s belongs to a recipe that cannot be revoked; stop its program instead",
			node);
	if (result == PANDO_WRONG_TIME && rc_may_be_curators_latch(strrchr(node, '/') + 1))
		return app_fail(a, FAILED,
			"%s was not revoked: it is named like Curator's LeaderLatch, which ignores the request "
			"while others take it for the leader's id; stop the leader's program instead",
			node);
	if (result == PANDO_WRONG_TIME)
		return app_fail(a, FAILED,
			"%s was not revoked: the next in line is named like Curator's LeaderLatch, which would "
			"never take over after the request; stop the leader's program instead",
			node);
	if (result != PANDO_OK && result != PANDO_NO_NODE)
		return app_refused(a, result, node);
	return app_interrupted() ? OK : await_release(a, node, deadline_ms);
}

/* All at once, since each may take the whole wait. A signal must not end that before the ids are back. */
static int revoke_all(struct app *a, const struct pando_holders *who)
{
	int64_t deadline_ms = app_now() + a->timeout_ms;
	struct pando *t;
	int r = threaded_open(a, &t);
	if (r != OK)
		return r;
	struct revocation *all = rt_calloc(who->held + 1, sizeof *all);
	sem_t ended;
	sem_init(&ended, 0, 0);
	app_catch();
	for (size_t i = 0; i < who->held; i++) {
		const char *node = who->holders[i].node;
		all[i].ended = &ended;
		int rc = is_revocable(node) ? pando_grant_revoke_async(t, node, (int)a->timeout_ms,
						      on_revoked, &all[i])
					    : PANDO_INVALID;
		if (rc != PANDO_OK)
			on_revoked(t, rc, &all[i]);
	}
	for (size_t left = who->held; left > 0;)
		left -= sem_wait(&ended) == 0;
	r = app_interrupted() ? INTERRUPTED : OK;
	for (size_t i = 0; i < who->held; i++)
		r = report_revocation(a, &who->holders[i], all[i].result, deadline_ms) ?: r;
	sem_destroy(&ended);
	rt_free(all);
	pando_close(t);
	return r;
}

/* Sets *ret if the path is the lock at which a semaphore's waiters queue. Its holder holds no lease. */
static int check_gate(struct app *a, const char *path, bool *ret)
{
	const char *name = strrchr(path, '/') + 1;
	if (strcmp(name, RC_GATE) != 0)
		return OK;
	int result = PANDO_NO_NODE;
	AUTO(rt_freep) char *leases = rt_format("%.*s" RC_LEASES "", (int)(name - path), path);
	int r = tree_stat(a, &a->main, leases, &result, NULL);
	*ret = result == PANDO_OK;
	return r;
}

/* A waiter is refused: it would not react, and would give up the lock as soon as it got it. */
static int revoke_contender(struct app *a, const char *node)
{
	AUTO(rt_freep) char *lock = rt_strdup(node);
	path_up(lock);
	struct lock_view view;
	int r = lock_view_read(a, lock, &view);
	bool is_at_gate = false;
	r = r ?: check_gate(a, lock, &is_at_gate);
	size_t at = 0;
	while (at < view.who.held && strcmp(view.who.holders[at].node, node) != 0)
		at++;
	if (r == OK && at < view.who.held && !is_at_gate)
		r = revoke_all(a, &(struct pando_holders){ 1, 1, &view.who.holders[at] });
	else if (r == OK)
		r = app_fail(a, FAILED,
			"%s holds nothing, so it was not revoked; to remove a waiter, stop its program",
			node);
	lock_view_done(&view);
	return r;
}

int revoke_run(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	struct lock_view view;
	bool has_keys;
	int r = read_lock(a, path, &view, &has_keys);
	if (has_keys)
		r = key_revoke(a, path);
	else if (r == OK && view.who.count > 0)
		r = revoke_all(a, &view.who);
	else if (r == OK && view.stat != NULL && is_revocable(path))
		r = revoke_contender(a, path);
	else if (r == OK)
		explain(a, path, &view);
	lock_view_done(&view);
	return r;
}
