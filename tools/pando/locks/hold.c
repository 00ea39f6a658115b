#include "tools/pando/locks/hold.h"

#include <string.h>

#include "common/locks/rc_places.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/job/core/job_restart.h"
#include "tools/pando/lib/job/job.h"
#include "tools/pando/lib/job/run.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/locks/census.h"
#include "tools/pando/locks/guard.h"
#include "tools/pando/locks/held_since.h"
#include "tools/pando/locks/last_run.h"
#include "tools/pando/locks/release.h"

struct holding {
	struct app *app;
	const struct call *call;
	const char *path;
	hold_grant_fn *new_grant;
	int64_t wait_ms;        /* -w, or -1 */
	int64_t lost_status;    /* --lost-status, or -1 */
	int64_t skip_status;    /* -E */
	struct run_guard guard; /* what each term starts with */
	bool once;
	struct last_run last_run;
	int64_t first_session;
	bool has_held;
	int64_t backoff_ms;
};

/* One wait for the lock, and one run of the command. */
struct term {
	struct app *app;
	const char *path;
	struct pando_grant *grant;
	int64_t give_up_ms;  /* on app_now's clock; INT64_MAX: never */
	int64_t reported_ms; /* the beginning of the last outage that was reported */
	bool quiet;          /* -q */
	bool skipped;        /* another client holds the lock, or has run the job */
	bool running, exited;
	struct term_events {
		bool taken, failed, revoked;
		bool lost;    /* or given up, because the session was about to expire */
		bool expired; /* lost with the session */
		int64_t session_left_ms; /* what was left of the session at the disconnect; 0 while connected */
		bool is_planned; /* the disconnect, which has not been reported */
	} seen;
	struct run_guard guard;
};

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

/* ---- options ---- */

/* False after a message. */
static bool read_status(const struct holding *h, int option, const char *name, int64_t *ret)
{
	const char *text = call_value(h->call, option);
	if (text == NULL || text_number(text, 0, 255, ret))
		return true;
	app_fail(h->app, USAGE, "%s %s: expected a number from 0 to 255", name, text);
	return false;
}

static int read_once_option(struct holding *h)
{
	if (!h->once)
		return OK;
	h->last_run = (struct last_run){ .app = h->app,
		.lock_path = h->path,
		.command = h->call->rest,
		.repeats = h->wait_ms != 0,
		.quiet = call_has(h->call, 'q') };
	last_run_fire(&h->last_run);
	return guard_read_duration(h->app, h->call, OPT_ONCE_WITHIN, &h->last_run.window_ms)
		       ? OK
		       : USAGE;
}

static int read_options(struct holding *h, bool is_election)
{
	const struct call *c = h->call;
	if (guard_read_options(h->app, c, is_election, &h->guard) != OK ||
		!guard_read_duration(h->app, c, 'w', &h->wait_ms) ||
		!read_status(h, OPT_LOST_STATUS, "--lost-status", &h->lost_status) ||
		!read_status(h, 'E', "--skip-status", &h->skip_status))
		return USAGE;
	h->guard.names_daemons = !call_has(c, 'q') && !call_has(c, OPT_NO_WAIT_ALL);
	if (call_has_named(c, "kazoo") && call_has_named(c, "curator"))
		return app_fail(h->app, USAGE, "--kazoo and --curator cannot be combined");
	return read_once_option(h);
}

/* ---- events ---- */

static void report(const struct term *t, const char *what)
{
	if (t->running && !t->seen.lost)
		job_warn(t->app, "%s: %s", t->path, what);
}

static void report_disconnect(struct term *t)
{
	t->seen.is_planned = false;
	report(t, "connection lost; reconnecting while the command keeps running");
}

static bool is_changing_password(struct pando *client)
{
	return pando_trouble_reason(client) == PANDO_REASON_NEW_PASSWORD;
}

static void on_event(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	struct term *t = arg;
	/* What happens while the end is being recorded does not change the command's result. */
	if (t->exited)
		return;
	switch (event) {
	case PANDO_GRANT_TAKEN:
		t->seen.taken = true;
		break;
	case PANDO_GRANT_DOUBT:
		t->seen.session_left_ms = pando_session_left(t->app->main.client);
		t->seen.is_planned = is_changing_password(t->app->main.client);
		if (t->seen.session_left_ms > 0 && !t->seen.is_planned)
			report_disconnect(t);
		break;
	case PANDO_GRANT_SURE:
		t->seen.session_left_ms = 0;
		if (!t->seen.is_planned)
			report(t, "reconnected; the lock is still held");
		break;
	case PANDO_GRANT_LOST:
		report(t, "lock lost; stopping the command");
		t->seen.expired = pando_grant_result(g) == PANDO_SESSION_EXPIRED;
		t->seen.lost = t->guard.over = t->guard.passed_on = true;
		break;
	case PANDO_GRANT_ASKED:
		job_warn(t->app, "%s: lock revoked; stopping the command", t->path);
		t->seen.revoked = t->guard.over = true;
		break;
	case PANDO_GRANT_FAILED:
		t->seen.failed = true;
		break;
	}
}

