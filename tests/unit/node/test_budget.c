/* How the memory budget is derived and divided, and what it admits. */
#include <stdcountof.h>

#include "daemon/base/limits.h"
#include "daemon/core/node/node_budget.h"
#include "tests/unit/unit.h"

#define MIB (UINT64_C(1) << 20)

static struct budget divide(uint64_t total_bytes)
{
	return budget_divide(&(struct budget){ .total_bytes = total_bytes,
		.pending_bytes = LIMIT_PENDING_BYTES,
		.pending_log_bytes = LIMIT_PENDING_LOG_BYTES,
		.pending_rows = LIMIT_PENDING_ROWS,
		.client_bytes = LIMIT_CLIENT_BYTES,
		.watch_history_bytes = LIMIT_HISTORY_BYTES,
		.sessions = LIMIT_SESSIONS });
}

static uint64_t caches_beside(const struct budget *b, uint64_t tree_bytes)
{
	return budget_cache_bytes(b, b->watch_history_bytes, tree_bytes) +
	       budget_cache_bytes(b, b->cache_bytes, tree_bytes);
}

static uint64_t pool_beside(const struct budget *b, uint64_t tree_bytes, uint64_t tls_connections)
{
	struct pool pool = { 0 };
	pool_resize(&pool, budget_pool(b, LIMIT_CLIENT_BYTES, tree_bytes, tls_connections));
	return pool_limit_bytes(&pool);
}

TEST(test_the_default_follows_the_tightest_limit)
{
	ck_assert_uint_eq(budget_default(800 * MIB, UINT64_MAX), 700 * MIB);
	ck_assert_uint_eq(budget_default(8000 * MIB, 848 * MIB), 700 * MIB);
	ck_assert_uint_eq(budget_default(8000 * MIB, MIB), LIMIT_BUDGET_MIN_BYTES);
}

TEST(test_a_full_tree_and_all_buffers_fit)
{
	uint64_t smaller_tree = 0;
	for (uint64_t total = LIMIT_BUDGET_MIN_BYTES; total <= UINT64_C(1) << 50;
		total += total / 3) {
		struct budget b = divide(total);
		uint64_t used = b.tree_bytes + b.work_bytes + 2 * b.pending_bytes +
				pool_beside(&b, b.tree_bytes, 0) + caches_beside(&b, b.tree_bytes) +
				4 * b.window_bytes;
		ck_assert_uint_lt(used, total);
		ck_assert_uint_gt(b.tree_bytes, total / 100 * 19);
		ck_assert_uint_gt(b.tree_bytes, smaller_tree);
		/* the default request is always possible, and never overflows a peer's queue */
		struct budget_verdict v =
			budget_evaluate(0, b.tree_bytes, &(struct budget_verdict){ 0 });
		ck_assert_uint_ge(v.request_bytes, LIMIT_FRAME_BYTES);
		ck_assert_uint_ge(b.client_bytes, 2 * LIMIT_FRAME_BYTES);
		ck_assert_uint_gt(b.queue_bytes, b.window_bytes + LIMIT_LARGE_ENTRY_BYTES + MIB);
		smaller_tree = b.tree_bytes;
	}
}

TEST(test_ample_memory_changes_no_other_limit)
{
	struct budget ample = divide(16384 * MIB), none = divide(0);
	ck_assert_uint_eq(none.tree_bytes, 0);
	ample.total_bytes = ample.tree_bytes = ample.work_bytes = ample.lent_bytes = 0;
	ck_assert_mem_eq(&ample, &none, sizeof ample);
}

TEST(test_the_caches_yield_to_a_tree_of_half_a_gibibyte)
{
	struct budget b = divide(budget_default(1024 * MIB, UINT64_MAX));
	uint64_t all = b.watch_history_bytes + b.cache_bytes;
	ck_assert_uint_ge(b.tree_bytes, 512 * MIB);
	ck_assert_uint_eq(caches_beside(&b, 480 * MIB), all);
	ck_assert_uint_eq(caches_beside(&b, 2 * b.tree_bytes), all / 4);
	ck_assert_uint_ge(budget_work_bytes(&b, b.tree_bytes), LIMIT_REPLY_BYTES);
	ck_assert_uint_ge(budget_work_bytes(&b, 256 * MIB), 256 * MIB);
	for (uint64_t tree = 0; tree <= b.tree_bytes; tree += MIB)
		ck_assert_uint_le(tree + caches_beside(&b, tree) + pool_beside(&b, tree, 0) +
					  budget_work_bytes(&b, tree),
			b.tree_bytes + b.work_bytes + all / 4 + b.total_bytes / 8);
}

