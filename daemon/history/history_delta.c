#include "daemon/history/history_delta.h"

#include "schema/runtime/rt_mem.h"

/* A saving of less than this fraction is not worth depending on a base, or decompressing. */
#define SAVING_RATIO 16
#define COMPRESS_BYTES_MIN 64u
#define COMPARE_BYTES 256u
#define PROBES 4u
#define PROBE_BYTES 48u
#define PROBE_REACH_BYTES 1024u
#define SAMPLES 5u
#define SAMPLE_BYTES 256u
#define SAMPLED_BYTES_MIN 8192u
#define RANDOM_DIFFERENT_MIN 140u

static size_t common_prefix(const uint8_t *a, const uint8_t *b, size_t most)
{
	size_t n = 0;
	while (n + COMPARE_BYTES <= most && memcmp(a + n, b + n, COMPARE_BYTES) == 0)
		n += COMPARE_BYTES;
	while (n < most && a[n] == b[n])
		n++;
	return n;
}

static size_t common_suffix(const uint8_t *a_end, const uint8_t *b_end, size_t most)
{
	size_t n = 0;
	while (n + COMPARE_BYTES <= most &&
		memcmp(a_end - n - COMPARE_BYTES, b_end - n - COMPARE_BYTES, COMPARE_BYTES) == 0)
		n += COMPARE_BYTES;
	while (n < most && *(a_end - n - 1) == *(b_end - n - 1))
		n++;
	return n;
}

/* Whether a sample of the value occurs near the same place in the base. Indexing a dictionary costs many times more. */
static bool are_alike(struct rt_slice base, struct rt_slice value)
{
	size_t reach = PROBE_REACH_BYTES +
		       (base.len > value.len ? base.len - value.len : value.len - base.len);
	for (size_t i = 1; i <= PROBES && value.len >= PROBE_BYTES; i++) {
		size_t at = (value.len - PROBE_BYTES) / (PROBES + 1) * i;
		size_t from = at > reach ? at - reach : 0;
		size_t to = at + reach < base.len ? at + reach : base.len;
		if (from < to &&
			memmem(base.p + from, to - from, value.p + at, PROBE_BYTES) != NULL)
			return true;
	}
	return false;
}

/* Whether every sample has as many different bytes as random or encrypted data: about 162 in 256, where text has fewer
 * than 100. Zstandard would only copy such a value, at several times the cost of a copy. */
static bool looks_random(struct rt_slice value)
{
	for (size_t i = 0; i < SAMPLES && value.len >= SAMPLED_BYTES_MIN; i++) {
		const uint8_t *sample = value.p + (value.len - SAMPLE_BYTES) / (SAMPLES - 1) * i;
		bool is_seen[256] = { 0 };
		unsigned different = 0;
		for (size_t at = 0; at < SAMPLE_BYTES; at++) {
			different += !is_seen[sample[at]];
			is_seen[sample[at]] = true;
		}
		if (different < RANDOM_DIFFERENT_MIN)
			return false;
	}
	return value.len >= SAMPLED_BYTES_MIN;
}

static size_t must(size_t result)
{
	if (ZSTD_isError(result))
		rt_panic(__FILE__, __LINE__, ZSTD_getErrorName(result));
	return result;
}

/* Zstandard skips ahead ever faster while it finds no match, so trying it on random bytes costs little. Short matches
 * would prevent that for text such as hexadecimal digits, in which they occur by chance. */
static struct rt_slice compress(
	ZSTD_CCtx *z, struct rt_slice dictionary, struct rt_slice data, struct rt_buf *out)
{
	must(ZSTD_CCtx_reset(z, ZSTD_reset_session_and_parameters));
	must(ZSTD_CCtx_setParameter(z, ZSTD_c_compressionLevel, 1));
	must(ZSTD_CCtx_setParameter(z, ZSTD_c_minMatch, 7));
	if (dictionary.len > 0) {
		/* Both parameters have to cover the dictionary. The library lowers them for smaller inputs. */
		must(ZSTD_CCtx_setParameter(z, ZSTD_c_windowLog, 27));
		must(ZSTD_CCtx_setParameter(z, ZSTD_c_hashLog, 17));
		must(ZSTD_CCtx_refPrefix(z, dictionary.p, dictionary.len));
	}
	size_t room = ZSTD_compressBound(data.len);
	rt_buf_clear(out);
	uint8_t *p = rt_buf_grow(out, room);
	return rt_slice_of(p, must(ZSTD_compress2(z, p, room, data.p, data.len)));
}

