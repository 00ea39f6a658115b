/* What is derived from a history: points in time, tenures, differences and restore plans. */
#include <stdcountof.h>

#include "common/history/past.h"
#include "schema/runtime/rt_mem.h"
#include "tests/unit/unit.h"

static const struct {
	const char *text;
	enum past_point_kind kind;
	int64_t value;
} points[] = {
	{ "now", PAST_NOW, 0 },
	{ "0", PAST_ZXID, 0 },
	{ "010", PAST_ZXID, 10 },
	{ "0x10d", PAST_ZXID, 269 },
	{ "9223372036854775807", PAST_ZXID, INT64_MAX },
	{ "10d", PAST_AGO, 864000000 },
	{ "1h30m", PAST_AGO, 5400000 },
	{ "-1.5s", PAST_AGO, 1500 },
	{ "250ms ago", PAST_AGO, 250 },
	{ "@1798295480.25", PAST_TIME, 1798295480250 },
	{ "2026-12-26T14:31:20Z", PAST_TIME, 1798295480000 },
	{ "2026-12-26 15:31:20.123456+01:00", PAST_TIME, 1798295480123 },
	{ "2026-12-26T09:01-0530", PAST_TIME, 1798295460000 },
	{ "2024-02-29 00:00 UTC", PAST_TIME, 1709164800000 },
	{ "2100-03-01", PAST_LOCAL, 4107542400000 },
	{ "2026-12-26 14:31:20", PAST_LOCAL, 1798295480000 },
	{ "9:05", PAST_CLOCK, 32700000 },
	{ "23:59:59.9", PAST_CLOCK, 86399900 },
};

TEST(test_points, .to = countof(points))
{
	struct past_point point;
	ck_assert_msg(past_parse_point(points[_i].text, &point), "%s", points[_i].text);
	ck_assert_int_eq(point.kind, points[_i].kind);
	ck_assert_int_eq(point.value, points[_i].value);
}

TEST(test_bad_points)
{
	static const char *const bad[] = { "", "-", "-5", "0x", "12 ", "9223372036854775808", "10x",
		"1h30", ".5m", "99999999999999999d", "yesterday", "24:00", "12:60", "12:00Z", "@",
		"2026-02-29", "2100-02-29", "2026-00-10", "2026-04-31", "2026-01-00", "1969-12-31",
		"2026-12-26T", "2026-12-26Z", "2026-12-26 14", "2026-12-26 14:31 CET",
		"2026-12-26 14:31+1", "1970-01-01T00:00+01:00" };
	struct past_point point;
	for (size_t i = 0; i < countof(bad); i++)
		ck_assert_msg(!past_parse_point(bad[i], &point), "%s", bad[i]);
}

/* ---- Made-up input ---- */

static const struct pando_acl open_acl[] = { { PANDO_ALL, "world", "anyone" }, { 0 } };
static const struct pando_acl read_only[] = { { PANDO_READ, "world", "anyone" }, { 0 } };
static const struct pando_acl masked_acl[] = { { PANDO_READ, "digest", "ann:x" }, { 0 } };

struct made {
	struct pando_past_node node;
	struct pando_stat stat;
	struct pando_change change;
};
static struct made pool[64];
static size_t used;

static struct made *node(const char *path, const char *data)
{
	struct made *m = &pool[used++ % countof(pool)];
	*m = (struct made){ .node = { .path = path,
				    .stat = &m->stat,
				    .data = data,
				    .data_len = strlen(data),
				    .acl = open_acl } };
	return m;
}

static const struct pando_past_node *contender(const char *path, int64_t czxid)
{
	struct made *m = node(path, "");
	m->stat.czxid = m->stat.ephemeral_owner = czxid;
	return &m->node;
}

static const struct pando_change *change(int64_t zxid, const struct pando_past_node *of)
{
	struct made *m = node(of->path, "");
	bool created = zxid == of->stat->czxid;
	m->change = (struct pando_change){ .zxid = zxid,
		.kind = created ? PANDO_CHANGE_CREATED : PANDO_CHANGE_DELETED,
		.path = of->path,
		.before = created ? NULL : of,
		.after = created ? of : NULL };
	return &m->change;
}

static void expect_text(struct rt_buf *text, const char *want)
{
	rt_buf_char(text, 0);
	ck_assert_str_eq((const char *)text->p, want);
	rt_buf_done(text);
}

