/* lock, elect, semaphore: a program that runs only while something is had. holders, revoke: who has it. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include <pando/grant.h>

#include "common/locks/rc_places.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/threaded.h"
#include "tools/pando/keyspace/keyspaces.h"
#include "tools/pando/keyspace/leases.h"
#include "tools/pando/locks/release.h"
#include "tools/pando/locks/run.h"

enum { OPT_GRACE = OPT_LONG, OPT_ID, OPT_KAZOO };
#define GRACE_MS 10000

/* What is asked for, and what became of it. */
struct holding {
	struct app *app;
	const char *path;
	struct pando_grant *grant;
	bool taken;
	bool failed;
	bool lost;    /* or given up, because the session was about to expire */
	bool expired; /* lost with the session: the next holder may be running already */
	int64_t doubt_left_ms; /* what was left of the session when the connection broke; 0 while connected */
	struct run_guard guard;
};

/* Drops the warning if nobody reads standard error: a blocked write would keep us from stopping the job. */
static void say(struct app *a, const char *path, const char *what)
{
	struct pollfd err = { .fd = a->err.fd, .events = POLLOUT };
	if (poll(&err, 1, 0) != 0)
		app_warn(a, "%s: %s", path, what);
}

static void on_event(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	struct holding *h = arg;
	switch (event) {
	case PANDO_GRANT_TAKEN:
		h->taken = true;
		break;
	case PANDO_GRANT_DOUBT:
		h->doubt_left_ms = pando_session_left(h->app->main.client);
		say(h->app, h->path,
			"connection lost; reconnecting while the command keeps running");
		break;
	case PANDO_GRANT_SURE:
		h->doubt_left_ms = 0;
		if (!h->lost)
			say(h->app, h->path, "reconnected; the lock is still held");
		break;
	case PANDO_GRANT_LOST:
		if (!h->lost)
			say(h->app, h->path, "lock lost; stopping the command");
		h->expired = pando_grant_result(g) == PANDO_SESSION_EXPIRED;
		h->lost = h->guard.over = true;
		break;
	case PANDO_GRANT_ASKED:
		say(h->app, h->path, "lock revoked; stopping the command");
		h->guard.over = true;
		break;
	case PANDO_GRANT_FAILED:
		h->failed = true;
		break;
	}
}

static void on_mixed(const char *name, void *arg)
{
	const struct holding *h = arg;
	bool kazoo = rc_place_of(name).kazoo;
	char text[400];
	snprintf(text, sizeof text,
		"the contender %.100s has %s kind of name, so it may not wait for this one, and both may "
		"hold the lock at once; %s",
		name, kazoo ? "kazoo's" : "Curator's",
		kazoo ? "use --kazoo on a path that is shared with kazoo"
		      : "leave out --kazoo on a path that is shared with Curator");
	say(h->app, h->path, text);
}

/* The job has to be dead a safety margin before the session can expire. It gets SIGTERM its grace period earlier,
 * but at least half of the time that is left after a disconnect goes to reconnecting. */
static int64_t job_time_left(void *arg)
{
	enum { MARGIN_MAX_MS = 1000 };
	struct holding *h = arg;
	struct pando *client = h->app->main.client;
	if (h->expired)
		return 0;
	int64_t timeout_ms = pando_session_timeout(client), left_ms = pando_session_left(client);
	int64_t margin_ms = timeout_ms / 16 < MARGIN_MAX_MS ? timeout_ms / 16 : MARGIN_MAX_MS;
	/* The client notices a silent server when a third of the timeout is left. */
	int64_t noticed_ms = h->doubt_left_ms > 0 ? h->doubt_left_ms : timeout_ms / 3;
	int64_t grace_ms = noticed_ms / 2 > margin_ms ? noticed_ms / 2 - margin_ms : 0;
	if (h->guard.grace_ms < grace_ms)
		grace_ms = h->guard.grace_ms;
	if (!h->lost && left_ms <= margin_ms + grace_ms) {
		say(h->app, h->path,
			"the session is about to expire; stopping the command before the lock can pass on");
		h->lost = h->guard.over = true;
	}
	return left_ms - margin_ms;
}

