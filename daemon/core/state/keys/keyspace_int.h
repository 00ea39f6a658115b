/* Inside of daemon/core/state/keys. The znodes are the only truth: everything here follows from them, also after a
 * start.
 *
 * K1  a keyspace's index has exactly its keys and directories, and its index by lease the keys that have one
 * K2  there is a struct lease for each znode of a lease, and a key's lease exists
 * K3  a keyspace's revision is the counter of its znode in the list, and at most that of the last zxid */
#ifndef PANDO_STATE_KEYSPACE_INT_H
#define PANDO_STATE_KEYSPACE_INT_H

#include "daemon/core/state/keys/key_index.h"
#include "daemon/core/state/keys/keyspace_hooks.h"

struct lease {
	struct keyspace *keyspace;
	int64_t id;
	int64_t owner; /* of its keys */
	int64_t ttl_ms;
	uint32_t node; /* its counter is the zxid of the grant or the last renewal in the log */
	uint32_t keys;
	uint64_t key_bytes;   /* against KEYS_LEASE_KEY_BYTES */
	uint64_t value_bytes; /* against KEYS_LEASE_VALUE_BYTES */
	int32_t lock_delay_ms;
	bool releases;
	bool by_reader; /* see L3 in keyspace_lease.c */

	/* Not replicated. Readers look only at the first. */
	int64_t renewed_ms;           /* in elapsed time; an estimate after a start */
	struct rt_heap_item deadline; /* in keyspaces.deadlines */
	struct rt_list renewed;       /* in keyspaces.renewed */
	bool is_expiring;             /* the leader has proposed its expiry */
};

struct keyspace {
	const struct state *state;
	uint32_t id;
	struct keys_stored_space stored; /* its root points to root_bytes */
	uint32_t listing;                /* handles: its znode in the list */
	uint32_t root;                   /* 0 only while it is created or loaded */
	uint32_t leases;
	uint32_t delays; /* 0 in etcd's dialect */
	struct key_index index;
	struct key_index by_lease;
	struct key_index contenders; /* see keyspace_queue.c */
	struct key_index leftovers;  /* see keyspace_prune.c */
	struct rt_set leases_by_id;
	struct rt_set leases_by_owner;
	uint32_t reader_leases; /* against KEYS_READER_LEASES */
	uint8_t root_bytes[KEYS_ROOT_BYTES];
};

struct keyspaces {
	struct keyspace *v[KEYS_SPACES];
	uint32_t count;

	/* Kept from entry to entry, to save allocations. */
	struct rt_buf key;    /* decoded from a path */
	struct rt_buf path;   /* of the key that is being written */
	struct rt_buf answer; /* what follows the header */
	/* A lease_ref for each lease that has lost its last key in this entry. */
	struct rt_buf emptied;

	/* See keyspace_deadline.c. */
	struct rt_heap deadlines;
	struct rt_list renewed;
	bool is_suspended;

	int64_t prune_at_ms; /* when the leader may propose the next PRUNE; not replicated */
};

/* What a put sets beside the value. */
struct key_put {
	struct rt_slice key;
	struct lease *lease; /* or NULL */
	uint64_t user_flags;
	int64_t lock_index;
};

static inline struct key_root root_of(const struct keyspace *ks)
{
	return keyspace_key_root(ks->stored.root, ks->stored.dialect);
}

/* The revision of a change with that zxid. */
static inline int64_t revision_at(const struct keyspace *ks, int64_t zxid)
{
	return (int64_t)((uint64_t)zxid + (uint64_t)ks->stored.offset);
}

static inline int64_t revision_of(const struct keyspace *ks)
{
	return znode_created(tree_at(ks->state, ks->listing)); /* K3 */
}

/* --- keyspace_list.c */

/* Makes s->keyspaces if need be. */
struct keyspaces *keyspaces_of(struct state *s);
/* Adds a keyspace whose znode in the list exists. */
struct keyspace *keyspace_add(
	struct state *s, const struct keys_stored_space *stored, uint32_t listing);
/* Whether a znode has the ACL of the list, which no client can give. */
bool keyspace_is_marked(const struct state *s, const struct znode *n);
/* Creates the keyspace for which keyspace_find has returned OK and NULL. Needs c->undo. */
int keyspace_create(
	const struct op_context *c, const struct keys_space *space, struct keyspace **ret);
