#include "daemon/store/log/store_append.h"

#include <errno.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"

#define BLOCK STORE_FILE_BLOCK_BYTES
/* Each write waits for the disk: with so much, even one across a network spends its time on the bytes. */
#define WRITE_BYTES (2u << 20)

int store_append_begin(struct store_append *a, const struct store_fs *fs, int dir, const char *name,
	int file, uint64_t file_bytes, uint64_t offset)
{
	*a = (struct store_append){ .fs = fs, .file = file, .direct = -1, .at = offset };
	if (name != NULL && file_bytes % BLOCK == 0)
		a->direct = fs->ops->open_direct(fs->ctx, dir, name);
	if (a->direct < 0)
		return 0; /* whatever the reason: the cache does it too */
	a->cap = file_bytes < WRITE_BYTES ? (size_t)file_bytes : WRITE_BYTES;
	a->blocks = rt_alloc_aligned(BLOCK, a->cap);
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

int store_append_write(struct store_append *a)
{
	if (!a->waits)
		return 0;
	size_t part = a->len % BLOCK, whole = a->len - part,
	       end = part != 0 ? whole + BLOCK : whole;
	memset(a->blocks + a->len, 0, end - a->len);
	int rc = a->fs->ops->pwrite(a->fs->ctx, a->direct, a->blocks, end, a->at);
	/* some filesystems say only now that they want other blocks, or none */
	if (rc == -EINVAL)
		rc = a->fs->ops->pwrite(a->fs->ctx, a->file, a->blocks, end, a->at);
	if (whole != 0)
		memcpy(a->blocks, a->blocks + whole, part);
	a->at += whole;
	a->len = part;
	a->waits = false;
	return rc;
}

int store_append_put(struct store_append *a, const uint8_t *bytes, size_t len)
{
	if (a->direct < 0) {
		a->at += len;
		return a->fs->ops->pwrite(a->fs->ctx, a->file, bytes, len, a->at - len);
	}
	int rc = 0;
	for (size_t n; rc == 0 && len > 0; bytes += n, len -= n) {
		n = len < a->cap - a->len ? len : a->cap - a->len;
		memcpy(a->blocks + a->len, bytes, n);
		a->len += n;
		a->waits = true;
		if (a->len == a->cap)
			rc = store_append_write(a);
	}
	return rc;
}
