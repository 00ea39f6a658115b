/* Layers as text and in memory: see settings_layers.h. */
#include "common/settings/settings_layers.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/secrets/wiped_text.h"

#define SHARED "application" /* the layers of all applications */
#define INSERTED_BYTES_MAX 4096
#define USES_MAX 16u /* values within values */
#define DECRYPTION_BYTES 256 /* what setting up a cipher counts for in a budget */

void pairs_done(struct pairs *p)
{
	for (size_t i = 0; i < p->count; i++) {
		free(p->v[i].key);
		wiped_free(p->v[i].value);
	}
	free(p->v);
	*p = (struct pairs){ 0 };
}

/* Where the key is, or would be. */
static size_t place(const struct pairs *p, const char *key, bool *ret_there)
{
	size_t from = 0, to = p->count;
	*ret_there = false;
	while (from < to) {
		size_t at = from + (to - from) / 2;
		int order = strcmp(p->v[at].key, key);
		if (order == 0) {
			*ret_there = true;
			return at;
		}
		if (order < 0)
			from = at + 1;
		else
			to = at;
	}
	return from;
}

const char *pairs_get(const struct pairs *p, const char *key)
{
	bool there;
	size_t at = place(p, key, &there);
	return there ? p->v[at].value : NULL;
}

static bool pairs_add(struct pairs *p, size_t at, const char *key, char *value)
{
	if (p->count == p->cap) {
		size_t cap = p->cap == 0 ? 16 : p->cap * 2;
		struct pair *v = realloc(p->v, cap * sizeof *v);
		if (v == NULL)
			return false;
		p->v = v;
		p->cap = cap;
	}
	char *copy = strdup(key);
	if (copy == NULL)
		return false;
	memmove(&p->v[at + 1], &p->v[at], (p->count - at) * sizeof *p->v);
	p->v[at] = (struct pair){ copy, value };
	p->count++;
	return true;
}

bool pairs_set(struct pairs *p, const char *key, const char *value)
{
	bool there;
	size_t at = place(p, key, &there);
	if (value == NULL) {
		if (there) {
			free(p->v[at].key);
			wiped_free(p->v[at].value);
			p->count--;
			memmove(&p->v[at], &p->v[at + 1], (p->count - at) * sizeof *p->v);
		}
		return true;
	}
	char *copy = strdup(value);
	if (copy == NULL)
		return false;
	if (there) {
		wiped_free(p->v[at].value);
		p->v[at].value = copy;
		return true;
	}
	if (pairs_add(p, at, key, copy))
		return true;
	wiped_free(copy);
	return false;
}

/* --- text ------------------------------------------------------------------------------------- */

static bool is_space(char c) { return c == ' ' || c == '\t' || c == '\r'; }

/* Without backslashes, and without the spaces around it that have none. */
static char *plain(const char *from, const char *end)
{
	while (from < end && is_space(*from))
		from++;
	char *text = malloc((size_t)(end - from) + 1), *to = text, *keep = text;
	for (; text != NULL && from < end; from++) {
		bool kept = !is_space(*from);
		if (*from == '\\' && from + 1 < end) {
			from++;
			*to++ = *from == 'n' ? '\n' : *from == 'r' ? '\r' : *from;
			kept = true;
		} else {
			*to++ = *from;
		}
		if (kept)
			keep = to;
	}
	if (text != NULL)
		*keep = 0;
	return text;
}

bool pairs_line(struct pairs *p, const char *line, size_t len)
{
	const char *end = line + len, *equals = line;
	while (line < end && is_space(*line))
		line++;
	for (equals = line; equals < end && *equals != '='; equals++)
		equals += *equals == '\\' && equals + 1 < end;
	if (line == end || *line == '#' || equals >= end)
		return true;
	char *key = plain(line, equals), *value = plain(equals + 1, end);
	bool good = key != NULL && value != NULL && (key[0] == 0 || pairs_set(p, key, value));
	free(key);
	free(value);
	return good;
}

/* Moves all of `later` into p, whose values it overrides. False: no memory, and both are as they were. */
static bool pairs_merge(struct pairs *p, struct pairs *later)
{
	struct pairs all = { .cap = p->count + later->count + 1 };
	all.v = malloc(all.cap * sizeof *all.v);
	if (all.v == NULL)
		return false;
	for (size_t i = 0, k = 0; i < p->count || k < later->count;) {
		int order = i == p->count       ? 1
			    : k == later->count ? -1
						: strcmp(p->v[i].key, later->v[k].key);
		if (order == 0) {
			free(p->v[i].key);
			free(p->v[i++].value);
		}
		all.v[all.count++] = order < 0 ? p->v[i++] : later->v[k++];
	}
	free(p->v);
	free(later->v);
	*p = all;
	*later = (struct pairs){ 0 };
	return true;
}

static const char *line_end(const char *text, const char *end)
{
	while (text < end && *text != '\n' && *text != '\r')
		text++;
	return text;
}

