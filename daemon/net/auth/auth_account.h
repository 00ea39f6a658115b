/* Checks the "name:secret" of a digest login against the accounts, in up to three steps. Only the first reads the
 * accounts, and only the last is slow, so each can run on another thread. */
#ifndef PANDO_AUTH_ACCOUNT_H
#define PANDO_AUTH_ACCOUNT_H

#include "common/accounts/credentials.h"
#include "daemon/net/auth/auth.h"

/* All zero for a login that the accounts leave alone. */
struct account_login {
	bool is_checked;                /* the login is an account's, or it is refused */
	char name[POLICY_NAME_MAX + 1]; /* if an account has it */
	bool is_guessable; /* false for a token, and for an account without a supplied password */
	bool is_broken;    /* OpenSSL has failed */
	struct account_password passwords[ACCOUNT_PASSWORDS_MAX]; /* that are still to be tried */
	uint32_t password_count;

	struct credential_hash proved; /* of the password or token; empty until one is right */
	struct credential_token token; /* that stands for the password, likewise */
	struct credential_token quick; /* its hash with one iteration, for the cache */
};

/* The passwords that have been right. One thread uses it. */
struct password_cache;
struct password_cache *password_cache_new(void);
void password_cache_free(struct password_cache *cache); /* NULL is fine */

/* The first step, which is enough for a token or a generated password. digest_id is what the digest scheme makes of
 * the credential. */
void account_login_begin(const struct accounts *accounts, struct rt_slice credential,
	struct rt_slice digest_id, bool is_beside_account, struct account_login *ret);
/* The second step tries the passwords that the cache has. False if it has none of them. */
bool account_login_try_cache(struct account_login *login, struct rt_slice credential,
	const struct password_cache *cache);
/* The third step tries the remaining passwords, with the slow hash. */
void account_login_hash(struct account_login *login, struct rt_slice credential);
/* After the third step: remembers the password if it was right. */
void password_cache_add(struct password_cache *cache, const struct account_login *login);
/* Once password_count is 0: AUTH_ACCEPTED, or AUTH_REFUSED or AUTH_BROKEN with the reason. */
enum auth_outcome account_login_outcome(const struct account_login *login, struct rt_err *ret_why);

#endif
