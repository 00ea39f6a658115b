#include "common/text/key_path.h"

#include "common/text/path.h"
#include "schema/runtime/rt_hex.h"

#define KEY_MARK '='
#define ESCAPE '%'
#define ESCAPE_BYTES 3u

static bool is_dots(struct rt_slice s) { return rt_slice_is(s, ".") || rt_slice_is(s, ".."); }

/* What decides whether a byte of a segment is escaped, beside the byte itself. */
struct segment {
	struct rt_slice bytes;
	bool is_directory;
	bool is_reserved; /* it would be mistaken for a name with another meaning */
};

static struct segment segment_of(struct rt_slice bytes, bool is_directory, bool shadows_unslashed)
{
	bool is_reserved =
		is_directory &&
		(is_dots(bytes) || (shadows_unslashed && rt_slice_is(bytes, KEY_UNSLASHED_NAME)));
	return (struct segment){ bytes, is_directory, is_reserved };
}

/* The length of the character at `at` if it stands for itself in a name, and 0 if its first byte is escaped. */
static uint32_t plain_bytes(const struct segment *s, uint32_t at)
{
	ASSERT(s->bytes.p != NULL);
	uint8_t c = s->bytes.p[at];
	if (c == ESCAPE || s->is_reserved ||
		(c == KEY_MARK && s->is_directory && at + 1 == s->bytes.len))
		return 0;
	return c > 0x1f && c < 0x7f ? 1 : path_char_bytes(s->bytes.p + at, s->bytes.len - at);
}

static void put_name(const struct segment *s, struct rt_buf *out)
{
	uint32_t from = 0;
	rt_buf_put(out, "/", 1);
	for (uint32_t at = 0; at < s->bytes.len;) {
		uint32_t plain = plain_bytes(s, at);
		at += plain;
		if (plain > 0)
			continue;
		rt_buf_put(out, s->bytes.p + from, at - from);
		rt_hex_percent(out, s->bytes.p[at]);
		from = ++at;
	}
	if (from < s->bytes.len)
		rt_buf_put(out, s->bytes.p + from, s->bytes.len - from);
	if (!s->is_directory)
		rt_buf_char(out, KEY_MARK);
	else if (s->bytes.len == 0)
		rt_buf_char(out, ESCAPE);
}

/* Returns what follows the key's last slash. */
static struct rt_slice put_directories(
	struct key_root root, struct rt_slice key, struct rt_buf *out)
{
	bool is_top = root.is_slashed && key.len > 0 && key.p[0] == '/';
	rt_buf_slice(out, root.path);
	if (is_top)
		key = rt_slice_of(key.p + 1, key.len - 1);
	else if (root.is_slashed)
		rt_buf_str(out, "/" KEY_UNSLASHED_NAME);
	for (const uint8_t *slash; key.len > 0 && (slash = memchr(key.p, '/', key.len)) != NULL;) {
		uint32_t len = (uint32_t)(slash - key.p);
		struct segment s = segment_of(rt_slice_of(key.p, len), true, is_top);
		put_name(&s, out);
		key = rt_slice_of(slash + 1, key.len - len - 1);
		is_top = false;
	}
	return key;
}

void key_directory_path(struct key_root root, struct rt_slice key, struct rt_buf *out)
{
	(void)put_directories(root, key, out);
}

void key_path(struct key_root root, struct rt_slice key, struct rt_buf *out)
{
	struct segment last = segment_of(put_directories(root, key, out), false, false);
	put_name(&last, out);
}

static int hex_value(uint8_t c) { return c < 'a' ? rt_hex_value(c) : -1; }

/* Accepts more than put_name writes, except for a slash. */
static bool unescape(struct rt_slice name, struct rt_buf *out)
{
	for (uint32_t at = 0; at < name.len;) {
		const uint8_t *escape = memchr(name.p + at, ESCAPE, name.len - at);
		uint32_t end = escape != NULL ? (uint32_t)(escape - name.p) : name.len;
		rt_buf_put(out, name.p + at, end - at);
		if (escape == NULL)
			break;
		if (name.len - end < ESCAPE_BYTES)
			return false;
		int high = hex_value(escape[1]), low = hex_value(escape[2]);
		if (high < 0 || low < 0 || high * 16 + low == '/')
			return false;
		rt_buf_char(out, (char)(high * 16 + low));
		at = end + ESCAPE_BYTES;
	}
	return true;
}

