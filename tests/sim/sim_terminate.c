/* Sessions that the super user ends. In one run of eight, client 0 does that to the others, above all to the lock's
 * holder. The checks of every expiry apply to these too, so no client may still believe in one. Only an end
 * without the wait is exempt. */
#include "tests/sim/sim.h"

#include "tests/lib/c/make.h"

/* By the seed and not by a draw, so that all other runs are what they would be without it. */
bool terminate_is_admin(const struct sim_client *c) { return c->id == 0 && c->sim->seed % 8 == 6; }

/* The hardest case: a server that will not hear of the termination goes on answering its client. */
static bool is_out_of_reach(const struct sim_client *c)
{
	return c->holder != NULL && c->conn != NULL && c->conn->tap.open && c->conn->server->up &&
	       !server_in_contact(c->conn->server);
}

static const struct sim_client *draw_victim(struct sim *sim)
{
	const struct sim_client *victim = &sim->clients[sim_draw(&sim->load, sim->plan.clients)];
	for (uint32_t i = 0; i < sim->plan.clients; i++) {
		if (is_out_of_reach(&sim->clients[i]) && sim_draw(&sim->load, 2) == 0)
			return &sim->clients[i];
		if (holder_has_lock(&sim->clients[i]) && sim_draw(&sim->load, 2) == 0)
			victim = &sim->clients[i];
	}
	return sim_draw(&sim->load, 8) == 0 ? victim : NULL;
}

bool terminate_draw(struct sim_client *c, struct rt_buf *body)
{
	struct sim *sim = c->sim;
	const struct sim_client *victim =
		terminate_is_admin(c) && !sim->plan.healed ? draw_victim(sim) : NULL;
	if (victim == NULL)
		return false;
	bool now = sim_draw(&sim->load, 6) == 0;
	sim_say(sim, "the super user ends the session of client %u%s", victim->id,
		now ? ", at once" : "");
	MAKE(body, wire_terminate_request, { client_session(victim), now });
	return true;
}

bool terminate_was_forced(const struct sim *sim, int64_t session_id)
{
	const struct model_session *s = model_session(&sim->check.model, session_id);
	return s != NULL && s->forced;
}

void terminate_check_end(struct sim *sim, const struct check_session *x)
{
	const struct model_session *s = model_session(&sim->check.model, x->id);
	if (s->terminated == 0)
		return;
	sim->check.terminated++;
	int64_t early_ms = (x->promised_us - sim->now_us) / MS;
	if (!s->forced && early_ms > check_clocks_ms(x->timeout_ms))
		sim_fail(sim,
			"terminated session %llx ends %lld ms before the promise to its client",
			(unsigned long long)x->id, (long long)early_ms);
}

void terminate_check_reply(struct sim_client *c, int64_t zxid)
{
	const struct model_session *s =
		model_session(&c->sim->check.model, c->conn->tap.session_id);
	if (s != NULL && s->terminated != 0 && zxid >= s->terminated)
		sim_fail(c->sim,
			"client %u is answered at %lld, although the super user ended its session at %lld",
			c->id, (long long)zxid, (long long)s->terminated);
}
