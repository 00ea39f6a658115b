/* libpando: a client of pando and of Apache ZooKeeper (3.4 to 3.9).
 *
 * Read libpando(3) first. It has an example, and the rules that all calls share: threads, callbacks, blocking and
 * asynchronous forms, timeouts, forking, which calls need a recent ZooKeeper, and what becomes of a write whose reply
 * is lost. */
#ifndef PANDO_PANDO_H
#define PANDO_PANDO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <pando/types.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/* The version of the headers. */
#define PANDO_VERSION_MAJOR 0
#define PANDO_VERSION_MINOR 14
#define PANDO_VERSION_PATCH 0

struct pando;       /* a client */
struct pando_watch; /* a callback for changes of nodes */
struct pando_timer; /* a callback for a time */
struct pando_multi; /* several operations that are one */

/* --- results ---------------------------------------------------------------------------------- */

/* Return a short description of a result, and its name without the `PANDO_` prefix, such as NO_NODE. The strings are
 * static, and never NULL. */
const char *pando_text(int result);
const char *pando_name(int result);

/* Return the result with which the calling thread's last constructor failed, and the reason in words, such as "the path
 * must begin with / and not end with /". The constructors are pando_connect, pando_service_register, and the functions
 * of libpando and libpando-recipes(3) whose names end in `_new`. A secret that pando_settings_text cannot decrypt sets
 * them too, and so does the failure that the `_wait` function of a cache, a member, services or settings returns. As
 * with `errno`, the values are meaningful only directly after a failure. The text is valid until the thread's next
 * call of either library. */
int pando_last_error(void);
const char *pando_last_error_text(void);
/* Sets both, for libraries built on libpando. It copies up to 511 bytes of `text`; NULL stands for the description of
 * `result`. */
void pando_set_last_error(int result, const char *text);

/* --- what replies hold ------------------------------------------------------------------------ */

/* The outcome of a request. Apart from the first three, fields that are not mentioned for a call are 0 or NULL. Only
 * the library creates replies, and later versions may add fields at the end. A reply passed to a callback is valid
 * until the callback returns; one from a blocking call is yours to free. */
struct pando_reply {
	int result; /* enum pando_result */
	/* With PANDO_UNKNOWN: PANDO_CONNECTION_LOST, PANDO_SESSION_EXPIRED, PANDO_TIMED_OUT or PANDO_CLOSED. */
	int cause;
	int64_t zxid; /* the change that a write made, or the last change that a read saw */
	const char *path;
	const void *data; /* followed by a NUL byte; NULL for null data */
	size_t data_len;
	const struct pando_stat *stat;
	const char *const *names; /* names_count strings, followed by NULL */
	size_t names_count;
	const struct pando_acl *acl; /* acl_count entries, and one whose scheme is NULL */
	size_t acl_count;
	int64_t number;
	const struct pando_reply *parts; /* of a multi: parts_count, in the operations' order */
	size_t parts_count;
};

/* Frees a reply from a blocking call or from pando_reply_copy. NULL is fine. */
void pando_reply_free(struct pando_reply *reply);

/* Returns a copy that outlives the callback, or NULL if memory runs out. */
struct pando_reply *pando_reply_copy(const struct pando_reply *reply);

/* Receives the reply to a request. A function that takes one also accepts NULL. */
typedef void pando_done_fn(struct pando *c, const struct pando_reply *reply, void *arg);

/* --- making a client -------------------------------------------------------------------------- */

/* As a timeout_ms: no limit. Its value is -1. */
#define PANDO_FOREVER (-1)

/* Creates a client with its own thread and the given session timeout, and waits at most that long for a session. It
 * uses TLS if the environment asks for it; see pando_set_tls. It can fail as pando_new and pando_start_thread do, or
 * with PANDO_TIMED_OUT if no server accepted the client in time, which becomes PANDO_TLS_FAILED if pando_tls_rejected
 * is true then. pando_last_error_text gives the reason. End the client with pando_close. */
int pando_connect(const char *servers, int session_timeout_ms, struct pando **ret_client);
/* The same, but logs in as pando_set_auth_file does, unless `auth_file` is NULL or empty. Pass
 * `getenv("PANDO_AUTH_FILE")` to use the same login as pando(1). It can also fail with PANDO_INVALID if the file is
 * unusable, or with PANDO_AUTH_FAILED. */
int pando_connect_as(
	const char *servers, const char *auth_file, int session_timeout_ms, struct pando **ret_client);

/* Creates a client without starting it. Configure it, then call pando_start_thread or pando_start. `servers` is
 * `HOST:PORT[,...][/CHROOT]`; see "Connection strings" in libpando(3). It can fail with PANDO_INVALID if that is
 * malformed, with PANDO_NO_MEMORY, or with PANDO_SYSTEM if it gets no file descriptor. */
int pando_new(const char *servers, struct pando **ret_client);

/* Call these before starting the client, or they return PANDO_WRONG_TIME. A value out of range is PANDO_INVALID. */

/* How long the session survives without a connection. The default is 10000 ms, and the minimum 1. The server may adjust
 * the value to fit its own limits. If it grants more, the client asks for that much when it reconnects to the same
 * session. */
int pando_set_session_timeout(struct pando *c, int timeout_ms);

/* How long to spend on trying all addresses once; by default, that follows from the session timeout. With 3000 ms and
 * up to four addresses, the client tries the next when one has been silent for 750 ms. It keeps trying after that time,
 * and still accepts a slow server's answer. The minimum is 1. */
int pando_set_connect_timeout(struct pando *c, int timeout_ms);

/* How long the session survives after its connection is closed from the client's side, as when the process dies. The
 * minimum is 100 ms; 0, the default, means the whole session timeout. With a grace period, locks are lost in any longer
 * outage; see "Fast takeover" in pando_connect(3). The grace period is in force only with a server that has
 * PANDO_GRACE, and if it is shorter than the negotiated timeout. */
int pando_set_session_grace(struct pando *c, int grace_ms);

/* The timeout used when timeout_ms is 0. The default is PANDO_FOREVER. */
int pando_set_request_timeout(struct pando *c, int timeout_ms);

/* Whether a client without a session accepts a read-only server; the default is false. While it is connected to one, it
 * keeps looking for a read-write server. A client that already has a read-write session with pandod(8) waits for a
 * leader instead, because its locks depend on that session. */
int pando_set_read_only(struct pando *c, bool accept);

