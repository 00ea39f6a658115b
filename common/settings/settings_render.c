#include "common/settings/settings_render.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/secrets/wiped_text.h"
#include "common/text/utf8.h"

#define DIGITS "0123456789"
#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_"
#define YAML_DEPTH_MAX 30u
#define YAML_SIMPLE_KEY_MAX 100u /* YAML allows 1,024 characters, escapes included */

/* Takes a UTF-8 character off the text. A byte that starts none counts as Latin-1. */
static uint32_t take_character(const char **text)
{
	uint32_t point = (uint8_t)(*text)[0];
	*text += utf8_decode((const uint8_t *)*text, strnlen(*text, 4), &point) ?: 1;
	return point;
}

static const char *control_escape(uint32_t point)
{
	return point == '\n' ? "\\n" : point == '\r' ? "\\r" : point == '\t' ? "\\t" : NULL;
}

/* --- properties ------------------------------------------------------------------------------- */

/* Escapes the text for java.util.Properties, whose files are Latin-1. */
static void put_property_text(const char *text, bool is_key, FILE *out)
{
	for (const char *at = text; *at != 0;) {
		bool first = at == text;
		uint32_t c = take_character(&at);
		if (control_escape(c) != NULL)
			fputs(control_escape(c), out);
		else if (c > 0xffff)
			fprintf(out, "\\u%04X\\u%04X", 0xd7c0 + (c >> 10), 0xdc00 + (c & 0x3ff));
		else if (c >= 0x7f || c < 0x20)
			fprintf(out, "\\u%04X", c);
		else if (c == '\\' || (is_key && strchr(" :=#!", (int)c) != NULL) ||
			 (first && c == ' '))
			fprintf(out, "\\%c", (int)c);
		else
			fputc((int)c, out);
	}
	fputc(is_key ? '=' : '\n', out);
}

/* --- env -------------------------------------------------------------------------------------- */

