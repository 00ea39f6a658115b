#include "tools/pando/lib/setup/conf_text.h"

#include <stdio.h>
#include <strings.h>

#include "common/text/properties.h"

#define JAVA_PREFIX "zookeeper."

static size_t logical_length(struct rt_slice text)
{
	size_t at = 0;
	while (at < text.len && (text.p[at] == ' ' || text.p[at] == '\t'))
		at++;
	bool is_comment = at < text.len && (text.p[at] == '#' || text.p[at] == '!');
	while (at < text.len) {
		bool escaped = !is_comment && text.p[at] == '\\' && at + 1 < text.len;
		at += escaped;
		uint8_t c = text.p[at++];
		at += c == '\r' && at < text.len && text.p[at] == '\n';
		if (!escaped && (c == '\n' || c == '\r'))
			break;
	}
	return at;
}

static void copy_field(struct rt_slice text, char ret[CONF_FIELD_BYTES])
{
	(void)snprintf(ret, CONF_FIELD_BYTES, "%.*s", (int)text.len,
		text.len > 0 ? (const char *)text.p : "");
}

/* whole_value may be NULL. */
static void parse(struct conf_line *line, struct rt_buf *whole_value)
{
	struct properties reader;
	struct property p;
	properties_init(&reader, line->raw, line->raw.len);
	if (properties_next(&reader, &p) && p.error == PROPERTY_OK && p.key.len > 0) {
		size_t skip = strlen(JAVA_PREFIX);
		if (p.key.len <= skip || memcmp(p.key.p, JAVA_PREFIX, skip) != 0)
			skip = 0;
		copy_field(rt_slice_of(p.key.p + skip, p.key.len - skip), line->key);
		copy_field(p.value, line->value.text);
		line->value.is_set = true;
		if (whole_value != NULL)
			rt_buf_slice(whole_value, p.value);
	}
	properties_done(&reader);
}

bool conf_text_next(struct rt_slice *rest, struct conf_line *ret)
{
	if (rest->len == 0)
		return false;
	size_t len = logical_length(*rest);
	*ret = (struct conf_line){ .raw = rt_slice_of(rest->p, len) };
	*rest = rt_slice_of(rest->p + len, rest->len - len);
	parse(ret, NULL);
	return true;
}

static struct conf_line find(struct rt_slice text, const char *key)
{
	struct conf_line last = { 0 };
	if (*key == 0) /* a comment's; callers ask for each line, and most lines are comments */
		return last;
	for (struct conf_line line; conf_text_next(&text, &line);)
		if (line.value.is_set && strcmp(line.key, key) == 0)
			last = line;
	return last;
}

bool conf_text_next_setting(struct rt_slice *rest, struct conf_line *ret)
{
	while (conf_text_next(rest, ret))
		if (ret->value.is_set && !find(*rest, ret->key).value.is_set)
			return true;
	return false;
}

struct conf_value conf_text_get(struct rt_slice text, const char *key)
{
	return find(text, key).value;
}

bool conf_text_is(struct rt_slice text, const char *key, const char *value)
{
	return strcmp(conf_text_get(text, key).text, value) == 0;
}

bool conf_value_is_on(struct conf_value value)
{
	return strcasecmp(value.text, "true") == 0 || strcasecmp(value.text, "yes") == 0;
}

bool conf_text_agree(struct rt_slice a, struct rt_slice b, const char *key)
{
	struct conf_line lines[] = { find(a, key), find(b, key) };
	if (!lines[0].value.is_set || !lines[1].value.is_set)
		return lines[0].value.is_set == lines[1].value.is_set;
	struct rt_buf values[2];
	for (int i = 0; i < 2; i++) {
		rt_buf_init(&values[i], SIZE_MAX);
		parse(&lines[i], &values[i]);
	}
	bool same = rt_slice_eq(rt_buf_view(&values[0]), rt_buf_view(&values[1]));
	rt_buf_done(&values[0]);
	rt_buf_done(&values[1]);
	return same;
}

static bool contains(struct rt_slice whole, struct rt_slice part)
{
	struct rt_slice rest = part;
	for (struct conf_line line; conf_text_next(&rest, &line);)
		if (!conf_text_agree(whole, part, line.key))
			return false;
	return true;
}

bool conf_text_same(struct rt_slice a, struct rt_slice b)
{
	return contains(a, b) && contains(b, a);
}

static void end_line(struct rt_buf *text)
{
	if (text->len > 0 && text->p[text->len - 1] != '\n')
		rt_buf_char(text, '\n');
}

void conf_text_append(struct rt_buf *text, struct rt_slice raw)
{
	end_line(text);
	rt_buf_slice(text, raw);
	end_line(text);
}

void conf_text_set(struct rt_buf *text, const char *key, const char *value)
{
	struct rt_buf edited;
	struct rt_slice rest = rt_buf_view(text);
	const uint8_t *last = find(rest, key).raw.p;
	rt_buf_init(&edited, SIZE_MAX);
	for (struct conf_line line; conf_text_next(&rest, &line);) {
		if (strcmp(line.key, key) != 0)
			conf_text_append(&edited, line.raw);
		else if (line.raw.p == last && value != NULL)
			rt_buf_fmt(&edited, "%s=%s\n", key, value);
	}
	if (last == NULL && value != NULL)
		rt_buf_fmt(&edited, "%s=%s\n", key, value);
	rt_buf_done(text);
	*text = edited;
}
