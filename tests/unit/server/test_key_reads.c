/* KEYS_READ and KEYS_LEASES through a shard: barriers, slices, past revisions and access. */
#include "tests/unit/server/keys_fixture.h"

static const char *all_at(struct keys_client *c, int64_t revision)
{
	return range(c, (struct keys_range){ .span = ALL_KEYS, .revision = revision });
}

/* Turns of the shard until the read has its barrier and its first slice. */
static void begin_read(struct keys_client *c, struct keys_range q)
{
	c->space.flags |= KEYS_SPACE_FLAG_STALE;
	keys_send_range(c, &q);
	inproc_io(p, 0);
	ck_assert_str_eq(keys_received(c), "");
}

/* Writes through the other shard, so that the first one stands still. */
static void put_elsewhere(const char *key, const char *value)
{
	struct keys_client *c = keys_client_new(p, 1, "elsewhere", ANN);
	if (value != NULL)
		keys_send_put(c, key, value);
	else
		keys_send_delete(c, key, NULL);
	while (inproc_io(p, 1) || inproc_core(p) || inproc_sync(p))
		continue;
	ck_assert_str_eq(keys_received(c), "OK\n");
	keys_client_free(c);
}

TEST_CASE("all", .setup = keys_begin, .teardown = keys_end);

TEST(test_one_barrier_serves_all_reads_that_are_not_stale)
{
	put("/k", "1");
	struct keys_client *other = caller("other", NULL), *stale = caller("stale", NULL);
	struct keys_range q = { .span = ALL_KEYS };
	stale->space.flags = KEYS_SPACE_FLAG_STALE;
	keys_send_range(ann, &q);
	keys_send_range(ann, &q);
	keys_send_range(other, &q);
	keys_send_range(stale, &q);
	while (inproc_io(p, 0))
		continue;
	ck_assert_str_eq(keys_received(stale), "OK /k=1 of 1\n");
	ck_assert_str_eq(keys_received(ann), "");
	ck_assert_str_eq(keys_received(other), "");
	inproc_core(p);
	while (inproc_io(p, 0))
		continue;
	ck_assert_str_eq(keys_received(ann), "OK /k=1 of 1\nOK /k=1 of 1\n");
	ck_assert_str_eq(keys_received(other), "OK /k=1 of 1\n");
}

TEST(test_past_revisions)
{
	ck_assert_str_eq(all_at(ann, 1), "OK of 0\n");
	ck_assert_str_eq(all_at(ann, 2), "FUTURE_REVISION\n");
	int64_t first = put("/a", "1");
	keys_send_grant(ann, 1, 0); /* a zxid that is no revision */
	ck_heard(ann, "OK\n");
	int64_t second = put("/b", "2"), third = put("/a", "3"), fourth = delete_keys("/b", NULL);
	ck_assert_str_eq(all_at(ann, 1), "OK of 0\n");
	ck_assert_str_eq(all_at(ann, first), "OK /a=1 of 1\n");
	ck_assert_int_eq(ann->last.header.revision, fourth);
	ck_assert_str_eq(all_at(ann, second - 1), "OK /a=1 of 1\n");
	ck_assert_str_eq(all_at(ann, second), "OK /a=1 /b=2 of 2\n");
	ck_assert_str_eq(all_at(ann, fourth + 1), "FUTURE_REVISION\n");

	keys_send_number(ann, WIRE_OP_PANDO_KEYS_COMPACT, third);
	ck_heard(ann, "OK\n");
	ck_assert_str_eq(all_at(ann, third), "OK /a=3 /b=2 of 2\n");
	ck_assert_str_eq(all_at(ann, second), "COMPACTED\n");
	ck_assert_int_eq(ann->last.header.compacted, third);
	ck_assert_uint_eq(shard_stats().key_history_misses, 0);
}

TEST(test_before_the_window_only_unchanged_spans_can_be_read)
{
	put("/busy/k", "1");
	int64_t old = put("/idle/k", "1"), floor = put("/busy/k", "2");
	forget_past();
	put("/busy/k", "3");
	ck_assert_str_eq(all_at(ann, floor), "OK /busy/k=2 /idle/k=1 of 2\n");
	ck_assert_str_eq(all_at(ann, old), "COMPACTED\n");
	ck_assert_int_eq(ann->last.header.compacted, floor);
	ck_assert_uint_eq(shard_stats().key_history_misses, 1);
	struct keys_range idle = { .span = keys_span_of("/idle/", "/idle0"), .revision = old };
	ck_assert_str_eq(range(ann, idle), "OK /idle/k=1 of 1\n");
	keys_send_number(ann, WIRE_OP_PANDO_KEYS_COMPACT, old);
	ck_heard(ann, "OK\n");
}

