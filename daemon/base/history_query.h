/* A history query on its way from a shard to the recorder and back.
 *
 * The shard checks the request and adds what only the live tree knows. The recorder, which knows nothing of callers,
 * answers with a page that has every ACL and identity in it. The shard then removes what the caller may not see.
 *
 * An ACL that is replaced or deleted between those two steps is neither in the answer nor in the tree. If that may have
 * happened, the query makes one more round trip, a recheck, for the ACLs that ended in between. */
#ifndef PANDO_BASE_HISTORY_QUERY_H
#define PANDO_BASE_HISTORY_QUERY_H

#include "common/text/path.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_list.h"

#define HISTORY_FILE_NAME "history.db"
#define HISTORY_VALUES_SUFFIX "-values"

/* What the shard has decided about one item of a page. */
struct history_verdict {
	uint32_t denied; /* rights */
	/* Points into the answer. It is empty if the item needs no recheck. */
	struct rt_slice recheck_path;
};

/* An ACL that has ended, and protects one item of a page: a deleted node's last, or one of the item's time. */
struct history_last_acl {
	uint32_t item;                    /* counted from 0 */
	bool is_own;                      /* of the item's node, not of an ancestor */
	uint32_t entries_at, entries_len; /* in the query's acl_entries */
};

struct history_query {
	struct rt_list link; /* for whoever has the query */
	uint32_t shard;
	uint64_t conn;
	size_t charged_bytes; /* against the shard's bound */

	/* From the shard. */
	int32_t op;
	struct rt_buf request; /* the body, which is valid */
	int64_t zxid;          /* of the tree when it was asked; the answer covers at least this */
	int64_t top_czxid;     /* of the node that a query for changes names; 0 if there is none */
	/* In a query for changes, ancestors whose paths are at least this long protect their children's names. */
	uint32_t top_len;
	bool needs_session_owner;
	int64_t wait_until_ms; /* monotonic: a query for changes waits this long for one */
	/* In a query for nodes, the live nodes that existed at its zxid, as wire_history_node in path order. They begin
	 * with the cursor's ancestors, and are complete up to live_end; if that is empty, to the end. */
	struct rt_buf live;
	struct rt_buf live_end;
	struct history_verdict *verdicts; /* for a recheck: one for each item that was checked */
	size_t verdict_count;
	bool is_recheck; /* only last_acls is to be replaced */

	/* The recorder notes here how far a waiting query has looked. */
	int64_t resume_zxid;
	int64_t recorded_block; /* the first that can have a change after recorded_zxid */

	/* From the recorder. */
	int32_t err;          /* a ZK_ code */
	struct rt_buf answer; /* the operation's response, unfiltered */
	/* The text of the access policy that was in force throughout the page. */
	struct rt_buf policy;
	bool has_policy;
	struct history_last_acl *last_acls; /* in the order of the items */
	size_t last_acl_count;
	struct rt_buf acl_entries;
	int64_t recorded_zxid; /* last_acls covers the deletions up to this */
	/* A uint32_t for each change; missing ones are 0. A nonzero one says that a gap may hide ACLs which protect the
	 * change, unless the ancestor whose path has that length has existed ever since. */
	struct rt_buf survivor_lens;
	/* In a query about a session that has ended, its last owner, as a run of wire_acl; else empty. */
	struct rt_buf session_owner;
	int64_t unchecked_names_zxid; /* as in disk_history_access */
};

struct history_query *history_query_new(int32_t op, struct rt_slice request, int64_t zxid);
void history_query_free(struct history_query *q); /* NULL is fine */
size_t history_query_bytes(const struct history_query *q);

/* Append to the query's verdicts and last ACLs. The entries are copied. */
void history_query_add_verdict(struct history_query *q, struct history_verdict verdict);
void history_query_add_last_acl(
	struct history_query *q, uint32_t item, bool is_own, struct rt_slice entries);
/* Keeps only the first `count` last ACLs. */
void history_query_cut_last_acls(struct history_query *q, size_t count);
/* The memory that the last ACLs take. */
size_t history_query_last_acl_bytes(const struct history_query *q);

/* The `limit` of a request. A macro, because WIRE_HISTORY_PAGE_MAX is known only where it is used. */
#define history_page_limit(limit)                                                                  \
	((limit) > 0 && (limit) < (int32_t)WIRE_HISTORY_PAGE_MAX ? (limit)                         \
								 : (int32_t)WIRE_HISTORY_PAGE_MAX)

/* A place in the depth-first order of paths: just after `path`, or after all of its subtree. The empty path is before
 * everything. On the wire it is a byte for skips_subtree, and the path. */
struct history_cursor {
	struct rt_slice path;
	bool skips_subtree;
};

struct history_cursor history_cursor_decode(struct rt_slice bytes);
void history_cursor_encode(struct rt_buf *out, struct history_cursor cursor);
/* As memcmp. A path compares as the cursor just after it. */
int history_cursor_compare(struct history_cursor a, struct history_cursor b);
/* Whether the path is still to come. */
bool history_cursor_precedes(struct history_cursor cursor, struct rt_slice path);

/* The order of a depth-first walk that takes siblings by the bytes of their names. */
int history_path_compare(struct rt_slice a, struct rt_slice b);
#endif
