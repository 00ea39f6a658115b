/* Access by prefix through whole shards and apply: one rule a test, then random policies against a naive model. */
#include <stdcountof.h>

#include "tests/unit/server/one_server.h"

#define HASH ":AAAAAAAAAAAAAAAAAAAAAAAAAAA="
#define ANN "ann" HASH
#define BOB "bob" HASH
#define SUPER "super:x"
#define BIND_ANN "bind app digest:" ANN "\n"
#define ENFORCE "mode enforce\n" BIND_ANN
#define TENANT ENFORCE "grant app rwcda /t/app\n"

static struct zk_client *clients[16];
static size_t client_count;
static struct zk_client *root, *ann;
static struct rt_buf body, events;
static struct zk_reply last;

/* Settles, and returns the code of the client's last reply. Its events are left in `events`, as "TYPE PATH;". */
static int32_t answer(struct zk_client *c)
{
	struct zk_reply m;
	inproc_settle(p);
	last = (struct zk_reply){ .err = ZK_CONNECTION_LOSS };
	rt_buf_clear(&events);
	while (zk_next(c, &m)) {
		if (m.event)
			rt_buf_fmt(&events, "%s %.*s;", wire_event_name(m.watch.type),
				(int)m.watch.path.len, (const char *)m.watch.path.p);
		else
			last = m;
	}
	rt_buf_char(&events, '\0');
	return last.err;
}

static const char *events_of(struct zk_client *c)
{
	(void)answer(c);
	return (const char *)events.p;
}

static int32_t call(struct zk_client *c, int32_t op)
{
	zk_send(c, op, make_slice(&body));
	rt_buf_clear(&body);
	return answer(c);
}

static void log_in(struct zk_client *c, const char *id)
{
	if (id == NULL)
		return;
	zk_auth(c, "digest", id);
	ck_assert_int_eq(answer(c), ZK_OK);
}

static struct zk_client *client(const char *id)
{
	struct zk_client *c = zk_session(p, client_count % 2);
	clients[client_count++] = c;
	log_in(c, id);
	return c;
}

static void come_back(struct zk_client *c, const char *id)
{
	zk_reconnect(c, p, 0);
	zk_attach(c, c);
	inproc_settle(p);
	ck_told(c, "OPEN\n");
	log_in(c, id);
}

static void encode(int32_t op, const char *text)
{
	struct rt_slice path = rt_slice_str(text), data = rt_slice_str("x");
	if (op == WIRE_OP_CREATE_TTL)
		MAKE(&body, wire_create_ttl_request,
			{ path, data, make_open_acl(), WIRE_CREATE_MODE_PERSISTENT_WITH_TTL,
				100000000 });
	else if (op_creates(op))
		MAKE(&body, wire_create_request, { path, data, make_open_acl(), 0 });
	else if (op == WIRE_OP_SET_DATA)
		MAKE(&body, wire_set_data_request, { path, data, -1 });
	else if (op == WIRE_OP_SET_ACL)
		MAKE(&body, wire_set_acl_request, { path, make_open_acl(), -1 });
	else if (op == WIRE_OP_DELETE || op == WIRE_OP_CHECK)
		MAKE(&body, wire_delete_request, { path, -1 });
	else if (op == WIRE_OP_PANDO_RAISE)
		MAKE(&body, wire_raise_request, { .path = path });
	else if (op == WIRE_OP_ADD_WATCH)
		MAKE(&body, wire_add_watch_request, { path, WIRE_WATCH_MODE_PERSISTENT_RECURSIVE });
	else if (op == WIRE_OP_GET_ACL || op == WIRE_OP_SYNC || op == WIRE_OP_GET_EPHEMERALS ||
		 op == WIRE_OP_GET_ALL_CHILDREN_NUMBER)
		MAKE(&body, wire_sync_request, { path });
	else
		MAKE(&body, wire_path_watch_request, { path, false });
}

static int32_t ask(struct zk_client *c, int32_t op, const char *path)
{
	encode(op, path);
	return call(c, op);
}

static void add_part(int32_t op, const char *path)
{
	MAKE(&body, wire_multi_header, { .type = op, .err = -1 });
	encode(op, path);
}

/* The first error among the parts, which must all be errors or else begin with a success. */
static int32_t call_multi(struct zk_client *c, int32_t op)
{
	struct wire_multi_header h = { .err = ZK_MARSHALLING_ERROR };
	MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	ck_assert_int_eq(call(c, op), ZK_OK);
	struct rt_reader r = rt_reader_of(last.body.p, last.body.len);
	while (wire_multi_header_decode(&r, &h) == 0 && h.type == WIRE_OP_ERROR && h.err == ZK_OK)
		(void)rt_get_i32(&r);
	return h.err;
}

