/* Captures: what a read would find in the tree, kept so that it can be answered after the tree has moved on. Apply
 * takes them just before a write that has passed reads of its own connection (srv_defer.c). They decide nothing: the
 * shard checks access and makes the reply, with the code that serves any other read. */
#ifndef PANDO_STATE_CAPTURE_H
#define PANDO_STATE_CAPTURE_H

#include "daemon/base/feed.h"
#include "daemon/core/state/view.h"

/* The most that apply copies before one entry. Shards defer far less, but a directory can grow meanwhile. */
#define CAPTURE_BYTES_MAX (16u << 20)

/* A node as a read sees it. Its data and ACL are not copies. */
struct node_image {
	const struct znode *node; /* NULL in a capture */
	struct base_stat stat;
	int64_t ttl_ms;
	uint32_t descendants;
	struct rt_slice data;
	struct access_acl acl;
	struct rt_vec acl_entries;
	/* Only in the capture of a listing: the encoded names of its children, or of those that a page passes. */
	struct rt_slice names;
};

/* Valid for this hold of the tree's lock. */
void state_image(const struct state *s, const struct znode *n, struct node_image *ret);

struct capture {
	const struct capture *next; /* of the next request */
	int64_t range_count;        /* of a page: state_children.count */
	uint32_t count;
	/* Those that the request names, in order; NULL for a missing one. A page's children follow their parent. */
	const struct node_image *nodes[];
};

struct capture_cost {
	uint64_t copied_bytes;
	uint64_t shared_bytes; /* of the data and ACLs that the reply may have */
	uint32_t nodes, listings;
	uint32_t values; /* the nodes whose data it asks for, whether they exist or not */
};

/* Whether there are captures for that operation. */
bool state_can_capture(int32_t op);
/* What one would take now. False if the request is malformed, lists a large directory, or copies over max_bytes. */
bool state_capture_cost(const struct state *s, int32_t op, struct rt_slice body, uint64_t max_bytes,
	struct capture_cost *ret);
/* Adds a RESULT_READS with a capture for each of the requests, which are pairs of an opcode and a buffer. Those that
 * can be captured must have passed state_capture_cost. The result has none if they exceed CAPTURE_BYTES_MAX. */
void state_capture(const struct state *s, struct rt_slice requests, struct feed_origin origin,
	struct feed_batch *fb);

/* ---- What a capture and its read must understand alike ---- */

/* The node that a read of the path means, or NULL. As in ZooKeeper, the empty path is the root. */
static inline const struct znode *read_find(const struct state *s, struct rt_slice path)
{
	return state_find(s, path.len == 0 ? rt_slice_str("/") : path);
}

/* Decodes the next part of a multiRead. False at the end, and also, with r->bad set, if the request is malformed. */
bool multi_read_next(struct rt_reader *r, int32_t *ret_op, struct rt_slice *ret_path);

#define PAGE_DETAIL_FLAGS (WIRE_PAGE_FLAG_STAT | WIRE_PAGE_FLAG_DATA | WIRE_PAGE_FLAG_WATCH_FIRST)
/* Decodes and checks the request for a page. Codes zk. */
int32_t page_decode(struct rt_reader *r, struct wire_children_page_request *ret,
	struct rt_name_range *ret_range);
/* How many children a page examines at most. A lock's contender watches what it searches for: its own node, which is
 * among the newest, but does not exist yet when the capture is priced, nor ever if it is refused. */
static inline uint32_t page_scan_limit(uint32_t flags, const struct rt_name_range *range)
{
	return (flags & WIRE_PAGE_FLAG_WATCH_FIRST) && range->contains.len > 0
		       ? LIMIT_PAGE_PEEK_CHILDREN
		       : LIMIT_PAGE_SCAN_CHILDREN;
}
/* What the client asks for within the server's bound; 0 asks for the bound. */
static inline uint32_t page_bounded(int32_t asked, uint32_t bound)
{
	return asked > 0 && (uint32_t)asked < bound ? (uint32_t)asked : bound;
}

#endif
