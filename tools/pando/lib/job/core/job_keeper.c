/* What is done to a job's processes, and when. The keeper does it, and pando only repeats its SIGKILL. */
#include "tools/pando/lib/job/core/job_core_int.h"

enum {
	KILL_AGAIN_MS = 10,
	KEEPERS_LEAD_MS = 1000, /* before pando's SIGKILL, which must not overtake its SIGTERM */
	SURVEY_MIN_MS = 5,
	SURVEY_MS = 250,
	SURVEY_COST_SHARE = 100, /* a job of thousands of threads is walked less often */
	/* Only a parent is told that a process is suspended, so the keeper looks this often. It then waits as long
	 * again, since a program that handles Ctrl-Z has to restore the terminal first. */
	WATCH_MS = 250
};

void job_core_done(struct job_core *j)
{
	rt_free(j->actions);
	procs_done(&j->keeper.known);
	procs_done(&j->keeper.paused);
	procs_done(&j->keeper.signalled);
}

void job_act(struct job_core *j, enum job_verb verb, int value, const struct proc *proc)
{
	j->actions = rt_array_grow(j->actions, j->action_count, sizeof *j->actions);
	j->actions[j->action_count++] =
		(struct job_action){ verb, value, proc != NULL ? *proc : (struct proc){ 0 } };
}

enum job_role job_keeper(const struct job_shared *s)
{
	return s->pid[JOB_WATCHDOG] != 0  ? JOB_WATCHDOG
	       : s->pid[JOB_WITNESS] != 0 ? JOB_WITNESS
					  : JOB_PANDO;
}

bool job_is_over(const struct job_core *j)
{
	const struct job_shared *s = j->shared;
	return s->empty || s->only_daemons[s->bound_since_ms != 0] ||
	       (j->rules.kind == JOB_UNGUARDED && s->pid[JOB_COMMAND] == 0);
}

/* J6. A step may begin and end between two surveys, but then the command has reaped it, or we do. */
static void note_step(struct job_core *j, const struct proc *proc, bool has_ended, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	if (proc->pid == s->pid[JOB_COMMAND]) {
		if (proc->reaped <= j->keeper.reaped)
			return;
		j->keeper.reaped = proc->reaped;
		has_ended = true;
	}
	s->step_ms[false] = now_ms;
	if (has_ended || proc->group == j->rules.group)
		s->step_ms[true] = now_ms;
}

void job_exited(
	struct job_core *j, const struct proc *child, int status, bool was_killed, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	if (job_keeper(s) == j->role)
		note_step(j, child, true, now_ms);
	for (int role = JOB_WITNESS; role <= JOB_COMMAND; role++) {
		if (s->pid[role] != child->pid)
			continue;
		if (role == JOB_COMMAND) {
			s->command_killed = was_killed;
			s->status = status;
		} else {
			s->helper_killed = true;
		}
		s->pid[role] = 0;
	}
}

/* ---- Stopping ---- */

void job_stop(struct job_core *j, unsigned flags, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	int64_t unset = 0, never = JOB_NEVER, grace_ms = j->rules.grace_ms;
	bool has_deadline = !(flags & JOB_NO_DEADLINE) && j->rules.kind != JOB_UNGUARDED &&
			    grace_ms < JOB_NEVER - now_ms;
	int64_t kill_at_ms = has_deadline ? now_ms + grace_ms : JOB_NEVER;
	job_bind(j, flags & JOB_WAS_HIT, now_ms);
	/* Before the time of SIGKILL, so that the keeper cannot see that alone. */
	bool is_news =
		atomic_compare_exchange_strong(&s->stop, &(unsigned){ 0 }, flags | JOB_STOPS);
	is_news |= atomic_compare_exchange_strong(&s->kill_at_ms, &unset, kill_at_ms);
	if (has_deadline)
		is_news |= atomic_compare_exchange_strong(&s->kill_at_ms, &never, kill_at_ms);
	if (is_news)
		job_act(j, JOB_WAKE_HELPERS, 0, NULL);
}

void job_check_deadline(struct job_shared *s, int64_t now_ms)
{
	if (now_ms >= s->deadline_ms && !atomic_exchange(&s->overdue, true))
		s->kill_at_ms = now_ms;
}

/* When this supervisor is to send SIGKILL. */
static int64_t kill_due_ms(const struct job_core *j)
{
	const struct job_shared *s = j->shared;
	int64_t due_ms = s->kill_at_ms ?: JOB_NEVER;
	if (job_keeper(s) != j->role && !s->overdue && due_ms < JOB_NEVER - KEEPERS_LEAD_MS)
		due_ms += KEEPERS_LEAD_MS;
	return job_least(due_ms, s->deadline_ms);
}

/* False if it is the watchdog of a nested pando, which has its own deadline to keep, and exits with its job. */
static bool send(struct job_core *j, const struct proc *proc, int sig)
{
	if (sig != SIGKILL && proc->nested != PROC_ORDINARY)
		return false;
	job_act(j, JOB_SEND, sig, proc);
	return true;
}

