/* Catching up over a link with a bandwidth and a delay, in virtual time. Server 1 leads, and server 3 is behind. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "daemon/base/limits.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/raft_world.h"

#define MIB (1U << 20)
#define MBIT INT64_C(125) /* in bytes a millisecond */
#define PATIENCE_MS 200000

static struct world w;
static struct {
	int64_t bytes_per_ms, delay_ms; /* between 1 and 3; the delay is one way */
	int64_t write_ms;               /* of a chunk, at 3 */
	bool down;
	int64_t busy_until_us;
	uint64_t chunk_bytes, entry_bytes; /* that have reached 3 */
	int64_t heartbeat_wait_ms;         /* the longest, in the queue */
	uint32_t fresh_wants;              /* times that the driver was asked to begin a transfer */
} link;

static bool is_on_link(const struct world_message *m) { return m->from == 3 || m->to == 3; }

static void on_sent(struct world *unused, struct world_message *m)
{
	if (is_on_link(m) && link.down) {
		rt_free(m);
		return;
	}
	if (m->from == 1 && m->to == 3) {
		if (link.busy_until_us < w.now_ms * 1000)
			link.busy_until_us = w.now_ms * 1000;
		int64_t wait_ms = link.busy_until_us / 1000 - w.now_ms;
		if (m->bytes[0] == PEER_MESSAGE_APPEND && wait_ms > link.heartbeat_wait_ms)
			link.heartbeat_wait_ms = wait_ms;
		link.busy_until_us += m->len * INT64_C(1000) / link.bytes_per_ms;
		m->at_ms = link.busy_until_us / 1000;
	}
	m->at_ms += is_on_link(m) ? link.delay_ms : 0;
	rt_list_append(&w.net, &m->link);
}

static void count(const struct world_message *m)
{
	struct rt_reader r = rt_reader_of(m->bytes, m->len);
	struct peer_header h;
	struct peer_state chunk;
	ck_assert_int_eq(peer_header_decode(&r, &h), 0);
	if (h.kind == PEER_MESSAGE_STATE && peer_state_decode(&r, &chunk) == 0)
		link.chunk_bytes += chunk.bytes.len;
	if (h.kind == PEER_MESSAGE_APPEND && h.to == 3)
		link.entry_bytes += rt_left(&r) - PEER_APPEND_BYTES;
}

static void deliver_due(void)
{
	rt_list_each (&w.net, it, next) {
		struct world_message *m = rt_list_entry(it, struct world_message, link);
		if (m->at_ms > w.now_ms)
			continue;
		count(m);
		world_deliver(&w, m);
	}
}

static void work(struct world_server *s)
{
	while (world_sync(&w, s->id))
		continue;
	int64_t due_ms = w.now_ms - (s->id == 3 ? link.write_ms : 0);
	const struct world_job *job = rt_list_empty(&s->jobs)
					      ? NULL
					      : rt_list_entry(s->jobs.next, struct world_job, link);
	if (job != NULL && job->at_ms <= due_ms) {
		link.fresh_wants += job->kind == WORLD_WANT && job->want.transfer == 0;
		world_job(&w, s->id);
	}
	if (s->wake_ms <= w.now_ms) {
		world_begin(&w, s->id);
		world_end(&w, s->id);
	}
}

static void run_for(int64_t ms)
{
	for (; ms > 0; ms--) {
		w.now_ms++;
		deliver_due();
		for (uint32_t id = 1; id <= 3; id++)
			work(&w.servers[id]);
	}
}

static void break_link(int64_t ms)
{
	rt_list_each (&w.net, it, next) {
		struct world_message *m = rt_list_entry(it, struct world_message, link);
		if (is_on_link(m))
			world_drop(m);
	}
	link.busy_until_us = 0;
	link.down = true;
	run_for(ms);
	link.down = false;
}

/* Server 1 is elected while 3 is cut off. */
static void begin_world(int64_t bytes_per_ms, int64_t round_trip_ms)
{
	memset(&link, 0, sizeof link);
	link.bytes_per_ms = bytes_per_ms;
	link.delay_ms = round_trip_ms / 2;
	link.down = true;
	world_init(&w, 1);
	w.sent = on_sent;
	w.piece_bytes = LIMIT_STATE_PIECE_BYTES;
	w.config.append_bytes = LIMIT_APPEND_BYTES;
	w.config.window_bytes = LIMIT_APPEND_WINDOW_BYTES;
	world_found(&w, 3);
	run_for(3000);
	if (w.servers[2].status.role == RAFT_LEADER) {
		raft_transfer(world_begin(&w, 2), 1);
		world_end(&w, 2);
		run_for(100);
	}
	ck_assert_int_eq(w.servers[1].status.role, RAFT_LEADER);
}

static void begin_transfer(uint32_t bytes, int64_t bytes_per_ms, int64_t round_trip_ms)
{
	begin_world(bytes_per_ms, round_trip_ms);
	w.state_bytes = bytes;
	world_propose(&w, 1, rt_slice_str("x"));
	run_for(100);
	world_save(&w, 1, 0);
	link.down = false;
}

