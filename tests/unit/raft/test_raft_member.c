/* The rules that one member follows. Whole ensembles get over a wrong timer, a needless message or a lax check by
 * retrying, so each is checked here on both sides of its limit. */
#include <stdcountof.h>

#include "tests/unit/raft/one_member.h"

TEST_CASE("member", .teardown = teardown);

/* ---- input ---- */

TEST(test_a_message_of_the_wrong_length_changes_nothing)
{
#define KIND(name)                                                                                 \
	{                                                                                          \
		PEER_MESSAGE_##name, PEER_##name##_BYTES                                           \
	}
	static const uint8_t kinds[][2] = { KIND(VOTE), KIND(VOTED), KIND(APPEND), KIND(APPENDED),
		KIND(CAMPAIGN), KIND(READ), KIND(READ_INDEX), KIND(DURABLE), KIND(FAST_READ),
		KIND(MEND), KIND(STATE_RECEIVED) };
	start_following(1);
	for (size_t i = 0; i < countof(kinds); i++) {
		size_t whole = PEER_HEADER_BYTES + kinds[i][1];
		compose(2, kinds[i][0]);
		rt_buf_put(&message, payload + 1, kinds[i][1] + 1u);
		for (message.len = 0; message.len <= whole + 1; message.len++) {
			uint64_t before = st.strange;
			ASSERT(deliver() || (fx.message_count == 0 && fx.write == 0));
			ASSERT(st.strange == before + (message.len != whole));
		}
		term = st.term + 1;
		heartbeat(0);
	}
}

TEST(test_only_the_terms_leader_is_followed)
{
	start_following(1);
	append(100);
	sync_log();
	ck_assert(!DELIVER(3, CAMPAIGN, campaign, 0) && !DELIVER(3, MEND, mend, 0) &&
		  !DELIVER(3, DURABLE, durable, 1));
	ck_assert(
		!DELIVER(3, STATE, state, 1, 5, 1, .last = true, .members = make_slice(&members)));
	DELIVER(2, CAMPAIGN, campaign, 2);
	ck_assert(st.leader == 2 && !st.mending && !st.installing && st.committed == 0);
	term = 2 + TERM_STEP_MAX;
	ck_assert(!DELIVER(3, APPEND, append, 0));
	term--;
	ck_assert(DELIVER(3, APPEND, append, 0) && st.leader == 3);
	term = 1;
	SENT(APPENDED);
	DELIVER(2, STATE, state, 0);
	DELIVER(2, APPEND, append, 0);
	DELIVER(2, MEND, mend, 0);
	ck_assert(SENT(APPENDED) == 2 && LAST(APPENDED, appended).refused);
}

static bool accepts_members(
	const struct raft_member *list, uint32_t count, bool joint, int extra_bytes)
{
	struct rt_buf b = { .max = SIZE_MAX };
	MAKE(&b, disk_entry_header, { .kind = DISK_ENTRY_KIND_MEMBERS });
	raft_members_encode(&b, list, count, joint);
	rt_buf_char(&b, 0);
	bool accepted = append_bytes(rt_slice_of(b.p, b.len - 1 + extra_bytes));
	rt_buf_done(&b);
	return accepted;
}

TEST(test_entries_and_member_lists_are_checked)
{
	struct raft_member list[MEMBERS_MAX + 1];
	start_following(1);
	ck_assert(!append(DISK_ENTRY_HEADER_BYTES - 1) && append(DISK_ENTRY_HEADER_BYTES));
	for (uint32_t i = 0; i <= MEMBERS_MAX; i++)
		list[i] = (struct raft_member){ .id = i + 1, .votes = RAFT_VOTER };
	ck_assert(accepts_members(list, MEMBERS_MAX, false, 0) &&
		  !accepts_members(list, MEMBERS_MAX + 1, false, 0));
	ck_assert(!accepts_members(list, 2, false, 1) && !accepts_members(list, 2, false, -1));
	for (uint8_t votes = 0; votes < 8; votes++) {
		list[0].votes = votes;
		ck_assert(accepts_members(list, 1, false, 0) == (votes == 1));
		ck_assert(accepts_members(list, 2, false, 0) == (votes <= 1));
		ck_assert(accepts_members(list, 2, true, 0) ==
			  (votes == 2 || votes == 3 || votes == 6));
	}
	list[0] = list[1];
	ck_assert(!accepts_members(list, 2, false, 0));
}

TEST(test_a_log_that_is_read_back_is_checked)
{
	const struct rt_slice noop = rt_slice_of(payload, DISK_ENTRY_HEADER_BYTES);
	static const uint8_t no_list[DISK_ENTRY_HEADER_BYTES] = { DISK_ENTRY_KIND_MEMBERS };
	create(1, (struct raft_recovered){
			  .applied_index = 5, .applied_term = 2, .log_index = 5, .log_term = 2 });
	ck_assert(!raft_recover(r, 7, 2, noop, &chunk) && !raft_recover(r, 6, 1, noop, &chunk));
	ck_assert(!raft_recover(r, 6, TERM_MAX + 1, noop, &chunk) &&
		  raft_recover(r, 6, TERM_MAX, noop, &chunk));
	ck_assert(!raft_recover(r, 7, TERM_MAX, rt_slice_of(payload, noop.len - 1), &chunk));
	ck_assert(!raft_recover(r, 8, TERM_MAX, rt_slice_of(no_list, noop.len), &chunk));
}

