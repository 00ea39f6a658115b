#include "common/locks/lock_guess.h"

#include <string.h>

static bool ends_in(const char *path, size_t len, const char *end)
{
	return len >= strlen(end) && memcmp(path + len - strlen(end), end, strlen(end)) == 0;
}

static const char *name_of(const char *path)
{
	const char *slash = strrchr(path, '/');
	return slash != NULL ? slash + 1 : path;
}

/* block-0000000001 and release-0000000001 only end like a contender. */
static bool is_longer_word(const char *name)
{
	const char *end = strrchr(name, '-'), *word = end;
	if (end == NULL || strstr(name, "__") != NULL)
		return false;
	while (word > name && word[-1] >= 'a' && word[-1] <= 'z')
		word--;
	return end - word > 4 && strncmp(word, "latch-", strlen("latch-")) != 0 &&
	       strncmp(word, "lease-", strlen("lease-")) != 0;
}

static bool is_among_leases(const char *path)
{
	return ends_in(path, (size_t)(name_of(path) - path), "/" RC_LEASES "/");
}

bool lock_needs_gate(const char *path) { return rc_is_kazoos_lease(name_of(path)); }

enum lock_guess lock_classify(struct lock_node node)
{
	const char *name = name_of(node.path);
	if (node.has_gate && rc_is_kazoos_lease(name))
		return LOCK_CERTAIN; /* Salt makes them persistent */
	struct rc_place place = rc_contender_of(name, node.cversion);
	if (place.mark == RC_OTHER)
		return LOCK_NONE;
	if (place.foreign)
		return node.is_ephemeral ? LOCK_GUESS_RECIPE : LOCK_NONE;
	if (place.mark == RC_LEASE && !is_among_leases(node.path))
		return node.is_ephemeral ? LOCK_GUESS_NAME : LOCK_NONE;
	/* Only kazoo's Lock can be asked for a persistent node. */
	bool may_be_persistent = place.family == RC_KAZOO;
	return (node.is_ephemeral || may_be_persistent) && !is_longer_word(name) ? LOCK_CERTAIN
										 : LOCK_GUESS_NAME;
}

enum lock_guess lock_classify_listed(const char *path, bool is_ephemeral)
{
	return lock_classify((struct lock_node){ .path = path,
		.is_ephemeral = is_ephemeral,
		.cversion = LOCK_ANY_COUNTER,
		.has_gate = true });
}

size_t lock_path_len(const char *contender)
{
	size_t len = (size_t)(name_of(contender) - contender) - 1;
	if (rc_place_of(contender).mark == RC_LEASE && is_among_leases(contender))
		len -= strlen("/" RC_LEASES);
	return len ?: 1;
}

size_t lock_semaphore_len(const char *gate)
{
	size_t len = strlen(gate);
	if (ends_in(gate, len, "/" RC_GATE))
		return len - strlen("/" RC_GATE) ?: 1;
	bool is_kazoos = ends_in(gate, len, RC_KAZOO_GATE) &&
			 strcmp(name_of(gate), RC_KAZOO_GATE) != 0;
	return is_kazoos ? len - strlen(RC_KAZOO_GATE) : 0;
}

void lock_kinds_add(struct lock_kinds *kinds, struct rc_place place, int change)
{
	if (place.mark != RC_LEASE && place.mark != RC_SHARD) /* which have no family */
		kinds->count[place.family] += (size_t)change;
}

enum lock_guess lock_guess_of_queue(const struct lock_kinds *kinds, enum lock_guess holder)
{
	if (kinds->count[RC_NO_FAMILY] > 0)
		return LOCK_GUESS_RECIPE;
	if (holder == LOCK_GUESS_NAME)
		return holder;
	int families = 0;
	for (int i = 0; i < RC_NO_FAMILY; i++)
		families += i != RC_UNIVERSAL && kinds->count[i] > 0;
	return families > 1 ? LOCK_GUESS_MIXED : LOCK_CERTAIN;
}

bool lock_is_named_by_recipe(const char *contender)
{
	return lock_classify_listed(contender, true) == LOCK_CERTAIN;
}

bool lock_is_timed(const char *holder, bool has_recipe, bool has_session)
{
	const char *name = name_of(holder);
	/* No library makes such a lease persistent. */
	if (!has_session && rc_place_of(name).mark == RC_LEASE)
		return false;
	bool leads = rc_place_of(name).family == RC_LATCH ||
		     strstr(name, RC_ELECTION_INFIX) != NULL;
	return has_recipe && !leads && rc_slot_of(name) < 0 && rc_place_of(name).mark != RC_SHARD;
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
	static const char *const texts[LOCK_NONE + 1] = {
		[LOCK_GUESS_RECIPE] =
			"the holder is a guess: pando does not know the recipe of some of these nodes, "
			"which may be no lock at all, but a list of members",
		[LOCK_GUESS_NAME] =
			"the holder is a guess: its node is only named like a contender's, "
			"and may be data or a leftover, but pando's locks wait for it",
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
