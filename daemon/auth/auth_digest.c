#include "daemon/auth/auth.h"

#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>

/* ZooKeeper's digest scheme: user:base64(sha1("user:password")). It always succeeds: a wrong password is just
 * another identity. */
void digest_identity(struct rt_slice credential, struct rt_buf *out)
{
	uint8_t sha[SHA_DIGEST_LENGTH];
	uint8_t text[4 * ((SHA_DIGEST_LENGTH + 2) / 3) + 1];
	const uint8_t *colon = credential.len > 0 ? memchr(credential.p, ':', credential.len)
						  : NULL;
	size_t user = colon != NULL ? (size_t)(colon - credential.p) : credential.len;
	SHA1(credential.p, credential.len, sha);
	int n = EVP_EncodeBlock(text, sha, sizeof sha);
	rt_buf_put(out, credential.p, user);
	rt_buf_char(out, ':');
	rt_buf_put(out, text, (size_t)n);
}
