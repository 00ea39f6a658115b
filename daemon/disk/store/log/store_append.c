#include "daemon/disk/store/log/store_append.h"

#include <errno.h>
#include <string.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

#define BLOCK STORE_FILE_BLOCK_BYTES
/* Each write waits for the disk: with so much, even one across a network spends its time on the bytes. */
#define WRITE_BYTES (2u << 20)
/* Zeros ahead: so many at a time, but at most this share of the file. Few enough for a write not to
 * take long, and enough for under 1 % of lone writes to be that write. */
#define ZEROS_BYTES (512u << 10)
#define ZEROS_PER_FILE 128u
/* A larger write takes long anyway, and zeros would double the disk's work. */
#define SMALL_WRITE_BYTES (32u << 10)

int store_append_begin(struct store_append *a, const struct store_fs *fs, int dir, const char *name,
	int file, uint64_t file_bytes, uint64_t offset)
{
	*a = (struct store_append){ .fs = fs, .file = file, .direct = -1, .at = offset,
		.file_bytes = file_bytes, .initialised = file_bytes };
	if (name != NULL && file_bytes % BLOCK == 0)
		a->direct = fs->ops->open_direct(fs->ctx, dir, name);
	a->cap = file_bytes < WRITE_BYTES ? ((size_t)file_bytes + BLOCK - 1) / BLOCK * BLOCK
					  : WRITE_BYTES;
	a->blocks = rt_alloc_aligned(BLOCK, a->cap);
	if (a->direct < 0)
		return 0; /* whatever the reason: the cache does it too */
	a->len = offset % BLOCK;
	a->at = offset - a->len;
	int64_t n = fs->ops->pread(fs->ctx, file, a->blocks, a->len, a->at);
	return n < 0 ? (int)n : (size_t)n == a->len ? 0 : -EIO;
}

void store_append_done(struct store_append *a)
{
	if (a->fs != NULL && a->direct >= 0)
		a->fs->ops->close(a->fs->ctx, a->direct);
	rt_free(a->blocks);
	*a = (struct store_append){ 0 };
}

void store_append_uninitialised(struct store_append *a, uint64_t offset) { a->initialised = offset; }

/* How much to write for `bytes` of whole blocks. */
static size_t with_zeros_ahead(const struct store_append *a, size_t bytes)
{
	if (a->direct < 0 || a->at + bytes <= a->initialised || bytes > SMALL_WRITE_BYTES)
		return bytes;
	uint64_t most = a->file_bytes / ZEROS_PER_FILE / BLOCK * BLOCK;
	most = most < ZEROS_BYTES ? most : ZEROS_BYTES;
	most = most < a->file_bytes - a->at ? most : a->file_bytes - a->at;
	ASSERT(most <= a->cap);
	return most > bytes ? (size_t)most : bytes;
}

int store_append_write(struct store_append *a)
{
	if (!a->waits)
		return 0;
	size_t part = a->direct >= 0 ? a->len % BLOCK : 0, whole = a->len - part,
	       end = with_zeros_ahead(a, part != 0 ? whole + BLOCK : whole);
	memset(a->blocks + a->len, 0, end - a->len);
	int rc = a->direct >= 0 ? a->fs->ops->pwrite(a->fs->ctx, a->direct, a->blocks, end, a->at)
				: -EINVAL;
	/* some filesystems say only now that they want other blocks, or none */
	if (rc == -EINVAL)
		rc = a->fs->ops->pwrite(a->fs->ctx, a->file, a->blocks, end, a->at);
	if (rc != 0) {
		a->initialised = a->file_bytes; /* a full disk may have room without the zeros */
		return rc;
	}
	if (a->initialised < a->at + end)
		a->initialised = a->at + end;
	if (whole != 0)
		memcpy(a->blocks, a->blocks + whole, part);
	a->at += whole;
	a->len = part;
	a->waits = false;
	return 0;
}

static void grow(struct store_append *a)
{
	uint8_t *blocks = rt_alloc_aligned(BLOCK, 2 * a->cap);
	memcpy(blocks, a->blocks, a->len);
	rt_free(a->blocks);
	a->blocks = blocks;
	a->cap *= 2;
}

int store_append_put(struct store_append *a, const uint8_t *bytes, size_t len)
{
	for (size_t n; len > 0; bytes += n, len -= n) {
		if (a->len == a->cap) /* the disk was full */
			grow(a);
		n = len < a->cap - a->len ? len : a->cap - a->len;
		memcpy(a->blocks + a->len, bytes, n);
		a->len += n;
		a->waits = true;
		int rc = a->len == a->cap || a->direct < 0 ? store_append_write(a) : 0;
		if (rc != 0 && store_file_code(rc) != PANDO_ENOSPC)
			return rc;
	}
	return 0;
}

void store_append_seek(struct store_append *a, uint64_t offset)
{
	ASSERT(offset % BLOCK == 0);
	a->at = offset;
	a->len = 0;
	a->waits = false;
}
