/* The network. Between two servers are two connections, each made by who sends on it (see transport/pr.h): a stream
 * whose messages arrive in order, each whole, until it breaks; what had not arrived by then is lost.
 *
 * A link has a bandwidth. Messages queue for it in order, and a queue that overflows ends the connection.
 *
 * A link that is blocked in one direction carries nothing that way, and after two seconds without an answer either
 * connection over it ends. A new one needs both directions. If the firewall rejects, they end at once and new ones are
 * refused, as if the other process had exited. A connection that is stalled never ends by itself: a proxy's kernel
 * keeps it alive.
 *
 * A link with a wrong MTU carries only small messages. The first large one holds up all later ones, until the sender
 * gives up the connection. The next connection works again, up to its own first large message.
 *
 * Raft needs less than a stream gives, and in some runs gets less: single messages of its are lost, overtaken, or come
 * twice. The node's own, such as writes on their way to the leader, are lost and doubled by connections that break. */
#include "tests/sim/sim.h"

#include "daemon/base/member.h"
#include "schema/disk_gen.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/sim/sim_keys.h"

#define SILENCE_US (2 * SECOND) /* after which a connection is given up */
#define STRAY_US SECOND         /* so late at most comes a message that is out of its order */
#define WIDE_BYTES_PER_S INT64_C(125000000)
#define SOUND_US (10 * SECOND) /* after which a fault no longer excuses a redial */
#define FRAME_BYTES 8
#define QUEUE_BYTES (4 << 20)    /* the least that pandod allows */
#define RECEIVING_US (80 * MS)   /* between two notices that a long message is arriving */
#define CONGESTED_US (500 * MS) /* of queue, with which a server is not in contact for certain */

/* Without bytes: part of one has arrived. */
struct message {
	struct sim_event event;
	struct rt_list stuck;
	struct sim_link *link;
	uint64_t epoch;
	size_t len;
	uint8_t bytes[];
};

static struct sim_link *back(struct sim *sim, const struct sim_link *l)
{
	return &sim->links[l->to][l->from];
}

static int64_t delay_us(struct sim *sim)
{
	int64_t us = 20 + sim_draw(&sim->net, sim->plan.delay_us);
	if (sim->plan.hiccup != 0 && sim_draw(&sim->net, sim->plan.hiccup) == 0)
		us += 200 * MS + sim_draw(&sim->net, 800 * MS); /* lost, and sent again */
	return us;
}

/* In order behind what went before. */
static int64_t arrival(struct sim *sim, int64_t sent_us, int64_t *inout_last_us)
{
	int64_t at = sent_us + delay_us(sim);
	*inout_last_us = at > *inout_last_us ? at : *inout_last_us;
	return *inout_last_us;
}

/* ---- between servers ---- */

static void plan_dial(struct sim *sim, struct sim_link *l, int64_t us)
{
	sim_after(sim, &l->dial, us);
}

static void drop_stuck(struct sim_link *l)
{
	rt_list_each (&l->stuck, it, next) {
		struct message *m = rt_list_entry(it, struct message, stuck);
		rt_list_remove(it);
		rt_free(m);
	}
}

static void tell(struct sim *sim, uint32_t who, enum node_event_kind kind, uint32_t peer)
{
	struct sim_server *s = &sim->servers[who];
	server_now(s);
	admit_event(&s->admit, &(struct node_event){ .kind = kind, .peer = peer });
	server_look(s);
}

static bool is_stalled(const struct sim *sim, const struct sim_link *l)
{
	return l->stalled_until_us > sim->now_us;
}

/* Nothing tells the receiver: it hears no more. */
static void link_end(struct sim *sim, struct sim_link *l)
{
	l->open = l->is_clogged = false;
	l->epoch++;
	if (is_stalled(sim, l))
		l->calm_us = sim->now_us;
	l->last_us = l->busy_until_us = l->stalled_until_us = 0;
	drop_stuck(l);
	sim->trouble_us = sim->now_us > sim->trouble_us ? sim->now_us : sim->trouble_us;
}

