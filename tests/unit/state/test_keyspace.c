/* The rules of keyspaces that a random history does not reach: paths, access, limits, other protocols, deadlines, and
 * what a restore or a corrupt row does. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/keyspace_rig.h"

#define S rt_slice_str
#define PUT(k, ...) rig_put((struct keys_put){ .key = S(k), __VA_ARGS__ })
#define SPAN(k, e) ((struct keys_span){ S(k), S(e) })
#define RANGE(k, e, ...) rig_range((struct keys_range){ .span = SPAN(k, e), __VA_ARGS__ })
#define DELETE(k, e, ...) rig_remove((struct keys_delete){ .span = SPAN(k, e), __VA_ARGS__ })
#define NEST(...) rig_nest((struct keys_txn){ __VA_ARGS__ })
#define RUN(...) outcome(rig_txn(&rig, (struct keys_txn){ .success = RIG_OPS(__VA_ARGS__) }))
#define GRANT(...) outcome(rig_grant(&rig, (struct keys_lease){ __VA_ARGS__ }))
#define IS(got, want) ck_assert_int_eq(got, want)
#define OK(got) IS(got, 0)
#define ALL_PERMS 31

static struct keyspace_rig rig;

static void begin_etcd(void) { rig_init(&rig, KEYS_DIALECT_ETCD); }
static void begin_consul(void) { rig_init(&rig, KEYS_DIALECT_CONSUL); }

static void end(void)
{
	if (rig.replica != NULL)
		rig_reload(&rig);
	rig_done(&rig);
}

/* A code zk, or a status. */
static int outcome(struct rig_reply reply)
{
	return reply.err != ZK_OK ? reply.err : reply.header.status;
}
static int revoke(int64_t id) { return outcome(rig_lease(&rig, WIRE_OP_PANDO_KEYS_REVOKE, id)); }
static int renew(int64_t id) { return outcome(rig_lease(&rig, WIRE_OP_PANDO_KEYS_RENEW, id)); }
static bool exists(const char *path) { return state_find(rig.state, S(path)) != NULL; }
static int64_t revision(void) { return keyspace_info(rig_keyspace(&rig)).revision; }
static const char *text(struct rt_slice s) { return (const char *)s.p; }

static struct keys_pair pair_of(const char *key)
{
	const struct rt_blob *block = keyspace_get(rig_keyspace(&rig), S(key));
	return block != NULL ? keyspace_pair(block) : (struct keys_pair){ 0 };
}

static struct base_stat stat_of(const char *path)
{
	struct base_stat stat;
	state_node_stat(rig.state, state_find(rig.state, S(path)), &stat);
	return stat;
}

/* So many bytes, of which every `period`th is a slash; valid until the next call. */
static const char *long_key(size_t bytes, size_t period)
{
	static char key[KEYS_KEY_BYTES + 2];
	for (size_t i = 0; i < bytes; i++)
		key[i] = i % period == 0 ? '/' : 'k';
	key[bytes] = '\0';
	return key;
}

/* --- paths */

TEST_CASE("etcd", .setup = begin_etcd, .teardown = end);

TEST(test_keys_have_readable_paths)
{
	static const struct {
		bool is_slashed;
		const char *key, *path;
	} cases[] = { { true, "/registry/pods/web", "/r/registry/pods/web=" },
		{ true, "/a/", "/r/a/=" }, { true, "/a//b", "/r/a/%/b=" },
		{ true, "a/b", "/r/~/a/b=" }, { true, "/", "/r/=" },
		{ true, "/../100%", "/r/%2E%2E/100%25=" }, { true, "/~/~/..", "/r/%7E/~/..=" },
		{ true, "/a=/b=", "/r/a%3D/b==" },
		{ true, "/\xc3\xa9\xff\n", "/r/\xc3\xa9%FF%0A=" }, { false, "a/b", "/r/a/b=" },
		{ false, "/a", "/r/%/a=" }, { false, "~/a", "/r/~/a=" } };
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	for (size_t i = 0; i < countof(cases); i++, rt_buf_clear(&path)) {
		key_path((struct key_root){ S("/r"), cases[i].is_slashed }, S(cases[i].key), &path);
		ck_assert_msg(rt_slice_is(make_slice(&path), cases[i].path), "%s", cases[i].path);
	}
	rt_buf_done(&path);
}

static void put_random(struct rt_rand *rnd, struct rt_buf *out)
{
	static const char *const pieces[] = { "/", "/", ".", "~", "=", "%", "a", "%25", "%2E",
		"%2F", "%7E", "%3D", "%61", "%C3", "%A9", "%e9", "\xc3", "\xa9", "\x01", "%01",
		"\xef\xbf\xbd" };
	for (uint64_t left = 1 + rt_rand_below(rnd, 5); left > 0; left--)
		rt_buf_str(out, pieces[rt_rand_below(rnd, countof(pieces))]);
}

/* Every key has a valid path that leads back to it, and no other path does. */
TEST(test_the_mapping_is_one_to_one, .to = 2)
{
	struct key_root root = { S("/r"), _i };
	struct rt_rand rnd;
	struct rt_buf key, path, back;
	rt_rand_seed(&rnd, 1);
	rt_buf_init(&key, SIZE_MAX);
	rt_buf_init(&path, SIZE_MAX);
	rt_buf_init(&back, SIZE_MAX);
	uint32_t accepted = 0;
	for (int i = 0; i < 100000; i++) {
		key.len = path.len = back.len = 0;
		put_random(&rnd, &key);
		key_path(root, make_slice(&key), &path);
		ASSERT(state_path_valid(make_slice(&path)));
		ASSERT(key_of_path(root, make_slice(&path), &back) == KEY_PATH_KEY);
		ASSERT(rt_slice_eq(make_slice(&back), make_slice(&key)));

		key.len = path.len = back.len = 0;
		rt_buf_str(&path, "/r/");
		put_random(&rnd, &path);
		enum key_path_kind kind = key_of_path(root, make_slice(&path), &key);
		if (kind == KEY_PATH_INVALID)
			continue;
		(kind == KEY_PATH_KEY ? key_path : key_directory_path)(
			root, make_slice(&key), &back);
		ASSERT(rt_slice_eq(make_slice(&back), make_slice(&path)));
		accepted++;
	}
	ck_assert_uint_gt(accepted, 1000);
	rt_buf_done(&key);
	rt_buf_done(&path);
	rt_buf_done(&back);
}

