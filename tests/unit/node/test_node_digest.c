/* Whether all members have the same state: when they compare, and what follows from a mismatch. */
#include "tests/unit/node/node_ensemble.h"

static void deliver_digest(uint32_t server, uint64_t index, uint64_t digest)
{
	uint8_t bytes[200];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_digest_encode(&w, &(struct peer_digest){ index, digest });
	speaker = server;
	say(PEER_MESSAGE_DIGEST, 1, bytes, &w);
	speaker = 1;
}

static void get_status(struct node_status *st)
{
	node_status(n, st);
	ck_assert_uint_eq(st->applied, PEER_DIGEST_EVERY);
}

/* Its own entries up to the first one after which states are compared. */
static uint64_t lead_to_comparison(void)
{
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	make_open(
		&b, 0, &(struct disk_entry_session_open){ .server_id = 2, .timeout_ms = TIMEOUT });
	join_three();
	lead();
	say_appended(1);
	while (fx.persist_first + fx.persist_count <= PEER_DIGEST_EVERY)
		propose(0, &b);
	rt_buf_done(&b);
	step((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
	say_has(1, PEER_DIGEST_EVERY);
	deliver_round(1, PEER_DIGEST_EVERY, 1); /* for the read index that makes it current */
	while (node_ready(n)) {
		feed_clear(&fb);
		ck_assert_int_eq(node_apply(n, &fb, 1000, &err), 0);
		node_applied(n, &fb, now_ms);
	}
	return state_digest(node_state(n));
}

TEST_CASE("node_digest", .setup = begin, .teardown = end);

TEST(test_server_with_another_state_than_the_majority_serves_nobody)
{
	struct node_status st;
	uint64_t mine = lead_to_comparison();
	get_status(&st);
	ck_assert_ptr_null(st.not_serving);
	deliver_digest(1, PEER_DIGEST_EVERY, mine + 1);
	get_status(&st);
	ck_assert_ptr_null(st.not_serving); /* one against one: nobody knows yet */
	deliver_digest(3, PEER_DIGEST_EVERY, mine + 1);
	get_status(&st);
	ck_assert_ptr_nonnull(st.not_serving);
	ck_assert_int_eq(st.contact_ms, -1);
	for (int i = 0; i < 100; i++) {
		now_ms += 50;
		step((struct node_event){ .kind = NODE_TICK });
	}
	node_status(n, &st);
	ck_assert_int_ne(st.role, NODE_LEADER);
}

TEST(test_majority_with_one_state_serves_on_and_names_the_other)
{
	struct node_status st;
	uint64_t mine = lead_to_comparison();
	deliver_digest(1, PEER_DIGEST_EVERY, mine);
	deliver_digest(3, PEER_DIGEST_EVERY, mine + 1);
	get_status(&st);
	ck_assert_ptr_null(st.not_serving);
	ck_assert_uint_eq(st.digest_index, PEER_DIGEST_EVERY);
	ck_assert_uint_eq(st.digest_other, 3);
}

TEST(test_without_a_majority_for_one_state_nobody_serves)
{
	struct node_status st;
	uint64_t mine = lead_to_comparison();
	deliver_digest(1, PEER_DIGEST_EVERY, mine + 1);
	deliver_digest(3, PEER_DIGEST_EVERY, mine + 2);
	get_status(&st);
	ck_assert_ptr_nonnull(st.not_serving);
}

static size_t digests_sent_after(int64_t ms)
{
	size_t count = 0;
	now_ms += ms;
	say_has(1, PEER_DIGEST_EVERY); /* so that it goes on leading */
	step((struct node_event){ .kind = NODE_TICK });
	for (size_t i = 0; i < fx.message_count; i++)
		count += fx.messages[i].bytes.p[0] == PEER_MESSAGE_DIGEST;
	return count;
}

TEST(test_states_are_compared_when_a_member_connects_and_every_few_seconds)
{
	size_t sent = 0;
	lead_to_comparison();
	digests_sent_after(0);
	ck_assert_uint_eq(digests_sent_after(100), 0);
	step((struct node_event){ .kind = NODE_CONNECTED, .peer = 3 });
	ck_assert_uint_eq(digests_sent_after(100), 2);
	for (int i = 0; i < 50; i++)
		sent += digests_sent_after(100);
	ck_assert_uint_eq(sent, 2);
}
