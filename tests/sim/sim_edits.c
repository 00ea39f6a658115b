/* An operator who changes the members by editing server lines and restarting one server at a time,
 * while everything else goes wrong. A rollout may be abandoned before it reaches a majority of the
 * voters, and then it must change nothing; otherwise the members must follow. */
#include "tests/sim/sim.h"

#include "daemon/core/node/members/node_list.h"
#include "schema/runtime/rt_hash.h"

#define FOLLOW_US (60 * SECOND) /* for a finished rollout, when all is well */

static uint32_t count(uint32_t mask) { return (uint32_t)__builtin_popcount(mask); }

static uint32_t voters_of(struct sim_roster r) { return r.members & ~r.observers; }

static bool is_majority(uint32_t servers, struct sim_roster of)
{
	return count(servers & voters_of(of)) * 2 > count(voters_of(of));
}

void edits_init(struct sim *sim)
{
	struct sim_edits *e = &sim->edits;
	rt_rand_seed(&e->rand, rt_hash_u64(sim->seed, UINT64_C(0x6564697473)));
	e->enabled = sim_draw(&e->rand, 3) == 0 && !sim->ops.careless;
	e->priorities = sim_draw(&e->rand, 5) == 0;
	if (!e->enabled)
		return;
	e->now.members = (2u << sim->plan.founders) - 2;
	e->next = e->now;
	sim->plan.servers = SIM_SERVERS;
}

void edits_configure(struct sim_server *s)
{
	const struct sim_edits *e = &s->sim->edits;
	struct sim_roster r = e->edited >> s->id & 1 ? e->next : e->now;
	data_configure(s, r.members, r.observers);
}

bool edits_is_retired(const struct sim_server *s)
{
	const struct sim_edits *e = &s->sim->edits;
	struct sim_roster r = e->edited >> s->id & 1 ? e->next : e->now;
	return e->enabled && !(r.members >> s->id & 1);
}

static void restart_with_file(struct sim *sim, uint32_t id)
{
	struct sim_server *s = &sim->servers[id];
	bool retired = edits_is_retired(s);
	sim_say(sim, "the operator %s server %u", retired ? "retires" : "edits and restarts", id);
	timeline_fault(sim, id, retired ? "retired" : "lines edited");
	server_crash(s, SIM_KILLED);
	if (retired)
		return;
	if (s->p != NULL)
		edits_configure(s);
	server_start(s);
}

static uint32_t left_to_edit(const struct sim_edits *e)
{
	return (e->now.members | e->next.members) & ~e->edited;
}

/* False when the rollout has ended, or is abandoned. */
static bool edit_one(struct sim *sim)
{
	struct sim_edits *e = &sim->edits;
	uint32_t left = left_to_edit(e), id;
	if (left == 0)
		return false;
	do
		id = 1 + (uint32_t)sim_draw(&e->rand, SIM_SERVERS);
	while (!(left >> id & 1));
	if (e->abandons && is_majority((e->edited | 1u << id) & e->next.members, e->now))
		return false;
	e->edited |= 1u << id;
	restart_with_file(sim, id);
	return true;
}

static void run_step(struct sim *sim, struct sim_event *event)
{
	if (edit_one(sim))
		sim_after(sim, event, sim_draw(&sim->edits.rand, 3 * SECOND));
}

/* Until its log names the members, a founder takes them from its file. */
static bool has_bootstrapped(const struct sim *sim)
{
	for (uint32_t id = 1; id <= sim->plan.founders; id++) {
		const struct sim_server *s = &sim->servers[id];
		int64_t index = 0;
		if (!s->up || state_members(node_state(s->p->node), &index).p == NULL ||
			node_durable_index(s->p->node) < (uint64_t)index)
			return false;
	}
	return true;
}

void edits_begin(struct sim *sim)
{
	struct sim_edits *e = &sim->edits;
	e->bootstrapped = e->bootstrapped || has_bootstrapped(sim);
	if (!e->bootstrapped || e->rolling || server_members(sim) != e->now.members)
		return;
	do {
		e->next.members = (uint32_t)sim_draw(&e->rand, 1 << SIM_SERVERS) << 1;
		e->next.observers = (uint32_t)sim_draw(&e->rand, 1 << SIM_SERVERS) << 1;
		e->next.observers &= (uint32_t)sim_draw(&e->rand, 1 << SIM_SERVERS) << 1;
		e->next.observers &= e->next.members;
	} while (voters_of(e->next) == 0 || !is_majority(e->next.members, e->now));
	e->rolling = true;
	e->abandons = sim_draw(&e->rand, 3) == 0;
	sim->voters_min = 0; /* with members retired, no disk may be lost */
	sim_say(sim, "the operator rolls out members 0x%x, observers 0x%x%s", e->next.members,
		e->next.observers, e->abandons ? ", halfway" : "");
	e->step.run = run_step;
	sim_after(sim, &e->step, 1);
}

void edits_check(struct sim *sim, struct rt_slice members)
{
	const struct sim_edits *e = &sim->edits;
	struct list l;
	if (!e->enabled || !list_decode(members, &l))
		return;
	uint32_t all = 0, voters = 0;
	for (uint32_t i = 0; i < l.count; i++) {
		all |= 1u << l.v[i].id;
		voters |= (uint32_t)(l.v[i].votes != 0) << l.v[i].id;
	}
	if (all == e->now.members && voters == voters_of(e->now))
		return;
	if (!e->rolling || !is_majority(e->edited & e->next.members, e->now))
		sim_fail(sim, "the members change to 0x%x without a majority of edited files", all);
	if ((all & ~(e->now.members | e->next.members)) != 0 ||
		(e->now.members & e->next.members & ~all) != 0)
		sim_fail(sim, "the members change to 0x%x, which no file asks for", all);
}

static bool has_followed(struct sim *sim)
{
	const struct sim_server *leader = server_leader(sim);
	if (leader == NULL)
		return false;
	struct node_status st;
	node_status(leader->p->node, &st);
	uint32_t voters = 0;
	/* Under load a distant leader never has applied all: its followers commit before it does. */
	bool settled = st.last_index >= sim->check.applied && st.applied >= st.members_index;
	for (uint32_t i = 0; i < st.member_count; i++) {
		voters |= (uint32_t)st.members[i].votes << st.members[i].server_id;
		settled = settled && !st.members[i].behind && !st.members[i].lines_differ;
	}
	return settled && server_members(sim) == sim->edits.next.members &&
	       voters == voters_of(sim->edits.next);
}

void edits_finish(struct sim *sim)
{
	struct sim_edits *e = &sim->edits;
	if (!e->rolling)
		return;
	sim_cancel(sim, &e->step);
	if (e->abandons) {
		sim_run_until(sim, sim->now_us + 10 * SECOND); /* time enough for a wrong change */
		uint32_t edited = e->edited;
		e->edited = 0;
		e->next = e->now;
		for (uint32_t id = 1; id <= SIM_SERVERS; id++)
			if (edited >> id & 1)
				restart_with_file(sim, id);
	}
	while (!e->abandons && edit_one(sim))
		sim_run_until(sim, sim->now_us + SECOND);
	int64_t end_us = sim->now_us + progress_allow_us(sim, FOLLOW_US, 100);
	while (!has_followed(sim)) {
		if (sim->now_us >= end_us)
			sim_fail(sim, "the members do not follow the files, though all is well");
		sim_run_until(sim, sim->now_us + 100 * MS);
	}
	sim->check.rollouts += !e->abandons;
	e->now = e->next;
	e->edited = 0;
	e->rolling = false;
}
