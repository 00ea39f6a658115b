/* A key ring: named keys, of which at most one encrypts and all decrypt. pando-key(1) specifies its file. */
#ifndef PANDO_LAYERS_KEYRING_H
#define PANDO_LAYERS_KEYRING_H

#include <stdint.h>
#include <sys/stat.h>

#include "common/secrets/cipher_error.h"
#include "common/secrets/cipher_text.h"

enum { KEYRING_KEY_BYTES = 32, KEYRING_KEYS_MAX = 256, KEYRING_LINE_SIZE = 128 };

/* Where a line stands in the file, with its line ending. */
struct keyring_line {
	size_t at, len;
};

struct keyring_key {
	char name[CIPHER_NAME_MAX + 1];
	uint8_t bytes[KEYRING_KEY_BYTES];
	uint8_t id[CIPHER_ID_BYTES]; /* public; tells apart keys that have the same name */
	struct keyring_line line;
};

/* A zeroed one is empty. */
struct keyring {
	struct keyring_key *keys; /* in the order of the file, so the newest is the last */
	size_t count;
	const struct keyring_key *encrypting; /* NULL: the ring only decrypts */
	struct keyring_line encrypt_line;     /* its len is 0 if there is none */

	/* Set by keyring_read. */
	char *path;
	struct stat seen;
	bool world_readable;
};

/* Reads a file's text; `name` is what errors call it. Any bytes are safe. *ret is empty after a failure. */
bool keyring_parse(const char *name, const char *text, size_t len, struct keyring *ret,
	struct cipher_error *ret_error);
/* The same for a regular file. */
bool keyring_read(const char *path, struct keyring *ret, struct cipher_error *ret_error);
/* Reads the file again if it has changed, which invalidates pointers to keys. After a failure the ring is as it was. */
bool keyring_refresh(struct keyring *ring, struct cipher_error *ret_error);
/* The same for a loop that must not hang. *inout_pending is a read that has not ended, or NULL, for file_task_free. */
struct file_task;
void keyring_refresh_bounded(struct keyring *ring, struct file_task **inout_pending);
/* Overwrites the keys, and leaves the ring empty. */
void keyring_done(struct keyring *ring);

/* NULL if the ring has no such key. */
const struct keyring_key *keyring_find(const struct keyring *ring, const char *name);

/* Sets the bytes and the id of a new random key. The caller wipes it. */
bool keyring_generate(struct keyring_key *ret, struct cipher_error *ret_error);
/* The key's line in a file, with its newline. The caller wipes it. */
void keyring_format(const struct keyring_key *key, char ret[KEYRING_LINE_SIZE]);

#endif
