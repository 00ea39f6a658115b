/* A second client, with a thread of its own, for recipes that wait (<pando/settings.h> and others). */
#ifndef PANDO_THREADED_H
#define PANDO_THREADED_H

#include "tools/pando/cli/app.h"

/* Connects to the servers that -s names, as whom --auth says. OK and *ret for pando_close, or the
 * status of app_error. */
int threaded_open(struct app *a, struct pando **ret);

#endif
