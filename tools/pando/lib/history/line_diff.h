/* Showing how a node's data changed. */
#ifndef PANDO_LINE_DIFF_H
#define PANDO_LINE_DIFF_H

#include "tools/pando/cli/out.h"

/* Prints the lines of `from` that are not in `to` after "    - ", and the others after "    + ", escaped. Null data
 * has no lines; binary data is one line. A terminal gets only a part of a large difference, and a note. */
void line_diff(struct out *o, struct rt_slice from, struct rt_slice to);

#endif
