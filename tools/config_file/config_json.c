/* JSON. jansson checks the text and decodes its strings, but its tree has neither line numbers nor
 * the spelling of numbers (1.10 would become 1.1), so the checked text itself is walked. */
#include "tools/config_file/config_file_int.h"

#include <jansson.h>

struct cursor {
	struct config_reader *r;
	const char *at;
	unsigned line;
};

static void skip_separators(struct cursor *c)
{
	for (; *c->at != '\0' && strchr(" \t\n,:", *c->at) != NULL; c->at++)
		c->line += *c->at == '\n';
}

/* Passes the string at the cursor to config_enter or config_put. */
static bool take_string(
	struct cursor *c, bool (*take)(struct config_reader *, unsigned, struct rt_slice))
{
	const char *start = c->at++;
	while (*c->at != '"')
		c->at += *c->at == '\\' ? 2 : 1;
	c->at++;
	json_t *string =
		json_loadb(start, (size_t)(c->at - start), JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	MUST(string != NULL);
	bool good = take(
		c->r, c->line, rt_slice_of(json_string_value(string), json_string_length(string)));
	json_decref(string);
	return good;
}

static bool read_value(struct cursor *c, unsigned depth)
{
	skip_separators(c);
	if (*c->at == '"')
		return take_string(c, config_put);
	if (*c->at != '{' && *c->at != '[') {
		struct rt_slice word = rt_slice_of(c->at, strcspn(c->at, " \t\n,]}"));
		c->at += word.len;
		return rt_slice_is(word, "null") ? config_put_null(c->r, c->line)
						 : config_put(c->r, c->line, word);
	}
	if (!config_check_depth(c->r, c->line, depth))
		return false;
	bool list = *c->at++ == '[';
	size_t key_len = c->r->key.len, count = 0;
	for (skip_separators(c); *c->at != ']' && *c->at != '}'; skip_separators(c), count++) {
		if (list)
			config_enter_index(c->r, count);
		if ((!list && !take_string(c, config_enter)) || !read_value(c, depth + 1))
			return false;
		c->r->key.len = key_len;
	}
	c->at++;
	return count > 0 || config_put_empty(c->r, c->line, list);
}

bool config_read_json(struct config_reader *r, const char *text, size_t len)
{
	json_error_t error;
	json_t *tree = json_loadb(text, len,
		JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &error);
	if (tree == NULL)
		return config_fail(r, error.line > 0 ? (unsigned)error.line : 1, "invalid JSON: %s",
			error.text);
	json_decref(tree);
	struct cursor c = { r, text, 1 };
	skip_separators(&c);
	return *c.at == '{' ? read_value(&c, 0)
			    : config_fail(r, c.line, "expected an object at the top level");
}
