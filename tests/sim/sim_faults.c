/* What goes wrong. How often each kind of fault comes is drawn for the run, so that some runs have much of one thing
 * and nothing of another. */
#include "tests/sim/sim.h"

#include <stdio.h>

#include "schema/runtime/rt_hash.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_readiness.h"
#include "tests/sim/sim_reconfig.h"

#define HANG_US (60 * SECOND) /* at most; a member applies a whole window before it freezes */
#define NARROWEST_BYTES_PER_S INT64_C(16000)

enum fault {
	FAULT_CRASH,
	FAULT_BOUNCE, /* back at once */
	FAULT_POWER,  /* all at the same moment */
	FAULT_HAND_OVER,
	FAULT_ROLL, /* an orderly restart */
	FAULT_DAMAGE,
	FAULT_CHANGE, /* a server joins, or leaves */
	FAULT_PAUSE,
	FAULT_CUT, /* any directed links */
	FAULT_SPLIT,
	FAULT_STUN, /* the leader is cut off, and stands still soon after that */
	FAULT_MEND,
	FAULT_BREAK,
	FAULT_CLIENT_DIES,
	FAULT_CLIENT_PAUSES,
	FAULT_CLIENT_CUT,
	FAULT_CLOCK,
	FAULT_STUCK, /* a disk */
	FAULT_BROKEN,
	FAULT_FULL,
	FAULT_HOLDER, /* of the lock: it is killed, or its connection is closed on one side */
	FAULT_ISOLATE, /* a server is cut off together with its clients */
	FAULT_REPLACE, /* the same, and an empty one takes its id */
	FAULT_STALL,   /* connections between servers stay open and carry nothing */
	FAULT_CLIENT_STALL,
	FAULT_MTU, /* only small messages reach a server, or leave it */
	FAULTS
};

struct rt_slice plan_member(char line[64], uint32_t id, bool observes)
{
	snprintf(
		line, 64, "10.0.0.%u:2888:3888:%s;2181", id, observes ? "observer" : "participant");
	return rt_slice_str(line);
}

/* In these runs the ensemble is mostly calm (sim_readiness.c). Changes of members bring observers. */
static void keep_to_disks(struct sim *sim)
{
	struct sim_plan *p = &sim->plan;
	memset(p->weights, 0, sizeof p->weights);
	p->weights[FAULT_STUCK] = 5;
	p->weights[FAULT_CHANGE] = 1;
	p->weight_all = p->weights[FAULT_STUCK] + p->weights[FAULT_CHANGE];
	p->hiccup = p->stray = 0;
	p->old = false;
	p->pause_us *= 3;
	p->faults_us = HANG_US;
}

static void draw_faults(struct sim *sim)
{
	static const uint32_t most[FAULTS] = { 8, 6, 3, 6, 4, 6, 6, 8, 4, 4, 3, 10, 10, 4, 4, 4, 2,
		3, 3, 3, 8, 6, 6, 3, 6, 4 };
	struct rt_rand *r = &sim->faults;
	struct sim_plan *p = &sim->plan;
	p->faults_us = 10 * SECOND + sim_draw(r, 50 * SECOND);
	p->pause_us = 100 * MS + sim_draw(r, 5 * SECOND);
	p->delay_us = 100 + sim_draw(r, sim_draw(r, 2) ? MS : 20 * MS);
	/* some are slower than elections */
	static const int64_t disks_us[] = { 2 * MS, 2 * MS, 2 * MS, 2 * MS, 30 * MS, 30 * MS,
		30 * MS, 1500 * MS };
	p->disk_us = 100 + sim_draw(r, disks_us[sim_draw(r, 8)]);
	p->hiccup = sim_draw(r, 2) ? 100 + (uint32_t)sim_draw(r, 10000) : 0;
	p->stray = sim_draw(r, 4) == 0 ? 10 + (uint32_t)sim_draw(r, 200) : 0;
	p->slow_store = sim_draw(r, 2);
	p->healed = false;
	p->weight_all = 0;
	for (uint32_t i = 0; i < FAULTS; i++) {
		p->weights[i] = sim_draw(r, 3) == 0 ? 0 : (uint32_t)sim_draw(r, most[i] + 1);
		if (i == FAULT_DAMAGE && sim->ops.careless)
			p->weights[i] += most[i];
		p->weight_all += p->weights[i];
	}
	if (sim->seed % 7 == 4)
		keep_to_disks(sim);
}

