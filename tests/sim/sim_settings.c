/* Settings. Every change writes one unique number to two layers, and some programs roll back:
 *
 *   - a program never sees half a change, and sees the changes in their order
 *   - a change that succeeds has a record with its number, and one that fails has had no effect
 *   - once all is well every program can make a change, and has the latest values */
#include "tests/sim/sim_recipes.h"

#include <stdio.h>

#include "recipes/include/pando/settings.h"

#define ROOT "/settings"
#define LAYER ROOT "/layers/web"

struct configured {
	struct program program;
	struct pando_settings *settings;
	int64_t seen_zxid; /* the earliest at which its values can have been read */
	bool busy;
	int64_t value; /* of its change; 0 for a rollback */
	int64_t began_zxid, changed_us;
};

static bool has_value(const struct mtree_state *node, int64_t value)
{
	char line[32];
	size_t len = (size_t)snprintf(line, sizeof line, "near=%lld\n", (long long)value);
	return node != NULL && memmem(node->data.p, node->data.len, line, len) != NULL;
}

/* The first zxid from this one on at which the layer has the value; INT64_MAX for none. */
static int64_t find_value(const struct program *p, int64_t value, int64_t zxid)
{
	while (zxid != INT64_MAX && !has_value(program_node(p, LAYER, zxid), value))
		zxid = program_next_change(p, LAYER, zxid);
	return zxid;
}

static void on_values(struct pando_settings *s, const char *const *keys, size_t count, void *arg)
{
	struct configured *x = arg;
	if (!program_gets_result(arg, "values", PANDO_OK))
		return;
	int64_t value = pando_settings_number(s, "near", 0);
	if (count != 2 || value != pando_settings_number(s, "far", 0))
		program_fail(arg, "it sees half a change");
	x->seen_zxid = find_value(arg, value, x->seen_zxid);
	if (x->seen_zxid == INT64_MAX)
		program_fail(arg, "it sees %lld out of order", (long long)value);
	x->program.sim->check.updates++;
}

static void on_changed(struct pando *handle, int result, int64_t number, void *arg)
{
	struct configured *x = arg;
	x->busy = false;
	/* A full disk may have refused the directories, and a lagging server may lack the first record. */
	if (!program_gets_result(arg, "change", result == PANDO_NO_NODE ? PANDO_OK : result) ||
		x->value == 0 || result == PANDO_UNKNOWN)
		return;
	if ((find_value(arg, x->value, x->began_zxid) != INT64_MAX) != (result == PANDO_OK))
		program_fail(arg, "the effect of its change does not match result %d", result);
	if (result != PANDO_OK)
		return;
	char record[64];
	snprintf(record, sizeof record, ROOT "/history/change-%010lld", (long long)number - 1);
	if (!has_value(program_node(arg, record, MTREE_NOW), x->value))
		program_fail(arg, "%s is not the record of its change", record);
	x->changed_us = x->program.sim->now_us;
}

static void change(struct configured *x, bool rolls_back)
{
	struct program *p = &x->program;
	char text[24];
	x->busy = true;
	x->began_zxid = p->sim->check.model.zxid;
	x->value = rolls_back ? 0 : ++p->sim->check.recipes->serial;
	snprintf(text, sizeof text, "%lld", (long long)x->value);
	const struct pando_settings_edit edits[] = { { "web", "near", text },
		{ "application", "far", text } };
	/* A rollback reads the whole history, so others could beat it for long. */
	int rc = rolls_back ? pando_settings_rollback_async(
				      p->handle, ROOT, 1, NULL, NULL, 1000, on_changed, x)
			    : pando_settings_change_async(p->handle, ROOT, edits, 2, NULL, NULL,
				      program_draw_timeout_ms(p), on_changed, x);
	ASSERT(rc == PANDO_OK);
}

static void close_settings(struct program *p)
{
	struct configured *x = (struct configured *)p;
	pando_settings_free(x->settings);
	x->settings = NULL;
}

static void act(struct program *p)
{
	struct configured *x = (struct configured *)p;
	bool well = program_all_is_well(p);
	uint32_t what = well ? 0 : 1 + program_draw(p, 32);
	if (what == 1)
		close_settings(p);
	if (x->settings == NULL)
		x->settings = pando_settings_new_with_keyring(p->handle, ROOT,
			&(struct pando_settings_scope){ .application = "web" }, NULL, on_values, x);
	ASSERT(x->settings != NULL);
	if (x->busy)
		return;
	if (well ? x->changed_us <= p->sim->check.healed_us : what < 10)
		change(x, what == 2);
	else if (well && has_value(program_node(p, LAYER, MTREE_NOW),
				 pando_settings_number(x->settings, "near", 0)))
		program_serve(p);
}

const struct recipe settings_recipe = { "settings", sizeof(struct configured), act,
	close_settings };