TEST(test_roles_check_a_span_by_its_directory)
{
	static const char *const cases[][3] = { { "/a/b", "", "/etcd/a/b=" },
		{ "/a/", "/a0", "/etcd/a" }, { "/a/b/c", "/a0", "/etcd/a" },
		{ "/a", "/b", "/etcd" }, { "/a/", "/a00", "/etcd" }, { "/", "0", "/etcd" },
		{ "a", "c", "/etcd/~" }, { "a/", "a0", "/etcd/~/a" }, { ".", "/", "/etcd/~" },
		{ ".", "a", "/etcd" }, { "/a", "a", "/etcd" }, { "/a", ".", "/etcd" } };
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	for (size_t i = 0; i < countof(cases); i++, rt_buf_clear(&path)) {
		keyspace_span_path(&rig.space, SPAN(cases[i][0], cases[i][1]), &path);
		ck_assert_msg(rt_slice_is(make_slice(&path), cases[i][2]), "case %zu", i);
	}
	rt_buf_done(&path);
}

/* --- keyspaces */

TEST(test_a_failed_first_write_leaves_no_trace)
{
	struct state_counts before, after;
	state_counts(rig.state, &before);
	IS(RUN(PUT("/a/b"), PUT("/c", .lease = 7)), KEYS_STATUS_LEASE_NOT_FOUND);
	IS(revoke(7), KEYS_STATUS_LEASE_NOT_FOUND);
	state_counts(rig.state, &after);
	ck_assert_mem_eq(&before, &after, sizeof before);
	ck_assert(keyspace_at(rig.state, 0) == NULL && !exists(KEYSPACES_PATH));
	OK(RUN(PUT("/a/b")));
	ck_assert(exists("/etcd/a/b=") && exists(KEYSPACES_PATH "/0"));
	ck_assert_str_eq(rig.fb.entries[0].keys_api, "etcd");
}

TEST(test_a_root_takes_nothing_over)
{
	static const char *const taken[] = { "/", "/plain", "/missing/r", "/ephemeral/r", "/etcd/a",
		"/etcd/new", "/zookeeper/r", "/etcd" };
	OK(RUN(PUT("/a/b")));
	OK(rig_create(&rig, "/plain", "", 0).err);
	OK(rig_create(&rig, "/ephemeral", "", WIRE_CREATE_MODE_EPHEMERAL).err);
	rig.space.dialect = KEYS_DIALECT_CONSUL;
	for (size_t i = 0; i < countof(taken); i++) {
		rig.space.root = S(taken[i]);
		IS(RUN(PUT("a")), KEYS_STATUS_ROOT_TAKEN);
	}
	for (uint32_t i = 1; i <= KEYS_SPACES; i++) {
		rig.space.root = rig_text("/plain/%u", i);
		IS(RUN(PUT("a")), i < KEYS_SPACES ? KEYS_STATUS_OK : KEYS_STATUS_ROOT_TAKEN);
	}
	rig.space.root = S("no/path");
	IS(RUN(PUT("a")), ZK_MARSHALLING_ERROR);
}

TEST(test_revisions_are_compacted_and_raised)
{
	OK(RUN(PUT("/a")));
	int64_t put = revision();
	OK(rig_create(&rig, "/other", "", 0).err);
	OK(GRANT(.id = 1));
	OK(RUN(DELETE("/missing", "")));
	IS(revision(), put);
	IS(outcome(rig_compact(&rig, put + 1)), KEYS_STATUS_FUTURE_REVISION);
	IS(rig_compact(&rig, put).header.compacted, put);
	IS(outcome(rig_compact(&rig, put)), KEYS_STATUS_COMPACTED);
	OK(outcome(rig_open(&rig, put)));
	IS(outcome(rig_open(&rig, 1000000)), KEYS_STATUS_NOT_EMPTY);
	OK(RUN(DELETE("/a", "")));
	IS(outcome(rig_open(&rig, INT64_MAX)), ZK_BAD_ARGUMENTS);
	struct keys_header raised = rig_open(&rig, 1000000).header;
	ck_assert(raised.revision == 1000000 && raised.compacted == 1000000);
	rig_reload(&rig);
	OK(RUN(PUT("/a")));
	IS(pair_of("/a").create_revision, 1000001);
}

TEST(test_the_last_change_ignores_other_prefixes)
{
	OK(RUN(PUT("/a/x"), PUT("/b/x"), PUT("/b/y/z")));
	int64_t first = revision();
	OK(RUN(PUT("/c/x"), PUT("/a/x"), DELETE("/a/y", "")));
	IS(keyspace_last_change(rig_keyspace(&rig), SPAN("/b/", "/b0")), first);
	OK(RUN(DELETE("/b/y/z", "")));
	IS(keyspace_last_change(rig_keyspace(&rig), SPAN("/b/", "/b0")), revision());
	IS(keyspace_last_change(rig_keyspace(&rig), SPAN("/b/x", "")), first);
}

