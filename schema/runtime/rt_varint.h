/* The type varint of generated codecs: a u64 in LEB128, seven bits a byte from the lowest up. The top bit of a byte
 * says that another follows. Only the shortest encoding of a number is valid. */
#ifndef PANDO_RT_VARINT_H
#define PANDO_RT_VARINT_H

#include "schema/runtime/rt_codec.h"

static inline size_t rt_varint_size(uint64_t v)
{
	return (size_t)(70 - __builtin_clzll(v | 1)) / 7;
}

static inline uint64_t rt_get_varint(struct rt_reader *r)
{
	uint64_t v = rt_get_u8(r);
	if (v < 0x80)
		return v;
	v &= 0x7f;
	for (unsigned shift = 7;; shift += 7) {
		uint64_t byte = rt_get_u8(r);
		if (byte == 0 || (shift == 63 && byte > 1)) {
			r->bad = true;
			return 0;
		}
		v |= (byte & 0x7f) << shift;
		if (byte < 0x80)
			return v;
	}
}

static inline void rt_put_varint(struct rt_writer *w, uint64_t v)
{
	for (; v >= 0x80; v >>= 7)
		rt_put_u8(w, (uint8_t)(v | 0x80));
	rt_put_u8(w, (uint8_t)v);
}

#endif
