/* How a server stands in its ensemble, as the four-letter words tell it. */
#include "tests/unit/unit.h"

#include "daemon/admin/admin.h"
#include "daemon/admin/admin_standing.h"

static struct rt_buf out;

static void begin(void) { rt_buf_init(&out, 1 << 20); }
static void end(void) { rt_buf_done(&out); }

static const char *text(void)
{
	rt_buf_char(&out, '\0');
	return (const char *)out.p;
}

/* The lines of mntr up to the last one that comes from the status. */
static void put_metrics(const struct node_status *st, int64_t now_ms, uint64_t syncs)
{
	static const struct run_conf conf;
	struct admin_report report = { .conf = &conf, .now_ms = now_ms, .status = *st };
	report.shards.syncs = syncs;
	metrics_print(&report, &out);
	const char *rest = strstr(text(), "zk_last_proposal_size");
	rest = rest != NULL ? rest : strstr(text(), "zk_uptime");
	ck_assert_ptr_nonnull(rest);
	out.len = (size_t)(rest - (const char *)out.p);
}

/* Of 1 to 5, where 5 has no vote: 2 leads, 1 has all, 3 is sent the state, 4 is away. */
static struct node_status five(enum node_role role)
{
	return (struct node_status){
		.role = role,
		.leader = 2,
		.contact_ms = 1000,
		.term = 7,
		.last_index = 500,
		.committed = 498,
		.applied = 497,
		.expired_sessions = 3,
		.stalled_ms = 12,
		.unanswered = 4,
		.elections = 2,
		.member_count = 5,
		.members = { { .server_id = 1,
				     .votes = true,
				     .there = true,
				     .behind = false,
				     .match = 500 },
			{ .server_id = 2,
				.votes = true,
				.there = true,
				.behind = false,
				.match = 500 },
			{ .server_id = 3,
				.votes = true,
				.there = true,
				.behind = true,
				.match = 90 },
			{ .server_id = 4,
				.votes = true,
				.there = false,
				.behind = false,
				.match = 450 },
			{ .server_id = 5,
				.votes = false,
				.there = true,
				.behind = false,
				.match = 499 } },
	};
}

TEST_CASE("standing", .setup = begin, .teardown = end);

TEST(test_a_leader_tells_of_its_members)
{
	struct node_status st = five(NODE_LEADER);
	put_metrics(&st, 1040, 6);
	const char *got = strstr(text(), "zk_server_state");
	ck_assert_pstr_eq(got, "zk_server_state\tleader\n"
			       "zk_pando_server_state_code\t3\n"
			       "zk_pando_serving\t1\n"
			       "zk_peer_state\tleading - broadcast\n"
			       "zk_pando_peer_state_code\t3\n"
			       "zk_quorum_size\t4\n"
			       "zk_pando_leader\t2\n"
			       "zk_pando_leader_heard_ms\t40\n"
			       "zk_pando_ensemble_id\t0\n"
			       "zk_pando_foreign_claim\t0\n"
			       "zk_pando_term\t7\n"
			       "zk_pando_elections\t2\n"
			       "zk_cnt_election_time\t2\n"
			       "zk_pando_last_index\t500\n"
			       "zk_pando_committed_index\t498\n"
			       "zk_commit_count\t498\n"
			       "zk_pando_applied_index\t497\n"
			       "zk_pando_unanswered_writes\t4\n"
			       "zk_pando_entry_level\t0\n"
			       "zk_pando_refuse_growth\t0\n"
			       "zk_pando_memory_tree_bytes\t0\n"
			       "zk_pando_memory_tree_limit_bytes\t0\n"
			       "zk_pando_memory_limit_server\t0\n"
			       "zk_pando_memory_full\t0\n"
			       "zk_pando_digest_index\t0\n"
			       "zk_pando_digest_other_server\t0\n"
			       "zk_pando_stalled_ms\t12\n"
			       "zk_pando_recent_stalled_ms\t0\n"
			       "zk_stale_sessions_expired\t3\n"
			       "zk_pando_grace_sessions_expired\t0\n"
			       "zk_pando_clock_stepped_ms\t0\n"
			       "zk_pando_clock_skew_ms\t0\n"
			       "zk_pando_round_trip_ms\t0\n"
			       "zk_pando_election_timeout_ms\t0\n"
			       "zk_pando_link_1_state\t0\nzk_pando_link_3_state\t0\n"
			       "zk_pando_link_4_state\t0\nzk_pando_link_5_state\t0\n"
			       "zk_pando_link_1_recent_packets\t0\nzk_pando_link_3_recent_packets\t0\n"
			       "zk_pando_link_4_recent_packets\t0\nzk_pando_link_5_recent_packets\t0\n"
			       "zk_pando_link_1_recent_lost_packets\t0\nzk_pando_link_3_recent_lost_packets\t0\n"
			       "zk_pando_link_4_recent_lost_packets\t0\nzk_pando_link_5_recent_lost_packets\t0\n"
			       "zk_pando_lines_differ\t0\n"
			       "zk_pando_member_1_lines_differ\t0\n"
			       "zk_pando_member_3_lines_differ\t0\n"
			       "zk_pando_member_4_lines_differ\t0\n"
			       "zk_pando_member_5_lines_differ\t0\n"
			       "zk_pando_voters\tv1,2,3,4\n"
			       "zk_pando_member_1_state\tsynced\n"
			       "zk_pando_member_1_state_code\t0\n"
			       "zk_pando_member_1_lag\t0\n"
			       "zk_pando_member_3_state\tbehind\n"
			       "zk_pando_member_3_state_code\t1\n"
			       "zk_pando_member_3_lag\t410\n"
			       "zk_pando_member_4_state\taway\n"
			       "zk_pando_member_4_state_code\t2\n"
			       "zk_pando_member_4_lag\t50\n"
			       "zk_pando_member_5_state\tsynced\n"
			       "zk_pando_member_5_state_code\t0\n"
			       "zk_pando_member_5_lag\t1\n"
			       "zk_learners\t3\n"
			       "zk_followers\t2\n"
			       "zk_synced_followers\t1\n"
			       "zk_synced_observers\t1\n"
			       "zk_pending_syncs\t6\n");
}

