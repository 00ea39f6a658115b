/* The shell: its lines, its prompt, and the commands that only make sense there. */
#include "tools/pando/cli/shell.h"

#include <ctype.h>
#include <errno.h>
#include <histedit.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <wchar.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/complete.h"
#include "tools/pando/cli/cwd.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/lines.h"
#include "tools/pando/cli/zkcli.h"
#include "tools/pando/tree/watching.h"

enum { HISTORY_LINES = 1000, OPT_ZKCLI = OPT_LONG };

struct shell {
	struct app *app;
	EditLine *edit; /* NULL: no terminal */
	History *history;
	char history_file[1000]; /* "": none */
	char prompt[400];
	bool reading;   /* the prompt is there */
	bool cancelled; /* Ctrl-C took the line away */
	bool ends;
	bool zkcli;                 /* lines are split by zkCli's rules */
	const struct lines *script; /* NULL at the prompt */
	int status;                 /* of the last command */
};

/* ---- What comes while somebody types ---- */

void shell_above(struct app *a)
{
	if (a->shell != NULL && a->shell->reading)
		out_control(&a->out, "\r\033[J");
}

void shell_below(struct app *a)
{
	if (a->shell != NULL && a->shell->reading)
		el_set(a->shell->edit, EL_REFRESH);
}

void shell_state(struct app *a, enum pando_state state)
{
	static const char *const news[] = {
		[PANDO_STATE_SUSPENDED] = "connection lost; reconnecting",
		[PANDO_STATE_RECONNECTED] = "reconnected with the same session",
		[PANDO_STATE_EXPIRED] = "session expired; its ephemeral nodes and watches are gone",
	};
	if (a->shell == NULL || a->shell->edit == NULL ||
		(size_t)state >= sizeof news / sizeof news[0] || news[state] == NULL)
		return;
	shell_above(a);
	out_in(&a->out, YELLOW, news[state]);
	out_char(&a->out, '\n');
	out_flush(&a->out);
	shell_below(a);
}

/* ---- The prompt ---- */

/* libedit wants what takes no room on the screen between two such characters. */
enum { ESCAPE = 1, CWD_SHOWN = 40 };

/* Nothing for the root, and only the end of a long path. An existing node's path has no control characters. */
static void show_cwd(const char *cwd, char *ret, size_t size)
{
	const char *end = strlen(cwd) > CWD_SHOWN ? cwd + strlen(cwd) - CWD_SHOWN : cwd;
	while ((*end & 0xc0) == 0x80) /* not within a character */
		end++;
	snprintf(ret, size, "%s%s", end != cwd ? " ..." : cwd[1] != 0 ? " " : "", cwd[1] != 0 ? end : "");
}

static char *prompt(EditLine *edit)
{
	struct shell *sh;
	el_get(edit, EL_CLIENTDATA, &sh);
	struct app *a = sh->app;
	char server[200] = "";
	const char *colour = a->main.up ? "32" : "31", *chroot = strchr(a->servers, '/');
	if (a->main.client != NULL)
		pando_server(a->main.client, server, sizeof server);
	char here[CWD_SHOWN + 8];
	show_cwd(a->cwd, here, sizeof here);
	if (!a->out.colours)
		snprintf(sh->prompt, sizeof sh->prompt, "%s%s%s%s> ",
			*server != 0 ? server : a->servers,
			*server != 0 && chroot != NULL ? chroot : "",
			a->main.up ? "" : " (not connected)", here);
	else
		snprintf(sh->prompt, sizeof sh->prompt, "%c\033[%sm%c%s%s%s%c\033[0m%c%s> ", ESCAPE,
			colour, ESCAPE, *server != 0 ? server : a->servers,
			*server != 0 && chroot != NULL ? chroot : "",
			a->main.up ? "" : " (not connected)", ESCAPE, ESCAPE, here);
	return sh->prompt;
}

/* One character that is typed. While nobody types, the client works: sessions live and events are shown. */
static int read_character(EditLine *edit, wchar_t *ret)
{
	struct shell *sh;
	el_get(edit, EL_CLIENTDATA, &sh);
	mbstate_t state = { 0 };
	for (;;) {
		while (!app_readable(STDIN_FILENO)) {
			sh->app->idle = true;
			int r = app_turn(sh->app, -1, STDIN_FILENO);
			sh->app->idle = false;
			if (r == INTERRUPTED) {
				sh->cancelled = true;
				return -1;
			}
		}
		char byte;
		ssize_t n = read(STDIN_FILENO, &byte, 1);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return (int)n;
		size_t len = mbrtowc(ret, &byte, 1, &state);
		if (len == (size_t)-1) {
			state = (mbstate_t){ 0 };
			*ret = L'?';
			return 1;
		}
		if (len != (size_t)-2)
			return 1;
	}
}

