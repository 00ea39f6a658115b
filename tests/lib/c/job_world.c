#include "tests/lib/c/job_world.h"

#include "schema/runtime/rt_assert.h"

static bool is_supervisor(pid_t pid) { return pid >= PID_PANDO && pid <= PID_WATCHDOG; }

static void wake(struct job_world *w, pid_t pid)
{
	if (is_supervisor(pid))
		w->supervisors[pid - PID_PANDO].is_woken = true;
}

/* ---- The kernel ---- */

bool job_world_is_alive(const struct job_world *w, pid_t pid)
{
	return w->processes[pid].proc.state == 'S' || w->processes[pid].proc.state == 'T';
}

pid_t job_world_fork(struct job_world *w, pid_t parent)
{
	ASSERT(w->next_pid < PID_MAX && job_world_is_alive(w, parent));
	const struct proc *from = &w->processes[parent].proc;
	w->processes[w->next_pid].proc = (struct proc){ .pid = w->next_pid,
		.parent = parent,
		.group = from->group,
		.session = from->session,
		.state = 'S' };
	return w->next_pid++;
}

void job_world_reap(struct job_world *w, pid_t parent)
{
	for (pid_t pid = PID_PANDO; pid < w->next_pid; pid++) {
		struct world_process *child = &w->processes[pid];
		if (child->proc.parent != parent || child->proc.state != 'Z')
			continue;
		if (is_supervisor(parent))
			job_exited(&w->supervisors[parent - PID_PANDO].core, &child->proc,
				child->status, child->signal != 0, w->now_ms);
		child->proc.state = 0;
		w->processes[parent].proc.reaped++;
	}
}

static void notify_parent(struct job_world *w, pid_t parent)
{
	wake(w, parent);
	if (!is_supervisor(parent) && !w->processes[parent].is_lazy &&
		w->processes[parent].proc.state == 'S')
		job_world_reap(w, parent);
}

static void release_seized(struct job_world *w)
{
	for (pid_t pid = PID_COMMAND; pid < w->next_pid; pid++) {
		struct world_process *p = &w->processes[pid];
		bool resumes = p->is_seized && p->was_continued;
		p->is_seized = p->was_continued = false;
		if (resumes)
			job_world_kill(w, pid, SIGCONT);
	}
}

static void end(struct job_world *w, pid_t pid, int status, int sig)
{
	struct world_process *p = &w->processes[pid];
	p->proc.state = 'Z';
	p->status = status;
	p->signal = sig;
	pid_t adopter = p->proc.parent;
	while (adopter > PID_WATCHDOG && w->processes[adopter].proc.nested == PROC_ORDINARY)
		adopter = w->processes[adopter].proc.parent;
	for (pid_t child = PID_PANDO; child < w->next_pid; child++) {
		if (w->processes[child].proc.parent != pid || w->processes[child].proc.state == 0)
			continue;
		w->processes[child].proc.parent = adopter;
		if (w->processes[child].proc.state == 'Z')
			notify_parent(w, adopter);
	}
	notify_parent(w, p->proc.parent);
	if (is_supervisor(pid) && w->supervisors[pid - PID_PANDO].core.keeper.holds)
		release_seized(w);
	if (pid == PID_WATCHDOG) /* PR_SET_PDEATHSIG */
		job_world_kill(w, PID_COMMAND, SIGTERM);
	for (pid_t helper = PID_WITNESS; pid == PID_PANDO && helper <= PID_WATCHDOG; helper++)
		wake(w, helper);
}

void job_world_exit(struct job_world *w, pid_t pid, int status)
{
	ASSERT(w->processes[pid].proc.state == 'S');
	end(w, pid, status, 0);
}

static void resume(struct job_world *w, pid_t pid)
{
	struct world_process *p = &w->processes[pid];
	p->was_continued = p->is_seized;
	if (p->is_seized)
		return;
	p->proc.state = 'S';
	notify_parent(w, pid);
	if (is_supervisor(pid))
		return;
	uint64_t pending = p->pending;
	p->pending = 0;
	for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++)
		if (pending & JOB_BIT(sig))
			job_world_kill(w, pid, sig);
}

void job_world_kill(struct job_world *w, pid_t pid, int sig)
{
	struct world_process *p = &w->processes[pid];
	bool is_helper = pid == PID_WITNESS || pid == PID_WATCHDOG;
	if (!job_world_is_alive(w, pid) || sig == 0 || (sig == SIGURG && !is_helper) ||
		(sig == SIGTSTP && is_helper))
		return;
	if (sig == SIGCONT) {
		resume(w, pid);
	} else if (sig == SIGSTOP || sig == SIGTSTP) {
		p->proc.state = 'T';
		p->was_continued = false;
		wake(w, p->proc.parent);
	} else if (sig != SIGKILL && (is_supervisor(pid) || p->proc.state == 'T')) {
		p->pending |= JOB_BIT(sig);
		wake(w, pid);
	} else if (sig == SIGKILL || !(p->catches & JOB_BIT(sig))) {
		end(w, pid, 128 + sig, sig);
	}
}

