#include "schema/runtime/rt_blob.h"

#include <stdlib.h>

struct rt_blob *rt_blob_room(uint32_t len)
{
	struct rt_blob *b = malloc(sizeof *b + len);
	if (b == NULL)
		rt_panic(__FILE__, __LINE__, "out of memory");
	b->refs = 1;
	b->len = len;
	return b;
}

struct rt_blob *rt_blob_new(struct rt_slice s)
{
	if (s.p == NULL)
		return NULL;
	struct rt_blob *b = rt_blob_room(s.len);
	if (s.len != 0)
		memcpy(b->bytes, s.p, s.len);
	return b;
}

void rt_blob_unref(struct rt_blob *b)
{
	if (b == NULL)
		return;
	uint32_t refs = rt_blob_refs(b);
	ASSERT(refs > 0);
	/* Nobody can race with the only owner, which is spared the locked instruction. */
	if (refs == 1 || __atomic_sub_fetch(&b->refs, 1, __ATOMIC_ACQ_REL) == 0)
		free(b);
}
