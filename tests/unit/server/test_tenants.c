/* The limits of roles, through two whole shards and apply. One rule a test. */
#include <stdcountof.h>

#include "tests/unit/server/one_server.h"

#define HASH ":AAAAAAAAAAAAAAAAAAAAAAAAAAA="
#define ANN "ann" HASH
#define SUPER "super:x"
#define ROLES "grant all rwcda /\nbind all world:anyone\ngrant app r /\nbind app digest:" ANN "\n"
#define ENFORCE "mode enforce\n" ROLES

static struct zk_client *clients[16], *root;
static uint32_t client_count;

/* The replies that have come, which must all be good. Those to pings are counted apart. */
static uint32_t pongs;
static uint32_t replies(struct zk_client *c)
{
	uint32_t count = 0;
	for (struct zk_reply m; zk_next(c, &m);) {
		ck_assert_int_eq(m.err, ZK_OK);
		pongs += m.xid == WIRE_XID_PING;
		count += !m.event && m.xid != WIRE_XID_PING;
	}
	return count;
}

static int32_t last_error(struct zk_client *c)
{
	int32_t err = ZK_CONNECTION_LOSS;
	inproc_settle(p);
	for (struct zk_reply m; zk_next(c, &m);)
		err = m.err;
	return err;
}

static struct zk_client *client_with(const char *id, bool extended)
{
	struct zk_client *c = zk_new(p, client_count % 2);
	clients[client_count++] = c;
	c->extended = extended;
	zk_open(c);
	if (id != NULL)
		zk_auth(c, "digest", id);
	last_error(c);
	return c;
}

static struct zk_client *client(const char *id) { return client_with(id, false); }

static bool is_served(struct zk_client *c)
{
	if (c->link->conn != NULL)
		zk_exists(c, "/", false);
	return last_error(c) == ZK_OK;
}

static void come_back(struct zk_client *c, uint32_t shard, const char *id)
{
	zk_reconnect(c, p, shard);
	zk_attach(c, c);
	zk_auth(c, "digest", id);
	ck_assert_int_eq(last_error(c), ZK_OK);
}

static int32_t write_policy(const char *text)
{
	if (state_policy(node_state(p->node)) != NULL) {
		zk_set(root, POLICY_PATH, text);
		return last_error(root);
	}
	struct make_list acl;
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	make_list_init(&acl);
	make_acl(&acl, 31, rt_slice_str("super"), rt_slice_str(""));
	MAKE(&body, wire_create_request,
		{ rt_slice_str(POLICY_PATH), rt_slice_str(text), make_vec(&acl), 0 });
	zk_send(root, WIRE_OP_CREATE, make_slice(&body));
	rt_buf_done(&acl.bytes);
	rt_buf_done(&body);
	return last_error(root);
}

static void policy(const char *text) { ck_assert_int_eq(write_policy(text), ZK_OK); }

/* Of the first role with limits. */
static struct tenant_usage usage(void)
{
	struct tenant_usage first;
	struct rt_buf all;
	rt_buf_init(&all, SIZE_MAX);
	tenants_report(p->tenants, &all);
	ck_assert_uint_ge(all.len, sizeof first);
	memcpy(&first, all.p, sizeof first);
	rt_buf_done(&all);
	return first;
}

static uint64_t sessions_in_the_log(void)
{
	struct state_counts counts;
	state_counts(node_state(p->node), &counts);
	return counts.sessions;
}

static void set_up(void)
{
	begin();
	client_count = pongs = 0;
	root = client(SUPER);
}

static void tear_down(void)
{
	while (client_count > 0)
		zk_free(clients[--client_count]);
	end();
}

/* ---- the policy ---- */

TEST_CASE("tenants", .setup = set_up, .teardown = tear_down);

TEST(test_bad_limits_are_no_policy)
{
	static const char *const lines[] = { "limit app sessions", "limit app sessions 0",
		"limit app sessions -1", "limit app sessions 1k", "limit app sessions 1 ",
		"limit app sessions 1000000000001", "limit app sessions 18446744073709551617",
		"limit app nodes 1", "limit a/b sessions 1", "limit",
		"limit app watches 1\nlimit app watches 1" };
	char text[200];
	for (size_t i = 0; i < countof(lines); i++) {
		snprintf(text, sizeof text, "mode off\n%s\n", lines[i]);
		ck_assert_msg(write_policy(text) == ZK_BAD_ARGUMENTS, "%s", lines[i]);
	}
}

TEST(test_limits_wait_for_their_feature_version)
{
	p->config.level_max = POLICY_LIMITS_LEVEL - 1;
	config = p->config;
	tear_down();
	p = inproc_new(&config);
	root = client(SUPER);
	for (int exists = 0; exists < 2; exists++) {
		ck_assert_int_eq(write_policy(ENFORCE "limit app sessions 1\n"), ZK_BAD_ARGUMENTS);
		policy(ENFORCE);
	}
}

