/* Text and JSON through one buffer. */
#include "tools/pando/cli/out.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#include "common/text/base64.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/text.h"

enum { PACE_BYTES = 64 << 10 };

void out_init(struct out *o, int fd)
{
	const char *term = getenv("TERM");
	*o = (struct out){ .fd = fd, .terminal = fd >= 0 && isatty(fd) == 1 };
	o->colours = o->terminal && getenv("NO_COLOR") == NULL && term != NULL &&
		     strcmp(term, "dumb") != 0;
	rt_buf_init(&o->buf, SIZE_MAX / 4);
}

void out_init_pipe(struct out *o, int fd)
{
	out_init(o, fd);
	o->may_lag = fcntl(fd, F_SETFL, O_NONBLOCK) == 0;
}

void out_done(struct out *o)
{
	out_flush(o);
	rt_buf_done(&o->buf);
}

/* The length of the character at p if a terminal shows it as text, else 0. A lone CR would overwrite the line. */
static size_t harmless_len(const uint8_t *p, size_t n)
{
	size_t len = utf8_len(p, n);
	if (p[0] == '\r')
		return n > 1 && p[1] == '\n';
	return text_printable(p, len) && text_deceptive(p, len) == 0 ? len : 0;
}

/* Escapes the control characters among the bytes that were added since the last call. */
static void escape_controls(struct out *o)
{
	size_t at = o->checked;
	for (size_t len; o->terminal && at < o->buf.len; at += len) {
		if ((len = harmless_len(o->buf.p + at, o->buf.len - at)) == 0)
			break;
	}
	if (o->terminal && at < o->buf.len) {
		size_t n = o->buf.len - at;
		uint8_t *rest = memcpy(rt_alloc(n), o->buf.p + at, n);
		o->buf.len = at;
		for (size_t i = 0, len; i < n; i += len) {
			if ((len = harmless_len(rest + i, n - i)) > 0) {
				out_bytes(o, rest + i, len);
			} else if (text_deceptive(rest + i, len = utf8_len(rest + i, n - i)) != 0) {
				out_fmt(o, "\\u%04x", text_deceptive(rest + i, len)); /* valid in JSON too */
			} else {
				out_fmt(o, "\\x%02x", rest[i]);
				len = 1;
			}
		}
		rt_free(rest);
	}
	o->checked = o->buf.len;
}

void out_control(struct out *o, const char *sequence)
{
	escape_controls(o);
	out_str(o, sequence);
	o->checked = o->buf.len;
}

void out_discard(struct out *o)
{
	rt_buf_clear(&o->buf);
	o->checked = o->sent = 0;
}

int out_flush(struct out *o)
{
	escape_controls(o);
	while (o->fd >= 0 && o->error == 0 && o->sent < o->buf.len) {
		ssize_t n = write(o->fd, o->buf.p + o->sent, o->buf.len - o->sent);
		if (n >= 0)
			o->sent += (size_t)n;
		else if (errno == EAGAIN && o->may_lag)
			return 0;
		else if (errno != EINTR)
			o->error = errno;
	}
	if (o->fd >= 0)
		out_discard(o);
	return o->error != 0 ? -1 : 0;
}

int out_pace(struct out *o)
{
	return o->buf.len >= PACE_BYTES ? out_flush(o) : o->error != 0 ? -1 : 0;
}

void out_str(struct out *o, const char *s) { rt_buf_str(&o->buf, s); }
void out_bytes(struct out *o, const void *p, size_t n) { rt_buf_put(&o->buf, p, n); }
void out_char(struct out *o, char c) { rt_buf_char(&o->buf, c); }

void out_fmt(struct out *o, const char *fmt, ...)
{
	va_list ap, again;
	va_start(ap, fmt);
	va_copy(again, ap);
	int n = vsnprintf(NULL, 0, fmt, ap);
	if (n > 0) {
		char *to = (char *)rt_buf_grow(&o->buf, (size_t)n + 1);
		vsnprintf(to, (size_t)n + 1, fmt, again);
		o->buf.len--; /* the terminator */
	}
	va_end(again);
	va_end(ap);
}