/* Inserting unsorted lines one by one takes quadratic time, so a long text is read in halves. */
static bool read_lines(struct pairs *p, const char *text, const char *end)
{
	bool good = true;
	if (end - text > INSERTED_BYTES_MAX) {
		const char *middle = text + (end - text) / 2, *stop = line_end(middle, end);
		while (middle > text && middle[-1] != '\n' && middle[-1] != '\r')
			middle--;
		struct pairs later = { 0 };
		good = read_lines(p, text, middle) &&
		       pairs_line(p, middle, (size_t)(stop - middle)) &&
		       read_lines(&later, stop, end) && pairs_merge(p, &later);
		pairs_done(&later);
		return good;
	}
	while (good && text < end) {
		const char *stop = line_end(text, end);
		good = pairs_line(p, text, (size_t)(stop - text));
		text = stop + 1;
	}
	return good;
}

bool pairs_read(struct pairs *p, const char *text, size_t len)
{
	const char *end = text + len;
	if (len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0) /* a byte order mark */
		text += 3;
	return read_lines(p, text, end);
}

static void put_plain(const char *text, const char *marks, FILE *out)
{
	size_t len = strlen(text);
	for (size_t i = 0; i < len; i++) {
		bool edge = i == 0 || i + 1 == len;
		if (text[i] == '\n' || text[i] == '\r')
			fputs(text[i] == '\n' ? "\\n" : "\\r", out);
		else if (text[i] == '\\' || strchr(marks, text[i]) != NULL ||
			 (edge && is_space(text[i])))
			fprintf(out, "\\%c", text[i]);
		else
			fputc(text[i], out);
	}
}

void pairs_write(const struct pairs *p, FILE *out)
{
	for (size_t i = 0; i < p->count; i++) {
		put_plain(p->v[i].key, "=#[", out);
		fputc('=', out);
		put_plain(p->v[i].value, "", out);
		fputc('\n', out);
	}
}

bool layer_name_ok(const char *name)
{
	return name != NULL && name[0] != 0 && strpbrk(name, "/[]\n\r") == NULL &&
	       strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
}

bool key_ok(const char *key) { return key != NULL && key[0] != 0 && strpbrk(key, "${}") == NULL; }

/* --- layers on layers ------------------------------------------------------------------------- */

static bool part_ok(const char *part)
{
	return part == NULL || (layer_name_ok(part) && strpbrk(part, ",@") == NULL);
}

static bool add_name(char ***next, const char *application, const char *profile, const char *label)
{
	char *name;
	if (asprintf(&name, "%s%s%s%s%s", application, profile == NULL ? "" : ",",
		    profile == NULL ? "" : profile, label == NULL ? "" : "@",
		    label == NULL ? "" : label) < 0)
		return false;
	*(*next)++ = name;
	return true;
}

/* The last profile first, then none; each with the label before it without. */
static bool add_names(char ***next, const char *application, const char *const *profiles,
	size_t count, const char *label)
{
	bool good = true;
	for (size_t i = count + 1; i > 0 && good; i--) {
		const char *profile = i == 1 ? NULL : profiles[i - 2];
		if (label != NULL)
			good = add_name(next, application, profile, label);
		good = good && add_name(next, application, profile, NULL);
	}
	return good;
}

bool layer_scope_ok(const char *application, const char *const *profiles, const char *label)
{
	bool good = part_ok(application) && part_ok(label);
	for (size_t i = 0; profiles != NULL && profiles[i] != NULL; i++)
		good = good && part_ok(profiles[i]);
	return good;
}

char **layer_names(const char *application, const char *const *profiles, const char *label)
{
	bool good = layer_scope_ok(application, profiles, label);
	size_t count = 0;
	while (profiles != NULL && profiles[count] != NULL)
		count++;
	char **names = good ? calloc((count + 1) * 4 + 1, sizeof *names) : NULL, **next = names;
	if (names == NULL)
		return NULL;
	if (application != NULL && strcmp(application, SHARED) != 0)
		good = add_names(&next, application, profiles, count, label);
	if (good && add_names(&next, SHARED, profiles, count, label))
		return names;
	layer_names_free(names);
	return NULL;
}

char **layer_paths(const char *chroot, const char *root, char *const *names)
{
	size_t count = 0;
	while (names[count] != NULL)
		count++;
	char **paths = calloc(count + 1, sizeof *paths);
	for (size_t i = 0; paths != NULL && i < count; i++)
		if (asprintf(&paths[i], "%s%s/layers/%s", chroot, root, names[i]) < 0) {
			paths[i] = NULL;
			layer_names_free(paths);
			return NULL;
		}
	return paths;
}

void layer_names_free(char **names)
{
	for (size_t i = 0; names != NULL && names[i] != NULL; i++)
		free(names[i]);
	free(names);
}

