/* The commands holders and revoke. Each returns the exit status. */
#ifndef PANDO_HOLDERS_H
#define PANDO_HOLDERS_H

#include "tools/pando/cli/app.h"

[[nodiscard]] int holders_run(struct app *a, const struct call *c);
[[nodiscard]] int revoke_run(struct app *a, const struct call *c);

#endif