/* ---- Tab ---- */

/* How many bytes all candidates have in common. */
static size_t common(const struct candidates *c)
{
	size_t len = strlen(c->word[0]);
	for (size_t i = 1; i < c->n; i++) {
		size_t k = 0;
		while (k < len && c->word[i][k] == c->word[0][k])
			k++;
		len = k;
	}
	while (len > 0 && (c->word[0][len] & 0xc0) == 0x80) /* not within a character */
		len--;
	return len;
}

/* Replaces the word that is being typed, typed_len bytes at `typed`, by len bytes of text, in quotes if it needs
 * them. False if it cannot be written. */
static bool replace_word(EditLine *edit, const char *typed, size_t typed_len, const char *text,
	size_t len, bool finished)
{
	char *word = rt_calloc(1, len + 1), *quoted = rt_alloc(len + 4);
	memcpy(word, text, len);
	int quote = zkcli_quote_for(word);
	if (quote >= 0) {
		const char mark[] = { (char)quote, 0 };
		int characters = 0;
		for (size_t i = 0; i < typed_len; i++)
			characters += (typed[i] & 0xc0) != 0x80;
		snprintf(quoted, len + 4, "%s%s%s%s", mark, word, finished ? mark : "",
			finished ? " " : "");
		el_deletestr(edit, characters);
		el_insertstr(edit, quoted);
	}
	rt_free(word);
	rt_free(quoted);
	return quote >= 0;
}

static unsigned char on_tab(EditLine *edit, int key)
{
	struct shell *sh;
	el_get(edit, EL_CLIENTDATA, &sh);
	const LineInfo *line = el_line(edit);
	struct words w;
	struct candidates c;
	unsigned char r = CC_REFRESH;
	size_t typed = (size_t)(line->cursor - line->buffer);
	zkcli_split(&w, line->buffer, typed);
	int before = w.fresh ? w.n : w.n - 1;
	const char *word = w.fresh ? "" : w.word[before];
	size_t len = strlen(word);
	complete(sh->app, w.word, before, word, &c);
	app_calm();
	size_t same = c.n > 0 ? common(&c) : 0;
	if (c.n == 0 || same < len) {
		r = CC_ERROR;
	} else if (c.n == 1 || same > len) {
		bool finished = c.n == 1 && c.word[0][same - 1] != '/';
		if (!replace_word(
			    edit, line->buffer + w.last, typed - w.last, c.word[0], same, finished))
			r = CC_ERROR;
	} else if (c.partial) {
		out_str(&sh->app->out, "\ntoo many matches; type more of the name\n");
		out_flush(&sh->app->out);
		r = CC_REDISPLAY;
	} else {
		/* the names alone: the path above them is there already */
		const char *slash = strrchr(word, '/');
		size_t skip = slash != NULL ? (size_t)(slash - word) + 1 : 0;
		const char **names = rt_calloc(c.n, sizeof *names);
		for (size_t i = 0; i < c.n; i++)
			names[i] = c.word[i] + skip;
		out_char(&sh->app->out, '\n');
		out_names(&sh->app->out, names, c.n);
		out_flush(&sh->app->out);
		rt_free(names);
		r = CC_REDISPLAY;
	}
	candidates_done(&c);
	words_done(&w);
	return r;
}

/* ---- History ---- */

/* What holds a password is not kept. That includes mistyped commands, and passwords where a hash belongs, so this
 * looks for the schemes anywhere in the line. */
static bool is_secret(const char *line)
{
	static const char *const marks[] = { "addauth", "aclid", "--auth", "pando_auth", "digest",
		"--encr" };
	char *bare = rt_alloc(strlen(line) + 1), *to = bare;
	for (; *line != 0; line++) {
		if (strchr(" \t'\"\\", *line) == NULL)
			*to++ = (char)tolower((unsigned char)*line);
	}
	*to = 0;
	bool secret = false;
	for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
		const char *at = strstr(bare, marks[i]);
		/* a node may well be called digest */
		secret = secret || (at != NULL && (strcmp(marks[i], "digest") != 0 ||
							  strchr(at, ':') != NULL));
	}
	for (const char *at = bare; (at = strstr(at, "auth:")) != NULL; at++)
		secret = secret || at[5] != ':'; /* auth::PERMS names nobody */
	rt_free(bare);
	return secret;
}