static int32_t create_marked(struct zk_client *c, const char *path, const char *text, int32_t flags)
{
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, 31, rt_slice_str("super"), rt_slice_str(""));
	MAKE(&body, wire_create_request,
		{ rt_slice_str(path), rt_slice_str(text), make_vec(&acl), flags });
	rt_buf_done(&acl.bytes);
	return call(c, WIRE_OP_CREATE);
}

static const struct policy *policy(void) { return state_policy(node_state(p->node)); }

static int32_t write_policy(struct zk_client *c, const char *text)
{
	if (policy() == NULL)
		return create_marked(c, POLICY_PATH, text, 0);
	zk_set(c, POLICY_PATH, text);
	return answer(c);
}

static bool exists(const char *path)
{
	return state_find(node_state(p->node), rt_slice_str(path)) != NULL;
}

static struct srv_stats stats(void)
{
	struct srv_stats sum = { 0 }, one;
	for (uint32_t i = 0; i < config.shards; i++) {
		srv_stats(p->shards[i], &one);
		srv_stats_add(&sum, &one);
	}
	return sum;
}

#define ck_code(got, wanted) ck_assert_int_eq(got, wanted)
#define ck_ok(got) ck_code(got, ZK_OK)
#define ck_refused(got) ck_code(got, ZK_NO_AUTH)

static void set_up_with(struct inproc_config wanted)
{
	config = wanted;
	config.seed = 1;
	config.shards = 2;
	p = inproc_new(&config);
	rt_buf_init(&body, 1 << 20);
	rt_buf_init(&events, 1 << 20);
	root = client(SUPER);
	ann = client(ANN);
	static const char *const nodes[] = { "/t", "/t/app", "/t/app/x", "/t/apple", "/other" };
	for (size_t i = 0; i < countof(nodes); i++)
		ck_ok(ask(root, WIRE_OP_CREATE, nodes[i]));
}

static void set_up(void) { set_up_with((struct inproc_config){ 0 }); }

static void tear_down(void)
{
	while (client_count > 0)
		zk_free(clients[--client_count]);
	rt_buf_done(&body);
	rt_buf_done(&events);
	end();
}

/* --- the text */

static const struct {
	const char *text, *what;
	uint32_t line;
} bad_texts[] = {
	{ "", "needs a mode", 0 },
	{ "grant a r /\n", "needs a mode", 0 },
	{ "mode on\n", "off, dry-run or enforce", 1 },
	{ "mode off\nmode off", "only one mode", 2 },
	{ "mode off\r\n", "LF alone", 1 },
	{ "mode off\n\n# note\ndeny a r /", "begins with", 4 },
	{ "mode off\ngrant a/b r /", "role's name", 2 },
	{ "mode off\ngrant a  r /", "letters of", 2 },
	{ "mode off\ngrant a rx /", "letters of", 2 },
	{ "mode off\ngrant a r", "absolute path", 2 },
	{ "mode off\ngrant a r /a/", "absolute path", 2 },
	{ "mode off\ngrant a r /a/../b", "absolute path", 2 },
	{ "mode off\ngrant a r /a ", "end in a space", 2 },
	{ "mode off\nbind a sasl:a ", "end in a space", 2 },
	{ "mode off\ngrant a m /a", "only on /", 2 },
	{ "mode off\ngrant a r /zookeeper/access", "only the super user", 2 },
	{ "mode off\nbind a ann", "SCHEME:ID", 2 },
	{ "mode off\nbind a sasl:", "SCHEME:ID", 2 },
	{ "mode off\nbind a digest:ann", "never the password", 2 },
	{ "mode off\nbind a digest:ann:password", "never the password", 2 },
	{ "mode off\nbind a ip:10.0.0.0/33", "ip:ADDRESS", 2 },
	{ "mode off\nbind a world:me", "world:anyone", 2 },
	{ "mode off\nbind a super:x", "the scheme", 2 },
	{ "mode off\nbind a skipacl:x", "the scheme", 2 },
};

TEST_CASE("access", .setup = set_up, .teardown = tear_down);

TEST(test_bad_text_is_refused_with_its_line)
{
	for (size_t i = 0; i < countof(bad_texts); i++) {
		struct policy_error error;
		ck_assert_ptr_null(policy_parse(rt_slice_str(bad_texts[i].text), &error));
		ck_assert_msg(
			strstr(error.what, bad_texts[i].what) != NULL, "%zu: %s", i, error.what);
		ck_assert_uint_eq(error.line, bad_texts[i].line);
	}
}

