/* Who may see what of the history. */
#include "tests/unit/history/history_fixture.h"

TEST_CASE("history_access", .setup = setup, .teardown = teardown);

TEST(test_a_change_needs_read_then_and_now)
{
	begin();
	be("digest", "al:alhash");
	rig_create(&rig, "/a", S("private"), al_and_world(0), 0);
	rig_set_acl(&rig, "/a", al_and_world(WIRE_PERM_READ));
	int64_t zxid = rig_set(&rig, "/a", S("public"));
	ck_assert_str_eq(values("/a", 0, 0, 0), "private (acl) public END");
	ck_assert(reply_has("alhash") && reply_has("10.0.0.1"));

	be("digest", "bo:bohash");
	ck_assert_str_eq(values("/a", 0, 0, 0), "public END");
	ck_assert(page.hidden == 2 && reply_has("al:x") && !reply_has("alhash"));
	struct wire_history_change c = newest("/a", 0);
	ck_assert(c.marks == WIRE_HISTORY_MARK_REDACTED && c.address.len == 0 &&
		  c.identities.count == 0);
	ck_assert_str_eq(tree("/a", 2), "NO_AUTH");
	ck_assert_str_eq(tree("/a", zxid), "/a=public ");
	ck_assert(!reply_has("alhash"));

	be("digest", "al:alhash");
	rig_set_acl(&rig, "/a", al_and_world(0));
	be("digest", "bo:bohash");
	ck_assert_str_eq(values("/a", 0, 0, 0), "NO_AUTH");
	ck_assert_str_eq(values("/", 0, 0, 0), "END");
	ck_assert_str_eq(tree("/a", zxid), "NO_AUTH");
}

TEST(test_a_deleted_node_takes_its_ancestors_acl_for_now)
{
	begin();
	be("digest", "al:alhash");
	create("/p", "p");
	create("/p/gone", "x");
	rig_delete(&rig, "/p/gone");
	be("digest", "bo:bohash");
	ck_assert_str_eq(values("/p/gone", 0, 0, 0), "x (gone) END");
	rig_set_acl(&rig, "/p", al_and_world(0));
	ck_assert_str_eq(values("/p/gone", 0, 0, 0), "NO_AUTH");
	ck_assert_str_eq(values("/", 0, 0, 0), "END");
}

TEST(test_a_deleted_nodes_last_acl_goes_on_counting, .to = 2)
{
	rig.options.max_bytes = MIB; /* for several segments */
	begin();
	be("digest", "al:alhash");
	create("/big", "");
	int64_t zxid = create("/a", "early");
	write_noise(100000, 4000);
	rig_set_acl(&rig, "/a", al_and_world(_i == 0 ? 0 : WIRE_PERM_READ));
	rig_delete(&rig, "/a");
	write_noise(100000, 4000);
	ck_assert_str_eq(values("/a", 0, 0, 0), "early (acl) (gone) END");
	ck_assert(reply_has("10.0.0.1"));
	be("digest", "bo:bohash");
	ck_assert_str_eq(values("/a", 0, 0, 0), _i == 0 ? "END" : "early (acl) (gone) END");
	ck_assert(!reply_has("10.0.0.1"));
	create("/a", "again");
	rig_stop(&rig, false);
	rig_start(&rig, rig_zxid(&rig));
	ck_assert_str_eq(values("/a", BACKWARDS, 0, 0),
		_i == 0 ? "again END" : "again (gone) (acl) early END");
	ck_assert_str_eq(tree("/a", zxid), _i == 0 ? "NO_AUTH" : "/a=early ");
}

TEST(test_a_deleted_parent_goes_on_hiding_its_children)
{
	begin();
	be("digest", "al:alhash");
	create("/t", "t");
	rig_create(&rig, "/t/p", S("p"), al_and_world(0), 0);
	int64_t zxid = create("/t/p/secret", "1");
	rig_delete(&rig, "/t/p/secret");
	rig_delete(&rig, "/t/p");
	create("/t/p", "open");
	create("/t/p/new", "2");
	ck_assert_str_eq(values("/t", 0, 0, 0), "t p 1 (gone) (gone) open 2 END");
	be("digest", "bo:bohash");
	ck_assert_str_eq(values("/t", 0, 0, 0), "t open 2 END");
	ck_assert_str_eq(values("/t/p/secret", 0, 0, 0), "END");
	ck_assert_str_eq(tree("/t/p/secret", zxid), "NO_AUTH");
}

/* Lets the recorder answer, but not yet the shard filter the answer. */
static void answer_unfiltered(void)
{
	rig_settle(&rig);
	rig_submit(&rig);
	srv_history_answer(rig.shard, history_serve(rig.history, rig.now_ms, rig.wall_ms));
}

