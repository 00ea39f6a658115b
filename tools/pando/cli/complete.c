/* Completion, for the shell and for bash. */
#include "tools/pando/cli/complete.h"

#include <stdlib.h>
#include <string.h>

#include "common/policy/policy.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/cwd.h"

/* Somebody is waiting at the keyboard, so this is short unless --timeout is very long. */
static int patience_ms(const struct app *a)
{
	enum { MIN_MS = 2000, MAX_MS = 60000, SHARE = 15 };
	int64_t ms = a->timeout_ms / SHARE;
	return ms < MIN_MS ? MIN_MS : ms > MAX_MS ? MAX_MS : (int)ms;
}

static void add(struct candidates *c, const char *head, size_t head_len, const char *tail)
{
	RT_MAKE_ROOM(c->word, c->n, c->cap, 32);
	char *word = rt_alloc(head_len + strlen(tail) + 1);
	memcpy(word, head, head_len);
	strcpy(word + head_len, tail);
	c->word[c->n++] = word;
}

static int by_text(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

void candidates_done(struct candidates *c)
{
	for (size_t i = 0; i < c->n; i++)
		rt_free(c->word[i]);
	rt_free(c->word);
	*c = (struct candidates){ 0 };
}

size_t candidates_common(const struct candidates *c)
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

/* Commands that begin with the word; behind "acl" their second words. */
static void commands(struct app *a, const char *first, const char *word, struct candidates *ret)
{
	unsigned hidden = a->shell != NULL ? CMD_NO_SHELL : CMD_SHELL;
	size_t len = strlen(word), first_len = first != NULL ? strlen(first) : 0;
	for (const struct group *const *g = cmd_groups; *g != NULL; g++) {
		for (const struct cmd *c = (*g)->cmds; c->name != NULL; c++) {
			const char *name = c->name;
			if (c->flags & hidden || c->help == NULL)
				continue;
			if (first != NULL) {
				if (strncmp(name, first, first_len) != 0 || name[first_len] != ' ')
					continue;
				name += first_len + 1;
			}
			size_t end = strcspn(name, " ");
			bool known = ret->n > 0 && strncmp(ret->word[ret->n - 1], name, end) == 0 &&
				     ret->word[ret->n - 1][end] == 0;
			if (strncmp(name, word, len) == 0 && !known)
				add(ret, name, end, "");
		}
		for (const struct alias *x = (*g)->aliases;
			a->shell != NULL && x != NULL && x->name != NULL; x++) {
			if (first == NULL && strncmp(x->name, word, len) == 0)
				add(ret, x->name, strlen(x->name), "");
		}
	}
}

static void options(const struct opt *opts, const char *word, struct candidates *ret)
{
	for (const struct opt *o = opts; o != NULL && o->name != NULL; o++) {
		if (strncmp(word, "--", 2) != 0 ||
			strncmp(o->name, word + 2, strlen(word + 2)) == 0)
			add(ret, "--", 2, o->name);
	}
}

/* Waits for a request that was made with the result e. Frees it and returns NULL if it fails, without a word. */
static struct ask *await(struct app *a, struct ask *k, int e)
{
	int64_t end = app_now() + patience_ms(a);
	k->answered = e != PANDO_OK;
	k->result = e;
	while (!k->answered && app_now() < end && app_turn(a, (int)(end - app_now() + 1), -1) == OK)
		continue;
	if (k->answered && k->result == PANDO_OK)
		return k;
	ask_free(k);
	return NULL;
}

/* Asks for a page of children, or without one for the Stat. */
static struct ask *look(struct app *a, const char *path, const struct pando_page *page)
{
	struct pando *c = a->main.client;
	struct ask *k = ask_new();
	return await(a, k,
		page != NULL ? pando_children_page_async(c, path, page, NULL, patience_ms(a), ask_done, k)
			     : pando_exists_async(c, path, NULL, patience_ms(a), ask_done, k));
}

/* Whatever is offered is typed, so control characters are not. */
static bool can_be_typed(const char *name)
{
	return text_printable(name, strlen(name)) && text_deceptive(name, strlen(name)) == 0 &&
	       strpbrk(name, "\t\r\n") == NULL;
}

/* Below a node that cannot be listed, offers the subtrees that the caller's roles may read. */
static void add_subtrees(
	struct app *a, const char *path, const char *prefix, const char *word, struct candidates *ret)
{
	if (!link_is_pandod(&a->main) || *link_chroot(&a->main) != 0)
		return;
	struct ask *k = ask_new();
	k = await(a, k, pando_my_subtrees_async(a->main.client, patience_ms(a), ask_done, k));
	size_t len = path[1] != 0 ? strlen(path) : 0;
	for (size_t i = 0; k != NULL && i < k->reply->acl_count; i++) {
		const char *subtree = k->reply->acl[i].id;
		if (strcmp(k->reply->acl[i].scheme, POLICY_SUBTREE) == 0 && can_be_typed(subtree) &&
			strncmp(subtree, path, len) == 0 && subtree[len] == '/' &&
			strncmp(subtree + len + 1, prefix, strlen(prefix)) == 0)
			add(ret, word, (size_t)(prefix - word), subtree + len + 1);
	}
	ask_free(k);
}

/* Offers a page of children, whose prefix is the end of the word. Returns whether there are more. */
static bool add_children(struct app *a, const char *path, const struct pando_page *page,
	const char *word, struct candidates *ret)
{
	struct ask *k = look(a, path, page);
	if (k == NULL) {
		add_subtrees(a, path, page->prefix, word, ret);
		return false;
	}
	for (size_t i = 0; i < k->reply->names_count; i++) {
		const char *name = k->reply->names[i];
		if (can_be_typed(name))
			add(ret, word, (size_t)(page->prefix - word), name);
	}
	bool more = k->reply->path != NULL;
	ask_free(k);
	return more;
}

static void nodes(struct app *a, const char *word, struct candidates *ret)
{
	const char *slash = strrchr(word, '/');
	/* At the root an empty word completes to /, as where there are no relative paths. */
	if (word[0] != '/' && (a->cwd == NULL || (word[0] == 0 && a->cwd[1] == 0))) {
		if (slash == NULL)
			add(ret, "/", 1, "");
		return;
	}
	const char *prefix = slash != NULL ? slash + 1 : word;
	char *typed = rt_alloc(strlen(word) + 2);
	snprintf(typed, strlen(word) + 2, "%.*s%s", (int)(prefix - word), word,
		slash != NULL ? "" : ".");
	char *path = cwd_resolve(a->cwd, typed);
	if (path[1] != 0 && slash != NULL)
		path[strlen(path) - 1] = 0;
	rt_free(typed);
	/* Where one page is not all, the last name keeps the shell from completing too far. */
	ret->partial = add_children(a, path, &(struct pando_page){ .prefix = prefix }, word, ret);
	if (ret->partial)
		add_children(a, path,
			&(struct pando_page){
				.prefix = prefix, .limit = 1, .flags = PANDO_PAGE_REVERSE },
			word, ret);
	struct ask *k;
	rt_free(path);
	/* the only one: does it go on? */
	path = ret->n == 1 ? cwd_resolve(a->cwd, ret->word[0]) : NULL;
	if (path != NULL && (k = look(a, path, NULL)) != NULL) {
		if (k->reply->stat->num_children > 0) {
			char *whole = ret->word[0];
			ret->n = 0;
			add(ret, whole, strlen(whole), "/");
			rt_free(whole);
		}
		ask_free(k);
	}
	rt_free(path);
	/* A relative name that begins with a dash would be taken for an option. */
	if (word[0] == 0 && ret->n > 0 && ret->word[0][0] == '-') {
		candidates_done(ret);
		nodes(a, "./", ret);
	}
}

/* A session for bash's completion, if there can be one soon. */
static bool connected(struct app *a)
{
	if (a->main.client != NULL)
		return a->main.up;
	int64_t patience = a->timeout_ms;
	a->timeout_ms = patience_ms(a);
	a->is_probing = true;
	int r = app_open(a, &a->main, a->servers);
	a->is_probing = false;
	app_forget(a);
	a->timeout_ms = patience;
	return r == OK;
}

static bool takes_file(const struct opt *opts, const char *word)
{
	for (const struct opt *o = opts; word[0] == '-' && o != NULL && o->name != NULL; o++)
		if (word[1] == '-' ? strcmp(word + 2, o->name) == 0
				   : word[1] == o->id && word[2] == 0)
			return o->value != NULL && strncmp(o->value, "FILE", 4) == 0;
	return false;
}

/* Whether the next word names a local file, or belongs to the program that the command runs. */
static bool is_local(const struct cmd *cmd, char *const *before, int n)
{
	for (int i = 0; i < n; i++)
		if (strcmp(before[i], "--") == 0)
			return strstr(cmd->args, "--") != NULL;
	return n > 0 &&
	       (takes_file(cmd->opts, before[n - 1]) || takes_file(cmd_globals, before[n - 1]));
}

void complete(struct app *a, char *const *before, int n, const char *word, struct candidates *ret)
{
	struct words own = { 0 };
	int used = 0;
	*ret = (struct candidates){ 0 };
	const struct alias *alias = n > 0 ? cmd_alias(before[0]) : NULL;
	if (alias != NULL)
		words_split(&own, alias->means, strlen(alias->means));
	const struct cmd *cmd =
		cmd_find(alias != NULL ? own.word : before, alias != NULL ? own.n : n, &used);
	if (cmd == NULL) {
		if (n <= 1)
			commands(a, n == 1 ? before[0] : NULL, word, ret);
	} else if (is_local(cmd, before, n)) {
		/* bash then completes file names */
	} else if (word[0] == '-') {
		options(cmd->opts, word, ret);
	} else if (n == 1 && strcmp(cmd->name, "history") == 0 && word[0] != '/') {
		commands(a, before[0], word, ret); /* history status */
	} else if (strcmp(cmd->name, "help") == 0) {
		commands(a, n > used ? before[n - 1] : NULL, word, ret);
	} else {
		int arg = 0;
		for (int i = alias != NULL ? 1 : used; i < n; i++)
			arg += before[i][0] != '-';
		/* a value of an option is counted as an argument: then the last that may come counts */
		int min, max;
		cmd_arity(cmd, &min, &max);
		while (arg > 0 && !cmd_arg_is_path(cmd, arg) && (word[0] == '/' || arg >= max) &&
			max >= 0)
			arg--;
		if (cmd_arg_is_path(cmd, arg) && connected(a))
			nodes(a, word, ret);
	}
	words_done(&own);
	if (ret->n > 1)
		qsort(ret->word, ret->n, sizeof *ret->word, by_text);
}

/* ---- For bash ---- */

/* complete, for words that may begin with global options. */
static void complete_all(
	struct app *a, char **before, int n, const char *word, struct candidates *ret)
{
	struct call globals;
	int used = call_globals(&globals, before, n);
	*ret = (struct candidates){ 0 };
	a->err.fd = -1;
	if (used == n && word[0] == '-')
		options(cmd_globals, word, ret);
	else if (used >= 0 && app_globals(a, &globals) == OK)
		complete(a, before + used, n - used, word, ret);
}

int complete_words(struct app *a, const struct call *c)
{
	struct candidates found;
	if (c->rest_n == 0)
		return OK;
	complete_all(a, c->rest, c->rest_n - 1, c->rest[c->rest_n - 1], &found);
	for (size_t i = 0; i < found.n; i++)
		out_fmt(&a->out, "%s\n", found.word[i]);
	candidates_done(&found);
	return OK;
}

/* Whether bash gives the character a meaning within that quote, or without one if it is 0. */
static bool is_special(char c, char quote)
{
	const char *specials = quote == '\''  ? "'"
			       : quote == '"' ? "\"\\$`!"
					      : " !\"#$&'()*;<>?[\\]^`{|}~";
	return c != 0 && strchr(specials, c) != NULL;
}

/* A special character is escaped outside the quote, which is the one way that works for all of them. */
static void put_quoted(struct out *o, const char *text, size_t len, char quote)
{
	const char mark[] = { quote, 0 };
	for (size_t i = 0; i < len; i++) {
		if (is_special(text[i], quote))
			out_fmt(o, "%s\\%c%s", mark, text[i], mark);
		else
			out_char(o, text[i]);
	}
}

static void put_endings(struct out *o, const struct candidates *found, const char *word, char quote)
{
	size_t typed = strlen(word), same = found->n > 0 ? candidates_common(found) : 0;
	if (found->n == 0 || same < typed || strncmp(found->word[0], word, typed) != 0)
		return;
	bool all_escape = true;
	for (size_t i = 0; i < found->n; i++) {
		const char *one = found->word[i];
		size_t len = strlen(one);
		all_escape = all_escape && is_special(one[same], quote);
		put_quoted(o, one + typed, len - typed, quote);
		/* bash closes the quote, unless the line seems to end with it already */
		if (found->n == 1 && quote != 0 && is_special(one[len - 1], quote))
			out_char(o, quote);
		out_char(o, '\n');
	}
	/* bash inserts what all endings have in common, which must not be half of an escape. */
	if (all_escape) {
		put_quoted(o, found->word[0] + typed, same - typed, quote);
		out_char(o, '\n');
	}
}

int complete_line(struct app *a, const struct call *c)
{
	struct words w;
	struct candidates found = { 0 };
	const char *line = getenv("COMP_LINE") ?: "";
	words_split(&w, line, strlen(line));
	int before = w.fresh ? w.n : w.n - 1;
	const char *word = w.fresh ? "" : w.word[before];
	if (before > 0)
		complete_all(a, w.word + 1, before - 1, word, &found);
	put_endings(&a->out, &found, word, w.open);
	candidates_done(&found);
	words_done(&w);
	return OK;
}
