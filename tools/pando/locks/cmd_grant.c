/* lock, elect, semaphore: a program that runs only while something is had. holders, revoke: who has it. */
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>

#include <pando/grant.h>

#include "common/locks/rc_places.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/threaded.h"
#include "tools/pando/lib/keyspace/keyspaces.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/locks/census.h"
#include "tools/pando/locks/hold.h"
#include "tools/pando/locks/limit_check.h"
#include "tools/pando/locks/lock_metrics.h"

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
	return hold_run(a, c, make_lock, call_has(c, OPT_ONCE_WITHIN));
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

static void show_leader(struct app *a, const pando_holder *leader)
{
	struct out *o = &a->out;
	const char *id = leader != NULL ? leader->id : NULL;
	int64_t fence = leader != NULL ? leader->fence : 0;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "leader", id);
		js_put_i64(o, "fence", fence);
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
	int result;
};

static void on_leader(struct pando_observer *o, int result, const pando_holder *leader, void *arg)
{
	struct listening *l = arg;
	l->result = result;
	if (result == PANDO_OK)
		show_leader(l->app, leader);
}

/* A line for each leader, as they come and go. */
static int listen(struct app *a, const struct call *c)
{
	struct listening l = { .app = a };
	struct pando_observer *o = pando_observer_new(a->main.client, c->args[0], on_leader, &l);
	if (o == NULL)
		l.result = pando_last_error();
	int r = OK;
	while (r == OK && l.result == PANDO_OK)
		r = app_turn(a, -1, -1);
	pando_observer_free(o);
	if (r != OK && r != INTERRUPTED)
		app_stopped(a, r);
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
		r = r ?: key_lock_summary(a, s->path[i], &leases, ret);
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
			show_leader(a, now.holders > 0 ? &(pando_holder){ .id = now.id, .fence = now.fence } : NULL);
		shown = now;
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
		return hold_run(a, c, make_leader, false);
	int r = keyspaces_load(a, &a->main) ?: spelling_warn_if_missing(a, c->args[0]);
	if (r != OK)
		return r;
	return keyspace_of(&a->main, c->args[0]) != NULL ? listen_to_keys(a, c->args[0]) : listen(a, c);
}

/* --- who -------------------------------------------------------------------------------------- */

