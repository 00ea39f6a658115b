#include "tools/pando/config/layer_change.h"

#include "common/settings/settings_record.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/config/config_import.h"

/* Sets the stored value of each edit's key, which points into *layers. Returns an enum pando_result. */
static int read_stored(const struct app *a, struct pando *client, const struct layer_change *change,
	struct layer **layers, const char **ret_values)
{
	int rc = PANDO_OK;
	for (size_t i = 0; rc == PANDO_OK && i < change->count; i++) {
		const struct pando_settings_edit *edit = &change->edits[i];
		struct layer *layer = layer_find(*layers, edit->layer, strlen(edit->layer));
		if (layer == NULL) {
			MUST((layer = layer_add(layers, edit->layer, strlen(edit->layer))) != NULL);
			rc = config_read_layer(a, client, change->root, edit->layer, &layer->pairs);
		}
		ret_values[i] = pairs_get(&layer->pairs, edit->key);
	}
	return rc;
}

/* What cannot be read here is left for the change itself to report. */
static int run_once(struct app *a, struct pando *client, struct layer_change *change, bool is_first)
{
	const char **stored = rt_calloc(change->count + 1, sizeof *stored);
	struct layer *layers = NULL;
	bool is_known = is_first && change->stored != NULL;
	for (size_t i = 0; is_known && i < change->count; i++)
		stored[i] = change->stored[i];
	bool is_guarded = !change->is_plaintext &&
			  (is_known || read_stored(a, client, change, &layers, stored) == PANDO_OK);
	int r = OK;
	for (size_t i = 0; is_guarded && i < change->count; i++)
		if (guard_value_exposes(stored[i], change->edits[i].value))
			r = exposure_fail(a, change->edits[i].layer, change->edits[i].key);
	if (r == OK)
		change->result = pando_settings_change_if(client, change->root, change->edits,
			is_guarded ? stored : NULL, change->count, change->who, change->why,
			(int)a->timeout_ms, &change->number);
	layers_free(layers);
	rt_free(stored);
	return r;
}

int layer_change_run(struct app *a, struct pando *client, struct layer_change *change)
{
	for (int64_t deadline_ms = 0;;) {
		int r = run_once(a, client, change, deadline_ms == 0);
		if (r != OK || change->result != PANDO_BAD_VERSION)
			return r;
		if (!guard_may_retry(a, &deadline_ms))
			return guard_fail_contended(a, change->root, "--plaintext");
	}
}
