/* Random process trees under a job's supervisors, with the invariants of job_core.h and job_members.c checked at every
 * action and every step of time. The checks go by what has really happened, and never ask the core whom it counts.
 * Where a rule rests on a survey, they hold it only to processes that have lived through one. */
#include <stdcountof.h>
#include <stdio.h>

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/job_world.h"
#include "tests/unit/unit.h"

enum {
	PID_INHERITED = PID_COMMAND + 1, /* a child that pando had before the job */
	EVENTS = 60,
	GRACE_MS = 600,
	SURVEYED_MS = 260,   /* a survey has come by then, */
	FORGOTTEN_MS = 1100, /* and D3 and D5 have forgotten a session */
	KILLED_MS = 30       /* SIGKILL has been repeated */
};

enum rule { NO_RULE, J3, J4, J5, J6, D1, D2, D3, D6, RULES };
static const char *const rule_names[RULES] = { "", "J3", "J4", "J5", "J6", "D1", "D2", "D3", "D6" };

struct truth {
	pid_t born_of;
	int64_t born_ms;
	bool is_member;     /* by D1, ever since its birth */
	bool is_surveyed;   /* as a member, in its present session */
	pid_t orphaned_by;  /* the surveyed member whose death by a signal has orphaned it */
	enum rule must_end; /* before the release */
	bool is_daemon;     /* beyond doubt */
	bool has_sigterm;   /* of the stop */
	bool was_reached;   /* by a request to stop */
	bool must_not_run;
};

struct model {
	struct job_world world; /* first, for observe */
	struct truth of[PID_MAX];
	struct job_rules rules;
	struct rt_rand rand;
	int seed, stops;
};

/* How often each rule had something to check, over all seeds. */
static int checks[RULES];

static void require(const struct model *m, bool holds, const char *rule, pid_t pid)
{
	if (holds)
		return;
	for (pid_t each = PID_PANDO; each < m->world.next_pid; each++) {
		const struct world_process *p = &m->world.processes[each];
		fprintf(stderr,
			"# %d: born of %d at %lld, parent %d, group %d, session %d, state %c, status %d\n",
			each, m->of[each].born_of, (long long)m->of[each].born_ms, p->proc.parent,
			p->proc.group, p->proc.session, p->proc.state ?: '-', p->status);
	}
	ck_abort_msg("seed %d, of kind %d, breaks %s for process %d at %lld", m->seed,
		m->rules.kind, rule, pid, (long long)m->world.now_ms);
}

static void check(const struct model *m, enum rule rule, bool holds, pid_t pid)
{
	checks[rule]++;
	require(m, holds, rule_names[rule], pid);
}

static int below(struct model *m, int n) { return (int)rt_rand_below(&m->rand, (uint64_t)n); }
static struct proc *proc_of(struct model *m, pid_t pid) { return &m->world.processes[pid].proc; }
static int signal_of(const struct model *m, pid_t pid) { return m->world.processes[pid].signal; }
static bool alive(const struct model *m, pid_t pid) { return job_world_is_alive(&m->world, pid); }
static bool runs(struct model *m, pid_t pid) { return proc_of(m, pid)->state == 'S'; }

static bool is_task(const struct model *m)
{
	return m->rules.kind == JOB_TASK || m->rules.kind == JOB_ITEM;
}

/* The job's processes begin with the command. */
static pid_t next(const struct model *m, pid_t pid)
{
	pid += pid + 1 == PID_INHERITED ? 2 : 1;
	return pid < m->world.next_pid ? pid : 0;
}

/* ---- What has really happened ---- */

/* After every change. A parent has a lower pid than its children. */
static void update(struct model *m)
{
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid)) {
		struct truth *t = &m->of[pid];
		const struct proc *proc = proc_of(m, pid);
		if (t->must_not_run && t->is_member)
			check(m, J4, proc->state != 'S', pid);
		pid_t lost = t->orphaned_by;
		if (lost != 0 && proc_of(m, lost)->state == 0 && m->of[lost].is_member)
			t->must_end = t->must_end ?: D6;
		if (pid == PID_COMMAND || proc->state == 0 || !is_task(m))
			continue;
		bool is_orphan = proc->parent <= PID_WATCHDOG;
		int sig = signal_of(m, t->born_of);
		if (is_orphan && t->is_member && t->is_surveyed && proc->session != PID_INIT &&
			sig != 0 && sig != SIGPIPE && !m->world.is_old_kernel &&
			alive(m, PID_WATCHDOG))
			t->orphaned_by = t->born_of;
		t->is_member &= (!is_orphan && m->of[proc->parent].is_member) ||
				(proc->state == 'Z' ? is_orphan : proc->session == PID_INIT);
	}
}

