#include "common/accounts/credentials.h"

#include <openssl/evp.h>
#include <openssl/rand.h>

#include "schema/runtime/rt_hex.h"

#define KEY_BYTES (ACCOUNT_HASH_CHARS / 2)
#define PREFIX_LEN (sizeof CREDENTIAL_TOKEN_PREFIX - 1)

/* Wipes the key. */
static void make_token(uint8_t key[KEY_BYTES], struct credential_token *ret)
{
	*ret = (struct credential_token){ CREDENTIAL_TOKEN_PREFIX };
	*rt_hex_encode(key, KEY_BYTES, ret->text + PREFIX_LEN) = '\0';
	explicit_bzero(key, KEY_BYTES);
}

static bool random_text(char ret[ACCOUNT_SALT_CHARS + 1])
{
	uint8_t bytes[ACCOUNT_SALT_CHARS / 2];
	if (RAND_priv_bytes(bytes, sizeof bytes) != 1)
		return false;
	*rt_hex_encode(bytes, sizeof bytes, ret) = '\0';
	explicit_bzero(bytes, sizeof bytes);
	return true;
}

uint32_t credential_copy_passwords(
	const struct account_entry *account, struct account_password ret[ACCOUNT_PASSWORDS_MAX])
{
	uint32_t count = 0;
	memset(ret, 0, ACCOUNT_PASSWORDS_MAX * sizeof *ret);
	for (const struct account_entry *e = account; e != NULL && e < account->end; e++) {
		if (e->kind != ACCOUNT_PASSWORD)
			continue;
		ASSERT(count < ACCOUNT_PASSWORDS_MAX);
		memcpy(ret[count].hash.text, e->key.p, ACCOUNT_HASH_CHARS);
		memcpy(ret[count].salt.text, e->detail.p, ACCOUNT_SALT_CHARS);
		ret[count++].iterations = e->number;
	}
	return count;
}

bool credential_copy_is_current(const struct account_entry *account,
	const struct account_password copy[ACCOUNT_PASSWORDS_MAX])
{
	struct account_password now[ACCOUNT_PASSWORDS_MAX];
	(void)credential_copy_passwords(account, now);
	for (size_t i = 0; i < ACCOUNT_PASSWORDS_MAX; i++)
		if (strcmp(now[i].hash.text, copy[i].hash.text) != 0)
			return false;
	return true;
}

/* Sets the hash that goes with the salt and the iterations. */
static bool hash_password(struct rt_slice password, struct account_password *stored)
{
	struct credential_token token;
	bool good = credential_derive(password, rt_slice_str(stored->salt.text), stored->iterations,
			    &token) &&
		    credential_hash(rt_slice_str(token.text), &stored->hash);
	explicit_bzero(&token, sizeof token);
	return good;
}

static void put_line(const struct account_password *stored, struct rt_buf *out)
{
	rt_buf_fmt(out, "password %s %u:%s\n", stored->hash.text, stored->iterations,
		stored->salt.text);
}

static bool put_password(struct rt_slice password, uint32_t iterations, struct rt_buf *out)
{
	struct account_password stored = { .iterations = iterations };
	if (!random_text(stored.salt.text) || !hash_password(password, &stored))
		return false;
	put_line(&stored, out);
	return true;
}

bool credential_put_password(struct rt_slice password,
	const struct account_password current[ACCOUNT_PASSWORDS_MAX], struct rt_buf *out)
{
	/* Logins try the newest first, which matters if an older release has stored one password twice. */
	for (size_t i = ACCOUNT_PASSWORDS_MAX; i-- > 0;) {
		struct account_password given = current[i];
		if (given.iterations == 0)
			continue;
		if (!hash_password(password, &given))
			return false;
		if (strcmp(given.hash.text, current[i].hash.text) == 0) {
			put_line(&given, out);
			return true;
		}
	}
	return put_password(password, CREDENTIAL_ITERATIONS, out);
}

bool credential_generate_password(struct rt_buf *out, struct credential_password *ret)
{
	return random_text(ret->text) &&
	       put_password(rt_slice_str(ret->text), CREDENTIAL_GENERATED_ITERATIONS, out);
}

bool credential_new_key(struct accounts_key *ret)
{
	return RAND_priv_bytes(ret->bytes, sizeof ret->bytes) == 1;
}

bool credential_new_token(struct credential_token *ret)
{
	uint8_t key[KEY_BYTES];
	if (RAND_priv_bytes(key, sizeof key) != 1)
		return false;
	make_token(key, ret);
	return true;
}

bool credential_derive(struct rt_slice password, struct rt_slice salt, uint32_t iterations,
	struct credential_token *ret)
{
	uint8_t key[KEY_BYTES];
	if (PKCS5_PBKDF2_HMAC((const char *)password.p, (int)password.len, salt.p, (int)salt.len,
		    (int)iterations, EVP_sha256(), sizeof key, key) != 1)
		return false;
	make_token(key, ret);
	return true;
}

bool credential_hash(struct rt_slice token, struct credential_hash *ret)
{
	uint8_t hash[EVP_MAX_MD_SIZE];
	if (EVP_Digest(token.p, token.len, hash, NULL, EVP_sha256(), NULL) != 1)
		return false;
	*rt_hex_encode(hash, KEY_BYTES, ret->text) = '\0';
	return true;
}

bool credential_is_own_token(struct rt_slice token)
{
	return token.len == PREFIX_LEN + ACCOUNT_HASH_CHARS &&
	       memcmp(token.p, CREDENTIAL_TOKEN_PREFIX, PREFIX_LEN) == 0;
}
