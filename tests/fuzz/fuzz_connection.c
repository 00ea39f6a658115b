/* The connection's state machine, and the whole server behind it in one thread: the input says what four clients
 * send, well formed or not, when they hang up, stop reading and come back, and which of the server's threads moves
 * next. Nothing that clients do may end it, and in the end nothing may be left to do.
 *
 * An input is a list of steps: a byte for what, one for which client, and what that takes. A client that is not
 * connected and asks about a keyspace becomes a caller, as those of etcd's port are. */
#include "tests/fuzz/fuzz.h"

#include "daemon/core/state/state.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc.h"
#include "tests/lib/c/keys_client.h"
#include "tests/lib/c/make.h"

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

/* ---- keyspaces: the bytes choose among a few keys and revisions, so that requests meet each other ---- */

#define KEYS_OPS (WIRE_OP_PANDO_KEYS_OPEN - WIRE_OP_PANDO_KEYS_READ + 1)
#define KEYS_DEPTH 3

static bool is_keys_byte(uint8_t op) { return (uint8_t)(op - WIRE_OP_PANDO_KEYS_READ) < KEYS_OPS; }

static struct rt_slice take_key(void)
{
	static const char *const keys[] = { "", "/a", "/a/b", "/a/c", "/b", "/b/", "a", "/\xff" };
	uint8_t which = take() % 9;
	return which < 8 ? rt_slice_str(keys[which]) : rt_slice_of("", 1);
}

static struct keys_span take_span(void)
{
	struct rt_slice key = take_key();
	return (struct keys_span){ key, take_key() };
}

static void take_compares(struct make_list *list)
{
	for (uint8_t n = take() % 4; n > 1; n--) {
		struct keys_compare q = { .span = take_span() };
		q.target = 1 + take() % 5;
		q.relation = take() % 4;
		q.number = take();
		keys_add_compare(list, &q);
	}
}

static struct keys_range take_range(void)
{
	struct keys_range q = { .span = take_span() };
	q.revision = take() % 32;
	q.limit = take() % 4;
	q.sort = take() % 5;
	q.flags = take() % 16;
	q.max_mod_revision = take() % 32;
	return q;
}

static void take_txn(struct rt_buf *out, bool writes, int depth);

static void take_op(struct make_list *ops, bool writes, int depth) /* NOLINT(misc-no-recursion) */
{
	struct rt_buf body;
	struct make_list guards;
	rt_buf_init(&body, SIZE_MAX);
	make_list_init(&guards);
	uint8_t kind = 1 + take() % 5;
	take_compares(&guards);
	if (kind == KEYS_OP_KIND_PUT && writes) {
		struct keys_put put = { .key = take_key() };
		put.lease = take() % 3;
		put.flags = take() % 32;
		put.value = take_bytes();
		MAKE(&body, keys_put, put);
	} else if (kind == KEYS_OP_KIND_DELETE && writes) {
		MAKE(&body, keys_delete, { take_span(), true });
	} else if (kind == KEYS_OP_KIND_TXN && depth < KEYS_DEPTH) {
		take_txn(&body, writes, depth + 1);
	} else if (kind != KEYS_OP_KIND_CHECK) {
		kind = KEYS_OP_KIND_RANGE;
		MAKE(&body, keys_range, take_range());
	}
	keys_add_op(ops, kind, make_vec(&guards), make_slice(&body));
	rt_buf_done(&guards.bytes);
	rt_buf_done(&body);
}

static void take_txn(struct rt_buf *out, bool writes, int depth) /* NOLINT(misc-no-recursion) */
{
	struct make_list lists[3];
	for (int i = 0; i < 3; i++)
		make_list_init(&lists[i]);
	take_compares(&lists[0]);
	for (int i = 1; i < 3; i++)
		for (uint8_t n = take() % 4; n > 0; n--)
			take_op(&lists[i], writes, depth);
	MAKE(out, keys_txn, { make_vec(&lists[0]), make_vec(&lists[1]), make_vec(&lists[2]) });
	for (int i = 0; i < 3; i++)
		rt_buf_done(&lists[i].bytes);
}

static void take_keys_body(int32_t op, struct rt_buf *out)
{
	uint8_t how = take();
	struct keys_space space = { rt_slice_str(how & 1 ? "/a" : "/k"), 1 + (how >> 1 & 1), how >> 2 & 3 };
	if (how >= 224 || op == WIRE_OP_PANDO_KEYS_READ || op == WIRE_OP_PANDO_KEYS_WRITE)
		MAKE(out, keys_space, space);
	if (how >= 224) {
		rt_buf_slice(out, take_bytes());
	} else if (op == WIRE_OP_PANDO_KEYS_READ || op == WIRE_OP_PANDO_KEYS_WRITE) {
		take_txn(out, op == WIRE_OP_PANDO_KEYS_WRITE, 0);
	} else if (op == WIRE_OP_PANDO_KEYS_WATCH) {
		struct keys_watch_request q = { .space = space, .id = take() % 4 };
		q.span = take_span();
		q.start_revision = take() % 32;
		q.flags = take() % 16;
		MAKE(out, keys_watch_request, q);
	} else if (op == WIRE_OP_PANDO_KEYS_GRANT) {
		struct keys_lease lease = { .id = take() % 3, .ttl_ms = 2000, .releases = how & 16 };
		lease.lock_delay_ms = how & 32 ? 1000 : 0;
		MAKE(out, keys_grant_request, { space, lease });
	} else if (op == WIRE_OP_PANDO_KEYS_LEASES) {
		MAKE(out, keys_leases_request, { space, take() % 3, how & 16 });
	} else { /* the others are all a space and a number */
		MAKE(out, keys_watch_control, { space, (int8_t)take() });
	}
}

static void send_keys_request(struct inproc *p, struct peer *c, uint8_t who)
{
	int32_t op = WIRE_OP_PANDO_KEYS_READ + (uint8_t)(take() - WIRE_OP_PANDO_KEYS_READ);
	if (c->link == NULL || c->link->conn == NULL)
		*c = (struct peer){ .link = inproc_connect_caller(p, who / 16 % 2,
					    who / 32 % 2 ? "one" : "other", (struct rt_slice){ 0 }) };
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	take_keys_body(op, &body);
	make_frame(&c->link->to_server, 7, op, make_slice(&body));
	rt_buf_done(&body);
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
	if (step == SEND_REQUEST && input.len > 0 && is_keys_byte(input.p[0])) {
		send_keys_request(p, c, who);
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
		.key_history_bytes = 800,
		.key_steps = 2,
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
