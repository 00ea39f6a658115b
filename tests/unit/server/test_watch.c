/* Lasting watches, the ring of changes, and clients that come back; one rule a test. test_watch_random has the whole
 * against a model. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/zk_client.h"

static struct inproc *p;

static void begin_with(const struct inproc_config *config) { p = inproc_new(config); }
static void begin(void) { begin_with(&(struct inproc_config){ .seed = 1, .shards = 2 }); }
static void end(void) { inproc_free(p); }

#define ck_told(client, text) ck_assert_str_eq(zk_told(client), text)

static struct srv_stats stats(uint32_t shard)
{
	struct srv_stats st;
	srv_stats(p->shards[shard], &st);
	return st;
}

static int64_t now(void) { return state_zxid(node_state(p->node)); }

/* --- the ring alone */

static struct srv_ring *ring;
static struct srv_ring_room room;

/* A batch with one change. Odd zxids are nodes with a list that says who may read. */
static void ring_put(int64_t zxid, enum change_kind kind, const char *path, size_t path_len)
{
	struct feed_batch b;
	feed_init(&b);
	struct change *ch = feed_change(&b);
	*ch = (struct change){ .kind = kind, .zxid = zxid };
	ch->node.path = rt_slice_of(path, path_len);
	ch->node.parent_id = 1;
	if (zxid % 2 != 0) {
		ch->node.readers = rt_blob_new(rt_slice_str(zxid % 3 == 0 ? "these" : "those"));
		ch->node.parent_readers = rt_blob_new(rt_slice_str("others"));
	}
	b.last_zxid = zxid;
	srv_ring_add(ring, &b);
	feed_done(&b);
}

TEST_CASE("ring");

TEST(test_ring_gives_back_what_happened_behind_any_zxid_that_it_reaches)
{
	enum { ALL = 20000 };
	char path[200];
	memset(path, 'x', sizeof path);
	path[0] = path[5] = '/';
	ring = srv_ring_new(300000, 1, 9);
	ck_assert_int_eq(srv_ring_floor(ring), 9);
	for (int64_t z = 10; z < ALL; z++)
		ring_put(z, z % 7 == 0 ? CHANGE_DATA : CHANGE_CREATED, path, 7 + (size_t)z % 190);
	ck_assert_uint_le(srv_ring_bytes(ring), 300000);
	int64_t floor = srv_ring_floor(ring);
	ck_assert_int_gt(floor, 10);
	ck_assert_int_lt(floor, ALL - 1000);
	for (int64_t from = floor; from < ALL; from += 97) {
		struct srv_ring_cursor at = srv_ring_after(ring, from);
		struct srv_happened h;
		int64_t z = from;
		while (srv_ring_next(ring, &at, &room, &h) == SRV_RING_CHANGE) {
			ck_assert_int_eq(h.zxid, ++z);
			ck_assert_uint_eq(h.path.len, 7 + (size_t)z % 190);
			ck_assert_uint_eq(h.path_hash, srv_path_hash(h.path, 1));
			ck_assert(memcmp(h.path.p, path, h.path.len) == 0);
			ck_assert(h.kind == (z % 7 == 0 ? CHANGE_DATA : CHANGE_CREATED));
			ck_assert(h.kind == CHANGE_DATA ? h.parent.p == NULL
							: rt_slice_is(h.parent, "/xxxx"));
			if (z % 2 == 0)
				ck_assert(h.readers.p == NULL);
			else
				ck_assert(rt_slice_is(h.readers, z % 3 == 0 ? "these" : "those"));
			ck_assert(z % 2 == 0 || h.kind == CHANGE_DATA
					  ? h.parent_readers.p == NULL
					  : rt_slice_is(h.parent_readers, "others"));
		}
		ck_assert_int_eq(z, ALL - 1);
		/* what comes next is found from there */
		ck_assert(srv_ring_next(ring, &at, &room, &h) == SRV_RING_END);
	}
	srv_ring_free(ring);
}