struct rt_slice delta_encode(ZSTD_CCtx *compressor, struct rt_slice base, struct rt_slice value,
	struct rt_buf *scratch, struct disk_history_delta *ret)
{
	size_t most = base.len < value.len ? base.len : value.len;
	size_t prefix = common_prefix(base.p, value.p, most);
	size_t suffix = common_suffix(base.p + base.len, value.p + value.len, most - prefix);
	if (prefix + suffix < value.len / SAVING_RATIO)
		prefix = suffix = 0;
	struct rt_slice old = rt_slice_of(base.p + prefix, base.len - prefix - suffix);
	struct rt_slice middle = rt_slice_of(value.p + prefix, value.len - prefix - suffix);
	*ret = (struct disk_history_delta){ .prefix_bytes = (uint32_t)prefix,
		.middle_bytes = middle.len,
		.suffix_bytes = (uint32_t)suffix,
		.coding = DISK_HISTORY_CODING_RAW };
	if (middle.len < COMPRESS_BYTES_MIN)
		return middle;
	if (!are_alike(old, middle))
		old.len = 0;
	if (old.len == 0 && looks_random(middle))
		return middle;
	struct rt_slice packed = compress(compressor, old, middle, scratch);
	if (packed.len > middle.len - middle.len / SAVING_RATIO)
		return middle;
	ret->coding = old.len > 0 ? DISK_HISTORY_CODING_DICTIONARY : DISK_HISTORY_CODING_COMPRESSED;
	return packed;
}

static bool decompress(ZSTD_DCtx *z, struct rt_slice dictionary, struct rt_slice stored,
	uint8_t *out, size_t bytes)
{
	must(ZSTD_DCtx_refPrefix(z, dictionary.p, dictionary.len));
	bool is_whole = ZSTD_decompressDCtx(z, out, bytes, stored.p, stored.len) == bytes;
	must(ZSTD_DCtx_reset(z, ZSTD_reset_session_and_parameters));
	return is_whole;
}

/* The buffer has space for the result. */
static void splice_middle(
	struct rt_buf *value, const struct disk_history_delta *d, const uint8_t *middle)
{
	uint8_t *at = value->p + d->prefix_bytes;
	memmove(at + d->middle_bytes, value->p + value->len - d->suffix_bytes, d->suffix_bytes);
	memcpy(at, middle, d->middle_bytes);
	value->len = (size_t)d->prefix_bytes + d->middle_bytes + d->suffix_bytes;
}

bool delta_decode(ZSTD_DCtx *decompressor, const struct disk_history_delta *d,
	struct rt_slice stored, struct rt_buf *value)
{
	size_t shared = (size_t)d->prefix_bytes + d->suffix_bytes, bytes = shared + d->middle_bytes;
	if (bytes == 0 || shared > value->len || d->coding > DISK_HISTORY_CODING_DICTIONARY ||
		(bytes > value->len && !rt_buf_reserve(value, bytes - value->len)))
		return false;
	if (d->coding == DISK_HISTORY_CODING_RAW) {
		if (stored.len != d->middle_bytes)
			return false;
		splice_middle(value, d, stored.p);
		return true;
	}
	struct rt_slice dictionary = rt_slice_of(value->p + d->prefix_bytes,
		d->coding == DISK_HISTORY_CODING_DICTIONARY ? value->len - shared : 0);
	uint8_t *middle = rt_alloc((size_t)d->middle_bytes + 1);
	bool is_whole = decompress(decompressor, dictionary, stored, middle, d->middle_bytes);
	if (is_whole)
		splice_middle(value, d, middle);
	rt_free(middle);
	return is_whole;
}
