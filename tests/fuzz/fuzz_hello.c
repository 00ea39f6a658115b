/* Plays whoever connects to the peer port, or answers at another server's. The input is the number
 * of server lines, then steps: a hello of any bytes, or time that passes. The server starts empty,
 * and gets a node when admission finds it an ensemble. A refusal has to come with a reason, an
 * accepted peer is a possible other server, and the server's own hello always reads back. */
#include "schema/disk_gen.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#include "daemon/base/member.h"
#include "daemon/core/node/members/node_hello.h"
#include "schema/runtime/rt_mem.h"

#define SELF 2u
#define LINES_MAX 5u
#define STEP_MS 100
#define HELLO_BYTES (2 * ADMIT_LINES_BYTES)

enum step { HELLO, TIME, STEPS };

struct server {
	struct admit admit;
	struct node *node;
	int64_t now_ms;
	bool connected;
};

static const uint8_t folder_id[MEET_ID_BYTES] = { 5 };

static void on_hello(void *arg, struct rt_slice bytes, bool again)
{
	const struct server *s = arg;
	struct hello h;
	ASSERT(bytes.len <= HELLO_BYTES);
	ASSERT(hello_read(&s->admit, bytes, &h) && h.base.from == SELF);
}

static void on_dial(void *arg, uint32_t id, struct rt_slice line) { ASSERT(id != SELF); }
static void on_hang_up(void *arg, uint32_t id) {}
static bool is_connected(void *arg, uint32_t id) { return ((struct server *)arg)->connected; }
static void on_redial(void *arg, const struct node_redial *what) {}

static void on_restart(void *arg) {}

static void step_node(void *arg, const struct node_event *event)
{
	struct server *s = arg;
	struct node_event timed = *event;
	timed.now_ms = timed.wall_ms = s->now_ms;
	node_step(s->node, &timed);
}

static void start_node(struct server *s, const uint8_t ensemble_id[MEET_ID_BYTES], bool join)
{
	const struct admit_config *config = &s->admit.config;
	struct raft_member voters[LINES_MAX];
	struct rt_buf members;
	for (uint32_t i = 0; i < config->line_count; i++)
		voters[i] = (struct raft_member){ .id = config->lines[i].id, .votes = RAFT_VOTER };
	rt_buf_init(&members, 4096);
	raft_members_encode(&members, voters, config->line_count, false);
	struct node_config node_config = { .server_id = SELF,
		.level = DISK_LEVEL,
		.tick_ms = STEP_MS,
		.members = rt_slice_of(members.p, members.len) };
	s->node = node_new(&node_config, state_new(1));
	rt_buf_done(&members);
	struct node_event start = { .kind = NODE_START,
		.ensemble_id = ensemble_id,
		.folder_id = folder_id,
		.damaged = join };
	step_node(s, &start);
	admit_start(&s->admit, s->node, &start, s->now_ms);
}

static void take_turn(struct server *s)
{
	uint8_t ensemble_id[MEET_ID_BYTES] = { 7 };
	struct node_effects fx;
	bool join;
	if (s->node != NULL) {
		step_node(s, &(struct node_event){ .kind = NODE_TICK });
		node_effects(s->node, &fx);
		admit_effects(&s->admit, &fx, s->now_ms);
		admit_tick(&s->admit, s->now_ms);
	} else if (admit_meet(&s->admit, true, s->now_ms, ensemble_id, &join)) {
		start_node(s, ensemble_id, join);
	} else {
		ASSERT(admit_waits_for(&s->admit)[0] != '\0');
	}
}

static void take_hello(struct server *s, struct rt_reader *input)
{
	uint8_t how = rt_get_u8(input);
	size_t len = (size_t)rt_get_u8(input) << 8;
	len |= rt_get_u8(input);
	/* an allocation of its own, so that a read past the end shows */
	len = len < rt_left(input) ? len : rt_left(input);
	uint8_t *bytes = rt_alloc(len > 0 ? len : 1);
	for (size_t i = 0; i < len; i++)
		bytes[i] = rt_get_u8(input);
	uint32_t dialled = how % 8 == 0 ? MEMBER_ID_NONE : how % 8, from = SELF;
	struct rt_err err = { 0 };
	s->connected = (how & 8) != 0;
	if (admit_hello(&s->admit, dialled, rt_slice_of(bytes, len), s->now_ms, &from, &err) != 0)
		ASSERT(err.text[0] != '\0');
	else
		ASSERT(from != SELF && from <= MEMBER_ID_MAX &&
			(dialled == MEMBER_ID_NONE || dialled == from));
	rt_free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	static const uint8_t no_id[MEET_ID_BYTES];
	static struct server s;
	struct rt_reader input = rt_reader_of(data, len);
	struct admit_config config = { .server_id = SELF,
		.life = 2,
		.line_count = 1 + (rt_get_u8(&input) + LINES_MAX - 1) % LINES_MAX,
		.hooks = { &s, on_hello, on_dial, on_hang_up, is_connected, is_connected,
			on_restart, step_node, on_redial, NULL } };
	for (uint32_t i = 0; i < config.line_count; i++)
		config.lines[i] = (struct admit_line){ config.line_count == 1 ? SELF : i + 1, true,
			rt_slice_str("host:2888:3888") };
	memset(&s, 0, sizeof s);
	s.now_ms = STEP_MS;
	admit_init(&s.admit, &config);
	admit_meet_begin(&s.admit, no_id, folder_id, true, s.now_ms);
	while (rt_left(&input) > 0 && !input.bad) {
		if (rt_get_u8(&input) % STEPS == HELLO)
			take_hello(&s, &input);
		else
			s.now_ms += (int64_t)STEP_MS * rt_get_u8(&input);
		take_turn(&s);
	}
	if (s.node != NULL)
		node_free(s.node);
	return 0;
}
