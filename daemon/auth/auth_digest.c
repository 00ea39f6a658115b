#include "daemon/auth/auth_digest.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>

#include "schema/errors_gen.h"

/* ZooKeeper's digest scheme: user:base64(sha1("user:password")). A wrong password is just another identity. */
int digest_identity(struct rt_slice credential, struct rt_buf *out, struct rt_err *ret_err)
{
	uint8_t sha[SHA_DIGEST_LENGTH];
	uint8_t text[4 * ((SHA_DIGEST_LENGTH + 2) / 3) + 1];
	const uint8_t *colon = credential.len > 0 ? memchr(credential.p, ':', credential.len)
						  : NULL;
	size_t user = colon != NULL ? (size_t)(colon - credential.p) : credential.len;
	if (EVP_Digest(credential.p, credential.len, sha, NULL, EVP_sha1(), NULL) != 1) {
		const char *reason = ERR_reason_error_string(ERR_get_error());
		ERR_clear_error();
		return rt_err_set(ret_err, PANDO_EIO,
			"digest authentication refused: OpenSSL cannot compute SHA-1 (%s); enable a "
			"provider that has it in the OpenSSL configuration (openssl.cnf, or the file "
			"named by OPENSSL_CONF) and restart pandod",
			reason != NULL ? reason : "no reason given");
	}
	int n = EVP_EncodeBlock(text, sha, sizeof sha);
	rt_buf_put(out, credential.p, user);
	rt_buf_char(out, ':');
	rt_buf_put(out, text, (size_t)n);
	return 0;
}