/* ---- Tenures ---- */

/* Each as "OWNER:FROM-TO": FROM is ? before the changes, and x if it never held; TO is 0 while it is there. */
static void expect_tenures(const struct pando_change *const *changes, size_t change_count,
	const struct pando_past_node *const *nodes, size_t node_count, const char *want)
{
	size_t count;
	struct past_tenure *all =
		past_tenures("/l", changes, change_count, nodes, node_count, &count);
	struct rt_buf text;
	rt_buf_init(&text, 1000);
	for (const struct past_tenure *t = all; t < all + count; t++) {
		rt_buf_fmt(&text, "%d:", (int)t->session_id);
		if (t->acquired != NULL)
			rt_buf_i64(&text, t->acquired->zxid);
		else
			rt_buf_char(&text, t->held ? '?' : 'x');
		rt_buf_fmt(&text, "-%d ", t->ended != NULL ? (int)t->ended->zxid : 0);
	}
	rt_free(all);
	expect_text(&text, want);
}

TEST(test_a_lock_goes_by_sequence_number_not_by_name)
{
	const struct pando_past_node *a = contender("/l/zz__lock__0000000001", 1),
				     *b = contender("/l/_c_aa-lock-0000000002", 2),
				     *c = contender("/l/_c_00-latch-0000000003", 11),
				     *other = contender("/l/owner", 12),
				     *deeper = contender("/l/x/lock-0000000000", 13);
	const struct pando_change *changes[] = { change(11, c), change(12, other),
		change(13, deeper), change(14, a), change(15, b) };
	const struct pando_past_node *nodes[] = { c, other };
	expect_tenures(changes, countof(changes), nodes, countof(nodes), "1:?-14 2:14-15 11:15-0 ");
}

TEST(test_readers_share_until_a_writer_waits)
{
	const struct pando_past_node *r1 = contender("/l/_c_a-__READ__0000000000", 1),
				     *r2 = contender("/l/b__rlock__0000000001", 2),
				     *w = contender("/l/_c_c-__WRIT__0000000002", 3),
				     *r3 = contender("/l/_c_d-__READ__0000000003", 4);
	const struct pando_change *changes[] = { change(1, r1), change(2, r2), change(3, w),
		change(4, r3), change(5, r2), change(6, r1), change(7, w) };
	expect_tenures(changes, countof(changes), &r3, 1, "1:1-6 2:2-5 3:6-7 4:7-0 ");
}

TEST(test_a_waiter_deleted_with_the_holder_never_held)
{
	const struct pando_past_node *a = contender("/l/lock-0000000000", 1),
				     *b = contender("/l/lock-0000000001", 2),
				     *again = contender("/l/lock-0000000000", 4);
	const struct pando_change *changes[] = { change(1, a), change(2, b), change(3, a),
		change(3, b), change(4, again) };
	expect_tenures(changes, countof(changes), &again, 1, "1:1-3 2:x-3 4:4-0 ");
}

TEST(test_a_writer_takes_the_read_lock_with_its_own_number)
{
	const struct pando_past_node *w = contender("/l/_c_a-__WRIT__0000000000", 1),
				     *next = contender("/l/_c_b-__WRIT__0000000001", 2),
				     *r = contender("/l/_c_c-__READ__0000000000", 3);
	const struct pando_change *changes[] = { change(1, w), change(2, next), change(3, r),
		change(4, w), change(5, r) };
	expect_tenures(changes, countof(changes), &next, 1, "1:1-4 2:5-0 3:3-5 ");
}

/* ---- Plans ---- */

static struct past_state state_of(struct made **made, const struct pando_past_node **nodes)
{
	struct past_state state = { nodes, 0 };
	for (; *made != NULL; made++)
		nodes[state.count++] = &(*made)->node;
	past_sort(&state);
	return state;
}

#define NODES(...) ((struct made *[]){ __VA_ARGS__, NULL })

