/* Help, from the tables of commands. A group is asked for by the first word of its title. */
#include <ctype.h>
#include <stdcountof.h>
#include <strings.h>

#include "tools/pando/cli/cmd.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/cli/out.h"

enum { LEFT_COLUMNS = 32, SCREEN_COLUMNS = 80 };

/* With the rest of the overview, these commands fill one screen of 24 lines. */
static const char *const everyday[] = { "ls", "tree", "find", "get", "set", "create", "delete",
	"watch", "why", "history", "undo", "lock", "elect", "setup", "status", "doctor", "backup",
	"shell", "cd" };

static bool is_listed(const struct cmd *c, bool shell)
{
	return c->help != NULL && (c->flags & (shell ? CMD_NO_SHELL : CMD_SHELL)) == 0;
}

static size_t first_word_len(const char *text) { return strcspn(text, " ,"); }

static bool begins_with_word(const char *text, const char *word)
{
	return first_word_len(text) == strlen(word) && strncasecmp(text, word, strlen(word)) == 0;
}

static void help_options(struct out *o, const struct opt *opts)
{
	for (const struct opt *p = opts; p != NULL && p->name != NULL; p++) {
		char left[80];
		int n = 0;
		if (p->id < OPT_LONG)
			n = snprintf(left, sizeof left, "-%c, ", p->id);
		(void)snprintf(left + n, sizeof left - (size_t)n, "--%s%s%s", p->name,
			p->value != NULL ? " " : "", p->value != NULL ? p->value : "");
		out_fmt(o, "  %-*s %s\n", LEFT_COLUMNS, left, p->help);
		layout_wrap(o, LEFT_COLUMNS + 3);
	}
}

static void show_command(struct out *o, const struct cmd *c)
{
	char left[SCREEN_COLUMNS];
	bool is_long = snprintf(left, sizeof left, "%s %s", c->name, c->args) > LEFT_COLUMNS;
	if (is_long)
		out_fmt(o, "  %s\n", left);
	out_fmt(o, "  %-*s %s\n", LEFT_COLUMNS, is_long ? "" : left, c->help);
	layout_wrap(o, LEFT_COLUMNS + 3);
}

static void show_group_names(struct out *o)
{
	static const char label[] = "Groups:";
	size_t column = strlen(label);
	out_in(o, BOLD, label);
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		const char *name = (*g)->name;
		size_t len = first_word_len(name);
		if (g > cmd_groups && strcmp(name, g[-1]->name) == 0)
			continue;
		if (column + 1 + len >= SCREEN_COLUMNS) {
			out_str(o, "\n ");
			column = 1;
		}
		out_fmt(o, " %c%.*s", tolower((uint8_t)name[0]), (int)len - 1, name + 1);
		column += 1 + len;
	}
	out_char(o, '\n');
}

void cmd_help_overview(struct out *o, bool shell)
{
	if (!shell)
		out_str(o,
			"usage: pando [-s HOST:PORT[,...][/chroot]] [-o text|json] COMMAND ...\n");
	for (size_t i = 0; i < countof(everyday); i++)
		for (const struct group *const *g = cmd_groups; *g != NULL; g++)
			for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++)
				if (strcmp(c->name, everyday[i]) == 0 && is_listed(c, shell))
					out_fmt(o, "  %-7s %s\n", c->name, c->help);
	show_group_names(o);
	out_fmt(o, "See `%shelp` with a COMMAND, a GROUP, `options` or `all`%s.\n",
		shell ? "" : "pando ", shell ? "; Tab completes" : ", or pando(1)");
}

bool cmd_help_topic(struct out *o, const char *topic, bool shell)
{
	bool is_all = strcmp(topic, "all") == 0;
	const char *title = "";
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		bool is_wanted = is_all || begins_with_word((*g)->name, topic);
		for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++) {
			if (!is_listed(c, shell) || strcmp(c->name, topic) == 0 ||
				!(is_wanted || begins_with_word(c->name, topic)))
				continue;
			if (strcmp(title, (*g)->name) != 0) {
				title = (*g)->name;
				out_in(o, BOLD, title);
				out_fmt(o, ", in %s(1)\n", (*g)->page);
			}
			show_command(o, c);
		}
	}
	if (strcmp(topic, "options") != 0 && (!is_all || shell))
		return *title != '\0';
	out_in(o, BOLD, "Global options\n");
	help_options(o, cmd_globals);
	return true;
}

void cmd_help_one(struct out *o, const struct cmd *cmd)
{
	const char *page = "";
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++) {
			if (c == cmd)
				page = (*g)->page;
		}
	}
	out_fmt(o, "usage: %s%s%s%s\n%s\n", cmd->name, cmd->opts != NULL ? " [OPTION]..." : "",
		*cmd->args ? " " : "", cmd->args, cmd->help != NULL ? cmd->help : "");
	layout_wrap(o, 2);
	help_options(o, cmd->opts);
	if (cmd->flags & CMD_HOLDS)
		help_options(o, (const struct opt[]){ cmd_globals[CMD_GLOBAL_SESSION], { 0 } });
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct alias *a = (*g)->aliases; a != NULL && a->name != NULL; a++) {
			size_t len = strlen(cmd->name);
			if (strncmp(a->means, cmd->name, len) == 0 &&
				(a->means[len] == 0 || a->means[len] == ' '))
				out_fmt(o, "%s is an alias for `%s`.\n", a->name, a->means);
		}
	}
	out_fmt(o, "See %s(1) for examples.\n", page);
}
