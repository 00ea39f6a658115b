/* pando's part in supervising a job: what its signals mean, when the job has to stop, and when it is done. */
#include "tools/pando/lib/job/core/job_core_int.h"

enum {
	SOON_MS = 10,
	LATER_MS = 1000,
	GATHER_MS = 50, /* timeout(1) and pkill(1) send one signal with several calls */
	/* A service manager, a wrapper and an outer pando may each pass on one stop, moments apart. */
	ONE_REQUEST_MS = 2000,
	/* After a service's exit. A tee(1) that copies its last message needs a moment, and ends by itself. */
	LINGER_MS = 500,
	REST_NOTE_MS = 10000,
	/* The pauses between two reports of a job that survives SIGKILL. */
	SURVIVOR_MIN_MS = 3000,
	SURVIVOR_MAX_MS = 30000
};

/* ---- Signals ---- */

static void forward(struct job_core *j, int sig, bool group_has_it)
{
	j->shared->forward[group_has_it] |= JOB_BIT(sig);
	job_act(j, JOB_WAKE_HELPERS, 0, NULL);
}

/* J6, for a signal that went to every process of the job, or only to those in the group. */
static void check_steps(struct job_core *j, bool only_group)
{
	j->holder.was_cut_short |= j->rules.kind == JOB_ITEM &&
				   j->shared->step_ms[only_group] >
					   j->holder.ask_at_ms - JOB_NOTICE_MS;
}

/* A shell runs its trap only after the running step, so an item's second request goes to the whole job. */
static void request_stop(struct job_core *j, bool group_has_it, bool was_hit, int64_t now_ms)
{
	struct job_holder *h = &j->holder;
	if (j->rules.kind == JOB_ITEM) {
		h->requested_ms = h->requested_ms ?: now_ms;
		h->group_has_sigterm |= group_has_it;
		if (now_ms - h->requested_ms < ONE_REQUEST_MS || j->shared->kill_at_ms != 0) {
			forward(j, SIGTERM, group_has_it);
			return;
		}
		h->was_cut_short = true;
	}
	h->stop |= JOB_STOPS | (group_has_it ? JOB_GROUP_HAS_IT : 0) | (was_hit ? JOB_WAS_HIT : 0);
}

/* The job has had a signal already if it went to the process group, but siginfo does not tell. The helpers do: such a
 * signal reaches the witness and not the watchdog. One that reaches both was sent process by process, and may have
 * missed the job. One for the watchdog counts as pando's, so that `kill $PPID` works in the job. True if it asks pando
 * to end. */
static bool take_signal(struct job_core *j, int sig, int64_t now_ms)
{
	bool got[JOB_COMMAND];
	for (int role = JOB_PANDO; role < JOB_COMMAND; role++)
		got[role] = atomic_fetch_and(&j->shared->received[role], ~JOB_BIT(sig)) &
			    JOB_BIT(sig);
	if (!got[JOB_PANDO] && !got[JOB_WATCHDOG])
		return false;
	bool group_has_it = got[JOB_WITNESS] && !got[JOB_WATCHDOG];
	if (sig == JOB_SWEEP_SIGNAL) {
		check_steps(j, false);
	} else if (j->rules.forwarded & JOB_BIT(sig)) {
		forward(j, sig, group_has_it);
	} else if (sig != SIGINT || !group_has_it) {
		j->holder.interrupted |= sig == SIGINT;
		if (got[JOB_WITNESS])
			check_steps(j, group_has_it);
		request_stop(j, group_has_it && sig == SIGTERM, got[JOB_WITNESS], now_ms);
		return true;
	} else if (!j->rules.ignores_ctrl_c) {
		j->holder.ctrl_c = true;
		forward(j, sig, true);
	}
	return false;
}

uint64_t job_take_signals(struct job_core *j, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	struct job_holder *h = &j->holder;
	uint64_t ending = 0;
	if (h->phase == JOB_ASKING) {
		for (int role = JOB_WITNESS; role <= JOB_WATCHDOG; role++)
			if (s->pid[role] != 0 && s->answered[role] != s->round)
				return 0;
		for (int sig = 1; sig <= JOB_SIGNAL_MAX; sig++)
			if ((h->asked & JOB_BIT(sig)) && take_signal(j, sig, now_ms))
				ending |= JOB_BIT(sig);
		h->phase = JOB_QUIET;
	}
	h->asked = s->received[JOB_PANDO] | s->received[JOB_WITNESS] | s->received[JOB_WATCHDOG];
	if (h->asked != 0 && h->phase == JOB_QUIET) {
		h->phase = JOB_GATHERING;
		h->ask_at_ms = now_ms + GATHER_MS;
	} else if (h->asked != 0 && now_ms >= h->ask_at_ms) {
		h->phase = JOB_ASKING;
		s->round++;
		job_act(j, JOB_WAKE_HELPERS, 0, NULL);
	}
	return ending;
}

