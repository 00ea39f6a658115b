/* A member sends its clients away in bounded time if another member would serve them, and never if none would.
 *
 * That is checked in every run, after each turn of each member, whatever its role.
 *
 * R1  while the leader applies entries, a member in contact with it does not stand still behind it and keep clients
 *
 * A member without a leader that has a quorum must disconnect its clients, whatever the reason. So the rest holds while
 * the ensemble is calm, which says nothing about disks. For CALM_US, which lets all hear each other's reports:
 *
 * C1  all members have run this release without a pause, and no server has been without this ensemble's data
 * C2  all links between them have been open, short, wide and without losses, so that timeouts are at their minimum
 * C3  the leader, its term and the member list have stayed the same, and nobody has had a later term
 * C4  each member has had its whole log, and has either served or been behind
 *
 * R2  while the leader commits and another voter stays fit, a member whose state file stops its writes leaves. A leader
 *     needs a transfer for that, so no log may change its pace meanwhile
 * R3  while a write waits for a majority's logs, no election begins and nobody stops serving
 * R4  a member stops serving only for a reason in the manual's table, and not before the time given there
 *
 * Disks that stall after an election has begun break C3: see "Readiness" in the guarantees. */
#include "tests/sim/sim_readiness.h"

#include "daemon/base/contact.h"
#include "daemon/core/node/node_int.h"
#include "daemon/disk/data/data.h"
#include "tests/lib/c/inproc_int.h"

/* From the manual. */
#define PROMISED_US (4 * SECOND)
#define LAG_US (32 * SECOND)
#define BUSY_SYNCS 8
#define BUSY_MAX_US (12 * SECOND)

#define LEAVE_US (2 * PROMISED_US)
#define CALM_US (3 * SECOND)
#define LATE_US (5 * SECOND) /* by which a message that was delayed has arrived */
#define COMMIT_US SECOND     /* a leader that takes longer may be unable to take clients */
#define SLOW_LOG_US (100 * MS)
#define SATURATED_SYNC_US (500 * MS)
#define DRIFT_US (100 * MS) /* of a server's clock, in any of these times */
#define STALL_US (30 * SECOND)

void readiness_stall(struct sim_server *s, enum sim_directory directory, int64_t for_us)
{
	struct sim_pace *pace = &s->paces[directory];
	int64_t now_us = s->sim->now_us;
	sim_say(s->sim, "server %u's %s stalls for %lld ms", s->id,
		directory == SIM_LOG_DIR ? "log" : "data directory", (long long)(for_us / MS));
	if (pace->until_us < now_us + for_us)
		pace->until_us = now_us + for_us;
}

static int64_t since_us(const struct sim *sim, int64_t us) { return sim->now_us - us; }

static void note_if(const struct sim *sim, bool is_so, int64_t *last_us)
{
	if (is_so)
		*last_us = sim->now_us;
}

static bool reports_lag(const struct node_status *st)
{
	return st->not_serving != NULL && strstr(st->not_serving, "fallen behind") != NULL;
}

/* ---- calm ---- */

static const struct sim_readiness *leader_of(const struct sim *sim)
{
	return &sim->servers[sim->calm.leader].readiness;
}

static void disturb(struct sim *sim, int64_t until_us)
{
	if (sim->calm.from_us < until_us + CALM_US)
		sim->calm.from_us = until_us + CALM_US;
}

static bool disturbs(const struct sim_server *s, const struct sim_server *other)
{
	const struct sim_readiness *leader = leader_of(s->sim);
	const struct sim_link *link = &s->sim->links[s->id][other->id];
	if (other->runs && (!other->up || server_is_foreign(other)))
		return true;
	if (!(leader->members >> other->id & 1))
		return other->up && other->readiness.term > leader->term;
	return !other->up || other->p->config.level_max < DISK_LEVEL ||
	       other->readiness.term != leader->term || !other->readiness.is_settled ||
	       (other != s && (leader->members >> s->id & 1) && (!link->open || link->blocked));
}

/* C1 to C4, up to the turn that this server has just had: the first to break the calm is judged. */
static bool was_calm(const struct sim_server *s)
{
	struct sim *sim = s->sim;
	const struct sim_plan *p = &sim->plan;
	disturb(sim, sim->trouble_us);
	disturb(sim, s->calm_us);
	if (p->hiccup != 0 || p->stray != 0 || p->far != 0 || p->narrow != 0) {
		disturb(sim, sim->now_us + LATE_US);
		return false;
	}
	bool is_disturbed = !leader_of(sim)->leads;
	for (uint32_t id = 1; id <= p->servers && !is_disturbed; id++)
		is_disturbed = disturbs(s, &sim->servers[id]);
	if (is_disturbed)
		disturb(sim, sim->now_us);
	return sim->now_us >= sim->calm.from_us && (leader_of(sim)->members >> s->id & 1);
}

/* ---- observations ---- */

