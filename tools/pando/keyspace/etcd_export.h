/* Reads the output of `etcdctl get --prefix '' -w json`. That is one JSON object of any size, so it is taken apart as
 * it arrives, and only one key is in memory at a time. */
#ifndef PANDO_ETCD_EXPORT_H
#define PANDO_ETCD_EXPORT_H

#include "tools/pando/cli/lines.h"

struct etcd_pair {
	struct rt_slice key, value;
	bool is_leased;
};

/* Each returns OK, or a status after a message. */
struct etcd_export_visitor {
	int (*header)(void *arg, int64_t revision);
	int (*pair)(void *arg, const struct etcd_pair *pair);
	void *arg;
};

/* Reads a file that lines_open has opened, from where it stands. Also fails, after the last pair, if the export says
 * that it is incomplete. OK, or a status after a message. */
[[nodiscard]] int etcd_export_read(
	struct app *a, struct lines *file, const struct etcd_export_visitor *visitor);

#endif