TEST(test_a_change_of_members_is_checked)
{
	struct raft_member list[MEMBERS_MAX + 1] = { founders[0] };
	start_leading();
	for (uint32_t i = 1; i <= MEMBERS_MAX; i++)
		list[i].id = i + 1;
	ck_assert(raft_check_change(r, list, MEMBERS_MAX) == RAFT_DONE);
	ck_assert(raft_check_change(r, list, MEMBERS_MAX + 1) == RAFT_BAD &&
		  raft_check_change(r, list + 1, 2) == RAFT_BAD);
	list[1] = list[0];
	ck_assert(raft_check_change(r, list, 2) == RAFT_BAD);
	/* Member 2 counts until it has left. */
	ck_assert(raft_check_change(r, list + 1, MEMBERS_MAX) == RAFT_BAD);
	list[0].votes = RAFT_VOTER_OLD;
	ck_assert(raft_check_change(r, list, 1) == RAFT_BAD);
	for (int is_behind = 0; is_behind < 2; is_behind++) {
		propose(is_behind ? 1 : 1024);
		sync_log();
		acknowledge(3, st.last_index);
		ck_assert(raft_check_change(r, founders, 2) ==
			  (is_behind ? RAFT_NO_QUORUM : RAFT_DONE));
	}
}

/* ---- elections ---- */

TEST(test_each_step_of_an_election_restarts_the_timer, .to = SEEDS_TRIED)
{
	start(_i, false);
	ck_assert(has_whole_timeout());
	pass(due_in());
	ck_assert(SENT(VOTE) == 1 && has_whole_timeout());
	become_candidate();
	pass(2 * ELECTION);
	ck_assert(SENT(VOTE) == 1 && fx.wake_at_ms == INT64_MAX && !would_vote());
	sync_log();
	ck_assert(SENT(VOTE) == 1 && !LAST(VOTE, vote).handed_over && has_whole_timeout());
	pass(due_in() - 1);
	term++;
	DELIVER(3, VOTED, voted, 0);
	sync_log();
	ck_assert(st.role == RAFT_FOLLOWER && has_whole_timeout());
	pass(due_in());
	SENT(VOTED);
	DELIVER(2, VOTE, vote, 0);
	pass(ELECTION);
	ck_assert(st.role == RAFT_FOLLOWER && SENT(VOTED) == 0);
	sync_log();
	ck_assert(SENT(VOTED) == 1 && has_whole_timeout());
	pass(due_in() - 1);
	DELIVER(2, VOTE, vote, 0);
	ck_assert(SENT(VOTED) == 1 && LAST(VOTED, voted).granted && has_whole_timeout());
}

TEST(test_a_leader_is_protected_for_one_timeout, .to = 2)
{
	start_following(1);
	pass(HEARTBEAT - 1);
	ITERATE(raft_receiving(r, 2));
	pass(1);
	ck_assert_uint_eq(SENT(APPENDED), 0);
	if (_i)
		ITERATE(raft_receiving(r, 2));
	else
		heartbeat(0);
	ck_assert(SENT(APPENDED) == 1 && has_whole_timeout());
	pass(ELECTION - 1);
	ITERATE(raft_receiving(r, 3));
	ck_assert(!would_vote());
	pass(1);
	ck_assert(would_vote());
}

TEST(test_a_member_that_was_paused_waits_one_more_heartbeat, .to = 2)
{
	start_following(1);
	for (int i = 0; i < 3; i++) {
		if (i == 1)
			heartbeat(0);
		if (i == 2)
			ITERATE(raft_receiving(r, 2));
		now = fx.wake_at_ms + HEARTBEAT;
		pass(1);
		ck_assert(st.has_leader && due_in() == HEARTBEAT);
	}
	if (_i)
		heartbeat(0);
	now = fx.wake_at_ms + HEARTBEAT - _i;
	pass(1);
	ck_assert(st.role == RAFT_PRE_CANDIDATE && !st.has_leader && st.leader == 0);
}

TEST(test_a_broken_connection_hastens_elections_once_a_second, .to = SEEDS_TRIED)
{
	const int64_t trip_ms = _i % 2 * 40;
	start_following(_i);
	raft_round_trip(r, trip_ms);
	ITERATE(raft_disconnected(r, 3));
	ck_assert(st.has_leader);
	int64_t broke_ms = now;
	ITERATE(raft_disconnected(r, 2));
	ck_assert(!st.has_leader && is_due_within(0, 50 + 2 * trip_ms));
	for (pass(due_in() ?: 1); now < broke_ms + ELECTION; pass(due_in()))
		ck_assert(SENT(VOTE) == 1 && is_due_within(50 + 2 * trip_ms, 150 + 4 * trip_ms));
	ck_assert(has_whole_timeout());
	pass(broke_ms + 999 - now);
	heartbeat(0);
	ITERATE(raft_disconnected(r, 2));
	ck_assert(st.has_leader);
	pass(1);
	ITERATE(raft_disconnected(r, 2));
	ck_assert(!st.has_leader);
	term++;
	DELIVER(3, APPEND, append, 0);
	ITERATE(raft_disconnected(r, 3));
	ck_assert(!st.has_leader);
}

TEST(test_an_election_that_waited_for_the_disk_follows_soon, .to = SEEDS_TRIED)
{
	start_following(_i);
	append(100);
	pass(3 * ELECTION);
	sync_log();
	ck_assert(SENT(VOTE) == 0 && is_due_within(0, 50));
}

