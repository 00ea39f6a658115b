/* C strings from formats and from buffers. */
#ifndef PANDO_RT_TEXT_H
#define PANDO_RT_TEXT_H

#include "schema/runtime/rt_buf.h"

/* A new string for rt_free, never NULL. The conversions are those of rt_buf_fmt. */
[[nodiscard, gnu::format(printf, 1, 2), gnu::returns_nonnull]] char *rt_format(
	const char *fmt, ...);

/* The contents with a NUL after them, which `len` does not count. Valid until the buffer changes. Its maximum must
 * leave room for the NUL. */
[[gnu::returns_nonnull]] char *rt_buf_text(struct rt_buf *b);

#endif
