/* A counter, and a value that is swapped. Every amount and every value is unique, so the model shows whose it is:
 *
 *   - an addition that succeeds has counted exactly once, and returns the sum that it made
 *   - a swap that succeeds has replaced what it expected, and one that is refused has had a reason
 *   - what fails has had no effect, unless its result is unknown; then it has had at most one */
#include "tests/sim/sim_recipes.h"

#include <stdio.h>
#include <stdlib.h>

#include "recipes/include/pando/counter.h"

#define COUNTER "/counter"
#define VALUE "/value"

struct updater {
	struct program program;
	bool busy;
	int64_t number;   /* that it adds, or swaps in */
	int64_t expected; /* by a swap; 0 for no node */
	int64_t began_zxid, seen_zxid;
};

static enum pando_counter_form form_of(const struct program *p)
{
	return (enum pando_counter_form)recipes_constant(p->sim, "form", 3);
}

/* 0 without a node. */
static int64_t number_at(const struct program *p, const char *path, int64_t zxid)
{
	const struct mtree_state *node = program_node(p, path, zxid);
	if (node == NULL)
		return 0;
	enum pando_counter_form form = strcmp(path, VALUE) == 0 ? PANDO_COUNTER_LONG : form_of(p);
	if (form == PANDO_COUNTER_TEXT) {
		char text[24];
		snprintf(
			text, sizeof text, "%.*s", (int)node->data.len, (const char *)node->data.p);
		return strtoll(text, NULL, 10);
	}
	if (node->data.len != (form == PANDO_COUNTER_LONG ? 8 : 4))
		program_fail(p, "%s has %u bytes", path, node->data.len);
	return node->data.len == 8 ? (int64_t)rt_load64(node->data.p)
				   : (int32_t)rt_load32(node->data.p);
}

static void check_effects(struct updater *u, int result, uint32_t effects)
{
	struct program *p = &u->program;
	if (result == PANDO_UNKNOWN ? effects > 1 : effects != (result == PANDO_OK))
		program_fail(p, "an update with result %d has had %u effects", result, effects);
	p->sim->check.updates += effects;
	if (result == PANDO_OK)
		program_serve(p);
}

static void on_added(struct pando *handle, int result, int64_t sum, void *arg)
{
	struct updater *u = arg;
	uint32_t effects = 0;
	u->busy = false;
	if (!program_gets_result(arg, "add", result))
		return;
	for (int64_t zxid = u->began_zxid;
		(zxid = program_next_change(arg, COUNTER, zxid)) != INT64_MAX;) {
		int64_t after = number_at(arg, COUNTER, zxid);
		if (after - number_at(arg, COUNTER, zxid - 1) != u->number)
			continue;
		effects++;
		if (result == PANDO_OK && sum != after)
			program_fail(
				arg, "its sum is %lld, not %lld", (long long)sum, (long long)after);
	}
	check_effects(u, result, effects);
}

static void on_swapped(struct pando *handle, int result, void *arg)
{
	struct updater *u = arg;
	bool refused = result == PANDO_BAD_VERSION || result == PANDO_NODE_EXISTS, differed = false;
	uint32_t effects = 0;
	u->busy = false;
	if (!program_gets_result(
		    arg, "swap", refused || result == PANDO_NO_NODE ? PANDO_OK : result))
		return;
	for (int64_t zxid = u->seen_zxid; zxid != INT64_MAX;
		zxid = program_next_change(arg, VALUE, zxid)) {
		int64_t value = number_at(arg, VALUE, zxid);
		differed |= value != u->expected;
		effects += value == u->number;
		if (value == u->number && number_at(arg, VALUE, zxid - 1) != u->expected)
			program_fail(arg, "its swap has replaced what it did not expect");
	}
	if ((refused || result == PANDO_NO_NODE) && !differed)
		program_fail(arg, "its swap is refused, though the value was as expected");
	check_effects(u, result, effects);
}

static int swap(struct updater *u)
{
	struct program *p = &u->program;
	uint8_t expected[8], data[8];
	u->expected = number_at(p, VALUE, u->seen_zxid);
	rt_store64(expected, (uint64_t)u->expected);
	rt_store64(data, (uint64_t)u->number);
	return pando_value_swap_async(p->handle, VALUE, u->expected != 0 ? expected : NULL,
		sizeof expected, data, sizeof data, program_draw_timeout_ms(p), on_swapped, u);
}

static void act(struct program *p)
{
	struct updater *u = (struct updater *)p;
	if (u->busy || program_rests(p))
		return;
	u->busy = true;
	u->number = ++p->sim->check.recipes->serial;
	u->number *= program_draw(p, 2) ? 1 : -1;
	u->began_zxid = p->sim->check.model.zxid;
	u->seen_zxid = program_seen_zxid(p);
	int rc = program_draw(p, 3) == 0
			 ? swap(u)
			 : pando_counter_add_async(p->handle, COUNTER, form_of(p), u->number,
				   program_draw_timeout_ms(p), on_added, u);
	ASSERT(rc == PANDO_OK);
}

static void close_updater(struct program *p) {}

const struct recipe counter_recipe = { "counter", sizeof(struct updater), act, close_updater };
