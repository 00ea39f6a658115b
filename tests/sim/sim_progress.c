/* What an ensemble owes once the faults are repaired. Progress is required under this condition:
 *
 * G1  all servers run and reach each other, and their disks work and have space
 * G2  clients ask for at most half of what the links and globalOutstandingLimit can carry
 * G3  a client's timeouts are long enough for a commit
 *
 * Distant and narrow links and slow disks stay as they are. Deadlines scale with them, and are generous: a run goes on
 * only until everything is done, so a long deadline costs nothing, and a livelock misses any.
 *
 * A deadline is a fixed time, plus some commits at the run's latency, plus the time that its links need for all data.
 *
 * What the simulator spares the servers, beyond CAVEATS in pando-sim(1):
 *
 * - Clients' timeouts and grace periods grow with the latency of a commit, since a client that gives up before its
 *   handshake is committed is never served. With slow links or disks, a client runs one further recipe instead of
 *   three, and then has no grace period, since its pings wait behind too many requests.
 * - After the repair, clients are paced to G2: a queue that is fed faster than it drains has no bound on its delay.
 * - Each contender for the lock lengthens the deadline. They are served in turn, as are queued writes when few may be
 *   in flight. After the repair they stop giving up, or one might never get its turn.
 * - Random delays, lost messages and sync times shrink after the repair. They are faults: a sync can take 45 seconds.
 * - A second ensemble id is no failure until it has a leader (O2 in sim_operator.c).
 * - The operator wipes a server that has a second history or has taken part in its elections, since no server can know
 *   which history its users want. The operator wipes all servers if none has data and each has joined a lost ensemble,
 *   whose founder cannot tell a lost first write from a lost disk.
 * - An empty joiner may keep the id of a lost ensemble while it is not a member, since only members are called.
 * - Disks hold about 16 MiB of log, beyond which the leader rightly stops keeping it. Snapshots are too small to show
 *   a window that is too large; a unit test covers that.
 * - A pause begins between two iterations of a server's loops. Only the disk workers stall by themselves.
 * - An address always leads to the one server with that id, and a replaced server never reaches a member again.
 * - Hellos and clients' bytes take no bandwidth. A queue shared by links would need a model of congestion control.
 * - Simulated older releases lack the fast path and the snapshot window. */
#include "tests/sim/sim.h"

#include <stdio.h>

#include "tests/sim/sim_consul.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_recipes.h"

/* Twice the longest session timeout, which is the 30 s of a shard's carrier, since a new leader starts it again. A
 * client that has failed for long may give its last attempt as much, and then pause for 5 s. */
#define PROGRESS_US (60 * SECOND)
#define SETTLE_US (3 * SECOND) /* from the end of the faults to a leader */
#define CALM_US (10 * SECOND)  /* so long at least: whatever was on its way has come */
#define WHAT_BYTES 100

/* On the busiest link, with all headers, acknowledgements and commit notices. */
#define REQUEST_BYTES 800
#define ROUND_BYTES 2000
#define STATE_FILE_BYTES (1 << 20) /* at most, beside what the entries add */

static int64_t carry_us(const struct sim *sim, int64_t bytes)
{
	return sim->plan.narrow != 0 ? bytes * SECOND / sim->plan.bytes_per_s : 0;
}

int64_t progress_round_us(const struct sim *sim)
{
	return 2 * sim->plan.latency_us + 2 * sim->plan.sync_us + carry_us(sim, ROUND_BYTES);
}

int64_t progress_allow_us(const struct sim *sim, int64_t us, int64_t rounds)
{
	int64_t backlog_bytes = STATE_FILE_BYTES + (int64_t)sim->check.applied * REQUEST_BYTES;
	return us + rounds * progress_round_us(sim) + carry_us(sim, backlog_bytes);
}

/* G2 */
bool progress_admits_request(struct sim_client *c)
{
	const struct sim *sim = c->sim;
	if (!sim->plan.healed)
		return true;
	if (sim->now_us < c->next_request_us)
		return false;
	/* A distant link carries one window in a round trip, and a sole voter waits for none. */
	int64_t cost_us = carry_us(sim, REQUEST_BYTES) +
			  2 * sim->plan.latency_us * REQUEST_BYTES / LIMIT_APPEND_BYTES;
	if (sim->plan.writes_in_flight_all != 0)
		cost_us += progress_round_us(sim) / sim->plan.writes_in_flight_all;
	c->next_request_us = sim->now_us + 2 * cost_us * sim->plan.clients;
	return true;
}

