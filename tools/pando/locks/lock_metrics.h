/* `holders --metrics`: locks and their last runs, in Prometheus's text format. */
#ifndef PANDO_LOCK_METRICS_H
#define PANDO_LOCK_METRICS_H

#include "tools/pando/cli/app.h"

/* Prints the metrics of all the call's paths, or nothing if one cannot be read. Returns the exit status. */
[[nodiscard]] int lock_metrics_run(struct app *a, const struct call *c);

#endif
