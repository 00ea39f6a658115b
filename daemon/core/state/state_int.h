/* Inside of daemon/core/state. The tree is made of fixed-size nodes in slabs, named by 32-bit handles, found by a
 * hash of the whole path: one probe and one comparison from the leaf upwards, whose upper nodes are warm. */
#ifndef PANDO_STATE_INT_H
#define PANDO_STATE_INT_H

#include "daemon/core/state/keys/key_block.h"
#include "daemon/core/state/state.h"
#include "schema/disk_gen.h"
#include "schema/errors_gen.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_heap.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_set.h"
#include "schema/wire_gen.h"

#define ROOT 1u /* handle of the root; 0 is none */
#define PASSWD_BYTES 16u
#define CACHE_LINE_BYTES 64u

/* A container, or a node with a time to live. */
struct ttl {
	struct rt_heap_item due; /* in state.due */
	int64_t ms;              /* 0 < ms < TTL_END_MS; TTL_CONTAINER for a container */
	uint32_t node;
};
#define TTL_CONTAINER (-1)
#define TTL_END_MS (INT64_C(1) << 40) /* ZooKeeper has so many bits for it */

/* What a node is to a keyspace: see daemon/core/state/keys. */
enum znode_part {
	PART_NONE,
	PART_KEY,
	PART_ROOT,
	PART_UNSLASHED, /* the directory KEY_UNSLASHED_NAME */
	PART_DIRECTORY, /* any other that holds keys */
	PART_LEASES,
	PART_LEASE,
	PART_DELAYS,
	PART_DELAY,
	PART_LIST,    /* KEYSPACES_PATH */
	PART_LISTING, /* a child of it */
};

static inline bool part_holds_keys(enum znode_part part)
{
	return part >= PART_ROOT && part <= PART_DIRECTORY;
}

/* What only a node that has (or had) children needs, or one of those above. */
struct kids {
	struct rt_blob *block;
	uint32_t first;
	uint32_t count;
	int64_t created; /* ever: the next sequence number */
	int64_t pzxid;
	int32_t cversion;
	uint32_t touched;     /* 1 + its place in state.touched_nodes; 0 for none */
	uint32_t below;       /* nodes under it, at any depth */
	uint8_t part;         /* enum znode_part; every part but a key has kids */
	uint8_t keyspace;     /* as in change_node */
	uint64_t below_bytes; /* of their data */
	struct ttl *ttl;      /* or NULL */
	struct child_index *indexes; /* see state_index.c; mostly NULL */
};

struct session {
	int64_t id;
	uint32_t generation;
	int32_t timeout_ms;
	uint64_t number; /* of the last write applied in this generation */
	uint8_t passwd[PASSWD_BYTES];
	uint64_t nonce;            /* of the last attach, or of the open */
	struct rt_list ephemerals; /* of struct ephemeral */
	uint64_t ephemeral_bytes;  /* of their paths */
	uint32_t ephemeral_count;
	uint32_t touched;      /* 1 + its place in state.touched_sessions; 0 for none */
	struct ledger *ledger; /* NULL when its client does not number its writes */
	struct rt_blob *logins; /* see state_logins.c; NULL for none */
};

/* See state_ledger.c. */
struct ledger {
	int64_t session_id;
	int64_t last;        /* number of the last write applied; 0 for none */
	uint64_t bytes;      /* of all results */
	struct rt_list rows; /* of struct results_row, oldest first */

	/* When the session is gone; passwd and keep_until_ms mean nothing before. */
	struct rt_list ended; /* in a struct ended_queue */
	int64_t ended_zxid;
	int64_t keep_until_ms;
	uint8_t passwd[PASSWD_BYTES];

	/* Of an idempotency key. */
	struct rt_list in_share;
	uint32_t share;
};

/* The idempotency keys of the addresses with one hash: see state_idempotency.c. */
struct key_share {
	struct rt_list keys; /* oldest first */
	uint64_t cost;
};

/* Ledgers without a session that share a bound. */
struct ended_queue {
	struct rt_list order; /* oldest first */
	uint64_t cost;
};
enum { ENDED_SESSIONS, ENDED_KEYS, ENDED_QUEUES };

/* What only an ephemeral node needs; such a node never has children. */
struct ephemeral {
	struct rt_blob *block;
	struct rt_list link;
	struct session *session;
	uint32_t node;
};

/* What a write changes in a node that is there. */
struct written {
	int64_t mzxid;
	int64_t mtime_ms;
	int32_t version;
	int32_t aversion;
};

