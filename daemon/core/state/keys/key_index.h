/* An ordered index of the blocks of keys and directories: a B+ tree in which each entry of an inner page summarises
 * everything below it. A directory sorts as what its keys begin with, just before a key with those bytes.
 *
 * The index holds no references: a block must live until it has been replaced or removed. Its shape depends on the
 * order of changes, and so differs between members; no result does. */
#ifndef PANDO_STATE_KEY_INDEX_H
#define PANDO_STATE_KEY_INDEX_H

#include "schema/runtime/rt_blob.h"

#define INDEX_MIXED_ACLS 0u

/* One key or directory, or the summary of several that follow each other. */
struct index_item {
	const struct rt_blob *block; /* the first; NULL in a summary of nothing */
	int64_t change; /* the greatest of their zxids: a key's mzxid, a directory's pzxid */
	uint32_t acl;   /* the number that they share, or INDEX_MIXED_ACLS */
	uint32_t keys;
	/* Where the key lies in the block, which saves a search a cache miss on its header. The index sets these. */
	uint32_t key_at;
	uint32_t key_bytes;
};

struct index_summary {
	struct index_item item;
	uint32_t directories;
};

enum index_side { INDEX_DIRECTORY, INDEX_KEY, INDEX_AFTER };

/* A place in the order. */
struct index_place {
	int64_t number; /* the lease or the create_revision, if the order has one */
	struct rt_slice key;
	enum index_side side;
};

enum index_order {
	INDEX_BY_KEY,
	INDEX_BY_LEASE,    /* and then by key */
	INDEX_BY_CREATION, /* by directory, then by create_revision, then by key */
};

struct key_index {
	struct index_page *root; /* NULL while it is empty */
	enum index_order order;
	uint64_t *bytes; /* where its memory is counted */
};

void key_index_done(struct key_index *x);
/* Adds the item, or replaces the one in the same place. */
void key_index_put(struct key_index *x, struct index_item item);
/* The same, but quicker if the item in that place has the block `before`. No other item may have it; it may be NULL. */
void key_index_replace(struct key_index *x, const struct rt_blob *before, struct index_item item);
/* Removes the item at the block's place, which must exist. */
void key_index_remove(struct key_index *x, const struct rt_blob *block);

/* Gets each part of a range in order. Returning INDEX_SPLIT, for a summary of several, has it offered in parts. */
enum index_step { INDEX_NEXT, INDEX_SPLIT, INDEX_STOP };
typedef enum index_step index_visit_fn(void *arg, const struct index_summary *part);
/* Visits the items from one place up to another; NULL stands for no bound. False if the visitor has stopped. */
bool key_index_visit(const struct key_index *x, const struct index_place *from,
	const struct index_place *to, index_visit_fn *visit, void *arg);
/* Summarises such a range, in logarithmic time. */
struct index_summary key_index_summary(
	const struct key_index *x, const struct index_place *from, const struct index_place *to);

/* The leaf and slot of the key that has `rank` keys before it. It must exist. */
const struct index_page *key_index_select(
	const struct key_index *x, uint32_t rank, uint32_t *ret_slot);
/* NULL if the leaf has no such slot. */
const struct index_item *key_index_item(const struct index_page *leaf, uint32_t slot);

void key_index_check(const struct key_index *x);

#endif
