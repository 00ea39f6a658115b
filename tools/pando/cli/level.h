/* What commands say when the ensemble's feature version is too low for one of their guarantees. */
#ifndef PANDO_TOOL_LEVEL_H
#define PANDO_TOOL_LEVEL_H

#include "tools/pando/cli/app.h"

#define LEVEL_REMEDY "upgrade all members and remove entryLevel"

/* If the server is a pandod below feature version 8, warns of that consequence and returns true. */
bool level_warn_below_8(struct app *a, const char *consequence);
/* Whether the ensemble is at exactly feature version 8. */
bool level_is_8(struct app *a);

#endif
