/* Documents for a Spring root, where each is a layer that keeps its order and its condition. */
#include "tools/config_file/config_file_int.h"

#include <ctype.h>
#include <stdlib.h>

#include "common/settings/spring_root.h"
#include "common/settings/spring_scalar.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

#define OPTIONAL "optional:"
#define BLANKS " \t\n"

/* Also true for an element of a list, and for the other spellings that Spring binds. */
static bool is_import(const char *key)
{
	for (const char *wanted = "springconfigimport"; *wanted != '\0'; key++, wanted++) {
		key += strspn(key, ".-_[]");
		if (tolower((uint8_t)*key) != *wanted)
			return false;
	}
	return key[strspn(key, ".[]0123456789")] == '\0';
}

/* Only the caller can tell whether an optional import finds anything. */
static bool note_imports(struct config_reader *r, const struct config_entry *e)
{
	struct config_file *file = r->file;
	for (const char *at = e->value; *(at += strspn(at, ",;" BLANKS)) != '\0';
		at += strcspn(at, ",;")) {
		if (strncmp(at, OPTIONAL, strlen(OPTIONAL)) != 0)
			return config_fail(r, e->line,
				"%.*s: layers import nothing; copy those keys into this file", 200,
				e->key);
		at += strlen(OPTIONAL);
		size_t len = strcspn(at, ",;");
		while (len > 0 && strchr(BLANKS, at[len - 1]) != NULL)
			len--;
		if (file->import_count == CONFIG_IMPORTS_MAX || len > CONFIG_KEY_BYTES_MAX)
			return config_fail(
				r, e->line, "the imports are too many or too long; remove some");
		char *text = strndup(at, len);
		MUST(text != NULL);
		file->imports[file->import_count++] = (struct config_location){ text, e->line };
	}
	return true;
}

static void set_prefixed(
	struct pairs *layer, const char *prefix, const char *key, const char *value)
{
	AUTO(rt_freep) char *name = rt_format("%s%s", prefix, key);
	MUST(pairs_set(layer, name, value));
}

static bool store_entry(struct config_reader *r, struct pairs *layer, const struct config_entry *e)
{
	if (config_selects_profiles(e->key)) {
		struct rt_slice profile;
		for (const char *at = e->value; at != NULL;)
			if (!config_next_profile(r, e, &at, &profile))
				return false;
		set_prefixed(layer, SPRING_ON_PROFILE, strchrnul(e->key, '['), e->value);
		return true;
	}
	if (spring_is_note(e->key))
		return config_fail(
			r, e->line, "%.*s: such keys are pando's own; rename it", 200, e->key);
	if (!config_check_condition(r, e) || (is_import(e->key) && !note_imports(r, e)))
		return false;
	MUST(pairs_set(layer, e->key, e->value));
	if (r->format == CONFIG_YAML && spring_scalar_type(e->value) != SPRING_STRING)
		set_prefixed(layer, SPRING_TEXT, e->key, e->is_typed ? NULL : "");
	return true;
}

bool config_store_for_spring(struct config_reader *r)
{
	if (r->entry_count == 0)
		return true;
	if (r->file->layer_count == CONFIG_LAYERS_MAX)
		return config_fail(r, r->entries->line, "more than %d documents; split the file",
			CONFIG_LAYERS_MAX);
	struct pairs *layer = &r->file->layers[r->file->layer_count++].values;
	MUST(pairs_set(layer, SPRING_MARK, SPRING_RULES) &&
		(r->format != CONFIG_YAML || pairs_set(layer, SPRING_TYPED, "yaml")));
	for (size_t i = 0; i < r->entry_count; i++)
		if (!store_entry(r, layer, &r->entries[i]))
			return false;
	return true;
}
