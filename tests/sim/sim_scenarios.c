#include "tests/sim/sim_scenarios.h"

#include <stdcountof.h>
#include <stdio.h>

#include "tests/lib/c/make.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_readiness.h"
#include "tests/sim/sim_script.h"

#define VALUE_BYTES (32U << 10)
#define LOG_VALUES 24U /* more than any server's log retains */

void pass(struct sim *sim, int64_t us) { sim_run_until(sim, sim->now_us + us); }

void pass_before(struct sim *sim, int64_t end_us, const char *awaited)
{
	if (sim->now_us >= end_us)
		sim_fail(sim, "the scenario waits in vain for %s", awaited);
	pass(sim, MS);
}

struct sim_server *await_leader(struct sim *sim)
{
	AWAIT(sim, server_leader(sim) != NULL);
	return server_leader(sim);
}

struct sim_server *start_founders(struct sim *sim)
{
	for (uint32_t id = 1; id <= sim->plan.founders; id++)
		server_start(&sim->servers[id]);
	await_leader(sim);
	pass(sim, 2 * SECOND);
	return await_leader(sim);
}

/* ---- a scripted client, at the leader ---- */

static const uint8_t zeros[VALUE_BYTES];

static struct inproc_client *open_session(struct sim *sim)
{
	struct inproc_client *client = inproc_connect(server_now(await_leader(sim)), 0);
	make_connect(&client->to_server,
		&(struct wire_connect_request){ .passwd = rt_slice_of(zeros, 16) }, true);
	return client;
}

#define SEND(client, op, record, ...)                                                              \
	do {                                                                                       \
		struct rt_buf body;                                                                \
		rt_buf_init(&body, SIZE_MAX);                                                      \
		MAKE(&body, record, __VA_ARGS__);                                                  \
		make_frame(&(client)->to_server, 1, op, make_slice(&body));                        \
		rt_buf_done(&body);                                                                \
	} while (0)

/* Waits until all that was sent is done, and frees the client. */
static void finish_session(struct sim *sim, struct inproc_client *client)
{
	make_frame(&client->to_server, 1, WIRE_OP_CLOSE_SESSION, rt_slice_str(""));
	sim_after(sim, &server_leader(sim)->io[0], 1);
	AWAIT(sim, client->conn == NULL);
	inproc_forget(client);
}

/* ---- bootstrap ---- */

/* Server 1 leads an ensemble of its own, of which nothing is durable. */
static void found_on_stuck_disk(struct sim *sim)
{
	sim->servers[1].paces[SIM_LOG_DIR].until_us = PATIENCE_US;
	server_start(&sim->servers[1]);
	await_leader(sim);
}

static void lose_first_write(struct sim_server *s)
{
	s->broken = true;
	server_crash(s, SIM_POWER);
	s->paces[SIM_LOG_DIR].until_us = 0;
}

static void lost_first_write(struct sim *sim)
{
	found_on_stuck_disk(sim);
	lose_first_write(&sim->servers[1]);
}

static void founder_joins_its_joiner(struct sim *sim)
{
	found_on_stuck_disk(sim);
	server_start(&sim->servers[2]);
	AWAIT(sim, sim->servers[2].up);
	lose_first_write(&sim->servers[1]);
	operator_wipe(&sim->servers[1]);
	server_start(&sim->servers[1]);
	AWAIT(sim, sim->servers[1].admit.join && sim->servers[2].admit.join);
}

/* One server grows into three and is wiped. Its file still names only itself. */
static void grow_and_wipe_founder(struct sim *sim)
{
	struct sim_server *founder = start_founders(sim);
	for (uint32_t id = 2; id <= sim->plan.servers; id++) {
		while ((server_members(sim) >> id & 1) == 0) {
			plan_ask(sim, founder, id, PLAN_VOTES);
			pass(sim, 5 * SECOND);
		}
	}
	server_crash(founder, SIM_KILLED);
	await_leader(sim);
	operator_wipe(founder);
}

static void wiped_founder(struct sim *sim)
{
	grow_and_wipe_founder(sim);
	server_start(&sim->servers[1]);
}

static void second_tree(struct sim *sim)
{
	static const uint32_t blocked[SIM_SERVERS + 1] = { 0, UINT32_MAX, 1U << 1, 1U << 1 };
	struct sim_server *founder = &sim->servers[1];
	grow_and_wipe_founder(sim);
	net_cut(sim, blocked, false);
	server_start(founder);
	AWAIT(sim, founder->has_history && server_is_foreign(founder));
}

/* ---- snapshots ---- */

