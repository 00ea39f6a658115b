/* How the member list follows edited server lines. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "daemon/base/member.h"
#include "daemon/core/node/members/node_lines.h"
#include "schema/peer_gen.h"

#define SERVERS_MAX 9

/* A list or file is a row of words, each an id and letters: o for an observer, m for an address that
 * has moved, w for a wildcard host; in a list also l for a member that has no vote yet. */
static const char *next_word(const char *at, uint32_t *ret_id, char ret_letters[4])
{
	*ret_id = (uint32_t)(*at++ - '0');
	size_t len = strcspn(at, " ");
	(void)snprintf(ret_letters, 4, "%.*s", (int)len, at);
	return at + len + (at[len] == ' ');
}

static struct rt_slice line_of(uint32_t id, const char *letters)
{
	static char lines[1000][80];
	static size_t used;
	char *line = lines[used++ % 1000], host[16] = "0.0.0.0";
	if (strchr(letters, 'w') == NULL)
		(void)snprintf(host, sizeof host, "%s%u", strchr(letters, 'm') ? "new" : "zoo", id);
	(void)snprintf(line, sizeof lines[0], "%s:2888:3888:%s;0.0.0.0:2181", host,
		strchr(letters, 'o') ? "observer" : "participant");
	return rt_slice_str(line);
}

static struct list members;
static struct lines_server servers[SERVERS_MAX];
static uint8_t files[SERVERS_MAX][1000];
static struct lines_view view;
static struct lines_plan plan;
static struct rt_buf text;

static void fill_list(struct list *l, const char *words)
{
	uint32_t id;
	char letters[4];
	l->count = 0;
	while (*words != '\0') {
		words = next_word(words, &id, letters);
		bool votes = strpbrk(letters, "ol") == NULL;
		list_put(l, id, votes ? RAFT_VOTER : 0, line_of(id, letters));
	}
}

/* The leader hears that server, which has caught up if it is a member. */
static void runs(uint32_t server, const char *words)
{
	uint32_t id, at = 0;
	char letters[4];
	while (at < view.count && servers[at].id != server)
		at++;
	view.count += at == view.count;
	struct rt_writer w = rt_writer_of(files[at], sizeof files[at]);
	while (*words != '\0') {
		words = next_word(words, &id, letters);
		peer_server_line_encode(&w, &(struct peer_server_line){ id, line_of(id, letters) });
	}
	servers[at] = (struct lines_server){ server, list_has(&members, server),
		rt_slice_of(files[at], (size_t)(w.p - files[at])) };
}

static void all_run(const char *ids, const char *words)
{
	view.count = 0;
	for (; *ids != '\0'; ids++)
		runs((uint32_t)(*ids - '0'), words);
}

static void setup(void)
{
	members = (struct list){ 0 };
	fill_list(&members, "1 2 3");
	view = (struct lines_view){ .members = &members, .servers = servers };
	rt_buf_init(&text, LINES_TEXT_BYTES);
}

static void teardown(void) { rt_buf_done(&text); }

static void make_plan(void)
{
	rt_buf_clear(&text);
	lines_plan(&view, &text, &plan);
}

static void expect_wait(enum node_lines_wait wait, uint32_t server_id)
{
	make_plan();
	ck_assert(!plan.propose);
	ck_assert_int_eq(plan.status.wait, wait);
	ck_assert_uint_eq(plan.status.server_id, server_id);
}

/* The proposal is then committed. */
static void expect_list(const char *words)
{
	make_plan();
	ck_assert(plan.propose);
	members = plan.next;
	fill_list(&members, words);
	ck_assert_uint_eq(plan.next.count, members.count);
	for (uint32_t i = 0; i < members.count; i++) {
		ck_assert_uint_eq(plan.next.v[i].id, members.v[i].id);
		ck_assert_uint_eq(plan.next.v[i].votes, members.v[i].votes);
		ck_assert(rt_slice_eq(plan.next.extra[i].address, members.extra[i].address));
	}
}

static void reconfig(const char *words, bool by_old_version)
{
	static uint64_t number;
	struct list after = members;
	fill_list(&after, words);
	list_add_record(&after, &(struct disk_change_made){ 7, ++number });
	if (!by_old_version)
		lines_note_reconfig(&view, &after);
	members = after;
}

TEST_CASE("lines", .setup = setup, .teardown = teardown);

TEST(test_three_become_five_when_the_rollout_is_complete)
{
	all_run("123", "1 2 3");
	expect_wait(NODE_LINES_NO_WAIT, 0);
	runs(4, "1 2 3 4 5");
	expect_wait(NODE_LINES_NO_WAIT, 0);
	runs(2, "1 2 3 4 5");
	expect_wait(NODE_LINES_DISAGREE, 1);
	runs(1, "1 2 3 4 5");
	expect_wait(NODE_LINES_DISAGREE, 3);
	runs(3, "1 2 3 4 5");
	expect_list("1 2 3 4l 5l");
	expect_wait(NODE_LINES_NO_WAIT, 0);
}