static void expect_plan(struct made **then, struct made **now, const char *want)
{
	const struct pando_past_node *a[8], *b[8];
	struct past_state from = state_of(then, a), to = state_of(now, b);
	struct past_plan plan;
	struct rt_buf text;
	rt_buf_init(&text, 1000);
	past_plan_init(&plan, &from, &to, PAST_HAS_SYSTEM_NODES);
	if (plan.hidden != NULL)
		rt_buf_fmt(&text, "hidden %s; ", plan.hidden);
	for (size_t i = 0; i < plan.step_count; i++)
		rt_buf_fmt(&text, "%s %s; ", past_action_name(plan.steps[i].action),
			plan.steps[i].path);
	for (size_t i = 0; i < plan.counter_count; i++)
		rt_buf_fmt(
			&text, "raise %s %d; ", plan.counters[i].path, plan.counters[i].sequence);
	past_plan_done(&plan);
	expect_text(&text, want);
}

TEST(test_system_nodes_are_left_alone)
{
	expect_plan(NODES(node("/", ""), node("/zookeeper", ""), node("/zookeeper/access", "old"),
			    node("/zookeeper2", "")),
		NODES(node("/", ""), node("/zookeeper", "new")), "create /zookeeper2; ");
}

TEST(test_an_acl_precedes_secret_data_and_follows_public_data)
{
	struct made *secret = node("/a", "old"), *readable = node("/a", "old");
	secret->node.acl = masked_acl;
	readable->node.acl = read_only;
	expect_plan(NODES(secret), NODES(node("/a", "new")), "set-acl /a; set /a; ");
	expect_plan(NODES(readable, node("/a/b", "")), NODES(node("/a", "new")),
		"set /a; create /a/b; set-acl /a; ");
}

TEST(test_no_value_gets_a_reader_of_the_other)
{
	static const struct pando_acl ann[] = { { PANDO_ALL, "sasl", "ann" }, { 0 } };
	static const struct pando_acl bob[] = { { PANDO_ALL, "sasl", "bob" }, { 0 } };
	struct made *anns = node("/a", "old"), *bobs = node("/a", "new");
	anns->node.acl = ann;
	bobs->node.acl = bob;
	expect_plan(NODES(node("/a", "old")), NODES(bobs), "set /a; set-acl /a; ");
	expect_plan(NODES(anns), NODES(bobs), "set-acl /a; set /a; set-acl /a; ");
}

TEST(test_nothing_unseen_is_written)
{
	struct made *unreadable = node("/a/b", ""), *masked = node("/a", "old"),
		    *same = node("/a", "new");
	unreadable->node.unreadable = true;
	masked->node.acl = same->node.acl = masked_acl;
	masked->node.redacted = same->node.redacted = true;
	expect_plan(NODES(node("/a", ""), unreadable),
		NODES(node("/a", ""), node("/a/b", ""), node("/a/b/c", "")), "hidden /a/b; ");
	expect_plan(NODES(node("/a", "")), NODES(node("/a", ""), unreadable), "hidden /a/b; ");
	expect_plan(NODES(masked), NODES(NULL), "hidden /a; ");
	expect_plan(NODES(masked), NODES(same), "set /a; ");
	same->stat.aversion = 1; /* it looks the same, but the hash may differ */
	expect_plan(NODES(masked), NODES(same), "hidden /a; ");
}

TEST(test_a_node_of_another_type_is_replaced_with_its_subtree)
{
	struct made *container = node("/a", "");
	container->stat.container = true;
	expect_plan(NODES(node("/a", ""), node("/a/b", "same")),
		NODES(container, node("/a/b", "same")),
		"delete /a/b; delete /a; create /a; create /a/b; ");
}

TEST(test_a_queue_keeps_its_counter)
{
	struct made *queue = node("/q", "");
	queue->stat = (struct pando_stat){ .cversion = 15, .num_children = 1 };
	expect_plan(NODES(queue, node("/q/item-0000000007", "")), NODES(NULL),
		"create /q; create /q/item-0000000007; raise /q 8; ");
}

TEST(test_a_replaced_queue_keeps_the_higher_counter)
{
	struct made *then = node("/q", ""), *now = node("/q", "");
	then->stat = (struct pando_stat){ .cversion = 1, .num_children = 1 };
	now->stat = (struct pando_stat){ .cversion = 18, .container = true };
	expect_plan(NODES(then, node("/q/item-0000000000", "")), NODES(now),
		"delete /q; create /q; create /q/item-0000000000; raise /q 9; ");
}

