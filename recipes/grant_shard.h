/* The grants of which a worker of pando_shards(3) is made: its membership, and one for each shard that it has claimed.
 * As grants, they are trusted for as long as a lock is. */
#ifndef PANDO_GRANT_SHARD_H
#define PANDO_GRANT_SHARD_H

#include "common/locks/shard_names.h"
#include "recipes/grant_int.h"

enum { SHARD_INFIX_BYTES = 48 };

struct shard_grant {
	struct pando_grant grant;
	struct rc_claim claim;
	struct shard_name name;
	char infix[SHARD_INFIX_BYTES];
	char signed_mark[SHARD_INFIX_BYTES];
	const char *marks[3];
	/* Called with the options' argument when the claim has to wait, or has been dropped. It must not change it. */
	void (*changed)(void *arg);
	bool may_ask;
	bool is_asked; /* the program, to release it in this tenure */
};

/* The options' callback runs under the guard. NULL without memory. Free it with grant_free. */
struct shard_grant *shard_grant_new(struct pando *c, const char *dir, struct shard_name name,
	const struct pando_grant_options *options, void (*changed)(void *arg));

/* Like grant_ask, but for one attempt: where a lock would ask again, as in a new session, this fails with
 * PANDO_SESSION_EXPIRED. A shard's claim fails with PANDO_NO_NODE if it or its directory is deleted. */
void shard_grant_ask(struct shard_grant *s);

#endif
