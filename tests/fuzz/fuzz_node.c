/* Plays the other members of a node, its clients and its driver. The input is a row of steps: a byte that says what
 * happens, and what that needs. What others say is honest, so that the node comes to lead and to follow, or has a
 * header that fits and whatever body the input has. Nothing of it may fail an assertion; a node that cannot go on for
 * what a leader has put into its log says so, and that is the end. */
#include "tests/fuzz/fuzz.h"

#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/lib/c/one_node.h"

#define MEMBERS 5u
#define MESSAGE_BYTES 2000u
#define TERMS_KEPT 1024u

static const uint8_t ensemble_id[16] = { 9 };
static bool stopped;
static uint64_t barrier;
static uint64_t forgotten; /* the log has nothing up to here */
/* Of the newest entries that were given to the log, by their index. */
static uint64_t logged_terms[TERMS_KEPT];
/* What the driver owes an answer for. */
static struct raft_piece taking; /* transfer 0: nothing */
static struct raft_want wanted;  /* peer 0: nothing */
static struct raft_fetch fetching;
static struct node_ask asked; /* session 0: nothing */

static void put_members(struct rt_buf *out)
{
	struct raft_member list[MEMBERS];
	uint8_t extra[100];
	struct rt_writer w = rt_writer_of(extra, sizeof extra);
	disk_member_extra_encode(
		&w, &(struct disk_member_extra){ .address = rt_slice_str("host:2888:3888") });
	for (uint32_t i = 0; i < MEMBERS; i++)
		list[i] = (struct raft_member){ .id = i + 1,
			.votes = i < 3 ? RAFT_VOTER : 0,
			.extra = { extra, (uint32_t)(w.p - extra) } };
	raft_members_encode(out, list, MEMBERS, false);
}

static void happens(struct node_event ev)
{
	if (stopped)
		return;
	step(ev);
	for (uint64_t i = fx.persist_first; i < fx.persist_first + fx.persist_count; i++)
		logged_terms[i % TERMS_KEPT] = node_entry(n, i)->term;
	if (fx.take != NULL)
		taking = *fx.take;
	if (fx.want_count > 0)
		wanted = fx.wants[0];
	if (fx.fetch_count > 0)
		fetching = fx.fetches[0];
	if (fx.ask_count > 0)
		asked = fx.asks[0];
}

static void apply(void)
{
	struct node_status st;
	uint32_t shard;
	uint64_t number;
	struct node_reconfigured a;
	while (!stopped && node_ready(n)) {
		feed_clear(&fb);
		stopped = node_apply(n, &fb, 100, &err) != 0;
		if (!stopped)
			node_applied(n, &fb, now_ms);
	}
	while (node_next_passed(n, &shard, &number))
		ASSERT(number <= barrier);
	while (node_next_reconfigured(n, &a))
		ASSERT(a.shard == 0);
	node_status(n, &st);
	ASSERT(st.applied <= st.last_index);
	(void)node_wake_at_ms(n);
	(void)node_pin(n);
}

/* ---- entries ---- */

static void put_entry(struct rt_buf *out, struct rt_reader *rd)
{
	uint8_t kind = rt_get_u8(rd), a = rt_get_u8(rd), b = rt_get_u8(rd);
	int64_t id = (int64_t)(a % 4) << 56 | a % 32;
	uint8_t passwd[LIMIT_PASSWD_BYTES] = { 0 };
	struct rt_slice password = rt_slice_of(passwd, sizeof passwd);
	if (kind % 8 == 0)
		make_noop(out, b);
	else if (kind % 8 <= 2)
		make_open(out, b,
			&(struct disk_entry_session_open){
				.server_id = a % 4, .timeout_ms = 400 + 100 * b, .nonce = b });
	else if (kind % 8 == 3)
		make_attach(out, b,
			&(struct disk_entry_session_attach){ .session_id = id,
				.passwd = password,
				.timeout_ms = 400,
				.nonce = b });
	else if (kind % 8 == 4)
		make_expire(out, b, id, 1 + b % 2);
	else if (kind % 8 == 5) {
		make_noop(out, b);
		out->p[0] = DISK_ENTRY_KIND_MEMBERS;
		put_members(out);
	} else
		make_request(out, b,
			&(struct disk_entry_request){ .session_id = id,
				.generation = 1 + b % 2,
				.number = b % 8,
				.op = kind & 8 ? WIRE_OP_CLOSE_SESSION : WIRE_OP_DELETE },
			rt_slice_str("\0\0\0\2/a\0\0\0\0"));
}

/* ---- what others say ---- */

static struct rt_writer head(uint8_t *bytes, uint8_t kind, uint32_t from, uint64_t term)
{
	struct peer_header h = { .kind = kind, .from = from, .to = 2, .term = term };
	memcpy(h.ensemble_id, ensemble_id, sizeof h.ensemble_id);
	struct rt_writer w = rt_writer_of(bytes, MESSAGE_BYTES);
	peer_header_encode(&w, &h);
	return w;
}

