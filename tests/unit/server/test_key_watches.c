/* Watches of keyspaces through a shard, one rule a test. */
#include "tests/unit/server/keys_fixture.h"

#include "daemon/core/server/keys/srv_spans.h"

static struct keys_client *eve;

static void set_up(void)
{
	keys_begin();
	eve = caller("eve", EVE);
}

static void set_up_with(struct inproc_config with)
{
	keys_begin_with(with);
	eve = caller("eve", EVE);
}

static const char *watch(int64_t id, struct keys_span span, int64_t start, uint8_t flags)
{
	keys_send_watch(eve, id, span, start, flags);
	return heard(eve);
}

static const char *progress(int64_t id)
{
	keys_send_number(eve, WIRE_OP_PANDO_KEYS_PROGRESS, id);
	return heard(eve);
}

TEST_CASE("all", .setup = set_up, .teardown = keys_end);

TEST(test_events_filters_and_previous_pairs)
{
	/* The keyspace does not exist yet. */
	ck_assert_str_eq(watch(1, ALL_KEYS, 0, KEYS_WATCH_FLAG_PREVIOUS), "OK\n");
	ck_assert_str_eq(watch(1, ALL_KEYS, 0, 0), "BAD_ARGUMENTS\n");
	int64_t first = put("/a", "1");
	ck_heard(eve, "w1: /a=1\n");
	put("/a", "2");
	put("/b", "3");
	delete_keys("/", "");
	ck_heard(eve, "w1: /a=2(1)\nw1: /b=3\nw1: -/a(2) -/b(3)\n");
	ck_assert_str_eq(watch(2, ALL_KEYS, first, KEYS_WATCH_FLAG_NO_PUTS), "OK\nw2: -/a -/b\n");
	ck_assert_str_eq(watch(3, keys_span_of("/a", NULL), 1, KEYS_WATCH_FLAG_NO_DELETES),
		"OK\nw3: /a=1 /a=2\n");
	keys_send_number(eve, WIRE_OP_PANDO_KEYS_UNWATCH, 1);
	keys_send_number(eve, WIRE_OP_PANDO_KEYS_UNWATCH, 99);
	ck_heard(eve, "OK\nOK\n");
	put("/a", "4");
	ck_heard(eve, "w3: /a=4\n");
	inproc_hang_up(eve->link);
	ck_assert(!srv_has_watches(p->shards[0]));
}

TEST(test_a_change_of_the_znode_is_an_event)
{
	put("/a", "1");
	ck_assert_str_eq(watch(1, ALL_KEYS, 0, 0), "OK\n");
	struct zk_client *c = zk_session(p, 1);
	zk_set(c, "/etcd/a=", "2");
	inproc_settle(p);
	zk_delete(c, "/etcd/a=");
	ck_heard(eve, "w1: /a=2\nw1: -/a\n");
	zk_free(c);
}

TEST(test_progress_is_never_ahead_of_events_or_before_the_start)
{
	int64_t revision = put("/a", "1");
	ck_assert_str_eq(progress(-1), "OK\nw-1: PROGRESS\n");
	keys_send_watch(eve, 1, keys_span_of("/a", NULL), revision, 0);
	ck_assert_str_eq(progress(-1), "OK\nOK\nw1: /a=1\nw-1: PROGRESS\n");
	ck_assert_str_eq(watch(2, ALL_KEYS, revision + 3, 0), "OK\n");
	ck_assert_str_eq(progress(-1), "OK\n");
	ck_assert_str_eq(progress(2), "OK\n");
	put("/b", "1");
	revision = put("/b", "2");
	ck_assert_str_eq(progress(1), "OK\nw1: PROGRESS\n");
	ck_assert_int_eq(eve->last.header.revision, revision);
	ck_assert_str_eq(progress(-1), "OK\nw-1: PROGRESS\n");
	put("/b", "3");
	ck_heard(eve, "w2: /b=3\n");
}

TEST(test_compaction_spares_its_own_revision_and_those_who_keep_up)
{
	int64_t old = put("/a", "1");
	ck_assert_str_eq(watch(1, ALL_KEYS, 0, 0), "OK\n");
	keys_send_put(ann, "/a", "2");
	keys_send_put(ann, "/a", "3");
	keys_send_number(ann, WIRE_OP_PANDO_KEYS_COMPACT, old + 2);
	ck_heard(ann, "OK\nOK\nOK\n");
	ck_heard(eve, "w1: /a=2 /a=3\n");
	ck_assert_str_eq(watch(2, ALL_KEYS, old + 1, 0), "OK\nw2: COMPACTED\n");
	ck_assert_int_eq(eve->last.header.compacted, old + 2);
	ck_assert_str_eq(watch(2, ALL_KEYS, old + 2, 0), "OK\nw2: /a=3\n");
}

