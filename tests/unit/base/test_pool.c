/* The clients' pool: who is admitted, in what order, and who is evicted. */
#include "daemon/base/pool.h"
#include "tests/unit/unit.h"

#define MIB (UINT64_C(1) << 20)

/* A, B and C are one shard's, D is another's, and E is an HTTP port's. */
enum { A, B, C, D, E, CLAIMS };
static struct pool pool;
static struct pool_branch *branches[3];
static struct pool_claim claims[CLAIMS];
static int64_t now_ms;
/* A lower-case letter for each claim that was resumed, and a capital for each that was evicted. */
static char calls[16];

static void on_resume(void *arg, struct pool_claim *claim)
{
	calls[strlen(calls)] = (char)('a' + (claim - claims));
}

static void on_evict(void *arg, struct pool_claim *claim, enum pool_reason reason)
{
	calls[strlen(calls)] = (char)('A' + (claim - claims));
}

static void begin(void)
{
	static const struct pool_hooks shard = { on_resume, on_evict, false },
				       port = { on_resume, on_evict, true };
	pool = (struct pool){ 0 };
	memset(calls, 0, sizeof calls);
	pool_resize(&pool, (struct pool_size){ 80 * MIB, 2 * MIB, UINT64_MAX });
	for (int i = 0; i < 3; i++)
		branches[i] = pool_join(&pool, i < 2 ? &shard : &port, NULL);
	for (int i = 0; i < CLAIMS; i++)
		pool_open(&claims[i], branches[i < C ? 0 : i - C]);
}

static void hold(int who, enum pool_use use, uint64_t mib)
{
	struct pool_usage usage = { .awaits_client = use == POOL_ACTIVE && mib > 0 };
	usage.bytes[use] = mib * MIB;
	pool_set(&claims[who], &usage);
}

static bool ask_for(int who, struct pool_request request)
{
	request.now_ms = now_ms += 100;
	if (pool_try(&claims[who], request))
		return true;
	pool_wait(&claims[who], request);
	return false;
}

static bool ask(int who, uint64_t mib, uint64_t invested_mib)
{
	return ask_for(who,
		(struct pool_request){ .bytes = mib * MIB, .invested_bytes = invested_mib * MIB });
}

/* One claim stands for many clients. */
static bool ask_modestly(int who, uint64_t mib)
{
	return ask_for(who, (struct pool_request){ .bytes = mib * MIB, .class = POOL_MODEST });
}

static void run(int64_t ms)
{
	for (int64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms += 250)
		for (int i = 0; i < 3; i++) {
			pool_evict_slow(branches[i], now_ms);
			pool_evict(branches[i]);
			pool_resume(branches[i]);
		}
}

TEST(test_waiters_go_in_order_across_threads)
{
	begin();
	hold(A, POOL_ACTIVE, 60);
	ck_assert(!ask(D, 11, 0) && !ask(B, 11, 0));
	hold(A, POOL_ACTIVE, 55);
	ck_assert(!ask(C, 11, 0));
	run(1000);
	ck_assert_str_eq(calls, "d");
	ck_assert(ask(D, 11, 0));
	hold(D, POOL_ACTIVE, 0);
	run(1000);
	ck_assert_str_eq(calls, "db");
}

TEST(test_unfinished_work_goes_first_however_much_is_held_back)
{
	begin();
	hold(A, POOL_HELD, 500);
	ck_assert(ask(D, 20, 0));
	ck_assert(!ask(A, 20, 0) && !ask(B, 20, 1) && !ask(C, 20, 2));
	hold(D, POOL_ACTIVE, 0);
	run(60000);
	ck_assert_str_eq(calls, "c");
}

TEST(test_only_a_stalled_client_is_evicted_and_only_while_others_wait)
{
	begin();
	hold(A, POOL_ACTIVE, 70);
	hold(B, POOL_ACTIVE, 1);
	run(60000);
	ck_assert(!ask(D, 10, 0));
	run(POOL_STEP_MS / 2);
	now_ms += 60000; /* the server itself was stopped */
	run(1);
	ck_assert_str_eq(calls, "");
	for (int i = 0; i < 20; i++) {
		pool_progress(&claims[A], POOL_STEP_BYTES);
		pool_progress(&claims[B], POOL_STEP_BYTES / 4);
		run(POOL_STEP_MS);
	}
	ck_assert_str_eq(calls, "B");
}

