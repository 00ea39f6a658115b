/* The clients' workload; see sim_load.h. It looks at the model to choose versions and names, so that conditional writes
 * both succeed and narrowly fail. */
#include "tests/sim/sim_load.h"

#include <stdio.h>

#include "schema/runtime/rt_acl.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_recorder.h"

#define FIRST_PARENT 4u
#define FIRST_QUEUE 6u

static uint32_t draw(struct sim_client *c, uint32_t below)
{
	return (uint32_t)sim_draw(&c->sim->load, below);
}

static const struct mtree_state *newest(const struct sim_client *c, const char *path)
{
	return mtree_get(&c->sim->check.model.tree, rt_slice_str(path), MTREE_NOW);
}

/* Any, the current one, a stale one, or the one that a write on its way may bring about. */
static int32_t draw_version(struct sim_client *c, const char *path)
{
	const struct mtree_state *node = newest(c, path);
	int32_t current = node != NULL ? node->stat.version : 0;
	uint32_t what = draw(c, 10);
	return what < 4 ? -1 : what < 7 ? current : what < 9 ? current - 1 : current + 1;
}

/* The child of a register: its only one, or one of the newest in its sequence. */
static void draw_child(struct sim_client *c, uint32_t key, struct load_op *o)
{
	snprintf(o->path, sizeof o->path, "/k%u", key);
	const struct mtree_state *parent = newest(c, o->path);
	int32_t created = parent != NULL ? parent->next_sequence : 0;
	int32_t back = 1 + (int32_t)draw(c, 3);
	if (key < FIRST_QUEUE)
		snprintf(o->path, sizeof o->path, "/k%u/c", key);
	else
		snprintf(o->path, sizeof o->path, "/k%u/s%010d", key,
			created > back ? created - back : 0);
}

/* Appends a write to that register, or near it. */
static void add_write(struct sim_client *c, uint32_t key, struct load_request *q)
{
	struct load_op *o = &q->ops[q->count++];
	uint32_t what = draw(c, 24);
	uint32_t parent = FIRST_PARENT + key % (SIM_PATHS - FIRST_PARENT);
	snprintf(o->path, sizeof o->path, "/k%u", key);
	if (what < 10) {
		o->op = WIRE_OP_SET_DATA;
	} else if (what < 14) {
		o->op = WIRE_OP_CREATE;
		o->ephemeral = draw(c, 8) == 0;
	} else if (what < 16) {
		o->op = WIRE_OP_DELETE;
	} else if (what < 18) {
		o->op = WIRE_OP_CREATE;
		o->ephemeral = true;
		snprintf(o->path, sizeof o->path, "/e%u.%llu", c->name,
			(unsigned long long)c->writes + 1);
	} else if (what < 21) {
		o->op = WIRE_OP_CREATE;
		o->ephemeral = draw(c, 2) == 0;
		o->sequential = parent >= FIRST_QUEUE;
		snprintf(o->path, sizeof o->path, "/k%u/%c", parent, o->sequential ? 's' : 'c');
	} else {
		o->op = what < 23 ? WIRE_OP_DELETE : WIRE_OP_SET_DATA;
		draw_child(c, parent, o);
	}
	if (o->op != WIRE_OP_CREATE)
		o->version = draw_version(c, o->path);
	if (o->op != WIRE_OP_DELETE) {
		q->number = ++c->writes;
		snprintf(
			o->data, sizeof o->data, "%u.%llu", c->name, (unsigned long long)q->number);
	}
}

/* Makes some creations of a register expire. */
static void draw_expiry(struct sim_client *c, struct load_op *o)
{
	if (o->op != WIRE_OP_CREATE || o->ephemeral || strrchr(o->path, '/') != o->path)
		return;
	uint32_t what = draw(c, 4);
	o->container = what == 0;
	o->ttl_ms = what == 1 ? 1 + draw(c, 4000) : 0;
}

static void add_check(struct sim_client *c, uint32_t key, struct load_request *q)
{
	struct load_op *o = &q->ops[q->count++];
	o->op = WIRE_OP_CHECK;
	snprintf(o->path, sizeof o->path, "/k%u", key);
	o->version = draw_version(c, o->path);
}

/* Half of the operations share a register, so that they depend on each other. */
static void draw_multi(struct sim_client *c, struct load_request *q)
{
	uint32_t count = 2 + draw(c, LOAD_OPS - 1);
	while (q->count < count) {
		uint32_t key = draw(c, 2) == 0 ? q->key : draw(c, SIM_PATHS);
		if (draw(c, 4) == 0)
			add_check(c, key, q);
		else
			add_write(c, key, q);
	}
}

