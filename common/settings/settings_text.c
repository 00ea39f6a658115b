/* Layers as text and in memory: see settings_layers.h. */
#include "common/settings/settings_layers.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/secrets/wiped_text.h"
#include "common/settings/spring_keys.h"
#include "common/settings/spring_root.h"
#include "common/text/utf8.h"

#define INSERTED_BYTES_MAX 4096
#define USES_MAX 16u /* values within values */
#define DECRYPTION_BYTES 256 /* what setting up a cipher counts for in a budget */
#define STREAM_BYTES 256     /* likewise */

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

const struct pair *pairs_find(const struct pairs *p, const char *key)
{
	bool there;
	size_t at = place(p, key, &there);
	return there ? &p->v[at] : NULL;
}

const char *pairs_get(const struct pairs *p, const char *key)
{
	const struct pair *pair = pairs_find(p, key);
	return pair != NULL ? pair->value : NULL;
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
	p->v[at] = (struct pair){ copy, value, p->next_position++ };
	p->keeps_order |= strcmp(key, SPRING_MARK) == 0;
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

void pairs_remove_if(struct pairs *p, bool (*fn)(const char *key, const void *arg), const void *arg)
{
	size_t kept = 0;
	for (size_t i = 0; i < p->count; i++) {
		if (fn(p->v[i].key, arg)) {
			free(p->v[i].key);
			wiped_free(p->v[i].value);
		} else {
			p->v[kept++] = p->v[i];
		}
	}
	p->count = kept;
}

static bool is_in(const char *key, const void *pairs) { return pairs_find(pairs, key) != NULL; }

void pairs_subtract(struct pairs *p, const struct pairs *other)
{
	if (other->count > 0)
		pairs_remove_if(p, is_in, other);
}

bool pairs_equal(const struct pairs *a, const struct pairs *b)
{
	bool equal = a->count == b->count;
	for (size_t i = 0; equal && i < a->count; i++)
		equal = strcmp(a->v[i].key, b->v[i].key) == 0 &&
			strcmp(a->v[i].value, b->v[i].value) == 0 &&
			(!a->keeps_order || a->v[i].position == b->v[i].position);
	return equal;
}

int pair_position_order(const void *a, const void *b)
{
	const struct pair *x = a, *y = b;
	return (x->position > y->position) - (x->position < y->position);
}

struct pair *pairs_in_order(const struct pairs *p)
{
	struct pair *all = calloc(p->count + 1, sizeof *all);
	for (size_t i = 0; all != NULL && i < p->count; i++)
		all[i] = p->v[i];
	if (all != NULL && p->keeps_order)
		qsort(all, p->count, sizeof *all, pair_position_order);
	return all;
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
	struct pairs all = { .cap = p->count + later->count + 1,
		.next_position = p->next_position + later->next_position,
		.keeps_order = p->keeps_order || later->keeps_order };
	all.v = malloc(all.cap * sizeof *all.v);
	if (all.v == NULL)
		return false;
	for (size_t k = 0; k < later->count; k++)
		later->v[k].position += p->next_position;
	for (size_t i = 0, k = 0; i < p->count || k < later->count;) {
		int order = i == p->count       ? 1
			    : k == later->count ? -1
						: strcmp(p->v[i].key, later->v[k].key);
		if (order == 0) {
			later->v[k].position = p->v[i].position;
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
	return read_lines(p, text + utf8_bom_len(text, len), text + len);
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

bool pairs_write(const struct pairs *p, FILE *out)
{
	struct pair *all = pairs_in_order(p);
	if (all == NULL)
		return false;
	for (size_t i = 0; i < p->count; i++) {
		put_plain(all[i].key, "=#[", out);
		fputc('=', out);
		put_plain(all[i].value, "", out);
		fputc('\n', out);
	}
	free(all);
	return true;
}

bool layer_name_ok(const char *name)
{
	return name != NULL && name[0] != 0 && strpbrk(name, "/[]\n\r") == NULL &&
	       strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
}

bool key_ok(const char *key) { return key != NULL && key[0] != 0 && strpbrk(key, "${}") == NULL; }

/* --- layers on layers ------------------------------------------------------------------------- */

char **layer_paths(const char *chroot, const char *root, char *const *names)
{
	size_t count = 0;
	while (names != NULL && names[count] != NULL)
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
	name_list_done(&t->names);
	pairs_done(&t->spellings);
	pairs_done(&t->shadowed);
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
	size_t encrypted_len; /* of a secret that was put as it is stored, or 0 */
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
	spend(&e->budget, e->table->is_spring ? e->table->count : 0); /* it may have many layers */
	key = spring_referent(e->table, key);
	const char *value = table_get(e->table, key, &layer);
	if (value == NULL || (!e->table->is_spring && spring_is_shadowed(e->table, key)))
		return false;
	bool is_secret = cipher_is_secret(value, strnlen(value, sizeof CIPHER_PREFIX));
	if (is_secret && e->table->secrets != NULL) {
		put_secret(e, key, value, layer);
		return true;
	}
	put_value(e, value, depth);
	if (is_secret && depth > 0)
		e->encrypted_len = strlen(value);
	return true;
}

/* Spring also expands the name in a reference, as in ${url.${region}}. */
static bool put_reference(struct expansion *e, const char *key, unsigned depth)
{
	if (!e->table->is_spring || strstr(key, "${") == NULL)
		return put_key(e, key, depth);
	struct wiped_text stream;
	FILE *out = e->out;
	char *name = NULL;
	spend(&e->budget, STREAM_BYTES);
	if (wiped_text_open(&stream)) {
		e->out = stream.out;
		put_value(e, key, depth);
		e->out = out;
		name = wiped_text_close(&stream);
	}
	e->error = name != NULL ? e->error : ENOMEM;
	bool found = e->error == 0 && put_key(e, name, depth);
	wiped_free(name);
	return found;
}

/* The colon before a reference's default, or NULL. */
static char *find_default(const struct table *t, char *reference)
{
	for (int depth = 0; *reference != 0; reference++) {
		depth += (*reference == '{') - (*reference == '}');
		if (*reference == ':' && (depth == 0 || !t->is_spring))
			return reference;
	}
	return NULL;
}

/* Bounded by USES_MAX: a value that uses itself ends there, as it stands. */
static void put_value(struct expansion *e, const char *text, unsigned depth)
{
	size_t *budget = &e->budget;
	FILE *out = e->out;
	for (const char *at = text; *at != 0 && *budget > 0 && e->error == 0; at++) {
		spend(budget, 1);
		bool is_escaped = e->table->is_spring && strncmp(at, "\\${", 3) == 0;
		at += is_escaped;
		const char *end = !is_escaped && at[0] == '$' && at[1] == '{' ? use_end(at, budget) : NULL;
		if (end == NULL || depth == USES_MAX) {
			fputc(*at, out);
			continue;
		}
		char *key = strndup(at + 2, (size_t)(end - at) - 2);
		char *otherwise = key == NULL ? NULL : find_default(e->table, key);
		if (otherwise != NULL)
			*otherwise++ = 0;
		if (key == NULL)
			e->error = ENOMEM;
		else if (put_reference(e, key, depth + 1))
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
	key = spring_spelling(t, key);
	if (table_get(t, key, NULL) == NULL || spring_is_shadowed(t, key) || !wiped_text_open(&stream))
		return NULL;
	size_t allowed = *inout_budget < TABLE_VALUE_BUDGET_BYTES ? *inout_budget
								  : TABLE_VALUE_BUDGET_BYTES;
	struct expansion e = { .table = t, .budget = allowed, .out = stream.out };
	put_key(&e, key, 0);
	*inout_budget -= allowed - e.budget;
	char *text = wiped_text_close(&stream);
	if (text != NULL && e.budget > 0 && e.encrypted_len > 0 && strlen(text) != e.encrypted_len)
		e.error = e.error ?: ENOKEY;
	if (text != NULL && e.error == 0 && e.budget > 0)
		return text;
	wiped_free(text);
	errno = e.error != 0 ? e.error : e.budget > 0 ? ENOMEM : E2BIG;
	return NULL;
}

static int resolve_key(const struct table *t, const char *key, size_t *budget, struct pairs *out)
{
	if (pairs_get(out, key) != NULL || spring_is_shadowed(t, key))
		return 0;
	char *text = table_text(t, key, budget);
	if (text == NULL && (errno == E2BIG || errno == EBADMSG || errno == ENOKEY))
		return -errno;
	bool good = text != NULL && pairs_set(out, key, text);
	wiped_free(text);
	return good ? 0 : -ENOMEM;
}

int table_resolve(const struct table *t, size_t budget, struct pairs *ret, const char **ret_key)
{
	int rc = 0;
	ret->keeps_order = t->is_spring;
	for (size_t i = 0; rc == 0 && i < t->count; i++) {
		struct pair *all = pairs_in_order(&t->layers[i]);
		if (all == NULL)
			return -ENOMEM;
		for (size_t k = 0; rc == 0 && k < t->layers[i].count; k++)
			if ((rc = resolve_key(t, all[k].key, &budget, ret)) != 0)
				*ret_key = all[k].key;
		free(all);
	}
	return rc;
}