/* Only the watchdog has heard how the ancestors ended. */
static void forget_ancestors(struct model *m)
{
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid)) {
		m->of[pid].orphaned_by = 0;
		m->of[pid].must_not_run = false;
		if (m->of[pid].must_end == D6)
			m->of[pid].must_end = NO_RULE;
	}
}

static bool has_killed_ancestor(const struct model *m, pid_t pid)
{
	while ((pid = m->of[pid].born_of) != 0)
		if (signal_of(m, pid) != 0)
			return true;
	return false;
}

/* No rule could take any process of its session for the job's. */
static bool is_plainly_daemon(struct model *m, pid_t pid)
{
	pid_t session = proc_of(m, pid)->session;
	for (pid_t other = PID_COMMAND; other != 0; other = next(m, other))
		if (proc_of(m, other)->session == session && proc_of(m, other)->state != 0 &&
			(m->of[other].is_member || !alive(m, other) ||
				has_killed_ancestor(m, other)))
			return false;
	bool is_leader = session == pid && proc_of(m, pid)->parent <= PID_WATCHDOG;
	/* D5 */
	bool has_failed = m->world.processes[session].status != 0 && signal_of(m, session) == 0;
	return session != PID_INIT &&
	       (is_leader ||
		       (!m->world.is_old_kernel && proc_of(m, session)->state == 0 && !has_failed));
}

/* ---- The checks ---- */

static void check_end(struct model *m)
{
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid)) {
		if (m->rules.kind == JOB_UNGUARDED && pid != PID_COMMAND)
			return;
		require(m, !alive(m, pid) || !m->of[pid].is_member, "J2", pid);
		if (m->of[pid].must_end != NO_RULE)
			check(m, m->of[pid].must_end, !alive(m, pid), pid);
	}
}

static void check_release(struct model *m)
{
	const struct job_world *w = &m->world;
	require(m, !alive(m, PID_COMMAND), "J2", PID_COMMAND);
	if (m->rules.rest != JOB_LEAVE || w->shared.kill_at_ms != 0)
		check_end(m);
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid))
		if (m->of[pid].was_reached)
			check(m, J6, w->status != 0, pid);
	bool was_alone = w->next_pid == PID_INHERITED + 1 && m->stops <= 1 &&
			 !w->shared.helper_killed;
	if ((m->rules.kind != JOB_ITEM || was_alone) && signal_of(m, PID_COMMAND) == 0)
		require(m, w->status == w->processes[PID_COMMAND].status, "the status",
			PID_COMMAND);
}

static void observe(struct job_world *w, enum job_role role, const struct job_action *action)
{
	struct model *m = (struct model *)w;
	update(m);
	if (action == NULL)
		check_release(m);
	if (action == NULL || (action->verb != JOB_SEND && action->verb != JOB_SEIZE))
		return;
	pid_t pid = action->proc.pid;
	struct truth *t = &m->of[pid];
	bool has_helpers = alive(m, PID_WITNESS) || alive(m, PID_WATCHDOG);
	/* A table that pando began just before the watchdog's death may list that. */
	require(m, pid >= PID_COMMAND || !alive(m, pid), "J1", pid);
	require(m, pid != PID_INHERITED || !has_helpers, "J1", pid);
	require(m, m->rules.kind != JOB_UNGUARDED || pid == PID_COMMAND, "the job's kind", pid);
	/* It may have become one just as the job was suspended. */
	require(m, !t->is_daemon || !alive(m, pid) || action->value == SIGCONT, "D1", pid);
	if (action->verb != JOB_SEND || action->value != SIGTERM)
		return;
	if (m->rules.kind != JOB_ITEM && alive(m, PID_WATCHDOG))
		check(m, J5, !t->has_sigterm, pid);
	t->has_sigterm = true;
	if (proc_of(m, pid)->session == action->proc.session && w->shared.stop != 0)
		t->must_end = t->must_end ?: D2;
}

/* When all supervisors are idle. */
static void check_deadline(struct model *m)
{
	const struct job_world *w = &m->world;
	if (m->rules.kind == JOB_UNGUARDED || w->is_released ||
		w->now_ms < w->expiry_ms + KILLED_MS ||
		!runs(m, w->shared.pid[job_keeper(&w->shared)]))
		return;
	/* What an unkillable process forks afterwards is killed at growing intervals. */
	int64_t deadline_ms = w->shared.overdue ? w->shared.kill_at_ms : w->expiry_ms;
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid))
		if (m->of[pid].is_member && m->of[pid].born_ms < deadline_ms &&
			!w->processes[pid].is_foreign)
			check(m, J3, !alive(m, pid), pid);
}

/* ---- Events ---- */

