#include "common/unpack/unpack.h"

#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>

#include "schema/runtime/rt_assert.h"

enum { PIECE_BYTES = 16384, GZIP_HEADER = 16 };

enum packing packing_of(struct rt_slice bytes)
{
	const uint8_t *p = bytes.p;
	if (bytes.len < 4)
		return PACKING_NONE;
	if (memcmp(p, "\x1f\x8b", 2) == 0)
		return PACKING_GZIP;
	if (memcmp(p, "\x28\xb5\x2f\xfd", 4) == 0)
		return PACKING_ZSTD;
	/* RFC 1950, section 2.2 */
	return (p[0] & 0x0f) == Z_DEFLATED && (p[0] << 8 | p[1]) % 31 == 0 ? PACKING_ZLIB
									   : PACKING_NONE;
}

const char *packing_name(enum packing packing)
{
	static const char *const names[] = { NULL, "gzip", "zlib", "zstd" };
	return names[packing];
}

static bool inflate_all(bool is_gzip, struct rt_slice bytes, struct rt_buf *out)
{
	z_stream z = { .next_in = bytes.p, .avail_in = bytes.len };
	int rc = inflateInit2(&z, MAX_WBITS + (is_gzip ? GZIP_HEADER : 0));
	ASSERT(rc == Z_OK); /* out of memory, as in rt_alloc */
	while (rc == Z_OK && !out->overflow) {
		uint8_t piece[PIECE_BYTES];
		z.next_out = piece;
		z.avail_out = sizeof piece;
		rc = inflate(&z, Z_NO_FLUSH);
		rt_buf_put(out, piece, sizeof piece - z.avail_out);
		/* A gzip file is a series of members. */
		if (rc == Z_STREAM_END && is_gzip && z.avail_in > 0)
			rc = inflateReset(&z);
	}
	inflateEnd(&z);
	return rc == Z_STREAM_END && z.avail_in == 0;
}

static bool unzstd_all(struct rt_slice bytes, struct rt_buf *out)
{
	ZSTD_DCtx *z = ZSTD_createDCtx();
	ASSERT(z != NULL); /* likewise */
	ZSTD_inBuffer in = { bytes.p, bytes.len, 0 };
	size_t wanted;
	bool has_more;
	do {
		uint8_t piece[PIECE_BYTES];
		ZSTD_outBuffer to = { piece, sizeof piece, 0 };
		wanted = ZSTD_decompressStream(z, &to, &in);
		rt_buf_put(out, piece, to.pos);
		has_more = in.pos < in.size || (wanted != 0 && to.pos == to.size);
	} while (has_more && !ZSTD_isError(wanted) && !out->overflow);
	ZSTD_freeDCtx(z);
	return wanted == 0;
}

bool unpack(enum packing packing, struct rt_slice bytes, struct rt_buf *out)
{
	if (packing == PACKING_NONE)
		return false;
	bool is_complete = packing == PACKING_ZSTD
				   ? unzstd_all(bytes, out)
				   : inflate_all(packing == PACKING_GZIP, bytes, out);
	return is_complete && !out->overflow;
}