TEST(test_five_become_three_when_the_others_have_stopped)
{
	fill_list(&members, "1 2 3 4 5");
	all_run("12", "1 2 3");
	expect_wait(NODE_LINES_NO_MAJORITY, 0);
	runs(3, "1 2 3");
	runs(5, "1 2 3 4 5");
	expect_wait(NODE_LINES_DISAGREE, 5);
	all_run("123", "1 2 3");
	expect_list("1 2 3");
}

TEST(test_dead_member_is_replaced)
{
	all_run("12", "1 2 4");
	expect_list("1 2 4l");
}

TEST(test_observers_are_no_majority_but_count)
{
	fill_list(&members, "1 2 3 4o");
	all_run("14", "1 2 4");
	expect_wait(NODE_LINES_NO_MAJORITY, 0);
	runs(2, "1 2 4");
	runs(4, "1 2 3 4o");
	expect_wait(NODE_LINES_DISAGREE, 4);
	all_run("1234", "1 2 3o 4");
	expect_list("1 2 3o 4");
}

TEST(test_majority_of_new_voters_catches_up_first)
{
	all_run("12", "1 2 4 5 6");
	expect_wait(NODE_LINES_CATCH_UP, 4);
	runs(4, "1 2 4");
	expect_wait(NODE_LINES_CATCH_UP, 4);
	runs(5, "1 2 4 5 6");
	expect_list("1 2 3 5l");
	expect_wait(NODE_LINES_CATCH_UP, 4);
	runs(5, "1 2 4 5 6");
	expect_list("1 2 4l 5 6l");
}

TEST(test_member_with_unknown_or_malformed_lines_blocks)
{
	all_run("123", "1 2 3 4");
	servers[2].lines.len--;
	expect_wait(NODE_LINES_DISAGREE, 3);
	runs(3, "2 1 3 4");
	expect_wait(NODE_LINES_DISAGREE, 3);
	runs(3, "");
	expect_wait(NODE_LINES_DISAGREE, 3);
	all_run("12", "1 2 3");
	runs(3, "");
	expect_wait(NODE_LINES_NO_WAIT, 0);
}

TEST(test_wildcards_match_and_are_not_published, .to = 2)
{
	view.reconfig_enabled = _i;
	fill_list(&members, "1w 2 3");
	runs(1, "1w 2 3");
	runs(2, "1 2w 3");
	runs(3, "1 2 3w");
	ck_assert(!lines_differ(servers[1].lines, &members));
	expect_list("1 2 3");
	expect_wait(NODE_LINES_NO_WAIT, 0);
}

TEST(test_addresses_follow, .to = 2)
{
	view.reconfig_enabled = _i;
	all_run("123", "1m 2 3m");
	ck_assert(lines_address_differs(servers[0].lines, &members, 1));
	ck_assert(!lines_address_differs(servers[0].lines, &members, 2));
	runs(2, "1 2 3");
	make_plan();
	ck_assert(!plan.propose);
	runs(2, "1m 2 3m");
	expect_list("1m 2 3m");
}

TEST(test_with_reconfig_enabled_ids_and_roles_stay)
{
	view.reconfig_enabled = true;
	all_run("123", "1 2 3o 4");
	expect_wait(NODE_LINES_NO_WAIT, 0);
	all_run("123", "1 2 3om 4");
	expect_list("1 2 3m");
}

TEST(test_old_files_do_not_undo_a_reconfig)
{
	all_run("123", "1 2 3");
	for (int i = 0; i < 100; i++) /* more than there are records */
		reconfig(i % 2 ? "1 2 3 4 5" : "1 2 3 4", false);
	ck_assert_uint_ge(members.made_count, DISK_CHANGES_MADE_KEPT);
	expect_wait(NODE_LINES_OUTDATED, 0);
	all_run("123", "1 2 3 4"); /* edited between two reconfigs, and read only now */
	expect_wait(NODE_LINES_OUTDATED, 0);
	all_run("123", "1 2 3 5");
	expect_list("1 2 3 5");
	all_run("123", "1 2 3");
	expect_list("1 2 3");
}

TEST(test_files_that_have_been_up_to_date_may_go_back)
{
	all_run("123", "1 2 3");
	reconfig("1 2 3 4", false);
	all_run("1234", "1 2 3 4");
	expect_list("1 2 3 4");
	expect_wait(NODE_LINES_NO_WAIT, 0);
	all_run("123", "1 2 3");
	expect_list("1 2 3");
}

TEST(test_old_files_do_not_undo_a_new_address, .to = 2)
{
	view.reconfig_enabled = _i;
	all_run("123", "1 2 3");
	reconfig("1 2 3m", false);
	expect_wait(_i ? NODE_LINES_NO_WAIT : NODE_LINES_OUTDATED, 0);
}

TEST(test_reconfig_by_the_released_version_is_not_undone)
{
	reconfig("1 2 3 4", true);
	all_run("1", "1 2 3");
	expect_wait(NODE_LINES_NO_WAIT, 0);
	all_run("123", "1 2 3");
	expect_list("1 2 3 4");
	expect_wait(NODE_LINES_OUTDATED, 0);
	all_run("123", "1 2 3 5");
	expect_list("1 2 3 5l");
}

TEST(test_id_zero_is_added)
{
	all_run("123", "0 1 2 3");
	expect_list("0l 1 2 3");
}
