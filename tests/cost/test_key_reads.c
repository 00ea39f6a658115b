/* What reads and watches of keyspaces cost, in basic blocks (meter.h): a page does not depend on the
 * size of the keyspace, a write does not depend on others' watches, and no turn is long. Ten
 * times the keys, waiters or watchers cost about ten times the work. */
#include <stdcountof.h>

#include "tests/unit/server/keys_fixture.h"

#include "tests/cost/meter.h"

#define MANY_KEYS 30000
#define ITERATION_WORK 4000000u /* a few milliseconds */

struct cost {
	uint64_t work, longest_iteration;
};

/* The meter would take so many puts in one go for a runaway. Returns the revision. */
static int64_t fill(const char *prefix, int count)
{
	int64_t revision = 0;
	for (int from = 0; from < count; from += 1000) {
		revision = put_from(prefix, from, from + 1000, "value");
		(void)meter_take_work();
	}
	return revision;
}

/* Of the shard alone. */
static struct cost settle(void)
{
	struct cost cost = { 0 };
	for (bool busy = true; busy;) {
		(void)meter_take_work();
		busy = inproc_io(p, 0);
		uint64_t work = meter_take_work();
		cost.work += work;
		cost.longest_iteration = work > cost.longest_iteration ? work
								       : cost.longest_iteration;
		busy |= inproc_core(p);
		busy |= inproc_sync(p);
	}
	if (getenv("PANDO_VERBOSE") != NULL)
		(void)fprintf(stderr, "work %llu, longest turn %llu\n",
			(unsigned long long)cost.work, (unsigned long long)cost.longest_iteration);
	return cost;
}

/* As kube-apiserver asks for it: from a key on, with a limit and the revision of the first page. */
static uint64_t cost_of_page(int keys, bool at_past_revision)
{
	keys_begin_with((struct inproc_config){ 0 });
	int64_t revision = fill("/pods/", keys);
	put_many("/pods/", 300, "changed");
	put_many("/other/", 100, "new");
	keys_send_range(ann, &(struct keys_range){ .span = keys_span_of("/pods/00200", "/pods0"),
				     .revision = at_past_revision ? revision : 0,
				     .limit = 500 });
	uint64_t work = settle().work;
	char ending[64];
	(void)snprintf(ending, sizeof ending, "/pods/00699=value of %d more\n", keys - 200);
	const char *told = keys_received(ann);
	ck_assert_ptr_nonnull(strstr(told, ending));
	ck_assert((strstr(told, "changed") == NULL) == at_past_revision);
	return work;
}

TEST_CASE("all", .setup = keys_begin, .teardown = keys_end);

TEST(test_a_page_costs_the_same_in_any_keyspace, .to = 2)
{
	uint64_t small = cost_of_page(1000, _i == 1), large = cost_of_page(MANY_KEYS, _i == 1);
	ck_assert_uint_lt(large, small + small / 10);
}

TEST(test_no_read_takes_a_long_iteration)
{
	int64_t revision = fill("/", MANY_KEYS);
	delete_keys("/", "/20000");
	const struct keys_range ranges[] = {
		{ .span = ALL_KEYS },
		{ .span = ALL_KEYS, .revision = revision, .flags = KEYS_RANGE_FLAG_DESCENDING },
		{ .span = ALL_KEYS, .revision = 1 },
		{ .span = ALL_KEYS, .revision = revision, .flags = KEYS_RANGE_FLAG_COUNT_ONLY },
		{ .span = ALL_KEYS, .limit = 1, .sort = KEYS_TARGET_CREATE_REVISION },
		{ .span = ALL_KEYS, .limit = 1, .min_mod_revision = INT64_MAX },
	};
	for (size_t i = 0; i < countof(ranges); i++) {
		keys_send_range(ann, &ranges[i]);
		(void)meter_take_peak_bytes();
		ck_assert_uint_lt(settle().longest_iteration, ITERATION_WORK);
		ck_assert(ranges[i].limit == 0 || meter_take_peak_bytes() < (1u << 20));
		ck_assert_int_eq(strncmp(keys_received(ann), "OK", 2), 0);
	}
}