/* Most nodes have nothing but their block, which is longer for a key. Of the others it stands in what else they
 * have. */
enum znode_shape { ZNODE_PLAIN, ZNODE_KEY, ZNODE_KIDS, ZNODE_EPHEMERAL };

#define ACL_NUMBER_MAX ((1u << 30) - 1)

struct znode {
	union {
		struct rt_blob
			*block; /* data, name, and struct written if it was: see state_block.c */
		struct kids *kids;
		struct ephemeral *owned;
	} u;
	uint32_t acl : 30;
	uint32_t shape : 2;
	uint32_t parent;
	uint32_t next; /* siblings */
	union {
		uint32_t prev;
		uint32_t hash; /* of the path: between tree_load and tree_loaded */
	};
	int64_t czxid;
	int64_t ctime_ms;
	int64_t id; /* never used again; 0 while the slot is free */
};
_Static_assert(
	sizeof(struct znode) <= 48, "a server has to hold millions of them in little memory");

struct path_slot {
	uint32_t handle;
	uint32_t hash;
};

struct path_slots {
	struct path_slot *v;
	uint32_t size; /* any number: a hash is a part of the way through them */
};

/* Open addressing. While it grows, the old slots are emptied a few an insertion, so that no insertion is long;
 * lookups then ask both. */
struct path_table {
	struct path_slots now;
	struct path_slots old; /* v is NULL when there are none */
	uint32_t old_next;     /* those before it are moved */
	uint32_t count;
};

struct acl_list {
	struct rt_vec entries; /* in bytes */
	struct rt_blob *bytes; /* shared with the feed */
	uint32_t refs;
	uint32_t hash;
	uint32_t number;
	uint32_t world_perms; /* what world:anyone is given */
	bool touched;         /* the state file is still to be told of it */
};

struct acl_table {
	struct acl_list **lists; /* by number; 0 is never used */
	uint32_t cap;
	uint32_t free_hint; /* no free number below it: numbers must be the same on all servers */
	struct rt_set by_bytes;
};

enum undo_kind { UNDO_CREATE, UNDO_DELETE, UNDO_SET, UNDO_SEQUENCE, UNDO_ACL, UNDO_PERSIST };

struct undo {
	enum undo_kind kind;
	uint32_t node;
	int32_t parent_cversion;
	uint32_t acl;          /* UNDO_ACL: before, its reference held here */
	struct rt_blob *block; /* UNDO_SET: before, its reference held here */
	int64_t parent_pzxid;
	int64_t parent_created;
};

/* Numbers or handles of what changed in a batch beside its own changes. */
struct touched {
	uint32_t *v;
	uint32_t count;
	uint32_t cap;
};

#define RETIRED_BLOCKS 2048u /* as a rule the feed is done with one after so many writes */
#define RETIRED_BYTES 900u   /* larger ones the allocator does not keep at hand */

/* See state_clock.c. */
struct state_clock {
	struct disk_clock_epoch epochs[DISK_CLOCK_EPOCHS]; /* oldest first */
	uint32_t count;
	int64_t time_ms; /* the latest timestamp of the last epoch */
	uint64_t digest; /* its term in the state's digest */
};

/* See state_index.c. */
struct all_indexes {
	struct child_index *newest;
	uint64_t bytes;
};

struct state {
	int64_t zxid;
	uint64_t digest; /* see state_digest.c */
	int64_t next_node_id;
	uint64_t hash_seed;

	struct znode **slabs;
	uint32_t slab_count;
	uint32_t next_unused; /* handles from it on were never used */
	uint32_t free_handle; /* chained through next */
	struct path_table paths;
	struct rt_buf path; /* room for that of a node which goes, or comes back */

	struct acl_table acls;
	struct rt_set sessions;
	struct rt_set ended;        /* ledgers of sessions that are gone, by session */
	struct rt_set keyed;        /* those of them that stand for an idempotency key, by key */
	struct ended_queue ended_queues[ENDED_QUEUES];
	struct key_share key_shares[DISK_KEYED_SHARES];
	uint64_t key_cost; /* of all shares */
	struct state_counts counts;
	struct all_indexes *indexes; /* atomic, and allocated apart: readers change it too */
	struct rt_heap due; /* containers and nodes with a time to live: see state_ttl.c */
	struct rt_set quotas;          /* by path */
	struct rt_set quota_targets;   /* those whose path has a node, by its handle */
	struct rt_list touched_quotas; /* by the entry that is being applied */

