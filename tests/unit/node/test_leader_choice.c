/* Leadership transfer on request, by priority, and from a slow leader. Server 2 is under test, among 0, 1 and 2. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "daemon/base/limits.h"
#include "daemon/base/member.h"
#include "daemon/core/server/srv.h"
#include "schema/disk_gen.h"
#include "schema/errors_gen.h"
#include "schema/peer_gen.h"
#include "tests/lib/c/make.h"
#include "tests/lib/c/one_node.h"

#define DELAY_MS (10 * LIMIT_ELECTION_MS)
#define STEP_MS 50

static const uint8_t ensemble_id[16] = { 9 };
static uint32_t campaigns[2], applications[2]; /* sent to servers 0 and 1 */
static uint32_t space_reports[2];
static uint32_t priorities[2]; /* that they send while this one leads */

static struct node_status status(void)
{
	struct node_status st;
	node_status(n, &st);
	return st;
}

static void event(struct node_event ev)
{
	step(ev);
	for (size_t i = 0; i < fx.message_count; i++) {
		campaigns[fx.messages[i].to] += fx.messages[i].bytes.p[0] == PEER_MESSAGE_CAMPAIGN;
		applications[fx.messages[i].to] += fx.messages[i].bytes.p[0] ==
						   PEER_MESSAGE_PRIORITY;
		space_reports[fx.messages[i].to] += fx.messages[i].bytes.p[0] == PEER_MESSAGE_ROOM;
	}
}

#define RECEIVE(sender, in_term, of_kind, record, ...)                                             \
	do {                                                                                       \
		struct peer_header h = {                                                           \
			.kind = (of_kind), .from = (sender), .to = 2, .term = (in_term)            \
		};                                                                                 \
		uint8_t bytes[200];                                                                \
		struct rt_writer w = rt_writer_of(bytes, sizeof bytes);                            \
		memcpy(h.ensemble_id, ensemble_id, sizeof h.ensemble_id);                          \
		peer_header_encode(&w, &h);                                                        \
		record##_encode(&w, &(struct record){ __VA_ARGS__ });                              \
		event((struct node_event){ .kind = NODE_RECEIVED,                                  \
			.peer = h.from,                                                            \
			.message = rt_slice_of(bytes, (size_t)(w.p - bytes)) });                   \
	} while (0)

static void tick(void)
{
	now_ms += STEP_MS;
	event((struct node_event){ .kind = NODE_TICK });
	commit();
}

/* Both followers answer, but never act on a transfer. */
static void lead_for(int64_t ms)
{
	for (int64_t end_ms = now_ms + ms; now_ms < end_ms; tick()) {
		struct node_status st = status();
		for (uint32_t id = 0; id < 2; id++) {
			RECEIVE(id, st.term, PEER_MESSAGE_APPENDED, peer_appended,
				.prev_index = st.last_index, .index = st.last_index,
				.heard = now_ms);
			if (priorities[id] > 0)
				RECEIVE(id, st.term, PEER_MESSAGE_PRIORITY, peer_priority,
					priorities[id]);
		}
	}
}

/* Term 1 is this server's, and has its only entry. */
static void follow_for(uint64_t term, int64_t ms)
{
	for (int64_t end_ms = now_ms + ms; now_ms < end_ms; tick())
		RECEIVE(1, term, PEER_MESSAGE_APPEND, peer_append, .prev_index = 1, .prev_term = 1,
			.committed = 1);
}

