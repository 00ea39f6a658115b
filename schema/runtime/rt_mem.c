#include "schema/runtime/rt_mem.h"

#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_assert.h"

static void *checked(void *p)
{
	if (p == NULL)
		rt_panic(__FILE__, __LINE__, "out of memory");
	return p;
}

void *rt_alloc(size_t bytes) { return checked(malloc(bytes ? bytes : 1)); }

void *rt_calloc(size_t count, size_t bytes)
{
	return checked(calloc(count ? count : 1, bytes ? bytes : 1));
}

void *rt_alloc_aligned(size_t alignment, size_t bytes)
{
	return checked(aligned_alloc(alignment, bytes));
}

void *rt_realloc(void *p, size_t bytes) { return checked(realloc(p, bytes ? bytes : 1)); }

char *rt_strdup(const char *text)
{
	return text != NULL ? memcpy(rt_alloc(strlen(text) + 1), text, strlen(text) + 1) : NULL;
}

char *rt_text_of(const void *bytes, size_t len)
{
	char *text = rt_alloc(len + 1);
	text[len] = '\0';
	return len > 0 ? memcpy(text, bytes, len) : text;
}

void rt_free(void *p) { free(p); }
