/* A record: one change, as it stands in the queue and in a block. Each can be decoded by itself.
 *
 * The long form is the change as clients get it, with two whole versions of the node. The short form (history_short in
 * disk.def) is for the creation, deletion or setData of a node. It has one ACL and one Stat, from which the other
 * version follows. Compression costs little for a long run of repeated bytes and much for each interruption, so the
 * short form also keeps together what differs from one record to the next. */
#ifndef PANDO_HISTORY_RECORD_H
#define PANDO_HISTORY_RECORD_H

#include "schema/disk_gen.h"
#include "schema/wire_gen.h"

#define RECORD_BYTES_MIN 64u
#define MISSING_VERSION ((struct wire_history_version){ .acl.count = -1 })

struct record {
	struct disk_history_record parent;
	struct wire_history_change change;
	struct wire_history_fold fold; /* its count is 0 if there is none */
	bool is_short;
	bool has_empty_fold; /* its encoding had room for a fold, but nothing came to be folded into it */
	int64_t block;       /* where it is, for block_record_at */
	uint32_t offset;
};

/* Whether the short form loses nothing of the change. That does not depend on its marks, and stays true if its values
 * are erased. */
bool record_fits_short(const struct wire_history_change *change);

/* No form of it takes more. */
static inline size_t record_max_bytes(const struct record *record)
{
	return DISK_HISTORY_RECORD_BYTES + wire_history_change_size(&record->change) +
	       WIRE_HISTORY_FOLD_BYTES;
}

/* Writes it to `out`, which has room for record_max_bytes, and returns its size. If the change has the mark FOLDED, the
 * fold is in the last bytes. */
size_t record_encode(const struct record *record, uint8_t *out);

/* The next record, without its block and offset; false at the end, or (and r->bad) if it is malformed. */
bool record_decode(struct rt_reader *r, struct record *ret);

#endif