TEST(test_a_port_that_waits_for_the_shards_does_not_hold_them_up)
{
	begin();
	hold(E, POOL_FORWARDED, 70);
	ck_assert(!ask(E, 1, 0) && ask(A, 1, 0));
	hold(E, POOL_FORWARDED, 30);
	run(1);
	ck_assert_str_eq(calls, "e");
}

TEST(test_what_cannot_wait_costs_its_largest_holder_the_connection, .to = 2)
{
	enum pool_use use = _i == 0 ? POOL_WATCHES : POOL_BACKLOG;
	begin();
	hold(A, use, 30);
	hold(B, POOL_HELD, 500);
	hold(D, use, 50);
	run(1);
	ck_assert_str_eq(calls, "");
	hold(A, use, 31);
	run(1);
	ck_assert_str_eq(calls, "D");
	ck_assert_uint_eq(pool_used_bytes(&pool), 531 * MIB);
}

TEST(test_a_fair_share_skips_the_queue)
{
	begin();
	hold(A, POOL_ACTIVE, 30);
	hold(B, POOL_ACTIVE, 30);
	ck_assert(!ask(C, 30, 0) && ask(D, 4, 0) && !ask(D, 4, 0));
}

TEST(test_a_congested_path_is_no_stall, .to = 2)
{
	begin();
	hold(A, POOL_ACTIVE, 70);
	ck_assert(!ask(D, 20, 0));
	for (int i = 0; i < 20; i++) {
		pool_excuse(&claims[A], _i == 0 ? 70 * MIB : 100000, _i == 0 ? 9000 : 50000);
		run(POOL_STEP_MS / 2);
	}
	ck_assert_str_eq(calls, "");
}

TEST(test_a_silent_path_excuses_no_large_buffer)
{
	begin();
	hold(A, POOL_ACTIVE, 70);
	ck_assert(!ask(D, 20, 0));
	for (int i = 0; i < 3; i++) {
		pool_excuse(&claims[A], 70 * MIB, 11000);
		run(POOL_STEP_MS / 2);
	}
	ck_assert_str_eq(calls, "Ad");
}

TEST(test_a_slice_gets_no_fair_share)
{
	begin();
	hold(A, POOL_ACTIVE, 70);
	ck_assert(!ask_for(B, (struct pool_request){ .bytes = MIB, .is_slice = true }) &&
		  ask(C, 1, 0));
}

TEST(test_modest_work_waits_only_for_its_like)
{
	begin();
	hold(A, POOL_ACTIVE, 100);
	ck_assert(!ask(B, 1, 0) && ask_modestly(C, 20) && !ask_modestly(D, 1));
	hold(C, POOL_ACTIVE, 0);
	run(1);
	ck_assert_str_eq(calls, "d");
}

/* Watches keep the pool short, so only M2 can admit the large request. */
TEST(test_modest_work_does_not_starve_large_work)
{
	begin();
	hold(A, POOL_WATCHES, 60);
	ck_assert(ask_modestly(B, 19) && ask_modestly(C, 19) && !ask(D, 30, 0));
	hold(C, POOL_ACTIVE, 0);
	ck_assert(ask_modestly(C, 2) && !ask_modestly(E, 5));
	run(1);
	ck_assert_str_eq(calls, "d");
}

static uint64_t measure_process(void) { return 100 * MIB; }

