#include "daemon/os/os_json.h"

#include "common/text/latin1.h"
#include "schema/runtime/rt_mem.h"

json_t *os_json_latin1(struct rt_slice bytes)
{
	char *utf8 = rt_alloc(2 * (size_t)bytes.len + 1);
	size_t n = latin1_to_utf8(bytes.p, bytes.len, (uint8_t *)utf8);
	json_t *string = json_stringn(utf8, n);
	rt_free(utf8);
	return string;
}

json_t *os_json_text(struct rt_slice text)
{
	json_t *string = json_stringn(text.len > 0 ? (const char *)text.p : "", text.len);
	return string != NULL ? string : os_json_latin1(text);
}

void os_json_set(json_t *object, const char *key, json_t *value)
{
	if (json_object_set_new(object, key, value) != 0)
		rt_panic(__FILE__, __LINE__, "out of memory while building JSON");
}

void os_json_append(json_t *array, json_t *value)
{
	if (json_array_append_new(array, value) != 0)
		rt_panic(__FILE__, __LINE__, "out of memory while building JSON");
}

static int append(const char *text, size_t len, void *out)
{
	rt_buf_put(out, text, len);
	return 0;
}

void os_json_write(json_t *value, enum os_json_charset charset, struct rt_buf *out)
{
	size_t flags = JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15);
	if (charset == OS_JSON_ASCII)
		flags |= JSON_ENSURE_ASCII;
	if (json_dump_callback(value, append, out, flags) != 0)
		rt_panic(__FILE__, __LINE__, "out of memory while writing JSON");
	json_decref(value);
}

void os_json_escape(struct rt_slice text, struct rt_buf *out)
{
	size_t quote = out->len;
	os_json_write(json_stringn_nocheck((const char *)text.p, text.len), OS_JSON_UTF8, out);
	if (out->overflow)
		return;
	out->len -= 2;
	memmove(out->p + quote, out->p + quote + 1, out->len - quote);
}

/* What jansson 2.14 takes with glibc's malloc, rounded up. A string is copied into a buffer that
 * doubles, and from there into its value. */
#define JSON_TEXT_COPIES 3u
#define JSON_CONTAINER_BYTES 256u
#define JSON_VALUE_BYTES 192u

/* Every value but the first follows a comma or an opening bracket. */
struct os_json_size os_json_measure(struct rt_slice text)
{
	struct os_json_size size = { .values = 1 };
	bool in_string = false;
	for (size_t i = 0; i < text.len; i++) {
		uint8_t c = text.p[i];
		if (c == '"') {
			in_string = !in_string;
		} else if (in_string) {
			i += c == '\\';
		} else {
			size.containers += c == '{' || c == '[';
			size.values += c == '{' || c == '[' || c == ',';
		}
	}
	size.bytes = JSON_TEXT_COPIES * (size_t)text.len + JSON_CONTAINER_BYTES * size.containers +
		     JSON_VALUE_BYTES * size.values;
	return size;
}