TEST(test_a_stub_keeps_the_roles_and_answers_no_read)
{
	ck_ok(write_policy(root, TENANT));
	struct state *stub = state_new_stub(node_state(p->node));
	ck_assert_int_eq(policy_mode(state_policy(stub)), POLICY_ENFORCE);
	ck_assert_ptr_null(state_find(stub, rt_slice_str("/t")));

	encode(WIRE_OP_EXISTS, "/t");
	struct rt_buf frame;
	rt_buf_init(&frame, 100);
	make_frame(&frame, 1, WIRE_OP_EXISTS, make_slice(&body));
	struct srv *shard = p->shards[root->link->shard];
	size_t room;
	memcpy(srv_input_room(shard, root->link->conn, &room), frame.p, frame.len);
	srv_input(shard, root->link->conn, frame.len);
	srv_work(shard, NULL);
	srv_work(shard, stub);
	ck_code(answer(root), ZK_CONNECTION_LOSS);
	rt_buf_done(&frame);
	state_free(stub);
}

static bool parses_with(const char *before, const char *after, uint32_t lines)
{
	rt_buf_clear(&body);
	rt_buf_str(&body, "mode off\n");
	for (uint32_t i = 0; i < lines; i++)
		rt_buf_fmt(&body, "%s%x%s\n", before, i, after);
	struct policy *parsed = policy_parse(make_slice(&body), NULL);
	bool valid = parsed != NULL;
	policy_free(parsed);
	return valid;
}

TEST(test_bounds_are_exact)
{
	for (uint32_t over = 0; over < 2; over++) {
		ck_assert(parses_with("bind r", " sasl:a", POLICY_ROLES_MAX + over) == !over);
		ck_assert(parses_with("grant a r /", "", POLICY_GRANTS_MAX + over) == !over);
		ck_assert(parses_with("bind a sasl:", "", POLICY_BINDINGS_MAX + over) == !over);
		ck_assert(parses_with("bind a ip:::", "", POLICY_ADDRESSES_MAX + over) == !over);
		ck_assert(
			parses_with("grant a r /", big(POLICY_TARGET_MAX - 2 + over), 1) == !over);
		ck_assert(
			parses_with("bind a sasl:", big(POLICY_TARGET_MAX - 6 + over), 1) == !over);
		ck_assert(parses_with("#", big(POLICY_BYTES_MAX - 12 + over), 1) == !over);
	}
}

static enum policy_verdict monitor_verdict(const char *scheme, const char *id)
{
	struct make_list ids;
	make_list_init(&ids);
	make_identity(&ids, rt_slice_str(scheme), rt_slice_str(id));
	enum policy_verdict verdict = access_to_monitor(policy(), make_vec(&ids));
	rt_buf_done(&ids.bytes);
	return verdict;
}

TEST(test_monitors_are_known_by_address_or_certificate)
{
	ck_code(monitor_verdict("ip", "10.2.0.1"), POLICY_ALLOWED);
	ck_ok(write_policy(root,
		"mode enforce\ngrant mon m /\nbind mon ip:10.1.0.0/16\n"
		"bind mon x509:CN=a b,O=c\ngrant all rwcda /\nbind all world:anyone"));
	ck_code(monitor_verdict("ip", "10.1.9.9"), POLICY_ALLOWED);
	ck_code(monitor_verdict("ip", "10.2.0.1"), POLICY_REFUSED);
	ck_code(monitor_verdict("x509", "CN=a b,O=c"), POLICY_ALLOWED);
	ck_code(monitor_verdict("x509", "CN=a b"), POLICY_REFUSED);
	ck_code(monitor_verdict("sasl", "CN=a b,O=c"), POLICY_REFUSED);
	ck_code(monitor_verdict("x509", big(5000)), POLICY_REFUSED);
	ck_code(monitor_verdict("super", "CN=root"), POLICY_ALLOWED);
	ck_ok(write_policy(root, ENFORCE "grant app m /"));
	ck_refused(ask(ann, WIRE_OP_EXISTS, "/t"));
}

/* --- the policy's node */

TEST(test_only_the_super_user_reaches_the_policy, .to = 2)
{
	tear_down();
	set_up_with((struct inproc_config){ .skip_acl = _i == 1 });
	ck_refused(write_policy(ann, TENANT));
	ck_refused(ask(ann, WIRE_OP_CREATE, POLICY_PATH));
	static const char *const texts[] = { "mode off", "mode dry-run",
		ENFORCE "grant app rwcdam /" };
	static const int32_t ops[] = { WIRE_OP_GET_DATA, WIRE_OP_GET_ACL, WIRE_OP_SET_DATA,
		WIRE_OP_SET_ACL, WIRE_OP_DELETE, WIRE_OP_CREATE };
	for (size_t i = 0; i < 3; i++) {
		ck_ok(write_policy(root, texts[i]));
		for (size_t k = 0; k < countof(ops); k++)
			ck_refused(ask(ann, ops[k], POLICY_PATH));
		ck_refused(ask(ann, WIRE_OP_CREATE, POLICY_PATH "/child"));
		add_part(WIRE_OP_DELETE, POLICY_PATH);
		ck_refused(call_multi(ann, WIRE_OP_MULTI));
		add_part(WIRE_OP_GET_DATA, POLICY_PATH);
		ck_refused(call_multi(ann, WIRE_OP_MULTI_READ));
	}
}

