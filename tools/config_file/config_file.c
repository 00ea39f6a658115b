/* What all formats have in common: the encoding, limits, keys, and documents for profiles. */
#include "tools/config_file/config_file_int.h"

#include <stdlib.h>

#include "common/text/latin1.h"
#include "common/text/utf16.h"
#include "common/text/utf8.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/text.h"

#define WARNINGS_MAX 20u
#define ACTIVATE "spring.config.activate."

bool config_fail(struct config_reader *r, unsigned line, const char *format, ...)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	va_list args;
	rt_buf_fmt(&text, "%s:%u: ", r->name, line);
	va_start(args, format);
	rt_buf_vfmt(&text, format, args);
	va_end(args);
	rt_err_set(r->err, PANDO_EINVAL, "%.*s", (int)text.len, (const char *)text.p);
	return false;
}

void config_warn(struct config_reader *r, unsigned line, const char *text)
{
	struct rt_buf *out = &r->file->warnings;
	if (++r->warnings > WARNINGS_MAX + 1)
		return;
	rt_buf_fmt(out, "%s:%u: ", r->name, line);
	if (r->warnings > WARNINGS_MAX) {
		text = "further warnings are not shown";
	} else if (r->key.len > 0) {
		rt_buf_put(out, r->key.p, r->key.len);
		rt_buf_str(out, ": ");
	}
	rt_buf_put(out, text, strlen(text) + 1);
}

bool config_enter(struct config_reader *r, unsigned line, struct rt_slice name)
{
	if (name.len == 0)
		return config_fail(r, line, "a key is empty; give it a name");
	if (r->key.len + name.len > CONFIG_KEY_BYTES_MAX)
		return config_fail(r, line, "a key is longer than %d bytes", CONFIG_KEY_BYTES_MAX);
	if (memchr(name.p, 0, name.len) != NULL)
		return config_fail(r, line, "a key cannot contain a NUL character");
	if (r->key.len > 0 && name.p[0] != '[')
		rt_buf_char(&r->key, '.');
	rt_buf_slice(&r->key, name);
	return true;
}

void config_enter_index(struct config_reader *r, size_t index)
{
	rt_buf_fmt(&r->key, "[%zu]", index);
}

bool config_check_depth(struct config_reader *r, unsigned line, unsigned depth)
{
	return depth < CONFIG_DEPTH_MAX ||
	       config_fail(r, line, "nested more than %d levels deep, or within itself",
		       CONFIG_DEPTH_MAX);
}

static bool count_key(struct config_reader *r, unsigned line, size_t bytes)
{
	r->bytes += bytes;
	return (++r->keys <= CONFIG_KEYS_MAX && r->bytes <= CONFIG_BYTES_MAX) ||
	       config_fail(r, line, "more than %d keys or %d MiB once flattened; split the file",
		       CONFIG_KEYS_MAX, CONFIG_BYTES_MAX >> 20);
}

bool config_put(struct config_reader *r, unsigned line, struct rt_slice value)
{
	if (!count_key(r, line, r->key.len + value.len))
		return false;
	struct config_entry *e = &r->entries[r->entry_count++];
	*e = (struct config_entry){ rt_text_of(r->key.p, r->key.len),
		rt_text_of(value.p, value.len), line, false };
	if (!r->as_spring && !key_ok(e->key))
		return config_fail(r, line, "%.*s: a key cannot contain $ { or }", 200, e->key);
	if (strlen(e->value) != value.len)
		return config_fail(
			r, line, "%.*s: a value cannot contain a NUL character", 200, e->key);
	if (strstr(e->key, UTF8_BOM) != NULL) /* a layer's text would lose it */
		return config_fail(r, line, "a key contains a byte order mark; retype the line");
	if (strstr(e->key, "\xc2\xa0") != NULL || strstr(e->key, "\xe2\x80\x8b") != NULL)
		config_warn(r, line, "the key contains a no-break or zero-width space");
	return true;
}

bool config_put_null(struct config_reader *r, unsigned line)
{
	if (!r->as_spring)
		config_warn(r, line, "null is stored as an empty value");
	return config_put(r, line, rt_slice_str(""));
}

bool config_put_empty(struct config_reader *r, unsigned line, bool list)
{
	if (!list && r->key.len > 0 && !r->as_spring)
		config_warn(r, line, "an empty mapping sets no key");
	return !list || config_put(r, line, rt_slice_str(""));
}

/* --- documents -------------------------------------------------------------------------------- */

