/* Which shards a worker takes, and what their nodes' names say. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "common/locks/lock_guess.h"
#include "common/locks/shard_plan.h"

enum { NAME_BYTES = 160, MOST = 40 };

struct listing {
	char texts[2 * MOST][NAME_BYTES];
	const char *names[2 * MOST];
	size_t count;
};

static const char *add(struct listing *l, struct shard_name name)
{
	char infix[NAME_BYTES / 4] = SHARD_WORKER_INFIX;
	if (name.number != SHARD_WORKER)
		(void)snprintf(infix, sizeof infix, SHARD_CLAIM_INFIX "%d-", name.number);
	(void)snprintf(l->texts[l->count], NAME_BYTES,
		"_c_00000000-0000-8000-0000-000000000000-" SHARD_OWNER_FORMAT "%s%010lld",
		name.count, (unsigned long long)name.tag, infix, name.sequence);
	l->names[l->count] = l->texts[l->count];
	return l->names[l->count++];
}

/* The order of the tags is not that of the ranks. */
static struct shard_name worker(int count, int rank)
{
	return (struct shard_name){ count, SHARD_WORKER, (uint64_t)(rank * 7 % 41), rank };
}

TEST(workers_with_one_view_pick_each_open_shard_once)
{
	for (int count = 1; count <= MOST; count++) {
		for (int size = 1; size <= MOST; size++) {
			struct listing workers = {}, claims = {};
			for (int rank = 0; rank < size; rank++)
				add(&workers, worker(count, rank));
			/* One is the oldest worker's, and one is held by a worker that has left. */
			add(&claims,
				(struct shard_name){ count, count / 2, worker(count, 0).tag, 0 });
			add(&claims, (struct shard_name){ count, 0, 99, 1 });
			int owners[MOST] = {}, numbers[MOST];
			owners[count / 2] = 1;
			for (int rank = 0; rank < size; rank++) {
				struct shard_group group;
				ck_assert(shard_group_read(
					workers.names, workers.count, worker(count, rank), &group));
				int quota = shard_quota(&group, group.rank),
				    wanted = quota - (rank == 0);
				ck_assert(quota == count / size || quota == count / size + 1);
				ck_assert_int_eq(shard_pick(&group, claims.names, claims.count,
							 wanted, numbers),
					wanted);
				for (int i = 0; i < wanted; i++)
					owners[numbers[i]]++;
				shard_group_done(&group);
			}
			for (int number = 0; number < count; number++)
				ck_assert_int_eq(owners[number], 1);
		}
	}
}

TEST(the_oldest_worker_decides_the_count)
{
	static const int counts[] = { 4, 6, 4 };
	struct listing workers = {};
	struct shard_group groups[3];
	for (int i = 0; i < 3; i++)
		add(&workers, worker(counts[i], i));
	for (int i = 0; i < 3; i++)
		ck_assert(shard_group_read(workers.names, 3, worker(counts[i], i), &groups[i]));
	ck_assert(groups[0].older_rival == NULL && groups[0].size == 2);
	ck_assert(groups[1].oldest_rival == workers.names[0]);
	ck_assert(groups[2].oldest_rival == NULL && groups[2].older_rival == workers.names[1]);
	for (int i = 0; i < 3; i++)
		shard_group_done(&groups[i]);
}

TEST(only_a_claim_is_a_contender)
{
	struct listing l = {};
	const char *last =
		add(&l, (struct shard_name){ SHARD_COUNT_MAX, SHARD_COUNT_MAX - 1, 1, 5 });
	ck_assert_int_eq(rc_place_of(last).shard, SHARD_COUNT_MAX - 1);
	ck_assert_int_eq(lock_classify_listed(last, true), LOCK_CERTAIN);
	ck_assert_int_eq(lock_classify_listed(add(&l, worker(4, 1)), true), LOCK_NONE);
	ck_assert_int_eq(rc_place_of("shard-7-0000000001").mark, RC_OTHER);
	ck_assert_int_eq(rc_place_of(add(&l, (struct shard_name){ 4, 4, 1, 5 })).mark, RC_OTHER);
	ck_assert_int_eq(
		rc_place_of(add(&l, (struct shard_name){ 5000, 4999, 1, 5 })).mark, RC_OTHER);
}
