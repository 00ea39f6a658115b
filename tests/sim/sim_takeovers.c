/* Scenarios in which clients die beside a member that is sick or restarts. Each says how soon their sessions end. */
#include "tests/lib/c/make.h"
#include "tests/sim/sim_script.h"

#define CLIENTS 12 /* a message about all of them is larger than a heartbeat */
#define TIMEOUT_US (12 * SECOND)

struct crowd {
	struct sim_server *server;
	struct inproc_client *conns[CLIENTS];
	int64_t sessions[CLIENTS];
	uint8_t passwds[CLIENTS][16];
	int64_t spoke_us;
};

static struct sim_server *next_of(const struct sim_server *s)
{
	return &s->sim->servers[s->id % s->sim->plan.servers + 1];
}

/* Opens their sessions, or moves them. */
static void connect_to(struct crowd *crowd, struct sim_server *s)
{
	crowd->server = s;
	for (size_t i = 0; i < CLIENTS; i++) {
		if (crowd->conns[i] != NULL)
			inproc_forget(crowd->conns[i]);
		struct inproc_client *conn = crowd->conns[i] = inproc_connect(server_now(s), 0);
		make_connect(&conn->to_server,
			&(struct wire_connect_request){ .session_id = crowd->sessions[i],
				.timeout_ms = TIMEOUT_US / MS,
				.passwd =
					rt_slice_of(crowd->passwds[i], sizeof crowd->passwds[i]) },
			true);
	}
	server_look(s);

	for (size_t i = 0; i < CLIENTS; i++) {
		struct rt_slice frame;
		struct wire_connect_response a;
		AWAIT(s->sim, inproc_frame(crowd->conns[i], &frame));
		struct rt_reader r = rt_reader_of(frame.p, frame.len);
		if (wire_connect_response_decode(&r, &a) != 0 || a.session_id == 0)
			sim_fail(s->sim, "server %u refuses a live session", s->id);
		crowd->sessions[i] = a.session_id;
		memcpy(crowd->passwds[i], a.passwd.p, sizeof crowd->passwds[i]);
	}
}

/* They ping for so many timeouts and a part of another, and then fall silent. */
static void live(struct crowd *crowd, int64_t timeouts)
{
	struct sim *sim = crowd->server->sim;
	for (int64_t pings = 4 * timeouts + sim_draw(&sim->faults, 4); pings > 0; pings--) {
		pass(sim, TIMEOUT_US / 4);
		for (size_t i = 0; i < CLIENTS; i++) {
			if (crowd->conns[i]->conn == NULL)
				sim_fail(sim, "server %u has disconnected a healthy client",
					crowd->server->id);
			make_frame(&crowd->conns[i]->to_server, WIRE_XID_PING, WIRE_OP_PING,
				rt_slice_str(""));
		}
		crowd->spoke_us = sim->now_us;
		sim_after(sim, &crowd->server->io[0], 1);
	}
	pass(sim, 10 * MS);
}

static void expect_expiry(const struct crowd *crowd, int64_t most_percent)
{
	struct sim *sim = crowd->server->sim;
	for (size_t i = 0; i < CLIENTS; i++) {
		const struct check_session *x = check_session(sim, crowd->sessions[i]);
		AWAIT(sim, x->closed != 0);
		int64_t percent = 100 * (sim->check.entries[x->closed].made_us - crowd->spoke_us) /
				  TIMEOUT_US;
		if (percent < 99 || percent > most_percent)
			sim_fail(sim, "a takeover takes %lld %% of the timeout, and may take %lld",
				(long long)percent, (long long)most_percent);
	}
}

/* Returns the follower that has them. */
static struct sim_server *begin_at_follower(struct sim *sim, struct crowd *ret)
{
	*ret = (struct crowd){ 0 };
	connect_to(ret, next_of(start_founders(sim)));
	live(ret, 2);
	return ret->server;
}

/* The clients leave a member that gets only heartbeats. A new leader cannot know that it has let them go. */
void deaf_former_member(struct sim *sim)
{
	struct crowd crowd;
	struct sim_server *sick = begin_at_follower(sim, &crowd);
	net_limit_messages(sick, true, SIM_HEARTBEAT_BYTES);
	connect_to(&crowd, next_of(sick));
	server_hand_over(await_leader(sim));
	live(&crowd, 3);
	expect_expiry(&crowd, 105);
}

/* The report of each closed connection is lost, and the answer about all of them is too large. */
void lost_answers(struct sim *sim)
{
	struct crowd crowd;
	struct sim_server *sick = begin_at_follower(sim, &crowd);
	net_limit_messages(sick, false, 1);
	for (size_t i = 0; i < CLIENTS; i++)
		inproc_hang_up(crowd.conns[i]);
	pass(sim, SECOND);
	net_limit_messages(sick, false, SIM_HEARTBEAT_BYTES);
	expect_expiry(&crowd, 280);
}

/* A member that the clients have left long ago starts again just before their deadline. */
void late_restart(struct sim *sim)
{
	struct crowd crowd;
	struct sim_server *former = begin_at_follower(sim, &crowd);
	server_crash(former, sim_draw(&sim->faults, 2) ? SIM_STOPPED : SIM_KILLED);
	connect_to(&crowd, next_of(former));
	live(&crowd, 3);
	sim_after(sim, &former->start, TIMEOUT_US * 6 / 10);
	expect_expiry(&crowd, 105);
}

void rebooted_host(struct sim *sim)
{
	struct crowd crowd;
	server_crash(begin_at_follower(sim, &crowd), SIM_POWER);
	sim_after(sim, &crowd.server->start, TIMEOUT_US * (sim->seed % 2 ? 6 : 12) / 10);
	expect_expiry(&crowd, 140);
}

void orderly_restart(struct sim *sim)
{
	struct crowd crowd;
	struct sim_server *s = begin_at_follower(sim, &crowd);
	pass(sim, TIMEOUT_US * 6 / 10);
	server_stop_shards(s);
	pass(sim, 10 * MS);
	server_crash(s, SIM_STOPPED);
	server_start(s);
	expect_expiry(&crowd, 105);
}

/* A follower drops its tree for a snapshot while it has a holder. In some rounds the shard sees that before the core
 * has said that it serves no more. */
void resynced_holder(struct sim *sim)
{
	sim->clients[0].timeout_ms = 40000;
	struct sim_client *c = hold_at_follower(sim);
	for (int round = 0; round < 30; round++) {
		uint32_t blocked[SIM_SERVERS + 1] = { 0 };
		uint64_t installs = sim->check.installs;
		blocked[c->only] = UINT32_MAX;
		c->unreachable = 0;
		sim_after(sim, &c->act, PATIENCE_US);
		net_cut(sim, blocked, true);
		pass(sim, 2 * SECOND);
		fill_log(sim, 1);
		holder_read(c);
		pass(sim, 6 * SECOND);

		blocked[c->only] = 0;
		net_cut(sim, blocked, false);
		AWAIT(sim, sim->check.installs > installs);
		pass(sim, 6 * SECOND);
	}
	if (!holder_has_lock(c))
		sim_fail(sim, "a resync costs a holder its lock");
	sim_after(sim, &c->act, 1);
}
