/* Delegated writes at apply: what tests/api cannot reach, because it takes a day, a full table or an older leader. */
#include "daemon/state/state.h"
#include "schema/errors_gen.h"
#include "tests/lib/make.h"
#include "tests/unit/unit.h"

#define START_MS INT64_C(1500000000000)
#define FINGERPRINT_BYTES 65536 /* so that few keys fill the table */
#define CARRIER 1               /* opened by entry 1 at server 0 */

static struct state *state;
static uint64_t number;
static uint8_t key[16]; /* of the next write */

/* The error of the entry's result; for a delegated write that has none, its outcome. */
static int32_t apply(struct rt_buf *payload)
{
	struct feed_batch batch;
	feed_init(&batch);
	struct state_entry entry = { state_zxid(state) + 1, make_slice(payload), { 0, 1 } };
	ck_assert_int_eq(state_apply(state, &entry, &batch), 0);
	state_seal(state, &batch);
	const struct result *r = &batch.results[0].v[0];
	int32_t result = r->err != ZK_OK || r->kind == RESULT_SESSION ? r->err : r->body.p[0];
	feed_done(&batch);
	rt_buf_done(payload);
	return result;
}

static void set_up(void)
{
	struct rt_buf payload;
	rt_buf_init(&payload, SIZE_MAX);
	state = state_new(1);
	number = 0;
	make_open(&payload, START_MS, &(struct disk_entry_session_open){ .timeout_ms = 10000 });
	ck_assert_int_eq(apply(&payload), ZK_OK);
}

static void tear_down(void)
{
	state_check(state);
	state_free(state);
}

static int32_t create_with_key(int64_t after_ms, uint8_t level)
{
	static const uint8_t fingerprint[FINGERPRINT_BYTES];
	static uint8_t body[FINGERPRINT_BYTES + 256];
	struct rt_writer w = rt_writer_of(body, sizeof body);
	struct rt_buf payload;
	rt_buf_init(&payload, SIZE_MAX);
	wire_delegation_encode(
		&w, &(struct wire_delegation){ .if_mzxid = -1,
			    .key = rt_slice_of(key, sizeof key),
			    .fingerprint = rt_slice_of(fingerprint, sizeof fingerprint),
			    .op = WIRE_OP_CREATE2 });
	wire_create_request_encode(
		&w, &(struct wire_create_request){ rt_slice_str("/n-"), rt_slice_str(""),
			    make_open_acl(), WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL });
	struct disk_entry_request request = { .session_id = CARRIER,
		.generation = 1,
		.number = ++number,
		.op = WIRE_OP_PANDO_DELEGATED };
	make_request(
		&payload, START_MS + after_ms, &request, rt_slice_of(body, (size_t)(w.p - body)));
	payload.p[1] = level;
	return apply(&payload);
}

static struct state_counts counts(void)
{
	struct state_counts n;
	state_counts(state, &n);
	return n;
}

START_TEST(test_a_key_is_kept_for_a_day)
{
	uint64_t nodes = counts().nodes;
	ck_assert_int_eq(create_with_key(0, DISK_LEVEL), WIRE_OUTCOME_APPLIED);
	ck_assert_int_eq(create_with_key(DISK_KEYED_RESULTS_MS, DISK_LEVEL), WIRE_OUTCOME_REPLAYED);
	ck_assert_uint_eq(counts().nodes, nodes + 1);
	ck_assert_int_eq(
		create_with_key(DISK_KEYED_RESULTS_MS + 1, DISK_LEVEL), WIRE_OUTCOME_APPLIED);
	ck_assert_uint_eq(counts().nodes, nodes + 2);
	ck_assert_uint_eq(counts().keys, 1);
	ck_assert_uint_eq(counts().ended, 0);
}
END_TEST

static int32_t create_numbered(uint64_t n)
{
	rt_store64(key, n);
	return create_with_key(0, DISK_LEVEL);
}

START_TEST(test_a_full_table_forgets_its_oldest_key)
{
	uint64_t written = 0;
	while (counts().keys == written && written < DISK_KEYED_RESULTS_BYTES / FINGERPRINT_BYTES)
		ck_assert_int_eq(create_numbered(written++), WIRE_OUTCOME_APPLIED);
	ck_assert_uint_eq(counts().keys, written - 1);
	ck_assert_uint_gt(counts().result_bytes, DISK_KEYED_RESULTS_BYTES / 10 * 9);
	ck_assert_int_eq(create_numbered(1), WIRE_OUTCOME_REPLAYED);
	ck_assert_int_eq(create_numbered(0), WIRE_OUTCOME_APPLIED);
}
END_TEST

START_TEST(test_a_lower_level_answers_as_an_older_release_does)
{
	uint64_t nodes = counts().nodes;
	ck_assert_int_eq(create_with_key(0, DISK_DELEGATION_LEVEL - 1), ZK_MARSHALLING_ERROR);
	ck_assert_uint_eq(counts().nodes, nodes);
	ck_assert_uint_eq(counts().keys, 0);
}
END_TEST

START_TEST(test_a_key_is_no_password_for_results)
{
	ck_assert_int_eq(create_with_key(0, DISK_LEVEL), WIRE_OUTCOME_APPLIED);
	struct wire_results_request request = { (int64_t)(DISK_KEYED_SESSION +
							  (uint64_t)state_zxid(state)),
		rt_slice_of(key, sizeof key), 1 };
	struct state_results results;
	ck_assert(!state_results(state, &request, 1 << 20, &results));
}
END_TEST

int main(void)
{
	Suite *s = suite_create("delegated");
	TCase *t = tcase_create("delegated");
	tcase_set_timeout(t, 120);
	tcase_add_checked_fixture(t, set_up, tear_down);
	tcase_add_test(t, test_a_key_is_kept_for_a_day);
	tcase_add_test(t, test_a_full_table_forgets_its_oldest_key);
	tcase_add_test(t, test_a_lower_level_answers_as_an_older_release_does);
	tcase_add_test(t, test_a_key_is_no_password_for_results);
	suite_add_tcase(s, t);
	return unit_run(s);
}