/* Whether `to` accepts the other's hello. */
static bool greets(struct sim_server *from, struct sim_server *to, bool dialled)
{
	struct rt_err err;
	uint32_t who = 0;
	int rc = admit_hello(&to->admit, dialled ? from->id : MEMBER_ID_NONE,
		rt_slice_of(from->hello.p, from->hello.len), server_now(to)->now_ms, &who, &err);
	if (rc != 0)
		sim_say(to->sim, "%u refuses %u: %s", to->id, from->id, err.text);
	ASSERT(rc != 0 || who == from->id);
	server_look(to);
	return rc == 0;
}

/* An attempt to connect; or, when it is open, its end after a long silence. */
static void run_dial(struct sim *sim, struct sim_event *event)
{
	struct sim_link *l =
		(struct sim_link *)(void *)((char *)event - offsetof(struct sim_link, dial));
	struct sim_server *a = &sim->servers[l->from], *b = &sim->servers[l->to];
	bool blocked = l->blocked || back(sim, l)->blocked;
	if (!a->runs || !l->wanted || server_sleeps(a, event))
		return;
	if (l->open) {
		if (!blocked && !l->is_clogged)
			return;
		sim_say(sim, "%u gives up its connection to %u", l->from, l->to);
		link_end(sim, l);
		plan_dial(sim, l, 50 * MS);
		return;
	}
	bool rejected = l->rejects || back(sim, l)->rejects;
	if (!rejected && (blocked || (b->up && b->paused_until_us > sim->now_us))) {
		plan_dial(sim, l, 100 * MS + sim_draw(&sim->net, SECOND));
		return;
	}
	if (rejected || !b->runs) {
		/* the first attempt after a connection broke */
		bool first = l->tries++ == 0;
		plan_dial(sim, l, 50 * MS + sim_draw(&sim->net, l->tries < 5 ? 100 * MS : SECOND));
		if (first) {
			sim_say(sim, "%u finds its connection to %u refused", l->from, l->to);
			tell(sim, l->from, NODE_LOST, l->to);
		}
		return;
	}
	if (!greets(a, b, false) || !greets(b, a, true)) {
		plan_dial(sim, l, 50 * MS + sim_draw(&sim->net, SECOND));
		return;
	}
	l->open = true;
	l->opened_us = sim->now_us;
	l->tries = 0;
	sim->trouble_us = sim->now_us > sim->trouble_us ? sim->now_us : sim->trouble_us;
	sim_trace(sim, 20, l->from * 8 + l->to);
	tell(sim, l->from, NODE_CONNECTED, l->to);
	/* the other sees it come, and tries at once */
	if (!back(sim, l)->open)
		plan_dial(sim, back(sim, l), delay_us(sim));
}

static void deliver(struct sim *sim, struct message *m)
{
	struct sim_link *l = m->link;
	struct sim_server *to = &sim->servers[l->to];
	sim_trace(sim, rt_hash(m->bytes, m->len, l->from), l->to);
	server_now(to);
	enum node_event_kind kind = m->len > 0 ? NODE_RECEIVED : NODE_RECEIVING;
	admit_event(&to->admit, &(struct node_event){ .kind = kind,
					.peer = l->from,
					.message = rt_slice_of(m->bytes, m->len) });
	rt_free(m);
	server_look(to);
}

/* What was lost is sent again, and all that is behind it waits for that. */
static void run_flow(struct sim *sim, struct sim_event *event)
{
	struct sim_link *l =
		(struct sim_link *)(void *)((char *)event - offsetof(struct sim_link, flow));
	struct sim_server *to = &sim->servers[l->to];
	if (is_stalled(sim, l)) {
		if (l->stalled_until_us != INT64_MAX)
			sim_at(sim, event, l->stalled_until_us);
		return;
	}
	if (!to->runs || l->blocked || server_sleeps(to, event))
		return;
	while (!rt_list_empty(&l->stuck)) {
		struct message *m = rt_list_entry(l->stuck.next, struct message, stuck);
		rt_list_remove(&m->stuck);
		deliver(sim, m);
	}
}

static void drop_message(struct sim_event *event) { rt_free(event); }

