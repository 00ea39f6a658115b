/* Which nodes of a subtree belong to sessions, leases and locks. */
#ifndef PANDO_API_USE_H
#define PANDO_API_USE_H

#include "common/lock_guard/node_use.h"
#include "common/write_guard/write_guard.h"
#include "daemon/front/v1/api_keyspaces.h"

/* Or a persistent node that may be a contender, whose owner is 0. */
struct owned_node {
	char *path;
	int64_t owner, czxid;
	enum node_class class;
	enum lock_guess guess; /* from live_node_guess */
	size_t lock_len;       /* from live_node_lock_len */
	const char *objection; /* from live_node_objection */
};

struct api_use {
	struct owned_node *nodes; /* in the order of a walk */
	size_t count;
	bool is_cut;        /* the subtree has more than a page of nodes */
	bool has_hidden;    /* or some that the caller may not read */
	bool skips_durable; /* the walk visits only ephemeral nodes and keyspaces */
	size_t undo_bytes;  /* for the deletion of those that it has visited */
	int64_t depth;
	size_t visited;    /* also for the call's earlier paths */
	size_t seen;       /* for this path */
	size_t path_bytes; /* of those */
	int64_t pzxid;     /* the newest of those */
	int64_t zxid;      /* at which the walk of this path began */
	size_t classified;
	bool has_gate;    /* of the last node that needed one */
	const char *lock; /* after call_protect_locks: a node that forbids the write, or NULL */
	bool refuses_locks, wants_only_locks, is_operation;
	bool by_default; /* without ?protect: only for live_node_guards_subtree, and only if it is sure */
	call_step_fn *then;
};

/* Sets call.keyspaces, and call.use for call.path and `depth` levels below it. The node need not exist. */
void call_read_use(struct call *call, int64_t depth, call_step_fn *then);
/* The same at all depths, but it may leave out nodes that are part of no lock. */
void call_find_locks(struct call *call, call_step_fn *then);
/* With ?protect, looks whether call.path, or with `recursive` a node below it, is part of a lock, and fails the call if
 * it cannot tell. A recursive write is protected unless ?protect=false. Otherwise call.use stays as it is. */
void call_protect_locks(struct call *call, bool recursive, call_step_fn *then);
/* The same for one of several operations, which share five pages of nodes, counted in api_use.visited. Without ?protect
 * it does not fail the call for a search that is cut, since the operation may not run. With api_use.is_cut, the
 * caller must not let the operation succeed. */
void call_protect_operation(struct call *call, bool recursive, call_step_fn *then);
/* After either, for a recursive delete of call.path. */
struct subtree_check call_subtree_check(const struct call *call);
/* The error for api_use.lock. */
struct http_error api_lock_error(const char *path);
/* The rest need call.use. Answers GET ?use. */
void call_answer_use(struct call *call);
/* Whether every node was seen; if not, it fails the call. */
bool call_expect_whole_use(struct call *call);
/* NULL is fine. */
void api_use_free(struct api_use *use);

#endif
