/* Scenarios of a job's supervisors, in the kernel of job_world.h. Processes have names; pando, witness, watchdog and
 * command exist from the start.
 *
 *     job KIND [grace=MS] [leave|wait-all] [forward=SIG] [ignores-ctrl-c] [old-kernel] [walk=MS]    starts afresh
 *     fork PARENT NAME [TRAIT]...
 *     set NAME TRAIT...      setsid, setpgid, catches=SIG, lazy, foreign, hidden, watchdog=task|service
 *     exit NAME STATUS
 *     reap NAME              its zombies
 *     kill SIG NAME|group|each
 *     lock revoked|lost|cut-off
 *     pass MS [quietly]      only this lets the supervisors act; it prints when they do what, or all but signals
 *     ps                     the living processes, other than the supervisors */
#include <stdcountof.h>

#include "tests/golden/golden.h"
#include "tests/lib/c/job_world.h"

struct scene {
	struct job_world world; /* first, for observe */
	struct rt_buf *out;
	bool is_quiet;
};

static const char *const signal_names[] = { [0] = "0",
	[SIGHUP] = "HUP",
	[SIGINT] = "INT",
	[SIGKILL] = "KILL",
	[SIGPIPE] = "PIPE",
	[SIGTERM] = "TERM",
	[SIGCONT] = "CONT",
	[SIGSTOP] = "STOP",
	[SIGTSTP] = "TSTP",
	[SIGURG] = "URG" };
static const char *const role_names[] = { "pando", "witness", "watchdog", "command" };
static const char *const kind_names[] = { "unguarded", "service", "task", "item" };

static int index_of(struct rt_slice word, const char *const *names, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (names[i] != NULL && rt_slice_is(word, names[i]))
			return (int)i;
	golden_bad("unknown word", word);
}

static int signal_of(struct rt_slice word)
{
	return index_of(word, signal_names, countof(signal_names));
}

static pid_t pid_of(const struct job_world *w, struct rt_slice name)
{
	for (pid_t pid = PID_PANDO; pid < w->next_pid; pid++)
		if (rt_slice_is(name, w->processes[pid].proc.name))
			return pid;
	golden_bad("unknown process", name);
}

static void set_name(struct proc *proc, struct rt_slice name)
{
	if (name.len >= sizeof proc->name)
		golden_bad("too long a name", name);
	memcpy(proc->name, name.p, name.len);
}

static void observe(struct job_world *w, enum job_role role, const struct job_action *action)
{
	struct rt_buf *out = ((struct scene *)w)->out;
	if (action != NULL && (action->verb == JOB_WATCH || action->verb == JOB_WAKE_PANDO ||
				      action->verb == JOB_WAKE_HELPERS))
		return;
	if (action != NULL && action->verb <= JOB_SEIZE && ((struct scene *)w)->is_quiet)
		return;
	rt_buf_fmt(out, "%lld %s: ", (long long)(w->now_ms - WORLD_START_MS), role_names[role]);
	if (action == NULL) {
		rt_buf_fmt(out, "releases, with status %d%s", w->status,
			w->shared.overdue ? ", overdue" : "");
		for (size_t sig = 1; sig < countof(signal_names); sig++)
			if (w->ending & JOB_BIT(sig))
				rt_buf_fmt(out, ", and ends for %s", signal_names[sig]);
	} else if (action->verb == JOB_SEND || action->verb == JOB_SEIZE) {
		rt_buf_fmt(out, "%s %s",
			action->verb == JOB_SEND ? signal_names[action->value] : "seizes",
			action->proc.name);
	} else if (action->verb == JOB_NAME_REST) {
		rt_buf_str(out, "names");
		const struct procs *table = &w->supervisors[role].table;
		for (size_t i = 0; i < table->count; i++)
			if (table->items[i].is_member)
				rt_buf_fmt(out, " %s", table->items[i].name);
	} else if (action->verb == JOB_WARN_OF_HELPER) {
		rt_buf_str(out, "warns that a helper was killed");
	} else {
		rt_buf_fmt(out, "warns of a survivor after %d s", action->value);
	}
	rt_buf_char(out, '\n');
}

static int64_t number_or(const struct golden_line *l, const char *key, int64_t otherwise)
{
	struct rt_slice word = golden_option(l, key);
	return word.p != NULL ? golden_number(word) : otherwise;
}

static uint64_t signal_set(const struct golden_line *l, const char *key)
{
	struct rt_slice word = golden_option(l, key);
	int sig = word.p != NULL ? signal_of(word) : 0;
	return sig != 0 ? JOB_BIT(sig) : 0;
}