TEST(test_watches_from_before_the_window_without_an_archive)
{
	put("/busy/gone", "1");
	int64_t idle = put("/idle/k", "1"), lock = put("/busy/lock", "me");
	int64_t updated = put("/busy/gone", "2");
	forget_past();
	ck_assert_str_eq(watch(1, keys_span_of("/idle/", "/idle0"), idle + 1, 0), "OK\n");
	ck_assert_str_eq(watch(2, ALL_KEYS, updated, 0), "OK\nw2: COMPACTED\n");
	ck_assert_int_eq(eve->last.header.compacted, updated + 1);
	ck_assert_uint_eq(shard_stats().key_history_misses, 1);

	/* A key's own pair shows its last put, but not what that replaced. */
	struct keys_span gone = keys_span_of("/busy/gone", NULL);
	ck_assert_str_eq(
		watch(3, keys_span_of("/busy/lock", NULL), lock, 0), "OK\nw3: /busy/lock=me\n");
	ck_assert_str_eq(watch(4, gone, updated, KEYS_WATCH_FLAG_PREVIOUS), "OK\nw4: COMPACTED\n");
	ck_assert_str_eq(watch(5, gone, updated - 1, 0), "OK\nw5: COMPACTED\n");
	put("/idle/k", "2");
	ck_heard(eve, "w1: /idle/k=2\n");
}

TEST(test_a_slow_watcher_holds_little_and_is_compacted_in_the_end)
{
	set_up_with((struct inproc_config){ .key_history_bytes = 1u << 20 });
	ck_assert_str_eq(watch(1, keys_span_of("/busy/", "/busy0"), 0, 0), "OK\n");
	ck_assert_str_eq(watch(2, keys_span_of("/idle/", "/idle0"), 0, 0), "OK\n");
	eve->link->reads = false;
	for (int i = 0; i < 60; i++)
		put("/busy/k", big(100000));
	ck_assert_uint_lt(srv_client_bytes(p->shards[0]), 1u << 20);
	put("/idle/k", "1");
	eve->link->reads = true;
	ck_heard(eve, "w1: /busy/k=<100000>\nw1: /busy/k=<100000>\nw1: /busy/k=<100000>\n"
		      "w1: COMPACTED\nw2: /idle/k=1\n");
}

TEST(test_a_large_revision_is_cut_even_if_the_window_is_smaller)
{
	set_up_with((struct inproc_config){ .key_history_bytes = 200000 });
	for (char key[] = "/a"; key[1] < 'f'; key[1]++)
		put(key, big(150000));
	ck_assert_str_eq(watch(1, ALL_KEYS, 0, KEYS_WATCH_FLAG_PREVIOUS), "OK\n");
	delete_keys("/", "");
	ck_heard(eve, "w1: -/a(<150000>) -/b(<150000>) more\nw1: -/c(<150000>) -/d(<150000>) more\n"
		      "w1: -/e(<150000>)\n");
	put("/a", "1");
	ck_assert_uint_le(p->key_history->bytes, 200000);
}

TEST(test_resumed_watch_does_not_pay_for_the_changes_of_other_keys)
{
	enum { OTHERS = 20000 };
	int64_t revision = put("/a", "1");
	for (int i = 0; i < OTHERS; i++) {
		char key[16];
		(void)snprintf(key, sizeof key,
			i == OTHERS / 2 ? "/m"
			: i % 2         ? "/a%d"
					: "/z%d",
			i);
		put(key, "1");
	}
	struct srv_stats before = shard_stats();
	keys_send_watch(ann, 1, keys_span_of("/m", "/n"), revision + 1, 0);
	inproc_settle(p);
	ck_assert_uint_eq(shard_stats().key_events - before.key_events, 1);
	ck_assert_uint_lt(shard_stats().key_steps - before.key_steps, OTHERS / 5);
}

TEST(test_signals_wake_together_and_only_for_their_span)
{
	enum { WAITING = 1000 };
	int64_t revision = put("/other", "1");
	size_t first = caller_count;
	for (int i = 0; i < WAITING; i++) {
		char name[16];
		(void)snprintf(name, sizeof name, "%d", i);
		keys_send_watch(caller(name, NULL), 1, keys_span_of("/app/", "/app0"), revision + 1,
			KEYS_WATCH_FLAG_SIGNAL);
	}
	inproc_settle(p);
	uint64_t steps = shard_stats().key_steps;
	put("/a", "1");
	put("/other", "2");
	ck_assert_uint_lt(shard_stats().key_steps - steps, 60);

	keys_send_put(ann, "/app/k", big(500000));
	while (ann->link->received_at == ann->link->received.len) {
		inproc_core(p);
		inproc_sync(p);
		inproc_io(p, 0);
	}
	ck_assert_uint_eq(shard_stats().key_watches, 0);
	inproc_settle(p); /* the writer's reply goes out first */
	for (size_t i = first; i < first + WAITING; i++)
		ck_assert_str_eq(keys_received(callers[i]), "OK\nw1: EVENTS\n");
	ck_assert_str_eq(
		watch(1, keys_span_of("/app/", "/app0"), revision + 1, KEYS_WATCH_FLAG_SIGNAL),
		"OK\nw1: EVENTS\n");
}