TEST(test_ring_goes_on_from_its_end_and_says_when_a_place_is_lost)
{
	static char longest[100000];
	memset(longest, '/', sizeof longest);
	ring = srv_ring_new(200000, 1, 0);
	struct srv_ring_cursor at = srv_ring_after(ring, 0), old;
	struct srv_happened h;
	ck_assert(srv_ring_next(ring, &at, &room, &h) == SRV_RING_END);
	for (int64_t z = 2; z < 5000; z += 2) {
		ring_put(z, CHANGE_DELETED, "/a", 2);
		ck_assert(srv_ring_next(ring, &at, &room, &h) == SRV_RING_CHANGE);
		ck_assert_int_eq(h.zxid, z);
		ck_assert(srv_ring_next(ring, &at, &room, &h) == SRV_RING_END);
	}
	old = srv_ring_after(ring, srv_ring_floor(ring));
	/* one that is larger than any chunk, and then than the whole ring */
	ring_put(5000, CHANGE_DATA, longest, sizeof longest);
	ck_assert(srv_ring_next(ring, &at, &room, &h) == SRV_RING_CHANGE);
	ck_assert_uint_eq(h.path.len, sizeof longest);
	ring_put(5002, CHANGE_DATA, longest, sizeof longest);
	ring_put(5004, CHANGE_DATA, longest, sizeof longest);
	ck_assert(srv_ring_next(ring, &old, &room, &h) == SRV_RING_LOST);
	ck_assert_int_ge(srv_ring_floor(ring), 5000);
	ck_assert_uint_le(srv_ring_bytes(ring), 200000);
	srv_ring_free(ring);
}

TEST(test_ring_keeps_what_paths_have_in_common_once)
{
	enum { ALL = 20000, INDEX_ENTRY_BYTES = 8, DEEPEST = SRV_RING_ROOM_BYTES + 100 };
	char path[DEEPEST + 20];
	ring = srv_ring_new(256 << 20, 1, 0);
	for (int depth = 4; depth < DEEPEST; depth += 101) {
		int64_t from = depth * ALL;
		uint64_t before = srv_ring_bytes(ring);
		for (int i = 1; i <= ALL; i++) {
			int len = snprintf(path, sizeof path, "/%0*d/%d", depth, i / 1000, i);
			ring_put(from + i, CHANGE_DELETED, path, (size_t)len);
		}
		if (depth < (int)SRV_RING_ROOM_BYTES - 10)
			ck_assert_uint_lt(srv_ring_bytes(ring) - before, ALL * (20 + INDEX_ENTRY_BYTES));
		struct srv_ring_cursor at = srv_ring_after(ring, from);
		struct srv_happened h;
		for (int i = 1; i <= ALL; i++) {
			snprintf(path, sizeof path, "/%0*d/%d", depth, i / 1000, i);
			ck_assert(srv_ring_next(ring, &at, &room, &h) == SRV_RING_CHANGE);
			ck_assert(rt_slice_is(h.path, path));
			ck_assert_uint_eq(h.parent.len, (size_t)depth + 1);
			ck_assert_uint_eq(h.parent_hash, srv_path_hash(h.parent, 1));
		}
		ck_assert(srv_ring_next(ring, &at, &room, &h) == SRV_RING_END);
	}
	srv_ring_free(ring);
}

/* Up to 20 levels, of which the last two vary. */
static void random_path(struct rt_rand *rand, char *ret)
{
	for (uint64_t n = rt_rand_below(rand, 19); n > 0; n--)
		ret += sprintf(ret, "/0");
	for (uint64_t n = 1 + rt_rand_below(rand, 2); n > 0; n--)
		ret += sprintf(ret, "/%d", (int)rt_rand_below(rand, 100));
}

