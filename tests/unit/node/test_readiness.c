/* When a member serves, in an ensemble with virtual time. */
#include "tests/unit/unit.h"

#include "daemon/base/contact.h"
#include "daemon/base/limits.h"
#include "daemon/core/state/view.h"
#include "tests/lib/c/inproc_ensemble.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/lib/c/zk_client.h"

#define STEP_MS 100

static struct ensemble e;
static struct ensemble_server *leader, *follower, *third;
static struct zk_client *writer, *reader; /* at the leader, and at the follower */

static struct zk_client *connect_to(const struct ensemble_server *server)
{
	struct zk_client *c = zk_new(server->process, 0);
	zk_open(c);
	ensemble_settle(&e);
	ck_assert_str_eq(zk_told(c), "OPEN\n");
	return c;
}

static void set_up(void)
{
	ensemble_init(&e, 3, 0);
	leader = &e.servers[ensemble_leader(&e)];
	follower = &e.servers[leader->id % 3 + 1];
	third = &e.servers[follower->id % 3 + 1];
	writer = connect_to(leader);
	reader = connect_to(follower);
}

static void tear_down(void)
{
	zk_free(writer);
	if (reader != NULL)
		zk_free(reader);
	ensemble_done(&e);
}

static bool is_connected(const struct zk_client *c) { return c != NULL && c->link->conn != NULL; }

static bool is_ready(const struct ensemble_server *server)
{
	struct node_status status;
	node_status(server->process->node, &status);
	return status.not_serving == NULL;
}

static uint64_t applied_at(const struct ensemble_server *server)
{
	return node_applied_index(server->process->node);
}

static void write_some(int count)
{
	for (int i = 0; i < count; i++) {
		zk_set(writer, "/", "x");
		ensemble_settle(&e);
	}
}

/* More than a leader sends without an acknowledgement. */
static void overfill_window(void)
{
	static char value[LIMIT_APPEND_WINDOW_BYTES / 16];
	memset(value, 'x', sizeof value - 1);
	for (int i = 0; i < 18; i++) {
		zk_set(writer, "/", value);
		ensemble_settle(&e);
	}
}

static void live(int64_t ms)
{
	for (; ms > 0; ms -= STEP_MS) {
		if (is_connected(writer))
			zk_ping(writer);
		if (is_connected(reader))
			zk_ping(reader);
		ensemble_live(&e, STEP_MS);
	}
}

static void freeze_follower(void)
{
	follower->disk_stalled = true;
	overfill_window();
	ck_assert_uint_lt(applied_at(follower), applied_at(leader));
}

TEST_CASE("readiness", .setup = set_up, .teardown = tear_down);

TEST(test_a_frozen_member_sends_its_clients_away_until_it_has_caught_up)
{
	freeze_follower();
	live(CONTACT_TIMEOUT_MS - STEP_MS);
	ck_assert(is_ready(follower) && is_connected(reader));
	live(1000);
	ck_assert(!is_ready(follower) && !is_connected(reader));
	live(20000);
	ck_assert(!is_ready(follower) && is_ready(leader) && is_ready(third));
	follower->disk_stalled = false;
	live(1000);
	ck_assert(is_ready(follower));
}

TEST(test_a_handshake_at_a_frozen_member_keeps_no_session_alive)
{
	zk_create(reader, "/held", "", WIRE_CREATE_MODE_EPHEMERAL);
	freeze_follower();
	struct zk_client *again = zk_new(follower->process, 0);
	zk_attach(again, reader);
	const struct state *tree = node_state(leader->process->node);
	live(reader->timeout_ms - STEP_MS);
	ck_assert_ptr_nonnull(state_find(tree, rt_slice_str("/held")));
	live(2 * (int64_t)reader->timeout_ms);
	ck_assert_ptr_null(state_find(tree, rt_slice_str("/held")));
	zk_free(again);
}

/* Its syncs take two seconds, and it is behind for most of that time. */
TEST(test_a_slow_member_that_keeps_up_stays_ready)
{
	for (int i = 0; i < 20; i++) {
		freeze_follower();
		live(2000);
		follower->disk_stalled = false;
		ensemble_settle(&e);
	}
	ck_assert(is_ready(follower) && is_connected(reader));
}

/* Each sync lets it apply one more window of a backlog of fifteen. */
TEST(test_a_member_that_only_crawls_is_not_ready_for_long)
{
	static char value[LIMIT_APPEND_WINDOW_BYTES / 8];
	memset(value, 'x', sizeof value - 1);
	follower->disk_stalled = true;
	for (int i = 0; i < 15 * 8; i++) {
		zk_set(writer, "/", value);
		ensemble_settle(&e);
	}
	for (int i = 0; i < 13; i++) {
		ck_assert(i > 10 || is_ready(follower));
		live(3000);
		uint64_t before = applied_at(follower);
		while (inproc_sync(follower->process))
			continue;
		ensemble_settle(&e);
		ck_assert_uint_gt(applied_at(follower), before);
	}
	ck_assert(!is_ready(follower) && !is_connected(reader));
}

/* Together, or the follower's or the leader's a moment before the others. */
TEST(test_nobody_is_sent_away_when_all_disks_stall, .to = 3)
{
	follower->disk_stalled = _i == 1;
	leader->disk_stalled = _i == 2;
	overfill_window();
	leader->disk_stalled = follower->disk_stalled = third->disk_stalled = true;
	write_some(1);
	live(40000);
	ck_assert(is_ready(leader) && is_ready(follower) && is_ready(third));
	leader->disk_stalled = follower->disk_stalled = third->disk_stalled = false;
	live(1000);
	ck_assert(is_connected(writer) && is_connected(reader));
}

