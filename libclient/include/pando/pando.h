/* libpando: a client of pando and of Apache ZooKeeper (3.4 to 3.9).
 *
 *     struct pando *c;
 *     struct pando_reply *reply;
 *     int err = pando_connect("127.0.0.1:2181,127.0.0.1:2182/app", 10000, &c);
 *     if (err == PANDO_OK) {
 *             err = pando_get(c, "/greeting", NULL, 0, &reply);
 *             if (err == PANDO_OK)
 *                     printf("%s\n", (const char *)reply->data);
 *             pando_reply_free(reply);
 *             pando_close(c);
 *     }
 *     if (err != PANDO_OK)
 *             fprintf(stderr, "%s\n", pando_text(err));
 *
 * A `struct pando` is one client: one session at a time, kept over broken connections and changes
 * of server.
 *
 * Life. pando_new makes it, pando_set_... say how it is to be, and one of two calls starts it:
 *   pando_start_thread  A thread of its own does all input and output. Every function may be called
 *                       from any thread, the blocking ones too. Callbacks run on that thread, one
 *                       at a time.
 *   pando_start         Your event loop does it: whenever pando_fd is readable, call pando_process.
 *                       Then all calls come from one thread at a time, callbacks run inside
 *                       pando_process and pando_close, and blocking calls are refused
 *                       (PANDO_NO_THREAD). <pando/libevent.h> does this for libevent.
 * pando_close ends it. pando_connect is pando_new, pando_start_thread and a wait in one.
 *
 * Calls. Each operation has two forms. pando_get waits and returns the result; pando_get_async
 * returns at once: PANDO_OK means that the request is accepted, and then `done` is called exactly
 * once, whatever happens: also when the session expires, when the client is closed and when memory
 * runs out. Any other value means that it was not accepted and `done` is not called. `done` may be
 * NULL. Requests take effect, and are answered, in the order of the calls. What is asked for while
 * there is no connection waits for one.
 *
 * Arguments are copied: they need to live for the call only. Paths begin with `/`. A timeout_ms is
 * the time in which the answer has to be there: 0 is the client's own (pando_set_request_timeout;
 * none at first), PANDO_FOREVER none.
 *
 * Callbacks may call everything but blocking functions and pando_process (PANDO_IN_CALLBACK); also
 * pando_close.
 *
 * What became of a write whose answer was lost?
 *   With pando the answer is found: the client sends the write again, the server knows it by its
 *   number and applies it once. Even when the session expired meanwhile the result is fetched, for
 *   one more session timeout.
 *   With ZooKeeper nobody can say. The result is PANDO_UNKNOWN, and reply->cause tells what
 *   happened: the write was applied, or was not, or (while another server still has it) will be.
 *   Look at the tree before you do it again.
 *   With either, a write that was sent and not answered is PANDO_UNKNOWN when pando_close or a
 *   timeout ends the wait.
 * Every other result is certain. pando_features tells whom the client is talking to.
 *
 * What an older ZooKeeper does not know is PANDO_UNIMPLEMENTED. It closes the connection of who asks for
 * it; the session, the watches and all other requests go on, and the client does not ask again.
 *
 * After fork the child must leave a client alone: every call returns PANDO_FORKED, and pando_close
 * only closes the child's descriptors. */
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

#define PANDO_VERSION_MAJOR 0
#define PANDO_VERSION_MINOR 6
#define PANDO_VERSION_PATCH 0

struct pando;       /* a client */
struct pando_watch; /* a callback for changes of nodes */
struct pando_timer; /* a callback for a time */
struct pando_multi; /* several operations that are one */

/* --- results ---------------------------------------------------------------------------------- */

/* What a result means, in a few words; its name without PANDO_. Never NULL; static. */
const char *pando_text(int result);
const char *pando_name(int result);

/* Why the calling thread's last constructor failed: a result, and a sentence for people that is valid
 * until the thread's next call of either library. The constructors are pando_connect,
 * pando_service_register and all pando_..._new of libpando and libpando-recipes; a secret that
 * pando_settings_text cannot decrypt sets them too. As with errno, the values mean something only directly
 * after a failure. */
int pando_last_error(void);
const char *pando_last_error_text(void);
/* Sets both, for libraries built on this one. text is copied; NULL is pando_text(result). */
void pando_set_last_error(int result, const char *text);

/* --- what replies hold ------------------------------------------------------------------------ */

/* What came of a request. Only the fields that the operation's comment names are set, the others
 * are 0 and NULL. The library makes these, and later versions may add fields at the end. In a
 * callback it lives until that returns; from a blocking call it is yours, for pando_reply_free. */
struct pando_reply {
	int result; /* enum pando_result */
	/* with PANDO_UNKNOWN: PANDO_CONNECTION_LOST, _SESSION_EXPIRED, _TIMED_OUT or _CLOSED */
	int cause;
	int64_t zxid; /* up to where the server had applied changes; of a write: its own change */
	const char *path;
	const void *data; /* a zero byte stands behind it; NULL when the node has null */
	size_t data_len;
	const struct pando_stat *stat;
	const char *const *names; /* names_count, and a NULL behind them */
	size_t names_count;
	const struct pando_acl *acl; /* acl_count, and one behind them whose scheme is NULL */
	size_t acl_count;
	int64_t number;
	const struct pando_reply *parts; /* of a multi: parts_count, in the operations' order */
	size_t parts_count;
};

