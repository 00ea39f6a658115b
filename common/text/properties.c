#include "common/text/properties.h"

#include "common/text/utf8.h"
#include "schema/runtime/rt_hex.h"

static bool is_blank(uint8_t c) { return c == ' ' || c == '\t' || c == '\f'; }
static bool is_eol(uint8_t c) { return c == '\n' || c == '\r'; }

void properties_init(struct properties *r, struct rt_slice text, size_t max_bytes)
{
	*r = (struct properties){ .p = text.p, .end = text.p, .line = 1 };
	if (text.len > 0)
		r->end += text.len;
	rt_buf_init(&r->key, max_bytes);
	rt_buf_init(&r->value, max_bytes);
}

void properties_done(struct properties *r)
{
	rt_buf_done(&r->key);
	rt_buf_done(&r->value);
}

static void skip_blanks(struct properties *r)
{
	while (r->p != r->end && is_blank(*r->p))
		r->p++;
}

static void skip_eol(struct properties *r)
{
	if (*r->p == '\r' && r->end - r->p > 1 && r->p[1] == '\n')
		r->p++;
	r->p++;
	r->line++;
}

/* Skips empty lines and comments; false at the end of the text. */
static bool find_line(struct properties *r)
{
	while (r->p != r->end) {
		/* Any line may have a byte order mark, because files get concatenated. */
		r->p += utf8_bom_len(r->p, (size_t)(r->end - r->p));
		skip_blanks(r);
		if (r->p == r->end)
			break;
		if (*r->p != '#' && *r->p != '!' && !is_eol(*r->p))
			return true;
		while (r->p != r->end && !is_eol(*r->p))
			r->p++;
		if (r->p != r->end)
			skip_eol(r);
	}
	return false;
}

static bool read_hex4(struct properties *r, uint32_t *ret)
{
	uint8_t unit[2];
	if (r->end - r->p < 4 || !rt_hex_decode(r->p, sizeof unit, unit))
		return false;
	r->p += 4;
	*ret = (uint32_t)unit[0] << 8 | unit[1];
	return true;
}

/* The digits of \uXXXX. A surrogate pair is one character. */
static bool read_unicode(struct properties *r, struct rt_buf *out)
{
	uint32_t c, low;
	if (!read_hex4(r, &c))
		return false;
	if (c >= 0xd800 && c < 0xe000) {
		if (c >= 0xdc00 || r->end - r->p < 6 || r->p[0] != '\\' || r->p[1] != 'u')
			return false;
		r->p += 2;
		if (!read_hex4(r, &low) || low < 0xdc00 || low >= 0xe000)
			return false;
		c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
	}
	if (c < 0x80) {
		rt_buf_char(out, (char)c);
		return true;
	}
	static const uint8_t lead[] = { 0, 0xc0, 0xe0, 0xf0 };
	unsigned tail = c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
	rt_buf_char(out, (char)(lead[tail] | c >> (6 * tail)));
	while (tail-- > 0)
		rt_buf_char(out, (char)(0x80 | (c >> (6 * tail) & 0x3f)));
	return true;
}

/* What follows a backslash; false for a bad \u. */
static bool read_escape(struct properties *r, struct rt_buf *out)
{
	if (r->p == r->end) /* Java drops a lone backslash at the very end */
		return true;
	if (is_eol(*r->p)) {
		skip_eol(r);
		skip_blanks(r);
		return true;
	}
	uint8_t c = *r->p++;
	if (c == 'u')
		return read_unicode(r, out);
	static const char from[] = "tnrf", to[] = "\t\n\r\f";
	const char *at = memchr(from, c, sizeof from - 1);
	rt_buf_char(out, (char)(at != NULL ? to[at - from] : c));
	return true;
}

/* Reads a key or a value to its end, even after an error, so that the next line can be read. */
static void read_part(struct properties *r, struct rt_buf *out, struct property *inout)
{
	bool key = out == &r->key;
	rt_buf_clear(out);
	while (r->p != r->end && !is_eol(*r->p)) {
		uint8_t c = *r->p;
		if (key && (c == '=' || c == ':' || is_blank(c)))
			break;
		r->p++;
		if (c != '\\') {
			rt_buf_char(out, (char)c);
		} else if (!read_escape(r, out) && inout->error == PROPERTY_OK) {
			inout->error = PROPERTY_BAD_ESCAPE;
			inout->line = r->line;
		}
	}
	if (out->overflow && inout->error == PROPERTY_OK)
		inout->error = PROPERTY_TOO_LONG;
}

static struct rt_slice trimmed(const struct rt_buf *b)
{
	const uint8_t *p = b->p;
	size_t len = b->len;
	while (len > 0 && is_blank(p[len - 1]))
		len--;
	while (len > 0 && is_blank(*p)) {
		p++;
		len--;
	}
	return rt_slice_of(p, len);
}

bool properties_next(struct properties *r, struct property *ret)
{
	if (!find_line(r))
		return false;
	*ret = (struct property){ .line = r->line };
	read_part(r, &r->key, ret);
	skip_blanks(r);
	if (r->p != r->end && (*r->p == '=' || *r->p == ':')) {
		r->p++;
		skip_blanks(r);
	}
	read_part(r, &r->value, ret);
	ret->key = rt_slice_of(r->key.p, r->key.len);
	ret->value = trimmed(&r->value);
	ret->untrimmed = rt_slice_of(r->value.p, r->value.len);
	return true;
}