TEST(test_a_member_that_abstains_ends_its_campaign_but_votes)
{
	start(1, false);
	become_candidate();
	sync_log();
	ITERATE(raft_abstain(r));
	ck_assert(st.role == RAFT_FOLLOWER && fx.wake_at_ms == INT64_MAX && would_vote());
	heartbeat(0);
	ITERATE(raft_abstain(r));
	DELIVER(2, CAMPAIGN, campaign, 0);
	ck_assert(st.has_leader && has_whole_timeout());
}

TEST(test_failed_terms_double_the_timeout_and_a_lasting_leader_halves_it)
{
	static const int64_t factors[] = { 1, 1, 1, 2, 4, 8, 16, 16 };
	start(1, false);
	for (size_t i = 0; i < countof(factors); i++) {
		become_candidate();
		sync_log();
		ck_assert_int_eq(st.election_ms, ELECTION * factors[i]);
	}
	heartbeat(0);
	for (int64_t ms = 16 * ELECTION; ms > ELECTION; ms /= 2) {
		for (int64_t left_ms = 2 * ms; left_ms > 0; left_ms -= HEARTBEAT) {
			ASSERT(st.election_ms == ms);
			pass(HEARTBEAT);
			heartbeat(0);
		}
	}
	for (size_t i = 0; i < 4; i++) {
		become_candidate();
		sync_log();
		ck_assert_int_eq(st.election_ms, ELECTION * factors[i]);
	}
}

TEST(test_failed_terms_add_up_to_four_syncs_to_the_timer)
{
	const int64_t sync_ms = 2000;
	bool was_staggered = false;
	start_following(1);
	r->config.fixed_timeout = true;
	for (int64_t failures = 1; failures < 40; failures++) {
		become_candidate();
		now += sync_ms;
		sync_log();
		int64_t syncs = failures < 2 ? 0 : failures < 6 ? failures - 2 : 4;
		ck_assert(st.election_ms == ELECTION &&
			  is_due_within(ELECTION, 2 * ELECTION + syncs * sync_ms));
		int64_t due_ms = due_in();
		ITERATE(raft_round_trip(r, 0));
		ck_assert_int_eq(due_in(), due_ms);
		was_staggered |= due_ms > 2 * ELECTION + 3 * sync_ms;
	}
	heartbeat(0);
	ck_assert(was_staggered && has_whole_timeout());
}

TEST(test_the_timeout_follows_round_trips_and_large_entries)
{
	start_following(1);
	raft_round_trip(r, LIMIT_ELECTION_MAX_MS);
	heartbeat(0);
	ck_assert_int_eq(st.election_ms, LIMIT_ELECTION_MAX_MS);
	ITERATE(raft_round_trip(r, 150));
	ck_assert(st.election_ms == 600 && has_whole_timeout());
	append(LARGE - 1);
	ck_assert_int_eq(st.election_ms, 600);
	append(LARGE);
	sync_log();
	ck_assert_int_eq(st.election_ms, 610);
	pass(due_in() - 1);
	ITERATE(raft_forwarding(r, 2 * LARGE));
	ITERATE(raft_forwarding(r, LARGE));
	ck_assert(has_whole_timeout());
	for (int i = 0; i < 4 * 620; i++) {
		ASSERT(st.election_ms == 620);
		if (i == 2 * 620)
			raft_applied(r, 2);
		pass(1);
		heartbeat(2);
	}
	ck_assert_int_eq(st.election_ms, 600);
	ITERATE(raft_forwarding(r, LARGE));
	heartbeat(2);
	ck_assert_int_eq(st.election_ms, 610);
}

TEST(test_the_disks_speed_is_the_median_of_the_last_syncs)
{
	static const int64_t times[] = { 50, 10, 70, 30, 60, 20, 40, 5, 90, 1 };
	static const int64_t medians[] = { 0, 0, 0, 10, 30, 30, 40, 30, 40, 30 };
	start_following(1);
	for (size_t i = 0; i < countof(times); i++) {
		append(100);
		pass(times[i]);
		append(100); /* one write is timed at a time */
		sync_log();
		ck_assert(st.sync_ms == medians[i] && st.sync_count == i + 2);
	}
}

/* ---- a follower ---- */

TEST(test_a_follower_answers_only_what_is_news)
{
	start_following(1);
	append(100);
	pass(HEARTBEAT / 2 - 1);
	heartbeat(7);
	ck_assert(SENT(APPENDED) == 0 && st.committed == 1 && st.leader_committed == 7);
	pass(1);
	heartbeat(0);
	ck_assert(SENT(APPENDED) == 1 && LAST(APPENDED, appended).index == 0 &&
		  st.leader_committed == 1);
	sync_log();
	sync_log();
	ck_assert(SENT(APPENDED) == 1 && LAST(APPENDED, appended).index == 1);
	for (int i = 0; i < 3; i++)
		DELIVER(2, APPEND, append, 1, 1, .round = i == 1 ? 4 : 5, .clock = 9,
			.heard = now + i - 1);
	ck_assert(SENT(APPENDED) == 1 && LAST(APPENDED, appended).round == 5 &&
		  raft_contact_ms(r) == now);
	DELIVER(2, APPEND, append, 2, 1, .round = 6, .clock = 9);
	ck_assert(SENT(APPENDED) == 1 && LAST(APPENDED, appended).refused);
	ck_assert(!DELIVER(2, APPEND, append, 1, 0, .round = 7, .clock = 9) && SENT(APPENDED) == 0);
	term++;
	DELIVER(2, STATE, state, 1, 1, 1, .members = make_slice(&members));
	ck_assert(SENT(APPENDED) == 1 && LAST(APPENDED, appended).round == 0 &&
		  LAST(APPENDED, appended).heard == 0);
}

