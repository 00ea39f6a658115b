/* pando ls. */
#ifndef PANDO_TOOL_LS_H
#define PANDO_TOOL_LS_H

#include "tools/pando/lib/tree/walk.h"

extern const struct opt ls_opts[];

[[nodiscard]] int ls_run(struct app *a, const struct call *c);

/* Prints a node as a JSON line with its path and Stat, and its data if wanted. */
void ls_show_json(struct out *o, const struct walk_node *n, bool with_data);

#endif
