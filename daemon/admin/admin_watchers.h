/* The four-letter command wchr, for `pando watchers`: who watches a subtree. */
#ifndef PANDO_ADMIN_WATCHERS_H
#define PANDO_ADMIN_WATCHERS_H

#include "daemon/admin/admin_report.h"

/* Runs on each shard, and appends its watches to `lines`. */
void watchers_gather(struct srv *shard, struct rt_slice path, struct rt_buf *lines);
/* Appends those that the report's viewer may see, in the format that pando-extensions(7) describes. */
void watchers_print(const struct admin_report *r, struct rt_buf *out);

#endif