/* A mask: all servers, one, or any. */
static uint32_t draw_servers(struct sim *sim)
{
	struct rt_rand *r = &sim->faults;
	int64_t kind = sim_draw(r, 3);
	if (kind == 0)
		return UINT32_MAX;
	if (kind == 1)
		return 2U << sim_draw(r, sim->plan.servers);
	return 2 + (uint32_t)sim_draw(r, (1 << (SIM_SERVERS + 1)) - 2);
}

/* What is slow for the whole run, also once progress is due. */
static void draw_slowness(struct sim *sim)
{
	struct rt_rand *r = &sim->faults;
	struct sim_plan *p = &sim->plan;
	if (sim_draw(r, 8) == 0) {
		p->latency_us = 50 * MS + sim_draw(r, 400 * MS);
		p->far = draw_servers(sim);
	}
	if (sim_draw(r, 6) == 0) {
		p->bytes_per_s = NARROWEST_BYTES_PER_S << sim_draw(r, 6);
		p->narrow = draw_servers(sim);
	}
	if (sim_draw(r, 10) == 0) {
		p->sync_us = 20 * MS + sim_draw(r, 380 * MS);
		p->slow = draw_servers(sim);
	}
	/* G3 in sim_progress.c: clients give up a handshake after a part of their timeout */
	if (progress_round_us(sim) > 0)
		p->timeout_ms += (int32_t)((2 * SECOND + 10 * progress_round_us(sim)) / MS);
}

void plan_say(struct sim *sim)
{
	const struct sim_plan *p = &sim->plan;
	for (uint32_t id = 1; id <= p->servers; id++) {
		if (p->far >> id & 1)
			sim_say(sim, "server %u is %lld ms away", id, (long long)(p->latency_us / MS));
		if (p->narrow >> id & 1)
			sim_say(sim, "server %u's links carry %lld bytes a second", id,
				(long long)p->bytes_per_s);
		if (p->slow >> id & 1)
			sim_say(sim, "server %u's syncs take %lld ms", id, (long long)(p->sync_us / MS));
	}
}

void plan_draw(struct sim *sim)
{
	static const uint32_t sizes[] = { 1, 2, 3, 3, 3, 3, 4, 5, 5, 7 };
	struct rt_rand *r = &sim->faults;
	struct sim_plan *p = &sim->plan;
	p->servers = sizes[sim_draw(r, sizeof sizes / sizeof sizes[0])];
	p->old = sim_draw(r, 3) == 0;
	p->clients = 1 + (uint32_t)sim_draw(r, sim_draw(r, 20) == 0 ? SIM_CLIENTS : 10);
	if (sim->part->clients != 0 && sim->part->clients < p->clients)
		p->clients = sim->part->clients;
	p->timeout_ms = 2000 + (int32_t)sim_draw(r, 4000);
	if (sim_draw(r, 3) == 0) {
		p->writes_in_flight = (uint32_t)sim_draw(r, 5);
		p->writes_in_flight_all = (uint32_t)sim_draw(r, 9);
		p->history_bytes = (uint32_t)sim_draw(r, 4) * 8192;
		p->renew_steps = (uint32_t)sim_draw(r, 9);
	}
	draw_slowness(sim);
	p->throttles = sim_draw(r, 3) == 0;
	sim->voters_min = p->founders = p->servers;
	if (sim_draw(r, 3) == 0)
		p->servers += (uint32_t)sim_draw(r, SIM_SERVERS + 1 - p->servers);
	operator_begin(sim);
	draw_faults(sim);
}

