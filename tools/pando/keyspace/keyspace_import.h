/* keyspace import: loads an export of etcd's keys. */
#ifndef PANDO_KEYSPACE_IMPORT_H
#define PANDO_KEYSPACE_IMPORT_H

#include "tools/pando/cli/app.h"

enum { OPT_KEEP_LEASED = OPT_OWN, OPT_MIN_REVISION, OPT_IMPORT_NEXT };

[[nodiscard]] int keyspace_import(struct app *a, const struct call *c);

#endif
