/* The history on a real file: what a record says, gaps, bounds, and a corrupt file. */
#include <sys/resource.h>

#include "tests/unit/history/history_fixture.h"

/* ---- records ---- */

TEST_CASE("history", .setup = setup, .teardown = teardown);

TEST(test_a_change_reports_who_and_what_but_no_secret)
{
	begin();
	be("digest", "bo:bohash");
	create("/a", "1");
	int64_t zxid = rig_set(&rig, "/a", S("2"));
	struct wire_history_change c = newest("/a", 0);
	ck_assert(c.zxid == zxid && c.time_ms == rig.wall_ms && c.session_id == rig.session_id);
	ck_assert(c.op == WIRE_OP_SET_DATA && c.cause == WIRE_CAUSE_REQUEST && c.marks == 0);
	ck_assert(rt_slice_is(c.before.data, "1") && c.before.stat.version == 0);
	ck_assert(rt_slice_is(c.after.data, "2") && c.after.stat.version == 1);
	ck_assert(rt_slice_is(c.address, "10.0.0.1") && c.identities.count == 1);
	ck_assert(reply_has("bo") && !reply_has("bohash"));
	ck_assert(rt_slice_is(newest(NULL, rig.session_id).address, "10.0.0.9"));
	ck_assert(!reply_has("password"));
}

TEST(test_an_expiry_reports_how_long_and_where, .to = 3)
{
	static const struct disk_entry_silence silences[] = { { false, 3, 9100 },
		{ true, 2, 800 } };
	begin();
	rig_create(&rig, "/e", S("x"), make_open_acl(), WIRE_CREATE_MODE_EPHEMERAL);
	struct rt_buf b;
	rt_buf_init(&b, SIZE_MAX);
	make_expire(&b, ++rig.wall_ms, rig.session_id, 1);
	if (_i < 2) /* an older leader does not say */
		MAKE(&b, disk_entry_silence, silences[_i]);
	rig_apply(&rig, make_slice(&b));
	rt_buf_done(&b);
	for (int of_node = 0; of_node < 2; of_node++) {
		struct wire_history_change c = newest(of_node ? "/e" : NULL, rig.session_id);
		ck_assert_int_eq(c.cause,
			_i == 1 ? WIRE_CAUSE_SESSION_DISCONNECTED : WIRE_CAUSE_SESSION_EXPIRED);
		ck_assert_int_eq(c.member, _i < 2 ? silences[_i].member : -1);
		ck_assert_int_eq(c.silence_ms, _i < 2 ? silences[_i].silence_ms : -1);
		ck_assert(c.session_id == rig.session_id && c.timeout_ms == 9000);
	}
}

TEST(test_times_resolve_also_after_the_clock_is_set_back)
{
	begin();
	int64_t start_ms = rig.wall_ms, first = create("/a", "1");
	rig.wall_ms += 100000;
	int64_t ahead = rig_set(&rig, "/a", S("2"));
	ck_assert_int_eq(zxid_at(start_ms), first - 1);
	ck_assert_int_eq(zxid_at(start_ms + 500), first);
	ck_assert_int_eq(zxid_at(rig.wall_ms), ahead);
	rig.wall_ms = start_ms + 1000;
	rig_set(&rig, "/a", S("3"));
	rig.wall_ms += 1000;
	rig_set(&rig, "/a", S("4"));
	ck_assert_int_eq(zxid_at(start_ms + 1500), ZK_HISTORY_AMBIGUOUS);
	ck_assert_int_eq(zxid_at(start_ms + 500), first);
	rig.wall_ms += 200000;
	int64_t later = rig_set(&rig, "/a", S("5"));
	ck_assert_int_eq(zxid_at(rig.wall_ms - 1), later - 1);
}

