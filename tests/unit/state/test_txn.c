/* What clients cannot see of transactions: the level that gates them, their provenance, and what they count for in
 * the server's limits. Their rules are in tests/proc/zookeeper/behaviour/transactions.py and in the model of
 * test_state.c. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "daemon/core/state/state.h"
#include "tests/lib/c/make.h"
#include "tests/lib/c/one_node.h"

#define SESSION ((int64_t)1 << 56 | 1)
#define LEVEL_AT 1 /* in an entry's payload */
#define DATA_BYTES 80000

static struct state *state;
static struct feed_batch batch;
static struct rt_buf body;
static int64_t zxid;

static void apply(struct rt_buf *payload)
{
	feed_clear(&batch);
	batch.provenance = true;
	struct state_entry e = { .index = ++zxid, .payload = make_slice(payload) };
	ck_assert_int_eq(state_apply(state, &e, &batch), 0);
	state_check(state);
	rt_buf_done(payload);
}

static void set_up(void)
{
	struct rt_buf payload;
	state = state_new(1);
	zxid = 0;
	feed_init(&batch);
	rt_buf_init(&body, SIZE_MAX);
	rt_buf_init(&payload, SIZE_MAX);
	make_open(&payload, 1,
		&(struct disk_entry_session_open){ .server_id = 1, .timeout_ms = 4000 });
	apply(&payload);
}

static void tear_down(void)
{
	feed_done(&batch);
	state_free(state);
	rt_buf_done(&body);
}

/* Applies `body`, and empties it. Returns the code of the reply's header. */
static int32_t request(int32_t op, uint8_t level)
{
	struct rt_buf payload;
	rt_buf_init(&payload, SIZE_MAX);
	if (op == WIRE_OP_MULTI)
		MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	struct disk_entry_request q = {
		.session_id = SESSION, .generation = 1, .number = (uint64_t)zxid, .op = op
	};
	make_request(&payload, 1, &q, make_slice(&body));
	payload.p[LEVEL_AT] = level;
	rt_buf_clear(&body);
	apply(&payload);
	return batch.results[0].v[0].err;
}

static void put(int32_t op, const char *text)
{
	struct rt_slice path = rt_slice_str(text);
	if (op == WIRE_OP_PANDO_CREATE_PARENTS)
		MAKE(&body, wire_create_parents_request,
			{ .node = { .path = path, .acl = make_open_acl() },
				.parent_acl = make_open_acl() });
	else if (op == WIRE_OP_REMOVE_RECURSIVE)
		MAKE(&body, wire_remove_recursive_request, { path, UINT32_MAX });
	else if (op == WIRE_OP_PANDO_IF)
		MAKE(&body, wire_if_request, { .then_count = 0 });
	else if (op == WIRE_OP_SET_ACL)
		MAKE(&body, wire_set_acl_request, { path, make_open_acl(), -1 });
	else if (op == WIRE_OP_GET_DATA || op == WIRE_OP_GET_CHILDREN || op == WIRE_OP_EXISTS)
		MAKE(&body, wire_path_watch_request, { path, false });
	else
		MAKE(&body, wire_check_version_request, { path, -1 });
}

static void put_part(int32_t op, const char *path)
{
	MAKE(&body, wire_multi_header, { .type = op, .err = -1 });
	put(op, path);
}

static void put_then(uint32_t count)
{
	MAKE(&body, wire_multi_header, { .type = WIRE_OP_PANDO_IF, .err = -1 });
	MAKE(&body, wire_if_request, { .then_count = count });
}

TEST_CASE("txn", .setup = set_up, .teardown = tear_down);

/* An older member cannot decode these, and all members must agree. */
TEST(test_an_entry_of_an_older_level_is_undecodable)
{
	static const int32_t ops[] = { WIRE_OP_PANDO_CREATE_PARENTS, WIRE_OP_REMOVE_RECURSIVE,
		WIRE_OP_CHECK_NOT_EXISTS, WIRE_OP_PANDO_IF };
	for (size_t i = 0; i < countof(ops); i++) {
		put(ops[i], "/a/b");
		ck_assert_int_eq(request(ops[i], DISK_TXN_LEVEL - 1), ZK_MARSHALLING_ERROR);
		put_part(ops[i], "/a/b");
		ck_assert_int_eq(request(WIRE_OP_MULTI, DISK_TXN_LEVEL - 1), ZK_MARSHALLING_ERROR);
		ck_assert_uint_eq(batch.change_count, 0);
		put_part(ops[i], "/a/b");
		ck_assert_int_eq(request(WIRE_OP_MULTI, DISK_TXN_LEVEL), ZK_OK);
		ck_assert_int_eq(batch.entries[0].err, ZK_OK);
	}
}

