/* Leadership transfer on request, and by priority. Server 2 is under test, among 0, 1 and 2. */
#include "tests/unit/unit.h"

#include "daemon/base/limits.h"
#include "daemon/base/member.h"
#include "daemon/server/srv.h"
#include "schema/errors_gen.h"
#include "schema/peer_gen.h"
#include "tests/lib/make.h"
#include "tests/lib/one_node.h"

#define DELAY_MS (10 * LIMIT_ELECTION_MS)
#define STEP_MS 50

static const uint8_t ensemble_id[16] = { 9 };
static uint32_t campaigns[2], applications[2]; /* sent to servers 0 and 1 */
static uint32_t priorities[2];                 /* that they send while this one leads */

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
				.prev_index = st.last_index, .index = st.last_index);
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

START_TEST(test_request_is_answered_when_the_target_leads)
{
	struct node_reconfigured r;
	become_leader(0);
	ask("leader=1", 0);
	ck_assert(campaigns[0] == 0 && campaigns[1] == 1);
	ck_assert(!node_next_reconfigured(n, &r));
	follow_for(2, STEP_MS);
	ck_assert_int_eq(reply(), ZK_OK);
}
END_TEST

START_TEST(test_request_fails_when_the_target_does_not_take_over)
{
	become_leader(0);
	ask("leader=0", 0);
	lead_for(2 * LIMIT_ELECTION_MS);
	ck_assert(campaigns[0] == 1 && campaigns[1] == 0);
	ck_assert_int_eq(reply(), ZK_NEW_CONFIG_NO_QUORUM);
}
END_TEST

START_TEST(test_bad_and_forbidden_requests_transfer_nothing)
{
	become_leader(0);
	ask("leader=1", SRV_RECONFIG_DENIED);
	ck_assert_int_eq(reply(), ZK_NO_AUTH);
	const char *bad[] = { "leader=3", "leader=", "leader=-1", "leader=1,leader=0" };
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		ask(bad[i], 0);
		ck_assert_int_eq(reply(), ZK_BAD_ARGUMENTS);
	}
	ask("leader=2", 0);
	ck_assert_int_eq(reply(), ZK_OK);
	ck_assert_uint_eq(campaigns[0] + campaigns[1], 0);
}
END_TEST

START_TEST(test_only_a_higher_priority_takes_over_and_failures_back_off)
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
END_TEST

START_TEST(test_stopping_leader_prefers_the_highest_priority)
{
	become_leader(5);
	priorities[_i] = 1;
	lead_for(200);
	event((struct node_event){ .kind = NODE_HAND_OVER });
	ck_assert(campaigns[_i] == 1 && campaigns[1 - _i] == 0);
}
END_TEST

START_TEST(test_voter_applies_after_a_delay_that_doubles_when_it_fails)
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
END_TEST

static Suite *suite(void)
{
	Suite *s = suite_create("choice of the leader");
	TCase *t = tcase_create("leader");
	tcase_add_checked_fixture(t, begin, end);
	tcase_add_test(t, test_request_is_answered_when_the_target_leads);
	tcase_add_test(t, test_request_fails_when_the_target_does_not_take_over);
	tcase_add_test(t, test_bad_and_forbidden_requests_transfer_nothing);
	tcase_add_test(t, test_only_a_higher_priority_takes_over_and_failures_back_off);
	tcase_add_loop_test(t, test_stopping_leader_prefers_the_highest_priority, 0, 2);
	tcase_add_test(t, test_voter_applies_after_a_delay_that_doubles_when_it_fails);
	suite_add_tcase(s, t);
	return s;
}

int main(void) { return unit_run(suite()); }
