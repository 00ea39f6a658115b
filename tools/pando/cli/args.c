/* Command lines, from the tables of commands. */
#include <stdarg.h>
#include <stdcountof.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/cmd.h"
#include "tools/pando/cli/other_tools.h"
#include "tools/pando/cli/out.h"
#include "tools/pando/cli/text.h"
#include "tools/pando/cli/zkcli.h"

/* ---- The tables ---- */

const struct cmd *cmd_find(char *const *words, int n, int *ret_used)
{
	for (const struct group *const *g = cmd_groups; n > 0 && *g != NULL; g++) {
		for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++) {
			const char *blank = strchr(c->name, ' ');
			size_t len = blank != NULL ? (size_t)(blank - c->name) : strlen(c->name);
			if (strncmp(words[0], c->name, len) != 0 || words[0][len] != 0)
				continue;
			if (blank != NULL && (n < 2 || strcmp(words[1], blank + 1) != 0))
				continue;
			*ret_used = blank != NULL ? 2 : 1;
			return c;
		}
	}
	return NULL;
}

const struct alias *cmd_alias(const char *word)
{
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct alias *a = (*g)->aliases; a != NULL && a->name != NULL; a++) {
			if (strcmp(a->name, word) == 0)
				return a;
		}
	}
	return NULL;
}

/* One word of a command's `args`. */
struct arg_word {
	const char *name; /* without brackets */
	size_t len;
	bool optional;
	bool again; /* ends in ... */
};

/* The next word from *at on; false at the end, or at the "--" behind which another program's begin. */
static bool next_arg(const char **at, int *depth, struct arg_word *ret)
{
	const char *p = *at + strspn(*at, " ");
	for (; *p == '['; p++)
		++*depth;
	if (*p == 0 || strncmp(p, "--", 2) == 0)
		return false;
	size_t len = strcspn(p, " ]");
	*ret = (struct arg_word){ .name = p, .len = len, .optional = *depth > 0 };
	if (len > 3 && memcmp(p + len - 3, "...", 3) == 0) {
		ret->again = true;
		ret->len -= 3;
	}
	for (p += len; *p == ']'; p++)
		--*depth;
	*at = p;
	return true;
}

void cmd_arity(const struct cmd *cmd, int *ret_min, int *ret_max)
{
	const char *at = cmd->args;
	struct arg_word w;
	int depth = 0;
	*ret_min = *ret_max = 0;
	while (next_arg(&at, &depth, &w)) {
		*ret_min += !w.optional;
		*ret_max = w.again ? -1 : *ret_max + 1;
	}
}

bool cmd_arg_is_path(const struct cmd *cmd, int i)
{
	const char *at = cmd->args;
	struct arg_word w = { 0 };
	int depth = 0;
	while (next_arg(&at, &depth, &w)) {
		if (i == 0 || w.again)
			return cmd->flags & CMD_ID || (w.len == 4 && memcmp(w.name, "PATH", 4) == 0);
		i--;
	}
	return false;
}

/* ---- Reading a command line ---- */

__attribute__((format(printf, 2, 3))) static int wrong(struct call *c, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	vsnprintf(c->error, sizeof c->error, fmt, ap);
	va_end(ap);
	return -1;
}

static const char *help_of(const struct call *c) { return c->shell ? "help" : "pando help"; }

static int unknown_option(struct call *c, const char *option)
{
	const char *instead = c->cmd != NULL ? other_tools_option(c->cmd->name, option) : NULL;
	if (instead != NULL)
		return wrong(c, "unknown option %s; %s", option, instead);
	return wrong(c, "unknown option %.60s; see `%s%s%s`", option, help_of(c),
		c->cmd != NULL ? " " : "", c->cmd != NULL ? c->cmd->name : "");
}

static const struct opt *find_opt(const struct opt *opts, const char *name, size_t len, int letter)
{
	for (const struct opt *o = opts; o != NULL && o->name != NULL; o++) {
		if (letter != 0 ? o->id == letter
				: strncmp(o->name, name, len) == 0 && o->name[len] == 0)
			return o;
	}
	return NULL;
}

static const struct opt *find_named(const struct cmd *cmd, const char *name)
{
	return find_opt(cmd->opts, name, strlen(name), 0);
}

/* A command's own option. Where they are free, -r and -R stand for --recursive, and --since for --from POINT. */
static const struct opt *find_own(const struct cmd *cmd, const char *name, size_t len, int letter)
{
	const struct opt *o = find_opt(cmd->opts, name, len, letter);
	if (o != NULL)
		return o;
	if (letter == 'r' || letter == 'R')
		return find_named(cmd, "recursive");
	if (letter == 0 && rt_slice_is(rt_slice_of(name, len), "since"))
		o = find_named(cmd, "from");
	return o != NULL && strcmp(o->value, POINT) == 0 ? o : NULL;
}

