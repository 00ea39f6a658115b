#include "common/text/base64.h"

#include <openssl/evp.h>

/* OpenSSL ends its output with a NUL, for which `out` may have no space. */
enum { CHUNK_BYTES = 768, CHUNK_CHARS = CHUNK_BYTES / 3 * 4 };

void base64_encode(struct rt_buf *out, struct rt_slice bytes)
{
	uint8_t text[CHUNK_CHARS + 1];
	for (size_t at = 0; at < bytes.len; at += CHUNK_BYTES) {
		size_t len = bytes.len - at < CHUNK_BYTES ? bytes.len - at : CHUNK_BYTES;
		rt_buf_put(out, text, (size_t)EVP_EncodeBlock(text, bytes.p + at, (int)len));
	}
}

static bool is_digit(uint8_t c)
{
	return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') ||
	       c == '+' || c == '/';
}

/* OpenSSL's decoder skips blanks, takes padding anywhere and counts it as data, so the text is checked first. */
bool base64_decode(struct rt_buf *out, struct rt_slice text)
{
	size_t padding = 0;
	while (padding < 2 && padding < text.len && text.p[text.len - 1 - padding] == '=')
		padding++;
	if (text.len % 4 != 0)
		return false;
	for (size_t i = 0; i < text.len - padding; i++)
		if (!is_digit(text.p[i]))
			return false;
	uint8_t bytes[CHUNK_BYTES];
	for (size_t at = 0; at < text.len; at += CHUNK_CHARS) {
		bool is_last = text.len - at <= CHUNK_CHARS;
		int len = EVP_DecodeBlock(
			bytes, text.p + at, is_last ? (int)(text.len - at) : CHUNK_CHARS);
		if (len < 0)
			return false;
		rt_buf_put(out, bytes, (size_t)len - (is_last ? padding : 0));
	}
	return !out->overflow;
}

bool base64_decode_lenient(struct rt_buf *out, struct rt_slice text)
{
	if (base64_decode(out, text) || out->overflow)
		return !out->overflow;
	uint8_t strict[CHUNK_CHARS];
	size_t len = 0;
	for (const uint8_t *c = text.p; c < text.p + text.len; c++) {
		if (*c == '\r' || *c == '\n')
			continue;
		if (len == sizeof strict) {
			if (strict[len - 1] == '=' || !base64_decode(out, rt_slice_of(strict, len)))
				return false;
			len = 0;
		}
		strict[len++] = *c == '-' ? '+' : *c == '_' ? '/' : *c;
	}
	while (len % 4 != 0)
		strict[len++] = '=';
	return base64_decode(out, rt_slice_of(strict, len));
}