static void run_message(struct sim *sim, struct sim_event *event)
{
	struct message *m = (struct message *)event;
	struct sim_link *l = m->link;
	struct sim_server *to = &sim->servers[l->to];
	if (m->epoch != l->epoch || !to->runs) {
		rt_free(m);
		return;
	}
	/* in order: also behind what came while the server slept */
	if (l->blocked || is_stalled(sim, l) || !rt_list_empty(&l->stuck) || server_sleeps(to, &l->flow))
		rt_list_append(&l->stuck, &m->stuck);
	else
		deliver(sim, m);
}

static void send_at(struct sim *sim, struct sim_link *l, struct rt_slice message, int64_t at_us)
{
	struct message *m = rt_alloc(sizeof *m + message.len);
	*m = (struct message){ .event = { .run = run_message, .drop = drop_message },
		.link = l,
		.epoch = l->epoch,
		.len = message.len };
	if (message.len > 0)
		memcpy(m->bytes, message.p, message.len);
	rt_list_init(&m->stuck);
	sim_at(sim, &m->event, at_us);
}

static bool touches(const struct sim_link *l, uint32_t servers)
{
	return (servers >> l->from | servers >> l->to) & 1;
}

int64_t net_carry_us(const struct sim *sim, const struct sim_link *l, int64_t bytes)
{
	return bytes * SECOND /
	       (touches(l, sim->plan.narrow) ? sim->plan.bytes_per_s : WIDE_BYTES_PER_S);
}

void net_keep_alive(struct sim *sim)
{
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++)
			if (!sim->servers[a].up && is_stalled(sim, &sim->links[a][b]))
				net_break(sim, a, b);
}

bool net_has_stall(const struct sim *sim)
{
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++)
			if (sim->servers[a].up && is_stalled(sim, &sim->links[a][b]))
				return true;
	return false;
}

int64_t net_drained_us(const struct sim *sim)
{
	int64_t us = sim->now_us;
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++)
			if (sim->links[a][b].busy_until_us > us)
				us = sim->links[a][b].busy_until_us;
	return us;
}

static void enqueue(struct sim *sim, struct sim_link *l, struct rt_slice message)
{
	int64_t far_us = touches(l, sim->plan.far) ? sim->plan.latency_us : 0;
	int64_t from_us = l->busy_until_us > sim->now_us ? l->busy_until_us : sim->now_us;
	if (from_us - sim->now_us > net_carry_us(sim, l, QUEUE_BYTES)) {
		net_break(sim, l->from, l->to);
		return;
	}
	l->busy_until_us = from_us + net_carry_us(sim, l, FRAME_BYTES + (int64_t)message.len);
	if (l->busy_until_us - sim->now_us > CONGESTED_US && l->busy_until_us > sim->trouble_us)
		sim->trouble_us = l->busy_until_us;
	for (int64_t us = from_us + RECEIVING_US; us < l->busy_until_us; us += RECEIVING_US)
		send_at(sim, l, (struct rt_slice){ 0 }, arrival(sim, us, &l->last_us) + far_us);
	send_at(sim, l, message, arrival(sim, l->busy_until_us, &l->last_us) + far_us);
}

void net_send(struct sim_server *from, uint32_t to, struct rt_slice message)
{
	struct sim *sim = from->sim;
	struct sim_link *l = &sim->links[from->id][to];
	enum { LOST, OVERTAKEN, TWICE, IN_ORDER } fate = IN_ORDER;
	if (to == 0 || to > SIM_SERVERS || !l->open)
		return;
	if (l->max_bytes != 0 && message.len > l->max_bytes && !l->is_clogged) {
		sim_say(sim, "%u bytes do not get from %u to %u", message.len, l->from, l->to);
		l->is_clogged = true;
		sim->check.cuts++;
		plan_dial(sim, l, SILENCE_US);
	}
	if ((is_stalled(sim, l) || l->is_clogged) && sim->trouble_us < sim->now_us)
		sim->trouble_us = sim->now_us;
	transfer_watch(sim, l, message); /* first, so that its own loss counts as a disturbance */
	if (l->is_clogged) {
		l->transfer.disturbed = true;
		return;
	}
	if (sim->plan.stray != 0 && message.p[0] < PEER_MESSAGE_FORWARD &&
		sim_draw(&sim->net, sim->plan.stray) == 0) {
		fate = (unsigned)sim_draw(&sim->net, IN_ORDER);
		sim->check.strays++;
	}
	if (fate == IN_ORDER || fate == TWICE)
		enqueue(sim, l, message);
	if (fate == OVERTAKEN || fate == TWICE)
		send_at(sim, l, message, sim->now_us + 1 + sim_draw(&sim->net, STRAY_US));
}