void plan_next(struct sim *sim)
{
	/* whatever was left out of the last one */
	rt_rand_seed(&sim->faults, rt_hash_u64(~sim->seed, ++sim->bad_times));
	draw_faults(sim);
	struct node_status st;
	node_status(server_leader(sim)->p->node, &st);
	sim->voters_min = 0; /* no change of members is on its way */
	for (uint32_t i = 0; i < st.member_count; i++)
		sim->voters_min += st.members[i].votes;
	for (uint32_t i = 0; i < sim->plan.clients; i++) {
		sim->clients[i].only = 0;
		client_begin(&sim->clients[i]);
	}
}

/* Nothing passes between these servers and the others. */
static void cut_off(struct sim *sim, uint32_t side)
{
	uint32_t blocked[SIM_SERVERS + 1] = { 0 };
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		blocked[a] = (side >> a & 1) ? ~side : side;
	net_cut(sim, blocked, sim_draw(&sim->faults, 2));
}

static void cut(struct sim *sim, bool split)
{
	struct rt_rand *r = &sim->faults;
	uint32_t blocked[SIM_SERVERS + 1] = { 0 };
	const struct sim_server *l = server_leader(sim);
	uint32_t one = 1 + (uint32_t)sim_draw(r, sim->plan.servers);
	if (l != NULL && sim_draw(r, 2)) { /* one way, and a majority goes on */
		bool hears = sim_draw(r, 2);
		blocked[hears ? one : l->id] = 1u << (hears ? l->id : one);
	} else {
		for (uint32_t a = 1; a <= sim->plan.servers; a++)
			blocked[a] = (uint32_t)sim_draw(r, 1 << (SIM_SERVERS + 1));
	}
	if (split)
		cut_off(sim, (uint32_t)sim_draw(r, 1 << (SIM_SERVERS + 1)));
	else
		net_cut(sim, blocked, sim_draw(r, 4) == 0);
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++)
			if (sim->links[a][b].blocked)
				sim_say(sim, "nothing gets from %u to %u", a, b);
}

static void mend(struct sim *sim)
{
	static const uint32_t nothing[SIM_SERVERS + 1];
	net_cut(sim, nothing, false);
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		net_limit_messages(&sim->servers[id], true, 0);
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		sim->clients[i].unreachable = 0;
	sim_say(sim, "the network is whole");
}

static bool mends(const struct sim_server *s)
{
	return s->p->damaged || s->p->hard_state.mend_index != 0 || data_is_spoilt(s) ||
	       server_is_foreign(s);
}

static bool anybody_mends(const struct sim *sim)
{
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if (!edits_is_retired(&sim->servers[id]) &&
			(sim->servers[id].p != NULL ? mends(&sim->servers[id])
						    : id <= sim->plan.founders))
			return true;
	return false;
}

void plan_ask(struct sim *sim, struct sim_server *asked, uint32_t id, enum plan_role role)
{
	static const char *const texts[] = { "to leave", "to observe", "to vote" };
	struct rt_buf b;
	char line[64], text[96];
	if (role == PLAN_LEAVES)
		snprintf(text, sizeof text, "%u", id);
	else
		snprintf(text, sizeof text, "server.%u=%s", id,
			plan_member(line, id, role == PLAN_OBSERVES).p);
	sim_say(sim, "server %u is asked for a change: %u is %s", asked->id, id, texts[role]);
	struct wire_reconfig_request q = { .config_version = -1 };
	*(role == PLAN_LEAVES ? &q.leaving_servers : &q.joining_servers) = rt_slice_str(text);
	timeline_fault(sim, id, texts[role]);
	rt_buf_init(&b, 4096);
	MAKE(&b, wire_reconfig_request, q);
	/* A client needs a session first. So that requests also meet servers without a leader, half go to the node. */
	struct node_event ev = { .kind = NODE_RECONFIG, .number = UINT64_MAX, .message = make_slice(&b) };
	if (sim_draw(&sim->load, 2) == 0 || !reconfig_begin(asked, id, &q))
		inproc_step(server_now(asked), &ev);
	rt_buf_done(&b);
	server_look(asked);
	server_start(&sim->servers[id]);
}