/* Sends creations of which at most so many succeed. */
static struct inproc_client *send_values(struct sim *sim, uint32_t nodes)
{
	struct inproc_client *client = open_session(sim);
	for (uint32_t i = 0; i < LOG_VALUES; i++) {
		char path[] = { '/', 'B', (char)('a' + i % nodes), '\0' };
		SEND(client, WIRE_OP_CREATE, wire_create_request,
			{ rt_slice_str(path), rt_slice_of(zeros, sizeof zeros), make_open_acl(),
				0 });
	}
	return client;
}

void fill_log(struct sim *sim, uint32_t nodes) { finish_session(sim, send_values(sim, nodes)); }

/* Returns a follower that is down, and will need a snapshot. */
static struct sim_server *leave_follower_behind(struct sim *sim, uint32_t nodes)
{
	struct sim_server *follower =
		&sim->servers[start_founders(sim)->id % sim->plan.servers + 1];
	server_crash(follower, SIM_STOPPED);
	pass(sim, 2 * SECOND);
	fill_log(sim, nodes);
	pass(sim, 10 * SECOND);
	return follower;
}

static void narrow_snapshot(struct sim *sim)
{
	struct sim_server *follower = leave_follower_behind(sim, LOG_VALUES);
	sim->plan.narrow = 1U << follower->id;
	sim->plan.bytes_per_s = 32000;
	sim->plan.slow = UINT32_MAX;
	sim->plan.sync_us = 150 * MS;
	server_start(follower);
	AWAIT(sim, sim->check.chunks > 0);
	fill_log(sim, 1);
	AWAIT(sim, sim->check.installs > 0);
	sim->plan.narrow = 0;
}

/* A follower frees its tree for a snapshot that fails to load, and the leader dies meanwhile. No other can be elected
 * until the follower has its tree back and votes. During the next attempt its power fails. */
static void failed_snapshot(struct sim *sim)
{
	struct sim_server *follower = leave_follower_behind(sim, LOG_VALUES);
	struct sim_server *leader = await_leader(sim);
	follower->bad_loads = 2;
	server_start(follower);
	AWAIT(sim, follower->bad_loads == 1);
	server_crash(leader, SIM_KILLED);
	await_leader(sim);
	if (follower->reloads != 1)
		sim_fail(sim, "server %u votes without a tree", follower->id);
	state_check(node_state(follower->p->node));
	AWAIT(sim, follower->bad_loads == 0);
	server_crash(follower, SIM_POWER);
	server_start(follower);
	AWAIT(sim, sim->check.installs > 0);
}

/* To so long after the world's beginning. */
static void set_clocks(struct sim *sim, int64_t us)
{
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		sim->servers[id].wall_ms = SIM_WALL_MS + (us - sim->now_us) / MS;
}

/* A snapshot that ends with a new leader's empty entry has the time of the last write. If its receiver has seen a later
 * one, its history cannot place the times up to the next entry. */
static void backdated_snapshot(struct sim *sim)
{
	struct sim_server *follower = leave_follower_behind(sim, 1);
	set_clocks(sim, -100 * SECOND);
	finish_session(sim, open_session(sim));
	set_clocks(sim, 100 * SECOND);
	server_hand_over(await_leader(sim));
	pass(sim, 10 * SECOND);
	server_start(follower);
	AWAIT(sim, sim->check.installs > 0);
	set_clocks(sim, 100 * SECOND + 500 * MS);
	finish_session(sim, open_session(sim));
	pass(sim, 1000 * SECOND); /* for questions to its history */
}

/* ---- disks ---- */

static void power_failure(struct sim *sim)
{
	struct sim_server *s = start_founders(sim);
	pass(sim, 5 * SECOND);
	for (int i = 0; i < 20; i++) { /* each may keep what was not synced */
		finish_session(sim, open_session(sim));
		server_crash(s, SIM_POWER);
		server_start(s);
		pass(sim, SECOND);
	}
}

static void full_disk(struct sim *sim)
{
	data_fill(start_founders(sim), SIM_LOW);
	pass(sim, 20 * SECOND);
}

static void slow_leader(struct sim *sim)
{
	sim->plan.slow = 1U << start_founders(sim)->id;
	sim->plan.sync_us = 200 * MS;
}

static void all_slow(struct sim *sim)
{
	sim->plan.slow = UINT32_MAX;
	sim->plan.sync_us = 200 * MS;
	start_founders(sim);
	sim->check.healed_us = sim->now_us;
	pass(sim, 60 * SECOND);
}