TEST(test_srvr_tells_of_them_too)
{
	struct node_status st = five(NODE_LEADER);
	standing_put_place(&st, &out);
	ck_assert_str_eq(text(), "Leader: 2\nTerm: 7\nLast index: 500\n"
				 "Member 1: synced, lag 0\nMember 3: behind, lag 410\n"
				 "Member 4: away, lag 50\nMember 5: synced, lag 1\n");
	rt_buf_clear(&out);
	st = five(NODE_FOLLOWER);
	standing_put_place(&st, &out);
	ck_assert_str_eq(text(), "Leader: 2\nTerm: 7\nLast index: 500\n");
	rt_buf_clear(&out);
	st = five(NODE_ALONE);
	standing_put_place(&st, &out);
	ck_assert_str_eq(text(), "");
}

TEST(test_modes_are_zookeepers, .from = NODE_LOOKING, .to = NODE_ALONE + 1)
{
	static const char *const modes[] = { [NODE_LOOKING] = "looking",
		[NODE_FOLLOWER] = "follower",
		[NODE_OBSERVER] = "observer",
		[NODE_LEADER] = "leader",
		[NODE_ALONE] = "standalone" };
	struct node_status st = five((enum node_role)_i);
	ck_assert_str_eq(standing_mode(&st), modes[_i]);
	put_metrics(&st, 1040, 6);
	/* what only a leader knows, agents take for a sign of one */
	ck_assert_int_eq(strstr(text(), "zk_synced_followers") != NULL, _i == NODE_LEADER);
	ck_assert_int_eq(strstr(text(), "zk_quorum_size") != NULL, _i != NODE_ALONE);
}

TEST(test_read_only_mode)
{
	struct node_status st = five(NODE_FOLLOWER);
	ck_assert_str_eq(standing_mode(&st), "follower");
	standing_put_trouble(&st, &out);
	ck_assert_uint_eq(out.len, 0);
	st.not_serving = "no leader";
	st.may_read = true;
	ck_assert_str_eq(standing_mode(&st), "read-only");
	standing_put_trouble(&st, &out);
	ck_assert_str_eq(text(), "Reason: no leader\n");
	rt_buf_clear(&out);
	put_metrics(&st, 1040, 0);
	ck_assert_ptr_nonnull(strstr(text(), "zk_pando_server_state_code\t5\n"));
}

TEST(test_a_server_that_does_not_serve_says_why)
{
	struct node_status st = five(NODE_LOOKING);
	standing_put_trouble(&st, &out);
	ck_assert_str_eq(text(), "");
	rt_buf_clear(&out);
	st.not_serving = "no leader";
	standing_put_trouble(&st, &out);
	ck_assert_str_eq(text(), "Reason: no leader\n");
	rt_buf_clear(&out);
	put_metrics(&st, 1040, 0);
	ck_assert_ptr_nonnull(strstr(text(), "zk_server_state\tlooking\nzk_pando_server_state_code\t0\n"
					     "zk_pando_serving\t0\nzk_pando_reason\tno leader\n"));
	rt_buf_clear(&out);
	st.state_bytes = 70000;
	standing_put_trouble(&st, &out);
	ck_assert_ptr_nonnull(strstr(text(), "Reason: no leader (70000 bytes so far)\n"));
}
