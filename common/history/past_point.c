/* Parsing ZXID|TIME. Time zones are left to the caller, so that this needs neither a clock nor the environment. */
#include <string.h>

#include "common/history/past.h"
#include "common/text/duration.h"

#define SECOND_MS INT64_C(1000)
#define MINUTE_MS (60 * SECOND_MS)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)
#define SPAN_MAX_MS (DAY_MS * 366 * 10000)

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

static bool skip(const char **at, const char *text)
{
	size_t len = strlen(text);
	if (strncmp(*at, text, len) != 0)
		return false;
	*at += len;
	return true;
}

static int digit_value(char c)
{
	if (is_digit(c))
		return c - '0';
	return (c | 32) >= 'a' && (c | 32) <= 'f' ? (c | 32) - 'a' + 10 : 16;
}

static bool read_number(const char **at, int base, int64_t max, int64_t *ret)
{
	const char *start = *at;
	int64_t value = 0;
	for (int digit; (digit = digit_value(**at)) < base; ++*at) {
		if (digit > max || value > (max - digit) / base)
			return false;
		value = value * base + digit;
	}
	*ret = value;
	return *at != start;
}

static bool read_field(const char **at, int digits, int64_t max, int64_t *ret)
{
	int64_t value = 0;
	for (; digits > 0; digits--, ++*at) {
		if (!is_digit(**at))
			return false;
		value = value * 10 + (**at - '0');
	}
	*ret = value;
	return value <= max;
}

/* An optional fraction, in thousandths. Further digits are dropped. */
static bool read_fraction(const char **at, int64_t *ret)
{
	*ret = 0;
	if (!skip(at, "."))
		return true;
	const char *start = *at;
	for (int64_t weight = 100; is_digit(**at); ++*at, weight /= 10)
		*ret += weight * (**at - '0');
	return *at != start;
}

static bool parse_zxid(const char *at, int64_t *ret)
{
	int base = skip(&at, "0x") || skip(&at, "0X") ? 16 : 10;
	return read_number(&at, base, INT64_MAX, ret) && *at == 0;
}

static bool parse_ago(const char *at, int64_t *ret_ms)
{
	skip(&at, "-");
	at = duration_read(at, ret_ms);
	return at != NULL && *ret_ms <= SPAN_MAX_MS && (*at == 0 || strcmp(at, " ago") == 0);
}

static bool parse_unix_time(const char *at, int64_t *ret_ms)
{
	int64_t seconds, ms;
	if (!skip(&at, "@") || !read_number(&at, 10, SPAN_MAX_MS / SECOND_MS, &seconds) ||
		!read_fraction(&at, &ms))
		return false;
	*ret_ms = seconds * SECOND_MS + ms;
	return *at == 0;
}

/* HH:MM[:SS[.fff]] */
static bool read_clock(const char **at, int64_t *ret_ms)
{
	int64_t hour, minute, second = 0, ms = 0;
	if (!read_field(at, is_digit((*at)[0]) && (*at)[1] == ':' ? 1 : 2, 23, &hour) ||
		!skip(at, ":") || !read_field(at, 2, 59, &minute))
		return false;
	if (skip(at, ":") && !(read_field(at, 2, 59, &second) && read_fraction(at, &ms)))
		return false;
	*ret_ms = hour * HOUR_MS + minute * MINUTE_MS + second * SECOND_MS + ms;
	return true;
}

static int64_t leap_years_through(int64_t year) { return year / 4 - year / 100 + year / 400; }

/* YYYY-MM-DD, from 1970 on */
static bool read_date(const char **at, int64_t *ret_ms)
{
	int64_t year, month, day;
	if (!read_field(at, 4, 9999, &year) || !skip(at, "-") || !read_field(at, 2, 12, &month) ||
		!skip(at, "-") || !read_field(at, 2, 31, &day) || year < 1970 || month < 1)
		return false;
	int64_t leap = leap_years_through(year) - leap_years_through(year - 1);
	const int64_t lengths[] = { 31, 28 + leap, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31 };
	int64_t days =
		(year - 1970) * 365 + leap_years_through(year - 1) - leap_years_through(1969);
	for (int64_t i = 0; i < month - 1; i++)
		days += lengths[i];
	*ret_ms = (days + day - 1) * DAY_MS;
	return day >= 1 && day <= lengths[month - 1];
}

/* Z, UTC, +HH, +HHMM or +HH:MM, as the whole rest of the text */
static bool parse_zone(const char *at, int64_t *ret_ms)
{
	int64_t hours, minutes = 0;
	skip(&at, " ");
	*ret_ms = 0;
	if (skip(&at, "Z") || skip(&at, "z") || skip(&at, "UTC"))
		return *at == 0;
	bool west = skip(&at, "-");
	if (!(west || skip(&at, "+")) || !read_field(&at, 2, 23, &hours))
		return false;
	if ((skip(&at, ":") || *at != 0) && !read_field(&at, 2, 59, &minutes))
		return false;
	*ret_ms = (west ? -1 : 1) * (hours * HOUR_MS + minutes * MINUTE_MS);
	return *at == 0;
}

static bool parse_date_time(const char *at, struct past_point *ret)
{
	int64_t date_ms, clock_ms = 0, zone_ms = 0;
	if (!read_date(&at, &date_ms))
		return false;
	if (*at != 0 && !((skip(&at, "T") || skip(&at, "t") || skip(&at, " ")) &&
				read_clock(&at, &clock_ms)))
		return false;
	if (*at != 0 && !parse_zone(at, &zone_ms))
		return false;
	*ret = (struct past_point){ *at != 0 ? PAST_TIME : PAST_LOCAL,
		date_ms + clock_ms - zone_ms };
	return ret->value >= 0;
}

bool past_parse_point(const char *text, struct past_point *ret)
{
	struct past_point point = { PAST_NOW, 0 };
	const char *rest = text;
	if (parse_zxid(text, &point.value))
		point.kind = PAST_ZXID;
	else if (parse_ago(text, &point.value))
		point.kind = PAST_AGO;
	else if (parse_unix_time(text, &point.value))
		point.kind = PAST_TIME;
	else if (read_clock(&rest, &point.value) && *rest == 0)
		point.kind = PAST_CLOCK;
	else if (strcmp(text, "now") != 0 && !parse_date_time(text, &point))
		return false;
	*ret = point;
	return true;
}
