/* What the commands share that encrypt or decrypt values. Each function that returns a status has printed a message
 * unless that is OK. */
#ifndef PANDO_TOOL_SECRETS_H
#define PANDO_TOOL_SECRETS_H

#include "common/secrets/cipher.h"
#include "tools/pando/cli/app.h"

/* The file of --keyring or PANDO_KEYRING; NULL if neither is set. */
const char *ring_file(const struct app *a, const struct call *c);

enum ring_need {
	RING_IF_GIVEN, /* without one, the ring stays empty */
	RING_TO_DECRYPT,
	RING_TO_ENCRYPT,
};
/* Reads the ring in `file`, which may be NULL. *ret needs ring_close in any case. */
[[nodiscard]] int ring_open(
	struct app *a, const char *file, enum ring_need need, struct keyring *ret);
/* Overwrites the keys, and what the command has printed with them. */
void ring_close(struct app *a, struct keyring *ring);

/* The path from the servers' root, for rt_free. */
char *full_path(const char *chroot, const char *path);

/* Reads a secret from `file` (- is standard input; NULL is that too, or a prompt if it is a terminal), and encrypts it
 * for that place. A property loses one final line ending. *ret_text is for free(). */
[[nodiscard]] int secret_ask(struct app *a, const struct keyring *ring, const char *file,
	struct cipher_place place, char **ret_text);

/* Sets *ret to a node's clear text if its data is a secret; otherwise ret->p is NULL. */
[[nodiscard]] int secret_of_node(struct app *a, const struct keyring *ring, const char *path,
	const struct pando_reply *node, struct clear_text *ret);

/* As out_shown, with a label in place of each encrypted value. */
void out_masked(struct out *o, const char *text, size_t len);

#endif