/* The leader refuses what it knows to be without a majority; of the newest damage it does not know. */
static void change(struct sim *sim, struct sim_server *asked)
{
	uint32_t id = 1 + (uint32_t)sim_draw(&sim->faults, sim->plan.servers);
	uint32_t members = server_members(sim), count = (uint32_t)__builtin_popcount(members);
	if (members == 0 || sim->voters_min < 2 || !asked->up ||
		asked->paused_until_us > sim->now_us || anybody_mends(sim) ||
		((members >> id & 1) && count == 1))
		return;
	/* a member may also be given another role */
	bool member = members >> id & 1, leaves = member && sim_draw(&sim->faults, 3) != 0;
	bool observes = sim_draw(&sim->faults, 4) == 0;
	if (leaves || (member && observes)) /* others that were asked for may be on their way */
		sim->voters_min = (count < sim->voters_min ? count : sim->voters_min) - 1;
	plan_ask(sim, asked, id, leaves ? PLAN_LEAVES : observes ? PLAN_OBSERVES : PLAN_VOTES);
}

/* What a start has mended may not be on the disk yet: so now and then the power fails right behind it. */
static void start_later(struct sim *sim, struct sim_server *s, int64_t after_us)
{
	sim_after(sim, &s->start, after_us);
	if (sim_draw(&sim->faults, 4) == 0)
		sim_after(sim, &s->relapse, after_us + sim_draw(&sim->faults, 300 * MS));
}

/* Only what an ensemble must survive: one at a time, and never one of two. */
static bool may_lose_data(const struct sim *sim)
{
	return sim->voters_min >= 3 && !anybody_mends(sim) && sim->check.applied != 0;
}

/* A disk loses some of its log, or all that it has. */
static void damage(struct sim *sim, struct sim_server *s)
{
	if (!may_lose_data(sim))
		return;
	timeline_fault(sim, s->id, "damage");
	if (sim->ops.careless && sim_draw(&sim->faults, 3) != 0) {
		operator_outage(sim, s);
		return;
	}
	server_crash(s, sim_draw(&sim->disk, 3) == 0 ? SIM_KILLED : SIM_STOPPED);
	start_later(sim, s, sim_draw(&sim->disk, SECOND));
	if (sim_draw(&sim->disk, 4) == 0) {
		operator_wipe(s);
		return;
	}
	data_spoil(s);
	server_name_all(s); /* one whose file names no others refuses to start instead */
}

static void power_cut(struct sim *sim, struct sim_event *event)
{
	sim_say(sim, "the power fails");
	timeline_fault(sim, 0, "power");
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if (sim->servers[id].runs) {
			server_crash(&sim->servers[id], SIM_POWER);
			sim_after(sim, &sim->servers[id].start, sim_draw(&sim->faults, SECOND));
		}
}

void plan_committed(struct sim *sim)
{
	if (!sim->power_waits)
		return;
	sim->power_waits = false;
	sim->power.run = power_cut;
	sim_at(sim, &sim->power, sim->now_us);
}

/* A program works with what it holds, and only libpando speaks. After a write that hangs, no ping would be answered. */
static void keep_busy(struct sim_client *c)
{
	if ((c->holder != NULL || c->user != NULL) && c->asleep_us < c->sim->now_us)
		sim_after(c->sim, &c->act, c->timeout_ms * MS * 3 / 2);
}

/* Its clients keep their connections, and can make no new ones. */
static void confine_clients(struct sim *sim, const struct sim_server *s)
{
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (sim->clients[i].conn != NULL && sim->clients[i].conn->server == s) {
			sim->clients[i].unreachable = UINT32_MAX;
			keep_busy(&sim->clients[i]);
		}
}