	struct rt_blob *members; /* see state_members */
	int64_t members_zxid;
	struct state_clock clock;
	struct policy *policy; /* see state_access.c */
	struct accounts *accounts; /* likewise */
	struct keyspaces *keyspaces; /* NULL until there is one */

	struct loading *loading; /* while it is read from a state file */
	bool is_stub;

	/* What the batch must still tell the state file when it is sealed. */
	struct touched touched_nodes; /* handles; 0 where the node has gone */
	struct touched touched_lists; /* numbers */
	struct session **touched_sessions;
	uint32_t touched_session_count;
	uint32_t touched_session_cap;
	struct rt_list touched_rows; /* of struct results_row */

	/* Operations of a running multi, to be taken back if a later one fails. */
	struct undo *undo;
	uint32_t undo_count;
	uint32_t undo_cap;

	uint32_t retired_next;
	struct rt_blob *retired[RETIRED_BLOCKS]; /* see tree_retire; NULL at first */
};

/* Small enough to stand in the heap, beside the data: what is larger gets pages of its own from the kernel, and those
 * are small ones. Fuzz targets make a tree for every input, and say less. */
#ifndef SLAB_BITS
#define SLAB_BITS 10u
#endif
#define SLAB_NODES (1u << SLAB_BITS)

static inline struct znode *tree_at(const struct state *s, uint32_t handle)
{
	return &s->slabs[handle >> SLAB_BITS][handle & (SLAB_NODES - 1)];
}

static inline bool znode_is_ephemeral(const struct znode *n) { return n->shape == ZNODE_EPHEMERAL; }

/* NULL for a node that never had children, and for an ephemeral one. */
static inline struct kids *znode_kids(const struct znode *n)
{
	return n->shape == ZNODE_KIDS ? n->u.kids : NULL;
}

static inline bool znode_is_key(const struct znode *n) { return n->shape == ZNODE_KEY; }

static inline enum znode_part znode_part(const struct znode *n)
{
	return n->shape == ZNODE_KIDS ? (enum znode_part)n->u.kids->part
	       : znode_is_key(n)      ? PART_KEY
				      : PART_NONE;
}

/* The session's id, or what stands for a key's lease; 0 for none. */
static inline int64_t znode_owner(const struct znode *n)
{
	return znode_is_ephemeral(n) ? n->u.owned->session->id
	       : znode_is_key(n)     ? key_block_fields(n->u.block).owner
				     : 0;
}

/* The column `created` of the table nodes. */
static inline int64_t znode_created(const struct znode *n)
{
	return n->shape == ZNODE_KIDS ? n->u.kids->created
	       : znode_is_key(n)      ? (int64_t)key_block_fields(n->u.block).user_flags
				      : 0;
}

static inline struct rt_blob *znode_block(const struct znode *n)
{
	return n->shape <= ZNODE_KEY    ? n->u.block
	       : n->shape == ZNODE_KIDS ? n->u.kids->block
					: n->u.owned->block;
}

/* Both references are the caller's business. */
static inline void znode_set_block(struct znode *n, struct rt_blob *block)
{
	*(n->shape <= ZNODE_KEY          ? &n->u.block
		: n->shape == ZNODE_KIDS ? &n->u.kids->block
					 : &n->u.owned->block) = block;
}

/* Likewise. */
static inline void znode_set_acl(struct znode *n, uint32_t number)
{
	ASSERT(number <= ACL_NUMBER_MAX);
	n->acl = number & ACL_NUMBER_MAX;
}

/* The last part of a path that has a slash. */
static inline struct rt_slice path_name(struct rt_slice path)
{
	uint32_t at = (uint32_t)path_last_slash(path) + 1;
	return (struct rt_slice){ path.p + at, path.len - at };
}

/* state_block.c: the memory of a node's own. */
/* written: NULL for a node that nothing was written to since it was made. */
struct rt_blob *block_new(
	struct rt_slice name, struct rt_slice data, const struct written *written);
/* The same with room for so many more bytes, which begin at block_trailer_at. */
struct rt_blob *block_with_trailer(struct rt_slice name, struct rt_slice data,
	const struct written *written, uint32_t trailer_bytes);
size_t block_trailer_at(const struct rt_blob *block);
/* As in struct written. */
int32_t block_version(const struct rt_blob *block);
struct rt_slice znode_name(const struct znode *n);
struct rt_slice znode_data(const struct znode *n);
struct written znode_written(const struct znode *n);
/* The data as the feed has them: a reference, or NULL for null data. */
struct rt_blob *znode_share_data(const struct znode *n);

