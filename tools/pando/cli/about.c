/* help, version, and what completion and the tests ask for. */
#include <string.h>

#include "config.h"
#include "tools/pando/cli/complete.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/other_tools.h"

static int help(struct app *a, const struct call *c)
{
	int used;
	if (c->n == 0) {
		cmd_help_overview(&a->out, a->shell);
		return OK;
	}
	const struct alias *alias = cmd_alias(c->args[0]);
	struct words w = { 0 };
	if (alias != NULL)
		words_split(&w, alias->means, strlen(alias->means));
	const struct cmd *cmd =
		cmd_find(alias != NULL ? w.word : c->args, alias != NULL ? w.n : c->n, &used);
	words_done(&w);
	/* A word such as "history" is both a group and a command, which may be the shell's alone. */
	bool is_topic = c->n == 1 && cmd_help_topic(&a->out, c->args[0], a->shell);
	if (is_topic && (cmd == NULL || (cmd->flags & CMD_SHELL && a->shell == NULL)))
		return OK;
	const char *instead = cmd == NULL ? other_tools_command(c->args, c->n) : NULL;
	if (instead != NULL)
		return app_fail(a, USAGE, "%s: unknown command; %s", c->args[0], instead);
	if (cmd == NULL)
		return app_fail(a, USAGE, "%s%s%s: unknown command; see `%shelp`", c->args[0],
			c->n > 1 ? " " : "", c->n > 1 ? c->args[1] : "", a->shell ? "" : "pando ");
	cmd_help_one(&a->out, cmd);
	return OK;
}

static int version(struct app *a, const struct call *c)
{
	if (a->out.json) {
		js_open(&a->out, '{');
		js_put_str(&a->out, "version", PANDO_VERSION);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else {
		out_str(&a->out, "pando " PANDO_VERSION "\n");
	}
	return OK;
}

static int table(struct app *a, const struct call *c)
{
	cmd_table(&a->out);
	return OK;
}

static const struct cmd cmds[] = {
	{ "help", "[COMMAND [WORD]]", "list a group's commands, or a command's options", NULL,
		help, CMD_OFFLINE | CMD_READS | CMD_LOCAL,
		.example = "pando help ls" },
	{ "version", "", "print the version", NULL, version, CMD_OFFLINE | CMD_READS | CMD_LOCAL,
		.example = "pando version" },
	{ "complete", "[-- WORD...]", NULL, NULL, complete_words, CMD_OFFLINE,
		.example = NULL },
	{ "complete-line", "", NULL, NULL, complete_line, CMD_OFFLINE,
		.example = NULL },
	{ "command-table", "", NULL, NULL, table, CMD_OFFLINE,
		.example = NULL },
	{ 0 },
};

const struct group group_about = { "About", "pando", cmds, NULL };
