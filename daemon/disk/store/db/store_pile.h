/* An array that grows and shrinks at its end, and whose items never move. The first few are in the heap. All others are
 * in memory of the kernel's, which gets it back as they go: in the heap, nodes that stay would come to stand between
 * them. One thread may change it; while that does not, any may read. */
#ifndef PANDO_STORE_PILE_H
#define PANDO_STORE_PILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define STORE_PILE_HEAP_ITEMS 128u
#define STORE_PILE_CHUNK_ITEMS 15360u /* rows of the fold that fill a large page */

/* Zeroed at first, but for the first two. */
struct store_pile {
	size_t item_bytes; /* so many of them as a chunk has take no more than 2 MiB */
	bool at_random; /* they are used so: when there are many, large pages are worth their waste */
	size_t count;
	uint8_t *heap;
	uint8_t **chunks;
};

/* Of an empty one. */
void store_pile_done(struct store_pile *p);
/* A new last item, for the caller to fill. */
void *store_pile_push(struct store_pile *p);
/* Takes the last one away. */
void store_pile_pop(struct store_pile *p);

/* place < count */
static inline void *store_pile_at(const struct store_pile *p, size_t place)
{
	if (place < STORE_PILE_HEAP_ITEMS)
		return p->heap + place * p->item_bytes;
	place -= STORE_PILE_HEAP_ITEMS;
	return p->chunks[place / STORE_PILE_CHUNK_ITEMS] +
	       place % STORE_PILE_CHUNK_ITEMS * p->item_bytes;
}

#endif
