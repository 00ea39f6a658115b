/* lock, elect, semaphore, shards: a program that runs only while something is had. */
#include <stdlib.h>
#include <string.h>

#include <pando/grant.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/locks/census.h"
#include "tools/pando/locks/hold.h"
#include "tools/pando/locks/holders.h"
#include "tools/pando/locks/limit_check.h"
#include "tools/pando/locks/lock_view.h"
#include "tools/pando/locks/shards.h"

static struct pando_grant *make_lock(
	struct app *a, const struct call *c, const struct pando_grant_options *options)
{
	return call_has(c, 'r')   ? pando_read_lock_new(a->main.client, c->args[0], options)
	       : call_has(c, 'x') ? pando_write_lock_new(a->main.client, c->args[0], options)
				  : pando_lock_new(a->main.client, c->args[0], options);
}

static int lock(struct app *a, const struct call *c)
{
	if (call_has(c, 'r') && call_has(c, 'x'))
		return app_fail(a, USAGE, "-r (read lock) and -x (write lock) cannot be combined");
	if (call_has(c, OPT_ONCE_WITHIN) && (call_has(c, 'r') || call_has(c, OPT_AGAIN)))
		return app_fail(a, USAGE, "--once-within cannot be combined with -r or --again");
	return hold_run(a, c, make_lock, false);
}

static struct pando_grant *make_semaphore(
	struct app *a, const struct call *c, const struct pando_grant_options *options)
{
	int64_t leases = 0;
	if (!text_number(c->args[1], 1, INT32_MAX, &leases))
		return NULL;
	return (call_has(c, OPT_SLOT) ? pando_slot_new : pando_semaphore_new)(
		a->main.client, c->args[0], (int)leases, options);
}

static int semaphore(struct app *a, const struct call *c)
{
	int64_t leases;
	if (!text_number(c->args[1], 1, INT32_MAX, &leases))
		return app_fail(
			a, USAGE, "%s: expected the number of leases, at least 1", c->args[1]);
	struct limit_check *check = limit_check_start(a, c->args[0], (int)leases);
	int r = hold_run(a, c, make_semaphore, false);
	limit_check_stop(check);
	return r;
}

/* --- elections -------------------------------------------------------------------------------- */

static struct pando_grant *make_leader(
	struct app *a, const struct call *c, const struct pando_grant_options *options)
{
	return pando_leader_new(a->main.client, c->args[0], options);
}

static enum lock_guess guess_of_leader(const char *path, const pando_holder *leader)
{
	if (leader == NULL)
		return LOCK_CERTAIN;
	if (strcmp(leader->node, path) == 0)
		return lock_guess_of_node(path, true, false);
	return lock_classify_listed(leader->node, leader->session != 0);
}

static void show_leader(struct app *a, const pando_holder *leader, enum lock_guess guess)
{
	struct out *o = &a->out;
	const char *id = leader != NULL ? leader->id : NULL;
	int64_t fence = leader != NULL ? leader->fence : 0;
	bool has_node = leader != NULL && leader->node != NULL;
	if (guess != LOCK_CERTAIN && !o->json)
		app_warn(a, "%s", lock_guess_text(guess));
	if (has_node && leader->session == 0 && !o->json)
		app_warn(a, "%s: " LOCK_UNOWNED_TEXT, leader->node);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "leader", id);
		if (leader != NULL)
			js_put_i64(o, "fence", fence);
		else
			js_put_str(o, "fence", NULL);
		if (has_node)
			lock_owner_json(o, leader->session);
		lock_guess_json(o, guess);
		js_close(o, '}');
	} else if (id != NULL) {
		out_name(o, contender_name(id));
		out_fmt(o, " leads (%lld)", (long long)fence);
	} else {
		out_str(o, "no leader");
	}
	js_end(o);
	out_flush(o);
}

struct listening {
	struct app *app;
	const char *path;
	int result;
	bool is_vacant;
};

static void on_leader(struct pando_observer *o, int result, const pando_holder *leader, void *arg)
{
	struct listening *l = arg;
	l->result = result;
	l->is_vacant = result == PANDO_OK && leader == NULL;
	if (result == PANDO_OK)
		show_leader(l->app, leader, guess_of_leader(l->path, leader));
}

/* A semaphore has no leader, but its holders keep one from being elected. */
static int warn_of_semaphore(struct app *a, const char *path)
{
	struct lock_view view;
	lock_view_begin(a, path, &view);
	view.listing->quiet = true;
	int r = ask_wait(a, view.listing, PANDO_OK, path);
	if (r == OK && view.queue->held > 0 &&
		rc_listed_place(view.queue->holders[0].node).mark == RC_LEASE)
		app_warn(a, "%s is a semaphore that is in use; see `holders %s`", path, path);
	lock_view_done(&view);
	return app_optional(a, r);
}

