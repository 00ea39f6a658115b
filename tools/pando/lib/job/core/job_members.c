/* Which of a command's descendants are its job, and which are daemons.
 *
 * A backup that runs gpg leaves gpg-agent behind, and a deployment leaves nginx. Neither is work that the lock guards,
 * and both have said so to the kernel. So for a task:
 *
 * D1  A process that has left the job's session, and whose parent has exited, is a daemon, and so are its descendants
 *     outside that session. Everything else is the job, also the child of a living sudo, which has its own session.
 * D2  Stopping the job ends parents, which must not turn their children into daemons. So before any signal is sent,
 *     every session in which the job has a process is bound: from then on it counts as the job's own.
 * D3  A signal to the process group ends parents before a supervisor can act. So the keeper keeps noting the job's
 *     sessions, and such a signal also binds those of the last moments, as if it had come a little earlier.
 * D4  Only the keeper declares that nothing but daemons is left. Every process of the job descends from one of its
 *     children, and only it removes those, so its walk of /proc cannot miss them all.
 * D5  A session in which two surveys have found the job is a step's; a daemon that forks and detaches is not seen so.
 *     It counts as the job's own if the command's status tells of a timeout or a signal, and it was part of the job
 *     until the last moments. So it does after any failure if its leader is gone, and has failed too or the
 *     kernel has not told how it ended.
 * D6  The job may end a parent itself, as `timeout su -c ...` does, and so orphan work that never meant to detach. An
 *     orphan is work, and no daemon, if a signal other than SIGPIPE has ended an ancestor that it had in the job at its
 *     last survey. Of one that no survey has seen, only the session's leader is known to be an ancestor. */
#include "schema/runtime/rt_assert.h"
#include "tools/pando/lib/job/core/job_core_int.h"

enum { TIMED_OUT_STATUS = 124 }; /* of timeout(1) */

/* A note is a time, flags and a session id in one word, since two supervisors may write at once. Linux's pids have 22
 * bits. */
enum {
	ID_BITS = 22,
	IS_STEP = 1 << ID_BITS,
	LEADER_IS_EXCUSED = 2 << ID_BITS,
	TIME_SHIFT = ID_BITS + 2
};
static pid_t noted_id(uint64_t note) { return (pid_t)(note & ((1U << ID_BITS) - 1)); }
static int64_t noted_ms(uint64_t note) { return (int64_t)(note >> TIME_SHIFT); }

static bool is_alive(const struct procs *table, pid_t pid)
{
	const struct proc *proc = procs_find(table, pid);
	return proc != NULL && proc->state != 'Z';
}

/* ---- Sessions ---- */

/* D5 */
static bool is_abandoned_step(const struct job_shared *s, const struct procs *table, uint64_t note)
{
	if (!(note & IS_STEP) || s->pid[JOB_COMMAND] != 0 || s->status == 0)
		return false;
	if (!(note & LEADER_IS_EXCUSED) && !is_alive(table, noted_id(note)))
		return true;
	int sig = s->status - 128;
	bool was_cut_short = s->status == TIMED_OUT_STATUS ||
			     (sig > 0 && sig <= JOB_SIGNAL_MAX && sig != SIGPIPE);
	return was_cut_short && noted_ms(note) >= s->seen_running_ms - JOB_NOTICE_MS;
}

/* A session that cannot be learnt counts as the job's. */
static bool is_own_session(const struct job_core *j, pid_t id)
{
	return id == j->rules.session || id == 0;
}

static bool is_jobs_session(const struct job_core *j, const struct procs *table, pid_t id)
{
	const struct job_shared *s = j->shared;
	int64_t since_ms = s->bound_since_ms;
	if (is_own_session(j, id) || s->sessions_overflow)
		return true;
	for (size_t i = 0; i < JOB_SESSIONS_MAX && s->sessions[i] != 0; i++) {
		uint64_t note = s->sessions[i];
		if (noted_id(note) == id && ((since_ms != 0 && noted_ms(note) >= since_ms) ||
						    is_abandoned_step(s, table, note)))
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
		bool is_bound = since_ms != 0 && noted_ms(old) >= since_ms;
		if (is_bound) {
			s->sessions_overflow |= noted_id(old) != id;
			return;
		}
		fresh = (uint64_t)now_ms << TIME_SHIFT | (uint64_t)id;
		if (noted_id(old) == id)
			fresh |= (old & (IS_STEP | LEADER_IS_EXCUSED)) |
				 (may_be_step && noted_ms(old) < now_ms ? IS_STEP : 0);
	} while (!atomic_compare_exchange_strong(&s->sessions[at], &old, fresh));
}

size_t job_note_sessions(struct job_core *j, struct procs *table, bool finds_steps, int64_t now_ms)
{
	size_t count = job_sort(j, table), noted = 0;
	if (finds_steps)
		j->shared->seen_running_ms = now_ms;
	/* A session that gets bound can bring in processes whose children are in others. */
	for (; noted < count; count = job_sort(j, table)) {
		noted = count;
		for (size_t i = 0; i < table->count; i++) {
			const struct proc *proc = &table->items[i];
			/* The middle process of a double fork stays in the daemon's session until it is reaped. */
			if (proc->is_member && !is_own_session(j, proc->session))
				note_session(j->shared, proc->session, now_ms,
					finds_steps && proc->state != 'Z');
		}
	}
	return count;
}

