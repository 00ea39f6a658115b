/* pando's part in supervising a job: what its signals mean, and when the job has to stop. */
#include "tools/pando/lib/job/run.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/job/job_helpers.h"
#include "tools/pando/lib/job/job_members.h"
#include "tools/pando/lib/job/job_signals.h"

enum {
	SOON_MS = 10,
	LATER_MS = 1000,
	GATHER_MS = 50 /* timeout(1) and pkill(1) send one signal with several calls */
};

/* The pauses between two reports of a job that survives SIGKILL. */
enum { SURVIVOR_MIN_MS = 3000, SURVIVOR_MAX_MS = 30000 };

/* After a service's exit. A tee(1) that copies its last message needs a moment, and ends by itself. */
enum { LINGER_MS = 500, DESCENDANTS_NOTE_MS = 10000, DESCENDANTS_NAMED = 5 };

struct run {
	struct job job;
	struct run_guard *guard; /* or NULL */
	struct health_check health;
	int wake_fd;
	enum { QUIET, GATHERING, ASKING } phase; /* of finding out who else got a signal */
	int64_t ask_at_ms;
	int64_t killed_ms;   /* when SIGKILL was first due, or 0 */
	int64_t survived_ms; /* since then, as last reported */
	int64_t exited_ms;   /* when the command's exit was noticed, or 0 */
	bool has_named_descendants;
	sigset_t asked;
	bool ctrl_c;            /* the job got a SIGINT, and decides for itself */
	bool interrupted;       /* only pando got a SIGINT */
	bool was_asked_to_stop; /* the command alone; its steps must not outlast it */
	bool group_has_sigterm; /* so those steps need no other */
	int64_t asked_ms;       /* of the first request to stop */
	bool was_cut_short;     /* by a second request, so status 0 does not mean success */
	bool login_refused;
	void (*withdraw)(void *arg); /* NULL unless it is a service */
	void *withdraw_arg;
};

/* For every reason but the guard's. While that still holds, a job that stops by itself may take its time. */
static void stop_job(struct run *r, unsigned flags)
{
	bool is_patient = r->guard != NULL && r->guard->stops_by_itself;
	job_stop(&r->job, flags | (is_patient ? JOB_NO_DEADLINE : 0));
}

/* ---- signals ---- */

/* A service manager, a wrapper and an outer pando may each pass on one stop, moments apart. */
enum { ONE_REQUEST_MS = 2000 };

/* A shell runs its trap only after the running step, so a second request goes to the whole job. */
static void ask_to_stop(struct run *r, unsigned flags, bool was_hit)
{
	const struct job_shared *s = r->job.shared;
	if (!r->was_asked_to_stop)
		r->asked_ms = job_now();
	if (job_now() - r->asked_ms >= ONE_REQUEST_MS && s->kill_at_ms == 0) {
		r->was_cut_short = true;
		stop_job(r, flags | (was_hit ? JOB_WAS_HIT : 0));
	} else {
		job_forward(&r->job, SIGTERM, flags);
	}
	r->was_asked_to_stop = true;
	r->group_has_sigterm |= flags != 0;
}

/* The job has had a signal already if it went to the process group, but siginfo does not tell. The helpers do: such a
 * signal reaches the witness and not the watchdog. One that reaches both was sent process by process, and may have
 * missed the job. One for the watchdog counts as pando's, so that `kill $PPID` works in the job. */
static void handle_signal(struct run *r, int sig)
{
	struct job_shared *s = r->job.shared;
	bool witness = atomic_exchange(&s->received[JOB_WITNESS][sig], false);
	bool watchdog = atomic_exchange(&s->received[JOB_WATCHDOG][sig], false);
	if (!atomic_exchange(&s->received[JOB_PANDO][sig], false) && !watchdog)
		return;
	unsigned flags = witness && !watchdog ? JOB_GROUP_HAS_IT : 0;
	if (job_signals_forwarded(sig)) {
		job_forward(&r->job, sig, flags);
	} else if (sig != SIGINT || flags == 0) {
		r->interrupted = r->interrupted || sig == SIGINT;
		if (sig != SIGINT || r->job.app->shell == NULL)
			app_request_stop(sig);
		if (r->withdraw != NULL)
			r->withdraw(r->withdraw_arg);
		flags = sig == SIGTERM ? flags : 0;
		if (r->guard != NULL && r->guard->stops_by_itself)
			ask_to_stop(r, flags, witness);
		else
			stop_job(r, flags | (witness ? JOB_WAS_HIT : 0));
	} else if (!app_ignored_at_start(SIGINT)) {
		r->ctrl_c = true;
		job_forward(&r->job, sig, flags);
	}
}