/* Where an option that is not the command's own belongs. */
static const struct opt *find_global(const char *name, size_t len, int letter)
{
	const struct opt *o = find_opt(cmd_globals, name, len, letter);
	return letter == 's' ? NULL : o;
}

static void set_option(struct call *c, const struct opt *o, bool global, const char *value)
{
	size_t row = (size_t)(o - (global ? cmd_globals : c->cmd->opts));
	ASSERT(row < OPTS_MAX);
	if (global)
		c->global[row] = value;
	else
		c->value[row] = value;
}

/* The words that are still to come. */
struct source {
	char *const *words;
	int n;
	int at;
};

static int long_option(struct call *c, struct source *s, const char *word, bool globals_only)
{
	const char *name = word + 2, *value = strchr(name, '=');
	size_t len = value != NULL ? (size_t)(value - name) : strlen(name);
	const struct opt *o = globals_only ? NULL : find_own(c->cmd, name, len, 0);
	bool global = o == NULL;
	if (global)
		o = find_opt(cmd_globals, name, len, 0);
	if (o == NULL)
		return unknown_option(c, word);
	if (o->value == NULL && value != NULL)
		return wrong(c, "--%s takes no value", o->name);
	if (o->value != NULL && value == NULL) {
		if (s->at == s->n)
			return wrong(c, "--%s needs a value: --%s %s", o->name, o->name, o->value);
		value = s->words[s->at++];
	} else if (value != NULL) {
		value++;
	}
	/* zkCli's -t counts milliseconds, and the --ttl of etcdctl seconds. */
	if (strcmp(o->name, "ttl") == 0 && value != NULL && *value != 0 &&
		value[strspn(value, "0123456789.")] == 0)
		return wrong(c, "--ttl %.20s: give a unit, as in %.20ss or %.20sms", value, value, value);
	set_option(c, o, global, value != NULL ? value : "");
	return 0;
}

/* -s, -se, -v3, -v 3 */
static int letters(struct call *c, struct source *s, const char *word, bool globals_only)
{
	for (const char *p = word + 1; *p != 0; p++) {
		/* As in du(1)'s -sh. Alone, -h is the help. */
		if (*p == 'h' && word[2] != 0 && !globals_only && c->cmd->flags & CMD_SIZES)
			continue;
		const struct opt *o = globals_only ? find_opt(cmd_globals, NULL, 0, *p)
						   : find_own(c->cmd, NULL, 0, *p);
		bool global = o == NULL || globals_only;
		if (o == NULL && !globals_only)
			o = find_global(NULL, 0, *p);
		if (o == NULL && *p == 's' && !globals_only)
			return wrong(c,
				"%s has no option -s; put servers before the command: pando -s HOST:PORT %s",
				c->cmd->name, c->cmd->name);
		if (o == NULL)
			return unknown_option(c, (char[]){ '-', *p, 0 });
		if (o->value == NULL) {
			set_option(c, o, global, "");
			continue;
		}
		const char *value = p[1] != 0 ? p + 1 : s->at < s->n ? s->words[s->at++] : NULL;
		if (value == NULL)
			return wrong(c, "-%c needs a value: -%c %s", *p, *p, o->value);
		set_option(c, o, global, value);
		return 0;
	}
	return 0;
}

/* zkCli's -server HOST:PORT, -timeout MS and -r. False if the word is none of them. */
static bool zkcli_option(struct call *c, struct source *s, const char *word)
{
	static char session[32]; /* a process has one command line */
	if (strcmp(word, "-r") == 0) {
		c->global[CMD_GLOBAL_READ_ONLY] = "";
	} else if (strcmp(word, "-server") == 0 && s->at < s->n) {
		c->global[CMD_GLOBAL_SERVERS] = s->words[s->at++];
		c->zkcli = true;
	} else if (strcmp(word, "-timeout") == 0 && s->at < s->n) {
		snprintf(session, sizeof session, "%.20sms", s->words[s->at++]);
		c->global[CMD_GLOBAL_SESSION] = session;
	} else {
		return false;
	}
	return true;
}

/* A negative number is an argument: create /offset -5. */
static bool is_option(const char *word)
{
	return word[0] == '-' && word[1] != 0 && !(word[1] >= '0' && word[1] <= '9');
}

