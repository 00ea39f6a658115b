/* Encrypting and decrypting values with AES-256-GCM. A value is bound to its place: it decrypts nowhere else. */
#ifndef PANDO_LAYERS_CIPHER_H
#define PANDO_LAYERS_CIPHER_H

#include "common/secrets/keyring.h"

enum { CIPHER_CLEAR_BYTES_MAX = 1 << 20 };

struct cipher_place {
	const char *path;     /* of the node, from the servers' root: with any chroot */
	const char *property; /* NULL: the value is all of the node's data */
};

struct clear_text {
	char *p; /* len bytes and a NUL; NULL in a zeroed one */
	size_t len;
};
/* Overwrites and frees it. A zeroed one is fine. */
void clear_text_done(struct clear_text *clear);

/* Sets *ret_text, for free(). The error names the place. */
bool cipher_encrypt(const struct keyring_key *key, struct cipher_place place,
	const struct clear_text *clear, char **ret_text, struct cipher_error *ret_error);

/* Decrypts a text for which cipher_is_secret holds; any bytes are safe. A property's clear text has no NUL. *ret is
 * zeroed after a failure, and the error names the place and the key. */
bool cipher_decrypt(const struct keyring *ring, struct cipher_place place, const char *text,
	size_t len, struct clear_text *ret, struct cipher_error *ret_error);

#endif