TEST(test_a_restore_keeps_leases_and_compacts)
{
	OK(GRANT(.id = 5, .ttl_ms = 1000));
	OK(RUN(PUT("/a", .lease = 5)));
	rig_restore(&rig, 5000);
	rig_reload(&rig);
	struct keyspace_info info = keyspace_info(rig_keyspace(&rig));
	ck_assert(info.revision == 5000 && info.compacted == 5000 && pair_of("/a").lease == 5);
	IS(keyspace_last_change(rig_keyspace(&rig), SPAN("/a", "")), 5000);
	OK(revoke(5));
	ck_assert(!exists("/etcd/a="));
}

TEST(test_directories_go_unless_they_are_special)
{
	OK(RUN(PUT("/plain/d/k"), PUT("/acl/d/k"), PUT("/quota/d/k"), PUT("bare")));
	OK(rig_set_acl(&rig, "/etcd/acl", ALL_PERMS, "al").err);
	OK(rig_set_acl(&rig, "/etcd/acl/d", ALL_PERMS, "al").err);
	OK(rig_create(&rig, "/zookeeper/quota/etcd", "", 0).err);
	OK(rig_create(&rig, "/zookeeper/quota/etcd/quota", "", 0).err);
	OK(rig_create(&rig, "/zookeeper/quota/etcd/quota/zookeeper_limits", "countHardLimit=4", 0)
			.err);
	IS(RUN(PUT("/quota/e/k")), ZK_QUOTA_EXCEEDED);
	ck_assert(!exists("/etcd/quota/e"));
	OK(RUN(DELETE("/", "c")));
	ck_assert(!exists("/etcd/plain") && !exists("/etcd/~") && !exists("/etcd/acl/d"));
	ck_assert(exists("/etcd/acl") && exists("/etcd/quota") && !exists("/etcd/quota/d"));
}

/* --- limits */

static struct rt_vec repeat(struct keys_op op, size_t count)
{
	static struct keys_op ops[KEYS_TXN_OPS + 1];
	for (size_t i = 0; i < count; i++)
		ops[i] = op;
	return rig_ops(ops, count);
}

TEST(test_a_request_is_checked_in_etcds_order)
{
	struct keys_op read = RANGE("/a", "");
	OK(outcome(rig_txn(&rig, (struct keys_txn){ .success = repeat(read, KEYS_TXN_OPS) })));
	IS(outcome(rig_txn(
		   &rig, (struct keys_txn){ .failure = repeat(PUT(""), KEYS_TXN_OPS + 1) })),
		KEYS_STATUS_TOO_MANY_OPS);
	OK(RUN(read, NEST(.success = repeat(read, KEYS_TXN_OPS - 2))));
	IS(RUN(read, NEST(.success = repeat(read, KEYS_TXN_OPS - 1))), KEYS_STATUS_TOO_MANY_OPS);
	IS(RUN(PUT("/a"), PUT("/a"), PUT("")), KEYS_STATUS_EMPTY_KEY);
	IS(RUN(PUT("/a", .lease = 1), PUT("/a")), KEYS_STATUS_DUPLICATE_KEY);
	IS(RUN(PUT("/a"), RANGE("/a", "", .revision = 1)), KEYS_STATUS_PAST_IN_WRITE);
	IS(RUN(PUT("/a", .flags = KEYS_PUT_FLAG_ACQUIRE)), ZK_MARSHALLING_ERROR);
	struct keys_op deep = read;
	for (int i = 0; i < 1000; i++)
		deep = NEST(.success = rig_ops(&deep, 1));
	IS(RUN(deep), KEYS_STATUS_TOO_MANY_OPS);
}

TEST(test_keys_have_limits)
{
	OK(RUN(PUT(long_key(KEYS_KEY_BYTES, KEYS_KEY_BYTES / KEYS_KEY_DEPTH))));
	IS(RUN(PUT(long_key(KEYS_KEY_BYTES + 1, SIZE_MAX))), KEYS_STATUS_KEY_TOO_LARGE);
	IS(RUN(PUT(long_key(KEYS_KEY_DEPTH + 1, 1))), KEYS_STATUS_KEY_TOO_LARGE);
	OK(RUN(RANGE(long_key(KEYS_KEY_BYTES + 1, 1), "z", .flags = KEYS_RANGE_FLAG_LAST_CHANGE)));
	const char *unslashed = text(rig_text("k%s", long_key(KEYS_KEY_DEPTH, 1)));
	OK(RUN(PUT(unslashed)));
	OK(RUN(RANGE(unslashed, "z", .flags = KEYS_RANGE_FLAG_LAST_CHANGE)));
	IS(rig_create(
		   &rig, text(rig_text("/etcd%s=", long_key(KEYS_KEY_BYTES + 1, SIZE_MAX))), "", 0)
			.limit,
		COST_KEY_BYTES);
}

TEST(test_what_one_entry_does_is_bounded)
{
	struct keys_op puts[100];
	rig_go_alone(&rig);
	OK(GRANT(.id = 1));
	for (uint32_t i = 0; i < KEYS_LEASE_KEYS; i += countof(puts), rig_forget()) {
		for (uint32_t j = 0; j < countof(puts); j++)
			puts[j] = PUT(text(rig_text("/k/%06u", i + j)), .lease = 1);
		OK(outcome(rig_txn(
			&rig, (struct keys_txn){ .success = rig_ops(puts, countof(puts)) })));
	}
	IS(RUN(PUT("/k/more", .lease = 1)), KEYS_STATUS_LEASE_FULL);
	OK(RUN(PUT("/k/000000", .lease = 1), PUT("/k/more")));
	IS(RUN(DELETE("/k/", "/k0")), KEYS_STATUS_TOO_MANY_KEYS);
	IS(RUN(RANGE("/k/", "/k0", .limit = 1, .sort = KEYS_TARGET_VERSION)),
		KEYS_STATUS_TOO_MANY_KEYS);
	OK(RUN(RANGE("/k/", "/k0", .limit = 10),
		RANGE("/k/", "/k0", .flags = KEYS_RANGE_FLAG_COUNT_ONLY)));
	OK(rig_set_acl(&rig, "/etcd/k/more=", ALL_PERMS, "al").err);
	IS(RUN(RANGE("/k/", "/k0", .limit = 10)), KEYS_STATUS_TOO_MANY_KEYS);
	/* With two ACLs among a lease's keys, each attachment of an older entry looks at them all. */
	OK(RUN(DELETE("/k/000000", "/k/000002")));
	OK(rig_set_acl(&rig, "/etcd/k/000002=", ALL_PERMS, "al").err);
	rig.level = DISK_LEASE_CHECK_LEVEL - 1;
	IS(RUN(PUT("/k/000000", .lease = 1), PUT("/k/000001", .lease = 1)), ZK_OVER_LIMIT);
	rig.level = DISK_LEVEL;
	OK(RUN(PUT("/k/000000", .lease = 1), PUT("/k/000001", .lease = 1)));
	OK(revoke(1));
	IS(keyspace_count(rig_keyspace(&rig), SPAN("/", "0")), 1);
}

