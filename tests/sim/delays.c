/* Counts the one-way message delays between members that a client's request takes, with whole servers on a simulated
 * network. A round trip is two. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "schema/peer_gen.h"
#include "tests/lib/c/inproc_ensemble.h"
#include "tests/lib/c/zk_client.h"

enum place { AT_FOLLOWER, AT_LEADER, AT_LEARNER };
enum oddity { NONE, THIRD_IS_DOWN };

static const struct row {
	uint32_t voters, learners;
	enum place place;
	enum oddity oddity;
	uint32_t delays; /* of a write, and of a sync */
} rows[] = {
	{ 3, 0, AT_FOLLOWER, NONE, 2 },
	{ 3, 0, AT_LEADER, NONE, 2 },
	{ 3, 0, AT_FOLLOWER, THIRD_IS_DOWN, 2 },
	{ 3, 2, AT_FOLLOWER, NONE, 2 },
	{ 2, 0, AT_FOLLOWER, NONE, 2 },
	/* the ordinary path */
	{ 3, 1, AT_LEARNER, NONE, 4 },
	{ 4, 0, AT_FOLLOWER, NONE, 4 },
	{ 5, 0, AT_FOLLOWER, NONE, 4 },
	{ 5, 0, AT_LEADER, NONE, 2 },
};

static struct ensemble e;
static uint32_t leader, follower, third;

static void start(uint32_t voters, uint32_t learners)
{
	ensemble_init(&e, voters, learners);
	leader = ensemble_leader(&e);
	follower = leader % voters + 1;
	third = follower % voters + 1;
}

static struct zk_client *open_session(uint32_t id)
{
	struct zk_client *c = zk_new(e.servers[id].process, 0);
	zk_open(c);
	ensemble_live(&e, 50);
	ck_assert_str_eq(zk_told(c), "OPEN\n");
	return c;
}

/* Returns the hops until the client receives something, which must be `expected`. No time passes, so no heartbeat or
 * retry can help. */
static uint32_t delays_until(struct zk_client *c, const char *expected)
{
	const char *received;
	uint32_t hops = 0;
	ensemble_work(&e);
	for (; *(received = zk_told(c)) == '\0'; hops++)
		ck_assert_msg(ensemble_hop(&e), "no reply, and no message in flight");
	ck_assert_str_eq(received, expected);
	return hops;
}

TEST(test_delays_of_a_write_a_sync_and_a_linearizable_read, .to = countof(rows))
{
	const struct row *row = &rows[_i];
	start(row->voters, row->learners);
	uint32_t places[] = {
		[AT_FOLLOWER] = follower, [AT_LEADER] = leader, [AT_LEARNER] = e.count
	};
	struct zk_client *c = open_session(places[row->place]);
	e.away = row->oddity == THIRD_IS_DOWN ? third : 0;

	zk_create(c, "/a", "x", 0);
	ck_assert_uint_eq(delays_until(c, "1 OK \"/a\"\n"), row->delays);
	ensemble_settle(&e);
	zk_sync(c, "/");
	ck_assert_uint_eq(delays_until(c, "2 OK \"/\"\n"), row->delays);
	ensemble_settle(&e);
	zk_sync(c, "/");
	zk_get(c, "/a", false);
	ck_assert_uint_eq(delays_until(c, "3 OK \"/\"\n4 OK \"x\"\n"), row->delays);
	zk_free(c);
	ensemble_done(&e);
}

/* The writer has its reply, but the leader never gets that follower's acknowledgement. */
TEST(test_a_read_elsewhere_sees_a_write_that_only_a_follower_has_committed, .to = 2)
{
	start(3, 0);
	struct zk_client *writer = open_session(follower);
	struct zk_client *reader = open_session(_i == 0 ? leader : third);
	e.servers[third].disk_stalled = true;
	zk_create(writer, "/a", "x", 0);
	ck_assert_uint_eq(delays_until(writer, "1 OK \"/a\"\n"), 2);
	e.away = follower;
	zk_sync(reader, "/");
	zk_get(reader, "/a", false);
	ensemble_settle(&e);
	ck_assert_str_eq(zk_told(reader), "");
	e.servers[third].disk_stalled = false;
	ensemble_settle(&e);
	ck_assert_str_eq(zk_told(reader), "1 OK \"/\"\n2 OK \"x\"\n");
	zk_free(writer);
	zk_free(reader);
	ensemble_done(&e);
}

TEST(test_a_client_moves_to_a_leader_that_has_not_applied_its_write)
{
	start(3, 0);
	struct zk_client *c = open_session(follower);
	zk_create(c, "/a", "x", 0);
	ck_assert_uint_eq(delays_until(c, "1 OK \"/a\"\n"), 2);
	struct zk_client *moved = zk_new(e.servers[leader].process, 0);
	moved->seen_zxid = (int64_t)node_applied_index(e.servers[follower].process->node);
	ck_assert_int_gt(moved->seen_zxid, node_applied_index(e.servers[leader].process->node));
	zk_attach(moved, c);
	zk_get(moved, "/a", false);
	ck_assert_uint_eq(delays_until(moved, "OPEN\n1 OK \"x\"\n"), 2);
	zk_free(c);
	zk_free(moved);
	ensemble_done(&e);
}

TEST(test_on_a_fast_network_only_the_waiting_follower_gets_an_extra_message)
{
	start(3, 0);
	struct zk_client *at_leader = open_session(leader), *at_follower = open_session(follower);
	memset(e.sent, 0, sizeof e.sent);
	zk_create(at_leader, "/a", "", 0);
	ensemble_settle(&e);
	ck_assert_uint_eq(e.sent[PEER_MESSAGE_DURABLE], 0);
	zk_create(at_follower, "/b", "", 0);
	ensemble_settle(&e);
	ck_assert_uint_eq(e.sent[PEER_MESSAGE_DURABLE], 1);
	memset(e.sent, 0, sizeof e.sent);
	zk_sync(at_follower, "/");
	ensemble_settle(&e);
	ck_assert_uint_eq(e.sent[PEER_MESSAGE_READ_INDEX], 1);
	ck_assert_uint_eq(e.sent[PEER_MESSAGE_APPEND], 0);
	zk_free(at_leader);
	zk_free(at_follower);
	ensemble_done(&e);
}

/* This is what a lock hand-off between two followers waits for. */
TEST(test_on_a_slow_network_a_watch_at_the_other_follower_fires_in_one_round_trip)
{
	start(3, 0);
	struct zk_client *writer = open_session(follower), *watcher = open_session(third);
	for (int ms = 0; ms < 5000; ms += 10) { /* the members measure 10 ms a hop */
		for (uint32_t id = 1; id <= e.count; id++)
			inproc_advance(e.servers[id].process, 10);
		ensemble_work(&e);
		ensemble_hop(&e);
	}
	zk_exists(watcher, "/a", true);
	ensemble_settle(&e);
	ck_assert_str_eq(zk_told(watcher), "1 NO_NODE\n");
	zk_create(writer, "/a", "", 0);
	ck_assert_uint_eq(delays_until(watcher, "EVENT CREATED \"/a\"\n"), 2);
	zk_free(writer);
	zk_free(watcher);
	ensemble_done(&e);
}