void job_world_kill_group(struct job_world *w, int sig)
{
	for (pid_t pid = PID_PANDO; pid < w->next_pid; pid++)
		if (w->processes[pid].proc.group == PID_PANDO)
			job_world_kill(w, pid, sig);
}

void job_world_kill_each(struct job_world *w, int sig)
{
	for (pid_t pid = PID_PANDO; pid < w->next_pid; pid++)
		job_world_kill(w, pid, sig);
}

void job_world_end_lock(struct job_world *w, bool passed_on)
{
	w->is_over = true;
	w->passed_on |= passed_on;
	wake(w, PID_PANDO);
}

/* ---- The supervisors ---- */

void job_world_init(struct job_world *w, struct job_rules rules)
{
	*w = (struct job_world){ .next_pid = PID_PANDO,
		.now_ms = WORLD_START_MS,
		.expiry_ms = WORLD_START_MS + WORLD_SESSION_MS };
	rules.group = PID_PANDO;
	rules.session = PID_INIT;
	w->processes[PID_INIT].proc = (struct proc){
		.pid = PID_INIT, .group = PID_PANDO, .session = PID_INIT, .state = 'S'
	};
	for (int role = JOB_PANDO; role <= JOB_COMMAND; role++)
		w->shared.pid[role] = job_world_fork(w, PID_INIT + role);
	w->processes[PID_WATCHDOG].proc.group = w->processes[PID_WATCHDOG].proc.session =
		PID_WATCHDOG;
	w->shared.deadline_ms = rules.kind == JOB_UNGUARDED ? JOB_NEVER : w->expiry_ms;
	for (int role = JOB_PANDO; role < JOB_COMMAND; role++)
		w->supervisors[role] = (struct world_supervisor){
			.core = { .rules = rules, .shared = &w->shared, .role = role },
			.is_woken = true
		};
}

void job_world_done(struct job_world *w)
{
	for (int role = JOB_PANDO; role < JOB_COMMAND; role++) {
		job_core_done(&w->supervisors[role].core);
		procs_done(&w->supervisors[role].table);
	}
}

static void reap_children(struct job_world *w, pid_t self)
{
	job_world_reap(w, self);
	bool has_children = false;
	for (pid_t pid = PID_PANDO; pid < w->next_pid; pid++) {
		if (w->processes[pid].proc.parent != self || w->processes[pid].proc.state == 0)
			continue;
		has_children = true;
		if (is_supervisor(pid) && w->processes[pid].proc.state == 'T')
			job_world_kill(w, pid, SIGCONT);
	}
	w->shared.empty |= !has_children;
}

/* False once the lock is released. */
static bool hold(struct job_world *w, struct world_supervisor *s)
{
	if (!w->is_cut_off && w->now_ms < w->expiry_ms)
		w->expiry_ms = w->now_ms + WORLD_SESSION_MS;
	bool is_guarded = s->core.rules.kind != JOB_UNGUARDED;
	const struct job_lock lock = { .has_exited = w->shared.pid[JOB_COMMAND] == 0,
		.was_frozen = w->shared.frozen,
		.left_ms = (is_guarded ? w->expiry_ms : JOB_NEVER) - w->now_ms,
		.is_over = w->is_over,
		.passed_on = w->passed_on };
	w->ending |= job_take_signals(&s->core, w->now_ms);
	int wait_ms = job_hold(&s->core, &lock, w->now_ms);
	s->due_ms = w->now_ms + wait_ms;
	if (wait_ms >= 0)
		return true;
	w->is_released = true;
	w->status = job_status(&s->core);
	w->observe(w, JOB_PANDO, NULL);
	job_world_kill(w, PID_WITNESS, SIGKILL);
	w->shared.dismissed = true;
	job_world_exit(w, PID_PANDO, w->status);
	return false;
}

static void add_to_table(const struct job_world *w, struct procs *table, pid_t pid)
{
	struct proc *proc = procs_add(table, w->processes[pid].proc);
	if (w->processes[pid].is_hidden)
		proc->state = '?';
}

static void list_children(const struct job_world *w, struct procs *table, pid_t parent)
{
	for (pid_t pid = PID_PANDO; pid < w->next_pid; pid++) {
		const struct world_process *p = &w->processes[pid];
		if (p->proc.parent == parent && p->proc.state != 0 &&
			!(p->is_hidden && w->processes[parent].is_hidden))
			add_to_table(w, table, pid);
	}
}

