/* The digest scheme. */
#ifndef PANDO_AUTH_DIGEST_H
#define PANDO_AUTH_DIGEST_H

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

/* Appends the id that a credential proves. Returns 0, or PANDO_EIO with nothing appended when
 * OpenSSL does not provide the hash algorithm. */
int digest_identity(const char *algorithm, struct rt_slice credential, struct rt_buf *out,
	struct rt_err *ret_err);

#endif