static void note_progress(struct sim_server *s, const struct node_status *st)
{
	const struct sim *sim = s->sim;
	struct sim_readiness *own = &s->readiness;
	bool has_moved = st->applied != own->applied;
	note_if(sim, has_moved, &own->applied_us);
	note_if(sim, has_moved || st->applied == st->last_index, &own->applying_us);
	note_if(sim, st->committed != own->committed || st->committed >= st->last_index,
		&own->commit_us);
	note_if(sim, st->applied >= st->committed && st->applied >= sim->check.applied,
		&own->caught_up_us);
	own->applied = st->applied;
	own->committed = st->committed;
}

static void note_disks(struct sim_server *s, const struct node_status *st)
{
	struct sim *sim = s->sim;
	struct sim_readiness *own = &s->readiness;
	const struct data *data = data_enter(s);
	bool admits = !atomic_load(&data->gauges.stop_writes);
	bool has_other_cause = st->memory.leader_backlogged ||
			       st->bytes_in_flight - st->foreign_bytes > data->limits.pending_bytes;
	uint64_t slices = atomic_load(&data->gauges.store_slices);
	note_if(sim, slices != own->slices, &own->slice_us);
	own->slices = slices;
	note_if(sim, admits, &own->admitting_us);
	note_if(sim, admits || has_other_cause, &own->flushing_us);
	note_if(sim, s->p->node->now.sync_ms * MS < SATURATED_SYNC_US, &own->fast_us);
	bool is_slow = sim_is_set(&s->disk) && sim_time_of(&s->disk) > sim->now_us + SLOW_LOG_US;
	note_if(sim, is_slow != own->has_slow_log || data_is_troubled(s), &sim->calm.pace_us);
	own->has_slow_log = is_slow;
	note_if(sim, !fitness_can_lead(s->p->node), &own->unfit_us);
}

static void note_status(struct sim_server *s, const struct node_status *st)
{
	struct sim_readiness *own = &s->readiness;
	uint32_t members = 0, voters = 0;
	for (const struct node_member *m = st->members; m < st->members + st->member_count; m++) {
		members |= 1U << m->server_id;
		voters |= (uint32_t)m->votes << m->server_id;
	}
	own->serves = st->not_serving == NULL;
	own->leads = s->leads != 0;
	own->is_settled = (own->serves || reports_lag(st)) && !st->mends && st->term == own->term &&
			  members == own->members && voters == own->voters &&
			  st->members_index <= st->applied &&
			  (!own->leads || ((voters >> s->id & 1) && members_settled(s->p->node))) &&
			  contact_timeout_ms(st->session_floor_ms) * MS == PROMISED_US;
	own->term = st->term;
	own->members = members;
	own->voters = voters;
	if (own->leads && s == server_leader(s->sim))
		s->sim->calm.leader = s->id;
	const struct sim_readiness *leader = leader_of(s->sim);
	own->is_settled = own->is_settled && members == leader->members && voters == leader->voters;
}

/* About the voters other than one member. */
struct others {
	bool are_saturated, are_stopped; /* all, for CALM_US */
	int64_t fit_us;                  /* the longest that one could have taken over */
};

static struct others others_of(const struct sim_server *s)
{
	const struct sim *sim = s->sim;
	uint32_t voters = leader_of(sim)->voters & ~(1U << s->id);
	struct others o = { .are_saturated = voters != 0, .are_stopped = true };
	for (; voters != 0; voters &= voters - 1) {
		const struct sim_readiness *v = &sim->servers[__builtin_ctz(voters)].readiness;
		o.are_saturated &= since_us(sim, v->fast_us) > CALM_US;
		o.are_stopped &= since_us(sim, v->flushing_us) > CALM_US;
		if (since_us(sim, v->unfit_us) > o.fit_us && !(s->leads != 0 && v->has_slow_log))
			o.fit_us = since_us(sim, v->unfit_us);
	}
	return o;
}

/* ---- the rules ---- */

/* R1. It looks only at what members have applied and whom they serve, never at what they say of their readiness. */
static void check_leaves_log(struct sim_server *s)
{
	struct sim *sim = s->sim;
	struct sim_readiness *own = &s->readiness;
	const struct sim_server *leader = server_leader(sim);
	int64_t stuck_us = since_us(sim, own->excused_us[SIM_LOG_DIR]);
	if (!server_in_contact(s) || server_is_foreign(s) || own->applied_us == sim->now_us ||
		leader->readiness.applied <= own->applied ||
		since_us(sim, leader->readiness.applying_us) > COMMIT_US ||
		!(server_members(sim) >> s->id & 1))
		own->excused_us[SIM_LOG_DIR] = sim->now_us;
	else if (stuck_us > LEAVE_US + BUSY_MAX_US + 10 * progress_round_us(sim) &&
		 server_has_client(s))
		sim_fail(sim,
			"server %u has been frozen at entry %llu for %lld ms and still has a client, "
			"while server %u is current",
			s->id, (unsigned long long)own->applied, (long long)(stuck_us / MS),
			leader->id);
}

