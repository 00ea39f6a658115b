/* The encoding of the history's large values. The input is a history_delta, a base and some more bytes. Those are
 * decoded as they are, and also encoded as a value, which has to come back. */
#include "daemon/history/history_delta.h"
#include "tests/fuzz/fuzz.h"

static bool decodes_to(const struct disk_history_delta *delta, struct rt_slice base,
	struct rt_slice stored, struct rt_slice expected)
{
	ZSTD_DCtx *z = ZSTD_createDCtx();
	struct rt_buf value;
	rt_buf_init(&value, (1u << 20) + base.len + expected.len);
	if (delta_has_base(delta))
		rt_buf_slice(&value, base);
	bool is_same = delta_decode(z, delta, stored, &value) &&
		       rt_slice_eq(rt_slice_of(value.p, value.len), expected);
	rt_buf_done(&value);
	(void)ZSTD_freeDCtx(z);
	return is_same;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct rt_reader r = rt_reader_of(data, size);
	struct disk_history_delta delta;
	if (disk_history_delta_decode(&r, &delta) != 0)
		return 0;
	struct rt_slice base = rt_get_slice(&r);
	if (r.bad || base.p == NULL || rt_left(&r) == 0)
		return 0;
	struct rt_slice rest = rt_slice_of(r.p, rt_left(&r));
	(void)decodes_to(&delta, base, rest, rest);

	ZSTD_CCtx *z = ZSTD_createCCtx();
	struct rt_buf scratch;
	rt_buf_init(&scratch, SIZE_MAX);
	struct rt_slice stored = delta_encode(z, base, rest, &scratch, &delta);
	bool comes_back = decodes_to(&delta, base, stored, rest);
	ASSERT(comes_back && stored.len <= rest.len);
	rt_buf_done(&scratch);
	(void)ZSTD_freeCCtx(z);
	return 0;
}
