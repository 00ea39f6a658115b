/* The keyspaces of the servers' etcd and Consul ports, which may not exist yet. `servers` are replies to conf, and the
 * main link's keyspaces must have been loaded. */
#ifndef PANDO_TOOL_PORTS_H
#define PANDO_TOOL_PORTS_H

#include "tools/pando/lib/four.h"
#include "tools/pando/lib/tree/keyspaces.h"

/* Finds a port's keyspace in the server's configuration, or else among those that exist, or else gives the default. */
struct keyspace port_keyspace(
	struct app *a, const struct four *servers, int count, enum pando_dialect dialect);
/* Whether a server says that it has that port. */
bool port_is_open(const struct four *servers, int count, enum pando_dialect dialect);
/* Before a put below /etcd or /consul: creates that keyspace if a port needs it, since an ordinary node would take its
 * place. OK, or a status after a message. */
[[nodiscard]] int port_prepare_put(struct app *a, const char *path);

#endif
