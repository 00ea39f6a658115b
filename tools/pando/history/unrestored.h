/* What a restore or an undo cannot bring back, and what to do about it. */
#ifndef PANDO_TOOL_UNRESTORED_H
#define PANDO_TOOL_UNRESTORED_H

#include "common/history/past_restore.h"
#include "tools/pando/cli/app.h"

/* Prints lines, or the JSON keys "lostVersions" and "lostEphemerals". Asks which sessions still live, and where, as far
 * as the caller may know; it prints no error. */
void unrestored_show(struct app *a, struct out *o, const struct past_restore *x);

#endif