TEST(test_an_empty_container_is_not_marked_as_used)
{
	struct made *lock = node("/l", ""), *holder = node("/l/lock-0000000000", "");
	lock->stat = (struct pando_stat){ .cversion = 1, .num_children = 1, .container = true };
	holder->stat.ephemeral_owner = 1;
	expect_plan(
		NODES(lock, holder), NODES(NULL), "create /l; skip-ephemeral /l/lock-0000000000; ");
}

/* ---- Keyspaces ---- */

static struct made *in_role(const char *path, enum pando_key_role role)
{
	struct made *m = node(path, "");
	m->node.key_role = role;
	return m;
}

static struct made *directory(const char *path) { return in_role(path, PANDO_ROLE_DIRECTORY); }
static struct made *reserved(const char *path) { return in_role(path, PANDO_ROLE_RESERVED); }

/* lease: the zxid of its grant; negative if it has ended, and 0 for none. */
static struct made *key(const char *path, const char *value, int64_t lease)
{
	struct made *m = node(path, value);
	m->node.key_role = PANDO_ROLE_KEY;
	m->node.lease_ended = lease < 0;
	m->stat.ephemeral_owner = lease != 0 ? past_lease_owner(lease < 0 ? -lease : lease) : 0;
	return m;
}

TEST(test_a_key_comes_back_unless_its_lease_has_ended)
{
	expect_plan(NODES(directory("/k"), directory("/k/a"), key("/k/a/x=", "", -5),
			    directory("/k/b"), key("/k/b/x=", "", -5), key("/k/b/y=", "", 6)),
		NODES(directory("/k")),
		"create /k/b; create /k/b/y=; skip-leased /k/a/x=; skip-leased /k/b/x=; ");
	expect_plan(NODES(key("/k/x=", "old", -5)), NODES(key("/k/x=", "new", 0)),
		"skip-leased /k/x=; ");
}

TEST(test_a_key_is_not_taken_from_another_lease)
{
	expect_plan(NODES(directory("/k"), key("/k/other=", "", 5), key("/k/same=", "old", 5)),
		NODES(directory("/k"), directory("/k/d"), key("/k/d/new=", "", 6),
			key("/k/other=", "", 6), key("/k/same=", "new", 5)),
		"set /k/same=; keep-parent /k/d; keep-leased /k/d/new=; keep-leased /k/other=; ");
}

TEST(test_attributes_are_put_without_replacing_the_key)
{
	struct made *flagged = key("/k/x=", "", 0);
	flagged->node.key_flags = UINT64_MAX;
	expect_plan(NODES(flagged), NODES(key("/k/x=", "", 0)), "set /k/x=; ");
	expect_plan(NODES(key("/k/x=", "", 5)), NODES(key("/k/x=", "", 0)), "set /k/x=; ");
}

TEST(test_leases_and_the_root_are_left_alone)
{
	expect_plan(NODES(directory("/k"), reserved("/k/%leases"), reserved("/k/%leases/1")),
		NODES(directory("/k"), reserved("/k/%leases"), reserved("/k/%leases/2")), "");
	expect_plan(NODES(NULL),
		NODES(directory("/k"), reserved("/k/%leases"), key("/k/x=", "", 0)),
		"delete /k/x=; keep-parent /k; ");
}

static const struct pando_change *put(int64_t zxid, int64_t lease_before, int64_t lease_after)
{
	struct made *m = key("/l=", "", lease_after);
	m->change = (struct pando_change){ .zxid = zxid,
		.kind = PANDO_CHANGE_DATA,
		.path = "/l=",
		.before = &key("/l=", "", lease_before)->node,
		.after = &m->node };
	return &m->change;
}

TEST(test_a_key_is_held_by_one_lease_after_another)
{
	const struct pando_change *changes[] = { put(10, 1, 1), put(11, 1, 0), put(12, 0, 0),
		put(13, 0, 2), put(14, 2, 2), put(15, 2, 3) };
	size_t count;
	struct past_tenure *t = past_tenures("/l=", changes, countof(changes), NULL, 0, &count);
	ck_assert_uint_eq(count, 3);
	ck_assert(t[0].acquired == NULL && t[0].ended == changes[1]);
	ck_assert(t[1].acquired == changes[3] && t[1].ended == changes[5]);
	ck_assert(t[2].acquired == changes[5] && t[2].ended == NULL);
	ck_assert_int_eq(t[2].session_id, past_lease_owner(3));
	rt_free(t);
}
