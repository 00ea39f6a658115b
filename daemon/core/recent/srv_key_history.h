/* The key history (docs/internals/keyspaces.md): the latest changes of each keyspace's keys, in
 * order, with references to the blocks that they replaced and made. One for all shards of a server.
 * Pure. It allocates nothing until there is a keyspace.
 *
 * As with the ring (srv_ring.h), the core adds each batch under the tree's write lock, and shards
 * read under the read lock. */
#ifndef PANDO_SRV_KEY_HISTORY_H
#define PANDO_SRV_KEY_HISTORY_H

#include "daemon/core/recent/key_restrictions.h"
#include "schema/keys_gen.h"

struct state;

/* A position among a keyspace's changes, which can be named before the key history is looked at. */
struct key_place {
	int64_t revision;
	uint32_t number; /* of the change in its batch of the feed */
};

static inline bool key_place_precedes(struct key_place a, struct key_place b)
{
	return a.revision != b.revision ? a.revision < b.revision : a.number < b.number;
}

/* A put or a deletion. In the key history it stays where it is, with its blocks, until the floor reaches it. */
struct key_change {
	int64_t revision;
	uint32_t number;
	uint64_t counted_bytes;
	struct rt_blob *before, *after; /* as in change_key */
	struct rt_blob *readers;        /* as in change_node */
};

/* Takes references, which key_change_release drops. */
struct key_change key_change_of(const struct change_node *n, uint32_t number);
void key_change_release(const struct key_change *ch);
struct rt_slice key_change_key(const struct key_change *ch);
/* The memory that the change alone may keep in use, not counting its ACL. */
size_t key_change_bytes(const struct key_change *ch);

struct key_history {
	uint64_t max_bytes;
	uint64_t bytes;   /* an upper bound of the memory that only the key history keeps in use */
	uint32_t batches; /* added so far, modulo 2^32 */
	struct space_history *spaces; /* by id; NULL while there is no keyspace */
	uint32_t space_count;
	struct rt_blob *policy; /* for the next RESTRICTION_ROLES */
};

/* Starts empty, at the revisions of that state. */
void key_history_init(struct key_history *h, uint64_t max_bytes, const struct state *state);
/* Forgets all changes, and keeps the restrictions. */
void key_history_clear(struct key_history *h);
/* Accepts a zeroed struct. */
void key_history_done(struct key_history *h);
/* Takes each batch once, in order. `state` is as the batch has left it. The changes of the latest batch stay even if
 * they are above max_bytes, until the next batch that changes a znode. */
void key_history_add(
	struct key_history *h, const struct feed_batch *batch, const struct state *state);

/* The rest takes the id of a keyspace that exists. */

/* The last revision that has been forgotten. Every later change is there. */
int64_t key_history_floor(const struct key_history *h, uint32_t id);
/* The index of the first change at or after a place that is above the floor. */
uint64_t key_history_seek(const struct key_history *h, uint32_t id, struct key_place place);
/* The change with that index; NULL behind the last. */
const struct key_change *key_history_at(const struct key_history *h, uint32_t id, uint64_t index);
/* Skips changes outside the span, though not always all of them. Returns the index that it was given, or that of a
 * later change which is outside the span, like all between them. Takes a step off *steps for each key that it
 * compares. */
uint64_t key_history_skip(const struct key_history *h, uint32_t id, uint64_t index,
	struct keys_span span, int64_t *steps);
/* The keyspace's restrictions, which also cover changes that have left the key history. */
const struct key_restrictions *key_history_restrictions(const struct key_history *h, uint32_t id);
/* At a start: takes the list that the archive has kept. */
void key_history_restore_restrictions(struct key_history *h, uint32_t id, struct rt_slice list);

#endif