TEST(test_bytes_are_bounded)
{
	static char value[1 << 20];
	memset(value, 'v', sizeof value - 1);
	rig_go_alone(&rig);
	OK(RUN(PUT("/big", .value = S(value))));
	OK(outcome(rig_txn(&rig, (struct keys_txn){ .success = repeat(RANGE("/big", ""), 31) })));
	IS(outcome(rig_txn(&rig, (struct keys_txn){ .success = repeat(RANGE("/big", ""), 33) })),
		KEYS_STATUS_TOO_MANY_KEYS);
	/* Each of these keys could take 2 MiB of directories with it. */
	OK(GRANT(.id = 1));
	const char *deep = long_key(KEYS_KEY_BYTES - 2, KEYS_KEY_BYTES / KEYS_KEY_DEPTH);
	for (uint32_t i = 0; i < 16; i++)
		IS(RUN(PUT(text(rig_text("%s%02u", deep, i)), .lease = 1)),
			i < 15 ? KEYS_STATUS_OK : KEYS_STATUS_LEASE_FULL);
}

/* What a small request weighs in flight, beyond its body. */
static uint64_t small_price(struct rt_vec ops, uint32_t level)
{
	struct keys_space space = rig.space;
	space.flags |= KEYS_SPACE_FLAG_SMALL;
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	MAKE(&body, keys_txn_request, { space, { .failure = ops } });
	struct write_survey w = state_write_survey(
		WIRE_OP_PANDO_KEYS_WRITE, make_slice(&body), (struct rt_vec){ 0 }, 1u << 20, level);
	uint64_t price = w.in_flight - body.len;
	rt_buf_done(&body);
	return price;
}

TEST(test_a_small_write_is_charged_what_apply_allows_it)
{
	struct rt_vec gets = RIG_OPS(PUT("/a"), RANGE("/b", ""), RANGE("/c", ""), RANGE("/d", ""));
	struct rt_vec prefixes = RIG_OPS(DELETE("/a", "/b"), DELETE("/c", "/d"));
	ck_assert_uint_lt(small_price(gets, DISK_PRICE_LEVEL), 4u << 10);
	ck_assert_uint_lt(small_price(prefixes, DISK_PRICE_LEVEL), 16u << 10);
	ck_assert_uint_gt(small_price(gets, DISK_PRICE_LEVEL - 1), 256u << 10);
	ck_assert_uint_gt(small_price(prefixes, DISK_PRICE_LEVEL - 1), 64u << 10);
}

TEST(test_a_write_weighs_what_it_can_add)
{
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	const char *deep = long_key(KEYS_KEY_BYTES, KEYS_KEY_BYTES / KEYS_KEY_DEPTH);
	MAKE(&body, keys_txn_request, { rig.space, { .failure = RIG_OPS(PUT(deep)) } });
	struct write_survey w = state_write_survey(
		WIRE_OP_PANDO_KEYS_WRITE, make_slice(&body), (struct rt_vec){ 0 }, 1, DISK_LEVEL);
	ck_assert(w.decodes && w.memory > KEYS_KEY_BYTES * (KEYS_KEY_DEPTH / 2));
	ck_assert(state_write_survey(
		WIRE_OP_PANDO_KEYS_WRITE, make_slice(&body), (struct rt_vec){ 0 }, 0, DISK_LEVEL)
			.grows);
	rt_buf_clear(&body);
	MAKE(&body, keys_txn_request, { rig.space, { .success = RIG_OPS(DELETE("/a", "/b")) } });
	ck_assert(!state_write_survey(
		WIRE_OP_PANDO_KEYS_WRITE, make_slice(&body), (struct rt_vec){ 0 }, 0, DISK_LEVEL)
			.grows);
	rt_buf_done(&body);
}

/* --- access */

TEST(test_a_closed_root_was_its_first_writers)
{
	rig.space.flags = KEYS_SPACE_FLAG_CLOSED;
	IS(RUN(PUT("/a/b")), KEYS_STATUS_NO_OWNER);
	rig.level = KEYS_OWNER_LEVEL - 1;
	IS(RUN(PUT("/a/b")), ZK_NO_AUTH);
	rig_login(&rig, "al");
	OK(RUN(PUT("/a/b")));
	OK(GRANT(.id = 1));
	rig_login(&rig, "bo");
	IS(RUN(RANGE("/a/b", "")), ZK_NO_AUTH);
	IS(RUN(RANGE("/missing", "")), ZK_NO_AUTH);
	IS(RUN(DELETE("/missing", "")), ZK_NO_AUTH);
	IS(RUN(PUT("/a/c/d", .flags = KEYS_PUT_FLAG_KEEP_VALUE)), ZK_NO_AUTH);
	IS(GRANT(.id = 2), ZK_NO_AUTH);
	IS(renew(1), ZK_NO_AUTH);
	IS(revoke(1), ZK_NO_AUTH);
	IS(outcome(rig_compact(&rig, 1)), ZK_NO_AUTH);
	IS(outcome(rig_open(&rig, 0)), ZK_NO_AUTH);
	rig_login(&rig, "al");
	OK(rig_set_acl(&rig, "/etcd", WIRE_PERM_READ, "al").err);
	IS(RUN(PUT("/a/b")), KEYS_STATUS_ROOT_OPEN);
}

