/* Which peer connections a node gives up, and which are merely slow. */
#include "tests/unit/node/node_ensemble.h"

#define PATIENCE_MS 7000
#define PROBE_EVERY_MS 5000 /* while they are not answered */
#define LONG_MS 600000

enum speech { SILENT = 0, BYTES = 1, HEARS = 2, DEAF = 4, ACKS = 8, LEADS = 16 };

static struct node_redial redial;
static bool reported_deaf; /* in the node's latest probe to server 1 */

static void tick_and_listen(void)
{
	step((struct node_event){ .kind = NODE_TICK });
	for (size_t i = 0; i < fx.message_count; i++)
		if (fx.messages[i].to == 1 && fx.messages[i].bytes.p[0] == PEER_MESSAGE_PROBE)
			reported_deaf =
				fx.messages[i].bytes.p[PEER_HEADER_BYTES + PEER_PROBE_BYTES];
}

static void set_up(void)
{
	begin();
	join_three();
	tick_and_listen();
	step((struct node_event){ .kind = NODE_CONNECTED, .peer = 1 });
}

static void deliver_probe(unsigned speech)
{
	uint8_t bytes[200];
	struct rt_writer w = rt_writer_of(bytes + PEER_HEADER_BYTES, 100);
	peer_probe_encode(&w, &(struct peer_probe){ now_ms });
	peer_probe_more_encode(&w, &(struct peer_probe_more){ speech & DEAF });
	say(PEER_MESSAGE_PROBE, 0, bytes, &w);
}

static void deliver_heartbeat(void)
{
	uint8_t bytes[200];
	struct rt_writer w = rt_writer_of(bytes + PEER_HEADER_BYTES, 100);
	peer_append_encode(&w, &(struct peer_append){ 0 });
	say(PEER_MESSAGE_APPEND, 1, bytes, &w);
}

/* Server 1 goes on like that. The time until the node redials; LONG_MS if it does not. */
static int64_t redial_ms(unsigned speech)
{
	for (int64_t ms = TICK; ms < LONG_MS; ms += TICK) {
		now_ms += TICK;
		if (speech & BYTES)
			step((struct node_event){ .kind = NODE_RECEIVING, .peer = 1 });
		if (speech & ACKS)
			say_appended(0);
		if (speech & LEADS)
			deliver_heartbeat();
		if ((speech & (HEARS | DEAF)) && ms % PROBE_EVERY_MS == 0)
			deliver_probe(speech);
		tick_and_listen();
		if (fx.redial_count > 0) {
			redial = fx.redials[0];
			ck_assert_uint_eq(redial.peer, 1);
			return ms;
		}
	}
	return LONG_MS;
}

TEST_CASE("redials", .setup = set_up, .teardown = end);

TEST(test_a_silent_peer_is_redialled_once_and_notified)
{
	ck_assert_int_eq(redial_ms(SILENT), PATIENCE_MS);
	ck_assert(redial.both_ways && !redial.has_worked && reported_deaf);
	ck_assert_int_eq(redial_ms(SILENT), LONG_MS);
}

TEST(test_a_new_member_has_not_been_silent)
{
	reported_deaf = true;
	tick_and_listen();
	ck_assert(!reported_deaf);
}

TEST(test_a_peer_that_hears_nothing_keeps_its_own_connection)
{
	deliver_probe(HEARS);
	ck_assert_int_eq(redial_ms(DEAF | LEADS), PATIENCE_MS);
	ck_assert(!redial.both_ways && redial.has_worked);
}

TEST(test_a_backlog_in_either_direction_is_waited_for)
{
	ck_assert_int_eq(redial_ms(BYTES), LONG_MS);
	ck_assert(!reported_deaf);
	ck_assert_int_eq(redial_ms(LEADS), LONG_MS);
	ck_assert_int_eq(redial_ms(HEARS), LONG_MS);
	ck_assert_int_eq(redial_ms(ACKS), LONG_MS);
}

TEST(test_the_nodes_own_pause_is_no_silence_of_its_peer)
{
	now_ms += LONG_MS;
	ck_assert_int_ge(redial_ms(SILENT), PATIENCE_MS);
}
