/* Values in query parameters and headers. */
#include "daemon/front/v1/api_parse.h"

#include <openssl/crypto.h>

#include "daemon/core/state/view.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hex.h"

#define TOKEN_BYTES (8 + 4 + API_PASSWD_BYTES)

void api_put_slice(struct rt_buf *out, struct rt_slice bytes)
{
	struct rt_writer w = rt_buf_writer(out, rt_slice_size(bytes));
	rt_put_slice(&w, bytes);
}

/* Reads at least one digit, in hexadecimal after 0x, as people see zxids. Returns what follows; NULL if there is no
 * digit or max is passed. */
static const char *take_number(const char *text, int64_t max, int64_t *ret)
{
	int base = strncmp(text, "0x", 2) == 0 ? 16 : 10;
	const char *first = base == 16 ? text + 2 : text, *p = first;
	*ret = 0;
	for (int digit; (digit = OPENSSL_hexchar2int((uint8_t)*p)) >= 0 && digit < base; p++) {
		if (*ret > max / base || *ret * base > max - digit)
			return NULL;
		*ret = *ret * base + digit;
	}
	return p > first ? p : NULL;
}

bool api_parse_number(const char *text, int64_t max, int64_t *ret)
{
	const char *end = take_number(text, max, ret);
	return end != NULL && *end == '\0';
}

bool api_parse_etag(const char *text, int64_t *ret)
{
	const char *end = *text == '"' ? take_number(text + 1, INT64_MAX, ret) : NULL;
	return end != NULL && strcmp(end, "\"") == 0;
}

bool api_parse_acl_etag(const char *text, int64_t *ret_czxid, int32_t *ret_aversion)
{
	int64_t czxid, aversion;
	const char *end = *text == '"' ? take_number(text + 1, INT64_MAX, &czxid) : NULL;
	/* UINT32_MAX would become -1, which matches any version */
	end = end != NULL && *end == '-' ? take_number(end + 1, UINT32_MAX - 1, &aversion) : NULL;
	if (end == NULL || strcmp(end, "\"") != 0)
		return false;
	*ret_czxid = czxid;
	*ret_aversion = (int32_t)(uint32_t)aversion;
	return true;
}

/* Fills `bytes` from exactly so many pairs of digits, and reads a session's token from their front. */
static bool parse_token_bytes(const char *text, uint8_t *bytes, size_t size, struct api_token *ret)
{
	size_t len = 0;
	if (strlen(text) != 2 * size || OPENSSL_hexstr2buf_ex(bytes, size, &len, text, '\0') != 1)
		return false;
	struct rt_reader r = rt_reader_of(bytes, len);
	ret->session_id = rt_get_i64(&r);
	ret->ttl_ms = rt_get_i32(&r);
	rt_get_bytes(&r, ret->passwd, sizeof ret->passwd);
	return !r.bad && ret->session_id != 0 && ret->ttl_ms > 0;
}

bool api_parse_token(const char *text, struct api_token *ret)
{
	uint8_t bytes[TOKEN_BYTES];
	return parse_token_bytes(text, bytes, sizeof bytes, ret);
}

bool api_parse_lock_token(const char *text, struct api_lock_token *ret)
{
	uint8_t bytes[TOKEN_BYTES + sizeof ret->path_hash + sizeof ret->name_hash];
	if (!parse_token_bytes(text, bytes, sizeof bytes, &ret->session))
		return false;
	ret->path_hash = rt_load32(bytes + TOKEN_BYTES);
	ret->name_hash = rt_load32(bytes + TOKEN_BYTES + sizeof ret->path_hash);
	return true;
}

void api_format_lock_token(struct rt_buf *out, const struct api_lock_token *token)
{
	api_format_token(out, &token->session);
	rt_buf_fmt(out, "%08x%08x", (unsigned)token->path_hash, (unsigned)token->name_hash);
}

void api_format_token(struct rt_buf *out, const struct api_token *token)
{
	rt_buf_fmt(
		out, "%016llx%08x", (unsigned long long)token->session_id, (unsigned)token->ttl_ms);
	rt_hex_append(out, token->passwd, sizeof token->passwd);
}

bool api_parse_event_id(const char *text, struct api_event_id *ret)
{
	ret->count = 0;
	const char *end = take_number(text, INT64_MAX, &ret->zxid);
	if (end == NULL || *end != '-')
		return end != NULL && *end == '\0';
	return api_parse_number(end + 1, INT64_MAX, &ret->count) && ret->count > 0 && ret->zxid > 0;
}

void api_format_cursor(struct rt_buf *out, int64_t zxid, struct rt_slice cursor)
{
	rt_buf_fmt(out, "%lld-", (long long)zxid);
	rt_hex_append(out, cursor.p, cursor.len);
}

bool api_parse_cursor(const char *text, int64_t *ret_zxid, struct rt_buf *cursor)
{
	const char *end = take_number(text, INT64_MAX, ret_zxid);
	size_t bytes = end != NULL && *end == '-' ? strlen(end + 1) / 2 : 0, len = 0;
	return bytes > 0 && OPENSSL_hexstr2buf_ex(rt_buf_writer(cursor, bytes).p, bytes, &len,
				    end + 1, '\0') == 1;
}

bool api_path_is_valid(struct rt_slice path, bool sequential)
{
	if (!sequential)
		return state_path_valid(path);
	AUTO(rt_buf_done) struct rt_buf numbered = { .max = SIZE_MAX };
	rt_buf_slice(&numbered, path);
	rt_buf_char(&numbered, '0');
	return state_path_valid(rt_slice_of(numbered.p, numbered.len));
}

bool api_short_path_is_valid(struct rt_slice path, bool sequential)
{
	AUTO(rt_buf_done) struct rt_buf outline = { .max = SIZE_MAX };
	for (size_t i = 0; i < path.len; i++)
		rt_buf_char(&outline, path.p[i] == '/' ? '/' : path.p[i] == '.' ? '.' : 'x');
	return path.len > 0 && api_path_is_valid(rt_buf_view(&outline), sequential);
}
