/* Changing layers under the rule of write_guard.h that a plain value does not replace a secret. */
#ifndef PANDO_TOOL_LAYER_CHANGE_H
#define PANDO_TOOL_LAYER_CHANGE_H

#include <pando/settings.h>

#include "tools/pando/lib/tree/guarded_set.h"

/* The arguments of pando_settings_change, and its results. */
struct layer_change {
	const char *root;
	const struct pando_settings_edit *edits;
	size_t count;
	const char *who, *why;
	bool is_plaintext;
	/* For each edit, the value that the caller has just read; or NULL. */
	const char *const *stored;
	int result;
	int64_t number;
};

/* OK, whatever change->result is; or a status after a message, if the rule refuses it. */
[[nodiscard]] int layer_change_run(
	struct app *a, struct pando *client, struct layer_change *change);

#endif