static uint64_t cost_of_put(void)
{
	keys_send_put(ann, "/02500x", "value");
	uint64_t work = settle().work;
	ck_assert_str_eq(keys_received(ann), "OK\n");
	return work;
}

TEST(test_a_write_does_not_pay_for_watches_of_other_keys)
{
	put("/k", "0");
	uint64_t alone = cost_of_put();
	struct keys_client *eve = caller("eve", EVE);
	for (int id = 0; id < 5000; id++) {
		char key[16], end_key[16];
		(void)snprintf(key, sizeof key, "/%05d/", id);
		(void)snprintf(end_key, sizeof end_key, "/%05d0", id);
		keys_send_watch(eve, id, keys_span_of(key, id % 2 == 0 ? end_key : NULL), 0, 0);
	}
	inproc_settle(p);
	ck_assert_uint_lt(cost_of_put(), alone + 3000);
}

/* Each of them has every key of a large deletion in its span, and hardly an event to show for it. */
TEST(test_many_watches_of_a_large_revision_take_no_long_iteration)
{
	enum { WATCHES = 200 };
	int64_t revision = fill("/", 10000);
	struct keys_client *eve = caller("eve", EVE), *stalled = caller("stalled", EVE);
	for (int id = 0; id < WATCHES; id++) {
		keys_send_watch(eve, id, ALL_KEYS, id % 2 == 0 ? 0 : revision + 100,
			id % 2 == 0 ? KEYS_WATCH_FLAG_NO_DELETES : 0);
		keys_send_watch(stalled, id, ALL_KEYS, 0, KEYS_WATCH_FLAG_PREVIOUS);
	}
	inproc_settle(p);
	stalled->link->reads = false;
	keys_send_delete(ann, "/", "");
	ck_assert_uint_lt(settle().longest_iteration, ITERATION_WORK);
	ck_assert_uint_lt(srv_client_bytes(p->shards[0]), 4u << 20);
}

/* ---- Scale ---- */

static uint64_t total_work;

/* Counts the shard's work and apply's, and expects no refusal. */
static void serve(void)
{
	inproc_settle(p);
	total_work += meter_take_work();
	for (struct keys_reply reply; keys_next(ann, &reply); ann->last = reply)
		ck_assert(reply.err == ZK_OK && reply.header.status == KEYS_STATUS_OK);
}

/* Scattered, as the ids of leases are. Valid until the next call. */
static const char *key_of(int number, const char *tail)
{
	static char key[64];
	(void)snprintf(key, sizeof key, "/m/%x%s", (unsigned)number * 2654435761u, tail);
	return key;
}

/* With a range after it, unless that is NULL. */
static void put_leased(const char *key, const struct keys_range *range_after)
{
	struct make_list ops;
	make_list_init(&ops);
	keys_add_put(&ops, &(struct keys_put){ .key = rt_slice_str(key), .lease = 1 });
	if (range_after != NULL)
		keys_add_range(&ops, range_after);
	keys_send_ops(ann, WIRE_OP_PANDO_KEYS_WRITE, &ops);
	serve();
}

static void list_and_delete(int count)
{
	for (int i = 0; i < count; i++)
		put_leased(key_of(i, "/a/k"), NULL);
	keys_send_range(ann, &(struct keys_range){ .span = ALL_KEYS });
	keys_send_delete(ann, "/", "");
}

static void revoke_lease(int count)
{
	for (int i = 0; i < count; i++)
		put_leased(key_of(i, "/a/k"), NULL);
	keys_send_number(ann, WIRE_OP_PANDO_KEYS_REVOKE, 1);
}

