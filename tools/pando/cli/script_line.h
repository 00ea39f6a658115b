/* The words of a line of a script or a multi. */
#ifndef PANDO_SCRIPT_LINE_H
#define PANDO_SCRIPT_LINE_H

#include "tools/pando/cli/text.h"

/* Like words_split, except that a JSON object or array is taken as typed, also after NAME=. Sets ret->doubt if the
 * line's quotes, backslashes or comment are probably part of a value. */
void script_split(struct words *ret, const char *line, size_t len);

#endif