TEST(test_nothing_reveals_an_unreadable_key)
{
	OK(RUN(PUT("/a/1"), PUT("/a/2"), PUT("/b/1"), PUT("/c/1")));
	OK(rig_set_acl(&rig, "/etcd/a/2=", WIRE_PERM_WRITE, "al").err);
	OK(rig_set_acl(&rig, "/etcd/b", 0, "al").err);
	OK(RUN(RANGE("/a/", "/a/2"), RANGE("/b/1", ""), RANGE("/c", "/d"), PUT("/a/2")));
	IS(RUN(RANGE("/a/", "/a0", .flags = KEYS_RANGE_FLAG_COUNT_ONLY)), ZK_NO_AUTH);
	ck_assert(rt_slice_is(rig.fb.entries[0].failed_path, "/etcd/a"));
	IS(RUN(PUT("/a/2", .flags = KEYS_PUT_FLAG_PREVIOUS)), ZK_NO_AUTH);
	IS(RUN(DELETE("/a/2", "", .previous = true)), ZK_NO_AUTH);
	/* An empty end of a closed directory would tell where its keys stop. */
	IS(RUN(RANGE("/b/9", "/d")), ZK_NO_AUTH);
	struct keys_compare is_false = { SPAN("/a/1", ""), KEYS_TARGET_VERSION,
		WIRE_COMPARE_RELATION_LESS, 0, S("") };
	struct keys_compare closed = is_false;
	closed.span.key = S("/a/2");
	IS(RUN(NEST(.compares = RIG_COMPARES(is_false, closed))), ZK_NO_AUTH);
	IS(RUN(DELETE("/", "0")), ZK_NO_AUTH);
	ck_assert(exists("/etcd/a/1="));
	rig_login(&rig, "al");
	OK(RUN(PUT("/b/new/key"), RANGE("/", "0")));
	rig_login(&rig, NULL);
	IS(RUN(RANGE("/b/new/key", "")), ZK_NO_AUTH);
}

TEST(test_a_lease_deletes_only_for_those_who_may)
{
	OK(GRANT(.id = 1));
	OK(GRANT(.id = 2));
	OK(RUN(PUT("/a/leased", .lease = 1), PUT("/a/plain")));
	OK(rig_set_acl(&rig, "/etcd/a", ALL_PERMS & ~WIRE_PERM_DELETE, "al").err);
	IS(revoke(1), ZK_NO_AUTH);
	IS(RUN(PUT("/a/plain", .lease = 2)), ZK_NO_AUTH);
	OK(RUN(PUT("/a/leased", .lease = 1), PUT("/a/new", .lease = 2)));
	OK(rig_set_acl(&rig, "/etcd/%leases/0000000000000002", WIRE_PERM_READ, "al").err);
	IS(RUN(PUT("/b", .lease = 2)), ZK_NO_AUTH);
	rig_login(&rig, "al");
	OK(revoke(1));
	IS(rig.fb.entries[0].cause, WIRE_CAUSE_LEASE_REVOKED);
}

static void set_policy(const char *policy)
{
	struct rt_buf body;
	struct make_list acl;
	rt_buf_init(&body, SIZE_MAX);
	make_list_init(&acl);
	make_acl(&acl, ALL_PERMS, S(POLICY_SUPER), S(""));
	MAKE(&body, wire_create_request, { S(POLICY_PATH), S(policy), make_vec(&acl), 0 });
	rig_login(&rig, POLICY_SUPER);
	OK(rig_request(&rig, WIRE_OP_CREATE, make_slice(&body)).err);
	rt_buf_done(&acl.bytes);
	rt_buf_done(&body);
}

TEST(test_roles_cover_prefixes)
{
	OK(outcome(rig_open(&rig, 0)));
	set_policy(
		"mode enforce\nbind app digest:al:" RIG_HASH "\ngrant app rwcd /etcd/team/app\n");
	rig_login(&rig, "al");
	OK(GRANT(.id = 1));
	OK(RUN(PUT("/team/app/a/b", .lease = 1), RANGE("/team/app/", "/team/app0")));
	IS(RUN(PUT("/team/app")), ZK_NO_AUTH);
	IS(RUN(RANGE("/team/app", "/team/apq")), ZK_NO_AUTH);
	IS(RUN(DELETE("/team/", "/team0")), ZK_NO_AUTH);
	IS(outcome(rig_compact(&rig, 1)), ZK_NO_AUTH);
	OK(revoke(1));
	ck_assert(!exists("/etcd/team"));
	rig_login(&rig, "bo");
	IS(GRANT(.id = 1), ZK_NO_AUTH);
}

/* --- other protocols */

static void refused(struct rig_reply reply, enum cost_limit reason)
{
	IS(reply.err, ZK_BAD_ARGUMENTS);
	IS(reply.limit, reason);
}

static void add_part(struct rt_buf *multi, int32_t op)
{
	MAKE(multi, wire_multi_header, { op, op < 0, -1 });
}

/* Frees the buffer. */
static struct rig_reply run_multi(struct rt_buf *multi)
{
	add_part(multi, -1);
	struct rig_reply reply = rig_request(&rig, WIRE_OP_MULTI, make_slice(multi));
	rt_buf_done(multi);
	return reply;
}

