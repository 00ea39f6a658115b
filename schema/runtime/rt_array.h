/* Arrays that grow by one item at a time. */
#ifndef PANDO_RT_ARRAY_H
#define PANDO_RT_ARRAY_H

#include "schema/runtime/rt_mem.h"

/* Returns the array of `count` items, moved if need be, with space for one more; rt_free frees it. It doubles whenever
 * the count is a power of two, so no capacity is stored. That requires that it began as NULL and that this is called
 * for every item added. Items may be removed. */
static inline void *rt_array_grow(void *items, size_t count, size_t item_bytes)
{
	if ((count & (count - 1)) != 0)
		return items;
	return rt_realloc(items, (count > 0 ? 2 * count : 1) * item_bytes);
}

#endif
