#include "daemon/offline/zookeeper/zk_stream.h"

#define ZLIB_CONST
#include <snappy-c.h>
#include <zlib.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/zookeeper_gen.h"

#define READ_BYTES (128u << 10)
#define SNAPPY_BLOCK_BYTES_MAX (16u << 20) /* snappy-java writes 32 KiB */
#define GZIP_WINDOW_BITS (16 + MAX_WBITS)  /* the 16 selects the gzip wrapper */

enum compression { PLAIN, GZIP, SNAPPY };

struct zk_stream {
	bool (*fits)(const void *arg, size_t bytes); /* or NULL */
	const void *fits_arg;
	const struct store_fs *fs;
	int file;
	struct rt_buf path;
	struct rt_err *err;
	enum compression compression;
	uint64_t file_offset; /* of the next read */
	bool ended;           /* the buffer will get no more bytes */

	struct rt_buf input; /* compressed bytes */
	z_stream inflater;

	struct rt_buf buffer;   /* uncompressed bytes */
	uint64_t buffer_offset; /* of its first byte */
	size_t at;              /* the position within it */
	size_t summed;          /* its bytes before this are in the checksum */
	uint32_t checksum;
};

/* Appends up to `bytes` of the file; fewer only at its end. */
static int read_file(struct zk_stream *z, struct rt_buf *to, size_t bytes)
{
	uint8_t *p = rt_buf_grow(to, bytes);
	ASSERT(p != NULL);
	int64_t n = z->fs->ops->pread(z->fs->ctx, z->file, p, bytes, z->file_offset);
	to->len -= bytes;
	if (n < 0)
		return rt_err_set(z->err, store_file_code((int)n),
			"%s: offset %llu: cannot read: %s", (const char *)z->path.p,
			(unsigned long long)z->file_offset, store_file_text((int)n));
	to->len += (size_t)n;
	z->file_offset += (uint64_t)n;
	return 0;
}

static int compression_error(const struct zk_stream *z, uint64_t offset, const char *what)
{
	return rt_err_set(z->err, PANDO_ECORRUPT, "%s: offset %llu: cannot decompress: %s",
		(const char *)z->path.p, (unsigned long long)offset, what);
}

static int fill_plain(struct zk_stream *z)
{
	size_t before = z->buffer.len;
	int rc = read_file(z, &z->buffer, READ_BYTES);
	z->ended = z->buffer.len - before < READ_BYTES;
	return rc;
}

static int fill_gzip(struct zk_stream *z)
{
	z_stream *in = &z->inflater;
	if (in->avail_in == 0) {
		rt_buf_clear(&z->input);
		int rc = read_file(z, &z->input, READ_BYTES);
		if (rc != 0)
			return rc;
		in->next_in = z->input.p;
		in->avail_in = (uInt)z->input.len;
	}
	in->next_out = rt_buf_grow(&z->buffer, READ_BYTES);
	in->avail_out = READ_BYTES;
	int status = inflate(in, Z_NO_FLUSH);
	z->buffer.len -= in->avail_out;
	/* Z_BUF_ERROR: it needs input, and the file has no more */
	z->ended = status == Z_STREAM_END || status == Z_BUF_ERROR;
	if (status == Z_OK || z->ended)
		return 0;
	return compression_error(
		z, z->file_offset - in->avail_in, in->msg != NULL ? in->msg : zError(status));
}

/* Reads exactly that much into the input buffer, or ends the stream. */
static int read_input(struct zk_stream *z, size_t bytes)
{
	rt_buf_clear(&z->input);
	int rc = read_file(z, &z->input, bytes);
	z->ended = z->input.len < bytes;
	return rc;
}

static int fill_snappy(struct zk_stream *z)
{
	uint64_t offset = z->file_offset;
	int rc = read_input(z, sizeof(uint32_t));
	if (rc != 0 || z->ended)
		return rc;
	uint32_t packed = rt_load32(z->input.p);
	if (packed == 0 || packed > SNAPPY_BLOCK_BYTES_MAX)
		return compression_error(z, offset, "invalid length of a Snappy block");
	rc = read_input(z, packed);
	if (rc != 0 || z->ended)
		return rc;
	const char *block = (const char *)z->input.p;
	size_t bytes = 0;
	if (snappy_uncompressed_length(block, packed, &bytes) != SNAPPY_OK || bytes == 0 ||
		bytes > SNAPPY_BLOCK_BYTES_MAX ||
		snappy_uncompress(block, packed, (char *)rt_buf_grow(&z->buffer, bytes), &bytes) !=
			SNAPPY_OK)
		return compression_error(z, offset, "invalid Snappy block");
	return 0;
}

