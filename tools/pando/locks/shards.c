#include "tools/pando/locks/shards.h"

#include <errno.h>
#include <pando/shards.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "common/locks/rc_places.h"
#include "common/locks/shard_names.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/job/core/job_restart.h"
#include "tools/pando/lib/job/job_signals.h"
#include "tools/pando/lib/job/side_job.h"
#include "tools/pando/locks/guard.h"
#include "tools/pando/locks/hold.h"
#include "tools/pando/locks/release.h"

struct slot {
	struct pando_shard shard; /* its last tenure */
	bool is_held, is_asked;
	/* A job may outlast its tenure, and the next one waits for it. */
	struct side_job *job;
	int64_t job_fence;
	bool has_expired; /* the job's session */
	struct job_restart restart;
};

struct worker {
	struct app *app;
	const struct call *call;
	const char *path;
	int count;
	struct run_guard guard;
	struct pando_shards *shards; /* NULL during a pause */
	struct slot *slots;
	_Atomic uint64_t signals;
	int64_t first_session, first_job_fence;
	int64_t session_left_ms; /* what was left of the session at the disconnect; 0 while connected */
	bool is_planned;         /* that disconnect */
	int64_t join_at_ms, pause_ms;
	bool has_held, is_leaving, is_ending, is_interrupted, is_expiring;
	int status;
};

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

/* ---- The group ---- */

static void leave(struct worker *w)
{
	if (w->shards != NULL && !w->is_leaving)
		(void)pando_shards_leave_async(w->shards, PANDO_FOREVER, NULL, NULL);
	w->is_leaving = true;
}

/* The jobs are stopped by a signal, since a service manager may have sent one to each process. */
static void end(struct worker *w, int status)
{
	if (w->is_ending)
		return;
	w->is_ending = true;
	w->status = status;
	leave(w);
	for (int i = 0; i < w->count; i++)
		if (w->slots[i].job != NULL)
			side_job_signal(w->slots[i].job, SIGTERM);
}

static void on_connection(struct worker *w, bool is_lost)
{
	struct pando *client = w->app->main.client;
	int64_t left_ms = is_lost ? pando_session_left(client) : 0;
	if ((left_ms > 0) == (w->session_left_ms > 0))
		return;
	w->session_left_ms = left_ms;
	if (is_lost)
		w->is_planned = pando_trouble_reason(client) == PANDO_REASON_NEW_PASSWORD;
	if (!w->is_planned)
		job_warn(w->app, "%s: %s", w->path,
			is_lost ? "connection lost; reconnecting while the jobs keep running"
				: "reconnected; the shards are still held");
}

static void on_event(const struct pando_shard *shard, enum pando_grant_event event, void *arg)
{
	struct worker *w = arg;
	struct slot *slot = &w->slots[shard->number];
	if (event == PANDO_GRANT_TAKEN) {
		slot->shard = *shard;
		slot->is_held = w->has_held = true;
		slot->is_asked = false;
		w->session_left_ms = 0;
	} else if (event == PANDO_GRANT_ASKED) {
		slot->is_asked = true;
	} else if (event == PANDO_GRANT_LOST) {
		slot->is_held = false;
		slot->has_expired |= pando_grant_result(shard->grant) == PANDO_SESSION_EXPIRED;
		if (slot->job != NULL) {
			job_warn(w->app, "%s: shard %d was lost; stopping its job", w->path,
				shard->number);
			side_job_stop(slot->job, true);
		}
	} else {
		on_connection(w, event == PANDO_GRANT_DOUBT);
	}
}

