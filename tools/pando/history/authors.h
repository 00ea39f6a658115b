/* Naming those whose work a plan reverses. */
#ifndef PANDO_TOOL_AUTHORS_H
#define PANDO_TOOL_AUTHORS_H

#include "common/history/past_undo.h"
#include "tools/pando/cli/out.h"

/* Prints the authors as lines, or as the JSON keys "authors" and "authorsComplete". */
void authors_show(struct out *o, const struct past_authors *authors);

#endif
