/* Reading keyspaces (docs/internals/keyspaces.md, schema/keys.def): what apply and the shards share.
 *
 * As with view.h, a caller that passes a state or a keyspace holds the tree's lock, and what it gets is valid for that
 * hold. The functions on blocks, spans, comparisons, requests and collectors need no lock.
 *
 * A key's block is an immutable blob that has its whole pair. The feed (struct change_key) hands out the blocks that a
 * change replaced and made, so a reference to one is all that a past revision needs. */
#ifndef PANDO_STATE_KEYSPACE_H
#define PANDO_STATE_KEYSPACE_H

#include "common/text/key_path.h"
#include "daemon/base/lease_query.h"
#include "daemon/core/state/keys/key_loan.h"
#include "daemon/core/state/view.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_blob.h"

/* --- keyspaces */

struct keyspace;

struct keyspace_info {
	uint32_t id; /* below KEYS_SPACES, the same on every member, and never reused */
	struct rt_slice root;
	uint8_t dialect;
	int64_t revision;
	int64_t compacted; /* 0 for none */
};

/* Whether the root is a valid path and the dialect is known. A request without that is malformed. */
bool keyspace_is_valid(const struct keys_space *space);

/* Returns OK, ROOT_TAKEN or ROOT_OPEN of enum keys_status. With OK, *ret is NULL until a write creates it. */
uint8_t keyspace_find(
	const struct state *s, const struct keys_space *space, const struct keyspace **ret);
/* NULL if there is none with that id. Ids are given out from 0, without gaps. */
const struct keyspace *keyspace_at(const struct state *s, uint32_t id);
/* If ks is NULL, describes a keyspace before its first write: revision 1, and the rest zero. */
struct keyspace_info keyspace_info(const struct keyspace *ks);

static inline struct key_root keyspace_key_root(struct rt_slice root, uint8_t dialect)
{
	return (struct key_root){ root, dialect == KEYS_DIALECT_ETCD };
}

/* --- blocks */

/* Decodes a key's block. The pair's slices point into the block. */
struct keys_pair keyspace_pair(const struct rt_blob *block);
/* A block with that pair, which belongs to no znode. */
struct rt_blob *keyspace_block_new(const struct keys_pair *pair);
/* The key alone, which is quicker. */
struct rt_slice keyspace_key(const struct rt_blob *block);
/* The memory that the block takes. */
size_t keyspace_block_bytes(const struct rt_blob *block);
/* The block of a key's znode; NULL for any other znode. */
const struct rt_blob *keyspace_node_block(const struct znode *n);
/* Turns a version of the history into a FLAGGED_KEY if the block, which may be NULL, has Consul's flags. */
void keyspace_note_flags(const struct rt_blob *block, struct wire_history_version *version);

/* --- spans. In this section and the next, ks may be NULL for a keyspace that does not exist yet. */

/* As memcmp, with a key before those that begin with it. */
int keyspace_key_order(struct rt_slice a, struct rt_slice b);
/* Whether span.key is the only key that the span can hold. */
bool keyspace_span_is_single(struct keys_span span);
/* Whether the key lies in the span. */
bool keyspace_span_has(struct keys_span span, struct rt_slice key);

/* The block of a key, or NULL. */
const struct rt_blob *keyspace_get(const struct keyspace *ks, struct rt_slice key);
/* The number of keys in the span, in logarithmic time. */
uint32_t keyspace_count(const struct keyspace *ks, struct keys_span span);
/* Returns a revision after which no key of the span has been put or deleted. It can be too high, never falls, is at
 * most the keyspace's revision, and is the same on every member. Takes logarithmic time. */
int64_t keyspace_last_change(const struct keyspace *ks, struct keys_span span);

/* Appends the path on which roles must grant a right for the whole span: that of its only key, or of the deepest
 * directory that would hold all its keys. It does not depend on the tree. */
void keyspace_span_path(const struct keys_space *space, struct keys_span span, struct rt_buf *out);

/* Begins a request for the span, which has that path. */
struct access keyspace_access(const struct access_caller *who, uint32_t rights,
	const struct keys_space *space, struct keys_span span, struct rt_slice path);

/* Who wants to read. */
struct keyspace_reader {
	/* Its ACL memo must be set. */
	struct access access;
	/* Counts the keys and directories that had to be examined one by one. */
	uint64_t examined;
};
/* Whether the reader may read all keys of the span, and the directories that overlap it. Returns a ZK_ code: OK,
 * NO_AUTH, or OVER_LIMIT once the memo is above WIRE_CHECKED_BYTES_MAX. Takes logarithmic time where the keys share an
 * ACL. */
int keyspace_may_read(const struct state *s, const struct keys_space *space,
	const struct keyspace *ks, struct keys_span span, struct keyspace_reader *reader);
/* Whether ACLs let the reader find a key in a listing of the span. It must be able to read the key, and each directory
 * that holds a name which the span does not give away. The key may have been deleted; ks must exist. */
bool keyspace_may_list(const struct keyspace *ks, struct keys_span span, struct rt_slice key,
	struct keyspace_reader *reader);

/* --- scans */

