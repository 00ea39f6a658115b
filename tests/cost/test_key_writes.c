/* The rules of apply that bound what a write of keys costs, and that entries of feature version 6 keep theirs. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/keyspace_rig.h"

#define S rt_slice_str
#define SPAN(k, e) ((struct keys_span){ S(k), S(e) })
#define PUT(k, ...) rig_put((struct keys_put){ .key = (k), __VA_ARGS__ })
#define GET(k) rig_range((struct keys_range){ .span = SPAN(k, "") })
#define DELETE(k, e) rig_remove((struct keys_delete){ .span = SPAN(k, e) })
#define RUN(...) outcome(rig_txn(&rig, (struct keys_txn){ .success = RIG_OPS(__VA_ARGS__) }))
#define IS(got, want) ck_assert_int_eq(got, want)
#define OK(got) IS(got, 0)
#define KEYS 2000 /* above every threshold, with two directories each */
#define OLD_LEVEL (DISK_PRICE_LEVEL - 1)

static struct keyspace_rig rig;
static const uint8_t megabyte[1 << 20];

static int outcome(struct rig_reply reply)
{
	return reply.err != ZK_OK ? reply.err : reply.header.status;
}

static void begin(uint8_t dialect)
{
	rig_init(&rig, dialect);
	OK(outcome(rig_grant(
		&rig, (struct keys_lease){ .id = 1, .releases = dialect == KEYS_DIALECT_CONSUL })));
}

static void begin_etcd(void) { begin(KEYS_DIALECT_ETCD); }
static void begin_consul(void) { begin(KEYS_DIALECT_CONSUL); }

static void end(void)
{
	if (rig.replica != NULL)
		rig_reload(&rig);
	rig_done(&rig);
}

static bool exists(const char *path) { return state_find(rig.state, S(path)) != NULL; }
static uint32_t key_count(void) { return keyspace_count(rig_keyspace(&rig), SPAN("/", "0")); }
static bool has_leftovers(void) { return state_prune_at_ms(rig.state) != INT64_MAX; }
/* A rollback keeps the batch's references. */
static bool has_touched_keys(void) { return rig.fb.held_count > KEYS / 2; }

static void fill(void)
{
	struct keys_op puts[100];
	for (uint32_t i = 0; i < KEYS; i += 100) {
		for (uint32_t j = 0; j < 100; j++)
			puts[j] = PUT(rig_text("/d/%04u/a/k", i + j), .lease = 1);
		OK(outcome(rig_txn(&rig, (struct keys_txn){ .success = rig_ops(puts, 100) })));
	}
}

static int run_on_terms(struct keys_terms terms, struct rt_vec ops)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_txn_request, { rig.space, { .success = ops } });
	MAKE(&body, keys_terms, terms);
	int result = outcome(rig_request(&rig, WIRE_OP_PANDO_KEYS_WRITE, make_slice(&body)));
	rt_buf_done(&body);
	return result;
}

TEST_CASE("etcd", .setup = begin_etcd, .teardown = end);

TEST(test_leftover_directories_go_later, .to = 2)
{
	fill();
	OK(_i == 0 ? RUN(DELETE("/d/", "/d0"))
		   : outcome(rig_lease(&rig, WIRE_OP_PANDO_KEYS_REVOKE, 1)));
	IS(key_count(), 0);
	ck_assert(!exists("/etcd/d/0000") && exists("/etcd/d/1999/a"));
	/* Three find a reason to stay, and a fourth only in a write that is rolled back. */
	OK(RUN(PUT(S("/d/1999/a/new"))));
	OK(rig_set_acl(&rig, "/etcd/d/1998/a", WIRE_PERM_READ, "al").err);
	OK(rig_create(&rig, "/etcd/d/1997/a/empty", "", 0).err);
	IS(RUN(PUT(S("/d/1996/a/new")), PUT(S("/k"), .lease = 2)), KEYS_STATUS_LEASE_NOT_FOUND);
	OK(rig_delete(&rig, "/etcd/d/1995/a").err);
	OK(rig_delete(&rig, "/etcd/d/1995").err);
	rig_reload(&rig);
	int64_t revision = keyspace_info(rig_keyspace(&rig)).revision;
	rig_prune(&rig);
	ck_assert(!has_leftovers());
	IS(state_descendants(state_find(rig.state, S("/etcd/d"))), 3 + 2 + 3);
	IS(keyspace_info(rig_keyspace(&rig)).revision, revision);
}

