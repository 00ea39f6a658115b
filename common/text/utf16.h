/* UTF-16, which Windows PowerShell writes by default. */
#ifndef PANDO_UTF16_H
#define PANDO_UTF16_H

#include <iconv.h>
#include <string.h>

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_buf.h"

/* Appends as much as is valid, as UTF-8; false if that is not all. `encoding` is iconv's name for it, with the byte
 * order. `out` must have space for twice the text. */
static inline bool utf16_to_utf8(const char *encoding, struct rt_slice text, struct rt_buf *out)
{
	iconv_t converter = iconv_open("UTF-8", encoding);
	if ((intptr_t)converter == -1)
		return false;
	size_t from_left = text.len, to_left = 2 * (size_t)text.len + 1;
	char *from, *to = (char *)rt_buf_grow(out, to_left);
	ASSERT(to != NULL);
	memcpy(&from, &text.p, sizeof from); /* iconv does not write there */
	bool good = iconv(converter, &from, &from_left, &to, &to_left) != (size_t)-1;
	out->len -= to_left;
	iconv_close(converter);
	return good;
}

#endif