static void send_once(struct job_core *j, const struct proc *proc, int sig, bool group_has_it)
{
	/* A signal to the group skips those that the sender may not signal; 0 finds and reports them. */
	bool has_it = group_has_it && proc->group == j->rules.group;
	if (!has_it || sig == SIGTERM)
		send(j, proc, has_it ? 0 : sig);
}

/* To the command or, once that has exited, to the orphans that it has left. */
static void forward(struct job_core *j, const struct proc *proc)
{
	const struct job_shared *s = j->shared;
	pid_t command = s->pid[JOB_COMMAND];
	if (command != 0 ? proc->pid != command : proc->parent != s->pid[j->role])
		return;
	for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++)
		for (int group_has_it = 0; group_has_it <= 1; group_has_it++)
			if (j->keeper.due.forward[group_has_it] & JOB_BIT(sig))
				send_once(j, proc, sig, group_has_it);
}

/* J5. What is forked after the stop is the job's cleanup. A hidden child, though, appears only when we adopt it. */
static void terminate(struct job_core *j, const struct proc *proc)
{
	const struct job_shared *s = j->shared;
	struct job_keeper *k = &j->keeper;
	if (k->has_terminated && (proc->parent != s->pid[j->role] || proc->state != '?' ||
					 procs_find(&k->signalled, proc->pid) != NULL))
		return;
	procs_add(&k->signalled, *proc);
	if (proc->nested != PROC_ORDINARY)
		job_act(j, JOB_SEND, JOB_SWEEP_SIGNAL, proc);
	/* The kernel has sent the command SIGTERM if the watchdog has died. */
	if (j->role == JOB_WATCHDOG || proc->pid != s->pid[JOB_COMMAND])
		send_once(j, proc, SIGTERM, k->due.stop & JOB_GROUP_HAS_IT);
	if (proc->state == 'T')
		send(j, proc, k->due.stop & JOB_LOCK_PASSED_ON ? SIGKILL : SIGCONT);
}

/* ---- Suspension (J4) ---- */

/* `fg` resumes the whole group before pando can have looked at the lock, so being suspended is not enough. */
static void freeze(struct job_core *j, const struct proc *proc)
{
	if (proc->state == 'T')
		job_act(j, JOB_SEIZE, 0, proc);
	else if (send(j, proc, SIGSTOP) && procs_find(&j->keeper.paused, proc->pid) == NULL)
		procs_add(&j->keeper.paused, *proc);
}

/* Resumes children first, so that a shell within the job does not find them suspended. */
static void thaw(struct job_core *j, const struct procs *table)
{
	for (size_t i = table->count; i-- > 0;)
		if (procs_find(&j->keeper.paused, table->items[i].pid) != NULL)
			send(j, &table->items[i], SIGCONT);
	procs_done(&j->keeper.paused);
	j->keeper.holds = false;
}

/* ---- A turn ---- */

static void read_orders(struct job_core *j, const struct job_news *news)
{
	struct job_shared *s = j->shared;
	struct job_keeper *k = &j->keeper;
	struct job_duties *due = &k->due;
	if (news->pando == JOB_PANDO_GONE) /* its whole group may have been killed */
		job_stop(j, JOB_WAS_HIT, news->now_ms);
	due->has_exited = s->pid[JOB_COMMAND] == 0;
	if (s->command_killed)
		job_bind(j, true, news->now_ms);
	due->stop = s->stop;
	due->names = atomic_exchange(&s->names_rest, false);
	for (int i = 0; i <= 1; i++)
		due->forward[i] = atomic_exchange(&s->forward[i], 0);
	k->survey_at_ms = k->survey_at_ms ?: news->now_ms + SURVEY_MS;
	due->surveys = job_spares_daemons(j) &&
		       (news->now_ms >= k->survey_at_ms || (due->has_exited && news->was_woken));
	bool is_suspended = news->pando == JOB_PANDO_SUSPENDED && j->rules.kind != JOB_UNGUARDED;
	k->suspended_ms = is_suspended ? k->suspended_ms ?: news->now_ms : 0;
	due->freezes = is_suspended && news->now_ms - k->suspended_ms >= WATCH_MS;
}

bool job_wake(struct job_core *j, const struct job_news *news)
{
	struct job_shared *s = j->shared;
	struct job_keeper *k = &j->keeper;
	struct job_duties *due = &k->due;
	/* Read first, since pando clears it only after it has given its orders. */
	bool may_thaw = news->pando == JOB_PANDO_GONE ||
			(news->pando == JOB_PANDO_RUNS && !s->frozen);
	bool keeps = job_keeper(s) == j->role && !s->dismissed;
	*due = (struct job_duties){ .round = news->round };
	if ((keeps || j->role == JOB_PANDO) && !job_is_over(j)) {
		job_check_deadline(s, news->now_ms);
		due->kills = news->now_ms >= kill_due_ms(j);
	}
	if (keeps)
		read_orders(j, news);
	if (due->kills)
		job_bind(j, false, news->now_ms);
	due->is_bound = s->bound_since_ms != 0;
	due->thaws = k->holds && (may_thaw || s->dismissed) && !s->overdue;
	bool has_work = due->stop != 0 || due->forward[0] != 0 || due->forward[1] != 0 ||
			due->names || due->surveys || due->freezes || due->kills ||
			(keeps && due->is_bound && !k->has_bound) ||
			(keeps && j->rules.kind == JOB_ITEM && due->round != s->answered[j->role]);
	due->looks = has_work && !job_is_over(j);
	return due->looks || due->thaws;
}