/* Earlier versions kept some passwords; they go when the file is next saved. */
static void history_load(struct shell *sh)
{
	HistEvent ev, entered;
	History *saved = history_init();
	history(saved, &ev, H_SETSIZE, HISTORY_LINES);
	history(saved, &ev, H_LOAD, sh->history_file);
	for (int r = history(saved, &ev, H_LAST); r >= 0; r = history(saved, &ev, H_PREV)) {
		if (!is_secret(ev.str))
			history(sh->history, &entered, H_ENTER, ev.str);
	}
	history_end(saved);
}

static void history_open(struct shell *sh)
{
	const char *file = getenv("PANDO_HISTORY"), *home = getenv("HOME");
	HistEvent ev;
	sh->history = history_init();
	history(sh->history, &ev, H_SETSIZE, HISTORY_LINES);
	history(sh->history, &ev, H_SETUNIQUE, 1);
	if (file != NULL)
		snprintf(sh->history_file, sizeof sh->history_file, "%s", file);
	else if (home != NULL)
		snprintf(sh->history_file, sizeof sh->history_file, "%s/.pando_history", home);
	if (*sh->history_file != 0)
		history_load(sh);
}

static void history_close(struct shell *sh)
{
	HistEvent ev;
	mode_t mask = umask(0077);
	if (*sh->history_file != 0 && history(sh->history, &ev, H_SAVE, sh->history_file) < 0)
		app_fail(sh->app, FAILED, "cannot write the history to %s: %s", sh->history_file,
			strerror(errno));
	umask(mask);
	history_end(sh->history);
}

static int show_history(struct app *a, const struct call *c)
{
	HistEvent ev;
	if (a->shell == NULL)
		return app_fail(a, USAGE,
			"only the shell has a command history; for the tree's, see `pando history status`, "
			"`pando why` and `pando log`");
	if (a->shell->history == NULL)
		return OK;
	for (int r = history(a->shell->history, &ev, H_LAST); r >= 0;
		r = history(a->shell->history, &ev, H_PREV))
		out_fmt(&a->out, "%5d  %.*s\n", ev.num, (int)strcspn(ev.str, "\n"), ev.str);
	return OK;
}

/* ---- Lines ---- */

void shell_split(const struct app *a, struct words *ret, const char *line, size_t len)
{
	if (a->shell != NULL && a->shell->zkcli)
		zkcli_split(ret, line, len);
	else
		words_split(ret, line, len);
}

static void run_line(struct shell *sh, const char *line, size_t len)
{
	struct app *a = sh->app;
	struct words w;
	shell_split(a, &w, line, len);
	app_calm();
	a->doing = NULL;
	if (!sh->zkcli && zkcli_differs(&w, line, len))
		app_warn(a,
			"%s, line %llu: zkCli would read the quotes, backslashes or # in this line differently; "
			"run a zkCli script with `shell --zkcli`",
			sh->script->name, (unsigned long long)sh->script->number);
	if (w.open != 0) {
		sh->status = app_fail(a, USAGE, "unclosed quote (%c)", w.open);
	} else if (w.n > 0) {
		struct call c = { .shell = true };
		bool json = a->out.json;
		int64_t timeout_ms = a->timeout_ms;
		int r = app_run(a, &c, w.word, w.n);
		sh->status = sh->ends ? sh->status
				      : r; /* quit says nothing about what was before it */
		a->out.json = json;        /* -o and --timeout are for one command */
		a->timeout_ms = timeout_ms;
		/* a signal that was caught to stop a job was meant for the shell too */
		sh->ends = sh->ends || app_told_to_end();
	}
	words_done(&w);
	out_flush(&a->out);
}

static int redo(struct app *a, const struct call *c)
{
	struct shell *sh = a->shell;
	HistEvent ev, at;
	int64_t n;
	if (!text_number(c->args[0], 0, INT32_MAX, &n) || sh->history == NULL)
		return app_fail(a, USAGE, "%s: expected a line number from `history`", c->args[0]);
	for (int r = history(sh->history, &ev, H_LAST); r >= 0;
		r = history(sh->history, &ev, H_PREV)) {
		if (ev.num != n || strstr(ev.str, "redo") == ev.str)
			continue;
		size_t len = strcspn(ev.str, "\n");
		char *line = strndup(ev.str, len);
		history(sh->history, &at, H_ENTER, line);
		out_fmt(&a->out, "%s\n", line);
		run_line(sh, line, len);
		free(line);
		return sh->status;
	}
	return app_fail(a, FAILED, "%s: not in the history", c->args[0]);
}

