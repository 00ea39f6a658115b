/* Fair admission of writes: how much is in the log ahead of a quiet client, beside a flood at any
 * member of an ensemble. Every disk takes a millisecond, and one more for each DISK_COST_PER_MS. */
#include "tests/unit/unit.h"

#include "daemon/core/server/admit/srv_window.h"
#include "tests/lib/c/inproc_ensemble.h"
#include "tests/lib/c/zk_client.h"

enum {
	DISK_COST_PER_MS = 64 << 10,
	FLOODERS = 4,
	SMALL = 100,
	LARGE = 100000,
	WARM_UP_MS = 150,
	/* Each flooder offers so much, which is 32 ms of the disk's time for all of them. */
	OFFERED_COST = 512 << 10,
	MOST_AHEAD = 12 * DISK_COST_PER_MS,
};

struct writer {
	struct zk_client *client;
	size_t bytes; /* of each write */
	uint64_t sent, answered;
};

static struct ensemble ensemble;
static struct writer flooders[FLOODERS];
static uint32_t flooder_count;
static struct disk {
	uint64_t logged, syncing, synced; /* cost */
	struct inproc_write *last;        /* of the sync under way; NULL for none */
	int64_t done_ms;
} disks[ENSEMBLE_SERVERS_MAX + 1];
static int64_t now_ms, sync_ms;

static void on_logs(void *arg, const struct raft_entry *e)
{
	disks[((struct ensemble_server *)arg)->id].logged += write_cost(e->payload.len);
}

static void begin(void)
{
	ensemble_init(&ensemble, 3, 0);
	memset(disks, 0, sizeof disks);
	flooder_count = 0;
	now_ms = 0;
	sync_ms = 1;
	for (uint32_t id = 1; id <= ensemble.count; id++)
		ensemble.servers[id].process->config.logs = on_logs;
}

static void end(void)
{
	for (uint32_t i = 0; i < flooder_count; i++)
		zk_free(flooders[i].client);
	ensemble_done(&ensemble);
}

/* The leader for 0, and the followers for 1 and 2. */
static struct inproc *member(uint32_t place)
{
	return ensemble.servers[(ensemble_leader(&ensemble) - 1 + place) % 3 + 1].process;
}

static struct zk_client *connect_to(uint32_t place)
{
	struct zk_client *c = zk_new(member(place), 0);
	zk_open(c);
	return c;
}

static void add_flooder(uint32_t place, size_t bytes)
{
	flooders[flooder_count++] = (struct writer){ .client = connect_to(place), .bytes = bytes };
	ensemble_settle(&ensemble);
}

static void flood(struct writer *w)
{
	static char data[LARGE + 1];
	memset(data, 'x', w->bytes);
	data[w->bytes] = '\0';
	for (struct zk_reply reply; zk_next(w->client, &reply); w->answered++)
		ck_assert_int_eq(reply.err, 0);
	for (; (w->sent - w->answered) * write_cost(w->bytes) < OFFERED_COST; w->sent++) {
		w->client->next_xid = 1; /* the test's client has only so many */
		zk_set(w->client, "/", data);
	}
}

/* A sync covers only what was logged when it began, and the next one begins at once. */
static void run_disk(uint32_t id)
{
	struct disk *d = &disks[id];
	struct inproc *p = ensemble.servers[id].process;
	ensemble.servers[id].disk_stalled = true;
	if (d->last != NULL && now_ms >= d->done_ms) {
		struct inproc_write *later = d->last->next;
		d->last->next = NULL;
		inproc_sync(p);
		ck_assert_ptr_null(p->writes);
		p->writes = later;
		d->synced = d->syncing;
		d->last = NULL;
	}
	if (d->last != NULL || p->writes == NULL)
		return;
	for (d->last = p->writes; d->last->next != NULL;)
		d->last = d->last->next;
	d->syncing = d->logged;
	d->done_ms = now_ms + sync_ms + (int64_t)((d->logged - d->synced) / DISK_COST_PER_MS);
}

static void run_ms(int64_t ms)
{
	for (; ms > 0; ms--) {
		now_ms++;
		for (uint32_t id = 1; id <= ensemble.count; id++) {
			inproc_advance(ensemble.servers[id].process, 1);
			run_disk(id);
		}
		for (uint32_t i = 0; i < flooder_count; i++)
			flood(&flooders[i]);
		ensemble_settle(&ensemble);
		for (uint32_t id = 1; id <= ensemble.count; id++)
			run_disk(id);
	}
}