void net_break(struct sim *sim, uint32_t from, uint32_t to)
{
	struct sim_link *l = &sim->links[from][to];
	if (!l->open)
		return;
	sim_say(sim, "the connection from %u to %u breaks", from, to);
	link_end(sim, l);
	plan_dial(sim, l, delay_us(sim));
}

void net_stall(struct sim *sim, uint32_t from, uint32_t to, int64_t until_us)
{
	struct sim_link *l = &sim->links[from][to];
	if (!l->open || l->stalled_until_us > until_us)
		return;
	sim_say(sim, "the connection from %u to %u stalls%s", from, to,
		until_us == INT64_MAX ? " for good" : "");
	l->stalled_until_us = until_us;
	sim_after(sim, &l->flow, 0);
}

void net_limit_messages(struct sim_server *s, bool is_incoming, uint32_t max_bytes)
{
	_Static_assert(PEER_HEADER_BYTES + PEER_APPENDED_BYTES <= SIM_HEARTBEAT_BYTES, "heartbeats pass");
	for (uint32_t id = 1; id <= s->sim->plan.servers; id++) {
		struct sim_link *l = &s->sim->links[id][s->id];
		(is_incoming ? l : back(s->sim, l))->max_bytes = max_bytes;
	}
}

/* Its receiver closes a connection. */
static void close_accepted(struct sim *sim, uint32_t from, uint32_t to)
{
	if (is_stalled(sim, &sim->links[from][to]))
		net_stall(sim, from, to, INT64_MAX);
	else
		net_break(sim, from, to);
}

/* ---- what a server's admit wants ---- */

static struct sim_link *link_to(void *server, uint32_t id)
{
	struct sim_server *s = server;
	ASSERT(id >= 1 && id <= SIM_SERVERS);
	return &s->sim->links[s->id][id];
}

static void hook_hello(void *arg, struct rt_slice hello, bool again)
{
	struct sim_server *s = arg;
	rt_buf_clear(&s->hello);
	rt_buf_slice(&s->hello, hello);
	for (uint32_t id = 1; again && id <= s->sim->plan.servers; id++) {
		net_break(s->sim, s->id, id);
		close_accepted(s->sim, id, s->id);
	}
}

static void hook_dial(void *arg, uint32_t id, struct rt_slice line)
{
	struct sim *sim = ((struct sim_server *)arg)->sim;
	struct sim_link *l = link_to(arg, id);
	if (l->wanted)
		return;
	l->wanted = true;
	l->tries = 1; /* none was broken */
	plan_dial(sim, l, delay_us(sim));
}

static void hook_hang_up(void *arg, uint32_t id)
{
	struct sim *sim = ((struct sim_server *)arg)->sim;
	struct sim_link *l = link_to(arg, id);
	l->wanted = false;
	link_end(sim, l);
	close_accepted(sim, id, l->from);
}

/* A link that is merely slow, with both ends running, keeps its connections. */
static bool is_sound(struct sim *sim, const struct sim_link *l)
{
	const struct sim_server *from = &sim->servers[l->from];
	int64_t since_us = sim->now_us - SOUND_US;
	return l->open && !l->blocked && !l->is_clogged && l->stalled_until_us < since_us && l->calm_us < since_us &&
	       l->opened_us < since_us && from->up && from->calm_us < since_us &&
	       (from->memory.peers >> l->to & 1) && l->listed_us < since_us;
}