/* R2. A leader's first attempt may only show that its successor's log hangs. */
static void check_leaves_state_file(struct sim_server *s, bool is_calm)
{
	struct sim *sim = s->sim;
	struct sim_readiness *own = &s->readiness;
	int64_t stuck_us = since_us(sim, own->excused_us[SIM_DATA_DIR]);
	int64_t attempts = own->leads ? 2 : 1, bound_us = attempts * (LEAVE_US + BUSY_MAX_US);
	if (since_us(sim, own->slice_us) <= bound_us) /* slow, not hung */
		bound_us += attempts * (LAG_US - PROMISED_US);
	if (!is_calm || own->flushing_us == sim->now_us ||
		since_us(sim, leader_of(sim)->commit_us) > COMMIT_US ||
		(own->leads && since_us(sim, sim->calm.pace_us) < stuck_us))
		own->excused_us[SIM_DATA_DIR] = sim->now_us;
	else if (stuck_us > bound_us && others_of(s).fit_us > bound_us &&
		 (own->serves || server_has_client(s)))
		sim_fail(sim,
			"server %u has waited for its state file for %lld ms, and still serves",
			s->id, (long long)(stuck_us / MS));
}

/* R4 */
static bool has_reason_to_leave(const struct sim_server *s)
{
	const struct sim *sim = s->sim;
	const struct sim_readiness *own = &s->readiness;
	struct others others = others_of(s);
	int64_t patience_us = PROMISED_US - DRIFT_US +
			      (others.are_saturated ? BUSY_SYNCS * SATURATED_SYNC_US : 0);
	int64_t behind_us = since_us(sim, own->caught_up_us);
	return (since_us(sim, own->applied_us) > patience_us && behind_us > patience_us) ||
	       behind_us > LAG_US - DRIFT_US ||
	       (since_us(sim, own->admitting_us) > patience_us && !others.are_stopped);
}

/* R3 and R4 */
static void check_stays(const struct sim_server *s, const struct node_status *st)
{
	struct sim *sim = s->sim;
	const struct sim_readiness *own = &s->readiness;
	int64_t waited_us = since_us(sim, leader_of(sim)->commit_us);
	if (st->term != own->term || (own->leads && s->leads == 0)) {
		sim->calm.departures++;
		if (waited_us > COMMIT_US)
			sim_fail(sim, "server %u gives up its term, though no election can end",
				s->id);
	} else if (own->serves && reports_lag(st)) {
		sim->calm.departures++;
		if (waited_us > CALM_US)
			sim_fail(sim, "server %u stops serving, though no other would", s->id);
		if (!has_reason_to_leave(s))
			sim_fail(sim, "server %u stops serving, though it is only busy", s->id);
	} else if (st->role == NODE_LOOKING || (st->contact_ms > 0 && !st->in_contact)) {
		sim_fail(sim, "server %u loses its leader, though the network is well", s->id);
	}
}

void readiness_check(struct sim_server *s, const struct node_status *st)
{
	bool is_calm = was_calm(s);
	if (is_calm)
		check_stays(s, st);
	note_progress(s, st);
	note_disks(s, st);
	note_status(s, st);
	check_leaves_log(s);
	check_leaves_state_file(s, is_calm && s->readiness.is_settled);
}

/* ---- faults ---- */

void readiness_set_pace(struct sim *sim, int64_t turn_us)
{
	sim_say(sim, "all directories take about %lld ms", (long long)(turn_us / MS));
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		for (uint32_t d = 0; d < SIM_DIRECTORIES; d++)
			sim->servers[id].paces[d].turn_us =
				turn_us + sim_draw(&sim->faults, 1 + turn_us / 4);
}

/* Stalls come one after the other, as when shared storage fails, and often the leader's first. */
struct inproc_client *readiness_try_disks(
	struct sim *sim, struct inproc_client *(*load)(struct sim *sim))
{
	struct rt_rand *r = &sim->faults;
	uint32_t servers = sim->plan.servers;
	uint32_t id = sim_draw(r, 3) == 0 ? server_leader(sim)->id
					  : 1 + (uint32_t)sim_draw(r, servers);
	bool is_saturated = sim_draw(r, 3) == 0;
	int64_t for_us = sim_draw(r, 2) ? STALL_US : 4 * SECOND + sim_draw(r, 3 * SECOND);
	struct inproc_client *client = NULL;
	int64_t apart_us = sim_draw(r, 1500 * MS);
	int64_t directories = sim_draw(r, 4); /* a mask, or 0 for any */
	readiness_set_pace(sim, is_saturated ? SATURATED_TURN_US : 0);
	sim_run_until(sim, sim->now_us + (is_saturated ? 15 * SECOND : 0));
	for (int64_t count = sim_draw(r, 2) ? 1 : 1 + sim_draw(r, servers); count > 0;
		count--, id = id % servers + 1) {
		int64_t mask = directories != 0 ? directories : 1 + sim_draw(r, 3);
		for (uint32_t d = 0; d < SIM_DIRECTORIES; d++)
			if (mask >> d & 1)
				readiness_stall(&sim->servers[id], (enum sim_directory)d, for_us);
		if (client == NULL)
			client = load(sim);
		sim_run_until(sim, sim->now_us + apart_us);
	}
	sim_run_until(sim, sim->now_us + for_us);
	readiness_set_pace(sim, 0);
	sim_run_until(sim, sim->now_us + LEAVE_US);
	return client;
}
