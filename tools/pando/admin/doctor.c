#include "tools/pando/admin/doctor.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/admin/links.h"
#include "tools/pando/cli/layout.h"

struct finding {
	const char *check, *remedy;
	enum verdict verdict;
	char text[600];
	bool *servers; /* by index; none for the ensemble as a whole */
};

static const struct {
	const char *name;
	enum colour colour;
} verdicts[] = {
	[VERDICT_OK] = { "ok", GREEN },
	[VERDICT_UNKNOWN] = { "unknown", DIM },
	[VERDICT_WARNING] = { "warning", YELLOW },
	[VERDICT_FAILED] = { "failed", RED },
};

static const struct {
	const char *name;
	void (*run)(struct doctor *d);
	bool needs_pandod;
} checks[] = {
	{ "members", check_members, false },
	{ "setup", check_setup, false },
	{ "log-sync", check_log_sync, false },
	{ "stalls", check_stalls, true },
	{ "links", check_links, true },
	{ "round-trips", check_round_trips, true },
	{ "clocks", check_clocks, true },
	{ "versions", check_versions, false },
	{ "configuration", check_configuration, false },
	{ "budgets", check_budgets, false },
	{ "clients", check_clients, true },
	{ "backups", check_backups, true },
	{ "history", check_history, true },
	{ "security", check_security, false },
};

void doctor_note(struct doctor *d, enum verdict verdict, int server, const char *remedy,
	const char *fmt, ...)
{
	struct finding new = { .check = d->check, .remedy = remedy, .verdict = verdict };
	va_list ap;
	va_start(ap, fmt);
	(void)vsnprintf(new.text, sizeof new.text, fmt, ap);
	va_end(ap);
	size_t i = 0;
	while (i < d->count &&
		(d->findings[i].check != d->check || strcmp(d->findings[i].text, new.text) != 0))
		i++;
	if (i == d->count) {
		new.servers = rt_calloc((size_t)d->health.n, sizeof *new.servers);
		d->findings = rt_array_grow(d->findings, d->count++, sizeof new);
		d->findings[i] = new;
	}
	if (server >= 0)
		d->findings[i].servers[server] = true;
}

void doctor_note_no_reply(struct doctor *d, int server, const char *command)
{
	const struct four *reply = strcmp(command, "conf") == 0   ? &d->conf[server]
				   : strcmp(command, "cons") == 0 ? &d->cons[server]
								  : &d->health.mntr[server];
	if (four_not_listed(reply))
		doctor_note(d, VERDICT_UNKNOWN, server, "add it to 4lw.commands.whitelist",
			"the command %s is not allowed", command);
	else if (d->health.servers[server].serves)
		doctor_note(d, VERDICT_UNKNOWN, server, "try again", "no reply to %s: %s", command,
			*reply->trouble != 0 ? reply->trouble : "not serving");
}

bool doctor_is_zookeeper(const struct doctor *d, int server)
{
	char version[200];
	four_field(&d->health.srvr[server], "Zookeeper version", version, sizeof version);
	return *version != 0 && strstr(version, "-pando-") == NULL;
}

bool doctor_metric(const struct doctor *d, int server, const char *name, double *ret)
{
	char text[40];
	four_field(&d->health.mntr[server], name, text, sizeof text);
	*ret = strtod(text, NULL);
	return *text != 0;
}

static void print_json(struct out *o, const struct doctor *d, enum verdict worst)
{
	js_open(o, '{');
	js_put_str(o, "verdict", verdicts[worst].name);
	js_key(o, "findings");
	js_open(o, '[');
	for (const struct finding *f = d->findings; f < d->findings + d->count; f++) {
		js_open(o, '{');
		js_put_str(o, "check", f->check);
		js_put_str(o, "verdict", verdicts[f->verdict].name);
		js_key(o, "servers");
		js_open(o, '[');
		for (int i = 0; i < d->health.n; i++)
			if (f->servers[i])
				js_str(o, d->health.servers[i].server);
		js_close(o, ']');
		js_put_str(o, "message", f->text);
		js_put_str(o, "remedy", f->remedy);
		js_close(o, '}');
	}
	js_close(o, ']');
	js_close(o, '}');
	js_end(o);
}

/* Prints nothing if the finding holds for all. */
static void print_servers(struct out *o, const struct doctor *d, const struct finding *f)
{
	int count = 0;
	for (int i = 0; i < d->health.n; i++)
		count += f->servers[i];
	for (int i = 0, left = count; count < d->health.n && i < d->health.n; i++)
		if (f->servers[i])
			out_fmt(o, "%s%s", d->health.servers[i].server, --left > 0 ? ", " : ": ");
}

static void print_text(struct out *o, const struct doctor *d)
{
	for (const struct finding *f = d->findings; f < d->findings + d->count; f++) {
		out_colour(o, verdicts[f->verdict].colour);
		out_fmt(o, "%-9s", verdicts[f->verdict].name);
		out_colour(o, PLAIN);
		out_fmt(o, "%-15s", f->check);
		print_servers(o, d, f);
		out_fmt(o, "%s\n", f->text);
		layout_wrap(o, 24);
		if (f->remedy == NULL)
			continue;
		out_fmt(o, "%24sRemedy: %s\n", "", f->remedy);
		layout_wrap(o, 24);
	}
}

static int examine(struct app *a, const struct call *c, struct doctor *d)
{
	bool answers = false, has_pandod = false, has_zookeeper = false;
	for (int i = 0; i < d->health.n; i++) {
		answers |= d->health.servers[i].answers || d->health.mntr[i].answer.len > 0;
		has_zookeeper |= doctor_is_zookeeper(d, i);
		has_pandod |= d->health.servers[i].serves && !doctor_is_zookeeper(d, i);
	}
	for (size_t i = 0; i < countof(checks); i++) {
		d->check = checks[i].name;
		if (checks[i].needs_pandod && has_zookeeper && !has_pandod)
			continue;
		if (answers || checks[i].run == check_members || checks[i].run == check_setup)
			checks[i].run(d);
	}
	enum verdict worst = VERDICT_OK;
	for (size_t i = 0; i < d->count; i++)
		worst = d->findings[i].verdict > worst ? d->findings[i].verdict : worst;
	if (a->out.json)
		print_json(&a->out, d, worst);
	else
		print_text(&a->out, d);
	if (health_status(&d->health) == NO_SERVER)
		return NO_SERVER;
	return worst >= (call_has(c, 'S') ? VERDICT_UNKNOWN : VERDICT_FAILED) ? DEGRADED : OK;
}

int doctor(struct app *a, const struct call *c)
{
	struct doctor d = { .app = a, .is_strict = call_has(c, 'S') };
	struct four *conf = NULL, *cons = NULL;
	int conf_n = 0, cons_n = 0,
	    status = d.is_strict ? links_ask_settled(a, &d.health) : health_ask(a, &d.health);
	if (status == OK)
		status = four_ask(a, "conf", d.health.srvr, &conf, &conf_n);
	if (status == OK)
		status = four_ask(a, "cons", d.health.srvr, &cons, &cons_n);
	d.conf = conf;
	d.cons = cons;
	if (status == OK)
		status = examine(a, c, &d);
	for (size_t i = 0; i < d.count; i++)
		rt_free(d.findings[i].servers);
	rt_free(d.findings);
	four_done(conf, conf_n);
	four_done(cons, cons_n);
	health_done(&d.health);
	return status;
}

const struct opt doctor_opts[] = {
	{ 'S', "strict", NULL, "fail unless every verdict is ok" },
	{ 0 },
};
