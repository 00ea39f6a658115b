/* Removes an ephemeral node that must not stay, whatever the connection does and however long a server refuses. It ends
 * when the node or its session is gone, and may outlive the object that had the node. */
#ifndef PANDO_RC_SWEEP_H
#define PANDO_RC_SWEEP_H

#include "recipes/rc_life.h"

/* The removals of an object that wants to know how they go. */
struct rc_sweeps {
	struct rc_refs *owner;
	/* Called after each attempt. It must not call back into the program. */
	void (*changed)(struct rc_refs *owner);
	struct rc_sweeps *parent; /* counts them instead; may be NULL */
	unsigned pending;
	int result; /* the latest refusal, until the last removal has succeeded */
};

struct rc_sweep {
	const char *path;
	/* If the create was not answered: a unique part of the node's name, and path is its directory. */
	const char *part;
	const char *proof; /* a node that exists only if path is ours; one multi deletes both */
	/* If not 0, the node was ours at this zxid. It is then deleted even without `proof`, unless it is newer. */
	int64_t zxid;
	bool uncertain; /* the node may be another session's, so its owner is read first */
	struct rc_sweeps *sweeps; /* may be NULL */
};

/* Sends the first request before it returns. The texts are copied. */
void rc_sweep(struct pando *c, struct rc_sweep what);

#endif
