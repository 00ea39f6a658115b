/* The nodes of a subtree as they were at one zxid, in the order of a walk.
 *
 * They come from the live tree, and those that have changed meanwhile from the history. Where that cannot give them, as
 * on ZooKeeper, the caller learns at the end that the tree was written. */
#ifndef PANDO_TOOL_SNAPSHOT_H
#define PANDO_TOOL_SNAPSHOT_H

#include "tools/pando/lib/tree/walk.h"

struct snapshot;

/* Borrows the path. Call it after keyspaces_load. */
struct snapshot *snapshot_new(struct app *a, const char *path);
/* Like walk_next with WALK_WHOLE, but only `path`, `stat`, the data, the ACL, the class and the flags are set. */
[[nodiscard]] int snapshot_next(struct snapshot *s, const struct walk_node **ret);
/* After the last node: a node whose value or lasting children have changed during the reading, or NULL. It lives as
 * long as the snapshot. */
const char *snapshot_changed_path(const struct snapshot *s);
void snapshot_free(struct snapshot *s);

#endif
