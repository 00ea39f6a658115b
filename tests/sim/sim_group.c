/* A group: every program is a member or a service's instance, and caches the whole group. Some delete others' nodes.
 *
 *   - a member hears in turn that its node is there and that it is gone
 *   - a cache reports only states that a node has had, in their order, and its events add up to its contents
 *   - once all is well every member has its node, every cache equals the tree, and every program finds the instances
 *     that are enabled, as they were registered */
#include "tests/sim/sim_recipes.h"

#include <stdcountof.h>
#include <stdio.h>

#include "recipes/include/pando/cache.h"
#include "recipes/include/pando/service.h"

#define GROUP "/group"
#define SERVICE "service"
#define PAYLOAD "\"quoted\", {with\\ a\tbreak\n} \x01 \xe2\x82\xac"
#define PATH_BYTES 32u
#define NODES_MAX (3 + RECIPE_CLIENTS) /* with the directories */

struct participant {
	struct program program;
	struct pando_member *member;
	struct pando_cache *cache;
	struct pando_services *services;
	bool there, ready;
	char data[24]; /* of a plain member */
	int64_t set_us;
	struct cached_node {
		char path[PATH_BYTES];
		int64_t mzxid; /* the newest that the cache has reported */
		bool present;
	} nodes[NODES_MAX];
	bool differs; /* a listing of the cache, from the model */
};

static bool is_instance(uint32_t id) { return id % 2 == 1; }
static bool is_disabled(uint32_t id) { return id == 3; }

static const char *path_of(uint32_t id, char ret[PATH_BYTES])
{
	snprintf(ret, PATH_BYTES, GROUP "/%s/%u", is_instance(id) ? SERVICE : "members", id);
	return ret;
}

/* ---- the member ---- */

static void on_member(
	struct pando_member *member, enum pando_member_event event, int result, void *arg)
{
	struct participant *x = arg;
	static const char *const names[] = { "", "there", "gone", "failed" };
	if (!program_gets_result(arg, names[event], result))
		return;
	if (event != PANDO_MEMBER_FAILED && x->there == (event == PANDO_MEMBER_THERE))
		program_fail(arg, "it hears twice that its node is %s", names[event]);
	x->there = event == PANDO_MEMBER_THERE;
}

static void join(struct participant *x)
{
	struct program *p = &x->program;
	uint32_t id = p->client->id;
	char path[PATH_BYTES];
	path_of(id, path);
	const struct pando_service instance = { .name = SERVICE,
		.id = strrchr(path, '/') + 1,
		.port = 1000 + (int)id,
		.tls_port = (int)id - 1,
		.payload = PAYLOAD,
		.disabled = is_disabled(id) };
	pando_member_free(x->member);
	x->there = false;
	x->member =
		is_instance(id)
			? pando_service_register(p->handle, GROUP, &instance, on_member, x)
			: pando_member_new(p->handle, path, x->data, strlen(x->data), on_member, x);
	ASSERT(x->member != NULL);
}

static void set_data(struct participant *x)
{
	snprintf(x->data, sizeof x->data, "%lld",
		(long long)++x->program.sim->check.recipes->serial);
	x->set_us = x->program.sim->now_us;
	int rc = pando_member_set(x->member, x->data, strlen(x->data));
	ASSERT(rc == PANDO_OK);
}

/* ---- the cache ---- */

static struct cached_node *cached(struct participant *x, const char *path)
{
	for (struct cached_node *n = x->nodes; n < x->nodes + NODES_MAX; n++) {
		if (n->path[0] == '\0')
			snprintf(n->path, sizeof n->path, "%s", path);
		if (strcmp(n->path, path) == 0)
			return n;
	}
	program_fail(&x->program, "its cache has %s, which nobody has created", path);
}

static bool is_as_of(const struct program *p, const struct pando_cache_node *node, int64_t zxid)
{
	const struct mtree_state *due = program_node(p, node->path, zxid);
	return due != NULL && due->stat.mzxid == node->stat->mzxid &&
	       rt_slice_eq(due->data, rt_slice_of(node->data, node->data_len));
}

static void on_cache(struct pando_cache *cache, const struct pando_cache_event *event, void *arg)
{
	struct participant *x = arg;
	const struct pando_cache_node *node = event->node;
	if (!program_gets_result(arg, "cache", event->result))
		return;
	x->ready |= event->type == PANDO_CACHE_READY;
	if (node == NULL)
		return;
	struct cached_node *n = cached(x, node->path);
	int64_t mzxid = node->stat->mzxid;
	bool removed = event->type == PANDO_CACHE_REMOVED;
	if (!is_as_of(arg, node, mzxid))
		program_fail(arg, "its cache has %s in a state that it never had", node->path);
	if (n->present == (event->type == PANDO_CACHE_ADDED) ||
		(removed ? mzxid != n->mzxid : mzxid < n->mzxid + n->present))
		program_fail(arg, "its cache has event %d for %s as of %lld, after one as of %lld",
			event->type, node->path, (long long)mzxid, (long long)n->mzxid);
	n->present = !removed;
	n->mzxid = mzxid;
	x->program.sim->check.updates++;
}

