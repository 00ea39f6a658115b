/* From the body of a history reply to a struct pando_history, for libpando and for the HTTP API. */
#ifndef PANDO_PAST_DECODE_H
#define PANDO_PAST_DECODE_H

#include "pando/history_types.h"
#include "schema/runtime/rt_codec.h"

/* `op` is one of the three history operations, and `chroot` is empty or a path that is removed from every path. The
 * result is one block from `alloc`, and does not point into the body. PANDO_OK, PANDO_BAD_ANSWER or PANDO_NO_MEMORY.
 *
 * Afterwards a node's change has a path, and exactly the versions that its kind implies. Every path is absolute. */
int past_decode(int32_t op, struct rt_slice body, struct rt_slice chroot,
	void *(*alloc)(size_t bytes), struct pando_history **ret_history);

#endif
