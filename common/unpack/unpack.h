/* Decompressing a value that is in memory. */
#ifndef PANDO_UNPACK_H
#define PANDO_UNPACK_H

#include "schema/runtime/rt_buf.h"

enum packing { PACKING_NONE, PACKING_GZIP, PACKING_ZLIB, PACKING_ZSTD };

/* The format whose header the bytes begin with. Plain text can look like zlib's, so only `unpack` is sure. */
enum packing packing_of(struct rt_slice bytes);
/* "gzip", "zlib", "zstd", or NULL for none. Static. */
const char *packing_name(enum packing packing);

/* Appends the contents, and returns whether all of the bytes are complete streams of that format, with the right
 * checksums. It also gives up when `out` overflows. */
[[nodiscard]] bool unpack(enum packing packing, struct rt_slice bytes, struct rt_buf *out);

#endif