static void on_mixed(const char *name, void *arg)
{
	const struct term *t = arg;
	static const char *const fits[RC_NO_FAMILY] = {
		[RC_MUTEX] = "`pando lock` without -r, -x and --kazoo",
		[RC_LATCH] = "`pando elect` without --kazoo",
		[RC_READ_WRITE] = "`pando lock -r` or `pando lock -x` without --kazoo",
		[RC_KAZOO] = "--kazoo, and not --curator,",
	};
	enum rc_family family = rc_place_of(name).family;
	if (family == RC_NO_FAMILY) {
		job_warn(t->app,
			"%s: the contender %.100s belongs to a semaphore or to another library's recipe; it is "
			"waited for, but may not wait for this one, so give each recipe its own path",
			t->path, name);
		return;
	}
	job_warn(t->app,
		"%s: the contender %.100s is named like those of %s, so it may not wait for this one, "
		"and both may hold the lock at once; use %s on this path",
		t->path, name, rc_family_users(family), fits[family]);
}

static int64_t job_time_left(void *arg)
{
	struct term *t = arg;
	struct pando *client = t->app->main.client;
	if (t->seen.expired)
		return 0;
	int64_t left_ms = pando_session_left(client);
	/* A planned reconnect that takes this long has met an outage. */
	if (t->seen.is_planned && left_ms < t->seen.session_left_ms - t->seen.session_left_ms / 8)
		report_disconnect(t);
	struct guard_time time =
		guard_time_left(client, t->seen.session_left_ms, t->guard.rules.grace_ms);
	if (time.must_stop) {
		report(t,
			left_ms > 0
				? "the session is about to expire; stopping the command before the lock can pass on"
				: "lock lost; stopping the command");
		t->seen.lost = t->guard.over = true;
	}
	return time.left_ms;
}

/* ---- acquiring ---- */

/* Waits out the backoff, but not beyond limit_ms, and doubles it. OK, or a status after a message. */
static int back_off(struct holding *h, const char *why, int64_t limit_ms)
{
	job_warn(h->app, "%s; joining again in %lld s", why, (long long)h->backoff_ms / 1000);
	int64_t until_ms = least(app_now() + h->backoff_ms, limit_ms);
	h->backoff_ms = least(h->backoff_ms * 2, JOB_BACKOFF_MAX_MS);
	int r = OK;
	for (int64_t left_ms; r == OK && (left_ms = until_ms - app_now()) > 0;)
		r = app_turn(h->app, (int)left_ms, -1);
	return r == OK ? OK : app_stopped(h->app, r);
}

static int not_in_time(struct term *t)
{
	if (!t->app->main.up)
		return app_fail(t->app, REFUSED,
			"%s: not acquired in time, because the connection to the servers is down",
			t->path);
	t->skipped = true;
	return REFUSED;
}

static int refused(struct term *t, int result)
{
	struct app *a = t->app;
	a->idle = false;
	if (result == PANDO_BAD_ARGUMENTS && keyspaces_load(a, &a->main) == OK &&
		keyspace_of(&a->main, t->path) != NULL)
		return app_fail(a, FAILED,
			"%s: a keyspace takes no ephemeral nodes; choose a path outside it, "
			"or use `etcdctl lock` or `consul lock`",
			t->path);
	if (result == PANDO_NODE_EXISTS)
		return app_fail(a, FAILED,
			"%s belongs to kazoo's Semaphore, which cannot share a path; choose another, "
			"or delete %s" RC_KAZOO_GATE " if kazoo no longer uses it",
			t->path, t->path);
	return result == PANDO_TIMED_OUT ? not_in_time(t) : app_refused(a, result, t->path);
}

/* Warns once of an outage that outlasts --timeout. Returns the milliseconds until that may be due. */
static int64_t report_outage(struct term *t)
{
	struct app *a = t->app;
	if (a->main.up || !a->idle || t->reported_ms == a->main.down_since_ms)
		return INT32_MAX;
	int64_t left_ms = a->main.down_since_ms + a->timeout_ms - app_now();
	if (left_ms > 0)
		return least(left_ms, INT32_MAX);
	char why[600];
	pando_trouble(a->main.client, why, sizeof why);
	job_warn(a, "%s: no response from %s%s%s; still waiting", t->path, a->main.servers,
		*why != 0 ? ": " : "", why);
	t->reported_ms = a->main.down_since_ms;
	return INT32_MAX;
}

