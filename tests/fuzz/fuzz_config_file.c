/* A file for `pando config import`, after a byte that selects its format. What is accepted must come
 * back unchanged from a layer's text, and from the YAML and properties that pando writes. */
#include <stdlib.h>

#include "common/settings/settings_render.h"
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

static void check_layer(const struct config_layer *layer)
{
	char *text;
	size_t len;
	struct pairs again = { 0 }, resolved = { 0 };
	FILE *out = open_memstream(&text, &len);
	MUST(out != NULL && layer_name_ok(layer->name));
	pairs_write(&layer->values, out);
	MUST(fclose(out) == 0 && pairs_read(&again, text, len));
	check_equal(&layer->values, &again);
	const char *too_long;
	if (table_resolve(&(struct table){ &again, 1, NULL }, 1 << 16, &resolved, &too_long) == 0)
		ASSERT(resolved.count == again.count);
	pairs_done(&resolved);
	pairs_done(&again);
	free(text);
	check_rendered(&layer->values, SETTINGS_YAML, CONFIG_YAML);
	check_rendered(&layer->values, SETTINGS_PROPERTIES, CONFIG_PROPERTIES);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (len == 0)
		return 0;
	struct config_file file;
	struct rt_err err;
	if (config_file_parse("f", rt_slice_of(data + 1, len - 1),
		    (enum config_format)(data[0] % 4), "a", &file, &err))
		for (size_t i = 0; i < file.layer_count; i++)
			check_layer(&file.layers[i]);
	else
		ASSERT(strncmp(err.text, "f:", 2) == 0);
	config_file_done(&file);
	return 0;
}