/* False if there are none. */
static bool pending_signals(const struct job_shared *s, sigset_t *set)
{
	bool any = false;
	sigemptyset(set);
	for (int role = JOB_PANDO; role < JOB_COMMAND; role++)
		for (int sig = 1; sig < NSIG; sig++)
			if (s->received[role][sig])
				any = sigaddset(set, sig) == 0;
	return any;
}

static bool helpers_have_answered(const struct job_shared *s)
{
	for (int role = JOB_WITNESS; role <= JOB_WATCHDOG; role++)
		if (s->pid[role] != 0 && s->answered[role] != s->round)
			return false;
	return true;
}

static void handle_signals(struct run *r)
{
	struct job_shared *s = r->job.shared;
	if (r->phase == ASKING && helpers_have_answered(s)) {
		for (int sig = 1; sig < NSIG; sig++)
			if (sigismember(&r->asked, sig) == 1)
				handle_signal(r, sig);
		r->phase = QUIET;
	}
	if (r->phase == ASKING || !pending_signals(s, &r->asked))
		return;
	if (r->phase == QUIET) {
		r->phase = GATHERING;
		r->ask_at_ms = job_now() + GATHER_MS;
	} else if (job_now() >= r->ask_at_ms) {
		r->phase = ASKING;
		s->round++;
		job_wake_helpers(&r->job);
	}
}

/* ---- while the job runs ---- */

/* J3. Returns the milliseconds until it should be done again. */
static int publish_deadline(const struct run *r)
{
	struct job_shared *s = r->job.shared;
	struct run_guard *g = r->guard;
	if (g == NULL)
		return INT32_MAX;
	int64_t now_ms = job_now(); /* first, so that a pause here makes the deadline earlier */
	int64_t left_ms = g->time_left != NULL ? g->time_left(g->arg) : INT32_MAX;
	int64_t wait_ms = left_ms / 32;
	s->deadline_ms = g->passed_on && s->frozen ? now_ms : now_ms + left_ms;
	return wait_ms < SOON_MS ? SOON_MS : wait_ms > LATER_MS ? LATER_MS : (int)wait_ms;
}

static void stop_if_needed(struct run *r, bool exited)
{
	const struct job_shared *s = r->job.shared;
	if (r->guard != NULL && r->guard->over)
		job_stop(&r->job, r->guard->passed_on ? JOB_LOCK_PASSED_ON : 0);
	if (s->helper_killed && s->kill_at_ms == 0) {
		job_warn(r->job.app, "a helper process was killed; stopping the command");
		stop_job(r, JOB_WAS_HIT);
	}
	/* A script's background processes ignore Ctrl-C. A signal that is still being looked into may be the one that
	 * killed the command, and then decides who needs SIGTERM. */
	if (!exited || r->phase != QUIET)
		return;
	bool may_finish = r->job.spares_daemons && r->guard->descendants == RUN_WAIT_AFTER_SUCCESS;
	if (r->ctrl_c || r->was_asked_to_stop || (s->command_killed && !may_finish))
		stop_job(r, JOB_WAS_HIT | (r->group_has_sigterm ? JOB_GROUP_HAS_IT : 0));
}

/* Frees the list. */
static void name_processes(struct run *r, const char *what, struct procs list, const char *remedy)
{
	char names[DESCENDANTS_NAMED * (sizeof list.items->name + 16) + 8] = "";
	size_t len = 0;
	for (size_t i = 0; i < list.count && i < DESCENDANTS_NAMED; i++)
		len += (size_t)snprintf(names + len, sizeof names - len, "%s%d (%s)",
			i > 0 ? ", " : ": ", (int)list.items[i].pid, list.items[i].name);
	job_note(r->job.app, "%s%s%s; %s", what, names,
		list.count > DESCENDANTS_NAMED ? " and others" : "", remedy);
	procs_done(&list);
}