/* Asks whether the path belongs to kazoo's Semaphore. The reply precedes those of the grant, so it adds no wait. The
 * library's locks do not ask, because a program may create thousands a second. */
static struct ask *ask_for_kazoos_gate(const struct term *t)
{
	AUTO(rt_freep) char *gate = rt_format("%s" RC_KAZOO_GATE, t->path);
	struct ask *k = ask_new_quiet();
	k->result = pando_exists_async(t->app->main.client, gate, NULL, PANDO_FOREVER, ask_done, k);
	k->answered = k->result != PANDO_OK;
	return k;
}

/* Joins the queue and waits until the grant is taken or has failed. OK, or a status after a message. */
static int contend(const struct holding *h, struct term *t, const struct ask *kazoos_gate)
{
	t->seen = (struct term_events){ 0 };
	t->guard = h->guard;
	t->guard.arg = t;
	int rc = h->wait_ms == 0 ? pando_grant_ask_now(t->grant) : pando_grant_ask(t->grant);
	if (rc != PANDO_OK)
		return app_refused(t->app, rc, t->path);
	while (!t->seen.taken && !t->seen.failed) {
		int64_t left_ms = t->give_up_ms - app_now();
		if (left_ms <= 0)
			return not_in_time(t);
		int r = app_turn(t->app, (int)least(left_ms, report_outage(t)), -1);
		if (r != OK)
			return app_stopped(t->app, r);
		if (kazoos_gate->answered && kazoos_gate->result == PANDO_OK)
			return refused(t, PANDO_NODE_EXISTS);
	}
	return OK;
}

/* A first refusal is reported to the user. When a contender rejoins, a refusal may be temporary: its own old node can
 * still be using up a quota. */
static bool should_retry(const struct holding *h, const struct term *t, int result)
{
	struct pando *client = h->app->main.client;
	if (h->wait_ms == 0 || pando_state(client) == PANDO_STATE_CLOSED ||
		result == PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH)
		return false;
	bool rejoins = h->has_held || pando_session_id(client) != h->first_session;
	return t->seen.taken || rejoins || result == PANDO_CONNECTION_LOST;
}

static int acquire(struct holding *h, struct term *t)
{
	for (;;) {
		struct ask *kazoos_gate = ask_for_kazoos_gate(t);
		int r = contend(h, t, kazoos_gate);
		ask_free(kazoos_gate);
		if (r != OK || (t->seen.taken && !t->seen.lost))
			return r;
		int result = pando_grant_result(t->grant);
		if (!should_retry(h, t, result))
			return refused(t, result);
		char why[800];
		text_of_result(h->app, result, h->path, why, sizeof why);
		r = back_off(h, why, t->give_up_ms);
		if (r != OK)
			return r;
		if (app_now() >= t->give_up_ms)
			return refused(t, result);
	}
}

/* ---- holding ---- */

static int run_command(struct holding *h, struct term *t)
{
	char fence[60], slot[30];
	const char *path = pando_grant_node(t->grant);
	char *node = rt_format("PANDO_NODE=%s", path);
	snprintf(fence, sizeof fence, "PANDO_FENCE=%lld", (long long)pando_grant_fence(t->grant));
	int number = pando_grant_slot(t->grant);
	snprintf(slot, sizeof slot, SLOT_VARIABLE "=%d", number);
	int64_t began_ms = app_now();
	h->has_held = t->running = true;
	int r = run_program(h->app, h->call->rest, (const char *[]){ fence, node, slot },
		number >= 0 ? 3 : 2, &t->guard);
	rt_free(node);
	if (t->guard.overdue)
		report(t, "the command was killed, because the session was not renewed in time");
	t->exited = true;
	t->seen.lost = t->seen.lost || t->guard.overdue || !pando_grant_held(t->grant);
	if (app_now() - began_ms >= JOB_STABLE_MS)
		h->backoff_ms = JOB_BACKOFF_MIN_MS;
	if (t->guard.unhealthy && !t->guard.interrupted)
		r = FAILED;
	if (h->once)
		last_run_end(&h->last_run, t->grant, r == OK && t->seen.lost ? NO_SERVER : r);
	return r;
}

/* OK if somebody holds the lock, or else a status after a message. */
static int confirm_holder(struct app *a, const char *path)
{
	struct lock_summary lock = { 0 };
	int r = census_read_queue(a, path, &lock);
	rt_free(lock.node);
	if (r == OK && lock.holders == 0)
		r = app_fail(a, REFUSED,
			"%s: not acquired in time, but nobody holds it now; try again", path);
	return r;
}

