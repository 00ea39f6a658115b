/* The results of libpando's calls, and the plain data that they hold. Programs get these from <pando/pando.h>. They
 * stand apart because the server uses them too, and it never includes the library. */
#ifndef PANDO_TYPES_H
#define PANDO_TYPES_H

#include <stdbool.h>
#include <stdint.h>

/* The results before PANDO_UNKNOWN come from the server, and those down to PANDO_THROTTLED_OP have ZooKeeper's numbers.
 * The others come from the libraries. A server may return a number that is not listed here; treat it as an error. */
enum pando_result {
	PANDO_OK = 0,

	/* answers of the server */
	PANDO_SYSTEM_ERROR = -1,
	PANDO_RUNTIME_INCONSISTENCY = -2, /* in a multi: an earlier operation failed */
	PANDO_DATA_INCONSISTENCY = -3,
	PANDO_MARSHALLING_ERROR = -5,
	PANDO_UNIMPLEMENTED = -6,
	PANDO_OPERATION_TIMEOUT = -7,
	PANDO_BAD_ARGUMENTS = -8, /* a path, a flag or a time that no server takes */
	PANDO_NEW_CONFIG_NO_QUORUM = -13,
	PANDO_RECONFIG_IN_PROGRESS = -14,
	PANDO_NO_NODE = -101,
	PANDO_NO_AUTH = -102,     /* the node's ACL does not allow it */
	PANDO_BAD_VERSION = -103, /* the node has changed meanwhile */
	PANDO_NO_CHILDREN_FOR_EPHEMERALS = -108,
	PANDO_NODE_EXISTS = -110,
	PANDO_NOT_EMPTY = -111,       /* delete the children first */
	PANDO_SESSION_EXPIRED = -112, /* not applied: the session that it was meant for has ended */
	PANDO_INVALID_ACL = -114,
	PANDO_AUTH_FAILED = -115, /* the server refuses this identity */
	PANDO_SESSION_MOVED = -118,
	PANDO_NOT_READ_ONLY = -119, /* the server can only read at the moment */
	PANDO_EPHEMERAL_ON_LOCAL_SESSION = -120,
	PANDO_NO_WATCHER = -121,
	PANDO_REQUEST_TIMEOUT = -122,
	PANDO_RECONFIG_DISABLED = -123,
	PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH = -124,
	PANDO_QUOTA_EXCEEDED = -125,
	PANDO_THROTTLED_OP = -127,
	PANDO_OVER_LIMIT = -1003,   /* see "Bounds" in pando_multi_if(3) */
	PANDO_UNUSABLE_ACL = -1004, /* see struct pando_node */
	PANDO_IS_SECRET = -1005,    /* for these three, see pando_multi_guard_set */
	PANDO_IS_CONTAINER = -1006,
	PANDO_NEW_OWNER = -1007,
	PANDO_HISTORY_OFF = -1080, /* for these five, see pando_history_changes(3) */
	PANDO_HISTORY_PRUNED = -1081,
	PANDO_HISTORY_GAP = -1082,
	PANDO_HISTORY_AHEAD = -1083,
	PANDO_HISTORY_AMBIGUOUS = -1084,

	/* of the library */
	PANDO_UNKNOWN = -2001,         /* the reply's `cause` says why */
	PANDO_TIMED_OUT = -2002,       /* a write with this result was not applied */
	PANDO_CLOSED = -2003,          /* a write with this result was not sent */
	PANDO_CONNECTION_LOST = -2004, /* the library has given up on this request */
	PANDO_NO_MEMORY = -2005,
	PANDO_INVALID = -2006,
	PANDO_QUEUE_FULL = -2007,  /* not accepted: see pando_set_queue_limit */
	PANDO_TOO_LARGE = -2008,   /* see pando_set_request_limit, pando_set_reply_limit */
	PANDO_IN_CALLBACK = -2009, /* use the asynchronous form */
	PANDO_NO_THREAD = -2010,   /* see pando_start_thread */
	PANDO_FORKED = -2011,      /* see "The rest of the process" in libpando(3) */
	/* For example, a setting after the start, or a request before it. */
	PANDO_WRONG_TIME = -2012,
	PANDO_BAD_ANSWER = -2013,
	PANDO_SYSTEM = -2014,     /* the operating system refused a thread or a descriptor */
	PANDO_TLS_FAILED = -2015, /* see pando_set_tls; pando_trouble says why */

	/* of libpando-recipes */
	PANDO_INTERRUPTED = -2016,        /* see pando_grant_interrupt */
	PANDO_NOT_HELD = -2017,           /* see pando_multi_check_grant */
	PANDO_SEQUENCE_EXHAUSTED = -2018, /* only with ZooKeeper */
	PANDO_NEEDS_TOKEN = -2019         /* see the grant's option `again` */
};

/* What a node has besides its data and its ACL. Only pandod reports `container` and ttl_ms, and only in reads. */
struct pando_stat {
	int64_t czxid;           /* zxid that created it */
	int64_t mzxid;           /* zxid of the last set */
	int64_t ctime;           /* when it was created: milliseconds since 1970 */
	int64_t mtime;           /* when it was last set */
	int32_t version;         /* number of sets */
	int32_t cversion;        /* number of children created and deleted */
	int32_t aversion;        /* number of changes of the ACL */
	int64_t ephemeral_owner; /* the session that it ends with, or 0 */
	int32_t data_length;     /* bytes */
	int32_t num_children;
	int64_t pzxid;  /* zxid of the last child created or deleted */
	bool container; /* it is deleted some time after its last child */
	int64_t ttl_ms; /* as in struct pando_node */
};

/* The permissions that an ACL can grant. */
enum pando_perm {
	PANDO_READ = 1,   /* read the data and list the children */
	PANDO_WRITE = 2,  /* set the data */
	PANDO_CREATE = 4, /* create children */
	PANDO_DELETE = 8, /* delete children */
	PANDO_ADMIN = 16, /* set the ACL */
	PANDO_ALL = 31    /* all of these */
};

/* An access control list (ACL) is an array of these, terminated by an entry whose `scheme` is NULL. Each entry grants
 * permissions to an id within a scheme. A NULL ACL is world:anyone with PANDO_ALL. */
struct pando_acl {
	int perms;          /* bits of enum pando_perm */
	const char *scheme; /* such as "world", "auth", "digest" or "ip" */
	const char *id;     /* its meaning depends on the scheme; NULL is "" */
};

/* What pando_multi_if compares: whether the node exists (1 or 0), or a field of its Stat. PANDO_FIELD_OWNER is
 * ephemeral_owner, and PANDO_FIELD_CHILDREN is num_children. */
enum pando_field {
	PANDO_FIELD_EXISTS = 0,
	PANDO_FIELD_VERSION = 2,
	PANDO_FIELD_CVERSION = 3,
	PANDO_FIELD_AVERSION = 4,
	PANDO_FIELD_CZXID = 5,
	PANDO_FIELD_MZXID = 6,
	PANDO_FIELD_PZXID = 7,
	PANDO_FIELD_OWNER = 8,
	PANDO_FIELD_CHILDREN = 9
};

#endif