/* state_tree.c */
void tree_init(struct state *s);
void tree_init_fixed(struct state *s);
void tree_done(struct state *s);
uint32_t tree_find(const struct state *s, struct rt_slice path); /* 0 when missing */
uint32_t tree_hash(const struct state *s, struct rt_slice path);
/* Makes a node with path (whose last part begins at name_at) under parent; the caller sets the rest. The parent's
 * counters are the caller's as well. */
uint32_t tree_insert(struct state *s, uint32_t parent, struct rt_slice path, uint32_t name_at,
	struct rt_slice data);
/* The same with its block, which it takes over. */
uint32_t tree_insert_block(struct state *s, uint32_t parent, struct rt_slice path, struct rt_blob *block);
/* While a state file is loaded: the same, but neither its parent, the table of paths nor the quotas know the node
 * before tree_loaded has made that table, as large as it has to be; false when a path is there twice. Handles are then
 * in the order of ids, without a gap. */
uint32_t tree_load(struct state *s, uint32_t parent, struct rt_slice path, struct rt_blob *block);
bool tree_loaded(struct state *s);
/* Takes the block over; the one that was there is the caller's from now on. */
struct rt_blob *tree_set_block(struct state *s, uint32_t handle, struct rt_blob *block);
/* The same with a new block, for these data. */
struct rt_blob *tree_write(
	struct state *s, uint32_t handle, struct rt_slice data, const struct written *written);
/* Takes the reference to a block that was written over, of a node with so long a path, and lets it go now or later. */
void tree_retire(struct state *s, struct rt_blob *block, size_t path_bytes);
/* The node's part of counts.shared_bytes, given the length of its path. */
uint64_t tree_shared_bytes(const struct state *s, const struct znode *n, size_t path_bytes);
/* Out of the tree but not freed: tree_relink or tree_free must follow. */
void tree_unlink(struct state *s, uint32_t handle);
void tree_relink(struct state *s, uint32_t handle);
void tree_free(struct state *s, uint32_t handle);
/* Makes an inserted node its session's. */
void tree_set_owner(struct state *s, uint32_t handle, struct session *owner);
struct kids *tree_kids(struct state *s, uint32_t handle); /* makes them if there are none yet */
/* The whole path, built from the end of buf backwards; asks for its length first. */
size_t tree_path_len(const struct state *s, const struct znode *n);
void tree_path(const struct state *s, const struct znode *n, uint8_t *buf, size_t len);

/* state_index.c: keeps a parent's indexes current, after a child has been linked or unlinked. */
void indexes_add(struct state *s, struct kids *k, uint32_t child);
void indexes_remove(struct state *s, struct kids *k, uint32_t child);
void indexes_drop(struct state *s, struct kids *k);
void indexes_check(const struct state *s);

/* state_seal.c: what a batch owes the state file. */
void touch_node(struct state *s, uint32_t handle);
void touch_list(struct state *s, uint32_t number);
void touch_session(struct state *s, struct session *x);
void untouch_node(struct state *s, const struct znode *n);
void untouch_session(struct state *s, const struct session *x);
void touched_done(struct state *s);
/* The change's node fields but for its path. */
void change_fill(const struct state *s, struct feed_batch *fb, const struct znode *n,
	struct change_node *ret);

/* state_load.c */
struct loading;
void loading_begin(struct state *s);
void loading_done(struct state *s);

/* state_digest.c: terms of the sum. */
uint64_t digest_of_stat(const struct state *s, const struct znode *n);
uint64_t digest_of_data(const struct znode *n);
uint64_t digest_of_session(const struct session *x);
uint64_t digest_of_list(uint32_t number, struct rt_vec entries);
uint64_t digest_of_results(int64_t id, int64_t session_id, uint64_t hash);
uint64_t digest_of_ended(const struct ledger *l);

/* Of the entry that said who belongs to the ensemble. */
uint64_t digest_of_members(int64_t zxid, struct rt_slice encoded);

/* Of the encoded epochs of elapsed time. */
uint64_t digest_of_clock(struct rt_slice epochs);

/* state_clock.c */
struct op_context;
/* Takes note of an entry's timestamp, before the entry is applied. Returns the elapsed time. */
int64_t elapsed_advance(const struct op_context *c);
/* The elapsed time of the earlier entry with that zxid and timestamp. */
int64_t elapsed_at(const struct state *s, int64_t zxid, int64_t time_ms);
/* A deadline that the entry with that zxid set, corrected if it predates elapsed time and lies far in the future. */
int64_t elapsed_deadline(const struct state *s, int64_t zxid, int64_t deadline_ms);

