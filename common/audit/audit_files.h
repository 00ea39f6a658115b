/* The directory of an audit log: the current file, the rotated ones, and the checkpoint. */
#ifndef PANDO_AUDIT_FILES_H
#define PANDO_AUDIT_FILES_H

#include "common/audit/audit_chain.h"

#define AUDIT_FILE_NAME "audit.log"
#define AUDIT_CHECKPOINT_NAME "checkpoint"

/* Appends the name of a rotated file. Its number is the seq of its last line, unless an older file
 * already had a higher one. */
void audit_files_name(uint64_t number, struct rt_buf *out);

/* The numbers of the rotated files in a directory, ascending; the caller frees the array. 0 or a
 * negative errno. */
__attribute__((warn_unused_result)) int audit_files_list(
	int dir_fd, uint64_t **ret_numbers, size_t *ret_count);

/* Renames the current file, and deletes the oldest rotated ones so that `keep` remain. Syncs nothing.
 * 0 or a negative errno. */
__attribute__((warn_unused_result)) int audit_files_rotate(
	int dir_fd, uint64_t last_seq, size_t keep);

/* What the end of a file shows. A line's `fields` are null here, and its seq is 0 if there is none. */
struct audit_tail {
	struct audit_line last;           /* the last one that has the form of a line */
	struct audit_line last_authentic; /* the one with the highest seq */
	uint64_t bytes;                   /* of the file */
	uint64_t torn_bytes;              /* at its end, which a crash has left incomplete */
};

/* No more than this is written between two syncs, apart from one line. */
#define AUDIT_UNSYNCED_BYTES (1u << 20)

/* Reads the end of a file. synced_seq: the last line that is known to have been synced, or
 * UINT64_MAX if that is unknown. 0 or a negative errno. */
__attribute__((warn_unused_result)) int audit_files_read_tail(
	int fd, struct audit_key *key, uint64_t synced_seq, struct audit_tail *ret);

#endif