TEST(test_an_unreadable_event_ends_the_watch)
{
	int64_t start = put("/open", "1");
	put("/secret", "1");
	ck_assert_str_eq(watch(1, ALL_KEYS, 0, 0), "OK\n");
	close_to_all_but_ann("/etcd/secret=");
	ck_assert_str_eq(watch(2, ALL_KEYS, 0, 0), "NO_AUTH\n");
	put("/open", "2");
	delete_keys("/", ""); /* no part of this revision is sent */
	ck_heard(eve, "w1: /open=2\nw1: DENIED\n");
	/* The put was open to all when it happened. */
	ck_assert_str_eq(watch(2, ALL_KEYS, start, 0), "OK\nw2: /open=1\nw2: DENIED\n");

	set_policy("grant app r /etcd\n");
	ck_assert_str_eq(watch(3, ALL_KEYS, 0, 0), "OK\n");
	set_policy("grant app r /elsewhere\n");
	put("/open", "3");
	ck_heard(eve, "w3: DENIED\n");
}

TEST(test_watches_count_against_roles_and_clients)
{
	set_policy("grant app r /\nlimit app watches 2\n");
	ck_assert_str_eq(watch(1, ALL_KEYS, 0, 0), "OK\n");
	ck_assert_str_eq(watch(2, ALL_KEYS, 0, KEYS_WATCH_FLAG_SIGNAL), "OK\n");
	set_policy("grant app r /\nlimit app watches 2\nlimit app sessions 9\n");
	ck_assert_str_eq(watch(3, ALL_KEYS, 0, 0), "OVER_LIMIT\n");
	put("/a", "1");
	(void)heard(eve);
	ck_assert_str_eq(watch(3, ALL_KEYS, 0, 0), "OK\n");

	struct keys_client *streams[] = { caller("many", ANN), caller("many", ANN) };
	struct keys_span span = keys_span_of(big(KEYS_KEY_BYTES), big(KEYS_KEY_BYTES));
	for (uint32_t id = 0; id < LIMIT_WATCH_BYTES / (2 * KEYS_KEY_BYTES); id++)
		keys_send_watch(streams[0], id, span, 0, 0);
	inproc_settle(p);
	keys_send_watch(streams[1], 1, span, 0, 0);
	ck_heard(streams[1], "OVER_LIMIT\n");
	inproc_hang_up(streams[0]->link);
	keys_send_watch(streams[1], 1, span, 0, 0);
	ck_heard(streams[1], "OK\n");
}

TEST(test_clients_take_turns_however_many_streams_they_have)
{
	set_up_with((struct inproc_config){ .key_steps = 16 });
	for (int i = 0; i < 20; i++)
		put("/k", "x");
	struct keys_client *last = NULL;
	for (int i = 0; i < 20; i++) {
		last = caller("many", ANN);
		keys_send_watch(last, 1, ALL_KEYS, 1, 0);
	}
	keys_send_watch(eve, 1, ALL_KEYS, 1, 0);
	uint64_t events = 0;
	while (events < 20) {
		inproc_io(p, 0);
		inproc_core(p);
		for (struct keys_reply reply; keys_next(eve, &reply);)
			events += reply.op == 0 ? (uint64_t)reply.notice.events.count : 0;
	}
	ck_assert_uint_lt(shard_stats().key_events, 3 * events);
}

/* ---- the index ---- */

enum { SPANS = 200 };
static struct span_node nodes[SPANS];
static int visits[SPANS];

static void visit(void *arg, struct span_node *node) { visits[node - nodes]++; }

TEST(test_the_index_finds_exactly_the_spans_that_hold_a_key)
{
	static const char *const keys[] = { "a", "a\1", "aa", "ab", "b", "ba", "c", "d", "", NULL };
	bool is_in[SPANS] = { false };
	struct span_node *root = NULL;
	struct rt_rand rand;
	rt_rand_seed(&rand, 1);
	for (int round = 0; round < 3000; round++) {
		uint64_t i = rt_rand_below(&rand, round < 2000 ? SPANS : 6);
		if (is_in[i]) {
			spans_remove(&root, &nodes[i]);
		} else {
			const char *key = keys[rt_rand_below(&rand, 8)];
			nodes[i].span = keys_span_of(key, keys[rt_rand_below(&rand, 10)]);
			nodes[i].ticket = rt_rand_u64(&rand);
			spans_add(&root, &nodes[i]);
		}
		is_in[i] = !is_in[i];
		struct rt_slice key = rt_slice_str(keys[rt_rand_below(&rand, 8)]);
		memset(visits, 0, sizeof visits);
		spans_each(root, key, visit, NULL);
		bool agrees = true;
		for (int k = 0; k < SPANS; k++)
			agrees &= visits[k] == (is_in[k] && keyspace_span_has(nodes[k].span, key));
		ck_assert_msg(agrees, "round %d", round);
	}
}