/* A line for each leader, as they come and go. */
static int listen(struct app *a, const struct call *c)
{
	struct listening l = { .app = a, .path = c->args[0] };
	struct pando_observer *o = pando_observer_new(a->main.client, c->args[0], on_leader, &l);
	if (o == NULL)
		l.result = pando_last_error();
	int r = OK;
	for (bool has_looked = false; r == OK && l.result == PANDO_OK;) {
		if (l.is_vacant && !has_looked) {
			has_looked = true;
			r = warn_of_semaphore(a, l.path);
		} else if ((r = app_turn(a, -1, -1)) != OK && r != INTERRUPTED) {
			app_stopped(a, r);
		}
	}
	pando_observer_free(o);
	return r != OK ? r : app_refused(a, l.result, c->args[0]);
}

static void on_key_event(struct pando *c, const struct pando_event *event, void *is_stale)
{
	*(bool *)is_stale = true;
}

/* Replaces the watches, which may have ended with a session, and then reads. */
static int read_key_leader(struct app *a, const struct spellings *s, struct pando_watch **watches,
	bool *is_stale, struct lock_summary *ret)
{
	struct leases leases = { 0 };
	int r = OK;
	for (size_t i = 0; r == OK && ret->holders == 0 && i < s->count; i++) {
		if (!spelling_is_valid(&a->main, s->path[i]))
			continue;
		pando_watch_free(watches[i]);
		watches[i] = pando_watch_new(a->main.client, on_key_event, is_stale);
		struct ask *k = ask_new();
		r = ask_wait(a, k,
			watches[i] == NULL ? PANDO_NO_MEMORY
					   : pando_watch_add_async(watches[i], s->path[i], true, 0, ask_done, k),
			s->path[i]);
		ask_free(k);
		r = r ?: key_lock_summary(a, s->path[i], key_lock_begin(a, s->path[i]), &leases, ret);
	}
	leases_done(&leases);
	return r;
}

/* As listen, in a keyspace. The election may have yet to begin, under any spelling. */
static int listen_to_keys(struct app *a, const char *path)
{
	struct spellings s = spellings_of(&a->main, path);
	struct pando_watch *watches[SPELLINGS_MAX] = { 0 };
	struct lock_summary shown = { .fence = -1 };
	bool is_stale;
	int r = OK;
	while (r == OK) {
		struct lock_summary now = { 0 };
		is_stale = false;
		r = read_key_leader(a, &s, watches, &is_stale, &now);
		if (r == OK && (now.fence != shown.fence || strcmp(now.id, shown.id) != 0))
			show_leader(a, now.holders > 0 ? &(pando_holder){ .id = now.id, .fence = now.fence } : NULL,
				LOCK_CERTAIN);
		shown = now;
		rt_free(now.node);
		while (r == OK && !is_stale)
			if ((r = app_turn(a, -1, -1)) != OK && r != INTERRUPTED)
				app_stopped(a, r);
	}
	for (size_t i = 0; i < s.count; i++)
		pando_watch_free(watches[i]);
	spellings_done(&s);
	return r;
}

static int elect(struct app *a, const struct call *c)
{
	if (!call_has(c, 'l'))
		return hold_run(a, c, make_leader, true);
	int r = keyspaces_load(a, &a->main) ?: spelling_warn_if_missing(a, c->args[0]);
	if (r != OK)
		return r;
	return keyspace_of(&a->main, c->args[0]) != NULL ? listen_to_keys(a, c->args[0]) : listen(a, c);
}

#define JOB_OPTS \
	{ OPT_GRACE, "grace", "TIME", "time from SIGTERM to SIGKILL when stopping the command (10s)" }, \
	{ OPT_FORWARD, "forward", "SIGNAL[,...]", "pass these signals to the command instead of stopping it" }, \
	{ OPT_CHECK, "check", "SCRIPT", "stop the command when this health check fails 3 times in a row" }, \
	{ OPT_CHECK_INTERVAL, "check-interval", "TIME", "time between health checks, and the timeout of each (10s)" }, \
	{ OPT_CHECK_START, "check-start", "TIME", "time for the command to start before failed checks count (1m)" }, \
	{ OPT_ID, "id", "TEXT", "name shown by `holders` (host and process id)" }

