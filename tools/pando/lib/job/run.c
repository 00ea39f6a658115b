#include "tools/pando/lib/job/run.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tools/pando/lib/job/job_helpers.h"
#include "tools/pando/lib/job/job_signals.h"

struct run {
	struct job job;
	struct run_guard *guard;
	struct health_check health;
	int wake_fd;
	bool login_refused;
	void (*withdraw)(void *arg); /* NULL unless it is registered */
	void *withdraw_arg;
};

/* Returns the milliseconds until it should be done again, at most limit_ms. */
static int check_health(struct run *r, int limit_ms)
{
	if (r->guard->health.script == NULL)
		return limit_ms;
	if (r->job.core.shared->kill_at_ms != 0) {
		job_kill_check(&r->job);
		return limit_ms;
	}
	if (!health_check_poll(&r->health, &r->job)) {
		r->guard->unhealthy = r->guard->over = true;
		return 0;
	}
	int64_t left_ms = r->health.next_ms - job_now();
	return left_ms < 0 ? 0 : left_ms < limit_ms ? (int)left_ms : limit_ms;
}

static void turn(struct run *r, int wait_ms)
{
	app_calm();
	if (app_turn(r->job.app, wait_ms, r->wake_fd) == NOT_ALLOWED && r->withdraw != NULL &&
		!r->login_refused) {
		r->login_refused = r->guard->over = true;
		app_stopped(r->job.app, NOT_ALLOWED);
	}
}

static void take_signals(struct run *r)
{
	uint64_t ending = job_take_signals(&r->job.core, job_now());
	for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++)
		if ((ending & JOB_BIT(sig)) && (sig != SIGINT || r->job.app->shell == NULL))
			app_request_stop(sig);
	if (ending != 0 && r->withdraw != NULL)
		r->withdraw(r->withdraw_arg);
}

static int64_t time_left(const struct run_guard *g, int64_t now_ms)
{
	return g->time_left != NULL ? g->time_left(g->arg) : JOB_NEVER - now_ms;
}

static void supervise(struct run *r)
{
	struct job *job = &r->job;
	const struct job_shared *s = job->core.shared;
	for (;;) {
		job_signals_drain();
		job_reap(job);
		struct job_lock lock = { .has_exited = s->pid[JOB_COMMAND] == 0,
			.was_frozen = s->frozen };
		if (lock.has_exited || lock.was_frozen)
			turn(r, 0); /* the loss of the lock may still be unread */
		take_signals(r);
		/* First, so that a pause here makes the deadline earlier. */
		int64_t now_ms = job_now();
		lock.left_ms = time_left(r->guard, now_ms);
		lock.is_over = r->guard->over;
		lock.passed_on = job->passed_on = r->guard->passed_on;
		int wait_ms = job_hold(&job->core, &lock, now_ms);
		if (wait_ms < 0)
			return;
		int keep_ms = job_turn(job, (struct job_news){ .was_woken = true });
		turn(r, check_health(r, keep_ms >= 0 && keep_ms < wait_ms ? keep_ms : wait_ms));
	}
}

static int cannot_start(struct app *a, const char *program, int error)
{
	return app_fail(a, FAILED, "cannot start %s: %s", program, strerror(error));
}

static int run_job(struct run *r, const struct job_command *command)
{
	struct app *a = r->job.app;
	struct job_shared *s = r->job.core.shared;
	if (app_interrupted() || app_told_to_end())
		return app_stopped(a, INTERRUPTED);
	s->pid[JOB_PANDO] = getpid();
	s->status = FAILED; /* if a helper is killed before it has started the command */
	int64_t now_ms = job_now();
	s->deadline_ms = now_ms + time_left(r->guard, now_ms);
	int error = job_helpers_start(&r->job, command);
	bool idle = a->idle;
	a->idle = true; /* the program may go on without servers */
	health_check_init(&r->health, &r->guard->health, command);
	if (error == 0)
		supervise(r);
	if (error == 0 && r->guard->names_daemons && r->guard->rules.kind == JOB_TASK)
		job_name_daemons(&r->job);
	job_kill_check(&r->job);
	a->idle = idle;
	app_calm();
	job_helpers_dismiss(&r->job);
	if (error != 0)
		return cannot_start(a, command->argv[0], error);
	r->guard->overdue = s->overdue;
	r->guard->interrupted = r->job.core.holder.ctrl_c || r->job.core.holder.interrupted;
	if (r->guard->interrupted)
		app_pass_interrupt_on();
	if (r->job.core.holder.was_cut_short && s->status == 0)
		app_warn(a,
			"the signal also reached a step of the command, so the item counts as unfinished; "
			"to let it finish, signal only this process, as with systemd's KillMode=mixed");
	return job_status(&r->job.core);
}

int run_check_proc(struct app *a)
{
	if (proc_is_ours())
		return OK;
	return app_fail(a, FAILED,
		"/proc is missing or belongs to another PID namespace, so the command's processes could not be "
		"stopped; mount this namespace's own /proc");
}

static int run_with(
	struct app *a, char *const *argv, const char *const *env, size_t count, struct run r)
{
	struct run_guard none = { .rules.kind = JOB_UNGUARDED };
	r.guard = r.guard ?: &none;
	out_flush(&a->out);
	out_flush(&a->err);
	struct job_shared *s = r.guard->shared
				       ?: mmap(NULL, sizeof *s, PROT_READ | PROT_WRITE,
						  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (s == MAP_FAILED)
		return cannot_start(a, argv[0], errno);
	r.job = (struct job){ .app = a, .core = { .rules = r.guard->rules, .shared = s } };
	r.job.core.rules.ignores_ctrl_c = app_ignored_at_start(SIGINT);
	r.job.core.rules.group = getpgrp();
	r.job.core.rules.session = getsid(0);
	r.wake_fd = job_signals_begin(&s->received[JOB_PANDO], r.guard->rules.forwarded);
	int status = r.wake_fd < 0 ? cannot_start(a, argv[0], errno)
				   : run_job(&r, &(struct job_command){ argv, env, count });
	if (r.wake_fd >= 0)
		job_signals_end();
	job_done(&r.job);
	if (r.guard->shared == NULL)
		munmap(s, sizeof *s);
	return r.login_refused ? NOT_ALLOWED : status;
}

int run_program(struct app *a, char *const *argv, const char *const *env, size_t count,
	struct run_guard *guard)
{
	return run_with(a, argv, env, count, (struct run){ .guard = guard });
}

int run_registered(struct app *a, char *const *argv, void (*withdraw)(void *arg), void *arg)
{
	return run_with(
		a, argv, NULL, 0, (struct run){ .withdraw = withdraw, .withdraw_arg = arg });
}
