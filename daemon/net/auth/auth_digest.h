/* The digest scheme. */
#ifndef PANDO_AUTH_DIGEST_H
#define PANDO_AUTH_DIGEST_H

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

/* Appends the id that a credential proves. Returns 0, or PANDO_EIO with nothing appended when
 * OpenSSL does not provide the hash algorithm. */
int digest_identity(const char *algorithm, struct rt_slice credential, struct rt_buf *out,
	struct rt_err *ret_err);

/* Whether the id comes from a credential without a colon: its hash is then that of the name alone. Tries every
 * algorithm whose hashes have that length, since the id may be older than the configuration. */
bool digest_is_nameless(struct rt_slice id);

#endif
