/* What the memory budget expects a node to take, and an entry to delete. */
#include "daemon/core/node/node_budget.h"
#include "tests/lib/c/keyspace_rig.h"
#include "tests/lib/c/make.h"
#include "tests/unit/unit.h"

enum { LEASE = 7, LEASED_KEYS = 10, KEYS = 30 };

static struct keyspace_rig rig;
static int64_t granted_zxid;

static struct rig_reply run(struct keys_op op)
{
	return rig_txn(&rig, (struct keys_txn){ .success = RIG_OPS(op) });
}

static void set_up(void)
{
	rig_init(&rig, KEYS_DIALECT_ETCD);
	rig_grant(&rig, (struct keys_lease){ .id = LEASE, .ttl_ms = 60000 });
	granted_zxid = rig.zxid;
	for (int i = 0; i < KEYS; i++)
		run(rig_put((struct keys_put){
			.key = rig_text("/k/%d", 10 + i), .lease = i < LEASED_KEYS ? LEASE : 0 }));
}

static void tear_down(void) { rig_done(&rig); }

TEST_CASE("estimates", .setup = set_up, .teardown = tear_down);

static struct state_counts counts(void)
{
	struct state_counts all;
	state_counts(rig.state, &all);
	return all;
}

static uint64_t charge_for(const char *parent, const char *name, int32_t flags)
{
	struct state_counts before = counts();
	ck_assert_int_eq(
		rig_create(&rig, (const char *)rig_text("%s/%s", parent, name).p, "", flags).err,
		ZK_OK);
	struct state_counts after = counts();
	return budget_tree_bytes(&after) - budget_tree_bytes(&before);
}

TEST(test_only_a_bounded_part_of_a_persistent_path_is_free, .to = 2)
{
	char parent[300] = "/";
	memset(parent + 1, 'p', _i ? 298 : 198);
	rig_create(&rig, parent, "", 0);
	for (int i = 0; i < 20; i++) /* whose paths pay for the directories */
		(void)charge_for(parent, "", WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL);
	ck_assert_uint_eq(charge_for(parent, "a", 0), 128 + 1 + (_i ? 300 - 256 : 0));
	ck_assert_uint_eq(
		charge_for(parent, "b", WIRE_CREATE_MODE_EPHEMERAL), 128 + 48 + strlen(parent) + 2);

	uint64_t shared_bytes = counts().shared_bytes;
	run(rig_put((struct keys_put){ .key = rig_text("%s/key", parent) }));
	rig_reload(&rig);
	ck_assert_uint_eq(counts().keyspace_keys, KEYS + 1);
	ck_assert_uint_eq(counts().shared_bytes, shared_bytes);
}

TEST(test_every_way_to_delete_many_keys_is_foreseen, .to = 4)
{
	struct keys_op range =
		rig_remove((struct keys_delete){ .span = { rig_text("/k/1"), rig_text("/k/2") } });
	ck_assert_uint_eq(rig.forecast.keys, 0);
	if (_i == 0)
		run(range);
	else if (_i == 1)
		run(rig_nest(
			(struct keys_txn){ .success = RIG_OPS(range), .failure = RIG_OPS(range) }));
	else if (_i == 2)
		rig_lease(&rig, WIRE_OP_PANDO_KEYS_REVOKE, LEASE);
	else
		rig_expire(&rig, &(struct disk_entry_lease_expire){
					 .lease_id = LEASE, .renewed_zxid = granted_zxid });
	ck_assert_uint_eq(counts().keyspace_keys, KEYS - LEASED_KEYS);
	ck_assert_uint_eq(rig.forecast.keys, LEASED_KEYS);
}

TEST(test_the_length_of_the_deleted_keys_is_foreseen)
{
	for (int i = 0; i < 640; i++)
		run(rig_put((struct keys_put){
			.key = rig_text(i < 320 ? "/long/%04d" : "/long/x%093d", i) }));
	run(rig_remove((struct keys_delete){ .span = { rig_text("/long/"), rig_text("/long0") } }));
	ck_assert_uint_eq(rig.forecast.key_bytes, 320 * 10 + 320 * 100);
}

