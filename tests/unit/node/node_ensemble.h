/* The other servers of a node under test (tests/lib/c/one_node.h): what they say to it. */
#ifndef PANDO_TESTS_NODE_ENSEMBLE_H
#define PANDO_TESTS_NODE_ENSEMBLE_H

#include "tests/unit/unit.h"

#include "daemon/core/node/node.h"
#include "schema/peer_gen.h"
#include "tests/lib/c/make.h"
#include "tests/lib/c/one_node.h"

static const uint8_t ensemble_id[16] = { 9 };

/* What that server says to this one; the body stands behind it already. */
static uint32_t speaker = 1;

static inline void say(uint8_t kind, uint64_t term, uint8_t *bytes, const struct rt_writer *body)
{
	struct peer_header h = { .kind = kind, .from = speaker, .to = 2, .term = term };
	memcpy(h.ensemble_id, ensemble_id, sizeof h.ensemble_id);
	struct rt_writer w = rt_writer_of(bytes, PEER_HEADER_BYTES);
	peer_header_encode(&w, &h);
	step((struct node_event){ .kind = NODE_RECEIVED,
		.peer = speaker,
		.message = { bytes, (uint32_t)(body->p - bytes) } });
}

static inline void deliver_voted(bool pre, uint64_t term)
{
	uint8_t bytes[200];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_voted_encode(&w, &(struct peer_voted){ .pre = pre, .granted = true });
	say(PEER_MESSAGE_VOTED, term, bytes, &w);
}

/* Server 1 has all up to there, and answers that round. */
static inline void deliver_round(uint64_t term, uint64_t index, uint64_t round)
{
	uint8_t bytes[200];
	struct rt_writer w =
		rt_writer_of(bytes + PEER_HEADER_BYTES, sizeof bytes - PEER_HEADER_BYTES);
	peer_appended_encode(
		&w, &(struct peer_appended){ .prev_index = index, .index = index, .round = round });
	say(PEER_MESSAGE_APPENDED, term, bytes, &w);
}

static inline void say_has(uint64_t term, uint64_t index) { deliver_round(term, index, 0); }
static inline void say_appended(uint64_t term) { say_has(term, 0); }

/* So many servers from 1 on, who vote: an encoded entry_members. */
static inline struct rt_slice voters(uint8_t count)
{
	static uint8_t entry[300];
	uint8_t bytes[200];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	for (uint32_t id = 1; id <= count; id++)
		disk_member_encode(&w, &(struct disk_member){ .server_id = id, .votes = 1 });
	struct disk_entry_members m = { .members = { bytes, (uint32_t)(w.p - bytes), count } };
	w = rt_writer_of(entry, sizeof entry);
	disk_entry_members_encode(&w, &m);
	return rt_slice_of(entry, (size_t)(w.p - entry));
}

static inline struct rt_slice three(void) { return voters(3); }

/* This server, 2, is one of them. */
static inline void join_three(void)
{
	node_free(n);
	n = node_new(&(struct node_config){ .server_id = 2, .tick_ms = TICK, .members = three() },
		state_new(5));
	step((struct node_event){ .kind = NODE_START, .ensemble_id = ensemble_id });
}

/* Elected by server 1, in the term behind the present one. */
static inline void lead(void)
{
	struct node_status st;
	step((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
	for (int i = 0; i < 50; i++) {
		now_ms += 50;
		step((struct node_event){ .kind = NODE_TICK });
	}
	node_status(n, &st);
	deliver_voted(true, st.term);
	step((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
	deliver_voted(false, st.term + 1);
	step((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
	node_status(n, &st);
	ck_assert_int_eq(st.role, NODE_LEADER);
}

#endif
