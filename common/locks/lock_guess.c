#include "common/locks/lock_guess.h"

#include <string.h>

void lock_kinds_add(struct lock_kinds *kinds, struct rc_place place, int change)
{
	if (place.mark != RC_LEASE) /* which has no family */
		kinds->count[place.family] += (size_t)change;
}

enum lock_guess lock_guess_of_queue(const struct lock_kinds *kinds)
{
	if (kinds->count[RC_NO_FAMILY] > 0)
		return LOCK_GUESS_RECIPE;
	int families = 0;
	for (int i = 0; i < RC_NO_FAMILY; i++)
		families += i != RC_UNIVERSAL && kinds->count[i] > 0;
	return families > 1 ? LOCK_GUESS_MIXED : LOCK_CERTAIN;
}

bool lock_child_is_unknown(const char *name)
{
	return strcmp(name, RC_LEASES) != 0 && strcmp(name, RC_GATE) != 0 &&
	       strcmp(name, RC_COUNT) != 0 && rc_place_of(name).mark == RC_OTHER;
}

enum lock_guess lock_guess_of_node(const char *path, bool is_ephemeral, bool has_content)
{
	/* A contender's own node does not show whether it holds or waits. */
	if (is_ephemeral && rc_place_of(path).mark == RC_OTHER)
		return LOCK_GUESS_OWNER;
	return is_ephemeral || has_content ? LOCK_GUESS_CONTENT : LOCK_CERTAIN;
}

const char *lock_guess_text(enum lock_guess guess)
{
	static const char *const texts[] = {
		[LOCK_GUESS_RECIPE] =
			"the holder is a guess: pando does not know the recipe of some of these nodes, "
			"which may be no lock at all, but a list of members",
		[LOCK_GUESS_MIXED] =
			"the holder is a guess: the contenders have different kinds of name, "
			"so one that is shown as waiting may hold the lock too",
		[LOCK_GUESS_OWNER] = "the holder is a guess: this is a single ephemeral node, "
				     "and pando does not know whether its owner uses it as a lock",
		[LOCK_GUESS_CONTENT] =
			"that nobody holds it is a guess: it has no queue of contenders, but it is not empty, "
			"so it may be a kind of lock that pando does not know",
	};
	return texts[guess];
}