/* Frees what a blocking call or pando_reply_copy gave out. NULL is fine. */
void pando_reply_free(struct pando_reply *reply);

/* A copy that outlives the callback, for pando_reply_free. NULL when there is no memory. */
struct pando_reply *pando_reply_copy(const struct pando_reply *reply);

/* The answer to a request. */
typedef void pando_done_fn(struct pando *c, const struct pando_reply *reply, void *arg);

/* --- making a client -------------------------------------------------------------------------- */

#define PANDO_FOREVER (-1)

/* Connects with a thread of its own, and waits until the session is there. servers is as for
 * pando_new; session_timeout_ms as for pando_set_session_timeout, and also how long this call waits.
 * PANDO_OK: *ret_client is for pando_close. PANDO_TIMED_OUT: no server took it, and
 * pando_last_error_text says why. PANDO_INVALID, PANDO_NO_MEMORY, PANDO_SYSTEM, PANDO_TLS_FAILED. */
int pando_connect(const char *servers, int session_timeout_ms, struct pando **ret_client);

/* A client that does nothing yet. servers is HOST:PORT[,HOST:PORT...][/CHROOT]: without a port it
 * is 2181, an IPv6 address with a port stands in brackets. Each address of a name is a server,
 * and they are tried in random order. With a chroot all paths, of requests and in answers, are
 * below that node. PANDO_INVALID (the text is not of that form),
 * PANDO_NO_MEMORY, PANDO_SYSTEM */
int pando_new(const char *servers, struct pando **ret_client);

/* Settings: before the start, else PANDO_WRONG_TIME. PANDO_INVALID for what is out of range. */

/* How long the session survives without a connection; the server may change it within its own
 * limits (pando_session_timeout). 10000 at first; from 1. */
int pando_set_session_timeout(struct pando *c, int timeout_ms);

/* The time in which every address should get its turn, if the program will not wait as long as the
 * session timeout for a connection. The client keeps trying after it. From 1. */
int pando_set_connect_timeout(struct pando *c, int timeout_ms);

/* Fast takeover: once the connection is closed from this side, as it is when the process dies, the session
 * expires after grace_ms (at least 100; default 0: never) unless the client is back by then. In return
 * pando_session_left is at most grace_ms, so locks are lost in any longer outage. It has no effect with a
 * server that lacks PANDO_GRACE, or unless it is shorter than the session timeout. */
int pando_set_session_grace(struct pando *c, int grace_ms);

/* What a timeout_ms of 0 means. PANDO_FOREVER at first. */
int pando_set_request_timeout(struct pando *c, int timeout_ms);

/* Whether a server that can only read will do while there is no better one. False at first. */
int pando_set_read_only(struct pando *c, bool accept);

/* Whether reads are linearizable: each shows at least what anybody had been told of when the call was
 * made, whichever server it goes to. False at first: a read may then lag behind other clients' writes,
 * never behind this client's own. It costs a question to the leader, which reads that are made together
 * share; where there is none, they wait, or end with PANDO_NOT_READ_ONLY. Other than the settings here
 * it may be changed at any time, and holds for the calls after it. */
int pando_set_linearizable(struct pando *c, bool on);

/* Whether a new session is made by itself when one has expired. True at first: PANDO_STATE_EXPIRED
 * is told, what was waiting is answered, and PANDO_STATE_CONNECTED follows. With false the client
 * is at its end then, and accepts nothing more: for programs that must not do the old session's
 * work in a new one. */
int pando_set_renew(struct pando *c, bool renew);

/* Takes up a session that another client (also one of another process) has left with pando_leave,
 * or lost: its id and its password of 16 bytes. PANDO_STATE_CONNECTED when it lives,
 * PANDO_STATE_EXPIRED when not. */
int pando_set_session(struct pando *c, int64_t id, const void *passwd);

/* Bounds, in bytes. queue: what requests that are not answered may take together, 64 MiB at first;
 * beyond it they are refused with PANDO_QUEUE_FULL, so that a server that is away does not eat the
 * client's memory. One request is accepted always. request: the largest single one, as the servers
 * are set up (jute.maxbuffer): 1048575 at first, or more once a pandod says so.
 * reply: the largest answer that is taken, 64 MiB
 * and a bit at first. From 1024, except queue: from 0. */
int pando_set_queue_limit(struct pando *c, size_t bytes);
int pando_set_request_limit(struct pando *c, size_t bytes);
int pando_set_reply_limit(struct pando *c, size_t bytes);

/* How to connect with TLS. Every field may be zero. Files are PEM, DER or PKCS12. */
struct pando_tls {
	const char *ca_file;     /* the CAs to trust; NULL: the system's */
	const char *cert_file;   /* the client's certificate and intermediate CAs; NULL: none */
	const char *key_file;    /* its private key; NULL: in cert_file */
	const char *password;    /* of an encrypted key, and of PKCS12 files */
	const char *server_name; /* expected in certificates; NULL: each server's own host */
	bool any_name;           /* do not check that name */
};

/* Connects with TLS; with NULL, without it. A client that never calls this follows the environment:
 * PANDO_TLS, PANDO_CA, PANDO_CERT, PANDO_KEY and others, see pando_set_tls(3). The files are read now,
 * and again for a new connection if they have changed. PANDO_TLS_FAILED: they are unusable, pando_trouble
 * says why, and the client will not start. */
