/* Folding: keeping only the first of many similar changes, with a count of the rest. The queue does it in a flood, and
 * the recorder when it thins a segment. Both work on a span of consecutive entries.
 *
 * Two kinds of change are folded: those of one node's data, and the creations and deletions of the nodes that the span
 * has created under one parent. Each author's are folded apart, so every author leaves a complete record.
 *
 * F1  the first change of each fold is kept as it is, so the state before a span is always known
 * F2  every other lies in (its record, last_zxid], and concerns only states in [since_zxid, last_zxid)
 * F3  no change of an ACL or of the roles is folded, nor a deletion whose node's last ACL protects anything, nor one of
 *     a node that has had children, which would leave them without a parent */
#ifndef PANDO_HISTORY_FOLD_H
#define PANDO_HISTORY_FOLD_H

#include "schema/wire_gen.h"

struct fold_slot {
	uint64_t key; /* 0: unused */
	uint64_t author;
	struct wire_history_fold fold; /* its zxid is 0 until a change has begun it */
	union {
		uint8_t *encoded;       /* the queue's: the fold in its record */
		uint64_t dropped_bytes; /* the recorder's: what folding would save */
	};
};

struct fold_table {
	struct fold_slot *slots;
	size_t count, cap;
	uint64_t seed;
	int64_t after_zxid; /* the span begins after it */
};

/* Starts an empty span, whose table takes at most max_bytes. */
void fold_table_init(struct fold_table *t, size_t max_bytes, uint64_t seed, int64_t after_zxid);
void fold_table_done(struct fold_table *t);

/* Whether a deleted node's last ACL protects more than the ACLs that its changes have anyway. */
bool fold_needs_last_acl(const struct wire_history_version *last);

/* Whether the change ends an ACL that goes on protecting the past: such a last ACL, or one that it replaces. */
bool fold_ends_protection(const struct wire_history_change *change);

/* The change's slot, which stays the same for the lifetime of the table. NULL if it is not to be folded (F3), or the
 * table is full. */
struct fold_slot *fold_find(struct fold_table *t, const struct wire_history_change *change);

/* Adds the change to its slot, with the fold that it has already, or NULL. False if it is the first there, and has to
 * be kept. */
bool fold_add(struct fold_slot *slot, const struct wire_history_change *change,
	const struct wire_history_fold *earlier);

/* Whether the fold hides something about the state at a zxid. */
static inline bool fold_covers(const struct wire_history_fold *fold, int64_t zxid)
{
	return fold->count > 0 && fold->since_zxid <= zxid && zxid < fold->last_zxid;
}

#endif
