/* Clients on the wire protocol, as a stock one speaks it: several requests on their way, pings, another server when
 * one is silent, the same session there. They share a few registers, and have ephemeral nodes of their own. The tap
 * checks what each reply says (sim_tap.h); order, freshness and watches are checked here. */
#include "tests/sim/sim.h"

#include <stdio.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_accounts.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_load.h"
#include "tests/sim/sim_queries.h"
#include "tests/sim/sim_recipes.h"
#include "tests/sim/sim_roles.h"

static struct rt_slice path_of(char *buf, size_t room, uint32_t path)
{
	snprintf(buf, room, "/k%u", path);
	return rt_slice_str(buf);
}

/* ---- sending ---- */

static void send_frame(struct sim_client *c, int32_t xid, int32_t op, struct rt_slice body)
{
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	make_frame(&b, xid, op, body);
	tap_send(c->conn, make_slice(&b));
	rt_buf_done(&b);
	c->sent_us = c->sim->now_us;
}

/* Sends the body and empties it. */
static void request(struct sim_client *c, struct client_op o, struct rt_buf *body)
{
	ASSERT(c->op_count < CLIENT_OPS);
	o.xid = ++c->xid;
	o.floor = c->sim->check.told;
	c->ops[(c->op_first + c->op_count++) % CLIENT_OPS] = o;
	send_frame(c, o.xid, o.op, make_slice(body));
	rt_buf_clear(body);
}

/* Stock clients use both forms of these operations: with and without a Stat in the reply. */
static int32_t draw_opcode(struct sim_client *c, int32_t op)
{
	if ((op != WIRE_OP_CREATE && op != WIRE_OP_GET_CHILDREN) || sim_draw(&c->sim->load, 2))
		return op;
	return op == WIRE_OP_CREATE ? WIRE_OP_CREATE2 : WIRE_OP_GET_CHILDREN2;
}

static void send_policy(struct sim_client *c)
{
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	request(c, (struct client_op){ .op = roles_draw_write(c, &b) }, &b);
	rt_buf_done(&b);
}

static void log_in(struct sim_client *c, const char *scheme, struct rt_slice credential)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	MAKE(&b, wire_auth_packet, { 0, rt_slice_str(scheme), credential });
	send_frame(c, WIRE_XID_AUTH, WIRE_OP_AUTH, make_slice(&b));
	rt_buf_done(&b);
}