static bool any_is_awake(const struct procs *list)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->items[i].state == 'R' || list->items[i].state == 'D')
			return true;
	return false;
}

/* One that is awake may be on its way out, as sudo's monitor is just after sudo. */
static void name_daemons(struct run *r)
{
	enum { SETTLE_MS = 500, LOOK_MS = 5 };
	struct procs list = job_daemons(&r->job);
	for (int64_t end_ms = job_now() + SETTLE_MS; any_is_awake(&list) && job_now() < end_ms;) {
		procs_done(&list);
		(void)poll(NULL, 0, LOOK_MS);
		list = job_daemons(&r->job);
	}
	if (list.count > 0)
		name_processes(r, "the command has left daemons, which run on without the lock",
			list, "to hold it for them too, use --wait-all");
}

/* For a command that has exited while descendants remain. Returns the milliseconds until it should be done again, at
 * most limit_ms. */
static int follow_descendants(struct run *r, int limit_ms)
{
	const struct job_shared *s = r->job.shared;
	if (r->guard == NULL || r->guard->descendants != RUN_WAIT_AFTER_SUCCESS ||
		s->kill_at_ms != 0 || r->has_named_descendants)
		return limit_ms;
	r->exited_ms = r->exited_ms ?: job_now();
	int64_t linger_ms = s->status == 0          ? DESCENDANTS_NOTE_MS
			    : r->job.spares_daemons ? r->job.grace_ms
						    : LINGER_MS;
	int64_t left_ms = linger_ms - (job_now() - r->exited_ms);
	if (left_ms > 0)
		return left_ms < limit_ms ? (int)left_ms : limit_ms;
	struct procs list = job_processes(&r->job);
	r->has_named_descendants = true;
	if (list.count > 0) /* else only daemons are left, or /proc hides the others */
		name_processes(r,
			s->status == 0
				? "the command has exited, and the lock is held for as long as its descendants run"
				: "the command has failed, so its descendants are stopped",
			list,
			r->job.spares_daemons
				? "to leave them running without the lock, start them with setsid -f, "
				  "or use --no-wait-all"
				: "to leave them running without the lock, use --no-wait-all");
	if (s->status != 0)
		job_stop(&r->job, 0);
	return limit_ms;
}

