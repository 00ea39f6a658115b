#include "daemon/net/auth/auth_account.h"

#include <openssl/crypto.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

/* More than the accounts have room for. */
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

static void cache_add(struct password_cache *cache, const struct cached_password *entry)
{
	struct cached_password **slot = &cache->all[cache->added++ % CACHED_MAX];
	if (*slot == NULL)
		*slot = rt_alloc(sizeof **slot);
	**slot = *entry;
}

static struct rt_slice secret_of(struct rt_slice credential)
{
	size_t skipped = (size_t)policy_digest_user(credential).len + 1;
	return skipped < credential.len
		       ? rt_slice_of(credential.p + skipped, credential.len - skipped)
		       : rt_slice_str("");
}

static void copy_passwords(const struct account_entry *account, struct account_login *login)
{
	memcpy(login->name, account->key.p, account->key.len);
	for (const struct account_entry *e = account; e < account->end; e++) {
		if (e->kind != ACCOUNT_PASSWORD)
			continue;
		ASSERT(login->password_count < ACCOUNT_PASSWORDS_MAX);
		struct account_password *copy = &login->passwords[login->password_count++];
		memcpy(copy->hash.text, e->key.p, ACCOUNT_HASH_CHARS);
		memcpy(copy->salt.text, e->detail.p, ACCOUNT_SALT_CHARS);
		copy->iterations = e->number;
	}
}

void account_login_begin(const struct accounts *accounts, struct rt_slice credential,
	struct rt_slice digest_id, struct account_login *ret)
{
	struct rt_slice name = policy_digest_user(credential), secret = secret_of(credential);
	*ret = (struct account_login){ .is_checked =
					       !accounts_admit_unchecked(accounts, digest_id) };
	if (!rt_slice_is(name, ACCOUNT_TOKEN_USER)) {
		const struct account_entry *account = accounts_find(accounts, ACCOUNT_USER, name);
		if (account != NULL)
			copy_passwords(account, ret);
		return;
	}
	struct credential_hash hash;
	if (accounts != NULL && credential_hash(secret, &hash) &&
		accounts_find(accounts, ACCOUNT_TOKEN, rt_slice_str(hash.text)) != NULL)
		ret->proved = hash;
	ret->is_checked |= ret->proved.text[0] != '\0' || credential_is_own_token(secret);
}

/* known: the cache's entry for `stored`, or NULL. Fills *entry for a password that is right. */
static enum auth_outcome compare(struct rt_slice password, const struct account_password *stored,
	const struct cached_password *known, struct cached_password *entry)
{
	struct rt_slice salt = rt_slice_str(stored->salt.text);
	if (!credential_derive(password, salt, 1, &entry->quick))
		return AUTH_BROKEN;
	if (known != NULL) {
		if (CRYPTO_memcmp(&known->quick, &entry->quick, sizeof entry->quick) != 0)
			return AUTH_REFUSED;
		*entry = *known;
		return AUTH_ACCEPTED;
	}
	if (!credential_derive(password, salt, stored->iterations, &entry->token) ||
		!credential_hash(rt_slice_str(entry->token.text), &entry->hash))
		return AUTH_BROKEN;
	return CRYPTO_memcmp(&entry->hash, &stored->hash, sizeof entry->hash) == 0 ? AUTH_ACCEPTED
										   : AUTH_REFUSED;
}

/* Tries those of the account's passwords that are in the cache, or those that are not. */
static enum auth_outcome try_passwords(struct account_login *login, struct rt_slice password,
	struct password_cache *cache, bool cached)
{
	enum auth_outcome outcome = AUTH_REFUSED;
	for (uint32_t i = 0; i < login->password_count && outcome == AUTH_REFUSED; i++) {
		const struct cached_password *known = cache_find(cache, &login->passwords[i]);
		if ((known != NULL) != cached)
			continue;
		struct cached_password entry = { 0 };
		outcome = compare(password, &login->passwords[i], known, &entry);
		if (outcome == AUTH_ACCEPTED) {
			login->proved = entry.hash;
			login->token = entry.token;
			if (!cached)
				cache_add(cache, &entry);
		}
		explicit_bzero(&entry, sizeof entry);
	}
	return outcome;
}

enum auth_outcome account_login_finish(struct account_login *login, struct rt_slice credential,
	struct password_cache *cache, struct rt_err *ret_why)
{
	if (login->proved.text[0] != '\0')
		return AUTH_ACCEPTED;
	/* The cache first: during a rotation, the other password may be one that nobody uses. */
	enum auth_outcome outcome = try_passwords(login, secret_of(credential), cache, true);
	if (outcome == AUTH_REFUSED)
		outcome = try_passwords(login, secret_of(credential), cache, false);
	/* An unknown name is not quoted: it may be a password. */
	if (outcome == AUTH_BROKEN)
		rt_err_set(ret_why, PANDO_EIO,
			"login refused: OpenSSL cannot compute PBKDF2 with SHA-256; check its configuration");
	else if (outcome == AUTH_REFUSED && login->name[0] != '\0')
		rt_err_set(ret_why, PANDO_EACCES, "wrong password for the account %s", login->name);
	else if (outcome == AUTH_REFUSED)
		rt_err_set(ret_why, PANDO_EACCES, "unknown account or token; see pando user list");
	return outcome;
}
