/* Decides what has to shrink when a disk fills up. Pure arithmetic; daemon/disk/data/data_space.c feeds it.
 *
 * Space is taken first where that does least harm: the log that is retained for lagging members, which a snapshot can
 * replace; then the archive, whose readers can list again; then the history, which undo needs; and only then the growth
 * of the tree.
 *
 * They shrink on different threads and at different times, so thresholds alone would not keep that order when much
 * space goes at once. Instead each counts as free what those before it have yet to give. If that does not come in time,
 * as when the log waits for a state file that waits for space, each counts only what is really free.
 *
 * A flush comes before all of them. The archive and the history do not come back, so they give nothing for space that
 * is only reserved until the next flush, unless the tree would otherwise have to stop growing. */
#ifndef PANDO_NODE_SPACE_H
#define PANDO_NODE_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#define SPACE_PATIENCE_MS 10000

/* In bytes. */
struct space_usage {
	uint64_t data_free, log_free; /* on the disks of those directories; UINT64_MAX if unknown */
	uint64_t least_free;          /* flow_least_free */
	uint64_t reserve;             /* what remains of that after a flush */
	uint64_t wal;                 /* what truncating the WAL frees */
	uint64_t wanted;              /* what a snapshot needs beyond least_free */
	uint64_t free_pages;          /* in the state file */
	uint64_t segment;
	uint64_t log, archive, history;
	int64_t short_ms; /* how long free space has been below least_free */
	bool was_full;
};

/* In bytes. */
struct space_shares {
	/* The size of the entries that the log may keep, whether they are retained or wait for the state file. */
	uint64_t log_entries;
	/* How much more each may take, or if negative, has to give up. */
	int64_t log_spare, archive_spare, history_spare;
	uint64_t reclaimable; /* what the three could free on dataDir's disk */
	bool awaits_log;      /* the disk is all but exhausted, and the log is about to give way */
	bool is_low;          /* flushes must be neither deferred nor spread out */
	bool is_full;         /* the tree may not grow */
};

/* Computes the shares of the log, the archive and the history from the current usage. */
struct space_shares space_divide(const struct space_usage *u);

#endif
