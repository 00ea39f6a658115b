/* What people do to servers: they start them late and in any order, grow one server into three, wipe
 * a disk and start the server with its old file. And what must hold all the same:
 *
 * O1  one history for each ensemble id. The first ensemble to elect a leader is the real one, and
 *     everything that carries its id is held against one log (sim_check.c)
 * O2  nobody founds a second ensemble who could reach a server of the first, and with
 *     db.autocreate=false no second one ever has a leader. A second id alone is no tree, and cannot be
 *     prevented: a founder that was cut off does not know that the others have begun without it
 * O3  a server never gives up a history for another one, unless it is wiped
 * O4  a second ensemble stops serving once the first can reach it
 *
 * Servers of a second ensemble are "foreign": they run, but no client or checker looks at them. */
#include "tests/sim/sim.h"

#include <string.h>

#define WAIT_MS 3000          /* bootstrapWaitMs */
#define CALM_US (3 * SECOND)  /* in which a member that can be reached has called for certain */
#define CLAIM_US (5 * SECOND) /* after which a healed ensemble has claimed all its members */
#define GROW_US (300 * MS)

bool server_is_foreign(const struct sim_server *s)
{
	const uint8_t *real = s->sim->ops.ensemble_id;
	return !meet_id_is_none(real) && !meet_id_is_none(s->ensemble_id) &&
	       memcmp(real, s->ensemble_id, MEET_ID_BYTES) != 0;
}

static bool lists(const struct sim_server *s, uint32_t server_id)
{
	uint32_t id;
	struct rt_slice line;
	for (uint32_t i = 0; node_member_at(s->p->node, i, &id, &line); i++)
		if (id == server_id)
			return true;
	return false;
}

/* ---- what it does ---- */

/* Adds the next server, until all vote. */
static void run_grow(struct sim *sim, struct sim_event *event)
{
	struct sim_server *l = server_leader(sim);
	struct node_status st;
	uint32_t ready = 0;
	sim_after(sim, event, GROW_US);
	if (l == NULL || l->paused_until_us > sim->now_us)
		return;
	node_status(l->p->node, &st);
	for (uint32_t i = 0; i < st.member_count; i++)
		ready += st.members[i].votes && st.members[i].there && !st.members[i].behind;
	if (ready == sim->plan.servers) {
		sim->voters_min = ready;
		sim_cancel(sim, event);
		if (sim_draw(&sim->turns, 2))
			operator_outage(sim, &sim->servers[1]);
	} else if (ready == st.member_count) {
		plan_ask(sim, l, st.member_count + 1, PLAN_VOTES);
	}
}

/* The founder loses power before its first write is durable. The server that has joined it misses its next start. */
static void run_strand(struct sim *sim, struct sim_event *event)
{
	if (sim->servers[2].up)
		server_pause(&sim->servers[2], (WAIT_MS + 2000) * MS);
	server_crash(&sim->servers[1], SIM_POWER);
	sim_after(sim, &sim->servers[1].start, 100 * MS);
}

void operator_begin(struct sim *sim)
{
	struct sim_operator *o = &sim->ops;
	struct sim_plan *p = &sim->plan;
	struct rt_rand *r = &sim->faults;
	o->careless = sim_draw(r, 3) == 0;
	o->wait_ms = o->careless ? WAIT_MS : 0;
	o->autocreate = !o->careless || sim_draw(r, 3) != 0;
	if (o->careless && sim_draw(r, 3) == 0) {
		sim->voters_min = p->founders = 1;
		p->servers = 3;
		o->false_start = sim_draw(r, 4) == 0;
		o->grow.run = run_grow;
		sim_after(sim, &o->grow, GROW_US);
	} else if (o->careless && sim_draw(r, 2) == 0) {
		o->dropout = 1 + (uint32_t)sim_draw(r, p->founders);
	}
}

int64_t operator_start_us(struct sim *sim)
{
	bool late = sim->ops.careless && sim_draw(&sim->turns, 4) == 0;
	return sim_draw(&sim->turns, late ? 10 * SECOND : 100 * MS);
}

static void empty_disk(struct sim_server *s)
{
	sim_say(s->sim, "server %u has an empty disk", s->id);
	s->sim->check.damages++;
	s->p->damaged = true;
	s->has_history = false;
	memset(s->ensemble_id, 0, sizeof s->ensemble_id);
	data_lose(s);
}

void operator_wipe(struct sim_server *s)
{
	empty_disk(s);
	/* only a member is ever called */
	if (!s->sim->ops.careless || !(server_members(s->sim) >> s->id & 1))
		server_name_all(s);
}

void operator_outage(struct sim *sim, struct sim_server *wiped)
{
	struct rt_rand *r = &sim->faults;
	bool others_stop = sim_draw(r, 3) != 0;
	if (sim->plan.founders == 1 && sim_draw(r, 4) != 0)
		wiped = &sim->servers[1]; /* whose file names only itself */
	server_crash(wiped, SIM_KILLED);
	operator_wipe(wiped);
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		struct sim_server *s = &sim->servers[id];
		if (s->p == NULL || (s->runs && !others_stop))
			continue;
		int64_t after_us = s->runs ? 2 * SECOND + sim_draw(r, 8 * SECOND)
					   : sim_draw(r, SECOND);
		server_crash(s, SIM_KILLED);
		sim_after(sim, &s->start, after_us);
	}
}