#define HOLD_OPTS \
	{ 'w', "wait", "TIME", "give up after this time; 0 means do not wait" }, \
	{ 'q', "quiet", NULL, "report neither that another client holds it, nor daemons" }, \
	{ 'E', "skip-status", "N", "exit with N if another client holds it or has run the job (10)" }, \
	{ 'v', "verbose", NULL, "report when waiting begins and ends" }, \
	{ OPT_AGAIN, "again", NULL, "join again after the lock is lost or revoked" }, \
	{ OPT_LOST_STATUS, "lost-status", "N", "exit with N if the lock was lost" }, \
	{ OPT_WAIT_ALL, "wait-all", NULL, "wait for all descendants, also for daemons and after a failure" }, \
	{ OPT_NO_WAIT_ALL, "no-wait-all", NULL, "release when the command exits, and leave its descendants running" }, \
	JOB_OPTS

#define KAZOO_HELP "keep the path for kazoo; on ZooKeeper, also use kazoo's node names"
#define CURATOR_HELP "use Curator's own node names, for libraries that know no others"

static const struct opt lock_opts[] = {
	{ 'r', "read", NULL, "take the shared read lock" },
	{ 'x', "write", NULL, "take the exclusive write lock" },
	{ OPT_ONCE_WITHIN, "once-within", "TIME",
		"run only one of the invocations that start within this time" },
	{ OPT_KAZOO, "kazoo", NULL, KAZOO_HELP },
	{ OPT_CURATOR, "curator", NULL, CURATOR_HELP },
	HOLD_OPTS,
	{ 0 },
};
static const struct opt semaphore_opts[] = {
	{ OPT_SLOT, "slot", NULL, "also take a number from 0 to N-1, and pass it as " SLOT_VARIABLE },
	HOLD_OPTS,
	{ 0 },
};
static const struct opt shards_opts[] = {
	{ 'v', "verbose", NULL, "report when a job starts and stops" },
	JOB_OPTS,
	{ 0 },
};
static const struct opt locks_opts[] = {
	{ 'a', "all", NULL, "search every node, also in a large subtree" },
	{ OPT_HELD_LONGER, "held-longer", "TIME",
		"list only locks held for longer, and exit with 11 if there are any" },
	{ OPT_SINCE, "since", "POINT", "rank the locks by how long they were waited for since then" },
	{ 'm', "metrics", NULL, "print a summary of the subtree's locks for Prometheus" },
	{ 0 },
};
static const struct opt holders_opts[] = {
	{ 'm', "metrics", NULL, "print the holders and last runs of several paths for Prometheus" },
	{ 0 },
};
static const struct opt elect_opts[] = {
	{ 'l', "listen", NULL, "do not join; print the leader and every change of leader" },
	{ OPT_KAZOO, "kazoo", NULL, KAZOO_HELP },
	{ OPT_CURATOR, "curator", NULL, CURATOR_HELP },
	HOLD_OPTS,
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "lock", "PATH -- COMMAND...", "run a command while holding a lock", lock_opts, lock,
		CMD_HOLDS | CMD_WRITES,
		.example = "pando lock /demo/lock -- true" },
	{ "elect", "PATH [-- COMMAND...]", "run a command as the elected leader", elect_opts, elect,
		CMD_HOLDS | CMD_WRITES,
		.example = "pando elect /demo/leader -- true" },
	{ "semaphore", "PATH N -- COMMAND...", "run a command while holding one of N leases",
		semaphore_opts, semaphore, CMD_HOLDS | CMD_WRITES,
		.example = "pando semaphore /demo/pool 2 -- true" },
	{ "shards", "PATH N -- COMMAND...", "run a command for each of this worker's share of N shards",
		shards_opts, shards_run, CMD_HOLDS | CMD_WRITES,
		.example = "pando shards /demo/shards 1 -- "
			   "sh -c 'kill $(ps -o ppid= $(cut -d\" \" -f5 /proc/self/stat))'" },
	{ "locks", "[PATH]", "list the locks, elections and semaphores of all protocols", locks_opts,
		census_run,
		CMD_HERE | CMD_SUBTREE | CMD_READS,
		.example = "pando locks /demo" },
	{ "holders", "PATH...", "list the holders and waiters of a lock, election or semaphore",
		holders_opts, holders_run, CMD_OFFLINE | CMD_READS,
		.example = "pando lock /demo/held -- true; pando holders /demo/held" },
	{ "revoke", "PATH", "ask a lock's holders, or one of them, to release it", NULL, revoke_run,
		CMD_WRITES,
		.example = "pando lock /demo/idle -- true; pando revoke /demo/idle" },
	{ 0 },
};

const struct group group_grant = { "Locks and elections", "pando-lock", cmds, NULL };