TEST(test_a_resync_ends_when_its_entry_is_committed_and_durable, .to = 4)
{
	start(1, true);
	heartbeat(0);
	heartbeat(0);
	uint64_t life = LAST(APPENDED, appended).mending;
	ck_assert(SENT(APPENDED) == 2 && written.vote == 2 + 1 && written.mend_term == 0);
	append(100);
	DELIVER(2, MEND, mend, life + 1, 1);
	for (int i = 0; i < 3; i++) {
		ck_assert(st.mending);
		if ((i + _i) % 3 == 1)
			sync_log();
		else if ((i + _i) % 3 == 2 && _i == 3)
			DELIVER(2, STATE, state, 1, 1, 1, .members = make_slice(&members));
		else if ((i + _i) % 3 == 2)
			heartbeat(1);
		else
			ck_assert(DELIVER(2, MEND, mend, life, 1) &&
				  written.mend_term == st.mending && deliver() && fx.write == 0);
	}
	ck_assert(!st.mending && written.mend_term == 0);
	DELIVER(2, APPEND, append, .round = 1);
	ck_assert_uint_eq(LAST(APPENDED, appended).mending, life);
	sync_log();
	DELIVER(2, APPEND, append, .round = 2);
	ck_assert_uint_eq(LAST(APPENDED, appended).mending, 0);
	DELIVER(2, MEND, mend, 0);
	ck_assert(written.mend_index == UINT64_MAX && written.mend_term == 0 && deliver() &&
		  fx.write == 0);
}

TEST(test_a_new_term_voids_the_end_of_a_resync)
{
	start(1, true);
	append(100);
	DELIVER(2, MEND, mend, LAST(APPENDED, appended).mending, 1);
	term++;
	heartbeat(1);
	sync_log();
	ck_assert(st.mending);
	DELIVER(2, MEND, mend, LAST(APPENDED, appended).mending, 1);
	ck_assert(!st.mending);
}

TEST(test_a_read_is_asked_again_until_its_index_is_committed)
{
	start_following(1);
	for (uint64_t number = 1; number <= 3; number++) {
		append(100);
		ITERATE(ASSERT(raft_read(r) == number && raft_read(r) == number));
		ck_assert(SENT(READ) == 1 && SENT(FAST_READ) == 1);
	}
	pass(ELECTION - 1);
	heartbeat(0);
	ck_assert_uint_eq(SENT(READ), 0);
	pass(1);
	heartbeat(0);
	ck_assert_uint_eq(SENT(READ), 1);
	ITERATE(raft_disconnected(r, 2));
	heartbeat(0);
	ck_assert_uint_eq(SENT(READ), 1);
	static const uint64_t answers[][2] = { { 4, 0 }, { 1, 1 }, { 3, 3 }, { 3, 9 }, { 2, 2 } };
	for (size_t i = 0; i < 5; i++)
		ck_assert(
			DELIVER(2, READ_INDEX, read_index, r->life, answers[i][0], answers[i][1]) &&
			fx.read_number == 0);
	for (uint64_t index = 1; index <= 3; index++) {
		heartbeat(index);
		ck_assert(fx.read_number == (index == 2 ? 0 : index) &&
			  fx.read_index == fx.read_number);
	}
	pass(ELECTION);
	heartbeat(3);
	ck_assert_uint_eq(SENT(READ), 0);
}

/* Returns the offset that the member asks for. Each byte of the snapshot is its own offset. */
static uint64_t send_chunk(uint64_t transfer, uint64_t offset, uint32_t len, bool last)
{
	uint8_t bytes[2 * WINDOW];
	for (uint32_t i = 0; i < len; i++)
		bytes[i] = (uint8_t)(offset + i);
	ASSERT(DELIVER(2, STATE, state, transfer, 1, 1, offset, last, make_slice(&members),
		rt_slice_of(bytes, len)));
	return LAST(STATE_RECEIVED, state_received).offset;
}

static bool is_to_write(uint64_t offset, uint32_t len)
{
	bool same = fx.take != NULL && fx.take->offset == offset && fx.take->bytes.len == len;
	for (uint32_t i = 0; same && i < len; i++)
		same = fx.take->bytes.p[i] == (uint8_t)(offset + i);
	return same;
}

