#include "daemon/disk/store/db/store_pile.h"

#include <sys/mman.h>

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

#define CHUNK_BYTES (2u << 20) /* a large page; of small ones, only those count that are used */

static void unmap(void *p, size_t bytes)
{
	int rc = bytes != 0 ? munmap(p, bytes) : 0;
	ASSERT(rc == 0);
}

static uint8_t *chunk_new(bool large_page)
{
	/* only what begins at a multiple of its size can be a large page */
	uint8_t *p = mmap(
		NULL, 2 * CHUNK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (p == MAP_FAILED)
		rt_panic(__FILE__, __LINE__, "out of memory");
	size_t before = -(uintptr_t)p & (CHUNK_BYTES - 1);
	unmap(p, before);
	p += before;
	unmap(p + CHUNK_BYTES, CHUNK_BYTES - before);
	(void)madvise(p, CHUNK_BYTES, large_page ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
	return p;
}

static bool begins_chunk(size_t place, size_t *ret_chunk)
{
	size_t behind = place - STORE_PILE_HEAP_ITEMS;
	*ret_chunk = behind / STORE_PILE_CHUNK_ITEMS;
	return place >= STORE_PILE_HEAP_ITEMS && behind % STORE_PILE_CHUNK_ITEMS == 0;
}

void *store_pile_push(struct store_pile *p)
{
	size_t chunk;
	if (p->heap == NULL) {
		ASSERT(p->item_bytes * STORE_PILE_CHUNK_ITEMS <= CHUNK_BYTES);
		p->heap = rt_alloc(STORE_PILE_HEAP_ITEMS * p->item_bytes);
	}
	if (begins_chunk(p->count, &chunk)) {
		p->chunks = rt_realloc(p->chunks, (chunk + 1) * sizeof *p->chunks);
		p->chunks[chunk] = chunk_new(p->at_random && chunk > 0);
	}
	return store_pile_at(p, p->count++);
}

void store_pile_pop(struct store_pile *p)
{
	size_t chunk;
	ASSERT(p->count > 0);
	if (begins_chunk(--p->count, &chunk))
		unmap(p->chunks[chunk], CHUNK_BYTES);
}

void store_pile_done(struct store_pile *p)
{
	ASSERT(p->count == 0);
	rt_free(p->heap);
	rt_free(p->chunks);
}
