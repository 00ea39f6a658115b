/* ISO 8859-1. glibc's iconv needs a module for it, which a static program cannot load. */
#ifndef PANDO_LATIN1_H
#define PANDO_LATIN1_H

#include <stddef.h>
#include <stdint.h>

/* `out` needs space for 2 * n bytes. Returns how many it wrote. */
static inline size_t latin1_to_utf8(const uint8_t *p, size_t n, uint8_t *out)
{
	size_t len = 0;
	for (size_t i = 0; i < n; i++) {
		if (p[i] >= 0x80)
			out[len++] = (uint8_t)(0xc0 | p[i] >> 6);
		out[len++] = p[i] >= 0x80 ? p[i] & 0xbf : p[i];
	}
	return len;
}

#endif
