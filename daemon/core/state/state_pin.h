/* Pins: the references to a node's block that replies hold. They are counted apart from the others, which shows when
 * only replies keep a block alive. None of this needs a lock. */
#ifndef PANDO_STATE_PIN_H
#define PANDO_STATE_PIN_H

#include "schema/runtime/rt_blob.h"

/* A block can be pinned if it is a key's, or has at least so much data. Less is cheaper to copy. */
#define BLOCK_PINNABLE_BYTES 16000u

/* Something else must keep the block alive during the call. NULL is fine. */
void block_pin(const struct rt_blob *block);
/* Frees the block with its last reference. NULL is fine. */
void block_unpin(const struct rt_blob *block);
/* One pin's share of `bytes` if only pins keep the block alive; otherwise 0. */
size_t block_pin_share(const struct rt_blob *block, size_t bytes);

#endif