int pando_set_tls(struct pando *c, const struct pando_tls *tls);

/* Whether the latest attempt at every server ended with one side refusing the other's certificate or
 * protocol. The client keeps trying all the same. Any thread, at any time. */
bool pando_tls_rejected(struct pando *c);

/* Logs in with SASL on every connection, before any request or watch: with DIGEST-MD5, or with the
 * process's Kerberos credentials to the principal SERVICE/HOST (NULL: "zookeeper", and each server's own
 * host). The strings are copied, and the last call counts. If the first login fails, the client stops
 * with PANDO_AUTH_FAILED, and pando_trouble says why. PANDO_UNIMPLEMENTED: built without SASL. */
int pando_set_sasl_password(struct pando *c, const char *user, const char *password);
int pando_set_sasl_kerberos(struct pando *c, const char *service, const char *host);

enum pando_state {
	PANDO_STATE_CONNECTING = 1,  /* no session yet; never told to a callback */
	PANDO_STATE_CONNECTED = 2,   /* a new session, the first or after an expiry */
	PANDO_STATE_SUSPENDED = 3,   /* the connection broke; the session may live on */
	PANDO_STATE_RECONNECTED = 4, /* the same session again */
	PANDO_STATE_EXPIRED = 5, /* a server says that it has ended: its ephemeral nodes are gone */
	PANDO_STATE_CLOSED = 6   /* the last that is ever told */
};

/* Called at every change, in order with the answers and the events: what comes after
 * PANDO_STATE_EXPIRED and before PANDO_STATE_CONNECTED is still of the old session, nothing later
 * is. */
typedef void pando_state_fn(struct pando *c, enum pando_state state, void *arg);
int pando_set_state_callback(struct pando *c, pando_state_fn *fn, void *arg);

/* A listener is told of every change of state from now on, after the callback above and on the same
 * thread. There may be any number of them, also before the start: for libraries that stand on this one.
 * NULL when there is no memory. PANDO_STATE_CLOSED is the last that it hears; it is gone then, as watches
 * and timers are. pando_listener_free: by the rules of pando_watch_free. */
struct pando_listener;
struct pando_listener *pando_listener_new(struct pando *c, pando_state_fn *fn, void *arg);
void pando_listener_free(struct pando_listener *listener);

/* Starts with a thread of its own. PANDO_SYSTEM: there is none to be had. PANDO_WRONG_TIME: started
 * already. */
int pando_start_thread(struct pando *c);

/* Waits for a session: PANDO_OK, PANDO_TIMED_OUT, PANDO_SESSION_EXPIRED (no renewal), PANDO_CLOSED,
 * PANDO_IN_CALLBACK, PANDO_NO_THREAD. */
int pando_wait(struct pando *c, int timeout_ms);

/* Ends the client and frees it. What is not answered is completed with PANDO_CLOSED, or
 * PANDO_UNKNOWN for writes that were sent; watches that are set get PANDO_EVENT_ENDED;
 * PANDO_STATE_CLOSED is told; the server is told to end the session. With a thread of its own the
 * call waits for the server's answer, for a second at most. When it returns no callback will come
 * any more, and the client, its watches and its timers are gone. Inside a callback it does all that
 * too. Other threads may be waiting in a blocking call, which returns, but must not begin another,
 * unless they have a reference (pando_ref). NULL is fine. */
void pando_close(struct pando *c);

/* The same, but the session stays until its time is over, for pando_set_session. */
void pando_leave(struct pando *c);

/* Keeps the memory of a client, its watches, timers and listeners beyond pando_close, until pando_unref:
 * calls return PANDO_CLOSED then, and freeing those objects is still right. For threads that use a
 * client which another may close at any moment, and for libraries whose objects stand on one. Returns c. */
struct pando *pando_ref(struct pando *c);
void pando_unref(struct pando *c);

/* Ends the session in order: behind everything that was accepted before. When it is answered the
 * session's ephemeral nodes are gone. Requests after it are answered with PANDO_CLOSED. pando_close
 * is still to be called. */
int pando_end(struct pando *c, int timeout_ms);
int pando_end_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg);

/* --- your own event loop ---------------------------------------------------------------------- */

/* Starts without a thread. */
int pando_start(struct pando *c);

/* A descriptor to wait for. It is the same for the client's whole life, and is readable whenever
 * there is something to do: bytes that came, room to send, a deadline, a request that was just
 * made. So a loop needs nothing else. Not to be read, written or closed. */
int pando_fd(const struct pando *c);

/* What a poll(2) loop may want to know: the events to wait for (always POLLIN), and how many
 * milliseconds may pass before pando_process is due though nothing happens; -1 for any. */
short pando_events(const struct pando *c);
int pando_timeout(const struct pando *c);

/* Does what there is to do, without waiting, and calls back. PANDO_OK; PANDO_CLOSED when a callback
 * has closed the client: it is gone then; PANDO_IN_CALLBACK; PANDO_NO_THREAD for a client that has
 * a thread and needs no help. */
int pando_process(struct pando *c);

/* --- looking at a client ---------------------------------------------------------------------- */

/* The last state that was told, or PANDO_STATE_CONNECTING. */
enum pando_state pando_state(struct pando *c);