/* An iterator over keys in order, for one hold of the lock. */
struct keyspace_scan {
	uint32_t left; /* keys that it has still to return */
	const struct keyspace *keyspace;
	const struct key_index *index;
	const struct index_page *leaf;
	uint32_t slot;
	uint32_t rank;
	bool descending;
};
/* after: NULL, or the key that an earlier scan in that direction returned last, which need not exist any more. */
void keyspace_scan_span(const struct keyspace *ks, struct keys_span span, bool descending,
	const struct rt_slice *after, struct keyspace_scan *ret);
/* The same for the keys that are attached to a lease, ascending. */
void keyspace_scan_lease(const struct keyspace *ks, int64_t lease, const struct rt_slice *after,
	struct keyspace_scan *ret);
/* The next key's block; NULL at the end. */
const struct rt_blob *keyspace_scan_next(struct keyspace_scan *scan);
/* The entries of that key's ACL, for access_readers; null if everybody may read it. */
struct rt_slice keyspace_scan_readers(const struct keyspace_scan *scan);

/* --- leases */

/* The directory whose children are the leases. Listing them needs READ on it. */
const struct znode *keyspace_leases(const struct keyspace *ks);
/* The znode of a lease, on which reading it needs READ; NULL if there is no such lease. ks may be NULL. */
const struct znode *keyspace_lease_node(const struct keyspace *ks, int64_t id);
/* False if the lease, which must exist, has no key and belongs to other roles than the caller's. */
struct access_caller;
bool keyspace_lease_admits(const struct keyspace *ks, int64_t id, const struct access_caller *who);
/* The reference by which the leader knows a lease. The lease must exist. */
struct lease_ref keyspace_lease_ref(const struct keyspace *ks, int64_t id);
/* The id of the lease that this ephemeral owner stands for; 0 if there is none. */
int64_t keyspace_lease_of_owner(const struct keyspace *ks, int64_t owner);
/* The lease of such a znode, with an empty list of keys. wall_ms: the reader's clock, for remaining_ms, which
 * knows only of the renewals in the log. */
struct keys_lease_state keyspace_lease_state(
	const struct keyspace *ks, const struct znode *lease, int64_t wall_ms);

/* --- requests */

/* What a transaction holds, at any depth and in both branches. */
struct keyspace_txn_facts {
	bool is_malformed; /* it does not decode, or has an unknown kind, target, relation or flag */
	uint8_t status;  /* OK, or the first fault that the request itself shows, in etcd's order */
	bool reads_past; /* a range names a revision */
	uint32_t puts, deletes, ranges, compares; /* guards count as comparisons */
};
/* Takes O(n log n) for n operations. A transaction with puts or deletes gets PAST_IN_WRITE for a past range. */
struct keyspace_txn_facts keyspace_txn_check(const struct keys_txn_request *q);

/* Whether the comparison holds for one key of its span. pair: NULL if the span has none. */
bool keyspace_compare_holds(const struct keys_compare *q, const struct keys_pair *pair);

/* Filters, sorts and limits the pairs of a range. It copies them, so it can live across holds of the lock. */
struct range_collector {
	struct keys_range range; /* its span is not used */
	struct rt_buf pairs;     /* encoded */
	uint32_t count;          /* of those */
	uint64_t max_bytes;
	bool more;      /* the limit has left pairs out */
	bool too_large; /* the pairs to return, or to sort, are above max_bytes: the result is void */
};
/* Whether the collector wants the pairs in descending order of their keys; otherwise ascending. */
bool range_is_descending(const struct keys_range *q);
/* Whether the range has to look at every key of its span, however small its limit. */
bool range_examines_all(const struct keys_range *q);
/* The collector holds twice max_bytes and one pair at most, and needs as much again while it sorts. */
void range_collector_init(
	struct range_collector *c, const struct keys_range *q, uint64_t max_bytes);
void range_collector_done(struct range_collector *c);
/* Offers the next pair of the span. Returns false once further ones cannot change the result. */
bool range_collector_add(struct range_collector *c, const struct keys_pair *pair);
/* The same for a range in key order whose pairs go to a loan. The caller bounds the loan. */
bool range_collector_lend(struct range_collector *c, const struct keys_pair *pair,
	const struct rt_blob *block, struct key_loan *loan);
/* The pairs of the range_result, which live as long as the collector. Look at `more` and `too_large` afterwards. */
struct rt_vec range_collector_finish(struct range_collector *c);

/* --- the queues of etcd's locks and elections */

/* The outcome of a range that asks for the oldest or the newest contender. */
struct queue_answer {
	const struct rt_blob *block; /* NULL if the range's bounds leave none */
	uint32_t count;              /* these two as in range_result */
	bool more;
};
/* Answers such a range at the current revision, in logarithmic time. False for any other. ks may be NULL. */
bool keyspace_search_queue(
	const struct keyspace *ks, const struct keys_range *q, struct queue_answer *ret);
/* Takes the answer of keyspace_search_queue, in place of a range_collector_add for every key of the span. */
void range_collector_take(struct range_collector *c, const struct queue_answer *answer);

#endif