TEST(test_held_requests_are_evicted_only_to_save_the_process, .to = 3)
{
	const uint64_t limit_mib[] = { 1024, 256, 320 };
	begin();
	pool_protect(
		&pool, (struct pool_process){ limit_mib[_i] * MIB, .measure = measure_process });
	ck_assert(pool_prepare_surge(&pool, _i == 1 ? 0 : 80 * MIB, now_ms));
	const uint64_t mib[] = { [A] = 60, [B] = 90, [C] = 0, [D] = 1 };
	for (int who = A; who <= D; who++)
		pool_set(&claims[who], &(struct pool_usage){ .bytes[POOL_HELD] = mib[who] * MIB,
					       .socket_bytes = mib[who] * MIB });
	now_ms += 100;
	pool_evict_slow(branches[1], now_ms);
	run(1000);
	ck_assert_str_eq(calls, _i ? "B" : "");
}

/* The keys are gone from the tree at once, and their copies only later. */
TEST(test_space_for_a_surge_is_kept_while_it_lasts, .to = 2)
{
	begin();
	pool_protect(&pool, (struct pool_process){ 320 * MIB, .measure = measure_process });
	ck_assert(pool_prepare_surge(&pool, 80 * MIB, now_ms));
	hold(B, POOL_HELD, 150);
	run(1000);
	ck_assert_str_eq(calls, "");

	for (int seconds = _i ? 60 : 3; seconds > 0; seconds--)
		ck_assert(pool_prepare_surge(&pool, MIB, now_ms += 1000));
	pool_set(&claims[B],
		&(struct pool_usage){ .bytes[POOL_HELD] = 150 * MIB, .socket_bytes = 150 * MIB });
	run(1000);
	ck_assert_str_eq(calls, _i ? "" : "B");
}

TEST(test_sockets_that_fill_at_once_are_noticed_at_once)
{
	begin();
	pool_protect(&pool, (struct pool_process){ 256 * MIB, .measure = measure_process });
	now_ms += 100;
	for (uint64_t bytes = 100 * MIB; bytes <= 150 * MIB; bytes += 50 * MIB) {
		ck_assert_str_eq(calls, "");
		pool_set(&claims[E],
			&(struct pool_usage){ .bytes[POOL_HELD] = bytes, .socket_bytes = bytes });
		pool_evict_slow(branches[2], now_ms);
	}
	ck_assert_str_eq(calls, "E");
}

TEST(test_a_surge_waits_for_the_evictions_that_only_it_needs)
{
	begin();
	pool_protect(&pool, (struct pool_process){ 320 * MIB, .measure = measure_process });
	pool_set(&claims[E],
		&(struct pool_usage){ .bytes[POOL_HELD] = 150 * MIB, .socket_bytes = 150 * MIB });
	ck_assert(pool_prepare_surge(&pool, 40 * MIB, now_ms));
	run(1000);
	ck_assert_str_eq(calls, "");
	ck_assert(!pool_prepare_surge(&pool, 80 * MIB, now_ms));
	run(1);
	ck_assert_str_eq(calls, "E");
	ck_assert(pool_prepare_surge(&pool, 80 * MIB, now_ms));
}

static unsigned trims;
static void count_trim(void) { trims++; }

TEST(test_a_huge_surge_takes_the_memory_of_a_pool_that_is_not_full, .to = 2)
{
	begin();
	trims = 0;
	pool_protect(
		&pool, (struct pool_process){ 200 * MIB, measure_process, .trim = count_trim });
	hold(A, POOL_WATCHES, 20);
	hold(B, POOL_HELD, 40);
	ck_assert(pool_prepare_surge(&pool, (_i ? 150 : 20) * MIB, now_ms) == !_i);
	run(1000);
	ck_assert_str_eq(calls, _i ? "BA" : "");
	ck_assert(pool_begin_surge(&pool, now_ms) == !_i);
	ck_assert_int_eq(trims, _i);
}

TEST(test_watchers_are_not_evicted_for_the_safety_margin_of_a_surge)
{
	begin();
	pool_protect(&pool, (struct pool_process){ 256 * MIB, .measure = measure_process });
	hold(A, POOL_WATCHES, 20);
	ck_assert(pool_prepare_surge(&pool, 170 * MIB, now_ms));
	ck_assert(!pool_fits_surge(&pool, now_ms));
	run(1000);
	ck_assert_str_eq(calls, "");
	ck_assert(pool_begin_surge(&pool, now_ms));
}