TEST(test_the_window_is_bounded_and_compaction_trims_it)
{
	keys_begin_with((struct inproc_config){ .key_history_bytes = 100000 });
	struct keys_client *consul = caller("consul", ANN);
	consul->space = (struct keys_space){ rt_slice_str("/consul"), KEYS_DIALECT_CONSUL, 0 };
	keys_send_put(consul, "/k", "old");
	ck_heard(consul, "OK\n");
	int64_t consul_revision = consul->last.header.revision, last = 0;
	keys_send_put(consul, "/k", "new");
	ck_heard(consul, "OK\n");
	for (int i = 0; i < 300; i++) {
		last = put("/k", big(1000));
		ck_assert_uint_le(p->key_history->bytes, 100000);
	}
	ck_assert_uint_gt(p->key_history->bytes, 90000);
	ck_assert_str_eq(all_at(consul, consul_revision), "OK /k=old of 1\n");

	keys_send_number(ann, WIRE_OP_PANDO_KEYS_COMPACT, last);
	ck_heard(ann, "OK\n");
	for (uint32_t i = 0; i < 2 * LIMIT_FEED_BATCHES; i++)
		delete_keys("/missing", NULL);
	ck_assert_uint_lt(p->key_history->bytes, 3000);
}

TEST(test_a_long_read_is_pinned_to_its_revision, .to = 2)
{
	keys_begin_with((struct inproc_config){ .shards = 2, .key_steps = 4 });
	int64_t revision = put_many("/", 6, "v");
	bool descending = _i == 1;
	begin_read(ann, (struct keys_range){ .span = ALL_KEYS,
				.flags = descending ? KEYS_RANGE_FLAG_DESCENDING : 0 });
	put_elsewhere("/00000", "new");
	put_elsewhere("/00002", NULL);
	put_elsewhere("/00003", "new");
	put_elsewhere("/00003x", "new");
	put_elsewhere("/00005", NULL);
	ck_heard(ann, descending
			      ? "OK /00005=v /00004=v /00003=v /00002=v /00001=v /00000=v of 6\n"
			      : "OK /00000=v /00001=v /00002=v /00003=v /00004=v /00005=v of 6\n");
	ck_assert_int_eq(ann->last.header.revision, revision);
}

TEST(test_a_read_that_loses_its_revision_starts_again_unless_it_named_it)
{
	keys_begin_with(
		(struct inproc_config){ .shards = 2, .key_steps = 3, .key_history_bytes = 1 });
	int64_t revision = put_many("/", 4, "v");
	struct keys_client *named = caller("named", ANN);
	ann->space.flags = KEYS_SPACE_FLAG_STALE;
	keys_send_range(ann, &(struct keys_range){ .span = ALL_KEYS });
	begin_read(named, (struct keys_range){ .span = ALL_KEYS, .revision = revision });
	put_elsewhere("/00000", "new");
	put_elsewhere("/00003", "new");
	ck_heard(ann, "OK /00000=new /00001=v /00002=v /00003=new of 4\n");
	ck_heard(named, "COMPACTED\n");
}

TEST(test_a_long_read_does_not_delay_a_short_one)
{
	keys_begin_with((struct inproc_config){ .key_steps = 16 });
	put_many("/", 200, "v");
	begin_read(ann, (struct keys_range){ .span = ALL_KEYS });
	struct keys_client *other = caller("other", NULL);
	other->space.flags = KEYS_SPACE_FLAG_STALE;
	keys_send_range(other, &(struct keys_range){ .span = keys_span_of("/00007", NULL) });
	inproc_io(p, 0);
	ck_assert_str_eq(keys_received(other), "OK /00007=v of 1\n");
	ck_assert_str_eq(keys_received(ann), "");
}