static int recognise_compression(struct zk_stream *z)
{
	int rc = read_file(z, &z->input, ZOOKEEPER_SNAPPY_HEADER_BYTES);
	if (rc != 0)
		return rc;
	const uint8_t *p = z->input.p;
	if (z->input.len >= sizeof(uint64_t) && rt_load64(p) == ZOOKEEPER_SNAPPY_MAGIC) {
		z->compression = SNAPPY;
		return 0;
	}
	z->file_offset = 0;
	if (z->input.len < 2 || p[0] != 0x1f || p[1] != 0x8b)
		return 0;
	int status = inflateInit2(&z->inflater, GZIP_WINDOW_BITS);
	if (status != Z_OK)
		return rt_err_set(z->err, PANDO_EIO, "%s: cannot start zlib: %s",
			(const char *)z->path.p, zError(status));
	z->compression = GZIP;
	return 0;
}

int zk_stream_open(const struct store_fs *fs, const char *dir, const char *name, bool decompress,
	struct zk_stream **ret, struct rt_err *err)
{
	struct zk_stream *z = rt_alloc(sizeof *z);
	*z = (struct zk_stream){ .fs = fs, .err = err, .checksum = (uint32_t)adler32(0, NULL, 0) };
	rt_buf_init(&z->input, SIZE_MAX);
	rt_buf_init(&z->buffer, SIZE_MAX);
	rt_buf_init(&z->path, SIZE_MAX);
	rt_buf_fmt(&z->path, "%s/%s%c", dir, name, '\0');
	int handle = fs->ops->dir_open(fs->ctx, dir, false);
	z->file = handle < 0 ? handle : fs->ops->open(fs->ctx, handle, name, false);
	if (handle >= 0)
		fs->ops->close(fs->ctx, handle);
	int rc = 0;
	if (z->file < 0)
		rc = rt_err_set(err, store_file_code(z->file), "%s/%s: cannot open: %s", dir, name,
			store_file_text(z->file));
	else if (decompress)
		rc = recognise_compression(z);
	if (rc != 0)
		zk_stream_close(z);
	*ret = rc == 0 ? z : NULL;
	return rc;
}

void zk_stream_close(struct zk_stream *z)
{
	if (z == NULL)
		return;
	if (z->compression == GZIP)
		(void)inflateEnd(&z->inflater);
	if (z->file >= 0)
		z->fs->ops->close(z->fs->ctx, z->file);
	rt_buf_done(&z->input);
	rt_buf_done(&z->buffer);
	rt_buf_done(&z->path);
	rt_free(z);
}

uint32_t zk_stream_checksum(struct zk_stream *z)
{
	if (z->summed < z->at)
		z->checksum = (uint32_t)adler32_z(
			z->checksum, z->buffer.p + z->summed, z->at - z->summed);
	z->summed = z->at;
	return z->checksum;
}

static void drop_consumed(struct zk_stream *z)
{
	if (z->at == 0)
		return;
	(void)zk_stream_checksum(z);
	rt_buf_drop(&z->buffer, z->at);
	z->buffer_offset += z->at;
	z->at = z->summed = 0;
}

void zk_stream_limit(
	struct zk_stream *z, bool (*fits)(const void *arg, size_t bytes), const void *arg)
{
	z->fits = fits;
	z->fits_arg = arg;
}

int zk_stream_peek(struct zk_stream *z, size_t bytes, struct rt_reader *ret)
{
	ASSERT(bytes > 0);
	int rc = 0;
	while (rc == 0 && !z->ended && z->buffer.len - z->at < bytes) {
		drop_consumed(z);
		if (z->fits != NULL && !z->fits(z->fits_arg, z->buffer.cap)) {
			rc = rt_err_set(z->err, PANDO_ELIMIT,
				"%s: offset %llu%s: the data does not fit in memory; give this process more, "
				"and raise memoryBudgetBytes if it is set",
				(const char *)z->path.p, (unsigned long long)zk_stream_offset(z),
				z->compression != PLAIN ? ZK_DECOMPRESSED : "");
			break;
		}
		rc = z->compression == GZIP     ? fill_gzip(z)
		     : z->compression == SNAPPY ? fill_snappy(z)
						: fill_plain(z);
	}
	*ret = rt_reader_of(z->at > 0 ? z->buffer.p + z->at : z->buffer.p, z->buffer.len - z->at);
	return rc;
}

void zk_stream_skip(struct zk_stream *z, size_t bytes)
{
	ASSERT(bytes <= z->buffer.len - z->at);
	z->at += bytes;
}

uint64_t zk_stream_offset(const struct zk_stream *z) { return z->buffer_offset + z->at; }

bool zk_stream_is_compressed(const struct zk_stream *z) { return z->compression != PLAIN; }

void zk_stream_place(const struct zk_stream *z, struct rt_buf *out)
{
	rt_buf_fmt(out, "%s: offset %llu%s", (const char *)z->path.p,
		(unsigned long long)zk_stream_offset(z),
		z->compression != PLAIN ? ZK_DECOMPRESSED : "");
}

int zk_stream_corrupt(const struct zk_stream *z, const char *fmt, ...)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	va_list ap;
	zk_stream_place(z, &text);
	rt_buf_str(&text, ": ");
	va_start(ap, fmt);
	rt_buf_vfmt(&text, fmt, ap);
	va_end(ap);
	return rt_err_set(z->err, PANDO_ECORRUPT, "%.*s", (int)text.len, (const char *)text.p);
}