void table_done(struct table *t)
{
	for (size_t i = 0; i < t->count; i++)
		pairs_done(&t->layers[i]);
	free(t->layers);
	*t = (struct table){ 0 };
}

const char *table_get(const struct table *t, const char *key, size_t *ret_layer)
{
	for (size_t i = 0; i < t->count; i++) {
		const char *value = pairs_get(&t->layers[i], key);
		if (value == NULL)
			continue;
		if (ret_layer != NULL)
			*ret_layer = i;
		return value;
	}
	return NULL;
}

static void spend(size_t *budget, size_t bytes) { *budget -= bytes < *budget ? bytes : *budget; }

/* The end of the ${...} that begins at `at`, on its closing brace; NULL: it has none. */
static const char *use_end(const char *at, size_t *budget)
{
	int depth = 0;
	spend(budget, 16); /* for the lookup that follows */
	for (at++; *at != 0; at++) {
		spend(budget, 1);
		depth += (*at == '{') - (*at == '}');
		if (depth == 0)
			return at;
	}
	return NULL;
}

struct expansion {
	const struct table *table;
	size_t budget;
	FILE *out;
	int error; /* an errno, or 0 */
};

static void put_secret(struct expansion *e, const char *key, const char *value, size_t layer)
{
	struct table_secrets *secrets = e->table->secrets;
	struct clear_text clear;
	size_t len = strlen(value);
	spend(&e->budget, len + DECRYPTION_BYTES);
	if (cipher_decrypt(secrets->ring, (struct cipher_place){ secrets->paths[layer], key }, value,
		    len, &clear, &secrets->error))
		fwrite(clear.p, 1, clear.len, e->out);
	else
		e->error = secrets->error.no_memory ? ENOMEM : EBADMSG;
	clear_text_done(&clear);
}

static void put_value(struct expansion *e, const char *text, unsigned depth);

/* False if no layer has the key. Only a whole stored value is a secret, so that none can be assembled from parts or
 * given as a default. */
static bool put_key(struct expansion *e, const char *key, unsigned depth)
{
	size_t layer;
	const char *value = table_get(e->table, key, &layer);
	if (value == NULL)
		return false;
	if (e->table->secrets != NULL && cipher_is_secret(value, strnlen(value, sizeof CIPHER_PREFIX)))
		put_secret(e, key, value, layer);
	else
		put_value(e, value, depth);
	return true;
}

/* Bounded by USES_MAX: a value that uses itself ends there, as it stands. */
static void put_value(struct expansion *e, const char *text, unsigned depth)
{
	size_t *budget = &e->budget;
	FILE *out = e->out;
	for (const char *at = text; *at != 0 && *budget > 0 && e->error == 0; at++) {
		spend(budget, 1);
		const char *end = at[0] == '$' && at[1] == '{' ? use_end(at, budget) : NULL;
		if (end == NULL || depth == USES_MAX) {
			fputc(*at, out);
			continue;
		}
		char *key = strndup(at + 2, (size_t)(end - at) - 2);
		char *otherwise = key == NULL ? NULL : strchr(key, ':');
		if (otherwise != NULL)
			*otherwise++ = 0;
		if (key == NULL)
			e->error = ENOMEM;
		else if (put_key(e, key, depth + 1))
			; /* it has a value */
		else if (otherwise != NULL)
			put_value(e, otherwise, depth + 1);
		else
			fwrite(at, 1, (size_t)(end - at) + 1, out);
		free(key);
		at = end;
	}
}

char *table_text(const struct table *t, const char *key, size_t *inout_budget)
{
	struct wiped_text stream;
	errno = ENOENT;
	if (table_get(t, key, NULL) == NULL || !wiped_text_open(&stream))
		return NULL;
	size_t allowed = *inout_budget < TABLE_VALUE_BUDGET_BYTES ? *inout_budget
								  : TABLE_VALUE_BUDGET_BYTES;
	struct expansion e = { .table = t, .budget = allowed, .out = stream.out };
	put_key(&e, key, 0);
	*inout_budget -= allowed - e.budget;
	char *text = wiped_text_close(&stream);
	if (text != NULL && e.error == 0 && e.budget > 0)
		return text;
	wiped_free(text);
	errno = e.error != 0 ? e.error : e.budget > 0 ? ENOMEM : E2BIG;
	return NULL;
}

int table_resolve(const struct table *t, size_t budget, struct pairs *ret, const char **ret_key)
{
	for (size_t i = 0; i < t->count; i++)
		for (size_t k = 0; k < t->layers[i].count; k++) {
			const char *key = t->layers[i].v[k].key;
			if (pairs_get(ret, key) != NULL)
				continue;
			char *text = table_text(t, key, &budget);
			if (text == NULL && (errno == E2BIG || errno == EBADMSG)) {
				*ret_key = key;
				return -errno;
			}
			bool good = text != NULL && pairs_set(ret, key, text);
			wiped_free(text);
			if (!good)
				return -ENOMEM;
		}
	return 0;
}