TEST(test_chunks_are_checked_and_joined_within_a_window)
{
	start_following(1);
	const struct rt_slice list = make_slice(&members);
	ck_assert(!DELIVER(2, STATE, state, 0, 1, 1, .members = list) &&
		  !DELIVER(2, STATE, state, 7, 1, 2, .members = list));
	ck_assert(!DELIVER(2, STATE, state, 7, TERM_MAX + 1, 1, .members = list) &&
		  !DELIVER(2, STATE, state, .transfer = 7));
	ck_assert(!DELIVER(2, STATE, state, 7, 1, 1, SNAPSHOT_BYTES_MAX + 1, .members = list) &&
		  SENT(STATE_RECEIVED) == 0);
	ck_assert(send_chunk(7, 0, 0, false) == 0 && fx.take == NULL && SENT(STATE_RECEIVED) == 1);
	ck_assert(send_chunk(7, 0, 1500, false) == 1500 && is_to_write(0, 1500) &&
		  st.state_bytes == 1500);
	ck_assert(send_chunk(7, 1501, 9, false) == 1500 && send_chunk(7, 0, 9, false) == 1500);
	ck_assert(send_chunk(7, 1490, 11, false) == 1501 &&
		  LAST(STATE_RECEIVED, state_received).window_bytes == 999);
	ck_assert(send_chunk(8, 1501, 9, false) == 0 &&
		  LAST(STATE_RECEIVED, state_received).window_bytes == WINDOW);
	ck_assert(send_chunk(7, 1501, 1000, false) == 1501 &&
		  send_chunk(7, 1501, 999, false) == 2500);
	ck_assert(LAST(STATE_RECEIVED, state_received).window_bytes == 0);
	ITERATE(raft_taken(r, 7, 1500));
	ck_assert(is_to_write(1500, 1000) && send_chunk(7, 2500, 5, true) == 2505 &&
		  send_chunk(7, 2505, 5, false) == 2505);
	ITERATE(raft_taken(r, 7, 2000)); /* the driver has lost some */
	ck_assert(fx.take == NULL && LAST(STATE_RECEIVED, state_received).offset == 2000);
	ck_assert(send_chunk(8, 5, 5, false) == 0 &&
		  LAST(STATE_RECEIVED, state_received).offset == 0);
	ck_assert(send_chunk(7, 2000, 0, true) == 2000 && st.installing);
	SENT(STATE_RECEIVED);
	ck_assert(send_chunk(8, 0, 5, false) == 2000 && send_chunk(7, 0, 0, false) == 2000 &&
		  SENT(STATE_RECEIVED) == 1);
	pass(ELECTION);
	ck_assert(!would_vote() && append(100) && st.last_index == 0);
	SENT(APPENDED);
	ITERATE(raft_installed(r, true));
	ck_assert(
		SENT(APPENDED) == 1 && LAST(APPENDED, appended).index == 1 && st.state_bytes == 0);
}

TEST(test_a_queued_chunk_is_not_installed_by_a_candidate_or_over_its_entry, .to = 2)
{
	start_following(1);
	send_chunk(7, 0, 5, false);
	send_chunk(7, 5, 5, true);
	if (_i)
		become_candidate();
	else
		append(100);
	ITERATE(raft_taken(r, 7, 5));
	ck_assert(
		fx.take == NULL && !st.installing && (_i ? fx.message_count : st.state_bytes) == 0);
}

TEST(test_a_follower_caches_one_window)
{
	start_following(1);
	for (int i = 0; i < 15; i++)
		append(100);
	heartbeat(15);
	ITERATE(raft_applied(r, 14));
	ck_assert(st.cached_bytes == 1400 && st.bytes == 100);
	sync_log();
	ck_assert_uint_eq(st.cached_bytes, WINDOW);
	ITERATE(raft_resize_cache(r, 300));
	ck_assert(st.cached_bytes == 300 && raft_pin(r) == UINT64_MAX &&
		  raft_confirmed_round(r) == 0);
}

/* ---- a leader ---- */

TEST(test_a_leader_beats_until_it_has_heard_no_majority_for_two_timeouts)
{
	start_leading();
	for (int ms = 1; ms < 2 * ELECTION; ms++) {
		pass(1);
		acknowledge(4, 1);
		ASSERT(SENT(APPEND) == (ms % HEARTBEAT == 0));
		ASSERT(raft_check_change(r, founders, 3) ==
			(ms < ELECTION ? RAFT_DONE : RAFT_NO_QUORUM));
		ASSERT(ms < ELECTION || raft_transfer(r, RAFT_ANY_VOTER) == RAFT_NO_QUORUM);
	}
	pass(1);
	ck_assert(st.role == RAFT_FOLLOWER && has_whole_timeout());
	ck_assert(raft_transfer(r, 2) == RAFT_NOT_LEADER &&
		  raft_check_change(r, founders, 3) == RAFT_NOT_LEADER);
}

TEST(test_a_reply_to_what_was_not_sent_is_no_sign_of_life)
{
	start_leading();
	pass(1);
	ck_assert(!DELIVER(2, APPENDED, appended, .round = 1) &&
		  !DELIVER(2, APPENDED, appended, .prev_index = 2));
	ck_assert(!DELIVER(2, APPENDED, appended, .index = 1));
	DELIVER(2, APPENDED, appended, .mending = 77, .heard = now - 2); /* of an earlier process */
	ck_assert_int_eq(second().heard_ms, now - 1);
	ck_assert(DELIVER(2, APPENDED, appended, .refused = true, .prev_index = 2) &&
		  second().heard_ms == now);
	propose(2);
	acknowledge(2, 2);
	ck_assert(second().progress == RAFT_STREAMING && raft_catch_up_pin(r) == UINT64_MAX);
}