TEST(test_policy_node_keeps_its_form)
{
	ck_code(create_marked(root, "/marked", "mode off", 0), ZK_INVALID_ACL);
	ck_code(create_marked(root, POLICY_PATH, "mode off", WIRE_CREATE_MODE_EPHEMERAL),
		ZK_BAD_ARGUMENTS);
	zk_create(root, POLICY_PATH, "mode off", 0);
	ck_code(answer(root), ZK_INVALID_ACL);
	ck_code(write_policy(root, "nonsense"), ZK_BAD_ARGUMENTS);
	ck_ok(write_policy(root, TENANT));
	ck_code(write_policy(root, "nonsense"), ZK_BAD_ARGUMENTS);
	ck_code(create_marked(root, POLICY_PATH, "mode off", 0), ZK_NODE_EXISTS);
	uint8_t stale[64];
	struct rt_writer w = rt_writer_of(stale, sizeof stale);
	wire_set_data_request_encode(&w, &(struct wire_set_data_request){ rt_slice_str(POLICY_PATH),
						 rt_slice_str("mode off"), 7 });
	rt_buf_put(&body, stale, (size_t)(w.p - stale));
	ck_code(call(root, WIRE_OP_SET_DATA), ZK_BAD_VERSION);
	ck_code(ask(root, WIRE_OP_SET_ACL, POLICY_PATH), ZK_BAD_ARGUMENTS);
	ck_code(ask(root, WIRE_OP_CREATE, POLICY_PATH "/child"), ZK_BAD_ARGUMENTS);
	add_part(WIRE_OP_DELETE, POLICY_PATH);
	ck_code(call_multi(root, WIRE_OP_MULTI), ZK_BAD_ARGUMENTS);
	ck_refused(ask(ann, WIRE_OP_GET_DATA, "/other"));
	ck_ok(ask(root, WIRE_OP_DELETE, POLICY_PATH));
	ck_ok(ask(ann, WIRE_OP_GET_DATA, "/other"));
	ck_ok(ask(ann, WIRE_OP_SET_DATA, "/other"));
}

TEST(test_node_planted_before_the_level_is_no_policy)
{
	tear_down();
	set_up_with((struct inproc_config){ .level_max = POLICY_LEVEL - 1 });
	ck_code(write_policy(root, TENANT), ZK_INVALID_ACL);
	zk_create(ann, POLICY_PATH, TENANT, 0);
	ck_ok(answer(ann));
	p->config.level_max = POLICY_LEVEL;
	inproc_restart(p);
	inproc_settle(p);
	come_back(root, SUPER);
	come_back(ann, ANN);
	zk_set(ann, POLICY_PATH, TENANT);
	ck_ok(answer(ann));
	ck_ok(ask(ann, WIRE_OP_GET_DATA, "/other"));
	ck_assert_ptr_null(policy());
	ck_ok(ask(root, WIRE_OP_DELETE, POLICY_PATH));
	ck_ok(write_policy(root, TENANT));
	ck_refused(ask(ann, WIRE_OP_GET_DATA, "/other"));
}

TEST(test_full_disk_does_not_stop_a_revocation)
{
	ck_ok(write_policy(root, TENANT));
	p->given.refuse_growth = true;
	ck_code(ask(root, WIRE_OP_SET_DATA, "/other"), ZK_SYSTEM_ERROR);
	ck_ok(write_policy(root, ENFORCE));
	ck_refused(ask(ann, WIRE_OP_GET_DATA, "/t/app"));
}

/* --- requests */

TEST(test_acl_is_checked_too)
{
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, 31, rt_slice_str("digest"), rt_slice_str(BOB));
	MAKE(&body, wire_set_acl_request, { rt_slice_str("/t/app/x"), make_vec(&acl), -1 });
	rt_buf_done(&acl.bytes);
	ck_ok(call(root, WIRE_OP_SET_ACL));
	ck_ok(write_policy(root, TENANT "grant reader r /t/app\nbind reader digest:" BOB));
	ck_refused(ask(ann, WIRE_OP_GET_DATA, "/t/app/x"));
	ck_refused(ask(ann, WIRE_OP_SET_DATA, "/t/app/x"));
	/* The ACL makes bob an admin, but no role does: he sees no hash. */
	ck_ok(ask(client(BOB), WIRE_OP_GET_ACL, "/t/app/x"));
	ck_assert_ptr_nonnull(memmem(last.body.p, last.body.len, "bob:x", 5));
}

