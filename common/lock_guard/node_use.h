/* Whether a node of the live tree is part of a lock, which a write should then spare. The command and the HTTP API
 * read the tree, and both decide here; the page asks the API. */
#ifndef PANDO_NODE_USE_H
#define PANDO_NODE_USE_H

#include "common/history/node_class.h"
#include "common/locks/lock_guess.h"
#include "common/text/key_spelling.h"

struct live_node {
	const char *path;
	int64_t owner;        /* its session or lease; 0 for none */
	struct key_root root; /* of its keyspace; zeroed for none */
	bool is_root_hidden;  /* the caller may not read the list of keyspaces */
	bool has_gate;        /* as for lock_classify */
};

/* Whether the servers keep this node for themselves, so that no copy includes it. */
bool node_is_ensembles_own(struct rt_slice path);

/* Classifies the node without reading others, which is enough to tell whether it is durable. */
enum node_class live_node_class(const struct live_node *node);

/* A key that is named by a short number is a contender if that is its own lease. For such a key, appends the path of
 * that lease with a NUL, and returns true. */
bool live_node_names_lease(const struct live_node *node, struct rt_buf *out);

/* What lock_classify says of it; LOCK_NONE for a key. */
enum lock_guess live_node_guess(const struct live_node *node);

enum { LEASE_MISSING = 0, LEASE_UNREADABLE = -1 };
/* Also recognises such keys, and foreign and persistent contenders. lease_czxid may be one of those two. */
enum node_class live_node_exact_class(const struct live_node *node, int64_t lease_czxid);

/* Given the exact class, completes "PATH is ..." if writing the node could break a lock; else NULL. Static. */
const char *live_node_objection(const struct live_node *node, enum node_class class);

/* For a search of `top`: the length of the prefix of the node's path at which a lock is worth reading, or 0. */
size_t live_node_lock_len(const struct live_node *node, enum node_class class, const char *top);
/* Likewise for the semaphore of kazoo's that would have its gate at this path. It leads to leases that no session
 * owns. */
size_t live_gate_semaphore_len(const char *path, const char *top);

/* Whether a recursive delete of `top` is refused by default if this node below it is part of a lock. Scripts delete
 * on purpose what is only guessed to be one, such as a list of members, and so they do a contender that they name. */
bool live_node_guards_subtree(const struct live_node *node, const char *top);

/* Whether a search for the nodes of sessions and leases, in a subtree of so many nodes, should ask for all ephemeral
 * nodes instead of walking the durable ones. Give SUBTREE_UNCOUNTED to learn whether a count is worth asking for. */
#define SUBTREE_UNCOUNTED INT64_MAX
bool live_search_skips_durable(const struct live_node *top, int64_t nodes);

/* The key, in the directory of a semaphore of Consul's, whose value lists the sessions that hold it. */
#define SEMAPHORE_KEY_NAME ".lock="
/* Whether a contender holds, given its rank by creation, its lease's id, and the value of any SEMAPHORE_KEY_NAME. */
bool key_contender_holds(
	struct key_root root, size_t rank, struct rt_slice id, struct rt_slice semaphore);

#endif
