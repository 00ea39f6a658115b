/* A file for `pando config import`, after a byte that selects its format. What is accepted must come
 * back unchanged from a layer's text, and from the YAML and properties that pando writes. */
#include <fnmatch.h>
#include <stdlib.h>

#include "common/settings/settings_render.h"
#include "common/settings/spring_root.h"
#include "common/settings/spring_search.h"
#include "schema/runtime/rt_mem.h"
#include "tests/fuzz/fuzz.h"
#include "tools/config_file/config_file.h"

static void check_equal(const struct pairs *a, const struct pairs *b)
{
	ASSERT(a->count == b->count);
	for (size_t i = 0; i < a->count; i++)
		ASSERT(strcmp(a->v[i].key, b->v[i].key) == 0 &&
			strcmp(a->v[i].value, b->v[i].value) == 0);
}

static void check_rendered(
	const struct pairs *values, enum settings_form form, enum config_format format)
{
	char *text;
	struct config_file again;
	struct rt_err err;
	MUST(settings_render(values, form, NULL, NULL, &text) == 0);
	if (config_file_parse("f", rt_slice_str(text), format, "a", &again, &err))
		check_equal(values, &again.layers[0].values);
	else /* indexes may have taken a key past the limit */
		ASSERT(strstr(err.text, "is longer than") != NULL ||
			strstr(err.text, "more than") != NULL);
	config_file_done(&again);
	free(text);
}

/* Writes the values as a layer, and reads that into *ret. */
static void store(const struct pairs *values, struct pairs *ret)
{
	char *text;
	size_t len;
	FILE *out = open_memstream(&text, &len);
	MUST(out != NULL && pairs_write(values, out) && fclose(out) == 0 &&
		pairs_read(ret, text, len));
	check_equal(values, ret);
	free(text);
}

static void check_layer(const struct config_layer *layer)
{
	struct pairs again = { 0 }, resolved = { 0 };
	ASSERT(layer_name_ok(layer->name));
	store(&layer->values, &again);
	const char *too_long;
	if (table_resolve(&(struct table){ .layers = &again, .count = 1 }, 1 << 16, &resolved,
		    &too_long) == 0)
		ASSERT(resolved.count == again.count);
	pairs_done(&resolved);
	pairs_done(&again);
	check_rendered(&layer->values, SETTINGS_YAML, CONFIG_YAML);
	check_rendered(&layer->values, SETTINGS_PROPERTIES, CONFIG_PROPERTIES);
}

/* On a Spring root where every file has the first three of these documents. */
static enum view_verdict read_root(
	const struct config_file *file, struct layer_view *view, struct table *ret)
{
	struct table read = { .layers = calloc(view->wanted.count, sizeof(struct pairs)),
		.count = view->wanted.count };
	MUST(read.layers != NULL);
	for (size_t i = 0; i < read.count; i++) {
		const char *number = strchr(view->wanted.v[i], '#') ?: "#0";
		store(&file->layers[number[1] - '0'].values, &read.layers[i]);
		MUST(pairs_set(&read.layers[i], SPRING_BRANCH, "") &&
			pairs_set(&read.layers[i], SPRING_DOCUMENTS, "3"));
	}
	enum view_verdict verdict = view_take(view, read.layers, ret);
	table_done(&read);
	return verdict;
}

/* Whatever profiles the documents choose, a reader comes to an end. */
static void check_view(const struct config_file *file, bool is_reply)
{
	struct layer_view view;
	struct table table = { 0 };
	struct pairs values = { 0 };
	const char *too_long;
	char *text = NULL;
	MUST(view_init(NULL, (const char *[]){ "prod", NULL }, NULL, &view));
	view.is_reply = is_reply;
	for (int reads = 1; read_root(file, &view, &table) == VIEW_READ_AGAIN; reads++)
		ASSERT(reads < 5);
	if (table_resolve(&table, 1 << 16, &values, &too_long) == 0)
		MUST(settings_render(&values, SETTINGS_YAML, NULL, NULL, &text) == 0);
	free(text);
	pairs_done(&values);
	table_done(&table);
	view_done(&view);
}

/* The first line as search paths, and the rest as a directory. Simple ones mean what they mean to fnmatch. */
static void check_search(const uint8_t *data, size_t len)
{
	char *text = strndup(
		(const char *)data, len < SPRING_SEARCH_BYTES_MAX ? len : SPRING_SEARCH_BYTES_MAX);
	MUST(text != NULL);
	bool is_simple = text[strspn(text, "abc*?/\n")] == '\0' && strstr(text, "**") == NULL;
	char *folder = text;
	struct spring_search search = {
		.paths = strsep(&folder, "\n"), .label = "a(_)b", .steps = 1 << 16
	};
	if (folder != NULL && *folder != '\0' && *text != '\0') {
		bool matches = spring_search_rank(&search, folder) != SPRING_NOT_SEARCHED;
		if (is_simple && search.steps > 0 && text[strlen(text) - 1] != '/' &&
			folder[strlen(folder) - 1] != '/')
			ASSERT(matches == (fnmatch(text, folder, FNM_PATHNAME) == 0));
	}
	free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (len == 0)
		return 0;
	check_search(data, len);
	struct config_file file;
	struct rt_err err;
	if (config_file_parse("f", rt_slice_of(data + 1, len - 1),
		    (enum config_format)(data[0] % 4), "a", &file, &err))
		for (size_t i = 0; i < file.layer_count; i++)
			check_layer(&file.layers[i]);
	else
		ASSERT(strncmp(err.text, "f:", 2) == 0);
	config_file_done(&file);
	if (config_file_parse("f", rt_slice_of(data + 1, len - 1),
		    (enum config_format)(data[0] % 4), CONFIG_AS_SPRING, &file, &err)) {
		check_view(&file, false);
		check_view(&file, true);
	}
	config_file_done(&file);
	return 0;
}