TEST(test_ancestors_show_only_that_they_exist)
{
	static const uint8_t zeros[WIRE_STAT_BYTES];
	ck_ok(write_policy(root, TENANT "grant app c /gone/app"));
	ck_ok(ask(ann, WIRE_OP_EXISTS, "/t"));
	ck_assert_mem_eq(last.body.p, zeros, sizeof zeros);
	ck_ok(ask(ann, WIRE_OP_EXISTS, "/t/app"));
	ck_assert_mem_ne(last.body.p, zeros, sizeof zeros);
	ck_code(ask(ann, WIRE_OP_CREATE, "/t"), ZK_NODE_EXISTS);
	ck_code(ask(ann, WIRE_OP_EXISTS, "/gone"), ZK_NO_NODE);
	ck_assert_uint_eq(stats().access_refused, 0);
	ck_refused(ask(ann, WIRE_OP_CREATE, "/gone"));
	ck_refused(ask(ann, WIRE_OP_GET_CHILDREN, "/t"));
	ck_refused(ask(ann, WIRE_OP_GET_DATA, ""));
	zk_exists(ann, "/t", true);
	ck_refused(answer(ann));
}

TEST(test_sequence_number_does_not_lead_out_of_the_prefix)
{
	ck_ok(write_policy(root, TENANT));
	zk_create(ann, "/t/app", "", WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL);
	ck_refused(answer(ann));
	zk_create(ann, "/t/app/", "", WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL);
	ck_ok(answer(ann));
}

TEST(test_member_list_is_open_to_any_role_but_quotas_are_not)
{
	ck_ok(write_policy(root, TENANT));
	ck_ok(ask(ann, WIRE_OP_GET_DATA, "/zookeeper/config"));
	ck_refused(ask(client(BOB), WIRE_OP_GET_DATA, "/zookeeper/config"));
	ck_refused(ask(ann, WIRE_OP_CREATE, "/zookeeper/quota/t"));
}

TEST(test_multi_with_one_refused_part_does_nothing)
{
	ck_ok(write_policy(root, TENANT));
	add_part(WIRE_OP_CREATE, "/t/app/new");
	add_part(WIRE_OP_SET_DATA, "/other");
	ck_refused(call_multi(ann, WIRE_OP_MULTI));
	ck_assert(!exists("/t/app/new"));
}

TEST(test_revoked_session_lists_no_ephemerals_and_takes_them_along)
{
	ck_ok(write_policy(root, TENANT));
	zk_create(ann, "/t/app/mine", "", WIRE_CREATE_MODE_EPHEMERAL);
	ck_ok(ask(ann, WIRE_OP_GET_EPHEMERALS, "/"));
	ck_assert_uint_eq(rt_load32(last.body.p), 1);
	ck_ok(write_policy(root, ENFORCE));
	ck_ok(ask(ann, WIRE_OP_GET_EPHEMERALS, "/"));
	ck_assert_uint_eq(rt_load32(last.body.p), 0);
	ck_ok(call(ann, WIRE_OP_CLOSE_SESSION));
	ck_assert(!exists("/t/app/mine"));
}

TEST(test_repeated_write_keeps_its_first_verdict)
{
	struct zk_client *c = clients[client_count++] = zk_new(p, 0);
	c->extended = true;
	zk_open(c);
	inproc_settle(p);
	log_in(c, ANN);
	ck_ok(write_policy(root, TENANT));
	ck_ok(ask(c, WIRE_OP_CREATE, "/t/app/once"));
	ck_refused(ask(c, WIRE_OP_CREATE, "/other/once"));
	ck_ok(write_policy(root, ENFORCE "grant app c /other"));
	c->next_number -= 2;
	ck_ok(ask(c, WIRE_OP_CREATE, "/t/app/once"));
	ck_refused(ask(c, WIRE_OP_CREATE, "/other/once"));
	ck_assert(!exists("/other/once"));
}

TEST(test_later_login_adds_its_roles)
{
	struct zk_client *c = client(NULL);
	ck_ok(write_policy(root, TENANT));
	log_in(c, "ann:BBBBBBBBBBBBBBBBBBBBBBBBBBB=");
	ck_refused(ask(c, WIRE_OP_GET_DATA, "/t/app"));
	log_in(c, ANN);
	ck_ok(ask(c, WIRE_OP_GET_DATA, "/t/app"));
}

/* --- watches */

