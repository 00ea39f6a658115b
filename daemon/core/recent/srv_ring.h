/* The ring: what happened to nodes lately, so that a client that comes back is told what it missed. One for all
 * shards of a server. Pure; bounded in bytes: the oldest changes make room for new ones.
 *
 * The core adds each batch under the tree's write lock, before it publishes it; shards read under the read lock.
 * So who holds that lock and has drained the feed finds in the ring exactly what it has been fed, up to the same
 * zxid. */
#ifndef PANDO_SRV_RING_H
#define PANDO_SRV_RING_H

#include "daemon/base/feed.h"
#include "schema/runtime/rt_hash.h"

struct srv_ring;

/* Knows nothing of what happened up to zxid. hash_seed is that of the shards, which find paths by the same hashes.
 * A change counts as 40 bytes and its path: so max_bytes says how far back the ring reaches, whatever the paths have in
 * common. Its memory is less than that, mostly by far. Ended ACLs are part of it, up to a quarter of max_bytes,
 * except for the fixed slots of ended_acls.h. */
struct srv_ring *srv_ring_new(uint64_t max_bytes, uint64_t hash_seed, int64_t zxid);
void srv_ring_free(struct srv_ring *r); /* NULL is fine */
/* Changes max_bytes. The ring shrinks as further changes are added. */
void srv_ring_resize(struct srv_ring *r, uint64_t max_bytes);
/* Copies what a watch could be for. In order, each batch once. */
void srv_ring_add(struct srv_ring *r, const struct feed_batch *batch);

/* Everything above this zxid is in it. */
int64_t srv_ring_floor(const struct srv_ring *r);
/* Whether a client that reconnects is told what it has missed. A ring that was created with a size of 0 only keeps the
 * latest changes, for the time that it takes to register watches. */
bool srv_ring_replays(const struct srv_ring *r);
uint64_t srv_ring_hash_seed(const struct srv_ring *r);
uint64_t srv_ring_bytes(const struct srv_ring *r); /* of memory */
/* The entries of an ACL that a reader of the path's past must pass, for those that have ended there from the zxid on.
 * Null if none has. Only deleted nodes' last ACLs are kept, so it can be empty: see ended_acls.h. */
struct rt_slice srv_ring_ended_acl(const struct srv_ring *r, uint64_t path_hash, int64_t zxid);
/* When roles were last replaced or deleted. */
int64_t srv_ring_roles_zxid(const struct srv_ring *r);

/* A way from the root down to a path: the paths that end at `len`, each with the hash by which shards and the ring find
 * it. That is made of the one before, so that all of them take one look at the path, however deep it is. */
struct srv_way {
	uint32_t len;
	uint64_t hash; /* watches use its lower half; before the first step the seed */
};

/* To the next path; false behind the last, which is the whole. */
static inline bool srv_way_down(struct rt_slice path, struct srv_way *w)
{
	if (w->len == path.len)
		return false;
	uint32_t from = w->len, to = 1;
	if (from > 0) {
		from += path.p[from] == '/';
		const uint8_t *slash = memchr(path.p + from, '/', path.len - from);
		to = slash != NULL ? (uint32_t)(slash - path.p) : path.len;
	}
	w->hash = rt_hash(path.p + from, to - from, w->hash);
	w->len = to;
	return true;
}

static inline uint64_t srv_path_hash_64(struct rt_slice path, uint64_t seed)
{
	struct srv_way w = { 0, seed };
	while (srv_way_down(path, &w))
		continue;
	return w.hash;
}

static inline uint32_t srv_path_hash(struct rt_slice path, uint64_t seed)
{
	return (uint32_t)srv_path_hash_64(path, seed);
}

/* A change as watches see it. Slices live as long as the lock is held, or the batch that it is made of. */
struct srv_happened {
	enum change_kind kind; /* CREATED, DELETED or DATA */
	int64_t zxid;
	uint32_t
		number; /* its place in its batch: a multi may do the same thing twice at one zxid */
	struct rt_slice path;
	struct rt_slice parent; /* whose children changed, a part of path; null for none */
	uint32_t path_hash;
	uint32_t parent_hash;
	struct rt_slice
		readers; /* entries of the list that says who may read it; null: everybody */
	struct rt_slice parent_readers;
};

/* A place in the ring. */
struct srv_ring_cursor {
	uint64_t chunk;
	size_t at;
	int64_t zxid; /* of the change before it, and where its path stands in full: what comes next leans on them */
	uint32_t number;
	size_t whole;
};

/* For a path that has to be put together. */
#define SRV_RING_ROOM_BYTES 512u
struct srv_ring_room {
	uint8_t bytes[SRV_RING_ROOM_BYTES];
};

/* The place behind zxid, which is not below the floor. */
struct srv_ring_cursor srv_ring_after(const struct srv_ring *r, int64_t zxid);
enum srv_ring_next {
	SRV_RING_CHANGE,
	SRV_RING_END,
	SRV_RING_LOST /* others have taken the place */
};
/* What it returns may point into the room. */
enum srv_ring_next srv_ring_next(const struct srv_ring *r, struct srv_ring_cursor *c,
	struct srv_ring_room *room, struct srv_happened *ret);

/* Which changes a watch on a path can be for, as bits. */
enum srv_ring_scope {
	SRV_RING_NODE = 1,
	SRV_RING_CHILDREN = 2, /* that came or went */
	SRV_RING_DESCENDANTS = 4
};

/* The parts of the ring that can concern some watches, between a zxid and the moment when the filter was made. */
struct srv_ring_filter;

/* One that selects nothing yet, for rt_free. The zxid is not below the floor. */
struct srv_ring_filter *srv_ring_filter_new(const struct srv_ring *r, int64_t zxid);
/* Selects the changes in these scopes of the path, and their neighbours. False only if there are none.
 * Adds the number of index entries that it read to *work. */
bool srv_ring_select(const struct srv_ring *r, struct srv_ring_filter *f, struct rt_slice path,
	unsigned scopes, size_t *work);
/* Moves the cursor over what the filter has not selected. Its zxid is then that of the last change passed. */
void srv_ring_skip(const struct srv_ring *r, const struct srv_ring_filter *f, struct srv_ring_cursor *at);

/* What a change of a batch is to watches; false when it is nothing. */
bool srv_happened_of(const struct feed_batch *batch, uint32_t number, uint64_t hash_seed,
	struct srv_happened *ret);

#endif