static void become_leader(uint32_t priority)
{
	struct raft_member three[] = { { .id = 0, .votes = RAFT_VOTER },
		{ .id = 1, .votes = RAFT_VOTER }, { .id = 2, .votes = RAFT_VOTER } };
	struct rt_buf members;
	rt_buf_init(&members, 1000);
	raft_members_encode(&members, three, 3, false);
	node_free(n);
	n = node_new(&(struct node_config){ .server_id = 2,
			     .tick_ms = TICK,
			     .members = make_slice(&members),
			     .leader_priority = priority },
		state_new(5));
	rt_buf_done(&members);
	event((struct node_event){ .kind = NODE_START, .ensemble_id = ensemble_id });
	for (int i = 0; i < 2 * LIMIT_ELECTION_MS / STEP_MS; i++)
		tick();
	RECEIVE(1, 0, PEER_MESSAGE_VOTED, peer_voted, .pre = true, .granted = true);
	commit();
	RECEIVE(1, 1, PEER_MESSAGE_VOTED, peer_voted, .granted = true);
	commit();
	ck_assert_int_eq(status().role, NODE_LEADER);
	for (uint32_t id = 0; id < 2; id++)
		campaigns[id] = applications[id] = priorities[id] = 0;
	lead_for(200);
}

static void ask(const char *text, int64_t write_number)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	MAKE(&b, wire_reconfig_request,
		((struct wire_reconfig_request){
			.joining_servers = rt_slice_str(text), .config_version = -1 }));
	event((struct node_event){
		.kind = NODE_RECONFIG, .message = make_slice(&b), .write_number = write_number });
	rt_buf_done(&b);
	tick();
}

static int32_t reply(void)
{
	struct node_reconfigured r;
	ck_assert(node_next_reconfigured(n, &r));
	return r.err;
}

TEST_CASE("leader", .setup = begin, .teardown = end);

/* The followers acknowledge nothing new, so they could not write their votes either. */
TEST(test_priority_starts_no_election_on_stalled_disks)
{
	become_leader(0);
	struct node_status st = status();
	for (int64_t end_ms = now_ms + DELAY_MS; now_ms < end_ms; tick()) {
		for (uint32_t id = 0; id < 2; id++)
			RECEIVE(id, st.term, PEER_MESSAGE_APPENDED, peer_appended,
				.prev_index = status().last_index, .index = st.last_index);
		RECEIVE(1, st.term, PEER_MESSAGE_PRIORITY, peer_priority, 5);
	}
	ck_assert_uint_eq(campaigns[1], 0);
	priorities[1] = 5;
	lead_for(3 * (int64_t)DELAY_MS);
	ck_assert_uint_gt(campaigns[1], 0);
}

TEST(test_request_is_answered_when_the_target_leads)
{
	struct node_reconfigured r;
	become_leader(0);
	ask("leader=1", 0);
	ck_assert(campaigns[0] == 0 && campaigns[1] == 1);
	ck_assert(!node_next_reconfigured(n, &r));
	follow_for(2, STEP_MS);
	ck_assert_int_eq(reply(), ZK_OK);
}

TEST(test_request_fails_when_the_target_does_not_take_over)
{
	become_leader(0);
	ask("leader=0", 0);
	lead_for(2 * LIMIT_ELECTION_MS);
	ck_assert(campaigns[0] == 1 && campaigns[1] == 0);
	ck_assert_int_eq(reply(), ZK_NEW_CONFIG_NO_QUORUM);
}

TEST(test_bad_and_forbidden_requests_transfer_nothing)
{
	become_leader(0);
	ask("leader=1", SRV_RECONFIG_DENIED);
	ck_assert_int_eq(reply(), ZK_NO_AUTH);
	const char *bad[] = { "leader=3", "leader=", "leader=-1", "leader=1,leader=0" };
	for (size_t i = 0; i < countof(bad); i++) {
		ask(bad[i], 0);
		ck_assert_int_eq(reply(), ZK_BAD_ARGUMENTS);
	}
	ask("leader=2", 0);
	ck_assert_int_eq(reply(), ZK_OK);
	ck_assert_uint_eq(campaigns[0] + campaigns[1], 0);
}

TEST(test_only_a_higher_priority_takes_over_and_failures_back_off)
{
	become_leader(5);
	priorities[0] = 5;
	priorities[1] = 4;
	lead_for(2 * DELAY_MS);
	ck_assert_uint_eq(campaigns[0] + campaigns[1], 0);
	priorities[0] = 6;
	priorities[1] = 7;
	lead_for(14 * DELAY_MS); /* at 0, 1, 3 and 7 times the delay */
	ck_assert(campaigns[0] == 0 && campaigns[1] == 4);
}

