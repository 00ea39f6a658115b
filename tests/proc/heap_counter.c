/* Loaded before the C library: counts the bytes that are in use on the heap, in the first eight bytes of the file that
 * PANDO_HEAP_FILE names. Unlike the resident size, that count falls as soon as memory is freed. */
#include <dlfcn.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))
/* Declares `next` as the C library's function of that name. */
#define NEXT(name)                                                                                 \
	static __typeof__(name) *next;                                                             \
	if (next == NULL)                                                                          \
	next = dlsym(RTLD_NEXT, #name)

static uint64_t early_bytes, *bytes = &early_bytes;

__attribute__((constructor)) static void map_file(void)
{
	const char *path = getenv("PANDO_HEAP_FILE");
	int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
	bytes = mmap(NULL, sizeof *bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED)
		abort();
	*bytes = early_bytes;
	close(fd);
}

static void *counted(void *block, size_t freed_bytes)
{
	__atomic_add_fetch(
		bytes, (uint64_t)malloc_usable_size(block) - freed_bytes, __ATOMIC_RELAXED);
	return block;
}

EXPORTED void *malloc(size_t size)
{
	NEXT(malloc);
	return counted(next(size), 0);
}

EXPORTED void *calloc(size_t nmemb, size_t size)
{
	NEXT(calloc);
	return counted(next(nmemb, size), 0);
}

EXPORTED void *aligned_alloc(size_t alignment, size_t size)
{
	NEXT(aligned_alloc);
	return counted(next(alignment, size), 0);
}

EXPORTED void *realloc(void *ptr, size_t size)
{
	NEXT(realloc);
	size_t old_bytes = malloc_usable_size(ptr);
	return counted(next(ptr, size), old_bytes);
}

EXPORTED void free(void *ptr)
{
	NEXT(free);
	(void)counted(NULL, malloc_usable_size(ptr));
	next(ptr);
}