/* Milliseconds of an option that is a time; false after a message. */
static bool time_of(struct app *a, const struct call *c, int option, int64_t *ret_ms)
{
	const char *text = call_value(c, option);
	if (text == NULL || duration_parse(text, 1000, ret_ms))
		return true;
	app_fail(a, USAGE, "%s: expected a duration such as 10s or 2m", text);
	return false;
}

static int not_now(struct app *a, const char *path)
{
	return app_fail(a, REFUSED,
		"%s: held by another client; see `holders %s`, or wait longer with -w", path, path);
}

static int wait_until_taken(struct app *a, struct holding *h, int64_t patience_ms)
{
	int64_t until = patience_ms <= 0 ? INT64_MAX : app_now() + patience_ms;
	int r = OK;
	while (r == OK && !h->taken && !h->failed) {
		int64_t left = until - app_now();
		if (left <= 0)
			return a->main.up ? not_now(a, h->path)
					  : app_fail(a, REFUSED,
						    "%s: not acquired in time, "
						    "because the connection to the servers is down",
						    h->path);
		r = app_turn(a, left > 60000 ? 60000 : (int)left, -1);
	}
	int why = pando_grant_result(h->grant);
	if (r == OK && why == PANDO_BAD_ARGUMENTS && keyspaces_load(a, &a->main) == OK &&
		keyspace_of(&a->main, h->path) != NULL)
		return app_fail(a, FAILED,
			"%s: a keyspace takes no ephemeral nodes; choose a path outside it, "
			"or use `etcdctl lock` or `consul lock`",
			h->path);
	return r != OK                  ? app_stopped(a, r)
	       : !h->failed             ? OK
	       : why == PANDO_TIMED_OUT ? not_now(a, h->path)
					: app_refused(a, why, h->path);
}

static int run_with(struct app *a, const struct call *c, struct holding *h)
{
	char fence[60];
	const char *node = pando_grant_node(h->grant);
	if (node == NULL) /* lost already */
		return app_refused(a, pando_grant_result(h->grant), h->path);
	size_t len = strlen(node) + 12;
	char *place = rt_alloc(len);
	snprintf(fence, sizeof fence, "PANDO_FENCE=%lld", (long long)pando_grant_fence(h->grant));
	snprintf(place, len, "PANDO_NODE=%s", node);
	const char *env[] = { fence, place };
	h->guard.time_left = job_time_left;
	h->guard.arg = h;
	int r = run_program(a, c->rest, env, 2, &h->guard);
	rt_free(place);
	if (r == OK && (h->lost || !pando_grant_held(h->grant)))
		return app_fail(a, NO_SERVER,
			"%s: the lock was lost while the command ran, so its work may be incomplete",
			h->path);
	return r;
}

/* Takes the grant that `make` makes, runs the command, and gives it back. */
static int hold(struct app *a, const struct call *c,
	struct pando_grant *(*make)(
		struct app *a, const struct call *c, const struct pando_grant_options *options))
{
	struct holding h = { .app = a, .path = c->args[0], .guard.grace_ms = GRACE_MS };
	int64_t patience_ms = -1;
	if (c->rest_n == 0)
		return app_fail(a, USAGE, "no command to run; add -- COMMAND");
	if (!time_of(a, c, 'w', &patience_ms) || !time_of(a, c, OPT_GRACE, &h.guard.grace_ms))
		return USAGE;
	const struct pando_grant_options options = {
		.fn = on_event, .arg = &h, .id = call_value(c, OPT_ID)
	};
	h.grant = make(a, c, &options);
	if (h.grant == NULL)
		return app_fail(a, USAGE,
			"%s: invalid lock path; use a path below the root, such as /locks/NAME",
			h.path);
	/* A semaphore has only Curator's names, and no --kazoo. */
	if (pando_grant_on_mixed(h.grant, on_mixed, &h) == PANDO_OK && call_has(c, OPT_KAZOO))
		(void)pando_grant_use_kazoo_names(h.grant);
	int r = patience_ms == 0 ? pando_grant_ask_now(h.grant) : pando_grant_ask(h.grant);
	r = r == PANDO_OK ? wait_until_taken(a, &h, patience_ms) : app_refused(a, r, h.path);
	if (r == OK)
		r = run_with(a, c, &h);
	pando_grant_free(h.grant);
	release_confirm(a, h.path, h.taken ? RELEASE_HOLDER_MS : RELEASE_WAITER_MS);
	return r;
}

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
	return hold(a, c, make_lock);
}

