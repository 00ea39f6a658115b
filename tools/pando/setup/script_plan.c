#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/lines.h"
#include "tools/pando/lib/plan/plan.h"
#include "tools/pando/lib/setup/setup_dir.h"
#include "tools/pando/lib/setup/setup_scripts.h"
#include "tools/pando/setup/script_commands.h"

enum { FACTS_BYTES = 1 << 20 };

static int read_facts(struct app *a, struct rt_buf *text)
{
	struct lines in;
	char *line;
	size_t len;
	int r = lines_open(a, &in, NULL);
	while (r == OK && (r = lines_next(a, &in, &line, &len)) == OK && line != NULL)
		rt_buf_fmt(text, "%s\n", line);
	lines_close(&in);
	rt_buf_char(text, '\0');
	return r == OK && text->overflow ? app_fail(a, USAGE, "the facts exceed 1 MiB") : r;
}

static int print_plan(struct app *a, const struct plan_facts *facts)
{
	struct plan plan;
	AUTO(rt_buf_done) struct rt_buf steps = { .max = SIZE_MAX };
	plan_init(&plan, facts);
	int r = plan.is_refused ? FAILED : OK;
	if (plan.is_refused)
		out_fmt(&a->err, "%s\n", plan_argument(&plan, &plan.steps[0]));
	else
		plan_print(&plan, &steps);
	out_bytes(&a->out, rt_buf_view(&steps).p, steps.len);
	out_flush(&a->err);
	plan_done(&plan);
	return r;
}

int script_plan(struct app *a, const struct call *c)
{
	struct plan_facts *facts = rt_alloc(sizeof *facts);
	AUTO(rt_buf_done) struct rt_buf text = { .max = FACTS_BYTES };
	int r = read_facts(a, &text);
	const char *wrong = r == OK ? plan_facts_parse((char *)text.p, facts) : NULL;
	if (wrong != NULL)
		r = app_fail(a, USAGE,
			"cannot read the fact \"%s\"; correct the file that it comes from, or use the script of "
			"this version of pando",
			wrong);
	if (r == OK)
		r = print_plan(a, facts);
	rt_free(facts);
	return r;
}

int script_act(struct app *a, const struct call *c)
{
	struct rt_slice text = setup_script("act.sh");
	out_bytes(&a->out, text.p, text.len);
	return OK;
}
