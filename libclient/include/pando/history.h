/* The history that pandod keeps of its tree and its sessions: who changed what and why, and what the tree held at an
 * earlier zxid. See pando_history_changes(3).
 *
 * Each member keeps a history of its own, bounded by size and age, and no answer spans a gap in it. Besides the results
 * of every call, these return PANDO_UNIMPLEMENTED (ZooKeeper, or a pandod without PANDO_HISTORY among its features),
 * PANDO_HISTORY_OFF, _HISTORY_PRUNED, _HISTORY_GAP, _HISTORY_AHEAD, _HISTORY_AMBIGUOUS and PANDO_THROTTLED_OP (try
 * again).
 *
 * Later versions may add fields at the end of pando_history_query, and values to every enum. */
#ifndef PANDO_HISTORY_H
#define PANDO_HISTORY_H

#include <pando/history_types.h>
#include <pando/pando.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/* Frees an answer and all that it points to. NULL is fine. */
void pando_history_free(struct pando_history *history);

/* --- queries ---------------------------------------------------------------------------------- */

enum pando_history_scope {
	PANDO_SCOPE_NODE = 0,
	PANDO_SCOPE_CHILDREN = 1, /* the node and its children */
	PANDO_SCOPE_SUBTREE = 2,
	PANDO_SCOPE_SESSION = 3,     /* a session's opening, reconnections and end */
	PANDO_SCOPE_SESSION_ALL = 4, /* those, its writes, and all changes of its ephemeral nodes */
	/* One command's changes in the subtree; those elsewhere count as hidden. session_id is the low 64 bits of
	 * after_zxid << 24 | nonce. This scope and the next need a server with PANDO_COMMANDS. */
	PANDO_SCOPE_COMMAND = 5,
	/* Likewise for one session's requests, or with session_id 0 for all changes of one zxid. */
	PANDO_SCOPE_WRITER = 6
};

enum pando_history_flag {
	PANDO_WITH_DATA = 1,
	PANDO_WITH_ACL = 2,
	PANDO_NEWEST_FIRST = 4,
	/* Mark what is unknown instead of failing: for nodes, and with PANDO_NEWEST_FIRST. A server before release
	 * 0.3.0 answers PANDO_BAD_ARGUMENTS. */
	PANDO_PARTIAL = 8,
	/* Say what nodes are to their keyspaces. A server without PANDO_KEYSPACES may answer PANDO_BAD_ARGUMENTS. */
	PANDO_WITH_KEYS = 16,
	/* With that, also set is_contender. Likewise for a server without PANDO_AMEND. */
	PANDO_WITH_CONTENDERS = 32,
	/* Set each change's command. Likewise for a server without PANDO_COMMANDS. */
	PANDO_WITH_COMMANDS = 64
};

/* Set `size` to sizeof the struct, and whatever is not needed to zero. */
struct pando_history_query {
	size_t size;
	enum pando_history_scope scope;
	unsigned flags; /* bits of enum pando_history_flag */
	const char *path;
	int64_t session_id;                   /* instead of a path, in the scopes of a session */
	struct pando_position from, to;       /* of changes */
	int64_t zxid;                         /* of nodes */
	const struct pando_history *previous; /* the page before; it is read during the call only */
	int limit;                            /* of one page; 0 for the server's */
	int wait_ms; /* for a first change, oldest first and with `to` open; later requests wait too */
};

/* With PANDO_OK, `history` is the callback's to free; otherwise it is NULL. */
typedef void pando_history_fn(
	struct pando *c, int result, struct pando_history *history, void *arg);

/* Each call sets *ret_history in any case: to an answer for pando_history_free, or to NULL. */

/* What the connected member's history covers. Unless time_ms is -1, also finds the zxid of that time. */
int pando_history_status(
	struct pando *c, int64_t time_ms, int timeout_ms, struct pando_history **ret_history);
int pando_history_status_async(
	struct pando *c, int64_t time_ms, int timeout_ms, pando_history_fn *done, void *arg);

/* A page of the changes between two positions. The node need not exist. */
int pando_history_changes(struct pando *c, const struct pando_history_query *query, int timeout_ms,
	struct pando_history **ret_history);
int pando_history_changes_async(struct pando *c, const struct pando_history_query *query,
	int timeout_ms, pando_history_fn *done, void *arg);

/* A page of the nodes as they were after a zxid, each before its descendants. PANDO_NO_NODE */
int pando_history_nodes(struct pando *c, const struct pando_history_query *query, int timeout_ms,
	struct pando_history **ret_history);
int pando_history_nodes_async(struct pando *c, const struct pando_history_query *query,
	int timeout_ms, pando_history_fn *done, void *arg);

/* Has the history record the client's later writes as one command, across reconnects and sessions. The verb has up to
 * 24 lower-case letters, blanks and hyphens; NULL ends the command. `resumed` is NULL, or a command from the history
 * whose id is to be used again. Call it when no write is outstanding. It does not block, and has no effect below
 * feature version 9. */
int pando_set_command(
	struct pando *c, const char *verb, uint32_t origin, const struct pando_command *resumed);

/* Has every member erase the values that it has recorded in a subtree. For the super user, from feature version 6
 * on. Reply: stat, whose mzxid is the zxid of the purge. */
int pando_history_purge(
	struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply);
int pando_history_purge_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
