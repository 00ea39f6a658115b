#include "daemon/net/auth/auth_guesses.h"

#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "schema/runtime/rt_mem.h"

/* The table is set-associative. With one slot for each hash, two clients could evict each other for ever. */
enum { SETS = 2048, WAYS = 8 };

struct remembered {
	struct guess guess;
	uint8_t state;
};

struct guesses {
	bool has_key;
	uint8_t key[SHA256_DIGEST_LENGTH];
	struct remembered sets[SETS][WAYS]; /* each with the most recent first */
};

struct guesses *guesses_new(void) { return rt_calloc(1, sizeof(struct guesses)); }

void guesses_free(struct guesses *all)
{
	explicit_bzero(all->key, sizeof all->key);
	rt_free(all);
}

struct guess guess_of(struct guesses *all, struct rt_slice credential, struct rt_slice stored)
{
	uint8_t key[SHA256_DIGEST_LENGTH], mac[SHA256_DIGEST_LENGTH];
	struct guess guess = { 0 };
	if (!all->has_key)
		all->has_key = RAND_priv_bytes(all->key, sizeof all->key) == 1;
	if (all->has_key &&
		HMAC(EVP_sha256(), all->key, sizeof all->key, stored.p, stored.len, key, NULL) !=
			NULL &&
		HMAC(EVP_sha256(), key, sizeof key, credential.p, credential.len, mac, NULL) !=
			NULL)
		memcpy(guess.bytes, mac, sizeof guess.bytes);
	explicit_bzero(key, sizeof key);
	return guess;
}

bool guess_is_same(const struct guess *a, const struct guess *b)
{
	static const struct guess unknown;
	return memcmp(a, b, sizeof *a) == 0 && memcmp(a, &unknown, sizeof *a) != 0;
}

static size_t set_of(const struct guess *guess) { return rt_load32(guess->bytes) % SETS; }

/* The guess's slot in the set, or else that of the oldest entry. */
static size_t way_of(const struct remembered *set, const struct guess *guess)
{
	size_t way = 0;
	while (way < WAYS - 1 && !guess_is_same(&set[way].guess, guess))
		way++;
	return way;
}

enum guess_state guesses_find(const struct guesses *all, const struct guess *guess)
{
	const struct remembered *set = all->sets[set_of(guess)], *at = &set[way_of(set, guess)];
	return guess_is_same(&at->guess, guess) ? at->state : GUESS_NEW;
}

enum guess_state guesses_put(struct guesses *all, const struct guess *guess, enum guess_state state)
{
	enum guess_state before = guesses_find(all, guess);
	struct remembered *set = all->sets[set_of(guess)];
	memmove(set + 1, set, way_of(set, guess) * sizeof *set);
	set[0] = (struct remembered){ *guess, (uint8_t)state };
	return before;
}