/* The sum of the zxids of the changes in that scope. f may be NULL. */
static int64_t sum_in_scope(const struct srv_ring_filter *f, int64_t from, const char *path, unsigned scope)
{
	struct srv_ring_cursor at = srv_ring_after(ring, from);
	size_t len = strlen(path);
	int64_t sum = 0;
	for (struct srv_happened h;;) {
		if (f != NULL)
			srv_ring_skip(ring, f, &at);
		if (srv_ring_next(ring, &at, &room, &h) != SRV_RING_CHANGE)
			return sum;
		bool is_below = h.path.len > len && h.path.p[len] == '/' && memcmp(h.path.p, path, len) == 0;
		if (scope == SRV_RING_DESCENDANTS ? is_below
						  : rt_slice_is(scope == SRV_RING_NODE ? h.path : h.parent, path))
			sum += h.zxid;
	}
}

TEST(test_filter_keeps_all_that_a_full_scan_finds)
{
	struct rt_rand rand;
	rt_rand_seed(&rand, 1);
	ring = srv_ring_new(300000, 1, 0);
	char watched[100], path[100];
	int64_t zxid = 0, hits = 0;
	for (unsigned round = 0; round < 600; round++) {
		int64_t from = zxid - (int64_t)rt_rand_below(&rand, zxid < 3000 ? zxid + 1 : 3000);
		unsigned scope = 1u << round % 3;
		size_t work = 0;
		random_path(&rand, watched);
		struct srv_ring_filter *f = srv_ring_filter_new(ring, from);
		if (!srv_ring_select(ring, f, rt_slice_str(watched), scope, &work))
			ck_assert_int_eq(sum_in_scope(NULL, from, watched, scope), 0);
		for (int i = 0; i < 200; i++) {
			random_path(&rand, path);
			ring_put(++zxid, i % 3 == 0 ? CHANGE_DATA : CHANGE_DELETED, path, strlen(path));
		}
		int64_t expected = sum_in_scope(NULL, from, watched, scope);
		ck_assert_int_eq(sum_in_scope(f, from, watched, scope), expected);
		hits += expected != 0;
		rt_free(f);
	}
	ck_assert_int_gt(hits, 50);
	srv_ring_free(ring);
}

/* --- clients */

static void add_watch(struct zk_client *c, const char *path, int32_t mode)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	MAKE(&b, wire_add_watch_request, { rt_slice_str(path), mode });
	zk_send(c, WIRE_OP_ADD_WATCH, make_slice(&b));
	rt_buf_done(&b);
}

/* Paths of one kind each, separated by blanks; NULL for none. */
struct watched {
	const char *data, *exist, *child, *persistent, *recursive;
};

static void put_list(struct rt_buf *b, const char *paths)
{
	size_t at = b->len;
	uint32_t count = 0;
	rt_buf_grow(b, 4);
	while (paths != NULL && *paths != '\0') {
		size_t n = strcspn(paths, " ");
		rt_store32(rt_buf_grow(b, 4), (uint32_t)n);
		rt_buf_put(b, paths, n);
		paths += n + (paths[n] == ' ');
		count++;
	}
	rt_store32(b->p + at, count);
}

static void renew(struct zk_client *c, int64_t since, const struct watched *w)
{
	struct rt_buf b;
	rt_buf_init(&b, 2u << 20);
	rt_store64(rt_buf_grow(&b, 8), (uint64_t)since);
	put_list(&b, w->data);
	put_list(&b, w->exist);
	put_list(&b, w->child);
	put_list(&b, w->persistent);
	put_list(&b, w->recursive);
	zk_send(c, WIRE_OP_SET_WATCHES2, make_slice(&b));
	rt_buf_done(&b);
}

static void come_back(struct zk_client *c, uint32_t shard)
{
	inproc_hang_up(c->link);
	zk_reconnect(c, p, shard);
	zk_attach(c, c);
	inproc_settle(p);
	ck_told(c, "OPEN\n");
}

static void create_for_al(struct zk_client *c, const char *path)
{
	struct make_list acl;
	struct rt_buf b;
	make_list_init(&acl);
	rt_buf_init(&b, 1000);
	make_acl(&acl, 30, rt_slice_str("world"), rt_slice_str("anyone"));
	make_acl(&acl, 1, rt_slice_str("digest"), rt_slice_str("al:x"));
	MAKE(&b, wire_create_request,
		{ .path = rt_slice_str(path), .data = rt_slice_str(""), .acl = make_vec(&acl) });
	zk_send(c, WIRE_OP_CREATE, make_slice(&b));
	rt_buf_done(&b);
	rt_buf_done(&acl.bytes);
}