static void replace(struct sim *sim, struct sim_server *s)
{
	if (!may_lose_data(sim) || !s->up || s->missed != NULL || s->paused_until_us > sim->now_us)
		return;
	timeline_fault(sim, s->id, "replaced");
	confine_clients(sim, s);
	server_replace(s);
	sim_after(sim, &s->start, sim_draw(&sim->faults, 500 * MS));
}

/* All connections, or those from or to one server, or some. */
static void stall(struct sim *sim)
{
	struct rt_rand *r = &sim->faults;
	uint32_t senders = draw_servers(sim);
	uint32_t receivers = draw_servers(sim);
	int64_t until_us = sim_draw(r, 2) ? INT64_MAX : sim->now_us + sim_draw(r, 5 * SECOND);
	timeline_fault(sim, 0, "links stall");
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++)
			if (senders >> a & receivers >> b & 1)
				net_stall(sim, a, b, until_us);
}

/* Of the lock's holder, if there is one. What reaches it late must not pass for news of its session. */
static void stall_client(struct sim *sim, struct sim_client *c)
{
	struct rt_rand *r = &sim->faults;
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (holder_has_lock(&sim->clients[i]) && sim_draw(r, 4) != 0)
			c = &sim->clients[i];
	if (c->conn == NULL)
		return;
	int64_t timeout_us = c->timeout_ms * MS;
	int64_t requests_us = sim_draw(r, 3) != 0 ? sim_draw(r, 3 * timeout_us) : 0;
	int64_t replies_us = requests_us == 0 || sim_draw(r, 2) ? sim_draw(r, timeout_us) : 0;
	sim_say(sim, "client %u's requests stall for %lld ms, and its replies for %lld", c->id,
		(long long)(requests_us / MS), (long long)(replies_us / MS));
	net_stall_client(c->conn, requests_us, replies_us);
	keep_busy(c);
}

static void net_fault(
	struct sim *sim, struct sim_server *s, struct sim_server *leader, enum fault fault)
{
	struct rt_rand *r = &sim->faults;
	if (fault == FAULT_CUT || fault == FAULT_SPLIT) {
		cut(sim, fault == FAULT_SPLIT);
	} else if (fault == FAULT_STUN && leader != NULL) {
		cut_off(sim, 1u << leader->id);
		sim_after(sim, &leader->stun, sim_draw(r, 200 * MS));
	} else if (fault == FAULT_ISOLATE) {
		sim_say(sim, "server %u is cut off with its clients", s->id);
		cut_off(sim, 1u << s->id);
		confine_clients(sim, s);
	} else if (fault == FAULT_REPLACE) {
		replace(sim, s);
	} else if (fault == FAULT_STALL) {
		stall(sim);
	} else if (fault == FAULT_MTU) {
		bool is_incoming = sim_draw(r, 2);
		net_limit_messages(s, is_incoming, SIM_HEARTBEAT_BYTES + (uint32_t)sim_draw(r, 100));
	} else if (fault == FAULT_MEND) {
		mend(sim);
	} else if (fault == FAULT_BREAK) {
		net_break(sim, s->id, 1 + (uint32_t)sim_draw(r, sim->plan.servers));
	}
}

/* That server's, or now and then all. */
static void hang_disks(struct sim *sim, const struct sim_server *one)
{
	bool all = sim_draw(&sim->faults, 8) == 0;
	int64_t for_us = sim_draw(&sim->faults, all ? HANG_US / 4 : HANG_US);
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		if (!all && id != one->id)
			continue;
		int64_t spared = sim_draw(&sim->faults, 2 * SIM_DIRECTORIES);
		for (uint32_t d = 0; d < SIM_DIRECTORIES; d++)
			if (d != spared)
				readiness_stall(&sim->servers[id], (enum sim_directory)d, for_us);
	}
}