static void hook_redial(void *arg, const struct node_redial *what)
{
	struct sim *sim = ((struct sim_server *)arg)->sim;
	struct sim_link *l = link_to(arg, what->peer);
	if (is_sound(sim, l) && is_sound(sim, back(sim, l)))
		sim_fail(sim, "server %u gives up a sound connection to %u", l->from, l->to);
	sim_say(sim, "%u has no answer from %u, and redials", l->from, l->to);
	sim->check.redials += is_stalled(sim, l);
	net_break(sim, l->from, l->to);
	if (what->both_ways)
		close_accepted(sim, l->to, l->from);
}

static bool hook_connected(void *arg, uint32_t id) { return link_to(arg, id)->open; }

static bool hook_answers(void *arg, uint32_t id)
{
	struct sim *sim = ((struct sim_server *)arg)->sim;
	const struct sim_link *l = link_to(arg, id);
	return sim->servers[id].runs && !l->blocked && !back(sim, l)->blocked;
}

static void hook_restart(void *arg)
{
	struct sim_server *s = arg;
	sim_say(s->sim, "server %u gives up its ensemble, which has no history", s->id);
	s->sim->check.stranded += s->admit.join;
	sim_after(s->sim, &s->restart, 1);
}

static void hook_step(void *arg, const struct node_event *ev)
{
	struct node_event timed = *ev;
	inproc_step(server_now(arg), &timed);
}

struct admit_hooks net_hooks(struct sim_server *s)
{
	return (struct admit_hooks){ s, hook_hello, hook_dial, hook_hang_up, hook_connected,
		hook_answers, hook_restart, hook_step, hook_redial, NULL };
}

void net_server_down(struct sim_server *s)
{
	struct sim *sim = s->sim;
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		if (id == s->id)
			continue;
		link_end(sim, &sim->links[s->id][id]);
		sim->links[s->id][id].wanted = false;
		sim_cancel(sim, &sim->links[s->id][id].dial);
		close_accepted(sim, id, s->id);
	}
	net_flush(s);
}

void net_cut(struct sim *sim, const uint32_t blocked[SIM_SERVERS + 1], bool rejects)
{
	int64_t end_us = rejects ? MS : SILENCE_US;
	bool cuts = false;
	uint64_t mask = 0;
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++) {
			struct sim_link *l = &sim->links[a][b];
			bool was = l->blocked;
			l->blocked = a != b && (blocked[a] >> b & 1);
			l->rejects = l->blocked && rejects;
			mask = a != b ? mask << 1 | l->blocked : mask;
			if (was == l->blocked)
				continue;
			l->calm_us = sim->now_us;
			timeline_mark(sim, timeline_link(a, b), l->blocked, 0);
			sim->trouble_us = sim->now_us > sim->trouble_us ? sim->now_us
									: sim->trouble_us;
			cuts = cuts || l->blocked;
			if (l->blocked) {
				if (l->open)
					sim_after(sim, &l->dial, end_us);
				if (back(sim, l)->open)
					sim_after(sim, &back(sim, l)->dial, end_us);
				continue;
			}
			sim_after(sim, &l->flow, delay_us(sim));
		}
	sim->check.cuts += cuts;
	if (sim->plan.servers == 3)
		sim->check.masks |= UINT64_C(1) << mask;
}

/* ---- between servers and clients ---- */

struct piece {
	struct sim_event event;
	struct sim_conn *conn;
	size_t len; /* 0: the end */
	uint8_t bytes[];
};

static void conn_unref(struct sim_conn *c)
{
	if (--c->refs == 0)
		rt_free(c);
}

static void server_end(struct sim_conn *c)
{
	if (c->there != NULL)
		inproc_forget(c->there);
	c->there = NULL;
	rt_list_remove(&c->link);
	conn_unref(c);
}

static void drop_piece(struct sim_event *event)
{
	conn_unref(((struct piece *)event)->conn);
	rt_free(event);
}

static void run_up(struct sim *sim, struct sim_event *event);

static bool reachable(const struct sim_client *c, const struct sim_server *s)
{
	return !(c->unreachable >> s->id & 1) && s->paused_until_us <= s->sim->now_us;
}