/* Until every client is served. Those of the lock are served in turn, and so is a backlog of writes if few may be in
 * flight. */
static int64_t serve_all_us(const struct sim *sim)
{
	const struct sim_plan *p = &sim->plan;
	int64_t holders = 0;
	for (uint32_t i = 0; i < p->clients; i++)
		holders += sim->clients[i].kind == CLIENT_HOLDER;
	int64_t in_turn = p->writes_in_flight_all != 0 || p->throttles ? p->clients : 1;
	return progress_allow_us(
		sim, PROGRESS_US + holders * SECOND / 2, 40 + 4 * holders + in_turn * CLIENT_OPS);
}

/* Failed elections double the timeout, and a timer runs for up to twice that. Returns what settle's wait lacks. */
static int64_t backoff_us(struct sim *sim)
{
	int64_t longest_us = SETTLE_US;
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		struct node_status st = { 0 };
		if (sim->servers[id].up)
			node_status(sim->servers[id].p->node, &st);
		if (2 * st.election_ms * MS > longest_us)
			longest_us = 2 * st.election_ms * MS;
	}
	return longest_us - SETTLE_US;
}

/* With priorities or a slow member, a healthy leader may be handing over at any moment. */
static void await_leader(struct sim *sim, const char *otherwise)
{
	bool may_change = sim->edits.priorities || progress_round_us(sim) > 0;
	int64_t end_us = sim->now_us + backoff_us(sim) +
			 (may_change ? progress_allow_us(sim, SECOND, 40) : 0);
	while (server_leader(sim) == NULL) {
		if (sim->now_us >= end_us)
			sim_fail(sim, "%s, though all is well", otherwise);
		sim_run_until(sim, sim->now_us + 10 * MS);
	}
}

/* Nobody repairs a stalled connection for the servers. */
static void await_redials(struct sim *sim)
{
	int64_t end_us = sim->now_us + progress_allow_us(sim, PROGRESS_US, 20);
	while (net_has_stall(sim)) {
		if (sim->now_us > end_us)
			sim_fail(sim, "a connection that carries nothing is never redialled");
		sim_run_until(sim, sim->now_us + SECOND);
	}
}

/* Repairs everything, and waits until the servers are one ensemble with a leader. */
static void settle(struct sim *sim)
{
	plan_heal(sim);
	await_redials(sim);
	int64_t awake_us = net_drained_us(sim);
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		const struct sim_server *s = &sim->servers[id];
		if (s->paused_until_us > awake_us)
			awake_us = s->paused_until_us;
		/* a sync that began on a slow disk takes as long as it takes */
		if (sim_is_set(&s->disk) && sim_time_of(&s->disk) > awake_us)
			awake_us = sim_time_of(&s->disk);
	}
	sim_run_until(sim, awake_us + SETTLE_US + 20 * progress_round_us(sim));
	edits_finish(sim);
	int64_t end_us = sim->now_us + progress_allow_us(sim, PROGRESS_US, 100);
	while (sim->ops.careless && !operator_settles(sim)) {
		if (sim->now_us > end_us)
			sim_fail(sim, "the servers do not become one ensemble, though all is well");
		net_keep_alive(sim);
		sim_run_until(sim, sim->now_us + SECOND);
	}
	await_leader(sim, "nobody leads");
}

struct debts {
	int64_t since_us;
	uint64_t answered[SIM_CLIENTS]; /* by then */
	uint32_t caught_up;             /* members that have since then, under load: a mask */
	uint64_t goal;                  /* what had been applied anywhere a moment ago, */
	int64_t goal_us;                /* which was then */
};

static uint64_t applied_at(const struct sim *sim, uint32_t id)
{
	return sim->servers[id].up ? node_applied_index(sim->servers[id].p->node) : 0;
}

static void note_caught_up(struct sim *sim, struct debts *d)
{
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if (applied_at(sim, id) >= d->goal)
			d->caught_up |= 1U << id;
	if (sim->now_us - d->goal_us >= SECOND + 2 * progress_round_us(sim)) {
		d->goal = sim->check.applied;
		d->goal_us = sim->now_us;
	}
}

