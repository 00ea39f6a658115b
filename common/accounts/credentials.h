/* The cryptography of accounts.
 *
 * A token is too long to guess, so the accounts hold its SHA-256. A password is turned into a token by
 * PBKDF2-HMAC-SHA256 with a salt, and stored like one. etcd's Authenticate hands out that token: any member checks it
 * with one fast hash, it ends with its password, and a copy of the accounts is not enough to make it.
 *
 * The functions that make something return false if OpenSSL fails. All texts end in NUL. */
#ifndef PANDO_CREDENTIALS_H
#define PANDO_CREDENTIALS_H

#include "common/policy/accounts.h"

#define CREDENTIAL_ITERATIONS 600000u      /* for a password that somebody has supplied */
#define CREDENTIAL_GENERATED_ITERATIONS 1u /* for one that is as random as a token */
#define CREDENTIAL_TOKEN_PREFIX "pando_"

struct credential_hash {
	char text[ACCOUNT_HASH_CHARS + 1];
};
struct credential_salt {
	char text[ACCOUNT_SALT_CHARS + 1];
};
struct credential_token {
	char text[sizeof CREDENTIAL_TOKEN_PREFIX + ACCOUNT_HASH_CHARS];
};
struct credential_password {
	char text[ACCOUNT_SALT_CHARS + 1];
};

/* What the accounts hold of a password. */
struct account_password {
	struct credential_hash hash;
	struct credential_salt salt;
	uint32_t iterations;
};

/* Copies the passwords of an account, which may be NULL, and returns their number. The rest of `ret` is zeroed. */
uint32_t credential_copy_passwords(
	const struct account_entry *account, struct account_password ret[ACCOUNT_PASSWORDS_MAX]);
/* Whether such a copy is still that of the account's passwords. */
bool credential_copy_is_current(const struct account_entry *account,
	const struct account_password copy[ACCOUNT_PASSWORDS_MAX]);

/* Appends the accounts' line for a password. Slow on purpose. One that is among `current` keeps its line, because
 * sessions know a password by its hash: a new salt would revoke it. */
bool credential_put_password(struct rt_slice password,
	const struct account_password current[ACCOUNT_PASSWORDS_MAX], struct rt_buf *out);
/* Makes a password of 128 random bits, and appends its line. Only such passwords get the fast hash. */
bool credential_generate_password(struct rt_buf *out, struct credential_password *ret);

/* Both use OpenSSL's random generator. */
bool credential_new_key(struct accounts_key *ret);
bool credential_new_token(struct credential_token *ret);
/* The token of a password. Slow on purpose. */
bool credential_derive(struct rt_slice password, struct rt_slice salt, uint32_t iterations,
	struct credential_token *ret);
/* Computes the hash under which a token is stored. */
bool credential_hash(struct rt_slice token, struct credential_hash *ret);
/* Whether a token has the form of those that are made here. */
bool credential_is_own_token(struct rt_slice token);

#endif
