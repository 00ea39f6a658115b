/* The results of libpando's calls, and the plain data that they hold. Programs get these from <pando/pando.h>. They
 * stand apart because the server uses them too, and it never includes the library. */
#ifndef PANDO_TYPES_H
#define PANDO_TYPES_H

#include <stdbool.h>
#include <stdint.h>

/* What functions return and replies hold. The numbers down to -127 are ZooKeeper's own answers;
 * those from -2001 on are the library's. A server may answer with a number that is not here: treat
 * it as an error. */
enum pando_result {
	PANDO_OK = 0,

	/* answers of the server */
	PANDO_SYSTEM_ERROR = -1,
	PANDO_RUNTIME_INCONSISTENCY = -2, /* in a multi: an earlier operation failed */
	PANDO_DATA_INCONSISTENCY = -3,
	PANDO_MARSHALLING_ERROR = -5, /* the server could not read the request */
	PANDO_UNIMPLEMENTED = -6,     /* the server does not know this operation */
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
	PANDO_NOT_READ_ONLY = -119, /* a write, and the server can only read at the moment */
	PANDO_EPHEMERAL_ON_LOCAL_SESSION = -120,
	PANDO_NO_WATCHER = -121,
	PANDO_REQUEST_TIMEOUT = -122,
	PANDO_RECONFIG_DISABLED = -123,
	PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH = -124,
	PANDO_QUOTA_EXCEEDED = -125,
	PANDO_THROTTLED_OP = -127,
	PANDO_OVER_LIMIT = -1003,  /* the transaction would create or read too much */
	PANDO_HISTORY_OFF = -1080, /* these five: see <pando/history.h> */
	PANDO_HISTORY_PRUNED = -1081,
	PANDO_HISTORY_GAP = -1082,
	PANDO_HISTORY_AHEAD = -1083,
	PANDO_HISTORY_AMBIGUOUS = -1084,

	/* of the library */
	PANDO_UNKNOWN = -2001,   /* a write: sent, and its answer cannot be known; see `cause` */
	PANDO_TIMED_OUT = -2002, /* a write: not applied. Anything else: no answer in time */
	PANDO_CLOSED = -2003,    /* the client was closed before the request was sent */
	PANDO_CONNECTION_LOST = -2004, /* connection after connection broke with this request */
	PANDO_NO_MEMORY = -2005,
	PANDO_INVALID = -2006,     /* an argument that makes no sense */
	PANDO_QUEUE_FULL = -2007,  /* not accepted: see pando_set_queue_limit */
	PANDO_TOO_LARGE = -2008,   /* see pando_set_request_limit, pando_set_reply_limit */
	PANDO_IN_CALLBACK = -2009, /* a callback may not wait: use the asynchronous form */
	PANDO_NO_THREAD = -2010,   /* blocking calls need pando_start_thread */
	PANDO_FORKED = -2011,      /* the client belongs to the parent process */
	PANDO_WRONG_TIME = -2012,  /* a setting after the start, or a request before it */
	PANDO_BAD_ANSWER = -2013,  /* a malformed reply, or node data in the wrong format */
	PANDO_SYSTEM = -2014,      /* the operating system refused a thread or a descriptor */
	PANDO_TLS_FAILED = -2015,  /* see pando_set_tls; pando_trouble says why */

	/* of libpando-recipes */
	PANDO_INTERRUPTED = -2016,       /* by pando_grant_interrupt */
	PANDO_NOT_HELD = -2017,          /* a fenced write was not applied */
	PANDO_SEQUENCE_EXHAUSTED = -2018 /* ZooKeeper's counter for the directory is at its end */
};

/* What a node has beside its data and its ACL. */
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
	int64_t pzxid; /* zxid of the last child created or deleted */
	/* what only pandod tells, and only to those who read */
	bool container; /* goes by itself after its last child */
	int64_t ttl_ms; /* above 0: goes when it has no child and was not set for so long */
};

enum pando_perm {
	PANDO_READ = 1, /* data and list of children */
	PANDO_WRITE = 2,
	PANDO_CREATE = 4, /* children */
	PANDO_DELETE = 8, /* children */
	PANDO_ADMIN = 16, /* set the ACL */
	PANDO_ALL = 31
};

/* One entry of an access control list. Where a function takes a list it is an array that ends with
 * an entry whose scheme is NULL; a list that is NULL is world:anyone with PANDO_ALL. */
struct pando_acl {
	int perms;          /* bits of enum pando_perm */
	const char *scheme; /* world, auth, digest, ip ... */
	const char *id;     /* what it means is the scheme's business; NULL is "" */
};

/* What pando_multi_if compares. Most are as in struct pando_stat. */
enum pando_field {
	PANDO_FIELD_EXISTS = 0, /* 1 or 0 */
	PANDO_FIELD_VERSION = 2,
	PANDO_FIELD_CVERSION = 3,
	PANDO_FIELD_AVERSION = 4,
	PANDO_FIELD_CZXID = 5,
	PANDO_FIELD_MZXID = 6,
	PANDO_FIELD_PZXID = 7,
	PANDO_FIELD_OWNER = 8,   /* ephemeral_owner */
	PANDO_FIELD_CHILDREN = 9 /* num_children */
};

#endif
