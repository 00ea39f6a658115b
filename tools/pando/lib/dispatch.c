#include "tools/pando/lib/dispatch.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/default_servers.h"
#include "tools/pando/cli/origin.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/subtrees.h"

enum { CONNECT_MIN_MS = 1000 };

/* Even a very short --wait leaves time for a healthy server's handshake. The command reports a bad one. */
static int64_t connect_limit(const struct call *c)
{
	int64_t ms;
	for (const struct opt *o = c->cmd->opts; o != NULL && o->name != NULL; o++)
		if (strcmp(o->name, "wait") == 0 && call_has(c, o->id) &&
			duration_parse(call_value(c, o->id), 1000, &ms) && ms > 0)
			return ms > CONNECT_MIN_MS ? ms : CONNECT_MIN_MS;
	return 0;
}

/* The default root of configurations, and Spring Cloud's path for services, are outside of a team's subtree. */
static void explain_denial(struct app *a, const struct call *c)
{
	for (const struct opt *o = c->cmd->opts; o != NULL && o->name != NULL; o++)
		if (o->id == OPT_CONFIG_ROOT && !call_has(c, o->id))
			subtrees_suggest_instead(a, "/config", "--root ");
	if (c->n > 0 && strcmp(c->args[0], "/services") == 0)
		subtrees_suggest_instead(a, "/services", "");
}

int app_run(struct app *a, struct call *c, char *const *words, int n)
{
	int r;
	a->doing = NULL;
	a->is_unparsed = app_parse(c, a->cwd, words, n) != 0;
	if (a->is_unparsed) {
		a->doing = c->cmd != NULL ? c->cmd->name : NULL;
		r = app_fail(a, USAGE, "%s", c->error);
	} else {
		a->doing = c->cmd->name;
		a->began_ms = app_now();
		a->connect_ms = connect_limit(c);
		a->is_quiet = c->cmd->flags & CMD_HOLDS && call_has_named(c, "quiet");
		a->has_reported_wait = false;
		r = app_globals(a, c);
		default_servers_resolve(a);
		if (r == OK && c->global[CMD_GLOBAL_HELP] != NULL) {
			cmd_help_one(&a->out, c->cmd);
		} else if (r == OK) {
			if (a->main.client != NULL)
				origin_mark(a, a->main.client);
			if (!(c->cmd->flags & CMD_OFFLINE))
				r = app_open(a, &a->main, a->servers);
			if (r == OK && a->main.client != NULL)
				pando_set_linearizable(a->main.client,
					a->linearizable ||
						c->global[CMD_GLOBAL_LINEARIZABLE] != NULL);
			if (r == OK)
				r = spelling_resolve(a, c) ?: c->cmd->run(a, c);
			app_report(a);
			if (r == OK && c->cmd->flags & CMD_BULK)
				record_show_id(a);
			if (r == NOT_ALLOWED)
				explain_denial(a, c);
			app_close_lanes(&a->main); /* the shell goes on without them */
			app_close(&a->other);
			rt_free(a->main.keyspaces);
			a->main.keyspaces = NULL;
		}
	}
	app_report(a);
	/* The prompt's `| head` has seen enough. */
	if (out_flush(&a->out) != 0 && r == OK && !a->out.may_lag)
		r = app_fail(a, FAILED, "cannot write the output: %s", strerror(a->out.error));
	call_done(c);
	return r;
}
