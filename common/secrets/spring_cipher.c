#include "common/secrets/spring_cipher.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

enum { ROUNDS = 1024, AES_BYTES = 16, SALT_BYTES_MAX = 512 };

bool spring_is_encrypted(const char *value)
{
	return strncmp(value, CIPHER_MARK, strlen(CIPHER_MARK)) == 0 &&
	       !cipher_is_secret(value, strlen(value));
}

static bool decode_hex(const char *text, uint8_t *ret, size_t size, size_t *ret_len)
{
	bool good = *text != '\0' && OPENSSL_hexstr2buf_ex(ret, size, ret_len, text, '\0') == 1;
	ERR_clear_error();
	return good;
}

bool spring_key_derive(const char *password, const char *salt, struct spring_key *ret,
	struct cipher_error *ret_error)
{
	uint8_t bytes[SALT_BYTES_MAX];
	size_t len;
	if (!decode_hex(salt, bytes, sizeof bytes, &len))
		return cipher_fail(ret_error,
			"the salt must be an even number of hexadecimal digits, as encrypt.salt is");
	return PKCS5_PBKDF2_HMAC_SHA1(password, (int)strlen(password), bytes, (int)len, ROUNDS,
		       sizeof ret->bytes, ret->bytes) == 1 ||
	       cipher_fail(
		       ret_error, "OpenSSL cannot use PBKDF2 with SHA-1; check its configuration");
}

/* `out` has space for `len` bytes. */
static bool decrypt(const struct spring_key *key, const uint8_t *bytes, size_t len, uint8_t *out,
	size_t *ret_len)
{
	int first = 0, last = 0;
	EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
	bool good = context != NULL &&
		    EVP_DecryptInit_ex(context, EVP_aes_256_cbc(), NULL, key->bytes, bytes) == 1 &&
		    EVP_DecryptUpdate(
			    context, out, &first, bytes + AES_BYTES, (int)(len - AES_BYTES)) == 1 &&
		    EVP_DecryptFinal_ex(context, out + first, &last) == 1;
	EVP_CIPHER_CTX_free(context);
	ERR_clear_error();
	*ret_len = good ? (size_t)first + (size_t)last : 0;
	explicit_bzero(out + *ret_len, len - *ret_len);
	return good;
}

bool spring_decrypt(const struct spring_key *key, const char *value, struct clear_text *ret,
	struct cipher_error *ret_error)
{
	const char *digits = value + strlen(CIPHER_MARK);
	for (const char *end; *digits == '{' && (end = strchr(digits, '}')) != NULL;)
		digits = end + 1;
	size_t size = strnlen(digits, 2 * (size_t)CIPHER_CLEAR_BYTES_MAX) / 2 + 1, len = 0;
	uint8_t *bytes = malloc(size);
	*ret = (struct clear_text){ .p = malloc(size) };
	bool good = bytes != NULL && ret->p != NULL;
	if (!good)
		cipher_fail_memory(ret_error);
	else if (!decode_hex(digits, bytes, size, &len) || len <= AES_BYTES || len % AES_BYTES != 0)
		good = cipher_fail(ret_error,
			"it is not in Spring's symmetric form, which is hexadecimal; a value for an RSA key "
			"has to be decrypted by Spring and set with `config set --encrypt`");
	else if (!decrypt(key, bytes, len, (uint8_t *)ret->p, &ret->len))
		good = cipher_fail(ret_error, SPRING_WRONG_KEY);
	free(bytes);
	if (!good)
		clear_text_done(ret);
	return good;
}
