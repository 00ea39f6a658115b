/* After a value has been encrypted: warns of its earlier, clear values in the configuration's history and in the
 * connected server's. The write has succeeded, so nothing here changes the exit status. */
#ifndef PANDO_TOOL_CLEAR_COPIES_H
#define PANDO_TOOL_CLEAR_COPIES_H

#include <pando/settings.h>

#include "tools/pando/cli/app.h"

void clear_copies_of_node(struct app *a, const char *path);
/* For the properties of those edits whose values are secrets. Edits of one layer should be neighbours. */
void clear_copies_of_edits(
	struct app *a, const char *root, const struct pando_settings_edit *edits, size_t count);

#endif
