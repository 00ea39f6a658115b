/* The nodes that exist in every tree (/, /zookeeper, /zookeeper/quota), when a tree is copied.
 *
 * They cannot be created, only compared or overwritten, and that has to happen last: a read-only root would keep out
 * everything else. */
#ifndef PANDO_BUILTIN_H
#define PANDO_BUILTIN_H

#include "tools/pando/lib/tree/transfer.h"

enum { BUILTIN_COUNT = 3 };

/* Copies of the source's built-in nodes, parents first; NULL where it had none. Starts as zeros. */
struct builtins {
	struct item *items[BUILTIN_COUNT];
};

/* Keeps a copy of the item if it is a built-in node. */
void builtins_keep(struct builtins *b, const struct item *item);

/* Compares them with the main link's tree. With `replace` it overwrites data and ACLs that differ; without, it warns
 * about each and sets *ret_differ. Returns OK, or a status after a message. */
[[nodiscard]] int builtins_apply(
	struct app *a, const struct builtins *b, bool replace, bool *ret_differ);

void builtins_done(struct builtins *b);

#endif
