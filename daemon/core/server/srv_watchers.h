/* Who watches a subtree, on every port. */
#ifndef PANDO_SRV_WATCHERS_H
#define PANDO_SRV_WATCHERS_H

#include "daemon/core/server/srv.h"

/* It borrows from the shard, for the time of the call. */
struct srv_watcher {
	int64_t session_id; /* 0 for a caller without one */
	const char *client; /* ADDRESS:PORT */
	const char *port;   /* "zookeeper", "http", "etcd" or "consul"; static */
	/* "data", "children", "persistent", "recursive", "key" or "range"; static. */
	const char *kind;
	struct rt_vec identities;
	struct rt_slice path;     /* of the node, or of a range's keyspace */
	struct rt_slice from, to; /* of a range, as etcd names it; otherwise empty */
};

/* Calls `visit` for each watch on the path or below it, and for the recursive ones and the ranges that reach there. */
typedef void srv_watcher_fn(void *arg, const struct srv_watcher *watcher);
void srv_each_watcher(const struct srv *s, struct rt_slice path, srv_watcher_fn *visit, void *arg);

#endif