/* Forgets the newest keyspace, after its creation has been rolled back. */
void keyspace_drop_last(struct state *s);
/* Adds a znode with that name and its parent's ACL, without any check. */
uint32_t keyspace_add_child(const struct op_context *c, uint32_t parent, struct rt_slice name,
	struct rt_slice data, int64_t ttl_ms);
/* The path of a znode, in the batch's memory. */
struct rt_slice keyspace_feed_path(const struct op_context *c, uint32_t handle);

/* --- keyspace_prune.c */

/* Znodes that one entry has dealt with, and the bytes of their paths. */
struct node_tally {
	uint64_t nodes, bytes;
};

/* Whether the directory waits for a PRUNE. */
bool directory_is_leftover(const struct znode *n);
/* Removes a directory, and those above it, as far as they have no reason to stay, or leaves that to a PRUNE.
 * path: the directory's, anywhere in memory. */
void keyspace_prune(const struct op_context *c, uint32_t directory, struct rt_slice path,
	struct node_tally *pruned);

/* --- keyspace_queue.c */

/* Whether the key belongs in keyspace.contenders. */
bool key_is_contender(const struct key_fields *f);

/* --- keyspace_call.c: what all requests have in common.
 *
 * Functions that take a call return an outcome: ZK_OK, another of the ZK_ codes, which are negative, or a status of
 * enum keys_status. Any but the first rolls the request back. */

/* What a request has used of its limits. */
struct call_usage {
	uint64_t keys;         /* against KEYS_TXN_KEYS */
	uint64_t bytes;        /* against KEYS_TXN_BYTES */
	uint64_t answer_bytes; /* against its terms */
	uint64_t deleted;      /* keys */
	struct node_tally pruned, audited;
};

/* See keyspace_txn.c. */
struct dry_run {
	bool is_on;
	/* The least and the greatest key whose deletion was skipped; empty for none. */
	struct rt_slice first, last;
};

struct keys_call {
	struct op_context context; /* with undo and the budget */
	struct txn_budget budget;
	struct keys_space space;
	struct keyspace *keyspace; /* NULL if there is none yet */
	bool has_created;          /* this call has created the keyspace */
	struct rt_buf *answer;     /* empty at first; NULL without a keyspace */
	struct keys_terms terms;
	struct call_usage used;
	struct dry_run dry_run;
};

typedef int keys_call_fn(struct keys_call *call, const void *request);
/* Finds the keyspace, runs the function, and encodes w->answer. Returns a ZK_ code. */
int call_run(const struct op_context *c, struct write *w, const struct keys_space *space,
	keys_call_fn *run, const void *request);
/* Creates the keyspace if there is none. */
int call_open(struct keys_call *call);
/* Counts work that the request's size does not show. */
int call_charge(struct keys_call *call, uint64_t keys, uint64_t bytes);
/* Counts bytes that are copied, into the answer or into a new block. */
int call_charge_answer(struct keys_call *call, uint64_t bytes);
/* Once an entry has many lines in the audit log, the changes of one operation, from `first` on, share a line. */
void summarise_changes(const struct op_context *c, uint32_t first, struct node_tally *audited);
/* Counts bytes of values that are compared or copied for a sort. */
int call_charge_values(struct keys_call *call, uint64_t bytes);
/* Checks the right of an operation (enum wire_op): by the roles on the path, and by the ACL of the znode. */
int call_permit(
	const struct op_context *c, int32_t op, struct rt_slice path, const struct znode *n);

/* --- keyspace_span.c */

/* The summary of the span's keys and of the directories inside it. */
struct index_summary span_summary(const struct keyspace *ks, struct keys_span span);
/* Passes over that many keys of an ascending scan, which must have them. */
void scan_skip(struct keyspace_scan *scan, uint32_t keys);
/* The blocks of all that the scan has left, for rt_free: a change of a key would invalidate the scan. */
const struct rt_blob **scan_all(struct keyspace_scan *scan);
/* As keyspace_may_read, for any permission, and for the directories at the span's start alone. */
bool span_directories_permit(const struct keyspace *ks, struct keys_span span, uint32_t perms,
	struct keyspace_reader *reader);

/* --- keyspace_tree.c */

/* The keyspace of a key, a directory, a root, a lease or a lock delay. */
struct keyspace *keyspace_of(const struct state *s, const struct znode *n);
/* The part of a child with that name; PART_NONE if the parent can have no children. */
enum znode_part keyspace_part_of(
	const struct state *s, const struct znode *parent, struct rt_slice name);
