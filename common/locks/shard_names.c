#include "common/locks/shard_names.h"

#include <stdlib.h>

#include "common/locks/rc_places.h"

static bool skip(const char **at, const char *text)
{
	bool matches = strncmp(*at, text, strlen(text)) == 0;
	*at += matches ? strlen(text) : 0;
	return matches;
}

/* -1 unless there is a number from 0 to max. */
static long long read_number(const char **at, int base, long long max)
{
	char *end;
	long long number = strtoll(*at, &end, base);
	bool is_valid = end > *at && number >= 0 && number <= max;
	*at = end;
	return is_valid ? number : -1;
}

bool shard_name_parse(const char *node, struct shard_name *ret)
{
	const char *slash = strrchr(node, '/'), *at = slash != NULL ? slash + 1 : node;
	if (!rc_has_uuid(at, RC_UUID_OURS))
		return false;
	at += RC_PREFIX_BYTES;
	long long count = skip(&at, RC_LIMIT_PREFIX) ? read_number(&at, 10, SHARD_COUNT_MAX) : -1;
	long long tag = count > 0 && skip(&at, "-by-") ? read_number(&at, 16, INT64_MAX) : -1;
	long long number = SHARD_WORKER;
	if (tag < 0)
		return false;
	if (!skip(&at, SHARD_WORKER_INFIX) &&
		(!skip(&at, SHARD_CLAIM_INFIX) || (number = read_number(&at, 10, count - 1)) < 0 ||
			!skip(&at, "-")))
		return false;
	*ret = (struct shard_name){ (int)count, (int)number, (uint64_t)tag, strtoll(at, NULL, 10) };
	return true;
}
