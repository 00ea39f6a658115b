/* When a server whose bootstrap nobody completed restarts itself, and how one greets after a restart. */
#include "tests/unit/unit.h"

#include "daemon/base/member.h"
#include "daemon/core/node/members/node_hello.h"
#include "tests/lib/c/make.h"

#define START_MS 1000

static struct node *node;
static struct admit admit;
static int restarts;
static uint32_t last_dialled;

static void hello(void *arg, struct rt_slice bytes, bool again) {}
static void dial(void *arg, uint32_t id, struct rt_slice line) { last_dialled = id; }
static void step(void *arg, const struct node_event *ev) {}
static bool never(void *arg, uint32_t id) { return false; }
static bool always(void *arg, uint32_t id) { return true; }
static void restart(void *arg) { restarts++; }

/* Server 1 of three has taken a new ensemble id. It has not voted, and hears nobody. */
static void begin(void)
{
	static const uint8_t id[MEET_ID_BYTES] = { 1 };
	struct admit_config config = { .server_id = 1,
		.level = DISK_LEVEL,
		.line_count = 3,
		.hooks = { .hello = hello,
			.dial = dial,
			.step = step,
			.connected = never,
			.answers = never,
			.restart = restart } };
	struct node_event start = {
		.kind = NODE_START, .now_ms = START_MS, .ensemble_id = id, .folder_id = id
	};
	struct raft_member voters[3];
	struct rt_buf members, extra;
	for (uint32_t i = 0; i < 3; i++) {
		config.lines[i] =
			(struct admit_line){ i + 1, true, rt_slice_str("host:2888:3888") };
		voters[i] = (struct raft_member){ .id = i + 1, .votes = RAFT_VOTER };
	}
	rt_buf_init(&extra, 4096);
	MAKE(&extra, disk_member_extra,
		{ .address = rt_slice_str("host:2888:3888"), .folder_id = { 2 } });
	voters[1].extra = make_slice(&extra);
	rt_buf_init(&members, 4096);
	raft_members_encode(&members, voters, 3, false);
	struct node_config node_config = {
		.server_id = 1, .tick_ms = 100, .members = rt_slice_of(members.p, members.len)
	};
	node = node_new(&node_config, state_new(1));
	rt_buf_done(&members);
	rt_buf_done(&extra);
	node_step(node, &start);
	restarts = 0;
	admit_init(&admit, &config);
	admit_start(&admit, node, &start, START_MS);
}

static void end(void) { node_free(node); }

TEST_CASE("admit restart", .setup = begin, .teardown = end);

TEST(test_it_restarts_after_ten_seconds_without_a_majority)
{
	admit_tick(&admit, START_MS + 9000);
	ck_assert_int_eq(restarts, 0);
	admit_tick(&admit, START_MS + 10000);
	ck_assert_int_eq(restarts, 1);
}

TEST(test_it_does_not_restart_once_it_has_voted)
{
	admit_effects(&admit,
		&(struct node_effects){ .hard_state_dirty = true, .hard_state.term = 1 }, START_MS);
	admit_tick(&admit, START_MS + 60000);
	ck_assert_int_eq(restarts, 0);
}

/* The old process has consumed the signal, so the new one would run on. */
TEST(test_it_does_not_restart_during_a_shutdown)
{
	admit_tick(&admit, START_MS + 9500);
	admit_stop(&admit);
	admit_tick(&admit, START_MS + 10000);
	ck_assert_int_eq(restarts, 0);
}

/* Without its slices. */
static struct hello own_hello(void)
{
	struct node_status status;
	struct rt_buf bytes;
	struct hello said;
	node_status(node, &status);
	rt_buf_init(&bytes, 4096);
	hello_write(&admit, &status, &bytes);
	ck_assert(hello_read(&admit, rt_slice_of(bytes.p, bytes.len), &said));
	rt_buf_done(&bytes);
	return said;
}

/* A 0.1.0 leader resyncs a wiped server before it lists the new directory, and refuses an unknown
 * directory unless its server says that it is a replacement. */
TEST(test_a_joiner_is_a_replacement_until_its_directory_is_listed)
{
	ck_assert(!own_hello().base.mending);
	admit.config.joined = true;
	ck_assert(own_hello().base.mending);
}

/* A joiner moves to an ensemble that lists it, and may have confirmed another restored tree before. */
TEST(test_an_unconfirmed_tree_lists_no_members)
{
	ck_assert(own_hello().lists_me);
	admit.config.unconfirmed = true;
	ck_assert(!own_hello().lists_me);
}

/* A server with the same list of members as server 1. */
static struct admit *other_server(uint32_t id)
{
	static struct admit other;
	other = admit;
	other.config.server_id = id;
	return &other;
}

static int greet(const struct admit *other, uint32_t dialled, bool has_newer_list)
{
	struct node_status status;
	struct rt_buf bytes;
	struct rt_err err = { 0 };
	uint32_t from;
	node_status(node, &status);
	status.members_index += has_newer_list;
	rt_buf_init(&bytes, 4096);
	hello_write(other, &status, &bytes);
	int rc = admit_hello(&admit, dialled, make_slice(&bytes), START_MS, &from, &err);
	rt_buf_done(&bytes);
	return rc;
}

/* Server 2 may have been wiped while this one was away. Then its list of members is newer. */
TEST(test_another_directory_needs_a_newer_list_of_members, .to = 2)
{
	struct admit *other = other_server(2);
	other->folder_id[0] = 3;
	ck_assert_int_eq(greet(other, 2, _i == 1), _i == 0 ? PANDO_EINVAL : 0);
}

TEST(test_it_dials_a_member_that_was_added_while_it_was_away)
{
	struct admit *other = other_server(4);
	other->config.lines[2].id = 4;
	ck_assert_int_eq(greet(other, MEMBER_ID_NONE, true), 0);
	const struct raft_message answer = { .to = 4 };
	admit_effects(&admit, &(struct node_effects){ .messages = &answer, .message_count = 1 },
		START_MS);
	ck_assert_uint_eq(last_dialled, 4);
}

/* Wipes server 1, and has that one call it. Returns whether it joins the caller's ensemble. */
static bool joins(struct admit *other)
{
	uint8_t id[MEET_ID_BYTES] = { 0 };
	struct admit_config config = admit.config;
	bool is_joiner = false;
	admit_init(&admit, &config);
	admit_meet_begin(&admit, id, id, true, START_MS);
	other->formed = true;
	ck_assert_int_eq(greet(other, MEMBER_ID_NONE, false), 0);
	return admit_meet(&admit, true, START_MS, id, &is_joiner) && is_joiner &&
	       id[0] == other->ensemble_id[0];
}

TEST(test_a_wiped_server_joins_a_caller_that_its_file_does_not_name)
{
	ck_assert(joins(other_server(4)));
}

/* The ensemble that it joined has vanished, and another one lists it. */
TEST(test_a_stranded_joiner_restarts)
{
	struct admit *other = other_server(2);
	ck_assert(joins(other));
	const struct node_event start = {
		.ensemble_id = other->ensemble_id, .folder_id = other->folder_id, .damaged = true
	};
	admit_start(&admit, node, &start, START_MS);
	admit.config.hooks.connected = always;
	other->ensemble_id[0]++;
	ck_assert_int_eq(greet(other, 2, false), PANDO_EINVAL);
	admit_tick(&admit, START_MS + 10000);
	ck_assert_int_eq(restarts, 1);
}