TEST(test_other_protocols_write_only_keys)
{
	const char *lease = "/etcd/%leases/0000000000000001";
	refused(rig_create(&rig, KEYSPACES_PATH, "", 0), COST_KEY_RESERVED);
	OK(GRANT(.id = 1));
	OK(RUN(PUT("/a/b", .lease = 1)));
	refused(rig_create(&rig, "/etcd/100%=", "", 0), COST_KEY_NAME);
	refused(rig_create(&rig, "/etcd/%61=", "", 0), COST_KEY_NAME);
	refused(rig_create(&rig, "/etcd/%delays", "", 0), COST_KEY_NAME);
	refused(rig_create(&rig, "/etcd/c=", "", WIRE_CREATE_MODE_EPHEMERAL), COST_KEY_MODE);
	refused(rig_create(&rig, "/etcd/c", "", WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL),
		COST_KEY_MODE);
	refused(rig_create(&rig, "/etcd/c", "", WIRE_CREATE_MODE_CONTAINER), COST_KEY_MODE);
	refused(rig_create(&rig, "/etcd/a/b=/c=", "", 0), COST_KEY_CHILD);
	refused(rig_create(&rig, "/etcd/c", "data", 0), COST_KEY_DIRECTORY_DATA);
	refused(rig_set(&rig, "/etcd/a", "data"), COST_KEY_DIRECTORY_DATA);
	refused(rig_create(&rig, "/etcd/%leases/x", "", 0), COST_KEY_RESERVED);
	refused(rig_set(&rig, lease, ""), COST_KEY_RESERVED);
	refused(rig_delete(&rig, lease), COST_KEY_RESERVED);
	refused(rig_delete(&rig, "/etcd"), COST_KEY_RESERVED);
	rig_login(&rig, POLICY_SUPER);
	refused(rig_delete(&rig, KEYSPACES_PATH "/0"), COST_KEY_RESERVED);
	refused(rig_set_acl(&rig, KEYSPACES_PATH, ALL_PERMS, NULL), COST_KEY_RESERVED);
	struct rt_buf multi;
	rt_buf_init(&multi, SIZE_MAX);
	add_part(&multi, WIRE_OP_PANDO_RAISE);
	MAKE(&multi, wire_raise_request, { S("/etcd/a/b="), 5, 0, 5 });
	refused(run_multi(&multi), COST_KEY_COUNTERS);
}

TEST(test_a_multi_is_rolled_back_in_the_index_too)
{
	OK(GRANT(.id = 1));
	OK(RUN(PUT("/a/b", .lease = 1), PUT("/a/c/d")));
	int64_t before = revision();
	struct rt_buf multi;
	struct make_list acl;
	rt_buf_init(&multi, SIZE_MAX);
	make_list_init(&acl);
	make_acl(&acl, ALL_PERMS - 1, S("world"), S("anyone"));
	add_part(&multi, WIRE_OP_PANDO_IF);
	MAKE(&multi, wire_if_request, { .then_count = 4 });
	add_part(&multi, WIRE_OP_SET_ACL);
	MAKE(&multi, wire_set_acl_request, { S("/etcd/a/b="), make_vec(&acl), -1 });
	add_part(&multi, WIRE_OP_REMOVE_RECURSIVE);
	MAKE(&multi, wire_remove_recursive_request, { S("/etcd/a/c"), 10 });
	add_part(&multi, WIRE_OP_SET_ACL);
	MAKE(&multi, wire_set_acl_request, { S("/etcd/a"), make_vec(&acl), -1 });
	add_part(&multi, WIRE_OP_DELETE);
	MAKE(&multi, wire_delete_request, { S("/missing"), -1 });
	IS(run_multi(&multi).err, ZK_NO_NODE);
	rt_buf_done(&acl.bytes);
	IS(revision(), before);
	OK(RUN(RANGE("/", "0")));
}

static struct rig_reply write_with(
	const char *path, const char *named, int64_t owner, uint64_t flags)
{
	struct rt_buf multi;
	rt_buf_init(&multi, SIZE_MAX);
	add_part(&multi, exists(path) ? WIRE_OP_SET_DATA : WIRE_OP_CREATE);
	if (exists(path))
		MAKE(&multi, wire_set_data_request, { S(path), S("v"), -1 });
	else
		MAKE(&multi, wire_create_request, { S(path), S("v"), make_open_acl(), 0 });
	add_part(&multi, WIRE_OP_PANDO_KEYS_ATTRIBUTES);
	MAKE(&multi, keys_attributes_request, { S(named), owner, flags });
	return run_multi(&multi);
}

TEST(test_the_default_acl_opens_nothing)
{
	rig_login(&rig, "al");
	OK(RUN(PUT("/first")));
	OK(rig_set_acl(&rig, "/etcd", 0, "al").err);
	OK(rig_create(&rig, "/etcd/d", "", 0).err);
	OK(rig_create(&rig, "/etcd/k=", "v", 0).err);
	OK(RUN(PUT("/d/later")));
	OK(write_with("/etcd/meant=", "/etcd/meant=", 0, 0).err);
	rig_reload(&rig);
	rig_login(&rig, NULL);
	IS(RUN(RANGE("/k", "")), ZK_NO_AUTH);
	IS(RUN(RANGE("/d/later", "")), ZK_NO_AUTH);
	OK(RUN(RANGE("/meant", "")));
}

TEST_CASE("consul", .setup = begin_consul, .teardown = end);