TEST(test_provenance_shows_failures_but_not_probes)
{
	put_then(5);
	put_part(WIRE_OP_CHECK_NOT_EXISTS, "/a");
	put_part(WIRE_OP_PANDO_CREATE_PARENTS, "/a/b/c");
	put_part(WIRE_OP_REMOVE_RECURSIVE, "/a/b");
	put_part(WIRE_OP_GET_DATA, "/a/b");
	put_part(WIRE_OP_CHECK, "/a");
	request(WIRE_OP_MULTI, DISK_LEVEL);
	ck_assert_int_eq(batch.entries[0].err, ZK_OK);
	ck_assert_ptr_null(batch.entries[0].failed_path.p);
	ck_assert_uint_eq(batch.entries[0].change_count, 5);
	ck_assert_int_eq(batch.entries[0].op, WIRE_OP_MULTI);

	put_part(WIRE_OP_CHECK_NOT_EXISTS, "/a");
	request(WIRE_OP_MULTI, DISK_LEVEL);
	ck_assert_int_eq(batch.entries[0].err, ZK_NODE_EXISTS);
	ck_assert_int_eq(batch.entries[0].failed_op, WIRE_OP_CHECK_NOT_EXISTS);
	ck_assert(rt_slice_is(batch.entries[0].failed_path, "/a"));

	put_part(WIRE_OP_REMOVE_RECURSIVE, "/a");
	request(WIRE_OP_MULTI, DISK_LEVEL);
	ck_assert_int_eq(batch.entries[0].op, WIRE_OP_REMOVE_RECURSIVE);
}

/* The order of siblings differs between members, so it must not decide. */
TEST(test_a_recursive_delete_takes_the_newest_node_first)
{
	static const char *const paths[] = { "/a", "/a/b", "/a/b/c", "/a/d", "/a/b/e", "/a/f" };
	const size_t count = countof(paths);
	for (size_t i = 0; i < count; i++)
		put_part(WIRE_OP_PANDO_CREATE_PARENTS, paths[i]);
	request(WIRE_OP_MULTI, DISK_LEVEL);
	put(WIRE_OP_REMOVE_RECURSIVE, "/a");
	request(WIRE_OP_REMOVE_RECURSIVE, DISK_LEVEL);
	ck_assert_uint_eq(batch.change_count, count);
	for (size_t i = 0; i < count; i++)
		ck_assert(rt_slice_is(batch.changes[i].node.path, paths[count - 1 - i]));
}