void out_colour(struct out *o, enum colour c)
{
	static const char *const codes[] = { "\033[0m", "\033[2m", "\033[1m", "\033[1;34m",
		"\033[32m", "\033[33m", "\033[31m" };
	if (o->colours)
		out_control(o, codes[c]);
}

void out_in(struct out *o, enum colour c, const char *s)
{
	out_colour(o, c);
	out_str(o, s);
	out_colour(o, PLAIN);
}

void out_wrap(struct out *o, bool wrap) { out_control(o, wrap ? "\033[?7h" : "\033[?7l"); }

int out_known_columns(const struct out *o)
{
	struct winsize w;
	if (o->terminal && ioctl(o->fd, TIOCGWINSZ, &w) == 0 && w.ws_col > 0)
		return w.ws_col;
	return 0;
}

int out_columns(const struct out *o) { return out_known_columns(o) ?: 80; }

int out_rows(const struct out *o)
{
	struct winsize w;
	return o->terminal && ioctl(o->fd, TIOCGWINSZ, &w) == 0 && w.ws_row > 0 ? w.ws_row : 24;
}

static void hex_line(struct out *o, const uint8_t *p, size_t n, size_t offset)
{
	out_colour(o, DIM);
	out_fmt(o, "%08zx ", offset);
	out_colour(o, PLAIN);
	for (size_t i = 0; i < 16; i++) {
		if (i < n)
			out_fmt(o, "%s%02x", i == 8 ? "  " : " ", p[i]);
		else
			out_str(o, i == 8 ? "    " : "   ");
	}
	out_str(o, "  |");
	for (size_t i = 0; i < n; i++)
		out_char(o, p[i] >= 0x20 && p[i] < 0x7f ? (char)p[i] : '.');
	out_str(o, "|\n");
}

void out_data(struct out *o, const void *p, size_t n)
{
	if (p == NULL) {
		out_in(o, DIM, "null");
		out_char(o, '\n');
	} else if (text_printable(p, n)) {
		out_bytes(o, p, n);
		if (n == 0 || ((const char *)p)[n - 1] != '\n')
			out_char(o, '\n');
	} else {
		for (size_t at = 0; at < n && out_pace(o) == 0; at += 16)
			hex_line(o, (const uint8_t *)p + at, n - at < 16 ? n - at : 16, at);
	}
}

void out_shown(struct out *o, const char *p, size_t n)
{
	for (size_t i = 0; i < n;) {
		size_t len = utf8_len((const uint8_t *)p + i, n - i);
		if (len > 0 && text_printable(p + i, len) && (uint8_t)p[i] >= 0x20) {
			out_bytes(o, p + i, len);
			i += len;
		} else {
			out_fmt(o, "\\x%02x", (uint8_t)p[i++]);
		}
	}
}

void out_name(struct out *o, const char *s) { out_shown(o, s, strlen(s)); }

size_t out_width(const char *s)
{
	size_t width = 0;
	mbstate_t state = { 0 };
	for (size_t left = strlen(s); left > 0;) {
		wchar_t c;
		size_t n = mbrtowc(&c, s, left, &state);
		if (n == 0 || n > left) {
			n = 1;
			c = L'?';
			state = (mbstate_t){ 0 };
		}
		int w = text_deceptive(s, n) != 0 ? 6 : wcwidth(c);
		width += w >= 0 ? (size_t)w : 4;
		s += n;
		left -= n;
	}
	return width;
}

