/* The credentials that have failed lately, so that a client which repeats one is not taken for a guesser.
 *
 * Many are typing errors or old passwords, so only their HMACs are kept, under a key that ends with the process. One
 * thread uses it. */
#ifndef PANDO_AUTH_GUESSES_H
#define PANDO_AUTH_GUESSES_H

#include "schema/runtime/rt_buf.h"

/* All zero stands for a credential that cannot be recognised, and is always new. */
struct guess {
	uint8_t bytes[16];
};

enum guess_state {
	GUESS_NEW,
	GUESS_COUNTED, /* against an address, although it may yet be right */
	GUESS_WRONG,
};

struct guesses;
/* Takes 272 KiB at most. The least recently seen are forgotten first. */
struct guesses *guesses_new(void);
void guesses_free(struct guesses *all);

/* `stored` is what the credential is checked against. When that changes, it counts as a new guess. */
struct guess guess_of(struct guesses *all, struct rt_slice credential, struct rt_slice stored);
bool guess_is_same(const struct guess *a, const struct guess *b);

/* GUESS_NEW also for one that has been forgotten. */
enum guess_state guesses_find(const struct guesses *all, const struct guess *guess);
/* Sets the guess's state, and returns the previous one. */
enum guess_state guesses_put(
	struct guesses *all, const struct guess *guess, enum guess_state state);

#endif
