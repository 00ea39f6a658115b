/* A record: one change, as it stands in the queue and in a block. Each can be decoded by itself.
 *
 * The long form is the change as clients get it, with two whole versions of the node. The short form (history_short in
 * disk.def) is for the creation, deletion or setData of a node. It has one ACL and one Stat, from which the other
 * version follows. Compression costs little for a long run of repeated bytes and much for each interruption, so the
 * short form also keeps together what differs from one record to the next.
 *
 * In a block, either form may follow a history_references, which names the large values that are stored apart. */
#ifndef PANDO_HISTORY_RECORD_H
#define PANDO_HISTORY_RECORD_H

#include "schema/disk_gen.h"
#include "schema/wire_gen.h"

#define RECORD_BYTES_MIN 64u
/* Smaller values compress better together with their neighbours in a block. */
#define LARGE_VALUE_BYTES 8192u
#define MISSING_VERSION ((struct wire_history_version){ .acl.count = -1 })

struct record {
	struct disk_history_record parent;
	struct wire_history_change change;
	struct wire_history_fold fold; /* its count is 0 if there is none */
	/* The change has null data in place of these. */
	struct disk_history_references values;
	bool is_short;
	bool has_empty_fold; /* its encoding had space for a fold, but nothing came to be folded into it */
	int64_t block; /* where it is, for block_record_at */
	uint32_t offset;
};

static inline bool value_is_large(struct rt_slice data) { return data.len >= LARGE_VALUE_BYTES; }

/* The size of the values that it refers to; 0 if there are none. */
static inline size_t record_value_bytes(const struct record *record)
{
	return (size_t)record->values.before.bytes + record->values.after.bytes;
}

/* Whether the short form loses nothing of the change. That does not depend on its marks, and stays true if its values
 * are erased. */
bool record_fits_short(const struct wire_history_change *change);

/* An upper bound on the record's encoded size, in either form. */
static inline size_t record_max_bytes(const struct record *record)
{
	return 1 + DISK_HISTORY_REFERENCES_BYTES + DISK_HISTORY_RECORD_BYTES +
	       wire_history_change_size(&record->change) + WIRE_HISTORY_FOLD_BYTES;
}

/* Writes the record to `out`, which has space for record_max_bytes, and returns its size. If the change has the mark
 * FOLDED, the fold is in the last bytes. */
size_t record_encode(const struct record *record, uint8_t *out);

/* The next record, without its block and offset; false at the end, or (and r->bad) if it is malformed. */
bool record_decode(struct rt_reader *r, struct record *ret);

#endif