static int status_after_skip(const struct holding *h, const struct term *t)
{
	struct app *a = h->app;
	int r = OK;
	a->idle = false;
	/* -w also runs out on a server that has gone silent. That must not pass for a skip. */
	if (!t->seen.taken && !t->seen.failed && call_has(h->call, 'E')) {
		/* First, or its own node could be the holder. */
		release_confirm(a, h->path, a->timeout_ms);
		r = confirm_holder(a, h->path);
	}
	if (r == OK && !t->quiet && !t->seen.taken) {
		char since[HELD_SINCE_TEXT];
		app_fail(a, REFUSED,
			"%s: held by another client%s; see `holders %s`, or wait longer with -w",
			h->path, held_since_text(a, h->path, since), h->path);
	} else if (r == OK && h->once && !t->seen.taken) {
		r = last_run_explain_holder(&h->last_run);
	}
	return r ?: (int)h->skip_status;
}

static int serve_term(struct holding *h, struct term *t)
{
	const struct pando_grant_options options = {
		.fn = on_event, .arg = t, .id = call_value(h->call, OPT_ID)
	};
	t->grant = h->new_grant(h->app, h->call, &options);
	if (t->grant == NULL)
		return app_fail(h->app, USAGE,
			"%s: invalid lock path; use a path below the root, such as /locks/NAME",
			h->path);
	/* A semaphore takes none of these: it has only Curator's names. */
	(void)pando_grant_on_mixed(t->grant, on_mixed, t);
	if (call_has_named(h->call, "kazoo"))
		(void)pando_grant_use_kazoo_names(t->grant);
	if (call_has_named(h->call, "curator"))
		(void)pando_grant_use_curator_names(t->grant);
	bool verbose = call_has(h->call, 'v');
	if (verbose)
		job_note(h->app, "%s: waiting for its turn", h->path);
	int r = acquire(h, t);
	if (r == OK && h->once)
		r = last_run_begin(&h->last_run, t->grant, &t->skipped)
			    ?: t->skipped ? REFUSED
					  : OK;
	if (r == OK && verbose)
		job_note(h->app, "%s: acquired; starting the command", h->path);
	if (r == OK)
		r = run_command(h, t);
	pando_grant_free(t->grant);
	return t->skipped ? status_after_skip(h, t) : r;
}

static int status_after_loss(const struct holding *h, int status)
{
	if (status != OK && h->lost_status < 0)
		return status;
	return app_fail(h->app, h->lost_status >= 0 ? (enum status)h->lost_status : NO_SERVER,
		"%s: the lock was lost while the command ran, so its work may be incomplete",
		h->path);
}

static int serve_terms(struct holding *h)
{
	struct app *a = h->app;
	for (int64_t wait_ms = app_wait_left(a, h->wait_ms);; wait_ms = h->wait_ms) {
		struct term t = { .app = a,
			.path = h->path,
			.quiet = call_has(h->call, 'q'),
			.give_up_ms = wait_ms > 0 ? app_now() + wait_ms : INT64_MAX };
		int r = serve_term(h, &t);
		bool deposed = t.running && (t.seen.lost || t.seen.revoked || t.guard.unhealthy);
		if (deposed && call_has(h->call, OPT_AGAIN) && !t.guard.interrupted &&
			!app_told_to_end()) {
			r = back_off(h, "the command has stopped", INT64_MAX);
			if (r == OK)
				continue;
		} else if (t.running && t.seen.lost) {
			r = status_after_loss(h, r);
		}
		release_confirm(a, h->path, t.seen.taken ? RELEASE_HOLDER_MS : RELEASE_WAITER_MS);
		return r;
	}
}

int hold_run(struct app *a, const struct call *c, hold_grant_fn *new_grant, bool is_election)
{
	struct holding h = { .app = a,
		.call = c,
		.path = c->args[0],
		.new_grant = new_grant,
		.once = call_has_named(c, "once-within"),
		.wait_ms = -1,
		.lost_status = -1,
		.skip_status = REFUSED,
		.first_session = pando_session_id(a->main.client),
		.backoff_ms = JOB_BACKOFF_MIN_MS };
	int r = read_options(&h, is_election) ?: run_check_proc(a);
	if (r != OK)
		return r;
	h.guard.time_left = job_time_left;
	const struct guard_signals previous = guard_ignore_forwarded(&h.guard);
	bool idle = a->idle;
	a->idle = h.wait_ms != 0; /* from here on -w limits the wait, and not --timeout */
	r = serve_terms(&h);
	a->idle = idle;
	guard_restore_signals(&previous);
	if (r == INTERRUPTED && app_interrupted())
		app_pass_interrupt_on();
	return r;
}
