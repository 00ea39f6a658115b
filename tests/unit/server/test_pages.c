/* Pages of children against a naive model, from the server and from libpando's fallback, while children come and go
 * and indexes are half built. And what a page costs, in children examined. */
#include "tests/unit/unit.h"

#include <stdcountof.h>
#include <stdio.h>

#include "daemon/core/state/state.h"
#include "tests/lib/c/client_peer.h"
#include "tests/lib/c/zk_client.h"

enum { NAMES = 1500, NAME_BYTES = 48, BUFFER_BYTES = 1 << 20 };

static struct inproc *p;
static struct rt_rand rnd;
static struct zk_client *writer, *readers[2];
static char names[NAMES][NAME_BYTES];
static bool present[NAMES];

static uint32_t below(uint32_t n) { return (uint32_t)rt_rand_below(&rnd, n); }

#define PICK(array) ((array)[below(countof(array))])

/* --- the model */

struct expected {
	const char *names[NAMES];
	size_t count; /* of the whole range */
};

static unsigned order_flags;

/* NULL for a name without a sequence number. */
static const char *number_of(const char *name)
{
	const char *at = name + strlen(name);
	while (at > name && strchr("0123456789", at[-1]) != NULL)
		at--;
	return strlen(at) >= 10 && strlen(at) <= 19 ? at : NULL;
}

static int compare_names(const void *a, const void *b)
{
	const char *x = *(const char *const *)a, *y = *(const char *const *)b;
	int order = 0;
	if (order_flags & PANDO_PAGE_BY_SEQUENCE) {
		unsigned long long m = number_of(x) != NULL ? strtoull(number_of(x), NULL, 10)
							    : ~0ull;
		unsigned long long n = number_of(y) != NULL ? strtoull(number_of(y), NULL, 10)
							    : ~0ull;
		order = (m > n) - (m < n);
	}
	order = order != 0 ? order : strcmp(x, y);
	return order_flags & PANDO_PAGE_REVERSE ? -order : order;
}

static bool is_marked(const char *name, const char *const *marks)
{
	const char *number = number_of(name);
	for (; number != NULL && *marks != NULL; marks++)
		if ((size_t)(number - name) >= strlen(*marks) &&
			strncmp(number - strlen(*marks), *marks, strlen(*marks)) == 0)
			return true;
	return false;
}

static void expect(const struct pando_page *q, struct expected *ret)
{
	order_flags = q->flags;
	ret->count = 0;
	for (size_t i = 0; i < NAMES; i++) {
		const char *name = names[i];
		if (present[i] && (q->after == NULL || compare_names(&name, &q->after) > 0) &&
			(q->prefix == NULL || strncmp(name, q->prefix, strlen(q->prefix)) == 0) &&
			(q->contains == NULL || strstr(name, q->contains) != NULL) &&
			(q->marks == NULL || is_marked(name, q->marks)))
			ret->names[ret->count++] = name;
	}
	qsort((void *)ret->names, ret->count, sizeof *ret->names, compare_names);
}

/* Numbers are shared between stems, so that there are ties; some are too short, long or too long. */
static void make_names(void)
{
	static const char *const stems[] = { "a-lock-", "b-lock-", "a-__READ__", "b-__WRIT__",
		"\xc3\xa9-" };
	static const int widths[] = { 10, 10, 10, 10, 10, 1, 9, 11, 19, 20 };
	for (unsigned i = 0; i < NAMES; i++)
		snprintf(names[i], NAME_BYTES, "%s%0*llu", stems[i % 5], PICK(widths),
			i / 5 * (i / 5 % 7 == 0 ? 99999989ull : 1));
}

static struct pando_page random_query(void)
{
	static const char *const marks[][3] = { { "lock-" }, { "__WRIT__", "lock-" },
		{ "__READ__" }, { "" }, { "none" } };
	static const char *const prefixes[] = { "a", "a-lock-00000001", "b-", "\xc3", "0", "z" };
	static const char *const cursors[] = { "0", "a-lock-", "x-0000000100", "\xff" };
	static const int limits[] = { 0, 1, 1, 2, 7, 300 };
	struct pando_page q = { .limit = PICK(limits), .flags = below(4) };
	if (below(4) != 0)
		q.after = below(5) != 0 ? names[below(NAMES)] : PICK(cursors);
	q.prefix = below(4) == 0 ? PICK(prefixes) : NULL;
	q.contains = below(6) == 0 ? "12" : NULL;
	q.marks = below(3) == 0 ? PICK(marks) : NULL;
	q.max_bytes = below(5) == 0 ? 1 + below(200) : 0;
	return q;
}

