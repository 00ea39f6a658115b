/* Writes the audit log: numbers and seals lines, rotates files, and finds its place again after a restart.
 * Its calls block on the disk, and it belongs to one thread.
 *
 * The checkpoint, a small file beside the log, has the head and the progress as of the last sync. It
 * carries the chain over a file that was moved away or cut short, over entries that make no line, and
 * over standard error, which cannot be read back. */
#ifndef PANDO_AUDIT_WRITER_H
#define PANDO_AUDIT_WRITER_H

#include <sys/types.h>

#include "daemon/audit/audit_batch.h"

struct audit_writer_options {
	const char *dir;       /* exists, and outlives the writer */
	struct audit_key *key; /* likewise */
	uint32_t server_id;
	uint64_t file_bytes;
	size_t retain_count;
	bool no_sync;
	/* NULL for files. Else it takes the lines, and returns how many bytes it took or a negative errno;
	 * -EAGAIN when it cannot take any now. */
	ssize_t (*stream)(const void *bytes, size_t len);
	/* Asked before a file grows: whether what is left of its disk is reserved. May be NULL. */
	bool (*disk_is_reserved)(void *arg);
	void *arg;
};

/* What an earlier process has left. */
struct audit_recovery {
	struct audit_progress progress;
	uint64_t torn_bytes;    /* removed from the end of the file */
	uint64_t missing_lines; /* were synced, and are not at the end of the file */
	bool other_key;         /* the chain so far was made with another key */
};

struct audit_writer;
/* Locks the directory. 0 or PANDO_E... with text. */
__attribute__((warn_unused_result)) int audit_writer_open(
	const struct audit_writer_options *options, struct audit_writer **ret,
	struct audit_recovery *ret_recovery, struct rt_err *ret_err);
void audit_writer_free(struct audit_writer *w);

/* Writes all of a batch. 0; PANDO_EAGAIN if the stream is not ready; or another PANDO_E... with text.
 * After a failure nothing is lost: call it again with the same batch. */
__attribute__((warn_unused_result)) int audit_writer_write(
	struct audit_writer *w, struct audit_batch *batch, int64_t wall_ms, struct rt_err *ret_err);
/* Makes all completely written batches durable. 0 or PANDO_E... with text; it may be repeated. */
__attribute__((warn_unused_result)) int audit_writer_sync(
	struct audit_writer *w, struct rt_err *ret_err);
/* The last line that is durable. */
struct audit_head audit_writer_head(const struct audit_writer *w);

#endif
