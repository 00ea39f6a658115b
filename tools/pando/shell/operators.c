#include "tools/pando/shell/operators.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/cwd.h"
#include "tools/pando/cli/zkcli.h"
#include "tools/pando/lib/tree/tree.h"

bool operators_word_is_node(struct app *a, const char *word)
{
	int result = PANDO_NO_NODE;
	AUTO(rt_freep) char *path = cwd_resolve(a->cwd, word);
	if (a->main.up)
		(void)tree_stat(a, &a->main, path, &result, NULL);
	return result == PANDO_OK;
}

static bool is_quoted(const char *source)
{
	return source[0] == '"' || source[0] == '\'' || strncmp(source, "$'", 2) == 0;
}

/* The word's index among the arguments, or -1. */
static int argument_index(const struct call *c, const char *word)
{
	for (int i = 0; i < c->n; i++)
		if (c->args[i] == word)
			return i;
	return -1;
}

/* Fills `path` with the name, in which the home directory is expanded as it is for `get >FILE`. */
static bool names_file(const char *name, char path[PATH_MAX])
{
	struct stat st;
	bool is_at_home = strncmp(name, "~/", 2) == 0 || strncmp(name, "$HOME/", 6) == 0;
	const char *home = is_at_home ? getenv("HOME") : NULL;
	int len = snprintf(
		path, PATH_MAX, "%s%s", home ?: "", home != NULL ? strchr(name, '/') : name);
	return len < PATH_MAX && stat(path, &st) == 0 && !S_ISDIR(st.st_mode);
}

static int refuse_input(struct app *a, const struct call *c, const char *word, const char *file)
{
	if (strstr(c->cmd->args, "DATA") != NULL)
		return app_fail(a, USAGE,
			"not run: %s does not read a file; use -f %s, or put it in quotes to store that text",
			word, file);
	return app_fail(a, USAGE,
		"not run: %s does not read a file; see `help %s`, or put it in quotes if you mean that text",
		word, c->cmd->name);
}

/* As in `create /a; ls`. A value may end with a semicolon too, so a command has to follow. */
static bool ends_command(const struct words *w, int at)
{
	int used;
	const char *sign = strrchr(w->word[at], ';');
	return sign != NULL && sign[1] == '\0' && at + 1 < w->n &&
	       (cmd_alias(w->word[at + 1]) != NULL ||
		       cmd_find(w->word + at + 1, w->n - at - 1, &used) != NULL);
}

/* As in `rm old|grep conf`. A command with a fixed number of paths refuses the surplus words by itself. */
static bool breaks_path_list(const struct call *c, const char *word)
{
	int least, most;
	cmd_arity(c->cmd, &least, &most);
	return most < 0 && c->n > 1 && (word[0] == '#' || strpbrk(word, ";&|<>") != NULL);
}

static int check_word(struct app *a, const struct call *c, const struct words *w, int at)
{
	char file[PATH_MAX];
	const char *word = w->word[at];
	int index = argument_index(c, word);
	bool is_path = index >= 0 && cmd_arg_is_path(c->cmd, index);
	bool redirects = index >= 0 && !is_path && strspn(word, "<@>") > 0 &&
			 names_file(word + 1, file);
	if (strcmp(word, "<") == 0 || (redirects && word[0] != '>'))
		return refuse_input(a, c, word, redirects ? file : "FILE");
	bool is_joined = ends_command(w, at) || (is_path && breaks_path_list(c, word));
	if (redirects || prompt_is_operator(rt_slice_str(word)) ||
		(is_joined && !(is_path && operators_word_is_node(a, word))))
		return app_fail(a, USAGE,
			"not run: %s would take `%.60s` as an argument, not as a shell does; "
			"give each command a line of its own, or put that word in quotes",
			c->cmd->name, word);
	return OK;
}

int operators_check(struct app *a, const struct call *globals, const struct words *w, int first)
{
	struct call c = *globals;
	int r = OK;
	/* If the line does not parse, an operator is still the best explanation. */
	(void)call_parse(&c, w->word + first, w->n - first);
	bool writes = c.cmd != NULL && !(c.cmd->flags & CMD_READS && c.rest == NULL);
	for (int i = first + 1; writes && r == OK && i < w->n; i++)
		if (!is_quoted(w->source[i]))
			r = check_word(a, &c, w, i);
	call_done(&c);
	return r;
}