/* What stands for key[i] in a variable's name: a capital, or _ for what no name may have. */
static char env_char(const char *key, size_t i)
{
	char c = key[i];
	if (c >= 'a' && c <= 'z')
		return (char)(c - 32);
	if (c == 0 || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9' && i > 0))
		return c;
	return '_';
}

static int by_env_name(const void *a, const void *b)
{
	const char *x = ((const struct pair *)a)->key, *y = ((const struct pair *)b)->key;
	size_t i = 0;
	while (x[i] != 0 && env_char(x, i) == env_char(y, i))
		i++;
	return env_char(x, i) - env_char(y, i);
}

/* NAME='value', for `eval` or a file that a shell reads. */
static void put_env(const struct pair *p, FILE *out)
{
	for (size_t i = 0; p->key[i] != 0; i++)
		fputc(env_char(p->key, i), out);
	fputs("='", out);
	for (const char *at = p->value; *at != 0; at++)
		if (*at == '\'')
			fputs("'\\''", out);
		else
			fputc(*at, out);
	fputs("'\n", out);
}

/* --- YAML ------------------------------------------------------------------------------------- */

static int rank(char c) { return c == 0 ? 0 : c == '.' ? 1 : c == '[' ? 2 : (uint8_t)c + 2; }

/* Keeps everything below one name together, and list elements in the order of their indexes. */
static int by_structure(const void *a, const void *b)
{
	const char *x = ((const struct pair *)a)->key, *y = ((const struct pair *)b)->key;
	for (; *x == *y && *x != 0; x++, y++) {
		size_t m = *x == '[' ? strspn(x + 1, DIGITS) : 0,
		       n = *y == '[' ? strspn(y + 1, DIGITS) : 0;
		if (m != n)
			return m < n ? -1 : 1;
	}
	return rank(*x) - rank(*y);
}

/* A run of pairs, sorted by_structure, whose keys share their first `shared` bytes. */
struct branch {
	struct pair *v;
	size_t count, shared;
	unsigned depth;
	size_t position; /* the lowest of theirs */
};

/* The branch that starts at b.v[from] and shares one more name or index. */
static struct branch child_at(struct branch b, size_t from)
{
	const char *key = b.v[from].key;
	size_t len = b.shared + 1 + strcspn(key + b.shared + 1, ".[");
	struct branch child = { b.v + from, 1, len, b.depth + 1, b.v[from].position };
	while (from + child.count < b.count && strncmp(child.v[child.count].key, key, len) == 0 &&
		rank(child.v[child.count].key[len]) <= 2)
		child.count++;
	for (size_t i = 1; i < child.count; i++)
		if (child.v[i].position < child.position)
			child.position = child.v[i].position;
	return child;
}

/* MIXED has no nested form, as with both a=1 and a.b=2, or a list with a gap. */
enum shape { SCALAR, MAPPING, SEQUENCE, MIXED };

static enum shape shape_of(struct branch b)
{
	if (b.v[0].key[b.shared] == 0)
		return b.count == 1 ? SCALAR : MIXED;
	if (b.depth >= YAML_DEPTH_MAX)
		return MIXED;
	bool named = true;
	for (size_t i = 0; i < b.count && named; i++)
		named = b.v[i].key[b.shared] == '.' && rank(b.v[i].key[b.shared + 1]) > 2;
	if (named)
		return MAPPING;
	for (size_t i = 0, index = 0; i < b.count; index++) {
		char text[32];
		size_t len = (size_t)snprintf(text, sizeof text, "[%zu]", index);
		struct branch element = child_at(b, i);
		if (element.shared != b.shared + len ||
			memcmp(b.v[i].key + b.shared, text, len) != 0 || shape_of(element) == MIXED)
			return MIXED;
		i += element.count;
	}
	return SEQUENCE;
}

static void put_quoted(const char *text, const char *end, FILE *out)
{
	fputc('"', out);
	while (text < end) {
		const char *start = text;
		uint32_t c = take_character(&text);
		bool verbatim = c >= 0xa0 && text - start > 1 && c != 0x2028 && c != 0x2029 &&
				c != 0xfeff && c != 0xfffe && c != 0xffff;
		if (control_escape(c) != NULL)
			fputs(control_escape(c), out);
		else if (c == '"' || c == '\\')
			fprintf(out, "\\%c", (int)c);
		else if (verbatim || (c >= 0x20 && c < 0x7f))
			fwrite(start, 1, (size_t)(text - start), out);
		else
			fprintf(out, "\\u%04X", c);
	}
	fputc('"', out);
}

static void put_name(const char *name, size_t len, int indent, FILE *out)
{
	static const char *const typed[] = { "y", "n", "yes", "no", "on", "off", "true", "false",
		"null" };
	bool plain = strspn(name, LETTERS) > 0 && strspn(name, LETTERS DIGITS "-") >= len;
	for (size_t i = 0; i < countof(typed); i++)
		plain = plain && (strlen(typed[i]) != len || strncasecmp(name, typed[i], len) != 0);
	fprintf(out, "%*s%s", indent, "", len > YAML_SIMPLE_KEY_MAX ? "? " : "");
	if (plain)
		fwrite(name, 1, len, out);
	else
		put_quoted(name, name + len, out);
	if (len > YAML_SIMPLE_KEY_MAX)
		fprintf(out, "\n%*s", indent, "");
	fputc(':', out);
}

static void put_scalar(const char *value, FILE *out)
{
	fputc(' ', out);
	put_quoted(value, value + strlen(value), out);
	fputc('\n', out);
}

static bool put_members(struct branch b, bool sequence, FILE *out);

/* `start` is the offset of the member's name in its keys. */
static bool put_member(struct branch member, size_t start, bool in_sequence, FILE *out)
{
	int indent = ((int)member.depth - 1) * 2;
	enum shape shape = shape_of(member);
	if (shape == MIXED) {
		qsort(member.v, member.count, sizeof *member.v, pair_position_order);
		for (const struct pair *p = member.v; p < member.v + member.count; p++) {
			put_name(p->key + start, strlen(p->key) - start, indent, out);
			put_scalar(p->value, out);
		}
		return true;
	}
	if (in_sequence)
		fprintf(out, "%*s-", indent, "");
	else
		put_name(member.v->key + start, member.shared - start, indent, out);
	if (shape == SCALAR) {
		put_scalar(member.v->value, out);
		return true;
	}
	fputc('\n', out);
	return put_members(member, shape == SEQUENCE, out);
}

static int by_position(const void *a, const void *b)
{
	const struct branch *x = a, *y = b;
	return (x->position > y->position) - (x->position < y->position);
}

/* False without memory. */
static bool put_members(struct branch b, bool sequence, FILE *out)
{
	struct branch *members = calloc(b.count + 1, sizeof *members);
	if (members == NULL)
		return false;
	size_t count = 0;
	for (size_t i = 0; i < b.count; i += members[count++].count)
		members[count] = child_at(b, i);
	if (!sequence)
		qsort(members, count, sizeof *members, by_position);
	bool good = true;
	for (size_t i = 0; good && i < count; i++)
		good = put_member(members[i], b.depth == 0 ? 0 : b.shared + 1, sequence, out);
	free(members);
	return good;
}

/* --- files ------------------------------------------------------------------------------------ */

bool settings_form_of(const char *name, enum settings_form *ret)
{
	static const char *const names[] = { [SETTINGS_PROPERTIES] = "properties",
		[SETTINGS_ENV] = "env",
		[SETTINGS_YAML] = "yaml" };
	for (size_t i = 0; i < countof(names); i++)
		if (strcmp(name, names[i]) == 0) {
			*ret = (enum settings_form)i;
			return true;
		}
	return false;
}

/* False without memory. */
static bool put_all(
	const struct pairs *values, struct pair *sorted, enum settings_form form, FILE *out)
{
	if (form == SETTINGS_YAML) {
		if (values->count == 0)
			fputs("{}\n", out);
		for (size_t i = 0; !values->keeps_order && i < values->count; i++)
			sorted[i].position = i;
		return put_members(
			(struct branch){ .v = sorted, .count = values->count }, false, out);
	}
	struct pair *all = pairs_in_order(values);
	if (all == NULL)
		return false;
	for (size_t i = 0; i < values->count; i++) {
		if (form == SETTINGS_ENV) {
			put_env(&all[i], out);
		} else {
			put_property_text(all[i].key, true, out);
			put_property_text(all[i].value, false, out);
		}
	}
	free(all);
	return true;
}

int settings_render(const struct pairs *values, enum settings_form form,
	settings_clash_fn *on_clash, void *arg, char **ret_text)
{
	struct pair *sorted = pairs_in_order(values);
	if (sorted == NULL)
		return -ENOMEM;
	qsort(sorted, values->count, sizeof *sorted,
		form == SETTINGS_ENV ? by_env_name : by_structure);
	int rc = 0;
	for (size_t i = 1; form == SETTINGS_ENV && i < values->count; i++)
		if (by_env_name(&sorted[i - 1], &sorted[i]) == 0) {
			on_clash(sorted[i - 1].key, sorted[i].key, arg);
			rc = -EEXIST;
		}
	char *text = NULL;
	struct wiped_text stream;
	if (rc == 0 && wiped_text_open(&stream)) {
		rc = put_all(values, sorted, form, stream.out) ? 0 : -ENOMEM;
		text = wiped_text_close(&stream);
	}
	free(sorted);
	if (text == NULL || rc != 0) {
		wiped_free(text);
		return rc != 0 ? rc : -ENOMEM;
	}
	*ret_text = text;
	return 0;
}
