/* Programs that take turns with a lock, by libpando and its recipes as they ship:
 *
 *   - who is told that it has the lock, is alone with it: everybody else who had it has dropped it or has been
 *     told of its loss. One that is paused cannot be told, but its own clock says that its session may be over
 *   - a holder is told of the loss when pando_session_left has run out, even if its connection seems well
 *   - each holder's fencing number is above all earlier ones
 *   - a write that was made for a grant is refused once another has the lock, however late it is sent */
#include "tests/sim/sim.h"

#include <stdio.h>

#include "recipes/include/pando/grant.h"
#include "schema/runtime/rt_mem.h"
#include "tests/sim/sim_recipes.h"

struct holder {
	struct pando *client;
	struct pando_grant *lock;
	struct pando_watch *chatter; /* its events keep coming when requests no longer get through */
	bool has;
	int64_t session_id, promised_ms; /* the most that pando_session_left has said of it */
	bool needs_node; /* SIM_FENCED: its creation is yet to be sent, or was refused */
	struct pando_multi *write; /* made while it had the lock, and not sent yet */
};

bool holder_must_know(const struct sim_client *c, int64_t session_id)
{
	return c->asleep_us < c->sim->now_us && !terminate_was_forced(c->sim, session_id);
}

static bool believes(struct sim_client *c)
{
	const struct holder *h = c->holder;
	if (holder_has_lock(c) && holder_must_know(c, h->session_id))
		return true;
	loop_enter(c);
	return h != NULL && h->has && !terminate_was_forced(c->sim, pando_session_id(h->client)) &&
	       pando_session_left(h->client) > 0;
}

static void prepare_write(struct holder *h, int64_t fence)
{
	uint8_t data[8];
	rt_store64(data, (uint64_t)fence);
	h->write = pando_multi_new(h->client);
	pando_multi_check_grant(h->write, h->lock);
	pando_multi_set(h->write, SIM_FENCED, data, sizeof data, PANDO_ANY_VERSION);
}

static void on_written(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct sim *sim = arg;
	sim->check.writes += reply->result == PANDO_OK;
	sim->check.fenced_off += reply->result == PANDO_NOT_HELD;
}

static void on_node_made(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct holder *h = arg;
	h->needs_node = reply->result != PANDO_OK && reply->result != PANDO_NODE_EXISTS;
}

static void on_chatter(struct pando *client, const struct pando_event *event, void *arg) {}
static void ignore_reply(struct pando *client, const struct pando_reply *reply, void *arg) {}

static void make_node(struct holder *h)
{
	h->needs_node = pando_create_async(h->client, SIM_FENCED, &(struct pando_node){ 0 },
				PANDO_FOREVER, on_node_made, h) != PANDO_OK;
}

static void send_write(struct sim_client *c)
{
	struct holder *h = c->holder;
	(void)pando_multi_run_async(h->client, h->write, PANDO_FOREVER, on_written, c->sim);
	pando_multi_free(h->write);
	h->write = NULL;
}

static void taken(struct sim_client *c)
{
	struct sim *sim = c->sim;
	struct holder *h = c->holder;
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (&sim->clients[i] != c && believes(&sim->clients[i]))
			sim_fail(sim, "client %u gets the lock that client %u has", c->id, i);
	loop_enter(c);
	if (pando_session_left(h->client) == 0)
		sim_fail(sim, "client %u gets the lock after its session's time has run out", c->id);
	int64_t fence = pando_grant_fence(h->lock);
	if (fence <= sim->check.fence)
		sim_fail(sim, "client %u gets the lock with number %lld, after %lld", c->id,
			(long long)fence, (long long)sim->check.fence);
	sim->check.fence = fence;
	sim->check.locks++;
	h->has = true;
	c->answered++;
	if (h->write == NULL)
		prepare_write(h, fence);
	if (h->chatter == NULL && c->id % 2 == 0) {
		h->chatter = pando_watch_new(h->client, on_chatter, NULL);
		(void)pando_watch_add_async(h->chatter, "/k0", true, PANDO_FOREVER, ignore_reply, NULL);
	}
}

static void on_grant(struct pando_grant *lock, enum pando_grant_event event, void *arg)
{
	struct sim_client *c = arg;
	sim_trace(c->sim, 70 + (uint64_t)event, c->id);
	sim_say(c->sim, "client %u: lock event %d", c->id, event);
	if (event == PANDO_GRANT_TAKEN)
		taken(c);
	else if (event == PANDO_GRANT_LOST)
		c->holder->has = false;
}

