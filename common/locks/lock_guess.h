/* Whether a view of a lock rests on a guess. The command, the HTTP API and the history all decide that here, and use
 * the same words. */
#ifndef PANDO_LOCK_GUESS_H
#define PANDO_LOCK_GUESS_H

#include "common/locks/rc_places.h"

enum lock_guess {
	LOCK_CERTAIN,
	LOCK_GUESS_RECIPE, /* a contender has a name of no known recipe */
	LOCK_GUESS_MIXED,  /* the contenders have several known kinds of name */
	LOCK_GUESS_OWNER,  /* the path is an ephemeral node, which is shown as its own holder */
	LOCK_GUESS_CONTENT /* there is no contender, but the path is not empty */
};

/* How many contenders have each kind of name. Start with all zeros. */
struct lock_kinds {
	size_t count[RC_NO_FAMILY + 1];
};

/* Counts a contender that joins (1) or leaves (-1). `place` is from rc_contender_of. */
void lock_kinds_add(struct lock_kinds *kinds, struct rc_place place, int change);
enum lock_guess lock_guess_of_queue(const struct lock_kinds *kinds);

/* Whether no known recipe has a child of this name. */
bool lock_child_is_unknown(const char *name);
/* For an existing path without contenders. `has_content`: it has data or such a child. */
enum lock_guess lock_guess_of_node(const char *path, bool is_ephemeral, bool has_content);

/* A sentence without its capital and full stop; NULL for LOCK_CERTAIN. Static. */
const char *lock_guess_text(enum lock_guess guess);

#endif
