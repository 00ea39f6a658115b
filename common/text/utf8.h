/* UTF-8 as RFC 3629 has it: no overlong forms, no surrogates, nothing above U+10FFFF. */
#ifndef PANDO_UTF8_H
#define PANDO_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "schema/runtime/rt_codec.h"

/* The length of the character that the n bytes at p start with, or 0 if there is none. */
static inline size_t utf8_decode(const uint8_t *p, size_t n, uint32_t *ret_point)
{
	static const uint32_t least[] = { 0, 0, 0x80, 0x800, 0x10000 };
	if (n == 0 || (p[0] & 0xc0) == 0x80 || p[0] >= 0xf8)
		return 0;
	size_t len = p[0] >= 0xf0 ? 4 : p[0] >= 0xe0 ? 3 : p[0] >= 0xc0 ? 2 : 1;
	uint32_t point = p[0] & (0xffU >> len);
	for (size_t i = 1; i < len; i++) {
		if (i == n || (p[i] & 0xc0) != 0x80)
			return 0;
		point = point << 6 | (p[i] & 0x3fU);
	}
	if (point < least[len] || point > 0x10ffff || (point >= 0xd800 && point <= 0xdfff))
		return 0;
	*ret_point = point;
	return len;
}

#define UTF8_BOM "\xef\xbb\xbf"

/* The length of the byte order mark that the n bytes at p start with, or 0 if there is none. */
static inline size_t utf8_bom_len(const void *p, size_t n)
{
	const size_t len = sizeof UTF8_BOM - 1;
	return n >= len && memcmp(p, UTF8_BOM, len) == 0 ? len : 0;
}

static inline struct rt_slice utf8_without_bom(struct rt_slice text)
{
	size_t len = utf8_bom_len(text.p, text.len);
	return len > 0 ? rt_slice_of(text.p + len, text.len - len) : text;
}

/* The same as utf8_decode, without the code point. */
static inline size_t utf8_len(const uint8_t *p, size_t n)
{
	uint32_t point;
	return utf8_decode(p, n, &point);
}

/* Whether all n bytes are UTF-8. */
static inline bool utf8_valid(const void *p, size_t n)
{
	for (size_t at = 0, len; at < n; at += len) {
		len = utf8_len((const uint8_t *)p + at, n - at);
		if (len == 0)
			return false;
	}
	return true;
}

#endif
