#include "tests/sim/table_world.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "schema/runtime/rt_mem.h"
#include "tests/sim/sim_leaks.h"

#define SESSION_MS 10000
#define REQUESTS_MAX 500 /* of a client in one case: with more, it retries without a pause */

struct world world;
static struct pando_reply *admin_reply;

void world_fail(const char *file, int line, const char *what)
{
	printf("%s: failed at %lld ms: %s:%d: %s\n", world.name, (long long)world_now_ms(), file,
		line, what);
	fflush(stdout);
	_Exit(1);
}

/* --- what sim_loop.c needs of the simulator --------------------------------------------------- */

int64_t sim_draw(struct rt_rand *r, int64_t below)
{
	return (int64_t)rt_rand_below(r, (uint64_t)below);
}

/* Every client has a turn in every step. */
void sim_after(struct sim *sim, struct sim_event *event, int64_t delay_us) {}

struct sim_conn *tap_connect(struct sim_client *c, uint32_t server)
{
	struct world_client *client = &world.clients[c->id];
	leaks_may_refuse = false; /* the network and the server cannot do without memory */
	/* This network has one connection for each client. */
	if (client->refused || client->conn.there != NULL)
		return NULL;
	client->conn = (struct sim_conn){ .client = c, .there = inproc_connect(world.server, 0) };
	client->greeted = false;
	return &client->conn;
}

void tap_send(struct sim_conn *conn, struct rt_slice bytes)
{
	leaks_may_refuse = false;
	rt_buf_slice(&world.clients[conn->client->id].out, bytes);
}

/* What has been sent still arrives. */
void net_client_close(struct sim_conn *conn)
{
	struct rt_buf *out = &world.clients[conn->client->id].out;
	leaks_may_refuse = false;
	if (out->len > 0)
		inproc_send(conn->there, rt_slice_of(out->p, out->len));
	inproc_settle(world.server);
	inproc_forget(conn->there);
	conn->there = NULL;
	rt_buf_clear(out);
}

/* --- the network ------------------------------------------------------------------------------ */

void world_disconnect(unsigned id)
{
	struct inproc_client *link = world.clients[id].conn.there;
	if (link == NULL)
		return;
	inproc_hang_up(link);
	rt_buf_clear(&link->received);
	rt_buf_clear(&world.clients[id].out);
}

static bool pass_request(unsigned id)
{
	struct world_client *client = &world.clients[id];
	struct rt_buf *out = &client->out;
	if (out->len == 0 || client->requests >= client->stall_at)
		return false;
	bool counts = client->greeted && (int32_t)rt_load32(out->p + 4) != WIRE_XID_PING;
	bool hooked = counts && id == SUBJECT && world.on_request != NULL;
	if (hooked)
		world.on_request(false);
	if (out->len == 0 || client->requests >= client->stall_at)
		return true;
	if (!client->greeted && world.plain && id != ADMIN)
		rt_store32(out->p + 4, 0); /* the protocol's version */
	client->greeted = true;
	client->requests += counts;
	EXPECT(id == ADMIN || client->requests < REQUESTS_MAX);
	size_t bytes = 4 + (size_t)rt_load32(out->p);
	inproc_send(client->conn.there, rt_slice_of(out->p, bytes));
	rt_buf_drop(out, bytes);
	inproc_settle(world.server);
	if (hooked)
		world.on_request(true);
	return true;
}

/* Whether anything happened. */
static bool step(unsigned id)
{
	struct world_client *client = &world.clients[id];
	struct sim_client *c = &world.sim->clients[id];
	struct inproc_client *link = client->conn.there;
	if (client->handle == NULL || pando_state(client->handle) == PANDO_STATE_CLOSED)
		return false;
	bool received = link != NULL && link->received.len > 0;
	if (received) {
		slots_arrived(&client->conn, rt_slice_of(link->received.p, link->received.len));
		rt_buf_clear(&link->received);
	}
	if (link != NULL && link->conn == NULL)
		slots_ended(&client->conn);
	loop_enter(c);
	leaks_may_refuse = id == SUBJECT;
	(void)pando_process(client->handle);
	leaks_may_refuse = false;
	return pass_request(id) || received || pando_timeout(client->handle) == 0;
}

void world_settle(void)
{
	for (bool busy = true; busy;) {
		busy = false;
		for (unsigned id = 0; id < WORLD_CLIENTS; id++)
			busy |= step(id);
	}
}

void world_run(int64_t ms)
{
	world_settle();
	for (; ms > 0; ms -= WORLD_TICK_MS) {
		world.sim->now_us += WORLD_TICK_MS * MS;
		inproc_advance(world.server, WORLD_TICK_MS);
		inproc_settle(world.server);
		world_settle();
	}
}

struct pando *world_client(unsigned id)
{
	struct world_client *client = &world.clients[id];
	loop_enter(&world.sim->clients[id]);
	if (client->handle != NULL)
		return client->handle;
	EXPECT(pando_new("server", &client->handle) == PANDO_OK);
	struct pando *c = pando_ref(client->handle);
	EXPECT(pando_set_session_timeout(c, SESSION_MS) == PANDO_OK && pando_start(c) == PANDO_OK);
	if (id != SUBJECT)
		EXPECT(pando_add_auth_async(c, "digest", "super:x", 7, 0, NULL, NULL) == PANDO_OK);
	while (step(id))
		;
	EXPECT(pando_state(c) == PANDO_STATE_CONNECTED);
	return c;
}