static void post(struct sim_conn *c, int64_t *inout_last_us, struct rt_slice bytes,
	void (*run)(struct sim *, struct sim_event *))
{
	if (c->dead || (c->one_sided && (run == run_up || bytes.len == 0)))
		return;
	struct piece *x = rt_alloc(sizeof *x + bytes.len);
	*x = (struct piece){
		.event = { .run = run, .drop = drop_piece, .of_clients = run == run_up },
		.conn = c,
		.len = bytes.len
	};
	if (bytes.len > 0)
		memcpy(x->bytes, bytes.p, bytes.len);
	c->refs++;
	struct sim *sim = c->server->sim;
	sim_at(sim, &x->event, arrival(sim, sim->now_us, inout_last_us));
}

static void run_up(struct sim *sim, struct sim_event *event)
{
	struct piece *x = (struct piece *)event;
	struct sim_conn *c = x->conn;
	if (server_sleeps(c->server, event))
		return;
	sim_trace(sim, 30, x->len);
	if (c->there != NULL && !c->dead) {
		server_now(c->server);
		struct sim_event *io = &c->server->io[c->there->shard];
		if (x->len == 0 && c->there->conn != NULL)
			grace_sees_close(sim, c);
		if (x->len > 0)
			inproc_send(c->there, rt_slice_of(x->bytes, x->len));
		else
			server_end(c);
		/* input wakes a shard that sleeps until its next sweep */
		if (!sim_is_set(io) || (!io->waits && sim_time_of(io) > sim->now_us + 60))
			sim_after(sim, io, 1 + sim_draw(&sim->turns, 60));
		server_look(c->server);
	}
	conn_unref(c);
	rt_free(x);
}

static void run_down(struct sim *sim, struct sim_event *event)
{
	struct piece *x = (struct piece *)event;
	struct sim_conn *c = x->conn;
	sim_trace(sim, 31, x->len);
	if (c->client != NULL && !c->dead) {
		if (x->len > 0)
			client_received(c, rt_slice_of(x->bytes, x->len));
		else
			client_lost(c);
	}
	conn_unref(c);
	rt_free(x);
}

/* What nobody answers is sent again by the system, each time after twice as long. When it arrives at last, nobody knows
 * the connection any more. */
static void run_again(struct sim *sim, struct sim_event *event)
{
	struct piece *x = (struct piece *)event;
	struct sim_conn *c = x->conn;
	if (c->client != NULL && !reachable(c->client, c->server)) {
		x->len *= 2;
		sim_after(sim, event, (int64_t)x->len * SECOND);
		return;
	}
	if (c->client != NULL)
		client_lost(c);
	drop_piece(event);
}

static void ask_again(struct sim_conn *c)
{
	struct piece *x = rt_alloc(sizeof *x);
	*x = (struct piece){
		.event = { .run = run_again, .drop = drop_piece }, .conn = c, .len = 1
	};
	c->refs++;
	sim_after(c->server->sim, &x->event, SECOND);
}

void net_stall_client(struct sim_conn *c, int64_t requests_us, int64_t replies_us)
{
	int64_t now_us = c->server->sim->now_us;
	if (c->up_us < now_us + requests_us)
		c->up_us = now_us + requests_us;
	/* 0 says that its handshake has not been answered */
	if (c->down_us != 0 && c->down_us < now_us + replies_us)
		c->down_us = now_us + replies_us;
}

void net_silence(struct sim_conn *c)
{
	c->dead = true;
	ask_again(c);
}

/* From a few milliseconds to longer than the session lasts. */
static int64_t draw_handshake_delay_us(const struct sim_client *c)
{
	struct rt_rand *r = &c->sim->faults;
	return sim_draw(r, 2) ? 0 : sim_draw(r, 2 * MS * c->timeout_ms >> sim_draw(r, 8));
}