/* Returns the milliseconds until it should be done again, at most limit_ms. */
static int check_health(struct run *r, int limit_ms)
{
	if (r->guard == NULL || r->guard->health.script == NULL)
		return limit_ms;
	if (r->job.shared->kill_at_ms != 0) {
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

static void report_survivor(struct run *r)
{
	int64_t now_ms = job_now(), kill_at_ms = r->job.shared->kill_at_ms;
	if (r->guard == NULL || kill_at_ms == 0 || now_ms < kill_at_ms)
		return;
	r->killed_ms = r->killed_ms ?: now_ms;
	int64_t pause_ms = r->survived_ms < SURVIVOR_MAX_MS ? r->survived_ms : SURVIVOR_MAX_MS;
	if (now_ms - r->killed_ms < r->survived_ms + (pause_ms ?: SURVIVOR_MIN_MS))
		return;
	r->survived_ms = now_ms - r->killed_ms;
	AUTO(procs_done) struct procs list = job_processes(&r->job);
	char who[80] = "a process of the command";
	if (list.count > 0)
		snprintf(who, sizeof who, "process %d (%s, state %c)", (int)list.items[0].pid,
			list.items[0].name, list.items[0].state);
	job_warn(r->job.app,
		"%s has not exited %lld s after SIGKILL; %s; check for a hung disk or mount, or reboot this host",
		who, (long long)r->survived_ms / 1000,
		r->guard->passed_on ? "the lock is lost, so another holder may be running"
				    : "the lock stays held until it does, so nobody can take over");
}

static void turn(struct run *r, int wait_ms)
{
	app_calm();
	if (app_turn(r->job.app, wait_ms, r->wake_fd) == NOT_ALLOWED && r->withdraw != NULL &&
		!r->login_refused) {
		r->login_refused = true;
		app_stopped(r->job.app, NOT_ALLOWED);
		job_stop(&r->job, 0);
	}
}

static void supervise(struct run *r)
{
	struct job *job = &r->job;
	struct job_shared *s = job->shared;
	for (;;) {
		job_signals_drain();
		job_reap(job);
		bool exited = s->pid[JOB_COMMAND] == 0, frozen = s->frozen;
		if (exited || frozen)
			turn(r, 0); /* the loss of the lock may still be unread */
		int wait_ms = publish_deadline(r);
		handle_signals(r);
		stop_if_needed(r, exited);
		wait_ms = job_survey(job, true, wait_ms);
		bool over = job_is_over(job); /* only now, since a stop can add to the job */
		bool wait_all = s->kill_at_ms != 0 ||
				(r->guard != NULL && r->guard->descendants != RUN_LEAVE);
		if (r->phase == QUIET && exited && (over || !wait_all))
			return;
		if (exited && !over)
			wait_ms = follow_descendants(r, wait_ms);
		wait_ms = check_health(r, wait_ms);
		wait_ms = job_enforce(job, r->phase == QUIET ? wait_ms : SOON_MS);
		report_survivor(r);
		if (frozen) {
			s->frozen = false;
			job_wake_helpers(job);
		}
		turn(r, wait_ms);
	}
}

static int cannot_start(struct app *a, const char *program, int error)
{
	return app_fail(a, FAILED, "cannot start %s: %s", program, strerror(error));
}

static int run_job(struct run *r, const struct job_command *command)
{
	struct app *a = r->job.app;
	struct job_shared *s = r->job.shared;
	if (app_interrupted() || app_told_to_end())
		return app_stopped(a, INTERRUPTED);
	s->pid[JOB_PANDO] = getpid();
	s->status = FAILED; /* if a helper is killed before it has started the command */
	s->deadline_ms = JOB_NEVER;
	publish_deadline(r);
	int error = job_helpers_start(&r->job, command);
	bool idle = a->idle;
	a->idle = true; /* the program may go on without servers */
	if (r->guard != NULL)
		health_check_init(&r->health, &r->guard->health, command);
	if (error == 0)
		supervise(r);
	if (error == 0 && r->guard != NULL && r->guard->names_daemons)
		name_daemons(r);
	job_kill_check(&r->job);
	a->idle = idle;
	app_calm();
	job_helpers_dismiss(&r->job);
	if (error != 0)
		return cannot_start(a, command->argv[0], error);
	bool sigint = r->ctrl_c || r->interrupted;
	if (r->guard != NULL) {
		r->guard->overdue = s->overdue;
		r->guard->interrupted = sigint;
	}
	if (sigint)
		app_pass_interrupt_on();
	if (r->was_cut_short && s->status == 0)
		return 128 + SIGTERM;
	return r->interrupted && s->command_killed ? INTERRUPTED : s->status;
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
	struct run_guard *guard = r.guard;
	out_flush(&a->out);
	out_flush(&a->err);
	struct job_shared *s =
		mmap(NULL, sizeof *s, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (s == MAP_FAILED)
		return cannot_start(a, argv[0], errno);
	r.job = (struct job){ .app = a,
		.shared = s,
		.guarded = guard != NULL,
		.grace_ms = guard != NULL ? guard->grace_ms : JOB_NEVER,
		.spares_daemons = guard != NULL && guard->spares_daemons,
		.group = getpgrp(),
		.session = getsid(0) };
	r.wake_fd =
		job_signals_begin(s->received[JOB_PANDO], guard != NULL ? &guard->forwarded : NULL);
	int status = r.wake_fd < 0 ? cannot_start(a, argv[0], errno)
				   : run_job(&r, &(struct job_command){ argv, env, count });
	if (r.wake_fd >= 0)
		job_signals_end();
	munmap(s, sizeof *s);
	return r.login_refused ? NOT_ALLOWED : status;
}

int run_program(struct app *a, char *const *argv, const char *const *env, size_t count,
	struct run_guard *guard)
{
	return run_with(a, argv, env, count, (struct run){ .guard = guard });
}

int run_service(struct app *a, char *const *argv, void (*withdraw)(void *arg), void *arg)
{
	return run_with(
		a, argv, NULL, 0, (struct run){ .withdraw = withdraw, .withdraw_arg = arg });
}