TEST_CASE("clients", .setup = begin, .teardown = end);

TEST(test_lasting_watches_tell_only_what_may_be_read_live_and_later)
{
	struct zk_client *w = zk_session(p, 0), *al = zk_session(p, 0), *other = zk_session(p, 1);
	zk_auth(al, "digest", "al:x");
	add_watch(al, "/", 1);
	add_watch(other, "/", 1);
	add_watch(other, "/secret", 0);
	zk_exists(other, "/secret",
		true); /* exists asks for no permission, and neither does its watch */
	inproc_settle(p);
	zk_told(al);
	zk_told(other);
	int64_t since = now();
	create_for_al(w, "/secret");
	create_for_al(w, "/secret/name");
	zk_set(w, "/secret", "x");
	zk_create(w, "/secret/open", "", 0);
	inproc_settle(p);
	const char *for_al = "EVENT CREATED \"/secret\"\nEVENT CREATED \"/secret/name\"\n"
			     "EVENT DATA_CHANGED \"/secret\"\nEVENT CREATED \"/secret/open\"\n";
	const char *for_other = "EVENT CREATED \"/secret\"\nEVENT CREATED \"/secret/open\"\n";
	ck_told(al, for_al);
	ck_told(other, for_other);
	/* the nodes are gone, and their lists with them: what counts is who might read them then */
	zk_delete(w, "/secret/name");
	inproc_settle(p);
	zk_told(al);
	ck_told(other, "");
	come_back(al, 1);
	come_back(other, 0);
	zk_auth(al, "digest", "al:x");
	renew(al, since, &(struct watched){ .recursive = "/" });
	renew(other, since, &(struct watched){ .exist = "/secret", .recursive = "/" });
	inproc_settle(p);
	ck_told(al, "-4 OK\nEVENT CREATED \"/secret\"\nEVENT CREATED \"/secret/name\"\n"
		    "EVENT DATA_CHANGED \"/secret\"\nEVENT CREATED \"/secret/open\"\n"
		    "EVENT DELETED \"/secret/name\"\n1 OK\n");
	/* the past has no names from below a closed node */
	ck_told(other, "EVENT CREATED \"/secret\"\nEVENT DATA_CHANGED \"/\"\n1 OK\n");
	zk_free(w);
	zk_free(al);
	zk_free(other);
}

/* What the first packet's watch could not tell, the second's has to. */
TEST(test_identity_proved_between_two_packets_counts_for_the_second)
{
	struct zk_client *w = zk_session(p, 0), *al = zk_session(p, 1);
	int64_t since = now();
	create_for_al(w, "/secret");
	inproc_settle(p);
	renew(al, since, &(struct watched){ .recursive = "/" });
	zk_auth(al, "digest", "al:x");
	renew(al, since, &(struct watched){ .persistent = "/secret" });
	inproc_settle(p);
	ck_told(al, "1 OK\n-4 OK\nEVENT CREATED \"/secret\"\n2 OK\n");
	zk_free(w);
	zk_free(al);
}

TEST(test_node_that_came_and_went_is_told)
{
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 1);
	int64_t since = now();
	zk_create(w, "/a", "", 0);
	zk_delete(w, "/a");
	inproc_settle(p);
	renew(c, since, &(struct watched){ .exist = "/a", .persistent = "/a" });
	inproc_settle(p);
	ck_told(c, "EVENT CREATED \"/a\"\nEVENT DELETED \"/a\"\n1 OK\n");
	zk_free(w);
	zk_free(c);
}

