#include "tests/sim/sim_recipes.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tests/sim/sim_recorder.h"

/* The minimum for a client's pause_us. More steps would cost much and find little. */
#define PAUSE_US (800 * MS)

/* Those with the most code are there twice. */
static const struct recipe *const recipes[] = { &semaphore_recipe, &rwlock_recipe, &locks_recipe,
	&queue_recipe, &queue_recipe, &barrier_recipe, &double_barrier_recipe,
	&double_barrier_recipe, &counter_recipe, &group_recipe, &settings_recipe };

uint32_t recipes_constant(const struct sim *sim, const char *what, uint32_t below)
{
	return (uint32_t)(rt_hash(what, strlen(what), sim->seed) % below);
}

/* By the seed and not by a draw, so that other runs are not affected. Roles would refuse the recipes' writes, and
 * checking a history of so many paths takes too long. */
bool recipes_are_used_by(const struct sim_client *c)
{
	const struct sim *sim = c->sim;
	if (sim->part->scenario != NULL)
		return c->id < RECIPE_CLIENTS && sim->part->scenario->workload == SCENARIO_RECIPES;
	return c->id < RECIPE_CLIENTS && sim->seed % 3 == 2 && sim->seed % 8 != 2 &&
	       !recorder_is_on(sim);
}

static struct program *find_program(const struct sim_client *c, const struct recipe *recipe)
{
	struct program *p = c->programs;
	while (p != NULL && p->recipe != recipe)
		p = p->next;
	return p;
}

void recipes_begin(struct sim_client *c, struct pando *handle)
{
	static const char *const choices[] = { "first", "second", "third" };
	/* A read waits for its connection's writes, so over slow links recipes would hold each other up. */
	size_t count = !recipes_are_used_by(c) ? 0 : progress_round_us(c->sim) > 0 ? 1 : 3;
	const uint32_t all = countof(recipes);
	if (count > 0 && c->sim->part->scenario != NULL)
		count = all;
	for (size_t i = 0; i < count; i++) {
		const struct recipe *recipe =
			recipes[count == all ? i : recipes_constant(c->sim, choices[i], all)];
		if (find_program(c, recipe) != NULL)
			continue;
		struct program *p = rt_calloc(1, recipe->bytes);
		*p = (struct program){ recipe, c->sim, c, handle, .next = c->programs };
		c->programs = p;
	}
}

void recipes_act(struct sim_client *c)
{
	for (struct program *p = c->programs; p != NULL; p = p->next)
		if (sim_draw(&c->sim->load, PAUSE_US) < c->pause_us)
			p->recipe->act(p);
}

void recipes_close(struct sim_client *c, struct pando *handle)
{
	for (struct program *p = c->programs; p != NULL; p = p->next) {
		p->closing = true;
		p->recipe->close(p);
	}
	pando_close(handle);
	for (struct program *p; (p = c->programs) != NULL; rt_free(p))
		c->programs = p->next;
}

const char *recipes_unserved(const struct sim_client *c)
{
	for (const struct program *p = c->programs; p != NULL; p = p->next)
		if (!program_rests(p))
			return p->recipe->name;
	return NULL;
}

/* ---- the model ---- */

void recipes_check_init(struct sim *sim)
{
	sim->check.recipes = rt_calloc(1, sizeof *sim->check.recipes);
}

void recipes_check_done(struct sim *sim)
{
	rt_free(sim->check.recipes->items);
	rt_free(sim->check.recipes);
}

/* Races between programs can hardly be understood without their writes. */
static void show_change(struct sim *sim, const struct mtree_change *change)
{
	static const char *const verbs[] = { [WIRE_EVENT_CREATED] = "creates",
		[WIRE_EVENT_DELETED] = "deletes",
		[WIRE_EVENT_DATA_CHANGED] = "sets" };
	const struct mtree_state *node = &change->path->states[change->index];
	if (!sim->verbose || sim->plan.clients == 0 || !recipes_are_used_by(&sim->clients[0]) ||
		node->zxid == 0 || node->event == WIRE_EVENT_CHILDREN_CHANGED)
		return;
	sim_say(sim, "entry %lld of session %llx %s %.*s", (long long)node->zxid,
		(unsigned long long)model_entry(&sim->check.model, node->zxid)->session_id,
		verbs[node->event], (int)change->path->name.len,
		(const char *)change->path->name.p);
}

void recipes_check_entry(struct sim *sim)
{
	struct recipes_check *k = sim->check.recipes;
	const struct mtree *tree = &sim->check.model.tree;
	for (; k->checked < tree->change_count; k->checked++) {
		show_change(sim, &tree->changes[k->checked]);
		queue_check_change(sim, &tree->changes[k->checked]);
	}
	queue_check_entry(sim);
}

const struct mtree_state *program_node(const struct program *p, const char *path, int64_t zxid)
{
	return mtree_get(&p->sim->check.model.tree, rt_slice_str(path), zxid);
}

int64_t program_next_change(const struct program *p, const char *path, int64_t after)
{
	return mtree_next_change(&p->sim->check.model.tree, rt_slice_str(path), after);
}

/* ---- programs ---- */

uint32_t program_draw(const struct program *p, uint32_t below)
{
	return (uint32_t)sim_draw(&p->sim->load, below);
}

int program_draw_timeout_ms(const struct program *p)
{
	if (program_all_is_well(p) || program_draw(p, 2) == 0)
		return PANDO_FOREVER;
	return 1 + (int)program_draw(p, 1u << program_draw(p, 13));
}

struct program *program_peer(const struct program *p, uint32_t i)
{
	return i != p->client->id ? find_program(&p->sim->clients[i], p->recipe) : NULL;
}

bool program_is_sure(const struct program *p, const struct program *other, int64_t session_id)
{
	loop_enter(other->client);
	bool sure = pando_session_id(other->handle) == session_id &&
		    !terminate_was_forced(p->sim, session_id) &&
		    pando_session_left(other->handle) > check_clocks_ms(other->client->timeout_ms);
	loop_enter(p->client);
	return sure;
}

bool program_gets_result(const struct program *p, const char *call, int result)
{
	if (p->closing)
		return false;
	sim_trace(p->sim, 90 + (uint64_t)result, p->client->id);
	sim_say(p->sim, "client %u, %s: %s: %d", p->client->id, p->recipe->name, call, result);
	/* SYSTEM_ERROR is a refusal for lack of disk space or memory. */
	if (result != PANDO_OK && result != PANDO_TIMED_OUT && result != PANDO_UNKNOWN &&
		result != PANDO_SESSION_EXPIRED && result != PANDO_SYSTEM_ERROR)
		program_fail(p, "%s fails with %d", call, result);
	return true;
}

void program_fail(const struct program *p, const char *fmt, ...)
{
	va_list ap;
	char what[300];
	va_start(ap, fmt);
	vsnprintf(what, sizeof what, fmt, ap);
	va_end(ap);
	sim_fail(p->sim, "client %u, %s: %s", p->client->id, p->recipe->name, what);
}
