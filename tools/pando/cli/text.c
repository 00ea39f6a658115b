/* Words, numbers, UTF-8, times. */
#include "tools/pando/cli/text.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "schema/runtime/rt_mem.h"

/* ---- Words ---- */

size_t words_take(struct words *w, const char *line, size_t len, size_t at, char **to)
{
	char quote = 0, *p = *to;
	for (; at < len; at++) {
		char c = line[at];
		if (quote == 0 && (c == ' ' || c == '\t' || c == '\n' || c == '\r'))
			break;
		if (quote != 0 ? c == quote : c == '\'' || c == '"') {
			quote = quote != 0 ? 0 : c;
			continue;
		}
		bool escapes = quote == 0 || (quote == '"' && at + 1 < len &&
						     (line[at + 1] == '"' || line[at + 1] == '\\'));
		if (c == '\\' && escapes && at + 1 < len)
			c = line[++at];
		*p++ = c;
	}
	*p++ = 0;
	*to = p;
	w->open = quote;
	return at;
}

void words_split(struct words *ret, const char *line, size_t len)
{
	char *to;
	/* every word takes at least one character and one between: the terminators have room */
	*ret = (struct words){ .fresh = true, .last = len };
	ret->text = to = rt_alloc(len + 2);
	ret->word = rt_calloc(len / 2 + 2, sizeof *ret->word);
	for (size_t at = 0; at < len;) {
		if (line[at] == ' ' || line[at] == '\t' || line[at] == '\n' || line[at] == '\r') {
			ret->fresh = true;
			at++;
			continue;
		}
		if (line[at] == '#')
			break;
		ret->fresh = false;
		ret->last = at;
		ret->word[ret->n++] = to;
		at = words_take(ret, line, len, at, &to);
	}
	if (ret->fresh)
		ret->last = len;
}

void words_done(struct words *w)
{
	rt_free(w->text);
	rt_free(w->word);
	rt_free(w->source);
	*w = (struct words){ 0 };
}

/* ---- Numbers ---- */

bool text_number(const char *s, int64_t low, int64_t high, int64_t *ret)
{
	char *end;
	const char *digits = *s == '-' ? s + 1 : s;
	bool hex = digits[0] == '0' && (digits[1] | 32) == 'x';
	if (*digits < '0' || *digits > '9')
		return false;
	errno = 0;
	long long v = strtoll(s, &end, hex ? 16 : 10);
	if (errno != 0 || *end != 0 || v < low || v > high)
		return false;
	*ret = v;
	return true;
}

bool text_size(const char *s, int64_t *ret_bytes)
{
	static const char units[] = "kmg";
	char *end;
	if (*s < '0' || *s > '9')
		return false;
	double v = strtod(s, &end);
	const char *unit = *end != 0 && end[1] == 0 ? strchr(units, tolower((uint8_t)*end)) : NULL;
	if (unit != NULL)
		v *= 1 << 10 * (unit - units + 1);
	if ((*end != 0 && unit == NULL) || !(v < 9e18))
		return false;
	*ret_bytes = (int64_t)v;
	return true;
}

/* ---- UTF-8 ---- */

bool text_printable(const void *p, size_t n)
{
	const uint8_t *b = p;
	for (size_t i = 0; i < n; i++) {
		bool control = b[i] < 0x20 && b[i] != '\n' && b[i] != '\t' && b[i] != '\r';
		/* U+0080 to U+009F are control characters too */
		if (control || b[i] == 0x7f || (b[i] == 0xc2 && i + 1 < n && b[i + 1] < 0xa0))
			return false;
	}
	return utf8_valid(p, n);
}

unsigned text_deceptive(const void *p, size_t n)
{
	for (const uint8_t *b = p; n >= 3; b++, n--) {
		unsigned c = (b[0] & 0x0fu) << 12 | (b[1] & 0x3fu) << 6 | (b[2] & 0x3fu);
		if (utf8_len(b, n) == 3 && (c == 0x200b || (c >= 0x2028 && c <= 0x202e) || c == 0x2060 ||
						   (c >= 0x2066 && c <= 0x2069) || c == 0xfeff))
			return c;
	}
	return 0;
}

/* ---- For people ---- */

void text_time(char *ret, int64_t unix_ms, bool iso)
{
	time_t t = (time_t)(unix_ms / 1000);
	struct tm tm;
	if (iso) {
		gmtime_r(&t, &tm);
		size_t n = strftime(ret, 32, "%Y-%m-%dT%H:%M:%S", &tm);
		snprintf(ret + n, 32 - n, ".%03dZ", (int)(unix_ms % 1000));
	} else {
		localtime_r(&t, &tm);
		strftime(ret, 32, "%Y-%m-%d %H:%M:%S", &tm);
	}
}

void text_bytes(char *ret, uint64_t bytes)
{
	static const char *const units[] = { "bytes", "kB", "MB", "GB", "TB" };
	double v = (double)bytes;
	int unit = 0;
	for (; v >= 1000 && unit < 4; unit++)
		v /= 1000;
	snprintf(ret, 32, unit == 0 || v >= 100 ? "%.0f %s" : "%.1f %s", v, units[unit]);
}

void text_count(char *ret, uint64_t n)
{
	char digits[24];
	int len = snprintf(digits, sizeof digits, "%llu", (unsigned long long)n);
	for (int i = 0; i < len; i++) {
		*ret++ = digits[i];
		if (i + 1 < len && (len - i - 1) % 3 == 0)
			*ret++ = ',';
	}
	*ret = 0;
}

unsigned text_distance(const char *a, const char *b)
{
	enum { MAX = 40 };
	unsigned row[3][MAX + 1];
	size_t la = strlen(a), lb = strlen(b);
	if (la > MAX || lb > MAX)
		return MAX;
	for (size_t j = 0; j <= lb; j++)
		row[0][j] = (unsigned)j;
	for (size_t i = 1; i <= la; i++) {
		unsigned *now = row[i % 3], *before = row[(i + 2) % 3], *two = row[(i + 1) % 3];
		now[0] = (unsigned)i;
		for (size_t j = 1; j <= lb; j++) {
			unsigned best = before[j - 1] + (a[i - 1] != b[j - 1]);
			best = before[j] + 1 < best ? before[j] + 1 : best;
			best = now[j - 1] + 1 < best ? now[j - 1] + 1 : best;
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] &&
				two[j - 2] + 1 < best)
				best = two[j - 2] + 1;
			now[j] = best;
		}
	}
	return row[la % 3][lb];
}

void path_up(char *path)
{
	char *slash = strrchr(path, '/');
	if (slash != NULL)
		slash[slash == path] = 0;
}

char *path_trim(char *path)
{
	for (size_t len = strlen(path); len > 1 && path[len - 1] == '/';)
		path[--len] = 0;
	return path;
}

bool text_session_id(const char *text, int64_t *ret)
{
	char *end;
	if (strncmp(text, "0x", 2) != 0)
		return text_number(text, INT64_MIN, INT64_MAX, ret) && *ret != 0;
	errno = 0;
	*ret = (int64_t)strtoull(text, &end, 16);
	return errno == 0 && *end == 0 && *ret != 0;
}

const char *text_next_server(const char *list, char *ret_server, size_t size)
{
	static const char blanks[] = " \t\r\n";
	list += strspn(list, blanks);
	size_t end = strcspn(list, ",/"), len = end;
	while (len > 0 && strchr(blanks, list[len - 1]) != NULL)
		len--;
	snprintf(ret_server, size, "%.*s", (int)len, list);
	return list[end] == ',' ? list + end + 1 : NULL;
}