TEST(test_thousands_of_sockets_leave_less_space_for_a_surge)
{
	static struct pool_claim idle[10000];
	begin();
	pool_protect(&pool, (struct pool_process){ 160 * MIB, .measure = measure_process });
	pool_prepare_surge(&pool, 30 * MIB, now_ms);
	for (size_t i = 0; i < 10000; i++) {
		pool_open(&idle[i], branches[0]);
		pool_set(&idle[i], &(struct pool_usage){ .has_socket = true });
	}
	ck_assert(!pool_fits_surge(&pool, now_ms));

	for (size_t i = 0; i < 3000; i++)
		pool_close(&idle[i]);
	ck_assert(pool_fits_surge(&pool, now_ms));
}

enum { CROWD = 10000 };
static struct pool_claim crowd[CROWD];
static uint64_t process_bytes, hole_bytes, socket_bytes;
static uint64_t measure_heap(void) { return process_bytes + hole_bytes; }
static uint64_t measure_sockets(void) { return socket_bytes; }
static void close_holes(void) { hole_bytes = 0; }
static void ignore_eviction(void *arg, struct pool_claim *claim, enum pool_reason reason) {}

/* In a container of 256 MiB, whose budget allows for 6,144 sockets. */
static struct pool_branch *gather_crowd(uint64_t held_bytes)
{
	static const struct pool_hooks hooks = { .evict = ignore_eviction };
	begin();
	process_bytes = hole_bytes = socket_bytes = 0;
	pool_protect(&pool,
		(struct pool_process){ 256 * MIB, measure_heap, close_holes, measure_sockets });
	struct pool_branch *branch = pool_join(&pool, &hooks, NULL);
	struct pool_usage usage = { .bytes[POOL_HELD] = held_bytes, .has_socket = true };
	for (size_t i = 0; i < CROWD; i++) {
		pool_open(&crowd[i], branch);
		pool_set(&crowd[i], &usage);
	}
	return branch;
}

/* Lets the branch look for a second. Returns how many of the crowd stay, which must be the oldest. */
static size_t count_survivors(struct pool_branch *branch)
{
	for (int i = 0; i < 100; i++) {
		now_ms += 10;
		pool_evict_for_process(branch, now_ms);
	}
	size_t count = 0;
	while (count < CROWD && crowd[count].branch != NULL)
		count++;
	for (size_t i = count; i < CROWD; i++)
		ck_assert_ptr_null(crowd[i].branch);
	return count;
}

TEST(test_the_newest_idle_connections_go_as_far_as_memory_is_short)
{
	struct pool_branch *branch = gather_crowd(0);
	process_bytes = 200 * MIB;
	ck_assert_uint_eq(count_survivors(branch), CROWD);
	hole_bytes = 30 * MIB;
	ck_assert_uint_eq(count_survivors(branch), CROWD);

	process_bytes = 214 * MIB;
	ck_assert_uint_eq(count_survivors(branch), 6144 + 10 * MIB / 5120);
	process_bytes = 250 * MIB;
	ck_assert_uint_eq(count_survivors(branch), 6144);
}

TEST(test_latecomers_do_not_displace_the_first_clients_of_another_port)
{
	struct pool_branch *branch = gather_crowd(0);
	for (size_t i = 6144; i < CROWD; i++)
		pool_close(&crowd[i]);
	pool_set(&claims[E], &(struct pool_usage){ .has_socket = true });
	process_bytes = 250 * MIB;
	ck_assert_uint_eq(count_survivors(branch), 6144);
	run(1000);
	ck_assert_str_eq(calls, "E");
}

TEST(test_a_surge_waits_for_surplus_connections_to_go)
{
	struct pool_branch *branch = gather_crowd(0);
	process_bytes = 160 * MIB;
	ck_assert(!pool_prepare_surge(&pool, 64 * MIB, now_ms));
	ck_assert_uint_lt(count_survivors(branch), CROWD);
	ck_assert(pool_prepare_surge(&pool, 64 * MIB, now_ms));
}