TEST(test_a_transfer_waits_for_the_last_entry_and_lasts_one_timeout)
{
	start_leading();
	propose(2);
	acknowledge(2, 2);
	ITERATE(ASSERT(raft_transfer(r, 4) == RAFT_NO_QUORUM &&
		       raft_transfer(r, RAFT_ANY_VOTER) == RAFT_DONE));
	acknowledge(2, 3);
	ck_assert(SENT(CAMPAIGN) == 0 && raft_check_change(r, founders, 3) == RAFT_BUSY);
	sync_log();
	ck_assert(SENT(CAMPAIGN) == 1 && LAST(CAMPAIGN, campaign).last_index == 3);
	lead_for(ELECTION - 1);
	ck_assert(SENT(CAMPAIGN) == 0 && !raft_accepts(r));
	lead_for(1);
	ck_assert(raft_accepts(r));
}

/* A resignation is cancelled (0), is never possible (1), or is ignored by the successor (2). */
TEST(test_a_leader_that_resigns_steps_down_only_if_it_was_ignored, .to = 3)
{
	start_leading();
	ITERATE((raft_probe_disks(r), raft_probe_disks(r)));
	sync_log();
	if (_i == 2)
		acknowledge(2, 2);
	ITERATE(ASSERT(st.last_index == 2 && raft_resign(r, 200) == RAFT_DONE));
	if (_i == 0) {
		ITERATE(raft_cancel_resignation(r));
		ITERATE(ASSERT(raft_accepts(r) && raft_transfer(r, 2) == RAFT_DONE));
		ITERATE(raft_cancel_resignation(r));
	}
	ck_assert(_i != 2 || raft_resign(r, 0) == RAFT_BUSY);
	lead_for(ELECTION + (_i == 1 ? 200 : 0) - 1);
	ck_assert(st.role == RAFT_LEADER && !raft_accepts(r));
	lead_for(1);
	ck_assert(_i == 2 ? raft_resign(r, 0) == RAFT_NOT_LEADER : raft_accepts(r));
}

TEST(test_a_transfer_behind_a_backlog_lasts_while_its_voter_catches_up, .to = 2)
{
	start_leading();
	propose(3);
	pass(HEARTBEAT); /* since the last contact */
	ck_assert(raft_transfer_behind_backlog(r, 4) == RAFT_NO_QUORUM);
	ITERATE(ASSERT(raft_transfer_behind_backlog(r, 2) == RAFT_DONE));
	lead_for(HEARTBEAT);
	acknowledge(2, 1 + _i);
	acknowledge(3, 2);
	lead_for(ELECTION + (1 + _i) * HEARTBEAT - 1);
	ck_assert(!raft_accepts(r));
	lead_for(1);
	ck_assert(raft_accepts(r));
}

TEST(test_a_leader_that_abstains_tries_one_transfer)
{
	start_leading();
	ITERATE(raft_abstain(r));
	ITERATE((void)0);
	lead_for(ELECTION - 1);
	ck_assert(st.role == RAFT_LEADER && SENT(CAMPAIGN) == 1);
	lead_for(1);
	ck_assert(st.role == RAFT_FOLLOWER);
}

TEST(test_a_window_streams_and_after_a_loss_one_probe_at_a_time, .to = 3)
{
	start_leading();
	propose(30);
	ck_assert(SENT(APPEND) == 5 && second().flight_bytes == WINDOW);
	acknowledge(2, 3);
	ck_assert(SENT(APPEND) == 1 && second().flight_bytes == WINDOW);
	if (_i == 0)
		ITERATE(raft_disconnected(r, 2));
	for (uint64_t prev = 5; _i > 0 && prev < 13; prev += 2)
		DELIVER(2, APPENDED, appended, true, prev, 3, 1, .mending = _i == 2 ? 77 : 0,
			.heard = now);
	ck_assert(SENT(APPEND) == (_i > 0) && second().progress == RAFT_PROBING &&
		  second().flight_bytes == 0);
	ck_assert(second().mending == (_i == 2) && second().match == (_i == 2 ? 0 : 3) &&
		  second().transfer == 0);
	pass(HEARTBEAT);
	ck_assert(SENT(APPEND) == 1 &&
		  fx.messages[0].bytes.len == PEER_HEADER_BYTES + PEER_APPEND_BYTES);
	ck_assert(_i == 2 || LAST(APPEND, append).prev_index == 3);
	ck_assert(raft_transfer(r, 2) == RAFT_NO_QUORUM &&
		  raft_check_change(r, founders, 2) == RAFT_NO_QUORUM);
	acknowledge(2, 3);
	ck_assert(SENT(APPEND) == 5 && second().flight_bytes == WINDOW);
}

TEST(test_only_the_window_bounds_small_messages)
{
	start_leading();
	r->config.overhead_bytes = 100;
	r->config.window_bytes = 1000 * 200;
	for (int i = 0; i <= 1000; i++) {
		propose(1);
		ck_assert_int_eq(SENT(APPEND), i < 1000);
	}
	acknowledge(2, 501);
	ck_assert_uint_lt(second().flight_bytes, r->config.window_bytes * 51 / 100);
}

TEST(test_a_member_that_resyncs_counts_for_nothing)
{
	start_leading();
	const int64_t elected_ms = now;
	ITERATE(raft_begin_round(r));
	for (; st.role == RAFT_LEADER; pass(HEARTBEAT)) {
		sync_log();
		DELIVER(2, APPENDED, appended, false, st.last_index, st.last_index, .round = 1,
			.mending = 77, .heard = now);
		DELIVER(2, FAST_READ, fast_read, 77, 1);
		ck_assert(SENT(MEND) == 1 && LAST(MEND, mend).index == 2 && SENT(READ_INDEX) == 0);
		ck_assert(st.committed == 1 && raft_confirmed_round(r) == 0 &&
			  raft_contact_ms(r) == elected_ms);
		ck_assert(raft_transfer(r, 2) == RAFT_NO_QUORUM &&
			  raft_check_change(r, founders, 2) == RAFT_NO_QUORUM);
		ck_assert_int_lt(now, elected_ms + 2 * ELECTION);
	}
}

