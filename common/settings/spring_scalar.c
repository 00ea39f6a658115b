#include "common/settings/spring_scalar.h"

#include <assert.h>
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_hex.h"

#define TEXT_BYTES_MAX 100u
#define DIGITS "0123456789"
#define PRINT(ret, ...) ((void)snprintf(ret, SPRING_SCALAR_BYTES, __VA_ARGS__))

/* Each of the words has a space on both sides. */
static bool is_among(const char *text, const char *words)
{
	char word[SPRING_SCALAR_BYTES];
	PRINT(word, " %s ", text);
	return strchr(text, ' ') == NULL && strstr(words, word) != NULL;
}

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

/* Skips parts of base 60, such as :30:5. */
static const char *skip_sixtieths(const char *at)
{
	while (at[0] == ':' && is_digit(at[1]))
		at += at[1] <= '5' && is_digit(at[2]) ? 3 : 2;
	return at;
}

/* ---- Integers ---- */

/* Converts an integer of any length, as Java does. False unless the text is digits of that base and underscores. */
static bool read_digits(const char *text, unsigned base, bool is_negative, char *ret)
{
	uint8_t decimal[SPRING_SCALAR_BYTES - 2] = { 0 }; /* the lowest first */
	size_t count = 1;
	if (text[strspn(text, "_")] == '\0' || text[strspn(text, DIGITS "abcdefABCDEF_")] != '\0')
		return false;
	for (; *text != '\0'; text++) {
		if (*text == '_')
			continue;
		unsigned carry = (unsigned)rt_hex_value(*text);
		if (carry >= base)
			return false;
		size_t i = 0;
		for (; i < count || carry > 0; i++, carry /= 10) {
			assert(i < sizeof decimal);
			carry += decimal[i] * base;
			decimal[i] = (uint8_t)(carry % 10);
		}
		count = i;
	}
	if (is_negative && decimal[count - 1] != 0)
		*ret++ = '-';
	while (count > 0)
		*ret++ = (char)('0' + decimal[--count]);
	*ret = '\0';
	return true;
}

/* Java adds these up in 32 bits, and lets them overflow. */
static void read_base_60(const char *text, bool is_negative, char *ret)
{
	uint32_t sum = 0, part = 0;
	for (; *text != '\0'; text++) {
		if (*text == ':') {
			sum = (sum + part) * 60;
			part = 0;
		} else if (*text != '_') {
			part = part * 10 + (uint32_t)(*text - '0');
		}
	}
	sum += part;
	PRINT(ret, "%" PRId32, (int32_t)(is_negative ? 0 - sum : sum));
}

static bool read_integer(const char *text, bool is_negative, char *ret)
{
	if (!is_digit(text[0]))
		return false;
	if (text[0] == '0' && (text[1] == 'x' || text[1] == 'b'))
		return read_digits(text + 2, text[1] == 'x' ? 16 : 2, is_negative, ret);
	if (text[0] == '0' && text[1] != '\0')
		return read_digits(text + 1, 8, is_negative, ret);
	const char *rest = text + strspn(text, DIGITS "_");
	if (*rest != ':' || *skip_sixtieths(rest) != '\0')
		return read_digits(text, 10, is_negative, ret);
	read_base_60(text, is_negative, ret);
	return true;
}

/* ---- Reals ---- */

static bool is_real(const char *text)
{
	const char *whole_end = text + (is_digit(*text) ? strspn(text, DIGITS "_") : 0);
	const char *at = skip_sixtieths(whole_end);
	bool is_base_60 = at > whole_end, has_point = *at == '.';
	if (whole_end == text && (*text != '.' || !is_digit(text[1 + strspn(text + 1, "_")])))
		return false;
	if (has_point)
		at += 1 + strspn(at + 1, DIGITS "_");
	if (is_base_60 || (*at != 'e' && *at != 'E'))
		return has_point && *at == '\0';
	at += 1 + (at[1] == '-' || at[1] == '+');
	return is_digit(*at) && at[strspn(at, DIGITS)] == '\0';
}

static double real_of(const char *text)
{
	char bare[TEXT_BYTES_MAX + 1] = "", *to = bare;
	for (; *text != '\0'; text++)
		if (*text != '_')
			*to++ = *text;
	double sum = 0, unit = 1;
	for (char *colon; (colon = strrchr(bare, ':')) != NULL; *colon = '\0') {
		sum += strtod(colon + 1, NULL) * unit;
		unit *= 60;
	}
	return sum + strtod(bare, NULL) * unit;
}

/* As Double.toString: the fewest digits that tell it from its neighbours, with an exponent outside 0.001 to 10^7. */
static void print_real(const char *sign, double value, char *ret)
{
	if (isinf(value)) {
		PRINT(ret, "%sInfinity", sign);
		return;
	}
	char text[SPRING_SCALAR_BYTES];
	int decimals = value < DBL_MIN ? 0 : DBL_DIG - 2;
	do
		PRINT(text, "%.*e", ++decimals, value);
	while (decimals < DBL_DECIMAL_DIG - 1 && islessgreater(strtod(text, NULL), value));
	int exponent = (int)strtol(text + decimals + 3, NULL, 10);
	while (decimals > 0 && text[1 + decimals] == '0')
		decimals--;
	if (exponent >= -3 && exponent < 7)
		PRINT(ret, "%s%.*f", sign, decimals > exponent ? decimals - exponent : 1, value);
	else
		PRINT(ret, "%s%.*sE%d", sign, decimals > 0 ? decimals + 2 : 3, text, exponent);
}

enum spring_type spring_scalar_read(const char *text, char ret[SPRING_SCALAR_BYTES])
{
	if (strnlen(text, TEXT_BYTES_MAX + 1) > TEXT_BYTES_MAX)
		return SPRING_STRING;
	bool is_true = is_among(text, " true True TRUE yes Yes YES on On ON ");
	if (is_true || is_among(text, " false False FALSE no No NO off Off OFF ")) {
		PRINT(ret, "%s", is_true ? "true" : "false");
		return SPRING_BOOLEAN;
	}
	const char *sign = *text == '-' ? "-" : "", *bare = text + (*text == '-' || *text == '+');
	if (read_integer(bare, *text == '-', ret))
		return SPRING_INTEGER;
	if (is_real(bare))
		print_real(sign, real_of(bare), ret);
	else if (is_among(bare, " .inf .Inf .INF "))
		print_real(sign, HUGE_VAL, ret);
	else if (is_among(text, " .nan .NaN .NAN "))
		PRINT(ret, "NaN");
	else
		return SPRING_STRING;
	return SPRING_REAL;
}

enum spring_type spring_scalar_type(const char *text)
{
	char printed[SPRING_SCALAR_BYTES];
	enum spring_type type = spring_scalar_read(text, printed);
	return type != SPRING_STRING && strcmp(printed, text) == 0 ? type : SPRING_STRING;
}
