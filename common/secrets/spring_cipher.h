/* Spring Cloud Config's symmetric {cipher} values, for importing them.
 *
 * Spring derives an AES-256 key from encrypt.key and encrypt.salt by PBKDF2 with HMAC-SHA-1 and 1,024 rounds. A value
 * is the hexadecimal form of a 16-byte IV and the UTF-8 text in CBC mode with PKCS #7 padding. Prefixes such as
 * {key:NAME} may come first; they mean nothing to a symmetric key. */
#ifndef PANDO_LAYERS_SPRING_CIPHER_H
#define PANDO_LAYERS_SPRING_CIPHER_H

#include "common/secrets/cipher.h"

#define SPRING_DEFAULT_SALT "deadbeef"
#define SPRING_WRONG_KEY "the key or the salt is wrong, or the value was altered"

/* The caller wipes it. */
struct spring_key {
	uint8_t bytes[32];
};

/* Whether the value starts with {cipher} and is not one of pando's. */
bool spring_is_encrypted(const char *value);

/* `salt` is hexadecimal. */
bool spring_key_derive(const char *password, const char *salt, struct spring_key *ret,
	struct cipher_error *ret_error);

/* Decrypts a value for which spring_is_encrypted holds; any text is safe. The format is not authenticated: a wrong key
 * gives random bytes once in 256 tries, so the caller must check that the result is text. *ret is zeroed after a
 * failure. */
bool spring_decrypt(const struct spring_key *key, const char *value, struct clear_text *ret,
	struct cipher_error *ret_error);

#endif
