/* Memory budgets. In a quarter of the runs the operator gives a server a new budget at each start, often one that the
 * tree soon exceeds, and at the end restarts those servers with ample memory. What must hold:
 *
 * M1  a server refuses growth while its tree is over its own limit
 * M2  soon after, so do the leader and the followers in contact with it, each for the other's limit
 * M3  with ample memory nothing is refused any more (sim_tap.c, sim_user.c) */
#include "schema/runtime/rt_hash.h"
#include "tests/sim/sim.h"

#define AMPLE_BYTES (64 << 20)
#define TIGHT_MIN_BYTES 8192
#define TIGHT_DOUBLINGS 7
#define SPREAD_US (4 * SECOND) /* in which members learn each other's limits for certain */

/* Derived from the seed, so that runs without budgets draw the same numbers as if there were no such thing. */
static uint64_t chance(const struct sim *sim, uint64_t what)
{
	return rt_hash_u64(sim->seed, what);
}

int64_t memory_draw_budget(struct sim_server *s)
{
	struct sim *sim = s->sim;
	if (sim->part->scenario != NULL)
		return !s->memory.tight ? 0 : sim->plan.healed ? AMPLE_BYTES : TIGHT_MIN_BYTES;
	/* Some never have one, and so do not send LIMITS, like members of release 0.1.0. */
	if (chance(sim, 0) % 4 != 0 || chance(sim, s->id) % 5 == 0)
		return 0;
	uint64_t r = chance(sim, (uint64_t)sim->now_us << 8 | s->id);
	s->memory.tight = !sim->plan.healed && r % 3 == 0;
	s->memory.unheeded_us = 0;
	if (!s->memory.tight)
		return AMPLE_BYTES;
	int64_t bytes = (int64_t)TIGHT_MIN_BYTES << (r >> 8) % TIGHT_DOUBLINGS;
	sim_say(sim, "server %u has a memory budget of %lld bytes", s->id, (long long)bytes);
	return bytes;
}

void memory_heal(struct sim_server *s)
{
	if (s->memory.tight)
		server_crash(s, SIM_STOPPED);
}

static bool is_member(const struct node_status *st, uint32_t id)
{
	for (uint32_t i = 0; i < st->member_count; i++)
		if (st->members[i].server_id == id)
			return true;
	return false;
}

static bool exceeds(uint64_t tree_bytes, const struct sim_server *s)
{
	return s->memory.limit_bytes != 0 && tree_bytes >= s->memory.limit_bytes;
}

/* The member whose limit `s` must have heard of, and which its tree exceeds; 0 for none. */
static uint32_t exceeded_peer(
	struct sim_server *s, const struct node_status *st, uint64_t tree_bytes)
{
	struct sim *sim = s->sim;
	const struct sim_server *leader = server_leader(sim);
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		const struct sim_server *other = &sim->servers[id];
		if (other == s || (other != leader && s != leader) || !other->up ||
			server_is_foreign(other) || other->paused_until_us > sim->now_us ||
			!is_member(st, id) || !server_in_contact(s == leader ? other : s))
			continue;
		if ((other->memory.peers >> s->id & 1) && exceeds(tree_bytes, other))
			return id;
	}
	return 0;
}

void memory_check(struct sim_server *s, const struct node_status *st, uint64_t limit_bytes)
{
	struct sim *sim = s->sim;
	struct state_counts counts;
	state_counts(node_state(s->p->node), &counts);
	/* A reader adds to the indexes, which the node sees only at its next tick. */
	counts.index_bytes = 0;
	uint64_t tree_bytes = budget_tree_bytes(&counts);
	s->memory.limit_bytes = limit_bytes;
	for (uint32_t id = 1; id <= SIM_SERVERS; id++)
		if (!(s->memory.peers >> id & 1))
			sim->links[s->id][id].listed_us = sim->now_us;
	s->memory.peers = 0;
	for (uint32_t i = 0; i < st->member_count; i++)
		s->memory.peers |= 1u << st->members[i].server_id;
	bool refuses = s->p->given.memory.full;
	if (!refuses && exceeds(tree_bytes, s)) /* M1 */
		sim_fail(sim, "server %u lets a tree of %llu bytes grow beyond its memory budget",
			s->id, (unsigned long long)tree_bytes);
	uint32_t peer = refuses || server_is_foreign(s) ? 0 : exceeded_peer(s, st, tree_bytes);
	if (peer == 0 || s->memory.unheeded_us < s->calm_us)
		s->memory.unheeded_us = peer == 0 ? 0 : sim->now_us;
	else if (s->memory.unheeded_us == 0)
		s->memory.unheeded_us = sim->now_us;
	else if (sim->now_us - s->memory.unheeded_us > SPREAD_US) /* M2 */
		sim_fail(sim, "server %u lets the tree grow beyond the memory budget of server %u",
			s->id, peer);
}