TEST(test_a_deletion_during_a_query_reveals_nothing)
{
	struct rt_reader body;
	int32_t err;
	begin();
	create("/a", "secret-a");
	create("/b", "secret-b");
	create("/c", "public");
	rig_set_acl(&rig, "/a", al_and_world(0));
	rig_set_acl(&rig, "/b", al_and_world(0));
	MAKE(&text, wire_history_changes_request,
		{ .scope = WIRE_HISTORY_SCOPE_SUBTREE, .flags = ALL, .path = S("/") });
	rig_send(&rig, WIRE_OP_PANDO_HISTORY_CHANGES, make_slice(&text));
	answer_unfiltered();
	rig_delete(&rig, "/a");
	rig_delete(&rig, "/c");
	ck_assert(!rig_poll(&rig, &err, &body));
	rig_settle(&rig);
	rig_delete(&rig, "/b"); /* which the recheck misses in its turn */
	ck_assert(rig_poll(&rig, &err, &body) && err == ZK_OK);
	ck_assert(reply_has("public") && !reply_has("secret"));
}

TEST(test_a_parent_that_is_opened_during_a_query_reveals_nothing)
{
	struct rt_reader body;
	int32_t err;
	begin();
	be("digest", "al:alhash");
	struct rt_vec al = rig.identities;
	rig_create(&rig, "/p", S(""), al_and_world(0), 0);
	create("/p/secret", "");
	be("digest", "bo:bohash");
	MAKE(&text, wire_history_changes_request,
		{ .scope = WIRE_HISTORY_SCOPE_SUBTREE, .path = S("/") });
	rig_send(&rig, WIRE_OP_PANDO_HISTORY_CHANGES, make_slice(&text));
	answer_unfiltered();
	rig.identities = al;
	rig_set_acl(&rig, "/p", make_open_acl());
	ck_assert(!rig_poll(&rig, &err, &body));
	rig_settle(&rig);
	ck_assert(rig_poll(&rig, &err, &body) && err == ZK_OK && !reply_has("secret"));
}

TEST(test_a_gap_hides_only_the_nodes_that_ended_in_it)
{
	begin();
	create("/t", "t");
	create("/t/stays", "stays");
	create("/t/before", "before");
	rig_delete(&rig, "/t/before");
	create("/t/after", "after");
	int64_t end = create("/t/within", "within") + 1;
	rig_stop(&rig, false);
	rig_delete(&rig, "/t/within");
	rig_start(&rig, create("/t/within", "again"));
	rig_delete(&rig, "/t/after");
	ck_assert_str_eq(values("/t", 0, 0, end), "t stays before (gone) after END");
	be(POLICY_SUPER, "");
	ck_assert_str_eq(values("/t", 0, 0, end), "t stays before (gone) after within END");
}

TEST(test_a_gap_names_no_child_of_a_closed_parent)
{
	begin();
	be("digest", "al:alhash");
	create("/p", "p");
	int64_t zxid = create("/p/z", "z");
	rig_set_acl(&rig, "/p", al_and_world(0));
	rig.queue.options.max_bytes = 1;
	create("/p/secret", "");
	rig_delete(&rig, "/p/secret");
	rig.queue.options.max_bytes = rig.queue_bytes;
	rig_set_acl(&rig, "/p", make_open_acl());
	struct wire_history_nodes_request q = { WIRE_HISTORY_SCOPE_SUBTREE,
		WIRE_HISTORY_FLAG_PARTIAL, S("/p"), zxid, S(""), 2 };
	struct wire_history_nodes_response a;
	for (int is_super = 0; is_super < 2; is_super++) {
		be(is_super ? POLICY_SUPER : "sasl", is_super ? "" : "bo");
		ck_assert(rig_nodes(&rig, &q, &a) == ZK_OK && reply_has("secret") == is_super);
		status();
		ck_assert(reply_has("secret") == is_super);
	}
}

TEST(test_last_acls_stay_within_max_bytes_and_last_as_long_as_their_changes)
{
	char path[32];
	struct rt_vec closed = al_and_world(0);
	rig.options.max_bytes = MIB;
	begin();
	for (int i = 1; i <= 9000; i++) {
		(void)snprintf(path, sizeof path, "/%d", i);
		create(path, "early");
		rig_set_acl(&rig, path, closed);
		rig_delete(&rig, path);
		if (i % 500 == 0) {
			rig_settle(&rig);
			ck_assert_uint_le(rig_disk_bytes(&rig), MIB);
		}
	}
	ck_assert(status().oldest_zxid > 0 && status().oldest_zxid < rig_zxid(&rig) - 3000);
	ck_assert_str_eq(values("/", 0, 0, 0), "END");
}