static void hung_followers(struct sim *sim)
{
	uint32_t leader = start_founders(sim)->id;
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		struct sim_server *s = &sim->servers[id];
		if (id == leader)
			continue;
		readiness_stall(s, SIM_LOG_DIR, 40 * SECOND);
		readiness_stall(s, SIM_DATA_DIR, 40 * SECOND);
		fill_log(sim, 1);
		pass(sim, 45 * SECOND);
	}
}

/* More than a member with a stalled log is sent. */
static struct inproc_client *send_burst(struct sim *sim)
{
	struct inproc_client *client = send_values(sim, 1);
	sim_after(sim, &server_leader(sim)->io[0], 1);
	return client;
}

/* The last server observes, and clients stay with one server each. */
static void start_with_observer(struct sim *sim)
{
	sim->plan.timeout_ms = 15000; /* long enough for a commit: G3 in sim_progress.c */
	sim->plan.servers = sim->plan.founders + 1;
	start_founders(sim);
	while ((server_members(sim) >> sim->plan.servers & 1) == 0) {
		plan_ask(sim, await_leader(sim), sim->plan.servers, PLAN_OBSERVES);
		pass(sim, 5 * SECOND);
	}
	for (uint32_t i = 0; i < sim->plan.clients; i++) {
		sim->clients[i].only = i % sim->plan.servers + 1;
		client_die(&sim->clients[i]);
		client_begin(&sim->clients[i]);
	}
}

/* With low limits, a state file that hangs soon stops its member's writes. */
static void bad_disks(struct sim *sim)
{
	sim->plan.throttles = sim_draw(&sim->faults, 2);
	sim->plan.founders += (uint32_t)sim_draw(&sim->faults, 3);
	start_with_observer(sim);
	for (int i = 0; i < 3; i++) {
		await_leader(sim);
		inproc_forget(readiness_try_disks(sim, send_burst));
	}
}

/* The observer's, a follower's, and the leader's while the log of its first choice of a successor hangs. */
static void hung_state_files(struct sim *sim)
{
	sim->plan.throttles = true;
	start_with_observer(sim);
	struct sim_server *leader = await_leader(sim);
	struct sim_server *follower = &sim->servers[leader->id == 1 ? 2 : 1];
	readiness_stall(&sim->servers[sim->plan.servers], SIM_DATA_DIR, 30 * SECOND);
	readiness_stall(follower, SIM_DATA_DIR, 30 * SECOND);
	fill_log(sim, 1);
	pass(sim, 50 * SECOND);
	readiness_stall(leader, SIM_DATA_DIR, PATIENCE_US);
	struct inproc_client *client = send_burst(sim);
	AWAIT(sim, leader->readiness.flushing_us < sim->now_us - SECOND);
	readiness_stall(follower, SIM_LOG_DIR, PATIENCE_US);
	pass(sim, PATIENCE_US);
	inproc_forget(client);
}

static void stall_disks(struct sim *sim, int64_t us)
{
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		readiness_stall(&sim->servers[id], SIM_LOG_DIR, us);
}

#define WINDOW_APPENDS 150 /* more than a member with a stalled log is sent */

/* The logs of a follower and of the observer stall, until they apply nothing more. */
static void freeze_two(struct sim *sim, bool then_all)
{
	struct inproc_client *clients[WINDOW_APPENDS];
	uint32_t follower = await_leader(sim)->id % sim->plan.founders + 1;
	readiness_stall(&sim->servers[follower], SIM_LOG_DIR, 20 * SECOND);
	readiness_stall(&sim->servers[sim->plan.servers], SIM_LOG_DIR, 20 * SECOND);
	for (size_t i = 0; i < WINDOW_APPENDS; i++) {
		if (then_all && i == WINDOW_APPENDS - 1)
			stall_disks(sim, 16 * SECOND);
		clients[i] = open_session(sim);
		sim_after(sim, &server_leader(sim)->io[0], 1);
		pass(sim, 5 * MS);
	}
	pass(sim, 30 * SECOND);
	for (size_t i = 0; i < WINDOW_APPENDS; i++)
		inproc_forget(clients[i]);
}

static void saturated_disks(struct sim *sim)
{
	start_with_observer(sim);
	readiness_set_pace(sim, SATURATED_TURN_US);
	for (int i = 0; i < 8; i++)
		finish_session(sim, open_session(sim));
	freeze_two(sim, false);
}

static void all_stall(struct sim *sim)
{
	start_with_observer(sim);
	freeze_two(sim, true);
}

/* ---- workloads ---- */