struct sim_conn *net_connect(struct sim_client *client, uint32_t server)
{
	struct sim *sim = client->sim;
	struct sim_server *s = &sim->servers[server];
	bool dead = !reachable(client, s);
	if ((!s->up || server_is_foreign(s)) && !dead)
		return NULL;
	struct sim_conn *c = rt_alloc(sizeof *c);
	*c = (struct sim_conn){ .server = s, .client = client, .dead = dead, .refs = 1 };
	rt_list_init(&c->link);
	if (dead) {
		ask_again(c);
		return c;
	}
	c->refs = 2;
	if (sim->plan.has_bad_handshakes && !sim->plan.healed) {
		c->up_us = sim->now_us + draw_handshake_delay_us(client);
		c->answer_us = c->up_us + draw_handshake_delay_us(client);
	}
	uint32_t shard = (uint32_t)sim_draw(&sim->load, SIM_SHARDS);
	c->there = client->keys != NULL ? keys_connect(client, server_now(s), shard)
					: inproc_connect(server_now(s), shard);
	rt_list_append(&s->conns, &c->link);
	return c;
}

void net_client_send(struct sim_conn *c, struct rt_slice bytes)
{
	post(c, &c->up_us, bytes, run_up);
	if (!c->closing || c->one_sided)
		return;
	c->up_us += MS; /* time for an answer */
	post(c, &c->up_us, (struct rt_slice){ 0 }, run_up);
	c->one_sided = true;
	if (c->down_us < c->up_us + c->lag_us)
		c->down_us = c->up_us + c->lag_us;
}

void net_close_server_side(struct sim_conn *c, int64_t lag_us)
{
	c->closing = true;
	c->lag_us = lag_us;
}

void net_client_close(struct sim_conn *c)
{
	post(c, &c->up_us, (struct rt_slice){ 0 }, run_up);
	c->client = NULL;
	tap_done(&c->tap);
	conn_unref(c);
}

/* The client's bytes that the server has read since the last time. */
static void note_touch(struct sim_server *s, struct sim_conn *c)
{
	if (c->there == NULL || c->there->to_server_at == c->read)
		return;
	c->read = c->there->to_server_at;
	/* what came before its handshake was answered is no session's */
	if (c->there->conn != NULL && c->client != NULL && c->down_us != 0 && server_in_contact(s))
		check_touch(s->sim, client_session(c->client));
}

/* Sometimes it is the last that the client hears, so that its lease rests on the handshake alone. */
static void delay_answer(struct sim_conn *c)
{
	struct sim *sim = c->server->sim;
	c->down_us = c->answer_us;
	if (c->client != NULL && !sim->plan.healed && sim_draw(&sim->faults, 2)) {
		c->up_us = sim->now_us + 30 * SECOND;
		c->client->unreachable = UINT32_MAX;
	}
}

void net_flush(struct sim_server *s)
{
	rt_list_each (&s->conns, it, next) {
		struct sim_conn *c = rt_list_entry(it, struct sim_conn, link);
		note_touch(s, c);
		if (c->there != NULL && c->there->received.len > 0) {
			if (c->down_us == 0 && c->answer_us > s->sim->now_us)
				delay_answer(c);
			post(c, &c->down_us,
				rt_slice_of(c->there->received.p, c->there->received.len),
				run_down);
			rt_buf_clear(&c->there->received);
		}
		if (c->there == NULL || c->there->conn == NULL) {
			post(c, &c->down_us, (struct rt_slice){ 0 }, run_down);
			server_end(c);
		}
	}
}

/* ---- life ---- */

void net_init(struct sim *sim)
{
	for (uint32_t a = 0; a <= SIM_SERVERS; a++)
		for (uint32_t b = 0; b <= SIM_SERVERS; b++) {
			struct sim_link *l = &sim->links[a][b];
			*l = (struct sim_link){ .from = a,
				.to = b,
				.dial = { .run = run_dial },
				.flow = { .run = run_flow } };
			rt_list_init(&l->stuck);
		}
}

void net_done(struct sim *sim)
{
	for (uint32_t a = 0; a <= SIM_SERVERS; a++)
		for (uint32_t b = 0; b <= SIM_SERVERS; b++)
			drop_stuck(&sim->links[a][b]);
}
