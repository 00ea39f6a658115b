/* Whom an empty server counts as present while it waits to bootstrap. */
#include "schema/disk_gen.h"
#include "tests/unit/unit.h"

#include "daemon/base/member.h"
#include "daemon/core/node/members/node_hello.h"

#define START_MS 1000
#define WAIT_MS 3000

static struct admit second;
static bool first_is_connected;

static void hello(void *arg, struct rt_slice bytes, bool again) {}
static void dial(void *arg, uint32_t id, struct rt_slice line) {}
static bool connected(void *arg, uint32_t id) { return id != 1 || first_is_connected; }
static bool never(void *arg, uint32_t id) { return false; }

static void start_empty(struct admit *a, uint32_t id)
{
	static const uint8_t none[MEET_ID_BYTES];
	struct admit_config config = { .server_id = id,
		.level = DISK_LEVEL,
		.life = id,
		.wait_ms = WAIT_MS,
		.line_count = 3,
		.hooks = {
			.hello = hello, .dial = dial, .connected = connected, .answers = never } };
	for (uint32_t i = 0; i < 3; i++)
		config.lines[i] =
			(struct admit_line){ i + 1, true, rt_slice_str("host:2888:3888") };
	admit_init(a, &config);
	admit_meet_begin(a, none, none, true, START_MS);
}

static int greet(const struct admit *other, uint32_t dialled)
{
	struct rt_buf bytes;
	struct rt_err err;
	uint32_t from;
	rt_buf_init(&bytes, 4096);
	hello_write(other, NULL, &bytes);
	int rc = admit_hello(&second, dialled, rt_buf_view(&bytes), START_MS, &from, &err);
	rt_buf_done(&bytes);
	return rc;
}

static void hear(uint32_t id)
{
	static struct admit other;
	start_empty(&other, id);
	ck_assert_int_eq(greet(&other, id), 0);
	ck_assert_int_eq(greet(&other, MEMBER_ID_NONE), 0);
}

static enum meet_answer answer_after(int64_t ms)
{
	uint8_t id[MEET_ID_BYTES] = { 0 };
	bool join;
	(void)admit_meet(&second, true, START_MS + ms, id, &join);
	return second.answer;
}

/* Three servers start together. Server 1 stays connected until just before the wait ends. */
static void begin(void)
{
	start_empty(&second, 2);
	hear(1);
	hear(3);
	first_is_connected = true;
	ck_assert_int_eq(answer_after(WAIT_MS - 10), MEET_PATIENT);
	first_is_connected = false;
}

TEST_CASE("admit meet", .setup = begin);

static bool is_first(void *arg, uint32_t id) { return id == 1; }

TEST(test_a_rejection_by_a_listed_server_forbids_a_bootstrap)
{
	second.config.hooks.rejects = is_first;
	ck_assert_int_eq(answer_after(WAIT_MS + MEET_SILENT_MS), MEET_REJECTED);
	second.config.hooks.rejects = never;
	ck_assert_int_eq(answer_after(WAIT_MS + MEET_SILENT_MS), MEET_FOUND);
}

/* A founder drops its connections to say hello again, with the new ensemble's id. */
TEST(test_a_founder_that_is_reconnecting_is_still_followed)
{
	ck_assert_int_eq(answer_after(WAIT_MS + 10), MEET_FOLLOW);
}

TEST(test_a_server_that_stays_away_is_not_waited_for)
{
	ck_assert_int_eq(answer_after(WAIT_MS + 3000), MEET_FOUND);
}

/* A founder that has counted an earlier process of this server may have a history with it. */
TEST(test_a_founder_is_followed_only_by_the_process_that_it_counted, .to = 2)
{
	static struct admit founder;
	start_empty(&founder, 1);
	founder.ensemble_id[0] = 1;
	founder.founders[founder.founder_count++] = second.config.life + (uint64_t)_i;
	first_is_connected = true;
	ck_assert_int_eq(greet(&founder, 1), 0);
	ck_assert_int_eq(
		answer_after(WAIT_MS + MEET_PATIENCE_MS), _i == 0 ? MEET_BEGIN : MEET_FOLLOW);
}

/* A hello from a member of an ensemble on that host, which has a history. */
static int hear_member(uint32_t id, const char *line, uint32_t dialled)
{
	static struct admit other;
	start_empty(&other, id);
	other.formed = true;
	other.ensemble_id[0] = 1;
	for (uint32_t i = 0; i < 3; i++)
		other.config.lines[i].text = rt_slice_str(line);
	return greet(&other, dialled);
}

static void start_without_permission(void)
{
	static const uint8_t none[MEET_ID_BYTES];
	struct admit_config config = second.config;
	admit_init(&second, &config);
	admit_meet_begin(&second, none, none, false, START_MS);
}

TEST(test_a_call_for_the_former_owner_of_an_address_is_refused)
{
	start_without_permission();
	for (uint32_t id = 3; id <= 4; id++) {
		ck_assert_int_ne(hear_member(id, "other:2888", MEMBER_ID_NONE), 0);
		ck_assert_int_eq(answer_after(WAIT_MS), MEET_FEW);
	}
	ck_assert_int_eq(hear_member(3, "host:2888", MEMBER_ID_NONE), 0);
	ck_assert_int_eq(answer_after(WAIT_MS), MEET_JOIN);
}

TEST(test_an_ensemble_with_other_host_names_is_joined_once_it_answers)
{
	start_without_permission();
	ck_assert_int_eq(hear_member(3, "other:2888", 3), 0);
	ck_assert_int_eq(hear_member(3, "other:2888", MEMBER_ID_NONE), 0);
	ck_assert_int_eq(answer_after(WAIT_MS), MEET_JOIN);
}

TEST(test_a_server_that_would_bootstrap_joins_any_caller)
{
	start_empty(&second, 2);
	ck_assert_int_eq(hear_member(3, "other:2888", MEMBER_ID_NONE), 0);
	ck_assert_int_eq(answer_after(WAIT_MS), MEET_JOIN);
}

TEST(test_a_member_below_the_oldest_level_is_refused)
{
	static struct admit other;
	start_empty(&other, 1);
	other.config.level = DISK_OLDEST_LEVEL - 1;
	ck_assert_int_eq(greet(&other, 1), PANDO_EINVAL);
	other.config.level = DISK_OLDEST_LEVEL;
	ck_assert_int_eq(greet(&other, 1), 0);
}