static void pass(struct model *m, int64_t ms)
{
	struct job_world *w = &m->world;
	bool was_daemon[PID_MAX] = { 0 };
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid))
		was_daemon[pid] = is_task(m) && alive(m, pid) && is_plainly_daemon(m, pid);
	for (int64_t left_ms = ms; left_ms > 0; left_ms -= KILLED_MS) {
		job_world_pass(w, left_ms < KILLED_MS ? left_ms : KILLED_MS);
		update(m);
		check_deadline(m);
	}
	if (!alive(m, PID_WATCHDOG) || !alive(m, PID_COMMAND) || w->shared.bound_since_ms != 0)
		return;
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid)) {
		m->of[pid].is_surveyed |= ms >= SURVEYED_MS && m->of[pid].is_member;
		m->of[pid].is_daemon |= ms >= FORGOTTEN_MS && was_daemon[pid];
		checks[D1] += m->of[pid].is_daemon;
	}
}

static void fork_from(struct model *m, pid_t parent)
{
	struct job_world *w = &m->world;
	pid_t pid = job_world_fork(w, parent);
	m->of[pid] = (struct truth){
		.born_of = parent, .born_ms = w->now_ms, .is_member = m->of[parent].is_member
	};
	w->processes[pid].catches = below(m, 3) == 0 ? JOB_BIT(SIGTERM) | JOB_BIT(SIGINT) : 0;
	w->processes[pid].is_lazy = below(m, 5) == 0;
	w->processes[pid].is_foreign = below(m, 40) == 0;
}

/* As programs do, before they fork. */
static void leave(struct model *m, pid_t pid, bool session_too)
{
	struct proc *proc = proc_of(m, pid);
	for (pid_t other = PID_COMMAND; other != 0; other = next(m, other))
		if (m->of[other].born_of == pid)
			return;
	if (proc->group == pid || pid == PID_COMMAND)
		return;
	proc->group = pid;
	proc->session = session_too ? pid : proc->session;
	const struct truth *t = &m->of[pid];
	m->of[pid] = (struct truth){
		.born_of = t->born_of, .born_ms = t->born_ms, .is_member = t->is_member
	};
}

static void act_in_job(struct model *m)
{
	static const int signals[] = { SIGTERM, SIGKILL, SIGKILL, SIGPIPE };
	static const int statuses[] = { 0, 0, 0, 1, 124 };
	struct job_world *w = &m->world;
	pid_t pid = PID_COMMAND + below(m, w->next_pid - PID_COMMAND);
	int what = below(m, 20);
	if (pid == PID_INHERITED || !runs(m, pid) ||
		(pid == PID_COMMAND && what >= 13 && below(m, 4) != 0)) {
		pid = PID_COMMAND;
		what = below(m, 10);
	}
	if (!runs(m, pid))
		return;
	if (what < 10) {
		fork_from(m, pid);
		if (what < 4)
			leave(m, w->next_pid - 1, what != 0);
	} else if (what < 12) {
		leave(m, pid, true);
	} else if (what < 13) {
		job_world_reap(w, pid);
	} else if (what < 17) {
		job_world_exit(w, pid, statuses[below(m, countof(statuses))]);
	} else {
		job_world_kill(w, pid, signals[below(m, countof(signals))]);
	}
}

static void broadcast(struct model *m, int sig, bool to_each)
{
	struct job_world *w = &m->world;
	bool is_first = m->stops == 0 && runs(m, PID_PANDO) && alive(m, PID_COMMAND) &&
			w->shared.kill_at_ms == 0;
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid)) {
		struct truth *t = &m->of[pid];
		bool gets_it = alive(m, pid) && (to_each || proc_of(m, pid)->group == PID_PANDO);
		if (is_first && m->rules.kind == JOB_TASK && t->is_member && t->is_surveyed)
			t->must_end = t->must_end ?: D3;
		t->has_sigterm |= is_first && gets_it && !to_each && sig == SIGTERM;
		t->was_reached |= is_first && gets_it && m->rules.kind == JOB_ITEM &&
				  t->is_member && pid != PID_COMMAND;
	}
	(to_each ? job_world_kill_each : job_world_kill_group)(w, sig);
	if (is_first) /* pando acts on it before anything else happens to the supervisors */
		pass(m, 60);
}

static void lose_lock(struct model *m)
{
	job_world_end_lock(&m->world, true);
	bool is_unaware = proc_of(m, PID_PANDO)->state == 'T' && m->world.shared.frozen &&
			  m->world.supervisors[JOB_PANDO].phase == WORLD_IDLE;
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid))
		m->of[pid].must_not_run |= is_unaware && m->world.processes[pid].is_seized;
}