int call_globals(struct call *ret, char *const *words, int n)
{
	struct source s = { words, n, 0 };
	memset(ret, 0, sizeof *ret);
	while (s.at < n && is_option(words[s.at])) {
		const char *word = words[s.at++];
		if (zkcli_option(ret, &s, word))
			continue;
		int r = word[1] == '-' ? long_option(ret, &s, word, true)
				       : letters(ret, &s, word, true);
		if (r != 0)
			return r;
	}
	return s.at;
}

/* "did you mean": the nearest name, if it is near. */
static const char *nearest(const char *word)
{
	const char *best = NULL;
	unsigned least = strlen(word) < 4 ? 2 : 3;
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++) {
			unsigned d = text_distance(word, c->name);
			if (d < least) {
				least = d;
				best = c->name;
			}
		}
	}
	return best;
}

/* "acl" alone: what may follow it. */
static bool begins_command(const char *word, char *ret, size_t room)
{
	size_t len = strlen(word), n = 0;
	ret[0] = 0;
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++) {
			if (strncmp(c->name, word, len) == 0 && c->name[len] == ' ' && n < room)
				n += (size_t)snprintf(
					ret + n, room - n, "%s`%s`", n > 0 ? ", " : "", c->name);
		}
	}
	return n > 0;
}

static int no_command(struct call *c, char *const *words, int n)
{
	char list[200];
	if (n == 0)
		return wrong(c, "no command given; see `%s`", help_of(c));
	const char *instead = other_tools_command(words, n);
	if (begins_command(words[0], list, sizeof list))
		return wrong(c, "%s needs a subcommand: %s%s%s", words[0], list,
			instead != NULL ? "; " : "", instead != NULL ? instead : "");
	if (instead != NULL)
		return wrong(c, "%s: unknown command; %s", words[0], instead);
	const char *near = nearest(words[0]);
	if (near != NULL)
		return wrong(c, "%.60s: unknown command; did you mean `%s`?", words[0], near);
	return wrong(c, "%.60s: unknown command; see `%s`", words[0], help_of(c));
}

/* Words with the alias at their beginning replaced by what it means; the caller frees the array, and *ret_own,
 * which holds the new words. */
static char **resolve(char *const *words, int n, int *ret_n, struct words *ret_own)
{
	const struct alias *a = n > 0 ? cmd_alias(words[0]) : NULL;
	int skip = a != NULL;
	words_split(ret_own, a != NULL ? a->means : "", a != NULL ? strlen(a->means) : 0);
	char **all = rt_calloc((size_t)(n + ret_own->n + 1), sizeof *all);
	for (int i = 0; i < ret_own->n; i++)
		all[i] = ret_own->word[i];
	for (int i = skip; i < n; i++)
		all[ret_own->n + i - skip] = words[i];
	*ret_n = ret_own->n + n - skip;
	return all;
}

static int check_arity(struct call *c)
{
	int min, max;
	cmd_arity(c->cmd, &min, &max);
	/* What is too much may be the secret, so the command refuses it without quoting it. */
	const struct opt *encrypt = find_named(c->cmd, "encrypt");
	if (encrypt != NULL && c->value[encrypt - c->cmd->opts] != NULL)
		max = -1;
	if (c->n < min)
		return wrong(c, "%s; usage: %s %s",
			c->n == 0 ? "missing argument" : "too few arguments", c->cmd->name,
			c->cmd->args);
	if (c->n == max + 1 && c->cmd->surplus_advice != NULL)
		return wrong(c, "%s", c->cmd->surplus_advice);
	if (max >= 0 && c->n > max && c->rest == NULL && strstr(c->cmd->args, "--") != NULL)
		return wrong(c,
			"%.60s: unexpected argument (put -- before the command); usage: %s %s",
			c->args[max], c->cmd->name, c->cmd->args);
	if (max >= 0 && c->n > max)
		return wrong(c, "%.60s: unexpected argument%s; usage: %s %s", c->args[max],
			max > 0 && strchr(c->args[0], ':') != NULL
				? " (put servers before the command: pando -s HOST:PORT ...)"
				: " (quote a value that contains blanks)",
			c->cmd->name, c->cmd->args);
	return 0;
}

