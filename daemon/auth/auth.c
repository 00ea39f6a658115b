#include "daemon/auth/auth.h"

#include <openssl/crypto.h>

#include "daemon/auth/auth_digest.h"

/* In constant time, so that the time of a reply does not help to guess the hash. */
static bool is_super(struct rt_slice id, const char *super_digest)
{
	return super_digest != NULL && id.len == strlen(super_digest) &&
	       CRYPTO_memcmp(id.p, super_digest, id.len) == 0;
}

enum auth_outcome auth_check(struct rt_slice scheme, struct rt_slice credential,
	const char *super_digest, auth_identity_fn *add, void *arg, struct rt_err *ret_err)
{
	if (rt_slice_is(scheme, "ip"))
		return AUTH_ACCEPTED; /* a connection has its address as an identity from the start */
	if (!rt_slice_is(scheme, "digest"))
		return AUTH_REFUSED;

	struct rt_buf text;
	rt_buf_init(&text, UINT32_MAX / 2);
	enum auth_outcome outcome = AUTH_BROKEN;
	if (digest_identity(credential, &text, ret_err) == 0) {
		struct rt_slice id = rt_slice_of(text.p, text.len);
		bool good = !text.overflow;
		if (good && is_super(id, super_digest))
			good = add(arg, rt_slice_str("super"), rt_slice_str(""));
		outcome = good && add(arg, scheme, id) ? AUTH_ACCEPTED : AUTH_REFUSED;
	}
	rt_buf_done(&text);
	return outcome;
}