TEST(test_an_answer_has_a_limit)
{
	keys_begin_with((struct inproc_config){ .reply_bytes = 4u << 20 });
	for (char key[] = "/a"; key[1] < 'g'; key[1]++)
		put(key, big(1000000));
	ck_assert_str_eq(all_at(ann, 0), "OVER_LIMIT\n");
	struct keys_range q = { .span = ALL_KEYS,
		.limit = 2,
		.sort = KEYS_TARGET_MOD_REVISION,
		.flags = KEYS_RANGE_FLAG_DESCENDING };
	ck_assert_str_eq(range(ann, q), "OK /f=<1000000> /e=<1000000> of 6 more\n");

	struct make_list ops;
	make_list_init(&ops);
	for (int i = 0; i < 3; i++)
		keys_add_range(&ops, &q);
	keys_send_ops(ann, WIRE_OP_PANDO_KEYS_READ, &ops);
	ck_heard(ann, "OVER_LIMIT\n");
	ck_assert_uint_lt(srv_client_bytes(p->shards[0]), 100000);
}

TEST(test_guards_fail_one_by_one_and_writes_are_refused)
{
	put("/a", "1");
	struct make_list ops, guards;
	make_list_init(&ops);
	make_list_init(&guards);
	keys_add_compare(&guards, &(struct keys_compare){ .span = keys_span_of("/a", NULL),
					  .target = KEYS_TARGET_VERSION,
					  .relation = WIRE_COMPARE_RELATION_EQUAL,
					  .number = 2 });
	keys_add_op(&ops, KEYS_OP_KIND_CHECK, make_vec(&guards), rt_slice_str(""));
	keys_add_range(&ops, &(struct keys_range){ .span = ALL_KEYS });
	keys_add_op(&ops, KEYS_OP_KIND_CHECK, make_vec(&guards), rt_slice_str(""));
	ann->space.dialect = KEYS_DIALECT_CONSUL;
	keys_send_txn(
		ann, WIRE_OP_PANDO_KEYS_READ, &(struct keys_txn){ .success = make_vec(&ops) });
	ck_heard(ann, "ROOT_TAKEN\n");
	ann->space.root = rt_slice_str("/consul");
	put("/a", "1");
	keys_send_txn(
		ann, WIRE_OP_PANDO_KEYS_READ, &(struct keys_txn){ .success = make_vec(&ops) });
	ck_heard(ann, "FAILED GUARD | /a=1 of 1 | GUARD\n");
	keys_add_delete(&ops, ALL_KEYS);
	keys_send_ops(ann, WIRE_OP_PANDO_KEYS_READ, &ops);
	ck_heard(ann, "MARSHALLING_ERROR\n");
	rt_buf_done(&guards.bytes);
}

TEST(test_no_read_shows_or_omits_an_unreadable_key)
{
	struct keys_client *eve = caller("eve", EVE);
	put("/open/k", "1");
	int64_t revision = put("/secret", "1");
	put("/secret", "2");
	ck_assert_str_eq(all_at(eve, revision), "OK /open/k=1 /secret=1 of 2\n");
	close_to_all_but_ann("/etcd/secret=");
	ck_assert_str_eq(all_at(eve, 0), "NO_AUTH\n");
	struct keys_range count = { .span = ALL_KEYS, .flags = KEYS_RANGE_FLAG_COUNT_ONLY };
	ck_assert_str_eq(range(eve, count), "NO_AUTH\n");

	/* It was open at that revision, and is not there to be asked any more. */
	delete_keys("/secret", NULL);
	ck_assert_str_eq(all_at(eve, 0), "OK /open/k=1 of 1\n");
	ck_assert_str_eq(all_at(eve, revision), "NO_AUTH\n");
	count.revision = revision;
	ck_assert_str_eq(range(eve, count), "NO_AUTH\n");
	ck_assert_str_eq(all_at(ann, revision), "OK /open/k=1 /secret=1 of 2\n");

	set_policy("grant app r /etcd/open\n");
	ck_assert_str_eq(all_at(eve, 0), "NO_AUTH\n");
	ck_assert_str_eq(
		range(eve, (struct keys_range){ .span = keys_span_of("/open/", "/open0") }),
		"OK /open/k=1 of 1\n");
	struct make_list compares;
	make_list_init(&compares);
	keys_add_compare(&compares, &(struct keys_compare){ .span = keys_span_of("/other", NULL),
					    .target = KEYS_TARGET_VERSION,
					    .relation = WIRE_COMPARE_RELATION_EQUAL });
	keys_send_txn(eve, WIRE_OP_PANDO_KEYS_READ,
		&(struct keys_txn){ .compares = make_vec(&compares) });
	ck_heard(eve, "NO_AUTH\n");
	rt_buf_done(&compares.bytes);
}

/* ---- leases ---- */