int call_parse(struct call *ret, char *const *words, int n)
{
	int count, used = 0;
	struct call keep = *ret; /* global options from before the command stay */
	*ret = (struct call){ 0 };
	ret->shell = keep.shell;
	ret->is_pasted = keep.is_pasted;
	ret->zkcli = keep.zkcli;
	memcpy(ret->global, keep.global, sizeof ret->global);
	ret->all = resolve(words, n, &count, &ret->own);
	ret->args = rt_calloc((size_t)count + 1, sizeof *ret->args);
	ret->cmd = cmd_find(ret->all, count, &used);
	if (ret->cmd == NULL)
		return no_command(ret, ret->all, count);
	struct source s = { ret->all, count, used };
	while (s.at < s.n) {
		char *word = s.words[s.at++];
		int r = 0;
		if (strcmp(word, "--") == 0) {
			/* for another program, or plain arguments */
			if (strstr(ret->cmd->args, "--") != NULL) {
				ret->rest = ret->all + s.at;
				ret->rest_n = s.n - s.at;
				break;
			}
			while (s.at < s.n)
				ret->args[ret->n++] = s.words[s.at++];
		} else if (!is_option(word) &&
			   (strcmp(word, "-0") != 0 ||
				   find_opt(ret->cmd->opts, NULL, 0, '0') == NULL)) {
			ret->args[ret->n++] = word;
		} else if (ret->cmd->flags & CMD_ZKCLI && zkcli_option(ret, &s, word)) {
			continue;
		} else if (word[1] == '-') {
			r = long_option(ret, &s, word, false);
		} else {
			r = letters(ret, &s, word, false);
		}
		if (r != 0)
			return r;
	}
	zkcli_old_arguments(ret);
	return ret->global[CMD_GLOBAL_HELP] != NULL ? 0 : check_arity(ret);
}

void call_done(struct call *c)
{
	for (char **path = c->resolved; path != NULL && *path != NULL; path++)
		rt_free(*path);
	rt_free(c->resolved);
	rt_free(c->args);
	rt_free(c->all);
	words_done(&c->own);
	*c = (struct call){ 0 };
}

static size_t row_of(const struct call *c, int id)
{
	const struct opt *o = c->cmd->opts;
	while (o->name != NULL && o->id != id)
		o++;
	ASSERT(o->name != NULL);
	return (size_t)(o - c->cmd->opts);
}

const char *call_value(const struct call *c, int id) { return c->value[row_of(c, id)]; }

void call_set(struct call *c, int id, const char *value) { c->value[row_of(c, id)] = value; }

bool call_has(const struct call *c, int id) { return call_value(c, id) != NULL; }

bool call_has_named(const struct call *c, const char *name)
{
	for (const struct opt *o = c->cmd->opts; o != NULL && o->name != NULL; o++)
		if (strcmp(o->name, name) == 0)
			return call_has(c, o->id);
	return false;
}

bool call_looks_back(const struct call *c)
{
	return c->cmd->flags & CMD_PAST || call_has_named(c, "at") || call_has_named(c, "from");
}

const char *call_arg(const struct call *c, int i, const char *otherwise)
{
	return i < c->n ? c->args[i] : otherwise;
}

/* ---- The table for programs ---- */

static void table_options(struct out *o, const struct opt *opts)
{
	js_key(o, "options");
	js_open(o, '[');
	for (const struct opt *p = opts; p != NULL && p->name != NULL; p++) {
		/* call_value would find only the first of two options with one id. */
		for (const struct opt *other = opts; opts != cmd_globals && other < p; other++)
			ASSERT(other->id != p->id);
		char letter[2] = { (char)(p->id < OPT_LONG ? p->id : 0), 0 };
		js_open(o, '{');
		js_put_str(o, "name", p->name);
		js_put_str(o, "letter", *letter ? letter : NULL);
		js_put_str(o, "value", p->value);
		js_close(o, '}');
	}
	js_close(o, ']');
}

static void table_traits(struct out *o, unsigned flags)
{
	static const struct {
		unsigned flag;
		const char *name;
	} traits[] = { { CMD_LOCAL, "local" }, { CMD_WRITES, "writes" }, { CMD_VARIES, "varies" } };
	js_key(o, "traits");
	js_open(o, '[');
	for (size_t i = 0; i < countof(traits); i++)
		if (flags & traits[i].flag)
			js_str(o, traits[i].name);
	js_close(o, ']');
}

void cmd_table(struct out *o)
{
	js_open(o, '{');
	table_options(o, cmd_globals);
	js_key(o, "commands");
	js_open(o, '[');
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++) {
			if (c->help == NULL)
				continue;
			js_open(o, '{');
			js_put_str(o, "name", c->name);
			js_put_str(o, "args", c->args);
			js_put_str(o, "page", (*g)->page);
			js_put_bool(o, "shellOnly", (c->flags & CMD_SHELL) != 0);
			js_put_str(o, "example", c->example);
			table_traits(o, c->flags);
			table_options(o, c->opts);
			js_close(o, '}');
		}
	}
	js_close(o, ']');
	js_key(o, "aliases");
	js_open(o, '{');
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct alias *a = (*g)->aliases; a != NULL && a->name != NULL; a++)
			js_put_str(o, a->name, a->means);
	}
	js_close(o, '}');
	js_close(o, '}');
	js_end(o);
}