static void clock_jump(struct sim *sim)
{
	struct sim_server *leader = start_founders(sim);
	struct inproc_client *client = open_session(sim);
	SEND(client, WIRE_OP_CREATE_TTL, wire_create_ttl_request,
		{ rt_slice_str("/T"), rt_slice_str(""), make_open_acl(),
			WIRE_CREATE_MODE_PERSISTENT_WITH_TTL, 8000 });
	finish_session(sim, client);
	leader->wall_ms += 3600000;
}

static void small_member(struct sim *sim)
{
	sim->servers[1].memory.tight = true;
	start_founders(sim);
	fill_log(sim, 1);
	pass(sim, 10 * SECOND);
}

static void recipes(struct sim *sim)
{
	start_founders(sim);
	pass(sim, 40 * SECOND);
}

/* For the seeds that have a keyspace: its clients hardly pause, and one member's are always a little behind. */
static void busy_keys(struct sim *sim)
{
	sim->plan.far = 1U << (start_founders(sim)->id % sim->plan.servers + 1);
	sim->plan.latency_us = 30 * MS;
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (sim->clients[i].kind == CLIENT_KEYS)
			sim->clients[i].pause_us = 10 * MS;
	pass(sim, 10 * SECOND);
}

/* For the seeds that have etcd's keys. All members restart at once, so that only their archives have the past. */
static void archived_keys(struct sim *sim)
{
	start_founders(sim);
	for (uint32_t i = 0; i < sim->plan.clients; i++)
		if (sim->clients[i].kind == CLIENT_KEYS)
			sim->clients[i].pause_us = 50 * MS;
	for (uint32_t round = 0; round < 6 || sim->check.key_pages < 10; round++) {
		if (round == 60)
			sim_fail(sim, "the scenario hardly reads the archive");
		pass(sim, 3 * SECOND);
		for (uint32_t id = 1; id <= sim->plan.servers; id++) {
			uint32_t how = (round + id) % 3;
			server_crash(&sim->servers[id], how == 0   ? SIM_STOPPED
							: how == 1 ? SIM_KILLED
								   : SIM_POWER);
			server_start(&sim->servers[id]);
		}
		readiness_stall(&sim->servers[round % 3 + 1], SIM_DATA_DIR, 2 * SECOND);
	}
}

static void reconfigs(struct sim *sim)
{
	start_founders(sim);
	for (uint32_t i = 0; i < 40; i++) {
		plan_ask(sim, &sim->servers[1 + i % 2], 4, (enum plan_role)(i % 3));
		pass(sim, 500 * MS);
	}
}

/* ---- firewalls and proxies ---- */

struct sim_client *hold_at_follower(struct sim *sim)
{
	struct sim_client *c = &sim->clients[0];
	c->only = start_founders(sim)->id % sim->plan.servers + 1;
	do {
		client_die(c);
		c->kind = CLIENT_HOLDER;
		client_begin(c);
		AWAIT(sim, holder_has_lock(c));
	} while (c->conn->grace_ms != 0);
	sim_after(sim, &c->act, PATIENCE_US);
	c->unreachable = UINT32_MAX;
	/* Its handshake is old by then, and a server that is cut off still answers its next ping. */
	pass(sim, c->timeout_ms * MS + SECOND);
	return c;
}

void await_expiry(struct sim_client *c)
{
	const struct check_session *session = check_session(c->sim, client_session(c));
	AWAIT(c->sim, session->closed != 0);
}

static void rejected_member(struct sim *sim)
{
	struct sim_client *c = hold_at_follower(sim);
	uint32_t blocked[SIM_SERVERS + 1] = { 0 };
	blocked[c->only] = UINT32_MAX;
	net_cut(sim, blocked, true);
	await_expiry(c);
}

static void replaced_member(struct sim *sim)
{
	struct sim_client *c = hold_at_follower(sim);
	server_replace(&sim->servers[c->only]);
	server_start(&sim->servers[c->only]);
	await_expiry(c);
}

/* Replies to old requests trickle in, so the connection seems well for longer than the session lasts. */
static void stalled_holder(struct sim *sim)
{
	struct sim_client *c = hold_at_follower(sim);
	for (int64_t quarters = 1; quarters <= 6; quarters++) {
		net_stall_client(c->conn, 0, quarters * c->timeout_ms * MS / 4);
		holder_read(c);
		pass(sim, 10 * MS);
	}
	net_stall_client(c->conn, PATIENCE_US, PATIENCE_US);
	await_expiry(c);
}