TEST(test_stopping_leader_prefers_the_highest_priority, .to = 2)
{
	become_leader(5);
	priorities[_i] = 1;
	lead_for(200);
	event((struct node_event){ .kind = NODE_HAND_OVER });
	ck_assert(campaigns[_i] == 1 && campaigns[1 - _i] == 0);
}

TEST(test_voter_applies_after_a_delay_that_doubles_when_it_fails)
{
	become_leader(5);
	follow_for(2, DELAY_MS - 2 * STEP_MS);
	ck_assert_uint_eq(applications[1], 0);
	follow_for(2, 4 * STEP_MS);
	ck_assert_uint_eq(applications[1], 1);
	RECEIVE(1, 2, PEER_MESSAGE_CAMPAIGN, peer_campaign, 1);
	tick();
	follow_for(4, 2 * DELAY_MS - 2 * STEP_MS);
	ck_assert_uint_eq(applications[1], 1);
	follow_for(4, 4 * STEP_MS);
	ck_assert_uint_eq(applications[1], 2);
	event((struct node_event){ .kind = NODE_ROOM, .number = 1 });
	follow_for(4, 4 * DELAY_MS);
	ck_assert_uint_eq(applications[1], 2);
}

/* Or the last leader's verdict on the disks would refuse writes for another second. */
TEST(test_each_term_begins_with_a_report_of_disk_space)
{
	become_leader(0);
	for (uint64_t term = 2; term < 6; term++) {
		space_reports[1] = 0;
		follow_for(term, STEP_MS);
		ck_assert_uint_eq(space_reports[1], 1);
	}
}

/* ---- a slow leader ---- */

static const struct peer_speed fast = {
	.fit = true, .willing = true, .sync_ms = 2, .padded_ms = -1
};
static struct peer_speed reports[2], own_report;
static int64_t sync_ms, round_trip_ms; /* of this server */
static uint32_t entry_bytes, pad_bytes;

static void begin_slow(uint32_t priority, int64_t own_sync_ms, int64_t own_round_trip_ms)
{
	become_leader(priority);
	reports[0] = reports[1] = fast;
	sync_ms = own_sync_ms;
	round_trip_ms = own_round_trip_ms;
	entry_bytes = pad_bytes = 0;
}

static void write_entry(void)
{
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	MAKE(&b, disk_entry_header, { .kind = DISK_ENTRY_KIND_NOOP });
	if (entry_bytes > 0)
		memset(rt_buf_grow(&b, entry_bytes), 0, entry_bytes);
	propose(0, &b);
	rt_buf_done(&b);
}

static void tick_and_listen(void)
{
	now_ms += STEP_MS;
	event((struct node_event){ .kind = NODE_TICK });
	for (size_t i = 0; i < fx.message_count; i++) {
		struct rt_reader r = rt_reader_of(fx.messages[i].bytes.p, fx.messages[i].bytes.len);
		struct peer_header h;
		if (peer_header_decode(&r, &h) == 0 && h.kind == PEER_MESSAGE_SPEED &&
			peer_speed_decode(&r, &own_report) == 0 && own_report.pad_bytes > 0)
			pad_bytes = own_report.pad_bytes;
	}
}

static void hear_reports(void)
{
	for (uint32_t id = 0; id < 2; id++) {
		const struct peer_speed *m = &reports[id];
		RECEIVE(id, status().term, PEER_MESSAGE_SPEED, peer_speed, m->fit, m->willing,
			m->priority, m->sync_ms, m->round_trip_ms, m->padded_bytes, m->padded_ms,
			0);
	}
}