TEST(test_attributes_complete_the_write_before_them)
{
	const char *a = "/consul/a=", *b = "/consul/b=";
	OK(GRANT(.id = 1));
	OK(GRANT(.id = 2));
	OK(RUN(PUT("a", .lease = 1, .flags = KEYS_PUT_FLAG_ACQUIRE),
		PUT("b", .lease = 2, .flags = KEYS_PUT_FLAG_ACQUIRE)));
	int64_t first = stat_of(a).owner, second = stat_of(b).owner;
	OK(rig_delete(&rig, a).err);
	OK(write_with(a, a, first, UINT64_MAX).err);
	struct keys_pair pair = pair_of("a");
	ck_assert(pair.lease == 1 && pair.user_flags == UINT64_MAX && pair.version == 1 &&
		  pair.lock_index == 1);
	struct base_stat stat = stat_of(a);
	ck_assert(stat.pzxid == stat.czxid && stat.cversion == 0);
	refused(write_with(a, a, second, 0), COST_KEY_NO_LEASE);
	OK(write_with(b, b, 0, 3).err);
	ck_assert(pair_of("b").lease == 0 && pair_of("b").user_flags == 3);
	OK(revoke(2));
	refused(write_with(b, b, second, 0), COST_KEY_NO_LEASE);
	refused(write_with("/plain", "/plain", 0, 0), COST_KEY_ATTRIBUTES);
	IS(write_with(a, b, 0, 0).err, ZK_MARSHALLING_ERROR);
}

TEST_CASE("etcd", .setup = begin_etcd, .teardown = end);

/* They exempt a write from jute.maxbuffer, and a sequential create makes a sibling of the path that it names. */
TEST(test_attributes_follow_no_write_outside_the_keyspace)
{
	OK(RUN(PUT("/a/b")));
	for (int is_root = 0; is_root < 2; is_root++) {
		struct rt_slice path = S(is_root ? "/etcd" : "/etcd/a");
		struct rt_buf multi;
		rt_buf_init(&multi, SIZE_MAX);
		add_part(&multi, WIRE_OP_CREATE);
		MAKE(&multi, wire_create_request,
			{ path, S("v"), make_open_acl(), WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL });
		add_part(&multi, WIRE_OP_PANDO_KEYS_ATTRIBUTES);
		MAKE(&multi, keys_attributes_request, { path, WIRE_OWNER_KEPT, 0 });
		refused(run_multi(&multi), is_root ? COST_KEY_ATTRIBUTES : COST_KEY_MODE);
	}
}

/* --- leases */

TEST(test_a_lease_is_for_those_who_may_write_its_keys)
{
	OK(GRANT(.id = 1));
	set_policy("mode enforce\n"
		   "bind ac digest:al:" RIG_HASH "\n"
		   "bind b digest:al:" RIG_HASH "\n"
		   "bind b digest:bo:" RIG_HASH "\n"
		   "bind ac digest:cy:" RIG_HASH "\n"
		   "grant ac rwcd /etcd/a\ngrant ac rwcd /etcd/c\ngrant b rwcd /etcd/b\n");
	rig_login(&rig, "al");
	OK(RUN(PUT("/a/1", .lease = 1), PUT("/a/2", .lease = 1), PUT("/a/3", .lease = 1)));
	rig_login(&rig, "bo");
	IS(renew(1), ZK_NO_AUTH);
	IS(RUN(PUT("/b/1", .lease = 1)), ZK_NO_AUTH);
	OK(RUN(PUT("/b/1")));
	IS(write_with("/etcd/b/1=", "/etcd/b/1=", stat_of("/etcd/a/1=").owner, 0).err, ZK_NO_AUTH);
	rig_login(&rig, "al");
	OK(RUN(PUT("/b/1", .lease = 1)));
	rig_login(&rig, "cy");
	IS(RUN(PUT("/c/1", .lease = 1)), ZK_NO_AUTH); /* for the last key */
	rig_login(&rig, "al");
	OK(RUN(PUT("/c/1", .lease = 1), PUT("/c/2", .lease = 1)));
	OK(renew(1));
	rig_login(&rig, "cy");
	IS(RUN(PUT("/c/3", .lease = 1)), ZK_NO_AUTH); /* for one in the middle */
	rig_login(&rig, "al");
	OK(revoke(1));
}

TEST(test_a_lease_follows_the_acls_of_its_keys)
{
	OK(GRANT(.id = 1));
	OK(RUN(PUT("/1", .lease = 1), PUT("/2", .lease = 1), PUT("/3", .lease = 1)));
	OK(rig_set_acl(&rig, "/etcd/2=", WIRE_PERM_READ, "al").err);
	IS(RUN(PUT("/4", .lease = 1)), ZK_NO_AUTH);
	OK(RUN(DELETE("/1", "")));
	IS(renew(1), ZK_NO_AUTH);
	rig_login(&rig, "al");
	OK(RUN(PUT("/4", .lease = 1)));
	OK(renew(1));
}

TEST(test_a_grant_is_checked)
{
	IS(GRANT(.ttl_ms = KEYS_LEASE_TTL_MS + 1), KEYS_STATUS_TTL_TOO_LARGE);
	IS(GRANT(.ttl_ms = -1), ZK_BAD_ARGUMENTS);
	IS(GRANT(.lock_delay_ms = 1), ZK_BAD_ARGUMENTS);
	IS(GRANT(.note = S(long_key(KEYS_LEASE_NOTE_BYTES + 1, 1))), ZK_BAD_ARGUMENTS);
	OK(GRANT(.id = -1));
	struct rig_reply reply =
		rig_grant(&rig, (struct keys_lease){ .ttl_ms = 9000, .note = S("note") });
	struct rt_reader r = rt_reader_of(reply.body.p, reply.body.len);
	struct keys_lease_state granted;
	OK(keys_lease_state_decode(&r, &granted));
	ck_assert(granted.lease.id > 0 && granted.remaining_ms == 9000 &&
		  granted.revision == rig.zxid);
	rig_reload(&rig);
	const struct keyspace *ks = rig_keyspace(&rig);
	struct keys_lease_state later = keyspace_lease_state(
		ks, keyspace_lease_node(ks, granted.lease.id), rig.time_ms + 2000);
	ck_assert(later.remaining_ms == 7000 && rt_slice_is(later.lease.note, "note"));
}

