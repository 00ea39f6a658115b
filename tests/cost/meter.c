#include "tests/cost/meter.h"

#include <malloc.h>
#include <stddef.h>
#include <unistd.h>

#define BYTES_A_BLOCK 16u /* as in rt_hash */
#define RUNAWAY_WORK 300000000
#define RUNAWAY_BYTES 400000000

static uint64_t work;
static int64_t live_bytes, base_bytes, peak_bytes;

uint64_t meter_take_work(void)
{
	uint64_t taken = work;
	work = 0;
	return taken;
}

uint64_t meter_take_peak_bytes(void)
{
	int64_t taken = peak_bytes - base_bytes;
	base_bytes = peak_bytes = live_bytes;
	return (uint64_t)taken;
}

static void *counted(void *p)
{
	live_bytes += (int64_t)malloc_usable_size(p);
	if (live_bytes > peak_bytes)
		peak_bytes = live_bytes;
	if (live_bytes - base_bytes > RUNAWAY_BYTES)
		_exit(METER_RUNAWAY_MEMORY);
	return p;
}

static void *uncounted(void *p)
{
	live_bytes -= (int64_t)malloc_usable_size(p);
	return p;
}

/* The compiler and the linker choose these symbols. */
void count_block(void) __asm__("__sanitizer_cov_trace_pc");
void *real_alloc(size_t bytes) __asm__("__real_malloc");
void *wrap_alloc(size_t bytes) __asm__("__wrap_malloc");
void *real_calloc(size_t count, size_t bytes) __asm__("__real_calloc");
void *wrap_calloc(size_t count, size_t bytes) __asm__("__wrap_calloc");
void *real_aligned(size_t alignment, size_t bytes) __asm__("__real_aligned_alloc");
void *wrap_aligned(size_t alignment, size_t bytes) __asm__("__wrap_aligned_alloc");
void *real_realloc(void *p, size_t bytes) __asm__("__real_realloc");
void *wrap_realloc(void *p, size_t bytes) __asm__("__wrap_realloc");
void real_free(void *p) __asm__("__real_free");
void wrap_free(void *p) __asm__("__wrap_free");
void *real_memcpy(void *to, const void *from, size_t bytes) __asm__("__real_memcpy");
void *wrap_memcpy(void *to, const void *from, size_t bytes) __asm__("__wrap_memcpy");
int real_memcmp(const void *a, const void *b, size_t bytes) __asm__("__real_memcmp");
int wrap_memcmp(const void *a, const void *b, size_t bytes) __asm__("__wrap_memcmp");

static void add_work(uint64_t amount)
{
	work += amount;
	if (work > RUNAWAY_WORK)
		_exit(METER_RUNAWAY_WORK);
}

void count_block(void) { add_work(1); }

void *wrap_memcpy(void *to, const void *from, size_t bytes)
{
	add_work(bytes / BYTES_A_BLOCK);
	return real_memcpy(to, from, bytes);
}

int wrap_memcmp(const void *a, const void *b, size_t bytes)
{
	add_work(bytes / BYTES_A_BLOCK);
	return real_memcmp(a, b, bytes);
}

void *wrap_alloc(size_t bytes) { return counted(real_alloc(bytes)); }
void *wrap_calloc(size_t count, size_t bytes) { return counted(real_calloc(count, bytes)); }
void *wrap_aligned(size_t alignment, size_t bytes)
{
	return counted(real_aligned(alignment, bytes));
}
void *wrap_realloc(void *p, size_t bytes) { return counted(real_realloc(uncounted(p), bytes)); }
void wrap_free(void *p) { real_free(uncounted(p)); }