static void from_terminal(struct shell *sh)
{
	struct app *a = sh->app;
	HistEvent ev;
	sh->edit = el_init("pando", stdin, stdout, stderr);
	history_open(sh);
	el_set(sh->edit, EL_CLIENTDATA, sh);
	el_set(sh->edit, EL_PROMPT_ESC, prompt, ESCAPE);
	el_set(sh->edit, EL_EDITOR, "emacs");
	el_set(sh->edit, EL_HIST, history, sh->history);
	el_set(sh->edit, EL_ADDFN, "pando-complete", "complete commands and paths", on_tab);
	el_set(sh->edit, EL_BIND, "^I", "pando-complete", NULL);
	el_set(sh->edit, EL_BIND, "^R", "em-inc-search-prev", NULL);
	el_source(sh->edit, NULL); /* ~/.editrc, as with other programs */
	el_set(sh->edit, EL_GETCFN, read_character);
	while (!sh->ends) {
		int len = 0;
		sh->cancelled = false;
		sh->reading = true;
		app_calm();
		const char *line = el_gets(sh->edit, &len);
		sh->reading = false;
		if (sh->cancelled) {
			out_str(&a->out, "^C\n");
			out_flush(&a->out);
			el_reset(sh->edit);
			continue;
		}
		if (line == NULL || len <= 0) {
			out_str(&a->out, "\n");
			break;
		}
		if (line[strspn(line, " \t\r\n")] != 0 && !is_secret(line))
			history(sh->history, &ev, H_ENTER, line);
		run_line(sh, line, (size_t)len);
	}
	history_close(sh);
	el_end(sh->edit);
	sh->edit = NULL;
}

/* Lines of a file or a pipe; echo: as if somebody had typed them. */
static int from_file(struct shell *sh, const char *name, bool echo)
{
	struct app *a = sh->app;
	struct lines lines;
	char *line;
	size_t len;
	int r = lines_open(a, &lines, name);
	sh->script = &lines;
	a->script = lines.fd == STDIN_FILENO ? &lines : NULL;
	while (r == OK && !sh->ends && sh->status != INTERRUPTED) {
		a->idle = true;
		r = lines_next(a, &lines, &line, &len);
		a->idle = false;
		if (r != OK || line == NULL)
			break;
		if (echo) {
			out_in(&a->out, BOLD, "pando> ");
			out_fmt(&a->out, "%s\n", line);
		}
		run_line(sh, line, len);
	}
	sh->script = a->script = NULL;
	lines_close(&lines);
	return r != OK ? r : sh->status;
}

static int shell(struct app *a, const struct call *c)
{
	struct shell sh = { .app = a, .zkcli = call_has(c, OPT_ZKCLI) };
	const char *name = call_arg(c, 0, NULL);
	int r = OK;
	a->shell = &sh;
	if (name != NULL || !a->out.terminal || isatty(STDIN_FILENO) != 1) {
		r = from_file(&sh, name, call_has(c, 'e'));
	} else {
		sh.zkcli = true;
		cwd_set(a, "/");
		app_catch(a);
		a->doing = NULL;
		if (app_open(a, &a->main, a->servers) == OK)
			out_in(&a->out, DIM,
				"Type help for commands, Tab to complete, Ctrl-D to exit.\n");
		out_flush(&a->out);
		from_terminal(&sh);
	}
	while (a->waiters != NULL)
		waiter_free(a->waiters);
	cwd_set(a, NULL);
	a->shell = NULL;
	return app_told_to_end() ? INTERRUPTED : r;
}

/* ---- The shell's own commands ---- */

static int clear(struct app *a, const struct call *c)
{
	if (a->out.terminal)
		out_control(&a->out, "\033[H\033[2J");
	return OK;
}

static int quit(struct app *a, const struct call *c)
{
	if (a->shell != NULL)
		a->shell->ends = true;
	return OK;
}

static int close_(struct app *a, const struct call *c)
{
	while (a->waiters != NULL)
		waiter_free(a->waiters);
	app_close(&a->main);
	return OK;
}

static int connect_(struct app *a, const struct call *c)
{
	const char *servers = call_arg(c, 0, a->servers);
	struct pando *valid;
	int r = app_client(a, servers, &valid);
	if (r != OK)
		return r; /* the old session stays */
	pando_close(valid);
	close_(a, c);
	/* it outlives the line that it stands in; and without an argument it is the old one */
	char *own = strcpy(rt_alloc(strlen(servers) + 1), servers);
	rt_free(a->own_servers);
	a->servers = a->own_servers = own;
	if (c->n > 0 && a->cwd != NULL)
		cwd_set(a, "/"); /* it may be another tree */
	return app_open(a, &a->main, a->servers);
}