static bool owes_client(const struct sim_client *c, const struct debts *d, char *ret_what)
{
	if (c->user != NULL && user_waits_since_us(c) < d->since_us) {
		snprintf(ret_what, WHAT_BYTES,
			"client %u has no answer to what it asked %lld ms ago", c->id,
			(long long)((c->sim->now_us - user_waits_since_us(c)) / MS));
		return true;
	}
	if (keys_watch_is_behind(c, d->since_us)) {
		snprintf(
			ret_what, WHAT_BYTES, "client %u's watch of keys does not catch up", c->id);
		return true;
	}
	if (recipes_unserved(c) != NULL) {
		snprintf(ret_what, WHAT_BYTES, "client %u is stuck at the %s", c->id,
			recipes_unserved(c));
		return true;
	}
	snprintf(ret_what, WHAT_BYTES, "client %u gets no answer from server %u", c->id, c->only);
	return c->answered == d->answered[c->id];
}

/* What is not done yet; false when nothing is left. */
static bool owes(struct sim *sim, const struct debts *d, char *ret_what)
{
	/* changes that were asked for long ago may have come to the leader only now */
	uint32_t members = server_members(sim), behind = members & ~d->caught_up;
	if (members == 0) {
		snprintf(ret_what, WHAT_BYTES, "nobody leads");
		return true;
	}
	if (behind != 0) {
		snprintf(
			ret_what, WHAT_BYTES, "server %d does not catch up", __builtin_ctz(behind));
		return true;
	}
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if ((members >> sim->clients[i].only & 1) &&
			owes_client(&sim->clients[i], d, ret_what))
			return true;
	if (speed_leader_must_go(sim)) {
		snprintf(ret_what, WHAT_BYTES, "server %u leads, far slower than the others",
			server_leader(sim)->id);
		return true;
	}
	if (keys_leases_overdue(sim, d->since_us)) {
		snprintf(ret_what, WHAT_BYTES, "a lease does not expire");
		return true;
	}
	if (consul_debt(sim, members) != NULL) {
		snprintf(ret_what, WHAT_BYTES, "%s", consul_debt(sim, members));
		return true;
	}
	if (time_nodes_overdue(sim, d->since_us)) {
		snprintf(ret_what, WHAT_BYTES, "a container or a TTL node does not expire");
		return true;
	}
	snprintf(ret_what, WHAT_BYTES, "sessions live on without a client");
	return !check_sessions_over(sim);
}

/* Every member catches up and answers the clients that are sent to it, and every session without a client ends. */
static void serve_all(struct sim *sim)
{
	struct debts d = {
		.since_us = sim->now_us, .goal = sim->check.applied, .goal_us = sim->now_us
	};
	char what[WHAT_BYTES];
	uint32_t members = server_members(sim), id = 0;
	for (uint32_t i = 0; i < sim->plan.clients; i++) {
		struct sim_client *c = &sim->clients[i];
		do
			id = id % sim->plan.servers + 1;
		while (!(members >> id & 1));
		c->only = id;
		/* some go on, and get all their answers */
		if (i % 2 == 0 || c->kind == CLIENT_STOCK) {
			client_die(c);
			client_begin(c);
		}
		d.answered[i] = c->answered;
	}
	sim->check.healed_us = sim->now_us;
	/* Consul's locks change hands one after the other, each after an expiry and a lock delay. */
	int64_t end_us =
		sim->now_us + serve_all_us(sim) * (consul_is_on(sim) ? 1 + CONSUL_LOCKS : 1);
	while (sim->now_us < d.since_us + CALM_US || owes(sim, &d, what)) {
		if (sim->now_us >= end_us)
			sim_fail(sim, "%s, though all is well", what);
		sim_run_until(sim, sim->now_us + SECOND);
		note_caught_up(sim, &d);
	}
}

/* The first member that has not applied all that anybody has; 0 for none. */
static uint32_t who_is_behind(struct sim *sim)
{
	uint32_t members = server_members(sim);
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if ((members >> id & 1) && applied_at(sim, id) != sim->check.applied)
			return id;
	return 0;
}

/* Without clients, all members come to the same state. */
static void converge(struct sim *sim)
{
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		client_die(&sim->clients[i]);
	sim_run_until(sim, sim->now_us + SECOND);
	int64_t end_us = sim->now_us + progress_allow_us(sim, SECOND, 60);
	for (;;) {
		await_leader(sim, "nobody leads any more");
		uint32_t id = who_is_behind(sim);
		if (id == 0)
			return;
		if (sim->now_us >= end_us)
			sim_fail(sim,
				"server %u has applied %llu entries of %llu, though all is well",
				id, (unsigned long long)applied_at(sim, id),
				(unsigned long long)sim->check.applied);
		sim_run_until(sim, sim->now_us + 10 * MS);
	}
}

void progress_demand(struct sim *sim)
{
	settle(sim);
	serve_all(sim);
	converge(sim);
}
