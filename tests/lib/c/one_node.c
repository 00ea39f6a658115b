#include "tests/lib/c/one_node.h"

#include "daemon/base/proposals.h"
#include "schema/runtime/rt_mem.h"

struct node *n;
struct node_effects fx;
struct feed_batch fb;
struct rt_err err;
int64_t now_ms;
int64_t wall_ms;
uint64_t last_write;
struct raft_hard_state hs;

static int64_t stepped_ms; /* now_ms of the last step */

void step(struct node_event ev)
{
	wall_ms += now_ms - stepped_ms;
	stepped_ms = now_ms;
	ev.now_ms = now_ms;
	ev.wall_ms = wall_ms;
	node_step(n, &ev);
	node_effects(n, &fx);
	if (fx.write != 0)
		last_write = fx.write;
	if (fx.hard_state_dirty)
		hs = fx.hard_state;
}

void fresh(void)
{
	n = node_new(&(struct node_config){ .server_id = 2, .tick_ms = TICK, .hash_seed = 3 },
		state_new(5));
}

void start(uint64_t index)
{
	step((struct node_event){ .kind = NODE_START, .hs = hs, .index = index });
}

void begin(void)
{
	now_ms = stepped_ms = 50000;
	wall_ms = 1600000000000;
	last_write = 0;
	hs = (struct raft_hard_state){ 0 };
	feed_init(&fb);
	fresh();
}

void end(void)
{
	feed_done(&fb);
	node_free(n);
}

void commit(void)
{
	step((struct node_event){ .kind = NODE_DURABLE, .write = last_write });
	feed_clear(&fb);
	while (node_ready(n)) {
		int rc = node_apply(n, &fb, 1000, &err);
		ASSERT(rc == 0);
	}
	node_applied(n, &fb, now_ms);
}

struct chunk {
	struct raft_chunk chunk;
	struct rt_buf buf;
};

static void release(struct raft_chunk *chunk)
{
	struct chunk *c = (struct chunk *)(void *)chunk;
	rt_buf_done(&c->buf);
	rt_free(c);
}

void propose(uint32_t shard, const struct rt_buf *payload)
{
	struct chunk *c = rt_calloc(1, sizeof *c);
	c->chunk = (struct raft_chunk){ .refs = 1, .release = release };
	rt_buf_init(&c->buf, 1 << 20);
	memcpy(proposals_add(&c->buf, (uint32_t)payload->len, 9), payload->p, payload->len);
	step((struct node_event){ .kind = NODE_PROPOSALS,
		.shard = shard,
		.proposals = c->buf.p,
		.proposals_len = c->buf.len,
		.chunk = &c->chunk });
	raft_chunk_unref(&c->chunk);
}