/* state_acl.c */
void acl_init(struct state *s);
void acl_init_fixed(struct state *s);
void acl_done(struct acl_table *t);
/* A list as the state file has it, without references; false when its number is taken or it is none. */
bool acl_load(struct state *s, uint32_t number, struct rt_slice entries);
/* The number of a list in its final form, with one more reference. */
uint32_t acl_intern(struct state *s, struct rt_vec entries);
/* Checks a client's list and makes it what is kept: exact duplicates dropped, `auth` replaced by the
 * connection's identities. A number with one reference for the caller, or 0: INVALIDACL. */
uint32_t acl_intern_request(const struct op_context *c, struct rt_vec acl);
void acl_ref(struct acl_table *t, uint32_t number);
void acl_unref(struct state *s, uint32_t number);
/* The list's entries, with one more reference; NULL when everybody may read. */
struct rt_blob *acl_readers(const struct acl_table *t, uint32_t number);
/* The most that the auth entries of a client's ACL expand to, in bytes. */
uint64_t acl_auth_bytes(struct rt_vec acl, struct rt_vec identities);
/* The ACL with that number, for access_decide. */
struct access_acl acl_at(const struct state *s, uint32_t number);
/* Each watcher of a change checks this ACL, so a multi is charged for it as for a check of its own. */
void acl_charge_readers(const struct op_context *c, uint32_t number);
#define ACL_OPEN 1u      /* world:anyone:cdrwa */
#define ACL_READ_ONLY 2u /* world:anyone:r */

/* state_ttl.c: containers and nodes with a time to live. ms as in struct ttl; 0 does nothing. */
void ttl_set(struct state *s, uint32_t handle, int64_t ms);
int64_t ttl_of(const struct znode *n); /* 0 for any other node */
/* Its last child went, at that elapsed time. */
void ttl_emptied(struct state *s, const struct kids *k, int64_t elapsed_ms);
/* Has every node looked at again by that elapsed time. */
void ttl_requeue(struct state *s, int64_t elapsed_ms);
void ttl_free(struct state *s, struct ttl *t); /* NULL is fine */
/* Whether an entry's finding still holds. */
bool ttl_over(
	const struct state *s, const struct znode *n, int64_t elapsed_ms, int64_t never_used_ms);

/* state_quota.c. The tree says what happens to a node: it is in now, is about to go out, has other data. */
void quota_init(struct state *s);
void quota_done(struct state *s);
void quota_came(struct state *s, uint32_t handle, struct rt_slice path);
void quota_goes(struct state *s, uint32_t handle);
void quota_set(struct state *s, uint32_t handle);
/* Whether the node's own path has a quota. */
bool quota_is_set(const struct state *s, uint32_t handle);
/* codes zk: whether a node with so many bytes may be made there, or get so many. */
int quota_judge_create(
	const struct op_context *c, uint32_t parent, struct rt_slice path, uint32_t bytes);
int quota_judge_set(const struct op_context *c, uint32_t handle, uint32_t bytes);
/* The end of an entry: brings the statistics up to date. */
void quota_settle(const struct op_context *c);
/* The end of loading: finds the quotas; their statistics are what the file says. */
void quota_loaded(struct state *s);
void quota_check(const struct state *s);

/* state_session.c */
struct session *session_find(const struct state *s, int64_t id);
/* Whether the super user has ended it, and it only waits for its expiry. */
static inline bool session_is_terminated(const struct session *x)
{
	return x->generation == DISK_TERMINATED_GENERATION;
}
struct session *session_add(struct state *s, int64_t id, int32_t timeout_ms, const uint8_t *passwd);
void session_remove(struct state *s, struct session *session);