TEST(test_an_older_entry_knows_no_price)
{
	fill();
	rig.level = OLD_LEVEL;
	rig.space.flags = KEYS_SPACE_FLAG_SMALL;
	OK(run_on_terms((struct keys_terms){ 0, false },
		RIG_OPS(DELETE("/d/", "/d0"), PUT(S("/k"), .value = S("v")), GET("/k"))));
	ck_assert(!exists("/etcd/d") && !has_leftovers());
}

TEST(test_a_delete_is_refused_before_it_begins, .to = 2)
{
	fill();
	rig.level = _i == 0 ? OLD_LEVEL : DISK_LEVEL;
	OK(rig_set_acl(&rig, "/etcd/d/1999/a", WIRE_PERM_READ, "al").err);
	IS(RUN(DELETE("/d/", "/d0")), ZK_NO_AUTH);
	ck_assert(!has_touched_keys());
}

TEST(test_a_dry_run_changes_no_outcome, .to = 2)
{
	fill();
	IS(RUN(DELETE("/d/", "/d0"), PUT(S("/k"), .lease = 2)), KEYS_STATUS_LEASE_NOT_FOUND);
	ck_assert(!has_touched_keys());
	/* If the guard saw the key, it would hold. */
	struct keys_op check = { .kind = KEYS_OP_KIND_CHECK,
		.body = S(""),
		.guards = RIG_COMPARES({ SPAN("/d/0500/a/k", ""), KEYS_TARGET_VERSION,
			WIRE_COMPARE_RELATION_EQUAL, 1, S("") }) };
	IS(RUN(DELETE("/d/", "/d0"), check), KEYS_STATUS_FAILED);
	ck_assert(has_touched_keys() && !has_leftovers());
	IS(key_count(), KEYS);
	/* And if the range saw the keys, its answer would be too large. */
	struct keys_op last = _i == 0 ? GET("/k")
				      : rig_range((struct keys_range){ .span = SPAN("/", "0") });
	OK(run_on_terms((struct keys_terms){ 100, true },
		RIG_OPS(PUT(S("/k")), DELETE("/d/", "/d0"), last)));
	IS(key_count(), 1);
	IS(keyspace_pair(keyspace_get(rig_keyspace(&rig), S("/k"))).version, 1);
}

TEST(test_a_small_write_stays_small)
{
	fill();
	rig.space.flags = KEYS_SPACE_FLAG_SMALL;
	OK(RUN(PUT(S("/big"), .value = { megabyte, 100000 }), GET("/big")));
	IS(RUN(PUT(S("/k")), GET("/big")), KEYS_STATUS_NOT_SMALL);
	IS(RUN(PUT(S("/big"), .flags = KEYS_PUT_FLAG_PREVIOUS)), KEYS_STATUS_NOT_SMALL);
	IS(RUN(PUT(S("/big"), .flags = KEYS_PUT_FLAG_KEEP_VALUE)), KEYS_STATUS_NOT_SMALL);
	IS(RUN(DELETE("/d/", "/d0")), KEYS_STATUS_NOT_SMALL);
	OK(rig_set_acl(&rig, "/etcd/d/0001/a/k=", 31, "al").err);
	rig.level = DISK_LEASE_CHECK_LEVEL - 1;
	/* The put would have to check each key's ACL. */
	IS(RUN(PUT(S("/k"), .lease = 1)), KEYS_STATUS_NOT_SMALL);
	IS(key_count(), KEYS + 1);
	OK(RUN(DELETE("/d/", "/d/1")));
}

TEST(test_attaching_checks_runs_of_keys_and_misses_none)
{
	fill();
	rig.space.flags = KEYS_SPACE_FLAG_SMALL;
	for (uint32_t i = 0; i < KEYS; i += i < 20 || i > KEYS - 120 ? 1 : 97, rig_forget()) {
		char path[40];
		snprintf(path, sizeof path, "/etcd/d/%04u/a/k=", i);
		OK(rig_set_acl(&rig, path, WIRE_PERM_ADMIN, "al").err);
		IS(RUN(PUT(S("/k"), .lease = 1)), ZK_NO_AUTH);
		OK(rig_set_acl(&rig, path, 31, "al").err);
		OK(RUN(PUT(S("/k"), .lease = 1)));
		OK(RUN(DELETE("/k", "")));
		OK(rig_delete(&rig, path).err);
		OK(RUN(PUT(rig_text("/d/%04u/a/k", i), .lease = 1)));
	}
}