static struct keys_op delete_all_with_answer(void)
{
	return rig_remove((struct keys_delete){
		.span = { rig_text("/k/"), rig_text("/k0") }, .previous = true });
}

static void run_with_answer_limit(struct rt_vec ops, uint32_t answer_bytes)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_txn_request, { rig.space, { .success = ops } });
	MAKE(&body, keys_terms, { .answer_bytes = answer_bytes });
	rig_request(&rig, WIRE_OP_PANDO_KEYS_WRITE, make_slice(&body));
	rt_buf_done(&body);
}

TEST(test_a_deletion_whose_answer_is_too_large_needs_no_memory, .to = 3)
{
	struct keys_op all = delete_all_with_answer();
	struct keys_op one =
		rig_remove((struct keys_delete){ .span = { .key = rig_text("/k/10") } });
	struct keys_op nested = rig_nest((struct keys_txn){ .success = RIG_OPS(all) });
	struct rt_vec ops[] = { RIG_OPS(all), RIG_OPS(nested), RIG_OPS(one, all) };
	run_with_answer_limit(ops[_i], 100);
	ck_assert_uint_eq(counts().keyspace_keys, KEYS);
	ck_assert_uint_eq(rig.forecast.keys, _i == 2);
}

TEST(test_the_answer_of_a_deletion_is_foreseen)
{
	run(rig_put((struct keys_put){ .key = rig_text("/k/10"), .value = rig_text("%0400d", 0) }));
	run_with_answer_limit(RIG_OPS(delete_all_with_answer()), 100000);
	ck_assert_uint_eq(counts().keyspace_keys, 0);
	ck_assert_uint_eq(rig.forecast.keys, KEYS);
	ck_assert_uint_gt(rig.forecast.key_bytes, KEYS * 5 + 400);
}

TEST(test_a_deletion_is_foreseen_if_an_earlier_put_makes_its_answer_fit)
{
	static char large[5000];
	run(rig_put((struct keys_put){
		.key = rig_text("/k/10"), .value = rt_slice_of(large, sizeof large) }));
	struct keys_op shrink = rig_put((struct keys_put){ .key = rig_text("/k/10") });
	struct keys_op rest = rig_remove((struct keys_delete){
		.span = { rig_text("/k/"), rt_slice_of("", 1) }, .previous = true });
	run_with_answer_limit(RIG_OPS(shrink, rest), sizeof large);
	ck_assert_uint_eq(counts().keyspace_keys, 0);
	/* The request's size pays for the key that it puts. */
	ck_assert_uint_eq(rig.forecast.keys, KEYS - 1);
}

/* Of the keys /k/FIRST to before /k/END. */
static struct keys_op delete_with_answer(int first, int end)
{
	return rig_remove((struct keys_delete){
		.span = { rig_text("/k/%d", first), rig_text("/k/%d", end) }, .previous = true });
}

TEST(test_few_keys_are_ignored_unless_their_answer_is_large, .to = 2)
{
	static char large[20000];
	run(rig_put((struct keys_put){
		.key = rig_text("/k/10"), .value = rt_slice_of(large, _i ? sizeof large : 1) }));
	rig.few_deletions = 10;
	run(delete_with_answer(10, 15));
	ck_assert_uint_eq(rig.forecast.keys, _i ? 5 : 0);
}

static uint32_t answer_bytes_per_key(void)
{
	struct keys_pair pair = keyspace_pair(keyspace_get(rig_keyspace(&rig), rig_text("/k/10")));
	return (uint32_t)keys_pair_size(&pair);
}