/* A first refusal ends the command. A later one may be temporary, and the recipe keeps trying. */
static void on_failure(int result, const char *node, void *arg)
{
	struct worker *w = arg;
	struct app *a = w->app;
	char why[800];
	if (result == PANDO_OK) {
		job_note(a, "%s: joined again", w->path);
		return;
	}
	if (result == PANDO_BAD_VERSION)
		(void)snprintf(why, sizeof why,
			"%s is in use with N = %d, not %d; to change the number, stop all of its workers "
			"first, which `ephemerals %s/" SHARD_WORKERS "` lists",
			w->path, rc_limit_of(strrchr(node, '/') + 1), w->count, w->path);
	else if (result == PANDO_NODE_EXISTS)
		(void)snprintf(why, sizeof why,
			"%s belongs to a lock or a semaphore; give the shards a path of their own, or "
			"delete this one if that is no longer used",
			w->path);
	else
		text_of_result(a, result, w->path, why, sizeof why);
	bool rejoins = w->has_held || pando_session_id(a->main.client) != w->first_session;
	if (rejoins && pando_state(a->main.client) != PANDO_STATE_CLOSED)
		job_warn(a, "%s; taking no more shards until that is over", why);
	else if (!w->is_ending)
		end(w, app_fail(a,
			       result == PANDO_BAD_VERSION || result == PANDO_NODE_EXISTS
				       ? FAILED
				       : status_of(result),
			       "%s", why));
}

static void join(struct worker *w)
{
	const struct pando_shards_options options = {
		.fn = on_event, .arg = w, .id = call_value(w->call, OPT_ID)
	};
	w->is_leaving = false;
	w->shards = pando_shards_new(w->app->main.client, w->path, w->count, &options);
	if (w->shards != NULL)
		(void)pando_shards_on_failure(w->shards, on_failure, w);
	else if (pando_last_error() == PANDO_INVALID)
		end(w, app_fail(w->app, USAGE,
			       "%s: invalid path; use a path below the root, such as /shards/NAME",
			       w->path));
	else
		end(w, app_refused(w->app, pando_last_error(), w->path));
}

/* ---- The jobs ---- */

static void release(struct slot *slot)
{
	pando_shard_release(&slot->shard);
	slot->is_held = false;
}

static bool keeps_failing(const struct worker *w, int64_t now_ms)
{
	int held = 0, failing = 0;
	for (const struct slot *slot = w->slots; slot < w->slots + w->count; slot++) {
		held += slot->is_held;
		failing += slot->is_held && job_restart_is_failing(&slot->restart, now_ms);
	}
	return job_restart_blames_host(failing, held);
}

static void count_failure(struct worker *w, struct slot *slot, const char *what, bool is_unhealthy)
{
	int64_t now_ms = job_now(),
		pause_ms = job_restart_failed(&slot->restart, is_unhealthy, now_ms);
	job_warn(w->app, "%s: the job of shard %d %s; starting it again in %lld s", w->path,
		slot->shard.number, what, (long long)pause_ms / 1000);
	if (w->is_leaving || pando_shards_workers(w->shards) < 2 || !keeps_failing(w, now_ms))
		return;
	w->pause_ms = job_restart_absence_ms(w->pause_ms, now_ms - w->join_at_ms);
	job_warn(w->app,
		"%s: the jobs keep exiting; leaving the shards to other workers, and joining again in %lld s",
		w->path, (long long)w->pause_ms / 1000);
	leave(w);
}

static void finish_job(struct worker *w, struct slot *slot, struct side_job_end how)
{
	slot->job = NULL;
	/* Later on, an upgrade may just be replacing the program. */
	if (how.exec_failed && slot->job_fence == w->first_job_fence)
		end(w, how.status);
	if (how.was_overdue)
		job_warn(w->app,
			"%s: the job of shard %d was killed, because the session could not be renewed in time",
			w->path, slot->shard.number);
	if (how.was_stopped || w->is_ending) {
		slot->restart = (struct job_restart){};
		if (call_has(w->call, 'v'))
			job_note(w->app, "%s: the job of shard %d has stopped", w->path,
				slot->shard.number);
	} else {
		char what[40] = "was unhealthy";
		if (!how.is_unhealthy)
			(void)snprintf(what, sizeof what, "has exited with status %d", how.status);
		count_failure(w, slot, what, how.is_unhealthy);
	}
	if (slot->job_fence == slot->shard.fence)
		release(slot);
}

