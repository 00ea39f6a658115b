/* Delegated writes at apply: what tests/proc/v1 cannot reach, because it takes a day, a full table or an older
 * leader. */
#include "daemon/core/state/state.h"
#include "schema/errors_gen.h"
#include "tests/lib/c/make.h"
#include "tests/unit/unit.h"

#define START_MS INT64_C(1500000000000)
#define FINGERPRINT_BYTES 65536 /* so that few keys fill the table */
#define CARRIER 1               /* opened by entry 1 at server 0 */

static struct state *state;
static uint64_t number;
static uint8_t key[16]; /* of the next write */
static const char *address;
static size_t fingerprint_bytes;

/* The error of the entry's result; for a delegated write that has none, its outcome. */
static int32_t apply(struct rt_buf *payload)
{
	struct feed_batch batch;
	feed_init(&batch);
	struct state_entry entry = { state_zxid(state) + 1, make_slice(payload),
		{ .shard = 0, .conn = 1 } };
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
	address = "10.0.0.1";
	fingerprint_bytes = 16;
	make_open(&payload, START_MS, &(struct disk_entry_session_open){ .timeout_ms = 10000 });
	ck_assert_int_eq(apply(&payload), ZK_OK);
}

static void tear_down(void)
{
	state_check(state);
	state_free(state);
}

static int32_t delegate(
	int64_t after_ms, uint8_t level, const struct wire_delegation *d, struct rt_slice operation)
{
	static uint8_t body[FINGERPRINT_BYTES + 256];
	uint8_t identity[64];
	struct rt_writer w = rt_writer_of(body, sizeof body);
	struct rt_writer who = rt_writer_of(identity, sizeof identity);
	struct rt_buf payload;
	rt_buf_init(&payload, SIZE_MAX);
	wire_delegation_encode(&w, d);
	rt_put_bytes(&w, operation.p, operation.len);
	disk_identity_encode(
		&who, &(struct disk_identity){ rt_slice_str("ip"), rt_slice_str(address) });
	struct disk_entry_request request = { .session_id = CARRIER,
		.generation = 1,
		.number = ++number,
		.identities = { identity, (uint32_t)(who.p - identity), 1 },
		.op = WIRE_OP_PANDO_DELEGATED };
	make_request(
		&payload, START_MS + after_ms, &request, rt_slice_of(body, (size_t)(w.p - body)));
	payload.p[1] = level;
	return apply(&payload);
}

static int32_t create_with_key(int64_t after_ms, uint8_t level)
{
	static const uint8_t fingerprint[FINGERPRINT_BYTES];
	uint8_t body[128];
	struct rt_writer w = rt_writer_of(body, sizeof body);
	wire_create_request_encode(
		&w, &(struct wire_create_request){ rt_slice_str("/n-"), rt_slice_str(""),
			    make_open_acl(), WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL });
	return delegate(after_ms, level,
		&(struct wire_delegation){ .if_mzxid = -1,
			.key = rt_slice_of(key, sizeof key),
			.fingerprint = rt_slice_of(fingerprint, fingerprint_bytes),
			.op = WIRE_OP_CREATE2 },
		rt_slice_of(body, (size_t)(w.p - body)));
}

static struct state_counts counts(void)
{
	struct state_counts n;
	state_counts(state, &n);
	return n;
}

TEST_CASE("delegated", .setup = set_up, .teardown = tear_down);

TEST(test_a_key_is_kept_for_a_day)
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

static int32_t create_numbered(uint64_t n)
{
	rt_store64(key, n);
	return create_with_key(0, DISK_KEY_SHARES_LEVEL - 1);
}

TEST(test_a_full_table_of_a_lower_level_forgets_its_oldest_key)
{
	uint64_t written = 0;
	fingerprint_bytes = FINGERPRINT_BYTES;
	while (counts().keys == written && written < DISK_KEYED_RESULTS_BYTES / FINGERPRINT_BYTES)
		ck_assert_int_eq(create_numbered(written++), WIRE_OUTCOME_APPLIED);
	ck_assert_uint_eq(counts().keys, written - 1);
	ck_assert_uint_gt(counts().result_bytes, DISK_KEYED_RESULTS_BYTES / 10 * 9);
	ck_assert_int_eq(create_numbered(1), WIRE_OUTCOME_REPLAYED);
	ck_assert_int_eq(create_numbered(0), WIRE_OUTCOME_APPLIED);
}

static int32_t create_from(const char *from, uint64_t n, int64_t after_ms)
{
	address = from;
	rt_store64(key, n);
	return create_with_key(after_ms, DISK_LEVEL);
}

