/* Counts the blocks of memory in use, so that every run is checked for leaks and not only those under a sanitizer. The
 * linker sends the simulator's own calls here; see meson.build. What the C library allocates in other functions is
 * counted only when it is freed, which may hide a leak but never shows one. */
#include "tests/sim/sim_leaks.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>

static int64_t blocks;
bool leaks_may_refuse;
unsigned leaks_refuse_in;

int64_t leaks_live_blocks(void) { return blocks; }

#ifdef SIM_WRAPS_MALLOC

static bool refuses(void)
{
	return leaks_may_refuse && leaks_refuse_in > 0 && --leaks_refuse_in == 0;
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's names */
#define COUNTED(type, name, parameters, arguments, is_new)                                         \
	type __real_##name parameters;                                                             \
	type __wrap_##name parameters;                                                             \
	type __wrap_##name parameters                                                              \
	{                                                                                          \
		if (refuses())                                                                     \
			return NULL;                                                               \
		blocks += (is_new);                                                                \
		return __real_##name arguments;                                                    \
	}

COUNTED(void *, malloc, (size_t bytes), (bytes), true)
COUNTED(void *, calloc, (size_t count, size_t bytes), (count, bytes), true)
COUNTED(void *, realloc, (void *p, size_t bytes), (p, bytes), p == NULL)
COUNTED(void *, aligned_alloc, (size_t alignment, size_t bytes), (alignment, bytes), true)
COUNTED(char *, strdup, (const char *text), (text), true)
COUNTED(char *, strndup, (const char *text, size_t most), (text, most), true)
COUNTED(FILE *, open_memstream, (char **ret, size_t *ret_bytes), (ret, ret_bytes), true)

#define PRINTING(name, format_at, ...)                                                             \
	__attribute__((format(printf, format_at, format_at + 1))) int __wrap_##name(               \
		__VA_ARGS__, const char *format, ...);                                             \
	int __wrap_##name(__VA_ARGS__, const char *format, ...)                                    \
	{                                                                                          \
		if (refuses())                                                                     \
			return -1;                                                                 \
		va_list arguments;                                                                 \
		va_start(arguments, format);                                                       \
		int length = vasprintf(ret, format, arguments);                                    \
		va_end(arguments);                                                                 \
		blocks++;                                                                          \
		return length;                                                                     \
	}

PRINTING(asprintf, 2, char **ret)
PRINTING(__asprintf_chk, 3, char **ret, int flag) /* with _FORTIFY_SOURCE */

void __real_free(void *p);
void __wrap_free(void *p);

void __wrap_free(void *p)
{
	blocks -= p != NULL;
	__real_free(p);
}
/* NOLINTEND(bugprone-reserved-identifier) */

#endif
