#include "common/text/duration.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

/* Binary fractions are inexact: 0.29 times 1000 must not come out as 289. */
#define ROUNDING_MS 1e-4

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

/* Returns the unit in milliseconds, or 0 if there is none. */
static double take_unit(char **at)
{
	static const struct {
		const char *name;
		double ms;
	} units[] = { { "ms", 1 }, { "s", 1e3 }, { "m", 60e3 }, { "h", 3600e3 }, { "d", 86400e3 } };
	for (size_t i = 0; i < countof(units); i++) {
		size_t len = strlen(units[i].name);
		if (strncmp(*at, units[i].name, len) == 0) {
			*at += len;
			return units[i].ms;
		}
	}
	return 0;
}

static int64_t to_integer(double ms)
{
	return ms < (double)DURATION_MAX_MS ? (int64_t)(ms + ROUNDING_MS) : DURATION_MAX_MS;
}

const char *duration_read(const char *text, int64_t *ret_ms)
{
	double total_ms = 0;
	if (!is_digit(*text))
		return NULL;
	while (is_digit(*text)) {
		char *end;
		double count = strtod(text, &end), unit_ms = take_unit(&end);
		if (unit_ms == 0)
			return NULL;
		total_ms += count * unit_ms;
		text = end;
	}
	*ret_ms = to_integer(total_ms);
	return text;
}

bool duration_parse(const char *text, int64_t plain_unit_ms, int64_t *ret_ms)
{
	if (!is_digit(*text))
		return false;
	char *end;
	double count = strtod(text, &end);
	if (*end == '\0' && (plain_unit_ms != 0 || count == 0)) {
		*ret_ms = to_integer(count * (double)plain_unit_ms);
		return true;
	}
	int64_t ms;
	const char *rest = duration_read(text, &ms);
	if (rest == NULL || *rest != '\0')
		return false;
	*ret_ms = ms;
	return true;
}