static void start(struct job_world *w, const struct golden_line *l)
{
	struct job_rules rules = { .kind = index_of(
					   golden_word(l, 1), kind_names, countof(kind_names)),
		.rest = golden_flag(l, "wait-all") ? JOB_WAIT_ALWAYS : JOB_WAIT_AFTER_SUCCESS,
		.grace_ms = number_or(l, "grace", 1000),
		.forwarded = signal_set(l, "forward"),
		.ignores_ctrl_c = golden_flag(l, "ignores-ctrl-c") };
	if (golden_flag(l, "leave") || rules.kind == JOB_UNGUARDED || rules.kind == JOB_ITEM)
		rules.rest = JOB_LEAVE;
	job_world_done(w);
	job_world_init(w, rules);
	w->observe = observe;
	w->is_old_kernel = golden_flag(l, "old-kernel");
	w->walk_cost_us = 1000 * number_or(l, "walk", 0);
	for (int role = JOB_PANDO; role <= JOB_COMMAND; role++)
		set_name(&w->processes[PID_PANDO + role].proc, rt_slice_str(role_names[role]));
}

static void set_traits(struct world_process *p, const struct golden_line *l)
{
	struct rt_slice watchdog = golden_option(l, "watchdog");
	if (watchdog.p != NULL)
		p->proc.nested = rt_slice_is(watchdog, "task") ? PROC_TASKS_WATCHDOG
							       : PROC_SERVICES_WATCHDOG;
	if (golden_flag(l, "setsid"))
		p->proc.session = p->proc.pid;
	if (golden_flag(l, "setsid") || golden_flag(l, "setpgid"))
		p->proc.group = p->proc.pid;
	p->catches |= signal_set(l, "catches");
	p->is_lazy |= golden_flag(l, "lazy");
	p->is_foreign |= golden_flag(l, "foreign");
	p->is_hidden |= golden_flag(l, "hidden");
}

static void list_processes(const struct job_world *w, struct rt_buf *out)
{
	rt_buf_str(out, "alive:");
	for (pid_t pid = PID_COMMAND; pid < w->next_pid; pid++)
		if (job_world_is_alive(w, pid))
			rt_buf_fmt(out, " %s%s", w->processes[pid].proc.name,
				w->processes[pid].proc.state == 'T' ? " (suspended)" : "");
	rt_buf_char(out, '\n');
}

static void run(void *arg, const struct golden_command *command, struct rt_buf *out)
{
	struct scene *scene = arg;
	struct job_world *w = &scene->world;
	const struct golden_line *l = &command->lines[0];
	struct rt_slice verb = golden_word(l, 0), first = golden_word(l, 1),
			second = golden_word(l, 2);
	scene->out = out;
	scene->is_quiet = golden_flag(l, "quietly");
	if (rt_slice_is(verb, "job")) {
		start(w, l);
	} else if (rt_slice_is(verb, "fork")) {
		struct world_process *child = &w->processes[job_world_fork(w, pid_of(w, first))];
		set_name(&child->proc, second);
		set_traits(child, l);
	} else if (rt_slice_is(verb, "set")) {
		set_traits(&w->processes[pid_of(w, first)], l);
	} else if (rt_slice_is(verb, "exit")) {
		job_world_exit(w, pid_of(w, first), (int)golden_number(second));
	} else if (rt_slice_is(verb, "reap")) {
		job_world_reap(w, pid_of(w, first));
	} else if (rt_slice_is(verb, "kill") &&
		   (rt_slice_is(second, "group") || rt_slice_is(second, "each"))) {
		(rt_slice_is(second, "group") ? job_world_kill_group : job_world_kill_each)(
			w, signal_of(first));
	} else if (rt_slice_is(verb, "kill")) {
		job_world_kill(w, pid_of(w, second), signal_of(first));
	} else if (rt_slice_is(verb, "lock") && rt_slice_is(first, "cut-off")) {
		w->is_cut_off = true;
	} else if (rt_slice_is(verb, "lock")) {
		job_world_end_lock(w, index_of(first, (const char *[]){ "revoked", "lost" }, 2));
	} else if (rt_slice_is(verb, "pass")) {
		job_world_pass(w, golden_number(first));
	} else if (rt_slice_is(verb, "ps")) {
		list_processes(w, out);
	} else {
		golden_bad("unknown command", verb);
	}
}

static void *begin(void)
{
	struct scene *scene = rt_alloc(sizeof *scene);
	*scene = (struct scene){ 0 };
	return scene;
}

static void end(void *scene)
{
	job_world_done(&((struct scene *)scene)->world);
	rt_free(scene);
}

int main(int argc, char **argv)
{
	return golden_main(argc, argv, &(struct golden_handler){ begin, run, end });
}