/* Until a client has asked for something else, its next packet may still be on its way. */
TEST(test_answer_carries_the_zxid_that_the_packet_names)
{
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 1);
	struct zk_reply m;
	int64_t since = now();
	zk_create(w, "/a", "", 0);
	inproc_settle(p);
	renew(c, since, &(struct watched){ .exist = "/b" });
	renew(c, since + 1000, &(struct watched){ .exist = "/b" });
	zk_exists(c, "/a", false);
	renew(c, since, &(struct watched){ .exist = "/b" });
	inproc_settle(p);
	const int64_t zxids[] = { since, since, now(), now() };
	for (int i = 0; i < 4; i++) {
		ck_assert(zk_next(c, &m));
		ck_assert_int_eq(m.zxid, zxids[i]);
	}
	zk_free(w);
	zk_free(c);
}

TEST(test_later_packet_skips_what_an_earlier_one_has_told)
{
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 1);
	zk_create(w, "/a", "", 0);
	inproc_settle(p);
	int64_t since = now();
	zk_set(w, "/a", "1");
	zk_set(w, "/a", "2");
	zk_delete(w, "/a");
	inproc_settle(p);
	renew(c, since, &(struct watched){ .data = "/a" });
	renew(c, since, &(struct watched){ .child = "/a" });
	renew(c, since, &(struct watched){ .persistent = "/a" });
	renew(c, since, &(struct watched){ .recursive = "/" });
	inproc_settle(p);
	ck_told(c, "EVENT DATA_CHANGED \"/a\"\n1 OK\nEVENT DELETED \"/a\"\n2 OK\n"
		   "EVENT DATA_CHANGED \"/a\"\n3 OK\n4 OK\n");
	zk_free(w);
	zk_free(c);
}

/* With a ring that has forgotten. */
static void begin_short(void)
{
	begin_with(&(struct inproc_config){ .seed = 1, .shards = 1, .history_bytes = 1 });
}

TEST(test_who_was_away_for_longer_than_the_ring_reaches_is_told_by_the_stats)
{
	end();
	begin_short();
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 0);
	static const char *const before[] = { "/same", "/set", "/kids", "/gone", "/again", "/top",
		"/top/leaf" };
	for (size_t i = 0; i < sizeof before / sizeof before[0]; i++)
		zk_create(w, before[i], "", 0);
	inproc_settle(p);
	int64_t since = now();
	zk_set(w, "/set", "x");
	zk_create(w, "/kids/1", "", 0);
	zk_delete(w, "/gone");
	zk_delete(w, "/again");
	zk_create(w, "/again", "", 0);
	zk_create(w, "/new", "", 0);
	inproc_settle(p);
	for (int i = 0; i < 3000; i++)
		zk_set(w, "/", "a chunk of the ring");
	inproc_settle(p);
	ck_assert_int_gt(srv_ring_floor(p->ring), since);
	renew(c, since,
		&(struct watched){ .data = "/same /set /gone",
			.exist = "/new /never",
			.child = "/same /kids /gone" });
	renew(c, since,
		&(struct watched){ .persistent = "/same /set /kids /gone /again /same/none" });
	renew(c, since, &(struct watched){ .recursive = "/same /top /set /gone /same/none" });
	inproc_settle(p);
	ck_told(c,
		"EVENT DATA_CHANGED \"/set\"\nEVENT DELETED \"/gone\"\nEVENT CREATED \"/new\"\n"
		"EVENT CHILDREN_CHANGED \"/kids\"\nEVENT DELETED \"/gone\"\n1 OK\n"
		"EVENT DATA_CHANGED \"/set\"\nEVENT CHILDREN_CHANGED \"/kids\"\nEVENT DELETED \"/gone\"\n"
		"EVENT CREATED \"/again\"\n2 OK\n"
		"EVENT DATA_CHANGED \"/top\"\nEVENT DATA_CHANGED \"/set\"\nEVENT DELETED \"/gone\"\n3 OK\n");
	ck_assert_uint_eq(stats(0).renewals_short, 3);
	/* and from now on all of them are live */
	zk_set(w, "/same", "x");
	zk_create(w, "/never", "", 0);
	zk_set(w, "/top/leaf", "x");
	zk_create(w, "/gone", "", 0);
	inproc_settle(p);
	ck_told(c, "EVENT DATA_CHANGED \"/same\"\nEVENT CREATED \"/never\"\n"
		   "EVENT DATA_CHANGED \"/top/leaf\"\nEVENT CREATED \"/gone\"\n");
	zk_free(w);
	zk_free(c);
}

