/* What the import from ZooKeeper and the export to it both print. */
#ifndef PANDO_OFFLINE_ZOOKEEPER_H
#define PANDO_OFFLINE_ZOOKEEPER_H

#include "daemon/offline/zookeeper/zk_data.h"

/* One line that says what the tree holds. */
void print_census(const struct zk_census *census);
/* A note for each ACL scheme that needs to be configured, ending in `consequence`. */
void print_schemes(const struct zk_census *census, const char *consequence);

#endif