/* How long it takes from the first chunk on. */
static int64_t finish_transfer_ms(void)
{
	int64_t ms = 0;
	for (int64_t end_ms = w.now_ms + PATIENCE_MS; w.installs == 0; ms += link.chunk_bytes > 0) {
		ck_assert_int_lt(w.now_ms, end_ms);
		run_for(1);
	}
	return ms;
}

static void teardown(void) { world_done(&w); }

static const struct {
	uint32_t mib;
	int64_t bytes_per_ms, round_trip_ms;
} links[] = {
	{ 1, MBIT / 4, 2 },
	{ 8, 4 * MBIT, 0 },
	{ 8, 4 * MBIT, 100 },
	{ 64, 100 * MBIT, 100 },
	{ 32, 10 * MBIT, 400 },
};

TEST_CASE("raft snapshot", .teardown = teardown);

TEST(test_a_transfer_fills_the_link_and_leaves_space_for_heartbeats, .to = countof(links))
{
	begin_transfer(links[_i].mib * MIB, links[_i].bytes_per_ms, links[_i].round_trip_ms);
	int64_t needed_ms = w.state_bytes / link.bytes_per_ms;
	ck_assert_int_le(finish_transfer_ms(), needed_ms * 13 / 10);
	ck_assert_uint_eq(link.chunk_bytes, w.state_bytes);
	/* The first window is sent before the bandwidth is known. */
	int64_t first_ms = (96 << 10) / link.bytes_per_ms;
	ck_assert_int_le(link.heartbeat_wait_ms, first_ms + 200 + links[_i].round_trip_ms);
}

TEST(test_the_window_shrinks_with_the_link)
{
	begin_transfer(64 * MIB, 100 * MBIT, 20);
	run_for(2000);
	link.bytes_per_ms = 4 * MBIT;
	run_for(10000);
	link.heartbeat_wait_ms = 0;
	uint64_t before = link.chunk_bytes;
	run_for(5000);
	ck_assert_int_le(link.heartbeat_wait_ms, 200);
	ck_assert_uint_ge(link.chunk_bytes - before, 4500 * 4 * MBIT);
}

TEST(test_a_link_that_gets_longer_is_filled_again)
{
	begin_transfer(32 * MIB, 4 * MBIT, 2);
	run_for(2000);
	link.delay_ms = 200;
	run_for(15000);
	uint64_t before = link.chunk_bytes;
	run_for(5000);
	ck_assert_uint_ge(link.chunk_bytes - before, 4500 * 4 * MBIT);
}

TEST(test_only_what_a_broken_connection_lost_is_sent_again)
{
	begin_transfer(4 * MIB, 4 * MBIT, 20);
	for (int i = 0; i < 3; i++) {
		run_for(1500);
		break_link(i * 700);
	}
	finish_transfer_ms();
	ck_assert_uint_le(link.chunk_bytes, w.state_bytes + (128 << 10));
}

TEST(test_a_slow_disk_at_the_receiver_causes_no_resend)
{
	begin_transfer(16 * MIB, 100 * MBIT, 20);
	link.write_ms = 3000;
	finish_transfer_ms();
	ck_assert_uint_eq(link.chunk_bytes, w.state_bytes);
}

TEST(test_a_receiver_that_restarts_gets_all_again)
{
	begin_transfer(2 * MIB, 4 * MBIT, 20);
	run_for(2000);
	world_crash(&w, 3, 0, 0);
	break_link(100);
	world_start(&w, 3);
	link.chunk_bytes = 0;
	finish_transfer_ms();
	ck_assert_uint_ge(link.chunk_bytes, w.state_bytes);
	ck_assert_uint_le(link.chunk_bytes, w.state_bytes + (128 << 10));
}

/* The leader hears that the member resyncs only when chunks are on their way. */
TEST(test_a_transfer_goes_on_when_its_receiver_begins_a_resync)
{
	begin_transfer(2 * MIB, 4 * MBIT, 20);
	run_for(2000);
	ck_assert(link.chunk_bytes > 0 && w.installs == 0);
	uint8_t bytes[PEER_HEADER_BYTES + PEER_MEND_BYTES];
	struct rt_writer out = rt_writer_of(bytes, sizeof bytes);
	struct peer_header h = {
		.kind = PEER_MESSAGE_MEND, .from = 1, .to = 3, .term = w.servers[1].status.term
	};
	memcpy(h.ensemble_id, w.config.ensemble_id, sizeof h.ensemble_id);
	peer_header_encode(&out, &h);
	peer_mend_encode(&out, &(struct peer_mend){ 0 });
	raft_receive(world_begin(&w, 3), rt_slice_of(bytes, sizeof bytes));
	world_end(&w, 3);
	run_for(10);
	ck_assert_uint_ne(w.servers[3].hard_state.mend_index, 0);
	finish_transfer_ms();
	ck_assert_uint_eq(link.chunk_bytes, w.state_bytes);
}