TEST(test_dry_run_only_counts)
{
	policy("mode dry-run\n" ROLES
	       "limit app sessions 1\nlimit app watches 1\nlimit app requests 1\n");
	for (int i = 0; i < 2; i++) {
		struct zk_client *c = client(ANN);
		zk_get(c, "/", true);
		ck_assert_int_eq(last_error(c), ZK_OK);
	}
	struct tenant_usage u = usage();
	ck_assert(u.sessions == 2 && u.watches == 2 && u.requests == 2 && u.delay_ms == 0);
	ck_assert(u.refused_sessions == 1 && u.refused_watches == 1 && u.delayed_requests == 1);
}

/* ---- sessions ---- */

TEST(test_session_above_the_limit_ends_at_its_login, .to = 2)
{
	policy(ENFORCE "limit app sessions 2\n");
	struct zk_client *a = client(ANN), *b = client_with(ANN, true), *c = client_with(ANN, _i);
	ck_assert(is_served(a) && is_served(b) && !is_served(c) && is_served(client(NULL)));
	ck_assert_uint_eq(sessions_in_the_log(), 4);
	ck_assert(usage().sessions == 2 && usage().refused_sessions == 1);
	zk_close(a);
	inproc_settle(p);
	ck_assert(is_served(client(ANN)));
}

/* Told any earlier, it would attach at another member before its session has ended. */
TEST(test_refused_client_is_disconnected_only_after_its_session_has_ended, .to = 2)
{
	policy(_i ? ENFORCE "limit all sessions 1\n" : ENFORCE "limit app sessions 1\n");
	ck_assert(is_served(client(ANN)));
	struct zk_client *c = client(NULL);
	zk_auth(c, "digest", ANN);
	zk_create(c, "/never", "", 0);
	while (inproc_io(p, c->link->shard))
		;
	ck_assert_ptr_nonnull(c->link->conn);
	inproc_settle(p);
	ck_assert_ptr_null(c->link->conn);
	ck_assert(sessions_in_the_log() == 2 && usage().sessions == 1);
	zk_exists(root, "/never", false);
	ck_assert_int_eq(last_error(root), ZK_NO_NODE);
}

TEST(test_session_counts_without_a_connection_until_it_expires)
{
	policy(ENFORCE "limit app sessions 1\n");
	struct zk_client *a = client(ANN);
	inproc_hang_up(a->link);
	ck_assert(!is_served(client(ANN)));
	inproc_live(p, 2 * (int64_t)a->timeout_ms);
	ck_assert(is_served(client(ANN)));
}

TEST(test_sessions_that_exist_are_counted_once_and_never_refused)
{
	struct zk_client *a = client(ANN), *b = client(ANN), *writer = client(NULL);
	zk_set(writer, "/", "may be a lock");
	policy(ENFORCE "limit app sessions 1\n");
	for (uint32_t shard = 0; shard < 2; shard++)
		come_back(a, shard, ANN);
	zk_auth(writer, "digest", ANN);
	ck_assert(is_served(a) && is_served(b) && is_served(writer));
	ck_assert_uint_eq(usage().sessions, 3);
}

TEST(test_super_user_gets_in_when_everybody_is_at_the_limit)
{
	policy(ENFORCE "limit all sessions 1\nlimit all requests 1\n");
	ck_assert(is_served(client(NULL)));
	ck_assert(!is_served(client(NULL)) && !is_served(client(ANN)));
	inproc_hang_up(client(NULL)->link);
	struct zk_client *admin = client(SUPER);
	for (int i = 0; i < 5; i++)
		ck_assert(is_served(admin));
	ck_assert_uint_eq(sessions_in_the_log(), 3);
	ck_assert_uint_eq(usage().sessions, 1);
}

/* ---- watches ---- */

TEST(test_watches_are_shared_and_come_back_when_they_fire)
{
	policy(ENFORCE "limit app watches 2\n");
	struct zk_client *a = client(ANN), *b = client(ANN);
	zk_get(a, "/", true);
	zk_get(a, "/", true);
	ck_assert_int_eq(last_error(a), ZK_OK);
	zk_children(b, "/", true);
	ck_assert_int_eq(last_error(b), ZK_OK);
	zk_exists(b, "/new", true);
	ck_assert_int_eq(last_error(b), ZK_SYSTEM_ERROR);
	zk_set(root, "/", "fires");
	inproc_settle(p);
	zk_exists(b, "/new", true);
	ck_assert_int_eq(last_error(b), ZK_NO_NODE);
	inproc_hang_up(b->link);
	ck_assert(usage().watches == 0 && usage().refused_watches == 1);
}