static struct pando_grant *make_semaphore(
	struct app *a, const struct call *c, const struct pando_grant_options *options)
{
	int64_t leases = 0;
	if (!text_number(c->args[1], 1, INT32_MAX, &leases))
		return NULL;
	return pando_semaphore_new(a->main.client, c->args[0], (int)leases, options);
}

static int semaphore(struct app *a, const struct call *c)
{
	int64_t leases;
	if (!text_number(c->args[1], 1, INT32_MAX, &leases))
		return app_fail(
			a, USAGE, "%s: expected the number of leases, at least 1", c->args[1]);
	return hold(a, c, make_semaphore);
}

/* --- elections -------------------------------------------------------------------------------- */

static struct pando_grant *make_leader(
	struct app *a, const struct call *c, const struct pando_grant_options *options)
{
	return pando_leader_new(a->main.client, c->args[0], options);
}

static void show_leader(struct app *a, const struct pando_holders *who)
{
	struct out *o = &a->out;
	const char *id = who->held > 0 ? who->holders[0].id : NULL;
	int64_t fence = who->held > 0 ? who->holders[0].fence : 0;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "leader", id);
		js_put_i64(o, "fence", fence);
		js_close(o, '}');
	} else if (id != NULL) {
		out_shown(o, id, strlen(id));
		out_fmt(o, " leads (%lld)", (long long)fence);
	} else {
		out_str(o, "no leader");
	}
	js_end(o);
	out_flush(o);
}

struct listening {
	bool changed;
	bool deaf; /* the session has ended, and the watch with it */
};

static void on_change(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	struct listening *l = arg;
	l->changed = true;
	l->deaf |= event->type == PANDO_EVENT_ENDED;
}

static int listen_again(
	struct app *a, const char *path, struct listening *l, struct pando_watch **watch)
{
	pando_watch_free(*watch);
	*watch = pando_watch_new(a->main.client, on_change, l);
	l->deaf = false;
	struct ask *k = ask_new();
	int r = ask_wait(a, k, pando_watch_add_async(*watch, path, true, 0, ask_done, k), path);
	ask_free(k);
	return r;
}

/* A line for each leader, as they come and go. */
static int listen(struct app *a, const struct call *c)
{
	struct pando *t;
	int r = threaded_open(a, &t);
	if (r != OK)
		return r;
	struct listening l = { .changed = true, .deaf = true };
	struct pando_watch *w = NULL;
	int64_t last = -1;
	while (r == OK) {
		if (l.deaf) {
			r = listen_again(a, c->args[0], &l, &w);
			continue;
		}
		if (!l.changed) {
			r = app_turn(a, -1, -1);
			if (r == NO_SERVER)
				app_stopped(a, r);
			continue;
		}
		l.changed = false;
		struct pando_holders *who = NULL;
		int rc = pando_grant_holders(t, c->args[0], (int)a->timeout_ms, &who);
		if (rc != PANDO_OK) {
			r = app_refused(a, rc, c->args[0]);
			break;
		}
		int64_t fence = who->held > 0 ? who->holders[0].fence : 0;
		if (fence != last)
			show_leader(a, who);
		last = fence;
		pando_holders_free(who);
	}
	pando_watch_free(w);
	pando_close(t);
	return r;
}

static int elect(struct app *a, const struct call *c)
{
	return call_has(c, 'l') ? listen(a, c) : hold(a, c, make_leader);
}

/* --- who -------------------------------------------------------------------------------------- */