/* The cost in the leader's log that is not yet durable. */
static uint64_t queued(void)
{
	const struct disk *d = &disks[ensemble_leader(&ensemble)];
	return d->logged - d->synced;
}

/* Waits for what the client has just sent. Returns the cost that the leader's disk had to write
 * before the answer, wherever the request has waited. */
static uint64_t cost_until_answer(struct zk_client *c)
{
	const struct disk *d = &disks[ensemble_leader(&ensemble)];
	uint64_t before = d->synced;
	ensemble_settle(&ensemble);
	for (int64_t give_up_ms = now_ms + 2000; strlen(zk_told(c)) == 0; run_ms(1))
		ck_assert_int_lt(now_ms, give_up_ms);
	return d->synced - before;
}

static uint64_t worst_of_writes(struct zk_client *c, int count)
{
	uint64_t worst = 0;
	for (int i = 0; i < count; i++) {
		zk_set(c, "/", "quiet");
		uint64_t cost = cost_until_answer(c);
		worst = cost > worst ? cost : worst;
		run_ms(i % 3);
	}
	return worst;
}

static struct zk_client *quiet_client(uint32_t place)
{
	struct zk_client *c = connect_to(place);
	cost_until_answer(c);
	worst_of_writes(c, 1);
	run_ms(WARM_UP_MS);
	return c;
}

static uint64_t flooded_cost(void)
{
	uint64_t cost = 0;
	for (uint32_t i = 0; i < flooder_count; i++)
		cost += flooders[i].answered * write_cost(flooders[i].bytes);
	return cost;
}

TEST_CASE("fair", .setup = begin, .teardown = end);

TEST(test_quiet_client_does_not_queue_behind_a_flood_at_any_member, .to = 10)
{
	static const uint32_t places[][2] = { { 0, 0 }, { 1, 1 }, { 0, 1 }, { 1, 0 }, { 1, 2 } };
	const uint32_t *place = places[_i / 2];
	for (int i = 0; i < FLOODERS; i++)
		add_flooder(place[0], _i % 2 ? LARGE : SMALL);
	run_ms(40);
	struct zk_client *quiet = quiet_client(place[1]);
	uint64_t before = flooded_cost();
	int64_t from_ms = now_ms;
	ck_assert_uint_le(worst_of_writes(quiet, 20), MOST_AHEAD);

	struct zk_client *newcomer = connect_to(place[1]);
	ck_assert_uint_le(cost_until_answer(newcomer), MOST_AHEAD);

	/* The flood still has most of the disk. */
	ck_assert_uint_ge(
		flooded_cost() - before, (uint64_t)(now_ms - from_ms) * DISK_COST_PER_MS / 3 * 2);
	zk_free(newcomer);
	zk_free(quiet);
}

/* Would catch: a flood that mistakes its own first writes, or its handshakes, for a quiet client. */
TEST(test_flood_alone_is_not_paced, .to = 2)
{
	for (int i = 0; i < FLOODERS; i++)
		add_flooder((uint32_t)i % 3, _i ? LARGE : SMALL);
	run_ms(WARM_UP_MS);
	uint64_t most = 0;
	for (int i = 0; i < 50; i++, run_ms(1))
		most = queued() > most ? queued() : most;
	ck_assert_uint_ge(most, FLOODERS * OFFERED_COST / 4 * 3);
	for (uint32_t place = 0; place < 3; place++)
		ck_assert(!node_has_quiet_clients(member(place)->node));
}

TEST(test_protection_ends_when_the_quiet_client_has_gone, .to = 2)
{
	struct zk_client *quiet = quiet_client(1);
	ensemble.servers[1].disk_stalled = ensemble.servers[2].disk_stalled = false;
	ensemble.servers[3].disk_stalled = false;
	ensemble_live(&ensemble, 2000);
	ck_assert(node_has_quiet_clients(member(2)->node));
	if (_i == 0)
		inproc_hang_up(quiet->link);
	else
		ensemble.away = member(1)->config.server_id;
	ensemble_live(&ensemble, 3500);
	ck_assert(!node_has_quiet_clients(member(2)->node));
	zk_free(quiet);
}

TEST(test_floods_share_by_cost_and_not_by_writes)
{
	add_flooder(0, SMALL);
	add_flooder(0, LARGE / 10);
	add_flooder(0, LARGE);
	struct zk_client *quiet = quiet_client(0);
	uint64_t before[3], cost[3];
	for (int i = 0; i < 3; i++)
		before[i] = flooders[i].answered;
	run_ms(300);
	for (int i = 0; i < 3; i++)
		cost[i] = (flooders[i].answered - before[i]) * write_cost(flooders[i].bytes);
	/* Not equal, since a connection misses turns while its next write is being read. Equal numbers
	 * of writes would differ by a factor of 160. */
	for (int i = 0; i < 9; i++)
		ck_assert_uint_lt(cost[i / 3], 3 * cost[i % 3]);
	zk_free(quiet);
}

