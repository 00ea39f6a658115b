#include "tools/pando/shell/wildcards.h"

#include <fnmatch.h>
#include <string.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/cwd.h"
#include "tools/pando/cli/shell_state.h"
#include "tools/pando/lib/dispatch.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/subtrees.h"
#include "tools/pando/lib/tree/tree.h"

#define WILDCARDS "*?["

/* Owns its strings. */
struct strings {
	char **all;
	size_t count;
};

static void strings_take(struct strings *list, char *text)
{
	list->all = rt_array_grow(list->all, list->count, sizeof *list->all);
	list->all[list->count++] = text;
}

static void strings_done(struct strings *list)
{
	while (list->count > 0)
		rt_free(list->all[--list->count]);
	rt_free(list->all);
}

/* A key matches with and without its =. A command that wants keys has no use for their directories. */
static bool node_matches(
	const struct link *l, const struct walk_node *n, const char *name, unsigned flags)
{
	bool in_keyspace = keyspace_of(l, n->path) != NULL;
	if (!in_keyspace || !names_a_key(n->path))
		return !(in_keyspace && flags & CMD_KEY) && fnmatch(name, n->name, 0) == 0;
	AUTO(rt_freep) char *key = rt_strdup(n->name);
	key[strlen(key) - 1] = '\0';
	return fnmatch(name, n->name, 0) == 0 || fnmatch(name, key, 0) == 0;
}

/* Adds the children of `parent` that `name` stands for. `flags` are as for spelling_find. */
static int match_name(struct app *a, const char *parent, const char *name, unsigned flags,
	struct strings *matches)
{
	char *typed = cwd_resolve(parent, name), *literal;
	bool exists = false;
	int r = spelling_find(a, &a->main, typed, flags, &literal)
			?: spelling_is_known(a, literal, false, &exists);
	rt_free(typed);
	if (exists)
		strings_take(matches, literal);
	else
		rt_free(literal);
	if (r != OK || exists || strpbrk(name, WILDCARDS) == NULL)
		return r;
	struct walk *w = walk_new(a, &a->main, parent, 0, 1);
	const struct walk_node *n;
	walk_may_miss(w);
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		if (n->depth > 0 && node_matches(&a->main, n, name, flags))
			strings_take(matches, rt_strdup(n->path));
	}
	walk_free(w);
	if (r == NOT_ALLOWED)
		subtrees_suggest(a, parent);
	return r;
}

/* Sets *ret to the matches of an absolute pattern, which it overwrites. A directory that may not be listed is reported
 * and left out; that is an error only if nothing matches. */
static int match_path(struct app *a, char *pattern, unsigned flags, struct strings *ret)
{
	/* The part before the first wildcard is not listed, since a team may not be allowed to. */
	char *rest = memrchr(pattern, '/', strcspn(pattern, WILDCARDS)), *top;
	*rest++ = '\0';
	int r = spelling_find(a, &a->main, *pattern != '\0' ? pattern : "/", CMD_SUBTREE, &top);
	strings_take(ret, top);
	bool was_denied = false;
	for (const char *name; r == OK && (name = strtok_r(rest, "/", &rest)) != NULL;) {
		bool is_last = rest == NULL || *rest == '\0';
		struct strings parents = *ret;
		*ret = (struct strings){ 0 };
		for (size_t i = 0; r == OK && i < parents.count; i++) {
			r = match_name(a, parents.all[i], name, is_last ? flags : 0, ret);
			was_denied |= r == NOT_ALLOWED;
			r = r == NOT_ALLOWED ? OK : r;
		}
		strings_done(&parents);
	}
	return r == OK && was_denied && ret->count == 0 ? NOT_ALLOWED : r;
}

/* Adds what a path stands for. To a command about the past, a deleted node's name is literal too. */
static int expand(struct app *a, const struct call *c, const char *word, struct strings *line)
{
	struct strings matches = { 0 };
	AUTO(rt_freep) char *pattern = cwd_resolve(a->cwd, word);
	bool is_literal = strpbrk(pattern, WILDCARDS) == NULL;
	a->doing = c->cmd->name;
	int r = is_literal ? OK : app_open(a, &a->main, a->servers);
	if (r == OK && !is_literal && call_looks_back(c))
		r = spelling_is_known(a, pattern, true, &is_literal);
	if (r == OK && !is_literal)
		r = match_path(a, pattern, c->cmd->flags & CMD_KEY, &matches);
	if (matches.count == 0)
		strings_take(line, rt_strdup(word));
	for (size_t i = 0; i < matches.count; i++)
		strings_take(line, rt_strdup(matches.all[i]));
	strings_done(&matches);
	app_report(a);
	return r;
}

/* Those with CMD_SLASH interpret their paths themselves. */
static bool is_pattern(const struct call *c, const char *word)
{
	if ((c->cmd->flags & (CMD_READS | CMD_SLASH)) != CMD_READS || c->rest != NULL ||
		strpbrk(word, WILDCARDS) == NULL)
		return false;
	for (int i = 0; i < c->n; i++) {
		if (c->args[i] == word)
			return cmd_arg_is_path(c->cmd, i);
	}
	return false;
}

static int run_words(struct app *a, const struct call *globals, const struct strings *line)
{
	struct call c = *globals;
	return app_run(a, &c, line->all, (int)line->count);
}

/* Runs the line with each of the matches as its word `at`. */
static int run_each(struct app *a, const struct call *globals, struct strings *line, size_t at,
	const struct strings *matches, bool is_json)
{
	int status = OK;
	char *pattern = line->all[at];
	bool expanded = strcmp(matches->all[0], pattern) != 0;
	a->shell->is_expanding = expanded;
	for (size_t i = 0; i < matches->count && a->out.error == 0; i++) {
		if (expanded && a->out.terminal && !is_json) {
			out_colour(&a->out, BOLD);
			out_name(&a->out, matches->all[i]);
			out_str(&a->out, ":");
			out_colour(&a->out, PLAIN);
			out_char(&a->out, '\n');
		}
		line->all[at] = matches->all[i];
		int r = run_words(a, globals, line);
		status = r != OK ? r : status;
		if (r == USAGE || r == NO_SERVER || r == INTERRUPTED)
			break;
	}
	line->all[at] = pattern;
	a->shell->is_expanding = false;
	return status;
}

int wildcards_run(struct app *a, const struct call *globals, char *const *words, int n)
{
	struct call c = *globals;
	struct strings line = { 0 }, matches = { 0 };
	size_t at = 0;
	int r = OK, least, most = 0;
	bool parses = call_parse(&c, words, n) == 0 && c.global[CMD_GLOBAL_HELP] == NULL;
	if (parses)
		cmd_arity(c.cmd, &least, &most);
	for (int i = 0; r == OK && i < n; i++) {
		bool expands = parses && is_pattern(&c, words[i]);
		if (expands)
			r = expand(a, &c, words[i], most < 0 ? &line : &matches);
		if (expands && most >= 0)
			at = line.count;
		if (!expands || most >= 0)
			strings_take(&line, rt_strdup(words[i]));
	}
	const char *output = c.global[CMD_GLOBAL_OUTPUT];
	bool is_json = output != NULL ? strcmp(output, "json") == 0 : a->out.json;
	call_done(&c);
	if (r == OK)
		r = matches.count > 0 ? run_each(a, globals, &line, at, &matches, is_json)
				      : run_words(a, globals, &line);
	strings_done(&matches);
	strings_done(&line);
	return r;
}