static void disk_fault(struct sim *sim, struct sim_server *s, enum fault fault, int64_t some_us)
{
	if (fault == FAULT_STUCK && sim_draw(&sim->faults, 2)) {
		hang_disks(sim, s);
	} else if (fault == FAULT_STUCK && sim_draw(&sim->faults, 4) == 0) {
		s->paces[sim_draw(&sim->faults, SIM_DIRECTORIES)].turn_us = some_us / 10;
		sim_say(sim, "one of server %u's directories takes %lld ms", s->id, (long long)(some_us / 10 / MS));
	} else if (fault == FAULT_STUCK && sim_draw(&sim->faults, 4) == 0) {
		readiness_set_pace(sim, sim_draw(&sim->faults, 2) ? SATURATED_TURN_US : 0);
	} else if (fault == FAULT_STUCK) {
		readiness_stall(s, SIM_LOG_DIR, some_us);
	} else if (fault == FAULT_BROKEN) {
		data_fail(s);
	} else {
		data_fill(s, (enum sim_room)sim_draw(&sim->faults, SIM_FULL + 1));
	}
}

static void client_fault(struct sim *sim, struct sim_client *c, enum fault fault, int64_t some_us)
{
	if (fault == FAULT_CLIENT_DIES) {
		client_die(c);
		client_begin(c);
	} else if (fault == FAULT_CLIENT_PAUSES) {
		client_pause(c, some_us);
	} else if (fault == FAULT_CLIENT_STALL) {
		stall_client(sim, c);
	} else {
		c->unreachable = (uint32_t)sim_draw(&sim->faults, 1 << (SIM_SERVERS + 1));
		if (c->conn != NULL && (c->unreachable >> c->conn->server->id & 1))
			net_silence(c->conn);
	}
}

/* Those that come whenever they are drawn, and that no lane of the picture shows by itself. */
static void show(struct sim *sim, const struct sim_server *s, enum fault fault)
{
	static const char *const of_server[FAULTS] = { [FAULT_CRASH] = "crash",
		[FAULT_BOUNCE] = "crash",
		[FAULT_HAND_OVER] = "hand over",
		[FAULT_ROLL] = "restart",
		[FAULT_BREAK] = "link breaks",
		[FAULT_MTU] = "small MTU",
		[FAULT_CLOCK] = "clock",
		[FAULT_STUCK] = "disk stuck",
		[FAULT_BROKEN] = "disk fails" };
	static const char *const of_client[FAULTS] = { [FAULT_CLIENT_DIES] = "client dies",
		[FAULT_CLIENT_PAUSES] = "client pauses",
		[FAULT_CLIENT_STALL] = "client stalls",
		[FAULT_CLIENT_CUT] = "client cut off" };
	if (of_server[fault] != NULL)
		timeline_fault(sim, s->id, of_server[fault]);
	if (of_client[fault] != NULL)
		timeline_fault(sim, 0, of_client[fault]);
}

/* Often the leader. It may not have come yet. */
static struct sim_server *draw_victim(struct sim *sim)
{
	struct sim_server *s = &sim->servers[1 + sim_draw(&sim->faults, sim->plan.servers)];
	if (sim_draw(&sim->faults, 3) == 0 && server_leader(sim) != NULL)
		return server_leader(sim);
	return s->p != NULL ? s : &sim->servers[1];
}

static void restart_in_order(struct sim *sim, struct sim_server *s, int64_t some_us)
{
	server_hand_over(s);
	server_stop_shards(s);
	sim_after(sim, &s->stop, 1 + some_us / 50);
	sim_after(sim, &s->start, some_us / 5);
}

