/* Plays the other servers of a raft core, honestly or not. The input is a row of steps: a byte that says what happens,
 * and what that needs. Messages have a header that fits, unless the step says otherwise, and whatever body the input
 * has. Whatever they say, no assertion may fail, and nothing that was committed may change. */
#include "tests/fuzz/fuzz.h"

#include "daemon/core/raft/raft.h"
#include "schema/disk_gen.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"

#define ENTRIES_MAX 4096u

struct world {
	struct raft *r;
	int64_t now_ms;
	uint64_t write;
	uint64_t applied;
	uint64_t terms[ENTRIES_MAX]; /* of what was applied */
	bool taking;
	struct raft_piece piece;
};

static struct raft *begin(const struct rt_reader *rd, struct rt_buf *members)
{
	struct raft_member list[5];
	uint8_t voters = rt_left(rd) > 0 ? rd->p[0] : 0;
	for (uint32_t id = 1; id <= 5; id++)
		list[id - 1] = (struct raft_member){ .id = id,
			.votes = id == 1 || (voters >> id & 1) ? RAFT_VOTER : 0 };
	raft_members_encode(members, list, 5, false);
	struct raft_config config = { .server_id = 1,
		.seed = 1,
		.heartbeat_ms = 100,
		.election_ms = 500,
		.append_bytes = 100,
		.window_bytes = 300,
		.cache_bytes = 50 };
	struct raft_recovered recovered = { .damaged = voters & 1,
		.members = rt_slice_of(members->p, members->len) };
	struct raft *r = raft_new(&config, &recovered);
	raft_start(r, 1000, 1000);
	return r;
}

static void apply(struct world *w)
{
	struct raft_status st;
	raft_status(w->r, &st);
	while (!st.installing && w->applied < raft_committed(w->r)) {
		const struct raft_entry *e = raft_entry_at(w->r, w->applied + 1);
		ASSERT(e->index == w->applied + 1);
		ASSERT(e->payload.len >= DISK_ENTRY_HEADER_BYTES);
		w->terms[e->index % ENTRIES_MAX] = e->term;
		w->applied++;
	}
	if (!st.installing)
		raft_applied(w->r, w->applied);
}

static void effects(struct world *w)
{
	struct raft_effects fx;
	raft_effects(w->r, &fx);
	if (fx.write != 0)
		w->write = fx.write;
	for (uint64_t i = 0; i < fx.persist_count; i++)
		ASSERT(fx.persist_first + i > w->applied ||
			raft_entry_at(w->r, fx.persist_first + i)->term ==
				w->terms[(fx.persist_first + i) % ENTRIES_MAX]);
	for (uint32_t i = 0; i < fx.message_count; i++) {
		struct peer_header h;
		struct rt_reader rd =
			rt_reader_of(fx.messages[i].bytes.p, fx.messages[i].bytes.len);
		ASSERT(peer_header_decode(&rd, &h) == 0);
		ASSERT(h.from == 1 && h.to == fx.messages[i].to);
	}
	if (fx.take != NULL) {
		w->taking = true;
		w->piece = *fx.take;
	}
	apply(w);
	raft_check(w->r);
}

/* A header that is looked at, most of the time, before the body. */
static void message(struct world *w, struct rt_reader *rd)
{
	struct raft_status st;
	uint8_t buf[PEER_HEADER_BYTES + 300];
	uint8_t kind = rt_get_u8(rd), from = rt_get_u8(rd), term = rt_get_u8(rd),
		len = rt_get_u8(rd);
	raft_status(w->r, &st);
	struct peer_header h = { .kind = kind % 16,
		.from = from % 7,
		.to = from < 250,
		.term = st.term + term % 4 - (term % 64 == 63 ? 4 : 0) };
	struct rt_writer out = rt_writer_of(buf, sizeof buf);
	peer_header_encode(&out, &h);
	len = len < rt_left(rd) ? len : (uint8_t)rt_left(rd);
	rt_put_bytes(&out, rt_take(rd, len), len);
	raft_receive(w->r, rt_slice_of(buf, (size_t)(out.p - buf)));
}

static void propose(struct world *w)
{
	static const uint8_t payload[DISK_ENTRY_HEADER_BYTES + 8] = { DISK_ENTRY_KIND_REQUEST };
	static struct raft_chunk chunk = { .refs = 1 }; /* never let go */
	if (raft_accepts(w->r))
		raft_propose(w->r, rt_slice_of(payload, sizeof payload), &chunk,
			(struct feed_origin){ .shard = 0 });
}

static void state_taken(struct world *w, uint8_t how)
{
	if (!w->taking)
		return;
	w->taking = false;
	if (!w->piece.last) {
		raft_taken(w->r, w->piece.transfer, how);
		return;
	}
	uint64_t index = w->piece.index;
	raft_installed(w->r, how % 4 != 0);
	if (how % 4 != 0) {
		ASSERT(index > w->applied);
		w->applied = index;
	}
}

static void step(struct world *w, struct rt_reader *rd)
{
	uint8_t what = rt_get_u8(rd);
	raft_tick(w->r, w->now_ms, w->now_ms);
	switch (what % 12) {
	case 0:
		w->now_ms += 10 * rt_get_u8(rd);
		raft_tick(w->r, w->now_ms, w->now_ms);
		break;
	case 1:
	case 2:
		raft_durable(w->r, w->write);
		break;
	case 3:
		propose(w);
		raft_forwarded(w->r, what / 12);
		break;
	case 4:
		raft_read(w->r);
		break;
	case 5:
		raft_disconnected(w->r, rt_get_u8(rd) % 7);
		break;
	case 6:
		raft_transfer(w->r, (uint32_t)(rt_get_u8(rd) % 7) ?: RAFT_ANY_VOTER);
		break;
	case 7:
		state_taken(w, rt_get_u8(rd));
		break;
	case 8: {
		uint8_t len = rt_get_u8(rd);
		const uint8_t *p = rt_take(rd, len);
		raft_receive(w->r, rt_slice_of(p, p != NULL ? len : 0));
		break;
	}
	default:
		message(w, rd);
	}
	effects(w);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct rt_reader rd = rt_reader_of(data, len);
	struct rt_buf members;
	struct world *w = rt_calloc(1, sizeof *w);
	rt_buf_init(&members, 4096);
	w->r = begin(&rd, &members);
	w->now_ms = 1000;
	effects(w);
	rt_get_u8(&rd);
	while (rt_left(&rd) > 0 && !rd.bad)
		step(w, &rd);
	raft_free(w->r);
	rt_free(w);
	rt_buf_done(&members);
	return 0;
}