TEST(test_overlapping_deletes_count_each_key_once)
{
	uint32_t answer_bytes = KEYS * answer_bytes_per_key();
	run_with_answer_limit(RIG_OPS(delete_with_answer(12, 15), delete_with_answer(30, 35),
				      delete_with_answer(10, 40), delete_with_answer(10, 20)),
		answer_bytes);
	ck_assert_uint_eq(counts().keyspace_keys, 0);
	ck_assert_uint_eq(rig.forecast.keys, KEYS);
	ck_assert_uint_eq(rig.forecast.key_bytes, KEYS * 5 + answer_bytes);
}

/* If the second delete overlaps the first, apply cannot refuse it before it has run the first. */
TEST(test_deletes_whose_answers_are_too_large_together_need_no_memory, .to = 3)
{
	struct keys_op low = delete_with_answer(10, 25), high = delete_with_answer(25, 40);
	struct rt_vec ops[] = { RIG_OPS(low, high), RIG_OPS(high, low),
		RIG_OPS(low, delete_with_answer(24, 40)) };
	run_with_answer_limit(ops[_i], 20 * answer_bytes_per_key());
	ck_assert_uint_eq(counts().keyspace_keys, KEYS);
	ck_assert_uint_eq(rig.forecast.keys, _i == 2 ? 15 : 0);
}

/* Deletes 20 keys if /k/10 has that value, and else 5. */
static struct keys_txn delete_by_value(const char *value)
{
	struct keys_compare compare = { .span = { .key = rig_text("/k/10") },
		.target = KEYS_TARGET_VALUE,
		.relation = WIRE_COMPARE_RELATION_EQUAL,
		.value = rig_text("%s", value) };
	return (struct keys_txn){ .compares = RIG_COMPARES(compare),
		.success = RIG_OPS(delete_with_answer(20, 40)),
		.failure = RIG_OPS(delete_with_answer(20, 25)) };
}

TEST(test_only_the_branch_that_runs_is_foreseen, .to = 4)
{
	bool succeeds = _i % 2, is_nested = _i / 2;
	struct keys_txn txn = delete_by_value(succeeds ? "" : "other");
	if (is_nested)
		run(rig_nest(txn));
	else
		rig_txn(&rig, txn);
	ck_assert_uint_eq(KEYS - counts().keyspace_keys, succeeds ? 20 : 5);
	ck_assert_uint_eq(rig.forecast.keys, succeeds ? 20 : 5);
}

/* A wait for memory would tell the caller whether its guess was right. */
TEST(test_the_forecast_reveals_no_unreadable_value, .to = 2)
{
	ck_assert_int_eq(rig_set_acl(&rig, "/etcd/k/10=", WIRE_PERM_WRITE, "al").err, ZK_OK);
	ck_assert_int_eq(rig_txn(&rig, delete_by_value(_i ? "" : "other")).err, ZK_NO_AUTH);
	ck_assert_uint_eq(rig.forecast.keys, 0);

	rig_login(&rig, "al");
	rig_txn(&rig, delete_by_value(""));
	ck_assert_uint_eq(rig.forecast.keys, 20);
}

#if !PANDO_CHECKS /* which would walk all the keys after each of 800 entries */
TEST(test_a_deletion_of_too_many_keys_needs_no_memory)
{
	for (uint32_t first = 0; first <= KEYS_TXN_KEYS; first += KEYS_TXN_OPS) {
		struct keys_op puts[KEYS_TXN_OPS];
		for (uint32_t i = 0; i < KEYS_TXN_OPS; i++)
			puts[i] = rig_put(
				(struct keys_put){ .key = rig_text("/many/%u", first + i) });
		rig_txn(&rig, (struct keys_txn){ .success = rig_ops(puts, KEYS_TXN_OPS) });
	}
	run(rig_remove((struct keys_delete){ .span = { rig_text("/many/"), rig_text("/many0") } }));
	ck_assert_uint_gt(counts().keyspace_keys, KEYS_TXN_KEYS);
	ck_assert_uint_eq(rig.forecast.keys, 0);
}
#endif