/* One write at a time. The followers acknowledge each, but never act on a transfer. */
static void lead_slowly_for(int64_t ms)
{
	for (int64_t end_ms = now_ms + ms; now_ms < end_ms;) {
		write_entry();
		if (sync_ms == 0)
			commit();
		for (int64_t synced_ms = now_ms + (sync_ms > 0 ? sync_ms : 1); now_ms < synced_ms;)
			tick_and_listen();
		commit();
		for (uint32_t id = 0; id < 2; id++)
			RECEIVE(id, 1, PEER_MESSAGE_APPENDED, peer_appended,
				.prev_index = status().last_index, .index = status().last_index,
				.heard = now_ms - round_trip_ms);
		hear_reports();
	}
}

TEST(test_a_leader_with_a_slow_disk_hands_over_and_reports_why)
{
	begin_slow(0, 100, 0);
	reports[0].willing = false;
	lead_slowly_for(10000);
	ck_assert_uint_eq(status().handover.count, 0);
	ck_assert(own_report.willing);
	lead_slowly_for(4000);
	struct node_handover h = status().handover;
	ck_assert(h.count == 1 && h.reason == NODE_SLOW_DISK && h.to == 1);
	ck_assert(h.own_ms == 100 && h.majority_ms == 2);
	ck_assert(campaigns[0] == 0 && campaigns[1] == 1);
	ck_assert(!own_report.willing);
	lead_slowly_for(60000); /* it tries again after 10, 20 and 40 seconds */
	ck_assert_uint_eq(campaigns[1], 3);
}

TEST(test_a_leader_stays_unless_a_fit_majority_is_far_faster, .to = 4)
{
	begin_slow(0, 200, 0);
	if (_i == 0)
		reports[0].sync_ms = 60;
	else if (_i == 1)
		reports[0].fit = false;
	else if (_i == 2)
		reports[0].willing = reports[1].willing = false;
	else /* their network would cost more than their disks gain */
		reports[0].round_trip_ms = reports[1].round_trip_ms = 300;
	lead_slowly_for(30000);
	ck_assert_uint_eq(status().handover.count, 0);
}

TEST(test_a_disk_that_is_slow_at_times_causes_no_transfer)
{
	begin_slow(0, 0, 0);
	for (int i = 0; i < 5; i++) {
		sync_ms = 200;
		lead_slowly_for(8000);
		sync_ms = 0;
		lead_slowly_for(2000);
	}
	ck_assert_uint_eq(status().handover.count, 0);
}

/* Under load any leader's links have a queue. With _i, the others' links are really wider. */
TEST(test_a_leader_with_a_slow_network_has_the_others_measured_first, .to = 2)
{
	begin_slow(0, 0, 800);
	entry_bytes = 100000;
	lead_slowly_for(15000);
	ck_assert_uint_gt(pad_bytes, entry_bytes);
	ck_assert_uint_eq(status().handover.count, 0);
	reports[0].padded_bytes = pad_bytes;
	reports[0].padded_ms = _i ? 5 : 400;
	lead_slowly_for(3000);
	ck_assert_uint_eq(campaigns[0], _i);
	ck_assert_int_eq(status().handover.reason, _i ? NODE_SLOW_NETWORK : NODE_NOT_SLOW);
}

TEST(test_priority_outranks_distance_but_not_a_slow_disk)
{
	begin_slow(5, 0, 800);
	reports[0].padded_bytes = reports[1].padded_bytes = 4096;
	reports[0].padded_ms = reports[1].padded_ms = 1;
	lead_slowly_for(30000);
	ck_assert_uint_eq(status().handover.count, 0);
	sync_ms = 100;
	lead_slowly_for(14000);
	ck_assert_int_eq(status().handover.reason, NODE_SLOW_DISK);
	for (int i = 0; i < 30; i++) {
		follow_for(2, 1000);
		hear_reports();
	}
	ck_assert_uint_eq(applications[1], 0);
	reports[0].sync_ms = 100;
	for (int i = 0; i < 10; i++) {
		follow_for(2, 1000);
		hear_reports();
	}
	ck_assert_uint_gt(applications[1], 0);
}
