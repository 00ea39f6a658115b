/* A walk that is freed at the end of its block: AUTO(walk_freep) struct walk *w = walk_new(...);
 * It reads ahead until then, so end the block before other work. */
#ifndef PANDO_WALK_AUTO_H
#define PANDO_WALK_AUTO_H

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/tree/walk.h"

static inline void walk_freep(struct walk **w) { walk_free(*w); }

#endif