static void start_job(struct worker *w, struct slot *slot, int64_t deadline_ms)
{
	const struct pando_shard *shard = &slot->shard;
	AUTO(rt_freep) char *name = rt_format("%s: shard %d", w->app->doing, shard->number);
	AUTO(rt_freep) char *number = rt_format("PANDO_SHARD=%d", shard->number);
	AUTO(rt_freep) char *fence = rt_format("PANDO_FENCE=%lld", (long long)shard->fence);
	AUTO(rt_freep) char *node = rt_format("PANDO_NODE=%s", pando_grant_node(shard->grant));
	const struct job_command command = { w->call->rest, (const char *[]){ number, fence, node },
		3 };
	if (call_has(w->call, 'v'))
		job_note(w->app, "%s: starting the job of shard %d", w->path, shard->number);
	job_restart_began(&slot->restart, job_now());
	slot->job_fence = shard->fence;
	w->first_job_fence = w->first_job_fence ?: shard->fence;
	slot->has_expired = false;
	slot->job = side_job_start(w->app, name, &command, &w->guard, deadline_ms);
	if (slot->job == NULL) {
		AUTO(rt_freep) char *what = rt_format("cannot be started (%s)", strerror(errno));
		count_failure(w, slot, what, false);
		release(slot);
	}
}

static void reap(struct worker *w)
{
	int status;
	for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
		for (int i = 0; i < w->count; i++)
			if (w->slots[i].job != NULL)
				side_job_reaped(w->slots[i].job, pid, status);
}

static void take_signals(struct worker *w)
{
	uint64_t signals = atomic_exchange(&w->signals, 0);
	for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++) {
		if (!(signals & JOB_BIT(sig)) || (sig == SIGINT && app_ignored_at_start(sig)))
			continue;
		if (w->guard.rules.forwarded & JOB_BIT(sig)) {
			for (int i = 0; i < w->count; i++)
				if (w->slots[i].job != NULL)
					side_job_signal(w->slots[i].job, sig);
			continue;
		}
		w->is_interrupted |= sig == SIGINT;
		if (sig != SIGINT)
			app_request_stop(sig);
		end(w, sig == SIGTERM ? OK : 128 + sig);
	}
}

/* Gives a running job its orders. True if it has ended. */
static bool follow_job(struct worker *w, struct slot *slot, int64_t deadline_ms)
{
	struct side_job_end how;
	if (side_job_finish(slot->job, &how)) {
		finish_job(w, slot, how);
		return true;
	}
	side_job_set_deadline(slot->job, slot->has_expired ? 0 : deadline_ms);
	if (w->is_expiring || (slot->is_asked && !w->is_ending))
		side_job_stop(slot->job, false);
	return false;
}

/* Returns the milliseconds until it is due again, or -1 if no shard is held and no job runs. It starts at most one job,
 * so that the session is served between any two. */
static int64_t tend_jobs(struct worker *w)
{
	enum { SOON_MS = 10, LATER_MS = 1000 };
	int64_t now_ms = job_now(); /* first, so that a pause here makes the deadline earlier */
	struct guard_time time =
		guard_time_left(w->app->main.client, w->session_left_ms, w->guard.rules.grace_ms);
	int64_t wait_ms = time.left_ms / 32 > SOON_MS ? least(time.left_ms / 32, LATER_MS)
						      : SOON_MS;
	bool was_expiring = w->is_expiring, has_jobs = false, is_busy = false;
	w->is_expiring = time.must_stop;
	struct slot *next = NULL;
	for (struct slot *slot = w->slots; slot < w->slots + w->count; slot++) {
		has_jobs |= slot->job != NULL && !follow_job(w, slot, now_ms + time.left_ms);
		if (slot->job == NULL && slot->is_held && (slot->is_asked || w->is_leaving))
			release(slot);
		is_busy |= slot->job != NULL || slot->is_held;
		if (slot->job == NULL && slot->is_held &&
			(next == NULL || slot->restart.due_ms < next->restart.due_ms))
			next = slot;
	}
	if (w->is_expiring && !was_expiring && has_jobs)
		job_warn(w->app,
			"%s: the session is about to expire; stopping the jobs before the shards can pass on",
			w->path);
	if (next == NULL || w->is_expiring || w->is_leaving)
		return is_busy ? wait_ms : -1;
	if (next->restart.due_ms > now_ms)
		return least(wait_ms, next->restart.due_ms - now_ms);
	if (pando_shard_held(&next->shard))
		start_job(w, next, now_ms + time.left_ms);
	return 0;
}

