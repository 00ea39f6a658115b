/* The feed: what applying a batch of entries did, as one immutable list that every consumer reads: shards
 * (watches, replies), and whatever else wants to know what changed. Nothing else may observe the tree.
 *
 * Life cycle: the core fills a batch while it applies (feed_change, feed_result, feed_alloc), hands it out,
 * and clears it for reuse when the last consumer is done. Consumers read only. Slices point into the
 * batch's arena or into blobs that the batch holds a reference to: they live until feed_clear. Only the
 * thread that fills a batch may clear it (it drops blob references).
 *
 * Order: changes by zxid, within one zxid in the order of their doing; results of one shard likewise. What
 * only the state file needs (CHANGE_STAT, CHANGE_SESSION_NUMBER, CHANGE_LIST_...) comes at the end, for all
 * of the batch. A consumer that puts every change into its place has the whole state as it is at the mark. */
#ifndef PANDO_BASE_FEED_H
#define PANDO_BASE_FEED_H

#include <stdbool.h>

#include "daemon/base/base_stat.h"
#include "daemon/base/limits.h"
#include "schema/runtime/rt_blob.h"
#include "schema/runtime/rt_codec.h"

/* Who on this server waits for an entry's result. Not replicated: an entry that came from elsewhere, or
 * is read back from the log, has shard FEED_NO_SHARD. */
#define FEED_NO_SHARD UINT32_MAX
struct feed_origin {
	uint32_t shard;
	uint32_t reads_bytes; /* see struct proposal */
	uint64_t conn; /* the shard's token of the connection */
};

enum change_kind {
	CHANGE_CREATED = 1,
	CHANGE_DELETED,
	CHANGE_DATA,
	CHANGE_ACL,
	CHANGE_STAT, /* its children came or went: the Stat moved, and the count of children ever created; or it is a
		      * quota's statistics */
	CHANGE_SESSION_OPENED,
	CHANGE_SESSION_ATTACHED, /* or terminated, by its generation */
	CHANGE_SESSION_NUMBER, /* writes of it were applied: the number of the last one */
	CHANGE_SESSION_CLOSED,
	CHANGE_LIST_ADDED,   /* an access control list that no node had before; it replaces any with its number */
	CHANGE_LIST_DROPPED, /* one that no node has any more */
	CHANGE_RESULTS, /* results of numbered writes are remembered: a new row, or more in one */
	CHANGE_RESULTS_DROPPED,
	CHANGE_ENDED, /* a session's results are kept beyond its end */
	CHANGE_ENDED_DROPPED,
	CHANGE_MEMBERS, /* who belongs to the ensemble */
	CHANGE_CLOCK,   /* a new epoch of elapsed time */
	CHANGE_KEYSPACE, /* one was created or compacted; before any change of its keys in that entry */
	CHANGE_REPLACED, /* the whole state, by another server's: nobody knows what changed. Alone in its batch */
};

/* What a change of a node replaced. ACLs are vectors of wire_acl. */
struct change_past {
	/* The node before the change; all zero if it was created. */
	struct rt_slice data;
	struct rt_blob *block; /* has the data; a reference held by the batch */
	struct base_stat stat;
	struct rt_vec acl;
	bool was_container; /* and is none any more */

	struct rt_vec new_acl; /* the node's afterwards; the same as acl if it was deleted */

	/* Of a creation or deletion: these parts of the parent's Stat before it. */
	int64_t parent_pzxid;
	int32_t parent_cversion;
	uint32_t parent_children;
};

/* What a change of a key's znode is to its keyspace. One entry can change a key more than once. */
struct change_key {
	int64_t revision; /* of the put or deletion; 0 in a CHANGE_ACL, which is neither */
	/* The key's blocks, for keyspace_pair; NULL where it does not exist. References held by the batch. A put keeps
	 * the ACL, so change_node.readers is that of both. */
	struct rt_blob *before;
	struct rt_blob *after;
	int64_t lock_index; /* afterwards, for the state file */
	uint32_t more_keys; /* that follow, and for which its line in the audit log stands too */
};

/* The whole node after the change, or as it was, of a deleted one. */
struct change_node {
	struct rt_slice path; /* null in a CHANGE_STAT, which nobody watches */
	struct rt_slice name; /* last part of the path; empty for the root */
	bool name_in_data; /* it stands in the memory of the data, behind them, and lives as long */
	bool is_summarised; /* the audit log has no line for it: see change_key.more_keys */
	bool has_new_acl; /* a CHANGE_ACL that changes who may read the node */
	uint8_t keyspace; /* 1 + the id of the keyspace that it is part of; 0 for none */
	int64_t id;
	int64_t parent_id;    /* 0 for the root */
	struct rt_blob *data; /* NULL for null data; a reference held by the batch */
	struct base_stat stat;
	int64_t created; /* children ever created under it; in keyspaces, see the table nodes */
	int64_t ttl_ms;  /* time to live; -1 for a container; else 0 */
	uint32_t acl;    /* number of its list */
	/* Who may read it, and its parent: entries of their lists, for a shard that has an event for somebody. NULL
	 * where everybody may. References held by the batch. */
	struct rt_blob *readers;
	struct rt_blob *parent_readers;
	struct rt_blob *earlier_readers; /* its own, with has_new_acl */
	const struct change_past *past; /* NULL without provenance, in a CHANGE_STAT, and beyond max_pasts */
	const struct change_key *key;   /* NULL unless it is a key */
};

