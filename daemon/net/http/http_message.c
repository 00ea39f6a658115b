#include "daemon/net/http/http_message.h"

#include <stdcountof.h>
#include <strings.h>

#include "daemon/base/minmax.h"
#include "daemon/net/http/http_parse.h"
#include "schema/runtime/rt_hex.h"

#define VERSION " HTTP/1." /* and a digit */
#define USUAL_HEAD_BYTES 256u

void http_message_init(struct http_message *m, size_t max_head_bytes, size_t max_body_bytes)
{
	*m = (struct http_message){ .method = "", .target = "", .max_head_bytes = max_head_bytes };
	rt_buf_init(&m->head, SIZE_MAX);
	rt_buf_init(&m->line, SIZE_MAX);
	rt_buf_init(&m->body, max_body_bytes);
}

void http_message_done(struct http_message *m)
{
	rt_buf_done(&m->head);
	rt_buf_done(&m->line);
	rt_buf_done(&m->body);
}

/* ---- Text ---- */

static bool is_blank(uint8_t c) { return c == ' ' || c == '\t'; }

/* The text from `at` on, without blanks at either end. */
static struct rt_slice trimmed(struct rt_slice text, size_t at)
{
	while (at < text.len && is_blank(text.p[at]))
		at++;
	while (at < text.len && is_blank(text.p[text.len - 1]))
		text.len--;
	return rt_slice_of(text.p + at, text.len - at);
}

/* The length of the token with which the line begins, if `end` follows it; else 0. */
static size_t token_before(struct rt_slice line, uint8_t end)
{
	for (size_t at = 0; at < line.len; at++) {
		uint8_t c = line.p[at], lower = c | 0x20;
		if ((lower < 'a' || lower > 'z') && strchr("-0123456789!#$%&'*+.^_`|~", c) == NULL)
			return c == end ? at : 0;
	}
	return 0;
}

/* Reads the digits at the start, and returns how many there are; 0 also for an absurd number. */
static size_t read_number(struct rt_slice text, int base, uint64_t *inout)
{
	size_t at = 0;
	for (; at < text.len; at++) {
		int digit = rt_hex_value(text.p[at]);
		if (digit < 0 || digit >= base)
			break;
		if (*inout >> 56 != 0)
			return 0;
		*inout = *inout * (uint64_t)base + (uint64_t)digit;
	}
	return at;
}

/* ---- The head. Each step returns what is wrong, or NULL. ---- */

static void keep(struct http_message *m, struct rt_slice text)
{
	rt_buf_slice(&m->head, text);
	rt_buf_put(&m->head, "", 1);
}

static const char *after(const char *text) { return text + strlen(text) + 1; }

/* The value of the next header of that name, from the header at offset *inout_at on. */
static const char *next_header(const struct http_message *m, const char *name, size_t *inout_at)
{
	while (*inout_at < m->head.len) {
		const char *field = (const char *)m->head.p + *inout_at, *value = after(field);
		*inout_at += (size_t)(after(value) - field);
		if ((field[0] | 0x20) == (name[0] | 0x20) && strcasecmp(field, name) == 0)
			return value;
	}
	return NULL;
}

const char *http_message_header(const struct http_message *m, const char *name)
{
	size_t at = m->fields_at;
	return next_header(m, name, &at);
}

static const char *take_request_line(struct http_message *m, struct rt_slice line)
{
	static const char wrong[] = "the request does not begin with METHOD TARGET HTTP/1.1";
	size_t method = token_before(line, ' '), version = strlen(VERSION) + 1;
	line = trimmed(line, 0);
	if (method == 0 || line.len < method + 2 + version)
		return wrong;
	uint8_t minor = line.p[line.len - 1];
	if (memcmp(line.p + line.len - version, VERSION, version - 1) != 0 || minor < '0' ||
		minor > '9')
		return wrong;
	m->is_1_0 = minor == '0';
	(void)rt_buf_reserve(&m->head, USUAL_HEAD_BYTES);
	keep(m, rt_slice_of(line.p, method));
	keep(m, rt_slice_of(line.p + method + 1, line.len - method - 1 - version));
	m->fields_at = m->head.len;
	return NULL;
}

static const char *take_header(struct http_message *m, struct rt_slice line)
{
	/* A folded line continues the last value after a blank, which no header of the framing accepts. */
	if (is_blank(line.p[0]) && m->head.len > m->fields_at) {
		m->head.p[m->head.len - 1] = ' ';
		keep(m, trimmed(line, 0));
		return NULL;
	}
	size_t name = token_before(line, ':');
	if (name == 0)
		return "a header does not begin with a name and a colon";
	keep(m, rt_slice_of(line.p, name));
	keep(m, trimmed(line, name + 1));
	return NULL;
}

static void expect_data(struct http_message *m, enum http_phase if_none)
{
	m->phase = m->data_left > m->body.max - m->body.len ? HTTP_PHASE_TOO_LARGE
		   : m->data_left > 0                       ? HTTP_PHASE_DATA
							    : if_none;
}

