#include "daemon/net/http/http_frame.h"

#include <strings.h>

#define SIZE_DIGITS_MAX 15 /* so that a size fits into evhttp's signed 64 bits */

struct line {
	struct rt_slice text; /* without its end */
	size_t bytes;         /* with it; 0 if the line is not complete */
	bool bare;            /* it ends in LF alone */
};

static struct line first_line(struct rt_slice input)
{
	const uint8_t *end = input.len > 0 ? memchr(input.p, '\n', input.len) : NULL;
	if (end == NULL)
		return (struct line){ .text = input };
	size_t len = (size_t)(end - input.p);
	bool bare = len == 0 || end[-1] != '\r';
	return (struct line){ rt_slice_of(input.p, len - !bare), len + 1, bare };
}

static struct http_piece refuse(const char *error) { return (struct http_piece){ .error = error }; }

static bool starts_with(struct rt_slice text, const char *prefix)
{
	size_t len = strlen(prefix);
	return text.len >= len && strncasecmp((const char *)text.p, prefix, len) == 0;
}

static const char too_many_headers[] = "the request has more than 200 headers";

/* Takes all complete lines at once, up to the empty one. */
static struct http_piece frame_head(struct http_framer *f, struct rt_slice input)
{
	size_t at = 0;
	while (f->phase == HTTP_PHASE_HEAD) {
		struct line line = first_line(rt_slice_of(input.p + at, input.len - at));
		if (line.text.len > f->max_line_bytes)
			return refuse("the request's URL and headers exceed httpMaxHeaderBytes");
		if (line.bytes == 0)
			break;
		if (line.text.len == 0 && f->lines == 0) /* allowed before a request */
			return (struct http_piece){ .consumed = line.bytes };
		if (memchr(line.text.p, '\0', line.text.len) != NULL)
			return refuse("the request's URL or headers contain a NUL");
		if (line.text.len == 0)
			f->phase = f->chunked ? HTTP_PHASE_CHUNK_SIZE : HTTP_PHASE_REST;
		else if (f->lines++ > HTTP_HEADERS_MAX)
			return refuse(too_many_headers);
		/* http_dispatch refuses every other coding than chunked */
		f->chunked |= f->lines > 1 && starts_with(line.text, "Transfer-Encoding:");
		at += line.bytes;
	}
	f->head_bytes += at;
	return (struct http_piece){ .consumed = at, .bytes = rt_slice_of(input.p, at) };
}

static int hex_digit(uint8_t c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	c |= 0x20;
	return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Proxies disagree on where an extension with a control character or a bare LF ends. */
static bool ends_well(struct line line, size_t at)
{
	while (at < line.text.len && (line.text.p[at] == ' ' || line.text.p[at] == '\t'))
		at++;
	if (at == line.text.len)
		return true;
	bool good = line.text.p[at] == ';' && !line.bare;
	for (; good && at < line.text.len; at++)
		good = line.text.p[at] >= ' ' || line.text.p[at] == '\t';
	return good;
}

static struct http_piece frame_size(struct http_framer *f, struct line line)
{
	uint64_t size = 0;
	size_t at = 0;
	for (; at < line.text.len && hex_digit(line.text.p[at]) >= 0; at++) {
		if (size >> (4 * (SIZE_DIGITS_MAX - 1)) != 0)
			return refuse("a chunk's size is impossibly large");
		size = size << 4 | (uint64_t)hex_digit(line.text.p[at]);
	}
	if (at == 0 || !ends_well(line, at))
		return refuse("a chunk does not begin with its size");
	f->chunk_left = size;
	f->phase = size > 0 ? HTTP_PHASE_CHUNK_DATA : HTTP_PHASE_TRAILER;
	char *end = f->size_line + sizeof f->size_line, *start = end;
	*--start = '\n';
	*--start = '\r';
	do
		*--start = "0123456789abcdef"[size & 15];
	while ((size >>= 4) != 0);
	return (struct http_piece){ .consumed = line.bytes,
		.bytes = rt_slice_of(start, (size_t)(end - start)) };
}

static struct http_piece frame_data(struct http_framer *f, struct rt_slice input)
{
	size_t len = f->chunk_left < input.len ? (size_t)f->chunk_left : input.len;
	f->chunk_left -= len;
	if (f->chunk_left == 0)
		f->phase = HTTP_PHASE_CHUNK_END;
	return (struct http_piece){ .consumed = len, .bytes = rt_slice_of(input.p, len) };
}

static struct http_piece frame_chunk_end(struct http_framer *f, struct line line)
{
	if (line.text.len > 0)
		return refuse("a chunk is longer than its size says");
	f->phase = HTTP_PHASE_CHUNK_SIZE;
	return (struct http_piece){ .consumed = line.bytes, .bytes = rt_slice_str("\r\n") };
}

static struct http_piece frame_trailer(struct http_framer *f, struct line line)
{
	if (line.text.len > 0)
		return f->lines++ > HTTP_HEADERS_MAX
			       ? refuse(too_many_headers)
			       : (struct http_piece){ .consumed = line.bytes };
	f->phase = HTTP_PHASE_REST;
	return (struct http_piece){ .consumed = line.bytes, .bytes = rt_slice_str("\r\n") };
}

struct http_piece http_frame(struct http_framer *f, struct rt_slice input)
{
	if (f->phase == HTTP_PHASE_HEAD)
		return frame_head(f, input);
	if (f->phase == HTTP_PHASE_REST)
		return (struct http_piece){ .consumed = input.len, .bytes = input };
	if (f->phase == HTTP_PHASE_CHUNK_DATA)
		return frame_data(f, input);
	struct line line = first_line(input);
	if (line.text.len > f->max_line_bytes)
		return refuse("a line of the chunked body exceeds httpMaxHeaderBytes");
	if (line.bytes == 0)
		return (struct http_piece){ 0 };
	if (f->phase == HTTP_PHASE_CHUNK_SIZE)
		return frame_size(f, line);
	return f->phase == HTTP_PHASE_CHUNK_END ? frame_chunk_end(f, line) : frame_trailer(f, line);
}
