/* Blobs: byte strings that are written once, and not through SQLite's write-ahead log.
 *
 * A blob's whole pages are in the values file, where a row of the table extents locates them. The rest is a row of the
 * table tails. Nothing else records which pages are in use, so the database's transactions cover both files:
 *
 * B1  pages are on disk before the transaction that refers to them is committed (file_commit)
 * B2  a page is reused only when the transaction that freed it is on disk
 * B3  a page belongs to one blob, and is always written whole, so it keeps nothing of an earlier one
 *
 * Failures are recorded in the history_file. The caller has to verify what it reads. */
#ifndef PANDO_HISTORY_BLOBS_H
#define PANDO_HISTORY_BLOBS_H

#include "schema/runtime/rt_buf.h"

struct history_file;

/* The allocator of the values file's pages. All zero is an empty one. */
struct blobs {
	/* A bit for each page that cannot be allocated. */
	uint64_t *taken;
	size_t words;
	/* No page before this one is free. */
	uint32_t search_page;
	uint32_t file_pages, used_pages;
	/* Freed by the open transaction, and still taken (B2). */
	struct disk_history_extent *freed;
	size_t freed_count;
};

/* Finds out which pages are in use. The allocator has to be empty, and the file without a transaction
 * unless it is new. */
void blobs_load(struct blobs *b, struct history_file *f);
/* Frees the allocator's memory, and leaves it empty. */
void blobs_reset(struct blobs *b);
/* To be called after every commit. */
void blobs_committed(struct blobs *b, struct history_file *f);

/* Stores a blob under an unused id. Returns how many of its bytes went into the database. */
size_t blobs_put(struct blobs *b, struct history_file *f, int64_t id, struct rt_slice data);
/* Reads a blob of that size into `out`. False if the file has failed. */
bool blobs_get(struct history_file *f, int64_t id, uint32_t bytes, uint8_t *out);
void blobs_delete(struct blobs *b, struct history_file *f, int64_t id);

/* The size of the values file, and how much of that no blob uses. */
uint64_t blobs_file_bytes(const struct blobs *b);
uint64_t blobs_free_bytes(const struct blobs *b);
/* Moves blobs out of the file's last bytes, as far as there are free pages for them. Only directly after a commit.
 * After the next commit, blobs_truncate cuts off the free pages at the end. */
void blobs_compact(struct blobs *b, struct history_file *f, uint64_t bytes);
void blobs_truncate(struct blobs *b, struct history_file *f);

#endif