/* Whether the name is the one way to write the segment, given that it unescapes to it. */
static bool is_canonical(struct rt_slice name, const struct segment *s)
{
	uint32_t in_name = 0;
	for (uint32_t at = 0; at < s->bytes.len;) {
		uint32_t plain = plain_bytes(s, at);
		if (plain > 0 ? memchr(name.p + in_name, ESCAPE, plain) != NULL
			      : name.p[in_name] != ESCAPE)
			return false;
		at += plain > 0 ? plain : 1;
		in_name += plain > 0 ? plain : ESCAPE_BYTES;
	}
	return true;
}

static enum key_path_kind take_name(struct rt_slice name, bool is_top, struct rt_buf *out)
{
	if (name.len == 0)
		return KEY_PATH_INVALID;
	bool is_directory = name.p[name.len - 1] != KEY_MARK;
	if (!is_directory || rt_slice_is(name, "%"))
		name.len--;
	size_t from = out->len;
	if (!unescape(name, out) || out->overflow)
		return KEY_PATH_INVALID;
	if (out->len > from) {
		ASSERT(out->p != NULL);
		struct segment s = segment_of(
			rt_slice_of(out->p + from, out->len - from), is_directory, is_top);
		if (!is_canonical(name, &s))
			return KEY_PATH_INVALID;
	}
	if (is_directory)
		rt_buf_char(out, '/');
	return is_directory ? KEY_PATH_DIRECTORY : KEY_PATH_KEY;
}

enum key_path_kind key_of_path(struct key_root root, struct rt_slice path, struct rt_buf *out)
{
	if (root.path.len <= 1 || !path_is_within(path, root.path))
		return KEY_PATH_INVALID;
	struct rt_slice rest = rt_slice_of(path.p + root.path.len, path.len - root.path.len);
	const struct rt_slice unslashed = rt_slice_str("/" KEY_UNSLASHED_NAME);
	bool is_unslashed = root.is_slashed && path_is_within(rest, unslashed);
	bool is_top = root.is_slashed && !is_unslashed;
	size_t start = out->len;
	if (is_unslashed)
		rest = rt_slice_of(rest.p + unslashed.len, rest.len - unslashed.len);
	if (is_top)
		rt_buf_char(out, '/');
	enum key_path_kind kind = KEY_PATH_DIRECTORY;
	for (uint32_t at = 0; at < rest.len; is_top = false) {
		const uint8_t *slash = memchr(rest.p + at + 1, '/', rest.len - at - 1);
		uint32_t end = slash != NULL ? (uint32_t)(slash - rest.p) : rest.len;
		if (kind != KEY_PATH_DIRECTORY)
			return KEY_PATH_INVALID;
		kind = take_name(rt_slice_of(rest.p + at + 1, end - at - 1), is_top, out);
		at = end;
	}
	bool is_empty = out->len == start;
	if (out->overflow || (kind == KEY_PATH_KEY && is_empty) ||
		(is_unslashed && !is_empty && out->p[start] == '/'))
		return KEY_PATH_INVALID;
	return kind;
}

bool key_path_is_reserved(struct rt_slice root, struct rt_slice path)
{
	if (!path_is_within(path, root))
		return false;
	struct rt_slice rest = rt_slice_of(path.p + root.len, path.len - root.len);
	return path_is_within(rest, rt_slice_str("/" KEY_LEASES_NAME)) ||
	       path_is_within(rest, rt_slice_str("/" KEY_DELAYS_NAME));
}

/* etcd's locks print the id with Go's %x, which may have a sign. */
int64_t key_path_lease(struct rt_slice path)
{
	enum { DIGITS_MAX = 16 };
	uint32_t at = (uint32_t)(path_last_slash(path) + 1);
	bool is_negative = at < path.len && path.p[at] == '-';
	at += is_negative;
	if (at == path.len || path.len - at > DIGITS_MAX + 1 || path.p[at] == '0' ||
		path.p[path.len - 1] != '=')
		return 0;
	uint64_t id = 0;
	for (; at + 1 < path.len; at++) {
		int digit = rt_hex_value(path.p[at]);
		if (digit < 0)
			return 0;
		id = id << 4 | (uint64_t)digit;
	}
	return (int64_t)(is_negative ? -id : id);
}

void key_delay_path(struct rt_slice root, struct rt_slice path, struct rt_buf *out)
{
	rt_buf_slice(out, root);
	rt_buf_str(out, "/" KEY_DELAYS_NAME "/");
	for (uint32_t i = root.len + 1; i < path.len; i++) {
		if (path.p[i] == '/')
			rt_buf_str(out, KEY_DELAY_SLASH);
		else
			rt_buf_put(out, path.p + i, 1);
	}
}
