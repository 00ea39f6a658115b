/* The answers of a history. Programs get these from <pando/history.h>. */
#ifndef PANDO_HISTORY_TYPES_H
#define PANDO_HISTORY_TYPES_H

#include <stddef.h>

#include <pando/types.h>

/* What a node is to its keyspace. Only a query with PANDO_WITH_KEYS says so. */
enum pando_key_role {
	PANDO_ROLE_NONE = 0,      /* not part of a keyspace */
	PANDO_ROLE_KEY = 1,       /* a key */
	PANDO_ROLE_DIRECTORY = 2, /* a directory, or the root */
	PANDO_ROLE_RESERVED = 3   /* a lease or a lock delay, or the directory of those */
};

/* A node as it was. */
struct pando_past_node {
	const char *path;
	const struct pando_stat *stat;
	const void *data; /* followed by a zero byte; NULL if null or not asked for */
	size_t data_len;
	const struct pando_acl *acl; /* ends with a NULL scheme; NULL if not asked for */
	bool redacted;   /* the caller lacks ADMIN, so the ACL's digest hashes are "x" */
	bool unreadable; /* the caller lacks READ: the rest is zero, and descendants are left out */
	/* Bits of enum pando_unknown; only with PANDO_PARTIAL, or in a purged change. */
	unsigned unknown;
	enum pando_key_role key_role;
	bool lease_ended; /* of a key: the lease that its ephemeral_owner stands for has ended since */
	uint64_t key_flags; /* of a key: Consul's Flags */
	bool is_consul;     /* its keyspace is Consul's */
	bool is_contender; /* with PANDO_WITH_CONTENDERS: a key that is named by its lease, as in etcd's locks */
};

/* What the history does not know of a node at a zxid. */
enum pando_unknown {
	PANDO_UNKNOWN_DATA = 1, /* its data, and what the Stat says about that */
	/* It may have had more than are listed, and the Stat may miscount them. */
	PANDO_UNKNOWN_CHILDREN = 2,
	PANDO_UNKNOWN_SUBTREE = 4 /* whether it existed, and all below it: the rest is zero */
};

/* Later changes by the same author that one change stands for, and that are not kept. */
struct pando_fold {
	int64_t count;
	int64_t last_zxid, last_time_ms;
	bool of_siblings; /* they create and delete the node's siblings; else they set its data */
	bool has_other_authors;
};

/* What has changed. */
enum pando_change_kind {
	PANDO_CHANGE_CREATED = 1,          /* a node was created */
	PANDO_CHANGE_DELETED = 2,          /* a node was deleted */
	PANDO_CHANGE_DATA = 3,             /* its data was set */
	PANDO_CHANGE_ACL = 4,              /* its ACL was set */
	PANDO_CHANGE_SESSION_OPENED = 5,   /* a session began */
	PANDO_CHANGE_SESSION_ATTACHED = 6, /* its client reconnected */
	PANDO_CHANGE_SESSION_ENDED = 7,    /* it ended */
	/* By its owner or an administrator; it ends then, or after its timeout. */
	PANDO_CHANGE_SESSION_TERMINATED = 8
};

/* Why it has changed. */
enum pando_cause {
	PANDO_CAUSE_REQUEST = 1,         /* a client asked for it */
	PANDO_CAUSE_SESSION_CLOSED = 2,  /* by its client */
	PANDO_CAUSE_SESSION_EXPIRED = 3, /* its client was silent for the session timeout */
	PANDO_CAUSE_GRACE_EXPIRED = 4, /* its connection was closed, and the grace period ran out */
	PANDO_CAUSE_TTL = 5,           /* the node's time to live ran out */
	PANDO_CAUSE_CONTAINER = 6,     /* it had no children left */
	PANDO_CAUSE_MEMBERSHIP = 7,    /* the ensemble's members changed */
	/* The session was terminated. If it waited for its timeout, silence_ms is not -1. */
	PANDO_CAUSE_SESSION_TERMINATED = 8,
	PANDO_CAUSE_LEASE_REVOKED = 9,  /* a client ended a lease of etcd's or Consul's API */
	PANDO_CAUSE_LEASE_EXPIRED = 10, /* that lease was not renewed in time */
	/* Only with PANDO_CHANGE_SESSION_TERMINATED: a limit kept a ZooKeeper client from setting a watch. */
	PANDO_CAUSE_WATCH_REFUSED = 11
};

