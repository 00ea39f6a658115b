/* The rules between the core and its shards (daemon/core/replica). */
#include "tests/unit/server/one_server.h"

TEST_CASE("replica", .setup = begin, .teardown = end);

/* One batch, without running shard 1. */
static void write_root(struct zk_client *c)
{
	zk_set(c, "/", "x");
	while (inproc_io(p, 0) || inproc_core(p) || inproc_sync(p))
		continue;
}

TEST(test_a_change_wakes_another_shard_only_if_it_has_a_watch, .to = 2)
{
	struct zk_client *writer = zk_session(p, 0), *reader = zk_session(p, 1);
	zk_get(reader, "/", _i);
	inproc_settle(p);
	write_root(writer);
	ck_assert_int_eq(p->io[1].woken, _i);
	zk_free(writer);
	zk_free(reader);
}

TEST(test_apply_waits_for_a_shard_that_lags_by_the_whole_feed)
{
	struct zk_client *c = zk_session(p, 0);
	for (uint32_t i = 1; i <= LIMIT_FEED_BATCHES; i++) {
		write_root(c);
		ck_assert_str_ne(zk_told(c), "");
		ck_assert_int_eq(p->io[1].woken, i > LIMIT_FEED_BATCHES / 2);
	}
	write_root(c);
	ck_told(c, "");
	ck_assert(!p->core.woken);
	ck_assert_int_gt(replica_wake_at_ms(&p->replica), p->now_ms);
	inproc_io(p, 1);
	ck_assert(p->core.woken);
	inproc_settle(p);
	ck_assert_str_ne(zk_told(c), "");
	zk_free(c);
}

/* The reply promises the session for a timeout from when the ping was sent. */
TEST(test_a_request_is_not_dated_before_a_pause_that_preceded_it)
{
	struct zk_client *c = zk_session(p, 0);
	p->io[0].paused_ms = p->now_ms;
	p->now_ms += 3000;
	zk_ping(c);
	inproc_settle(p);
	ck_told(c, "-2 OK\n");
	inproc_live(p, c->timeout_ms - 100);
	ck_told(c, "");
	inproc_live(p, 1000);
	ck_told(c, "CLOSED\n");
	zk_free(c);
}

TEST(test_a_session_at_one_shard_counts_at_all)
{
	p->budget.sessions = 1;
	struct zk_client *first = zk_session(p, 0), *second = zk_new(p, 1);
	zk_open(second);
	inproc_settle(p);
	ck_told(second, "CLOSED\n");
	zk_free(first);
	zk_free(second);
}

TEST(test_a_request_that_is_larger_than_the_pool_is_served)
{
	struct zk_client *c = zk_session(p, 0);
	p->budget.client_bytes = 100000;
	zk_set(c, "/", big(1000000));
	inproc_settle(p);
	ck_assert_ptr_nonnull(strstr(zk_told(c), "1 OK"));
	zk_free(c);
}

TEST(test_apply_waits_for_a_shard_that_lags_by_a_large_removal)
{
	struct zk_client *owner = zk_session(p, 0), *writer = zk_session(p, 0);
	for (int i = 1; i <= 40000; i++) {
		zk_create(owner, "/e", "", 3);
		if (i % 1000 == 0) {
			inproc_settle(p);
			(void)zk_told(owner);
		}
	}
	zk_close(owner);
	while (inproc_io(p, 0) || inproc_core(p) || inproc_sync(p))
		continue;
	write_root(writer);
	ck_told(writer, "");
	ck_assert(p->io[1].woken);
	inproc_settle(p);
	ck_told(writer, "1 OK\n");
	zk_free(owner);
	zk_free(writer);
}

enum { CROWD = 40, EVENT_PATH_BYTES = 50000, BURST = 100 };

/* The writer's burst makes 200 MB of events, which take that long to send. */
static struct zk_client *gather_crowd(struct zk_client *ret_crowd[CROWD], char *path, int64_t ms)
{
	struct zk_client *writer = zk_session(p, 1);
	struct rt_buf request = { .max = SIZE_MAX };
	MAKE(&request, wire_add_watch_request, { rt_slice_str("/"), 1 });
	sprintf(path, "/%s", big(EVENT_PATH_BYTES));
	zk_create(writer, path, "", 0);
	inproc_settle(p);
	for (int i = 0; i < CROWD; i++)
		zk_send(ret_crowd[i] = zk_session(p, 0), WIRE_OP_ADD_WATCH, make_slice(&request));
	inproc_settle(p);
	rt_buf_done(&request);
	p->bytes_per_ms = (size_t)((int64_t)CROWD * BURST * EVENT_PATH_BYTES / ms);
	return writer;
}

