/* Lines on their way from the queue to the writer, not yet numbered or sealed.
 *
 * A record is a struct audit_record_header, the fields that its lines share, a newline, and then the
 * other fields of each line, each with a newline. Sharing keeps an entry with thousands of changes as
 * small here as it is in the feed. */
#ifndef PANDO_AUDIT_BATCH_H
#define PANDO_AUDIT_BATCH_H

#include "common/audit/audit_chain.h"

#define AUDIT_ENSEMBLE_BYTES 16u

struct audit_record_header {
	struct audit_position position; /* after its last line */
	uint32_t lines;
	bool of_entry;
};

/* How far an audit log has got, and in whose history. */
struct audit_progress {
	struct audit_position position;
	uint8_t ensemble_id[AUDIT_ENSEMBLE_BYTES]; /* all zero if it is not known */
};

struct audit_batch {
	struct rt_buf records;
	struct audit_progress progress; /* after them: entries without a line count too */
	uint32_t epoch;                 /* the queue's */

	/* The writer's position in `records`. */
	size_t at;
	struct audit_record_header record; /* `lines` counts down */
	struct rt_slice shared;
};

#endif
