#include "tools/pando/cli/zkcli.h"

#include <stdcountof.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"

static bool is_blank(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

/* The character that a backslash and c stand for within $'...', or 0. */
static char unescaped(char c)
{
	switch (c) {
	case 'n':
		return '\n';
	case 't':
		return '\t';
	case '\'':
	case '\\':
		return c;
	default:
		return 0;
	}
}

/* The length of the JSON object or array that the text begins with; 0 if its bracket is never closed. */
static size_t json_len(const char *text, size_t len)
{
	bool in_string = false;
	for (size_t at = 0, depth = 0; at < len; at++) {
		char c = text[at];
		if (c == '"')
			in_string = !in_string;
		else if (in_string)
			at += c == '\\';
		else if (c == '{' || c == '[')
			depth++;
		else if ((c == '}' || c == ']') && --depth == 0)
			return at + 1;
	}
	return 0;
}

static void split(struct words *ret, const char *line, size_t len, bool at_prompt)
{
	/* Every word but the last takes at least two characters of the line. */
	*ret = (struct words){ .fresh = true };
	ret->word = rt_calloc(len / 2 + 2, sizeof *ret->word);
	ret->source = rt_calloc(len / 2 + 2, sizeof *ret->source);
	char *to = ret->text = rt_alloc(len + 2);
	bool takes_json = at_prompt;
	for (size_t at = 0; at < len;) {
		if (is_blank(line[at])) {
			ret->fresh = true;
			at++;
			continue;
		}
		if (line[at] == '#' && ret->n == 0)
			break;
		ret->fresh = false;
		ret->last = at;
		ret->source[ret->n] = line + at;
		ret->word[ret->n++] = to;
		char quote = 0;
		bool escapes = at_prompt && len - at >= 2 && memcmp(line + at, "$'", 2) == 0;
		at += escapes;
		if (line[at] == '"' || line[at] == '\'')
			quote = line[at++];
		if (quote == 0 && takes_json && (line[at] == '{' || line[at] == '[')) {
			size_t whole = json_len(line + at, len - at);
			to = mempcpy(to, line + at, whole);
			at += whole;
			/* Give up after a failure, or each further bracket would scan the line again. */
			takes_json = whole > 0;
		}
		while (at < len && (quote != 0 ? line[at] != quote : !is_blank(line[at]))) {
			*to++ = line[at++];
			if (escapes && to[-1] == '\\' && at < len && unescaped(line[at]) != 0)
				to[-1] = unescaped(line[at++]);
		}
		*to++ = 0;
		if (at == len)
			ret->open = quote;
		else if (quote != 0)
			at++;
	}
	if (ret->fresh)
		ret->last = len;
}

void zkcli_split(struct words *ret, const char *line, size_t len) { split(ret, line, len, false); }
void prompt_split(struct words *ret, const char *line, size_t len) { split(ret, line, len, true); }

/* To zkCli, `create PATH # ACL` and `set PATH # VERSION` are valid, and store a #. */
static bool is_data(const struct words *words, int i)
{
	int path = 1;
	while (path < i && *words->word[path] != '/')
		path++;
	const char *next = words->word[i + 1];
	if (i != path + 1 || (i + 2 < words->n && strcmp(words->word[i + 2], "#") != 0))
		return false;
	if (strcmp(words->word[0], "create") == 0)
		return strchr(next, ':') != strrchr(next, ':');
	return strcmp(words->word[0], "set") == 0 && next[strspn(next, "-0123456789")] == '\0';
}

/* A final # alone may be a value. */
void zkcli_drop_note(struct words *words)
{
	for (int i = 1; i + 1 < words->n; i++)
		if (*words->source[i] == '#' && strcmp(words->word[i], "#") == 0 &&
			!is_data(words, i)) {
			words->word[i] = NULL;
			words->n = i;
			words->open = 0;
		}
}

static bool is_zkcli_command(const char *word)
{
	static const char *const names[] = { "addWatch", "addauth", "create", "delete", "deleteall",
		"delquota", "get", "getAcl", "getAllChildrenNumber", "getEphemerals", "listquota",
		"ls", "ls2", "removewatches", "rmr", "set", "setAcl", "setquota", "stat", "sync" };
	for (size_t i = 0; i < countof(names); i++) {
		if (strcmp(word, names[i]) == 0)
			return true;
	}
	return false;
}

bool zkcli_differs(const struct words *words, const char *line, size_t len)
{
	if (words->n == 0 || !is_zkcli_command(words->word[0]))
		return false;
	struct words other;
	zkcli_split(&other, line, len);
	bool differs = other.n != words->n;
	for (int i = 0; !differs && i < words->n; i++)
		differs = strcmp(other.word[i], words->word[i]) != 0;
	words_done(&other);
	return differs;
}

bool prompt_is_operator(struct rt_slice word)
{
	static const char *const operators[] = { "&&", "||", "|", "|&", "&", ";", ";;", "<", "<<",
		"<<<", ">", ">>", ">|", ">&", "&>", "&>>", "1>", "1>>", "2>", "2>>", "2>&1", "1>&2",
		">&2" };
	for (size_t i = 0; i < countof(operators); i++) {
		if (rt_slice_is(word, operators[i]))
			return true;
	}
	return false;
}

const char *prompt_quote(struct rt_buf *out, const char *word, size_t len)
{
	bool is_plain = len > 0 && strchr("\"'${[", *word) == NULL &&
			!prompt_is_operator(rt_slice_of(word, len));
	for (size_t i = 0; i < len; i++)
		is_plain = is_plain && !is_blank(word[i]);
	const char *quote = memchr(word, '"', len) == NULL ? "\"" : "'";
	bool escapes = !is_plain && memchr(word, *quote, len) != NULL;
	quote = is_plain ? "" : quote;
	rt_buf_str(out, escapes ? "$'" : quote);
	for (size_t i = 0; i < len; i++) {
		if (escapes && (word[i] == '\'' || word[i] == '\\'))
			rt_buf_char(out, '\\');
		rt_buf_char(out, word[i]);
	}
	return quote;
}

/* Drops the last argument, and gives the option this value unless that is NULL. */
static void move_to_option(struct call *c, int id, const char *value)
{
	if (value != NULL)
		call_set(c, id, value);
	c->args[--c->n] = NULL;
}

void zkcli_old_arguments(struct call *c)
{
	if (c->n < 2)
		return;
	const char *name = c->cmd->name, *last = c->args[c->n - 1];
	bool reads = strcmp(name, "ls") == 0 || strcmp(name, "get") == 0 ||
		     strcmp(name, "stat") == 0;
	bool watch = strcmp(last, "true") == 0 || strcmp(last, "watch") == 0;
	if (reads && c->n == 2 && (watch || strcmp(last, "false") == 0)) {
		/* Outside the shell zkCli exits at once, where -w would wait. */
		move_to_option(c, 'w', watch && c->shell ? "" : NULL);
		return;
	}
	bool versioned =
		c->n == 2 ? strcmp(name, "delete") == 0
			  : c->n == 3 && (strcmp(name, "set") == 0 || strcmp(name, "acl set") == 0);
	int64_t version;
	if (versioned && !call_has(c, 'v') && text_number(last, INT32_MIN, INT32_MAX, &version))
		move_to_option(c, 'v', last);
}