static void visit_node(const struct pando_cache_node *node, void *arg)
{
	struct participant *x = arg;
	const struct cached_node *n = cached(x, node->path);
	if (!n->present || n->mzxid != node->stat->mzxid)
		program_fail(arg, "its cache has changed %s without an event", node->path);
	x->differs |= !is_as_of(arg, node, MTREE_NOW);
}

static bool cache_is_current(struct participant *x)
{
	static const char *const dirs[] = { GROUP, GROUP "/members", GROUP "/" SERVICE };
	size_t nodes = program_node(&x->program, GROUP, MTREE_NOW) != NULL, reported = 0;
	for (size_t i = 0; i < countof(dirs); i++) {
		const struct mtree_state *dir = program_node(&x->program, dirs[i], MTREE_NOW);
		nodes += dir != NULL ? (size_t)dir->stat.num_children : 0;
	}
	for (size_t i = 0; i < NODES_MAX; i++)
		reported += x->nodes[i].present;
	x->differs = false;
	if (pando_cache_each(x->cache, visit_node, x) != reported)
		program_fail(&x->program, "its cache has lost a node without an event");
	return x->ready && !x->differs && reported == nodes;
}

/* ---- services ---- */

static void check_instance(const struct pando_service *s, void *arg)
{
	int id = s->port - 1000;
	char name[16], host[16];
	snprintf(name, sizeof name, "%d", id);
	snprintf(host, sizeof host, "host%d", id);
	if (strcmp(s->name, SERVICE) != 0 || strcmp(s->id, name) != 0 ||
		strcmp(s->address, host) != 0 || s->tls_port != id - 1 ||
		strcmp(s->payload, PAYLOAD) != 0 || s->since < SIM_WALL_MS || s->disabled ||
		is_disabled((uint32_t)id))
		program_fail(arg, "it finds instance %s, which was not registered so", s->id);
}

static bool services_are_current(struct participant *x)
{
	size_t enabled = 0, found = pando_services_each(x->services, check_instance, x);
	char path[PATH_BYTES];
	for (uint32_t id = 0; id < RECIPE_CLIENTS; id++)
		enabled += is_instance(id) && !is_disabled(id) &&
			   program_node(&x->program, path_of(id, path), MTREE_NOW) != NULL;
	if (pando_services_pick(x->services, check_instance, x) != (found > 0))
		program_fail(&x->program, "it can pick none of %zu instances", found);
	return found == enabled;
}

/* ---- the programs ---- */

static void settle(struct participant *x, bool views_are_current)
{
	struct program *p = &x->program;
	char path[PATH_BYTES];
	const struct mtree_state *own = program_node(p, path_of(p->client->id, path), MTREE_NOW);
	if (!x->there || own == NULL || own->stat.ephemeral_owner != pando_session_id(p->handle))
		return;
	if (!is_instance(p->client->id) && x->set_us < p->sim->check.healed_us)
		set_data(x); /* for the caches to follow */
	else if (views_are_current &&
		 (is_instance(p->client->id) || rt_slice_is(own->data, x->data)))
		program_serve(p);
}

static void act(struct program *p)
{
	struct participant *x = (struct participant *)p;
	char path[PATH_BYTES];
	if (x->cache == NULL) {
		x->cache = pando_cache_new(p->handle, GROUP, on_cache, x);
		x->services = pando_services_new(p->handle, GROUP, SERVICE, NULL, NULL);
		ASSERT(x->cache != NULL && x->services != NULL);
	}
	bool current = cache_is_current(x);
	current &= services_are_current(x);
	uint32_t what = program_all_is_well(p) ? 0 : 1 + program_draw(p, 16);
	if (x->member == NULL || what == 1)
		join(x);
	else if (what == 0)
		settle(x, current);
	else if (what < 4)
		(void)pando_delete_async(p->handle, path_of(program_draw(p, RECIPE_CLIENTS), path),
			PANDO_ANY_VERSION, PANDO_FOREVER, NULL, NULL);
	else if (what < 10 && !is_instance(p->client->id))
		set_data(x);
}

static void close_participant(struct program *p)
{
	struct participant *x = (struct participant *)p;
	pando_member_free(x->member);
	pando_services_free(x->services);
	pando_cache_free(x->cache);
}

const struct recipe group_recipe = { "group", sizeof(struct participant), act, close_participant };