static uint64_t catch_up_pin(void) { return raft_catch_up_pin(w.servers[1].raft); }

static void write_entries(uint32_t count)
{
	static const uint8_t value[10000];
	for (uint32_t i = 0; i < count; i++)
		world_propose(&w, 1, rt_slice_of(value, sizeof value));
}

TEST(test_the_log_is_pinned_until_the_member_has_caught_up)
{
	begin_transfer(32 * MIB, 4 * MBIT, 20);
	ck_assert_uint_eq(catch_up_pin(), UINT64_MAX);
	uint64_t index = w.servers[1].saved.index;
	run_for(1000);
	write_entries(600);
	run_for(60000);
	ck_assert_uint_eq(catch_up_pin(), index + 1);
	finish_transfer_ms();
	run_for(5000);
	ck_assert_uint_gt(catch_up_pin(), index + 1);
	ck_assert_uint_lt(catch_up_pin(), index + 600);
	run_for(10000);
	ck_assert_uint_eq(w.servers[3].now.index, index + 600);
	ck_assert_uint_eq(catch_up_pin(), UINT64_MAX);
}

TEST(test_the_pin_outlasts_a_short_outage_but_not_a_long_one)
{
	begin_transfer(8 * MIB, 4 * MBIT, 20);
	run_for(1000);
	break_link(20000);
	ck_assert_uint_eq(catch_up_pin(), w.servers[1].saved.index + 1);
	break_link(11000);
	ck_assert_uint_eq(catch_up_pin(), UINT64_MAX);
}

/* The leader's driver has dropped the snapshot meanwhile, and offers a newer one. */
TEST(test_the_log_is_pinned_while_the_member_loads_its_snapshot)
{
	begin_transfer(1024, 4 * MBIT, 20);
	link.write_ms = 60000;
	uint64_t index = w.servers[1].saved.index;
	run_for(1000);
	write_entries(10);
	run_for(100);
	world_save(&w, 1, 10);
	run_for(50000);
	ck_assert_uint_eq(w.installs, 0);
	ck_assert_uint_eq(catch_up_pin(), index + 1);
	run_for(15000);
	ck_assert_uint_eq(w.installs, 1);
	ck_assert_uint_eq(w.servers[3].now.index, index + 10);
	ck_assert_uint_eq(catch_up_pin(), UINT64_MAX);
}

TEST(test_a_load_that_never_ends_does_not_pin_the_log)
{
	begin_transfer(1024, 4 * MBIT, 20);
	link.write_ms = 600000;
	run_for(1000);
	ck_assert_uint_ne(catch_up_pin(), UINT64_MAX);
	run_for(65000);
	ck_assert_uint_eq(w.installs, 0);
	ck_assert_uint_eq(catch_up_pin(), UINT64_MAX);
}

static void reject_snapshot(void)
{
	w.servers[3].spoils_state = true;
	for (int64_t end_ms = w.now_ms + PATIENCE_MS; w.servers[3].spoils_state; run_for(1))
		ck_assert_int_lt(w.now_ms, end_ms);
	run_for(500);
}

TEST(test_a_member_that_keeps_rejecting_its_snapshot_does_not_pin_the_log)
{
	begin_transfer(MIB, 4 * MBIT, 20);
	reject_snapshot();
	ck_assert_uint_eq(catch_up_pin(), w.servers[1].saved.index + 1);
	for (int i = 0; i < 3; i++) {
		reject_snapshot();
		ck_assert_uint_eq(catch_up_pin(), UINT64_MAX);
	}
	finish_transfer_ms();
	run_for(100);
	ck_assert_uint_eq(w.servers[3].now.index, w.servers[1].now.index);
}

/* The real driver keeps a snapshot for as long as it is asked for. With _i, the log has moved past it. */
TEST(test_a_rejected_snapshot_is_replaced_once_the_log_no_longer_follows_it, .to = 2)
{
	begin_transfer(1024, 4 * MBIT, 20);
	link.write_ms = 200;
	for (int64_t end_ms = w.now_ms + PATIENCE_MS; link.chunk_bytes == 0; run_for(1))
		ck_assert_int_lt(w.now_ms, end_ms);
	write_entries(1);
	run_for(100);
	world_save(&w, 1, _i ? 0 : 1);
	link.fresh_wants = 0;
	reject_snapshot();
	ck_assert_uint_eq(link.fresh_wants, _i);
}

/* The first message takes two seconds, or twenty heartbeats. */
TEST(test_a_probe_carries_its_entries_once)
{
	begin_world(MBIT, 2);
	write_entries(50);
	run_for(100);
	raft_disconnected(world_begin(&w, 1), 3);
	world_end(&w, 1);
	link.down = false;
	run_for(20000);
	ck_assert_uint_eq(w.servers[3].now.index, w.servers[1].now.index);
	ck_assert_uint_lt(link.entry_bytes, 2 * 50 * 10000);
}