/* Would catch: a fixed target, which a slow disk can never meet, so that the window closes. */
TEST(test_window_stays_open_on_a_slow_disk)
{
	sync_ms = 40;
	for (int i = 0; i < FLOODERS; i++)
		add_flooder(1, LARGE / 10);
	struct zk_client *quiet = quiet_client(0);
	run_ms(1000);
	uint64_t before = flooded_cost();
	run_ms(10 * sync_ms);
	ck_assert_uint_ge(flooded_cost() - before, 3 * FLOODERS * OFFERED_COST);
	zk_free(quiet);
}

TEST(test_throttle_stops_floods_and_lets_a_quiet_client_through)
{
	add_flooder(0, SMALL);
	struct zk_client *quiet = quiet_client(0);
	member(0)->given.throttle_writes = true;
	run_ms(50);
	uint64_t before = flooders[0].answered;
	worst_of_writes(quiet, 5);
	ck_assert_uint_eq(flooders[0].answered, before);

	member(0)->given.stop_writes = true;
	zk_set(quiet, "/", "held");
	run_ms(50);
	ck_assert_str_eq(zk_told(quiet), "");
	member(0)->given.stop_writes = false;
	member(0)->given.throttle_writes = false;
	cost_until_answer(quiet);
	run_ms(50);
	ck_assert_uint_gt(flooders[0].answered, before);
	zk_free(quiet);
}

TEST(test_leader_separates_its_own_pending_bytes_from_forwarded_ones)
{
	struct node_status st;
	add_flooder(1, LARGE);
	struct zk_client *quiet = quiet_client(0);
	sync_ms = 100;
	run_ms(20);
	node_status(member(0)->node, &st);
	ck_assert_uint_ge(st.foreign_bytes, LARGE);
	ck_assert_uint_eq(st.foreign_bytes, st.bytes_in_flight);
	zk_set(quiet, "/", "own");
	run_ms(1);
	node_status(member(0)->node, &st);
	ck_assert_uint_gt(st.bytes_in_flight, st.foreign_bytes);
	ck_assert_uint_lt(st.bytes_in_flight, st.foreign_bytes + 200);
	zk_free(quiet);
}

/* ---- the window alone ---- */

/* How many writes of 100 kB the window admits at once. */
static unsigned burst_at(struct window *w, int64_t at_ms)
{
	unsigned count = 0;
	for (; window_admits(w, 100000); count++)
		window_enter(w, 100000, at_ms);
	for (unsigned i = 0; i < count; i++)
		window_leave(w, 100000, at_ms);
	return count;
}

TEST(test_only_a_burst_after_an_idle_second_gets_a_credit)
{
	struct window w;
	window_init(&w);
	window_enforce(&w, true);
	ck_assert_uint_eq(burst_at(&w, 5000), 20);
	ck_assert_uint_eq(burst_at(&w, 5500), 1);
	ck_assert_uint_eq(burst_at(&w, 6500), 20);
}

TEST(test_a_new_period_drains_the_window_and_forgets_old_latencies)
{
	struct window w;
	window_init(&w);
	window_enforce(&w, true);
	window_note_log_time(&w, 100000);
	window_note_latency(&w, 600, 1);
	window_enter(&w, 2u << 20, 5000); /* the credit of a burst */
	window_leave(&w, 2u << 20, 5000);
	window_enter(&w, 600, 5000);
	ck_assert(window_admits(&w, 600));
	for (int64_t time_ms = 104000; time_ms <= 108000; time_ms += 4000) {
		window_note_log_time(&w, time_ms);
		for (int i = 0; i < 3; i++) {
			ck_assert(!window_admits(&w, 600));
			window_note_latency(&w, 600, 100);
			window_leave(&w, 600, 5000);
			window_enter(&w, 600, 5000);
		}
		ck_assert(window_admits(&w, 600));
	}
	/* A round that is good for a disk of 100 ms opens the window. */
	uint64_t size = w.size;
	for (int64_t ms = 5100; ms <= 5400; ms += 100) {
		window_enter(&w, size, ms - 100);
		window_leave(&w, size, ms);
		window_adjust(&w, ms);
	}
	ck_assert_uint_ge(w.size, 3 * size);
}
