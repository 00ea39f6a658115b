#include "daemon/net/auth/auth.h"

#include <openssl/crypto.h>

#include "daemon/net/auth/auth_digest.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"

void auth_explain(struct rt_err *ret_why, const char *what, struct rt_slice untrusted)
{
	enum { SHOWN_BYTES = 200 };
	AUTO(rt_buf_done) struct rt_buf quoted = { .max = 4 * SHOWN_BYTES + 16 };
	if (untrusted.len > SHOWN_BYTES)
		untrusted.len = SHOWN_BYTES;
	rt_buf_quoted(&quoted, untrusted);
	rt_err_set(ret_why, PANDO_EACCES, "%s %.*s", what, (int)quoted.len, (const char *)quoted.p);
}

/* Compares in constant time, so that the time of a reply does not help to guess the hash. */
static bool is_super(const struct rt_buf *id, const char *super_digest)
{
	return id->len == strlen(super_digest) && CRYPTO_memcmp(id->p, super_digest, id->len) == 0;
}

bool auth_names_super_user(const struct auth_config *config, struct rt_slice credential)
{
	if (config->super_digest == NULL)
		return false;
	size_t len = strcspn(config->super_digest, ":");
	return credential.len >= len && memcmp(credential.p, config->super_digest, len) == 0 &&
	       (credential.len == len || credential.p[len] == ':');
}

static enum auth_outcome check_digest(const struct auth_config *config, struct rt_slice credential,
	struct auth_identity *ret, struct rt_err *ret_why)
{
	if (digest_identity(config->digest_algorithm, credential, &ret->id, ret_why) != 0)
		return AUTH_BROKEN;
	ret->scheme = "digest";
	if (ret->id.overflow || !auth_names_super_user(config, credential))
		return AUTH_ACCEPTED;
	ret->is_super = is_super(&ret->id, config->super_digest);
	if (ret->is_super)
		return AUTH_ACCEPTED;
	rt_err_set(ret_why, PANDO_EACCES, "wrong password for the super user");
	return AUTH_ACCEPTED_WRONG;
}

enum auth_outcome auth_check(const struct auth_config *config, struct rt_slice scheme,
	struct rt_slice credential, struct auth_identity *ret, struct rt_err *ret_why)
{
	if (rt_slice_is(scheme, "ip"))
		return AUTH_ACCEPTED; /* a connection has its address as an identity from the start */
	if (rt_slice_is(scheme, "digest") && config->digest_algorithm != NULL)
		return check_digest(config, credential, ret, ret_why);
	/* An unknown scheme is not quoted: a client that swaps two arguments sends its password there. */
	rt_err_set(ret_why, PANDO_EACCES, "%s",
		rt_slice_is(scheme, "digest") ? "DigestAuthenticationProvider.enabled is false"
		: rt_slice_is(scheme, "x509") ? "the client has shown no certificate"
					      : "addauth with an unknown scheme");
	return AUTH_REFUSED;
}