/* Another process has another clock, by which its predecessor's stamp could look recent. */
TEST(test_a_stamp_goes_back_only_to_the_process_that_sent_it, .to = 2)
{
	start_leading();
	ITERATE(raft_note_caller(r, 2, 77));
	acknowledge(2, 1);
	const int64_t stamp = now;
	lead_for(3 * HEARTBEAT);
	ck_assert_int_eq(LAST(APPEND, append).heard, stamp);
	ITERATE(raft_note_caller(r, 2, 77 + (uint64_t)_i));
	for (int i = 0; i < 3; i++) {
		lead_for(HEARTBEAT);
		ck_assert_int_eq(LAST(APPEND, append).heard, _i ? 0 : stamp);
	}
}

TEST(test_a_read_takes_a_round_unless_it_was_just_answered)
{
	start_leading();
	DELIVER(2, FAST_READ, fast_read, 77, 1);
	DELIVER(2, READ, read, 77, 1);
	ck_assert(SENT(READ_INDEX) == 1 && SENT(APPEND) == 0);
	DELIVER(2, READ, read, 77, 1);
	DELIVER(2, READ, read, 77, 2);
	DELIVER(2, READ, read, 77, 0);
	DELIVER(9, READ, read, 77, 1);
	DELIVER(9, FAST_READ, fast_read, 77, 1);
	for (uint64_t round = 1; round <= 2; round++) {
		ck_assert(SENT(APPEND) == 1 && SENT(READ_INDEX) == 0);
		DELIVER(3, APPENDED, appended, .round = round, .heard = now + 1);
		ck_assert(SENT(READ_INDEX) == 1 && LAST(READ_INDEX, read_index).number == round);
	}
	pass(1);
	acknowledge(4, 1);
	ck_assert(SENT(APPEND) == 0 && raft_contact_ms(r) == now - 1);
}

static void commit_without_second(unsigned entries)
{
	propose(entries);
	sync_log();
	acknowledge(3, st.last_index);
	acknowledge(4, st.last_index);
	ITERATE(raft_applied(r, st.committed));
}

TEST(test_a_leader_caches_what_somebody_lacks_and_fetches_the_rest)
{
	start_leading();
	commit_without_second(40);
	ck_assert(st.cached_bytes == 2 * WINDOW && raft_pin(r) == 2);
	acknowledge(2, 11);
	ck_assert(fx.fetch_count == 1 && fx.fetches[0].first == 12 && fx.fetches[0].last == 21);
	acknowledge(2, 12);
	ck_assert_uint_eq(fx.fetch_count, 0);
	ITERATE(raft_fetched(r, 2, NULL, 0)); /* of an entry that it no longer needs */
	ck_assert(fx.fetch_count == 1 && fx.fetches[0].first == 13);
	ITERATE(raft_fetched(r, 2, NULL, 0));
	ck_assert(want.peer == 2 && want.index == 13);
	acknowledge(2, 38);
	sync_log();
	ck_assert_uint_eq(st.cached_bytes, 300);
}

/* The snapshot has that many bytes, and is of entry 21. */
static void give_chunk(uint64_t transfer, uint64_t size)
{
	ck_assert_uint_eq(want.peer, 2);
	want.peer = 0;
	uint64_t offset = transfer == want.transfer ? want.offset : 0;
	bool last = offset + want.bytes >= size;
	const struct raft_piece piece = { 2, transfer, 21, 1, offset, last, make_slice(&members),
		rt_slice_of(payload, last ? size - offset : want.bytes) };
	ITERATE(raft_piece(r, &piece));
}

static void start_snapshot(uint32_t window_bytes)
{
	start_leading();
	commit_without_second(20);
	r->config.window_bytes = window_bytes;
	ITERATE(raft_forget(r, 20));
	ck_assert(want.index == 20 && want.transfer == 0 && raft_catch_up_pin(r) == 21);
}

/* Member 2 answers heartbeats meanwhile. */
static int64_t time_until_want(void)
{
	int64_t ms = 0;
	for (; want.peer == 0 && ms < 10 * ELECTION; ms++) {
		pass(1);
		acknowledge(2, 0);
	}
	return ms;
}

TEST(test_a_chunk_is_sent_again_only_when_it_is_known_to_be_lost)
{
	start_snapshot(WINDOW);
	give_chunk(0, 0);
	ck_assert_int_eq(time_until_want(), 2 * ELECTION);
	give_chunk(7, 9000);
	ck_assert(SENT(STATE) == 1 && second().transfer == 7 && raft_catch_up_pin(r) == 22);
	DELIVER(2, STATE_RECEIVED, state_received, 8, 250, WINDOW);
	DELIVER(2, STATE_RECEIVED, state_received, 7, SNAPSHOT_BYTES_MAX + 1, WINDOW);
	DELIVER(2, STATE_RECEIVED, state_received, 7, 0, 499);
	ck_assert(second().flight_bytes == 250 && time_until_want() == ELECTION && want.bytes == 0);
	give_chunk(7, 9000);
	ck_assert(SENT(STATE) == 1 && LAST(STATE, state).offset == 250 && want.peer == 0);
	DELIVER(2, STATE_RECEIVED, state_received, 7, 0, 100);
	ck_assert(want.offset == 0 && want.bytes == 100);
	DELIVER(2, STATE_RECEIVED, state_received, 7, 5000, 2 * WINDOW);
	give_chunk(7, 9000);
	ck_assert(SENT(STATE) == 0 && want.offset == 5000 && want.bytes == WINDOW);
	give_chunk(7, 9000);
	ck_assert(SENT(STATE) == 4 && second().flight_bytes == WINDOW);
	lead_for(2 * ELECTION);
	ck_assert_uint_eq(want.peer, 0);
}

