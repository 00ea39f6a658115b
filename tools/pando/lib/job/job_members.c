#include "tools/pando/lib/job/job_members.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/job/job_signals.h"

enum {
	SURVEY_MIN_MS = 5,
	SURVEY_MS = 250,
	SURVEY_COST_SHARE = 100, /* a job of thousands of threads is walked less often */
	NOTICE_MS = 750          /* from a signal to the group until pando has acted on it */
};

enum { TIMED_OUT_STATUS = 124 }; /* of timeout(1) */

/* A note is a time, a flag and a session id in one word, since two supervisors may write at once. Linux's pids have 22
 * bits. */
enum { ID_BITS = 22, IS_STEP = 1 << ID_BITS, TIME_SHIFT = ID_BITS + 1 };
static pid_t noted_id(uint64_t note) { return (pid_t)(note & ((1U << ID_BITS) - 1)); }
static int64_t noted_ms(uint64_t note) { return (int64_t)(note >> TIME_SHIFT); }

/* J1: the job is among the descendants of the innermost helper */
pid_t job_innermost(const struct job *job)
{
	pid_t pid = 0;
	for (int role = JOB_WATCHDOG; role >= JOB_PANDO && pid == 0; role--)
		pid = job->shared->pid[role];
	return pid;
}

bool job_is_over(const struct job *job)
{
	const struct job_shared *s = job->shared;
	return s->empty || s->only_daemons[s->bound_since_ms != 0] ||
	       (!job->guarded && s->pid[JOB_COMMAND] == 0);
}

/* ---- Sessions ---- */

/* D5 */
static bool is_abandoned_step(const struct job_shared *s, uint64_t note)
{
	if (!(note & IS_STEP) || s->pid[JOB_COMMAND] != 0 || s->status == 0)
		return false;
	pid_t leader = noted_id(note);
	if ((getsid(leader) < 0 && errno == ESRCH) || proc_read(leader).state == 'Z')
		return true;
	bool was_cut_short =
		s->status == TIMED_OUT_STATUS ||
		(s->status > 128 && s->status < 128 + NSIG && s->status != 128 + SIGPIPE);
	return was_cut_short && noted_ms(note) >= s->seen_running_ms - NOTICE_MS;
}

static bool is_jobs_session(const struct job *job, pid_t id)
{
	const struct job_shared *s = job->shared;
	int64_t since_ms = s->bound_since_ms;
	if (id == job->session || s->sessions_overflow)
		return true;
	for (size_t i = 0; i < JOB_SESSIONS_MAX && s->sessions[i] != 0; i++) {
		uint64_t note = s->sessions[i];
		if (noted_id(note) == id && ((since_ms != 0 && noted_ms(note) >= since_ms) ||
						    is_abandoned_step(s, note)))
			return true;
	}
	return false;
}

/* Takes the session's own slot, or else the first free one, or else the oldest. */
static void note_session(struct job_shared *s, pid_t id, int64_t now_ms, bool may_be_step)
{
	size_t at;
	uint64_t old, fresh;
	do {
		at = 0;
		old = UINT64_MAX;
		for (size_t i = 0; i < JOB_SESSIONS_MAX && old != 0 && noted_id(old) != id; i++) {
			uint64_t note = s->sessions[i];
			if (note < old || noted_id(note) == id) {
				at = i;
				old = note;
			}
		}
		int64_t since_ms = s->bound_since_ms;
		if (noted_id(old) != id && since_ms != 0 && noted_ms(old) >= since_ms) {
			s->sessions_overflow = true;
			return;
		}
		fresh = (uint64_t)now_ms << TIME_SHIFT | (uint64_t)id;
		if (noted_id(old) == id &&
			((old & IS_STEP) || (may_be_step && noted_ms(old) < now_ms)))
			fresh |= IS_STEP;
	} while (!atomic_compare_exchange_strong(&s->sessions[at], &old, fresh));
}

/* `finds_steps`: this is one of the surveys of a running command, which are SURVEY_MS apart. */
static void note_sessions(const struct job *job, const struct procs *members, bool finds_steps)
{
	int64_t now_ms = job_now();
	if (finds_steps)
		job->shared->seen_running_ms = now_ms;
	for (size_t i = 0; i < members->count; i++) {
		pid_t id = getsid(members->items[i].pid);
		/* The middle process of a double fork stays in the daemon's session until it is reaped. */
		bool may_be_step = finds_steps && members->items[i].state != 'Z';
		if (id > 0 && id != job->session)
			note_session(job->shared, id, now_ms, may_be_step);
	}
}

/* ---- Processes ---- */

static bool is_sparing_watchdog(const struct proc *proc)
{
	char path[40], title[sizeof JOB_SPARING_TITLE] = "";
	(void)snprintf(path, sizeof path, "/proc/%d/cmdline", (int)proc->pid);
	int fd = job_is_nested_watchdog(proc) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0)
		return false;
	bool is_whole = read(fd, title, sizeof title) == (ssize_t)sizeof title;
	close(fd);
	return is_whole && memcmp(title, JOB_SPARING_TITLE, sizeof title) == 0;
}