static void process(struct sim_client *c)
{
	if (c->asleep_us > c->sim->now_us) {
		sim_at(c->sim, &c->due, c->asleep_us);
		return;
	}
	loop_enter(c);
	int rc = pando_process(c->holder->client);
	ASSERT(rc == PANDO_OK);
	struct holder *h = c->holder;
	struct pando *client = h->client;
	int64_t until_ms = pando_now(client) + pando_session_left(client);
	if (h->session_id != pando_session_id(client) || until_ms > h->promised_ms)
		h->promised_ms = until_ms;
	h->session_id = pando_session_id(client);
	struct check_session *x = check_session(c->sim, h->session_id);
	int64_t promised_us = c->sim->now_us + pando_session_left(client) * MS;
	if (x != NULL && promised_us > x->promised_us)
		x->promised_us = promised_us;
	if (h->has && pando_session_left(client) == 0)
		sim_fail(c->sim, "client %u is not told that its session's time has run out", c->id);
	if (c->conn != NULL && c->conn->tap.open) {
		c->conn->session_id = c->conn->tap.session_id;
		c->conn->grace_ms = pando_session_grace(client);
	}
}

static void run_due(struct sim *sim, struct sim_event *event)
{
	process((struct sim_client *)(void *)((char *)event - offsetof(struct sim_client, due)));
}

void holder_wake(struct sim_client *c) { process(c); }

/* Writes, drops what it has, or asks for it: between two of these it works, or thinks. */
void holder_act(struct sim_client *c)
{
	struct holder *h = c->holder;
	bool may_give_up = !c->sim->plan.healed;
	loop_enter(c);
	recipes_act(c);
	if (h->needs_node)
		make_node(h);
	if (h->write != NULL && sim_draw(&c->sim->load, 4) == 0) {
		send_write(c);
	} else if (h->has || (may_give_up && sim_draw(&c->sim->load, 8) == 0)) {
		h->has = false; /* a waiter that gives up leaves a gap in the middle of the line */
		pando_grant_drop(h->lock);
	} else if (c->sim->plan.narrow == 0 || progress_admits_request(c)) {
		/* An uncontended holder is as fast as its quorum, which a narrow link cannot follow. */
		(void)pando_grant_ask(h->lock); /* perhaps it waits already */
	}
}

void holder_ask_again(struct sim_client *c)
{
	loop_enter(c);
	c->holder->has = false;
	pando_grant_drop(c->holder->lock);
	(void)pando_grant_ask(c->holder->lock);
}

void holder_read(struct sim_client *c)
{
	loop_enter(c);
	int rc = pando_exists_async(c->holder->client, SIM_FENCED, NULL, PANDO_FOREVER, ignore_reply, NULL);
	ASSERT(rc == PANDO_OK);
}

int64_t holder_session(const struct sim_client *c) { return pando_session_id(c->holder->client); }

bool holder_has_lock(const struct sim_client *c) { return c->holder != NULL && c->holder->has; }

int64_t holder_session_left_ms(struct sim_client *c, int64_t session_id)
{
	if (c->holder == NULL || c->holder->session_id != session_id)
		return 0;
	loop_enter(c);
	return c->holder->promised_ms - pando_now(c->holder->client);
}

void holder_begin(struct sim_client *c)
{
	struct holder *h = c->holder = rt_calloc(1, sizeof *h);
	char servers[SIM_SERVERS * 24], name[24];
	int at = 0;
	loop_enter(c);
	for (uint32_t id = 1; id <= c->sim->plan.servers; id++)
		at += snprintf(servers + at, sizeof servers - (size_t)at, "%s10.0.0.%u:2181",
			id > 1 ? "," : "", id);
	snprintf(name, sizeof name, "client %u", c->name);
	c->due.run = run_due;
	int rc = pando_new(servers, &h->client);
	ASSERT(rc == PANDO_OK);
	rc = pando_set_session_timeout(h->client, c->timeout_ms);
	ASSERT(rc == PANDO_OK);
	rc = pando_set_session_grace(h->client, grace_draw_ms(c));
	ASSERT(rc == PANDO_OK);
	rc = pando_set_read_only(h->client, c->sim->plan.has_bad_handshakes && c->id % 2 == 0);
	ASSERT(rc == PANDO_OK);
	rc = pando_start(h->client);
	ASSERT(rc == PANDO_OK);
	make_node(h);
	h->lock = pando_lock_new(h->client, "/lock",
		&(struct pando_grant_options){ .fn = on_grant, .arg = c, .id = name });
	ASSERT(h->lock != NULL);
	recipes_begin(c, h->client);
}

/* The machine is gone from one moment to the next: nobody is told anything. */
void holder_end(struct sim_client *c)
{
	struct holder *h = c->holder;
	if (h == NULL)
		return;
	slots_close(c);
	h->has = false;
	loop_enter(c);
	pando_multi_free(h->write);
	pando_grant_free(h->lock);
	recipes_close(c, h->client);
	c->holder = NULL;
	sim_cancel(c->sim, &c->due);
	rt_free(h);
}
