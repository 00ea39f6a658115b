/* Copies of a value are no more public than the value is now. There are two kinds: the records of a configuration's
 * history, which hold whole layers, and the past values of a node, which may be the clear text of its secret. */
#ifndef PANDO_SRV_COPIES_H
#define PANDO_SRV_COPIES_H

#include "daemon/core/server/srv_int.h"

/* One caller's checks against one view. They add to work_bytes, and refuse all copies once that is too high. */
struct copies {
	struct srv *s;
	struct srv_conn *c;
	const struct state *view;
	uint64_t work_bytes;
};

/* Whether the children of this node may be records. */
bool copies_is_directory(struct rt_slice path);
/* Whether a request may read a record. It then needs a view, and cannot be answered from a capture. */
bool copies_need_view(int32_t op, struct rt_slice body);

/* Returns the node, which may be NULL. A record of a layer that the caller may not read is instead returned in `room`,
 * with an ACL that admits only the super user. */
const struct node_image *copies_guard(struct copies *k, struct rt_slice path,
	const struct node_image *n, struct node_image *room);
/* Whether past data of this path must be kept from the caller: it is such a record, or it has a clear value where the
 * tree now has a secret. */
bool copies_hide_past(struct copies *k, struct rt_slice path, struct rt_slice data);

#endif