/* Gives a new znode the part that its parent and name imply. */
void keyspace_assign_part(struct state *s, uint32_t handle);
/* Gives a znode that is no key its part. ks may be NULL. */
void keyspace_set_part(
	struct state *s, uint32_t handle, enum znode_part part, const struct keyspace *ks);
/* The path of a key, in the keyspaces' buffer. */
struct rt_slice path_of_key(
	const struct op_context *c, const struct keyspace *ks, const struct rt_blob *block);

/* --- keyspace_znode.c */

/* COST_KEY_BYTES, COST_KEY_DEPTH or COST_WITHIN_LIMITS. */
enum cost_limit key_limit(struct rt_slice key);
/* The block of a key after that put. before: NULL for a new key. */
struct rt_blob *key_put_block(const struct op_context *c, const struct keyspace *ks,
	const struct key_put *put, const struct rt_blob *before, struct rt_slice name,
	struct rt_slice data, const struct written *written);

/* --- keyspace_put.c and keyspace_delete.c: each appends its result to the call's answer, unless it sets a failure. */

/* is_alone: the put is the request's only operation. */
int run_put(struct keys_call *call, const struct keys_put *q, bool is_alone, uint8_t *ret_failure);
/* Unlike a put, a delete has no enum keys_failure to return. */
int run_delete(struct keys_call *call, const struct keys_delete *q);

/* --- keyspace_request.c */

struct decoded_op {
	struct keys_op op;
	union { /* its body */
		struct keys_range range;
		struct keys_put put;
		struct keys_delete delete;
		struct keys_txn txn;
	};
};
/* The next operation of a branch. False at the end, and for one that is malformed. */
bool branch_next(struct rt_reader *r, struct decoded_op *ret);

/* --- keyspace_duplicates.c */

/* Whether the transaction could write a key twice. It is well formed and within the limits, and has `writes` writes. */
bool txn_has_duplicates(const struct keys_txn *q, uint32_t writes);

/* --- keyspace_txn.c */

/* Checks the roles for the right of an operation (enum wire_op) on a whole span. */
int call_permit_span(struct keys_call *call, int32_t op, struct keys_span span, struct access *ret);
/* Notes the refusal for the audit log, and returns it. */
int call_deny_span(struct keys_call *call, int32_t op, struct keys_span span);
/* Checks READ on a span, and charges for its keys if it has to look at each, or if examines_all. */
int call_may_read(struct keys_call *call, struct keys_span span, bool examines_all);
/* Checks READ for each comparison, and tells whether all hold. */
int call_compare(struct keys_call *call, struct rt_vec compares, bool *ret_hold);

/* --- keyspace_lease.c */

/* NULL if there is none. */
struct lease *lease_find(const struct keyspace *ks, int64_t id);
/* Likewise. */
struct lease *lease_find_owner(const struct keyspace *ks, int64_t owner);
/* Starts to keep track of a lease's znode. NULL if its data is invalid, or its id or owner is taken. */
struct lease *lease_add(struct state *s, struct keyspace *ks, uint32_t handle);
/* Forgets all leases of a keyspace. */
void leases_done(struct state *s, struct keyspace *ks);
/* What a key counts for against KEYS_LEASE_KEY_BYTES. */
uint64_t lease_key_bytes(const struct lease *l, uint32_t directory, uint32_t name_bytes);
/* Whether the lease can take one more such key. */
bool lease_has_capacity(const struct lease *l, uint32_t directory, uint32_t name_bytes);
/* Whether the lease can hold a key with a value of that size. Both l and `before`, the key's block, may be NULL. */
bool lease_takes_value(const struct op_context *c, const struct lease *l,
	const struct rt_blob *before, uint32_t bytes);
/* Checks an operation (enum wire_op) that needs a right on the lease's znode, or on their directory. */
int lease_permit(
	const struct op_context *c, const struct keyspace *ks, int32_t op, uint32_t handle);
/* Checks that the caller may attach the key with that path. key: its znode, or NULL if it is new. */
int lease_permit_attach(const struct op_context *c, const struct lease *l, struct rt_slice path,
	const struct znode *key);
/* Whether the key with that path is within its lock delay. */
bool lock_is_delayed(const struct op_context *c, const struct keyspace *ks, struct rt_slice path);

/* --- keyspace_deadline.c */

/* Notes that the lease was granted or renewed at that elapsed time. */
void deadline_renew(struct state *s, struct lease *l, int64_t elapsed_ms);
/* Drops the deadline of a lease that is about to be freed. */
void deadline_forget(struct state *s, struct lease *l);

#endif
