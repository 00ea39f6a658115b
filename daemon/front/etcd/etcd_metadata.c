/* The values of gRPC's headers. */
#include "daemon/front/etcd/etcd_codec.h"

#include <stdcountof.h>

#include "schema/runtime/rt_hex.h"

#define TIMEOUT_DIGITS_MAX 8u

bool etcd_parse_timeout(struct rt_slice text, int64_t *ret_ms)
{
	static const struct {
		uint8_t letter;
		int64_t ms, per;
	} units[] = { { 'H', 3600000, 1 }, { 'M', 60000, 1 }, { 'S', 1000, 1 }, { 'm', 1, 1 },
		{ 'u', 1, 1000 }, { 'n', 1, 1000000 } };
	if (text.len < 2 || text.len > TIMEOUT_DIGITS_MAX + 1)
		return false;
	int64_t amount = 0;
	for (size_t i = 0; i < text.len - 1; i++) {
		if (text.p[i] < '0' || text.p[i] > '9')
			return false;
		amount = amount * 10 + (text.p[i] - '0');
	}
	for (size_t i = 0; i < countof(units); i++) {
		if (units[i].letter == text.p[text.len - 1]) {
			*ret_ms = (amount * units[i].ms + units[i].per - 1) / units[i].per;
			return true;
		}
	}
	return false;
}

void etcd_format_message(const char *text, struct rt_buf *out)
{
	for (const uint8_t *c = (const uint8_t *)text; *c != '\0'; c++) {
		if (*c >= ' ' && *c <= '~' && *c != '%')
			rt_buf_char(out, (char)*c);
		else
			rt_hex_percent(out, *c);
	}
}