static void begin_turn(struct job_world *w, struct world_supervisor *s, pid_t self)
{
	char pando = w->processes[PID_PANDO].proc.state;
	const struct job_news news = { .now_ms = w->now_ms,
		.was_woken = s->is_woken || self == PID_PANDO,
		.round = w->shared.round,
		.pando = pando == 'S'   ? JOB_PANDO_RUNS
			 : pando == 'T' ? JOB_PANDO_SUSPENDED
					: JOB_PANDO_GONE };
	s->is_woken = false;
	s->is_leaving = w->shared.dismissed;
	s->due_ms = JOB_NEVER;
	w->shared.received[s->core.role] |= w->processes[self].pending;
	w->processes[self].pending = 0;
	reap_children(w, self);
	if (self == PID_PANDO && !hold(w, s))
		return;
	s->phase = job_wake(&s->core, &news) ? WORLD_WALKING : WORLD_DECIDING;
	s->done = 0;
	if (s->phase == WORLD_WALKING && s->core.rules.kind != JOB_UNGUARDED)
		list_children(w, &s->table, w->shared.pid[job_keeper(&w->shared)]);
	s->wakes_pando = news.was_woken && self != PID_PANDO;
	s->is_alone = news.pando == JOB_PANDO_GONE;
}

static void walk(struct job_world *w, struct world_supervisor *s)
{
	if (s->done < s->table.count) {
		list_children(w, &s->table, s->table.items[s->done++].pid);
		return;
	}
	if (w->shared.pid[JOB_COMMAND] != 0 && procs_find(&s->table, PID_COMMAND) == NULL)
		add_to_table(w, &s->table, PID_COMMAND);
	for (pid_t pid = PID_PANDO; pid < w->next_pid; pid++) {
		const struct world_process *p = &w->processes[pid];
		if (s->watches[pid] == WORLD_UNWATCHED ||
			(s->watches[pid] == WORLD_WATCHED && p->proc.state != 0))
			continue;
		job_ended(&s->core, pid, s->watches[pid] == WORLD_MISSED ? -1 : p->signal,
			p->signal == 0 && p->status != 0);
		s->watches[pid] = WORLD_UNWATCHED;
	}
	s->phase = WORLD_DECIDING;
}

static void perform(
	struct job_world *w, struct world_supervisor *s, const struct job_action *action)
{
	struct world_process *p = &w->processes[action->proc.pid];
	w->observe(w, s->core.role, action);
	if (action->verb == JOB_SEND && !p->is_foreign)
		job_world_kill(w, p->proc.pid, action->value);
	if (action->verb == JOB_SEIZE && !p->is_foreign && job_world_is_alive(w, p->proc.pid)) {
		p->was_continued |= p->proc.state == 'S';
		p->is_seized = true;
		p->proc.state = 'T';
	}
	if (action->verb == JOB_WATCH)
		s->watches[p->proc.pid] = w->is_old_kernel || p->proc.state == 0 ? WORLD_MISSED
										 : WORLD_WATCHED;
	if (action->verb == JOB_WAKE_PANDO)
		wake(w, PID_PANDO);
	for (pid_t pid = PID_WITNESS; action->verb == JOB_WAKE_HELPERS && pid <= PID_WATCHDOG;
		pid++)
		wake(w, pid);
}

static void end_turn(struct job_world *w, struct world_supervisor *s, pid_t self)
{
	s->core.action_count = 0;
	procs_done(&s->table);
	s->phase = WORLD_IDLE;
	if (job_keeper(&w->shared) == s->core.role && !s->core.keeper.holds)
		release_seized(w);
	if (s->wakes_pando)
		wake(w, PID_PANDO);
	if (s->is_leaving || (s->is_alone && job_is_over(&s->core)))
		job_world_exit(w, self, 0);
}

bool job_world_step(struct job_world *w, enum job_role role)
{
	struct world_supervisor *s = &w->supervisors[role];
	pid_t self = PID_PANDO + (pid_t)role;
	if (w->processes[self].proc.state != 'S' ||
		(s->phase == WORLD_IDLE && !s->is_woken && w->now_ms < s->due_ms))
		return false;
	if (s->phase == WORLD_IDLE) {
		begin_turn(w, s, self);
	} else if (s->phase == WORLD_WALKING) {
		walk(w, s);
	} else if (s->phase == WORLD_DECIDING) {
		int wait_ms = job_keep(&s->core, &s->table, w->walk_cost_us, w->now_ms);
		if (wait_ms >= 0 && w->now_ms + wait_ms < s->due_ms)
			s->due_ms = w->now_ms + wait_ms;
		s->phase = WORLD_ACTING;
		s->done = 0;
	} else if (s->done < s->core.action_count) {
		perform(w, s, &s->core.actions[s->done++]);
	} else {
		end_turn(w, s, self);
	}
	return true;
}

void job_world_pass(struct job_world *w, int64_t ms)
{
	enum { STEPS_MAX = 100000 }; /* at one time; more would be a busy loop */
	for (int64_t until_ms = w->now_ms + ms, steps = 0;;) {
		int64_t next_ms = until_ms;
		bool is_idle = true;
		for (int role = JOB_WATCHDOG; role >= JOB_PANDO; role--) {
			for (; job_world_step(w, role); is_idle = false)
				ASSERT(++steps < STEPS_MAX);
			if (w->processes[PID_PANDO + role].proc.state == 'S' &&
				w->supervisors[role].due_ms < next_ms)
				next_ms = w->supervisors[role].due_ms;
		}
		if (is_idle && w->now_ms == until_ms)
			return;
		if (is_idle) {
			w->now_ms = next_ms;
			steps = 0;
		}
	}
}