/* A series of writes, as their author has named it with pando_set_command. The first two fields are its id. */
struct pando_command {
	int64_t after_zxid; /* all of its writes are later */
	uint32_t nonce;
	uint32_t origin;  /* the same for the commands of one terminal or script; 0 for none */
	const char *verb; /* such as "mv" */
};

/* One change of a node or of a session. */
struct pando_change {
	int64_t zxid;
	int index;       /* its position among the changes of that zxid */
	int64_t time_ms; /* since 1970, by the leader's clock */
	enum pando_change_kind kind;
	enum pando_cause cause;
	const char *path;                     /* NULL for a session's change */
	const struct pando_past_node *before; /* the node before; NULL if it did not exist */
	const struct pando_past_node *after;  /* the node afterwards; likewise */
	int64_t session_id;  /* the session that made the request, or ended; 0 for none */
	const char *address; /* the client's; NULL if there is none, or redacted */
	const struct pando_acl *identities; /* as from pando_who_am_i; never NULL */
	bool redacted;                      /* the caller lacks ADMIN: no address or identities */
	bool http;                          /* requested through the HTTP API */
	bool multi;                         /* as part of a transaction */
	bool recursive;                     /* by a recursive delete outside a transaction */
	int member; /* the one that took the handshake, or last heard from an expired session; or -1 */
	int timeout_ms;                      /* of a session that opened, attached or ended */
	int64_t silence_ms;                  /* before a session expired; or -1 */
	const struct pando_fold *fold;       /* NULL for none; only with PANDO_PARTIAL */
	const struct pando_command *command; /* NULL for none; only with PANDO_WITH_COMMANDS */
	/* For a child's creation, with PANDO_SCOPE_CHILDREN: its parent's children afterwards. 0 if unknown. */
	int child_count;
};

/* The place just before one change; {Z + 1, 0} is just after everything of zxid Z. */
struct pando_position {
	int64_t zxid; /* 0: an open end of a range */
	int index;
};

/* Why changes are missing; see "GAPS" in pando-history(1). */
enum pando_gap_reason {
	PANDO_GAP_OVERLOAD = 1,
	PANDO_GAP_SNAPSHOT = 2,
	PANDO_GAP_DISK_FULL = 3,
	PANDO_GAP_OFF = 4,
	PANDO_GAP_CRASH = 5,
	PANDO_GAP_REPLACED = 6,
	PANDO_GAP_CORRUPT = 7,
	PANDO_GAP_FOLDED = 8,
	PANDO_GAP_EXCLUDED = 9,
	PANDO_GAP_PURGED = 10
};

/* The changes above after_zxid, up to and including last_zxid, which a member does not know. */
struct pando_gap {
	int64_t after_zxid, last_zxid;
	int64_t after_time_ms, last_time_ms; /* 0 if unknown */
	enum pando_gap_reason reason;
	/* Of a gap in subtree_gaps: its subtree, or "" for sessions' events; else NULL. */
	const char *path;
	bool is_open; /* the subtree is still excluded, so last_zxid means nothing */
};

/* Why a page ends. */
enum pando_history_stop {
	PANDO_STOP_MORE = 0,   /* ask again with `previous`, even if this page is empty */
	PANDO_STOP_END = 1,    /* the answer is complete */
	PANDO_STOP_OLDEST = 2, /* going backwards, nothing older is kept */
	PANDO_STOP_GAP = 3     /* the first of `gaps` comes next */
};

/* One answer. Fields that belong to other calls are zero. Later versions may add fields at the end of this struct and
 * of those that it points to, though not to struct pando_position, and values to every enum of the history. */
struct pando_history {
	enum pando_history_stop stop;
	const struct pando_gap *const *gaps; /* oldest first */
	size_t gap_count;

	/* pando_history_changes */
	const struct pando_change *const *changes;
	size_t change_count;
	size_t hidden_count; /* left out because the caller may not read them, or by its chroot */
	struct pando_position next; /* where the page ends */

	/* pando_history_nodes */
	const struct pando_past_node *const *nodes;
	size_t node_count;
	const void *cursor; /* opaque */
	size_t cursor_len;

	/* pando_history_status */
	int member;      /* the server's id */
	int64_t now_ms;  /* its clock */
	int64_t zxid_at; /* the tree as of this zxid is the tree at the time asked for; or -1 */
	int64_t oldest_zxid, oldest_time_ms; /* changes above it are kept, but for the gaps */
	int64_t newest_zxid, newest_time_ms;
	int64_t bytes, max_bytes, max_age_ms;
	const struct pando_gap *const *subtree_gaps; /* gaps that hide only part of the tree */
	size_t subtree_gap_count;
};

#endif
