/* Authentication: a credential in, the identities that it proves out. Knows no connection, thread
 * or log, and may be called from any thread. */
#ifndef PANDO_AUTH_H
#define PANDO_AUTH_H

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

enum auth_outcome {
	AUTH_ACCEPTED,
	AUTH_REFUSED, /* an unknown scheme, or an identity that could not be added */
	AUTH_BROKEN, /* the server cannot check credentials of this scheme: its operator must know */
};

/* Takes one identity, whose slices live for the call. False refuses the credential. */
typedef bool auth_identity_fn(void *arg, struct rt_slice scheme, struct rt_slice id);

/* Checks the credential of an auth request, and calls add for each identity that it proves, which
 * may be none. super_digest is the digest id of the super user, or NULL. With AUTH_BROKEN, add was
 * not called and *ret_err has the cause and the remedy. */
enum auth_outcome auth_check(struct rt_slice scheme, struct rt_slice credential,
	const char *super_digest, auth_identity_fn *add, void *arg, struct rt_err *ret_err);

#endif
