/* The model's znode tree: ZooKeeper's rules for create, delete, setData and check, written for clarity and sharing no
 * code with daemon/core/state. It keeps every past state of every path, so it can be read as of any zxid.
 *
 * It covers what simulated clients use: well-formed paths, no ACLs (but see sim_queries.h) and no quotas. The tree
 * copies paths but not data, which must outlive it. */
#ifndef PANDO_SIM_TREE_H
#define PANDO_SIM_TREE_H

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_set.h"
#include "schema/wire_gen.h"

#define MTREE_NOW INT64_MAX /* as a zxid: the newest state */
#define MTREE_PATH_BYTES 256u

/* The state of a path from one zxid on. */
struct mtree_state {
	int64_t zxid;
	enum wire_event event; /* the change that led to it */
	bool exists;
	bool container;
	int64_t ttl_ms;        /* 0 for none */
	int64_t serial;        /* 1 for the first node ever created, and so on */
	int32_t next_sequence; /* children ever created */
	struct rt_slice data;
	struct wire_stat stat;
};

/* A path and its states, oldest first. */
struct mtree_path {
	struct rt_slice name;
	struct mtree_state *states;
	size_t count;
};

/* Refers to path->states[index]. */
struct mtree_change {
	struct mtree_path *path;
	size_t index;
};

struct mtree {
	struct rt_set paths;
	struct mtree_change *changes; /* all of them, in order */
	size_t change_count;
	int64_t serial;
};

/* The transaction that an operation belongs to. */
struct mtree_txn {
	int64_t zxid;
	int64_t time_ms;
	int64_t session_id;
};

void mtree_init(struct mtree *t);
void mtree_done(struct mtree *t);

/* The node as of that zxid, or NULL if there was none. Valid until the next write. */
const struct mtree_state *mtree_get(const struct mtree *t, struct rt_slice path, int64_t zxid);
/* The node's Stat for clients that are shown containers and TTLs. */
struct wire_stat mtree_marked_stat(const struct mtree_state *node);
/* The first zxid after `after` that created, deleted or set the node; INT64_MAX if none has. */
int64_t mtree_next_change(const struct mtree *t, struct rt_slice path, int64_t after);
/* The paths of the children that an existing node other than the root had at that zxid, the most recently created
 * first. The array has the node's num_children elements, and is for rt_free. */
struct rt_slice *mtree_children(const struct mtree *t, struct rt_slice path, int64_t zxid);
/* Whether `names` are exactly the children that an existing node had at that zxid, in any order. */
bool mtree_has_children(
	const struct mtree *t, struct rt_slice path, int64_t zxid, struct rt_vec names);

/* Operations return a ZooKeeper result code, and change nothing unless it is ZK_OK. *ret_path belongs to the tree. */
int32_t mtree_create(struct mtree *t, const struct mtree_txn *txn,
	const struct wire_create_request *q, int64_t ttl_ms, struct rt_slice *ret_path);
int32_t mtree_delete(
	struct mtree *t, const struct mtree_txn *txn, struct rt_slice path, int32_t version);
int32_t mtree_set(
	struct mtree *t, const struct mtree_txn *txn, const struct wire_set_data_request *q);
/* Makes a container that has just been set persistent. */
void mtree_persist(struct mtree *t);
int32_t mtree_check(const struct mtree *t, struct rt_slice path, int32_t version);
/* Creates the missing ancestors of a path like `like`, whose own path is ignored. After an error the caller must roll
 * back, as with the next. */
int32_t mtree_create_ancestors(struct mtree *t, const struct mtree_txn *txn, struct rt_slice path,
	const struct wire_create_request *like);
/* Deletes a subtree of at most `limit` nodes, the newest first. */
int32_t mtree_delete_subtree(
	struct mtree *t, const struct mtree_txn *txn, struct rt_slice path, uint32_t limit);

/* Rolls back all changes but the first `change_count`. */
void mtree_roll_back(struct mtree *t, size_t change_count);

#endif
