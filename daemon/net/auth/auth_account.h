/* Checks the "name:secret" of a digest login against the accounts, in two steps. The first is fast and reads the
 * accounts. The second may be slow, and needs only what the first has copied, so it can run on another thread. */
#ifndef PANDO_AUTH_ACCOUNT_H
#define PANDO_AUTH_ACCOUNT_H

#include "common/accounts/credentials.h"
#include "daemon/net/auth/auth.h"

struct account_password {
	struct credential_hash hash;
	struct credential_salt salt;
	uint32_t iterations;
};

/* All zero for a login that the accounts leave alone. */
struct account_login {
	bool is_checked;                /* the login is an account's, or it is refused */
	char name[POLICY_NAME_MAX + 1]; /* if an account has it */
	struct account_password passwords[ACCOUNT_PASSWORDS_MAX];
	uint32_t password_count;

	struct credential_hash proved; /* of the password or token; empty until one is right */
	struct credential_token token; /* that stands for the password, likewise */
};

/* The passwords that have been right. One thread uses it. */
struct password_cache;
struct password_cache *password_cache_new(void);
void password_cache_free(struct password_cache *cache); /* NULL is fine */

/* The first step, which is enough to prove a token. digest_id is what the digest scheme makes of the credential. */
void account_login_begin(const struct accounts *accounts, struct rt_slice credential,
	struct rt_slice digest_id, struct account_login *ret);
/* The second step: AUTH_ACCEPTED, or AUTH_REFUSED or AUTH_BROKEN with the reason. */
enum auth_outcome account_login_finish(struct account_login *login, struct rt_slice credential,
	struct password_cache *cache, struct rt_err *ret_why);

#endif