/* As clientv3's mutex does. */
static void queue_for_a_lock(int count)
{
	struct keys_range first = {
		.span = keys_span_of("/m/", "/m0"), .limit = 1, .sort = KEYS_TARGET_CREATE_REVISION
	};
	struct keys_range ahead = first;
	ahead.flags = KEYS_RANGE_FLAG_DESCENDING;
	for (int i = 0; i < count; i++)
		put_leased(key_of(i, ""), &first);
	int64_t before = ann->last.header.revision - count;
	for (int i = 1; i < 2 * count; i++) {
		if (i < count)
			keys_send_watch(ann, i, keys_span_of(key_of(i - 1, ""), NULL),
				before + i + 1, KEYS_WATCH_FLAG_SIGNAL);
		else
			keys_send_delete(ann, key_of(i - count, ""), NULL);
		ahead.max_create_revision = before + i % count;
		keys_send_range(ann, &ahead);
		serve();
	}
}

static void watch_a_key_each(int count)
{
	for (int i = 0; i < count; i++)
		keys_send_watch(ann, i, keys_span_of(key_of(i, ""), NULL), 0, 0);
	for (int i = 0; i < count; i++)
		put_leased(key_of(i, ""), NULL);
}

static void watch_one_prefix(int count)
{
	for (int i = 0; i < count; i++)
		keys_send_watch(ann, i, ALL_KEYS, 0, 0);
	for (int i = 0; i < 5; i++)
		put_leased(key_of(i, ""), NULL);
}

static void (*const loads[])(int count) = { list_and_delete, revoke_lease, queue_for_a_lock,
	watch_a_key_each, watch_one_prefix };

static uint64_t work_of(void (*load)(int count), int count)
{
	keys_begin_with((struct inproc_config){ 0 });
	keys_send_grant(ann, 1, 0);
	serve();
	total_work = 0;
	load(count);
	serve();
	return total_work;
}

/* The indexes have a level more. */
TEST(test_ten_times_as_many_cost_about_ten_times_as_much, .to = countof(loads))
{
	uint64_t few = work_of(loads[_i], 400), many = work_of(loads[_i], 4000);
	if (getenv("PANDO_VERBOSE") != NULL)
		(void)fprintf(stderr, "load %d: %.1f times\n", _i, (double)many / (double)few);
	ck_assert_uint_lt(many, 15 * few);
}

/* ---- Admission ---- */

TEST(test_heavy_writes_enter_the_log_one_at_a_time)
{
	put("/k", "0");
	struct keys_client *eve = caller("eve", EVE), *bob = caller("bob", EVE),
			   *gone = caller("gone", EVE);
	inproc_settle(p);
	ann->space.flags = KEYS_SPACE_FLAG_SMALL;
	keys_send_delete(eve, "/a", "/b");
	(void)inproc_io(p, 0);
	keys_send_delete(bob, "/a", "/b");
	keys_send_delete(gone, "/", "");
	keys_send_delete(ann, "/a", "/b");
	for (int i = 0; i < 10; i++) {
		(void)inproc_io(p, 0);
		/* The core learns that none of them is quiet. Nothing is synced. */
		(void)inproc_core(p);
	}
	ck_assert_uint_eq(shard_stats().outstanding, 2);
	/* This client uses the opcode as its xid. */
	srv_withdraw(gone->link->conn, WIRE_OP_PANDO_KEYS_WRITE);
	ck_heard(bob, "OK\n");
	ck_heard(gone, "CONNECTION_LOSS\n");
	ck_assert_str_eq(range(bob, (struct keys_range){ .span = ALL_KEYS }), "OK /k=0 of 1\n");
}

/* The loss of the leader and a snapshot end a caller's connection too. */
TEST(test_a_heavy_write_without_a_result_holds_up_nobody)
{
	put("/k", "0");
	struct keys_client *eve = caller("eve", EVE);
	inproc_settle(p);
	keys_send_delete(eve, "/a", "/b");
	(void)inproc_io(p, 0);
	keys_send_delete(ann, "/a", "/b");
	(void)inproc_io(p, 0);
	ck_assert_uint_eq(shard_stats().writes_paced, 1);
	inproc_hang_up(eve->link);
	(void)inproc_io(p, 0);
	ck_heard(ann, "OK\n");
}