static void arrives(uint32_t from, const uint8_t *bytes, const struct rt_writer *w)
{
	ASSERT(!w->full);
	happens((struct node_event){ .kind = NODE_RECEIVED,
		.peer = from,
		.message = rt_slice_of(bytes, (size_t)(w->p - bytes)) });
}

/* Any server but this one. */
static uint32_t other(uint8_t b) { return b % 5 == 0 ? 1 : b % 5 + 2; }

static void votes(uint8_t b)
{
	uint8_t bytes[MESSAGE_BYTES];
	struct node_status st;
	node_status(n, &st);
	struct rt_writer w = head(bytes, PEER_MESSAGE_VOTED, other(b), st.term);
	peer_voted_encode(&w, &(struct peer_voted){ .pre = b & 32, .granted = true });
	arrives(other(b), bytes, &w);
}

static void has_all(uint8_t b)
{
	uint8_t bytes[MESSAGE_BYTES];
	struct node_status st;
	node_status(n, &st);
	struct rt_writer w = head(bytes, PEER_MESSAGE_APPENDED, other(b), st.term);
	peer_appended_encode(&w, &(struct peer_appended){ .prev_index = st.last_index,
					 .index = st.last_index,
					 .clock = now_ms,
					 .heard = now_ms,
					 .mending = b >= 250 });
	arrives(other(b), bytes, &w);
}