TEST(test_a_query_waits_for_the_recorder_and_for_changes)
{
	struct wire_history_changes_request q = { .path = S("/a"), .wait_ms = 1000000 };
	struct rt_reader body;
	int32_t err;
	begin();
	create("/a", "1");
	MAKE(&text, wire_history_changes_request, q);
	rig_send(&rig, WIRE_OP_PANDO_HISTORY_CHANGES, make_slice(&text));
	ck_assert(!rig_poll(&rig, &err, &body));
	rig_settle(&rig);
	ck_assert(rig_poll(&rig, &err, &body) && rt_get_i32(&body) == 1);

	for (int32_t changes = 1; changes >= 0; changes--) {
		q.from.zxid = rig_zxid(&rig) + 1;
		rt_buf_clear(&text);
		MAKE(&text, wire_history_changes_request, q);
		rig_send(&rig, WIRE_OP_PANDO_HISTORY_CHANGES, make_slice(&text));
		create(changes ? "/b" : "/c", "no concern of the query");
		rig_settle(&rig);
		ck_assert(!rig_poll(&rig, &err, &body));
		if (changes)
			rig_set(&rig, "/a", S("2"));
		else
			rig.now_ms += 3000; /* a quarter of the connection's timeout */
		rig_settle(&rig);
		ck_assert(rig_poll(&rig, &err, &body) && err == ZK_OK);
		ck_assert_int_eq(wire_history_changes_response_decode(&body, &page), 0);
		ck_assert(page.changes.count == changes && page.next.zxid == rig_zxid(&rig) + 1);
	}
}

TEST(test_large_waiting_queries_of_closed_connections_leave_space_for_others)
{
	static const uint8_t padding[900000];
	struct rt_reader body;
	int32_t err = ZK_OK;
	begin();
	rig_settle(&rig);
	MAKE(&text, wire_history_changes_request, { .path = S("/a"), .wait_ms = 1000 });
	rt_buf_put(&text, padding, sizeof padding);
	do
		rig_send(&rig, WIRE_OP_PANDO_HISTORY_CHANGES, make_slice(&text));
	while (!rig_poll(&rig, &err, &body));
	ck_assert_int_eq(err, ZK_THROTTLED_OP);
	ck_assert_int_eq(status().newest_zxid, rig_zxid(&rig));
}

TEST(test_many_children_come_in_order)
{
	char path[32];
	begin();
	create("/p", "");
	for (int i = 0; i < 6000; i++) {
		(void)snprintf(path, sizeof path, "/p/%04d", i * 7 % 6000);
		create(path, "");
		if (i * 7 % 6000 % 2 == 1 && i >= 3000)
			rig_delete(&rig, path);
	}
	/* The later children are more than one request looks at, and must all be passed over. */
	struct wire_history_nodes_request q = { WIRE_HISTORY_SCOPE_CHILDREN, 0, S("/p"), 3002,
		S(""), 0 };
	struct wire_history_nodes_response a;
	int32_t count = 0;
	do {
		ck_assert_int_eq(rig_nodes(&rig, &q, &a), ZK_OK);
		ck_assert(a.cursor.len == 0 || q.cursor.len == 0 ||
			  memcmp(a.cursor.p, path, a.cursor.len) > 0);
		count += a.nodes.count;
		q.cursor = rt_slice_of(memcpy(path, a.cursor.p, a.cursor.len), a.cursor.len);
	} while (q.cursor.len > 0);
	ck_assert_int_eq(count, 3001);
	ck_assert_str_eq(tree("/p", rig_zxid(&rig) + 1), "HISTORY_AHEAD");
}

/* ---- gaps ---- */

static void lose_by_snapshot(void)
{
	struct history *history = rig.history;
	struct feed_batch replaced = { .changes = &(struct change){ .kind = CHANGE_REPLACED },
		.change_count = 1 };
	rig.history = NULL;
	replaced.last_zxid = rig_set(&rig, "/a", S("lost"));
	replaced.last_time_ms = rig.wall_ms;
	rig.history = history;
	history_queue_add(&rig.queue, &replaced, rig.state, rig.now_ms, 0);
}

static void lose_by_running_without(void)
{
	rig_stop(&rig, false);
	rig_start(&rig, rig_set(&rig, "/a", S("lost")));
}

static void lose_by_crash(void)
{
	rig_settle(&rig);
	int64_t zxid = rig_set(&rig, "/a", S("lost"));
	rig_stop(&rig, true);
	rig_start(&rig, zxid);
}

