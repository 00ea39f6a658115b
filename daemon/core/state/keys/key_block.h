/* The blocks of keys and of their directories: a znode's block (state_block.c) with a trailer that has the key and
 * whatever the pair has beyond the value and the version. */
#ifndef PANDO_STATE_KEY_BLOCK_H
#define PANDO_STATE_KEY_BLOCK_H

#include "schema/runtime/rt_blob.h"

struct key_fields {
	struct rt_slice key; /* of a directory, what its keys begin with */
	bool is_directory;   /* then the rest is 0 */
	int64_t create_revision;
	int64_t mod_revision;
	int64_t lease;
	int64_t owner; /* as in Stat; 0 exactly if there is no lease */
	uint64_t user_flags;
	int64_t lock_index;
};

struct written;
/* As block_new. */
struct rt_blob *key_block_new(struct rt_slice name, struct rt_slice data,
	const struct written *written, const struct key_fields *fields);
/* The key points into the block. */
struct key_fields key_block_fields(const struct rt_blob *block);
/* Returns key_fields.is_directory without decoding the rest. */
bool key_block_is_directory(const struct rt_blob *block);
/* The key up to and including its last slash. */
struct rt_slice key_directory(struct rt_slice key);
/* Only while loading, when nobody else has the block yet: fills in the id that belongs to its owner. */
void key_block_set_lease(struct rt_blob *block, int64_t lease);

#endif