TEST(test_readers_have_a_share_of_the_leases)
{
	OK(GRANT(.id = -1));
	OK(rig_set_acl(&rig, "/etcd/%leases", WIRE_PERM_READ, "al").err);
	OK(GRANT(.id = 1));
	rig_reload(&rig);
	rig_go_alone(&rig);
	for (int64_t id = 2; id <= KEYS_READER_LEASES; id++)
		OK(GRANT(.id = id));
	IS(GRANT(.id = 0), KEYS_STATUS_TOO_MANY_LEASES);
	rig_login(&rig, "al");
	OK(GRANT(.id = -2));
	rig_login(&rig, NULL);
	IS(revoke(-2), ZK_NO_AUTH);
	OK(revoke(1));
	OK(GRANT(.id = 0));
}

TEST(test_a_lease_never_ends_early)
{
	struct disk_entry_lease_expire first, second;
	OK(GRANT(.id = 2));
	OK(GRANT(.id = 1, .ttl_ms = 1000));
	OK(RUN(PUT("/a", .lease = 1)));
	state_start_leases(rig.state, 100);
	ck_assert(!state_next_lease_expiry(rig.state, 1100, &first));
	state_suspend_leases(rig.state);
	ck_assert(!state_next_lease_expiry(rig.state, 2000, &first));
	IS(state_lease_deadline_ms(rig.state), 3001);
	ck_assert(state_next_lease_expiry(rig.state, 3001, &first));
	ck_assert(!state_next_lease_expiry(rig.state, 3002, &second));
	/* A renewal was on its way. It is no change to anybody. */
	OK(renew(1));
	IS(rig.fb.entries[0].change_count, 0);
	rig_expire(&rig, &first);
	ck_assert(exists("/etcd/a=") && !state_next_lease_expiry(rig.state, 9000, &second));
	ck_assert(state_next_lease_expiry(rig.state, 10001, &second));
	ck_assert(state_next_lease_expiry(rig.state, 20000, &second)); /* the first was lost */
	rig_expire(&rig, &second);
	ck_assert(!exists("/etcd/a=") && rig.fb.entries[0].cause == WIRE_CAUSE_LEASE_EXPIRED);
	IS(state_lease_deadline_ms(rig.state), INT64_MAX);
}

TEST_CASE("consul", .setup = begin_consul, .teardown = end);

TEST(test_a_lock_delay_is_collected)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	OK(GRANT(.id = 1, .releases = true, .lock_delay_ms = 500));
	OK(RUN(PUT("a/b", .lease = 1, .flags = KEYS_PUT_FLAG_ACQUIRE)));
	OK(revoke(1));
	IS(state_next_due(rig.state, rig.time_ms + 499, 0, &path), 0);
	ck_assert_int_ne(state_next_due(rig.state, rig.time_ms + 500, 0, &path), 0);
	ck_assert(rt_slice_is(make_slice(&path), "/consul/%delays/a%2Fb="));
	rt_buf_done(&path);
}

/* --- rows */

static int corruption;

static void corrupt(struct disk_nodes *row)
{
	static const char *const names[] = { "k=", "k=", "k=", "k=", "d", "d", "consul", "consul",
		"%leases", "%delays", "0000000000000001", "0000000000000001", "0", "0", "k=" };
	if (!rt_slice_is(row->name, names[corruption]))
		return;
	row->created += corruption == 0 || corruption == 11 || corruption == 13;
	row->ttl_ms += corruption == 1 || corruption == 5;
	row->owner += corruption == 2 || corruption == 4 || corruption == 6;
	row->name = corruption == 3 || corruption == 7 ? S("%6B=") : row->name;
	row->id = corruption == 8 || corruption == 9 ? 0 : row->id;
	row->data.len -= corruption == 10 || corruption == 12;
	row->parent = corruption == 14 ? row->id - 2 : row->parent;
}

TEST(test_corrupt_rows_are_refused)
{
	OK(GRANT(.id = 1));
	OK(RUN(PUT("d/k", .lease = 1, .flags = KEYS_PUT_FLAG_ACQUIRE)));
	for (corruption = 0; corruption <= 14; corruption++)
		ck_assert_msg(rig_load(&rig, corrupt) == NULL, "corruption %d", corruption);
}

/* --- the collector */

TEST_CASE("etcd", .setup = begin_etcd, .teardown = end);

TEST(test_a_sort_with_a_limit_needs_little_memory)
{
	struct keys_range q = {
		.limit = 2, .sort = KEYS_TARGET_MOD_REVISION, .flags = KEYS_RANGE_FLAG_DESCENDING
	};
	struct range_collector few, all;
	range_collector_init(&few, &q, 500);
	q.limit = 0;
	range_collector_init(&all, &q, 500);
	for (uint32_t i = 0; i < 1000; i++) {
		struct keys_pair pair = { .key = rig_text("%04u", i), .mod_revision = i % 100 };
		ASSERT(range_collector_add(&few, &pair) && few.pairs.len < 1100);
		ASSERT(range_collector_add(&all, &pair) == (i < 8));
	}
	struct rt_reader r = rt_reader_of_vec(range_collector_finish(&few));
	struct keys_pair first, second;
	OK(keys_pair_decode(&r, &first));
	OK(keys_pair_decode(&r, &second));
	ck_assert(rt_slice_is(first.key, "0099") && rt_slice_is(second.key, "0199"));
	ck_assert(few.more && !few.too_large && rt_left(&r) == 0 && all.too_large);
	range_collector_done(&few);
	range_collector_done(&all);
}