/* What one operation needs to know of its entry. */
struct op_context {
	struct state *s;
	struct feed_batch *fb;
	int64_t zxid;
	int64_t time_ms;
	int64_t elapsed_ms; /* see state_clock.c */
	uint8_t level;  /* of the entry */
	uint16_t flags; /* likewise: bits of enum disk_entry_flag */
	struct session *session;
	struct access_caller *caller;    /* without identities unless the entry is a request */
	const int64_t *if_mzxid;  /* of a delegated write, see wire_delegation; or NULL */
	int64_t answered;         /* by a closeSession: see wire_write_number */
	bool undo;                /* inside a multi: keep what takes it back */
	struct txn_budget *budget; /* inside a multi; else NULL */
	const struct access *covering;        /* stands for the roles of each write; or NULL */
	struct feed_access *access_note;      /* of the entry's result */
	uint8_t *limit_note;                  /* likewise */
	bool marks_policy;                    /* the node to be created gets the marking ACL */
	uint32_t inherited_acl;               /* it gets the ACL with this number instead; or 0 */
	const struct key_put *key_put;        /* of a create or setData that stands for a put; or NULL */
	uint32_t key_handle;                  /* the znode that this put has found; or 0 */
	const struct keys_attributes_request *key_attributes; /* that follows it in a multi; or NULL */
	const struct wire_amend_request *amend;               /* likewise */
	struct feed_entry *entry;             /* NULL unless the batch wants provenance */
};

/* One write of a client, and what became of it. */
struct write {
	int32_t op; /* enum wire_op: one that has an APPLY in op_table.def */
	const struct access *access; /* while it runs */
	union {
		struct rt_slice path; /* the first field of every request that has a PATH there */
		struct rt_slice body; /* of a multi */
		struct wire_create_request create;
		struct wire_delete_request delete;
		struct wire_set_data_request set;
		struct wire_set_acl_request set_acl;
		struct wire_check_version_request check;
		struct wire_raise_request raise;
		struct wire_amend_request amend;
		struct wire_remove_recursive_request remove;
		struct wire_create_parents_request parents;
		struct wire_if_request branch;
		struct wire_path_watch_request read;
		struct wire_terminate_request terminate;
		struct wire_history_purge_request purge;
		struct {
			struct keys_txn_request request;
			struct keys_terms terms;
		} keys_write;
		struct keys_compact_request keys_compact;
		struct keys_open_request keys_open;
		struct keys_grant_request keys_grant;
		struct keys_lease_request keys_lease;
		struct keys_attributes_request keys_attributes;
	} q;
	struct {
		bool is_set;
		uint8_t bits; /* of enum wire_guard */
		int64_t zxid;
	} guard;               /* see state_guard.h */
	int64_t ttl_ms;        /* of a createTTL */
	int err;               /* codes zk; the rest is set when it is OK */
	struct rt_slice path;  /* that a create made */
	struct base_stat stat; /* of a create, setData or setACL */
	struct rt_slice answer; /* of a read or a multi, encoded */
};

/* state_acl.c: access_decide for a running write, and the node whose ACL applies to it. */
bool op_permitted(const struct op_context *c, const struct znode *n, const struct write *w);

/* state_write.c: decodes the body of w->op; false when it is no such operation, cannot be decoded, or names no
 * path. */
bool write_decode(struct rt_reader *r, struct write *w);
/* Sets w->err. What is no STEP or WHOLE needs c->undo, and after an error the caller must roll back. */
void write_run(const struct op_context *c, struct write *w);
/* The function of an operation. Returns codes zk, and sets the rest of w on OK only. */
typedef int write_fn(const struct op_context *c, struct write *w);

/* state_cost.c. Codes zk. */
/* Notes the limit in the entry's result, and returns the error for it. */
int cost_refuse(const struct op_context *c, enum cost_limit limit);
/* OK unless the step is over a limit by itself. */
int cost_before_step(const struct op_context *c, const struct write *w);
/* The step's own result, unless its multi has used up a limit. */
int cost_after_step(const struct op_context *c, int err);
/* The node's data is about to be replaced or deleted, for which the digest reads all of it. */
void cost_old_data(const struct op_context *c, const struct znode *n);
/* So many bytes of data are read for another reason. */
void cost_data(const struct op_context *c, uint64_t bytes);

/* state_provenance.c. All do nothing, and return NULL, unless the batch wants provenance. */
void provenance_begin(struct op_context *c);
void provenance_end(const struct op_context *c);
void provenance_cause(const struct op_context *c, enum wire_cause cause);
/* The session opens, attaches or ends. */
void provenance_session(const struct op_context *c, const struct session *x);
/* rest: what follows the entry's own record. */
void provenance_handshake(
	const struct op_context *c, uint32_t server_id, struct rt_reader rest);
