/* The table of ended ACLs, against a list that forgets nothing. */
#include "tests/unit/unit.h"

#include "daemon/core/recent/ended_acls.h"
#include "schema/runtime/rt_rand.h"

#define ENDINGS 600
#define PATHS 150u
#define USED_SLOTS 7u
#define AMPLE_BYTES (1u << 20)

/* By zxid. */
static struct {
	uint64_t path_hash;
	struct rt_blob *acl;
} endings[ENDINGS + 1];

/* Many of them have the same lower half, and so the same slot and the same place in the set. */
static uint64_t hash_of(uint64_t path) { return path << 32 | path % USED_SLOTS; }

/* What ended_acls_since promises while nothing is dropped. */
static struct rt_slice exactly(uint64_t path_hash, int64_t from, int64_t to)
{
	const struct rt_blob *all = NULL;
	for (int64_t zxid = from; zxid <= to; zxid++) {
		const struct rt_blob *acl = endings[zxid].acl;
		if (endings[zxid].path_hash != path_hash)
			continue;
		if (acl == NULL || (all != NULL && all != acl))
			return rt_slice_str("");
		all = acl;
	}
	return rt_blob_slice(all);
}

struct outcome {
	unsigned stricter; /* answers that are not exact */
	unsigned unknown;  /* of those, the ones that nobody passes */
};

/* ACLs of up to three kinds end, the third being unknown. The table has to reach back `reach` zxids. */
static struct outcome run(uint64_t kinds, int64_t reach, uint64_t max_bytes)
{
	struct rt_blob *acls[] = { rt_blob_new(rt_slice_str("ann")),
		rt_blob_new(rt_slice_str("bob")), NULL };
	struct outcome outcome = { 0 };
	struct ended_acls table;
	struct rt_rand draw;
	rt_rand_seed(&draw, kinds);
	ended_acls_init(&table);
	for (int64_t now = 1; now <= ENDINGS; now++) {
		endings[now].path_hash = hash_of(rt_rand_below(&draw, PATHS));
		endings[now].acl = acls[rt_rand_below(&draw, kinds)];
		ended_acls_add(&table, endings[now].path_hash, now, endings[now].acl);
		ended_acls_trim(&table, now - reach, max_bytes);
		ck_assert_uint_le(table.bytes, max_bytes);
		ck_assert_uint_le(table.by_path.count, (uint64_t)reach);
		int64_t from =
			now - (int64_t)rt_rand_below(&draw, (uint64_t)(now < reach ? now : reach));
		ck_assert_msg(ended_acls_since(&table, USED_SLOTS, from).p == NULL,
			"another slot is affected");
		for (uint64_t path = 0; path < PATHS; path++) {
			struct rt_slice got = ended_acls_since(&table, hash_of(path), from);
			struct rt_slice exact = exactly(hash_of(path), from, now);
			if (rt_slice_eq(got, exact))
				continue;
			ck_assert_msg(
				exact.p == NULL || rt_slice_is(got, ""), "an ACL is forgotten");
			outcome.stricter++;
			outcome.unknown += got.len == 0;
		}
	}
	ended_acls_done(&table);
	for (size_t i = 0; acls[i] != NULL; i++) {
		ck_assert_uint_eq(rt_blob_refs(acls[i]), 1);
		rt_blob_unref(acls[i]);
	}
	return outcome;
}

TEST_CASE("ended ACLs");

TEST(test_other_paths_do_not_count_as_far_back_as_the_table_reaches)
{
	ck_assert_uint_eq(run(3, ENDINGS, AMPLE_BYTES).stricter, 0);
	ck_assert_uint_eq(run(3, 40, AMPLE_BYTES).stricter, 0);
}

TEST(test_a_full_table_errs_only_by_hiding)
{
	ck_assert_uint_gt(run(2, ENDINGS, 8000).stricter, 0);
	ck_assert_uint_gt(run(3, ENDINGS, 8000).stricter, 0);
	ck_assert_uint_gt(run(3, ENDINGS, 0).stricter, 0);
}

TEST(test_a_full_table_of_one_acl_hides_nothing_from_its_readers)
{
	ck_assert_uint_eq(run(1, ENDINGS, 8000).unknown, 0);
}