bool config_selects_profiles(const char *key)
{
	struct rt_slice stem = rt_slice_of(key, strcspn(key, "["));
	return rt_slice_is(stem, ACTIVATE "on-profile") ||
	       rt_slice_is(stem, ACTIVATE "onProfile") || rt_slice_is(stem, "spring.profiles");
}

bool config_next_profile(struct config_reader *r, const struct config_entry *selector,
	const char **inout_at, struct rt_slice *ret)
{
	const char *at = *inout_at + strspn(*inout_at, " ");
	size_t len = strcspn(at, " ,!&|()@/[]${}\n\r");
	const char *next = at + len + strspn(at + len, " ");
	*inout_at = *next == ',' ? next + 1 : NULL;
	*ret = rt_slice_of(at, len);
	return (len > 0 && (*next == ',' || *next == '\0')) ||
	       config_fail(r, selector->line,
		       "%.*s: expected names of profiles; layers have no profile expressions", 200,
		       selector->key);
}

bool config_check_condition(struct config_reader *r, const struct config_entry *e)
{
	return strncmp(e->key, ACTIVATE, strlen(ACTIVATE)) != 0 ||
	       config_fail(r, e->line, "%.*s: layers have no such condition; use on-profile", 200,
		       e->key);
}

static struct config_layer *layer_called(struct config_file *file, const char *name)
{
	for (size_t i = 0; i < file->layer_count; i++)
		if (strcmp(file->layers[i].name, name) == 0)
			return &file->layers[i];
	if (file->layer_count == CONFIG_LAYERS_MAX)
		return NULL;
	file->layers[file->layer_count].name = rt_text_of(name, strlen(name));
	return &file->layers[file->layer_count++];
}

static bool store_document(struct config_reader *r, const char *name)
{
	for (const struct config_entry *e = r->entries; e < r->entries + r->entry_count; e++) {
		if (config_selects_profiles(e->key))
			continue;
		if (!config_check_condition(r, e))
			return false;
		struct config_layer *layer = layer_called(r->file, name);
		if (layer == NULL)
			return config_fail(r, e->line, "more than %d layers; split the file",
				CONFIG_LAYERS_MAX);
		const char *earlier = pairs_get(&layer->values, e->key);
		if (earlier != NULL && strcmp(earlier, e->value) != 0)
			return config_fail(r, e->line,
				"%.*s was given another value earlier in the file; remove one of them",
				200, e->key);
		MUST(pairs_set(&layer->values, e->key, e->value));
	}
	return true;
}

/* Each profile after the first stores the document again, which counts against the limits. */
static bool count_document(struct config_reader *r)
{
	bool good = true;
	for (const struct config_entry *e = r->entries; good && e < r->entries + r->entry_count;
		e++)
		good = count_key(r, e->line, strlen(e->key) + strlen(e->value));
	return good;
}

static bool store_for_profiles(
	struct config_reader *r, const struct config_entry *selector, size_t *inout_copies)
{
	if (strchr(r->layer, ',') != NULL)
		return config_fail(r, selector->line,
			"this document names a profile, and so does the layer %s; choose a layer without one",
			r->layer);
	size_t stem = strcspn(r->layer, "@");
	AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
	bool good = true;
	for (const char *at = selector->value; good && at != NULL;) {
		struct rt_slice profile;
		good = config_next_profile(r, selector, &at, &profile);
		rt_buf_clear(&name);
		rt_buf_fmt(&name, "%.*s,%.*s%s", (int)stem, r->layer, (int)profile.len,
			(const char *)profile.p, r->layer + stem);
		good = good && ((*inout_copies)++ == 0 || count_document(r)) &&
		       store_document(r, rt_buf_text(&name));
	}
	return good;
}

static void forget_document(struct config_reader *r)
{
	for (size_t i = 0; i < r->entry_count; i++) {
		rt_free(r->entries[i].key);
		rt_free(r->entries[i].value);
	}
	r->entry_count = 0;
}

static bool store_in_layers(struct config_reader *r)
{
	size_t copies = 0;
	bool good = true;
	for (size_t i = 0; good && i < r->entry_count; i++)
		if (config_selects_profiles(r->entries[i].key))
			good = store_for_profiles(r, &r->entries[i], &copies);
	return good && (copies > 0 || store_document(r, r->layer));
}

bool config_end_document(struct config_reader *r)
{
	bool good = r->as_spring ? config_store_for_spring(r) : store_in_layers(r);
	forget_document(r);
	return good;
}

/* --- the encoding ----------------------------------------------------------------------------- */

