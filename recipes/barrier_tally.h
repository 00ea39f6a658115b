/* Counts the participants of a double barrier's round that did not finish. A deleted node does not show whether its
 * owner finished or expired. So a participant that finishes raises the versions of its own node and of `ready`, in one
 * multi. It keeps its node, and with that `ready`, until everybody has done so or gone. The version of `ready` is final
 * then, so all get the same count. */
#ifndef PANDO_BARRIER_TALLY_H
#define PANDO_BARRIER_TALLY_H

#include "recipes/rc_int.h"

/* Ends the name of each participant that follows this protocol. */
#define TALLY_SUFFIX "-tracked"

/* The texts are borrowed. */
struct tally {
	struct rc_op op; /* tally_look is its `look` until `counted` is called */
	const char *path, *ready, *node, *id;
	const char *round; /* the data of `ready`: a heading, and a line for each participant */
	void (*counted)(struct rc_op *op, int unfinished);
	/* The first line whose participant may be at work; NULL until ours is recorded. */
	const char *next;
};

/* The number of participants, or 0 unless all have TALLY_SUFFIX. round may be NULL. */
int tally_size(const char *round);
void tally_look(struct rc_op *op);

#endif
