/* Authentication: a credential in, the identities that it proves out. */
#ifndef PANDO_AUTH_H
#define PANDO_AUTH_H

#include "schema/runtime/rt_buf.h"

/* Appends the id that a credential of the digest scheme proves. */
void digest_identity(struct rt_slice credential, struct rt_buf *out);

#endif