/* Whether reads are linearizable: each sees at least everything that any client had seen when the call was made,
 * whichever server handles it. The default is false: a read may then lag behind other clients' writes, but never behind
 * this client's own. A linearizable read costs a round trip to the leader, which concurrent reads share. It waits while
 * there is no leader, and a read-only server refuses it with PANDO_NOT_READ_ONLY. This setting may be changed at any
 * time, and applies to later calls. With ZooKeeper the guarantee is only that of its `sync`, after which the leader
 * occasionally does not show the very latest write yet. */
int pando_set_linearizable(struct pando *c, bool on);

/* Whether an asynchronous read fails with PANDO_CONNECTION_LOST if the connection broke after a later write had been
 * sent. The default is true. With false, the read is repeated like any other, and may show that write. */
int pando_set_ordered_reads(struct pando *c, bool on);

/* Whether to open a new session when the current one expires. The default is true. With false, expiry is final; use
 * this in programs that must not continue the old session's work in a new one. */
int pando_set_renew(struct pando *c, bool renew);

/* Resumes a session that another client, in any process, has lost or left with pando_leave, given its id and its
 * 16-byte password. PANDO_STATE_CONNECTED follows if it is alive, and PANDO_STATE_EXPIRED if not. pandod never
 * shortens the timeout of a session that is resumed. */
int pando_set_session(struct pando *c, int64_t id, const void *passwd);

/* The total size of outstanding requests in bytes. The default is 64 MiB. A request that would exceed it fails with
 * PANDO_QUEUE_FULL, unless it is the only one. */
int pando_set_queue_limit(struct pando *c, size_t bytes);
/* The maximum size of a request in bytes, from 1024. The default is 1048575, or a pandod's `jute.maxbuffer` once the
 * client has connected to one where that is larger. */
int pando_set_request_limit(struct pando *c, size_t bytes);
/* The maximum size of a reply in bytes, from 1024. The default is a little over 64 MiB. */
int pando_set_reply_limit(struct pando *c, size_t bytes);

/* The fields are copied, and each may be zero. The files are regular files of up to 4 MiB in PEM, DER or PKCS12
 * format. */
struct pando_tls {
	const char *ca_file;   /* the CAs to trust, which need not be roots; NULL: the system's */
	const char *cert_file; /* the client's certificate, followed by any intermediate CAs; NULL: none */
	const char *key_file;  /* its private key; NULL: in cert_file */
	const char *password;  /* for an encrypted key, and for PKCS12 files */
	/* The name or address that every server's certificate must be valid for. The default is the host as it is
	 * written in the list of servers. Reverse DNS is never used. */
	const char *server_name;
	/* Do not check the name. Anyone with a server certificate from a trusted CA can then pose as the server. */
	bool any_name;
};

/* Makes a client that has not been started use TLS 1.2 or 1.3 for every connection. A client that never calls it, such
 * as one made by pando_connect, takes its settings from the environment when it starts. A NULL `tls` selects plain
 * connections whatever the environment says. See "ENVIRONMENT" in pando_set_tls(3), and "Files" in pando_set_tls(3) for
 * renewals.
 *
 * It returns PANDO_OK, PANDO_WRONG_TIME after the start, or PANDO_TLS_FAILED if the settings are unusable, in which
 * case pando_trouble says why. The client then refuses to start, with the same result, until another call succeeds. */
int pando_set_tls(struct pando *c, const struct pando_tls *tls);

/* Tells whether the latest attempt at every server ended because one side refused the other's certificate or protocol.
 * The client keeps trying; a program that would rather report this can poll it, from any thread. A server that just
 * closes the connection, as a plain port does, does not count, since it may be starting. */
bool pando_tls_rejected(struct pando *c);

/* Logs in with the identity in a regular file of one line, of up to 1023 bytes: `SCHEME:ID`, such as
 * `digest:ann:secret`, or just a password without a colon if the file is named `USER.password`. The file is read now,
 * and then every second, so a new password needs no restart. The client tries a changed password on a spare connection,
 * and uses it only if pandod accepts it: at once for an account, by reconnecting, and otherwise from the next
 * connection on. Another name is used only by the next session. While the file is unusable or hangs, its last contents
 * count.
 * The call can fail with PANDO_NO_MEMORY, PANDO_WRONG_TIME after the start, or PANDO_INVALID if the file is unusable
 * now, in which case pando_trouble says why. */
int pando_set_auth_file(struct pando *c, const char *path);

/* Tells whether the client has no valid login because servers refuse its credentials; see "Failed logins" in
 * pando_set_sasl_password(3). An outage never makes it true. It may be called from any thread. */
bool pando_login_refused(struct pando *c);

/* Logs in with DIGEST-MD5, as a user of the server's JAAS file. The strings are copied, and the last call of this
 * function or the next two counts. All can fail with PANDO_NO_MEMORY, or:
 *   PANDO_INVALID: A string is empty, a name is longer than 255 bytes or the password longer than 4096, or `service` or
 *     `host` contains / or @.
 *   PANDO_UNIMPLEMENTED: The library was built without Cyrus SASL.
 *   PANDO_WRONG_TIME: The client has been started. */
int pando_set_sasl_password(struct pando *c, const char *user, const char *password);
/* The same with the password in a file, which is read like that of pando_set_auth_file. */
int pando_set_sasl_password_file(struct pando *c, const char *user, const char *path);
/* Uses GSSAPI with the process's Kerberos credentials: the ticket cache of kinit(1), or the keytab in
 * `KRB5_CLIENT_KTNAME`, from which Kerberos gets new tickets by itself. The server's principal is `service`/`host`. A
 * NULL `service` is zookeeper, and a NULL `host` is each server's name in the connection string. */
int pando_set_sasl_kerberos(struct pando *c, const char *service, const char *host);

/* State changes are delivered in order with replies and watch events. Anything delivered between PANDO_STATE_EXPIRED
 * and the next PANDO_STATE_CONNECTED belongs to the old session. */
enum pando_state {
	PANDO_STATE_CONNECTING = 1, /* no session yet; never passed to a callback */
	PANDO_STATE_CONNECTED = 2,  /* a new session, the first or after an expiry */
	/* The connection was lost. The session stays alive for at least pando_session_left milliseconds. */
	PANDO_STATE_SUSPENDED = 3,
	PANDO_STATE_RECONNECTED = 4, /* the client has reconnected to the same session */
	/* A server reported that the session has expired, so its ephemeral nodes are gone. Pending requests complete,
	 * and watches end, after this notification. */
	PANDO_STATE_EXPIRED = 5,
	PANDO_STATE_CLOSED = 6 /* the final notification */
};

/* Sets a function to call on every state change. Call it before starting the client. */
typedef void pando_state_fn(struct pando *c, enum pando_state state, void *arg);
int pando_set_state_callback(struct pando *c, pando_state_fn *fn, void *arg);

