#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/plan/plan_int.h"

__attribute__((format(printf, 4, 0))) static void add(struct plan *p, enum step_kind kind,
	const struct plan_host *host, const char *format, va_list arguments)
{
	if (p->is_closed)
		return;
	RT_MAKE_ROOM(p->steps, p->count, p->cap, 32);
	p->steps[p->count++] = (struct plan_step){ kind, host, p->text.len };
	rt_buf_vfmt(&p->text, format, arguments);
	rt_buf_char(&p->text, '\0');
	p->is_closed = kind == STEP_WAIT || kind == STEP_FAIL ||
		       (kind == STEP_LOOK && p->facts->begun);
}

void plan_addf(
	struct plan *p, enum step_kind kind, const struct plan_host *host, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	add(p, kind, host, format, arguments);
	va_end(arguments);
}

void plan_add(struct plan *p, enum step_kind kind, const struct plan_host *host)
{
	plan_addf(p, kind, host, "%s", "");
}

void plan_append(struct plan *p, const char *format, ...)
{
	va_list arguments;
	if (p->is_closed)
		return;
	ASSERT(p->count > 0);
	p->text.len--;
	va_start(arguments, format);
	rt_buf_vfmt(&p->text, format, arguments);
	va_end(arguments);
	rt_buf_char(&p->text, '\0');
}

void plan_refuse(struct plan *p, const char *format, ...)
{
	va_list arguments;
	if (p->is_closed)
		return;
	p->count = 0;
	p->is_refused = true;
	va_start(arguments, format);
	add(p, STEP_FAIL, NULL, format, arguments);
	va_end(arguments);
}

void plan_await(struct plan *p, const struct plan_host *host, int seconds)
{
	if (host->state == HOST_REJECTS)
		plan_addf(p, STEP_WAIT, NULL, "%d %s does not say whether it serves: %s",
			ELECTION_S, host->name, host_trouble(host));
	else if (host->state != HOST_SERVING)
		plan_addf(p, STEP_WAIT, NULL, "%d %s does not serve yet", seconds, host->name);
}

static void plan_contact(struct plan *p)
{
	struct survey s = survey_of(p->facts, NULL);
	const struct plan_host *contact = survey_contact(p->facts, &s, -1);
	if (contact != NULL)
		plan_addf(p, STEP_PRINT, NULL, "%s", contact->name);
}

void plan_init(struct plan *plan, const struct plan_facts *facts)
{
	static void (*const procedures[])(struct plan *) = {
		[GOAL_RESTORE] = plan_restore,
		[GOAL_SURVIVORS] = plan_restore,
		[GOAL_REJOIN] = plan_rejoin,
		[GOAL_BOOTSTRAP] = plan_bootstrap,
		[GOAL_RESTART] = plan_restart,
		[GOAL_INSTALL] = plan_install,
		[GOAL_CONTACT] = plan_contact,
		[GOAL_LINES] = plan_lines,
	};
	*plan = (struct plan){ .facts = facts };
	rt_buf_init(&plan->text, SIZE_MAX);
	if (facts->goal == GOAL_NONE || facts->host_count == 0)
		plan_refuse(plan, "The facts need a goal and a host.");
	else
		procedures[facts->goal](plan);
}

void plan_done(struct plan *plan)
{
	rt_free(plan->steps);
	rt_buf_done(&plan->text);
}

const char *plan_argument(const struct plan *plan, const struct plan_step *step)
{
	return (const char *)plan->text.p + step->argument_at;
}

static const struct {
	const char *name;
	const char *would; /* what a dry run says that it would do on the host */
} kinds[] = {
	[STEP_PRINT] = { "say", NULL },
	[STEP_ASK] = { "ask", NULL },
	[STEP_LOOK] = { "look", NULL },
	[STEP_WAIT] = { "wait", NULL },
	[STEP_FAIL] = { "fail", NULL },
	[STEP_CHECK] = { "check", NULL },
	[STEP_TRY] = { "try", "try the backup out" },
	[STEP_RECORD] = { "record", NULL },
	[STEP_STOP] = { "stop", "stop pandod" },
	[STEP_BACK] = { "back", NULL },
	[STEP_DISCARD] = { "discard", "delete the volume" },
	[STEP_QUARANTINE] = { "quarantine", "quarantine the data" },
	[STEP_RESTORE] = { "restore", "restore the backup" },
	[STEP_PROMOTE] = { "promote", "force a new ensemble" },
	[STEP_START] = { "start", "start pandod" },
	[STEP_INITIALIZE] = { "initialize", "allow a new, empty tree" },
	[STEP_INSTALL] = { "install", NULL },
	[STEP_RETIRE] = { "retire", "stop and disable pandod" },
	[STEP_RECONFIG] = { "reconfig", NULL },
	[STEP_APPLIED] = { "applied", NULL },
};

static bool is_in_dry_run(enum step_kind kind)
{
	return kind == STEP_PRINT || kind == STEP_FAIL || kind == STEP_CHECK ||
	       kind == STEP_INSTALL;
}

void plan_print(const struct plan *plan, struct rt_buf *out)
{
	for (size_t i = 0; i < plan->count; i++) {
		const struct plan_step *step = &plan->steps[i];
		const char *host = step->host != NULL ? step->host->name : "-";
		const char *argument = plan_argument(plan, step);
		int word = (int)strcspn(argument, " ");
		if (!plan->facts->dry_run || is_in_dry_run(step->kind) ||
			(step->kind == STEP_WAIT && plan->settles))
			rt_buf_fmt(out, "%s %s %s\n", kinds[step->kind].name, host, argument);
		else if (step->kind == STEP_ASK)
			rt_buf_fmt(out, "say - Without %.*s, this would ask:%s\n", word, argument,
				argument + word);
		else if (step->kind == STEP_WAIT)
			rt_buf_fmt(out, "fail -%s\n", argument + word);
		else if (kinds[step->kind].would != NULL)
			rt_buf_fmt(out, "say - %s: would %s\n", host, kinds[step->kind].would);
	}
}