static const char *begin_body(struct http_message *m, const char *length, const char *coding)
{
	m->chunked = coding != NULL;
	if (m->chunked && (length != NULL || strcasecmp(coding, "chunked") != 0))
		return "Transfer-Encoding must be chunked, and excludes Content-Length";
	if (length != NULL &&
		(*length == '\0' ||
			length[read_number(rt_slice_str(length), 10, &m->data_left)] != '\0'))
		return "Content-Length is not a plausible number";
	if ((m->chunked || m->data_left > 0) && http_is_listed(m->method, "HEAD TRACE CONNECT"))
		return "this method takes no body";
	expect_data(m, m->chunked ? HTTP_PHASE_CHUNK_SIZE : HTTP_PHASE_COMPLETE);
	if (m->phase == HTTP_PHASE_DATA)
		m->body.max = m->data_left; /* so that its memory is not rounded up */
	return NULL;
}

static const char *end_head(struct http_message *m)
{
	static const char *const single[] = { "Content-Length", "Transfer-Encoding", "Host",
		"Origin", "Authorization" };
	const char *values[countof(single)];
	m->method = (const char *)m->head.p;
	m->target = after(m->method);
	for (size_t i = 0; i < countof(single); i++) {
		size_t at = m->fields_at;
		values[i] = next_header(m, single[i], &at);
		if (next_header(m, single[i], &at) != NULL)
			return "a header that may appear only once is repeated";
	}
	const char *length = values[0], *coding = values[1];
	const char *options = http_message_header(m, "Connection");
	if (options == NULL)
		options = "";
	/* A proxy that speaks HTTP/1.0 knows no chunks, and would see another request in them. */
	m->keeps_alive = !http_is_listed("close", options) &&
			 (!m->is_1_0 || (coding == NULL && http_is_listed("keep-alive", options)));
	return begin_body(m, length, coding);
}

/* ---- Lines ---- */

/* Proxies disagree on where an extension with a control character or a bare LF ends. */
static const char *take_chunk_size(struct http_message *m, struct rt_slice line, bool has_cr)
{
	size_t digits = read_number(line, 16, &m->data_left);
	struct rt_slice extensions = trimmed(line, digits);
	bool good = digits > 0 && (extensions.len == 0 || (extensions.p[0] == ';' && has_cr));
	for (size_t i = 0; i < extensions.len; i++)
		good &= extensions.p[i] >= ' ' || extensions.p[i] == '\t';
	expect_data(m, HTTP_PHASE_TRAILER);
	return good ? NULL : "a chunk does not begin with a plausible size";
}

static const char *take_line(struct http_message *m, struct rt_slice line, bool has_cr)
{
	if (memchr(line.p, '\0', line.len) != NULL || memchr(line.p, '\r', line.len) != NULL)
		return "a line of the request contains a NUL or a carriage return";
	if (m->phase == HTTP_PHASE_CHUNK_SIZE)
		return take_chunk_size(m, line, has_cr);
	if (m->phase == HTTP_PHASE_CHUNK_END) {
		m->phase = HTTP_PHASE_CHUNK_SIZE;
		return line.len > 0 ? "a chunk is longer than its size says" : NULL;
	}
	if (line.len > 0 && m->lines++ > HTTP_HEADERS_MAX)
		return "the request has more than 200 headers";
	if (m->phase == HTTP_PHASE_TRAILER) {
		if (line.len == 0)
			m->phase = HTTP_PHASE_COMPLETE;
		return NULL;
	}
	m->head_bytes += line.len;
	if (line.len == 0) /* also allowed before a request */
		return m->lines > 0 ? end_head(m) : NULL;
	return m->lines == 1 ? take_request_line(m, line) : take_header(m, line);
}

static size_t parse_line(struct http_message *m, struct rt_slice input)
{
	const uint8_t *end = memchr(input.p, '\n', input.len);
	size_t len = end != NULL ? (size_t)(end - input.p) : input.len;
	struct rt_slice line = rt_slice_of(input.p, len);
	if (end == NULL || m->line.len > 0) {
		rt_buf_slice(&m->line, line);
		ASSERT(m->line.p != NULL);
		line = rt_slice_of(m->line.p, m->line.len);
	}
	bool has_cr = line.len > 0 && line.p[line.len - 1] == '\r';
	line.len -= has_cr;
	if (m->phase == HTTP_PHASE_HEAD && m->head_bytes + line.len > m->max_head_bytes)
		m->error = "the request's URL and headers exceed httpMaxHeaderBytes";
	else if (line.len > m->max_head_bytes)
		m->error = "a line of the chunked body exceeds httpMaxHeaderBytes";
	else if (end != NULL)
		m->error = take_line(m, line, has_cr);
	if (m->error != NULL)
		m->phase = HTTP_PHASE_MALFORMED;
	if (end != NULL)
		rt_buf_clear(&m->line);
	return len + (end != NULL);
}

static size_t parse_data(struct http_message *m, struct rt_slice input)
{
	size_t len = min_u64(m->data_left, input.len);
	rt_buf_put(&m->body, input.p, len);
	ASSERT(!m->body.overflow);
	m->data_left -= len;
	if (m->data_left == 0)
		m->phase = m->chunked ? HTTP_PHASE_CHUNK_END : HTTP_PHASE_COMPLETE;
	return len;
}

size_t http_message_parse(struct http_message *m, struct rt_slice input)
{
	ASSERT(m->phase < HTTP_PHASE_COMPLETE);
	enum http_phase until = m->phase == HTTP_PHASE_HEAD ? HTTP_PHASE_DATA : HTTP_PHASE_COMPLETE;
	size_t at = 0;
	while (at < input.len && m->phase < until) {
		struct rt_slice rest = rt_slice_of(input.p + at, input.len - at);
		at += m->phase == HTTP_PHASE_DATA ? parse_data(m, rest) : parse_line(m, rest);
	}
	return at;
}