TEST(test_ring_that_forgets_during_a_replay_loses_no_node)
{
	end();
	begin_with(&(struct inproc_config){
		.seed = 1, .shards = 2, .history_bytes = 200000, .renew_steps = 1 });
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 1);
	zk_create(w, "/a", "", 0);
	zk_create(w, "/b", "", 0);
	inproc_settle(p);
	int64_t since = now();
	for (int i = 0; i < 2500; i++)
		zk_set(w, i < 250 ? "/a" : "/", "x");
	inproc_settle(p);
	ck_assert_int_le(srv_ring_floor(p->ring), since);
	renew(c, since, &(struct watched){ .data = "/b", .persistent = "/a /b" });
	inproc_io(p, 1);
	/* it has been told some; then more happens than the ring can hold, while its shard does nothing */
	for (int i = 0; i < 6000; i++)
		zk_set(w, i == 0 ? "/b" : "/", "x");
	while (inproc_io(p, 0) || inproc_core(p) || inproc_sync(p))
		continue;
	ck_assert_int_gt(srv_ring_floor(p->ring), since + 2500);
	ck_assert_uint_eq(stats(1).renewals_short, 0);
	inproc_settle(p);
	ck_assert_uint_eq(stats(1).renewals_short, 1);
	struct zk_reply m;
	for (int i = 0; i < 250; i++) {
		ck_assert(zk_next(c, &m));
		ck_assert(m.event && rt_slice_is(m.watch.path, "/a"));
	}
	ck_told(c, "EVENT DATA_CHANGED \"/b\"\nEVENT DATA_CHANGED \"/b\"\n1 OK\n");
	zk_set(w, "/b", "y");
	inproc_settle(p);
	ck_told(c, "EVENT DATA_CHANGED \"/b\"\n");
	zk_free(w);
	zk_free(c);
}

TEST(test_return_does_not_pay_for_the_changes_of_other_nodes)
{
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 1);
	static const char *const before[] = { "/app", "/app/busy", "/app/idle", "/app/idle/leaf" };
	for (size_t i = 0; i < sizeof before / sizeof before[0]; i++)
		zk_create(w, before[i], "", 0);
	inproc_settle(p);
	int64_t since = now();
	for (unsigned i = 0; i < 30 * LIMIT_RENEW_STEPS; i++)
		zk_set(w, "/app/busy", "x");
	zk_set(w, "/app/idle/leaf", "x");
	zk_create(w, "/app/new", "", 0);
	inproc_settle(p);
	renew(c, since,
		&(struct watched){ .exist = "/app/none", .persistent = "/app", .recursive = "/app/idle" });
	/* A turn has time for four slices. */
	inproc_io(p, 1);
	ck_told(c, "EVENT DATA_CHANGED \"/app/idle/leaf\"\nEVENT CHILDREN_CHANGED \"/app\"\n1 OK\n");
	zk_free(w);
	zk_free(c);
}

TEST(test_start_fills_the_ring_from_the_log)
{
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 1);
	int64_t since = now();
	zk_create(w, "/a", "", 0);
	zk_delete(w, "/a");
	inproc_settle(p);
	inproc_restart(p);
	zk_reconnect(c, p, 0);
	zk_attach(c, c);
	inproc_settle(p);
	renew(c, since, &(struct watched){ .recursive = "/" });
	inproc_settle(p);
	ck_told(c, "OPEN\nEVENT CREATED \"/a\"\nEVENT DELETED \"/a\"\n1 OK\n");
	zk_free(w);
	zk_free(c);
}

