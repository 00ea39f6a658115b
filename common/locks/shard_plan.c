#include "common/locks/shard_plan.h"

#include <stdlib.h>

#include "common/locks/lock_guess.h"

static int by_sequence(const void *a, const void *b)
{
	const struct shard_peer *x = a, *y = b;
	return (x->sequence > y->sequence) - (x->sequence < y->sequence);
}

static int by_tag(const void *a, const void *b)
{
	const struct shard_peer *x = a, *y = b;
	return (x->tag > y->tag) - (x->tag < y->tag);
}

bool shard_group_read(
	const char *const *names, size_t name_count, struct shard_name own, struct shard_group *ret)
{
	struct shard_group group = { .count = own.count, .rank = -1 };
	group.peers = malloc((name_count + 1) * sizeof *group.peers);
	if (group.peers == NULL)
		return false;
	long long oldest = own.sequence;
	for (size_t i = 0; i < name_count; i++) {
		struct shard_name name;
		if (!shard_name_parse(names[i], &name) || name.number != SHARD_WORKER)
			continue;
		if (name.count == own.count)
			group.peers[group.size++] =
				(struct shard_peer){ name.tag, name.sequence, 0 };
		else if (name.sequence < own.sequence)
			group.older_rival = names[i];
		if (name.sequence < oldest) {
			oldest = name.sequence;
			group.oldest_rival = name.count != own.count ? names[i] : NULL;
		}
	}
	qsort(group.peers, (size_t)group.size, sizeof *group.peers, by_sequence);
	for (int i = 0; i < group.size; i++) {
		group.peers[i].rank = i;
		group.rank = group.peers[i].sequence == own.sequence ? i : group.rank;
	}
	qsort(group.peers, (size_t)group.size, sizeof *group.peers, by_tag);
	*ret = group;
	return true;
}

void shard_group_done(struct shard_group *group)
{
	free(group->peers);
	*group = (struct shard_group){ .rank = -1 };
}

int shard_quota(const struct shard_group *group, int rank)
{
	return (group->count - rank + group->size - 1) / group->size;
}

/* -1 if the claim's worker is no member. */
static int rank_of(const struct shard_group *group, struct shard_name claim)
{
	const struct shard_peer *peer = bsearch(&(struct shard_peer){ .tag = claim.tag },
		group->peers, (size_t)group->size, sizeof *group->peers, by_tag);
	return peer != NULL ? peer->rank : -1;
}

bool shard_is_peers(const struct shard_group *group, const char *claim)
{
	struct shard_name name;
	int rank = claim != NULL && shard_name_parse(claim, &name) ? rank_of(group, name) : -1;
	return rank >= 0 && rank != group->rank;
}

int shard_pick(const struct shard_group *group, const char *const *claims, size_t claim_count,
	int wanted, int *ret_numbers)
{
	bool is_claimed[SHARD_COUNT_MAX] = {};
	int *loads = calloc((size_t)group->size, sizeof *loads);
	if (loads == NULL)
		return -1;
	for (size_t i = 0; i < claim_count; i++) {
		struct shard_name name;
		bool is_claim = shard_name_parse(claims[i], &name) && name.number != SHARD_WORKER;
		int rank = is_claim ? rank_of(group, name) : -1;
		if (rank >= 0) {
			is_claimed[name.number] = true;
			loads[rank]++;
		}
	}
	int reserved = 0, picked = 0;
	for (int rank = 0; rank < group->rank; rank++) {
		int lacking = shard_quota(group, rank) - loads[rank];
		reserved += lacking > 0 ? lacking : 0;
	}
	free(loads);
	for (int number = 0; number < group->count && picked < wanted; number++)
		if (!is_claimed[number] && reserved-- <= 0)
			ret_numbers[picked++] = number;
	return picked;
}

const char *shard_find_other_count(const char *const *names, size_t name_count, int count)
{
	struct shard_name name;
	for (size_t i = 0; i < name_count; i++)
		if (shard_name_parse(names[i], &name) && name.count != count)
			return names[i];
	return NULL;
}

bool shard_path_is_taken(const char *const *names, size_t name_count)
{
	bool is_taken = false;
	for (size_t i = 0; i < name_count; i++) {
		if (rc_place_of(names[i]).mark == RC_SHARD)
			return false;
		is_taken |= !lock_child_is_unknown(names[i]);
	}
	return is_taken;
}
