/* What is a lock: for certain, by a guess, or not at all. The command, the HTTP API, the history and the guard of a
 * recursive delete read the tree in their own ways, and all decide here and use the same words.
 *
 * Whatever makes `pando lock` or `pando semaphore` wait is at least a guess. */
#ifndef PANDO_LOCK_GUESS_H
#define PANDO_LOCK_GUESS_H

#include "common/locks/rc_places.h"

enum lock_guess {
	LOCK_CERTAIN,
	LOCK_GUESS_RECIPE,  /* a contender has a name of no known recipe */
	LOCK_GUESS_NAME,    /* its name ends like a recipe's, which would not have made that node */
	LOCK_GUESS_MIXED,   /* the contenders have several known kinds of name */
	LOCK_GUESS_OWNER,   /* the path is an ephemeral node, which is shown as its own holder */
	LOCK_GUESS_CONTENT, /* there is no contender, but the path is not empty */
	LOCK_NONE           /* the node is no contender */
};

enum { LOCK_ANY_COUNTER = -1 };

/* What a listing says of a node outside the keyspaces. */
struct lock_node {
	const char *path;
	bool is_ephemeral;
	int cversion;  /* of its parent, or LOCK_ANY_COUNTER; see rc_contender_of */
	bool has_gate; /* there is a node at its parent's path plus RC_KAZOO_GATE */
};

/* Whether the node contends for a lock: LOCK_CERTAIN, LOCK_GUESS_RECIPE, LOCK_GUESS_NAME or LOCK_NONE. */
enum lock_guess lock_classify(struct lock_node node);
/* The same for a node that was listed as a contender, so that only its owner was left to learn. */
enum lock_guess lock_classify_listed(const char *path, bool is_ephemeral);
/* Whether lock_classify depends on has_gate. */
bool lock_needs_gate(const char *path);

/* These return the length of a prefix of their path, at least 1 for the root. The first is the lock of a contender. The
 * second is the semaphore whose waiters would queue at this path, or 0. */
size_t lock_path_len(const char *contender);
size_t lock_semaphore_len(const char *gate);

/* How many contenders have each kind of name. Start with all zeros. */
struct lock_kinds {
	size_t count[RC_NO_FAMILY + 1];
};

/* Counts a contender that joins (1) or leaves (-1). `place` is from rc_contender_of. */
void lock_kinds_add(struct lock_kinds *kinds, struct rc_place place, int change);
/* For a path with contenders. `holder` is what lock_classify says of the first. */
enum lock_guess lock_guess_of_queue(const struct lock_kinds *kinds, enum lock_guess holder);

/* Whether a long hold or wait is a sign of trouble, given the first holder's node. It is not for leaders, slots and
 * shards, nor for what may be a list of members, or data. `has_recipe`: lock_is_named_by_recipe is true of one of the
 * contenders. `has_session`: the first holder or the first waiter is ephemeral. */
bool lock_is_timed(const char *holder, bool has_recipe, bool has_session);
bool lock_is_named_by_recipe(const char *contender);

/* Whether no known recipe has a child of this name. */
bool lock_child_is_unknown(const char *name);
/* For an existing path that the user has named, and that has no contenders. `has_content`: it has data or such a
 * child. Only here does a single ephemeral node count. */
enum lock_guess lock_guess_of_node(const char *path, bool is_ephemeral, bool has_content);

/* A sentence without its capital and full stop; NULL for LOCK_CERTAIN and LOCK_NONE. Static. */
const char *lock_guess_text(enum lock_guess guess);
/* Likewise, about a persistent contender. */
#define LOCK_UNOWNED_TEXT                                                                          \
	"no session owns this node, so it outlives its program; if that has ended, delete the node"

#endif