static void ask_leases(struct keys_client *c, int64_t id)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_leases_request, { c->space, id, true });
	keys_send(c, WIRE_OP_PANDO_KEYS_LEASES, make_slice(&body));
	rt_buf_done(&body);
}

/* How many the answer has, and the first. */
static int32_t leases(struct keys_client *c, struct keys_lease_state *ret_first)
{
	ck_heard(c, "OK\n");
	struct rt_reader r = rt_reader_of(c->last.body.p, c->last.body.len);
	struct keys_lease_list list;
	ck_assert_int_eq(keys_lease_list_decode(&r, &list), 0);
	ck_assert_uint_eq(rt_left(&r), 0);
	r = rt_reader_of_vec(list.leases);
	ck_assert(list.leases.count == 0 || keys_lease_state_decode(&r, ret_first) == 0);
	return list.leases.count;
}

/* How many barriers it takes to answer a request for a lease. */
static uint64_t barriers_for(struct keys_client *c, int64_t id, bool with_keys, const char *answer)
{
	struct rt_buf body = { .max = SIZE_MAX };
	uint64_t before = p->barriers[0];
	MAKE(&body, keys_leases_request, { c->space, id, with_keys });
	keys_send(c, WIRE_OP_PANDO_KEYS_LEASES, make_slice(&body));
	ck_heard(c, answer);
	rt_buf_done(&body);
	return p->barriers[0] - before;
}

TEST(test_only_the_remaining_time_of_a_known_lease_needs_no_barrier)
{
	keys_send_grant(ann, 1, 60000);
	ck_heard(ann, "OK\n");
	ck_assert_uint_eq(barriers_for(ann, 1, false, "OK\n"), 0);
	ck_assert_uint_eq(barriers_for(ann, 1, true, "OK\n"), 1);
	ck_assert_uint_eq(barriers_for(ann, 0, false, "OK\n"), 1);
	ck_assert_uint_eq(barriers_for(ann, 2, false, "LEASE_NOT_FOUND\n"), 1);
	set_policy("grant app r /elsewhere\n");
	ck_assert_uint_eq(barriers_for(caller("eve", EVE), 1, false, "NO_AUTH\n"), 1);
}

TEST(test_leases_and_their_keys_come_in_slices)
{
	keys_begin_with((struct inproc_config){ .key_steps = 3 });
	struct keys_lease_state state = { 0 };
	ask_leases(ann, 0);
	ck_assert_int_eq(leases(ann, &state), 0);
	for (int id = 1; id <= 10; id++)
		keys_send_grant(ann, id, 60000);
	for (char key[] = "/j"; key[1] >= 'a'; key[1]--) {
		struct make_list ops;
		make_list_init(&ops);
		keys_add_put(&ops, &(struct keys_put){ .key = rt_slice_str(key), .lease = 3 });
		keys_send_ops(ann, WIRE_OP_PANDO_KEYS_WRITE, &ops);
	}
	(void)heard(ann);
	inproc_live(p, 10000);
	ask_leases(ann, 0);
	ck_assert_int_eq(leases(ann, &state), 10);
	ask_leases(ann, 3);
	ck_assert_int_eq(leases(ann, &state), 1);
	ck_assert_int_eq(state.remaining_ms, 50000);
	struct rt_reader keys = rt_reader_of_vec(state.keys);
	for (char key[] = "/a"; key[1] <= 'j'; key[1]++)
		ck_assert(rt_slice_is(rt_get_slice(&keys), key));
	ck_assert_int_eq(state.keys.count, 10);
	ask_leases(ann, 11);
	ck_heard(ann, "LEASE_NOT_FOUND\n");

	struct keys_client *eve = caller("eve", EVE);
	close_to_all_but_ann("/etcd/h=");
	ask_leases(eve, 3);
	ask_leases(eve, 4);
	ck_heard(eve, "NO_AUTH\nOK\n");
	set_policy("grant app r /elsewhere\n");
	ask_leases(eve, 4);
	ask_leases(eve, 0);
	ck_heard(eve, "NO_AUTH\nNO_AUTH\n");
}

TEST(test_a_list_of_leases_survives_their_end)
{
	keys_begin_with((struct inproc_config){ .shards = 2, .key_steps = 3 });
	for (int id = 1; id <= 10; id++)
		keys_send_grant(ann, id, id == 1 || id == 10 ? 0 : 60000);
	(void)heard(ann);
	ann->space.flags = KEYS_SPACE_FLAG_STALE;
	ask_leases(ann, 0);
	inproc_io(p, 0);
	struct keys_client *other = keys_client_new(p, 1, "other", ANN);
	for (int id = 2; id <= 9; id++)
		keys_send_number(other, WIRE_OP_PANDO_KEYS_REVOKE, id);
	while (inproc_io(p, 1) || inproc_core(p) || inproc_sync(p))
		continue;
	struct keys_lease_state state;
	ck_assert_int_eq(leases(ann, &state), 2);
	keys_client_free(other);
}

