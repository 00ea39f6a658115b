#include "tools/pando/tree/decode.h"

#include <jansson.h>

#include "common/text/json_indent.h"
#include "schema/runtime/rt_text.h"

enum { UNPACKED_MIB_MAX = 64, UNPACKED_BYTES_MAX = UNPACKED_MIB_MAX << 20, INDENT_WIDTH = 2 };
enum { INDENTED_VALUES_MAX = 1000000 }; /* jansson takes up to 230 bytes for each */

int decoded_set(struct app *a, struct decoded *d, const char *path, struct rt_slice value)
{
	enum packing packing = packing_of(value);
	d->data = value;
	d->packing = PACKING_NONE;
	if (packing == PACKING_NONE)
		return OK;
	rt_buf_done(&d->room);
	rt_buf_init(&d->room, UNPACKED_BYTES_MAX);
	if (unpack(packing, value, &d->room)) {
		d->room.max++;
		d->data = rt_slice_of(rt_buf_text(&d->room), d->room.len);
		d->packing = packing;
	} else if (d->room.overflow) {
		return app_fail(a, REFUSED,
			"%s: the data unpacks to more than %d MiB; pipe a plain `get` into your own "
			"decompressor for %s",
			path, UNPACKED_MIB_MAX, packing_name(packing));
	}
	return OK;
}

/* At least as many as the text has, if it is JSON. */
static size_t count_values(struct rt_slice text)
{
	size_t count = 1;
	for (size_t i = 0; i < text.len; i++)
		count += text.p[i] == ',' || text.p[i] == '[' || text.p[i] == '{';
	return count;
}

/* jansson only checks the text, since its own output would round numbers and drop repeated keys. */
void decoded_indent(struct decoded *d)
{
	if (count_values(d->data) > INDENTED_VALUES_MAX)
		return;
	json_t *parsed = json_loadb((const char *)d->data.p, d->data.len,
		JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
	if (parsed == NULL)
		return;
	json_decref(parsed);
	struct rt_buf indented = { .max = 4 * (size_t)UNPACKED_BYTES_MAX };
	json_indent(&(struct json_indent){ .width = INDENT_WIDTH }, d->data, &indented);
	rt_buf_put(&indented, "\n", 2);
	if (indented.overflow) {
		rt_buf_done(&indented);
		return;
	}
	rt_buf_done(&d->room);
	d->room = indented;
	d->data = rt_slice_of(indented.p, indented.len - 1);
}

void decoded_done(struct decoded *d) { rt_buf_done(&d->room); }