/* The leader's first, and the followers' from 0.1 to 1.4 s apart; with writes meanwhile, or unnoticed. */
TEST(test_a_leader_stays_if_its_successor_would_get_no_vote, .to = 28)
{
	struct ensemble_server *order[] = { leader, follower, third };
	for (int i = 0; i < 3; i++) {
		order[i]->disk_stalled = true;
		for (int step = 0; step <= _i / 2; step++) {
			write_some(_i % 2 == 0 || i + step == 0);
			live(STEP_MS);
		}
	}
	live(16000);
	ck_assert(is_ready(leader) && is_ready(follower) && is_ready(third));
	ck_assert(is_connected(writer) && is_connected(reader));
}

/* With further writes, or without any. */
TEST(test_a_leader_whose_log_alone_hangs_hands_over, .to = 2)
{
	leader->disk_stalled = true;
	for (int ms = 0; ms < 2000; ms += STEP_MS) {
		ck_assert(ms > 1300 || ensemble_leader(&e) == leader->id);
		write_some(ms == 0 || _i == 0);
		live(STEP_MS);
	}
	ck_assert(ensemble_leader(&e) == follower->id || ensemble_leader(&e) == third->id);
	struct node_status status;
	node_status(leader->process->node, &status);
	ck_assert(status.handover.count == 1 && status.handover.reason == NODE_STALLED_DISK);
}

static void stall_flush(const struct ensemble_server *server)
{
	inproc_step(
		server->process, &(struct node_event){ .kind = NODE_FLUSH_STALL, .number = true });
}

/* All syncs take a second. One of the follower's takes seven, and a later one never ends. The second time, no state
 * file keeps up either. */
TEST(test_a_long_sync_on_saturated_disks_is_no_hang, .to = 2)
{
	static char value[LIMIT_APPEND_WINDOW_BYTES / 8];
	memset(value, 'x', sizeof value - 1);
	for (uint32_t id = 1; _i == 1 && id <= 3; id++)
		stall_flush(&e.servers[id]);
	for (int second = 0; second < 40; second++) {
		leader->disk_stalled = follower->disk_stalled = third->disk_stalled = true;
		for (int i = 0; i < (second == 10 || second == 20 ? 9 : 0); i++)
			zk_set(writer, "/", value);
		write_some(1);
		live(1000);
		leader->disk_stalled = third->disk_stalled = false;
		follower->disk_stalled = (second >= 10 && second < 17) || second >= 20;
		ensemble_settle(&e);
		ck_assert(second > 20 || is_connected(reader));
	}
	ck_assert(!is_ready(follower) && !is_connected(reader));
}

TEST(test_clients_go_to_the_one_member_whose_state_file_works)
{
	stall_flush(leader);
	stall_flush(follower);
	live(15000);
	ck_assert(!is_ready(leader) && !is_ready(follower) && is_ready(third));
}

static void flush_slowly(const struct ensemble_server *server, int seconds)
{
	for (int i = 0; i < seconds; i++) {
		inproc_step(server->process, &(struct node_event){ .kind = NODE_FLUSH_PROGRESS });
		live(1000);
	}
}

/* It then either hangs, or takes too long. */
TEST(test_a_flush_that_makes_progress_is_no_hang, .to = 2)
{
	stall_flush(follower);
	flush_slowly(follower, 20);
	ck_assert(is_ready(follower) && is_connected(reader));
	if (_i == 0)
		live(CONTACT_TIMEOUT_MS + 1000);
	else
		flush_slowly(follower, 15);
	ck_assert(!is_ready(follower));
}

TEST(test_a_hung_state_file_sends_nobody_away_while_no_log_works, .to = 2)
{
	leader->disk_stalled = follower->disk_stalled = third->disk_stalled = true;
	write_some(_i);
	stall_flush(_i == 0 ? leader : follower);
	live(15000);
	ck_assert(is_ready(leader) && is_ready(follower) && is_ready(third));
}

/* It cannot even start an election, so it goes on naming its leader. */
TEST(test_a_member_that_is_cut_off_with_a_hung_disk_is_not_ready)
{
	follower->disk_stalled = true;
	write_some(1);
	follower->deaf = true;
	live(CONTACT_TIMEOUT_MS + STEP_MS);
	ck_assert(!is_ready(follower));
}

static bool takes_callers(const struct ensemble_server *server)
{
	struct inproc_client *c =
		inproc_connect_caller(server->process, 0, "caller", rt_slice_str(""));
	ensemble_work(&e);
	bool taken = c->conn != NULL;
	inproc_forget(c);
	return taken;
}

TEST(test_a_restarted_member_serves_nothing_older_than_before)
{
	follower->disk_stalled = true;
	write_some(10);
	uint64_t shown = applied_at(follower);
	zk_free(reader);
	reader = NULL;
	follower->process->config.read_only_mode = true;
	inproc_restart(follower->process);
	struct node_status status;
	node_status(follower->process->node, &status);
	ck_assert(!status.may_read);
	follower->disk_stalled = false;
	follower->lagging = true;
	live(2000);
	ck_assert_uint_lt(applied_at(follower), shown);
	ck_assert(!is_ready(follower) && !takes_callers(follower));
	follower->lagging = false;
	live(1000);
	ck_assert(is_ready(follower) && takes_callers(follower));
}
