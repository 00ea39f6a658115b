/* The encoding of a large value, by itself or as its difference from a base.
 *
 * The bytes that it shares with the base at both ends are left out. The rest is compressed if that makes it smaller,
 * with the rest of the base as a dictionary if the two are alike. A history_delta (disk.def) says what was done. */
#ifndef PANDO_HISTORY_DELTA_H
#define PANDO_HISTORY_DELTA_H

#include <zstd.h>

#include "schema/disk_gen.h"
#include "schema/runtime/rt_buf.h"

/* Returns the bytes to store, which lie in `value` or in `scratch`. The base may be empty, but not null. */
struct rt_slice delta_encode(ZSTD_CCtx *compressor, struct rt_slice base, struct rt_slice value,
	struct rt_buf *scratch, struct disk_history_delta *ret);

/* Whether decoding needs the base. */
static inline bool delta_has_base(const struct disk_history_delta *d)
{
	return d->prefix_bytes > 0 || d->suffix_bytes > 0 ||
	       d->coding == DISK_HISTORY_CODING_DICTIONARY;
}

/* Replaces the base, which `value` holds, with the value. False if the input is malformed, or the result would exceed
 * the buffer's bound. */
bool delta_decode(ZSTD_DCtx *decompressor, const struct disk_history_delta *d,
	struct rt_slice stored, struct rt_buf *value);

#endif