void provenance_expiry(const struct op_context *c, struct rt_reader *rest);
/* A request of c->session and c->caller is about to run; one of its operations has failed; it has run. */
void provenance_request(const struct op_context *c);
void provenance_failure(const struct op_context *c, int32_t op, struct rt_slice path, int32_t err);
void provenance_result(const struct op_context *c, int32_t op, const struct result *r);
/* The node as it is, before it changes. */
struct change_past *provenance_past(const struct op_context *c, uint32_t handle);
/* The same before a new ACL, and in a keyspace even without provenance: the old ACL guards past revisions. */
struct change_past *provenance_past_acl(const struct op_context *c, uint32_t handle);
/* Adds the parent's counters, before a child comes or goes. Without a past, makes an empty one. */
struct change_past *provenance_parent(
	const struct op_context *c, uint32_t parent, struct change_past *past);
void provenance_new_acl(const struct op_context *c, struct change_past *past, uint32_t number);

/* state_access.c */
/* Judges a write by the client's roles, and performs one that changes the policy. True when w->err is its
 * answer; false when it is still to be done. `room` holds w->access. */
bool access_answers(const struct op_context *c, struct write *w, struct access *room);
/* Whether the write would give the root a quota. */
bool quota_is_for_root(const struct op_context *c, const struct write *w);
/* Whether the write would change a quota on keys without the admin right on them. */
bool quota_forbids(const struct op_context *c, const struct write *w);
/* Decodes the entry's caller, as its feature version knows it. */
void op_set_caller(const struct op_context *c, struct rt_vec identities);
/* The same request, with its ACLs charged to the entry. */
struct access op_metered(const struct op_context *c, struct access request);
/* Notes in the result that the roles refuse a request or would, if they do. */
void op_note_roles(const struct op_context *c, enum policy_verdict verdict, uint32_t rights, struct rt_slice path);
/* access_begin for the entry's caller, with both of those. */
struct access op_access(const struct op_context *c, uint32_t rights, struct rt_slice path);
/* The ACL of the policy's node. */
struct rt_vec access_marking_acl(void);
/* The end of loading: compiles the policy, if there is one. False when it is invalid. */
bool access_loaded(struct state *s);

/* state_logins.c */
bool logins_are_well_formed(struct rt_slice logins);
/* The name of the account with which the session logged in last, or an empty slice. */
struct rt_slice logins_account(const struct state *s, const struct session *x);
/* Whether one of them is a password that its account has replaced, but still accepts. */
bool logins_have_old_password(const struct state *s, const struct session *x);
/* As access_owns, for this session. */
bool logins_are_owned_by(const struct state *s, const struct session *x, const struct access_caller *who);
/* These two give the session the logins that follow a handshake's fields, or those of a delegated write. False if one
 * has been revoked meanwhile, which has terminated the session. */
bool logins_of_handshake(const struct op_context *c, struct session *x, struct rt_reader rest);
bool logins_of_caller(const struct op_context *c, struct session *x);
/* Applies a request with an entry_logins. */
void logins_apply(struct op_context *c, const struct disk_entry_request *q, struct rt_reader body);
/* Takes ownership of the new accounts, and terminates the sessions whose logins they lack. */
void logins_set_accounts(const struct op_context *c, struct accounts *next);
/* Whether the node has the marking ACL. */
bool access_is_marked(const struct state *s, const struct znode *n);

/* state_purge.c */
write_fn op_purge_history;
/* Whether a client's write would touch the list of purges, which even the super user's may not. */
bool purges_forbid(const struct op_context *c, const struct write *w);

/* state_ledger.c: results of numbered writes. */
void ledgers_init(struct state *s);
void ledgers_done(struct state *s);
void ledger_free(struct ledger *l); /* NULL is fine */
/* The session's client will number its writes. */
void ledger_begin(const struct op_context *c, struct session *x);
/* The client has the answers of all numbers below it. */
void ledger_answered(const struct op_context *c, struct ledger *l, int64_t answered);
/* False when the number is not remembered. The answer lies in a blob that the batch then holds: however large it is,
 * and however often it is asked for, nothing is copied. */
bool ledger_find(const struct op_context *c, const struct ledger *l, int64_t number,
	struct wire_write_result *ret);
/* Its number must be the next. */
void ledger_add(const struct op_context *c, struct ledger *l, const struct wire_write_result *v);
/* The session ends: keeps its results for another timeout, unless all are answered. */
void ledger_end(const struct op_context *c, struct session *x, int64_t answered);
/* The result that is kept for an idempotency key of PASSWD_BYTES; as ledger_find. */
bool keyed_find(const struct op_context *c, const uint8_t *key, struct wire_write_result *ret);
/* Keeps this entry's answer for a key that is not known yet. */
void keyed_add(const struct op_context *c, const uint8_t *key, struct rt_slice answer);
/* Forgets a key, or the results of an ended session. */
void ended_forget(const struct op_context *c, struct ledger *l);

