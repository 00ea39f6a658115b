#include "common/history/past_config.h"

#include <stdlib.h>

#include "common/history/past_rule.h"
#include "common/history/past_undo.h"
#include "common/settings/settings_acl.h"
#include "common/settings/settings_record.h"
#include "schema/runtime/rt_array.h"

/* The sets in past_config.places. */
enum { READ_ROOTS, RECORDED_LAYERS, REMADE_NODES };

/* The functions of common/settings fail only without memory, where rt_alloc aborts too. */
static void require_memory(bool has_memory) { ASSERT(has_memory); }

static const char *name_of(const char *path) { return strrchr(path, '/') + 1; }

/* The ROOT of a step that is about the value of ROOT/layers/NAME; otherwise empty. */
static struct rt_slice root_of(const struct past_step *step)
{
	struct rt_slice root = path_parent(path_parent(rt_slice_str(step->path)));
	bool is_layer = root.len > 1 && step->action != PAST_SET_ACL &&
			strncmp(step->path + root.len, "/layers/", strlen("/layers/")) == 0 &&
			layer_name_ok(name_of(step->path));
	return rt_slice_of(step->path, is_layer ? root.len : 0);
}

/* For rt_free. */
static char *join(struct rt_slice root, const char *middle, const char *name)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	rt_buf_slice(&path, root);
	rt_buf_fmt(&path, "%s%s%c", middle, name, 0);
	return (char *)path.p;
}

/* ---- Which layers need a record ---- */

/* A plan that creates or deletes records, or their directory, restores the history together with the layers. */
static void note_remade(struct past_config *config, const struct past_plan *plan)
{
	for (const struct past_step *step = plan->steps; step < plan->steps + plan->write_count;
		step++)
		if ((step->action == PAST_CREATE || step->action == PAST_DELETE) &&
			(past_names_config_record(step->path) ||
				strcmp(name_of(step->path), "history") == 0))
			(void)past_places_add(
				&config->places, REMADE_NODES, rt_slice_str(step->path));
}

static void mark_steps(struct past_config *config, struct past_plan *plan)
{
	for (size_t i = 0; i < plan->step_count; i++) {
		struct past_step *step = &plan->steps[i];
		if (root_of(step).len == 0 || !past_places_has(&config->places, RECORDED_LAYERS,
						      rt_slice_str(step->path)))
			continue;
		config->is_concerned = true;
		step->is_recorded = i < plan->write_count;
		config->recorded_count += step->is_recorded;
	}
}

const char *past_config_next(struct past_config *config, struct past_plan *plan)
{
	if (config->next_step == 0)
		note_remade(config, plan);
	while (config->next_step < plan->step_count) {
		struct rt_slice root = root_of(&plan->steps[config->next_step++]);
		if (!past_places_add(&config->places, READ_ROOTS, root))
			continue;
		rt_free(config->history);
		config->history = join(root, "/", "history");
		config->has_seen_history = config->is_history_gone = false;
		if (!past_places_has(&config->places, REMADE_NODES, rt_slice_str(config->history)))
			return config->history;
	}
	mark_steps(config, plan);
	return NULL;
}

void past_config_take(struct past_config *config, const struct pando_change *change)
{
	if (!config->has_seen_history && strcmp(change->path, config->history) == 0) {
		config->has_seen_history = true;
		config->is_history_gone = change->after == NULL;
	}
	if (config->is_history_gone || change->kind != PANDO_CHANGE_CREATED ||
		change->after->data == NULL || !past_names_config_record(change->path) ||
		past_places_has(&config->places, REMADE_NODES, rt_slice_str(change->path)))
		return;
	struct layer *layers = NULL;
	require_memory(take_layers(change->after->data, 0, &layers));
	for (const struct layer *l = layers; l != NULL; l = l->next) {
		char *path = join(path_parent(rt_slice_str(config->history)), "/layers/", l->name);
		(void)past_places_add(&config->places, RECORDED_LAYERS, rt_slice_str(path));
		rt_free(path);
	}
	layers_free(layers);
}

/* ---- The records ---- */

/* A layer that is deleted is recorded as empty. */
static void add_layer(struct layer **layers, struct common_acl *acl, const struct past_step *step)
{
	const char *name = name_of(step->path);
	struct layer *l = layer_find(*layers, name, strlen(name))
				  ?: layer_add(layers, name, strlen(name));
	require_memory(l != NULL);
	l->touched = true;
	if (step->action != PAST_DELETE && step->then->data != NULL)
		require_memory(pairs_read(&l->pairs, step->then->data, step->then->data_len));
	require_memory(common_acl_add(acl, (step->then ?: step->now)->acl));
}

/* The record for the root of the first step. */
static struct past_record record_of(
	const struct past_step *steps, size_t count, const struct past_record_notes *notes)
{
	struct rt_slice root = root_of(steps);
	struct past_record record = { .path = join(root, "/history/", "change-") };
	struct layer *layers = NULL;
	struct common_acl acl = { 0 };
	for (size_t i = 0; i < count; i++)
		if (steps[i].is_recorded && rt_slice_eq(root_of(&steps[i]), root))
			add_layer(&layers, &acl, &steps[i]);
	record.data = record_write(layers, notes->who, notes->why, &record.data_len);
	struct pando_acl *list = acl.entries != NULL ? common_acl_list(&acl, notes->has_login)
						     : NULL;
	require_memory(record.data != NULL && (list != NULL || acl.entries == NULL));
	record.acl = past_copy_acl(list);
	free(list);
	common_acl_done(&acl);
	layers_free(layers);
	return record;
}

static void drop_records(struct past_config *config)
{
	for (size_t i = 0; i < config->record_count; i++) {
		rt_free(config->records[i].path);
		rt_free(config->records[i].acl);
		free(config->records[i].data);
	}
	rt_free(config->records);
	config->records = NULL;
	config->record_count = 0;
}

void past_config_record(struct past_config *config, const struct past_step *steps, size_t count,
	const struct past_record_notes *notes)
{
	struct past_places roots = { 0 };
	drop_records(config);
	for (size_t i = 0; i < count; i++) {
		if (!steps[i].is_recorded || !past_places_add(&roots, 0, root_of(&steps[i])))
			continue;
		config->records = rt_array_grow(
			config->records, config->record_count, sizeof *config->records);
		config->records[config->record_count++] = record_of(steps + i, count - i, notes);
	}
	past_places_done(&roots);
}

void past_config_done(struct past_config *config)
{
	drop_records(config);
	past_places_done(&config->places);
	rt_free(config->history);
	*config = (struct past_config){ 0 };
}