TEST(test_a_surge_that_cannot_fit_waits_only_until_the_evicted_are_freed)
{
	struct pool_branch *branch = gather_crowd(0);
	process_bytes = 200 * MIB;
	ck_assert(!pool_prepare_surge(&pool, 100 * MIB, now_ms));
	ck_assert_uint_eq(count_survivors(branch), 6144);
	for (int polls = 0; polls < 2; polls++) {
		ck_assert(!pool_prepare_surge(&pool, 100 * MIB, now_ms));
		pool_evict_slow(branch, now_ms);
	}
	ck_assert(pool_prepare_surge(&pool, 100 * MIB, now_ms));
	ck_assert(!pool_fits_surge(&pool, now_ms));
}

TEST(test_of_waiters_that_hold_about_the_same_the_newest_go)
{
	struct pool_branch *branch = gather_crowd(16000);
	pool_set(&crowd[0], &(struct pool_usage){ .bytes[POOL_HELD] = 17000, .has_socket = true });
	process_bytes = 210 * MIB;
	size_t count = count_survivors(branch);
	ck_assert(count > CROWD / 2 && count < CROWD);
}

/* The waiters hold 40 % of the pool, and stay once they fit into a quarter. */
TEST(test_waiters_make_way_for_unread_requests_only_if_memory_is_short)
{
	struct pool_branch *branch = gather_crowd(0);
	const uint64_t limit = pool_limit_bytes(&pool);
	for (size_t i = CROWD - 400; i < CROWD; i++)
		pool_set(&crowd[i], &(struct pool_usage){
					    .bytes[POOL_HELD] = limit / 1000, .has_socket = true });
	socket_bytes = 100 * MIB;
	process_bytes = 80 * MIB;
	ck_assert_uint_eq(count_survivors(branch), CROWD);
	process_bytes = 120 * MIB;
	ck_assert_uint_eq(count_survivors(branch), CROWD - 150);
}

TEST(test_nobody_is_evicted_for_sockets_while_few_wait)
{
	struct pool_branch *branch = gather_crowd(0);
	pool_set(&crowd[0], &(struct pool_usage){ .bytes[POOL_HELD] = MIB, .has_socket = true });
	process_bytes = socket_bytes = 120 * MIB;
	ck_assert_uint_eq(count_survivors(branch), CROWD);
}

/* The measurement includes the surge by then. */
TEST(test_a_surge_that_has_begun_is_not_counted_twice, .to = 2)
{
	begin();
	pool_protect(
		&pool, (struct pool_process){ (_i ? 120 : 200) * MIB, .measure = measure_process });
	ck_assert(pool_prepare_surge(&pool, 150 * MIB, now_ms));
	pool_begin_surge(&pool, now_ms);
	hold(B, POOL_HELD, 40);
	run(1000);
	ck_assert_str_eq(calls, _i ? "B" : "");
}

TEST(test_admitted_work_is_not_evicted_to_save_the_process)
{
	begin();
	pool_protect(&pool, (struct pool_process){ 120 * MIB, .measure = measure_process });
	hold(A, POOL_ACTIVE, 60);
	hold(B, POOL_HELD, 30);
	run(1000);
	ck_assert_str_eq(calls, "B");
}

TEST(test_the_slowest_reader_of_old_values_goes_first)
{
	begin();
	for (int who = A; who <= B; who++)
		pool_set(&claims[who], &(struct pool_usage){ .bytes[POOL_BACKLOG] = 30 * MIB,
					       .awaits_client = true });
	run(2000);
	pool_progress(&claims[A], POOL_STEP_BYTES);
	hold(C, POOL_BACKLOG, 31);
	run(1);
	ck_assert_str_eq(calls, "B");
}

TEST(test_wide_windows_are_bounded)
{
	begin();
	for (int i = 0; i < 4; i++)
		ck_assert(pool_take_window(&pool) == (i < 2));
	pool_return_window(&pool);
	ck_assert(pool_take_window(&pool));
}