/* ---- The command ---- */

/* For a worker without shards and jobs. Returns the milliseconds until it is due again, or -1. */
static int64_t pause_or_join(struct worker *w)
{
	if (w->shards != NULL && w->is_leaving) {
		pando_shards_free(w->shards);
		w->shards = NULL;
		memset(w->slots, 0, (size_t)w->count * sizeof *w->slots);
		w->join_at_ms = job_now() + w->pause_ms;
	}
	if (w->shards != NULL)
		return -1;
	int64_t left_ms = w->join_at_ms - job_now();
	if (left_ms <= 0)
		join(w);
	return left_ms > 0 ? left_ms : 0;
}

static void serve(struct worker *w, int wake_fd)
{
	for (;;) {
		job_signals_drain();
		take_signals(w);
		reap(w);
		int64_t wait_ms = tend_jobs(w);
		bool is_idle = wait_ms < 0;
		if (is_idle && w->is_ending)
			return;
		if (is_idle)
			wait_ms = pause_or_join(w);
		app_calm();
		/* Jobs go on for as long as the session lasts, whatever becomes of the login. */
		if (app_turn(w->app, (int)wait_ms, wake_fd) == NOT_ALLOWED && is_idle)
			end(w, app_stopped(w->app, NOT_ALLOWED));
	}
}

static int run_worker(struct worker *w)
{
	struct app *a = w->app;
	if (app_interrupted() || app_told_to_end())
		return app_stopped(a, INTERRUPTED);
	int wake_fd = job_signals_begin(&w->signals, w->guard.rules.forwarded);
	if (wake_fd < 0)
		return app_fail(
			a, FAILED, "cannot start %s: %s", w->call->rest[0], strerror(errno));
	bool idle = a->idle;
	a->idle = true;
	serve(w, wake_fd);
	a->idle = idle;
	job_signals_end();
	prctl(PR_SET_CHILD_SUBREAPER, 0UL);
	pando_shards_free(w->shards);
	release_confirm(a, w->path, w->has_held ? RELEASE_HOLDER_MS : RELEASE_WAITER_MS);
	if (!w->is_interrupted)
		return w->status;
	app_pass_interrupt_on();
	return INTERRUPTED;
}

int shards_run(struct app *a, const struct call *c)
{
	int64_t count;
	if (!text_number(c->args[1], 1, PANDO_SHARDS_MAX, &count))
		return app_fail(a, USAGE, "%s: expected the number of shards, from 1 to %d",
			c->args[1], PANDO_SHARDS_MAX);
	struct worker w = { .app = a,
		.call = c,
		.path = c->args[0],
		.count = (int)count,
		.first_session = pando_session_id(a->main.client),
		.join_at_ms = job_now() };
	int r = guard_read_options(a, c, true, &w.guard) ?: run_check_proc(a);
	if (r != OK)
		return r;
	w.slots = rt_calloc((size_t)count, sizeof *w.slots);
	const struct guard_signals previous = guard_ignore_forwarded(&w.guard);
	r = run_worker(&w);
	guard_restore_signals(&previous);
	rt_free(w.slots);
	return r;
}