/* Appends as much as is valid; false if that is not all. */
static bool convert(const char *encoding, struct rt_slice text, struct rt_buf *out)
{
	if (strcmp(encoding, "ISO-8859-1") == 0) {
		size_t room = 2 * (size_t)text.len + 1;
		size_t used = latin1_to_utf8(text.p, text.len, rt_buf_grow(out, room));
		out->len -= room - used;
		return true;
	}
	return utf16_to_utf8(encoding, text, out);
}

/* Spring reads all properties as Latin-1, which garbles those that were saved as UTF-8. */
static void warn_of_utf8(struct config_reader *r, struct rt_slice text)
{
	unsigned line = 1;
	size_t at = 0;
	for (; at < text.len && text.p[at] < 0x80; at++)
		line += text.p[at] == '\n';
	if (at < text.len && utf8_valid(text.p, text.len))
		config_warn(r, line,
			"this UTF-8 is read as ISO 8859-1, as Spring does; use \\u escapes or YAML");
}

/* Makes the text what config_read_fn takes. Only properties have Latin-1 as their standard. */
static bool decode(struct config_reader *r, struct rt_slice text, enum config_format format,
	struct rt_buf *out)
{
	const char *encoding = text.len < 2                         ? NULL
			       : memcmp(text.p, "\xff\xfe", 2) == 0 ? "UTF-16LE"
			       : memcmp(text.p, "\xfe\xff", 2) == 0 ? "UTF-16BE"
								    : NULL;
	if (encoding == NULL && format == CONFIG_PROPERTIES && r->as_spring) {
		encoding = "ISO-8859-1";
		text = utf8_without_bom(text);
		warn_of_utf8(r, text);
	} else if (encoding == NULL && format == CONFIG_PROPERTIES &&
		   !utf8_valid(text.p, text.len)) {
		encoding = "ISO-8859-1";
		config_warn(
			r, 1, "the file is not UTF-8, so it is read as ISO 8859-1, as Java would");
	}
	bool good = encoding == NULL || convert(encoding, text, out);
	if (encoding == NULL)
		rt_buf_slice(out, text);
	size_t end = out->len, from = utf8_bom_len(out->p, end);
	unsigned line = 1;
	rt_buf_char(out, '\0');
	uint8_t *p = out->p;
	for (out->len = 0; from < end;) {
		size_t len = p[from] != 0 ? utf8_len(p + from, end - from) : 0;
		if (len == 0)
			break;
		if (p[from] == '\r' && p[from + 1] == '\n')
			from++;
		else if (p[from] == '\r')
			p[from] = '\n';
		line += p[from] == '\n';
		memmove(p + out->len, p + from, len);
		out->len += len;
		from += len;
	}
	p[out->len] = '\0';
	return (good && from == end) ||
	       config_fail(r, line, "this is not UTF-8 text; save the file as UTF-8");
}

bool config_file_parse(const char *name, struct rt_slice text, enum config_format format,
	const char *layer, struct config_file *ret, struct rt_err *ret_err)
{
	static config_read_fn *const readers[] = { [CONFIG_PROPERTIES] = config_read_properties,
		[CONFIG_JSON] = config_read_json,
		[CONFIG_YAML] = config_read_yaml,
		[CONFIG_ENV] = config_read_env };
	*ret = (struct config_file){ 0 };
	rt_buf_init(&ret->warnings, SIZE_MAX);
	struct config_reader r = { .name = name,
		.layer = layer,
		.as_spring = layer == CONFIG_AS_SPRING,
		.format = format,
		.file = ret,
		.err = ret_err };
	if (text.len > CONFIG_BYTES_MAX)
		return config_fail(
			&r, 1, "the file is larger than %d MiB; split it", CONFIG_BYTES_MAX >> 20);
	AUTO(rt_buf_done) struct rt_buf utf8 = { .max = SIZE_MAX };
	rt_buf_init(&r.key, SIZE_MAX);
	r.entries = rt_alloc(CONFIG_KEYS_MAX * sizeof *r.entries);
	bool good = decode(&r, text, format, &utf8) &&
		    readers[format](&r, (const char *)utf8.p, utf8.len) && config_end_document(&r);
	forget_document(&r);
	rt_free(r.entries);
	rt_buf_done(&r.key);
	return good;
}

void config_file_done(struct config_file *file)
{
	for (size_t i = 0; i < file->layer_count; i++) {
		rt_free(file->layers[i].name);
		pairs_done(&file->layers[i].values);
	}
	for (size_t i = 0; i < file->import_count; i++)
		free(file->imports[i].text);
	rt_buf_done(&file->warnings);
}
