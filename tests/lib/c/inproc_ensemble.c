#include "tests/lib/c/inproc_ensemble.h"

#include "schema/disk_gen.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc_int.h"

#define TICK_MS 10
#define ELECTION_MS 2000

struct ensemble_message {
	struct ensemble_message *next;
	uint32_t from, to;
	size_t len;
	uint8_t bytes[];
};

static void on_send(void *arg, uint32_t to, struct rt_slice bytes)
{
	const struct ensemble_server *from = arg;
	struct ensemble *e = from->ensemble;
	if (e->servers[to].deaf || from->mute)
		return;
	if (e->servers[to].lagging && bytes.p[0] == PEER_MESSAGE_APPEND)
		bytes.len = PEER_HEADER_BYTES + PEER_APPEND_BYTES;
	e->sent[bytes.p[0]]++;
	struct ensemble_message **at = &e->network, *m = rt_alloc(sizeof *m + bytes.len);
	*m = (struct ensemble_message){ .from = from->id, .to = to, .len = bytes.len };
	memcpy(m->bytes, bytes.p, bytes.len);
	while (*at != NULL)
		at = &(*at)->next;
	*at = m;
}

void ensemble_init(struct ensemble *e, uint32_t voters, uint32_t learners)
{
	struct raft_member list[ENSEMBLE_SERVERS_MAX];
	*e = (struct ensemble){ .count = voters + learners };
	ASSERT(e->count <= ENSEMBLE_SERVERS_MAX);
	for (uint32_t i = 0; i < e->count; i++)
		list[i] = (struct raft_member){ .id = i + 1, .votes = i < voters ? RAFT_VOTER : 0 };
	rt_buf_init(&e->members, 4096);
	raft_members_encode(&e->members, list, e->count, false);
	for (uint32_t id = 1; id <= e->count; id++) {
		struct ensemble_server *s = &e->servers[id];
		*s = (struct ensemble_server){ .ensemble = e, .id = id };
		s->process = inproc_new(&(struct inproc_config){ .seed = id,
			.server_id = id,
			.members = rt_slice_of(e->members.p, e->members.len),
			.stopped = true,
			.send = on_send,
			.arg = s });
		inproc_start(s->process);
	}
	ensemble_live(e, ELECTION_MS);
	ASSERT(ensemble_leader(e) != 0);
}

void ensemble_done(struct ensemble *e)
{
	for (uint32_t id = 1; id <= e->count; id++)
		inproc_free(e->servers[id].process);
	while (e->network != NULL) {
		struct ensemble_message *m = e->network;
		e->network = m->next;
		rt_free(m);
	}
	rt_buf_done(&e->members);
}

void ensemble_raise_version(struct ensemble *e)
{
	struct inproc *leader = e->servers[ensemble_leader(e)].process;
	for (uint32_t id = 1; id <= e->count; id++)
		inproc_step(leader, &(struct node_event){ .kind = NODE_MET,
					    .peer = id,
					    .folder_id = e->servers[id].process->folder_id,
					    .number = DISK_LEVEL });
	ensemble_live(e, ELECTION_MS);
}

void ensemble_work(struct ensemble *e)
{
	for (uint32_t id = 1; id <= e->count; id++) {
		struct inproc *p = e->servers[id].process;
		for (bool busy = id != e->away; busy;) {
			busy = inproc_io(p, 0);
			busy |= inproc_core(p);
			busy |= !e->servers[id].disk_stalled && inproc_sync(p);
		}
	}
}

bool ensemble_hop(struct ensemble *e)
{
	struct ensemble_message *arriving = e->network;
	if (arriving == NULL)
		return false;
	e->network = NULL;
	while (arriving != NULL) {
		struct ensemble_message *m = arriving;
		arriving = m->next;
		if (m->from != e->away && m->to != e->away)
			inproc_peer(e->servers[m->to].process, NODE_RECEIVED, m->from,
				rt_slice_of(m->bytes, m->len));
		rt_free(m);
	}
	ensemble_work(e);
	return true;
}

void ensemble_settle(struct ensemble *e)
{
	ensemble_work(e);
	while (ensemble_hop(e))
		continue;
}

void ensemble_live(struct ensemble *e, int64_t ms)
{
	for (; ms > 0; ms -= TICK_MS) {
		for (uint32_t id = 1; id <= e->count; id++)
			inproc_advance(e->servers[id].process, TICK_MS);
		ensemble_settle(e);
	}
}

uint32_t ensemble_leader(const struct ensemble *e)
{
	struct node_status status;
	for (uint32_t id = 1; id <= e->count; id++) {
		node_status(e->servers[id].process->node, &status);
		if (id != e->away && status.role == NODE_LEADER)
			return id;
	}
	return 0;
}

void ensemble_heal(struct ensemble *e)
{
	uint32_t id = e->away;
	e->away = 0;
	for (uint32_t other = 1; other <= e->count; other++) {
		if (other == id)
			continue;
		inproc_peer(e->servers[id].process, NODE_CONNECTED, other, (struct rt_slice){ 0 });
		inproc_peer(e->servers[other].process, NODE_CONNECTED, id, (struct rt_slice){ 0 });
	}
}