/* D1. The watchdog of a nested pando adopts orphans too. It counts as their parent only if it guards them, as that of
 * elect does. */
static bool has_parent_in(const struct procs *members, const struct proc *proc)
{
	for (size_t i = members->count; i-- > 0;)
		if (members->items[i].pid == proc->parent)
			return !is_sparing_watchdog(&members->items[i]);
	return false;
}

static void sort_descendants(const struct job *job, struct procs *members, struct procs *daemons)
{
	pid_t root = job_innermost(job), command = job->shared->pid[JOB_COMMAND];
	AUTO(procs_done) struct procs all = procs_below(root);
	for (size_t i = 0; i < all.count; i++) {
		const struct proc *proc = &all.items[i];
		pid_t id = getsid(proc->pid);
		/* A daemon may never reap its zombies. A session that cannot be learnt counts as the job's. */
		bool is_gone = (id < 0 && errno == ESRCH) ||
			       (proc->state == 'Z' && proc->parent != root);
		if (!job->spares_daemons || proc->pid == command || has_parent_in(members, proc) ||
			(!is_gone && (id < 0 || is_jobs_session(job, id))))
			procs_add(members, *proc);
		else if (proc->parent == root && daemons != NULL)
			procs_add(daemons, *proc);
	}
}

struct procs job_processes(const struct job *job)
{
	struct procs list = { 0 };
	if (job->guarded && !job->shared->empty)
		sort_descendants(job, &list, NULL);
	pid_t command = job->shared->pid[JOB_COMMAND];
	if (list.count == 0 && command != 0)
		procs_add(&list, proc_read(command));
	return list;
}

struct procs job_daemons(const struct job *job)
{
	AUTO(procs_done) struct procs members = { 0 };
	AUTO(procs_done) struct procs daemons = { 0 };
	struct procs living = { 0 };
	if (job->spares_daemons && !job->shared->empty)
		sort_descendants(job, &members, &daemons);
	for (size_t i = 0; i < daemons.count; i++)
		if (daemons.items[i].state != 'Z')
			procs_add(&living, daemons.items[i]);
	return living;
}

void job_bind_sessions(struct job *job, bool was_hit)
{
	struct job_shared *s = job->shared;
	if (!job->spares_daemons)
		return;
	int64_t unset = 0, since_ms = job_now() - (was_hit ? s->survey_ms + NOTICE_MS : 0);
	atomic_compare_exchange_strong(&s->bound_since_ms, &unset, since_ms > 0 ? since_ms : 1);
	AUTO(procs_done) struct procs members = job_processes(job);
	note_sessions(job, &members, false);
}

/* ---- Watching them ---- */

static int64_t cpu_us(void)
{
	struct timespec t;
	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

static void survey(struct job *job)
{
	struct job_shared *s = job->shared;
	AUTO(procs_done) struct procs members = { 0 };
	AUTO(procs_done) struct procs daemons = { 0 };
	bool is_bound = s->bound_since_ms != 0, has_exited = s->pid[JOB_COMMAND] == 0;
	sort_descendants(job, &members, &daemons);
	if (!is_bound)
		note_sessions(job, &members, !has_exited);
	/* D4. If the walk shows no child at all, it has failed, and only J2 can end the job. */
	if (has_exited && members.count == 0 && daemons.count > 0) {
		s->only_daemons[is_bound] = true;
		job_signals_wake();
	}
}

int job_survey(struct job *job, bool news, int limit_ms)
{
	struct job_shared *s = job->shared;
	if (!job->spares_daemons || job_innermost(job) != getpid())
		return limit_ms;
	if (s->command_killed && s->bound_since_ms == 0)
		job_bind_sessions(job, true);
	if (job_is_over(job))
		return limit_ms;
	int64_t now_ms = job_now();
	bool has_exited = s->pid[JOB_COMMAND] == 0;
	job->survey_at_ms = job->survey_at_ms ?: now_ms + SURVEY_MS;
	if (now_ms >= job->survey_at_ms || (has_exited && news)) {
		int64_t began_us = cpu_us();
		survey(job);
		/* Nothing announces a setsid. It usually comes within moments of the command's exit. */
		job->exited_ms = has_exited ? job->exited_ms ?: now_ms : 0;
		int64_t pause_ms = SURVEY_MIN_MS + (now_ms - job->exited_ms) / 4;
		int64_t least_ms = (cpu_us() - began_us) * SURVEY_COST_SHARE / 1000;
		pause_ms = has_exited && pause_ms < SURVEY_MS ? pause_ms : SURVEY_MS;
		s->survey_ms = pause_ms > least_ms ? pause_ms : least_ms;
		job->survey_at_ms = now_ms + s->survey_ms;
	}
	int64_t wait_ms = job->survey_at_ms - now_ms;
	return wait_ms < limit_ms ? (int)wait_ms : limit_ms;
}
