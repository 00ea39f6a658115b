/* One Raft member, whose peers, disk and clock a test plays. */
#ifndef PANDO_TESTS_ONE_MEMBER_H
#define PANDO_TESTS_ONE_MEMBER_H

#include "tests/unit/unit.h"

#include "daemon/core/raft/raft_int.h"
#include "tests/lib/c/make.h"

#define HEARTBEAT 100
#define ELECTION 500
#define WINDOW 1000
#define LARGE (320u << 10)
#define SEEDS_TRIED 12

/* It is member 1. Members 2 and 3 vote too, and 4 is a learner. */
static const struct raft_member founders[] = { { .id = 1, .votes = RAFT_VOTER },
	{ .id = 2, .votes = RAFT_VOTER }, { .id = 3, .votes = RAFT_VOTER }, { .id = 4 } };
static const uint8_t payload[2 * LARGE] = { DISK_ENTRY_KIND_NOOP };
static struct raft_chunk chunk = { .refs = 1 };
static struct rt_buf members, message;

static struct raft *r;
static struct raft_effects fx;
static struct raft_status st;
static int64_t now;
static uint64_t term, last_write; /* the term of what the peers say */
static struct raft_hard_state written;
static struct raft_want want; /* the last one; its peer is 0 once it is answered */
/* What has gone to member 2, by kind: how many messages since the last look, and the start of the last one. */
static struct {
	unsigned count;
	uint8_t body[2 * WINDOW];
} out[PEER_MESSAGE_FORWARD];

static inline void end_turn(void)
{
	raft_effects(r, &fx);
	raft_status(r, &st);
	raft_check(r);
	last_write = fx.write ?: last_write;
	written = fx.hard_state_dirty ? fx.hard_state : written;
	want = fx.want_count > 0 ? fx.wants[0] : want;
	ASSERT(written.term == st.term && written.vote == fx.hard_state.vote &&
		written.mend_index == fx.hard_state.mend_index);
	for (uint32_t i = 0; i < fx.message_count; i++) {
		struct rt_slice m = fx.messages[i].bytes;
		size_t len = m.len - PEER_HEADER_BYTES;
		ASSERT(fx.messages[i].to != 4 || m.p[0] != PEER_MESSAGE_VOTE);
		if (fx.messages[i].to != 2)
			continue;
		out[m.p[0]].count++;
		memcpy(out[m.p[0]].body, m.p + PEER_HEADER_BYTES,
			len < sizeof out->body ? len : sizeof out->body);
	}
}

#define ITERATE(call) (raft_tick(r, now, now), (call), end_turn())

static inline unsigned take_count(uint8_t kind)
{
	unsigned count = out[kind].count;
	out[kind].count = 0;
	return count;
}

