/* Allocation for the daemon: a failure is fatal by policy (limits at admission keep it rare), so callers
 * never look at NULL. libclient does not use these. */
#ifndef PANDO_RT_MEM_H
#define PANDO_RT_MEM_H

#include <stddef.h>

void *rt_alloc(size_t bytes);
/* Zeroed; count * bytes may not overflow (fatal). */
void *rt_calloc(size_t count, size_t bytes);
/* At a multiple of `alignment`, a power of two. */
void *rt_alloc_aligned(size_t alignment, size_t bytes);
void *rt_realloc(void *p, size_t bytes);
/* Makes room for one more element in an array with `count` in use: a full array's capacity doubles, and an empty one's
 * becomes first_cap. The arguments are evaluated more than once. */
#define RT_MAKE_ROOM(array, count, cap, first_cap)                                                 \
	do {                                                                                       \
		if ((count) == (cap)) {                                                            \
			(cap) = (cap) != 0 ? 2 * (cap) : (first_cap);                              \
			(array) = rt_realloc(array, (cap) * sizeof *(array));                      \
		}                                                                                  \
	} while (0)
/* A copy for rt_free; NULL for NULL. */
char *rt_strdup(const char *text);
/* A copy of `len` bytes with a NUL after them, for rt_free. `bytes` may be NULL if there are none. */
char *rt_text_of(const void *bytes, size_t len);
void rt_free(void *p);

#endif
