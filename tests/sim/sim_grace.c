/* Sessions with a grace period: the faults that aim at them, and when they may expire before their timeout. */
#include "tests/sim/sim.h"

#include "schema/disk_gen.h"
#include "schema/wire_gen.h"
#include "tests/sim/sim_recipes.h"

/* In the answer to a handshake, with its length: the low byte of connect_extension.features. */

int32_t grace_draw_ms(struct sim_client *c)
{
	struct sim *sim = c->sim;
	if (sim_draw(&sim->load, 3) == 0)
		return 0;
	/* A ping waits behind its connection's requests. Over slow links those of two recipes outlast a third of the
	 * grace period, and the client then gives up its connection and its locks, as it is meant to. */
	if (recipes_are_used_by(c) && progress_round_us(sim) > 0)
		return 0;
	/* long enough to get the lock over slow links, once all is well */
	return 200 + (int32_t)(sim_draw(&sim->load, 1500) + 5 * progress_round_us(sim) / MS);
}

void grace_fault(struct sim *sim, struct sim_client *c)
{
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (holder_has_lock(&sim->clients[i]))
			c = &sim->clients[i];
	enum { KILLED, PAUSED, REFUSED }; /* or else one-sided */
	int64_t kind = sim_draw(&sim->faults, 6);
	if (kind == KILLED) {
		timeline_fault(sim, 0, "client dies");
		client_die(c);
		client_begin(c);
		return;
	}
	if (kind == PAUSED) {
		timeline_fault(sim, 0, "client pauses");
		client_pause(c, sim_draw(&sim->faults, 3 * SECOND));
		/* The client wakes in the middle of its work. */
		sim_at(sim, &c->act, c->asleep_us + 100 * MS);
		return;
	}
	if (c->conn == NULL || !c->conn->tap.open)
		return;
	if (kind == REFUSED) {
		sim_say(sim, "client %u sends a frame that makes its server close", c->id);
		net_client_send(c->conn, rt_slice_str("\x7f\xff\xff\xff"));
	} else {
		timeline_fault(sim, 0, "one-sided close");
		sim_say(sim, "a proxy closes client %u's connection at the server's side", c->id);
		net_close_server_side(
			c->conn, sim_draw(&sim->faults, 1 + c->conn->grace_ms * MS / 3));
	}
	if (sim_draw(&sim->faults, 2))
		c->unreachable = UINT32_MAX; /* so that a grace period can run out */
}

void grace_sees_close(struct sim *sim, const struct sim_conn *conn)
{
	struct check_session *x = check_session(sim, conn->session_id);
	if (conn->grace_ms == 0 || x == NULL || x->grace_over_us != 0)
		return;
	x->grace_over_us = sim->now_us + conn->grace_ms * MS;
}

bool grace_allows_expiry(struct sim *sim, const struct check_session *x, int64_t proposed_us)
{
	if (x->grace_over_us == 0 || proposed_us < x->grace_over_us)
		return false;
	/* no allowance for clock rates: the leader has made one */
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (holder_session_left_ms(&sim->clients[i], x->id) > 0)
			sim_fail(sim, "session %llx ends early, and client %u still believes in it",
				(unsigned long long)x->id, i);
	sim->check.grace_expired++;
	return true;
}