/* Returns the number of members. */
static size_t survey(struct job_core *j, struct procs *table, int64_t now_ms)
{
	struct job_keeper *k = &j->keeper;
	const struct job_duties *due = &k->due;
	/* Once sessions are bound, a note binds. That is for those that get a signal, not for a daemon in passing. */
	bool notes = due->is_bound
			     ? due->kills || !k->has_bound || (due->stop != 0 && !k->has_terminated)
			     : due->surveys;
	size_t members =
		notes ? job_note_sessions(j, table, !due->is_bound && !due->has_exited, now_ms)
		      : job_sort(j, table);
	if (!job_spares_daemons(j) || job_keeper(j->shared) != j->role)
		return members;
	k->has_bound = due->is_bound;
	job_remember(j, table);
	bool is_undecided = false;
	for (size_t i = 0; i < table->count; i++) {
		is_undecided |= table->items[i].tie == PROC_UNDECIDED;
		if (table->items[i].is_member)
			note_step(j, &table->items[i], false, now_ms);
	}
	/* D4. If the walk shows no child at all, it has failed, and only J2 can end the job. */
	if (due->has_exited && members == 0 && !is_undecided && table->count > 0) {
		j->shared->only_daemons[due->is_bound] = true;
		job_act(j, JOB_WAKE_PANDO, 0, NULL);
	}
	return members;
}

static void plan_survey(struct job_core *j, int64_t cost_us, int64_t now_ms)
{
	struct job_keeper *k = &j->keeper;
	/* Nothing announces a setsid. It usually comes within moments of the command's exit. */
	k->exited_ms = k->due.has_exited ? k->exited_ms ?: now_ms : 0;
	int64_t pause_ms = k->exited_ms != 0 ? SURVEY_MIN_MS + (now_ms - k->exited_ms) / 4
					     : SURVEY_MS;
	int64_t least_ms = cost_us * SURVEY_COST_SHARE / 1000;
	pause_ms = job_least(pause_ms, SURVEY_MS);
	j->shared->survey_ms = pause_ms > least_ms ? pause_ms : least_ms;
	k->survey_at_ms = now_ms + j->shared->survey_ms;
}

static void act_on_table(struct job_core *j, struct procs *table, int64_t now_ms)
{
	struct job_keeper *k = &j->keeper;
	const struct job_duties *due = &k->due;
	if (survey(j, table, now_ms) > 0 && due->names)
		job_act(j, JOB_NAME_REST, 0, NULL);
	if (due->freezes) {
		j->shared->frozen = k->holds = true;
		job_act(j, JOB_WAKE_PANDO, 0, NULL);
	}
	/* Parents first: a script whose step is ended would otherwise begin the next one. */
	for (size_t i = 0; i < table->count; i++) {
		const struct proc *proc = &table->items[i];
		if (!proc->is_member)
			continue;
		forward(j, proc);
		if (due->stop != 0 && !j->shared->overdue)
			terminate(j, proc);
		if (due->kills)
			send(j, proc, SIGKILL);
		else if (due->freezes)
			freeze(j, proc);
	}
	k->has_terminated = due->stop != 0;
}

int job_keep(struct job_core *j, struct procs *table, int64_t cost_us, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	const struct job_duties *due = &j->keeper.due;
	if (due->looks)
		act_on_table(j, table, now_ms);
	if (due->looks && due->surveys)
		plan_survey(j, cost_us, now_ms);
	if (due->thaws)
		thaw(j, table);
	s->answered[j->role] = due->round;
	bool keeps = job_keeper(s) == j->role;
	if (j->rules.kind == JOB_UNGUARDED || job_is_over(j) || (!keeps && j->role != JOB_PANDO))
		return -1;
	/* Repeat soon for processes that were being forked, then less often for unkillable ones. */
	int64_t wait_ms = kill_due_ms(j) - now_ms;
	if (due->kills)
		wait_ms = KILL_AGAIN_MS + (wait_ms < 0 ? -wait_ms / 8 : 0);
	if (!s->overdue) /* J3 */
		wait_ms = job_least(wait_ms, s->deadline_ms - now_ms);
	if (keeps && job_spares_daemons(j))
		wait_ms = job_least(wait_ms, j->keeper.survey_at_ms - now_ms);
	return wait_ms < 0 ? 0 : (int)job_least(wait_ms, keeps ? WATCH_MS : INT32_MAX);
}