static void check_page(const struct pando_page *q, const struct pando_reply *page)
{
	static struct expected all;
	expect(q, &all);
	size_t count = 0, bytes = 0;
	for (; count < all.count && (q->limit == 0 || count < (size_t)q->limit); count++) {
		bytes += 4 + strlen(all.names[count]);
		if (count > 0 && q->max_bytes > 0 && bytes > q->max_bytes)
			break;
	}
	ck_assert_int_eq(page->result, PANDO_OK);
	ck_assert_uint_eq(page->names_count, count);
	size_t same = 0;
	while (same < count && strcmp(page->names[same], all.names[same]) == 0)
		same++;
	ck_assert_uint_eq(same, count);
	/* A search stops at a full page, without looking whether it is the last. */
	bool is_cut = q->contains != NULL && count > 0 && count == (size_t)q->limit &&
		      page->number == -1;
	ck_assert_pstr_eq(page->path, count < all.count || is_cut ? all.names[count - 1] : NULL);
	bool may_scan = q->contains != NULL || q->marks != NULL ||
			(q->prefix != NULL && q->flags & PANDO_PAGE_BY_SEQUENCE);
	if (page->number != -1 || !may_scan)
		ck_assert_int_eq(page->number, (int64_t)(all.count - count));
}

/* --- libpando encodes each request and decodes its answer; the test carries them to the server */

static struct pando_reply *last_reply;

static void keep_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	pando_reply_free(last_reply);
	last_reply = pando_reply_copy(reply);
}

struct query {
	struct pando_page page;
	struct peer *client;
	struct zk_client *link;
	int32_t xid;
};

static void query_send(struct query *q, struct zk_client *link, bool native)
{
	struct cl_request *r;
	q->link = link;
	q->client = peer_new(NULL);
	q->client->features = native ? WIRE_FEATURE_PAGES : 0;
	peer_accept(q->client, 7, 0);
	ck_assert_int_eq(cl_make_page(cl_config(q->client->cl), "/d", &q->page, NULL, &r), 0);
	cl_request_set(r, 0, keep_reply, NULL);
	ck_assert_int_eq(cl_submit(q->client->cl, r, false, q->client->now_ms), 0);
	struct peer_request sent = peer_expect(
		q->client, native ? WIRE_OP_PANDO_CHILDREN_PAGE : WIRE_OP_GET_CHILDREN2);
	q->xid = sent.xid;
	zk_send(link, sent.op, sent.body);
}

/* Whether the answer has come; it is last_reply then. */
static bool query_receive(struct query *q)
{
	struct zk_reply m;
	if (q->client == NULL || !zk_next(q->link, &m))
		return false;
	peer_reply(q->client, q->xid, m.err, m.body);
	peer_free(q->client);
	q->client = NULL;
	return true;
}

static const struct pando_reply *ask(struct pando_page page, bool native)
{
	struct query q = { .page = page };
	query_send(&q, readers[0], native);
	inproc_settle(p);
	ck_assert(query_receive(&q));
	return last_reply;
}

/* --- the tree */

static const char *path_of(const char *name)
{
	static char path[NAME_BYTES + 3];
	snprintf(path, sizeof path, "/d/%s", name);
	return path;
}

/* Runs everything but the readers' shards. */
static void commit(void)
{
	struct zk_reply m;
	while (inproc_io(p, 2) || inproc_core(p) || inproc_sync(p))
		continue;
	while (zk_next(writer, &m))
		ck_assert_int_eq(m.err, ZK_OK);
}

static void toggle(size_t i)
{
	if (present[i])
		zk_delete(writer, path_of(names[i]));
	else
		zk_create(writer, path_of(names[i]), "", 0);
	present[i] = !present[i];
}