/* A return that has much to be told lets others have their turn, and is told no more than it reads. */
TEST(test_long_replay_holds_up_neither_others_nor_memory)
{
	enum { MANY = 50000 };
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 0), *d = zk_session(p, 0);
	int64_t since = now();
	char path[1000];
	memset(path, 'x', sizeof path);
	path[0] = '/';
	path[sizeof path - 1] = '\0';
	zk_create(w, path, "", 0);
	inproc_settle(p);
	for (int i = 0; i < MANY; i++) {
		zk_set(w, i % 10 == 0 ? path : "/", "");
		if (i % 1000 == 0) {
			inproc_settle(p);
			zk_told(w);
		}
	}
	inproc_settle(p);
	c->link->reads = false;
	renew(c, since, &(struct watched){ .persistent = path });
	zk_exists(d, "/", false);
	inproc_io(p, 0);
	inproc_io(p, 0);
	ck_told(d, "1 OK\n");
	ck_assert_uint_eq(c->link->received.len, c->link->received_at);
	inproc_settle(p);
	size_t waits = srv_output(c->link->conn).len;
	ck_assert_uint_gt(waits, LIMIT_UNREAD_BYTES);
	ck_assert_uint_lt(waits, LIMIT_UNREAD_BYTES + LIMIT_TURN_REPLY_BYTES);
	c->link->reads = true;
	inproc_settle(p);
	struct zk_reply m;
	for (int i = 0; i <= MANY / 10; i++) {
		ck_assert(zk_next(c, &m));
		ck_assert(m.event);
	}
	ck_told(c, "1 OK\n");
	zk_free(w);
	zk_free(c);
	zk_free(d);
}

/* Nearly as long as a frame may be. Only its first part is there. */
TEST(test_deepest_path_that_a_client_can_name_takes_no_time)
{
	enum { LONG = 1000000 };
	struct zk_client *w = zk_session(p, 0), *c = zk_session(p, 0);
	char *path = rt_alloc(LONG);
	for (int i = 0; i < LONG - 1; i++)
		path[i] = i % 2 == 0 ? '/' : 'a';
	path[LONG - 1] = '\0';
	int64_t since = now();
	zk_create(w, "/a", "", 0);
	inproc_settle(p);
	for (int i = 0; i < 5; i++)
		renew(c, since, &(struct watched){ .exist = path });
	inproc_settle(p);
	ck_told(c, "1 OK\n2 OK\n3 OK\n4 OK\n5 OK\n");
	rt_free(path);
	zk_free(w);
	zk_free(c);
}

#define MIB (1u << 20)

/* A session ends with a hundred nodes, whose names are long, and many watch: what each of them is told of it, one
 * behind the other. Every sixth watches the same. */
static char *end_of_a_session(int clients, uint64_t client_bytes, bool reads)
{
	enum { NODES = 100, CLIENTS = 42, NAME = 10000 };
	struct zk_client *watching[CLIENTS];
	char path[NAME];
	struct rt_buf all;
	begin_with(&(struct inproc_config){ .seed = 1, .client_bytes = client_bytes });
	struct zk_client *w = zk_session(p, 0), *ending = zk_session(p, 0);
	zk_create(w, "/d", "", 0);
	memset(path, 'x', sizeof path);
	memcpy(path, "/d/", 3);
	path[NAME - 1] = '\0';
	for (int i = 0; i < NODES; i++) {
		path[3] = (char)('0' + i / 10);
		path[4] = (char)('0' + i % 10);
		zk_create(ending, path, "", 1);
	}
	inproc_settle(p);
	for (int i = 0; i < clients; i++) {
		watching[i] = zk_session(p, 0);
		add_watch(watching[i], "/", 1);
		add_watch(watching[i], "/d", 0);
		zk_children(watching[i], "/d", i % 2 == 0);
		zk_exists(watching[i], path, i % 3 == 0);
		inproc_settle(p);
		zk_told(watching[i]);
		watching[i]->link->reads = reads;
	}
	p->client_bytes_peak = 0;
	zk_close(ending);
	inproc_settle(p);
	rt_buf_init(&all, SIZE_MAX);
	for (int i = 0; i < clients; i++) {
		rt_buf_str(&all, zk_told(watching[i]));
		zk_free(watching[i]);
	}
	rt_buf_char(&all, '\0');
	zk_free(w);
	zk_free(ending);
	return (char *)all.p;
}

