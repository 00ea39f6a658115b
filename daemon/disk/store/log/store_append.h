/* Writes that follow each other in a file that has its room already, past the page cache where the filesystem allows
 * that. A log is synced at once and hardly ever read: the cache would cost each byte a copy and a fresh page, each sync
 * a search for what is dirty, and other programs a gigabyte of theirs.
 *
 * Such writes are whole blocks. So the one in which the last write ended is kept here, and written again with what
 * follows; behind the end it has zeros. To the disk that is what the cache would do, but for those zeros. A caller
 * that must not have a block written twice puts whole blocks.
 *
 * Space that was only allocated is not ready: the first write to each block changes the file's metadata, and its sync
 * takes about twice as long. So in such space a small write is extended with zeros, which spares the next ones that.
 *
 * Functions return 0 or a negative errno. When the disk is full (PANDO_ENOSPC by store_file_code) nothing is lost,
 * and store_append_write can be retried. After any other error only store_append_done may be called. One thread. */
#ifndef PANDO_STORE_APPEND_H
#define PANDO_STORE_APPEND_H

#include "daemon/disk/store/store_file.h"

struct store_append {
	const struct store_fs *fs; /* NULL: not begun, as when it is zeroed */
	int file;                  /* the caller's */
	int direct;                /* the same file; negative: writes go through the cache */
	uint8_t *blocks;
	size_t cap;
	uint64_t at; /* in the file, of the first of them */
	size_t len;
	uint64_t file_bytes;
	uint64_t initialised; /* no zeros are needed before this offset */
	bool waits; /* some of that is not written */
};

/* From this offset on in the open file of that name and size. fs and the handle must live until store_append_done.
 * Without a name writes go through the cache, and wait for no disk. */
__attribute__((warn_unused_result)) int store_append_begin(struct store_append *a,
	const struct store_fs *fs, int dir, const char *name, int file, uint64_t file_bytes,
	uint64_t offset);
/* After store_append_begin: the file may never have been written from this offset on. */
void store_append_uninitialised(struct store_append *a, uint64_t offset);
/* What was not written is forgotten. It can be begun again; one that was not begun is fine. */
void store_append_done(struct store_append *a);

/* Copies the bytes, which have to fit into the file; they may wait for store_append_write, which is also
 * the one to report a full disk. */
__attribute__((warn_unused_result)) int store_append_put(
	struct store_append *a, const uint8_t *bytes, size_t len);
/* All that was put can be read from the file afterwards, and is durable with its next sync. */
__attribute__((warn_unused_result)) int store_append_write(struct store_append *a);
/* Discards what was not written, and continues at this offset, a multiple of the block size. */
void store_append_seek(struct store_append *a, uint64_t offset);

#endif