static void stop_somehow(struct model *m)
{
	struct job_world *w = &m->world;
	int what = below(m, 12);
	if (what < 3) {
		broadcast(m, SIGTERM, what == 0);
	} else if (what < 5) {
		lose_lock(m);
	} else if (what < 6) {
		job_world_end_lock(w, false);
	} else if (what < 8) {
		job_world_kill(w, PID_PANDO, SIGTERM);
	} else if (what < 9) {
		job_world_kill_group(w, SIGINT);
	} else if (alive(m, PID_PANDO) + alive(m, PID_WITNESS) + alive(m, PID_WATCHDOG) > 1) {
		forget_ancestors(m);
		job_world_kill(w, PID_PANDO + what - 9, SIGKILL);
	}
	m->stops++;
}

static void disturb(struct model *m)
{
	struct job_world *w = &m->world;
	int what = below(m, 8);
	if (proc_of(m, PID_PANDO)->state == 'T' && what < 6) {
		if (what < 3) {
			lose_lock(m);
			m->stops++;
		}
		job_world_kill_group(w, SIGCONT);
	} else if (what == 0) {
		job_world_kill(w, PID_PANDO, SIGSTOP);
	} else if (what == 1) {
		job_world_kill_group(w, SIGTSTP);
	} else if (what == 2) {
		w->is_cut_off = true;
	} else if (what < 6) {
		stop_somehow(m);
	}
}

static void one_event(struct model *m)
{
	static const int pauses_ms[] = { 1, 20, SURVEYED_MS, SURVEYED_MS, 2 * SURVEYED_MS,
		FORGOTTEN_MS };
	int what = below(m, 100);
	if (what < 55) {
		act_in_job(m);
	} else if (what < 70) {
		pass(m, pauses_ms[below(m, countof(pauses_ms))]);
	} else if (what < 77) {
		disturb(m);
	} else if (what < 83) { /* so that the next events fall into the watchdog's turn */
		int64_t ms = m->world.supervisors[JOB_WATCHDOG].due_ms - m->world.now_ms;
		if (ms > 1 && ms <= SURVEYED_MS) {
			pass(m, ms - 1);
			m->world.now_ms += m->world.supervisors[JOB_WATCHDOG].due_ms >
					   m->world.now_ms;
		}
	}
	update(m);
	for (int steps = below(m, 8); steps > 0; steps--) {
		job_world_step(&m->world, below(m, 2) == 0 ? JOB_WATCHDOG : below(m, JOB_COMMAND));
		update(m);
	}
}

/* Whatever has happened, a stop ends the job and its supervisors. */
static void finish(struct model *m)
{
	struct job_world *w = &m->world;
	job_world_end_lock(w, false);
	job_world_kill(w, PID_PANDO, SIGCONT);
	for (pid_t pid = PID_COMMAND; pid != 0; pid = next(m, pid))
		if (w->processes[pid].is_foreign)
			job_world_kill(w, pid, SIGKILL);
	pass(m, 2 * GRACE_MS);
	if (m->rules.kind == JOB_UNGUARDED)
		job_world_kill(w, PID_COMMAND, SIGKILL);
	pass(m, FORGOTTEN_MS);
	for (pid_t pid = PID_PANDO; pid <= PID_WATCHDOG; pid++)
		require(m, !alive(m, pid), "the end", pid);
	if (!w->is_released)
		check_end(m);
}

static void run_seed(int seed)
{
	static const enum job_kind kinds[] = { JOB_TASK, JOB_TASK, JOB_TASK, JOB_ITEM, JOB_ITEM,
		JOB_SERVICE, JOB_SERVICE, JOB_UNGUARDED };
	static struct model model;
	struct model *m = &model;
	*m = (struct model){ .seed = seed, .rules.grace_ms = GRACE_MS };
	rt_rand_seed(&m->rand, (uint64_t)seed);
	m->rules.kind = kinds[below(m, countof(kinds))];
	if ((m->rules.kind == JOB_TASK || m->rules.kind == JOB_SERVICE) && below(m, 5) != 0)
		m->rules.rest = m->rules.kind == JOB_SERVICE && below(m, 2) == 0
					? JOB_WAIT_ALWAYS
					: JOB_WAIT_AFTER_SUCCESS;
	job_world_init(&m->world, m->rules);
	m->world.observe = observe;
	m->world.is_old_kernel = below(m, 4) == 0;
	m->world.processes[PID_COMMAND].catches = below(m, 2) == 0 ? JOB_BIT(SIGTERM) : 0;
	m->of[PID_COMMAND].is_member = true;
	job_world_fork(&m->world, PID_PANDO);
	for (int i = 0; i < EVENTS && !m->world.is_released; i++)
		one_event(m);
	finish(m);
	job_world_done(&m->world);
}

TEST(test_random_jobs_keep_the_invariants)
{
	for (int seed = 0; seed < unit_seeds(20000); seed++)
		run_seed(seed);
	for (int rule = J3; rule < RULES; rule++)
		ck_assert_msg(checks[rule] > 0, "no seed has put %s to the test", rule_names[rule]);
}