/* The oracle is the sort that any other range gets. */
static void check_queue(const struct keys_range *q, const struct queue_answer *answer)
{
	struct range_collector sorted, searched;
	struct keyspace_scan scan;
	range_collector_init(&sorted, q, KEYS_TXN_BYTES);
	range_collector_init(&searched, q, KEYS_TXN_BYTES);
	keyspace_scan_span(rig_keyspace(&rig), q->span, false, NULL, &scan);
	IS(answer->count, scan.left);
	while (scan.left > 0) {
		struct keys_pair pair = keyspace_pair(keyspace_scan_next(&scan));
		(void)range_collector_add(&sorted, &pair);
	}
	range_collector_take(&searched, answer);
	struct rt_vec want = range_collector_finish(&sorted),
		      got = range_collector_finish(&searched);
	ck_assert(rt_slice_eq(rt_slice_of(got.p, got.bytes), rt_slice_of(want.p, want.bytes)));
	IS(searched.more, sorted.more);
	range_collector_done(&sorted);
	range_collector_done(&searched);
}

TEST(test_a_queue_is_searched_as_it_would_be_sorted)
{
	static const char *const names[] = { "/m", "/m", "/m-", "/n" };
	struct rt_rand rand;
	uint32_t searched = 0;
	rt_rand_seed(&rand, 1);
	for (uint32_t i = 0; i < 2000; i++, rig_forget()) {
		struct keys_op ops[3];
		for (uint32_t j = 0; j < 3; j++) {
			const char *name = names[rt_rand_below(&rand, 4)];
			struct rt_slice key =
				rig_text("%s/%x", name, (unsigned)rt_rand_below(&rand, 60));
			/* A few have no lease, or one that fails. */
			uint64_t draw = rt_rand_below(&rand, 200);
			ops[j] = draw >= 120 ? DELETE((const char *)key.p, "")
					     : PUT(key, .lease = draw == 0 ? 0 : 1 + (draw < 9));
		}
		(void)rig_txn(&rig, (struct keys_txn){ .success = rig_ops(ops, 3) });
		if (i % 100 == 90 || i % 100 == 99)
			OK(RUN(i % 100 == 90 ? PUT(S("/m/inner/1"), .lease = 1)
					     : DELETE("/m/inner/1", "")));
		struct keys_range q = { .span = SPAN("/m/", "/m0"),
			.limit = 1,
			.sort = KEYS_TARGET_CREATE_REVISION,
			.flags = i % 2 == 0 ? KEYS_RANGE_FLAG_DESCENDING : 0,
			.max_create_revision =
				i % 3 == 0 ? 0 : rig.zxid - (int64_t)rt_rand_below(&rand, 400) };
		struct queue_answer answer;
		if (keyspace_search_queue(rig_keyspace(&rig), &q, &answer)) {
			check_queue(&q, &answer);
			searched++;
		}
	}
	ck_assert_uint_gt(searched, 1000);
}

static int acquire(uint32_t number, uint32_t bytes)
{
	return RUN(PUT(rig_text("k%u", number), .value = { megabyte, bytes }, .lease = 1,
		.flags = KEYS_PUT_FLAG_ACQUIRE));
}

TEST_CASE("consul", .setup = begin_consul, .teardown = end);

TEST(test_the_values_that_a_session_releases_are_bounded)
{
	rig_go_alone(&rig);
	for (uint32_t i = 0; i < KEYS_LEASE_VALUE_BYTES / sizeof megabyte; i++, rig_forget())
		OK(acquire(i, sizeof megabyte));
	IS(acquire(99, 1), KEYS_STATUS_LEASE_FULL);
	OK(acquire(99, 0));
	IS(RUN(PUT(S("k99"), .value = S("v"))), KEYS_STATUS_LEASE_FULL);
	IS(rig_set(&rig, "/consul/k99=", "v").limit, COST_KEY_LEASE_FULL);
	rig.level = OLD_LEVEL;
	OK(acquire(99, 1));
	rig.level = DISK_LEVEL;
	OK(rig_set(&rig, "/consul/k99=", "w").err);
	OK(acquire(0, 0));
	OK(acquire(99, 1000));
	state_check(rig.state);
}