/* ---- While the job runs ---- */

static void stop_if_needed(struct job_core *j, const struct job_lock *lock, int64_t now_ms)
{
	const struct job_shared *s = j->shared;
	struct job_holder *h = &j->holder;
	unsigned flags = h->stop;
	if (s->helper_killed && s->kill_at_ms == 0 && flags == 0 && !lock->is_over) {
		job_act(j, JOB_WARN_OF_HELPER, 0, NULL);
		flags = JOB_WAS_HIT;
	}
	/* A script's background processes ignore Ctrl-C. A signal that is still being looked into may be the one that
	 * killed the command, and then decides who needs SIGTERM. */
	bool may_finish = job_spares_daemons(j) && j->rules.rest == JOB_WAIT_AFTER_SUCCESS;
	if (lock->has_exited && h->phase == JOB_QUIET &&
		(h->ctrl_c || h->requested_ms != 0 || (s->command_killed && !may_finish)))
		flags |= JOB_WAS_HIT | (h->group_has_sigterm ? JOB_GROUP_HAS_IT : 0);
	/* While its item is held, a worker may take its time. */
	if (lock->is_over)
		job_stop(j, flags | (lock->passed_on ? JOB_LOCK_PASSED_ON : 0), now_ms);
	else if (flags != 0)
		job_stop(j, flags | (j->rules.kind == JOB_ITEM ? JOB_NO_DEADLINE : 0), now_ms);
}

/* For a command that has exited while descendants remain. Returns the milliseconds until it is due. */
static int64_t follow_rest(struct job_core *j, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	struct job_holder *h = &j->holder;
	if (j->rules.rest != JOB_WAIT_AFTER_SUCCESS || s->kill_at_ms != 0 || h->has_named_rest)
		return JOB_NEVER;
	h->exited_ms = h->exited_ms ?: now_ms;
	int64_t linger_ms = s->status == 0          ? REST_NOTE_MS
			    : job_spares_daemons(j) ? j->rules.grace_ms
						    : LINGER_MS;
	if (now_ms - h->exited_ms < linger_ms)
		return linger_ms - (now_ms - h->exited_ms);
	s->names_rest = h->has_named_rest = true;
	if (s->status != 0)
		job_stop(j, 0, now_ms);
	return JOB_NEVER;
}

static void report_survivor(struct job_core *j, int64_t now_ms)
{
	struct job_holder *h = &j->holder;
	int64_t kill_at_ms = j->shared->kill_at_ms;
	if (kill_at_ms == 0 || now_ms < kill_at_ms)
		return;
	h->killed_ms = h->killed_ms ?: now_ms;
	int64_t pause_ms = job_least(h->survived_ms, SURVIVOR_MAX_MS) ?: SURVIVOR_MIN_MS;
	if (now_ms - h->killed_ms < h->survived_ms + pause_ms)
		return;
	h->survived_ms = now_ms - h->killed_ms;
	job_act(j, JOB_WARN_OF_SURVIVOR, (int)(h->survived_ms / 1000), NULL);
}

int job_hold(struct job_core *j, const struct job_lock *lock, int64_t now_ms)
{
	struct job_shared *s = j->shared;
	/* J3, and J4: a job that is suspended when the lock has passed on gets no more time. */
	s->deadline_ms = now_ms + (lock->passed_on && s->frozen ? 0 : lock->left_ms);
	stop_if_needed(j, lock, now_ms);
	bool is_quiet = j->holder.phase == JOB_QUIET;
	bool is_over = job_is_over(j); /* only now, since a stop can add to the job */
	if (is_quiet && lock->has_exited &&
		(is_over || (s->kill_at_ms == 0 && j->rules.rest == JOB_LEAVE)))
		return j->action_count > 0 ? 0 : -1;
	int64_t wait_ms = is_quiet ? job_least(lock->left_ms / 32, LATER_MS) : 0;
	wait_ms = wait_ms > SOON_MS ? wait_ms : SOON_MS;
	if (lock->has_exited && !is_over)
		wait_ms = job_least(wait_ms, follow_rest(j, now_ms));
	job_check_deadline(s, now_ms);
	report_survivor(j, now_ms);
	if (lock->was_frozen) {
		s->frozen = false;
		job_act(j, JOB_WAKE_HELPERS, 0, NULL);
	}
	return (int)wait_ms;
}

int job_status(const struct job_core *j)
{
	const struct job_shared *s = j->shared;
	if (j->holder.was_cut_short && s->status == 0)
		return 128 + SIGTERM;
	return j->holder.interrupted && s->command_killed ? 128 + SIGINT : s->status;
}
