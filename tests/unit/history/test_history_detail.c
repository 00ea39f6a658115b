/* Under load the history loses detail, and keeps the way back. */
#include <stdio.h>
#include <unistd.h>

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/history_rig.h"
#include "tests/unit/unit.h"

#define S rt_slice_str
#define MIB (1 << 20)
#define HOUR_MS INT64_C(3600000)

static struct rig rig;
static struct rt_buf text;
static struct rt_rand rnd;

static void setup(void)
{
	rig_init(&rig);
	rt_buf_init(&text, SIZE_MAX);
	rt_rand_seed(&rnd, 1);
}

static void teardown(void)
{
	rig_done(&rig);
	rt_buf_done(&text);
}

static int64_t create(const char *path, struct rt_slice data)
{
	return rig_create(&rig, path, data, make_open_acl(), 0);
}

/* Returns the zxid at which /app is "old" and /busy is "before". */
static int64_t begin(void)
{
	rig_start(&rig, 0);
	rig_open_session(&rig);
	create("/app", S("old"));
	int64_t zxid = create("/busy", S("before"));
	rig_set(&rig, "/app", S("new"));
	rig_settle(&rig);
	return zxid;
}

static struct rt_slice noise(size_t bytes)
{
	static uint64_t words[MIB / 8];
	for (size_t i = 0; i < bytes / 8; i++)
		words[i] = rt_rand_u64(&rnd);
	return rt_slice_of(words, bytes);
}

static const char *child(const char *parent, int number)
{
	static char path[64];
	(void)snprintf(path, sizeof path, "%s/%d", parent, number);
	return path;
}

static const char *finish(int32_t err)
{
	rt_buf_str(&text, err != ZK_OK ? zk_err_name(err) : "");
	rt_buf_char(&text, '\0');
	return (const char *)text.p;
}

/* path=data of the nodes outside /zookeeper; ? for unknown data, + for unknown children, * for an unknown subtree. */
static const char *tree(const char *path, int64_t zxid, uint8_t flags)
{
	struct wire_history_nodes_request q = { WIRE_HISTORY_SCOPE_SUBTREE,
		WIRE_HISTORY_FLAG_DATA | flags, S(path), zxid, S(""), 0 };
	struct wire_history_nodes_response a = { 0 };
	int32_t err;
	while ((err = rig_nodes(&rig, &q, &a)) == ZK_OK && a.nodes.count == 0)
		continue;
	rt_buf_clear(&text);
	struct rt_reader r = rt_reader_of_vec(a.nodes);
	for (struct wire_history_node n; err == ZK_OK && rt_left(&r) > 0;) {
		ck_assert_int_eq(wire_history_node_decode(&r, &n), 0);
		if (n.path.len == 1 || path_is_within(n.path, S("/zookeeper")))
			continue;
		rt_buf_slice(&text, n.path);
		rt_buf_str(&text, n.marks & WIRE_HISTORY_MARK_UNKNOWN_CHILDREN ? "+" : "");
		rt_buf_str(&text, n.marks & WIRE_HISTORY_MARK_UNKNOWN           ? "?"
				  : n.marks & WIRE_HISTORY_MARK_UNKNOWN_SUBTREE ? "*"
										: "=");
		rt_buf_slice(&text, n.version.data);
		rt_buf_char(&text, ' ');
	}
	return finish(err);
}

static const char *partial(const char *path, int64_t zxid)
{
	return tree(path, zxid, WIRE_HISTORY_FLAG_PARTIAL);
}

/* The changes of a node, newest first, as their sessions and the counts of their folds. */
static const char *log_of(const char *path, uint8_t flags)
{
	struct wire_history_changes_request q = { .flags = WIRE_HISTORY_FLAG_BACKWARDS | flags,
		.path = S(path) };
	struct wire_history_changes_response a;
	struct wire_history_folds more = { 0 };
	rt_buf_clear(&text);
	int32_t err = rig_changes(&rig, &q, &a);
	if (err != ZK_OK)
		return finish(err);
	ck_assert(flags == 0 || wire_history_folds_decode(&rig.rest, &more) == 0);
	struct rt_reader r = rt_reader_of_vec(a.changes), folds = rt_reader_of_vec(more.folds);
	for (struct wire_history_change c; rt_left(&r) > 0;) {
		struct wire_history_fold fold = { 0 };
		ck_assert_int_eq(wire_history_change_decode(&r, &c), 0);
		if ((c.marks & WIRE_HISTORY_MARK_FOLDED) != 0)
			ck_assert_int_eq(wire_history_fold_decode(&folds, &fold), 0);
		rt_buf_fmt(&text, "%d+%d ", (int)c.session_id, (int)fold.count);
	}
	rt_buf_str(&text, wire_history_stop_name(a.stop));
	return finish(ZK_OK);
}

