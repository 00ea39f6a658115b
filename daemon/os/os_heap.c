/* The heap, which all threads share: it grows in large steps, and from some size on in large pages.
 * They save most of the time that the kernel takes for a start, and a good part of what looking for nodes costs. */
#include "daemon/os/os_heap.h"

#include <malloc.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include "daemon/os/os_limits.h"

#ifdef __GLIBC__

#define STEP_BYTES (16 << 20)
#define SMALL_BYTES                                                                                \
	(32 << 20) /* a server that has no more than this wastes no part of a large page */
/* While malloc_trim runs nobody can allocate, for up to a fifth of a millisecond each resident mebibyte of all heaps.
 * Up to this size that is at most a tenth of a second; a larger process keeps what it has, or the other members would
 * take it for dead. */
#define REST_BYTES (512u << 20)

#define SMALL_STEP_BYTES (1 << 20)
#define SMALL_STACK_BYTES (2u << 20) /* what glibc gives a thread when there is no stack limit */

static _Thread_local bool first_thread;
static bool economical;
static char *begin, *end;

static uintptr_t page_of(const char *p)
{
	return (uintptr_t)p & ~((uintptr_t)sysconf(_SC_PAGESIZE) - 1);
}

void heap_init(void)
{
	first_thread = true;
	begin = end = sbrk(0);
	/* Memory freed in one arena is of no use to another, so each would keep its own peak, and no budget could hold.
	 * Small blocks still come from a cache of each thread's, without a lock. */
	mallopt(M_ARENA_MAX, 1);
	/* buffers of a turn come and go: keep their memory instead of asking the kernel each time; what is larger goes
	 * back to it when it is freed. Unless memory is scarce, the largest value is such a buffer too: each of its
	 * copies would otherwise begin with a page fault for every 4 KiB. */
	mallopt(M_MMAP_THRESHOLD, economical ? 128 << 10 : 4 << 20);
	mallopt(M_TRIM_THRESHOLD, 4 * (economical ? SMALL_STEP_BYTES : STEP_BYTES));
	mallopt(M_TOP_PAD, economical ? SMALL_STEP_BYTES : STEP_BYTES);
}

void heap_economise(void)
{
	economical = true;
	pthread_attr_t attr;
	pthread_attr_init(&attr);
	pthread_attr_setstacksize(&attr, SMALL_STACK_BYTES);
	pthread_setattr_default_np(&attr);
	pthread_attr_destroy(&attr);
}

void heap_look(void)
{
	if (!first_thread)
		return; /* another server's state is read by the store thread */
	char *now = sbrk(0);
	if (now > end && now - begin > SMALL_BYTES) {
		uintptr_t from = page_of(end);
		/* where there are none, small ones do */
		(void)madvise((void *)from, (size_t)((uintptr_t)now - from), MADV_HUGEPAGE);
	}
	end = now;
}

static void advise_all(int advice)
{
	uintptr_t from = page_of(begin);
	(void)madvise((void *)from, (size_t)((uintptr_t)sbrk(0) - from), advice);
}

void heap_rest(void)
{
	if (os_resident_bytes() <= REST_BYTES)
		heap_release();
}

void heap_release(void)
{
	/* in large pages the kernel would soon fill up again what is given back here */
	advise_all(MADV_NOHUGEPAGE);
	(void)malloc_trim(0);
}

void heap_work(void) { advise_all(MADV_HUGEPAGE); }

#else /* Other allocators have no such knobs, and return memory by themselves. */

void heap_init(void) {}
void heap_look(void) {}
void heap_rest(void) {}
void heap_work(void) {}
void heap_release(void) {}
void heap_economise(void) {}

#endif
