/* Immutable bytes with a reference count, shared by the tree, the feed and whoever reads it. The count is
 * atomic: any thread may take a reference while another is certain to last, as the tree's does under its lock. */
#ifndef PANDO_RT_BLOB_H
#define PANDO_RT_BLOB_H

#include "schema/runtime/rt_codec.h"

struct rt_blob {
	uint32_t refs;
	uint32_t len;
	uint8_t bytes[];
};

/* A copy of s with one reference; NULL for the null slice. */
struct rt_blob *rt_blob_new(struct rt_slice s);
/* Room for len bytes, with one reference, for its maker to fill. Others see only what was filled before they were
 * told of it: that much does not change any more. */
struct rt_blob *rt_blob_room(uint32_t len);

static inline struct rt_blob *rt_blob_ref(struct rt_blob *b)
{
	if (b != NULL)
		__atomic_fetch_add(&b->refs, 1, __ATOMIC_RELAXED);
	return b;
}

/* The count, which other threads may be changing unless it is the caller's own 1. */
static inline uint32_t rt_blob_refs(const struct rt_blob *b)
{
	return __atomic_load_n(&b->refs, __ATOMIC_ACQUIRE);
}

/* NULL is fine. */
void rt_blob_unref(struct rt_blob *b);

static inline struct rt_slice rt_blob_slice(const struct rt_blob *b)
{
	return b ? (struct rt_slice){ b->bytes, b->len } : (struct rt_slice){ NULL, 0 };
}

#endif