static const char *subtree_gaps(void)
{
	struct wire_history_status_response a;
	struct wire_history_subtree_gaps more;
	ck_assert_int_eq(rig_status(&rig, -1, &a), ZK_OK);
	ck_assert(a.gaps.count == 0 && wire_history_subtree_gaps_decode(&rig.rest, &more) == 0);
	rt_buf_clear(&text);
	struct rt_reader r = rt_reader_of_vec(more.gaps);
	for (struct wire_history_subtree_gap g = { 0 }; rt_left(&r) > 0;) {
		ck_assert_int_eq(wire_history_subtree_gap_decode(&r, &g), 0);
		rt_buf_fmt(&text, "%s %.*s;", wire_gap_reason_name(g.gap.reason), (int)g.path.len,
			(const char *)g.path.p);
	}
	return finish(ZK_OK);
}

static void restart(void)
{
	rig_stop(&rig, false);
	rig_start(&rig, rig_zxid(&rig));
}

TEST_CASE("history_detail", .setup = setup, .teardown = teardown);

TEST(test_a_steady_load_is_recorded_in_full)
{
	begin();
	rig.queue.credit_bytes = 0;
	for (int ms = 0; ms < 300; ms++) {
		rig.now_ms++;
		for (int i = 0; i < 20; i++)
			rig_set(&rig, "/busy", noise(128));
	}
	ck_assert_uint_eq(rig.queue.folded_changes + rig.queue.dropped_changes, 0);
}

TEST(test_a_flood_keeps_the_state_before_it_and_its_authors)
{
	int64_t before = begin(), within = 0;
	rig.queue.credit_bytes = 0;
	for (int i = 0; i < 1000; i++) {
		if (i == 600)
			ck_assert_int_eq(rig_open_session(&rig), 605);
		within = i == 700 ? rig_zxid(&rig) : within;
		rig_set(&rig, "/busy", i < 999 ? noise(200) : S("after"));
	}
	int64_t after = rig_zxid(&rig);
	ck_assert_uint_lt(rig.queue.bytes, 200000);
	restart();
	rig_set(&rig, "/app", S("newer"));
	ck_assert_str_eq(tree("/", before, 0), "/app=old /busy=before ");
	ck_assert_str_eq(tree("/", after, 0), "/app=new /busy=after ");
	ck_assert_str_eq(tree("/app", within, 0), "/app=new ");
	ck_assert_str_eq(tree("/", within, 0), "HISTORY_GAP");
	ck_assert_str_eq(partial("/", within), "/app=new /busy? ");
	ck_assert_str_eq(log_of("/busy", WIRE_HISTORY_FLAG_PARTIAL), "605+399 1+599 1+0 END");
	ck_assert_str_eq(log_of("/busy", 0), "GAP");
	ck_assert_str_eq(log_of("/app", 0), "605+0 1+0 1+0 END");
}

TEST(test_a_flood_elsewhere_does_not_hide_a_long_run_of_changes)
{
	static const uint8_t zeros[8000];
	begin();
	for (int i = 0; i < 2000; i++, rig.now_ms += 10) {
		create(child("/app", i), rt_slice_of(zeros, sizeof zeros));
		rig_settle(&rig);
	}
	int64_t zxid = rig_set(&rig, "/app", S("last"));
	for (int i = 0; i < 2000; i++)
		rig_set(&rig, "/busy", rt_slice_of(zeros, sizeof zeros));
	ck_assert_str_eq(partial("/busy", rig_zxid(&rig) - 1), "/busy? ");

	struct wire_history_changes_request q = {
		.scope = WIRE_HISTORY_SCOPE_SUBTREE, .path = S("/app"), .from.zxid = zxid
	};
	struct wire_history_changes_response a;
	ck_assert_int_eq(rig_changes(&rig, &q, &a), ZK_OK);
	ck_assert_int_eq(a.changes.count, 1);
}

