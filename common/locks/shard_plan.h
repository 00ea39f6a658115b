/* Which shards a worker takes. Each worker decides alone, from two listings: the group, and the claims.
 *
 * With W workers, the one of rank r by seniority has the quota ceil((N - r) / W). A join raises nobody else's quota and
 * a departure lowers nobody's, so no shard moves that does not have to.
 *
 * A shard is open if no member of the group has a claim to it. It may still be held by a worker that has left and is
 * draining. Its next owner queues behind that one at once, instead of listing all claims again whenever one goes.
 *
 * None of this is needed for safety. If workers with different views claim the same shard, the older claim wins. */
#ifndef PANDO_SHARD_PLAN_H
#define PANDO_SHARD_PLAN_H

#include <stddef.h>

#include "common/locks/shard_names.h"

struct shard_group {
	int count; /* of shards */
	struct shard_peer {
		uint64_t tag;
		long long sequence;
		int rank;
	} *peers; /* the workers with that count, by tag */
	int size;
	int rank; /* our own, or -1 if our node is missing */
	/* Names of the listing, or NULL. An older worker with another count is about to leave or to prevail, so nothing
	 * may be claimed yet. If that is the oldest of all, it has prevailed. */
	const char *older_rival, *oldest_rival;
};

/* Reads the listing of the workers for the one whose node is `own`. False without memory. */
bool shard_group_read(const char *const *names, size_t name_count, struct shard_name own,
	struct shard_group *ret);
void shard_group_done(struct shard_group *group);

/* How many shards the member of that rank is to hold. */
int shard_quota(const struct shard_group *group, int rank);
/* Whether a claim is that of another member, which is not going to give the shard up. */
bool shard_is_peers(const struct shard_group *group, const char *claim);

/* Picks up to `wanted` open shards, and returns how many; -1 without memory. It leaves the lowest ones to the older
 * workers that are below their quota, so that workers with the same view never pick the same. */
int shard_pick(const struct shard_group *group, const char *const *claims, size_t claim_count,
	int wanted, int *ret_numbers);

/* Of the children of the shards' path: a claim with another count, or NULL. */
const char *shard_find_other_count(const char *const *names, size_t name_count, int count);
/* Whether they show that the path is a lock's or a semaphore's, and that no shard is held there. */
bool shard_path_is_taken(const char *const *names, size_t name_count);

#endif