TEST(test_events_stop_at_the_zxid_of_the_revocation)
{
	ck_ok(write_policy(root, TENANT));
	ck_ok(ask(ann, WIRE_OP_ADD_WATCH, "/t/app"));
	zk_children(ann, "/t/app/x", true);
	ck_ok(answer(ann));
	/* All in one batch of the feed. */
	zk_create(root, "/t/app/before", "", 0);
	zk_set(root, POLICY_PATH, ENFORCE);
	zk_create(root, "/t/app/x/hidden", "", 0);
	zk_set(root, POLICY_PATH, TENANT);
	zk_create(root, "/t/app/x/after", "", 0);
	ck_assert_str_eq(events_of(ann),
		"CREATED /t/app/before;CREATED /t/app/x/after;CHILDREN_CHANGED /t/app/x;"
		"DATA_CHANGED /t/app;"); /* the gap */
}

TEST(test_first_request_after_a_start_is_checked)
{
	ck_ok(write_policy(root, TENANT));
	inproc_restart(p);
	inproc_settle(p);
	come_back(ann, ANN);
	ck_refused(ask(ann, WIRE_OP_ADD_WATCH, "/other"));
}

/* Registers all five kinds of watch on each of the paths. */
static void renew(struct zk_client *c, int64_t since, const char *const *paths, int32_t count)
{
	uint8_t bytes[256];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	for (int32_t i = 0; i < count; i++)
		rt_put_slice(&w, rt_slice_str(paths[i]));
	struct rt_vec v = { bytes, (uint32_t)(w.p - bytes), count };
	MAKE(&body, wire_set_watches2, { since, v, v, v, v, v });
	ck_ok(call(c, WIRE_OP_SET_WATCHES2));
}

TEST(test_replay_shows_nothing_of_forbidden_nodes, .to = 2)
{
	static const char *const forbidden[] = { "/", "/other", "/t/apple", "/never", "/new" };
	static const char *const own[] = { "/t/app/x" };
	tear_down();
	/* With the history of changes, and by Stats alone. */
	set_up_with((struct inproc_config){ .history_bytes = _i == 0 ? 0 : 1 });
	ck_ok(write_policy(root, TENANT));
	int64_t since = last.zxid;
	ck_ok(ask(root, WIRE_OP_SET_DATA, "/other"));
	ck_ok(ask(root, WIRE_OP_DELETE, "/t/apple"));
	ck_ok(ask(root, WIRE_OP_CREATE, "/new"));
	come_back(ann, ANN);
	renew(ann, since, forbidden, 5);
	ck_assert_str_eq((const char *)events.p, "");
	ck_ok(ask(root, WIRE_OP_CREATE, "/never"));
	ck_assert_str_eq(events_of(ann), "");
	come_back(ann, ANN);
	ck_ok(ask(root, WIRE_OP_SET_DATA, own[0]));
	renew(ann, since, own, 1);
	ck_assert_ptr_nonnull(strstr((const char *)events.p, "DATA_CHANGED /t/app/x;"));
}

/* --- the log */

static uint32_t take_lines(uint32_t shard)
{
	uint32_t count = 0;
	rt_buf_clear(&events);
	for (struct srv_message *m; (m = inproc_take(p, shard, SRV_ACCESS)) != NULL; count++) {
		rt_buf_put(&events, m->buf.p, m->buf.len);
		srv_message_free(m);
	}
	rt_buf_char(&events, '\0');
	return count;
}

TEST(test_dry_run_logs_each_refusal_once_and_few_at_a_time)
{
	char path[32];
	ck_ok(write_policy(root, "mode dry-run"));
	ck_assert_uint_eq(take_lines(0), 1);
	ck_assert_ptr_nonnull(strstr((const char *)events.p, "changed the access policy"));
	for (int i = 0; i < 3; i++)
		ck_code(ask(ann, WIRE_OP_SET_DATA, "/no\nde"), ZK_BAD_ARGUMENTS);
	ck_assert_uint_eq(take_lines(1), 1);
	ck_assert_str_eq(strchr((const char *)events.p, '"'),
		"\"digest:ann:x\": access would be refused (dry run): no role grants write on "
		"\"/no\\x0ade\"");
	for (int i = 0; i < 30; i++) {
		(void)snprintf(path, sizeof path, "/n%d", i);
		ck_code(ask(ann, WIRE_OP_GET_DATA, path), ZK_NO_NODE);
	}
	ck_assert_uint_eq(take_lines(1), 9);
	inproc_live(p, 1000);
	ck_code(ask(ann, WIRE_OP_GET_DATA, path), ZK_NO_NODE);
	ck_assert_uint_eq(take_lines(1), 1);
	ck_assert_uint_eq(stats().access_would_refuse, 34);
	ck_assert_uint_eq(stats().access_refused, 0);
}

/* --- against a model */