TEST(test_no_answer_crosses_a_gap, .to = 3)
{
	static void (*const lose[])(
		void) = { lose_by_snapshot, lose_by_running_without, lose_by_crash };
	static const char *const said[] = { "SNAPSHOT 4-4;", "OFF 4-4;", "CRASH 4-4;" };
	begin();
	create("/a", "1");
	rig_set(&rig, "/a", S("2"));
	int64_t before_ms = rig.wall_ms;
	rig.wall_ms += 1000;
	lose[_i]();
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 0), "GAP");
	rig_set(&rig, "/a", S("3"));
	rig_set(&rig, "/a", S("4"));
	rig_stop(&rig, false);
	rig_start(&rig, rig_zxid(&rig));
	ck_assert_str_eq(gaps(), said[_i]);
	ck_assert_str_eq(values("/a", 0, 0, 0), "1 2 GAP");
	ck_assert(page.gap.after_zxid == 3 && page.gap.last_zxid == 4);
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 0), "4 3 GAP");
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 4), "2 1 END");
	ck_assert_str_eq(values("/a", 0, 5, 0), "3 4 END");
	ck_assert_str_eq(tree("/a", 3), "HISTORY_GAP");
	ck_assert_str_eq(tree("/a", 5), "/a=3 ");
	ck_assert_int_eq(zxid_at(before_ms - 1), 2);
	ck_assert_int_eq(zxid_at(before_ms + 500), ZK_HISTORY_GAP);
	ck_assert_int_eq(zxid_at(before_ms + 1001), 4);
}

TEST(test_replay_fills_in_what_a_crash_lost_and_adds_nothing_twice)
{
	begin();
	create("/a", "1");
	rig_set(&rig, "/a", S("2"));
	rig_settle(&rig);
	rig_set(&rig, "/a", S("3"));
	rig_stop(&rig, true);
	rig_start(&rig, 2);
	ck_assert_str_eq(values("/a", 0, 0, 0), "1 2 3 END");
}

TEST(test_another_ensembles_or_logs_history_is_discarded, .to = 2)
{
	begin();
	create("/a", "1");
	rig_set(&rig, "/a", S("theirs"));
	rig_set(&rig, "/a", S("theirs"));
	rig_stop(&rig, false);
	rig_truncate_log(&rig, 2);
	rig.number = 1;
	rig.ensemble_id[0] = (uint8_t)_i; /* else only the entry's time gives it away */
	rig_start(&rig, 1);
	rig_set(&rig, "/a", S("ours"));
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 0), "ours GAP");
	ck_assert_str_eq(gaps(), "REPLACED 1-2;");
}

TEST(test_too_many_gaps_prune_the_oldest)
{
	begin();
	create("/a", "first");
	for (uint32_t i = 0; i < LIMIT_HISTORY_GAPS + 1; i++) {
		lose_by_snapshot();
		rig_set(&rig, "/a", S("between"));
	}
	rig_settle(&rig);
	ck_assert(status().gaps.count == LIMIT_HISTORY_GAPS && status().oldest_zxid == 3);
	ck_assert_str_eq(values("/a", 0, 0, 0), "between GAP");
	ck_assert_str_eq(values("/a", 0, 2, 0), "HISTORY_PRUNED");
}

/* ---- bounds ---- */

TEST(test_the_files_stay_within_max_bytes_and_shrink_with_it)
{
	rig.options.max_bytes = 4 * MIB;
	begin();
	create("/big", "");
	for (int round = 0; round < 24; round++) {
		write_noise(round == 12 ? 6 * MIB : MIB / 4, 4000);
		rig_settle(&rig);
		ck_assert_uint_le(rig_disk_bytes(&rig), 4 * MIB);
	}
	ck_assert_uint_ge(rig_disk_bytes(&rig), 2 * MIB);
	ck_assert_str_eq(values("/none", BACKWARDS, 0, 0), "OLDEST");
	ck_assert_str_eq(tree("/", status().oldest_zxid - 1), "HISTORY_PRUNED");
	ck_assert_int_eq(zxid_at(status().oldest_time_ms - 1), ZK_HISTORY_PRUNED);
	rig_stop(&rig, false);
	rig.options.max_bytes = MIB;
	rig_start(&rig, rig_zxid(&rig));
	rig_settle(&rig);
	ck_assert_uint_le(rig_disk_bytes(&rig), MIB);
	ck_assert_int_eq(newest("/big", 0).zxid, rig_zxid(&rig));
	ck_assert_str_eq(gaps(), "");
}

TEST(test_old_changes_go_and_their_space_with_them)
{
	rig.options.max_age_ms = 60000;
	begin();
	create("/big", "");
	write_noise(3 * MIB, 4000);
	rig_settle(&rig);
	rig.wall_ms += 30000;
	int64_t young = create("/a", "young");
	rig_settle(&rig);
	ck_assert(status().oldest_zxid == 0 && rig_disk_bytes(&rig) > 3 * MIB);
	rig.wall_ms += 40000;
	rig_settle(&rig);
	ck_assert_int_eq(status().oldest_zxid, young - 1);
	ck_assert_uint_lt(rig_disk_bytes(&rig), MIB / 4);
	ck_assert_str_eq(values("/", BACKWARDS, 0, 0), "young OLDEST");
}

