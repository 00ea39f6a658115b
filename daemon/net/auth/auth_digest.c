#include "daemon/net/auth/auth_digest.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdcountof.h>
#include <string.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"

/* ZooKeeper's digest scheme: user:base64(hash("user:password")). A wrong password is just another identity. */
int digest_identity(const char *algorithm, struct rt_slice credential, struct rt_buf *out,
	struct rt_err *ret_err)
{
	uint8_t hash[EVP_MAX_MD_SIZE];
	size_t hash_len;
	uint8_t text[4 * ((EVP_MAX_MD_SIZE + 2) / 3) + 1];
	const uint8_t *colon = credential.len > 0 ? memchr(credential.p, ':', credential.len)
						  : NULL;
	size_t user = colon != NULL ? (size_t)(colon - credential.p) : credential.len;
	if (EVP_Q_digest(NULL, algorithm, NULL, credential.p, credential.len, hash, &hash_len) !=
		1) {
		const char *reason = ERR_reason_error_string(ERR_get_error());
		ERR_clear_error();
		return rt_err_set(ret_err, PANDO_EIO,
			"digest authentication refused: OpenSSL cannot compute %s (%s); enable a "
			"provider that has it in the OpenSSL configuration (openssl.cnf, or the file "
			"named by OPENSSL_CONF) and restart pandod",
			algorithm, reason != NULL ? reason : "no reason given");
	}
	int n = EVP_EncodeBlock(text, hash, (int)hash_len);
	rt_buf_put(out, credential.p, user);
	rt_buf_char(out, ':');
	rt_buf_put(out, text, (size_t)n);
	return 0;
}

bool digest_is_nameless(struct rt_slice id)
{
	static const struct {
		const char *name;
		size_t base64_len;
	} algorithms[] = { { "SHA-1", 28 }, { "SHA-224", 40 }, { "SHA3-224", 40 },
		{ "SHA-512/224", 40 }, { "SHA-256", 44 }, { "SHA3-256", 44 }, { "SHA-512/256", 44 },
		{ "SHA-384", 64 }, { "SHA3-384", 64 }, { "SHA-512", 88 }, { "SHA3-512", 88 } };
	const uint8_t *colon = id.len > 0 ? memchr(id.p, ':', id.len) : NULL;
	if (colon == NULL)
		return true;
	struct rt_slice name = rt_slice_of(id.p, (size_t)(colon - id.p));
	AUTO(rt_buf_done) struct rt_buf bare = { .max = SIZE_MAX };
	bool matches = false;
	for (size_t i = 0; !matches && i < countof(algorithms); i++) {
		rt_buf_clear(&bare);
		matches = id.len == name.len + 1 + algorithms[i].base64_len &&
			  digest_identity(algorithms[i].name, name, &bare, NULL) == 0 &&
			  rt_slice_eq(rt_slice_of(bare.p, bare.len), id);
	}
	return matches;
}