void job_bind(struct job_core *j, bool was_hit, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	int64_t unset = 0, since_ms = now_ms - (was_hit ? s->survey_ms + JOB_NOTICE_MS : 0);
	if (job_spares_daemons(j))
		atomic_compare_exchange_strong(
			&s->bound_since_ms, &unset, since_ms > 0 ? since_ms : 1);
}

/* ---- Orphans (D6) ---- */

void job_ended(struct job_core *j, pid_t pid, int sig, bool has_failed)
{
	struct job_shared *s = j->shared;
	struct proc *known = procs_find(&j->keeper.known, pid);
	ASSERT(known != NULL);
	known->end = sig < 0                      ? PROC_UNTRACED
		     : sig == 0 || sig == SIGPIPE ? PROC_EXITED
						  : PROC_KILLED;
	bool is_excused = sig >= 0 && !has_failed; /* D6 judges a signal */
	for (size_t i = 0; is_excused && i < JOB_SESSIONS_MAX && s->sessions[i] != 0; i++)
		if (noted_id(s->sessions[i]) == pid)
			s->sessions[i] |= LEADER_IS_EXCUSED;
}

/* The nearest ancestor whose end may have orphaned it, or 0. */
static pid_t lost_ancestor(
	const struct procs *known, const struct procs *table, const struct proc *orphan)
{
	const struct proc *last = procs_find(known, orphan->pid);
	return last != NULL ? last->parent : is_alive(table, orphan->session) ? 0 : orphan->session;
}

/* The kernel tells of an end only once the process is reaped, which su leaves undone for two seconds. Ancestors above
 * that one count at first sight only: their later end has orphaned nothing. */
static enum proc_tie tie_of(
	const struct procs *known, const struct procs *table, const struct proc *orphan)
{
	const struct proc *last = procs_find(known, orphan->pid);
	if (last != NULL && last->tie == PROC_WORK)
		return PROC_WORK;
	const struct proc *lost = procs_find(known, lost_ancestor(known, table, orphan)),
			  *up = lost;
	size_t steps = last != NULL && last->tie == PROC_UNDECIDED ? 1 : known->count;
	for (; steps > 0 && up != NULL && up->is_member;
		steps--, up = procs_find(known, up->parent))
		if (up->end == PROC_KILLED)
			return PROC_WORK;
	bool is_pending = lost != NULL && lost->is_member && lost->end == PROC_UNREAPED;
	return is_pending ? PROC_UNDECIDED : PROC_ORPHAN;
}

/* A walk can miss a process, so only one that has ended is forgotten, and not while it is another's ancestor. */
static bool is_needed(const struct procs *known, const struct procs *table, const struct proc *proc)
{
	if (proc->end == PROC_UNREAPED || procs_find(table, proc->pid) != NULL)
		return true;
	for (size_t i = 0; i < known->count; i++)
		if (known->items[i].parent == proc->pid)
			return true;
	return false;
}

void job_remember(struct job_core *j, const struct procs *table)
{
	struct procs *known = &j->keeper.known;
	for (size_t i = 0; i < table->count; i++) {
		struct proc now = table->items[i], *last = procs_find(known, now.pid);
		if (now.tie != PROC_CHILD)
			now.parent = now.tie == PROC_UNDECIDED ? lost_ancestor(known, table, &now)
							       : 0;
		if (last != NULL) {
			/* An adopted zombie is no daemon, and its end is still to be heard of. */
			now.is_member |= last->is_member && now.state == 'Z' &&
					 now.tie != PROC_CHILD;
			now.end = last->end;
			*last = now;
		} else if (now.is_member || now.tie != PROC_CHILD) {
			job_act(j, JOB_WATCH, 0, procs_add(known, now));
		}
	}
	for (size_t i = known->count; i-- > 0;)
		if (!is_needed(known, table, &known->items[i]))
			known->items[i] = known->items[--known->count];
}

/* ---- Processes ---- */

/* D1. The watchdog of a nested pando adopts orphans too. It counts as their parent only if it guards them. */
static void sort_one(const struct job_core *j, const struct procs *table, struct proc *proc)
{
	const struct proc *parent = procs_find(table, proc->parent);
	bool is_guarded = parent != NULL && parent->is_member;
	if (parent == NULL || (is_guarded && parent->nested == PROC_TASKS_WATCHDOG))
		proc->tie = is_own_session(j, proc->session)
				    ? PROC_ORPHAN
				    : tie_of(&j->keeper.known, table, proc);
	/* A daemon may never reap its zombies. */
	bool is_gone = parent != NULL && proc->state == 'Z';
	proc->is_member = (is_guarded && proc->tie == PROC_CHILD) || proc->tie == PROC_WORK ||
			  (!is_gone && is_jobs_session(j, table, proc->session));
}

size_t job_sort(const struct job_core *j, struct procs *table)
{
	size_t count = 0;
	for (size_t i = 0; i < table->count; i++) {
		struct proc *proc = &table->items[i];
		proc->tie = PROC_CHILD;
		proc->is_member = true;
		if (job_spares_daemons(j) && proc->pid != j->shared->pid[JOB_COMMAND])
			sort_one(j, table, proc);
		count += proc->is_member;
	}
	return count;
}