static void send_some_request(struct sim_client *c)
{
	struct load_request q;
	struct rt_buf b;
	if (roles_is_admin(c) && sim_draw(&c->sim->load, 4) == 0) {
		send_policy(c);
		return;
	}
	rt_buf_init(&b, 1 << 20);
	int32_t op = terminate_draw(c, &b) ? WIRE_OP_PANDO_TERMINATE_SESSION : accounts_draw_write(c, &b);
	if (op != 0) {
		request(c, (struct client_op){ .op = op }, &b);
		rt_buf_done(&b);
		return;
	}
	struct client_op query;
	if (queries_draw(c, &query, &b)) {
		request(c, query, &b);
		rt_buf_done(&b);
		return;
	}
	load_draw(c, &q);
	struct client_op o = { .path = q.key, .number = q.number, .is_read = q.is_read };
	o.op = q.ops[0].ttl_ms > 0  ? WIRE_OP_CREATE_TTL
	       : q.ops[0].container ? WIRE_OP_CREATE_CONTAINER
				    : draw_opcode(c, q.op);
	o.watch = q.op == WIRE_OP_GET_DATA && sim_draw(&c->sim->load, 2);
	if (q.fresh && c->op_count + 1 < CLIENT_OPS) {
		MAKE(&b, wire_sync_request, { rt_slice_str(q.ops[0].path) });
		request(c, (struct client_op){ .op = WIRE_OP_SYNC }, &b);
	}
	for (uint32_t i = 0; i < q.count; i++) {
		if (q.op == WIRE_OP_MULTI)
			MAKE(&b, wire_multi_header,
				{ .type = draw_opcode(c, q.ops[i].op), .err = -1 });
		load_encode(&b, &q.ops[i], o.watch);
	}
	if (q.op == WIRE_OP_MULTI)
		MAKE(&b, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	request(c, o, &b);
	rt_buf_done(&b);
}

static void send_burst(struct sim_client *c)
{
	for (uint32_t left = load_draw_burst(c); left > 0 && c->op_count < CLIENT_OPS; left--) {
		send_some_request(c);
		if (left % 4 == 0)
			send_frame(c, WIRE_XID_PING, WIRE_OP_PING, rt_slice_str(""));
	}
}

/* ---- connections ---- */

static void hang_up(struct sim_client *c)
{
	if (c->conn != NULL)
		net_client_close(c->conn);
	c->conn = NULL;
	c->phase = CLIENT_AWAY;
	c->op_count = 0; /* nobody will ever say what became of them */
	memset(c->armed, 0, sizeof c->armed);
	rt_buf_clear(&c->in);
}

static void connect_somewhere(struct sim_client *c)
{
	struct sim *sim = c->sim;
	uint32_t server = c->only != 0 ? c->only
				       : 1 + (uint32_t)sim_draw(&sim->load, sim->plan.servers);
	c->conn = tap_connect(c, server);
	if (c->conn == NULL)
		return;
	c->phase = CLIENT_CONNECTING;
	c->since_us = c->heard_us = c->sent_us = sim->now_us;
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	struct wire_connect_request q = { .last_zxid_seen = c->zxid,
		.timeout_ms = c->timeout_ms,
		.session_id = c->session_id,
		.passwd = rt_slice_of(c->passwd, 16) };
	make_connect(&b, &q, true);
	tap_send(c->conn, make_slice(&b));
	rt_buf_done(&b);
}

static void run_act(struct sim *sim, struct sim_event *event)
{
	struct sim_client *c =
		(struct sim_client *)(void *)((char *)event - offsetof(struct sim_client, act));
	int64_t timeout_us = c->timeout_ms * MS, silent_us = sim->now_us - c->heard_us;
	if (c->phase == CLIENT_DEAD)
		return;
	sim_trace(sim, 40 + c->phase, c->id);
	if (c->user != NULL)
		user_act(c);
	else if (c->holder != NULL)
		holder_act(c);
	else if (c->keys != NULL)
		keys_act(c);
	else if (c->phase == CLIENT_AWAY)
		connect_somewhere(c);
	else if (c->phase == CLIENT_CONNECTING && sim->now_us - c->since_us > timeout_us / 3)
		hang_up(c);
	else if (c->phase == CLIENT_OPEN && silent_us > timeout_us * 2 / 3)
		hang_up(c);
	else if (c->phase == CLIENT_OPEN && sim->now_us - c->sent_us > timeout_us / 3)
		send_frame(c, WIRE_XID_PING, WIRE_OP_PING, rt_slice_str(""));
	else if (c->phase == CLIENT_OPEN && c->op_count < CLIENT_OPS && c->pause_us > 0 &&
		 progress_admits_request(c))
		send_burst(c);
	int64_t pause_us = c->pause_us > 0 ? c->pause_us : timeout_us / 10;
	sim_after(sim, &c->act, 1 + sim_draw(&sim->load, pause_us));
}

/* ---- what comes ---- */

static void opened(struct sim_client *c, struct rt_slice frame)
{
	struct sim *sim = c->sim;
	struct rt_reader r = rt_reader_of(frame.p, frame.len);
	struct wire_connect_response a;
	if (wire_connect_response_decode(&r, &a) != 0 || a.passwd.len != 16)
		sim_fail(sim, "client %u: an answer to its handshake that is none", c->id);
	if (a.session_id == 0) {
		const struct check_session *x = check_session(sim, c->session_id);
		if (c->session_id == 0 || x == NULL ||
			(x->closed == 0 && model_session(&sim->check.model, x->id)->terminated == 0))
			sim_fail(sim,
				"client %u is told that session %llx has expired, which lives",
				c->id, (unsigned long long)c->session_id);
		c->session_id = 0;
		c->zxid = c->floor = 0;
		hang_up(c);
		return;
	}
	if (c->session_id != 0 && c->session_id != a.session_id)
		sim_fail(sim, "client %u is given another session", c->id);
	c->session_id = a.session_id;
	memcpy(c->passwd, a.passwd.p, 16);
	c->phase = CLIENT_OPEN;
	if (roles_is_admin(c) || terminate_is_admin(c))
		log_in(c, "digest", rt_slice_str("super:x"));
	struct rt_slice token = accounts_draw_login(c);
	if (token.p != NULL)
		log_in(c, ACCOUNT_TOKEN_USER, token);
	sim_say(sim, "client %u has session %llx at server %u", c->id,
		(unsigned long long)c->session_id, c->conn->server->id);
}

static void event(struct sim_client *c, struct rt_reader *r)
{
	struct wire_watcher_event e;
	char name[32];
	if (wire_watcher_event_decode(r, &e) != 0)
		sim_fail(c->sim, "client %u: an event that is none", c->id);
	for (uint32_t i = 0; i < SIM_PATHS; i++)
		if (rt_slice_eq(e.path, path_of(name, sizeof name, i))) {
			if (c->armed[i] == 0)
				sim_fail(c->sim,
					"client %u: an event for /k%u, which it does not watch",
					c->id, i);
			if (check_changed(c->sim, i, c->armed[i]) == INT64_MAX)
				sim_fail(c->sim,
					"client %u: an event for /k%u, which has not changed",
					c->id, i);
			c->armed[i] = 0;
			c->sim->check.told_events++;
			return;
		}
	sim_fail(c->sim, "client %u: an event for %.*s, which nobody watches", c->id,
		(int)e.path.len, (const char *)e.path.p);
}

/* Whoever is told of a zxid has had all events up to it. */
static void check_armed(struct sim_client *c, int64_t zxid)
{
	for (uint32_t i = 0; i < SIM_PATHS; i++)
		if (c->armed[i] != 0 && check_changed(c->sim, i, c->armed[i]) <= zxid)
			sim_fail(c->sim,
				"client %u is told of %lld, but not of the change of /k%u at %lld, which it "
				"has watched since %lld",
				c->id, (long long)zxid, i,
				(long long)check_changed(c->sim, i, c->armed[i]),
				(long long)c->armed[i]);
}

static void check_read(struct sim_client *c, const struct client_op *o, int64_t zxid, int32_t err)
{
	if (zxid < c->floor)
		sim_fail(c->sim, "client %u reads as of %lld, after a sync that stands for %lld",
			c->id, (long long)zxid, (long long)c->floor);
	if (err == ZK_OK && o->watch && c->armed[o->path] == 0)
		c->armed[o->path] = zxid;
	c->sim->check.reads++;
}

static void check_write(struct sim_client *c, const struct client_op *o, int64_t zxid)
{
	if (zxid <= o->floor)
		sim_fail(c->sim,
			"client %u: its write %d is answered with %lld, but somebody was told of %lld before it",
			c->id, o->xid, (long long)zxid, (long long)o->floor);
	c->sim->check.writes++;
}

static void check_refusal(struct sim_client *c, const struct client_op *o)
{
	if (check_was_written(c->sim, c->name, o->number))
		sim_fail(c->sim, "client %u: its write %d was applied, and refused", c->id, o->xid);
	check_answered(c->sim, c->name, o->number); /* nor may it be later */
}

static void reply(struct sim_client *c, const struct wire_reply_header *h, struct rt_reader *r)
{
	struct sim *sim = c->sim;
	if (h->xid == WIRE_XID_NOTIFICATION) {
		event(c, r);
		return;
	}
	if (h->xid == WIRE_XID_AUTH)
		return;
	if (h->zxid < c->zxid)
		sim_fail(sim, "client %u is told of %lld after %lld", c->id, (long long)h->zxid,
			(long long)c->zxid);
	c->zxid = h->zxid;
	check_armed(c, h->zxid);
	if (h->zxid > sim->check.told)
		sim->check.told = h->zxid;
	if (h->xid == WIRE_XID_PING)
		return;
	struct client_op *o = &c->ops[c->op_first % CLIENT_OPS];
	if (c->op_count == 0 || o->xid != h->xid)
		sim_fail(sim, "client %u: the answer to request %d comes out of its turn", c->id,
			h->xid);
	c->op_first++;
	c->op_count--;
	c->answered++;
	if (h->err == ZK_SESSION_MOVED || h->err == ZK_SESSION_EXPIRED)
		return; /* the connection ends */
	if (o->is_read) {
		check_read(c, o, h->zxid, h->err);
	} else if (o->op == WIRE_OP_SYNC) {
		c->floor = o->floor > c->floor ? o->floor : c->floor;
		sim->check.syncs++;
	} else if (h->err == ZK_SYSTEM_ERROR) {
		check_refusal(c, o);
	} else if (h->err != ZK_UNIMPLEMENTED) { /* the tap allows it below feature version 6 */
		check_write(c, o, h->zxid);
	}
}

static void frame(struct sim_client *c, struct rt_slice frame)
{
	struct rt_reader r = rt_reader_of(frame.p, frame.len);
	struct wire_reply_header h;
	if (c->phase == CLIENT_CONNECTING) {
		opened(c, frame);
		return;
	}
	if (wire_reply_header_decode(&r, &h) != 0)
		sim_fail(c->sim, "client %u: a reply that is none", c->id);
	reply(c, &h, &r);
}

void client_pause(struct sim_client *c, int64_t for_us)
{
	c->asleep_us = c->sim->now_us + for_us;
	sim_at(c->sim, &c->act, c->asleep_us);
	if (sim_is_set(&c->due))
		sim_at(c->sim, &c->due, c->asleep_us);
}

static void wake_library(struct sim_client *c)
{
	if (c->user != NULL)
		user_wake(c);
	else
		holder_wake(c);
}

void client_received(struct sim_conn *conn, struct rt_slice bytes)
{
	struct sim_client *c = conn->client;
	if (c->keys != NULL) {
		keys_received(c, bytes);
		return;
	}
	tap_received(conn, bytes);
	if (c->user != NULL || c->holder != NULL) {
		slots_arrived(conn, bytes);
		wake_library(c);
		return;
	}
	c->heard_us = c->sim->now_us;
	rt_buf_slice(&c->in, bytes);
	size_t at = 0;
	while (c->conn != NULL && c->in.len - at >= 4 &&
		c->in.len - at - 4 >= rt_load32(c->in.p + at)) {
		uint32_t n = rt_load32(c->in.p + at);
		frame(c, rt_slice_of(c->in.p + at + 4, n));
		at += 4 + (size_t)n;
	}
	if (c->conn != NULL)
		rt_buf_drop(&c->in, at);
}

void client_lost(struct sim_conn *conn)
{
	struct sim_client *c = conn->client;
	if (c->user != NULL || c->holder != NULL) {
		slots_ended(conn);
		wake_library(c);
	} else if (c->keys != NULL) {
		keys_lost(c);
	} else {
		hang_up(c);
	}
}

int64_t client_session(const struct sim_client *c)
{
	return c->user != NULL     ? user_session(c)
	       : c->holder != NULL ? holder_session(c)
				   : c->session_id;
}

/* ---- life ---- */

void client_begin(struct sim_client *c)
{
	struct sim *sim = c->sim;
	hang_up(c);
	c->asleep_us = c->next_request_us = 0;
	c->session_id = 0;
	memset(c->passwd, 0, sizeof c->passwd);
	c->zxid = c->floor = 0;
	c->writes = 0;
	c->name = check_name(sim);
	if (c->kind == CLIENT_USER)
		user_begin(c);
	else if (c->kind == CLIENT_HOLDER)
		holder_begin(c);
	else if (c->kind == CLIENT_KEYS)
		keys_begin(c);
	sim_after(sim, &c->act, 1 + sim_draw(&sim->load, 100 * MS));
}

void client_die(struct sim_client *c)
{
	sim_say(c->sim, "client %u dies", c->id);
	user_end(c);
	holder_end(c);
	keys_end(c);
	c->session_id = 0;
	hang_up(c);
	c->phase = CLIENT_DEAD;
	sim_cancel(c->sim, &c->act);
}

void client_init(struct sim *sim, uint32_t id)
{
	struct sim_client *c = &sim->clients[id];
	struct rt_rand *r = &sim->load;
	*c = (struct sim_client){ .sim = sim, .id = id, .phase = CLIENT_AWAY, .act.run = run_act };
	bool is_admin = roles_is_admin(c) || terminate_is_admin(c);
	c->kind = is_admin ? CLIENT_STOCK : (enum client_kind)sim_draw(r, 3);
	if (!is_admin && recipes_are_used_by(c) && sim_draw(r, 3) != 0)
		c->kind = CLIENT_HOLDER;
	else if (!is_admin && keys_are_used_by(c))
		c->kind = CLIENT_KEYS;
	c->only = sim_draw(r, 4) == 0 ? 1 + (uint32_t)sim_draw(r, sim->plan.founders) : 0;
	c->clock_ms = 1 + sim_draw(r, 1000000);
	c->ppm = sim_draw_ppm(r);
	c->timeout_ms = sim->plan.timeout_ms + (int32_t)sim_draw(r, 6000);
	c->pause_us = sim_draw(r, 2) ? sim_draw(r, 100 * MS) : 0;
	c->pause_us += 1 + sim_draw(r, SECOND);
	rt_buf_init(&c->in, 64u << 20);
	client_begin(c);
}

void client_done(struct sim_client *c)
{
	user_end(c);
	holder_end(c);
	keys_end(c);
	hang_up(c);
	rt_buf_done(&c->in);
}