/* Register and remove a further function for state changes, which is called after the state callback, on the same
 * thread. Any number of listeners can be created at any time, and freed by the rules of pando_watch_free. Closing the
 * client frees them too, after PANDO_STATE_CLOSED. The constructor returns NULL if memory runs out. */
struct pando_listener;
struct pando_listener *pando_listener_new(struct pando *c, pando_state_fn *fn, void *arg);
void pando_listener_free(struct pando_listener *listener);

/* How serious a message is. The values are the priorities of syslog(3). */
enum pando_log_level {
	PANDO_LOG_ERROR = 3,   /* the session or its locks are lost */
	PANDO_LOG_WARNING = 4, /* a connection or login failed, or the client is in danger */
	PANDO_LOG_INFO = 6     /* the client has connected */
};

/* Sends the library's messages to `fn`, or nowhere if it is NULL, which is the default. A message is one line without a
 * newline, and its wording may change. `fn` runs where the other callbacks do, and may only inspect the client. Set it
 * at any time; before the start, it hears of the first connection too. If the call replaces an earlier function, it
 * waits for a running callback. */
typedef void pando_log_fn(
	struct pando *c, enum pando_log_level level, const char *message, void *arg);
int pando_set_log_callback(struct pando *c, pando_log_fn *fn, void *arg);

/* Starts the client with a thread of its own. It can fail with PANDO_SYSTEM if no thread can be created,
 * PANDO_WRONG_TIME if it was started before, or PANDO_TLS_FAILED for unusable TLS settings, also those of the
 * environment. */
int pando_start_thread(struct pando *c);

/* Blocks until the client has a session. After PANDO_TIMED_OUT, pando_trouble gives the reason. After
 * PANDO_SESSION_EXPIRED (without renewal), PANDO_AUTH_FAILED or PANDO_CLOSED, it will not get another session. */
int pando_wait(struct pando *c, int timeout_ms);

/* Shuts the client down immediately and frees it, with its watches and timers. Pending requests complete with
 * PANDO_CLOSED, or with PANDO_UNKNOWN for writes that were sent. Watches that are set get PANDO_EVENT_ENDED, and
 * PANDO_STATE_CLOSED is reported. The server is asked to close the session, and the call waits up to one second for the
 * reply. In an event loop or a callback, it waits only if the client has created ephemeral nodes, such as those of
 * locks, or has resumed a session. No callback runs after pando_close returns, so do not hold a lock that one takes. It
 * may be called while other threads are in blocking calls, which then return. It may also be called from a callback;
 * then only the event or operation that was being reported may still call back. NULL is fine. */
void pando_close(struct pando *c);

/* Like pando_close, but leaves the session open until it times out, for pando_set_session. */
void pando_leave(struct pando *c);

/* A thread that may be about to call into the client while another closes it must hold a reference. Between pando_ref
 * and pando_unref every call is safe, and returns PANDO_CLOSED once the client is closed. Its watches, timers and
 * listeners can still be freed then. The objects of libpando-recipes(3) hold their own references. pando_ref returns
 * `c`. */
struct pando *pando_ref(struct pando *c);
void pando_unref(struct pando *c);

/* Closes the session after all requests accepted so far. When it completes, the session's ephemeral nodes are gone.
 * Later requests fail with PANDO_CLOSED. You must still call pando_close. */
int pando_end(struct pando *c, int timeout_ms);
int pando_end_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg);

/* --- your own event loop ---------------------------------------------------------------------- */

/* Starts a client without a thread, with the results of pando_start_thread. After that, call pando_process whenever
 * pando_fd is readable. */
int pando_start(struct pando *c);

/* Returns a descriptor that stays the same for the life of the client. It becomes readable for any kind of work:
 * incoming data, a socket that is writable again, a deadline or a new request. Do not read, write or close it. */
int pando_fd(const struct pando *c);

/* For event loops that need them: the events to wait for, always `POLLIN`, and the longest wait in milliseconds, or -1
 * for no limit. */
short pando_events(const struct pando *c);
int pando_timeout(const struct pando *c);

/* Does all pending work without blocking, and runs the callbacks. It returns PANDO_OK, or:
 *   PANDO_CLOSED: A callback closed the client, which has been freed.
 *   PANDO_IN_CALLBACK: It was called from a callback.
 *   PANDO_NO_THREAD: The client has its own thread and must not be driven by the caller.
 *   PANDO_WRONG_TIME: The client has not been started. */
int pando_process(struct pando *c);

/* --- looking at a client ---------------------------------------------------------------------- */

/* The last state that was reported, or PANDO_STATE_CONNECTING. */
enum pando_state pando_state(struct pando *c);

/* The session's id (0 if there is none yet), its 16-byte password, and its negotiated timeout. */
int64_t pando_session_id(struct pando *c);
void pando_session_passwd(struct pando *c, void *ret_passwd);
int pando_session_timeout(struct pando *c);

/* The grace period in force with the current or last server, or 0. */
int pando_session_grace(struct pando *c);

/* The number of milliseconds for which the session is certain to live, even if no server is reached again. It is
 * measured on a clock that keeps running while the machine is suspended. It leaves a safety margin: 1 % of the timeout
 * for clocks that run at different rates, and another 5 %, up to 100 ms, for the program to be told. When it reaches 0,
 * a lock holder should stop working. For what this assumes of ZooKeeper, see "How long a session is certain to live" in
 * libpando(3). */
int64_t pando_session_left(struct pando *c);

/* The time in milliseconds on the clock that timers use. Only differences are meaningful. */
int64_t pando_now(struct pando *c);

/* Each pandod announces PANDO_PAGES and the features after it for itself, so they can change during an upgrade. */
enum pando_feature {
	/* With pandod: a write whose reply was lost is not applied twice, and its result is found. */
	PANDO_EXACTLY_ONCE = 1,
	/* With pandod: persistent watches get each missed event once; but see PANDO_EVENT_MISSED. */
	PANDO_ALL_EVENTS = 2,
	PANDO_READ_ONLY_SERVER = 4, /* this server can only read at the moment */
	PANDO_PAGES = 8,            /* children in order and in pages */
	PANDO_TRANSACTIONS = 16,    /* recursive creates and deletes, conditional transactions */
	PANDO_GRACE = 32,           /* a short grace period after a closed connection */
	PANDO_HISTORY = 64,         /* queries about past changes */
	PANDO_KEYSPACES = 128,      /* the trees under etcd's and Consul's APIs */
	PANDO_AMEND = 256,          /* pando_multi_amend, and PANDO_WITH_CONTENDERS */
	PANDO_COMMANDS = 512,       /* pando_set_command, and the history's queries about commands */
	PANDO_ROLE_RANGES = 1024,   /* roles can have ranges of keys, and role:any works in every mode */
	PANDO_MIXED_PIPELINES = 2048, /* writes do not wait for the reads that were sent before them */
	PANDO_TEMPLATES = 4096,       /* PANDO_TEMPLATE, and so locks that every library waits for */
	PANDO_ALL_EPHEMERALS = 8192,  /* pando_all_ephemerals */
	PANDO_GUARDS = 16384          /* pando_multi_guard_set and pando_multi_guard_delete */
};
/* Bits of enum pando_feature for the server that the client is connected to, or was last. */
unsigned pando_features(struct pando *c);