/* A handshake for the client's session, whose answer it never sees. */
static struct inproc_client *send_stray_handshake(
	struct sim_client *c, struct sim_server *s, int32_t timeout_ms)
{
	const struct model_session *x = model_session(&c->sim->check.model, client_session(c));
	struct inproc_client *stray = inproc_connect(server_now(s), 0);
	make_connect(&stray->to_server,
		&(struct wire_connect_request){ .session_id = client_session(c),
			.timeout_ms = timeout_ms,
			.passwd = rt_slice_of(x->passwd, 16) },
		true);
	sim_after(c->sim, &s->io[0], 1);
	return stray;
}

static uint64_t last_index(const struct sim_server *s)
{
	struct node_status st;
	node_status(s->p->node, &st);
	return st.last_index;
}

/* Two handshakes negotiate a longer and then a shorter timeout, and are in the log before either is applied. */
static void shorter_timeout(struct sim *sim)
{
	sim->clients[0].timeout_ms = 20000;
	struct sim_client *c = hold_at_follower(sim);
	struct sim_server *leader = await_leader(sim);
	const struct check_session *x = check_session(sim, client_session(c));
	uint32_t generation = x->generation;
	struct inproc_client *longer = send_stray_handshake(c, leader, 30000);
	for (uint64_t before = last_index(leader); last_index(leader) == before;)
		pass(sim, MS / 100);
	struct inproc_client *shorter = send_stray_handshake(c, leader, 8000);
	AWAIT(sim, x->generation == generation + 2);
	inproc_forget(longer);
	inproc_forget(shorter);
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		if (sim_draw(&sim->faults, 2)) {
			server_crash(&sim->servers[id], SIM_KILLED);
			server_start(&sim->servers[id]);
		}
	await_expiry(c);
	if (x->timeout_ms != 30000)
		sim_fail(sim, "a handshake has shortened the timeout to %d ms", x->timeout_ms);
}

/* A handshake moves the session, and the holder's member goes on answering until it learns of that. */
static void late_handshake(struct sim *sim)
{
	sim->clients[0].timeout_ms = 8000;
	struct sim_client *c = hold_at_follower(sim);
	struct sim_server *leader = await_leader(sim);
	int64_t lag_us = 400 * MS + sim_draw(&sim->faults, 2 * SECOND);
	net_stall(sim, leader->id, c->only, sim->now_us + lag_us);
	struct inproc_client *stray = send_stray_handshake(
		c, &sim->servers[1 + sim_draw(&sim->faults, sim->plan.servers)], c->timeout_ms);
	pass(sim, lag_us - 50 * MS);
	inproc_forget(stray);
	holder_read(c);
	await_expiry(c);
}

/* The same while that member is in contact, but its log hangs. Later, a second handshake or a new leader starts the
 * timeout again, and the member may then be cut off. */
static void missed_move(struct sim *sim)
{
	struct rt_rand *r = &sim->faults;
	sim->clients[0].timeout_ms = sim->plan.timeout_ms = 4000;
	struct sim_client *c = hold_at_follower(sim);
	struct sim_server *other = &sim->servers[c->only % sim->plan.servers + 1];
	readiness_stall(&sim->servers[c->only], SIM_LOG_DIR, 3 * SECOND + sim_draw(r, 9 * SECOND));
	fill_log(sim, 1);
	struct inproc_client *stray = send_stray_handshake(c, other, c->timeout_ms);
	pass(sim, 1400 * MS + sim_draw(r, SECOND));
	if (sim_draw(r, 2)) {
		server_crash(await_leader(sim), SIM_KILLED);
	} else {
		inproc_forget(stray);
		stray = send_stray_handshake(c, other, c->timeout_ms);
	}
	pass(sim, SECOND);
	inproc_forget(stray);
	holder_read(c);
	uint32_t blocked[SIM_SERVERS + 1] = { 0 };
	blocked[c->only] = sim_draw(r, 2) ? UINT32_MAX : 0;
	net_cut(sim, blocked, false);
	await_expiry(c);
}

static void disturb_members(struct sim *sim)
{
	struct rt_rand *r = &sim->faults;
	struct sim_server *s = &sim->servers[1 + sim_draw(r, sim->plan.servers)];
	uint32_t blocked[SIM_SERVERS + 1] = { 0 };
	enum { RESTART, LAG, CUT }; /* or else the cut ends */
	int64_t kind = sim_draw(r, 5);
	if (kind == RESTART) {
		server_crash(s, SIM_KILLED);
		server_start(s);
	} else if (kind == LAG) {
		net_stall(sim, s->id % sim->plan.servers + 1, s->id,
			sim->now_us + sim_draw(r, 4 * SECOND));
	} else {
		blocked[s->id] = kind == CUT ? UINT32_MAX : 0;
		net_cut(sim, blocked, false);
	}
}