void world_begin(bool plain, const char *name, ...)
{
	world = (struct world){ .plain = plain, .blocks = leaks_live_blocks() };
	int len = snprintf(world.name, sizeof world.name, "%s: ", plain ? "plain" : "pandod");
	va_list arguments;
	va_start(arguments, name);
	vsnprintf(world.name + len, sizeof world.name - (size_t)len, name, arguments);
	va_end(arguments);
	world.sim = rt_calloc(1, sizeof *world.sim);
	rt_rand_seed(&world.sim->load, 1);
	loop_random(&world.sim->load);
	world.server = inproc_new(&(struct inproc_config){ .history_bytes = 1 << 16 });
	for (unsigned id = 0; id < WORLD_CLIENTS; id++) {
		struct sim_client *c = &world.sim->clients[id];
		*c = (struct sim_client){ .sim = world.sim, .id = id, .name = id, .clock_ms = 1 };
		rt_buf_init(&world.clients[id].out, 1u << 20);
		world.clients[id].stall_at = UINT_MAX;
	}
}

void world_end(void)
{
	for (unsigned id = 0; id < WORLD_CLIENTS; id++) {
		pando_close(world.clients[id].handle);
		pando_unref(world.clients[id].handle);
		rt_buf_done(&world.clients[id].out);
	}
	pando_reply_free(admin_reply);
	admin_reply = NULL;
	inproc_free(world.server);
	EXPECT(leaks_live_blocks() <= world.blocks + 1); /* world.sim */
	rt_free(world.sim);
}

/* --- the administrator ------------------------------------------------------------------------ */

void admin_done(struct pando *c, const struct pando_reply *reply, void *arg)
{
	admin_reply = pando_reply_copy(reply);
}

const struct pando_reply *admin_wait(int accepted)
{
	EXPECT(accepted == PANDO_OK);
	pando_reply_free(admin_reply);
	admin_reply = NULL;
	while (admin_reply == NULL)
		EXPECT(step(ADMIN));
	return admin_reply;
}

bool admin_exists(const char *path) { return ADMIN_CALL(exists, path, NULL)->result == PANDO_OK; }

bool admin_has(const char *path, const char *text)
{
	const struct pando_reply *node = ADMIN_CALL(get, path, NULL);
	return node->data != NULL && rt_slice_is(rt_slice_of(node->data, node->data_len), text);
}

void admin_put(const char *path, const char *text)
{
	const struct pando_node node = { .data = text, .data_len = strlen(text) };
	if (!admin_has(path, text) &&
		ADMIN_CALL(create_with_parents, path, &node, NULL)->result != PANDO_OK)
		EXPECT(ADMIN_CALL(set, path, text, strlen(text), PANDO_ANY_VERSION)->result ==
			PANDO_OK);
}

void admin_delete(const char *path)
{
	int result = ADMIN_CALL(delete_recursive, path, 0)->result;
	EXPECT(result == PANDO_OK || result == PANDO_NO_NODE);
}

void admin_allow(const char *path, int perms)
{
	const struct pando_acl acl[] = { { perms, "world", "anyone" }, { 0 } };
	EXPECT(ADMIN_CALL(set_acl, path, acl, PANDO_ANY_VERSION)->result == PANDO_OK);
}

void admin_expire(unsigned id)
{
	int64_t session_id = pando_session_id(world.clients[id].handle);
	world_disconnect(id);
	if (session_id != 0)
		EXPECT(ADMIN_CALL(terminate_session, session_id, true)->result == PANDO_OK);
}

void admin_read_tree(const char *root, struct world_tree *ret)
{
	ret->count = admin_exists(root);
	snprintf(ret->nodes[0].path, sizeof ret->nodes[0].path, "%s", root);
	for (size_t i = 0; i < ret->count; i++) {
		struct world_node *node = &ret->nodes[i];
		const struct pando_reply *reply = ADMIN_CALL(get, node->path, NULL);
		EXPECT(reply->result == PANDO_OK && reply->data_len < sizeof node->data);
		memcpy(node->data, reply->data != NULL ? reply->data : "", reply->data_len + 1);
		node->data_len = reply->data_len;
		node->owner = reply->stat->ephemeral_owner;
		if (reply->stat->num_children > 0)
			reply = ADMIN_CALL(children, node->path, NULL);
		for (size_t k = 0; k < reply->names_count; k++) {
			char path[sizeof node->path];
			int len = snprintf(path, sizeof path, "%s/%s", node->path, reply->names[k]);
			EXPECT(len < (int)sizeof path && ret->count < WORLD_NODES);
			memcpy(ret->nodes[ret->count++].path, path, (size_t)len + 1);
		}
	}
}

size_t admin_count_owned(const char *root, int64_t session_id)
{
	struct world_tree tree;
	size_t count = 0;
	admin_read_tree(root, &tree);
	for (size_t i = 0; i < tree.count; i++)
		count += session_id != 0 && tree.nodes[i].owner == session_id;
	return count;
}