TEST(test_nothing_below_an_unreadable_node_is_named)
{
	begin();
	be("digest", "al:alhash");
	create("/t", "t");
	rig_create(&rig, "/t/then", S("1"), al_and_world(0), 0);
	create("/t/then/secret", "2");
	create("/t/then/secret-gone", "3");
	create("/t/now", "4");
	create("/t/now/secret", "5");
	create("/t/now/secret-gone", "6");
	int64_t zxid = create("/t/z", "7");
	rig_delete(&rig, "/t/then/secret-gone");
	rig_delete(&rig, "/t/now/secret-gone");
	rig_set_acl(&rig, "/t/then", make_open_acl());
	rig_set_acl(&rig, "/t/now", al_and_world(0));
	be("digest", "bo:bohash");
	ck_assert_str_eq(tree("/t", zxid), "/t=t /t/now? /t/then? /t/z=7 ");
	static const char *const forged[] = { "\0/t/then", "\0/t/now", "\1/t/then/a",
		"\1/t/now/a" };
	for (size_t i = 0; i < 4; i++) {
		struct wire_history_nodes_response a;
		struct wire_history_nodes_request q = { WIRE_HISTORY_SCOPE_SUBTREE, 0, S("/t"),
			zxid, rt_slice_of(forged[i], 1 + strlen(forged[i] + 1)), 0 };
		ck_assert_int_eq(rig_nodes(&rig, &q, &a), ZK_NO_AUTH);
	}
}

TEST(test_no_change_below_an_unreadable_node_is_listed)
{
	begin();
	be("digest", "al:alhash");
	create("/t", "t");
	rig_create(&rig, "/t/closed", S("1"), al_and_world(0), 0);
	create("/t/closed/secret", "2");
	create("/t/closed/secret/deep", "3");
	rig_delete(&rig, "/t/closed/secret/deep");
	ck_assert_str_eq(values("/t", 0, 0, 0), "t 1 2 3 (gone) END");
	be("digest", "bo:bohash");
	ck_assert_str_eq(values("/t", 0, 0, 0), "t END");
	ck_assert(page.hidden == 4 && !reply_has("secret"));
	struct wire_history_changes_request q = { .scope = WIRE_HISTORY_SCOPE_SESSION_ALL,
		.session_id = rig.session_id };
	ck_assert(
		rig_changes(&rig, &q, &page) == ZK_OK && page.hidden == 4 && !reply_has("secret"));
	/* As in the live tree, its name is enough. */
	ck_assert_str_eq(values("/t/closed/secret", 0, 0, 0), "2 3 (gone) END");
}

TEST(test_deep_paths_shorten_a_page_and_lose_no_change)
{
	static char path[2 * 1000 + 1]; /* its ancestors have 1 MB */
	begin();
	for (size_t end = 0; end < sizeof path - 1; end += 2) {
		memcpy(path + end, "/d", 2);
		create(path, "");
	}
	int64_t from = rig_zxid(&rig) + 1;
	for (char value[] = "1"; value[0] <= '9'; value[0]++)
		rig_set(&rig, path, S(value));
	ck_assert_str_eq(values("/", 0, from, 0), "1 2 3 4 5 6 7 8 9 END");
	ck_assert_int_lt(page.changes.count, 9);
	ck_assert_str_eq(values("/", BACKWARDS, from, 0), "9 8 7 6 5 4 3 2 1 END");
}

TEST(test_long_paths_shorten_the_walk_of_the_live_tree)
{
	static char path[100000 + 8];
	const size_t parent_bytes = sizeof path - 8;
	begin();
	memset(path, 'p', parent_bytes);
	path[0] = '/';
	struct wire_history_nodes_request q = { WIRE_HISTORY_SCOPE_CHILDREN, 0,
		rt_slice_of(path, parent_bytes), create(path, ""), S(""), 0 };
	for (int i = 0; i < 30; i++) {
		(void)snprintf(path + parent_bytes, 8, "/%d", i);
		create(path, "");
	}
	struct wire_history_nodes_response a;
	ck_assert_int_eq(rig_nodes(&rig, &q, &a), ZK_OK);
	ck_assert(a.nodes.count == 1 && a.cursor.len > 0);
}

static void set_policy(const char *grants)
{
	char policy[300];
	struct make_list *marking = new_list();
	make_acl(marking, 31, S(POLICY_SUPER), S(""));
	(void)snprintf(policy, sizeof policy, "mode enforce\n%sbind r sasl:bo\n", grants);
	if (state_policy(rig.state) == NULL)
		rig_create(&rig, POLICY_PATH, S(policy), make_vec(marking), 0);
	else
		rig_set(&rig, POLICY_PATH, S(policy));
	ck_assert(rt_slice_is(state_node_data(state_find(rig.state, S(POLICY_PATH))), policy));
}