/* The session's id (0: none yet), its password of 16 bytes, and the timeout that the server agreed
 * to. */
int64_t pando_session_id(struct pando *c);
void pando_session_passwd(struct pando *c, void *ret_passwd);
int pando_session_timeout(struct pando *c);

/* The grace period in force with the server that the client is connected to, or was last; 0 for none. */
int pando_session_grace(struct pando *c);

/* Milliseconds for which the session is sure to live, though no server were heard of from now on:
 * counted from the last proof of it (see libpando(3)), less a margin, on a clock that goes on while
 * the machine sleeps. 0: it may be over, and whoever holds a lock by it should stop working. */
int64_t pando_session_left(struct pando *c);

/* The clock that the library uses, in milliseconds; only differences mean something. */
int64_t pando_now(struct pando *c);

enum pando_feature {
	/* pandod: a write whose answer was lost is not applied twice, and its result is found */
	PANDO_EXACTLY_ONCE = 1,
	/* pandod: watches that stay miss nothing while the connection is away; nothing comes twice */
	PANDO_ALL_EVENTS = 2,
	PANDO_READ_ONLY_SERVER = 4, /* this server can only read at the moment */
	/* Announced by each pandod for itself: members of one ensemble may differ during an upgrade. */
	PANDO_PAGES = 8,         /* children in order and in pages */
	PANDO_TRANSACTIONS = 16, /* recursive creates and deletes, conditional transactions */
	PANDO_GRACE = 32,        /* a short grace period after a closed connection */
	PANDO_HISTORY = 64,      /* queries about past changes */
	PANDO_KEYSPACES = 128,   /* the trees under etcd's and Consul's APIs */
	PANDO_AMEND = 256,       /* pando_multi_amend, and PANDO_WITH_CONTENDERS */
	PANDO_COMMANDS = 512,    /* pando_set_command, and the history's queries about commands */
	PANDO_ROLE_RANGES = 1024 /* roles can have ranges of keys, and role:any works in every mode */
};
/* Bits of enum pando_feature for the server that the client is connected to, or was last. */
unsigned pando_features(struct pando *c);

/* The chroot of the connection string, such as "/app", or "" for none. It lives as long as the client. */
const char *pando_chroot(struct pando *c);

/* The server that the client is connected to, as HOST:PORT (ADDRESS); and what went wrong last on
 * the way to one, in words for people. "" when there is nothing to say. Cut to size, which includes
 * the zero. */
void pando_server(struct pando *c, char *ret_text, size_t size);
void pando_trouble(struct pando *c, char *ret_text, size_t size);

/* Whether a blocking call would wait here: PANDO_OK, or PANDO_IN_CALLBACK, PANDO_NO_THREAD,
 * PANDO_FORKED, PANDO_CLOSED (with pando_ref). */
int pando_may_wait(struct pando *c);

/* --- nodes ------------------------------------------------------------------------------------ */

enum pando_create_flag {
	PANDO_EPHEMERAL = 1,  /* goes with the session */
	PANDO_SEQUENTIAL = 2, /* a number of ten digits is added to the name */
	PANDO_CONTAINER = 4   /* goes some time after its last child; alone, without other flags */
};

/* A node to be made. All zeros, or NULL, is an empty node that stays and that everybody may use. */
struct pando_node {
	const void *data; /* NULL with data_len 0 is null */
	size_t data_len;
	const struct pando_acl *acl;
	unsigned flags; /* bits of enum pando_create_flag */
	int64_t ttl_ms; /* above 0: removed when it has no child and was not set for so long */
};

#define PANDO_ANY_VERSION (-1)

/* Blocking calls return the reply's result. ret_reply may be NULL; else it is set in any case: to a
 * reply for pando_reply_free, or to NULL when there is nothing in it. Results of every call beside
 * those of its comment: PANDO_INVALID, _NO_MEMORY, _QUEUE_FULL, _TOO_LARGE, _FORKED, _WRONG_TIME,
 * _CLOSED, _SESSION_EXPIRED, _TIMED_OUT, _BAD_ANSWER, _NO_AUTH, _BAD_ARGUMENTS; of a write
 * _UNKNOWN, _NOT_READ_ONLY, _QUOTA_EXCEEDED; of a blocking one _IN_CALLBACK, _NO_THREAD. */

/* Makes a node. Reply: path, which has the number of a sequential one; stat with containers, with a
 * TTL (both: ZooKeeper since 3.5) and from pandod. PANDO_NODE_EXISTS, PANDO_NO_NODE (no parent),
 * _NO_CHILDREN_FOR_EPHEMERALS, _INVALID_ACL */
