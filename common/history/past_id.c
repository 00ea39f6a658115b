#include "common/history/past_id.h"

#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_buf.h"

enum { NONCE_DIGITS = 6, ZXID_DIGITS_MAX = 16 };

/* Reads the prefix and a hexadecimal number, and moves *at past them. */
static bool take_number(const char **at, const char *prefix, int64_t *ret)
{
	if (strncmp(*at, prefix, strlen(prefix)) != 0)
		return false;
	const char *digits = *at + strlen(prefix);
	size_t count = strspn(digits, "0123456789abcdef");
	unsigned long long value = strtoull(digits, NULL, 16);
	if (count == 0 || count > ZXID_DIGITS_MAX || value >= INT64_MAX - 1)
		return false;
	*at = digits + count;
	*ret = (int64_t)value;
	return true;
}

bool past_id_parse(const char *text, struct past_id *ret)
{
	struct past_id id;
	int64_t first, nonce;
	if (take_number(&text, "0x", &first)) {
		id = (struct past_id){ .after_zxid = first - 1, .last_zxid = first };
		(void)take_number(&text, "..0x", &id.last_zxid);
		if (first == 0 || id.last_zxid < first)
			return false;
	} else if (take_number(&text, "", &first) && strlen(text) == 1 + NONCE_DIGITS &&
		   take_number(&text, "-", &nonce)) {
		id = (struct past_id){
			.is_command = true, .after_zxid = first, .nonce = (uint32_t)nonce
		};
	} else {
		return false;
	}
	if (*text == 0 && ret != NULL)
		*ret = id;
	return *text == 0;
}

struct past_id_text past_id_format(struct past_id id)
{
	struct past_id_text out = { "" };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	unsigned long long after = (uint64_t)id.after_zxid, last = (uint64_t)id.last_zxid;
	if (id.is_command)
		rt_buf_fmt(&text, "%llx-%06x", after, id.nonce);
	else if (last == after + 1)
		rt_buf_fmt(&text, "0x%llx", last);
	else
		rt_buf_fmt(&text, "0x%llx..0x%llx", after + 1, last);
	ASSERT(text.len < sizeof out.text);
	memcpy(out.text, text.p, text.len);
	return out;
}

int past_id_order(struct past_id a, struct past_id b)
{
	if (a.after_zxid != b.after_zxid)
		return a.after_zxid > b.after_zxid ? 1 : -1;
	return (a.nonce > b.nonce) - (a.nonce < b.nonce);
}

struct past_id past_id_of(const struct pando_change *change)
{
	const struct pando_command *c = change->command;
	if (c != NULL)
		return (struct past_id){
			.is_command = true, .after_zxid = c->after_zxid, .nonce = c->nonce
		};
	return (struct past_id){ .after_zxid = change->zxid - 1, .last_zxid = change->zxid };
}

bool past_id_covers(struct past_id id, const struct pando_change *change)
{
	const struct pando_command *c = change->command;
	if (id.is_command)
		return c != NULL && c->after_zxid == id.after_zxid && c->nonce == id.nonce;
	return change->zxid > id.after_zxid && change->zxid <= id.last_zxid;
}