static void send_lent_range(struct keys_range q, const char *separator)
{
	struct make_list ops;
	struct rt_buf body = { .max = SIZE_MAX };
	make_list_init(&ops);
	keys_add_range(&ops, &q);
	MAKE(&body, keys_txn_request, { ann->space, { .success = make_vec(&ops) } });
	MAKE(&body, keys_lending, { rt_slice_str(separator), 1 });
	keys_send(ann, WIRE_OP_PANDO_KEYS_READ, make_slice(&body));
	rt_buf_done(&ops.bytes);
	rt_buf_done(&body);
}

static struct key_loan *borrow(struct keys_range q, const char *separator)
{
	struct rt_list loans;
	rt_list_init(&loans);
	ann->link->reads = false;
	ann->link->window_bytes = 0;
	send_lent_range(q, separator);
	inproc_settle(p);
	srv_take_loans(ann->link->conn, &loans);
	ann->link->reads = true;
	ck_assert_ptr_nonnull(strstr(heard(ann), "OK of "));
	struct key_loan *loan = key_loans_take(&loans);
	ck_assert(loan != NULL && rt_list_empty(&loans));
	return loan;
}

/* Frees the loan. */
static void ck_lent(struct key_loan *loan, const char *expected)
{
	struct rt_buf text = { .max = SIZE_MAX };
	for (; loan->count > 0; key_loan_pop(loan, 1)) {
		struct keys_pair pair = key_loan_at(loan, 0).pair;
		rt_buf_fmt(&text, "%.*s=%.*s ", (int)pair.key.len, pair.key.p, pair.value.len > 0,
			pair.value.p);
	}
	rt_buf_char(&text, '\0');
	ck_assert_str_eq((const char *)text.p, expected);
	ck_assert_uint_eq(loan->bytes, 0);
	rt_buf_done(&text);
	key_loan_free(loan);
}

static size_t memory_kb(struct key_loan *loan)
{
	while (!key_loan_weigh(loan, &(size_t){ 1 }))
		continue;
	return key_loan_memory(loan) / 1000;
}

TEST(test_a_loan_outlives_its_keys_and_is_charged_for_them)
{
	static char value[100001];
	memset(value, 'v', sizeof value - 1);
	put("/a", value);
	put("/b", value);
	struct keys_range all = { .span = ALL_KEYS };
	struct key_loan *first = borrow(all, ""), *second = borrow(all, "");
	ck_assert_uint_eq(memory_kb(first), 0);
	keys_begin_with((struct inproc_config){ 0 });
	ck_assert_uint_eq(memory_kb(first), 100);
	ck_lent(second, "/a=v /b=v ");
	ck_assert_uint_eq(memory_kb(first), 200);
	ck_lent(first, "/a=v /b=v ");
}

TEST(test_a_listing_with_a_separator_skips_in_the_index, .to = 2)
{
	keys_begin_with((struct inproc_config){ .key_steps = _i == 0 ? 0 : 1 });
	put("/a", "1");
	put_many("/a/", 2000, "2");
	put("/a0", "3");
	int64_t revision = put_many("/b/c/", 2000, "4");
	const char *listing = "/a=1 /a/00000=2 /a0=3 /b/c/00000=4 ";
	uint64_t steps = shard_stats().key_steps;
	ck_lent(borrow((struct keys_range){ .span = ALL_KEYS }, "/"), listing);
	ck_assert_uint_lt(shard_stats().key_steps - steps, 100);
	delete_keys("/a/", "/a/00005");
	put("/a0", "5");
	ck_lent(borrow((struct keys_range){ .span = ALL_KEYS, .revision = revision }, "/"),
		listing);
}

TEST(test_a_paused_caller_is_lent_nothing)
{
	put("/a", "1");
	srv_pause(p->shards[0], ann->link->conn, true);
	send_lent_range((struct keys_range){ .span = ALL_KEYS }, "");
	ck_heard(ann, "");
	srv_pause(p->shards[0], ann->link->conn, false);
	ck_heard(ann, "OK of 1\n");
}