void out_names(struct out *o, const char *const *names, size_t n)
{
	size_t widest = 0, room = (size_t)out_columns(o);
	size_t *widths = rt_calloc(n, sizeof *widths);
	for (size_t i = 0; i < n; i++) {
		widths[i] = out_width(names[i]);
		widest = widths[i] > widest ? widths[i] : widest;
	}
	size_t across = widest + 2 > room ? 1 : (room + 2) / (widest + 2);
	size_t down = (n + across - 1) / across;
	for (size_t row = 0; row < down; row++) {
		for (size_t i = row; i < n; i += down) {
			out_shown(o, names[i], strlen(names[i]));
			if (i + down < n)
				out_fmt(o, "%*s", (int)(widest + 2 - widths[i]), "");
		}
		out_char(o, '\n');
		if (out_pace(o) != 0)
			break;
	}
	rt_free(widths);
}

/* ---- JSON ---- */

static void separate(struct out *o)
{
	if (o->comma)
		out_char(o, ',');
	o->comma = true;
}

void js_open(struct out *o, char bracket)
{
	separate(o);
	out_char(o, bracket);
	o->comma = false;
}

void js_close(struct out *o, char bracket)
{
	out_char(o, bracket);
	o->comma = true;
}

void js_end(struct out *o)
{
	out_char(o, '\n');
	o->comma = false;
}

/* What needs no escape goes in runs. */
static void quoted(struct out *o, const uint8_t *p, size_t n)
{
	out_char(o, '"');
	for (size_t i = 0, from = 0; i <= n;) {
		size_t len = i < n ? utf8_len(p + i, n - i) : 0;
		/* DEL and U+0080 to U+009F: valid in JSON, but a terminal acts on them */
		bool control = o->terminal && len > 0 && p[i] >= 0x7f &&
			       !text_printable(p + i, len);
		if (!control &&
			(len > 1 || (len == 1 && p[i] >= 0x20 && p[i] != '"' && p[i] != '\\'))) {
			i += len;
			continue;
		}
		out_bytes(o, p + from, i - from);
		if (i == n)
			break;
		if (len == 0)
			out_str(o, "\xef\xbf\xbd");
		else if (control)
			out_fmt(o, "\\u%04x", p[i += len - 1]);
		else if (p[i] == '\n')
			out_str(o, "\\n");
		else if (p[i] >= 0x20)
			out_fmt(o, "\\%c", p[i]);
		else
			out_fmt(o, "\\u%04x", p[i]);
		from = ++i;
	}
	out_char(o, '"');
}

void js_key(struct out *o, const char *key)
{
	separate(o);
	quoted(o, (const uint8_t *)key, strlen(key));
	out_char(o, ':');
	o->comma = false;
}

void js_text(struct out *o, const char *p, size_t n)
{
	separate(o);
	quoted(o, (const uint8_t *)p, n);
}

void js_str(struct out *o, const char *s)
{
	if (s == NULL)
		js_null(o);
	else
		js_text(o, s, strlen(s));
}

void js_i64(struct out *o, int64_t v)
{
	separate(o);
	rt_buf_i64(&o->buf, v);
}

void js_bool(struct out *o, bool v)
{
	separate(o);
	out_str(o, v ? "true" : "false");
}

void js_null(struct out *o)
{
	separate(o);
	out_str(o, "null");
}

void js_real(struct out *o, double v, int digits)
{
	separate(o);
	out_fmt(o, "%.*f", digits, v);
}

void js_data(struct out *o, const char *key, const void *p, size_t n)
{
	if (p == NULL) {
		js_key(o, key);
		js_null(o);
	} else if (utf8_valid(p, n)) {
		js_key(o, key);
		js_text(o, p, n);
	} else {
		separate(o);
		out_fmt(o, "\"%s64\":\"", key);
		base64_encode(&o->buf, rt_slice_of(p, n));
		out_char(o, '"');
	}
}

void js_put_str(struct out *o, const char *key, const char *s)
{
	js_key(o, key);
	js_str(o, s);
}

void js_put_i64(struct out *o, const char *key, int64_t v)
{
	js_key(o, key);
	js_i64(o, v);
}

void js_put_bool(struct out *o, const char *key, bool v)
{
	js_key(o, key);
	js_bool(o, v);
}