static void act(struct sim *sim, enum fault fault)
{
	struct rt_rand *r = &sim->faults;
	struct sim_server *s = draw_victim(sim);
	struct sim_client *c = &sim->clients[sim_draw(r, sim->plan.clients)];
	int64_t some_us = sim_draw(r, sim_draw(r, 2) ? SECOND : 10 * SECOND);
	if (s->p == NULL)
		return;
	show(sim, s, fault);
	switch (fault) {
	case FAULT_CRASH:
	case FAULT_BOUNCE:
		server_crash(s, sim_draw(r, 2) ? SIM_KILLED : SIM_POWER);
		start_later(sim, s, fault == FAULT_BOUNCE ? some_us / 1000 : some_us);
		break;
	case FAULT_POWER:
		sim->power_waits = true;
		break;
	case FAULT_HAND_OVER:
		server_hand_over(s);
		break;
	case FAULT_ROLL:
		restart_in_order(sim, s, some_us);
		break;
	case FAULT_CHANGE:
		if (!sim->edits.enabled)
			change(sim, s);
		else if (!anybody_mends(sim))
			edits_begin(sim);
		break;
	case FAULT_DAMAGE:
		damage(sim, s);
		break;
	case FAULT_PAUSE:
		if (s->up && some_us % 3 == 0)
			s->slow_output_ms = some_us / MS;
		else if (s->up)
			server_pause(s, some_us);
		break;
	case FAULT_CUT:
	case FAULT_SPLIT:
	case FAULT_STUN:
	case FAULT_MEND:
	case FAULT_BREAK:
	case FAULT_ISOLATE:
	case FAULT_REPLACE:
	case FAULT_STALL:
	case FAULT_MTU:
		net_fault(sim, s, server_leader(sim), fault);
		break;
	case FAULT_CLIENT_DIES:
	case FAULT_CLIENT_PAUSES:
	case FAULT_CLIENT_CUT:
	case FAULT_CLIENT_STALL:
		client_fault(sim, c, fault, some_us);
		break;
	case FAULT_CLOCK:
		time_jump(s);
		break;
	case FAULT_STUCK:
	case FAULT_BROKEN:
	case FAULT_FULL:
		disk_fault(sim, s, fault, some_us);
		break;
	case FAULT_HOLDER:
		grace_fault(sim, c);
		break;
	case FAULTS:
		break;
	}
}

int64_t plan_act(struct sim *sim)
{
	uint64_t number = ++sim->faults_done;
	rt_rand_seed(&sim->faults, rt_hash_u64(sim->seed, number));
	int64_t pause_us = 1 + sim_draw(&sim->faults, sim->plan.pause_us);
	if (sim->plan.weight_all == 0 || (number <= SIM_FAULTS && sim->part->without[number]))
		return pause_us;
	uint32_t at = (uint32_t)sim_draw(&sim->faults, sim->plan.weight_all), fault = 0;
	for (; at >= sim->plan.weights[fault]; fault++)
		at -= sim->plan.weights[fault];
	act(sim, (enum fault)fault);
	return pause_us;
}

void plan_heal(struct sim *sim)
{
	sim_say(sim, "everything is mended");
	timeline_fault(sim, 0, "all mended");
	sim->power_waits = false;
	operator_heal(sim);
	mend(sim);
	sim->plan.healed = true;
	sim->plan.slow_store = false;
	sim->plan.hiccup = sim->plan.stray = 0;
	sim->plan.delay_us = sim->plan.disk_us = MS;
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		struct sim_server *s = &sim->servers[id];
		sim_cancel(sim, &s->stop);
		sim_cancel(sim, &s->stun);
		sim_cancel(sim, &s->relapse);
		s->slow_output_ms = 0;
		if (s->paces[SIM_LOG_DIR].until_us > sim->now_us && sim_is_set(&s->disk) && !s->disk.waits)
			sim_at(sim, &s->disk, sim->now_us);
		if (sim_is_set(&s->store) && !s->store.waits)
			sim_at(sim, &s->store, sim->now_us);
		memset(s->paces, 0, sizeof s->paces);
		memory_heal(s);
		if (s->p != NULL)
			data_mend(s);
		if (s->p != NULL || id <= sim->plan.founders)
			server_start(s);
	}
}
