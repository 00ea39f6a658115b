/* When a lock's present holder began to hold. Its node shows only when it joined, so this reads the changes of its
 * queue from then on, oldest first. */
#ifndef PANDO_PAST_BEGAN_H
#define PANDO_PAST_BEGAN_H

#include "pando/history_types.h"

enum { PAST_BEGAN_CHANGES_MAX = 10000, PAST_BEGAN_FIRST_PAGE = 4 };

struct tenure {
	const char *node; /* a contender of ZooKeeper's kind, or a key of etcd's */
	int64_t czxid, joined_ms, owner;
	int64_t pzxid; /* of the lock's node, or 0 if that has not been read */
};

struct past_began {
	struct tenure holder;
	int64_t time_ms; /* so far; it is also right once the changes have all been taken */
	bool is_known;   /* no later change can alter it */
	int older; /* of the nodes that it found there, those that are left; negative while unknown */
};

/* It is known at once if the node has stood in no queue, or if nothing has come or gone since it joined. */
struct past_began past_began_of(struct tenure holder);
/* The directory in which it has waited, for rt_free. */
char *past_began_queue(struct tenure holder);
/* Takes the next change of that directory's children, from the holder's czxid on. */
void past_began_take(struct past_began *began, const struct pando_change *change);

#endif
