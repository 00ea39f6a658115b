/* The format of the history's records. Released libraries read it, so it can only be added to. */
#include "common/settings/settings_record.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

/* An author and a reason, so that libraries that know no base records at least list them as what they are. */
#define BASE_WHO "(pruned)"
#define BASE_WHY "layers that later changes build on; not a state to roll back to"

void layers_free(struct layer *first)
{
	while (first != NULL) {
		struct layer *l = first;
		first = l->next;
		pairs_done(&l->pairs);
		free(l->name);
		free(l);
	}
}

struct layer *layer_find(struct layer *first, const char *name, size_t len)
{
	while (first != NULL && (strncmp(first->name, name, len) != 0 || first->name[len] != 0))
		first = first->next;
	return first;
}

struct layer *layer_add(struct layer **first, const char *name, size_t len)
{
	struct layer *l = calloc(1, sizeof *l);
	if (l == NULL || (l->name = strndup(name, len)) == NULL) {
		free(l);
		return NULL;
	}
	l->version = -1;
	while (*first != NULL && strcmp((*first)->name, l->name) < 0)
		first = &(*first)->next;
	l->next = *first;
	*first = l;
	return l;
}

char *layer_path(const char *root, const char *name)
{
	char *path;
	return asprintf(&path, "%s/layers/%s", root, name) < 0 ? NULL : path;
}

static void put_note(const char *name, const char *text, FILE *out)
{
	fprintf(out, "# %s: ", name);
	for (; text != NULL && *text != 0; text++)
		fputc(*text == '\n' || *text == '\r' ? ' ' : *text, out);
	fputc('\n', out);
}

bool record_put_layers(const struct layer *layers, FILE *out)
{
	for (; layers != NULL; layers = layers->next) {
		if (!layers->touched)
			continue;
		fprintf(out, "[%s]\n", layers->name);
		if (!pairs_write(&layers->pairs, out))
			return false;
	}
	return true;
}

char *record_write(const struct layer *layers, const char *who, const char *why, size_t *ret_len)
{
	char *text = NULL;
	FILE *out = open_memstream(&text, ret_len);
	if (out == NULL)
		return NULL;
	put_note("who", who, out);
	put_note("why", why, out);
	bool good = record_put_layers(layers, out);
	if (fclose(out) == 0 && good)
		return text;
	free(text);
	return NULL;
}

int64_t number_of(const char *path)
{
	const char *dash = strrchr(path, '-');
	long long suffix = dash == NULL ? -1 : strtoll(dash + 1, NULL, 10);
	return suffix == LLONG_MAX ? 0 : suffix + 1; /* 0 is before the first */
}

static const char *line_end(const char *line)
{
	const char *end = strchr(line, '\n');
	return end == NULL ? line + strlen(line) : end;
}

char *note_of(const char *text, const char *name)
{
	size_t len = strlen(name);
	for (const char *end; *text == '#'; text = *end == 0 ? end : end + 1) {
		end = line_end(text);
		if ((size_t)(end - text) >= len + 4 && strncmp(text + 2, name, len) == 0 &&
			text[2 + len] == ':')
			return strndup(text + len + 4, (size_t)(end - text) - len - 4);
	}
	return strdup("");
}

bool take_layers(const char *text, int64_t change, struct layer **layers)
{
	struct layer *l = NULL;
	for (const char *end; *text != 0; text = *end == 0 ? end : end + 1) {
		end = line_end(text);
		if (*text == '[' && end > text + 1 && end[-1] == ']') {
			size_t len = (size_t)(end - text) - 2;
			l = layer_find(*layers, text + 1, len);
			if (l == NULL && (l = layer_add(layers, text + 1, len)) == NULL)
				return false;
			pairs_done(&l->pairs);
			l->change = change;
		} else if (l != NULL && !pairs_line(&l->pairs, text, (size_t)(end - text))) {
			return false;
		}
	}
	return true;
}

char *record_write_base(const struct layer *layers, size_t *ret_len)
{
	return record_write(layers, BASE_WHO, BASE_WHY, ret_len);
}

bool record_is_base(const char *text)
{
	static const char notes[] = "# who: " BASE_WHO "\n# why: " BASE_WHY "\n";
	return strncmp(text, notes, sizeof notes - 1) == 0;
}

char *record_path(const char *root, int64_t change)
{
	char *path;
	return asprintf(&path, "%s/history/change-%010lld", root, (long long)change - 1) < 0 ? NULL
											     : path;
}

static int by_number(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;
	return (*x > *y) - (*x < *y);
}

int64_t *record_numbers(
	const char *const *names, size_t name_count, int64_t newest, size_t *ret_count)
{
	int64_t *changes = malloc((name_count + 1) * sizeof *changes);
	if (changes == NULL)
		return NULL;
	size_t count = 0;
	for (size_t i = 0; i < name_count; i++) {
		int64_t number = number_of(names[i]);
		if (strncmp(names[i], "change-", 7) == 0 && number > 0 && number <= newest)
			changes[count++] = number;
	}
	qsort(changes, count, sizeof *changes, by_number);
	*ret_count = count;
	return changes;
}