struct change_session {
	int64_t id;
	uint32_t generation;
	int32_t timeout_ms;
	uint64_t number;     /* of the last write applied in this generation */
	int64_t last_number; /* in a result: of the client's own numbers the last one applied */
	uint64_t nonce;      /* of the last attach */
	uint32_t server_id;  /* of an open or attach: the server that took the handshake */
	struct feed_origin origin; /* who attached it, when that was at this server */
	uint8_t passwd[16];
	struct rt_blob *logins; /* hashes, as in entry_logins; NULL for none; a reference held by the batch */
};

struct change_list {
	uint32_t number;
	struct rt_slice entries; /* encoded vector of acl with its count; null when dropped */
};

/* Results of a session's numbered writes, encoded one after the other. */
struct change_results {
	int64_t id; /* of the row */
	int64_t session_id;
	struct rt_blob
		*bytes; /* the first `used` of them; NULL for none; a reference held by the batch */
	uint32_t used;
	bool fresh; /* told for the first time */
};

struct change_ended {
	int64_t id; /* zxid of the end */
	int64_t session_id;
	int64_t keep_until_ms; /* in elapsed time */
	uint8_t passwd[16];
};

struct change_members {
	/* entry_members; the entry is that of the change's zxid. Null: none counts any more */
	struct rt_slice encoded;
};

/* A keyspace as it is afterwards. */
struct change_keyspace {
	uint32_t id;
	uint8_t dialect;
	bool is_new; /* it was empty, at revision 1, until this entry */
	struct rt_slice root;
	int64_t revision; /* it can have been raised, and is then compacted too */
	int64_t compacted;
};

/* Where a batch leaves the replicated state: what a state file that has everything up to it must say. */
struct feed_mark {
	int64_t zxid;
	uint64_t term;
	int64_t time_ms; /* the leader's newest stamp */
	int64_t next_node_id;
	uint64_t digest;
	uint32_t level; /* the newest that an entry needed */
};

struct change {
	enum change_kind kind;
	int64_t zxid;
	union {
		struct change_node node;
		struct change_session session;
		struct change_list list;
		struct change_results results;
		struct change_ended ended;
		struct change_members members;
		struct change_keyspace keyspace;
		struct rt_slice epochs; /* as in the table clock */
	};
};

static inline bool change_is_node(const struct change *c) { return c->kind <= CHANGE_STAT; }
static inline bool change_is_session(const struct change *c)
{
	return c->kind >= CHANGE_SESSION_OPENED && c->kind <= CHANGE_SESSION_CLOSED;
}

/* What became of an entry that this server proposed. */
enum result_kind {
	RESULT_REQUEST = 1, /* a client's write */
	RESULT_SESSION,     /* an open or attach; err SESSION_EXPIRED when refused */
	RESULT_READS,       /* `number` captures, at the zxid before the write that has passed those reads */
};

/* What access by prefix had to say of a request. */
struct feed_access {
	uint32_t right; /* that no role granted (common/policy/policy.h); 0 for none */
	bool refused;   /* false in a dry run */
	bool changed;   /* the request changed the policy */
	struct rt_slice path;
};

struct result {
	enum result_kind kind;
	int32_t op;  /* enum wire_op of a request */
	int32_t err; /* codes zk */
	bool has_stat;
	uint8_t limit;        /* enum cost_limit that refused it; 0 for none */
	bool encoded;         /* body is the whole answer, whatever op says */
	int64_t zxid;         /* of the entry */
	int64_t reply_zxid;   /* the same, or the older one of the write that was repeated */
	uint64_t conn;        /* of feed_origin */
	uint64_t number;      /* of the request */
	struct rt_slice body; /* create: the path made; multi: the whole encoded answer */
	struct feed_access access;
	union {
		struct base_stat stat;
		struct change_session session;
		const struct capture *captures;
	};
};

/* The counters that a request has raised; 0 for one that stayed. A request raises those of one node at most. */
struct feed_raise {
	struct rt_slice path; /* null if there are none */
	int32_t version, aversion, sequence;
	const struct change_past *past; /* identifies the CHANGE_ACL that stands for new versions */
};