TEST(test_nodes_that_come_and_go_in_a_flood_are_not_reported_never_to_have_existed)
{
	int64_t before = begin(), within = 0;
	rig.queue.credit_bytes = 0;
	for (int i = 0; i < 100; i++) {
		int64_t zxid = create(child("/busy", i), S("x"));
		within = i == 50 ? zxid : within;
		rig_delete(&rig, child("/busy", i));
	}
	ck_assert_str_eq(tree("/", before, 0), "/app=old /busy=before ");
	ck_assert_str_eq(partial("/", within), "/app=new /busy+=before ");
	ck_assert_str_eq(partial("/busy/50", within), "HISTORY_GAP");
	ck_assert_str_eq(partial("/busy/50", before), "NO_NODE");
	ck_assert_str_eq(log_of("/busy/50", WIRE_HISTORY_FLAG_PARTIAL), "GAP");
}

TEST(test_a_deletion_takes_no_more_memory_than_it_frees)
{
	rig.queue_bytes = MIB;
	begin();
	for (int i = 0; i < 200; i++, rig_settle(&rig))
		create(child("/busy", i), noise(100000));
	int64_t before = rig_zxid(&rig);
	for (int i = 0; i < 200; i++) {
		rig.spare_memory_bytes += 100000;
		rig_delete(&rig, child("/busy", i));
	}
	ck_assert(rig.queue.bytes < MIB && rig.queue.held_bytes == 200 * 100000);
	ck_assert_str_eq(subtree_gaps(), "");
	history_queue_collect(&rig.queue);
	ck_assert_uint_eq(rig.queue.held_bytes, 0);
	rt_rand_seed(&rnd, 1);
	for (int i = 0; i < 200; i++) {
		const char *node = tree(child("/busy", i), before, 0);
		ck_assert(text.len > 100000);
		ck_assert_mem_eq(strchr(node, '=') + 1, noise(100000).p, 100000);
	}
}

TEST(test_deletions_borrow_the_memory_that_they_free)
{
	static const uint32_t sizes[] = { 16, 3000, 20000 };
	rig.queue_bytes = MIB;
	rig.borrowable_bytes = 100 * MIB;
	begin();
	for (int i = 0; i < 900; i++, rig_settle(&rig))
		create(child("/busy", i), noise(sizes[i % 3]));
	int64_t before = rig_zxid(&rig);
	for (int i = 0; i < 900; i++)
		rig_delete(&rig, child("/busy", i));
	rig_set(&rig, "/app", noise(20000));
	ck_assert_uint_lt(rig.queue.borrowed_bytes, 300 * 23016 + MIB);
	ck_assert_str_eq(subtree_gaps(), "");
	ck_assert(rig.queue.borrowed_bytes == 0 && rig.queue.freed_bytes == 0);
	rt_rand_seed(&rnd, 1);
	for (int i = 0; i < 900; i++) {
		struct rt_slice value = noise(sizes[i % 3]);
		if (i % 50 == 0)
			ck_assert_mem_eq(strchr(tree(child("/busy", i), before, 0), '=') + 1,
				value.p, value.len);
	}
}

/* Its record takes more than its deletion frees. */
static const char *long_child(int number)
{
	static char path[256];
	(void)snprintf(path, sizeof path, "/busy/%0200d", number);
	return path;
}

TEST(test_deletions_borrow_although_a_flood_holds_all_memory_for_values)
{
	rig.queue_bytes = MIB;
	rig.borrowable_bytes = 100 * MIB;
	begin();
	for (int i = 0; i < 6000; i++) {
		create(long_child(i), noise(96));
		if (i % 100 == 99)
			rig_settle(&rig);
	}
	for (int i = 0; rig.queue.dropped_changes == 0 && i < 1000; i++)
		rig_set(&rig, long_child(i), noise(20000));
	ck_assert_uint_eq(rig.queue.dropped_changes, 1);

	rig.queue.headroom_bytes = 10 * (uint64_t)MIB;
	for (int i = 1000; i < 6000; i++)
		rig_delete(&rig, long_child(i));
	ck_assert_uint_eq(rig.queue.dropped_changes, 1);
}

TEST(test_memory_that_the_tree_takes_again_is_not_borrowed_twice)
{
	rig.queue_bytes = MIB;
	rig.borrowable_bytes = 100 * MIB;
	begin();
	for (int i = 0; i < 100; i++, rig_settle(&rig))
		create(child("/busy", i), noise(100000));
	for (int i = 0; i < 100; i++) {
		rig_delete(&rig, child("/busy", i));
		create(child("/app", i), noise(100000));
	}
	ck_assert_uint_lt(rig.queue.borrowed_bytes + rig.queue.held_bytes, 2 * MIB);
}