TEST(test_a_full_disk_gets_the_space_and_recording_resumes)
{
	begin();
	create("/big", "");
	write_noise(6 * MIB, 4000);
	rig_settle(&rig);
	int64_t disk_bytes = 2 * MIB;
	while (history_maintain(
		rig.history, rig.wall_ms, disk_bytes - (int64_t)rig_disk_bytes(&rig)))
		continue;
	ck_assert_uint_le(rig_disk_bytes(&rig), disk_bytes);
	ck_assert_int_eq(newest("/big", 0).zxid, rig_zxid(&rig));
	ck_assert_str_eq(gaps(), "");

	rig.spare_bytes = -2 * MIB;
	rig_settle(&rig);
	int64_t lost = create("/a", "lost");
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 0), "GAP");
	ck_assert_str_eq(tree("/a", lost), "/a=lost ");
	ck_assert_uint_eq(rig_disk_bytes(&rig), 0);
	rig.spare_bytes = 10 * MIB;
	rig_settle(&rig);
	rig_set(&rig, "/a", S("kept"));
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 0), "kept GAP");
	ck_assert(page.gap.reason == WIRE_GAP_REASON_DISK_FULL && page.gap.last_zxid == lost);
}

/* ---- a corrupt file ---- */

TEST(test_corruption_gives_a_gap_and_never_a_wrong_answer)
{
	struct rt_buf file;
	struct rt_rand rnd;
	rig.options.max_bytes = MIB;
	begin();
	create("/big", "");
	create("/a", "1");
	for (char value[] = "2"; value[0] < '5'; value[0]++) {
		write_noise(30000, 3000);
		rig_set(&rig, "/a", S(value));
		rig_settle(&rig);
	}
	rig_stop(&rig, false);
	rt_buf_init(&file, SIZE_MAX);
	rig_read_file(&rig, "", &file);
	rt_rand_seed(&rnd, 1);
	int noticed = 0;
	for (int round = 0; round < 200; round++) {
		/* A page's structure is at its two ends. */
		size_t at = rt_rand_below(&rnd, file.len / 4096) * 4096 +
			    (4096 - 200 + rt_rand_below(&rnd, 216)) % 4096;
		uint8_t bit = (uint8_t)(1u << round % 8);
		file.p[at] ^= bit;
		rig_write_file(&rig, "",
			rt_slice_of(file.p, round % 20 == 19 ? at + 4096 - at % 4096 : file.len));
		file.p[at] ^= bit;
		rig_start(&rig, rig_zxid(&rig));
		bool intact = strcmp(values("/a", 0, 0, 0), "1 2 3 4 END") == 0;
		ck_assert_msg(intact || page.gap.reason == WIRE_GAP_REASON_DAMAGED, "byte %zu: %s",
			at, (const char *)text.p);
		noticed += !intact;
		rig_stop(&rig, false);
	}
	ck_assert_int_gt(noticed, 20);

	rig_write_file(&rig, "", S("no database at all, and longer than nothing"));
	rig_start(&rig, rig_zxid(&rig));
	rig_set(&rig, "/a", S("5"));
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 0), "5 GAP");
	rig_stop(&rig, false);

	struct history_found found;
	file.p[63] = DISK_HISTORY_FORMAT + 1; /* SQLite's user_version */
	rig_write_file(&rig, "", make_slice(&file));
	ck_assert_int_eq(history_open(&rig.options, &rig.history, &found, NULL), PANDO_EFORMAT);
	ck_assert_uint_eq(rig_disk_bytes(&rig), file.len);
	rt_buf_done(&file);
}

TEST(test_a_file_that_cannot_be_opened_for_now_is_kept)
{
	struct rlimit usual;
	struct history_found found;
	struct rt_err err;
	begin();
	create("/a", "1");
	rig_stop(&rig, false);
	ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &usual), 0);
	ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ 0, usual.rlim_max }), 0);
	int rc = history_open(&rig.options, &rig.history, &found, &err);
	int restored = setrlimit(RLIMIT_NOFILE, &usual);
	ck_assert(restored == 0 && rc == PANDO_EIO);
	ck_assert_ptr_nonnull(strstr(err.text, "history.db: "));
	rig_start(&rig, rig_zxid(&rig));
	ck_assert_str_eq(values("/a", 0, 0, 0), "1 END");
}