/* Who asked for an entry, and what came of it. With provenance every entry has one of these. */
struct feed_entry {
	int64_t zxid;
	int64_t time_ms;
	uint32_t first_change; /* its changes in the batch, without those that come at the end */
	uint32_t change_count;
	uint8_t cause; /* enum wire_cause; NONE for a no-op or a write that was not run, such as a duplicate */
	bool http;
	bool revokes; /* the sessions that it terminates have a revoked login; session_id need not be theirs */
	const char *keys_api; /* "etcd" or "consul" for a request of that API, which is not `http`; else NULL */
	int32_t op; /* enum wire_op, without PANDO_DELEGATED around it; a handshake is CREATE_SESSION */
	int64_t session_id;       /* that asked, or ended; 0 for none */
	struct rt_slice address;  /* of the client; null if unknown */
	struct rt_vec identities; /* of a request, as disk_identity: with digest hashes, and markers */

	/* Of a request. */
	int32_t err;       /* codes zk; of a multi, that of the operation that failed */
	int32_t failed_op; /* these two: if an operation on a node failed */
	struct rt_slice failed_path;
	struct feed_raise raise; /* rolled back, unless err is OK */
	struct feed_access access;

	/* Of a session that opened, attached or ended. */
	int32_t timeout_ms;
	int32_t member;         /* that took the handshake, or last heard from it; -1 if unknown */
	int64_t silence_ms;     /* before it expired; -1 if unknown */
	struct rt_vec root_acl; /* which decides who may learn its address */
};

struct feed_results {
	struct result *v;
	uint32_t count;
	uint32_t cap;
};

#define FEED_QUOTA_PATH_BYTES 1024u

/* Quotas that writes of the batch went beyond: how often, and the last time in full. */
struct feed_quota {
	uint32_t passed;      /* let through */
	uint32_t refused;     /* answered with QUOTA_EXCEEDED */
	bool bytes;           /* else nodes */
	struct rt_slice path; /* that the quota is for; in `room`, and cut off at its end */
	uint8_t *room;        /* FEED_QUOTA_PATH_BYTES in the arena, or NULL */
	int64_t used;         /* with the write */
	int64_t limit;
};

struct feed_chunk;

struct feed_batch {
	int64_t last_zxid; /* the newest entry applied in it; 0 for none */
	int64_t last_time_ms;
	struct feed_mark mark; /* set when the batch is complete */
	struct feed_quota quota;
	uint32_t ephemerals_refused; /* for DISK_EPHEMERAL_BYTES or _NODES */
	uint32_t lists_refused;      /* of access control, for DISK_ACL_ENTRIES */
	uint64_t expanded_bytes; /* work beyond what the sizes of the entries show */
	struct change *changes;
	uint32_t change_count;
	uint32_t change_cap;
	/* Set before the first entry is applied: fill entries, and change_node.past. feed_clear resets it. */
	bool provenance;
	/* Unless it is 0: once the batch has so many changes, the deletions of ephemeral nodes get no change_node.past,
	 * to save memory. Nobody could undo them anyway. */
	uint32_t max_pasts;
	/* Recording a mass deletion of keys would get the member killed, so most of them get no change_node.past. */
	bool spares_key_pasts;
	uint32_t max_changes; /* once it has that many, no further entry is applied to it; 0 for the usual limit */
	uint64_t captured_bytes; /* about what the replies to its captured reads take */
	struct feed_entry *entries;
	uint32_t entry_count;
	uint32_t entry_cap;
	struct feed_results results[LIMIT_IO_THREADS];
	struct feed_chunk *chunks;
	struct rt_blob **held;
	uint32_t held_count;
	uint32_t held_cap;
};

void feed_init(struct feed_batch *b);
void feed_done(struct feed_batch *b);
/* Empty for reuse; drops the references to blobs and keeps a little memory. */
void feed_clear(struct feed_batch *b);
/* Whether it has reached LIMIT_APPLY_CHANGES or LIMIT_APPLY_BYTES, and should be consumed before more is applied. */
bool feed_is_full(const struct feed_batch *b);
/* About how much memory its contents take. */
uint64_t feed_bytes(const struct feed_batch *b);

/* A new change at the end, its fields for the caller to fill. Valid until the next feed_change. */
struct change *feed_change(struct feed_batch *b);
/* Takes back the changes from `count` on (an operation that was undone). */
void feed_truncate(struct feed_batch *b, uint32_t count);
/* A new result for a shard; kind, zxid and conn set, the rest zero. Valid until the next feed_result. */
struct result *feed_result(
	struct feed_batch *b, struct feed_origin to, enum result_kind kind, int64_t zxid);
/* A new entry at the end, whose changes are those that follow. Valid until the next feed_entry. */
struct feed_entry *feed_entry(struct feed_batch *b, int64_t zxid, int64_t time_ms);
/* A zeroed change_past that lives as long as the batch's contents. */
struct change_past *feed_past(struct feed_batch *b);
/* Likewise. */
struct change_key *feed_key(struct feed_batch *b);
/* Bytes that live as long as the batch's contents. */
uint8_t *feed_alloc(struct feed_batch *b, size_t n);
void *feed_calloc(struct feed_batch *b, size_t bytes, size_t align);
struct rt_slice feed_copy(struct feed_batch *b, struct rt_slice s);
/* Results may point into this blob: takes a reference until feed_clear. */
void feed_hold(struct feed_batch *b, struct rt_blob *blob);

#endif