TEST(test_what_does_not_fit_is_a_gap_of_its_subtree_only)
{
	rig.queue_bytes = MIB;
	begin();
	for (int i = 0; i < 100; i++, rig_settle(&rig))
		create(child("/busy", i), noise(100000));
	int64_t before = rig_set(&rig, "/app", S("newer"));
	for (int i = 0; i < 100; i++)
		rig_delete(&rig, child("/busy", i));
	ck_assert_uint_le(rig.queue.held_bytes, MIB);
	rig_delete(&rig, "/app");
	restart();
	ck_assert_ptr_nonnull(strstr(subtree_gaps(), "OVERLOAD /busy;"));
	ck_assert_str_eq(tree("/app", before, 0), "/app=newer ");
	ck_assert_str_eq(partial("/", before), "/app=newer /busy* ");
	ck_assert_str_eq(partial("/busy/99", before), "HISTORY_GAP");
	ck_assert_str_eq(log_of("/busy/99", 0), "GAP");
	ck_assert_str_eq(log_of("/app", 0), "1+0 1+0 1+0 1+0 END");
}

TEST(test_busy_paths_are_thinned_before_an_old_change_is_pruned)
{
	rig.options.max_bytes = 4 * MIB;
	int64_t before = begin(), within = 0;
	for (int i = 0; i < 8000; i++, rig.now_ms++) { /* four times the bound, and no flood */
		within = i == 1000 ? rig_zxid(&rig) : within;
		rig_set(&rig, "/busy", noise(2000));
		if (i % 50 == 0)
			rig_settle(&rig);
		ck_assert_uint_le(rig_disk_bytes(&rig), 4 * MIB);
	}
	int64_t recent = rig_set(&rig, "/busy", S("recent"));
	rig_set(&rig, "/busy", S("last"));
	ck_assert_uint_eq(rig.queue.folded_changes, 0);
	restart();
	ck_assert_str_eq(tree("/", before, 0), "/app=old /busy=before ");
	ck_assert_str_eq(partial("/", within), "/app=new /busy? ");
	ck_assert_str_eq(tree("/busy", recent, 0), "/busy=recent ");
}

/* A segment has five rounds, so thinning it leaves a fifth, and in time the file is full of thinned ones. */
TEST(test_a_full_history_still_knows_the_last_moments)
{
	enum { NODES = 50, ROUNDS = 500, UNDONE = 20 };
	int64_t zxids[ROUNDS];
	rig.options.max_bytes = 2 * MIB;
	begin();
	for (int i = 0; i < NODES; i++)
		create(child("/busy", i), S(""));
	for (int round = 0; round < ROUNDS; round++, rig.now_ms += 100) {
		for (int i = 0; i < NODES; i++)
			zxids[round] = rig_set(&rig, child("/busy", i), noise(200));
		rig_settle(&rig);
		if (round == ROUNDS - UNDONE)
			restart();
	}
	ck_assert_int_gt(history_stats(rig.history).oldest_zxid, zxids[0]);
	for (int round = ROUNDS - UNDONE; round < ROUNDS; round++)
		ck_assert_mem_eq(tree("/busy/0", zxids[round], 0), "/busy/0=", 8);
}

/* SQLite's user_version. */
static int format_after_restart(void)
{
	restart();
	rt_buf_clear(&text);
	rig_read_file(&rig, "", &text);
	return text.p[63];
}

TEST(test_the_format_rises_only_with_the_level)
{
	rig.level = DISK_HISTORY_SHORT_LEVEL - 1;
	int64_t before = begin();
	ck_assert_int_eq(format_after_restart(), 1);
	rig.level++;
	rig_set(&rig, "/busy", S("after"));
	ck_assert_int_eq(format_after_restart(), DISK_HISTORY_SHORT_FORMAT);
	ck_assert_str_eq(tree("/", before, 0), "/app=old /busy=before ");
}

/* Pruning the first block raises the oldest zxid to the end of the fold of /app. That of /busy begins before there, in
 * a block that stays, and ends later. */
TEST(test_a_fold_that_begins_before_the_oldest_zxid_still_counts)
{
	rig.options.max_age_ms = HOUR_MS;
	begin();
	for (int i = 0; i < 40; i++)
		create(child("/app", i), S(""));
	rig_settle(&rig);
	rig.queue.credit_bytes = -1;
	rig_set(&rig, "/app", S("first"));
	for (int i = 0; i < 40; i++) /* fills a block */
		rig_set(&rig, child("/app", i), noise(1000));
	rig.wall_ms += 2 * HOUR_MS;
	rig_set(&rig, "/busy", S("first"));
	int64_t oldest = rig_set(&rig, "/app", S("last"));
	int64_t within = rig_set(&rig, "/busy", S("second"));
	rig_set(&rig, "/busy", S("last"));
	create("/end", S(""));
	rig_settle(&rig);
	ck_assert_int_eq(history_stats(rig.history).oldest_zxid, oldest);
	ck_assert_str_eq(partial("/busy", within), "/busy? ");
}