TEST_CASE("crowds");

static void commit(void)
{
	while (inproc_core(p) + inproc_sync(p) > 0)
		continue;
}

TEST(test_a_reply_does_not_wait_for_a_crowd_and_no_watcher_starves)
{
	enum { CROWD = 40 };
	begin_with(&(struct inproc_config){ .seed = 1 });
	struct zk_client *crowd[CROWD], *w = zk_session(p, 0);
	for (int i = 0; i < CROWD; i++) {
		add_watch(crowd[i] = zk_session(p, 0), "/", 1);
		inproc_settle(p);
		zk_told(crowd[i]);
	}
	zk_create(w, "/a", "", 0);
	inproc_io(p, 0);
	commit();
	inproc_io(p, 0);
	ck_assert_str_ne(zk_told(w), "");
	ck_assert_uint_gt(inproc_unsent_bytes(crowd[CROWD / 2]->link), 0);
	for (int i = 0; i < CROWD; i++) {
		zk_exists(w, "/a", false);
		inproc_io(p, 0);
		ck_assert_str_ne(zk_told(w), "");
	}
	for (int i = 0; i < CROWD; i++) {
		ck_assert_ptr_nonnull(strstr(zk_told(crowd[i]), "/a"));
		zk_free(crowd[i]);
	}
	zk_free(w);
	end();
}

TEST(test_apply_waits_while_the_feed_could_become_many_events)
{
	enum { WATCHES = 4096, WRITES = 900 };
	begin_with(&(struct inproc_config){ .seed = 1 });
	struct zk_client *c = zk_session(p, 0), *w = zk_session(p, 0);
	char path[20];
	for (int i = 0; i < WATCHES; i++) {
		(void)snprintf(path, sizeof path, "/%d", i);
		add_watch(c, path, 1);
	}
	inproc_settle(p);
	int64_t before = now();
	for (int i = 0; i < WRITES; i++)
		zk_create(w, "/n", "", WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL);
	while (inproc_io(p, 0))
		continue;
	commit();
	ck_assert_int_gt(now(), before);
	ck_assert_int_le(now() - before, LIMIT_APPLY_ENTRIES);
	inproc_settle(p);
	ck_assert_int_eq(now() - before, WRITES);
	zk_free(c);
	zk_free(w);
	end();
}

TEST_CASE("memory");

TEST(test_what_many_are_told_at_once_is_sent_in_parts)
{
	char *six = end_of_a_session(6, 0, true);
	ck_assert_uint_eq(p->feed_parts, 1); /* all of it, at its end */
	inproc_free(p);
	char *all = end_of_a_session(42, 0, true);
	ck_assert_uint_ge(p->feed_parts, 3);
	/* buffers are up to twice as long as what is in them */
	ck_assert_uint_lt(p->client_bytes_peak, 2 * LIMIT_TURN_EVENT_BYTES + 4 * MIB);
	ck_assert_uint_eq(strlen(all), 7 * strlen(six));
	for (size_t i = 0; i < 7; i++)
		ck_assert_int_eq(memcmp(all + i * strlen(six), six, strlen(six)), 0);
	free(all);
	free(six);
	inproc_free(p);
}

TEST(test_who_does_not_read_what_many_are_told_has_to_go)
{
	char *told = end_of_a_session(42, 20 * MIB, false);
	ck_assert_uint_lt(p->client_bytes_peak, 20 * MIB + 2 * LIMIT_TURN_EVENT_BYTES + 4 * MIB);
	ck_assert_ptr_nonnull(strstr(told, "CLOSED"));
	ck_assert_uint_ge(stats(0).shed, 20);
	ck_assert_uint_lt(stats(0).shed, 42);
	free(told);
	inproc_free(p);
}
