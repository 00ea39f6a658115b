#include "daemon/front/v1/api_decrypt.h"

#include "common/text/ip.h"
#include "common/text/path.h"

bool decrypt_covers(const char *roots, const char *root)
{
	for (const char *at = roots; at != NULL && *at != '\0';) {
		size_t len = strcspn(at, ", \t");
		if (path_is_within(rt_slice_str(root), rt_slice_of(at, len)))
			return true;
		at += len + (at[len] != '\0');
	}
	return false;
}

enum decrypt_verdict decrypt_authorize(const struct http_caller *caller)
{
	/* This check comes first, so that no 401 invites a password over plain HTTP. */
	if (!caller->secure && !ip_is_loopback(caller->address))
		return DECRYPT_NEEDS_HTTPS;
	return caller->identity_count > 0 || caller->basic.p != NULL ? DECRYPT_IF_GRANTED
								     : DECRYPT_NEEDS_LOGIN;
}

struct http_error decrypt_refusal(enum decrypt_verdict verdict)
{
	if (verdict == DECRYPT_NEEDS_HTTPS)
		return (struct http_error){ .status = 403,
			.code = "forbidden",
			.message =
				"these layers have secrets, which are sent only over HTTPS or loopback",
			.remedy = "use the port of httpsAddress" };
	return (struct http_error){ .status = 401,
		.code = "login_required",
		.message =
			"these layers have secrets, which are only for callers who have logged in",
		.remedy = "log in with Basic authentication or a client certificate" };
}
