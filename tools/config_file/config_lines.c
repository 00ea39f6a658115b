/* The formats without nesting: Java properties and env files. */
#include "tools/config_file/config_file_int.h"

#include "common/text/properties.h"

#define NAME_START "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_"

static bool enter_key(struct config_reader *r, unsigned line, struct rt_slice key)
{
	rt_buf_clear(&r->key);
	return config_enter(r, line, key);
}

/* Java keeps trailing spaces and surrounding quotes, which other formats drop. */
static void warn_of_edges(struct config_reader *r, unsigned line, struct rt_slice value)
{
	uint8_t last = value.p[value.len - 1];
	if (last == ' ')
		config_warn(r, line, "the value ends with a space, which is kept");
	else if (value.len > 1 && last == value.p[0] && (last == '"' || last == '\''))
		config_warn(r, line, "the quotes are part of the value, as in Java");
}

/* Spring reads name[]=a,b as a list. */
static bool put_list(struct config_reader *r, unsigned line, struct rt_slice value)
{
	size_t name_len = r->key.len - 2, at = 0, index = 0;
	do {
		while (at < value.len && (value.p[at] == ' ' || value.p[at] == '\t'))
			at++;
		size_t start = at;
		while (at < value.len && value.p[at] != ',')
			at++;
		r->key.len = name_len;
		config_enter_index(r, index++);
		if (!config_put(r, line,
			    at > start ? rt_slice_of(value.p + start, at - start)
				       : rt_slice_str("")))
			return false;
	} while (++at < value.len);
	return true;
}

static bool put_property(
	struct config_reader *r, unsigned line, const struct property *p, bool escapes_commas)
{
	if (!enter_key(r, line, p->key))
		return false;
	if (!r->as_spring || p->key.len < 2 || memcmp(p->key.p + p->key.len - 2, "[]", 2) != 0)
		return config_put(r, line, p->untrimmed);
	if (escapes_commas) /* the value no longer shows which commas were escaped */
		return config_fail(r, line,
			"a document with \\, cannot have name[]; write name[0], name[1] and so on");
	return put_list(r, line, p->untrimmed);
}

static bool read_document(struct config_reader *r, struct rt_slice text, unsigned lines_before)
{
	struct properties reader;
	struct property p;
	bool good = true, escapes_commas = memmem(text.p, text.len, "\\,", 2) != NULL;
	properties_init(&reader, text, 2 * (size_t)CONFIG_BYTES_MAX);
	while (good && properties_next(&reader, &p)) {
		unsigned line = lines_before + p.line;
		if (p.error != PROPERTY_OK)
			good = config_fail(
				r, line, "invalid \\u escape; write a literal backslash as \\\\");
		else
			good = put_property(r, line, &p, escapes_commas);
		if (good && p.untrimmed.len > 0)
			warn_of_edges(r, line, p.untrimmed);
	}
	properties_done(&reader);
	return good && config_end_document(r);
}

/* Spring Boot starts another document at a line #--- or !---. */
bool config_read_properties(struct config_reader *r, const char *text, size_t len)
{
	const char *start = text;
	unsigned lines_before = 0, line = 0;
	for (const char *at = text; *at != '\0'; line++) {
		const char *end = at + strcspn(at, "\n");
		if ((*at == '#' || *at == '!') && strncmp(at + 1, "---", 3) == 0 &&
			at + 4 + strspn(at + 4, " \t") == end) {
			if (!read_document(
				    r, rt_slice_of(start, (size_t)(at - start)), lines_before))
				return false;
			start = at;
			lines_before = line;
		}
		at = end + (*end != '\0');
	}
	return read_document(r, rt_slice_of(start, (size_t)(text + len - start)), lines_before);
}

/* --- env -------------------------------------------------------------------------------------- */

struct env {
	struct config_reader *r;
	const char *at;
	unsigned line;
	struct rt_buf value;
	const char *warning; /* about the value */
};

static void skip_blanks(struct env *e) { e->at += strspn(e->at, " \t"); }