/* Clients reconnect all the time, and often lose the network while handshakes of theirs are still under way. */
static void handshakes(struct sim *sim)
{
	struct rt_rand *r = &sim->faults;
	start_founders(sim);
	for (uint32_t i = 0; i < sim->plan.clients; i++) {
		client_die(&sim->clients[i]);
		sim->clients[i].kind = i == 1 ? CLIENT_USER : CLIENT_HOLDER;
		client_begin(&sim->clients[i]);
	}
	for (int i = 0; i < 200; i++) {
		struct sim_client *c = &sim->clients[sim_draw(r, sim->plan.clients)];
		enum { MEMBERS, GRACE, BREAK, REACH }; /* or else nothing */
		int64_t kind = sim_draw(r, 5);
		if (kind == MEMBERS)
			disturb_members(sim);
		else if (kind == GRACE && sim_draw(r, 2))
			grace_fault(sim, c);
		else if (kind == BREAK && c->conn != NULL)
			client_lost(c->conn);
		else if (kind == REACH)
			c->unreachable = 0;
		pass(sim, sim_draw(r, SECOND));
		if (kind == BREAK && sim_draw(r, 2))
			c->unreachable = UINT32_MAX;
	}
	plan_heal(sim);
	pass(sim, 60 * SECOND); /* for the last late handshakes */
}

/* A program stands still for longer than its session lasts, at each moment of taking a lock. So once it wakes up to the
 * reply which says that the lock is its own. */
static void paused_waiter(struct sim *sim)
{
	struct sim_client *c = hold_at_follower(sim);
	c->unreachable = 0;
	bool was_taken = false;
	for (int64_t after_us = 0; !was_taken; after_us += MS / 4) {
		sim_after(sim, &c->act, PATIENCE_US);
		holder_ask_again(c);
		pass(sim, after_us);
		was_taken = holder_has_lock(c);
		client_pause(c, c->timeout_ms * MS * 2);
		sim_after(sim, &c->act, PATIENCE_US);
		pass(sim, c->timeout_ms * MS * 2 + SECOND);
		sim_after(sim, &c->act, 0);
		AWAIT(sim, holder_has_lock(c));
	}
}

/* One direction of a link, and then all. */
static void stalled_links(struct sim *sim)
{
	start_founders(sim);
	net_stall(sim, 1, 2, INT64_MAX);
	AWAIT(sim, !net_has_stall(sim));
	pass(sim, SECOND);
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++)
			net_stall(sim, a, b, INT64_MAX);
}

/* ---- renewals ---- */

#define LEASE_ID 2 /* which the load leaves to expire after the repair */
#define LEASE_US (3 * SECOND)

#define SEND_KEYS(client, op, record, ...)                                                         \
	do {                                                                                       \
		struct rt_buf body;                                                                \
		rt_buf_init(&body, SIZE_MAX);                                                      \
		MAKE(&body, record, { keys_load_space(0), __VA_ARGS__ });                          \
		keys_send(client, op, make_slice(&body));                                          \
		rt_buf_done(&body);                                                                \
	} while (0)

enum { AT_LEADER, AT_FOLLOWER }; /* the two clients, which send only what the script says */

/* Returns the leader. */
static struct sim_server *grant_lease(struct sim *sim)
{
	client_die(&sim->clients[AT_LEADER]);
	client_die(&sim->clients[AT_FOLLOWER]);
	struct sim_server *leader = start_founders(sim);
	for (uint32_t i = AT_LEADER; i <= AT_FOLLOWER; i++) {
		struct sim_client *c = &sim->clients[i];
		c->only = (leader->id - 1 + i) % sim->plan.servers + 1;
		c->kind = CLIENT_KEYS;
		client_begin(c);
		sim_after(sim, &c->act, PATIENCE_US);
		keys_act(c);
	}
	SEND_KEYS(&sim->clients[AT_FOLLOWER], WIRE_OP_PANDO_KEYS_GRANT, keys_grant_request,
		{ .id = LEASE_ID, .ttl_ms = LEASE_US / MS, .note = rt_slice_str("") });
	AWAIT(sim, keys_is_idle(&sim->clients[AT_FOLLOWER]));
	pass(sim, 100 * MS);
	return leader;
}

static void renew(struct sim_client *c)
{
	SEND_KEYS(c, WIRE_OP_PANDO_KEYS_RENEW, keys_lease_request, LEASE_ID);
}

static bool lease_is_alive(struct sim *sim)
{
	return kmodel_lease(&sim->check.model.keys, LEASE_ID, KMODEL_NOW) != NULL;
}

