/* The replicated state at random against a simple model of it (tests/lib/c/state_model.h): every answer, and the
 * whole tree after it; state_check walks the real structure each time. The same entries under another hash seed
 * give the same state. And what only size shows: the table of paths while it grows. Single rules stand in
 * tests/golden/state. */
#include "tests/unit/unit.h"

#include <signal.h>
#include <stdio.h>

#include "daemon/core/state/state.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/state_model.h"

#define STEPS 3000

/* As ck_assert, which tells the runner of each time that it holds: too slow for millions of them. */
#define REQUIRE(cond)                                                                              \
	do {                                                                                       \
		if (!(cond))                                                                       \
			ck_abort_msg("%s", #cond);                                                 \
	} while (0)

#define OPS_MAX 6
#define BUF_MAX (64u << 20)

static struct rt_rand rnd;
static struct model m;
static struct state *s, *twin;
static struct feed_batch fb, other; /* of s, of its twin */
static uint32_t told; /* changes of the last entry, but for those of the batch's end */
static int64_t zxid;

static void begin(void)
{
	model_init(&m);
	s = state_new(11);
	twin = state_new(12);
	feed_init(&fb);
	feed_init(&other);
	zxid = 0;
}

static void end(void)
{
	feed_done(&fb);
	feed_done(&other);
	state_free(s);
	state_free(twin);
}

static uint64_t below(uint64_t n) { return rt_rand_below(&rnd, n); }

/* Applies to both; what the first one answered, or NULL. */
static const struct result *apply(const struct rt_buf *payload)
{
	struct state_entry e = {
		.index = ++zxid, .payload = make_slice(payload), .origin = { .shard = 0, .conn = 5 }
	};
	feed_clear(&fb);
	ck_assert_int_eq(state_apply(s, &e, &fb), 0);
	state_check(s);
	feed_clear(&other);
	e.origin.shard = FEED_NO_SHARD; /* on another server nobody waits for it */
	ck_assert_int_eq(state_apply(twin, &e, &other), 0);
	ck_assert_uint_eq(other.change_count, fb.change_count);
	ck_assert_uint_eq(other.results[0].count, 0);
	told = fb.change_count;
	state_seal(s, &fb);
	state_seal(twin, &other);
	ck_assert_uint_eq(other.change_count, fb.change_count);
	ck_assert_int_eq(fb.mark.zxid, zxid);
	ck_assert_int_eq(other.mark.next_node_id, fb.mark.next_node_id);
	ck_assert_uint_eq(other.mark.digest, fb.mark.digest);
	ck_assert_uint_le(fb.results[0].count, 1);
	return fb.results[0].count == 1 ? &fb.results[0].v[0] : NULL;
}

static void same_stat(const struct base_stat *a, const struct base_stat *b)
{
	REQUIRE(a->czxid == b->czxid);
	REQUIRE(a->mzxid == b->mzxid);
	REQUIRE(a->pzxid == b->pzxid);
	REQUIRE(a->ctime_ms == b->ctime_ms);
	REQUIRE(a->mtime_ms == b->mtime_ms);
	REQUIRE(a->owner == b->owner);
	REQUIRE(a->version == b->version);
	REQUIRE(a->cversion == b->cversion);
	REQUIRE(a->aversion == b->aversion);
	REQUIRE(a->data_bytes == b->data_bytes);
	REQUIRE(a->children == b->children);
}

/* Every node of the model is there, as it should be, with its children; and there are no others. */
static void same_tree(void)
{
	struct state_counts counts;
	uint64_t nodes = 0;
	for (size_t i = 0; i < MODEL_NODES; i++) {
		struct model_node *want = &m.nodes[i];
		struct base_stat st;
		uint32_t children = 0;
		if (want->path[0] == '\0')
			continue;
		nodes++;
		state_expect(
			s, (struct rt_slice[]){ rt_slice_str(want->path), rt_slice_str("/no") }, 2);
		const struct znode *n = state_find(s, rt_slice_str(want->path));
		if (n == NULL)
			ck_abort_msg("%s is missing", want->path);
		char below[sizeof want->path + 16];
		snprintf(below, sizeof below, "%s/none/x//y/",
			want->path[1] != '\0' ? want->path : "");
		REQUIRE(state_find_nearest(s, rt_slice_str(want->path)) == n);
		REQUIRE(state_find_nearest(s, rt_slice_str(below)) == n);
		state_node_stat(s, n, &st);
		same_stat(&st, &want->st);
		struct rt_slice data = want->null ? (struct rt_slice){ 0 }
						  : rt_slice_str(want->data);
		REQUIRE(rt_slice_eq(state_node_data(n), data));
		REQUIRE(rt_slice_is(state_node_name(n), strrchr(want->path, '/') + 1));
		for (const struct znode *c = state_first_child(s, n); c != NULL;
			c = state_next_sibling(s, c))
			children++;
		REQUIRE(children == st.children);
	}
	state_counts(s, &counts);
	REQUIRE(counts.nodes == nodes);
}

static void same_dump(void)
{
	struct rt_buf a, b;
	rt_buf_init(&a, BUF_MAX);
	rt_buf_init(&b, BUF_MAX);
	state_dump(s, &a);
	state_dump(twin, &b);
	ck_assert(rt_slice_eq(make_slice(&a), make_slice(&b)));
	rt_buf_done(&a);
	rt_buf_done(&b);
}

/* --- random operations */

static void random_path(char path[MODEL_PATH])
{
	static const char *const parts[] = { "a", "b", "c", "a-name-longer-than-sixteen-bytes",
		"exactly-16-bytes" };
	size_t n = 0;
	for (uint64_t depth = 1 + below(3); depth > 0; depth--) {
		const char *part = parts[below(5)];
		path[n++] = '/';
		memcpy(path + n, part, strlen(part) + 1);
		n += strlen(part);
	}
}

static struct model_op random_op(bool in_multi)
{
	static const int32_t kinds[] = { WIRE_OP_CREATE, WIRE_OP_CREATE, WIRE_OP_CREATE2,
		WIRE_OP_DELETE, WIRE_OP_DELETE, WIRE_OP_SET_DATA, WIRE_OP_PANDO_CREATE_PARENTS,
		WIRE_OP_REMOVE_RECURSIVE, WIRE_OP_CHECK_NOT_EXISTS, WIRE_OP_CHECK };
	struct model_op q = { .op = kinds[below(in_multi ? 10 : 9)], .null = below(8) == 0 };
	q.limit = below(2) == 0 ? (uint32_t)below(6) : UINT32_MAX;
	random_path(q.path);
	for (uint64_t n = below(sizeof q.data); n > 0; n--)
		q.data[n - 1] = (char)('a' + below(26));
	q.flags = below(20) == 0  ? (int32_t)below(8)
		  : below(6) == 0 ? 2 + (int32_t)below(2)
				  : (int32_t)(below(4) == 0);
	q.version = below(3) == 0 ? (int32_t)below(3) : -1;
	/* some of what was made under a number, so that such nodes go too */
	if (q.op == WIRE_OP_DELETE && below(2) == 0)
		for (size_t i = below(MODEL_NODES), k = 0; k < MODEL_NODES;
			k++, i = (i + 1) % MODEL_NODES)
			if (m.nodes[i].path[0] != '\0' &&
				strncmp(m.nodes[i].path, "/zoo", 4) != 0) {
				memcpy(q.path, m.nodes[i].path, MODEL_PATH);
				break;
			}
	return q;
}

static struct model_session *random_session(void)
{
	struct model_session *x = &m.sessions[below(MODEL_SESSIONS)];
	return x->id != 0 ? x : NULL;
}

static void request(
	struct model_session *x, int32_t op, struct rt_slice body, struct rt_buf *payload)
{
	struct disk_entry_request q = {
		.session_id = x->id, .generation = x->generation, .number = ++x->number, .op = op
	};
	rt_buf_clear(payload);
	make_request(payload, zxid + 1000, &q, body);
}

static void step_op(struct model_session *x, struct rt_buf *payload)
{
	struct model_op q = random_op(false);
	char path[MODEL_PATH] = "";
	struct rt_buf body;
	rt_buf_init(&body, BUF_MAX);
	model_body(&q, false, &body);
	request(x, q.op, make_slice(&body), payload);
	uint64_t changes = m.changes;
	int err = model_apply(&m, &q, zxid + 1, zxid + 1000, x->id, path);
	const struct result *r = apply(payload);
	ck_assert_ptr_nonnull(r);
	ck_assert_int_eq(r->err, err);
	ck_assert_uint_eq(told, m.changes - changes);
	if (err == ZK_OK && op_creates(q.op))
		ck_assert(rt_slice_is(r->body, path));
	if (r->has_stat)
		same_stat(&r->stat, &model_find(&m, op_creates(q.op) ? path : q.path)->st);
	rt_buf_done(&body);
}

/* Whether the model says that it holds. */
static bool put_condition(struct rt_buf *body, size_t then_count)
{
	char path[MODEL_PATH];
	struct rt_buf one;
	random_path(path);
	const struct model_node *n = model_find(&m, path);
	int64_t most = (int64_t)below(3);
	rt_buf_init(&one, BUF_MAX);
	MAKE(&one, wire_compare,
		{ .path = rt_slice_str(path),
			.target = WIRE_COMPARE_TARGET_CHILDREN,
			.relation = WIRE_COMPARE_RELATION_LESS_EQUAL,
			.number = most });
	MAKE(body, wire_multi_header, { .type = WIRE_OP_PANDO_IF, .err = -1 });
	MAKE(body, wire_if_request, { { one.p, (uint32_t)one.len, 1 }, (uint32_t)then_count });
	rt_buf_done(&one);
	return n != NULL && n->st.children <= most;
}

static void step_multi(struct model_session *x, struct rt_buf *payload)
{
	struct model_op q[OPS_MAX];
	size_t count = below(OPS_MAX + 1);
	struct rt_buf body;
	rt_buf_init(&body, BUF_MAX);
	bool conditional = below(3) == 0;
	size_t then_count = conditional ? below(count + 1) : count;
	bool holds = !conditional || put_condition(&body, then_count);
	for (size_t i = 0; i < count; i++) {
		q[i] = random_op(true);
		model_body(&q[i], true, &body);
	}
	MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	request(x, WIRE_OP_MULTI, make_slice(&body), payload);
	int err = ZK_OK;
	uint64_t changes = m.changes;
	count = holds ? then_count : count - then_count;
	size_t refused = model_multi(&m, holds ? q : q + then_count, count, zxid + 1, zxid + 1000, x->id, &err);
	const struct result *r = apply(payload);
	ck_assert_int_eq(r->err, ZK_OK);
	struct rt_reader in = rt_reader_of(r->body.p, r->body.len);
	struct wire_multi_header h;
	struct wire_error_response e;
	if (conditional) {
		struct wire_if_response choice;
		ck_assert_int_eq(wire_multi_header_decode(&in, &h), 0);
		ck_assert_int_eq(wire_if_response_decode(&in, &choice), 0);
		ck_assert_int_eq(choice.first_false, holds ? -1 : 0);
		ck_assert_int_eq(choice.err, err);
	}
	for (size_t i = 0; refused < count && i < count; i++) {
		ck_assert_int_eq(wire_multi_header_decode(&in, &h), 0);
		ck_assert_int_eq(wire_error_response_decode(&in, &e), 0);
		ck_assert_int_eq(h.type, -1);
		ck_assert_int_eq(e.err, i < refused    ? 0
					: i == refused ? err
						       : ZK_RUNTIME_INCONSISTENCY);
	}
	ck_assert_uint_eq(told, m.changes - changes);
	rt_buf_done(&body);
}

static void step_open(struct rt_buf *payload)
{
	struct model_session *x = model_session(&m, 0);
	if (x == NULL)
		return;
	rt_buf_clear(payload);
	make_open(payload, zxid + 1000,
		&(struct disk_entry_session_open){ .server_id = 1, .timeout_ms = 4000 });
	const struct result *r = apply(payload);
	ck_assert_int_eq(r->err, ZK_OK);
	*x = (struct model_session){ .id = r->session.id, .generation = 1 };
}

static void step_attach(struct model_session *x, struct rt_buf *payload)
{
	static const uint8_t passwd[16];
	rt_buf_clear(payload);
	make_attach(payload, zxid + 1000,
		&(struct disk_entry_session_attach){
			.session_id = x->id, .passwd = { passwd, 16 }, .timeout_ms = 5000 });
	const struct result *r = apply(payload);
	ck_assert_int_eq(r->err, ZK_OK);
	ck_assert_uint_eq(r->session.generation, ++x->generation);
	x->number = 0;
	if (below(3) > 0)
		return;
	/* the same bytes again, as a shard sends them that has lost sight of the first */
	r = apply(payload);
	ck_assert_int_eq(r->err, ZK_OK);
	ck_assert_uint_eq(r->session.generation, x->generation);
	ck_assert_uint_eq(fb.change_count, 0);
}

static void step_end(struct model_session *x, struct rt_buf *payload)
{
	int64_t id = x->id;
	if (below(2) == 0) {
		request(x, WIRE_OP_CLOSE_SESSION, rt_slice_str(""), payload);
		model_end_session(&m, id, zxid + 1);
	} else {
		rt_buf_clear(payload);
		bool late = below(2) == 0; /* an attach came between: nothing happens */
		make_expire(payload, zxid + 1000, id, x->generation - late);
		if (!late)
			model_end_session(&m, id, zxid + 1);
	}
	apply(payload);
}

static void one_step(struct rt_buf *payload)
{
	struct model_session *x = random_session();
	uint64_t what = below(20);
	if (x == NULL || what == 0)
		step_open(payload);
	else if (what == 1)
		step_attach(x, payload);
	else if (what == 2 && below(3) == 0)
		step_end(x, payload);
	else if (what < 8)
		step_multi(x, payload);
	else
		step_op(x, payload);
}

TEST_CASE("state", .setup = begin, .teardown = end);

TEST(test_random_operations_agree_with_the_model, .to = SEEDS(5))
{
	struct rt_buf payload;
	rt_buf_init(&payload, BUF_MAX);
	rt_rand_seed(&rnd, (uint64_t)_i + 1);
	for (int i = 0; i < STEPS; i++) {
		one_step(&payload);
		same_tree();
		if (i % 100 == 0)
			same_dump();
	}
	same_dump();
	rt_buf_done(&payload);
}

/* --- what only size shows */

static void path_of(uint32_t i, char path[64]) { snprintf(path, 64, "/p%u/n%u", i % 50, i); }

static void write_op(const struct model_op *q, struct rt_buf *payload, uint64_t number)
{
	struct rt_buf body;
	rt_buf_init(&body, BUF_MAX);
	model_body(q, false, &body);
	struct disk_entry_request e = {
		.session_id = (int64_t)1 << 56 | 1, .generation = 1, .number = number, .op = q->op
	};
	rt_buf_clear(payload);
	make_request(payload, 1, &e, make_slice(&body));
	struct state_entry entry = {
		.index = ++zxid, .payload = make_slice(payload), .origin = { .shard = 0 }
	};
	feed_clear(&fb);
	REQUIRE(state_apply(s, &entry, &fb) == 0);
	REQUIRE(fb.results[0].v[0].err == ZK_OK);
	rt_buf_done(&body);
}

#if PANDO_CHECKS
#define MANY 3000u /* apply walks the whole tree each time in such a build */
#else
#define MANY 100000u
#endif

/* Any node made so far is found, and none that was not, while the table moves from the old to the new. */
static void look_up(uint32_t made, uint32_t gone)
{
	char path[64];
	for (int k = 0; k < 8; k++) {
		uint32_t i = (uint32_t)below(MANY);
		path_of(i, path);
		const struct znode *n = state_find(s, rt_slice_str(path));
		REQUIRE((n != NULL) == (i >= gone && i < made));
		if (n != NULL)
			REQUIRE(rt_slice_is(state_node_name(n), strrchr(path, '/') + 1));
	}
}

TEST(test_table_of_paths_grows_while_it_is_read)
{
	struct rt_buf payload;
	struct model_op q = { .version = -1 };
	uint64_t number = 0;
	rt_rand_seed(&rnd, 7);
	rt_buf_init(&payload, BUF_MAX);
	make_open(&payload, 1,
		&(struct disk_entry_session_open){ .server_id = 1, .timeout_ms = 4000 });
	struct state_entry e = { .index = ++zxid,
		.payload = make_slice(&payload),
		.origin = { .shard = FEED_NO_SHARD } };
	ck_assert_int_eq(state_apply(s, &e, &fb), 0);
	q.op = WIRE_OP_CREATE;
	for (uint32_t i = 0; i < 50; i++) {
		snprintf(q.path, sizeof q.path, "/p%u", i);
		write_op(&q, &payload, ++number);
	}
	for (uint32_t i = 0; i < MANY; i++) {
		path_of(i, q.path);
		write_op(&q, &payload, ++number);
		look_up(i + 1, 0);
		if (i % (MANY / 10) == 0)
			state_check(s);
	}
	state_check(s);
	q.op = WIRE_OP_DELETE;
	for (uint32_t i = 0; i < MANY; i++) {
		path_of(i, q.path);
		write_op(&q, &payload, ++number);
		look_up(MANY, i + 1);
	}
	state_check(s);
	struct state_counts counts;
	state_counts(s, &counts);
	ck_assert_uint_eq(counts.nodes, 4 + 50);
	rt_buf_done(&payload);
}

TEST(test_delete_while_the_table_moves)
{
	/* made and deleted at once near the moment of growth, so that both tables hold leavings */
	struct rt_buf payload;
	struct model_op q = { .version = -1 };
	uint64_t number = 0;
	rt_buf_init(&payload, BUF_MAX);
	make_open(&payload, 1,
		&(struct disk_entry_session_open){ .server_id = 1, .timeout_ms = 4000 });
	struct state_entry e = { .index = ++zxid,
		.payload = make_slice(&payload),
		.origin = { .shard = FEED_NO_SHARD } };
	ck_assert_int_eq(state_apply(s, &e, &fb), 0);
	for (uint32_t i = 0; i < 1200; i++) {
		q.op = WIRE_OP_CREATE;
		snprintf(q.path, sizeof q.path, "/n%u", i);
		write_op(&q, &payload, ++number);
		if (i > 700 && i % 3 != 0) {
			q.op = WIRE_OP_DELETE;
			snprintf(q.path, sizeof q.path, "/n%u", i - (i % 2 ? 0 : 600));
			if (state_find(s, rt_slice_str(q.path)) != NULL)
				write_op(&q, &payload, ++number);
			state_check(s);
		}
	}
	rt_buf_done(&payload);
}

/* The longest lists, all of `auth`, by one who has proved much: as many as a frame holds. */
TEST(test_lists_that_say_auth_again_and_again_are_made_as_if_it_stood_there_once)
{
	enum { IDENTITIES = 180, CREATES = 200, TIMES = 30 };
	struct make_list acl, ids;
	struct rt_buf payload, body;
	char text[64];
	make_list_init(&acl);
	make_list_init(&ids);
	rt_buf_init(&payload, BUF_MAX);
	rt_buf_init(&body, BUF_MAX);
	for (int i = 0; i < IDENTITIES; i++) {
		snprintf(text, sizeof text, "user:%026d", i);
		make_identity(&ids, rt_slice_str("digest"), rt_slice_str(text));
	}
	for (uint32_t i = 0; i < DISK_ACL_ENTRIES; i++)
		make_acl(&acl, 31, rt_slice_str("auth"), rt_slice_str(""));
	for (int i = 0; i < CREATES; i++) {
		snprintf(text, sizeof text, "/%d", i);
		MAKE(&body, wire_multi_header, { .type = WIRE_OP_CREATE, .err = -1 });
		MAKE(&body, wire_create_request,
			{ .path = rt_slice_str(text),
				.data = rt_slice_str(""),
				.acl = make_vec(&acl) });
	}
	size_t creates = body.len;
	make_open(&payload, 1,
		&(struct disk_entry_session_open){ .server_id = 1, .timeout_ms = 1000 });
	struct state_entry e = { .index = 1, .payload = make_slice(&payload) };
	ck_assert_int_eq(state_apply(s, &e, &fb), 0);
	struct disk_entry_request q = { .session_id = fb.results[0].v[0].session.id,
		.generation = 1,
		.identities = make_vec(&ids),
		.op = WIRE_OP_MULTI };
	for (q.number = 1; q.number <= TIMES; q.number++) {
		body.len = creates;
		if (q.number < TIMES) { /* all but the last one fail at their ends */
			MAKE(&body, wire_multi_header, { .type = WIRE_OP_DELETE, .err = -1 });
			MAKE(&body, wire_delete_request,
				{ .path = rt_slice_str("/none"), .version = -1 });
		}
		MAKE(&body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
		rt_buf_clear(&payload);
		make_request(&payload, 1, &q, make_slice(&body));
		e = (struct state_entry){ .index = 1 + q.number, .payload = make_slice(&payload) };
		feed_clear(&fb);
		ck_assert_int_eq(state_apply(s, &e, &fb), 0);
		const struct znode *n = state_find(s, rt_slice_str("/0"));
		ck_assert((n != NULL) == (q.number == TIMES));
		ck_assert(n == NULL || state_node_acl(s, n).count == IDENTITIES);
	}
	rt_buf_done(&payload);
	rt_buf_done(&body);
	rt_buf_done(&acl.bytes);
	rt_buf_done(&ids.bytes);
}

TEST(test_index_below_the_last_is_a_mistake, .signal = SIGABRT)
{
	struct rt_buf payload;
	rt_buf_init(&payload, BUF_MAX);
	make_noop(&payload, 1);
	struct state_entry e = {
		.index = 5, .payload = make_slice(&payload), .origin = { .shard = FEED_NO_SHARD }
	};
	ck_assert_int_eq(state_apply(s, &e, &fb), 0);
	state_apply(s, &e, &fb);
}

/* A request of a megabyte can ask for so many permissions. */
TEST(test_permissions_take_little_however_long_both_lists_are)
{
	enum { ENTRIES = DISK_ACL_ENTRIES, IDENTITIES = 180, TIMES = 600000 / STEP };
	static uint8_t list[ENTRIES * 64], ids[IDENTITIES * 64];
	struct rt_writer w = rt_writer_of(list, sizeof list), v = rt_writer_of(ids, sizeof ids);
	char text[32];
	for (int i = 0; i < ENTRIES; i++) {
		snprintf(text, sizeof text, "user:%024d", i);
		wire_acl_encode(
			&w, &(struct wire_acl){ i % 2 == 0 ? WIRE_PERM_READ : WIRE_PERM_WRITE,
				    { rt_slice_str("digest"), rt_slice_str(text) } });
	}
	struct rt_slice entries = rt_slice_of(list, (uint32_t)(w.p - list));
	for (int i = 0; i < IDENTITIES; i++) {
		snprintf(text, sizeof text, "user:%024d", ENTRIES + i);
		disk_identity_encode(
			&v, &(struct disk_identity){ rt_slice_str("digest"), rt_slice_str(text) });
	}
	struct rt_vec others = { ids, (uint32_t)(v.p - ids), IDENTITIES };
	struct access_caller who = caller_of(others);
	struct access access = access_begin(&who, WIRE_PERM_READ, rt_slice_str("/"));
	for (; who.hash_seed < TIMES; who.hash_seed++)
		REQUIRE(!access_decide(&access, WIRE_PERM_READ, access_readers(entries)));
	/* and the last one counts as much as the first */
	uint8_t *last = v.p - 4 - strlen(text);
	for (int i = 0; i < ENTRIES; i++) {
		snprintf(text, sizeof text, "user:%024d", i);
		memcpy(last + 4, text, strlen(text));
		ck_assert(access_decide(&access, WIRE_PERM_READ, access_readers(entries)) == (i % 2 == 0));
		ck_assert(access_decide(&access, WIRE_PERM_WRITE, access_readers(entries)) == (i % 2 != 0));
	}
}

/* Catches: the writes of clients that number them, whose nodes nobody expects. */
TEST(test_path_of_a_write)
{
	static const uint8_t kinds[] = { DISK_ENTRY_KIND_REQUEST, DISK_ENTRY_KIND_NUMBERED_REQUEST,
		DISK_ENTRY_KIND_NOOP };
	for (size_t i = 0; i < sizeof kinds; i++) {
		uint8_t bytes[200];
		struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
		disk_entry_header_encode(&w, &(struct disk_entry_header){ .kind = kinds[i] });
		disk_entry_request_encode(
			&w, &(struct disk_entry_request){ .op = WIRE_OP_SET_DATA });
		if (kinds[i] == DISK_ENTRY_KIND_NUMBERED_REQUEST)
			wire_write_number_encode(&w, &(struct wire_write_number){ .number = 7 });
		rt_put_slice(&w, rt_slice_str("/a"));
		ck_assert(!w.full);
		struct path_scratch scratch;
		struct rt_slice path =
			state_entry_path(rt_slice_of(bytes, (size_t)(w.p - bytes)), &scratch);
		ck_assert_uint_eq(path.len, kinds[i] == DISK_ENTRY_KIND_NOOP ? 0 : 2);
	}
}

/* Each byte of these keys takes three in the path. */
TEST(test_path_of_a_put)
{
	static const uint8_t key[300] = { '/' };
	for (uint32_t len = 2; len <= sizeof key; len++) {
		uint8_t put[400], op[500], entry[600];
		struct rt_writer w = rt_writer_of(put, sizeof put);
		keys_put_encode(&w, &(struct keys_put){ .key = { key, len } });
		struct rt_slice body = rt_slice_of(put, (size_t)(w.p - put));
		w = rt_writer_of(op, sizeof op);
		keys_op_encode(&w, &(struct keys_op){ .kind = KEYS_OP_KIND_PUT, .body = body });
		struct keys_txn_request q = {
			.space = { .root = rt_slice_str("/e"), .dialect = KEYS_DIALECT_ETCD },
			.txn.success = { op, (uint32_t)(w.p - op), 1 }
		};
		w = rt_writer_of(entry, sizeof entry);
		disk_entry_header_encode(
			&w, &(struct disk_entry_header){ .kind = DISK_ENTRY_KIND_REQUEST });
		disk_entry_request_encode(
			&w, &(struct disk_entry_request){ .op = WIRE_OP_PANDO_KEYS_WRITE });
		keys_txn_request_encode(&w, &q);
		ck_assert(!w.full);
		struct path_scratch scratch;
		struct rt_slice payload = rt_slice_of(entry, (size_t)(w.p - entry));
		struct rt_slice path = state_entry_path(payload, &scratch);
		ck_assert(len > 2 || rt_slice_is(path, "/e/%00="));
		ck_assert_uint_eq(path.len, 3 * len + 1 <= sizeof scratch.bytes ? 3 * len + 1 : 0);
		payload.len -= len;
		ck_assert_uint_eq(state_entry_path(payload, &scratch).len, 0);
	}
}
