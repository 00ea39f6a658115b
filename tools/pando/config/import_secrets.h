/* The encrypted values in a file that `pando config import` reads. */
#ifndef PANDO_TOOL_IMPORT_SECRETS_H
#define PANDO_TOOL_IMPORT_SECRETS_H

#include "common/secrets/keyring.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/cli/app.h"

struct import_secrets {
	const char *ring_file;       /* NULL: none is selected */
	const char *spring_key_file; /* NULL: Spring's values stay as they are */
	const char *spring_salt;     /* NULL: Spring's default */
	const char *root;
	bool is_repository; /* of a Config Server */
	bool keeps_cipher; /* a repository's values may stay as they are, since its clients decrypt them */
};

/* Encrypts Spring's values again, for their layers under that root. With a ring, it also warns of values that it will
 * not decrypt there. *ret_ring gets that ring, for ring_close. OK, or a status after a message. */
[[nodiscard]] int import_secrets_convert(struct app *a, const struct import_secrets *options,
	struct config_layer *layers, size_t count, struct keyring *ret_ring);

/* Encrypting a text twice gives different results, which would look like a change. So a secret in `values` gets its
 * stored text back if both have the same clear text under the ring's encrypting key. */
void import_secrets_keep_unchanged(const struct app *a, const struct keyring *ring,
	const char *root, const struct config_layer *stored, struct pairs *values);

#endif