/* Otherwise small requests that fail at their ends could make a batch of any size. */
TEST(test_work_that_is_rolled_back_ends_the_batch)
{
	struct rt_buf payload, path;
	rt_buf_init(&payload, SIZE_MAX);
	rt_buf_init(&path, SIZE_MAX);
	begin();
	start(0);
	commit();
	make_open(&payload, 1,
		&(struct disk_entry_session_open){ .server_id = 1, .timeout_ms = TIMEOUT });
	propose(0, &payload);
	commit();
	struct disk_entry_request q = {
		.session_id = fb.results[0].v[0].session.id, .generation = 1, .op = WIRE_OP_MULTI
	};
	for (int i = 0; i < 1000; i++)
		rt_buf_str(&path, "/p");
	rt_buf_char(&path, '\0');
	put_part(WIRE_OP_PANDO_CREATE_PARENTS, (const char *)path.p);
	put_part(WIRE_OP_CHECK, "/none");
	MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	for (q.number = 1; q.number <= 2; q.number++) {
		rt_buf_clear(&payload);
		make_request(&payload, 1, &q, make_slice(&body));
		propose(0, &payload);
	}
	step((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
	for (int i = 0; i < 2; i++) {
		feed_clear(&fb);
		ck_assert_int_eq(node_apply(n, &fb, LIMIT_APPLY_ENTRIES, &err), 0);
		ck_assert_uint_eq(fb.results[0].count, 1);
	}
	end();
	rt_buf_done(&payload);
	rt_buf_done(&path);
}

static void expect_weight(int32_t op, uint64_t memory, uint64_t in_flight)
{
	struct write_survey weight = state_write_survey(
		op, make_slice(&body), (struct rt_vec){ 0 }, DATA_BYTES, DISK_LEVEL);
	ck_assert(weight.decodes);
	ck_assert_uint_eq(weight.memory, body.len + memory);
	ck_assert_uint_eq(weight.in_flight, body.len + in_flight);
}

TEST(test_what_can_grow_is_refused_when_full_and_weighs_more)
{
	const uint64_t parents =
		2 * (LIMIT_TXN_NODE_WEIGHT + make_open_acl().bytes) + strlen("/a") + strlen("/a/b");
	const uint64_t deletes = (uint64_t)WIRE_TXN_NODES_MAX * LIMIT_TXN_NODE_WEIGHT;
	const struct {
		int32_t op;
		bool grows;
		uint64_t memory, in_flight;
	} cases[] = {
		{ WIRE_OP_PANDO_CREATE_PARENTS, true, parents, parents },
		{ WIRE_OP_GET_DATA, true, DATA_BYTES, DATA_BYTES / LIMIT_TXN_DISCOUNT },
		{ WIRE_OP_GET_CHILDREN, true, WIRE_TXN_BYTES_MAX,
			WIRE_TXN_BYTES_MAX / LIMIT_TXN_DISCOUNT },
		{ WIRE_OP_SET_ACL, true, 0, DATA_BYTES / LIMIT_TXN_DISCOUNT },
		{ WIRE_OP_EXISTS, false, 0, 0 },
		{ WIRE_OP_REMOVE_RECURSIVE, false, 0, deletes / LIMIT_TXN_DISCOUNT },
		{ WIRE_OP_CHECK_NOT_EXISTS, false, 0, 0 },
	};
	for (size_t i = 0; i < countof(cases); i++) {
		rt_buf_clear(&body);
		put_then(0); /* so the operation is in the else branch */
		put_part(cases[i].op, "/a/b/c");
		MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
		ck_assert_int_eq(state_write_survey(WIRE_OP_MULTI, make_slice(&body),
					 (struct rt_vec){ 0 }, 0, DISK_LEVEL)
					 .grows,
			cases[i].grows);
		expect_weight(
			WIRE_OP_MULTI, cases[i].memory + 2 * LIMIT_PART_WEIGHT, cases[i].in_flight);
		if (op_def(cases[i].op)->apply != OP_APPLY_STEPS)
			continue;
		rt_buf_clear(&body);
		put(cases[i].op, "/a/b/c");
		ck_assert_int_eq(state_write_survey(cases[i].op, make_slice(&body),
					 (struct rt_vec){ 0 }, 0, DISK_LEVEL)
					 .grows,
			cases[i].grows);
		expect_weight(cases[i].op, cases[i].memory, cases[i].in_flight);
	}
}

/* Otherwise what apply would refuse for its size would be reported as a lack of memory. */
TEST(test_nothing_weighs_more_than_apply_allows)
{
	char path[2 * 3000 + 1] = { 0 };
	for (size_t i = 0; i < sizeof path - 1; i++)
		path[i] = "/p"[i % 2];
	put(WIRE_OP_PANDO_CREATE_PARENTS, path);
	expect_weight(WIRE_OP_PANDO_CREATE_PARENTS, WIRE_TXN_BYTES_MAX, WIRE_TXN_BYTES_MAX);
	rt_buf_clear(&body);
	put_then(0);
	for (int i = 0; i < 3; i++)
		put_part(WIRE_OP_GET_CHILDREN, "/a");
	MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	expect_weight(WIRE_OP_MULTI, WIRE_TXN_BYTES_MAX + 4 * LIMIT_PART_WEIGHT,
		WIRE_TXN_BYTES_MAX / LIMIT_TXN_DISCOUNT);
}

TEST(test_only_a_path_names_a_quota)
{
	static const char *const paths[] = { QUOTA_ROOT "/a", "/a" QUOTA_ROOT, QUOTA_ROOT "s" };
	for (size_t i = 0; i < countof(paths); i++) {
		rt_buf_clear(&body);
		put_then(0);
		put_part(WIRE_OP_REMOVE_RECURSIVE, paths[i]);
		MAKE(&body, wire_multi_header, { .type = WIRE_OP_SET_DATA });
		MAKE(&body, wire_set_data_request,
			{ rt_slice_str("/b"), rt_slice_str(QUOTA_ROOT), -1 });
		MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
		struct write_survey survey = state_write_survey(
			WIRE_OP_MULTI, make_slice(&body), (struct rt_vec){ 0 }, 0, DISK_LEVEL);
		ck_assert(survey.decodes);
		ck_assert_int_eq(survey.names_quota, i == 0);
	}
}