/* The chroot of the connection string, such as "/app", or "" for none. It lives as long as the client. */
const char *pando_chroot(struct pando *c);

/* Describe the current server, as `HOST:PORT (ADDRESS)`, and the last connection error. The text is empty if there is
 * nothing to say, and is cut to `size`, which includes the NUL byte. */
void pando_server(struct pando *c, char *ret_text, size_t size);
void pando_trouble(struct pando *c, char *ret_text, size_t size);

/* The cause of that error. Decide by this, since the text may change. Later releases may add values. */
enum pando_reason {
	PANDO_REASON_NONE = 0,
	PANDO_REASON_OTHER = 1,
	PANDO_REASON_UNREACHABLE = 2,  /* a name is unknown, or a server does not connect or answer */
	PANDO_REASON_CLOSED = 3,       /* a server has closed the connection, or sent something invalid */
	PANDO_REASON_NOT_SERVING = 4,  /* it has no quorum, or takes no new session */
	PANDO_REASON_SESSIONS = 5,     /* it ends each new session, as at a role's limit */
	PANDO_REASON_TLS = 6,          /* one side has refused the other's certificate or protocol */
	PANDO_REASON_LOGIN = 7,        /* a login was refused, or could not be checked */
	PANDO_REASON_SETTINGS = 8,     /* a file with credentials or certificates is unusable */
	PANDO_REASON_NEW_PASSWORD = 9  /* no error: the client reconnects to log in with a new password */
};
enum pando_reason pando_trouble_reason(struct pando *c);

/* PANDO_OK if a blocking call is allowed in this context, or else the error that it would return: PANDO_IN_CALLBACK,
 * PANDO_NO_THREAD, PANDO_FORKED, PANDO_WRONG_TIME before the start, or PANDO_CLOSED. */
int pando_may_wait(struct pando *c);

/* --- nodes ------------------------------------------------------------------------------------ */

/* The kinds of node. */
enum pando_create_flag {
	PANDO_EPHEMERAL = 1,  /* deleted when the session ends */
	PANDO_SEQUENTIAL = 2, /* a ten-digit sequence number is appended to the name */
	PANDO_CONTAINER = 4,  /* deleted some time after its last child; takes no other flag or TTL */
	/* Ephemeral and sequential, and the number also replaces each `##########` in the name. It takes no other flag
	 * or TTL. A server without PANDO_TEMPLATES gives PANDO_BAD_ARGUMENTS. */
	PANDO_TEMPLATE = 8
};

/* A node to create. All zeros, or NULL, is an empty persistent node. Without an `acl` it gets its parent's, or on
 * ZooKeeper and below feature version 11 the open one. PANDO_UNUSABLE_ACL means that the parent's would not let you
 * change or delete it; see pando-acl(1). */
struct pando_node {
	const void *data; /* NULL with data_len 0 is null */
	size_t data_len;
	const struct pando_acl *acl;
	unsigned flags; /* bits of enum pando_create_flag */
	int64_t ttl_ms; /* if positive: deleted once it is childless and unmodified for so long */
};

/* A `version` must match the node's version, unless it is this value (-1). */
#define PANDO_ANY_VERSION (-1)

/* A blocking call returns the reply's result. Unless ret_reply is NULL, it is always set: to a reply for
 * pando_reply_free, or to NULL if there is nothing in it. For the results that any call can have, see "Common results"
 * in libpando(3). */

/* Creates a node. The reply contains `path`, including any sequence number. It contains `stat` if the server is pando,
 * or if the node is a container or a TTL node. It can fail with PANDO_NODE_EXISTS, PANDO_NO_NODE (the parent is
 * missing), PANDO_NO_CHILDREN_FOR_EPHEMERALS or PANDO_INVALID_ACL. */