void operator_heal(struct sim *sim)
{
	sim_cancel(sim, &sim->ops.grow);
	sim->ops.dropout = 0;
	sim->ops.false_start = false;
	sim_cancel(sim, &sim->ops.strand);
	sim->ops.led_us = 0;
}

/* Whether the founder has lost its first write, and then joined those that had joined it. */
static bool are_all_stranded(const struct sim *sim)
{
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		const struct sim_server *s = &sim->servers[id];
		if (s->has_history || s->has_term || (s->p != NULL && !(s->up && s->admit.join)))
			return false;
	}
	return meet_id_is_none(sim->ops.ensemble_id);
}

/* As the incident guide says. No server can know that there are no data anywhere. */
static void begin_again(struct sim *sim)
{
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if (sim->servers[id].p != NULL) {
			server_crash(&sim->servers[id], SIM_STOPPED);
			empty_disk(&sim->servers[id]);
		}
	safety_done(&sim->check.safety); /* the terms begin again too */
	sim->check.safety = (struct safety){ 0 };
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if (sim->servers[id].p != NULL)
			server_start(&sim->servers[id]);
}

bool operator_settles(struct sim *sim)
{
	struct sim_operator *o = &sim->ops;
	bool settled = true;
	if (server_leader(sim) == NULL) {
		o->led_us = 0;
		if (are_all_stranded(sim))
			begin_again(sim);
		return false;
	}
	o->led_us = o->led_us != 0 ? o->led_us : sim->now_us;
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		struct sim_server *s = &sim->servers[id];
		struct node_status st;
		if (s->p == NULL)
			continue;
		/* An empty joiner has to find the real ensemble by itself, but only a member is ever called. */
		bool empty = !s->has_history && !s->has_term;
		bool uncalled = empty && s->admit.join && !lists(server_leader(sim), id);
		settled = settled && s->up && (!server_is_foreign(s) || uncalled);
		if (!s->up || !server_is_foreign(s) || empty ||
			sim->now_us - o->led_us < CLAIM_US || sim->now_us - s->calm_us < CLAIM_US)
			continue;
		node_status(s->p->node, &st);
		if (st.not_serving == NULL && lists(server_leader(sim), id))
			sim_fail(sim,
				"server %u serves a second tree, though the first one claims it",
				id); /* O4 */
		server_crash(s, SIM_STOPPED);
		operator_wipe(s);
		server_start(s);
	}
	return settled;
}

/* ---- what it watches ---- */

static bool could_call(const struct sim_server *holder, const struct sim_server *s)
{
	const struct sim *sim = s->sim;
	const struct sim_link *there = &sim->links[holder->id][s->id],
			      *back = &sim->links[s->id][holder->id];
	int64_t since_us = sim->now_us - CALM_US;
	return holder->up && holder->has_history && !server_is_foreign(holder) &&
	       lists(holder, s->id) && holder->calm_us < since_us && !there->blocked &&
	       there->stalled_until_us < sim->now_us && !back->blocked &&
	       there->calm_us < since_us && back->calm_us < since_us;
}

void operator_sees_founding(struct sim_server *s)
{
	struct sim *sim = s->sim;
	if (meet_id_is_none(sim->ops.ensemble_id))
		return;
	sim->check.second_trees++;
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if (id != s->id && could_call(&sim->servers[id], s))
			sim_fail(sim,
				"server %u founds a second ensemble, though server %u can reach it",
				s->id, id); /* O2 */
}

void operator_sees_start(struct sim_server *s, const uint8_t ensemble_id[MEET_ID_BYTES])
{
	struct sim *sim = s->sim;
	/* Invariant O3. */
	if (s->has_history && memcmp(ensemble_id, s->ensemble_id, MEET_ID_BYTES) != 0)
		sim_fail(sim, "server %u's history is replaced by another ensemble's", s->id);
	memcpy(s->ensemble_id, ensemble_id, MEET_ID_BYTES);
	s->calm_us = sim->now_us;
	if (sim->ops.false_start) {
		sim->ops.false_start = false;
		s->paces[SIM_LOG_DIR].until_us = sim->now_us + SECOND;
		sim->ops.strand.run = run_strand;
		sim_after(sim, &sim->ops.strand, SECOND - 1);
	}
	if (sim->ops.dropout != s->id || sim->plan.founders < 3)
		return;
	/* it has the ensemble's id, and never gets to vote */
	sim->ops.dropout = 0;
	sim_after(sim, &s->stop, 1 + sim_draw(&sim->turns, 200 * MS));
}

void operator_sees_leader(struct sim_server *s)
{
	if (meet_id_is_none(s->sim->ops.ensemble_id))
		memcpy(s->sim->ops.ensemble_id, s->ensemble_id, MEET_ID_BYTES); /* O1 */
	if (!s->sim->ops.autocreate && server_is_foreign(s))
		sim_fail(s->sim, "server %u leads a second ensemble, with db.autocreate=false",
			s->id); /* O2 */
}