int pando_create(struct pando *c, const char *path, const struct pando_node *node, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_create_async(struct pando *c, const char *path, const struct pando_node *node,
	int timeout_ms, pando_done_fn *done, void *arg);

/* Deletes a node that has no children. PANDO_NO_NODE, PANDO_BAD_VERSION, PANDO_NOT_EMPTY */
int pando_delete(struct pando *c, const char *path, int version, int timeout_ms);
int pando_delete_async(struct pando *c, const char *path, int version, int timeout_ms,
	pando_done_fn *done, void *arg);

/* The next two calls need PANDO_TRANSACTIONS. Any other server answers PANDO_UNIMPLEMENTED, and changes
 * nothing. */

/* Creates a node and its missing ancestors, atomically. parents describes each ancestor: its data, its
 * ACL, and no flag but PANDO_CONTAINER. The chroot is never created. Reply: path, stat. Results as for
 * pando_create, and PANDO_OVER_LIMIT. */
int pando_create_with_parents(struct pando *c, const char *path, const struct pando_node *node,
	const struct pando_node *parents, int timeout_ms, struct pando_reply **ret_reply);
int pando_create_with_parents_async(struct pando *c, const char *path,
	const struct pando_node *node, const struct pando_node *parents, int timeout_ms,
	pando_done_fn *done, void *arg);

/* Deletes a node and everything below it, atomically. PANDO_NOT_EMPTY: that is more than `limit` nodes
 * (0: no limit of the caller's), 10,000 nodes or 4 MiB of paths. PANDO_NO_NODE */
int pando_delete_recursive(struct pando *c, const char *path, unsigned limit, int timeout_ms);
int pando_delete_recursive_async(struct pando *c, const char *path, unsigned limit, int timeout_ms,
	pando_done_fn *done, void *arg);

/* Whether a node is there. Reply: stat. A watch is set in any case, also for a node that is
 * missing. PANDO_NO_NODE */
int pando_exists(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_exists_async(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	pando_done_fn *done, void *arg);

/* A node's data. Reply: data, stat. A watch is set with PANDO_OK only. PANDO_NO_NODE */
int pando_get(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_get_async(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	pando_done_fn *done, void *arg);

/* Sets a node's data. Reply: stat. PANDO_NO_NODE, PANDO_BAD_VERSION */
int pando_set(struct pando *c, const char *path, const void *data, size_t data_len, int version,
	int timeout_ms, struct pando_reply **ret_reply);
int pando_set_async(struct pando *c, const char *path, const void *data, size_t data_len,
	int version, int timeout_ms, pando_done_fn *done, void *arg);

/* The names of a node's children, in no order. Reply: names, stat. A watch is set with PANDO_OK
 * only. PANDO_NO_NODE */
int pando_children(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_children_async(struct pando *c, const char *path, struct pando_watch *watch,
	int timeout_ms, pando_done_fn *done, void *arg);

enum pando_page_flag {
	/* Order by the number of 10 to 19 digits that ends a name, then by name; names without one come
	 * last. Without this flag the order is that of the names' bytes. */
	PANDO_PAGE_BY_SEQUENCE = 1,
	PANDO_PAGE_REVERSE = 2,
	PANDO_PAGE_STAT = 4, /* parts have each child's stat */
	PANDO_PAGE_DATA = 8, /* parts have each child's data and stat */
	/* Parts have each child's stat, and the watch is set on the first child as by pando_get, if its
	 * part's result is PANDO_OK. */
	PANDO_PAGE_WATCH_FIRST = 16
};

/* Which children a page has. All zeros, or NULL, is the first page by name. */
struct pando_page {
	const char *after;        /* begin after this name, which need not exist */
	const char *prefix;       /* only names that begin with it */
	const char *contains;     /* only names that contain it */
	const char *const *marks; /* NULL-terminated: only names whose number directly follows one */
	int limit;                /* at most so many; 0: as many as the server gives */
	size_t max_bytes;         /* about so many at most, but at least one child; 0: likewise */
	unsigned flags;           /* bits of enum pando_page_flag */
};

/* One page of a node's children, in order. Reply: names; stat, of the node; path, which is `after`
 * for the next page, or NULL on the last; number, of the children on later pages, or -1 if counting
 * them would take a scan; and with some flags parts, one for each name. A page that is not the last may
 * be short, or even empty. A part is PANDO_NO_AUTH for a child that may not be read.
 * The watch is set as by pando_children, unless PANDO_PAGE_WATCH_FIRST is given.
 * A server without PANDO_PAGES is asked for all names, and the library makes the page. Every part is
 * then PANDO_UNIMPLEMENTED: use pando_get. PANDO_NO_NODE */
int pando_children_page(struct pando *c, const char *path, const struct pando_page *page,
	struct pando_watch *watch, int timeout_ms, struct pando_reply **ret_reply);
int pando_children_page_async(struct pando *c, const char *path, const struct pando_page *page,
	struct pando_watch *watch, int timeout_ms, pando_done_fn *done, void *arg);

/* A read behind this one sees all that was acknowledged to anybody before: for single reads;
 * pando_set_linearizable is for all. Reply: path. */
int pando_sync(struct pando *c, const char *path, int timeout_ms);
int pando_sync_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

/* How many nodes there are below one, at any depth. Reply: number. ZooKeeper since 3.6.
 * PANDO_NO_NODE */
int pando_count(struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply);
int pando_count_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

/* The session's own ephemeral nodes whose path begins with this text. Reply: names, which are
 * paths. ZooKeeper since 3.6. */
int pando_ephemerals(
	struct pando *c, const char *prefix, int timeout_ms, struct pando_reply **ret_reply);
int pando_ephemerals_async(
	struct pando *c, const char *prefix, int timeout_ms, pando_done_fn *done, void *arg);

/* --- who may do what -------------------------------------------------------------------------- */

/* A node's ACL. Reply: acl, stat. PANDO_NO_NODE */
int pando_get_acl(
	struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply);
int pando_get_acl_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg);

/* Sets a node's ACL; version is that of the ACL (stat's aversion). Reply: stat. PANDO_NO_NODE,
 * _BAD_VERSION, _INVALID_ACL */
int pando_set_acl(struct pando *c, const char *path, const struct pando_acl *acl, int version,
	int timeout_ms, struct pando_reply **ret_reply);
int pando_set_acl_async(struct pando *c, const char *path, const struct pando_acl *acl, int version,
	int timeout_ms, pando_done_fn *done, void *arg);

/* Adds an identity, for this and all later connections: scheme "digest" with "user:password", for
 * one. Also allowed before the start. It counts for requests made after it. PANDO_AUTH_FAILED: the
 * server refuses it; it is forgotten, the others stay. If the last one is revoked later, the session
 * expires. */
int pando_add_auth(struct pando *c, const char *scheme, const void *credential,
	size_t credential_len, int timeout_ms);
int pando_add_auth_async(struct pando *c, const char *scheme, const void *credential,
	size_t credential_len, int timeout_ms, pando_done_fn *done, void *arg);

/* Whom the server takes this client for. Reply: acl, with perms 0. ZooKeeper since 3.7. */
int pando_who_am_i(struct pando *c, int timeout_ms, struct pando_reply **ret_reply);
int pando_who_am_i_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg);
/* The same, and an entry with the scheme "subtree" for each path to which roles confine its reads. */
int pando_my_subtrees(struct pando *c, int timeout_ms, struct pando_reply **ret_reply);
int pando_my_subtrees_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg);

/* The id that stands in an ACL for "user:password" of scheme digest:
 * user:base64(sha1(user:password)). PANDO_INVALID without a colon, or when size (with the zero) is
 * too small: 30 and the user's name are enough. PANDO_SYSTEM when OpenSSL has no SHA-1. */
int pando_digest_id(const char *user_password, char *ret_id, size_t size);

/* --- backups ---------------------------------------------------------------------------------- */

/* Part 0, 1, 2 ... of a consistent backup; 0 begins one. Reply: data, which is empty after the last
 * part. For the super user, and pandod only. PANDO_BAD_ARGUMENTS: it has ended, with its connection
 * for instance; start over. */
int pando_backup_part(
	struct pando *c, int64_t part, int timeout_ms, struct pando_reply **ret_reply);
int pando_backup_part_async(
	struct pando *c, int64_t part, int timeout_ms, pando_done_fn *done, void *arg);

/* --- other clients' sessions ------------------------------------------------------------------ */

/* Ends another client's session: that client is disconnected and cannot come back, and the session
 * expires after its timeout. With `now` it ends at once, although its client may still trust its
 * locks. Reply: number, the session's timeout. For the super user, from feature version 6 on.
 * PANDO_NO_NODE: there is no such session. PANDO_BAD_ARGUMENTS: it is the caller's own. */
int pando_terminate_session(struct pando *c, int64_t session_id, bool now, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_terminate_session_async(struct pando *c, int64_t session_id, bool now, int timeout_ms,
	pando_done_fn *done, void *arg);

/* --- keyspaces -------------------------------------------------------------------------------- */

enum pando_dialect { PANDO_DIALECT_ETCD = 1, PANDO_DIALECT_CONSUL = 2 };

/* Creates a keyspace unless it exists, and raises its revision to at least min_revision. Reply: number, the revision.
 * PANDO_NODE_EXISTS: the path cannot be the root of such a keyspace. PANDO_NOT_EMPTY: the revision is lower, and there
 * are keys. PANDO_UNIMPLEMENTED: the server lacks PANDO_KEYSPACES. */
int pando_keyspace_open(struct pando *c, const char *root, enum pando_dialect dialect,
	int64_t min_revision, int timeout_ms, struct pando_reply **ret_reply);
int pando_keyspace_open_async(struct pando *c, const char *root, enum pando_dialect dialect,
	int64_t min_revision, int timeout_ms, pando_done_fn *done, void *arg);

enum pando_keyspace_figure {
	PANDO_KEYSPACE_REVISION = 0,
	PANDO_KEYSPACE_KEYS = 1 /* their number; needs PANDO_READ on all of them */
};

/* Reply: number. A keyspace that has yet to be created is empty, at revision 1. Results as above. */
int pando_keyspace_query(struct pando *c, const char *root, enum pando_dialect dialect,
	enum pando_keyspace_figure figure, int timeout_ms, struct pando_reply **ret_reply);
int pando_keyspace_query_async(struct pando *c, const char *root, enum pando_dialect dialect,
	enum pando_keyspace_figure figure, int timeout_ms, pando_done_fn *done, void *arg);

/* Reply: number, the bits of the Flags of a key of Consul's, or 0 if there is no such key. Results as above. */
int pando_keyspace_flags(struct pando *c, const char *root, const void *key, size_t key_len,
	int timeout_ms, struct pando_reply **ret_reply);
int pando_keyspace_flags_async(struct pando *c, const char *root, const void *key, size_t key_len,
	int timeout_ms, pando_done_fn *done, void *arg);

/* --- several operations that are one ---------------------------------------------------------- */

/* All of them are applied, or none. The functions copy what they are given; one that fails
 * (PANDO_INVALID, PANDO_NO_MEMORY) is remembered, and pando_multi_run returns it: so their results
 * need not be looked at. One multi belongs to one thread at a time; it may be run again. NULL when
 * there is no memory: that is remembered too, by pando_multi_run(c, NULL, ...). */
struct pando_multi *pando_multi_new(struct pando *c);
void pando_multi_free(struct pando_multi *m);
int pando_multi_create(struct pando_multi *m, const char *path, const struct pando_node *node);
int pando_multi_delete(struct pando_multi *m, const char *path, int version);
int pando_multi_set(
	struct pando_multi *m, const char *path, const void *data, size_t data_len, int version);

/* Goes on only if the node is there, and has this version unless it is PANDO_ANY_VERSION. */
int pando_multi_check(struct pando_multi *m, const char *path, int version);

/* For programs that copy trees: raises a node's version, its ACL's version and the number of its next
 * sequential child to at least these; 0 leaves one alone. Needs PANDO_ADMIN. Reply: stat. One per multi.
 * Only pandod has it, from feature version 4; to others the whole multi is a PANDO_MARSHALLING_ERROR. */
int pando_multi_raise(
	struct pando_multi *m, const char *path, int version, int aversion, int sequence);

/* Amends the create or set of this path that was added last, and has no reply of its own: the node gets at least these
 * versions, and with `persists` a container that is set becomes persistent. After a set it needs PANDO_ADMIN. Not in a
 * keyspace. A server without PANDO_AMEND gives PANDO_UNIMPLEMENTED. */
int pando_multi_amend(struct pando_multi *m, const char *path, int version, int aversion, bool persists);

/* For programs that restore or copy a keyspace; see pando_keyspace_open(3). A server without PANDO_KEYSPACES gives
 * PANDO_UNIMPLEMENTED, and a path outside a keyspace PANDO_BAD_ARGUMENTS. Values do not count against the limit of
 * a request, which may have up to 1,638,400 bytes with them. */
struct pando_key_attributes {
	int64_t owner;  /* the ephemeral_owner of the keys of a lease that still exists; 0 for none */
	uint64_t flags; /* Consul's */
};
/* Creates a key or a directory, and the directories above it, which take the ACL of their parent. So does the node if
 * `acl` is NULL. `attributes` is NULL for none. Reply: path, stat. */
int pando_multi_create_key(struct pando_multi *m, const char *path, const void *data,
	size_t data_len, const struct pando_acl *acl, const struct pando_key_attributes *attributes);
/* With NULL for `attributes` the key keeps its own. Reply: stat. */
int pando_multi_set_key(struct pando_multi *m, const char *path, const void *data, size_t data_len,
	int version, const struct pando_key_attributes *attributes);

/* A multi of only these two is many reads in one: each has an outcome of its own. ZooKeeper since 3.6.
 * They can be mixed with the others in a conditional multi only. */
int pando_multi_get(struct pando_multi *m, const char *path);
int pando_multi_children(struct pando_multi *m, const char *path);

/* The functions from here to pando_multi_exists need PANDO_TRANSACTIONS. Any other server answers the
 * whole multi with PANDO_UNIMPLEMENTED. */

/* Goes on only if the node does not exist. PANDO_NODE_EXISTS */
int pando_multi_check_absent(struct pando_multi *m, const char *path);

/* As the single calls. Their limits hold for the whole multi. */
int pando_multi_create_with_parents(struct pando_multi *m, const char *path,
	const struct pando_node *node, const struct pando_node *parents);
int pando_multi_delete_recursive(struct pando_multi *m, const char *path, unsigned limit);

/* Sets a node's ACL. Reply: stat. */
int pando_multi_set_acl(
	struct pando_multi *m, const char *path, const struct pando_acl *acl, int version);

/* The node's value is on the left. */
enum pando_relation {
	PANDO_LESS = 1,
	PANDO_EQUAL = 2,
	PANDO_LESS_EQUAL = 3,
	PANDO_GREATER = 4,
	PANDO_NOT_EQUAL = 5,
	PANDO_GREATER_EQUAL = 6
};

/* These three make a multi conditional. If all its comparisons hold, the operations added before
 * pando_multi_else run; otherwise those added after it, if any. Comparisons see the tree before either
 * branch, and need PANDO_READ. On a missing node, only one of PANDO_FIELD_EXISTS can hold. Data compare
 * as memcmp does, and null as empty.
 *
 * Reply: number is 0 if all comparisons held, else the position of the first that did not, from 1; parts
 * are those of the branch that ran. The result is PANDO_OK for either branch, unless it was rolled back.
 * A read of a missing node has PANDO_NO_NODE in its part, and rolls nothing back. */
int pando_multi_if(struct pando_multi *m, const char *path, enum pando_field field,
	enum pando_relation relation, int64_t value);
int pando_multi_if_data(struct pando_multi *m, const char *path, enum pando_relation relation,
	const void *data, size_t data_len);
int pando_multi_else(struct pando_multi *m);

/* Reads a node's Stat, in a conditional multi only. Reply: stat. */
int pando_multi_exists(struct pando_multi *m, const char *path);

/* Runs it. Reply: parts, as the single operations would have been answered. When it fails the
 * result is that of the operation which failed; before it parts have PANDO_OK (but nothing was
 * applied), behind it PANDO_RUNTIME_INCONSISTENCY. The result of reads is PANDO_OK, whatever their
 * parts have. */
int pando_multi_run(struct pando *c, const struct pando_multi *m, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_multi_run_async(struct pando *c, const struct pando_multi *m, int timeout_ms,
	pando_done_fn *done, void *arg);

/* --- watches ---------------------------------------------------------------------------------- */

enum pando_event_type {
	PANDO_EVENT_CREATED = 1,
	PANDO_EVENT_DELETED = 2,
	PANDO_EVENT_CHANGED = 3,  /* its data were set */
	PANDO_EVENT_CHILDREN = 4, /* a child was created or deleted */
	/* The connection was away, and changes may have been missed: read again. From ZooKeeper to
	 * watches that stay; from pando to recursive ones, after longer than its servers remember. */
	PANDO_EVENT_MISSED = 5,
	/* The session ended or the client was closed: the watch is off. So is one that was to stay, when the
	 * client comes from a newer ZooKeeper to one before 3.6. */
	PANDO_EVENT_ENDED = 6
};

struct pando_event {
	enum pando_event_type type;
	const char *path; /* of the node; with MISSED and ENDED the path that is watched */
	int64_t zxid;     /* of the change; -1 when the server does not say */
	struct pando_watch *watch;
};
typedef void pando_watch_fn(struct pando *c, const struct pando_event *event, void *arg);

/* A watch that is not set yet. It is set in one of two ways, and survives broken connections then:
 *   once     by giving it to pando_exists, _get or _children: reading and watching are one step. It
 *            is called for the first change (with _children: of the list), and may then be given to
 *            a read again, also in its callback.
 *   to stay  by pando_watch_add.
 * One watch is set for one thing at a time: the last call that set it counts. An event comes before
 * the answer of any read that shows the change. NULL when there is no memory; reads then must not be
 * given NULL by accident, for that is "no watch". */
struct pando_watch *pando_watch_new(struct pando *c, pando_watch_fn *fn, void *arg);

/* Sets a watch that stays: for a node, there or not, and the list of its children; or, recursive,
 * for a node and everything below it, without PANDO_EVENT_CHILDREN. ZooKeeper since 3.6. */
int pando_watch_add(struct pando_watch *watch, const char *path, bool recursive, int timeout_ms);
int pando_watch_add_async(struct pando_watch *watch, const char *path, bool recursive,
	int timeout_ms, pando_done_fn *done, void *arg);

/* Cancels it, set or not, and frees it: its callback will not be called any more. If it is running
 * on another thread this waits for its end, so hold no lock that it takes. Allowed in any callback.
 * NULL is fine. */
void pando_watch_free(struct pando_watch *watch);

/* --- where callbacks run ---------------------------------------------------------------------- */

typedef void pando_run_fn(void *arg);

/* Calls fn where all callbacks run, behind the calls that this thread has made, and returns when it has
 * returned. So what only callbacks touch needs no lock; hold none that a callback takes. At once in a
 * callback, in a client that has no thread, and before the start. PANDO_OK: fn was called, also if the
 * client is closed meanwhile or (with pando_ref) was before; PANDO_FORKED: it was not. */
int pando_run(struct pando *c, pando_run_fn *fn, void *arg);

typedef void pando_timer_fn(struct pando *c, void *arg);

/* A timer that is not set. NULL when there is no memory. */
struct pando_timer *pando_timer_new(struct pando *c, pando_timer_fn *fn, void *arg);

/* Calls once, after so many milliseconds; a time that was set before is forgotten. stop forgets it:
 * the callback does not come any more; waits as pando_watch_free does. */
void pando_timer_start(struct pando_timer *timer, int64_t after_ms);
void pando_timer_stop(struct pando_timer *timer);

/* Stops and frees it; the same rules. NULL is fine. */
void pando_timer_free(struct pando_timer *timer);

/* --- the ensemble ----------------------------------------------------------------------------- */

/* The members, as they stand in /zookeeper/config, whatever the chroot. Reply: data, stat. ZooKeeper
 * since 3.5; PANDO_NO_NODE before. */
int pando_config(
	struct pando *c, struct pando_watch *watch, int timeout_ms, struct pando_reply **ret_reply);
int pando_config_async(
	struct pando *c, struct pando_watch *watch, int timeout_ms, pando_done_fn *done, void *arg);

/* Changes the members: some join and some leave (either may be NULL), or all are replaced. version:
 * of the configuration, or -1. Reply: data, stat. PANDO_BAD_VERSION, _NEW_CONFIG_NO_QUORUM,
 * _RECONFIG_IN_PROGRESS, _RECONFIG_DISABLED */
struct pando_members {
	const char *joining; /* server.N=..., separated by commas */
	const char *leaving; /* N, separated by commas */
	const char *all;     /* instead of the two */
	int64_t version;
};
int pando_reconfig(struct pando *c, const struct pando_members *members, int timeout_ms,
	struct pando_reply **ret_reply);
int pando_reconfig_async(struct pando *c, const struct pando_members *members, int timeout_ms,
	pando_done_fn *done, void *arg);

/* --- the library ------------------------------------------------------------------------------ */

/* Three numbers, such as "0.3.0". */
const char *pando_version(void);

/* Where the library takes its memory from: all three, or NULL for the C library's. To be called
 * before anything else. They may return NULL: every call survives that. */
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