TEST(test_the_snapshots_window_follows_the_queueing_delay)
{
	/* It doubles, grows by the share that the target delay leaves, stays, and shrinks by the excess. */
	static const uint32_t trips[][2] = { { 25, 64 }, { 25, 128 }, { 75, 256 }, { 100, 320 },
		{ 125, 320 }, { 250, 160 }, { 25, 320 } };
	start_snapshot(2 * LARGE);
	for (size_t i = 0; i < countof(trips); i++) {
		give_chunk(7, UINT32_MAX);
		lead_for(trips[i][0]);
		DELIVER(2, STATE_RECEIVED, state_received, 7, want.offset + want.bytes, UINT32_MAX);
		ck_assert_uint_eq(want.bytes, trips[i][1] << 10);
	}
}

TEST(test_the_log_is_kept_for_half_a_minute_after_any_progress, .to = 5)
{
	start_snapshot(1 << 20);
	lead_for(1000);
	give_chunk(7, _i < 2 ? 100000 : 3000);
	commit_without_second(5);
	lead_for(_i > 0 ? 1000 : 0);
	if (_i == 1 || _i == 2)
		DELIVER(2, STATE_RECEIVED, state_received, 7, 3000, 0);
	if (_i >= 3)
		acknowledge(2, 21);
	if (_i == 4) { /* a round that takes longer than an election timeout is not the last */
		commit_without_second(5);
		lead_for(ELECTION + 1);
		acknowledge(2, 26);
	}
	lead_for((_i == 2 ? 60003 : 30000) - 1); /* a whole snapshot has to be loaded */
	ITERATE(ASSERT(raft_catch_up_pin(r) == (_i == 4 ? 27 : 22)));
	now++;
	ITERATE(ASSERT(raft_catch_up_pin(r) == UINT64_MAX));
}

TEST(test_a_short_round_ends_the_catching_up)
{
	start_snapshot(WINDOW);
	commit_without_second(5);
	acknowledge(2, 21);
	commit_without_second(5);
	lead_for(ELECTION);
	acknowledge(2, 25);
	ck_assert_uint_eq(raft_catch_up_pin(r), 26);
	acknowledge(2, 26);
	ck_assert_uint_eq(raft_catch_up_pin(r), UINT64_MAX);
}

/* ---- the log, against arrays ---- */

#define LOG_STEPS 6000

TEST(test_the_log_knows_what_is_durable_and_keeps_what_is_being_written, .to = 6)
{
	/* The write that has each entry, or 0; and how many dropped entries each write keeps alive. */
	static uint64_t terms[LOG_STEPS], write_of[LOG_STEPS], dropped[LOG_STEPS];
	const uint64_t first = 1;
	uint64_t last = 0, issued = 0, synced = 0, kept = 0;
	struct raft_log l;
	struct rt_rand dice;
	rt_rand_seed(&dice, (uint64_t)_i);
	log_init(&l, 0, 0);
	for (int step = 1; step < LOG_STEPS; step++) {
		uint64_t roll = rt_rand_below(&dice, 100);
		bool resets = step == 5000;
		if (resets || (roll < 5 && last >= first + 3)) {
			uint64_t from = resets ? first : last - roll % 3;
			for (; last >= from; last--) {
				dropped[issued] += write_of[last] > synced;
				kept += write_of[last] > synced;
			}
			if (resets)
				log_reset(&l, last, terms[last]);
			else
				log_truncate(&l, from);
		} else if (roll < 70) {
			last++;
			terms[last] = terms[last - 1] + (roll < 7);
			write_of[last] = 0;
			log_append(&l, terms[last], rt_slice_of(payload, 3), &chunk,
				(struct feed_origin){ 0 });
		} else if (roll < 90) {
			ASSERT(log_issue(&l) == ++issued);
			for (uint64_t i = last; i >= first && write_of[i] == 0; i--)
				write_of[i] = issued;
		} else {
			for (int i = 0; i < 1 + _i % 3 && synced < issued; i++)
				kept -= dropped[++synced];
			log_synced(&l, synced);
		}
		uint64_t durable = last, at = rt_rand_below(&dice, last + 1), older = last;
		while (durable >= first && (write_of[durable] == 0 || write_of[durable] > synced))
			durable--;
		while (terms[older] > terms[at])
			older--;
		ASSERT(l.durable == durable && l.bytes == 3 * last &&
			chunk.refs == 1 + last + kept);
		ASSERT(log_term(&l, at) == terms[at] && log_term(&l, last + 1) == NO_TERM);
		ASSERT(log_last_not_newer(&l, last + roll, terms[at]) == older);
		ASSERT(at < first || log_at(&l, at)->index == at);
	}
	log_done(&l);
}