/* A multi that creates and deletes a run of children, and then fails. */
static void roll_back(size_t from, size_t count)
{
	struct rt_buf b, acl;
	rt_buf_init(&b, BUFFER_BYTES);
	rt_buf_init(&acl, BUFFER_BYTES);
	MAKE(&acl, wire_acl, { 31, { rt_slice_str("world"), rt_slice_str("anyone") } });
	for (size_t i = from; i < from + count && i < NAMES; i++) {
		struct rt_slice path = rt_slice_str(path_of(names[i]));
		MAKE(&b, wire_multi_header,
			{ .type = present[i] ? WIRE_OP_DELETE : WIRE_OP_CREATE, .err = -1 });
		if (present[i])
			MAKE(&b, wire_delete_request, { .path = path, .version = -1 });
		else
			MAKE(&b, wire_create_request,
				{ .path = path, .acl = { acl.p, (uint32_t)acl.len, 1 } });
	}
	MAKE(&b, wire_multi_header, { .type = WIRE_OP_DELETE, .err = -1 });
	MAKE(&b, wire_delete_request, { .path = rt_slice_str("/none"), .version = -1 });
	MAKE(&b, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	zk_send(writer, WIRE_OP_MULTI, rt_slice_of(b.p, b.len));
	rt_buf_done(&b);
	rt_buf_done(&acl);
}

static void connect_all(void)
{
	readers[0] = zk_session(p, 0);
	readers[1] = zk_session(p, 1);
	writer = zk_session(p, 2);
}

static void disconnect_all(void)
{
	zk_free(readers[0]);
	zk_free(readers[1]);
	zk_free(writer);
}

static void begin(uint64_t seed)
{
	p = inproc_new(&(struct inproc_config){ .shards = 3, .seed = seed });
	rt_rand_seed(&rnd, seed);
	memset(present, 0, sizeof present);
	connect_all();
	zk_create(writer, "/d", "", 0);
	inproc_settle(p);
}

static void end(void)
{
	state_check(node_state(p->node));
	pando_reply_free(last_reply);
	last_reply = NULL;
	disconnect_all();
	inproc_free(p);
}

static uint64_t examined(void)
{
	struct srv_stats stats;
	srv_stats(p->shards[0], &stats);
	return stats.children_examined;
}

static uint64_t index_bytes(void)
{
	struct state_counts counts;
	state_counts(node_state(p->node), &counts);
	return counts.index_bytes;
}

/* Leaves about so many children, in a random order of creation. */
static void resize(uint32_t count)
{
	size_t offset = below(NAMES), stride = below(2) == 0 ? 1 : 487;
	for (size_t k = 0; k < NAMES; k++) {
		size_t i = (offset + k * stride) % NAMES;
		if (present[i] != (below(NAMES) < count))
			toggle(i);
	}
	inproc_settle(p);
	commit();
}

/* Two shards read a turn at a time, with writes between the turns. */
static void read_during_writes(void)
{
	struct query queries[2] = { { .page = random_query() }, { .page = random_query() } };
	for (uint32_t i = 0; i < 2; i++)
		query_send(&queries[i], readers[i], true);
	while (queries[0].client != NULL || queries[1].client != NULL) {
		for (uint32_t i = 0; i < 2; i++) {
			inproc_io(p, i);
			if (query_receive(&queries[i]))
				check_page(&queries[i].page, last_reply);
		}
		for (uint32_t n = below(4); n > 0; n--)
			toggle(below(NAMES));
		if (below(4) == 0)
			roll_back(below(NAMES), below(400));
		commit();
	}
}

TEST(test_pages_match_the_model, .to = PANDO_CHECKS ? 1 : 6)
{
	static const uint32_t sizes[] = { 1400, 300, 0, 12, 20, 1500, 40, 800 };
	begin((uint64_t)_i);
	make_names();
	for (size_t round = 0; round < countof(sizes); round++) {
		resize(sizes[round]);
		if (below(4) == 0) {
			disconnect_all();
			inproc_restart(p);
			connect_all();
		}
		for (int i = 0; i < 25; i++) {
			read_during_writes();
			if (i < 5)
				state_check(node_state(p->node));
		}
		for (int i = 0; i < 8; i++) {
			struct pando_page page = random_query();
			check_page(&page, ask(page, false));
		}
	}
	end();
}

static const char *const writers[] = { "__WRIT__", NULL };

/* One writer, and then readers; names are in no order, like Curator's. */
static void line_up(size_t count)
{
	for (size_t i = 0; i < count; i++) {
		snprintf(names[i], NAME_BYTES, "_c_%08x-%s%010zu", below(UINT32_MAX),
			i == 0 ? "__WRIT__" : "__READ__", i);
		toggle(i);
	}
	inproc_settle(p);
	commit();
}

TEST(test_predecessor_costs_the_same_in_any_line)
{
	begin(1);
	line_up(NAMES);
	struct pando_page any = { .limit = 1,
		.flags = PANDO_PAGE_BY_SEQUENCE | PANDO_PAGE_REVERSE };
	struct pando_page writer_only = any;
	writer_only.marks = writers;
	ask(any, true);
	ask(writer_only, true);
	for (size_t i = NAMES - 1; i > STATE_SCAN_CHILDREN; i -= 7) {
		uint64_t before = examined();
		any.after = writer_only.after = names[i];
		ck_assert_str_eq(ask(any, true)->names[0], names[i - 1]);
		ck_assert_int_eq(last_reply->number, (int64_t)i - 1);
		ck_assert_str_eq(ask(writer_only, true)->names[0], names[0]);
		ck_assert_ptr_null(last_reply->path);
		ck_assert_uint_eq(examined() - before, 3);
		toggle(i);
		commit();
	}
	end();
}

TEST(test_index_is_built_once_in_slices_and_freed)
{
	begin(1);
	line_up(NAMES);
	ck_assert_uint_eq(index_bytes(), 0);
	struct query q = { .page = { .limit = 1 } };
	query_send(&q, readers[0], true);
	while (!query_receive(&q)) {
		uint64_t before = examined();
		inproc_io(p, 0);
		ck_assert_uint_le(examined() - before, LIMIT_INDEX_SLICE_CHILDREN + 2);
	}
	ck_assert_uint_eq(examined(), NAMES + 2);
	ck_assert_uint_ge(index_bytes(), 4 * NAMES);
	ck_assert_uint_le(index_bytes(), 9 * NAMES);

	/* Ever new marks cannot make the server build ever new indexes. */
	for (unsigned i = 0; i < LIMIT_FILTERED_INDEXES + 3; i++) {
		const char *marks[] = { "__READ__", names[i], NULL };
		uint64_t before = examined();
		ask((struct pando_page){ .limit = 1, .marks = marks }, true);
		ck_assert_int_eq(examined() - before > NAMES, i < LIMIT_FILTERED_INDEXES);
		ck_assert_int_eq(last_reply->number, i < LIMIT_FILTERED_INDEXES ? NAMES - 2 : -1);
	}
	resize(0);
	ck_assert_uint_eq(index_bytes(), 0);
	end();
}

TEST(test_build_survives_the_deletion_of_its_next_child)
{
	begin(1);
	line_up(NAMES);
	struct query q = { .page = { .flags = PANDO_PAGE_BY_SEQUENCE } };
	query_send(&q, readers[0], true);
	inproc_io(p, 0);
	ck_assert_uint_eq(examined(), LIMIT_INDEX_SLICE_CHILDREN);
	toggle(NAMES - 1 - LIMIT_INDEX_SLICE_CHILDREN); /* the newest children are indexed first */
	commit();
	inproc_settle(p);
	ck_assert(query_receive(&q));
	check_page(&q.page, last_reply);
	end();
}

/* Deletes and creates one child in turn. */
static void churn(uint32_t changes)
{
	for (uint32_t i = 0; i < changes; i++)
		toggle(0);
	commit();
}

TEST(test_unread_index_is_dropped)
{
	enum { COUNT = 300, CREDIT = COUNT + LIMIT_INDEX_IDLE_CHANGES };
	const struct pando_page by_name = { .limit = 1 };
	const struct pando_page by_sequence = { .limit = 1, .flags = PANDO_PAGE_BY_SEQUENCE };
	begin(1);
	line_up(COUNT);
	ask(by_sequence, true);
	uint64_t one_index = index_bytes();
	ask(by_name, true);
	for (int i = 0; i < 2; i++) {
		churn(CREDIT - 2);
		uint64_t before = examined();
		check_page(&by_sequence, ask(by_sequence, true));
		ck_assert_uint_eq(examined() - before, 2);
	}
	ck_assert_uint_le(index_bytes(), one_index + 512); /* the one that was read stays */
	churn(CREDIT);
	ck_assert_uint_eq(index_bytes(), 0);
	end();
}

TEST(test_idle_index_is_dropped_without_a_write)
{
	const struct pando_page by_name = { .limit = 1 };
	const struct pando_page by_sequence = { .limit = 1, .flags = PANDO_PAGE_BY_SEQUENCE };
	begin(1);
	line_up(300);
	ask(by_sequence, true);
	uint64_t one_index = index_bytes();
	ask(by_name, true);
	for (int ms = 1000; ms <= 5 * LIMIT_INDEX_PERIOD_MS + 1000; ms += 1000) {
		zk_ping(readers[0]);
		inproc_live(p, 1000);
		(void)zk_told(readers[0]);
		if (ms % LIMIT_INDEX_PERIOD_MS != 0 || ms > 3 * LIMIT_INDEX_PERIOD_MS)
			continue;
		uint64_t before = examined();
		check_page(&by_sequence, ask(by_sequence, true));
		ck_assert_uint_eq(examined() - before, 2); /* no rebuild */
		ck_assert(ms == LIMIT_INDEX_PERIOD_MS || index_bytes() == one_index);
		state_check(node_state(p->node));
	}
	ck_assert_uint_eq(index_bytes(), 0);
	end();
}

TEST(test_writers_cannot_starve_a_build)
{
	begin(1);
	line_up(300);
	struct query q = { .page = { .limit = 1 } };
	query_send(&q, readers[0], true);
	for (int turns = 0; !query_receive(&q); turns++) {
		ck_assert_int_lt(turns, 10);
		churn(2 * LIMIT_INDEX_IDLE_CHANGES);
		inproc_io(p, 0);
	}
	check_page(&q.page, last_reply);
	end();
}

TEST(test_small_directory_is_listed_without_an_index)
{
	begin(1);
	line_up(STATE_SORT_CHILDREN);
	for (unsigned flags = 0; flags < 4; flags++) {
		struct pando_page page = { .flags = flags };
		check_page(&page, ask(page, true));
	}
	ck_assert_uint_eq(index_bytes(), 0);
	end();
}

/* Each of many small directories is asked for in every way that can have an index. */
TEST(test_readers_cannot_use_up_memory)
{
	enum { DIRECTORIES = 700, CHILDREN = STATE_SCAN_CHILDREN + 1, KINDS = 4 };
	static const char *const marks[] = { NULL, NULL, "\0\0\0\1n", "\0\0\0\0" };
	begin(1);
	for (unsigned i = 0; i < DIRECTORIES; i++) {
		char path[32];
		snprintf(path, sizeof path, "/d/%u", i);
		zk_create(writer, path, "", 0);
		snprintf(path, sizeof path, "/d/%u/n", i);
		for (unsigned child = 0; child < CHILDREN; child++)
			zk_create(writer, path, "", WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL);
		inproc_settle(p); /* or the feed would fill */
		commit();
	}
	const struct state *s = node_state(p->node);
	for (unsigned i = 0; i < DIRECTORIES * KINDS; i++) {
		char path[32];
		snprintf(path, sizeof path, "/d/%u", i / KINDS);
		struct rt_name_range range = { .by_sequence = i % KINDS > 0 };
		const uint8_t *mark = (const uint8_t *)marks[i % KINDS];
		if (mark != NULL)
			range.marks = (struct rt_vec){ mark, 4u + mark[3], 1 };
		struct state_children it;
		ck_assert(
			state_children_open(s, state_find(s, rt_slice_str(path)), &range, 1, &it));
		ck_assert(rt_slice_is(state_node_name(state_children_next(&it)), "n0000000000"));
	}
	ck_assert_uint_gt(index_bytes(), LIMIT_INDEX_BYTES);
	ck_assert_uint_lt(index_bytes(),
		LIMIT_INDEX_BYTES + DIRECTORIES * (CHILDREN + 2) * LIMIT_INDEX_BYTES_PER_NODE);
	end();
}

TEST(test_pages_and_scans_are_bounded)
{
	begin(1);
	for (unsigned i = 0; i < LIMIT_PAGE_SCAN_CHILDREN + 10; i++)
		zk_create(writer, "/d/n", "", WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL);
	zk_create(writer, "/d/wanted", "", 0);
	inproc_settle(p);
	ck_assert_uint_eq(
		ask((struct pando_page){ .limit = 5000 }, true)->names_count, LIMIT_PAGE_CHILDREN);
	ck_assert_uint_eq(ask((struct pando_page){ .contains = "ant" }, true)->names_count, 0);
	ck_assert_str_eq(last_reply->path, "n0000004095");
	ask((struct pando_page){ .contains = "ant", .after = "n0000004095" }, true);
	ck_assert_str_eq(last_reply->names[0], "wanted");
	ck_assert_ptr_null(last_reply->path);
	end();
}
