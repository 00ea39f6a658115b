/* Plays network, disks and time for three honest raft cores: the input says which message arrives next, or twice, or
 * never; whose disk is done; who crashes. The simulator draws that blindly; a fuzzer goes where new branches are.
 * What must hold is that of tests/lib/c/raft_world.h. */
#include "tests/fuzz/fuzz.h"

#include "tests/lib/c/raft_world.h"

#define SERVERS 3u
#define STEPS_MAX 2000u

enum step { DELIVER, DROP, TWICE, DISK, FLOW, TIME, PROPOSE, READ, CRASH, SAVE, HAND_OVER, STEPS };

/* Of those on their way; NULL when there are fewer. */
static struct world_message *message_at(struct world *w, uint32_t place)
{
	rt_list_each (&w->net, it, next)
		if (place-- == 0)
			return rt_list_entry(it, struct world_message, link);
	return NULL;
}

static void carry(struct world *w, enum step step, struct world_message *m)
{
	if (m == NULL)
		return;
	if (step == TWICE)
		rt_list_append(&w->net, &world_copy(m)->link);
	if (step == DROP)
		world_drop(m);
	else
		world_deliver(w, m);
}

/* For a while all goes well among all servers but one, which may be none of them. */
static void flow(struct world *w, uint32_t without, uint32_t rounds)
{
	for (; rounds > 0; rounds--) {
		struct world_message *m = message_at(w, 0);
		carry(w, m != NULL && (m->from == without || m->to == without) ? DROP : DELIVER, m);
		for (uint32_t id = 1; id <= SERVERS; id++)
			(void)(world_sync(w, id) || world_job(w, id));
	}
}

static void take_step(struct world *w, enum step step, uint8_t how)
{
	uint32_t id = 1 + how % SERVERS, much = how / SERVERS;
	switch (step) {
	case DELIVER:
	case DROP:
	case TWICE:
		carry(w, step, message_at(w, how % 8));
		break;
	case DISK:
		(void)(world_sync(w, id) || world_job(w, id));
		break;
	case FLOW:
		flow(w, how % (SERVERS + 1), how / (SERVERS + 1));
		break;
	case TIME:
		w->now_ms += 15 * much;
		world_begin(w, id);
		world_end(w, id);
		break;
	case PROPOSE:
		world_propose(w, id, rt_slice_of(&how, 1));
		break;
	case READ:
		world_read(w, id);
		break;
	case CRASH:
		world_crash(w, id, much % 4, much / 4 % 4);
		world_start(w, id);
		break;
	case SAVE:
		world_save(w, id, much % 4);
		break;
	case HAND_OVER:
		raft_transfer(world_begin(w, id), much % (SERVERS + 1) ?: RAFT_ANY_VOTER);
		world_end(w, id);
		break;
	case STEPS:
		break;
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct world w;
	world_init(&w, 1);
	w.config.append_bytes =
		1; /* entry by entry: so that any of them can be the last to arrive */
	world_found(&w, SERVERS);
	for (size_t i = 0; i < len / 2 && i < STEPS_MAX; i++)
		take_step(&w, data[2 * i] % STEPS, data[2 * i + 1]);
	world_done(&w);
	return 0;
}