static void write_burst(struct zk_client *writer, const char *path)
{
	for (int i = 0; i < BURST; i++)
		zk_set(writer, path, "");
	while (inproc_io(p, 1) || inproc_core(p) || inproc_sync(p))
		continue;
}

static void dismiss(struct zk_client *crowd[CROWD], struct zk_client *writer)
{
	for (int i = 0; i < CROWD; i++)
		zk_free(crowd[i]);
	zk_free(writer);
}

/* R7 */
TEST(test_no_event_is_sent_after_the_contact_has_run_out)
{
	static char path[EVENT_PATH_BYTES + 2];
	struct zk_client *crowd[CROWD], *writer = gather_crowd(crowd, path, 60000);
	int64_t began_ms = p->contact_ms = p->now_ms;
	write_burst(writer, path);
	inproc_io(p, 0);
	ck_assert_int_lt(p->now_ms - began_ms, crowd[0]->timeout_ms / 3 + 6000); /* and one flush */
	ck_assert_ptr_null(crowd[0]->link->conn);
	dismiss(crowd, writer);
}

/* R6 */
TEST(test_a_drain_that_is_sent_in_one_flush_counts_too)
{
	static char path[EVENT_PATH_BYTES + 2];
	struct zk_client *crowd[CROWD], *writer = gather_crowd(crowd, path, 40000);
	for (size_t bytes = 0; bytes < LIMIT_TURN_EVENT_BYTES / 4;
		bytes += CROWD * EVENT_PATH_BYTES)
		zk_set(writer, path, "");
	while (inproc_io(p, 1) || inproc_core(p) || inproc_sync(p))
		continue;
	inproc_settle(p);
	ck_assert_uint_ne(p->replica.shards[0]->backlog_max, 0);
	dismiss(crowd, writer);
}

/* R6 */
TEST(test_a_slow_drain_holds_the_writers_back_until_it_is_quick_again)
{
	static char path[EVENT_PATH_BYTES + 2];
	struct zk_client *crowd[CROWD], *writer = gather_crowd(crowd, path, 2000);
	write_burst(writer, path);
	inproc_settle(p);
	write_burst(writer, path);
	int64_t began_ms = p->now_ms;
	inproc_io(p, 0);
	ck_assert_int_lt(p->now_ms - began_ms, 500);
	p->bytes_per_ms = 0;
	uint64_t most = p->replica.shards[0]->backlog_max;
	inproc_settle(p);
	ck_assert_uint_gt(p->replica.shards[0]->backlog_max, 2 * most);
	dismiss(crowd, writer);
}

static uint64_t process_bytes;
static uint64_t measure_process(void) { return process_bytes; }

static uint64_t ephemerals(void)
{
	struct state_counts counts;
	state_counts(node_state(p->node), &counts);
	return counts.ephemerals;
}

/* The session is closed or expires. Then the memory becomes free, or never does. */
TEST(test_a_mass_deletion_waits_for_its_memory_but_not_for_ever, .to = 4)
{
	enum { NODES = LIMIT_APPLY_CHANGES + 1, GIB = 1 << 30 };
	struct pool *pool = &p->replica.pool;
	struct zk_client *owner = zk_session(p, 0), *writer = zk_session(p, 0);
	for (int i = 0; i < NODES; i++)
		zk_create(owner, "/e", "", 3);
	inproc_settle(p);
	process_bytes = GIB;
	p->budget.client_bytes = GIB / 8;
	pool_protect(pool, (struct pool_process){ GIB, .measure = measure_process });
	pool_add(pool, POOL_HELD, GIB / 2);
	write_root(writer);
	ck_told(writer, "1 OK\n");
	ck_assert_uint_eq(pool_surge_bytes(pool, p->now_ms), 0);

	zk_set(owner, "/", ""); /* which would share a batch with the close */
	if (_i % 2 == 0)
		zk_close(owner);
	while (ephemerals() > 0 && pool_surge_bytes(pool, p->now_ms) == 0)
		inproc_live(p, 100);
	inproc_live(p, 500);
	ck_assert_uint_eq(ephemerals(), NODES);
	ck_assert_int_eq(replica_wake_at_ms(&p->replica), p->now_ms + POOL_POLL_MS);
	process_bytes = _i < 2 ? GIB / 2 : GIB;
	inproc_live(p, _i < 2 ? POOL_POLL_MS : 2500);
	ck_assert_uint_eq(ephemerals(), 0);
	zk_free(owner);
	zk_free(writer);
}