/* Writes with the keys from `first` on until one is refused, and returns that one. */
static uint64_t flood(const char *from, uint64_t first, int64_t after_ms)
{
	uint64_t n = first;
	int32_t outcome;
	while ((outcome = create_from(from, n, after_ms)) == WIRE_OUTCOME_APPLIED &&
		n - first < DISK_KEYED_RESULTS_BYTES / DISK_KEYED_KEY_BYTES)
		n++;
	ck_assert_int_eq(outcome, WIRE_OUTCOME_NO_ROOM_FOR_KEY);
	return n;
}

TEST(test_a_flood_is_refused_before_a_young_key_is_forgotten)
{
	uint64_t nodes = counts().nodes, refused = flood("10.0.0.1", 0, 0);
	ck_assert_uint_gt(refused, 18000);
	ck_assert_uint_eq(counts().nodes, nodes + refused);
	ck_assert_int_eq(
		create_from("10.0.0.1", refused, DISK_KEYED_MIN_MS), WIRE_OUTCOME_NO_ROOM_FOR_KEY);
	ck_assert_int_eq(create_from("10.0.0.1", 0, DISK_KEYED_MIN_MS), WIRE_OUTCOME_REPLAYED);
	ck_assert_int_eq(create_from("10.0.0.2", 1000000, DISK_KEYED_MIN_MS), WIRE_OUTCOME_APPLIED);
	ck_assert_int_eq(
		create_from("10.0.0.1", refused, DISK_KEYED_MIN_MS + 1), WIRE_OUTCOME_APPLIED);
}

TEST(test_floods_leave_the_keys_of_a_quiet_address)
{
	const int64_t later_ms = DISK_KEYED_MIN_MS + 1;
	ck_assert_int_eq(create_from("10.0.0.9", 0, 0), WIRE_OUTCOME_APPLIED);
	uint64_t n = flood("10.0.0.2", flood("10.0.0.1", 1, later_ms), later_ms);
	ck_assert_int_eq(create_from("10.0.0.9", n++, 2 * later_ms), WIRE_OUTCOME_APPLIED);
	flood("10.0.0.1", flood("10.0.0.2", n, 2 * later_ms), 2 * later_ms);
	ck_assert_uint_le(counts().result_bytes + counts().keys * DISK_KEYED_KEY_BYTES,
		DISK_KEYED_RESULTS_BYTES);
	ck_assert_int_eq(create_from("10.0.0.9", 0, 2 * later_ms), WIRE_OUTCOME_REPLAYED);
}

static int32_t set_acl_if(int64_t czxid, int32_t aversion, uint8_t level)
{
	uint8_t body[128];
	struct rt_writer w = rt_writer_of(body, sizeof body);
	wire_set_acl_request_encode(
		&w, &(struct wire_set_acl_request){
			    rt_slice_str("/n-0000000000"), make_open_acl(), aversion });
	return delegate(0, level,
		&(struct wire_delegation){ .if_mzxid = czxid, .op = WIRE_OP_SET_ACL },
		rt_slice_of(body, (size_t)(w.p - body)));
}

TEST(test_an_acl_is_set_only_on_the_node_that_was_read)
{
	ck_assert_int_eq(create_with_key(0, DISK_ACL_TAG_LEVEL - 1), WIRE_OUTCOME_APPLIED);
	int64_t czxid = state_zxid(state);
	ck_assert_int_eq(set_acl_if(czxid - 1, 0, DISK_ACL_TAG_LEVEL - 1), WIRE_OUTCOME_APPLIED);
	ck_assert_int_eq(set_acl_if(czxid - 1, 1, DISK_LEVEL), ZK_BAD_VERSION);
	ck_assert_int_eq(set_acl_if(czxid, 0, DISK_LEVEL), ZK_BAD_VERSION);
	ck_assert_int_eq(set_acl_if(czxid, 1, DISK_LEVEL), WIRE_OUTCOME_APPLIED);
}

TEST(test_a_lower_level_answers_as_an_older_release_does)
{
	uint64_t nodes = counts().nodes;
	ck_assert_int_eq(create_with_key(0, DISK_DELEGATION_LEVEL - 1), ZK_MARSHALLING_ERROR);
	ck_assert_uint_eq(counts().nodes, nodes);
	ck_assert_uint_eq(counts().keys, 0);
}

TEST(test_a_key_is_no_password_for_results)
{
	ck_assert_int_eq(create_with_key(0, DISK_LEVEL), WIRE_OUTCOME_APPLIED);
	struct wire_results_request request = { (int64_t)(DISK_KEYED_SESSION +
							  (uint64_t)state_zxid(state)),
		rt_slice_of(key, sizeof key), 1 };
	struct state_results results;
	ck_assert(!state_results(state, &request, 1 << 20, &results));
}
