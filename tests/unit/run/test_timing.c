/* Histograms, stages and health checks, with times that the test makes up. */
#include <stdcountof.h>

#include "daemon/admin/admin_health.h"
#include "daemon/core/server/srv.h"
#include "daemon/run/run_stages.h"
#include "tests/unit/unit.h"

TEST(test_buckets)
{
	struct histogram h = { 0 };
	ck_assert_uint_eq(histogram_percentile_us(&h, 99), 0);
	histogram_observe(&h, 25, 98);
	histogram_observe(&h, 26, 1);
	histogram_observe(&h, 10000001, 1);
	ck_assert_uint_eq(h.buckets[0], 98);
	ck_assert_uint_eq(h.buckets[1], 1);
	ck_assert_uint_eq(h.buckets[HISTOGRAM_BOUNDS], 1);
	ck_assert_uint_eq(h.sum_us, 98 * 25 + 26 + 10000001);
	ck_assert_uint_eq(histogram_percentile_us(&h, 98), 25);
	ck_assert_uint_eq(histogram_percentile_us(&h, 99), 50);
	ck_assert_uint_eq(histogram_percentile_us(&h, 100), 10000000);
}

static const struct histogram *durations_of(const struct latency *l, const char *op)
{
	unsigned kind = 0;
	while (strcmp(srv_op_kind_name(kind), op) != 0)
		kind++;
	return &l->durations[kind];
}

TEST(test_requests_across_the_clocks_wrap)
{
	static struct latency l = { .now_us = 10 };
	latency_note(&l, WIRE_OP_GET_DATA, 10);
	latency_note(&l, WIRE_OP_CREATE2, UINT32_MAX - 99);
	latency_note(&l, WIRE_OP_PING, 10);
	latency_note(&l, WIRE_OP_GET_DATA, 10);
	latency_note(&l, WIRE_OP_CREATE, 0);
	latency_flush(&l, 40);
	latency_flush(&l, 1000);
	ck_assert_uint_eq(histogram_count(durations_of(&l, "get_data")), 2);
	ck_assert_uint_eq(durations_of(&l, "get_data")->sum_us, 2 * 30);
	ck_assert_uint_eq(durations_of(&l, "create")->sum_us, 140 + 40);
	ck_assert_uint_eq(histogram_count(durations_of(&l, "other")), 0);
}

TEST(test_no_request_is_lost_in_a_long_iteration)
{
	static struct latency l = { .now_us = 1000 };
	for (uint32_t since_us = 0; since_us < 1000; since_us++)
		latency_note(&l, WIRE_OP_DELETE, since_us);
	latency_flush(&l, 1000);
	ck_assert_uint_eq(histogram_count(durations_of(&l, "delete")), 1000);
	ck_assert_uint_eq(durations_of(&l, "delete")->sum_us, 1000 * 1001 / 2);
}

static void turn(struct run_stages *stages, int64_t now_us, uint64_t last, uint64_t committed)
{
	stages_begin_turn(stages, now_us);
	stages_end_turn(
		stages, &(struct node_status){ .last_index = last, .committed = committed });
}

TEST(test_quorum_stage)
{
	static struct run_stages stages;
	turn(&stages, 100, 5, 0);
	turn(&stages, 200, 9, 0);
	turn(&stages, 300, 12, 4);
	turn(&stages, 1100, 10, 5); /* the third batch is truncated */
	turn(&stages, 1200, 10, 10);
	ck_assert_uint_eq(histogram_count(&stages.quorum), 3);
	ck_assert_uint_eq(stages.quorum.sum_us, 1000 + 1000 + 100);
	ck_assert_int_eq(stages.iteration_began_us, 0);
}

static const struct {
	struct health health;
	bool live;
	const char *failed; /* the check of readiness, or NULL */
} health_cases[] = {
	{ { .started = true,
		  .core_iteration_ms = HEALTH_STUCK_MS - 1,
		  .io_wait_ms = HEALTH_STUCK_MS - 1 },
		true, NULL },
	{ { .started = false }, true, "serving" },
	{ { .started = true, .core_iteration_ms = HEALTH_STUCK_MS }, false, "core_thread" },
	{ { .started = true, .io_wait_ms = HEALTH_STUCK_MS }, false, "io_threads" },
};

TEST(test_health, .to = countof(health_cases))
{
	static const struct node_status serving = { .role = NODE_ALONE };
	struct health health = health_cases[_i].health;
	const char *failed = health_cases[_i].failed;
	bool ok;
	health.status = &serving;
	json_decref(health_live(&health, &ok));
	ck_assert(ok == health_cases[_i].live);
	json_t *ready = health_ready(&health, &ok), *check;
	ck_assert(ok == (failed == NULL));
	size_t i;
	json_array_foreach(json_object_get(ready, "checks"), i, check)
	{
		const char *name = json_string_value(json_object_get(check, "name"));
		bool fails = failed != NULL && strcmp(name, failed) == 0;
		ck_assert(json_is_false(json_object_get(check, "ok")) == fails);
		ck_assert(json_is_string(json_object_get(check, "reason")) == fails);
	}
	json_decref(ready);
}