static int add_watch(struct app *a, const struct call *c)
{
	const char *path = c->args[0], *mode = call_value(c, 'm');
	bool one = mode != NULL && strcasecmp(mode, "PERSISTENT") == 0;
	if (!one && mode != NULL && strcasecmp(mode, "PERSISTENT_RECURSIVE") != 0)
		return app_fail(
			a, USAGE, "-m %s: expected PERSISTENT or PERSISTENT_RECURSIVE", mode);
	struct waiter *w = waiter_new(a, path, true);
	struct ask *k = ask_new();
	w->lasting = true;
	int r = ask_wait(a, k, pando_watch_add_async(w->watch, path, !one, 0, ask_done, k), path);
	ask_free(k);
	if (r != OK)
		waiter_free(w);
	else
		waiter_keep(w);
	return r;
}

static int remove_watches(struct app *a, const struct call *c)
{
	bool children = call_has(c, 'c'), data = call_has(c, 'd'), found = false;
	bool any = call_has(c, 'a') || (!children && !data);
	for (struct waiter *w = a->waiters, *next; w != NULL; w = next) {
		next = w->next;
		if (strcmp(w->path, c->args[0]) == 0 &&
			(any || (!w->lasting && (w->children ? children : data)))) {
			waiter_free(w);
			found = true;
		}
	}
	return found ? OK : app_fail(a, NO_NODE, "%s: this shell has no such watch", c->args[0]);
}

static int print_watches(struct app *a, const struct call *c)
{
	if (c->n == 0)
		out_fmt(&a->out, "printwatches is %s\n", a->mute_watches ? "off" : "on");
	else if (strcmp(c->args[0], "on") == 0 || strcmp(c->args[0], "off") == 0)
		a->mute_watches = strcmp(c->args[0], "off") == 0;
	else
		return app_fail(a, USAGE, "%s: expected on or off", c->args[0]);
	return OK;
}

static const struct opt remove_watches_opts[] = {
	{ 'a', "all", NULL, "all watches, persistent ones too (the default)" },
	{ 'c', "children", NULL, "only those set by ls -w" },
	{ 'd', "data", NULL, "only those set by get -w and stat -w" },
	{ 'l', "local", NULL, "accepted for zkCli; removal never needs a connection" },
	{ 0 },
};
static const struct opt shell_opts[] = {
	{ 'e', "echo", NULL, "print each line of a script before running it" },
	{ OPT_ZKCLI, "zkcli", NULL, "split a script's lines as zkCli.sh does" },
	{ 0 },
};
static const struct opt add_watch_opts[] = {
	{ 'm', "mode", "MODE", "PERSISTENT, or PERSISTENT_RECURSIVE (the default)" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "shell", "[FILE]", "run commands in one session, interactively or from a script",
		shell_opts, shell, CMD_OFFLINE | CMD_NO_SHELL },
	{ "cd", "[PATH]", "change the node at which relative paths begin", NULL, cwd_change, CMD_SHELL },
	{ "pwd", "", "print that node's path", NULL, cwd_print, CMD_SHELL | CMD_OFFLINE },
	{ "addwatch", "PATH", "set a persistent watch", add_watch_opts, add_watch, CMD_SHELL },
	{ "removewatches", "PATH", "remove this shell's watches on a path", remove_watches_opts,
		remove_watches, CMD_SHELL | CMD_OFFLINE },
	{ "printwatches", "[on|off]", "turn the printing of watch events on or off", NULL,
		print_watches, CMD_SHELL | CMD_OFFLINE },
	{ "connect", "[SERVERS]", "open a new session, optionally with other servers", NULL,
		connect_, CMD_SHELL | CMD_OFFLINE },
	{ "close", "", "close the session; the next command opens a new one", NULL, close_,
		CMD_SHELL | CMD_OFFLINE },
	{ "clear", "", "clear the screen (Ctrl-L)", NULL, clear, CMD_SHELL | CMD_OFFLINE },
	{ "history", "", "print the command history", NULL, show_history, CMD_SHELL | CMD_OFFLINE },
	{ "redo", "N", "run a line of the history again", NULL, redo, CMD_SHELL | CMD_OFFLINE },
	{ "quit", "", "exit the shell (Ctrl-D)", NULL, quit, CMD_SHELL | CMD_OFFLINE },
	{ 0 },
};

static const struct alias aliases[] = {
	{ "addWatch", "addwatch" },
	{ "exit", "quit" },
	{ "?", "help" },
	{ 0 },
};

const struct group group_shell = { "Shell", "pando-shell", cmds, aliases };
