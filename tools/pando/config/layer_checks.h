/* What `config set` and `config unset` notice about edits that would not do what was meant. All edits are of
 * one layer. */
#ifndef PANDO_TOOL_LAYER_CHECKS_H
#define PANDO_TOOL_LAYER_CHECKS_H

#include <pando/settings.h>

#include "tools/pando/cli/app.h"

/* OK, or USAGE after a message if no program would read the layer or a key. */
[[nodiscard]] int layer_check_edits(
	struct app *a, const struct pando_settings_edit *edits, size_t count, bool is_spring_root);

/* Before keys are removed: how many of them the layer lacks, with the first in *ret_key. 0 if it cannot be read. */
size_t layer_count_missing(struct app *a, struct pando *client, const char *root,
	const struct pando_settings_edit *edits, size_t count, const char **ret_key);

/* After edits on an ordinary root: warns if they begin a list that hides items of farther layers. */
void layer_warn_of_hidden_items(struct app *a, struct pando *client, const char *root,
	const struct pando_settings_edit *edits, size_t count);

#endif
