#include "tools/pando/cli/script_line.h"

#include <ctype.h>
#include <jansson.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"

#define SPECIAL "^$*?|()[]{}"
#define LOST_BACKSLASH "a backslash would be dropped; put the value in single quotes"

static bool is_blank(char c) { return c == ' ' || c == '\t' || c == '\n' || c == '\r'; }
static bool is_among(char c, const char *set) { return c != 0 && strchr(set, c) != NULL; }

/* The length of the JSON object or array that makes up the rest of a word; 0 if there is none. */
static size_t json_len(const char *text, size_t len)
{
	json_error_t error;
	json_t *value = json_loadb(text, len,
		JSON_DISABLE_EOF_CHECK | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &error);
	size_t end = value != NULL ? (size_t)error.position : 0;
	json_decref(value);
	return end == len || is_blank(text[end]) ? end : 0;
}

/* Where a value may begin in the word: after NAME=, or else at its start. */
static size_t value_offset(const char *word, size_t len)
{
	size_t at = 0;
	while (at < len && !is_blank(word[at]) && !is_among(word[at], "={'\"\\"))
		at++;
	return at < len && word[at] == '=' ? at + 1 : 0;
}

/* What is doubtful in a word as it was typed, or NULL. No shell needs an escape before a letter, and whoever escapes a
 * word for a shell escapes its anchors, * and brackets too: ^\(a\)$ and .*\[a\] are patterns. */
static const char *doubt_of(const char *word, size_t len)
{
	size_t value = value_offset(word, len);
	bool is_bracketed = value < len && is_among(word[value], "{["), escapes_special = false,
	     is_pattern = false;
	char quote = 0;
	for (size_t at = 0; at < len; at++) {
		char c = word[at], next = word[at + 1 < len ? at + 1 : at];
		if (quote == 0) {
			escapes_special |= c == '\\' && is_among(next, SPECIAL);
			is_pattern |= (at >= value && is_among(c, "*[(")) ||
				      (c == '^' && at == value) || (c == '$' && at + 1 == len);
			is_bracketed |= is_among(c, "{[") && is_among(next, "'\"");
		}
		if (quote == 0 && c == '\\' &&
			(isalnum((uint8_t)next) || is_among(next, "./-_:+@%=")))
			return LOST_BACKSLASH;
		if (quote == 0 && is_bracketed && is_among(c, "'\""))
			return "the quotes in a value that is not valid JSON would be dropped; correct it, "
			       "or quote the whole value";
		if (c == '\\' && quote != '\'')
			at++;
		else if (quote != 0 ? c == quote : is_among(c, "'\""))
			quote = (char)(quote != 0 ? 0 : c);
	}
	return escapes_special && is_pattern ? LOST_BACKSLASH : NULL;
}

void script_split(struct words *ret, const char *line, size_t len)
{
	char *to;
	*ret = (struct words){ .last = len };
	ret->text = to = rt_alloc(len + 2);
	ret->word = rt_calloc(len / 2 + 2, sizeof *ret->word);
	for (size_t at = 0; at < len;) {
		if (is_blank(line[at])) {
			at++;
			continue;
		}
		if (line[at] == '#') {
			if (ret->n > 0 && at + 1 < len && !is_blank(line[at + 1]) &&
				line[at + 1] != '#')
				ret->doubt =
					"a word that begins with # would be dropped; quote it, or put a "
					"blank after the # of a comment";
			break;
		}
		size_t start = at, value = at + value_offset(line + at, len - at);
		size_t json = value < len && is_among(line[value], "{[")
				      ? json_len(line + value, len - value)
				      : 0;
		ret->word[ret->n++] = to;
		if (json > 0) {
			at = value + json;
			to = mempcpy(to, line + start, at - start);
			*to++ = 0;
		} else {
			at = words_take(ret, line, len, at, &to);
			ret->doubt = ret->doubt ?: doubt_of(line + start, at - start);
		}
	}
}