static void show_holder(struct out *o, const struct pando_holder *h, bool held)
{
	char since[32];
	int slot = held ? pando_holder_slot(h) : -1;
	text_time(since, h->since, o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_bool(o, "held", held);
		js_put_str(o, "id", h->id);
		js_put_i64(o, "fence", h->fence);
		js_put_str(o, "since", since);
		js_put_str(o, "node", h->node);
		if (slot >= 0)
			js_put_i64(o, "slot", slot);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_in(o, held ? GREEN : DIM, held ? "holds  " : "waits  ");
	out_fmt(o, "%s  %lld  ", since, (long long)h->fence);
	out_name(o, contender_name(h->id));
	if (slot >= 0)
		out_fmt(o, "  slot %d", slot);
	out_fmt(o, "  %s\n", h->node);
}

static bool has_mixed_names(const struct pando_holders *who)
{
	unsigned families = 0;
	for (size_t i = 0; i < who->count; i++)
		families |= 1u << rc_place_of(who->holders[i].node).family;
	return __builtin_popcount(families & ~(1u << RC_NO_FAMILY)) > 1; /* leases have none */
}

/* Whether a path without contenders of ZooKeeper's kind could be a lock in a keyspace. */
static bool has_keyspaces(struct app *a, struct pando *t, const char *path)
{
	if (!(pando_features(t) & PANDO_KEYSPACES))
		return false;
	int rc = pando_exists(t, KEYSPACES_PATH, NULL, (int)a->timeout_ms, NULL);
	if (rc == PANDO_NO_AUTH && names_a_key(path))
		app_warn(a, "%s may be a locked key; to see that, you need to read %s", path,
			KEYSPACES_PATH);
	return rc == PANDO_OK;
}

static bool is_missing(struct app *a, struct pando *t, const char *path)
{
	return pando_exists(t, path, NULL, (int)a->timeout_ms, NULL) == PANDO_NO_NODE;
}

/* Whether a lock of another kind could keep its state in this node. */
static bool has_unknown_content(const struct pando_reply *page)
{
	for (size_t i = 0; i < page->names_count; i++) {
		const char *name = page->names[i];
		if (strcmp(name, RC_LEASES) != 0 && strcmp(name, RC_GATE) != 0 &&
			strcmp(name, RC_COUNT) != 0 && rc_place_of(name).mark == RC_OTHER)
			return true;
	}
	return page->stat->data_length > 0;
}

/* The status stays 0, because a free lock often has no node. */
static void warn_of_no_contender(struct app *a, struct pando *t, const char *path)
{
	enum { ENOUGH_NAMES = 4 }; /* one more than a semaphore has */
	struct pando_reply *page = NULL;
	if (keyspace_of(&a->main, path) != NULL || a->out.json)
		return;
	int rc = pando_children_page(
		t, path, &(struct pando_page){ .limit = ENOUGH_NAMES }, NULL, (int)a->timeout_ms, &page);
	if (rc == PANDO_NO_NODE)
		app_warn(a, "%s matches no node, so nobody holds it; `locks` lists all locks", path);
	else if (rc == PANDO_OK && page->stat->ephemeral_owner != 0)
		app_warn(a,
			"%s: pando does not know this kind of lock; it is an ephemeral node of session 0x%llx, "
			"and `why %s` says whose that is",
			path, (unsigned long long)page->stat->ephemeral_owner, path);
	else if (rc == PANDO_OK && has_unknown_content(page))
		app_warn(a,
			"%s has no queue of contenders, but it is not empty, so it may be a kind of lock that "
			"pando does not know; see `%s %s`",
			path, page->names_count > 0 ? "ls -l" : "get", path);
	else if (rc == PANDO_OK && a->err.terminal)
		app_warn(a, "%s: nobody holds it; `locks` lists all locks", path);
	pando_reply_free(page);
}

/* For a path without contenders of ZooKeeper's kind. for_keys is the command's form for a keyspace. */
static int look_further(
	struct app *a, struct pando *t, const char *path, int (*for_keys)(struct app *a, const char *path))
{
	int r = has_keyspaces(a, t, path) ? for_keys(a, path) : OK;
	if (r == OK)
		warn_of_no_contender(a, t, path);
	return r;
}

static int holders(struct app *a, const struct call *c)
{
	if (call_has(c, 'm'))
		return lock_metrics_run(a, c);
	if (c->n > 1)
		return app_fail(a, USAGE, "%s: only --metrics takes more than one path", c->args[1]);
	struct pando *t;
	struct pando_holders *who = NULL;
	int r = threaded_open(a, &t);
	if (r != OK)
		return r;
	int rc = pando_grant_holders(t, c->args[0], (int)a->timeout_ms, &who);
	if (rc != PANDO_OK)
		r = app_refused(a, rc, c->args[0]);
	for (size_t i = 0; r == OK && i < who->count; i++)
		show_holder(&a->out, &who->holders[i], i < who->held);
	if (r == OK && has_mixed_names(who))
		app_warn(a,
			"%s: the contenders have different kinds of name, so one that is "
			"shown as waiting may hold the lock too; see pando-lock(1)",
			c->args[0]);
	if (r == OK && who->count == 0)
		r = look_further(a, t, c->args[0], key_holders);
	pando_holders_free(who);
	pando_close(t);
	return r;
}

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

static int report_revocation(struct app *a, struct pando *t, const char *node, int result)
{
	if (!is_revocable(node))
		return app_fail(a, FAILED,
			"%s belongs to a recipe that cannot be revoked; stop its program instead", node);
	if (result == PANDO_WRONG_TIME)
		return app_fail(a, FAILED,
			"%s was not revoked: the next in line is named like Curator's LeaderLatch, which would "
			"never take over after the request; stop the leader's program instead",
			node);
	if (result != PANDO_OK && result != PANDO_NO_NODE)
		return app_refused(a, result, node);
	if (!is_missing(a, t, node))
		app_warn(a,
			"%s has not been released: its program is still stopping, or ignores the request, "
			"as Curator's and kazoo's elections do; stop such a program instead",
			node);
	return OK;
}

/* All at once, since each may take the whole wait. A signal must not end that before the ids are back. */
static int revoke_all(struct app *a, struct pando *t, const struct pando_holders *who)
{
	struct revocation *all = rt_calloc(who->held + 1, sizeof *all);
	sem_t ended;
	sem_init(&ended, 0, 0);
	app_catch();
	for (size_t i = 0; i < who->held; i++) {
		const char *node = who->holders[i].node;
		all[i].ended = &ended;
		int rc = is_revocable(node)
				 ? pando_grant_revoke_async(t, node, (int)a->timeout_ms, on_revoked, &all[i])
				 : PANDO_INVALID;
		if (rc != PANDO_OK)
			on_revoked(t, rc, &all[i]);
	}
	for (size_t left = who->held; left > 0;)
		left -= sem_wait(&ended) == 0;
	int r = app_interrupted() ? INTERRUPTED : OK;
	for (size_t i = 0; i < who->held; i++)
		r = report_revocation(a, t, who->holders[i].node, all[i].result) ?: r;
	sem_destroy(&ended);
	rt_free(all);
	return r;
}

static int revoke(struct app *a, const struct call *c)
{
	struct pando *t;
	struct pando_holders *who = NULL;
	int r = threaded_open(a, &t);
	if (r != OK)
		return r;
	int rc = pando_grant_holders(t, c->args[0], (int)a->timeout_ms, &who);
	r = rc == PANDO_OK ? revoke_all(a, t, who) : app_refused(a, rc, c->args[0]);
	if (r == OK && who->count == 0)
		r = look_further(a, t, c->args[0], key_revoke);
	pando_holders_free(who);
	pando_close(t);
	return r;
}

#define HOLD_OPTS                                                                                  \
	{ 'w', "wait", "TIME", "give up after this time; 0 means do not wait" },                   \
		{ 'q', "quiet", NULL, "give up without a message if another client holds it" },    \
		{ 'E', "skip-status", "N", "exit with N if another client holds it or has run the job (10)" }, \
		{ 'v', "verbose", NULL, "report when waiting begins and ends" },                   \
		{ OPT_GRACE, "grace", "TIME",                                                      \
			"time from SIGTERM to SIGKILL when stopping the command (10s)" },          \
		{ OPT_AGAIN, "again", NULL, "join again after the lock is lost or revoked" },      \
		{ OPT_FORWARD, "forward", "SIGNAL[,...]",                                          \
			"pass these signals to the command instead of stopping it" },              \
		{ OPT_LOST_STATUS, "lost-status", "N", "exit with N if the lock was lost" },       \
		{ OPT_CHECK, "check", "SCRIPT",                                                    \
			"stop the command when this health check fails 3 times in a row" },        \
		{ OPT_CHECK_INTERVAL, "check-interval", "TIME",                                    \
			"time between health checks, and the timeout of each (10s)" },             \
		{ OPT_CHECK_START, "check-start", "TIME",                                          \
			"time for the command to start before failed checks count (1m)" },         \
		{ OPT_WAIT_ALL, "wait-all", NULL,                                                  \
			"hold the lock until the command's descendants have exited too" },         \
	{                                                                                          \
		OPT_ID, "id", "TEXT", "name shown by `holders` (host and process id)"              \
	}

#define KAZOO_HELP "use kazoo's node names instead of Curator's, to share the path with kazoo"

static const struct opt lock_opts[] = {
	{ 'r', "read", NULL, "take the shared read lock" },
	{ 'x', "write", NULL, "take the exclusive write lock" },
	{ OPT_ONCE_WITHIN, "once-within", "TIME",
		"run only one of the invocations that start within this time" },
	{ OPT_KAZOO, "kazoo", NULL, KAZOO_HELP },
	HOLD_OPTS,
	{ 0 },
};
static const struct opt semaphore_opts[] = {
	{ OPT_SLOT, "slot", NULL, "also take a number from 0 to N-1, and pass it as " SLOT_VARIABLE },
	HOLD_OPTS,
	{ 0 },
};
static const struct opt holders_opts[] = {
	{ 'm', "metrics", NULL, "print the holders and last runs of several paths for Prometheus" },
	{ 0 },
};
static const struct opt elect_opts[] = {
	{ 'l', "listen", NULL, "do not join; print the leader and every change of leader" },
	{ OPT_KAZOO, "kazoo", NULL, KAZOO_HELP },
	HOLD_OPTS,
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "lock", "PATH -- COMMAND...", "run a command while holding a lock", lock_opts, lock,
		CMD_HOLDS },
	{ "elect", "PATH [-- COMMAND...]", "run a command as the elected leader", elect_opts, elect,
		CMD_HOLDS },
	{ "semaphore", "PATH N -- COMMAND...", "run a command while holding one of N leases",
		semaphore_opts, semaphore, CMD_HOLDS },
	{ "locks", "[PATH]", "list the locks, elections and semaphores of all protocols", NULL, census_run,
		CMD_HERE | CMD_SUBTREE | CMD_READS },
	{ "holders", "PATH...", "list the holders and waiters of a lock, election or semaphore",
		holders_opts, holders, CMD_OFFLINE | CMD_READS },
	{ "revoke", "PATH", "ask the holders to release it", NULL, revoke, CMD_OFFLINE },
	{ 0 },
};

const struct group group_grant = { "Locks and elections", "pando-lock", cmds, NULL };
