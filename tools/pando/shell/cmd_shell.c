/* The shell: its lines, its prompt, and the commands that only make sense there. */
#include "tools/pando/cli/shell.h"

#include <histedit.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/cli/complete.h"
#include "tools/pando/cli/cwd.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/keyboard.h"
#include "tools/pando/cli/lines.h"
#include "tools/pando/cli/shell_state.h"
#include "tools/pando/cli/tty.h"
#include "tools/pando/cli/zkcli.h"
#include "tools/pando/lib/dispatch.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/watching.h"
#include "tools/pando/shell/home.h"
#include "tools/pando/shell/operators.h"
#include "tools/pando/shell/pipeline.h"
#include "tools/pando/shell/wildcards.h"

enum { OPT_ZKCLI = OPT_OWN };

/* ---- The prompt ---- */

/* libedit wants what takes no room on the screen between two such characters. */
enum { ESCAPE = 1, CWD_SHOWN = 40 };

/* Nothing for the root, and only the end of a long path. An existing node's path has no control characters. */
static void show_cwd(const char *cwd, char *ret, size_t size)
{
	const char *end = strlen(cwd) > CWD_SHOWN ? cwd + strlen(cwd) - CWD_SHOWN : cwd;
	while ((*end & 0xc0) == 0x80) /* not within a character */
		end++;
	while (text_deceptive(end, strlen(end)) != 0) /* libedit prints the prompt as it is */
		end += utf8_len((const uint8_t *)end, strlen(end)) ?: 1;
	snprintf(ret, size, "%s%s",
		end != cwd    ? " ..."
		: cwd[1] != 0 ? " "
			      : "",
		cwd[1] != 0 ? end : "");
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

/* Not with `edit off`, nor in a search of the history, whose prompt libedit appends to the line after a newline. */
static bool obeys_bindings(EditLine *edit)
{
	const LineInfoW *line = el_wline(edit);
	int edits = 0;
	el_get(edit, EL_EDITMODE, &edits);
	return edits != 0 &&
	       wmemchr(line->buffer, L'\n', (size_t)(line->lastchar - line->buffer)) == NULL;
}

/* Inserts a line of a paste. Key by key, it would be commands in vi mode, and each key could redraw the line. */
static unsigned char on_paste(EditLine *edit, int key)
{
	struct shell *sh;
	el_get(edit, EL_CLIENTDATA, &sh);
	const LineInfoW *line = el_wline(edit);
	if (line->cursor > line->buffer && line->cursor[-1] == KEYBOARD_PASTE)
		el_deletestr(edit, 1); /* Ctrl-V has quoted it */
	while (keyboard_has_pasted(&sh->keyboard)) {
		const wchar_t text[] = { keyboard_take_pasted(&sh->keyboard), 0 };
		if (text[0] == L'\n') {
			el_wpush(edit, text);
			break;
		}
		MUST(el_winsertstr(edit, text) == 0);
	}
	return CC_REFRESH;
}

/* One character that is typed. While nobody types, the client works: sessions live and events are shown. */
static int read_character(EditLine *edit, wchar_t *ret)
{
	struct shell *sh;
	el_get(edit, EL_CLIENTDATA, &sh);
	int r = keyboard_read(&sh->keyboard, ret);
	if (r == OK && *ret == KEYBOARD_PASTE && !obeys_bindings(edit))
		*ret = keyboard_take_pasted(&sh->keyboard);
	sh->cancelled = r == INTERRUPTED;
	return r == OK ? 1 : sh->cancelled ? -1 : 0;
}

static void redraw(struct app *a)
{
	shell_above(a);
	out_flush(&a->out);
	el_resize(a->shell->edit);
	shell_below(a);
}

/* ---- Tab ---- */

/* Replaces the word that is being typed, typed_len bytes at `typed`, by len bytes of text, in quotes if it needs
 * them. */
static void replace_word(EditLine *edit, const char *typed, size_t typed_len, const char *text,
	size_t len, bool finished)
{
	struct rt_buf quoted;
	int characters = 0;
	for (size_t i = 0; i < typed_len; i++)
		characters += (typed[i] & 0xc0) != 0x80;
	rt_buf_init(&quoted, SIZE_MAX);
	const char *closing = prompt_quote(&quoted, text, len);
	rt_buf_fmt(&quoted, "%s%s%c", finished ? closing : "", finished ? " " : "", 0);
	el_deletestr(edit, characters);
	el_insertstr(edit, (const char *)quoted.p);
	rt_buf_done(&quoted);
}

static unsigned char insert_tab(EditLine *edit)
{
	return el_insertstr(edit, "\t") == 0 ? CC_REFRESH : CC_ERROR;
}

/* Asks before a list that would fill the screen. */
static bool wants_list(struct shell *sh, size_t count)
{
	enum { LISTED_UNASKED = 100 };
	if (count <= LISTED_UNASKED)
		return true;
	wchar_t key;
	out_fmt(&sh->app->out, "\nList all %zu matches? [y/N] ", count);
	out_flush(&sh->app->out);
	int r = keyboard_read(&sh->keyboard, &key);
	app_calm();
	if (r == OK && key == KEYBOARD_PASTE)
		keyboard_discard(&sh->keyboard);
	return r == OK && (key == L'y' || key == L'Y');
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
	prompt_split(&w, line->buffer, typed);
	int before = w.fresh ? w.n : w.n - 1;
	const char *word = w.fresh ? "" : w.word[before];
	size_t len = strlen(word);
	complete(sh->app, w.word, before, word, &c);
	app_calm();
	size_t same = c.n > 0 ? candidates_common(&c) : 0;
	if (c.n == 0 || same < len) {
		/* Not every terminal marks a paste. */
		bool is_text = (w.open != 0 && word[0] != '/') || app_readable(STDIN_FILENO);
		r = is_text ? insert_tab(edit) : CC_ERROR;
	} else if (c.n == 1 || same > len) {
		bool finished = c.n == 1 && c.word[0][same - 1] != '/';
		replace_word(
			edit, line->buffer + w.last, typed - w.last, c.word[0], same, finished);
	} else if (c.partial) {
		out_str(&sh->app->out, "\ntoo many matches; type more of the name\n");
		out_flush(&sh->app->out);
		r = CC_REDISPLAY;
	} else if (!wants_list(sh, c.n)) {
		out_char(&sh->app->out, '\n');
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

/* ---- Lines ---- */

/* What follows a line that cannot be read may be the rest of a value, or depend on that line. */
static void drop_paste(struct shell *sh)
{
	if (!keyboard_has_pasted(&sh->keyboard))
		return;
	keyboard_discard(&sh->keyboard);
	app_warn(sh->app, "the rest of the paste was not run");
}

/* Later lines may rely on a line that cannot be parsed, or mean other nodes after a failed cd. Returns `status`. */
static int end_script(struct app *a, int status)
{
	struct shell *sh = a->shell;
	if (sh->script == NULL || status == OK)
		return status;
	sh->status = status;
	sh->ends = true;
	a->doing = NULL;
	app_warn(a, "%s: stopped at line %llu; no later line was run", sh->script->name,
		(unsigned long long)sh->script->number);
	return status;
}

/* zkCli's own config only prints, so no later line depends on it. Its options are -c, -w and -s. */
static bool is_zkcli_config(char *const *words, int count)
{
	return strcmp(words[0], "config") == 0 &&
	       (count == 1 || (words[1][0] == '-' && strspn(words[1] + 1, "cws") > 0));
}

/* A line may begin with pando and its options, so that a command from a message or a guide can be pasted. */
static int run_words(struct app *a, const struct words *w)
{
	struct call c = { 0 };
	bool is_pasted = w->n > 1 && strcmp(w->word[0], "pando") == 0;
	int used = is_pasted ? call_globals(&c, w->word + 1, w->n - 1) : 0;
	if (used < 0)
		return end_script(a, app_fail(a, USAGE, "%s", c.error));
	used += is_pasted;
	if (used == w->n)
		return end_script(a, app_fail(a, USAGE, "missing command; see `help`"));
	c.shell = true;
	c.is_pasted = is_pasted;
	int end = a->shell->edit != NULL ? pipeline_find(a, &c, w, used) : w->n;
	if (w->open != 0 && end == w->n) {
		int r = app_fail(a, USAGE, "unclosed quote (%c)", w->open);
		drop_paste(a->shell);
		return end_script(a, r);
	}
	if (a->shell->edit == NULL) {
		int r = app_run(a, &c, w->word + used, end - used);
		bool is_harmless = a->shell->zkcli && is_zkcli_config(w->word + used, end - used);
		bool ends = (a->is_unparsed && !is_harmless) || strcmp(w->word[used], "cd") == 0;
		return ends ? end_script(a, r) : r;
	}
	if (end == w->n && operators_check(a, &c, w, used) != OK) {
		drop_paste(a->shell);
		return USAGE;
	}
	if (end == w->n) {
		int r = wildcards_run(a, &c, w->word + used, end - used);
		if (r == USAGE || r == NO_NODE)
			pipeline_suggest(a, &c, w, used);
		return r;
	}
	struct pipeline p;
	return pipeline_start(a, &p, w->source[end])
		       ?: pipeline_finish(a, &p, wildcards_run(a, &c, w->word + used, end - used));
}

static void run_line(struct shell *sh, const char *line, size_t len)
{
	struct app *a = sh->app;
	struct words w;
	shell_split(a, &w, line, len);
	app_calm();
	a->doing = NULL;
	if (sh->edit == NULL && !sh->zkcli && w.doubt == NULL && zkcli_differs(&w, line, len))
		app_warn(a,
			"%s, line %llu: zkCli would read the quotes, backslashes or # in this line differently; "
			"run a zkCli script with `shell --zkcli`",
			sh->script->name, (unsigned long long)sh->script->number);
	if (sh->edit != NULL && memmem(line, len, "\ufffd", 3) != NULL) {
		sh->status = app_fail(a, USAGE,
			"not run: the line has bytes that are not UTF-8 text, shown as \ufffd; "
			"correct it, or give the value with -f FILE");
		drop_paste(sh);
	} else if (w.doubt != NULL) {
		sh->status = app_fail(a, USAGE, "%s, line %llu: not run: %s; a script for zkCli needs --zkcli",
			sh->script->name, (unsigned long long)sh->script->number, w.doubt);
		end_script(a, USAGE);
	} else if (w.n > 0) {
		bool json = a->out.json;
		int64_t timeout_ms = a->timeout_ms;
		int r = run_words(a, &w);
		sh->status = sh->ends ? sh->status
				      : r; /* quit says nothing about what was before it */
		a->out.json = json;        /* -o and --timeout are for one command */
		a->timeout_ms = timeout_ms;
		if (r == INTERRUPTED)
			drop_paste(sh);
		/* a signal that was caught to stop a job was meant for the shell too */
		sh->ends = sh->ends || app_told_to_end();
	}
	words_done(&w);
	out_flush(&a->out);
}

static int redo(struct app *a, const struct call *c)
{
	struct shell *sh = a->shell;
	HistEvent ev;
	int64_t n;
	if (sh->redoing)
		return app_fail(
			a, FAILED, "that line is itself a redo; choose another from `history`");
	if (!text_number(c->args[0], 0, INT32_MAX, &n) || sh->history.lines == NULL)
		return app_fail(a, USAGE, "%s: expected a line number from `history`", c->args[0]);
	for (int r = history(sh->history.lines, &ev, H_LAST); r >= 0;
		r = history(sh->history.lines, &ev, H_PREV)) {
		if (ev.num != n)
			continue;
		size_t len = strcspn(ev.str, "\n");
		char *line = strndup(ev.str, len);
		shell_history_add(&sh->history, a, line);
		out_fmt(&a->out, "%s\n", line);
		sh->redoing = true;
		run_line(sh, line, len);
		sh->redoing = false;
		free(line);
		return sh->status;
	}
	return app_fail(a, FAILED, "%s: not in the history", c->args[0]);
}

/* Without a UTF-8 locale, libedit drops the mark of an unreadable byte, and the line would name another node. */
static bool lost_characters(struct shell *sh, const char *line)
{
	const LineInfoW *wide = el_wline(sh->edit);
	size_t len = (size_t)(wide->lastchar - wide->buffer);
	return wmemchr(wide->buffer, KEYBOARD_NOT_TEXT, len) != NULL &&
	       strstr(line, "\ufffd") == NULL;
}

/* The next line, or NULL at the end of the input and when it is cancelled. */
static const char *read_line(struct shell *sh, int *ret_len)
{
	const char *term = getenv("TERM");
	struct termios usual;
	int edits = 0;
	sh->cancelled = false;
	tcdrain(STDIN_FILENO); /* waits for the foreground; until then the modes are another program's */
	if (app_told_to_end() || tcgetattr(STDIN_FILENO, &usual) != 0)
		return NULL;
	el_get(sh->edit, EL_EDITMODE, &edits);
	bool marks = edits != 0 && term != NULL && strcmp(term, "dumb") != 0;
	el_resize(sh->edit);
	el_set(sh->edit, EL_PREP_TERM, 1);
	tty_enter(&usual, marks ? KEYBOARD_MARK_PASTES : "", marks ? KEYBOARD_UNMARK_PASTES : "");
	sh->reading = true;
	const char *line = el_gets(sh->edit, ret_len);
	sh->reading = false;
	tty_leave();
	if (line == NULL || !lost_characters(sh, line))
		return line;
	sh->status = app_fail(sh->app, USAGE,
		"not run: this host has no UTF-8 locale, so the prompt takes only ASCII; "
		"give the command as arguments of pando");
	drop_paste(sh);
	*ret_len = 1;
	return "\n";
}

static void bind_keys(EditLine *edit)
{
	el_set(edit, EL_ADDFN, "pando-complete", "complete commands and paths", on_tab);
	el_set(edit, EL_ADDFN, "pando-paste", "insert pasted text", on_paste);
	el_set(edit, EL_BIND, "^R", "em-inc-search-prev", NULL);
	el_set(edit, EL_BIND, "\\e[1;5C", "em-next-word", NULL); /* Ctrl-Right */
	el_set(edit, EL_BIND, "\\e[1;5D", "ed-prev-word", NULL);
	el_source(edit, NULL); /* ~/.editrc, where `bind -v` resets all keys */
	el_set(edit, EL_BIND, "^I", "pando-complete", NULL);
	el_set(edit, EL_BIND, KEYBOARD_PASTE_NAME, "pando-paste", NULL);
	el_set(edit, EL_BIND, "-a", KEYBOARD_PASTE_NAME, "pando-paste", NULL);
}

static void from_terminal(struct shell *sh)
{
	struct app *a = sh->app;
	sh->edit = el_init("pando", stdin, stdout, stderr);
	shell_history_init(&sh->history);
	keyboard_init(&sh->keyboard, a, redraw);
	a->script = &sh->keyboard.pasted;
	el_set(sh->edit, EL_CLIENTDATA, sh);
	el_set(sh->edit, EL_PROMPT_ESC, prompt, ESCAPE);
	el_set(sh->edit, EL_EDITOR, "emacs");
	el_set(sh->edit, EL_HIST, history, sh->history.lines);
	bind_keys(sh->edit);
	el_set(sh->edit, EL_GETCFN, read_character);
	while (!sh->ends) {
		int len = 0;
		if (sh->cancelled || app_interrupted())
			keyboard_discard(&sh->keyboard);
		app_calm();
		a->doing = NULL;
		const char *line = read_line(sh, &len);
		if (sh->cancelled && !app_told_to_end()) {
			out_str(&a->out, "^C\n");
			out_flush(&a->out);
			el_reset(sh->edit);
			continue;
		}
		if (line == NULL || len <= 0) {
			out_str(&a->out, "\n");
			break;
		}
		shell_history_add(&sh->history, a, line);
		run_line(sh, line, (size_t)len);
	}
	a->script = NULL;
	keyboard_done(&sh->keyboard);
	shell_history_done(&sh->history);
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
		cwd_set(a, "/");
		app_catch();
		a->doing = NULL;
		if (app_open(a, &a->main, a->servers) == OK) {
			home_enter(a);
			out_in(&a->out, DIM,
				"Type help for commands, Tab to complete, Ctrl-D to exit.\n");
		}
		app_report(a);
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

static bool is_at_prompt(const struct app *a) { return a->shell != NULL && a->shell->edit != NULL; }

static int cd(struct app *a, const struct call *c)
{
	if (c->n > 0 || !is_at_prompt(a))
		return cwd_change(a, c);
	home_enter(a);
	return OK;
}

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
	r = app_open(a, &a->main, a->servers);
	if (r == OK && c->n > 0 && is_at_prompt(a))
		home_enter(a);
	return r;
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

static bool remove_watches_at(struct app *a, const struct call *c, const char *path)
{
	bool children = call_has(c, 'c'), data = call_has(c, 'd'), found = false;
	bool any = call_has(c, 'a') || (!children && !data);
	for (struct waiter *w = a->waiters, *next; w != NULL; w = next) {
		next = w->next;
		if (strcmp(w->path, path) == 0 &&
			(any || (!w->lasting && (w->children ? children : data)))) {
			waiter_free(w);
			found = true;
		}
	}
	return found;
}

static int remove_watches(struct app *a, const struct call *c)
{
	bool found = remove_watches_at(a, c, c->args[0]);
	if (!found && a->waiters != NULL && keyspaces_load(a, &a->main) == OK) {
		struct spellings s = spellings_of(&a->main, c->args[0]);
		for (size_t i = 1; i < s.count; i++)
			found |= remove_watches_at(a, c, s.path[i]);
		spellings_done(&s);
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
		shell_opts, shell, CMD_OFFLINE | CMD_NO_SHELL | CMD_WRITES | CMD_ZKCLI,
		.example = "echo 'set /demo/db shell' >script; pando shell script" },
	{ "cd", "[PATH]", "change the node at which relative paths begin", NULL, cd,
		CMD_SHELL | CMD_SUBTREE | CMD_RELATIVE,
		.example = "echo 'cd /demo' | pando shell" },
	{ "pwd", "", "print that node's path", NULL, cwd_print,
		CMD_SHELL | CMD_OFFLINE | CMD_READS,
		.example = "echo 'pwd' | pando shell" },
	{ "addwatch", "PATH", "set a persistent watch", add_watch_opts, add_watch,
		CMD_SHELL | CMD_SUBTREE,
		.example = "echo 'addwatch /demo' | pando shell" },
	{ "removewatches", "PATH", "remove this shell's watches on a path", remove_watches_opts,
		remove_watches, CMD_SHELL | CMD_OFFLINE,
		.example = "printf 'addwatch /demo\\nremovewatches /demo\\n' | pando shell" },
	{ "printwatches", "[on|off]", "turn the printing of watch events on or off", NULL,
		print_watches, CMD_SHELL | CMD_OFFLINE,
		.example = "echo 'printwatches off' | pando shell" },
	{ "connect", "[SERVERS]", "open a new session, optionally with other servers", NULL,
		connect_, CMD_SHELL | CMD_OFFLINE,
		.example = "echo 'connect' | pando shell" },
	{ "close", "", "close the session; the next command opens a new one", NULL, close_,
		CMD_SHELL | CMD_OFFLINE,
		.example = "echo 'close' | pando shell" },
	{ "clear", "", "clear the screen (Ctrl-L)", NULL, clear, CMD_SHELL | CMD_OFFLINE,
		.example = "echo 'clear' | pando shell" },
	{ "redo", "N", "run a line of the history again", NULL, redo, CMD_SHELL | CMD_OFFLINE,
		.example = "echo 'redo --help' | pando shell" },
	{ "quit", "", "exit the shell (Ctrl-D)", NULL, quit, CMD_SHELL | CMD_OFFLINE,
		.example = "echo 'quit' | pando shell" },
	{ 0 },
};

static const struct alias aliases[] = {
	{ "addWatch", "addwatch" },
	{ "exit", "quit" },
	{ "?", "help" },
	{ 0 },
};

const struct group group_shell = { "Shell", "pando-shell", cmds, aliases };