enum { ROLES = 3, USERS = 3, PATHS = 9, LOOKUP = 0 };
static const char *const model_paths[PATHS] = { "/", "/a", "/a/b", "/a/b/c", "/a/bc", "/a-", "/ab",
	"/ab/c", "/a b" };
static const char *const logins[USERS] = { ANN, BOB, NULL };
static const char *const identities[USERS] = { "digest:" ANN, "digest:" BOB, "world:anyone" };

static struct {
	enum policy_mode mode;
	uint32_t rights[ROLES][PATHS];
	bool bound[ROLES][USERS];
} model;

static bool is_within(const char *path, const char *top)
{
	char a[32], b[32];
	(void)snprintf(a, sizeof a, "%s/", path);
	(void)snprintf(b, sizeof b, "%s/", top);
	return strcmp(top, "/") == 0 || strstr(a, b) == a;
}

static bool model_grants(size_t user, uint32_t rights, const char *path)
{
	for (size_t role = 0; role < ROLES; role++) {
		if (!model.bound[role][user] && !model.bound[role][USERS - 1])
			continue;
		for (size_t i = 0; i < PATHS; i++) {
			bool below = is_within(path, model_paths[i]);
			if (rights == LOOKUP ? model.rights[role][i] != 0 &&
						       (below || is_within(model_paths[i], path))
					     : (model.rights[role][i] & rights) != 0 && below)
				return true;
		}
	}
	return model.mode == POLICY_OFF;
}

static void draw_policy(struct rt_rand *r)
{
	static const enum policy_mode modes[] = { POLICY_OFF, POLICY_DRY_RUN, POLICY_ENFORCE,
		POLICY_ENFORCE, POLICY_ENFORCE };
	struct rt_buf text;
	rt_buf_init(&text, 1 << 16);
	memset(&model, 0, sizeof model);
	model.mode = modes[rt_rand_below(r, 5)];
	for (uint64_t n = rt_rand_below(r, 16); n > 0; n--) {
		unsigned role = (unsigned)rt_rand_below(r, ROLES);
		size_t user = rt_rand_below(r, USERS), path = rt_rand_below(r, PATHS);
		uint32_t rights = 1 + (uint32_t)rt_rand_below(r, 31);
		char letters[POLICY_RIGHTS + 1];
		policy_show_rights(rights, letters);
		if (rt_rand_below(r, 3) == 0) {
			model.bound[role][user] = true;
			rt_buf_fmt(&text, "bind r%u %s\n", role, identities[user]);
		} else {
			model.rights[role][path] |= rights;
			rt_buf_fmt(&text, "grant r%u %s %s\n", role, letters, model_paths[path]);
		}
	}
	rt_buf_fmt(&text, "mode %s", policy_mode_name(model.mode));
	rt_buf_char(&text, '\0');
	ck_ok(write_policy(root, (const char *)text.p));
	rt_buf_done(&text);
}

static const struct request {
	int32_t op, within; /* a multi, a multiRead, or 0 */
	uint32_t rights;
	const char *event;
} requests[] = {
	{ WIRE_OP_CREATE, 0, WIRE_PERM_CREATE, "CREATED" },
	{ WIRE_OP_CREATE2, 0, WIRE_PERM_CREATE, "CREATED" },
	{ WIRE_OP_CREATE_TTL, 0, WIRE_PERM_CREATE, "CREATED" },
	{ WIRE_OP_CREATE_CONTAINER, 0, WIRE_PERM_CREATE, "CREATED" },
	{ WIRE_OP_CREATE, WIRE_OP_MULTI, WIRE_PERM_CREATE, "CREATED" },
	{ WIRE_OP_DELETE, 0, WIRE_PERM_DELETE, "DELETED" },
	{ WIRE_OP_DELETE, WIRE_OP_MULTI, WIRE_PERM_DELETE, "DELETED" },
	{ WIRE_OP_SET_DATA, 0, WIRE_PERM_WRITE, "DATA_CHANGED" },
	{ WIRE_OP_SET_DATA, WIRE_OP_MULTI, WIRE_PERM_WRITE, "DATA_CHANGED" },
	{ WIRE_OP_SET_ACL, 0, WIRE_PERM_ADMIN, NULL },
	{ WIRE_OP_PANDO_RAISE, WIRE_OP_MULTI, WIRE_PERM_ADMIN, NULL },
	{ WIRE_OP_CHECK, 0, WIRE_PERM_READ, NULL },
	{ WIRE_OP_CHECK, WIRE_OP_MULTI, WIRE_PERM_READ, NULL },
	{ WIRE_OP_GET_DATA, 0, WIRE_PERM_READ, NULL },
	{ WIRE_OP_GET_DATA, WIRE_OP_MULTI_READ, WIRE_PERM_READ, NULL },
	{ WIRE_OP_GET_CHILDREN, 0, WIRE_PERM_READ, NULL },
	{ WIRE_OP_GET_CHILDREN, WIRE_OP_MULTI_READ, WIRE_PERM_READ, NULL },
	{ WIRE_OP_GET_CHILDREN2, 0, WIRE_PERM_READ, NULL },
	{ WIRE_OP_GET_ALL_CHILDREN_NUMBER, 0, WIRE_PERM_READ, NULL },
	{ WIRE_OP_GET_ACL, 0, WIRE_PERM_READ | WIRE_PERM_ADMIN, NULL },
	{ WIRE_OP_ADD_WATCH, 0, WIRE_PERM_READ, NULL },
	{ WIRE_OP_EXISTS, 0, LOOKUP, NULL },
	{ WIRE_OP_SYNC, 0, LOOKUP, NULL },
};