static void draw_read(struct sim_client *c, struct load_request *q)
{
	struct load_op *o = &q->ops[q->count++];
	uint32_t what = draw(c, 16);
	q->is_read = true;
	q->fresh = draw(c, 3) == 0;
	o->op = what < 11 ? WIRE_OP_GET_DATA : what < 13 ? WIRE_OP_EXISTS : WIRE_OP_GET_CHILDREN;
	if (what == 12)
		draw_child(c, FIRST_PARENT + q->key % (SIM_PATHS - FIRST_PARENT), o);
	else if (what == 15)
		snprintf(o->path, sizeof o->path, "/");
	else
		snprintf(o->path, sizeof o->path, "/k%u", q->key);
}

/* In half of the runs with histories most requests only set one register, so that there is a path to thin. */
static bool draw_heartbeats(struct sim_client *c, struct load_request *q)
{
	if (!recorder_is_on(c->sim) || c->sim->seed % 2 != 0 || newest(c, "/k0") == NULL ||
		draw(c, 4) == 0)
		return false;
	*q = (struct load_request){ .op = WIRE_OP_MULTI };
	while (q->count < LOAD_OPS) {
		struct load_op *o = &q->ops[q->count++];
		*o = (struct load_op){ .op = WIRE_OP_SET_DATA, .path = "/k0", .version = -1 };
		q->number = ++c->writes;
		snprintf(
			o->data, sizeof o->data, "%u.%llu", c->name, (unsigned long long)q->number);
	}
	return true;
}

void load_draw(struct sim_client *c, struct load_request *ret)
{
	if (draw_heartbeats(c, ret))
		return;
	*ret = (struct load_request){ .key = draw(c, SIM_PATHS) };
	uint32_t what = draw(c, 10);
	if (what < 5)
		add_write(c, ret->key, ret);
	else if (what < 6)
		draw_multi(c, ret);
	else
		draw_read(c, ret);
	if (what < 5)
		draw_expiry(c, &ret->ops[0]);
	ret->op = ret->count > 1 ? WIRE_OP_MULTI : ret->ops[0].op;
}

/* Its zxid is near that of the node's last change, so that the guard both holds and narrowly fails. */
static void add_guard(struct sim_client *c, struct load_op *o)
{
	const struct mtree_state *node = newest(c, o->path);
	bool is_set = o->op == WIRE_OP_SET_DATA;
	o->guarded = o->variant && (is_set || o->op == WIRE_OP_DELETE);
	if (!o->guarded || node == NULL)
		return;
	o->guard_zxid = (is_set ? node->stat.mzxid : node->stat.pzxid) - (draw(c, 3) == 0);
	if (is_set && draw(c, 2) == 0)
		o->guard_zxid = -1;
}

void load_add_transactions(struct sim_client *c, struct load_request *q)
{
	/* By the seed and not by a draw, so that all other runs stay as they are. */
	if (c->sim->seed % 4 != 1 || q->is_read || q->ops[0].container || q->ops[0].ttl_ms > 0 ||
		draw(c, 2) == 0)
		return;
	q->op = WIRE_OP_MULTI;
	for (uint32_t i = 0; i < q->count; i++)
		q->ops[i].variant = draw(c, 3) > 0;
	bool has_guards = c->sim->seed % 16 == 5 || c->sim->seed % 16 == 9;
	for (uint32_t i = 0; has_guards && i < q->count; i++)
		add_guard(c, &q->ops[i]);
	char path[16];
	snprintf(path, sizeof path, "/k%u", q->key);
	const struct mtree_state *node = newest(c, path);
	q->conditional = draw(c, 2) == 0;
	q->if_mzxid = node != NULL ? node->stat.mzxid - (draw(c, 4) == 0) : 0;
}

int32_t load_mode(const struct load_op *o)
{
	if (o->container || o->ttl_ms > 0)
		return o->container ? WIRE_CREATE_MODE_CONTAINER
				    : WIRE_CREATE_MODE_PERSISTENT_WITH_TTL;
	return (o->ephemeral ? WIRE_CREATE_MODE_EPHEMERAL : 0) |
	       (o->sequential ? WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL : 0);
}

void load_encode(struct rt_buf *b, const struct load_op *o, bool watch)
{
	struct rt_slice path = rt_slice_str(o->path), data = rt_slice_str(o->data);
	if (o->ttl_ms > 0)
		MAKE(b, wire_create_ttl_request,
			{ path, data, rt_inherited_acl(), load_mode(o), o->ttl_ms });
	else if (o->op == WIRE_OP_CREATE)
		MAKE(b, wire_create_request, { path, data, rt_inherited_acl(), load_mode(o) });
	else if (o->op == WIRE_OP_SET_DATA)
		MAKE(b, wire_set_data_request, { path, data, o->version });
	else if (o->op == WIRE_OP_DELETE)
		MAKE(b, wire_delete_request, { path, o->version });
	else if (o->op == WIRE_OP_CHECK)
		MAKE(b, wire_check_version_request, { path, o->version });
	else
		MAKE(b, wire_path_watch_request, { path, watch });
}

uint32_t load_draw_burst(struct sim_client *c)
{
	return sim_draw(&c->sim->load, 24) == 0 ? 3 + (uint32_t)sim_draw(&c->sim->load, 8) : 1;
}