static void await_lease_end(struct sim *sim)
{
	AWAIT(sim, !lease_is_alive(sim));
	pass(sim, SECOND);
	for (uint32_t i = AT_LEADER; i <= AT_FOLLOWER; i++)
		sim_after(sim, &sim->clients[i].act, 1);
}

/* Renewals are answered while a write waits for all disks. One that comes after the expiry's proposal is not. */
static void renewal_in_stall(struct sim *sim)
{
	struct sim_client *c = &sim->clients[AT_FOLLOWER];
	grant_lease(sim);
	stall_disks(sim, 5 * LEASE_US);
	SEND_KEYS(&sim->clients[AT_LEADER], WIRE_OP_PANDO_KEYS_REVOKE, keys_lease_request,
		LEASE_ID + 1);
	for (int i = 0; i < 9; i++) {
		renew(c);
		pass(sim, LEASE_US / 3);
		if (!keys_is_idle(c))
			sim_fail(sim, "a renewal waits for the disks");
	}
	pass(sim, LEASE_US);
	renew(c);
	await_lease_end(sim);
}

/* The others elect a leader at once, long before the old one notices. */
static void renewal_at_old_leader(struct sim *sim)
{
	struct sim_server *leader = grant_lease(sim);
	uint32_t blocked[SIM_SERVERS + 1] = { 0 };
	for (uint32_t id = 1; id <= sim->plan.servers; id++)
		blocked[id] = id == leader->id ? UINT32_MAX : 1U << leader->id;
	net_cut(sim, blocked, true);
	for (; leader->leads != 0; pass(sim, 10 * MS))
		if (keys_is_idle(&sim->clients[AT_LEADER]))
			renew(&sim->clients[AT_LEADER]);
	await_lease_end(sim);
}

/* The new leader has the expiry in its log, and is confirmed sooner than it can commit. */
static void renewal_at_new_leader(struct sim *sim)
{
	struct sim_server *leader = grant_lease(sim);
	sim->plan.slow = UINT32_MAX;
	sim->plan.sync_us = 100 * MS;
	pass(sim, LEASE_US - 300 * MS);
	uint64_t before = last_index(leader);
	AWAIT(sim, last_index(leader) > before);
	pass(sim, 20 * MS);
	server_crash(leader, SIM_KILLED);
	renew(&sim->clients[AT_FOLLOWER]);
	await_lease_end(sim);
}

/* One follower commits a revocation on the fast path, unknown to the leader, which the other one confirms. */
static void renewal_after_revocation(struct sim *sim)
{
	struct sim_server *leader = grant_lease(sim);
	uint32_t follower = sim->clients[AT_FOLLOWER].only;
	uint64_t before = last_index(leader);
	sim->servers[follower].paces[SIM_LOG_DIR].until_us = sim->now_us + 50 * MS;
	sim->servers[follower % sim->plan.servers + 1].paces[SIM_LOG_DIR].until_us =
		sim->now_us + 300 * MS;
	SEND_KEYS(&sim->clients[AT_FOLLOWER], WIRE_OP_PANDO_KEYS_REVOKE, keys_lease_request,
		LEASE_ID);
	AWAIT(sim, last_index(leader) > before);
	net_stall(sim, follower, leader->id, sim->now_us + 300 * MS);
	AWAIT(sim, keys_is_idle(&sim->clients[AT_FOLLOWER]));
	renew(&sim->clients[AT_LEADER]);
	await_lease_end(sim);
}

