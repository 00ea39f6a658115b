/* The servers to use when neither -s nor PANDO_SERVERS names any. */
#ifndef PANDO_DEFAULT_SERVERS_H
#define PANDO_DEFAULT_SERVERS_H

#include "tools/pando/cli/app.h"

/* The value of app.servers until something replaces it. */
extern const char default_servers[];

/* On a host that a setup directory was installed on, replaces that value with the host's ensemble, and trusts its CA
 * unless another is named. Call it after all options have been taken. */
void default_servers_resolve(struct app *a);

#endif
