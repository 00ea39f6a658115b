/* The connection's state machine, and the whole server behind it in one thread: the input says what four clients
 * send, well formed or not, when they hang up, stop reading and come back, and which of the server's threads moves
 * next. Nothing that clients do may end it, and in the end nothing may be left to do.
 *
 * An input is a list of steps: a byte for what, one for which client, and what that takes. */
#include "tests/fuzz/fuzz.h"

#include "daemon/state/state.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/inproc.h"
#include "tests/lib/make.h"

#define CLIENTS 4
#define STEPS 400    /* an input of a million steps would only be slow */
#define SLOW_STEPS 8 /* so would one that does nothing but start and wait */

enum step {
	SEND_BYTES,   /* length, bytes */
	SEND_REQUEST, /* operation, path, length, the rest of the body */
	CONNECT,      /* whose session; the client itself for a new one */
	HANG_UP,
	READS, /* or not, with a window */
	IO,
	CORE,
	SYNC,
	TIME, /* seconds */
	SETTLE,
	RESTART,
	LEADER, /* there is none any more, or one again */
	STEPS_KNOWN,
};

static const char *const paths[] = { "", "/", "/a", "/a/b", "/a/b/c", "/e", "/zookeeper/quota/a",
	"/zookeeper/quota/a/zookeeper_limits" };

struct peer {
	struct inproc_client *link;
	int64_t session_id;
	uint8_t passwd[LIMIT_PASSWD_BYTES];
};

static struct rt_slice input;

static uint8_t take(void)
{
	if (input.len == 0)
		return 0;
	uint8_t b = input.p[0];
	input = rt_slice_of(input.p + 1, input.len - 1);
	return b;
}

static struct rt_slice take_bytes(void)
{
	uint32_t n = take();
	if (n > input.len)
		n = input.len;
	struct rt_slice s = rt_slice_of(input.p, n);
	input = rt_slice_of(input.p + n, input.len - n);
	return s;
}

/* What the handshake's answer says, once it is there. */
static void learn(struct peer *c)
{
	struct rt_slice frame;
	struct wire_connect_response a;
	if (c->session_id != 0 || c->link == NULL || !inproc_frame(c->link, &frame))
		return;
	struct rt_reader r = rt_reader_of(frame.p, frame.len);
	if (wire_connect_response_decode(&r, &a) != 0 || a.passwd.len != sizeof c->passwd)
		return;
	c->session_id = a.session_id;
	memcpy(c->passwd, a.passwd.p, sizeof c->passwd);
}

static void connect_peer(struct inproc *p, struct peer *c, const struct peer *whose, uint32_t shard,
	bool read_only, bool extended)
{
	struct rt_buf b;
	int64_t id = c != whose ? whose->session_id : 0;
	uint8_t passwd[LIMIT_PASSWD_BYTES];
	memcpy(passwd, whose->passwd, sizeof passwd);
	if (c->link != NULL)
		inproc_hang_up(c->link);
	rt_buf_init(&b, 1000);
	make_connect(&b,
		&(struct wire_connect_request){ .timeout_ms = 10000,
			.protocol_version = extended ? (int32_t)WIRE_PANDO_PROTOCOL : 0,
			.session_id = id,
			.read_only = read_only,
			.passwd = rt_slice_of(passwd, sizeof passwd) },
		true);
	*c = (struct peer){ .link = inproc_connect(p, shard) };
	inproc_send(c->link, rt_slice_of(b.p, b.len));
	rt_buf_done(&b);
}

static void send_request(struct peer *c)
{
	struct rt_buf body, frame;
	int32_t op = (int8_t)take();
	if (op == (WIRE_OP_PANDO_CHILDREN_PAGE & 0xff))
		op = WIRE_OP_PANDO_CHILDREN_PAGE;
	const char *path = paths[take() % (sizeof paths / sizeof paths[0])];
	struct rt_slice rest = take_bytes();
	rt_buf_init(&body, 1000);
	rt_buf_init(&frame, 1000);
	if (path[0] != '\0') {
		uint8_t length[4];
		rt_store32(length, (uint32_t)strlen(path));
		rt_buf_put(&body, length, sizeof length);
		rt_buf_str(&body, path);
	}
	rt_buf_slice(&body, rest);
	make_frame(&frame, op == WIRE_OP_PING ? WIRE_XID_PING : 7, op,
		body.len != 0 ? rt_slice_of(body.p, (uint32_t)body.len) : rt_slice_str(""));
	inproc_send(c->link, rt_slice_of(frame.p, frame.len));
	rt_buf_done(&body);
	rt_buf_done(&frame);
}

static void client_step(struct inproc *p, struct peer *peers, enum step step, uint8_t who)
{
	struct peer *c = &peers[who % CLIENTS];
	if (step == CONNECT) {
		connect_peer(p, c, &peers[who / CLIENTS % CLIENTS], who / 16 % 2, who / 32 % 2,
			who >= 192);
		return;
	}
	if (c->link == NULL || c->link->conn == NULL)
		return;
	if (step == SEND_BYTES) {
		inproc_send(c->link, take_bytes());
	} else if (step == SEND_REQUEST) {
		send_request(c);
	} else if (step == HANG_UP) {
		inproc_hang_up(c->link);
	} else {
		c->link->reads = !c->link->reads;
		c->link->window_bytes = take();
	}
}

static void lose_leader(struct inproc *p, bool lose)
{
	p->leaderless = lose;
	p->contact_ms = lose ? p->now_ms : INT64_MAX;
}

static void server_step(struct inproc *p, enum step step, uint8_t value)
{
	if (step == IO)
		inproc_io(p, value % 2);
	else if (step == CORE)
		inproc_core(p);
	else if (step == SYNC)
		inproc_sync(p);
	else if (step == TIME)
		inproc_live(p, value % 16 * 1000);
	else if (step == SETTLE)
		inproc_settle(p);
	else if (step == LEADER)
		lose_leader(p, value % 2);
	else
		inproc_restart(p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct peer peers[CLIENTS] = { 0 };
	struct inproc *p = inproc_new(&(struct inproc_config){ .shards = 2,
		.seed = 1,
		.frame_bytes = 4000,
		.reply_bytes = 100000,
		.writes_in_flight = 3,
		.read_only_mode = true });
	input = rt_slice_of(data, (uint32_t)len);
	for (int i = 0, slow = 0; i < STEPS && slow < SLOW_STEPS && input.len > 0; i++) {
		enum step step = take() % STEPS_KNOWN;
		uint8_t value = take();
		slow += step == TIME || step == RESTART;
		if (step < IO)
			client_step(p, peers, step, value);
		else
			server_step(p, step, value);
		for (int k = 0; k < CLIENTS; k++)
			learn(&peers[k]);
	}
	for (int k = 0; k < CLIENTS; k++)
		if (peers[k].link != NULL)
			peers[k].link->reads = true;
	lose_leader(p, false);
	inproc_settle(p);
	state_check(node_state(p->node));
	inproc_free(p);
	return 0;
}
