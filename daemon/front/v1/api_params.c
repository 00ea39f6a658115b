/* A call's path, query parameters and headers. */
#include "daemon/front/v1/api_int.h"

#include <openssl/evp.h>
#include <stdlib.h>

#include "common/text/duration.h"

#define KEY_MAX_BYTES 255

void call_fail_bad_path(struct call *call)
{
	call_fail(call,
		(struct http_error){ .status = 400,
			.code = "bad_path",
			.message = "no node can have this path",
			.remedy =
				"use names that are not empty, . or .., and that have no control, "
				"private-use or supplementary characters" });
}

bool call_take_path(struct call *call, bool sequential)
{
	bool is_short = false;
	if (!call_flag(call, "short", &is_short))
		return false;
	const char *path = *http_subpath(call->req) != '\0' ? http_subpath(call->req) : "/";
	size_t len = strlen(path);
	len -= len > 2 && path[len - 1] == '/' && !sequential;
	call->path = rt_text_of(path, len);
	if ((is_short ? api_short_path_is_valid : api_path_is_valid)(
		    rt_slice_of(path, len), sequential))
		return true;
	call_fail_bad_path(call);
	return false;
}

bool call_flag(struct call *call, const char *name, bool *inout)
{
	const char *value = http_query(call->req, name);
	if (value == NULL)
		return true;
	*inout = *value == '\0' || strcmp(value, "true") == 0 || strcmp(value, "1") == 0;
	return *inout || strcmp(value, "false") == 0 || strcmp(value, "0") == 0 ||
	       call_refuse(call, "?%s takes no value, or true or false", name);
}

bool call_number(struct call *call, const char *name, int64_t min, int64_t max, int64_t *inout)
{
	const char *value = http_query(call->req, name);
	return value == NULL || (api_parse_number(value, max, inout) && *inout >= min) ||
	       call_refuse(call, "?%s must be a decimal number from %lld to %lld", name,
		       (long long)min, (long long)max);
}

bool call_duration(
	struct call *call, const char *name, int64_t min_ms, int64_t max_ms, int64_t *inout_ms)
{
	const char *value = http_query(call->req, name);
	if (value == NULL)
		return true;
	if (!duration_parse(value, 0, inout_ms) || *inout_ms < min_ms)
		return call_refuse(call, "?%s must be a duration%s, such as 500ms, 30s or 5m", name,
			min_ms > 0 ? " above zero" : "");
	return *inout_ms <= max_ms ||
	       call_refuse(call, "?%s may be at most %llds", name, (long long)(max_ms / 1000));
}

bool call_forbid(struct call *call, const char *const *names, const char *what)
{
	for (; *names != NULL; names++)
		if (http_query(call->req, *names) != NULL)
			return call_refuse(call, "?%s does not go with %s", *names, what);
	return true;
}

bool call_take_consistency(struct call *call)
{
	const char *value = http_query(call->req, "consistency");
	call->sync = value != NULL && strcmp(value, "linearizable") == 0;
	call->tries_sync = value == NULL;
	return value == NULL || call->sync || strcmp(value, "local") == 0 ||
	       call_refuse(call, "?consistency must be local or linearizable");
}

bool call_take_session(struct call *call)
{
	const char *value = http_header(call->req, "Pando-Session");
	if (value != NULL && api_parse_token(value, &call->token))
		return true;
	struct http_error error = { .status = 400,
		.code = "session_required",
		.message = value == NULL ? "this request needs the header Pando-Session"
					 : "the header Pando-Session is not a session's token",
		.remedy = "send the \"token\" that POST /v1/session returns" };
	if (value != NULL && api_parse_lock_token(value, &(struct api_lock_token){ 0 }))
		error.remedy =
			"it is a lock's token: send it to the lock's path, in the header Pando-Lock";
	call_fail(call, error);
	return false;
}

bool call_hash(struct call *call, struct rt_buf *input, uint8_t ret[API_HASH_BYTES])
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	bool good = EVP_Digest(input->p, input->len, digest, NULL, EVP_sha256(), NULL) == 1;
	explicit_bzero(input->p, input->len);
	rt_buf_done(input);
	if (good)
		memcpy(ret, digest, API_HASH_BYTES);
	else
		call_fail(call, (struct http_error){ .status = 500,
					.code = "internal",
					.message = "OpenSSL cannot compute SHA-256",
					.remedy = "check the server's OpenSSL configuration" });
	return good;
}

static void put_text(struct rt_buf *out, const char *text)
{
	api_put_slice(out, text != NULL ? rt_slice_str(text) : (struct rt_slice){ 0 });
}

/* The address counts only for an anonymous caller: another may retry from anywhere. */
static bool hash_key(struct call *call, const char *key, struct rt_slice credential, uint8_t *ret)
{
	const struct http_caller *caller = http_caller(call->req);
	bool anonymous = caller->basic.p == NULL && caller->identity_count == 0;
	struct rt_buf input;
	rt_buf_init(&input, SIZE_MAX);
	put_text(&input, key);
	put_text(&input, anonymous ? caller->address : NULL);
	for (size_t i = 0; i < caller->identity_count; i++)
		API_PUT(&input, id, caller->identities[i].scheme, caller->identities[i].id);
	api_put_slice(&input, credential);
	return call_hash(call, &input, ret);
}

static bool hash_request(struct call *call, const char *const *known)
{
	struct rt_buf input;
	rt_buf_init(&input, SIZE_MAX);
	rt_buf_char(&input, (char)http_method(call->req));
	put_text(&input, http_path(call->req));
	for (; *known != NULL; known++) {
		/* Only the given parameters count, by name, so that a release that knows more gets the same hash. */
		if (http_query(call->req, *known) == NULL)
			continue;
		put_text(&input, *known);
		put_text(&input, http_query(call->req, *known));
	}
	put_text(&input, NULL);
	put_text(&input, http_header(call->req, "If-Match"));
	put_text(&input, http_header(call->req, "If-None-Match"));
	put_text(&input, http_header(call->req, "Pando-Session"));
	api_put_slice(&input, http_body(call->req));
	return call_hash(call, &input, call->fingerprint);
}

bool call_take_key(struct call *call, const char *const *known)
{
	const char *key = http_header(call->req, "Idempotency-Key");
	if (key == NULL)
		return true;
	if (*key == '\0' || strlen(key) > KEY_MAX_BYTES)
		return call_refuse(
			call, "Idempotency-Key must have 1 to %d characters", KEY_MAX_BYTES);
	call->has_key = true;
	return hash_key(call, key, http_caller(call->req)->basic, call->key) &&
	       hash_key(call, key, rt_slice_str(""), call->key + API_HASH_BYTES) &&
	       hash_request(call, known);
}

bool call_take_session_id(struct call *call, int64_t *ret_id)
{
	const char *text = http_subpath(call->req);
	size_t digits = strncmp(text, "/0x", 3) == 0 ? strspn(text + 3, "0123456789abcdefABCDEF")
						     : 0;
	if (digits == 0 || digits > 2 * sizeof *ret_id || text[3 + digits] != '\0')
		return call_refuse(call, "a session's id is 0x and hexadecimal digits");
	*ret_id = (int64_t)strtoull(text + 3, NULL, 16);
	return true;
}
