/* The history that pandod keeps of its tree and its sessions: who changed what and why, and what the tree held at an
 * earlier zxid. See pando_history_changes(3). */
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

/* What a query is about. */
enum pando_history_scope {
	PANDO_SCOPE_NODE = 0,        /* the node alone */
	PANDO_SCOPE_CHILDREN = 1,    /* the node and its children */
	PANDO_SCOPE_SUBTREE = 2,     /* the node and all its descendants */
	PANDO_SCOPE_SESSION = 3,     /* a session's opening, reconnections and end */
	PANDO_SCOPE_SESSION_ALL = 4, /* those, its writes, and all changes of its ephemeral nodes */
	/* One command's changes in the subtree; hidden_count counts those elsewhere. session_id is the low 64 bits of
	 * `after_zxid << 24 | nonce`. */
	PANDO_SCOPE_COMMAND = 5,
	/* Likewise for one session's requests, or with session_id 0 for all changes of one zxid. */
	PANDO_SCOPE_WRITER = 6
};

/* What a query asks for. */
enum pando_history_flag {
	PANDO_WITH_DATA = 1,    /* include the nodes' data */
	PANDO_WITH_ACL = 2,     /* include their ACLs */
	PANDO_NEWEST_FIRST = 4, /* list changes backwards */
	/* Return what is known instead of failing. A list with PANDO_NEWEST_FIRST then includes the first of the folded
	 * changes, whose `fold` describes the rest. In a state, each node says what is missing in `unknown`. */
	PANDO_PARTIAL = 8,
	/* Say what nodes are to their keyspaces. */
	PANDO_WITH_KEYS = 16,
	/* With that, also set is_contender. */
	PANDO_WITH_CONTENDERS = 32,
	/* Set each change's command. */
	PANDO_WITH_COMMANDS = 64,
	/* Only for a subtree, with PANDO_NEWEST_FIRST: leave out most changes of ephemeral nodes, and of the parents
	 * that are made for them. */
	PANDO_SKIP_LOCKS = 128
};

/* Set `size` to the size of the struct, and unused fields to zero. Later versions may add fields at the end. */
struct pando_history_query {
	size_t size;
	enum pando_history_scope scope;
	unsigned flags; /* bits of enum pando_history_flag */
	const char *path;
	int64_t session_id;                   /* instead of a path, in the scopes of a session */
	struct pando_position from, to;       /* the range for pando_history_changes */
	int64_t zxid;                         /* the moment for pando_history_nodes */
	const struct pando_history *previous; /* the page before; it is read during the call only */
	int limit;                            /* the length of a page; 0 for the server's limit */
	/* How long to wait for a first change, going oldest first and with `to` open: at most a quarter of the session
	 * timeout, or of the session grace period if the client has one. The client's later requests wait too. */
	int wait_ms;
};

/* With PANDO_OK, `history` is the callback's to free; otherwise it is NULL. */
typedef void pando_history_fn(
	struct pando *c, int result, struct pando_history *history, void *arg);

/* With PANDO_OK, each of the three queries yields an answer for pando_history_free; otherwise it yields NULL. Besides
 * the results of every call, they return:
 *   PANDO_UNIMPLEMENTED: The server is a ZooKeeper, or a pandod whose features lack PANDO_HISTORY. Nothing was sent.
 *   PANDO_HISTORY_OFF: History is switched off on this member.
 *   PANDO_HISTORY_PRUNED: The position, zxid or time is older than this member's history.
 *   PANDO_HISTORY_GAP: It lies in a gap. A state before a gap is unknown too, because states are rebuilt backwards from
 *     the live tree. Each member keeps its own history, so after these three another member may be able to answer.
 *   PANDO_HISTORY_AHEAD: The member has not reached that zxid.
 *   PANDO_HISTORY_AMBIGUOUS: A leader's clock was wrong or was set, so the time does not identify a single state; use a
 *     zxid.
 *   PANDO_NO_AUTH: The caller may not read the path, then or now.
 *   PANDO_THROTTLED_OP: The server has too many queries; try again. */

/* Returns what the member's history covers, with its `gaps` and subtree_gaps. Unless time_ms is -1, zxid_at is the zxid
 * that stands for that time, given in milliseconds since 1970. */
int pando_history_status(
	struct pando *c, int64_t time_ms, int timeout_ms, struct pando_history **ret_history);
int pando_history_status_async(
	struct pando *c, int64_t time_ms, int timeout_ms, pando_history_fn *done, void *arg);

/* Returns a page of the changes between the positions `from` and `to`, oldest first unless PANDO_NEWEST_FIRST is set.
 * The node need not exist. No page spans a gap. */
int pando_history_changes(struct pando *c, const struct pando_history_query *query, int timeout_ms,
	struct pando_history **ret_history);
int pando_history_changes_async(struct pando *c, const struct pando_history_query *query,
	int timeout_ms, pando_history_fn *done, void *arg);

/* Returns a page of the nodes as they were after `zxid`, each before its descendants. PANDO_NO_NODE means that the path
 * did not exist then. This may come after empty pages. */
int pando_history_nodes(struct pando *c, const struct pando_history_query *query, int timeout_ms,
	struct pando_history **ret_history);
int pando_history_nodes_async(struct pando *c, const struct pando_history_query *query,
	int timeout_ms, pando_history_fn *done, void *arg);

/* Has the history record the client's later writes as one command, across reconnects and sessions, which `pando undo`
 * can reverse by its id. Call it after the client has started, and while no write is outstanding; it does not block.
 * `verb` has up to 24 lower-case letters, blanks and hyphens, or is NULL to end the command. `origin` is a number by
 * which the program can recognise its own commands, or 0. To continue an earlier command, pass its record as `resumed`,
 * which is otherwise NULL. The first write of a command takes one more round trip. */
int pando_set_command(
	struct pando *c, const char *verb, uint32_t origin, const struct pando_command *resumed);

/* Has every member erase the values that it has recorded in a subtree; see "history purge" in pando-history(1). It
 * needs the super user. The mzxid of the reply's Stat is the zxid of the purge. It is sent again
 * after a lost connection. The nodes of a purged change have no data, and are marked PANDO_UNKNOWN_DATA. */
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