static bool has_missed[USERS]; /* an event, and has not been told of the gap */

/* After a new policy. A user may have other watches than that of the root. */
static void check_gaps(struct zk_client *c, size_t user)
{
	bool is_open = model.mode != POLICY_ENFORCE;
	bool reads = is_open || model_grants(user, WIRE_PERM_READ, "/");
	bool is_due = has_missed[user] && reads;
	const char *told = events_of(c);
	ck_assert_int_eq(strstr(told, "DATA_CHANGED /;") != NULL, is_due);
	has_missed[user] = !reads; /* the policy is a node too */
	for (size_t i = 0; i < PATHS; i++) {
		char part[64];
		(void)snprintf(part, sizeof part, " %s;", model_paths[i]);
		ck_assert(is_open || model_grants(user, WIRE_PERM_READ, model_paths[i]) ||
			  strstr(told, part) == NULL);
	}
}

/* Every user watches the whole tree, and gets the events of what it may read. Returns whether it was refused. */
static bool try_request(
	struct zk_client **users, size_t user, const struct request *q, const char *path)
{
	bool granted = q->op == WIRE_OP_SYNC || model_grants(user, q->rights, path);
	bool enforced = model.mode == POLICY_ENFORCE;
	bool there = op_creates(q->op) && exists(path) && model_grants(user, LOOKUP, path);
	struct srv_stats before = stats();
	if (q->within != 0)
		add_part(q->op, path);
	int32_t err = q->within != 0 ? call_multi(users[user], q->within)
				     : ask(users[user], q->op, path);
	if (!granted && enforced)
		ck_code(err, there ? ZK_NODE_EXISTS : ZK_NO_AUTH);
	else
		ck_assert_int_ne(err, ZK_NO_AUTH);
	uint64_t refusals = !granted && !there;
	for (size_t i = 0; i < USERS; i++) {
		char due[64] = "";
		size_t watcher = (user + i) % USERS;
		bool changed = err == ZK_OK && q->event != NULL;
		bool reads = model_grants(watcher, WIRE_PERM_READ, path);
		refusals += changed && !reads;
		if (changed && (reads || !enforced))
			(void)snprintf(due, sizeof due, "%s %s;", q->event, path);
		ck_assert_str_eq(i == 0 ? (const char *)events.p : events_of(users[watcher]), due);
	}
	/* A client with several watches above a node is counted for each. */
	uint64_t refused = stats().access_refused - before.access_refused;
	uint64_t would = stats().access_would_refuse - before.access_would_refuse;
	ck_assert_uint_ge(enforced ? refused : would, refusals);
	ck_assert_uint_eq(enforced ? would : refused, 0);
	ck_assert(refusals > 0 || refused + would == 0);
	return err == ZK_NO_AUTH;
}

TEST(test_random_policies_agree_with_the_model, .to = 4)
{
	enum { POLICIES = 40, REQUESTS = 50 };
	struct rt_rand r;
	struct zk_client *users[USERS];
	uint32_t refused = 0;
	rt_rand_seed(&r, (uint64_t)_i + 1);
	for (size_t i = 0; i < USERS; i++) {
		has_missed[i] = false;
		users[i] = client(logins[i]);
		ck_ok(ask(users[i], WIRE_OP_ADD_WATCH, "/"));
	}
	for (int round = 0; round < POLICIES; round++) {
		draw_policy(&r);
		for (size_t i = 0; i < USERS; i++)
			check_gaps(users[i], i);
		for (int i = 0; i < REQUESTS; i++) {
			size_t user = rt_rand_below(&r, USERS), path = rt_rand_below(&r, PATHS);
			size_t request = rt_rand_below(&r, countof(requests));
			refused += try_request(users, user, &requests[request], model_paths[path]);
		}
	}
	ck_assert_uint_gt(refused, POLICIES * REQUESTS / 10);
	ck_assert_uint_lt(refused, POLICIES * REQUESTS * 7 / 10);
}