/* A shell and the layers agree only on a plain ${NAME} that is not quoted away. */
static void take_char(struct env *e, bool literal)
{
	const char *at = e->at++;
	e->line += *at == '\n';
	rt_buf_char(&e->value, *at);
	if (*at != '$')
		return;
	if (literal && at[1] == '{')
		e->warning =
			"${...} will be read as a reference to another key, although it is quoted";
	else if (!literal && at[1] == '{' &&
		 at[2 + strspn(at + 2, NAME_START "0123456789.")] != '}')
		e->warning =
			"the shell's ${...} operators are not applied; a default is written ${NAME:default}";
	else if (!literal && (at[1] == '(' || strspn(at + 1, NAME_START) > 0))
		e->warning = "$ is kept as text; a reference is written ${NAME}";
}

static bool read_quoted(struct env *e)
{
	unsigned line = e->line;
	char quote = *e->at++;
	while (*e->at != quote) {
		if (*e->at == '\0')
			return config_fail(e->r, line, "the quote %c is never closed", quote);
		bool escape = quote == '"' && e->at[0] == '\\' && e->at[1] != '\0' &&
			      strchr("nrt\"\\$`\n", e->at[1]) != NULL;
		e->at += escape;
		if (escape && *e->at == '\n') {
			e->at++;
			e->line++;
		} else if (escape && strchr("nrt", *e->at) != NULL) {
			rt_buf_str(&e->value, *e->at == 'n' ? "\n" : *e->at == 'r' ? "\r" : "\t");
			e->at++;
		} else {
			take_char(e, escape || quote == '\'');
		}
	}
	e->at++;
	return true;
}

static bool is_blank(int c) { return c == ' ' || c == '\t'; }

/* Leaves e->at on a comment or at the line's end. */
static bool read_value(struct env *e)
{
	if (*e->at != '\'' && *e->at != '"') {
		while (*e->at != '\0' && *e->at != '\n' && (*e->at != '#' || !is_blank(e->at[-1])))
			take_char(e, false);
		while (e->value.len > 0 && is_blank(e->value.p[e->value.len - 1]))
			e->value.len--;
		return true;
	}
	while (*e->at == '\'' || *e->at == '"' || (e->at[0] == '\\' && e->at[1] == '\'')) {
		if (*e->at == '\\') { /* 'it'\''s' */
			e->at++;
			take_char(e, true);
		} else if (!read_quoted(e)) {
			return false;
		}
	}
	skip_blanks(e);
	return *e->at == '\0' || *e->at == '\n' || *e->at == '#' ||
	       config_fail(e->r, e->line, "text follows the closing quote; quote the whole value");
}

static bool read_assignment(struct env *e)
{
	unsigned line = e->line;
	if (strncmp(e->at, "export", 6) == 0 && is_blank(e->at[6])) {
		e->at += 6;
		skip_blanks(e);
	}
	struct rt_slice name = rt_slice_of(e->at, strspn(e->at, NAME_START "0123456789.-"));
	e->at += name.len;
	skip_blanks(e);
	if (*e->at != '=')
		return config_fail(e->r, line,
			"expected NAME=VALUE, with letters, digits and _ . - in the name");
	e->at++;
	skip_blanks(e);
	rt_buf_clear(&e->value);
	e->warning = NULL;
	if (!enter_key(e->r, line, name) || !read_value(e))
		return false;
	if (e->warning != NULL)
		config_warn(e->r, line, e->warning);
	return config_put(e->r, line, rt_slice_of(e->value.p, e->value.len));
}

bool config_read_env(struct config_reader *r, const char *text, size_t len)
{
	struct env e = { .r = r, .at = text, .line = 1 };
	bool good = true;
	rt_buf_init(&e.value, SIZE_MAX);
	for (; good && e.at < text + len; e.line++) {
		skip_blanks(&e);
		if (*e.at != '#' && *e.at != '\n' && *e.at != '\0')
			good = read_assignment(&e);
		e.at += strcspn(e.at, "\n");
		e.at += *e.at != '\0';
	}
	rt_buf_done(&e.value);
	return good;
}