TEST(test_http_adds_to_the_pool_only_until_the_tree_needs_it)
{
	struct budget plain = divide(896 * MIB), wanted = plain;
	wanted.http_bytes = 112 * MIB;
	struct budget b = budget_divide(&wanted);
	ck_assert_uint_eq(b.tree_bytes, plain.tree_bytes);
	ck_assert_uint_gt(pool_beside(&b, 400 * MIB, 0), 260 * MIB);
	ck_assert_uint_eq(pool_beside(&b, b.tree_bytes, 0), 112 * MIB);
}

TEST(test_a_process_above_its_ceiling_caps_the_tree)
{
	static const struct {
		uint64_t resident, tree, cap;
	} steps[] = { { 2560, 900, 0 }, { 2561, 800, 800 }, { 2565, 400, 800 }, { 2580, 500, 500 },
		{ 2600, 510, 500 }, { 2550, 500, 500 }, { 2500, 500, 0 } };
	struct budget_cap cap = { 0 };
	for (size_t i = 0; i < countof(steps); i++) {
		bool changes = steps[i].cap != cap.tree_bytes;
		ck_assert(
			budget_cap_update(&cap, 2560, steps[i].resident, steps[i].tree) == changes);
		ck_assert_uint_eq(cap.tree_bytes, steps[i].cap);
	}
}

TEST(test_the_verdict_does_not_flap)
{
	static const struct {
		uint64_t tree_bytes;
		bool low, full;
	} steps[] = { { 5119, false, false }, { 5120, true, false }, { 6399, true, false },
		{ 6400, true, true }, { 9000, true, true }, { 6300, true, true },
		{ 6299, true, false }, { 5020, true, false }, { 5019, false, false } };
	struct budget_verdict v = { 0 };
	for (size_t i = 0; i < countof(steps); i++) {
		v = budget_evaluate(steps[i].tree_bytes, 6400, &v);
		ck_assert_msg(v.low == steps[i].low && v.full == steps[i].full, "step %zu", i);
		if (!v.full)
			ck_assert_uint_le(steps[i].tree_bytes + v.request_bytes, 6500);
	}
}

TEST(test_a_slow_member_overshoots_by_little)
{
	/* It admitted these writes while the tree was empty, and they arrive when it is full. */
	struct budget_verdict stale = budget_evaluate(0, 64 * MIB, &(struct budget_verdict){ 0 });
	ck_assert_uint_eq(stale.in_flight_bytes, MIB);
}

TEST(test_a_backlog_must_fit_beside_the_tree)
{
	struct budget b = divide(896 * MIB), none = divide(0);
	b = budget_beside(&b, b.tree_bytes);
	ck_assert(!budget_backlog_too_large(&b, b.pending_log_bytes, b.pending_rows));
	ck_assert(budget_backlog_too_large(&b, b.work_bytes + 1, 0));
	ck_assert(!budget_backlog_overruns(&b, b.work_bytes + 1, 0));
	ck_assert(budget_backlog_overruns(&b, 2 * b.work_bytes, 0));
	ck_assert(!budget_old_versions_overrun(&b, 2 * b.work_bytes, MIB));
	ck_assert(budget_old_versions_overrun(&b, 2 * b.work_bytes, 2 * b.work_bytes));
	ck_assert(budget_backlog_too_large(&b, 0, LIMIT_PENDING_ROWS));
	ck_assert(!budget_backlog_too_large(&none, UINT32_MAX, UINT32_MAX));
}

TEST(test_tls_connections_come_out_of_the_clients_share)
{
	struct budget b = divide(768 * MIB), ample = divide(16384 * MIB), none = divide(0);
	ck_assert_uint_eq(budget_tls_connections(&b), 3072);
	ck_assert_uint_eq(pool_beside(&b, 400 * MIB, 0), 128 * MIB);
	ck_assert_uint_eq(pool_beside(&b, 400 * MIB, 1024), 96 * MIB);
	ck_assert_uint_eq(pool_beside(&b, 400 * MIB, 9999), 32 * MIB);
	ck_assert_uint_eq(pool_beside(&ample, 0, 9999), LIMIT_CLIENT_BYTES);
	ck_assert_uint_eq(budget_tls_connections(&none), UINT64_MAX);
	ck_assert_uint_eq(pool_beside(&none, 0, UINT32_MAX), LIMIT_CLIENT_BYTES);
}