TEST(test_roles_count_then_and_now_also_across_a_gap, .to = 2)
{
	begin();
	be(POLICY_SUPER, "super:superhash");
	create("/a", "before-roles");
	if (_i == 1)
		rig_stop(&rig, false);
	set_policy("grant r r /other\n");
	if (_i == 1)
		rig_start(&rig, rig_zxid(&rig));
	int64_t zxid = rig_set(&rig, "/a", S("not-granted"));
	int64_t session_id = rig_open_session(&rig);
	set_policy("grant r r /a\ngrant r m /\n");
	rig_set(&rig, "/a", S("granted"));
	ck_assert(newest("/a", 0).identities.count == 1 && !reply_has("superhash"));

	be("sasl", "bo");
	ck_assert_str_eq(
		values("/a", BACKWARDS, 0, 0), _i ? "granted GAP" : "granted before-roles END");
	ck_assert_str_eq(values("/a", 0, zxid, 0), "granted END");
	/* The change is redacted despite the open ACL. */
	ck_assert_int_eq(newest("/a", 0).marks, WIRE_HISTORY_MARK_REDACTED);
	ck_assert_str_eq(tree("/a", zxid), "NO_AUTH");
	ck_assert_str_eq(values(POLICY_PATH, 0, 0, 0), "NO_AUTH");
	struct wire_history_changes_request q = { .scope = WIRE_HISTORY_SCOPE_SESSION,
		.session_id = session_id,
		.from.zxid = session_id };
	ck_assert(rig_changes(&rig, &q, &page) == ZK_OK && page.hidden == 1);
	ck_assert_int_eq(newest(NULL, rig_open_session(&rig)).address.len, 0);

	be(POLICY_SUPER, "super:superhash");
	set_policy("grant r r /other\n");
	be("sasl", "bo");
	ck_assert_str_eq(values("/a", 0, 0, 0), "NO_AUTH");
	ck_assert_int_eq(ask_newest(NULL, rig.session_id), ZK_NO_AUTH);
}

TEST(test_a_waiting_query_holds_no_copy_of_the_policy)
{
	begin();
	be(POLICY_SUPER, "super:superhash");
	set_policy("grant r r /a\n");
	rig_settle(&rig);
	MAKE(&text, wire_history_changes_request, { .path = S("/a"), .from.zxid = rig_zxid(&rig) });
	struct history_query *q =
		history_query_new(WIRE_OP_PANDO_HISTORY_CHANGES, make_slice(&text), rig_zxid(&rig));
	size_t charged_bytes = history_query_bytes(q);
	q->wait_until_ms = rig.now_ms + 1;
	history_submit(rig.history, q);
	ck_assert_ptr_null(history_serve(rig.history, rig.now_ms, rig.wall_ms));
	ck_assert_uint_eq(history_query_bytes(q), charged_bytes);
}

/* Release 0.2.0 may have recorded a password in place of a name. */
TEST(test_an_unchecked_name_is_shown_only_if_the_acl_has_it, .to = 3)
{
	struct rt_reader body;
	int32_t err;
	struct make_list *acl = new_list(), *writer = new_list();
	make_acl(acl, 31, S("sasl"), S("password:x"));
	make_acl(acl, 31, S("digest"), S("named:hash"));
	make_identity(writer, S("digest"), S("password:hash"));
	make_identity(writer, S("digest"), S("named:hash"));
	make_identity(writer, S("sasl"), S("principal"));
	begin();
	rig.identities = make_vec(writer);
	rig_create(&rig, "/a", S(""), make_vec(acl), 0);
	int64_t zxid = rig_delete(&rig, "/a");
	if (_i == 1)
		be(POLICY_SUPER, "");
	MAKE(&text, wire_history_changes_request, { .path = S("/a") });
	rig_send(&rig, WIRE_OP_PANDO_HISTORY_CHANGES, make_slice(&text));
	rig_settle(&rig);
	rig_submit(&rig);
	struct history_query *q = history_serve(rig.history, rig.now_ms, rig.wall_ms);
	q->unchecked_names_zxid = zxid - (_i == 2);
	srv_history_answer(rig.shard, q);
	ck_assert(rig_poll(&rig, &err, &body) &&
		  wire_history_changes_response_decode(&body, &page) == 0);
	ck_assert(page.changes.count == 2 && reply_has("named") && reply_has("principal"));
	ck_assert(reply_has("password") == (_i > 0));
}