static void show_holder(struct out *o, const struct pando_holder *h, bool held)
{
	char since[32];
	text_time(since, h->since, o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_bool(o, "held", held);
		js_put_str(o, "id", h->id);
		js_put_i64(o, "fence", h->fence);
		js_put_str(o, "since", since);
		js_put_str(o, "node", h->node);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_in(o, held ? GREEN : DIM, held ? "holds  " : "waits  ");
	out_fmt(o, "%s  %lld  ", since, (long long)h->fence);
	out_shown(o, h->id, strlen(h->id));
	out_fmt(o, "  %s\n", h->node);
}

static bool has_both_kinds_of_name(const struct pando_holders *who)
{
	size_t kazoo = 0;
	for (size_t i = 0; i < who->count; i++)
		kazoo += rc_place_of(who->holders[i].node).kazoo;
	return kazoo > 0 && kazoo < who->count;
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

static int holders(struct app *a, const struct call *c)
{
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
	if (r == OK && has_both_kinds_of_name(who))
		app_warn(a,
			"%s: some contenders have kazoo's kind of name and some Curator's, so one that is "
			"shown as waiting may hold the lock too; see --kazoo in pando-lock(1)",
			c->args[0]);
	bool may_be_keys = r == OK && who->count == 0 && has_keyspaces(a, t, c->args[0]);
	pando_holders_free(who);
	pando_close(t);
	return may_be_keys ? key_holders(a, c->args[0]) : r;
}

static int revoke(struct app *a, const struct call *c)
{
	struct pando *t;
	struct pando_holders *who = NULL;
	int r = threaded_open(a, &t);
	if (r != OK)
		return r;
	int rc = pando_grant_holders(t, c->args[0], (int)a->timeout_ms, &who);
	for (size_t i = 0; rc == PANDO_OK && i < who->held; i++) {
		rc = pando_grant_revoke(t, who->holders[i].node, (int)a->timeout_ms);
		rc = rc == PANDO_NO_NODE ? PANDO_OK : rc; /* it has gone by itself */
	}
	if (rc != PANDO_OK)
		r = app_refused(a, rc, c->args[0]);
	bool may_be_keys = r == OK && who->count == 0 && has_keyspaces(a, t, c->args[0]);
	pando_holders_free(who);
	pando_close(t);
	return may_be_keys ? key_revoke(a, c->args[0]) : r;
}

#define HOLD_OPTS                                                                                  \
	{ 'w', "wait", "TIME", "give up after this time; 0 means do not wait" },                   \
		{ OPT_GRACE, "grace", "TIME",                                                      \
			"time from SIGTERM to SIGKILL when stopping the command (10s)" },          \
	{                                                                                          \
		OPT_ID, "id", "TEXT", "name shown by `holders` (host and process id)"              \
	}

#define KAZOO_HELP "use kazoo's node names instead of Curator's, to share the path with kazoo"

static const struct opt lock_opts[] = {
	{ 'r', "read", NULL, "take the shared read lock" },
	{ 'x', "write", NULL, "take the exclusive write lock" },
	{ OPT_KAZOO, "kazoo", NULL, KAZOO_HELP },
	HOLD_OPTS,
	{ 0 },
};
static const struct opt hold_opts[] = { HOLD_OPTS, { 0 } };
static const struct opt elect_opts[] = {
	{ 'l', "listen", NULL, "do not join; print the leader and every change of leader" },
	{ OPT_KAZOO, "kazoo", NULL, KAZOO_HELP },
	HOLD_OPTS,
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "lock", "PATH [-- COMMAND...]", "run a command while holding a lock", lock_opts, lock,
		0 },
	{ "elect", "PATH [-- COMMAND...]", "run a command as the elected leader", elect_opts, elect,
		0 },
	{ "semaphore", "PATH N [-- COMMAND...]", "run a command while holding one of N leases",
		hold_opts, semaphore, 0 },
	{ "holders", "PATH", "list the holders and waiters of a lock, election or semaphore", NULL,
		holders, CMD_OFFLINE },
	{ "revoke", "PATH", "ask the holders to release it", NULL, revoke, CMD_OFFLINE },
	{ 0 },
};

const struct group group_grant = { "Locks and elections", "pando-lock", cmds, NULL };
