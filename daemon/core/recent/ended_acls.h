/* ACLs that have ended lately, by path: the evidence by which daemon/core/server/srv_visibility.h judges a replayed
 * watch event. Pure.
 *
 * Paths are told apart by 64 keyed bits, so what ends at one hides nothing at another. What is dropped to save memory
 * is merged into one of 4,096 slots, and counts for all paths of that slot: no reader passes because something was
 * forgotten, and few are stopped by it. */
#ifndef PANDO_ENDED_ACLS_H
#define PANDO_ENDED_ACLS_H

#include "schema/runtime/rt_blob.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_set.h"

struct ended_acls {
	struct rt_set by_path;
	struct rt_list oldest_first;
	uint64_t bytes;              /* of memory, without the slots */
	struct ended_summary *slots; /* NULL until a path is dropped */
};

void ended_acls_init(struct ended_acls *table);
void ended_acls_done(struct ended_acls *table);
/* Notes an ACL that has ended, in the order of zxids. acl: its entries, to which the table takes a reference, or NULL
 * if they are unknown. */
void ended_acls_add(
	struct ended_acls *table, uint64_t path_hash, int64_t zxid, struct rt_blob *acl);
/* Drops the paths where nothing has ended after the zxid, and then the oldest until the rest fit max_bytes. */
void ended_acls_trim(struct ended_acls *table, int64_t zxid, uint64_t max_bytes);
/* The entries of an ACL that stands for all that have ended at the path from the zxid on, valid until the table
 * changes. Null if none has ended; empty, which nobody passes, if they differ or are unknown. */
struct rt_slice ended_acls_since(const struct ended_acls *table, uint64_t path_hash, int64_t zxid);

#endif