TEST(test_client_that_reconnects_keeps_its_watches)
{
	policy(ENFORCE "limit app watches 1\n");
	struct zk_client *a = client(ANN), *b = client(ANN);
	zk_get(a, "/", true);
	come_back(b, 0, ANN);
	struct rt_buf body;
	rt_buf_init(&body, 100);
	rt_buf_put(&body, "\0\0\0\0\0\0\0\0\0\0\0\0", 12); /* the zxid, and no data watches */
	put_paths(&body, "/missing");
	rt_buf_put(&body, "\0\0\0\0", 4);
	zk_send(b, WIRE_OP_SET_WATCHES, make_slice(&body));
	rt_buf_done(&body);
	ck_assert_int_eq(last_error(b), ZK_OK);
	ck_assert_uint_eq(usage().watches, 2);
}

/* ---- rates ---- */

static void wait_ms(int64_t ms)
{
	for (; ms > 0; ms -= 5) {
		inproc_advance(p, 5);
		inproc_settle(p);
	}
}

TEST(test_rate_is_shared_evenly_across_shards)
{
	policy(ENFORCE "limit app requests 100\n");
	struct zk_client *c[3] = { client(ANN), client(ANN), client(ANN) };
	for (int i = 0; i < 3000; i++)
		zk_exists(c[i % 3], "/", false);
	inproc_settle(p);
	ck_assert_uint_eq(replies(c[0]) + replies(c[1]) + replies(c[2]), 100);
	ck_assert_uint_eq(usage().held_connections, 3);
	ck_assert(is_served(client(NULL)));
	wait_ms(3000);
	for (int i = 0; i < 3; i++) {
		uint32_t count = replies(c[i]);
		ck_assert_msg(count >= 99 && count <= 101, "%u replies", count);
	}
}

TEST(test_only_writes_wait_for_written_bytes, .to = 2)
{
	policy(ENFORCE "limit app write-bytes 100000\n");
	struct zk_client *writer = client_with(ANN, _i), *reader = client(ANN);
	for (int i = 0; i < 50; i++)
		zk_set(writer, "/", big(10000));
	wait_ms(2000);
	uint32_t count = replies(writer);
	ck_assert_msg(count >= 29 && count <= 31, "%u replies", count);
	ck_assert(is_served(reader));
}

/* The client sends nothing meanwhile, as kazoo does while replies keep coming. */
TEST(test_held_connection_is_answered_within_a_third_and_keeps_its_session, .to = 2)
{
	enum { WRITES = 14, GRACE_MS = 900 };
	policy(ENFORCE "limit app write-bytes 1\n");
	struct zk_client *c = client_with(ANN, _i);
	if (_i) {
		uint8_t grace[4];
		rt_store32(grace, GRACE_MS);
		zk_send(c, WIRE_OP_PING, rt_slice_of(grace, sizeof grace));
		ck_assert_int_eq(last_error(c), ZK_OK);
	}
	for (int i = 0; i < WRITES; i++)
		zk_set(c, "/", big(1000));
	int64_t third_ms = (_i ? GRACE_MS : c->timeout_ms) / 3, last_ms = p->now_ms;
	for (uint32_t count = 0; count < WRITES;) {
		inproc_live(p, 20);
		uint32_t got = replies(c);
		ck_assert_uint_le(got, 1);
		ck_assert_int_le(p->now_ms - last_ms, third_ms);
		last_ms = got > 0 ? p->now_ms : last_ms;
		count += got;
	}
	inproc_live(p, c->timeout_ms - 100);
	ck_assert(is_served(c));
}

TEST(test_pings_overtake_unless_the_client_is_libpando, .to = 2)
{
	policy(ENFORCE "limit app requests 1\n");
	struct zk_client *c = client_with(ANN, _i);
	for (int i = 0; i < 6; i++) {
		zk_set(c, "/", big(50000));
		zk_ping(c);
	}
	inproc_settle(p);
	ck_assert_uint_eq(replies(c), 1);
	ck_assert_uint_eq(pongs, _i ? 1 : 6);
	wait_ms(5000);
	ck_assert_uint_eq(replies(c), 5);
	ck_assert_uint_eq(pongs, 6);
}

TEST(test_lifting_a_limit_releases_at_once, .to = 3)
{
	static const char *const lifted[] = { ENFORCE, ENFORCE "limit app requests 1000\n",
		"mode off\n" ROLES "limit app requests 1\n" };
	policy(ENFORCE "limit app requests 1\n");
	struct zk_client *c = client(ANN);
	for (int i = 0; i < 100; i++)
		zk_get(c, "/", true);
	inproc_settle(p);
	ck_assert_uint_eq(replies(c), 1);
	policy(lifted[_i]);
	ck_assert_uint_eq(replies(c), 99);
}

TEST(test_limits_bind_a_writer_after_a_restart)
{
	policy(ENFORCE "limit app requests 2\n");
	inproc_restart(p);
	inproc_settle(p);
	struct zk_client *c = client(ANN);
	for (int i = 0; i < 10; i++)
		zk_set(c, "/", "x");
	inproc_settle(p);
	ck_assert_uint_eq(replies(c), 2);
}