static const struct sim_scenario scenarios[] = {
	{ "lost-first-write", lost_first_write, 1, 1, 1, SCENARIO_PLAIN },
	{ "founder-joins-its-joiner", founder_joins_its_joiner, 1, 2, 1, SCENARIO_PLAIN },
	{ "wiped-founder", wiped_founder, 1, 3, 1, SCENARIO_PLAIN },
	{ "second-tree", second_tree, 1, 3, 1, SCENARIO_PLAIN },
	{ "narrow-snapshot", narrow_snapshot, 3, 3, 0, SCENARIO_PLAIN },
	{ "failed-snapshot", failed_snapshot, 3, 3, 3, SCENARIO_PLAIN },
	{ "backdated-snapshot", backdated_snapshot, 3, 3, 0, SCENARIO_HISTORY },
	{ "slow-leader", slow_leader, 3, 3, 3, SCENARIO_PLAIN },
	{ "all-slow", all_slow, 3, 3, 1, SCENARIO_PLAIN },
	{ "hung-followers", hung_followers, 3, 3, 6, SCENARIO_PLAIN },
	{ "bad-disks", bad_disks, 3, 6, 6, SCENARIO_PLAIN },
	{ "hung-state-files", hung_state_files, 3, 4, 0, SCENARIO_PLAIN },
	{ "saturated-disks", saturated_disks, 3, 4, 0, SCENARIO_PLAIN },
	{ "all-stall", all_stall, 3, 4, 0, SCENARIO_PLAIN },
	{ "power-failure", power_failure, 1, 1, 0, SCENARIO_PLAIN },
	{ "full-disk", full_disk, 1, 1, 6, SCENARIO_PLAIN },
	{ "clock-jump", clock_jump, 1, 1, 0, SCENARIO_PLAIN },
	{ "small-member", small_member, 3, 3, 1, SCENARIO_PLAIN },
	{ "recipes", recipes, 1, 1, 6, SCENARIO_RECIPES },
	{ "archived-keys", archived_keys, 3, 3, 6, SCENARIO_PLAIN },
	{ "busy-keys", busy_keys, 3, 3, 6, SCENARIO_PLAIN },
	{ "reconfigs", reconfigs, 3, 4, 1, SCENARIO_PLAIN },
	{ "rejected-member", rejected_member, 3, 3, 1, SCENARIO_PLAIN },
	{ "replaced-member", replaced_member, 3, 3, 1, SCENARIO_PLAIN },
	{ "stalled-holder", stalled_holder, 3, 3, 1, SCENARIO_PLAIN },
	{ "shorter-timeout", shorter_timeout, 3, 3, 1, SCENARIO_PLAIN },
	{ "late-handshake", late_handshake, 3, 3, 1, SCENARIO_PLAIN },
	{ "missed-move", missed_move, 5, 5, 1, SCENARIO_PLAIN },
	{ "resynced-holder", resynced_holder, 3, 3, 1, SCENARIO_PLAIN },
	{ "deaf-former-member", deaf_former_member, 3, 3, 0, SCENARIO_PLAIN },
	{ "lost-answers", lost_answers, 3, 3, 0, SCENARIO_PLAIN },
	{ "late-restart", late_restart, 3, 3, 0, SCENARIO_PLAIN },
	{ "rebooted-host", rebooted_host, 3, 3, 0, SCENARIO_PLAIN },
	{ "orderly-restart", orderly_restart, 3, 3, 0, SCENARIO_PLAIN },
	{ "handshakes", handshakes, 3, 3, 6, SCENARIO_PLAIN },
	{ "paused-waiter", paused_waiter, 3, 3, 1, SCENARIO_PLAIN },
	{ "renewal-in-stall", renewal_in_stall, 3, 3, 2, SCENARIO_KEYS },
	{ "renewal-at-old-leader", renewal_at_old_leader, 3, 3, 2, SCENARIO_KEYS },
	{ "renewal-at-new-leader", renewal_at_new_leader, 3, 3, 2, SCENARIO_KEYS },
	{ "renewal-after-revocation", renewal_after_revocation, 3, 3, 2, SCENARIO_KEYS },
	{ "stalled-links", stalled_links, 3, 3, 1, SCENARIO_PLAIN },
};
#define SCENARIOS countof(scenarios)

const struct sim_scenario *scenario_find(const char *name)
{
	for (size_t i = 0; i < SCENARIOS; i++)
		if (strcmp(scenarios[i].name, name) == 0)
			return &scenarios[i];
	(void)fputs("sim: unknown scenario; choose one of these:\n", stderr);
	for (size_t i = 0; i < SCENARIOS; i++)
		(void)fprintf(stderr, "  %s\n", scenarios[i].name);
	return NULL;
}

bool scenario_has_small_window(const struct sim *sim)
{
	const struct sim_scenario *s = sim->part->scenario;
	return s != NULL &&
	       (s->play == saturated_disks || s->play == all_stall || s->play == missed_move);
}

bool scenario_has_keys(const struct sim *sim)
{
	return sim->part->scenario != NULL && sim->part->scenario->workload == SCENARIO_KEYS;
}

void scenario_plan(struct sim *sim)
{
	const struct sim_scenario *s = sim->part->scenario;
	sim->plan = (struct sim_plan){ .founders = s->founders,
		.servers = s->servers,
		.clients = s->clients,
		.timeout_ms = 8000,
		.has_bad_handshakes = s->play == handshakes,
		.delay_us = MS,
		.disk_us = MS };
	sim->ops = (struct sim_operator){ .careless = true, .autocreate = true, .wait_ms = 3000 };
}