#define SENT(KIND) take_count(PEER_MESSAGE_##KIND)
#define LAST(KIND, kind)                                                                           \
	({                                                                                         \
		struct peer_##kind m_;                                                             \
		struct rt_reader rd_ =                                                             \
			rt_reader_of(out[PEER_MESSAGE_##KIND].body, sizeof out->body);             \
		ASSERT(peer_##kind##_decode(&rd_, &m_) == 0);                                      \
		m_;                                                                                \
	})

static inline void compose(uint32_t from, uint8_t kind)
{
	rt_buf_clear(&message);
	MAKE(&message, peer_header, { .kind = kind, .from = from, .to = 1, .term = term });
}

/* Returns false if the member has called the message strange. */
static inline bool deliver(void)
{
	uint64_t before = st.strange;
	ITERATE(raft_receive(r, make_slice(&message)));
	return st.strange == before;
}

#define DELIVER(from, KIND, kind, ...)                                                             \
	({                                                                                         \
		compose(from, PEER_MESSAGE_##KIND);                                                \
		MAKE(&message, peer_##kind, { __VA_ARGS__ });                                      \
		deliver();                                                                         \
	})

static inline void sync_log(void) { ITERATE(raft_durable(r, last_write)); }

/* It has a turn only when it has asked for one. */
static inline void pass(int64_t ms)
{
	for (; ms > 0; ms--)
		if (++now >= fx.wake_at_ms)
			ITERATE((void)0);
}

static inline int64_t due_in(void) { return fx.wake_at_ms - now; }
static inline bool is_due_within(int64_t least, int64_t most)
{
	return due_in() >= least && due_in() <= most;
}
static inline bool has_whole_timeout(void)
{
	return is_due_within(st.election_ms, 2 * st.election_ms - 1);
}

static inline void create(int seed, struct raft_recovered recovered)
{
	const struct raft_config config = { .server_id = 1,
		.seed = (uint64_t)seed,
		.heartbeat_ms = HEARTBEAT,
		.election_ms = ELECTION,
		.append_bytes = 200,
		.large_bytes = LARGE,
		.window_bytes = WINDOW,
		.cache_bytes = 2 * WINDOW };
	members.max = message.max = SIZE_MAX;
	raft_members_encode(&members, founders, 4, false);
	recovered.members = make_slice(&members);
	r = raft_new(&config, &recovered);
	now = 100000;
	term = 1;
}

static inline void start(int seed, bool damaged)
{
	create(seed, (struct raft_recovered){ .damaged = damaged });
	raft_start(r, now, now);
	end_turn();
}

static inline void teardown(void)
{
	raft_free(r);
	ck_assert_uint_eq(chunk.refs, 1);
	rt_buf_done(&members);
	rt_buf_done(&message);
}

static inline void heartbeat(uint64_t committed)
{
	ASSERT(DELIVER(2, APPEND, append, st.last_index, st.last_term, committed, .clock = now,
		.heard = now));
}

static inline bool append_bytes(struct rt_slice bytes)
{
	compose(2, PEER_MESSAGE_APPEND);
	MAKE(&message, peer_append, { .prev_index = st.last_index, .prev_term = st.last_term });
	MAKE(&message, peer_entry, { term, bytes });
	return deliver();
}

static inline bool append(uint32_t bytes) { return append_bytes(rt_slice_of(payload, bytes)); }

static inline void start_following(int seed)
{
	start(seed, false);
	heartbeat(0);
	sync_log();
	ck_assert_uint_eq(SENT(APPENDED), 1);
}

static inline void acknowledge(uint32_t from, uint64_t index)
{
	ASSERT(DELIVER(from, APPENDED, appended, .prev_index = index, .index = index, .clock = now,
		.heard = now));
}

static inline void become_candidate(void)
{
	pass(due_in());
	term = st.term;
	DELIVER(2, VOTED, voted, .pre = true, .granted = true);
	ck_assert(st.role == RAFT_CANDIDATE && st.term == ++term);
}

static inline void start_leading(void)
{
	start(1, false);
	become_candidate();
	sync_log();
	DELIVER(2, VOTED, voted, .granted = true);
	ck_assert(due_in() == HEARTBEAT && raft_contact_ms(r) == now);
	sync_log();
	for (uint32_t id = 2; id <= 4; id++)
		acknowledge(id, 1);
	memset(out, 0, sizeof out);
}

static inline void propose(unsigned count)
{
	raft_tick(r, now, now);
	for (; count > 0; count--)
		raft_propose(r, rt_slice_of(payload, 100), &chunk, (struct feed_origin){ 0 });
	end_turn();
}

/* Only member 3 answers meanwhile. */
static inline void lead_for(int64_t ms)
{
	for (; ms > 0; ms--) {
		pass(1);
		if (now % HEARTBEAT == 0)
			acknowledge(3, st.committed);
	}
}

static inline struct raft_peer_status second(void)
{
	struct raft_peer_status p;
	ASSERT(raft_peer_status(r, 2, &p));
	return p;
}

static inline bool would_vote(void)
{
	DELIVER(2, VOTE, vote, .pre = true, .last_index = 1000, .last_term = term);
	return LAST(VOTED, voted).granted;
}

#endif
