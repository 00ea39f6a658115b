#include "daemon/net/auth/auth_account.h"

#include <openssl/crypto.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

/* This is more passwords than the accounts have space for. */
#define CACHED_MAX (ACCOUNTS_BYTES_MAX / (ACCOUNT_HASH_CHARS + ACCOUNT_SALT_CHARS))

/* Once the right password is known, one iteration tells it from any other. So neither HTTP's login with each request
 * nor a client with a wrong password costs the slow hash. */
struct cached_password {
	struct credential_hash hash;
	struct credential_token quick, token;
};

struct password_cache {
	size_t added; /* the oldest is replaced */
	struct cached_password *all[CACHED_MAX];
};

struct password_cache *password_cache_new(void)
{
	return rt_calloc(1, sizeof(struct password_cache));
}

void password_cache_free(struct password_cache *cache)
{
	for (size_t i = 0; cache != NULL && i < CACHED_MAX && cache->all[i] != NULL; i++) {
		explicit_bzero(cache->all[i], sizeof *cache->all[i]);
		rt_free(cache->all[i]);
	}
	rt_free(cache);
}

static const struct cached_password *cache_find(
	const struct password_cache *cache, const struct account_password *stored)
{
	for (size_t i = 0; i < CACHED_MAX && cache->all[i] != NULL; i++)
		if (strcmp(cache->all[i]->hash.text, stored->hash.text) == 0)
			return cache->all[i];
	return NULL;
}

void password_cache_add(struct password_cache *cache, const struct account_login *login)
{
	if (login->proved.text[0] == '\0')
		return;
	struct cached_password **slot = &cache->all[cache->added++ % CACHED_MAX];
	if (*slot == NULL)
		*slot = rt_alloc(sizeof **slot);
	**slot = (struct cached_password){ login->proved, login->quick, login->token };
}

static struct rt_slice secret_of(struct rt_slice credential)
{
	size_t skipped = (size_t)policy_digest_user(credential).len + 1;
	return skipped < credential.len
		       ? rt_slice_of(credential.p + skipped, credential.len - skipped)
		       : rt_slice_str("");
}

/* Tries one stored password and drops it from the list, or all if it matches. known: its cache entry, or NULL. */
static void try_password(struct account_login *login, uint32_t at, struct rt_slice password,
	const struct cached_password *known)
{
	const struct account_password stored = login->passwords[at];
	login->passwords[at] = login->passwords[--login->password_count];
	struct rt_slice salt = rt_slice_str(stored.salt.text);
	struct cached_password given = { 0 };
	bool works = credential_derive(password, salt, 1, &given.quick);
	if (works && known == NULL)
		works = credential_derive(password, salt, stored.iterations, &given.token) &&
			credential_hash(rt_slice_str(given.token.text), &given.hash);
	else if (works && CRYPTO_memcmp(&known->quick, &given.quick, sizeof given.quick) == 0)
		given = *known;
	login->is_broken |= !works;
	if (works && CRYPTO_memcmp(&given.hash, &stored.hash, sizeof given.hash) == 0) {
		login->proved = given.hash;
		login->token = given.token;
		login->quick = given.quick;
		login->password_count = 0;
	}
	explicit_bzero(&given, sizeof given);
}

void account_login_begin(const struct accounts *accounts, struct rt_slice credential,
	struct rt_slice digest_id, bool is_beside_account, struct account_login *ret)
{
	struct rt_slice name = policy_digest_user(credential), secret = secret_of(credential);
	*ret = (struct account_login){ .is_checked =
					       !accounts_admit_unchecked(accounts, digest_id) };
	if (!rt_slice_is(name, ACCOUNT_TOKEN_USER)) {
		const struct account_entry *account = accounts_find(accounts, ACCOUNT_USER, name);
		if (is_beside_account)
			ret->is_checked = accounts_reserve(accounts, digest_id);
		if (account != NULL)
			memcpy(ret->name, account->key.p, account->key.len);
		ret->password_count = credential_copy_passwords(account, ret->passwords);
		for (uint32_t i = ret->password_count; i-- > 0 && ret->password_count > 0;)
			if (ret->passwords[i].iterations == CREDENTIAL_GENERATED_ITERATIONS)
				try_password(ret, i, secret, NULL);
		ret->is_guessable = account == NULL || ret->password_count > 0;
		return;
	}
	struct credential_hash hash;
	if (accounts != NULL && credential_hash(secret, &hash) &&
		accounts_find(accounts, ACCOUNT_TOKEN, rt_slice_str(hash.text)) != NULL)
		ret->proved = hash;
	ret->is_checked |= ret->proved.text[0] != '\0' || credential_is_own_token(secret);
}

bool account_login_try_cache(
	struct account_login *login, struct rt_slice credential, const struct password_cache *cache)
{
	uint32_t before = login->password_count;
	for (uint32_t i = before; i-- > 0 && login->password_count > 0;) {
		const struct cached_password *known = cache_find(cache, &login->passwords[i]);
		if (known != NULL)
			try_password(login, i, secret_of(credential), known);
	}
	return login->password_count < before;
}

void account_login_hash(struct account_login *login, struct rt_slice credential)
{
	while (login->password_count > 0)
		try_password(login, login->password_count - 1, secret_of(credential), NULL);
}

enum auth_outcome account_login_outcome(const struct account_login *login, struct rt_err *ret_why)
{
	ASSERT(login->password_count == 0);
	if (login->proved.text[0] != '\0')
		return AUTH_ACCEPTED;
	/* An unknown name is not quoted: it may be a password. */
	if (login->is_broken)
		rt_err_set(ret_why, PANDO_EIO,
			"login refused: OpenSSL cannot compute PBKDF2 with SHA-256; check its configuration");
	else if (login->name[0] != '\0')
		rt_err_set(ret_why, PANDO_EACCES, "wrong password for the account %s", login->name);
	else
		rt_err_set(ret_why, PANDO_EACCES, "unknown account or token; see pando user list");
	return login->is_broken ? AUTH_BROKEN : AUTH_REFUSED;
}