/* state_idempotency.c: the share of the entry's caller. */
uint32_t keys_share_of(const struct op_context *c);
/* Forgets keys, as far as that is allowed, until the share can take one with an answer of so many
 * bytes. False if it cannot. */
bool keys_make_room(const struct op_context *c, uint32_t share, size_t bytes);
/* Counts a key, once it has its result, in the share that its keyed_answer names. False if that does
 * not exist. */
bool keys_enter(struct state *s, struct ledger *l, struct rt_slice kept);
/* Stops counting it. */
void keys_leave(struct state *s, struct ledger *l);
/* Asserts that every key is counted. */
void keys_check(const struct state *s);
/* Forgets those of sessions that ended too long ago, and old keys. */
void ledgers_expire(const struct op_context *c);
void ledgers_seal(struct state *s, struct feed_batch *fb);
bool ledgers_loaded(const struct state *s); /* false when results are missing */
void ledgers_check(const struct state *s);
void ledger_dump(const struct ledger *l, struct rt_buf *out);
void ledgers_dump_ended(const struct state *s, struct rt_buf *out);

/* state_apply.c: closes every session, and keeps none of their results. */
void sessions_end_all(const struct op_context *c);

/* state_apply.c: ends c->session. */
write_fn op_close_session, op_terminate_session;
/* Shuts its client out. It expires after its timeout. */
void session_terminate(const struct op_context *c, struct session *x);
/* Notes the last request that was applied in its generation. */
static inline void session_set_number(struct state *s, struct session *x, uint64_t number)
{
	s->digest -= digest_of_session(x);
	x->number = number;
	s->digest += digest_of_session(x);
	touch_session(s, x);
}

/* state_apply.c: one write of c->session, and what became of it. */
void apply_operation(
	const struct op_context *c, int32_t op, struct rt_slice body, struct result *r);

/* state_delegated.c: the same for a PANDO_DELEGATED. */
void apply_delegated(const struct op_context *carrier, struct rt_slice body, struct result *r);
/* Turns WIRE_VERSION_BY_MZXID into a version that matches exactly if the node has *c->if_mzxid. */
void resolve_if_mzxid(const struct op_context *c, struct write *w);

/* state_members.c */
void members_apply(const struct op_context *c, struct rt_slice encoded, uint32_t level);

/* state_ops.c: one operation each. */
write_fn op_create, op_delete, op_set, op_set_acl, op_check;
/* Only inside a multi. Lowers nothing, fires no watch, and leaves zxids and timestamps alone. */
write_fn op_raise;
struct new_node {
	uint32_t parent;
	struct rt_slice path;  /* in the batch's memory */
	struct rt_blob *block; /* its reference is taken over */
	uint32_t acl;          /* likewise */
	bool ephemeral;
	int64_t ttl_ms; /* as in struct ttl; 0 for none */
};
/* Adds a node, whoever asks; the checks are the caller's. Returns its handle. */
uint32_t op_add_node(const struct op_context *c, const struct new_node *node);
/* Takes a node away, whoever asks; the checks are the caller's. */
void op_remove_node(const struct op_context *c, uint32_t handle, struct rt_slice path);
/* Gives a node that data and version, whoever asks. What it had is the caller's. */
struct rt_blob *op_set_node(const struct op_context *c, uint32_t handle, struct rt_slice path,
	struct rt_slice data, int32_t version);
/* The same with a block, which it takes over. */
struct rt_blob *op_set_block(
	const struct op_context *c, uint32_t handle, struct rt_slice path, struct rt_blob *block);
/* What a setData of this entry makes of the node's counters. */
struct written op_next_written(const struct op_context *c, const struct znode *n);
/* Sets znode_created of a node that never has children. Only the state file is told. */
void op_set_counter(const struct op_context *c, uint32_t handle, int64_t value);
void undo_all(struct state *s);
void undo_forget(struct state *s);

/* state_multi.c: the whole answer is encoded into the batch's arena. codes zk of the reply's header. */
write_fn op_multi;
/* Whether that answer is of a multi that was rolled back. */
bool multi_was_refused(struct rt_slice answer);
/* As write_run, for an operation of STEPS outside a multi. */
void multi_run_one(const struct op_context *c, struct write *w);

void state_stat_of(const struct state *s, const struct znode *n, struct base_stat *ret);

#endif