int pando_create(struct pando *c, const char *path, const struct pando_node *node, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_create_async(struct pando *c, const char *path, const struct pando_node *node,
	int timeout_ms, pando_done_fn *done, void *arg);

/* Deletes a node, which must have no children. It can fail with PANDO_NO_NODE, PANDO_BAD_VERSION or PANDO_NOT_EMPTY. */
int pando_delete(struct pando *c, const char *path, int version, int timeout_ms);
int pando_delete_async(struct pando *c, const char *path, int version, int timeout_ms,
	pando_done_fn *done, void *arg);

/* The next two calls need a server with PANDO_TRANSACTIONS. Any other applies nothing, and gives
 * PANDO_UNIMPLEMENTED. */

/* Atomically creates a node and its missing ancestors. `parents` gives each ancestor's data and ACL, and may have the
 * flag PANDO_CONTAINER; NULL is as for a node. That ACL must allow the caller to create children.
 * The chroot is never created: if it is missing, the result is PANDO_NO_NODE. The reply has the node's `path` and
 * `stat`. It can fail as pando_create does, or with PANDO_OVER_LIMIT. */
int pando_create_with_parents(struct pando *c, const char *path, const struct pando_node *node,
	const struct pando_node *parents, int timeout_ms, struct pando_reply **ret_reply);
int pando_create_with_parents_async(struct pando *c, const char *path,
	const struct pando_node *node, const struct pando_node *parents, int timeout_ms,
	pando_done_fn *done, void *arg);

/* Atomically deletes a node and all its descendants. It needs the permissions for listing and deleting them one by one.
 * It can fail with PANDO_NO_NODE, or with PANDO_NOT_EMPTY if the subtree, its root included, has more than `limit`
 * nodes or is above the server's bounds. A `limit` of 0 means that only the server's bounds apply; see "Bounds" in
 * pando_multi_if(3). */
int pando_delete_recursive(struct pando *c, const char *path, unsigned limit, int timeout_ms);
int pando_delete_recursive_async(struct pando *c, const char *path, unsigned limit, int timeout_ms,
	pando_done_fn *done, void *arg);

/* Tests whether a node exists: the reply contains `stat`, or the result is PANDO_NO_NODE. The watch is set in both
 * cases. */
int pando_exists(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_exists_async(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	pando_done_fn *done, void *arg);

/* Reads a node. The reply contains `data`, data_len and `stat`. On failure, such as PANDO_NO_NODE, no watch is set. */
int pando_get(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_get_async(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	pando_done_fn *done, void *arg);

/* Replaces a node's data. NULL with a length of 0 stores null data, which is not the same as empty data. The reply
 * contains `stat`. It can fail with PANDO_NO_NODE or PANDO_BAD_VERSION. */
int pando_set(struct pando *c, const char *path, const void *data, size_t data_len, int version,
	int timeout_ms, struct pando_reply **ret_reply);
int pando_set_async(struct pando *c, const char *path, const void *data, size_t data_len,
	int version, int timeout_ms, pando_done_fn *done, void *arg);

/* Lists a node's children, in no particular order. The reply contains `names`, names_count and `stat`. On failure, such
 * as PANDO_NO_NODE, no watch is set. pando_children_page lists them in order and in pages. */
int pando_children(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_children_async(struct pando *c, const char *path, struct pando_watch *watch,
	int timeout_ms, pando_done_fn *done, void *arg);

/* The order of a page, and what it has for each child. */
enum pando_page_flag {
	/* Sort by sequence number, and then by name. The number is all the digits at the end of the name, if there are
	 * 10 to 19. Names without one come last. */
	PANDO_PAGE_BY_SEQUENCE = 1,
	PANDO_PAGE_REVERSE = 2, /* sort in descending order */
	PANDO_PAGE_STAT = 4,    /* return each child's Stat */
	PANDO_PAGE_DATA = 8,    /* return each child's data and Stat */
	/* Return each child's Stat, and set `watch` on the first child as pando_get does, provided that its result is
	 * PANDO_OK. */
	PANDO_PAGE_WATCH_FIRST = 16
};

/* Which children a page has. All zeros, or NULL, is the first page by name. */
struct pando_page {
	const char *after;        /* begin after this name, which need not exist */
	const char *prefix;       /* only names that begin with it */
	const char *contains;     /* only names that contain it */
	/* A NULL-terminated array: only names whose sequence number directly follows one of these texts, such as
	 * `__WRIT__`. One that begins with a slash excludes such names instead. The first that matches a name decides,
	 * and other names are selected only if the last has a slash. Together they may have 256 bytes, counting 4 more
	 * for each. */
	const char *const *marks;
	int limit; /* the maximum number of children; 0 for the server's limit, 2048 */
	/* The maximum size of the encoded names, data and Stats; a single child may exceed it. 0 selects the server's
	 * limit, 1 MiB. */
	size_t max_bytes;
	unsigned flags;           /* bits of enum pando_page_flag */
};

/* Lists some of a node's children, sorted by the bytes of their names. A page shows the tree at one moment. In a series
 * of pages, every child that exists the whole time appears exactly once. `watch` is set as by pando_children. For
 * ZooKeeper, see "Other servers" in pando_children_page(3). The reply contains:
 *   `names`: The children, in order. A page that is not the last may be short, or even empty.
 *   `path`: The name to give as `after` for the next page, or NULL on the last page.
 *   `number`: How many children later pages hold, or -1 if the server would have to scan for them.
 *   `stat`: The Stat of the parent.
 *   `parts`: If a flag asks for them, a `result`, `stat` and `data` for each name. The result is PANDO_NO_AUTH for a
 *     child that may not be read.
 *
 * It can fail with PANDO_NO_NODE, with PANDO_NO_AUTH if the children may not be listed, or with PANDO_INVALID for a
 * negative limit, an unknown flag, marks that are too long, or PANDO_PAGE_WATCH_FIRST without a watch. */
int pando_children_page(struct pando *c, const char *path, const struct pando_page *page,
	struct pando_watch *watch, int timeout_ms, struct pando_reply **ret_reply);
int pando_children_page_async(struct pando *c, const char *path, const struct pando_page *page,
	struct pando_watch *watch, int timeout_ms, pando_done_fn *done, void *arg);

/* Ensures that later reads see every write that was acknowledged to any client before this call. pando_set_linearizable
 * does this for every read. The reply contains `path`. */
int pando_sync(struct pando *c, const char *path, int timeout_ms);
int pando_sync_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

/* Counts a node's descendants. The reply contains `number`. It can fail with PANDO_NO_NODE. */
int pando_count(struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply);
int pando_count_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

/* Lists the ephemeral nodes of all sessions below a node, without the leased keys of a keyspace. The reply contains
 * their paths in `names`, in no order. It can fail with PANDO_NO_NODE; with PANDO_NO_AUTH if the caller may not list
 * that node, or one on the way to an ephemeral node; and with PANDO_SYSTEM_ERROR if the ensemble has too many sessions
 * or ephemeral nodes for one request. Without PANDO_ALL_EPHEMERALS among the features, it gives PANDO_UNIMPLEMENTED. */
int pando_all_ephemerals(
	struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply);
int pando_all_ephemerals_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

/* Lists the session's ephemeral nodes whose paths start with `prefix`. The reply contains their paths in `names`. */
int pando_ephemerals(
	struct pando *c, const char *prefix, int timeout_ms, struct pando_reply **ret_reply);
int pando_ephemerals_async(
	struct pando *c, const char *prefix, int timeout_ms, pando_done_fn *done, void *arg);

/* --- who may do what -------------------------------------------------------------------------- */

/* Reads a node's ACL. The reply contains `acl`, acl_count and `stat`. It can fail with PANDO_NO_NODE. */
int pando_get_acl(
	struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply);
int pando_get_acl_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

/* Replaces a node's ACL. `version` is the ACL version, which is `aversion` in the Stat. The reply contains `stat`. It
 * can fail with PANDO_NO_NODE, PANDO_BAD_VERSION, PANDO_INVALID_ACL, or PANDO_NO_AUTH without PANDO_ADMIN. */
int pando_set_acl(struct pando *c, const char *path, const struct pando_acl *acl, int version,
	int timeout_ms, struct pando_reply **ret_reply);
int pando_set_acl_async(struct pando *c, const char *path, const struct pando_acl *acl, int version,
	int timeout_ms, pando_done_fn *done, void *arg);

/* Adds an identity, such as "user:password" in the scheme "digest", for the current connection and all later ones. It
 * applies to requests made after the call. pando_add_auth_async may also be called before the client is started. If the
 * server rejects the identity or its scheme, the result is PANDO_AUTH_FAILED, and the client drops it and keeps the
 * others. If its last identity is revoked, a client without SASL also gives up its session and reports
 * PANDO_STATE_EXPIRED. A program that may outlive its password should use pando_set_auth_file instead. */
int pando_add_auth(struct pando *c, const char *scheme, const void *credential,
	size_t credential_len, int timeout_ms);
int pando_add_auth_async(struct pando *c, const char *scheme, const void *credential,
	size_t credential_len, int timeout_ms, pando_done_fn *done, void *arg);

/* Returns in `acl` the identities that the server holds for this client, without their secrets and with `perms` 0.
 * pandod adds the scheme "right" with the id "administrator" or "backup", if the client has that right. */
int pando_who_am_i(struct pando *c, int timeout_ms, struct pando_reply **ret_reply);
int pando_who_am_i_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg);
/* The same, but if roles keep the client from reading `/`, it adds an entry with the scheme "subtree" for each existing
 * subtree that it may read, and "missing-subtree" for each that does not exist. The id is its path, including any
 * chroot. An entry with the scheme "limit" has "ROLE WHAT N" for each limit of its roles. */
int pando_my_subtrees(struct pando *c, int timeout_ms, struct pando_reply **ret_reply);
int pando_my_subtrees_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg);

/* Computes the ACL id for "user:password" in the "digest" scheme: `user:base64(sha1(user:password))`. It returns
 * PANDO_SYSTEM if OpenSSL provides no SHA-1. The buffer needs 30 bytes more than the user's name; too small a buffer or
 * a missing colon gives PANDO_INVALID. */
int pando_digest_id(const char *user_password, char *ret_id, size_t size);

/* --- backups ---------------------------------------------------------------------------------- */

/* Fetches part 0, 1, 2 and so on of a consistent backup. Part 0 begins a new backup. Each reply has less than 1 MiB in
 * `data` and data_len. The reply after the last part is empty. By asking for it, the client tells the server that the
 * backup is saved, which the server's metrics then show. It can fail with:
 *   PANDO_NO_AUTH: The client may not take backups; see pando-backup(1).
 *   PANDO_BAD_ARGUMENTS: The backup has ended, or `part` is not the next one. Start over with part 0.
 *   PANDO_THROTTLED_OP: Two other clients are taking backups from this server.
 *   PANDO_SYSTEM_ERROR: The server gave up, usually for lack of disk space. Its log says why.
 *   PANDO_NOT_READ_ONLY: The server has no quorum.
 *   PANDO_UNIMPLEMENTED: The server is ZooKeeper. */
int pando_backup_part(
	struct pando *c, int64_t part, int timeout_ms, struct pando_reply **ret_reply);
int pando_backup_part_async(
	struct pando *c, int64_t part, int timeout_ms, pando_done_fn *done, void *arg);

/* --- other clients' sessions ------------------------------------------------------------------ */

/* Ends another client's session: that client is disconnected and cannot come back, and the session expires after its
 * timeout. With `now` it ends at once, although its client may still trust its locks. The reply's `number` is that
 * session's timeout in milliseconds. The request is sent again after a lost connection, and may have been applied even
 * if it timed out. It can fail with:
 *   PANDO_NO_AUTH: The client is no administrator, and lacks an account, certificate or SASL identity of that session.
 *   PANDO_NO_NODE: There is no such session. After a lost connection, the first attempt may have ended it.
 *   PANDO_BAD_ARGUMENTS: It is the client's own session.
 *   PANDO_UNIMPLEMENTED: The server is ZooKeeper. */
int pando_terminate_session(struct pando *c, int64_t session_id, bool now, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_terminate_session_async(struct pando *c, int64_t session_id, bool now, int timeout_ms,
	pando_done_fn *done, void *arg);

/* --- keyspaces -------------------------------------------------------------------------------- */

/* Whose API a keyspace serves. */
enum pando_dialect { PANDO_DIALECT_ETCD = 1, PANDO_DIALECT_CONSUL = 2 };

/* Creates a keyspace unless it exists, and raises its revision to at least min_revision, which makes all earlier
 * revisions count as compacted. The reply's `number` is the revision. It can fail with:
 *   PANDO_UNIMPLEMENTED: The server lacks the feature PANDO_KEYSPACES.
 *   PANDO_NODE_EXISTS: The root is an ordinary node, lies in a keyspace, has another dialect or has no parent, or there
 *     are 16 keyspaces.
 *   PANDO_NOT_EMPTY: The revision is below min_revision, and there are keys. */
int pando_keyspace_open(struct pando *c, const char *root, enum pando_dialect dialect,
	int64_t min_revision, int timeout_ms, struct pando_reply **ret_reply);
int pando_keyspace_open_async(struct pando *c, const char *root, enum pando_dialect dialect,
	int64_t min_revision, int timeout_ms, pando_done_fn *done, void *arg);

/* What pando_keyspace_query asks for. */
enum pando_keyspace_figure {
	PANDO_KEYSPACE_REVISION = 0, /* the current revision */
	PANDO_KEYSPACE_KEYS = 1      /* the number of keys; needs PANDO_READ on all of them */
};

/* Gives a figure as the reply's `number`. A keyspace that has yet to be created is empty, at revision 1. The results
 * are those of pando_keyspace_open. */
int pando_keyspace_query(struct pando *c, const char *root, enum pando_dialect dialect,
	enum pando_keyspace_figure figure, int timeout_ms, struct pando_reply **ret_reply);
int pando_keyspace_query_async(struct pando *c, const char *root, enum pando_dialect dialect,
	enum pando_keyspace_figure figure, int timeout_ms, pando_done_fn *done, void *arg);

/* Like pando_keyspace_query, but gives the flags of a key, spelled as in Consul's API, or 0 if it is missing. */
int pando_keyspace_flags(struct pando *c, const char *root, const void *key, size_t key_len,
	int timeout_ms, struct pando_reply **ret_reply);
int pando_keyspace_flags_async(struct pando *c, const char *root, const void *key, size_t key_len,
	int timeout_ms, pando_done_fn *done, void *arg);

/* --- several operations that are one ---------------------------------------------------------- */

/* Create and free a multi. The other functions append operations to it, copying their arguments. If appending fails,
 * the error is recorded and returned by pando_multi_run, so there is no need to check each call. That includes the NULL
 * which pando_multi_new returns if memory runs out. A multi can be run more than once. Only one thread at a time may
 * use it. */
struct pando_multi *pando_multi_new(struct pando *c);
void pando_multi_free(struct pando_multi *m);
/* Append an operation like pando_create, pando_delete or pando_set. */
int pando_multi_create(struct pando_multi *m, const char *path, const struct pando_node *node);
int pando_multi_delete(struct pando_multi *m, const char *path, int version);
int pando_multi_set(
	struct pando_multi *m, const char *path, const void *data, size_t data_len, int version);

/* Makes the transaction conditional on a node existing with the given version, which may be PANDO_ANY_VERSION. */
int pando_multi_check(struct pando_multi *m, const char *path, int version);

/* For programs that copy trees. It raises a node's version, the version of its ACL and the number of its next
 * sequential child to at least the given values; 0 leaves one alone. It needs the admin permission, and its reply has
 * the node's `stat`. A multi may contain only one such operation. ZooKeeper fails
 * the whole multi with PANDO_MARSHALLING_ERROR. */
int pando_multi_raise(
	struct pando_multi *m, const char *path, int version, int aversion, int sequence);

/* Amends the create or set of this path that was added last, and has no reply of its own. The node gets at least these
 * versions, and with `persists` a container that is set becomes persistent. After a set it needs the admin permission.
 * It does not work in a keyspace. A server without PANDO_AMEND gives PANDO_UNIMPLEMENTED. */
int pando_multi_amend(struct pando_multi *m, const char *path, int version, int aversion, bool persists);

/* What `pando_multi_guard_set` checks. */
enum pando_set_guard {
	/* The set fails with PANDO_IS_SECRET if the stored value is encrypted. */
	PANDO_SPARE_SECRET = 1,
	/* A container becomes persistent, so that it is not deleted with the new value. Without the admin permission
	 * the set fails with PANDO_IS_CONTAINER. */
	PANDO_PERSIST_CONTAINER = 2
};
/* Guards the set that was added last, of a node or a key. The server checks a guard as it writes, so no other write can
 * come between. `guards` has bits of enum pando_set_guard, which apply only if you may read the node. Unless `mzxid` is
 * -1, the set also fails with PANDO_BAD_VERSION if the node has another. A server without PANDO_GUARDS gives
 * PANDO_UNIMPLEMENTED. */
int pando_multi_guard_set(struct pando_multi *m, unsigned guards, int64_t mzxid);
/* Likewise guards the recursive delete that was added last. It fails with PANDO_NEW_OWNER if the subtree has an
 * ephemeral node that was created after `zxid`, or a key with a lease that was written after it. Take the zxid from a
 * reply that came before you looked at the subtree. */
int pando_multi_guard_delete(struct pando_multi *m, int64_t zxid);

/* What a key has besides its value. With NULL, a new key has no lease or flags, and an existing key keeps them. */
struct pando_key_attributes {
	int64_t owner;  /* the ephemeral_owner of the keys of a lease that still exists; 0 for none */
	uint64_t flags; /* Consul's flags */
};
/* Adds the creation of a key or a directory to a multi. The directories above it are created too, with the ACL of their
 * parent. The node gets that ACL as well if `acl` is NULL. Its reply contains `path` and `stat`. Values do not count
 * against `jute.maxbuffer` or the client's request limit, as long as the whole request has at most 1,638,400 bytes. It
 * can fail with:
 *   PANDO_UNIMPLEMENTED: The server lacks the feature PANDO_KEYSPACES.
 *   PANDO_BAD_ARGUMENTS: The path is not that of a key, the lease has ended, or the keyspace refuses the write for
 *     another reason. */
int pando_multi_create_key(struct pando_multi *m, const char *path, const void *data,
	size_t data_len, const struct pando_acl *acl, const struct pando_key_attributes *attributes);
/* Likewise sets the value of a key that exists. Its reply contains `stat`. */
int pando_multi_set_key(struct pando_multi *m, const char *path, const void *data, size_t data_len,
	int version, const struct pando_key_attributes *attributes);

/* Build a read multi: a batch of reads in one request, each with its own result, while the multi's is PANDO_OK. Reads
 * can be mixed with the other operations only in a conditional multi; see pando_multi_if. */
int pando_multi_get(struct pando_multi *m, const char *path);
int pando_multi_children(struct pando_multi *m, const char *path);

/* The functions from here to pando_multi_exists need a server with PANDO_TRANSACTIONS. With any other, the whole multi
 * fails with PANDO_UNIMPLEMENTED. */

/* Fails with PANDO_NODE_EXISTS if the node exists. */
int pando_multi_check_absent(struct pando_multi *m, const char *path);

/* As the single calls. Their limits hold for the whole multi. */
int pando_multi_create_with_parents(struct pando_multi *m, const char *path,
	const struct pando_node *node, const struct pando_node *parents);
int pando_multi_delete_recursive(struct pando_multi *m, const char *path, unsigned limit);

/* pando_set_acl as part of a multi. */
int pando_multi_set_acl(
	struct pando_multi *m, const char *path, const struct pando_acl *acl, int version);

/* How to compare, with the node's value on the left. */
enum pando_relation {
	PANDO_LESS = 1,
	PANDO_EQUAL = 2,
	PANDO_LESS_EQUAL = 3,
	PANDO_GREATER = 4,
	PANDO_NOT_EQUAL = 5,
	PANDO_GREATER_EQUAL = 6
};

/* The first two add a comparison to a multi. If all comparisons hold, the operations that were added before
 * pando_multi_else run, and otherwise those after it, if any. Comparisons see the tree as it was before either branch,
 * and need the read permission. Data is compared as unsigned bytes, and null data as empty. On a missing node, every
 * comparison but that of PANDO_FIELD_EXISTS is false.
 *
 * The result of pando_multi_run is PANDO_OK whichever branch was applied. The reply's `number` is 0 if all comparisons
 * held, and otherwise the position of the first that did not, from 1. Its `parts` are those of the branch that ran. If
 * an operation fails, its branch is rolled back and the other does not run. If a comparison is not permitted, neither
 * runs; `number` is its position, and there are no parts. */
int pando_multi_if(struct pando_multi *m, const char *path, enum pando_field field,
	enum pando_relation relation, int64_t value);
int pando_multi_if_data(struct pando_multi *m, const char *path, enum pando_relation relation,
	const void *data, size_t data_len);
int pando_multi_else(struct pando_multi *m);

/* Reads a node's `stat`, in a conditional multi only. Either branch can also read with pando_multi_get, and with
 * pando_multi_children, which lists in byte order. A read sees the writes before it. If its node is missing, its part
 * has PANDO_NO_NODE and the branch goes on. */
int pando_multi_exists(struct pando_multi *m, const char *path);

/* Applies all of the operations, or none. The reply contains `parts` and parts_count: one reply per operation, in
 * order, with the fields that the corresponding single call returns. If an operation fails, its result is the result of
 * the multi. In `parts`, the operations before it report PANDO_OK, although nothing was applied, and those after it
 * report PANDO_RUNTIME_INCONSISTENCY. */
int pando_multi_run(struct pando *c, const struct pando_multi *m, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_multi_run_async(struct pando *c, const struct pando_multi *m, int timeout_ms,
	pando_done_fn *done, void *arg);

/* --- watches ---------------------------------------------------------------------------------- */

/* What has happened. */
enum pando_event_type {
	PANDO_EVENT_CREATED = 1, /* the node was created */
	PANDO_EVENT_DELETED = 2, /* the node was deleted */
	PANDO_EVENT_CHANGED = 3, /* the node's data was set */
	/* A child was created or deleted. A recursive watch receives the child's own event instead. */
	PANDO_EVENT_CHILDREN = 4,
	/* Changes may have been missed while the client was disconnected; read the nodes again. With ZooKeeper every
	 * persistent watch receives this after a reconnect. With pando only recursive watches do, and only if the
	 * client was away for longer than the server's watch history reaches back; other persistent watches then
	 * receive PANDO_EVENT_CHANGED. */
	PANDO_EVENT_MISSED = 5,
	/* The watch is no longer set: the session ended, the client was closed, or the watch was persistent and the
	 * client moved to a ZooKeeper older than 3.6. Unless the client is closed, the watch can be set again. */
	PANDO_EVENT_ENDED = 6
};

/* An event is always delivered before the reply to any read that shows the change. */
struct pando_event {
	enum pando_event_type type;
	const char *path; /* the node; with MISSED and ENDED, the path that is watched */
	int64_t zxid;     /* that of the change, or -1 if the server does not send it */
	struct pando_watch *watch;
};
typedef void pando_watch_fn(struct pando *c, const struct pando_event *event, void *arg);

/* Creates a watch object with a callback. Check it for NULL (out of memory), which a read would take for no watch.
 * There are two ways to set it:
 *   One-shot: Pass it to pando_exists, pando_get or pando_children, which read the node and set the watch atomically.
 *     It fires on the first change (with pando_children: of the list), and can then be passed to another read, even
 *     from its own callback.
 *   Persistent: Call pando_watch_add.
 *
 * A watch object has one target at a time: the last call that set it wins. Both kinds survive reconnects, and last
 * until the session ends. */
struct pando_watch *pando_watch_new(struct pando *c, pando_watch_fn *fn, void *arg);

/* Persistently watches a node, which need not exist, and its list of children. With `recursive` it watches the node and
 * all its descendants. */
int pando_watch_add(struct pando_watch *watch, const char *path, bool recursive, int timeout_ms);
int pando_watch_add_async(struct pando_watch *watch, const char *path, bool recursive,
	int timeout_ms, pando_done_fn *done, void *arg);

/* A watch is silent while the client may not read its node. Once it may again, a one-shot watch fires if it has missed
 * a change, and a persistent one is told as after a reconnect. To hear of the loss itself, call this before you set a
 * persistent watch. Then pandod has `fn` called, with the watch's `arg` and PANDO_EVENT_MISSED, whenever a change of
 * the roles or of the node's ACL leaves it unreadable. The watch stays set. */
void pando_watch_on_refusal(struct pando_watch *watch, pando_watch_fn *fn);

/* Cancels and frees the watch; its callback is not called again. If the callback is running on another thread, the call
 * waits for it to return, so do not hold a lock that the callback takes. It may be called from any of the client's
 * callbacks, including the watch's own. NULL is fine. */
void pando_watch_free(struct pando_watch *watch);

/* --- where callbacks run ---------------------------------------------------------------------- */

/* The function that pando_run calls. */
typedef void pando_run_fn(void *arg);

/* Runs `fn` in the callback context, after everything that the calling thread has already requested, and returns when
 * `fn` has returned. From a callback, before the start, or with a client that has no thread, it calls `fn` directly. Do
 * not hold a lock that a callback takes. It returns PANDO_OK if `fn` was called, even if the client was closed in the
 * meantime or (with pando_ref) before, and PANDO_FORKED if it was not. */
int pando_run(struct pando *c, pando_run_fn *fn, void *arg);

/* Called when a timer fires. */
typedef void pando_timer_fn(struct pando *c, void *arg);

/* Creates a stopped timer, or returns NULL and sets pando_last_error. */
struct pando_timer *pando_timer_new(struct pando *c, pando_timer_fn *fn, void *arg);

/* Arms the timer to fire once after after_ms milliseconds, replacing any earlier deadline. It uses the clock of
 * pando_now. */
void pando_timer_start(struct pando_timer *timer, int64_t after_ms);
/* Disarms the timer. If its callback is running on another thread, this waits for it to return, so do not hold a lock
 * that the callback takes. */
void pando_timer_stop(struct pando_timer *timer);

/* Stops the timer in the same way, and frees it. NULL is fine. */
void pando_timer_free(struct pando_timer *timer);

/* --- the ensemble ----------------------------------------------------------------------------- */

/* Reads the ensemble's membership from `/zookeeper/config`, regardless of the chroot. The reply is the same as for
 * pando_get. */
int pando_config(
	struct pando *c, struct pando_watch *watch, int timeout_ms, struct pando_reply **ret_reply);
int pando_config_async(
	struct pando *c, struct pando_watch *watch, int timeout_ms, pando_done_fn *done, void *arg);

/* Changes the ensemble's membership. The reply contains `data` and `stat`. It can fail with PANDO_BAD_VERSION,
 * PANDO_NEW_CONFIG_NO_QUORUM, PANDO_RECONFIG_IN_PROGRESS or PANDO_RECONFIG_DISABLED. */
struct pando_members {
	const char *joining; /* comma-separated `server.N=...` lines, or NULL */
	const char *leaving; /* comma-separated ids, or NULL */
	const char *all;     /* the whole new list, instead of those two */
	int64_t version;     /* that of the configuration, or -1 for any */
};
int pando_reconfig(struct pando *c, const struct pando_members *members, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_reconfig_async(struct pando *c, const struct pando_members *members, int timeout_ms,
	pando_done_fn *done, void *arg);

/* --- the library ------------------------------------------------------------------------------ */

/* Returns the version of the library as MAJOR.MINOR.PATCH. A development build has the number of the release that it
 * leads up to. */
const char *pando_version(void);

/* Makes the library allocate memory through three functions that you supply. NULL restores those of the C library. Call
 * it before any other function. The allocator may return NULL; every call handles that. */
struct pando_allocator {
	void *(*alloc)(size_t bytes);
	void *(*resize)(void *p, size_t bytes);
	void (*release)(void *p);
};
void pando_set_allocator(const struct pando_allocator *allocator);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