/* By all that are asked, however long that takes. */
static void is_elected(void)
{
	struct node_status st;
	node_status(n, &st);
	for (int i = 0; i < 60 && !stopped && st.role != NODE_LEADER; i++) {
		now_ms += 50;
		happens((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
		happens((struct node_event){ .kind = NODE_TICK });
		votes(32);
		happens((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
		votes(0);
		node_status(n, &st);
	}
}

/* The node may have released an entry that is durable. */
static uint64_t term_at(uint64_t index)
{
	return index > node_durable_index(n) ? node_entry(n, index)->term
					     : logged_terms[index % TERMS_KEPT];
}

/* Mostly as a leader does: behind the last entry or one before it, and the same leader until the term changes. */
static void leads(struct rt_reader *rd)
{
	uint8_t bytes[MESSAGE_BYTES], b = rt_get_u8(rd), odd = rt_get_u8(rd);
	struct node_status st;
	struct rt_buf entry;
	node_status(n, &st);
	uint64_t term = st.term + (b >= 224);
	uint64_t prev = st.last_index - (odd % 4 < st.last_index ? odd % 4 : 0);
	uint64_t prev_term = prev > forgotten ? term_at(prev) : 0;
	prev = prev > forgotten ? prev : 0;
	struct rt_writer w = head(bytes, PEER_MESSAGE_APPEND, other(b), term);
	peer_append_encode(&w, &(struct peer_append){ .prev_index = prev,
				       .prev_term = prev_term,
				       .committed = prev + (odd >> 2 & 7),
				       .clock = now_ms,
				       .heard = now_ms });
	rt_buf_init(&entry, MESSAGE_BYTES);
	put_entry(&entry, rd);
	if (prev != 0 || forgotten == 0)
		peer_entry_encode(&w, &(struct peer_entry){ .term = odd >= 224 ? prev_term : term,
					      .payload = make_slice(&entry) });
	rt_buf_done(&entry);
	arrives(other(b), bytes, &w);
}

static void forwards(struct rt_reader *rd)
{
	uint8_t bytes[MESSAGE_BYTES], b = rt_get_u8(rd);
	struct node_status st;
	struct rt_buf entry;
	node_status(n, &st);
	struct rt_writer w = head(bytes, PEER_MESSAGE_FORWARD, other(b), st.term);
	peer_forward_encode(&w, &(struct peer_forward){ .stream = 1, .number = 1 });
	rt_buf_init(&entry, MESSAGE_BYTES);
	put_entry(&entry, rd);
	rt_put_slice(&w, make_slice(&entry));
	rt_buf_done(&entry);
	arrives(other(b), bytes, &w);
}

static void says_anything(struct rt_reader *rd)
{
	uint8_t bytes[MESSAGE_BYTES];
	uint8_t kind = rt_get_u8(rd), from = rt_get_u8(rd), len = rt_get_u8(rd);
	struct node_status st;
	node_status(n, &st);
	kind = kind >= 240 ? PEER_MESSAGE_CLOSED + kind % 3 : kind % 20 < 12 ? kind % 20 : kind % 20 + 20;
	struct rt_writer w = head(bytes, kind, other(from), st.term + (from >= 250));
	len = len < rt_left(rd) ? len : (uint8_t)rt_left(rd);
	rt_put_bytes(&w, rt_take(rd, len), len);
	arrives(other(from), bytes, &w);
}

/* ---- what happens here ---- */

static void proposes(struct rt_reader *rd)
{
	struct rt_buf entry;
	rt_buf_init(&entry, MESSAGE_BYTES);
	put_entry(&entry, rd);
	if (!stopped && (entry.p[0] == DISK_ENTRY_KIND_SESSION_OPEN ||
				entry.p[0] == DISK_ENTRY_KIND_SESSION_ATTACH ||
				entry.p[0] == DISK_ENTRY_KIND_REQUEST))
		propose(0, &entry);
	rt_buf_done(&entry);
}

static void wants_members(uint8_t b)
{
	static const char *const lists[] = { "server.6=host:2888:3888",
		"server.1=host:1:2:observer", "server.3=other:1:2,server.7=host:1:2",
		"server.2=", "x" };
	static const char *const numbers[] = { "1", "2", "3,4", "1,2,3,4,5", "," };
	uint8_t bytes[500];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	struct wire_reconfig_request q = { .config_version = -1 };
	struct rt_slice list = rt_slice_str(lists[b % 5]);
	if (b < 80)
		q.joining_servers = list;
	else if (b < 160)
		q.leaving_servers = rt_slice_str(numbers[b % 5]);
	else
		q.new_members = list;
	wire_reconfig_request_encode(&w, &q);
	happens((struct node_event){ .kind = NODE_RECONFIG,
		.number = b,
		.message = rt_slice_of(bytes, (size_t)(w.p - bytes)) });
}

/* What the log, the state file and the shards owe. */
static void answers(uint8_t b)
{
	struct node_status st;
	node_status(n, &st);
	if (taking.transfer != 0) {
		struct node_event ev = { .kind = taking.last ? NODE_NOT_TAKEN : NODE_TAKEN,
			.transfer = taking.transfer,
			.number = b };
		taking.transfer = 0;
		happens(ev);
	} else if (wanted.peer != 0) {
		struct raft_piece piece = { .peer = wanted.peer,
			.transfer = wanted.transfer != 0 ? wanted.transfer : 1,
			.index = st.applied,
			.offset = wanted.offset,
			.bytes = rt_slice_str("piece") };
		wanted.peer = 0;
		happens((struct node_event){ .kind = NODE_PIECE, .piece = &piece });
	} else if (fetching.peer != 0) {
		struct node_event ev = { .kind = NODE_FETCHED, .peer = fetching.peer };
		fetching.peer = 0;
		happens(ev);
	} else if (asked.session_id != 0) {
		struct node_touch t = { .session_id = asked.session_id,
			.generation = asked.generation,
			.here = b & 1,
			.silent = b & 2,
			.heard_ms = now_ms - b,
			.grace_ms = b & 4 ? 100 + b : 0 };
		asked.session_id = 0;
		happens((struct node_event){
			.kind = NODE_TOUCHES, .touches = &t, .touch_count = 1 });
	}
}

static void connections(uint8_t b)
{
	static const enum node_event_kind kinds[] = { NODE_CONNECTED, NODE_LOST, NODE_MET,
		NODE_ROOM, NODE_HAND_OVER, NODE_FORGET };
	uint8_t folder_id[16] = { b };
	struct node_event ev = {
		.kind = kinds[b / 8 % 6], .peer = other(b), .folder_id = folder_id, .number = b % 3
	};
	if (ev.kind == NODE_FORGET) {
		struct node_status st;
		node_status(n, &st);
		uint64_t durable = node_durable_index(n);
		ev.index = forgotten = st.applied < durable ? st.applied : durable;
	}
	happens(ev);
}

static void one(struct rt_reader *rd)
{
	uint8_t what = rt_get_u8(rd);
	switch (what % 16) {
	case 0:
	case 1:
		now_ms += rt_get_u8(rd);
		happens((struct node_event){ .kind = NODE_TICK });
		break;
	case 2:
	case 3:
		happens((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
		break;
	case 4:
		if (what & 64)
			is_elected();
		else
			votes(rt_get_u8(rd));
		break;
	case 5:
		has_all(rt_get_u8(rd));
		break;
	case 6:
		leads(rd);
		break;
	case 7:
		forwards(rd);
		break;
	case 8:
	case 9:
		proposes(rd);
		break;
	case 10:
		happens((struct node_event){ .kind = NODE_BARRIER, .number = ++barrier });
		break;
	case 11:
		wants_members(rt_get_u8(rd));
		break;
	case 12:
		answers(rt_get_u8(rd));
		break;
	case 13:
		connections(rt_get_u8(rd));
		break;
	default:
		says_anything(rd);
	}
	if (!stopped)
		apply();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct rt_reader rd = rt_reader_of(data, len);
	struct rt_buf members;
	rt_buf_init(&members, 4096);
	put_members(&members);
	stopped = false;
	barrier = forgotten = 0;
	taking.transfer = 0;
	wanted.peer = fetching.peer = 0;
	asked.session_id = 0;
	begin();
	node_free(n);
	n = node_new(&(struct node_config){ .server_id = 2,
			     .tick_ms = TICK,
			     .hash_seed = 3,
			     .expire_every_ms = 1000,
			     .expire_per_minute = 10,
			     .members = make_slice(&members) },
		state_new(5));
	happens((struct node_event){ .kind = NODE_START, .ensemble_id = ensemble_id });
	while (!stopped && rt_left(&rd) > 0 && !rd.bad)
		one(&rd);
	end();
	rt_buf_done(&members);
	return 0;
}