TEST(test_an_excluded_subtree_has_no_past_also_once_it_is_included_again)
{
	int64_t before = begin();
	rig.options.exclude = "/busy, /other";
	restart();
	create("/busy/child", S("left out"));
	int64_t during = rig_set(&rig, "/busy", S("left out"));
	rig_set(&rig, "/app", S("newer"));
	ck_assert_uint_eq(rig.queue.recorded_changes, 1);
	ck_assert_str_eq(partial("/", before), "/app=old /busy* /other* ");
	ck_assert_str_eq(tree("/busy", during, 0), "HISTORY_GAP");
	ck_assert_str_eq(log_of("/busy", 0), "HISTORY_GAP");
	rig.options.exclude = NULL;
	restart();
	int64_t after = rig_set(&rig, "/busy", S("kept"));
	rig_delete(&rig, "/busy/child");
	ck_assert_str_eq(partial("/busy", during), "HISTORY_GAP");
	ck_assert_str_eq(tree("/busy", after, 0), "/busy=kept /busy/child=left out ");
	ck_assert_str_eq(log_of("/busy", 0), "1+0 GAP");
}

/* A new leader's first entry, by a clock that differs by so much. */
static void elect(int64_t skew_ms)
{
	struct rt_buf entry;
	rt_buf_init(&entry, SIZE_MAX);
	rig.wall_ms += skew_ms;
	MAKE(&entry, disk_entry_header,
		{ .kind = DISK_ENTRY_KIND_NOOP,
			.level = DISK_LEVEL,
			.flags = DISK_ENTRY_FLAG_CLOCK_STEP,
			.time_ms = rig.wall_ms });
	rig_apply(&rig, make_slice(&entry));
	rt_buf_done(&entry);
}

static const char *app_at(int64_t time_ms)
{
	struct wire_history_status_response a;
	int32_t err = rig_status(&rig, time_ms, &a);
	return err == ZK_OK ? tree("/app", a.zxid_at, 0) : zk_err_name(err);
}

TEST(test_a_leader_with_a_wrong_clock_spoils_only_the_times_around_it, .to = 2)
{
	const int64_t skew_ms = _i == 0 ? -HOUR_MS : HOUR_MS;
	begin();
	rig.wall_ms += 2 * HOUR_MS;
	rig_set(&rig, "/app", S("1"));
	const int64_t start_ms = rig.wall_ms;
	elect(10000 + skew_ms);
	rig_set(&rig, "/app", S("2"));
	elect(10000 - skew_ms);
	rig.wall_ms += 10000;
	rig_set(&rig, "/app", S("3"));
	restart();
	ck_assert_str_eq(app_at(start_ms - 60000), "/app=new ");
	ck_assert_str_eq(app_at(start_ms + 5000), "HISTORY_AMBIGUOUS");
	ck_assert_str_eq(app_at(start_ms + 25000), "/app=2 ");
	ck_assert_str_eq(app_at(start_ms + 35000), "/app=3 ");
	elect(20000); /* an ordinary election, after a pause */
	rig_set(&rig, "/app", S("4"));
	ck_assert_str_eq(app_at(start_ms + 35000), "/app=3 ");
}

TEST(test_a_time_in_a_flood_shows_no_node_that_was_created_later)
{
	begin();
	rig.queue.credit_bytes = 0;
	create("/busy/0", S("x"));
	create("/busy/a", S("x")); /* begins the fold */
	const int64_t time_ms = rig.wall_ms;
	create("/busy/b", S("x"));
	create("/busy/c", S("x"));
	struct wire_history_status_response a;
	ck_assert_int_eq(rig_status(&rig, time_ms, &a), ZK_OK);
	ck_assert_str_eq(partial("/busy", a.zxid_at), "/busy+=before /busy/0=x /busy/a=x ");
}

TEST(test_a_new_file_has_the_gaps_of_its_first_load)
{
	int64_t before = begin();
	rig_stop(&rig, false);
	ck_assert_int_eq(unlink(rig.path), 0);
	rig.queue_bytes = 1000;
	rig_start(&rig, 0);
	ck_assert_str_eq(tree("/app", before, 0), "HISTORY_GAP");
}
